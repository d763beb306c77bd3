/* SPDX-License-Identifier: Apache-2.0 */
#include "config/yaml_to_json.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

#include "base/base64.h"
#include "base/err.h"
#include "base/gocompat.h"

struct anchor {
    const char *name;
    const struct yaml_value *value; /* NULL until the value is complete */
    size_t expanded_count;          /* values in it, with its aliases expanded */
};

struct reader {
    bool is_strict; /* yaml_value_parse_strict */
    bool may_hold_secret;
    struct arena *arena;
    struct buf *error;
    /* The first value that cannot be converted. Reading continues, because the Go library parses
     * the whole document first and so reports a later syntax error instead. */
    struct buf rejection;
    yaml_parser_t parser;
    struct anchor anchors[YAML_VALUE_ANCHORS_MAX];
    size_t anchor_count;
    size_t written_count; /* values in the text */
    size_t aliased_count; /* further values that the aliases stand for */
};

PRINTF_LIKE(2, 3)
static int fail(const struct reader *r, const char *fmt, ...)
{
    va_list ap;
    buf_append_cstr(r->error, r->is_strict ? "" : "error converting YAML to JSON: ");
    va_start(ap, fmt);
    buf_vprintf(r->error, fmt, ap);
    va_end(ap);
    return ERR_INVALID;
}

PRINTF_LIKE(2, 3)
static void reject(struct reader *r, const char *fmt, ...)
{
    va_list ap;
    if (r->rejection.len == 0) {
        va_start(ap, fmt);
        buf_vprintf(&r->rejection, fmt, ap);
        va_end(ap);
    }
}

/* Returns what a message may show of `text`, which comes from the event `e`. */
static const char *printable(const struct reader *r, const yaml_event_t *e, const char *text)
{
    if (!r->may_hold_secret) {
        return text;
    }
    char mark[sizeof("[redacted, line 18446744073709551615]")];
    (void)snprintf(mark, sizeof(mark), "[redacted, line %zu]", e->start_mark.line + 1);
    return arena_strndup(r->arena, mark, strlen(mark));
}

/* Reports line numbers as the Go library does: 0 is omitted, and scanner errors add 1. */
static int syntax_error(const struct reader *r)
{
    const yaml_parser_t *p = &r->parser;
    size_t line = p->problem_mark.line;
    const char *problem = p->problem == NULL ? "unknown problem parsing YAML content" : p->problem;
    if (line == 0) {
        line = p->context_mark.line;
    } else if (p->error == YAML_SCANNER_ERROR) {
        line++;
    }
    return line == 0 ? fail(r, "yaml: %s", problem) : fail(r, "yaml: line %zu: %s", line, problem);
}

static int next_event(struct reader *r, yaml_event_t *out)
{
    return yaml_parser_parse(&r->parser, out) == 0 ? syntax_error(r) : 0;
}

static struct slice copy_text(struct reader *r, const void *text, size_t len)
{
    return slice_make((const uint8_t *)arena_strndup(r->arena, text, len), len);
}

/* ---- YAML 1.1 scalars ---- */

static bool is_one_of(const char *text, const char *const *list, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(text, list[i]) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_yes(const char *t)
{
    static const char *const yes[] = {"y",    "Y",    "yes", "Yes", "YES", "true",
                                      "True", "TRUE", "on",  "On",  "ON"};
    return is_one_of(t, yes, ARRAY_LEN(yes));
}

static bool is_no(const char *t)
{
    static const char *const no[] = {"n",     "N",     "no",  "No",  "NO", "false",
                                     "False", "FALSE", "off", "Off", "OFF"};
    return is_one_of(t, no, ARRAY_LEN(no));
}

static bool is_null(const char *t)
{
    static const char *const null[] = {"", "~", "null", "Null", "NULL"};
    return is_one_of(t, null, ARRAY_LEN(null));
}

/* Returns Go's spelling of .inf, -.inf or .nan, or NULL for any other text. */
static const char *non_finite_text(const char *t)
{
    static const char *const nan[] = {".nan", ".NaN", ".NAN"};
    static const char *const inf[] = {".inf", ".Inf", ".INF"};
    if (is_one_of(t, nan, ARRAY_LEN(nan))) {
        return "NaN";
    }
    bool has_sign = t[0] == '+' || t[0] == '-';
    if (!is_one_of(t + has_sign, inf, ARRAY_LEN(inf))) {
        return NULL;
    }
    return t[0] == '-' ? "-Inf" : "+Inf";
}

/* Accepts 1.5 and 1e9, but not 0x1p3, inf or nan. */
static bool is_float(const char *t, double *out)
{
    size_t digits = 0;
    for (const char *p = t; *p != 0; p++) {
        digits += *p >= '0' && *p <= '9';
        if (strchr("0123456789.eE+-", *p) == NULL) {
            return false;
        }
    }
    char *end;
    *out = digits > 0 ? strtod(t, &end) : 0;
    return digits > 0 && *end == 0 && isfinite(*out);
}

/* Appends a number in JSON notation and returns its kind, or returns the string kind. Underscores
 * are ignored. */
static enum yaml_value_kind number_kind(const char *t, struct buf *out)
{
    int64_t n;
    uint64_t u;
    double d;
    struct buf plain = BUF_INIT;
    enum yaml_value_kind kind = YAML_VALUE_INT;
    for (const char *p = t; *p != 0; p++) {
        if (*p != '_') {
            buf_append_byte(&plain, (uint8_t)*p);
        }
    }
    if (gocompat_parse_int(buf_slice(&plain), 0, 64, &n) == 0) {
        buf_printf(out, "%lld", (long long)n);
    } else if (gocompat_parse_uint(buf_slice(&plain), 0, 64, &u) == 0) {
        buf_printf(out, "%llu", (unsigned long long)u);
    } else if (is_float(buf_cstr(&plain), &d)) {
        kind = YAML_VALUE_FLOAT;
        gocompat_json_float(out, d);
    } else {
        kind = YAML_VALUE_STRING;
    }
    buf_deinit(&plain);
    return kind;
}

/* Resolves an unquoted scalar. If nothing is appended to `out`, its text stays as written. */
static enum yaml_value_kind plain_kind(struct slice text, struct buf *out)
{
    const char *t = (const char *)text.data;
    if (strlen(t) != text.len) {
        return YAML_VALUE_STRING;
    }
    if (is_null(t)) {
        return YAML_VALUE_NULL;
    }
    if (is_yes(t) || is_no(t)) {
        buf_append_cstr(out, is_yes(t) ? "true" : "false");
        return YAML_VALUE_BOOL;
    }
    if (non_finite_text(t) != NULL) {
        buf_append_cstr(out, non_finite_text(t));
        return YAML_VALUE_FLOAT;
    }
    return strchr("+-.0123456789", t[0]) != NULL ? number_kind(t, out) : YAML_VALUE_STRING;
}

static const char *short_tag(enum yaml_value_kind kind)
{
    switch (kind) {
    case YAML_VALUE_NULL: return "!!null";
    case YAML_VALUE_BOOL: return "!!bool";
    case YAML_VALUE_INT: return "!!int";
    case YAML_VALUE_FLOAT: return "!!float";
    case YAML_VALUE_STRING:
    case YAML_VALUE_ARRAY:
    case YAML_VALUE_OBJECT: return "!!str";
    }
    return "!!str";
}

/* Returns the kind that a tag requires, or the string kind for tags that the Go library does not
 * resolve. */
static enum yaml_value_kind tag_kind(const char *tag)
{
    static const struct {
        const char *tag;
        enum yaml_value_kind kind;
    } tags[] = {{YAML_NULL_TAG, YAML_VALUE_NULL},
                {YAML_BOOL_TAG, YAML_VALUE_BOOL},
                {YAML_INT_TAG, YAML_VALUE_INT},
                {YAML_FLOAT_TAG, YAML_VALUE_FLOAT}};
    for (size_t i = 0; i < ARRAY_LEN(tags); i++) {
        if (strcmp(tags[i].tag, tag) == 0) {
            return tags[i].kind;
        }
    }
    return YAML_VALUE_STRING;
}

static void convert_scalar(struct reader *r, const yaml_event_t *e, struct yaml_value *out)
{
    const char *tag = e->data.scalar.tag == NULL ? "" : (const char *)e->data.scalar.tag;
    struct slice written = slice_make(e->data.scalar.value, e->data.scalar.length);
    bool has_tag = tag[0] != 0;
    enum yaml_value_kind tagged_kind = tag_kind(tag);
    struct buf text = BUF_INIT;
    out->kind = YAML_VALUE_STRING;
    if (has_tag ? tagged_kind != YAML_VALUE_STRING : e->data.scalar.plain_implicit != 0) {
        out->kind = plain_kind(written, &text);
    } else if (strcmp(tag, "tag:yaml.org,2002:binary") == 0 &&
               base64_decode(&text, written, BASE64_STD, NULL) != 0) {
        reject(r, "yaml: !!binary value contains invalid base64 data");
    }
    if (tagged_kind == YAML_VALUE_FLOAT && out->kind == YAML_VALUE_INT) {
        out->kind = YAML_VALUE_FLOAT;
    }
    if (has_tag && tagged_kind != out->kind) {
        reject(r, "yaml: cannot decode %s `%s` as a %s", short_tag(out->kind),
               printable(r, e, (const char *)written.data), short_tag(tagged_kind));
    }
    out->text =
        text.len > 0 ? copy_text(r, text.data, text.len) : copy_text(r, written.data, written.len);
    buf_deinit(&text);
}

/* ---- objects and arrays ---- */

struct object {
    struct yaml_value **items;
    size_t count;
    size_t cap;
};

static void append_item(struct reader *r, struct object *o, struct yaml_value *v)
{
    if (o->count == o->cap) {
        o->cap = o->cap == 0 ? 8 : 2 * o->cap;
        struct yaml_value **more = arena_alloc(r->arena, o->cap * sizeof(*more));
        for (size_t i = 0; i < o->count; i++) {
            more[i] = o->items[i];
        }
        o->items = more;
    }
    v->order = o->count;
    o->items[o->count++] = v;
}

/* Formats a value like Go's %#v. */
static void append_go_syntax(struct buf *out, const struct yaml_value *v)
{
    if (v->kind == YAML_VALUE_NULL) {
        buf_append_cstr(out, "interface {}(nil)");
        return;
    }
    if (v->kind == YAML_VALUE_STRING) {
        gocompat_quote(out, v->text);
        return;
    }
    if (v->kind != YAML_VALUE_ARRAY && v->kind != YAML_VALUE_OBJECT) {
        buf_append_slice(out, v->text);
        return;
    }
    buf_append_cstr(out, v->kind == YAML_VALUE_ARRAY ? "[]interface {}{"
                                                     : "map[interface {}]interface {}{");
    for (size_t i = 0; i < v->count; i++) {
        buf_append_cstr(out, i > 0 ? ", " : "");
        if (v->kind == YAML_VALUE_OBJECT) {
            gocompat_quote(out, v->items[i]->key);
            buf_append_byte(out, ':');
        }
        append_go_syntax(out, v->items[i]);
    }
    buf_append_byte(out, '}');
}

/* JSON keys are strings. Other scalars are converted; null, arrays and objects are rejected. */
static void check_key(struct reader *r, const yaml_event_t *e, const struct yaml_value *key,
                      const struct yaml_value *value)
{
    struct buf text = BUF_INIT;
    if (key->kind == YAML_VALUE_ARRAY || key->kind == YAML_VALUE_OBJECT) {
        append_go_syntax(&text, key);
        reject(r, "yaml: invalid map key: %s", printable(r, e, buf_cstr(&text)));
    } else if (key->kind == YAML_VALUE_NULL) {
        append_go_syntax(&text, value);
        reject(r, "unsupported map key of type: %%!s(<nil>), key: <nil>, value: %s",
               printable(r, e, buf_cstr(&text)));
    }
    buf_deinit(&text);
}

static bool is_merge(const yaml_event_t *key)
{
    if (key->type != YAML_SCALAR_EVENT ||
        !slice_equal_cstr(slice_make(key->data.scalar.value, key->data.scalar.length), "<<")) {
        return false;
    }
    const char *tag = (const char *)key->data.scalar.tag;
    return key->data.scalar.plain_implicit != 0 ||
           (tag != NULL && strcmp(tag, "tag:yaml.org,2002:merge") == 0);
}

/* Adds the members of an object, or of the objects in a sequence, of which the first one wins. */
static void merge(struct reader *r, const struct yaml_value *v, bool is_sequence,
                  struct object *out)
{
    for (size_t i = is_sequence ? v->count : 1; i > 0; i--) {
        const struct yaml_value *map = is_sequence ? v->items[i - 1] : v;
        if (map->kind != YAML_VALUE_OBJECT) {
            reject(r, "yaml: map merge requires map or sequence of maps as the value");
            return;
        }
        for (size_t j = 0; j < map->count; j++) {
            struct yaml_value *member = arena_alloc(r->arena, sizeof(*member));
            *member = *map->items[j];
            append_item(r, out, member);
        }
    }
}

/* Returns false for a key that may be a misparsed value, as in {password:x} or {password: x,y}. */
static bool is_ordinary_key(const yaml_event_t *map, const struct yaml_value *member)
{
    static const char characters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_";
    bool is_flow = map->data.mapping_start.style == YAML_FLOW_MAPPING_STYLE;
    return strspn((const char *)member->key.data, characters) == member->key.len &&
           !(is_flow && member->kind == YAML_VALUE_NULL);
}

static int compare(const void *a, const void *b)
{
    const struct yaml_value *x = *(struct yaml_value *const *)a;
    const struct yaml_value *y = *(struct yaml_value *const *)b;
    int order = slice_compare(x->key, y->key);
    return order != 0 ? order : (x->order > y->order) - (x->order < y->order);
}

/* Sorts the members by key and keeps the last value of each key. Returns a member that it dropped,
 * or NULL. */
static const struct yaml_value *finish_object(struct object *o)
{
    const struct yaml_value *dropped = NULL;
    size_t count = 0;
    if (o->count > 1) {
        qsort(o->items, o->count, sizeof(struct yaml_value *), compare);
    }
    for (size_t i = 0; i < o->count; i++) {
        if (i + 1 == o->count || !slice_equal(o->items[i]->key, o->items[i + 1]->key)) {
            o->items[count++] = o->items[i];
        } else {
            dropped = o->items[i];
        }
    }
    o->count = count;
    return dropped;
}

/* ---- events to values ---- */

static int read_value(struct reader *r, const yaml_event_t *e, size_t depth,
                      struct yaml_value **out);

/* Reads the value after `key`, which began with the event `at`, and adds the pair to `out`. */
static int read_member(struct reader *r, const yaml_event_t *map, const yaml_event_t *at,
                       const struct yaml_value *key, size_t depth, struct object *out)
{
    yaml_event_t e;
    struct yaml_value *value;
    int err = next_event(r, &e);
    if (err != 0) {
        return err;
    }
    err = read_value(r, &e, depth, &value);
    bool is_sequence = e.type == YAML_SEQUENCE_START_EVENT;
    yaml_event_delete(&e);
    if (err != 0 || r->rejection.len > 0) {
        return err;
    }
    if (is_merge(at)) {
        merge(r, value, is_sequence, out);
        return 0;
    }
    check_key(r, at, key, value);
    if (r->rejection.len == 0) {
        const char *name = (const char *)key->text.data;
        value->key = key->text;
        value->printable_key = is_ordinary_key(map, value) ? name : printable(r, at, name);
        append_item(r, out, value);
    }
    return 0;
}

/* Reads the sequence or mapping that the event `start` began. */
static int read_children(struct reader *r, const yaml_event_t *start, size_t depth,
                         struct yaml_value *v)
{
    struct object o = {0};
    v->kind = start->type == YAML_MAPPING_START_EVENT ? YAML_VALUE_OBJECT : YAML_VALUE_ARRAY;
    for (bool is_end = false; !is_end;) {
        yaml_event_t e;
        struct yaml_value *child = NULL;
        int err = next_event(r, &e);
        if (err != 0) {
            return err;
        }
        is_end = e.type == YAML_MAPPING_END_EVENT || e.type == YAML_SEQUENCE_END_EVENT;
        err = is_end ? 0 : read_value(r, &e, depth + 1, &child);
        if (err == 0 && !is_end && v->kind == YAML_VALUE_OBJECT) {
            err = read_member(r, start, &e, child, depth + 1, &o);
        } else if (err == 0 && !is_end) {
            append_item(r, &o, child);
        }
        yaml_event_delete(&e);
        if (err != 0) {
            return err;
        }
    }
    const struct yaml_value *dropped = v->kind == YAML_VALUE_OBJECT ? finish_object(&o) : NULL;
    if (r->is_strict && dropped != NULL) {
        reject(r, "yaml: key \"%s\" is repeated", dropped->printable_key);
    }
    for (size_t i = 0; i < o.count; i++) {
        v->height = o.items[i]->height >= v->height ? o.items[i]->height + 1 : v->height;
    }
    v->items = (const struct yaml_value **)o.items;
    v->count = o.count;
    return 0;
}

/* An alias shares the children of its anchor. They still count against the limits, because nested
 * aliases grow exponentially for code that walks the result (billion laughs). */
static int read_alias(struct reader *r, const yaml_event_t *e, size_t depth, struct yaml_value *v)
{
    const char *name = (const char *)e->data.alias.anchor;
    size_t i = r->anchor_count; /* the latest anchor with the name wins */
    while (i > 0 && strcmp(r->anchors[i - 1].name, name) != 0) {
        i--;
    }
    if (i == 0) {
        return fail(r, "yaml: unknown anchor '%s' referenced", printable(r, e, name));
    }
    const struct anchor *a = &r->anchors[i - 1];
    size_t aliased = r->aliased_count + a->expanded_count, total = r->written_count + aliased;
    if (a->value == NULL) {
        reject(r, "yaml: anchor '%s' value contains itself", printable(r, e, name));
    } else if ((total > 1000 && aliased * 100 > total * 99) || total > YAML_VALUE_EXPANDED_MAX) {
        reject(r, "yaml: document contains excessive aliasing");
    } else if (depth + a->value->height > YAML_VALUE_DEPTH_MAX) {
        reject(r, "yaml: exceeded max depth of %d", YAML_VALUE_DEPTH_MAX);
    } else {
        *v = *a->value;
        r->aliased_count = aliased;
    }
    return 0;
}

/* Reads the value that begins with `e`. */
static int read_value(struct reader *r, const yaml_event_t *e, size_t depth,
                      struct yaml_value **out)
{
    struct yaml_value *v = *out = arena_zalloc(r->arena, sizeof(*v));
    size_t count_before = r->written_count + r->aliased_count;
    if (depth > YAML_VALUE_DEPTH_MAX) {
        return fail(r, "yaml: exceeded max depth of %d", YAML_VALUE_DEPTH_MAX);
    }
    if (++r->written_count > YAML_VALUE_NODES_MAX) {
        return fail(r, "yaml: more than %d values", YAML_VALUE_NODES_MAX);
    }
    if (e->type == YAML_ALIAS_EVENT) {
        return read_alias(r, e, depth, v);
    }
    const yaml_char_t *label = e->data.sequence_start.anchor;
    if (e->type == YAML_SCALAR_EVENT) {
        label = e->data.scalar.anchor;
    } else if (e->type == YAML_MAPPING_START_EVENT) {
        label = e->data.mapping_start.anchor;
    }
    const char *name = (const char *)label;
    struct anchor unnamed, *anchor = &unnamed;
    if (name != NULL && r->anchor_count == YAML_VALUE_ANCHORS_MAX) {
        return fail(r, "yaml: more than %d anchors", YAML_VALUE_ANCHORS_MAX);
    }
    if (name != NULL) {
        anchor = &r->anchors[r->anchor_count++];
        anchor->name = arena_strndup(r->arena, name, strlen(name));
    }
    int err = 0;
    if (e->type == YAML_SCALAR_EVENT) {
        convert_scalar(r, e, v);
    } else {
        err = read_children(r, e, depth, v);
    }
    anchor->value = v;
    anchor->expanded_count = r->written_count + r->aliased_count - count_before;
    return err;
}

/* Reads the first document. Leaves *out unchanged if there is none. */
static int read_document(struct reader *r, struct yaml_value **out)
{
    int err = 0;
    for (bool is_done = false; err == 0 && !is_done;) {
        yaml_event_t e;
        err = next_event(r, &e);
        if (err != 0) {
            break;
        }
        is_done = e.type == YAML_DOCUMENT_END_EVENT || e.type == YAML_STREAM_END_EVENT;
        if (!is_done && e.type != YAML_STREAM_START_EVENT && e.type != YAML_DOCUMENT_START_EVENT) {
            err = read_value(r, &e, 0, out);
        }
        yaml_event_delete(&e);
    }
    return err;
}

static int expect_stream_end(struct reader *r)
{
    yaml_event_t e;
    int err = next_event(r, &e);
    if (err == 0) {
        err = e.type == YAML_STREAM_END_EVENT ? 0 : fail(r, "yaml: more than one document");
        yaml_event_delete(&e);
    }
    return err;
}

/* Rejects infinities and NaN, which JSON cannot represent. */
static int check_numbers(struct reader *r, const struct yaml_value *v)
{
    int err = 0;
    if (v->kind == YAML_VALUE_FLOAT && strpbrk((const char *)v->text.data, "IN") != NULL) {
        err = fail(r, "json: unsupported value: %s", (const char *)v->text.data);
    }
    for (size_t i = 0; err == 0 && i < v->count; i++) {
        err = check_numbers(r, v->items[i]);
    }
    return err;
}

/* The secrets in the server's file are the discovery password and credentials in a URL. */
static bool mentions_secret(struct arena *a, struct slice content)
{
    const char *text = content.len == 0 ? "" : arena_strndup(a, content.data, content.len);
    bool is_utf16 = strlen(text) < content.len;
    return is_utf16 || strcasestr(text, "password") != NULL || strchr(text, '@') != NULL;
}

static int parse(struct arena *a, struct slice content, bool is_strict,
                 const struct yaml_value **out, struct buf *error)
{
    static const struct yaml_value null = {.kind = YAML_VALUE_NULL};
    struct reader *r = arena_zalloc(a, sizeof(*r));
    struct yaml_value *root = NULL;
    r->is_strict = is_strict;
    r->may_hold_secret = is_strict || mentions_secret(a, content);
    r->arena = a;
    r->error = error;
    *out = &null;
    if (yaml_parser_initialize(&r->parser) == 0) {
        return ERR_NOMEM;
    }
    yaml_parser_set_input_string(
        &r->parser, content.data == NULL ? (const uint8_t *)"" : content.data, content.len);
    int err = read_document(r, &root);
    if (err == 0 && root != NULL && is_strict) {
        err = expect_stream_end(r);
    }
    if (err == 0 && r->rejection.len > 0) {
        err = fail(r, "%s", buf_cstr(&r->rejection));
    }
    if (err == 0 && root != NULL) {
        err = check_numbers(r, root);
        *out = root;
    }
    buf_deinit(&r->rejection);
    yaml_parser_delete(&r->parser);
    return err;
}

int yaml_value_parse(struct arena *a, struct slice content, const struct yaml_value **out,
                     struct buf *error)
{
    return parse(a, content, false, out, error);
}

int yaml_value_parse_strict(struct arena *a, struct slice content, const struct yaml_value **out,
                            struct buf *error)
{
    return parse(a, content, true, out, error);
}
