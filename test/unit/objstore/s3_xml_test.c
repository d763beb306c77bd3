/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the parser for S3 listing and error responses, with valid and malformed XML.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include "objstore/s3_xml.h"

#define HEAD                                                                                       \
    "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"                                                 \
    "<ListBucketResult xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"><Name>b</Name>"           \
    "<Prefix>prod/</Prefix><KeyCount>9</KeyCount><MaxKeys>1000</MaxKeys>"
#define FILE_OF(key, size)                                                                         \
    "<Contents><Key>" key "</Key><LastModified>2026-12-19T22:44:03.000Z</LastModified>"            \
    "<ETag>&quot;x&quot;</ETag><Size>" size "</Size></Contents>"
#define DIRECTORY_OF(prefix) "<CommonPrefixes><Prefix>" prefix "</Prefix></CommonPrefixes>"

static void check(const char *xml, struct s3_list_page *page, int want_err, const char *want)
{
    struct objstore_call result = {.on_done = NULL};
    struct buf got = BUF_INIT;
    assert_int_equal(s3_xml_parse_list(slice_cstr(xml), page, &result), want_err);
    for (size_t i = 0; i < result.count; i++) {
        buf_printf(&got, "%s:%llu ", result.entries[i].name,
                   (unsigned long long)result.entries[i].bytes);
    }
    assert_string_equal(buf_cstr(&got), want);
    objstore_call_deinit(&result);
    buf_deinit(&got);
}

static void listing_keeps_only_valid_names(void **state)
{
    (void)state;
    struct s3_list_page page = {.prefix = "prod/", .after = "a"};
    check(HEAD "<IsTruncated>true</IsTruncated><NextContinuationToken>1ueG/+=</"
               "NextContinuationToken>" FILE_OF("prod/a", "1")
                   FILE_OF("prod/b/c.zst", "18446744073709551615") FILE_OF("other/d", "1")
                       FILE_OF("prod/.hidden", "1") FILE_OF("prod/with space", "1")
                           FILE_OF("prod/", "0") FILE_OF("prod/b&amp;c", "1")
                               FILE_OF("prod/b/a", "1") FILE_OF("prod/d/", "0")
                                   FILE_OF("prod/e", "x") "</ListBucketResult>",
          &page, 0, "b/c.zst:18446744073709551615 e:0 ");
    assert_true(page.is_truncated);
    assert_string_equal(buf_cstr(&page.token), "1ueG/+=");
    check(HEAD "<IsTruncated>false</IsTruncated></ListBucketResult>", &page, 0, "");
    assert_false(page.is_truncated);
    assert_int_equal(page.token.len, 0);
    buf_deinit(&page.token);
}

static void directories_are_common_prefixes(void **state)
{
    (void)state;
    struct s3_list_page page = {.prefix = "", .after = "", .dirs_only = true};
    check(HEAD FILE_OF("file", "3") DIRECTORY_OF("0001-a/") DIRECTORY_OF("0002-b/")
              DIRECTORY_OF("x y/") DIRECTORY_OF("c") DIRECTORY_OF("/") "</ListBucketResult>",
          &page, 0, "0001-a/:0 0002-b/:0 ");
}

static void malformed_listing_is_rejected(void **state)
{
    (void)state;
    static const char *const texts[] = {"", "<", "<html>login</html>", "<Contents", "{}", ">"};
    struct s3_list_page page = {.prefix = "", .after = ""};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        check(texts[i], &page, ERR_MALFORMED, "");
    }
}

static void errors_are_read_as_plain_text(void **state)
{
    (void)state;
    struct s3_error e;
    s3_xml_parse_error(
        SLICE_LIT("<?xml version=\"1.0\"?>\n<Error><Code>NoSuchKey</Code>"
                  "<Message>The key\ndoes not exist.</Message><Key>Code</Key></Error>"),
        &e);
    assert_string_equal(e.code, "NoSuchKey");
    assert_string_equal(e.message, "The key does not exist");
    s3_xml_parse_error(SLICE_LIT("Bad Gateway"), &e);
    assert_string_equal(e.code, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(listing_keeps_only_valid_names),
        cmocka_unit_test(directories_are_common_prefixes),
        cmocka_unit_test(malformed_listing_is_rejected),
        cmocka_unit_test(errors_are_read_as_plain_text),
    };
    return cmocka_run_group_tests_name("object/s3_xml", tests, NULL, NULL);
}
