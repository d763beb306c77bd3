/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/peer_port.h"

#include <string.h>

#include "membership/peer_body.h"
#include "net/http_request.h"

enum { PROBE_TIMEOUT_MS = 1000, HTTP_OK = 200 };

struct probe {
    struct ctl *c;
    const char *url; /* the probed peer URL */
    struct buf own;  /* client URLs of the member with that peer URL */
    struct buf all;  /* client URLs of all members */
    bool is_done;
};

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

static void on_response(void *arg, const struct net_response *response)
{
    struct probe *p = arg;
    struct membership list;
    if (response->err == 0 && response->status == HTTP_OK &&
        member_list_parse(response->body, &list) == 0) {
        for (size_t i = 0; i < list.count; i++) {
            const struct member *m = &list.members[i];
            append_client_urls(m, &p->all);
            if (strv_contains(&m->peer_urls, p->url)) {
                append_client_urls(m, &p->own);
            }
        }
        membership_deinit(&list);
    }
    p->is_done = true;
    p->c->runner.stop(p->c->runner.arg);
}

/* Requests /members from p->url and fills p->own and p->all. */
static void probe_run(struct probe *p, bool is_tls)
{
    struct ctl *c = p->c;
    /* In the arena, because a connection that is still closing refers to it. */
    struct net_tls_profile *http1 = arena_alloc(&c->cli->arena, sizeof(*http1));
    net_tls_profile_init(http1, c->tls.context);
    http1->alpn = "http/1.1";
    struct strv urls = {0};
    strv_add(&urls, slice_cstr(p->url));
    (void)net_request_start(&(struct net_request){.env = c->env,
                                                  .tls = is_tls ? &http1->factory : NULL,
                                                  .urls = &urls,
                                                  .method = "GET",
                                                  .path = "/members",
                                                  .url_timeout_ms = PROBE_TIMEOUT_MS,
                                                  .on_response = on_response,
                                                  .arg = p});
    while (!p->is_done) {
        c->runner.run(c->runner.arg);
    }
    strv_deinit(&urls);
}

const char *ctl_peer_port_probe(struct ctl *c, const char *addr, const struct net_tls_factory *tls)
{
    if (tls != NULL && tls != &c->tls.profile.factory) {
        return NULL; /* make-mirror's destination, which has its own certificates */
    }
    struct buf url = BUF_INIT;
    buf_printf(&url, "%s://%s", tls != NULL ? "https" : "http", addr);
    struct probe p = {.c = c, .url = buf_cstr(&url), .own = BUF_INIT, .all = BUF_INIT};
    probe_run(&p, tls != NULL);
    struct buf *found = p.own.len > 0 ? &p.own : &p.all;
    const char *result = found->len > 0 ? ctl_cstr(c, buf_slice(found)) : NULL;
    buf_deinit(&p.own);
    buf_deinit(&p.all);
    buf_deinit(&url);
    return result;
}

void ctl_peer_port_client_urls(struct ctl *c, const char *peer_url, struct strv *out)
{
    struct probe p = {.c = c, .url = peer_url, .own = BUF_INIT, .all = BUF_INIT};
    /* Without a TLS context, a request to an https URL fails. */
    probe_run(&p, c->tls.context != NULL);
    if (p.own.len > 0) {
        strv_split(out, buf_cstr(&p.own), ',');
    }
    buf_deinit(&p.own);
    buf_deinit(&p.all);
}
