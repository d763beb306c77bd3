/* SPDX-License-Identifier: Apache-2.0
 *
 * sim/repair: a member whose database is damaged gets another's, as the server does at a start; the power may
 * go meanwhile.
 *
 * Its next start is judged as any other: it has the others' state, its term and vote, and all that it has
 * acknowledged.  Without faults the repair succeeds.
 */
#include "node/repair.h"

#include "base/lane.h"
#include "sim/disk.h"
#include "sim/run.h"

enum { POWER_OPS_MAX = 60, DOWN_MAX_MS = 500 };

struct run_repair {
    struct assembly_config config;
    bool must_succeed;
    bool has_ended;
    int err;
    char text[DRIVER_TEXT_BYTES];
};

static void on_ended(void *arg, int err, const char *text)
{
    struct run_repair *p = arg;
    p->has_ended = true;
    p->err = err;
    (void)snprintf(p->text, sizeof(p->text), "%s", text);
}

void repair_begin(struct run *r, struct run_slot *s)
{
    struct run_repair *p = mem_zalloc(sizeof(*p));
    p->config = (struct assembly_config){.env = sim_host_env(s->host),
                                         .driver = slot_driver_config(s),
                                         .peer_urls = {{"http://0.0.0.0:2380"}, 1},
                                         .has_plain_pages = true};
    p->must_succeed = !r->has_faults;
    trace(r, "%s asks for another member's database", s->name);
    rot_ran(s);
    sim_host_power(s->host, true);
    if (r->has_faults && run_chance(r, 50)) {
        struct sim_disk *d = sim_host_disk(s->host);
        sim_disk_power_cut_after(d, sim_disk_op_count(d) + run_draw(r, 1, POWER_OPS_MAX));
    }
    s->repair = p;
    unsigned before = lane_enter(LANE_ALL);
    p->err = assembly_repair_start(&p->config, on_ended, p, p->text);
    (void)lane_enter(before);
    p->has_ended = p->err != 0;
}

void repair_look(struct run *r, struct run_slot *s)
{
    struct run_repair *p = s->repair;
    if (!p->has_ended) {
        return;
    }
    trace(r, "%s: the repair ends: %s %s", s->name, err_name(p->err), p->text);
    if (p->err != 0 && p->must_succeed && !r->is_quiet) {
        run_fail(r, "healthy members give their database: %s got none: %s", s->name, p->text);
    }
    if (p->err == 0) {
        s->rotten[0] = 0;
        s->lost_ms = 0;
        s->stopped_at = 0;
    }
    s->is_damaged = false; /* its start will say */
    s->repair = NULL;
    mem_free(p);
    slot_crash(s, true, run_draw(r, 1, DOWN_MAX_MS));
}
