/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests the paths in a data directory, which are part of the on-disk format.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "env/data_dir.h"
#include "env/env.h"

static void assert_path(char *path, const char *expected)
{
    assert_string_equal(path, expected);
    mem_free(path);
}

static void entries_keep_their_names(void **state)
{
    (void)state;
    assert_path(data_dir_path("d/", DATA_DIR_MEMBER), "d/member");
    assert_path(data_dir_path("d", DATA_DIR_SNAP), "d/member/snap");
    assert_path(data_dir_path("d", DATA_DIR_DB), "d/member/snap/db");
    assert_path(data_dir_path("d", DATA_DIR_DEFAULT_WAL), "d/member/wal");
    assert_path(data_dir_path("d", DATA_DIR_ORIGIN), "d/member/origin");
    assert_path(data_dir_path("d", DATA_DIR_QUOTA), "d/member/cairn/quota");
    assert_path(data_dir_path("d", DATA_DIR_RESYNC_MARKER), "d/member/cairn/repair-wanted");
    assert_path(data_dir_path("d", DATA_DIR_OLD_DB), "d/member/cairn/db.damaged");
    assert_path(data_dir_db_from_snap("d/member/snap"), "d/member/snap/db");
    assert_path(data_dir_cairn_from_snap("d/member/snap"), "d/member/cairn");
}

static void wal_dir_flag_overrides_the_default(void **state)
{
    (void)state;
    assert_path(data_dir_wal("d", NULL), "d/member/wal");
    assert_path(data_dir_wal("d", ""), "d/member/wal");
    assert_path(data_dir_wal("d", "/w"), "/w");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(entries_keep_their_names),
        cmocka_unit_test(wal_dir_flag_overrides_the_default),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
