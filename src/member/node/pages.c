/* SPDX-License-Identifier: Apache-2.0
 *
 * node/pages: what the peer port's pages ask, asked of the service; its answers in the pages'
 * words.
 */
#include "node/internal.h"

struct lease_page {
    struct peer_request *request;
    int64_t id;
};

static void page_members(void *arg, struct buf *out)
{
    const struct assembly *a = arg;
    service_page_members(a->parts.service, out);
}

static void page_version(void *arg, struct buf *out)
{
    const struct assembly *a = arg;
    service_page_version(a->parts.service, out);
}

static void promote_done(void *arg, int err, struct slice json)
{
    struct peer_request *r = arg;
    if (err != 0) {
        peer_request_fail(r, err);
    } else {
        peer_request_members(r, json);
    }
}

static void page_promote(void *arg, uint64_t id, struct slice token, struct peer_request *r)
{
    const struct assembly *a = arg;
    service_page_promote(a->parts.service, id, token, promote_done, r);
}

static void hash_done(void *arg, int err, const struct service_hash *h)
{
    struct peer_request *r = arg;
    if (err != 0) {
        peer_request_fail(r, err);
        return;
    }
    struct peer_hash_kv out = {.rev = h->rev,
                               .hash = h->value.hash,
                               .compact_rev = h->value.compact_rev,
                               .hash_rev = h->value.rev};
    peer_request_hash_kv(r, &out);
}

static void page_hash(void *arg, int64_t rev, struct peer_request *r)
{
    const struct assembly *a = arg;
    service_page_hash(a->parts.service, rev, hash_done, r);
}

static void downgrade_done(void *arg, int err, bool is_enabled)
{
    struct peer_request *r = arg;
    if (err != 0) {
        peer_request_fail(r, err);
    } else {
        peer_request_downgrade(r, is_enabled);
    }
}

static void page_downgrade(void *arg, struct peer_request *r)
{
    const struct assembly *a = arg;
    service_page_downgrade(a->parts.service, downgrade_done, r);
}

static void renew_done(void *arg, int err, const struct service_lease *l)
{
    struct lease_page *q = arg;
    if (err != 0) {
        peer_request_fail(q->request, err);
    } else {
        peer_request_lease_renew(q->request, q->id, l->ttl_s);
    }
    mem_free(q);
}

static void look_done(void *arg, int err, const struct service_lease *l)
{
    struct lease_page *q = arg;
    if (err != 0) {
        peer_request_fail(q->request, err);
    } else {
        const struct peer_lease_ttl out = {.lease_id = q->id,
                                           .ttl_s = l->ttl_s,
                                           .granted_ttl_s = l->granted_ttl_s,
                                           .keys =
                                               l->keys != NULL ? rcbuf_slice(l->keys) : SLICE_NULL};
        peer_request_lease_ttl(q->request, &out);
    }
    mem_free(q);
}

static struct lease_page *lease_page_make(int64_t id, struct peer_request *r)
{
    struct lease_page *q = mem_alloc(sizeof(*q));
    *q = (struct lease_page){.request = r, .id = id};
    return q;
}

static void page_lease_renew(void *arg, int64_t id, struct peer_request *r)
{
    const struct assembly *a = arg;
    service_page_lease(a->parts.service, id, true, false, renew_done, lease_page_make(id, r));
}

static void page_lease_ttl(void *arg, int64_t id, bool wants_keys, struct peer_request *r)
{
    const struct assembly *a = arg;
    service_page_lease(a->parts.service, id, false, wants_keys, look_done, lease_page_make(id, r));
}

static bool page_backup(void *arg, struct slice body, struct buf *out)
{
    struct assembly *a = arg;
    return assembly_backup_word(&a->backup, body, out);
}

static void page_records(void *arg, struct slice body, struct peer_request *r)
{
    struct assembly *a = arg;
    assembly_mend_answer(&a->mend, body, r);
}

static void page_digest(void *arg, struct slice body, struct peer_request *r)
{
    struct assembly *a = arg;
    assembly_compare_respond(&a->compare, body, r);
}

struct database_page {
    struct core_read barrier;
    struct driver *driver;
    struct peer_wish wish;
    struct peer_request *request;
};

static void database_answer(struct database_page *p, int err)
{
    err = err != 0 ? err : driver_snapshot_wanted(p->driver, p->wish.id, p->wish.least);
    if (err != 0) {
        peer_request_fail(p->request, err);
    } else {
        peer_request_promise(p->request);
    }
    mem_free(p);
}

static void on_current(struct core_request *r)
{
    database_answer(container_of(r, struct database_page, barrier.req), r->err);
}

static void page_database(void *arg, const struct peer_wish *wish, struct peer_request *r)
{
    const struct assembly *a = arg;
    struct database_page *p = mem_alloc(sizeof(*p));
    *p = (struct database_page){.driver = a->parts.driver, .wish = *wish, .request = r};
    if (!wish->must_be_current) {
        database_answer(p, 0);
        return;
    }
    core_request_init(&p->barrier.req, CORE_BARRIER);
    p->barrier.req.on_reply = on_current;
    driver_submit(p->driver, &p->barrier.req);
}

const struct peer_pages assembly_pages = {
    .members = page_members,
    .version = page_version,
    .promote = page_promote,
    .hash_kv = page_hash,
    .lease_renew = page_lease_renew,
    .lease_ttl = page_lease_ttl,
    .downgrade_enabled = page_downgrade,
    .backup = page_backup,
    .records = page_records,
    .digest = page_digest,
    .database = page_database,
};
