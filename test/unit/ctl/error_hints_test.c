/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the explanations and hints for failed calls. test/e2e/commands/doctor_test.py provokes real ones.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/err.h"
#include "ctl/error_hints.h"

static const struct {
    int cause;
    const char *reason, *text, *hint;
} reasons[] = {
    {ERR_REFUSED, "", "no server is listening (connection refused)", "systemctl start"},
    {ERR_NO_ROUTE, "", "the machine is unreachable (no route to host)", "firewall"},
    {ERR_NO_HOST, "", "cannot resolve the host name (DNS lookup: no such host)", "getent"},
    {ERR_INVALID, "", "invalid endpoint (invalid argument)", "HOST:PORT"},
    {ERR_NOT_TLS, "EOF", "the server does not use TLS (EOF)", "http://"},
    {ERR_NO_PREFACE, "EOF", "the server closed the connection and may require TLS (EOF)",
     "https://"},
    {ERR_OWN_CERT_MISSING, "x", "the server requires a client certificate (x)", "--cert=FILE"},
    {ERR_CERT_NAME, "valid for connection refused",
     "the server's certificate does not match the host name (valid for connection refused)",
     "reissue"},
    {ERR_TIMED_OUT, "", "no response (timed out)", "firewall"},
    {ERR_MALFORMED, "something new", "something new", ""},
};

static void connection_errors_are_explained(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(reasons); i++) {
        struct buf text = BUF_INIT, hint = BUF_INIT, want = BUF_INIT;
        struct error_hint_endpoint e = {
            .addr = "h:1", .cause = reasons[i].cause, .reason = reasons[i].reason};
        error_hint_explain(
            &(struct error_hint_input){.endpoints = &e, .count = 1, .is_deadline = true}, &text,
            &hint);
        buf_printf(&want, "h:1: %s", reasons[i].text);
        assert_string_equal(buf_cstr(&text), buf_cstr(&want));
        assert_non_null(strstr(buf_cstr(&hint), reasons[i].hint));
        buf_deinit(&text);
        buf_deinit(&hint);
        buf_deinit(&want);
    }
}

static void several_endpoints_share_one_hint(void **state)
{
    (void)state;
    struct buf text = BUF_INIT, hint = BUF_INIT;
    const struct error_hint_endpoint e[] = {{.addr = "a:1", .cause = ERR_REFUSED, .reason = ""},
                                            {.addr = "b:1", .cause = ERR_REFUSED, .reason = ""}};
    error_hint_explain(&(struct error_hint_input){.endpoints = e, .count = 2}, &text, &hint);
    assert_string_equal(buf_cstr(&text), "cannot connect to any of the 2 endpoints");
    assert_non_null(strstr(buf_cstr(&hint),
                           "  a:1: no server is listening (connection refused)\n"
                           "  b:1: no server is listening (connection refused)\n"));
    const char *once = strstr(buf_cstr(&hint), "systemctl");
    assert_non_null(once);
    assert_null(strstr(once + 1, "systemctl"));
    assert_non_null(strstr(once, "--endpoints="));
    /* A command about one specific member does not suggest other endpoints. */
    error_hint_explain(
        &(struct error_hint_input){.endpoints = e, .count = 1, .targets_one_member = true}, &text,
        &hint);
    assert_non_null(strstr(buf_cstr(&hint), "systemctl"));
    assert_null(strstr(buf_cstr(&hint), "--endpoints="));
    buf_deinit(&text);
    buf_deinit(&hint);
}

static void default_peer_port_is_pointed_out(void **state)
{
    (void)state;
    struct buf text = BUF_INIT, hint = BUF_INIT;
    struct error_hint_endpoint e = {.addr = "a:2380", .cause = ERR_NO_PREFACE, .reason = "EOF"};
    const struct error_hint_input t = {.endpoints = &e, .count = 1};
    error_hint_explain(&t, &text, &hint);
    assert_non_null(strstr(buf_cstr(&hint), "port 2379"));
    e.addr = "a:23800";
    error_hint_explain(&t, &text, &hint);
    assert_null(strstr(buf_cstr(&hint), "port 2379"));
    buf_deinit(&text);
    buf_deinit(&hint);
}

/* The server's message is kept, and a hint is added. */
static void server_errors_get_hints(void **state)
{
    (void)state;
    struct buf text = BUF_INIT, hint = BUF_INIT;
    const struct error_hint_endpoint e = {.addr = "a:1", .reason = "", .is_up = true};
    struct error_hint_input t = {.endpoints = &e, .count = 1, .err = ERR_RPC_PERMISSION_DENIED};
    error_hint_explain(&t, &text, &hint);
    assert_int_equal(text.len, 0);
    assert_non_null(strstr(buf_cstr(&hint), "user get NAME --detail"));
    t = (struct error_hint_input){
        .endpoints = &e, .count = 1, .is_deadline = true, .has_no_leader = true};
    error_hint_explain(&t, &text, &hint);
    assert_string_equal(buf_cstr(&text),
                        "a:1 is reachable, but the cluster has no leader: no quorum "
                        "(context deadline exceeded)");
    t.has_no_leader = false;
    error_hint_explain(&t, &text, &hint);
    assert_non_null(strstr(buf_cstr(&text), "context deadline exceeded"));
    assert_non_null(strstr(buf_cstr(&hint), "--dial-timeout=30s")); /* for a slow login */
    t = (struct error_hint_input){.endpoints = &e, .count = 1, .err = ERR_RPC_REQUEST_TOO_LARGE};
    error_hint_explain(&t, &text, &hint);
    assert_non_null(strstr(buf_cstr(&hint), "--max-request-bytes"));
    t = (struct error_hint_input){.endpoints = &e, .count = 1, .err = ERR_RPC_EMPTY_KEY};
    error_hint_explain(&t, &text, &hint);
    assert_int_equal(text.len + hint.len, 0);
    buf_deinit(&text);
    buf_deinit(&hint);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(connection_errors_are_explained),
        cmocka_unit_test(several_endpoints_share_one_hint),
        cmocka_unit_test(default_peer_port_is_pointed_out),
        cmocka_unit_test(server_errors_get_hints),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
