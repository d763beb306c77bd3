/* SPDX-License-Identifier: Apache-2.0
 *
 * Replaces a corrupt database with another member's (integrity/db_resync.h), and logs the outcome.
 */
#include <string.h>

#include "base/error_text.h"
#include "base/log.h"
#include "driver/resync_marker.h"
#include "env/data_dir.h"
#include "startup/internal.h"
#include "state_machine/db_generation.h"

struct outcome {
    struct startup *st;
    bool has_ended;
    int err;
    struct buf error;
};

static void on_ended(void *arg, int err, const char *text)
{
    struct outcome *o = arg;
    o->has_ended = true;
    o->err = err;
    buf_append_cstr(&o->error, text);
    startup_wake(o->st);
}

static void log_outcome(const struct startup *st, struct outcome *o)
{
    char *kept = data_dir_path(st->member->data_dir, DATA_DIR_OLD_DB);
    if (o->err == 0) {
        log_warn(
            "replaced the corrupt database with a copy from another member; replace this disk, "
            "and delete the old file when you no longer need it",
            LOG_STR("old-file", kept));
    } else {
        log_warn("failed to replace the corrupt database with a copy from another member",
                 LOG_STR("reason", buf_cstr(&o->error)));
    }
    mem_free(kept);
}

static const char *reason_of(struct startup *st)
{
    if (st->facts.database == STARTUP_DATABASE_UNUSABLE) {
        return buf_cstr(&st->failure);
    }
    return resync_marker_get(st->env->disk, st->member->data_dir) == RESYNC_MARKER_DIVERGED
               ? "the data differed from the majority when the member last ran"
               : "pages were corrupt when the member last ran";
}

void startup_resync(struct startup *st)
{
    struct outcome o = {.st = st};
    const char *reason = reason_of(st);
    startup_stop_listening(st);
    o.err = node_resync_start(st->options.config, on_ended, &o, &o.error);
    if (o.err == 0) {
        log_error("the database is corrupt or missing; requesting a copy from the other members",
                  LOG_STR("corruption", reason));
        if (st->options.on_status != NULL) {
            st->options.on_status(st->options.arg,
                                  "repairing the corrupt database from another member");
        }
        while (!o.has_ended) {
            startup_wait(st);
        }
        startup_pause(st, 1); /* the event loop closes the listeners */
    }
    log_outcome(st, &o);
    buf_deinit(&o.error);
    st->facts.may_resync = false;
    st->facts.database = o.err == 0 ? STARTUP_DATABASE_UNTRIED : st->facts.database;
    st->result->is_resynced = o.err == 0;
    st->result->resync_err = o.err;
}

void startup_resync_advise(struct startup *st)
{
    bool could_help = !st->member->force_new_cluster && st->facts.state != STARTUP_DATABASE_ONLY;
    if (st->result->resync_err == ERR_LOCKED) {
        buf_clear(&st->failure);
        error_facts_set(CAUSE_DIRECTORY_LOCKED, "");
        buf_printf(&st->failure, "the data directory %s is in use: another process is repairing it",
                   st->member->data_dir);
        return;
    }
    const char *first = "";
    if (could_help && !st->options.repairs) {
        first = "remove --repair=false to fetch a copy from another member; otherwise, ";
    } else if (st->result->resync_err == ERR_TIMED_OUT) {
        first = "start this member again when the other members are running "
                "(see the previous log line); otherwise, ";
    }
    buf_printf(&st->failure, "; %skeep the file, and " DB_GENERATION_RECOVERY_HINT, first);
}
