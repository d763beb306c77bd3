/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses `--initial-cluster` (name=url,name=url) and validates it for a bootstrap or a join.
 *
 * Errors: functions return ERR_INVALID, or ERR_MISMATCH if the advertised URLs differ, and append
 * etcd's message to `error`. For initial_cluster_parse, `error` may be NULL.
 * Ownership: the struct owns its strings. Thread: any.
 * See cli.md 1.6; peer-protocol 6.1, 6.2; storage-formats 5.6;
 * test/unit/membership/initial_cluster_test.c.
 */
#ifndef MEMBERSHIP_INITIAL_CLUSTER_H
#define MEMBERSHIP_INITIAL_CLUSTER_H

#include "membership/member.h"
#include "base/url.h"

struct initial_member {
    char *name;
    struct strv urls; /* sorted */
};

/* The members, sorted by name. */
struct initial_cluster {
    struct initial_member *items;
    size_t count;
};

/* Frees all members. */
void initial_cluster_deinit(struct initial_cluster *ic);
/* Parses the flag's value and validates each URL. Entries with the same name form one member. */
MUST_USE int initial_cluster_parse(const char *text, struct initial_cluster *out,
                                   struct buf *error);
/* Returns the member called `name`, or NULL. */
const struct initial_member *initial_cluster_find(const struct initial_cluster *ic,
                                                  const char *name);
/* Returns the member that has one of `urls`, or NULL. */
const struct initial_member *initial_cluster_find_url(const struct initial_cluster *ic,
                                                      const struct strv *urls);

/* Returns true if every member of the list `part` has the same name and URL in the list `whole`.
 * Returns false if a list is empty or does not parse. */
bool initial_cluster_is_subset(const char *part, const char *whole);

/* Returns true if any URL occurs twice. */
bool initial_cluster_has_duplicate_url(const struct initial_cluster *ic);
/* Appends the sorted name=url pairs, separated by commas. */
void initial_cluster_format(struct buf *out, const struct initial_cluster *ic);

/* Validates the flags for a new cluster: `name` is listed with the `advertised` peer URLs, and no
 * URL occurs twice. With a NULL `resolver`, URLs are compared as text. `has_discovery` means that
 * the list came from discovery. */
MUST_USE int initial_cluster_verify_bootstrap(const struct initial_cluster *ic, const char *name,
                                              const struct strv *advertised, bool has_discovery,
                                              const struct url_resolver *resolver,
                                              struct buf *error);
/* Validates the flags for joining a cluster: `name` is listed, no URL occurs twice, and discovery
 * is off. */
MUST_USE int initial_cluster_verify_join(const struct initial_cluster *ic, const char *name,
                                         bool has_discovery, struct buf *error);

/* Builds a list of voters whose IDs are derived from their URLs and the cluster token. The caller
 * owns *out. */
MUST_USE int initial_cluster_members(const struct initial_cluster *ic, const char *token,
                                     struct membership *out, struct buf *error);
/* Assigns each member of `local` the ID of the member of `existing` with the same peer URLs. Fails
 * unless the lists have the same size and every existing member matches. */
MUST_USE int membership_match_existing(struct membership *local, const struct membership *existing,
                                       const struct url_resolver *resolver, struct buf *error);

#endif
