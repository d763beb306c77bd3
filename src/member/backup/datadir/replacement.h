/* SPDX-License-Identifier: Apache-2.0
 *
 * The replacement record: which clusters a restore has replaced, and the pure decision whether a
 * member belongs to one of them.
 *
 * A member keeps one record in member/replacement, and publishes it at /cairn/restore. Normally it is
 * the record of its own cluster. A replaced member keeps the record that has stopped it instead.
 *
 * The text is one line: cluster_id, first_revision, time_ms, coordinator_id, the number of replaced
 * IDs and those IDs, each in hex and followed by a space, and then the machines.
 *
 * Invariant: only a committed restore creates a record that names a cluster.
 *
 * Thread: any; functions that take a disk block.
 * See docs/internals/restore.md; test/unit/backup/replacement_test.c, sim/scenarios/two_clusters.c.
 */
#ifndef BACKUP_DATADIR_REPLACEMENT_H
#define BACKUP_DATADIR_REPLACEMENT_H

#include "base/buf.h"
#include "env/env.h"

enum { REPLACEMENT_IDS_MAX = 128, REPLACEMENT_MACHINES_BYTES = 8192 };

struct replacement_record {
    uint64_t cluster_id;     /* of the restored cluster; 0: there is no record */
    uint64_t first_revision; /* of that cluster; 0 if etcd's commands have created it */
    uint64_t time_ms;        /* Unix time of its creation */
    uint64_t coordinator_id; /* the member ID that the restoring machine had before; 0: none */
    uint64_t id_count;
    uint64_t ids[REPLACEMENT_IDS_MAX];         /* of the replaced clusters */
    char machines[REPLACEMENT_MACHINES_BYTES]; /* of those clusters: NAME=URL,NAME=URL */
};

/* Adds a replaced cluster. Ignores 0, the record's own ID, a duplicate and what does not fit. */
void replacement_add_cluster(struct replacement_record *r, uint64_t cluster_id);
/* Adds a machine, given as NAME=URL. Ignores a duplicate and what does not fit. */
void replacement_add_machine(struct replacement_record *r, struct slice machine);
/* Adds the cluster of `earlier` and all that it names, and raises r->time_ms above its time. */
void replacement_merge(struct replacement_record *r, const struct replacement_record *earlier);
/* Returns true if the record names this cluster as replaced. */
bool replacement_names_cluster(const struct replacement_record *r, uint64_t cluster_id);

/* Appends the record's text, or nothing if its cluster_id is 0. */
void replacement_encode(const struct replacement_record *r, struct buf *out);
/* Parses a text. Returns false, and zeroes *out, if it is empty or malformed. */
bool replacement_decode(struct slice text, struct replacement_record *out);
/* Reads the member's record. Zeroes *out if there is none; an unreadable one also logs a warning. */
void replacement_load(struct env_disk *disk, const char *data_dir, struct replacement_record *out);
/* Replaces the member's record durably. Returns a disk error, described in `error`. */
MUST_USE int replacement_save(struct env_disk *disk, const char *data_dir,
                              const struct replacement_record *r, struct buf *error);

/* ---- the decision ---- */

/* A member, and what one machine of its --join has answered. All pointers are borrowed. */
struct replacement_facts {
    uint64_t cluster_id;
    const char *machine; /* its own entry, as NAME=URL */
    bool has_data;       /* false for a joiner until it has received the cluster's state */
    uint64_t revision;
    const struct replacement_record *own;
    const struct replacement_record *offered;
    bool is_responder_a_member;  /* of this member's cluster */
    bool is_listed_by_responder; /* in its --join */
    bool is_coordinator_removed; /* this cluster has removed offered->coordinator_id */
};

/* The first row that applies is the result. */
enum replacement_row {
    REPLACEMENT_NO_RECORD,
    REPLACEMENT_COPY, /* the record is its own cluster's, and it has none: keep it */
    REPLACEMENT_OTHER_CLUSTERS,
    REPLACEMENT_OTHER_MACHINES,
    REPLACEMENT_RETIRED_RESPONDER,
    REPLACEMENT_NO_DATA_YET,
    REPLACEMENT_NOT_BELOW,
    REPLACEMENT_CREATED_LATER,
    REPLACEMENT_ALREADY_STOPPED,
    REPLACEMENT_STOP, /* stop serving, voting and uploading, and keep the record */
};

/* Returns the row that applies. Only REPLACEMENT_COPY and REPLACEMENT_STOP have an action. */
enum replacement_row replacement_decide(const struct replacement_facts *f);

#endif
