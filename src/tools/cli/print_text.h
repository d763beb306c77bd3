/* SPDX-License-Identifier: Apache-2.0
 *
 * Text helpers for the command-line tools, in addition to base/gocompat: UTF-8 widths, hex output,
 * and parsers with Go's error messages.
 *
 * Thread: any.
 * See test/unit/cli/print_text_test.c.
 */
#ifndef CLI_PRINT_TEXT_H
#define CLI_PRINT_TEXT_H

#include <stdbool.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/gocompat.h"
#include "base/slice.h"

/* Appends a character in single quotes, like Go's %q. */
void text_quote_rune(struct buf *out, uint32_t rune);
/* Appends `text` with Go's escapes, so that it cannot send control sequences to a terminal. */
void text_escape(struct buf *out, struct slice text);
/* Appends each byte as an escape, such as \x66\x6f. */
void text_hex_bytes(struct buf *out, struct slice s);

/* Decodes the first UTF-8 character of the non-empty `s` and returns its length in bytes. For an
 * invalid byte it returns 1, with `*out_rune` = 0xfffd and `*out_ok` false. */
size_t text_rune(struct slice s, uint32_t *out_rune, bool *out_ok);
/* Returns the number of UTF-8 characters in `s`. */
size_t text_width(struct slice s);

/* Parses like Go's strconv.ParseInt; `base` 0 detects a prefix. This and the following parsers
 * return ERR_INVALID and append Go's message to `error`, such as `strconv.ParseInt: parsing "x":
 * invalid syntax`. */
MUST_USE int text_parse_i64(struct slice s, int base, int64_t *out, struct buf *error);
/* Parses like Go's strconv.ParseUint. */
MUST_USE int text_parse_u64(struct slice s, int base, uint64_t *out, struct buf *error);
/* Parses like Go's strconv.ParseBool. */
MUST_USE int text_parse_bool(struct slice s, bool *out, struct buf *error);
/* Parses like Go's time.ParseDuration, into nanoseconds. */
MUST_USE int text_parse_duration(struct slice s, int64_t *out_ns, struct buf *error);

#endif
