/* SPDX-License-Identifier: Apache-2.0 */
#include "base/log.h"
#include "cmd/proxy/cmd_discovery.h"
#include "os/os.h"
#include "net/http_client.h"
#include "net/tls_profile.h"

enum { DIAL_MS = 5000 };

/* ---- lookup ---- */

static void on_srv_record(void *arg, bool is_secure, const struct os_srv *srv)
{
    struct proxy_discovered *f = arg;
    struct buf url = BUF_INIT;
    buf_append_cstr(&url, is_secure ? "https://" : "http://");
    size_t host_at = url.len;
    buf_printf(&url, "%s:%u", srv->target, srv->port);
    strv_add(&f->urls, buf_slice(&url));
    proxy_targets_add(&f->targets, slice_skip(buf_slice(&url), host_at), srv->priority,
                      srv->weight);
    buf_deinit(&url);
}

/* ---- validation ---- */

struct dial {
    struct proxy_program *program;
    struct net_http_client *client;
    bool is_up;
    struct buf error;
};

static void on_up(void *arg)
{
    struct dial *d = arg;
    d->is_up = true;
    os_loop_stop(d->program->env);
}

static void on_down(void *arg, int err)
{
    struct dial *d = arg;
    const char *tls = net_http_client_tls_error(d->client);
    buf_append_cstr(&d->error, tls[0] != 0 ? tls : err_text(err));
    os_loop_stop(d->program->env);
}

/* Attempts one TLS handshake. On failure, appends the reason to `error`. */
static bool verify_tls(struct proxy_program *p, const char *addr, const struct net_tls_factory *tls,
                       struct buf *error)
{
    static const struct net_http_client_events events = {.on_up = on_up, .on_down = on_down};
    struct dial d = {.program = p, .error = BUF_INIT};
    int err = net_http_client_open(&(struct net_http_client_options){.env = p->env,
                                                                     .addr = addr,
                                                                     .tls = tls,
                                                                     .connect_timeout_ms = DIAL_MS,
                                                                     .events = &events,
                                                                     .arg = &d},
                                   &d.client);
    if (err == 0) {
        os_loop_run(p->env);
        net_http_client_destroy(d.client);
    } else {
        buf_append_cstr(&d.error, err_text(err));
    }
    if (!d.is_up) {
        buf_printf(error, "failed to dial (dial tcp %s: %s)", addr, buf_cstr(&d.error));
    }
    buf_deinit(&d.error);
    return d.is_up;
}

/* Copies the endpoints that pass TLS verification to `verified`, and describes the others in
 * `error`. */
static void filter_verified(struct proxy_program *p, const struct proxy_discovered *found,
                            const struct net_tls_factory *tls, struct proxy_discovered *verified,
                            struct buf *error)
{
    for (size_t i = 0; i < found->urls.count; i++) {
        const struct proxy_target *t = &found->targets.items[i];
        const char *url = found->urls.items[i];
        struct buf reason = BUF_INIT;
        if (strncmp(url, "https:", 6) != 0) {
            buf_append_cstr(&reason, "is insecure");
        } else if (verify_tls(p, t->addr, tls, &reason)) {
            strv_add(&verified->urls, slice_cstr(url));
            proxy_targets_add(&verified->targets, slice_cstr(t->addr), t->priority, t->weight);
        }
        if (reason.len > 0) {
            buf_printf(error, "%s\"%s\" %s", error->len > 0 ? "," : "", url, buf_cstr(&reason));
        }
        buf_deinit(&reason);
    }
}

static void log_found(enum log_level level, const char *msg, const char *domain,
                      const struct proxy_discovered *f, struct buf *error)
{
    if (error == NULL) {
        log_at_(level, NULL, msg, LOG_STR("srv-server", domain),
                LOG_STRS("endpoints", f->urls.items, f->urls.count));
    } else {
        log_at_(level, NULL, msg, LOG_STR("srv-server", domain),
                LOG_STRS("endpoints", f->urls.items, f->urls.count),
                LOG_STR("error", buf_cstr(error)));
    }
}

static void validate(struct proxy_program *p, const char *domain, const char *ca,
                     struct proxy_discovered *f)
{
    struct tls_config conf = {.side = TLS_CLIENT, .ca_file = ca, .server_name = domain};
    struct tls_context *context = NULL;
    struct net_tls_profile source;
    struct proxy_discovered verified = {0};
    struct buf error = BUF_INIT;
    log_found(LOG_INFO, "validating discovered SRV endpoints", domain, f, NULL);
    if (tls_context_create(p->env, &conf, &context, &error) == 0) {
        net_tls_profile_init(&source, context);
        filter_verified(p, f, &source.factory, &verified, &error);
    }
    if (error.len > 0) {
        log_found(LOG_WARN, "failed to validate discovered endpoints", domain, &verified, &error);
    } else {
        log_found(LOG_INFO, "using validated discovered SRV endpoints", domain, &verified, NULL);
    }
    os_loop_run_for(p->env, 0); /* let the loop free the connections */
    tls_context_unref(context);
    buf_deinit(&error);
    proxy_discovered_deinit(f);
    *f = verified;
}

/* ---- public functions ---- */

int proxy_discover(struct proxy_program *p, const char *ca, struct proxy_discovered *out)
{
    const char *domain = proxy_flag_text(p, "discovery-srv");
    struct buf error = BUF_INIT;
    if (domain[0] == 0) {
        return 0;
    }
    int rc = 0;
    if (!os_lookup_clients(domain, proxy_flag_text(p, "discovery-srv-name"), on_srv_record, out,
                           &error)) {
        rc = PROXY_RC_ERROR;
        buf_printf(&p->cli->err, "dns lookup errors: %s\n", buf_cstr(&error));
    } else {
        log_found(LOG_INFO, "discovered cluster from SRV", domain, out, NULL);
        if (!cli_bool(p->cli, "insecure-discovery")) {
            validate(p, domain, ca, out);
        }
    }
    buf_deinit(&error);
    return rc;
}

void proxy_discovered_deinit(struct proxy_discovered *f)
{
    strv_deinit(&f->urls);
    proxy_targets_deinit(&f->targets);
}
