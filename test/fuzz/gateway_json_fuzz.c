/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the request bodies of the JSON gateway.
 *
 * The first byte selects the message type and the JSON dialect. An accepted message is converted
 * back to JSON, and in the older dialect parsed again.
 */
#include <stddef.h>
#include <stdint.h>

#include "httpapi/json_in.h"
#include "httpapi/json_out.h"
#include "httpapi/json_scan.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void to_json(const struct json_message *m, struct slice msg, struct buf *json)
{
    struct json_out o;
    json_out_init(&o, false);
    json_out_begin(&o, m, msg.len, json);
    for (size_t at = 0; at < msg.len; at += 7) {
        size_t n = msg.len - at < 7 ? msg.len - at : 7;
        if (json_out_feed(&o, slice_make(msg.data + at, n)) != 0) {
            break;
        }
    }
    json_out_deinit(&o);
}

static void check_value(enum json_dialect form, const struct json_message *m, struct slice value)
{
    struct buf msg = BUF_INIT, error = BUF_INIT, json = BUF_INIT, again = BUF_INIT;
    int err = json_to_proto(form, m, value, &msg, &error);
    ensure((err == 0) == (error.len == 0));
    if (err == 0 && form == JSON_DIALECT_V1) { /* fields are in order and occur once */
        struct json_scan s;
        to_json(m, buf_slice(&msg), &json);
        json_scan_init(&s);
        if (json_scan_next(&s, buf_slice(&json), true) == JSON_SCAN_VALUE) {
            (void)json_to_proto(form, m, buf_slice(&json), &again, &error);
        }
        json_scan_deinit(&s);
    } else if (err == 0) {
        to_json(m, buf_slice(&msg), &json);
    }
    buf_deinit(&msg);
    buf_deinit(&error);
    buf_deinit(&json);
    buf_deinit(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1) {
        return 0;
    }
    struct slice in = slice_make(data + 1, size - 1);
    const struct json_message *m =
        json_message_at((enum json_message_id)((data[0] >> 1) % JSON_MSG_COUNT));
    enum json_dialect form = (data[0] & 1) != 0 ? JSON_DIALECT_V2 : JSON_DIALECT_V1;
    struct json_scan s;
    json_scan_init(&s);
    while (json_scan_next(&s, in, true) == JSON_SCAN_VALUE) {
        check_value(form, m, slice_make(in.data + s.start, s.offset - s.start));
        in = slice_skip(in, s.offset);
        json_scan_reset(&s);
    }
    json_scan_deinit(&s);
    return 0;
}
