/* SPDX-License-Identifier: Apache-2.0
 *
 * TLS setup for a client. See dial_tls.h.
 */
#include "client/dial_tls.h"

#include "client/endpoint.h"

static int open_context(struct client_tls *t, struct env *env, const struct client_tls_options *o,
                        struct buf *error)
{
    struct tls_config conf = {.side = TLS_CLIENT,
                              .cert_file = o->cert,
                              .key_file = o->key,
                              .ca_file = o->ca,
                              .server_name = o->server_name,
                              .skips_verify = o->skips_verify};
    if (t->context != NULL) {
        return 0;
    }
    if ((o->cert[0] == '\0') != (o->key[0] == '\0')) {
        buf_printf(error, "KeyFile and CertFile must both be present[key: %s, cert: %s]", o->key,
                   o->cert);
        return ERR_INVALID;
    }
    int err = tls_context_create(env, &conf, &t->context, error);
    if (err == 0) {
        net_tls_profile_init(&t->profile, t->context);
        t->profile.alpn = "h2";
    }
    return err;
}

int client_tls_open(struct client_tls *t, struct env *env, const struct client_tls_options *o,
                    const struct net_tls_factory **out, struct buf *error)
{
    bool has_files =
        o->cert[0] != '\0' || o->key[0] != '\0' || o->ca[0] != '\0' || o->server_name[0] != '\0';
    bool is_wanted = has_files || !o->is_insecure || o->skips_verify;
    struct client_endpoint e = {.tls = CLIENT_TLS_OPTIONAL};
    if (client_endpoint_parse(o->endpoint, &e) == 0) {
        is_wanted = e.tls == CLIENT_TLS_REQUIRED || (is_wanted && e.tls == CLIENT_TLS_OPTIONAL);
    }
    client_endpoint_deinit(&e);
    int err = is_wanted || has_files ? open_context(t, env, o, error) : 0;
    *out = err == 0 && is_wanted ? &t->profile.factory : NULL;
    return err;
}

void client_tls_close(struct client_tls *t)
{
    tls_context_unref(t->context);
    t->context = NULL;
}
