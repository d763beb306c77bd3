/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the CRC-32C implementations.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/crc32c.h"
#include "base/hash.h"

/* The implementations used by static builds must match ISA-L at every length and alignment. */
static void test_crc32c_implementations_agree(void **state)
{
    (void)state;
    enum { BYTES = 1100 };
    uint8_t data[BYTES];
    for (size_t i = 0; i < BYTES; i++) {
        data[i] = (uint8_t)(i * 7 + i / 3);
    }
    for (size_t len = 0; len < BYTES - 8; len++) {
        const uint8_t *p = data + len % 8;
        uint32_t want = crc32c(0, p, len);
        assert_int_equal(want, ~crc32c_raw(~0U, p, len));
        assert_int_equal(want, ~crc32c_by_table(~0U, p, len));
    }
    assert_int_equal(crc32c(0, "123456789", 9), 0xe3069283);
}

/* Members compare this value. The expected one is from `openssl mac`. */
static void test_gmac_is_stable(void **state)
{
    (void)state;
    struct gmac *g = gmac_create();
    gmac_update(g, "1234", 4);
    gmac_update(g, NULL, 0);
    gmac_update(g, "56789", 5);
    assert_int_equal(gmac_finish(g), 0x8da5c6b446417c10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_crc32c_implementations_agree),
        cmocka_unit_test(test_gmac_is_stable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
