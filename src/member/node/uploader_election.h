/* SPDX-License-Identifier: Apache-2.0
 *
 * node/uploader_election: asks the other members about their backup and knows whose turn it is
 * (backup/uploader_election.h).
 *
 * Design      Each POLL_INTERVAL_MS the page /cairn/backup of every other member.  Who did not answer
 *             twice in a row is gone; who has no such page (etcd, or no --backup-to) is none of
 *             them.  Members that may not ask each other (plain peer URLs) leave it to the leader.
 *             A store that has failed here is not tried again at once when others can go on: what
 *             reads may still not write.
 * Ownership   Part of struct node_backup.
 * Thread      main loop.
 * Limits      RAFT_MEMBERS_MAX others, one question each.
 * See         test/unit/backup/uploader_election_test.c; test/e2e/backup_uploader_test.py; sim/backup_faults.c, B2
 */
#ifndef NODE_UPLOADER_ELECTION_H
#define NODE_UPLOADER_ELECTION_H

#include "backup/presence_check.h"
#include "backup/uploader.h"
#include "backup/status.h"
#include "backup/repo_probe.h"
#include "backup/uploader_election.h"
#include "driver/driver.h"
#include "net/http_request.h"

/* The body of the 404 response of a member without --backup-to. */
#define ELECTION_NOT_CONFIGURED "this member has no --backup-to"

struct node_election;

struct election_peer {
    struct node_election *owner;
    uint64_t id;
    struct net_request_handle *request; /* NULL: none is open */
    unsigned misses;                    /* in a row */
    bool was_polled;                    /* and has answered, or not */
    bool has_state;
    bool is_forbidden;   /* it does not tell us */
    bool has_other_repo; /* its store is another place, which was told */
    struct backup_member_state state;
    uint64_t response_ms;
    struct buf report;                     /* with has_state: its last response (backup/status.h) */
    enum backup_problem_id missing_reason; /* without: why there is none */
    uint8_t requests;                      /* enum backup_request bits to send with the next poll */
    uint64_t polled_ms;
};

struct node_election {
    /* In. */
    struct driver *driver;
    uint64_t auth_key_id;   /* backup_trust_key_id */
    uint64_t recipients_id; /* cms_recipients_id */
    struct backup_uploader *uploader;
    struct backup_probe *probe;
    const struct backup_presence_check *presence_check;
    const struct net_tls_factory *tls; /* of peers; NULL: no URL wants it */
    struct net_conn_pool *pool;        /* NULL: none is kept */
    /* Out. */
    uint64_t token; /* not 0 while it is ours, and another number each time */
    /* Private. */
    struct env_timer timer;
    uint64_t last_token;
    struct election_peer peers[RAFT_MEMBERS_MAX];
    size_t peer_count;
    struct backup_member_state newest; /* life and S, as far as anybody has told */
    raft_index committed;              /* at the last tick */
    bool is_lagging;
    bool is_resigning;
    uint64_t holdoff_ms; /* how long we hold back the next time */
    uint64_t holdoff_until_ms;
};

void node_election_start(struct node_election *e);
/* This member is about to stop: the others may go on. */
void node_election_resign(struct node_election *e);
void node_election_stop(struct node_election *e);
/* What this member says. */
void node_election_state(const struct node_election *e, struct backup_member_state *out);
/* Fills one report per other member, RAFT_MEMBERS_MAX at most, and returns their number.  They
 * borrow texts that are valid until the loop runs again. */
size_t node_election_reports(const struct node_election *e, struct backup_report *out);
/* Polls the other members now and passes on these enum backup_request bits. */
void node_election_forward(struct node_election *e, uint64_t requests);

#endif
