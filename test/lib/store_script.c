/* SPDX-License-Identifier: Apache-2.0 */
#include "test/lib/store_script.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/err.h"
#include "lease/lessor.h"
#include "mvcc/hash.h"
#include "mvcc/txn.h"
#include "mvcc/watch.h"
#include "schema/compat_version.h"
#include "script_requests.h"
#include "test/lib/fake_backend.h"
#include "wire/response.h"
#include "wire/watch.h"

enum {
    WATCHERS_MAX = 8,
    RESPONSE_BYTES_MAX = 4096,
    ITERATIONS_MAX = 100,
    ELECTION_TIMEOUT_MS = 1000,
    MIN_TTL_S = 2,
};

/* A watcher with a stream of its own. */
struct client {
    struct watcher watcher;
    struct watch_stream stream;
    struct store *store;
    char name[16]; /* empty if the slot is free */
    bool is_blocked;
};

struct store {
    struct backend *backend;
    struct lessor *lessor;
    struct mvcc_store *mvcc;
    struct watchable_store *watchable;
    struct client clients[WATCHERS_MAX];
    uint64_t now_ms;
    /* These belong to the current command. */
    struct arena arena;
    struct buf body;
    struct buf *out;
};

/* ---- output ---- */

/* Prints `err` unless it is 0. Returns true if it was printed. */
static bool print_error(struct buf *out, int err)
{
    if (err != 0) {
        buf_printf(out, "error: %s\n", err_text(err));
    }
    return err != 0;
}

static void print_kv(struct buf *out, const char *label, const struct wire_kv *kv)
{
    buf_printf(out, "  %s", label);
    buf_append_slice(out, kv->key);
    if (kv->value.len > 0) {
        buf_append_byte(out, '=');
        buf_append_slice(out, kv->value);
    }
    buf_printf(out, " create=%" PRId64 " mod=%" PRId64 " version=%" PRId64, kv->create_revision,
               kv->mod_revision, kv->version);
    if (kv->lease != 0) {
        buf_printf(out, " lease=%" PRId64, kv->lease);
    }
    buf_append_byte(out, '\n');
}

static void print_response(struct buf *out, int64_t rev, const struct wire_op_resp *r)
{
    buf_printf(out, "rev=%" PRId64, rev);
    if (r->kind == WIRE_OP_RANGE) {
        buf_printf(out, " count=%" PRId64 "%s\n", r->range.count, r->range.more ? " more" : "");
        for (size_t i = 0; i < r->range.kv_count; i++) {
            print_kv(out, "", &r->range.kvs[i]);
        }
    } else if (r->kind == WIRE_OP_DELETE) {
        buf_printf(out, " deleted=%" PRId64 "\n", r->del.deleted);
        for (size_t i = 0; i < r->del.prev_kv_count; i++) {
            print_kv(out, "previous ", &r->del.prev_kvs[i]);
        }
    } else {
        buf_append_byte(out, '\n');
        if (r->put.has_prev_kv) {
            print_kv(out, "previous ", &r->put.prev_kv);
        }
    }
}

/* ---- key-value commands ---- */

static void cmd_get(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    struct wire_range_req req = script_parse_get(&s->arena, cmd);
    struct wire_op_resp resp = {.kind = WIRE_OP_RANGE};
    struct mvcc_sink sink = {arena_alloc(&s->arena, RESPONSE_BYTES_MAX), 0, RESPONSE_BYTES_MAX};
    struct mvcc_plan plan;
    if (print_error(out, mvcc_plan_begin(s->mvcc, &req, &plan))) {
        return;
    }
    ensure(mvcc_plan_build(&plan, &(struct mvcc_fetch){0}, MVCC_STEP_WORK) == 0);
    ensure(mvcc_plan_next(&plan, &sink) == 0);
    ensure(wire_range_resp_decode(slice_make(sink.data, sink.len), &s->arena, &resp.range) == 0);
    print_response(out, plan.header_rev, &resp);
    mvcc_plan_end(&plan);
}

static void cmd_put(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    struct wire_put_req req = script_parse_put(cmd);
    struct wire_op_resp resp = {.kind = WIRE_OP_PUT};
    if (!print_error(out, mvcc_apply_put(s->mvcc, &req, &s->body))) {
        ensure(wire_put_resp_decode(buf_slice(&s->body), &resp.put) == 0);
        print_response(out, mvcc_rev(s->mvcc), &resp);
    }
}

static void cmd_del(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    struct wire_delete_req req = script_parse_del(&s->arena, cmd);
    struct wire_op_resp resp = {.kind = WIRE_OP_DELETE};
    ensure(mvcc_apply_delete(s->mvcc, &req, &s->body) == 0);
    ensure(wire_delete_resp_decode(buf_slice(&s->body), &s->arena, &resp.del) == 0);
    print_response(out, mvcc_rev(s->mvcc), &resp);
}

static void cmd_txn(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    struct wire_txn_req req = script_parse_txn(&s->arena, cmd);
    struct wire_txn_resp resp;
    const struct compat_rules *rules = compat_rules(COMPAT_LATEST);
    if (print_error(out, mvcc_txn_validate(&req, rules, SCRIPT_OPS_MAX, &s->arena))) {
        return;
    }
    if (print_error(out, mvcc_apply_txn(s->mvcc, &req, &s->body))) {
        return;
    }
    ensure(wire_txn_resp_decode(buf_slice(&s->body), &s->arena, &resp) == 0);
    buf_printf(out, "rev=%" PRId64 " succeeded=%s\n", mvcc_rev(s->mvcc),
               resp.succeeded ? "true" : "false");
    for (size_t i = 0; i < resp.response_count; i++) {
        const struct wire_op_resp *r = &resp.responses[i];
        bool is_get = r->kind == WIRE_OP_RANGE;
        bool is_put = r->kind == WIRE_OP_PUT;
        const struct wire_header *h = is_get   ? &r->range.header
                                      : is_put ? &r->put.header
                                               : &r->del.header;
        buf_append_cstr(out, is_get ? "get: " : is_put ? "put: " : "del: ");
        print_response(out, h->revision, r);
    }
}

static void finish_compaction(struct store *s)
{
    for (int i = 0; mvcc_compact_state(s->mvcc) != MVCC_COMPACT_IDLE; i++) {
        ensure(i < ITERATIONS_MAX);
        if (mvcc_compact_state(s->mvcc) == MVCC_COMPACT_HASH) {
            mvcc_compact_hash_skip(s->mvcc);
        }
        (void)mvcc_compact_step(s->mvcc, MVCC_STEP_KEYS, NULL);
    }
}

static void cmd_compact(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    int err = mvcc_compact(s->mvcc, script_number(cmd, cmd->args[0].key));
    if (!print_error(out, err) && !script_has(cmd, "unfinished")) {
        finish_compaction(s);
    }
}

static void cmd_records(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    struct fake_source cursor;
    struct mvcc_source records = fake_source_of(&cursor, s->backend);
    struct slice key;
    struct slice value;
    (void)cmd;
    while (records.next(records.arg, &key, &value) == 0) {
        struct backend_rev rev;
        struct wire_kv kv;
        ensure(backend_rev_decode(key, &rev) == 0);
        ensure(wire_kv_decode(value, &kv) == 0);
        buf_printf(out, "%" PRId64 ".%" PRId64, rev.main, (int64_t)rev.sub);
        if (rev.is_tombstone) {
            buf_printf(out, "  %.*s tombstone\n", (int)kv.key.len, (const char *)kv.key.data);
        } else {
            print_kv(out, "", &kv);
        }
    }
}

/* ---- watchers ---- */

static bool on_deliver(struct watcher *w, const struct watch_delivery *d)
{
    struct client *c = container_of(w, struct client, watcher);
    struct buf *out = c->store->out;
    struct buf encoded = BUF_INIT;
    struct wire_watch_resp resp;
    if (c->is_blocked) {
        return false;
    }
    for (size_t i = 0; i < d->count; i++) {
        buf_append_slice(&encoded, rcbuf_slice(d->events[i]));
    }
    ensure(wire_watch_resp_decode(buf_slice(&encoded), &c->store->arena, &resp) == 0);
    buf_printf(out, "%s receives rev=%" PRId64 "\n", c->name, d->header_rev);
    for (size_t i = 0; i < resp.event_count; i++) {
        const struct wire_event *e = &resp.events[i];
        print_kv(out, e->type == WIRE_EVENT_PUT ? "PUT " : "DELETE ", &e->kv);
        if (e->has_prev_kv) {
            print_kv(out, "  previous ", &e->prev_kv);
        }
    }
    buf_deinit(&encoded);
    return true;
}

static void on_canceled(struct watcher *w, int64_t compact_rev, int cause)
{
    struct client *c = container_of(w, struct client, watcher);
    ensure(cause == ERR_RPC_COMPACTED);
    buf_printf(c->store->out, "%s is canceled: compact_revision=%" PRId64 "\n", c->name,
               compact_rev);
}

/* Runs loop iterations until the watchers have nothing more to receive. */
static void deliver_events(struct store *s)
{
    for (int i = 0;; i++) {
        ensure(i < ITERATIONS_MAX);
        watchable_flush(s->watchable);
        fake_backend_view_set(s->backend, mvcc_rev(s->mvcc));
        int err = watchable_catch_up(s->watchable);
        ensure(err == 0 || err == ERR_AGAIN);
        struct watch_job *job = watchable_start_job(s->watchable);
        if (job != NULL) {
            watch_job_run(job);
            watchable_job_done(s->watchable, job);
        } else if (err == 0) {
            return;
        }
    }
}

static struct client *client_named(struct store *s, const struct script_cmd *cmd, const char *name)
{
    for (int i = 0; i < WATCHERS_MAX; i++) {
        if (strcmp(s->clients[i].name, name) == 0) {
            return &s->clients[i];
        }
    }
    script_fail(cmd, "%s", *name == '\0' ? "too many watchers" : "unknown watcher");
}

static void client_close(struct client *c)
{
    if (c->name[0] != '\0') {
        watcher_remove(c->store->watchable, &c->watcher);
        c->name[0] = '\0';
    }
}

static void cmd_watch(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    static const struct watch_stream_ops ops = {on_deliver, on_canceled};
    struct store *s = arg;
    struct client *c = client_named(s, cmd, "");
    struct slice key = slice_cstr(cmd->args[1].key);
    (void)out;
    *c = (struct client){.store = s,
                         .watcher = {.wants_prev = script_has(cmd, "prev-kv"),
                                     .no_put = script_has(cmd, "no-put"),
                                     .no_delete = script_has(cmd, "no-delete")}};
    (void)snprintf(c->name, sizeof(c->name), "%s", cmd->args[0].key);
    watch_stream_init(&c->stream, &ops);
    watcher_add(s->watchable, &c->stream, &c->watcher, key, script_parse_end(&s->arena, cmd, key),
                script_option(cmd, "rev"));
}

static void cmd_cancel(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    (void)out;
    client_close(client_named(arg, cmd, cmd->args[0].key));
}

static void cmd_block(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    (void)out;
    client_named(arg, cmd, cmd->args[0].key)->is_blocked = true;
}

static void cmd_unblock(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct client *c = client_named(arg, cmd, cmd->args[0].key);
    (void)out;
    c->is_blocked = false;
    watch_stream_unblock(c->store->watchable, &c->stream);
}

static void cmd_watchers(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    (void)cmd;
    buf_printf(out, "watchers=%zu unsynced=%zu\n", watchable_watcher_count(s->watchable),
               watchable_unsynced_count(s->watchable));
}

/* ---- leases ---- */

static int64_t lease_id(const struct script_cmd *cmd)
{
    return script_number(cmd, cmd->args[0].key);
}

static void cmd_grant(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    int64_t ttl_s;
    int err = lessor_grant(s->lessor, lease_id(cmd), script_option(cmd, "ttl"), s->now_ms, &ttl_s);
    if (!print_error(out, err)) {
        buf_printf(out, "rev=%" PRId64 " ttl=%" PRId64 "\n", mvcc_rev(s->mvcc), ttl_s);
    }
}

static void cmd_revoke(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    if (!print_error(out, mvcc_apply_lease_revoke(s->mvcc, lease_id(cmd)))) {
        buf_printf(out, "rev=%" PRId64 "\n", mvcc_rev(s->mvcc));
    }
}

/* Applies a checkpoint, as if Raft had committed it at once. */
static void checkpoint(struct store *s, int64_t id, int64_t remaining_ttl_s)
{
    lessor_checkpoint(s->lessor, id, remaining_ttl_s, true, s->now_ms);
    buf_printf(s->out, "checkpoint of lease %" PRId64 ": remaining=%" PRId64 "\n", id,
               remaining_ttl_s);
}

static void cmd_renew(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    int64_t ttl_s;
    uint64_t checkpoint_seq = 0;
    int err = lessor_renew(s->lessor, lease_id(cmd), s->now_ms, &ttl_s, &checkpoint_seq);
    if (err == 0 && checkpoint_seq != 0) {
        checkpoint(s, lease_id(cmd), 0);
        err = lessor_renew(s->lessor, lease_id(cmd), s->now_ms, &ttl_s, &checkpoint_seq);
        ensure(checkpoint_seq == 0);
    }
    if (err == ERR_AGAIN) {
        buf_append_cstr(out, "not renewed: the lease has expired\n");
    } else if (!print_error(out, err)) {
        buf_printf(out, "ttl=%" PRId64 "\n", ttl_s);
    }
}

static void cmd_ttl(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    struct lease_info info;
    if (print_error(out, lessor_info(s->lessor, lease_id(cmd), s->now_ms, &info))) {
        return;
    }
    buf_printf(out, "granted=%" PRId64 " remaining=%" PRId64 " keys=[", info.granted_ttl_s,
               info.expires_in_s);
    for (size_t i = 0; i < lessor_key_count(s->lessor, info.id); i++) {
        buf_append_cstr(out, i == 0 ? "" : " ");
        buf_append_slice(out, lessor_key_at(s->lessor, info.id, i));
    }
    buf_append_cstr(out, "]\n");
}

/* Advances the clock, and scans the leases at the interval that a member uses. */
static void cmd_sleep(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    uint64_t end_ms = s->now_ms + 1000 * (uint64_t)script_number(cmd, cmd->args[0].key);
    while (s->now_ms < end_ms) {
        int64_t expired[SCRIPT_OPS_MAX];
        struct lease_checkpoint due[SCRIPT_OPS_MAX];
        s->now_ms += LEASE_SCAN_MS;
        size_t count = lessor_expired(s->lessor, s->now_ms, expired, SCRIPT_OPS_MAX);
        for (size_t i = 0; i < count; i++) {
            buf_printf(out, "at %g s: propose to revoke lease %" PRId64 "\n",
                       (double)s->now_ms / 1000, expired[i]);
        }
        count = lessor_checkpoints(s->lessor, s->now_ms, due, SCRIPT_OPS_MAX);
        for (size_t i = 0; i < count; i++) {
            buf_printf(out, "at %g s: ", (double)s->now_ms / 1000);
            checkpoint(s, due[i].id, due[i].remaining_ttl_s);
        }
    }
    buf_printf(out, "now %" PRIu64 " s\n", s->now_ms / 1000);
}

static void cmd_promote(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    (void)cmd;
    (void)out;
    lessor_promote(s->lessor, s->now_ms, ELECTION_TIMEOUT_MS);
    while (lessor_promote_step(s->lessor)) {
    }
}

static void cmd_demote(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    (void)cmd;
    (void)out;
    lessor_demote(((struct store *)arg)->lessor);
}

/* ---- lifecycle ---- */

static void on_event(void *arg, const struct mvcc_event *event)
{
    watchable_on_event(((struct store *)arg)->watchable, event);
}

static int64_t meta_rev(const struct store *s, const char *name)
{
    struct slice value;
    struct backend_rev rev = {.main = -1};
    if (fake_backend_row(s->backend, FAKE_META, slice_cstr(name), &value)) {
        ensure(backend_rev_decode(value, &rev) == 0);
    }
    return rev.main;
}

/* Builds the in-memory state from the backend, as a member does at startup. */
static void store_open(struct store *s, bool is_checkpointing)
{
    s->lessor = lessor_create(&(struct lessor_options){.backend = s->backend,
                                                       .bucket_lease = FAKE_LEASE,
                                                       .min_ttl_s = MIN_TTL_S,
                                                       .is_checkpointing = is_checkpointing});
    s->mvcc = mvcc_create(&(struct mvcc_options){.backend = s->backend,
                                                 .lessor = s->lessor,
                                                 .bucket_meta = FAKE_META,
                                                 .on_event = on_event,
                                                 .on_event_arg = s});
    s->watchable = watchable_create();
    for (size_t i = 0; i < fake_backend_row_count(s->backend, FAKE_LEASE); i++) {
        struct slice key;
        struct slice value;
        fake_backend_row_at(s->backend, FAKE_LEASE, i, &key, &value);
        ensure(lessor_load(s->lessor, key, value) == 0);
    }
    struct fake_source cursor;
    struct mvcc_source records = fake_source_of(&cursor, s->backend);
    ensure(mvcc_restore(s->mvcc, &records, meta_rev(s, "finishedCompactRev"),
                        meta_rev(s, "scheduledCompactRev")) == 0);
    watchable_attach(s->watchable, s->mvcc);
    finish_compaction(s);
}

static void store_close(struct store *s)
{
    for (int i = 0; i < WATCHERS_MAX; i++) {
        client_close(&s->clients[i]);
    }
    watchable_destroy(s->watchable);
    mvcc_destroy(s->mvcc);
    lessor_destroy(s->lessor);
    ensure(fake_backend_refs(s->backend) == 0);
}

static void cmd_restart(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    store_close(s);
    store_open(s, script_has(cmd, "checkpoints"));
    buf_printf(out, "rev=%" PRId64 " keys=%" PRIu64 " leases=%zu\n", mvcc_rev(s->mvcc),
               mvcc_key_count(s->mvcc), lessor_count(s->lessor));
}

static const struct script_command commands[] = {
    {"get", 1, "end prefix rev limit min-mod keys-only count-only sort descend", cmd_get},
    {"put", 2, "lease prev-kv ignore-lease", cmd_put},
    {"del", 1, "end prefix prev-kv", cmd_del},
    {"txn", 0, "", cmd_txn},
    {"compact", 1, "unfinished", cmd_compact},
    {"records", 0, "", cmd_records},
    {"restart", 0, "checkpoints", cmd_restart},
    {"watch", 2, "end prefix rev prev-kv no-put no-delete", cmd_watch},
    {"cancel", 1, "", cmd_cancel},
    {"block", 1, "", cmd_block},
    {"unblock", 1, "", cmd_unblock},
    {"watchers", 0, "", cmd_watchers},
    {"grant", 1, "ttl", cmd_grant},
    {"revoke", 1, "", cmd_revoke},
    {"renew", 1, "", cmd_renew},
    {"ttl", 1, "", cmd_ttl},
    {"sleep", 1, "", cmd_sleep},
    {"promote", 0, "", cmd_promote},
    {"demote", 0, "", cmd_demote},
    {0},
};

static void handle(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct store *s = arg;
    s->out = out;
    script_dispatch(commands, s, cmd, out);
    deliver_events(s);
    mvcc_check(s->mvcc);
    lessor_check(s->lessor);
    watchable_check(s->watchable);
    buf_clear(&s->body);
    arena_reset(&s->arena);
}

int store_script_run(const char *path, bool may_rewrite)
{
    struct store s = {.backend = fake_backend_create()};
    arena_init(&s.arena, 0);
    store_open(&s, false);
    int failures = script_run(path, may_rewrite, handle, &s);
    store_close(&s);
    fake_backend_destroy(s.backend);
    buf_deinit(&s.body);
    arena_deinit(&s.arena);
    return failures;
}
