/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of AWS Signature Version 4 (objstore/sigv4) against the four examples that Amazon publishes
 * for S3.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "objstore/sigv4.h"

#define EMPTY "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
#define WELCOME "44ce7dd67c959e0d3524ffac1771dfbba87d2b6b4b4e99e42034a8b803f8b072"
#define TIME "20130524T000000Z"
#define HEADER(n, v)                                                                               \
    {                                                                                              \
        SLICE_LIT(n), SLICE_LIT(v)                                                                 \
    }

struct example {
    struct sigv4_request request;
    const char *signature;
};

static const struct h1_header get_object[] = {
    HEADER("host", "examplebucket.s3.amazonaws.com"),
    HEADER("range", "bytes=0-9"),
    HEADER("x-amz-content-sha256", EMPTY),
    HEADER("x-amz-date", TIME),
};

static const struct h1_header put_object[] = {
    HEADER("date", "Fri, 24 May 2013 00:00:00 GMT"),
    HEADER("host", "examplebucket.s3.amazonaws.com"),
    HEADER("x-amz-content-sha256", WELCOME),
    HEADER("x-amz-date", TIME),
    HEADER("x-amz-storage-class", "REDUCED_REDUNDANCY"),
};

static const struct h1_header get_bucket[] = {
    HEADER("host", "examplebucket.s3.amazonaws.com"),
    HEADER("x-amz-content-sha256", EMPTY),
    HEADER("x-amz-date", TIME),
};

static const struct example examples[] = {
    {{"GET", "/test.txt", "", get_object, ARRAY_LEN(get_object), EMPTY},
     "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"},
    {{"PUT", "/test%24file.text", "", put_object, ARRAY_LEN(put_object), WELCOME},
     "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd"},
    {{"GET", "/", "lifecycle=", get_bucket, ARRAY_LEN(get_bucket), EMPTY},
     "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543"},
    {{"GET", "/", "max-keys=2&prefix=J", get_bucket, ARRAY_LEN(get_bucket), EMPTY},
     "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"},
};

static void signatures_match_aws_examples(void **state)
{
    (void)state;
    static const struct sigv4_key key = {
        "AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", "us-east-1", "s3"};
    for (size_t i = 0; i < ARRAY_LEN(examples); i++) {
        struct buf out = BUF_INIT;
        sigv4_sign(&key, TIME, &examples[i].request, &out);
        assert_non_null(strstr(buf_cstr(&out), examples[i].signature));
        assert_null(strstr(buf_cstr(&out), key.secret));
        buf_deinit(&out);
    }
}

static void formats_authorization_header(void **state)
{
    (void)state;
    static const struct sigv4_key key = {
        "AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", "us-east-1", "s3"};
    char time[SIGV4_TIME_BYTES];
    sigv4_time(1369353600, time);
    assert_string_equal(time, TIME);
    struct buf out = BUF_INIT;
    sigv4_sign(&key, time, &examples[0].request, &out);
    assert_string_equal(
        buf_cstr(&out),
        "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request,"
        "SignedHeaders=host;range;x-amz-content-sha256;x-amz-date,"
        "Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
    buf_deinit(&out);
}

static void hashes_payloads(void **state)
{
    (void)state;
    uint8_t hash[SHA256_BYTES];
    char hex[SHA256_HEX_BYTES];
    sha256_of(SLICE_NULL, hash);
    sha256_hex(hash, hex);
    assert_string_equal(hex, EMPTY);
    sha256_of(SLICE_LIT("Welcome to Amazon S3."), hash);
    sha256_hex(hash, hex);
    assert_string_equal(hex, WELCOME);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(signatures_match_aws_examples),
        cmocka_unit_test(formats_authorization_header),
        cmocka_unit_test(hashes_payloads),
    };
    return cmocka_run_group_tests_name("object/sigv4", tests, NULL, NULL);
}
