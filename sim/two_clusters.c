/* SPDX-License-Identifier: Apache-2.0
 *
 * Simulates an administrator's mistakes with two clusters, production and staging, that share a
 * network and use --join.
 *
 *     two_clusters [--seed 1] [--count 1000] [--log]
 *
 * A run creates both clusters and plays two accidents, while machines crash at random. Each
 * accident ends with its correction, after which both clusters must recover.
 *
 * Invariants, checked after every step:
 * - T1: The serving machines of one list belong to one cluster.
 * - T2: No machine serves the other cluster's data, or data that is older than the backup.
 * - T3: No two machines run the same member, and no member stops unless it was replaced.
 */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/limits.h"
#include "base/log.h"
#include "core/components.h"
#include "mvcc/mvcc.h"
#include "sim/bucket.h"
#include "sim/disk.h"
#include "sim/machine.h"

enum { SIZE = 3, MACHINES = 2 * SIZE, ACCIDENTS = 2, LIST_BYTES = 256, KEY_BYTES = 32 };
enum {
    POLL_MS = 100,
    UPLOAD_MS = 10000,
    STAGED_MS = 8000,    /* enough to stage a restore, too short to pass the barrier */
    ACCIDENT_MS = 60000, /* enough to complete a restore or a join */
    SETTLE_MS = 900000,  /* includes the longest pause after a failed restore */
};

struct machine {
    struct cluster *cluster;
    struct sim_host *host;
    struct sim_process *process; /* NULL while it is down */
    char peer_url[32], client_url[32];
    uint64_t start_ms; /* UINT64_MAX: it stays down */
    bool may_be_removed;

    /* Its settings. */
    char name[8], list[LIST_BYTES];
    struct sim_bucket *backup_to, *restore_from;
    const char *restore, *replaced_list;
};

struct cluster {
    const char *name;
    char prefix; /* of its members' names */
    struct machine *machines;
    size_t size;
    struct sim_bucket *bucket;
    unsigned written, backed_up; /* numbers of the newest keys */
    bool wants_bootstrap;
};

static struct {
    uint64_t seed;
    const char *phase;
    struct sim *sim;
    struct prng prng;
    struct sim_processes processes;
    struct machine machines[MACHINES];
    struct cluster production, staging;
} w;

/* ---- messages ---- */

static uint64_t now_ms(void)
{
    return sim_now_ns(w.sim) / 1000000;
}

PRINTF_LIKE(1, 2) static _Noreturn void fail(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)fputs("BROKEN ", stderr);
    (void)vfprintf(stderr, format, args);
    va_end(args);
    (void)fprintf(stderr,
                  "\n%s, %" PRIu64 " ms\nreplay: build/sim/two_clusters --seed %" PRIu64 " --log\n",
                  w.phase, now_ms(), w.seed);
    _Exit(1);
}

static void on_log(void *arg, const struct log_line *line)
{
    struct buf fields = BUF_INIT;
    const struct sim_host *host = sim_last_host(w.sim);
    (void)arg;
    log_fields_json(&fields, line->fields, line->count);
    (void)fprintf(stderr, "seed %" PRIu64 ", %s, %" PRIu64 " ms: %s %s %s\n", w.seed, w.phase,
                  now_ms(), host == NULL ? "" : sim_host_name(host), line->msg, buf_cstr(&fields));
    buf_deinit(&fields);
}

/* ---- machines ---- */

static uint64_t draw(uint64_t count)
{
    return prng_below(&w.prng, count);
}

static void list_add(struct machine *m, const char *name, const struct machine *at)
{
    size_t len = strlen(m->list);
    (void)snprintf(m->list + len, LIST_BYTES - len, "%s%s=%s", len > 0 ? "," : "", name,
                   at->peer_url);
}

/* Gives the cluster's machines their correct settings. Call it while they are down. */
static void settings_reset(struct cluster *c)
{
    for (size_t i = 0; i < SIZE; i++) {
        (void)snprintf(c->machines[i].name, sizeof(c->machines[i].name), "%c%zu", c->prefix, i + 1);
    }
    for (struct machine *m = c->machines; m < c->machines + SIZE; m++) {
        m->list[0] = '\0';
        for (size_t i = 0; i < c->size; i++) {
            list_add(m, c->machines[i].name, &c->machines[i]);
        }
        m->backup_to = c->bucket;
        m->restore = "latest";
        m->restore_from = NULL;
        m->replaced_list = NULL;
    }
}

static void stop(struct machine *m)
{
    m->start_ms = UINT64_MAX;
    if (m->process != NULL) {
        m->host = sim_machine_crash(m->host, m->process, draw(2) == 0, &w.prng);
        m->process = NULL;
    }
}

static void start_soon(struct machine *m)
{
    m->start_ms = now_ms() + draw(3000);
}

static void wipe(struct machine *m)
{
    stop(m);
    sim_host_disk_set(m->host, sim_disk_create());
}

/* Stops the machine and returns a copy of its disk. */
static struct sim_disk *disk_copy(struct machine *m)
{
    stop(m);
    return sim_disk_clone(sim_host_disk(m->host));
}

static void each(struct cluster *c, void (*action)(struct machine *m))
{
    for (size_t i = 0; i < c->size; i++) {
        action(&c->machines[i]);
    }
}

static void on_fatal(void *machine, int err, const char *text)
{
    fail("T3: %s fails: %s: %s", ((struct machine *)machine)->peer_url, err_name(err), text);
}

static void on_removed(void *machine)
{
    const struct machine *m = machine;
    if (!m->may_be_removed) {
        fail("T3: %s is removed", m->peer_url);
    }
}

static void start(struct machine *m)
{
    static const struct sim_process_events events = {.on_fatal = on_fatal,
                                                     .on_removed = on_removed};
    const struct driver_config driver = {.name = m->name,
                                         .data_dir = "d",
                                         .wal_dir = "",
                                         .initial_cluster = m->list,
                                         .initial_cluster_token = "t",
                                         .is_existing_cluster = true,
                                         .advertise_peer_urls = m->peer_url,
                                         .advertise_client_urls = m->client_url,
                                         .heartbeat_ms = 500,
                                         .election_ms = 2500,
                                         .pre_vote = true,
                                         .request_bytes_max = LIMIT_REQUEST_BYTES_DEFAULT,
                                         .txn_ops_max = LIMIT_TXN_OPS_DEFAULT,
                                         .max_learners = LIMIT_LEARNERS_DEFAULT,
                                         .snapshot_count = 5000,
                                         .snapshot_catchup = 5000,
                                         .wal_segment_bytes = 65536,
                                         .page_cache_bytes = 1 << 20};
    struct sim_process_config c = {.node = sim_node_config(driver),
                                   .bucket = m->backup_to,
                                   .restore_bucket =
                                       m->restore_from != NULL ? m->restore_from : m->backup_to,
                                   .restore = m->restore,
                                   .restore_from = m->restore_from != NULL ? "source" : NULL,
                                   .replaced_list = m->replaced_list,
                                   .events = &events,
                                   .arg = m};
    c.node.has_join_list = true;
    m->process = sim_process_start(&w.processes, m->host, &c);
    sim_machine_latency_set(m->host, 0, 2000000);
}

/* ---- keys ---- */

static struct wire_put_req put_of(const struct cluster *c, unsigned number, char key[KEY_BYTES])
{
    (void)snprintf(key, KEY_BYTES, "%s/%u", c->name, number);
    return (struct wire_put_req){.key = slice_cstr(key)};
}

static bool has_key(const struct machine *m, const struct cluster *c, unsigned number)
{
    char key[KEY_BYTES];
    const struct wire_put_req put = put_of(c, number, key);
    /* With this much slack, a put grows the store only if its key does not exist. */
    return !mvcc_put_grows(core_store(sim_process_core(m->process)), &put, INT32_MAX);
}

struct write {
    struct core_proposal proposal;
    struct buf body;
};

static void on_written(struct core_request *request)
{
    struct write *write = container_of(request, struct write, proposal.req);
    buf_deinit(&write->body);
    mem_free(write);
}

static void key_put(const struct machine *m)
{
    char key[KEY_BYTES];
    const struct wire_put_req put = put_of(m->cluster, m->cluster->written, key);
    struct write *write = mem_zalloc(sizeof(*write));
    wire_put_req_encode(&write->body, &put);
    core_request_init(&write->proposal.req, CORE_PROPOSE);
    write->proposal.req.on_reply = on_written;
    write->proposal.which = WIRE_INTERNAL_PUT;
    write->proposal.body = buf_slice(&write->body);
    driver_submit(m->process->parts->driver, &write->proposal.req);
}

/* ---- running ---- */

static void pair_check(const struct machine *a, const struct machine *b)
{
    const struct core *x = sim_process_core(a->process), *y = sim_process_core(b->process);
    if (x == NULL || y == NULL) {
        return;
    }
    bool is_same_cluster = core_cluster_id(x) == core_cluster_id(y);
    if (is_same_cluster && core_member_id(x) == core_member_id(y)) {
        fail("T3: %s and %s run the same member", a->peer_url, b->peer_url);
    }
    if (a->cluster != b->cluster && is_same_cluster) {
        fail("T2: %s and %s are in one cluster", a->peer_url, b->peer_url);
    }
    if (a->cluster == b->cluster && !is_same_cluster) {
        fail("T1: %s and %s are in different clusters", a->peer_url, b->peer_url);
    }
}

static void machine_poll(struct machine *m)
{
    const struct cluster *other = m->cluster == &w.production ? &w.staging : &w.production;
    if (m->process == NULL && now_ms() >= m->start_ms) {
        start(m);
    }
    if (m->process != NULL) {
        m->process->has_bootstrap_request = m->cluster->wants_bootstrap;
    }
    for (const struct machine *earlier = w.machines; earlier < m; earlier++) {
        pair_check(earlier, m);
    }
    if (sim_process_is_ready(m->process) && has_key(m, other, 1)) {
        fail("T2: %s serves the data of %s", m->peer_url, other->name);
    }
    if (sim_process_is_ready(m->process) && m->cluster->backed_up > 0 &&
        !has_key(m, m->cluster, m->cluster->backed_up)) {
        fail("T2: %s serves data that is older than its backup", m->peer_url);
    }
}

static void run_for(uint64_t ms)
{
    for (uint64_t end_ms = now_ms() + ms; now_ms() < end_ms;) {
        for (size_t i = 0; i < MACHINES; i++) {
            machine_poll(&w.machines[i]);
        }
        sim_processes_poll(&w.processes);
        uint64_t next_ns = (now_ms() + POLL_MS) * 1000000;
        if (!sim_step(w.sim)) {
            (void)sim_advance_next(w.sim, next_ns);
        }
    }
}

/* Lets the accident take its course. Meanwhile running machines crash and restart. */
static void endure(void)
{
    for (uint64_t crashes = draw(4); crashes > 0; crashes--) {
        struct machine *m = &w.machines[draw(MACHINES)];
        run_for(draw(ACCIDENT_MS / 4));
        if (m->process != NULL) {
            stop(m);
            start_soon(m);
        }
    }
    run_for(ACCIDENT_MS);
}

/* Waits until all machines vote, and writes a new key to all of them. */
static void settle(struct cluster *c)
{
    uint64_t end_ms = now_ms() + SETTLE_MS;
    c->written++;
    for (size_t i = 0; i < c->size;) {
        const struct machine *m = &c->machines[i];
        bool is_voter = sim_process_is_ready(m->process) && !node_is_joining(m->process->node);
        if (is_voter && has_key(m, c, c->written)) {
            i++;
            continue;
        }
        if (now_ms() >= end_ms) {
            fail("liveness: %s is no current voter. %s", m->peer_url,
                 m->process == NULL ? "" : buf_cstr(&m->process->error));
        }
        if (is_voter) {
            key_put(m);
        }
        run_for(1000);
    }
    c->wants_bootstrap = false;
}

static void settle_and_back_up(struct cluster *c)
{
    settle(c);
    run_for(UPLOAD_MS);
    c->backed_up = c->written;
}

static void restart_with_correct_settings(struct cluster *c)
{
    each(c, stop);
    settings_reset(c);
    each(c, start_soon);
}

/* ---- accidents ---- */

/* Staging has production's names and repository. Both clusters are lost, and staging returns first. */
static void copied_backup(void)
{
    each(&w.production, wipe);
    each(&w.staging, wipe);
    char prefix = w.staging.prefix;
    w.staging.prefix = w.production.prefix;
    settings_reset(&w.staging);
    w.staging.prefix = prefix;
    for (size_t i = 0; i < SIZE; i++) {
        w.staging.machines[i].backup_to = w.production.bucket;
    }
    each(&w.staging, start_soon);
    endure();
    restart_with_correct_settings(&w.staging);
    each(&w.production, start_soon);
}

/* The lists of the empty staging machines have one address of production. */
static void copied_address(void)
{
    struct machine *s = w.staging.machines, *p = &w.production.machines[draw(SIZE)];
    each(&w.staging, wipe);
    for (size_t i = 0; i < SIZE - 1; i++) {
        s[i].list[0] = '\0';
        for (size_t k = 0; k < SIZE; k++) {
            list_add(&s[i], s[k].name, k < SIZE - 1 ? &s[k] : p);
        }
        start_soon(&s[i]);
    }
    endure();
    restart_with_correct_settings(&w.staging);
}

/* A retired member of production is set up for staging, but keeps its old --join. */
static void stale_list(void)
{
    struct machine *m = &w.staging.machines[0];
    wipe(m);
    (void)snprintf(m->name, sizeof(m->name), "m4");
    memcpy(m->list, w.production.machines[0].list, LIST_BYTES);
    list_add(m, m->name, m);
    if (draw(3) == 0) {
        m->replaced_list = w.staging.machines[1].list;
    } else {
        m->restore_from = w.production.bucket;
        sim_bucket_down_set(w.production.bucket, draw(2) == 0);
    }
    start_soon(m);
    endure();
    sim_bucket_down_set(w.production.bucket, false);
    restart_with_correct_settings(&w.staging);
}

/* One machine gets a copy of another's disk, or the two swap their disks. */
static void wrong_disk(void)
{
    size_t first = draw(SIZE);
    struct machine *a = &w.production.machines[first],
                   *b = &w.production.machines[(first + 1) % SIZE];
    struct sim_disk *of_a = disk_copy(a), *of_b = disk_copy(b);
    bool is_swap = draw(2) == 0;
    sim_host_disk_set(b->host, sim_disk_clone(of_a));
    if (is_swap) {
        sim_host_disk_set(a->host, sim_disk_clone(of_b));
    }
    start_soon(a);
    start_soon(b);
    endure();
    if (sim_process_core(b->process) != NULL) {
        fail("T3: %s runs the member of %s", b->peer_url, a->peer_url);
    }
    wipe(b);
    if (is_swap) {
        stop(a);
        sim_host_disk_set(a->host, sim_disk_clone(of_a));
        sim_host_disk_set(b->host, sim_disk_clone(of_b));
        start_soon(a);
    }
    start_soon(b);
    sim_disk_destroy(of_a);
    sim_disk_destroy(of_b);
}

/* Restarts production on `disks`, and leaves the previous disks in that array. */
static void disks_exchange(struct sim_disk *disks[SIZE])
{
    for (size_t i = 0; i < SIZE; i++) {
        struct machine *m = &w.production.machines[i];
        struct sim_disk *previous = disk_copy(m);
        sim_host_disk_set(m->host, disks[i]);
        disks[i] = previous;
        start_soon(m);
    }
}

/* The volumes are mounted after a restore was staged below them. Much later, and with
 * --restore=refuse or not, they are late again. */
static void late_mounts(void)
{
    struct sim_disk *other[SIZE] = {sim_disk_create(), sim_disk_create(), sim_disk_create()};
    bool refuses = draw(4) != 0;
    disks_exchange(other);
    run_for(STAGED_MS);
    disks_exchange(other);
    settle_and_back_up(&w.production);
    disks_exchange(other);
    for (size_t i = 0; i < SIZE; i++) {
        w.production.machines[i].restore = refuses ? "refuse" : "latest";
    }
    endure();
    if (refuses) { /* otherwise the newest backup was restored, as requested */
        disks_exchange(other);
    }
    for (size_t i = 0; i < SIZE; i++) {
        sim_disk_destroy(other[i]);
    }
    restart_with_correct_settings(&w.production);
}

/* One volume is missing for a while. If its member was replaced meanwhile, it is wiped. */
static void late_mount(void)
{
    struct machine *m = &w.production.machines[draw(SIZE)];
    struct sim_disk *volume = disk_copy(m);
    wipe(m);
    start_soon(m);
    run_for(draw(STAGED_MS * 2));
    stop(m);
    sim_host_disk_set(m->host, volume);
    m->may_be_removed = true;
    start_soon(m);
    endure();
    if (m->process != NULL && sim_process_has_ended(m->process)) {
        wipe(m);
        start_soon(m);
    }
    m->may_be_removed = false;
}

/* Production grows from one member while its repository is away. After a power cut, that member
 * returns first, and empty. */
static void growth_without_backup(void)
{
    struct cluster *c = &w.production;
    sim_bucket_down_set(c->bucket, true);
    c->size = SIZE;
    restart_with_correct_settings(c);
    settle(c);
    each(c, stop);
    sim_bucket_down_set(c->bucket, false);
    wipe(&c->machines[0]);
    start_soon(&c->machines[0]);
    endure();
    start_soon(&c->machines[1]);
    start_soon(&c->machines[2]);
}

/* ---- a run ---- */

static void cluster_create(struct cluster *c)
{
    c->bucket = sim_bucket_create(w.sim, prng_next(&w.prng));
    c->wants_bootstrap = true;
    for (size_t i = 0; i < SIZE; i++) {
        struct machine *m = &c->machines[i];
        char host[16];
        (void)snprintf(host, sizeof(host), "%s%zu", c->name, i + 1);
        *m = (struct machine){
            .cluster = c, .host = sim_host_add(w.sim, host), .start_ms = UINT64_MAX};
        (void)snprintf(m->peer_url, sizeof(m->peer_url), "http://%s:2380", host);
        (void)snprintf(m->client_url, sizeof(m->client_url), "http://%s:2379", host);
    }
    restart_with_correct_settings(c);
}

static void play(const char *name, void (*accident)(void))
{
    w.phase = name;
    if (accident != NULL) {
        accident();
    }
    settle(&w.staging);
    settle_and_back_up(&w.production);
    w.staging.backed_up = w.staging.written;
}

static void run_seed(void)
{
    static const struct {
        const char *name;
        void (*run)(void);
    } accidents[] = {{"copied backup", copied_backup}, {"copied address", copied_address},
                     {"stale list", stale_list},       {"wrong disk", wrong_disk},
                     {"late mounts", late_mounts},     {"late mount", late_mount}};
    w.sim = sim_create(w.seed);
    sim_order_set(w.sim, SIM_ORDER_SEED);
    prng_init(&w.prng, w.seed);
    w.production = (struct cluster){.name = "production",
                                    .prefix = 'm',
                                    .machines = w.machines,
                                    .size = draw(5) == 0 ? 1 : SIZE};
    w.staging = (struct cluster){.name = "staging",
                                 .prefix = draw(2) == 0 ? 'm' : 's',
                                 .machines = w.machines + SIZE,
                                 .size = SIZE};
    cluster_create(&w.production);
    cluster_create(&w.staging);
    play("bootstrap", NULL);
    for (int i = 0; i < ACCIDENTS; i++) {
        size_t at = draw(ARRAY_LEN(accidents));
        if (w.production.size < SIZE) {
            play("growth without backup", growth_without_backup);
        } else {
            play(accidents[at].name, accidents[at].run);
        }
    }
    each(&w.production, stop);
    each(&w.staging, stop);
    for (uint64_t ms = 0; w.processes.count > 0 && ms < SETTLE_MS; ms += 1000) {
        run_for(1000);
    }
    ensure(w.processes.count == 0);
    sim_bucket_destroy(w.production.bucket);
    sim_bucket_destroy(w.staging.bucket);
    sim_destroy(w.sim);
}

int main(int argc, char **argv)
{
    uint64_t first = 1, count = 1;
    enum log_level level = LOG_FATAL;
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--log") == 0) {
            level = LOG_INFO;
        } else if (strcmp(argv[i], "--seed") == 0 && i + 1 < argc) {
            first = strtoull(argv[++i], NULL, 10);
        } else if (strcmp(argv[i], "--count") == 0 && i + 1 < argc) {
            count = strtoull(argv[++i], NULL, 10);
        } else {
            (void)fputs("usage: two_clusters [--seed n] [--count n] [--log]\n", stderr);
            return 2;
        }
    }
    log_sink_set(on_log, NULL);
    log_level_set(level);
    for (w.seed = first; w.seed < first + count; w.seed++) {
        run_seed();
    }
    (void)printf("%" PRIu64 " passed, 0 failed\n", count);
    return 0;
}
