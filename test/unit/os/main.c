/* SPDX-License-Identifier: Apache-2.0
 *
 * Entry point and shared helpers of the os test program.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "os/os.h"
#include "test/unit/os/tests.h"

static char dir[256];

const char *test_dir_make(void)
{
    const char *base = getenv("TMPDIR");
    snprintf(dir, sizeof(dir), "%s/cairn-os-XXXXXX", base != NULL ? base : "/tmp");
    assert_non_null(mkdtemp(dir));
    return dir;
}

void test_dir_remove(void)
{
    struct os_options opts = {.no_workers = true};
    struct env *env;
    assert_int_equal(os_env_create(&opts, &env), 0);
    assert_int_equal(env_remove_all(env->disk, dir), 0);
    os_env_destroy(env);
}

const char *test_path(const char *name)
{
    static char paths[8][512];
    static unsigned next;
    char *path = paths[next++ % 8];
    snprintf(path, sizeof(paths[0]), "%s/%s", dir, name);
    return path;
}

bool test_filter_syscall(uint32_t number, uint32_t action)
{
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, number, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, action),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog program = {.len = ARRAY_LEN(code), .filter = code};
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
           prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0;
}

int main(void)
{
    umask(022); /* the tests check file modes */
    int failed = os_disk_tests() + os_exec_tests() + os_net_tests() + os_send_queue_tests() +
                 os_host_tests() + os_log_sink_tests() + os_log_file_tests() +
                 os_async_log_tests() + os_thread_tests() + os_srv_tests() + os_failpoint_tests() +
                 os_loop_monitor_tests();
    return failed == 0 ? 0 : 1;
}
