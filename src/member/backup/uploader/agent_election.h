/* SPDX-License-Identifier: Apache-2.0
 *
 * Polls the other members' backup state, and decides whether this member is the uploader
 * (backup/uploader/uploader_election.h has the ranking).
 *
 * Every 2 s it requests /cairn/backup from each other member. A member that misses two polls in a
 * row counts as down. One without the endpoint (etcd, or no --backup-to) is not a candidate. If
 * members may not poll each other (plain peer URLs), the Raft leader uploads.
 *
 * A member whose uploads have failed reports itself as failing for a while, so that another one
 * takes over. A repository that it can read may still reject its writes.
 *
 * The struct is part of struct backup_agent. At most one request per peer is in flight.
 *
 * Thread: main. See test/unit/backup/uploader_election_test.c; test/e2e/backup/backup_uploader_test.py;
 * sim/scenarios/backup_faults.c, B2.
 */
#ifndef BACKUP_UPLOADER_AGENT_ELECTION_H
#define BACKUP_UPLOADER_AGENT_ELECTION_H

#include "backup/uploader/monitor.h"
#include "backup/uploader/uploader_election.h"
#include "driver/driver.h"
#include "net/http_request.h"

/* The body of the 404 response of a member without --backup-to. */
#define ELECTION_NOT_CONFIGURED "this member has no --backup-to"

struct agent_election;

struct election_peer {
    struct agent_election *owner;
    uint64_t id;
    struct net_request_handle *request; /* NULL: no request is in flight */
    unsigned misses;                    /* consecutive polls without a response */
    bool was_polled;                    /* it has responded, or counts as down */
    bool has_state;
    bool was_distrusted; /* for its current request */
    bool is_forbidden;   /* it responds with 403 */
    bool has_other_repo; /* it uses a different repository; already logged */
    struct backup_member_state state;
    uint64_t response_ms;
    struct buf report; /* with has_state: its last response (backup/uploader/status.h) */
    enum backup_cause_id missing_reason; /* without has_state: the reason */
    uint8_t requests;                    /* enum backup_request bits to send with the next poll */
    uint64_t polled_ms;
};

struct agent_election {
    /* Input. */
    struct driver *driver;
    uint64_t auth_key_id;   /* backup_trust_key_id */
    uint64_t recipients_id; /* cms_recipients_id */
    struct backup_uploader *uploader;
    struct backup_monitor *monitor;
    struct distrust *distrust;
    const struct net_tls_factory *tls; /* for dialing peers; NULL: no URL needs TLS */
    struct net_conn_pool *pool;        /* NULL: connections are not reused */
    /* Output. */
    uint64_t token; /* nonzero while this member is the uploader; new for each election win */
    /* Private. */
    struct env_timer timer;
    uint64_t last_token;
    struct election_peer peers[RAFT_MEMBERS_MAX];
    size_t peer_count;
    bool is_resigning;
    uint64_t holdoff_ms; /* length of the last holdoff; doubles per failure, up to 60 s */
    uint64_t holdoff_until_ms;
};

/* Starts polling. Set the input fields first. */
void agent_election_start(struct agent_election *e);
/* Reports this member as unfit before a shutdown, so that another one takes over. */
void agent_election_resign(struct agent_election *e);
/* Stops polling, cancels the requests and frees the peers' reports. */
void agent_election_stop(struct agent_election *e);
/* Fills `out` with the state that this member reports. */
void agent_election_state(const struct agent_election *e, struct backup_member_state *out);
/* Points the observer at the uploader's timeline, or else at this cluster's newest one. */
void agent_election_follow(struct agent_election *e);
/* Fills one report per other member, at most RAFT_MEMBERS_MAX, and returns their number. Their
 * strings are borrowed until the event loop runs again. */
size_t agent_election_reports(const struct agent_election *e, struct backup_report *out);
/* Passes these enum backup_request bits to the other members. Polls a member now, unless a poll is
 * in flight, its last one failed or is less than 100 ms old. The bits then go with its next
 * poll. */
void agent_election_forward(struct agent_election *e, uint64_t requests);

#endif
