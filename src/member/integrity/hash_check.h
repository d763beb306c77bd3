/* SPDX-License-Identifier: Apache-2.0
 *
 * Decision logic of etcd's corruption checks, which compare HashKV between members.
 *
 * A false alarm stops a healthy cluster, so the decisions match etcd's CorruptionChecker and
 * tolerate peers that lag or do not respond. This is a state machine without I/O. The caller
 * repeats hash_check_step, performs the step and reports it with hash_check_on_*, until the step is
 * HASH_CHECK_DONE and `verdict` is set.
 *
 *   initial   local hash; peers' hashes at that revision                 -> start or refuse
 *   periodic  local hash; peers' hashes; linearizable read; local hash   -> at most one alarm
 *   compact   peers' hashes at the newest cached compaction hash, and at
 *             older ones while some peer cannot be compared              -> alarms
 *
 * After a compaction, a revision without live keys is not compared, because equal data can have
 * different hashes there (mvcc/hash.h). Cairn peers decline to return such a hash but etcd peers do
 * not, so the local hash decides. Corruption is then detected once a key exists again.
 *
 * Invariant: each peer is awaited once per round. Duplicate responses and unknown IDs are ignored.
 * Ownership: the caller owns the struct; it needs no cleanup. Thread: any.
 * See peer-protocol 6.9; test/unit/integrity/hash_check_test.c.
 */
#ifndef INTEGRITY_HASH_CHECK_H
#define INTEGRITY_HASH_CHECK_H

#include "membership/peer_body.h"

enum {
    HASH_CHECK_PEERS_MAX = 2 * RAFT_MEMBERS_MAX, /* voters and learners */
    HASH_CHECK_HASHES_MAX = 16, /* at least as many compaction hashes as the store caches */
};

enum hash_check_kind { HASH_CHECK_INITIAL, HASH_CHECK_PERIODIC, HASH_CHECK_COMPACT };

enum hash_check_step {
    HASH_CHECK_NEED_LOCAL, /* the local HashKV at the current revision */
    HASH_CHECK_NEED_PEERS, /* each peer's /members/hashkv at a given revision */
    HASH_CHECK_NEED_READ,  /* a linearizable read */
    HASH_CHECK_DONE,
};

struct hash_check_peer {
    uint64_t id;
    bool has_responded;
    int err; /* 0 if `hash` is valid */
    struct member_hash hash;
};

struct hash_check_verdict {
    int err; /* ERR_CORRUPT from the initial check, or why a check could not run */
    /* member IDs to raise CORRUPT for; ID 0 is the whole cluster */
    uint64_t alarms[HASH_CHECK_PEERS_MAX + 1];
    size_t alarm_count;
    int64_t checked_rev; /* HASH_CHECK_COMPACT: the newest revision verified on all members */
};

struct hash_check {
    enum hash_check_kind kind;
    enum hash_check_step step;
    uint64_t local_id;
    struct member_hash first;
    struct member_hash second;
    bool has_first;
    struct hash_check_peer peers[HASH_CHECK_PEERS_MAX];
    size_t peer_count;
    /* HASH_CHECK_COMPACT: unverified hashes, newest first */
    struct member_hash hashes[HASH_CHECK_HASHES_MAX];
    size_t hash_count;
    size_t hash_at;
    struct hash_check_verdict verdict;
};

/* Starts a check against all other members of `ms` that have peer URLs. */
void hash_check_begin(struct hash_check *c, enum hash_check_kind kind, uint64_t local_id,
                      const struct membership *ms);
/* Supplies the store's cached compaction hashes, in any order. Call it right after hash_check_begin
 * with HASH_CHECK_COMPACT. Hashes up to `checked_rev`, the previous verdict's value or 0, are
 * skipped. */
void hash_check_set_hashes(struct hash_check *c, const struct member_hash *hashes, size_t count,
                           int64_t checked_rev);

/* Returns the next step. For HASH_CHECK_NEED_PEERS, *out_rev is the revision to request. */
enum hash_check_step hash_check_step(const struct hash_check *c, int64_t *out_rev);
/* Reports the local hash. A nonzero `err` ends the check. */
void hash_check_on_local(struct hash_check *c, int err, const struct member_hash *hash);
/* Reports a peer's hash. `err` is the result of member_hash_response_parse, or any other error if
 * the peer was unreachable. `hash` is read only if `err` is 0. */
void hash_check_on_peer(struct hash_check *c, uint64_t id, int err, const struct member_hash *hash);
/* Reports the linearizable read. A nonzero `err` ends the check. */
void hash_check_on_read(struct hash_check *c, int err);

#endif
