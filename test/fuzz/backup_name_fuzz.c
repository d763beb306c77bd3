/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parsing of object names in a backup repository, and the restore plan built from them.
 * The first line is the recovery target, and each further line is a name.
 */
#include "backup/repository/restore_plan.h"
#include "base/err.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_plan(const struct backup_plan *p)
{
    int64_t at = p->base.revision;
    for (size_t i = 0; i < p->part_count; i++) {
        const struct backup_plan_segment *part = &p->parts[i];
        if (part->after != INT64_MAX) {
            ensure(part->after == at && part->name.from <= at && part->name.to > at);
            at = part->name.to;
        }
    }
    ensure(p->revision <= at && p->revision >= p->base.revision);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct backup_list l;
    struct backup_target target = {BACKUP_LATEST, 0};
    struct buf text = BUF_INIT;
    struct buf error = BUF_INIT;
    buf_append(&text, data, size);
    char *at = (char *)(uintptr_t)buf_cstr(&text);
    char *end = at == NULL ? NULL : strchr(at, '\n');
    backup_list_init(&l, (struct backup_timeline){1, 7});
    for (bool is_first = true; end != NULL; is_first = false) {
        *end = '\0';
        if (is_first) {
            (void)!backup_target_parse(at, &target, &error);
        } else {
            struct backup_timeline timeline;
            struct backup_verify_record result;
            (void)backup_verify_record_parse(at, &timeline, &result);
            (void)!backup_list_add(&l, at, 1);
        }
        at = end + 1;
        end = strchr(at, '\n');
    }
    if (target.kind == BACKUP_TO_TIME) {
        target.revision = (int64_t)size; /* stands for the result of the time marks */
    }
    struct backup_plan p;
    if (backup_plan_make(&l, target, &p, &error) == 0) {
        check_plan(&p);
        backup_plan_deinit(&p);
    }
    backup_list_deinit(&l);
    buf_deinit(&error);
    buf_deinit(&text);
    return 0;
}
