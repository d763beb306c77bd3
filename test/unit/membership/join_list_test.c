/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the syntax of --join.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "membership/join_list.h"

/* Each row has the flag, and its initial cluster or a part of the error. */
static const char *const rows[][2] = {
    {"c.example.com,a,b:12380", "a=https://a:2380,b=https://b:12380,c=https://c.example.com:2380"},
    {"10.0.0.1", "10.0.0.1=https://10.0.0.1:2380"},
    {"1a.example.com", "1a=https://1a.example.com:2380"},
    {"m1=10.0.0.1:1234", "m1=https://10.0.0.1:1234"},
    {"[fd00::1]:99,x=[::1],y=[::1]:2",
     "fd00::1=https://[fd00::1]:99,x=https://[::1]:2380,y=https://[::1]:2"},
    {"a,b", "the list has 2 machines"},
    {"", "is not of the form"},
    {"a.x,a.y,b", "the name a occurs twice"},
    {"a=h,b=h:2380,c", "the address h:2380 occurs twice"},
    {"a,,b", "\"\" is not of the form"},
    {"a, b,c", "\" b\" is not of the form"},
    {"m1=https://a:2380", "without a scheme"},
    {"=a", "is not of the form"},
    {"a=", "is not of the form"},
    {"a=b=c", "is not of the form"},
    {".a", "is not of the form"},
    {"a:", "is not of the form"},
    {"a:1", "is not of the form"},
    {"a:65536", "is not of the form"},
    {"fd00::1", "is not of the form"},
    {"[::1", "is not of the form"},
};

static void test_syntax(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct join_list list;
        struct buf text = BUF_INIT;
        if (join_list_parse(rows[i][0], &list, &text) == 0) {
            join_list_initial_cluster(&list, "https", &text);
            assert_string_equal(buf_cstr(&text), rows[i][1]);
        } else if (list.count != 0 || strstr(buf_cstr(&text), rows[i][1]) == NULL) {
            fail_msg("%s: %s", rows[i][0], buf_cstr(&text));
        }
        join_list_deinit(&list);
        buf_deinit(&text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_syntax)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
