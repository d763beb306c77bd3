/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the client's watches and lease sessions over fake streams.
 */
#include "fixture.h"

#include "client/session.h"
#include "client/watch.h"
#include "wire/response.h"

/* ---- watches ---- */

static void on_ready(void *arg)
{
    (*(unsigned *)arg)++;
}

/* Delivers a WatchResponse on the newest call. */
static void respond(const struct wire_watch_resp *r, int64_t event_revision)
{
    struct grpc_client_call *call = &calls[call_count - 1];
    struct buf msg = BUF_INIT;
    wire_watch_resp_encode_head(&msg, r);
    if (event_revision != 0) {
        size_t start = msg.len;
        struct wire_kv kv = {.key = SLICE_LIT("k"), .mod_revision = event_revision};
        wire_append_kv(&msg, 2, &kv);
        wire_close_message(&msg, start, WIRE_WATCH_EVENTS);
    }
    call->ops->on_message(call->arg, call, buf_slice(&msg));
    buf_deinit(&msg);
    run_deferred();
}

static void created(int64_t id)
{
    respond(
        &(struct wire_watch_resp){
            .has_header = true, .header = {.revision = 10}, .created = true, .watch_id = id},
        0);
}

static void event(int64_t id, int64_t revision)
{
    respond(&(struct wire_watch_resp){.has_header = true,
                                      .header = {.revision = revision},
                                      .watch_id = id},
            revision);
}

static int64_t take_revision(struct client_watcher *w)
{
    struct client_watch_response *a = client_watcher_pop(w);
    assert_non_null(a);
    int64_t revision = a->resp.events[0].kv.mod_revision;
    client_watch_response_free(a);
    return revision;
}

static struct client_watcher *watcher(struct client *c, unsigned *ready)
{
    *ready = 0;
    return client_watcher_create(c, &fake_env, on_ready, ready);
}

static struct client_watch *watch_key(struct client_watcher *w, void *arg)
{
    return client_watch_start(w, &(struct client_watch_options){.key = SLICE_LIT("k"), .arg = arg});
}

static void watches_are_created_serially_and_resume_after_failover(void **state)
{
    (void)state;
    unsigned ready;
    struct client *c = fixture_client(1);
    struct client_watcher *w = watcher(c, &ready);
    watch_key(w, &ready);
    watch_key(w, &c);
    run_deferred();
    channel_up(0);
    assert_int_equal(call_count, 1);
    assert_int_equal(calls[0].sent, 1); /* the second create waits for the first response */
    created(5);
    assert_int_equal(calls[0].sent, 2);
    created(6);
    event(5, 11);
    event(6, 11);
    event(5, 12);
    event(7, 13); /* unknown watch ID */
    assert_int_equal(ready, 3);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(take_revision(w), i == 2 ? 12 : 11);
    }
    assert_null(client_watcher_pop(w));
    end_call(&calls[0], GRPC_UNAVAILABLE, "transport is closing", true);
    advance_ms(CLIENT_WATCH_BACKOFF_MS + 1);
    assert_int_equal(call_count, 2);
    assert_int_equal(calls[1].sent, 1);
    created(0);
    assert_int_equal(calls[1].sent, 2);
    client_watcher_destroy(w);
    client_destroy(c);
}

static void a_watch_ends_with_a_reason(void **state)
{
    (void)state;
    unsigned ready;
    struct client *c = fixture_client(1);
    struct client_watcher *w = watcher(c, &ready);
    watch_key(w, &ready);
    watch_key(w, &c);
    run_deferred();
    channel_up(0);
    created(1);
    respond(&(struct wire_watch_resp){.created = true,
                                      .canceled = true,
                                      .watch_id = -1,
                                      .cancel_reason = SLICE_LIT("no right")},
            0);
    struct client_watch_response *a = client_watcher_pop(w);
    assert_true(a->is_end);
    assert_ptr_equal(a->arg, &c);
    assert_string_equal(buf_cstr(&a->error), "no right");
    client_watch_response_free(a);
    respond(&(struct wire_watch_resp){.canceled = true, .watch_id = 1, .compact_revision = 3}, 0);
    a = client_watcher_pop(w);
    assert_string_equal(buf_cstr(&a->error), err_text(ERR_RPC_COMPACTED));
    client_watch_response_free(a);
    watch_key(w, &ready);
    end_call(&calls[0], GRPC_PERMISSION_DENIED, "etcdserver: permission denied", true);
    a = client_watcher_pop(w);
    assert_string_equal(buf_cstr(&a->error), "etcdserver: permission denied");
    client_watch_response_free(a);
    client_watcher_destroy(w);
    client_destroy(c);
}

static void a_watch_gets_a_new_token(void **state)
{
    (void)state;
    unsigned ready;
    struct client *c = fixture_client(1);
    struct client_watcher *w = watcher(c, &ready);
    struct wire_watch_resp rejected = {
        .created = true,
        .canceled = true,
        .watch_id = -1,
        .cancel_reason =
            SLICE_LIT("rpc error: code = Unauthenticated desc = etcdserver: invalid auth token")};
    client_credentials_set(c, "u", "p");
    watch_key(w, &ready);
    run_deferred();
    channel_up(0);
    for (size_t i = 0; i < CLIENT_LOGINS_MAX; i++) {
        respond(&rejected, 0);
        assert_int_equal(call_count, 2 * i + 2); /* the login */
        end_call(&calls[2 * i + 1], GRPC_OK, "", true);
        advance_ms(3 * CLIENT_WATCH_BACKOFF_MS);
        assert_int_equal(call_count, 2 * i + 3);
        assert_true(calls[2 * i].is_done);
        assert_int_equal(ready, 0);
    }
    respond(&rejected, 0);
    assert_int_equal(call_count, 2 * CLIENT_LOGINS_MAX + 1); /* logins are limited */
    struct client_watch_response *a = client_watcher_pop(w);
    assert_true(a->is_end);
    client_watch_response_free(a);
    client_watcher_destroy(w);
    client_destroy(c);
}

static void watch_with_a_client_certificate_retries_without_login(void **state)
{
    (void)state;
    unsigned ready;
    struct client *c = fixture_client(1);
    struct client_watcher *w = watcher(c, &ready);
    struct wire_watch_resp rejected = {
        .created = true,
        .canceled = true,
        .watch_id = -1,
        .cancel_reason = SLICE_LIT(
            "rpc error: code = InvalidArgument desc = etcdserver: revision of auth store is old")};
    watch_key(w, &ready);
    run_deferred();
    channel_up(0);
    respond(&rejected, 0);
    advance_ms(3 * CLIENT_WATCH_BACKOFF_MS);
    assert_int_equal(call_count, 2); /* the next stream, without a login */
    assert_true(calls[0].is_done);
    assert_int_equal(ready, 0);
    client_watcher_destroy(w);
    client_destroy(c);
}

static void slow_reader_pauses_the_stream(void **state)
{
    (void)state;
    unsigned ready;
    struct client *c = fixture_client(1);
    struct client_watcher *w = watcher(c, &ready);
    watch_key(w, &ready);
    run_deferred();
    channel_up(0);
    created(1);
    for (int i = 0; i < CLIENT_WATCH_QUEUE_MAX; i++) {
        assert_false(calls[0].is_paused);
        event(1, 11 + i);
    }
    assert_true(calls[0].is_paused);
    for (int i = 0; i < CLIENT_WATCH_QUEUE_MAX; i++) {
        assert_int_equal(take_revision(w), 11 + i);
    }
    assert_false(calls[0].is_paused);
    client_watcher_destroy(w);
    client_destroy(c);
}

static void stopping_a_watch_resumes_the_stream(void **state)
{
    (void)state;
    unsigned ready;
    struct client *c = fixture_client(1);
    struct client_watcher *w = watcher(c, &ready);
    struct client_watch *watch = watch_key(w, &ready);
    run_deferred();
    channel_up(0);
    created(1);
    for (int i = 0; i < CLIENT_WATCH_QUEUE_MAX; i++) {
        event(1, 11 + i);
    }
    assert_true(calls[0].is_paused);
    client_watch_stop(watch);
    assert_false(calls[0].is_paused);
    client_watcher_destroy(w);
    client_destroy(c);
}

static void stopped_watch_is_canceled_and_gets_no_events(void **state)
{
    (void)state;
    unsigned ready;
    struct client *c = fixture_client(1);
    struct client_watcher *w = watcher(c, &ready);
    struct client_watch *first = watch_key(w, &ready);
    run_deferred();
    channel_up(0);
    client_watch_stop(first); /* before its create response */
    watch_key(w, &c);
    assert_int_equal(calls[0].sent, 1);
    created(1); /* cancels the stopped watch, then creates the second */
    assert_int_equal(calls[0].sent, 3);
    event(1, 11);
    assert_null(client_watcher_pop(w));
    created(2);
    event(2, 12);
    assert_int_equal(take_revision(w), 12);
    client_watcher_destroy(w);
    client_destroy(c);
}

/* ---- sessions ---- */

static void on_lost(void *arg)
{
    (*(unsigned *)arg)++;
}

static void a_session_is_renewed_until_the_lease_is_lost(void **state)
{
    (void)state;
    unsigned lost = 0;
    static const uint8_t alive[] = {0x10, 7, 0x18, 3}, gone[] = {0x10, 7};
    struct client *c = fixture_client(1);
    struct client_session *s =
        client_session_open(&(struct client_session_options){.client = c,
                                                             .env = &fake_env,
                                                             .lease = 7,
                                                             .first_timeout_ms = 3000,
                                                             .on_lost = on_lost,
                                                             .arg = &lost});
    run_deferred();
    channel_up(0);
    calls[0].ops->on_message(calls[0].arg, &calls[0], slice_make(alive, sizeof(alive)));
    end_call(&calls[0], GRPC_OK, "", true);
    assert_int_equal(call_count, 1);
    advance_ms(1001);
    assert_int_equal(call_count, 2);
    end_call(&calls[1], GRPC_INTERNAL, "x", true);
    advance_ms(CLIENT_SESSION_RETRY_MS + 1);
    assert_int_equal(call_count, 3);
    assert_int_equal(lost, 0);
    calls[2].ops->on_message(calls[2].arg, &calls[2], slice_make(gone, sizeof(gone)));
    assert_int_equal(lost, 1);
    assert_true(client_session_is_lost(s));
    client_session_close(s);
    client_destroy(c);
}

static void session_is_renewed_after_a_late_or_empty_stream(void **state)
{
    (void)state;
    unsigned lost = 0;
    static const uint8_t alive[] = {0x10, 7, 0x18, 3};
    struct client *c = fixture_client(1);
    struct client_session *s =
        client_session_open(&(struct client_session_options){.client = c,
                                                             .env = &fake_env,
                                                             .lease = 7,
                                                             .first_timeout_ms = 3000,
                                                             .on_lost = on_lost,
                                                             .arg = &lost});
    run_deferred();
    channel_up(0);
    calls[0].ops->on_message(calls[0].arg, &calls[0], slice_make(alive, sizeof(alive)));
    advance_ms(1500); /* the next renewal was due at 1000 ms */
    end_call(&calls[0], GRPC_OK, "", true);
    advance_ms(1);
    assert_int_equal(call_count, 2);
    end_call(&calls[1], GRPC_OK, "", true); /* without a response */
    advance_ms(CLIENT_SESSION_RETRY_MS - 1);
    assert_int_equal(call_count, 2);
    advance_ms(2);
    assert_int_equal(call_count, 3);
    assert_int_equal(lost, 0);
    client_session_close(s);
    client_destroy(c);
}

static void session_without_responses_is_lost(void **state)
{
    (void)state;
    unsigned lost = 0;
    struct client *c = fixture_client(1);
    struct client_session *s =
        client_session_open(&(struct client_session_options){.client = c,
                                                             .env = &fake_env,
                                                             .lease = 7,
                                                             .first_timeout_ms = 3000,
                                                             .on_lost = on_lost,
                                                             .arg = &lost});
    run_deferred();
    advance_ms(3001);
    assert_int_equal(lost, 1);
    client_session_close(s);
    client_destroy(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(watches_are_created_serially_and_resume_after_failover),
        cmocka_unit_test(a_watch_gets_a_new_token),
        cmocka_unit_test(watch_with_a_client_certificate_retries_without_login),
        cmocka_unit_test(a_watch_ends_with_a_reason),
        cmocka_unit_test(slow_reader_pauses_the_stream),
        cmocka_unit_test(stopping_a_watch_resumes_the_stream),
        cmocka_unit_test(stopped_watch_is_canceled_and_gets_no_events),
        cmocka_unit_test(a_session_is_renewed_until_the_lease_is_lost),
        cmocka_unit_test(session_is_renewed_after_a_late_or_empty_stream),
        cmocka_unit_test(session_without_responses_is_lost),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
