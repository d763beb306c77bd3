/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parser of the status that a restoring member serves to the others, and that of the
 * restore markers. Both must round-trip.
 */
#include "startup/barrier.h"
#include "backup/restore/marker.h"
#include "base/err.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void markers_check(struct slice input)
{
    struct restore_markers list, again;
    struct buf text = BUF_INIT;
    if (restore_markers_decode(input, &list) == 0) {
        restore_markers_encode(&list, &text);
        ensure(restore_markers_decode(buf_slice(&text), &again) == 0);
        ensure(memcmp(&list, &again, sizeof(list)) == 0);
    }
    buf_deinit(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct restore_barrier_status status;
    struct restore_barrier_status again;
    struct restore_point point;
    (void)!restore_point_decode(slice_make(data, size), &point);
    markers_check(slice_make(data, size));
    if (restore_barrier_status_decode(slice_make(data, size), &status) != 0) {
        return 0;
    }
    struct buf text = BUF_INIT;
    struct buf message = BUF_INIT;
    restore_barrier_status_encode(&status, &text);
    if (text.len <= BARRIER_STATUS_BYTES_MAX) {
        ensure(restore_barrier_status_decode(buf_slice(&text), &again) == 0);
        ensure(slice_equal(again.name, status.name));
        ensure(again.plan.cluster_id == status.plan.cluster_id);
        ensure(again.plan.revision == status.plan.revision);
    }
    const struct restore_barrier_peer other = {
        .name = "m2", .url = "http://m2", .state = BARRIER_PEER_WAITING, .plan = status.plan};
    const struct restore_barrier r = {.plan = {.cluster_id = 1}, .peers = &other, .count = 1};
    ensure(restore_barrier_evaluate(&r, &message) != BARRIER_REFUSE);
    buf_deinit(&text);
    buf_deinit(&message);
    return 0;
}
