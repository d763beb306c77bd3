/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the member lists of all endpoints that responded to `doctor`.
 *
 * Members that disagree about the voters can form two quorums. Each member returns its own list,
 * without a quorum. A learner rejects that request, so only its own role is compared.
 *
 * Lists also differ while a membership change is being applied. A difference is therefore reported
 * only if it remains for ROUNDS rounds, and a follower that is still catching up is left out.
 */
#include <inttypes.h>

#include "ctl/doctor/doctor_collect.h"
#include "ctl/member_query.h"

enum { ROUNDS = 3, ROUND_INTERVAL_MS = 500 };

/* One member's view of the cluster. */
struct view {
    const char *endpoint;
    const Etcdserverpb__StatusResponse *status;
    Etcdserverpb__MemberListResponse list; /* empty if the member returned none */
};

static const Etcdserverpb__Member *find(const struct view *v, uint64_t id)
{
    for (size_t i = 0; i < v->list.n_members; i++) {
        if (v->list.members[i]->id == id) {
            return v->list.members[i];
        }
    }
    return NULL;
}

static size_t voter_count(const struct view *v)
{
    size_t count = 0;
    for (size_t i = 0; i < v->list.n_members; i++) {
        count += !v->list.members[i]->islearner;
    }
    return count;
}

/* ---- describing a member ---- */

static void put_urls(struct buf *out, const char *label, char *const *urls, size_t count)
{
    buf_append_cstr(out, label);
    for (size_t i = 0; i < count; i++) {
        buf_printf(out, "%s%s", i > 0 ? "," : " ", urls[i]);
    }
}

static const char *role_text(bool is_learner)
{
    return is_learner ? "a learner" : "a voter";
}

/* The aspects of a member, in order of importance. */
enum aspect { ASPECT_ROLE, ASPECT_PEER_URLS, ASPECT_ATTRIBUTES, ASPECT_COUNT };

/* `m` is NULL if the list lacks the member. */
static void describe(struct buf *out, const Etcdserverpb__Member *m, enum aspect aspect)
{
    if (m == NULL) {
        buf_append_cstr(out, "not a member");
    } else if (aspect == ASPECT_ROLE) {
        buf_append_cstr(out, role_text(m->islearner));
    } else if (aspect == ASPECT_PEER_URLS) {
        put_urls(out, "at", m->peerurls, m->n_peerurls);
    } else if (m->n_clienturls == 0) {
        /* etcd forgets the name of such a member with its next snapshot. */
        buf_append_cstr(out, "not started");
    } else {
        buf_printf(out, "named %s", m->name);
        put_urls(out, " with client URLs", m->clienturls, m->n_clienturls);
    }
}

/* ---- comparing ---- */

/* Appends how `v` and `other` differ in one aspect of member `id`. Returns false if they agree. */
static bool put_difference(struct buf *out, const struct view *v, const struct view *other,
                           uint64_t id, enum aspect aspect)
{
    struct buf a = BUF_INIT, b = BUF_INIT;
    const Etcdserverpb__Member *m = find(other, id);
    if (v->list.n_members > 0) {
        describe(&a, find(v, id), aspect);
    } else {
        buf_append_cstr(&a, role_text(v->status->islearner));
    }
    describe(&b, m, aspect);
    bool differs = !slice_equal(buf_slice(&a), buf_slice(&b));
    if (differs) {
        bool has_name = m != NULL && m->name[0] != '\0';
        buf_printf(out, "%smember %" PRIx64 "%s%s%s is %s according to %s, but %s according to %s",
                   out->len > 0 ? "; " : "", id, has_name ? " (" : "", has_name ? m->name : "",
                   has_name ? ")" : "", buf_cstr(&a), v->endpoint, buf_cstr(&b), other->endpoint);
    }
    buf_deinit(&a);
    buf_deinit(&b);
    return differs;
}

/* Appends the most important difference between `v` and `reference`, if there is one. */
static void compare(struct buf *out, const struct view *v, const struct view *reference)
{
    if (v->list.n_members == 0) {
        (void)put_difference(out, v, reference, v->status->header->member_id, ASPECT_ROLE);
        return;
    }
    const struct view *both[] = {reference, v};
    for (enum aspect aspect = 0; aspect < ASPECT_COUNT; aspect++) {
        for (size_t k = 0; k < ARRAY_LEN(both); k++) {
            for (size_t i = 0; i < both[k]->list.n_members; i++) {
                if (put_difference(out, v, reference, both[k]->list.members[i]->id, aspect)) {
                    return;
                }
            }
        }
    }
}

/* The reference is the list with the most voters. That does not make it the right one. */
static void compare_all(struct buf *out, const struct view *views, size_t count)
{
    const struct view *reference = NULL;
    for (size_t i = 0; i < count; i++) {
        if (voter_count(&views[i]) > (reference != NULL ? voter_count(reference) : 0)) {
            reference = &views[i];
        }
    }
    for (size_t i = 0; i < count && reference != NULL; i++) {
        compare(out, &views[i], reference);
    }
}

/* ---- collecting ---- */

static bool is_catching_up(const Etcdserverpb__StatusResponse *st, uint64_t applied)
{
    return st->leader != 0 && st->leader != st->header->member_id && st->raftappliedindex < applied;
}

/* Fills `views` and returns their number. *applied is the highest applied index of the previous
 * round, and receives that of this round. */
static size_t collect_views(struct doctor_collector *col, struct view *views, uint64_t *applied)
{
    uint64_t earlier = *applied;
    size_t count = 0;
    for (size_t i = 0; i < col->probe_count; i++) {
        const struct doctor_probe *s = &col->probes[i];
        struct view v = {.endpoint = s->endpoint};
        v.status = s->status != NULL ? doctor_fetch_status(col->c, s->client) : NULL;
        if (v.status == NULL || is_catching_up(v.status, earlier)) {
            continue;
        }
        *applied = u64_max(*applied, v.status->raftappliedindex);
        if (v.status->islearner || ctl_fetch_local_members(col->c, s->client, &v.list, NULL) != 0) {
            v.list.n_members = 0;
        }
        views[count++] = v;
    }
    return count;
}

const char *doctor_compare_member_lists(struct doctor_collector *col)
{
    struct view *views = arena_zalloc(&col->c->cli->arena, (col->probe_count + 1) * sizeof(*views));
    struct buf text = BUF_INIT;
    uint64_t applied = 0;
    for (int round = 0; round == 0 || (round < ROUNDS && text.len > 0); round++) {
        if (round > 0) {
            ctl_sleep(col->c, ROUND_INTERVAL_MS);
        }
        buf_clear(&text);
        compare_all(&text, views, collect_views(col, views, &applied));
    }
    const char *difference = text.len > 0 ? ctl_cstr(col->c, buf_slice(&text)) : NULL;
    buf_deinit(&text);
    return difference;
}
