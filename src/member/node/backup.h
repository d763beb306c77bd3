/* SPDX-License-Identifier: Apache-2.0
 *
 * node/backup: --backup-to: ties backup/ship to a driver and its metrics.
 *
 * Ownership   struct assembly_backup is the server's, zeroed; without a URL every call does
 *             nothing.
 * Thread      main loop.
 */
#ifndef NODE_BACKUP_H
#define NODE_BACKUP_H

#include "integrity/quorum_check.h"
#include "node/turn.h"
#include "backup/audit.h"
#include "backup/ship.h"
#include "backup/sweep.h"
#include "driver/driver.h"
#include "metrics/metrics.h"
#include "service/service.h"

struct assembly_backup {
    /* Set before open; all may be 0. */
    struct backup_keep keep; /* 0: nothing is removed */
    int64_t image_age_s;     /* as backup_ship_options has them */
    uint32_t piece_bytes;
    const char *data_dir;              /* where a restore has left an origin */
    const struct net_tls_factory *tls; /* to the other members */
    struct net_ask_pool *pool;
    const char *encrypt_to;            /* --backup-encrypt-to */
    const char *auth_key_files;        /* --backup-auth-key-file */
    struct backup_trust trust;         /* open loads the keys into it */
    const struct service_peers *peers; /* who is asked for proofs */
    uint64_t ask_timeout_ms;
    void (*on_proved)(void *arg, const char *life); /* as of assembly_events */
    void *on_proved_arg;
    /* The rest is private. */
    struct cms_readers *readers;
    uint64_t interval_ms;
    bool is_leaving;
    char check_problem[BACKUP_DETAIL_BYTES]; /* why the last verification did not finish; or "" */
    int64_t check_problem_s;                 /* when, by the repository's clock */
    struct backup_audit audit;
    struct assembly_prove prove;
    void (*on_stopped)(void *arg);
    void *stopped_arg;
    struct driver *driver;
    struct object_store *store;
    struct backup_repo repo;
    struct backup_ship *ship; /* NULL: no backup was asked for */
    struct backup_survey survey;
    struct backup_sweep sweep;
    struct assembly_turn turn;
    struct core_read barrier;
    void (*on_barrier)(void *user, int err, const struct backup_position *at);
    void *barrier_user;
};

/* o->url "": none.  ERR_*: text says what is wrong with it. */
MUST_USE int assembly_backup_open(struct assembly_backup *b, const struct object_options *o,
                                  uint64_t interval_ms, struct driver *driver,
                                  char text[DRIVER_TEXT_BYTES]);
/* The same with a store, which is b's then. */
void assembly_backup_begin(struct assembly_backup *b, struct object_store *to, uint64_t interval_ms,
                           struct driver *driver);
void assembly_backup_start(struct assembly_backup *b);
/* The member is about to stop, and then: it has stopped, and everything is in its database. */
void assembly_backup_leave(struct assembly_backup *b);
void assembly_backup_stop(struct assembly_backup *b, void (*on_stopped)(void *arg), void *arg);
/* Before driver_close. */
void assembly_backup_close(struct assembly_backup *b);
void assembly_backup_collect(const struct assembly_backup *b, struct metrics *m);

/* ---- status (backup_status.c); the first three return false without --backup-to ---- */

/* About 40 KiB.  Borrows texts that are valid until the loop runs again. */
struct assembly_backup_status {
    struct backup_report reports[RAFT_MEMBERS_MAX + 1];
    struct backup_status status;
};

/* The backup findings of the whole cluster, as this member knows them. */
bool assembly_backup_evaluate(const struct assembly_backup *b, struct assembly_backup_status *out);
/* Appends the response body of /cairn/backup.  `request` is the request body: empty from 0.2.0,
 * otherwise one byte of enum backup_request bits. */
bool assembly_backup_word(struct assembly_backup *b, struct slice request, struct buf *out);
/* Appends the response of cairnpb.Backup/Status.  All members act on the `requests` bits. */
bool assembly_backup_status(struct assembly_backup *b, uint64_t requests, struct buf *out);
/* A verification has ended.  `problem` is why it has no result; "": the repository has it. */
void assembly_backup_checked(struct assembly_backup *b, const char *problem);
/* Sets cairn_backup_problems; part of assembly_backup_collect. */
void assembly_backup_collect_problems(const struct assembly_backup *b, struct metrics *m);

#endif
