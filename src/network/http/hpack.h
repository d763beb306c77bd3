/* SPDX-License-Identifier: Apache-2.0
 *
 * HPACK header compression for HTTP/2 (RFC 7541).
 *
 * Headers are most of a small request and rarely change, so validating them each time would cost
 * more than the request itself. The decoder therefore lets its caller tag a dynamic table entry,
 * and returns the tag whenever the entry is referenced. Its table holds HPACK_TABLE_BYTES, the
 * protocol default.
 *
 * The encoder adds constant fields to the peer's table once and then sends them as one byte. It
 * stops adding when the table is full, so nothing is ever evicted. Huffman coding is decoded but
 * never produced.
 *
 * Thread: the event loop that owns the connection.
 * See test/unit/http/hpack_test.c; test/fuzz/hpack_fuzz.c.
 */
#ifndef HTTP_HPACK_H
#define HTTP_HPACK_H

#include "base/buf.h"
#include "http/h2.h"

enum {
    HPACK_TABLE_BYTES = 4096,
    HPACK_SENT_MAX = 32,
};

struct hpack_field {
    struct slice name;
    struct slice value;
    uint8_t tag; /* 0, the caller's earlier tag, or HPACK_TAG_STATIC */
    /* where to store a tag; NULL if the field is not in the dynamic table */
    uint8_t *tag_slot;
};
enum { HPACK_TAG_STATIC = 0xff };

/* ---- decoder ---- */

struct hpack_entry {
    uint32_t offset; /* of the name, counted from the first byte ever stored */
    uint16_t name_len;
    uint16_t value_len;
    uint8_t tag;
};

struct hpack_decoder {
    struct hpack_entry *entries; /* a ring, oldest first */
    uint32_t cap;                /* power of two or 0 */
    uint32_t first;
    uint32_t count;
    uint32_t size; /* as defined in RFC 7541 4.1 */
    uint32_t size_max;
    /* counts table changes; while it is equal, equal blocks decode equally */
    uint32_t changes;
    struct buf bytes; /* names and values of the entries */
    uint32_t base;    /* entry offset that corresponds to bytes.data[0] */
    struct buf scratch;
};

/* Initializes a decoder with an empty table. */
void hpack_decoder_init(struct hpack_decoder *d);
/* Frees the decoder's memory. */
void hpack_decoder_deinit(struct hpack_decoder *d);
/* Decodes a complete header block and calls `fn` for each field. The field is valid only during
 * that call, and `fn` must not use `d`. After ERR_MALFORMED the table is out of sync, and the
 * connection must be closed. */
MUST_USE int hpack_decode(struct hpack_decoder *d, struct slice block,
                          void (*fn)(void *arg, const struct hpack_field *f), void *arg);

/* ---- encoder ---- */

/* A field that the encoder can send as an index. */
struct hpack_sent {
    struct slice name;
    struct slice value;
    bool is_owned;        /* `value` is allocated; `name` is always static */
    uint8_t static_index; /* 0: the field is in the dynamic table */
    uint8_t dynamic_index;
};

struct hpack_encoder {
    struct hpack_sent sent[HPACK_SENT_MAX];
    uint32_t sent_count;
    uint32_t count; /* entries in the peer's dynamic table */
    uint32_t size;
    uint32_t size_max;
    bool has_size_update; /* the next block must start with a table size update */
};

/* Initializes an encoder with an empty table. */
void hpack_encoder_init(struct hpack_encoder *e);
/* Frees the encoder's memory. */
void hpack_encoder_deinit(struct hpack_encoder *e);
/* Applies the peer's SETTINGS_HEADER_TABLE_SIZE. A change empties the table. */
void hpack_encoder_set_table_size(struct hpack_encoder *e, uint32_t size_max);
/* Appends a complete header block to `out`. */
void hpack_encode(struct hpack_encoder *e, struct buf *out, const struct h2_header *headers,
                  size_t count);

/* ---- tables ---- */

/* The static table (RFC 7541 appendix A), indexed from 1. */
enum { HPACK_STATIC_COUNT = 61 };
extern const struct hpack_static_entry {
    struct slice name;
    struct slice value;
} hpack_static_table[HPACK_STATIC_COUNT + 1];

/* Appends the decoded form of a Huffman-coded string. Returns false if it is invalid. */
MUST_USE bool hpack_huffman_decode(struct slice code, struct buf *out);

#endif
