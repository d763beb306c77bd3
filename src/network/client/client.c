/* SPDX-License-Identifier: Apache-2.0 */
#include "client/client.h"

#include <stdlib.h>

#include "base/list.h"
#include "client/endpoint.h"
#include "net/channel.h"
#include "wire/kv.h"

enum {
    CONNECT_TIMEOUT_MS = 5000,
    METADATA_MAX = 3,
    DRAINING_MAX = 64, /* connections per endpoint; beyond that, the oldest is closed */
    DEADLINE_SLACK_MS = 20,
    LOGIN_TIMEOUT_MS = 5000
};

enum link_state {
    LINK_IDLE, /* not connected; connects when a call needs it */
    LINK_CONNECTING,
    LINK_UP,
    LINK_BACKOFF, /* failed; the timer makes it idle again */
};

struct connection {
    struct link *link;
    struct net_channel *channel;
    struct list_node node; /* in link.draining */
};

/* The connections to one endpoint. */
struct link {
    struct client *client;
    struct client_endpoint endpoint;
    struct connection *current; /* set while connecting or up */
    /* Connections that accept no new call, oldest first. A watch can keep one open forever. */
    struct list draining;
    size_t draining_count;
    struct env_timer timer;
    uint64_t backoff_ms;
    struct buf failure; /* reason for the last connection failure */
    struct buf reason;  /* its innermost part */
    int cause;
    enum link_state state;
};

enum call_state { CALL_WAITING, CALL_RUNNING, CALL_BACKOFF, CALL_ENDED };

struct client_call {
    struct list_node node;
    struct list_node waiting_node; /* linked while the state is CALL_WAITING */
    struct client *client;
    struct client_call_options opts; /* opts.body points to `body` below */
    struct env_timer deadline;
    struct env_timer backoff;
    struct grpc_client_call *inner; /* the current attempt, while running */
    uint64_t deadline_ms;           /* 0 for no deadline */
    unsigned attempts;
    bool has_message;
    bool is_paused; /* by client_call_pause */
    bool is_half_closed;
    bool is_committed; /* on_writable was called, so no more retries */
    unsigned logins;   /* retries after authenticating again */
    enum call_state state;
    uint8_t body[];
};

struct client {
    struct client_conf conf;
    struct list calls;
    /* The calls in CALL_WAITING, without and with opts.no_wait, so that dispatch never searches. */
    struct list waiting;
    struct list waiting_no_wait;
    char *token;
    char *user; /* for renewing the token; may be NULL */
    char *password;
    struct client_call *login; /* the in-flight Authenticate call, or NULL */
    char *user_agent;
    struct link *last_failed; /* NULL until a link fails */
    uint64_t first_call_ms;   /* 0 until the first call */
    bool was_up;              /* an endpoint has been reached at least once */
    size_t next;              /* round-robin position in `links` */
    bool is_dispatch_scheduled;
    bool is_destroyed;
    size_t link_count;
    struct link links[];
};

static void dispatch(struct client *c);
static void schedule_dispatch(struct client *c);
static void link_connect(struct link *l);
static void link_close(struct link *l);
static void call_end(struct client_call *call, const struct client_status *status);

static void call_set_state(struct client_call *call, enum call_state state)
{
    struct client *c = call->client;
    call->state = state;
    list_remove(&call->waiting_node);
    if (state == CALL_WAITING) {
        list_push_back(call->opts.no_wait ? &c->waiting_no_wait : &c->waiting, &call->waiting_node);
    }
}

/* ---- lifecycle ---- */

static void on_link_timer(struct env_timer *t);

static int links_init(struct client *c, const struct client_conf *conf)
{
    for (size_t i = 0; i < conf->endpoint_count; i++) {
        struct link *l = &c->links[i];
        *l = (struct link){.client = c, .backoff_ms = CLIENT_RECONNECT_MS};
        list_init(&l->draining);
        int err = client_endpoint_parse(conf->endpoints[i], &l->endpoint);
        if (err != 0) {
            return err;
        }
        c->link_count++;
        l->timer.fire = on_link_timer;
        /* Never send in plain text what was meant to be encrypted. */
        if (l->endpoint.tls == CLIENT_TLS_REQUIRED && conf->tls == NULL) {
            return ERR_UNSUPPORTED;
        }
    }
    return 0;
}

int client_create(const struct client_conf *conf, struct client **out)
{
    size_t n = conf->endpoint_count;
    if (n == 0 || n > CLIENT_ENDPOINTS_MAX) {
        return ERR_INVALID;
    }
    struct client *c = mem_zalloc(sizeof(*c) + n * sizeof(c->links[0]));
    c->conf = *conf;
    c->user_agent = conf->user_agent == NULL ? NULL : mem_strdup(conf->user_agent);
    list_init(&c->calls);
    list_init(&c->waiting);
    list_init(&c->waiting_no_wait);
    int err = links_init(c, conf);
    if (err != 0) {
        client_destroy(c);
        return err;
    }
    *out = c;
    return 0;
}

static void client_free(struct client *c)
{
    mem_free(c->token);
    mem_free(c->user);
    mem_free(c->password);
    mem_free(c->user_agent);
    mem_free(c);
}

void client_destroy(struct client *c)
{
    struct env_exec *exec = c->conf.env == NULL ? NULL : c->conf.env->exec;
    c->is_destroyed = true;
    LIST_FOREACH (&c->calls, node) {
        struct client_call *call = LIST_ENTRY(node, struct client_call, node);
        call_set_state(call, CALL_ENDED);
        ensure(exec != NULL); /* there are no calls without an env */
        exec->ops->timer_stop(exec, &call->deadline);
        exec->ops->timer_stop(exec, &call->backoff);
    }
    for (size_t i = 0; i < c->link_count; i++) {
        link_close(&c->links[i]);
        client_endpoint_deinit(&c->links[i].endpoint);
        buf_deinit(&c->links[i].failure);
        buf_deinit(&c->links[i].reason);
    }
    c->last_failed = NULL;
    LIST_FOREACH (&c->calls, node) {
        list_remove(node);
        mem_free(LIST_ENTRY(node, struct client_call, node));
    }
    if (!c->is_dispatch_scheduled) {
        client_free(c);
    } /* otherwise on_dispatch frees it */
}

void client_token_set(struct client *c, const char *token)
{
    mem_free(c->token);
    c->token = token == NULL ? NULL : mem_strdup(token);
}

void client_credentials_set(struct client *c, const char *user, const char *password)
{
    mem_free(c->user);
    mem_free(c->password);
    c->user = mem_strdup(user);
    c->password = mem_strdup(password);
}

const char *client_last_failure(const struct client *c)
{
    return c->last_failed == NULL ? "" : (const char *)c->last_failed->failure.data;
}

size_t client_endpoint_count(const struct client *c)
{
    return c->link_count;
}

struct client_endpoint_state client_endpoint_at(const struct client *c, size_t i)
{
    ensure(i < c->link_count);
    const struct link *l = &c->links[i];
    bool is_up = l->state == LINK_UP;
    ensure(!is_up || l->current != NULL);
    return (struct client_endpoint_state){
        .addr = l->endpoint.addr,
        .failure = l->failure.len == 0 ? "" : (const char *)l->failure.data,
        .cause = l->cause,
        .reason = buf_slice(&l->reason),
        .timeout_err =
            l->current != NULL ? net_channel_timeout_err(l->current->channel) : ERR_TIMED_OUT,
        .is_up = is_up,
        .tls = c->conf.tls,
        .cert_expiry_s = is_up ? net_channel_peer_cert_expiry_s(l->current->channel) : 0,
    };
}

bool client_is_idle(const struct client *c)
{
    return list_is_empty(&c->calls);
}

/* ---- links ---- */

static void failure_begin(struct link *l)
{
    buf_clear(&l->failure);
    buf_clear(&l->reason);
    l->client->last_failed = l;
}

static void on_up(void *arg)
{
    struct connection *conn = arg;
    struct link *l = conn->link;
    if (conn != l->current) {
        return;
    }
    l->state = LINK_UP;
    l->client->was_up = true;
    l->backoff_ms = CLIENT_RECONNECT_MS;
    schedule_dispatch(l->client);
}

/* Ends its calls. */
static void connection_close(struct connection *conn)
{
    struct link *l = conn->link;
    if (conn == l->current) {
        l->current = NULL;
    } else {
        list_remove(&conn->node);
        l->draining_count--;
    }
    net_channel_destroy(conn->channel);
    mem_free(conn);
}

static void draining_trim(struct link *l, size_t count)
{
    while (l->draining_count > count) {
        connection_close(LIST_ENTRY(list_first(&l->draining), struct connection, node));
    }
}

static void on_goaway(void *arg)
{
    struct connection *conn = arg;
    struct link *l = conn->link;
    ensure(conn == l->current);
    list_push_back(&l->draining, &conn->node);
    l->draining_count++;
    l->current = NULL;
    l->state = LINK_IDLE;
    schedule_dispatch(l->client);
}

static void on_down(void *arg, int err, const char *text)
{
    struct connection *conn = arg;
    struct link *l = conn->link;
    struct client *c = l->client;
    struct env_exec *exec = c->conf.env->exec;
    if (conn != l->current) {
        connection_close(conn);
        return;
    }
    failure_begin(l);
    buf_append_cstr(&l->failure, text[0] != '\0' ? text : err_text(err));
    (void)buf_cstr(&l->failure);
    l->cause = net_channel_failure(l->current->channel, err, &l->reason);
    bool was_up = l->state == LINK_UP;
    connection_close(conn);
    if (was_up) {
        l->state = LINK_IDLE;
        schedule_dispatch(c);
        return;
    }
    l->state = LINK_BACKOFF;
    exec->ops->timer_start(exec, &l->timer, l->backoff_ms);
    l->backoff_ms =
        l->backoff_ms * 2 > CLIENT_RECONNECT_MAX_MS ? CLIENT_RECONNECT_MAX_MS : l->backoff_ms * 2;
    schedule_dispatch(c); /* lets no_wait calls fail */
}

static const struct net_channel_events link_events = {on_up, on_goaway, on_down};

static void on_link_timer(struct env_timer *t)
{
    struct link *l = container_of(t, struct link, timer);
    l->state = LINK_IDLE;
    dispatch(l->client);
}

static void link_connect(struct link *l)
{
    const struct client_conf *conf = &l->client->conf;
    struct env_exec *exec = conf->env->exec;
    uint64_t ping = conf->ping_interval_ms;
    l->current = mem_zalloc(sizeof(*l->current));
    l->current->link = l;
    struct net_channel_options opts = {
        .env = conf->env,
        .addr = l->endpoint.addr,
        .authority = l->endpoint.authority,
        .user_agent = l->client->user_agent,
        .tls = conf->tls,
        .connect_timeout_ms =
            conf->connect_timeout_ms != 0 ? conf->connect_timeout_ms : CONNECT_TIMEOUT_MS,
        .ping_interval_ms = ping != 0 && ping < CLIENT_PING_MIN_MS ? CLIENT_PING_MIN_MS : ping,
        .ping_timeout_ms = conf->ping_timeout_ms,
        .ping_without_stream = conf->ping_without_stream,
        .recv_bytes_max = conf->recv_bytes_max,
        .events = &link_events,
        .arg = l->current,
    };
    l->state = LINK_CONNECTING;
    int err = net_channel_open(&opts, &l->current->channel);
    if (err != 0) {
        failure_begin(l);
        buf_printf(&l->failure, "%s: %s", l->endpoint.addr, err_text(err));
        l->cause = err;
        (void)buf_cstr(&l->failure);
        mem_free(l->current);
        l->current = NULL;
        l->state = LINK_BACKOFF;
        exec->ops->timer_start(exec, &l->timer, CLIENT_RECONNECT_MAX_MS);
    }
}

static void link_close(struct link *l)
{
    struct env_exec *exec = l->client->conf.env->exec;
    exec->ops->timer_stop(exec, &l->timer);
    if (l->current != NULL) {
        connection_close(l->current);
    }
    draining_trim(l, 0);
}

/* Returns the next link that is up, round-robin, or NULL. Also starts connecting all idle links. */
static struct link *link_pick(struct client *c)
{
    struct link *found = NULL;
    for (size_t i = 0; i < c->link_count; i++) {
        struct link *l = &c->links[(c->next + i) % c->link_count];
        if (l->state == LINK_IDLE) {
            link_connect(l);
        }
        if (l->state == LINK_UP && found == NULL) {
            found = l;
        }
    }
    if (found != NULL) {
        c->next = ((size_t)(found - c->links) + 1) % c->link_count;
    }
    return found;
}

/* ---- calls ---- */

static void on_inner_message(void *arg, struct grpc_client_call *inner, struct slice msg)
{
    struct client_call *call = arg;
    (void)inner;
    if (call->state == CALL_RUNNING) {
        call->has_message = true;
        call->opts.on_message(call->opts.arg, msg);
    }
}

static void on_inner_partial(void *arg, struct grpc_client_call *inner, size_t message_bytes)
{
    struct client_call *call = arg;
    (void)inner;
    if (call->state == CALL_RUNNING && call->opts.on_partial != NULL) {
        call->opts.on_partial(call->opts.arg, message_bytes);
    }
}

static void on_inner_writable(void *arg, struct grpc_client_call *inner)
{
    struct client_call *call = arg;
    (void)inner;
    if (call->state == CALL_RUNNING && call->opts.on_writable != NULL) {
        call->is_committed = true;
        call->opts.on_writable(call->opts.arg);
    }
}

static int error_of(const struct grpc_status *status)
{
    return err_rpc_from_text((const char *)status->message.data, status->message.len);
}

/* The caller supplied the token, for the client or for this call, so the client cannot renew it. */
static bool has_external_token(const struct client_call *call)
{
    const struct client *c = call->client;
    return call->opts.metadata != NULL || (c->token != NULL && c->user == NULL);
}

/* The member rejected the request before proposing it, for a reason that is local to the member. */
static bool needs_other_member(const struct grpc_status *status)
{
    int err = error_of(status);
    return err == ERR_RPC_NOT_SUPPORTED_FOR_LEARNER || err == ERR_RPC_DATA_FILES_LOST ||
           err == ERR_RPC_DIVERGED || err == ERR_RPC_REPLACED || err == ERR_RPC_JOINING ||
           err == ERR_RPC_RESTORING || err == ERR_RPC_STARTING;
}

/* The request was rejected without any effect, so even a write may be retried. */
static bool is_retryable_rejection(const struct client_call *call, const struct grpc_status *status)
{
    int err = error_of(status);
    /* AUTH_OLD_REVISION: the auth store changed after the certificate's user was looked up. */
    return (needs_other_member(status) && call->client->link_count > 1) ||
           (err == ERR_RPC_AUTH_OLD_REVISION && call->client->user == NULL &&
            !has_external_token(call));
}

static bool may_retry(const struct client_call *call, const struct grpc_status *status)
{
    if (call->has_message || call->is_committed) {
        return false;
    }
    /* etcd would not have accepted the connection yet, so only the deadline ends the wait. */
    if (error_of(status) == ERR_RPC_STARTING && !call->opts.no_wait) {
        return true;
    }
    if (call->attempts >= CLIENT_ATTEMPTS_MAX) {
        return false;
    }
    return is_retryable_rejection(call, status) ||
           (status->code == GRPC_UNAVAILABLE && !call->opts.no_wait &&
            (call->opts.is_read || !status->is_sent));
}

/* Returns 25 ms with about 10 % jitter, so that clients do not retry in lockstep. */
static uint64_t jittered_backoff_ms(struct client *c)
{
    uint8_t random;
    struct env_rand *r = c->conf.env->rand;
    r->ops->fill(r, &random, 1);
    return CLIENT_BACKOFF_MS - 2 + random % 5;
}

/* The server resets a call when the deadline expires on its own clock, which can be slightly before
 * it does on ours. */
static bool is_deadline_reset(const struct client_call *call, const struct grpc_status *status)
{
    return status->code == GRPC_CANCELLED && call->deadline_ms != 0 &&
           env_mono_ms(call->client->conf.env) + DEADLINE_SLACK_MS >= call->deadline_ms;
}

static void end_by_deadline(struct client_call *call)
{
    call_end(call, &(struct client_status){.code = GRPC_DEADLINE_EXCEEDED,
                                           .text = SLICE_LIT("context deadline exceeded"),
                                           .is_deadline = true});
}

/* ---- token renewal ---- */

/* USER_EMPTY: authentication was enabled after a login that returned no token. The Maintenance
 * methods of etcd 3.5, such as HashKV and Snapshot, return its internal texts. */
static bool is_token_error(const struct grpc_status *status)
{
    int err = error_of(status);
    return err == ERR_RPC_INVALID_AUTH_TOKEN || err == ERR_RPC_AUTH_OLD_REVISION ||
           err == ERR_RPC_USER_EMPTY ||
           slice_equal(status->message, SLICE_LIT("auth: invalid auth token")) ||
           slice_equal(status->message, SLICE_LIT("auth: user name is empty"));
}

static bool needs_new_token(const struct client_call *call, const struct grpc_status *status)
{
    return call->client->user != NULL && call->logins < CLIENT_LOGINS_MAX && !call->has_message &&
           !has_external_token(call) && is_token_error(status);
}

static void on_token(void *arg, struct slice msg)
{
    struct client *c = arg;
    struct wire_scan s;
    wire_scan_init(&s, msg);
    while (wire_scan_next(&s)) {
        if (s.field == 2 && s.type == WIRE_LEN) {
            mem_free(c->token);
            c->token = mem_strndup(s.bytes.data, s.bytes.len);
        }
    }
}

/* Waiting calls resume whether or not the login succeeded. */
static void on_login_done(void *arg, const struct client_status *status)
{
    struct client *c = arg;
    (void)status;
    c->login = NULL;
    schedule_dispatch(c);
}

bool client_token_renew(struct client *c)
{
    struct buf body = BUF_INIT;
    if (c->user == NULL) {
        return c->token == NULL;
    }
    if (c->login != NULL) {
        return true;
    }
    wire_append_bytes(&body, 1, slice_cstr(c->user));
    wire_append_bytes(&body, 2, slice_cstr(c->password));
    c->login = client_call_start(
        c, &(struct client_call_options){.method = "/etcdserverpb.Auth/Authenticate",
                                         .body = buf_slice(&body),
                                         .is_read = true,
                                         .timeout_ms = LOGIN_TIMEOUT_MS,
                                         .on_message = on_token,
                                         .on_done = on_login_done,
                                         .arg = c});
    ensure(c->login != NULL);             /* a small allocation, so failure is fatal */
    c->login->logins = CLIENT_LOGINS_MAX; /* a login must not trigger another login */
    buf_deinit(&body);
    return true;
}

static void on_inner_done(void *arg, struct grpc_client_call *inner,
                          const struct grpc_status *status)
{
    struct client_call *call = arg;
    struct client *c = call->client;
    struct env_exec *exec = c->conf.env->exec;
    (void)inner;
    call->inner = NULL;
    if (call->state != CALL_RUNNING) {
        return; /* canceled locally */
    }
    if (is_deadline_reset(call, status)) {
        end_by_deadline(call);
        return;
    }
    if (needs_new_token(call, status)) {
        call->logins++;
        call_set_state(call, CALL_WAITING);
        (void)client_token_renew(c);
        return;
    }
    if (!may_retry(call, status)) {
        call_end(call, &(struct client_status){.code = status->code, .text = status->message});
        return;
    }
    size_t round = c->link_count / 2 + 1;
    if (call->attempts % round == 0) {
        call_set_state(call, CALL_BACKOFF);
        exec->ops->timer_start(exec, &call->backoff, jittered_backoff_ms(c));
    } else {
        call_set_state(call, CALL_WAITING);
        schedule_dispatch(c);
    }
}

static const struct grpc_client_call_ops inner_ops = {
    .on_message = on_inner_message,
    .on_writable = on_inner_writable,
    .on_done = on_inner_done,
    .on_partial = on_inner_partial,
};

static size_t default_metadata(const struct client_call *call, struct grpc_metadata *out)
{
    const char *token = call->client->token;
    size_t count = 0;
    out[count++] = (struct grpc_metadata){SLICE_LIT("client-api-version"), SLICE_LIT("3.7")};
    if (token != NULL) {
        out[count++] = (struct grpc_metadata){SLICE_LIT("token"), slice_cstr(token)};
    }
    if (call->opts.requires_leader) {
        out[count++] = (struct grpc_metadata){SLICE_LIT("hasleader"), SLICE_LIT("true")};
    }
    return count;
}

static void call_run(struct client_call *call, struct link *l)
{
    struct client *c = call->client;
    struct grpc_metadata defaults[METADATA_MAX];
    size_t default_count = default_metadata(call, defaults);
    bool uses_defaults = call->opts.metadata == NULL;
    uint64_t now = env_mono_ms(c->conf.env);
    uint64_t timeout_ms = 1;
    if (call->deadline_ms == 0) {
        timeout_ms = 0;
    } else if (call->deadline_ms > now + 1) {
        timeout_ms = call->deadline_ms - now;
    }
    struct grpc_client_call_options opts = {
        .path = call->opts.method,
        .metadata = uses_defaults ? defaults : call->opts.metadata,
        .metadata_count = uses_defaults ? default_count : call->opts.metadata_count,
        .timeout_ms = timeout_ms,
        .ops = &inner_ops,
        .arg = call,
    };
    call_set_state(call, CALL_RUNNING);
    call->attempts++;
    struct grpc_client *grpc = net_channel_client(l->current->channel);
    bool is_client_stream = call->opts.is_client_stream && !call->is_half_closed;
    struct grpc_client_call *inner = is_client_stream
                                         ? grpc_client_start(grpc, &opts)
                                         : grpc_client_request(grpc, &opts, call->opts.body);
    if (inner == NULL || call->state != CALL_RUNNING) {
        return;
    }
    call->inner = inner;
    if (is_client_stream) {
        grpc_client_call_send(inner, call->opts.body);
    }
    if (call->is_paused) {
        grpc_client_call_pause(inner);
    }
}

bool client_call_send(struct client_call *call, struct slice msg)
{
    if (call->inner == NULL) {
        return false;
    }
    grpc_client_call_send(call->inner, msg);
    return true;
}

void client_call_half_close(struct client_call *call)
{
    call->is_half_closed = true;
    if (call->inner != NULL) {
        grpc_client_call_half_close(call->inner);
    }
}

size_t client_call_queued(const struct client_call *call)
{
    return call->inner == NULL ? 0 : grpc_client_call_queued(call->inner);
}

void client_call_pause(struct client_call *call)
{
    call->is_paused = true;
    if (call->inner != NULL) {
        grpc_client_call_pause(call->inner);
    }
}

void client_call_resume(struct client_call *call)
{
    call->is_paused = false;
    if (call->inner != NULL) {
        grpc_client_call_unpause(call->inner);
    }
}

static struct client_call *first_of(const struct list *queue)
{
    struct list_node *n = list_first(queue);
    return n == NULL ? NULL : LIST_ENTRY(n, struct client_call, waiting_node);
}

static struct client_call *first_waiting(struct client *c)
{
    if (c->login != NULL) { /* all other calls wait for the new token */
        return c->login->state == CALL_WAITING ? c->login : NULL;
    }
    return first_of(list_is_empty(&c->waiting_no_wait) ? &c->waiting : &c->waiting_no_wait);
}

/* Returns whether no endpoint has been reachable in the fail_fast_ms since the first call. */
static bool should_fail_fast(const struct client *c)
{
    return c->conf.fail_fast_ms != 0 && !c->was_up &&
           env_mono_ms(c->conf.env) - c->first_call_ms >= c->conf.fail_fast_ms;
}

static struct client_call *first_no_wait(struct client *c)
{
    struct client_call *call = first_of(&c->waiting_no_wait);
    return call == NULL && should_fail_fast(c) ? first_of(&c->waiting) : call;
}

/* If no link is up or connecting, fails the calls that must not wait for one. */
static void fail_no_wait_calls(struct client *c)
{
    struct client_call *call;
    for (size_t i = 0; i < c->link_count; i++) {
        if (c->links[i].state == LINK_UP || c->links[i].state == LINK_CONNECTING) {
            return;
        }
    }
    while ((call = first_no_wait(c)) != NULL) {
        call_end(call, &(struct client_status){.code = GRPC_UNAVAILABLE,
                                               .text = slice_cstr(client_last_failure(c))});
    }
}

/* Starts the waiting calls on the links that are up. */
static void dispatch(struct client *c)
{
    struct client_call *call;
    struct link *l;
    while ((call = first_waiting(c)) != NULL && (l = link_pick(c)) != NULL) {
        call_run(call, l);
    }
    fail_no_wait_calls(c);
}

static void on_dispatch(void *arg)
{
    struct client *c = arg;
    for (size_t i = 0; i < c->link_count; i++) {
        draining_trim(&c->links[i], DRAINING_MAX);
    }
    c->is_dispatch_scheduled = false;
    if (c->is_destroyed) {
        client_free(c);
    } else {
        dispatch(c);
    }
}

/* Defers dispatch to the end of the loop iteration, so that it never runs inside a channel's
 * callback. */
static void schedule_dispatch(struct client *c)
{
    struct env_exec *exec = c->conf.env->exec;
    if (!c->is_dispatch_scheduled && !c->is_destroyed) {
        c->is_dispatch_scheduled = true;
        exec->ops->defer(exec, on_dispatch, c);
    }
}

static void on_backoff_expired(struct env_timer *t)
{
    struct client_call *call = container_of(t, struct client_call, backoff);
    call_set_state(call, CALL_WAITING);
    dispatch(call->client);
}

static void on_deadline(struct env_timer *t)
{
    end_by_deadline(container_of(t, struct client_call, deadline));
}

static void call_end(struct client_call *call, const struct client_status *status)
{
    struct client *c = call->client;
    struct env_exec *exec = c->conf.env->exec;
    struct grpc_client_call *inner = call->inner;
    call_set_state(call, CALL_ENDED);
    exec->ops->timer_stop(exec, &call->deadline);
    exec->ops->timer_stop(exec, &call->backoff);
    if (inner != NULL) {
        call->inner = NULL;
        grpc_client_call_cancel(inner);
    }
    list_remove(&call->node);
    call->opts.on_done(call->opts.arg, status);
    mem_free(call);
}

void client_call_cancel(struct client_call *call)
{
    call_end(call, &(struct client_status){.code = GRPC_CANCELLED,
                                           .text = SLICE_LIT("context canceled")});
}

/* Fails a request that exceeds send_bytes_max, with the text of etcd's client. */
static void on_too_large(struct env_timer *t)
{
    struct client_call *call = container_of(t, struct client_call, backoff);
    struct buf text = BUF_INIT;
    buf_printf(&text, "trying to send message larger than max (%zu vs. %zu)", call->opts.body.len,
               call->client->conf.send_bytes_max);
    call_end(call,
             &(struct client_status){.code = GRPC_RESOURCE_EXHAUSTED, .text = buf_slice(&text)});
    buf_deinit(&text);
}

struct client_call *client_call_start(struct client *c, const struct client_call_options *opts)
{
    struct client_call *call = mem_try_alloc(sizeof(*call) + opts->body.len);
    struct env_exec *exec = c->conf.env->exec;
    if (call == NULL) {
        return NULL;
    }
    *call = (struct client_call){.client = c, .opts = *opts};
    c->first_call_ms = c->first_call_ms != 0 ? c->first_call_ms : env_mono_ms(c->conf.env);
    if (opts->body.len > 0) {
        memcpy(call->body, opts->body.data, opts->body.len);
    }
    call->opts.body = slice_make(call->body, opts->body.len);
    call->deadline.fire = on_deadline;
    call->backoff.fire = on_backoff_expired;
    list_node_init(&call->waiting_node);
    list_push_back(&c->calls, &call->node);
    if (c->conf.send_bytes_max == 0) {
        c->conf.send_bytes_max = CLIENT_SEND_BYTES_DEFAULT;
    }
    if (opts->timeout_ms == CLIENT_TIMEOUT_EXPIRED) {
        call_set_state(call, CALL_BACKOFF);
        exec->ops->timer_start(exec, &call->deadline, 0);
        return call;
    }
    if (opts->body.len > c->conf.send_bytes_max) {
        call_set_state(call, CALL_BACKOFF);
        call->backoff.fire = on_too_large;
        exec->ops->timer_start(exec, &call->backoff, 0);
        return call;
    }
    if (opts->timeout_ms != 0) {
        call->deadline_ms = env_mono_ms(c->conf.env) + opts->timeout_ms;
        exec->ops->timer_start(exec, &call->deadline, opts->timeout_ms);
    }
    call_set_state(call, CALL_WAITING);
    schedule_dispatch(c);
    return call;
}

/* ---- status text ---- */

const char *client_code_name(enum grpc_code code)
{
    static const char *const names[] = {
        "OK",       "Canceled",       "Unknown",          "InvalidArgument",   "DeadlineExceeded",
        "NotFound", "AlreadyExists",  "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
        "Aborted",  "OutOfRange",     "Unimplemented",    "Internal",          "Unavailable",
        "DataLoss", "Unauthenticated"};
    return (size_t)code < ARRAY_LEN(names) ? names[code] : "Unknown";
}

void client_status_text(const struct client_status *s, struct buf *out)
{
    if (s->is_deadline || s->code == GRPC_DEADLINE_EXCEEDED) {
        buf_append_cstr(out, "context deadline exceeded");
        return;
    }
    bool is_etcd = slice_has_prefix(s->text, SLICE_LIT("etcdserver: "));
    if (!is_etcd || err_rpc_from_text((const char *)s->text.data, s->text.len) == 0) {
        buf_printf(out, "rpc error: code = %s desc = ", client_code_name(s->code));
    }
    buf_append_slice(out, s->text);
}
