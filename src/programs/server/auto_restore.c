/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the automatic restore (backup/auto_restore/auto_restore.h) with this process's flags.
 */
#include "backup/auto_restore/auto_restore.h"

#include <string.h>

#include "os/os.h"
#include "server/run.h"

void server_startup_status(void *arg, const char *text)
{
    struct buf state = BUF_INIT;
    (void)arg;
    buf_printf(&state, "STATUS=%s\nEXTEND_TIMEOUT_USEC=60000000", text);
    (void)!os_sd_notify(buf_cstr(&state));
    buf_deinit(&state);
}

static struct slice without_trailing_slashes(const char *url)
{
    struct slice s = slice_cstr(url);
    while (s.len > 0 && s.data[s.len - 1] == '/') {
        s.len--;
    }
    return s;
}

/* An empty URL leaves *out unchanged. */
static int repository_open(struct server_run *r, const char *flag, const char *url,
                           struct objstore **out)
{
    struct objstore_options o = r->config.server.member.backup_to;
    struct buf reason = BUF_INIT;
    o.env = r->env;
    o.url = url;
    int err = url[0] == '\0' ? 0 : objstore_open(&o, out, &reason);
    if (err != 0) {
        buf_printf(&r->error, "%s: %s", flag, buf_cstr(&reason));
    }
    buf_deinit(&reason);
    return err;
}

/* The one place that sets how the server reads a backup. */
static int fetch_init(struct server_run *r, struct backup_fetch *out)
{
    static const struct backup_setting_names names = {"CAIRN_BACKUP_AUTH_KEY_FILE",
                                                      "CAIRN_RESTORE_ALLOW_UNAUTHENTICATED=true",
                                                      "CAIRN_RESTORE_ALLOW_PLAINTEXT=true"};
    const struct flags *f = r->flags;
    *out = (struct backup_fetch){.disk = r->env->disk,
                                 .wait = os_wait(r->env),
                                 .key_setting = "CAIRN_RESTORE_KEY_FILE",
                                 .allows_plaintext = flag_bool(f, FLAG_ID_RESTORE_ALLOW_PLAINTEXT),
                                 .trust.allows_unauthenticated =
                                     flag_bool(f, FLAG_ID_RESTORE_ALLOW_UNAUTHENTICATED),
                                 .setting_names = &names,
                                 .disk_free = os_disk_free};
    /* A cluster that encrypts its backup expects an encrypted one, even without the private key. */
    out->trust.requires_encryption = flag_text(f, FLAG_ID_BACKUP_ENCRYPT_TO)[0] != '\0' &&
                                     flag_text(f, FLAG_ID_RESTORE_FROM)[0] == '\0' &&
                                     !out->allows_plaintext;
    return backup_trust_load(&out->trust, r->env->disk, flag_text(f, FLAG_ID_BACKUP_AUTH_KEY_FILE),
                             &r->error);
}

static int repositories_open(struct server_run *r, struct auto_restore_options *o)
{
    const char *from = flag_text(r->flags, FLAG_ID_RESTORE_FROM);
    const char *to = flag_text(r->flags, FLAG_ID_BACKUP_TO);
    o->has_restore_from = from[0] != '\0';
    o->is_clone = o->has_restore_from &&
                  !slice_equal(without_trailing_slashes(from), without_trailing_slashes(to));
    if (!o->is_clone) {
        return repository_open(r, "--backup-to", to, &o->source.store);
    }
    int err = repository_open(r, "--restore-from", from, &o->source.store);
    return err != 0 ? err : repository_open(r, "--backup-to", to, &o->destination);
}

int server_auto_restore(struct server_run *r)
{
    const struct flags *f = r->flags;
    struct auto_restore_result result = {0};
    struct auto_restore_options o = {
        .config = &r->config.server.member,
        .peer_urls = &r->config.advertise_peer_urls,
        .staging = {.disk = r->env->disk,
                    .append_errno = os_append_errno,
                    .data_dir = r->config.data_dir,
                    .wal_dir = flag_text(f, FLAG_ID_WAL_DIR)},
        .restore = flag_text(f, FLAG_ID_RESTORE),
        .without = flag_text(f, FLAG_ID_RESTORE_WITHOUT),
        .key_file = flag_text(f, FLAG_ID_RESTORE_KEY_FILE),
        .abandon = flag_uint(f, FLAG_ID_RESTORE_ABANDON),
        .start_revision = flag_int(f, FLAG_ID_RESTORE_START_REVISION),
        .on_status = server_startup_status,
    };
    if (!auto_restore_is_needed(&o.staging, o.config->has_join)) {
        return 0;
    }
    int err = fetch_init(r, &o.source);
    err = err != 0 ? err : repositories_open(r, &o);
    err = err != 0 ? err : auto_restore_run(&o, &result, &r->error);
    r->is_initialized = r->is_initialized || result.is_restored || result.has_found_data;
    if (result.member_id != 0) {
        struct driver_config *dc = &r->config.server.member.driver;
        dc->issued_member_id = result.member_id;
        dc->existing_cluster_id = result.cluster_id;
        dc->new_compat_version = result.compat_version;
    }
    if (o.source.store != NULL) {
        objstore_close(o.source.store);
    }
    if (o.destination != NULL) {
        objstore_close(o.destination);
    }
    return err;
}
