/* SPDX-License-Identifier: Apache-2.0
 *
 * Authenticate, UserAdd and UserChangePassword: the Auth methods that need bcrypt (client-api
 * 2.6.2).
 *
 * bcrypt takes tens of milliseconds, so it runs on the worker pool. At most LOGIN_JOBS_MAX jobs run
 * at once, so that they do not delay uncached reads and snapshots. Other jobs wait in login_queue.h
 * or fail with TOO_MANY_REQUESTS. No password reaches the Raft log: a proposal carries the hash in
 * base64, and a login carries neither.
 *
 *     Authenticate:  barrier -> [bcrypt, unless cached] -> proposal -> [JWT] -> token
 *                                ^-- users or roles changed meanwhile --+
 *     UserAdd, ...:  [barrier, if not root] -> [bcrypt] -> proposal -> response
 *
 * This member signs a JWT after the login is applied. A simple token is the result of applying the
 * entry.
 *
 * A struct login lives until its response. If the client disconnects, it lives until its job or
 * core request completes. The password is wiped when it is freed.
 */
#include "auth/password.h"
#include "base/base64.h"
#include "base/echo.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/utf8.h"
#include "http/client_quota.h"
#include "service/internal.h"
#include "service/login_queue.h"
#include "service/password_cache.h"

enum { LOGIN_JOBS_MAX = 2 };

enum login_work { LOGIN_VERIFY, LOGIN_HASH, LOGIN_SIGN };

struct logins {
    struct service *service;
    struct env_timer tick; /* expires tokens */
    struct password_cache cache;
    struct login_queue queue;
    struct env_timer retry; /* runs while logins wait for their rate limit */
    size_t jobs;
    bool is_stopped;
};

struct login {
    struct login_job queued;
    struct login_source source;
    struct env_job job;
    union {
        struct core_request req;
        struct core_proposal proposal;
        struct core_read read; /* CORE_BARRIER */
    };
    struct service *service;
    struct grpc_call *call; /* NULL after the client has disconnected */
    enum login_work work;
    bool is_in_core;
    struct buf name;
    struct buf password;
    struct buf options; /* UserAdd options, encoded for the log entry */
    bool has_options;
    bool needs_hash;
    uint32_t entry_field;   /* WIRE_INTERNAL_*; 0 for Authenticate */
    uint64_t auth_revision; /* when the stored hash was read */
    struct buf hash;        /* the stored hash to verify, or the new hash to store */
    struct buf client_hash; /* encoded hash that the client sent instead of a password */
    uint8_t salt[AUTH_SALT_BYTES];
    unsigned cost;
    const struct auth_tokens *tokens;
    int64_t wall_ms;
    struct buf response;
    bool is_password_valid;
    int err; /* result of the job */
};

/* ---- lifecycle ---- */

static struct login **login_of(struct grpc_call *call)
{
    return grpc_call_user(call);
}

static void login_free(struct login *l)
{
    buf_deinit(&l->name);
    buf_wipe(&l->password);
    buf_deinit(&l->options);
    buf_deinit(&l->hash);
    buf_deinit(&l->client_hash);
    buf_deinit(&l->response);
    mem_free(l);
}

static void on_core_reply(struct core_request *r);

static struct login *login_begin(struct grpc_call *call)
{
    struct login *l = mem_zalloc(sizeof(*l));
    l->service = grpc_call_service(call);
    l->call = call;
    *login_of(call) = l;
    return l;
}

static void finish_with_error(struct login *l, int err)
{
    service_reject(l->call, err);
    login_free(l);
}

static void finish(struct login *l)
{
    struct service *s = l->service;
    struct wire_header h = service_header(s, l->req.header_rev);
    struct buf *out = service_scratch(s);
    wire_append_header(out, &h);
    buf_append_slice(out, buf_slice(&l->response));
    grpc_call_finish_unary(l->call, buf_slice(out));
    login_free(l);
}

static struct env *env_of(const struct login *l)
{
    return driver_env(l->service->driver);
}

/* ---- worker jobs ---- */

static void handle_job_result(struct login *l);
static void propose_login(struct login *l);
static struct password_cache_entry cache_entry_of(const struct login *l);

static void job_run(struct env_job *job)
{
    struct login *l = container_of(job, struct login, job);
    char hash[AUTH_HASH_LEN];
    switch (l->work) {
    case LOGIN_VERIFY:
        l->is_password_valid = auth_password_verify(buf_slice(&l->hash), buf_slice(&l->password));
        l->err = 0;
        break;
    case LOGIN_HASH:
        l->err = auth_password_hash(buf_slice(&l->password), l->cost, l->salt, hash);
        if (l->err == 0) {
            buf_append(&l->hash, hash, sizeof(hash));
        }
        break;
    case LOGIN_SIGN:
        l->err = auth_tokens_sign(l->tokens, buf_slice(&l->name), l->auth_revision, l->wall_ms,
                                  &l->response);
        break;
    }
}

static void jobs_start(struct logins *logins);

static void job_done(struct env_job *job)
{
    struct login *l = container_of(job, struct login, job);
    struct service *s = l->service;
    struct client_quota *share = l->call != NULL ? grpc_call_quota(l->call) : NULL;
    s->logins->jobs--;
    l->source.has_failed = l->work == LOGIN_VERIFY && !l->is_password_valid;
    if (share != NULL && l->work == LOGIN_VERIFY) {
        share->has_failed_login = !l->is_password_valid;
    }
    login_queue_done(&l->queued, l->source, env_mono_ms(env_of(l)));
    if (l->call == NULL) {
        login_free(l);
    } else {
        handle_job_result(l);
    }
    jobs_start(s->logins);
    service_job_end(s);
}

/* The password cache is consulted only when a login leaves the queue. Otherwise a client could test
 * passwords at line rate: the right one would return at once, and wrong ones would queue. */
static void job_start(struct login *l, uint64_t now_ms)
{
    struct logins *logins = l->service->logins;
    const struct password_cache_entry v = cache_entry_of(l);
    if (l->work == LOGIN_VERIFY && password_cache_contains(&logins->cache, &v)) {
        l->source.has_failed = false;
        login_queue_done(&l->queued, l->source, now_ms);
        propose_login(l);
        return;
    }
    logins->jobs++;
    l->job.run = job_run;
    l->job.done = job_done;
    service_job_start(l->service, &l->job);
}

static void jobs_start(struct logins *logins)
{
    struct env *env = driver_env(logins->service->driver);
    uint64_t now_ms = env_mono_ms(env);
    struct login_job *next;
    while (logins->jobs < LOGIN_JOBS_MAX &&
           (next = login_queue_pop(&logins->queue, now_ms)) != NULL) {
        job_start(container_of(next, struct login, queued), now_ms);
    }
    if (logins->queue.count > 0 && !logins->retry.is_active) {
        env->exec->ops->timer_start(env->exec, &logins->retry, LOGIN_RETRY_MS);
    }
}

static void on_retry(struct env_timer *t)
{
    jobs_start(container_of(t, struct logins, retry));
}

static void enqueue_job(struct login *l, enum login_work kind)
{
    struct logins *logins = l->service->logins;
    const struct client_quota *share = grpc_call_quota(l->call);
    if (logins->is_stopped) {
        finish_with_error(l, ERR_RPC_STOPPED);
        return;
    }
    l->work = kind;
    l->source = (struct login_source){.client = client_quota_client_id(share),
                                      .conn = (uintptr_t)share,
                                      .has_failed = share != NULL && share->has_failed_login};
    if (kind == LOGIN_VERIFY) {
        l->source.account = crc32c(0, buf_cstr(&l->name), l->name.len) | 1;
    }
    struct login_job *evicted = login_queue_push(&logins->queue, &l->queued, l->source);
    if (evicted != NULL) {
        finish_with_error(container_of(evicted, struct login, queued), ERR_RPC_TOO_MANY_REQUESTS);
    }
    jobs_start(logins);
}

/* ---- core requests ---- */

static void core_request_begin(struct login *l, enum core_kind kind)
{
    core_request_init(&l->req, kind);
    l->req.on_reply = on_core_reply;
    l->req.is_over_fair_share = service_exceeds_queue_share(l->service, l->call);
    l->is_in_core = true;
}

static void issue_token(struct login *l);

/* A fenced member cannot propose, but `snapshot save` needs a token. Only this member knows the
 * token. */
static void login_locally(struct login *l, struct slice prefix)
{
    struct core *core = l->service->core;
    struct buf token = BUF_INIT;
    int err = core_auth_revision(core) != l->auth_revision
                  ? ERR_RPC_AUTH_OLD_REVISION
                  : core_auth_login_locally(core, buf_slice(&l->name), prefix,
                                            env_mono_ms(env_of(l)), &token);
    wire_append_bytes(&l->response, 2, buf_slice(&token));
    buf_deinit(&token);
    l->req.header_rev = core_rev(core);
    if (err != 0) {
        finish_with_error(l, err);
    } else {
        issue_token(l);
    }
}

/* Proposes InternalAuthenticateRequest{1: name, 3: random part of a simple token}, without a user
 * name in the header. */
static void propose_login(struct login *l)
{
    struct auth_tokens *tokens = core_auth_tokens(l->service->core);
    struct buf body = BUF_INIT, prefix = BUF_INIT;
    if (tokens != NULL) {
        auth_tokens_prefix(tokens, env_of(l)->rand, &prefix);
    }
    buf_clear(&l->response);
    if (l->service->fence_err != 0) {
        login_locally(l, buf_slice(&prefix));
        buf_deinit(&prefix);
        return;
    }
    wire_append_bytes(&body, 1, buf_slice(&l->name));
    wire_append_bytes(&body, 3, buf_slice(&prefix));
    core_request_begin(l, CORE_PROPOSE);
    l->proposal.which = WIRE_INTERNAL_AUTHENTICATE;
    l->proposal.body = buf_slice(&body);
    l->proposal.response = &l->response;
    driver_submit(l->service->driver, &l->req); /* copies the body */
    buf_deinit(&body);
    buf_deinit(&prefix);
}

/* Proposes AuthUserAddRequest{1: name, 3: options, 4: hash} or AuthUserChangePasswordRequest{1:
 * name, 3: hash}. */
static void propose_password(struct login *l)
{
    struct buf body = BUF_INIT, text = BUF_INIT;
    struct auth_info identity;
    int err = service_identify(l->call, &identity);
    if (err != 0) {
        finish_with_error(l, err);
        return;
    }
    bool is_add = l->entry_field == WIRE_INTERNAL_AUTH_USER_ADD;
    base64_encode(&text, buf_slice(&l->hash), BASE64_STD);
    buf_append_slice(&text, buf_slice(&l->client_hash)); /* one of the two is empty */
    wire_append_bytes(&body, 1, buf_slice(&l->name));
    if (l->has_options) {
        wire_append_message(&body, 3, buf_slice(&l->options));
    }
    wire_append_bytes(&body, is_add ? 4 : 3, buf_slice(&text));
    core_request_begin(l, CORE_PROPOSE);
    l->proposal.which = l->entry_field;
    l->proposal.body = buf_slice(&body);
    l->proposal.response = &l->response;
    l->proposal.username = identity.user;
    l->proposal.auth_revision = identity.revision;
    driver_submit(l->service->driver, &l->req); /* copies body and name */
    service_report_proposal(l->call, &l->req);
    buf_deinit(&body);
    buf_deinit(&text);
}

/* ---- Authenticate ---- */

static struct password_cache_entry cache_entry_of(const struct login *l)
{
    return (struct password_cache_entry){.user = buf_slice(&l->name),
                                         .hash = buf_slice(&l->hash),
                                         .password = buf_slice(&l->password),
                                         .revision = l->auth_revision};
}

static void check_password(struct login *l)
{
    struct service *s = l->service;
    struct slice hash;
    l->auth_revision = core_auth_revision(s->core);
    int err = core_auth_password_hash(s->core, buf_slice(&l->name), &hash);
    if (err != 0) {
        finish_with_error(l, err);
        return;
    }
    buf_clear(&l->hash);
    buf_append_slice(&l->hash, hash);
    enqueue_job(l, LOGIN_VERIFY);
}

/* Responds with the simple token, or signs a JWT first. */
static void issue_token(struct login *l)
{
    struct env_clock *clock = env_of(l)->clock;
    l->tokens = core_auth_tokens(l->service->core);
    if (l->tokens == NULL || auth_tokens_kind(l->tokens) != AUTH_TOKEN_JWT) {
        finish(l);
        return;
    }
    l->wall_ms = clock->ops->wall_ns(clock) / 1000000;
    enqueue_job(l, LOGIN_SIGN);
}

static void login_applied(struct login *l)
{
    if (core_auth_revision(l->service->core) != l->auth_revision) {
        check_password(l); /* the password may have changed, or the user may be deleted */
    } else {
        issue_token(l);
    }
}

/* ---- completions ---- */

static void token_signed(struct login *l)
{
    struct buf token = l->response;
    l->response = BUF_INIT;
    wire_append_bytes(&l->response, 2, buf_slice(&token));
    buf_deinit(&token);
    finish(l);
}

static void handle_job_result(struct login *l)
{
    if (l->err != 0) {
        finish_with_error(l, l->err);
    } else if (l->work == LOGIN_HASH) {
        propose_password(l);
    } else if (l->work == LOGIN_SIGN) {
        token_signed(l);
    } else if (l->is_password_valid) {
        const struct password_cache_entry v = cache_entry_of(l);
        password_cache_add(&l->service->logins->cache, &v);
        propose_login(l);
    } else {
        log_info("invalid password", LOG_SLICE("user-name", echo_truncate(buf_slice(&l->name))));
        finish_with_error(l, ERR_RPC_AUTH_FAILED);
    }
}

static void set_password(struct login *l, bool is_confirmed);

static void on_core_reply(struct core_request *r)
{
    struct login *l = container_of(r, struct login, req);
    l->is_in_core = false;
    if (l->call == NULL) {
        login_free(l);
    } else if (r->err != 0) {
        finish_with_error(l, r->err);
    } else if (r->kind == CORE_BARRIER && l->entry_field != 0) {
        set_password(l, true);
    } else if (r->kind == CORE_BARRIER) {
        check_password(l);
    } else if (l->proposal.which == WIRE_INTERNAL_AUTHENTICATE) {
        login_applied(l);
    } else {
        finish(l);
    }
}

void login_on_cancel(struct grpc_call *call, int err)
{
    (void)err;
    struct login *l = *login_of(call);
    if (l == NULL) {
        return;
    }
    l->call = NULL;
    if (l->is_in_core) {
        driver_cancel(l->service->driver, &l->req);
    } else if (l->queued.conn != NULL) {
        login_queue_remove(&l->service->logins->queue, &l->queued);
        login_free(l);
    }
}

/* ---- requests ---- */

struct password_req {
    struct slice text[5]; /* by field number */
    bool no_password;
    bool has_options;
};

static int options_decode(struct password_req *r, struct slice in)
{
    struct wire_scan s;
    r->has_options = true;
    for (wire_scan_init(&s, in); wire_scan_next(&s);) {
        if (s.type == WIRE_VARINT && s.field == 1) {
            r->no_password = s.number != 0;
        }
    }
    return s.err;
}

/* All fields are strings except `options_field`, which is 3 for UserAdd and 0 otherwise. */
static int req_decode(struct slice msg, uint32_t options_field, struct password_req *out)
{
    struct password_req r = {{SLICE_NULL}, false, false};
    struct wire_scan s;
    int err = 0;
    for (wire_scan_init(&s, msg); err == 0 && wire_scan_next(&s);) {
        if (s.type != WIRE_LEN || s.field >= ARRAY_LEN(r.text)) {
            continue;
        }
        if (s.field == options_field) {
            err = options_decode(&r, s.bytes);
        } else if (!utf8_valid(s.bytes.data, s.bytes.len)) {
            err = ERR_MALFORMED;
        } else {
            r.text[s.field] = s.bytes;
        }
    }
    if (err != 0) {
        return err;
    }
    err = s.err;
    if (err == 0) {
        *out = r;
    }
    return err;
}

void authenticate_on_message(struct grpc_call *call, struct slice msg)
{
    struct password_req r;
    int err = req_decode(msg, 0, &r);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    struct login *l = login_begin(call);
    buf_append_slice(&l->name, r.text[1]);
    buf_append_slice(&l->password, r.text[2]);
    if (l->service->fence_err != 0) {
        check_password(l);
        return;
    }
    core_request_begin(l, CORE_BARRIER);
    driver_submit(l->service->driver, &l->req);
}

static void hash(struct login *l)
{
    struct env_rand *rand = env_of(l)->rand;
    unsigned cost = l->service->o.bcrypt_cost;
    rand->ops->fill(rand, l->salt, sizeof(l->salt));
    l->cost = cost == 0 ? AUTH_BCRYPT_COST_DEFAULT : cost;
    enqueue_job(l, LOGIN_HASH);
}

/* Only root may make this member hash a password or propose one. As in authorize.c, a rejection is
 * confirmed with a ReadIndex first. */
static void set_password(struct login *l, bool is_confirmed)
{
    int err = l->password.len > AUTH_PASSWORD_MAX ? ERR_RPC_PASSWORD_TOO_LONG
                                                  : service_check_access(l->call, SERVICE_ROOT);
    if (err == 0 && l->needs_hash) {
        hash(l);
    } else if (err == 0) {
        propose_password(l);
    } else if (is_confirmed || err == ERR_RPC_PASSWORD_TOO_LONG ||
               err == ERR_RPC_INVALID_AUTH_TOKEN) {
        finish_with_error(l, err);
    } else {
        core_request_begin(l, CORE_BARRIER);
        driver_submit(l->service->driver, &l->req);
    }
}

void user_add_on_message(struct grpc_call *call, struct slice msg)
{
    struct password_req r;
    int err = req_decode(msg, 3, &r);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    if (r.text[1].len > AUTH_NAME_BYTES_MAX) {
        grpc_call_fail_code(call, GRPC_INVALID_ARGUMENT,
                            "user name is too long: use at most 32768 bytes");
        return;
    }
    struct login *l = login_begin(call);
    l->entry_field = WIRE_INTERNAL_AUTH_USER_ADD;
    l->has_options = r.has_options;
    wire_append_u64(&l->options, 1, r.no_password);
    buf_append_slice(&l->name, r.text[1]);
    l->needs_hash = !r.no_password; /* otherwise a given password is discarded */
    if (l->needs_hash) {
        buf_append_slice(&l->password, r.text[2]);
    }
    set_password(l, false);
}

/* As in etcd, the client's own hash is used if the password is empty. */
void change_password_on_message(struct grpc_call *call, struct slice msg)
{
    struct password_req r;
    int err = req_decode(msg, 0, &r);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    struct login *l = login_begin(call);
    l->entry_field = WIRE_INTERNAL_AUTH_USER_CHANGE_PASSWORD;
    buf_append_slice(&l->name, r.text[1]);
    l->needs_hash = r.text[2].len > 0;
    if (l->needs_hash) {
        buf_append_slice(&l->password, r.text[2]);
    } else {
        buf_append_slice(&l->client_hash, r.text[3]);
    }
    set_password(l, false);
}

/* ---- module lifecycle ---- */

static void on_tick(struct env_timer *t)
{
    struct logins *logins = container_of(t, struct logins, tick);
    struct env *env = driver_env(logins->service->driver);
    struct auth_tokens *tokens = core_auth_tokens(logins->service->core);
    if (tokens != NULL) {
        const struct auth_now now = {.mono_ms = env_mono_ms(env),
                                     .wall_ms = env->clock->ops->wall_ns(env->clock) / 1000000};
        auth_tokens_tick(tokens, now);
        env->exec->ops->timer_start(env->exec, &logins->tick, AUTH_TOKEN_TICK_MS);
    }
}

void logins_start(struct service *s)
{
    s->logins->is_stopped = false;
    on_tick(&s->logins->tick);
}

void logins_create(struct service *s)
{
    struct env_rand *rand = driver_env(s->driver)->rand;
    s->logins = mem_zalloc(sizeof(*s->logins));
    s->logins->service = s;
    s->logins->tick.fire = on_tick;
    s->logins->retry.fire = on_retry;
    login_queue_init(&s->logins->queue);
    rand->ops->fill(rand, s->logins->cache.key, sizeof(s->logins->cache.key));
}

void logins_stop(struct service *s)
{
    struct env_exec *exec = driver_env(s->driver)->exec;
    exec->ops->timer_stop(exec, &s->logins->tick);
    exec->ops->timer_stop(exec, &s->logins->retry);
    s->logins->is_stopped = true;
    for (struct login_job *job; (job = login_queue_any(&s->logins->queue)) != NULL;) {
        login_queue_remove(&s->logins->queue, job);
        finish_with_error(container_of(job, struct login, queued), ERR_RPC_STOPPED);
    }
}

void logins_destroy(struct service *s)
{
    login_queue_deinit(&s->logins->queue);
    mem_free(s->logins);
}
