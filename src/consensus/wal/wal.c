/* SPDX-License-Identifier: Apache-2.0
 *
 * The WAL's hot path: encodes a batch of records and writes it with one call. Also implements sync,
 * close and the queries.
 */
#include "wal/wal.h"

#include <inttypes.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/thread_role.h"
#include "base/log.h"
#include "wal/internal.h"

enum {
    WRITE_BUF_FLUSH_BYTES = 1 << 20, /* write when the buffer exceeds this size */
    WRITE_BUF_KEEP_BYTES = 8 << 20,  /* free a larger buffer after the write */
};

/* A segment that was not zeroed is cut at 1/64 of its size if a zeroed one is ready. */
enum { EARLY_CUT_DIVISOR = 64 };

enum { PAGE_BYTES = 4096 };

static void put_entry(struct wal *w, const struct raft_entry *e);
static void put_hard_state(struct wal *w, const struct raft_hard_state *hs);

/* ---- lifecycle ---- */

struct wal *wal_new(const struct wal_options *opts, enum wal_mode mode)
{
    ensure(opts->disk != NULL);
    ensure(opts->dir != NULL);
    struct wal *w = mem_zalloc(sizeof(*w));
    w->disk = opts->disk;
    w->dir = mem_strdup(opts->dir);
    w->segment_bytes = opts->segment_bytes != 0 ? opts->segment_bytes : LIMIT_WAL_SEGMENT_BYTES;
    w->encoding = opts->encoding;
    w->mode = mode;
    w->no_sync = opts->no_sync;
    w->zero_segments = opts->zero_segments;
    w->marks_syncs = opts->marks_syncs;
    w->applied = opts->applied;
    w->max_segments = opts->max_segments;
    buf_init(&w->metadata);
    buf_init(&w->write_buf);
    return w;
}

void wal_free(struct wal *w)
{
    ensure(!w->prealloc_in_flight);
    if (w->prealloc_file != NULL) {
        w->prealloc_file->ops->close(w->prealloc_file);
    }
    mem_free(w->prealloc_path);
    wal_sources_close(w->segments, w->segment_count);
    buf_deinit(&w->metadata);
    buf_deinit(&w->write_buf);
    buf_deinit(&w->error);
    mem_free(w->dir);
    mem_free(w);
}

int wal_close(struct wal *w)
{
    if (w == NULL) {
        return 0;
    }
    ensure(!w->prealloc_in_flight);
    ensure(w->mode == WAL_MODE_APPEND || w->prealloc_file == NULL);
    int err = w->failed;
    if (w->mode == WAL_MODE_APPEND && err == 0) {
        err = wal_sync(w);
    }
    wal_prealloc_discard(w);
    wal_free(w);
    return err;
}

void wal_segment_push(struct wal *w, struct wal_source s)
{
    ensure(w->segment_count == 0 || s.name.seq == wal_tail(w)->name.seq + 1);
    ensure(s.file != NULL);
    ARRAY_RESERVE(w->segments, w->segment_count, w->segment_cap, 8);
    w->segments[w->segment_count++] = s;
}

/* ---- append ---- */

int wal_fail(struct wal *w, int err, const char *what)
{
    ensure(err != 0);
    if (w->failed == 0) {
        char name[WAL_NAME_MAX];
        wal_name_format(name, wal_tail(w)->name);
        w->failed = err;
        buf_clear(&w->error);
        buf_printf(&w->error, "wal: %s: in file '%s' at position: %" PRIu64 ": ", what, name,
                   w->offset);
        env_disk_error(w->disk, &w->error);
    }
    return err;
}

static uint64_t round_up_to_page(uint64_t off)
{
    return (off + PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES;
}

/* Returns how many zeros to append so that a write ending at `end` fills its last page. A partial
 * write to an uncached page would make the kernel read that page from disk first. */
static size_t page_padding(struct wal *w, uint64_t end)
{
    uint64_t whole = round_up_to_page(end);
    if (end <= w->padded_to || whole > w->segment_bytes) {
        return 0;
    }
    w->padded_to = whole;
    return (size_t)(whole - end);
}

int wal_write_buffer(struct wal *w, struct env_file *f)
{
    static const uint8_t zeros[PAGE_BYTES];
    size_t len = w->write_buf.len;
    ensure(len % 8 == 0);
    ensure(w->offset % 8 == 0);
    ensure(w->failed == 0);
    ensure(len > 0);
    struct slice parts[2] = {buf_slice(&w->write_buf), {zeros, page_padding(w, w->offset + len)}};
    int err = f->ops->write_at(f, parts, 2, w->offset);
    if (err != 0) {
        return wal_fail(w, err, "write failed");
    }
    w->last_write.offset = w->offset;
    w->last_write.len = (size_t)u64_min(len, sizeof(w->last_write.bytes));
    memcpy(w->last_write.bytes, w->write_buf.data, w->last_write.len);
    w->bytes_written += len;
    w->offset += len;
    w->is_dirty = true;
    buf_clear(&w->write_buf);
    if (w->write_buf.cap > WRITE_BUF_KEEP_BYTES) {
        buf_deinit(&w->write_buf);
    }
    return 0;
}

static uint64_t cut_threshold(const struct wal *w)
{
    bool is_early = w->zero_segments && !w->tail_is_zeroed && w->prealloc_file != NULL;
    ensure(w->segment_bytes > 0);
    return is_early ? w->segment_bytes / EARLY_CUT_DIVISOR : w->segment_bytes;
}

/* The mark travels with the next records, so it costs no write of its own. */
static void put_sync_mark(struct wal *w)
{
    if (w->wants_sync_mark) {
        ensure(w->write_buf.len == 0);
        wal_record_put_sync_mark(&w->write_buf, w->crc, w->offset);
        w->wants_sync_mark = false;
    }
}

int wal_append(struct wal *w, const struct raft_entry *entries, size_t count,
               const struct raft_hard_state *hs)
{
    ensure(w->mode == WAL_MODE_APPEND);
    assert_thread(THREAD_WAL);
    if (w->failed != 0) {
        return w->failed;
    }
    for (size_t i = 0; i < count; i++) {
        put_entry(w, &entries[i]);
    }
    if (hs != NULL && !raft_hard_state_is_empty(hs)) {
        put_hard_state(w, hs);
    }
    w->is_dirty = w->is_dirty || w->write_buf.len > 0;
    return w->write_buf.len > WRITE_BUF_FLUSH_BYTES ? wal_write(w) : 0;
}

int wal_write(struct wal *w)
{
    ensure(w->mode == WAL_MODE_APPEND);
    assert_thread(THREAD_WAL);
    if (w->failed != 0 || w->write_buf.len == 0) {
        return w->failed;
    }
    int err = wal_write_buffer(w, wal_tail(w)->file);
    if (err == 0 && w->offset >= cut_threshold(w)) {
        return wal_cut(w);
    }
    return err;
}

static void put_entry(struct wal *w, const struct raft_entry *e)
{
    ensure(e->index > 0);
    put_sync_mark(w);
    uint8_t head[RAFTPB_ENTRY_HEAD_MAX];
    size_t n = raftpb_entry_head(e, w->encoding, head);
    wal_record_put(&w->write_buf, WAL_RECORD_ENTRY, slice_make(head, n), e->data, &w->crc);
    w->last_index = e->index;
}

static void put_hard_state(struct wal *w, const struct raft_hard_state *hs)
{
    ensure(hs->term >= w->hard_state.term);
    put_sync_mark(w);
    /* Encodes on the stack instead of calling raftpb_hard_state_encode(), which needs a buf. */
    uint8_t bytes[3 * (1 + VARINT_BYTES_MAX)];
    size_t n = 0;
    const uint64_t fields[3] = {hs->term, hs->vote, hs->commit};
    for (unsigned i = 0; i < 3; i++) {
        bytes[n++] = (uint8_t)((i + 1) << 3);
        n += varint_put(bytes + n, fields[i]);
    }
    wal_record_put(&w->write_buf, WAL_RECORD_STATE, slice_make(bytes, n), SLICE_NULL, &w->crc);
    w->hard_state = *hs;
}

int wal_touch(struct wal *w)
{
    static const uint8_t zeros[8];
    const struct slice part = {zeros, sizeof(zeros)};
    int err = wal_write(w);
    uint64_t at = round_up_to_page(w->offset); /* a page without records, so none is rewritten */
    ensure(at >= w->offset);                   /* I2 */
    if (err != 0 || at + sizeof(zeros) > w->segment_bytes) {
        return err;
    }
    struct env_file *f = wal_tail(w)->file;
    err = f->ops->write_at(f, &part, 1, at);
    if (err == ERR_NO_SPACE) {
        return 0;
    }
    w->is_dirty = true;
    return err == 0 ? 0 : wal_fail(w, err, "write failed");
}

int wal_sync(struct wal *w)
{
    ensure(w->mode == WAL_MODE_APPEND);
    assert_thread(THREAD_WAL);
    int err = wal_write(w);
    if (err != 0 || !w->is_dirty) {
        return err;
    }
    struct env_file *f = wal_tail(w)->file;
    if (!w->no_sync) {
        FAILPOINT(walBeforeSync);
        err = f->ops->sync_data(f);
        FAILPOINT(walAfterSync);
        if (err != 0) {
            return wal_fail(w, err, "fdatasync failed");
        }
        w->wants_sync_mark = w->marks_syncs;
    }
    w->is_dirty = false;
    return 0;
}

void wal_put_snapshot(struct wal *w, const struct raft_snapshot_meta *snap)
{
    struct buf bytes = BUF_INIT;
    put_sync_mark(w);
    ensure(w->write_buf.len % 8 == 0);
    raftpb_wal_snapshot_encode(&bytes, snap, w->encoding);
    wal_record_put(&w->write_buf, WAL_RECORD_SNAPSHOT, buf_slice(&bytes), SLICE_NULL, &w->crc);
    buf_deinit(&bytes);
    if (snap->index > w->last_index) {
        w->last_index = snap->index; /* a follower's log resumes after the snapshot */
    }
}

/* Raises the saved commit index to the snapshot's. Like etcd, startup ignores snapshots above the
 * commit index. After a restart the database may be ahead of the saved commit index, and the
 * segments before the snapshot are about to be released. */
static void commit_snapshot_index(struct wal *w, const struct raft_snapshot_meta *snap)
{
    struct raft_hard_state hs = w->hard_state;
    ensure(snap->index <= w->last_index);
    if (hs.commit < snap->index && hs.term > 0 && hs.term >= snap->term) {
        hs.commit = snap->index;
        put_hard_state(w, &hs);
    }
}

int wal_append_snapshot(struct wal *w, const struct raft_snapshot_meta *snap)
{
    ensure(w->mode == WAL_MODE_APPEND);
    assert_thread(THREAD_WAL);
    /* etcd 3.5 and later require a conf state in the record. */
    ensure(snap->index == 0 || snap->conf.voters.count > 0);
    if (w->failed != 0) {
        return w->failed;
    }
    wal_put_snapshot(w, snap);
    commit_snapshot_index(w, snap);
    w->is_dirty = true;
    return wal_sync(w);
}

void wal_set_encoding(struct wal *w, enum raftpb_encoding encoding)
{
    assert_thread(THREAD_WAL);
    w->encoding = encoding;
}

/* ---- old segments ---- */

void wal_release_to(struct wal *w, raft_index index)
{
    size_t n = w->segment_count == 0 ? 0 : w->segment_count - 1;
    assert_thread(THREAD_WAL);
    for (size_t i = 0; i < w->segment_count; i++) {
        if (w->segments[i].name.index >= index) {
            n = i == 0 ? 0 : i - 1;
            break;
        }
    }
    for (size_t i = 0; i < n; i++) {
        w->segments[i].file->ops->close(w->segments[i].file);
    }
    ensure(n == 0 || n < w->segment_count); /* I3: the active segment stays open */
    w->segment_count -= n;
    memmove(w->segments, w->segments + n, w->segment_count * sizeof(w->segments[0]));
}

/* ---- queries ---- */

void wal_error(const struct wal *w, struct buf *error)
{
    if (error != NULL) {
        buf_append_slice(error, buf_slice(&w->error));
    }
}

uint64_t wal_seq(const struct wal *w)
{
    return wal_tail(w)->name.seq;
}

uint64_t wal_bytes_written(const struct wal *w)
{
    return w->bytes_written;
}

void wal_check(const struct wal *w)
{
    ensure(w->segment_count > 0);
    ensure(w->segment_count <= w->segment_cap);
    for (size_t i = 0; i < w->segment_count; i++) {
        ensure(w->segments[i].file != NULL);
        ensure(i == 0 || w->segments[i].name.seq == w->segments[i - 1].name.seq + 1);
    }
    if (w->mode != WAL_MODE_APPEND) {
        return;
    }
    ensure(w->offset % 8 == 0);
    ensure(w->write_buf.len == 0 || w->is_dirty);
    ensure(w->metadata.len > 0);
    ensure((w->prealloc_file == NULL) == (w->prealloc_path == NULL) || w->prealloc_in_flight);
}
