/* SPDX-License-Identifier: Apache-2.0
 *
 * The client of the source. Every call names an enum source_method, so none can write (S5).
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/backoff.h"
#include "standby/internal.h"
#include "wire/response.h"

enum { PING_TIMEOUT_MS = 5000, DENIED_PAUSE_MS = 1000, DENIED_PAUSE_MAX_MS = 64000 };
enum { WATCH_CREATE = 1, CREATE_KEY = 1, CREATE_END = 2, CREATE_START = 3, CREATE_FRAGMENT = 8 };

/* The lowest key. As a range end, it selects all keys. */
#define FIRST_KEY slice_make("", 1)

int source_open(struct standby *s, const struct standby_options *o, struct buf *error)
{
    struct slice *endpoints = mem_alloc(o->endpoints->count * sizeof(*endpoints));
    for (size_t i = 0; i < o->endpoints->count; i++) {
        endpoints[i] = slice_cstr(o->endpoints->items[i]);
    }
    const struct client_tls_options tls = {.endpoint = endpoints[0],
                                           .cert = o->cert,
                                           .key = o->key,
                                           .ca = o->ca,
                                           .server_name = "",
                                           .is_insecure = true};
    struct client_conf conf = {.env = s->env,
                               .endpoints = endpoints,
                               .endpoint_count = o->endpoints->count,
                               .ping_interval_ms = CLIENT_PING_MIN_MS,
                               .ping_timeout_ms = PING_TIMEOUT_MS,
                               .recv_bytes_max = STANDBY_REVISION_BYTES_MAX,
                               .user_agent = "cairn-standby"};
    int err = client_tls_open(o->tls, s->env, &tls, &conf.tls, error);
    if (err != 0) {
        buf_append_cstr(error, ". Check --standby-cert, --standby-key and --standby-cacert");
    } else if ((err = client_create(&conf, &s->client)) != 0) {
        buf_append_cstr(error, "give the source's client URLs, all with the same scheme, such as "
                               "https://etcd1:2379,https://etcd2:2379");
    } else if (o->user[0] != '\0') {
        client_credentials_set(s->client, o->user, o->password);
    }
    s->tls = o->tls->context;
    mem_free(endpoints);
    return err;
}

const char *source_method_path(enum source_method method)
{
    static const char *const paths[] = {
        [SOURCE_RANGE] = "/etcdserverpb.KV/Range",
        [SOURCE_WATCH] = "/etcdserverpb.Watch/Watch",
        [SOURCE_STATUS] = "/etcdserverpb.Maintenance/Status",
        [SOURCE_SNAPSHOT] = "/etcdserverpb.Maintenance/Snapshot",
        [SOURCE_HASH] = "/etcdserverpb.Maintenance/HashKV",
        [SOURCE_AUTH_STATUS] = "/etcdserverpb.Auth/AuthStatus",
        [SOURCE_LEASES] = "/etcdserverpb.Lease/LeaseLeases",
        [SOURCE_LEASE_TTL] = "/etcdserverpb.Lease/LeaseTimeToLive",
    };
    ensure((size_t)method < ARRAY_LEN(paths));
    return paths[method];
}

struct client_call *source_start(struct standby *s, enum source_method method,
                                 struct client_call_options o)
{
    o.method = source_method_path(method);
    o.is_read = true;
    o.is_client_stream = method == SOURCE_WATCH;
    o.is_stream = o.is_client_stream || method == SOURCE_SNAPSHOT;
    o.requires_leader = true;
    struct client_call *call = client_call_start(s->client, &o);
    ensure(call != NULL); /* a small allocation, so failure is fatal */
    return call;
}

static void on_response(void *call, struct slice response)
{
    buf_append_slice(&((struct source_call *)call)->response, response);
}

static void on_request_done(void *call, const struct client_status *status)
{
    struct source_call *c = call;
    c->call = NULL;
    if (source_error(status) != 0) {
        source_failure(c->standby, status, c->failure);
    } else if (source_header(buf_slice(&c->response)).cluster_id != c->standby->state.cluster_id) {
        standby_reason(c->failure, "a server in --standby-of belongs to another cluster");
    }
    standby_wake(c->standby);
}

void source_request(struct standby *s, struct source_call *c, enum source_method method,
                    struct slice body, uint64_t timeout_ms)
{
    ensure(c->call == NULL);
    buf_clear(&c->response);
    c->standby = s;
    c->failure[0] = '\0';
    c->call = source_start(s, method,
                           (struct client_call_options){.body = body,
                                                        .timeout_ms = timeout_ms,
                                                        .on_message = on_response,
                                                        .on_done = on_request_done,
                                                        .arg = c});
}

void source_request_end(struct source_call *c)
{
    if (c->call != NULL) {
        client_call_cancel(c->call);
    }
    buf_deinit(&c->response);
}

uint64_t source_number(const struct source_call *c, uint32_t field)
{
    struct wire_scan s;
    uint64_t number = 0;
    for (wire_scan_init(&s, buf_slice(&c->response)); wire_scan_next(&s);) {
        number = s.field == field && s.type == WIRE_VARINT ? s.number : number;
    }
    return number;
}

struct client_call *source_range(struct standby *s, int64_t revision, struct client_call_options o)
{
    struct buf body = BUF_INIT;
    wire_range_req_encode(&body, &(struct wire_range_req){
                                     .key = FIRST_KEY, .revision = revision, .count_only = true});
    o.body = buf_slice(&body);
    struct client_call *call = source_start(s, SOURCE_RANGE, o);
    buf_deinit(&body);
    return call;
}

struct client_call *source_watch(struct standby *s, int64_t revision, enum source_watch_kind kind,
                                 struct client_call_options o)
{
    struct buf create = BUF_INIT, body = BUF_INIT;
    wire_append_bytes(&create, CREATE_KEY, FIRST_KEY);
    wire_append_bytes(&create, CREATE_END, kind == WATCH_ONE_KEY ? SLICE_NULL : FIRST_KEY);
    wire_append_u64(&create, CREATE_START, (uint64_t)revision);
    wire_append_u64(&create, CREATE_FRAGMENT, kind == WATCH_ALL_IN_FRAGMENTS);
    wire_append_message(&body, WATCH_CREATE, buf_slice(&create));
    o.body = buf_slice(&body);
    struct client_call *call = source_start(s, SOURCE_WATCH, o);
    buf_deinit(&create);
    buf_deinit(&body);
    return call;
}

struct wire_header source_header(struct slice response)
{
    struct wire_put_resp r; /* every response has its header in field 1 */
    struct wire_scan scan;
    wire_scan_init(&scan, response);
    bool has_field = wire_scan_next(&scan);
    struct slice first =
        slice_make(response.data, has_field ? (size_t)(scan.p - response.data) : 0);
    return wire_put_resp_decode(first, &r) == 0 ? r.header : (struct wire_header){0};
}

int source_error(const struct client_status *status)
{
    if (status->code == GRPC_OK) {
        return 0;
    }
    int err = err_rpc_from_text((const char *)status->text.data, status->text.len);
    return err != 0 ? err : ERR_NET;
}

static void denied(struct standby *s, int err)
{
    uint64_t now = env_mono_ms(s->env);
    if (now >= s->denied_until_ms) {
        s->denied_until_ms = now + backoff_ms(++s->denials, DENIED_PAUSE_MS, DENIED_PAUSE_MAX_MS);
    }
    /* Without a token, the source has taken the client certificate's name as the user. */
    if (err == ERR_RPC_PERMISSION_DENIED) {
        (void)client_token_renew(s->client);
    }
}

void source_failure(struct standby *s, const struct client_status *status,
                    char out[STANDBY_REASON_BYTES])
{
    struct buf text = BUF_INIT;
    int err = source_error(status);
    bool is_up = false;
    for (size_t i = 0; i < client_endpoint_count(s->client); i++) {
        is_up = is_up || client_endpoint_at(s->client, i).is_up;
    }
    if (err == ERR_RPC_INVALID_AUTH_TOKEN || err == ERR_RPC_USER_EMPTY ||
        err == ERR_RPC_PERMISSION_DENIED) {
        buf_printf(&text,
                   "the source rejects the standby's login or user (%s); check --standby-user and "
                   "CAIRN_STANDBY_PASSWORD, and that the user has the root role",
                   err_text(err));
        denied(s, err);
    } else if (!is_up && client_last_failure(s->client)[0] != '\0') {
        buf_printf(&text, "cannot connect to the source: %s", client_last_failure(s->client));
    } else {
        buf_append_cstr(&text, "a request to the source failed: ");
        client_status_text(status, &text);
    }
    (void)snprintf(out, STANDBY_REASON_BYTES, "%s", buf_cstr(&text));
    buf_deinit(&text);
}

bool source_check(struct standby *s, const struct wire_header *h, int64_t local_rev)
{
    /* A wrong --standby-of looks the same, so this stop is not recorded. */
    if (h->cluster_id != s->state.cluster_id) {
        standby_reason(s->poll.failure,
                       "the source was replaced, or --standby-of names another cluster: its ID is "
                       "%" PRIx64 " instead of %" PRIx64,
                       h->cluster_id, s->state.cluster_id);
        follow_retry(s, "%s", s->poll.failure);
        return false;
    }
    s->state.highest_rev = h->revision > s->state.highest_rev ? h->revision : s->state.highest_rev;
    if (h->revision < local_rev) {
        standby_give_up(
            s, "the source was restored: it has revision %" PRId64 ", and the standby has %" PRId64,
            h->revision, local_rev);
        return false;
    }
    return true;
}
