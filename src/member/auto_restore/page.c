/* SPDX-License-Identifier: Apache-2.0
 *
 * auto_restore/page: the endpoints of a machine while it restores.  /cairn/restore is for members
 * only (peer/access.h).
 */
#include <string.h>

#include "auto_restore/internal.h"
#include "grpc/status.h"
#include "membership/initial.h"

enum { CONNECTIONS_MAX = 256 };

static void answer(struct net_http_req *req, int status, const char *type, struct slice body)
{
    const struct net_http_header headers[] = {{"Content-Type", slice_cstr(type)}};
    net_http_respond(req, status, headers, 1, body);
}

static void add_urls(struct strs *out, const struct strs *urls)
{
    for (size_t i = 0; i < urls->count; i++) {
        strs_add(out, slice_cstr(urls->items[i]));
    }
}

/* The members of --initial-cluster and, once the backup has been read, those of the backup. */
static void member_urls(void *arg, struct strs *out)
{
    const struct revive *v = arg;
    struct initial_cluster ic = {0};
    struct buf ignored = BUF_INIT;
    if (initial_cluster_parse(v->member->initial_cluster, &ic, &ignored) == 0) {
        for (size_t i = 0; i < ic.count; i++) {
            add_urls(out, &ic.items[i].urls);
        }
    }
    for (size_t i = 0; i < v->other_count; i++) {
        add_urls(out, &v->others[i].urls);
    }
    initial_cluster_deinit(&ic);
    buf_deinit(&ignored);
}

static void on_restore(void *arg, struct net_http_req *req)
{
    struct revive *v = arg;
    struct buf out = BUF_INIT;
    struct rollcall_page page = {.name = slice_cstr(v->member->name)};
    if (!peer_access_check(&v->access, req)) {
        return;
    }
    if (v->is_made) {
        page = v->page;
    }
    page.done = v->done;
    page.of = v->of;
    rollcall_page_write(&page, &out);
    answer(req, 200, "text/plain; charset=utf-8", buf_slice(&out));
    buf_deinit(&out);
}

static void on_live(void *arg, struct net_http_req *req)
{
    (void)arg;
    answer(req, 200, "text/plain; charset=utf-8", SLICE_LIT("ok\n"));
}

static void on_ready(void *arg, struct net_http_req *req)
{
    struct revive *v = arg;
    struct buf out = BUF_INIT;
    buf_printf(&out, "[-]restore failed: %s\n", buf_cstr(&v->status));
    answer(req, 503, "text/plain; charset=utf-8", buf_slice(&out));
    buf_deinit(&out);
}

static void on_health(void *arg, struct net_http_req *req)
{
    (void)arg;
    answer(req, 503, "application/json",
           SLICE_LIT("{\"health\":\"false\",\"reason\":\"RESTORING\"}"));
}

/* Clients try again, or elsewhere.  The first thing that is waited for; /readyz has all. */
static void on_call(void *arg, struct grpc_error *e)
{
    struct revive *v = arg;
    const char *status = buf_cstr(&v->status);
    grpc_error_set(e, GRPC_UNAVAILABLE, "cairn: this member comes back from the backup: %.*s",
                   (int)strcspn(status, ";"), status);
}

int revive_open(struct revive *v)
{
    char text[DRIVER_TEXT_BYTES] = "";
    v->grpc = grpc_server_create(
        v->env, &(struct grpc_server_options){.say_unknown = on_call, .say_arg = v});
    const struct net_server_options o = {
        .env = v->env, .grpc = v->grpc, .share = {.connections_max = CONNECTIONS_MAX}};
    const struct net_http_handler checks[REVIVE_CHECKS] = {
        {.prefix = "/livez", .is_whole = true, .on_request = on_live, .arg = v},
        {.prefix = "/readyz", .is_whole = true, .on_request = on_ready, .arg = v},
        {.prefix = "/health", .is_whole = true, .on_request = on_health, .arg = v}};
    v->peer_page = (struct net_http_handler){
        .prefix = "/cairn/restore", .is_whole = true, .on_request = on_restore, .arg = v};
    peer_access_init(&v->access, v->env, v->o.config->has_plain_pages, member_urls, v);
    memcpy(v->checks, checks, sizeof(checks));
    v->net = net_server_create(&o);
    int err =
        assembly_listen_early(v->o.config, v->net, &v->peer_page, v->checks, REVIVE_CHECKS, text);
    if (err != 0) {
        buf_append_cstr(v->why, text);
    }
    return err;
}

static void on_stopped(void *arg)
{
    struct revive *v = arg;
    v->is_net_stopped = true;
    revive_wake(v);
}

void revive_close(struct revive *v)
{
    if (v->net != NULL) {
        net_server_stop(v->net, 0, on_stopped, v);
        while (!v->is_net_stopped) {
            revive_wait(v);
        }
        net_server_destroy(v->net);
        grpc_server_destroy(v->grpc);
        v->net = NULL;
        revive_pause(v, 1); /* the listeners close in the loop */
    }
}
