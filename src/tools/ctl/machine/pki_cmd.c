/* SPDX-License-Identifier: Apache-2.0
 *
 * `pki init` and `pki issue`. They never contact a cluster or replace a file.
 */
#include "ctl/machine/pki_cmd.h"

#include "backup/repository/types.h"

enum {
    NS_PER_S = 1000000000,
    BACKUP_KEY_BYTES = 32,
    NAME_BYTES_MAX = 64, /* ub-common-name of RFC 5280 */
};

/* Without ':', which PKI_MEMBER_NAME contains, and without '/', because NAME is a file name. */
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_@"

/* ---- shared with rotate-ca ---- */

const char *ctl_pki_dir(struct ctl *c)
{
    struct slice dir = cli_text(c->cli, "dir");
    while (dir.len > 1 && dir.data[dir.len - 1] == '/') {
        dir.len--;
    }
    return dir.len == 0 ? "." : ctl_cstr(c, dir);
}

static int file_status(struct ctl *c, const char *verb, const char *path, int err)
{
    return ctl_status_of(
        c, err == 0 ? 0 : pki_file_error(c->env->disk, verb, path, err, &c->fail.text));
}

int ctl_pki_validity(struct ctl *c, const char *name, int64_t *out_s)
{
    *out_s = cli_number(c->cli, name) / NS_PER_S;
    return *out_s > 0 ? 0 : cli_fail(&c->fail, CLI_RC_BAD_ARGS, "--%s must be at least 1s", name);
}

/* Creates a file durably. Fails if it exists, and leaves no file after another failure. */
static int create_file(struct ctl *c, const char *path, struct slice content, uint32_t mode)
{
    struct env_disk *d = c->env->disk;
    struct env_file *f;
    int err = d->ops->open(d, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL, mode, &f);
    if (err == ERR_EXISTS) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "%s already exists and is never overwritten. Move it away, or choose "
                        "another directory.",
                        path);
    }
    if (err != 0) {
        return file_status(c, "create", path, err);
    }
    err = f->ops->write_at(f, &content, 1, 0);
    if (err == 0) {
        err = f->ops->sync(f);
    }
    if (err == 0) {
        err = env_sync_parent(d, path);
    }
    int rc = file_status(c, "write", path, err);
    f->ops->close(f);
    if (rc != 0) {
        (void)d->ops->unlink(d, path);
    }
    return rc;
}

int ctl_pki_files_create(struct ctl *c, const char *dir, uint32_t dir_mode,
                         const struct ctl_pki_file *files, size_t count)
{
    struct env_disk *d = c->env->disk;
    size_t created = 0;
    int rc = file_status(c, "create", dir, env_mkdir_all(d, dir, dir_mode));
    while (rc == 0 && created < count) {
        const struct ctl_pki_file *f = &files[created];
        rc = create_file(c, ctl_format(c, "%s/%s", dir, f->name), f->content, f->mode);
        created += rc == 0;
    }
    for (size_t i = 0; rc != 0 && i < created; i++) {
        (void)d->ops->unlink(d, ctl_format(c, "%s/%s", dir, files[i].name));
    }
    return rc;
}

static int create_pair(struct ctl *c, const char *dir, const char *name, const struct pki_pair *p)
{
    const struct ctl_pki_file files[] = {
        {ctl_format(c, "%s.key", name), buf_slice(&p->key), 0600},
        {ctl_format(c, "%s.crt", name), buf_slice(&p->cert), 0644}};
    return ctl_pki_files_create(c, dir, 0700, files, ARRAY_LEN(files));
}

int ctl_pki_write_ca(struct ctl *c, const char *dir, enum pki_side side, const struct pki_pair *ca)
{
    return create_pair(c, dir, pki_side_name(side), ca);
}

int ctl_pki_write_admin(struct ctl *c, const char *dir, const struct pki_pair *ca_text)
{
    const struct pki_request r = {.role = PKI_CLIENT,
                                  .name = "root",
                                  .now_s = ctl_now_s(c),
                                  .validity_s = CTL_ADMIN_VALIDITY_S};
    const char *path = ctl_format(c, "%s/" PKI_ADMIN_FILE, dir);
    struct pki_ca *ca = NULL;
    struct pki_pair pair = {0};
    int err = pki_ca_create(ca_text, &ca, &c->fail.text);
    if (err != 0) {
        goto out;
    }
    err = pki_issue(ca, &r, &pair, &c->fail.text);
    if (err != 0) {
        goto out;
    }
    err = pki_pair_write(c->env->disk, path, &pair, &c->fail.text);
out:
    pki_pair_deinit(&pair);
    pki_ca_destroy(ca);
    return ctl_status_of(c, err);
}

/* Appends `count` random bytes in hexadecimal. */
static void append_random(struct ctl *c, size_t count, struct buf *out)
{
    for (size_t i = 0; i < count; i++) {
        uint8_t byte;
        c->env->rand->ops->fill(c->env->rand, &byte, 1);
        buf_append_hex(out, slice_make(&byte, 1));
    }
}

const char *ctl_pki_unique_path(struct ctl *c, const char *prefix)
{
    struct buf suffix = BUF_INIT;
    append_random(c, 4, &suffix);
    const char *path = ctl_format(c, "%s-%s", prefix, buf_cstr(&suffix));
    buf_deinit(&suffix);
    return path;
}

int ctl_pki_create_dir(struct ctl *c, const char *path,
                       int (*fill)(struct ctl *c, const char *dir, void *arg), void *arg)
{
    struct env_disk *d = c->env->disk;
    if (env_exists(d, path)) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "%s already exists and is never overwritten. Choose another --dir.", path);
    }
    const char *tmp = ctl_pki_unique_path(c, ctl_format(c, "%s.tmp", path));
    int rc = file_status(c, "create", path, d->ops->mkdir(d, tmp, 0700));
    if (rc != 0) {
        return rc;
    }
    rc = fill(c, tmp, arg);
    /* This fails if another process has created the directory and a file in it meanwhile. */
    if (rc == 0) {
        rc = file_status(c, "create", path, d->ops->rename(d, tmp, path));
    }
    if (rc == 0) {
        rc = file_status(c, "sync", path, env_sync_parent(d, path));
    }
    (void)env_remove_all(d, tmp);
    return rc;
}

/* ---- init ---- */

static int write_backup_keys(struct ctl *c, const char *dir, const char *member_dir)
{
    struct pki_pair secret = {0};
    append_random(c, BACKUP_KEY_BYTES, &secret.key);
    const char *dirs[] = {dir, member_dir};
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < ARRAY_LEN(dirs); i++) {
        rc = create_file(c, ctl_format(c, "%s/" PKI_BACKUP_KEY_FILE, dirs[i]),
                         buf_slice(&secret.key), 0600);
    }
    pki_pair_deinit(&secret);
    return rc;
}

static int fill_pki_dir(struct ctl *c, const char *dir, void *arg)
{
    const int64_t *validity_s = arg;
    const char *member_dir = ctl_format(c, "%s/" CTL_PKI_MEMBER_DIR, dir);
    int rc = 0;
    for (enum pki_side side = 0; rc == 0 && side < PKI_SIDES; side++) {
        struct pki_pair ca = {0};
        rc = ctl_status_of(c, pki_ca_generate(side, ctl_now_s(c), *validity_s, &ca, &c->fail.text));
        if (rc == 0) {
            rc = ctl_pki_write_ca(c, member_dir, side, &ca);
        }
        if (rc == 0 && side == PKI_CLIENT_CA) {
            rc = ctl_pki_write_admin(c, dir, &ca);
        }
        pki_pair_deinit(&ca);
    }
    if (rc != 0) {
        return rc;
    }
    return write_backup_keys(c, dir, member_dir);
}

static int run_init(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    const char *dir = ctl_pki_dir(c);
    int64_t validity_s = 0;
    int rc = ctl_require_args(c, 0, "pki init takes no arguments. Name the directory with --dir.");
    if (rc != 0) {
        return rc;
    }
    rc = ctl_pki_validity(c, "ca-validity", &validity_s);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_pki_create_dir(c, dir, fill_pki_dir, &validity_s);
    if (rc == 0) {
        buf_printf(&c->out,
                   "Created %s. Next steps:\n"
                   "  1. Copy only %s/member to every member, and start it with --pki-dir.\n"
                   "  2. Store %s/backup-auth.key outside the cluster. A restore needs it.\n"
                   "  3. Connect as root with --cacert=%s/member/ca.crt --cert=%s/admin.pem "
                   "--key=%s/admin.pem\n",
                   dir, dir, dir, dir, dir, dir);
    }
    return rc;
}

/* ---- issue ---- */

static int check_name(struct ctl *c, const char *name)
{
    size_t len = strlen(name);
    if (len > 0 && len <= NAME_BYTES_MAX && strspn(name, NAME_CHARACTERS) == len) {
        return 0;
    }
    return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                    "invalid name \"%s\". Use 1 to %d letters, digits and the characters . - _ @",
                    name, NAME_BYTES_MAX);
}

static int write_pem(struct ctl *c, const char *ca_dir, const char *dir,
                     const struct pki_request *r, const struct pki_pair *pair)
{
    int rc = create_pair(c, dir, r->name, pair);
    if (rc == 0) {
        buf_printf(&c->out,
                   "Issued a certificate %s. Connect with:\n"
                   "  --cacert=%s/ca.crt --cert=%s/%s.crt --key=%s/%s.key\n",
                   r->is_anonymous ? "without a common name, so it is not a user"
                                   : ctl_format(c, "for the user %s", r->name),
                   ca_dir, dir, r->name, dir, r->name);
    }
    return rc;
}

static int issue(struct ctl *c, const char *ca_dir, const char *out_dir,
                 const struct pki_request *r)
{
    struct pki_ca *ca = NULL;
    struct pki_pair pair = {0};
    int err = pki_ca_read(c->env->disk, ca_dir, PKI_CLIENT_CA, &ca, &c->fail.text);
    if (err == 0) {
        err = pki_issue(ca, r, &pair, &c->fail.text);
    }
    int rc = ctl_status_of(c, err);
    if (rc == 0) {
        rc = write_pem(c, ca_dir, out_dir, r, &pair);
    }
    if (rc == 0 && pki_ca_expiry_s(ca) < r->now_s + r->validity_s) {
        buf_append_cstr(&c->err, "Warning: the CA expires before --validity ends, and so does this "
                                 "certificate. Rotate the CA.\n");
    }
    pki_pair_deinit(&pair);
    pki_ca_destroy(ca);
    return rc;
}

static int run_issue(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    const char *dir = ctl_pki_dir(c), *out_dir = ctl_cstr(c, cli_text(ctx, "out"));
    const char *ca_dir = ctl_format(c, "%s/" CTL_PKI_MEMBER_DIR, dir);
    struct pki_request r = {.role = PKI_CLIENT,
                            .name = ctl_cstr(c, ctx->args[0]),
                            .is_anonymous = cli_bool(ctx, "no-common-name"),
                            .now_s = ctl_now_s(c)};
    if (env_exists(c->env->disk, ctl_format(c, "%s/ca.key", dir))) {
        ca_dir = dir; /* a member's directory, or kubeadm's */
    }
    if (out_dir[0] == '\0') {
        /* Client keys do not belong in a directory that is copied to members. */
        out_dir = ca_dir == dir ? "." : ctl_format(c, "%s/" CTL_PKI_CLIENTS_DIR, dir);
    }
    int rc = check_name(c, r.name);
    if (rc != 0) {
        return rc;
    }
    rc = ctl_pki_validity(c, "validity", &r.validity_s);
    if (rc != 0) {
        return rc;
    }
    return issue(c, ca_dir, out_dir, &r);
}

/* ---- commands ---- */

#define DIR_FLAG                                                                                   \
    {                                                                                              \
        "dir", 0, CLI_STRING, "pki", "the PKI directory"                                           \
    }
#define CA_VALIDITY_FLAG                                                                           \
    {                                                                                              \
        "ca-validity", 0, CLI_DURATION, "87600h", "lifetime of the new CAs"                        \
    }

static const struct cli_flag init_flags[] = {DIR_FLAG, CA_VALIDITY_FLAG, {.name = NULL}};

static const struct cli_flag issue_flags[] = {
    DIR_FLAG,
    {"no-common-name", 0, CLI_BOOL, NULL,
     "omit the common name, for a client of the JSON gateway that logs in with a password"},
    {"out", 0, CLI_STRING, NULL, "directory for the two files, instead of clients in --dir"},
    {"validity", 0, CLI_DURATION, "8760h", "lifetime of the certificate"},
    {.name = NULL},
};

static const struct cli_flag export_flags[] = {
    {"hosts", 0, CLI_STRING, NULL,
     "IP addresses and DNS names of the member, comma-separated; issues only certificates, on any "
     "machine"},
    {"pki-dir", 0, CLI_STRING, "/etc/cairn/pki",
     "with --hosts: a member's --pki-dir, or pki/member"},
    {"validity", 0, CLI_DURATION, "8760h", "lifetime of the certificates"},
    {.name = NULL},
};

static const struct cli_flag rotate_flags[] = {
    DIR_FLAG,
    CA_VALIDITY_FLAG,
    {"wait", 0, CLI_DURATION, "10s", "how long to wait for a member to load the previous step"},
    {.name = NULL},
};

const struct cli_cmd ctl_pki_cmds[] = {
    {.use = "init",
     .brief = "Create the CAs, an admin certificate and the backup authentication key",
     .detail = "Creates a directory with separate certificate authorities (CAs) for clients and "
               "peers, a certificate for the user root, and the backup authentication key. The "
               "directory must not exist.\n\n"
               "Copy only its subdirectory member to the members, and pass that to --pki-dir.",
     .example = "  @ pki init",
     .flags = init_flags,
     .run = run_init},
    {.use = "issue <name>",
     .brief = "Issue a client certificate",
     .detail =
         "Writes NAME.crt and NAME.key, and never overwrites a file. With authentication "
         "enabled, the name is the client's user.\n\n"
         "The JSON gateway then rejects a certificate that has a common name, "
         "as etcd does. "
         "Use --no-common-name for a client of the gateway, which then logs in with a password.\n\n"
         "--dir may also be a member's --pki-dir, such as kubeadm's. The files are then "
         "written to the current directory by default.",
     .example = "  @ pki issue kube-apiserver\n\n"
                "  # A certificate for one day\n"
                "  @ pki issue alice --validity=24h --out=alice",
     .flags = issue_flags,
     .args = CLI_ARGS_ONE,
     .run = run_issue},
    {.use = "export <directory>",
     .brief = "Write a member's certificates and settings as files, for a return to etcd",
     .detail =
         "Run it as root on a member. It writes ca.crt, member.crt, member.key, peer-ca.crt, "
         "peer.crt and peer.key to the directory, and etcd's complete settings to etcd.env there. "
         "With the built-in PKI it issues the certificates, and otherwise it copies them. With "
         "--hosts, it only issues certificates and prints their settings. "
         "It never writes a CA key, and never overwrites a file.\n\n"
         "peer.crt has the common name cairn:member. member.crt has none, so it is not a user. "
         "The certificates are not renewed automatically.",
     .example = "  @ pki export /etc/etcd/pki",
     .flags = export_flags,
     .args = CLI_ARGS_ONE,
     .run = ctl_run_pki_export},
    {.use = "rotate-ca [trust|switch|retire|finish|cancel]",
     .brief = "Replace both CAs without downtime, in four steps",
     .detail = "Runs one step of a CA rotation in --dir, and prints what to do next. Without an "
               "argument, it only prints the next step.\n\n"
               "trust adds new CAs, switch signs with them, retire removes the old CAs, and finish "
               "verifies the result. After each of the first three, copy the subdirectory member "
               "to every member. Before switch, cancel removes the new CAs again.\n\n"
               "A step fails unless every member is reachable and uses the files of the previous "
               "step. If a step is interrupted, run it again.",
     .example = "  @ pki rotate-ca trust",
     .flags = rotate_flags,
     .run = ctl_run_pki_rotate_ca},
    {.use = NULL},
};
