/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the backup state that another member sends (/cairn/backup). A decoded state must
 * round-trip.
 */
#include "backup/uploader/status.h"
#include "backup/uploader/uploader_election.h"
#include "base/err.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Decodes the same bytes as a full report and as a response to a client. */
static void fuzz_status(struct slice in)
{
    struct backup_report reports[4];
    struct backup_status status;
    struct buf again = BUF_INIT;
    size_t count = 1;
    int64_t revision;
    if (backup_report_decode(in, &reports[0]) == 0 ||
        backup_status_decode(in, reports, ARRAY_LEN(reports), &count, &revision) == 0) {
        backup_status_evaluate(reports, count, true, &status);
        ensure(status.uploader != NULL || status.severity == BACKUP_CRITICAL);
        backup_status_encode(&status, &again);
    }
    buf_deinit(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct backup_report first, second;
    struct buf again = BUF_INIT;
    if (backup_report_decode(slice_make(data, size), &first) == 0) {
        backup_report_encode(&(struct backup_report){.state = first.state}, &again);
        int err = backup_report_decode(buf_slice(&again), &second);
        const struct backup_member_state states[2] = {first.state, second.state};
        ensure(err == 0 && states[1].member_id == states[0].member_id);
        ensure(states[1].revision == states[0].revision && states[1].lag_ms == states[0].lag_ms);
        size_t uploader = backup_elect_uploader(states, 2);
        ensure(uploader == 2 || (uploader == 0 && states[0].is_eligible));
    }
    buf_deinit(&again);
    fuzz_status(slice_make(data, size));
    return 0;
}
