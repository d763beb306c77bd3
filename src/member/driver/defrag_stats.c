/* SPDX-License-Identifier: Apache-2.0
 *
 * Logs and times the passes of online defragmentation (backend/online_defrag.c).
 */
#include "base/thread_role.h"
#include "base/log.h"
#include "driver/internal.h"
#include "core/components.h"

static void log_pass(const struct backend_defrag_stats *t)
{
    if (t->err != 0) {
        log_warn("failed to shrink the database file", LOG_ERR(t->err),
                 LOG_U64("size-bytes", t->to_bytes));
        return;
    }
    log_info("shrank the database file", LOG_U64("from-bytes", t->from_bytes),
             LOG_U64("to-bytes", t->to_bytes), LOG_U64("moved-bytes", t->last_moved_bytes),
             LOG_U64("held-by-readers-bytes", t->held_bytes),
             LOG_NS("took", t->duration_ms * 1000000));
}

void driver_defrag_opened(struct driver *d)
{
    d->defrag = *backend_defrag_stats(core_backend(d->core));
}

void driver_defrag_report(struct driver *d)
{
    assert_thread(THREAD_MAIN);
    const struct backend_defrag_stats *t = backend_defrag_stats(core_backend(d->core));
    ensure(t->moved_bytes >= d->defrag.moved_bytes);
    d->stats.moved_bytes += t->moved_bytes - d->defrag.moved_bytes;
    bool is_finished = t->count != d->defrag.count;
    /* With unrepaired pages, a pass fails with the same error every few seconds. Log it only
     * once. */
    bool should_log = t->err == 0 || t->err != d->defrag.err || t->was_requested;
    d->defrag = *t;
    if (is_finished && t->was_requested) {
        driver_observe(d, DRIVER_DEFRAG, t->duration_ms * 1000000);
    }
    if (is_finished && should_log) {
        log_pass(t);
    }
}

bool driver_is_defragmenting(const struct driver *d)
{
    return backend_is_defragmenting(core_backend(d->core));
}
