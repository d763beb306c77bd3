/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/old_state: see the header.
 */
#include "ctl/old_state.h"

#include <inttypes.h>

#include "backup/history.h"
#include "base/err.h"
#include "base/gotext.h"
#include "utl/kube.h"

enum { FOUND = 1 };

static void file_close(struct old_state *s)
{
    if (s->past != NULL) {
        mvcc_past_close(s->past);
        s->past = NULL;
    }
    if (s->tx != NULL) {
        bolt_look_end(s->tx);
        s->tx = NULL;
    }
}

void old_state_deinit(struct old_state *s)
{
    file_close(s);
    scratch_close(&s->copy);
    mem_free(s->file);
    s->file = NULL;
}

static int file_open(struct old_state *s, struct backup_cmd *b)
{
    char text[BOLT_ERROR_TEXT_BYTES] = "";
    int err = bolt_look_begin(b->env->disk, s->file, text, &s->tx);
    if (err != 0) {
        s->tx = NULL;
    } else {
        err = mvcc_past_open(s->tx, &s->past);
        s->past = err == 0 ? s->past : NULL;
    }
    if (err != 0) {
        buf_printf(b->why, "cannot read what the backup gave: %s",
                   text[0] != '\0' ? text : err_text(err));
    }
    return err;
}

/* ---- before it was deleted ---- */

static int on_version(void *arg, const struct backup_version *v)
{
    struct backup_version *last = arg;
    *last = *v;
    return v->rev.is_tombstone ? FOUND : 0;
}

static int deletion_find(struct old_state *s, struct backup_cmd *b, struct slice key)
{
    struct backup_version v;
    char time[BACKUP_SAID_BYTES];
    int err = backup_history(&b->fetch, b->ends[b->chosen].life, key, on_version, &v, b->why);
    if (err == 0) {
        gotext_quote(b->why, key);
        buf_append_cstr(b->why,
                        " was never deleted, as far as the backup goes back in this timeline");
        return ERR_NOT_FOUND;
    }
    if (err == FOUND) {
        s->revision = v.rev.main - 1;
        backup_time_say(v.time_s, time);
        buf_printf(b->out, "it was deleted at revision %" PRId64 ", %s\n", v.rev.main, time);
        err = 0;
    }
    return err;
}

/* Back from version to version; ERR_AGAIN: further than this file knows. */
static int whole_find(struct old_state *s, struct backup_cmd *b, struct slice key)
{
    while (s->revision >= mvcc_past_first(s->past)) {
        struct mvcc_past_record r;
        int err = mvcc_past_get(s->past, key, s->revision, &r);
        if (err != 0) {
            gotext_quote(b->why, key);
            buf_printf(b->why, err == ERR_NOT_FOUND
                                   ? " was being deleted in each version that the backup has"
                                   : ": cannot read what the backup gave");
            return err;
        }
        enum kube_state state = kube_state_of(r.kv.value);
        int64_t written = r.kv.mod_revision;
        mvcc_past_release(&r);
        if (state == KUBE_SEALED) {
            buf_append_cstr(b->why,
                            "the values are encrypted by Kubernetes, so nobody can see here when "
                            "its deletion began: look at `cairnutl backup log`, and give --to a "
                            "revision before that");
            return ERR_UNSUPPORTED;
        }
        if (state != KUBE_ENDING) {
            return 0;
        }
        s->revision = written - 1;
    }
    return ERR_AGAIN;
}

static int before_delete(struct old_state *s, struct backup_cmd *b, struct slice key)
{
    int err = backup_cmd_choose(b);
    err = err != 0 ? err : deletion_find(s, b, key);
    b->fetch.has_history = true;
    while (err == 0) {
        struct backup_point point;
        const struct backup_target t = {.kind = BACKUP_TO_REVISION, .at = s->revision};
        err = backup_fetch_point(&b->fetch, b->ends[b->chosen].life, t, s->file, &point, b->why);
        err = err != 0 ? err : file_open(s, b);
        err = err != 0 ? err : whole_find(s, b, key);
        if (err != ERR_AGAIN) {
            return err;
        }
        file_close(s);
        err = b->env->disk->ops->unlink(b->env->disk, s->file);
    }
    return err;
}

int old_state_open(struct old_state *s, struct backup_cmd *b, const char *dir, struct slice key)
{
    struct backup_point point;
    *s = (struct old_state){0};
    int err = scratch_open(&s->copy, b->env, dir, b->why);
    if (err != 0) {
        return err;
    }
    s->file = scratch_path(&s->copy, "point.db");
    if (key.len > 0) {
        return before_delete(s, b, key);
    }
    err = backup_cmd_point(b, s->file, &point);
    s->revision = point.revision;
    return err != 0 ? err : file_open(s, b);
}
