/* SPDX-License-Identifier: Apache-2.0
 *
 * Verifies the records of a key tree, by themselves and against the WAL.
 */
#include <inttypes.h>

#include "base/array.h"
#include "base/error_text.h"
#include "rescue/internal.h"

enum {
    FIRST_CAP = 1024,
    /* A request that failed can repeat a value from before the WAL. So many unique puts in the order
     * of their records are no such coincidence. */
    EVIDENCE_MIN = 8,
};

struct record_reader {
    struct rescue *r;
    struct records *out;
    struct buf *fault;
};

/* A revision bump leaves a record without a value. */
static int on_item(void *arg, struct slice key, struct slice value, const struct bolt_tree *bucket)
{
    struct record_reader *rd = arg;
    struct records *out = rd->out;
    struct backend_rev rev;
    struct wire_kv kv;
    if (bucket != NULL || backend_rev_decode(key, &rev) != 0 || rev.main <= 0 ||
        rev.main == INT64_MAX || wire_kv_decode(value, &kv) != 0 ||
        (!rev.is_tombstone && value.len > 0 && kv.mod_revision != rev.main)) {
        return error_append(rd->fault, ERR_CORRUPT,
                            "the record after revision %" PRId64 " is invalid",
                            records_revision(out));
    }
    struct record record = {.revision = rev.main,
                            .sub = (uint16_t)rev.sub,
                            .version = (uint16_t)kv.version,
                            .created = (uint16_t)kv.create_revision,
                            .is_tombstone = rev.is_tombstone,
                            .is_first_version = kv.version == 1};
    record_hash(&record, &kv);
    if (value.len == 0) {
        record.key_hash = (uint64_t)rev.main;
    }
    ARRAY_RESERVE(out->items, out->count, out->cap, FIRST_CAP);
    out->items[out->count++] = record;
    rescue_progress(rd->r, "verifying records", out->count, 0);
    return 0;
}

int records_read(struct rescue *r, struct bolt_salvage *file, struct bolt_tree tree,
                 struct records *out, struct buf *fault)
{
    struct record_reader rd = {r, out, fault};
    return bolt_salvage_walk(file, tree, on_item, &rd, fault);
}

int64_t records_revision(const struct records *records)
{
    return records->count > 0 ? records->items[records->count - 1].revision : 1;
}

/* ---- completeness ---- */

static bool follows_revision(const struct record *record, const struct record *previous,
                             int64_t scheduled)
{
    int64_t before = previous != NULL ? previous->revision : 1;
    if (previous != NULL && record->revision == before) {
        return record->sub == (uint16_t)(previous->sub + 1);
    }
    return record->sub == 0 && record->revision - 1 == (before > scheduled ? before : scheduled);
}

/* A Txn with overlapping ranges can delete a key twice in old releases of etcd. */
static bool follows_version(const struct record *record, const struct record *older)
{
    bool was_live = older != NULL && !older->is_tombstone;
    if (record->is_tombstone) {
        return older != NULL;
    }
    if (!was_live) {
        return record->is_first_version && record->created == (uint16_t)record->revision;
    }
    return record->version == (uint16_t)(older->version + 1) && record->created == older->created;
}

static const char *record_fault(const struct records *records, size_t i, const struct record *older,
                                int64_t scheduled, int64_t finished)
{
    const struct record *record = &records->items[i];
    if (record->revision <= finished && older != NULL && older->revision != record->revision) {
        return "it has a page from before the last compaction, near";
    }
    if (record->revision <= scheduled) {
        return NULL;
    }
    if (!follows_revision(record, i > 0 ? record - 1 : NULL, scheduled)) {
        return "revisions are missing before";
    }
    return follows_version(record, older) ? NULL : "a key's previous version is missing at";
}

int records_check(struct records *records, int64_t scheduled, int64_t finished, struct buf *fault)
{
    struct map newest = {0};
    int err = 0;
    for (size_t i = 0; i < records->count; i++) {
        struct record *record = &records->items[i];
        const struct record *older = map_put(&newest, record->key_hash, record);
        const char *what = record_fault(records, i, older, scheduled, finished);
        if (what != NULL) {
            err = error_append(fault, ERR_CORRUPT, "%s revision %" PRId64, what, record->revision);
            records->count = i;
        }
    }
    map_deinit(&newest);
    return err;
}

/* ---- agreement with the WAL ---- */

/* Assigns to each record, from the newest one back, the last entry that can have made it. The true
 * entry is never a later one, so a record without an entry is damaged or older than the WAL. */
struct matcher {
    const struct log_summary *log;
    raft_index index; /* of the last match */
    int64_t revision;
    bool is_unique;
};

static const struct logged_write *match_next(struct matcher *m, const struct record *record)
{
    raft_index bound = record->revision == m->revision ? m->index : m->index - 1;
    const struct logged_write *w = log_summary_explain(m->log, record, bound, &m->is_unique);
    if (w != NULL) {
        m->index = w->index;
        m->revision = record->revision;
    }
    return w;
}

/* Maps the hash of each unique put to the last record that has it. Earlier ones are from before the WAL. */
static struct map last_records(const struct records *records, const struct log_summary *log,
                               raft_index index)
{
    struct map last = {0};
    for (struct record *r = records->items; r != NULL && r < records->items + records->count; r++) {
        bool is_unique;
        if (log_summary_explain(log, r, index, &is_unique) != NULL && is_unique) {
            (void)map_put(&last, r->hash, r);
        }
    }
    return last;
}

/* Returns the position of the first record that is certainly from the WAL's period. Each record is
 * looked up by itself, so that damage cannot mislead the search. Programs repeat their initial
 * creates after a restore, where the WAL starts at 1. */
static size_t period_start(const struct records *records, const struct log_summary *log,
                           raft_index index)
{
    struct map last = last_records(records, log, index);
    raft_index previous = 0;
    size_t at = 0;
    for (unsigned evidence = 0; at < records->count && evidence < EVIDENCE_MIN; at++) {
        const struct record *record = &records->items[at];
        bool is_unique;
        const struct logged_write *w = log_summary_explain(log, record, index, &is_unique);
        if (w == NULL) {
            evidence = 0;
        } else if (map_get(&last, record->hash) == record && w->index != previous &&
                   (!w->is_create || log->before > 0)) {
            evidence = w->index > previous ? evidence + 1 : 1;
            previous = w->index;
        }
    }
    map_deinit(&last);
    return at;
}

/* Returns true if a put before entry `index` has certainly succeeded. */
static bool has_earlier_put(const struct root *root, const struct log_summary *log,
                            raft_index index)
{
    raft_index barrier = log_summary_barrier(log, u64_max(root->index, index));
    for (raft_index i = barrier + 1; !root->may_reject && i < index; i++) {
        if (log_summary_entry(log, i)->is_plain_put) {
            return true;
        }
    }
    return false;
}

int records_align(struct records *records, const struct root *root, const struct log_summary *log,
                  raft_index index, struct alignment *out, struct buf *fault)
{
    struct matcher m = {.log = log, .index = index + 1};
    int64_t last = records_revision(records);
    uint64_t unique = 0;
    bool is_unique = false;
    size_t start = log->starts_empty ? 0 : period_start(records, log, index), at = records->count;
    *out = (struct alignment){.last_index = log->before, .verified_from = last + 1};
    for (; at > 0 && match_next(&m, &records->items[at - 1]) != NULL; at--) {
        out->last_index = u64_max(out->last_index, m.index);
        out->verified_from = m.revision;
        is_unique = m.is_unique;
        unique += is_unique;
        if (out->anchor_index == 0 && m.is_unique &&
            (m.revision < last || log_summary_entry(log, m.index)->write_count == 1)) {
            out->anchor_index = m.index;
            out->anchor_revision = m.revision;
        }
    }
    uint64_t writers = log_summary_writers(log, 0, out->last_index);
    out->is_confirmed =
        unique >= EVIDENCE_MIN || (unique > 0 && 2 * (records->count - at) >= writers);
    if (at > 0 && at <= start && is_unique && records->items[at - 1].revision > root->scheduled &&
        has_earlier_put(root, log, m.index)) {
        start = at - 1;
    }
    if (at <= start) {
        return 0;
    }
    while (start < at - 1 &&
           log_summary_explain(log, &records->items[start], index, &is_unique) != NULL) {
        start++;
    }
    records->count = start;
    return error_append(fault, ERR_CORRUPT, "revision %" PRId64 " differs from the WAL",
                        records->items[start].revision);
}
