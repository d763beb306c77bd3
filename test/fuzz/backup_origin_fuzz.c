/* SPDX-License-Identifier: Apache-2.0
 *
 * Where a life comes from, and which place a store is, as somebody has written it.  What is taken
 * comes back the same.
 * Deps: backup_dep.
 */
#include "backup/timeline_origin.h"
#include "base/err.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct backup_lineage all[2] = {{.timeline = {1, 7}}, {.timeline = {2, 8}}};
    struct backup_origin again;
    struct buf text = BUF_INIT;
    uint64_t id;
    if (backup_origin_parse(slice_make(data, size), &all[1].origin) == 0) {
        backup_origin_write(&all[1].origin, &text);
        int err = backup_origin_parse(buf_slice(&text), &again);
        ensure(err == 0 && again.parent.number == all[1].origin.parent.number);
        ensure(again.member_id == all[1].origin.member_id);
        (void)backup_lineage_descends(all, 2, all[1].timeline, all[0].timeline);
    }
    if (backup_about_parse(slice_make(data, size), &id) == 0) {
        ensure(id != 0);
    }
    buf_deinit(&text);
    return 0;
}
