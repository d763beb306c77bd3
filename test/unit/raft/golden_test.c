/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the golden Raft scripts in test/data/raft. REWRITE=1 regenerates their expected output.
 *
 * With the directory of the Go module go.etcd.io/raft/v3 as its argument, it runs that module's
 * scripts instead. test/interop/raft_scripts_test.py downloads the module and passes it.
 */
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <stdio.h>
#include <cmocka.h>

#include "test/lib/raft_interaction.h"
#include "test/lib/raft_quorum_script.h"

static int run_interaction(const char *path, bool may_rewrite)
{
    struct interaction *env = interaction_create();
    int failures = script_run(path, may_rewrite, interaction_handle, env);
    interaction_destroy(env);
    return failures;
}

static int run_quorum(const char *path, bool may_rewrite)
{
    return script_run(path, may_rewrite, quorum_script_handle, NULL);
}

static int run_confchange(const char *path, bool may_rewrite)
{
    struct confchange_script s = {0};
    return script_run(path, may_rewrite, confchange_script_handle, &s);
}

static void run_etcd_scripts(const char *module, const char *name, int expected, script_runner run)
{
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/%s", module, name);
    assert_true(script_run_directory(path, expected, false, run));
}

static void test_etcd_quorum_scripts(void **state)
{
    run_etcd_scripts(*state, "quorum/testdata", 4, run_quorum);
}

static void test_etcd_confchange_scripts(void **state)
{
    run_etcd_scripts(*state, "confchange/testdata", 9, run_confchange);
}

static void test_etcd_interaction_scripts(void **state)
{
    run_etcd_scripts(*state, "testdata", 28, run_interaction);
}

static void test_own_scripts(void **state)
{
    (void)state;
    assert_true(script_run_directory(SOURCE_ROOT "/test/data/raft", 25, true, run_interaction));
}

int main(int argc, char **argv)
{
    if (argc > 1) {
        const struct CMUnitTest etcd_tests[] = {
            cmocka_unit_test_prestate(test_etcd_quorum_scripts, argv[1]),
            cmocka_unit_test_prestate(test_etcd_confchange_scripts, argv[1]),
            cmocka_unit_test_prestate(test_etcd_interaction_scripts, argv[1]),
        };
        return cmocka_run_group_tests(etcd_tests, NULL, NULL);
    }
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_own_scripts)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
