/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/file: a folder on a simulated disk, that fails, loses power or hangs.
 */
#include "test/unit/objstore/bed.h"

static struct bed *bed;

static int open_at(const char *url, struct object_store **out, struct buf *why)
{
    struct object_options o = {.env = bed->env, .url = url};
    return object_open(&o, out, why);
}

static int setup(void **state)
{
    (void)state;
    struct buf why = BUF_INIT;
    bed = bed_create();
    assert_int_equal(env_mkdir_all(bed->env->disk, "/mnt/prod", 0755), 0);
    assert_int_equal(open_at("file:///mnt/prod/", &bed->store, &why), 0);
    assert_string_equal(bed->store->url, "file:///mnt/prod");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    bed_destroy(bed);
    return 0;
}

static void does_what_every_store_does(void **state)
{
    (void)state;
    bed_check_store(bed);
}

static void urls_that_name_no_folder_are_refused(void **state)
{
    (void)state;
    static const char *const urls[] = {"file://mnt/prod", "file://",   "file:///", "file:///a?b=c",
                                       "file:///a%20",    "/mnt/prod", "ftp://x/y"};
    for (size_t i = 0; i < ARRAY_LEN(urls); i++) {
        struct object_store *s = NULL;
        struct buf why = BUF_INIT;
        assert_int_equal(open_at(urls[i], &s, &why), ERR_INVALID);
        assert_non_null(strstr(buf_cstr(&why), "file://"));
        assert_null(s);
        buf_deinit(&why);
    }
}

static void names_have_one_form(void **state)
{
    (void)state;
    char longest[LIMIT_OBJECT_NAME_BYTES + 2];
    memset(longest, 'x', sizeof(longest));
    longest[LIMIT_OBJECT_NAME_BYTES] = '\0';
    assert_true(object_name_is_valid(longest));
    longest[LIMIT_OBJECT_NAME_BYTES] = 'x';
    longest[LIMIT_OBJECT_NAME_BYTES + 1] = '\0';
    assert_false(object_name_is_valid(longest));
    static const char *const good[] = {"a", "0001-9f2c/log/00-1.zst", "A_b.c"};
    static const char *const bad[] = {"",     "/",    "/a",  "a/",   "a//b", ".",   "..",      ".a",
                                      "a/.b", "a/..", "a b", "a%2f", "a\\b", "a\n", "\xc3\xa4"};
    for (size_t i = 0; i < ARRAY_LEN(good); i++) {
        assert_true(object_name_is_valid(good[i]));
    }
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_false(object_name_is_valid(bad[i]));
    }
}

static void a_share_that_is_not_mounted_is_never_written_to(void **state)
{
    (void)state;
    struct env_disk *disk = bed->env->disk;
    assert_int_equal(disk->ops->rmdir(disk, "/mnt/prod"), 0);
    assert_int_equal(bed_put(bed, "about", "x"), ERR_NET);
    assert_non_null(strstr(bed->call.why, "mount the share"));
    assert_int_equal(bed_put(bed, "a/b/c", "x"), ERR_NET);
    assert_int_equal(bed_get(bed, "a"), ERR_NET);
    assert_int_equal(bed_list(bed, "", NULL, false), ERR_NET);
    assert_int_equal(bed_remove(bed, "a"), ERR_NET);
    assert_false(env_exists(disk, "/mnt/prod"));
}

/* ---- a disk that fails ---- */

struct fault {
    unsigned kinds;
    int disk_err;
    int err;
    const char *says;
};

static void errors_of_the_disk_are_told_and_leave_nothing(void **state)
{
    (void)state;
    static const struct fault faults[] = {
        {SIM_OP_BIT(SIM_OP_WRITE), ERR_NO_SPACE, ERR_NO_SPACE, "make room"},
        {SIM_OP_BIT(SIM_OP_CREATE), ERR_ACCESS, ERR_ACCESS, "ReadWritePaths="},
        {SIM_OP_BIT(SIM_OP_MKDIR), ERR_ACCESS, ERR_ACCESS, "ReadWritePaths="},
        {SIM_OP_BIT(SIM_OP_SYNC), ERR_IO, ERR_IO, "kernel's log"},
        {SIM_OP_BIT(SIM_OP_RENAME), ERR_NET, ERR_NET, "server"},
        {SIM_OP_BIT(SIM_OP_SYNC_DIR), ERR_IO, ERR_IO, "kernel's log"},
    };
    struct sim_disk *disk = sim_disk_of(bed->env);
    for (size_t i = 0; i < ARRAY_LEN(faults); i++) {
        sim_disk_fail_match(disk, faults[i].kinds, "mnt/prod*", 1, false, faults[i].disk_err);
        assert_int_equal(bed_put(bed, "log/1", "x"), faults[i].err);
        assert_non_null(strstr(bed->call.why, faults[i].says));
        assert_non_null(strstr(bed->call.why, "file:///mnt/prod"));
        assert_int_equal(bed_list(bed, "", NULL, false), 0);
        assert_string_equal(buf_cstr(&bed->text), "");
        assert_int_equal(bed_put(bed, "log/1", "x"), 0);
        assert_int_equal(bed_remove(bed, "log/1"), 0);
    }
}

/* A power cut after each operation of a put: what was answered is there, whole; what was not is
 * there whole or not at all, and can be put again. */
static void an_object_survives_a_power_cut_whole_or_not_at_all(void **state)
{
    (void)state;
    struct sim_disk *disk = sim_disk_of(bed->env);
    bool is_through = false;
    for (uint64_t ops = 0; !is_through; ops++) {
        assert_true(ops < 100);
        for (enum sim_crash_policy policy = 0; policy < SIM_CRASH_POLICIES_COUNT; policy++) {
            sim_disk_power_cut_after(disk, sim_disk_op_count(disk) + ops);
            bool is_put = bed_put(bed, "image/x/1", "content") == 0;
            is_through = !sim_disk_is_cut(disk);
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

static void what_killed_puts_left_goes_after_a_day(void **state)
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
    assert_true(env_exists(disk, names[1])); /* not ours */
}

/* ---- a share that hangs ---- */

static void a_share_that_hangs_costs_one_time_out(void **state)
{
    (void)state;
    struct sim *sim = sim_of(bed->env);
    sim_lane_hold(bed->env, ENV_LANE_BACKUP, true);
    uint64_t begin = sim_now_ns(sim);
    assert_int_equal(bed_put(bed, "log/1", "x"), ERR_NET);
    assert_non_null(strstr(bed->call.why, "does not answer"));
    assert_int_equal(sim_now_ns(sim) - begin, UINT64_C(1000000) * LIMIT_OBJECT_CALL_MS);
    begin = sim_now_ns(sim);
    assert_int_equal(bed_put(bed, "log/1", "x"), ERR_NET);
    assert_int_equal(sim_now_ns(sim), begin);
    assert_int_equal(sim_lane_jobs(bed->env, ENV_LANE_BACKUP), 1);
    sim_lane_hold(bed->env, ENV_LANE_BACKUP, false);
    sim_run_ready(sim);
    assert_int_equal(bed_list(bed, "", NULL, false), 0); /* it is back; the late put did nothing */
    assert_string_equal(buf_cstr(&bed->text), "");
    assert_int_equal(bed_put(bed, "log/1", "x"), 0);
}

static void cancelled_calls_never_answer_and_are_bounded(void **state)
{
    (void)state;
    sim_lane_hold(bed->env, ENV_LANE_BACKUP, true);
    for (int i = 0; i < LIMIT_OBJECT_CALLS; i++) {
        object_get(bed->store, "a", &bed->call);
        object_cancel(bed->store, &bed->call);
        object_cancel(bed->store, &bed->call);
    }
    object_get(bed->store, "a", &bed->call);
    object_cancel(bed->store, &bed->call);
    assert_int_equal(bed_get(bed, "a"), ERR_NET);
    assert_int_equal(sim_lane_jobs(bed->env, ENV_LANE_BACKUP), LIMIT_OBJECT_CALLS);
    sim_lane_hold(bed->env, ENV_LANE_BACKUP, false); /* teardown closes with all of them open */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(does_what_every_store_does, setup, teardown),
        cmocka_unit_test_setup_teardown(urls_that_name_no_folder_are_refused, setup, teardown),
        cmocka_unit_test(names_have_one_form),
        cmocka_unit_test_setup_teardown(a_share_that_is_not_mounted_is_never_written_to, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(errors_of_the_disk_are_told_and_leave_nothing, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(an_object_survives_a_power_cut_whole_or_not_at_all, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(what_killed_puts_left_goes_after_a_day, setup, teardown),
        cmocka_unit_test_setup_teardown(a_share_that_hangs_costs_one_time_out, setup, teardown),
        cmocka_unit_test_setup_teardown(cancelled_calls_never_answer_and_are_bounded, setup,
                                        teardown),
    };
    return cmocka_run_group_tests_name("object/file", tests, NULL, NULL);
}
