/* SPDX-License-Identifier: Apache-2.0
 *
 * Client quota accounting and the fair-share rule.
 */
#include "http/client_quota.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/hash.h"
#include "base/heap.h"
#include "base/limits.h"
#include "base/list.h"
#include "base/log.h"

enum {
    KEY_BYTES = 64,
    NAME_BYTES = 48, /* prefix of the name that is logged */
    BUCKETS = 1024,
    CALL_BYTES = 12 << 10, /* a stream, a small decoded request and a small response */
    V6_NET_BYTES = 8,      /* an IPv6 host usually controls its whole /64 */
};

/* Identifies one client. */
struct client_id {
    char address[KEY_BYTES];
    char name[NAME_BYTES]; /* for the log; "": not authenticated */
    uint64_t hash;         /* of the whole name */
};

struct client_quota_account {
    struct list_node node; /* in its hash bucket */
    struct client_id id;
    size_t conns; /* the account is freed with the last connection */
    uint64_t used[CLIENT_QUOTA_KINDS];
};

/* The connections of one address that may be evicted. It is freed with the last one. */
struct client_quota_address {
    struct list_node node;      /* in its hash bucket */
    struct heap_node heap_node; /* in table->addresses */
    char key[KEY_BYTES];
    uint64_t serial; /* among equal addresses, the oldest is evicted first */
    struct list conns;
    size_t count;
};

struct client_quota_table {
    struct client_quota_limits limits[CLIENT_QUOTA_KINDS];
    uint64_t used[CLIENT_QUOTA_KINDS];
    uint64_t call_bytes_max; /* see client_quota_exceeds_call_memory */
    size_t clients;          /* number of accounts */
    bool is_under_pressure;  /* memory is short */
    bool is_overcommitted[CLIENT_QUOTA_KINDS];
    uint64_t rejections[CLIENT_QUOTA_KINDS];  /* since the last log line */
    uint64_t last_log_ms[CLIENT_QUOTA_KINDS]; /* 0: never */
    struct list buckets[BUCKETS];
    struct list address_buckets[BUCKETS];
    struct heap addresses; /* the first has the most connections */
    uint64_t next_serial;
};

/* ---- limits ---- */

/* Returns memory_max / divisor, capped at the default. */
static uint64_t memory_fraction(const struct client_quota_options *o, uint64_t divisor,
                                uint64_t dflt)
{
    uint64_t bytes = o->memory_max / divisor;
    return bytes != 0 && bytes < dflt ? bytes : dflt;
}

static void compute_limits(struct client_quota_limits b[CLIENT_QUOTA_KINDS],
                           const struct client_quota_options *o)
{
    uint64_t conns = o->connections_max != 0 ? o->connections_max : LIMIT_CONNECTIONS;
    b[CLIENT_QUOTA_CONNS] =
        (struct client_quota_limits){.guaranteed = 1, .conn = 1, .address = conns, .global = conns};
    /* If flags raise the per-connection limits, the larger limits grow with them. */
    uint64_t streams = u64_max(LIMIT_STREAMS_CONN, o->streams_max);
    uint64_t streams_address = u64_max(LIMIT_STREAMS_ADDRESS, streams + streams / 2);
    b[CLIENT_QUOTA_STREAMS] =
        (struct client_quota_limits){.guaranteed = LIMIT_STREAMS_GUARANTEED,
                                     .conn = streams,
                                     .address = streams_address,
                                     .global = u64_max(LIMIT_STREAMS, 2 * streams_address)};
    uint64_t bytes_guaranteed = u64_max(LIMIT_CONN_IN_BYTES, o->request_bytes_max);
    uint64_t bytes =
        u64_max(memory_fraction(o, 32, LIMIT_PENDING_BYTES_CONN), 2 * bytes_guaranteed);
    uint64_t bytes_address =
        u64_max(memory_fraction(o, 16, LIMIT_PENDING_BYTES_ADDRESS), bytes + bytes / 2);
    b[CLIENT_QUOTA_PARTIAL_BYTES] = (struct client_quota_limits){
        .guaranteed = bytes_guaranteed,
        .conn = bytes,
        .address = bytes_address,
        .global = u64_max(memory_fraction(o, 8, LIMIT_PENDING_BYTES), 2 * bytes_address)};
    uint64_t watches = u64_max(memory_fraction(o, 4 * LIMIT_WATCH_KEY_BYTES, LIMIT_WATCHES),
                               4 * LIMIT_WATCHES_GUARANTEED);
    b[CLIENT_QUOTA_WATCHES] =
        (struct client_quota_limits){.guaranteed = LIMIT_WATCHES_GUARANTEED,
                                     .conn = u64_max(watches / 16, LIMIT_WATCHES_GUARANTEED),
                                     .address = watches / 2,
                                     .global = watches};
    /* One client may use nearly all of this, because in-flight requests finish without its
     * cooperation. */
    uint64_t inflight = u64_max(memory_fraction(o, 8, LIMIT_PENDING_BYTES), 4 * bytes_guaranteed);
    b[CLIENT_QUOTA_INFLIGHT_BYTES] = (struct client_quota_limits){.guaranteed = bytes_guaranteed,
                                                                  .conn = inflight / 4 * 3,
                                                                  .address = inflight / 4 * 3,
                                                                  .global = inflight / 8 * 7};
    uint64_t unsent = u64_max(memory_fraction(o, 8, LIMIT_RESPONSE_BUFFER_BYTES),
                              LIMIT_RESPONSE_BUFFER_BYTES_MIN);
    b[CLIENT_QUOTA_UNSENT_BYTES] =
        (struct client_quota_limits){.guaranteed = LIMIT_UNSENT_GUARANTEED,
                                     .conn = unsent / 2,
                                     .address = unsent,
                                     .global = unsent};
    /* A closed connection resets its calls on the member, so `conn` is below H2_RESET_BURST. */
    b[CLIENT_QUOTA_FORWARDED_CALLS] =
        (struct client_quota_limits){.guaranteed = LIMIT_STREAMS_GUARANTEED,
                                     .conn = LIMIT_FORWARDED_CALLS / 3,
                                     .address = LIMIT_FORWARDED_CALLS / 3 * 2,
                                     .global = LIMIT_FORWARDED_CALLS};
}

/* Returns an equal share of `limit` for each of `count` consumers. */
static uint64_t fair_share(uint64_t limit, size_t count)
{
    return count > 1 ? limit / count : limit;
}

/* The admission rule for all kinds of resources. */
static enum client_quota_status check_limits(const struct client_quota *c,
                                             enum client_quota_kind kind, uint64_t client_used,
                                             uint64_t global_used)
{
    const struct client_quota_table *s = c->table;
    const struct client_quota_limits *b = &s->limits[kind];
    uint64_t conn_used = c->used[kind];
    if (conn_used > b->conn) {
        return CLIENT_QUOTA_OVER_CONN;
    }
    if (conn_used > b->guaranteed && s->is_under_pressure) {
        return CLIENT_QUOTA_OVER_GLOBAL;
    }
    if (client_used > b->address && conn_used > fair_share(b->address, c->account->conns)) {
        return CLIENT_QUOTA_OVER_ADDRESS;
    }
    if (global_used > b->global && client_used > fair_share(b->global, s->clients)) {
        return CLIENT_QUOTA_OVER_ADDRESS;
    }
    /* File descriptors cannot be overcommitted: another connection must be evicted first. */
    return global_used > b->global && kind == CLIENT_QUOTA_CONNS ? CLIENT_QUOTA_OVER_GLOBAL
                                                                 : CLIENT_QUOTA_OK;
}

/* ---- clients ---- */

/* Maps "1.2.3.4:5" to "1.2.3.4" and "[2001:db8::1]:5" to "2001:db8::/64". Other addresses only lose
 * their port. */
static void address_key(const char *peer, char out[KEY_BYTES])
{
    const char *end = strrchr(peer, ':');
    size_t len = end == NULL ? strlen(peer) : (size_t)(end - peer);
    bool has_brackets = len >= 2 && peer[0] == '[' && peer[len - 1] == ']';
    struct in6_addr v6;
    (void)snprintf(out, KEY_BYTES, "%.*s", (int)(has_brackets ? len - 2 : len),
                   has_brackets ? peer + 1 : peer);
    if (!has_brackets || inet_pton(AF_INET6, out, &v6) != 1 || IN6_IS_ADDR_V4MAPPED(&v6)) {
        return;
    }
    char net[INET6_ADDRSTRLEN];
    memset((uint8_t *)&v6 + V6_NET_BYTES, 0, sizeof(v6) - V6_NET_BYTES);
    if (inet_ntop(AF_INET6, &v6, net, sizeof(net)) != NULL) {
        (void)snprintf(out, KEY_BYTES, "%s/64", net);
    }
}

static uint64_t id_hash(const struct client_id *id)
{
    return fnv1a64(id->address, strlen(id->address)) ^ id->hash;
}

/* Finds or creates the client's account and adds a connection to it. */
static struct client_quota_account *account_acquire(struct client_quota_table *s,
                                                    const struct client_id *id)
{
    struct list *bucket = &s->buckets[id_hash(id) % BUCKETS];
    LIST_FOREACH (bucket, n) {
        struct client_quota_account *a = LIST_ENTRY(n, struct client_quota_account, node);
        if (a->id.hash == id->hash && strcmp(a->id.address, id->address) == 0) {
            a->conns++;
            return a;
        }
    }
    struct client_quota_account *a = mem_zalloc(sizeof(*a));
    a->id = *id;
    a->conns = 1;
    list_push_back(bucket, &a->node);
    s->clients++;
    return a;
}

static void account_release(struct client_quota_table *s, struct client_quota_account *a)
{
    if (--a->conns == 0) {
        s->clients--;
        list_remove(&a->node);
        mem_free(a);
    }
}

/* ---- addresses ---- */

static struct client_quota_address *address_find_or_create(struct client_quota_table *s,
                                                           const char *key)
{
    struct list *bucket = &s->address_buckets[fnv1a64(key, strlen(key)) % BUCKETS];
    LIST_FOREACH (bucket, n) {
        struct client_quota_address *a = LIST_ENTRY(n, struct client_quota_address, node);
        if (strcmp(a->key, key) == 0) {
            return a;
        }
    }
    struct client_quota_address *a = mem_zalloc(sizeof(*a));
    (void)snprintf(a->key, sizeof(a->key), "%s", key);
    a->serial = s->next_serial++;
    list_init(&a->conns);
    list_push_back(bucket, &a->node);
    return a;
}

static void address_set_count(struct client_quota_table *s, struct client_quota_address *a,
                              size_t count)
{
    a->count = count;
    if (count > 0) {
        heap_put(&s->addresses, &a->heap_node, UINT64_MAX - count, a->serial);
        return;
    }
    heap_remove(&s->addresses, &a->heap_node);
    list_remove(&a->node);
    mem_free(a);
}

struct list *client_quota_eviction_candidates(const struct client_quota *c)
{
    struct client_quota_address *own = c->address;
    struct client_quota_address *largest =
        container_of(c->table->addresses.slots[0].node, struct client_quota_address, heap_node);
    return own->count > 1 && own->count == largest->count ? &own->conns : &largest->conns;
}

size_t client_quota_address_count(const struct client_quota *c)
{
    return c->address != NULL ? c->address->count : 0;
}

void client_quota_exempt_from_eviction(struct client_quota *c)
{
    if (c->address != NULL) {
        list_remove(&c->address_node);
        address_set_count(c->table, c->address, c->address->count - 1);
        c->address = NULL;
    }
}

/* ---- table ---- */

struct client_quota_table *client_quota_table_create(const struct client_quota_options *opts)
{
    struct client_quota_table *s = mem_zalloc(sizeof(*s));
    compute_limits(s->limits, opts);
    s->call_bytes_max = memory_fraction(opts, 4, UINT64_MAX);
    for (size_t i = 0; i < BUCKETS; i++) {
        list_init(&s->buckets[i]);
        list_init(&s->address_buckets[i]);
    }
    return s;
}

void client_quota_table_destroy(struct client_quota_table *s)
{
    if (s == NULL) {
        return;
    }
    for (int k = 0; k < CLIENT_QUOTA_KINDS; k++) {
        ensure(s->used[k] == 0);
    }
    heap_deinit(&s->addresses);
    mem_free(s);
}

uint64_t client_quota_table_used(const struct client_quota_table *s, enum client_quota_kind kind)
{
    return s->used[kind];
}

/* ---- connections ---- */

enum client_quota_status client_quota_join(struct client_quota *c, struct client_quota_table *s,
                                           const char *peer)
{
    struct client_id id = {.hash = 0};
    address_key(peer, id.address);
    *c = (struct client_quota){.table = s};
    c->account = account_acquire(s, &id);
    c->address = address_find_or_create(s, id.address);
    list_push_back(&c->address->conns, &c->address_node);
    address_set_count(s, c->address, c->address->count + 1);
    return client_quota_acquire(c, CLIENT_QUOTA_CONNS, 1);
}

void client_quota_set_identity(struct client_quota *c, struct slice name, bool is_user)
{
    if (c == NULL || c->table == NULL || c->is_user || name.len == 0) {
        return;
    }
    c->is_user = is_user;
    struct client_quota_account *old = c->account;
    struct client_id id = old->id;
    (void)snprintf(id.name, sizeof(id.name), "%.*s", (int)name.len, (const char *)name.data);
    id.hash = fnv1a64(name.data, name.len);
    c->account = account_acquire(c->table, &id);
    for (int k = 0; k < CLIENT_QUOTA_KINDS; k++) {
        c->account->used[k] += c->used[k];
        old->used[k] -= c->used[k];
    }
    account_release(c->table, old);
}

void client_quota_leave(struct client_quota *c)
{
    struct client_quota_table *s = c->table;
    if (s == NULL) {
        return;
    }
    for (int k = 0; k < CLIENT_QUOTA_KINDS; k++) {
        client_quota_release(c, (enum client_quota_kind)k, c->used[k]);
    }
    client_quota_exempt_from_eviction(c);
    account_release(s, c->account);
    *c = (struct client_quota){.table = NULL};
}

uint64_t client_quota_client_id(const struct client_quota *c)
{
    return c == NULL || c->table == NULL ? 0 : id_hash(&c->account->id);
}

enum client_quota_status client_quota_acquire(struct client_quota *c, enum client_quota_kind kind,
                                              uint64_t n)
{
    if (c == NULL || c->table == NULL) {
        return CLIENT_QUOTA_OK;
    }
    c->used[kind] += n;
    uint64_t client_used = c->account->used[kind] += n;
    uint64_t global_used = c->table->used[kind] += n;
    enum client_quota_status status = check_limits(c, kind, client_used, global_used);
    const struct client_quota_limits *b = &c->table->limits[kind];
    if (status == CLIENT_QUOTA_OK && (client_used > b->address || global_used > b->global)) {
        c->table->is_overcommitted[kind] = true;
    }
    return status;
}

bool client_quota_table_poll_overcommit(struct client_quota_table *s, enum client_quota_kind kind)
{
    bool was_overcommitted = s->is_overcommitted[kind];
    s->is_overcommitted[kind] = false;
    return was_overcommitted;
}

void client_quota_release(struct client_quota *c, enum client_quota_kind kind, uint64_t n)
{
    if (c == NULL || c->table == NULL || n == 0) {
        return;
    }
    ensure(c->used[kind] >= n);
    c->used[kind] -= n;
    c->account->used[kind] -= n;
    c->table->used[kind] -= n;
}

enum client_quota_status client_quota_check(const struct client_quota *c,
                                            enum client_quota_kind kind)
{
    if (c == NULL || c->table == NULL) {
        return CLIENT_QUOTA_OK;
    }
    return check_limits(c, kind, c->account->used[kind], c->table->used[kind]);
}

bool client_quota_exceeds_fair_share(const struct client_quota *c, enum client_quota_kind kind,
                                     uint64_t limit)
{
    if (c == NULL || c->table == NULL) {
        return false;
    }
    uint64_t client_share = fair_share(limit, c->table->clients);
    return c->account->used[kind] > client_share &&
           c->used[kind] > fair_share(client_share, c->account->conns);
}

bool client_quota_exceeds_call_memory(const struct client_quota *c, uint64_t open_calls)
{
    if (c == NULL || c->table == NULL) {
        return false;
    }
    const struct client_quota_table *s = c->table;
    if (open_calls * CALL_BYTES + s->used[CLIENT_QUOTA_UNSENT_BYTES] < s->call_bytes_max) {
        return false;
    }
    /* The reserve is small, because each new connection brings another share of it. */
    return c->used[CLIENT_QUOTA_STREAMS] > 1 &&
           client_quota_exceeds_fair_share(c, CLIENT_QUOTA_STREAMS,
                                           s->call_bytes_max / CALL_BYTES / 4);
}

bool client_quota_table_is_scarce(const struct client_quota_table *s, enum client_quota_kind kind)
{
    const struct client_quota_limits *b = &s->limits[kind];
    return s->used[kind] > b->global / 2 || s->is_under_pressure;
}

void client_quota_table_set_pressure(struct client_quota_table *s, bool is_under_pressure)
{
    s->is_under_pressure = is_under_pressure;
}

bool client_quota_is_exhausted(const struct client_quota *c, enum client_quota_kind kind)
{
    return c != NULL && c->table != NULL && c->table->used[kind] > c->table->limits[kind].global;
}

/* ---- logging ---- */

struct kind_text {
    const char *what;
    const char *setting;
};

static const struct kind_text kind_texts[CLIENT_QUOTA_KINDS] = {
    [CLIENT_QUOTA_CONNS] = {"connections", "limit of open files (ulimit -n, LimitNOFILE)"},
    [CLIENT_QUOTA_STREAMS] = {"open streams", "--max-concurrent-streams"},
    [CLIENT_QUOTA_PARTIAL_BYTES] = {"bytes of unfinished requests", "--max-request-bytes"},
    [CLIENT_QUOTA_UNSENT_BYTES] = {"bytes of unread responses",
                                   "none; the client must read its responses"},
    [CLIENT_QUOTA_INFLIGHT_BYTES] = {"bytes of in-flight requests",
                                     "none; the client must reduce its request rate"},
    [CLIENT_QUOTA_WATCHES] = {"watches",
                              "none; the client should watch ranges instead of single keys"},
    [CLIENT_QUOTA_FORWARDED_CALLS] = {"forwarded calls",
                                      "none; open fewer calls, or run more proxies"},
};

static uint64_t exceeded_limit(const struct client_quota_limits *b, enum client_quota_status status)
{
    if (status == CLIENT_QUOTA_OVER_ADDRESS) {
        return b->address;
    }
    return status == CLIENT_QUOTA_OVER_GLOBAL ? b->global : b->conn;
}

void client_quota_log_rejection(struct client_quota *c, enum client_quota_kind kind,
                                enum client_quota_status status, uint64_t now_ms)
{
    static const char *const reasons[] = {"", "per-connection limit exceeded",
                                          "per-client limit exceeded", "global limit exceeded",
                                          "incomplete requests timed out"};
    if (c == NULL || c->table == NULL) {
        return;
    }
    struct client_quota_table *s = c->table;
    s->rejections[kind]++;
    if (s->last_log_ms[kind] != 0 && now_ms < s->last_log_ms[kind] + LIMIT_REJECTION_LOG_MS) {
        return;
    }
    s->last_log_ms[kind] = now_ms == 0 ? 1 : now_ms;
    log_warn(
        "client exceeded its fair share; request rejected or connection closed",
        LOG_STR("remote-address", c->account->id.address), LOG_STR("client", c->account->id.name),
        LOG_STR("resource", kind_texts[kind].what), LOG_STR("reason", reasons[status]),
        LOG_U64("limit", exceeded_limit(&s->limits[kind], status)),
        LOG_U64("connection-usage", c->used[kind]), LOG_U64("client-usage", c->account->used[kind]),
        LOG_U64("total-usage", s->used[kind]), LOG_U64("rejections", s->rejections[kind]),
        LOG_STR("setting", kind_texts[kind].setting));
    s->rejections[kind] = 0;
}
