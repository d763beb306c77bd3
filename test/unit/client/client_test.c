/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of client failover, retries and deadlines over fake channels and a fake clock.
 */
#include "fixture.h"

static void on_writable(void *arg)
{
    struct result *r = arg;
    r->writables++;
}

static struct client_call *start_open(struct client *c, struct result *r)
{
    static const struct grpc_metadata own[3] = {{SLICE_LIT("a"), SLICE_LIT("1")}};
    *r = (struct result){0};
    struct client_call *call =
        client_call_start(c, &(struct client_call_options){.method = "/s/m",
                                                           .is_read = true,
                                                           .is_client_stream = true,
                                                           .metadata = own,
                                                           .metadata_count = ARRAY_LEN(own),
                                                           .on_message = on_message,
                                                           .on_writable = on_writable,
                                                           .on_done = on_done,
                                                           .arg = r});
    run_deferred();
    return call;
}

/* ---- tests ---- */

static void stream_is_not_retried_after_a_second_message(void **state)
{
    (void)state;
    struct result r;
    struct client *c = fixture_client(2);
    struct client_call *call = start_open(c, &r);
    channel_up(0);
    channel_up(1);
    assert_int_equal(calls[0].metadata_count, 3); /* only the caller's metadata */
    end_call(&calls[0], GRPC_UNAVAILABLE, "gone", true);
    assert_int_equal(call_count, 2); /* only the first message was lost, so it is resent */
    assert_int_equal(r.writables, 0);
    calls[1].ops->on_writable(calls[1].arg, &calls[1]);
    assert_int_equal(r.writables, 1);
    assert_true(client_call_send(call, SLICE_LIT("second")));
    assert_int_equal(client_call_queued(call), 2);
    client_call_half_close(call);
    assert_false(calls[1].is_open);
    end_call(&calls[1], GRPC_UNAVAILABLE, "gone", false);
    assert_int_equal(r.done, 1);
    assert_int_equal(r.code, GRPC_UNAVAILABLE);
    assert_int_equal(call_count, 2);
    fixture_finish(c);
}

static void waits_for_a_connection(void **state)
{
    (void)state;
    struct result r;
    struct client *c = fixture_client(2);
    client_token_set(c, "secret");
    call_start(c, &r, false, 5000);
    assert_int_equal(channel_count, 2);
    assert_int_equal(call_count, 0);
    channel_down(0);
    channel_up(1);
    assert_int_equal(call_count, 1);
    assert_string_equal(calls[0].channel->addr, "b:1");
    assert_true(calls[0].has_token);
    calls[0].ops->on_message(calls[0].arg, &calls[0], SLICE_LIT("x"));
    end_call(&calls[0], GRPC_OK, "", true);
    assert_int_equal(r.done, 1);
    assert_int_equal(r.messages, 1);
    assert_int_equal(r.code, GRPC_OK);
    fixture_finish(c);
}

static void endpoints_are_used_round_robin(void **state)
{
    (void)state;
    struct result r[4];
    struct client *c = fixture_client(2);
    call_start(c, &r[0], true, 0);
    channel_up(0);
    channel_up(1);
    for (size_t i = 1; i < 4; i++) {
        call_start(c, &r[i], true, 0);
    }
    assert_int_equal(call_count, 4);
    assert_string_equal(calls[1].channel->addr, "b:1");
    assert_string_equal(calls[2].channel->addr, "a:1");
    assert_string_equal(calls[3].channel->addr, "b:1");
    fixture_finish(c);
    assert_int_equal(r[3].done, 0); /* destroying the client runs no callbacks */
}

static void reads_are_retried(void **state)
{
    (void)state;
    struct result r;
    struct client *c = fixture_client(3);
    call_start(c, &r, true, 5000);
    channel_up(0);
    channel_up(1);
    channel_up(2);
    /* The client backs off after trying a majority of the endpoints. */
    end_call(&calls[0], GRPC_UNAVAILABLE, "etcdserver: leader changed", true);
    assert_int_equal(call_count, 2);
    end_call(&calls[1], GRPC_UNAVAILABLE, "etcdserver: leader changed", true);
    assert_int_equal(call_count, 2);
    advance_ms(20);
    assert_int_equal(call_count, 2);
    advance_ms(10);
    assert_int_equal(call_count, 3);
    assert_true(calls[2].timeout_ms < 5000);
    end_call(&calls[2], GRPC_OK, "", true);
    assert_int_equal(r.done, 1);
    assert_int_equal(r.code, GRPC_OK);
    fixture_finish(c);
}

static void writes_are_never_sent_twice(void **state)
{
    (void)state;
    struct result r;
    struct client *c = fixture_client(1);
    call_start(c, &r, false, 5000);
    channel_up(0);
    end_call(&calls[0], GRPC_UNAVAILABLE, "etcdserver: leader changed", true);
    assert_int_equal(r.done, 1);
    assert_int_equal(r.code, GRPC_UNAVAILABLE);
    assert_string_equal(r.text, "etcdserver: leader changed");
    /* A write is retried only if it was not sent. */
    call_start(c, &r, false, 5000);
    end_call(&calls[1], GRPC_UNAVAILABLE, "refused", false);
    advance_ms(30);
    assert_int_equal(call_count, 3);
    end_call(&calls[2], GRPC_OK, "", true);
    assert_int_equal(r.code, GRPC_OK);
    fixture_finish(c);
}

static void other_codes_are_final(void **state)
{
    (void)state;
    struct result r;
    struct client *c = fixture_client(1);
    call_start(c, &r, true, 0);
    channel_up(0);
    end_call(&calls[0], GRPC_OUT_OF_RANGE,
             "etcdserver: mvcc: required revision is a future revision", true);
    assert_int_equal(r.done, 1);
    assert_string_equal(r.text, "etcdserver: mvcc: required revision is a future revision");
    call_start(c, &r, true, 0);
    end_call(&calls[1], GRPC_UNIMPLEMENTED, "unknown method X for service Y", true);
    assert_string_equal(r.text,
                        "rpc error: code = Unimplemented desc = unknown method X for service Y");
    fixture_finish(c);
}

/* Writes are retried too, because the server did not execute them. */
static void transient_rejections_are_retried(void **state)
{
    (void)state;
    static const char learner[] = "etcdserver: rpc not supported for learner";
    static const char old[] = "etcdserver: revision of auth store is old";
    struct result r;
    struct client *c = fixture_client(2);
    call_start(c, &r, false, 0);
    channel_up(0);
    channel_up(1);
    end_call(&calls[0], GRPC_FAILED_PRECONDITION, learner, true);
    advance_ms(30);
    assert_int_equal(call_count, 2);
    assert_ptr_not_equal(calls[0].channel, calls[1].channel);
    end_call(&calls[1], GRPC_INVALID_ARGUMENT, old, true); /* authenticated by certificate */
    advance_ms(30);
    assert_int_equal(call_count, 3);
    end_call(&calls[2], GRPC_OK, "", true);
    assert_int_equal(r.done, 1);
    assert_int_equal(r.code, GRPC_OK);
    /* A token that the caller supplied cannot be refreshed. */
    client_token_set(c, "given");
    call_start(c, &r, false, 0);
    end_call(&calls[3], GRPC_INVALID_ARGUMENT, old, true);
    assert_int_equal(r.done, 1);
    assert_string_equal(r.text, old);
    fixture_finish(c);
    /* There is no other endpoint to try. */
    c = fixture_client(1);
    call_start(c, &r, true, 0);
    channel_up(0);
    end_call(&calls[0], GRPC_FAILED_PRECONDITION, learner, true);
    assert_int_equal(r.done, 1);
    assert_string_equal(r.text, learner);
    fixture_finish(c);
}

static void a_stream_with_messages_is_final(void **state)
{
    (void)state;
    struct result r;
    struct client *c = fixture_client(1);
    call_start(c, &r, true, 0);
    channel_up(0);
    calls[0].ops->on_message(calls[0].arg, &calls[0], SLICE_LIT("x"));
    end_call(&calls[0], GRPC_UNAVAILABLE, "closed", true);
    assert_int_equal(r.done, 1);
    assert_int_equal(r.code, GRPC_UNAVAILABLE);
    fixture_finish(c);
}

static void attempts_are_limited(void **state)
{
    (void)state;
    struct result r;
    struct client *c = fixture_client(1);
    call_start(c, &r, true, 0);
    channel_up(0);
    for (size_t i = 0; i < CLIENT_ATTEMPTS_MAX; i++) {
        assert_int_equal(r.done, 0);
        end_call(&calls[i], GRPC_UNAVAILABLE, "no", true);
        advance_ms(30);
    }
    assert_int_equal(r.done, 1);
    assert_int_equal(call_count, CLIENT_ATTEMPTS_MAX);
    fixture_finish(c);
}

static void deadlines_end_calls_in_any_state(void **state)
{
    (void)state;
    struct result waiting;
    struct result running;
    struct client *c = fixture_client(1);
    call_start(c, &waiting, false, 1000);
    advance_ms(999);
    assert_int_equal(waiting.done, 0);
    advance_ms(1);
    assert_int_equal(waiting.done, 1);
    assert_true(waiting.is_deadline);
    assert_string_equal(waiting.text, "context deadline exceeded");
    channel_up(0);
    call_start(c, &running, true, 500);
    assert_int_equal(call_count, 1);
    advance_ms(500);
    assert_int_equal(running.done, 1);
    assert_true(calls[0].is_done);
    /* A stream reset just before the deadline counts as the deadline, because the server's clock
     * may be slightly faster. An early reset does not. */
    call_start(c, &running, false, 500);
    advance_ms(495);
    end_call(&calls[1], GRPC_CANCELLED, "stream terminated by RST_STREAM", true);
    assert_true(running.is_deadline);
    call_start(c, &running, false, 500);
    advance_ms(100);
    end_call(&calls[2], GRPC_CANCELLED, "stream terminated by RST_STREAM", true);
    assert_false(running.is_deadline);
    assert_int_equal(running.code, GRPC_CANCELLED);
    call_start(c, &running, true, CLIENT_TIMEOUT_EXPIRED);
    advance_ms(0);
    assert_true(running.is_deadline);
    assert_int_equal(call_count, 3);
    fixture_finish(c);
}

static void reconnects_with_backoff(void **state)
{
    (void)state;
    struct result r;
    struct client *c = fixture_client(1);
    call_start(c, &r, true, 0);
    channel_down(0);
    assert_string_equal(client_last_failure(c), "connection refused");
    assert_int_equal(channel_count, 1);
    advance_ms(CLIENT_RECONNECT_MS);
    assert_int_equal(channel_count, 2);
    channel_down(1);
    advance_ms(CLIENT_RECONNECT_MS);
    assert_int_equal(channel_count, 2);
    advance_ms(CLIENT_RECONNECT_MS);
    assert_int_equal(channel_count, 3);
    channel_up(2);
    assert_int_equal(call_count, 1);
    /* A connection that was established is redialed without backoff. */
    end_call(&calls[0], GRPC_UNAVAILABLE, "closed", true);
    channel_down(2);
    advance_ms(30);
    assert_int_equal(channel_count, 4);
    fixture_finish(c);
}

/* If no endpoint ever connected, a call fails at the first connection error after the timeout. */
static void call_fails_after_the_connect_timeout(void **state)
{
    (void)state;
    struct result r;
    struct client *c = fixture_client_with_timeout(2, 600);
    call_start(c, &r, false, 5000);
    channel_down(0);
    advance_ms(700);
    channel_down(2); /* the first endpoint again; the second is still connecting */
    assert_int_equal(r.done, 0);
    assert_string_equal(client_endpoint_at(c, 0).failure, "connection refused");
    assert_string_equal(client_endpoint_at(c, 1).failure, "");
    channel_down(1);
    assert_int_equal(r.done, 1);
    assert_int_equal(r.code, GRPC_UNAVAILABLE);
    assert_false(r.is_deadline);
    fixture_finish(c);
}

/* Once an endpoint has connected, only the call's deadline limits the wait. */
static void connect_timeout_does_not_apply_to_reconnects(void **state)
{
    (void)state;
    struct result r;
    struct client *c = fixture_client_with_timeout(1, 600);
    call_start(c, &r, true, 5000);
    channel_up(0);
    assert_true(client_endpoint_at(c, 0).is_up);
    assert_int_equal(client_endpoint_at(c, 0).cert_expiry_s, 7);
    end_call(&calls[0], GRPC_UNAVAILABLE, "closed", true);
    channel_down(0);
    advance_ms(800);
    channel_down(1);
    assert_int_equal(r.done, 0);
    advance_ms(5000);
    assert_true(r.is_deadline);
    fixture_finish(c);
}

static void drains_after_goaway(void **state)
{
    (void)state;
    struct result r;
    struct result r2;
    struct client *c = fixture_client(2);
    call_start(c, &r, true, 0);
    channel_up(0);
    channel_up(1);
    channels[0].opts.events->on_goaway(channels[0].opts.arg);
    for (size_t i = 0; i < 3; i++) {
        call_start(c, &r2, true, 0);
        assert_string_equal(calls[call_count - 1].channel->addr, "b:1");
    }
    fixture_finish(c);
}

/* Used-up stream IDs are reported in the same way. */
static void replaces_a_connection_that_a_long_call_keeps_open(void **state)
{
    (void)state;
    struct result watch, next;
    struct client *c = fixture_client(1);
    call_start(c, &watch, true, 0);
    channel_up(0);
    channels[0].opts.events->on_goaway(channels[0].opts.arg);
    call_start(c, &next, false, 0);
    assert_int_equal(channel_count, 2);
    channel_up(1);
    assert_ptr_equal(calls[1].channel, &channels[1]);
    assert_true(watch.done == 0 && !channels[0].is_destroyed);
    end_call(&calls[0], GRPC_OK, "", true);
    channel_down(0);
    assert_true(channels[0].is_destroyed && client_endpoint_at(c, 0).is_up);
    fixture_finish(c);
}

static void cancel_reports_once(void **state)
{
    (void)state;
    struct result r;
    struct client *c = fixture_client(1);
    struct client_call *call = call_start(c, &r, true, 0);
    client_call_cancel(call);
    assert_int_equal(r.done, 1);
    assert_int_equal(r.code, GRPC_CANCELLED);
    call = call_start(c, &r, true, 0);
    channel_up(0);
    client_call_cancel(call);
    assert_int_equal(r.done, 1);
    assert_true(calls[0].is_done);
    fixture_finish(c);
}

static void rejects_oversized_requests(void **state)
{
    (void)state;
    struct result r = {0};
    struct client *c = fixture_client(1);
    static const char body[CLIENT_SEND_BYTES_DEFAULT + 1];
    client_call_start(c, &(struct client_call_options){.method = "/s/m",
                                                       .body = slice_make(body, sizeof(body)),
                                                       .on_done = on_done,
                                                       .arg = &r});
    assert_int_equal(r.done, 0);
    advance_ms(1);
    assert_string_equal(r.text, "rpc error: code = ResourceExhausted desc = trying to send message "
                                "larger than max (2097153 vs. 2097152)");
    fixture_finish(c);
}

static void rejects_invalid_configuration(void **state)
{
    (void)state;
    struct client *c;
    struct slice list[] = {slice_cstr("https://a:1")};
    struct client_conf conf = {.env = &fake_env, .endpoints = list, .endpoint_count = 0};
    fixture_finish(fixture_client(1)); /* resets the fakes */
    assert_int_equal(client_create(&conf, &c), ERR_INVALID);
    conf.endpoint_count = 1;
    assert_int_equal(client_create(&conf, &c), ERR_UNSUPPORTED);
    list[0] = SLICE_NULL;
    assert_int_equal(client_create(&conf, &c), ERR_INVALID);
}

static void check_logins_after(enum grpc_code code, const char *text)
{
    static const uint8_t token[] = {0x12, 3, 'a', '.', '1'};
    struct result r = {0};
    struct client *c = fixture_client(1);
    client_token_set(c, "old");
    client_credentials_set(c, "u", "p");
    call_start(c, &r, false, 0);
    run_deferred();
    channel_up(0);
    for (size_t i = 0; i < CLIENT_LOGINS_MAX; i++) {
        struct grpc_client_call *login = &calls[2 * i + 1];
        end_call(&calls[2 * i], code, text, true);
        assert_int_equal(call_count, 2 * i + 2);
        assert_int_equal(r.done, 0);
        login->ops->on_message(login->arg, login, slice_make(token, sizeof(token)));
        end_call(login, GRPC_OK, "", true);
        assert_int_equal(call_count, 2 * i + 3);
    }
    end_call(&calls[2 * CLIENT_LOGINS_MAX], code, text, true);
    assert_int_equal(call_count, 2 * CLIENT_LOGINS_MAX + 1); /* logins are limited */
    assert_int_equal(r.done, 1);
    assert_int_equal(r.code, code);
    client_destroy(c);
}

static void invalid_token_triggers_a_login(void **state)
{
    (void)state;
    check_logins_after(GRPC_UNAUTHENTICATED, "etcdserver: invalid auth token");
    check_logins_after(GRPC_UNKNOWN, "auth: invalid auth token"); /* HashKV of etcd 3.5 */
    check_logins_after(GRPC_UNKNOWN, "auth: user name is empty");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(invalid_token_triggers_a_login),
        cmocka_unit_test(waits_for_a_connection),
        cmocka_unit_test(stream_is_not_retried_after_a_second_message),
        cmocka_unit_test(endpoints_are_used_round_robin),
        cmocka_unit_test(reads_are_retried),
        cmocka_unit_test(writes_are_never_sent_twice),
        cmocka_unit_test(other_codes_are_final),
        cmocka_unit_test(transient_rejections_are_retried),
        cmocka_unit_test(a_stream_with_messages_is_final),
        cmocka_unit_test(attempts_are_limited),
        cmocka_unit_test(deadlines_end_calls_in_any_state),
        cmocka_unit_test(reconnects_with_backoff),
        cmocka_unit_test(call_fails_after_the_connect_timeout),
        cmocka_unit_test(connect_timeout_does_not_apply_to_reconnects),
        cmocka_unit_test(drains_after_goaway),
        cmocka_unit_test(replaces_a_connection_that_a_long_call_keeps_open),
        cmocka_unit_test(cancel_reports_once),
        cmocka_unit_test(rejects_oversized_requests),
        cmocka_unit_test(rejects_invalid_configuration),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
