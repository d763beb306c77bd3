/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the S3 object store over the simulated network, against a fake server that verifies
 * every signature.
 */
#include "net/http_exchange.h"
#include "objstore/proxy.h"
#include "test/unit/objstore/bed.h"
#include "test/unit/objstore/fake_s3.h"

#include <stdio.h>

#define URL "s3://backups/prod?endpoint=http://s3:9000"

static struct bed *bed;
static struct fake_s3 *fake;
/* Environment variables as alternating names and values. */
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

static struct objstore *open_with(const char *credentials_file)
{
    struct objstore_options o = {
        .env = bed->env, .url = URL, .get_env = variable, .credentials_file = credentials_file};
    struct objstore *s;
    struct buf error = BUF_INIT;
    assert_int_equal(objstore_open(&o, &s, &error), 0);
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
    assert_null(strstr(bed->call.error, "HUSH"));
    fake_s3_destroy(fake);
    bed_destroy(bed);
    return 0;
}

static void passes_conformance_checks(void **state)
{
    (void)state;
    bed_check_store(bed);
    assert_true(bed->call.server_time_ms > INT64_C(1767225600000));
}

static void large_object_round_trips(void **state)
{
    (void)state;
    enum { BYTES = 3 << 20 };
    struct rcbuf *body = rcbuf_create(BYTES);
    for (size_t i = 0; i < BYTES; i++) {
        body->data[i] = (uint8_t)(i * 31 >> 3);
    }
    body->len = BYTES;
    objstore_put(bed->store, "image/1", body, &bed->call);
    assert_int_equal(bed_wait(bed), 0);
    assert_int_equal(bed_get(bed, "image/1"), 0);
    assert_true(slice_equal(rcbuf_slice(bed->call.bytes), rcbuf_slice(body)));
    rcbuf_unref(body);
}

static void clock_skew_costs_one_retry(void **state)
{
    (void)state;
    sim_wall_offset_set(bed->env, INT64_C(-86400) * 1000000000);
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    assert_int_equal(fake->requests, 2);
    assert_int_equal(bed_get(bed, "a"), 0);
    assert_int_equal(fake->requests, 3);
}

static void falls_back_without_conditional_writes(void **state)
{
    (void)state;
    fake->is_legacy = true;
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    assert_true(bed->store->lacks_conditional_put);
    fake->requests = 0;
    assert_int_equal(bed_put(bed, "b", "x"), 0);
    assert_int_equal(fake->requests, 2); /* GET, PUT */
    assert_int_equal(bed_put(bed, "b", "y"), ERR_EXISTS);
    assert_int_equal(fake->requests, 3); /* no PUT */
    fake->is_legacy = false;
    sim_advance_ms(sim_of(bed->env), UINT64_C(3600) * 1000);
    assert_int_equal(bed_put(bed, "c", "x"), 0);
    assert_false(bed->store->lacks_conditional_put);
}

static void only_rejected_headers_are_dropped(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4; i++) {
        fake->is_legacy = (i & 1) != 0;
        fake->rejects_checksum = (i & 2) != 0;
        sim_advance_ms(sim_of(bed->env), UINT64_C(3600) * 1000);
        for (int put = 0; put < 2; put++) { /* the second uses the remembered mode */
            assert_int_equal(bed_put(bed, "a", "x"), 0);
            assert_int_equal(fake->had_checksum, !fake->rejects_checksum);
            assert_int_equal(bed->store->lacks_conditional_put, fake->is_legacy);
            assert_int_equal(bed_put(bed, "a", "y"), ERR_EXISTS);
            assert_int_equal(bed_remove(bed, "a"), 0);
        }
    }
}

static void listing_skips_pages_of_foreign_names(void **state)
{
    (void)state;
    assert_int_equal(bed_put(bed, "log/1", "x"), 0);
    fake->foreign_pages = 4;
    assert_int_equal(bed_list(bed, "", NULL, false), 0);
    assert_string_equal(buf_cstr(&bed->text), "log/1");
    assert_int_equal(fake->foreign_pages, 0);
    assert_false(bed->call.has_more);
}

static void listing_without_progress_fails(void **state)
{
    (void)state;
    fake->foreign_pages = 5000;
    bed->call.timeout_ms = 600000;
    assert_int_equal(bed_list(bed, "", NULL, false), ERR_IO);
    assert_non_null(strstr(bed->call.error, "too many consecutive pages"));
    assert_int_equal(fake->requests, 1000);
}

static void failed_listing_has_no_entries(void **state)
{
    (void)state;
    fake->injected_count = 1;
    fake->injected_status = 200;
    fake->injected_body = "<ListBucketResult><IsTruncated>false</IsTruncated>"
                          "<Contents><Key>prod/b</Key><Size>1</Size></Contents>"
                          "<Contents><Key>prod/a</Key><Size>1</Size></Contents></ListBucketResult>";
    assert_int_equal(bed_list(bed, "", NULL, false), ERR_IO);
    assert_int_equal(bed->call.count, 0);
    fake->injected_count = 1;
    fake->injected_status = 404;
    fake->injected_body = "<Error><Code>NoSuchKey</Code></Error>";
    assert_int_equal(bed_list(bed, "", NULL, false), ERR_NET);
}

/* ---- errors ---- */

struct error_case {
    int status;
    const char *body;
    const char *region;
    int err;
    const char *message;
};

static void errors_suggest_a_remedy(void **state)
{
    (void)state;
    static const struct error_case rows[] = {
        {403, "<Error><Code>InvalidObjectState</Code></Error>", NULL, ERR_ARCHIVED, "is archived"},
        {404, "<Error><Code>NoSuchBucket</Code></Error>", NULL, ERR_NET, "create the bucket"},
        {403, "<Error><Code>InvalidAccessKeyId</Code></Error>", NULL, ERR_ACCESS,
         "check the credentials"},
        {403, "<Error><Code>AccessDenied</Code></Error>", "us-east-1", ERR_ACCESS, "s3:PutObject"},
        {301, "<Error><Code>PermanentRedirect</Code></Error>", "eu-west-1", ERR_ACCESS,
         "region=eu-west-1"},
        {403, "", NULL, ERR_ACCESS, "cannot write a: 403; check"},
        {507, "", NULL, ERR_NO_SPACE, "free space"},
        {409, "<Error><Code>ConditionalRequestConflict</Code></Error>", NULL, ERR_NET, "retried"},
        {503, "<Error><Code>SlowDown</Code></Error>", NULL, ERR_NET, "is overloaded"},
        {502, "<html>Bad Gateway", NULL, ERR_NET, "the S3 server failed"},
        {418, "", NULL, ERR_IO, "endpoint is an S3 service"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        fake->injected_count = 1;
        fake->injected_status = rows[i].status;
        fake->injected_body = rows[i].body;
        fake->injected_region = rows[i].region;
        assert_int_equal(bed_put(bed, "a", "x"), rows[i].err);
        assert_non_null(strstr(bed->call.error, rows[i].message));
        assert_non_null(strstr(bed->call.error, "s3://backups/prod"));
    }
}

static void only_no_such_key_means_missing(void **state)
{
    (void)state;
    fake->injected_count = 1;
    fake->injected_status = 404;
    fake->injected_body = "<Error><Code>NoSuchKey</Code></Error>";
    assert_int_equal(bed_remove(bed, "a"), 0);
    fake->injected_count = 1;
    fake->injected_body = "<html>Not Found";
    /* a 404 without NoSuchKey does not prove absence */
    assert_int_equal(bed_get(bed, "a"), ERR_NET);
}

static void html_response_is_not_a_listing(void **state)
{
    (void)state;
    fake->injected_count = 1;
    fake->injected_status = 200;
    fake->injected_body = "<html>Please log in</html>";
    assert_int_equal(bed_list(bed, "", NULL, false), ERR_IO);
    assert_non_null(strstr(bed->call.error, "not return a valid S3 response"));
}

static void connections_that_were_closed_are_replaced(void **state)
{
    (void)state;
    struct sim_host *us = sim_host_of(bed->env), *them = sim_host_of(fake->env);
    fake->closes_connections = true;
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    assert_int_equal(bed_put(bed, "b", "x"), 0);
    fake->closes_connections = false;
    assert_int_equal(bed_put(bed, "c", "x"), 0);
    sim_net_reset_between(us, them);
    assert_int_equal(bed_put(bed, "d", "x"), 0);
}

static void idle_connection_is_not_reused(void **state)
{
    (void)state;
    struct sim *sim = sim_of(bed->env);
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    unsigned conns = (unsigned)net_server_stats(fake->server)->conns_accepted;
    assert_int_equal(bed_put(bed, "b", "x"), 0);
    assert_int_equal(net_server_stats(fake->server)->conns_accepted, conns);
    sim_advance_ms(sim, OBJSTORE_IDLE_MS);
    assert_int_equal(bed_put(bed, "c", "x"), 0);
    assert_int_equal(net_server_stats(fake->server)->conns_accepted, conns + 1);
}

static void unreachable_store_times_out(void **state)
{
    (void)state;
    struct sim *sim = sim_of(bed->env);
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    sim_net_cut(sim, sim_host_name(sim_host_of(bed->env)), "s3", true);
    uint64_t begin = sim_now_ns(sim);
    assert_int_equal(bed_put(bed, "b", "x"), ERR_NET);
    assert_true(sim_now_ns(sim) - begin <= UINT64_C(1000000) * LIMIT_OBJECT_CALL_MS);
    objstore_get(bed->store, "a", &bed->call);
    sim_advance_ms(sim, 100);
    objstore_cancel(bed->store, &bed->call);
    sim_net_cut(sim, sim_host_name(sim_host_of(bed->env)), "s3", false);
    assert_int_equal(bed_get(bed, "a"), 0);
    objstore_get(bed->store, "a", &bed->call);
    /* the job is still on the worker when the store closes */
    objstore_cancel(bed->store, &bed->call);
}

/* ---- credentials ---- */

static void credentials_file_is_reloaded(void **state)
{
    (void)state;
    struct objstore *own = bed->store;
    struct env_disk *disk = bed->env->disk;
    bed->store = open_with("/credentials");
    assert_int_equal(bed_put(bed, "a", "x"), ERR_ACCESS);
    assert_non_null(strstr(bed->call.error, "/credentials"));
    assert_int_equal(env_write_file(disk, "/credentials", SLICE_LIT("[other]\n"), 0600), 0);
    assert_int_equal(bed_put(bed, "a", "x"), ERR_ACCESS);
    assert_non_null(strstr(bed->call.error, "[default]"));
    static const char text[] = "[other]\naws_access_key_id=z\n; comment\n[default]\r\n"
                               "aws_access_key_id = " FAKE_S3_ACCESS "\r\n"
                               "aws_secret_access_key=" FAKE_S3_SECRET "\n"
                               "aws_session_token = first";
    assert_int_equal(env_write_file(disk, "/credentials", SLICE_LIT(text), 0600), 0);
    fake->token = "first";
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    fake->token = "second";
    assert_int_equal(bed_put(bed, "b", "x"), ERR_ACCESS);
    objstore_close(bed->store);
    bed->store = own;
}

static void reopen_store(const char *const *with)
{
    objstore_close(bed->store);
    variables = with;
    bed->store = open_with(NULL);
}

static void session_token_from_environment_is_sent(void **state)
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
    reopen_store(with);
    assert_int_equal(bed_put(bed, "a", "x"), 0);
}

static void on_other(struct objstore_call *c)
{
    assert_int_not_equal(c->err, 0);
}

static void instance_credentials_are_cached_and_refreshed(void **state)
{
    (void)state;
    static const char *const with[] = {"AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://s3:9000/",
                                       NULL};
    reopen_store(with);
    struct objstore_call canceled = {.on_done = on_other}, other = {.on_done = on_other};
    const char *us = sim_host_name(sim_host_of(bed->env));
    sim_net_cut(sim_of(bed->env), us, "s3", true);
    /* both calls wait for the same credentials request */
    objstore_get(bed->store, "z", &canceled);
    objstore_get(bed->store, "z", &other);
    sim_advance_ms(sim_of(bed->env), 100);
    objstore_cancel(bed->store, &canceled);
    sim_net_cut(sim_of(bed->env), us, "s3", false);
    assert_int_equal(bed_put(bed, "a", "x"), 0);
    assert_int_equal(other.err, ERR_NOT_FOUND);
    assert_int_equal(bed_put(bed, "b", "x"), 0);
    assert_int_equal(fake->credentials_issued, 1);
    sim_advance_ms(sim_of(bed->env), 3400 * 1000); /* close to expiry */
    assert_int_equal(bed_put(bed, "c", "x"), 0);
    assert_int_equal(fake->credentials_issued, 2);
    fake->token = "another"; /* revoked before expiry */
    assert_int_equal(bed_put(bed, "d", "x"), ERR_ACCESS);
    assert_int_equal(bed_put(bed, "d", "x"), 0);
    assert_int_equal(fake->credentials_issued, 3);
}

static void container_and_web_identity_send_token(void **state)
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
        reopen_store(both[i]);
        assert_int_equal(bed_get(bed, "a"), ERR_ACCESS);
        assert_non_null(strstr(bed->call.error, "/proof"));
        assert_int_equal(env_write_file(disk, "/proof", SLICE_LIT("ey.J0/+=\n"), 0600), 0);
        fake->identity_token = "another";
        assert_int_equal(bed_get(bed, "a"), ERR_ACCESS);
        assert_non_null(strstr(bed->call.error, "401 NoProof"));
        fake->identity_token = "ey.J0/+=";
        assert_int_equal(bed_get(bed, "a"), ERR_NOT_FOUND);
        assert_int_equal(disk->ops->unlink(disk, "/proof"), 0);
    }
}

static void container_token_may_contain_spaces(void **state)
{
    (void)state;
    static const char *const tokens[] = {"Bearer a b", "Bearer a b\r\n", "Bearer a\r\nX: y", "a\nb",
                                         "a\rb"};
    fake->identity_token = "Bearer a b";
    for (size_t i = 0; i < ARRAY_LEN(tokens); i++) {
        const char *const with[] = {"AWS_CONTAINER_CREDENTIALS_FULL_URI",
                                    "http://s3:9000/container", "AWS_CONTAINER_AUTHORIZATION_TOKEN",
                                    tokens[i], NULL};
        reopen_store(with);
        assert_int_equal(bed_get(bed, "a"), i < 2 ? ERR_NOT_FOUND : ERR_ACCESS);
        assert_int_equal(strstr(bed->call.error, "not a single line") == NULL, i < 2);
    }
    assert_int_equal(fake->credentials_issued, 2);
}

static void profile_keys_ignore_case(void **state)
{
    (void)state;
    static const char *const files[] = {"AWS_SHARED_CREDENTIALS_FILE", "AWS_CONFIG_FILE"};
    static const char text[] = "[default]\nAWS_ACCESS_KEY_ID=" FAKE_S3_ACCESS "\n"
                               "AWS_SECRET_ACCESS_KEY = " FAKE_S3_SECRET "\n"
                               "Aws_Session_Token = MixedCase\n"
                               "[DEFAULT]\naws_access_key_id = other\n";
    assert_int_equal(env_write_file(bed->env->disk, "/profile", SLICE_LIT(text), 0600), 0);
    fake->token = "MixedCase";
    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        const char *const with[] = {files[i], "/profile", NULL};
        reopen_store(with);
        assert_int_equal(bed_get(bed, "a"), ERR_NOT_FOUND);
    }
}

static void missing_credentials_suggest_a_remedy(void **state)
{
    (void)state;
    static const char *const nowhere[] = {"AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://x:1", NULL};
    static const char *const disabled[] = {"AWS_EC2_METADATA_DISABLED", "true", NULL};
    reopen_store(nowhere);
    assert_int_equal(bed_get(bed, "a"), ERR_ACCESS);
    assert_non_null(strstr(bed->call.error, "AWS_ACCESS_KEY_ID"));
    reopen_store(disabled);
    assert_int_equal(bed_get(bed, "a"), ERR_ACCESS);
    assert_non_null(strstr(bed->call.error, "set CAIRN_BACKUP_CREDENTIALS_FILE"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(passes_conformance_checks, setup, teardown),
        cmocka_unit_test_setup_teardown(large_object_round_trips, setup, teardown),
        cmocka_unit_test_setup_teardown(clock_skew_costs_one_retry, setup, teardown),
        cmocka_unit_test_setup_teardown(falls_back_without_conditional_writes, setup, teardown),
        cmocka_unit_test_setup_teardown(only_rejected_headers_are_dropped, setup, teardown),
        cmocka_unit_test_setup_teardown(listing_skips_pages_of_foreign_names, setup, teardown),
        cmocka_unit_test_setup_teardown(listing_without_progress_fails, setup, teardown),
        cmocka_unit_test_setup_teardown(failed_listing_has_no_entries, setup, teardown),
        cmocka_unit_test_setup_teardown(errors_suggest_a_remedy, setup, teardown),
        cmocka_unit_test_setup_teardown(only_no_such_key_means_missing, setup, teardown),
        cmocka_unit_test_setup_teardown(html_response_is_not_a_listing, setup, teardown),
        cmocka_unit_test_setup_teardown(connections_that_were_closed_are_replaced, setup, teardown),
        cmocka_unit_test_setup_teardown(idle_connection_is_not_reused, setup, teardown),
        cmocka_unit_test_setup_teardown(unreachable_store_times_out, setup, teardown),
        cmocka_unit_test_setup_teardown(credentials_file_is_reloaded, setup, teardown),
        cmocka_unit_test_setup_teardown(session_token_from_environment_is_sent, setup, teardown),
        cmocka_unit_test_setup_teardown(instance_credentials_are_cached_and_refreshed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(container_and_web_identity_send_token, setup, teardown),
        cmocka_unit_test_setup_teardown(container_token_may_contain_spaces, setup, teardown),
        cmocka_unit_test_setup_teardown(profile_keys_ignore_case, setup, teardown),
        cmocka_unit_test_setup_teardown(missing_credentials_suggest_a_remedy, setup, teardown),
    };
    return cmocka_run_group_tests_name("object/s3", tests, NULL, NULL);
}
