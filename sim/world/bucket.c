/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/bucket.h"

#include <stdio.h>

#include "base/array.h"
#include "base/prng.h"
#include "objstore/internal.h"

/* 2026-01-01, as on the hosts. */
static const int64_t wall_begin_ns = INT64_C(1767225600) * 1000000000;

struct stored_object {
    char *name;
    struct rcbuf *bytes;
    uint64_t created_ns;
};

/* A delayed put, or a delayed removal if `bytes` is NULL. */
struct event {
    uint64_t due_ns;
    char *name;
    struct rcbuf *bytes;
};

struct sim_bucket {
    struct sim *sim;
    struct prng prng;
    struct sim_bucket_faults faults;
    bool is_down;
    int64_t clock_ms;
    struct stored_object *objects; /* sorted by name */
    size_t count, cap;
    struct event *events; /* sorted by due time */
    size_t event_count, event_cap;
    void (*on_response)(void *arg, const struct sim_bucket_response *r);
    void *response_arg;
};

struct bucket_store {
    struct objstore base;
    struct sim_bucket *bucket;
    struct env *env;
    bool is_reliable;
    bool is_cut;
};

enum { LATER_MS = 60000 };

enum verb { VERB_PUT, VERB_GET, VERB_LIST, VERB_REMOVE };

enum outcome {
    OUTCOME_SUCCESS,
    OUTCOME_REJECTED,
    OUTCOME_TIMEOUT, /* no response; any effect is a delayed event */
};

struct bucket_call {
    struct objstore_pending pending;
    struct bucket_store *store;
    enum verb verb;
    enum outcome outcome;
    char name[LIMIT_OBJECT_NAME_BYTES + 1];
    char after[LIMIT_OBJECT_NAME_BYTES + 2];
    enum objstore_scope scope;
    struct rcbuf *body;
};

/* ---- stored objects ---- */

/* Returns the position at which `name` is, or would be inserted. */
static size_t stored_find(const struct sim_bucket *b, const char *name, bool *out_exists)
{
    size_t lo = 0, hi = b->count;
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        if (strcmp(b->objects[mid].name, name) < 0) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    *out_exists = lo < b->count && strcmp(b->objects[lo].name, name) == 0;
    return lo;
}

static struct rcbuf *bytes_stored(struct sim_bucket *b, struct rcbuf *body, bool is_reliable)
{
    if (is_reliable || body->len == 0 || !prng_chance(&b->prng, b->faults.corrupted, 1000)) {
        return rcbuf_ref(body);
    }
    struct rcbuf *copy = rcbuf_from(rcbuf_slice(body));
    uint64_t bit = prng_below(&b->prng, copy->len * 8);
    copy->data[bit / 8] = (uint8_t)(copy->data[bit / 8] ^ (1u << bit % 8));
    return copy;
}

uint64_t sim_bucket_bytes(const struct sim_bucket *b)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < b->count; i++) {
        sum += b->objects[i].bytes->len;
    }
    return sum;
}

static int stored_put(struct sim_bucket *b, const char *name, struct rcbuf *body, bool is_reliable)
{
    bool exists;
    size_t at = stored_find(b, name, &exists);
    if (exists) {
        return ERR_EXISTS;
    }
    if (!is_reliable && b->faults.capacity_bytes != 0 &&
        sim_bucket_bytes(b) + body->len > b->faults.capacity_bytes) {
        return ERR_NO_SPACE;
    }
    ARRAY_RESERVE(b->objects, b->count, b->cap, 64);
    memmove(&b->objects[at + 1], &b->objects[at], (b->count - at) * sizeof(b->objects[0]));
    b->objects[at] = (struct stored_object){mem_strdup(name), bytes_stored(b, body, is_reliable),
                                            sim_now_ns(b->sim)};
    b->count++;
    return 0;
}

static void stored_remove_at(struct sim_bucket *b, size_t at)
{
    mem_free(b->objects[at].name);
    rcbuf_unref(b->objects[at].bytes);
    b->count--;
    memmove(&b->objects[at], &b->objects[at + 1], (b->count - at) * sizeof(b->objects[0]));
}

static void stored_remove(struct sim_bucket *b, const char *name)
{
    bool exists;
    size_t at = stored_find(b, name, &exists);
    if (exists) {
        stored_remove_at(b, at);
    }
}

/* ---- delayed events ---- */

static void event_add(struct sim_bucket *b, uint64_t due_ns, const char *name, struct rcbuf *bytes)
{
    ARRAY_RESERVE(b->events, b->event_count, b->event_cap, 16);
    size_t at = b->event_count++;
    for (; at > 0 && b->events[at - 1].due_ns > due_ns; at--) {
        b->events[at] = b->events[at - 1];
    }
    b->events[at] = (struct event){due_ns, mem_strdup(name), rcbuf_ref(bytes)};
}

static void event_drop_first(struct sim_bucket *b)
{
    mem_free(b->events[0].name);
    rcbuf_unref(b->events[0].bytes);
    b->event_count--;
    memmove(&b->events[0], &b->events[1], b->event_count * sizeof(b->events[0]));
}

static void events_apply(struct sim_bucket *b)
{
    while (b->event_count > 0 && b->events[0].due_ns <= sim_now_ns(b->sim)) {
        const struct event *e = &b->events[0];
        if (e->bytes == NULL) {
            stored_remove(b, e->name);
        } else {
            /* fails if the object exists by now */
            (void)stored_put(b, e->name, e->bytes, false);
        }
        event_drop_first(b);
    }
}

/* ---- responses ---- */

static void respond_list(struct sim_bucket *b, const struct bucket_call *k, struct objstore_call *c)
{
    char prefix[LIMIT_OBJECT_NAME_BYTES + 2] = "", entry_name[LIMIT_OBJECT_NAME_BYTES + 2];
    if (k->name[0] != '\0') {
        (void)snprintf(prefix, sizeof(prefix), "%s/", k->name);
    }
    uint64_t lag_ms = k->store->is_reliable ? 0 : prng_below(&b->prng, b->faults.list_lag_ms + 1);
    uint64_t now_ns = sim_now_ns(b->sim);
    char last[LIMIT_OBJECT_NAME_BYTES + 2];
    (void)snprintf(last, sizeof(last), "%s", k->after);
    bool exists;
    size_t first = stored_find(b, strcmp(last, prefix) > 0 ? last : prefix, &exists);
    for (size_t i = first; i < b->count && !c->has_more; i++) {
        const struct stored_object *t = &b->objects[i];
        if (strncmp(t->name, prefix, strlen(prefix)) != 0) {
            break;
        }
        if (now_ns - t->created_ns < lag_ms * 1000000) {
            continue;
        }
        (void)snprintf(entry_name, sizeof(entry_name), "%s", t->name);
        char *slash = strchr(entry_name + strlen(prefix), '/');
        bool is_dir = k->scope != OBJSTORE_RECURSIVE && slash != NULL;
        if (is_dir) {
            slash[1] = '\0';
        }
        if (is_dir == (k->scope == OBJSTORE_DIRS) && strcmp(entry_name, last) > 0) {
            (void)objstore_result_add_entry(c, entry_name, is_dir ? 0 : t->bytes->len);
            memcpy(last, entry_name, sizeof(last));
        }
        if (is_dir) { /* skip the rest of the directory */
            *slash = '/' + 1;
            i = stored_find(b, entry_name, &exists) - 1;
        }
    }
}

static int respond(struct sim_bucket *b, const struct bucket_call *k, struct objstore_call *c)
{
    bool exists;
    size_t at = stored_find(b, k->name, &exists);
    if (k->verb == VERB_REMOVE && b->faults.denies_removal && !k->store->is_reliable) {
        return ERR_ACCESS;
    }
    switch (k->verb) {
    case VERB_PUT: return stored_put(b, k->name, k->body, k->store->is_reliable);
    case VERB_REMOVE: stored_remove(b, k->name); return 0;
    case VERB_GET: c->bytes = exists ? rcbuf_ref(b->objects[at].bytes) : NULL; break;
    case VERB_LIST: respond_list(b, k, c); return 0;
    }
    return exists ? 0 : ERR_NOT_FOUND;
}

static void call_free(struct bucket_call *k)
{
    rcbuf_unref(k->body);
    mem_free(k);
}

static void on_time(struct objstore_pending *p)
{
    static const int errors[] = {ERR_NET, ERR_NET, ERR_ACCESS, ERR_NO_SPACE, ERR_IO};
    struct bucket_call *k = container_of(p, struct bucket_call, pending);
    struct sim_bucket *b = k->store->bucket;
    struct objstore_call *c = objstore_pending_detach(p);
    events_apply(b);
    int err = ERR_NET;
    if (k->outcome != OUTCOME_TIMEOUT) {
        err = k->outcome == OUTCOME_SUCCESS ? respond(b, k, c)
                                            : errors[prng_below(&b->prng, ARRAY_LEN(errors))];
        c->server_time_ms = sim_bucket_now_ms(b);
    }
    if (err != 0) {
        (void)objstore_result_fail(c, err, "%s: %s: %s", k->store->base.url, k->name,
                                   err_text(err));
    }
    if (b->on_response != NULL) {
        const struct sim_bucket_response r = {&k->store->base, c, k->name, k->verb == VERB_REMOVE};
        b->on_response(b->response_arg, &r);
    }
    call_free(k);
    c->on_done(c);
}

/* ---- calls ---- */

static bool chance_permille(struct sim_bucket *b, uint32_t chance)
{
    return chance > 0 && prng_chance(&b->prng, chance, 1000);
}

/* Chooses the outcome of a call and returns the delay until its completion. */
static uint64_t outcome_draw(struct bucket_call *k, uint64_t timeout_ms)
{
    struct sim_bucket *b = k->store->bucket;
    const struct sim_bucket_faults *f = &b->faults;
    uint64_t spread =
        f->latency_max_ms > f->latency_min_ms ? f->latency_max_ms - f->latency_min_ms : 0;
    uint64_t latency_ms = f->latency_min_ms + prng_below(&b->prng, spread + 1);
    uint64_t done_ms = latency_ms;
    bool is_late = chance_permille(b, f->late), is_lost = chance_permille(b, f->lost);
    if (is_late) {
        done_ms = timeout_ms + prng_below(&b->prng, f->late_ms + 1);
    }
    if (is_late || is_lost || latency_ms >= timeout_ms) {
        k->outcome = OUTCOME_TIMEOUT;
        if (k->verb == VERB_PUT || k->verb == VERB_REMOVE) {
            event_add(b, sim_now_ns(b->sim) + done_ms * 1000000, k->name, k->body);
        }
        return timeout_ms;
    }
    k->outcome = chance_permille(b, f->rejected) ? OUTCOME_REJECTED : OUTCOME_SUCCESS;
    return latency_ms;
}

static struct bucket_call *call_create(struct objstore *o, enum verb verb, const char *name)
{
    struct bucket_call *k = mem_zalloc(sizeof(*k));
    k->store = container_of(o, struct bucket_store, base);
    k->verb = verb;
    memcpy(k->name, name, strlen(name) + 1);
    return k;
}

static void call_begin(struct bucket_call *k, struct objstore_call *c)
{
    struct sim_bucket *b = k->store->bucket;
    uint64_t latency_ms = 0;
    events_apply(b);
    if (b->count > 0 && !k->store->is_reliable && chance_permille(b, b->faults.deleted)) {
        stored_remove_at(b, prng_below(&b->prng, b->count));
    }
    if (k->store->is_reliable) {
        k->outcome = OUTCOME_SUCCESS;
    } else if (b->is_down || k->store->is_cut) {
        k->outcome = OUTCOME_TIMEOUT;
        latency_ms = c->timeout_ms;
    } else {
        latency_ms = outcome_draw(k, c->timeout_ms);
    }
    objstore_pending_begin(&k->pending, k->store->env, c, latency_ms, on_time);
}

static void bucket_put(struct objstore *o, const char *name, struct rcbuf *body,
                       struct objstore_call *c)
{
    struct bucket_call *k = call_create(o, VERB_PUT, name);
    k->body = rcbuf_ref(body);
    call_begin(k, c);
}

static void bucket_get(struct objstore *o, const char *name, struct objstore_call *c)
{
    call_begin(call_create(o, VERB_GET, name), c);
}

static void bucket_list(struct objstore *o, const char *prefix, const char *after,
                        enum objstore_scope scope, struct objstore_call *c)
{
    struct bucket_call *k = call_create(o, VERB_LIST, prefix);
    (void)snprintf(k->after, sizeof(k->after), "%s", after == NULL ? "" : after);
    k->scope = scope;
    call_begin(k, c);
}

static void bucket_remove(struct objstore *o, const char *name, struct objstore_call *c)
{
    call_begin(call_create(o, VERB_REMOVE, name), c);
}

/* A canceled request may already have been sent, so it may still take effect. */
static void bucket_cancel(struct objstore *o, struct objstore_call *c)
{
    struct sim_bucket *b = container_of(o, struct bucket_store, base)->bucket;
    struct bucket_call *k =
        container_of((struct objstore_pending *)c->pending, struct bucket_call, pending);
    (void)objstore_pending_detach(&k->pending);
    bool has_effect =
        k->outcome == OUTCOME_SUCCESS && (k->verb == VERB_PUT || k->verb == VERB_REMOVE);
    if (has_effect && prng_chance(&b->prng, 1, 2)) {
        event_add(b, sim_now_ns(b->sim) + b->faults.latency_max_ms * 1000000, k->name, k->body);
    }
    call_free(k);
}

static void bucket_close(struct objstore *o)
{
    mem_free(container_of(o, struct bucket_store, base));
}

static const struct objstore_ops bucket_ops = {bucket_put,    bucket_get,    bucket_list,
                                               bucket_remove, bucket_cancel, bucket_close};

/* ---- lifecycle ---- */

struct sim_bucket *sim_bucket_create(struct sim *s, uint64_t seed)
{
    struct sim_bucket *b = mem_zalloc(sizeof(*b));
    b->sim = s;
    prng_init(&b->prng, seed);
    return b;
}

void sim_bucket_add_empty(struct sim_bucket *b, const char *name)
{
    struct rcbuf *nothing = rcbuf_from(SLICE_NULL);
    sim_bucket_add(b, name, nothing);
    rcbuf_unref(nothing);
}

void sim_bucket_add(struct sim_bucket *b, const char *name, struct rcbuf *bytes)
{
    int err = stored_put(b, name, bytes, true);
    ensure(err == 0);
}

void sim_bucket_walk(const struct sim_bucket *b,
                     void (*on_object)(void *arg, const char *name, struct rcbuf *bytes), void *arg)
{
    for (size_t i = 0; i < b->count; i++) {
        on_object(arg, b->objects[i].name, b->objects[i].bytes);
    }
}

void sim_bucket_observe(struct sim_bucket *b,
                        void (*on_response)(void *arg, const struct sim_bucket_response *r),
                        void *arg)
{
    b->on_response = on_response;
    b->response_arg = arg;
}

void sim_bucket_destroy(struct sim_bucket *b)
{
    while (b->count > 0) {
        stored_remove_at(b, b->count - 1);
    }
    while (b->event_count > 0) {
        event_drop_first(b);
    }
    mem_free(b->objects);
    mem_free(b->events);
    mem_free(b);
}

void sim_bucket_faults_set(struct sim_bucket *b, const struct sim_bucket_faults *faults)
{
    b->faults = *faults;
}

void sim_bucket_down_set(struct sim_bucket *b, bool is_down)
{
    b->is_down = is_down;
}

void sim_bucket_clock_set(struct sim_bucket *b, int64_t ms)
{
    b->clock_ms = ms;
}

int64_t sim_bucket_now_ms(const struct sim_bucket *b)
{
    return (wall_begin_ns + (int64_t)sim_now_ns(b->sim)) / 1000000 + b->clock_ms;
}

struct objstore *sim_bucket_open(struct sim_bucket *b, struct env *env, bool is_reliable)
{
    struct bucket_store *s = mem_zalloc(sizeof(*s));
    s->base = (struct objstore){&bucket_ops, "sim://bucket"};
    s->bucket = b;
    s->env = env;
    s->is_reliable = is_reliable;
    return &s->base;
}

void sim_bucket_cut(struct objstore *o, bool is_cut)
{
    container_of(o, struct bucket_store, base)->is_cut = is_cut;
}
