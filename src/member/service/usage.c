/* SPDX-License-Identifier: Apache-2.0
 *
 * Accounts for the cost of each call (usage/usage.h). service/top.c reports the results.
 *
 * Each connection caches the sketch rows of its client and of its last key, so a request normally
 * costs a few additions. The client is looked up again only for a new connection, after the token
 * changes, or after its row was evicted.
 */
#include "base/bytes.h"
#include "base/utf8.h"
#include "service/internal.h"

enum { MARK_TOKEN, MARK_CLIENT, MARK_GROUP, MARKS };
_Static_assert((int)MARKS == (int)GRPC_CONN_HOOK_SLOTS,
               "fits the per-connection storage for hooks");

enum {
    ADDRESS_BYTES_MAX = 45,
    NAME_BYTES_MAX = 34, /* of a common name or user name */
    DELETED_WEIGHT = 4,  /* deleted keys that cost as much as one small request */
};
_Static_assert(ADDRESS_BYTES_MAX + 2 * NAME_BYTES_MAX + 2 <= SKETCH_NAME_MAX, "it fits a row");

/* ---- client identity ---- */

static void append_name_part(uint8_t *name, size_t *len, struct slice part, size_t max)
{
    size_t n = part.len < max ? part.len : max;
    /* Names are displayed, so do not split a UTF-8 sequence. */
    while (n > 0 && n < part.len && (part.data[n] & 0xc0) == 0x80) {
        n--;
    }
    if (n > 0 && utf8_valid(part.data, n)) {
        memcpy(name + *len, part.data, n);
        *len += n;
    }
}

static struct slice address_of(const char *peer)
{
    const char *colon = strrchr(peer, ':');
    return slice_make(peer, colon == NULL ? strlen(peer) : (size_t)(colon - peer));
}

/* Builds "address NUL common name NUL user". */
static struct slice client_name(struct grpc_call *call, uint8_t name[SKETCH_NAME_MAX])
{
    size_t len = 0;
    const char *certificate = grpc_call_peer_common_name(call);
    append_name_part(name, &len, address_of(grpc_call_peer(call)), ADDRESS_BYTES_MAX);
    name[len++] = 0;
    append_name_part(name, &len, certificate == NULL ? SLICE_NULL : slice_cstr(certificate),
                     NAME_BYTES_MAX);
    name[len++] = 0;
    append_name_part(name, &len, service_user(call), NAME_BYTES_MAX);
    return slice_make(name, len);
}

/* Distinguishes the tokens used on one connection. Returns 0 if authentication is off. */
static uint64_t token_fingerprint(const struct service *s, const struct grpc_call *call)
{
    if (!core_auth_is_enabled(s->core)) {
        return 0;
    }
    struct slice token = service_token(call);
    return token.len < 8 ? 1 : load_le64(token.data) ^ load_le64(token.data + token.len - 8) * 3;
}

static struct sketch_row *client_row(const struct service *s, struct grpc_call *call)
{
    uint8_t name[SKETCH_NAME_MAX];
    uint64_t *marks = grpc_call_conn_hook_state(call), token = token_fingerprint(s, call);
    if (marks != NULL && marks[MARK_TOKEN] == token) {
        struct sketch_row *r = sketch_row_of(&s->usage->clients, marks[MARK_CLIENT]);
        if (r != NULL) {
            sketch_row_hit(r);
            return r;
        }
    }
    struct sketch_row *r = sketch_find(&s->usage->clients, client_name(call, name));
    if (marks != NULL && r != NULL) {
        marks[MARK_TOKEN] = token;
        marks[MARK_CLIENT] = r->id;
    }
    return r;
}

/* ---- slow requests ---- */

/* Returns the time from *at_ns to `until_ns` and advances *at_ns. Returns 0 if `until_ns` is
 * earlier or unknown. */
static uint64_t stage_duration(uint64_t *at_ns, uint64_t until_ns)
{
    uint64_t ns = until_ns > *at_ns ? until_ns - *at_ns : 0;
    *at_ns += ns;
    return ns;
}

static void stages_fill(const struct service *s, struct grpc_call *call, struct usage_slow *slow)
{
    const struct service_call *sc = service_call_of(call);
    uint64_t at_ns = slow->end_ns - slow->took_ns;
    if (sc != NULL && sc->req.log_index != 0) {
        struct core_log_positions when = driver_entry_times(s->driver, sc->req.log_index);
        slow->stage_ns[USAGE_QUEUE] = stage_duration(&at_ns, when.last);
        slow->stage_ns[USAGE_WAL] = stage_duration(&at_ns, when.durable);
        slow->stage_ns[USAGE_PEERS] = stage_duration(&at_ns, when.committed);
        slow->stage_ns[USAGE_APPLY] = stage_duration(&at_ns, when.applied);
    } else if (sc != NULL && sc->req.read_start_ms != 0) {
        slow->stage_ns[USAGE_PEERS] = stage_duration(&at_ns, sc->req.read_start_ms * 1000000);
        slow->stage_ns[USAGE_APPLY] = stage_duration(&at_ns, slow->end_ns);
    }
    slow->stage_ns[USAGE_RESPONSE] = stage_duration(&at_ns, slow->end_ns);
}

static uint8_t copy_truncated(uint8_t to[SKETCH_NAME_MAX], struct slice from)
{
    size_t len = from.len < SKETCH_NAME_MAX ? from.len : SKETCH_NAME_MAX;
    if (len > 0) {
        memcpy(to, from.data, len);
    }
    return (uint8_t)len;
}

/* These methods wait by design and never count as slow. */
static bool is_blocking_method(const struct grpc_method *m)
{
    return strcmp(m->name, "Lock") == 0 || strcmp(m->name, "Campaign") == 0;
}

static void slow_add(const struct service *s, struct grpc_call *call, enum grpc_code code,
                     uint64_t took_ns, struct slice key)
{
    uint8_t name[SKETCH_NAME_MAX];
    if (is_blocking_method(grpc_call_method(call))) {
        return;
    }
    struct usage_slow *slow = usage_slow_add(s->usage, took_ns);
    slow->end_ns = grpc_call_summary(call)->end_ns;
    slow->method = grpc_call_method_index(call);
    slow->code = code;
    slow->key_len = copy_truncated(slow->key, key);
    slow->client_len = copy_truncated(slow->client, client_name(call, name));
    stages_fill(s, call, slow);
}

/* ---- accounting ---- */

static void account(const struct service *s, struct grpc_call *call, size_t method,
                    const struct usage_work *w, uint32_t weight)
{
    struct usage *u = s->usage;
    struct sketch_row *client = client_row(s, call);
    usage_add(&u->methods[method], w, weight);
    if (client != NULL) {
        usage_add(client, w, weight);
    }
    u->measured_ns += w->busy_ns;
}

/* A delete's response is short regardless of its work, so its weight comes from the number of
 * deleted keys in field 2. */
static uint32_t deleted_weight(struct grpc_call *call)
{
    uint64_t deleted = 0;
    const struct service_call *sc = service_call_of(call);
    if (sc == NULL || service_varint_field(buf_slice(&sc->response), 2, &deleted) != 0) {
        return 0;
    }
    return (uint32_t)((deleted < UINT32_MAX ? deleted : UINT32_MAX) / DELETED_WEIGHT);
}

void service_on_handled(void *arg, struct grpc_call *call, enum grpc_code code, uint64_t took_ns)
{
    struct service *s = arg;
    if (grpc_call_method(call)->kind != GRPC_KIND_UNARY) {
        return; /* streams are accounted per message */
    }
    const struct grpc_summary *b = grpc_call_summary(call);
    struct usage *u = s->usage;
    const struct usage_work w = {1, b->request_len, b->response_len, b->busy_ns};
    size_t method = grpc_call_method_index(call);
    const struct service_key_info *k = &s->key_info[method];
    uint32_t weight = usage_weight(&w) + (k->deletes ? deleted_weight(call) : 0);
    struct slice key = SLICE_NULL;
    account(s, call, method, &w, weight);
    if (k->form != USAGE_FORM_NONE) {
        uint64_t none = 0, *marks = grpc_call_conn_hook_state(call);
        key = usage_key(k->form, slice_make(b->prefix, b->prefix_len));
        struct sketch_row *group =
            key.len > 0 ? usage_group_row(u, key, marks == NULL ? &none : &marks[MARK_GROUP])
                        : NULL;
        if (group != NULL) {
            usage_add(group, &w, weight);
        }
    }
    if (usage_is_slow(u, took_ns)) {
        slow_add(s, call, code, took_ns, key);
    }
    if (usage_is_due(u, b->end_ns)) {
        usage_share(u, b->end_ns, env_busy_ns(driver_env(s->driver)));
    }
}

void service_on_streamed(void *arg, struct grpc_call *call, bool is_sent, uint64_t len)
{
    const struct service *s = arg;
    struct usage_work w = {.busy_ns = is_sent ? 0 : grpc_call_summary(call)->busy_ns};
    w.requests = is_sent ? 0 : 1;
    w.in_bytes = is_sent ? 0 : len;
    w.out_bytes = is_sent ? len : 0;
    account(s, call, grpc_call_method_index(call), &w, usage_weight(&w));
}

/* ---- lifecycle ---- */

static const struct {
    const char *name; /* method of etcdserverpb.KV */
    struct service_key_info key;
} key_methods[] = {
    {"Range", {USAGE_FORM_KEY, false}},
    {"Put", {USAGE_FORM_KEY, false}},
    {"DeleteRange", {USAGE_FORM_KEY, true}},
    {"Txn", {USAGE_FORM_TXN, false}},
};

void service_usage_create(struct service *s, const struct grpc_server *server)
{
    struct env_clock *clock = driver_env(s->driver)->clock;
    s->server = server;
    s->usage = usage_create();
    s->start_id = (uint64_t)clock->ops->wall_ns(clock);
    ensure(grpc_server_method_count(server) <= USAGE_METHODS_MAX);
    for (size_t i = 0; i < grpc_server_method_count(server); i++) {
        const struct grpc_method *m = grpc_server_method_at(server, i);
        for (size_t k = 0; k < ARRAY_LEN(key_methods); k++) {
            if (strcmp(m->service, "etcdserverpb.KV") == 0 &&
                strcmp(m->name, key_methods[k].name) == 0) {
                s->key_info[i] = key_methods[k].key;
            }
        }
    }
}

void service_usage_destroy(struct service *s)
{
    if (s->usage != NULL) {
        usage_destroy(s->usage);
    }
}
