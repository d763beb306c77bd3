/* SPDX-License-Identifier: Apache-2.0
 *
 * state_machine/index: when the index of the keys is written to its file, and which one the database names.
 *
 * Problem     A start from an index file is right only if no record that came after it has been
 *             removed (mvcc/index_file X1), so a compaction needs a newer file before it begins.
 * Design      RESTS -> (pack a block -> a work thread writes it) ... -> the database names it ->
 *             two commits later the others are deleted: the older meta page may name one of them.
 *
 *             Begun when a compaction goes behind the file that is named, or when so much was
 *             written since that reading it at a start would take longer than the file. A small
 *             database has none: reading all of it takes no time. If no file can be written (a full
 *             disk), the database names none, and the compaction goes on. Who compacts all the time
 *             waits a little with the removal: of what may be written at most, files take a ninth.
 * Invariants  N1 no compaction takes its first revision out of the index while a file is written,
 *             or one that it needs is not named yet. N2 one job is under way. N3 old files go before
 *             the next one is begun, unless a compaction waits for it: they never pile up.
 * Limits      What base/pace gives: the log syncs on the same disk.
 * See         docs/architecture.md, Storage; test/unit/state_machine, sim (index files of a few KB)
 */
#include "base/bytes.h"
#include "base/log.h"
#include "base/pace.h"
#include "base/prng.h"
#include "state_machine/internal.h"

enum {
    PIECE_MS = 1,       /* that a piece takes when nobody is in its way */
    REST_TIMES = 8,     /* what a file took so, until the next one is begun */
    PACE_AGAIN_MS = 10, /* when there was nothing for it */
    RETRY_MS = 60000,   /* after a failure */
    LOOK_MS = 100,      /* while no compaction is under way */
    KEY_BYTES = 32,     /* of a file, for a key; about */
    RECORD_BYTES = 256, /* of a file take a start as long as the shortest record, a tombstone */
    COMMITS_BEFORE_SWEEP = 2 /* that name the new one: both meta pages do then */
};
#define BYTES_MIN (UINT64_C(128) << 20)

static const struct bolt_index NO_INDEX = {.rev = 0};

/* ---- what there should be ---- */

static uint64_t bytes_min(const struct machine *m)
{
    uint64_t min = m->epoch->options->index_bytes_min;
    return min != 0 ? min : BYTES_MIN;
}

static int64_t named_rev(const struct machine *m)
{
    return backend_index(m->epoch->backend).rev;
}

static uint64_t naming_commits(const struct machine *m)
{
    return backend_index_commits(m->epoch->backend);
}

/* Records behind the named file would take longer to read than it. */
static bool is_far_behind(const struct machine *m)
{
    const struct mvcc_store *s = m->epoch->store;
    const struct machine_index *x = &m->index;
    uint64_t file = u64_max(mvcc_key_count(s) * KEY_BYTES, x->file_bytes);
    uint64_t bound = u64_max(file, bytes_min(m));
    const struct mvcc_written *now = &mvcc_counts(s)->written;
    return x->behind.bytes + now->bytes - x->before.bytes > bound ||
           x->behind.records + now->records - x->before.records > bound / RECORD_BYTES;
}

/* Is a compaction about to begin that the named file does not allow? */
static bool is_behind_compaction(const struct machine *m)
{
    return mvcc_compact_target(m->epoch->store) > named_rev(m);
}

static bool needs_file(const struct machine *m)
{
    if (m->now_ms < m->index.retry_ms ||
        backend_is_disk_low(m->epoch->backend) || /* the compaction needs the space */
        backend_used_bytes(m->epoch->backend) < bytes_min(m)) {
        return false;
    }
    return is_behind_compaction(m) || named_rev(m) == 0 ||
           (is_far_behind(m) && !m->index.wants_sweep); /* N3 */
}

/* It names one that does not allow the compaction, and there will be no other in time. */
static bool needs_none(const struct machine *m)
{
    return named_rev(m) > 0 && is_behind_compaction(m);
}

bool machine_index_holds(const struct machine *m)
{
    if (mvcc_compact_has_taken(m->epoch->store)) {
        return false;
    }
    bool is_writing = m->index.job != NULL && m->index.job->file != NULL;
    return is_writing || naming_commits(m) == 0 || needs_none(m) || needs_file(m);
}

/* ---- jobs ---- */

static struct machine_index_job *job_make(struct machine *m)
{
    struct machine_index_job *job = mem_zalloc(sizeof(*job));
    ensure(m->index.job == NULL); /* N2 */
    job->disk = m->epoch->options->disk;
    job->dir = mem_strdup(m->epoch->index_dir);
    m->index.job = job;
    return job;
}

static void job_end(struct machine *m)
{
    struct machine_index_job *job = m->index.job;
    mvcc_index_file_end(job->file);
    mem_free(job->dir);
    mem_free(job);
    m->index.job = NULL;
    m->index.is_old = false;
}

static void begin_file(struct machine *m)
{
    struct machine_index *x = &m->index;
    uint8_t id[BOLT_INDEX_ID_BYTES];
    struct prng p;
    prng_init(&p, m->epoch->seed + x->count++);
    for (size_t i = 0; i < sizeof(id); i++) {
        id[i] = (uint8_t)prng_next(&p);
    }
    struct machine_index_job *job = job_make(m);
    job->file = mvcc_index_file_begin(m->epoch->store, job->disk, job->dir, id);
    x->before = mvcc_counts(m->epoch->store)->written;
    x->behind = (struct mvcc_written){0};
    x->pieces = 0;
    x->next_ms = m->now_ms;
}

static void begin_sweep(struct machine *m)
{
    job_make(m)->keep = backend_index(m->epoch->backend);
    m->index.next_ms = m->now_ms;
}

static void name(struct machine *m, const struct bolt_index *index)
{
    backend_index_set(m->epoch->backend, index);
    m->index.wants_sweep = true;
}

static void look(struct machine *m)
{
    struct machine_index *x = &m->index;
    x->look_ms = m->now_ms + LOOK_MS;
    if (naming_commits(m) == 0) {
        return; /* what is to be named has its turn first */
    }
    bool has_taken = mvcc_compact_has_taken(m->epoch->store);
    if (x->wants_sweep && naming_commits(m) >= COMMITS_BEFORE_SWEEP) {
        begin_sweep(m);
    } else if (!has_taken && needs_file(m)) {
        if (m->now_ms >= x->rest_ms) {
            begin_file(m);
        }
    } else if (!has_taken && needs_none(m)) {
        name(m, &NO_INDEX);
    }
}

/* Is there something that may be written now? */
static bool has_piece(struct machine *m)
{
    struct machine_index *x = &m->index;
    if (!mvcc_index_file_pack(x->job->file, m->epoch->store, MVCC_INDEX_BLOCK_BYTES)) {
        x->next_ms = m->now_ms + 1; /* others have their turn between the pieces of a history */
        return false;
    }
    struct pace *pace = m->epoch->options->pace;
    if (pace_take(pace, PACE_INDEX, 1, MVCC_INDEX_WRITE_BYTES, m->now_ms) == 0) {
        x->next_ms = m->now_ms + PACE_AGAIN_MS;
        return false;
    }
    x->pieces++;
    return true;
}

struct machine_index_job *machine_index_step(struct machine *m)
{
    struct machine_index *x = &m->index;
    if (m->is_ending || m->is_frozen || x->is_running) {
        return NULL;
    }
    const struct mvcc_store *s = m->epoch->store;
    bool is_time = m->now_ms >= x->look_ms || mvcc_compact_target(s) >= 0;
    if (x->job == NULL && is_time && !mvcc_is_half_written(s)) { /* a file begins at a revision */
        look(m);
    }
    if (x->job == NULL || m->now_ms < x->next_ms) {
        return NULL;
    }
    if (x->job->file != NULL && !has_piece(m)) {
        return NULL;
    }
    x->is_running = true;
    return x->job;
}

int machine_index_run(struct machine_index_job *job)
{
    if (job->file != NULL) {
        return mvcc_index_file_write(job->file);
    }
    mvcc_index_file_sweep(job->disk, job->dir, &job->keep);
    return 0;
}

static void file_ran(struct machine *m, int err)
{
    struct machine_index *x = &m->index;
    const struct machine_index_job *job = x->job;
    if (err != 0) {
        log_warn("failed to write the index file: the next start reads all records",
                 LOG_STR("dir", job->dir), LOG_ERR(err));
        x->retry_ms = m->now_ms + RETRY_MS;
        x->wants_sweep = true;
        job_end(m);
    } else if (mvcc_index_file_is_done(job->file)) {
        struct bolt_index index = mvcc_index_file_name(job->file);
        name(m, &index);
        x->file_bytes = mvcc_index_file_bytes(job->file);
        x->rest_ms = m->now_ms + x->pieces * PIECE_MS * REST_TIMES;
        job_end(m);
    }
}

void machine_index_ran(struct machine *m, int err)
{
    struct machine_index *x = &m->index;
    ensure(x->is_running);
    x->is_running = false;
    if (x->is_old) {
        job_end(m);
    } else if (x->job->file != NULL) {
        file_ran(m, err);
    } else {
        x->wants_sweep = false;
        job_end(m);
    }
}

uint64_t machine_index_ms(const struct machine *m)
{
    bool is_waiting = m->index.job != NULL && !m->index.is_running && !m->is_ending;
    return is_waiting && !m->is_frozen ? m->index.next_ms : UINT64_MAX;
}

/* ---- life ---- */

void machine_index_init(struct machine *m)
{
    m->index.wants_sweep = true;
    m->index.behind = m->epoch->index_behind;
}

void machine_index_deinit(struct machine *m)
{
    if (m->index.job != NULL) {
        job_end(m);
    }
}

void machine_index_restart(struct machine *m)
{
    struct machine_index *x = &m->index;
    ensure(!m->is_frozen); /* the next database is there */
    if (x->is_running) {
        x->is_old = true;
    } else if (x->job != NULL) {
        job_end(m);
    }
    x->retry_ms = 0;
    x->file_bytes = 0;
    x->before = (struct mvcc_written){0};
    machine_index_init(m);
}
