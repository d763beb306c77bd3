/* SPDX-License-Identifier: Apache-2.0
 *
 * Summarizes the retained WAL. Nothing is evaluated, so a Txn counts with both of its branches.
 */
#include <stdlib.h>

#include "base/array.h"
#include "base/error_text.h"
#include "base/hash.h"
#include "base/limits.h"
#include "membership/cluster_update.h"
#include "rescue/internal.h"

enum { ARENA_BYTES = 16 << 10, FIRST_CAP = 256 };

/* Hashes of writes whose records are unknown. A put that keeps the value or the lease has the hash
 * of its key alone. */
enum { HASH_ANY_TOMBSTONE = 1, HASH_ANY_RECORD = 2 };

struct reader {
    struct rescue *r;
    struct log_summary *log;
    struct arena scratch;
    struct raft_snapshot_meta pending; /* the last snapshot record */
    bool has_requests;                 /* an entry other than a membership change was read */
    bool may_be_restored;
    uint64_t position;
};

static uint64_t key_hash(struct slice key)
{
    return fnv1a64(key.data, key.len);
}

static uint64_t put_hash(struct slice key, struct slice value, int64_t lease)
{
    const uint64_t parts[] = {crc32c(0, value.data, value.len), value.len, (uint64_t)lease};
    return fnv1a64_update(key_hash(key), parts, sizeof(parts));
}

void record_hash(struct record *record, const struct wire_kv *kv)
{
    record->key_hash = key_hash(kv->key);
    record->hash =
        record->is_tombstone ? ~record->key_hash : put_hash(kv->key, kv->value, kv->lease);
}

/* ---- requests ---- */

static struct logged_entry *last_entry(struct log_summary *log)
{
    return &log->entries[log->last - log->before - 1];
}

static void write_add(struct log_summary *log, uint64_t hash, bool is_create)
{
    struct logged_entry *e = last_entry(log);
    bool is_unbounded = hash <= HASH_ANY_RECORD || e->write_count == UINT32_MAX;
    e->write_count = is_unbounded ? UINT32_MAX : e->write_count + 1;
    e->may_delete = e->may_delete || is_unbounded;
    ARRAY_RESERVE(log->writes, log->write_count, log->write_cap, FIRST_CAP);
    log->writes[log->write_count++] = (struct logged_write){hash, log->last, is_create};
}

static void change_add(struct log_summary *log, struct logged_change change)
{
    change.index = log->last;
    ARRAY_RESERVE(log->changes, log->change_count, log->change_cap, FIRST_CAP);
    log->changes[log->change_count++] = change;
}

static void put_add(struct log_summary *log, const struct wire_put_req *put, bool is_create)
{
    bool is_partial = put->ignore_value || put->ignore_lease;
    write_add(log, is_partial ? key_hash(put->key) : put_hash(put->key, put->value, put->lease),
              is_create);
}

static struct slice slice_keep(struct log_summary *log, struct slice s)
{
    return slice_make(arena_strndup(&log->arena, s.data, s.len), s.len);
}

static void delete_add(struct log_summary *log, const struct wire_delete_req *del)
{
    last_entry(log)->may_delete = true;
    if (del->range_end.len == 0) {
        write_add(log, ~key_hash(del->key), false);
        return;
    }
    write_add(log, HASH_ANY_TOMBSTONE, false);
    change_add(log, (struct logged_change){.kind = LOGGED_DELETE_RANGE,
                                           .key = slice_keep(log, del->key),
                                           .range_end = slice_keep(log, del->range_end)});
}

static void txn_add(struct log_summary *log, const struct wire_txn_req *txn, bool is_create)
{
    for (size_t i = 0; i < txn->compare_count; i++) {
        is_create = is_create || txn->compares[i].number == 0;
    }
    for (size_t i = 0; i < txn->success_count + txn->failure_count; i++) {
        const struct wire_op *op =
            i < txn->success_count ? &txn->success[i] : &txn->failure[i - txn->success_count];
        switch (op->kind) {
        case WIRE_OP_PUT: put_add(log, &op->put, is_create); break;
        case WIRE_OP_DELETE: delete_add(log, &op->del); break;
        case WIRE_OP_TXN: txn_add(log, op->txn, is_create); break;
        case WIRE_OP_RANGE: last_entry(log)->is_barrier |= op->range.revision > 0; break;
        case WIRE_OP_NONE: break;
        }
    }
}

static int64_t number_of(struct slice message, uint32_t field)
{
    struct wire_scan s;
    int64_t number = 0;
    for (wire_scan_init(&s, message); wire_scan_next(&s);) {
        if (s.field == field && s.type == WIRE_VARINT) {
            number = (int64_t)s.number;
        }
    }
    return number;
}

static bool is_barrier(const struct wire_internal *request)
{
    switch (request->which) {
    case WIRE_INTERNAL_ALARM: return number_of(request->body, 1) != 0; /* 0 lists them */
    case WIRE_INTERNAL_AUTHENTICATE:
    case WIRE_INTERNAL_AUTH_STATUS:
    case WIRE_INTERNAL_AUTH_USER_GET:
    case WIRE_INTERNAL_AUTH_USER_LIST:
    case WIRE_INTERNAL_AUTH_ROLE_LIST:
    case WIRE_INTERNAL_AUTH_ROLE_GET:
    case WIRE_INTERNAL_MEMBER_ATTR_SET: return false;
    default: return request->which >= WIRE_INTERNAL_AUTH_ENABLE;
    }
}

/* A request that does not decode adds nothing here, and fails the replay. */
static void request_add(struct reader *rd, const struct wire_internal *request)
{
    struct log_summary *log = rd->log;
    struct slice body = request->body;
    struct wire_put_req put;
    struct wire_delete_req del;
    struct wire_txn_req txn;
    uint32_t which = request->which;
    last_entry(log)->is_barrier = is_barrier(request);
    log->changes_users |= is_barrier(request) && which >= WIRE_INTERNAL_AUTH_USER_ADD &&
                          which < WIRE_INTERNAL_CLUSTER_VERSION_SET;
    arena_reset(&rd->scratch);
    if (which == WIRE_INTERNAL_PUT && wire_put_req_decode(body, &put) == 0) {
        put_add(log, &put, false);
        last_entry(log)->is_plain_put = put.lease == 0 && !put.ignore_value && !put.ignore_lease;
    } else if (which == WIRE_INTERNAL_DELETE_RANGE && wire_delete_req_decode(body, &del) == 0) {
        delete_add(log, &del);
    } else if (which == WIRE_INTERNAL_TXN && wire_txn_req_decode(body, &rd->scratch, &txn) == 0) {
        txn_add(log, &txn, false);
    } else if (which == WIRE_INTERNAL_COMPACTION) {
        change_add(log,
                   (struct logged_change){.kind = LOGGED_COMPACTION, .number = number_of(body, 1)});
    } else if (which == WIRE_INTERNAL_LEASE_GRANT && number_of(body, 1) <= LIMIT_LEASE_TTL_S) {
        change_add(log, (struct logged_change){.kind = LOGGED_GRANT,
                                               .number = number_of(body, 2),
                                               .ttl_s = number_of(body, 1)});
    } else if (which == WIRE_INTERNAL_LEASE_REVOKE) {
        write_add(log, HASH_ANY_TOMBSTONE, false);
        change_add(log,
                   (struct logged_change){.kind = LOGGED_REVOKE, .number = number_of(body, 1)});
    } else if (which == WIRE_INTERNAL_STANDBY) {
        write_add(log, HASH_ANY_RECORD, false);
    }
}

/* ---- the sequence of entries ---- */

static void truncate_after(struct log_summary *log, raft_index last)
{
    while (log->write_count > 0 && log->writes[log->write_count - 1].index > last) {
        log->write_count--;
    }
    while (log->change_count > 0 && log->changes[log->change_count - 1].index > last) {
        log->change_count--;
    }
    wal_contents_truncate(&log->cluster_entries, last);
    log->last = last;
}

static void restart_after(struct log_summary *log, raft_index index)
{
    truncate_after(log, 0);
    log->before = log->last = index;
}

/* Unreadable records may have overwritten uncommitted entries of an earlier term. */
static bool is_continued_by(const struct log_summary *log, const struct raft_entry *e)
{
    raft_index previous = e->index - 1;
    if (previous <= log->before || previous > log->last) {
        return false;
    }
    return !log->has_damaged_end || previous <= log->commit ||
           log_summary_entry(log, previous)->term == e->term;
}

static void entry_add(struct reader *rd, const struct raft_entry *e)
{
    struct log_summary *log = rd->log;
    struct wire_internal request;
    if (is_continued_by(log, e)) {
        truncate_after(log, e->index - 1);
    } else {
        restart_after(log, e->index - 1);
    }
    log->has_damaged_end = false;
    ARRAY_RESERVE(log->entries, log->last - log->before, log->entry_cap, FIRST_CAP);
    log->last = e->index;
    *last_entry(log) = (struct logged_entry){
        .term = e->term, .position = ++rd->position, .is_barrier = e->type != RAFT_ENTRY_NORMAL};
    rd->has_requests = rd->has_requests || e->type == RAFT_ENTRY_NORMAL;
    if (cluster_update_filter(NULL, e) && e->data.len > 0) {
        struct raft_entry copy = *e;
        copy.owner = rcbuf_from(e->data);
        copy.data.data = copy.owner->data;
        wal_contents_push(&log->cluster_entries, &copy);
        rcbuf_unref(copy.owner);
    }
    if (e->type == RAFT_ENTRY_NORMAL && wire_internal_decode(e->data, &request) == 0) {
        request_add(rd, &request);
    }
    rescue_progress(rd->r, "reading the WAL's entries", log->last - log->before, 0);
}

/* A snapshot from the leader replaces a log that does not lead to it. Cairn 0.2.0 wrote term 0. */
static void snapshot_commit(struct reader *rd)
{
    struct log_summary *log = rd->log;
    const struct raft_snapshot_meta *s = &rd->pending;
    if (s->index <= log->snapshot.index || s->index > log->commit) {
        return;
    }
    log->snapshot = *s;
    if (s->index > log->last || (s->index > log->before && s->term != 0 &&
                                 log_summary_entry(log, s->index)->term != s->term)) {
        restart_after(log, s->index);
    }
}

static void damage_note(struct log_summary *log, const struct wal_event *event)
{
    log->has_damaged_end = true;
    if (log->damaged_segment == NULL || strcmp(log->damaged_segment, event->damage.segment) != 0) {
        mem_free(log->damaged_segment);
        log->damaged_segment = mem_strdup(event->damage.segment);
        log->damaged_offset = event->damage.offset;
    }
}

/* A restore also starts the WAL at entry 1, but writes a snapshot record before the first request. */
static int on_event(void *arg, const struct wal_event *event)
{
    struct reader *rd = arg;
    switch (event->kind) {
    case WAL_EVENT_ENTRY:
        if (event->entry.index == 0 || event->entry.index > INT64_MAX) {
            return ERR_MALFORMED;
        }
        entry_add(rd, &event->entry);
        break;
    case WAL_EVENT_HARD_STATE:
        rd->log->commit = u64_min(event->hard_state.commit, INT64_MAX);
        break;
    case WAL_EVENT_METADATA: rd->log->ids = event->metadata; break;
    case WAL_EVENT_SNAPSHOT:
        rd->pending = event->snapshot;
        rd->may_be_restored |= !rd->has_requests && event->snapshot.index > 0;
        break;
    case WAL_EVENT_DAMAGE:
        rd->may_be_restored |= !rd->has_requests && rd->log->last > 0;
        damage_note(rd->log, event);
        break;
    }
    snapshot_commit(rd);
    return 0;
}

static int write_compare(const void *left, const void *right)
{
    const struct logged_write *a = left, *b = right;
    if (a->hash != b->hash) {
        return a->hash < b->hash ? -1 : 1;
    }
    return (a->index > b->index) - (a->index < b->index);
}

int log_summary_read(struct rescue *r)
{
    struct log_summary *log = &r->log;
    struct reader rd = {.r = r, .log = log};
    struct buf cause = BUF_INIT;
    const struct wal_options o = {.disk = r->conf->from.disk, .dir = r->wal_dir, .error = &cause};
    arena_init(&log->arena, ARENA_BYTES);
    arena_init(&rd.scratch, ARENA_BYTES);
    int err = wal_salvage(&o, on_event, &rd);
    if (err == 0 && log->ids.node_id == 0 && log->last == 0) {
        err = error_append(&cause, ERR_CORRUPT, "it has no valid record");
    }
    if (err != 0) {
        buf_printf(r->error, "cannot read the WAL in %s: %s", r->wal_dir, error_cstr(&cause, err));
    }
    log->starts_empty = log->before == 0 && !rd.may_be_restored;
    if (log->write_count > 0) {
        qsort(log->writes, log->write_count, sizeof(*log->writes), write_compare);
    }
    arena_deinit(&rd.scratch);
    buf_deinit(&cause);
    return err;
}

void log_summary_deinit(struct log_summary *log)
{
    mem_free(log->entries);
    mem_free(log->writes);
    mem_free(log->changes);
    mem_free(log->damaged_segment);
    arena_deinit(&log->arena);
    wal_contents_deinit(&log->cluster_entries);
}

/* ---- queries ---- */

const struct logged_entry *log_summary_entry(const struct log_summary *log, raft_index index)
{
    ensure(index > log->before && index <= log->last);
    return &log->entries[index - log->before - 1];
}

raft_index log_summary_barrier(const struct log_summary *log, raft_index index)
{
    for (index = u64_min(index, log->last); index > log->before; index--) {
        if (log_summary_entry(log, index)->is_barrier) {
            return index;
        }
    }
    return log->before;
}

uint64_t log_summary_writers(const struct log_summary *log, raft_index after, raft_index last)
{
    uint64_t count = 0;
    for (raft_index i = u64_min(last, log->last); i > u64_max(after, log->before); i--) {
        count += log_summary_entry(log, i)->write_count > 0;
    }
    return count;
}

/* Returns the last write with `hash` up to entry `index`, or NULL. */
static const struct logged_write *write_find(const struct log_summary *log, uint64_t hash,
                                             raft_index index)
{
    const struct logged_write wanted = {.hash = hash, .index = index};
    size_t low = 0, high = log->write_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (write_compare(&log->writes[middle], &wanted) <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low > 0 && log->writes[low - 1].hash == hash ? &log->writes[low - 1] : NULL;
}

static const struct logged_write *source_find(const struct log_summary *log,
                                              const struct record *record, raft_index index)
{
    const uint64_t hashes[] = {record->hash,
                               record->is_tombstone ? HASH_ANY_TOMBSTONE : record->key_hash,
                               HASH_ANY_RECORD};
    const struct logged_write *last = NULL;
    for (size_t i = 0; i < ARRAY_LEN(hashes); i++) {
        const struct logged_write *w = write_find(log, hashes[i], index);
        if (w != NULL && (last == NULL || w->index > last->index)) {
            last = w;
        }
    }
    return last;
}

const struct logged_write *log_summary_explain(const struct log_summary *log,
                                               const struct record *record, raft_index index,
                                               bool *out_is_unique)
{
    const struct logged_write *w = source_find(log, record, index);
    *out_is_unique = w != NULL && !record->is_tombstone && w->hash == record->hash &&
                     source_find(log, record, log->last) == w &&
                     source_find(log, record, w->index - 1) == NULL;
    return w;
}

bool log_summary_deletes(const struct log_summary *log, struct slice key)
{
    if (write_find(log, ~key_hash(key), log->last) != NULL) {
        return true;
    }
    for (size_t i = 0; i < log->change_count; i++) {
        const struct logged_change *c = &log->changes[i];
        if (c->kind == LOGGED_DELETE_RANGE && slice_compare(key, c->key) >= 0 &&
            (slice_equal(c->range_end, SLICE_LIT("\0")) || slice_compare(key, c->range_end) < 0)) {
            return true;
        }
    }
    return false;
}
