/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/store (private): the inside of a store, shared by the files of this folder.
 *
 * Problem     Reads, writes, compactions and hashes overlap in time on one thread, each in slices;
 *             none may see the half of another.
 * Design      A write is whole within a call: txn_main is not 0 only inside it; but for one that
 *             deletes very many keys, which rests between its steps while readers go on to see the
 *             revision before it. What lasts longer
 *             says what it needs: a reader pins a revision, a hash holds compaction back until it
 *             has a view.
 * Invariants  V1 compact_rev <= current_rev; txn_main is 0 or current_rev + 1. V2 a pin's revision
 *             was current once; the physical part of a compaction waits for lower ones. V3 the
 *             hashes of compactions ascend by revision.
 * Thread      main loop.
 */
#ifndef MVCC_INTERNAL_H
#define MVCC_INTERNAL_H

#include "mvcc/removal_queue.h"
#include "mvcc/hash.h"
#include "mvcc/keyindex.h"
#include "mvcc/mvcc.h"
#include "mvcc/rebuild.h"

/* Leaves of the file that the records to be removed lie in. */
struct compact_leaves {
    struct backend_leaf items[64];
    size_t at; /* that records leave now */
    size_t len;
    uint64_t charged_bytes; /* bytes of it that stay, and are written anew */
};

/* The physical part of a compaction. */
struct mvcc_compaction {
    int64_t target;    /* revision under way, -1: none */
    int64_t prev;      /* compact revision before it */
    int64_t next;      /* asked for meanwhile, -1: none */
    int64_t next_prev; /* compact revision before `next` */
    bool needs_hash;   /* not before its hash was taken or given up */
    bool has_begun;    /* records may be gone: by a step, or before this start of the member */
    struct buf key;    /* the walk goes on here */
    struct removal_queue removals;
    bool has_dropped;  /* revisions have left the index */
    bool is_collected; /* garbage is sorted and being removed */
    bool is_scan_done; /* nothing comes after it */
    struct compact_leaves leaves;
};

/* A write in steps (write.c). */
struct write_steps {
    bool is_active;     /* it deletes more keys than one step does */
    bool is_suspended;  /* between two of them */
    bool is_in_delete;  /* it goes on at key */
    uint32_t keys_left; /* keys of this step */
    size_t op;          /* that it goes on with: of a txn, or a key of a lease */
    struct buf key;
    int delete_err;          /* of the delete under way: 0 or ERR_RPC_RESPONSE_TOO_LARGE */
    bool is_too_large;       /* the same of the txn */
    uint64_t ops_at_suspend; /* when it began to rest */
    int64_t last_rev;        /* written like this */
};

struct mvcc_store {
    struct mvcc_options opts;
    struct keyindex index;
    int64_t current_rev;
    int64_t compact_rev;
    int64_t txn_main; /* revision being written, 0: none */
    int64_t txn_sub;  /* changes made in it */
    struct write_steps steps;
    int64_t revoking_lease;     /* lease whose keys are being deleted: it forgets them itself */
    bool has_missing_leases;    /* restored keys name leases that do not exist */
    unsigned unattached_hashes; /* hashes between begin and attach */
    int64_t scheduled_rev;      /* meta/scheduledCompactRev and finishedCompactRev, -1: absent */
    int64_t finished_rev;
    struct list pins;
    struct mvcc_compaction compaction;
    struct mvcc_hash_value hashes[MVCC_HASHES_MAX]; /* by revision, ascending */
    size_t hashes_len;
    struct mvcc_counts counts;
    uint64_t ops_at_begin; /* operations, at write_begin */
    struct buf txn_path;   /* txn: which branch, one byte a txn */
    struct buf key_buf;    /* of the key that is looked at, in one piece */
};

/* The newest one in the index. */
static inline int64_t store_index_rev(const struct mvcc_store *s)
{
    return s->txn_sub > 0 ? s->txn_main : s->current_rev;
}

/* What a read sees now: inside a write its own changes. */
static inline int64_t store_read_rev(const struct mvcc_store *s)
{
    return s->steps.is_suspended ? s->current_rev : store_index_rev(s);
}

/* ---- values.c ---- */

struct value_ref {
    struct slice bytes;
    struct backend_record record;
};

/* v may be NULL. */
MUST_USE int value_get(const struct mvcc_store *s, const struct mvcc_values *v, int64_t main,
                       int64_t sub, struct value_ref *out);
void value_release(struct value_ref *r);
/* A prefetch: round, need..., done (0 or ERR_COLD). */
void values_begin(struct mvcc_values *v);
MUST_USE int values_prefetch(struct mvcc_values *v, int64_t main, int64_t sub);
MUST_USE int values_end(struct mvcc_values *v);
/* Out of a value set that has it. */
struct slice values_get_present(const struct mvcc_values *v, int64_t main, int64_t sub);

/* ---- write.c ---- */

/* deletes: so many keys at least, when it may rest in between; else 0. */
void write_begin(struct mvcc_store *s, uint64_t deletes);
void write_end(struct mvcc_store *s);
/* After a step that was not the last one: ERR_AGAIN. */
MUST_USE int write_suspend(struct mvcc_store *s);
void write_resume(struct mvcc_store *s);
/* The checks of a put against the present state; which error is first inside a txn goes by level.
 */
MUST_USE int write_put_check(const struct mvcc_store *s, const struct wire_put_req *req);
MUST_USE int write_txn_put_check(const struct mvcc_store *s, const struct wire_put_req *req);
/* Appends prev_kv (field) if asked for and body is there, then puts.  Errors: only of value_get
 * before anything is changed, and ERR_RPC_RESPONSE_TOO_LARGE. */
MUST_USE int write_put(struct mvcc_store *s, const struct wire_put_req *req,
                       const struct mvcc_values *v, struct buf *body);
/* Appends deleted and prev_kvs if body is there, then deletes.  ERR_AGAIN: again in the next step,
 * which appends nothing. */
MUST_USE int write_delete(struct mvcc_store *s, const struct wire_delete_req *req,
                          const struct mvcc_values *v, struct buf *body);
/* Bytes that write_put / write_delete will append. */
size_t write_put_body_size(const struct mvcc_store *s, const struct wire_put_req *req);
uint64_t write_delete_body_size(struct keysum sum, bool prev_kv);
/* Keys that a delete would delete now, and their bytes as repeated field. */
struct keysum write_range_sum(const struct mvcc_store *s, const struct keyrange *r);
MUST_USE int write_put_prefetch(const struct mvcc_store *s, const struct wire_put_req *req,
                                bool has_waiter, struct mvcc_values *v);
MUST_USE int write_delete_prefetch(struct mvcc_store *s, const struct wire_delete_req *req,
                                   bool has_waiter, struct mvcc_values *v);

/* ---- txn.c ---- */

/* What a read sees: that revision, and what was compacted then. */
struct read_snapshot {
    int64_t rev;
    int64_t compact_rev;
};

/* Every target but VALUE; s NULL: the key is missing. */
bool txn_index_holds(const struct wire_compare *c, int64_t lease, const struct keystate *s);
bool txn_value_holds(const struct wire_compare *c, struct slice value);
/* There is no key where it looks. */
bool txn_missing_holds(const struct wire_compare *c);
MUST_USE int txn_range_check(const struct read_snapshot *now, const struct wire_range_req *req);
void txn_succeeded_append(struct buf *body, bool succeeded);
/* Heads of ResponseOp and of the answer of that kind, then its header; room for the rest is there.
 * False: too large. */
bool txn_op_begin(struct buf *body, enum wire_op_kind kind, int64_t rev, uint64_t body_bytes);

/* ---- plan.c ---- */

/* mvcc_plan_begin as of then; the caller has a pin. */
MUST_USE int plan_begin_at(struct mvcc_store *s, const struct wire_range_req *req,
                           const struct read_snapshot *now, struct mvcc_plan *plan);
/* mvcc_plan_build; takes what it looks at from *left, which is not 0. */
MUST_USE int plan_build(struct mvcc_plan *plan, uint64_t *keys_left);

/* Fills items[] with what comes next, until want items are there behind item_at or none is left. */
void plan_load(struct mvcc_plan *plan, uint64_t want);
/* Revisions whose values carrying out the range needs, but for what the same txn changes before it;
 * extra: how many changes those may be. */
MUST_USE int plan_prefetch(struct mvcc_store *s, const struct wire_range_req *req, uint64_t extra,
                           struct mvcc_values *v);

/* ---- plan_sort.c ---- */

MUST_USE int plan_rows_add(struct mvcc_plan *plan, const struct keyview *key,
                           const struct keystate *state);
/* Is what was found the key's newest state, so that key->lease is its lease? */
bool plan_is_newest(const struct keyview *key, const struct keystate *state);
/* The order or a lease is only in the values. */
/* Too many to be sorted on the main loop. */
bool plan_sort_is_large(const struct mvcc_plan *plan);
bool plan_rows_need_values(const struct mvcc_plan *plan);
/* Sorts by what the index knows, cuts to the limit, makes items[]. */
void plan_rows_finish(struct mvcc_plan *plan);
void plan_rows_destroy(struct mvcc_plan *plan);
MUST_USE int plan_rows_prefetch(const struct mvcc_plan *plan, struct mvcc_values *v);

/* ---- plan_send.c ---- */

void plan_items_add(struct mvcc_plan *plan, struct mvcc_item item);
/* What keys_only sends of a key; lease: 0 = none, or not sent at this level. */
size_t plan_kv_append(struct buf *out, struct slice key, const struct keystate *state,
                      int64_t lease);
size_t plan_kv_size(struct slice key, const struct keystate *state);
void plan_totals_set(struct mvcc_plan *plan);

/* ---- compact.c ---- */

void compact_init(struct mvcc_store *s);
void compact_deinit(struct mvcc_store *s);
/* After a restore. */
void compact_resume(struct mvcc_store *s, int64_t scheduled);
void hashes_add(struct mvcc_store *s, struct mvcc_hash_value value);

/* ---- prefetch.c ---- */

/* As mvcc_prefetch_index, on the thread that has the index. */
void keyindex_prefetch(const struct keyindex *x, const struct slice *keys, size_t count);

/* ---- store.c ---- */

/* What a start knows of the keys before it reads meta. */
struct mvcc_loader {
    struct keyindex index;
    /* Of the records that the file tells when it is opened; its last_main is that of all. */
    struct rebuild rebuild;
    struct env_disk *disk;
    char *dir;                    /* of index files, or NULL */
    struct bolt_index_ref loaded; /* the index is that of this file; rev 0: that of all records */
    int load_err;                 /* why a file that was named is not used */
    struct mvcc_written replayed; /* the records that were read besides */
};

/* Index and revisions out of a file; leases are not looked at. */
MUST_USE int restore_file(struct mvcc_store *s, struct bolt_tx *tx);
/* As mvcc_restore; r is empty then. */
MUST_USE int restore_from_loader(struct mvcc_store *s, struct mvcc_loader *r, int64_t finished,
                                 int64_t scheduled);

#endif
