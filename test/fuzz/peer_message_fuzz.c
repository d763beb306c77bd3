/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the raftpb.Message codec, which is used for pipeline bodies and snapshot headers.
 *
 * A decoded message must round-trip at every compatibility version, and must not refer to the input
 * once it owns its data.
 */
#include "peer/message.h"

static void ensure_equal(const struct raft_message *a, const struct raft_message *b)
{
    ensure(a->type == b->type && a->to == b->to && a->from == b->from && a->term == b->term);
    ensure(a->log_term == b->log_term && a->index == b->index && a->commit == b->commit);
    ensure(a->reject == b->reject && a->reject_hint == b->reject_hint);
    ensure(a->context.len == b->context.len && a->entry_count == b->entry_count);
    for (size_t i = 0; i < a->entry_count; i++) {
        const struct raft_entry *x = &a->entries[i], *y = &b->entries[i];
        ensure(x->term == y->term && x->index == y->index && x->type == y->type);
        ensure(slice_equal(x->data, y->data));
    }
    ensure((a->snapshot == NULL) == (b->snapshot == NULL));
}

static void round_trip(struct peer_decoded *d, enum compat_version version)
{
    struct buf out = BUF_INIT;
    struct peer_decoded again;
    struct peer_snapshot_part part = {.meta = &d->snapshot.meta, .v2_json = d->v2_json};
    peer_decoded_init(&again);
    peer_message_encode(&out, &d->m, d->m.snapshot != NULL ? &part : NULL, compat_rules(version));
    ensure(peer_message_decode(buf_slice(&out), &again) == 0);
    ensure_equal(&d->m, &again.m);
    ensure(again.m.snapshot == NULL || again.snapshot.meta.index == d->snapshot.meta.index);
    peer_decoded_deinit(&again);
    buf_deinit(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct peer_decoded d;
    struct buf in = BUF_INIT;
    buf_append(&in, data, size);
    peer_decoded_init(&d);
    if (peer_message_decode(buf_slice(&in), &d) == 0) {
        for (int version = COMPAT_3_5; version <= COMPAT_3_7; version++) {
            round_trip(&d, (enum compat_version)version);
        }
        ensure(peer_decoded_copy_data(&d, buf_slice(&in)) == 0);
        if (d.m.snapshot == NULL && in.len > 0) {
            memset(in.data, 0xee, in.len);
            round_trip(&d, COMPAT_3_6);
        }
    }
    peer_decoded_deinit(&d);
    buf_deinit(&in);
    return 0;
}
