/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the parser for byte sizes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "cli/size.h"

static void parses_units(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        int64_t bytes;
    } rows[] = {
        {"16", 16},
        {"16 b", 16},
        {"2kB", 2000},
        {"1.5m", 3 << 19},
        {"16 GiB", INT64_C(16) << 30},
        {"1T", INT64_C(1) << 40},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        int64_t bytes = 0;
        assert_int_equal(size_parse(slice_cstr(rows[i].text), &bytes), 0);
        assert_int_equal(bytes, rows[i].bytes);
    }
}

static void rejects_other_text(void **state)
{
    (void)state;
    static const char *const rows[] = {"", "0", "1e3", "16Q", "16  ", "16  B", "16  iB", "16  GB"};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        int64_t bytes = 0;
        assert_int_equal(size_parse(slice_cstr(rows[i]), &bytes), ERR_INVALID);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(parses_units),
        cmocka_unit_test(rejects_other_text),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
