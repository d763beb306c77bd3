/* SPDX-License-Identifier: Apache-2.0
 *
 * Decodes the normal log entries that describe the cluster: a member's attributes (its name and
 * client URLs) and the cluster version. etcd 3.4 and 3.5 propose them as v2 requests, and later
 * versions as internal requests.
 *
 * Ownership: every function initializes *out. Call cluster_update_deinit, also after a failure.
 * Thread: any. Errors: ERR_MALFORMED and ERR_LIMIT; `kind` is then CLUSTER_UPDATE_NONE.
 * See storage-formats 3.11; peer-protocol 6.3, 6.4.
 */
#ifndef MEMBER_CLUSTER_UPDATE_H
#define MEMBER_CLUSTER_UPDATE_H

#include "membership/member.h"
#include "wire/kv.h"

struct cluster_update {
    enum { CLUSTER_UPDATE_NONE, CLUSTER_UPDATE_ATTRIBUTES, CLUSTER_UPDATE_VERSION } kind;
    struct member member;  /* ATTRIBUTES: the ID, name and client URLs */
    struct semver version; /* VERSION: its patch number is 0 */
};

/* Decodes the update in an internal request. Any other request gives CLUSTER_UPDATE_NONE. */
MUST_USE int cluster_update_from_internal(const struct wire_internal *r,
                                          struct cluster_update *out);
/* Decodes the update in a v2 request. Any other request gives CLUSTER_UPDATE_NONE. So do malformed
 * attributes, which etcd 3.5 ignores. */
MUST_USE int cluster_update_from_v2(const struct wire_v2_request *r, struct cluster_update *out);
/* Decodes the update in a log entry of either form. Any other entry, including an invalid one,
 * gives CLUSTER_UPDATE_NONE. */
void cluster_update_from_entry(const struct raft_entry *e, struct cluster_update *out);
/* Frees the attributes. */
void cluster_update_deinit(struct cluster_update *u);
/* Returns true if `e` is a cluster update or a conf change. For wal_options.keep; ignores `arg`. */
bool cluster_update_filter(void *arg, const struct raft_entry *e);

#endif
