/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks invariants J1 to J5 of docs/internals/join.md. The checker knows what no member can know:
 * which disks exist, and which member ID has started on each.
 */
#include <inttypes.h>
#include <stdio.h>

#include "core/components.h"
#include "mvcc/mvcc.h"
#include "sim/scenarios/self_replace.h"

/* ---- member IDs ---- */

/* Returns the record of `id`, and creates it for `m` if there is none. */
static struct join_id *id_record(const struct join_machine *m, uint64_t id)
{
    struct join_run *r = m->run;
    for (size_t i = 0; i < r->id_count; i++) {
        if (r->ids[i].id == id) {
            return &r->ids[i];
        }
    }
    ensure(r->id_count < JOIN_IDS_MAX);
    r->ids[r->id_count] = (struct join_id){.id = id, .machine = m};
    return &r->ids[r->id_count++];
}

static struct join_id *member_record(struct join_run *r, const struct member *member)
{
    for (size_t i = 0; i < r->listed_count; i++) {
        if (strv_contains(&member->peer_urls, r->machines[i].peer_url)) {
            return id_record(&r->machines[i], member->id);
        }
    }
    join_fail("member %" PRIx64 " has the URL of no listed machine", member->id);
}

void join_record_wipe(struct join_machine *m)
{
    struct join_run *r = m->run;
    m->cluster_id = 0;
    m->is_wiped = true;
    for (size_t i = 0; i < r->id_count; i++) {
        r->ids[i].is_lost = r->ids[i].is_lost || r->ids[i].machine == m;
    }
}

static void cluster_check(struct join_machine *m)
{
    struct join_run *r = m->run;
    if (!r->was_requested) {
        join_fail("J5: %s starts cluster %" PRIx64 " without a request", m->name, m->cluster_id);
    }
    for (size_t i = 0; i <= r->listed_count; i++) {
        const struct join_machine *other = &r->machines[i];
        if (other->cluster_id != 0 && other->cluster_id != m->cluster_id) {
            join_fail("J4: %s starts in cluster %" PRIx64 ", but %s is in cluster %" PRIx64,
                      m->name, m->cluster_id, other->name, other->cluster_id);
        }
    }
    r->totals->clusters += r->cluster_id != m->cluster_id;
    r->cluster_id = m->cluster_id;
}

void join_check_start(struct join_machine *m)
{
    const struct core *c = sim_process_core(m->process);
    struct join_id *id = id_record(m, core_member_id(c));
    m->cluster_id = core_cluster_id(c);
    join_trace("%s runs member %" PRIx64 " of cluster %" PRIx64, sim_host_name(m->host), id->id,
               m->cluster_id);
    if (id->has_started && (id->is_lost || id->machine != m)) {
        join_fail("J1: %s starts member %" PRIx64 ", which has run on another disk", m->name,
                  id->id);
    }
    if (id->is_removed) {
        join_fail("J2: %s starts member %" PRIx64 ", which was removed", m->name, id->id);
    }
    *id = (struct join_id){.id = id->id, .machine = m, .has_started = true};
    cluster_check(m);
}

/* ---- removals ---- */

void join_check_quorum(const struct join_machine *m, uint64_t id)
{
    const struct membership *members = core_members(sim_process_core(m->process));
    size_t voters = 0, intact = 0;
    for (size_t i = 0; i < members->count; i++) {
        const struct member *member = &members->members[i];
        if (!member->is_learner && member->id != id) {
            voters++;
            intact += !member_record(m->run, member)->is_lost;
        }
    }
    if (intact <= voters / 2) {
        join_fail("J3: %s removes member %" PRIx64
                  ", but only %zu of the other %zu voters have their disks",
                  m->name, id, intact, voters);
    }
}

void join_check_members(struct join_machine *m)
{
    struct join_run *r = m->run;
    const struct core *c = sim_process_core(m->process);
    const struct membership *members = core_members(c);
    if (core_applied_index(c) == m->checked_index) {
        return;
    }
    m->checked_index = core_applied_index(c);
    for (size_t i = 0; i < members->count; i++) {
        (void)member_record(r, &members->members[i]);
    }
    for (size_t i = 0; i < r->id_count; i++) {
        struct join_id *id = &r->ids[i];
        if (id->is_removed || !membership_is_removed(members, id->id)) {
            continue;
        }
        if (id->has_started && !id->is_lost) {
            join_fail("J2: member %" PRIx64 " is removed, but %s still has its disk", id->id,
                      id->machine->name);
        }
        join_check_quorum(m, id->id);
        id->is_removed = true;
        r->totals->removals++;
    }
}

/* ---- writes ---- */

struct write {
    struct core_proposal proposal;
    const struct sim_process *process;
    size_t number;
    struct buf body;
};

enum { KEY_BYTES = 24 };

static struct wire_put_req put_of(size_t number, char key[KEY_BYTES])
{
    (void)snprintf(key, KEY_BYTES, "k%zu", number);
    return (struct wire_put_req){.key = slice_cstr(key), .value = SLICE_LIT("v")};
}

static void on_written(struct core_request *request)
{
    struct write *w = container_of(request, struct write, proposal.req);
    struct join_run *r = ((const struct join_machine *)w->process->config.arg)->run;
    if (request->err == 0 && !w->process->is_retired) {
        r->is_acknowledged[w->number] = true;
        r->totals->writes++;
    }
    buf_deinit(&w->body);
    mem_free(w);
}

void join_write(struct join_machine *m)
{
    char key[KEY_BYTES];
    struct write *w = mem_zalloc(sizeof(*w));
    ensure(m->run->write_count < JOIN_WRITES_MAX);
    w->process = m->process;
    w->number = m->run->write_count++;
    const struct wire_put_req put = put_of(w->number, key);
    wire_put_req_encode(&w->body, &put);
    core_request_init(&w->proposal.req, CORE_PROPOSE);
    w->proposal.req.on_reply = on_written;
    w->proposal.which = WIRE_INTERNAL_PUT;
    w->proposal.body = buf_slice(&w->body);
    driver_submit(node_parts(m->process->node)->driver, &w->proposal.req);
}

void join_check_writes(const struct join_machine *m)
{
    const struct mvcc_store *store = core_store(sim_process_core(m->process));
    for (size_t i = 0; i < m->run->write_count; i++) {
        char key[KEY_BYTES];
        const struct wire_put_req put = put_of(i, key);
        /* With this much slack, a put grows the store only if its key does not exist. */
        if (m->run->is_acknowledged[i] && mvcc_put_grows(store, &put, INT32_MAX)) {
            join_fail("J3: %s lacks the acknowledged key %s", m->name, key);
        }
    }
}
