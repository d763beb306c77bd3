/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of how a restore determines the members of the new cluster, and that machines with the same
 * inputs derive the same cluster ID.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "backup/restore/new_cluster.h"

struct row {
    const char *in_backup;  /* members recorded in the backup */
    const char *configured; /* ETCD_INITIAL_CLUSTER */
    const char *without;
    const char *members; /* expected members; NULL if rejected */
    const char *error;
};

static const struct row rows[] = {
    {"m2=http://b:1,m1=http://a:1", "", "", "m1=http://a:1,m2=http://b:1", NULL},
    {"m1=http://a:1,m1=http://a:2", "", "", "m1=http://a:1,m1=http://a:2", NULL},
    /* The members have moved to new addresses. */
    {"m1=http://a:1,m2=http://b:1", "m2=http://d:1,m1=http://c:1", "",
     "m1=http://c:1,m2=http://d:1", NULL},
    /* The flags date from the first start, and the cluster has grown since. */
    {"m1=http://a:1,m2=http://b:1", "m1=http://c:1", "", "m1=http://a:1,m2=http://b:1", NULL},
    {"m1=http://a:1,m2=http://b:1", "m1=http://c:1,m9=http://b:1", "",
     "m1=http://a:1,m2=http://b:1", NULL},
    {"m1=http://a:1,m2=http://b:1", "rubbish", "", "m1=http://a:1,m2=http://b:1", NULL},
    {"m1=http://a:1,m2=http://b:1,m3=http://c:1", "", "m3,m2", "m1=http://a:1", NULL},
    {"m1=http://a:1,m2=http://b:1", "", "m3", NULL, "no member is named \"m3\""},
};

static void test_member_list_is_resolved(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct row *row = &rows[i];
        struct buf members = BUF_INIT;
        struct buf error = BUF_INIT;
        buf_append_cstr(&members, row->in_backup);
        int err = restore_members_resolve(&members, row->configured, row->without, &error);
        if (row->members == NULL) {
            assert_int_not_equal(err, 0);
            assert_non_null(strstr(buf_cstr(&error), row->error));
        } else {
            assert_int_equal(err, 0);
            assert_string_equal(buf_cstr(&members), row->members);
        }
        buf_deinit(&members);
        buf_deinit(&error);
    }
}

static uint64_t id_of(const char *members, const char *point, const char *name)
{
    struct restore_new_cluster s;
    struct buf error = BUF_INIT;
    assert_int_equal(restore_new_cluster_init(slice_cstr(members), point, name, &s, &error), 0);
    uint64_t id = s.cluster_id;
    restore_new_cluster_deinit(&s);
    buf_deinit(&error);
    return id;
}

static void test_cluster_id_is_deterministic(void **state)
{
    (void)state;
    static const char both[] = "m1=http://a:1,m2=http://b:1";
    struct restore_new_cluster s;
    struct buf error = BUF_INIT;
    uint64_t id = id_of(both, "life 100", "m1");
    assert_true(id != 0 && id == id_of(both, "life 100", "m2"));
    assert_true(id != id_of(both, "life 101", "m2"));
    assert_true(id != id_of("m1=http://a:1", "life 100", "m1"));
    assert_int_not_equal(restore_new_cluster_init(slice_cstr(both), "life 100", "m3", &s, &error),
                         0);
    assert_non_null(strstr(buf_cstr(&error), "no member is named m3"));
    buf_deinit(&error);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_member_list_is_resolved),
                                       cmocka_unit_test(test_cluster_id_is_deterministic)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
