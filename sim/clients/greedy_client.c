/* SPDX-License-Identifier: Apache-2.0
 *
 * An abusive client that holds connections, streams and watches and never finishes them.
 *
 * It writes raw HTTP/2 frames, because the client library cannot misbehave this way. All other
 * checks (state_checker.c, client.c, watch_client.c) must still pass, and the other clients must
 * make progress in the end.
 */
#include "base/bytes.h"
#include "sim/run.h"

enum {
    CONNS_MAX = 12,
    CONNECT_MS = 2000,
    STREAMS_MAX = 300,
    WATCHES_MAX = 200,
    PAUSE_MAX_MS = 3000,
    END_HEADERS = 4,
    END_STREAM = 1,
};

enum frame_type { FRAME_DATA, FRAME_HEADERS, FRAME_SETTINGS = 4 };

enum kind {
    GREEDY_SILENT,        /* connections that send nothing */
    GREEDY_STREAMS,       /* requests that send only headers */
    GREEDY_PARTIAL_PUTS,  /* puts with an incomplete message */
    GREEDY_UNREAD_RANGES, /* range requests with a zero receive window */
    GREEDY_WATCHES,       /* watches of all keys from revision 1, never read */
    GREEDY_KINDS,
};

struct greedy_conn {
    struct run_greedy *client;
    struct env_conn *conn; /* NULL if closed */
    bool is_up;
};

struct run_greedy {
    struct run *run;
    struct env *env;
    struct env_timer think;
    struct greedy_conn conns[CONNS_MAX];
    struct buf out;
};

/* ---- frames ---- */

static void frame(struct buf *out, enum frame_type type, uint8_t flags, uint32_t stream,
                  struct slice payload)
{
    uint8_t head[10];
    /* the length has 24 bits, so head[0] is not sent */
    store_be32(head, (uint32_t)payload.len);
    head[4] = (uint8_t)type;
    head[5] = flags;
    store_be32(head + 6, stream);
    buf_append(out, head + 1, sizeof(head) - 1);
    buf_append_slice(out, payload);
}

static void header(struct buf *block, const char *name, const char *value)
{
    buf_append_byte(block, 0); /* HPACK literal; name and value are shorter than 127 bytes */
    buf_append_byte(block, (uint8_t)strlen(name));
    buf_append_cstr(block, name);
    buf_append_byte(block, (uint8_t)strlen(value));
    buf_append_cstr(block, value);
}

static void request(struct buf *out, uint32_t stream, const char *path)
{
    struct buf block = BUF_INIT;
    header(&block, ":method", "POST");
    header(&block, ":scheme", "http");
    header(&block, ":path", path);
    header(&block, ":authority", "g");
    header(&block, "content-type", "application/grpc");
    header(&block, "te", "trailers");
    frame(out, FRAME_HEADERS, END_HEADERS, stream, buf_slice(&block));
    buf_deinit(&block);
}

/* Appends a DATA frame with a gRPC message whose prefix announces `declared_len` bytes. */
static void message(struct buf *out, uint32_t stream, uint8_t flags, struct slice bytes,
                    size_t declared_len)
{
    struct buf b = BUF_INIT;
    uint8_t head[5] = {0};
    store_be32(head + 1, (uint32_t)declared_len);
    buf_append(&b, head, sizeof(head));
    buf_append_slice(&b, bytes);
    frame(out, FRAME_DATA, flags, stream, buf_slice(&b));
    buf_deinit(&b);
}

/* ---- abuse patterns ---- */

static const uint8_t range_all[] = {0x0a, 1, 0, 0x12, 1, 0}; /* key, range_end */
static const uint8_t watch_all[] = {0x0a, 8, 0x0a, 1, 0, 0x12, 1, 0, 0x18, 1};

static void misbehave(struct greedy_conn *c, enum kind kind)
{
    struct run *r = c->client->run;
    struct buf *out = &c->client->out;
    uint32_t count = (uint32_t)run_draw(r, 1, STREAMS_MAX);
    buf_clear(out);
    buf_append_cstr(out, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    frame(out, FRAME_SETTINGS, 0, 0, SLICE_LIT("\0\4\0\0\0\0")); /* initial window size 0 */
    for (uint32_t id = 1; id < 2 * count && kind != GREEDY_WATCHES; id += 2) {
        request(out, id,
                kind == GREEDY_PARTIAL_PUTS ? "/etcdserverpb.KV/Put" : "/etcdserverpb.KV/Range");
        if (kind == GREEDY_PARTIAL_PUTS) {
            message(out, id, 0, slice_make(range_all, 3), 60000);
        } else if (kind == GREEDY_UNREAD_RANGES) {
            message(out, id, END_STREAM, slice_make(range_all, sizeof(range_all)),
                    sizeof(range_all));
        }
    }
    if (kind == GREEDY_WATCHES) {
        request(out, 1, "/etcdserverpb.Watch/Watch");
        for (uint64_t i = run_draw(r, 1, WATCHES_MAX); i > 0; i--) {
            message(out, 1, 0, slice_make(watch_all, sizeof(watch_all)), sizeof(watch_all));
        }
    }
    struct slice bytes = buf_slice(out);
    c->conn->ops->write(c->conn, &bytes, 1);
    if (run_chance(r, 50)) {
        c->conn->ops->read_pause(c->conn);
    }
}

/* ---- connections ---- */

static void on_data(void *arg, struct slice bytes)
{
    (void)arg;
    (void)bytes;
}

static void on_eof(void *arg)
{
    struct greedy_conn *c = arg;
    c->conn->ops->close(c->conn, 0);
}

static void on_drain(void *arg)
{
    struct greedy_conn *c = arg;
    if (!c->is_up) {
        enum kind kind = (enum kind)run_draw(c->client->run, 0, GREEDY_KINDS - 1);
        c->is_up = true;
        if (kind != GREEDY_SILENT) {
            misbehave(c, kind);
        }
    }
}

static void on_close(void *arg, int err)
{
    (void)err;
    struct greedy_conn *c = arg;
    c->conn = NULL;
    c->is_up = false;
}

static const struct env_conn_events events = {on_data, on_eof, on_drain, on_close};

static void conn_open(struct greedy_conn *c)
{
    struct run *r = c->client->run;
    const struct run_slot *s = &r->slots[prng_below(&r->prng, r->slot_count)];
    char addr[16];
    (void)snprintf(addr, sizeof(addr), "%s:%d", s->name, SIM_CLIENT_PORT);
    struct env_net *net = c->client->env->net;
    if (!s->is_used || net->ops->connect(net, addr, CONNECT_MS, &events, c, &c->conn) != 0) {
        c->conn = NULL;
    }
}

static void on_think(struct env_timer *t)
{
    struct run_greedy *g = container_of(t, struct run_greedy, think);
    struct run *r = g->run;
    for (int i = 0; i < CONNS_MAX; i++) {
        struct greedy_conn *c = &g->conns[i];
        if (c->conn == NULL && !r->is_quiet) {
            conn_open(c);
        } else if (c->conn != NULL && c->is_up && (r->is_quiet || run_chance(r, 20))) {
            c->conn->ops->close(c->conn, 0);
        }
    }
    g->env->exec->ops->timer_start(g->env->exec, &g->think, run_draw(r, 1, PAUSE_MAX_MS));
}

/* ---- lifecycle ---- */

struct run_greedy *greedy_start(struct run *r, unsigned number)
{
    char name[16];
    struct run_greedy *g = mem_zalloc(sizeof(*g));
    (void)snprintf(name, sizeof(name), "g%u", number);
    g->run = r;
    g->env = sim_host_env(sim_host_add(r->sim, name));
    g->think.fire = on_think;
    for (int i = 0; i < CONNS_MAX; i++) {
        g->conns[i].client = g;
    }
    g->env->exec->ops->timer_start(g->env->exec, &g->think, 1);
    return g;
}

static void ignore_event(void *arg)
{
    (void)arg;
}

static void ignore_close(void *arg, int err)
{
    (void)arg;
    (void)err;
}

static const struct env_conn_events ignored_events = {on_data, ignore_event, ignore_event,
                                                      ignore_close};

void greedy_free(struct run_greedy *g)
{
    g->env->exec->ops->timer_stop(g->env->exec, &g->think);
    for (int i = 0; i < CONNS_MAX; i++) {
        struct env_conn *conn = g->conns[i].conn;
        if (conn != NULL) {
            conn->events = &ignored_events;
            conn->ops->close(conn, 0);
        }
    }
    buf_deinit(&g->out);
    mem_free(g);
}
