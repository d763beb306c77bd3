/* SPDX-License-Identifier: Apache-2.0
 *
 * Inspects the data directory before startup, as etcd does: unknown files, its permissions, and the
 * data of an old v2 proxy.
 */
#include <string.h>

#include "base/log.h"
#include "env/data_dir.h"
#include "os/os.h"
#include "backup/datadir/staging.h"
#include "process/run.h"
#include "standby/switch.h"

struct dir_contents {
    const char *dir;
    bool has_member;
    bool has_proxy;
};

static int on_entry(void *arg, const char *name)
{
    struct dir_contents *n = arg;
    if (strcmp(name, "member") == 0) {
        n->has_member = true;
    } else if (strcmp(name, "proxy") == 0) {
        n->has_proxy = true;
    } else if (strcmp(name, RESTORE_STAGING_DIR) != 0 &&
               strncmp(name, DATA_DIR_REMOVED_PREFIX, strlen(DATA_DIR_REMOVED_PREFIX)) != 0 &&
               strncmp(name, DATA_DIR_RESTORE_PREFIX, strlen(DATA_DIR_RESTORE_PREFIX)) != 0 &&
               strncmp(name, STANDBY_OLD_PREFIX, strlen(STANDBY_OLD_PREFIX)) != 0) {
        log_warn("found invalid file under data directory", LOG_STR("filename", name),
                 LOG_STR("data-dir", n->dir));
    }
    return 0;
}

static int list_failed(const struct server_run *r, int err)
{
    const char *dir = r->config.data_dir;
    struct buf text = BUF_INIT;
    int rc = SERVER_RUN_ERROR;
    buf_printf(&text, "%s %s: ", err == ERR_NOT_DIR ? "readdirent" : "open", dir);
    os_append_errno(&text);
    if (r->is_etcd) {
        log_at_(LOG_FATAL, NULL, "failed to list data directory", LOG_STR("dir", dir),
                LOG_STR("error", buf_cstr(&text)));
    } else {
        rc = server_run_failed(r, "", buf_cstr(&text));
    }
    buf_deinit(&text);
    return rc;
}

static int identify(const struct server_run *r)
{
    const char *dir = r->config.data_dir;
    struct dir_contents n = {.dir = dir};
    int err = r->env->disk->ops->list(r->env->disk, dir, on_entry, &n);
    if (err != 0 && err != ERR_NOT_FOUND) {
        return list_failed(r, err);
    }
    if (n.has_member && n.has_proxy) {
        log_at_(LOG_FATAL, NULL, "invalid datadir; both member and proxy directories exist");
        return SERVER_RUN_ERROR;
    }
    if (!n.has_member && !n.has_proxy) {
        log_info("Initialize and start etcd server", LOG_STR("data-dir", dir),
                 LOG_STR("dir-type", "empty"));
        return SERVER_RUN_CONTINUE;
    }
    log_info("server has already been initialized", LOG_STR("data-dir", dir),
             LOG_STR("dir-type", n.has_proxy ? "proxy" : "member"));
    if (n.has_proxy) {
        log_at_(LOG_PANIC, NULL, "v2 http proxy has already been deprecated in 3.6",
                LOG_STR("dir-type", "proxy"));
        return SERVER_RUN_PANIC;
    }
    return SERVER_RUN_CONTINUE;
}

static void warn_mode(const struct server_run *r)
{
    static const char flags[] = "rwxrwxrwx";
    struct env_stat st;
    char mode[] = "d---------";
    if (r->env->disk->ops->stat(r->env->disk, r->config.data_dir, &st) != 0 || !st.is_dir ||
        (st.mode & 0777) == 0700) {
        return;
    }
    for (int i = 0; i < 9; i++) {
        if ((st.mode & (0400u >> i)) != 0) {
            mode[i + 1] = flags[i];
        }
    }
    struct buf text = BUF_INIT;
    buf_printf(&text,
               "directory \"%s\" exist, but the permission is \"%s\". The recommended permission "
               "is \"-rwx------\" to prevent possible unprivileged access to the data",
               r->config.data_dir, mode);
    log_warn("check file permission", LOG_STR("error", buf_cstr(&text)));
    buf_deinit(&text);
}

char *server_wal_dir(const struct server_run *r)
{
    return data_dir_wal(r->config.data_dir, flag_text(r->flags, FLAG_ID_WAL_DIR));
}

int server_data_dir_check(const struct server_run *r)
{
    int rc = identify(r);
    if (rc == SERVER_RUN_CONTINUE) {
        warn_mode(r);
    }
    return rc;
}
