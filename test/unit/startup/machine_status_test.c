/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the status that machines publish at /cairn/restore.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/err.h"
#include "membership/machine_status.h"

static void status_round_trips(void **state)
{
    (void)state;
    const struct machine_status status = {.name = SLICE_LIT("m1"),
                                          .plan = {UINT64_MAX, SLICE_LIT("m1=http://m1")},
                                          .nonce = 7,
                                          .token = SLICE_LIT("m1=7")};
    struct machine_status parsed;
    struct buf text = BUF_INIT;
    machine_status_encode(&status, &text);
    buf_append_cstr(&text, "later what a later release says\n");
    assert_int_equal(machine_status_decode(buf_slice(&text), &parsed), 0);
    assert_true(slice_equal(parsed.name, status.name) && slice_equal(parsed.token, status.token));
    assert_true(slice_equal(parsed.plan.members, status.plan.members));
    assert_true(parsed.plan.cluster_id == UINT64_MAX && parsed.nonce == 7);
    static const char *const bad[] = {"",
                                      "name\n",
                                      "name m1",
                                      "cluster 9\n",
                                      "name m1\ncluster g\n",
                                      "name m1\nunapplied -1\n",
                                      "name m1\nunapplied 9007199254740992\n",
                                      "name m1\nnonce x\n"};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_int_equal(machine_status_decode(slice_cstr(bad[i]), &parsed), ERR_MALFORMED);
    }
    buf_deinit(&text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(status_round_trips)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
