/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries out the plan of `install`, and verifies the result through the running member.
 */
#include "ctl/machine/install.h"

#include <inttypes.h>

#include "base/json.h"
#include "ctl/backup/backup.h"
#include "ctl/machine/bootstrap.h"
#include "ctl/config_file.h"
#include "ctl/peer_port.h"
#include "ctl/machine/pki_cmd.h"
#include "ctl/service.h"
#include "health/conditions.h"
#include "os/os.h"
#include "ctl/backup/commands.h"

enum {
    START_MS = 30000,
    PROBE_TIMEOUT_MS = 2000,
    PROBE_PAUSE_MS = 200,
    QUIET_PROBES = 10, /* before a wait is reported */
};

const struct cli_flag ctl_install_flags[] = {
    {"backup-to", 0, CLI_STRING, NULL, "URL of the repository for continuous backup"},
    {"bootstrap", 0, CLI_BOOL, NULL, "also create the cluster; use it on the last machine"},
    {"join", 0, CLI_STRING, NULL,
     "all machines, as comma-separated [NAME=]HOST[:PORT] entries (required)"},
    {"name", 0, CLI_STRING, NULL,
     "this machine's entry, if neither its host name nor its address identifies it"},
    {"pki", 0, CLI_STRING, NULL,
     "the directory from `pki init`, or a copy of its subdirectory member (required)"},
    {"restore", 0, CLI_STRING, NULL, "removed; see config/removed.def", .is_hidden = true},
    CTL_BOOTSTRAP_WAIT_FLAG,
    {.name = NULL},
};

/* ---- changing the machine ---- */

static int directory_create(struct ctl *c, const char *dir)
{
    return ctl_command_run(c, ctl_format(c, "install -d -m 0750 -o cairn -g cairn %s", dir));
}

static int file_write(struct ctl *c, const char *path, struct slice content, uint32_t mode)
{
    struct env_disk *disk = c->env->disk;
    const char *dir = ctl_cstr(c, slice_make(path, (size_t)(strrchr(path, '/') - path)));
    int err = env_mkdir_all(disk, dir, 0755);
    err = err != 0 ? pki_file_error(disk, "create", dir, err, &c->fail.text)
                   : pki_file_write(disk, path, content, mode, &c->fail.text);
    if (err == 0) {
        buf_printf(&c->out, "Wrote %s\n", path);
    }
    return ctl_status_of(c, err);
}

static int files_write(struct install_plan *p)
{
    struct ctl *c = p->c;
    int rc = directory_create(c, INSTALL_PKI_DIR);
    if (rc == 0 && p->repository != NULL && (rc = directory_create(c, p->repository)) == 0) {
        buf_printf(&c->out, "Created the backup repository %s\n", p->repository);
    }
    for (size_t i = 0; rc == 0 && i < p->file_count; i++) {
        rc = file_write(c, p->files[i].path, buf_slice(&p->files[i].content), p->files[i].mode);
    }
    if (rc != 0) {
        return rc;
    }
    return ctl_command_run(c, "chown -R cairn:cairn " INSTALL_PKI_DIR);
}

static const char *client_url(struct ctl *c, const struct join_entry *e)
{
    return ctl_format(c, "https://%s:%u", e->host, e->client_port);
}

/* A JSON string is a valid YAML scalar. */
static void client_path_add(struct ctl *c, struct buf *out, const char *key, const char *dir,
                            const char *name)
{
    char *cwd = dir[0] == '/' ? NULL : os_getcwd();
    buf_printf(out, "%s: ", key);
    json_put_go_string(out, slice_cstr(ctl_format(c, "%s%s%s/%s", cwd == NULL ? "" : cwd,
                                                  cwd == NULL ? "" : "/", dir, name)));
    buf_append_byte(out, '\n');
    mem_free(cwd);
}

/* Without the administrator's directory, cairnctl uses the member's settings (config_apply.c). */
static int client_configure(struct install_plan *p)
{
    struct ctl *c = p->c;
    struct buf text = BUF_INIT;
    if (!env_exists(c->env->disk, ctl_format(c, "%s/" PKI_ADMIN_FILE, p->source_dir))) {
        return 0;
    }
    if (env_exists(c->env->disk, CTL_CONFIG_SYSTEM_FILE)) {
        buf_append_cstr(&c->out, "Kept the existing " CTL_CONFIG_SYSTEM_FILE "\n");
        return 0;
    }
    buf_append_cstr(&text, "endpoints:\n");
    for (size_t i = 0; i < p->list.count; i++) {
        buf_printf(&text, "  - \"%s\"\n", client_url(c, &p->list.items[i]));
    }
    client_path_add(c, &text, "cacert", p->member_dir, "ca.crt");
    client_path_add(c, &text, "cert", p->source_dir, PKI_ADMIN_FILE);
    client_path_add(c, &text, "key", p->source_dir, PKI_ADMIN_FILE);
    client_path_add(c, &text, "backup-auth-key-file", p->member_dir, PKI_BACKUP_KEY_FILE);
    int rc = file_write(c, CTL_CONFIG_SYSTEM_FILE, buf_slice(&text), 0600);
    buf_deinit(&text);
    return rc;
}

/* A member with data is never restarted, because the others may be restarting too. A
 * waiting machine always is, because its process may have older settings than the files. */
static int unit_start(struct install_plan *p)
{
    struct ctl *c = p->c;
    bool is_changed = p->file_count > 0;
    int rc = ctl_command_run(c, "systemctl daemon-reload");
    if (rc != 0) {
        return rc;
    }
    rc = ctl_command_run(c, "systemctl enable cairn");
    if (rc != 0) {
        return rc;
    }
    if (!p->has_data) {
        rc = ctl_command_run(c, "systemctl stop cairn");
    }
    if (rc != 0) {
        return rc;
    }
    rc = ctl_command_run(c, "systemctl start --no-block cairn");
    if (rc == 0 && is_changed && p->has_data) {
        buf_append_cstr(&c->err,
                        "Warning: if the member was already running, the new settings apply "
                        "after `systemctl restart cairn`. Restart one member at a time.\n");
    }
    return rc;
}

/* ---- verifying the result ---- */

/* Without an advertised URL, the server uses its entry's host and the port of its first listener. */
static const char *own_client_url(struct install_plan *p)
{
    const char *advertised = install_plan_setting(p, "ETCD_ADVERTISE_CLIENT_URLS");
    const char *urls =
        advertised[0] != '\0' ? advertised : install_plan_setting(p, "ETCD_LISTEN_CLIENT_URLS");
    const char *first = ctl_cstr(p->c, slice_make(urls, strcspn(urls, ","))),
               *port = strrchr(first, ':');
    if (advertised[0] != '\0') {
        return first;
    }
    if (port != NULL) {
        return ctl_format(p->c, "https://%s%s", p->self->host, port);
    }
    return client_url(p->c, p->self);
}

/* Makes all later connections go to this member, as root. */
static int connection_prepare(struct install_plan *p)
{
    struct ctl *c = p->c;
    int rc = ctl_act_as_root(c, p->member_dir);
    if (rc == 0) {
        c->endpoints = arena_alloc(&c->cli->arena, sizeof(*c->endpoints));
        c->endpoints[0] = slice_cstr(own_client_url(p));
        c->endpoint_count = 1;
        c->has_settings = true;
    }
    return rc;
}

static int start_await(struct install_plan *p)
{
    struct ctl *c = p->c;
    const char *url = ctl_cstr(c, c->endpoints[0]);
    uint64_t end_ms = env_mono_ms(c->env) + START_MS;
    ctl_flush(c);
    while (ctl_http_get(c, url, "/livez", PROBE_TIMEOUT_MS).status != 200) {
        if (env_mono_ms(c->env) >= end_ms) {
            return cli_fail(&c->fail, CLI_RC_ERROR,
                            "cairn.service is enabled, but does not respond at %s after %d s. Run "
                            "`journalctl -u cairn`; its last lines give the cause",
                            url, START_MS / 1000);
        }
        ctl_sleep(c, PROBE_PAUSE_MS);
    }
    buf_printf(&c->out, "Started %s at %s\n", p->self->name, url);
    return 0;
}

/* Returns true unless the member votes, or has found no cluster to join. It does not respond while it
 * opens its data. */
static bool is_joining(struct net_response health)
{
    struct json_reader r;
    struct buf key = BUF_INIT, reason = BUF_INIT;
    json_init(&r, health.body);
    for (bool is_ok = json_object_begin(&r); is_ok && json_object_next(&r, &key);) {
        is_ok = json_key_is(&key, "reason") ? json_string(&r, &reason) : json_skip(&r);
    }
    bool result =
        json_end(&r) != 0 || strcmp(buf_cstr(&reason), conditions[CONDITION_JOINING].reason) == 0;
    buf_deinit(&key);
    buf_deinit(&reason);
    return result;
}

/* The caller may stop the next machine as soon as `install` returns. */
static int vote_await(struct install_plan *p, bool *out_is_healthy)
{
    struct ctl *c = p->c;
    const char *url = ctl_cstr(c, c->endpoints[0]);
    uint64_t wait_ms = (uint64_t)cli_number(c->cli, "wait") / 1000000;
    uint64_t start_ms = env_mono_ms(c->env);
    struct net_response health;
    for (unsigned n = 0; is_joining(health = ctl_http_get(c, url, "/health", PROBE_TIMEOUT_MS));
         n++) {
        if (env_mono_ms(c->env) - start_ms >= wait_ms) {
            return cli_fail(
                &c->fail, CLI_RC_ERROR,
                "%s is not a voter after %" PRIu64
                " s, so do not stop another member yet. `systemctl status cairn` gives the reason. "
                "Run this command again to wait longer",
                p->self->name, wait_ms / 1000);
        }
        if (n == QUIET_PROBES) {
            buf_printf(&c->out,
                       "Waiting until %s votes; `systemctl status cairn` shows the progress.\n",
                       p->self->name);
            ctl_flush(c);
        }
        ctl_sleep(c, PROBE_PAUSE_MS);
    }
    *out_is_healthy = health.status == 200;
    return 0;
}

static int backup_verify(struct ctl *c)
{
    struct client *client;
    ctl_flush(c);
    int rc = ctl_connect(c, &client);
    if (rc != 0) {
        return rc;
    }
    struct ctl_backup *b = ctl_backup_create(c, client, true);
    rc = ctl_backup_poll(b, true, 0);
    if (rc == 0) {
        rc = ctl_backup_await(b, b->cluster_revision,
                              (uint64_t)cli_number(c->cli, "wait") / 1000000);
    }
    ctl_backup_destroy(b);
    client_destroy(client);
    if (rc != 0) {
        return rc;
    }
    return ctl_run_backup_status(c->cli);
}

static int cluster_create(struct install_plan *p)
{
    struct ctl *c = p->c;
    bool is_healthy = false;
    int rc = vote_await(p, &is_healthy);
    if (rc != 0) {
        return rc;
    }
    if (!cli_bool(c->cli, "bootstrap")) {
        buf_printf(
            &c->out, "%s %s\n", p->self->name,
            is_healthy
                ? "is a voter."
                : "is not healthy yet; `systemctl status cairn` gives the reason. "
                  "For a new cluster, "
                  "install the other machines, the last one with --bootstrap. For a lost one, "
                  "run `cairnctl restore` instead.");
        return 0;
    }
    ctl_flush(c);
    rc = ctl_bootstrap(c, &p->list);
    if (rc != 0 || !p->has_backup) {
        return rc;
    }
    return backup_verify(c);
}

int ctl_run_install(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct install_plan plan = {.c = c};
    int rc = ctl_require_args(c, 0, "install takes no arguments. List the machines with --join.");
    if (rc != 0) {
        goto out;
    }
    rc = install_plan_build(&plan);
    if (rc != 0) {
        goto out;
    }
    rc = connection_prepare(&plan);
    if (rc != 0) {
        goto out;
    }
    rc = files_write(&plan);
    if (rc != 0) {
        goto out;
    }
    rc = client_configure(&plan);
    if (rc != 0) {
        goto out;
    }
    rc = unit_start(&plan);
    if (rc != 0) {
        goto out;
    }
    rc = start_await(&plan);
    if (rc != 0) {
        goto out;
    }
    rc = cluster_create(&plan);
out:
    install_plan_deinit(&plan);
    return rc;
}
