/* SPDX-License-Identifier: Apache-2.0
 *
 * An in-memory copy of a repository, and an attacker with write access to it. See model.h.
 */
#include <stdio.h>

#include "backup/repository/change_log.h"
#include "base/array.h"
#include "base/err.h"
#include "model.h"
#include "objstore/internal.h"
#include "wire/kv.h"

static struct model_copy *copy_of(struct objstore *o)
{
    return container_of(o, struct model_copy, store);
}

static struct model_object *object_find(const struct model_copy *c, const char *name)
{
    for (size_t i = 0; i < c->count; i++) {
        if (strcmp(c->objects[i].name, name) == 0) {
            return &c->objects[i];
        }
    }
    return NULL;
}

/* Takes over the reference to `bytes`. */
static void object_set(struct model_copy *c, const char *name, struct rcbuf *bytes,
                       bool is_tampered)
{
    struct model_object *o = object_find(c, name);
    if (o == NULL) {
        size_t at = c->count;
        ARRAY_RESERVE(c->objects, c->count, c->cap, 64);
        for (; at > 0 && strcmp(c->objects[at - 1].name, name) > 0; at--) {
            c->objects[at] = c->objects[at - 1];
        }
        c->count++;
        o = &c->objects[at];
        *o = (struct model_object){0};
        (void)snprintf(o->name, sizeof(o->name), "%s", name);
    }
    rcbuf_unref(o->bytes);
    o->bytes = bytes;
    o->is_tampered = is_tampered;
}

/* ---- object store interface ---- */

static void call_add(struct model_copy *c, struct objstore_call *call)
{
    ensure(c->call_count < LIMIT_OBJECT_CALLS);
    c->calls[c->call_count++] = call;
    call->pending = c;
}

static void copy_cancel(struct objstore *o, struct objstore_call *call)
{
    struct model_copy *c = copy_of(o);
    for (size_t i = 0; i < c->call_count; i++) {
        if (c->calls[i] == call) {
            c->calls[i] = c->calls[--c->call_count];
        }
    }
    call->pending = NULL;
}

static void copy_get(struct objstore *o, const char *name, struct objstore_call *call)
{
    const struct model_object *found = object_find(copy_of(o), name);
    if (found != NULL && found->bytes != NULL) {
        call->bytes = rcbuf_ref(found->bytes);
    } else {
        (void)objstore_result_fail(call, ERR_NOT_FOUND, "%s does not exist", name);
    }
    call_add(copy_of(o), call);
}

static void copy_list(struct objstore *o, const char *prefix, const char *after,
                      enum objstore_scope scope, struct objstore_call *call)
{
    ensure(scope != OBJSTORE_FILES);
    bool dirs_only = scope == OBJSTORE_DIRS;
    struct model_copy *c = copy_of(o);
    char last[BACKUP_NAME_BYTES];
    (void)snprintf(last, sizeof(last), "%s", after == NULL ? "" : after);
    for (size_t i = 0; i < c->count && !call->has_more; i++) {
        const struct model_object *object = &c->objects[i];
        char name[BACKUP_NAME_BYTES];
        memcpy(name, object->name, sizeof(name));
        if (object->bytes == NULL || object->is_hidden ||
            strncmp(name, prefix, strlen(prefix)) != 0) {
            continue;
        }
        char *slash = strchr(name + strlen(prefix) + 1, '/');
        if (dirs_only && slash == NULL) {
            continue;
        }
        if (dirs_only) {
            slash[1] = '\0';
        }
        if (strcmp(name, last) > 0) {
            (void)objstore_result_add_entry(call, name, dirs_only ? 0 : object->bytes->len);
            memcpy(last, name, sizeof(last));
        }
    }
    call_add(c, call);
}

static const struct objstore_ops ops = {.get = copy_get, .list = copy_list, .cancel = copy_cancel};

static void copy_run(void *arg)
{
    struct model_copy *c = arg;
    struct objstore_call *call = c->calls[c->call_count / 2]; /* out of order */
    copy_cancel(&c->store, call);
    call->on_done(call);
}

static void copy_stop(void *arg)
{
    (void)arg;
}

struct env_wait model_copy_wait(struct model_copy *c)
{
    return (struct env_wait){copy_run, copy_stop, NULL, c};
}

/* ---- copying ---- */

static void on_call(struct objstore_call *call)
{
    *(bool *)call->arg = true;
}

static void call_wait(struct model_world *w, struct objstore_call *call)
{
    while (!*(bool *)call->arg) {
        mf_wait_ms(&w->member, 0);
    }
    *(bool *)call->arg = false;
    assert_int_equal(call->err, 0);
}

void model_copy_load(struct model_copy *c, struct model_world *w)
{
    bool is_done = false;
    struct objstore_call list = {.on_done = on_call, .arg = &is_done};
    struct objstore_call get = list;
    *c = (struct model_copy){.store = {&ops, "copy:"}};
    do {
        objstore_list(w->reliable_store, "", c->count == 0 ? NULL : c->objects[c->count - 1].name,
                      false, &list);
        call_wait(w, &list);
        for (size_t i = 0; i < list.count; i++) {
            objstore_get(w->reliable_store, list.entries[i].name, &get);
            call_wait(w, &get);
            object_set(c, list.entries[i].name, rcbuf_ref(get.bytes), false);
        }
    } while (list.has_more);
    objstore_call_deinit(&list);
    objstore_call_deinit(&get);
}

void model_copy_clone(struct model_copy *c, const struct model_copy *from)
{
    *c = *from;
    c->objects = mem_alloc_array(c->cap, sizeof(*c->objects));
    for (size_t i = 0; i < c->count; i++) {
        c->objects[i] = from->objects[i];
        c->objects[i].bytes = rcbuf_ref(from->objects[i].bytes);
    }
}

void model_copy_free(struct model_copy *c)
{
    for (size_t i = 0; i < c->count; i++) {
        rcbuf_unref(c->objects[i].bytes);
    }
    mem_free(c->objects);
}

void model_copy_apply(const struct model_copy *c, struct model_world *w)
{
    bool is_done = false;
    struct objstore_call call = {.on_done = on_call, .arg = &is_done};
    for (size_t i = 0; i < c->count; i++) {
        const struct model_object *o = &c->objects[i];
        if (o->is_tampered) {
            objstore_remove(w->reliable_store, o->name, &call);
            call_wait(w, &call);
        }
        if (o->is_tampered && o->bytes != NULL) {
            objstore_put(w->reliable_store, o->name, o->bytes, &call);
            call_wait(w, &call);
        }
    }
    objstore_call_deinit(&call);
}

/* ---- tampering ---- */

/* Returns a valid name like `name`, with a different time, revision or timeline. */
static void name_vary(struct model_world *w, const char *name, char out[BACKUP_NAME_BYTES])
{
    struct backup_timeline timeline;
    struct backup_segment log;
    struct backup_base base;
    uint64_t how = prng_below(&w->prng, 3);
    int64_t by = 1 + (int64_t)prng_below(&w->prng, how == 0 ? 100000 : 5);
    if (backup_segment_parse(name, &timeline, &log)) {
        log.time_s += how == 0 ? by : 0;
        log.to += how == 1 ? by : 0;
        timeline.number += how == 2 ? 1 : 0;
        backup_segment_name(&timeline, &log, out);
    } else if (backup_base_parse(name, &timeline, &base)) {
        base.time_s += how != 1 ? 100000 : 0;
        base.revision += how == 1 ? by : 0;
        timeline.number += how == 2 ? 1 : 0;
        backup_base_name(&timeline, &base, out);
    } else {
        (void)snprintf(out, BACKUP_NAME_BYTES, "0060%.100s", name + 4);
    }
}

/* Copies all pieces of a base backup to another name. */
static void base_duplicate(struct model_copy *c, const char *name, const char *new_name)
{
    struct backup_timeline timeline;
    struct backup_timeline new_timeline;
    struct backup_base base;
    struct backup_base new_base;
    if (!backup_base_parse(name, &timeline, &base) ||
        !backup_base_parse(new_name, &new_timeline, &new_base)) {
        return;
    }
    for (base.piece = 1; base.piece <= base.piece_count; base.piece++) {
        char from[BACKUP_NAME_BYTES];
        char to[BACKUP_NAME_BYTES];
        new_base.piece = base.piece;
        backup_base_name(&timeline, &base, from);
        backup_base_name(&new_timeline, &new_base, to);
        const struct model_object *o = object_find(c, from);
        if (o != NULL && o->bytes != NULL) {
            object_set(c, to, rcbuf_ref(o->bytes), true);
        }
    }
}

/* Adds a well-formed plaintext successor of a segment, as an attacker could who knows the format
 * but not the authentication key. Such a forgery is undetectable if no key is configured. */
static void segment_forge(struct model_copy *c, const struct model_object *o)
{
    const struct backup_trust no_key = {.allows_unauthenticated = true};
    struct backup_trust other_key = {.key_count = o->bytes->len % 2};
    struct backup_header *head = mem_zalloc(sizeof(*head));
    struct backup_timeline timeline;
    struct backup_segment log;
    struct backup_seal seal;
    struct rcbuf *object;
    char name[BACKUP_NAME_BYTES];
    if (backup_segment_parse(o->name, &timeline, &log) &&
        backup_seal_verify(&no_key, o->name, rcbuf_slice(o->bytes), &seal, NULL) == 0) {
        struct backup_packer *pack = backup_packer_create(1);
        log = (struct backup_segment){.from = log.to, .to = log.to + 1, .time_s = log.time_s + 1};
        *head = (struct backup_header){.kind = BACKUP_KIND_LOG,
                                       .cluster_id = timeline.cluster_id,
                                       .from = log.from,
                                       .to = log.to,
                                       .index = seal.raft_index + 1000,
                                       .has_state = true}; /* no users */
        assert_int_equal(backup_packer_finish(pack, head, &object), 0);
        backup_packer_destroy(pack);
        backup_segment_name(&timeline, &log, name);
        seal.previous = (struct backup_link){.hash = seal.hash, .raft_index = seal.raft_index};
        memcpy(seal.previous.name, o->name, sizeof(o->name));
        backup_seal_attach(&other_key, name, &seal, &object);
        object_set(c, name, object, true);
    }
    mem_free(head);
}

void model_copy_tamper(struct model_copy *c, struct model_world *w, bool may_hide)
{
    /* The newest objects matter most. */
    size_t back = prng_below(&w->prng, prng_below(&w->prng, 2) == 0 ? c->count : c->count / 6 + 1);
    const struct model_object o = c->objects[c->count - 1 - back];
    char name[BACKUP_NAME_BYTES];
    if (o.bytes == NULL || o.bytes->len == 0 || strchr(o.name, '/') == NULL) {
        return;
    }
    struct rcbuf *bytes = rcbuf_from(rcbuf_slice(o.bytes));
    size_t at = prng_below(&w->prng, bytes->len);
    name_vary(w, o.name, name);
    switch (prng_below(&w->prng, 9)) {
    case 0: object_set(c, o.name, NULL, true); break;
    case 1:
        object_set(c, o.name, may_hide ? rcbuf_ref(bytes) : NULL, true);
        object_find(c, o.name)->is_hidden = true;
        break;
    case 2:
        bytes->len = at;
        object_set(c, o.name, rcbuf_ref(bytes), true);
        break;
    case 3:
        bytes->data[at] ^= (uint8_t)(1 << prng_below(&w->prng, 8));
        object_set(c, o.name, rcbuf_ref(bytes), true);
        break;
    case 4:
        object_set(c, o.name, NULL, true);
        object_set(c, name, rcbuf_ref(bytes), true);
        break;
    case 5:
        object_set(c, name, rcbuf_ref(bytes), true);
        base_duplicate(c, o.name, name);
        break;
    case 6: object_set(c, name, rcbuf_from(SLICE_NULL), true); break;
    default:
        if (w->trust.key_count > 0 || w->key != NULL) {
            segment_forge(c, &o);
        }
    }
    rcbuf_unref(bytes);
}
