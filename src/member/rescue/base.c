/* SPDX-License-Identifier: Apache-2.0
 *
 * Verifies that a database or a snapshot is the complete state at its consistent index.
 */
#include <inttypes.h>

#include "base/error_text.h"
#include "rescue/internal.h"

static int fail_end(const struct base *b, const struct records *records, struct buf *fault)
{
    return error_append(fault, ERR_CORRUPT,
                        "it ends at revision %" PRId64 ", which does not fit entry %" PRIu64
                        " of the WAL",
                        records_revision(records), b->index);
}

/* The newest records are absent only if they were deletions, and their compaction has finished. */
static bool is_end_compacted(const struct base *b, const struct log_summary *log)
{
    bool may_delete = !b->alignment.is_confirmed;
    for (raft_index i = b->index; !may_delete && i > b->alignment.last_index; i--) {
        may_delete = log_summary_entry(log, i)->may_delete;
    }
    return may_delete && b->root.finished == b->root.scheduled;
}

/* Returns `b` at an earlier entry, at which it is complete even if it lacks its last records. */
static struct base rewound(const struct base *b, const struct log_summary *log, bool is_compacted)
{
    struct base earlier = *b;
    raft_index barrier = log_summary_barrier(log, b->index);
    if (b->alignment.anchor_index > barrier && b->alignment.anchor_revision >= b->root.scheduled &&
        b->alignment.is_confirmed) {
        earlier.index = b->alignment.anchor_index;
        earlier.revision = b->alignment.anchor_revision;
        return earlier;
    }
    earlier.index = u64_max(barrier, b->alignment.last_index);
    for (size_t i = 0; is_compacted && i < log->change_count; i++) {
        const struct logged_change *c = &log->changes[i];
        if (c->kind == LOGGED_COMPACTION && c->number == b->revision && c->index <= b->index) {
            earlier.index = u64_max(earlier.index, c->index);
        }
    }
    return earlier;
}

static int result_ends_with(struct rescue *r, const struct record *last, bool *out)
{
    struct bolt_tx *tx;
    struct bolt_bucket *keys;
    struct bolt_cursor cursor;
    struct bolt_item item;
    struct backend_rev rev;
    int err = result_open(r, &tx, &keys);
    if (err != 0) {
        return err;
    }
    bolt_cursor_init(&cursor, tx, keys, 0);
    *out = bolt_cursor_last(&cursor, &item) == 0 && backend_rev_decode(item.key, &rev) == 0 &&
           rev.main == last->revision && (uint16_t)rev.sub == last->sub;
    bolt_cursor_release(&cursor);
    bolt_close_readonly(tx);
    return 0;
}

/* An older copy of the tree has no gap; it just ends early. Only applying the last entries again
 * shows whether they had failed or their records are lost. */
static int end_verify(struct rescue *r, const struct base *b, const struct records *records,
                      struct buf *fault)
{
    if (records_revision(records) < b->revision && !is_end_compacted(b, &r->log)) {
        return fail_end(b, records, fault);
    }
    bool is_compacted = b->revision == b->root.scheduled;
    const struct base earlier = rewound(b, &r->log, is_compacted);
    if (r->conf->to == NULL || log_summary_writers(&r->log, earlier.index, b->index) == 0) {
        return 0;
    }
    int err = base_replay(r, &earlier, b->index);
    if (err != 0) {
        return err;
    }
    bool is_equal = r->report->replayed.all.revision == b->revision;
    if (is_equal && !is_compacted && records->count > 0) {
        err = result_ends_with(r, &records->items[records->count - 1], &is_equal);
    }
    return is_equal ? err : fail_end(b, records, fault);
}

static int records_verify(struct rescue *r, struct base *b, struct records *records,
                          struct buf *fault)
{
    const struct root *root = &b->root;
    bool has_top_checksum = root->keys.checksum != 0 || b->has_checksums;
    int err = records_check(records, root->scheduled, has_top_checksum ? 0 : root->finished, fault);
    if (err != 0 || (b->has_checksums && b->file == &r->db)) {
        return err;
    }
    if (!has_top_checksum && b->file == &r->db && records->count > 0 &&
        free_pages_show_parent(r, root->keys.page, records->items) &&
        free_pages_show_lost_key(r, records)) {
        return error_append(fault, ERR_CORRUPT,
                            "its keys from before revision %" PRId64 " are lost",
                            records->items[0].revision);
    }
    if (b->index > r->log.last || b->index < r->log.before) {
        return 0; /* there is nothing to compare */
    }
    err = records_align(records, root, &r->log, b->index, &b->alignment, fault);
    if (err != 0 || (has_top_checksum && (b->file == &r->db || b->alignment.is_confirmed))) {
        return err;
    }
    return end_verify(r, b, records, fault);
}

int base_verify(struct rescue *r, struct bolt_salvage *file, struct base *out, struct buf *fault)
{
    struct records records = {0};
    uint64_t unchecked = file->unchecked_extents;
    *out = (struct base){.file = file, .alignment.verified_from = INT64_MAX};
    if (file->root.page == 0) {
        return error_append(fault, ERR_CORRUPT,
                            file->pages == 0 ? "it is missing or empty"
                                             : "it has no valid meta page");
    }
    int err = root_read(file, file->root, &r->log, &out->root, fault);
    if (err != 0) {
        return err;
    }
    err = records_read(r, file, out->root.keys, &records, fault);
    if (err == 0 && out->root.index == 0 && !r->log.starts_empty) {
        err = error_append(fault, ERR_CORRUPT, "it is a new file, without the member's data");
    }
    if (err == 0) {
        int64_t last = records_revision(&records);
        out->index = out->root.index;
        out->revision = last > out->root.scheduled ? last : out->root.scheduled;
        out->has_checksums = file->unchecked_extents == unchecked;
        err = records_verify(r, out, &records, fault);
    }
    mem_free(records.items);
    return err;
}
