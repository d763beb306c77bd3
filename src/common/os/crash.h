/* SPDX-License-Identifier: Apache-2.0
 *
 * Crash reports and core dumps (docs/troubleshooting/crashes.md).
 */
#ifndef OS_CRASH_H
#define OS_CRASH_H

/* The size of a thread's alternate signal stack, on which a stack overflow is reported. */
enum { OS_CRASH_STACK_BYTES = 64 << 10 };

/* Handles every signal whose default action dumps core, unless it is ignored or a sanitizer handles
 * it. The handler writes the version, build ID and backtrace to stderr, and the process then dies
 * by that signal. Disables core dumps unless GOTRACEBACK is "crash", as in Go.
 * Thread: main, once, before other threads start. */
void os_crash_init(void);

#endif
