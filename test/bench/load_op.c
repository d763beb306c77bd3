/* SPDX-License-Identifier: Apache-2.0 */
#include "load_op.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "load_util.h"

enum { VALUES_BYTES = 1 << 20, VALUE_BYTES_MAX = 8192, KEY_BYTES_MAX = 64 };

/* The objects of "kube", as in kube_load/main.go. One update in POD_SHARE is a pod's. */
enum { LEASE_BYTES = 500, POD_BYTES = 5 << 10, POD_SHARE = 5 };
#define REVISION_IN_FLIGHT UINT64_MAX

enum path { PATH_PUT, PATH_RANGE, PATH_TXN, PATH_DELETE, PATH_WATCH };

const char *const load_op_paths[] = {
    [PATH_PUT] = "/etcdserverpb.KV/Put",        [PATH_RANGE] = "/etcdserverpb.KV/Range",
    [PATH_TXN] = "/etcdserverpb.KV/Txn",        [PATH_DELETE] = "/etcdserverpb.KV/DeleteRange",
    [PATH_WATCH] = "/etcdserverpb.Watch/Watch",
};

/* ---- keys, values and response parsing ---- */

struct key {
    char text[KEY_BYTES_MAX];
};

static struct slice key_at(const struct load_ops *o, uint64_t n, struct key *k)
{
    size_t len = strlen(o->prefix);
    memcpy(k->text, o->prefix, len);
    for (size_t i = 10; i-- > 0; n /= 10) {
        k->text[len + i] = (char)('0' + n % 10);
    }
    return slice_make(k->text, len + 10);
}

static struct slice random_key(struct load_ops *o, struct key *k)
{
    return key_at(o, prng_below(&o->prng, o->keys), k);
}

static struct slice random_value(struct load_ops *o)
{
    return slice_make(o->values + prng_below(&o->prng, VALUES_BYTES - o->value_bytes),
                      o->value_bytes);
}

/* Returns header.revision of a response, or 0. Every response starts with its header. */
static uint64_t reply_revision(const struct load_slot *s)
{
    const uint8_t *p = s->head + 5, *end = s->head + sizeof(s->head);
    uint64_t len = 0, field = 0, v = 0, revision = 0;
    if (s->reply_bytes < 7 || *p++ != 0x0a) {
        return 0;
    }
    p += varint_get(p, (size_t)(end - p), &len);
    for (const uint8_t *stop = p + len; p < stop && stop <= end;) {
        size_t n = varint_get(p, (size_t)(stop - p), &field);
        size_t m = n == 0 ? 0 : varint_get(p + n, (size_t)(stop - p) - n, &v);
        if (m == 0) {
            break;
        }
        revision = field == 3 << 3 ? v : revision;
        p += n + m;
    }
    return revision;
}

/* Returns the first byte after the response header, or 0 if there is none or it was not kept. */
static uint8_t byte_after_header(const struct load_slot *s)
{
    size_t at = 5 + 2 + (size_t)s->head[6];
    return at < sizeof(s->head) && at < s->reply_bytes ? s->head[at] : 0;
}

/* ---- workloads ---- */

static void build_put_of(struct load_ops *o, struct buf *b, struct slice key)
{
    load_put_bytes(b, 1, key);
    load_put_bytes(b, 2, random_value(o));
}

static unsigned build_put(struct load_ops *o, struct load_slot *s)
{
    (void)s;
    struct key k;
    build_put_of(o, &o->message, random_key(o, &k));
    return PATH_PUT;
}

static unsigned build_get(struct load_ops *o, struct load_slot *s)
{
    (void)s;
    struct key k;
    load_put_bytes(&o->message, 1, random_key(o, &k));
    return PATH_RANGE;
}

static unsigned build_get_serializable(struct load_ops *o, struct load_slot *s)
{
    unsigned path = build_get(o, s);
    load_put_number(&o->message, 7, 1);
    return path;
}

/* All keys exist, so the response must be large enough to hold a value. */
static bool check_get(struct load_ops *o, struct load_slot *s)
{
    return s->reply_bytes > o->value_bytes;
}

static unsigned build_page(struct load_ops *o, uint64_t first)
{
    struct key k, end;
    load_put_bytes(&o->message, 1, key_at(o, first, &k));
    load_put_bytes(&o->message, 2, key_at(o, first + o->limit, &end));
    load_put_number(&o->message, 3, o->limit);
    return PATH_RANGE;
}

static unsigned build_list(struct load_ops *o, struct load_slot *s)
{
    (void)s;
    return build_page(o, o->keys > o->limit ? prng_below(&o->prng, o->keys - o->limit) : 0);
}

static unsigned build_next_page(struct load_ops *o, struct load_slot *s)
{
    (void)s;
    return build_page(o, o->next++ * o->limit);
}

static bool check_list(struct load_ops *o, struct load_slot *s)
{
    return s->reply_bytes > o->limit * o->value_bytes;
}

/* Builds a put that is conditional on the key's mod_revision. */
static void build_guarded_put(struct load_ops *o, struct slice key, uint64_t revision)
{
    buf_clear(&o->inner);
    load_put_number(&o->inner, 2, 2); /* target MOD; result EQUAL is 0 */
    load_put_bytes(&o->inner, 3, key);
    load_put_number(&o->inner, 6, revision);
    load_put_bytes(&o->message, 1, buf_slice(&o->inner));
    buf_clear(&o->op);
    build_put_of(o, &o->op, key);
    buf_clear(&o->inner);
    load_put_bytes(&o->inner, 2, buf_slice(&o->op));
    load_put_bytes(&o->message, 2, buf_slice(&o->inner));
}

/* Builds a compare-and-swap on the revision of this stream's last write. Each stream has its own
 * key. */
static unsigned build_txn(struct load_ops *o, struct load_slot *s)
{
    struct key k;
    build_guarded_put(o, key_at(o, s->number % o->keys, &k), s->user_data);
    return PATH_TXN;
}

static bool check_txn(struct load_ops *o, struct load_slot *s)
{
    (void)o;
    s->user_data = reply_revision(s);
    return byte_after_header(s) == 2 << 3; /* tag of the field `succeeded` */
}

/* Returns an object without a request in flight. Those from 0 are leases, and those from o->keys
 * are pods. The first requests create all of them, in scattered order. */
static uint64_t kube_object(struct load_ops *o)
{
    const uint64_t large_prime = 2654435761;
    if (o->next < 2 * o->keys) {
        return o->next++ * large_prime % (2 * o->keys);
    }
    for (;;) { /* ends, because there are more keys than streams */
        bool is_pod = prng_below(&o->prng, POD_SHARE) == 0;
        uint64_t object = prng_below(&o->prng, o->keys) + (is_pod ? o->keys : 0);
        if (o->revisions[object] != REVISION_IN_FLIGHT) {
            return object;
        }
    }
}

/* Builds kube-apiserver's update: a put if the object is unchanged, and otherwise a read. */
static unsigned build_kube(struct load_ops *o, struct load_slot *s)
{
    struct key k;
    uint64_t object = s->user_data = kube_object(o);
    struct slice key = key_at(o, object, &k);
    o->value_bytes = object < o->keys ? LEASE_BYTES : POD_BYTES;
    build_guarded_put(o, key, o->revisions[object]);
    o->revisions[object] = REVISION_IN_FLIGHT;
    buf_clear(&o->op);
    load_put_bytes(&o->op, 1, key);
    buf_clear(&o->inner);
    load_put_bytes(&o->inner, 1, buf_slice(&o->op));
    load_put_bytes(&o->message, 3, buf_slice(&o->inner));
    return PATH_TXN;
}

static bool check_kube(struct load_ops *o, struct load_slot *s)
{
    o->revisions[s->user_data] = reply_revision(s);
    return byte_after_header(s) == 2 << 3; /* tag of the field `succeeded` */
}

static unsigned build_delete(struct load_ops *o, struct load_slot *s)
{
    (void)s;
    struct key k;
    load_put_bytes(&o->message, 1, key_at(o, o->next++, &k));
    return PATH_DELETE;
}

static bool check_delete(struct load_ops *o, struct load_slot *s)
{
    (void)o;
    return byte_after_header(s) == 2 << 3; /* tag of the field `deleted` */
}

/* Builds a transaction of sequential puts, to populate a store. */
static unsigned build_fill(struct load_ops *o, struct load_slot *s)
{
    (void)s;
    for (uint64_t i = 0; i < o->batch; i++) {
        struct key k;
        buf_clear(&o->op);
        build_put_of(o, &o->op, key_at(o, o->next++ % o->keys, &k));
        buf_clear(&o->inner);
        load_put_bytes(&o->inner, 2, buf_slice(&o->op));
        load_put_bytes(&o->message, 2, buf_slice(&o->inner));
    }
    return PATH_TXN;
}

/* 60 % linearizable gets, 10 % serializable gets, 25 % puts and 5 % lists of ten keys. */
static unsigned build_mixed(struct load_ops *o, struct load_slot *s)
{
    uint64_t roll = prng_below(&o->prng, 100), limit = o->limit;
    if (roll < 25) {
        return build_put(o, s);
    }
    if (roll < 30) {
        o->limit = 10;
        unsigned path = build_list(o, s);
        o->limit = limit;
        return path;
    }
    return roll < 40 ? build_get_serializable(o, s) : build_get(o, s);
}

static const struct load_op ops[] = {
    {"put", build_put, NULL},
    {"get", build_get, check_get},
    {"get-serializable", build_get_serializable, check_get},
    {"list", build_list, check_list},
    {"next-page", build_next_page, check_list},
    {"txn", build_txn, check_txn},
    {"kube", build_kube, check_kube},
    {"delete", build_delete, check_delete},
    {"mixed", build_mixed, NULL},
    {"fill", build_fill, NULL},
};

const struct load_op *load_op_at(size_t i)
{
    return i < sizeof(ops) / sizeof(ops[0]) ? &ops[i] : NULL;
}

const struct load_op *load_op_find(const char *name)
{
    for (size_t i = 0; load_op_at(i) != NULL; i++) {
        if (strcmp(ops[i].name, name) == 0) {
            return &ops[i];
        }
    }
    return NULL;
}

unsigned load_op_build_watch(struct load_ops *o)
{
    struct key end;
    struct slice prefix = slice_cstr(o->prefix);
    memcpy(end.text, prefix.data, prefix.len);
    end.text[prefix.len - 1]++;
    buf_clear(&o->inner);
    load_put_bytes(&o->inner, 1, prefix);
    load_put_bytes(&o->inner, 2, slice_make(end.text, prefix.len));
    load_put_number(&o->inner, 6, 1); /* prev_kv */
    buf_clear(&o->message);
    load_put_bytes(&o->message, 1, buf_slice(&o->inner));
    return PATH_WATCH;
}

/* ---- lifecycle ---- */

void load_ops_init(struct load_ops *o, const struct load_op *op, uint64_t seed)
{
    if (o->value_bytes > VALUE_BYTES_MAX || strlen(o->prefix) + 11 > KEY_BYTES_MAX) {
        load_die("values have at most %d bytes, prefixes %d", VALUE_BYTES_MAX, KEY_BYTES_MAX - 11);
    }
    prng_init(&o->prng, seed);
    o->values = mem_alloc(VALUES_BYTES);
    for (size_t i = 0; i < VALUES_BYTES; i += 8) {
        store_le64(o->values + i, prng_next(&o->prng));
    }
    if (op->build == build_kube) {
        o->revisions = mem_zalloc(2 * o->keys * sizeof(o->revisions[0]));
        load_fill_text(&o->prng, o->values, VALUES_BYTES);
    }
}

void load_ops_deinit(struct load_ops *o)
{
    mem_free(o->values);
    mem_free(o->revisions);
    buf_deinit(&o->message);
    buf_deinit(&o->inner);
    buf_deinit(&o->op);
}
