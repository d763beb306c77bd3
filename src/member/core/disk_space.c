/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the database from filling its disk, so that deletes and compactions can still free space.
 *
 * The database is copy-on-write and commits in order. Once a commit fails with ENOSPC, the
 * tombstones and the compaction that would free pages are stuck after it.
 *
 * The capacity is the size of the database plus the free space of its disk. An eighth of it, at
 * most RESERVE_MAX_BYTES, is a reserve. As with the quota, free pages do not count as used, so
 * writes resume as soon as a compaction has removed enough.
 *
 *     free space < 2 reserves      the file shrinks at once, not after an hour
 *     contents reach the reserve   requests that add data are rejected
 *     a commit still fails twice   another program took the space; requests that need a
 *                                  commit (compact, defrag, hash, snapshot) fail at once
 *
 * Invariant: requests are rejected only at admission. Applying an entry never depends on the local
 * disk.
 *
 * See quota.c; docs/how-to/quota.md; test/e2e/storage/full_disk_test.py.
 */
#include "base/bytes.h"
#include "base/log.h"
#include "core/conditions.h"
#include "core/internal.h"

enum { RESERVE_SHARE = 8, RESERVE_MAX_BYTES = 256 << 20, RELEASE_WAL_MS = 2000 };

void core_disk_init(struct core *c)
{
    c->space.report.free_bytes = UINT64_MAX;
    c->space.capacity_bytes = UINT64_MAX;
}

uint64_t core_disk_reserve_bytes(const struct core *c)
{
    uint64_t capacity = c->space.capacity_bytes;
    return capacity == UINT64_MAX ? 0 : u64_min(capacity / RESERVE_SHARE, RESERVE_MAX_BYTES);
}

static uint64_t available_bytes(const struct core *c)
{
    uint64_t used = core_used_bytes(c), capacity = c->space.capacity_bytes;
    return capacity > used ? capacity - used : 0;
}

bool core_disk_is_full(const struct core *c)
{
    return c->is_short_of_space || c->space.is_in_reserve;
}

bool core_is_short_of_space(const struct core *c)
{
    return c->is_short_of_space;
}

bool core_is_commit_blocked(const struct core *c)
{
    return c->space.report.is_commit_blocked;
}

/* The margin keeps the state from flapping with every commit. */
static void reserve_check(struct core *c)
{
    struct core_disk_space *s = &c->space;
    uint64_t reserve = core_disk_reserve_bytes(c), available = available_bytes(c);
    bool is_in_reserve = available < reserve + (s->is_in_reserve ? reserve / 4 : 0);
    if (is_in_reserve && !s->is_in_reserve) {
        log_error(
            "the disk is nearly full; writes that add data are rejected. Free space on it, or "
            "delete keys and compact",
            LOG_U64("available-bytes", available), LOG_U64("reserve-bytes", reserve));
    } else if (!is_in_reserve && s->is_in_reserve) {
        log_info("the disk has enough free space for the database again",
                 LOG_U64("available-bytes", available));
    }
    s->wants_transfer = s->wants_transfer || (is_in_reserve && !s->is_in_reserve);
    s->is_in_reserve = is_in_reserve;
}

void core_disk_reported(struct core *c, const struct core_disk_report *report)
{
    struct core_disk_space *s = &c->space;
    struct backend *b = state_machine_backend(c->machine);
    uint64_t size = backend_size_bytes(b);
    s->report = *report;
    s->capacity_bytes =
        report->free_bytes < UINT64_MAX - size ? size + report->free_bytes : UINT64_MAX;
    reserve_check(c);
    bool is_low = core_disk_is_full(c) || report->free_bytes < 2 * core_disk_reserve_bytes(c);
    backend_disk_space_set(b, is_low, available_bytes(c));
}

void core_disk_filled(struct core *c)
{
    c->space.wants_transfer = true;
    core_priorities_resign(c, core_disk_transfer_reason(c));
}

const char *core_disk_transfer_reason(const struct core *c)
{
    return c->space.wants_transfer ? "the disk of this leader is full" : NULL;
}

void core_disk_tick(struct core *c)
{
    struct core_disk_space *s = &c->space;
    reserve_check(c);
    /* integrity.c retries the transfer until leadership has moved. A member that is elected with a
     * full disk keeps leadership, because all disks usually fill together. */
    s->wants_transfer = s->wants_transfer && core_disk_is_full(c) && replica_is_leader(c->replica);
    /* A raft snapshot releases old WAL segments, which the driver then purges. */
    if (s->report.is_wal_low && c->now_ms >= s->next_save_ms) {
        s->next_save_ms = c->now_ms + RELEASE_WAL_MS;
        replica_force_save(c->replica, false);
    }
}

/* ---- admission ---- */

/* In-flight requests count, or a burst would use up the reserve before it is noticed. */
static bool has_space_to_grow(const struct core *c)
{
    return !core_disk_is_full(c) &&
           available_bytes(c) >= core_inflight_bytes(c) + core_disk_reserve_bytes(c) / 2;
}

/* A quarter of the space stays for the compaction that removes the tombstones again. */
static bool has_space_to_delete(const struct core *c, struct slice body)
{
    struct wire_delete_req req;
    return c->space.capacity_bytes == UINT64_MAX || wire_delete_req_decode(body, &req) != 0 ||
           req.range_end.len == 0 ||
           mvcc_tombstone_bytes(state_machine_store(c->machine), &req) <=
               available_bytes(c) / 4 * 3;
}

/* kube-apiserver writes one small key before every compaction, and does not compact if that
 * fails. */
static bool starts_kube_compaction(const struct core *c, const struct core_proposal *p)
{
    enum { TXN_BYTES_MAX = 256 };
    if (p->which != WIRE_INTERNAL_TXN || p->body.len > TXN_BYTES_MAX) {
        return false;
    }
    struct arena arena;
    struct wire_txn_req txn;
    arena_init(&arena, 4096);
    bool is_match =
        wire_txn_req_decode(p->body, &arena, &txn) == 0 && txn.success_count == 1 &&
        txn.success[0].kind == WIRE_OP_PUT &&
        !mvcc_put_grows(state_machine_store(c->machine), &txn.success[0].put, MVCC_ANY_PUT_GROWS) &&
        (txn.failure_count == 0 ||
         (txn.failure_count == 1 && txn.failure[0].kind == WIRE_OP_RANGE));
    arena_deinit(&arena);
    return is_match;
}

int core_disk_admit(const struct core *c, const struct core_proposal *p)
{
    bool is_blocked = core_is_commit_blocked(c);
    if (c->is_disk_exhausted ||
        (is_blocked && (p->which == WIRE_INTERNAL_COMPACTION ||
                        backend_is_full(state_machine_backend(c->machine))))) {
        return ERR_RPC_DISK_FULL;
    }
    if (p->quota_cost > 0 && !has_space_to_grow(c)) {
        return !is_blocked && starts_kube_compaction(c, p) ? 0 : ERR_RPC_DISK_FULL;
    }
    if (p->which == WIRE_INTERNAL_DELETE_RANGE && !has_space_to_delete(c, p->body)) {
        return is_blocked ? ERR_RPC_DISK_FULL : ERR_RPC_DELETE_NEEDS_SPACE;
    }
    return 0;
}
