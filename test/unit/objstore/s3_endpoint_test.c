/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of s3:// URL parsing. Error messages must not repeat secrets from the URL.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "objstore/s3_endpoint.h"

struct row {
    const char *url, *region;
    const char *want; /* host addr path root region tls */
};

static const struct row rows[] = {
    {"s3://backups/k8s-prod?region=eu-central-1", NULL,
     "backups.s3.eu-central-1.amazonaws.com backups.s3.eu-central-1.amazonaws.com:443 / k8s-prod/ "
     "eu-central-1 1"},
    {"s3://backups", "eu-west-1",
     "backups.s3.eu-west-1.amazonaws.com backups.s3.eu-west-1.amazonaws.com:443 /  eu-west-1 1"},
    {"s3://my.dots/a/b/", NULL,
     "s3.us-east-1.amazonaws.com s3.us-east-1.amazonaws.com:443 /my.dots/ a/b/ us-east-1 1"},
    {"s3://backups/p?style=path", NULL,
     "s3.us-east-1.amazonaws.com s3.us-east-1.amazonaws.com:443 /backups/ p/ us-east-1 1"},
    {"s3://backups/?region=cn-north-1", NULL,
     "backups.s3.cn-north-1.amazonaws.com.cn backups.s3.cn-north-1.amazonaws.com.cn:443 /  "
     "cn-north-1 1"},
    {"s3://backups/p?endpoint=http://127.0.0.1:9000", NULL,
     "127.0.0.1:9000 127.0.0.1:9000 /backups/ p/ us-east-1 0"},
    {"s3://backups/p?endpoint=https://[::1]/&region=x", NULL, "[::1] [::1]:443 /backups/ p/ x 1"},
    {"s3://backups?endpoint=https://h:443", NULL, "h h:443 /backups/  us-east-1 1"},
    {"s3://backups?endpoint=http://[::1]:80", NULL, "[::1] [::1]:80 /backups/  us-east-1 0"},
    {"s3://backups?endpoint=http://h:443", NULL, "h:443 h:443 /backups/  us-east-1 0"},
    {"s3://backups/p?endpoint=https://oss.example&style=virtual", NULL,
     "backups.oss.example backups.oss.example:443 / p/ us-east-1 1"},
};

static void resolves_bucket_urls(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct s3_endpoint p;
        struct buf error = BUF_INIT, got = BUF_INIT;
        assert_int_equal(
            s3_endpoint_resolve(
                rows[i].url, &(struct s3_endpoint_defaults){.region = rows[i].region}, &p, &error),
            0);
        buf_printf(&got, "%s %s %s %s %s %d", p.host, p.addr, p.path, p.prefix, p.region, p.is_tls);
        assert_string_equal(buf_cstr(&got), rows[i].want);
        assert_null(strchr(p.url, '?'));
        s3_endpoint_deinit(&p);
        buf_deinit(&got);
    }
}

static void errors_do_not_leak_secrets(void **state)
{
    (void)state;
    static const char *const urls[] = {
        "s3://",
        "s3://ab",
        "s3://a_b/c d",
        "s3://bucket/.hidden",
        "s3://bucket?region=a/b",
        "s3://bucket?style=x",
        "s3://bucket?sse=yes",
        "s3://bucket?sse=AES256&sse-kms-key-id=k",
        "s3://bucket?endpoint=example.com",
        "s3://bucket?endpoint=https://example.com/path",
        "s3://KEY:HUSH@bucket/prefix",
        "s3://bucket?secret=HUSH",
        "s3://bucket?endpoint=https://u:HUSH@host",
    };
    for (size_t i = 0; i < ARRAY_LEN(urls); i++) {
        struct s3_endpoint p;
        struct buf error = BUF_INIT;
        assert_int_equal(
            s3_endpoint_resolve(urls[i], &(struct s3_endpoint_defaults){0}, &p, &error),
            ERR_INVALID);
        assert_true(error.len > 0);
        assert_null(strstr(buf_cstr(&error), "HUSH"));
        buf_deinit(&error);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(resolves_bucket_urls),
        cmocka_unit_test(errors_do_not_leak_secrets),
    };
    return cmocka_run_group_tests_name("object/s3_endpoint", tests, NULL, NULL);
}
