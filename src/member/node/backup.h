/* SPDX-License-Identifier: Apache-2.0
 *
 * node/backup: --backup-to: ties backup/uploader to a driver and its metrics.
 *
 * Ownership   struct node_backup is the server's, zeroed; without a URL every call does
 *             nothing.
 * Thread      main loop.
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
    /* Set before open; all may be 0. */
    struct backup_retention retention; /* 0: nothing is removed */
    int64_t base_age_s;                /* as backup_uploader_options has them */
    uint32_t piece_bytes;
    const char *data_dir;              /* where a restore has left an origin */
    const struct net_tls_factory *tls; /* to the other members */
    struct net_conn_pool *pool;
    const char *encrypt_to;            /* --backup-encrypt-to */
    const char *auth_key_files;        /* --backup-auth-key-file */
    struct backup_trust trust;         /* open loads the keys into it */
    const struct service_peers *peers; /* who is asked for proofs */
    uint64_t request_timeout_ms;
    void (*on_verifiable)(void *arg, const char *timeline); /* as of node_events */
    void *on_verifiable_arg;
    /* The rest is private. */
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
    struct backup_uploader *uploader; /* NULL: no backup was asked for */
    struct backup_probe probe;
    struct backup_prune prune;
    struct node_election election;
    struct core_read barrier;
    void (*on_barrier)(void *user, int err, const struct backup_applied_state *at);
    void *barrier_user;
};

/* o->url "": none.  ERR_*: text says what is wrong with it. */
MUST_USE int node_backup_open(struct node_backup *b, const struct objstore_options *o,
                              uint64_t interval_ms, struct driver *driver,
                              char text[DRIVER_TEXT_BYTES]);
/* The same with a store, which is b's then. */
void node_backup_init(struct node_backup *b, struct objstore *to, uint64_t interval_ms,
                      struct driver *driver);
void node_backup_start(struct node_backup *b);
/* The member is about to stop, and then: it has stopped, and everything is in its database. */
void node_backup_prepare_stop(struct node_backup *b);
void node_backup_stop(struct node_backup *b, void (*on_stopped)(void *arg), void *arg);
/* Before driver_close. */
void node_backup_close(struct node_backup *b);
void node_backup_collect(const struct node_backup *b, struct metrics *m);

/* ---- status (backup_status.c); the first three return false without --backup-to ---- */

/* About 40 KiB.  Borrows texts that are valid until the loop runs again. */
struct node_backup_status {
    struct backup_report reports[RAFT_MEMBERS_MAX + 1];
    struct backup_status status;
};

/* The backup findings of the whole cluster, as this member knows them. */
bool node_backup_evaluate(const struct node_backup *b, struct node_backup_status *out);
/* Appends the response body of /cairn/backup.  `request` is the request body: empty from 0.2.0,
 * otherwise one byte of enum backup_request bits. */
bool node_backup_peer_report(struct node_backup *b, struct slice request, struct buf *out);
/* Appends the response of cairnpb.Backup/Status.  All members act on the `requests` bits. */
bool node_backup_status(struct node_backup *b, uint64_t requests, struct buf *out);
/* A verification has ended.  `problem` is why it has no result; "": the repository has it. */
void node_backup_verified(struct node_backup *b, const char *problem);
/* Sets cairn_backup_problems; part of node_backup_collect. */
void node_backup_collect_problems(const struct node_backup *b, struct metrics *m);

#endif
