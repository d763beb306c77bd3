/* SPDX-License-Identifier: Apache-2.0
 *
 * Access control for Cairn's own endpoints on the peer port (under /cairn/). etcd's endpoints are
 * not affected.
 *
 * Over TLS the caller needs a certificate that passed the peer CA and the allowed names. If clients
 * share that CA and no names are configured, the certificate must also be valid for the host of a
 * member's peer URL. Without TLS the caller must connect from a loopback address, unless
 * --backup-plain-peers is set.
 *
 * Ownership: the caller owns struct peer_access, which needs no cleanup.
 * Thread: main. See SECURITY.md; test/e2e/security/peer_access_test.py.
 */
#ifndef PEER_ACCESS_H
#define PEER_ACCESS_H

#include "base/log_limit.h"
#include "base/strv.h"
#include "net/http.h"

struct env;

struct peer_access {
    struct env *env;
    bool allows_insecure; /* --backup-plain-peers */
    /* Appends the peer URLs of all members, including this one. */
    void (*member_urls)(void *arg, struct strv *out);
    void *arg;
    struct log_limit rejections;
};

/* Initializes `a`. The arguments set the fields of the same names. */
void peer_access_init(struct peer_access *a, struct env *env, bool allows_insecure,
                      void (*member_urls)(void *arg, struct strv *out), void *arg);

/* Returns true if the caller of req is a member.  Otherwise responds with 403, logs the rejection
 * (rate-limited per client) and returns false; req must not be used after that. */
bool peer_access_check(struct peer_access *a, struct net_http_req *req);

/* Returns true if the caller of `req` has proven with a certificate that it is a member. */
bool peer_access_is_verified_member(const struct peer_access *a, const struct net_http_req *req);

/* Returns true if the rejection of `req` may be logged now, and otherwise counts it. Each remote
 * host has a separate budget for each `reason`, so that one kind of rejection does not hide
 * another. */
bool peer_access_may_log(struct peer_access *a, const struct net_http_req *req, const char *reason);

/* Logs that req transfers keys or values to or from its caller. */
void peer_access_log_transfer(const struct net_http_req *req);

#endif
