/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parsers of a timeline's origin object and of the repository's identity object. A
 * parsed origin must round-trip.
 */
#include "backup/repository/timeline.h"
#include "base/err.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct backup_timeline_info all[2] = {{.timeline = {1, 7}},
                                          {.timeline = {2, 8}, .has_origin = true}};
    struct backup_origin again;
    struct buf text = BUF_INIT;
    uint64_t id;
    if (backup_origin_parse(slice_make(data, size), &all[1].origin) == 0) {
        backup_origin_write(&all[1].origin, &text);
        int err = backup_origin_parse(buf_slice(&text), &again);
        ensure(err == 0 && again.parent.number == all[1].origin.parent.number);
        ensure(again.member_id == all[1].origin.member_id);
        (void)backup_timeline_descends(all, 2, &all[1], &all[0]);
    }
    if (backup_about_parse(slice_make(data, size), &id) == 0) {
        ensure(id != 0);
    }
    buf_deinit(&text);
    return 0;
}
