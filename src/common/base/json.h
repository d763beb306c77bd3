/* SPDX-License-Identifier: Apache-2.0
 *
 * JSON pull parser for files and peer messages, and JSON string escaping.
 *
 * Member IDs are unsigned 64-bit numbers, which a DOM with signed or floating-point numbers would
 * corrupt. The parser accepts what Go's encoding/json accepts: keys in any order and any case,
 * unknown keys, and null for any value.
 *
 * The reader keeps its first error, and later calls do nothing and return false. So the caller
 * checks once, at the end:
 *
 *     json_init(&r, in);
 *     if (json_object_begin(&r)) {
 *         while (json_object_next(&r, &key)) {
 *             if (json_key_is(&key, "id")) json_u64(&r, &id); else json_skip(&r);
 *         }
 *     }
 *     err = json_end(&r);
 *
 * Errors: ERR_MALFORMED, or ERR_LIMIT beyond JSON_DEPTH_MAX nesting levels. Thread: any.
 */
#ifndef BASE_JSON_H
#define BASE_JSON_H

#include "base/buf.h"

enum { JSON_DEPTH_MAX = 64 };

enum json_kind {
    JSON_NONE,
    JSON_NULL,
    JSON_BOOL,
    JSON_NUMBER,
    JSON_STRING,
    JSON_ARRAY,
    JSON_OBJECT
};

struct json_reader {
    const uint8_t *p;
    const uint8_t *end;
    int err;
    int depth;
    bool is_first[JSON_DEPTH_MAX + 1]; /* per level: no item has been read yet */
};

/* Starts reading `in`, which is borrowed. The reader needs no cleanup. */
void json_init(struct json_reader *r, struct slice in);
/* Returns the first error, ERR_MALFORMED if anything but whitespace follows the value, or 0. */
MUST_USE int json_end(struct json_reader *r);

/* Returns the kind of the next value without consuming it, or JSON_NONE on an error. */
enum json_kind json_peek(struct json_reader *r);
/* Enters an object. Returns false on an error, and also for null, which it consumes. Call
 * json_object_next only after true. */
bool json_object_begin(struct json_reader *r);
/* Reads the next key into `key`, replacing its contents. The caller must then read or skip the
 * value. Returns false at the end of the object or on an error. */
bool json_object_next(struct json_reader *r, struct buf *key);
/* Like json_object_begin, for an array. */
bool json_array_begin(struct json_reader *r);
/* Returns true if another element follows. The caller must then read or skip it. */
bool json_array_next(struct json_reader *r);
/* Reads an unsigned integer. Like all scalar readers, it succeeds on null and leaves *out
 * unchanged, as Go does. */
bool json_u64(struct json_reader *r, uint64_t *out);
/* Reads a signed integer. */
bool json_i64(struct json_reader *r, int64_t *out);
/* Reads true or false. */
bool json_bool(struct json_reader *r, bool *out);
/* Reads a string into `out`, replacing its contents. Invalid UTF-8 becomes U+FFFD. */
bool json_string(struct json_reader *r, struct buf *out);
/* Skips one value of any kind, including nested values. */
bool json_skip(struct json_reader *r);
/* Records `err` unless the reader already has an error. For the caller's own validation. Returns
 * false. */
bool json_fail(struct json_reader *r, int err);

/* Compares a key with a field name, ignoring ASCII case as Go does. */
bool json_key_is(const struct buf *key, const char *name);

/* The Go library whose escaping to reproduce. */
enum json_escaping {
    JSON_GO,    /* encoding/json: also escapes <>& and U+2028/9; invalid UTF-8 as \ufffd */
    JSON_ZAP,   /* zap: escapes DEL; \b and \f as \u00xx; invalid UTF-8 as \ufffd */
    JSON_PROTO, /* protojson: minimal escaping; invalid UTF-8 as a literal U+FFFD */
};

/* Appends `s` as a JSON string, including the quotes. */
void json_put_string(struct buf *out, struct slice s, enum json_escaping form);

/* json_put_string with JSON_GO. */
static inline void json_put_go_string(struct buf *out, struct slice s)
{
    json_put_string(out, s, JSON_GO);
}

#endif
