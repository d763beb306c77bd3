/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the golden scripts in test/data/mvcc, test/data/watch and test/data/lease. REWRITE=1
 * regenerates their expected output.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "test/lib/store_script.h"

static void test_mvcc_scripts(void **state)
{
    (void)state;
    assert_true(script_run_directory(SOURCE_ROOT "/test/data/mvcc", 5, true, store_script_run));
}

static void test_watch_scripts(void **state)
{
    (void)state;
    assert_true(script_run_directory(SOURCE_ROOT "/test/data/watch", 5, true, store_script_run));
}

static void test_lease_scripts(void **state)
{
    (void)state;
    assert_true(script_run_directory(SOURCE_ROOT "/test/data/lease", 5, true, store_script_run));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_mvcc_scripts),
        cmocka_unit_test(test_watch_scripts),
        cmocka_unit_test(test_lease_scripts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
