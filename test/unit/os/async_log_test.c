/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the asynchronous log file: every line is written once or counted as lost, and an unsafe
 * path is rejected at startup.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <linux/seccomp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "os/async_log.h"
#include "os/os.h"
#include "test/unit/os/tests.h"

enum { LINES = 20000 };

static void put_lost(void *arg, struct buf *out, uint64_t lines)
{
    (void)arg;
    buf_printf(out, "lost %llu\n", (unsigned long long)lines);
}

static struct os_async_log_options options(const char *path)
{
    return (struct os_async_log_options){.path = path,
                                         .file_bytes_max = 1 << 20,
                                         .files_max = 3,
                                         .queue_bytes_max = 8 << 20,
                                         .format_lost = put_lost};
}

static void put_lines(struct os_async_log *f, int count)
{
    char line[32];
    for (int i = 0; i < count; i++) {
        (void)snprintf(line, sizeof(line), "line %d\n", i);
        os_async_log_write(f, slice_cstr(line));
    }
}

struct line_counts {
    unsigned long long lines;
    unsigned long long lost;
};

static struct line_counts read_lines(const char *path)
{
    struct line_counts s = {0};
    char text[64];
    unsigned long long n;
    FILE *f = fopen(path, "r");
    assert_non_null(f);
    while (fgets(text, sizeof(text), f) != NULL) {
        s.lost += sscanf(text, "lost %llu", &n) == 1 ? n : 0;
        s.lines += strncmp(text, "line ", 5) == 0 && strchr(text, '\n') != NULL;
    }
    (void)fclose(f);
    return s;
}

static void test_writes_all_lines_to_private_file(void **state)
{
    struct os_async_log *f;
    struct buf error = BUF_INIT;
    struct stat st;
    const char *path = test_path("a.log");
    struct os_async_log_options o = options(path);
    (void)state;
    /* An existing world-readable file must become private. */
    FILE *old = fopen(path, "w");
    assert_non_null(old);
    (void)fclose(old);
    assert_int_equal(chmod(path, 0644), 0);
    assert_int_equal(os_async_log_open(&o, &f, &error), 0);
    put_lines(f, LINES);
    os_async_log_close(f);
    assert_int_equal(read_lines(path).lines, LINES);
    assert_int_equal(read_lines(path).lost, 0);
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 0777, 0600);
}

static void test_full_queue_counts_lost_lines(void **state)
{
    struct os_async_log *f;
    struct buf error = BUF_INIT;
    const char *path = test_path("b.log");
    struct os_async_log_options o = options(path);
    (void)state;
    o.queue_bytes_max = 1000;
    assert_int_equal(os_async_log_open(&o, &f, &error), 0);
    put_lines(f, LINES);
    os_async_log_close(f);
    struct line_counts s = read_lines(path);
    assert_true(s.lost > 0);
    assert_int_equal(s.lines + s.lost, LINES);
}

/* A file size limit simulates a disk that fills up and later has free space again. */
static void test_full_disk_counts_lost_lines(void **state)
{
    struct os_async_log *f;
    struct buf error = BUF_INIT;
    struct rlimit all, small;
    const char *path = test_path("c.log");
    struct os_async_log_options o = options(path);
    (void)state;
    assert_ptr_not_equal(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &all), 0);
    small = (struct rlimit){10000, all.rlim_max};
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &small), 0);
    assert_int_equal(os_async_log_open(&o, &f, &error), 0);
    put_lines(f, LINES);
    /* Wait until the writer has hit the limit and dropped lines. */
    for (struct stat st = {0}; st.st_size < 10000; (void)usleep(1000)) {
        (void)stat(path, &st);
    }
    (void)usleep(2000 * ASYNC_LOG_BATCH_MS);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &all), 0);
    put_lines(f, 10);
    os_async_log_close(f);
    struct line_counts s = read_lines(path);
    assert_true(s.lost > 0);
    assert_int_equal(s.lines + s.lost, LINES + 10);
}

/* Kills the process if it calls fchown, like the seccomp filter of cairn.service. */
static void forbid_chown(void)
{
    if (!test_filter_syscall(__NR_fchown, SECCOMP_RET_KILL_PROCESS)) {
        _exit(2); /* seccomp filters are unavailable */
    }
}

static void test_rotates_without_chown(void **state)
{
    const char *path = test_path("e.log");
    struct os_async_log_options o = options(path);
    int status;
    (void)state;
    o.file_bytes_max = 10000;
    pid_t child = fork();
    if (child == 0) {
        struct os_async_log *f;
        struct buf error = BUF_INIT;
        forbid_chown();
        if (os_async_log_open(&o, &f, &error) != 0) {
            _exit(1);
        }
        put_lines(f, LINES);
        os_async_log_close(f);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status) && WEXITSTATUS(status) != 1);
}

static void check_rejected(const char *path, const char *reason)
{
    struct os_async_log *f;
    struct buf error = BUF_INIT;
    struct os_async_log_options o = options(path);
    assert_int_equal(os_async_log_open(&o, &f, &error), ERR_INVALID);
    assert_non_null(strstr(buf_cstr(&error), reason));
    buf_deinit(&error);
}

static void test_rejects_unsafe_paths(void **state)
{
    const char *file = test_path("file");
    (void)state;
    FILE *f = fopen(file, "w");
    assert_non_null(f);
    (void)fclose(f);
    assert_int_equal(symlink(file, test_path("link")), 0);
    check_rejected(test_path("link"), "it is a symbolic link");
    assert_int_equal(link(file, test_path("second")), 0);
    check_rejected(file, "more than one hard link");
    assert_int_equal(mkdir(test_path("dir"), 0700), 0);
    check_rejected(test_path("dir"), "a directory");
    assert_int_equal(mkfifo(test_path("pipe"), 0600), 0);
    check_rejected(test_path("pipe"), "not a regular file");
    check_rejected(test_path("file/x"), "not a directory");
}

static int setup(void **state)
{
    (void)state;
    (void)test_dir_make();
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    test_dir_remove();
    return 0;
}

int os_async_log_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_writes_all_lines_to_private_file, setup, teardown),
        cmocka_unit_test_setup_teardown(test_full_queue_counts_lost_lines, setup, teardown),
        cmocka_unit_test_setup_teardown(test_full_disk_counts_lost_lines, setup, teardown),
        cmocka_unit_test_setup_teardown(test_rotates_without_chown, setup, teardown),
        cmocka_unit_test_setup_teardown(test_rejects_unsafe_paths, setup, teardown),
    };
    return cmocka_run_group_tests_name("os/async_log", tests, NULL, NULL);
}
