/* SPDX-License-Identifier: Apache-2.0 */
#include "peer/access.h"

#include <string.h>

#include "base/log.h"
#include "base/url.h"
#include "env/env.h"

/* Rejections are rate-limited, because a rejected member keeps polling every few seconds. */
enum { REJECTION_LINES_PER_CLIENT = 5, REJECTION_LINES = 50 };

void peer_access_init(struct peer_access *a, struct env *env, bool allows_insecure,
                      void (*member_urls)(void *arg, struct strv *out), void *arg)
{
    *a = (struct peer_access){
        .env = env,
        .allows_insecure = allows_insecure,
        .member_urls = member_urls,
        .arg = arg,
        .rejections = {.client_max = REJECTION_LINES_PER_CLIENT, .total_max = REJECTION_LINES},
    };
}

static bool is_loopback(const char *peer)
{
    return strncmp(peer, "127.", 4) == 0 || strncmp(peer, "[::1]", 5) == 0;
}

static bool has_member_host(const struct peer_access *a, const struct net_http_req *req)
{
    struct strv urls = {0};
    struct buf address = BUF_INIT;
    bool is_found = false;
    a->member_urls(a->arg, &urls);
    for (size_t i = 0; !is_found && i < urls.count; i++) {
        buf_clear(&address);
        url_net_address(urls.items[i], &address);
        is_found = net_http_peer_is_valid_for(req, buf_cstr(&address));
    }
    buf_deinit(&address);
    strv_deinit(&urls);
    return is_found;
}

/* Returns the reason for rejecting the request, or NULL for a member. */
static const char *rejection_of(const struct peer_access *a, const struct net_http_req *req)
{
    if (!net_http_is_tls(req) && (a->allows_insecure || is_loopback(net_http_peer(req)))) {
        return NULL;
    }
    if (!net_http_is_verified(req)) {
        return "this endpoint is only for members and requires peer TLS with a client certificate";
    }
    if (net_http_peer_may_be_client(req) && !has_member_host(a, req)) {
        return "this endpoint is only for members: clients share the peer CA, and the certificate "
               "is not valid for any member's peer host. Use a separate peer CA, or set "
               "--peer-cert-allowed-cn";
    }
    return NULL;
}

bool peer_access_is_verified_member(const struct peer_access *a, const struct net_http_req *req)
{
    return net_http_is_verified(req) && rejection_of(a, req) == NULL;
}

static void log_suppressed(void *arg, const char *client, uint64_t lines)
{
    (void)arg;
    log_warn("suppressed log lines about rejected peer requests", LOG_STR("remote-host", client),
             LOG_U64("requests", lines));
}

bool peer_access_may_log(struct peer_access *a, const struct net_http_req *req, const char *reason)
{
    if (!log_limit_admit(&a->rejections, net_http_peer(req), slice_cstr(reason), 1,
                         env_mono_ms(a->env))) {
        return false;
    }
    log_limit_report(&a->rejections, log_suppressed, NULL);
    return true;
}

bool peer_access_check(struct peer_access *a, struct net_http_req *req)
{
    static const struct net_http_header headers[] = {
        {"Content-Type", SLICE_LIT("text/plain; charset=utf-8")},
        {"X-Content-Type-Options", SLICE_LIT("nosniff")},
    };
    const char *reason = rejection_of(a, req);
    if (reason == NULL) {
        return true;
    }
    struct buf text = BUF_INIT;
    if (peer_access_may_log(a, req, "")) {
        buf_append_slice(&text, net_http_path(req));
        log_warn("rejected a request for a member-only endpoint", LOG_STR("path", buf_cstr(&text)),
                 LOG_STR("remote-addr", net_http_peer(req)),
                 LOG_STR("certificate", net_http_peer_common_name(req)), LOG_STR("reason", reason));
        buf_clear(&text);
    }
    buf_printf(&text, "%s\n", reason);
    net_http_respond(req, 403, headers, ARRAY_LEN(headers), buf_slice(&text));
    buf_deinit(&text);
    return false;
}

void peer_access_log_transfer(const struct net_http_req *req)
{
    struct buf path = BUF_INIT;
    buf_append_slice(&path, net_http_path(req));
    log_info("accepted a data transfer request on the peer port", LOG_STR("path", buf_cstr(&path)),
             LOG_STR("remote-addr", net_http_peer(req)),
             LOG_STR("certificate", net_http_peer_common_name(req)));
    buf_deinit(&path);
}
