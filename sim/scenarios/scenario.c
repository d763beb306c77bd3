/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/scenarios/scenario.h"

#define BIT(f) (1u << (f))
#define CRASHES (BIT(FAULT_POWER) | BIT(FAULT_KILL))
#define CUTS (BIT(FAULT_ISOLATE) | BIT(FAULT_SPLIT) | BIT(FAULT_ONE_WAY))

/* every log and the model keep all values, which could otherwise reach gigabytes */
enum { BUSY_VALUE_BYTES = 1000 };

static void weights(struct run_options *o, const unsigned w[OP_COUNT])
{
    memcpy(o->weights, w, sizeof(o->weights));
}

static void busy(struct run_options *o)
{
    o->clients = 4;
    o->think_max_ms = 3;
    if (o->value_bytes_max > BUSY_VALUE_BYTES) {
        o->value_bytes_max = BUSY_VALUE_BYTES;
    }
    o->fault_min_ms = 100;
    o->fault_max_ms = 1500;
}

/* ---- bugs found in etcd ---- */

static void high_load(struct run_options *o)
{
    busy(o);
    o->batch_ops = 10000;
    weights(o, (const unsigned[OP_COUNT]){[OP_PUT] = 10, [OP_DELETE] = 2, [OP_GET] = 1});
}

static void writes(struct run_options *o)
{
    busy(o);
    weights(o, (const unsigned[OP_COUNT]){[OP_PUT] = 10, [OP_GET] = 5});
}

static void watching(struct run_options *o)
{
    busy(o);
    o->watchers = 3;
    o->keys = 4;
    weights(o, (const unsigned[OP_COUNT]){[OP_PUT] = 10, [OP_DELETE] = 4, [OP_TXN] = 2});
}

static void watching_txns(struct run_options *o)
{
    watching(o);
    weights(o, (const unsigned[OP_COUNT]){[OP_TXN] = 10, [OP_PUT] = 1});
}

/* About one change between the end of a stream and its reopening. */
static void watching_low_rate(struct run_options *o)
{
    watching(o);
    o->clients = 1;
    o->think_max_ms = 1000;
}

static void starving(struct run_options *o)
{
    watching(o);
    o->value_bytes_max = 100000; /* two values fill a stream's window */
    o->think_max_ms = 100;
}

static void compacting(struct run_options *o)
{
    busy(o);
    o->keys = 10;
    o->compaction_batch = 1;
    weights(o, (const unsigned[OP_COUNT]){
                   [OP_PUT] = 6, [OP_DELETE] = 4, [OP_COMPACT] = 3, [OP_GET] = 3});
}

static void compacting_watched(struct run_options *o)
{
    compacting(o);
    o->watchers = 3;
    o->keys = 2;
}

static void snapshots(struct run_options *o)
{
    busy(o);
    o->snapshot_count = 10;
    o->snapshot_catchup = 1;
    o->log_bytes_max = 4096;
}

static void databases_lost(struct run_options *o)
{
    snapshots(o);
    o->destroys_db = true;
}

/* The resyncing member's log is often ahead of the database that it receives. */
static void databases_lost_early(struct run_options *o)
{
    busy(o);
    o->batch_interval_ms = 5;
    o->destroys_db = true;
}

/* Compaction hashes and outgoing snapshots read a database while it is being replaced. */
static void snapshots_read(struct run_options *o)
{
    snapshots(o);
    o->compaction_batch = 1;
    o->disk_min_ns = 500000;
    o->disk_max_ns = 15000000;
    o->think_max_ms = 20;
    weights(o, (const unsigned[OP_COUNT]){[OP_PUT] = 8, [OP_COMPACT] = 4, [OP_GET] = 2});
}

static void txns_at_old_revisions(struct run_options *o)
{
    busy(o);
    weights(o, (const unsigned[OP_COUNT]){[OP_TXN] = 10, [OP_COMPACT] = 3, [OP_PUT] = 3});
}

static void reads(struct run_options *o)
{
    busy(o);
    weights(o, (const unsigned[OP_COUNT]){[OP_GET] = 10, [OP_PUT] = 4});
}

/* At startup much of the log is not in the database yet, and clients connect immediately. */
static void reads_at_starts(struct run_options *o)
{
    reads(o);
    o->batch_interval_ms = 5000;
    o->batch_ops = 10000;
    o->fault_max_ms = 500;
}

/* ---- storage-formats 8 ---- */

static void small_batches(struct run_options *o)
{
    writes(o);
    o->batch_interval_ms = 5;
    o->batch_ops = 1;
}

static void small_segments(struct run_options *o)
{
    writes(o);
    o->wal_segment_bytes = 16384;
    o->value_bytes_max = 2000;
}

/* ---- docs/internals/storage.md ---- */

/* Snapshots are saved right after startup, and the WAL is purged down to one segment. */
static void snapshots_minimal_wal(struct run_options *o)
{
    snapshots(o);
    o->wal_segment_bytes = 16384;
    o->value_bytes_max = 20000;
    o->think_max_ms = 20;
    o->batch_interval_ms = 5;
    o->files_max = 1;
}

/* Every preallocated segment is a recycled one, concurrent with purges and reads for slow
 * followers. */
static void segments_reused(struct run_options *o)
{
    snapshots(o);
    o->wal_segment_bytes = 65536;
    o->value_bytes_max = 9000; /* a torn write exposes the old contents */
    o->files_max = 2;
}

/* Heartbeats arrive while snapshots are being written. */
static void snapshots_that_fail(struct run_options *o)
{
    snapshots(o);
    o->error_file_pattern = "*.snap";
    o->think_max_ms = 10;
    o->heartbeat_ms = 10;
    o->election_ms = 500;
    o->disk_min_ns = 5000000;
    o->disk_max_ns = 50000000;
}

/* An isolated leader keeps appending its clients' requests while the others move ahead. */
static void snapshots_over_uncommitted(struct run_options *o)
{
    snapshots(o);
    o->think_max_ms = 1;
    o->timeout_max_ms = 110;
    o->isolates_leaders = true;
}

/* Live values lie on uncached pages, and members are at different revisions and compactions. */
static void corrupt_and_lagging(struct run_options *o)
{
    busy(o);
    o->corrupts_while_lagging = true;
    o->saves_snapshots = o->has_backup = false;
    o->quota_bytes = 0;
    o->page_cache_bytes = 1 << 16;
    o->keys = 120;
    o->value_bytes_max = 3000;
    o->think_max_ms = 60;
    o->fault_min_ms = 500;
    o->fault_max_ms = 3000;
    weights(
        o, (const unsigned[OP_COUNT]){[OP_PUT] = 20, [OP_TXN] = 8, [OP_GET] = 6, [OP_COMPACT] = 1});
}

static void lagging_wal(struct run_options *o)
{
    writes(o);
    o->batch_interval_ms = 5;
    o->weights[OP_GRANT] = 3;
    o->weights[OP_KEEPALIVE] = 6;
}

static void uncached_pages(struct run_options *o)
{
    busy(o);
    o->page_cache_bytes = 1 << 18;
    o->keys = 40;
    o->value_bytes_max = 20000;
    o->think_max_ms = 10;
    weights(o,
            (const unsigned[OP_COUNT]){[OP_PUT] = 10, [OP_TXN] = 6, [OP_DELETE] = 3, [OP_GET] = 3});
}

static void uncached_reads(struct run_options *o)
{
    uncached_pages(o);
    o->disk_min_ns = 500000;
    o->disk_max_ns = 20000000;
    o->timeout_max_ms = 300;
    weights(o, (const unsigned[OP_COUNT]){[OP_PUT] = 6, [OP_GET] = 10});
}

static void leases(struct run_options *o)
{
    busy(o);
    weights(o, (const unsigned[OP_COUNT]){
                   [OP_PUT] = 6, [OP_GRANT] = 4, [OP_KEEPALIVE] = 8, [OP_REVOKE] = 1});
}

static void checkpoints(struct run_options *o)
{
    leases(o);
    o->lease_checkpoints = true;
    o->lease_checkpoint_ms = 300;
}

/* A lease is renewed while its checkpoint is written, and then not again until the leader
 * changes. */
static void checkpoints_late(struct run_options *o)
{
    checkpoints(o);
    o->lease_checkpoint_ms = 1000;
    o->think_max_ms = 1000;
    o->disk_min_ns = 20000000;
    o->disk_max_ns = 200000000;
    o->batch_ops = 100; /* with one commit per operation, this disk cannot keep up */
    o->fault_min_ms = 2000;
    o->fault_max_ms = 8000;
    weights(o, (const unsigned[OP_COUNT]){[OP_GRANT] = 6, [OP_KEEPALIVE] = 8});
}

/* Each lease is renewed about once per TTL and revocation is slow, so some renewals race with
 * it. */
static void late_renewals(struct run_options *o)
{
    busy(o);
    o->think_max_ms = 50;
    o->disk_min_ns = 20000000;
    o->disk_max_ns = 200000000;
    o->timeout_max_ms = 2000;
    weights(o, (const unsigned[OP_COUNT]){[OP_PUT] = 2, [OP_GRANT] = 3, [OP_KEEPALIVE] = 4});
}

static void membership_changes(struct run_options *o)
{
    busy(o);
    o->fault_min_ms = 50;
    o->fault_max_ms = 800;
    o->think_max_ms = 10;
}

static void votes(struct run_options *o)
{
    busy(o);
    o->pre_vote = false;
    o->heartbeat_ms = 50;
    o->election_ms = 500;
    o->fault_min_ms = 100;
    o->fault_max_ms = 1000;
    o->think_max_ms = 20;
}

static void auth(struct run_options *o)
{
    busy(o);
    o->weights[OP_AUTH] = 6;
    o->think_max_ms = 20;
    o->snapshot_count = o->snapshot_count > 100 ? 100 : o->snapshot_count;
    o->snapshot_catchup = 5;
}

static void auth_changes(struct run_options *o)
{
    auth(o);
    o->snapshot_count = 10;
    o->snapshot_catchup = 1;
    weights(o, (const unsigned[OP_COUNT]){[OP_GET] = 8, [OP_PUT] = 4, [OP_AUTH] = 8});
}

/* Old entries are replicated one at a time, so some members have them but not the leader's first
 * entry. */
static void figure_8(struct run_options *o)
{
    votes(o);
    o->isolates_leaders = true;
    o->message_bytes_max = 1;
    o->log_bytes_max = 0; /* reading them one by one from the WAL would be too slow */
    o->heartbeat_ms = 20;
    o->election_ms = 200;
    o->fault_min_ms = 1000;
    o->fault_max_ms = 3000;
    o->timeout_max_ms = 300;
}

/* Some elections are won before the winner's own disk has synced anything. */
static void votes_with_killed_leaders(struct run_options *o)
{
    votes(o);
    o->kills_new_leaders = true;
    o->disk_min_ns = 1000000;
    o->disk_max_ns = 100000000;
}

static void small_quota(struct run_options *o)
{
    busy(o);
    o->keys = 10;
    o->is_compact_only = false;
    o->quota_bytes = quota_for(o);
    o->snapshot_count = o->snapshot_count > 100 ? 100 : o->snapshot_count;
    o->snapshot_catchup = 5;
    weights(o, (const unsigned[OP_COUNT]){
                   [OP_PUT] = 10, [OP_TXN] = 2, [OP_DELETE] = 1, [OP_GRANT] = 1, [OP_GET] = 2});
}

/* Some values exceed the reserve, so that they raise the alarm. */
static void small_quota_large_values(struct run_options *o)
{
    small_quota(o);
    o->keys = 4;
    o->value_bytes_max = 20000;
}

static void small_quota_compact_only(struct run_options *o)
{
    small_quota(o);
    o->is_compact_only = true;
    o->duration_ms = 60000;
}

/* Responses exceed the flow-control window on slow links, so compactions run while they are
 * sent. */
static void large_ranges(struct run_options *o)
{
    compacting(o);
    o->clients = RUN_CLIENTS_MAX;
    o->keys = 60;
    o->value_bytes_max = 60000;
    o->range_refill_items = 1;
    o->page_cache_bytes = 1 << 18;
    o->compaction_batch = 1000;
    o->net_min_ns = 10000000;
    o->net_max_ns = 50000000;
    o->timeout_max_ms = 8000;
    weights(o, (const unsigned[OP_COUNT]){[OP_PUT] = 8, [OP_COMPACT] = 3, [OP_GET] = 8});
}

/* Deletions take several steps, interleaved with reads, watches and kills. */
static void large_deletes(struct run_options *o)
{
    busy(o);
    o->keys = 40;
    o->write_keys = 1;
    o->batch_interval_ms = 5;
    o->batch_ops = 10;
    o->watchers = 3;
    weights(o, (const unsigned[OP_COUNT]){
                   [OP_PUT] = 10, [OP_DELETE] = 6, [OP_TXN] = 4, [OP_GET] = 8, [OP_COMPACT] = 1});
}

static void snapshot_restore(struct run_options *o)
{
    busy(o);
    o->saves_snapshots = true;
    o->duration_ms /= 2; /* the restored cluster runs the other half */
}

/* The restored database gets few commits for a long time. */
static void snapshot_restore_low_rate(struct run_options *o)
{
    snapshot_restore(o);
    o->think_max_ms = 1000;
    o->batch_interval_ms = 5000;
    o->batch_ops = 10000;
}

static void backed_up(struct run_options *o)
{
    compacting(o);
    o->has_backup = true;
    o->saves_snapshots = false;
    o->quota_bytes = 0;
    o->compaction_batch = 100;
    o->think_max_ms = 200;
    o->fault_min_ms = 1000;
    o->fault_max_ms = 5000;
    weights(o, (const unsigned[OP_COUNT]){
                   [OP_PUT] = 10, [OP_DELETE] = 4, [OP_TXN] = 2, [OP_COMPACT] = 1, [OP_GRANT] = 1});
}

/* Followers install snapshots while membership and the compatibility version change. */
static void backed_up_changes(struct run_options *o)
{
    backed_up(o);
    o->snapshot_count = 10;
    o->snapshot_catchup = 1;
}

static void wiped(struct run_options *o)
{
    backed_up_changes(o);
    o->has_join_list = true;
    o->duration_ms *= 2;
    o->weights[OP_GET] = 5;
}

static void snapshot_restore_with_auth(struct run_options *o)
{
    auth(o);
    o->saves_snapshots = true;
    o->duration_ms /= 2;
}

static void greedy(struct run_options *o)
{
    busy(o);
    o->greedy = RUN_GREEDY_MAX;
    o->watchers = 3;
    o->think_max_ms = 20;
}

static void hash_checks(struct run_options *o)
{
    compacting(o);
    o->corrupt_check_ms = 300;
    o->compact_hash_check_ms = 200;
}

/* Many writes follow the disk copies. */
static void rolled_back(struct run_options *o)
{
    writes(o);
    o->think_max_ms = 20;
    o->rolls_back_disks = true;
    o->saves_snapshots = false;
    o->quota_bytes = 0;
}

static void single_fault(struct run_options *o)
{
    writes(o);
    o->is_single_fault = true;
    o->saves_snapshots = o->has_backup = false;
    o->quota_bytes = 0;
    o->think_max_ms = 20;
    o->disk_min_ns = 100000;
    o->disk_max_ns = 3000000;
    o->net_min_ns = 50000;
    o->net_max_ns = 1000000;
    o->timeout_max_ms = 8000;
}

/* Clients wait long enough to see their writes repeated. */
static void patient_writes(struct run_options *o)
{
    writes(o);
    o->think_max_ms = 20;
    o->timeout_max_ms = 8000;
    o->fault_min_ms = 500;
    o->fault_max_ms = 3000;
}

static void patient_writes_with_snapshots(struct run_options *o)
{
    patient_writes(o);
    o->snapshot_count = 10;
    o->snapshot_catchup = 1;
    o->log_bytes_max = 4096;
    o->wal_segment_bytes = 16384;
}

static void priorities(struct run_options *o)
{
    patient_writes(o);
    o->has_priorities = true;
}

static void false_peer_down(struct run_options *o)
{
    leases(o);
    o->fault_max_ms = 1000;
}

static void false_peer_down_one_follower(struct run_options *o)
{
    single_fault(o);
    o->notifies_one_follower = true;
}

static void start_at_3_5(struct run_options *o)
{
    busy(o);
    o->compat_version = COMPAT_3_5;
}

static void version_in_snapshot(struct run_options *o)
{
    snapshots(o);
    o->compat_version = COMPAT_3_7;
}

static const struct scenario scenarios[] = {
    {"crash-under-load", "etcd 13766", CRASHES, 3, high_load},
    {"single-member-power-loss", "etcd 14370", BIT(FAULT_POWER), 1, writes},
    {"crash-in-defrag", "etcd 14685: page relocation and file truncation",
     CRASHES | BIT(FAULT_DEFRAG), 3, writes},
    {"progress-overtakes", "etcd 15220", BIT(FAULT_SLOW_LINK) | BIT(FAULT_TRANSFER), 3, watching},
    {"watch-back-in-time", "etcd 15271", CUTS | BIT(FAULT_RESET), 3, watching},
    {"watch-txn-twice", "etcd 17247", BIT(FAULT_RESET), 3, watching_txns},
    {"watch-starved", "etcd 17529", BIT(FAULT_SLOW_LINK), 3, starving},
    {"crash-in-compaction", "etcd 17780, storage-formats 8 C1-C4", CRASHES, 3, compacting},
    {"compaction-on-delete", "etcd 18089, 19179", BIT(FAULT_KILL), 3, compacting_watched},
    {"two-snapshots", "etcd 18055", CUTS | BIT(FAULT_RESET), 3, snapshots},
    {"txn-reads-compacted", "etcd 18667", CRASHES, 3, txns_at_old_revisions},
    {"watch-future", "etcd 20221", CUTS | BIT(FAULT_PAUSE), 5, watching},
    {"auth-lagging-member", "etcd 14571: users and roles after a snapshot",
     CUTS | CRASHES | BIT(FAULT_PAUSE), 3, auth},
    {"token-after-snapshot", "our bug 4: tokens outlive a snapshot", CUTS, 3, auth_changes},
    {"watch-resumed", "client-api 2.2: a watch from the newest revision on", BIT(FAULT_KILL), 3,
     watching_low_rate},
    {"page-mixup", "etcd 20271", CRASHES | BIT(FAULT_DEFRAG), 1, uncached_pages},
    {"stale-read-after-pause", "etcd 20418", BIT(FAULT_PAUSE), 3, reads},
    {"reads-at-startup", "our bug 18: stale reads right after startup",
     BIT(FAULT_KILL) | BIT(FAULT_STOP) | BIT(FAULT_POWER), 0, reads_at_starts},
    {"read-index-batching", "architecture.md, Read path: reads share ReadIndex rounds",
     BIT(FAULT_SLOW_LINK), 3, reads},
    {"crash-in-commit", "storage-formats 8 B1-B6, R1, R2", BIT(FAULT_POWER), 3, small_batches},
    {"crash-in-wal-rotation", "storage-formats 8 R3-R5, W1-W7", BIT(FAULT_POWER), 3,
     small_segments},
    {"segments-reused", "wal/purge P1, P2",
     BIT(FAULT_POWER) | BIT(FAULT_KILL) | BIT(FAULT_DISK_ERROR) | BIT(FAULT_DISK_FULL), 3,
     segments_reused},
    {"crash-in-save", "storage-formats 8 S1-S6", BIT(FAULT_POWER), 3, snapshots},
    {"crash-in-install", "storage-formats 8 F1-F7", BIT(FAULT_POWER) | CUTS, 3, snapshots},
    {"bit-flips", "storage-formats 1-4: corruption is found or harmless", BIT(FAULT_CORRUPTION), 3,
     small_segments},
    {"bit-flips-and-crashes", "the same", BIT(FAULT_CORRUPTION) | CRASHES, 3, snapshots},
    {"corrupt-and-lagging", "integrity/page_repair.h: only the recorded checksum decides a repair",
     BIT(FAULT_CORRUPTION) | BIT(FAULT_PAUSE), 3, corrupt_and_lagging},
    {"corrupt-and-lagging-five", "the same, with slow links and restarts",
     BIT(FAULT_CORRUPTION) | BIT(FAULT_SLOW_LINK) | BIT(FAULT_KILL), 5, corrupt_and_lagging},
    {"database-lost", "integrity/corrupt_db_replace.h: resync from a peer",
     BIT(FAULT_CORRUPTION) | CRASHES, 3, databases_lost},
    {"database-lost-partitioned", "the same; no acknowledged entry is lost",
     BIT(FAULT_CORRUPTION) | BIT(FAULT_SLOW_LINK) | CUTS, 5, databases_lost_early},
    {"wal-lags-commit", "docs/internals/storage.md: a commit waits for the WAL; our bug 1",
     BIT(FAULT_DISK_STALL) | BIT(FAULT_SLOW_DISK) | CRASHES, 3, lagging_wal},
    {"uncached-pages", "docs/internals/storage.md: apply stalls, Raft runs", BIT(FAULT_SLOW_DISK),
     3, uncached_pages},
    {"compaction-held", "docs/internals/storage.md: deletion waits for the oldest reader",
     BIT(FAULT_SLOW_LINK) | BIT(FAULT_DEFRAG), 3, compacting_watched},
    {"large-ranges", "the same, for reads", BIT(FAULT_SLOW_DISK), 3, large_ranges},
    {"large-deletes", "range deletions run in steps", BIT(FAULT_KILL), 3, large_deletes},
    {"install-over-uncommitted", "storage-formats 8 F1-F7: replaced entries never return",
     BIT(FAULT_ISOLATE) | BIT(FAULT_POWER), 3, snapshots_over_uncommitted},
    {"snapshot-after-commit", "docs/internals/storage.md: fix metadata, then send",
     BIT(FAULT_MEMBERSHIP) | BIT(FAULT_KILL), 3, snapshots},
    {"disk-full", "architecture.md, Failure handling", BIT(FAULT_DISK_FULL), 3, small_segments},
    {"quota", "client-api 2.5: NOSPACE, compaction, defragmentation, disarmed", CRASHES | CUTS, 3,
     small_quota_large_values},
    {"quota-compaction-only", "how-to/quota.md: the same with compactions only", CRASHES | CUTS, 3,
     small_quota_compact_only},
    {"greedy-clients", "docs/internals/fairness.md",
     BIT(FAULT_KILL) | BIT(FAULT_TRANSFER) | BIT(FAULT_SLOW_LINK), 3, greedy},
    {"members-compare-hashes", "peer-protocol 6.9: a healthy cluster has no CORRUPT alarm",
     CRASHES | CUTS | BIT(FAULT_PAUSE), 3, hash_checks},
    {"restored", "a new cluster restored from a snapshot", CRASHES | CUTS | BIT(FAULT_DEFRAG), 3,
     snapshot_restore},
    {"restored-with-users", "the same, with authentication", CRASHES | BIT(FAULT_TRANSFER), 3,
     snapshot_restore_with_auth},
    {"restored-bit-flips", "storage-formats 1: no meta page shows the old cluster; our bug 17",
     BIT(FAULT_CORRUPTION) | BIT(FAULT_POWER), 3, snapshot_restore_low_rate},
    {"backed-up", "docs/reference/backup-format.md: recovery points match the model",
     CRASHES | CUTS | BIT(FAULT_PAUSE) | BIT(FAULT_DEFRAG) | BIT(FAULT_TRANSFER), 3, backed_up},
    {"backed-up-changes", "the same: with membership and version changes",
     BIT(FAULT_MEMBERSHIP) | BIT(FAULT_COMPAT_VERSION) | BIT(FAULT_TRANSFER) | BIT(FAULT_DEFRAG) |
         BIT(FAULT_KILL),
     3, backed_up_changes},
    {"wipes",
     "join.md: machines with --join lose their disks; clients and the backup notice nothing",
     BIT(FAULT_MEMBERSHIP) | CRASHES, 3, wiped},
    {"wipes-and-corruption", "the same, while other members have corrupt files",
     BIT(FAULT_MEMBERSHIP) | BIT(FAULT_CORRUPTION) | BIT(FAULT_ISOLATE), 5, wiped},
    {"disk-rollback", "architecture.md, Failure handling: a disk is rolled back", CRASHES, 3,
     rolled_back},
    {"disk-errors", "architecture.md, Failure handling: a failed sync is never retried",
     BIT(FAULT_DISK_ERROR), 3, writes},
    {"disk-hangs", "architecture.md, Failure handling: leadership is transferred",
     BIT(FAULT_DISK_STALL), 3, writes},
    {"leader-shutdown", "client-api 4.6: shutdown transfers leadership and commits",
     BIT(FAULT_STOP), 3, busy},
    {"shutdown-fails-no-write", "docs/internals/consensus.md: a graceful stop fails no write",
     BIT(FAULT_STOP) | BIT(FAULT_TRANSFER), 3, single_fault},
    {"fast-failover", "the same: failover before the election timeout", BIT(FAULT_KILL), 3,
     single_fault},
    {"writes-repeated", "the same: a lost write is proposed again, and applied once",
     BIT(FAULT_PAUSE) | CUTS | BIT(FAULT_TRANSFER) | BIT(FAULT_SLOW_LINK), 3, patient_writes},
    {"writes-repeated-snapshots", "the same: a snapshot may contain the write",
     BIT(FAULT_PAUSE) | CUTS | BIT(FAULT_TRANSFER), 3, patient_writes_with_snapshots},
    {"leader-priorities", "the same: transfers by priority among other faults",
     CRASHES | BIT(FAULT_STOP) | BIT(FAULT_PAUSE) | CUTS | BIT(FAULT_MEMBERSHIP), 3, priorities},
    {"false-peer-down", "the same: false reports that the leader died",
     BIT(FAULT_FALSE_PEER_DOWN) | BIT(FAULT_KILL) | BIT(FAULT_ONE_WAY) | BIT(FAULT_TRANSFER), 3,
     false_peer_down},
    {"false-peer-down-single", "the same: one follower cannot force it", BIT(FAULT_FALSE_PEER_DOWN),
     3, false_peer_down_one_follower},
    {"stop-while-sending", "our bug 3: a snapshot is read while its member stops",
     BIT(FAULT_STOP) | BIT(FAULT_POWER) | BIT(FAULT_MEMBERSHIP), 3, snapshots},
    {"install-while-read", "our bug 5: the database is replaced while a job reads its newest state",
     CRASHES, 3, snapshots_read},
    {"stop-while-reading", "our bug 6: a canceled read is still running at shutdown",
     BIT(FAULT_STOP) | BIT(FAULT_KILL), 3, uncached_reads},
    {"install-fails", "our bug 8: a failed install was acknowledged",
     BIT(FAULT_DISK_ERROR) | BIT(FAULT_KILL) | BIT(FAULT_PAUSE), 3, snapshots_that_fail},
    {"snapshot-before-commit", "our bug 9: a snapshot that no hard state committed",
     BIT(FAULT_DISK_FULL) | BIT(FAULT_POWER) | BIT(FAULT_DISK_ERROR), 3, snapshots_minimal_wal},
    {"membership-changes", "peer-protocol 6; our bug 2", BIT(FAULT_MEMBERSHIP) | BIT(FAULT_STOP), 3,
     membership_changes},
    {"membership-and-crashes", "peer-protocol 6", BIT(FAULT_MEMBERSHIP) | CRASHES, 3,
     membership_changes},
    {"leases-leader-changes", "client-api 2.3", BIT(FAULT_TRANSFER) | BIT(FAULT_PAUSE) | CRASHES, 3,
     leases},
    {"leases-partitioned", "client-api 2.3; our bug 21: a deposed leader missed new leases", CUTS,
     5, leases},
    {"leases-checkpointed", "client-api 2.3", BIT(FAULT_TRANSFER) | BIT(FAULT_CLOCK_DRIFT), 3,
     checkpoints},
    {"renewal-during-checkpoint", "client-api 2.3; our bug 16",
     BIT(FAULT_TRANSFER) | BIT(FAULT_KILL), 3, checkpoints_late},
    {"leases-expire", "client-api 2.3: renewals that come too late", BIT(FAULT_CLOCK_JUMP), 3,
     late_renewals},
    {"version-upgrade", "storage-formats 2.6", BIT(FAULT_COMPAT_VERSION) | BIT(FAULT_KILL), 3,
     start_at_3_5},
    {"version-in-snapshot",
     "peer-protocol 6.5; our bug 20: the cluster's version comes with a snapshot",
     BIT(FAULT_COMPAT_VERSION) | BIT(FAULT_KILL) | CUTS, 3, version_in_snapshot},
    {"votes", "raft: elections in quick succession",
     CRASHES | BIT(FAULT_ISOLATE) | BIT(FAULT_MESSAGES) | BIT(FAULT_SLOW_LINK), 5, votes},
    {"leader-forgets-term", "our bug 11: a leader forgot its term",
     BIT(FAULT_KILL) | BIT(FAULT_TRANSFER), 3, votes_with_killed_leaders},
    {"leaders-partitioned", "raft, figure 8: entries of old terms", BIT(FAULT_ISOLATE), 5,
     figure_8},
    {"messages-reordered", "raft", BIT(FAULT_MESSAGES) | BIT(FAULT_KILL), 5, busy},
};

size_t scenario_count(void)
{
    return ARRAY_LEN(scenarios);
}

const struct scenario *scenario_at(size_t i)
{
    return &scenarios[i];
}

const struct scenario *scenario_find(const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(scenarios); i++) {
        if (strcmp(scenarios[i].name, name) == 0) {
            return &scenarios[i];
        }
    }
    return NULL;
}

void scenario_options(const struct scenario *s, uint64_t seed, struct run_options *o)
{
    run_options_draw(o, seed);
    o->faults = s->faults;
    o->members = s->members != 0 ? s->members : o->members;
    s->tune(o);
    if (o->quota_bytes != 0) { /* it was computed for the seed's key count */
        o->quota_bytes = quota_for(o);
    }
}
