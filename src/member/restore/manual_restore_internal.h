/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of one `cairnctl restore` or `rejoin`. It uses a struct startup for the machines, the
 * repository and the staging directory. st->peers[0] is this machine's own server.
 *
 * Functions that fail leave their message in st->error.
 */
#ifndef RESTORE_MANUAL_RESTORE_INTERNAL_H
#define RESTORE_MANUAL_RESTORE_INTERNAL_H

#include "backup/datadir/replacement.h"
#include "restore/coordinator_decide.h"
#include "startup/internal.h"
#include "restore/manual_restore.h"

enum { MANUAL_POLL_MS = 200 };

struct restore_key_counts {
    uint64_t all, leased;
    uint64_t bytes; /* of their current versions */
};

struct manual_restore {
    const struct manual_restore_options *options;
    struct startup *st;
    struct startup_result unused_result;
    struct env_file *lock;
    struct restore_marker marker; /* as it must be on this machine */
    struct strv without;
    struct buf printed;     /* the last reason for waiting */
    uint64_t wait_end_ms;   /* 0: it does not wait */
    uint64_t step_start_ms; /* of the transfer whose progress is shown */
    bool has_started_server;
    uint64_t unlinked_revision;         /* the highest that any poll has seen; a restart loses it */
    uint64_t checked_unlinked_revision; /* up to this one, the loss needs no further question */

    /* Only on the coordinator. */
    struct coordinator_facts facts;
    struct buf refusal;        /* for COORDINATOR_REFUSE */
    struct buf backup_members; /* of the newest backup, if it was read */
    bool is_quorum_confirmed;
    uint64_t silent_since_ms;  /* since then, it has waited for a silent or empty machine; or 0 */
    char *file;                /* the database to restore, in the staging directory */
    struct backup_point point; /* of `file`; it has a timeline only if it is from the backup */
    uint64_t auth_version;     /* of `file` */
    struct backup_timeline_info backup_end; /* the newest timeline, when `file` was read */
    struct restore_key_counts keys;         /* of `file` when last counted, or as far as known */
    uint64_t disk_cluster_id;               /* with --from-disk */
    struct restore_point confirmed;         /* as it is on the disk */
    uint32_t answered_timeline;             /* 0: the administrator was not asked for one */
    struct wal_metadata stored_ids;         /* in this machine's WAL; 0: unknown */
    struct replacement_record record;       /* of the new cluster, from all polls so far */
    uint64_t recorded_revision; /* the highest first revision in the machines' records */
};

/* manual_restore.c */
/* Takes the lock, reads the markers and opens the repository. Call manual_close in any case. */
MUST_USE int manual_open(struct manual_restore *m, const struct manual_restore_options *o,
                         struct buf *error);
/* Releases the lock and frees the state. */
void manual_close(struct manual_restore *m);
/* Prints a line. */
PRINTF_LIKE(2, 3) void manual_print(const struct manual_restore *m, const char *format, ...);
/* Polls the machines, including all that a responding one names. */
MUST_USE int manual_poll(struct manual_restore *m);
/* Returns true if --without names this machine or its URL. */
bool manual_is_excluded(const struct manual_restore *m, const char *name, const char *url);
/* Returns true if the machine reports that m->marker holds it. */
bool manual_is_marked(const struct manual_restore *m, const struct startup_peer *peer);
/* Returns true if this machine has written the marker that holds it, and has not decided. */
bool manual_is_undecided(const struct manual_restore *m);
/* Writes m->marker. */
MUST_USE int manual_marker_save(struct manual_restore *m);
/* Warns that only members with removed data files may hold `revision`, and advises how to save it. */
void manual_last_copy_warn(const struct manual_restore *m, uint64_t revision);
/* Asks before a marker stops this machine's member, if that has lost its files. */
MUST_USE int manual_discard_confirm(struct manual_restore *m);
/* Starts this machine's server if it is down, or asks for a restart if it ignores markers. Acts at
 * most once. */
MUST_USE int manual_server_start(struct manual_restore *m);
/* Takes the transient failure in st->error. If this machine is fenced, reports it, pauses, clears it
 * and returns true. Returns false before the fence, and when the wait is over. */
bool manual_should_retry(struct manual_restore *m);
/* Prints st->reason if it has changed, clears it, and pauses. Fails when the wait must end. */
MUST_USE int manual_wait(struct manual_restore *m);
/* Returns true if the marker's cluster runs on `reporter`, but half of its voters lack its data or
 * are excluded. */
bool manual_is_quorum_lost(const struct manual_restore *m, const struct startup_peer *reporter);
/* Waits until the first `count` machines, unless excluded, vote in the marker's cluster, and prints the result. */
MUST_USE int manual_votes_await(struct manual_restore *m, size_t count);

/* restore_checks.c */
/* Polls this machine's server, and fails if it runs with another name, list or directory. */
MUST_USE int manual_own_server_check(struct manual_restore *m);
/* Fails if the settings of this machine's server do not allow the restored member. */
MUST_USE int manual_own_settings_check(const struct manual_restore *m);
/* Fails unless a new member with a database of `bytes` fits beside this machine's old data. */
MUST_USE int manual_space_check(const struct manual_restore *m, uint64_t bytes);
/* Polls the machines, and fails if one reports that it cannot run the verified source. */
MUST_USE int manual_machines_check(struct manual_restore *m);
/* Fails if m->disk_cluster_id accepts writes. May poll for a few election timeouts. */
MUST_USE int manual_disk_quorum_check(struct manual_restore *m);

/* restore_record.c */
/* Adds what the last poll and the repository show to m->record. */
void manual_record_update(struct manual_restore *m);
/* Completes m->record, and writes it into the staged member. */
MUST_USE int manual_record_stage(struct manual_restore *m);

/* restore_keys.c */
/* Counts the keys of a database. Returns an error of mvcc_file_each_key, without a message. */
MUST_USE int manual_keys_count(struct bolt_tx *tx, struct restore_key_counts *out);
/* Deletes all leases of m->file, and their keys. */
MUST_USE int manual_leases_drop(struct manual_restore *m);

/* restore_source.c */
/* Returns true if the source is this cluster's own backup. */
bool manual_is_own_backup(const struct manual_restore_options *o);
/* Returns the point that the source has resolved to so far. */
struct restore_point manual_source_point(const struct manual_restore *m);
/* Appends a point as "revision 7 of 2026-12-19T22:44:03Z". */
void manual_point_describe(const struct restore_point *p, struct buf *out);
/* Returns the newest timeline that has data, or a zeroed one. */
struct backup_timeline_info manual_backup_end(const struct manual_restore *m);
/* Checks the source as far as that is possible while the old cluster runs, and prints it. */
MUST_USE int manual_source_verify(struct manual_restore *m);
/* Fails if the source is the disk of a running member whose WAL is damaged. */
MUST_USE int manual_running_wal_check(const struct manual_restore *m);
/* Warns, and sets facts.lacks_newest_data, if only running members have the newest data. */
void manual_last_copy_check(struct manual_restore *m);
/* Makes m->file final. Prints any newer data, and sets facts.lacks_newest_data. */
MUST_USE int manual_source_resolve(struct manual_restore *m);

#endif
