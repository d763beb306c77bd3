/* SPDX-License-Identifier: Apache-2.0
 *
 * Logs etcd's "request stats" line for unary calls slower than --warning-unary-request-duration,
 * and for all unary calls at level debug.
 *
 * Only the first bytes of a request are kept (grpc_call_summary), so its description may be
 * incomplete. As in etcd, values are never logged. Key counts are logged as -1, which etcd does for
 * most calls.
 */
#include <stdio.h>
#include <time.h>

#include "base/gocompat.h"
#include "base/log.h"
#include "process/internal.h"
#include "wire/kv.h"

enum { TXN_COMPARE = 1, COMPARE_KEY = 3 };
enum { SLOW_LINES_MAX = 20 }; /* per second */

static void append_bytes(struct buf *out, const char *name, struct slice bytes)
{
    buf_append_cstr(out, out->len > 0 ? " " : "");
    buf_append_cstr(out, name);
    buf_append_cstr(out, ":");
    gocompat_quote(out, bytes);
}

static void append_number(struct buf *out, const char *name, uint64_t number)
{
    char text[48];
    (void)snprintf(text, sizeof(text), "%s%s:%lld", out->len > 0 ? " " : "", name,
                   (long long)number);
    buf_append_cstr(out, text);
}

/* Appends the fields of a RangeRequest. A DeleteRangeRequest shares the first two. */
static void append_range(struct buf *out, struct slice msg, bool is_delete)
{
    static const char *const names[] = {
        NULL,          "key",          "range_end", "limit",      "revision",        "sort_order",
        "sort_target", "serializable", "keys_only", "count_only", "min_mod_revision"};
    struct wire_scan s;
    for (wire_scan_init(&s, msg); wire_scan_next(&s);) {
        if (s.field >= (is_delete ? 3 : ARRAY_LEN(names))) {
            continue;
        }
        if (s.type == WIRE_LEN) {
            append_bytes(out, names[s.field], s.bytes);
        } else {
            append_number(out, names[s.field], s.number);
        }
    }
}

static void append_put(struct buf *out, struct slice msg)
{
    struct wire_scan s;
    wire_scan_init(&s, msg);
    if (wire_scan_next(&s) && s.field == 1 && s.type == WIRE_LEN) {
        append_bytes(out, "key", s.bytes);
    }
}

/* Appends the key of the first comparison, which usually identifies the transaction. */
static void append_txn(struct buf *out, struct slice msg)
{
    struct wire_scan s, compare;
    wire_scan_init(&s, msg);
    if (!wire_scan_next(&s) || s.field != TXN_COMPARE || s.type != WIRE_LEN) {
        return;
    }
    for (wire_scan_init(&compare, s.bytes); wire_scan_next(&compare);) {
        if (compare.field == COMPARE_KEY && compare.type == WIRE_LEN) {
            append_bytes(out, "compare key", compare.bytes);
        }
    }
}

static void append_content(struct buf *out, const struct grpc_method *m,
                           const struct grpc_summary *b)
{
    struct slice msg = slice_make(b->prefix, b->prefix_len);
    if (strcmp(m->service, "etcdserverpb.KV") != 0) {
        return;
    }
    if (strcmp(m->name, "Range") == 0 || strcmp(m->name, "DeleteRange") == 0) {
        append_range(out, msg, m->name[0] == 'D');
    } else if (strcmp(m->name, "Put") == 0) {
        append_put(out, msg);
    } else if (strcmp(m->name, "Txn") == 0) {
        append_txn(out, msg);
    }
}

/* Rate-limits the lines, so that thousands of slow requests cannot flood the log and stall the
 * event loop. */
static bool may_log(struct server *s)
{
    uint64_t now_ms = env_mono_ms(s->config.member.env);
    if (now_ms >= s->slow.since_ms + 1000) {
        if (s->slow.count > SLOW_LINES_MAX) {
            log_warn("suppressed log lines about slow requests",
                     LOG_U64("suppressed", s->slow.count - SLOW_LINES_MAX));
        }
        s->slow.since_ms = now_ms;
        s->slow.count = 0;
    }
    return ++s->slow.count <= SLOW_LINES_MAX;
}

void server_request_stats(struct server *s, const struct grpc_call *call, uint64_t duration_ns)
{
    const struct grpc_method *m = grpc_call_method(call);
    bool is_slow = duration_ns > s->config.slow_request_ns;
    enum log_level level = is_slow ? LOG_WARN : LOG_DEBUG;
    if (m->kind != GRPC_KIND_UNARY || !log_is_on(level) || (is_slow && !may_log(s))) {
        return;
    }
    const struct grpc_summary *b = grpc_call_summary(call);
    struct buf content = BUF_INIT, path = BUF_INIT;
    char when[LOG_TIME_BYTES];
    log_format_time(s->config.member.env->clock->ops->wall_ns(s->config.member.env->clock) -
                        (int64_t)duration_ns,
                    when);
    append_content(&content, m, b);
    buf_append_cstr(&path, "/");
    buf_append_cstr(&path, m->service);
    buf_append_cstr(&path, "/");
    buf_append_cstr(&path, m->name);
    log_at_(level, NULL, "request stats", LOG_STR("start time", when),
            LOG_NS("time spent", duration_ns), LOG_STR("remote", grpc_call_peer(call)),
            LOG_STR("response type", buf_cstr(&path)), LOG_I64("request count", -1),
            LOG_U64("request size", b->request_len), LOG_I64("response count", -1),
            LOG_U64("response size", b->response_len),
            LOG_SLICE("request content", buf_slice(&content)));
    buf_deinit(&content);
    buf_deinit(&path);
}
