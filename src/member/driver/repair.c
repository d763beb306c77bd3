/* SPDX-License-Identifier: Apache-2.0 */
#include "driver/repair.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/lane.h"
#include "snap/snap.h"

#define NOTE "member/cairn/repair-wanted"

enum { DIR_MODE = 0700, FILE_MODE = 0600, NOTE_BYTES_MAX = 4096 };

/* ---- what a database says of itself ---- */

struct look {
    raft_index index;
    enum level level;
};

static int look_at(struct env_disk *disk, const char *path, struct look *out)
{
    const struct semver none = {0};
    struct bolt_tx *tx;
    struct schema_boot schema;
    int err = bolt_look_begin(disk, path, NULL, &tx);
    if (err != 0) {
        return err;
    }
    err = schema_boot_load(tx, &schema);
    if (err == 0) {
        out->index = schema.consistent_index;
        if (level_detect(schema.has_storage_version ? schema.storage_version : none,
                         schema.cluster_version, none, &out->level) != 0) {
            out->level = LEVEL_NEW;
        }
    }
    schema_boot_deinit(&schema);
    bolt_look_end(tx);
    return err;
}

/* ---- the log ---- */

static int log_read(struct repair_log *l, const struct driver_config *dc,
                    struct raft_snapshot_meta *snap, char *text)
{
    char *dir = wal_dir_of(dc->data_dir, dc->wal_dir);
    struct wal_detail detail = {""};
    const struct wal_options o = {.disk = l->disk,
                                  .dir = dir,
                                  .segment_bytes = dc->wal_segment_bytes,
                                  .emission = level_rules(LEVEL_NEW)->emission,
                                  .no_sync = dc->no_sync,
                                  .detail = &detail};
    int err = wal_newest_snapshot(&o, snap);
    if (err == 0) {
        err =
            wal_recover(&o, (struct raft_entry_id){snap->term, snap->index}, &l->wal, &l->contents);
    }
    err = err == 0 && !l->contents.has_metadata ? ERR_CORRUPT : err;
    if (err != 0) {
        (void)snprintf(text, DRIVER_TEXT_BYTES, "the WAL cannot be read either: %s: %s",
                       err_text(err), detail.text);
    }
    mem_free(dir);
    return err;
}

/* Or has had: each member came with an entry, the first one too. */
static bool has_others(const struct repair_log *l, const struct raft_conf_state *conf)
{
    size_t count = conf->voters.count + conf->learners.count;
    for (size_t i = 0; i < l->contents.count; i++) {
        count += l->contents.entries[i].type != RAFT_ENTRY_NORMAL;
    }
    return count != 1;
}

/* R3, as far as the damaged file still tells. */
static int log_check(struct repair_log *l, char *text)
{
    struct look damaged = {.index = 0};
    raft_index last = l->least + l->contents.count;
    char *path = env_path_join(l->snap_dir, "db");
    l->is_blank = look_at(l->disk, path, &damaged) == 0 && damaged.index == 0;
    l->is_vouched_for = damaged.index > 0;
    bool is_ahead = damaged.index > last;
    mem_free(path);
    if (is_ahead) {
        (void)snprintf(text, DRIVER_TEXT_BYTES,
                       "the WAL has lost its end, too: it has entries up to %" PRIu64
                       ", the database up to %" PRIu64,
                       last, damaged.index);
    }
    return is_ahead ? ERR_CORRUPT : 0;
}

int repair_log_open(const struct driver_config *config, struct repair_log *out, char *text)
{
    struct repair_log l = {.disk = config->env->disk, .data_dir = config->data_dir};
    struct raft_snapshot_meta snap = {0};
    unsigned before = lane_enter(LANE_ALL); /* nobody else has the directory */
    l.snap_dir = env_path_join(config->data_dir, "member/snap");
    wal_contents_init(&l.contents);
    int err = log_read(&l, config, &snap, text);
    l.least = snap.index;
    l.least_term = snap.term;
    l.ids = l.contents.metadata;
    if (err == 0 && !has_others(&l, &snap.conf)) {
        (void)snprintf(text, DRIVER_TEXT_BYTES, "this is the only member");
        err = ERR_NOT_FOUND;
    }
    err = err != 0 ? err : log_check(&l, text);
    (void)lane_enter(before);
    if (err != 0) {
        repair_log_close(&l);
        return err;
    }
    *out = l;
    return 0;
}

void repair_log_close(struct repair_log *l)
{
    unsigned before = lane_enter(LANE_ALL);
    if (l->wal != NULL) {
        (void)wal_close(l->wal); /* what counts is synced already */
    }
    (void)lane_enter(before);
    wal_contents_deinit(&l->contents);
    mem_free(l->snap_dir);
}

/* ---- the other's database ---- */

int repair_log_fits(const struct repair_log *l, const struct raft_message *m)
{
    const struct raft_snapshot_meta *meta = &m->snapshot->meta;
    const struct wal_contents *c = &l->contents;
    if (meta->term == 0 || meta->term > m->term || m->from == 0 || meta->conf.voters.count == 0) {
        return ERR_MALFORMED;
    }
    if (meta->index < l->least) {
        return ERR_GAP;
    }
    raft_index behind = meta->index - l->least;
    if (behind > c->count || (behind > 0 && meta->index > c->hard_state.commit)) {
        return 0;
    }
    raft_term ours = behind == 0 ? l->least_term : c->entries[behind - 1].term;
    return ours == meta->term ? 0 : ERR_MISMATCH;
}

/* The sender's term first: a leader of before it must not hear that we have what he has not.  And no vote is left in
 * it (R4); one for the sender harms nobody. */
static int log_write(struct repair_log *l, const struct raft_message *m, struct slice v2_json,
                     enum raftpb_emission emission)
{
    const struct raft_hard_state *was = &l->contents.hard_state;
    const struct raft_hard_state hard = {.term = m->term, .vote = m->from, .commit = was->commit};
    wal_emission_set(l->wal, emission);
    int err = snap_save(l->disk, l->snap_dir, v2_json, &m->snapshot->meta, emission);
    if (err == 0 && (m->term > was->term || (m->term == was->term && was->vote == 0))) {
        err = wal_append(l->wal, NULL, 0, &hard);
    }
    return err != 0 ? err : wal_append_snapshot(l->wal, &m->snapshot->meta);
}

static int damaged_keep(const struct repair_log *l)
{
    char *from = env_path_join(l->snap_dir, "db"), *to = env_path_join(l->data_dir, REPAIR_KEPT);
    char *dir = env_path_dir(to);
    int err = env_mkdir_all(l->disk, dir, DIR_MODE);
    if (err == 0 && env_exists(l->disk, from) && !(l->is_blank && env_exists(l->disk, to))) {
        err = l->disk->ops->rename(l->disk, from, to);
    }
    err = err != 0 ? err : l->disk->ops->sync_dir(l->disk, dir);
    mem_free(dir);
    mem_free(to);
    mem_free(from);
    return err;
}

int repair_log_install(struct repair_log *l, const struct raft_message *m, struct slice v2_json)
{
    const struct raft_snapshot_meta *meta = &m->snapshot->meta;
    ensure_lane(LANE_LOG);
    ensure(meta->index >= l->least);
    struct look received;
    char *path = snap_db_path(l->snap_dir, meta->index);
    int err = look_at(l->disk, path, &received);
    mem_free(path);
    if (err == 0) {
        err = log_write(l, m, v2_json, level_rules(received.level)->emission);
    }
    err = err != 0 ? err : damaged_keep(l);
    err = err != 0 ? err : repair_note_set(l->disk, l->data_dir, REPAIR_NOTE_NONE);
    err = err != 0 ? err : snap_db_install(l->disk, l->snap_dir, meta->index);
    return err != 0 ? err : snap_release_dbs(l->disk, l->snap_dir, meta->index);
}

/* ---- the note ---- */

#define LOST_TEXT "The database has lost pages. The next start asks the other members for theirs.\n"
#define DIVERGED_TEXT                                                                              \
    "The database differs from the majority. It is not served until it is replaced.\n"

int repair_note_set(struct env_disk *disk, const char *data_dir, enum repair_note note)
{
    const struct slice words = slice_cstr(note == REPAIR_NOTE_DIVERGED ? DIVERGED_TEXT : LOST_TEXT);
    char *path = env_path_join(data_dir, NOTE), *dir = env_path_dir(path);
    int err;
    if (note != REPAIR_NOTE_NONE) {
        err = env_mkdir_all(disk, dir, DIR_MODE);
        err = err != 0 ? err : env_write_file(disk, path, words, FILE_MODE);
        if (err == ERR_NO_SPACE && note == REPAIR_NOTE_DIVERGED) {
            /* An empty file needs no data block, and repair_note_get reads it as DIVERGED. */
            err = env_write_file(disk, path, slice_cstr(""), FILE_MODE);
        }
    } else {
        err = disk->ops->unlink(disk, path);
        err = err == ERR_NOT_FOUND ? 0 : err;
    }
    mem_free(dir);
    mem_free(path);
    return err;
}

static bool has_file(struct env_disk *disk, const char *data_dir, const char *name)
{
    char *path = env_path_join(data_dir, name);
    bool is_there = env_exists(disk, path);
    mem_free(path);
    return is_there;
}

enum repair_note repair_note_get(struct env_disk *disk, const char *data_dir)
{
    if (!has_file(disk, data_dir, NOTE)) {
        return REPAIR_NOTE_NONE;
    }
    struct buf text = BUF_INIT;
    char *path = env_path_join(data_dir, NOTE);
    bool is_lost = env_read_file(disk, path, NOTE_BYTES_MAX, &text) == 0 &&
                   slice_equal_cstr(buf_slice(&text), LOST_TEXT);
    mem_free(path);
    buf_deinit(&text);
    return is_lost ? REPAIR_NOTE_LOST : REPAIR_NOTE_DIVERGED; /* an unreadable note may be either */
}

bool repair_has_kept(struct env_disk *disk, const char *data_dir)
{
    return has_file(disk, data_dir, REPAIR_KEPT);
}
