/* SPDX-License-Identifier: Apache-2.0
 *
 * Simulated TCP: byte streams between the hosts of a world.
 *
 * Each connection has two ends, which point to each other until one closes. Written bytes enter the
 * peer's inbox as segments with a due time. Latency is chosen per segment, but segments are never
 * reordered. Bytes beyond the window wait in the writer's output buffer until the reader consumes
 * data. FIN is a segment, and a reset closes the peer's end.
 *
 * No call invokes a callback directly. sim_net_step delivers one due event per step.
 *
 *     CONNECTING --> OPEN --close--> CLOSING (output not empty) --> CLOSED --> on_close
 *
 * Invariants:
 * - I1: on_close is called once, as the last callback.
 * - I2: in_flight is the number of unread bytes in the peer's inbox.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/rcbuf.h"
#include "sim/world/internal.h"

enum {
    NAME_MAX_BYTES = 300,
    WINDOW_DEFAULT = 256 * 1024,
    CHUNK_DEFAULT = 64 * 1024,
    PORT_FIRST = 20000,
    SEND_MIN_BYTES = 4096,
};

/* The TCP keepalive interval that `os` configures. */
#define KEEPALIVE_NS (UINT64_C(30) * 1000000000)

enum end_state {
    END_CONNECTING,
    END_OPEN,
    END_CLOSING,
    END_CLOSED, /* on_close is pending */
};

struct segment {
    struct list_node node;
    uint64_t due_ns;
    bool is_fin;
    size_t off; /* bytes already delivered */
    struct rcbuf *bytes;
};

struct sim_end {
    struct env_conn base;
    struct list_node node; /* in sim_net.conns */
    struct sim_host *host;
    struct sim_host *peer_host;
    struct sim_end *peer; /* NULL before connecting and after the peer has closed */
    enum end_state state;
    bool is_paused;
    bool is_eof;
    bool must_drain;  /* on_drain is pending */
    bool must_accept; /* the listener's on_accept is pending and comes first */
    bool is_finished; /* half-closed: no more writes */
    bool has_sent_fin;
    bool is_remote_close; /* CLOSED by a reset from the peer, which must cross the link first */
    uint64_t begin_ns;    /* CONNECTING: arrival time of the SYN */
    uint64_t deadline_ns; /* CONNECTING and CLOSING */
    uint64_t due_ns;      /* time of the pending on_close, on_drain or on_accept */
    uint64_t probe_ns;    /* next keepalive probe after the peer died silently, or 0 */
    uint64_t last_due_ns; /* latest arrival time of anything sent; preserves stream order */
    int err;
    struct list inbox;
    size_t in_flight; /* bytes in the peer's inbox */
    struct buf out;
    char *target; /* CONNECTING: port or path */
    struct sim_listener *listener;
    char peer_name[NAME_MAX_BYTES];
};

struct sim_listener {
    struct env_listener base;
    struct list_node node;
    struct sim_host *host;
    char *key; /* port, or the path of a unix socket */
    void (*on_accept)(void *arg, struct env_conn *conn);
    void *arg;
    bool is_held;
    char name[NAME_MAX_BYTES];
};

static const struct env_conn_ops end_ops;

static struct sim_end *end_of(struct env_conn *c)
{
    ensure(c->ops == &end_ops);
    return container_of(c, struct sim_end, base);
}

static uint64_t now_of(const struct sim_end *e)
{
    return e->host->sim->now_ns;
}

static bool is_local(const struct sim_end *e)
{
    return e->peer_host == e->host;
}

/* ---- sending ---- */

static uint64_t latency_ns(const struct sim_end *e)
{
    struct sim *s = e->host->sim;
    const struct sim_link *l = &s->links[e->host->number][e->peer_host->number];
    bool is_own = l->latency_max_ns > 0;
    uint64_t min = is_own ? l->latency_min_ns : s->net.latency_min_ns;
    uint64_t max = is_own ? l->latency_max_ns : s->net.latency_max_ns;
    return max > min ? min + prng_below(&s->prng, max - min + 1) : min;
}

/* Returns the arrival time of data that `e` sends now. */
static uint64_t arrival_ns(struct sim_end *e)
{
    uint64_t at = now_of(e) + (is_local(e) || e->peer_host == NULL ? 0 : latency_ns(e));
    e->last_due_ns = at > e->last_due_ns ? at : e->last_due_ns;
    return e->last_due_ns;
}

static void segment_send(struct sim_end *e, const void *data, size_t len, bool is_fin)
{
    struct segment *seg = mem_zalloc(sizeof(*seg));
    seg->due_ns = arrival_ns(e);
    seg->is_fin = is_fin;
    seg->bytes = rcbuf_from(slice_make(data, len));
    e->in_flight += len;
    list_push_back(&e->peer->inbox, &seg->node);
}

static void segment_free(struct segment *seg)
{
    list_remove(&seg->node);
    rcbuf_unref(seg->bytes);
    mem_free(seg);
}

static void inbox_clear(struct sim_end *e)
{
    LIST_FOREACH (&e->inbox, node) {
        struct segment *seg = LIST_ENTRY(node, struct segment, node);
        if (e->peer != NULL) {
            e->peer->in_flight -= seg->bytes->len - seg->off;
        }
        segment_free(seg);
    }
}

/* Schedules on_close(err) for `due_ns` and detaches the peer. */
static void end_set_closed(struct sim_end *e, int err, uint64_t due_ns)
{
    if (e->state == END_CLOSED) {
        return;
    }
    e->state = END_CLOSED;
    e->err = err;
    e->due_ns = due_ns;
    inbox_clear(e);
    buf_clear(&e->out);
    struct sim_end *peer = e->peer;
    if (peer != NULL) {
        peer->peer = NULL;
        e->peer = NULL;
        if (peer->state == END_CLOSING) {
            end_set_closed(peer, 0, arrival_ns(e)); /* its remaining output has no reader */
        }
    }
}

static void fin_send(struct sim_end *e)
{
    if (!e->has_sent_fin && e->peer != NULL) {
        e->has_sent_fin = true;
        segment_send(e, NULL, 0, true);
    }
}

/* Sends as much output as the window allows. Schedules on_drain once the queue is empty. */
static void flush_output(struct sim_end *e)
{
    size_t window = e->host->sim->net.window_bytes;
    window = window == 0 ? WINDOW_DEFAULT : window;
    if (e->peer == NULL || e->out.len == 0 || e->in_flight >= window) {
        return;
    }
    size_t window_left = window - e->in_flight;
    if (window_left < e->out.len && window_left < SEND_MIN_BYTES && e->in_flight > 0) {
        return; /* like TCP, avoid tiny segments while data is in flight */
    }
    size_t n = window_left < e->out.len ? window_left : e->out.len;
    segment_send(e, e->out.data, n, false);
    buf_consume(&e->out, n);
    if (e->out.len > 0) {
        return;
    }
    if (e->is_finished) {
        fin_send(e);
    }
    if (e->state == END_CLOSING) {
        fin_send(e);
        end_set_closed(e, 0, now_of(e));
    } else if (!e->must_drain) {
        e->must_drain = true;
        e->due_ns = now_of(e);
    }
}

static void end_write(struct env_conn *c, const struct slice *parts, size_t count)
{
    struct sim_end *e = end_of(c);
    if ((e->state != END_OPEN && e->state != END_CONNECTING) || e->is_finished) {
        return;
    }
    if (e->state == END_OPEN && e->peer == NULL) {
        end_set_closed(e, ERR_RESET, arrival_ns(e)); /* the peer responds with a reset */
        e->is_remote_close = true;
        return;
    }
    bool had_queue = e->out.len > 0, had_drain = e->must_drain;
    for (size_t i = 0; i < count; i++) {
        buf_append_slice(&e->out, parts[i]);
    }
    if (e->state == END_OPEN) {
        flush_output(e);
        /* A write that never had to queue does not trigger on_drain. */
        e->must_drain = had_queue || had_drain ? e->must_drain : false;
    }
}

static void end_close(struct env_conn *c, uint64_t flush_ms)
{
    struct sim_end *e = end_of(c);
    if (e->state == END_CLOSED && e->is_remote_close) { /* no need to wait for the reset any more */
        e->is_remote_close = false;
        e->due_ns = now_of(e);
    }
    bool ends_flush = e->state == END_CLOSING && flush_ms == 0;
    if (e->state != END_OPEN && e->state != END_CONNECTING && !ends_flush) {
        return;
    }
    if (e->state == END_OPEN && e->out.len > 0 && flush_ms > 0 && e->peer != NULL) {
        e->state = END_CLOSING;
        e->deadline_ns = now_of(e) + flush_ms * 1000000;
        inbox_clear(e);
        if (e->peer != NULL) {
            flush_output(e->peer); /* the peer's window is open again */
        }
        return;
    }
    fin_send(e);
    end_set_closed(e, 0, now_of(e));
}

static void end_finish(struct env_conn *c)
{
    struct sim_end *e = end_of(c);
    e->is_finished = true;
    if (e->state == END_OPEN && e->out.len == 0) {
        fin_send(e);
    }
}

static size_t end_queued(struct env_conn *c)
{
    return end_of(c)->out.len;
}

static size_t end_undelivered(struct env_conn *c)
{
    return end_of(c)->out.len + end_of(c)->in_flight;
}

static void end_read_pause(struct env_conn *c)
{
    end_of(c)->is_paused = true;
}

static void end_read_resume(struct env_conn *c)
{
    end_of(c)->is_paused = false;
}

static const char *end_peer_name(struct env_conn *c)
{
    return end_of(c)->peer_name;
}

static const struct env_conn_ops end_ops = {
    .write = end_write,
    .queued = end_queued,
    .undelivered = end_undelivered,
    .read_pause = end_read_pause,
    .read_resume = end_read_resume,
    .half_close = end_finish,
    .close = end_close,
    .peer_name = end_peer_name,
};

/* ---- ends ---- */

static struct sim_end *end_create(struct sim_host *h, struct sim_host *peer_host)
{
    struct sim_end *e = mem_zalloc(sizeof(*e));
    e->base.ops = &end_ops;
    e->host = h;
    e->peer_host = peer_host;
    list_init(&e->inbox);
    list_push_back(&h->net.conns, &e->node);
    return e;
}

static void end_free(struct sim_end *e)
{
    inbox_clear(e);
    list_remove(&e->node);
    buf_deinit(&e->out);
    mem_free(e->target);
    mem_free(e);
}

/* Sends a reset to the peer. */
static void peer_reset(struct sim_end *e)
{
    struct sim_end *peer = e->peer;
    if (peer != NULL) {
        uint64_t due_ns = arrival_ns(e);
        e->peer = NULL;
        peer->peer = NULL;
        if (peer->state != END_CLOSED) {
            end_set_closed(peer, ERR_RESET, due_ns);
            peer->is_remote_close = true;
        }
    }
}

/* Detaches the peer without notifying it. */
static void peer_orphan(struct sim_end *e)
{
    struct sim_end *peer = e->peer;
    if (peer != NULL) {
        e->peer = NULL;
        peer->peer = NULL;
        peer->probe_ns = now_of(peer) + KEEPALIVE_NS;
        if (peer->state == END_CLOSING) {
            end_set_closed(peer, 0, now_of(peer));
        }
    }
}

/* A rebooted machine resets the unknown connection. One that is off or unreachable does not
 * respond. */
static void keepalive_probe(struct sim_end *e)
{
    const struct sim *s = e->host->sim;
    const struct sim_host *other = e->peer_host;
    bool is_reachable = other == NULL || (!other->is_off && !sim_is_cut(s, e->host, other) &&
                                          !sim_is_cut(s, other, e->host));
    if (is_reachable) {
        end_set_closed(e, ERR_RESET, now_of(e));
    } else {
        e->probe_ns = now_of(e) + KEEPALIVE_NS;
    }
}

void sim_conn_reset(struct env_conn *c)
{
    struct sim_end *e = end_of(c);
    peer_reset(e);
    end_set_closed(e, ERR_RESET, now_of(e));
}

/* ---- addresses ---- */

struct address {
    struct sim_host *host; /* NULL if no host has this name */
    char *key;             /* port or socket path; the caller frees it */
};

static bool is_own_name(const char *name, size_t len)
{
    static const char *const own[] = {"", "0.0.0.0", "127.0.0.1", "localhost", "[::1]", "[::]"};
    for (size_t i = 0; i < ARRAY_LEN(own); i++) {
        if (strlen(own[i]) == len && memcmp(own[i], name, len) == 0) {
            return true;
        }
    }
    return false;
}

static int address_parse(struct sim_host *from, const char *addr, struct address *out)
{
    if (strncmp(addr, "unix:", 5) == 0) {
        const char *path = addr + 5 + (strncmp(addr + 5, "//", 2) == 0 ? 2 : 0);
        *out = (struct address){from, mem_strdup(path)};
        return 0;
    }
    const char *colon = strrchr(addr, ':');
    if (colon == NULL || colon[1] == 0 || strspn(colon + 1, "0123456789") != strlen(colon + 1)) {
        return ERR_INVALID;
    }
    size_t len = (size_t)(colon - addr);
    char *name = mem_strndup(addr, len);
    out->host = is_own_name(name, len) ? from : sim_host_by_name(from->sim, name);
    out->key = mem_strdup(colon + 1);
    mem_free(name);
    return 0;
}

static struct sim_listener *listener_find(struct sim_host *h, const char *key)
{
    LIST_FOREACH (&h->net.listeners, node) {
        struct sim_listener *l = LIST_ENTRY(node, struct sim_listener, node);
        if (strcmp(l->key, key) == 0) {
            return l;
        }
    }
    return NULL;
}

/* ---- listen ---- */

static void listener_free(struct sim_listener *l)
{
    LIST_FOREACH (&l->host->net.conns, node) {
        struct sim_end *e = LIST_ENTRY(node, struct sim_end, node);
        if (e->must_accept && e->listener == l) {
            peer_reset(e);
            end_free(e);
        }
    }
    list_remove(&l->node);
    mem_free(l->key);
    mem_free(l);
}

static void listener_close(struct env_listener *base)
{
    listener_free(container_of(base, struct sim_listener, base));
}

static const char *listener_local_name(struct env_listener *base)
{
    return container_of(base, struct sim_listener, base)->name;
}

static void listener_hold(struct env_listener *base, bool is_held)
{
    container_of(base, struct sim_listener, base)->is_held = is_held;
}

static const struct env_listener_ops listener_ops = {listener_close, listener_local_name,
                                                     listener_hold};

/* Replaces port 0 with a free port. */
static void port_choose(struct sim_host *h, struct address *p)
{
    char port[16];
    if (strcmp(p->key, "0") != 0) {
        return;
    }
    do {
        snprintf(port, sizeof(port), "%u", PORT_FIRST + h->net.next_port++);
    } while (listener_find(h, port) != NULL);
    mem_free(p->key);
    p->key = mem_strdup(port);
}

static int net_listen(struct env_net *n, const char *addr, const struct env_listen_options *opts,
                      void (*on_accept)(void *arg, struct env_conn *conn), void *arg,
                      struct env_listener **out)
{
    struct sim_host *h = container_of(n, struct sim_host, net.base);
    struct address p;
    (void)opts;
    int err = address_parse(h, addr, &p);
    if (err != 0) {
        return err;
    }
    bool is_unix = strncmp(addr, "unix:", 5) == 0;
    if (!is_unix) {
        port_choose(h, &p);
    }
    if (p.host != h || listener_find(h, p.key) != NULL) {
        mem_free(p.key);
        return p.host != h ? ERR_NO_ADDRESS : ERR_EXISTS;
    }
    struct sim_listener *l = mem_zalloc(sizeof(*l));
    l->base.ops = &listener_ops;
    l->host = h;
    l->key = p.key;
    l->on_accept = on_accept;
    l->arg = arg;
    if (is_unix) {
        snprintf(l->name, sizeof(l->name), "%s", p.key);
    } else {
        snprintf(l->name, sizeof(l->name), "%.*s:%s", (int)(strrchr(addr, ':') - addr), addr,
                 p.key);
    }
    list_push_back(&h->net.listeners, &l->node);
    *out = &l->base;
    return 0;
}

/* ---- connect ---- */

static int net_connect(struct env_net *n, const char *addr, uint64_t timeout_ms,
                       const struct env_conn_events *events, void *arg, struct env_conn **out)
{
    struct sim_host *h = container_of(n, struct sim_host, net.base);
    struct address p;
    int err = address_parse(h, addr, &p);
    if (err != 0) {
        return err;
    }
    struct sim_end *e = end_create(h, p.host);
    e->base.events = events;
    e->base.arg = arg;
    e->target = p.key;
    e->deadline_ns = now_of(e) + timeout_ms * 1000000;
    snprintf(e->peer_name, sizeof(e->peer_name), "%s", addr);
    if (h->is_retired) {
        e->peer_host = h;
        end_set_closed(e, ERR_RESET, now_of(e));
    } else if (p.host == NULL) {
        end_set_closed(e, ERR_NOT_FOUND, now_of(e));
    } else {
        e->begin_ns = arrival_ns(e);
    }
    *out = &e->base;
    return 0;
}

/* Handles the arrival of the SYN. */
static void connect_arrives(struct sim_end *e)
{
    struct sim_listener *l = listener_find(e->peer_host, e->target);
    if (l == NULL) {
        end_set_closed(e, ERR_REFUSED, arrival_ns(e));
        return;
    }
    struct sim_end *peer = end_create(e->peer_host, e->host);
    peer->state = END_OPEN;
    peer->peer = e;
    peer->must_accept = true;
    peer->listener = l;
    peer->due_ns = now_of(e);
    bool is_unix = e->target[0] < '0' || e->target[0] > '9';
    snprintf(peer->peer_name, sizeof(peer->peer_name), is_unix ? "@" : "%s:%u", e->host->name,
             PORT_FIRST + e->host->net.next_port++);
    e->peer = peer;
    e->state = END_OPEN;
    e->must_drain = true; /* the first on_drain signals that the connection is established */
    e->due_ns = arrival_ns(e);
}

/* ---- steps ---- */

static const struct segment *inbox_head(const struct sim_end *e)
{
    const struct list_node *first = list_first(&e->inbox);
    return first == NULL ? NULL
                         : container_of((struct list_node *)(uintptr_t)first, struct segment, node);
}

static bool is_inbound_cut(const struct sim_end *e)
{
    return e->peer_host != NULL && sim_is_cut(e->host->sim, e->peer_host, e->host);
}

/* Returns the time of the next event of `e`, or UINT64_MAX. */
static uint64_t end_next_ns(struct sim_end *e)
{
    const struct segment *seg = inbox_head(e);
    if (e->must_accept) {
        return e->host->net.is_accept_failing || e->listener->is_held ? UINT64_MAX : e->due_ns;
    }
    switch (e->state) {
    case END_CLOSED: return e->is_remote_close && is_inbound_cut(e) ? UINT64_MAX : e->due_ns;
    case END_CLOSING: return e->deadline_ns;
    case END_CONNECTING: {
        bool is_cut = is_inbound_cut(e) || sim_is_cut(e->host->sim, e->host, e->peer_host);
        return is_cut || e->deadline_ns < e->begin_ns ? e->deadline_ns : e->begin_ns;
    }
    case END_OPEN:
    default: break;
    }
    uint64_t next = e->must_drain ? e->due_ns : UINT64_MAX;
    if (seg != NULL && !e->is_paused && seg->due_ns < next && !is_inbound_cut(e)) {
        next = seg->due_ns;
    }
    return e->probe_ns != 0 && e->probe_ns < next ? e->probe_ns : next;
}

static void deliver_bytes(struct sim_end *e, struct segment *seg)
{
    const struct sim *s = e->host->sim;
    size_t max = s->net.chunk_max_bytes == 0 ? CHUNK_DEFAULT : s->net.chunk_max_bytes;
    size_t n = seg->bytes->len - seg->off;
    n = n < max ? n : max;
    if (s->net.split && n > 1 && prng_chance(&e->host->sim->prng, 1, 2)) {
        n = 1 + (size_t)prng_below(&e->host->sim->prng, n);
    }
    struct rcbuf *bytes = rcbuf_ref(seg->bytes);
    struct slice chunk = slice_make(bytes->data + seg->off, n);
    seg->off += n;
    if (seg->off == bytes->len) {
        segment_free(seg);
    }
    if (e->peer != NULL) {
        e->peer->in_flight -= n;
        flush_output(e->peer);
    }
    e->base.events->on_data(e->base.arg, chunk);
    rcbuf_unref(bytes);
}

static void deliver(struct sim_end *e)
{
    struct list_node *node = list_first(&e->inbox);
    struct segment *seg = LIST_ENTRY(node, struct segment, node);
    if (!seg->is_fin) {
        deliver_bytes(e, seg);
        return;
    }
    segment_free(seg);
    e->is_eof = true;
    if (e->base.events->on_eof != NULL) {
        e->base.events->on_eof(e->base.arg);
    }
}

static void deliver_accept(struct sim_end *e)
{
    e->must_accept = false;
    e->listener->on_accept(e->listener->arg, &e->base);
    if (e->base.events == NULL && e->state != END_CLOSED) {
        fin_send(e);
        end_set_closed(e, 0, now_of(e));
    }
}

static void deliver_close(struct sim_end *e)
{
    if (e->base.events != NULL) {
        e->base.events->on_close(e->base.arg, e->err);
    }
    end_free(e);
}

static void finish_connect(struct sim_end *e)
{
    bool is_cut = sim_is_cut(e->host->sim, e->host, e->peer_host) ||
                  sim_is_cut(e->host->sim, e->peer_host, e->host);
    if (is_cut || e->begin_ns > now_of(e)) {
        end_set_closed(e, ERR_TIMED_OUT, now_of(e));
    } else {
        connect_arrives(e);
    }
}

static void end_step(struct sim_end *e)
{
    if (e->must_accept) {
        deliver_accept(e);
    } else if (e->state == END_CLOSED) {
        deliver_close(e);
    } else if (e->state == END_CONNECTING) {
        finish_connect(e);
    } else if (e->state == END_CLOSING) {
        buf_clear(&e->out); /* the flush timed out */
        fin_send(e);
        end_set_closed(e, 0, now_of(e));
    } else if (e->probe_ns != 0 && e->probe_ns <= now_of(e)) {
        keepalive_probe(e);
    } else if (e->must_drain && e->due_ns <= now_of(e)) {
        e->must_drain = false;
        if (e->base.events->on_drain != NULL) {
            e->base.events->on_drain(e->base.arg);
        }
        flush_output(e); /* data written while connecting */
        if (e->is_finished && e->state == END_OPEN && e->out.len == 0) {
            fin_send(e);
        }
    } else {
        deliver(e);
    }
}

/* Returns the end with the oldest due event in FIFO order, or a random due one in SEED order. */
static struct sim_end *end_choose(struct sim_host *h)
{
    struct sim_end *chosen = NULL;
    uint64_t first = UINT64_MAX, count = 0;
    LIST_FOREACH (&h->net.conns, node) {
        struct sim_end *e = LIST_ENTRY(node, struct sim_end, node);
        uint64_t at = end_next_ns(e);
        if (at > h->sim->now_ns) {
            continue;
        }
        count++;
        bool is_better =
            h->sim->order == SIM_ORDER_SEED ? prng_below(&h->sim->prng, count) == 0 : at < first;
        if (is_better) {
            chosen = e;
            first = at;
        }
    }
    return chosen;
}

bool sim_net_step(struct sim_host *h)
{
    struct sim_end *e = end_choose(h);
    if (e == NULL) {
        return false;
    }
    end_step(e);
    return true;
}

bool sim_net_is_ready(struct sim_host *h)
{
    return sim_net_next_ns(h) <= h->sim->now_ns;
}

uint64_t sim_net_next_ns(struct sim_host *h)
{
    uint64_t next = UINT64_MAX;
    LIST_FOREACH (&h->net.conns, node) {
        uint64_t at = end_next_ns(LIST_ENTRY(node, struct sim_end, node));
        next = at < next ? at : next;
    }
    return next;
}

/* ---- lifecycle ---- */

static const struct env_net_ops net_ops = {.listen = net_listen, .connect = net_connect};

void sim_net_init(struct sim_host *h)
{
    h->net.base.ops = &net_ops;
    list_init(&h->net.conns);
    list_init(&h->net.listeners);
}

void sim_net_reset(struct sim_host *h)
{
    LIST_FOREACH (&h->net.listeners, node) {
        listener_free(LIST_ENTRY(node, struct sim_listener, node));
    }
    while (!list_is_empty(&h->net.conns)) {
        struct sim_end *e = LIST_ENTRY(list_first(&h->net.conns), struct sim_end, node);
        peer_reset(e);
        end_free(e);
    }
    h->net.is_accept_failing = false;
}

void sim_net_retire(struct sim_host *h, struct sim_host *successor, bool is_power_loss)
{
    LIST_FOREACH (&h->sim->hosts, host_node) {
        struct sim_host *other = LIST_ENTRY(host_node, struct sim_host, node);
        LIST_FOREACH (&other->net.conns, end_node) {
            struct sim_end *e = LIST_ENTRY(end_node, struct sim_end, node);
            if (e->peer_host == h) {
                e->peer_host = other == h ? h : successor;
            }
        }
    }
    LIST_FOREACH (&h->net.conns, node) {
        struct sim_end *e = LIST_ENTRY(node, struct sim_end, node);
        if (is_power_loss) {
            peer_orphan(e);
        } else {
            peer_reset(e);
        }
        if (e->must_accept) {
            end_free(e);
            continue;
        }
        e->must_drain = false;
        e->is_remote_close = false;
        end_set_closed(e, ERR_RESET, now_of(e));
        e->due_ns = now_of(e);
    }
}

void sim_net_detach_host(struct sim_host *h)
{
    LIST_FOREACH (&h->sim->hosts, host_node) {
        struct sim_host *other = LIST_ENTRY(host_node, struct sim_host, node);
        LIST_FOREACH (&other->net.conns, end_node) {
            struct sim_end *e = LIST_ENTRY(end_node, struct sim_end, node);
            if (e->peer_host != h || other == h) {
                continue;
            }
            e->peer_host = NULL;
            if (e->state == END_CONNECTING) {
                end_set_closed(e, ERR_TIMED_OUT, e->deadline_ns);
            }
        }
    }
}

void sim_net_reset_between(struct sim_host *a, struct sim_host *b)
{
    LIST_FOREACH (&a->net.conns, node) {
        struct sim_end *e = LIST_ENTRY(node, struct sim_end, node);
        if (e->peer_host == b && e->state == END_OPEN && !e->must_accept && e->peer != NULL &&
            !e->peer->must_accept) {
            sim_conn_reset(&e->base);
        }
    }
}

void sim_net_accept_fail(struct env *env, bool is_failing)
{
    sim_host_of(env)->net.is_accept_failing = is_failing;
}
