/* SPDX-License-Identifier: Apache-2.0
 *
 * The resources of one step of a request: work, memory and records.
 *
 * A step ends when it has used its work budget, or when it needs a record that is not cached. In
 * that case it lists the record in the request's fetch, followed by hints: records that it will
 * probably need next. A worker reads them, and the next step finds them there.
 *
 * Invariants:
 * - I1: a step that follows a fetch starts at the fetch's first record, so it makes progress even
 *   if nothing is ever cached.
 * - I2: fetched records are kept for one step only.
 */
#include "base/array.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/thread_role.h"
#include "mvcc/internal.h"

enum {
    FETCH_RECORDS_MAX = 256,
    FETCH_BYTES_MAX = 512 << 10,                              /* the first record may be larger */
    MEMORY_GUARANTEED_BYTES = 2 * MVCC_RESPONSE_INLINE_BYTES, /* regardless of other requests */
    MEMORY_SMALL_BYTES = 128 << 10,
};

struct fetch_record {
    struct backend_rev rev;
    uint8_t *data; /* NULL until it has been read */
    size_t len;
};

void mvcc_step_begin(struct mvcc_store *s, struct mvcc_fetch *fetch, uint64_t work)
{
    assert_thread(THREAD_MAIN);
    ensure(s->step.fetch == NULL);
    s->step.fetch = fetch;
    s->step.work_end = s->counts.work + work;
}

int mvcc_step_end(struct mvcc_store *s, int err)
{
    if (err != ERR_COLD && s->step.fetch->len > 0) {
        mvcc_fetch_clear(s->step.fetch);
    }
    ensure((err == ERR_COLD) == (s->step.fetch->len > 0));
    s->step.fetch = NULL;
    return err;
}

/* ---- memory ---- */

/* Returns true if the account may reach `total` for a request that needs `bytes`. A reserve above the
 * limit keeps large requests from blocking small ones, and reads from displacing the response of a
 * write, which cannot wait. */
static bool memory_fits(const struct mvcc_store *s, uint64_t total, uint64_t bytes, bool is_write)
{
    uint64_t max = s->opts.request_memory_max;
    uint64_t reserve = (is_write ? max / 4 : 0) + (bytes <= MEMORY_SMALL_BYTES ? max / 8 : 0);
    return bytes <= MEMORY_GUARANTEED_BYTES || total <= max || total - max <= reserve;
}

int mvcc_memory_charge(struct mvcc_store *s, uint64_t *charged, uint64_t bytes)
{
    uint64_t total = s->charged_bytes - *charged + bytes;
    if (bytes > s->opts.request_memory_max) {
        return ERR_RPC_RESPONSE_NEEDS_MEMORY;
    }
    if (bytes > *charged && !memory_fits(s, total, bytes, s->step.fetch == &s->steps.fetch)) {
        s->refused_bytes = bytes;
        return ERR_RPC_TOO_MANY_REQUESTS;
    }
    s->charged_bytes = total;
    *charged = bytes;
    return 0;
}

/* A sort learns its size gradually. Doubling keeps the number of its attempts small. */
uint64_t mvcc_memory_wanted(const struct mvcc_store *s)
{
    return u64_max(s->refused_bytes, u64_min(2 * s->refused_bytes, s->opts.request_memory_max / 2));
}

uint64_t mvcc_memory_available(const struct mvcc_store *s)
{
    uint64_t max = s->opts.request_memory_max;
    return s->charged_bytes < max ? max - s->charged_bytes : 0;
}

/* ---- fetches ---- */

bool mvcc_fetch_add(struct mvcc_store *s, struct mvcc_item item)
{
    struct mvcc_fetch *f = s->step.fetch;
    if (f->len > 0 && (f->len == FETCH_RECORDS_MAX || f->bytes + item.len > FETCH_BYTES_MAX)) {
        return false;
    }
    ARRAY_RESERVE(f->records, f->len, f->cap, 1);
    f->records[f->len++] = (struct fetch_record){.rev = {item.main, item.sub, false}};
    f->bytes += item.len;
    return true;
}

void mvcc_fetch_add_key(struct mvcc_store *s, struct slice key, int64_t rev)
{
    struct keystate state;
    if (keyindex_get(&s->index, key, rev, &state)) {
        (void)mvcc_fetch_add(s, item_of(&state));
    }
}

void mvcc_fetch_add_scan(struct mvcc_store *s, struct keyindex_iter *it, enum key_fields fields)
{
    struct keyview key;
    struct keystate state;
    for (int i = 0; i < FETCH_RECORDS_MAX && keyindex_iter_next_entry(it, &key); i++) {
        if (keyview_state_at(&key, it->at, &state) && key_needs_record(&key, &state, fields) &&
            !mvcc_fetch_add(s, item_of(&state))) {
            return;
        }
    }
}

int mvcc_fetch_run(struct mvcc_fetch *f, struct backend_view *view)
{
    assert_thread(THREAD_WORKER);
    ensure(f->len > 0);
    for (size_t i = 0; i < f->len; i++) {
        struct fetch_record *r = &f->records[i];
        struct backend_record record;
        int err = backend_view_record_get(view, r->rev, &record);
        if (err == 0) {
            r->len = record.value.len;
            r->data = memcpy(mem_alloc(r->len), record.value.data, r->len);
            backend_record_release(&record);
        } else if (i == 0) { /* a hint may be in the write buffer, or never be needed */
            return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
        }
    }
    return 0;
}

void mvcc_fetch_clear(struct mvcc_fetch *f)
{
    for (size_t i = 0; i < f->len; i++) {
        mem_free(f->records[i].data);
    }
    mem_free(f->records);
    *f = (struct mvcc_fetch){0};
}

/* ---- records ---- */

static int offline_record_get(struct mvcc_store *s, struct mvcc_item item,
                              struct backend_record *out)
{
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    size_t len = backend_rev_encode((struct backend_rev){item.main, item.sub, false}, key);
    int err = bolt_bucket_get(s->offline_records, 0, slice_make(key, len), &out->page);
    if (err != 0) {
        return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
    }
    out->value = out->page.value;
    return 0;
}

int mvcc_record_get(struct mvcc_store *s, struct mvcc_item item, struct backend_record *out)
{
    if (s->offline_records != NULL) {
        return offline_record_get(s, item, out);
    }
    struct mvcc_fetch *f = s->step.fetch;
    for (size_t i = 0; f != NULL && i < f->len; i++) {
        const struct fetch_record *r = &f->records[i];
        if (r->rev.main == item.main && r->rev.sub == item.sub && r->data != NULL) {
            *out = (struct backend_record){.value = slice_make(r->data, r->len)};
            return 0;
        }
    }
    int err =
        backend_record_get(s->opts.backend, (struct backend_rev){item.main, item.sub, false}, out);
    if (err == ERR_COLD && f != NULL) {
        mvcc_fetch_clear(f);
        ensure(mvcc_fetch_add(s, item));
    }
    return err == ERR_NOT_FOUND ? ERR_CORRUPT : err;
}

int mvcc_record_decode(struct mvcc_store *s, const struct keystate *state,
                       struct backend_record *out, struct wire_kv *out_kv)
{
    int err = mvcc_record_get(s, item_of(state), out);
    if (err != 0) {
        return err;
    }
    s->counts.work += WORK_RECORD + state->len / WORK_READ_BYTES;
    if (out->value.len != state->len || wire_kv_decode(out->value, out_kv) != 0) {
        backend_record_release(out);
        return ERR_CORRUPT;
    }
    return 0;
}
