/* SPDX-License-Identifier: Apache-2.0
 *
 * Online defragmentation: keeps the file close to the size of its contents.
 *
 * Deleting records frees pages but does not shrink the file. etcd's defragmentation copies the
 * database, which needs an operator, disk space for two files and a pause. Here each batch moves
 * some pages from beyond a target size into free pages below it (bolt/relocate.c), and later
 * commits truncate the file. If there is nothing else to commit, batches are made for this purpose
 * alone.
 *
 *     IDLE -> RELOCATING -> RECLAIMING (until old pages are free and truncated)
 *       ^          ^------------/ another pass if the file is still too large
 *       \-----------------------/
 *
 * A run starts automatically when the file is well above its peak usage of the last hour. Space
 * that every compaction period needs again is thus kept, and a growing database is left alone. Runs
 * also rewrite corrupt pages whose contents are known. A requested run (Defragment) starts
 * immediately and shrinks the file as far as possible. If the file was opened without a scan for
 * free pages (bolt_db_freelist_state), shrinking waits until they are known.
 *
 * A client's request ends when the reported size (dbSize) is final, because etcdctl times out after
 * 5 s. The stage TRUNCATING then releases the rest of the file, and ends with the first commit that
 * truncates nothing.
 *
 * Invariants:
 * - P1: Only page placement changes, never the data that is read or written.
 * - P2: Relocation does not grow the file.
 * - P3: A run ends after at most PASSES_MAX passes.
 *
 * An unreadable page aborts the run, but not the batch.
 *
 * Thread: main, except for online_defrag_run, which runs on the backend thread while its batch owns
 * the relocation state.
 * See docs/internals/storage.md; test/unit/backend/online_defrag_test.c.
 */
#include "backend/internal.h"
#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/thread_role.h"
#include "base/limits.h"
#include "base/rate_limiter.h"
#include "bolt/shrink.h"

enum {
    BATCH_PAGES_MAX = 1024, /* pages moved per batch */
    PASSES_MAX = 3,
    /* low-gain commits that end a wait; old pages are free after one commit and truncated after
     * two */
    IDLE_COMMITS = 3,
    IDLE_GAIN_PAGES = 64,
    WRITES_ACTIVE_MS = 2 * RATE_LIMITER_STEP_MS,
    LOW_DISK_INTERVAL_MS = 2000, /* between runs while the disk is nearly full */
    UNUSED_END_BYTES = 96 << 20, /* unused space after the last page that justifies a run */
    REPAIR_INTERVAL_MS = 10000,  /* between runs for corrupt pages */
    SLACK_BYTES = 1 << 20,       /* this much plus 10 % may remain without another pass */
};

static uint64_t live_pages(const struct bolt_stats *n)
{
    ensure(n->free_pages + n->pending_pages <= n->hwm);
    return n->hwm - n->free_pages - n->pending_pages;
}

/* Live pages plus those that open views still read. The other pending pages become free with the
 * next commit. */
static uint64_t used_pages(const struct bolt_stats *n)
{
    ensure(n->held_pages <= n->pending_pages);
    return live_pages(n) + n->held_pages;
}

static bool is_request_running(const struct online_defrag *s)
{
    ensure(s->requests_done <= s->requests_started);
    return s->requests_done < s->requests_started;
}

/* Returns true while the file is being shrunk as far as possible. */
static bool is_shrinking_fully(const struct online_defrag *s)
{
    return is_request_running(s) || s->stage == DEFRAG_TRUNCATING;
}

/* ---- target size ---- */

/* Returns true while the free pages are unknown, so that nothing can be moved. */
static bool is_freelist_unknown(const struct online_defrag *s)
{
    return s->freelist_state == BOLT_FREELIST_SCAN_NEEDED ||
           s->freelist_state == BOLT_FREELIST_SCAN_DONE;
}

static void record_usage(struct online_defrag *s, uint64_t now_ms)
{
    uint64_t slot = now_ms / (s->window_ms / DEFRAG_WINDOW_SLOTS);
    ensure(slot >= s->slot);
    for (uint64_t i = s->slot + 1; i <= slot && i <= s->slot + DEFRAG_WINDOW_SLOTS; i++) {
        s->peak_pages[i % DEFRAG_WINDOW_SLOTS] = 0;
    }
    s->slot = slot;
    uint64_t *use = &s->peak_pages[s->slot % DEFRAG_WINDOW_SLOTS];
    *use = used_pages(&s->stats) > *use ? used_pages(&s->stats) : *use;
}

/* Returns the size, in pages, that the file may keep, or UINT64_MAX if usage is growing or has not
 * been observed long enough. */
static uint64_t target_pages(const struct online_defrag *s)
{
    uint64_t newest = s->peak_pages[s->slot % DEFRAG_WINDOW_SLOTS];
    uint64_t peak = 0;
    if (s->is_disk_low) {
        return used_pages(&s->stats) + used_pages(&s->stats) / 20 +
               SLACK_BYTES / s->stats.page_size;
    }
    for (unsigned i = 1; i < DEFRAG_WINDOW_SLOTS; i++) {
        uint64_t use = s->peak_pages[(s->slot + i) % DEFRAG_WINDOW_SLOTS];
        peak = use > peak ? use : peak;
    }
    if (peak == 0 || newest > peak + peak / 64) {
        return UINT64_MAX;
    }
    peak = newest > peak ? newest : peak;
    return peak + peak / 20 + s->spare_pages;
}

/* ---- stages ---- */

static void finish_run(struct online_defrag *s, int err)
{
    struct backend_defrag_stats *t = &s->report;
    ensure(s->stage != DEFRAG_IDLE);
    s->stage = DEFRAG_IDLE;
    s->next_run_ms = s->now_ms + s->window_ms / DEFRAG_WINDOW_SLOTS;
    if (s->is_disk_low &&
        /* a run that gained nothing is not repeated soon */
        s->stats.size_bytes < t->from_bytes) {
        s->next_run_ms = u64_min(s->next_run_ms, s->now_ms + LOW_DISK_INTERVAL_MS);
    }
    t->count++;
    t->err = err;
    t->to_bytes = s->stats.size_bytes;
    t->held_bytes = s->stats.held_pages * s->stats.page_size;
    t->duration_ms = s->now_ms - s->started_ms;
    t->was_requested = is_request_running(s);
    if (t->was_requested) {
        s->requests_done = s->requests_started;
        s->request_err = err;
    }
}

static void start_run(struct online_defrag *s, enum defrag_stage stage)
{
    if (s->stage != DEFRAG_IDLE) {
        ensure(!is_request_running(s)); /* a request may take over an automatic run */
    }
    s->stage = stage;
    s->passes = 0;
    s->idle_commits = 0;
    s->started_ms = s->now_ms;
    s->report.from_bytes = s->stats.size_bytes;
    s->report.last_moved_bytes = 0;
}

/* Sets the page at which the file should end. Returns true if the gain justifies a pass over the
 * whole file. */
static bool is_too_large(const struct online_defrag *s, uint64_t *out_target)
{
    uint64_t contents = live_pages(&s->stats);
    uint64_t target_size = target_pages(s);
    if (is_freelist_unknown(s)) {
        *out_target = UINT64_MAX;
        return false;
    }
    if (is_request_running(s)) {
        uint64_t enough = contents + contents / 10 + SLACK_BYTES / s->stats.page_size;
        *out_target = contents + contents / 50;
        return s->stats.hwm > (s->passes == 0 ? *out_target : enough);
    }
    *out_target = target_size;
    if (target_size == UINT64_MAX) {
        return false;
    }
    /* Commits truncate the file in steps. On an idle member, only a run produces these commits. */
    uint64_t file_pages = s->stats.file_bytes / s->stats.page_size;
    return s->stats.hwm > target_size + target_size / 20 + s->spare_pages ||
           file_pages > target_size + UNUSED_END_BYTES / s->stats.page_size;
}

static void start_pass(struct online_defrag *s)
{
    uint64_t target;
    bool is_large = is_too_large(s, &target);
    if (s->passes == PASSES_MAX || (!is_large && !s->needs_repair)) {
        finish_run(s, 0);
        return;
    }
    /* no page is beyond this target, so only corrupt pages move */
    target = is_large ? target : UINT64_MAX;
    s->needs_repair = false;
    bolt_relocation_deinit(&s->relocation);
    bolt_relocation_init(&s->relocation, target);
    s->stage = DEFRAG_RELOCATING;
    s->passes++;
}

/* Starts a run if one is requested or due. No batch may be in flight. */
static void maybe_start_run(struct online_defrag *s, uint64_t now_ms)
{
    uint64_t target;
    s->now_ms = now_ms > s->now_ms ? now_ms : s->now_ms;
    record_usage(s, s->now_ms);
    if (s->requests_made > s->requests_started && !is_request_running(s) &&
        !is_freelist_unknown(s)) {
        start_run(s, DEFRAG_RECLAIMING);
        s->requests_started = s->requests_made;
        s->is_request_new = true;
        return;
    }
    bool is_due = s->now_ms >= s->next_run_ms && is_too_large(s, &target);
    s->needs_repair = s->repairable > 0 && s->now_ms >= s->next_repair_ms;
    if (s->stage == DEFRAG_IDLE && (is_due || s->needs_repair)) {
        s->next_repair_ms = s->now_ms + REPAIR_INTERVAL_MS;
        start_run(s, DEFRAG_RELOCATING);
        start_pass(s);
    }
}

/* ---- batches ---- */

/* Fetches the state that other threads (readers, the scrub) update. */
static void poll_file_state(struct backend *b)
{
    b->defrag.repairable = bolt_db_corruption(b->file->db).repairable;
    b->defrag.freelist_state = bolt_db_freelist_state(b->file->db);
}

static uint64_t request_budget(struct backend *b, uint64_t want)
{
    struct online_defrag *s = &b->defrag;
    struct rate_limiter *limiter =
        s->is_exclusive && is_request_running(s) ? NULL : b->rate_limiter;
    uint64_t granted =
        rate_limiter_request(limiter, RATE_LIMITER_DEFRAG, want, s->stats.page_size, s->now_ms);
    s->is_throttled = granted < want;
    return granted;
}

void online_defrag_plan(struct backend *b, struct defrag_work *w, uint64_t now_ms)
{
    struct online_defrag *s = &b->defrag;
    poll_file_state(b);
    maybe_start_run(s, now_ms);
    uint64_t target_size = target_pages(s);
    s->last_batch_ms = s->now_ms;
    if (b->write_buffer.records.end > b->batched_records) {
        s->writes_active_until_ms = s->now_ms + WRITES_ACTIVE_MS;
    }
    *w = (struct defrag_work){.keep_bytes = UINT64_MAX,
                              .is_urgent = rate_limiter_is_urgent(b->rate_limiter)};
    if (is_shrinking_fully(s)) {
        w->keep_bytes = 0;
        w->is_first = s->is_request_new;
        s->is_request_new = false;
    } else if (target_size < UINT64_MAX / s->stats.page_size) {
        w->keep_bytes = target_size * s->stats.page_size;
    }
    s->is_throttled = false;
    if (s->stage == DEFRAG_RELOCATING) {
        w->pages_max = request_budget(b, BATCH_PAGES_MAX);
        w->relocation = w->pages_max > 0 ? &s->relocation : NULL;
    } else if (s->stage == DEFRAG_TRUNCATING && s->now_ms < s->writes_active_until_ms) {
        /* Every commit truncates. The budget decides only whether the next commit follows
         * immediately. */
        (void)request_budget(b, BOLT_TRUNCATE_STEP_BYTES / s->stats.page_size);
    }
}

/* The failpoints at which etcd's tests crash, delay or fail a defragmentation. */
static int defrag_failpoints(void)
{
    int err = FAILPOINT_ERR(defragOpenFileError);
    FAILPOINT(defragBeforeCopy);
    if (err == 0) {
        err = FAILPOINT_ERR(defragdbFail);
    }
    FAILPOINT(defragBeforeRename);
    return err;
}

void online_defrag_run(struct defrag_work *w, struct bolt_tx *tx)
{
    bolt_tx_allow_truncate(tx, w->keep_bytes);
    if (w->is_urgent) {
        bolt_tx_set_urgent(tx);
    }
    if (w->is_first) {
        w->err = defrag_failpoints();
    }
    if (w->relocation != NULL) {
        uint64_t before = w->relocation->moved;
        w->err = bolt_relocation_step(tx, w->relocation, w->pages_max);
        w->moved = w->relocation->moved - before;
    }
}

static uint64_t decrease(uint64_t before, uint64_t after)
{
    return before > after ? before - after : 0;
}

/* Returns the pages that a commit released from pending, removed from the high-water mark, or
 * truncated. Truncation does not count while a client waits. */
static uint64_t reclaimed_pages(const struct online_defrag *s, const struct bolt_stats *before)
{
    uint64_t pages = decrease(before->pending_pages, s->stats.pending_pages) +
                     decrease(before->hwm, s->stats.hwm);
    if (is_request_running(s) && !s->is_exclusive) {
        return pages;
    }
    return pages + decrease(before->file_bytes, s->stats.file_bytes) / s->stats.page_size;
}

void online_defrag_on_commit(struct backend *b, const struct defrag_work *w)
{
    struct online_defrag *s = &b->defrag;
    struct bolt_stats before = s->stats;
    bool was_shrinking_fully = is_shrinking_fully(s);
    s->stats = w->stats;
    s->report.moved_bytes += w->moved * s->stats.page_size;
    s->report.last_moved_bytes += w->moved * s->stats.page_size;
    if (w->err != 0 && w->err != ERR_END) {
        finish_run(s, w->err);
    } else if (s->stage == DEFRAG_RELOCATING && w->err == ERR_END) {
        s->stage = DEFRAG_RECLAIMING;
        s->idle_commits = 0;
    } else if (s->stage == DEFRAG_RECLAIMING) {
        s->idle_commits += reclaimed_pages(s, &before) < IDLE_GAIN_PAGES;
        if (s->idle_commits >= IDLE_COMMITS) {
            start_pass(s);
        }
    }
    if (was_shrinking_fully && !is_request_running(s)) {
        s->stage = s->stats.file_bytes < before.file_bytes ? DEFRAG_TRUNCATING : DEFRAG_IDLE;
    }
}

/* The rate limiter accumulates budget for one RATE_LIMITER_STEP_MS only. Waiting for a longer batch
 * interval would waste the rest. */
uint64_t online_defrag_due_ms(const struct backend *b)
{
    const struct online_defrag *s = &b->defrag;
    return s->stage == DEFRAG_IDLE
               ? UINT64_MAX
               : s->last_batch_ms + u64_min(b->batch_interval_ms, RATE_LIMITER_STEP_MS);
}

/* Called on every core step. The statistics change only with commits, so while idle one poll per
 * batch interval is enough. */
bool online_defrag_wants_batch(struct backend *b, uint64_t now_ms)
{
    struct online_defrag *s = &b->defrag;
    bool is_idle = s->stage == DEFRAG_IDLE && s->requests_made == s->requests_done;
    if (is_idle && now_ms < s->next_poll_ms) {
        return false;
    }
    s->next_poll_ms = now_ms + b->batch_interval_ms;
    poll_file_state(b);
    maybe_start_run(s, now_ms);
    /* Old views may have been closed since. Only a commit detects that, and an idle member makes
     * none. */
    bool may_be_free = s->stats.held_pages > 0 &&
                       s->now_ms >= s->last_batch_ms + s->window_ms / DEFRAG_WINDOW_SLOTS;
    bool is_unpaced = is_shrinking_fully(s)
                          ? !s->is_throttled
                          : s->stage != DEFRAG_IDLE && rate_limiter_is_off(b->rate_limiter, now_ms);
    return is_unpaced || may_be_free || s->freelist_state == BOLT_FREELIST_SCAN_DONE ||
           s->now_ms >= online_defrag_due_ms(b);
}

/* ---- lifecycle and accessors ---- */

void online_defrag_init(struct backend *b, const struct backend_options *o)
{
    struct online_defrag *s = &b->defrag;
    bolt_db_stats(b->file->db, &s->stats);
    uint64_t spare = o->defrag_spare_bytes != 0 ? o->defrag_spare_bytes : LIMIT_DEFRAG_SLACK_BYTES;
    s->window_ms = o->defrag_window_ms != 0 ? o->defrag_window_ms : LIMIT_DEFRAG_WINDOW_MS;
    s->spare_pages = spare / s->stats.page_size;
    ensure(s->window_ms >= DEFRAG_WINDOW_SLOTS);
    s->leaf_bytes_max = LIMIT_COMMIT_LEAVES_BYTES;
    bolt_relocation_init(&s->relocation, 0);
}

void backend_disk_space_set(struct backend *b, bool is_low, uint64_t available_bytes)
{
    assert_thread(THREAD_MAIN);
    struct online_defrag *s = &b->defrag;
    if (is_low && !s->is_disk_low) {
        s->next_run_ms = 0;
    }
    s->is_disk_low = is_low;
    /* The old copies of rewritten leaves become free only after the next commit. */
    s->leaf_bytes_max = u64_min(available_bytes / 4 + 1, LIMIT_COMMIT_LEAVES_BYTES);
}

bool backend_is_disk_low(const struct backend *b)
{
    return b->defrag.is_disk_low;
}

void online_defrag_deinit(struct backend *b)
{
    ensure(b->in_flight == NULL); /* a batch would own the relocation state */
    bolt_relocation_deinit(&b->defrag.relocation);
}

uint64_t backend_defrag_request(struct backend *b, bool is_exclusive)
{
    assert_thread(THREAD_MAIN);
    b->defrag.is_exclusive = is_exclusive;
    return ++b->defrag.requests_made;
}

int backend_defrag_result(const struct backend *b, uint64_t request_id)
{
    ensure(request_id > 0);
    ensure(request_id <= b->defrag.requests_made);
    return request_id <= b->defrag.requests_done ? b->defrag.request_err : ERR_AGAIN;
}

bool backend_is_defragmenting(const struct backend *b)
{
    return b->defrag.requests_done < b->defrag.requests_made;
}

/* backend_batch_finish updates both terms together, so no data is counted twice. */
uint64_t backend_used_bytes(const struct backend *b)
{
    assert_thread(THREAD_MAIN);
    return live_pages(&b->defrag.stats) * b->defrag.stats.page_size + b->write_buffer.written -
           b->write_buffer.dropped;
}

const struct backend_defrag_stats *backend_defrag_stats(const struct backend *b)
{
    return &b->defrag.report;
}
