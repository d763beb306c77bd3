/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parser of the status that a restoring member serves to the others, and that of the
 * restore markers and the replacement record. All must round-trip.
 */
#include "backup/datadir/marker.h"
#include "backup/datadir/replacement.h"
#include "base/err.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void record_check(struct slice input)
{
    struct replacement_record record, again;
    struct buf text = BUF_INIT;
    if (replacement_decode(input, &record)) {
        replacement_encode(&record, &text);
        ensure(replacement_decode(buf_slice(&text), &again));
        ensure(memcmp(&record, &again, sizeof(record)) == 0);
    }
    buf_deinit(&text);
}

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
    struct machine_status status;
    struct machine_status again;
    struct restore_point point;
    (void)!restore_point_decode(slice_make(data, size), &point);
    record_check(slice_make(data, size));
    markers_check(slice_make(data, size));
    if (machine_status_decode(slice_make(data, size), &status) != 0) {
        return 0;
    }
    struct buf text = BUF_INIT;
    machine_status_encode(&status, &text);
    if (text.len <= MACHINE_STATUS_BYTES_MAX) {
        ensure(machine_status_decode(buf_slice(&text), &again) == 0);
        ensure(slice_equal(again.name, status.name));
        ensure(again.plan.cluster_id == status.plan.cluster_id);
    }
    buf_deinit(&text);
    return 0;
}
