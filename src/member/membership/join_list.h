/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses the value of --join: [NAME=]HOST[:PORT],...
 *
 * PORT is the peer port, 2380 by default. NAME defaults to the first label of a DNS name, or to the
 * whole IP address. An IPv6 address is written in brackets.
 *
 * Ownership: the list owns its strings. Thread: any.
 * See docs/internals/join.md; test/unit/membership/join_list_test.c; test/fuzz/join_fuzz.c.
 */
#ifndef MEMBERSHIP_JOIN_LIST_H
#define MEMBERSHIP_JOIN_LIST_H

#include "base/buf.h"
#include "raft/types.h"

struct join_entry {
    char *name;
    char *host;           /* as in a URL, so an IPv6 address has its brackets */
    unsigned peer_port;   /* from 2 to 65535 */
    unsigned client_port; /* by default; one below the peer port */
    bool is_address;      /* `host` is an IP address, not a DNS name */
};

/* The entries, sorted by name. Names and addresses are unique, and the count is odd. */
struct join_list {
    struct join_entry items[RAFT_MEMBERS_MAX];
    size_t count;
};

/* Parses and validates `text`. Returns ERR_INVALID, with the reason and the remedy appended to
 * `error`; *out is then empty. */
MUST_USE int join_list_parse(const char *text, struct join_list *out, struct buf *error);
/* Frees the entries. */
void join_list_deinit(struct join_list *list);
/* Returns the entry called `name`, or NULL. */
const struct join_entry *join_list_find(const struct join_list *list, const char *name);
/* Appends the list in the format of --initial-cluster. `scheme` is "http" or "https". */
void join_list_initial_cluster(const struct join_list *list, const char *scheme, struct buf *out);

#endif
