/* SPDX-License-Identifier: Apache-2.0
 *
 * net/room: a place for a new connection, for HTTP requests that are not complete, and for answers
 * that wait for their clients.
 *
 * When its address or the server has too many, an idle one of those that are there is closed for
 * it: first one that never asked for anything, else one without a request for LIMIT_IDLE_MS.  So
 * whoever opens connections and does nothing with them keeps nobody out.  Only the loop's own
 * connections are looked at, and few of them: who is found busy goes to the end of the list.
 *
 * Where all have come to a bound, whoever has less than his part gets it nevertheless, and who has
 * most is closed.
 *
 * A client that does not read what it has asked for costs memory.  When all together cost too much,
 * no socket gets more than a little at a time, and of those that have taken nothing for
 * LIMIT_UNSENT_STALL_MS the one with the most is closed; etcd's clients come back, and watch on
 * from where they were.
 */
#include "base/bytes.h"
#include "base/limits.h"
#include "net/server_private.h"

enum { LOOKS_MAX = 64 };

static uint64_t asked_ms(const struct net_conn *c)
{
    return c->h2 != NULL ? grpc_conn_called_ms(c->h2) : c->asked_ms;
}

static bool is_busy(const struct net_conn *c, uint64_t now_ms)
{
    uint64_t last = asked_ms(c);
    return c->link.is_closing || c->req != NULL ||
           (c->h2 != NULL && grpc_conn_stream_count(c->h2) > 0) ||
           (last != 0 && now_ms < last + LIMIT_IDLE_MS);
}

/* NULL: all that were looked at are busy. */
static struct net_conn *idle_find(struct net_conn *fresh, enum http_share_over over)
{
    struct net_server *s = fresh->server;
    uint64_t now_ms = env_mono_ms(s->env);
    struct net_conn *best = NULL;
    for (int i = 0; i < LOOKS_MAX; i++) {
        struct net_conn *c = LIST_ENTRY(list_first(&s->conns), struct net_conn, node);
        if (c == fresh) {
            break; /* once around */
        }
        bool is_wanted =
            over != HTTP_SHARE_OVER_ADDRESS || http_share_is_neighbour(&c->share, &fresh->share);
        if (is_wanted && !is_busy(c, now_ms)) {
            if (asked_ms(c) == 0) {
                return c;
            }
            best = best == NULL ? c : best;
        }
        list_remove(&c->node);
        list_push_back(&s->conns, &c->node);
    }
    return best;
}

bool net_conn_has_room(struct net_conn *c)
{
    struct net_server *s = c->server;
    enum http_share_over over = http_share_join(&c->share, s->shares, c->peer);
    if (over == HTTP_SHARE_OK) {
        return true;
    }
    http_share_refused(&c->share, HTTP_SHARE_CONNS, over, env_mono_ms(s->env));
    struct net_conn *idle = idle_find(c, over);
    if (idle == NULL) {
        return false;
    }
    s->stats.conns_evicted++;
    net_conn_close(idle, 0);
    return true;
}

bool net_begun_count(struct net_conn *c, struct net_begun *b)
{
    enum { ALWAYS_TAKEN = 4 << 10 }; /* covered by the limits on connections and streams */
    size_t before = b->counted, bytes = (size_t)u64_max(b->bytes, b->head + b->held);
    b->counted = bytes > ALWAYS_TAKEN ? bytes : 0;
    if (b->counted <= before) {
        http_share_give(&c->share, HTTP_SHARE_BYTES, before - b->counted);
        return true;
    }
    enum http_share_over over = http_share_take(&c->share, HTTP_SHARE_BYTES, b->counted - before);
    if (over != HTTP_SHARE_OK) {
        http_share_refused(&c->share, HTTP_SHARE_BYTES, over, env_mono_ms(c->server->env));
    }
    return over == HTTP_SHARE_OK;
}

bool net_begun_add(struct net_conn *c, struct net_begun *b, size_t len)
{
    size_t now = len == 0 ? 0 : b->bytes + len;
    b->bytes = now > LIMIT_HTTP1_BODY_BYTES ? LIMIT_HTTP1_BODY_BYTES : now; /* no more is kept */
    return net_begun_count(c, b);
}

/* ---- answers that wait for their clients ---- */

enum { TAKEN_MIN = 16 << 10 }; /* less may be answers to pings */

static bool is_stalled(struct net_conn *c, uint64_t now_ms)
{
    net_unsent_count(c);
    return !c->link.is_closing && c->share.used[HTTP_SHARE_UNSENT] > 0 &&
           now_ms >= c->taken_ms + LIMIT_UNSENT_STALL_MS;
}

static bool has_too_much(struct net_conn *c, enum http_share_kind kind, uint64_t now_ms)
{
    return !c->link.is_closing &&
           (kind == HTTP_SHARE_UNSENT ? is_stalled(c, now_ms)
                                      : http_share_look(&c->share, kind) != HTTP_SHARE_OK);
}

/* Of those few that are looked at. */
static void greediest_close(struct net_server *s, enum http_share_kind kind)
{
    uint64_t now_ms = env_mono_ms(s->env);
    struct net_conn *worst = NULL;
    for (int i = 0; i < LOOKS_MAX; i++) {
        struct net_conn *c = LIST_ENTRY(list_first(&s->conns), struct net_conn, node);
        if (!c->listener->opts.is_peer && has_too_much(c, kind, now_ms) &&
            (worst == NULL || c->share.used[kind] > worst->share.used[kind])) {
            worst = c;
        }
        list_remove(&c->node);
        list_push_back(&s->conns, &c->node);
    }
    if (worst != NULL) {
        http_share_refused(&worst->share, kind, HTTP_SHARE_OVER_ALL, now_ms);
        s->stats.conns_evicted++;
        net_conn_close(worst, 0);
    }
}

void net_crowd_thin(struct net_server *s)
{
    static const enum http_share_kind kinds[] = {HTTP_SHARE_STREAMS, HTTP_SHARE_BYTES,
                                                 HTTP_SHARE_WATCHES};
    for (size_t i = 0; i < ARRAY_LEN(kinds) && !list_is_empty(&s->conns); i++) {
        if (http_shares_take_crowded(s->shares, kinds[i])) {
            greediest_close(s, kinds[i]);
        }
    }
}

size_t net_unsent_room(struct net_conn *c)
{
    if (c->listener->opts.is_peer || !http_shares_is_scarce(c->server->shares, HTTP_SHARE_UNSENT)) {
        return NET_FLUSH_BYTES;
    }
    greediest_close(c->server, HTTP_SHARE_UNSENT);
    return LIMIT_UNSENT_SMALL;
}

void net_unsent_count(struct net_conn *c)
{
    size_t queued = net_link_queued(&c->link);
    size_t now = queued + c->pages + (c->h1 != NULL ? h1_server_queued(c->h1) : 0) +
                 (c->h2 != NULL ? grpc_conn_control_bytes(c->h2) : 0);
    size_t before = c->queued + c->link.bytes_out;
    c->taken += before > queued ? before - queued : 0; /* less: some of it has come back (os/out) */
    c->queued = queued;
    if (now != c->unsent) {
        http_share_give(&c->share, HTTP_SHARE_UNSENT, c->unsent);
        (void)http_share_take(&c->share, HTTP_SHARE_UNSENT, now);
        c->unsent = now;
    }
    bool has_unsent = c->share.used[HTTP_SHARE_UNSENT] > 0;
    if (c->taken >= TAKEN_MIN || !has_unsent || !c->has_unsent) {
        c->taken = 0;
        c->taken_ms = c->server->flush_end_ms;
    }
    c->has_unsent = has_unsent;
}
