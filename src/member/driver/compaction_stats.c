/* SPDX-License-Identifier: Apache-2.0
 *
 * Logs and times compactions.
 *
 * A compaction has no job of its own. Ordinary batches remove its records over many loop
 * iterations. This file therefore polls the store once per iteration, to detect when a compaction
 * starts and when the finished revision advances.
 *
 * Invariant: a store's counters only increase. They are read again when the database is replaced.
 */
#include "base/gocompat.h"
#include "base/thread_role.h"
#include "base/log.h"
#include "driver/internal.h"
#include "core/components.h"

/* Returns the hash of the compaction at `rev`, or 0 if none was computed
 * (state_machine/compact.c). */
static uint32_t hash_of(const struct mvcc_store *store, int64_t rev)
{
    struct mvcc_hash_value all[MVCC_HASHES_MAX];
    size_t count = mvcc_hash_list_cached(store, all);
    ensure(count <= MVCC_HASHES_MAX);
    return count > 0 && all[count - 1].rev == rev ? all[count - 1].hash : 0;
}

static void log_finished(struct driver *d, int64_t rev, uint64_t took_ns, uint64_t removed)
{
    struct core_status st;
    struct buf size = BUF_INIT, in_use = BUF_INIT;
    core_status(d->core, &st);
    gocompat_size(&size, st.db_size);
    gocompat_size(&in_use, st.db_size_in_use);
    log_info("finished scheduled compaction", LOG_I64("compact-revision", rev),
             LOG_NS("took", took_ns), LOG_U64("number-of-keys-compacted", removed),
             LOG_U64("hash", hash_of(core_store(d->core), rev)),
             LOG_U64("current-db-size-bytes", st.db_size),
             LOG_STR("current-db-size", buf_cstr(&size)),
             LOG_U64("current-db-size-in-use-bytes", st.db_size_in_use),
             LOG_STR("current-db-size-in-use", buf_cstr(&in_use)));
    buf_deinit(&size);
    buf_deinit(&in_use);
}

/* An interrupted compaction resumes at once and may finish before the first poll. */
void driver_compaction_opened(struct driver *d)
{
    assert_thread(THREAD_MAIN);
    struct compaction_stats *v = &d->compaction;
    const struct mvcc_store *store = core_store(d->core);
    *v = (struct compaction_stats){.done_rev = mvcc_compact_finished_rev(store),
                                   .removed = mvcc_counts(store)->compacted};
    if (mvcc_compact_state(store) != MVCC_COMPACT_IDLE) {
        v->begin_ns = driver_now_ns(d);
        log_info("resume scheduled compaction",
                 LOG_I64("scheduled-compact-revision", mvcc_compact_rev(store)));
    }
}

/* A compaction that starts and ends between two polls is timed from the start of this iteration. */
void driver_compaction_poll(struct driver *d, uint64_t iteration_ns)
{
    struct compaction_stats *v = &d->compaction;
    const struct mvcc_store *store = core_store(d->core);
    int64_t done_rev = mvcc_compact_finished_rev(store);
    uint64_t removed = mvcc_counts(store)->compacted;
    if (done_rev != v->done_rev) {
        uint64_t took_ns = driver_now_ns(d) - (v->begin_ns != 0 ? v->begin_ns : iteration_ns);
        driver_observe(d, DRIVER_COMPACTION, took_ns);
        log_finished(d, done_rev, took_ns, removed - v->removed);
        v->begin_ns = 0;
    }
    v->done_rev = done_rev;
    if (v->begin_ns == 0) {
        v->removed = removed;
        v->begin_ns = mvcc_compact_state(store) != MVCC_COMPACT_IDLE ? driver_now_ns(d) : 0;
    }
}
