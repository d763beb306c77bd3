/* SPDX-License-Identifier: Apache-2.0
 *
 * Codec for WatchResponse and its events. For WatchRequest, see wire/watch_req.h.
 *
 * Thread: any. See client-api 1.3; test/unit/wire/response_test.c.
 */
#ifndef WIRE_WATCH_H
#define WIRE_WATCH_H

#include "wire/kv.h"

enum wire_event_type { WIRE_EVENT_PUT, WIRE_EVENT_DELETE };

enum { WIRE_WATCH_EVENTS = 11 }; /* field number in WatchResponse */

struct wire_event {
    int32_t type; /* not validated; may be an unknown value */
    bool has_kv;
    bool has_prev_kv;
    struct wire_kv kv;
    struct wire_kv prev_kv;
};

struct wire_watch_resp {
    bool has_header;
    bool created;
    bool canceled;
    bool fragment;
    struct wire_header header;
    int64_t watch_id;
    int64_t compact_revision;
    struct slice cancel_reason;
    struct wire_event *events;
    size_t event_count;
};

/* Returns the size of an Event built from KeyValues that are already encoded, as they are stored.
 * `prev` is NULL if there is no prev_kv. */
size_t wire_event_size(enum wire_event_type type, size_t kv_len, const struct slice *prev);
/* Encodes such an Event into exactly wire_event_size bytes at `out`. */
void wire_event_encode(enum wire_event_type type, struct slice kv, const struct slice *prev,
                       uint8_t *out);
/* Decodes an Event. Byte fields are slices into `in`. Errors are as in kv.h. */
MUST_USE int wire_event_decode(struct slice in, struct wire_event *e);

/* Appends fields 1 to 7, which is everything except the events. Append each event afterward as the
 * sub-message WIRE_WATCH_EVENTS. */
void wire_watch_resp_encode_head(struct buf *out, const struct wire_watch_resp *r);
/* Decodes a WatchResponse. Byte fields are slices into `in`, and the event array is allocated in
 * `a`. If `a` is NULL, the events are skipped. Errors are as in kv.h, plus ERR_NOMEM. */
MUST_USE int wire_watch_resp_decode(struct slice in, struct arena *a, struct wire_watch_resp *out);

#endif
