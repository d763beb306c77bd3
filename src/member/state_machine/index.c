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
 * Limits      What base/rate_limiter gives: the log syncs on the same disk.
 * See         docs/architecture.md, Storage; test/unit/state_machine, sim (index files of a few KB)
 */
#include "base/bytes.h"
#include "base/log.h"
#include "base/rate_limiter.h"
#include "base/prng.h"
#include "state_machine/internal.h"

enum {
    CHUNK_MS = 1,           /* that a piece takes when nobody is in its way */
    COOLDOWN_FACTOR = 8,    /* what a file took so, until the next one is begun */
    THROTTLE_RETRY_MS = 10, /* when there was nothing for it */
    RETRY_MS = 60000,       /* after a failure */
    POLL_MS = 100,          /* while no compaction is under way */
    KEY_BYTES = 32,         /* of a file, for a key; about */
    RECORD_BYTES = 256,     /* of a file take a start as long as the shortest record, a tombstone */
    COMMITS_BEFORE_CLEANUP = 2 /* that name the new one: both meta pages do then */
};
#define BYTES_MIN (UINT64_C(128) << 20)

static const struct bolt_index_ref NO_INDEX = {.rev = 0};

/* ---- what there should be ---- */

static uint64_t bytes_min(const struct state_machine *m)
{
    uint64_t min = m->generation->options->index_bytes_min;
    return min != 0 ? min : BYTES_MIN;
}

static int64_t referenced_rev(const struct state_machine *m)
{
    return backend_index(m->generation->backend).rev;
}

static uint64_t reference_commits(const struct state_machine *m)
{
    return backend_index_commits(m->generation->backend);
}

/* Records behind the named file would take longer to read than it. */
static bool is_file_stale(const struct state_machine *m)
{
    const struct mvcc_store *s = m->generation->store;
    const struct state_machine_index *x = &m->index;
    uint64_t file = u64_max(mvcc_key_count(s) * KEY_BYTES, x->file_bytes);
    uint64_t bound = u64_max(file, bytes_min(m));
    const struct mvcc_written *now = &mvcc_counts(s)->written;
    return x->read_at_start.bytes + now->bytes - x->written_at_last_file.bytes > bound ||
           x->read_at_start.records + now->records - x->written_at_last_file.records >
               bound / RECORD_BYTES;
}

/* Is a compaction about to begin that the named file does not allow? */
static bool is_compaction_past_file(const struct state_machine *m)
{
    return mvcc_compact_target(m->generation->store) > referenced_rev(m);
}

static bool needs_file(const struct state_machine *m)
{
    if (m->now_ms < m->index.retry_ms ||
        backend_is_disk_low(m->generation->backend) || /* the compaction needs the space */
        backend_used_bytes(m->generation->backend) < bytes_min(m)) {
        return false;
    }
    return is_compaction_past_file(m) || referenced_rev(m) == 0 ||
           (is_file_stale(m) && !m->index.needs_cleanup); /* N3 */
}

/* It names one that does not allow the compaction, and there will be no other in time. */
static bool must_clear_reference(const struct state_machine *m)
{
    return referenced_rev(m) > 0 && is_compaction_past_file(m);
}

bool state_machine_index_blocks_compaction(const struct state_machine *m)
{
    if (mvcc_compact_has_dropped(m->generation->store)) {
        return false;
    }
    bool is_writing = m->index.job != NULL && m->index.job->file != NULL;
    return is_writing || reference_commits(m) == 0 || must_clear_reference(m) || needs_file(m);
}

/* ---- jobs ---- */

static struct state_machine_index_job *job_create(struct state_machine *m)
{
    struct state_machine_index_job *job = mem_zalloc(sizeof(*job));
    ensure(m->index.job == NULL); /* N2 */
    job->disk = m->generation->options->disk;
    job->dir = mem_strdup(m->generation->index_dir);
    m->index.job = job;
    return job;
}

static void job_end(struct state_machine *m)
{
    struct state_machine_index_job *job = m->index.job;
    mvcc_index_file_end(job->file);
    mem_free(job->dir);
    mem_free(job);
    m->index.job = NULL;
    m->index.is_obsolete = false;
}

static void begin_file(struct state_machine *m)
{
    struct state_machine_index *x = &m->index;
    uint8_t id[BOLT_INDEX_ID_BYTES];
    struct prng p;
    prng_init(&p, m->generation->seed + x->count++);
    for (size_t i = 0; i < sizeof(id); i++) {
        id[i] = (uint8_t)prng_next(&p);
    }
    struct state_machine_index_job *job = job_create(m);
    job->file = mvcc_index_file_begin(m->generation->store, job->disk, job->dir, id);
    x->written_at_last_file = mvcc_counts(m->generation->store)->written;
    x->read_at_start = (struct mvcc_written){0};
    x->chunks = 0;
    x->next_ms = m->now_ms;
}

static void begin_cleanup(struct state_machine *m)
{
    job_create(m)->keep = backend_index(m->generation->backend);
    m->index.next_ms = m->now_ms;
}

static void set_reference(struct state_machine *m, const struct bolt_index_ref *index)
{
    backend_index_set(m->generation->backend, index);
    m->index.needs_cleanup = true;
}

static void maybe_start_job(struct state_machine *m)
{
    struct state_machine_index *x = &m->index;
    x->next_poll_ms = m->now_ms + POLL_MS;
    if (reference_commits(m) == 0) {
        return; /* what is to be named has its turn first */
    }
    bool is_compacting = mvcc_compact_has_dropped(m->generation->store);
    if (x->needs_cleanup && reference_commits(m) >= COMMITS_BEFORE_CLEANUP) {
        begin_cleanup(m);
    } else if (!is_compacting && needs_file(m)) {
        if (m->now_ms >= x->cooldown_until_ms) {
            begin_file(m);
        }
    } else if (!is_compacting && must_clear_reference(m)) {
        set_reference(m, &NO_INDEX);
    }
}

/* Is there something that may be written now? */
static bool prepare_chunk(struct state_machine *m)
{
    struct state_machine_index *x = &m->index;
    if (!mvcc_index_file_pack(x->job->file, m->generation->store, MVCC_INDEX_BLOCK_BYTES)) {
        x->next_ms = m->now_ms + 1; /* others have their turn between the pieces of a history */
        return false;
    }
    struct rate_limiter *rate_limiter = m->generation->options->rate_limiter;
    if (rate_limiter_request(rate_limiter, RATE_LIMITER_INDEX, 1, MVCC_INDEX_WRITE_BYTES,
                             m->now_ms) == 0) {
        x->next_ms = m->now_ms + THROTTLE_RETRY_MS;
        return false;
    }
    x->chunks++;
    return true;
}

struct state_machine_index_job *state_machine_index_step(struct state_machine *m)
{
    struct state_machine_index *x = &m->index;
    if (m->is_shutting_down || m->is_frozen || x->is_running) {
        return NULL;
    }
    const struct mvcc_store *s = m->generation->store;
    bool is_time = m->now_ms >= x->next_poll_ms || mvcc_compact_target(s) >= 0;
    if (x->job == NULL && is_time &&
        !mvcc_write_is_suspended(s)) { /* a file begins at a revision */
        maybe_start_job(m);
    }
    if (x->job == NULL || m->now_ms < x->next_ms) {
        return NULL;
    }
    if (x->job->file != NULL && !prepare_chunk(m)) {
        return NULL;
    }
    x->is_running = true;
    return x->job;
}

int state_machine_index_run(struct state_machine_index_job *job)
{
    if (job->file != NULL) {
        return mvcc_index_file_write(job->file);
    }
    mvcc_index_file_prune(job->disk, job->dir, &job->keep);
    return 0;
}

static void on_chunk_written(struct state_machine *m, int err)
{
    struct state_machine_index *x = &m->index;
    const struct state_machine_index_job *job = x->job;
    if (err != 0) {
        log_warn("failed to write the index file: the next start reads all records",
                 LOG_STR("dir", job->dir), LOG_ERR(err));
        x->retry_ms = m->now_ms + RETRY_MS;
        x->needs_cleanup = true;
        job_end(m);
    } else if (mvcc_index_file_is_done(job->file)) {
        struct bolt_index_ref index = mvcc_index_file_id(job->file);
        set_reference(m, &index);
        x->file_bytes = mvcc_index_file_bytes(job->file);
        x->cooldown_until_ms = m->now_ms + x->chunks * CHUNK_MS * COOLDOWN_FACTOR;
        job_end(m);
    }
}

void state_machine_index_done(struct state_machine *m, int err)
{
    struct state_machine_index *x = &m->index;
    ensure(x->is_running);
    x->is_running = false;
    if (x->is_obsolete) {
        job_end(m);
    } else if (x->job->file != NULL) {
        on_chunk_written(m, err);
    } else {
        x->needs_cleanup = false;
        job_end(m);
    }
}

uint64_t state_machine_index_due_ms(const struct state_machine *m)
{
    bool is_waiting = m->index.job != NULL && !m->index.is_running && !m->is_shutting_down;
    return is_waiting && !m->is_frozen ? m->index.next_ms : UINT64_MAX;
}

/* ---- life ---- */

void state_machine_index_init(struct state_machine *m)
{
    m->index.needs_cleanup = true;
    m->index.read_at_start = m->generation->written_after_index;
}

void state_machine_index_deinit(struct state_machine *m)
{
    if (m->index.job != NULL) {
        job_end(m);
    }
}

void state_machine_index_restart(struct state_machine *m)
{
    struct state_machine_index *x = &m->index;
    ensure(!m->is_frozen); /* the next database is there */
    if (x->is_running) {
        x->is_obsolete = true;
    } else if (x->job != NULL) {
        job_end(m);
    }
    x->retry_ms = 0;
    x->file_bytes = 0;
    x->written_at_last_file = (struct mvcc_written){0};
    state_machine_index_init(m);
}
