/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/peer_port.h"

#include <string.h>

#include "membership/peer_body.h"

enum { PROBE_TIMEOUT_MS = 1000, HTTP_OK = 200 };

const char *ctl_http_url(struct ctl *c, const char *addr, bool is_tls)
{
    bool is_unix = strncmp(addr, "unix:", 5) == 0;
    return ctl_format(c, "%s%s://%s", is_unix ? "unix" : "http", is_tls ? "s" : "",
                      is_unix ? addr + 5 : addr);
}

struct net_response ctl_http_get(struct ctl *c, const char *url, const char *path,
                                 uint64_t timeout_ms)
{
    struct net_tls_profile *http1 = &c->http1;
    net_tls_profile_init(http1, c->tls.context);
    http1->alpn = "http/1.1";
    const struct net_request request = {.env = c->env,
                                        .tls = c->tls.context != NULL ? &http1->factory : NULL,
                                        .method = "GET",
                                        .path = path,
                                        .accepts_any_status = true,
                                        .url_timeout_ms = timeout_ms};
    const struct env_wait wait = {
        .run = c->runner.run, .stop = c->runner.stop, .arg = c->runner.arg};
    struct net_response response = net_request_run(request, url, wait, &c->cli->arena);
    return response.err == 0 ? response : (struct net_response){.err = response.err};
}

/* The URLs are printed in a command that the user may paste into a shell. */
static bool is_safe_url(const char *url)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:/[]%";
    return url[strspn(url, allowed)] == '\0';
}

static void append_client_urls(const struct member *m, struct buf *list)
{
    for (size_t i = 0; i < m->client_urls.count; i++) {
        if (is_safe_url(m->client_urls.items[i])) {
            buf_printf(list, "%s%s", list->len > 0 ? "," : "", m->client_urls.items[i]);
        }
    }
}

/* Appends the client URLs of the member at `peer_url` to `own`, and those of all members to `all`. */
static void client_urls_fetch(struct ctl *c, const char *peer_url, struct buf *own, struct buf *all)
{
    const struct net_response response = ctl_http_get(c, peer_url, "/members", PROBE_TIMEOUT_MS);
    struct membership list;
    if (response.status == HTTP_OK && member_list_parse(response.body, &list) == 0) {
        for (size_t i = 0; i < list.count; i++) {
            append_client_urls(&list.members[i], all);
            if (strv_contains(&list.members[i].peer_urls, peer_url)) {
                append_client_urls(&list.members[i], own);
            }
        }
        membership_deinit(&list);
    }
}

const char *ctl_peer_port_probe(struct ctl *c, const char *addr, const struct net_tls_factory *tls)
{
    if (tls != NULL && tls != &c->tls.profile.factory) {
        return NULL; /* make-mirror's destination, which has its own certificates */
    }
    struct buf own = BUF_INIT, all = BUF_INIT;
    client_urls_fetch(c, ctl_http_url(c, addr, tls != NULL), &own, &all);
    struct buf *found = own.len > 0 ? &own : &all;
    const char *result = found->len > 0 ? ctl_cstr(c, buf_slice(found)) : NULL;
    buf_deinit(&own);
    buf_deinit(&all);
    return result;
}

void ctl_peer_port_client_urls(struct ctl *c, const char *peer_url, struct strv *out)
{
    struct buf own = BUF_INIT, all = BUF_INIT;
    client_urls_fetch(c, peer_url, &own, &all);
    if (own.len > 0) {
        strv_split(out, buf_cstr(&own), ',');
    }
    buf_deinit(&own);
    buf_deinit(&all);
}
