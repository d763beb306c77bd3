/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds and discards a staged data directory, for a bootstrap and for `cairnctl restore`.
 */
#include "base/log.h"
#include "base/thread_role.h"
#include "schema/compat_pin.h"
#include "startup/internal.h"

struct stage_job {
    struct env_job job;
    struct startup *st;
    const struct restore_conf *conf;
    const struct backup_origin *origin; /* NULL: none */
    struct slice plan;
    struct buf error;
    int err;
    bool is_done;
};

static void stage_run(struct env_job *job)
{
    struct stage_job *m = container_of(job, struct stage_job, job);
    assert_thread(THREAD_WORKER);
    const struct restore_staging *b = &m->st->staging;
    char *staged_dir = restore_staging_data_dir(b);
    unsigned before = thread_role_set(THREAD_ALL); /* no other thread uses these files yet */
    m->err = restore_staging_build(b, m->conf, &m->error);
    if (m->err == 0 && m->origin != NULL &&
        (m->err = backup_origin_save(b->disk, staged_dir, m->origin)) != 0) {
        buf_printf(&m->error, "cannot write %s/member/origin: ", staged_dir);
        if (b->append_errno != NULL) {
            b->append_errno(&m->error);
        } else {
            buf_append_cstr(&m->error, err_text(m->err));
        }
    }
    if (m->err == 0) {
        m->err = restore_staging_write_plan(b, m->plan, &m->error);
    }
    (void)thread_role_set(before);
    mem_free(staged_dir);
}

static void stage_done(struct env_job *job)
{
    struct stage_job *m = container_of(job, struct stage_job, job);
    ensure(!m->is_done);
    m->is_done = true;
    startup_wake(m->st);
}

int startup_directory_build(struct startup *st, const struct restore_conf *conf,
                            const struct backup_origin *origin)
{
    ensure(!st->is_staged);
    struct stage_job m = {.job = {.run = stage_run, .done = stage_done},
                          .st = st,
                          .conf = conf,
                          .origin = origin,
                          .plan = buf_slice(&st->plan),
                          .error = BUF_INIT};
    st->env->exec->ops->submit(st->env->exec, ENV_THREAD_WORKER, &m.job);
    while (!m.is_done) {
        startup_wait(st);
    }
    buf_append_slice(st->error, buf_slice(&m.error));
    buf_deinit(&m.error);
    return m.err;
}

int startup_pin_check(struct startup *st, const char *file)
{
    return compat_pin_check_snapshot(st->member->pin,
                                     compat_db_version_read(st->env->disk, file).version,
                                     "the backup", st->error);
}

void startup_discard(struct startup *st)
{
    const struct restore_staging *b = &st->staging;
    struct buf text = BUF_INIT;
    st->is_staged = false;
    if (restore_staging_clear(b, &text) != 0) {
        log_warn("cannot remove the files of a failed restore", LOG_STR("error", buf_cstr(&text)));
    } else if (!st->had_data_dir) {
        (void)b->disk->ops->rmdir(b->disk, b->data_dir);
    }
    buf_deinit(&text);
}
