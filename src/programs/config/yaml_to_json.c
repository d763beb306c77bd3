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

enum node_kind { NODE_SCALAR, NODE_SEQUENCE, NODE_MAPPING, NODE_ALIAS };

/* A YAML node as written, with aliases not yet expanded. */
struct node {
    enum node_kind kind;
    struct slice text;      /* a scalar's value, or an alias's anchor name */
    const char *tag;        /* "": none */
    bool is_plain;          /* a scalar without quotes or tag */
    bool is_flow;           /* a mapping in braces */
    size_t line;            /* counted from 1 */
    bool is_expanding;      /* an alias that is being expanded; detects cycles */
    const struct node *ref; /* an alias's target */
    struct node *first;     /* children; keys and values alternate in a mapping */
    struct node *last;
    struct node *next;
    struct node *prev;
};

struct anchor {
    struct slice name;
    const struct node *node;
};

struct reader {
    bool is_strict; /* yaml_value_parse_strict */
    bool may_hold_secret;
    struct arena *arena;
    struct buf *error;
    yaml_parser_t parser;
    struct anchor anchors[YAML_VALUE_ANCHORS_MAX];
    size_t anchor_count;
    size_t node_count;
    size_t value_count;
    size_t aliased_count; /* values produced by alias expansion */
    size_t alias_depth;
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

/* Returns what a message may show of `text`, which comes from the node `n`. */
static const char *printable(const struct reader *r, const struct node *n, const char *text)
{
    if (!r->may_hold_secret) {
        return text;
    }
    char mark[sizeof("[redacted, line 18446744073709551615]")];
    (void)snprintf(mark, sizeof(mark), "[redacted, line %zu]", n->line);
    return arena_strndup(r->arena, mark, strlen(mark));
}

/* ---- events to nodes ---- */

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

static int set_anchor(struct reader *r, const yaml_char_t *name, const struct node *n)
{
    if (name == NULL) {
        return 0;
    }
    if (r->anchor_count == YAML_VALUE_ANCHORS_MAX) {
        return fail(r, "yaml: more than %d anchors", YAML_VALUE_ANCHORS_MAX);
    }
    r->anchors[r->anchor_count++] =
        (struct anchor){copy_text(r, name, strlen((const char *)name)), n};
    return 0;
}

static int find_anchor(struct reader *r, const yaml_char_t *name, struct node *n)
{
    n->text = copy_text(r, name, strlen((const char *)name));
    for (size_t i = r->anchor_count; i > 0; i--) { /* the latest anchor with the name wins */
        if (slice_equal(r->anchors[i - 1].name, n->text)) {
            n->ref = r->anchors[i - 1].node;
            return 0;
        }
    }
    return fail(r, "yaml: unknown anchor '%s' referenced", printable(r, n, (const char *)name));
}

static int read_node(struct reader *r, const yaml_event_t *e, size_t depth, struct node **out);

/* Reads nodes up to the end event of the sequence or mapping. */
static int read_children(struct reader *r, struct node *n, yaml_event_type_t end, size_t depth)
{
    for (;;) {
        yaml_event_t e;
        struct node *child = NULL;
        int err = next_event(r, &e);
        if (err != 0) {
            return err;
        }
        bool is_end = e.type == end;
        err = is_end ? 0 : read_node(r, &e, depth + 1, &child);
        yaml_event_delete(&e);
        if (err != 0 || is_end) {
            return err;
        }
        child->prev = n->last;
        *(n->last == NULL ? &n->first : &n->last->next) = child;
        n->last = child;
    }
}

static const char *copy_tag(struct reader *r, const yaml_char_t *tag)
{
    return tag == NULL ? "" : arena_strndup(r->arena, tag, strlen((const char *)tag));
}

static int read_node(struct reader *r, const yaml_event_t *e, size_t depth, struct node **out)
{
    struct node *n = *out = arena_zalloc(r->arena, sizeof(*n));
    if (depth > YAML_VALUE_DEPTH_MAX) {
        return fail(r, "yaml: exceeded max depth of %d", YAML_VALUE_DEPTH_MAX);
    }
    if (++r->node_count > YAML_VALUE_NODES_MAX) {
        return fail(r, "yaml: more than %d values", YAML_VALUE_NODES_MAX);
    }
    int err;
    n->line = e->start_mark.line + 1;
    if (e->type == YAML_ALIAS_EVENT) {
        n->kind = NODE_ALIAS;
        return find_anchor(r, e->data.alias.anchor, n);
    }
    if (e->type == YAML_SEQUENCE_START_EVENT) {
        n->kind = NODE_SEQUENCE;
        err = set_anchor(r, e->data.sequence_start.anchor, n);
        return err != 0 ? err : read_children(r, n, YAML_SEQUENCE_END_EVENT, depth);
    }
    if (e->type == YAML_MAPPING_START_EVENT) {
        n->kind = NODE_MAPPING;
        n->is_flow = e->data.mapping_start.style == YAML_FLOW_MAPPING_STYLE;
        err = set_anchor(r, e->data.mapping_start.anchor, n);
        return err != 0 ? err : read_children(r, n, YAML_MAPPING_END_EVENT, depth);
    }
    ensure(e->type == YAML_SCALAR_EVENT);
    n->kind = NODE_SCALAR;
    n->text = copy_text(r, e->data.scalar.value, e->data.scalar.length);
    n->tag = copy_tag(r, e->data.scalar.tag);
    n->is_plain = e->data.scalar.plain_implicit != 0;
    return set_anchor(r, e->data.scalar.anchor, n);
}

/* Reads the first document. Sets *out to NULL if there is none. */
static int read_document(struct reader *r, struct node **out)
{
    int err = 0;
    *out = NULL;
    for (bool is_done = false; err == 0 && !is_done;) {
        yaml_event_t e;
        err = next_event(r, &e);
        if (err != 0) {
            break;
        }
        is_done = e.type == YAML_DOCUMENT_END_EVENT || e.type == YAML_STREAM_END_EVENT;
        if (!is_done && e.type != YAML_STREAM_START_EVENT && e.type != YAML_DOCUMENT_START_EVENT) {
            err = read_node(r, &e, 0, out);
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

static int convert_scalar(struct reader *r, const struct node *n, struct yaml_value *out)
{
    bool has_tag = n->tag[0] != 0;
    enum yaml_value_kind tagged_kind = tag_kind(n->tag);
    struct buf text = BUF_INIT;
    int err = 0;
    out->kind = YAML_VALUE_STRING;
    if (has_tag ? tagged_kind != YAML_VALUE_STRING : n->is_plain) {
        out->kind = plain_kind(n->text, &text);
    } else if (strcmp(n->tag, "tag:yaml.org,2002:binary") == 0 &&
               base64_decode(&text, n->text, BASE64_STD, NULL) != 0) {
        err = fail(r, "yaml: !!binary value contains invalid base64 data");
    }
    if (err == 0 && has_tag && tagged_kind == YAML_VALUE_FLOAT && out->kind == YAML_VALUE_INT) {
        out->kind = YAML_VALUE_FLOAT;
    }
    if (err == 0 && has_tag && tagged_kind != out->kind) {
        err = fail(r, "yaml: cannot decode %s `%s` as a %s", short_tag(out->kind),
                   printable(r, n, (const char *)n->text.data), short_tag(tagged_kind));
    }
    out->text = text.len > 0 ? copy_text(r, text.data, text.len) : n->text;
    buf_deinit(&text);
    return err;
}

/* ---- nodes to values ---- */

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

static int convert_node(struct reader *r, struct node *n, size_t depth, struct yaml_value **out);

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
static int check_key(const struct reader *r, const struct node *n, const struct yaml_value *key,
                     const struct yaml_value *value)
{
    struct buf text = BUF_INIT;
    int err = 0;
    if (key->kind == YAML_VALUE_ARRAY || key->kind == YAML_VALUE_OBJECT) {
        append_go_syntax(&text, key);
        err = fail(r, "yaml: invalid map key: %s", printable(r, n, buf_cstr(&text)));
    } else if (key->kind == YAML_VALUE_NULL) {
        append_go_syntax(&text, value);
        err = fail(r, "unsupported map key of type: %%!s(<nil>), key: <nil>, value: %s",
                   printable(r, n, buf_cstr(&text)));
    }
    buf_deinit(&text);
    return err;
}

static int convert_pairs(struct reader *r, const struct node *map, size_t depth,
                         struct object *out);

static bool is_merge(const struct node *key)
{
    return key->kind == NODE_SCALAR && slice_equal_cstr(key->text, "<<") &&
           (key->is_plain || strcmp(key->tag, "tag:yaml.org,2002:merge") == 0);
}

/* Counts a value against the limits, because nested aliases expand exponentially (billion
 * laughs). */
static int count_value(struct reader *r, size_t depth)
{
    r->value_count++;
    r->aliased_count += r->alias_depth > 0;
    bool is_bomb = r->aliased_count > 100 && r->value_count > 1000 &&
                   r->aliased_count * 100 > r->value_count * 99;
    if (is_bomb || r->value_count > YAML_VALUE_EXPANDED_MAX) {
        return fail(r, "yaml: document contains excessive aliasing");
    }
    return depth > YAML_VALUE_DEPTH_MAX
               ? fail(r, "yaml: exceeded max depth of %d", YAML_VALUE_DEPTH_MAX)
               : 0;
}

static int alias_open(struct reader *r, struct node *n)
{
    if (n->is_expanding) {
        return fail(r, "yaml: anchor '%s' value contains itself",
                    printable(r, n, (const char *)n->text.data));
    }
    n->is_expanding = true;
    r->alias_depth++;
    return 0;
}

static void alias_close(struct reader *r, struct node *n)
{
    n->is_expanding = false;
    r->alias_depth--;
}

/* Merges one mapping, or an alias of one, into `out`. */
static int merge_one(struct reader *r, struct node *n, size_t depth, struct object *out)
{
    const struct node *map = n->kind == NODE_ALIAS ? n->ref : n;
    if (map->kind != NODE_MAPPING) {
        return fail(r, "yaml: map merge requires map or sequence of maps as the value");
    }
    int err = count_value(r, depth);
    if (err != 0 || n->kind != NODE_ALIAS) {
        return err != 0 ? err : convert_pairs(r, map, depth + 1, out);
    }
    err = alias_open(r, n);
    if (err == 0) {
        err = convert_pairs(r, map, depth + 1, out);
        alias_close(r, n);
    }
    return err;
}

static int merge(struct reader *r, struct node *n, size_t depth, struct object *out)
{
    if (n->kind != NODE_SEQUENCE) {
        return merge_one(r, n, depth, out);
    }
    int err = 0;
    /* in reverse, so that the first one wins */
    for (struct node *i = n->last; err == 0 && i != NULL; i = i->prev) {
        err = merge_one(r, i, depth, out);
    }
    return err;
}

/* Returns false for a key that may be a misparsed value, as in {password:x} or {password: x,y}. */
static bool is_ordinary_key(const struct node *map, const struct yaml_value *member)
{
    static const char characters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_";
    return strspn((const char *)member->key.data, characters) == member->key.len &&
           !(map->is_flow && member->kind == YAML_VALUE_NULL);
}

static int convert_pairs(struct reader *r, const struct node *map, size_t depth, struct object *out)
{
    int err = 0;
    for (struct node *k = map->first; err == 0 && k != NULL; k = k->next->next) {
        struct yaml_value *key, *value;
        if (is_merge(k)) {
            err = merge(r, k->next, depth, out);
            continue;
        }
        err = convert_node(r, k, depth, &key);
        if (err == 0) {
            err = convert_node(r, k->next, depth, &value);
        }
        if (err == 0) {
            err = check_key(r, k, key, value);
        }
        if (err == 0) {
            const char *name = (const char *)key->text.data;
            value->key = key->text;
            value->printable_key = is_ordinary_key(map, value) ? name : printable(r, k, name);
            append_item(r, out, value);
        }
    }
    return err;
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

static int convert_alias(struct reader *r, struct node *n, size_t depth, struct yaml_value **out)
{
    int err = alias_open(r, n);
    if (err == 0) {
        /* The cast is safe: conversion creates new values and modifies only is_expanding of alias
         * nodes. */
        err = convert_node(r, (struct node *)(uintptr_t)n->ref, depth + 1, out);
        alias_close(r, n);
    }
    return err;
}

static int convert_node(struct reader *r, struct node *n, size_t depth, struct yaml_value **out)
{
    struct object o = {0};
    int err = count_value(r, depth);
    if (err != 0) {
        return err;
    }
    if (n->kind == NODE_ALIAS) {
        return convert_alias(r, n, depth, out);
    }
    struct yaml_value *v = *out = arena_zalloc(r->arena, sizeof(*v));
    if (n->kind == NODE_SCALAR) {
        return convert_scalar(r, n, v);
    }
    if (n->kind == NODE_MAPPING) {
        err = convert_pairs(r, n, depth + 1, &o);
        const struct yaml_value *dropped = finish_object(&o);
        if (err == 0 && r->is_strict && dropped != NULL) {
            err = fail(r, "yaml: key \"%s\" is repeated", dropped->printable_key);
        }
    }
    for (struct node *i = n->first; err == 0 && n->kind == NODE_SEQUENCE && i != NULL;
         i = i->next) {
        struct yaml_value *item;
        err = convert_node(r, i, depth + 1, &item);
        if (err == 0) {
            append_item(r, &o, item);
        }
    }
    v->kind = n->kind == NODE_MAPPING ? YAML_VALUE_OBJECT : YAML_VALUE_ARRAY;
    v->items = (const struct yaml_value **)o.items;
    v->count = o.count;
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
    struct node *root;
    struct yaml_value *value;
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
    if (err == 0 && root != NULL) {
        err = convert_node(r, root, 0, &value);
        if (err == 0) {
            err = check_numbers(r, value);
            *out = value;
        }
    }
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
