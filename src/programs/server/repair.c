/* SPDX-License-Identifier: Apache-2.0
 *
 * server/repair: the step of a start that waits for another member's database, and what is said of it.
 */
#include <stdio.h>
#include <string.h>

#include "node/repair.h"
#include "base/log.h"
#include "driver/repair.h"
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

/* A refusal ends with what a person would have to do. */
static int without_advice(const char *text)
{
    const char *last = NULL;
    for (const char *at = text; (at = strstr(at, "; ")) != NULL; at++) {
        last = at;
    }
    return (int)(last != NULL ? (size_t)(last - text) : strlen(text));
}

static int repair(const struct server_run *r, const char *refusal)
{
    struct outcome o = {.env = r->env};
    char damage[DRIVER_TEXT_BYTES];
    (void)snprintf(damage, sizeof(damage), "%.*s", without_advice(refusal), refusal);
    o.err = assembly_repair_start(&r->config.server.member, on_ended, &o, o.text);
    if (o.err == 0) {
        log_error("the database is damaged or gone: the other members are asked for theirs",
                  LOG_STR("damage", damage));
        (void)!os_sd_notify("STATUS=the database is damaged: getting another member's");
        os_loop_run(r->env);
        os_loop_run_for(r->env, 1); /* the listeners close in the loop */
    }
    if (o.err == 0) {
        tell_repaired(r);
    } else {
        log_warn("no other member's database takes the place of the damaged one",
                 LOG_STR("why", o.text));
    }
    return o.err;
}

/* What is harmless comes before the refusal's own advice. */
static void advise(char *text, const char *first)
{
    char was[DRIVER_TEXT_BYTES];
    int len = without_advice(text);
    (void)snprintf(was, sizeof(was), "%s", text);
    if (was[len] != 0) {
        (void)snprintf(text + len, DRIVER_TEXT_BYTES - (size_t)len, "; %s; if that cannot be,%s",
                       first, was + len + 1);
    }
}

int server_open_repaired(struct server_run *r, int (*open)(struct server_run *r, char *text),
                         char *text)
{
    if (!r->is_initialized || r->config.server.member.driver.force_new_cluster) {
        return open(r, text);
    }
    bool is_allowed = flag_bool(r->flags, FLAG_ID_REPAIR);
    enum repair_note note = repair_note_get(r->env->disk, r->config.data_dir);
    bool is_noted = is_allowed && note != REPAIR_NOTE_NONE;
    const char *reason = note == REPAIR_NOTE_DIVERGED
                             ? "it differed from the majority when the member ran last"
                             : "pages were lost when the member ran last";
    /* Without a replacement the member still starts and votes. It serves no diverged database. */
    int repair_err = is_noted ? repair(r, reason) : 0;
    int err = open(r, text);
    if (err == ERR_DATABASE && is_allowed && !is_noted) {
        repair_err = repair(r, text);
        err = repair_err == 0 ? open(r, text) : err;
    }
    if (err == ERR_DATABASE && !is_allowed) {
        advise(text, "without --repair=false it asks the other members for theirs");
    } else if (err == ERR_DATABASE && repair_err == ERR_TIMED_OUT) {
        advise(text, "start it again when the other members run (the line before says more)");
    } else if (err == ERR_DATABASE && repair_err == ERR_LOCKED) {
        (void)snprintf(text, DRIVER_TEXT_BYTES,
                       "the data directory %s is in use: another process repairs it",
                       r->config.data_dir);
    }
    return err;
}
