/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the parser for /raft/probing responses.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "peer/internal.h"

static int parse(const char *now, int64_t *out_ns)
{
    struct buf body = BUF_INIT;
    buf_printf(&body, "{\"OK\":true,\"Now\":\"%s\"}\n", now);
    int err = peer_probe_parse(buf_slice(&body), out_ns);
    buf_deinit(&body);
    return err;
}

/* etcd reports the time in its local time zone. */
static void accepts_any_time_zone(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        int64_t fraction_ns;
    } rows[] = {
        {"2001-09-09T01:46:40Z", 0},
        {"2001-09-09T01:46:40.123456789Z", 123456789},
        {"2001-09-09T02:46:40+01:00", 0},
        {"2001-09-09T07:31:40.5+05:45", 500000000},
        {"2001-09-08T22:16:40.000000001-03:30", 1},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        int64_t ns = 0;
        assert_int_equal(parse(rows[i].text, &ns), 0);
        assert_int_equal(ns, INT64_C(1000000000000000000) + rows[i].fraction_ns);
    }
}

static void rejects_malformed_and_out_of_range_times(void **state)
{
    (void)state;
    static const char *const rows[] = {
        "",
        "2001-09-09T01:46:40",
        "2001-09-09T01:46:40+01",
        "2001-09-09T01:46:40+0100",
        "2001-09-09T01:46:40.5+01:xx",
        "2001-09-09T01:46:40.1234567",
        "0001-01-01T00:00:00Z",
        "1680-01-01T00:00:00Z",
        "2262-04-11T23:47:16.999999999Z",
        "9999-12-31T23:59:59Z",
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        int64_t ns = 0;
        assert_int_equal(parse(rows[i], &ns), ERR_MALFORMED);
        assert_int_equal(ns, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(accepts_any_time_zone),
        cmocka_unit_test(rejects_malformed_and_out_of_range_times),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
