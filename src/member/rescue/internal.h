/* SPDX-License-Identifier: Apache-2.0
 *
 * What the files of this module share. A function with a `fault` parameter returns ERR_CORRUPT for
 * damage, and appends a clause about it unless `fault` is NULL. Every struct starts zeroed.
 */
#ifndef RESCUE_INTERNAL_H
#define RESCUE_INTERNAL_H

#include "base/map.h"
#include "bolt/salvage.h"
#include "rescue/rescue.h"
#include "wal/salvage.h"
#include "wire/kv.h"

/* ---- log_summary.c: what the WAL's entries may have done ---- */

struct logged_entry {
    raft_term term;
    uint64_t position;    /* among the WAL's entry records, including overwritten ones */
    uint32_t write_count; /* the records that it can add; UINT32_MAX: any number */
    bool may_delete;
    bool is_plain_put; /* only authentication or an alarm can reject it */
    /* The small buckets cannot be moved across it: it changes users, members, alarms or the cluster
     * version, or depends on the compaction. */
    bool is_barrier;
};

/* A put or deletion. Whether it took effect is unknown. */
struct logged_write {
    uint64_t hash;
    raft_index index;
    bool is_create; /* it runs only if a key is absent, so a client may repeat it at any time */
};

struct logged_change {
    raft_index index;
    enum { LOGGED_GRANT, LOGGED_REVOKE, LOGGED_COMPACTION, LOGGED_DELETE_RANGE } kind;
    int64_t number; /* the lease or the revision */
    int64_t ttl_s;
    struct slice key, range_end; /* in the summary's arena */
};

/* The last run of consecutive entries in the WAL. */
struct log_summary {
    raft_index before; /* the entries are (before, last] */
    raft_index last;
    raft_index commit; /* above `last` if entries are lost */
    struct logged_entry *entries;
    struct logged_write *writes;   /* sorted by hash and index */
    struct logged_change *changes; /* in log order */
    size_t entry_cap, write_count, write_cap, change_count, change_cap;
    struct arena arena;
    struct wal_contents cluster_entries; /* those of cluster_update_filter */
    struct raft_snapshot_meta snapshot;  /* the newest committed one */
    struct wal_metadata ids;
    bool starts_empty; /* it is the whole log of a cluster that began without data */
    bool has_damaged_end;
    bool changes_users;    /* or roles */
    char *damaged_segment; /* of the first damage in the last segment that has any, or NULL */
    uint64_t damaged_offset;
};

struct rescue {
    const struct rescue_config *conf;
    struct rescue_report *report;
    struct buf *error;
    char *wal_dir;
    struct log_summary log;
    struct bolt_salvage db; /* the member's own file */
    uint64_t progress_calls;
};

/* Reports progress now and then. Not for use inside the event loop. */
void rescue_progress(struct rescue *r, const char *step, uint64_t done, uint64_t total);

/* Reads r->wal_dir into r->log. Fails only if it is unreadable or has no member ID. */
MUST_USE int log_summary_read(struct rescue *r);
/* Frees the summary. */
void log_summary_deinit(struct log_summary *log);
/* Returns the entry at `index`, which must be in the summary. */
const struct logged_entry *log_summary_entry(const struct log_summary *log, raft_index index);
/* Returns the last barrier up to `index`, or log->before. */
raft_index log_summary_barrier(const struct log_summary *log, raft_index index);
/* Counts the entries in (after, last] that can add a record. */
uint64_t log_summary_writers(const struct log_summary *log, raft_index after, raft_index last);
/* Returns true if an entry deletes `key` or a range with it. */
bool log_summary_deletes(const struct log_summary *log, struct slice key);

/* A record of the key bucket, without its bytes. */
struct record {
    int64_t revision;
    uint64_t key_hash;
    uint64_t hash;                  /* as in the write that made it */
    uint16_t sub, version, created; /* the low bits, which suffice to compare neighbors */
    bool is_tombstone, is_first_version;
};

/* Sets the hashes of `record`, whose `is_tombstone` is set. */
void record_hash(struct record *record, const struct wire_kv *kv);
/* Returns the last write up to entry `index` that can have made `record`, or NULL. Sets *out_is_unique
 * if it is a put with the record's contents, and no other write in the log can have made it. */
const struct logged_write *log_summary_explain(const struct log_summary *log,
                                               const struct record *record, raft_index index,
                                               bool *out_is_unique);

/* ---- root.c: the small buckets ---- */

struct root_item {
    enum schema_bucket bucket;
    struct slice key, value;
};

/* One copy of the root bucket, with all buckets but `key` in memory. */
struct root {
    struct bolt_tree keys;
    struct root_item *items;
    size_t count, cap;
    struct arena arena;
    raft_index index;            /* the consistent index */
    int64_t scheduled, finished; /* compaction */
    bool has_term;               /* etcd 3.4 has none, and advances the index only with keys */
    bool has_unchecked_users;    /* users or roles have pages of their own, without a checksum */
    bool may_reject;             /* authentication or an alarm is on */
};

/* Reads `tree`, and compares its leases with the log. Always call root_deinit. */
MUST_USE int root_read(struct bolt_salvage *file, struct bolt_tree tree,
                       const struct log_summary *log, struct root *out, struct buf *fault);
/* Frees and zeroes `root`. */
void root_deinit(struct root *root);
/* Writes the buckets as they were after entry `index`. No barrier may lie between that and
 * root->index. Returns the errors of `tx`. */
MUST_USE int root_write(const struct root *root, const struct log_summary *log, raft_index index,
                        struct bolt_tx *tx);

/* ---- records.c: the key bucket ---- */

struct records {
    struct record *items; /* in revision order; the caller frees them */
    size_t count, cap;
};

/* How the newest records line up with the log. */
struct alignment {
    raft_index last_index; /* the last record is from this entry or an earlier one */
    int64_t verified_from; /* the log explains all records from this revision on */
    /* The last complete revision that only one entry explains, and that entry. 0: none. */
    int64_t anchor_revision;
    raft_index anchor_index;
    bool is_confirmed; /* too much agrees for a coincidence */
};

/* The next three functions keep only the records before a fault. */

/* Reads the records of `tree`. */
MUST_USE int records_read(struct rescue *r, struct bolt_salvage *file, struct bolt_tree tree,
                          struct records *out, struct buf *fault);
/* Checks that no revision and no version of a key is missing above `scheduled`, and that no key
 * occurs twice up to `finished`. */
MUST_USE int records_check(struct records *records, int64_t scheduled, int64_t finished,
                           struct buf *fault);
/* Compares the records with the entries up to `index`. `out` is valid only after success. */
MUST_USE int records_align(struct records *records, const struct root *root,
                           const struct log_summary *log, raft_index index, struct alignment *out,
                           struct buf *fault);
/* Returns the last record's revision, or 1 for none. */
int64_t records_revision(const struct records *records);

/* ---- free_pages.c: evidence from all pages of the member's file ---- */

struct comparison {
    uint64_t equal, different;
};

/* How the records in any page compare with a result. */
struct cross_check {
    struct comparison base, replayed;
    bool has_newer; /* than the result */
};

/* Returns true if a branch page has the tree at `page`, which starts with `first`, as a later child. */
bool free_pages_show_parent(struct rescue *r, uint64_t page, const struct record *first);
/* Returns true if a page has a key from before `records` that they lack without a known reason. */
bool free_pages_show_lost_key(struct rescue *r, const struct records *records);
/* Compares all pages with the key bucket of a result at `revision`. */
struct cross_check free_pages_compare(struct rescue *r, struct bolt_bucket *keys,
                                      int64_t base_revision, int64_t revision);

/* ---- base.c, intact_start.c: complete data to replay onto ---- */

struct base {
    struct bolt_salvage *file; /* borrowed */
    struct root root;
    raft_index index; /* the base is the state after this entry */
    int64_t revision; /* later records of root.keys are not part of it */
    struct alignment alignment;
    bool has_checksums; /* on all pages */
};

/* Verifies the current state of `file`. May use r->conf->to, and return the errors of base_replay.
 * Always call root_deinit, as after the next function. */
MUST_USE int base_verify(struct rescue *r, struct bolt_salvage *file, struct base *out,
                         struct buf *fault);
/* Finds an intact start of the key tree in r->db, and small buckets for it. */
MUST_USE int base_find_intact_start(struct rescue *r, struct base *out, struct buf *fault);

/* ---- replay.c ---- */

/* Replaces r->conf->to with `base` and the entries up to `last` applied to it. Sets `replayed` and
 * `members` of the report. Describes a failure in r->error. */
MUST_USE int base_replay(struct rescue *r, const struct base *base, raft_index last);
/* Like base_replay, with a copy of all files of a member that can start. */
MUST_USE int member_replay(struct rescue *r, const struct offline_member *member);
/* Opens the database in r->conf->to read-only, with its key bucket. */
MUST_USE int result_open(struct rescue *r, struct bolt_tx **out, struct bolt_bucket **out_keys);

#endif
