/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares every state of the standby with the source's state at the same revision.
 */
#include <inttypes.h>

#include "core/components.h"
#include "mvcc/internal.h"
#include "sim/scenarios/standby.h"

static void keys_read(struct core *c, int64_t revision, struct site_key out[SITE_KEYS])
{
    for (size_t i = 0; i < SITE_KEYS; i++) {
        struct keystate k;
        out[i] = keyindex_get(&core_store(c)->index, site_key_name(i), revision, &k)
                     ? (struct site_key){k.main, k.create_rev, k.version, k.len}
                     : (struct site_key){0};
    }
}

static bool is_equal(struct site_key a, struct site_key b)
{
    return a.mod_rev == b.mod_rev && a.create_rev == b.create_rev && a.version == b.version &&
           a.len == b.len;
}

static void revision_check(struct site_run *r, struct core *c, int64_t revision)
{
    struct site_key keys[SITE_KEYS];
    size_t wrong = 0, old = 0, fresh = 0;
    keys_read(c, revision, keys);
    for (size_t i = 0; i < SITE_KEYS; i++) {
        bool is_right = is_equal(keys[i], r->history[revision][i]);
        bool is_old = is_equal(keys[i], r->history[revision - 1][i]);
        wrong += !is_right;
        old += !is_right && is_old;
        fresh += is_right && !is_old;
    }
    if (wrong > 0 && wrong == old && fresh > 0) {
        site_fail("S2: the standby has only a part of revision %" PRId64, revision);
    } else if (wrong > 0) {
        site_fail("S1: the standby's revision %" PRId64 " is not the source's", revision);
    }
}

static void promoted_check(struct site_run *r, struct core *c, const struct standby_state *state)
{
    struct site_key keys[SITE_KEYS];
    keys_read(c, core_rev(c), keys);
    for (size_t i = 0; i < SITE_KEYS; i++) {
        if (!is_equal(keys[i], r->history[state->last_rev][i])) {
            site_fail("S6: the promoted member lacks the state of revision %" PRId64,
                      state->last_rev);
        }
    }
    if (state->start_rev == 0 &&
        (state->last_rev != r->history_rev || core_rev(c) != r->history_rev)) {
        site_fail("S6: a planned promotion ended at revision %" PRId64 " of %" PRId64,
                  state->last_rev, r->history_rev);
    }
    struct core_status st;
    core_status(c, &st);
    if (state->start_rev != 0 && st.compact_rev <= r->history_rev) {
        site_fail("S7: a watcher could resume across the forced promotion");
    }
}

static void standby_check(struct site_run *r, struct core *c, const struct standby *s)
{
    struct core_status st;
    core_status(c, &st);
    if (r->was_promoted) {
        site_fail("S6: the promoted member is a standby again");
    } else if (r->frozen_rev != 0 && st.rev > r->frozen_rev) {
        site_fail("S3: the standby copied revision %" PRId64 " of the restored source", st.rev);
    } else if (st.leases_revoked > 0 || st.rev > r->history_rev) {
        site_fail("S4: the standby created revision %" PRId64 " itself", st.rev);
    }
    /* A restart may replay revisions, and a reseed skips some. */
    int64_t first = r->standby.checked_rev == 0 ? st.rev : r->standby.checked_rev + 1;
    for (int64_t revision = first; revision <= st.rev; revision++) {
        if (revision >= st.compact_rev) {
            revision_check(r, c, revision);
        }
    }
    r->standby.checked_rev = st.rev;
    r->served_rev = st.rev > r->served_rev ? st.rev : r->served_rev;
    if (r->frozen_rev == 0 && (s->state.stopped[0] != '\0' || s->state.difference[0] != '\0')) {
        site_fail("S1: the standby rejects its own history: %s%s", s->state.stopped,
                  s->state.difference);
    }
}

void sites_check(struct site_run *r)
{
    struct core *source = site_core(&r->source), *c = site_core(&r->standby);
    while (source != NULL && r->frozen_rev == 0 && r->history_rev < core_rev(source)) {
        ensure(++r->history_rev < SITE_REVISIONS_MAX);
        keys_read(source, r->history_rev, r->history[r->history_rev]);
        r->totals->revisions++;
    }
    const struct standby *s = c == NULL ? NULL : r->standby.process->standby;
    if (s != NULL && !s->is_promoted) {
        standby_check(r, c, s);
    } else if (s != NULL && r->standby.checked_rev == 0) {
        r->was_promoted = true;
        r->standby.checked_rev = core_rev(c);
        promoted_check(r, c, &s->state);
    }
}

/* ---- requests ---- */

static void on_read(void *process, int64_t revision, uint64_t end_ms)
{
    const struct sim_process *p = process;
    struct site *m = p->config.arg;
    (void)end_ms;
    if (p->is_retired) {
        return;
    }
    if (revision != 0 && standby_rev(p->standby) < m->read_rev) {
        site_fail("a linearizable read lacks revision %" PRId64, m->read_rev);
    }
    m->read_rev = 0;
    m->run->totals->reads += revision != 0;
}

void site_read(struct site_run *r)
{
    struct site *m = &r->standby;
    if (site_is_serving(m) && !m->process->standby->is_promoted && m->read_rev == 0 &&
        r->frozen_rev == 0) {
        m->read_rev = r->history_rev;
        m->process->config.node.service.standby->read(m->process->standby, on_read, m->process);
    }
}

static void on_reply(struct core_request *request)
{
    const struct sim_process *p = request->user;
    if (request->err == 0 && p->standby != NULL) {
        site_fail("S4: the standby accepted a client's write");
    }
    mem_free(request);
}

void site_propose(struct site *m, uint32_t which, struct slice body)
{
    struct core_proposal *p = mem_alloc(sizeof(*p));
    core_request_init(&p->req, CORE_PROPOSE);
    p->req.on_reply = on_reply;
    p->req.user = m->process;
    p->which = which;
    p->body = body;
    driver_submit(node_parts(m->process->node)->driver, &p->req);
}
