/* SPDX-License-Identifier: Apache-2.0 */
#include "load_count.h"

#include "base/bytes.h"
#include "load_conn.h"

enum { WIRE_VARINT = 0, WIRE_BYTES = 2 };

static void finish_message(struct load_count *n)
{
    n->messages++;
    n->head_len = 0;
}

static void feed_prefix_byte(struct load_count *n, uint8_t byte)
{
    n->head[n->head_len++] = byte;
    if (n->head_len == sizeof(n->head)) {
        n->message_left = load_be32(n->head + 1);
        n->varint = n->shift = n->field = 0;
        if (n->message_left == 0) {
            finish_message(n);
        }
    }
}

/* Handles a complete varint: a tag, a value or a length. */
static void finish_varint(struct load_count *n)
{
    if (n->field == 0) {
        unsigned type = (unsigned)n->varint & 7;
        n->field = (unsigned)(n->varint >> 3);
        n->is_body = type == WIRE_BYTES;
        if (n->field == 0 || n->field >= LOAD_COUNT_FIELDS ||
            (type != WIRE_BYTES && type != WIRE_VARINT)) {
            load_die("unexpected tag %u in a response", (unsigned)n->varint);
        }
        n->fields[n->field]++;
        return;
    }
    if (n->is_body) {
        n->skip = n->varint;
    } else {
        n->values[n->field] = n->varint;
    }
    n->field = 0;
}

static void feed_varint_byte(struct load_count *n, uint8_t byte)
{
    n->varint |= (uint64_t)(byte & 127) << n->shift;
    n->shift += 7;
    n->message_left--;
    if (byte < 128) {
        finish_varint(n);
        n->varint = n->shift = 0;
    }
    if (n->message_left == 0) {
        finish_message(n);
    }
}

void load_count_feed(struct load_count *n, struct slice data)
{
    while (data.len > 0) {
        if (n->head_len < sizeof(n->head)) {
            feed_prefix_byte(n, data.data[0]);
            data = slice_skip(data, 1);
        } else if (n->skip > 0) {
            size_t step = n->skip < data.len ? n->skip : data.len;
            n->skip -= step;
            n->message_left -= (uint32_t)step;
            data = slice_skip(data, step);
            if (n->message_left == 0) {
                finish_message(n);
            }
        } else {
            feed_varint_byte(n, data.data[0]);
            data = slice_skip(data, 1);
        }
    }
}
