/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/fetch: see the header.
 */
#include "backup/fetch.h"

#include <inttypes.h>

#include "backup/image.h"
#include "backup/look.h"
#include "base/err.h"
#include "base/log.h"

enum { FILE_MODE = 0600, MB = 1000000, TRIES_MAX = 5, TRY_MS = 100 };

void backup_fetch_deinit(struct backup_fetch *f)
{
    object_call_deinit(&f->call);
}

/* ---- calls that look synchronous ---- */

static void on_call(struct object_call *c)
{
    struct backup_fetch *f = c->arg;
    f->is_done = true;
    f->wait.stop(f->wait.arg);
}

static void wait_for_call(struct backup_fetch *f)
{
    while (!f->is_done) {
        f->wait.run(f->wait.arg);
    }
}

static int call_judge(const struct backup_fetch *f, struct buf *why)
{
    if (f->call.err != 0) {
        buf_append_cstr(why, f->call.why);
    }
    return f->call.err;
}

static void call_begin(struct backup_fetch *f)
{
    f->is_done = false;
    f->call.on_done = on_call;
    f->call.arg = f;
}

/* One lost answer must not cost a restore of thousands of objects. */
static bool is_tried_again(struct backup_fetch *f, unsigned tries)
{
    if ((f->call.err != ERR_NET && f->call.err != ERR_IO) || tries == TRIES_MAX) {
        return false;
    }
    log_warn("the store did not give an object; once more", LOG_STR("error", f->call.why));
    if (f->wait.pause != NULL) {
        f->wait.pause(f->wait.arg, (uint64_t)TRY_MS << tries);
    }
    return true;
}

int backup_fetch_get(struct backup_fetch *f, const char *name, struct buf *why)
{
    unsigned tries = 0;
    do {
        call_begin(f);
        object_get(f->store, name, &f->call);
        wait_for_call(f);
    } while (is_tried_again(f, ++tries));
    int err = call_judge(f, why);
    if (err == 0) {
        struct buf text = BUF_INIT;
        err = cms_decrypt(f->key, &f->call.bytes, &text);
        if (err != 0) {
            buf_printf(why, "%s/%s: %s", f->store->url, name, buf_cstr(&text));
            if (err == ERR_ACCESS && f->key == NULL) {
                buf_printf(why, ": give the private key with %s", f->key_setting);
            }
        }
        buf_deinit(&text);
    }
    return err;
}

int backup_fetch_put(struct backup_fetch *f, const char *name, struct slice bytes, struct buf *why)
{
    struct rcbuf *body = rcbuf_from(bytes);
    call_begin(f);
    object_put(f->store, name, body, &f->call);
    rcbuf_unref(body);
    wait_for_call(f);
    return call_judge(f, why);
}

/* ---- what is there ---- */

static void on_look(struct backup_look *l)
{
    struct backup_fetch *f = l->arg;
    f->is_done = true;
    f->wait.stop(f->wait.arg);
}

int backup_fetch_list(struct backup_fetch *f, struct backup_life life, struct backup_target target,
                      struct backup_list *out, struct buf *why)
{
    struct backup_look l = {
        .store = f->store, .life = life, .target = target, .on_done = on_look, .arg = f};
    f->is_done = false;
    backup_look_start(&l);
    while (!f->is_done) {
        f->wait.run(f->wait.arg);
    }
    int err = l.call.err;
    if (err != 0) {
        buf_append_cstr(why, l.call.why);
    } else {
        *out = l.list;
        backup_list_init(&l.list, life);
    }
    backup_look_deinit(&l);
    return err;
}

static int end_find(struct backup_fetch *f, struct backup_end *end, struct buf *why)
{
    const struct backup_target latest = {.kind = BACKUP_LATEST};
    struct backup_list l;
    struct backup_plan p;
    struct buf none = BUF_INIT;
    int err = backup_fetch_list(f, end->life, latest, &l, why);
    if (err != 0) {
        return err;
    }
    if (backup_plan_make(&l, latest, &p, &none) == 0) {
        end->revision = p.revision;
        end->time_s = p.time_s;
        backup_plan_deinit(&p);
    }
    buf_deinit(&none);
    backup_list_deinit(&l);
    return 0;
}

/* A timeline whose origin object is missing or malformed has no known parent. */
static int origin_fetch(struct backup_fetch *f, struct backup_end *end, struct buf *why)
{
    char name[BACKUP_NAME_BYTES];
    struct buf text = BUF_INIT;
    backup_life_under(&end->life, BACKUP_ORIGIN_NAME, name);
    int err = backup_fetch_get(f, name, &text);
    end->has_origin =
        err == 0 && backup_origin_parse(rcbuf_slice(f->call.bytes), &end->origin) == 0;
    err = err == ERR_NOT_FOUND || err == ERR_CORRUPT ? 0 : err;
    if (err != 0) {
        buf_append_slice(why, buf_slice(&text));
    }
    buf_deinit(&text);
    return err;
}

static int lives_find(struct backup_fetch *f, struct backup_end **ends, size_t *count,
                      struct buf *why)
{
    char *after = NULL;
    int err;
    do {
        call_begin(f);
        object_list(f->store, "", after, true, &f->call);
        wait_for_call(f);
        err = call_judge(f, why);
        mem_free(after);
        after = NULL;
        for (size_t i = 0; err == 0 && i < f->call.count; i++) {
            struct backup_life life;
            if (backup_life_parse(f->call.names[i].name, &life)) {
                *ends = mem_realloc(*ends, (*count + 1) * sizeof(**ends));
                (*ends)[(*count)++] = (struct backup_end){.life = life};
            }
        }
        if (err == 0 && f->call.is_more && f->call.count > 0) {
            after = mem_strdup(f->call.names[f->call.count - 1].name);
        }
    } while (after != NULL);
    return err;
}

int backup_fetch_ends(struct backup_fetch *f, struct backup_end **out_ends, size_t *out_count,
                      struct buf *why)
{
    struct backup_end *ends = NULL;
    size_t count = 0;
    int err = lives_find(f, &ends, &count, why);
    for (size_t i = 0; err == 0 && i < count; i++) {
        err = end_find(f, &ends[i], why);
        err = err != 0 ? err : origin_fetch(f, &ends[i], why);
    }
    if (err != 0) {
        mem_free(ends);
        return err;
    }
    *out_ends = ends;
    *out_count = count;
    return 0;
}

/* ---- a point ---- */

struct work {
    struct backup_fetch *f;
    struct backup_plan plan;
    const char *path;
    uint64_t index; /* of the image */
    size_t done;
    struct buf *why;
};

static void progress(struct work *w)
{
    w->done++;
    if (w->f->on_progress != NULL) {
        w->f->on_progress(w->f->arg, w->done, w->plan.image.of + w->plan.part_count);
    }
}

static int fail_object(struct work *w, int err, const char *name)
{
    buf_printf(w->why, "%s/%s: %s", w->f->store->url, name, err_text(err));
    return err;
}

static int fail_disk(struct work *w, int err, const char *what)
{
    struct env_disk *d = w->f->disk;
    buf_printf(w->why, "%s %s: %s", what, w->path, d->ops->last_text(d));
    return err;
}

static int pieces_join(struct work *w, struct backup_image_join *j)
{
    struct backup_image image = w->plan.image;
    for (image.piece = 1; image.piece <= image.of; image.piece++) {
        char name[BACKUP_NAME_BYTES];
        struct backup_head head;
        struct slice content;
        backup_image_name(&w->plan.life, &image, name);
        int err = backup_fetch_get(w->f, name, w->why);
        if (err != 0) {
            return err;
        }
        struct slice object = rcbuf_slice(w->f->call.bytes);
        err = backup_head_read(object, &head, &content);
        err = err != 0 ? err : backup_image_join_add(j, object, &image);
        if (err != 0) {
            return fail_object(w, err, name);
        }
        w->index = head.index;
        progress(w);
    }
    return 0;
}

static int image_get(struct work *w)
{
    struct env_disk *d = w->f->disk;
    struct backup_image_join j;
    struct env_file *to;
    int err = d->ops->open(d, w->path,
                           ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_TRUNC | ENV_OPEN_GENTLE,
                           FILE_MODE, &to);
    if (err != 0) {
        return fail_disk(w, err, "cannot make");
    }
    backup_image_join_begin(&j, to);
    err = pieces_join(w, &j);
    int whole = backup_image_join_end(&j);
    to->ops->close(to);
    if (err == 0 && whole != 0) {
        char name[BACKUP_NAME_BYTES];
        struct backup_image first = w->plan.image;
        first.piece = 1;
        backup_image_name(&w->plan.life, &first, name);
        return fail_object(w, whole, name);
    }
    return err;
}

/* A time inside the last part: its marks say which revision. */
static int revision_find(struct work *w)
{
    char name[BACKUP_NAME_BYTES];
    struct backup_head head;
    struct slice content;
    if (!w->plan.is_in_part) {
        return 0;
    }
    backup_log_name(&w->plan.life, &w->plan.parts[w->plan.part_count - 1].name, name);
    int err = backup_fetch_get(w->f, name, w->why);
    if (err != 0) {
        return err;
    }
    err = backup_head_read(rcbuf_slice(w->f->call.bytes), &head, &content);
    if (err != 0) {
        return fail_object(w, err, name);
    }
    backup_plan_marks(&w->plan, &head);
    return 0;
}

static int part_add(struct work *w, struct backup_build *b, const struct backup_part *part)
{
    char name[BACKUP_NAME_BYTES];
    struct buf text = BUF_INIT;
    backup_log_name(&w->plan.life, &part->name, name);
    int err = backup_fetch_get(w->f, name, w->why);
    if (err != 0) {
        return err;
    }
    err = backup_build_add(b, part, rcbuf_slice(w->f->call.bytes), &text);
    if (err != 0) {
        buf_printf(w->why, "%s/%s: %s; everything up to revision %" PRId64 " can still be restored",
                   w->f->store->url, name, buf_cstr(&text), part->name.from);
    }
    buf_deinit(&text);
    progress(w);
    return err;
}

static int log_add(struct work *w, int64_t *out_last)
{
    const struct backup_plan *p = &w->plan;
    const struct backup_build_options o = {.disk = w->f->disk,
                                           .path = w->path,
                                           .image_revision = p->image.revision,
                                           .image_index = w->index,
                                           .revision = p->revision,
                                           .keep_from =
                                               w->f->has_history ? w->f->keep_from : p->revision,
                                           .still = w->f->still};
    struct backup_build *b;
    int err = backup_build_open(&o, &b, w->why);
    if (err != 0) {
        return err;
    }
    for (size_t i = 0; err == 0 && i < p->part_count; i++) {
        err = part_add(w, b, &p->parts[i]);
    }
    if (err != 0) {
        backup_build_close(b);
        return err;
    }
    return backup_build_finish(b, out_last, w->why);
}

static int file_sync(struct work *w)
{
    struct env_disk *d = w->f->disk;
    struct env_file *file;
    int err = d->ops->open(d, w->path, ENV_OPEN_READ | ENV_OPEN_WRITE, FILE_MODE, &file);
    if (err == 0) {
        err = file->ops->sync(file);
        file->ops->close(file);
    }
    return err == 0 ? 0 : fail_disk(w, err, "cannot sync");
}

/* Names tell the size, but for the last piece. */
static int room_check(struct work *w)
{
    const struct backup_fetch *f = w->f;
    uint64_t need = (uint64_t)(w->plan.image.of - 1) * BACKUP_PIECE_BYTES;
    uint64_t left;
    if (f->disk_free == NULL) {
        return 0;
    }
    char *dir = env_path_dir(w->path);
    int err = f->disk_free(dir, &left) == 0 && left < need ? ERR_NO_SPACE : 0;
    if (err != 0) {
        buf_printf(w->why,
                   "%s has %" PRIu64 " MB free, and this needs at least %" PRIu64 " MB there", dir,
                   left / MB, need / MB);
    }
    mem_free(dir);
    return err;
}

/* ERR_AGAIN: the image is damaged, and there may be another. */
static int point_try(struct work *w, struct backup_life life, struct backup_target *target,
                     struct backup_point *out)
{
    struct backup_list l;
    int err = backup_fetch_list(w->f, life, *target, &l, w->why);
    if (err != 0) {
        return err;
    }
    err = backup_plan_make(&l, *target, &w->plan, w->why);
    backup_list_deinit(&l);
    if (err != 0) {
        return err;
    }
    w->done = 0;
    err = room_check(w);
    err = err != 0 ? err : revision_find(w);
    if (err == 0) {
        err = image_get(w);
        if (!w->f->is_check && (err == ERR_CORRUPT || err == ERR_CHECKSUM || err == ERR_MALFORMED ||
                                err == ERR_NOT_FOUND)) {
            log_error("an image is damaged; the one before it is tried, with more of the log",
                      LOG_STR("error", buf_cstr(w->why)));
            target->before = w->plan.image;
            err = ERR_AGAIN;
        }
    }
    err = err != 0 ? err : log_add(w, &out->last_record);
    err = err != 0 ? err : file_sync(w);
    out->revision = w->plan.revision;
    out->time_s = w->plan.time_s;
    out->image = w->plan.image.revision;
    backup_plan_deinit(&w->plan);
    return err;
}

int backup_fetch_point(struct backup_fetch *f, struct backup_life life, struct backup_target target,
                       const char *path, struct backup_point *out, struct buf *why)
{
    struct work w = {.f = f, .path = path, .why = why};
    int err;
    if (env_exists(f->disk, path)) {
        buf_printf(why, "%s is there already", path);
        return ERR_EXISTS;
    }
    while ((err = point_try(&w, life, &target, out)) == ERR_AGAIN) {
        buf_clear(why);
    }
    if (err != 0) {
        (void)env_remove_large(f->disk, path);
    }
    return err;
}
