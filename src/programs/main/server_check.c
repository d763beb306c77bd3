/* SPDX-License-Identifier: Apache-2.0
 *
 * main/server_check: see the header.
 *
 * Limits      PACE_BYTES_PER_S of what is read, which is about 20 MB/s of a database; disk only
 *             when there is room for FREE_TIMES the member's own file; half of the memory that is
 *             free.
 */
#include "main/server_check.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "backup/check.h"
#include "base/hex.h"
#include "base/log.h"
#include "os/log_sink.h"
#include "os/os.h"
#include "server/server.h"

enum { FREE_TIMES = 3, PACE_BYTES_PER_S = 5 << 20, MEMORY_LEAST_BYTES = 128 << 20 };

bool server_check_is_asked(int argc, char **argv)
{
    return argc == 4 && strcmp(argv[1], "backup-check") == 0;
}

struct child {
    struct env *env;
    struct backup_fetch fetch;
    struct backup_life life;
    uint64_t timeline_id;
    const char *file;
};

static void on_progress(void *arg, size_t done, size_t count)
{
    struct child *c = arg;
    (void)done;
    (void)count;
    if (c->fetch.call.bytes != NULL) {
        os_loop_run_for(c->env, c->fetch.call.bytes->len * 1000 / PACE_BYTES_PER_S);
    }
}

/* The member's own file says how large the one that is built will be. */
static bool has_room(struct child *c)
{
    char *dir = env_path_dir(c->file);
    char *db = env_path_join(dir, "db");
    struct env_stat st = {0};
    uint64_t left = 0;
    int err = c->env->disk->ops->stat(c->env->disk, db, &st);
    err = err != 0 ? err : os_disk_free(dir, &left);
    bool is_enough = err == 0 && left / FREE_TIMES >= st.size;
    if (!is_enough) {
        log_warn("the backup is not checked yet: that needs three times the size of the database "
                 "free; it is tried again each hour, or run `cairnutl backup check` on another "
                 "machine",
                 LOG_STR("path", dir), LOG_U64("free", left), LOG_U64("database", st.size));
    }
    mem_free(db);
    mem_free(dir);
    return is_enough;
}

static bool has_memory(void)
{
    uint64_t bytes = os_memory_left() / 2;
    if (bytes < MEMORY_LEAST_BYTES) {
        log_warn("the backup is not checked yet: memory is short; it is tried again each hour, or "
                 "run `cairnutl backup check` on another machine",
                 LOG_U64("free", 2 * bytes));
        return false;
    }
    os_memory_bound(bytes);
    return true;
}

static void verdict_log(const struct backup_verdict *v, struct buf *why)
{
    if (v->found == BACKUP_EQUAL) {
        log_info("the backup was restored on trial: it is what a majority of the members had",
                 LOG_I64("revision", v->proof.revision), LOG_U64("hash", v->proof.hash));
    } else if (v->found == BACKUP_INTACT) {
        log_info("all objects of the encrypted backup are there and unchanged; whether they hold "
                 "what the members had only `cairnctl backup check --backup-key` can say",
                 LOG_I64("revision", v->revision));
    } else {
        log_error("the backup is damaged; a new image follows, from which points are good again",
                  LOG_STR("error", buf_cstr(why)));
    }
}

static int judge(struct child *c, struct buf *why)
{
    struct backup_verdict v;
    int64_t now_s = c->env->clock->ops->wall_ns(c->env->clock) / 1000000000;
    uint64_t id;
    int err = backup_check(&c->fetch, c->life, c->file, &v, why);
    err = err != 0 ? err : backup_fetch_timeline_id(&c->fetch, c->life, &id, why);
    if (err != 0) {
        return err;
    }
    if (id != c->timeline_id) {
        buf_clear(why); /* another repository was mounted; the uploader reports that */
        return 0;
    }
    verdict_log(&v, why);
    buf_clear(why);
    return backup_check_tell(&c->fetch, c->life, &v, now_s, why);
}

static int run(struct child *c, struct buf *why)
{
    const struct object_options o = {
        .env = c->env,
        .url = os_getenv("ETCD_BACKUP_TO"),
        .credentials_file = os_getenv("ETCD_BACKUP_CREDENTIALS_FILE"),
        .ca_file = os_getenv("ETCD_BACKUP_CA_FILE"),
        .variable = os_getenv,
    };
    struct backup_trust *trust = &c->fetch.trust;
    int err = backup_trust_load(trust, c->env->disk, os_getenv("ETCD_BACKUP_AUTH_KEY_FILE"), why);
    trust->allows_unauthenticated = trust->key_count == 0; /* the member reports a missing key */
    err = err != 0 ? err : object_open(&o, &c->fetch.store, why);
    if (err != 0) {
        return err;
    }
    c->fetch.key_setting = "--backup-key";
    c->fetch.disk = c->env->disk;
    c->fetch.wait = os_wait(c->env);
    c->fetch.on_progress = on_progress;
    c->fetch.arg = c;
    err = judge(c, why);
    backup_fetch_deinit(&c->fetch);
    object_close(c->fetch.store);
    return err;
}

/* "0001-9f2c41d07be6a855/5be0a1c29f2c41d1": the directory and the ID. */
static bool timeline_parse(const char *text, struct child *c)
{
    char directory[BACKUP_NAME_BYTES];
    size_t len = strcspn(text, "/") + 1;
    (void)snprintf(directory, sizeof(directory), "%.*s", (int)len, text);
    return backup_life_parse(directory, &c->life) &&
           hex_parse(slice_cstr(text + len), &c->timeline_id) == 0;
}

int server_check_main(int argc, char **argv)
{
    struct os_log_sink *sink;
    struct buf why = BUF_INIT;
    struct child c = {.file = argv[argc - 1]};
    const struct os_options oo = {.no_sync = true}; /* the file is removed again */
    os_background();
    os_log_sink_create(OS_LOG_JSON, &sink);
    (void)!os_log_sink_add(sink, "default");
    os_log_sink_install(sink, LOG_INFO);
    const char *encrypted = os_getenv("ETCD_BACKUP_ENCRYPT_TO"); /* then nothing is built */
    bool needs_room = encrypted == NULL || encrypted[0] == '\0';
    enum server_check_exit rc = SERVER_CHECK_ERROR;
    if (os_getenv("ETCD_BACKUP_TO") != NULL && timeline_parse(argv[argc - 2], &c) &&
        os_env_create(&oo, &c.env) == 0) {
        (void)c.env->disk->ops->unlink(c.env->disk, c.file); /* of one that was ended */
        rc = !has_memory()                 ? SERVER_CHECK_NO_MEMORY
             : needs_room && !has_room(&c) ? SERVER_CHECK_NO_SPACE
             : run(&c, &why) != 0          ? SERVER_CHECK_ERROR
                                           : SERVER_CHECK_DONE;
        os_env_destroy(c.env);
    }
    if (why.len > 0) {
        log_warn("the backup could not be checked; it is tried again in an hour",
                 LOG_STR("error", buf_cstr(&why)));
    }
    buf_deinit(&why);
    os_log_sink_destroy(sink);
    return (int)rc;
}
