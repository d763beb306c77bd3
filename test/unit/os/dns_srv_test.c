/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of DNS SRV lookups (os/srv): parsing of valid and malformed responses, and record ordering.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <string.h>

#include "os/internal.h"
#include "test/unit/os/tests.h"

enum { TYPE_CNAME = 5, TYPE_SRV = 33, HEADER_BYTES = 12, SEEDS = 1000 };

static void put16(struct buf *b, unsigned n)
{
    buf_append_byte(b, (uint8_t)(n >> 8));
    buf_append_byte(b, (uint8_t)n);
}

/* Encodes a DNS name: "a.b" becomes 1 a 1 b 0, and "" is the root. */
static void put_name(struct buf *b, const char *name)
{
    while (*name != '\0') {
        size_t len = strcspn(name, ".");
        buf_append_byte(b, (uint8_t)len);
        buf_append(b, name, len);
        name += len + (name[len] == '.');
    }
    buf_append_byte(b, 0);
}

static void put_record(struct buf *b, unsigned type, const struct buf *data)
{
    put_name(b, "_x._tcp.example");
    put16(b, type);
    put16(b, 1);
    put16(b, 0);
    put16(b, 60);
    put16(b, (unsigned)data->len);
    buf_append_slice(b, buf_slice(data));
}

static void put_srv(struct buf *b, unsigned priority, unsigned port, const char *target)
{
    struct buf data = BUF_INIT;
    put16(&data, priority);
    put16(&data, 7);
    put16(&data, port);
    put_name(&data, target);
    put_record(b, TYPE_SRV, &data);
    buf_deinit(&data);
}

/* Returns the header of a response without a question section. The caller appends the records. */
static struct buf response_header(unsigned records)
{
    struct buf b = BUF_INIT;
    put16(&b, 1);
    put16(&b, 0x8180);
    put16(&b, 0);
    put16(&b, records);
    put16(&b, 0);
    put16(&b, 0);
    assert_int_equal(b.len, HEADER_BYTES);
    return b;
}

static int parse(struct buf *b, struct os_srv_list *l)
{
    int err = os_srv_parse(buf_slice(b), l);
    buf_deinit(b);
    return err;
}

static void records_are_read(void **state)
{
    (void)state;
    struct os_srv_list l;
    struct buf b = response_header(4), alias = BUF_INIT;
    put_name(&alias, "other.example");
    put_record(&b, TYPE_CNAME, &alias);
    put_srv(&b, 1, 2380, "m1.example");
    put_srv(&b, 2, 65535, "M-2_x.example");
    put_srv(&b, 0, 0, "");
    buf_deinit(&alias);
    /* Every truncation is malformed. */
    for (size_t len = 0; len < b.len; len++) {
        assert_int_equal(os_srv_parse(slice_make(b.data, len), &l), ERR_MALFORMED);
    }
    assert_int_equal(parse(&b, &l), 0);
    assert_int_equal(l.count, 3);
    assert_string_equal(l.items[0].target, "m1.example.");
    assert_int_equal(l.items[0].priority, 1);
    assert_int_equal(l.items[0].weight, 7);
    assert_int_equal(l.items[0].port, 2380);
    assert_string_equal(l.items[1].target, "M-2_x.example.");
    assert_int_equal(l.items[1].port, 65535);
    assert_string_equal(l.items[2].target, ".");
}

static void targets_must_be_host_names(void **state)
{
    (void)state;
    static const char *const bad[] = {"10.0.0.1",   "a b.example", "-a.example", "a-.example",
                                      "example.b-", "a/b",         "a\"",        "a\n"};
    static const char *const good[] = {"1.example", "a", "xn--a.example", "a--b", "3com"};
    struct os_srv_list l;
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        struct buf b = response_header(2);
        put_srv(&b, 0, 1, "good.example");
        put_srv(&b, 0, 1, bad[i]);
        assert_int_equal(parse(&b, &l), ERR_INVALID);
    }
    for (size_t i = 0; i < ARRAY_LEN(good); i++) {
        struct buf b = response_header(1);
        put_srv(&b, 0, 1, good[i]);
        assert_int_equal(parse(&b, &l), 0);
    }
}

static void bad_responses_are_rejected(void **state)
{
    (void)state;
    struct os_srv_list l;
    struct buf b = response_header(0), data = BUF_INIT;
    assert_int_equal(parse(&b, &l), ERR_NOT_FOUND);
    b = response_header(OS_SRV_MAX + 1);
    for (int i = 0; i <= OS_SRV_MAX; i++) {
        put_srv(&b, 0, 1, "a.example");
    }
    assert_int_equal(parse(&b, &l), ERR_LIMIT);
    /* Trailing data after the target. */
    buf_append(&data, "\0\0\0\0\0\1\1a\0x", 10);
    b = response_header(1);
    put_record(&b, TYPE_SRV, &data);
    assert_int_equal(parse(&b, &l), ERR_MALFORMED);
    /* No target. */
    data.len = 6;
    b = response_header(1);
    put_record(&b, TYPE_SRV, &data);
    assert_int_equal(parse(&b, &l), ERR_MALFORMED);
    /* A compression pointer that points to itself. */
    b = response_header(1);
    put16(&data, 0xc000 | (HEADER_BYTES + 17 + 10 + 6));
    put_record(&b, TYPE_SRV, &data);
    assert_int_equal(b.data[b.len - 1], b.len - 2);
    assert_int_equal(parse(&b, &l), ERR_MALFORMED);
    buf_deinit(&data);
}

static struct os_srv_list list_of(const uint16_t (*rows)[2], size_t count)
{
    struct os_srv_list l = {.count = count};
    for (size_t i = 0; i < count; i++) {
        l.items[i] =
            (struct os_srv){.priority = rows[i][0], .weight = rows[i][1], .port = (uint16_t)i};
    }
    return l;
}

/* Records are sorted by priority. Within a priority the order is weighted random, or the server's
 * order if all weights are 0. */
static void records_are_ordered(void **state)
{
    (void)state;
    static const uint16_t plain[][2] = {{2, 0}, {1, 0}, {2, 0}, {1, 0}, {0, 5}};
    static const uint16_t weighted[][2] = {{1, 10}, {1, 90}, {0, 1}};
    static const uint16_t order[] = {4, 1, 3, 0, 2};
    int heavy_first = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct os_srv_list l = list_of(plain, ARRAY_LEN(plain));
        os_srv_order(&l, seed);
        for (size_t i = 0; i < ARRAY_LEN(order); i++) {
            assert_int_equal(l.items[i].port, order[i]);
        }
        l = list_of(weighted, ARRAY_LEN(weighted));
        os_srv_order(&l, seed);
        assert_int_equal(l.items[0].port, 2);
        assert_int_equal(l.items[1].port + l.items[2].port, 1);
        heavy_first += l.items[1].port == 1;
    }
    assert_in_range(heavy_first, SEEDS * 85 / 100, SEEDS * 95 / 100);
}

int os_srv_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(records_are_read),
        cmocka_unit_test(targets_must_be_host_names),
        cmocka_unit_test(bad_responses_are_rejected),
        cmocka_unit_test(records_are_ordered),
    };
    return cmocka_run_group_tests_name("os/srv", tests, NULL, NULL);
}
