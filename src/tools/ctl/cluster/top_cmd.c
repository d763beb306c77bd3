/* SPDX-License-Identifier: Apache-2.0
 *
 * The `top` command: polls the members' usage counters and shows the rates. Not available as
 * etcdctl.
 *
 * On a terminal, it redraws the screen after each interval until it is interrupted. In a pipe or
 * with JSON output, it reports one interval.
 */
#include "ctl/ctl.h"
#include "ctl/cluster/top.h"
#include "os/os.h"
#include "ctl/cluster/commands.h"
#include "ctl/backup/source_flag.h"

enum {
    INTERVAL_MS_MIN = 100,
    LARGEST_MAX = 64, /* largest prefixes requested */
    PIPE_ROWS = 10,
    PIPE_COLUMNS = 100,
    TABLES = 7,
    TABLE_LINES = 2, /* lines per table besides its rows */
};

#define CLEAR_SCREEN "\x1b[H\x1b[2J"

/* One member and its last two samples. */
struct polled_member {
    const char *endpoint;
    struct client *client;
    struct arena arenas[2];
    Cairnpb__TopResponse samples[2];
};

struct poller {
    struct ctl *c;
    struct polled_member *members;
    size_t count;
    unsigned round; /* its lowest bit is the index of the newest sample */
    enum top_order order;
    struct buf body;
};

static int take_sample(struct poller *w, struct polled_member *m)
{
    struct ctl *c = w->c;
    struct buf reply = BUF_INIT;
    struct arena *a = &m->arenas[w->round & 1];
    int rc = ctl_rpc(c, m->client, "/cairnpb.Top/Look", CTL_RETRYABLE, buf_slice(&w->body), &reply);
    if (rc != 0 && c->error.code == GRPC_UNIMPLEMENTED) {
        rc = cli_fail(&c->fail, rc,
                      "%s does not support top: it runs etcd or an older Cairn. Use --endpoints to "
                      "select other members.",
                      m->endpoint);
    }
    arena_reset(a);
    if (rc == 0) {
        int err = wire_pb_unpack(&cairnpb__top_response__descriptor, buf_slice(&reply), a,
                                 &m->samples[w->round & 1].base);
        rc = err == 0 ? 0 : ctl_bad_reply(c, err);
    }
    buf_deinit(&reply);
    return rc;
}

static int sample_all(struct poller *w)
{
    int rc = 0;
    w->round++;
    for (size_t i = 0; rc == 0 && i < w->count; i++) {
        rc = take_sample(w, &w->members[i]);
    }
    return rc;
}

static bool order_of(struct slice name, enum top_order *out)
{
    if (slice_equal_cstr(name, "requests")) {
        *out = TOP_BY_REQUESTS;
    } else if (slice_equal_cstr(name, "in")) {
        *out = TOP_BY_RECEIVED;
    } else if (slice_equal_cstr(name, "out")) {
        *out = TOP_BY_SENT;
    } else {
        *out = TOP_BY_CPU;
    }
    return *out != TOP_BY_CPU || slice_equal_cstr(name, "cpu");
}

/* Returns the rows per table with which all tables fit on the screen. */
static size_t rows_for(const struct poller *w, unsigned lines)
{
    size_t rest = w->count + TABLES * TABLE_LINES + 1;
    size_t rows = lines > rest ? (lines - rest) / TABLES : 0;
    return rows > 0 ? rows : 1;
}

static void show(const struct poller *w, bool is_live)
{
    struct ctl *c = w->c;
    struct top t;
    unsigned columns = PIPE_COLUMNS, lines = 0;
    size_t rows = (size_t)cli_number(c->cli, "rows");
    top_init(&t);
    for (size_t i = 0; i < w->count; i++) {
        const struct polled_member *m = &w->members[i];
        top_add(&t, m->endpoint, &m->samples[~w->round & 1], &m->samples[w->round & 1]);
    }
    top_sort(&t, w->order);
    bool has_size = is_live && os_tty_size(OS_STDOUT, &columns, &lines);
    if (has_size && !cli_is_changed(c->cli, "rows")) {
        rows = rows_for(w, lines);
    }
    buf_append_cstr(&c->out, is_live ? CLEAR_SCREEN : "");
    if (c->printer.format == PRINT_JSON) {
        top_print_json(&t, &c->out);
    } else {
        top_print(&t, columns, rows, &c->out);
    }
    top_deinit(&t);
}

static int poll_loop(struct poller *w)
{
    struct ctl *c = w->c;
    bool is_live = c->printer.format == PRINT_SIMPLE && os_is_tty(OS_STDOUT);
    uint64_t ms = (uint64_t)cli_number(c->cli, "interval") / 1000000;
    int rc = sample_all(w);
    do {
        if (rc == 0) {
            ctl_sleep(c, ms);
            rc = sample_all(w);
        }
        if (rc == 0) {
            show(w, is_live);
            ctl_flush(c);
        }
    } while (rc == 0 && is_live);
    return rc;
}

static int connect_all(struct poller *w, const struct slice *endpoints, size_t count)
{
    struct ctl *c = w->c;
    int rc = 0;
    w->members = arena_zalloc(&c->cli->arena, (count + 1) * sizeof(*w->members));
    for (; rc == 0 && w->count < count; w->count++) {
        struct polled_member *m = &w->members[w->count];
        m->endpoint = ctl_cstr(c, endpoints[w->count]);
        arena_init(&m->arenas[0], 0);
        arena_init(&m->arenas[1], 0);
        rc = ctl_connect_to(c, &endpoints[w->count], 1, &m->client);
        m->client = rc == 0 ? m->client : NULL;
    }
    return rc;
}

/* Returns the rows in the CLI's arena. */
static Cairnpb__TopSize **largest_of(struct ctl *c, const struct source *s, enum mvcc_grouping by,
                                     size_t *out_count)
{
    struct mvcc_usage largest[MVCC_LARGEST_MAX];
    struct buf names = BUF_INIT;
    Cairnpb__TopSize **rows =
        arena_alloc(&c->cli->arena, MVCC_LARGEST_MAX * sizeof(Cairnpb__TopSize *));
    *out_count = mvcc_largest(mvcc_offline_store(s->reader), by, &names, largest, MVCC_LARGEST_MAX);
    for (size_t i = 0; i < *out_count; i++) {
        const struct mvcc_usage *u = &largest[i];
        rows[i] = arena_alloc(&c->cli->arena, sizeof(*rows[i]));
        *rows[i] = (Cairnpb__TopSize){.prefix = {u->name.len, (uint8_t *)ctl_cstr(c, u->name)},
                                      .keys = u->keys,
                                      .bytes = u->bytes,
                                      .stored_bytes = u->stored_bytes};
    }
    buf_deinit(&names);
    return rows;
}

static int source_show(struct ctl *c, const struct source *s)
{
    Cairnpb__TopResponse sizes = CAIRNPB__TOP_RESPONSE__INIT;
    const struct top t = {.sizes = &sizes};
    sizes.sizes = largest_of(c, s, MVCC_BY_PREFIX, &sizes.n_sizes);
    sizes.namespaces = largest_of(c, s, MVCC_BY_NAMESPACE, &sizes.n_namespaces);
    sizes.keys = largest_of(c, s, MVCC_BY_KEY, &sizes.n_keys);
    if (c->printer.format == PRINT_JSON) {
        top_print_json(&t, &c->out);
        return 0;
    }
    if (c->printer.format != PRINT_SIMPLE) {
        return ctl_print_status(c, ERR_UNSUPPORTED);
    }
    top_print_sizes(&sizes, PIPE_COLUMNS, (size_t)cli_number(c->cli, "rows"), &c->out);
    return 0;
}

static int check_flags(struct ctl *c, enum top_order *out_order)
{
    int rc = ctl_require_args(c, 0, "top command accepts no arguments");
    if (rc == 0 && cli_number(c->cli, "interval") < INTERVAL_MS_MIN * INT64_C(1000000)) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS, "--interval must be at least 100ms");
    }
    if (rc == 0 && cli_number(c->cli, "rows") < 1) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS, "--rows must be at least 1");
    }
    if (!order_of(cli_text(c->cli, "sort"), out_order) && rc == 0) {
        rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS, "--sort must be cpu, requests, in or out");
    }
    return rc;
}

int ctl_run_top(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct poller w = {.c = c, .body = BUF_INIT};
    struct slice *endpoints;
    size_t count;
    int rc = check_flags(c, &w.order);
    if (rc != 0) {
        return rc;
    }
    struct source source = {0};
    rc = ctl_source_open(c, &source);
    bool has_source = source.reader != NULL;
    if (rc == 0 && has_source) {
        rc = source_show(c, &source);
    }
    source_close(&source);
    if (rc != 0 || has_source) {
        return rc;
    }
    rc = ctl_endpoints(c, &endpoints, &count);
    if (rc == 0 && c->printer.format != PRINT_SIMPLE && c->printer.format != PRINT_JSON) {
        rc = ctl_print_status(c, ERR_UNSUPPORTED);
    }
    if (rc != 0) {
        return rc;
    }
    wire_append_u64(&w.body, 1, LARGEST_MAX);
    rc = connect_all(&w, endpoints, count);
    if (rc == 0) {
        rc = poll_loop(&w);
    }
    for (size_t i = 0; i < w.count; i++) {
        if (w.members[i].client != NULL) {
            client_destroy(w.members[i].client);
        }
        arena_deinit(&w.members[i].arenas[0]);
        arena_deinit(&w.members[i].arenas[1]);
    }
    buf_deinit(&w.body);
    return rc;
}
