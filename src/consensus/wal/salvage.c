/* SPDX-License-Identifier: Apache-2.0 */
#include "wal/salvage.h"

#include "base/bytes.h"
#include "wal/internal.h"

enum { SEARCH_BYTES = 4096 };

struct salvage {
    wal_event_fn *on_event;
    void *arg;
    const struct wal_source *segment;
    uint64_t offset; /* of the next record */
    uint32_t crc;    /* the rolling CRC there */
    bool has_sync_marks;
    bool is_torn; /* the last read ended at zeros or at the end of the file */
    struct wal_event event;
};

static int event_decode(const struct wal_record *record, struct wal_event *out)
{
    switch (record->type) {
    case WAL_RECORD_ENTRY:
        out->kind = WAL_EVENT_ENTRY;
        return raftpb_entry_decode(record->data, &out->entry);
    case WAL_RECORD_STATE:
        out->kind = WAL_EVENT_HARD_STATE;
        return raftpb_hard_state_decode(record->data, &out->hard_state);
    case WAL_RECORD_SNAPSHOT:
        out->kind = WAL_EVENT_SNAPSHOT;
        return raftpb_wal_snapshot_decode(record->data, &out->snapshot);
    case WAL_RECORD_METADATA:
        out->kind = WAL_EVENT_METADATA;
        return raftpb_metadata_decode(record->data, &out->metadata);
    default: return ERR_MALFORMED;
    }
}

/* Reports the records from s->offset up to the first unreadable one. */
static int records_report(struct salvage *s)
{
    struct wal_decoder d;
    struct wal_record record;
    int err = 0, end = 0;
    wal_decoder_init(&d, s->segment, 1);
    wal_decoder_seek(&d, s->offset, s->crc);
    while (err == 0 && (end = wal_decoder_next(&d, &record)) == 0) {
        if (record.type == WAL_RECORD_CRC) {
            s->has_sync_marks = s->has_sync_marks || record.data.len > 0;
        } else if (event_decode(&record, &s->event) == 0) {
            err = s->on_event(s->arg, &s->event);
        } else {
            break;
        }
        s->offset = d.valid_off;
        s->crc = d.crc;
    }
    s->is_torn = end == ERR_END || end == ERR_TRUNCATED;
    wal_decoder_deinit(&d);
    return end == ERR_IO || end == ERR_NOMEM ? end : err;
}

/* Moves past the record whose header is `head`, if it is one. */
static bool record_skip(struct salvage *s, struct slice head)
{
    uint64_t len, pad;
    if (wal_record_recognize(head, s->offset, &s->crc) == WAL_NO_RECORD) {
        return false;
    }
    wal_frame_decode(load_le64(head.data), &len, &pad);
    s->offset = u64_min(s->offset + WAL_FRAME_BYTES + len + pad, s->segment->size);
    return true;
}

/* Moves past the next recognizable record, or to `end`. */
static int resynchronize(struct salvage *s, uint64_t end)
{
    struct env_file *f = s->segment->file;
    uint8_t chunk[SEARCH_BYTES + WAL_RECOGNIZE_BYTES];
    while (s->offset < end) {
        size_t n = 0;
        int err = f->ops->read_at(f, chunk, sizeof(chunk), s->offset, &n);
        if (err != 0) {
            return err;
        }
        for (size_t at = 0; at < SEARCH_BYTES; at += WAL_FRAME_BYTES) {
            if (at < n && record_skip(s, slice_make(chunk + at, n - at))) {
                return 0;
            }
            s->offset += WAL_FRAME_BYTES;
        }
    }
    return 0;
}

static int damage_report(struct salvage *s)
{
    char name[WAL_NAME_MAX];
    wal_name_format(name, s->segment->name);
    const struct wal_event event = {.kind = WAL_EVENT_DAMAGE, .damage = {name, s->offset}};
    return s->on_event(s->arg, &event);
}

static int segment_read(struct salvage *s, bool is_last)
{
    int err = records_report(s);
    if (err != 0) {
        return err;
    }
    struct wal_remains remains = {.start = s->offset, .end = s->offset};
    err = wal_remains_scan(s->segment, &remains);
    if (err != 0) {
        return err;
    }
    bool is_interrupted =
        is_last && s->is_torn && s->has_sync_marks && !remains.was_synced && s->offset > 0;
    if (remains.end == 0) { /* a segment is never empty */
        return damage_report(s);
    }
    while (err == 0 && s->offset < remains.end) {
        err = damage_report(s);
        if (err != 0 || is_interrupted) {
            return err;
        }
        err = resynchronize(s, remains.end);
        if (err == 0 && s->offset < remains.end) {
            err = records_report(s);
        }
    }
    return err;
}

int wal_salvage(const struct wal_options *opts, wal_event_fn *on_event, void *arg)
{
    struct salvage s = {.on_event = on_event, .arg = arg};
    struct wal_names names;
    struct wal_source *sources;
    size_t count;
    int err = wal_names_list(opts->disk, opts->dir, &names, opts->error);
    if (err != 0) {
        return err;
    }
    err = wal_sources_open(opts->disk, opts->dir, &names, 0, false, &sources, &count, opts->error);
    wal_names_deinit(&names);
    if (err != 0) {
        return err;
    }
    for (size_t i = 0; err == 0 && i < count; i++) {
        s.segment = &sources[i];
        s.offset = 0;
        err = segment_read(&s, i + 1 == count);
    }
    wal_sources_close(sources, count);
    return err;
}
