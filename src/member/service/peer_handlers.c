/* SPDX-License-Identifier: Apache-2.0
 *
 * Logic of the peer HTTP endpoints for members, version, promotion, hashes and downgrade
 * (peer-protocol 2.13).
 */
#include "service/internal.h"

void service_peer_members(struct service *s, struct buf *out)
{
    member_list_json(out, core_members(s->core));
}

void service_peer_version(struct service *s, struct buf *out)
{
    const struct compat_rules *rules = compat_rules(core_compat_version(s->core));
    member_versions_json(out, rules->server_version, core_cluster_version(s->core),
                         rules->version_has_storage, core_storage_version(s->core));
}

/* ---- promote ---- */

struct promote_request {
    void (*on_done)(void *arg, int err, struct slice json);
    void *arg;
};

static void promote_done(void *user, int err, const struct membership *members)
{
    struct promote_request *p = user;
    struct buf json = BUF_INIT;
    if (err == 0) {
        member_list_json(&json, members);
    }
    p->on_done(p->arg, err, buf_slice(&json));
    buf_deinit(&json);
    mem_free(p);
}

static int check_root_token(struct service *s, struct slice token)
{
    struct env *env = driver_env(s->driver);
    const struct auth_credentials caller = {
        .token = token.len > 0 ? token : SLICE_NULL,
        .wall_ms = env->clock->ops->wall_ns(env->clock) / 1000000,
    };
    struct auth_info identity;
    int err = core_auth_identify(s->core, &caller, env_mono_ms(env), &identity);
    if (err != 0) {
        return err;
    }
    return core_auth_check_root(s->core, &identity);
}

void service_peer_promote(struct service *s, uint64_t id, struct slice token, bool is_from_member,
                          void (*on_done)(void *arg, int err, struct slice json), void *arg)
{
    /* A client that authenticates with a certificate has no token. The member that forwards its
     * request has authorized it, and could also propose the change through Raft. */
    int err = is_from_member && token.len == 0 ? 0 : check_root_token(s, token);
    if (err != 0) {
        on_done(arg, err, SLICE_NULL);
        return;
    }
    struct promote_request *p = mem_zalloc(sizeof(*p));
    *p = (struct promote_request){on_done, arg};
    (void)promotion_start(s, id, token, promote_done, p);
}

/* ---- hashkv ---- */

struct hash_request {
    struct core_hash hash;
    void (*on_done)(void *arg, int err, const struct service_hash *h);
    void *arg;
};

/* The peer compares this hash with its own. An etcd leader would raise CORRUPT for a healthy member
 * if it received a hash that depends on compaction progress. */
static void on_hash(struct core_request *r)
{
    struct hash_request *p = container_of(r, struct hash_request, hash.req);
    const struct service_hash h = {.rev = r->header_rev, .value = p->hash.hash};
    int err = r->err == 0 && h.value.depends_on_compaction ? ERR_AGAIN : r->err;
    p->on_done(p->arg, err, &h);
    mem_free(p);
}

void service_peer_hash(struct service *s, int64_t rev,
                       void (*on_done)(void *arg, int err, const struct service_hash *h), void *arg)
{
    struct hash_request *p = mem_zalloc(sizeof(*p));
    core_request_init(&p->hash.req, CORE_HASH_KV);
    p->hash.rev = rev;
    p->hash.req.on_reply = on_hash;
    p->on_done = on_done;
    p->arg = arg;
    driver_submit(s->driver, &p->hash.req);
}

/* ---- downgrade/enabled ---- */

struct downgrade_request {
    struct core_read read;
    struct service *service;
    void (*on_done)(void *arg, int err, bool is_enabled);
    void *arg;
};

static void on_barrier(struct core_request *r)
{
    struct downgrade_request *p = container_of(r, struct downgrade_request, read.req);
    p->on_done(p->arg, r->err, r->err == 0 && core_downgrade(p->service->core).enabled);
    mem_free(p);
}

void service_peer_downgrade(struct service *s, void (*on_done)(void *arg, int err, bool is_enabled),
                            void *arg)
{
    struct downgrade_request *p = mem_zalloc(sizeof(*p));
    core_request_init(&p->read.req, CORE_BARRIER);
    p->read.req.on_reply = on_barrier;
    p->service = s;
    p->on_done = on_done;
    p->arg = arg;
    driver_submit(s->driver, &p->read.req);
}
