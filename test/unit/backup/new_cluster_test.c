/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests that machines with the same inputs derive the same cluster ID.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "backup/datadir/new_cluster.h"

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
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_cluster_id_is_deterministic)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
