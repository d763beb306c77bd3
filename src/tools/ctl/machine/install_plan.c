/* SPDX-License-Identifier: Apache-2.0
 *
 * The checks of `install`, and the files that it must write. Nothing here changes the machine.
 */
#include "backup/datadir/new_cluster.h"
#include "ctl/machine/install.h"
#include "ctl/machine/pki_cmd.h"
#include "ctl/service.h"
#include "env/data_dir.h"
#include "membership/initial_cluster.h"
#include "objstore/objstore.h"
#include "os/os.h"
#include "startup/identity.h"
#include "startup/inspect.h"
#include "utl/settings.h"

#define ETCD_SETTINGS_FILE "/etc/default/etcd"
#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/.,:=_-+@"

#define FAIL(p, ...) cli_fail(&(p)->c->fail, CLI_RC_ERROR, __VA_ARGS__)

static const char *flag_of(const struct install_plan *p, const char *name)
{
    return ctl_cstr(p->c, cli_text(p->c->cli, name));
}

static bool is_plain(const char *text)
{
    return text[strspn(text, PLAIN_CHARACTERS)] == '\0';
}

static bool is_below(const char *path, const char *dir)
{
    size_t len = strlen(dir);
    return strncmp(path, dir, len) == 0 && (path[len] == '/' || path[len] == '\0');
}

/* Returns the parent of an absolute path without a trailing slash, or "" for the root. */
static const char *parent_of(const struct install_plan *p, const char *path)
{
    return ctl_cstr(p->c, slice_make(path, (size_t)(strrchr(path, '/') - path)));
}

/* ---- files ---- */

static struct buf *file_add(struct install_plan *p, const char *path, uint32_t mode)
{
    ensure(p->file_count < INSTALL_FILES_MAX);
    p->files[p->file_count] = (struct install_file){.path = path, .mode = mode};
    return &p->files[p->file_count++].content;
}

/* Plans the file unless it exists with this content. Fails with `advice` if it has another. */
static int file_require(struct install_plan *p, const char *path, struct slice content,
                        uint32_t mode, const char *advice)
{
    struct buf found = BUF_INIT;
    int rc = ctl_service_file_read(p->c, path, &found);
    if (rc == 0 && found.len == 0) {
        buf_append_slice(file_add(p, path, mode), content);
    } else if (rc == 0 && !slice_equal(buf_slice(&found), content)) {
        rc = FAIL(p, "%s exists with other content, and is never overwritten. %s", path, advice);
    }
    buf_wipe(&found);
    return rc;
}

static int drop_in_require(struct install_plan *p, const char *name, const char *content)
{
    return file_require(p, ctl_format(p->c, SERVICE_DROP_IN_DIR "/%s", name), slice_cstr(content),
                        0644, "Move it away, and run the command again.");
}

/* ---- the existing settings ---- */

const char *install_plan_setting(const struct install_plan *p, const char *variable)
{
    return ctl_service_value(&p->unit.variables, variable);
}

/* The unit's default name, the host name, is no choice of the administrator. */
static int default_name_forget(struct install_plan *p)
{
    struct strv from_files = {0};
    char host_name[OS_HOST_NAME_MAX];
    os_hostname(host_name, sizeof(host_name));
    host_name[strcspn(host_name, ".")] = '\0';
    int rc = ctl_service_file_variables(p->c, &p->unit, &from_files);
    if (ctl_service_value(&from_files, "ETCD_NAME")[0] == '\0' &&
        strcmp(install_plan_setting(p, "ETCD_NAME"), host_name) == 0) {
        strv_add(&p->unit.variables, SLICE_LIT("ETCD_NAME="));
    }
    strv_deinit(&from_files);
    return rc;
}

static int unit_read(struct install_plan *p)
{
    int rc = ctl_command_run(p->c, "systemctl daemon-reload");
    if (rc != 0) {
        return rc;
    }
    (void)ctl_service_find(SERVICE_NAME, &p->unit);
    rc = ctl_service_load(p->c, &p->unit);
    if (rc != 0) {
        return rc;
    }
    return default_name_forget(p);
}

static int settings_read(struct install_plan *p)
{
    static const char *const conflicts[] = {"ETCD_CONFIG_FILE",          "ETCD_CERT_FILE",
                                            "ETCD_PEER_CERT_FILE",       "ETCD_TRUSTED_CA_FILE",
                                            "ETCD_PEER_TRUSTED_CA_FILE", "ETCD_DISCOVERY_SRV",
                                            "ETCD_DISCOVERY_ENDPOINTS"};
    int rc = unit_read(p);
    for (size_t i = 0; rc == 0 && i < ARRAY_LEN(conflicts); i++) {
        if (install_plan_setting(p, conflicts[i])[0] != '\0') {
            rc = FAIL(p,
                      "%s is set in cairn.service, " MEMBER_SETTINGS_FILE " or " ETCD_SETTINGS_FILE
                      ", and conflicts "
                      "with this installation. Remove it, or configure the member manually: see "
                      "docs/how-to/own-certificates.md",
                      conflicts[i]);
        }
    }
    if (rc == 0 && strstr(install_plan_setting(p, "ETCD_LISTEN_PEER_URLS"), "http://") != NULL) {
        rc = FAIL(p, "ETCD_LISTEN_PEER_URLS has an http:// URL, but the members use TLS. Remove it "
                     "from " MEMBER_SETTINGS_FILE " and " ETCD_SETTINGS_FILE);
    }
    return rc;
}

/* An empty `value` leaves the variable as it is. */
static int setting_require(struct install_plan *p, const char *variable, const char *value)
{
    const char *current = install_plan_setting(p, variable);
    if (value[0] == '\0' || strcmp(current, value) == 0) {
        return 0;
    }
    if (current[0] != '\0') {
        return FAIL(p,
                    "this machine already has another value of %s, which is never overwritten. Use "
                    "that value, or edit " MEMBER_SETTINGS_FILE
                    " and run `systemctl restart cairn`",
                    variable);
    }
    if (strpbrk(value, "'\\\r\n") != NULL) {
        return FAIL(p, "the value for %s contains a quote, a backslash or a line break", variable);
    }
    buf_printf(&p->additions, is_plain(value) ? "%s=%s\n" : "%s='%s'\n", variable, value);
    return 0;
}

static int settings_plan(struct install_plan *p)
{
    if (cli_is_changed(p->c->cli, "restore")) {
        buf_printf(&p->c->err, "Warning: --restore was removed in Cairn 0.5.0. %s.\n",
                   flag_spec(FLAG_ID_REMOVED_RESTORE)->help);
    }
    int rc = setting_require(p, "ETCD_NAME", p->self->name);
    if (rc != 0) {
        return rc;
    }
    rc = setting_require(p, "CAIRN_JOIN", flag_of(p, "join"));
    if (rc != 0) {
        return rc;
    }
    rc = setting_require(p, "CAIRN_PKI_DIR", INSTALL_PKI_DIR);
    if (rc != 0) {
        return rc;
    }
    rc = setting_require(p, "CAIRN_BACKUP_TO", flag_of(p, "backup-to"));
    if (rc != 0 || p->additions.len == 0) {
        return rc;
    }
    struct env_stat st = {.mode = 0644};
    (void)p->c->env->disk->ops->stat(p->c->env->disk, MEMBER_SETTINGS_FILE, &st);
    if (st.is_link) {
        return FAIL(p,
                    MEMBER_SETTINGS_FILE " is a symbolic link, and is never replaced. Add these "
                                         "lines to it, and run the command again:\n%s",
                    buf_cstr(&p->additions));
    }
    struct buf *text = file_add(p, MEMBER_SETTINGS_FILE, st.mode);
    rc = ctl_service_file_read(p->c, MEMBER_SETTINGS_FILE, text);
    buf_printf(text, "%s# Added by `cairnctl install`.\n%s", text->len > 0 ? "\n" : "",
               buf_cstr(&p->additions));
    return rc;
}

/* ---- this machine's entry ---- */

static void on_accept(void *arg, struct env_conn *conn)
{
    (void)arg;
    conn->ops->close(conn, 0);
}

/* Returns 0 if the entry's host is an address of this machine, ERR_NOT_FOUND if it does not resolve,
 * and otherwise the error of a test listener. */
static int address_check(const struct install_plan *p, const struct join_entry *e)
{
    struct env_net *net = p->c->env->net;
    struct env_listener *listener;
    struct buf address = BUF_INIT;
    int err = os_resolve(ctl_format(p->c, "%s:0", e->host), &address) != 0 ? ERR_NOT_FOUND : 0;
    if (err == 0) {
        err = net->ops->listen(net, buf_cstr(&address), &(struct env_listen_options){0}, on_accept,
                               NULL, &listener);
    }
    if (err == 0) {
        listener->ops->close(listener);
    }
    buf_deinit(&address);
    return err;
}

/* Sets p->self to the only entry with a local address. */
static int self_find_by_address(struct install_plan *p, const char *host_name)
{
    size_t count = 0;
    for (size_t i = 0; i < p->list.count; i++) {
        if (address_check(p, &p->list.items[i]) == 0) {
            p->self = &p->list.items[i];
            count++;
        }
    }
    return count == 1
               ? 0
               : FAIL(p,
                      "cannot find this machine in --join: no entry is called %s, and %s of "
                      "this machine. Correct the list, or select the entry with --name",
                      host_name, count == 0 ? "none has an address" : "several have an address");
}

static int self_find(struct install_plan *p)
{
    char host_name[OS_HOST_NAME_MAX];
    const char *name = flag_of(p, "name");
    name = name[0] != '\0' ? name : install_plan_setting(p, "ETCD_NAME");
    os_hostname(host_name, sizeof(host_name));
    host_name[strcspn(host_name, ".")] = '\0';
    p->self = join_list_find(&p->list, name[0] != '\0' ? name : host_name);
    if (p->self != NULL) {
        return 0;
    }
    return name[0] == '\0'
               ? self_find_by_address(p, host_name)
               : FAIL(p,
                      "--join has no entry called %s, which is the value of --name or of "
                      "ETCD_NAME in " MEMBER_SETTINGS_FILE,
                      name);
}

static int hosts_check(struct install_plan *p)
{
    for (size_t i = 0; i < p->list.count; i++) {
        const struct join_entry *e = &p->list.items[i];
        int err = address_check(p, e);
        if (err == ERR_NOT_FOUND) {
            return FAIL(p, "the host %s in --join does not resolve. Correct it, or add it to DNS",
                        e->host);
        }
        /* A DNS name may lead to this machine through NAT, but the member binds an address. */
        if (err != 0 && e == p->self && e->is_address &&
            install_plan_setting(p, "ETCD_LISTEN_PEER_URLS")[0] == '\0') {
            return FAIL(p,
                        "the entry %s in --join has the address %s, which this machine does not "
                        "have. Run `ip address` to list its addresses",
                        e->name, e->host);
        }
    }
    return 0;
}

static int list_read(struct install_plan *p)
{
    struct buf error = BUF_INIT;
    int rc = join_list_parse(flag_of(p, "join"), &p->list, &error) == 0
                 ? 0
                 : FAIL(p, "invalid --join: %s", buf_cstr(&error));
    buf_deinit(&error);
    if (rc != 0) {
        return rc;
    }
    rc = self_find(p);
    if (rc != 0) {
        return rc;
    }
    return hosts_check(p);
}

/* ---- the CAs ---- */

static int ca_read(struct install_plan *p, enum pki_side side, struct pki_ca **out)
{
    struct ctl *c = p->c;
    int err = pki_ca_read(c->env->disk, p->member_dir, side, out, &c->fail.text);
    if (err == 0 && !pki_ca_is_valid_at(*out, ctl_now_s(c), &c->fail.text)) {
        err = ERR_INVALID;
    }
    if (err != 0) {
        buf_append_cstr(&c->advice, "  --pki must be the directory from `cairnctl pki init`, or a "
                                    "copy of its subdirectory member.\n");
    }
    return ctl_status_of(c, err);
}

static int pki_plan(struct install_plan *p)
{
    static const char *const names[] = {"ca.crt", "ca.key", "peer-ca.crt", "peer-ca.key",
                                        PKI_BACKUP_KEY_FILE};
    struct ctl *c = p->c;
    struct pki_ca *peer_ca = NULL;
    p->source_dir = flag_of(p, "pki");
    p->member_dir = ctl_format(c, "%s/" CTL_PKI_MEMBER_DIR, p->source_dir);
    p->member_dir = env_exists(c->env->disk, p->member_dir) ? p->member_dir : p->source_dir;
    int rc = ca_read(p, PKI_CLIENT_CA, &p->client_ca);
    if (rc == 0) {
        rc = ca_read(p, PKI_PEER_CA, &peer_ca);
    }
    pki_ca_destroy(peer_ca);
    for (size_t i = 0; rc == 0 && i < ARRAY_LEN(names); i++) {
        struct buf text = BUF_INIT;
        rc = ctl_status_of(c, pki_file_read(c->env->disk,
                                            ctl_format(c, "%s/%s", p->member_dir, names[i]), &text,
                                            &c->fail.text));
        if (rc == 0) {
            rc = file_require(
                p, ctl_format(c, INSTALL_PKI_DIR "/%s", names[i]), buf_slice(&text), 0400,
                "To keep the installed CAs, use --pki=" INSTALL_PKI_DIR
                ". To replace them on a machine without data, move that directory away.");
        }
        buf_wipe(&text);
    }
    return rc;
}

/* ---- the data directory ---- */

/* Existing data may be another member's, or of another cluster, such as a trial of a single member.
 * Unlike the server, `install` expects no change of address. */
static int data_check(struct install_plan *p, const struct restore_staging *dirs, const char *list)
{
    struct buf stored = BUF_INIT;
    enum startup_identity identity = startup_identify(dirs, p->self->name, list, &stored);
    int rc = 0;
    if (identity == STARTUP_IDENTITY_UNKNOWN) {
        /* An installed member that is running holds the lock. */
        rc = install_plan_setting(p, "CAIRN_JOIN")[0] != '\0'
                 ? 0
                 : FAIL(p,
                        "%s has data whose member cannot be read. If the member is running, stop "
                        "it first. If its data is not needed, move the directory away",
                        dirs->data_dir);
    } else if (identity != STARTUP_IDENTITY_OWN && identity != STARTUP_IDENTITY_REMOVED) {
        rc = FAIL(p,
                  "%s has the data of the member %s, which does not match this machine's entry in "
                  "--join. "
                  "Nothing was changed. If that data is not needed, move the directory away",
                  dirs->data_dir, buf_cstr(&stored));
    }
    buf_deinit(&stored);
    return rc;
}

/* The server would refuse these settings, but only after they were installed. */
static int lists_check(struct install_plan *p, const char *list)
{
    const char *initial = install_plan_setting(p, "ETCD_INITIAL_CLUSTER");
    return initial[0] == '\0' || initial_cluster_is_subset(initial, list)
               ? 0
               : FAIL(p,
                      "--join lacks a member of ETCD_INITIAL_CLUSTER=%s in " MEMBER_SETTINGS_FILE
                      ". Nothing was changed. Correct --join, or remove that line",
                      initial);
}

/* Appends the setting that lets the service write to a directory outside its state directory. */
static int directory_allow(struct install_plan *p, const char *dir, struct buf *drop_in)
{
    if (dir[0] == '\0') {
        return 0;
    }
    struct os_owner owner;
    int rc = ctl_directory_owner(p->c, dir, &owner);
    if (rc != 0 || is_below(dir, SERVICE_STATE_DIR)) {
        return rc;
    }
    buf_printf(drop_in, "[Service]\nReadWritePaths=%s\n", dir);
    return env_exists(p->c->env->disk, dir)
               ? 0
               : FAIL(p,
                      "%s does not exist. Check its mount, and run `install -d -m 0700 -o cairn -g "
                      "cairn %s`",
                      dir, dir);
}

/* Without its mount, the data directory would look like a lost disk. */
static int data_plan(struct install_plan *p)
{
    const char *dir = install_plan_setting(p, "ETCD_DATA_DIR");
    const char *wal = install_plan_setting(p, "ETCD_WAL_DIR");
    dir = dir[0] != '\0' ? dir : SERVICE_STATE_DIR "/default";
    if (dir[0] != '/' || !is_plain(dir) || (wal[0] != '\0' && wal[0] != '/') || !is_plain(wal)) {
        return FAIL(p, "ETCD_DATA_DIR and ETCD_WAL_DIR in " MEMBER_SETTINGS_FILE
                       " must be absolute paths without spaces or special characters");
    }
    struct buf list = BUF_INIT;
    join_list_initial_cluster(&p->list, "https", &list);
    const struct restore_staging dirs = {p->c->env->disk, os_append_errno, dir, wal, false, NULL};
    p->has_data = startup_has_data(startup_inspect(&dirs));
    int rc = p->has_data ? data_check(p, &dirs, buf_cstr(&list)) : lists_check(p, buf_cstr(&list));
    buf_deinit(&list);
    struct buf drop_in = BUF_INIT;
    buf_printf(&drop_in, "[Unit]\nRequiresMountsFor=%s%s%s\n", dir, wal[0] != '\0' ? " " : "", wal);
    if (rc != 0) {
        goto out;
    }
    rc = directory_allow(p, dir, &drop_in);
    if (rc != 0) {
        goto out;
    }
    rc = directory_allow(p, wal, &drop_in);
    if (rc != 0) {
        goto out;
    }
    rc = drop_in_require(p, "mounts.conf", buf_cstr(&drop_in));
out:
    buf_deinit(&drop_in);
    return rc;
}

/* ---- the backup repository ---- */

/* An empty repository permits a bootstrap, so none is created where a mount may be missing. */
static int repository_plan(struct install_plan *p, const char *dir)
{
    static const char *const hidden[] = {"/home", "/root", "/run/user", "/tmp", "/var/tmp"};
    const char *parent = parent_of(p, dir);
    for (size_t i = 0; i < ARRAY_LEN(hidden); i++) {
        if (is_below(dir, hidden[i])) {
            return FAIL(p,
                        "cairn.service cannot access %s. Use a --backup-to outside it, such as "
                        "file:///srv/backups/prod",
                        hidden[i]);
        }
    }
    if (!is_plain(dir)) {
        return FAIL(p, "the path in --backup-to must not contain spaces or special characters");
    }
    struct os_owner owner;
    int rc = ctl_directory_owner(p->c, dir, &owner);
    if (rc != 0) {
        return rc;
    }
    if (!env_exists(p->c->env->disk, dir)) {
        if (!os_is_mount_point(parent)) {
            return FAIL(
                p,
                "the repository %s does not exist, and its parent directory is not a "
                "mount point. Mount the shared file system. If it is mounted, "
                "or to use a local directory, run `install -d -m 0750 -o cairn -g cairn %s`",
                dir, dir);
        }
        p->repository = dir;
    }
    /* With the parent, a repository that appears after the start is writable too. */
    static const char *const shared[] = {"", "/etc", "/opt", "/run", "/usr", "/var", "/var/lib"};
    for (size_t i = 0; i < ARRAY_LEN(shared); i++) {
        parent = strcmp(parent, shared[i]) == 0 ? dir : parent;
    }
    return drop_in_require(p, "backup.conf",
                           ctl_format(p->c, "[Service]\nReadWritePaths=-%s\n", parent));
}

static int backup_plan(struct install_plan *p)
{
    const struct objstore_options o = {
        .env = p->c->env, .url = flag_of(p, "backup-to"), .get_env = os_getenv};
    struct objstore *store;
    struct buf error = BUF_INIT;
    p->has_backup = o.url[0] != '\0' || install_plan_setting(p, "CAIRN_BACKUP_TO")[0] != '\0';
    if (o.url[0] == '\0') {
        return 0;
    }
    int rc = objstore_open(&o, &store, &error) == 0
                 ? 0
                 : FAIL(p, "invalid --backup-to: %s", buf_cstr(&error));
    buf_deinit(&error);
    if (rc != 0) {
        return rc;
    }
    const char *url = ctl_cstr(p->c, slice_cstr(store->url)); /* without trailing slashes */
    objstore_close(store);
    return strncmp(url, "file:///", 8) == 0 ? repository_plan(p, url + strlen("file://")) : 0;
}

/* ---- the whole plan ---- */

int install_plan_build(struct install_plan *p)
{
    if (flag_of(p, "join")[0] == '\0' || flag_of(p, "pki")[0] == '\0') {
        return cli_fail(&p->c->fail, CLI_RC_BAD_ARGS,
                        "install requires --join with all machines, and --pki with the directory "
                        "from `cairnctl pki init`");
    }
    int rc =
        ctl_is_root() ? 0 : FAIL(p, "install writes to /etc and starts a service. Run it as root");
    if (rc != 0) {
        return rc;
    }
    rc = settings_read(p);
    if (rc != 0) {
        return rc;
    }
    rc = list_read(p);
    if (rc != 0) {
        return rc;
    }
    rc = pki_plan(p);
    if (rc != 0) {
        return rc;
    }
    rc = data_plan(p);
    if (rc != 0) {
        return rc;
    }
    rc = backup_plan(p);
    if (rc != 0) {
        return rc;
    }
    return settings_plan(p); /* its file is written last, when all others exist */
}

void install_plan_deinit(struct install_plan *p)
{
    for (size_t i = 0; i < p->file_count; i++) {
        buf_wipe(&p->files[i].content);
    }
    join_list_deinit(&p->list);
    pki_ca_destroy(p->client_ca);
    ctl_service_deinit(&p->unit);
    buf_deinit(&p->additions);
}
