/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates a WAL, or opens and replays an existing one (storage-formats 3.5, 3.10).
 *
 * The first segment is written under a name that every etcd ignores and is renamed once it is
 * durable, so a WAL is either complete or absent. Replay processes the records in order, and later
 * entries overwrite earlier ones with the same or a higher index. tail.c then examines the rest of
 * the last segment.
 *
 * Invariants:
 * O1  The replayed log has no gaps, and the contents include the first entry of each of its terms.
 * O2  Nothing is appended before the WAL has been read to its end.
 */
#include <inttypes.h>

#include "base/array.h"
#include "base/error_text.h"
#include "base/thread_role.h"
#include "base/log.h"
#include "wal/internal.h"

enum { FOREIGN_NAME_BYTES = 192 };

static int replay_record(struct wal *w, struct wal_decoder *d, const struct wal_record *rec,
                         struct wal_contents *c);
static int replay_end(struct wal *w, struct wal_decoder *d, struct wal_contents *c);

/* ---- contents ---- */

void wal_contents_init(struct wal_contents *c)
{
    *c = (struct wal_contents){.entries = NULL};
}

void wal_contents_truncate(struct wal_contents *c, raft_index last)
{
    while (c->count > 0 && c->entries[c->count - 1].index > last) {
        rcbuf_unref(c->entries[--c->count].owner);
    }
    c->last = c->last < last ? c->last : last;
}

void wal_contents_push(struct wal_contents *c, const struct raft_entry *e)
{
    ensure(e->index > c->last);
    ARRAY_RESERVE(c->entries, c->count, c->cap, 64);
    c->entries[c->count++] = *e;
    c->last = e->index;
    (void)rcbuf_ref(e->owner);
}

raft_term wal_contents_term(const struct wal_contents *c, raft_index index, raft_term snapshot_term)
{
    size_t i = c->count;
    while (i > 0 && c->entries[i - 1].index > index) {
        i--;
    }
    return i > 0 ? c->entries[i - 1].term : snapshot_term;
}

raft_index wal_contents_drop_stale(struct wal_contents *c, raft_term term)
{
    for (size_t i = 0; i < c->count; i++) {
        raft_index index = c->entries[i].index;
        if (c->entries[i].term < term) {
            wal_contents_truncate(c, index - 1);
            return index;
        }
        term = c->entries[i].term;
    }
    return 0;
}

void wal_contents_deinit(struct wal_contents *c)
{
    wal_contents_truncate(c, 0);
    mem_free(c->entries);
    wal_contents_init(c);
}

/* ---- create ---- */

/* Removes an existing file first instead of overwriting it, because it may be a link. */
static int create_segment_file(struct wal *w, const char *path)
{
    struct env_disk *disk = w->disk;
    struct env_file *f;
    ensure(w->segment_count == 0);
    int err = disk->ops->unlink(disk, path);
    if (err == 0 || err == ERR_NOT_FOUND) {
        err = disk->ops->open(
            disk, path, ENV_OPEN_READ | ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL, 0600, &f);
    }
    if (err == 0) {
        wal_segment_push(w, (struct wal_source){.file = f, .name = {0, 0}});
        err = f->ops->lock(f, ENV_LOCK_OFD);
        if (err == 0) {
            err = f->ops->preallocate(f, w->segment_bytes);
        }
    }
    if (err != 0) {
        buf_printf(&w->error, "failed to create the initial WAL file %s: ", path);
        env_disk_error(disk, &w->error);
    }
    return err;
}

static int write_first_segment(struct wal *w, const char *path, const struct wal_metadata *metadata)
{
    ensure(w->offset == 0);
    ensure(w->crc == 0);
    int err = create_segment_file(w, path);
    if (err != 0) {
        return err;
    }
    const struct raft_snapshot_meta none = {.index = 0};
    raftpb_metadata_encode(&w->metadata, metadata);
    wal_record_put_crc(&w->write_buf, 0);
    wal_record_put(&w->write_buf, WAL_RECORD_METADATA, buf_slice(&w->metadata), SLICE_NULL,
                   &w->crc);
    wal_put_snapshot(w, &none);
    err = wal_write_buffer(w, wal_tail(w)->file);
    if (err != 0) {
        return err;
    }
    return wal_sync(w);
}

/* Makes the directory entries of the segment and of the WAL directory durable. */
static int sync_names(struct wal *w)
{
    ensure(w->failed == 0);
    int err = w->no_sync ? 0 : w->disk->ops->sync_dir(w->disk, w->dir);
    if (err == 0 && !w->no_sync) {
        return env_sync_parent(w->disk, w->dir);
    }
    return err;
}

/* Writes the first segment as 0.tmp and renames it. etcd renames a temporary directory instead,
 * which would not work for a symbolic link or a mount point. */
static int create_in(struct wal *w, const struct wal_metadata *metadata)
{
    ensure(w->segment_count == 0);
    ensure(w->mode == WAL_MODE_APPEND);
    char *tmp = env_path_join(w->dir, "0.tmp");
    char *path = wal_first_path(w->dir);
    int err = write_first_segment(w, tmp, metadata);
    if (err == 0) {
        err = w->disk->ops->rename(w->disk, tmp, path);
        if (err == 0) {
            err = sync_names(w);
        }
        if (err != 0) {
            buf_clear(&w->error);
            buf_printf(&w->error, "failed to rename the initial WAL file %s into place: ", path);
            env_disk_error(w->disk, &w->error);
            (void)w->disk->ops->unlink(w->disk, path);
        }
    }
    if (err != 0) {
        (void)w->disk->ops->unlink(w->disk, tmp);
    }
    mem_free(path);
    mem_free(tmp);
    return err;
}

/* Creates the directory if needed and checks that it contains no unrelated files. */
static int prepare_dir(struct env_disk *disk, const char *dir, struct buf *error)
{
    char foreign[FOREIGN_NAME_BYTES] = "";
    int err = env_mkdir_all(disk, dir, 0700);
    if (err == 0) {
        err = wal_find_foreign_file(disk, dir, foreign, sizeof(foreign));
    }
    if (foreign[0] != '\0') {
        return error_append(error, ERR_NOT_EMPTY,
                            "%s contains no WAL but other files (%s), which were left unchanged; "
                            "use another directory, or move the files away",
                            dir, foreign);
    }
    if (err != 0) {
        (void)error_append(error, err, "cannot use the WAL directory %s: ", dir);
        env_disk_error(disk, error);
    }
    return err;
}

int wal_create(const struct wal_options *opts, const struct wal_metadata *metadata,
               struct wal **out)
{
    assert_thread(THREAD_WAL);
    if (wal_exists(opts->disk, opts->dir)) {
        return error_append(opts->error, ERR_EXISTS, "file already exists");
    }
    int err = prepare_dir(opts->disk, opts->dir, opts->error);
    if (err != 0) {
        return err;
    }
    struct wal *w = wal_new(opts, WAL_MODE_APPEND);
    err = create_in(w, metadata);
    if (err != 0) {
        wal_error(w, opts->error);
        wal_free(w);
        return err;
    }
    *out = w;
    return 0;
}

/* ---- open ---- */

int wal_open(const struct wal_options *opts, struct raft_entry_id snapshot, bool write,
             struct wal **out)
{
    assert_thread(THREAD_WAL);
    struct wal_names names;
    int err = wal_names_list(opts->disk, opts->dir, &names, opts->error);
    if (err != 0) {
        return err;
    }
    size_t first;
    struct wal_source *sources;
    size_t count;
    err = wal_names_select(&names, snapshot.index, &first, opts->error);
    if (err == 0) {
        err = wal_sources_open(opts->disk, opts->dir, &names, first, write, &sources, &count,
                               opts->error);
    }
    wal_names_deinit(&names);
    if (err != 0) {
        return err;
    }
    struct wal *w = wal_new(opts, write ? WAL_MODE_REPLAY : WAL_MODE_READ);
    w->start = snapshot;
    w->keep = opts->keep;
    w->keep_arg = opts->keep_arg;
    w->segments = sources;
    w->segment_count = w->segment_cap = count;
    *out = w;
    return 0;
}

/* ---- replay ---- */

int wal_read_all(struct wal *w, struct wal_contents *out)
{
    ensure(w->mode != WAL_MODE_APPEND);
    struct wal_decoder d;
    struct wal_contents c = {.last = w->start.index};
    struct wal_record rec;
    wal_decoder_init(&d, w->segments, w->segment_count);
    int err;
    while ((err = wal_decoder_next(&d, &rec)) == 0) {
        err = replay_record(w, &d, &rec, &c);
        if (err != 0) {
            break;
        }
    }
    bool is_torn = err == ERR_TRUNCATED && d.source_index + 1 == w->segment_count;
    if (err != ERR_END && !is_torn) {
        wal_decoder_error(&d, &w->error);
    } else if (w->mode != WAL_MODE_READ && !c.has_metadata) {
        buf_printf(&w->error, "wal: no metadata record");
        err = ERR_MALFORMED;
    } else {
        err = replay_end(w, &d, &c);
    }
    wal_decoder_deinit(&d);
    if (err != 0) {
        wal_contents_deinit(&c);
        return err;
    }
    w->hard_state = c.hard_state;
    *out = c;
    if (w->mode == WAL_MODE_READ) {
        if (!c.has_snapshot) {
            buf_printf(&w->error, "wal: snapshot not found");
            return ERR_NOT_FOUND;
        }
        return 0;
    }
    w->mode = WAL_MODE_APPEND;
    wal_check(w);
    return 0;
}

/* An entry truncates the log at its index, because a leader of a later term overwrote it. */
static int replay_entry(struct wal *w, struct wal_decoder *d, const struct wal_record *rec,
                        struct wal_contents *c)
{
    struct raft_entry e;
    int err = raftpb_entry_decode(rec->data, &e);
    if (err != 0) {
        buf_printf(&w->error, "wal: entry cannot be parsed: before position: %" PRIu64,
                   d->valid_off);
        return err;
    }
    w->last_index = e.index;
    if (e.index <= w->start.index) {
        return 0;
    }
    if (e.index - 1 > c->last) {
        buf_printf(&w->error,
                   "wal: slice bounds out of range, snapshot[Index: %" PRIu64 ", Term: %" PRIu64
                   "], current entry[Index: %" PRIu64 ", Term: %" PRIu64 "], len(ents): %" PRIu64,
                   w->start.index, w->start.term, e.index, e.term, c->last - w->start.index);
        return ERR_GAP;
    }
    wal_contents_truncate(c, e.index - 1);
    c->payload_bytes += e.data.len;
    if (w->keep == NULL || w->keep(w->keep_arg, &e)) {
        /* A reference to the decoder's chunk would keep all of the chunk in memory. */
        e.owner = e.data.len > 0 ? rcbuf_from(e.data) : NULL;
        e.data.data = e.owner != NULL ? e.owner->data : e.data.data;
        wal_contents_push(c, &e);
        rcbuf_unref(e.owner);
    } else if (c->count == 0 || c->entries[c->count - 1].term != e.term) {
        wal_contents_push(c, &(struct raft_entry){.term = e.term, .index = e.index}); /* O1 */
    }
    c->last = e.index;
    return 0;
}

static int replay_snapshot(struct wal *w, const struct wal_record *rec, struct wal_contents *c)
{
    struct raft_snapshot_meta snap;
    int err = raftpb_wal_snapshot_decode(rec->data, &snap);
    if (err != 0) {
        buf_printf(&w->error, "wal: snapshot record cannot be parsed");
        return err;
    }
    if (snap.index > w->last_index) {
        w->last_index = snap.index;
    }
    if (snap.index != w->start.index) {
        return 0;
    }
    if (snap.term != w->start.term) {
        buf_printf(&w->error, "wal: snapshot mismatch");
        return ERR_MISMATCH;
    }
    c->has_snapshot = true;
    return 0;
}

static int replay_metadata(struct wal *w, const struct wal_record *rec, struct wal_contents *c)
{
    ensure(!c->has_metadata || w->metadata.len > 0);
    if (c->has_metadata) {
        if (slice_equal(buf_slice(&w->metadata), rec->data)) {
            return 0;
        }
        buf_printf(&w->error, "wal: conflicting metadata found");
        return ERR_MISMATCH;
    }
    int err = rec->data.len == 0 ? ERR_MALFORMED : raftpb_metadata_decode(rec->data, &c->metadata);
    if (err != 0) {
        buf_printf(&w->error, "wal: metadata record cannot be parsed");
    } else {
        buf_clear(&w->metadata);
        buf_append_slice(&w->metadata, rec->data);
        c->has_metadata = true;
    }
    return err;
}

static int replay_record(struct wal *w, struct wal_decoder *d, const struct wal_record *rec,
                         struct wal_contents *c)
{
    ensure(w->mode != WAL_MODE_APPEND);
    switch (rec->type) {
    case WAL_RECORD_ENTRY: return replay_entry(w, d, rec, c);
    case WAL_RECORD_STATE: return raftpb_hard_state_decode(rec->data, &c->hard_state);
    case WAL_RECORD_METADATA: return replay_metadata(w, rec, c);
    case WAL_RECORD_CRC: return 0; /* already verified by the decoder */
    case WAL_RECORD_SNAPSHOT: return replay_snapshot(w, rec, c);
    default:
        buf_printf(&w->error, "unexpected block type %" PRIu64, rec->type);
        return ERR_MALFORMED;
    }
}

static int replay_end(struct wal *w, struct wal_decoder *d, struct wal_contents *c)
{
    ensure(d->source_index + 1 == w->segment_count);
    ensure(d->valid_off % 8 == 0);
    struct wal_remains remains;
    w->offset = d->valid_off;
    w->crc = d->crc;
    int err = wal_remains_inspect(w, c->last, &remains);
    c->is_torn = remains.end > remains.start;
    c->may_lack_records = remains.has_records || wal_has_removed_records(w->disk, w->dir);
    if (err != 0 || w->mode == WAL_MODE_READ) {
        return err;
    }
    w->is_dirty = true; /* the replayed records may never have been synced */
    return wal_remains_remove(w, &remains);
}

int wal_recover(const struct wal_options *opts, struct raft_entry_id snapshot, struct wal **out,
                struct wal_contents *contents)
{
    struct wal *w;
    int err = wal_open(opts, snapshot, true, &w);
    if (err != 0) {
        return err;
    }
    err = wal_read_all(w, contents);
    if (err != 0) {
        wal_error(w, opts->error);
        wal_free(w);
        return err;
    }
    *out = w;
    return 0;
}
