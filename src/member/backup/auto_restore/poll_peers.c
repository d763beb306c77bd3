/* SPDX-License-Identifier: Apache-2.0
 *
 * Polls the other machines. A restoring machine responds at /cairn/restore, and a running member at
 * /members.
 *
 * Invariant: each peer completes a poll once, and the peer list does not change during a poll.
 */
#include "autopilot/protocol.h"
#include "backup/auto_restore/internal.h"
#include "membership/initial_cluster.h"
#include "membership/join.h"
#include "membership/peer_body.h"

enum { POLL_TIMEOUT_MS = 2000 };

/* ---- the peer list ---- */

void auto_restore_peers_free(struct auto_restore *ar)
{
    ensure(ar->requests_in_flight == 0);
    for (size_t i = 0; i < ar->peer_count; i++) {
        mem_free(ar->peers[i].name);
        strv_deinit(&ar->peers[i].urls);
        buf_deinit(&ar->peers[i].body);
        buf_deinit(&ar->peers[i].failure);
        buf_deinit(&ar->peers[i].added_settings);
    }
    ar->peer_count = 0;
}

static bool has_peer(const struct auto_restore *ar, const char *name)
{
    bool has = strcmp(name, ar->member->name) == 0;
    for (size_t i = 0; i < ar->peer_count; i++) {
        has = has || strcmp(name, ar->peers[i].name) == 0;
    }
    return has;
}

static void peers_add(struct auto_restore *ar, const char *cluster, bool is_excluded)
{
    struct initial_cluster ic = {0};
    struct buf ignored = BUF_INIT;
    if (initial_cluster_parse(cluster, &ic, &ignored) == 0) {
        for (size_t i = 0; i < ic.count && ar->peer_count < BARRIER_MEMBERS_MAX; i++) {
            if (!has_peer(ar, ic.items[i].name) && ic.items[i].urls.count > 0) {
                struct auto_restore_peer *peer = &ar->peers[ar->peer_count++];
                *peer = (struct auto_restore_peer){.owner = ar, .is_excluded = is_excluded};
                peer->name = mem_strdup(ic.items[i].name);
                strv_copy(&peer->urls, &ic.items[i].urls);
            }
        }
    }
    buf_deinit(&ignored);
    initial_cluster_deinit(&ic);
}

/* ---- polling ---- */

static void request_start(struct auto_restore_peer *peer, const char *path,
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

static void poll_done(struct auto_restore_peer *peer)
{
    ensure(peer->owner->requests_in_flight > 0);
    if (--peer->owner->requests_in_flight == 0) {
        auto_restore_wake(peer->owner);
    }
}

static void find_added_settings(struct auto_restore_peer *peer, const struct membership *ms)
{
    const struct auto_restore *ar = peer->owner;
    const struct member self = {.id = ar->flags_member_id,
                                .name = mem_strdup(ar->member->name),
                                .peer_urls = *ar->options.peer_urls};
    join_added_settings(ms, &self, &peer->added_settings);
    if (peer->added_settings.len > 0) {
        peer->live.added_settings = buf_cstr(&peer->added_settings);
    }
    mem_free(self.name);
}

static void on_members(void *arg, const struct net_response *a)
{
    struct auto_restore_peer *peer = arg;
    ensure(peer->state == BARRIER_PEER_UNREACHABLE);
    struct membership ms;
    if (a->err == 0 && a->status == 200 && a->cluster_id != 0 &&
        member_list_parse(a->body, &ms) == 0) {
        peer->state = BARRIER_PEER_RUNNING;
        peer->live =
            (struct restore_live_peer){.url = peer->urls.items[0], .cluster_id = a->cluster_id};
        for (size_t i = 0; i < ms.count; i++) {
            const struct member *m = &ms.members[i];
            peer->live.is_serving = peer->live.is_serving || m->client_urls.count > 0;
            if (member_has_any_peer_url(m, peer->owner->options.peer_urls)) {
                peer->live.member_id = m->id;
                peer->live.is_started = member_is_started(m);
                peer->live.is_learner = m->is_learner;
                peer->live.is_published = m->client_urls.count > 0;
            }
        }
        find_added_settings(peer, &ms);
        membership_deinit(&ms);
    } else {
        autopilot_failure_describe(a, &peer->failure);
    }
    poll_done(peer);
}

/* Accepts a status only with the expected name, because an address may lead back to this
 * machine. */
static void on_status(void *arg, const struct net_response *a)
{
    struct auto_restore_peer *peer = arg;
    ensure(peer->state == BARRIER_PEER_UNREACHABLE);
    if (a->err != 0 || a->status == 403) {
        peer->state = a->err != 0 ? BARRIER_PEER_UNREACHABLE : BARRIER_PEER_FORBIDDEN;
        autopilot_failure_describe(a, &peer->failure);
        poll_done(peer);
        return;
    }
    if (a->status != 200 || a->body.len > BARRIER_STATUS_BYTES_MAX) {
        request_start(peer, "/members", on_members);
        return;
    }
    buf_append_slice(&peer->body, a->body);
    if (restore_barrier_status_decode(buf_slice(&peer->body), &peer->status) == 0 &&
        slice_equal_cstr(peer->status.name, peer->name)) {
        peer->state = BARRIER_PEER_WAITING;
    } else {
        buf_append_cstr(&peer->failure, "a machine with another name responds there");
    }
    poll_done(peer);
}

void auto_restore_poll_peers(struct auto_restore *ar)
{
    struct buf members = BUF_INIT;
    auto_restore_peers_free(ar);
    if (ar->is_staged) {
        buf_append_slice(&members, ar->staged.plan.members);
        peers_add(ar, buf_cstr(&members), false);
    }
    peers_add(ar, ar->member->initial_cluster, ar->is_staged);
    if (!ar->is_staged && ar->backup_members.len > 0) {
        peers_add(ar, buf_cstr(&ar->backup_members), false);
    }
    buf_deinit(&members);
    ar->requests_in_flight = ar->peer_count;
    for (size_t i = 0; i < ar->peer_count; i++) {
        request_start(&ar->peers[i], BARRIER_STATUS_PATH, on_status);
    }
    while (ar->requests_in_flight > 0) {
        auto_restore_wait(ar);
    }
}

void auto_restore_find_live_peer(const struct auto_restore *ar, struct restore_live_peer *out)
{
    *out = (struct restore_live_peer){0};
    for (size_t i = 0; i < ar->peer_count; i++) {
        const struct restore_live_peer *l = &ar->peers[i].live;
        bool is_better = (out->member_id == 0 && l->member_id != 0) ||
                         (l->member_id != 0 && l->is_serving && !out->is_serving);
        if (l->url != NULL && (out->url == NULL || is_better)) {
            *out = *l;
        }
    }
}
