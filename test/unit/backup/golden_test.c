/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the golden scripts of restore planning in test/data/restore_plan. REWRITE=1 regenerates
 * their expected output. test/data/README.md lists the commands.
 */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>

#include "backup/repository/restore_plan.h"
#include "test/lib/script.h"

enum { OBJECTS_MAX = 64, PIECES = 2 };

static const struct backup_timeline timeline = {1, 7};
static const int64_t midnight_s = 1767225600; /* 2026-01-01T00:00:00Z */

struct repository {
    char names[OBJECTS_MAX][BACKUP_NAME_BYTES];
    size_t count;
    int64_t rejected_rev; /* of a base backup that failed verification; 0 = none */
};

/* Parses HH:MM into Unix seconds. */
static int64_t parse_time(const struct script_cmd *cmd, const char *text)
{
    if (text == NULL || strlen(text) != 5 || text[2] != ':') {
        script_fail(cmd, "expected at=HH:MM");
    }
    return midnight_s + 3600 * strtoll(text, NULL, 10) + 60 * script_number(cmd, text + 3);
}

static char *name_add(struct repository *r)
{
    ensure(r->count < OBJECTS_MAX);
    return r->names[r->count++];
}

static void add_base(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct repository *r = arg;
    struct backup_base base = {.revision = script_number(cmd, cmd->args[0].key),
                               .time_s = parse_time(cmd, script_value(cmd, "at")),
                               .piece_count = PIECES};
    (void)out;
    for (base.piece = script_has(cmd, "incomplete") ? 2 : 1; base.piece <= PIECES; base.piece++) {
        backup_base_name(&timeline, &base, name_add(r));
    }
    if (script_has(cmd, "corrupt")) {
        r->rejected_rev = base.revision;
    }
}

static void add_segment(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    struct backup_segment segment = {.from = script_number(cmd, cmd->args[0].key) - 1,
                                     .to = script_number(cmd, cmd->args[1].key),
                                     .time_s = parse_time(cmd, script_value(cmd, "at"))};
    struct backup_timeline other = {timeline.number + 1, timeline.cluster_id};
    (void)out;
    backup_segment_name(script_has(cmd, "other-timeline") ? &other : &timeline, &segment,
                        name_add(arg));
}

static int name_compare(const void *a, const void *b)
{
    return strcmp(a, b);
}

/* Replaces the contents of the repository with the objects in the input. */
static void cmd_repository(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    static const struct script_command objects[] = {
        {"base", 1, "at incomplete corrupt", add_base},
        {"segment", 2, "at other-timeline", add_segment},
        {0},
    };
    struct repository *r = arg;
    char *text = strdup(cmd->input);
    char *rest = text;
    *r = (struct repository){0};
    for (char *line = strsep(&rest, "\n"); line != NULL; line = strsep(&rest, "\n")) {
        struct script_cmd object;
        script_parse(cmd, line, &object);
        script_dispatch(objects, r, &object, out);
    }
    free(text);
    qsort(r->names, r->count, sizeof(r->names[0]), name_compare);
}

static void print_plan(struct buf *out, const struct backup_plan *plan)
{
    buf_printf(out, "base %" PRId64 "\n", plan->base.revision);
    for (size_t i = 0; i < plan->part_count; i++) {
        const struct backup_plan_segment *part = &plan->parts[i];
        int64_t last = part->name.to < plan->revision ? part->name.to : plan->revision;
        buf_printf(out, "segment %" PRId64 " %" PRId64 ": ", part->name.from + 1, part->name.to);
        if (part->after >= last) {
            buf_append_cstr(out, "read, but apply no revisions\n");
        } else {
            buf_printf(out, "apply %" PRId64 " to %" PRId64 "\n", part->after + 1, last);
        }
    }
    buf_printf(out, "result: revision %" PRId64 "\n", plan->revision);
}

static void cmd_plan(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    const struct repository *r = arg;
    struct backup_list list;
    struct backup_target target;
    struct backup_plan plan;
    struct buf error = BUF_INIT;
    backup_list_init(&list, timeline);
    for (size_t i = 0; i < r->count; i++) {
        ensure(backup_list_add(&list, r->names[i], 1) == 0);
    }
    for (size_t i = 0; i < list.base_count; i++) {
        list.bases[i].is_rejected = list.bases[i].name.revision == r->rejected_rev;
    }
    int err = backup_target_parse(cmd->args[0].key, &target, &error);
    if (err == 0 && target.kind == BACKUP_TO_TIME) {
        target.revision = script_number(cmd, script_value(cmd, "revision"));
    }
    if (err == 0 && backup_plan_make(&list, target, &plan, &error) == 0) {
        print_plan(out, &plan);
        backup_plan_deinit(&plan);
    } else {
        buf_printf(out, "error: %s\n", buf_cstr(&error));
    }
    buf_deinit(&error);
    backup_list_deinit(&list);
}

static void handle(void *arg, const struct script_cmd *cmd, struct buf *out)
{
    static const struct script_command commands[] = {
        {"repository", 0, "", cmd_repository},
        {"plan", 1, "revision", cmd_plan},
        {0},
    };
    script_dispatch(commands, arg, cmd, out);
}

static int run_script(const char *path, bool may_rewrite)
{
    struct repository r = {0};
    return script_run(path, may_rewrite, handle, &r);
}

static void test_restore_plan_scripts(void **state)
{
    (void)state;
    assert_true(script_run_directory(SOURCE_ROOT "/test/data/restore_plan", 5, true, run_script));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_restore_plan_scripts)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
