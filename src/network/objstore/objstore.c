/* SPDX-License-Identifier: Apache-2.0
 *
 * Code common to all object stores: name validation, dispatch, timeouts and results.
 */
#include "objstore/internal.h"

#include <stdio.h>

static bool is_name_byte(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '_' || c == '.';
}

bool objstore_name_is_valid(const char *name)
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

static void entries_clear(struct objstore_call *c)
{
    for (size_t i = 0; i < c->count; i++) {
        mem_free(c->entries[i].name);
    }
    mem_free(c->entries);
    buf_deinit(&c->read_ahead);
    c->entries = NULL;
    c->count = 0;
    c->has_more = false;
}

static void result_clear(struct objstore_call *c)
{
    entries_clear(c);
    rcbuf_unref(c->bytes);
    c->bytes = NULL;
    c->server_time_ms = 0;
    c->err = 0;
    c->error[0] = '\0';
}

/* ---- helpers for store implementations ---- */

static void on_timer(struct env_timer *timer)
{
    struct objstore_pending *p = container_of(timer, struct objstore_pending, timer);
    p->on_timeout(p);
}

void objstore_pending_begin(struct objstore_pending *p, struct env *env, struct objstore_call *c,
                            uint64_t timeout_ms, void (*on_timeout)(struct objstore_pending *p))
{
    *p = (struct objstore_pending){
        .call = c, .env = env, .timer = {.fire = on_timer}, .on_timeout = on_timeout};
    c->pending = p;
    env->exec->ops->timer_start(env->exec, &p->timer, timeout_ms);
}

struct objstore_call *objstore_pending_detach(struct objstore_pending *p)
{
    struct objstore_call *c = p->call;
    if (c != NULL) {
        p->env->exec->ops->timer_stop(p->env->exec, &p->timer);
        p->call = NULL;
        c->pending = NULL;
    }
    return c;
}

void objstore_result_move(struct objstore_call *c, struct objstore_call *from)
{
    if (from->err != 0) {
        entries_clear(from);
    }
    ensure(from->count > 0 || !from->has_more);
    c->err = from->err;
    memcpy(c->error, from->error, sizeof(c->error));
    c->server_time_ms = from->server_time_ms;
    c->bytes = from->bytes;
    c->entries = from->entries;
    c->count = from->count;
    c->has_more = from->has_more;
    c->read_ahead = from->read_ahead;
    from->read_ahead = BUF_INIT;
    from->bytes = NULL;
    from->entries = NULL;
    from->count = 0;
}

int objstore_result_fail(struct objstore_call *c, int err, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    (void)vsnprintf(c->error, sizeof(c->error), fmt, ap);
    va_end(ap);
    c->err = err;
    return err;
}

bool objstore_result_add_entry(struct objstore_call *c, const char *name, uint64_t bytes)
{
    if (c->count == LIMIT_OBJECT_NAMES) {
        c->has_more = true;
        return false;
    }
    if (c->entries == NULL) {
        c->entries = mem_alloc_array(LIMIT_OBJECT_NAMES, sizeof(c->entries[0]));
    }
    c->entries[c->count++] = (struct objstore_entry){mem_strdup(name), bytes};
    return true;
}

void objstore_result_defer_last(struct objstore_call *c)
{
    ensure(c->count > 1);
    mem_free(c->entries[--c->count].name);
    c->has_more = true;
}

void objstore_result_insert_entry(struct objstore_call *c, const char *name, uint64_t bytes)
{
    size_t at = c->count;
    while (at > 0 && strcmp(c->entries[at - 1].name, name) > 0) {
        at--;
    }
    if (at > 0 && strcmp(c->entries[at - 1].name, name) == 0) {
        return;
    }
    if (c->count == LIMIT_OBJECT_NAMES && at < c->count) {
        objstore_result_defer_last(c);
    }
    if (objstore_result_add_entry(c, name, bytes)) {
        struct objstore_entry added = c->entries[c->count - 1];
        memmove(&c->entries[at + 1], &c->entries[at], (c->count - 1 - at) * sizeof(added));
        c->entries[at] = added;
    }
}

const char *objstore_getenv(const struct objstore_options *o, const char *name)
{
    const char *value = o->get_env == NULL ? NULL : o->get_env(name);
    return value == NULL || value[0] == '\0' ? NULL : value;
}

/* ---- public API ---- */

static void call_begin(struct objstore_call *c)
{
    ensure(c->pending == NULL && c->on_done != NULL);
    result_clear(c);
    if (c->timeout_ms == 0) {
        c->timeout_ms = LIMIT_OBJECT_CALL_MS;
    }
}

void objstore_put(struct objstore *o, const char *name, struct rcbuf *body, struct objstore_call *c)
{
    ensure(objstore_name_is_valid(name) && body->len <= LIMIT_OBJECT_BYTES);
    call_begin(c);
    o->ops->put(o, name, body, c);
}

void objstore_get(struct objstore *o, const char *name, struct objstore_call *c)
{
    ensure(objstore_name_is_valid(name));
    call_begin(c);
    o->ops->get(o, name, c);
}

void objstore_list(struct objstore *o, const char *parent, const char *after,
                   enum objstore_scope scope, struct objstore_call *c)
{
    ensure(parent[0] == '\0' || objstore_name_is_valid(parent));
    bool is_next_page =
        c->has_more && after != NULL && strcmp(after, c->entries[c->count - 1].name) == 0;
    struct buf read_ahead = BUF_INIT;
    if (is_next_page) {
        read_ahead = c->read_ahead;
        c->read_ahead = BUF_INIT;
    }
    call_begin(c);
    c->read_ahead = read_ahead;
    o->ops->list(o, parent, after, scope, c);
}

void objstore_remove(struct objstore *o, const char *name, struct objstore_call *c)
{
    ensure(objstore_name_is_valid(name));
    call_begin(c);
    o->ops->remove(o, name, c);
}

void objstore_cancel(struct objstore *o, struct objstore_call *c)
{
    if (c->pending != NULL) {
        o->ops->cancel(o, c);
        ensure(c->pending == NULL);
    }
}

void objstore_call_deinit(struct objstore_call *c)
{
    ensure(c->pending == NULL);
    result_clear(c);
}

int objstore_open(const struct objstore_options *o, struct objstore **out, struct buf *error)
{
    if (strncmp(o->url, "file://", 7) == 0) {
        return objstore_file_open(o->env, o->url + 7, out, error);
    }
    if (strncmp(o->url, "s3://", 5) == 0) {
        return objstore_s3_open(o, out, error);
    }
    /* Do not repeat the URL, which may contain a password. */
    buf_append_cstr(error, "a repository URL must begin with file:// or s3://");
    return ERR_INVALID;
}

void objstore_close(struct objstore *o)
{
    o->ops->close(o);
}
