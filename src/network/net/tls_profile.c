/* SPDX-License-Identifier: Apache-2.0
 *
 * Adapts tls/conn.h to the net_tls interface and logs rejected handshakes.
 */
#include "net/tls_profile.h"

#include "base/err.h"
#include "base/log.h"

struct profile_conn {
    struct net_tls base;
    const struct net_tls_profile *profile;
    struct tls_conn *conn;
    char *peer;
    bool is_rejected;
    bool admitted_clients; /* profile->admits_clients when the connection was accepted */
};

static struct profile_conn *conn_of(const struct net_tls *t)
{
    return container_of((struct net_tls *)(uintptr_t)t, struct profile_conn, base);
}

static void reject(struct net_tls *t, const char *reason)
{
    struct profile_conn *s = conn_of(t);
    if (s->is_rejected) {
        return;
    }
    s->is_rejected = true;
    if (s->profile->on_expired != NULL && tls_conn_peer_has_expired(s->conn)) {
        s->profile->on_expired(s->peer);
    }
    struct buf ips = BUF_INIT, dns = BUF_INIT;
    const char *msg = s->profile->is_peer ? "rejected connection on peer endpoint"
                                          : "rejected connection on client endpoint";
    if (tls_conn_peer_names(s->conn, &ips, &dns)) {
        log_warn(msg, LOG_STR("remote-addr", s->peer),
                 LOG_STR("server-name", tls_conn_server_name(s->conn)),
                 LOG_JSON("ip-addresses", buf_cstr(&ips)), LOG_JSON("dns-names", buf_cstr(&dns)),
                 LOG_STR("error", reason));
    } else {
        log_warn(msg, LOG_STR("remote-addr", s->peer),
                 LOG_STR("server-name", tls_conn_server_name(s->conn)), LOG_STR("error", reason));
    }
    buf_deinit(&ips);
    buf_deinit(&dns);
}

static int feed(struct net_tls *t, struct slice bytes, struct buf *in, struct buf *out)
{
    return tls_conn_feed(conn_of(t)->conn, bytes, in, out);
}

static int encrypt_parts(struct net_tls *t, const struct slice *parts, size_t count,
                         struct buf *out)
{
    return tls_conn_encrypt(conn_of(t)->conn, parts, count, out);
}

static void shut_down(struct net_tls *t, struct buf *out)
{
    tls_conn_shutdown(conn_of(t)->conn, out);
}

static bool is_ready(const struct net_tls *t)
{
    return tls_conn_is_ready(conn_of(t)->conn);
}

static const char *alpn(const struct net_tls *t)
{
    return tls_conn_alpn(conn_of(t)->conn);
}

static const char *common_name(const struct net_tls *t)
{
    return tls_conn_common_name(conn_of(t)->conn);
}

static bool is_verified(const struct net_tls *t)
{
    return tls_conn_is_verified(conn_of(t)->conn);
}

/* A connection outlives the CAs that verified it, so the earlier value counts as well. */
static bool may_be_client(const struct net_tls *t)
{
    return conn_of(t)->admitted_clients || conn_of(t)->profile->admits_clients;
}

static bool is_valid_for(const struct net_tls *t, const char *address)
{
    return tls_conn_peer_is_valid_for(conn_of(t)->conn, address);
}

static int64_t peer_cert_expiry_s(const struct net_tls *t)
{
    return tls_conn_peer_cert_expiry_s(conn_of(t)->conn);
}

static const char *error_text(const struct net_tls *t)
{
    return tls_conn_error(conn_of(t)->conn);
}

static bool needs_dns_check(const struct net_tls *t, const char **host, struct strv *names)
{
    return tls_conn_needs_dns_check(conn_of(t)->conn, host, names);
}

static void dns_check_done(struct net_tls *t, bool is_match)
{
    tls_conn_dns_check_done(conn_of(t)->conn, is_match);
}

static void destroy(struct net_tls *t)
{
    struct profile_conn *s = conn_of(t);
    tls_conn_destroy(s->conn);
    mem_free(s->peer);
    mem_free(s);
}

static const struct net_tls_ops ops = {
    .feed = feed,
    .encrypt = encrypt_parts,
    .shutdown = shut_down,
    .is_ready = is_ready,
    .alpn = alpn,
    .peer_common_name = common_name,
    .is_verified = is_verified,
    .may_be_client = may_be_client,
    .is_valid_for = is_valid_for,
    .peer_cert_expiry_s = peer_cert_expiry_s,
    .error_text = error_text,
    .reject = reject,
    .needs_dns_check = needs_dns_check,
    .dns_check_done = dns_check_done,
    .destroy = destroy,
};

static struct net_tls *create(void *arg, const char *peer)
{
    const struct net_tls_profile *profile = arg;
    struct profile_conn *s = mem_zalloc(sizeof(*s));
    struct tls_conn_options o = {
        .peer = peer, .alpn = profile->alpn, .checks_address = profile->checks_address};
    s->base.ops = &ops;
    s->profile = profile;
    s->admitted_clients = profile->admits_clients;
    s->peer = mem_strdup(peer);
    s->conn = tls_conn_create(profile->context, &o);
    return &s->base;
}

void net_tls_profile_init(struct net_tls_profile *s, struct tls_context *context)
{
    *s = (struct net_tls_profile){.context = context};
    s->factory = (struct net_tls_factory){create, s};
}
