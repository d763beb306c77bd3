/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/objstore: what all stores have in common: names, and a call before and after its answer.
 */
#include "objstore/private.h"

#include <stdio.h>

static bool is_name_byte(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '_' || c == '.';
}

bool object_name_is_valid(const char *name)
{
    size_t len = 0;
    for (char before = '/'; name[len] != '\0'; before = name[len++]) {
        char c = name[len];
        if (len == LIMIT_OBJECT_NAME_BYTES || (before == '/' && (c == '/' || c == '.')) ||
            (c != '/' && !is_name_byte(c))) {
            return false;
        }
    }
    return len > 0 && name[len - 1] != '/';
}

static void answer_clear(struct object_call *c)
{
    rcbuf_unref(c->bytes);
    for (size_t i = 0; i < c->count; i++) {
        mem_free(c->names[i].name);
    }
    mem_free(c->names);
    c->bytes = NULL;
    c->names = NULL;
    c->count = 0;
    c->is_more = false;
    c->store_ms = 0;
    c->err = 0;
    c->why[0] = '\0';
}

/* ---- for the stores ---- */

static void on_timer(struct env_timer *timer)
{
    struct object_pending *p = container_of(timer, struct object_pending, timer);
    p->on_late(p);
}

void object_pending_begin(struct object_pending *p, struct env *env, struct object_call *c,
                          uint64_t timeout_ms, void (*on_late)(struct object_pending *p))
{
    *p = (struct object_pending){
        .call = c, .env = env, .timer = {.fire = on_timer}, .on_late = on_late};
    c->pending = p;
    env->exec->ops->timer_start(env->exec, &p->timer, timeout_ms);
}

struct object_call *object_pending_detach(struct object_pending *p)
{
    struct object_call *c = p->call;
    if (c != NULL) {
        p->env->exec->ops->timer_stop(p->env->exec, &p->timer);
        p->call = NULL;
        c->pending = NULL;
    }
    return c;
}

void object_answer_move(struct object_call *c, struct object_call *from)
{
    c->err = from->err;
    memcpy(c->why, from->why, sizeof(c->why));
    c->store_ms = from->store_ms;
    c->bytes = from->bytes;
    c->names = from->names;
    c->count = from->count;
    c->is_more = from->is_more;
    from->bytes = NULL;
    from->names = NULL;
    from->count = 0;
}

int object_answer_fail(struct object_call *c, int err, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    (void)vsnprintf(c->why, sizeof(c->why), fmt, ap);
    va_end(ap);
    c->err = err;
    return err;
}

bool object_answer_name(struct object_call *c, const char *name, uint64_t bytes)
{
    if (c->count == LIMIT_OBJECT_NAMES) {
        c->is_more = true;
        return false;
    }
    if (c->names == NULL) {
        c->names = mem_alloc_array(LIMIT_OBJECT_NAMES, sizeof(c->names[0]));
    }
    c->names[c->count++] = (struct object_name){mem_strdup(name), bytes};
    return true;
}

const char *object_variable(const struct object_options *o, const char *name)
{
    const char *value = o->variable == NULL ? NULL : o->variable(name);
    return value == NULL || value[0] == '\0' ? NULL : value;
}

/* ---- for the callers ---- */

static void call_begin(struct object_call *c)
{
    ensure(c->pending == NULL && c->on_done != NULL);
    answer_clear(c);
    if (c->timeout_ms == 0) {
        c->timeout_ms = LIMIT_OBJECT_CALL_MS;
    }
}

void object_put(struct object_store *o, const char *name, struct rcbuf *body, struct object_call *c)
{
    ensure(object_name_is_valid(name) && body->len <= LIMIT_OBJECT_BYTES);
    call_begin(c);
    o->ops->put(o, name, body, c);
}

void object_get(struct object_store *o, const char *name, struct object_call *c)
{
    ensure(object_name_is_valid(name));
    call_begin(c);
    o->ops->get(o, name, c);
}

void object_list(struct object_store *o, const char *under, const char *after, bool folders,
                 struct object_call *c)
{
    ensure(under[0] == '\0' || object_name_is_valid(under));
    call_begin(c);
    o->ops->list(o, under, after, folders, c);
}

void object_remove(struct object_store *o, const char *name, struct object_call *c)
{
    ensure(object_name_is_valid(name));
    call_begin(c);
    o->ops->remove(o, name, c);
}

void object_cancel(struct object_store *o, struct object_call *c)
{
    if (c->pending != NULL) {
        o->ops->cancel(o, c);
        ensure(c->pending == NULL);
    }
}

void object_call_deinit(struct object_call *c)
{
    ensure(c->pending == NULL);
    answer_clear(c);
}

int object_open(const struct object_options *o, struct object_store **out, struct buf *why)
{
    if (strncmp(o->url, "file://", 7) == 0) {
        return object_file_open(o->env, o->url + 7, out, why);
    }
    if (strncmp(o->url, "s3://", 5) == 0) {
        return object_s3_open(o, out, why);
    }
    /* What it is instead may have a password in it. */
    buf_append_cstr(why, "the URL of a store begins with file:// or s3://");
    return ERR_INVALID;
}

void object_close(struct object_store *o)
{
    o->ops->close(o);
}
