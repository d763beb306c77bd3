/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the file:// object store on a simulated disk that returns errors, loses power or hangs.
 */
#include "test/unit/objstore/bed.h"

static struct bed *bed;

static int open_at(const char *url, struct objstore **out, struct buf *error)
{
    struct objstore_options o = {.env = bed->env, .url = url};
    return objstore_open(&o, out, error);
}

static int setup(void **state)
{
    (void)state;
    struct buf error = BUF_INIT;
    bed = bed_create();
    assert_int_equal(env_mkdir_all(bed->env->disk, "/mnt/prod", 0755), 0);
    assert_int_equal(open_at("file:///mnt/prod/", &bed->store, &error), 0);
    assert_string_equal(bed->store->url, "file:///mnt/prod");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    bed_destroy(bed);
    return 0;
}

static void passes_conformance_checks(void **state)
{
    (void)state;
    bed_check_store(bed);
}

static void invalid_urls_are_rejected(void **state)
{
    (void)state;
    static const char *const urls[] = {"file://mnt/prod", "file://",   "file:///", "file:///a?b=c",
                                       "file:///a%20",    "/mnt/prod", "ftp://x/y"};
    for (size_t i = 0; i < ARRAY_LEN(urls); i++) {
        struct objstore *s = NULL;
        struct buf error = BUF_INIT;
        assert_int_equal(open_at(urls[i], &s, &error), ERR_INVALID);
        assert_non_null(strstr(buf_cstr(&error), "file://"));
        assert_null(s);
        buf_deinit(&error);
    }
}

static void validates_object_names(void **state)
{
    (void)state;
    char longest[LIMIT_OBJECT_NAME_BYTES + 2];
    memset(longest, 'x', sizeof(longest));
    longest[LIMIT_OBJECT_NAME_BYTES] = '\0';
    assert_true(objstore_name_is_valid(longest));
    longest[LIMIT_OBJECT_NAME_BYTES] = 'x';
    longest[LIMIT_OBJECT_NAME_BYTES + 1] = '\0';
    assert_false(objstore_name_is_valid(longest));
    static const char *const good[] = {"a", "0001-9f2c/log/00-1.zst", "A_b.c"};
    static const char *const bad[] = {"",     "/",    "/a",  "a/",   "a//b", ".",   "..",      ".a",
                                      "a/.b", "a/..", "a b", "a%2f", "a\\b", "a\n", "\xc3\xa4"};
    for (size_t i = 0; i < ARRAY_LEN(good); i++) {
        assert_true(objstore_name_is_valid(good[i]));
    }
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_false(objstore_name_is_valid(bad[i]));
    }
}

static void missing_root_is_never_created(void **state)
{
    (void)state;
    struct env_disk *disk = bed->env->disk;
    assert_int_equal(disk->ops->rmdir(disk, "/mnt/prod"), 0);
    assert_int_equal(bed_put(bed, "about", "x"), ERR_NET);
    assert_non_null(strstr(bed->call.error, "mount the file system"));
    assert_int_equal(bed_put(bed, "a/b/c", "x"), ERR_NET);
    assert_int_equal(bed_get(bed, "a"), ERR_NET);
    assert_int_equal(bed_list(bed, "", NULL, false), ERR_NET);
    assert_int_equal(bed_remove(bed, "a"), ERR_NET);
    assert_false(env_exists(disk, "/mnt/prod"));
}

/* ---- disk errors ---- */

struct fault {
    unsigned kinds;
    int disk_err;
    int err;
    const char *message;
};

static void disk_errors_are_reported_and_leave_no_object(void **state)
{
    (void)state;
    static const struct fault faults[] = {
        {SIM_OP_BIT(SIM_OP_WRITE), ERR_NO_SPACE, ERR_NO_SPACE, "free space"},
        {SIM_OP_BIT(SIM_OP_CREATE), ERR_ACCESS, ERR_ACCESS, "ReadWritePaths="},
        {SIM_OP_BIT(SIM_OP_MKDIR), ERR_ACCESS, ERR_ACCESS, "ReadWritePaths="},
        {SIM_OP_BIT(SIM_OP_SYNC), ERR_IO, ERR_IO, "kernel log"},
        {SIM_OP_BIT(SIM_OP_RENAME), ERR_NET, ERR_NET, "server"},
        {SIM_OP_BIT(SIM_OP_RENAME), ERR_NO_ROUTE, ERR_NET, "server"},
        {SIM_OP_BIT(SIM_OP_SYNC_DIR), ERR_IO, ERR_IO, "kernel log"},
    };
    struct sim_disk *disk = sim_disk_of(bed->env);
    for (size_t i = 0; i < ARRAY_LEN(faults); i++) {
        sim_disk_fail_match(disk, faults[i].kinds, "mnt/prod*", 1, false, faults[i].disk_err);
        assert_int_equal(bed_put(bed, "log/1", "x"), faults[i].err);
        assert_non_null(strstr(bed->call.error, faults[i].message));
        assert_non_null(strstr(bed->call.error, "file:///mnt/prod"));
        assert_int_equal(bed_list(bed, "", NULL, false), 0);
        assert_string_equal(buf_cstr(&bed->text), "");
        assert_int_equal(bed_put(bed, "log/1", "x"), 0);
        assert_int_equal(bed_remove(bed, "log/1"), 0);
    }
}

static void mkdir_error_names_the_whole_object(void **state)
{
    (void)state;
    sim_disk_fail_match(sim_disk_of(bed->env), SIM_OP_BIT(SIM_OP_MKDIR), "mnt/prod*", 1, false,
                        ERR_ACCESS);
    assert_int_equal(bed_put(bed, "0001-9f2c/log/1", "x"), ERR_ACCESS);
    assert_non_null(strstr(bed->call.error, " for 0001-9f2c/log/1: "));
}

/* Cuts the power after each disk operation of a put. An acknowledged object must be intact. An
 * unacknowledged one must be intact or absent, and the put can be retried. */
static void put_is_atomic_across_power_loss(void **state)
{
    (void)state;
    struct sim_disk *disk = sim_disk_of(bed->env);
    bool is_complete = false;
    for (uint64_t ops = 0; !is_complete; ops++) {
        assert_true(ops < 100);
        for (enum sim_crash_policy policy = 0; policy < SIM_CRASH_POLICIES_COUNT; policy++) {
            sim_disk_power_cut_after(disk, sim_disk_op_count(disk) + ops);
            bool is_put = bed_put(bed, "image/x/1", "content") == 0;
            is_complete = !sim_disk_is_cut(disk);
            sim_disk_crash(disk, policy, ops * 7 + policy);
            int err = bed_get(bed, "image/x/1");
            assert_true(err == 0 || (err == ERR_NOT_FOUND && !is_put));
            if (err == 0) {
                assert_true(slice_equal_cstr(rcbuf_slice(bed->call.bytes), "content"));
            }
            err = bed_put(bed, "image/x/1", "content");
            assert_true(err == 0 || err == ERR_EXISTS);
            assert_int_equal(bed_remove(bed, "image/x/1"), 0);
        }
    }
}

static void stale_temp_files_are_removed_after_a_day(void **state)
{
    (void)state;
    struct env_disk *disk = bed->env->disk;
    assert_int_equal(bed_put(bed, "log/1", "x"), 0);
    static const char *const names[] = {"/mnt/prod/log/.0123456789abcdef.tmp",
                                        "/mnt/prod/log/.0123456789abcdeg.tmp"};
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        assert_int_equal(env_write_file(disk, names[i], SLICE_LIT("half"), 0600), 0);
    }
    assert_int_equal(bed_list(bed, "", NULL, false), 0);
    assert_string_equal(buf_cstr(&bed->text), "log/1");
    assert_true(env_exists(disk, names[0]));
    sim_advance_ms(sim_of(bed->env), UINT64_C(25) * 3600 * 1000);
    assert_int_equal(bed_list(bed, "", NULL, false), 0);
    assert_false(env_exists(disk, names[0]));
    assert_true(env_exists(disk, names[1])); /* not the name of one of our temporary files */
}

/* ---- hung file system ---- */

static void hung_file_system_costs_one_timeout(void **state)
{
    (void)state;
    struct sim *sim = sim_of(bed->env);
    sim_worker_hold(bed->env, ENV_THREAD_BACKUP, true);
    uint64_t begin = sim_now_ns(sim);
    assert_int_equal(bed_put(bed, "log/1", "x"), ERR_NET);
    assert_non_null(strstr(bed->call.error, "does not respond"));
    assert_int_equal(sim_now_ns(sim) - begin, UINT64_C(1000000) * LIMIT_OBJECT_CALL_MS);
    begin = sim_now_ns(sim);
    assert_int_equal(bed_put(bed, "log/1", "x"), ERR_NET);
    assert_int_equal(sim_now_ns(sim), begin);
    assert_int_equal(sim_worker_jobs(bed->env, ENV_THREAD_BACKUP), 1);
    sim_worker_hold(bed->env, ENV_THREAD_BACKUP, false);
    sim_run_ready(sim);
    /* recovered; the timed-out put had no effect */
    assert_int_equal(bed_list(bed, "", NULL, false), 0);
    assert_string_equal(buf_cstr(&bed->text), "");
    assert_int_equal(bed_put(bed, "log/1", "x"), 0);
}

static void canceled_calls_never_complete_and_are_bounded(void **state)
{
    (void)state;
    sim_worker_hold(bed->env, ENV_THREAD_BACKUP, true);
    for (int i = 0; i < LIMIT_OBJECT_CALLS; i++) {
        objstore_get(bed->store, "a", &bed->call);
        objstore_cancel(bed->store, &bed->call);
        objstore_cancel(bed->store, &bed->call);
    }
    objstore_get(bed->store, "a", &bed->call);
    objstore_cancel(bed->store, &bed->call);
    assert_int_equal(bed_get(bed, "a"), ERR_NET);
    assert_int_equal(sim_worker_jobs(bed->env, ENV_THREAD_BACKUP), LIMIT_OBJECT_CALLS);
    /* teardown closes the store with all of them pending */
    sim_worker_hold(bed->env, ENV_THREAD_BACKUP, false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(passes_conformance_checks, setup, teardown),
        cmocka_unit_test_setup_teardown(invalid_urls_are_rejected, setup, teardown),
        cmocka_unit_test(validates_object_names),
        cmocka_unit_test_setup_teardown(missing_root_is_never_created, setup, teardown),
        cmocka_unit_test_setup_teardown(disk_errors_are_reported_and_leave_no_object, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(mkdir_error_names_the_whole_object, setup, teardown),
        cmocka_unit_test_setup_teardown(put_is_atomic_across_power_loss, setup, teardown),
        cmocka_unit_test_setup_teardown(stale_temp_files_are_removed_after_a_day, setup, teardown),
        cmocka_unit_test_setup_teardown(hung_file_system_costs_one_timeout, setup, teardown),
        cmocka_unit_test_setup_teardown(canceled_calls_never_complete_and_are_bounded, setup,
                                        teardown),
    };
    return cmocka_run_group_tests_name("object/file", tests, NULL, NULL);
}
