/* SPDX-License-Identifier: Apache-2.0 */
#include "proxy/cluster.h"

#include "base/list.h"
#include "base/log.h"
#include "wire/kv.h"

enum { FIELD_MEMBERS = 2, FIELD_CLIENT_URLS = 4 };

struct retired {
    struct list_node node;
    struct client *client;
};

static int dial(const struct proxy_cluster *c, const struct strv *endpoints, struct client **out)
{
    struct slice *list = mem_alloc_array(endpoints->count + 1, sizeof(*list));
    for (size_t i = 0; i < endpoints->count; i++) {
        list[i] = slice_cstr(endpoints->items[i]);
    }
    struct client_conf conf = c->conf;
    conf.endpoints = list;
    conf.endpoint_count = endpoints->count;
    int err = client_create(&conf, out);
    mem_free(list);
    return err;
}

int cluster_dial(const struct proxy_cluster *c, struct client **out)
{
    return dial(c, &c->endpoints, out);
}

/* ---- endpoint auto-sync ---- */

static void sync_later(struct proxy_cluster *c)
{
    c->env->exec->ops->timer_start(c->env->exec, &c->sync, c->sync_interval_ms);
}

static void retired_free(struct retired *r)
{
    list_remove(&r->node);
    client_destroy(r->client);
    mem_free(r);
}

static void client_replace(struct proxy_cluster *c, struct client *new_client)
{
    struct retired *r = mem_zalloc(sizeof(*r));
    r->client = c->client;
    list_push_back(&c->retired, &r->node);
    c->client = new_client;
}

static void collect_client_urls(struct strv *urls, struct slice member)
{
    struct wire_scan s;
    for (wire_scan_init(&s, member); wire_scan_next(&s);) {
        if (s.field == FIELD_CLIENT_URLS && s.type == WIRE_LEN && urls->count < CLUSTER_URLS_MAX) {
            strv_add(urls, s.bytes);
        }
    }
}

static void set_endpoints(struct proxy_cluster *c, struct strv *urls)
{
    struct client *new_client;
    strv_sort(urls);
    if (urls->count == 0 || strv_equal(urls, &c->endpoints)) {
        return;
    }
    int err = dial(c, urls, &new_client);
    if (err != 0) {
        log_warn(
            "the endpoints that the cluster reported are unusable; keeping the current endpoints",
            LOG_STRS("endpoints", urls->items, urls->count), LOG_ERR(err));
        return;
    }
    log_info("endpoints have changed", LOG_STRS("endpoints", urls->items, urls->count));
    client_replace(c, new_client);
    strv_deinit(&c->endpoints);
    strv_copy(&c->endpoints, urls);
}

static void on_members(void *arg, struct slice msg)
{
    struct proxy_cluster *c = arg;
    struct strv urls = {0};
    struct wire_scan s;
    for (wire_scan_init(&s, msg); wire_scan_next(&s);) {
        if (s.field == FIELD_MEMBERS && s.type == WIRE_LEN) {
            collect_client_urls(&urls, s.bytes);
        }
    }
    if (s.err == 0) {
        set_endpoints(c, &urls);
    }
    strv_deinit(&urls);
}

static void on_synced(void *arg, const struct client_status *status)
{
    struct proxy_cluster *c = arg;
    if (status->code != GRPC_OK) {
        log_warn("failed to fetch the endpoints from the cluster",
                 LOG_SLICE("error", status->text));
    }
    sync_later(c);
}

static void on_sync(struct env_timer *t)
{
    struct proxy_cluster *c = container_of(t, struct proxy_cluster, sync);
    LIST_FOREACH (&c->retired, n) {
        struct retired *r = LIST_ENTRY(n, struct retired, node);
        if (client_is_idle(r->client)) {
            retired_free(r);
        }
    }
    struct client_call_options o = {.method = "/etcdserverpb.Cluster/MemberList",
                                    .is_read = true,
                                    .timeout_ms = CLUSTER_SYNC_TIMEOUT_MS,
                                    .on_message = on_members,
                                    .on_done = on_synced,
                                    .arg = c};
    if (client_call_start(c->client, &o) == NULL) {
        sync_later(c);
    }
}

/* ---- lifecycle ---- */

int cluster_open(struct proxy_cluster *c, const struct client_conf *conf, uint64_t sync_interval_ms)
{
    c->env = conf->env;
    c->conf = *conf;
    c->sync_interval_ms = sync_interval_ms;
    c->sync.fire = on_sync;
    list_init(&c->retired);
    for (size_t i = 0; i < conf->endpoint_count; i++) {
        strv_add(&c->endpoints, conf->endpoints[i]);
    }
    int err = cluster_dial(c, &c->client);
    if (err != 0) {
        strv_deinit(&c->endpoints);
    } else if (sync_interval_ms > 0) {
        sync_later(c);
    }
    return err;
}

void cluster_close(struct proxy_cluster *c)
{
    c->env->exec->ops->timer_stop(c->env->exec, &c->sync);
    LIST_FOREACH (&c->retired, n) {
        retired_free(LIST_ENTRY(n, struct retired, node));
    }
    client_destroy(c->client);
    strv_deinit(&c->endpoints);
}
