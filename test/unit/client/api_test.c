/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the public client library that need no server.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <signal.h>

#include "cairn/client.h"

static void on_sigpipe(int number)
{
    (void)number;
}

static void open_keeps_the_sigpipe_handler(void **state)
{
    (void)state;
    struct cairn_client *c;
    assert_true(signal(SIGPIPE, on_sigpipe) != SIG_ERR);
    assert_int_equal(cairn_client_open(&(struct cairn_options){.endpoints = "127.0.0.1:1"}, &c), 0);
    assert_true(signal(SIGPIPE, SIG_DFL) == on_sigpipe);
    cairn_client_close(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(open_keeps_the_sigpipe_handler),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
