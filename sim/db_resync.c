/* SPDX-License-Identifier: Apache-2.0
 *
 * Database resync: a member with a corrupt database fetches a peer's, as the server does at
 * startup. The power may fail meanwhile.
 *
 * Its next start is checked like any other: it must have the cluster's state, its term and vote,
 * and every entry that it acknowledged. Without faults the resync must succeed.
 */
#include "node/node.h"

#include "base/thread_role.h"
#include "sim/disk.h"
#include "sim/run.h"

enum { POWER_OPS_MAX = 60, DOWN_MAX_MS = 500 };

struct run_resync {
    struct node_config config;
    bool must_succeed;
    bool has_ended;
    int err;
    char text[DRIVER_TEXT_BYTES];
};

static void on_ended(void *arg, int err, const char *text)
{
    struct run_resync *p = arg;
    p->has_ended = true;
    p->err = err;
    (void)snprintf(p->text, sizeof(p->text), "%s", text);
}

void resync_begin(struct run *r, struct run_slot *s)
{
    struct run_resync *p = mem_zalloc(sizeof(*p));
    p->config = (struct node_config){.env = sim_host_env(s->host),
                                     .driver = slot_driver_config(s),
                                     .peer_urls = {{"http://0.0.0.0:2380"}, 1},
                                     .allows_insecure_extensions = true};
    p->must_succeed = !r->has_faults;
    trace(r, "%s asks for another member's database", s->name);
    corruption_drop_clean_disk(s);
    sim_host_power(s->host, true);
    if (r->has_faults && run_chance(r, 50)) {
        struct sim_disk *d = sim_host_disk(s->host);
        sim_disk_power_cut_after(d, sim_disk_op_count(d) + run_draw(r, 1, POWER_OPS_MAX));
    }
    s->resync = p;
    unsigned before = thread_role_set(THREAD_ALL);
    struct buf error = BUF_INIT;
    p->err = node_resync_start(&p->config, on_ended, p, &error);
    (void)snprintf(p->text, sizeof(p->text), "%s", buf_cstr(&error));
    buf_deinit(&error);
    (void)thread_role_set(before);
    p->has_ended = p->err != 0;
}

void resync_poll(struct run *r, struct run_slot *s)
{
    struct run_resync *p = s->resync;
    if (!p->has_ended) {
        return;
    }
    trace(r, "%s: the repair ends: %s %s", s->name, err_name(p->err), p->text);
    if (p->err != 0 && p->must_succeed && !r->is_quiet) {
        run_fail(r, "resync of %s from healthy peers failed: %s", s->name, p->text);
    }
    if (p->err == 0) {
        s->corrupt_file[0] = 0;
        s->corrupted_ms = 0;
        s->applied_at_stop = 0;
    }
    s->is_unstartable = false; /* the next start shows whether the database is usable */
    s->resync = NULL;
    mem_free(p);
    slot_crash(s, true, run_draw(r, 1, DOWN_MAX_MS));
}
