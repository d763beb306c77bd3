/* SPDX-License-Identifier: Apache-2.0
 *
 * driver/space: tells when the database file was made smaller (backend/space).
 */
#include "base/lane.h"
#include "base/log.h"
#include "driver/internal.h"

static void tell(const struct backend_sweeps *t)
{
    if (t->err != 0) {
        log_warn("the database file cannot be made smaller", LOG_ERR(t->err),
                 LOG_U64("size-bytes", t->to_bytes));
        return;
    }
    log_info("gave space back", LOG_U64("from-bytes", t->from_bytes),
             LOG_U64("to-bytes", t->to_bytes), LOG_U64("moved-bytes", t->last_moved_bytes),
             LOG_U64("held-by-readers-bytes", t->held_bytes), LOG_NS("took", t->took_ms * 1000000));
}

void driver_space_opened(struct driver *d)
{
    d->sweeps = *backend_sweeps(core_backend(d->core));
}

void driver_space_told(struct driver *d)
{
    ensure_lane(LANE_LOOP);
    const struct backend_sweeps *t = backend_sweeps(core_backend(d->core));
    ensure(t->moved_bytes >= d->sweeps.moved_bytes);
    d->stats.moved_bytes += t->moved_bytes - d->sweeps.moved_bytes;
    bool is_over = t->count != d->sweeps.count;
    /* Lost pages end each sweep alike, and one is tried every few seconds. */
    bool is_news = t->err == 0 || t->err != d->sweeps.err || t->was_asked;
    d->sweeps = *t;
    if (is_over && t->was_asked) {
        driver_timed(d, DRIVER_DEFRAG, t->took_ms * 1000000);
    }
    if (is_over && is_news) {
        tell(t);
    }
}

bool driver_is_defragmenting(const struct driver *d)
{
    return backend_is_squeezing(core_backend(d->core));
}
