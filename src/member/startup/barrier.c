/* SPDX-License-Identifier: Apache-2.0 */
#include "startup/barrier.h"

#include <inttypes.h>

#include "base/err.h"

static void peer_describe(const struct restore_barrier_peer *o, struct buf *error)
{
    buf_printf(error, "%s%s (%s): ", error->len > 0 ? "; " : "", o->name, o->url);
}

static void point_describe(const struct restore_barrier_plan *p, struct buf *error)
{
    char time[BACKUP_RFC3339_BYTES];
    backup_time_rfc3339(p->time_s, time);
    buf_printf(error, "revision %" PRId64 " (%s)", p->revision, time);
}

static bool is_same_point(const struct restore_barrier_plan *a,
                          const struct restore_barrier_plan *b)
{
    return a->revision == b->revision && a->state_hash == b->state_hash &&
           (a->state_hash != 0 || a->time_s == b->time_s);
}

static bool is_agreed(const struct restore_barrier *r, const struct restore_barrier_peer *o)
{
    return o->state == BARRIER_PEER_WAITING && o->plan.cluster_id == r->plan.cluster_id &&
           is_same_point(&o->plan, &r->plan);
}

static void wait_describe(const struct restore_barrier *r, const struct restore_barrier_peer *o,
                          struct buf *error)
{
    peer_describe(o, error);
    if (o->state == BARRIER_PEER_UNREACHABLE) {
        buf_printf(error,
                   "no response; check the network and this address in the settings. If that "
                   "machine is down but its disk survives, inspect the disk with `cairnutl "
                   "recover` first, because it may be newer than the backup. Only if its data is "
                   "permanently lost, set CAIRN_RESTORE_WITHOUT=%s on the others",
                   o->name);
    } else if (o->state == BARRIER_PEER_MARKED) {
        buf_append_cstr(error, "takes part in a `cairnctl restore`; complete or cancel that");
    } else if (o->state == BARRIER_PEER_FORBIDDEN) {
        buf_append_cstr(error, "cannot authenticate this machine as a member; with peer TLS, set "
                               "ETCD_PEER_CLIENT_CERT_AUTH=true on all machines, otherwise set "
                               "CAIRN_PEER_ALLOW_INSECURE_EXTENSIONS=true");
    } else if (o->plan.cluster_id == 0) {
        buf_printf(error, "still restoring, %" PRIu64 " of %" PRIu64 " objects", o->objects_done,
                   o->objects_total);
    } else if (!is_same_point(&o->plan, &r->plan)) {
        buf_append_cstr(error, "is restoring ");
        point_describe(&o->plan, error);
        buf_append_cstr(error, ", but this machine is restoring ");
        point_describe(&r->plan, error);
        buf_append_cstr(error, "; set the same CAIRN_RESTORE on all machines");
    } else {
        buf_printf(error,
                   "is restoring a cluster with the members %.*s, but this machine expects %.*s; "
                   "set the same CAIRN_RESTORE_WITHOUT and ETCD_INITIAL_CLUSTER on all machines",
                   (int)o->plan.members.len, (const char *)o->plan.members.data,
                   (int)r->plan.members.len, (const char *)r->plan.members.data);
    }
}

enum restore_barrier_decision restore_barrier_evaluate(const struct restore_barrier *r,
                                                       struct buf *error)
{
    ensure(error->len == 0); /* its length decides between waiting and proceeding */
    bool has_running_peer = false;
    for (size_t i = 0; i < r->count; i++) {
        const struct restore_barrier_peer *o = &r->peers[i];
        if (o->state != BARRIER_PEER_RUNNING) {
            continue;
        }
        if (o->plan.cluster_id != r->plan.cluster_id) {
            buf_clear(error);
            peer_describe(o, error);
            buf_printf(error,
                       "is running in cluster %" PRIx64
                       ", which is not the restored cluster. Part of the old cluster has survived; "
                       "see docs/how-to/disaster-recovery.md",
                       o->plan.cluster_id);
            return BARRIER_REFUSE;
        }
        if (o->has_seen_us_serve) {
            buf_clear(error);
            peer_describe(o, error);
            buf_append_cstr(error, "has already seen this member run in the restored cluster. This "
                                   "member lost its Raft state again and cannot rejoin with the "
                                   "same ID. Replace it with `cairnctl member replace`");
            return BARRIER_REFUSE;
        }
        has_running_peer = true;
    }
    if (has_running_peer) {
        return BARRIER_PROCEED;
    }
    for (size_t i = 0; i < r->count; i++) {
        const struct restore_barrier_peer *o = &r->peers[i];
        if (o->role == BARRIER_ROLE_PLANNED  ? !is_agreed(r, o)
            : o->role == BARRIER_ROLE_LISTED ? o->state != BARRIER_PEER_WAITING
                                             : o->state == BARRIER_PEER_MARKED) {
            wait_describe(r, o, error);
        }
    }
    if (r->quiet_ms < r->quiet_min_ms) {
        buf_printf(
            error,
            "%sthe old cluster may still be writing to the backup: waiting for another %" PRIu64
            " s without new uploads",
            error->len > 0 ? "; " : "", (r->quiet_min_ms - r->quiet_ms + 999) / 1000);
    }
    return error->len > 0 ? BARRIER_WAIT : BARRIER_PROCEED;
}

bool restore_barrier_is_outdated(const struct restore_barrier_plan *p,
                                 const struct backup_timeline_info *end_at_download,
                                 const struct backup_timeline_info *end)
{
    const struct backup_timeline_info planned = {.revision = p->revision, .time_s = p->time_s};
    /* If a corrupt base backup was replaced by the previous one, the plan's time differs from the
     * timeline's end. */
    bool is_complete =
        p->revision == end_at_download->revision && backup_timeline_same_end(end, end_at_download);
    return !is_complete && !backup_timeline_same_end(end, &planned);
}

bool restore_barrier_is_split(const struct restore_barrier *r)
{
    bool differs = false;
    for (size_t i = 0; i < r->count; i++) {
        const struct restore_barrier_peer *o = &r->peers[i];
        if (o->role != BARRIER_ROLE_PLANNED) {
            continue;
        }
        if (o->state != BARRIER_PEER_WAITING || o->plan.cluster_id == 0) {
            return false;
        }
        differs = differs || !is_agreed(r, o);
    }
    return differs;
}

const struct restore_barrier_plan *restore_barrier_newer_plan(const struct restore_barrier *r)
{
    const struct restore_barrier_plan *newest = &r->plan;
    for (size_t i = 0; i < r->count; i++) {
        const struct restore_barrier_plan *p = &r->peers[i].plan;
        bool is_newer = p->revision != newest->revision
                            ? p->revision > newest->revision
                            : p->time_s > newest->time_s && !is_same_point(p, &r->plan);
        if (r->peers[i].role == BARRIER_ROLE_PLANNED && r->peers[i].state == BARRIER_PEER_WAITING &&
            is_newer) {
            newest = p;
        }
    }
    return newest == &r->plan ? NULL : newest;
}
