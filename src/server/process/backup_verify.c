/* SPDX-License-Identifier: Apache-2.0
 *
 * Verifies the backup by a trial restore in a child process, after each quorum hash is stored.
 *
 * A verification needs memory for every key and may read for hours. It must neither get the member
 * killed nor delay it. The child is this program again, as `cairn backup-check TIMELINE FILE`
 * (cmd/backup_verify_main.c), with the lowest priority. It writes its result to the repository,
 * from which the metrics are derived. This file only starts the child, and kills it when the member
 * stops.
 *
 * Thread: main.
 */
#include <signal.h>
#include <stdio.h>

#include "base/log.h"
#include "os/os.h"
#include "process/internal.h"
#include "process/server.h"

enum { POLL_MS = 1000, VARIABLES = 5 };
/* The pause after a failure doubles. A short outage must not leave a warning for long. */
enum { RETRY_MIN_MS = 10000, RETRY_MAX_MS = 3600000 };

static void start_child(struct server_verifier *c);

static void arm(struct server_verifier *c, uint64_t ms)
{
    c->env->exec->ops->timer_start(c->env->exec, &c->timer, ms);
}

static const char *problem_of(const struct os_exit *status)
{
    if (status->signo != 0) {
        return "the verification process was killed, possibly for lack of memory";
    }
    switch (status->code) {
    case SERVER_VERIFY_DONE: return "";
    case SERVER_VERIFY_NO_SPACE: return "it needs free disk space of three times the database size";
    case SERVER_VERIFY_NO_MEMORY: return "not enough free memory";
    default: return "the verification process failed; see the member's log";
    }
}

static void on_timer(struct env_timer *t)
{
    struct server_verifier *c = container_of(t, struct server_verifier, timer);
    struct os_exit status;
    if (c->pid == 0) {
        start_child(c);
        return;
    }
    if (!os_child_try_wait(c->pid, &status)) {
        arm(c, POLL_MS);
        return;
    }
    c->pid = 0;
    if (status.signo != 0) {
        struct buf text = BUF_INIT;
        os_exit_text(&status, &text);
        log_warn("backup verification was killed, possibly for lack of memory; run `cairnctl "
                 "backup check` on another machine",
                 LOG_STR("status", buf_cstr(&text)));
        buf_deinit(&text);
    } else if (status.code != 0) { /* the child has logged the reason */
        arm(c, c->retry_ms);
        c->retry_ms = u64_min(2 * c->retry_ms, RETRY_MAX_MS);
    }
    node_verification_ended(c->member, problem_of(&status));
}

static char *make_env_var(const char *name, const char *value)
{
    struct buf b = BUF_INIT;
    buf_printf(&b, "%s=%s", name, value == NULL ? "" : value);
    char *text = mem_strdup(buf_cstr(&b));
    buf_deinit(&b);
    return text;
}

static int spawn(const struct node_config *mc, const char *timeline, const char *file, int *out_pid)
{
    char *all[VARIABLES + 1] = {
        make_env_var("ETCD_BACKUP_TO", mc->backup_to.url),
        make_env_var("ETCD_BACKUP_CREDENTIALS_FILE", mc->backup_to.credentials_file),
        make_env_var("ETCD_BACKUP_CA_FILE", mc->backup_to.ca_file),
        make_env_var("ETCD_BACKUP_AUTH_KEY_FILE", mc->backup_auth_key_files),
        make_env_var("ETCD_BACKUP_ENCRYPT_TO", mc->backup_encrypt_to),
        NULL,
    };
    char *argv[] = {(char[]){"/proc/self/exe"}, (char[]){"backup-check"}, mem_strdup(timeline),
                    mem_strdup(file), NULL};
    int err = os_spawn(argv, (const char *const *)all, out_pid);
    for (size_t i = 0; i < VARIABLES; i++) {
        mem_free(all[i]);
    }
    mem_free(argv[2]);
    mem_free(argv[3]);
    return err;
}

static void start_child(struct server_verifier *c)
{
    if (spawn(c->config, c->timeline, c->file, &c->pid) == 0) {
        arm(c, POLL_MS);
    } else {
        c->pid = 0;
        struct buf cause = BUF_INIT;
        os_append_errno(&cause);
        log_warn("cannot start backup verification", LOG_STR("error", buf_cstr(&cause)));
        buf_deinit(&cause);
        node_verification_ended(c->member, "the verification process could not be started");
    }
}

void server_verifier_start(void *arg, const char *timeline)
{
    struct server *s = arg;
    struct server_verifier *c = &s->verifier;
    if (c->pid != 0) {
        return;
    }
    mem_free(c->file);
    c->file = env_path_join(driver_snap_dir(s->parts->driver), "tmp.check");
    c->config = &s->config.member;
    c->env = c->config->env;
    c->member = s->member;
    c->timer.fire = on_timer;
    c->retry_ms = RETRY_MIN_MS;
    (void)snprintf(c->timeline, sizeof(c->timeline), "%s", timeline);
    start_child(c);
}

void server_verifier_stop(struct server_verifier *c)
{
    struct os_exit status;
    if (c->env == NULL) {
        return;
    }
    c->env->exec->ops->timer_stop(c->env->exec, &c->timer);
    if (c->pid != 0) {
        os_child_kill(c->pid, SIGKILL);
        (void)!os_child_wait(c->pid, &status);
        (void)c->env->disk->ops->unlink(c->env->disk, c->file);
        c->pid = 0;
    }
    mem_free(c->file);
    c->file = NULL;
}
