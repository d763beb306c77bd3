/* SPDX-License-Identifier: Apache-2.0
 *
 * Put, delete and lease revocation.
 *
 * Each change updates the backend, the index, the lease, the watchers and the response. A failure
 * halfway would make members diverge. A write consists of write_begin, any number of changes and
 * write_end. Each change gets the next sub-revision of current_rev + 1, and write_end advances the
 * revision if there was a change. The response is encoded first, from the state that the change
 * replaces.
 *
 * A write that deletes many keys runs in steps across loop iterations. Its changes are stored at a
 * revision that readers cannot see yet, and the backend does not seal them until it ends.
 *
 * Invariants:
 * - I1: a record is in the backend before the index refers to it.
 * - I2: nothing fails after the first change of a write.
 * - I3: a write is suspended only if write_begin was given its deletes. All its events then have
 *   is_multistep set.
 */
#include "base/bytes.h"
#include "base/err.h"
#include "base/thread_role.h"
#include "base/limits.h"
#include "lease/lessor.h"
#include "mvcc/internal.h"
#include "schema/compat_version.h"

enum { FIELD_PREV_KV = 2, FIELD_DELETED = 2, FIELD_PREV_KVS = 3 };

static uint64_t op_count(const struct mvcc_store *s)
{
    return s->counts.ranges + s->counts.puts + s->counts.deletes;
}

void write_begin(struct mvcc_store *s, uint64_t deletes)
{
    assert_thread(THREAD_MAIN);
    s->ops_at_begin = op_count(s);
    ensure(s->txn_main == 0);
    s->txn_main = s->current_rev + 1;
    s->txn_sub = 0;
    if (deletes > s->opts.write_keys) {
        s->steps.is_active = true;
        s->steps.keys_left = s->opts.write_keys;
        backend_multistep_begin(s->opts.backend);
    }
}

int write_suspend(struct mvcc_store *s)
{
    ensure(s->steps.is_active);
    s->steps.is_suspended = true;
    s->steps.ops_at_suspend = op_count(s);
    return ERR_AGAIN;
}

void write_resume(struct mvcc_store *s)
{
    assert_thread(THREAD_MAIN);
    ensure(s->steps.is_suspended);
    s->steps.is_suspended = false;
    s->steps.keys_left = s->opts.write_keys;
    /* exclude reads that ran while it was suspended */
    s->ops_at_begin += op_count(s) - s->steps.ops_at_suspend;
}

static void steps_end(struct mvcc_store *s)
{
    struct write_steps *w = &s->steps;
    ensure(!w->is_suspended);
    ensure(!w->is_in_delete);
    w->is_active = false;
    w->op = 0;
    w->last_rev = s->current_rev;
    buf_deinit(&w->key);
    backend_multistep_end(s->opts.backend);
}

bool mvcc_write_is_suspended(const struct mvcc_store *s)
{
    return s->steps.is_suspended;
}

int64_t mvcc_last_multistep_rev(const struct mvcc_store *s)
{
    return s->steps.last_rev;
}

void write_end(struct mvcc_store *s)
{
    ensure(s->txn_main == s->current_rev + 1);
    ensure(s->revoking_lease == 0);
    if (s->txn_sub > 0) {
        s->current_rev = s->txn_main;
    }
    if (s->steps.is_active) {
        steps_end(s);
    }
    s->counts.txns += op_count(s) - s->ops_at_begin > 1;
    s->txn_main = 0;
    s->txn_sub = 0;
}

/* ---- single changes ---- */

static void change_end(struct mvcc_store *s, const struct mvcc_event *event)
{
    s->txn_sub++;
    s->counts.written.records++;
    s->counts.written.bytes += event->stored.len;
    if (s->opts.on_event != NULL) {
        s->opts.on_event(s->opts.on_event_arg, event);
    }
}

static bool is_live(const struct keyindex_pos *pos)
{
    return pos->is_found && keyview_is_live(&pos->view);
}

/* Sets the event's previous revision if the key is live. */
static void event_prev(struct mvcc_event *event, const struct keyindex_pos *pos)
{
    ensure(event->prev_rev.main == 0);
    if (is_live(pos)) {
        const struct keyrev *last = keyview_last(&pos->view);
        event->prev_rev = (struct backend_rev){last->main, keyrev_sub(last), false};
        event->prev_len = last->len;
    }
}

static void lease_move(struct mvcc_store *s, struct slice key, int64_t from, int64_t to)
{
    ensure(s->txn_main > 0);
    if (from == to && !s->has_missing_leases) {
        return;
    }
    if (from != 0 && from != s->revoking_lease) {
        lessor_detach(s->opts.lessor, from, key);
    }
    if (to != 0) {
        /* The lease exists, unless ignore_lease kept a missing one from the restore. */
        (void)lessor_attach(s->opts.lessor, to, key);
    }
}

void write_put_one(struct mvcc_store *s, struct keyindex_pos *pos, struct slice key,
                   struct slice value, int64_t lease)
{
    ensure(s->txn_main == s->current_rev + 1);
    const struct keyview *old = is_live(pos) ? &pos->view : NULL;
    struct wire_kv kv = {key,         old != NULL ? old->create_rev : s->txn_main,
                         s->txn_main, old != NULL ? old->version + 1 : 1,
                         value,       lease};
    size_t len = wire_kv_size(&kv);
    ensure(len <= INT32_MAX);
    ensure(s->txn_sub <= KEYHISTORY_SUB_MAX);
    struct mvcc_event event = {.rev = {s->txn_main, s->txn_sub, false},
                               .key = key,
                               .create_rev = kv.create_revision,
                               .version = kv.version,
                               .is_multistep = s->steps.is_active};
    uint8_t *stored = backend_record_add(s->opts.backend, event.rev, len);
    wire_kv_encode(&kv, stored);
    event.stored = slice_make(stored, len);
    event_prev(&event, pos);
    lease_move(s, key, old != NULL ? old->lease : 0, lease);
    keyindex_put(&s->index, pos, key, s->txn_main, s->txn_sub, (uint32_t)len, lease);
    change_end(s, &event);
}

void write_delete_one(struct mvcc_store *s, struct keyindex_pos *pos)
{
    ensure(s->txn_main == s->current_rev + 1);
    keyindex_to_history(&s->index, pos);
    struct wire_kv kv = {.key = pos->view.suffix};
    size_t len = wire_kv_size(&kv);
    ensure(s->txn_sub <= KEYHISTORY_SUB_MAX);
    struct mvcc_event event = {.rev = {s->txn_main, s->txn_sub, true},
                               .is_multistep = s->steps.is_active};
    uint8_t *stored = backend_record_add(s->opts.backend, event.rev, len);
    wire_kv_encode(&kv, stored);
    event.stored = slice_make(stored, len);
    /* Use the record's copy of the key, because the index may reallocate its own. */
    event.key = slice_make(stored + (len - kv.key.len), kv.key.len);
    event_prev(&event, pos);
    lease_move(s, event.key, pos->view.lease, 0);
    keyindex_tombstone(&s->index, pos, s->txn_main, s->txn_sub, (uint32_t)len);
    change_end(s, &event);
}

/* ---- put ---- */

static bool needs_old_value(const struct wire_put_req *req, bool has_waiter)
{
    return req->ignore_value || (req->prev_kv && has_waiter);
}

static int lease_check(const struct mvcc_store *s, const struct wire_put_req *req)
{
    bool is_missing = req->lease != 0 && !lessor_has(s->opts.lessor, req->lease);
    return is_missing ? ERR_RPC_LEASE_NOT_FOUND : 0;
}

static int key_check(const struct mvcc_store *s, const struct wire_put_req *req)
{
    struct keystate state;
    bool is_missing = (req->ignore_value || req->ignore_lease) &&
                      !keyindex_get(&s->index, req->key, KEYINDEX_NEWEST, &state);
    return is_missing ? ERR_RPC_KEY_NOT_FOUND : 0;
}

int write_put_check(const struct mvcc_store *s, const struct wire_put_req *req)
{
    int err = lease_check(s, req);
    return err != 0 ? err : key_check(s, req);
}

int write_txn_put_check(const struct mvcc_store *s, const struct wire_put_req *req)
{
    int err = s->opts.compat->rules->txn_key_before_lease ? key_check(s, req) : 0;
    return err != 0 ? err : write_put_check(s, req);
}

static size_t field_size(size_t len)
{
    return 1 + varint_len(len) + len;
}

size_t write_put_body_size(const struct mvcc_store *s, const struct wire_put_req *req)
{
    struct keystate state;
    if (!req->prev_kv || !keyindex_get(&s->index, req->key, KEYINDEX_NEWEST, &state)) {
        return 0;
    }
    return field_size(state.len);
}

int write_put_prefetch(const struct mvcc_store *s, const struct wire_put_req *req, bool has_waiter,
                       struct mvcc_values *v)
{
    struct keystate state;
    if (!needs_old_value(req, has_waiter) ||
        !keyindex_get(&s->index, req->key, KEYINDEX_NEWEST, &state)) {
        return 0;
    }
    return values_prefetch(v, state.main, state.sub);
}

static int body_check_limit(const struct buf *body, uint64_t more)
{
    return body->len + more > LIMIT_RESPONSE_BYTES ? ERR_RPC_RESPONSE_TOO_LARGE : 0;
}

/* Appends prev_kv if requested, and takes *value from the old record for ignore_value. */
static int put_use_old_value(const struct mvcc_store *s, const struct wire_put_req *req,
                             const struct keystate *state, const struct value_ref *ref,
                             struct buf *body, struct slice *value)
{
    ensure(state->version > 0);
    (void)s;
    if (ref->bytes.len != state->len) {
        return ERR_CORRUPT;
    }
    struct wire_kv old;
    if (wire_kv_decode(ref->bytes, &old) != 0) {
        return ERR_CORRUPT;
    }
    if (req->ignore_value) {
        *value = old.value;
    }
    if (req->prev_kv && body != NULL) {
        wire_append_message(body, FIELD_PREV_KV, ref->bytes);
    }
    return 0;
}

int write_put(struct mvcc_store *s, const struct wire_put_req *req, const struct mvcc_values *v,
              struct buf *body)
{
    struct keyindex_pos pos;
    ensure(s->txn_main > 0);
    keyindex_find(&s->index, req->key, &pos);
    bool exists = is_live(&pos);
    struct slice value = req->value;
    int64_t lease = req->ignore_lease ? (exists ? pos.view.lease : 0) : req->lease;
    int result = 0;
    struct value_ref ref = {.bytes = SLICE_NULL};
    if (exists && needs_old_value(req, body != NULL)) {
        struct keystate state;
        ensure(keyview_state_at(&pos.view, KEYINDEX_NEWEST, &state));
        int err = value_get(s, v, state.main, state.sub, &ref);
        if (err != 0) {
            return err;
        }
        if (req->prev_kv && body != NULL && body_check_limit(body, field_size(state.len)) != 0) {
            result = ERR_RPC_RESPONSE_TOO_LARGE;
            body = NULL;
        }
        err = put_use_old_value(s, req, &state, &ref, body, &value);
        if (err != 0) {
            value_release(&ref);
            return err;
        }
    }
    write_put_one(s, &pos, req->key, value, lease);
    s->counts.puts++;
    s->counts.ranges += req->prev_kv || req->ignore_value || req->ignore_lease;
    s->counts.put_bytes += req->key.len + value.len;
    value_release(&ref);
    return result;
}

int mvcc_prefetch_put(struct mvcc_store *s, const struct wire_put_req *req, bool has_waiter,
                      struct mvcc_values *v)
{
    assert_thread(THREAD_MAIN);
    values_begin(v);
    int err = write_put_prefetch(s, req, has_waiter, v);
    return err != 0 ? err : values_end(v);
}

int mvcc_apply_put(struct mvcc_store *s, const struct wire_put_req *req, struct mvcc_values *v,
                   struct buf *body)
{
    int err = write_put_check(s, req);
    if (err != 0) {
        return err;
    }
    write_begin(s, 0);
    err = write_put(s, req, v, body);
    write_end(s);
    return err;
}

/* ---- delete ---- */

struct keysum write_range_sum(const struct mvcc_store *s, const struct keyrange *r)
{
    if (!r->is_single) {
        return keyindex_sum(&s->index, r);
    }
    struct keystate state;
    if (!keyindex_get(&s->index, r->key, KEYINDEX_NEWEST, &state)) {
        return (struct keysum){0, 0};
    }
    return (struct keysum){1, field_size(state.len)};
}

uint64_t write_delete_body_size(struct keysum sum, bool prev_kv)
{
    uint64_t size = sum.count > 0 ? 1 + varint_len(sum.count) : 0;
    return size + (prev_kv ? sum.bytes : 0);
}

/* Moves to the first candidate key of a range. Returns false if there is none. */
static bool range_first(const struct mvcc_store *s, const struct keyrange *r,
                        struct keyindex_pos *pos)
{
    if (r->is_single) {
        keyindex_find(&s->index, r->key, pos);
        return is_live(pos);
    }
    return keyindex_seek(&s->index, r->key, pos);
}

static bool range_skip_deleted(const struct mvcc_store *s, const struct keyrange *r,
                               struct keyindex_pos *pos)
{
    while (pos->is_found && (r->is_open_end || keyview_compare(&pos->view, r->end) < 0)) {
        if (keyview_is_live(&pos->view)) {
            return true;
        }
        (void)keyindex_next(&s->index, pos);
    }
    return false;
}

typedef int (*range_fn)(struct mvcc_store *s, struct keyindex_pos *pos, void *arg);

static int range_each(struct mvcc_store *s, const struct keyrange *r, range_fn fn, void *arg)
{
    struct keyindex_pos pos;
    ensure(!r->is_single || !r->is_open_end);
    if (!range_first(s, r, &pos)) {
        return 0;
    }
    if (r->is_single) {
        return fn(s, &pos, arg);
    }
    int err = 0;
    while (err == 0 && range_skip_deleted(s, r, &pos)) {
        err = fn(s, &pos, arg);
        (void)keyindex_next(&s->index, &pos);
    }
    return err;
}

static int prefetch_one(struct mvcc_store *s, struct keyindex_pos *pos, void *arg)
{
    ensure(keyview_is_live(&pos->view));
    (void)s;
    const struct keyrev *last = keyview_last(&pos->view);
    return values_prefetch(arg, last->main, keyrev_sub(last));
}

int write_delete_prefetch(struct mvcc_store *s, const struct wire_delete_req *req, bool has_waiter,
                          struct mvcc_values *v)
{
    struct keyrange r = keyrange_make(req->key, req->range_end);
    if (!req->prev_kv || !has_waiter || write_range_sum(s, &r).bytes > LIMIT_RESPONSE_BYTES) {
        return 0;
    }
    return range_each(s, &r, prefetch_one, v);
}

struct prev_arg {
    const struct mvcc_values *v;
    struct buf *body;
};

static int append_prev_kv(struct mvcc_store *s, struct keyindex_pos *pos, void *arg)
{
    ensure(keyview_is_live(&pos->view));
    struct prev_arg *a = arg;
    const struct keyrev *last = keyview_last(&pos->view);
    struct value_ref ref;
    int err = value_get(s, a->v, last->main, keyrev_sub(last), &ref);
    if (err != 0) {
        return err;
    }
    if (ref.bytes.len != last->len) {
        err = ERR_CORRUPT;
    } else {
        wire_append_message(a->body, FIELD_PREV_KVS, ref.bytes);
    }
    value_release(&ref);
    return err;
}

static int tombstone_one(struct mvcc_store *s, struct keyindex_pos *pos, void *arg)
{
    struct write_steps *w = &s->steps;
    ensure(keyview_is_live(&pos->view));
    (void)arg;
    if (w->is_active && w->keys_left == 0) {
        buf_clear(&w->key);
        buf_append_slice(&w->key, keyview_key(&pos->view, &s->key_buf));
        return ERR_AGAIN;
    }
    w->keys_left -= w->is_active;
    write_delete_one(s, pos);
    return 0;
}

static int delete_encode_response(struct mvcc_store *s, const struct wire_delete_req *req,
                                  const struct keyrange *r, const struct mvcc_values *v,
                                  struct buf *body)
{
    if (body == NULL) {
        return 0;
    }
    struct keysum sum = write_range_sum(s, r);
    int err = body_check_limit(body, write_delete_body_size(sum, req->prev_kv));
    if (err != 0) {
        return err;
    }
    wire_append_u64(body, FIELD_DELETED, sum.count);
    struct prev_arg arg = {v, body};
    return req->prev_kv ? range_each(s, r, append_prev_kv, &arg) : 0;
}

int write_delete(struct mvcc_store *s, const struct wire_delete_req *req,
                 const struct mvcc_values *v, struct buf *body)
{
    struct keyrange r = keyrange_make(req->key, req->range_end);
    struct write_steps *w = &s->steps;
    ensure(s->txn_main > 0);
    if (w->is_in_delete) {
        r.key = buf_slice(&w->key);
    } else {
        w->delete_err = delete_encode_response(s, req, &r, v, body);
        if (w->delete_err != 0 && w->delete_err != ERR_RPC_RESPONSE_TOO_LARGE) {
            return w->delete_err;
        }
    }
    w->is_in_delete = range_each(s, &r, tombstone_one, NULL) == ERR_AGAIN;
    if (w->is_in_delete) {
        return ERR_AGAIN;
    }
    s->counts.deletes++;
    s->counts.ranges += req->prev_kv;
    return w->delete_err;
}

int mvcc_prefetch_delete(struct mvcc_store *s, const struct wire_delete_req *req, bool has_waiter,
                         struct mvcc_values *v)
{
    assert_thread(THREAD_MAIN);
    values_begin(v);
    int err = write_delete_prefetch(s, req, has_waiter, v);
    return err != 0 ? err : values_end(v);
}

int mvcc_apply_delete(struct mvcc_store *s, const struct wire_delete_req *req,
                      struct mvcc_values *v, struct buf *body)
{
    if (s->steps.is_suspended) {
        write_resume(s);
    } else {
        struct keyrange r = keyrange_make(req->key, req->range_end);
        write_begin(s, r.is_single ? 1 : keyindex_sum(&s->index, &r).count);
    }
    int err = write_delete(s, req, v, body);
    if (err == ERR_AGAIN) {
        return write_suspend(s);
    }
    write_end(s);
    return err;
}

int mvcc_apply_lease_revoke(struct mvcc_store *s, int64_t lease_id)
{
    struct lessor *l = s->opts.lessor;
    struct write_steps *w = &s->steps;
    if (!lessor_has(l, lease_id)) {
        return ERR_RPC_LEASE_NOT_FOUND;
    }
    size_t count = lessor_key_count(l, lease_id);
    if (w->is_suspended) {
        write_resume(s);
    } else {
        write_begin(s, count);
        ensure(s->revoking_lease == 0);
        s->revoking_lease = lease_id;
    }
    ensure(s->revoking_lease == lease_id);
    for (size_t i = w->op; i < count; i++) {
        struct keyrange r = keyrange_make(lessor_key_at(l, lease_id, i), SLICE_NULL);
        if (range_each(s, &r, tombstone_one, NULL) == ERR_AGAIN) {
            w->op = i;
            return write_suspend(s);
        }
        s->counts.deletes++;
    }
    s->revoking_lease = 0;
    write_end(s);
    return lessor_remove(l, lease_id);
}
