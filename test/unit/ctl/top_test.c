/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of `cairnctl top`: rates from two samples, totals across members, sort order and column
 * widths.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "cli/print_text.h"
#include "ctl/cluster/top.h"

enum { ROWS = 3 };
#define SECOND UINT64_C(1000000000)

struct sample {
    Cairnpb__TopResponse response;
    Cairnpb__TopRow rows[ROWS];
    Cairnpb__TopRow *list[ROWS];
    Cairnpb__TopSlow slow;
    Cairnpb__TopSlow *slowest[1];
};

static char long_key[300];

/* Row i gets (i + 1) * `requests` requests. */
static void sample_make(struct sample *l, uint64_t at_s, uint64_t requests)
{
    static char *const names[ROWS] = {"KV/Put", "KV/Range", "KV/Txn"};
    l->response = (Cairnpb__TopResponse)CAIRNPB__TOP_RESPONSE__INIT;
    l->response.start_id = 7;
    l->response.now_ns = at_s * SECOND;
    l->response.worked_ns = at_s * SECOND / 2;
    l->response.methods = l->list;
    l->response.n_methods = ROWS;
    for (size_t i = 0; i < ROWS; i++) {
        l->rows[i] = (Cairnpb__TopRow)CAIRNPB__TOP_ROW__INIT;
        l->rows[i].method = names[i];
        l->rows[i].requests = requests * (i + 1);
        l->rows[i].received = 100 * l->rows[i].requests;
        l->rows[i].worked_ns = (ROWS - i) * requests * SECOND / 1000;
        l->list[i] = &l->rows[i];
    }
    memset(long_key, 'k', sizeof(long_key) - 1);
    l->slow = (Cairnpb__TopSlow)CAIRNPB__TOP_SLOW__INIT;
    l->slow.took_ns = SECOND;
    l->slow.log_ns = SECOND * 9 / 10;
    l->slow.method = "KV/Put";
    l->slow.key = (ProtobufCBinaryData){sizeof(long_key) - 1, (uint8_t *)long_key};
    l->slowest[0] = &l->slow;
    l->response.slowest = l->slowest;
    l->response.n_slowest = 1;
}

static void rates_are_summed_and_sorted(void **state)
{
    struct sample before, now;
    struct top t;
    (void)state;
    sample_make(&before, 10, 100);
    sample_make(&now, 12, 300);
    top_init(&t);
    top_add(&t, "a:2379", &before.response, &now.response);
    top_add(&t, "b:2379", &before.response, &now.response);
    top_sort(&t, TOP_BY_CPU);
    assert_int_equal(t.methods.count, ROWS);
    assert_string_equal(t.methods.items[0].name, "KV/Put");
    assert_float_equal(t.methods.items[0].requests, 200, 1e-6); /* two members */
    assert_float_equal(t.methods.items[0].received, 20000, 1e-6);
    assert_float_equal(t.methods.items[0].cpu, 0.6, 1e-6);
    assert_float_equal(t.members[1].cpu, 0.5, 1e-6);
    top_sort(&t, TOP_BY_REQUESTS);
    assert_string_equal(t.methods.items[0].name, "KV/Txn");
    top_deinit(&t);
}

/* Counters from before a restart are not comparable. */
static void restarted_member_has_no_rates(void **state)
{
    struct sample before, now;
    struct top t;
    (void)state;
    sample_make(&before, 10, 100);
    sample_make(&now, 12, 300);
    now.response.start_id++;
    top_init(&t);
    top_add(&t, "a:2379", &before.response, &now.response);
    assert_int_equal(t.methods.count, 0);
    assert_int_equal(t.member_count, 1);
    top_deinit(&t);
}

static void output_fits_the_terminal_width(void **state)
{
    struct sample before, now;
    struct top t;
    (void)state;
    sample_make(&before, 10, 100);
    sample_make(&now, 12, 30000000);
    top_init(&t);
    top_add(&t, "a:2379", &before.response, &now.response);
    for (unsigned columns = TOP_COLUMNS_MIN; columns <= TOP_COLUMNS_MAX; columns += 20) {
        struct buf out = BUF_INIT;
        size_t widest = 0;
        top_print(&t, columns, 10, &out);
        const char *line = buf_cstr(&out);
        for (const char *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
            size_t width = text_width(slice_make(line, (size_t)(end - line)));
            widest = width > widest ? width : widest;
        }
        assert_int_equal(widest, columns); /* the long key is truncated to fit */
        buf_deinit(&out);
    }
    top_deinit(&t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rates_are_summed_and_sorted),
        cmocka_unit_test(restarted_member_has_no_rates),
        cmocka_unit_test(output_fits_the_terminal_width),
    };
    return cmocka_run_group_tests_name("top", tests, NULL, NULL);
}
