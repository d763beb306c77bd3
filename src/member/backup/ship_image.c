/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/ship_image: the image under way, piece by piece, between the objects of the log.
 *
 * Design      An image that follows others has all day, and takes a fifth of a core.  Without the
 *             first one, or behind a hole, nothing new can be restored: that one takes half.
 *
 * Invariants  I1 the view goes when the image takes longer than SHIP_IMAGE_MS, or when the store
 *             has not taken anything for SHIP_PIN_MS: pages that it holds make the file grow.  The
 *             next one is copied first, and may take as long as it likes.
 */
#include "backup/ship_internal.h"
#include "base/err.h"
#include "base/log.h"

static struct bolt_damage damage_of(const struct backup_ship *s)
{
    return backend_damage(s->o.source.backend(s->o.source.arg));
}

/* What the disk had damaged when it was made is in it, and was not known then. */
static bool may_be_damaged(const struct backup_ship *s)
{
    const struct bolt_damage d = damage_of(s);
    return d.found > s->image_damage && d.lost == 0 && d.mendable == 0;
}

bool ship_image_is_due(const struct backup_ship *s)
{
    uint64_t bytes = (uint64_t)s->image_bytes > SHIP_LOG_BYTES ? (uint64_t)s->image_bytes
                                                               : (uint64_t)SHIP_LOG_BYTES;
    bool is_wanted = !s->has_log || !s->has_base || may_be_damaged(s) ||
                     s->log_objects >= SHIP_LOG_OBJECTS || s->log_bytes >= bytes ||
                     ship_store_s(s) - s->image_s >=
                         (s->o.image_age_s != 0 ? s->o.image_age_s : SHIP_IMAGE_AGE_S);
    return is_wanted && ship_now_ms(s) >= s->image_ms;
}

/* ---- the copy ---- */

/* Freeing gigabytes takes a while: only the next copy and the end wait for it. */
static void tidy_run(struct env_job *job)
{
    struct backup_ship *s = container_of(job, struct backup_ship, tidy);
    (void)s->o.env->disk->ops->unlink(s->o.env->disk, s->copy_path);
    s->old_copy->ops->close(s->old_copy);
}

static void tidy_done(struct env_job *job)
{
    struct backup_ship *s = container_of(job, struct backup_ship, tidy);
    s->old_copy = NULL;
    ship_next(s);
}

static void copy_drop(struct backup_ship *s)
{
    struct env_exec *exec = s->o.env->exec;
    if (s->image.make.copy != NULL) {
        ensure(s->old_copy == NULL);
        s->old_copy = s->image.make.copy;
        s->image.make.copy = NULL;
        s->tidy = (struct env_job){.run = tidy_run, .done = tidy_done};
        exec->ops->submit(exec, ENV_LANE_WORK, &s->tidy);
    }
}

static void copy_run(struct env_job *job)
{
    struct backup_ship *s = container_of(job, struct backup_ship, job);
    s->job_err = backup_image_copy(&s->image.make, s->o.env->disk, s->copy_path);
}

static void copy_done(struct env_job *job)
{
    struct backup_ship *s = container_of(job, struct backup_ship, job);
    struct ship_image *i = &s->image;
    s->is_busy = false;
    i->is_copying = s->job_err == 0;
    if (s->job_err == ERR_END) {
        backend_view_unpin(i->view);
        i->view = NULL;
    } else if (s->job_err != 0) {
        log_warn("no copy of the database can be made for the backup: it is sent from the file "
                 "itself, which cannot give back its free pages meanwhile",
                 LOG_STR("path", s->copy_path), LOG_ERR(s->job_err));
        s->copies = false;
        copy_drop(s);
    }
    ship_next(s);
}

/* ---- life ---- */

void ship_image_drop(struct backup_ship *s)
{
    struct ship_image *i = &s->image;
    if (i->is_open) {
        copy_drop(s);
        backup_image_end(&i->make);
        if (i->view != NULL) {
            backend_view_unpin(i->view);
        }
        rcbuf_unref(i->piece);
        i->view = NULL;
        i->piece = NULL;
        i->is_open = false;
    }
}

static void image_begin(struct backup_ship *s)
{
    struct ship_image *i = &s->image;
    struct backup_image_make *m = &i->make;
    uint64_t random;
    int64_t rev;
    s->o.env->rand->ops->fill(s->o.env->rand, &random, sizeof(random));
    *i = (struct ship_image){
        .is_open = true, .begun_ms = ship_now_ms(s), .damage = damage_of(s).found};
    i->told_ms = i->begun_ms;
    i->view = ship_view(s, &rev);
    m->head = (struct backup_head){
        .cluster_id = s->o.cluster_id, .member_id = s->o.member_id, .from = rev, .to = rev};
    m->name = (struct backup_image){
        .revision = rev, .time_s = ship_store_s(s), .random = (uint32_t)random};
    m->piece_bytes = s->o.piece_bytes;
    int err = backup_image_begin(m, i->view);
    if (err != 0) {
        ship_failure_set(s, SHIP_CALL_BASE, "the database is too large for a base backup");
        ship_image_drop(s);
        s->retry_ms = i->begun_ms + SHIP_IMAGE_MS;
        return;
    }
    bool is_large = s->o.copy_above_bytes != 0 && m->file_bytes > s->o.copy_above_bytes;
    i->is_copying = s->copies || is_large;
    if (!s->has_log) { /* the log begins anew with it */
        s->has_log = true;
        s->rev = rev;
        s->part_rev = rev;
        s->log_ms = 0; /* at once: a takeover needs a head to compare with */
        s->wants_pin = true;
        s->head = (struct backup_link){0};
        s->marks_sent_ms = i->begun_ms;
        memset(s->sent, 0, sizeof(s->sent));
    }
    i->seal = (struct backup_seal){.timeline_id = s->timeline_id,
                                   .previous = s->head,
                                   .recipients_id = cms_readers_id(s->o.readers),
                                   .raft_index = m->head.index};
}

static void sweep(struct backup_ship *s)
{
    if (s->o.sweep != NULL && !s->is_stopping) { /* who looks after it has stopped already */
        s->o.sweep(s->o.arg, s->timeline_id, ship_store_s(s));
    }
}

static void image_complete(struct backup_ship *s)
{
    const struct ship_image *i = &s->image;
    s->image_s = i->make.name.time_s;
    s->image_rev = i->make.name.revision;
    s->image_damage = i->damage;
    s->image_bytes = i->bytes;
    s->stats.images++;
    s->image_pause_ms = 0;
    s->log_bytes = 0;
    s->log_objects = 0;
    if (!s->has_base && s->has_log && i->make.name.revision >= s->part_rev) {
        s->has_base = true;
        s->point_ms = i->begun_ms;
    }
    log_info("an image of the database is in the backup",
             LOG_I64("revision", i->make.name.revision), LOG_U64("compressed-bytes", i->bytes),
             LOG_U64("pieces", i->make.name.of),
             LOG_NS("took", (ship_now_ms(s) - i->begun_ms) * 1000000));
    ship_image_drop(s);
    sweep(s);
}

/* Nobody would look for its pieces before tomorrow. */
static void image_abandon(struct backup_ship *s)
{
    s->rest = s->image.make.name;
    ship_image_drop(s);
}

static void image_give_up(struct backup_ship *s)
{
    const struct ship_image *i = &s->image;
    log_warn("an image was given up, because it would hold pages of the database for too long; "
             "another one follows",
             LOG_STR("store", s->o.repo->store->url), LOG_U64("piece", i->make.name.piece),
             LOG_U64("of", i->make.name.of));
    image_abandon(s);
}

void ship_image_full(struct backup_ship *s)
{
    const struct ship_image *i = &s->image;
    s->is_full = true;
    s->image_pause_ms = s->image_pause_ms == 0 ? SHIP_FULL_MS : 2 * s->image_pause_ms;
    s->image_pause_ms = s->image_pause_ms > SHIP_FULL_MAX_MS ? SHIP_FULL_MAX_MS : s->image_pause_ms;
    s->image_ms = ship_now_ms(s) + s->image_pause_ms;
    if (i->is_open) {
        log_warn("the store has no room for another image: what is there of it is removed, the log "
                 "goes on; make room there, or keep backups for a shorter time (--backup-keep)",
                 LOG_STR("store", s->o.repo->store->url), LOG_U64("piece", i->make.name.piece),
                 LOG_U64("of", i->make.name.of));
        image_abandon(s);
    }
    sweep(s);
}

static void on_rest_removed(struct object_call *c)
{
    struct backup_ship *s = c->arg;
    if (c->err == ERR_ACCESS) { /* who may only add: others clean up */
        c->err = 0;
        s->rest.piece = 1;
    }
    if (ship_call_ended(s)) {
        s->rest.piece--;
    }
    ship_next(s);
}

void ship_rest_remove(struct backup_ship *s)
{
    char name[BACKUP_NAME_BYTES];
    backup_image_name(&s->life, &s->rest, name);
    ship_call_begins(s, on_rest_removed, 0);
    object_remove(s->o.repo->store, name, &s->call);
}

/* Successful log uploads reset the shared backoff, so pieces have their own: they wait as long as
 * they have been failing. */
static void piece_record(struct backup_ship *s, bool is_stored)
{
    const struct backup_image *name = &s->image.make.name;
    const struct ship_failure *f = &s->failures[SHIP_CALL_BASE];
    if (!is_stored) {
        uint64_t ms = f->why[0] == '\0' ? 0 : ship_now_ms(s) - f->since_ms;
        s->base_retry_ms = ship_now_ms(s) + (ms < SHIP_RETRY_MAX_MS ? ms : SHIP_RETRY_MAX_MS);
        s->failed_piece = name->piece > s->failed_piece ? name->piece : s->failed_piece;
    } else if (name->piece >= s->failed_piece || name->piece == name->of) {
        s->failed_piece = 0;
        ship_failure_clear(s, SHIP_CALL_BASE);
    }
}

static void on_piece_put(struct object_call *c)
{
    struct backup_ship *s = c->arg;
    struct ship_image *i = &s->image;
    uint64_t now = ship_now_ms(s);
    c->err = c->err == ERR_EXISTS ? 0 : c->err; /* the try before had worked */
    piece_record(s, c->err == 0);
    if (ship_call_ended(s)) {
        s->stats.bytes += i->piece->len;
        s->stats.objects++;
        i->bytes += (int64_t)i->piece->len;
        rcbuf_unref(i->piece);
        i->piece = NULL;
        if (i->make.name.piece == i->make.name.of) {
            image_complete(s);
        }
    } else if (i->view != NULL && now - s->failing_ms >= SHIP_PIN_MS) {
        image_give_up(s);
    }
    ship_next(s);
}

static void piece_put(struct backup_ship *s)
{
    char name[BACKUP_NAME_BYTES];
    backup_image_name(&s->life, &s->image.make.name, name);
    ship_put(s, name, s->image.piece, on_piece_put);
    s->call_kind = SHIP_CALL_BASE;
}

static void piece_run(struct env_job *job)
{
    struct backup_ship *s = container_of(job, struct backup_ship, job);
    s->job_err = backup_image_next(&s->image.make, &s->image.piece);
    s->job_err = s->job_err != 0 ? s->job_err : cms_encrypt(s->o.readers, &s->image.piece);
    if (s->job_err == 0) {
        struct backup_seal *seal = &s->image.seal;
        char name[BACKUP_NAME_BYTES];
        backup_image_name(&s->life, &s->image.make.name, name);
        backup_seal_attach(&s->o.repo->trust, name, seal, &s->image.piece);
        memcpy(seal->previous.name, name, sizeof(name));
        seal->previous.hash = seal->hash;
        seal->bytes_before += s->image.piece->len;
    }
}

/* Somebody waits for the first one. */
static void progress_tell(struct backup_ship *s, uint64_t now)
{
    struct ship_image *i = &s->image;
    if (!s->has_base && now - i->told_ms >= SHIP_PROGRESS_MS) {
        i->told_ms = now;
        log_info("an image of the database is on its way into the backup; nothing new can be "
                 "restored before all of it is there",
                 LOG_U64("piece", i->make.name.piece), LOG_U64("of", i->make.name.of));
    }
}

static void piece_done(struct env_job *job)
{
    struct backup_ship *s = container_of(job, struct backup_ship, job);
    uint64_t now = ship_now_ms(s);
    uint64_t part = s->has_base ? SHIP_IMAGE_PART : SHIP_FIRST_PART;
    uint64_t took = now - s->cut_ms;
    uint64_t worked = took < SHIP_PIECE_MS ? took : SHIP_PIECE_MS;
    s->is_busy = false;
    s->image.next_ms = now + part * worked;
    if (s->job_err != 0) {
        ship_read_failed(s, SHIP_CALL_BASE);
        s->failed_piece = UINT32_MAX;
        ship_image_drop(s);
    }
    progress_tell(s, now);
    ship_next(s);
}

void ship_image_next(struct backup_ship *s)
{
    struct ship_image *i = &s->image;
    uint64_t now = ship_now_ms(s);
    if (!i->is_open) {
        image_begin(s);
    } else if (i->view != NULL && now - i->begun_ms > SHIP_IMAGE_MS) {
        s->copies = true;
        image_give_up(s);
    }
    if (!i->is_open) {
        return;
    }
    if (i->piece != NULL) {
        if (now >= s->base_retry_ms) {
            piece_put(s);
        }
    } else if (i->is_copying) {
        if (s->old_copy == NULL) {
            ship_job(s, copy_run, copy_done);
        }
    } else if (now >= i->next_ms) {
        s->cut_ms = now;
        ship_job(s, piece_run, piece_done);
    } else {
        ship_wake(s); /* when the pause is over, not a second later */
    }
}
