/* SPDX-License-Identifier: Apache-2.0
 *
 * First start of a member without a WAL: determines its member ID, cluster ID and compatibility
 * version.
 *
 * A member must not rejoin with an ID that has run before, or join a cluster that differs from its
 * flags or has an unsupported version. This is a state machine without I/O. The caller performs one
 * HTTP request at a time:
 *
 *   cluster_query_create -> (cluster_query_next_request -> GET -> cluster_query_on_response)* -> cluster_query_finish
 *
 * For a new cluster it requests /members from all other peer URLs. For an existing cluster it
 * continues until a list is empty, which is an error, or matches the flags. It then requests
 * /version from every other member.
 *
 * Errors: functions return ERR_* and append etcd's message to *error. Thread: any.
 * See peer-protocol 6.1, 6.2; cli.md 1.6; test/unit/membership/cluster_query_test.c.
 */
#ifndef MEMBERSHIP_CLUSTER_QUERY_H
#define MEMBERSHIP_CLUSTER_QUERY_H

#include "membership/initial_cluster.h"
#include "membership/version.h"

enum { CLUSTER_QUERY_TIMEOUT_NEW_MS = 1000, CLUSTER_QUERY_TIMEOUT_EXISTING_MS = 10000 };

struct cluster_query;

struct cluster_query_options {
    const char *initial_cluster; /* name=url,... */
    const char *token;
    const char *name;
    /* this member's peer URLs; checked only for a new cluster */
    const struct strv *advertised;
    const struct url_resolver *resolver; /* NULL compares URLs as text */
    bool is_existing;
    bool has_discovery;
    /* A new cluster is not created while any peer runs in a cluster without this member. etcd
     * creates it. */
    bool rejects_other_clusters;
    size_t max_learners;
    uint32_t request_timeout_ms; /* for /version; T in client-api 2.0.4 */
};

/* Validates the flags and creates the state machine. `opts->resolver` must outlive it. */
MUST_USE int cluster_query_create(const struct cluster_query_options *opts,
                                  struct cluster_query **out, struct buf *error);
/* Frees the state machine. */
void cluster_query_destroy(struct cluster_query *q);

struct cluster_query_request {
    const char *url; /* e.g. "http://10.0.0.2:2380"; the request is GET url + path */
    const char *path;
    uint32_t timeout_ms;
};

/* Returns the next request, or false if it is time for cluster_query_finish. The strings are valid until
 * cluster_query_on_response. */
bool cluster_query_next_request(const struct cluster_query *q, struct cluster_query_request *out);

struct cluster_query_response {
    int err;             /* 0, or why there was no response */
    uint64_t cluster_id; /* X-Etcd-Cluster-ID; 0 if absent or invalid */
    struct slice body;
};

/* Reports the outcome of the current request. The body is borrowed for the call. */
void cluster_query_on_response(struct cluster_query *q,
                               const struct cluster_query_response *response);

struct cluster_query_result {
    uint64_t member_id;
    uint64_t cluster_id;
    struct semver cluster_version; /* may be older than every compatibility version */
    /* the cluster's compatibility version; COMPAT_LATEST for a new cluster */
    enum compat_version compat_version;
    struct membership members; /* the members from the flags, with their IDs */
    struct membership remotes; /* the existing cluster's list; empty for a new cluster */
};

/* Returns the result, which the caller frees with cluster_query_result_deinit.
 *
 * Errors: ERR_EXISTS (this member was already bootstrapped, or must not create a new cluster),
 * ERR_NOT_FOUND (no member list), ERR_INVALID (the list differs from the flags), ERR_VERSION,
 * ERR_LIMIT (too many learners). */
MUST_USE int cluster_query_finish(struct cluster_query *q, struct cluster_query_result *out,
                                  struct buf *error);
/* Frees both member lists. */
void cluster_query_result_deinit(struct cluster_query_result *r);

/* If `member add` has created a member for this machine in `cluster`, writes the --initial-cluster
 * with which it joins to `out`, which must be empty. `self` is this machine according to its
 * flags. */
void cluster_query_added_settings(const struct membership *cluster, const struct member *self,
                                  struct buf *out);
/* Appends why an empty machine must not create a new cluster while a member of another cluster
 * responds at `url`, and how to join that cluster. `added_settings` is from cluster_query_added_settings.
 * `peer_urls` are this machine's, comma-separated. */
void cluster_query_describe_outsider(const char *url, const char *added_settings, const char *name,
                                     const char *peer_urls, struct buf *error);

#endif
