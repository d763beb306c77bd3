/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests that timed waits do not depend on the wall clock.
 *
 * The linker redirects clock_gettime to a function that reports the wall clock one hour ahead. For
 * a wait, that is the same as a clock that is set back by one hour right after the deadline was
 * computed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "os/async_log.h"

enum { STEP_S = 3600, POLL_US = 10000, POLLS_MAX = 2000 };

int stepped_clock_gettime(clockid_t clock, struct timespec *out) __asm__("__wrap_clock_gettime");

__attribute__((used)) int stepped_clock_gettime(clockid_t clock, struct timespec *out)
{
    int rc = (int)syscall(SYS_clock_gettime, clock, out);
    out->tv_sec += clock == CLOCK_REALTIME ? STEP_S : 0;
    return rc;
}

static void test_audit_lines_are_written(void **state)
{
    (void)state;
    char path[] = "/tmp/cairn-clock-XXXXXX";
    assert_int_equal(close(mkstemp(path)), 0);
    const struct os_async_log_options options = {
        .path = path, .file_bytes_max = 1 << 20, .files_max = 1, .queue_bytes_max = 1 << 20};
    struct os_async_log *f;
    struct buf error = BUF_INIT;
    struct stat st = {0};
    assert_int_equal(os_async_log_open(&options, &f, &error), 0);
    os_async_log_write(f, SLICE_LIT("line\n"));
    for (int i = 0; i < POLLS_MAX && st.st_size == 0; i++) {
        (void)usleep(POLL_US);
        assert_int_equal(stat(path, &st), 0);
    }
    os_async_log_close(f);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(st.st_size, 5);
    buf_deinit(&error);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_audit_lines_are_written)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
