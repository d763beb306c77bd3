/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the console's ring of samples.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "httpapi/history.h"

static void the_ring_keeps_the_last_hour_in_order(void **state)
{
    (void)state;
    static struct history h;
    struct buf got = BUF_INIT, want = BUF_INIT;
    history_write_json(&h, &(struct history_sample){5, 1, 2, 3, 4}, &got);
    assert_string_equal(buf_cstr(&got), "{\"samples\":[[0,1,2,3,4]]}");

    buf_append_cstr(&want, "{\"samples\":[");
    for (unsigned i = 0; i < 1000; i++) {
        history_add(&h, &(struct history_sample){(uint64_t)i * HISTORY_INTERVAL_MS, .writes = i});
        unsigned age_ms = (1000 - i) * HISTORY_INTERVAL_MS;
        if (age_ms <= 3600000) {
            buf_printf(&want, "[%u,%u,0,0,0],", age_ms, i);
        }
    }
    buf_append_cstr(&want, "[0,0,0,0,0]]}");
    buf_clear(&got);
    history_write_json(&h, &(struct history_sample){UINT64_C(1000) * HISTORY_INTERVAL_MS}, &got);
    assert_string_equal(buf_cstr(&got), buf_cstr(&want));
    buf_deinit(&got);
    buf_deinit(&want);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_ring_keeps_the_last_hour_in_order)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
