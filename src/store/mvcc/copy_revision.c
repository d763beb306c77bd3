/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes a revision of another cluster from its watch events (docs/internals/standby.md).
 *
 * The first pass checks that every event follows from the key's previous state, so a revision of a
 * different history changes nothing. The second pass makes the changes in event order, which
 * reproduces the source's records byte for byte. Both passes run in steps.
 */
#include "base/err.h"
#include "lease/lessor.h"
#include "mvcc/internal.h"
#include "wire/watch.h"

/* Decodes the event at *offset and moves *offset past it. Returns false if there is none. */
static bool event_next(struct slice events, size_t *offset, struct wire_event *out)
{
    struct wire_scan s;
    wire_scan_init(&s, slice_make(events.data + *offset, events.len - *offset));
    if (!wire_scan_next(&s) || s.field != WIRE_WATCH_EVENTS || s.type != WIRE_LEN) {
        return false;
    }
    *offset = (size_t)(s.p - events.data);
    return wire_event_decode(s.bytes, out) == 0;
}

/* ---- the first pass ---- */

/* Sets *out to the key's state before the event at `offset`, and records that event as its last.
 * The version is 0 if the key does not exist. */
static void state_before(struct mvcc_store *s, struct slice events, size_t offset, struct slice key,
                         struct keystate *out)
{
    struct map *last = &s->steps.last_events;
    uint64_t slot = map_key_of(key);
    if (!keyindex_get(&s->index, key, KEYINDEX_NEWEST, out)) {
        *out = (struct keystate){0};
    }
    for (const void *found; (found = map_get(last, slot)) != NULL; slot++) {
        struct wire_event e;
        size_t at = (uintptr_t)found - 1;
        ensure(event_next(events, &at, &e));
        if (slice_equal(e.kv.key, key)) {
            out->version = e.type == WIRE_EVENT_PUT ? e.kv.version : 0;
            out->create_rev = e.kv.create_revision;
            break;
        }
    }
    (void)map_put(last, slot, (void *)(uintptr_t)(offset + 1));
}

static bool event_fits(const struct wire_event *e, const struct keystate *before, int64_t revision)
{
    if (e->kv.key.len == 0 || e->kv.mod_revision != revision) {
        return false;
    }
    if (e->type == WIRE_EVENT_DELETE) {
        return before->version > 0;
    }
    return e->type == WIRE_EVENT_PUT && e->kv.version == before->version + 1 &&
           e->kv.create_revision == (before->version > 0 ? before->create_rev : revision);
}

static int events_check(struct mvcc_store *s, struct slice events)
{
    struct write_steps *w = &s->steps;
    while (w->op < events.len) {
        struct wire_event e;
        struct keystate before;
        size_t offset = w->op;
        if (step_is_spent(s)) {
            return ERR_AGAIN;
        }
        if (!event_next(events, &w->op, &e)) {
            return ERR_RPC_HISTORY_DIFFERS;
        }
        s->counts.work += WORK_LOOKUP;
        state_before(s, events, offset, e.kv.key, &before);
        if (!event_fits(&e, &before, s->txn_main)) {
            return ERR_RPC_HISTORY_DIFFERS;
        }
    }
    w->op = 0;
    w->is_checked = true;
    return 0;
}

/* ---- the second pass ---- */

/* The source's revocation of a lease arrives only as deletes, so a placeholder ends with its last
 * key. */
static void placeholder_release(struct lessor *l, int64_t id)
{
    struct lease_info info;
    if (id != 0 && lessor_key_count(l, id) == 0 && lessor_info(l, id, 0, &info) == 0 &&
        info.granted_ttl_s == MVCC_PLACEHOLDER_TTL_S) {
        ensure(lessor_remove(l, id) == 0);
    }
}

static void event_apply(struct mvcc_store *s, const struct wire_event *e, bool is_last,
                        uint64_t now_ms)
{
    struct lessor *l = s->opts.lessor;
    struct keyindex_pos pos;
    keyindex_find(&s->index, e->kv.key, &pos);
    int64_t old_lease = pos.is_found && keyview_is_live(&pos.view) ? pos.view.lease : 0;
    if (e->type == WIRE_EVENT_DELETE) {
        mvcc_write_delete_one(s, &pos);
        s->counts.deletes++;
    } else {
        int64_t ttl_s;
        if (e->kv.lease != 0 && !lessor_has(l, e->kv.lease)) {
            ensure(lessor_grant(l, e->kv.lease, MVCC_PLACEHOLDER_TTL_S, now_ms, &ttl_s) == 0);
        }
        mvcc_write_put_one(s, &pos, e->kv.key, e->kv.value, e->kv.lease);
        s->counts.puts++;
        s->counts.put_bytes += e->kv.key.len + e->kv.value.len;
    }
    s->counts.copied_writes += e->type != WIRE_EVENT_DELETE || old_lease == 0 ||
                               (is_last && lessor_key_count(l, old_lease) > 0);
    placeholder_release(l, old_lease);
}

static int events_apply(struct mvcc_store *s, struct slice events, uint64_t now_ms)
{
    struct write_steps *w = &s->steps;
    while (w->op < events.len) {
        struct wire_event e;
        if (step_is_spent(s)) {
            return ERR_AGAIN;
        }
        ensure(event_next(events, &w->op, &e));
        event_apply(s, &e, w->op == events.len, now_ms);
    }
    return 0;
}

int mvcc_apply_revision(struct mvcc_store *s, int64_t revision, struct slice events,
                        uint64_t now_ms)
{
    struct write_steps *w = &s->steps;
    if (revision != s->current_rev + 1 || events.len == 0) {
        return ERR_RPC_REVISION_NOT_NEXT;
    }
    if (mvcc_write_step_begin(s)) {
        mvcc_write_begin(s);
    }
    int err = w->is_checked ? 0 : events_check(s, events);
    if (err == 0) {
        err = events_apply(s, events, now_ms);
    }
    if (err != ERR_AGAIN) {
        map_deinit(&w->last_events);
        map_init(&w->last_events);
        w->is_checked = false;
    }
    return mvcc_write_step_end(s, err);
}
