/* SPDX-License-Identifier: Apache-2.0
 *
 * The client of the source. Every call names an enum source_method, so none can write (S5).
 */
#include <inttypes.h>

#include "base/backoff.h"
#include "standby/internal.h"
#include "wire/response.h"
#include "wire/watch.pb-c.h"

enum { PING_TIMEOUT_MS = 5000, DENIED_PAUSE_MS = 1000, DENIED_PAUSE_MAX_MS = 64000 };
enum { LIST_MS = 30000, HASH_MS = 3600000, ARENA_BYTES = 256 };
enum { MEMORY_DIVISOR = 8, RESPONSE_BYTES_MIN = 16 << 20 };

/* The lowest key. As a range end, it selects all keys. */
#define FIRST_KEY wire_pb_bytes(slice_make("", 1))

static const struct {
    const char *path;
    uint64_t timeout_ms;
    const ProtobufCMessageDescriptor *response;
} methods[] = {
    [SOURCE_RANGE] = {"/etcdserverpb.KV/Range", STANDBY_CALL_MS,
                      &etcdserverpb__range_response__descriptor},
    [SOURCE_WATCH] = {"/etcdserverpb.Watch/Watch", 0, NULL},
    [SOURCE_STATUS] = {"/etcdserverpb.Maintenance/Status", STANDBY_STATUS_MS,
                       &etcdserverpb__status_response__descriptor},
    [SOURCE_SNAPSHOT] = {"/etcdserverpb.Maintenance/Snapshot", 0, NULL},
    [SOURCE_HASH] = {"/etcdserverpb.Maintenance/HashKV", HASH_MS,
                     &etcdserverpb__hash_kvresponse__descriptor},
    [SOURCE_AUTH_STATUS] = {"/etcdserverpb.Auth/AuthStatus", STANDBY_CALL_MS,
                            &etcdserverpb__auth_status_response__descriptor},
    [SOURCE_LEASES] = {"/etcdserverpb.Lease/LeaseLeases", LIST_MS, NULL},
    [SOURCE_LEASE_TTL] = {"/etcdserverpb.Lease/LeaseTimeToLive", STANDBY_CALL_MS,
                          &etcdserverpb__lease_time_to_live_response__descriptor},
};

static int client_make(const struct standby *s, size_t first, size_t count, struct client **out)
{
    struct slice *endpoints = mem_alloc_array(count, sizeof(*endpoints));
    for (size_t i = 0; i < count; i++) {
        endpoints[i] = slice_cstr(s->endpoints.items[first + i]);
    }
    const struct client_conf conf = {.env = s->env,
                                     .endpoints = endpoints,
                                     .endpoint_count = count,
                                     .ping_interval_ms = CLIENT_PING_MIN_MS,
                                     .ping_timeout_ms = PING_TIMEOUT_MS,
                                     .recv_bytes_max = s->response_bytes_max,
                                     .user_agent = "cairn-standby",
                                     .tls = s->tls};
    int err = client_create(&conf, out);
    if (err == 0 && s->user[0] != '\0') {
        client_credentials_set(*out, s->user, s->password);
    }
    mem_free(endpoints);
    return err;
}

int standby_source_open(struct standby *s, const struct standby_options *o, struct buf *error)
{
    const struct client_tls_options tls = {.endpoint = slice_cstr(o->endpoints->items[0]),
                                           .cert = o->cert,
                                           .key = o->key,
                                           .ca = o->ca,
                                           .server_name = "",
                                           .is_insecure = true};
    strv_split(&s->endpoints, buf_cstr(&s->state.source), ',');
    uint64_t share =
        s->member->memory_max == 0 ? UINT64_MAX : s->member->memory_max / MEMORY_DIVISOR;
    s->response_bytes_max = u64_min(u64_max(share, RESPONSE_BYTES_MIN), STANDBY_REVISION_BYTES_MAX);
    s->user = mem_strdup(o->user);
    s->password = mem_strdup(o->password);
    int err = client_tls_open(o->tls, s->env, &tls, &s->tls, error);
    if (err != 0) {
        buf_append_cstr(error, ". Check --standby-cert, --standby-key and --standby-cacert");
    } else if ((err = client_make(s, 0, s->endpoints.count, &s->client)) != 0) {
        buf_append_cstr(error, "give the source's client URLs, all with the same scheme, such as "
                               "https://etcd1:2379,https://etcd2:2379");
    }
    return err;
}

struct client *standby_source_connect(struct standby *s, size_t first, size_t count)
{
    struct client *client;
    ensure(client_make(s, first, count, &client) == 0);
    (void)client_token_renew(client);
    return client;
}

void standby_source_disconnect(struct client **client)
{
    if (*client != NULL) {
        client_destroy(*client);
    }
    *client = NULL;
}

struct client_call *standby_source_start(struct client *client, enum source_method method,
                                         const ProtobufCMessage *request,
                                         struct client_call_options o)
{
    struct buf body = BUF_INIT;
    if (request != NULL) {
        wire_pb_append(&body, request);
    }
    o.method = methods[method].path;
    o.body = buf_slice(&body);
    o.is_read = o.requires_leader = true;
    o.no_wait = method == SOURCE_SNAPSHOT || method == SOURCE_HASH; /* too costly to retry */
    o.is_client_stream = method == SOURCE_WATCH;
    o.is_stream = o.is_client_stream || method == SOURCE_SNAPSHOT;
    struct client_call *call = client_call_start(client, &o);
    ensure(call != NULL); /* a small allocation, so failure is fatal */
    buf_deinit(&body);
    return call;
}

static void on_response(void *call, struct slice response)
{
    struct source_call *c = call;
    buf_clear(&c->response);
    buf_append_slice(&c->response, response);
}

static void on_request_done(void *call, const struct client_status *status)
{
    struct source_call *c = call;
    const ProtobufCMessageDescriptor *type = methods[c->method].response;
    uint64_t id = standby_source_header(buf_slice(&c->response)).cluster_id,
             expected = c->standby->state.cluster_id;
    c->call = NULL;
    if ((c->err = standby_source_error(status)) != 0) {
        standby_source_failure(c->standby, status, c->failure);
    } else if (id == 0 || (type != NULL && wire_pb_unpack_borrowed(type, buf_slice(&c->response),
                                                                   &c->arena, &c->as.base) != 0)) {
        c->err = ERR_MALFORMED;
        standby_reason(c->failure, "the source sent a malformed response");
    } else if (expected != 0 && id != expected) {
        c->err = ERR_INVALID;
        standby_reason(c->failure, "a server in --standby-of belongs to another cluster");
    }
    standby_wake(c->standby);
}

void standby_source_request(struct standby *s, struct source_call *c, enum source_method method,
                            const ProtobufCMessage *request)
{
    standby_source_request_on(s, method == SOURCE_HASH ? s->verify.client : s->client,
                              methods[method].timeout_ms, c, method, request);
}

void standby_source_request_on(struct standby *s, struct client *client, uint64_t timeout_ms,
                               struct source_call *c, enum source_method method,
                               const ProtobufCMessage *request)
{
    ensure(c->call == NULL);
    standby_source_request_end(c);
    *c = (struct source_call){.standby = s, .method = method};
    arena_init(&c->arena, ARENA_BYTES);
    c->call = standby_source_start(client, method, request,
                                   (struct client_call_options){.timeout_ms = timeout_ms,
                                                                .on_message = on_response,
                                                                .on_done = on_request_done,
                                                                .arg = c});
}

void standby_source_request_end(struct source_call *c)
{
    if (c->call != NULL) {
        client_call_cancel(c->call);
    }
    buf_deinit(&c->response);
    arena_deinit(&c->arena);
}

Etcdserverpb__RangeRequest standby_source_range(int64_t revision)
{
    Etcdserverpb__RangeRequest r = ETCDSERVERPB__RANGE_REQUEST__INIT;
    r.key = FIRST_KEY;
    r.revision = revision;
    r.count_only = true;
    return r;
}

struct client_call *standby_source_watch(struct client *client, int64_t revision,
                                         enum source_watch_kind kind, struct client_call_options o)
{
    Etcdserverpb__WatchRequest r = ETCDSERVERPB__WATCH_REQUEST__INIT;
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    create.key = FIRST_KEY;
    create.range_end = kind == WATCH_ONE_KEY ? create.range_end : FIRST_KEY;
    create.start_revision = revision;
    create.fragment = kind == WATCH_ALL_IN_FRAGMENTS;
    r.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    r.create_request = &create;
    return standby_source_start(client, SOURCE_WATCH, &r.base, o);
}

struct wire_header standby_source_header(struct slice response)
{
    struct wire_put_resp r; /* every response has its header in field 1 */
    struct wire_scan scan;
    wire_scan_init(&scan, response);
    bool has_field = wire_scan_next(&scan);
    struct slice first =
        slice_make(response.data, has_field ? (size_t)(scan.p - response.data) : 0);
    /* A forced promotion must be able to start above any revision that the source has reported. */
    bool is_valid =
        wire_put_resp_decode(first, &r) == 0 && (uint64_t)r.header.revision <= BACKUP_REV_MAX / 2;
    return is_valid ? r.header : (struct wire_header){0};
}

int standby_source_error(const struct client_status *status)
{
    if (status->code == GRPC_OK) {
        return 0;
    }
    int err = err_rpc_from_text((const char *)status->text.data, status->text.len);
    if (err != 0) {
        return err;
    }
    return ERR_NET;
}

static void denied(struct standby *s, int err)
{
    uint64_t now = env_mono_ms(s->env);
    if (now >= s->denied_until_ms) {
        s->denied_until_ms = now + backoff_ms(++s->denials, DENIED_PAUSE_MS, DENIED_PAUSE_MAX_MS);
    }
    standby_users_set_stale(s, true);
    /* Without a token, the source has taken the client certificate's name as the user. */
    if (err == ERR_RPC_PERMISSION_DENIED) {
        (void)client_token_renew(s->client);
    }
}

void standby_source_failure(struct standby *s, const struct client_status *status,
                            char out[STANDBY_REASON_BYTES])
{
    struct buf text = BUF_INIT;
    int err = standby_source_error(status);
    bool is_up = false;
    for (size_t i = 0; i < client_endpoint_count(s->client); i++) {
        is_up = is_up || client_endpoint_at(s->client, i).is_up;
    }
    if (err == ERR_RPC_INVALID_AUTH_TOKEN || err == ERR_RPC_USER_EMPTY ||
        err == ERR_RPC_PERMISSION_DENIED || err == ERR_RPC_AUTH_OLD_REVISION ||
        err == ERR_RPC_USER_NOT_FOUND) {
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
    standby_reason(out, "%s", buf_cstr(&text));
    buf_deinit(&text);
}

bool standby_source_check(struct standby *s, const struct wire_header *h, int64_t local_rev)
{
    /* A wrong --standby-of looks the same, so this stop is not recorded. */
    if (h->cluster_id != s->state.cluster_id) {
        standby_reason(s->poll.failure,
                       "the source was replaced, or --standby-of names another cluster: its ID is "
                       "%" PRIx64 " instead of %" PRIx64,
                       h->cluster_id, s->state.cluster_id);
        standby_follow_retry(s, "%s", s->poll.failure);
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
