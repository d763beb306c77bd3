/* SPDX-License-Identifier: Apache-2.0
 *
 * Decoder for WatchRequest.
 *
 * Thread: any. See client-api 1.3, 2.2; test/unit/wire/watch_req_test.c.
 */
#ifndef WIRE_WATCH_REQ_H
#define WIRE_WATCH_REQ_H

#include "wire/kv.h"

enum wire_watch_kind { WIRE_WATCH_NONE, WIRE_WATCH_CREATE, WIRE_WATCH_CANCEL, WIRE_WATCH_PROGRESS };

struct wire_watch_req {
    enum wire_watch_kind kind;
    int64_t watch_id; /* for CANCEL and CREATE; in CREATE, 0 lets the server choose */
    struct slice key;
    struct slice range_end;
    int64_t start_rev;
    bool progress_notify;
    bool no_put;
    bool no_delete;
    bool prev_kv;
    bool fragment;
};

/* Decodes a WatchRequest. Byte fields are slices into `msg`. Errors are as in kv.h, and leave *out
 * unchanged. */
MUST_USE int wire_watch_req_decode(struct slice msg, struct wire_watch_req *out);

#endif
