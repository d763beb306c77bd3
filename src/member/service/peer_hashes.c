/* SPDX-License-Identifier: Apache-2.0 */
#include "service/peer_hashes.h"

#include "base/err.h"

static void on_response(void *user, const struct service_peer_response *r)
{
    struct peer_hash *p = user;
    ensure(p->handle != NULL && p->owner->pending > 0);
    p->handle = NULL;
    p->err = r->err;
    if (p->err == 0) {
        p->err = member_hash_response_parse(r->status, r->body, &p->hash);
    }
    p->has_no_live_key = r->err == 0 && p->err == ERR_AGAIN;
    p->owner->pending--;
    p->owner->on_hash(p->owner, p);
}

bool peer_hashes_request(struct peer_hashes *c, const struct member *m, int64_t rev,
                         uint64_t timeout_ms)
{
    if (c->peers == NULL || m == NULL || m->peer_urls.count == 0 ||
        c->count == ARRAY_LEN(c->results)) {
        return false;
    }
    struct buf body = BUF_INIT;
    member_hash_request_json(&body, rev);
    const struct service_peer_request q = {.urls = &m->peer_urls,
                                           .method = "GET",
                                           .path = "/members/hashkv",
                                           .body = buf_slice(&body),
                                           .timeout_ms = timeout_ms,
                                           .accepts_any_status = true};
    struct peer_hash *p = &c->results[c->count++];
    *p = (struct peer_hash){.id = m->id, .rev = rev, .err = ERR_AGAIN, .owner = c};
    p->handle = c->peers->send(c->peers->arg, &q, on_response, p);
    c->pending += p->handle != NULL ? 1 : 0;
    buf_deinit(&body);
    return p->handle != NULL;
}

void peer_hashes_reset(struct peer_hashes *c)
{
    for (size_t i = 0; i < c->count; i++) {
        if (c->results[i].handle != NULL) {
            c->peers->cancel(c->peers->arg, c->results[i].handle);
        }
    }
    c->count = c->pending = 0;
}
