/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the backup status: the findings that member reports produce, before and after encoding.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "backup/uploader/status.h"
#include "backup/uploader/uploader_election.h"
#include "base/err.h"

enum { MEMBERS = 3, DAY_S = 86400, NOW_S = 1766232000 };

static struct backup_report reports[MEMBERS];

/* Three healthy members, of which m2 uploads. */
static void make_healthy(void)
{
    static const char *const names[MEMBERS] = {"m1", "m2", "m3"};
    for (size_t i = 0; i < MEMBERS; i++) {
        reports[i] = (struct backup_report){
            .state = {.member_id = i + 1, .repo_id = 7, .is_eligible = true, .timeline = 1},
            .observed = {1, 9, NOW_S, 5000 + i, true},
            .name = slice_cstr(names[i]),
            .url = SLICE_LIT("file:///r"),
            .interval_ms = 4000};
    }
    reports[1].state.is_uploading = reports[1].state.has_point = true;
    reports[1].state.point_s = reports[1].base_s = NOW_S;
    reports[1].state.verification = (struct backup_verify_record){5, NOW_S, BACKUP_EQUAL};
}

static void describe(const struct backup_status *s, struct buf *out)
{
    for (size_t i = 0; i < s->count; i++) {
        const struct backup_finding *f = &s->findings[i];
        buf_printf(out, "%s %d\n", backup_causes[f->id].name,
                   f->member == NULL ? 0 : (int)f->member->state.member_id);
    }
}

/* Expects the same findings on the member and on a client that decodes its response. */
static void expect(const char *want, enum backup_severity severity)
{
    struct backup_report decoded[MEMBERS];
    struct backup_status s;
    struct buf wire = BUF_INIT, got = BUF_INIT;
    size_t count;
    int64_t revision;
    backup_status_evaluate(reports, MEMBERS, false, &s);
    describe(&s, &got);
    assert_string_equal(buf_cstr(&got), want);
    backup_status_encode(&s, &wire);
    assert_int_equal(backup_status_decode(buf_slice(&wire), decoded, MEMBERS, &count, &revision),
                     0);
    backup_status_evaluate(decoded, count, false, &s);
    buf_clear(&got);
    describe(&s, &got);
    assert_string_equal(buf_cstr(&got), want);
    assert_int_equal(s.severity, severity);
    buf_deinit(&wire);
    buf_deinit(&got);
    make_healthy();
}

static void uploader_problems_become_findings(void **state)
{
    (void)state;
    struct backup_member_state *w = &reports[1].state;
    make_healthy();
    expect("", BACKUP_OK);
    w->has_point = false;
    expect("no-recovery-point 2\n", BACKUP_WARNING);
    reports[1].base_s -= 3 * DAY_S;
    w->verification.outcome = BACKUP_DIFFERS;
    expect("verification-failed 2\nbase-old 2\n", BACKUP_CRITICAL);
    w->verification.time_s -= 4 * DAY_S;
    expect("verification-old 2\n", BACKUP_WARNING);
    w->is_uploading = false;
    expect("no-uploader 0\n", BACKUP_CRITICAL);
}

static void lag_set(uint64_t m1_ms, uint64_t m2_ms, uint64_t m3_ms)
{
    reports[0].observed.lag_ms = m1_ms;
    reports[1].observed.lag_ms = m2_ms;
    reports[2].observed.lag_ms = m3_ms;
}

static void the_lag_comes_from_the_other_members(void **state)
{
    (void)state;
    make_healthy();
    lag_set(12000, 99000, 99000);
    expect("", BACKUP_OK);
    lag_set(12001, 0, 99000);
    expect("log-late 1\n", BACKUP_WARNING);
    lag_set(400000, 0, 303000);
    expect("log-stopped 3\n", BACKUP_CRITICAL);
    lag_set(300001, 0, 400000);
    reports[0].interval_ms = 3600000;
    expect("", BACKUP_OK);
    /* Members without linearizable reads cannot judge, so the uploader's observation counts. */
    lag_set(99000, 0, 99000);
    reports[0].state.is_eligible = reports[2].state.is_eligible = false;
    expect("", BACKUP_OK);
    reports[2].observed.is_late = true;
    expect("log-late 3\n", BACKUP_WARNING);
    reports[1].state.timeline = 2;
    expect("log-late 2\n", BACKUP_WARNING);
    for (size_t i = 0; i < MEMBERS; i++) {
        reports[i].observed.is_confirmed = false;
    }
    expect("log-late 1\n", BACKUP_WARNING);
}

static void member_problems_become_findings(void **state)
{
    (void)state;
    struct backup_status s;
    make_healthy();
    reports[0].state.repo_id = 3;
    reports[0].state.is_uploading = true; /* into its own repository */
    expect("other-repository 1\n", BACKUP_CRITICAL);
    backup_report_add(&reports[0], BACKUP_CAUSE_NO_RESPONSE, SLICE_NULL);
    backup_report_add(&reports[2], BACKUP_CAUSE_NO_ACCESS, SLICE_LIT("denied"));
    expect("no-access 3\nno-response 1\n", BACKUP_WARNING);
    reports[1] = (struct backup_report){.state.member_id = 2};
    backup_report_add(&reports[1], BACKUP_CAUSE_STATUS_DENIED, SLICE_NULL);
    backup_status_evaluate(reports, MEMBERS, true, &s);
    assert_int_equal(s.findings[0].id, BACKUP_CAUSE_NO_UPLOADER);
    expect("status-denied 2\n", BACKUP_NOTE);
}

static void reports_of_other_versions_are_decoded(void **state)
{
    (void)state;
    struct buf b = BUF_INIT, text = BUF_INIT;
    struct backup_report r;
    make_healthy();
    backup_report_add(&reports[0], BACKUP_CAUSE_NO_ACCESS, SLICE_LIT("a\033[2Jb"));
    backup_finding_text(&(struct backup_finding){BACKUP_CAUSE_NO_ACCESS, &reports[0]}, &text);
    assert_string_equal(buf_cstr(&text), "m1: cannot use the backup repository: a [2Jb");
    buf_clear(&b);
    backup_report_encode(&reports[0], &b);
    ((char *)memmem(b.data, b.len, "no-access", 9))[8] =
        'X'; /* the problem's name is now "no-accesX" */
    assert_int_equal(backup_report_decode(buf_slice(&b), &r), 0);
    assert_true(r.problems == UINT64_C(1) << BACKUP_CAUSE_UNKNOWN);
    assert_int_equal(backup_report_decode(slice_make(b.data, b.len - 1), &r), ERR_MALFORMED);
    buf_deinit(&b);
    buf_deinit(&text);
}

/* A detail is cut at a byte limit, which can split a character. */
static void status_survives_invalid_utf8(void **state)
{
    (void)state;
    struct backup_status s;
    struct backup_report decoded[MEMBERS];
    struct buf wire = BUF_INIT;
    size_t count;
    int64_t revision;
    make_healthy();
    reports[0].url = SLICE_LIT("file:///\xff");
    backup_report_add(&reports[0], BACKUP_CAUSE_NO_ACCESS, SLICE_LIT("caf\xc3"));
    backup_status_evaluate(reports, MEMBERS, false, &s);
    backup_status_encode(&s, &wire);
    assert_int_equal(backup_status_decode(buf_slice(&wire), decoded, MEMBERS, &count, &revision),
                     0);
    assert_true(slice_equal(decoded[0].url, reports[0].url));
    assert_true(slice_equal_cstr(decoded[0].details[BACKUP_CAUSE_NO_ACCESS], "caf\xc3"));
    buf_deinit(&wire);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(status_survives_invalid_utf8),
        cmocka_unit_test(uploader_problems_become_findings),
        cmocka_unit_test(the_lag_comes_from_the_other_members),
        cmocka_unit_test(member_problems_become_findings),
        cmocka_unit_test(reports_of_other_versions_are_decoded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
