/* SPDX-License-Identifier: Apache-2.0
 *
 * Assertions that stay enabled in release builds, and compiler helper macros.
 *
 * ensure(x) states an invariant that no external input can violate. A violation aborts the process
 * before it can modify more data. Validate input from the network or from files with an error code,
 * never with ensure().
 */
#ifndef BASE_ASSERT_H
#define BASE_ASSERT_H

/* Marks a rarely called function. The compiler moves the paths that call it out of the hot code. */
#define COLD __attribute__((cold))

/* Prints the failed expression and its location to stderr, then aborts. */
_Noreturn COLD void ensure_failed(const char *expr, const char *file, int line);

#define ensure(expr)                                                                               \
    do {                                                                                           \
        if (__builtin_expect(!(expr), 0)) {                                                        \
            ensure_failed(#expr, __FILE__, __LINE__);                                              \
        }                                                                                          \
    } while (0)

#define MUST_USE __attribute__((warn_unused_result))
#define PRINTF_LIKE(fmt, args) __attribute__((format(printf, fmt, args)))

/* Returns the struct of type `type` whose field `member` is at `ptr`. */
#define container_of(ptr, type, member)                                                            \
    ((type *)(void *)((char *)(uintptr_t)(ptr)-offsetof(type, member)))

#define ARRAY_LEN(a) (sizeof(a) / sizeof((a)[0]))

#endif
