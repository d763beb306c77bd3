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
#define LAST_PAGE(entries) HEAD "<IsTruncated>false</IsTruncated>" entries "</ListBucketResult>"
#define PAGE(token, entries)                                                                       \
    HEAD "<IsTruncated>true</IsTruncated><NextContinuationToken>" token                            \
         "</NextContinuationToken>" entries "</ListBucketResult>"

static void check(const char *xml, struct s3_list_page *page, int want_err, const char *want)
{
    struct objstore_call result = {.on_done = NULL};
    struct buf got = BUF_INIT;
    assert_int_equal(s3_xml_parse_list(slice_cstr(xml), page, &result), want_err);
    for (size_t i = 0; i < result.count; i++) {
        buf_printf(&got, "%s:%llu ", result.entries[i].name,
                   (unsigned long long)result.entries[i].bytes);
    }
    assert_string_equal(want_err == 0 ? buf_cstr(&got) : "", want);
    objstore_call_deinit(&result);
    buf_deinit(&got);
}

static void listing_keeps_only_valid_names(void **state)
{
    (void)state;
    struct s3_list_page page = {.prefix = "prod/", .parent = "", .after = "a"};
    check(PAGE("1ueG/+=", FILE_OF("prod/a", "1") FILE_OF("prod/b/c.zst", "18446744073709551615")
                              FILE_OF("prod/.hidden", "1") FILE_OF("prod/with space", "1") FILE_OF(
                                  "prod/", "0") FILE_OF("prod/b&amp;c", "1") FILE_OF("prod/d/", "0")
                                  FILE_OF("prod/e", "2") FILE_OF("prod/e", "2")),
          &page, 0, "b/c.zst:18446744073709551615 e:2 ");
    assert_true(page.is_truncated);
    assert_string_equal(buf_cstr(&page.token), "1ueG/+=");
    check(LAST_PAGE("<NextContinuationToken />\n<CommonPrefixes />"), &page, 0, "");
    assert_false(page.is_truncated);
    assert_int_equal(page.token.len, 0);
    check(LAST_PAGE("<NextContinuationToken>t</NextContinuationToken>"), &page, 0, "");
    assert_true(page.is_truncated);
    buf_deinit(&page.token);
}

static void entities_in_a_token_are_decoded(void **state)
{
    (void)state;
    struct s3_list_page page = {.prefix = "", .parent = "", .after = ""};
    check(PAGE("a&amp;lt;&lt;&gt;&quot;&apos;&#43;&#x3D;&#xe9;z", ""), &page, 0, "");
    assert_string_equal(buf_cstr(&page.token), "a&lt;<>\"'+=\xc3\xa9z");
    buf_deinit(&page.token);
}

static void unsorted_pages_keep_the_lowest_names(void **state)
{
    (void)state;
    struct s3_list_page page = {.prefix = "", .parent = "", .after = "1099", .reads_all = true};
    struct objstore_call result = {.on_done = NULL};
    struct buf text = BUF_INIT;
    for (int i = 0; i < 3000; i++) { /* 1000 to 2499, shuffled, twice */
        buf_clear(&text);
        buf_printf(&text, LAST_PAGE(FILE_OF("%d", "1")), 1000 + i * 7 % 1500);
        assert_int_equal(s3_xml_parse_list(buf_slice(&text), &page, &result), 0);
    }
    assert_true(result.has_more);
    assert_int_equal(result.count, LIMIT_OBJECT_NAMES);
    for (size_t i = 0; i < result.count; i++) {
        buf_clear(&text);
        buf_printf(&text, "%zu", 1100 + i);
        assert_string_equal(result.entries[i].name, buf_cstr(&text));
    }
    objstore_call_deinit(&result);
    buf_deinit(&text);
}

static void directories_are_common_prefixes(void **state)
{
    (void)state;
    struct s3_list_page page = {.prefix = "", .parent = "p", .after = "", .scope = OBJSTORE_DIRS};
    check(LAST_PAGE(FILE_OF("p/", "0") FILE_OF("p/file", "3") FILE_OF("p/marker/", "0")
                        DIRECTORY_OF("p//") DIRECTORY_OF("p/1/")
                            DIRECTORY_OF("p/2/</Prefix><Prefix>p/3/") DIRECTORY_OF("p/x y/")),
          &page, 0, "p/1/:0 p/2/:0 p/3/:0 ");
}

static void listing_that_may_be_incomplete_is_rejected(void **state)
{
    (void)state;
    static const struct {
        const char *problem;
        bool dirs_only;
        const char *xml;
    } rows[] = {
        {"IsTruncated", false, HEAD "</ListBucketResult>"},
        {"IsTruncated", false, HEAD "<IsTruncated>yes</IsTruncated></ListBucketResult>"},
        {"no continuation token", false, PAGE("", "<NextMarker>prod/log/2</NextMarker>")},
        {"no continuation token", false, PAGE("", FILE_OF("prod/log/2", "1"))},
        {"repeated a continuation token", false, PAGE("previous", "")},
        {"order", false, LAST_PAGE(FILE_OF("prod/log/3", "1") FILE_OF("prod/log/2", "1"))},
        {"order", false, LAST_PAGE(FILE_OF("prod/log/0", "1"))},
        {"order", true, LAST_PAGE(DIRECTORY_OF("prod/log/3/") DIRECTORY_OF("prod/log/2/"))},
        {"prefix", false, LAST_PAGE(FILE_OF("prod/logs", "1"))},
        {"prefix", false, LAST_PAGE(FILE_OF("prod%2Flog%2F2", "1"))},
        {"prefix", true, LAST_PAGE(DIRECTORY_OF("prod/log/"))},
        {"prefix", true, LAST_PAGE(DIRECTORY_OF("prod/"))},
        {"delimiter", true, LAST_PAGE(FILE_OF("prod/log/2/x", "1"))},
        {"delimiter", true, LAST_PAGE(DIRECTORY_OF("prod/log/2"))},
        {"delimiter", false, LAST_PAGE(DIRECTORY_OF("prod/log/2/"))},
        {"repeated a continuation token", false, PAGE("&#112;revious", "")},
        {"entity", false, PAGE("a&b", "")},
        {"entity", false, PAGE("&nbsp;", "")},
        {"entity", false, PAGE("&#x;", "")},
        {"entity", false, PAGE("&#x110000;", "")},
        {"Size", false, LAST_PAGE(FILE_OF("prod/log/2", "x"))},
        {"no name", false, LAST_PAGE(FILE_OF("<![CDATA[prod/log/2]]>", "1"))},
        {"not closed", false, LAST_PAGE("<Contents><Key>x</Key>" FILE_OF("prod/log/2", "1"))},
        {"ends early", false, LAST_PAGE("<Contents><Key>prod/log/2</Key>")},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct s3_list_page page = {.prefix = "prod/",
                                    .parent = "log",
                                    .after = "",
                                    .scope = rows[i].dirs_only ? OBJSTORE_DIRS : OBJSTORE_RECURSIVE,
                                    .last = "log/1"};
        buf_append_cstr(&page.token, "previous");
        check(rows[i].xml, &page, ERR_MALFORMED, "");
        assert_non_null(strstr(page.problem, rows[i].problem));
        buf_deinit(&page.token);
    }
}

static void every_truncated_body_is_rejected(void **state)
{
    (void)state;
    char xml[] = LAST_PAGE(FILE_OF("prod/a", "1") FILE_OF("prod/b", "1"));
    for (size_t len = strlen(xml); len > 0; len--) {
        struct s3_list_page page = {.prefix = "prod/", .parent = "", .after = ""};
        xml[len - 1] = '\0';
        check(xml, &page, ERR_MALFORMED, "");
    }
}

static void malformed_listing_is_rejected(void **state)
{
    (void)state;
    static const char *const texts[] = {"", "<", "<html>login</html>", "<Contents", "{}", ">"};
    struct s3_list_page page = {.prefix = "", .parent = "", .after = ""};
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
        cmocka_unit_test(entities_in_a_token_are_decoded),
        cmocka_unit_test(unsorted_pages_keep_the_lowest_names),
        cmocka_unit_test(directories_are_common_prefixes),
        cmocka_unit_test(listing_that_may_be_incomplete_is_rejected),
        cmocka_unit_test(every_truncated_body_is_rejected),
        cmocka_unit_test(malformed_listing_is_rejected),
        cmocka_unit_test(errors_are_read_as_plain_text),
    };
    return cmocka_run_group_tests_name("object/s3_xml", tests, NULL, NULL);
}
