/* SPDX-License-Identifier: Apache-2.0
 *
 * Put, delete and lease revocation.
 *
 * Each change updates the backend, the index, the lease, the watchers and the response. A failure
 * halfway would make members diverge. Each change gets the next sub-revision of current_rev + 1, and
 * the end of the write advances the revision if there was a change. The response is encoded first,
 * from the state that the change replaces.
 *
 * A write may be suspended between any two changes. They are stored at a revision that readers
 * cannot see yet, and the backend does not seal them until the write ends.
 *
 * Invariants:
 * - I1: a record is in the backend before the index refers to it.
 * - I2: no request is rejected after its first change.
 */
#include "base/bytes.h"
#include "base/err.h"
#include "lease/lessor.h"
#include "mvcc/internal.h"
#include "schema/compat_version.h"

enum { FIELD_PREV_KV = 2 };

static uint64_t op_count(const struct mvcc_store *s)
{
    return s->counts.ranges + s->counts.puts + s->counts.deletes;
}

bool mvcc_write_step_begin(struct mvcc_store *s)
{
    mvcc_step_begin(s, &s->steps.fetch, (uint64_t)s->opts.write_keys * WORK_CHANGE);
    if (!s->steps.is_multistep) {
        backend_entry_begin(s->opts.backend);
    }
    if (!s->steps.is_suspended) {
        return true;
    }
    s->steps.is_suspended = false;
    /* exclude reads that ran while it was suspended */
    s->ops_at_begin += op_count(s) - s->steps.ops_at_suspend;
    return false;
}

void mvcc_write_begin(struct mvcc_store *s)
{
    ensure(s->txn_main == 0);
    s->ops_at_begin = op_count(s);
    s->txn_main = s->current_rev + 1;
}

static void write_suspend(struct mvcc_store *s)
{
    s->steps.is_suspended = true;
    s->steps.ops_at_suspend = op_count(s);
    if (s->txn_sub > 0 && !s->steps.is_multistep) {
        s->steps.is_multistep = true;
        backend_multistep_begin(s->opts.backend);
    }
}

static void write_end(struct mvcc_store *s)
{
    ensure(s->txn_main == s->current_rev + 1);
    s->current_rev = store_index_rev(s);
    if (s->steps.is_multistep) {
        s->steps.is_multistep = false;
        s->steps.last_rev = s->current_rev;
        backend_multistep_end(s->opts.backend);
    }
    s->counts.txns += op_count(s) - s->ops_at_begin > 1;
    s->steps.op = 0;
    s->revoking_lease = 0;
    s->txn_main = 0;
    s->txn_sub = 0;
}

int mvcc_write_step_end(struct mvcc_store *s, int err)
{
    if (err != 0 && !err_is_rpc(err)) {
        write_suspend(s);
    } else if (s->txn_main != 0) {
        ensure(err == 0 || s->txn_sub == 0); /* I2 */
        write_end(s);
    }
    return mvcc_step_end(s, err);
}

struct mvcc_fetch *mvcc_write_fetch(struct mvcc_store *s)
{
    ensure(s->steps.is_suspended);
    return &s->steps.fetch;
}

bool mvcc_write_is_suspended(const struct mvcc_store *s)
{
    return s->steps.is_suspended;
}

bool mvcc_write_is_multistep(const struct mvcc_store *s)
{
    return s->steps.is_multistep;
}

int64_t mvcc_last_multistep_rev(const struct mvcc_store *s)
{
    return s->steps.last_rev;
}

/* ---- single changes ---- */

static void change_end(struct mvcc_store *s, const struct mvcc_event *event)
{
    s->txn_sub++;
    s->counts.work += WORK_CHANGE + event->stored.len / WORK_COPY_BYTES;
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

void mvcc_write_put_one(struct mvcc_store *s, struct keyindex_pos *pos, struct slice key,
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
                               .is_multistep = s->steps.is_multistep};
    uint8_t *stored = backend_record_add(s->opts.backend, event.rev, len);
    wire_kv_encode(&kv, stored);
    event.stored = slice_make(stored, len);
    event_prev(&event, pos);
    lease_move(s, key, old != NULL ? old->lease : 0, lease);
    keyindex_put(&s->index, pos, key, s->txn_main, s->txn_sub, (uint32_t)len, lease);
    change_end(s, &event);
}

void mvcc_write_delete_one(struct mvcc_store *s, struct keyindex_pos *pos)
{
    ensure(s->txn_main == s->current_rev + 1);
    keyindex_to_history(&s->index, pos);
    struct wire_kv kv = {.key = pos->view.suffix};
    size_t len = wire_kv_size(&kv);
    ensure(s->txn_sub <= KEYHISTORY_SUB_MAX);
    struct mvcc_event event = {.rev = {s->txn_main, s->txn_sub, true},
                               .is_multistep = s->steps.is_multistep};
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

bool mvcc_write_put_needs_record(const struct wire_put_req *req, const struct buf *body)
{
    return req->ignore_value || (req->prev_kv && body != NULL);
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

int mvcc_write_put_check(const struct mvcc_store *s, const struct wire_put_req *req)
{
    int err = lease_check(s, req);
    if (err != 0) {
        return err;
    }
    return key_check(s, req);
}

int mvcc_write_txn_put_check(const struct mvcc_store *s, const struct wire_put_req *req)
{
    int err = s->opts.compat->rules->txn_key_before_lease ? key_check(s, req) : 0;
    if (err != 0) {
        return err;
    }
    return mvcc_write_put_check(s, req);
}

int mvcc_write_put(struct mvcc_store *s, const struct wire_put_req *req, struct buf *body)
{
    struct keyindex_pos pos;
    keyindex_find(&s->index, req->key, &pos);
    bool exists = is_live(&pos);
    bool reads_record = exists && mvcc_write_put_needs_record(req, body);
    struct slice value = req->value;
    int64_t lease;
    if (req->ignore_lease) {
        lease = exists ? pos.view.lease : 0;
    } else {
        lease = req->lease;
    }
    struct backend_record record;
    if (reads_record) {
        struct keystate state;
        struct wire_kv old;
        ensure(keyview_state_at(&pos.view, KEYINDEX_NEWEST, &state));
        int err = mvcc_record_decode(s, &state, &record, &old);
        if (err != 0) {
            return err;
        }
        value = req->ignore_value ? old.value : value;
        if (req->prev_kv && body != NULL) {
            wire_append_message(body, FIELD_PREV_KV, record.value);
        }
    }
    mvcc_write_put_one(s, &pos, req->key, value, lease);
    s->counts.puts++;
    s->counts.ranges += req->prev_kv || req->ignore_value || req->ignore_lease;
    s->counts.put_bytes += req->key.len + value.len;
    if (reads_record) {
        backend_record_release(&record);
    }
    return 0;
}

int mvcc_apply_put(struct mvcc_store *s, const struct wire_put_req *req, struct buf *body)
{
    if (req->prev_kv) {
        return mvcc_txn_apply_put(s, req, body);
    }
    if (mvcc_write_step_begin(s)) {
        mvcc_write_begin(s);
    }
    int err = mvcc_write_put_check(s, req);
    if (err == 0) {
        err = mvcc_write_put(s, req, body);
    }
    return mvcc_write_step_end(s, err);
}

/* ---- delete ---- */

struct keysum mvcc_write_range_sum(const struct mvcc_store *s, const struct keyrange *r)
{
    if (!r->is_single) {
        return keyindex_sum(&s->index, r);
    }
    struct keystate state;
    if (!keyindex_get(&s->index, r->key, KEYINDEX_NEWEST, &state)) {
        return (struct keysum){0};
    }
    return keysum_of(r->key.len, state.len);
}

/* The count ends the scan, so deleting a range again does not visit its tombstones. */
int mvcc_write_delete(struct mvcc_store *s, struct slice from, uint64_t *left)
{
    struct buf *resume_key = &s->steps.key;
    struct keyindex_pos pos;
    if (*left == 0) {
        return 0;
    }
    ensure(keyindex_seek(&s->index, resume_key->len > 0 ? buf_slice(resume_key) : from, &pos));
    while (!step_is_spent(s)) {
        if (keyview_is_live(&pos.view)) {
            mvcc_write_delete_one(s, &pos);
            (*left)--;
        } else {
            s->counts.work += WORK_VISIT;
        }
        if (*left == 0) {
            buf_deinit(resume_key);
            return 0;
        }
        ensure(keyindex_next(&s->index, &pos));
    }
    keyview_copy_key(&pos.view, resume_key);
    return ERR_AGAIN;
}

static int lease_keys_delete(struct mvcc_store *s, int64_t lease_id)
{
    struct lessor *l = s->opts.lessor;
    ensure(s->revoking_lease == lease_id);
    for (size_t count = lessor_key_count(l, lease_id); s->steps.op < count; s->steps.op++) {
        struct keyindex_pos pos;
        if (step_is_spent(s)) {
            return ERR_AGAIN;
        }
        keyindex_find(&s->index, lessor_key_at(l, lease_id, s->steps.op), &pos);
        if (is_live(&pos)) {
            mvcc_write_delete_one(s, &pos);
        }
        s->counts.deletes++;
    }
    return 0;
}

int mvcc_apply_lease_revoke(struct mvcc_store *s, int64_t lease_id)
{
    if (!lessor_has(s->opts.lessor, lease_id)) {
        return ERR_RPC_LEASE_NOT_FOUND;
    }
    if (mvcc_write_step_begin(s)) {
        mvcc_write_begin(s);
        s->revoking_lease = lease_id;
    }
    int err = mvcc_write_step_end(s, lease_keys_delete(s, lease_id));
    if (err != 0) {
        return err;
    }
    return lessor_remove(s->opts.lessor, lease_id);
}
