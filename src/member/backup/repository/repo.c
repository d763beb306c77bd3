/* SPDX-License-Identifier: Apache-2.0
 *
 * Verified reads from the repository: a GET, then a job that verifies the seal.
 *
 * Invariants: a read and its job point to each other until either completes or is canceled.
 * job_count includes the jobs of canceled reads. During a drain, only such jobs remain.
 */
#include "backup/repository/repo.h"

#include <stdio.h>

#include "base/err.h"
#include "base/thread_role.h"

struct backup_read_job {
    struct env_job job;
    struct backup_repo *repo;
    struct backup_read *read; /* NULL: canceled */
    struct rcbuf *object;
    char name[BACKUP_NAME_BYTES];
    struct backup_seal seal;
    struct buf error;
    int err;
};

void backup_repo_drain(struct backup_repo *repo, void (*on_drained)(void *arg), void *arg)
{
    ensure(repo->on_drained == NULL);
    if (repo->job_count == 0) {
        on_drained(arg);
        return;
    }
    repo->on_drained = on_drained;
    repo->drained_arg = arg;
}

static void verify_run(struct env_job *job)
{
    struct backup_read_job *j = container_of(job, struct backup_read_job, job);
    assert_thread(THREAD_WORKER);
    j->err =
        backup_seal_verify(&j->repo->trust, j->name, rcbuf_slice(j->object), &j->seal, &j->error);
}

static void result_set(struct backup_read *r, struct backup_read_job *j)
{
    if (j->err == 0 && j->seal.timeline_id != r->timeline_id) {
        buf_append_cstr(&j->error, "it belongs to another timeline");
        j->err = ERR_CORRUPT;
    }
    r->job = NULL;
    r->seal = j->seal;
    r->bytes = j->object->len;
    if (j->err != 0) {
        r->call.err = ERR_CORRUPT;
        (void)snprintf(r->call.error, sizeof(r->call.error), "%s: %s", r->name,
                       buf_cstr(&j->error));
    }
}

static void verify_done(struct env_job *job)
{
    struct backup_read_job *j = container_of(job, struct backup_read_job, job);
    struct backup_repo *repo = j->repo;
    struct backup_read *r = j->read;
    ensure(repo->job_count > 0);
    ensure(r == NULL || (r->job == j && repo->on_drained == NULL));
    if (r != NULL) {
        result_set(r, j);
    }
    rcbuf_unref(j->object);
    buf_deinit(&j->error);
    mem_free(j);
    repo->job_count--;
    if (r != NULL) {
        r->on_done(r);
    } else if (repo->job_count == 0 && repo->on_drained != NULL) {
        repo->on_drained(repo->drained_arg);
    }
}

static void on_object(struct objstore_call *c)
{
    struct backup_read *r = c->arg;
    ensure(r->job == NULL);
    if (c->err != 0) {
        c->err = c->err == ERR_TOO_LARGE ? ERR_CORRUPT : c->err;
        r->on_done(r);
        return;
    }
    struct backup_read_job *j = mem_zalloc(sizeof(*j));
    j->job = (struct env_job){.run = verify_run, .done = verify_done};
    j->repo = r->repo;
    j->read = r;
    j->object = c->bytes;
    c->bytes = NULL;
    memcpy(j->name, r->name, sizeof(j->name));
    r->job = j;
    r->repo->job_count++;
    r->repo->env->exec->ops->submit(r->repo->env->exec, ENV_THREAD_WORKER, &j->job);
}

void backup_read_start(struct backup_read *r, const char *name)
{
    ensure(r->job == NULL && r->repo->on_drained == NULL);
    (void)snprintf(r->name, sizeof(r->name), "%s", name);
    r->call.on_done = on_object;
    r->call.arg = r;
    objstore_get(r->repo->store, name, &r->call);
}

void backup_read_cancel(struct backup_read *r)
{
    if (r->job != NULL) {
        r->job->read = NULL;
        r->job = NULL;
    }
    if (r->repo != NULL) {
        objstore_cancel(r->repo->store, &r->call);
    }
    objstore_call_deinit(&r->call);
}
