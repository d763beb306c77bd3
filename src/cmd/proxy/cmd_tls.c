/* SPDX-License-Identifier: Apache-2.0 */
#include "cmd/proxy/cmd_tls.h"

#include "base/log.h"
#include "os/os.h"
#include "certificates/expiry_metrics.h"
#include "tls/cipher.h"
#include "tls/selfcert.h"

enum { CONTEXT_CLIENTS, CONTEXT_SELF, CONTEXT_CLUSTER };

static const char *const context_names[SERVER_TLS_CONTEXTS] = {"clients", "self", "cluster"};

/* ---- checks ---- */

static int fail_with_error(struct proxy_program *p, struct buf *error)
{
    buf_append_slice(&p->cli->err, buf_slice(error));
    buf_append_byte(&p->cli->err, '\n');
    buf_deinit(error);
    return PROXY_RC_ERROR;
}

/* Returns --listen-cipher-suites as one comma-separated string. */
static const char *suites_of(const struct proxy_program *p)
{
    const struct cli_value *v = cli_value(p->cli, "listen-cipher-suites");
    struct buf list = BUF_INIT;
    for (size_t i = 0; i < v->list_count; i++) {
        buf_append_cstr(&list, i > 0 ? "," : "");
        buf_append_slice(&list, v->list[i]);
    }
    const char *text = arena_strndup(&p->cli->arena, buf_cstr(&list), list.len);
    buf_deinit(&list);
    return text;
}

static int check_version(struct proxy_program *p, const char *flag)
{
    enum tls_version v;
    struct buf error = BUF_INIT;
    buf_printf(&error, "%s is invalid: ", flag);
    if (tls_version_parse(proxy_flag_text(p, flag), &v, &error) != 0) {
        return fail_with_error(p, &error);
    }
    buf_deinit(&error);
    return 0;
}

int proxy_tls_check(struct proxy_program *p)
{
    struct buf error = BUF_INIT;
    const char *suites = suites_of(p);
    if (cli_bool(p->cli, "auto-tls") && cli_number(p->cli, "self-signed-cert-validity") == 0) {
        buf_append_cstr(&error, "selfSignedCertValidity is invalid,it should be greater than 0");
        return fail_with_error(p, &error);
    }
    int rc = check_version(p, "tls-min-version");
    if (rc != 0) {
        return rc;
    }
    rc = check_version(p, "tls-max-version");
    if (rc != 0) {
        return rc;
    }
    if (tls_versions_check(proxy_flag_text(p, "tls-min-version"),
                           proxy_flag_text(p, "tls-max-version"), suites[0] != 0, &error) != 0 ||
        tls_ciphers_check(suites, &error) != 0 || tls_ciphers_check_h2(suites, &error) != 0) {
        return fail_with_error(p, &error);
    }
    return 0;
}

/* ---- listener ---- */

static int make_self_signed(struct proxy_tls *t, struct proxy_program *p, struct tls_config *conf)
{
    const char *addr = proxy_flag_text(p, "listen-addr"),
               *data_dir = proxy_flag_text(p, "data-dir");
    struct buf error = BUF_INIT, dir = BUF_INIT;
    char *root = os_getcwd();
    buf_printf(&dir, "%s%s%s/fixtures/proxy", data_dir[0] == '/' ? "" : root,
               data_dir[0] == '/' ? "" : "/", data_dir);
    struct tls_selfcert_options o = {.dir = buf_cstr(&dir),
                                     .hosts = &addr,
                                     .host_count = 1,
                                     .years =
                                         (unsigned)cli_number(p->cli, "self-signed-cert-validity")};
    int err = tls_selfcert(p->env, &o, &t->auto_cert, &t->auto_key, &error);
    conf->cert_file = t->auto_cert;
    conf->key_file = t->auto_key;
    conf->ca_file = "";
    mem_free(root);
    buf_deinit(&dir);
    if (err != 0) {
        return fail_with_error(p, &error);
    }
    buf_deinit(&error);
    return 0;
}

static bool has_cert_and_key(const struct tls_config *conf, struct buf *error)
{
    bool is_valid = conf->cert_file[0] != 0 && conf->key_file[0] != 0;
    if (!is_valid) {
        buf_printf(error, "KeyFile and CertFile must both be present[key: %s, cert: %s]",
                   conf->key_file, conf->cert_file);
    }
    return is_valid;
}

static void profile_init(struct net_tls_profile *s, struct tls_context *context, const char *alpn)
{
    net_tls_profile_init(s, context);
    s->alpn = alpn;
}

/* Creates the client context for the proxy's own health check, which skips server verification. */
static int open_self(struct proxy_tls *t, const struct tls_config *listen, struct buf *error)
{
    struct tls_config conf = {.side = TLS_CLIENT,
                              .cert_file = listen->cert_file,
                              .key_file = listen->key_file,
                              .skips_verify = true};
    int err = tls_context_create(t->files.env, &conf, &t->files.contexts[CONTEXT_SELF], error);
    if (err == 0) {
        profile_init(&t->self, t->files.contexts[CONTEXT_SELF], "h2");
    }
    return err;
}

static int listen_failed(struct buf *error)
{
    log_at_(LOG_FATAL, NULL, "failed to create TLS listener", LOG_STR("error", buf_cstr(error)));
    buf_deinit(error);
    return PROXY_RC_ERROR;
}

int proxy_tls_open_clients(struct proxy_tls *t, struct proxy_program *p)
{
    struct buf error = BUF_INIT;
    struct tls_config conf = {.side = TLS_SERVER,
                              .cert_file = proxy_flag_text(p, "cert-file"),
                              .key_file = proxy_flag_text(p, "key-file"),
                              .ca_file = proxy_flag_text(p, "trusted-ca-file"),
                              .crl_file = proxy_flag_text(p, "client-crl-file"),
                              .ciphers = suites_of(p)};
    t->files.env = p->env;
    t->files.names = context_names;
    int err = tls_version_parse(proxy_flag_text(p, "tls-min-version"), &conf.min_version, NULL);
    if (err == 0) {
        err = tls_version_parse(proxy_flag_text(p, "tls-max-version"), &conf.max_version, NULL);
    }
    ensure(err == 0); /* validated by proxy_tls_check */
    if (conf.cert_file[0] == 0 && conf.key_file[0] == 0) {
        if (!cli_bool(p->cli, "auto-tls")) {
            return 0;
        }
        int rc = make_self_signed(t, p, &conf);
        if (rc != 0) {
            return rc;
        }
    }
    if (!has_cert_and_key(&conf, &error) ||
        tls_context_create(p->env, &conf, &t->files.contexts[CONTEXT_CLIENTS], &error) != 0 ||
        open_self(t, &conf, &error) != 0) {
        return listen_failed(&error);
    }
    profile_init(&t->clients, t->files.contexts[CONTEXT_CLIENTS], "h2");
    profile_init(&t->metrics, t->files.contexts[CONTEXT_CLIENTS], "http/1.1");
    return 0;
}

/* ---- cluster client ---- */

int proxy_tls_open_cluster(struct proxy_tls *t, struct proxy_program *p, bool is_https)
{
    struct tls_context **context = &t->files.contexts[CONTEXT_CLUSTER];
    struct buf error = BUF_INIT, name = BUF_INIT;
    struct tls_config conf = {.side = TLS_CLIENT,
                              .cert_file = proxy_flag_text(p, "cert"),
                              .key_file = proxy_flag_text(p, "key"),
                              .ca_file = proxy_flag_text(p, "cacert"),
                              .skips_verify = cli_bool(p->cli, "insecure-skip-tls-verify")};
    bool has_cert = conf.cert_file[0] != 0 || conf.key_file[0] != 0;
    if (!is_https && !has_cert && conf.ca_file[0] == 0 && !conf.skips_verify) {
        return 0;
    }
    if ((has_cert && !has_cert_and_key(&conf, &error)) ||
        tls_context_create(p->env, &conf, context, &error) != 0) {
        return fail_with_error(p, &error);
    }
    /* With a common name, every client of the proxy would authenticate as that user. */
    tls_context_common_name(*context, &name);
    if (name.len > 0) {
        buf_printf(&error, "cert has non empty Common Name (%s): %s", buf_cstr(&name),
                   conf.cert_file);
        buf_deinit(&name);
        return fail_with_error(p, &error);
    }
    profile_init(&t->cluster, *context, "h2");
    return 0;
}

/* ---- metrics ---- */

void proxy_tls_collect(void *arg, struct metrics *m)
{
    const struct proxy_tls *t = arg;
    /* CONTEXT_SELF uses the listener's certificate. */
    const struct certificate_role roles[] = {{"proxy-server", t->files.contexts[CONTEXT_CLIENTS]},
                                             {"proxy-client", t->files.contexts[CONTEXT_CLUSTER]}};
    certificate_metrics_collect(m, roles, ARRAY_LEN(roles));
}

/* ---- lifecycle ---- */

const struct net_tls_factory *proxy_tls_factory(const struct net_tls_profile *s)
{
    return s->context == NULL ? NULL : &s->factory;
}

void proxy_tls_close(struct proxy_tls *t)
{
    server_tls_close(&t->files);
    mem_free(t->auto_cert);
    mem_free(t->auto_key);
}
