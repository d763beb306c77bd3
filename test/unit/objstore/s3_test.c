/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/s3: over a simulated network, beside a server that checks every signature.
 */
#include "objstore/http.h"
#include "test/unit/objstore/bed.h"
#include "test/unit/objstore/fake_s3.h"

#include <stdio.h>

#define URL "s3://backups/prod?endpoint=http://s3:9000"

static struct bed *bed;
static struct fake_s3 *fake;
/* Pairs of name and value. */
static const char *const with_keys[] = {"AWS_ACCESS_KEY_ID", FAKE_S3_ACCESS,
                                        "AWS_SECRET_ACCESS_KEY", FAKE_S3_SECRET, NULL};
static const char *const *variables;

static const char *variable(const char *name)
{
    for (const char *const *v = variables; *v != NULL; v += 2) {
        if (strcmp(v[0], name) == 0) {
            return v[1];
        }
    }
    return NULL;
}

static struct object_store *open_with(const char *credentials_file)
{
    struct object_options o = {
        .env = bed->env, .url = URL, .variable = variable, .credentials_file = credentials_file};
    struct object_store *s;
    struct buf why = BUF_INIT;
    assert_int_equal(object_open(&o, &s, &why), 0);
    return s;
}

static int setup(void **state)
{
    (void)state;
    variables = with_keys;
    bed = bed_create();
    fake = fake_s3_create(sim_of(bed->env));
    bed->store = open_with(NULL);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    assert_null(strstr(bed->call.why, "HUSH"));
    fake_s3_destroy(fake);
    bed_destroy(bed);
    return 0;
}

static void does_what_every_store_does(void **state)
{
    (void)state;
    bed_check_store(bed);
    assert_true(bed->call.store_ms > INT64_C(1767225600000));
}

static void large_bodies_go_in_pieces(void **state)
{
    (void)state;
    enum { BYTES = 3 << 20 };
    struct rcbuf *body = rcbuf_create(BYTES);
    for (size_t i = 0; i < BYTES; i++) {
        body->data[i] = (uint8_t)(i * 31 >> 3);
    }
    body->len = BYTES;
    object_put(bed->store, "image/1", body, &bed->call);
    assert_int_equal(bed_wait(bed), 0);
    assert_int_equal(bed_get(bed, "image/1"), 0);
    assert_true(slice_equal(rcbuf_slice(bed->call.bytes), rcbuf_slice(body)));
    rcbuf_unref(body);
}

static void a_wrong_clock_costs_one_question(void **state)
{
    (void)state;
    sim_wall_offset_set(bed->env, INT64_C(-86400) * 1000000000);
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    assert_int_equal(fake->requests, 2);
    assert_int_equal(bed_get(bed, "a"), 0);
    assert_int_equal(fake->requests, 3);
}

static void a_store_without_conditions_is_asked_plainly(void **state)
{
    (void)state;
    fake->is_old = true;
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    assert_true(bed->store->lacks_conditions);
    fake->requests = 0;
    assert_int_equal(bed_put(bed, "b", "x"), 0);
    assert_int_equal(fake->requests, 2); /* GET, PUT */
    assert_int_equal(bed_put(bed, "b", "y"), ERR_EXISTS);
    assert_int_equal(fake->requests, 3); /* no PUT */
    fake->is_old = false;
    sim_advance_ms(sim_of(bed->env), UINT64_C(3600) * 1000);
    assert_int_equal(bed_put(bed, "c", "x"), 0);
    assert_false(bed->store->lacks_conditions);
}

static void lists_go_on_past_what_others_have_there(void **state)
{
    (void)state;
    assert_int_equal(bed_put(bed, "log/1", "x"), 0);
    fake->strangers = 4;
    assert_int_equal(bed_list(bed, "", NULL, false), 0);
    assert_string_equal(buf_cstr(&bed->text), "log/1");
    assert_int_equal(fake->strangers, 0);
}

/* ---- what goes wrong ---- */

struct refusal {
    int status;
    const char *body;
    const char *region;
    int err;
    const char *says;
};

static void refusals_say_what_to_do(void **state)
{
    (void)state;
    static const struct refusal rows[] = {
        {404, "<Error><Code>NoSuchBucket</Code></Error>", NULL, ERR_NET, "make the bucket"},
        {403, "<Error><Code>InvalidAccessKeyId</Code></Error>", NULL, ERR_ACCESS, "renew"},
        {403, "<Error><Code>AccessDenied</Code></Error>", "us-east-1", ERR_ACCESS, "s3:PutObject"},
        {301, "<Error><Code>PermanentRedirect</Code></Error>", "eu-west-1", ERR_ACCESS,
         "region=eu-west-1"},
        {403, "", NULL, ERR_ACCESS, "cannot write a: 403; look"},
        {507, "", NULL, ERR_NO_SPACE, "make room"},
        {409, "<Error><Code>ConditionalRequestConflict</Code></Error>", NULL, ERR_NET, "again"},
        {503, "<Error><Code>SlowDown</Code></Error>", NULL, ERR_NET, "too much to do"},
        {502, "<html>Bad Gateway", NULL, ERR_NET, "a problem of its own"},
        {418, "", NULL, ERR_IO, "is this S3?"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        fake->bad_count = 1;
        fake->bad_status = rows[i].status;
        fake->bad_body = rows[i].body;
        fake->bad_region = rows[i].region;
        assert_int_equal(bed_put(bed, "a", "x"), rows[i].err);
        assert_non_null(strstr(bed->call.why, rows[i].says));
        assert_non_null(strstr(bed->call.why, "s3://backups/prod"));
    }
}

static void a_missing_object_may_be_removed_everywhere(void **state)
{
    (void)state;
    fake->bad_count = 1;
    fake->bad_status = 404;
    fake->bad_body = "<Error><Code>NoSuchKey</Code></Error>";
    assert_int_equal(bed_remove(bed, "a"), 0);
    fake->bad_count = 1;
    fake->bad_body = "<html>Not Found";
    assert_int_equal(bed_get(bed, "a"), ERR_NET); /* that is not S3's "no" */
}

static void a_page_of_something_else_is_no_list(void **state)
{
    (void)state;
    fake->bad_count = 1;
    fake->bad_status = 200;
    fake->bad_body = "<html>Please log in</html>";
    assert_int_equal(bed_list(bed, "", NULL, false), ERR_IO);
    assert_non_null(strstr(bed->call.why, "is the endpoint right"));
}

static void connections_that_were_closed_are_replaced(void **state)
{
    (void)state;
    struct sim_host *us = sim_host_of(bed->env), *them = sim_host_of(fake->env);
    fake->is_closing = true;
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    assert_int_equal(bed_put(bed, "b", "x"), 0);
    fake->is_closing = false;
    assert_int_equal(bed_put(bed, "c", "x"), 0);
    sim_net_reset_between(us, them);
    assert_int_equal(bed_put(bed, "d", "x"), 0);
}

static void a_connection_that_somebody_forgot_is_not_used(void **state)
{
    (void)state;
    struct sim *sim = sim_of(bed->env);
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    unsigned conns = (unsigned)net_server_stats(fake->server)->conns_accepted;
    assert_int_equal(bed_put(bed, "b", "x"), 0);
    assert_int_equal(net_server_stats(fake->server)->conns_accepted, conns);
    sim_advance_ms(sim, OBJECT_HTTP_IDLE_MS);
    assert_int_equal(bed_put(bed, "c", "x"), 0);
    assert_int_equal(net_server_stats(fake->server)->conns_accepted, conns + 1);
}

static void a_store_out_of_reach_ends_by_its_time(void **state)
{
    (void)state;
    struct sim *sim = sim_of(bed->env);
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    sim_net_cut(sim, sim_host_name(sim_host_of(bed->env)), "s3", true);
    uint64_t begin = sim_now_ns(sim);
    assert_int_equal(bed_put(bed, "b", "x"), ERR_NET);
    assert_true(sim_now_ns(sim) - begin <= UINT64_C(1000000) * LIMIT_OBJECT_CALL_MS);
    object_get(bed->store, "a", &bed->call);
    sim_advance_ms(sim, 100);
    object_cancel(bed->store, &bed->call);
    sim_net_cut(sim, sim_host_name(sim_host_of(bed->env)), "s3", false);
    assert_int_equal(bed_get(bed, "a"), 0);
    object_get(bed->store, "a", &bed->call);
    object_cancel(bed->store, &bed->call); /* it is on the lane when the store is closed */
}

/* ---- credentials ---- */

static void credentials_may_change_at_any_time(void **state)
{
    (void)state;
    struct object_store *own = bed->store;
    struct env_disk *disk = bed->env->disk;
    bed->store = open_with("/credentials");
    assert_int_equal(bed_put(bed, "a", "x"), ERR_ACCESS);
    assert_non_null(strstr(bed->call.why, "/credentials"));
    assert_int_equal(env_write_file(disk, "/credentials", SLICE_LIT("[other]\n"), 0600), 0);
    assert_int_equal(bed_put(bed, "a", "x"), ERR_ACCESS);
    assert_non_null(strstr(bed->call.why, "[default]"));
    static const char text[] = "[other]\naws_access_key_id=z\n; comment\n[default]\r\n"
                               "aws_access_key_id = " FAKE_S3_ACCESS "\r\n"
                               "aws_secret_access_key=" FAKE_S3_SECRET "\n"
                               "aws_session_token = first";
    assert_int_equal(env_write_file(disk, "/credentials", SLICE_LIT(text), 0600), 0);
    fake->token = "first";
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    fake->token = "second";
    assert_int_equal(bed_put(bed, "b", "x"), ERR_ACCESS);
    object_close(bed->store);
    bed->store = own;
}

static void store_again(const char *const *with)
{
    object_close(bed->store);
    variables = with;
    bed->store = open_with(NULL);
}

static void a_token_of_a_variable_is_sent(void **state)
{
    (void)state;
    static const char *const with[] = {"AWS_ACCESS_KEY_ID",
                                       FAKE_S3_ACCESS,
                                       "AWS_SECRET_ACCESS_KEY",
                                       FAKE_S3_SECRET,
                                       "AWS_SESSION_TOKEN",
                                       "second",
                                       NULL};
    fake->token = "second";
    assert_int_equal(bed_put(bed, "a", "x"), ERR_ACCESS);
    store_again(with);
    assert_int_equal(bed_put(bed, "a", "x"), 0);
}

static void on_other(struct object_call *c)
{
    assert_int_not_equal(c->err, 0);
}

static void a_machine_gives_credentials_for_some_time(void **state)
{
    (void)state;
    static const char *const with[] = {"AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://s3:9000/",
                                       NULL};
    store_again(with);
    struct object_call given_up = {.on_done = on_other}, other = {.on_done = on_other};
    const char *us = sim_host_name(sim_host_of(bed->env));
    sim_net_cut(sim_of(bed->env), us, "s3", true);
    object_get(bed->store, "z", &given_up); /* all wait for the same answer */
    object_get(bed->store, "z", &other);
    sim_advance_ms(sim_of(bed->env), 100);
    object_cancel(bed->store, &given_up);
    sim_net_cut(sim_of(bed->env), us, "s3", false);
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    assert_int_equal(other.err, ERR_NOT_FOUND);
    assert_int_equal(bed_put(bed, "b", "x"), 0);
    assert_int_equal(fake->gifts, 1);
    sim_advance_ms(sim_of(bed->env), 3400 * 1000); /* soon they end */
    assert_int_equal(bed_put(bed, "c", "x"), 0);
    assert_int_equal(fake->gifts, 2);
    fake->token = "another"; /* taken back before their time */
    assert_int_equal(bed_put(bed, "d", "x"), ERR_ACCESS);
    assert_int_equal(bed_put(bed, "d", "x"), 0);
    assert_int_equal(fake->gifts, 3);
}

static void containers_and_web_identities_prove_themselves(void **state)
{
    (void)state;
    static const char *const container[] = {
        "AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://s3:9000/container",
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "/proof", NULL};
    static const char *const web[] = {"AWS_WEB_IDENTITY_TOKEN_FILE",
                                      "/proof",
                                      "AWS_ROLE_ARN",
                                      "arn:aws:iam::1:role/b",
                                      "AWS_ENDPOINT_URL_STS",
                                      "http://s3:9000",
                                      NULL};
    static const char *const *const both[] = {container, web};
    for (size_t i = 0; i < ARRAY_LEN(both); i++) {
        struct env_disk *disk = bed->env->disk;
        store_again(both[i]);
        assert_int_equal(bed_get(bed, "a"), ERR_ACCESS);
        assert_non_null(strstr(bed->call.why, "/proof"));
        assert_int_equal(env_write_file(disk, "/proof", SLICE_LIT("ey.J0/+=\n"), 0600), 0);
        fake->proof = "another";
        assert_int_equal(bed_get(bed, "a"), ERR_ACCESS);
        assert_non_null(strstr(bed->call.why, "401 NoProof"));
        fake->proof = "ey.J0/+=";
        assert_int_equal(bed_get(bed, "a"), ERR_NOT_FOUND);
        assert_int_equal(disk->ops->unlink(disk, "/proof"), 0);
    }
}

static void without_credentials_it_is_said_what_to_do(void **state)
{
    (void)state;
    static const char *const nowhere[] = {"AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://x:1", NULL};
    static const char *const disabled[] = {"AWS_EC2_METADATA_DISABLED", "true", NULL};
    store_again(nowhere);
    assert_int_equal(bed_get(bed, "a"), ERR_ACCESS);
    assert_non_null(strstr(bed->call.why, "AWS_ACCESS_KEY_ID"));
    store_again(disabled);
    assert_int_equal(bed_get(bed, "a"), ERR_ACCESS);
    assert_non_null(strstr(bed->call.why, "name a file"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(does_what_every_store_does, setup, teardown),
        cmocka_unit_test_setup_teardown(large_bodies_go_in_pieces, setup, teardown),
        cmocka_unit_test_setup_teardown(a_wrong_clock_costs_one_question, setup, teardown),
        cmocka_unit_test_setup_teardown(a_store_without_conditions_is_asked_plainly, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(lists_go_on_past_what_others_have_there, setup, teardown),
        cmocka_unit_test_setup_teardown(refusals_say_what_to_do, setup, teardown),
        cmocka_unit_test_setup_teardown(a_missing_object_may_be_removed_everywhere, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_page_of_something_else_is_no_list, setup, teardown),
        cmocka_unit_test_setup_teardown(connections_that_were_closed_are_replaced, setup, teardown),
        cmocka_unit_test_setup_teardown(a_connection_that_somebody_forgot_is_not_used, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_store_out_of_reach_ends_by_its_time, setup, teardown),
        cmocka_unit_test_setup_teardown(credentials_may_change_at_any_time, setup, teardown),
        cmocka_unit_test_setup_teardown(a_token_of_a_variable_is_sent, setup, teardown),
        cmocka_unit_test_setup_teardown(a_machine_gives_credentials_for_some_time, setup, teardown),
        cmocka_unit_test_setup_teardown(containers_and_web_identities_prove_themselves, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(without_credentials_it_is_said_what_to_do, setup, teardown),
    };
    return cmocka_run_group_tests_name("object/s3", tests, NULL, NULL);
}
