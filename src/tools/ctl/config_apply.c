/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds cairnctl's configuration file, and uses it for the settings that no flag or variable gives.
 *
 * Invariants:
 * - At most one file is read. An unusable file never selects another file or the default endpoint.
 * - The file's credentials are used only with the file's endpoints.
 * - The file's identities are used only if the caller gives none.
 * - The file's password and token never become flag values, which --debug prints.
 *
 * See docs/how-to/configure-cairnctl.md; test/e2e/commands/ctl_config_test.py.
 */
#include <string.h>

#include "base/gocompat.h"
#include "ctl/config_file.h"
#include "ctl/ctl.h"
#include "ctl/local_member.h"
#include "os/os.h"
#include "os/user_file.h"
#include "tls/pki.h"
#include "tls/texts.h"

#define VARIABLE "CAIRNCTL_CONFIG"

enum { MODE_OTHERS_WRITE = 0022, MODE_OTHERS_READ = 0044 };

/* ---- finding and reading the file ---- */

/* Returns the path of the user's file, or NULL. As the XDG Base Directory Specification requires,
 * a relative directory is ignored, so the working directory never selects a cluster. */
static const char *user_file_path(struct ctl *c)
{
    const char *base = os_getenv("XDG_CONFIG_HOME"), *home = os_getenv("HOME");
    struct buf path = BUF_INIT;
    if (base != NULL && base[0] == '/') {
        buf_printf(&path, "%s/cairn/cairnctl.yaml", base);
    } else if (home != NULL && home[0] == '/') {
        buf_printf(&path, "%s/.config/cairn/cairnctl.yaml", home);
    }
    const char *result = path.len == 0 ? NULL : ctl_cstr(c, buf_slice(&path));
    buf_deinit(&path);
    return result;
}

/* Returns NULL if there is no file to read. */
static const char *find_file(struct ctl *c)
{
    const char *path = os_getenv(VARIABLE);
    if (path != NULL) {
        return strcmp(path, "none") == 0 ? NULL : path;
    }
    path = user_file_path(c);
    if (path != NULL && os_user_file_is_present(path)) {
        return path;
    }
    return os_user_file_is_present(CTL_CONFIG_SYSTEM_FILE) ? CTL_CONFIG_SYSTEM_FILE : NULL;
}

/* A user who can change the file can redirect commands and passwords to another server. */
static int check_permissions(const char *path, const struct os_user_file *file,
                             const struct ctl_config *config, struct buf *error)
{
    bool has_secret = config->password != NULL || config->token != NULL;
    if (!file->is_owner_trusted) {
        buf_append_cstr(error, "it belongs to another user; its owner must be you or root");
    } else if (has_secret && (file->mode & (MODE_OTHERS_READ | MODE_OTHERS_WRITE)) != 0) {
        buf_printf(error,
                   "it contains a password or token, and other users can access it (mode %04o); "
                   "run `chmod 600 %s`",
                   file->mode, path);
    } else if ((file->mode & MODE_OTHERS_WRITE) != 0) {
        buf_printf(error, "other users can modify it (mode %04o); run `chmod go-w %s`", file->mode,
                   path);
    } else {
        return 0;
    }
    return ERR_INVALID;
}

/* Returns ERR_ACCESS only if this user may not read the file. */
static int load(struct ctl *c, const char *path, struct ctl_config *out, struct buf *error)
{
    struct buf text = BUF_INIT;
    struct os_user_file file;
    int err = os_user_file_read(path, CTL_CONFIG_BYTES_MAX, &text, &file, error);
    if (err != 0) {
        goto out;
    }
    err = ctl_config_parse(&c->cli->arena, path, buf_slice(&text), out, error);
    if (err != 0) {
        goto out;
    }
    err = check_permissions(path, &file, out, error);
out:
    buf_deinit(&text);
    return err;
}

/* ---- selecting the cluster ---- */

static bool is_given(struct ctl *c, const char *flag)
{
    return cli_is_changed(c->cli, flag);
}

static bool is_cluster_given(struct ctl *c)
{
    return is_given(c, "endpoints") || is_given(c, "discovery-srv");
}

static bool is_listed(const struct ctl_config *config, struct slice endpoint)
{
    for (size_t i = 0; i < config->endpoint_count; i++) {
        if (slice_equal(config->endpoints[i], gocompat_trim(endpoint))) {
            return true;
        }
    }
    return false;
}

/* Compares the texts, because another scheme or host name may reach another server. */
static bool are_endpoints_listed(struct ctl *c, const struct ctl_config *config)
{
    const struct cli_value *given = cli_value(c->cli, "endpoints");
    bool are_listed = !is_given(c, "discovery-srv");
    for (size_t i = 0; are_listed && i < given->list_count; i++) {
        are_listed = is_listed(config, given->list[i]);
    }
    return are_listed;
}

/* A command that is not listed here counts as one that modifies the cluster. */
static bool is_read_only(struct ctl *c)
{
    static const char *const names[] = {"console",  "doctor", "get",    "hashkv",     "health",
                                        "list",     "save",   "status", "timetolive", "top",
                                        "validate", "wait",   "watch"};
    const struct cli_cmd *cmd = cli_cmd_of(c->cli);
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (slice_equal_cstr(slice_make(cmd->use, cli_name_len(cmd)), names[i])) {
            return true;
        }
    }
    return false;
}

/* Rejects a command that was probably meant for another cluster than the file's. */
static int check_intent(struct ctl *c, const char *path, const struct ctl_config *config)
{
    /* cli_env_apply has ignored these if they are empty or malformed. */
    static const char *const variables[] = {"ETCDCTL_ENDPOINTS", "ETCDCTL_DISCOVERY_SRV"};
    for (size_t i = 0; i < ARRAY_LEN(variables); i++) {
        if (os_getenv(variables[i]) != NULL) {
            return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                            "%s is empty or malformed. Correct it, pass --endpoints, or unset it "
                            "to use the endpoints in %s",
                            variables[i], path);
        }
    }
    bool has_other_ca =
        is_given(c, "cacert") &&
        (config->cacert == NULL || !slice_equal_cstr(cli_text(c->cli, "cacert"), config->cacert));
    if (has_other_ca && !is_read_only(c) && os_getenv(VARIABLE) == NULL) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "the cluster is ambiguous: the endpoints come from %s, but --cacert or "
                        "ETCDCTL_CACERT names another CA file. Pass --endpoints, or set " VARIABLE
                        " to that configuration file",
                        path);
    }
    return 0;
}

/* ---- applying the file ---- */

static void set_flag(struct ctl *c, const char *flag, const char *text)
{
    if (text != NULL && !is_given(c, flag)) {
        cli_value_find(c->cli, flag)->text = slice_cstr(text);
    }
}

/* An empty variable counts, because a mistake in a script must not select the file's identity. */
static bool is_identity_given(struct ctl *c)
{
    static const struct {
        const char *flag, *variable;
    } settings[] = {{"cert", "ETCDCTL_CERT"},
                    {"key", "ETCDCTL_KEY"},
                    {"user", "ETCDCTL_USER"},
                    {"auth-jwt-token", "ETCDCTL_AUTH_JWT_TOKEN"}};
    for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
        if (is_given(c, settings[i].flag) || os_getenv(settings[i].variable) != NULL) {
            return true;
        }
    }
    return false;
}

/* Without a user, the password would be ignored, and the command would run as the file's identity. */
static int check_lone_password(struct ctl *c, const char *path, const struct ctl_config *config)
{
    bool has_password = is_given(c, "password") || os_getenv("ETCDCTL_PASSWORD") != NULL;
    bool has_other_identity =
        config->user == NULL && (config->cert != NULL || config->token != NULL);
    if (!has_password || !has_other_identity || is_identity_given(c)) {
        return 0;
    }
    return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                    "--password or ETCDCTL_PASSWORD needs --user, because %s names no user. Add "
                    "--user, or remove the password to use the file's %s",
                    path, config->token != NULL ? "token" : "certificate");
}

/* The server chooses among the identities of a request, so the caller's replaces all of the file's. */
static void use_credentials(struct ctl *c, const struct ctl_config *config)
{
    set_flag(c, "cacert", config->cacert);
    if (!is_identity_given(c)) {
        set_flag(c, "cert", config->cert);
        set_flag(c, "key", config->key);
        set_flag(c, "user", config->user);
        c->password = is_given(c, "password") ? NULL : config->password;
        c->token = config->token;
    }
}

static int use_endpoints(struct ctl *c, const char *path, const struct ctl_config *config)
{
    struct cli_value *endpoints = cli_value_find(c->cli, "endpoints");
    int rc = check_intent(c, path, config);
    if (rc != 0) {
        return rc;
    }
    endpoints->list = config->endpoints;
    endpoints->list_count = config->endpoint_count;
    if (!is_read_only(c) && os_is_tty(OS_STDERR)) {
        buf_append_cstr(&c->err, "Using the cluster at ");
        cli_value_format(endpoints, &c->err);
        buf_printf(&c->err, " from %s\n", path);
        ctl_flush(c);
    }
    return 0;
}

static int use_file(struct ctl *c, const char *path, const struct ctl_config *config)
{
    int rc = is_cluster_given(c) ? 0 : use_endpoints(c, path, config);
    if (rc != 0) {
        return rc;
    }
    if (are_endpoints_listed(c, config)) {
        rc = check_lone_password(c, path, config);
        use_credentials(c, config);
        buf_printf(&c->config_note, "Configuration file: %s\n", path);
    } else {
        buf_printf(&c->config_note,
                   "Configuration file: %s (not used, because it does not list the given "
                   "endpoints)\n",
                   path);
    }
    return rc;
}

static int with_file(struct ctl *c,
                     int (*use)(struct ctl *c, const char *path, const struct ctl_config *config))
{
    const char *path = c->is_etcd_name ? NULL : find_file(c);
    if (path == NULL) {
        return 0;
    }
    if (path[0] == '\0') {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        VARIABLE " is empty. Set it to a configuration file or to `none`");
    }
    struct ctl_config config;
    struct buf reason = BUF_INIT;
    int err = load(c, path, &config, &reason), rc = 0;
    if (err == 0) {
        rc = use(c, path, &config);
    } else if (err == ERR_ACCESS && is_cluster_given(c) && os_getenv(VARIABLE) == NULL) {
        /* A system file that only root can read must not lock other users out. */
        buf_printf(&c->config_note, "Configuration file: %s (not used: %s)\n", path,
                   buf_cstr(&reason));
    } else {
        rc = cli_fail(&c->fail, CLI_RC_BAD_ARGS, "cannot use the configuration file %s: %s", path,
                      buf_cstr(&reason));
        buf_append_cstr(&c->advice, "  Correct the file, or set " VARIABLE "=none to ignore it. "
                                    "See docs/how-to/configure-cairnctl.md\n");
    }
    buf_deinit(&reason);
    return rc;
}

/* ---- this machine's member ---- */

int ctl_act_as_root(struct ctl *c, const char *dir)
{
    const struct pki_request r = {.role = PKI_CLIENT,
                                  .name = "root",
                                  .now_s = ctl_now_s(c),
                                  .validity_s = CTL_ADMIN_VALIDITY_S};
    const struct tls_config conf = {
        .side = TLS_CLIENT, .cert_file = "(temporary)", .key_file = "(temporary)", .ca_file = dir};
    struct pki_ca *ca = NULL;
    struct pki_pair pair = {0};
    struct buf cas = BUF_INIT;
    int err = pki_ca_read(c->env->disk, dir, PKI_CLIENT_CA, &ca, &c->fail.text);
    if (err != 0) {
        goto out;
    }
    err = pki_issue(ca, &r, &pair, &c->fail.text);
    if (err != 0) {
        goto out;
    }
    buf_append_slice(&cas, pki_ca_bundle(ca));
    err = tls_context_create_from(c->env, &conf, &(struct tls_texts){&pair.cert, &pair.key, &cas},
                                  &c->tls.context, &c->fail.text);
    if (err != 0) {
        goto out;
    }
    net_tls_profile_init(&c->tls.profile, c->tls.context);
    c->tls.profile.alpn = "h2";
out:
    pki_pair_deinit(&pair);
    pki_ca_destroy(ca);
    buf_deinit(&cas);
    return ctl_status_of(c, err);
}

/* root can read the member's CA key anyway, so the certificate grants it nothing new. */
static int use_installed(struct ctl *c, const struct local_member *m,
                         const struct ctl_config *config)
{
    int rc = use_file(c, m->origin, config);
    if (rc != 0 || !are_endpoints_listed(c, config) || is_identity_given(c) ||
        is_given(c, "password")) {
        return rc;
    }
    return ctl_act_as_root(c, ctl_cstr(c, slice_cstr(local_member_setting(m, "CAIRN_PKI_DIR"))));
}

/* A login adds to the certificate, without which the server accepts no connection. */
static void use_other(struct ctl *c, const struct local_member *m, const struct ctl_config *config)
{
    struct cli_value *endpoints = cli_value_find(c->cli, "endpoints");
    endpoints->list = config->endpoints;
    endpoints->list_count = config->endpoint_count;
    set_flag(c, "cacert", config->cacert);
    set_flag(c, "cert", config->cert);
    set_flag(c, "key", config->key);
    buf_printf(&c->err, "Using the member at %s from %s\n", ctl_cstr(c, config->endpoints[0]),
               m->origin);
    ctl_flush(c);
}

int ctl_use_local_member(struct ctl *c, const struct local_member *m)
{
    struct ctl_config config = {0};
    int rc = local_member_client(c, m, &config);
    if (rc == 0) {
        use_other(c, m, &config);
    }
    return rc;
}

/* An empty variable counts, as in is_identity_given. */
static bool has_connection_setting(struct ctl *c)
{
    static const char *const variables[] = {"ETCDCTL_ENDPOINTS", "ETCDCTL_DISCOVERY_SRV",
                                            "ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY"};
    for (size_t i = 0; i < ARRAY_LEN(variables); i++) {
        if (os_getenv(variables[i]) != NULL) {
            return true;
        }
    }
    return is_cluster_given(c) || is_given(c, "cert") || is_given(c, "key") ||
           (is_identity_given(c) && cli_text(c->cli, "user").len == 0);
}

/* Unusable settings leave the default endpoint, which is on this machine too. */
static int use_found(struct ctl *c, struct local_member *m)
{
    struct ctl_config config = {0};
    if (local_member_load(c, m) != 0 || local_member_client(c, m, &config) != 0) {
        buf_printf(&c->config_note, "Configuration file: %s (not used: %s)\n", m->origin,
                   buf_cstr(&c->fail.text));
        ctl_clear_failure(c);
        return 0;
    }
    if (m->kind == LOCAL_INSTALLED) {
        return use_installed(c, m, &config);
    }
    use_other(c, m, &config);
    return 0;
}

static int use_member(struct ctl *c)
{
    struct local_member m = {0};
    int rc = 0;
    if (has_connection_setting(c)) {
        local_member_find_installed(c, &m);
    } else {
        rc = local_member_find(c, false, &m);
    }
    if (rc != 0) {
        buf_append_cstr(&c->advice, "  Choose one with --endpoints and its TLS flags, or with a "
                                    "file. See docs/how-to/configure-cairnctl.md\n");
    } else if (m.kind != LOCAL_NONE) {
        rc = use_found(c, &m);
    }
    local_member_deinit(&m);
    return rc;
}

int ctl_apply_config(struct ctl *c)
{
    bool is_unconfigured = !c->is_etcd_name && os_getenv(VARIABLE) == NULL &&
                           find_file(c) == NULL && !is_given(c, "cacert");
    return is_unconfigured && ctl_is_root() ? use_member(c) : with_file(c, use_file);
}

static int use_backup_key(struct ctl *c, const char *path, const struct ctl_config *config)
{
    (void)path;
    if (!is_cluster_given(c) || are_endpoints_listed(c, config)) {
        set_flag(c, "backup-auth-key-file", config->backup_auth_key_file);
    }
    return 0;
}

int ctl_apply_config_backup_key(struct ctl *c)
{
    return with_file(c, use_backup_key);
}
