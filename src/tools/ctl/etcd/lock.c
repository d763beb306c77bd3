/* SPDX-License-Identifier: Apache-2.0
 *
 * `lock` and `elect`, which use the recipes of etcd's client library.
 *
 * Each contender creates the key NAME/LEASE. The oldest key holds the lock, and every other
 * contender waits for the deletion of the next older key.
 */
#include <inttypes.h>
#include <stdio.h>

#include "ctl/kv_req.h"
#include "ctl/runtime.h"
#include "ctl/etcd/commands.h"

/* This client's entry in the queue of a lock or election. */
struct contender {
    struct ctl_runtime run;
    char *prefix; /* "NAME/" */
    char *key;    /* "NAME/<lease>" */
    int64_t create_rev;
    int64_t revision; /* of the response that confirmed the lock */
};

static char *make_key(struct ctl *c, const char *prefix, bool has_id, int64_t id)
{
    struct buf text = BUF_INIT;
    buf_append_cstr(&text, prefix);
    if (has_id) {
        buf_printf(&text, "%s%" PRIx64, id < 0 ? "-" : "",
                   id < 0 ? 0 - (uint64_t)id : (uint64_t)id);
    } else {
        buf_append_byte(&text, '/');
    }
    char *s = ctl_cstr(c, buf_slice(&text));
    buf_deinit(&text);
    return s;
}

/* ---- requests ---- */

static struct wire_range_req oldest_of(struct contender *p)
{
    return (struct wire_range_req){
        .key = slice_cstr(p->prefix),
        .range_end = ctl_prefix_end(&p->run.c->cli->arena, slice_cstr(p->prefix)),
        .limit = 1,
        .sort_order = WIRE_SORT_ASCEND,
        .sort_target = WIRE_SORT_CREATE,
    };
}

static int transact(struct contender *p, const struct wire_txn_req *txn, struct wire_txn_resp *resp)
{
    struct ctl *c = p->run.c;
    struct buf body = BUF_INIT;
    struct buf raw = BUF_INIT;
    wire_txn_req_encode(&body, txn);
    int rc =
        ctl_rpc(c, p->run.client, "/etcdserverpb.KV/Txn", CTL_NO_TIMEOUT, buf_slice(&body), &raw);
    /* Copy the response to the arena, because `resp` points into it. */
    struct slice kept = slice_make(ctl_cstr(c, buf_slice(&raw)), raw.len);
    int err = 0;
    if (rc == 0) {
        err = wire_txn_resp_decode(kept, &c->cli->arena, resp);
    }
    buf_deinit(&body);
    buf_deinit(&raw);
    return err != 0 ? ctl_bad_reply(c, err) : rc;
}

/* Creates this client's key. With `wants_owner`, *out_owner is the create revision of the oldest
 * key, otherwise 0. */
static int enqueue(struct contender *p, const char *value, bool wants_owner, int64_t *out_owner)
{
    struct ctl *c = p->run.c;
    int64_t lease = client_session_lease(p->run.session);
    struct wire_txn_resp resp = {0};
    p->key = make_key(c, p->prefix, true, lease);
    struct wire_compare is_new = {.result = WIRE_EQUAL,
                                  .target = WIRE_COMPARE_CREATE,
                                  .key = slice_cstr(p->key),
                                  .operand_field = 5};
    struct wire_op owner = {.kind = WIRE_OP_RANGE, .range = oldest_of(p)};
    struct wire_op put = {
        .kind = WIRE_OP_PUT,
        .put = {.key = slice_cstr(p->key), .value = slice_cstr(value), .lease = lease}};
    struct wire_op get = {.kind = WIRE_OP_RANGE, .range = {.key = slice_cstr(p->key)}};
    struct wire_op success[] = {put, owner};
    struct wire_op failure[] = {get, owner};
    size_t ops = wants_owner ? 2 : 1;
    struct wire_txn_req txn = {&is_new, success, failure, 1, ops, ops};
    int rc = transact(p, &txn, &resp);
    if (rc != 0) {
        return rc;
    }
    if (resp.response_count != ops || (!resp.succeeded && resp.responses[0].range.kv_count == 0)) {
        return ctl_bad_reply(c, ERR_MALFORMED);
    }
    p->revision = resp.header.revision;
    p->create_rev =
        resp.succeeded ? resp.header.revision : resp.responses[0].range.kvs[0].create_revision;
    *out_owner = 0;
    if (wants_owner) {
        const struct wire_range_resp *o = &resp.responses[1].range;
        *out_owner = o->kv_count == 0 ? p->create_rev : o->kvs[0].create_revision;
    }
    return 0;
}

/* Deletes the key if it still has the same create revision. */
static int dequeue(struct contender *p)
{
    struct ctl *c = p->run.c;
    struct wire_txn_resp resp;
    struct wire_compare is_ours = {.result = WIRE_EQUAL,
                                   .target = WIRE_COMPARE_CREATE,
                                   .key = slice_cstr(p->key),
                                   .operand_field = 5,
                                   .number = p->create_rev};
    struct wire_op del = {.kind = WIRE_OP_DELETE, .del = {.key = slice_cstr(p->key)}};
    struct wire_txn_req txn = {&is_ours, &del, NULL, 1, 1, 0};
    (void)c;
    return transact(p, &txn, &resp);
}

/* ---- waiting ---- */

static int fail_canceled(struct ctl *c)
{
    return cli_fail(&c->fail, CLI_RC_ERROR, "context canceled");
}

static bool has_delete(const struct wire_watch_resp *r)
{
    for (size_t i = 0; i < r->event_count; i++) {
        if (r->events[i].type == WIRE_EVENT_DELETE) {
            return true;
        }
    }
    return false;
}

/* Waits until `key` is deleted or a signal arrives. */
static int wait_for_delete(struct contender *p, struct slice key, int64_t revision)
{
    struct ctl *c = p->run.c;
    struct client_watch *watch = ctl_runtime_watch(
        &p->run, &(struct client_watch_options){.key = key, .revision = revision});
    bool is_deleted = false, is_ended = false;
    int rc = 0;
    while (rc == 0 && !is_deleted && !is_ended) {
        struct client_watch_response *a = client_watcher_pop(p->run.watcher);
        if (a != NULL) {
            is_deleted = has_delete(&a->resp);
            is_ended = a->is_end;
            if (is_ended) {
                rc = cli_fail(&c->fail, CLI_RC_ERROR, "%s", buf_cstr(&a->error));
            }
            client_watch_response_free(a);
        } else if (p->run.is_interrupted) {
            rc = fail_canceled(c);
        } else {
            ctl_runtime_wait(&p->run);
        }
    }
    if (!is_ended) {
        client_watch_stop(watch);
    }
    return rc;
}

/* Waits until no key under the prefix is older than this client's. */
static int wait_for_predecessors(struct contender *p)
{
    struct buf raw = BUF_INIT;
    struct wire_range_resp older;
    int rc;
    for (;;) {
        struct wire_range_req req = oldest_of(p);
        req.sort_order = WIRE_SORT_DESCEND;
        req.max_create_revision = p->create_rev - 1;
        rc = ctl_runtime_range(&p->run, &req, &p->run.c->cli->arena, &raw, &older);
        if (rc != 0 || older.kv_count == 0) {
            break;
        }
        rc = wait_for_delete(p, older.kvs[0].key, older.header.revision);
        if (rc != 0) {
            break;
        }
    }
    buf_deinit(&raw);
    return rc;
}

/* Reads this client's key. If it is missing, fails with `lost_text` unless that is NULL. */
static int get_own_key(struct contender *p, struct buf *raw, struct wire_range_resp *resp,
                       const char *lost_text)
{
    struct wire_range_req req = {.key = slice_cstr(p->key)};
    int rc = ctl_runtime_range(&p->run, &req, &p->run.c->cli->arena, raw, resp);
    if (rc == 0 && resp->kv_count == 0 && lost_text != NULL) {
        rc = cli_fail(&p->run.c->fail, CLI_RC_ERROR, "%s", lost_text);
    }
    return rc;
}

static int lock(struct contender *p)
{
    struct buf raw = BUF_INIT;
    struct wire_range_resp resp;
    int64_t owner = 0;
    int rc = enqueue(p, "", true, &owner);
    if (rc != 0 || owner == p->create_rev) {
        return rc;
    }
    rc = wait_for_predecessors(p);
    if (rc == 0) {
        rc = get_own_key(p, &raw, &resp, "mutex: session is expired");
    }
    if (rc == 0) {
        p->revision = resp.header.revision;
    } else {
        struct cli_failure saved_fail =
            p->run.c->fail; /* report this error, not one from dequeue */
        cli_failure_init(&p->run.c->fail);
        (void)!dequeue(p);
        cli_failure_deinit(&p->run.c->fail);
        p->run.c->fail = saved_fail;
    }
    buf_deinit(&raw);
    return rc;
}

/* Prints the key, then holds it until a signal arrives or the lease is lost. */
static int hold(struct contender *p, const char *lost_text, const char *expired_text)
{
    struct ctl *c = p->run.c;
    struct buf raw = BUF_INIT;
    struct wire_range_resp resp;
    int rc = get_own_key(p, &raw, &resp, lost_text);
    if (rc == 0) {
        rc = ctl_print_status(c, print_get(&c->printer, buf_slice(&raw), &resp));
    }
    buf_deinit(&raw);
    while (rc == 0 && !p->run.is_interrupted && !client_session_is_lost(p->run.session)) {
        ctl_runtime_wait(&p->run);
    }
    if (rc != 0) {
        return rc;
    }
    return p->run.is_interrupted ? dequeue(p)
                                 : cli_fail(&c->fail, CLI_RC_ERROR, "%s", expired_text);
}

static int contender_open(struct contender *p, struct ctl *c, struct client *client, int64_t ttl)
{
    ctl_runtime_init(&p->run, c, client);
    p->prefix = make_key(c, ctl_cstr(c, c->cli->args[0]), false, 0);
    int rc = ctl_runtime_open_session(&p->run, ttl);
    if (rc != 0) {
        return rc;
    }
    return ctl_runtime_catch_signals(&p->run);
}

static void contender_close(struct contender *p)
{
    ctl_flush(p->run.c);
    ctl_runtime_deinit(&p->run);
    client_destroy(p->run.client);
}

/* ---- lock ---- */

/* Propagates the program's exit status. */
static int program_status(struct ctl *c, const struct os_exit *end)
{
    if (end->code == 0 && end->signo == 0) {
        return 0;
    }
    (void)cli_fail(&c->fail, end->signo != 0 ? 255 : end->code, "%s", "");
    os_exit_text(end, &c->fail.text);
    return c->fail.rc;
}

static int run_locked(struct contender *p, const struct slice *argv, size_t argc)
{
    struct ctl *c = p->run.c;
    struct os_exit end;
    struct buf key = BUF_INIT;
    char revision[64];
    buf_printf(&key, "ETCD_LOCK_KEY=%s", p->key);
    snprintf(revision, sizeof(revision), "ETCD_LOCK_REV=%" PRId64, p->revision);
    const char *const extra[] = {buf_cstr(&key), revision, NULL};
    int rc = ctl_runtime_exec(&p->run, argv, argc, extra, &end);
    if (rc == 0) {
        rc = program_status(c, &end);
    }
    buf_deinit(&key);
    /* the program's error takes precedence over the unlock's */
    struct cli_failure saved_fail = c->fail;
    cli_failure_init(&c->fail);
    int unlock_rc = dequeue(p);
    if (rc != 0) {
        cli_failure_deinit(&c->fail);
        c->fail = saved_fail;
        return rc;
    }
    cli_failure_deinit(&saved_fail);
    return unlock_rc;
}

int ctl_run_lock(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct client *client;
    struct contender p = {0};
    if (ctx->arg_count == 0) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "lock takes a lock name argument and an optional command to execute");
    }
    int rc = ctl_connect(c, &client);
    if (rc != 0) {
        return rc;
    }
    rc = contender_open(&p, c, client, cli_number(ctx, "ttl"));
    if (rc == 0) {
        rc = lock(&p);
    }
    if (rc == 0) {
        rc = ctx->arg_count > 1 ? run_locked(&p, ctx->args + 1, ctx->arg_count - 1)
                                : hold(&p, "lock lost on init", "session expired");
    }
    contender_close(&p);
    return rc;
}

/* ---- elect ---- */

static int campaign(struct contender *p, const char *value)
{
    int64_t unused;
    int rc = enqueue(p, value, false, &unused);
    if (rc != 0) {
        return rc;
    }
    rc = wait_for_predecessors(p);
    if (rc != 0 && p->run.is_interrupted) {
        (void)!dequeue(p);
        return fail_canceled(p->run.c);
    }
    if (rc != 0) {
        return rc;
    }
    return hold(p, NULL, "elect: session expired");
}

/* Prints a key-value pair like the result of a `get`. */
static int print_leader(struct ctl *c, const struct wire_header *header, const struct wire_kv *kv)
{
    struct wire_kv one = *kv;
    struct wire_range_resp resp = {
        .has_header = true, .header = *header, .kvs = &one, .kv_count = 1};
    struct buf raw = BUF_INIT;
    wire_range_resp_encode(&raw, &resp);
    int rc = ctl_print_status(c, print_get(&c->printer, buf_slice(&raw), &resp));
    buf_deinit(&raw);
    ctl_flush(c);
    return rc;
}

static int observer_lost(struct ctl *c)
{
    return cli_fail(&c->fail, CLI_RC_ERROR, "elect: observer lost");
}

/* Returns the next watch response. Returns NULL on a signal, or with *rc set if the watch has
 * ended. */
static struct client_watch_response *next_response(struct contender *p, int *rc)
{
    struct client_watch_response *a;
    while ((a = client_watcher_pop(p->run.watcher)) == NULL) {
        if (p->run.is_interrupted) {
            return NULL;
        }
        ctl_runtime_wait(&p->run);
    }
    if (a->is_end) {
        client_watch_response_free(a);
        *rc = observer_lost(p->run.c);
        return NULL;
    }
    return a;
}

/* Waits for the first put under the prefix and prints it. Returns its key and its mod revision. */
static int wait_for_leader(struct contender *p, int64_t revision, struct buf *key,
                           int64_t *out_revision)
{
    struct slice prefix = slice_cstr(p->prefix);
    struct client_watch *watch = ctl_runtime_watch(
        &p->run,
        &(struct client_watch_options){.key = prefix,
                                       .range_end = ctl_prefix_end(&p->run.c->cli->arena, prefix),
                                       .revision = revision});
    struct client_watch_response *a = NULL;
    int rc = 0;
    *out_revision = 0;
    while (*out_revision == 0 && rc == 0 && (a = next_response(p, &rc)) != NULL) {
        for (size_t i = 0; i < a->resp.event_count && *out_revision == 0; i++) {
            const struct wire_event *e = &a->resp.events[i];
            if (e->type == WIRE_EVENT_PUT) {
                struct wire_header header = a->resp.header;
                header.revision = *out_revision = e->kv.mod_revision;
                buf_append_slice(key, e->kv.key);
                rc = print_leader(p->run.c, &header, &e->kv);
            }
        }
        client_watch_response_free(a);
    }
    if (rc == 0) {
        client_watch_stop(watch);
    }
    return rc;
}

/* Prints every change of the leader's key until it is deleted. */
static int follow_leader(struct contender *p, struct slice key, int64_t revision)
{
    struct client_watch *watch = ctl_runtime_watch(
        &p->run, &(struct client_watch_options){.key = key, .revision = revision + 1});
    struct client_watch_response *a;
    bool is_deleted = false;
    int rc = 0;
    while (!is_deleted && rc == 0 && (a = next_response(p, &rc)) != NULL) {
        for (size_t i = 0; i < a->resp.event_count && rc == 0 && !is_deleted; i++) {
            const struct wire_event *e = &a->resp.events[i];
            is_deleted = e->type == WIRE_EVENT_DELETE;
            rc = is_deleted ? 0 : print_leader(p->run.c, &a->resp.header, &e->kv);
        }
        client_watch_response_free(a);
    }
    if (rc == 0) {
        client_watch_stop(watch);
    }
    return rc;
}

static int observe(struct contender *p)
{
    int rc = 0;
    while (rc == 0 && !p->run.is_interrupted) {
        struct buf raw = BUF_INIT;
        struct buf key = BUF_INIT;
        struct wire_range_resp resp = {0};
        struct wire_range_req req = oldest_of(p);
        int64_t revision = 0;
        rc = ctl_runtime_range(&p->run, &req, &p->run.c->cli->arena, &raw, &resp) != 0
                 ? observer_lost(p->run.c)
                 : 0;
        if (rc == 0 && resp.kv_count == 0) {
            rc = wait_for_leader(p, resp.header.revision, &key, &revision);
        } else if (rc == 0) {
            buf_append_slice(&key, resp.kvs[0].key);
            revision = resp.header.revision;
            rc = print_leader(p->run.c, &resp.header, &resp.kvs[0]);
        }
        if (rc == 0 && !p->run.is_interrupted) {
            rc = follow_leader(p, buf_slice(&key), revision);
        }
        buf_deinit(&raw);
        buf_deinit(&key);
    }
    return rc;
}

static int elect_args(struct cli_ctx *ctx, struct ctl *c)
{
    bool is_observer = cli_bool(ctx, "listen");
    if (ctx->arg_count != 1 && ctx->arg_count != 2) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "elect takes one election name argument and an optional proposal argument");
    }
    if (ctx->arg_count == 1 && !is_observer) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "no proposal argument but -l not set");
    }
    if (ctx->arg_count == 2 && is_observer) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "proposal given but -l is set");
    }
    return 0;
}

int ctl_run_elect(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct client *client;
    struct contender p = {0};
    bool is_candidate = ctx->arg_count == 2;
    int rc = ctx->arg_count == 1 || ctx->arg_count == 2 ? 0 : elect_args(ctx, c);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_connect(c, &client);
    if (rc != 0) {
        return rc;
    }
    rc = elect_args(ctx, c);
    if (rc != 0) {
        client_destroy(client);
        return rc;
    }
    rc = contender_open(&p, c, client, CLIENT_SESSION_TTL_DEFAULT_S);
    if (rc == 0) {
        rc = is_candidate ? campaign(&p, ctl_cstr(c, ctx->args[1])) : observe(&p);
    }
    contender_close(&p);
    return rc;
}
