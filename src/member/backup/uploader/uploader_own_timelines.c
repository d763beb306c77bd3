/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers which timelines this cluster wrote.
 *
 * The IDs are kept in member/backup-timelines and exchanged with the other members. They establish
 * ancestry when a compaction has removed all other evidence. They never prove that a timeline can
 * be continued, because a disk rollback keeps the file. The uploaded revision and the run ID do prove it, so they
 * are kept in memory only.
 *
 * The file also records that the member started without data. Such a cluster is not a restored copy
 * of any timeline, even if its clients repeat the same first writes. And it records that a
 * distrust record is pending, because the restart that repairs a diverged member would forget it.
 *
 * Without the file, the member relies on its peers and on comparing records.
 */
#include <inttypes.h>

#include "backup/repository/snapshot_fingerprints.h"
#include "backup/uploader/internal.h"
#include "base/err.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/thread_role.h"
#include "env/data_dir.h"

enum { FILE_MODE = 0600, LINE_BYTES = 17 };
/* Lines of the file.  No timeline has these IDs, because those are odd. */
#define STARTED_EMPTY UINT64_C(2)
#define NEEDS_DISTRUST UINT64_C(4)

void uploader_known_load(struct backup_uploader *s)
{
    struct buf text = BUF_INIT;
    char *path = data_dir_path_from_snap(s->options.snap_dir, DATA_DIR_BACKUP_TIMELINES);
    size_t count = 0;
    int err = env_read_file(s->options.env->disk, path,
                            (size_t)(UPLOADER_KNOWN_MAX + 2) * LINE_BYTES, &text);
    for (size_t i = 0; err == 0 && i < text.len / LINE_BYTES; i++) {
        uint64_t id = 0;
        err = hex_parse(slice_make(text.data + i * LINE_BYTES, LINE_BYTES - 1), &id);
        s->known.started_empty |= id == STARTED_EMPTY;
        s->known.needs_distrust |= id == NEEDS_DISTRUST;
        if (id % 2 == 1 && count < UPLOADER_KNOWN_MAX) {
            s->known.ids[count++] = id;
        }
    }
    if (err == ERR_NOT_FOUND && s->options.is_new) {
        s->known.started_empty = s->known.is_dirty = true;
    }
    backup_fingerprints_load(s->options.env->disk, s->options.snap_dir, &s->known.fingerprints);
    if (err != 0 && err != ERR_NOT_FOUND) {
        log_warn("cannot read the list of this cluster's backup timelines; it will be rebuilt",
                 LOG_STR("path", path), LOG_ERR(err));
    }
    buf_deinit(&text);
    mem_free(path);
}

static void save_run(struct env_job *job)
{
    struct backup_uploader *s = container_of(job, struct backup_uploader, job);
    assert_thread(THREAD_WORKER);
    char *path = data_dir_path_from_snap(s->options.snap_dir, DATA_DIR_BACKUP_TIMELINES);
    s->job_err = env_write_file(s->options.env->disk, path, buf_slice(&s->known.text), FILE_MODE);
    mem_free(path);
}

static void save_done(struct env_job *job)
{
    struct backup_uploader *s = container_of(job, struct backup_uploader, job);
    s->is_busy = false;
    buf_deinit(&s->known.text);
    if (s->job_err != 0) {
        log_warn("cannot write the list of this cluster's backup timelines", LOG_ERR(s->job_err));
    }
    uploader_step(s);
}

void uploader_known_save(struct backup_uploader *s)
{
    ensure(s->known.text.len == 0); /* the previous save has completed */
    s->known.is_dirty = false;
    for (size_t i = 0; i < UPLOADER_KNOWN_MAX && s->known.ids[i] != 0; i++) {
        buf_printf(&s->known.text, "%016" PRIx64 "\n", s->known.ids[i]);
    }
    if (s->known.started_empty) {
        buf_printf(&s->known.text, "%016" PRIx64 "\n", STARTED_EMPTY);
    }
    if (s->known.needs_distrust) {
        buf_printf(&s->known.text, "%016" PRIx64 "\n", NEEDS_DISTRUST);
    }
    uploader_submit_job(s, save_run, save_done);
}

void backup_uploader_set_needs_distrust(struct backup_uploader *s, bool is_needed)
{
    s->known.is_dirty |= s->known.needs_distrust != is_needed;
    s->known.needs_distrust = is_needed;
}

bool uploader_is_known(const struct backup_uploader *s, uint64_t id)
{
    for (size_t i = 0; id != 0 && i < UPLOADER_KNOWN_MAX; i++) {
        if (s->known.ids[i] == id) {
            return true;
        }
    }
    return false;
}

void uploader_known_add(struct backup_uploader *s, uint64_t id)
{
    struct uploader_known *k = &s->known;
    size_t at = 0;
    ensure(id != 0);
    while (at < UPLOADER_KNOWN_MAX - 1 && k->ids[at] != id) {
        at++;
    }
    k->is_dirty = k->is_dirty || k->ids[at] != id;
    if (at != 0) {
        k->revision = 0;
        k->run_id = 0;
    }
    memmove(&k->ids[1], &k->ids[0], at * sizeof(k->ids[0]));
    k->ids[0] = id;
}

void uploader_known_advance(struct backup_uploader *s, uint64_t id, int64_t revision)
{
    uploader_known_add(s, id);
    s->known.revision = revision > s->known.revision ? revision : s->known.revision;
}

void backup_uploader_learn_timeline(struct backup_uploader *s, uint64_t timeline_id,
                                    int64_t revision, uint64_t run_id, bool is_from_uploader)
{
    bool is_current = timeline_id == s->known.ids[0] || s->known.ids[0] == 0 ||
                      (is_from_uploader && s->state != UPLOADER_ACTIVE);
    if (timeline_id != 0 && is_current) {
        uploader_known_advance(s, timeline_id, revision);
        if (run_id != 0 && s->state != UPLOADER_ACTIVE &&
            (is_from_uploader || s->known.run_id == 0)) {
            s->known.run_id = run_id;
        }
    }
}

const struct backup_origin *backup_uploader_origin(const struct backup_uploader *s)
{
    return &s->options.origin;
}

void backup_uploader_learn_origin(struct backup_uploader *s, struct slice json)
{
    struct backup_origin origin;
    if (s->options.origin.parent.number == 0 && backup_origin_parse(json, &origin) == 0 &&
        origin.parent.number != 0) {
        s->options.origin = origin;
    }
}
