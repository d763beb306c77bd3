/* SPDX-License-Identifier: Apache-2.0
 *
 * Readers that run concurrently with the WAL thread: the newest snapshot record at startup, and
 * evicted entries for slow followers and for applying.
 *
 * They open the segments separately, without locks, and read up to the last complete record. The
 * WAL may contain entries that a later leader overwrote. An entry is therefore only a candidate
 * until a later hard state commits it or the WAL ends. A later entry with the same or a lower index
 * discards it. The cursor remembers the result of this look-ahead, so that reading a long
 * uncommitted tail in small parts does not scan it again for each part.
 *
 * Invariants:
 * R1  The candidates are contiguous from `lo`.
 * R2  An overwritten entry is never returned.
 *
 * Thread: worker pool, or the only thread at startup.
 */
#include <inttypes.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/thread_role.h"
#include "wal/internal.h"

/* ---- metadata ---- */

int wal_read_metadata(const struct wal_options *opts, struct wal_metadata *out)
{
    struct wal_names names;
    struct wal_source *src = NULL;
    size_t count = 0;
    int err = wal_names_list(opts->disk, opts->dir, &names, opts->error);
    if (err != 0) {
        return err;
    }
    const struct wal_names newest = {.items = &names.items[names.count - 1], .count = 1};
    err = wal_sources_open(opts->disk, opts->dir, &newest, 0, false, &src, &count, opts->error);
    if (err == 0) {
        struct wal_decoder d;
        struct wal_record rec = {.type = WAL_RECORD_CRC};
        wal_decoder_init(&d, src, count);
        while (err == 0 && rec.type != WAL_RECORD_METADATA) {
            err = wal_decoder_next(&d, &rec);
        }
        if (err == 0) {
            err = raftpb_metadata_decode(rec.data, out);
        }
        wal_decoder_deinit(&d);
        wal_sources_close(src, count);
    }
    wal_names_deinit(&names);
    return err;
}

/* ---- newest snapshot record ---- */

struct snap_search {
    struct raft_snapshot_meta *items; /* snapshot records found so far */
    size_t count;
    size_t cap;
    raft_index commit;      /* from the last hard state in the WAL */
    bool commit_is_final;   /* `commit` is from a segment that was read completely */
    bool commit_in_segment; /* a hard state was found */
};

static int search_record(struct snap_search *s, const struct wal_record *rec)
{
    ensure(s->count <= s->cap);
    if (rec->type == WAL_RECORD_STATE) {
        struct raft_hard_state hs;
        int err = raftpb_hard_state_decode(rec->data, &hs);
        if (err == 0 && !s->commit_is_final) {
            s->commit = hs.commit;
            s->commit_in_segment = true;
        }
        return err;
    }
    if (rec->type != WAL_RECORD_SNAPSHOT) {
        return 0;
    }
    struct raft_snapshot_meta snap;
    int err = raftpb_wal_snapshot_decode(rec->data, &snap);
    if (err == 0) {
        ARRAY_RESERVE(s->items, s->count, s->cap, 4);
        s->items[s->count++] = snap;
    }
    return err;
}

static int search_segment(struct snap_search *s, const struct wal_options *opts,
                          const struct wal_names *one)
{
    struct wal_source *src = NULL;
    size_t count = 0;
    int err = wal_sources_open(opts->disk, opts->dir, one, 0, false, &src, &count, opts->error);
    if (err != 0) {
        return err;
    }
    struct wal_decoder d;
    struct wal_record rec;
    wal_decoder_init(&d, src, count);
    while (err == 0) {
        err = wal_decoder_next(&d, &rec);
        if (err == 0) {
            err = search_record(s, &rec);
        }
    }
    err = err == ERR_END || err == ERR_TRUNCATED ? 0 : err;
    if (err != 0) {
        wal_decoder_error(&d, opts->error);
    }
    wal_decoder_deinit(&d);
    wal_sources_close(src, count);
    s->commit_is_final = s->commit_is_final || s->commit_in_segment;
    return err;
}

/* Selects the newest committed record. A record above the commit index was written just before a
 * crash, and its state may be missing. */
static bool search_best(const struct snap_search *s, struct raft_snapshot_meta *out)
{
    bool is_found = false;
    for (size_t i = 0; s->commit_is_final && i < s->count; i++) {
        if (s->items[i].index <= s->commit && (!is_found || s->items[i].index > out->index)) {
            *out = s->items[i];
            is_found = true;
        }
    }
    return is_found;
}

int wal_newest_snapshot(const struct wal_options *opts, struct raft_snapshot_meta *out)
{
    assert_thread(THREAD_WORKER | THREAD_WAL);
    struct wal_names names;
    struct snap_search s = {.items = NULL};
    bool is_done = false;
    *out = (struct raft_snapshot_meta){.index = 0};
    int err = wal_names_list(opts->disk, opts->dir, &names, opts->error);
    if (err != 0) {
        return err;
    }
    for (size_t i = names.count; err == 0 && i > 0 && !is_done; i--) {
        const struct wal_names one = {.items = &names.items[i - 1], .count = 1};
        err = search_segment(&s, opts, &one);
        /* Records in older segments have an index below the one in this segment's name. */
        is_done = search_best(&s, out) && out->index + 1 >= names.items[i - 1].index;
    }
    if (err != 0) {
        out->index = 0;
    }
    wal_names_deinit(&names);
    mem_free(s.items);
    return err;
}

/* ---- entry ranges ---- */

/* State of one wal_read_range() call. The candidates are out->entries[base..]. */
struct range {
    raft_index lo;
    raft_index hi;
    size_t max_bytes;
    size_t bytes;
    size_t base;
    struct wal_contents *out;
    struct wal_cursor cursor; /* position after the last candidate */
    raft_index previous;      /* index of the last entry record */
    raft_index intact;        /* no entry up to this index was overwritten after the cursor */
    bool is_full;
    bool is_final;
};

static raft_index range_next(const struct range *r)
{
    ensure(r->out->count >= r->base);
    return r->lo + (r->out->count - r->base);
}

static void range_drop(struct range *r, size_t keep)
{
    ensure(keep <= r->out->count - r->base);
    for (size_t i = r->base + keep; i < r->out->count; i++) {
        ensure(r->bytes >= r->out->entries[i].data.len);
        r->bytes -= r->out->entries[i].data.len;
    }
    wal_contents_truncate(r->out, r->lo + keep - 1);
    r->is_full = false;
    r->cursor.next_index = 0;
}

static void range_add(struct range *r, const struct wal_decoder *d, struct raft_entry e)
{
    ensure(e.index == range_next(r));
    ensure(!r->is_full);
    e.owner = e.data.len > 0 ? d->chunk : NULL;
    wal_contents_push(r->out, &e);
    r->bytes += e.data.len;
    r->is_full = r->bytes >= r->max_bytes || range_next(r) == r->hi;
    r->cursor = (struct wal_cursor){d->sources[d->source_index].name.seq, d->valid_off, d->crc,
                                    e.index + 1, r->cursor.final_index};
    r->intact = r->hi - 1;
    r->is_final = r->is_full && e.index <= r->cursor.final_index;
}

static int range_entry(struct range *r, const struct wal_decoder *d, struct slice data)
{
    struct raft_entry e;
    int err = raftpb_entry_decode(data, &e);
    if (err != 0) {
        return err;
    }
    if (e.index <= r->previous) {
        r->intact = u64_min(r->intact, e.index - 1);
    }
    r->previous = e.index;
    if (e.index < r->lo) {
        range_drop(r, 0); /* a later leader overwrote the log from before `lo` */
        return 0;
    }
    if (e.index < range_next(r)) {
        range_drop(r, (size_t)(e.index - r->lo));
    }
    if (e.index == range_next(r) && !r->is_full) {
        range_add(r, d, e);
    }
    return 0;
}

static int range_record(struct range *r, const struct wal_decoder *d, const struct wal_record *rec)
{
    ensure(!r->is_final);
    if (rec->type == WAL_RECORD_ENTRY) {
        return range_entry(r, d, rec->data);
    }
    if (rec->type != WAL_RECORD_STATE) {
        return 0;
    }
    struct raft_hard_state hs;
    int err = raftpb_hard_state_decode(rec->data, &hs);
    if (err == 0 && r->is_full && hs.commit + 1 >= range_next(r)) {
        r->is_final = true;
        r->cursor.final_index = u64_min(r->intact, hs.commit);
    }
    return err;
}

/* Finds the segment to start in. Sets `*out_seek` if the cursor gives the offset. */
static int range_start(const struct wal_names *names, raft_index lo,
                       const struct wal_cursor *cursor, size_t *out_first, bool *out_seek,
                       struct buf *error)
{
    ensure(names->count > 0);
    if (cursor != NULL && cursor->next_index == lo) {
        for (size_t i = 0; i < names->count; i++) {
            if (names->items[i].seq == cursor->seq) {
                *out_first = i;
                *out_seek = true;
                return 0;
            }
        }
    }
    *out_seek = false;
    return wal_names_select(names, lo, out_first, error);
}

static int range_scan(struct range *r, struct wal_decoder *d)
{
    struct wal_record rec;
    int err = 0;
    ensure(r->out->count == r->base);
    while (err == 0 && !r->is_final) {
        err = wal_decoder_next(d, &rec);
        if (err == 0) {
            err = range_record(r, d, &rec);
        }
    }
    /* The WAL thread may be writing a record right now, so a bad record in the last segment counts
     * as the end. */
    bool is_tail = d->source_index + 1 == d->count;
    bool is_end =
        err == ERR_END ||
        (is_tail && (err == ERR_TRUNCATED || err == ERR_CHECKSUM || err == ERR_MALFORMED));
    if (err != 0 && !is_end) {
        return err;
    }
    if (is_end) {
        r->cursor.final_index = u64_min(r->intact, r->previous);
    }
    if (range_next(r) == r->lo) {
        return err == ERR_END || err == 0 ? ERR_NOT_FOUND : err;
    }
    return 0;
}

/* Detects recycling during a read. Segments are renamed before they are modified, oldest first
 * (purge.c). */
static bool is_purged(const struct wal_options *opts, struct wal_name name)
{
    char *path = wal_name_path(opts->dir, name);
    bool exists = env_exists(opts->disk, path);
    mem_free(path);
    return !exists;
}

int wal_read_range(const struct wal_options *opts, raft_index lo, raft_index hi, size_t max_bytes,
                   struct wal_cursor *cursor, struct wal_contents *out)
{
    assert_thread(THREAD_WORKER);
    ensure(out->last < lo && lo < hi);
    struct wal_names names;
    struct wal_source *src;
    size_t count;
    size_t first;
    bool is_seek;
    int err = wal_names_list(opts->disk, opts->dir, &names, opts->error);
    if (err != 0) {
        return err;
    }
    err = range_start(&names, lo, cursor, &first, &is_seek, opts->error);
    if (err == 0) {
        err = wal_sources_open(opts->disk, opts->dir, &names, first, false, &src, &count,
                               opts->error);
    }
    wal_names_deinit(&names);
    if (err != 0) {
        return err;
    }
    struct wal_decoder d;
    struct range r = {.lo = lo, .hi = hi, .max_bytes = max_bytes, .base = out->count, .out = out};
    wal_decoder_init(&d, src, count);
    if (is_seek && cursor->offset <= src[0].size) {
        wal_decoder_seek(&d, cursor->offset, cursor->crc);
        r.cursor.final_index = cursor->final_index;
    }
    err = range_scan(&r, &d);
    err = is_purged(opts, src[0].name) ? ERR_NOT_FOUND : err;
    if (err != 0) {
        wal_decoder_error(&d, opts->error);
    }
    wal_decoder_deinit(&d);
    wal_sources_close(src, count);
    if (err != 0) {
        wal_contents_truncate(out, lo - 1);
    } else if (cursor != NULL) {
        *cursor = r.cursor;
    }
    return err;
}

int wal_snapshot_fill_term(const struct wal_options *opts, struct raft_snapshot_meta *snapshot)
{
    if (snapshot->index == 0 || snapshot->term != 0) {
        return 0;
    }
    struct wal_contents c;
    wal_contents_init(&c);
    int err = wal_read_range(opts, snapshot->index, snapshot->index + 1, 0, NULL, &c);
    if (err == 0) {
        snapshot->term = c.entries[0].term;
    }
    wal_contents_deinit(&c);
    return err;
}
