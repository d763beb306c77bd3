#!/usr/bin/env python3
"""Mutation testing: injects one bug at a time into the sources and requires the simulator to detect it.

A copy of the tree is built once. For each mutant, the script applies its edits, rebuilds the simulator and runs
seeds until one fails: first a scenario that stresses the mutated code, then the random mix. The simulator without
the mutation must pass the same run. A mutant that the simulator cannot reach names a unit test instead of a scenario.
A mutant of --join names an invariant from J1 to J5 instead, and sim/self_replace must report that very invariant.
Likewise for a mutant of the standby, with S1 to S7 and sim/standby.

usage: tools/sim/sim_mutants.py [--dir build-mutants] [--seeds 400] [--jobs n] [--only name,...] [--list]
"""
import argparse
import concurrent.futures
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]

# Resource limits for one run of a mutant.
CPU_MAX_S = 300
MEMORY_MAX = 4 << 30
OUTPUT_MAX = 16 << 20

# The single-bit correction of version 0.2.0. `effect` is the change of the CRC32C that flipping `bit` would cause.
SINGLE_BIT_CORRECTION = '''
static struct bolt_frame *correct_bit(struct bolt_tx *tx, struct page_ref ref)
{
    struct bolt_frame *f;
    if (read_raw(tx, READ_BLOCKING, ref, NULL, &f) != 0) {
        return NULL;
    }
    uint32_t difference = page_checksum(f->data, f->len) ^ ref.checksum, effect = 1;
    for (size_t bit = f->len * 8; bit-- > 0;) {
        effect = effect >> 1 ^ (effect & 1 ? 0x82f63b78u : 0);
        f->data[bit / 8] ^= (uint8_t)((effect == difference) << bit % 8);
    }
    if (verify_extent(f, ref.checksum, NULL) == 0) {
        return f;
    }
    frame_unref(f);
    return NULL;
}
'''

# (name, description, scenario, [(file, old text, new text)]). Each old text must occur exactly once in its file.
# A * marks mutants that were written without reading the simulator's checkers.
MUTANTS = [
    ('ack-before-sync', 'messages are sent although the WAL was not synced', 'crash-in-wal-rotation',
     [('src/consensus/wal/wal.c', 'err = f->ops->sync_data(f);', 'err = f == NULL ? ERR_IO : 0;')]),
    ('sealed-past-durable', 'committed entries reach the database file before the local WAL has them',
     'wal-lags-commit',
     [('src/consensus/replica/replica.c', '.check_quorum = true,', '.check_quorum = true, .apply_unstable = true,'),
      ('src/member/core/core.c', 'state_machine_commit_maybe(c->machine, replica_durable_index(c->replica),',
       'state_machine_commit_maybe(c->machine, UINT64_MAX,'),
      ('src/store/backend/batch.c', 'ensure(m->index <= durable_index);', '')]),
    ('meta-before-pages', 'bolt writes the meta page before the pages it references are durable', 'crash-in-commit',
     [('src/store/bolt/commit.c', 'err = sync_data(tx);\n    }\n#ifndef', 'err = 0;\n    }\n#ifndef')]),
    ('vote-twice', 'a vote is not stored: after a restart the member votes again', 'votes',
     [('src/consensus/wal/wal.c', '{hs->term, hs->vote, hs->commit}', '{hs->term, 0, hs->commit}')]),
    ('term-unsynced', 'a change of term or vote does not force a sync', 'votes',
     [('src/consensus/replica/append.c', 'a->must_sync = ready->must_sync;',
       'a->must_sync = ready->must_sync && (ready->entry_count > 0 || ready->snapshot != NULL);')]),
    ('old-term-by-counting', 'a leader commits entries of an old term by counting (Raft 5.4.2)', 'leaders-partitioned',
     [('src/consensus/raft/leader.c', 'struct raft_entry_id id = {r->term, index};',
       'struct raft_entry_id id = {raft_log_term_or_zero(&r->log, index), index};')]),
    ('vote-for-short-log', 'a vote is granted without the up-to-date check (Raft 5.4.1)', 'votes',
     [('src/consensus/raft/election.c', '(is_repeat || is_vote_available || is_future_pre_vote) &&\n'
                                        '           raft_log_is_up_to_date(&r->log, last)',
       '(is_repeat || is_vote_available || is_future_pre_vote) && (last.index > 0 || raft_log_is_up_to_date(&r->log, last))')]),
    ('quorum-of-half', 'half of the members count as a quorum', 'watch-back-in-time',
     [('src/consensus/raft/quorum.c', 'return sorted[n - (n / 2 + 1)];', 'return sorted[n - (n > 1 ? n / 2 : 1)];')]),
    ('append-anywhere', 'a follower skips the log matching check', 'leaders-partitioned',
     [('src/consensus/raft/follower.c', 'if (!raft_log_matches(l, (struct raft_entry_id){m->log_term, m->index})) {',
       'if (m->index > raft_log_last(l)) {')]),
    ('stale-read-index', 'a leader serves reads without confirming its quorum', 'stale-read-after-pause',
     [('src/consensus/raft/read_index.c', 'bool is_only_voter = raft_tracker_is_singleton(&r->tracker) &&',
       'bool is_only_voter = r->role == RAFT_LEADER ||')]),
    ('read-before-applied', 'a linearizable read does not wait for its index', 'wal-lags-commit',
     [('src/member/core/read.c', 'r->wait = index;', 'r->wait = index > 0 ? 0 : index;')]),
    ('early-read', 'a new leader serves reads before it commits an entry of its term', 'crash-under-load',
     [('src/consensus/raft/read_index.c',
       'if (raft_log_term_or_zero(&r->log, r->log.committed) != r->term) {\n'
       '        raft_readonly_defer',
       'if (r->term == 0) {\n        raft_readonly_defer')]),
    ('lost-behind-watcher', 'a watcher that becomes unsynced loses its pending events', 'watch-starved',
     [('src/store/mvcc/watch.c', 'watch_mark_unsynced(ws, w, first->rev.main);',
       'watch_mark_unsynced(ws, w, last->rev.main + 1);')]),
    ('lost-at-compaction', 'a watcher at a compacted revision continues instead of being canceled', 'compaction-on-delete',
     [('src/store/mvcc/watch_history.c', 'if (w->next_rev < ws->store->compact_rev) {\n            cancel(ws, w, ws->store->compact_rev, ERR_RPC_COMPACTED);',
       'if (w->next_rev < ws->store->compact_rev) {\n            w->next_rev = ws->rev + 1;')]),
    ('chunk-cut', '* a watcher skips the last revision of a chunk', 'watch-back-in-time',
     [('src/store/mvcc/watch_history.c', 'ws->chunk.to = buffered_from <= ws->chunk.to ? buffered_from - 1 : ws->chunk.to;',
       'ws->chunk.to = buffered_from <= ws->chunk.to ? buffered_from : ws->chunk.to;')]),
    ('progress-overtakes', 'progress is reported while watchers are unsynced', 'watch-starved',
     [('src/member/service/watch.c', 'return watcher_is_synced(wc->watches->hub, &cw->w) &&\n           cw->start_rev',
       'return cw->start_rev')]),
    ('watch-future-told', 'progress is reported to watchers with a future start revision', 'watch-future',
     [('src/member/service/watch.c',
       'return watcher_is_synced(wc->watches->hub, &cw->w) &&\n'
       '           cw->start_rev <= watchable_rev(wc->watches->hub);',
       'return cw->w.is_synced;')]),
    ('page-of-a-reader', 'freed pages are reused while a read transaction needs them', 'uncached-pages',
     [('src/store/bolt/freelist.c', 'if (reaches(&fl->readers[i], extent)) {',
       'if (reaches(&fl->readers[i], extent) && fl->free.limit == 0) {')]),
    ('page-freed-meanwhile', "a reader's copy of the free pages includes pages freed after it began", 'uncached-pages',
     [('src/store/bolt/freelist.c', 'if (l->extents[i].txid <= reader->txid) {', 'if (l->extents[i].txid > 0) {')]),
    ('page-lost', 'the page of a merged leaf is leaked', 'crash-in-compaction',
     [('src/store/bolt/rebalance.c', 'return tx_free_extent(tx, id, n->page_count);',
       'return n->is_leaf ? 0 : tx_free_extent(tx, id, n->page_count);')]),
    ('trim-of-a-reader', 'pages that readers still need are truncated from the file and reused', 'uncached-pages',
     [('src/store/bolt/freelist.c', '    ensure(limit >= FIRST_PAGE);\n    return limit;',
       '    while (bitmap_get(&fl->pending_bits, limit - 1)) {\n'
       '        pending_clear(fl, (struct page_extent){limit - 1, 1, 0});\n'
       '        limit--;\n'
       '    }\n'
       '    free_extents_limit_set(&fl->free, limit);\n'
       '    return limit;')]),
    ('snapshot-ahead', 'a Raft snapshot has an index that the database file has not reached', 'crash-in-save',
     [('src/consensus/replica/snapshot.c', 'db_index >= r->snapshots.save->meta.index) {',
       'db_index + r->snapshots.save->meta.index > 0) {')]),
    ('apply-twice', 'after a restart the last applied entry is applied again', 'crash-in-commit',
     [('src/member/driver/boot.c', '        .applied = schema_of(b)->consistent_index,\n        .snapshot',
       '        .applied = schema_of(b)->consistent_index - (schema_of(b)->consistent_index > b->snap.index),\n'
       '        .snapshot')]),
    ('lease-expires-early', '* a new leader starts leases with a third of their TTL', 'leases-leader-changes',
     [('src/store/lease/lessor.c', 'l->promoted_ms + l->extend_ms + (uint64_t)effective_ttl_s(lease) * MS_PER_S;',
       'l->promoted_ms + (uint64_t)effective_ttl_s(lease) * MS_PER_S / 3;')]),
    ('lease-not-renewed', '* a renewal is acknowledged but has no effect', 'leases-leader-changes',
     [('src/store/lease/lessor.c', 'lease->last_checkpoint_seq = 0;\n        lease_start(l, lease, now_ms);',
       'expiry_schedule(l, lease, lease->expiry_ms);')]),
    ('unknown-lease-unasked', 'past bug 21: a leader reports a lease as not found without confirming its quorum',
     'leases-partitioned',
     [('src/member/core/lease.c', 'is_confirmed && lessor_has(state_machine_lessor(c->machine), renewal->lease_id)', 'is_confirmed')]),
    ('renewal-during-checkpoint', 'past bug 16: a renewal does not wait for a checkpoint in flight',
     'renewal-during-checkpoint',
     [('src/store/lease/lessor.c', ' || lease->last_checkpoint_seq > cleared_seq)', ' || cleared_seq > lease->last_checkpoint_seq)')]),
    ('lease-never-expires', '* leases of a follower that becomes leader never expire', 'leases-leader-changes',
     [('src/store/lease/lessor.c', 'if (lease->expiry_ms == NEVER) {', 'if (lease->expiry_ms != NEVER) {')]),
    ('catch-up-own-disk', 'past bug 1: entries that the local WAL lacks do not count as committed', 'core/lease',
     [('src/member/core/read.c', 'r->wait = st.hard.commit;',
       'r->wait = st.hard.commit < replica_durable_index(c->replica) ? st.hard.commit : replica_durable_index(c->replica);')]),
    ('stop-waits-for-ever', 'past bug 2: a joining member with no entries cannot stop', 'membership-changes',
     [('src/store/backend/backend.c', 'return b->sealed_index > b->batched_index;\n    }\n    const',
       'return b->write_buffer.ops.end > b->batched_ops || b->sealed_index > b->batched_index;\n'
       '    }\n'
       '    const')]),
    ('stop-forgets-readers', 'past bug 6: a stopping member does not wait for client reads in flight',
     'stop-while-reading',
     [('src/member/service/call.c', 'if (on_ended != NULL && s->jobs_in_flight == 0 && s->open_calls == 0) {', 'if (on_ended != NULL) {')]),
    ('office-kept', 'a stopping leader does not transfer leadership', 'leader-shutdown',
     [('src/consensus/replica/leadership.c', 'if (!replica_is_leader(r) || r->is_stopping || to == 0) {', 'if (to != UINT64_MAX) {')]),
    ('stop-before-file', 'a shutdown does not wait for applied entries to reach the database file', 'leader-shutdown',
     [('src/member/core/core.c', '(c->fatal != 0 || state_machine_is_saved(c->machine));', 'state_machine_generation(c->machine) < UINT32_MAX;')]),
    ('removed-before-index', '* a compaction does not wait for the index file that it needs', 'crash-in-compaction',
     [('src/member/state_machine/index_file.c', 'return is_writing || reference_commits(m) == 0 || must_clear_reference(m) || needs_file(m);',
       'return is_writing && m->index.count > UINT64_MAX / 2;'),
      ('src/store/backend/backend.c', 'n->current.rev == 0 || rev.main <= n->current.rev', 'n->current.rev >= 0')]),
    ('index-named-early', '* an index file is referenced before the database has its records', 'crash-in-compaction',
     [('src/store/backend/batch.c', 'index->rev == 0 ? 0 : b->write_buffer.records.end', '0')]),
    ('index-named-over-garbage', '* an index file is referenced while records that it omits still await removal',
     'crash-in-compaction', [('src/store/backend/batch.c', 'index->rev == 0 ? 0 : b->write_buffer.ops.end', '0')]),
    ('index-of-older-meta', 'the index file of the older meta page is loaded', 'crash-in-compaction',
     [('src/store/bolt/meta.c', 'meta_ext_decode(pages[i], &m->ext)', 'meta_ext_decode(pages[1 - i], &m->ext)')]),
    ('later-record-skipped', 'startup skips the first revision after the index file', 'crash-in-compaction',
     [('src/store/mvcc/db_read.c', 'records_read(r, tx, r->loaded.rev + 1)', 'records_read(r, tx, r->loaded.rev + 2)')]),
    ('index-deleted-early', 'an index file is deleted when only one meta page references its successor', 'crash-in-compaction',
     [('src/member/state_machine/index_file.c', 'COMMITS_BEFORE_CLEANUP = 2', 'COMMITS_BEFORE_CLEANUP = 1')]),
    ('free-unproven', '* after startup, pages count as free before the scrub has reached all used ones', 'crash-in-compaction',
     [('src/store/bolt/scrub.c', 'if (err == ERR_END && s->rebuilds_freelist) {', 'if (s->rebuilds_freelist) {'),
      ('src/store/bolt/freelist.c', 'bitmap_count_without(&fl->unknown, reached) != fl->unknown_free', 'fl->free.limit == 0')]),
    ('free-unknown-freed', 'a page freed after startup is still marked as unknown', 'crash-in-compaction',
     [('src/store/bolt/freelist.c', 'if (bitmap_get(&fl->unknown, i)) {', 'if (fl->free.limit == 0) {')]),
    ('compaction-too-far', '* a compaction drops one revision too many', 'crash-in-compaction',
     [('src/store/mvcc/compact.c', 'keyview_drop_count(&pos.view, c->target);', 'keyview_drop_count(&pos.view, c->target + 1);')]),
    ('segment-name-unsynced', 'the name of a new WAL segment is not made durable', 'crash-in-wal-rotation',
     [('src/consensus/wal/cut.c', 'if (err == 0 && !w->no_sync) {\n        err = w->disk->ops->sync_dir(w->disk, w->dir);',
       'if (err == 0 && w->no_sync) {\n        err = w->disk->ops->sync_dir(w->disk, w->dir);')]),
    ('sync-retried', 'a failed fsync is retried', 'disk-errors',
     [('src/consensus/wal/wal.c', 'if (err != 0) {\n            return wal_fail(w, err, "fdatasync failed");',
       'if (err != 0 && f->ops->sync_data(f) != 0) {\n            return wal_fail(w, err, "fdatasync failed");')]),
    ('lease-renewed-after-revoke', '* a lease is renewed while its revocation is in flight, and still expires',
     'leases-expire',
     [('src/store/lease/lessor.c', 'if (now_ms >= lease->expiry_ms) {\n        return ERR_AGAIN;',
       'if (now_ms >= lease->expiry_ms && lease->ttl_s == 0) {\n        return ERR_AGAIN;')]),
    ('lease-renewed-by-old-leader', '* a leader that was paused renews leases without confirming its quorum',
     'core/lease',
     [('src/member/core/lease.c', 'is_confirmed = c->now_ms >= c->leases.confirm_until_ms', 'is_confirmed = c->now_ms > 0')]),
    ('lease-keeps-key', '* a key that is put without a lease stays attached to its old lease',
     'leases-leader-changes',
     [('src/store/mvcc/write.c', 'if (from != 0 && from != s->revoking_lease) {',
       'if (from != 0 && to != 0 && from != s->revoking_lease) {')]),
    ('read-joins-round', '* a read joins a ReadIndex round that started before it arrived', 'read-index-batching',
     [('src/member/core/read.c', 'if (!all->is_round_open && !all->is_round_dropped) {',
       'if (list_is_empty(&all->in_round) && !all->is_round_dropped) {')]),
    ('compaction-forgotten', '* after a crash during compaction, compacted revisions are no longer rejected',
     'crash-in-compaction',
     [('src/store/mvcc/compact.c', '        s->compact_rev = scheduled;\n        start(', '        start(')]),
    ('heartbeat-commits-all', '* a heartbeat sends the commit index to a follower that may hold other entries there',
     'leaders-partitioned',
     [('src/consensus/raft/leader.c', 'raft_index commit = pr->match < r->log.committed ? pr->match : r->log.committed;',
       'raft_index commit = r->log.committed;')]),
    ('follower-acks-early', '* a follower acknowledges entries that are not on its disk yet', 'crash-in-wal-rotation',
     [('src/consensus/raft/raft.c', 'if (m.type == RAFT_MSG_APP_RESP || m.type == RAFT_MSG_VOTE_RESP ||',
       'if ((m.type == RAFT_MSG_APP_RESP && m.to == r->config.id) || m.type == RAFT_MSG_VOTE_RESP ||')]),
    ('install-skips-watchers', '* watchers miss the changes in an installed snapshot', 'crash-in-install',
     [('src/store/mvcc/watch.c', '    watch_demote_all(ws, ws->rev + 1);\n',
       '    if (ws->store == NULL) {\n        watch_demote_all(ws, ws->rev + 1);\n    }\n')]),
    ('late-twice', 'watchers that become unsynced together receive events twice', 'greedy-clients',
     [('src/store/mvcc/watch.c', 'watch_demote_all(ws, events[from].rev.main);', 'watch_demote_all(ws, events[from].rev.main - 1);')]),
    ('watch-starts-late', '* a watch that starts at the last dispatched revision misses it', 'watch-resumed',
     [('src/store/mvcc/watch.c', 'if (w->next_rev > ws->rev) {', 'if (w->next_rev >= ws->rev) {')]),
    ('failed-install-acked', 'past bug 8: a snapshot that could not be written is acknowledged by the next job',
     'install-fails', [('src/member/driver/jobs.c', 'if (d->is_failed || l->has_failed) {', 'if (d->is_failed) {')]),
    ('snapshot-uncommitted', 'past bug 9: a snapshot is recorded that no hard state in the log commits',
     'snapshot-before-commit',
     [('src/consensus/wal/wal.c', 'if (hs.commit < snap->index && hs.term > 0', 'if (hs.commit > snap->index && hs.term > 0')]),
    ('snapshot-behind-match', 'past bug 10: a leader resumes after a snapshot that is older than the match index',
     'snapshot-before-commit',
     [('src/consensus/raft/progress.c', 'pr->next = max_index(snapshot_index, pr->match) + 1;',
       'pr->next = max_index(snapshot_index, 0) + 1;')]),
    ('term-led-twice', 'past bug 11: a candidate requests votes before its term is durable', 'leader-forgets-term',
     [('src/consensus/raft/raft.c', 'm.type == RAFT_MSG_VOTE && !r->config.unsafe_early_vote_requests',
       'm.type == RAFT_MSG_VOTE && r->config.unsafe_early_vote_requests')]),
    ('version-starts-again', '* after a compaction, the versions of a key that was deleted later restart at 1',
     'compaction-on-delete',
     [('src/store/mvcc/keyhistory.c', 'needs_base = base.create_rev != revs[n].main || base.version != 1;',
       'needs_base = base.create_rev < 0;')]),
    ('stale-tail-kept', '* log entries that an installed snapshot replaced reappear after a restart',
     'install-over-uncommitted',
     [('src/consensus/wal/open.c', 'if (c->entries[i].term < term) {', 'if (c->entries[i].term == 0) {')]),
    ('hash-of-unfinished', 'past bug 14: with no live key, HashKV depends on the progress of a compaction',
     'members-compare-hashes',
     [('src/store/mvcc/hash.c', '(rev.main <= h->compact_rev && !revset_has(&h->keep, rev.main, rev.sub))',
       '(rev.main <= h->compact_rev && !h->is_keep_empty && !revset_has(&h->keep, rev.main, rev.sub))'),
      ('src/store/mvcc/hash.c', 'h->compact_rev > 0 && !h->has_live_key', 'false')]),
    ('hash-of-tombstones', 'past bug 15: members compare a hash that HashKV does not give before the compaction',
     'members-compare-hashes',
     [('src/store/mvcc/hash.c', 'h->compact_rev > 0 && !h->has_live_key', 'false')]),
    ('served-before-caught-up', 'past bug 18: clients are served before the log is applied', 'reads-at-startup',
     [('src/member/core/cluster.c', '(c->cluster.is_published || is_leaderless(c))',
       '(state_machine_applied(c->machine) > 0 || is_leaderless(c))'),
      ('src/member/core/cluster.c', 'return c->cluster.is_published;', 'return state_machine_applied(c->machine) > 0;')]),
    ('refused-and-done', 'past bug 19: a write over the quota is applied but reported as rejected', 'quota',
     [('src/member/apply/apply.c', 'out->err = err;', 'out->err = out->is_over_quota ? ERR_RPC_NO_SPACE : err;')]),
    ('upkeep-starves', 'the rate limiter never refills the budget of a compaction', 'crash-in-compaction',
     [('src/common/base/rate_limiter.c', 'uint64_t budget = p->users[i].budget + part;',
       'uint64_t budget = p->users[i].budget + (i == RATE_LIMITER_COMPACTION ? 0 : part);')]),
    ('refused-before-alarm', 'past bug 19: a write is rejected for lack of space before the alarm is raised', 'core/quota',
     [('src/member/core/quota.c', '    if (has_nospace(c) || !core_exceeds_reserve(c, core_proposal_of(r)->quota_cost)) {',
       '    core_raise_nospace(c);\n    if (c != NULL) {')]),
    ('alarm-forgotten', 'a restart forgets that the quota was reached', 'quota',
     [('src/member/state_machine/state_machine.c', 'apply_alarm_load(m->applier, s->alarms[i]);', '')]),
    ('alarm-of-others', 'a member with free space disarms the alarm of a full one', 'quota-compaction-only',
     [('src/member/core/quota.c', 'return id == c->member_id ||', 'return id != 0 ||')]),
    ('alarm-by-hand-taken', 'an alarm raised by an operator is disarmed automatically', 'quota-compaction-only',
     [('src/member/core/quota.c', 'out->is_by_quota && is_responsible_for', 'is_responsible_for')]),
    ('tail-counted-twice', 'committed data counts twice toward the quota', 'quota-compaction-only',
     [('src/store/backend/write_buffer.c', 't->dropped = m.byte_end > t->dropped ? m.byte_end : t->dropped;',
       't->dropped = 0;')]),
    ('backup-over-hole', 'the change log continues past compacted deletions, so deleted keys reappear',
     'backed-up',
     [('src/member/backup/uploader/uploader.c', 'if (mvcc_history_rev(s->mvcc) > s->rev) {', 'if (false) {')]),
    ('backup-ahead', 'a backup claims a revision whose changes are not in the database file yet', 'backed-up',
     [('src/member/backup/uploader/uploader.c', ': first - 1;', ': first;')]),
    ('backup-cuts-revisions', 'a change log segment ends in the middle of a revision', 'backed-up',
     [('src/member/backup/repository/change_log.c', 'if (rev.main > h->to && backup_packer_bytes(k->pack) >= BACKUP_SEGMENT_BYTES) {',
       'if (rev.sub > 0 && k->m->records > 2) {')]),
    ('backup-stuck', 'a member that cannot reach the repository stays uploader although others can', 'backed-up',
     [('src/member/backup/uploader/uploader_election.c', '(w->is_failing ? 8U : 0)', '0U')]),
    ('backup-holds-compaction', 'a compaction waits for a repository that is down', 'backed-up',
     [('src/member/backup/uploader/uploader.c', 'if (s->has_hold && now - s->hold_ms > UPLOADER_HOLD_MS) {', 'if (s->hold_ms == UINT64_MAX) {')]),
    ('backup-inexact', 'guarantee 1: `latest` returns the point before a gap', 'backup/model',
     [('src/member/backup/repository/chain.c', 'return obstacle != NULL || out->revision < p->revision ? ERR_NOT_FOUND : 0;',
       'out->revision = p->revision;\n    return 0;')]),
    ('backup-unproven-head', 'guarantee 2: an equal cluster ID is enough to continue a timeline', 'backup/model',
     [('src/member/backup/uploader/uploader_search.c', 'return is_continuable(s) && !f->comparison.is_refuted &&',
       'if (is_continuable(s) && f->has_head && head <= mvcc_rev(s->mvcc)) {\n        return true;\n    }\n'
       '    return is_continuable(s) && !f->comparison.is_refuted &&')]),
    ('backup-trusts-names', 'guarantee 2: an object is accepted under any name', 'backup/seal',
     [('src/member/backup/repository/seal.c', 'if (!slice_equal_cstr(sealed_name, name)) {', 'if (false) {')]),
    ('backup-any-mark', 'guarantee 3: a mark from long before the requested time is used', 'backup/model',
     [('src/member/backup/repository/time_marks.c', 'return time_s - before->time_s <= BACKUP_TIME_PRECISION_S;', 'return time_s >= before->time_s;')]),
    ('backup-unauthenticated', 'guarantee 4: the HMAC is not checked', 'backup/model',
     [('src/member/backup/repository/seal.c', 'if (t->allows_unauthenticated || tag_is', 'if (true || tag_is')]),
    ('backup-deletes-unverified', 'guarantee 5: retention trusts the names of base backups', 'backup/prune',
     [('src/member/backup/uploader/prune.c', 'if (base->is_verified) {', 'if (base->is_verified || backup_is_complete(base)) {')]),
    ('backup-always-green', 'guarantee 6: the status omits the results of the presence check', 'backup/verify',
     [('src/member/backup/uploader/agent_status.c', 'add_if(r, BACKUP_CAUSE_UNRESTORABLE, b->monitor.presence_check.corruption);', '')]),
    ('backup-kept-by-own-clock', "retention and recovery point times use the member's own clock",
     'backed-up', [('src/member/backup/uploader/uploader_time_marks.c', 'return s->clock_seen_ms == 0', 'return s->clock_seen_ms < UINT64_MAX')]),
    ('backup-images-mix', 'two members upload parts of different base backups under one name', 'backed-up',
     [('src/member/backup/uploader/uploader_base.c', '.random = (uint32_t)random};', '.random = (uint32_t)(random & 0)};')]),
    ('restore-unsynced', 'a restored directory is not durable when the tool reports success', 'restored',
     [('src/member/backup/datadir/target_dir.c', 'err = env_sync_parent(p->disk, p->db_path);', 'err = 0;')]),
    ('repair-unlogged', "another member's database is installed without a snapshot record in the WAL", 'database-lost',
     [('src/member/integrity/corrupt_db_replace.c', 'return wal_append_snapshot(l->wal, &m->snapshot->meta);', 'return err;')]),
    ('repair-forgets-vote', 'a resync overwrites the vote that was cast', 'database-lost',
     [('src/member/integrity/corrupt_db_replace.c', 'm->term == old->term && old->vote == 0', 'm->term == old->term')]),
    ('restored-once', "past bug 17: a meta page of a restored file still references the old cluster's data", 'utl/utl',
     [('src/member/backup/datadir/restore.c', 'bolt_tx_commit_twice(tx)', 'bolt_tx_commit(tx)')]),
    ('restore-keeps-members', 'a restored member still has the old cluster in its database', 'restored',
     [('src/member/membership/membership.c', 'int err = schema_tx_clear_members(tx);', 'int err = 0;')]),
    ('tail-thrown-away', 'recovery drops entries that the surviving member does not know to be committed', 'votes',
     [('src/member/driver/wal_replay.c', 'if (st.applied >= r->last) {', 'if (st.applied >= r->boot_commit) {')]),
    ('two-truths', 'a follower does not compare its committed entries with those of the leader',
     'disk-rollback',
     [('src/consensus/raft/follower.c', 'if (check_committed_prefix(r, m) != 0) {',
       'if (m->from == 0 && check_committed_prefix(r, m) != 0) {')]),
    ('gone-by-transfer', 'a fast election campaigns as a leadership transfer, which bypasses the leader lease',
     'false-peer-down-single',
     [('src/consensus/raft/fast_election.c', 'raft_maybe_campaign(r, RAFT_CAMPAIGN_PRE_ELECTION);',
       'raft_maybe_campaign(r, RAFT_CAMPAIGN_TRANSFER);')]),
    ('gone-forgets-vote', 'a follower that forgets the leader also forgets its vote', 'false-peer-down',
     [('src/consensus/raft/fast_election.c', '        r->leader = 0;\n', '        r->leader = r->vote = 0;\n')]),
    ('gone-unheard', 'no election starts before the election timeout', 'fast-failover',
     [('src/consensus/raft/fast_election.c', 'r->fast_election_ticks = 1 + STAGGER_TICKS * campaign_rank(r, member);',
       'r->fast_election_ticks = 100 + STAGGER_TICKS * campaign_rank(r, member);')]),
    ('bound-without-term-check', 'a member treats a bound proposal like an ordinary one', 'writes-repeated',
     [('src/consensus/raft/propose.c', 'return r->role == RAFT_LEADER && m->log_term == r->term ? propose_as_leader(r, m) : 0;',
       'struct raft_message unbound = *m;\n    unbound.log_term = 0;\n    return raft_on_propose(r, &unbound);')]),
    ('bound-outlives-transfer', 'a bound proposal that waited for a transfer goes to the next leader', 'writes-repeated',
     [('src/member/core/propose.c', 'r->kind == CORE_FORWARDED && r->proposed_term != 0', 'r->kind == CORE_FORWARDED && r->proposed_term == 1')]),
    ('repeated-after-snapshot', 'a write is proposed again although a snapshot may contain it', 'writes-repeated-snapshots',
     [('src/member/core/propose.c', '            unbind(c, r);\n            r->proposed_to = 0;', '            r->proposed_to = 0;')]),
    ('stop-unfinished', 'a shutdown does not finish accepted requests', 'shutdown-fails-no-write',
     [('src/member/core/stop.c', '(c->now_ms < c->stop.linger_until_ms || has_work)', '(c->now_ms < c->stop.linger_until_ms && !has_work)')]),
    ('read-under-compaction', 'a compaction removes records that a read in flight still needs', 'mvcc/compact',
     [('src/store/mvcc/compact.c', 's->unattached_hashes > 0 || has_hold_below(s, c->target) ?', 's->unattached_hashes > 0 || has_hold_below(s, 0) ?')]),
    ('half-sealed', 'a partial range deletion is committed to the database file', 'large-deletes',
     [('src/store/backend/backend.c', 'b->in_multistep ? b->multistep_start : current_mark(t)', 'current_mark(t)')]),
    ('repair-by-agreement', 'records that fail the page checksum are accepted when two peers agree', 'corrupt-and-lagging',
     [('src/store/bolt/leaf_repair.c', 'if (page_checksum(f->data, len) != missing->checksum) {',
       'static uint32_t before; uint32_t sum = page_checksum(f->data, len); bool agree = sum == before; before = sum;if (sum != missing->checksum && !agree) {'),
      ('src/store/bolt/tx.c', 'if (db->record_bucket == NULL) {', 'if (db->record_bucket == NULL || db->corrupt_pages.detected > 0) {')]),
    ('single-bit-correction', 'a bit is flipped back when that makes the page match its checksum', 'corrupt-and-lagging',
     [('src/store/bolt/pager.c', 'static int recover(', SINGLE_BIT_CORRECTION + 'static int recover('),
      ('src/store/bolt/pager.c', '(void)report_read(tx, ref.id, err, error);',
       'f = f != NULL ? f : correct_bit(tx, ref); (void)report_read(tx, ref.id, err, error);')]),
    ('join-reuses-learner', 'the leader issues the ID of a learner again if it has not published its name', 'J1',
     [('src/member/autopilot/admit.c', '} else if (old == NULL) {',
       '} else if (old != NULL && old->is_learner && !member_is_started(old)) {\n'
       '        finish(a, old->id, SLICE_NULL);\n    } else if (old == NULL) {')]),
    ('join-without-nonces', 'the token of a new cluster does not depend on the nonces', 'J1',
     [('src/member/startup/bootstrap.c', 'p == NULL ? st->nonce : p->status.nonce);', 'UINT64_C(1));')]),
    ('join-trusts-silence', 'the leader takes an unreachable peer URL as proof of an empty disk', 'J2',
     [('src/member/autopilot/admit.c', 'if (response->err != 0 || response->status == 403) {',
       'if (response->err != 0) {\n        decide(a);\n    } else if (response->status == 403) {')]),
    ('join-unconfirmed-quorum', 'the leader removes a voter without either check of its quorum', 'J3',
     [('src/member/autopilot/admit.c', 'step_submit(a, on_read);',
       'd->step.read.is_serializable = true;\n    step_submit(a, on_read);'),
      ('src/member/autopilot/decide.c', 'if (f->stable_voters >= needed) {', 'if (f->stable_voters > 0) {')]),
    ('join-only-copy', 'a leader commits before a quorum has the entry, so a wipe loses it', 'J3',
     [('src/consensus/raft/quorum.c', 'return sorted[n - (n / 2 + 1)];', 'return sorted[n - (n > 1 ? n / 2 : 1)];')]),
    ('join-without-the-silent', 'a bootstrap does not wait for unreachable machines', 'J4',
     [('src/member/startup/decide.c', 'return f->peers == STARTUP_PEERS_ALL_EMPTY && !f->is_bootstrap_opposed',
       'return !f->is_bootstrap_opposed'),
      ('src/member/startup/bootstrap.c', '|| have_all_staged(st)) {', '|| have_all_staged(st) || is_checked) {')]),
    ('join-empty-token', "a peer without a plan counts as one that has staged this machine's token", 'J5',
     [('src/member/startup/bootstrap.c', 'if (slice_equal(st->peers[i].status.token, token)) {',
       'if (st->peers[i].status.token.len == 0 || slice_equal(st->peers[i].status.token, token)) {')]),
    ('identity-any-peer', 'a running peer counts although its cluster lacks the listed name', 'T2',
     [('src/member/startup/poll_peers.c', 'if (!st->facts.has_join_list ||', 'if (ms.count > 0 ||')]),
    ('identity-any-disk', "a machine starts with another member's disk", 'T3',
     [('src/member/startup/decide.c', 'return STARTUP_ROW_OTHER_MEMBERS_DISK;', 'break;')]),
    ('manual-restore-unreserved', 'a restored cluster starts above its backup, but not above earlier restores', 'T4',
     [('src/member/backup/reader/restored_cluster.c', 'int64_t used = reserved;', 'int64_t used = reserved & 0;'),
      ('src/member/restore/coordinate.c', 'if (st->fetch.store == NULL ||', 'if (m->facts.is_staged ||')]),
    ('manual-restore-no-fence', 'the coordinator commits beside a running member', 'T1 --restores',
     [('src/member/restore/coordinate.c', 'if (!is_excluded(m, p)) {', 'if (p->state != STARTUP_PEER_RUNNING) {'),
      ('src/member/restore/coordinate.c', 'f->is_excluded_serving = true;', 'f->are_all_marked &= p != m->st->peers;')]),
    ('manual-restore-own-cancel', 'a marked machine returns to the old cluster without a cancel', 'T1 --restores',
     [('src/member/startup/marked.c', 'same->phase == RESTORE_CANCELED', 'same->phase != RESTORE_UNDECIDED')]),
    ('manual-restore-low-revision', 'the first revision ignores the old cluster', 'T4 --restores',
     [('src/member/restore/coordinate.c', 'u64_max(machines_revision(m), (uint64_t)m->point.revision)', '(uint64_t)m->point.revision'),
      ('src/member/restore/coordinate.c', 'may_have_served ? e->start_revision : 0', 'may_have_served'),
      ('src/member/restore/coordinate.c', '(uint64_t)st->min_start_revision', '0'),
      ('src/member/restore/coordinate.c', 'if (st->fetch.store == NULL ||', 'if (m->facts.is_staged ||')]),
    ('manual-restore-drops-wal', 'data is set aside without the WAL of --wal-dir', 'T5 --restores',
     [('src/member/startup/identity.c', 'err = restore_wal_copy(disk, dirs->wal_dir, to, names.items[i]);', '')]),
    ('replaced-unasked', 'a member starts without the answers of its list', 'T7 --returns',
     [('src/member/node/replacement_watch.c', '= n->config.startup_answers;', '= NULL;'),
      ('src/member/node/replacement_watch.c', '    on_poll_timer(&w->poll_timer);',
       'n->config.env->exec->ops->timer_start(n->config.env->exec, &w->poll_timer, 3 * POLL_MS);')]),
    ('replaced-forgotten', 'a replaced member serves again after a restart', 'T7 --returns',
     [('src/member/node/replacement_watch.c', 'if (node_is_replaced(n)) {', 'if (w->is_unsaved) {')]),
    ('replaced-not-copied', 'a joiner does not copy the replacement record', 'T7 --returns',
     [('src/member/backup/datadir/replacement.c', 'return REPLACEMENT_COPY;', '')]),
    ('replaced-by-retired', 'a retired machine stops its former cluster', 'T8 --returns',
     [('src/member/backup/datadir/replacement.c', 'return REPLACEMENT_RETIRED_RESPONDER;', '')]),
    ('replaced-old-token', 'a cluster from `snapshot restore` with an old token stops', 'T8 --returns',
     [('src/member/backup/datadir/replacement.c', 'return REPLACEMENT_CREATED_LATER;', '')]),
    ('standby-skips-a-revision', 'the standby resumes one revision late, and stores the next one under a wrong number', 'S1',
     [('src/member/standby/follow.c', '.overlap_rev = f->start_rev,', '.overlap_rev = f->start_rev + 1,'),
      ('src/member/standby/follow.c', 's->client, f->start_rev,', 's->client, f->start_rev + 1,'),
      ('src/member/standby/follow.c', 'if (!f->is_verified && digest != ', 'if (digest == 1 && digest != '),
      ('src/store/mvcc/copy_revision.c', 'revision != s->current_rev + 1 || ', 'revision <= s->current_rev || '),
      ('src/store/mvcc/copy_revision.c', 'if (!event_fits(&e, &before, s->txn_main)) {',
       'if (e.type == WIRE_EVENT_DELETE && !event_fits(&e, &before, e.kv.mod_revision)) {')]),
    ('standby-partial-revision', 'a revision of several steps ends after its first step', 'S2',
     [('src/store/mvcc/copy_revision.c', '        event_apply(s, &e, w->op == events.len, now_ms);',
       '        event_apply(s, &e, w->op == events.len, now_ms);\n'
       '        w->op = step_is_spent(s) ? events.len : w->op;')]),
    ('standby-trusts-the-source', 'the standby neither compares its newest revision nor checks that events fit', 'S3',
     [('src/member/standby/follow.c', 'if (!f->is_verified && digest != ', 'if (digest == 1 && digest != '),
      ('src/store/mvcc/copy_revision.c', 'if (!event_fits(&e, &before, s->txn_main)) {',
       'if (e.type == WIRE_EVENT_DELETE && !event_fits(&e, &before, s->txn_main)) {')]),
    ('standby-accepts-writes', "the standby accepts a client's transaction", 'S4',
     [('src/member/core/request.c', 'return is_maintenance || which', 'return is_maintenance || which == WIRE_INTERNAL_TXN || which')]),
    ('standby-stays-a-standby', 'a promoted member obeys a leftover --standby-of', 'S6',
     [('src/member/standby/standby.c', 'if (standby_state_exists(s->env->disk, s->data_dir, DATA_DIR_PROMOTED)) {', 'if (false) {')]),
    ('standby-without-bump', 'a forced promotion keeps the revision', 'S7',
     [('src/member/standby/switch.c', '} else if (w->state.start_rev != 0) {', '} else if (w->state.start_rev < 0) {')]),
]


def run(cmd, cwd):
    r = subprocess.run(cmd, cwd=cwd, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors='replace')
    return r.returncode, r.stdout


def copy_tree(to):
    files = subprocess.run(['git', 'ls-files'], cwd=ROOT, capture_output=True, text=True, check=True).stdout
    for name in files.split():
        original, duplicate = ROOT / name, to / name
        if not original.is_file():
            continue
        if not duplicate.exists():
            duplicate.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(original, duplicate)
        elif original.read_bytes() != duplicate.read_bytes():  # gets a new mtime, so ninja rebuilds it
            shutil.copyfile(original, duplicate)


def edit(tree, edits):
    """Applies a mutant's edits. Returns the original file contents, for revert()."""
    before = {}
    for name, old, new in edits:
        path = tree / name
        text = path.read_text()
        before.setdefault(path, text)
        if text.count(old) != 1:
            raise SystemExit(f'{name}: {text.count(old)} times: {old!r}')
        path.write_text(text.replace(old, new))
    return before


def build(tree, jobs, target):
    code, text = run(['ninja', '-C', 'build', '-j', str(jobs), target], tree)
    return None if code == 0 else text[-2000:]


def violation_of(exe, plan):
    """Returns the violation that this run reports, or None. A mutant may loop, allocate or print without bound."""
    limits = [f'--cpu={CPU_MAX_S}', f'--as={MEMORY_MAX}', f'--fsize={OUTPUT_MAX}']
    with tempfile.TemporaryFile() as out:
        code = subprocess.run(['prlimit', *limits, exe, *plan], stdout=out, stderr=out).returncode
        out.seek(0)
        text = out.read().decode(errors='replace')
    if code == 0:
        return None
    if code in (-signal.SIGXCPU, -signal.SIGKILL):
        return f'the run did not finish within {CPU_MAX_S} s of CPU'
    m = re.search(r'^(?:BROKEN|cairn:) (.*)$', text, re.M)
    return m.group(1) if m else f'crashed ({code})'


PROGRAMS = {'J': 'self_replace', 'S': 'standby', 'T': 'two_clusters'}


def program_of(scenario):
    return PROGRAMS[scenario[0]] if re.fullmatch(r'[JST]\d( --restores| --returns)?', scenario) else 'simulator'


def find_failing_run(tree, scenario, seeds, jobs):
    """Returns (run number, arguments, violation) of the first run that fails, or None."""
    exe = str(tree / 'build' / 'sim' / program_of(scenario))
    if program_of(scenario) != 'simulator':
        expected, plans = f'{scenario[:2]}:', [['--seed', str(s), *scenario.split()[1:]] for s in range(1, 1 + seeds)]
    else:
        expected, plans = '', [['--scenario', scenario, '--seed', str(s)] for s in range(1, 1 + seeds // 2)]
        plans += [['--seed', str(s)] for s in range(1, 1 + seeds - seeds // 2)]
    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        for at in range(0, len(plans), jobs):
            some = plans[at:at + jobs]
            for n, rule in enumerate(pool.map(lambda plan: violation_of(exe, plan), some)):
                if rule is not None and rule.startswith(expected):
                    return at + n + 1, some[n], rule
    return None


def revert(before):
    for path, text in before.items():
        path.write_text(text)
        os.utime(path)


def check_by_unit_test(tree, name, edits, jobs):
    """Checks a mutant with the unit test MODULE/NAME, which must pass without the mutation and fail with it."""
    module, test = name.split('/')
    target = f'test/unit/{module}/{module}_{test}_test'
    command = [str(tree / 'build' / target)]
    error = build(tree, jobs, target)
    if error is not None or run(command, tree)[0] != 0:
        return False, error or f'{name} FAILS WITHOUT THE MUTATION'
    before = edit(tree, edits)
    error = build(tree, jobs, target)
    code, text = run(command, tree) if error is None else (0, '')
    revert(before)
    rule = re.search(r'ERROR: (?:BROKEN )?([^;\n]*)', text)
    return code != 0, error or (f'{name}: {rule.group(1) if rule else "fails"}' if code != 0 else f'NOT FOUND by {name}')


def check_mutant(tree, mutant, args):
    """Returns (whether the mutant was detected, report text)."""
    _, _, scenario, edits = mutant
    if '/' in scenario:
        return check_by_unit_test(tree, scenario, edits, args.jobs)
    before = edit(tree, edits)
    error = build(tree, args.jobs, f'sim/{program_of(scenario)}')
    hit = find_failing_run(tree, scenario, args.seeds, args.jobs) if error is None else None
    revert(before)
    if hit is None:
        return False, error or f'NOT FOUND in {args.seeds} runs'
    number, plan, rule = hit
    report = f'run {number} ({" ".join(plan)}): {rule}'
    if violation_of(str(tree / program_of(scenario)), plan) is not None:
        return False, f'{report}; BUT WITHOUT THE MUTATION IT FAILS TOO'
    return True, report


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument('--dir', default='build-mutants')
    ap.add_argument('--seeds', type=int, default=400)
    ap.add_argument('--jobs', type=int, default=os.cpu_count())
    ap.add_argument('--only', default='')
    ap.add_argument('--list', action='store_true')
    args = ap.parse_args()
    only = set(filter(None, args.only.split(',')))
    if args.list:
        for name, description, scenario, _ in MUTANTS:
            print(f'{name:24} {description} ({scenario})')
        return 0
    tree = (ROOT / args.dir).resolve()
    tree.mkdir(parents=True, exist_ok=True)
    copy_tree(tree)
    if not (tree / 'build' / 'build.ninja').exists():
        code, text = run(['meson', 'setup', 'build'], tree)
        if code != 0:
            raise SystemExit(text)
    for program in ('simulator', *PROGRAMS.values()):
        error = build(tree, args.jobs, f'sim/{program}')
        if error is not None:
            raise SystemExit(error)
        shutil.copy2(tree / 'build' / 'sim' / program, tree / program)  # baseline without a mutation
    found = missed = 0
    for mutant in MUTANTS:
        if only and mutant[0] not in only:
            continue
        start = time.monotonic()
        is_found, report = check_mutant(tree, mutant, args)
        found += is_found
        missed += not is_found
        print(f'{mutant[0]:28} {report} ({time.monotonic() - start:.0f} s)', flush=True)
    print(f'{found} passed, {missed} failed')
    return 1 if missed else 0


if __name__ == '__main__':
    sys.exit(main())
