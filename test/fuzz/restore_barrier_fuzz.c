/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parser of the status that a restoring member serves to the others. A parsed status
 * must round-trip.
 */
#include "startup/barrier.h"
#include "base/err.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct restore_barrier_status status;
    struct restore_barrier_status again;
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
