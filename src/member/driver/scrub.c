/* SPDX-License-Identifier: Apache-2.0
 *
 * The background scrub: reads the whole database file every few days, and reports corruption.
 *
 * Otherwise a corrupt page is found only when a client reads it, possibly after the other members
 * have lost the same data.
 *
 * A worker reads STEP_BYTES, and then the scrub pauses, so that one pass takes scrub_ms. For 8 GB
 * and one week that is 14 KB/s. Each step reads the newest view, so no old pages stay allocated.
 * Ordinary commits rewrite the pages that can be repaired (backend/online_defrag.c).
 *
 * Two kinds of pass run faster. They pause only as long as the last step took, so they use at most
 * half of the disk's time, and they obey the rate limiter (base/rate_limiter.h):
 * - After a fast startup, the first pass also rebuilds the free list (bolt_db_freelist_state). If
 *   much of the file is free, it runs without any limit.
 * - Corruption tends to come in clusters, so a new pass starts as soon as any reader finds a
 *   corrupt page.
 *
 * Invariant: one step runs at a time, and a stop waits for it.
 */
#include "base/bytes.h"
#include "base/thread_role.h"
#include "base/log.h"
#include "bolt/whole_file.h"
#include "driver/internal.h"
#include "core/components.h"

enum {
    STEP_BYTES = 256 << 10,
    FREELIST_STEP_BYTES = 1 << 20, /* step size while rebuilding the free list */
    STEP_MIN_BYTES = 64 << 10,     /* smallest step */
    /* of scrub_ms, after corruption broke the rebuild: 10 minutes per week */
    RESCAN_DIVISOR = 1000,
    RESCAN_MS = 600000,         /* the same delay when scrubbing is disabled */
    TABLE_FULL_PAUSE_MS = 1000, /* between steps while the table of corrupt pages is full */
    REPAIR_TIMEOUT_MS = 30000,  /* how long to wait for a repair from peers */
    REPAIR_TRIES = REPAIR_TIMEOUT_MS / DRIVER_REPAIR_WAIT_MS,
};

static void accelerate(struct driver *d);

static void report_corruption(struct driver *d)
{
    struct backend *b = core_backend(d->core);
    const struct bolt_corruption found = backend_corruption(b);
    if (found.detected == d->scrub.reported) {
        return;
    }
    d->stats.corrupt_pages += found.detected - d->scrub.reported;
    d->scrub.reported = found.detected;
    struct buf cause = BUF_INIT;
    backend_error(b, &cause);
    log_error("detected corrupt pages in the database file",
              LOG_U64("corrupt-pages", found.detected), LOG_U64("unrepaired-pages", found.missing),
              LOG_STR("last-error", buf_cstr(&cause)));
    buf_deinit(&cause);
    accelerate(d);
}

static void report_unrepaired(struct driver *d)
{
    struct scrub_job *s = &d->scrub;
    const struct bolt_corruption found = backend_corruption(core_backend(d->core));
    uint64_t unrepaired = found.missing, now = env_mono_ms(d->env);
    /* Repairs of other pages must not hide one that cannot be repaired. */
    if (d->stats.unrepaired_pages == 0 || found.oldest_missing != s->oldest_missing) {
        s->oldest_missing = found.oldest_missing;
        s->progress_ms = now;
    }
    if (unrepaired == 0 && d->stats.unrepaired_pages > 0) {
        log_info("all corrupt pages have been repaired");
        s->is_repair_stuck = false;
    } else if (!s->is_repair_stuck && now - s->progress_ms >= REPAIR_TIMEOUT_MS) {
        log_error(driver_lost_files(d) != NULL
                      ? "corrupt pages could not be repaired; do not restart this member, because "
                        "it holds the last open copy of its data"
                      : "corrupt pages could not be repaired; restart this member to replace its "
                        "database with another member's. If it is the only member, restore it with "
                        "`cairnctl restore` or `cairnutl snapshot restore`",
                  LOG_U64("unrepaired-pages", unrepaired));
        s->is_repair_stuck = true;
    }
    d->stats.unrepaired_pages = unrepaired;
}

void driver_scrub_report(struct driver *d)
{
    assert_thread(THREAD_MAIN);
    report_corruption(d);
    report_unrepaired(d);
}

bool driver_has_unrepaired_pages(const struct driver *d)
{
    return d->scrub.is_repair_stuck;
}

bool driver_waits_for_page(const struct driver *d, int err, unsigned tries)
{
    return err == ERR_CORRUPT && tries < REPAIR_TRIES && !d->is_stopping && !d->is_failed &&
           core_members(d->core)->count > 1 &&
           backend_corruption(core_backend(d->core)).detected > 0;
}

static void report_freelist(struct driver *d)
{
    bool is_wrong = backend_freelist_state(core_backend(d->core)) == BOLT_FREELIST_MISMATCH;
    if (is_wrong && !d->scrub.has_reported_freelist) {
        log_error("the freelist of the database does not match what was written; its pages are not "
                  "reused, and the next start scans the whole file");
    }
    d->scrub.has_reported_freelist = is_wrong;
}

static void scrub_run(struct env_job *job)
{
    struct scrub_job *s = container_of(job, struct scrub_job, job);
    s->err = bolt_scrub_step(backend_view_tx(s->view), &s->position, s->step_bytes);
}

/* Returns true if the free list is still unknown and the file is over 1.5 times its used size. */
static bool is_urgent(const struct backend *b)
{
    return backend_freelist_state(b) == BOLT_FREELIST_SCAN_NEEDED &&
           backend_size_bytes(b) > backend_used_bytes(b) / 2 * 3;
}

/* Sets `*out_ms` to the pause before the next step. Returns false if no step is needed. */
static bool pause_of(const struct driver *d, uint64_t *out_ms)
{
    const struct backend *b = core_backend(d->core);
    switch (backend_freelist_state(b)) {
    case BOLT_FREELIST_SCAN_NEEDED: *out_ms = is_urgent(b) ? 0 : d->scrub.took_ms; return true;
    case BOLT_FREELIST_SCAN_FAILED:
        *out_ms = d->config.scrub_ms > 0 ? d->config.scrub_ms / RESCAN_DIVISOR : RESCAN_MS;
        return true;
    case BOLT_FREELIST_KNOWN:
    case BOLT_FREELIST_SCAN_DONE:
    case BOLT_FREELIST_MISMATCH: break;
    }
    *out_ms = d->config.scrub_ms / (backend_used_bytes(b) / STEP_BYTES + 1) + 1;
    if (d->scrub.is_accelerated) {
        *out_ms = u64_min(*out_ms, backend_corruption(b).is_nearly_full ? TABLE_FULL_PAUSE_MS
                                                                        : d->scrub.took_ms);
    }
    return d->config.scrub_ms > 0;
}

static void restart_pass(struct driver *d)
{
    bolt_scrub_deinit(&d->scrub.position);
    bolt_scrub_init(&d->scrub.position);
}

static void schedule_step(struct driver *d)
{
    uint64_t ms;
    if (backend_freelist_state(core_backend(d->core)) == BOLT_FREELIST_SCAN_FAILED &&
        d->scrub.position.bytes > 0) {
        restart_pass(d); /* only a complete pass rebuilds the free list */
    }
    if (pause_of(d, &ms)) {
        d->env->exec->ops->timer_start(d->env->exec, &d->scrub.pause, ms);
    }
}

static bool is_rebuilding_freelist(const struct backend *b)
{
    return backend_freelist_state(b) == BOLT_FREELIST_SCAN_NEEDED ||
           backend_freelist_state(b) == BOLT_FREELIST_SCAN_FAILED;
}

/* Restarts the pass now, or when the running step finishes. */
static void restart_pass_soon(struct driver *d)
{
    d->scrub.is_abandoned = d->scrub.view != NULL;
    if (!d->scrub.is_abandoned) {
        restart_pass(d);
    }
}

/* Starts a fast pass. A pass that rebuilds the free list finishes first. */
static void accelerate(struct driver *d)
{
    struct scrub_job *s = &d->scrub;
    if (s->is_accelerated || d->config.scrub_ms == 0) {
        return;
    }
    s->is_accelerated = true;
    if (!is_rebuilding_freelist(core_backend(d->core))) {
        restart_pass_soon(d);
    }
    if (s->pause.is_active) {
        schedule_step(d);
    }
}

static void scrub_done(struct env_job *job)
{
    struct driver *d = container_of(job, struct driver, scrub.job);
    struct scrub_job *s = &d->scrub;
    ensure(s->view != NULL);
    report_corruption(d);
    backend_view_release(s->view);
    s->view = NULL;
    s->took_ms = env_mono_ms(d->env) - s->began_ms;
    report_freelist(d);
    if (s->err == ERR_END && s->position.rebuilds_freelist) {
        log_info("rebuilt the freelist of the database", LOG_U64("bytes-read", s->position.bytes),
                 LOG_U64("unrepaired-pages", s->position.corrupt_count));
    } else if (s->err == ERR_END) {
        log_info("finished the scrub of the database file", LOG_U64("bytes", s->position.bytes),
                 LOG_U64("unrepaired-pages", s->position.corrupt_count));
        d->stats.scrubbed_ms = env_mono_ms(d->env);
        s->is_accelerated = s->is_accelerated && s->is_abandoned;
    } else if (s->err != 0) {
        log_warn("failed to scrub the database file", LOG_U64("bytes-read", s->position.bytes),
                 LOG_ERR(s->err));
        /* otherwise it would loop at full speed up to the same error */
        s->is_accelerated = false;
    }
    if (s->err != 0 || s->is_abandoned) {
        restart_pass(d);
        s->is_abandoned = false;
    }
    if (!d->is_stopping && !d->is_failed) {
        schedule_step(d);
    }
    driver_schedule(d);
}

/* Returns the size of the next step, or 0 if the rate limiter has no budget. A normal pass bypasses
 * the limiter: its pauses are long, and smaller steps would make it exceed scrub_ms. */
static uint64_t step_bytes(struct driver *d)
{
    const struct backend *b = core_backend(d->core);
    if (!is_rebuilding_freelist(b) && !d->scrub.is_accelerated) {
        return STEP_BYTES;
    }
    uint64_t max_bytes =
        d->config.freelist_scan_bytes != 0 ? d->config.freelist_scan_bytes : FREELIST_STEP_BYTES;
    max_bytes = is_rebuilding_freelist(b) ? max_bytes : STEP_BYTES;
    uint64_t unit = max_bytes < STEP_MIN_BYTES ? max_bytes : STEP_MIN_BYTES;
    struct rate_limiter *limiter = is_urgent(b) ? NULL : &d->limiter;
    return rate_limiter_request(limiter, RATE_LIMITER_SCRUB, max_bytes / unit, unit,
                                env_mono_ms(d->env)) *
           unit;
}

static void on_pause_over(struct env_timer *t)
{
    struct driver *d = container_of(t, struct driver, scrub.pause);
    struct scrub_job *s = &d->scrub;
    if (d->is_stopping || d->is_failed) {
        return;
    }
    ensure(s->view == NULL);
    s->step_bytes = step_bytes(d);
    if (s->step_bytes == 0) {
        d->env->exec->ops->timer_start(d->env->exec, &s->pause, RATE_LIMITER_STEP_MS);
        return;
    }
    s->view = backend_view_acquire(core_backend(d->core));
    s->began_ms = env_mono_ms(d->env);
    s->job.run = scrub_run;
    s->job.done = scrub_done;
    d->env->exec->ops->submit(d->env->exec, ENV_THREAD_WORKER, &s->job);
}

void driver_scrub_start(struct driver *d)
{
    schedule_step(d);
}

void driver_scrub_opened(struct driver *d)
{
    restart_pass_soon(d);
    d->scrub.reported = 0;
    report_corruption(d);
}

void driver_scrub_init(struct driver *d)
{
    bolt_scrub_init(&d->scrub.position);
    d->scrub.pause.fire = on_pause_over;
}

void driver_scrub_end(struct driver *d)
{
    d->env->exec->ops->timer_stop(d->env->exec, &d->scrub.pause);
}

void driver_scrub_deinit(struct driver *d)
{
    if (d->scrub.view != NULL) { /* only after a simulated power failure */
        backend_view_release(d->scrub.view);
    }
    bolt_scrub_deinit(&d->scrub.position);
}
