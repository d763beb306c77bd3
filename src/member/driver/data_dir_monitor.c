/* SPDX-License-Identifier: Apache-2.0
 *
 * Detects that the member's data files were removed or replaced, and polls the free disk space.
 *
 * Writes to an open file succeed after it is unlinked, so the member would acknowledge data that no
 * restart can find.
 *
 * Every WAL job first verifies the active segment (jobs.c). A timer forces such a job on an idle
 * member. It also checks the database file on the backend thread, where no commit or snapshot
 * installation can run concurrently. A lost file fences the member (core/stop.c). The process does
 * not exit, because it holds the last open copy of the data.
 *
 * Invariants: fencing is final. A fenced member writes only through descriptors that it already
 * has, because the paths may belong to another member by now.
 *
 * Thread: main; check_run runs on the backend thread. See test/e2e/storage/lost_files_test.py.
 */
#include <stdio.h>

#include "base/thread_role.h"
#include "base/log.h"
#include "driver/internal.h"

enum { FILES_CHECK_MS = 500 };

static void fence(struct driver *d, int reply)
{
    struct core_event ev = {.type = CORE_EV_FENCE, .err = reply};
    d->is_fenced = true;
    driver_step(d, &ev);
    if (d->config.on_fenced != NULL) {
        d->config.on_fenced(d->config.arg);
    }
}

void driver_fence(struct driver *d, const char *file, const char *dir, int err)
{
    ensure(err != 0);
    if (d->is_fenced || d->is_failed) {
        return;
    }
    const char *event = "truncated or overwritten";
    if (err == ERR_NOT_FOUND) {
        event = "removed or renamed";
    } else if (err == ERR_EXISTS) {
        event = "replaced";
    }
    (void)snprintf(d->files.lost_text, sizeof(d->files.lost_text), "%s in %s was %s", file, dir,
                   event);
    log_error("data files were removed or replaced; this member has stopped acknowledging writes, "
              "voting and serving reads. It keeps running because it holds the last open copy of "
              "its data: run `cairnctl --endpoints=ENDPOINT snapshot save FILE`, with your usual "
              "credentials, before you stop it",
              LOG_STR("endpoint", d->config.advertise_client_urls),
              LOG_STR("detail", d->files.lost_text));
    fence(d, ERR_RPC_DATA_FILES_LOST);
}

bool driver_fence_replaced(struct driver *d)
{
    struct core_status status;
    core_status(d->core, &status);
    if (d->is_fenced || d->is_failed) {
        return true;
    }
    if (d->install.install != NULL || status.applied < status.committed) {
        return false;
    }
    fence(d, ERR_RPC_REPLACED);
    return true;
}

const char *driver_lost_files(const struct driver *d)
{
    return d->files.lost_text[0] != '\0' ? d->files.lost_text : NULL;
}

uint64_t driver_free_bytes(const struct driver *d)
{
    struct env_disk *disk = d->env->disk;
    uint64_t bytes;
    return disk->ops->free_space != NULL && disk->ops->free_space(disk, d->snap_dir, &bytes) == 0
               ? bytes
               : UINT64_MAX;
}

static void check_run(struct env_job *job)
{
    assert_thread(THREAD_BACKEND);
    struct driver *d = container_of(job, struct driver, files.job);
    d->files.err = backend_check_file(d->files.backend);
    d->files.free_bytes = driver_free_bytes(d);
}

static void check_done(struct env_job *job)
{
    struct driver *d = container_of(job, struct driver, files.job);
    d->files.backend = NULL;
    if (d->files.err != 0) {
        driver_fence(d, "the database file", d->snap_dir, d->files.err);
    }
    driver_disk_report(d, d->files.free_bytes);
}

static void on_timer(struct env_timer *t)
{
    struct driver *d = container_of(t, struct driver, files.timer);
    if (d->is_stopping || d->is_failed || d->is_fenced) {
        return;
    }
    d->files.wants_wal_check = true;
    driver_wal_start(d);
    /* An installation that is submitted later runs after this job, so the backend stays open. */
    if (d->files.backend == NULL && d->install.install == NULL) {
        d->files.backend = d->db->backend;
        d->env->exec->ops->submit(d->env->exec, ENV_THREAD_BACKEND, &d->files.job);
    }
    d->env->exec->ops->timer_start(d->env->exec, t, FILES_CHECK_MS);
}

void driver_files_start(struct driver *d)
{
    d->files.job = (struct env_job){.run = check_run, .done = check_done};
    d->files.timer.fire = on_timer;
    d->env->exec->ops->timer_start(d->env->exec, &d->files.timer, FILES_CHECK_MS);
}

void driver_files_end(struct driver *d)
{
    d->env->exec->ops->timer_stop(d->env->exec, &d->files.timer);
}

void driver_disk_report(struct driver *d, uint64_t free_bytes)
{
    struct core_event ev = {.type = CORE_EV_DISK_SPACE,
                            .disk = {.free_bytes = free_bytes,
                                     .is_wal_low = d->is_wal_low,
                                     .is_commit_blocked = d->commit.failures > 1}};
    driver_step(d, &ev);
}
