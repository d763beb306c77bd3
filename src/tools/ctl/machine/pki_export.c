/* SPDX-License-Identifier: Apache-2.0
 *
 * `pki export`: the certificates and settings with which etcd takes the place of a member.
 */
#include <inttypes.h>

#include "base/log.h"
#include "certificates/renewal.h"
#include "config/sources.h"
#include "ctl/machine/pki_cmd.h"
#include "ctl/service.h"
#include "driver/quota_file.h"
#include "os/os.h"

#define SETTINGS_NAME "etcd.env"
#define ETCD_STATE_DIR "/var/lib/etcd"

enum { FILE_CA, FILE_CERT, FILE_KEY, FILE_KINDS };

static const struct {
    const char *name, *variable;
} FILES[PKI_SIDES][FILE_KINDS] = {
    [PKI_CLIENT_CA] = {{"ca.crt", "ETCD_TRUSTED_CA_FILE"},
                       {"member.crt", "ETCD_CERT_FILE"},
                       {"member.key", "ETCD_KEY_FILE"}},
    [PKI_PEER_CA] = {{"peer-ca.crt", "ETCD_PEER_TRUSTED_CA_FILE"},
                     {"peer.crt", "ETCD_PEER_CERT_FILE"},
                     {"peer.key", "ETCD_PEER_KEY_FILE"}},
};

struct etcd_export {
    struct ctl *c;
    const char *dir;
    struct buf files[PKI_SIDES][FILE_KINDS]; /* empty: the member has none */
    struct buf settings;
    struct strv variables; /* in `settings` */
    int64_t expiry_s;      /* the earlier one of the two certificates; 0: they are copies */
    bool has_several_cas;
};

/* The first value of a variable stays. The quoting suits systemd and a shell. */
static void setting_add(struct etcd_export *e, const char *variable, const char *value)
{
    if (strv_contains(&e->variables, variable)) {
        return;
    }
    const char *quote = strpbrk(value, " \t\"\\$&;#*()<>|") != NULL ? "'" : "";
    strv_add(&e->variables, slice_cstr(variable));
    buf_printf(&e->settings, "%s=%s%s%s\n", variable, quote, value, quote);
}

/* ---- certificates ---- */

/* etcd's JSON gateway connects to its own client port with the server certificate, so that one
 * needs clientAuth too. It has no common name, and therefore is never a user. */
static int side_issue(struct etcd_export *e, enum pki_side side, struct pki_ca *ca,
                      struct pki_request request)
{
    struct pki_pair pair = {0};
    request.is_anonymous = side == PKI_CLIENT_CA;
    e->expiry_s = pki_ca_expiry_s(ca) < e->expiry_s ? pki_ca_expiry_s(ca) : e->expiry_s;
    e->has_several_cas |= pki_ca_count(ca) > 1;
    int err = pki_issue(ca, &request, &pair, &e->c->fail.text);
    buf_append_slice(&e->files[side][FILE_CA], pki_ca_bundle(ca));
    buf_append_slice(&e->files[side][FILE_CERT], buf_slice(&pair.cert));
    buf_append_slice(&e->files[side][FILE_KEY], buf_slice(&pair.key));
    pki_pair_deinit(&pair);
    return err;
}

static int certificates_issue(struct etcd_export *e, const char *pki_dir,
                              const struct strv *client_hosts, const struct strv *peer_hosts)
{
    struct ctl *c = e->c;
    struct pki_request request = {.role = PKI_PEER, .name = PKI_MEMBER_NAME, .now_s = ctl_now_s(c)};
    bool is_shared = false;
    int rc = ctl_pki_validity(c, "validity", &request.validity_s);
    e->expiry_s = request.now_s + request.validity_s;
    for (enum pki_side side = 0; rc == 0 && side < PKI_SIDES; side++) {
        struct pki_ca *ca = NULL;
        int err = pki_ca_read(c->env->disk, pki_dir, is_shared ? PKI_CLIENT_CA : side, &ca,
                              &c->fail.text);
        is_shared =
            err == 0 && side == PKI_CLIENT_CA && pki_ca_is_shared(c->env->disk, pki_dir, ca);
        request.hosts = side == PKI_CLIENT_CA ? *client_hosts : *peer_hosts;
        if (err == 0) {
            err = side_issue(e, side, ca, request);
        }
        rc = ctl_status_of(c, err);
        pki_ca_destroy(ca);
    }
    setting_add(e, "ETCD_CLIENT_CERT_AUTH", "true");
    setting_add(e, "ETCD_PEER_CLIENT_CERT_AUTH", "true");
    return rc;
}

/* Copies the member's own files unless they were issued, and adds the settings for all of them. */
static int files_complete(struct etcd_export *e)
{
    int err = 0;
    for (size_t side = 0; side < PKI_SIDES; side++) {
        for (size_t kind = 0; err == 0 && kind < FILE_KINDS; kind++) {
            struct buf *file = &e->files[side][kind];
            const char *own = os_getenv(FILES[side][kind].variable);
            if (file->len == 0 && own != NULL && own[0] != '\0') {
                err = pki_file_read(e->c->env->disk, own, file, &e->c->fail.text);
            }
            if (file->len > 0) {
                setting_add(e, FILES[side][kind].variable,
                            ctl_format(e->c, "%s/%s", e->dir, FILES[side][kind].name));
            }
        }
    }
    return ctl_status_of(e->c, err);
}

static int files_write(struct etcd_export *e, bool has_settings_file)
{
    struct ctl_pki_file files[PKI_SIDES * FILE_KINDS + 1] = {
        {SETTINGS_NAME, buf_slice(&e->settings), 0600}};
    size_t count = has_settings_file;
    for (size_t side = 0; side < PKI_SIDES; side++) {
        for (size_t kind = 0; kind < FILE_KINDS; kind++) {
            files[count] =
                (struct ctl_pki_file){FILES[side][kind].name, buf_slice(&e->files[side][kind]),
                                      kind == FILE_KEY ? 0600 : 0644};
            count += e->files[side][kind].len > 0;
        }
    }
    return ctl_pki_files_create(e->c, e->dir, 0755, files, count);
}

/* ---- the member's settings ---- */

/* Variables keep their spelling, which the cluster's etcd version may need. */
static int on_variable(void *arg, const char *name, const char *value)
{
    struct etcd_export *e = arg;
    enum flag_id id;
    if (strncmp(name, "ETCD_", strlen("ETCD_")) != 0 || value[0] == '\0' ||
        strv_contains(&e->variables, name) ||
        (flag_of_variable(name, &id) && flag_is_extension(id))) {
        return 0;
    }
    setting_add(e, name, value);
    if (strstr(value, "/cairn/") != NULL || strcmp(name, "ETCD_WAL_DIR") == 0 ||
        strcmp(name, "ETCD_DATA_DIR") == 0) {
        buf_printf(&e->c->err,
                   "Warning: etcd's user needs access to %s=%s. If you move it, edit " SETTINGS_NAME
                   ".\n",
                   name, value);
    }
    return 0;
}

/* Without the URLs that --join supplies, etcd would listen on localhost, and without TLS. */
static void settings_add(struct etcd_export *e, const struct config *config)
{
    static const char *const derived[] = {
        "ETCD_LISTEN_CLIENT_URLS", "ETCD_ADVERTISE_CLIENT_URLS",
        "ETCD_LISTEN_PEER_URLS",   "ETCD_INITIAL_ADVERTISE_PEER_URLS",
        "ETCD_INITIAL_CLUSTER",    "ETCD_INITIAL_CLUSTER_STATE"};
    for (size_t i = 0; i < ARRAY_LEN(derived); i++) {
        enum flag_id id;
        if (flag_of_variable(derived[i], &id) && flag_is_given(config->flags, id)) {
            setting_add(e, derived[i], flag_text(config->flags, id));
        }
    }
    if (slice_has_prefix(slice_cstr(config->data_dir), SLICE_LIT(SERVICE_STATE_DIR "/"))) {
        setting_add(e, "ETCD_DATA_DIR", ETCD_STATE_DIR "/default");
    }
    int64_t configured = flag_int(config->flags, FLAG_ID_QUOTA_BACKEND_BYTES),
            quota = quota_file_load(e->c->env->disk, config->data_dir, configured);
    if (quota != configured) {
        setting_add(e, "ETCD_QUOTA_BACKEND_BYTES", ctl_format(e->c, "%" PRId64, quota));
    }
    (void)os_getenv_each(on_variable, e);
}

static int member_read(struct etcd_export *e)
{
    struct ctl *c = e->c;
    struct cert_renewal *pki = NULL;
    struct config config = {0};
    struct flags flags;
    flags_init(&flags);
    log_level_set(LOG_FATAL); /* the server's startup lines */
    struct service_unit unit = {0};
    (void)ctl_service_find(SERVICE_NAME, &unit);
    int rc = ctl_service_load(c, &unit);
    if (rc == 0) {
        ctl_service_environment_adopt(c, &unit);
        rc = ctl_service_config_build(c, &flags, &config);
    }
    ctl_service_deinit(&unit);
    if (rc == 0 &&
        (config_file_path(&flags) != NULL || !env_exists(c->env->disk, config.data_dir))) {
        rc = cli_fail(
            &c->fail, CLI_RC_ERROR,
            "this machine has no member whose settings are variables or flags of cairn.service, "
            "and whose data is in %s",
            config.data_dir);
    }
    if (rc != 0) {
        buf_append_cstr(&c->advice,
                        "  Run it as root on a member. To issue only certificates, add --hosts.\n");
    }
    if (rc != 0) {
        goto out;
    }
    rc = ctl_status_of(c, cert_renewal_create(c->env, &config, &pki, &c->fail.text));
    if (rc == 0 && pki != NULL) {
        rc = certificates_issue(e, flag_text(&flags, FLAG_ID_PKI_DIR),
                                cert_renewal_hosts(pki, false), cert_renewal_hosts(pki, true));
    }
    if (rc == 0 && (rc = files_complete(e)) == 0) {
        settings_add(e, &config);
    }
out:
    cert_renewal_destroy(pki);
    config_deinit(&config);
    flags_deinit(&flags);
    return rc;
}

/* ---- the command ---- */

static int hosts_read(struct etcd_export *e, const char *list)
{
    struct ctl *c = e->c;
    struct strv hosts = {0};
    int rc = ctl_status_of(c, pki_hosts_add_list(&hosts, list, "hosts", &c->fail.text));
    if (rc == 0) {
        rc = certificates_issue(e, ctl_cstr(c, cli_text(c->cli, "pki-dir")), &hosts, &hosts);
    }
    strv_deinit(&hosts);
    if (rc != 0) {
        return rc;
    }
    return files_complete(e);
}

static void result_print(struct etcd_export *e, bool has_settings_file)
{
    struct ctl *c = e->c;
    if (e->expiry_s != 0) {
        char expiry[BACKUP_RFC3339_BYTES];
        backup_time_rfc3339(e->expiry_s, expiry);
        buf_printf(&c->out, "# The certificates expire at %s and are not renewed automatically.\n",
                   expiry);
    }
    buf_append_cstr(&c->out, "# Make etcd's user the owner of the files, and use ");
    if (has_settings_file) {
        buf_printf(&c->out, "the settings in %s/" SETTINGS_NAME ".\n", e->dir);
    } else {
        buf_printf(&c->out, "these settings:\n%s", buf_cstr(&e->settings));
    }
    if (e->has_several_cas) {
        buf_append_cstr(&c->err,
                        "Warning: the files trust several CAs, as during a CA rotation. `cairnctl "
                        "pki rotate-ca` cannot continue while a member runs etcd. If possible, "
                        "finish the rotation first, and export again.\n");
    }
}

int ctl_run_pki_export(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct etcd_export e = {.c = c, .dir = ctl_cstr(c, ctx->args[0])};
    const char *hosts = ctl_cstr(c, cli_text(ctx, "hosts"));
    bool is_member = !cli_is_changed(ctx, "hosts") && !cli_is_changed(ctx, "pki-dir");
    if (is_member ? e.dir[0] != '/' : e.dir[0] == '\0' || hosts[strspn(hosts, ",")] == '\0') {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "pki export needs an absolute directory. With --pki-dir, it needs --hosts "
                        "with the hosts of the member's client and peer URLs");
    }
    int rc = is_member ? member_read(&e) : hosts_read(&e, hosts);
    if (rc == 0 && (rc = files_write(&e, is_member)) == 0) {
        result_print(&e, is_member);
    }
    for (size_t side = 0; side < PKI_SIDES; side++) {
        for (size_t kind = 0; kind < FILE_KINDS; kind++) {
            buf_wipe(&e.files[side][kind]);
        }
    }
    buf_wipe(&e.settings);
    strv_deinit(&e.variables);
    return rc;
}
