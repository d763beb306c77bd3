/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the database file of a recovery point (backup_fetch_point).
 *
 *     resolve a time -> plan -> download the base backup -> apply the change log
 *     -> verify the chain -> sync
 *
 * An invalid base backup is replaced by the one before it. An invalid segment is skipped, and the
 * chain decides at the end whether it was needed.
 *
 * backup_fetch_continue keeps the chain and the builder, and repeats the last three steps for the
 * segments that were appended since.
 *
 * Invariant: the result has exactly the planned revision, or the call fails.
 */
#include <inttypes.h>

#include "backup/repository/chain.h"
#include "backup/reader/fetch_internal.h"
#include "backup/repository/base_backup.h"
#include "backup/repository/time_marks.h"
#include "base/err.h"
#include "base/error_text.h"
#include "base/log.h"

enum { FILE_MODE = 0600, MB = 1000000 };

struct backup_replay {
    struct backup_fetch *f;
    struct backup_timeline timeline;
    struct backup_target target;
    const char *path;
    struct buf *error;
    struct backup_read_ahead *ahead; /* of the current step */
    struct backup_header *header;    /* of the object in f->call.bytes */
    uint64_t timeline_id;            /* 0: not known yet */
    uint64_t auth_version;           /* at a time target; 0: not recorded */
    struct buf rejected;             /* the reason for the first rejected object */
    bool lacks_key;                  /* a segment could not be decrypted or authenticated */
    /* One attempt. */
    struct backup_list list;
    struct backup_plan plan;
    struct backup_chain chain;
    struct backup_builder *builder;
    uint64_t base_index;
    /* Users and roles have no revision, so two marks enclose the target. */
    uint64_t users;                 /* backup_auth_version of the file so far */
    struct backup_mark users_known; /* the last moment up to the target that had these users */
    struct backup_mark users_bound; /* the first moment from the target on; revision 0: none yet */
    bool has_later_mark;            /* a segment has a time mark after the target */
    uint64_t interval_s;
};

static int fail_object(struct backup_replay *r, const char *name, const char *reason,
                       struct buf *error)
{
    buf_printf(error, "%s/%s: %s", r->f->store->url, name, reason);
    return ERR_CORRUPT;
}

static int fail_disk(struct backup_replay *r, int err, const char *what)
{
    struct env_disk *d = r->f->disk;
    buf_printf(r->error, "%s %s: ", what, r->path);
    env_disk_error(d, r->error);
    return err;
}

static bool is_rejection(int err)
{
    return err == ERR_CORRUPT || err == ERR_NOT_FOUND;
}

/* Downloads, verifies and decrypts an object, and parses its header into r->header. */
static int object_load(struct backup_replay *r, const char *name, struct backup_seal *seal,
                       struct buf *error)
{
    struct slice content;
    int err = backup_fetch_object(r->f, r->ahead, name, &r->timeline_id, seal, error);
    if (err != 0) {
        return err;
    }
    err = backup_fetch_decrypt(r->f, name, error);
    if (err == 0 && backup_header_read(rcbuf_slice(r->f->call.bytes), r->header, &content) != 0) {
        err = fail_object(r, name, "it is corrupt: it has no valid header", error);
    }
    return err;
}

/* Like object_load for a segment, but a rejected one only sets *out_is_valid to false. */
static int segment_load(struct backup_replay *r, const struct backup_segment *segment,
                        struct backup_seal *seal, bool *out_is_valid)
{
    char name[BACKUP_NAME_BYTES];
    struct buf text = BUF_INIT;
    backup_segment_name(&r->timeline, segment, name);
    int err = object_load(r, name, seal, &text);
    *out_is_valid = err == 0;
    /* A segment encrypted to another key may precede the base backup. The chain decides. */
    if (is_rejection(err) || (err == ERR_ACCESS && r->f->call.err == 0)) {
        log_warn("rejected a change log object", LOG_STR("error", buf_cstr(&text)));
        buf_append_slice(&r->rejected, r->rejected.len == 0 ? buf_slice(&text) : SLICE_NULL);
        r->lacks_key = r->lacks_key || err == ERR_ACCESS;
        err = 0;
    } else {
        buf_append_slice(r->error, buf_slice(&text));
    }
    buf_deinit(&text);
    return err;
}

/* ---- resolving a time ---- */

/* Accepts the exact time of a base backup. `backup ls` prints these times, and old base backups no
 * longer have a change log. */
static bool time_matches_base(struct backup_replay *r, const struct backup_list *l)
{
    const struct backup_base *found = NULL;
    for (size_t i = 0; i < l->base_count; i++) {
        const struct backup_base *base = &l->bases[i].name;
        if (base->time_s == r->target.at && backup_is_complete(&l->bases[i])) {
            if (found != NULL && found->revision != base->revision) {
                return false;
            }
            found = base;
        }
    }
    r->target.revision = found == NULL ? 0 : found->revision;
    return found != NULL;
}

/* Adds the time marks of the segments near the target to `search`. */
static int marks_read(struct backup_replay *r, const struct backup_list *l,
                      struct backup_time_search *search)
{
    int err = 0;
    r->ahead = backup_read_ahead_create(r->f, r->timeline);
    for (size_t i = 0; i < l->segment_count; i++) {
        if (backup_time_is_near(l, i, r->target.at)) {
            backup_read_ahead_add_segment(r->ahead, &l->segments[i]);
        }
    }
    for (size_t i = 0; err == 0 && i < l->segment_count; i++) {
        struct backup_seal seal;
        bool is_valid = false;
        if (backup_time_is_near(l, i, r->target.at)) {
            err = segment_load(r, &l->segments[i], &seal, &is_valid);
        }
        if (is_valid) {
            backup_time_search_add(search, &l->segments[i], r->header);
        }
    }
    backup_read_ahead_destroy(r->ahead);
    return err;
}

static int time_resolve(struct backup_replay *r, const struct backup_list *l)
{
    struct backup_time_search search = {.time_s = r->target.at,
                                        .has_other_timelines = r->target.has_other_timelines};
    struct backup_located_mark found = {0};
    int err = marks_read(r, l, &search);
    if (err != 0) {
        return err;
    }
    err = backup_time_search_finish(&search, l, &found, r->error);
    const struct backup_target marked = {BACKUP_TO_REVISION, found.mark.revision};
    /* The mark may be older than the first base backup, which has exactly this time. */
    if ((err != 0 || backup_list_base(l, marked) == NULL) && search.bracket.conflict == 0 &&
        time_matches_base(r, l)) {
        buf_clear(r->error);
        return 0;
    }
    if (err == 0) {
        r->target.revision = found.mark.revision;
        r->target.mark_object = found.object;
        r->auth_version = found.mark.auth_version;
    }
    return err;
}

/* ---- the base backup ---- */

static int base_trust_check(struct backup_replay *r)
{
    const struct backup_base *base = &r->plan.base;
    const struct backup_distrust *d = backup_base_distrust(&r->list, r->header->member_id, base);
    return d == NULL ? 0
                     : backup_fetch_distrusted(r->f, d, "base backup of", base->revision, r->error);
}

static int pieces_join(struct backup_replay *r, struct backup_base_join *j)
{
    struct backup_base base = r->plan.base;
    uint64_t previous_hash = 0;
    for (base.piece = 1; base.piece <= base.piece_count; base.piece++) {
        char name[BACKUP_NAME_BYTES];
        struct backup_seal seal;
        backup_base_name(&r->timeline, &base, name);
        int err = object_load(r, name, &seal, r->error);
        if (err != 0) {
            return err;
        }
        err = base_trust_check(r);
        if (err != 0) {
            return err;
        }
        if (base.piece > 1 && seal.previous.hash != previous_hash) {
            return fail_object(r, name, "it does not continue the previous part of the base backup",
                               r->error);
        }
        err = backup_base_join_add(j, rcbuf_slice(r->f->call.bytes), &base);
        if (err == ERR_CORRUPT || err == ERR_MALFORMED) {
            return fail_object(r, name, "it is corrupt", r->error);
        }
        if (err != 0) {
            return fail_disk(r, err, "cannot write");
        }
        previous_hash = seal.hash;
        r->base_index = r->header->index;
    }
    return 0;
}

static int base_download(struct backup_replay *r)
{
    struct env_disk *d = r->f->disk;
    struct backup_base_join j;
    struct env_file *file;
    (void)d->ops->unlink(d, r->path); /* of a rejected base backup */
    int err = d->ops->open(d, r->path,
                           ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL | ENV_OPEN_BACKGROUND,
                           FILE_MODE, &file);
    if (err != 0) {
        (void)fail_disk(r, err, "cannot create");
        return is_rejection(err) ? ERR_IO : err; /* not the base backup's fault */
    }
    backup_base_join_begin(&j, file);
    err = pieces_join(r, &j);
    int checksum_err = backup_base_join_end(&j);
    file->ops->close(file);
    if (err == 0 && checksum_err != 0) {
        char name[BACKUP_NAME_BYTES];
        struct backup_base first = r->plan.base;
        first.piece = 1;
        backup_base_name(&r->timeline, &first, name);
        return fail_object(r, name, "the base backup is corrupt: checksum mismatch", r->error);
    }
    return err;
}

/* ---- users, roles and leases ---- */

static bool is_time_target(const struct backup_replay *r)
{
    return r->target.kind == BACKUP_TO_TIME;
}

/* The time in a name is rounded down. */
static bool may_end_after_target(const struct backup_replay *r,
                                 const struct backup_segment *segment)
{
    return segment->to > r->plan.revision || (is_time_target(r) && segment->time_s >= r->target.at);
}

/* Decides whether to apply a segment's users and roles, which are as of its end. They must not have
 * a change from after the target. */
static bool state_applies(const struct backup_replay *r, const struct backup_segment *segment)
{
    const struct backup_header *h = r->header;
    uint64_t at_target = r->auth_version;
    if (at_target == 0 && !may_end_after_target(r, segment)) {
        return true;
    }
    for (size_t i = 0; !is_time_target(r) && i < h->mark_count; i++) {
        at_target = h->marks[i].revision <= r->plan.revision ? h->marks[i].auth_version : at_target;
    }
    return h->auth_version <= at_target;
}

static void users_observe(struct backup_replay *r, struct backup_mark m)
{
    bool is_after = m.revision > r->plan.revision || (is_time_target(r) && m.time_s > r->target.at);
    r->has_later_mark |= is_after;
    if (!is_after && m.auth_version <= r->users && m.revision >= r->users_known.revision) {
        r->users_known = m;
    } else if (is_after && r->users_bound.revision == 0) {
        r->users_bound = m;
    }
}

static int users_track(struct backup_replay *r, struct backup_builder *b,
                       const struct backup_segment *segment)
{
    const struct backup_header *h = r->header;
    const struct backup_mark end = {segment->time_s, segment->to, h->auth_version};
    int err = backup_builder_auth_version(b, &r->users, r->error);
    for (size_t i = 0; i < h->mark_count; i++) {
        users_observe(r, h->marks[i]);
    }
    users_observe(r, end);
    if (segment->to == r->plan.revision && r->users_bound.revision == 0) {
        r->users_bound = end;
    }
    r->interval_s = h->interval_s;
    return err;
}

/* Users may be one upload interval older than the target. The ones in between are lost if they
 * changed twice while uploads were interrupted. */
static int users_verify(const struct backup_replay *r)
{
    const struct backup_mark *known = &r->users_known;
    int64_t age_s = r->users_bound.time_s - known->time_s; /* negative: a clock was wrong */
    if (r->users_bound.auth_version <= r->users || r->f->overrides.no_auth ||
        (!is_time_target(r) && known->revision == r->plan.revision) ||
        (age_s >= -BACKUP_TIME_PRECISION_S &&
         age_s - BACKUP_TIME_PRECISION_S <= (int64_t)r->interval_s)) {
        return 0;
    }
    buf_append_cstr(r->error,
                    "the users and roles at that point are not in the backup: they changed "
                    "while uploads were interrupted. The nearest earlier recovery point is ");
    backup_point_describe(r->error, known->revision, known->time_s);
    buf_printf(r->error,
               ". To accept an earlier state, restore revision %" PRId64
               " explicitly. To get the keys with earlier users and authentication disabled, add "
               "--without-auth to `backup get FILE`, and restore that snapshot",
               known->revision);
    return ERR_NOT_FOUND;
}

/* ---- the change log ---- */

/* Fails if the target needs a record that a member uploaded while it may have held wrong data.
 * `reached` is the revision before the first one that the segment adds. */
static int segment_trust_check(struct backup_replay *r, const struct backup_segment *segment,
                               int64_t reached)
{
    const struct backup_distrust *d =
        backup_segment_distrust(&r->list, r->header->member_id, segment, r->plan.revision);
    if (d == NULL || reached >= r->plan.revision) {
        return 0;
    }
    return backup_fetch_distrusted(r->f, d, "change log after",
                                   reached > d->from ? reached : d->from, r->error);
}

static int segment_apply(struct backup_replay *r, struct backup_builder *b,
                         struct backup_plan_segment part)
{
    char name[BACKUP_NAME_BYTES];
    struct backup_seal seal;
    struct buf text = BUF_INIT;
    bool is_valid;
    int err = segment_load(r, &part.name, &seal, &is_valid);
    if (err != 0) {
        return err;
    }
    struct backup_chain_entry entry = backup_chain_entry_of(&part.name, is_valid ? &seal : NULL);
    int64_t reached = r->chain.revision;
    backup_chain_add(&r->chain, &entry);
    if (!entry.is_valid) {
        return 0;
    }
    part.after = r->chain.revision > reached ? reached : INT64_MAX;
    err = segment_trust_check(r, &part.name, part.after);
    if (err != 0) {
        return err;
    }
    part.skips_state = !state_applies(r, &part.name);
    part.skips_lease_list = may_end_after_target(r, &part.name);
    err = backup_builder_add(b, &part, rcbuf_slice(r->f->call.bytes), &text);
    if (err != 0) {
        backup_segment_name(&r->timeline, &part.name, name);
        (void)fail_object(r, name, buf_cstr(&text), r->error);
        buf_printf(r->error, "; the nearest recovery point is revision %" PRId64,
                   part.name.from < reached ? part.name.from : reached);
    }
    buf_deinit(&text);
    if (err != 0) {
        return err;
    }
    return users_track(r, b, &part.name);
}

static int chain_verify(struct backup_replay *r)
{
    ensure(r->chain.count == r->plan.part_count);
    struct backup_chain_point point;
    int err = backup_chain_verify(&r->chain, &r->plan, &point, r->error);
    if (err != 0) {
        if (r->rejected.len > 0) {
            buf_printf(r->error, " (%s)", buf_cstr(&r->rejected));
        }
        buf_append_cstr(r->error, ". The nearest recovery point is ");
        backup_point_describe(r->error, point.revision, point.time_s);
        buf_printf(r->error,
                   ". To accept an earlier state, restore revision %" PRId64 " explicitly",
                   point.revision);
        return r->rejected.len > 0 ? ERR_CORRUPT : err;
    }
    ensure(point.revision >= r->plan.revision);
    r->plan.time_s = r->target.kind == BACKUP_LATEST ? point.time_s : r->plan.time_s;
    return 0;
}

static int log_begin(struct backup_replay *r)
{
    const struct backup_plan *p = &r->plan;
    const struct backup_builder_options o = {.disk = r->f->disk,
                                             .path = r->path,
                                             .base_revision = p->base.revision,
                                             .base_index = r->base_index,
                                             .revision = p->revision,
                                             .history_from = r->f->has_history ? r->f->history_from
                                                                               : p->revision,
                                             .overrides = r->f->overrides};
    int err = backup_builder_open(&o, &r->builder, r->error);
    if (err != 0) {
        return err;
    }
    backup_chain_init(&r->chain, &p->base, r->base_index);
    r->users_known = (struct backup_mark){p->base.time_s, p->base.revision};
    r->users_bound =
        (struct backup_mark){r->target.at, is_time_target(r) ? p->revision : 0, r->auth_version};
    return backup_builder_auth_version(r->builder, &r->users, r->error);
}

/* Applies the segments of the plan that the chain does not have yet. */
static int log_apply(struct backup_replay *r)
{
    while (r->chain.count < r->plan.part_count) {
        int err = segment_apply(r, r->builder, r->plan.parts[r->chain.count]);
        if (err != 0) {
            return err;
        }
    }
    int err = chain_verify(r);
    if (err != 0) {
        return err;
    }
    return users_verify(r);
}

/* ---- the recovery point ---- */

static int file_sync(struct backup_replay *r)
{
    struct env_disk *d = r->f->disk;
    struct env_file *file;
    int err = d->ops->open(d, r->path, ENV_OPEN_READ | ENV_OPEN_WRITE, FILE_MODE, &file);
    if (err == 0) {
        err = file->ops->sync(file);
        file->ops->close(file);
    }
    return err == 0 ? 0 : fail_disk(r, err, "cannot sync");
}

static int point_complete(struct backup_replay *r, struct backup_point *out)
{
    int err = log_apply(r);
    if (err != 0) {
        return err;
    }
    *out = (struct backup_point){.revision = r->plan.revision,
                                 .time_s = r->plan.time_s,
                                 .base = r->plan.base.revision,
                                 .timeline = r->timeline,
                                 .timeline_id = r->timeline_id};
    err = backup_builder_finish(r->builder, &out->last_record, r->error);
    if (err != 0) {
        return err;
    }
    return file_sync(r);
}

/* Estimates the database size from the piece count, without the last piece. */
static int free_space_check(struct backup_replay *r)
{
    const struct backup_fetch *f = r->f;
    uint64_t need = (uint64_t)(r->plan.base.piece_count - 1) * BACKUP_PIECE_BYTES;
    uint64_t left;
    if (f->disk_free == NULL) {
        return 0;
    }
    char *dir = env_path_dir(r->path);
    int err = f->disk_free(dir, &left) == 0 && left < need ? ERR_NO_SPACE : 0;
    if (err != 0) {
        buf_printf(r->error,
                   "not enough disk space: %s has %" PRIu64 " MB free, but at least %" PRIu64
                   " MB are needed",
                   dir, left / MB, need / MB);
    }
    mem_free(dir);
    return err;
}

/* Excludes `base` from the target and returns ERR_AGAIN. `error` says why it was rejected. */
static int base_exclude(struct backup_replay *r, const struct backup_base *base, struct buf *error)
{
    log_warn("rejected a base backup; trying the previous one", LOG_STR("error", buf_cstr(error)));
    buf_append_slice(&r->rejected, r->rejected.len == 0 ? buf_slice(error) : SLICE_NULL);
    r->target.before_base = *base;
    return ERR_AGAIN;
}

/* The error message names the nearest recovery point, which must not depend on a forged base
 * backup. */
static int nearest_point_confirm(struct backup_replay *r, const struct backup_list *l)
{
    const struct backup_listed_base *base = backup_list_base(l, r->target);
    char name[BACKUP_NAME_BYTES];
    struct backup_seal seal;
    struct buf text = BUF_INIT;
    int err = ERR_NOT_FOUND;
    if (base != NULL && !r->f->is_verifying) {
        backup_base_name(&r->timeline, &base->name, name);
        if (is_rejection(backup_fetch_object(r->f, NULL, name, &r->timeline_id, &seal, &text))) {
            err = base_exclude(r, &base->name, &text);
        }
    }
    buf_deinit(&text);
    return err;
}

static int target_list(struct backup_replay *r)
{
    backup_list_deinit(&r->list);
    return backup_fetch_list(r->f, r->timeline, r->target, &r->list, r->error);
}

static int plan_make(struct backup_replay *r)
{
    backup_plan_deinit(&r->plan);
    int err = target_list(r);
    if (err != 0) {
        return err;
    }
    if (backup_target_is_unresolved(r->target)) {
        err = time_resolve(r, &r->list);
        if (err == 0) {
            err = target_list(r); /* only the revision shows which base backup is needed */
        }
    }
    if (err == 0 && backup_plan_make(&r->list, r->target, &r->plan, r->error) != 0) {
        err = nearest_point_confirm(r, &r->list);
    }
    if (err == ERR_NOT_FOUND && r->rejected.len > 0) {
        if (!r->lacks_key &&
            !r->f->has_other_key) { /* otherwise the target is probably there, so suggest no other */
            buf_printf(&r->rejected, ". Without the rejected objects, %s", buf_cstr(r->error));
        }
        buf_clear(r->error);
        buf_append_slice(r->error, buf_slice(&r->rejected));
        err = ERR_CORRUPT;
    }
    return err;
}

/* Returns ERR_AGAIN if the base backup is invalid. r->target then excludes it. */
static int attempt(struct backup_replay *r, struct backup_point *out)
{
    int err = plan_make(r);
    if (err != 0) {
        return err;
    }
    ensure(r->plan.base.piece_count > 0); /* the listing was for this target */
    r->ahead = backup_read_ahead_create(r->f, r->timeline);
    backup_read_ahead_add_pieces(r->ahead, &r->plan, 1, r->plan.base.piece_count);
    backup_read_ahead_add_log(r->ahead, &r->plan, 0);
    err = free_space_check(r);
    if (err == 0) {
        err = base_download(r);
    }
    if (is_rejection(err) && !r->f->is_verifying) {
        err = base_exclude(r, &r->plan.base, r->error);
    }
    if (err != 0) {
        goto out;
    }
    err = log_begin(r);
    if (err != 0) {
        goto out;
    }
    err = point_complete(r, out);
out:
    backup_read_ahead_destroy(r->ahead);
    return err;
}

void backup_fetch_forget(struct backup_fetch *f)
{
    struct backup_replay *r = f->replay;
    if (r == NULL) {
        return;
    }
    if (r->builder != NULL) {
        backup_builder_close(r->builder);
    }
    backup_chain_deinit(&r->chain);
    backup_plan_deinit(&r->plan);
    backup_list_deinit(&r->list);
    buf_deinit(&r->rejected);
    mem_free(r->header);
    mem_free(r);
    f->replay = NULL;
}

int backup_fetch_point(struct backup_fetch *f, struct backup_timeline timeline,
                       struct backup_target target, const char *path, struct backup_point *out,
                       struct buf *error)
{
    backup_fetch_forget(f);
    if (env_exists(f->disk, path)) {
        buf_printf(error, "%s already exists", path);
        return ERR_EXISTS;
    }
    struct backup_replay *r = mem_alloc(sizeof(*r));
    *r = (struct backup_replay){
        .f = f, .timeline = timeline, .target = target, .path = path, .error = error};
    r->header = mem_alloc(sizeof(*r->header));
    f->replay = r;
    int err = backup_fetch_timeline_id(f, timeline, &r->timeline_id, error);
    if (err == 0) {
        err = attempt(r, out);
    }
    while (err == ERR_AGAIN) {
        buf_clear(error);
        err = attempt(r, out);
    }
    if (err != 0 || !f->keeps_replay) {
        backup_fetch_forget(f);
    }
    if (err != 0) {
        (void)env_remove_large(f->disk, path);
        return err;
    }
    ensure(target.kind != BACKUP_TO_REVISION || out->revision == target.at);
    return 0;
}

int backup_fetch_target(struct backup_fetch *f, const struct backup_timeline_info *timelines,
                        size_t count, uint32_t number, struct backup_target target,
                        const char *path, size_t *out_chosen, struct backup_point *out,
                        struct buf *error)
{
    int err = backup_timeline_choose(timelines, count, number, out_chosen, error);
    if (err != 0) {
        return err;
    }
    target.has_other_timelines = number == 0 && count > 1;
    err = number != 0 ? 0 : backup_timeline_for_target(timelines, count, target, out_chosen, error);
    if (err == 0) {
        err = backup_fetch_point(f, timelines[*out_chosen].timeline, target, path, out, error);
    }
    if (err == ERR_NOT_FOUND) {
        backup_timeline_suggest(timelines, count, *out_chosen, target, error);
    }
    return err;
}

/* ---- continuing to a newer `latest` ---- */

static bool is_same_base(const struct backup_base *a, const struct backup_base *b)
{
    return a->revision == b->revision && a->time_s == b->time_s && a->random == b->random &&
           a->piece_count == b->piece_count;
}

/* Returns true if the plan only appends to the chain. An overlap could not be compared any more. */
static bool plan_extends(const struct backup_plan *p, const struct backup_chain *c)
{
    if (!is_same_base(&p->base, &c->base) || p->part_count < c->count) {
        return false;
    }
    for (size_t i = 0; i < c->count; i++) {
        const struct backup_segment *listed = &p->parts[i].name, *applied = &c->entries[i].name;
        if (backup_segment_compare(listed, applied) != 0 || listed->bytes != applied->bytes) {
            return false;
        }
    }
    for (size_t i = c->count; i < p->part_count; i++) {
        if (p->parts[i].name.from < c->revision) {
            return false;
        }
    }
    return true;
}

/* Returns true if a distrust record may cover an object of the plan. */
static bool may_be_distrusted(const struct backup_replay *r)
{
    for (size_t i = 0; i < r->list.distrust_count; i++) {
        if (r->list.distrusts[i].to >= r->plan.base.revision) {
            return true;
        }
    }
    return false;
}

/* Plans again. Fails unless a full read would treat the applied objects as the first read has. */
static int plan_renew(struct backup_replay *r, const struct backup_timeline_info *newest)
{
    if (!backup_timeline_is_same(newest->timeline, r->timeline) || newest->id != r->timeline_id) {
        return error_append(r->error, ERR_MISMATCH, "the timeline has changed");
    }
    if (r->rejected.len > 0) {
        return error_append(r->error, ERR_MISMATCH, "an object was rejected");
    }
    if (r->has_later_mark) {
        return error_append(r->error, ERR_MISMATCH, "the change log ended inside a backlog");
    }
    int err = plan_make(r);
    if (err != 0) {
        return err;
    }
    if (may_be_distrusted(r)) {
        return error_append(r->error, ERR_MISMATCH, "a member may have uploaded wrong data");
    }
    if (!plan_extends(&r->plan, &r->chain)) {
        return error_append(r->error, ERR_MISMATCH,
                            "the base backup or an earlier part of the change log has changed");
    }
    return 0;
}

static int replay_continue(struct backup_replay *r, const struct backup_timeline_info *newest,
                           struct backup_point *out)
{
    int err = plan_renew(r, newest);
    if (err != 0) {
        return err;
    }
    err = backup_builder_resume(r->builder, r->path, r->plan.revision, r->error);
    if (err != 0) {
        return err;
    }
    if (r->plan.revision > r->chain.revision) {
        r->users_bound = (struct backup_mark){0};
    }
    r->ahead = backup_read_ahead_create(r->f, r->timeline);
    backup_read_ahead_add_log(r->ahead, &r->plan, r->chain.count);
    err = point_complete(r, out);
    backup_read_ahead_destroy(r->ahead);
    return err;
}

int backup_fetch_continue(struct backup_fetch *f, const struct backup_timeline_info *timelines,
                          size_t count, uint32_t number, const char *path, struct backup_point *out,
                          struct buf *error)
{
    struct backup_replay *r = f->replay;
    size_t chosen;
    ensure(r != NULL && r->target.kind == BACKUP_LATEST);
    r->path = path;
    r->error = error;
    int err = backup_timeline_choose_latest(timelines, count, number, &chosen, error);
    if (err == 0) {
        err = replay_continue(r, &timelines[chosen], out);
    }
    backup_fetch_forget(f);
    return err;
}
