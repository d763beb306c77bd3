/* SPDX-License-Identifier: Apache-2.0
 *
 * Fake core, driver and peers for the service tests.
 *
 * Tests set the state in `fake` and complete the submitted requests themselves. The fakes precede
 * the real libraries in the link and override their symbols. Requests to other members
 * (service_peers) stay open until the test responds.
 */
#ifndef TEST_FAKE_CORE_H
#define TEST_FAKE_CORE_H

#include "service/service.h"

enum { FAKE_PEER_REQUESTS_MAX = 8, FAKE_SELF = 0x11, FAKE_CLUSTER = 0xc1 };

struct fake_peer_request {
    bool is_open;
    char url[64]; /* the first URL */
    char method[8];
    char path[64];
    char body[64];
    char token[32];
    uint64_t timeout_ms;
    void (*on_reply)(void *user, const struct service_peer_response *r);
    void *user;
};

struct fake_core {
    struct env *env;
    struct list requests; /* submitted and not completed; linked by core_request.node */
    /* copy of the last proposal's body, which the caller may free after submitting */
    struct buf body;
    size_t canceled;
    struct membership members; /* FAKE_SELF and the members that the test adds */
    struct core_status status;
    enum compat_version compat_version;
    struct semver cluster_version;
    struct semver storage_version;
    struct schema_downgrade downgrade;
    bool is_learner;
    struct mvcc_store *store;
    struct apply *apply;
    struct auth_store *auth; /* disabled; no database */
    struct lessor *lessor;   /* primary; no database */
    struct watchable_store *hub;
    size_t kicks; /* calls of driver_watch_kick */
    struct mvcc_hash_value cached[MVCC_HASHES_MAX];
    size_t cached_count;
    struct fake_peer_request peer_requests[FAKE_PEER_REQUESTS_MAX];
    size_t peer_requests_canceled;
    struct raft_message message; /* the last one sent over the streams */
};

extern struct fake_core fake;
extern const struct service_peers fake_peers;

/* Resets `fake` to a single started voter at 3.7 that is the leader, at revision 7 and term 3. */
void fake_core_init(struct env *env);
/* Frees the fake's state. Asserts that no request is pending. */
void fake_core_deinit(void);
/* Adds a member. An empty `client_url` means that it has none. */
void fake_member_add(uint64_t id, const char *name, const char *peer_url, const char *client_url,
                     bool is_learner);
/* Returns the oldest pending request without removing it. Fails the test unless it is of `kind`. */
struct core_request *fake_peek(enum core_kind kind);
/* Removes a pending request and runs its callback with `err`. */
void fake_reply(struct core_request *r, int err);
/* Returns true if no core request is pending. */
bool fake_is_idle(void);
/* Completes the open peer request at index `i` with an error, or an HTTP status and body. */
void fake_peer_respond(size_t i, int err, unsigned status, const char *body);

#endif
