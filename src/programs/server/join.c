/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends the HTTP requests of membership/join.h, one at a time.
 */
#include "server/join.h"

#include "base/log.h"
#include "os/os.h"
#include "net/http_request.h"
#include "server/internal.h"

struct join_client {
    struct env *env;
    const struct net_tls_factory *tls;
    struct join *join;
};

static void request_next(struct join_client *c);

static void on_response(void *arg, const struct net_response *response)
{
    struct join_client *c = arg;
    struct join_response reply = {
        .err = response->err == 0 && response->status != 200 ? ERR_NOT_FOUND : response->err,
        .cluster_id = response->cluster_id,
        .body = response->body,
    };
    join_on_response(c->join, &reply);
    request_next(c);
}

static void request_next(struct join_client *c)
{
    struct join_request jq;
    if (!join_next_request(c->join, &jq)) {
        os_loop_stop(c->env);
        return;
    }
    struct strv url = {NULL, 0};
    strv_add(&url, slice_cstr(jq.url));
    struct net_request q = {
        .env = c->env,
        .tls = c->tls,
        .urls = &url,
        .method = "GET",
        .path = jq.path,
        .url_timeout_ms = jq.timeout_ms,
        .accepts_any_status = true,
        .on_response = on_response,
        .arg = c,
    };
    (void)net_request_start(&q);
    strv_deinit(&url);
}

static int run_requests(struct join_client *c, struct join_result *out, struct buf *error)
{
    struct join_request first;
    if (join_next_request(c->join, &first)) {
        request_next(c);
        os_loop_run(c->env);
    }
    return join_finish(c->join, out, error);
}

int server_join(struct env *env, const struct config *config, bool is_etcd, struct join_result *out,
                struct buf *error)
{
    const struct driver_config *dc = &config->server.member.driver;
    struct server_resolver resolver;
    server_resolver_init(&resolver, env);
    struct join_options opts = {
        .initial_cluster = dc->initial_cluster,
        .token = dc->initial_cluster_token,
        .name = dc->name,
        .advertised = &config->advertise_peer_urls,
        .resolver = &resolver.base,
        .is_existing = dc->is_join,
        .has_discovery = config->discovery_endpoints.count > 0,
        .rejects_other_clusters = !is_etcd,
        .max_learners = dc->max_learners,
        .request_timeout_ms = (uint32_t)config->server.member.service.request_timeout_ms,
    };
    struct join_client c = {.env = env, .tls = config->server.member.peer_dial_tls};
    int err = join_create(&opts, &c.join, error);
    if (err == 0) {
        err = run_requests(&c, out, error);
        join_destroy(c.join);
    }
    return err;
}
