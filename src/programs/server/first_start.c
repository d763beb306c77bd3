/* SPDX-License-Identifier: Apache-2.0
 *
 * Queries the other members before a first start without --join, as etcd does. Sends the HTTP
 * requests of membership/cluster_query.h, one at a time.
 */
#include "os/os.h"
#include "net/http_request.h"
#include "schema/compat_pin.h"
#include "server/internal.h"
#include "server/run.h"

struct query_client {
    struct env *env;
    const struct net_tls_factory *tls;
    struct cluster_query *query;
};

static void request_next(struct query_client *c);

static void on_response(void *arg, const struct net_response *response)
{
    struct query_client *c = arg;
    struct cluster_query_response reply = {
        .err = response->err == 0 && response->status != 200 ? ERR_NOT_FOUND : response->err,
        .cluster_id = response->cluster_id,
        .body = response->body,
    };
    cluster_query_on_response(c->query, &reply);
    request_next(c);
}

static void request_next(struct query_client *c)
{
    struct cluster_query_request jq;
    if (!cluster_query_next_request(c->query, &jq)) {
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

static int run_requests(struct query_client *c, struct cluster_query_result *out, struct buf *error)
{
    struct cluster_query_request first;
    if (cluster_query_next_request(c->query, &first)) {
        request_next(c);
        os_loop_run(c->env);
    }
    return cluster_query_finish(c->query, out, error);
}

static int cluster_query_run(struct env *env, const struct config *config, bool is_etcd,
                             struct cluster_query_result *out, struct buf *error)
{
    const struct driver_config *dc = &config->server.member.driver;
    struct server_resolver resolver;
    server_resolver_init(&resolver, env);
    struct cluster_query_options opts = {
        .initial_cluster = dc->initial_cluster,
        .token = dc->initial_cluster_token,
        .name = dc->name,
        .advertised = &config->advertise_peer_urls,
        .resolver = &resolver.base,
        .is_existing = dc->is_existing_cluster,
        .has_discovery = config->discovery_endpoints.count > 0,
        .rejects_other_clusters = !is_etcd,
        .max_learners = dc->max_learners,
        .request_timeout_ms = (uint32_t)config->server.member.service.request_timeout_ms,
    };
    struct query_client c = {.env = env, .tls = config->server.member.peer_dial_tls};
    int err = cluster_query_create(&opts, &c.query, error);
    if (err == 0) {
        err = run_requests(&c, out, error);
        cluster_query_destroy(c.query);
    }
    return err;
}

int server_first_start(struct server_run *r, struct buf *error)
{
    struct node_config *member = &r->config.server.member;
    struct driver_config *dc = &member->driver;
    bool is_alone = !dc->is_existing_cluster && strchr(dc->initial_cluster, ',') == NULL;
    member->has_initial_corrupt_check = false; /* a new member has no data to compare */
    if (is_alone || member->has_join_list) {
        return 0;
    }
    int err = cluster_query_run(r->env, &r->config, r->is_etcd, &r->queried, error);
    if (err != 0 || !dc->is_existing_cluster) {
        return err;
    }
    dc->existing = &r->queried.remotes;
    dc->existing_cluster_id = r->queried.cluster_id;
    dc->new_compat_version = r->queried.compat_version;
    return compat_pin_check(dc->pin, r->queried.cluster_version, "the cluster", error);
}
