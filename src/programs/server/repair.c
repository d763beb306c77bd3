/* SPDX-License-Identifier: Apache-2.0
 *
 * server/repair: the step of a start that waits for another member's database, and what is said of it.
 */
#include <stdio.h>

#include "assembly/repair.h"
#include "base/log.h"
#include "core/repair.h"
#include "os/os.h"
#include "server/run.h"

struct outcome {
    struct env *env;
    int err;
    char text[DRIVER_TEXT_BYTES];
};

static void on_ended(void *arg, int err, const char *text)
{
    struct outcome *o = arg;
    o->err = err;
    (void)snprintf(o->text, sizeof(o->text), "%s", text);
    os_loop_stop(o->env);
}

static void tell_repaired(const struct server_run *r)
{
    char *kept = env_path_join(r->config.data_dir, REPAIR_KEPT);
    log_warn("another member's database has taken the place of the damaged one; replace this disk, "
             "and delete the old file when nobody wants to look at it",
             LOG_STR("old-file", kept));
    mem_free(kept);
}

bool server_may_repair(const struct server_run *r)
{
    const struct driver_config *dc = &r->config.server.member.driver;
    return r->is_initialized && flag_bool(r->flags, FLAG_ID_REPAIR) && !dc->force_new_cluster;
}

bool server_is_repair_wanted(const struct server_run *r)
{
    return repair_is_noted(r->env->disk, r->config.data_dir);
}

int server_repair(const struct server_run *r, const char *damage)
{
    struct outcome o = {.env = r->env};
    o.err = assembly_repair_start(&r->config.server.member, on_ended, &o, o.text);
    if (o.err == 0) {
        log_error("the database is damaged: the other members are asked for theirs",
                  LOG_STR("damage", damage));
        (void)!os_sd_notify("STATUS=the database is damaged: getting another member's");
        os_loop_run(r->env);
        os_loop_run_for(r->env, 1); /* the listeners close in the loop */
        /* A note counts for one start: who goes on with the damage finds it again. */
        (void)!repair_note_set(r->env->disk, r->config.data_dir, false);
    }
    if (o.err == 0) {
        tell_repaired(r);
    } else {
        log_warn("no other member's database takes the place of the damaged one",
                 LOG_STR("why", o.text));
    }
    return o.err;
}
