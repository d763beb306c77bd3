/* SPDX-License-Identifier: Apache-2.0
 *
 * cairn_load: the single-threaded gRPC load generator of `make bench`.
 *
 * By default the load is closed-loop: each stream has one request in flight. Latency is measured
 * from the loop iteration that sends a request to the one that reads the end of its response. With
 * --rate the load is open-loop: requests are due at fixed intervals, and latency is measured from
 * the due time. That avoids coordinated omission and shows how a server stall affects independent
 * clients.
 *
 * --watchers adds connections that watch the prefix with prev_kv. Each must receive one event per
 * request, so use it with a workload of single writes.
 *
 * Prints one line of JSON, and with --progress another one before it for every second. Exits with 1
 * if any response was an error or failed validation.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <time.h>

#include "load_conn.h"
#include "load_count.h"
#include "load_hist.h"
#include "load_op.h"
#include "load_util.h"

/* Upper bound for the size difference between requests of one workload, in bytes. */
enum { REQUEST_SIZE_MARGIN = 64 };

enum { ENDPOINTS_MAX = 16, CONNECTIONS_MAX = 1024, EVENTS_MAX = 64, POLL_TIMEOUT_NS = 1000000000 };

enum { WATCHERS_MAX = 64, NS_PER_S = 1000000000 };

/* Fields of a WatchResponse. */
enum { FIELD_CREATED = 3, FIELD_CANCELED = 4, FIELD_EVENTS = 11 };

struct load {
    const struct load_op *op;
    struct load_ops ops;
    struct load_conn *conns; /* `connections` for the requests, then one per watcher */
    char *endpoints[ENDPOINTS_MAX];
    unsigned endpoint_count;
    unsigned connections;
    unsigned streams;
    unsigned watchers;
    double secs;
    uint64_t count; /* requests to send; 0 to run for `secs` */
    double rate;    /* requests per second; 0 for a closed loop */
    uint64_t seed;
    uint64_t started;
    uint64_t done;
    uint64_t errors;
    uint64_t in_flight;
    size_t request_bytes; /* size of the largest request so far */
    uint64_t begin_ns;
    uint64_t now_ns;
    uint64_t stop_ns;
    char last_error[sizeof(((struct load_conn *)0)->grpc_message)];
    int epoll_fd;
    const char *ca, *cert, *key; /* `ca` is NULL without TLS */
    struct load_hist hist;
    struct load_count watch_counts[WATCHERS_MAX];
    bool shows_progress;
    uint64_t progress_ns;           /* time of the last progress line */
    struct load_hist progress_hist; /* latencies since then */
};

/* ---- watchers ---- */

/* Returns how often the watcher that has received it least has received a field. */
static uint64_t watched_min(const struct load *l, unsigned field)
{
    uint64_t min = UINT64_MAX;
    for (unsigned i = 0; i < l->watchers; i++) {
        min = u64_min(min, l->watch_counts[i].fields[field]);
    }
    return min;
}

/* Returns the number of acknowledged writes whose event the slowest watcher lacks. */
static uint64_t watch_lag(const struct load *l)
{
    uint64_t written = l->done - l->errors;
    return written - u64_min(written, watched_min(l, FIELD_EVENTS));
}

static void on_watch_data(struct load_conn *c, struct load_slot *s, struct slice data)
{
    struct load *l = c->arg;
    struct load_count *n = &l->watch_counts[s->number];
    load_count_feed(n, data);
    if (n->fields[FIELD_CANCELED] > 0 || n->fields[FIELD_EVENTS] > l->started) {
        load_die("a watch was canceled or received too many events: %" PRIu64 " for %" PRIu64
                 " requests",
                 n->fields[FIELD_EVENTS], l->started);
    }
}

static void on_watch_end(struct load_conn *c, struct load_slot *s)
{
    (void)s;
    load_die("a watch stream ended: %s", c->grpc_message);
}

/* ---- requests ---- */

static bool is_finished(const struct load *l)
{
    return l->count != 0 ? l->started >= l->count : l->now_ns >= l->stop_ns;
}

/* Returns the time at which the next request is due. */
static uint64_t due_ns(const struct load *l)
{
    return l->rate > 0 ? l->begin_ns + (uint64_t)((double)l->started * 1e9 / l->rate) : l->now_ns;
}

static bool is_due(const struct load *l)
{
    return !is_finished(l) && due_ns(l) <= l->now_ns;
}

static void start_one(struct load *l, struct load_conn *c, struct load_slot *s)
{
    buf_clear(&l->ops.message);
    unsigned path = l->op->build(&l->ops, s);
    struct slice message = buf_slice(&l->ops.message);
    if (message.len > LOAD_REQUEST_BYTES_MAX) {
        load_die("a request of %zu bytes is too large for one frame", message.len);
    }
    l->request_bytes = message.len > l->request_bytes ? message.len : l->request_bytes;
    s->sent_ns = due_ns(l);
    load_conn_send(c, s, path, message);
    l->started++;
    l->in_flight++;
}

/* Returns false if the connection's send window is exhausted. The stream then stays idle. */
static bool may_start(const struct load *l, const struct load_conn *c)
{
    return load_conn_may_send(c, l->request_bytes + REQUEST_SIZE_MARGIN);
}

static void start_idle(struct load *l, struct load_conn *c)
{
    for (unsigned k = 0; k < c->slot_count && is_due(l) && may_start(l, c); k++) {
        if (c->slots[k].stream == 0) {
            start_one(l, c, &c->slots[k]);
            c->open_count++;
        }
    }
}

static void on_reply(struct load_conn *c, struct load_slot *s)
{
    struct load *l = c->arg;
    l->in_flight--;
    l->done++;
    load_hist_add(&l->hist, l->now_ns - s->sent_ns);
    load_hist_add(&l->progress_hist, l->now_ns - s->sent_ns);
    bool is_valid = s->is_ok && (l->op->check == NULL || l->op->check(&l->ops, s));
    if (!is_valid) {
        l->errors++;
        (void)snprintf(l->last_error, sizeof(l->last_error), "%s",
                       s->is_ok ? "unexpected response (do the keys exist? run --op fill first)"
                                : c->grpc_message);
    }
    if (is_due(l) && may_start(l, c)) {
        start_one(l, c, s);
    } else {
        c->open_count--;
    }
}

/* ---- event loop ---- */

static void open_watcher(struct load *l, unsigned number, SSL_CTX *tls)
{
    struct load_conn *c = &l->conns[l->connections + number];
    *c = (struct load_conn){
        .paths = load_op_paths, .on_reply = on_watch_end, .on_data = on_watch_data, .arg = l};
    load_conn_open(c, l->endpoints[number % l->endpoint_count], tls, 1, number);
    load_conn_watch(c, l->epoll_fd, EPOLL_CTL_ADD, false);
    load_conn_open_stream(c, &c->slots[0], load_op_build_watch(&l->ops));
    load_conn_send_more(c, &c->slots[0], buf_slice(&l->ops.message));
    c->open_count = 1;
    load_conn_push(c, l->epoll_fd, false);
}

static void open_all(struct load *l)
{
    l->conns = mem_zalloc((l->connections + l->watchers) * sizeof(l->conns[0]));
    SSL_CTX *tls = l->ca != NULL ? load_tls_create(l->ca, l->cert, l->key) : NULL;
    for (unsigned i = 0; i < l->connections; i++) {
        struct load_conn *c = &l->conns[i];
        c->paths = load_op_paths;
        c->on_reply = on_reply;
        c->arg = l;
        load_conn_open(c, l->endpoints[i % l->endpoint_count], tls, l->streams, i * l->streams);
        load_conn_watch(c, l->epoll_fd, EPOLL_CTL_ADD, false);
    }
    for (unsigned i = 0; i < l->watchers; i++) {
        open_watcher(l, i, tls);
    }
    SSL_CTX_free(tls); /* the connections keep their own references */
}

static void begin_all(struct load *l)
{
    l->begin_ns = l->progress_ns = l->now_ns = load_clock_ns(CLOCK_MONOTONIC);
    l->stop_ns = l->begin_ns + (uint64_t)(l->secs * 1e9);
    for (unsigned i = 0; i < l->connections; i++) {
        struct load_conn *c = &l->conns[i];
        start_idle(l, c);
        load_conn_push(c, l->epoll_fd, false);
    }
}

static int wait_for_events(const struct load *l, struct epoll_event *events)
{
    uint64_t now = load_clock_ns(CLOCK_MONOTONIC), due = due_ns(l);
    bool has_idle_stream = l->in_flight < (uint64_t)l->connections * l->streams;
    uint64_t ns = l->rate > 0 && !is_finished(l) && has_idle_stream ? (due > now ? due - now : 0)
                                                                    : POLL_TIMEOUT_NS;
    const struct timespec t = {(time_t)(ns / 1000000000), (long)(ns % 1000000000)};
    int n = epoll_pwait2(l->epoll_fd, events, EVENTS_MAX, &t, NULL);
    if (n < 0 && errno != EINTR) {
        load_die("epoll_pwait2: %m");
    }
    return n;
}

/* Sends the requests that have become due, starting at a rotating connection. */
static void start_due(struct load *l)
{
    unsigned first = (unsigned)(l->started % l->connections);
    for (unsigned i = 0; i < l->connections && is_due(l); i++) {
        struct load_conn *c = &l->conns[(first + i) % l->connections];
        start_idle(l, c);
        load_conn_push(c, l->epoll_fd, false);
    }
}

static void poll_once(struct load *l)
{
    struct epoll_event events[EVENTS_MAX];
    int n = wait_for_events(l, events);
    l->now_ns = load_clock_ns(CLOCK_MONOTONIC);
    for (int i = 0; i < n; i++) {
        struct load_conn *c = events[i].data.ptr;
        load_conn_read(c);
        if (c->open_count < c->slot_count) {
            start_idle(l, c);
        }
        load_conn_push(c, l->epoll_fd, (events[i].events & EPOLLOUT) != 0);
    }
}

static void report_progress(struct load *l)
{
    struct load_hist *h = &l->progress_hist;
    printf("{\"secs\": %.3f, \"ops\": %" PRIu64 ", \"errors\": %" PRIu64 ", \"p50_us\": %.1f,"
           " \"p99_us\": %.1f, \"max_us\": %.1f, \"watch_lag\": %" PRIu64 "}\n",
           (double)(l->now_ns - l->begin_ns) / 1e9, l->done, l->errors,
           (double)load_hist_quantile(h, 0.5) / 1e3, (double)load_hist_quantile(h, 0.99) / 1e3,
           (double)h->max / 1e3, watch_lag(l));
    (void)fflush(stdout);
    memset(h, 0, sizeof(*h));
    l->progress_ns = l->now_ns;
}

static void run(struct load *l)
{
    while (watched_min(l, FIELD_CREATED) == 0) {
        poll_once(l); /* sends no request, because stop_ns is still 0 */
    }
    begin_all(l);
    while (l->in_flight > 0 || (l->rate > 0 && !is_finished(l)) || watch_lag(l) > 0) {
        poll_once(l);
        if (l->rate > 0) {
            start_due(l);
        }
        if (l->shows_progress && l->now_ns >= l->progress_ns + NS_PER_S) {
            report_progress(l);
        }
    }
}

static void report(const struct load *l)
{
    double secs = (double)(l->now_ns - l->begin_ns) / 1e9, n = (double)l->done;
    const struct load_hist *h = &l->hist;
    printf(
        "{\"op\": \"%s\", \"ops\": %" PRIu64 ", \"errors\": %" PRIu64
        ", \"secs\": %.4f, \"rate\": %.1f, \"mean_us\": %.1f, \"p50_us\": %.1f, \"p99_us\": %.1f,"
        " \"p999_us\": %.1f, \"max_us\": %.1f, \"load_cpu_us\": %.3f}\n",
        l->op->name, l->done, l->errors, secs, n / secs, (double)h->sum / n / 1e3,
        (double)load_hist_quantile(h, 0.5) / 1e3, (double)load_hist_quantile(h, 0.99) / 1e3,
        (double)load_hist_quantile(h, 0.999) / 1e3, (double)h->max / 1e3,
        (double)load_clock_ns(CLOCK_PROCESS_CPUTIME_ID) / n / 1e3);
    if (l->errors > 0) {
        (void)fprintf(stderr, "load: %" PRIu64 " answers were wrong; the last: %s\n", l->errors,
                      l->last_error);
    }
}

/* ---- options ---- */

static void endpoints_parse(struct load *l, char *text)
{
    for (char *at = strtok(text, ","); at != NULL; at = strtok(NULL, ",")) {
        if (l->endpoint_count == ENDPOINTS_MAX) {
            load_die("more than %d endpoints", ENDPOINTS_MAX);
        }
        l->endpoints[l->endpoint_count++] = at;
    }
}

static const char usage[] =
    "usage: cairn_load --endpoints 127.0.0.1:2379[,...] --op OP [--connections 20] [--streams 20]\n"
    "         [--secs 2 [--rate N] | --count N] [--keys 10000] [--value 256] [--prefix key/]\n"
    "         [--limit 1000] [--batch 50] [--first 0] [--seed 1] [--watchers 0] [--progress]\n"
    "         [--cacert FILE [--cert FILE --key FILE]]\n"
    "Generates load on etcd or Cairn, checks every response, and prints JSON.\n"
    "Reads and deletes need existing keys: run --op fill --count KEYS/BATCH first.\n"
    "kube creates KEYS leases and KEYS pods, which must not exist, and then updates them.\n"
    "OP:";

_Noreturn static void help(void)
{
    printf("%s", usage);
    for (size_t i = 0; load_op_at(i) != NULL; i++) {
        printf(" %s", load_op_at(i)->name);
    }
    printf("\n");
    exit(0);
}

static const struct option options[] = {
    {"endpoints", required_argument, NULL, 'e'},
    {"op", required_argument, NULL, 'o'},
    {"connections", required_argument, NULL, 'c'},
    {"streams", required_argument, NULL, 'm'},
    {"secs", required_argument, NULL, 's'},
    {"count", required_argument, NULL, 'n'},
    {"rate", required_argument, NULL, 'R'},
    {"keys", required_argument, NULL, 'k'},
    {"value", required_argument, NULL, 'v'},
    {"prefix", required_argument, NULL, 'p'},
    {"limit", required_argument, NULL, 'l'},
    {"batch", required_argument, NULL, 'b'},
    {"first", required_argument, NULL, 'f'},
    {"seed", required_argument, NULL, 'r'},
    {"watchers", required_argument, NULL, 'w'},
    {"progress", no_argument, NULL, 'P'},
    {"cacert", required_argument, NULL, 'A'},
    {"cert", required_argument, NULL, 'C'},
    {"key", required_argument, NULL, 'K'},
    {"help", no_argument, NULL, 'h'},
    {NULL, 0, NULL, 0},
};

static void option_set(struct load *l, int which, char *text)
{
    uint64_t number = strtoull(text, NULL, 10);
    switch (which) {
    case 'e': endpoints_parse(l, text); break;
    case 'o': l->op = load_op_find(text); break;
    case 'c': l->connections = (unsigned)number; break;
    case 'm': l->streams = (unsigned)number; break;
    case 's': l->secs = strtod(text, NULL); break;
    case 'n': l->count = number; break;
    case 'R': l->rate = strtod(text, NULL); break;
    case 'k': l->ops.keys = number; break;
    case 'v': l->ops.value_bytes = number; break;
    case 'p': l->ops.prefix = text; break;
    case 'l': l->ops.limit = number; break;
    case 'b': l->ops.batch = number; break;
    case 'f': l->ops.next = number; break;
    case 'r': l->seed = number; break;
    case 'w': l->watchers = (unsigned)number; break;
    case 'P': l->shows_progress = true; break;
    case 'A': l->ca = text; break;
    case 'C': l->cert = text; break;
    case 'K': l->key = text; break;
    case 'h': help();
    default: load_die("--help lists the options");
    }
}

static void options_parse(struct load *l, int argc, char **argv)
{
    for (int which; (which = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        option_set(l, which, optarg != NULL ? optarg : argv[0]);
    }
    if (l->op == NULL || l->endpoint_count == 0) {
        load_die("--endpoints and a valid --op are required; see --help");
    }
    if (l->ops.keys == 0 || !(l->secs > 0)) {
        load_die("--keys and --secs must be greater than 0");
    }
    if (l->connections == 0 || l->connections > CONNECTIONS_MAX || l->streams == 0 ||
        l->streams > LOAD_STREAMS_MAX) {
        load_die("--connections is 1 to %d, --streams 1 to %d", CONNECTIONS_MAX, LOAD_STREAMS_MAX);
    }
    if (l->watchers > 0 && (l->watchers > WATCHERS_MAX || l->count != 0 || l->ops.prefix[0] == 0)) {
        load_die("--watchers is at most %d, and needs --secs and a prefix", WATCHERS_MAX);
    }
    if (l->op == load_op_find("kube") && l->ops.keys < (uint64_t)l->connections * l->streams) {
        load_die("kube needs at least one key per stream");
    }
}

int main(int argc, char **argv)
{
    static struct load l; /* the histogram is too large for the stack */
    l.connections = l.streams = 20;
    l.secs = 2;
    l.seed = 1;
    l.ops = (struct load_ops){
        .prefix = "key/", .keys = 10000, .limit = 1000, .batch = 50, .value_bytes = 256};
    options_parse(&l, argc, argv);
    load_ops_init(&l.ops, l.op, l.seed);
    l.epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    open_all(&l);
    run(&l);
    report(&l);
    for (unsigned i = 0; i < l.connections + l.watchers; i++) {
        load_conn_close(&l.conns[i]);
    }
    mem_free(l.conns);
    load_ops_deinit(&l.ops);
    return l.errors > 0;
}
