/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of cgroup memory limit detection (os/cgroup) against replicas of /proc and /sys from hosts
 * and containers.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

#include "os/cgroup.h"
#include "os/os.h"

#define V2_MOUNT "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
#define V1_MOUNTS(root)                                                                            \
    "37 36 0:33 " root " /cg/cpu rw - cgroup cgroup rw,cpu\n"                                      \
    "40 36 0:36 " root " /cg/memory rw - cgroup cgroup rw,memory\n"                                \
    "46 36 0:42 / /cg/unified rw - cgroup2 cgroup2 rw\n"
#define V1_UNLIMITED "9223372036854771712\n"

static const struct layout {
    const char *name, *cgroup, *mountinfo;
    const char *files[5][2];
    uint64_t limit, available;
} layouts[] = {
    {"no cgroups", "", "", {{NULL}}, UINT64_MAX, UINT64_MAX},
    {"v2 without a limit",
     "0::/a\n",
     V2_MOUNT,
     {{"sys/fs/cgroup/a/memory.max", "max\n"}},
     UINT64_MAX,
     UINT64_MAX},
    {"v2, limit on the slice",
     "0::/a.slice/b.service\n",
     V2_MOUNT,
     {{"sys/fs/cgroup/a.slice/b.service/memory.max", "max\n"},
      {"sys/fs/cgroup/a.slice/memory.max", "1000\n"},
      {"sys/fs/cgroup/a.slice/memory.current", "700\n"},
      {"sys/fs/cgroup/a.slice/memory.stat", "anon 1\ninactive_file 100\n"}},
     1000,
     400},
    {"v2, siblings fill the parent",
     "0::/a/b\n",
     V2_MOUNT,
     {{"sys/fs/cgroup/a/b/memory.max", "500\n"},
      {"sys/fs/cgroup/a/memory.max", "1000\n"},
      {"sys/fs/cgroup/a/memory.current", "990\n"}},
     500,
     10},
    {"v2 in a cgroup namespace",
     "0::/\n",
     V2_MOUNT,
     {{"sys/fs/cgroup/memory.max", "800\n"}},
     800,
     800},
    {"v1 next to an empty v2, limit on the parent",
     "4:memory:/a/b\n1:cpu:/c\n0::/\n",
     V1_MOUNTS("/"),
     {{"cg/memory/a/b/memory.limit_in_bytes", V1_UNLIMITED},
      {"cg/memory/a/memory.limit_in_bytes", "1000\n"},
      {"cg/memory/a/memory.usage_in_bytes", "700\n"},
      {"cg/memory/a/memory.stat", "cache 1\ninactive_file 5\ntotal_inactive_file 100\n"},
      {"cg/memory/c/memory.limit_in_bytes", "1\n"}},
     1000,
     400},
    {"v1 container that mounts only its own group",
     "4:memory:/docker/x\n",
     V1_MOUNTS("/docker/x"),
     {{"cg/memory/memory.limit_in_bytes", "600\n"}},
     600,
     600},
    {"v1 container that cannot see the pod's limit",
     "4:memory:/pod/x\n",
     V1_MOUNTS("/pod/x"),
     {{"cg/memory/memory.limit_in_bytes", V1_UNLIMITED},
      {"cg/memory/memory.stat", "cache 1\nhierarchical_memory_limit 300\n"}},
     300,
     300},
};

static void write_file(struct env *env, const char *root, const char *name, const char *text)
{
    char *path = env_path_join(root, name);
    char *dir = env_path_dir(path);
    assert_int_equal(env_mkdir_all(env->disk, dir, 0700), 0);
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    assert_true(fputs(text, f) >= 0);
    assert_int_equal(fclose(f), 0);
    mem_free(dir);
    mem_free(path);
}

static void test_finds_limit_in_each_layout(void **state)
{
    (void)state;
    const struct os_options options = {.no_workers = true, .no_sync = true};
    struct env *env;
    assert_int_equal(os_env_create(&options, &env), 0);
    for (size_t i = 0; i < ARRAY_LEN(layouts); i++) {
        const struct layout *l = &layouts[i];
        char root[] = "/tmp/cairn-cgroup-XXXXXX";
        assert_non_null(mkdtemp(root));
        write_file(env, root, "proc/self/cgroup", l->cgroup);
        write_file(env, root, "proc/self/mountinfo", l->mountinfo);
        for (size_t k = 0; k < ARRAY_LEN(l->files) && l->files[k][0] != NULL; k++) {
            write_file(env, root, l->files[k][0], l->files[k][1]);
        }
        struct os_cgroup_memory m = os_cgroup_memory(root);
        assert_int_equal(env_remove_all(env->disk, root), 0);
        if (m.limit_bytes != l->limit || m.available_bytes != l->available) {
            fail_msg("%s: limit %llu, left %llu", l->name, (unsigned long long)m.limit_bytes,
                     (unsigned long long)m.available_bytes);
        }
    }
    os_env_destroy(env);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_finds_limit_in_each_layout)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
