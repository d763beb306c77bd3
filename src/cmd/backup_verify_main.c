/* SPDX-License-Identifier: Apache-2.0
 *
 * The backup verification process. See backup_verify_main.h.
 *
 * It runs next to a member, so its resources are limited. It reads READ_BYTES_PER_S from the
 * repository, about 20 MB/s of database contents. It needs free disk space of DISK_SPACE_FACTOR
 * times the member's database, and uses at most half of the available memory.
 */
#include "cmd/backup_verify_main.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "backup/reader/fetch.h"
#include "base/hex.h"
#include "base/log.h"
#include "env/data_dir.h"
#include "os/log_sink.h"
#include "os/os.h"
#include "process/server.h"

enum { DISK_SPACE_FACTOR = 3, READ_BYTES_PER_S = 5 << 20, MEMORY_MIN_BYTES = 128 << 20 };
enum { TRIES_MAX = 9, RETRY_MS = 1000 };

bool backup_verify_is_requested(int argc, char **argv)
{
    return argc == 4 && strcmp(argv[1], "backup-check") == 0;
}

struct child {
    struct env *env;
    struct backup_fetch fetch;
    struct backup_timeline timeline;
    uint64_t timeline_id;
    const char *file;
};

static void on_progress(void *arg, uint64_t done_bytes, uint64_t total_bytes)
{
    struct child *c = arg;
    (void)done_bytes;
    (void)total_bytes;
    if (c->fetch.call.bytes != NULL) {
        os_loop_run_for(c->env, c->fetch.call.bytes->len * 1000 / READ_BYTES_PER_S);
    }
}

/* The member's own database gives the size of the one that will be built. */
static bool has_disk_space(struct child *c)
{
    char *dir = env_path_dir(c->file);
    char *db = data_dir_db_from_snap(dir);
    struct env_stat st = {0};
    uint64_t free_bytes = 0;
    int err = c->env->disk->ops->stat(c->env->disk, db, &st);
    if (err == 0) {
        err = os_disk_free(dir, &free_bytes);
    }
    bool is_enough = err == 0 && free_bytes / DISK_SPACE_FACTOR >= st.size;
    if (!is_enough) {
        log_warn(
            "backup verification postponed: it needs free disk space of three times the database "
            "size; retrying later, or run `cairnctl backup check` on another machine",
            LOG_STR("path", dir), LOG_U64("free", free_bytes), LOG_U64("database", st.size));
    }
    mem_free(db);
    mem_free(dir);
    return is_enough;
}

static bool limit_memory(void)
{
    uint64_t bytes = os_memory_available() / 2;
    if (bytes < MEMORY_MIN_BYTES) {
        log_warn("backup verification postponed: not enough free memory; retrying later, or run "
                 "`cairnctl backup check` on another machine",
                 LOG_U64("free", 2 * bytes));
        return false;
    }
    os_memory_set_limit(bytes);
    return true;
}

static void log_result(const struct backup_verify_result *v, struct buf *error)
{
    if (v->outcome == BACKUP_EQUAL) {
        log_info("backup verified: a test restore matches the hash of a majority of the members",
                 LOG_I64("revision", v->quorum_hash.revision),
                 LOG_U64("hash", v->quorum_hash.hash));
    } else if (v->outcome == BACKUP_INTACT) {
        log_info("encrypted backup verified: all objects are present and intact; to verify their "
                 "contents, run `cairnctl backup check --backup-key`",
                 LOG_I64("revision", v->revision));
    } else {
        log_error("backup verification found corruption; a new base backup will be taken, and "
                  "recovery points after it will be valid",
                  LOG_STR("error", buf_cstr(error)));
    }
}

static int verify_and_report(struct child *c, struct buf *error)
{
    struct backup_verify_result v;
    int64_t now_s = c->env->clock->ops->wall_ns(c->env->clock) / 1000000000;
    uint64_t id;
    int err = backup_verify(&c->fetch, c->timeline, c->file, &v, error);
    /* The uploader is about to complete a backlog or a replacement base backup. */
    for (unsigned tries = 1; err == ERR_NOT_FOUND && tries < TRIES_MAX; tries++) {
        buf_clear(error);
        os_loop_run_for(c->env, (uint64_t)RETRY_MS << tries);
        err = backup_verify(&c->fetch, c->timeline, c->file, &v, error);
    }
    if (err != 0) {
        return err;
    }
    err = backup_fetch_timeline_id(&c->fetch, c->timeline, &id, error);
    if (err != 0) {
        return err;
    }
    if (id != c->timeline_id) {
        buf_clear(error); /* another repository was mounted; the uploader reports that */
        return 0;
    }
    log_result(&v, error);
    buf_clear(error);
    return backup_verify_publish(&c->fetch, c->timeline, &v, now_s, error);
}

static int run(struct child *c, struct buf *error)
{
    const struct objstore_options o = {
        .env = c->env,
        .url = os_getenv("ETCD_BACKUP_TO"),
        .credentials_file = os_getenv("ETCD_BACKUP_CREDENTIALS_FILE"),
        .ca_file = os_getenv("ETCD_BACKUP_CA_FILE"),
        .get_env = os_getenv,
    };
    struct backup_trust *trust = &c->fetch.trust;
    int err = backup_trust_load(trust, c->env->disk, os_getenv("ETCD_BACKUP_AUTH_KEY_FILE"), error);
    trust->allows_unauthenticated = trust->key_count == 0; /* the member reports a missing key */
    if (err != 0) {
        return err;
    }
    err = objstore_open(&o, &c->fetch.store, error);
    if (err != 0) {
        return err;
    }
    c->fetch.key_setting = "--backup-key";
    c->fetch.disk = c->env->disk;
    c->fetch.wait = os_wait(c->env);
    c->fetch.on_progress = on_progress;
    c->fetch.arg = c;
    c->fetch.is_background = true;
    err = verify_and_report(c, error);
    backup_fetch_deinit(&c->fetch);
    objstore_close(c->fetch.store);
    return err;
}

/* Parses "0001-9f2c41d07be6a855/5be0a1c29f2c41d1": the timeline's directory and its ID. */
static bool timeline_parse(const char *text, struct child *c)
{
    char directory[BACKUP_NAME_BYTES];
    size_t len = strcspn(text, "/") + 1;
    (void)snprintf(directory, sizeof(directory), "%.*s", (int)len, text);
    return backup_timeline_parse(directory, &c->timeline) &&
           hex_parse(slice_cstr(text + len), &c->timeline_id) == 0;
}

int backup_verify_main(int argc, char **argv)
{
    struct os_log_sink *sink;
    struct buf reason = BUF_INIT;
    struct child c = {.file = argv[argc - 1]};
    const struct os_options oo = {.no_sync = true}; /* the file is temporary */
    os_lower_priority();
    os_log_sink_create(OS_LOG_JSON, &sink);
    (void)!os_log_sink_add(sink, "default");
    os_log_sink_install(sink, LOG_INFO);
    /* an encrypted backup is not restored, so it needs no disk space */
    const char *encrypted = os_getenv("ETCD_BACKUP_ENCRYPT_TO");
    bool needs_disk_space = encrypted == NULL || encrypted[0] == '\0';
    enum server_verify_exit rc = SERVER_VERIFY_ERROR;
    if (os_getenv("ETCD_BACKUP_TO") != NULL && timeline_parse(argv[argc - 2], &c) &&
        os_env_create(&oo, &c.env) == 0) {
        /* left over from a killed run */
        (void)c.env->disk->ops->unlink(c.env->disk, c.file);
        if (!limit_memory()) {
            rc = SERVER_VERIFY_NO_MEMORY;
        } else if (needs_disk_space && !has_disk_space(&c)) {
            rc = SERVER_VERIFY_NO_SPACE;
        } else if (run(&c, &reason) != 0) {
            rc = SERVER_VERIFY_ERROR;
        } else {
            rc = SERVER_VERIFY_DONE;
        }
        os_env_destroy(c.env);
    }
    if (reason.len > 0) {
        log_warn("backup verification could not be completed; retrying in one hour",
                 LOG_STR("error", buf_cstr(&reason)));
    }
    buf_deinit(&reason);
    os_log_sink_destroy(sink);
    return (int)rc;
}
