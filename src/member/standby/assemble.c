/* SPDX-License-Identifier: Apache-2.0 */
#include "standby/assemble.h"

#include "base/err.h"
#include "base/hash.h"

uint64_t standby_assembler_digest(uint64_t digest, bool is_delete, const struct wire_kv *kv)
{
    const int64_t numbers[] = {(int64_t)kv->key.len, (int64_t)kv->value.len, kv->create_revision,
                               kv->version, kv->lease};
    digest = fnv1a64_update(digest ^ FNV1A64_EMPTY, numbers,
                            is_delete ? sizeof(numbers[0]) : sizeof(numbers));
    digest = fnv1a64_update(digest, kv->key.data, kv->key.len);
    return is_delete ? digest : fnv1a64_update(digest, kv->value.data, kv->value.len);
}

static int64_t next_rev(const struct assembler *a)
{
    return a->complete_rev == 0 ? a->overlap_rev : a->complete_rev + 1;
}

static int revision_end(struct assembler *a)
{
    a->complete_rev = next_rev(a);
    a->is_open = false;
    int err = 0;
    if (a->complete_rev != a->overlap_rev) {
        err = a->on_revision(a->arg, a->complete_rev, &a->body);
    } else if (a->on_overlap != NULL) {
        err = a->on_overlap(a->arg, a->digest);
    }
    buf_clear(&a->body);
    if (err == 0 && a->last.has_kv && a->on_last_event != NULL) {
        a->on_last_event(a->arg, &a->last);
    }
    return err;
}

static int event_add(struct assembler *a, struct slice encoded)
{
    struct wire_event e;
    if (wire_event_decode(encoded, &e) != 0 || !e.has_kv) {
        return ERR_MALFORMED;
    }
    /* Only the overlap may be without events: revision 1, or a compacted one. */
    bool may_end = a->is_open || a->complete_rev == 0;
    int err = may_end && e.kv.mod_revision > next_rev(a) ? revision_end(a) : 0;
    if (err != 0) {
        return err;
    }
    if (e.kv.mod_revision != next_rev(a)) {
        return ERR_RPC_REVISION_NOT_NEXT;
    }
    a->is_open = true;
    a->last = e;
    if (a->complete_rev == 0) {
        a->digest = standby_assembler_digest(a->is_last_only ? 0 : a->digest,
                                             e.type == WIRE_EVENT_DELETE, &e.kv);
        return 0;
    }
    if (a->body.len == 0) {
        wire_standby_encode(&a->body, &(struct wire_standby){.revision = e.kv.mod_revision});
    }
    if (a->body.len + encoded.len > a->bytes_max) {
        return ERR_TOO_LARGE;
    }
    wire_append_message(&a->body, WIRE_WATCH_EVENTS, encoded);
    if (e.kv.lease != 0 && a->on_lease != NULL) {
        a->on_lease(a->arg, &e.kv);
    }
    return 0;
}

int standby_assembler_add(struct assembler *a, struct slice response, bool is_fragment)
{
    struct wire_scan s;
    int err = 0;
    a->last.has_kv = false;
    for (wire_scan_init(&s, response); err == 0 && wire_scan_next(&s);) {
        if (s.field == WIRE_WATCH_EVENTS && s.type == WIRE_LEN) {
            err = event_add(a, s.bytes);
        }
    }
    if (err != 0) {
        return err;
    }
    if (s.err != 0) {
        return ERR_MALFORMED;
    }
    return a->last.has_kv && !is_fragment ? revision_end(a) : 0;
}

void standby_assembler_deinit(struct assembler *a)
{
    buf_deinit(&a->body);
}
