/* SPDX-License-Identifier: Apache-2.0
 *
 * Scanner for S3's XML responses; see s3_xml.h.
 */
#include "objstore/s3_xml.h"

#include <stdio.h>

#include "base/gocompat.h"
#include "objstore/internal.h"

/* A tag and the text after it. Attributes and nesting are ignored. */
struct element {
    struct slice tag; /* "/Contents" for a closing tag */
    struct slice text;
};

static bool element_next(struct slice *in, struct element *out)
{
    const uint8_t *open = in->len == 0 ? NULL : memchr(in->data, '<', in->len);
    if (open == NULL) {
        return false;
    }
    struct slice rest = slice_skip(*in, (size_t)(open - in->data) + 1);
    const uint8_t *close = rest.len == 0 ? NULL : memchr(rest.data, '>', rest.len);
    if (close == NULL) {
        return false;
    }
    struct slice tag = slice_make(rest.data, (size_t)(close - rest.data));
    rest = slice_skip(rest, tag.len + 1);
    const uint8_t *space = tag.len == 0 ? NULL : memchr(tag.data, ' ', tag.len);
    out->tag = space == NULL ? tag : slice_make(tag.data, (size_t)(space - tag.data));
    const uint8_t *end = rest.len == 0 ? NULL : memchr(rest.data, '<', rest.len);
    out->text = slice_make(rest.data, end == NULL ? rest.len : (size_t)(end - rest.data));
    *in = slice_skip(rest, out->text.len);
    return true;
}

struct slice s3_xml_element(struct slice xml, const char *name)
{
    struct element e;
    while (element_next(&xml, &e)) {
        if (slice_equal_cstr(e.tag, name)) {
            return e.text;
        }
    }
    return SLICE_NULL;
}

/* ---- listings ---- */

struct entry {
    struct slice name;
    uint64_t bytes;
};

static void entry_add(const struct s3_list_page *page, const struct entry *e,
                      struct objstore_call *out)
{
    char name[LIMIT_OBJECT_NAME_BYTES + 2];
    struct slice prefix = slice_cstr(page->prefix);
    if (!slice_has_prefix(e->name, prefix)) {
        return;
    }
    struct slice s = slice_skip(e->name, prefix.len);
    if (s.len == 0 || s.len >= sizeof(name) || memchr(s.data, '\0', s.len) != NULL) {
        return;
    }
    memcpy(name, s.data, s.len);
    /* A directory name must end with a slash. */
    size_t len = page->dirs_only && name[s.len - 1] == '/' ? s.len - 1 : s.len;
    name[len] = '\0';
    if (!objstore_name_is_valid(name) || (page->dirs_only && len == s.len)) {
        return;
    }
    memcpy(name, s.data, s.len);
    name[s.len] = '\0';
    const char *last = out->count > 0 ? out->entries[out->count - 1].name : page->after;
    if (strcmp(name, last) > 0) {
        (void)objstore_result_add_entry(out, name, e->bytes);
    }
}

int s3_xml_parse_list(struct slice xml, struct s3_list_page *page, struct objstore_call *result)
{
    struct element e;
    struct entry entry = {SLICE_NULL, 0};
    uint64_t size;
    bool is_list = false, is_in_entry = false;
    /* Objects are Contents elements with a Key. Directories are CommonPrefixes elements with a
     * Prefix. */
    const char *entry_tag = page->dirs_only ? "CommonPrefixes" : "Contents";
    const char *end = page->dirs_only ? "/CommonPrefixes" : "/Contents";
    const char *name = page->dirs_only ? "Prefix" : "Key";
    page->is_truncated = false;
    buf_clear(&page->token);
    while (element_next(&xml, &e)) {
        is_list |= slice_equal_cstr(e.tag, "ListBucketResult");
        if (slice_equal_cstr(e.tag, entry_tag)) {
            entry = (struct entry){SLICE_NULL, 0};
            is_in_entry = true;
        } else if (is_in_entry && slice_equal_cstr(e.tag, name)) {
            entry.name = e.text;
        } else if (is_in_entry && slice_equal_cstr(e.tag, "Size")) {
            entry.bytes = gocompat_parse_uint(e.text, 10, 64, &size) == 0 ? size : 0;
        } else if (is_in_entry && slice_equal_cstr(e.tag, end)) {
            entry_add(page, &entry, result);
            is_in_entry = false;
        } else if (slice_equal_cstr(e.tag, "IsTruncated")) {
            page->is_truncated = slice_equal_cstr(e.text, "true");
        } else if (slice_equal_cstr(e.tag, "NextContinuationToken")) {
            buf_clear(&page->token);
            buf_append_slice(&page->token, e.text);
        }
    }
    return is_list ? 0 : ERR_MALFORMED;
}

/* ---- errors ---- */

/* Copies text for use inside a message. Replaces unprintable bytes with spaces and drops a final
 * period. */
static void text_copy(char *out, size_t size, struct slice text)
{
    size_t len = text.len < size - 1 ? text.len : size - 1;
    for (size_t i = 0; i < len; i++) {
        out[i] = text.data[i] >= ' ' && text.data[i] < 0x7f ? (char)text.data[i] : ' ';
    }
    len -= len > 0 && out[len - 1] == '.' ? 1 : 0;
    out[len] = '\0';
}

void s3_xml_parse_error(struct slice xml, struct s3_error *out)
{
    text_copy(out->code, sizeof(out->code), s3_xml_element(xml, "Code"));
    struct slice message = s3_xml_element(xml, "Message");
    /* Proxies respond in HTML. */
    text_copy(out->message, sizeof(out->message),
              message.len > 0 ? message : s3_xml_element(xml, "title"));
}
