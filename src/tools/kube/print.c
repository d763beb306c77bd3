/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints a decoded object. kubectl's YAML library is a port of libyaml, so the layouts agree.
 */
#include "kube/object.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>
#include <yaml.h>

#include "base/array.h"
#include "base/gocompat.h"
#include "base/map.h"
#include "base/utf8.h"

/* Tools such as `kubectl apply` copy a whole Secret into an annotation. */
enum { ANNOTATION_SHOWN_BYTES = 63 };

/* ---- hidden fields ---- */

static void scalar_hide(struct kube_node *n, bool is_changed)
{
    *n = (struct kube_node){.kind = JSON_STRING,
                            .name = n->name,
                            .next = n->next,
                            .text = slice_cstr(is_changed ? "<hidden, changed>" : "<hidden>")};
}

/* Hides the values of a map that have at least `bytes_min` bytes. */
static void values_hide(struct kube_node *before, struct kube_node *first, size_t bytes_min)
{
    struct map by_name = {0};
    for (; before != NULL; before = before->next) {
        map_put(&by_name, map_key_of(before->name), before);
    }
    for (struct kube_node *n = first; n != NULL; n = n->next) {
        const struct kube_node *old = map_get(&by_name, map_key_of(n->name));
        if (n->text.len >= bytes_min) {
            scalar_hide(n, old != NULL && !slice_equal(old->text, n->text));
        }
    }
    map_deinit(&by_name);
}

static void object_hide(struct kube_node *before, struct kube_node *n, struct kube_shown shown)
{
    struct kube_node *metadata = kube_find(n, "metadata"),
                     *managed = kube_find(metadata, "managedFields");
    if (managed != NULL && !shown.managed_fields) {
        struct kube_node **link = &metadata->first;
        while (*link != managed) {
            link = &(*link)->next;
        }
        *link = managed->next;
    }
    if (shown.secrets || !slice_equal_cstr(kube_text(n, "kind"), "Secret")) {
        return;
    }
    values_hide(kube_first(before, "metadata.annotations"), kube_first(metadata, "annotations"),
                ANNOTATION_SHOWN_BYTES + 1);
    for (struct kube_node *field = n->first; field != NULL; field = field->next) {
        if (field->name.len > 0 && isdigit(field->name.data[0])) {
            scalar_hide(field, false);
        } else if (slice_equal_cstr(field->name, "data") ||
                   slice_equal_cstr(field->name, "stringData")) {
            values_hide(kube_first(before, "data"), field->first, 0);
        }
    }
}

void kube_hide(struct kube_node *before, struct kube_node *after, struct kube_shown shown)
{
    object_hide(before, after, shown);
    object_hide(NULL, before, shown);
}

/* ---- JSON ---- */

/* Returns the offset of the first C1 or bidirectional control, or s.len. JSON allows both unescaped, and
 * YAML the latter, but a terminal obeys them. */
static size_t control_find(struct slice s)
{
    for (size_t at = 0; at < s.len; at++) {
        uint32_t r;
        if (utf8_decode(s.data + at, s.len - at, &r) > 0 &&
            ((r >= 0x7f && r <= 0x9f) || (r >= 0x202a && r <= 0x202e) ||
             (r >= 0x2066 && r <= 0x2069))) {
            return at;
        }
    }
    return s.len;
}

static void string_print(struct buf *out, struct slice text)
{
    struct buf json = BUF_INIT;
    json_put_string(&json, text, JSON_PROTO);
    struct slice rest = buf_slice(&json);
    for (size_t at; (at = control_find(rest)) < rest.len;) {
        uint32_t rune = 0;
        size_t len = utf8_decode(rest.data + at, rest.len - at, &rune);
        buf_append(out, rest.data, at);
        buf_printf(out, "\\u%04x", (unsigned)rune);
        rest = slice_skip(rest, at + len);
    }
    buf_append_slice(out, rest);
    buf_deinit(&json);
}

void kube_print_json(const struct kube_node *n, struct buf *out)
{
    bool is_object = n->kind == JSON_OBJECT;
    if (n->kind == JSON_STRING) {
        string_print(out, n->text);
    } else if (n->kind < JSON_ARRAY) {
        buf_append_slice(out, n->text);
    } else {
        buf_append_byte(out, is_object ? '{' : '[');
        for (const struct kube_node *child = n->first; child != NULL; child = child->next) {
            if (is_object) {
                string_print(out, child->name);
                buf_append_byte(out, ':');
            }
            kube_print_json(child, out);
            buf_append_cstr(out, child->next != NULL ? "," : "");
        }
        buf_append_byte(out, is_object ? '}' : ']');
    }
}

/* ---- YAML ---- */

/* Returns true if YAML 1.1 may read the unquoted text as a boolean, null, a number or a time. */
static bool needs_quotes(struct slice s)
{
    static const char *const words[] = {"",      "~",     "null", "true", "false", "yes",
                                        "no",    "on",    "off",  "y",    "n",     ".inf",
                                        "-.inf", "+.inf", ".nan", "<<",   "="};
    char *text = mem_strndup(s.len > 0 ? (const char *)s.data : "", s.len), *end;
    const char *dot = strchr(text, '.');
    uint64_t number;
    (void)strtod(text, &end);
    bool has_digit = strpbrk(text, "0123456789") != NULL;
    bool is_special = (has_digit && *end == '\0') || gocompat_parse_uint(s, 0, 64, &number) == 0 ||
                      (has_digit && strspn(text + 1, "0123456789_:.") + 1 == s.len &&
                       strchr("+-0123456789", text[0]) != NULL && dot == strrchr(text, '.')) ||
                      (strspn(text, "0123456789") == 4 && text[4] == '-' &&
                       strspn(text, "0123456789-:+. TtZ") == s.len);
    for (size_t i = 0; i < ARRAY_LEN(words); i++) {
        is_special = is_special || strcasecmp(text, words[i]) == 0;
    }
    mem_free(text);
    return is_special;
}

static int scalar_add(yaml_document_t *doc, struct slice s, bool is_string)
{
    yaml_scalar_style_t style = YAML_PLAIN_SCALAR_STYLE;
    if (slice_contains_cstr(s, "\n")) {
        style = YAML_LITERAL_SCALAR_STYLE;
    } else if (is_string && needs_quotes(s)) {
        style = YAML_DOUBLE_QUOTED_SCALAR_STYLE;
    }
    return yaml_document_add_scalar(doc, NULL, s.len > 0 ? s.data : (const uint8_t *)"", (int)s.len,
                                    style);
}

static int compare_names(const void *a, const void *b)
{
    return slice_compare(((const struct kube_node *)a)->name, ((const struct kube_node *)b)->name);
}

/* Returns the node's ID. libyaml fails only for invalid UTF-8 or when memory is exhausted. */
static int node_add(yaml_document_t *doc, const struct kube_node *n)
{
    if (n->kind < JSON_ARRAY) {
        return scalar_add(doc, n->text, n->kind == JSON_STRING);
    }
    bool is_object = n->kind == JSON_OBJECT;
    int id = is_object ? yaml_document_add_mapping(doc, NULL, YAML_BLOCK_MAPPING_STYLE)
                       : yaml_document_add_sequence(doc, NULL, YAML_BLOCK_SEQUENCE_STYLE);
    struct kube_node *children = NULL;
    size_t count = 0, cap = 0;
    for (const struct kube_node *child = n->first; child != NULL; child = child->next) {
        ARRAY_RESERVE(children, count, cap, 8);
        children[count++] = *child;
    }
    if (is_object && count > 0) {
        qsort(children, count, sizeof(*children), compare_names);
    }
    for (size_t i = 0; i < count; i++) {
        int value = node_add(doc, &children[i]);
        int is_added = is_object ? yaml_document_append_mapping_pair(
                                       doc, id, scalar_add(doc, children[i].name, true), value)
                                 : yaml_document_append_sequence_item(doc, id, value);
        ensure(is_added);
    }
    mem_free(children);
    return id;
}

static bool has_control(const struct kube_node *n)
{
    for (const struct kube_node *child = n->first; child != NULL; child = child->next) {
        if (has_control(child)) {
            return true;
        }
    }
    return control_find(n->name) < n->name.len || control_find(n->text) < n->text.len;
}

static int on_output(void *out, unsigned char *bytes, size_t count)
{
    buf_append(out, bytes, count);
    return 1;
}

void kube_print_yaml(const struct kube_node *n, struct buf *out)
{
    yaml_emitter_t emitter;
    yaml_document_t doc;
    bool is_ok =
        yaml_emitter_initialize(&emitter) && yaml_document_initialize(&doc, NULL, NULL, NULL, 1, 1);
    ensure(is_ok);
    yaml_emitter_set_output(&emitter, on_output, out);
    yaml_emitter_set_unicode(&emitter, !has_control(n)); /* otherwise it escapes all but ASCII */
    is_ok =
        node_add(&doc, n) != 0 && yaml_emitter_dump(&emitter, &doc) && yaml_emitter_flush(&emitter);
    ensure(is_ok);
    yaml_emitter_delete(&emitter);
}
