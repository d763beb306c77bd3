/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of downgrade target validation, and of the compatibility version that a joining member
 * selects.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "membership/version.h"

static struct semver v(const char *text)
{
    struct semver out = {0};
    if (text[0] != '\0') {
        assert_int_equal(semver_parse(slice_cstr(text), &out), 0);
    }
    return out;
}

static void assert_version(struct semver got, const char *want)
{
    char text[SEMVER_TEXT_MAX] = "";
    if (!semver_is_none(got)) {
        semver_format(got, text);
    }
    assert_string_equal(text, want);
}

/* Each row is "server version/cluster version", or "" for a member that did not respond. */
static size_t parse_responses(const char *const *rows, struct member_version_info *out)
{
    size_t n = 0;
    for (; rows[n] != NULL; n++) {
        out[n] = (struct member_version_info){.id = n + 1, .is_known = rows[n][0] != '\0'};
        const char *slash = strchr(rows[n], '/');
        if (slash != NULL) {
            memcpy(out[n].versions.server, rows[n], (size_t)(slash - rows[n]));
            memcpy(out[n].versions.cluster, slash + 1, strlen(slash + 1));
        }
    }
    return n;
}

static void downgrade_target_is_validated(void **state)
{
    (void)state;
    static const char *const good[] = {"3.6", "3.6.0", "3.6.14", "3.6.0-rc.1"};
    static const char *const bad[] = {"", "3", "v3.6", "3.6.", "3.x", "3.6.0.0", "abc", " 3.6"};
    struct semver got;
    for (size_t i = 0; i < ARRAY_LEN(good); i++) {
        assert_int_equal(version_target_parse(slice_cstr(good[i]), &got), 0);
        assert_version(got, "3.6.0");
    }
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_int_equal(version_target_parse(slice_cstr(bad[i]), &got), ERR_RPC_DOWNGRADE_FORMAT);
    }
    struct schema_downgrade job = {0};
    assert_int_equal(version_downgrade_check(v("3.7.0"), v("3.6.0"), &job), 0);
    assert_int_equal(version_downgrade_check(v("3.7.0"), v("3.7.0"), &job),
                     ERR_RPC_DOWNGRADE_INVALID);
    assert_int_equal(version_downgrade_check(v("3.7.0"), v("3.5.0"), &job),
                     ERR_RPC_DOWNGRADE_INVALID);
    assert_int_equal(version_downgrade_check(v("3.0.0"), v("2.9.0"), &job),
                     ERR_RPC_DOWNGRADE_INVALID);
    /* etcd 3.5 allows 3.4; Cairn does not */
    assert_int_equal(version_downgrade_check(v("3.5.0"), v("3.4.0"), &job),
                     ERR_RPC_DOWNGRADE_INVALID);
    job.enabled = true;
    assert_int_equal(version_downgrade_check(v("3.7.0"), v("3.6.0"), &job),
                     ERR_RPC_DOWNGRADE_IN_PROGRESS);
    assert_int_equal(version_downgrade_check(v("3.6.0"), v("3.6.0"), &job),
                     ERR_RPC_DOWNGRADE_INVALID); /* checked first, as in etcd */
}

static void join_selects_compat_version(void **state)
{
    (void)state;
    static const struct {
        const char *rows[4];
        int err;
        enum compat_version want;
    } cases[] = {
        {{"3.6.14/3.6.0", "3.6.14/3.6.0", NULL}, 0, COMPAT_3_6},
        {{"3.6.14/3.5.0", "3.5.33/3.5.0", NULL}, 0, COMPAT_3_5},
        {{"3.7.1/3.7.0", "", NULL}, 0, COMPAT_3_7},
        /* undecided: use the future version */
        {{"3.6.14/3.0.0", "3.5.33/3.0.0", NULL}, 0, COMPAT_3_5},
        {{"3.5.30/3.0.0", "3.7.1/3.0.0", NULL}, 0, COMPAT_3_5},
        {{"x/3.0.0", NULL}, 0, COMPAT_3_5},
        {{"3.6.14/not_decided", "3.6.14/3.6.0", NULL}, 0, COMPAT_3_6},
        {{"3.4.30/3.4.0", NULL}, 0, COMPAT_3_5},
        {{"3.8.0/3.8.0", NULL}, ERR_VERSION, 0},
        {{"2.3.8/2.3.0", NULL}, ERR_VERSION, 0},
        {{"", "", NULL}, ERR_VERSION, 0},
        {{"3.6.14/not_decided", NULL}, ERR_VERSION, 0},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct member_version_info a[4];
        struct semver got = {0};
        size_t n = parse_responses(cases[i].rows, a);
        assert_int_equal(version_of_joined_cluster(a, n, &got), cases[i].err);
        assert_int_equal(cases[i].err == 0 ? compat_lowest(got) : 0, cases[i].want);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(downgrade_target_is_validated),
        cmocka_unit_test(join_selects_compat_version),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
