/* SPDX-License-Identifier: Apache-2.0
 *
 * The periodic calls to the source: for its revision, and for its compact revision.
 *
 * A quiet watch proves nothing. Only a linearizable read on the source, whose revision the standby
 * then reaches, shows that it follows. The backup's time marks come from the same reads, and
 * clients' linearizable reads wait for one.
 */
#include "standby/internal.h"

enum {
    READ_INTERVAL_MS = 1500, /* longer than the backup's, whose reads then suffice */
    READ_MS = 3000, /* for the response and the wait; the uploader counts as stalled after 4 s */
    COMPACTION_INTERVAL_MS = 10000,
    LOGIN_INTERVAL_MS = 15000,
};

/* ---- the source's revision ---- */

static void current_set(struct standby *s, uint64_t start_ms)
{
    if (start_ms > s->poll.current_ms) {
        s->poll.current_ms = start_ms;
        s->follow.failure[0] = '\0';
        s->denials = s->follow.failures = 0;
    }
}

static bool has_reached(const struct standby *s, int64_t revision)
{
    return s->follow.is_verified && standby_rev(s) >= revision;
}

static void read_end(struct source_read *r, bool is_reached)
{
    struct standby *s = r->standby;
    r->is_busy = false;
    if (is_reached) {
        current_set(s, r->start_ms);
    }
    if (r->done != NULL) {
        r->done(r->user, is_reached ? r->header.revision : 0, r->end_ms);
    }
}

static void read_continue(struct source_read *r)
{
    struct standby *s = r->standby;
    if (!r->is_busy || r->call != NULL) {
        return;
    }
    if (has_reached(s, r->header.revision)) {
        read_end(r, true);
    } else if (standby_follow_is_off(s) || env_mono_ms(s->env) - r->start_ms >= READ_MS) {
        if (s->poll.late_rev == 0) {
            s->poll.late_rev = r->header.revision;
            s->poll.late_ms = r->start_ms;
        }
        read_end(r, false);
    }
}

static void on_read_response(void *arg, struct slice response)
{
    ((struct source_read *)arg)->header = standby_source_header(response);
}

static void on_read_done(void *arg, const struct client_status *status)
{
    struct source_read *r = arg;
    struct standby *s = r->standby;
    r->call = NULL;
    r->end_ms = env_mono_ms(s->env);
    s->poll.failure[0] = '\0';
    /* A restored etcd does not reject an old simple token, but waits for its Raft index. */
    if (status->code == GRPC_DEADLINE_EXCEEDED && r->end_ms >= s->poll.login_ms) {
        s->poll.login_ms = r->end_ms + LOGIN_INTERVAL_MS;
        (void)client_token_renew(s->client);
    }
    if (standby_source_error(status) != 0) {
        standby_source_failure(s, status, s->poll.failure);
        read_end(r, false);
        return;
    }
    r->is_busy = false; /* standby_source_check may call standby_poll_end */
    if (!standby_source_check(s, &r->header, r->local_rev)) {
        read_end(r, false);
        return;
    }
    r->is_busy = true;
    if (r->start_ms >= s->poll.source_ms) {
        s->poll.source_rev = r->header.revision;
        s->poll.source_ms = r->start_ms;
    }
    if (r == &s->poll.own) {
        standby_wake(s); /* a promotion may wait for it */
    }
    read_continue(r);
}

static void read_start(struct standby *s, struct source_read *r, backup_upstream_fn done,
                       void *user)
{
    const Etcdserverpb__RangeRequest range = standby_source_range(0);
    ensure(!r->is_busy);
    s->poll.read_ms = env_mono_ms(s->env);
    *r = (struct source_read){.standby = s,
                              .is_busy = true,
                              .local_rev = standby_rev(s),
                              .start_ms = s->poll.read_ms,
                              .done = done,
                              .user = user};
    r->call = standby_source_start(s->client, SOURCE_RANGE, &range.base,
                                   (struct client_call_options){.timeout_ms = READ_MS,
                                                                .on_message = on_read_response,
                                                                .on_done = on_read_done,
                                                                .arg = r});
}

static void read_start_for(struct standby *s, struct source_read *r, backup_upstream_fn done,
                           void *user)
{
    if (standby_is_running(s) && !standby_follow_is_off(s) && s->state.difference[0] == '\0' &&
        env_mono_ms(s->env) >= s->denied_until_ms) {
        read_start(s, r, done, user);
    } else {
        done(user, 0, 0);
    }
}

void standby_poll_read_for_backup(void *standby, backup_upstream_fn done, void *user)
{
    read_start_for(standby, &((struct standby *)standby)->poll.for_backup, done, user);
}

void standby_poll_read_for_clients(void *standby, backup_upstream_fn done, void *user)
{
    read_start_for(standby, &((struct standby *)standby)->poll.for_clients, done, user);
}

void standby_poll_applied(struct standby *s)
{
    if (s->poll.late_rev != 0 && has_reached(s, s->poll.late_rev)) {
        s->poll.late_rev = 0;
        current_set(s, s->poll.late_ms);
    }
    read_continue(&s->poll.own);
    read_continue(&s->poll.for_backup);
    read_continue(&s->poll.for_clients);
}

/* ---- the source's compact revision ---- */

static void on_compaction_watch_done(void *arg, const struct client_status *status)
{
    (void)status;
    ((struct standby *)arg)->poll.compaction_call = NULL;
}

static void on_compaction_watch_response(void *arg, struct slice response)
{
    struct standby *s = arg;
    struct wire_watch_resp r;
    if (wire_watch_resp_decode(response, NULL, &r) == 0 && r.canceled) {
        s->poll.compact_rev = r.header.cluster_id == s->state.cluster_id ? r.compact_revision : 0;
        client_call_cancel(s->poll.compaction_call);
    }
}

static int64_t oldest_rev(const struct standby *s)
{
    return standby_compact_rev(s) > 1 ? standby_compact_rev(s) : 1;
}

/* No method returns the compact revision, but a watch from an earlier one is canceled with it. A
 * watch that succeeded would make etcd read its whole history, so a Range tests for that first. */
static void compaction_tick(struct standby *s)
{
    struct poll *p = &s->poll;
    bool is_compacted =
        p->compaction_check.err == ERR_RPC_COMPACTED && p->checked_rev == oldest_rev(s);
    p->checked_rev = 0;
    if (is_compacted) {
        p->compaction_call = standby_source_watch(
            s->client, oldest_rev(s), WATCH_ONE_KEY,
            (struct client_call_options){.timeout_ms = STANDBY_CALL_MS,
                                         .on_message = on_compaction_watch_response,
                                         .on_done = on_compaction_watch_done,
                                         .arg = s});
    } else if (env_mono_ms(s->env) >= p->compaction_ms) {
        const Etcdserverpb__RangeRequest range = standby_source_range(oldest_rev(s));
        p->compaction_ms = env_mono_ms(s->env) + COMPACTION_INTERVAL_MS;
        p->checked_rev = range.revision;
        standby_source_request(s, &p->compaction_check, SOURCE_RANGE, &range.base);
    }
}

void standby_poll_tick(struct standby *s)
{
    struct poll *p = &s->poll;
    if (!p->own.is_busy &&
        (p->read_ms == 0 || env_mono_ms(s->env) - p->read_ms >= READ_INTERVAL_MS)) {
        read_start(s, &p->own, NULL, NULL);
    }
    if (p->compaction_call == NULL && p->compaction_check.call == NULL) {
        compaction_tick(s);
    }
}

void standby_poll_end(struct standby *s)
{
    struct client_call *calls[] = {s->poll.own.call, s->poll.for_backup.call,
                                   s->poll.for_clients.call, s->poll.compaction_call};
    ensure(s->follow.stage == FOLLOW_ENDED);
    for (size_t i = 0; i < ARRAY_LEN(calls); i++) {
        if (calls[i] != NULL) {
            client_call_cancel(calls[i]);
        }
    }
    standby_source_request_end(&s->poll.compaction_check);
    standby_poll_applied(s);
}
