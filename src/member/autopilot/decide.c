/* SPDX-License-Identifier: Apache-2.0 */
#include "autopilot/decide.h"

#include <inttypes.h>

static const char *url_of(const struct member *m)
{
    return m->peer_urls.count > 0 ? m->peer_urls.items[0] : "no URL";
}

const struct member *autopilot_member_at(const struct membership *members, const char *url)
{
    for (size_t i = 0; i < members->count; i++) {
        if (strv_contains(&members->members[i].peer_urls, url)) {
            return &members->members[i];
        }
    }
    return NULL;
}

bool autopilot_is_name_free(const struct membership *members, const char *name, uint64_t id,
                            struct buf *error)
{
    for (size_t i = 0; i < members->count; i++) {
        const struct member *m = &members->members[i];
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): an element is never NULL. */
        if (m->id != id && strcmp(m->name, name) == 0) {
            buf_printf(error,
                       "the name %s belongs to the member at %s. Give this machine another name or "
                       "that address. If that member is permanently lost, run `cairnctl member "
                       "remove %" PRIx64 "`",
                       name, url_of(m), m->id);
            return false;
        }
    }
    return true;
}

static bool is_replaceable(const struct autopilot_facts *f, const struct member *old,
                           struct buf *error)
{
    if (member_is_started(old) && strcmp(old->name, f->name) != 0) {
        buf_printf(error,
                   "%s is the peer URL of the member %s, but this machine is called %s. Use that "
                   "name, or run `cairnctl member remove %" PRIx64
                   "` to replace it under a new one",
                   f->url, old->name, f->name, old->id);
    } else if (f->is_old_connected) {
        buf_printf(error,
                   "the previous member at %s is still connected to the leader. If this persists, "
                   "check whether two machines use this address",
                   f->url);
    } else {
        return true;
    }
    return false;
}

static bool has_learner_slot(const struct autopilot_facts *f, struct buf *error)
{
    const struct member *blocking = NULL;
    size_t learners = 0;
    for (size_t i = 0; i < f->members->count; i++) {
        const struct member *m = &f->members->members[i];
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): an element is never NULL. */
        if (m->is_learner && m->id != f->old_id) {
            blocking = m;
            learners++;
        }
    }
    if (learners < f->max_learners) {
        return true;
    }
    if (blocking == NULL) {
        buf_append_cstr(error, "no learner is allowed. Set --max-learners to at least 1 on "
                               "all members");
    } else {
        buf_printf(error,
                   "the learner %s%sat %s must be promoted first. If it is permanently lost, run "
                   "`cairnctl member remove %" PRIx64
                   "`. If it is meant to stay a learner, raise --max-learners on all members",
                   blocking->name, member_is_started(blocking) ? " " : "", url_of(blocking),
                   blocking->id);
    }
    return false;
}

/* The voters that stay must be a quorum of the cluster that includes this machine. For a replaced
 * voter that is the current quorum, so they alone commit its removal (J3). */
static bool has_stable_quorum(const struct autopilot_facts *f, bool replaces_voter,
                              struct buf *error)
{
    size_t voters = membership_voter_count(f->members);
    size_t needed = voters == 1 ? 1 : (replaces_voter ? voters : voters + 1) / 2 + 1;
    if (f->stable_voters >= needed) {
        return true;
    }
    buf_printf(error,
               "%zu voters must have been connected to the leader for %d s, but only %zu have. If "
               "this persists, run `cairnctl doctor` and start the unreachable members",
               needed, AUTOPILOT_STABLE_MS / 1000, f->stable_voters);
    return false;
}

bool autopilot_decide(const struct autopilot_facts *f, struct buf *error)
{
    const struct member *old = autopilot_member_at(f->members, f->url);
    /* The machine was verified as empty only after old_id was noted, not after a newer ID (J2). */
    if ((old == NULL ? 0 : old->id) != f->old_id) {
        buf_append_cstr(error, "the membership changed during the request");
        return false;
    }
    if (!autopilot_is_name_free(f->members, f->name, f->old_id, error) ||
        (old != NULL && !is_replaceable(f, old, error)) || !has_learner_slot(f, error) ||
        !has_stable_quorum(f, old != NULL && !old->is_learner, error)) {
        return false;
    }
    if (old != NULL && f->is_removal_paused) {
        buf_printf(error, "the leader replaced a %s less than %d s ago; no action is needed",
                   old->is_learner ? "learner" : "voter", AUTOPILOT_REMOVAL_PAUSE_MS / 1000);
        return false;
    }
    return true;
}
