/* SPDX-License-Identifier: Apache-2.0
 *
 * http/share: see share.h.
 */
#include "http/share.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/hash.h"
#include "base/limits.h"
#include "base/list.h"
#include "base/log.h"

enum {
    KEY_BYTES = 64,
    NAME_BYTES = 48, /* of it in the log */
    BUCKETS = 1024,
    V6_NET_BYTES = 8, /* who has one IPv6 address has the /64 */
};

/* One client. */
struct http_share_id {
    char address[KEY_BYTES]; /* shown in the log, too */
    char name[NAME_BYTES];   /* the same; "": has not proven any */
    uint64_t hash;           /* of the whole name */
};

struct http_share_account {
    struct list_node node; /* of its bucket */
    struct http_share_id id;
    size_t conns; /* it goes with the last one */
    uint64_t used[HTTP_SHARE_KINDS];
};

struct http_shares {
    struct http_share_bound bounds[HTTP_SHARE_KINDS];
    uint64_t used[HTTP_SHARE_KINDS];
    size_t clients;  /* accounts */
    bool is_pressed; /* memory is short */
    bool is_crowded[HTTP_SHARE_KINDS];
    uint64_t refused[HTTP_SHARE_KINDS]; /* since the last line */
    uint64_t told_ms[HTTP_SHARE_KINDS]; /* when that was; 0: never */
    struct list buckets[BUCKETS];
};

/* ---- bounds ---- */

/* A part of the memory, but no more than the default. */
static uint64_t part(const struct http_share_options *o, uint64_t parts, uint64_t dflt)
{
    uint64_t bytes = o->memory_max / parts;
    return bytes != 0 && bytes < dflt ? bytes : dflt;
}

static void bounds_set(struct http_share_bound b[HTTP_SHARE_KINDS],
                       const struct http_share_options *o)
{
    uint64_t conns = o->connections_max != 0 ? o->connections_max : LIMIT_CONNECTIONS;
    b[HTTP_SHARE_CONNS] =
        (struct http_share_bound){.own = 1, .conn = 1, .address = conns, .all = conns};
    /* Flags may ask for more than the defaults: then these follow. */
    uint64_t streams = u64_max(LIMIT_STREAMS_CONN, o->streams_max);
    uint64_t streams_address = u64_max(LIMIT_STREAMS_ADDRESS, streams + streams / 2);
    b[HTTP_SHARE_STREAMS] =
        (struct http_share_bound){.own = LIMIT_STREAMS_OWN,
                                  .conn = streams,
                                  .address = streams_address,
                                  .all = u64_max(LIMIT_STREAMS, 2 * streams_address)};
    uint64_t bytes_own = u64_max(LIMIT_CONN_IN_BYTES, o->request_bytes_max);
    uint64_t bytes = u64_max(part(o, 32, LIMIT_PENDING_BYTES_CONN), 2 * bytes_own);
    uint64_t bytes_address = u64_max(part(o, 16, LIMIT_PENDING_BYTES_ADDRESS), bytes + bytes / 2);
    b[HTTP_SHARE_BYTES] = (struct http_share_bound){
        .own = bytes_own,
        .conn = bytes,
        .address = bytes_address,
        .all = u64_max(part(o, 8, LIMIT_PENDING_BYTES), 2 * bytes_address)};
    uint64_t watches =
        u64_max(part(o, 4 * LIMIT_WATCH_KEY_BYTES, LIMIT_WATCHES), 4 * LIMIT_WATCHES_OWN);
    b[HTTP_SHARE_WATCHES] =
        (struct http_share_bound){.own = LIMIT_WATCHES_OWN,
                                  .conn = u64_max(watches / 16, LIMIT_WATCHES_OWN),
                                  .address = watches / 2,
                                  .all = watches};
    /* One address may have nearly all of it: what is under way comes to its end by itself. */
    uint64_t under_way = u64_max(part(o, 8, LIMIT_PENDING_BYTES), 4 * bytes_own);
    b[HTTP_SHARE_UNDER_WAY] = (struct http_share_bound){.own = bytes_own,
                                                        .conn = under_way / 4 * 3,
                                                        .address = under_way / 4 * 3,
                                                        .all = under_way / 8 * 7};
    uint64_t unsent = part(o, 8, LIMIT_RESPONSE_BUFFER_BYTES);
    b[HTTP_SHARE_UNSENT] = (struct http_share_bound){
        .own = LIMIT_UNSENT_OWN, .conn = unsent / 2, .address = unsent, .all = unsent};
}

/* What one of so many may have of it while others want it, too. */
static uint64_t fair_part(uint64_t bound, size_t count)
{
    return count > 1 ? bound / count : bound;
}

/* The one rule. */
static enum http_share_over judge(const struct http_share *c, enum http_share_kind kind,
                                  uint64_t of_address, uint64_t of_all)
{
    const struct http_shares *s = c->shares;
    const struct http_share_bound *b = &s->bounds[kind];
    uint64_t of_conn = c->used[kind];
    if (of_conn > b->conn) {
        return HTTP_SHARE_OVER_CONN;
    }
    if (of_conn > b->own && s->is_pressed) {
        return HTTP_SHARE_OVER_ALL;
    }
    if (of_address > b->address && of_conn > fair_part(b->address, c->account->conns)) {
        return HTTP_SHARE_OVER_ADDRESS;
    }
    if (of_all > b->all && of_address > fair_part(b->all, s->clients)) {
        return HTTP_SHARE_OVER_ADDRESS;
    }
    /* Descriptors are not there twice: first somebody has to go. */
    return of_all > b->all && kind == HTTP_SHARE_CONNS ? HTTP_SHARE_OVER_ALL : HTTP_SHARE_OK;
}

/* ---- clients ---- */

/* "1.2.3.4:5" is 1.2.3.4, "[2001:db8::1]:5" is 2001:db8::/64, anything else is itself. */
static void key_of(const char *peer, char out[KEY_BYTES])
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

static uint64_t id_hash(const struct http_share_id *id)
{
    return fnv1a64(id->address, strlen(id->address)) ^ id->hash;
}

/* One connection more. */
static struct http_share_account *account_get(struct http_shares *s, const struct http_share_id *id)
{
    struct list *bucket = &s->buckets[id_hash(id) % BUCKETS];
    LIST_FOREACH (bucket, n) {
        struct http_share_account *a = LIST_ENTRY(n, struct http_share_account, node);
        if (a->id.hash == id->hash && strcmp(a->id.address, id->address) == 0) {
            a->conns++;
            return a;
        }
    }
    struct http_share_account *a = mem_zalloc(sizeof(*a));
    a->id = *id;
    a->conns = 1;
    list_push_back(bucket, &a->node);
    s->clients++;
    return a;
}

static void account_put(struct http_shares *s, struct http_share_account *a)
{
    if (--a->conns == 0) {
        s->clients--;
        list_remove(&a->node);
        mem_free(a);
    }
}

/* ---- the server's ---- */

struct http_shares *http_shares_create(const struct http_share_options *opts)
{
    struct http_shares *s = mem_zalloc(sizeof(*s));
    bounds_set(s->bounds, opts);
    for (size_t i = 0; i < BUCKETS; i++) {
        list_init(&s->buckets[i]);
    }
    return s;
}

void http_shares_destroy(struct http_shares *s)
{
    if (s == NULL) {
        return;
    }
    for (int k = 0; k < HTTP_SHARE_KINDS; k++) {
        ensure(s->used[k] == 0);
    }
    mem_free(s);
}

const struct http_share_bound *http_shares_bound(const struct http_shares *s,
                                                 enum http_share_kind kind)
{
    return &s->bounds[kind];
}

uint64_t http_shares_used(const struct http_shares *s, enum http_share_kind kind)
{
    return s->used[kind];
}

/* ---- a connection's ---- */

enum http_share_over http_share_join(struct http_share *c, struct http_shares *s, const char *peer)
{
    struct http_share_id id = {.hash = 0};
    key_of(peer, id.address);
    *c = (struct http_share){.shares = s};
    c->account = account_get(s, &id);
    return http_share_take(c, HTTP_SHARE_CONNS, 1);
}

void http_share_name(struct http_share *c, struct slice name, bool is_user)
{
    if (c == NULL || c->shares == NULL || c->is_user || name.len == 0) {
        return;
    }
    c->is_user = is_user;
    struct http_share_account *old = c->account;
    struct http_share_id id = old->id;
    (void)snprintf(id.name, sizeof(id.name), "%.*s", (int)name.len, (const char *)name.data);
    id.hash = fnv1a64(name.data, name.len);
    c->account = account_get(c->shares, &id);
    for (int k = 0; k < HTTP_SHARE_KINDS; k++) {
        c->account->used[k] += c->used[k];
        old->used[k] -= c->used[k];
    }
    account_put(c->shares, old);
}

void http_share_leave(struct http_share *c)
{
    struct http_shares *s = c->shares;
    if (s == NULL) {
        return;
    }
    for (int k = 0; k < HTTP_SHARE_KINDS; k++) {
        http_share_give(c, (enum http_share_kind)k, c->used[k]);
    }
    account_put(s, c->account);
    *c = (struct http_share){.shares = NULL};
}

bool http_share_is_neighbour(const struct http_share *a, const struct http_share *b)
{
    return a->account == b->account;
}

uint64_t http_share_client_id(const struct http_share *c)
{
    return c == NULL || c->shares == NULL ? 0 : id_hash(&c->account->id);
}

enum http_share_over http_share_take(struct http_share *c, enum http_share_kind kind, uint64_t n)
{
    if (c == NULL || c->shares == NULL) {
        return HTTP_SHARE_OK;
    }
    c->used[kind] += n;
    uint64_t of_address = c->account->used[kind] += n;
    uint64_t of_all = c->shares->used[kind] += n;
    enum http_share_over over = judge(c, kind, of_address, of_all);
    const struct http_share_bound *b = &c->shares->bounds[kind];
    if (over == HTTP_SHARE_OK && (of_address > b->address || of_all > b->all)) {
        c->shares->is_crowded[kind] = true;
    }
    return over;
}

bool http_shares_take_crowded(struct http_shares *s, enum http_share_kind kind)
{
    bool was_crowded = s->is_crowded[kind];
    s->is_crowded[kind] = false;
    return was_crowded;
}

void http_share_give(struct http_share *c, enum http_share_kind kind, uint64_t n)
{
    if (c == NULL || c->shares == NULL || n == 0) {
        return;
    }
    ensure(c->used[kind] >= n);
    c->used[kind] -= n;
    c->account->used[kind] -= n;
    c->shares->used[kind] -= n;
}

enum http_share_over http_share_look(const struct http_share *c, enum http_share_kind kind)
{
    if (c == NULL || c->shares == NULL) {
        return HTTP_SHARE_OK;
    }
    return judge(c, kind, c->account->used[kind], c->shares->used[kind]);
}

bool http_share_has_most(const struct http_share *c, enum http_share_kind kind, uint64_t bound)
{
    if (c == NULL || c->shares == NULL) {
        return false;
    }
    uint64_t part = fair_part(bound, c->shares->clients);
    return c->account->used[kind] > part && c->used[kind] > fair_part(part, c->account->conns);
}

bool http_shares_is_scarce(const struct http_shares *s, enum http_share_kind kind)
{
    const struct http_share_bound *b = &s->bounds[kind];
    return s->used[kind] > b->all / 2 || s->is_pressed;
}

void http_shares_press(struct http_shares *s, bool is_pressed)
{
    s->is_pressed = is_pressed;
}

bool http_share_is_all_used(const struct http_share *c, enum http_share_kind kind)
{
    return c != NULL && c->shares != NULL && c->shares->used[kind] > c->shares->bounds[kind].all;
}

/* ---- the log ---- */

struct kind_text {
    const char *what;
    const char *setting;
};

static const struct kind_text kind_texts[HTTP_SHARE_KINDS] = {
    [HTTP_SHARE_CONNS] = {"connections", "limit of open files (ulimit -n, LimitNOFILE)"},
    [HTTP_SHARE_STREAMS] = {"open streams", "--max-concurrent-streams"},
    [HTTP_SHARE_BYTES] = {"bytes of unfinished requests", "--max-request-bytes"},
    [HTTP_SHARE_UNSENT] = {"bytes of answers that it does not take",
                           "none: the client has to read what it asked for"},
    [HTTP_SHARE_UNDER_WAY] = {"bytes of requests under way",
                              "none: it asks for more than this member gets done"},
    [HTTP_SHARE_WATCHES] = {"watches", "none: the client should watch ranges instead of keys"},
};

static uint64_t bound_passed(const struct http_share_bound *b, enum http_share_over over)
{
    return over == HTTP_SHARE_OVER_ADDRESS ? b->address
           : over == HTTP_SHARE_OVER_ALL   ? b->all
                                           : b->conn;
}

void http_share_refused(struct http_share *c, enum http_share_kind kind, enum http_share_over over,
                        uint64_t now_ms)
{
    static const char *const whys[] = {"", "too many of one connection", "too many of one address",
                                       "too many of all clients",
                                       "they were begun and did not go on"};
    if (c == NULL || c->shares == NULL) {
        return;
    }
    struct http_shares *s = c->shares;
    s->refused[kind]++;
    if (s->told_ms[kind] != 0 && now_ms < s->told_ms[kind] + LIMIT_REFUSAL_LOG_MS) {
        return;
    }
    s->told_ms[kind] = now_ms == 0 ? 1 : now_ms;
    log_warn("refused or ended what a client has: others need the room",
             LOG_STR("remote-address", c->account->id.address),
             LOG_STR("client", c->account->id.name), LOG_STR("what", kind_texts[kind].what),
             LOG_STR("reason", whys[over]), LOG_U64("bound", bound_passed(&s->bounds[kind], over)),
             LOG_U64("of-connection", c->used[kind]), LOG_U64("of-address", c->account->used[kind]),
             LOG_U64("of-all", s->used[kind]), LOG_U64("refused", s->refused[kind]),
             LOG_STR("setting", kind_texts[kind].setting));
    s->refused[kind] = 0;
}
