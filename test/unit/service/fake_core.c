/* SPDX-License-Identifier: Apache-2.0
 *
 * Fake core, driver and peers for the service tests. See fake_core.h.
 */
#include "fake_core.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "apply/apply.h"
#include "core/components.h"
#include "lease/lessor.h"
#include "mvcc/watch.h"

struct fake_core fake;

void fake_core_init(struct env *env)
{
    memset(&fake, 0, sizeof(fake));
    fake.env = env;
    list_init(&fake.requests);
    membership_init(&fake.members);
    fake_member_add(FAKE_SELF, "n1", "http://10.0.0.1:2380", "http://10.0.0.1:2379", false);
    fake.compat_version = COMPAT_3_7;
    fake.cluster_version = (struct semver){3, 7, 0};
    fake.storage_version = (struct semver){3, 7, 0};
    fake.status = (struct core_status){.committed = 9,
                                       .applied = 8,
                                       .leader = FAKE_SELF,
                                       .rev = 7,
                                       .db_size = 24576,
                                       .db_size_in_use = 16384,
                                       .quota = 2147483648,
                                       .compat_version = COMPAT_3_7};
    fake.status.raft.hard.term = 3;
    fake.auth = auth_store_create(NULL, NULL);
    fake.lessor = lessor_create(&(struct lessor_options){.min_ttl_s = 2});
    fake.store = mvcc_create(&(struct mvcc_options){.lessor = fake.lessor}); /* empty */
    const struct apply_options ao = {.store = fake.store,
                                     .member_id = FAKE_SELF,
                                     .compat_version = compat_fixed(COMPAT_3_7),
                                     .auth = fake.auth,
                                     .lessor = fake.lessor};
    fake.apply = apply_create(&ao);
    lessor_promote(fake.lessor, env_mono_ms(env), 0);
    fake.hub = watchable_create();
}

void fake_core_deinit(void)
{
    assert_true(fake_is_idle());
    membership_deinit(&fake.members);
    buf_deinit(&fake.body);
    apply_destroy(fake.apply);
    mvcc_destroy(fake.store);
    lessor_destroy(fake.lessor);
    auth_store_destroy(fake.auth);
    watchable_destroy(fake.hub);
}

void fake_member_add(uint64_t id, const char *name, const char *peer_url, const char *client_url,
                     bool is_learner)
{
    struct member m;
    member_init(&m);
    mem_free(m.name);
    m.id = id;
    m.name = mem_strdup(name);
    m.is_learner = is_learner;
    strv_add(&m.peer_urls, slice_cstr(peer_url));
    if (client_url[0] != '\0') {
        strv_add(&m.client_urls, slice_cstr(client_url));
    }
    (void)membership_add(&fake.members, &m);
}

bool fake_is_idle(void)
{
    return list_is_empty(&fake.requests);
}

struct core_request *fake_peek(enum core_kind kind)
{
    struct list_node *n = list_first(&fake.requests);
    assert_non_null(n);
    struct core_request *r = LIST_ENTRY(n, struct core_request, node);
    assert_int_equal(r->kind, kind);
    return r;
}

void fake_reply(struct core_request *r, int err)
{
    list_remove(&r->node);
    r->err = err;
    r->on_reply(r);
}

/* ---- peers ---- */

static void copy_text(char *out, size_t cap, struct slice s)
{
    assert_true(s.len < cap);
    if (s.len > 0) {
        memcpy(out, s.data, s.len);
    }
    out[s.len] = '\0';
}

static void *peer_request_start(void *arg, const struct service_peer_request *q,
                                void (*on_reply)(void *user, const struct service_peer_response *r),
                                void *user)
{
    (void)arg;
    for (size_t i = 0; i < FAKE_PEER_REQUESTS_MAX; i++) {
        struct fake_peer_request *a = &fake.peer_requests[i];
        if (!a->is_open) {
            *a = (struct fake_peer_request){
                .is_open = true, .timeout_ms = q->timeout_ms, .on_reply = on_reply, .user = user};
            copy_text(a->url, sizeof(a->url), slice_cstr(q->urls->items[0]));
            copy_text(a->method, sizeof(a->method), slice_cstr(q->method));
            copy_text(a->path, sizeof(a->path), slice_cstr(q->path));
            copy_text(a->body, sizeof(a->body), q->body);
            copy_text(a->token, sizeof(a->token), q->token);
            return a;
        }
    }
    fail_msg("too many peer requests");
    return NULL;
}

static void cancel(void *arg, void *opened)
{
    (void)arg;
    ((struct fake_peer_request *)opened)->is_open = false;
    fake.peer_requests_canceled++;
}

static void send_message(void *arg, const struct raft_message *m)
{
    (void)arg;
    fake.message = *m;
}

const struct service_peers fake_peers = {peer_request_start, cancel, send_message, NULL};

void fake_peer_respond(size_t i, int err, unsigned status, const char *body)
{
    struct fake_peer_request a = fake.peer_requests[i];
    const struct service_peer_response r = {.err = err, .status = status, .body = slice_cstr(body)};
    assert_true(a.is_open);
    fake.peer_requests[i].is_open = false;
    a.on_reply(a.user, &r);
}

/* ---- core ---- */

void core_status(const struct core *c, struct core_status *out)
{
    (void)c;
    *out = fake.status;
}

uint64_t core_applied_index(const struct core *c)
{
    (void)c;
    return fake.status.applied;
}

uint64_t core_member_id(const struct core *c)
{
    (void)c;
    return FAKE_SELF;
}

uint64_t core_cluster_id(const struct core *c)
{
    (void)c;
    return FAKE_CLUSTER;
}

raft_term core_term(const struct core *c)
{
    (void)c;
    return fake.status.raft.hard.term;
}

int64_t core_rev(const struct core *c)
{
    (void)c;
    return fake.status.rev;
}

const struct membership *core_members(const struct core *c)
{
    (void)c;
    return &fake.members;
}

struct apply *core_apply(struct core *c)
{
    (void)c;
    return fake.apply;
}

struct mvcc_store *core_store(struct core *c)
{
    (void)c;
    return fake.store;
}

struct auth_store *core_auth(struct core *c)
{
    (void)c;
    return fake.auth;
}

bool core_is_overloaded(const struct core *c)
{
    (void)c;
    return false;
}

struct lessor *core_lessor(struct core *c)
{
    (void)c;
    return fake.lessor;
}

uint64_t core_new_id(struct core *c)
{
    (void)c;
    return UINT64_C(1) << 63 | 5;
}

struct backend *core_backend(struct core *c)
{
    (void)c;
    return NULL;
}

struct semver core_cluster_version(const struct core *c)
{
    (void)c;
    return fake.cluster_version;
}

struct semver core_storage_version(const struct core *c)
{
    (void)c;
    return fake.storage_version;
}

enum compat_version core_compat_version(const struct core *c)
{
    (void)c;
    return fake.compat_version;
}

struct schema_downgrade core_downgrade(const struct core *c)
{
    (void)c;
    return fake.downgrade;
}

bool core_is_learner(const struct core *c)
{
    (void)c;
    return fake.is_learner;
}

size_t mvcc_hash_list_cached(const struct mvcc_store *s,
                             struct mvcc_hash_value out[MVCC_HASHES_MAX])
{
    (void)s;
    memcpy(out, fake.cached, sizeof(fake.cached));
    return fake.cached_count;
}

size_t mvcc_largest(const struct mvcc_store *s, enum mvcc_grouping by, struct buf *storage,
                    struct mvcc_usage *out, size_t max)
{
    (void)storage;
    (void)by;
    (void)s;
    size_t count = max < 12 ? max : 12;
    for (size_t i = 0; i < count; i++) {
        out[i] = (struct mvcc_usage){SLICE_LIT("/a/"), 7, 1000 - i};
    }
    return count;
}

uint64_t mvcc_live_bytes(const struct mvcc_store *s)
{
    (void)s;
    return 5000;
}

bool core_is_published(const struct core *c)
{
    (void)c;
    return true;
}

bool core_is_at_quota(const struct core *c)
{
    (void)c;
    return false;
}

uint64_t core_time_to_quota_ms(const struct core *c)
{
    (void)c;
    return UINT64_MAX;
}

/* ---- driver ---- */

void driver_submit(struct driver *d, struct core_request *r)
{
    (void)d;
    if (r->kind == CORE_PROPOSE) { /* copy the body, as the real core does */
        buf_clear(&fake.body);
        buf_append_slice(&fake.body, core_proposal_of(r)->body);
        core_proposal_of(r)->body = buf_slice(&fake.body);
    }
    list_push_back(&fake.requests, &r->node);
}

void driver_cancel(struct driver *d, struct core_request *r)
{
    (void)d;
    (void)r;
    fake.canceled++;
}

bool core_is_diverged(const struct core *c)
{
    (void)c;
    return false;
}

bool driver_waits_for_page(const struct driver *d, int err, unsigned tries)
{
    (void)d;
    (void)err;
    (void)tries;
    return false;
}

struct core_log_positions driver_entry_times(const struct driver *d, uint64_t index)
{
    (void)d;
    (void)index;
    return (struct core_log_positions){0};
}

struct core *driver_core(struct driver *d)
{
    (void)d;
    return NULL;
}

struct env *driver_env(struct driver *d)
{
    (void)d;
    return fake.env;
}

struct watchable_store *driver_watch_hub(struct driver *d)
{
    (void)d;
    return fake.hub;
}

void driver_watch_kick(struct driver *d)
{
    (void)d;
    fake.kicks++;
}
