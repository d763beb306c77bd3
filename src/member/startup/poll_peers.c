/* SPDX-License-Identifier: Apache-2.0
 *
 * Polls the other machines. A waiting machine responds at /cairn/restore, and a running member at
 * /members.
 *
 * Invariant: each peer completes a poll once, and the peer list does not change during a poll.
 */
#include <inttypes.h>

#include "autopilot/protocol.h"
#include "startup/internal.h"
#include "membership/initial_cluster.h"
#include "membership/cluster_query.h"
#include "membership/peer_body.h"

enum { POLL_TIMEOUT_MS = 2000 };

/* ---- the peer list ---- */

void startup_peers_free(struct startup *st)
{
    ensure(st->requests_in_flight == 0);
    for (size_t i = 0; i < st->peer_count; i++) {
        mem_free(st->peers[i].name);
        strv_deinit(&st->peers[i].urls);
        buf_deinit(&st->peers[i].body);
        buf_deinit(&st->peers[i].failure);
        buf_deinit(&st->peers[i].added_settings);
    }
    st->peer_count = 0;
    st->live = (struct startup_live_peer){0};
}

static bool has_peer(const struct startup *st, const char *name)
{
    bool has = strcmp(name, st->member->name) == 0;
    for (size_t i = 0; i < st->peer_count; i++) {
        has = has || strcmp(name, st->peers[i].name) == 0;
    }
    return has;
}

static void peers_add(struct startup *st, const char *cluster)
{
    struct initial_cluster ic = {0};
    if (initial_cluster_parse(cluster, &ic, NULL) == 0) {
        for (size_t i = 0; i < ic.count && st->peer_count < STARTUP_PEERS_MAX; i++) {
            if ((st->machines.count > 0 || !has_peer(st, ic.items[i].name)) &&
                ic.items[i].urls.count > 0) {
                struct startup_peer *peer = &st->peers[st->peer_count++];
                *peer = (struct startup_peer){.owner = st};
                peer->name = mem_strdup(ic.items[i].name);
                strv_copy(&peer->urls, &ic.items[i].urls);
            }
        }
    }
    initial_cluster_deinit(&ic);
}

/* ---- polling ---- */

static void request_start(struct startup_peer *peer, const char *path,
                          void (*on_response)(void *arg, const struct net_response *a))
{
    const struct net_request q = {
        .env = peer->owner->env,
        .tls = peer->owner->options.config->peer_dial_tls,
        .urls = &peer->urls,
        .method = "GET",
        .path = path,
        .url_timeout_ms = POLL_TIMEOUT_MS,
        .accepts_any_status = true,
        .on_response = on_response,
        .arg = peer,
    };
    peer->request = net_request_start(&q);
}

static void poll_done(struct startup_peer *peer)
{
    ensure(peer->owner->requests_in_flight > 0);
    if (--peer->owner->requests_in_flight == 0) {
        startup_wake(peer->owner);
    }
}

static void find_added_settings(struct startup_peer *peer, const struct membership *ms)
{
    const struct startup *st = peer->owner;
    const struct member self = {.id = st->flags_member_id,
                                .name = mem_strdup(st->member->name),
                                .peer_urls = *st->options.peer_urls};
    cluster_query_added_settings(ms, &self, &peer->added_settings);
    if (peer->added_settings.len > 0) {
        peer->live.added_settings = buf_cstr(&peer->added_settings);
    }
    mem_free(self.name);
}

static void members_note(struct startup_peer *peer, uint64_t cluster_id,
                         const struct membership *ms)
{
    peer->state = STARTUP_PEER_RUNNING;
    peer->live = (struct startup_live_peer){.url = peer->urls.items[0], .cluster_id = cluster_id};
    for (size_t i = 0; i < ms->count; i++) {
        const struct member *m = &ms->members[i];
        peer->live.is_serving = peer->live.is_serving || m->client_urls.count > 0;
        if (member_has_any_peer_url(m, peer->owner->options.peer_urls)) {
            peer->live.member_id = m->id;
            peer->live.is_started = member_is_started(m);
            peer->live.is_learner = m->is_learner;
            peer->live.is_published = m->client_urls.count > 0;
        }
    }
    find_added_settings(peer, ms);
}

/* With --join, a member of a cluster that lacks its entry counts as silent. */
static void on_members(void *arg, const struct net_response *a)
{
    struct startup_peer *peer = arg;
    ensure(peer->state == STARTUP_PEER_UNREACHABLE);
    struct membership ms;
    if (a->err != 0 || a->status != 200 || a->cluster_id == 0 ||
        member_list_parse(a->body, &ms) != 0) {
        autopilot_failure_describe(a, &peer->failure);
        poll_done(peer);
        return;
    }
    const struct member *named = membership_find_name(&ms, peer->name);
    const struct startup *st = peer->owner;
    if (st->machines.count == 0 && st->marker.cluster_id != 0 &&
        a->cluster_id != st->marker.cluster_id) {
        buf_append_cstr(&peer->failure, "runs in another cluster than the restored one");
    } else if (!st->facts.has_join_list ||
               (named != NULL && member_has_any_peer_url(named, &peer->urls))) {
        members_note(peer, a->cluster_id, &ms);
    } else if (ms.count == 0) {
        buf_append_cstr(&peer->failure, STARTUP_NEVER_SERVED);
    } else {
        buf_printf(&peer->failure,
                   "the cluster %" PRIx64
                   " responds there, but has no started member with this name and URL. "
                   "Compare --join with `cairnctl member list`",
                   a->cluster_id);
    }
    membership_deinit(&ms);
    poll_done(peer);
}

/* Accepts a status only with the expected name, because an address may lead back to this machine. */
static bool status_store(struct startup_peer *peer, struct slice body)
{
    buf_append_slice(&peer->body, body);
    bool is_valid = machine_status_decode(buf_slice(&peer->body), &peer->status) == 0 &&
                    slice_equal_cstr(peer->status.name, peer->name) &&
                    restore_markers_decode(peer->status.markers, &peer->markers) == 0;
    peer->reported_name = peer->status.name;
    if (!is_valid) {
        peer->status = (struct machine_status){0};
    }
    peer->machine = peer->status.machine;
    peer->reported_cluster_id = peer->status.position.cluster_id;
    peer->replacement = peer->status.replacement;
    return is_valid;
}

static void on_status_only(void *peer, const struct net_response *a)
{
    if (a->err == 0 && a->status == MACHINE_STATUS_NOT_EMPTY &&
        a->body.len <= MACHINE_STATUS_BYTES_MAX) {
        (void)status_store(peer, a->body);
    }
    poll_done(peer);
}

static void on_status(void *arg, const struct net_response *a)
{
    struct startup_peer *peer = arg;
    ensure(peer->state == STARTUP_PEER_UNREACHABLE);
    if (a->err != 0 || a->status == 403) {
        peer->state = a->err != 0 ? STARTUP_PEER_UNREACHABLE : STARTUP_PEER_FORBIDDEN;
        autopilot_failure_describe(a, &peer->failure);
        poll_done(peer);
        return;
    }
    if ((a->status != 200 && a->status != MACHINE_STATUS_NOT_EMPTY) ||
        a->body.len > MACHINE_STATUS_BYTES_MAX) {
        request_start(peer, "/members", on_members);
        return;
    }
    bool is_valid = status_store(peer, a->body);
    if (peer->status.has_lost_files) { /* it does not serve, so it counts as silent */
        peer->unlinked_revision = peer->status.position.revision;
        peer->status = (struct machine_status){0};
        peer->markers = (struct restore_markers){0};
        buf_append_cstr(&peer->failure, "its data files were removed or replaced while it ran");
    } else if (peer->status.is_marked) {
        peer->state = STARTUP_PEER_MARKED;
        buf_printf(&peer->failure, "waits for the restore %" PRIx64,
                   restore_markers_current(&peer->markers).cluster_id);
    } else if (peer->status.is_unusable) {
        buf_append_cstr(&peer->failure, "its data is unusable");
    } else if (peer->status.is_replaced) {
        buf_append_cstr(&peer->failure, "a restore has replaced its cluster");
    } else if (a->status != 200) {
        request_start(peer, "/members", on_members);
        return;
    } else if (is_valid) {
        peer->state = STARTUP_PEER_WAITING;
    } else {
        buf_append_cstr(&peer->failure, "a machine with another name responds there");
    }
    poll_done(peer);
}

/* Prefers a peer that has this machine as a member. */
static void live_peer_choose(struct startup *st)
{
    struct startup_live_peer *best = &st->live;
    for (size_t i = 0; i < st->peer_count; i++) {
        const struct startup_live_peer *l = &st->peers[i].live;
        bool is_better = (best->member_id == 0 && l->member_id != 0) ||
                         (l->member_id != 0 && l->is_serving && !best->is_serving);
        if (l->url != NULL && (best->url == NULL || is_better)) {
            *best = *l;
        }
    }
}

static enum startup_standing standing_of(const struct startup *st)
{
    const struct startup_live_peer *l = &st->live;
    if (l->member_id == 0 || l->added_settings != NULL) {
        return l->member_id == 0 ? STARTUP_UNKNOWN : STARTUP_ADDED;
    }
    if (l->is_published || l->cluster_id != st->flags_cluster_id) {
        return STARTUP_LOST_DISK;
    }
    return l->is_serving ? STARTUP_LATE_FOUNDER : STARTUP_FOUNDER;
}

static void facts_summarize(struct startup *st)
{
    struct startup_facts *f = &st->facts;
    size_t empty = 0;
    bool has_other_cluster = false;
    for (size_t i = 0; i < st->peer_count; i++) {
        const struct startup_live_peer *l = &st->peers[i].live;
        empty += st->peers[i].state == STARTUP_PEER_WAITING;
        has_other_cluster |= l->url != NULL && l->cluster_id != st->live.cluster_id;
    }
    if (st->live.url != NULL) {
        f->peers = has_other_cluster ? STARTUP_PEERS_SEVERAL_CLUSTERS : STARTUP_PEERS_RUNNING;
    } else if (empty == st->peer_count && (empty > 0 || f->has_join_list)) {
        f->peers = STARTUP_PEERS_ALL_EMPTY; /* a sole machine of --join may be bootstrapped */
    } else {
        f->peers = empty > 0 ? STARTUP_PEERS_SOME_EMPTY : STARTUP_PEERS_SILENT;
    }
    struct restore_markers next;
    f->is_marker_outdated = startup_markers_follow(st, &next);
    f->standing = standing_of(st);
    f->has_name_in_cluster = st->live.is_started;
}

static void peers_add_configured(struct startup *st)
{
    struct buf members = BUF_INIT;
    if (st->is_staged) {
        buf_append_slice(&members, st->staged.plan.members);
        peers_add(st, buf_cstr(&members));
    }
    peers_add(st, st->member->initial_cluster);
    buf_deinit(&members);
}

static void status_poll(struct startup *st,
                        void (*on_response)(void *arg, const struct net_response *a))
{
    startup_peers_free(st);
    if (st->machines.count == 0) {
        peers_add_configured(st);
    }
    for (size_t i = 0; i < st->machines.count; i++) {
        peers_add(st, st->machines.items[i]);
    }
    st->requests_in_flight = st->peer_count;
    for (size_t i = 0; i < st->peer_count; i++) {
        request_start(&st->peers[i], MACHINE_STATUS_PATH, on_response);
    }
    while (st->requests_in_flight > 0) {
        startup_wait(st);
    }
}

void startup_list_ask(struct startup *st)
{
    startup_stop_listening(st); /* it must no longer answer that it is empty */
    status_poll(st, on_status_only);
    st->facts.has_asked_list = true;
}

void startup_poll_peers(struct startup *st)
{
    status_poll(st, on_status);
    live_peer_choose(st);
    facts_summarize(st);
    st->has_polled = true;
}

/* ---- messages ---- */

void startup_peers_describe(const struct startup *st, struct buf *out)
{
    if (st->live.url != NULL) {
        return;
    }
    buf_append_cstr(out, "no member responds");
    for (size_t i = 0; i < st->peer_count; i++) {
        struct slice failure = buf_slice(&st->peers[i].failure);
        buf_printf(out, "; %s (%s): ", st->peers[i].name, st->peers[i].urls.items[0]);
        buf_append_slice(out, failure.len > 0 ? failure : SLICE_LIT("has no data either"));
    }
    buf_append_cstr(out, ". ");
}

void startup_peers_details(const struct startup *st, struct buf *clusters,
                           struct startup_details *d)
{
    const struct startup_live_peer *live = &st->live;
    d->peer_url = live->url;
    d->added_settings = live->added_settings;
    for (size_t i = 0; i < st->peer_count; i++) {
        const struct startup_peer *p = &st->peers[i];
        if (d->peer_url == NULL && p->state == STARTUP_PEER_WAITING) {
            d->peer_url = p->urls.items[0];
        }
        if (clusters->len == 0 && p->live.url != NULL && p->live.cluster_id != live->cluster_id) {
            buf_printf(clusters, "%s to %" PRIx64 " and %s to %" PRIx64, live->url,
                       live->cluster_id, p->live.url, p->live.cluster_id);
        }
    }
    d->clusters = buf_cstr(clusters);
}
