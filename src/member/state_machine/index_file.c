/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides when the key index is written to its file, and which file the database refers to.
 *
 * Starting from an index file is correct only if no record newer than the file has been removed
 * (mvcc/index_file.h, X1). A compaction therefore needs a newer file before it begins.
 *
 *     idle -> (pack a block -> a worker writes it) ... -> the database refers to it
 *          -> two commits later, the other files are deleted
 *
 * The deletion waits because the older meta page may still refer to an old file.
 *
 * A new file is started when a compaction goes past the current one, or when reading the records
 * written since would take longer at startup than reading the file. A small database has no index
 * file, because reading all records is fast. If no file can be written (full disk), the reference
 * is cleared and the compaction proceeds. With continuous compactions, a cooldown delays the
 * removal so that index files use at most a ninth of the write bandwidth. Writes also go through
 * the background I/O rate limiter, because the WAL shares the disk.
 *
 * Invariants:
 * - N1: A compaction does not remove its first revision from the index while a file is being
 *   written, or before the database refers to the file that it needs.
 * - N2: At most one job exists.
 * - N3: Old files are deleted before the next is started, unless a compaction is waiting for it.
 *   Files therefore do not accumulate.
 *
 * See docs/internals/storage.md; test/unit/state_machine; the simulator, with index files of a
 * few KB.
 */
#include "base/bytes.h"
#include "base/log.h"
#include "base/rate_limiter.h"
#include "base/prng.h"
#include "state_machine/internal.h"

enum {
    CHUNK_MS = 1,           /* time to write one chunk on an idle disk */
    COOLDOWN_FACTOR = 8,    /* the pause after a file, as a multiple of its estimated write time */
    THROTTLE_RETRY_MS = 10, /* when the rate limiter granted nothing */
    RETRY_MS = 60000,       /* after a failure */
    POLL_MS = 100,          /* while no compaction is pending */
    KEY_BYTES = 32,         /* approximate size of a key in the file */
    /* file bytes that take as long to load as the smallest record, a tombstone */
    RECORD_BYTES = 256,
    COMMITS_BEFORE_CLEANUP = 2 /* after these, both meta pages refer to the new file */
};
#define BYTES_MIN (UINT64_C(128) << 20)

static const struct bolt_index_ref NO_INDEX = {.rev = 0};

/* ---- policy ---- */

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

/* Returns true if the records after the current file would take longer to load than the file
 * itself. */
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

/* Returns true if a compaction is pending that the current file does not allow. */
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

/* Returns true if the current file does not allow the pending compaction. Unless a new file is
 * written, the reference must be cleared. */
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
        return; /* wait until the pending reference is committed */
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

/* Packs the next chunk. Returns true if it is complete and the rate limiter allows writing it. */
static bool prepare_chunk(struct state_machine *m)
{
    struct state_machine_index *x = &m->index;
    if (!mvcc_index_file_pack(x->job->file, m->generation->store, MVCC_INDEX_BLOCK_BYTES)) {
        x->next_ms = m->now_ms + 1; /* yield between the parts of a long key history */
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
    /* a file must start at a revision boundary */
    if (x->job == NULL && is_time && !mvcc_write_is_multistep(s)) {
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
        log_warn("failed to write the index file; the next start rebuilds the key index from the "
                 "database",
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

/* ---- lifecycle ---- */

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
    ensure(!m->is_frozen); /* the new generation is already installed */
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
