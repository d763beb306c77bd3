/* SPDX-License-Identifier: Apache-2.0
 *
 * Continuous backup (--backup-to): connects the uploader (backup/uploader.h) to a driver, and
 * reports its status and metrics.
 *
 * The node owns struct node_backup and zeroes it. Without a backup URL, all functions may still be
 * called, but no backup runs.
 *
 * Thread: main.
 */
#ifndef NODE_BACKUP_H
#define NODE_BACKUP_H

#include "integrity/quorum_check.h"
#include "node/uploader_election.h"
#include "backup/presence_check.h"
#include "backup/uploader.h"
#include "backup/prune.h"
#include "driver/driver.h"
#include "metrics/metrics.h"
#include "service/service.h"

struct node_backup {
    /* Set before opening. All may be 0. */
    struct backup_retention retention; /* 0: nothing is pruned */
    int64_t base_age_s;                /* see backup_uploader_options, also for the next field */
    uint32_t piece_bytes;
    const char *data_dir;              /* where a restore records the parent timeline */
    const struct net_tls_factory *tls; /* for dialing peers */
    struct net_conn_pool *pool;
    const char *encrypt_to;            /* --backup-encrypt-to */
    const char *auth_key_files;        /* --backup-auth-key-file */
    struct backup_trust trust;         /* node_backup_open loads the keys into it */
    const struct service_peers *peers; /* for the quorum hash requests */
    uint64_t request_timeout_ms;
    /* see node_events.on_backup_verifiable */
    void (*on_verifiable)(void *arg, const char *timeline);
    void *on_verifiable_arg;
    /* Private. */
    struct cms_recipients *recipients;
    uint64_t interval_ms;
    bool is_draining;
    char check_problem[BACKUP_DETAIL_BYTES]; /* why the last verification did not finish; or "" */
    int64_t check_problem_s;                 /* when, by the repository's clock */
    struct backup_presence_check presence_check;
    struct quorum_check quorum_check;
    void (*on_stopped)(void *arg);
    void *stopped_arg;
    struct driver *driver;
    struct objstore *store;
    struct backup_repo repo;
    struct backup_uploader *uploader; /* NULL: no backup is configured */
    struct backup_probe probe;
    struct backup_prune prune;
    struct node_election election;
    struct core_read barrier;
    void (*on_barrier)(void *user, int err, const struct backup_applied_state *at);
    void *barrier_user;
};

/* Opens the repository at o->url and loads the encryption and authentication keys. Does nothing if
 * the URL is empty. On an error, `text` names the invalid setting. */
MUST_USE int node_backup_open(struct node_backup *b, const struct objstore_options *o,
                              uint64_t interval_ms, struct driver *driver,
                              char text[DRIVER_TEXT_BYTES]);
/* Sets up the backup on the open repository `to`, and takes ownership of it. Loads no keys. */
void node_backup_init(struct node_backup *b, struct objstore *to, uint64_t interval_ms,
                      struct driver *driver);
/* Starts the election, the uploader and the periodic checks. */
void node_backup_start(struct node_backup *b);
/* Announces the shutdown, so that another member can take over uploading. Idempotent. */
void node_backup_prepare_stop(struct node_backup *b);
/* Uploads the last changes, then calls on_stopped(arg), possibly before returning. Call
 * node_backup_prepare_stop first. All applied entries must be in the database file. */
void node_backup_stop(struct node_backup *b, void (*on_stopped)(void *arg), void *arg);
/* Frees the uploader and closes the repository. Call it before driver_close. */
void node_backup_close(struct node_backup *b);
/* Sets the backup metrics in `m`. */
void node_backup_collect(const struct node_backup *b, struct metrics *m);

/* ---- status (backup_status.c); the first three return false without --backup-to ---- */

/* The cluster's backup status, about 40 KiB. Its strings are borrowed until the event loop runs
 * again. */
struct node_backup_status {
    struct backup_report reports[RAFT_MEMBERS_MAX + 1];
    struct backup_status status;
};

/* Fills `out` with the backup findings of the whole cluster, as this member knows them. */
bool node_backup_evaluate(const struct node_backup *b, struct node_backup_status *out);
/* Appends the response body of /cairn/backup, or ELECTION_NOT_CONFIGURED if it returns false.
 * `request` is the request body: empty if the peer runs Cairn 0.2.0, otherwise one byte of enum
 * backup_request bits. */
bool node_backup_peer_report(struct node_backup *b, struct slice request, struct buf *out);
/* Appends the response of cairnpb.Backup/Status.  All members act on the `requests` bits. */
bool node_backup_status(struct node_backup *b, uint64_t requests, struct buf *out);
/* Records the end of a verification. `problem` is why it has no result, or "" if the result is in
 * the repository. */
void node_backup_verified(struct node_backup *b, const char *problem);
/* Sets cairn_backup_problems; part of node_backup_collect. */
void node_backup_collect_problems(const struct node_backup *b, struct metrics *m);

#endif
