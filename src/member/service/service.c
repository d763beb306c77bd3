/* SPDX-License-Identifier: Apache-2.0 */
#include "service/service.h"

#include "base/pool.h"
#include "service/internal.h"
#include "service/lease_forward.h"
#include "service/lease_list.h"

struct service *service_create(const struct service_options *opts)
{
    struct service *s = mem_zalloc(sizeof(*s));
    s->o = *opts;
    s->pool = pool_create();
    s->driver = opts->driver;
    s->core = driver_core(opts->driver);
    list_init(&s->promotions);
    list_init(&s->lease_forwards);
    list_init(&s->health_watches);
    list_init(&s->standby_reads.in_round);
    list_init(&s->standby_reads.waiting);
    logins_create(s);
    token_waits_create(s);
    require_leader_init(s);
    rechecks_init(s);
    watches_create(s);
    lease_lists_create(s);
    sessions_create(s);
    compactor_create(s);
    return s;
}

void service_destroy(struct service *s)
{
    ensure(s->jobs_in_flight == 0);
    service_usage_destroy(s);
    compactor_destroy(s);
    sessions_destroy(s);
    watches_destroy(s);
    lease_lists_destroy(s);
    logins_destroy(s);
    token_waits_destroy(s);
    calls_destroy(s);
    pool_destroy(s->pool);
    buf_deinit(&s->scratch);
    mem_free(s);
}

void service_register(struct service *s, struct grpc_server *server)
{
    kv_register(s, server);
    lease_register(s, server);
    watch_register(s, server);
    election_register(s, server);
    maintenance_register(s, server);
    cluster_register(s, server);
    auth_register(s, server);
    upgrade_register(s, server);
    backup_register(s, server);
    standby_register(s, server);
    top_register(s, server);
    health_register(s, server);
    conditions_register(s, server);
    service_usage_create(s, server);
}

void service_start(struct service *s)
{
    compactor_start(s);
    logins_start(s);
}

void service_stop(struct service *s)
{
    promotions_stop(s);
    lease_forwards_stop(s);
    require_leader_stop(s);
    rechecks_stop(s);
    token_waits_stop(s);
    logins_stop(s);
    watches_stop(s);
    sessions_stop(s);
    compactor_stop(s);
}

void service_on_diverged(struct service *s)
{
    watches_stop(s);
    sessions_stop(s);
}
