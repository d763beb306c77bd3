/* SPDX-License-Identifier: Apache-2.0
 *
 * The startup step that replaces a corrupt database with another member's (integrity/db_resync.h),
 * and its log messages.
 */
#include <string.h>

#include "env/data_dir.h"
#include "node/node.h"
#include "base/log.h"
#include "driver/resync_marker.h"
#include "os/os.h"
#include "server/run.h"

struct outcome {
    struct env *env;
    int err;
    struct buf error;
};

static void on_ended(void *arg, int err, const char *text)
{
    struct outcome *o = arg;
    o->err = err;
    buf_append_cstr(&o->error, text);
    os_loop_stop(o->env);
}

static void log_replaced(const struct server_run *r)
{
    char *kept = data_dir_path(r->config.data_dir, DATA_DIR_OLD_DB);
    log_warn("replaced the corrupt database with a copy from another member; replace this disk, "
             "and delete the old file when you no longer need it",
             LOG_STR("old-file", kept));
    mem_free(kept);
}

/* An error text ends with advice for the operator, after the last "; ". Returns the length without
 * it. */
static size_t length_without_advice(const char *text)
{
    const char *last = NULL;
    for (const char *at = text; (at = strstr(at, "; ")) != NULL; at++) {
        last = at;
    }
    return last != NULL ? (size_t)(last - text) : strlen(text);
}

static int resync(const struct server_run *r, const char *reason)
{
    struct outcome o = {.env = r->env};
    char *corruption = mem_strndup(reason, length_without_advice(reason));
    o.err = node_resync_start(&r->config.server.member, on_ended, &o, &o.error);
    if (o.err == 0) {
        log_error("the database is corrupt or missing; requesting a copy from the other members",
                  LOG_STR("corruption", corruption));
        (void)!os_sd_notify("STATUS=repairing the corrupt database from another member");
        os_loop_run(r->env);
        os_loop_run_for(r->env, 1); /* the event loop closes the listeners */
    }
    if (o.err == 0) {
        log_replaced(r);
    } else {
        log_warn("failed to replace the corrupt database with a copy from another member",
                 LOG_STR("reason", buf_cstr(&o.error)));
    }
    buf_deinit(&o.error);
    mem_free(corruption);
    return o.err;
}

/* Inserts the less drastic advice `first` before the error's own advice. */
static void prepend_advice(struct buf *error, const char *first)
{
    char *old = mem_strdup(buf_cstr(error));
    size_t len = length_without_advice(old);
    if (old[len] != 0) {
        error->len = len;
        buf_printf(error, "; %s; otherwise,%s", first, old + len + 1);
    }
    mem_free(old);
}

int server_open_with_resync(struct server_run *r,
                            int (*open)(struct server_run *r, struct buf *error), struct buf *error)
{
    if (!r->is_initialized || r->config.server.member.driver.force_new_cluster) {
        return open(r, error);
    }
    bool is_allowed = flag_bool(r->flags, FLAG_ID_REPAIR);
    enum resync_marker marker = resync_marker_get(r->env->disk, r->config.data_dir);
    bool has_marker = is_allowed && marker != RESYNC_MARKER_NONE;
    const char *reason = marker == RESYNC_MARKER_DIVERGED
                             ? "the data differed from the majority when the member last ran"
                             : "pages were corrupt when the member last ran";
    /* Without a replacement the member still starts and votes. It serves no diverged database. */
    int resync_err = has_marker ? resync(r, reason) : 0;
    struct buf cause = BUF_INIT;
    int err = open(r, &cause);
    if (err == ERR_DATABASE && is_allowed && !has_marker) {
        resync_err = resync(r, buf_cstr(&cause));
        if (resync_err == 0) {
            buf_clear(&cause);
            err = open(r, &cause);
        }
    }
    if (err == ERR_DATABASE && !is_allowed) {
        prepend_advice(&cause, "remove --repair=false to fetch a copy from another member");
    } else if (err == ERR_DATABASE && resync_err == ERR_TIMED_OUT) {
        prepend_advice(&cause, "start this member again when the other members are running (see "
                               "the previous log line)");
    } else if (err == ERR_DATABASE && resync_err == ERR_LOCKED) {
        buf_clear(&cause);
        buf_printf(&cause, "the data directory %s is in use: another process is repairing it",
                   r->config.data_dir);
    }
    buf_append_slice(error, buf_slice(&cause));
    buf_deinit(&cause);
    return err;
}
