/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/bucket.h"

#include <stdio.h>

#include "base/array.h"
#include "base/prng.h"
#include "objstore/private.h"

/* The clock of the bucket begins as the hosts' do, with 2026. */
static const int64_t wall_begin_ns = INT64_C(1767225600) * 1000000000;

struct thing {
    char *name;
    struct rcbuf *bytes;
    uint64_t born_ns;
};

/* A put (bytes) or a removal on its way. */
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
    struct thing *things; /* by name */
    size_t count, cap;
    struct event *events; /* by time */
    size_t event_count, event_cap;
};

struct bucket_store {
    struct object_store base;
    struct sim_bucket *bucket;
    struct env *env;
    bool is_honest;
    bool is_cut;
};

enum { LATER_MS = 60000 };

enum verb { VERB_PUT, VERB_GET, VERB_LIST, VERB_REMOVE };

enum fate {
    FATE_DONE,
    FATE_REFUSED,
    FATE_SILENT, /* no answer; what it does is an event, or nothing */
};

struct bucket_call {
    struct object_pending pending;
    struct bucket_store *store;
    enum verb verb;
    enum fate fate;
    char name[LIMIT_OBJECT_NAME_BYTES + 1];
    char after[LIMIT_OBJECT_NAME_BYTES + 2];
    bool folders;
    struct rcbuf *body;
};

/* ---- what lies in it ---- */

/* Where name is or would be. */
static size_t thing_find(const struct sim_bucket *b, const char *name, bool *out_is_there)
{
    size_t lo = 0, hi = b->count;
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        if (strcmp(b->things[mid].name, name) < 0) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    *out_is_there = lo < b->count && strcmp(b->things[lo].name, name) == 0;
    return lo;
}

static struct rcbuf *bytes_stored(struct sim_bucket *b, struct rcbuf *body, bool is_honest)
{
    if (is_honest || body->len == 0 || !prng_chance(&b->prng, b->faults.rotten, 1000)) {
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
        sum += b->things[i].bytes->len;
    }
    return sum;
}

static int thing_put(struct sim_bucket *b, const char *name, struct rcbuf *body, bool is_honest)
{
    bool is_there;
    size_t at = thing_find(b, name, &is_there);
    if (is_there) {
        return ERR_EXISTS;
    }
    if (!is_honest && b->faults.room_bytes != 0 &&
        sim_bucket_bytes(b) + body->len > b->faults.room_bytes) {
        return ERR_NO_SPACE;
    }
    ARRAY_ROOM(b->things, b->count, b->cap, 64);
    memmove(&b->things[at + 1], &b->things[at], (b->count - at) * sizeof(b->things[0]));
    b->things[at] =
        (struct thing){mem_strdup(name), bytes_stored(b, body, is_honest), sim_now_ns(b->sim)};
    b->count++;
    return 0;
}

static void thing_remove_at(struct sim_bucket *b, size_t at)
{
    mem_free(b->things[at].name);
    rcbuf_unref(b->things[at].bytes);
    b->count--;
    memmove(&b->things[at], &b->things[at + 1], (b->count - at) * sizeof(b->things[0]));
}

static void thing_remove(struct sim_bucket *b, const char *name)
{
    bool is_there;
    size_t at = thing_find(b, name, &is_there);
    if (is_there) {
        thing_remove_at(b, at);
    }
}

/* ---- what is on its way ---- */

static void event_add(struct sim_bucket *b, uint64_t due_ns, const char *name, struct rcbuf *bytes)
{
    ARRAY_ROOM(b->events, b->event_count, b->event_cap, 16);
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
            thing_remove(b, e->name);
        } else {
            (void)thing_put(b, e->name, e->bytes, false); /* who comes second is refused */
        }
        event_drop_first(b);
    }
}

/* ---- answers ---- */

static void list_answer(struct sim_bucket *b, const struct bucket_call *k, struct object_call *c)
{
    char under[LIMIT_OBJECT_NAME_BYTES + 2] = "", whole[LIMIT_OBJECT_NAME_BYTES + 2];
    if (k->name[0] != '\0') {
        (void)snprintf(under, sizeof(under), "%s/", k->name);
    }
    uint64_t lag_ms = k->store->is_honest ? 0 : prng_below(&b->prng, b->faults.list_lag_ms + 1);
    uint64_t now_ns = sim_now_ns(b->sim);
    char last[LIMIT_OBJECT_NAME_BYTES + 2];
    (void)snprintf(last, sizeof(last), "%s", k->after);
    for (size_t i = 0; i < b->count && !c->is_more; i++) {
        const struct thing *t = &b->things[i];
        if (strncmp(t->name, under, strlen(under)) != 0 || now_ns - t->born_ns < lag_ms * 1000000) {
            continue;
        }
        (void)snprintf(whole, sizeof(whole), "%s", t->name);
        char *slash = strchr(whole + strlen(under), '/');
        if (k->folders && slash != NULL) {
            slash[1] = '\0';
        }
        if ((!k->folders || slash != NULL) && strcmp(whole, last) > 0) {
            (void)object_answer_name(c, whole, k->folders ? 0 : t->bytes->len);
            memcpy(last, whole, sizeof(last));
        }
    }
}

static int call_answer(struct sim_bucket *b, const struct bucket_call *k, struct object_call *c)
{
    bool is_there;
    size_t at = thing_find(b, k->name, &is_there);
    switch (k->verb) {
    case VERB_PUT: return thing_put(b, k->name, k->body, k->store->is_honest);
    case VERB_REMOVE: thing_remove(b, k->name); return 0;
    case VERB_GET: c->bytes = is_there ? rcbuf_ref(b->things[at].bytes) : NULL; break;
    case VERB_LIST: list_answer(b, k, c); return 0;
    }
    return is_there ? 0 : ERR_NOT_FOUND;
}

static void call_free(struct bucket_call *k)
{
    rcbuf_unref(k->body);
    mem_free(k);
}

static void on_time(struct object_pending *p)
{
    static const int refusals[] = {ERR_NET, ERR_NET, ERR_ACCESS, ERR_NO_SPACE, ERR_IO};
    struct bucket_call *k = container_of(p, struct bucket_call, pending);
    struct sim_bucket *b = k->store->bucket;
    struct object_call *c = object_pending_detach(p);
    events_apply(b);
    int err = ERR_NET;
    if (k->fate != FATE_SILENT) {
        err = k->fate == FATE_DONE ? call_answer(b, k, c)
                                   : refusals[prng_below(&b->prng, ARRAY_LEN(refusals))];
        c->store_ms = sim_bucket_now_ms(b);
    }
    if (err != 0) {
        (void)object_answer_fail(c, err, "%s: %s: %s", k->store->base.url, k->name, err_text(err));
    }
    call_free(k);
    c->on_done(c);
}

/* ---- a call ---- */

static bool is_drawn(struct sim_bucket *b, uint32_t chance)
{
    return chance > 0 && prng_chance(&b->prng, chance, 1000);
}

/* What comes of it, and when the caller hears of it. */
static uint64_t fate_draw(struct bucket_call *k, uint64_t timeout_ms)
{
    struct sim_bucket *b = k->store->bucket;
    const struct sim_bucket_faults *f = &b->faults;
    uint64_t spread = f->answer_max_ms > f->answer_min_ms ? f->answer_max_ms - f->answer_min_ms : 0;
    uint64_t answer_ms = f->answer_min_ms + prng_below(&b->prng, spread + 1);
    uint64_t done_ms = answer_ms;
    bool is_late = is_drawn(b, f->late), is_lost = is_drawn(b, f->lost);
    if (is_late) {
        done_ms = timeout_ms + prng_below(&b->prng, f->late_ms + 1);
    }
    if (is_late || is_lost || answer_ms >= timeout_ms) {
        k->fate = FATE_SILENT;
        if (k->verb == VERB_PUT || k->verb == VERB_REMOVE) {
            event_add(b, sim_now_ns(b->sim) + done_ms * 1000000, k->name, k->body);
        }
        return timeout_ms;
    }
    k->fate = is_drawn(b, f->refused) ? FATE_REFUSED : FATE_DONE;
    return answer_ms;
}

static struct bucket_call *call_create(struct object_store *o, enum verb verb, const char *name)
{
    struct bucket_call *k = mem_zalloc(sizeof(*k));
    k->store = container_of(o, struct bucket_store, base);
    k->verb = verb;
    memcpy(k->name, name, strlen(name) + 1);
    return k;
}

static void call_begin(struct bucket_call *k, struct object_call *c)
{
    struct sim_bucket *b = k->store->bucket;
    uint64_t answer_ms = 0;
    events_apply(b);
    if (b->count > 0 && !k->store->is_honest && is_drawn(b, b->faults.deleted)) {
        thing_remove_at(b, prng_below(&b->prng, b->count));
    }
    if (k->store->is_honest) {
        k->fate = FATE_DONE;
    } else if (b->is_down || k->store->is_cut) {
        k->fate = FATE_SILENT;
        answer_ms = c->timeout_ms;
    } else {
        answer_ms = fate_draw(k, c->timeout_ms);
    }
    object_pending_begin(&k->pending, k->store->env, c, answer_ms, on_time);
}

static void bucket_put(struct object_store *o, const char *name, struct rcbuf *body,
                       struct object_call *c)
{
    struct bucket_call *k = call_create(o, VERB_PUT, name);
    k->body = rcbuf_ref(body);
    call_begin(k, c);
}

static void bucket_get(struct object_store *o, const char *name, struct object_call *c)
{
    call_begin(call_create(o, VERB_GET, name), c);
}

static void bucket_list(struct object_store *o, const char *under, const char *after, bool folders,
                        struct object_call *c)
{
    struct bucket_call *k = call_create(o, VERB_LIST, under);
    (void)snprintf(k->after, sizeof(k->after), "%s", after == NULL ? "" : after);
    k->folders = folders;
    call_begin(k, c);
}

static void bucket_remove(struct object_store *o, const char *name, struct object_call *c)
{
    call_begin(call_create(o, VERB_REMOVE, name), c);
}

/* The request may be on its way already. */
static void bucket_cancel(struct object_store *o, struct object_call *c)
{
    struct sim_bucket *b = container_of(o, struct bucket_store, base)->bucket;
    struct bucket_call *k =
        container_of((struct object_pending *)c->pending, struct bucket_call, pending);
    (void)object_pending_detach(&k->pending);
    bool has_effect = k->fate == FATE_DONE && (k->verb == VERB_PUT || k->verb == VERB_REMOVE);
    if (has_effect && prng_chance(&b->prng, 1, 2)) {
        event_add(b, sim_now_ns(b->sim) + b->faults.answer_max_ms * 1000000, k->name, k->body);
    }
    call_free(k);
}

static void bucket_close(struct object_store *o)
{
    mem_free(container_of(o, struct bucket_store, base));
}

static const struct object_ops bucket_ops = {bucket_put,    bucket_get,    bucket_list,
                                             bucket_remove, bucket_cancel, bucket_close};

/* ---- life ---- */

struct sim_bucket *sim_bucket_create(struct sim *s, uint64_t seed)
{
    struct sim_bucket *b = mem_zalloc(sizeof(*b));
    b->sim = s;
    prng_init(&b->prng, seed);
    return b;
}

struct sim_bucket *sim_bucket_inherit(struct sim *s, uint64_t seed, struct sim_bucket *from)
{
    struct sim_bucket *b = sim_bucket_create(s, seed);
    b->clock_ms = sim_bucket_now_ms(from) + LATER_MS - sim_bucket_now_ms(b);
    b->things = from->things;
    b->count = from->count;
    b->cap = from->cap;
    from->things = NULL;
    from->count = from->cap = 0;
    for (size_t i = 0; i < b->count; i++) {
        b->things[i].born_ns = 0;
    }
    return b;
}

void sim_bucket_lay(struct sim_bucket *b, const char *name)
{
    struct rcbuf *nothing = rcbuf_from(SLICE_NULL);
    int err = thing_put(b, name, nothing, true);
    ensure(err == 0);
    rcbuf_unref(nothing);
}

void sim_bucket_destroy(struct sim_bucket *b)
{
    while (b->count > 0) {
        thing_remove_at(b, b->count - 1);
    }
    while (b->event_count > 0) {
        event_drop_first(b);
    }
    mem_free(b->things);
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

struct object_store *sim_bucket_open(struct sim_bucket *b, struct env *env, bool is_honest)
{
    struct bucket_store *s = mem_zalloc(sizeof(*s));
    s->base = (struct object_store){&bucket_ops, "sim://bucket"};
    s->bucket = b;
    s->env = env;
    s->is_honest = is_honest;
    return &s->base;
}

void sim_bucket_cut(struct object_store *o, bool is_cut)
{
    container_of(o, struct bucket_store, base)->is_cut = is_cut;
}
