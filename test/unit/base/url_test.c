/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of URL validation, URL lists and URL comparison, with etcd's error texts.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/err.h"
#include "base/url.h"

static void normalizes_valid_urls(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"http://127.0.0.1:2380", "http://127.0.0.1:2380"},
        {" HTTPS://Example.com:1 ", "https://Example.com:1"},
        {"http://[::1]:2380", "http://[::1]:2380"},
        {"http://host:", "http://host:"},
        {"http://u:p@h:1", "http://u:p@h:1"},
        {"http://h:1?x=1", "http://h:1?x=1"},
        {"unix:///tmp/sock", "unix:///tmp/sock"},
        {"unix://localhost:1", "unix://localhost:1"},
        {"unixs:/tmp/x", "unixs:/tmp/x"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct buf b = BUF_INIT;
        assert_int_equal(url_check(slice_cstr(rows[i][0]), &b, NULL), 0);
        assert_string_equal(buf_cstr(&b), rows[i][1]);
        buf_deinit(&b);
    }
}

static void rejects_invalid_urls(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"bogus", "URL scheme must be http, https, unix, or unixs: bogus"},
        {"", "URL scheme must be http, https, unix, or unixs: "},
        {"ftp://h:1", "URL scheme must be http, https, unix, or unixs: ftp://h:1"},
        {"localhost:2380", "URL scheme must be http, https, unix, or unixs: localhost:2380"},
        {"//h:1", "URL scheme must be http, https, unix, or unixs: //h:1"},
        {"http://localhost", "URL address does not have the form \"host:port\": http://localhost"},
        {"http:foo", "URL address does not have the form \"host:port\": http:foo"},
        {"http://", "URL address does not have the form \"host:port\": http://"},
        {"http://::1:2380", "URL address does not have the form \"host:port\": http://::1:2380"},
        {"http://[::1]", "URL address does not have the form \"host:port\": http://[::1]"},
        {"http://h:1/", "URL must not contain a path: http://h:1/"},
        {"http://h:1/a", "URL must not contain a path: http://h:1/a"},
        {"127.0.0.1:2380",
         "parse \"127.0.0.1:2380\": first path segment in URL cannot contain colon"},
        {":x", "parse \":x\": missing protocol scheme"},
        {"http://h:abc", "parse \"http://h:abc\": invalid port \":abc\" after host"},
        {"http://[::1", "parse \"http://[::1\": missing ']' in host"},
        {"http://a b:1", "parse \"http://a b:1\": invalid character \" \" in host name"},
        {"http://a%zz:1", "parse \"http://a%zz:1\": invalid URL escape \"%zz\""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct buf b = BUF_INIT;
        struct buf error = BUF_INIT;
        assert_int_equal(url_check(slice_cstr(rows[i][0]), &b, &error), ERR_INVALID);
        assert_string_equal(buf_cstr(&error), rows[i][1]);
        assert_int_equal(b.len, 0);
        buf_deinit(&b);
        buf_deinit(&error);
    }
}

static void lists_are_sorted_and_deduplicated(void **state)
{
    (void)state;
    struct strv s;
    struct buf error = BUF_INIT;
    assert_int_equal(urls_parse_list("http://b:1, http://a:1,http://b:1", &s, &error), 0);
    assert_int_equal(s.count, 2);
    assert_string_equal(s.items[0], "http://a:1");
    strv_deinit(&s);
    assert_int_equal(urls_parse_list("http://b:1,", &s, &error), ERR_INVALID);
    assert_string_equal(buf_cstr(&error), "URL scheme must be http, https, unix, or unixs: ");
    buf_clear(&error);
    struct strv none = {NULL, 0};
    assert_int_equal(urls_check(&none, &s, &error), ERR_INVALID);
    assert_string_equal(buf_cstr(&error), "no valid URLs given");
    buf_deinit(&error);
}

static void extracts_scheme_and_address(void **state)
{
    (void)state;
    assert_int_equal(url_scheme_of("https://a:1"), URL_HTTPS);
    assert_int_equal(url_scheme_of("unixs:///x"), URL_UNIXS);
    assert_true(slice_equal_cstr(url_address("http://u@[::1]:5?q#f"), "[::1]:5"));
    assert_true(slice_equal_cstr(url_address("unix:///tmp/s"), "/tmp/s"));
    assert_true(slice_equal_cstr(url_address("unix:/tmp/s"), "/tmp/s"));
}

static void only_loopback_hosts_are_local(void **state)
{
    (void)state;
    static const char *const local[] = {"http://localhost:2379", "https://127.0.0.1:1",
                                        "http://u@127.8.9.10:", "http://[::1]:2379",
                                        "unix:///tmp/s"};
    static const char *const remote[] = {"http://localhost.corp.example:2379",
                                         "http://localhost2:2379",
                                         "http://127.example.com:2379",
                                         "http://127.0.0.1.example.com:1",
                                         "http://127.0.0.256:1",
                                         "http://localhost:1@example.com:1",
                                         "http://10.0.0.1:1",
                                         "http://[::]:1",
                                         "http://:1"};
    for (size_t i = 0; i < ARRAY_LEN(local); i++) {
        assert_true(url_is_local(local[i]));
    }
    for (size_t i = 0; i < ARRAY_LEN(remote); i++) {
        assert_false(url_is_local(remote[i]));
    }
}

static int resolve(void *arg, const char *host_port, struct buf *out)
{
    (void)arg;
    if (strncmp(host_port, "bad", 3) == 0) {
        return ERR_NOT_FOUND;
    }
    const char *colon = strrchr(host_port, ':');
    buf_printf(out, "10.0.0.1%s", colon);
    return 0;
}

static void compares_after_resolving_hosts(void **state)
{
    (void)state;
    const struct url_resolver r = {resolve, NULL};
    struct strv a = {NULL, 0};
    struct strv b = {NULL, 0};
    struct buf error = BUF_INIT;
    strv_add(&a, SLICE_LIT("http://host:1"));
    assert_int_equal(urls_equal(&a, &b, &r, &error), ERR_MISMATCH);
    assert_string_equal(buf_cstr(&error), "len([\"http://host:1\"]) != len([])");
    buf_clear(&error);
    strv_add(&b, SLICE_LIT("http://10.0.0.1:1"));
    assert_int_equal(urls_equal(&a, &b, &r, &error), 0);
    assert_int_equal(urls_equal(&a, &b, NULL, &error), ERR_MISMATCH);
    assert_string_equal(buf_cstr(&error),
                        "resolved urls: \"http://host:1\" != \"http://10.0.0.1:1\"");
    buf_clear(&error);
    strv_add(&a, SLICE_LIT("http://bad:1"));
    strv_add(&b, SLICE_LIT("http://x:1"));
    assert_int_equal(urls_equal(&a, &b, &r, &error), ERR_NOT_FOUND);
    strv_deinit(&a);
    strv_deinit(&b);
    buf_deinit(&error);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(normalizes_valid_urls),
        cmocka_unit_test(rejects_invalid_urls),
        cmocka_unit_test(lists_are_sorted_and_deduplicated),
        cmocka_unit_test(extracts_scheme_and_address),
        cmocka_unit_test(only_loopback_hosts_are_local),
        cmocka_unit_test(compares_after_resolving_hosts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
