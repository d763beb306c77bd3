/* SPDX-License-Identifier: Apache-2.0
 *
 * http/hpack: header fields of HTTP/2 as bytes and back (RFC 7541).
 *
 * Problem     Most of a small request is its header fields, and they are those of the request before:
 *             reading and checking them anew each time costs more than the request.
 * Design      Decoder: the table that the peer fills.  A listener may leave a note with a field that
 *             the table keeps, and finds it when the same bytes come again.  Encoder: constant fields
 *             are put into the peer's table once and are one byte afterwards; it never holds more than
 *             fits, so nothing is ever evicted.  Huffman codes are read, not written.
 * Ownership   Slices of a field are valid for the call.
 * Thread      net.
 * Limits      The decoder's table: HPACK_TABLE_BYTES, as no setting of ours says otherwise.
 * Failure     ERR_MALFORMED: the tables differ from now on, the connection must end.
 * See         test/unit/http/hpack_test.c; test/fuzz/hpack_fuzz.c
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
    uint8_t tag;       /* 0, or what was left with these bytes; HPACK_TAG_STATIC: of the RFC */
    uint8_t *tag_slot; /* where a note may be left; NULL: the bytes are not kept */
};
enum { HPACK_TAG_STATIC = 0xff };

/* ---- decoder ---- */

struct hpack_entry {
    uint32_t offset; /* counted from the first byte that was ever kept */
    uint16_t name_len;
    uint16_t value_len;
    uint8_t tag;
};

struct hpack_decoder {
    struct hpack_entry *entries; /* a ring, oldest first */
    uint32_t cap;                /* power of two or 0 */
    uint32_t first;
    uint32_t count;
    uint32_t size; /* as RFC 7541 4.1 counts */
    uint32_t size_max;
    uint32_t changes; /* of the table: equal blocks say the same while there are none */
    struct buf bytes; /* of the entries */
    uint32_t base;    /* what `at` is for its first byte */
    struct buf scratch;
};

void hpack_decoder_init(struct hpack_decoder *d);
void hpack_decoder_deinit(struct hpack_decoder *d);
/* A whole header block; fn must not come back into d. */
MUST_USE int hpack_decode(struct hpack_decoder *d, struct slice block,
                          void (*fn)(void *arg, const struct hpack_field *f), void *arg);

/* ---- encoder ---- */

struct hpack_sent {
    struct slice name;
    struct slice value;
    bool is_owned;        /* the value: the name lives for ever */
    uint8_t static_index; /* index in the RFC's table; 0: in the peer's, as its nth */
    uint8_t dynamic_index;
};

struct hpack_encoder {
    struct hpack_sent sent[HPACK_SENT_MAX];
    uint32_t sent_count;
    uint32_t count; /* of those in the peer's table */
    uint32_t size;
    uint32_t size_max;
    bool has_size_update; /* the peer has another bound for its table */
};

void hpack_encoder_init(struct hpack_encoder *e);
void hpack_encoder_deinit(struct hpack_encoder *e);
/* The peer's SETTINGS_HEADER_TABLE_SIZE. */
void hpack_encoder_set_table_size(struct hpack_encoder *e, uint32_t size_max);
/* Appends a whole header block. */
void hpack_encode(struct hpack_encoder *e, struct buf *out, const struct h2_header *headers,
                  size_t count);

/* ---- parts ---- */

/* The standard's table, from 1 on. */
enum { HPACK_STATIC_COUNT = 61 };
extern const struct hpack_static_entry {
    struct slice name;
    struct slice value;
} hpack_static_table[HPACK_STATIC_COUNT + 1];

/* Appends what the Huffman code says.  False: it is none. */
MUST_USE bool hpack_huffman_decode(struct slice code, struct buf *out);

#endif
