/* SPDX-License-Identifier: Apache-2.0 */
#include "proxy/namespace.h"

#include "base/err.h"

/* ---- key fields (client-api 1.2, 1.3) ---- */

#define RULES_END                                                                                  \
    {                                                                                              \
        0, NAMESPACE_MESSAGE, NULL                                                                 \
    }

const struct namespace_rule namespace_range_req[] = {
    {1, NAMESPACE_KEY, NULL}, {2, NAMESPACE_RANGE_END, NULL}, RULES_END};
const struct namespace_rule namespace_put_req[] = {{1, NAMESPACE_KEY, NULL}, RULES_END};
const struct namespace_rule namespace_delete_req[] = {
    {1, NAMESPACE_KEY, NULL}, {2, NAMESPACE_RANGE_END, NULL}, RULES_END};
static const struct namespace_rule compare[] = {
    {3, NAMESPACE_KEY, NULL}, {64, NAMESPACE_RANGE_END, NULL}, RULES_END};
static const struct namespace_rule request_op[] = {{1, NAMESPACE_MESSAGE, namespace_range_req},
                                                   {2, NAMESPACE_MESSAGE, namespace_put_req},
                                                   {3, NAMESPACE_MESSAGE, namespace_delete_req},
                                                   {4, NAMESPACE_MESSAGE, namespace_txn_req},
                                                   RULES_END};
const struct namespace_rule namespace_txn_req[] = {{1, NAMESPACE_MESSAGE, compare},
                                                   {2, NAMESPACE_MESSAGE, request_op},
                                                   {3, NAMESPACE_MESSAGE, request_op},
                                                   RULES_END};

static const struct namespace_rule kv[] = {{1, NAMESPACE_KEY, NULL}, RULES_END};
const struct namespace_rule namespace_range_resp[] = {{2, NAMESPACE_MESSAGE, kv}, RULES_END};
const struct namespace_rule namespace_range_stream_resp[] = {
    {1, NAMESPACE_MESSAGE, namespace_range_resp}, RULES_END};
const struct namespace_rule namespace_put_resp[] = {{2, NAMESPACE_MESSAGE, kv}, RULES_END};
const struct namespace_rule namespace_delete_resp[] = {{3, NAMESPACE_MESSAGE, kv}, RULES_END};
static const struct namespace_rule response_op[] = {{1, NAMESPACE_MESSAGE, namespace_range_resp},
                                                    {2, NAMESPACE_MESSAGE, namespace_put_resp},
                                                    {3, NAMESPACE_MESSAGE, namespace_delete_resp},
                                                    {4, NAMESPACE_MESSAGE, namespace_txn_resp},
                                                    RULES_END};
const struct namespace_rule namespace_txn_resp[] = {{3, NAMESPACE_MESSAGE, response_op}, RULES_END};
const struct namespace_rule namespace_ttl_resp[] = {{5, NAMESPACE_FILTERED_KEY, NULL}, RULES_END};
static const struct namespace_rule event[] = {
    {2, NAMESPACE_MESSAGE, kv}, {3, NAMESPACE_MESSAGE, kv}, RULES_END};
const struct namespace_rule namespace_watch_resp[] = {{11, NAMESPACE_MESSAGE, event}, RULES_END};

/* ---- rewriting, in both directions ---- */

struct rewriter {
    struct slice prefix;
    bool is_stripping;
    struct buf *out;
};

void namespace_range_end(struct slice prefix, struct slice end, struct buf *out)
{
    bool is_open = end.len == 1 && end.data[0] == 0;
    if (is_open) {
        uint8_t *last = mem_alloc(prefix.len);
        buf_append_slice(out, wire_prefix_end(prefix, last));
        mem_free(last);
    } else if (end.len > 0) {
        buf_append_slice(out, prefix);
        buf_append_slice(out, end);
    }
}

static void put_key(const struct rewriter *w, const struct namespace_rule *r, struct slice key)
{
    size_t start = w->out->len;
    if (w->is_stripping) {
        bool is_inside = slice_has_prefix(key, w->prefix);
        if (r->kind == NAMESPACE_FILTERED_KEY && !is_inside) {
            return;
        }
        buf_append_slice(w->out, is_inside ? slice_skip(key, w->prefix.len) : key);
    } else if (r->kind == NAMESPACE_RANGE_END) {
        namespace_range_end(w->prefix, key, w->out);
    } else if (key.len > 0) {
        buf_append_slice(w->out, w->prefix);
        buf_append_slice(w->out, key);
    }
    wire_close_message(w->out, start, r->field);
}

static const struct namespace_rule *rule_of(const struct namespace_rule *rules,
                                            const struct wire_scan *s)
{
    while (rules->field != 0 && rules->field != s->field) {
        rules++;
    }
    return rules->field != 0 && s->type == WIRE_LEN ? rules : NULL;
}

static int rewrite(const struct rewriter *w, const struct namespace_rule *rules, struct slice msg,
                   unsigned depth)
{
    struct wire_scan s;
    int err = depth > WIRE_TXN_DEPTH_MAX ? ERR_LIMIT : 0;
    wire_scan_init(&s, msg);
    for (const uint8_t *from = s.p; err == 0 && wire_scan_next(&s); from = s.p) {
        const struct namespace_rule *r = rule_of(rules, &s);
        if (r == NULL) {
            buf_append(w->out, from, (size_t)(s.p - from));
        } else if (r->kind != NAMESPACE_MESSAGE) {
            put_key(w, r, s.bytes);
        } else {
            size_t start = w->out->len;
            err = rewrite(w, r->inner, s.bytes, depth + 1);
            wire_close_message(w->out, start, r->field);
        }
    }
    if (err != 0) {
        return err;
    }
    return s.err;
}

int namespace_add_prefix(struct slice prefix, const struct namespace_rule *rules, struct slice msg,
                         struct buf *out)
{
    return rewrite(&(struct rewriter){.prefix = prefix, .out = out}, rules, msg, 0);
}

int namespace_strip_prefix(struct slice prefix, const struct namespace_rule *rules,
                           struct slice msg, struct buf *out)
{
    return rewrite(&(struct rewriter){.prefix = prefix, .is_stripping = true, .out = out}, rules,
                   msg, 0);
}
