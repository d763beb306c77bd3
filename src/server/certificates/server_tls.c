/* SPDX-License-Identifier: Apache-2.0 */
#include "certificates/server_tls.h"

#include "base/limits.h"
#include "base/log.h"
#include "base/url.h"
#include "os/os.h"
#include "certificates/renewal.h"
#include "os/symptoms.h"
#include "tls/cipher.h"
#include "tls/selfcert.h"

enum { CONTEXT_CLIENT, CONTEXT_PEER, CONTEXT_DIAL };

/* ---- flags ---- */

static const char *first_secure(const struct strv *urls)
{
    for (size_t i = 0; i < urls->count; i++) {
        if (url_is_secure(urls->items[i])) {
            return urls->items[i];
        }
    }
    return NULL;
}

static void client_files(const struct flags *f, struct server_tls_files *out)
{
    *out = (struct server_tls_files){
        .cert = flag_text(f, FLAG_ID_CERT_FILE),
        .key = flag_text(f, FLAG_ID_KEY_FILE),
        .client_cert = flag_text(f, FLAG_ID_CLIENT_CERT_FILE),
        .client_key = flag_text(f, FLAG_ID_CLIENT_KEY_FILE),
        .ca = flag_text(f, FLAG_ID_TRUSTED_CA_FILE),
        .crl = flag_text(f, FLAG_ID_CLIENT_CRL_FILE),
        .needs_client_cert = flag_bool(f, FLAG_ID_CLIENT_CERT_AUTH),
    };
}

static void peer_files(const struct flags *f, struct server_tls_files *out)
{
    *out = (struct server_tls_files){
        .cert = flag_text(f, FLAG_ID_PEER_CERT_FILE),
        .key = flag_text(f, FLAG_ID_PEER_KEY_FILE),
        .client_cert = flag_text(f, FLAG_ID_PEER_CLIENT_CERT_FILE),
        .client_key = flag_text(f, FLAG_ID_PEER_CLIENT_KEY_FILE),
        .ca = flag_text(f, FLAG_ID_PEER_TRUSTED_CA_FILE),
        .crl = flag_text(f, FLAG_ID_PEER_CRL_FILE),
        .needs_client_cert = flag_bool(f, FLAG_ID_PEER_CLIENT_CERT_AUTH),
    };
}

static bool is_empty(const struct server_tls_files *f)
{
    return f->cert[0] == '\0' && f->key[0] == '\0';
}

static void log_files(const char *msg, const struct server_tls_files *f, const struct flags *flags)
{
    struct buf info = BUF_INIT;
    struct strv suites = {0};
    buf_printf(&info,
               "cert = %s, key = %s, client-cert=%s, client-key=%s, trusted-ca = %s, "
               "client-cert-auth = %s, crl-file = %s",
               f->cert, f->key, f->client_cert, f->client_key, f->ca,
               f->needs_client_cert ? "true" : "false", f->crl);
    flag_list(flags, FLAG_ID_CIPHER_SUITES, &suites);
    log_info(msg, LOG_STR("tls-info", buf_cstr(&info)),
             LOG_STRS("cipher-suites", suites.items, suites.count));
    buf_deinit(&info);
    strv_deinit(&suites);
}

/* ---- --auto-tls ---- */

struct auto_tls {
    bool is_wanted;
    const char *kind; /* "client" or "peer"; used in messages and in the path */
    const struct strv *urls[2];
};

static void collect_hosts(const struct auto_tls *a, struct strv *out)
{
    for (size_t k = 0; k < ARRAY_LEN(a->urls); k++) {
        for (size_t i = 0; a->urls[k] != NULL && i < a->urls[k]->count; i++) {
            strv_add(out, url_address(a->urls[k]->items[i]));
        }
    }
}

static int make_self_signed(struct env *env, const struct config *c, const struct auto_tls *a,
                            struct server_tls_files *out, struct buf *error)
{
    struct strv hosts = {0};
    struct buf dir = BUF_INIT;
    collect_hosts(a, &hosts);
    char *root = os_getcwd();
    buf_printf(&dir, "%s%s%s/fixtures/%s", c->data_dir[0] == '/' ? "" : root,
               c->data_dir[0] == '/' ? "" : "/", c->data_dir, a->kind);
    struct tls_selfcert_options o = {
        .dir = buf_cstr(&dir),
        .hosts = (const char *const *)hosts.items,
        .host_count = hosts.count,
        .years = (unsigned)flag_uint(c->flags, FLAG_ID_SELF_SIGNED_CERT_VALIDITY),
    };
    char *cert = NULL, *key = NULL;
    int err = tls_selfcert(env, &o, &cert, &key, error);
    if (err == 0) { /* like etcd, this discards the CA, the CRL and --client-cert-auth */
        *out = (struct server_tls_files){.cert = cert,
                                         .key = key,
                                         .client_cert = cert,
                                         .client_key = key,
                                         .ca = "",
                                         .crl = "",
                                         .own_cert = cert,
                                         .own_key = key,
                                         .is_self_signed = true};
    }
    mem_free(root);
    buf_deinit(&dir);
    strv_deinit(&hosts);
    return err;
}

static enum server_tls_result apply_auto_tls(struct env *env, const struct config *c,
                                             const struct auto_tls *a,
                                             struct server_tls_files *files, struct buf *error)
{
    struct buf msg = BUF_INIT;
    enum server_tls_result result = SERVER_TLS_OK;
    if (a->is_wanted && !is_empty(files)) {
        buf_printf(&msg, "ignoring %s auto TLS since certs given", a->kind);
        log_warn(buf_cstr(&msg));
    } else if (a->is_wanted && make_self_signed(env, c, a, files, error) != 0) {
        buf_printf(&msg, "failed to get %s self-signed certs", a->kind);
        log_at_(LOG_FATAL, NULL, buf_cstr(&msg), LOG_STR("error", buf_cstr(error)));
        result = SERVER_TLS_LOGGED;
    }
    buf_deinit(&msg);
    return result;
}

/* ---- contexts ---- */

static enum tls_version version_of(const struct flags *f, enum flag_id id)
{
    enum tls_version v;
    int err = tls_version_parse(flag_text(f, id), &v, NULL);
    ensure(err == 0); /* already validated */
    return v;
}

static struct tls_config base_config(const struct flags *f, enum tls_side side)
{
    return (struct tls_config){
        .side = side,
        .ciphers = flag_text(f, FLAG_ID_CIPHER_SUITES),
        .min_version = version_of(f, FLAG_ID_TLS_MIN_VERSION),
        .max_version = version_of(f, FLAG_ID_TLS_MAX_VERSION),
    };
}

static int check_pairs(const struct server_tls_files *f, struct buf *error)
{
    if (f->key[0] == '\0' || f->cert[0] == '\0') {
        buf_printf(error, "KeyFile and CertFile must both be present[key: %s, cert: %s]", f->key,
                   f->cert);
        return ERR_INVALID;
    }
    if ((f->client_key[0] == '\0') != (f->client_cert[0] == '\0')) {
        buf_printf(error,
                   "ClientKeyFile and ClientCertFile must both be present or both absent: key: %s, "
                   "cert: %s]",
                   f->client_key, f->client_cert);
        return ERR_INVALID;
    }
    return 0;
}

/* Rejects both allowlists together. The message formats them like Go's %q. */
static int check_allowed(const struct strv *cns, const struct strv *hosts, struct buf *error)
{
    if (cns->count == 0 || hosts->count == 0) {
        return 0;
    }
    buf_append_cstr(error, "AllowedCNs and AllowedHostnames are mutually exclusive (cns=");
    strv_quote(error, cns);
    buf_append_cstr(error, ", hostnames=");
    strv_quote(error, hosts);
    buf_append_byte(error, ')');
    return ERR_INVALID;
}

static struct tls_names names_of(const struct strv *s)
{
    return (struct tls_names){(const char *const *)s->items, s->count};
}

/* Creates a listener's context. `cns` and `hosts` restrict the names in the other side's
 * certificate. */
static int open_listen(struct server_tls *t, const struct flags *f,
                       const struct server_tls_files *files, const struct strv *cns,
                       const struct strv *hosts, bool keeps_peers, struct tls_context **out,
                       struct buf *error)
{
    struct tls_config conf = base_config(f, TLS_SERVER);
    conf.cert_file = files->cert;
    conf.key_file = files->key;
    conf.ca_file = files->ca;
    conf.crl_file = files->crl;
    conf.needs_peer_cert = files->needs_client_cert;
    conf.protects_live_peers = keeps_peers && t->pki == NULL; /* see certificates/renewal.h */
    conf.allowed_cns = names_of(cns);
    conf.allowed_hosts = names_of(hosts);
    return tls_context_create_from(t->env, &conf, cert_renewal_texts(t->pki, files == &t->peer),
                                   out, error);
}

/* Creates a context for dialing, with --client-cert-file or else the server's own certificate. */
static int open_dial(struct server_tls *t, const struct flags *f,
                     const struct server_tls_files *files, const struct strv *cns,
                     const struct strv *hosts, struct tls_context **out, struct buf *error)
{
    struct tls_config conf = base_config(f, TLS_CLIENT);
    bool has_own = files->client_cert[0] != '\0';
    conf.cert_file = has_own ? files->client_cert : files->cert;
    conf.key_file = has_own ? files->client_key : files->key;
    conf.ca_file = files->ca;
    conf.server_name = files->dial_name;
    conf.skips_verify = files->is_self_signed;
    /* Only a member with peer TLS is likely to dial with this context. */
    conf.defers_system_roots = files != &t->peer || is_empty(files);
    conf.protects_live_peers = t->pki == NULL;
    conf.allowed_cns = names_of(cns);
    conf.allowed_hosts = names_of(hosts);
    return tls_context_create_from(t->env, &conf, cert_renewal_texts(t->pki, files == &t->peer),
                                   out, error);
}

/* ---- peers ---- */

static void warn_plain(const struct server_tls_files *f, const struct strv *urls, bool is_peer)
{
    const char *key = is_peer ? "peer-url" : "client-url";
    for (size_t i = 0; i < urls->count; i++) {
        const char *url = urls->items[i];
        enum url_scheme scheme = url_scheme_of(url);
        if (scheme != URL_HTTP && (is_peer || scheme != URL_UNIX)) {
            continue;
        }
        if (!is_empty(f)) {
            log_warn(is_peer ? "scheme is HTTP while key and cert files are present; ignoring key "
                               "and cert files"
                             : "scheme is http or unix while key and cert files are present; "
                               "ignoring key and cert files",
                     LOG_STR(key, url));
        }
        if (f->needs_client_cert) {
            log_warn(is_peer ? "scheme is HTTP while --peer-client-cert-auth is enabled; ignoring "
                               "client cert auth for this URL"
                             : "scheme is http or unix while --client-cert-auth is enabled; "
                               "ignoring client cert auth for this URL",
                     LOG_STR(key, url));
        }
    }
}

static int open_peer_listen(struct server_tls *t, const struct config *c, const struct strv *cns,
                            const struct strv *hosts, struct buf *error)
{
    const char *url = first_secure(&c->listen_peer);
    if (url == NULL) {
        return 0;
    }
    if (is_empty(&t->peer)) {
        struct slice a = url_address(url);
        buf_printf(error, "cannot listen on TLS for %.*s: KeyFile and CertFile are not presented",
                   (int)a.len, (const char *)a.data);
        return ERR_INVALID;
    }
    int err = check_pairs(&t->peer, error);
    if (err == 0) {
        err = check_allowed(cns, hosts, error);
    }
    if (err == 0) {
        err =
            open_listen(t, c->flags, &t->peer, cns, hosts, true, &t->contexts[CONTEXT_PEER], error);
    }
    return err;
}

/* Returns the names that peer certificates must contain. */
static void allowed_peers(const struct server_tls *t, const struct flags *f, struct strv *out_cns,
                          struct strv *out_hosts)
{
    if (!t->peer.is_self_signed) {
        flag_list(f, FLAG_ID_PEER_CERT_ALLOWED_CN, out_cns);
        flag_list(f, FLAG_ID_PEER_CERT_ALLOWED_HOSTNAME, out_hosts);
    }
}

static enum server_tls_result open_peer_contexts(struct server_tls *t, struct config *c,
                                                 struct buf *error)
{
    struct strv cns = {0}, hosts = {0};
    allowed_peers(t, c->flags, &cns, &hosts);
    enum server_tls_result result = SERVER_TLS_OK;
    if (open_peer_listen(t, c, &cns, &hosts, error) != 0) {
        log_error("creating peer listener failed", LOG_STR("error", buf_cstr(error)));
        result = SERVER_TLS_DISCOVERY_FAILED;
    } else {
        int err = is_empty(&t->peer) ? 0 : check_pairs(&t->peer, error);
        if (err == 0) {
            err = check_allowed(&cns, &hosts, error);
        }
        if (err == 0) {
            err = open_dial(t, c->flags, &t->peer, &cns, &hosts, &t->contexts[CONTEXT_DIAL], error);
        }
        result = err == 0 ? SERVER_TLS_OK : SERVER_TLS_BOOTSTRAP_FAILED;
    }
    strv_deinit(&cns);
    strv_deinit(&hosts);
    return result;
}

enum server_tls_result server_tls_open_peer(struct server_tls *t, struct env *env, struct config *c,
                                            struct buf *error)
{
    const struct flags *f = c->flags;
    t->env = env;
    peer_files(f, &t->peer);
    client_files(f, &t->client);
    const char *suites = flag_text(f, FLAG_ID_CIPHER_SUITES);
    if (suites[0] == '\0' && flag_is_given(f, FLAG_ID_CIPHER_SUITES)) {
        buf_append_cstr(error, "unexpected TLS cipher suite \"\"");
        return SERVER_TLS_DISCOVERY_FAILED;
    }
    if (tls_ciphers_check(suites, error) != 0) {
        return SERVER_TLS_DISCOVERY_FAILED;
    }
    struct auto_tls a = {.is_wanted = flag_bool(f, FLAG_ID_PEER_AUTO_TLS),
                         .kind = "peer",
                         .urls = {&c->listen_peer}};
    enum server_tls_result result = apply_auto_tls(env, c, &a, &t->peer, error);
    if (result != SERVER_TLS_OK) {
        return result;
    }
    if (!is_empty(&t->peer)) {
        log_files("starting with peer TLS", &t->peer, f);
    }
    warn_plain(&t->peer, &c->listen_peer, true);
    result = open_peer_contexts(t, c, error);
    if (result != SERVER_TLS_OK) {
        return result;
    }
    net_tls_profile_init(&t->dial_source, t->contexts[CONTEXT_DIAL]);
    c->server.member.peer_dial_tls = &t->dial_source.factory;
    if (t->contexts[CONTEXT_PEER] != NULL) {
        net_tls_profile_init(&t->peer_source, t->contexts[CONTEXT_PEER]);
        t->peer_source.is_peer = true;
        t->peer_source.alpn = "http/1.1"; /* the peer protocol is HTTP/1.1; never h2 */
        t->peer_source.checks_address = !flag_bool(f, FLAG_ID_PEER_SKIP_CLIENT_SAN_VERIFICATION);
        c->server.member.peer_tls = &t->peer_source.factory;
    }
    return SERVER_TLS_OK;
}

enum server_tls_result server_tls_set_peer_name(struct server_tls *t, struct env *env,
                                                struct config *c, struct buf *error)
{
    struct strv cns = {0}, hosts = {0};
    struct tls_context *named = NULL;
    (void)env;
    if (strstr(c->initial_cluster, "=https://") == NULL || t->peer.ca[0] != '\0') {
        return SERVER_TLS_OK;
    }
    if (!t->peer.is_self_signed) {
        /* now, because the main thread dials and must not block */
        tls_system_roots_prepare();
    }
    t->peer.dial_name = flag_text(c->flags, FLAG_ID_DISCOVERY_SRV);
    allowed_peers(t, c->flags, &cns, &hosts);
    int err = open_dial(t, c->flags, &t->peer, &cns, &hosts, &named, error);
    if (err == 0) {
        tls_context_unref(t->contexts[CONTEXT_DIAL]);
        t->contexts[CONTEXT_DIAL] = named;
        t->dial_source.context = named;
    }
    strv_deinit(&cns);
    strv_deinit(&hosts);
    return err == 0 ? SERVER_TLS_OK : SERVER_TLS_BOOTSTRAP_FAILED;
}

/* ---- separation of clients and peers ---- */

static bool has_open_url(const struct strv *urls)
{
    for (size_t i = 0; i < urls->count; i++) {
        if (!url_is_secure(urls->items[i]) && !url_is_local(urls->items[i])) {
            return true;
        }
    }
    return false;
}

/* Runs at the start and after each change of the TLS files, off the event loop. */
static void check_separation(struct server_tls *t)
{
    struct tls_context *client = t->contexts[CONTEXT_CLIENT], *peer = t->contexts[CONTEXT_PEER];
    bool admits = peer != NULL && tls_context_admits(peer, client);
    bool pass = client != NULL && tls_context_verifies(client) && (admits || t->has_open_peer_url);
    t->peer_source.admits_clients = admits;
    if (!atomic_exchange(&t->clients_pass_as_peers, pass) && pass) {
        log_warn("client certificates pass as peer certificates, so any client can take over the "
                 "cluster. Use https peer URLs with a separate CA (--peer-trusted-ca-file), or set "
                 "--peer-cert-allowed-cn");
    }
}

/* ---- clients ---- */

static int check_client_urls(const struct server_tls *t, const struct config *c, struct buf *error)
{
    const struct strv *lists[] = {&c->listen_client, &c->listen_client_http};
    for (size_t k = 0; k < ARRAY_LEN(lists); k++) {
        const char *url = is_empty(&t->client) ? first_secure(lists[k]) : NULL;
        if (url != NULL) {
            buf_printf(error,
                       "TLS key/cert (--cert-file, --key-file) must be provided for client url %s "
                       "with HTTPS scheme",
                       url);
            return ERR_INVALID;
        }
    }
    return 0;
}

/* etcd's gateway dials with this pair, so an invalid one fails the startup here too. */
static int check_client_pair(struct server_tls *t, const struct config *c, struct buf *error)
{
    static const struct strv none = {0};
    struct tls_context *pair = NULL;
    if (t->client.client_cert[0] == '\0') {
        return 0;
    }
    int err = open_dial(t, c->flags, &t->client, &none, &none, &pair, error);
    tls_context_unref(pair);
    return err;
}

static int open_client_context(struct server_tls *t, const struct config *c, struct buf *error)
{
    struct strv cns = {0}, hosts = {0};
    if (!t->client.is_self_signed) {
        flag_list(c->flags, FLAG_ID_CLIENT_CERT_ALLOWED_CN, &cns);
        flag_list(c->flags, FLAG_ID_CLIENT_CERT_ALLOWED_HOSTNAME, &hosts);
    }
    int err = check_pairs(&t->client, error);
    if (err == 0) {
        err = check_allowed(&cns, &hosts, error);
    }
    if (err == 0) {
        err = check_client_pair(t, c, error);
    }
    if (err == 0) {
        err = open_listen(t, c->flags, &t->client, &cns, &hosts, false,
                          &t->contexts[CONTEXT_CLIENT], error);
    }
    if (err == 0) {
        err = tls_ciphers_check_h2(flag_text(c->flags, FLAG_ID_CIPHER_SUITES), error);
    }
    strv_deinit(&cns);
    strv_deinit(&hosts);
    return err;
}

static void on_client_expired(const char *address)
{
    os_symptom_add(OS_CLIENT_EXPIRED, 0, address);
}

static void make_client_sources(struct server_tls *t, struct config *c)
{
    struct tls_context *ctx = t->contexts[CONTEXT_CLIENT];
    net_tls_profile_init(&t->client_source, ctx);
    net_tls_profile_init(&t->client_http_source, ctx);
    net_tls_profile_init(&t->metrics_source, ctx);
    t->client_source.alpn = "h2";
    t->client_source.on_expired = on_client_expired;
    t->client_http_source.alpn = "http/1.1";
    t->metrics_source.alpn = "http/1.1";
    t->metrics_source.checks_address = !flag_bool(c->flags, FLAG_ID_CLIENT_SKIP_SAN_VERIFICATION);
    c->server.member.client_tls = &t->client_source.factory;
    c->server.member.client_http_tls = &t->client_http_source.factory;
    c->server.member.metrics_tls = &t->metrics_source.factory;
}

enum server_tls_result server_tls_open_client(struct server_tls *t, struct env *env,
                                              struct config *c, struct buf *error)
{
    const struct flags *f = c->flags;
    struct auto_tls a = {.is_wanted = flag_bool(f, FLAG_ID_AUTO_TLS),
                         .kind = "client",
                         .urls = {&c->listen_client, &c->listen_client_http}};
    enum server_tls_result result = apply_auto_tls(env, c, &a, &t->client, error);
    if (result != SERVER_TLS_OK) {
        return result;
    }
    warn_plain(&t->client, &c->listen_client, false);
    warn_plain(&t->client, &c->listen_client_http, false);
    if (check_client_urls(t, c, error) != 0) {
        return SERVER_TLS_DISCOVERY_FAILED;
    }
    bool is_used = first_secure(&c->listen_client) != NULL ||
                   first_secure(&c->listen_client_http) != NULL ||
                   (first_secure(&c->listen_metrics) != NULL && !is_empty(&t->client));
    if (!is_empty(&t->client)) {
        log_files("starting with client TLS", &t->client, f);
    }
    if (is_used && open_client_context(t, c, error) != 0) {
        log_error("setting up serving from embedded etcd failed.",
                  LOG_STR("error", buf_cstr(error)));
        return SERVER_TLS_LISTENER_FAILED;
    }
    if (is_used) {
        make_client_sources(t, c);
    }
    t->has_open_peer_url = has_open_url(&c->listen_peer);
    check_separation(t);
    return SERVER_TLS_OK;
}

/* ---- lifecycle ---- */

static void files_free(struct server_tls_files *f)
{
    mem_free(f->own_cert);
    mem_free(f->own_key);
    *f = (struct server_tls_files){0};
}

void server_tls_close(struct server_tls *t)
{
    for (size_t i = 0; i < SERVER_TLS_CONTEXTS; i++) {
        tls_context_unref(t->contexts[i]);
        t->contexts[i] = NULL;
    }
    files_free(&t->client);
    files_free(&t->peer);
    cert_renewal_destroy(t->pki);
    t->pki = NULL;
}

bool server_tls_is_used(const struct server_tls *t)
{
    return t->contexts[CONTEXT_CLIENT] != NULL || t->contexts[CONTEXT_PEER] != NULL ||
           t->contexts[SERVER_TLS_STANDBY] != NULL;
}

/* ---- certificate rotation ---- */

const char *server_tls_context_name(const struct server_tls *t, size_t i)
{
    static const char *const own[SERVER_TLS_CONTEXTS] = {"client", "peer", "outgoing peer",
                                                         "standby"};
    return t->names != NULL ? t->names[i] : own[i];
}

void server_tls_reload(struct server_tls *t, bool is_forced)
{
    for (size_t i = 0; i < SERVER_TLS_CONTEXTS; i++) {
        struct buf error = BUF_INIT;
        const char *name = server_tls_context_name(t, i);
        bool is_changed = false;
        if (t->contexts[i] == NULL) {
            continue;
        }
        if (tls_context_reload(t->contexts[i], is_forced, &is_changed, &error) != 0) {
            log_error("failed to reload TLS files; keeping the current ones",
                      LOG_STR("endpoint", name), LOG_STR("error", buf_cstr(&error)));
        } else if (is_changed) {
            check_separation(t);
            log_info("reloaded TLS files; new connections use them", LOG_STR("endpoint", name));
        } else if (is_forced) {
            log_info("TLS files have not changed", LOG_STR("endpoint", name));
        }
        buf_deinit(&error);
    }
}

static void watch_begin(struct server_tls_watch *w)
{
    w->is_running = true;
    w->is_job_forced = w->is_forced;
    w->is_forced = false;
    w->env->exec->ops->submit(w->env->exec, ENV_THREAD_WORKER, &w->job);
}

static void watch_fire(struct env_timer *t)
{
    watch_begin(container_of(t, struct server_tls_watch, timer));
}

static void watch_run(struct env_job *job)
{
    struct server_tls_watch *w = container_of(job, struct server_tls_watch, job);
    if (w->tls->pki != NULL) {
        cert_renewal_run(w->tls->pki);
    }
    server_tls_reload(w->tls, w->is_job_forced);
}

static bool has_rejected_files(const struct server_tls *t)
{
    struct buf reason = BUF_INIT;
    bool is_rejected = false;
    for (size_t i = 0; !is_rejected && i < SERVER_TLS_CONTEXTS; i++) {
        is_rejected =
            t->contexts[i] != NULL && tls_context_is_reload_rejected(t->contexts[i], &reason);
    }
    buf_deinit(&reason);
    return is_rejected;
}

static void watch_done(struct env_job *job)
{
    struct server_tls_watch *w = container_of(job, struct server_tls_watch, job);
    w->is_running = false;
    if (w->tls->pki != NULL) {
        cert_renewal_publish(w->tls->pki, !has_rejected_files(w->tls));
    }
    if (w->is_stopped) {
        w->on_stopped(w->arg);
    } else {
        w->env->exec->ops->timer_start(w->env->exec, &w->timer,
                                       w->is_forced ? 0 : LIMIT_TLS_RELOAD_MS);
    }
}

void server_tls_watch_start(struct server_tls_watch *w, struct env *env, struct server_tls *t)
{
    *w = (struct server_tls_watch){.tls = t,
                                   .env = env,
                                   .timer.fire = watch_fire,
                                   .job = {.run = watch_run, .done = watch_done}};
    env->exec->ops->timer_start(env->exec, &w->timer, LIMIT_TLS_RELOAD_MS);
}

void server_tls_watch_trigger(struct server_tls_watch *w)
{
    w->is_forced = true;
    if (!w->is_running && !w->is_stopped) {
        w->env->exec->ops->timer_start(w->env->exec, &w->timer, 0);
    }
}

void server_tls_watch_stop(struct server_tls_watch *w, void (*on_stopped)(void *arg), void *arg)
{
    w->is_stopped = true;
    w->on_stopped = on_stopped;
    w->arg = arg;
    if (w->env != NULL && w->timer.is_active) {
        w->env->exec->ops->timer_stop(w->env->exec, &w->timer);
    }
    if (!w->is_running) {
        on_stopped(arg);
    }
}

static void on_joined(void *arg)
{
    (void)arg;
}

void server_tls_watch_join(struct server_tls_watch *w)
{
    server_tls_watch_stop(w, on_joined, NULL);
    while (w->is_running) {
        os_loop_run_for(w->env, 1);
    }
}
