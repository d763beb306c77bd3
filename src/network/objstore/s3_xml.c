/* SPDX-License-Identifier: Apache-2.0
 *
 * Scanner for S3's XML responses; see s3_xml.h.
 */
#include "objstore/s3_xml.h"

#include <stdio.h>

#include "base/gocompat.h"
#include "base/utf8.h"
#include "objstore/internal.h"

/* A tag and the text after it. Attributes and nesting are ignored. */
struct element {
    struct slice tag; /* "/Contents" for a closing tag */
    struct slice text;
    bool is_empty; /* <tag/> */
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
    out->is_empty = tag.len > 0 && tag.data[tag.len - 1] == '/';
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
            return e.is_empty ? SLICE_NULL : e.text;
        }
    }
    return SLICE_NULL;
}

/* ---- listings ---- */

/* The functions that return a string return the reason to reject the page, or NULL. */

/* Advances `in` past the end tag `end`, and sets *out to the XML before it. Returns false if there
 * is no such tag. */
static bool content_cut(struct slice *in, const char *end, struct slice *out)
{
    const uint8_t *at = in->len == 0 ? NULL : memmem(in->data, in->len, end, strlen(end));
    if (at == NULL) {
        return false;
    }
    *out = slice_make(in->data, (size_t)(at - in->data));
    *in = slice_skip(*in, out->len + strlen(end));
    return true;
}

/* Sets *out to the part of `key` below the listed directory. Returns false if it is elsewhere. */
static bool key_below_parent(const struct s3_list_page *page, struct slice key, struct slice *out)
{
    const char *const parts[] = {page->prefix, page->parent, page->parent[0] == '\0' ? "" : "/"};
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        if (!slice_has_prefix(key, slice_cstr(parts[i]))) {
            return false;
        }
        key = slice_skip(key, strlen(parts[i]));
    }
    *out = key;
    return true;
}

/* Checks a key or a common prefix against the request's prefix and delimiter. */
static const char *key_check(const struct s3_list_page *page, struct slice key, bool is_dir)
{
    struct slice rest;
    if (key.len == 0) {
        return "an entry has no name";
    }
    if (!key_below_parent(page, key, &rest) || (is_dir && rest.len == 0)) {
        return "the server ignored the prefix parameter";
    }
    if (rest.len == 0) {
        return NULL; /* a marker for the listed directory itself */
    }
    bool is_nested = memchr(rest.data, '/', rest.len - 1) != NULL;
    bool is_expected = page->scope != OBJSTORE_RECURSIVE
                           ? !is_nested && (!is_dir || rest.data[rest.len - 1] == '/')
                           : !is_dir;
    return is_expected ? NULL : "the server ignored the delimiter parameter";
}

/* Copies the name in a key that passed key_check. Returns false if it is not a valid name. */
static bool name_copy(const struct s3_list_page *page, struct slice key,
                      char out[LIMIT_OBJECT_NAME_BYTES + 2])
{
    struct slice s = slice_skip(key, strlen(page->prefix));
    size_t slash = page->scope == OBJSTORE_DIRS ? 1 : 0;
    if (s.len <= strlen(page->parent) + slash || s.len - slash > LIMIT_OBJECT_NAME_BYTES ||
        memchr(s.data, '\0', s.len) != NULL) {
        return false;
    }
    memcpy(out, s.data, s.len);
    out[s.len - slash] = '\0';
    bool is_valid = objstore_name_is_valid(out);
    memcpy(out + s.len - slash, "/", slash);
    out[s.len] = '\0';
    return is_valid;
}

static const char *entry_add(struct s3_list_page *page, struct slice key, struct slice size,
                             struct objstore_call *out)
{
    char name[sizeof(page->last)];
    uint64_t bytes;
    if (!name_copy(page, key, name)) {
        return NULL;
    }
    if (strcmp(name, page->last) < 0 && !page->reads_all) {
        page->is_unsorted = true;
        return "the names are not in ascending order, or a page was repeated";
    }
    if (gocompat_parse_uint(gocompat_trim(size), 10, 64, &bytes) != 0) {
        return "an object has no valid Size";
    }
    memcpy(page->last, name, strlen(name) + 1);
    if (strcmp(name, page->after) > 0) {
        objstore_result_insert_entry(out, name, bytes);
    }
    return NULL;
}

/* Reads the rest of a Contents element. */
static const char *object_read(struct slice *in, struct s3_list_page *page,
                               struct objstore_call *out)
{
    struct slice xml, unused;
    if (!content_cut(in, "</Contents>", &xml)) {
        return "the response ends early";
    }
    struct slice key = s3_xml_element(xml, "Key"), size = s3_xml_element(xml, "Size");
    if (content_cut(&xml, "<Contents>", &unused)) {
        return "an entry is not closed";
    }
    const char *problem = key_check(page, key, false);
    return problem != NULL || page->scope == OBJSTORE_DIRS ? problem
                                                           : entry_add(page, key, size, out);
}

/* Reads the rest of a CommonPrefixes element. Some servers put all prefixes into one. */
static const char *directories_read(struct slice *in, struct s3_list_page *page,
                                    struct objstore_call *out)
{
    struct slice xml;
    struct element e;
    const char *problem = NULL;
    if (!content_cut(in, "</CommonPrefixes>", &xml)) {
        return "the response ends early";
    }
    while (problem == NULL && element_next(&xml, &e)) {
        if (slice_equal_cstr(e.tag, "Prefix")) {
            problem = key_check(page, e.text, true);
            if (problem == NULL && page->scope == OBJSTORE_DIRS) {
                problem = entry_add(page, e.text, SLICE_LIT("0"), out);
            }
        }
    }
    return problem;
}

/* Appends the character that the reference &name; stands for. Returns false if there is none.
 * Source: XML 1.0, sections 4.1 and 4.6. */
static bool entity_decode(struct slice name, struct buf *out)
{
    static const char *const entities[][2] = {
        {"amp", "&"}, {"lt", "<"}, {"gt", ">"}, {"quot", "\""}, {"apos", "'"}};
    for (size_t i = 0; i < ARRAY_LEN(entities); i++) {
        if (slice_equal_cstr(name, entities[i][0])) {
            buf_append_cstr(out, entities[i][1]);
            return true;
        }
    }
    bool is_hex = slice_has_prefix(name, SLICE_LIT("#x"));
    uint64_t rune;
    if (!slice_has_prefix(name, SLICE_LIT("#")) ||
        gocompat_parse_uint(slice_skip(name, is_hex ? 2 : 1), is_hex ? 16 : 10, 32, &rune) != 0 ||
        rune == 0 || rune > 0x10ffff || (rune >= 0xd800 && rune <= 0xdfff)) {
        return false;
    }
    uint8_t bytes[UTF8_BYTES_MAX];
    buf_append_slice(out, slice_make(bytes, utf8_encode(bytes, (uint32_t)rune)));
    return true;
}

/* Appends `text` with its entities decoded. Returns false if one is invalid. */
static bool text_decode(struct slice text, struct buf *out)
{
    struct slice part;
    while (content_cut(&text, "&", &part)) {
        buf_append_slice(out, part);
        if (!content_cut(&text, ";", &part) || !entity_decode(part, out)) {
            return false;
        }
    }
    buf_append_slice(out, text);
    return true;
}

/* Sets is_truncated and token. A token is followed even if IsTruncated is false. */
static const char *continuation_read(struct slice xml, struct s3_list_page *page)
{
    struct slice flag = gocompat_trim(s3_xml_element(xml, "IsTruncated"));
    struct slice token = s3_xml_element(xml, "NextContinuationToken");
    if (!slice_equal_cstr(flag, "true") && !slice_equal_cstr(flag, "false")) {
        return "IsTruncated is neither true nor false";
    }
    if (slice_equal_cstr(flag, "true") && token.len == 0) {
        return "a truncated page has no continuation token, as in version 1 of ListObjects";
    }
    struct buf decoded = BUF_INIT;
    const char *problem = NULL;
    if (!text_decode(token, &decoded)) {
        problem = "a continuation token has an invalid XML entity";
    } else if (token.len > 0 && slice_equal(buf_slice(&decoded), buf_slice(&page->token))) {
        problem = "the server repeated a continuation token";
    }
    page->is_truncated = token.len > 0;
    buf_deinit(&page->token);
    page->token = decoded;
    return problem;
}

static const char *page_read(struct slice in, struct s3_list_page *page, struct objstore_call *out)
{
    struct element e;
    struct slice xml;
    do {
        if (!element_next(&in, &e)) {
            return "the server did not return a valid S3 response";
        }
    } while (!slice_equal_cstr(e.tag, "ListBucketResult"));
    if (!content_cut(&in, "</ListBucketResult>", &xml)) {
        return "the response ends early";
    }
    const char *problem = continuation_read(xml, page);
    while (problem == NULL && element_next(&xml, &e)) {
        if (slice_equal_cstr(e.tag, "Contents") && !e.is_empty) {
            problem = object_read(&xml, page, out);
        } else if (slice_equal_cstr(e.tag, "CommonPrefixes") && !e.is_empty) {
            problem = directories_read(&xml, page, out);
        }
    }
    return problem;
}

int s3_xml_parse_list(struct slice xml, struct s3_list_page *page, struct objstore_call *result)
{
    page->problem = page_read(xml, page, result);
    return page->problem == NULL ? 0 : ERR_MALFORMED;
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
