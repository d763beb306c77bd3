/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parsers of S3 listing and error responses. Names must be valid and ascending, and
 * error messages must be printable ASCII.
 */
#include "objstore/s3_xml.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void page_check(struct slice xml, struct s3_list_page *page)
{
    struct objstore_call result = {.on_done = NULL};
    if (s3_xml_parse_list(xml, page, &result) == 0) {
        for (size_t i = 0; i < result.count; i++) {
            char *name = result.entries[i].name;
            ensure(strcmp(name, i == 0 ? page->after : result.entries[i - 1].name) > 0);
            if (page->scope == OBJSTORE_DIRS) {
                ensure(name[strlen(name) - 1] == '/');
                continue; /* a trailing slash is not valid in an object name */
            }
            ensure(objstore_name_is_valid(name));
        }
    }
    objstore_call_deinit(&result);
    buf_deinit(&page->token);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice xml = slice_make(data, size);
    struct s3_list_page files = {.prefix = "p/", .parent = "", .after = "a"};
    struct s3_list_page directories = {
        .prefix = "", .parent = "", .after = "", .scope = OBJSTORE_DIRS};
    struct s3_list_page unsorted = {
        .prefix = "p/", .parent = "", .after = "a", .scope = OBJSTORE_FILES, .reads_all = true};
    struct s3_error error;
    page_check(xml, &files);
    page_check(xml, &unsorted);
    page_check(xml, &directories);
    s3_xml_parse_error(xml, &error);
    for (const char *c = error.message; *c != '\0'; c++) {
        ensure(*c >= ' ' && *c < 0x7f);
    }
    return 0;
}
