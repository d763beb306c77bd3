/* SPDX-License-Identifier: Apache-2.0
 *
 * The test groups of the os test program, and their shared helpers.
 */
#ifndef TEST_UNIT_OS_TESTS_H
#define TEST_UNIT_OS_TESTS_H

#include <stdbool.h>
#include <stdint.h>

/* Each of these runs the tests of one file and returns the number of failures. */
int os_disk_tests(void);
int os_exec_tests(void);
int os_net_tests(void);
int os_send_queue_tests(void);
int os_host_tests(void);
int os_log_sink_tests(void);
int os_log_file_tests(void);
int os_async_log_tests(void);
int os_thread_tests(void);
int os_srv_tests(void);
int os_failpoint_tests(void);
int os_loop_monitor_tests(void);

/* Creates a directory under TMPDIR or /tmp and returns its path, which is valid until the next
 * call. */
const char *test_dir_make(void);
/* Recursively removes the most recently created directory. */
void test_dir_remove(void);
/* Returns the path of `name` in that directory. The result is overwritten by the eighth later
 * call. */
const char *test_path(const char *name);

/* Makes system call `number` end with `action`, a SECCOMP_RET_* value. This cannot be undone, so
 * call it in a child process. Returns false if seccomp filters are unavailable. */
bool test_filter_syscall(uint32_t number, uint32_t action);

#endif
