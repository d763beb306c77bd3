/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the golden Raft scripts: those of etcd-io/raft, and our own in test/data/raft.
 *
 * etcd's scripts are in the shared directory outside the repository, and are skipped if it is
 * absent. REWRITE=1 regenerates the expected output of our own scripts.
 */
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <stdio.h>
#include <unistd.h>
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

static void run_shared(const char *name, int expected, script_runner run)
{
    const char *shared = getenv("CAIRN_SHARED");
    char path[PATH_MAX]; /* on the stack, because skip() does not return */
    snprintf(path, sizeof(path), "%s/golden/raft/%s",
             shared != NULL ? shared : SOURCE_ROOT "/../shared", name);
    if (access(path, F_OK) != 0) {
        print_message("skipped: there are no Raft scripts in %s\n", path);
        skip();
    }
    assert_true(script_run_directory(path, expected, false, run));
}

static void test_etcd_quorum_scripts(void **state)
{
    (void)state;
    run_shared("quorum", 4, run_quorum);
}

static void test_etcd_confchange_scripts(void **state)
{
    (void)state;
    run_shared("confchange", 9, run_confchange);
}

static void test_etcd_interaction_scripts(void **state)
{
    (void)state;
    run_shared("interaction", 28, run_interaction);
}

static void test_own_scripts(void **state)
{
    (void)state;
    assert_true(script_run_directory(SOURCE_ROOT "/test/data/raft", 25, true, run_interaction));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_etcd_quorum_scripts),
        cmocka_unit_test(test_etcd_confchange_scripts),
        cmocka_unit_test(test_etcd_interaction_scripts),
        cmocka_unit_test(test_own_scripts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
