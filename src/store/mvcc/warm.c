/* SPDX-License-Identifier: Apache-2.0
 *
 * mvcc/warm: the places of several keys in the index at once.
 *
 * Problem     Whoever looks one key up after the other waits for memory at each step of its way: its
 *             leaf, its entry there, its record, the name and the newest revision in that.
 * Design      All keys take each step together, so that what the next one needs is on its way while
 *             the others take theirs. A guess (keytree_guess): nothing depends on what is found.
 */
#include "base/lane.h"
#include "mvcc/store.h"

enum { REV_BYTES = 128 }; /* of a record, around its newest revision: there the next one goes */
enum {
    MOVED_BYTES = 256
}; /* behind an entry, which grows: the processor finds the rest by itself */

/* Where the entry of a key ends; NULL: there is none. */
static const uint8_t *entry_end(const struct keynode *n, struct slice key)
{
    const struct keyleaf *l = (const struct keyleaf *)(const void *)n;
    unsigned i = keyheads_bound(n->heads, n->count, keyhead_of(key, n->skip));
    return i < n->count ? keyleaf_end(l, i) : NULL;
}

void warm_index(const struct keyindex *x, const struct slice *keys, size_t count)
{
    const struct keynode *leaves[MVCC_WARM_MAX];
    const uint8_t *ends[MVCC_WARM_MAX];
    const struct keyrec *records[MVCC_WARM_MAX];
    ensure(count <= MVCC_WARM_MAX);
    keytree_guess(&x->tree, keys, count, leaves);
    for (size_t i = 0; i < count; i++) {
        ends[i] = entry_end(leaves[i], keys[i]);
        if (ends[i] != NULL) {
            bytes_fetch(ends[i] - PACKED_BITS, 1);
        }
    }
    for (size_t i = 0; i < count; i++) {
        records[i] = NULL;
        if (ends[i] != NULL && packed_is_record(ends[i])) {
            records[i] = keyleaf_record(ends[i]);
            bytes_fetch(records[i], 1);
        } else if (ends[i] != NULL) {
            bytes_fetch(ends[i], MOVED_BYTES);
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (records[i] != NULL) {
            bytes_fetch(keyrec_revs(records[i]) + records[i]->count - 1, REV_BYTES);
            bytes_fetch(keyrec_key(records[i]).data, 1);
        }
    }
}

void mvcc_warm(const struct mvcc_store *s, const struct slice *keys, size_t count)
{
    ensure_lane(LANE_LOOP);
    warm_index(&s->index, keys, count);
}
