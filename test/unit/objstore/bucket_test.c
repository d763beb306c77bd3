/* SPDX-License-Identifier: Apache-2.0
 *
 * sim/bucket: each of its lies, and that it tells nothing else.
 */
#include <stdio.h>

#include "sim/bucket.h"
#include "test/unit/objstore/bed.h"

static struct bed *bed;
static struct sim_bucket *bucket;
static struct object_store *truth;

static int setup(void **state)
{
    (void)state;
    bed = bed_create();
    bucket = sim_bucket_create(sim_of(bed->env), 7);
    truth = sim_bucket_open(bucket, bed->env, true);
    bed->store = sim_bucket_open(bucket, bed->env, false);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    object_close(truth);
    bed_destroy(bed);
    sim_bucket_destroy(bucket);
    return 0;
}

static const char *names_in_truth(void)
{
    struct object_store *own = bed->store;
    bed->store = truth;
    assert_int_equal(bed_list(bed, "", NULL, false), 0);
    bed->store = own;
    return buf_cstr(&bed->text);
}

static void without_faults_it_is_a_store_as_any(void **state)
{
    (void)state;
    bed_check_store(bed);
    sim_bucket_faults_set(bucket,
                          &(struct sim_bucket_faults){.answer_min_ms = 5, .answer_max_ms = 90});
    bed_check_store(bed);
}

static void an_answer_is_lost_and_the_object_is_there(void **state)
{
    (void)state;
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){.lost = 1000});
    assert_int_equal(bed_put(bed, "a", "x"), ERR_NET);
    assert_string_equal(names_in_truth(), "a");
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){.lost = 0});
    assert_int_equal(bed_put(bed, "a", "x"), ERR_EXISTS);
}

static void a_put_arrives_when_nobody_waits_for_it(void **state)
{
    (void)state;
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){.late = 1000, .late_ms = 60000});
    assert_int_equal(bed_put(bed, "a", "x"), ERR_NET);
    assert_string_equal(names_in_truth(), "");
    sim_advance_ms(sim_of(bed->env), 60000);
    assert_string_equal(names_in_truth(), "a");
}

static void lists_miss_the_newest_names_for_a_while(void **state)
{
    (void)state;
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){.list_lag_ms = 1000000000});
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    assert_int_equal(bed_list(bed, "", NULL, false), 0);
    assert_int_equal(bed->call.count, 0);
    assert_int_equal(bed_get(bed, "a"), 0);
    sim_advance_ms(sim_of(bed->env), 1000000001);
    assert_int_equal(bed_list(bed, "", NULL, false), 0);
    assert_int_equal(bed->call.count, 1);
}

static void it_refuses_rots_and_is_emptied(void **state)
{
    (void)state;
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){.refused = 1000});
    assert_int_not_equal(bed_put(bed, "a", "x"), 0);
    assert_string_equal(names_in_truth(), "");
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){.rotten = 1000});
    assert_int_equal(bed_put(bed, "a", "content"), 0);
    assert_int_equal(bed_get(bed, "a"), 0);
    assert_int_equal(bed->call.bytes->len, 7);
    assert_false(slice_equal_cstr(rcbuf_slice(bed->call.bytes), "content"));
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){.deleted = 1000});
    assert_int_equal(bed_get(bed, "a"), ERR_NOT_FOUND);
}

static void it_is_down_for_all_or_for_one(void **state)
{
    (void)state;
    uint64_t begin = sim_now_ns(sim_of(bed->env));
    sim_bucket_down_set(bucket, true);
    assert_int_equal(bed_put(bed, "a", "x"), ERR_NET);
    assert_int_equal(sim_now_ns(sim_of(bed->env)) - begin,
                     UINT64_C(1000000) * LIMIT_OBJECT_CALL_MS);
    sim_bucket_down_set(bucket, false);
    sim_bucket_cut(bed->store, true);
    assert_int_equal(bed_put(bed, "a", "x"), ERR_NET);
    assert_string_equal(names_in_truth(), "");
    sim_bucket_cut(bed->store, false);
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    int64_t store_ms = bed->call.store_ms;
    sim_bucket_clock_set(bucket, -5000);
    assert_int_equal(bed_get(bed, "a"), 0);
    assert_int_equal(bed->call.store_ms, store_ms - 5000);
}

/* A caller that tries until it knows ends with all of its objects, and nothing else. */
static void whoever_tries_again_gets_through(void **state)
{
    (void)state;
    enum { OBJECTS = 300 };
    sim_bucket_faults_set(
        bucket,
        &(struct sim_bucket_faults){
            .refused = 200, .lost = 100, .late = 100, .late_ms = 100000, .answer_max_ms = 70000});
    char name[16];
    for (int i = 0; i < OBJECTS; i++) {
        (void)snprintf(name, sizeof(name), "%04d", i);
        for (int err = ERR_NET; err != 0 && err != ERR_EXISTS;) {
            err = bed_put(bed, name, name);
        }
    }
    (void)names_in_truth();
    assert_int_equal(bed->call.count, OBJECTS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(without_faults_it_is_a_store_as_any, setup, teardown),
        cmocka_unit_test_setup_teardown(an_answer_is_lost_and_the_object_is_there, setup, teardown),
        cmocka_unit_test_setup_teardown(a_put_arrives_when_nobody_waits_for_it, setup, teardown),
        cmocka_unit_test_setup_teardown(lists_miss_the_newest_names_for_a_while, setup, teardown),
        cmocka_unit_test_setup_teardown(it_refuses_rots_and_is_emptied, setup, teardown),
        cmocka_unit_test_setup_teardown(it_is_down_for_all_or_for_one, setup, teardown),
        cmocka_unit_test_setup_teardown(whoever_tries_again_gets_through, setup, teardown),
    };
    return cmocka_run_group_tests_name("sim/bucket", tests, NULL, NULL);
}
