/* SPDX-License-Identifier: Apache-2.0
 *
 * Table-driven tests of restore plans and timeline selection.
 *
 * Notation for the objects in a repository:
 *   i100@50     a base backup of revision 100, made in second 50
 *   i100@50!    the same with a missing piece
 *   l120<90@60  a segment of the revisions (90, 120] that ends in second 60
 */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "backup/repository/timeline.h"
#include "backup/reader/restored_cluster.h"
#include "base/err.h"

static const struct backup_timeline timeline_name = {1, 7};

struct row {
    const char *objects; /* sorted by name */
    const char *target;
    /* "base: end>after ...: revision"; '-' marks a segment used only for its rows */
    const char *plan;
    const char *why; /* substring of the error */
};

static const struct row rows[] = {
    {"", "latest", NULL, "no complete base backup"},
    {"i100@50!", "latest", NULL, "no complete base backup"},
    {"i100@50", "latest", "100:: 100", NULL},
    {"i100@50 i200@90!", "latest", "100:: 100", NULL},
    {"i100@50 l120<90@60 l150<120@70", "latest", "100: 120>100 150>120: 150", NULL},
    {"i100@50 l100<90@49 l120<100@60", "latest", "100: 100- 120>100: 120", NULL},
    {"i100@50 l120<90@60 l150<120@70", "130", "100: 120>100 150>120: 130", NULL},
    {"i100@50 l120<90@60 l150<120@70", "120", "100: 120>100: 120", NULL},
    {"i100@50 l120<90@60 l150<120@70", "100", "100:: 100", NULL},
    {"i100@50 l120<90@60", "99", NULL,
     "first recovery point is revision 100 (1970-01-01T00:00:50Z)"},
    {"i100@50 l120<90@60", "121", NULL,
     "newest recovery point is revision 120 (1970-01-01T00:01:00Z)"},
    /* a gap: (120, 130) was compacted before it was uploaded */
    {"i100@50 i130@80 l120<90@60 l150<130@90", "latest", "130: 150>130: 150", NULL},
    {"i100@50 i130@80 l120<90@60 l150<130@90", "120", "100: 120>100: 120", NULL},
    {"i100@50 i130@80 l120<90@60 l150<130@90", "125", NULL,
     "gap from revision 121 to 130. The nearest recovery points are revision 120 "
     "(1970-01-01T00:01:00Z) and "
     "revision 130 (1970-01-01T00:01:20Z)"},
    {"i100@50 l120<90@60 l150<130@90", "latest", NULL,
     "gap from revision 121 to 130. The nearest recovery point is revision 120"},
    {"i100@50 i130@80! l120<90@60 l150<130@90", "latest", NULL, "gap from revision 121 to 130"},
    /* two uploaders at once */
    {"i100@50 l110<100@55 l115<112@58 l120<105@60", "latest", "100: 110>100 115- 120>110: 120",
     NULL},
    {"i100@50 l110<100@55 l115<105@58 l115<110@59", "latest", "100: 110>100 115>110 115-: 115",
     NULL},
    /* segments without writes may still change users */
    {"i100@50 l100<100@60 l100<100@70 l101<100@80", "latest", "100: 100- 100- 101>100: 101", NULL},
    /* invalid targets */
    {"i100@50", "yesterday", NULL, "not a valid recovery target"},
    {"i100@50", "2026-06-31T00:00:00Z", NULL, "not a valid recovery target"},
    {"i100@50", "2026-06-30T00:00:00", NULL, "not a valid recovery target"},
    /* relative times differ between machines */
    {"i100@50", "10m", NULL, "not a valid recovery target"},
    {"i100@50", "0", NULL, "not a valid recovery target"},
    {"i100@50", "", NULL, "not a valid recovery target"},
};

static void add_base(struct backup_list *l, const char *at)
{
    char name[BACKUP_NAME_BYTES];
    char *end;
    struct backup_base i = {.piece_count = 3, .random = 5};
    i.revision = strtoll(at + 1, &end, 10);
    i.time_s = strtoll(end + 1, &end, 10);
    uint32_t present = *end == '!' ? 2 : 3;
    for (i.piece = 1; i.piece <= present; i.piece++) {
        backup_base_name(&timeline_name, &i, name);
        assert_int_equal(backup_list_add(l, name, 10), 0);
    }
}

static void add_segment(struct backup_list *l, const char *at)
{
    char name[BACKUP_NAME_BYTES];
    char *end;
    struct backup_segment g = {0};
    g.to = strtoll(at + 1, &end, 10);
    g.from = strtoll(end + 1, &end, 10);
    g.time_s = strtoll(end + 1, &end, 10);
    backup_segment_name(&timeline_name, &g, name);
    assert_int_equal(backup_list_add(l, name, 10), 0);
}

static void list_make(struct backup_list *l, const char *objects)
{
    backup_list_init(l, timeline_name);
    for (const char *at = objects; at != NULL && *at != '\0';) {
        if (*at == 'i') {
            add_base(l, at);
        } else {
            add_segment(l, at);
        }
        at = strchr(at, ' ');
        at = at == NULL ? NULL : at + 1;
    }
    /* Malformed names and other timelines are ignored. */
    assert_int_equal(backup_list_add(l, "0001-0000000000000007/log/hello", 1), 0);
    assert_int_equal(backup_list_add(l,
                                     "0002-0000000000000007/log/0000000000000000002-"
                                     "0000000000000000001-20261219T224403Z-5be0a1c2.zst",
                                     1),
                     0);
}

static void plan_text(const struct backup_plan *p, struct buf *out)
{
    buf_printf(out, "%" PRId64 ":", p->base.revision);
    for (size_t i = 0; i < p->part_count; i++) {
        buf_printf(out, " %" PRId64, p->parts[i].name.to);
        if (p->parts[i].after == INT64_MAX) {
            buf_append_byte(out, '-');
        } else {
            buf_printf(out, ">%" PRId64, p->parts[i].after);
        }
    }
    buf_printf(out, ": %" PRId64, p->revision);
}

static void plans_match_the_table(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct row *r = &rows[i];
        struct backup_list l;
        struct backup_target t;
        struct backup_plan p;
        struct buf text = BUF_INIT;
        list_make(&l, r->objects);
        int err = backup_target_parse(r->target, &t, &text);
        if (err == 0) {
            err = backup_plan_make(&l, t, &p, &text);
        }
        if (err == 0) {
            plan_text(&p, &text);
            backup_plan_deinit(&p);
        }
        bool is_expected = r->plan != NULL ? err == 0 && strcmp(buf_cstr(&text), r->plan) == 0
                                           : err != 0 && strstr(buf_cstr(&text), r->why) != NULL;
        if (!is_expected) {
            fail_msg("row %zu, [%s] to %s: %s", i, r->objects, r->target, buf_cstr(&text));
        }
        buf_deinit(&text);
        backup_list_deinit(&l);
    }
}

static void times_are_parsed(void **state)
{
    (void)state;
    static const char *const texts[] = {"19700101T000105Z", "1970-01-01T00:01:05Z",
                                        "1970-01-01T01:01:05+01:00"};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        struct backup_target t;
        struct buf error = BUF_INIT;
        assert_int_equal(backup_target_parse(texts[i], &t, &error), 0);
        assert_true(t.kind == BACKUP_TO_TIME && t.at == 65);
    }
}

/* A timeline that began at `begin_s`, when its parent ended at revision 10 and `parent_end_s`. */
struct timeline {
    uint32_t parent;
    int64_t begin_s;
    int64_t parent_end_s;
    int64_t revision;
    int64_t end_s;
    bool is_same_cluster;
};

static void ends_make(const struct timeline timelines[3], struct backup_timeline_info ends[3])
{
    for (uint32_t i = 0; i < 3; i++) {
        const struct timeline *t = &timelines[i];
        ends[i] = (struct backup_timeline_info){.timeline = {i + 1, 7},
                                                .revision = t->revision,
                                                .time_s = t->end_s,
                                                .has_origin = true,
                                                .first_revision = t->revision,
                                                .first_time_s = t->begin_s};
        ends[i].origin = (struct backup_origin){.parent = {t->parent, 7},
                                                .revision = 8,
                                                .time_s = t->begin_s,
                                                .parent_end_revision = t->parent_end_s ? 10 : 0,
                                                .parent_end_s = t->parent_end_s,
                                                .is_same_cluster = t->is_same_cluster};
    }
}

static void timelines_are_ordered_by_ancestry(void **state)
{
    (void)state;
    enum { NONE = -1, AMBIGUOUS = -2 };
    static const struct {
        const char *what;
        struct timeline timelines[3];
        uint32_t wanted;
        int got;
    } cases[] = {
        {"empty", {{0}}, 0, NONE},
        {"one", {{0, 1, 0, 10, 100}}, 0, 0},
        {"restored", {{0, 1, 0, 10, 100}, {1, 200, 100, 20, 300}}, 0, 1},
        {"the parent's clock was ahead", {{0, 1, 0, 10, 7300}, {1, 200, 7300, 20, 300}}, 0, 1},
        {"unrelated, years apart",
         {{0, 1, 0, 10, 100}, {0, 99999999, 0, 20, 99999999}},
         0,
         AMBIGUOUS},
        {"unrelated, but named", {{0, 1, 0, 10, 100}, {0, 200, 0, 20, 300}}, 1, 0},
        {"a drill", {{0, 1, 0, 11, 9000}, {1, 200, 199, 20, 300}}, 0, AMBIGUOUS},
        {"a drill while the cluster is idle",
         {{0, 1, 0, 10, 210}, {1, 200, 199, 20, 300}},
         0,
         AMBIGUOUS},
        {"a drill whose clock is ahead",
         {{0, 1, 0, 11, 400}, {1, 7400, 199, 20, 7500}},
         0,
         AMBIGUOUS},
        {"a drill of version 0.2.0", {{0, 1, 0, 11, 9000}, {1, 200, 0, 20, 300}}, 0, AMBIGUOUS},
        {"a late upload", {{0, 1, 0, 11, 103}, {1, 200, 100, 20, 300}}, 0, 1},
        {"two uploaders", {{0, 1, 0, 15, 260}, {1, 200, 199, 20, 300, true}}, 0, 1},
        {"the old uploader is ahead",
         {{0, 1, 0, 25, 260}, {1, 200, 199, 20, 210, true}},
         0,
         AMBIGUOUS},
        {"restored again",
         {{0, 1, 0, 10, 100}, {1, 200, 100, 20, 300}, {1, 400, 100, 30, 500}},
         0,
         2},
        {"both restores run",
         {{0, 1, 0, 10, 100}, {1, 200, 100, 20, 450}, {1, 400, 100, 30, 500}},
         0,
         AMBIGUOUS},
        {"the child has no data", {{0, 1, 0, 10, 100}, {1, 200, 100, 0, 0}}, 0, 0},
        {"no such timeline", {{0, 1, 0, 10, 100}}, 4, NONE},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct backup_timeline_info ends[3];
        size_t at;
        struct buf error = BUF_INIT;
        ends_make(cases[i].timelines, ends);
        int err = backup_timeline_choose(ends, 3, cases[i].wanted, &at, &error);
        int got = err == ERR_NOT_FOUND ? NONE : err != 0 ? AMBIGUOUS : (int)at;
        if (got != cases[i].got || (err == 0) != (error.len == 0)) {
            fail_msg("%s: %d %s", cases[i].what, got, buf_cstr(&error));
        }
        buf_deinit(&error);
    }
}

static void earlier_targets_are_found_in_the_parent(void **state)
{
    (void)state;
    static const struct timeline timelines[3] = {{0, 1, 0, 10, 100}, {1, 200, 100, 20, 300}};
    static const struct {
        struct backup_target target;
        size_t got;
    } cases[] = {
        {{BACKUP_LATEST}, 1},
        {{BACKUP_TO_TIME, 100}, 0},
        {{BACKUP_TO_TIME, 250}, 1},
        {{BACKUP_TO_REVISION, 8}, 0},
        {{BACKUP_TO_REVISION, 20}, 1},
        {{BACKUP_TO_REVISION, 9}, 1}, /* both timelines used this number */
    };
    struct backup_timeline_info ends[3];
    struct buf error = BUF_INIT;
    size_t at;
    ends_make(timelines, ends);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        at = 1;
        assert_int_equal(backup_timeline_for_target(ends, 3, cases[i].target, &at, &error), 0);
        assert_int_equal(at, cases[i].got);
    }
    at = 1;
    assert_int_equal(backup_timeline_for_target(
                         ends, 3, (struct backup_target){BACKUP_TO_TIME, 150}, &at, &error),
                     ERR_NOT_FOUND);
    assert_non_null(strstr(buf_cstr(&error), "ends at revision 10"));
    buf_clear(&error);
    assert_int_equal(backup_timeline_for_target(
                         ends, 3, (struct backup_target){BACKUP_TO_REVISION, 11}, &at, &error),
                     ERR_NOT_FOUND);
    assert_non_null(strstr(buf_cstr(&error), "that revision is between two timelines"));
    assert_non_null(strstr(buf_cstr(&error), "ends at revision 10"));
    ends[1].first_time_s = 80; /* the child started with a slow clock */
    at = 1;
    assert_int_equal(backup_timeline_for_target(ends, 3, (struct backup_target){BACKUP_TO_TIME, 90},
                                                &at, &error),
                     ERR_INVALID);
    buf_deinit(&error);
}

static void a_wrong_clock_never_selects_an_abandoned_timeline(void **state)
{
    (void)state;
    enum { AMBIGUOUS = -1 };
    static const struct {
        const char *objects[3]; /* each timeline is the parent of the next */
        int64_t time_s;
        int got;
    } cases[] = {
        /* The clock was ahead during the restore. */
        {{"i1@10 i3@9000", "i20@9010 i22@200 l25<22@300"}, 250, AMBIGUOUS},
        {{"i1@10 i3@9000", "i20@9010 l22<20@200 l25<22@300"}, 250, AMBIGUOUS},
        {{"i1@10 i3@9000", "i20@9010 i22@200 l25<22@300"}, 50, 0},
        {{"i1@10 i3@100", "i20@9010 i22@200 l25<22@300"}, 250, 1},
        {{"i1@10 i3@9000", "i20@9010", "i30@9020 i32@200 l35<32@300"}, 250, AMBIGUOUS},
        /* It was behind. */
        {{"i1@9000 i3@9100", "i20@10 i22@9200"}, 9050, AMBIGUOUS},
        {{"i1@9000 i3@9100", "i20@10 i22@9200"}, 9200, 1},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct backup_timeline_info ends[3];
        struct buf error = BUF_INIT;
        size_t count = 0;
        ends_make((const struct timeline[3]){{0}, {1}, {2}}, ends);
        for (; count < 3 && cases[i].objects[count] != NULL; count++) {
            struct backup_list l;
            list_make(&l, cases[i].objects[count]);
            backup_timeline_set_bounds(&ends[count], &l);
            backup_list_deinit(&l);
        }
        const struct backup_target target = {BACKUP_TO_TIME, cases[i].time_s};
        size_t at = count - 1;
        int err = backup_timeline_for_target(ends, count, target, &at, &error);
        assert_int_equal(err != 0 ? AMBIGUOUS : (int)at, cases[i].got);
        assert_true(err == 0 || strstr(buf_cstr(&error), "--timeline") != NULL);
        buf_deinit(&error);
    }
}

static void revision_bump_exceeds_all_timelines(void **state)
{
    (void)state;
    assert_int_equal(backup_bump_revision(1), 2000000000);
    assert_int_equal(backup_bump_revision(999999999), 2000000000);
    assert_int_equal(backup_bump_revision(1000000000), 3000000000);
    assert_int_equal(backup_bump_revision(2000000017), 4000000000);
    /* The bump exceeds the highest revision of any timeline, whichever is restored, because clients
     * may have seen it. */
    static const struct backup_timeline_info ends[] = {
        {{1, 7}, 48, 1}, {{2, 8}, 2000000017, 2}, {{3, 9}, 12, 3}, {{4, 9}, 0, 0}};
    assert_int_equal(backup_bump_above_timelines(ends, ARRAY_LEN(ends)), 4000000000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(plans_match_the_table),
        cmocka_unit_test(times_are_parsed),
        cmocka_unit_test(timelines_are_ordered_by_ancestry),
        cmocka_unit_test(earlier_targets_are_found_in_the_parent),
        cmocka_unit_test(a_wrong_clock_never_selects_an_abandoned_timeline),
        cmocka_unit_test(revision_bump_exceeds_all_timelines),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
