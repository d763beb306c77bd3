/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares gocompat_sort with the output of Go's sort.Sort. test/data/base/sort_vectors.go
 * generates the vectors and describes their format.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/gocompat.h"

enum { ITEMS_MAX = 512, VECTORS_MIN = 200 };

struct item {
    unsigned key;
    unsigned position;
};

static bool is_key_less(const void *a, const void *b)
{
    return ((const struct item *)a)->key < ((const struct item *)b)->key;
}

static unsigned read_number(FILE *file)
{
    unsigned n;
    assert_int_equal(fscanf(file, "%u", &n), 1);
    return n;
}

static void equal_items_end_in_the_same_order_as_in_go(void **state)
{
    (void)state;
    struct item items[ITEMS_MAX];
    char name[32];
    unsigned line = 0;
    FILE *file = fopen(TEST_DATA "/sort_vectors.txt", "r");
    assert_non_null(file);
    while (fscanf(file, "%31s", name) == 1) {
        line++;
        unsigned count = read_number(file);
        assert_true(count <= ITEMS_MAX);
        for (unsigned i = 0; i < count; i++) {
            items[i] = (struct item){read_number(file), i};
        }
        gocompat_sort(items, count, sizeof(items[0]), is_key_less);
        for (unsigned i = 0; i < count; i++) {
            if (items[i].position != read_number(file)) {
                fail_msg("line %u (%s, %u items) differs at item %u", line, name, count, i);
            }
        }
    }
    fclose(file);
    assert_true(line >= VECTORS_MIN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(equal_items_end_in_the_same_order_as_in_go),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
