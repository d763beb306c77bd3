/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/uploader/distrust.h"

#include "backup/repository/timeline.h"
#include "base/backoff.h"
#include "base/err.h"
#include "core/conditions.h"
#include "core/db_access.h"

enum {
    TIMEOUT_MS = 10000,
    REPLACE_MS = 1000, /* backoff of base backups, in case a record can never be satisfied */
    REPLACE_MAX_MS = 6 * 3600 * 1000,
};

static int64_t trusted_rev(const struct distrust *d)
{
    return d->upstream != NULL ? d->upstream->trusted_rev(d->upstream->arg)
                               : core_agreed_rev(d->core);
}

bool distrust_has_wrong_data(const struct distrust *d)
{
    return core_is_diverged(d->core) || d->quorum_check->is_outvoted ||
           (d->upstream != NULL && trusted_rev(d) != INT64_MAX);
}

bool distrust_is_unrecorded(const struct distrust *d)
{
    return distrust_has_wrong_data(d) && (!d->had_wrong_data || d->is_pending);
}

bool distrust_needs_warning(const struct distrust *d)
{
    return core_is_disputed(d->core) || d->is_pending ||
           (core_is_diverged(d->core) ? !d->had_wrong_data : d->quorum_check->is_outvoted);
}

bool distrust_member(struct distrust *d, uint64_t member_id)
{
    if (d->is_pending) {
        return false;
    }
    d->record = (struct backup_distrust){.member_id = member_id};
    d->is_pending = true;
    return true;
}

/* Only the process that found the divergence knows when the member last agreed. The bounds from the
 * uploader cover a request that is still in flight. */
static void own_record_bound(struct distrust *d, const struct backup_uploader_stats *st)
{
    ensure(d->is_pending && d->record.member_id == core_member_id(d->core));
    d->record.from = distrust_has_wrong_data(d) ? trusted_rev(d) : 0;
    if (st->objects > 0) {
        d->record.timeline = (struct backup_timeline){st->timeline, core_cluster_id(d->core)};
        d->record.to = core_rev(d->core);
        d->record.time_s = st->now_s + 1;
    }
}

void distrust_update(struct distrust *d, bool has_no_timeline)
{
    struct backup_uploader_stats st;
    bool is_wrong = distrust_has_wrong_data(d);
    d->is_pending &= !has_no_timeline || d->record.timeline.number != 0;
    if (d->is_own && !d->is_pending) {
        backup_uploader_set_needs_distrust(d->uploader, false);
        d->is_own = false;
    }
    d->had_wrong_data &=
        d->upstream == NULL || is_wrong; /* a standby's verification can clear it */
    if (is_wrong && !d->had_wrong_data) {
        backup_uploader_set_needs_distrust(d->uploader, true);
        d->had_wrong_data = true;
        d->is_own = false;
    }
    backup_uploader_stats(d->uploader, &st);
    if (st.needs_distrust && !d->is_own && distrust_member(d, core_member_id(d->core))) {
        d->is_own = true;
        own_record_bound(d, &st);
    } else if (d->was_disputed && !core_is_disputed(d->core)) {
        /* The end of a dispute does not show who was wrong, so its record names no member. */
        d->was_disputed = !is_wrong && !distrust_member(d, 0);
    }
    d->was_disputed |= core_is_disputed(d->core);
    ensure(!st.needs_distrust || d->is_pending);
}

static void on_put(struct objstore_call *c)
{
    struct distrust *d = c->arg;
    d->is_pending = c->err != 0 && c->err != ERR_EXISTS;
}

void distrust_store(struct distrust *d, const struct backup_list *l)
{
    if (!d->is_pending || d->put.pending != NULL) {
        return;
    }
    ensure(l->timeline.number != 0);
    const struct backup_listed_base *base =
        backup_list_base(l, (struct backup_target){.kind = BACKUP_LATEST});
    struct backup_distrust r = d->record;
    struct backup_timeline_info end;
    char name[BACKUP_NAME_BYTES];
    backup_timeline_set_bounds(&end, l);
    r.timeline = r.timeline.number != 0 ? r.timeline : l->timeline;
    if (backup_timeline_is_same(r.timeline, l->timeline)) {
        r.to = end.revision > r.to ? end.revision : r.to;
        r.from = r.from == 0 && base != NULL ? base->name.revision : r.from;
        r.time_s = base != NULL && base->name.time_s > r.time_s ? base->name.time_s : r.time_s;
    }
    struct rcbuf *empty = rcbuf_from(SLICE_LIT(""));
    backup_distrust_name(&r, name);
    d->put.on_done = on_put;
    d->put.arg = d;
    d->put.timeout_ms = TIMEOUT_MS;
    objstore_put(d->repo->store, name, empty, &d->put);
    rcbuf_unref(empty);
}

bool distrust_replace_base(struct distrust *d, const struct backup_list *l,
                           const struct backup_base *base, int64_t revision)
{
    uint64_t now_ms = env_mono_ms(d->repo->env);
    if (!backup_list_lacks_trusted_base(l, base, revision)) {
        return false;
    }
    if (l->distrust_count != d->listed_count) {
        d->listed_count = l->distrust_count;
        d->replacements = 0;
        d->replace_ms = 0;
    }
    if (now_ms >= d->replace_ms && backup_uploader_replace_base(d->uploader, base)) {
        d->replace_ms = now_ms + backoff_ms(++d->replacements, REPLACE_MS, REPLACE_MAX_MS);
    }
    return true;
}

void distrust_stop(struct distrust *d)
{
    objstore_cancel(d->repo->store, &d->put);
    objstore_call_deinit(&d->put);
}
