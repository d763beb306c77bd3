/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the simulated bucket (sim/world/bucket): each injected fault has its documented effect and no
 * other.
 */
#include <stdio.h>

#include "sim/world/bucket.h"
#include "test/unit/objstore/bed.h"

static struct bed *bed;
static struct sim_bucket *bucket;
static struct objstore *fault_free;

static int setup(void **state)
{
    (void)state;
    bed = bed_create();
    bucket = sim_bucket_create(sim_of(bed->env), 7);
    fault_free = sim_bucket_open(bucket, bed->env, true);
    bed->store = sim_bucket_open(bucket, bed->env, false);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    objstore_close(fault_free);
    bed_destroy(bed);
    sim_bucket_destroy(bucket);
    return 0;
}

static const char *stored_names(void)
{
    struct objstore *own = bed->store;
    bed->store = fault_free;
    assert_int_equal(bed_list(bed, "", NULL, false), 0);
    bed->store = own;
    return buf_cstr(&bed->text);
}

static void conforms_without_faults(void **state)
{
    (void)state;
    bed_check_store(bed);
    sim_bucket_faults_set(bucket,
                          &(struct sim_bucket_faults){.latency_min_ms = 5, .latency_max_ms = 90});
    bed_check_store(bed);
}

static void lost_response_still_stores_object(void **state)
{
    (void)state;
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){.lost = 1000});
    assert_int_equal(bed_put(bed, "a", "x"), ERR_NET);
    assert_string_equal(stored_names(), "a");
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){.lost = 0});
    assert_int_equal(bed_put(bed, "a", "x"), ERR_EXISTS);
}

static void late_put_lands_after_failure(void **state)
{
    (void)state;
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){.late = 1000, .late_ms = 60000});
    assert_int_equal(bed_put(bed, "a", "x"), ERR_NET);
    assert_string_equal(stored_names(), "");
    sim_advance_ms(sim_of(bed->env), 60000);
    assert_string_equal(stored_names(), "a");
}

static void listings_lag(void **state)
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

static void rejects_corrupts_and_deletes(void **state)
{
    (void)state;
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){.rejected = 1000});
    assert_int_not_equal(bed_put(bed, "a", "x"), 0);
    assert_string_equal(stored_names(), "");
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){.corrupted = 1000});
    assert_int_equal(bed_put(bed, "a", "content"), 0);
    assert_int_equal(bed_get(bed, "a"), 0);
    assert_int_equal(bed->call.bytes->len, 7);
    assert_false(slice_equal_cstr(rcbuf_slice(bed->call.bytes), "content"));
    sim_bucket_faults_set(bucket, &(struct sim_bucket_faults){.deleted = 1000});
    assert_int_equal(bed_get(bed, "a"), ERR_NOT_FOUND);
}

static void simulates_outage_and_partition(void **state)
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
    assert_string_equal(stored_names(), "");
    sim_bucket_cut(bed->store, false);
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    int64_t store_ms = bed->call.server_time_ms;
    sim_bucket_clock_set(bucket, -5000);
    assert_int_equal(bed_get(bed, "a"), 0);
    assert_int_equal(bed->call.server_time_ms, store_ms - 5000);
}

/* A caller that retries until it gets a definite result ends up with exactly its objects. */
static void retries_eventually_succeed(void **state)
{
    (void)state;
    enum { OBJECTS = 300 };
    sim_bucket_faults_set(
        bucket,
        &(struct sim_bucket_faults){
            .rejected = 200, .lost = 100, .late = 100, .late_ms = 100000, .latency_max_ms = 70000});
    char name[16];
    for (int i = 0; i < OBJECTS; i++) {
        (void)snprintf(name, sizeof(name), "%04d", i);
        for (int err = ERR_NET; err != 0 && err != ERR_EXISTS;) {
            err = bed_put(bed, name, name);
        }
    }
    (void)stored_names();
    assert_int_equal(bed->call.count, OBJECTS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(conforms_without_faults, setup, teardown),
        cmocka_unit_test_setup_teardown(lost_response_still_stores_object, setup, teardown),
        cmocka_unit_test_setup_teardown(late_put_lands_after_failure, setup, teardown),
        cmocka_unit_test_setup_teardown(listings_lag, setup, teardown),
        cmocka_unit_test_setup_teardown(rejects_corrupts_and_deletes, setup, teardown),
        cmocka_unit_test_setup_teardown(simulates_outage_and_partition, setup, teardown),
        cmocka_unit_test_setup_teardown(retries_eventually_succeed, setup, teardown),
    };
    return cmocka_run_group_tests_name("sim/world/bucket", tests, NULL, NULL);
}
