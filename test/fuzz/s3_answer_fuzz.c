/* SPDX-License-Identifier: Apache-2.0
 *
 * What a store says it holds, or why it refuses: names come out valid and ascending, texts plain.
 * deps: object_dep
 */
#include "objstore/s3_answer.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void page_check(struct slice xml, struct s3_page *page)
{
    struct object_call answer = {.on_done = NULL};
    if (s3_page_read(xml, page, &answer) == 0) {
        for (size_t i = 0; i < answer.count; i++) {
            char *name = answer.names[i].name;
            ensure(strcmp(name, i == 0 ? page->after : answer.names[i - 1].name) > 0);
            if (page->folders) {
                ensure(name[strlen(name) - 1] == '/');
                continue; /* the next comparison needs the slash */
            }
            ensure(object_name_is_valid(name));
        }
    }
    object_call_deinit(&answer);
    buf_deinit(&page->token);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice xml = slice_make(data, size);
    struct s3_page files = {.root = "p/", .after = "a"};
    struct s3_page folders = {.root = "", .after = "", .folders = true};
    struct s3_error error;
    page_check(xml, &files);
    page_check(xml, &folders);
    s3_error_read(xml, &error);
    for (const char *c = error.message; *c != '\0'; c++) {
        ensure(*c >= ' ' && *c < 0x7f);
    }
    return 0;
}
