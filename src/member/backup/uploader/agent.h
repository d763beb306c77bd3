/* SPDX-License-Identifier: Apache-2.0
 *
 * The backup agent runs continuous backup (--backup-to) inside a member.
 *
 * Every member has an agent. The agents poll each other and elect one uploader, which copies every
 * committed change to the repository within seconds. The uploader also checks that the newest
 * recovery point can be restored, and deletes expired backups. All agents observe the newest
 * recovery point in the repository, and report their status (backup/uploader/status.h). A backup
 * problem never stops the member.
 *
 *     open -> start -> prepare_stop -> stop -> close
 *
 * Without a repository, all functions may still be called, but no backup runs.
 *
 * Thread: main. See docs/how-to/continuous-backup.md; test/unit/backup/uploader_test.c.
 */
#ifndef BACKUP_UPLOADER_AGENT_H
#define BACKUP_UPLOADER_AGENT_H

#include "backup/uploader/status.h"
#include "driver/driver.h"
#include "metrics/metrics.h"
#include "net/http_request.h"
#include "objstore/objstore.h"
#include "service/service.h"

/* Ends backup_upstream.read. `revision` is the source's, which the standby now has, or 0 if that
 * could not be shown. `end_ms` is the monotonic time of the source's response. */
typedef void (*backup_upstream_fn)(void *user, int64_t revision, uint64_t end_ms);

/* The source of a standby. Its own state says nothing about what the source had at a time. */
struct backup_upstream {
    /* Starts a linearizable read on the source, and calls `done` once, possibly before returning.
     * Never called while another read is in flight. */
    void (*read)(void *arg, backup_upstream_fn done, void *user);
    /* Returns why the standby does not follow the source, or NULL if it does. The text is borrowed
     * until the event loop runs again. */
    const char *(*problem)(void *arg);
    /* Like `problem`, for stale users, roles or lease TTLs. */
    const char *(*staleness)(void *arg);
    /* Returns the revision after which the standby's data may be wrong, or INT64_MAX. */
    int64_t (*trusted_rev)(void *arg);
    void *arg;
};

struct backup_agent_options {
    struct driver *driver;
    struct objstore_options to; /* the repository; url NULL or "": no backup */
    /* For simulations: replaces `to`, and no keys are loaded. The agent takes ownership. */
    struct objstore *store;
    uint64_t interval_ms;              /* between uploads of the change log */
    int64_t base_age_s;                /* maximum time between base backups; 0: one day */
    uint32_t piece_bytes;              /* per piece of a base backup; 0: the maximum */
    struct backup_retention retention; /* zeroed: nothing is pruned */
    const char *machines;              /* --initial-cluster, or the list of --join; may be NULL */
    const char *data_dir;       /* where a restore records the parent timeline; may be NULL */
    const char *encrypt_to;     /* --backup-encrypt-to; may be NULL */
    const char *auth_key_files; /* --backup-auth-key-file; may be NULL */
    const struct net_tls_factory *tls; /* for dialing peers; NULL: no URL needs TLS */
    struct net_conn_pool *pool;        /* NULL: connections are not reused */
    const struct service_peers *peers; /* for the quorum hash requests; NULL: there are no peers */
    uint64_t request_timeout_ms;       /* of those requests */
    const struct backup_upstream *upstream; /* NULL unless the member is a standby */
    /* A verification is due. Call backup_agent_verified afterwards. `timeline` is the timeline's
     * directory, a slash, and its ID in hex. May be NULL. */
    void (*on_verifiable)(void *arg, const char *timeline);
    void *arg;
    /* A base backup begins. HashKV is a CRC, like the page checksums, so it misses corruption that
     * they miss. The member should compare its data with a stronger hash now. May be NULL. */
    void (*on_base_backup)(void *arg);
    void *base_backup_arg;
};

struct backup_agent;

/* Opens the repository and loads the encryption and authentication keys. Copies `o`, whose pointers
 * must outlive the agent. On an error, `error` names the invalid setting. */
MUST_USE int backup_agent_open(const struct backup_agent_options *o, struct backup_agent **out,
                               struct buf *error);
/* Starts the election, the uploader and the periodic checks. */
void backup_agent_start(struct backup_agent *b);
/* Announces the shutdown, so that another member can take over uploading. Idempotent. */
void backup_agent_prepare_stop(struct backup_agent *b);
/* Uploads the last changes, then calls on_stopped(arg), possibly before returning. Call
 * backup_agent_prepare_stop first. All applied entries must be in the database file. */
void backup_agent_stop(struct backup_agent *b, void (*on_stopped)(void *arg), void *arg);
/* Closes the repository and frees `b`, which may be NULL. Call it before driver_close. */
void backup_agent_close(struct backup_agent *b);
/* Sets the backup metrics in `m`. */
void backup_agent_collect(const struct backup_agent *b, struct metrics *m);
/* Returns the number of the timeline that this member uploads to, or 0. */
uint32_t backup_agent_timeline(const struct backup_agent *b);
/* Returns true if this member holds wrong data, and the repository does not record that yet. */
bool backup_agent_needs_distrust(const struct backup_agent *b);
/* Returns true once a majority had another HashKV than this member in two votes in a row. */
bool backup_agent_is_outvoted(const struct backup_agent *b);
/* Returns the TLS context for the repository, which the agent owns, or NULL if there is none. */
struct tls_context *backup_agent_tls_context(const struct backup_agent *b);

/* ---- status; the first three return false without --backup-to ---- */

/* The cluster's backup status, about 40 KiB. Its strings are borrowed until the event loop runs
 * again. */
struct backup_agent_status {
    struct backup_report reports[RAFT_MEMBERS_MAX + 1];
    struct backup_status status;
};

/* Fills `out` with the backup findings of the whole cluster, as this member knows them. */
bool backup_agent_evaluate(const struct backup_agent *b, struct backup_agent_status *out);
/* Appends the response body of /cairn/backup, or the text of a 404 response if it returns false.
 * `request` is the request body: one byte of enum
 * backup_request bits. */
bool backup_agent_peer_report(struct backup_agent *b, struct slice request, struct buf *out);
/* Appends the response of cairnpb.Backup/Status.  All members act on the `requests` bits. */
bool backup_agent_status(struct backup_agent *b, uint64_t requests, struct buf *out);
/* Records the end of a verification. `problem` is why it has no result, or "" if the result is in
 * the repository. */
void backup_agent_verified(struct backup_agent *b, const char *problem);

#endif
