/* SPDX-License-Identifier: Apache-2.0
 *
 * The file:// store: a directory, typically on a network file system.
 *
 * If the file server is unreachable, any access can block forever, and there is no way to test for
 * that. Each call therefore runs as a job on the backup thread (file_task.h). On timeout the call
 * fails while its job stays blocked. New calls then fail immediately until the job returns, so that
 * jobs do not pile up. At most LIMIT_OBJECT_CALLS jobs exist, including abandoned ones.
 *
 * Invariants:
 * - I1: the store owns a job until its `done` callback, whether or not the call has completed.
 * - I2: the store stays allocated while it has jobs.
 *
 * Thread: main; the file_task_* functions run on the backup thread.
 */
#include <stdio.h>

#include "objstore/file_task.h"
#include "objstore/internal.h"

struct file_store {
    struct objstore base;
    struct env *env;
    char *url;
    char *root; /* points into `url` */
    size_t jobs;
    size_t timed_out_jobs; /* jobs whose call has timed out */
    bool is_closed;
    bool has_put;
};

struct file_job {
    struct env_job job;
    struct objstore_pending pending;
    struct file_store *store;
    void (*run)(struct file_task *t); /* NULL: rejected without being submitted */
    bool is_timed_out;
    struct file_task task;
};

static struct file_store *store_of(struct objstore *o)
{
    return container_of(o, struct file_store, base);
}

static void store_maybe_free(struct file_store *s)
{
    if (s->is_closed && s->jobs == 0) {
        mem_free(s->url);
        mem_free(s);
    }
}

static void job_free(struct file_job *j)
{
    rcbuf_unref(j->task.body);
    objstore_call_deinit(&j->task.result);
    mem_free(j);
}

/* ---- jobs ---- */

static void on_timeout(struct objstore_pending *p)
{
    struct file_job *j = container_of(p, struct file_job, pending);
    struct file_store *s = j->store;
    struct objstore_call *c = objstore_pending_detach(p);
    (void)objstore_result_fail(c, ERR_NET,
                               "%s: the file system does not respond; check the file server and "
                               "the mount (only backups are affected)",
                               s->url);
    if (j->run == NULL) {
        job_free(j);
    } else {
        atomic_store(&j->task.is_abandoned, true);
        j->is_timed_out = true;
        s->timed_out_jobs++;
    }
    c->on_done(c);
}

static void job_run(struct env_job *job)
{
    struct file_job *j = container_of(job, struct file_job, job);
    if (!atomic_load(&j->task.is_abandoned) && file_task_link_check(&j->task) == 0) {
        j->run(&j->task);
    }
}

static void job_done(struct env_job *job)
{
    struct file_job *j = container_of(job, struct file_job, job);
    struct file_store *s = j->store;
    struct objstore_call *c = objstore_pending_detach(&j->pending);
    if (c != NULL) {
        objstore_result_move(c, &j->task.result);
    }
    s->timed_out_jobs -= j->is_timed_out ? 1 : 0;
    s->jobs--;
    job_free(j);
    store_maybe_free(s); /* the store cannot be closed yet if `c` is set */
    if (c != NULL) {
        c->on_done(c);
    }
}

static struct file_job *job_create(struct file_store *s, const char *name)
{
    struct file_job *j = mem_zalloc(sizeof(*j));
    j->job = (struct env_job){.run = job_run, .done = job_done};
    j->store = s;
    j->task.env = s->env;
    j->task.url = s->url;
    j->task.root = s->root;
    memcpy(j->task.name, name, strlen(name) + 1);
    return j;
}

static void job_submit(struct file_job *j, void (*run)(struct file_task *t),
                       struct objstore_call *c)
{
    struct file_store *s = j->store;
    if (s->timed_out_jobs > 0 || s->jobs == LIMIT_OBJECT_CALLS) {
        objstore_pending_begin(&j->pending, s->env, c, 0, on_timeout);
        return;
    }
    objstore_pending_begin(&j->pending, s->env, c, c->timeout_ms, on_timeout);
    j->run = run;
    s->jobs++;
    s->env->exec->ops->submit(s->env->exec, ENV_THREAD_BACKUP, &j->job);
}

/* ---- operations ---- */

static void file_put(struct objstore *o, const char *name, struct rcbuf *body,
                     struct objstore_call *c)
{
    struct file_store *s = store_of(o);
    struct file_job *j = job_create(s, name);
    j->task.body = rcbuf_ref(body);
    s->env->rand->ops->fill(s->env->rand, &j->task.temp_id, sizeof(j->task.temp_id));
    s->has_put = true;
    job_submit(j, file_task_put, c);
}

static void file_get(struct objstore *o, const char *name, struct objstore_call *c)
{
    job_submit(job_create(store_of(o), name), file_task_get, c);
}

static void file_list(struct objstore *o, const char *parent, const char *after,
                      enum objstore_scope scope, struct objstore_call *c)
{
    struct file_job *j = job_create(store_of(o), parent);
    (void)snprintf(j->task.after, sizeof(j->task.after), "%s", after == NULL ? "" : after);
    j->task.dirs_only = scope == OBJSTORE_DIRS;
    j->task.files_only = scope == OBJSTORE_FILES;
    j->task.result.read_ahead = c->read_ahead;
    c->read_ahead = BUF_INIT;
    j->task.removes_stale_temps = store_of(o)->has_put;
    job_submit(j, file_task_list, c);
}

static void file_remove(struct objstore *o, const char *name, struct objstore_call *c)
{
    job_submit(job_create(store_of(o), name), file_task_remove, c);
}

static void file_cancel(struct objstore *o, struct objstore_call *c)
{
    (void)o;
    struct file_job *j =
        container_of((struct objstore_pending *)c->pending, struct file_job, pending);
    (void)objstore_pending_detach(&j->pending);
    if (j->run == NULL) {
        job_free(j);
    } else {
        atomic_store(&j->task.is_abandoned, true);
    }
}

static void file_close(struct objstore *o)
{
    struct file_store *s = store_of(o);
    s->is_closed = true;
    store_maybe_free(s);
}

static const struct objstore_ops file_ops = {file_put,    file_get,    file_list,
                                             file_remove, file_cancel, file_close};

int objstore_file_open(struct env *env, const char *path, struct objstore **out, struct buf *error)
{
    size_t len = strlen(path);
    while (len > 0 && path[len - 1] == '/') {
        len--;
    }
    if (path[0] != '/' || len == 0 || strpbrk(path, "?#%") != NULL) {
        buf_printf(error,
                   "invalid repository URL \"file://%s\": use file:// followed by an absolute path "
                   "without '?', '#' or '%%', such as file:///mnt/backups/prod",
                   path);
        return ERR_INVALID;
    }
    struct file_store *s = mem_zalloc(sizeof(*s));
    struct buf url = BUF_INIT;
    buf_printf(&url, "file://%.*s", (int)len, path);
    s->url = (char *)(uintptr_t)buf_cstr(&url);
    s->root = s->url + 7;
    s->env = env;
    s->base = (struct objstore){&file_ops, s->url};
    *out = &s->base;
    return 0;
}
