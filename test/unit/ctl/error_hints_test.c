/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the explanations and hints for failed calls. The inputs are real connection errors.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/err.h"
#include "ctl/error_hints.h"

#define DIAL "connection error: desc = \"transport: Error while dialing: dial tcp "
#define HANDSHAKE "connection error: desc = \"transport: authentication handshake failed: "
#define PREFACE "connection error: desc = \"error reading server preface: "

static const struct {
    const char *failure;
    const char *text;
    const char *hint;
} reasons[] = {
    {DIAL "[::1]:2379: connection refused\"", "no server is listening (connection refused)",
     "systemctl start"},
    {DIAL "10.0.0.9:2379: no route to host\"", "the machine is unreachable (no route to host)",
     "firewall"},
    {DIAL "nowhere.invalid:2379: DNS lookup: no such host\"",
     "cannot resolve the host name (DNS lookup: no such host)", "getent"},
    {"nowhere: invalid argument", "invalid endpoint (nowhere: invalid argument)", "HOST:PORT"},
    {HANDSHAKE "EOF\"", "the server does not use TLS (EOF)", "http://"},
    {HANDSHAKE "read: connection reset by peer\"",
     "the server does not use TLS (read: connection reset by peer)", "http://"},
    {PREFACE "read: connection reset by peer\"",
     "the server closed the connection and may require TLS (read: connection reset "
     "by peer)",
     "https://"},
    {HANDSHAKE "tls: first record does not look like a TLS handshake\"",
     "the server does not use TLS (tls: first record does not look like a TLS handshake)",
     "http://"},
    {PREFACE "EOF\"", "the server closed the connection and may require TLS (EOF)", "https://"},
    {PREFACE "remote error: tls: certificate required\"",
     "the server requires a client certificate (remote error: tls: certificate required)",
     "--cert=FILE"},
    {PREFACE "remote error: tls: unknown certificate authority\"",
     "the server does not trust the client certificate (remote error: tls: unknown certificate "
     "authority)",
     "--cert=FILE"},
    {HANDSHAKE "tls: failed to verify certificate: x509: certificate signed by unknown authority\"",
     "the server's certificate is signed by an untrusted CA (x509: certificate signed by unknown "
     "authority)",
     "--cacert=FILE"},
    {HANDSHAKE
     "tls: failed to verify certificate: x509: certificate has expired or is not yet valid: "
     "current time "
     "2026-12-20T11:00:00Z is after 2026-12-19T11:00:00Z\"",
     "the server's certificate has expired or is not yet valid (x509: certificate has expired or "
     "is not yet valid: current "
     "time "
     "2026-12-20T11:00:00Z is after 2026-12-19T11:00:00Z)",
     "Renew"},
    {HANDSHAKE "tls: failed to verify certificate: x509: certificate is valid for a, not b\"",
     "the server's certificate does not match the host name (x509: certificate is valid for a, not "
     "b)",
     "one of those names"},
    {"", "no response (timed out)", "firewall"},
    {HANDSHAKE "remote error: tls: no application protocol\"",
     "the port does not serve gRPC and is probably a peer port (remote error: tls: no application "
     "protocol)",
     "client URL"},
    {"something new", "something new", ""},
};

static void connection_errors_are_explained(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(reasons); i++) {
        struct buf text = BUF_INIT, hint = BUF_INIT, want = BUF_INIT;
        struct error_hint_endpoint e = {.addr = "h:1", .failure = reasons[i].failure};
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
    const struct error_hint_endpoint e[] = {
        {.addr = "a:1", .failure = DIAL "a:1: connection refused\""},
        {.addr = "b:1", .failure = DIAL "b:1: connection refused\""}};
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
    struct error_hint_endpoint e = {.addr = "a:2380", .failure = PREFACE "EOF\""};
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
    const struct error_hint_endpoint e = {.addr = "a:1", .failure = "", .is_up = true};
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
