/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the cost of HTTP/2 frames and HPACK on a TLS client port, which serves gRPC and HTTP on
 * one connection (cost.h).
 *
 * Selector: bits 0-3 are a path or frame type, bit 4 is END_STREAM, and bits 5-7 are the action.
 */
#include "cost.h"

enum action {
    HTTP_REQUEST,
    GRPC_WATCH,
    GRPC_RANGE,
    ON_LAST_STREAM,
    ON_EACH_STREAM,
    ON_CONNECTION,
    RAW
};

static uint32_t streams;

static bool send_record(const struct cost_record *r, unsigned i)
{
    struct slice payload = buf_slice(&r->payload);
    unsigned low = r->selector & 15u, flags = (r->selector >> 4) & 1u;
    const char *path = cost_http_path(low);
    switch ((enum action)(r->selector >> 5)) {
    case HTTP_REQUEST:
        return cost_h2_request(2 * streams++ + 1, strncmp(path, "/v3/", 4) == 0 ? "POST" : "GET",
                               path, "application/json", payload, flags != 0);
    case GRPC_WATCH:
        return cost_h2_request(2 * streams++ + 1, "POST", "/etcdserverpb.Watch/Watch",
                               "application/grpc", payload, flags != 0);
    case GRPC_RANGE:
        return cost_h2_request(2 * streams++ + 1, "POST", "/etcdserverpb.KV/Range",
                               "application/grpc", payload, flags != 0);
    case ON_LAST_STREAM:
        return cost_h2_frame(low, flags, streams > 0 ? 2 * streams - 1 : 1, payload);
    case ON_EACH_STREAM:
        return cost_h2_frame(low, flags, streams > 0 ? 2 * (i % streams) + 1 : 1, payload);
    case ON_CONNECTION: return cost_h2_frame(low, flags, 0, payload);
    case RAW:
    default: return cost_send(payload);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct cost_record r;
    bool is_open = true;
    if (size == 0) {
        return 0;
    }
    streams = 0;
    cost_begin(COST_CLIENT_TLS, data[0]);
    cost_h2_begin(data[0]);
    for (struct slice in = slice_make(data + 1, size - 1); is_open && cost_record_next(&in, &r);) {
        for (unsigned i = 0; is_open && i < r.repeat; i++) {
            is_open = send_record(&r, i);
        }
    }
    cost_end();
    return 0;
}
