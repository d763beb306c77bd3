/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of log rotation and retention (os/log_file, os/log_retention): no line is lost on file
 * errors, and the right rotated files are kept.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#include "os/log_file.h"
#include "os/os.h"
#include "test/unit/os/tests.h"

enum { HANG_S = 60, NAMES_BYTES = 8192 };

static struct env *env;

static int setup(void **state)
{
    const struct os_options opts = {.no_workers = true};
    (void)state;
    test_dir_make();
    return os_env_create(&opts, &env);
}

static int teardown(void **state)
{
    (void)state;
    os_env_destroy(env);
    test_dir_remove();
    return 0;
}

static void put_file(const char *name, const char *content)
{
    FILE *f = fopen(test_path(name), "w");
    assert_non_null(f);
    assert_true(fputs(content, f) >= 0);
    assert_int_equal(fclose(f), 0);
}

static int add_name(void *arg, const char *name)
{
    buf_printf(arg, "%s ", name);
    return 0;
}

/* Returns the sorted names in the test directory, each followed by a space. */
static const char *names(void)
{
    static struct buf out;
    buf_clear(&out);
    assert_int_equal(env->disk->ops->list(env->disk, test_path(""), add_name, &out), 0);
    return buf_cstr(&out);
}

/* Returns the content of a file, decompressed if it is in gzip format. */
static const char *content(const char *name)
{
    static char text[NAMES_BYTES];
    gzFile f = gzopen(test_path(name), "rb");
    assert_non_null(f);
    int n = gzread(f, text, sizeof(text) - 1);
    assert_true(n >= 0);
    text[n] = '\0';
    assert_int_equal(gzclose(f), Z_OK);
    return text;
}

static void write_line(struct os_log_file *f, const char *text)
{
    os_log_file_write(f, slice_cstr(text));
}

/* ---- writing ---- */

enum { THREADS = 4, LINES = 500, FILE_BYTES = 10000 };

static struct os_log_file *shared;

static void *write_lines(void *arg)
{
    const int *first = arg;
    for (int i = 0; i < LINES; i++) {
        char line[128];
        (void)snprintf(line, sizeof(line), "%d %0100d\n", *first + i, 0);
        write_line(shared, line);
    }
    return NULL;
}

static int count_lines(void *arg, const char *name)
{
    int *seen = arg;
    struct buf text = BUF_INIT;
    assert_int_equal(env_read_file(env->disk, test_path(name), FILE_BYTES, &text), 0);
    for (const char *at = buf_cstr(&text); *at != '\0'; at = strchr(at, '\n') + 1) {
        int n = atoi(at);
        assert_in_range(n, 0, THREADS * LINES - 1);
        seen[n]++;
    }
    buf_deinit(&text);
    return 0;
}

/* Rotates more than once per millisecond, so it also checks that rotated names do not collide. */
static void rotations_lose_no_line(void **state)
{
    (void)state;
    const struct os_log_rotation r = {.bytes_max = FILE_BYTES};
    pthread_t threads[THREADS];
    int first[THREADS], seen[THREADS * LINES] = {0};
    shared = os_log_file_open(test_path("x.log"), &r);
    for (int i = 0; i < THREADS; i++) {
        first[i] = i * LINES;
        assert_int_equal(pthread_create(&threads[i], NULL, write_lines, &first[i]), 0);
    }
    for (int i = 0; i < THREADS; i++) {
        pthread_join(threads[i], NULL);
    }
    os_log_file_close(shared);
    assert_int_equal(env->disk->ops->list(env->disk, test_path(""), count_lines, seen), 0);
    for (int i = 0; i < THREADS * LINES; i++) {
        assert_int_equal(seen[i], 1);
    }
}

static void restart_appends_and_keeps_file_mode(void **state)
{
    (void)state;
    const struct os_log_rotation r = {.bytes_max = 10};
    struct stat st;
    put_file("x.log", "12345\n");
    assert_int_equal(chmod(test_path("x.log"), 0640), 0);
    struct os_log_file *f = os_log_file_open(test_path("x.log"), &r);
    write_line(f, "678\n");
    assert_string_equal(names(), "x.log ");
    write_line(f, "a line above the limit\n");
    os_log_file_close(f);
    assert_string_equal(content("x.log"), "a line above the limit\n");
    assert_int_equal(stat(test_path("x.log"), &st), 0);
    assert_int_equal(st.st_mode & 0777, 0640);
    char old[NAMES_BYTES];
    assert_int_equal(sscanf(names(), "%s x.log ", old), 1);
    assert_string_equal(content(old), "12345\n678\n");
}

/* With a timestamp added, the name is too long for any file system. */
static void a_file_that_cannot_be_renamed_grows(void **state)
{
    (void)state;
    const struct os_log_rotation r = {.bytes_max = 10};
    char name[251];
    memset(name, 'n', sizeof(name) - 1);
    name[sizeof(name) - 1] = '\0';
    struct os_log_file *f = os_log_file_open(test_path(name), &r);
    for (int i = 0; i < 3; i++) {
        write_line(f, "eight..\n");
    }
    os_log_file_close(f);
    assert_string_equal(content(name), "eight..\neight..\neight..\n");
}

/* Redirects stderr to the file "err" in the test directory. Returns the descriptor to pass to
 * stderr_restore. */
static int stderr_divert(void)
{
    int saved_fd = dup(STDERR_FILENO);
    int err = open(test_path("err"), O_WRONLY | O_CREAT | O_APPEND, 0600);
    assert_true(saved_fd >= 0 && err >= 0 && dup2(err, STDERR_FILENO) >= 0);
    (void)close(err);
    return saved_fd;
}

static void stderr_restore(int saved_fd)
{
    assert_true(dup2(saved_fd, STDERR_FILENO) >= 0);
    (void)close(saved_fd);
}

/* A file size limit simulates a full disk. Only part of the second line fits. */
static void full_disk_diverts_lines_to_stderr(void **state)
{
    (void)state;
    const struct os_log_rotation r = {.bytes_max = 1000};
    struct rlimit limit, old;
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &old), 0);
    void (*on_signal)(int) = signal(SIGXFSZ, SIG_IGN);
    struct os_log_file *f = os_log_file_open(test_path("x.log"), &r);
    int saved_fd = stderr_divert();
    limit = (struct rlimit){.rlim_cur = 12, .rlim_max = old.rlim_max};
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
    write_line(f, "line 1\n");
    write_line(f, "line 2\n");
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &old), 0);
    write_line(f, "line 3\n");
    stderr_restore(saved_fd);
    os_log_file_close(f);
    (void)signal(SIGXFSZ, on_signal);
    assert_string_equal(content("err"), "line 2\n");
    assert_string_equal(content("x.log"), "line 1\nline \nline 3\n");
}

static void without_a_file_lines_go_to_stderr(void **state)
{
    (void)state;
    const struct os_log_rotation r = {.bytes_max = 1000};
    put_file("dir", "");
    struct os_log_file *f = os_log_file_open(test_path("dir/sub/x.log"), &r);
    int saved_fd = stderr_divert();
    write_line(f, "one\n");
    assert_int_equal(unlink(test_path("dir")), 0);
    write_line(f, "two\n");
    stderr_restore(saved_fd);
    os_log_file_close(f);
    assert_string_equal(content("err"), "one\n");
    assert_string_equal(content("dir/sub/x.log"), "two\n");
}

/* A FIFO stands in for a special file such as --log-outputs=/dev/null. */
static void only_regular_files_are_renamed(void **state)
{
    (void)state;
    const struct os_log_rotation r = {.bytes_max = 10};
    assert_int_equal(mkfifo(test_path("x.log"), 0600), 0);
    int reader = open(test_path("x.log"), O_RDONLY | O_NONBLOCK);
    assert_true(reader >= 0);
    struct os_log_file *f = os_log_file_open(test_path("x.log"), &r);
    write_line(f, "eight..\n");
    write_line(f, "eight..\n");
    os_log_file_close(f);
    (void)close(reader);
    assert_string_equal(names(), "x.log ");
}

/* ---- retention ---- */

#define NOW INT64_C(1767323045678901000) /* 2026-01-02T03:04:05.678 */

static void prune(const struct os_log_rotation *r)
{
    const atomic_bool is_stopping = false;
    os_log_retention_prune(test_path("x.log"), r, NOW, &is_stopping);
}

static void put_old_files(void)
{
    static const char *const all[] = {
        "x.log",
        "x-2025-12-01T00-00-00.000.log",
        "x-2025-12-31T23-00-00.000.log.gz",
        "x-2026-01-01T03-04-05.678.log",
        "x-2026-01-02T00-00-00.000.log",
        "x-2026-01-02T00-00-00.000.log.gz",
        /* These are not rotated files of x.log. */
        "x-2025-12-01T00-00-00.000.txt",
        "x-2025-12-01T00-00-00.000.log.gz.part",
        "x-2025-13-01T00-00-00.000.log",
        "x-2025-12-01T00-00-00.log",
        "xx-2025-12-01T00-00-00.000.log",
        "x-y-2025-12-01T00-00-00.000.log",
    };
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        put_file(all[i], all[i]);
    }
}

#define OTHERS_BEFORE                                                                              \
    "x-2025-12-01T00-00-00.000.log.gz.part x-2025-12-01T00-00-00.000.txt "                         \
    "x-2025-12-01T00-00-00.log "
#define OTHERS_BETWEEN "x-2025-13-01T00-00-00.000.log "
#define OTHERS OTHERS_BEFORE OTHERS_BETWEEN
#define OTHERS_AFTER "x-y-2025-12-01T00-00-00.000.log x.log xx-2025-12-01T00-00-00.000.log "

static void retention_keeps_newest_files(void **state)
{
    (void)state;
    put_old_files();
    prune(&(struct os_log_rotation){.files_max = 4});
    assert_non_null(strstr(names(), "x-2025-12-01T00-00-00.000.log "));
    prune(&(struct os_log_rotation){.files_max = 2});
    assert_string_equal(names(), OTHERS "x-2026-01-01T03-04-05.678.log "
                                        "x-2026-01-02T00-00-00.000.log "
                                        "x-2026-01-02T00-00-00.000.log.gz " OTHERS_AFTER);
}

static void retention_removes_files_by_age(void **state)
{
    (void)state;
    put_old_files();
    prune(&(struct os_log_rotation){.days_max = UINT32_MAX});
    assert_non_null(strstr(names(), "x-2025-12-01T00-00-00.000.log "));
    prune(&(struct os_log_rotation){.days_max = 1}); /* one file is exactly one day old */
    assert_string_equal(names(), OTHERS "x-2026-01-01T03-04-05.678.log "
                                        "x-2026-01-02T00-00-00.000.log "
                                        "x-2026-01-02T00-00-00.000.log.gz " OTHERS_AFTER);
}

static void old_files_are_compressed(void **state)
{
    (void)state;
    struct stat st;
    put_old_files();
    assert_int_equal(chmod(test_path("x-2025-12-01T00-00-00.000.log"), 0640), 0);
    const atomic_bool is_stopping = true;
    const struct os_log_rotation r = {.is_compressed = true};
    os_log_retention_prune(test_path("x.log"), &r, NOW, &is_stopping);
    assert_non_null(strstr(names(), "x-2025-12-01T00-00-00.000.log "));
    prune(&r);
    assert_string_equal(names(), "x-2025-12-01T00-00-00.000.log.gz " OTHERS_BEFORE
                                 "x-2025-12-31T23-00-00.000.log.gz " OTHERS_BETWEEN
                                 "x-2026-01-01T03-04-05.678.log.gz "
                                 "x-2026-01-02T00-00-00.000.log.gz " OTHERS_AFTER);
    assert_string_equal(content("x-2025-12-01T00-00-00.000.log.gz"),
                        "x-2025-12-01T00-00-00.000.log");
    /* A partial .gz left by a crash is recreated from the uncompressed file. */
    assert_string_equal(content("x-2026-01-02T00-00-00.000.log.gz"),
                        "x-2026-01-02T00-00-00.000.log");
    assert_int_equal(stat(test_path("x-2025-12-01T00-00-00.000.log.gz"), &st), 0);
    assert_int_equal(st.st_mode & 0777, 0640);
}

static void rotated_names_match_lumberjack(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"/a.b/x.log", "/a.b/x-S.log"}, {"x", "x-S"},       {"/a.b/x", "/a.b/x-S"},
        {"x.y.log", "x.y-S.log"},       {".log", "-S.log"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        char *old = os_log_rotated_path(cases[i][0], "S");
        assert_string_equal(old, cases[i][1]);
        mem_free(old);
    }
    char stamp[LOG_STAMP_BYTES + 1];
    setenv("TZ", "XYZ-2", 1);
    tzset();
    os_log_stamp(NOW, false, stamp);
    assert_string_equal(stamp, "2026-01-02T03-04-05.678");
    os_log_stamp(NOW, true, stamp);
    assert_string_equal(stamp, "2026-01-02T05-04-05.678");
    unsetenv("TZ");
    tzset();
}

/* End to end: a sink rotates its file, and its thread compresses the old one. */
static void a_sink_rotates_its_file(void **state)
{
    (void)state;
    struct os_log_sink *sink;
    os_log_sink_create(OS_LOG_JSON, &sink);
    os_log_sink_rotate(sink, &(struct os_log_rotation){.bytes_max = 150, .is_compressed = true});
    assert_int_equal(os_log_sink_add(sink, test_path("x.log")), 0);
    os_log_sink_install(sink, LOG_INFO);
    log_info("the first line of this log");
    log_info("the second line of this log");
    for (int i = 0; strstr(names(), ".log.gz ") == NULL || strstr(names(), ".log ") == NULL ||
                    strchr(strchr(names(), ' ') + 1, ' ')[1] != '\0';
         i++) {
        assert_true(i < HANG_S * 100);
        usleep(10000);
    }
    os_log_sink_destroy(sink);
    assert_non_null(strstr(content("x.log"), "the second"));
    char old[NAMES_BYTES];
    assert_int_equal(sscanf(names(), "%s", old), 1);
    assert_non_null(strstr(content(old), "the first"));
}

int os_log_file_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(rotations_lose_no_line, setup, teardown),
        cmocka_unit_test_setup_teardown(restart_appends_and_keeps_file_mode, setup, teardown),
        cmocka_unit_test_setup_teardown(a_file_that_cannot_be_renamed_grows, setup, teardown),
        cmocka_unit_test_setup_teardown(full_disk_diverts_lines_to_stderr, setup, teardown),
        cmocka_unit_test_setup_teardown(without_a_file_lines_go_to_stderr, setup, teardown),
        cmocka_unit_test_setup_teardown(only_regular_files_are_renamed, setup, teardown),
        cmocka_unit_test_setup_teardown(retention_keeps_newest_files, setup, teardown),
        cmocka_unit_test_setup_teardown(retention_removes_files_by_age, setup, teardown),
        cmocka_unit_test_setup_teardown(old_files_are_compressed, setup, teardown),
        cmocka_unit_test_setup_teardown(rotated_names_match_lumberjack, setup, teardown),
        cmocka_unit_test_setup_teardown(a_sink_rotates_its_file, setup, teardown),
    };
    return cmocka_run_group_tests_name("os/log_file", tests, NULL, NULL);
}
