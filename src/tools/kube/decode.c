/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the tree of a stored object. Protobuf gets the form that Go's encoding/json gives its struct.
 */
#include "kube/object.h"

#include <inttypes.h>
#include <time.h>

#include "base/base64.h"
#include "base/gocompat.h"
#include "base/log.h"
#include "base/utf8.h"
#include "base/wire_scan.h"
#include "kube/state.h"

enum { TREE_BYTES_MAX = 256 << 20 };

enum type {
    BOOL,
    INT,
    STRING,
    BYTES,
    TIME,
    MICRO_TIME,
    DURATION,
    QUANTITY,
    INT_OR_STRING,
    RAW_JSON,
    STRINGS,
    UNKNOWN_KIND, /* the first message type */
#define MESSAGE(name, ...) name,
#define KIND(...)
#include "kube/schema.def"
#undef MESSAGE
};

enum {
    LIST = 1,
    MAP = 2,
    INLINE = 4,    /* its fields belong to the enclosing object */
    NULLABLE = 8,  /* null if absent */
    OMIT_ZERO = 16 /* protobuf has the zero value, but JSON omits it */
};

struct field {
    uint16_t number; /* 0 ends the message */
    uint16_t type;
    uint8_t flags;
    const char *name;
};

static const struct field *const messages[] = {
    [UNKNOWN_KIND] = (const struct field[]){{1, meta_v1_ObjectMeta, 0, "metadata"}, {0}},
#define MESSAGE(name, ...) [name] = (const struct field[]){__VA_ARGS__},
#include "kube/schema.def"
#undef MESSAGE
#undef KIND
};

static const struct {
    const char *api_version, *kind;
    enum type type;
} kinds[] = {
#define MESSAGE(...)
#define KIND(...) {__VA_ARGS__},
#include "kube/schema.def"
};

struct decoder {
    struct arena *arena;
    size_t used_max;
    struct buf text;
    unsigned depth;
    bool has_failed;
};

/* ---- nodes ---- */

static struct kube_node *node_new(struct decoder *d, enum json_kind kind, struct slice text)
{
    struct kube_node *n = arena_alloc(d->arena, sizeof(*n));
    *n = (struct kube_node){.kind = kind, .text = text};
    d->has_failed = d->has_failed || d->arena->used > d->used_max;
    return n;
}

/* Moves d->text into the arena. */
static struct slice text_take(struct decoder *d)
{
    struct slice s =
        slice_make(arena_strndup(d->arena, buf_cstr(&d->text), d->text.len), d->text.len);
    buf_clear(&d->text);
    return s;
}

static struct slice decimal(struct decoder *d, uint64_t number)
{
    buf_printf(&d->text, "%" PRId64, (int64_t)number);
    return text_take(d);
}

static struct kube_node *string_new(struct decoder *d, struct slice s)
{
    if (!utf8_valid(s.data, s.len)) {
        gocompat_quote(&d->text, s);
        s = text_take(d);
    }
    return node_new(d, JSON_STRING, s);
}

static struct kube_node *child_add(struct kube_node *parent, struct slice name, struct kube_node *n)
{
    ensure(parent->kind >= JSON_ARRAY && n->next == NULL);
    n->name = name;
    *(parent->last == NULL ? &parent->first : &parent->last->next) = n;
    return parent->last = n;
}

struct kube_node *kube_find(struct kube_node *n, const char *path)
{
    while (n != NULL && *path != '\0') {
        struct slice name = slice_make(path, strcspn(path, "."));
        for (n = n->first; n != NULL && !slice_equal(n->name, name);) {
            n = n->next;
        }
        path += name.len + (path[name.len] == '.');
    }
    return n;
}

struct slice kube_text(struct kube_node *n, const char *path)
{
    n = kube_find(n, path);
    return n == NULL ? SLICE_LIT("") : n->text;
}

struct kube_node *kube_first(struct kube_node *n, const char *path)
{
    n = kube_find(n, path);
    return n == NULL ? NULL : n->first;
}

/* ---- JSON ---- */

static struct kube_node *json_value(struct decoder *d, struct json_reader *r)
{
    struct kube_node *n = node_new(d, json_peek(r), SLICE_LIT(""));
    const uint8_t *start = r->p;
    if (n->kind == JSON_OBJECT && json_object_begin(r)) {
        while (!d->has_failed && json_object_next(r, &d->text)) {
            struct slice name = text_take(d);
            child_add(n, name, json_value(d, r));
        }
    } else if (n->kind == JSON_ARRAY && json_array_begin(r)) {
        while (!d->has_failed && json_array_next(r)) {
            child_add(n, SLICE_NULL, json_value(d, r));
        }
    } else if (n->kind == JSON_STRING && json_string(r, &d->text)) {
        n->text = text_take(d);
    } else if (json_skip(r)) {
        n->text = slice_make(start, (size_t)(r->p - start));
    }
    return n;
}

static struct kube_node *json_document(struct decoder *d, struct slice in)
{
    struct json_reader r;
    json_init(&r, in.len > 0 ? in : SLICE_LIT("null"));
    struct kube_node *n = json_value(d, &r);
    d->has_failed = json_end(&r) != 0 || d->has_failed;
    return n;
}

/* ---- protobuf ---- */

/* Returns the last occurrence of a field, or its zero value. */
static struct wire_scan field_get(struct decoder *d, struct slice in, uint32_t number,
                                  enum wire_type type)
{
    struct wire_scan s, found = {.type = type, .bytes = SLICE_LIT("")};
    for (wire_scan_init(&s, in); wire_scan_next(&s);) {
        found = s.field == number && s.type == type ? s : found;
    }
    d->has_failed = d->has_failed || s.err != 0;
    return found;
}

static struct slice bytes_get(struct decoder *d, struct slice in, uint32_t number)
{
    return field_get(d, in, number, WIRE_LEN).bytes;
}

static uint64_t number_get(struct decoder *d, struct slice in, uint32_t number)
{
    return field_get(d, in, number, WIRE_VARINT).number;
}

static struct kube_node *time_value(struct decoder *d, struct slice in, bool has_microseconds)
{
    const time_t seconds = (time_t)number_get(d, in, 1);
    struct tm tm;
    char text[64];
    if (in.len == 0 || gmtime_r(&seconds, &tm) == NULL) {
        return node_new(d, JSON_NULL, SLICE_LIT("null"));
    }
    buf_append(&d->text, text, strftime(text, sizeof(text), "%FT%T", &tm));
    if (has_microseconds) {
        buf_printf(&d->text, ".%06" PRIu64, number_get(d, in, 2) / 1000);
    }
    buf_append_byte(&d->text, 'Z');
    return node_new(d, JSON_STRING, text_take(d));
}

static void fields_add(struct decoder *d, struct kube_node *object, enum type type,
                       struct slice in);

static struct kube_node *value_of(struct decoder *d, enum type type, const struct wire_scan *s)
{
    struct slice in = s->bytes;
    struct kube_node *n;
    struct wire_scan item;
    switch ((unsigned)type) {
    case BOOL: return node_new(d, JSON_BOOL, slice_cstr(s->number != 0 ? "true" : "false"));
    case INT: return node_new(d, JSON_NUMBER, decimal(d, s->number));
    case STRING: return string_new(d, in);
    case QUANTITY: return string_new(d, bytes_get(d, in, 1));
    case RAW_JSON: return json_document(d, bytes_get(d, in, 1));
    case TIME:
    case MICRO_TIME: return time_value(d, in, type == MICRO_TIME);
    case BYTES: base64_encode(&d->text, in, BASE64_STD); return string_new(d, text_take(d));
    case DURATION:
        log_duration(&d->text, (int64_t)number_get(d, in, 1));
        return string_new(d, text_take(d));
    case INT_OR_STRING:
        return number_get(d, in, 1) == 0
                   ? node_new(d, JSON_NUMBER, decimal(d, number_get(d, in, 2)))
                   : string_new(d, bytes_get(d, in, 3));
    case STRINGS:
        n = node_new(d, JSON_ARRAY, SLICE_LIT(""));
        for (wire_scan_init(&item, in); !d->has_failed && wire_scan_next(&item);) {
            child_add(n, SLICE_NULL,
                      string_new(d, item.type == WIRE_LEN ? item.bytes : SLICE_LIT("")));
        }
        return n;
    default:
        n = node_new(d, JSON_OBJECT, SLICE_LIT(""));
        fields_add(d, n, type, in);
        return n;
    }
}

static enum wire_type wire_type_of(enum type type)
{
    return type <= INT ? WIRE_VARINT : WIRE_LEN;
}

static bool is_field(const struct field *f, const struct wire_scan *s)
{
    return f->number == s->field &&
           s->type == ((f->flags & MAP) != 0 ? WIRE_LEN : wire_type_of(f->type));
}

static bool is_zero(const struct kube_node *n)
{
    return n->kind == JSON_STRING || n->kind >= JSON_ARRAY
               ? n->text.len == 0 && n->first == NULL
               : n->kind == JSON_NULL || slice_equal_cstr(n->text, "0") ||
                     slice_equal_cstr(n->text, "false");
}

static void field_add(struct decoder *d, struct kube_node *object, const struct field *f,
                      struct slice in)
{
    struct kube_node *n = NULL;
    struct wire_scan s;
    for (wire_scan_init(&s, in); !d->has_failed && wire_scan_next(&s);) {
        if (!is_field(f, &s)) {
            continue;
        }
        if ((f->flags & INLINE) != 0) {
            fields_add(d, object, f->type, s.bytes);
        } else if ((f->flags & LIST) != 0) {
            n = n != NULL ? n : node_new(d, JSON_ARRAY, SLICE_LIT(""));
            child_add(n, SLICE_NULL, value_of(d, f->type, &s));
        } else if ((f->flags & MAP) != 0) {
            const struct wire_scan value = field_get(d, s.bytes, 2, wire_type_of(f->type));
            n = n != NULL ? n : node_new(d, JSON_OBJECT, SLICE_LIT(""));
            child_add(n, string_new(d, bytes_get(d, s.bytes, 1))->text,
                      value_of(d, f->type, &value));
        } else {
            n = value_of(d, f->type, &s);
        }
    }
    if (n == NULL && (f->flags & (NULLABLE | INLINE)) == NULLABLE) {
        n = node_new(d, JSON_NULL, SLICE_LIT("null"));
    }
    if (n != NULL && !((f->flags & OMIT_ZERO) != 0 && is_zero(n))) {
        child_add(object, slice_cstr(f->name), n);
    }
}

/* A field that occurs several times in a row becomes a list. */
static void unknown_add(struct decoder *d, struct kube_node *object, const struct wire_scan *s)
{
    struct kube_node *n = value_of(d, s->type == WIRE_LEN ? STRING : INT, s), *last = object->last;
    struct slice name = decimal(d, s->field);
    if (last == NULL || !slice_equal(last->name, name)) {
        child_add(object, name, n);
        return;
    }
    if (last->kind != JSON_ARRAY) {
        struct kube_node *first = node_new(d, last->kind, last->text);
        *last = (struct kube_node){JSON_ARRAY, name, SLICE_LIT(""), first, first, NULL};
    }
    child_add(last, SLICE_NULL, n);
}

static void fields_add(struct decoder *d, struct kube_node *object, enum type type, struct slice in)
{
    const struct field *f;
    struct wire_scan s;
    ensure(type >= UNKNOWN_KIND);
    d->has_failed = ++d->depth > JSON_DEPTH_MAX || d->has_failed;
    for (f = messages[type]; f->number != 0; f++) {
        field_add(d, object, f, in);
    }
    for (wire_scan_init(&s, in); !d->has_failed && wire_scan_next(&s);) {
        for (f = messages[type]; f->number != 0 && !is_field(f, &s);) {
            f++;
        }
        if (f->number == 0) {
            unknown_add(d, object, &s);
        }
    }
    d->depth--;
    d->has_failed = d->has_failed || s.err != 0;
}

/* The envelope is {1: {1: apiVersion, 2: kind}, 2: object}. */
static struct kube_node *envelope_decode(struct decoder *d, struct slice in)
{
    struct slice meta = bytes_get(d, in, 1);
    struct slice api_version = bytes_get(d, meta, 1), kind = bytes_get(d, meta, 2);
    struct kube_node *n = node_new(d, JSON_OBJECT, SLICE_LIT(""));
    enum type type = UNKNOWN_KIND;
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        if (slice_equal_cstr(kind, kinds[i].kind) &&
            slice_equal_cstr(api_version, kinds[i].api_version)) {
            type = kinds[i].type;
        }
    }
    child_add(n, SLICE_LIT("apiVersion"), string_new(d, api_version));
    child_add(n, SLICE_LIT("kind"), string_new(d, kind));
    fields_add(d, n, type, bytes_get(d, in, 2));
    return n;
}

struct kube_node *kube_decode(struct arena *a, struct slice value, int64_t revision,
                              const char **out_problem)
{
    struct decoder d = {.arena = a, .used_max = a->used + TREE_BYTES_MAX};
    const struct slice magic = SLICE_LIT(KUBE_PROTOBUF_MAGIC);
    enum kube_state state = kube_state_of(value);
    if (state >= KUBE_ENCRYPTED) {
        *out_problem = state == KUBE_CBOR ? "it is stored as CBOR, which is not supported"
                                          : "Kubernetes has encrypted it";
        return NULL;
    }
    struct kube_node *n;
    if (slice_has_prefix(value, magic)) {
        n = envelope_decode(&d, slice_skip(value, magic.len));
    } else if (state == KUBE_OTHER) {
        n = string_new(&d, value);
    } else {
        n = json_document(&d, value);
    }
    struct kube_node *metadata = kube_find(n, "metadata");
    if (revision != 0 && metadata != NULL && metadata->kind == JSON_OBJECT &&
        kube_find(metadata, "resourceVersion") == NULL) {
        child_add(metadata, SLICE_LIT("resourceVersion"),
                  string_new(&d, decimal(&d, (uint64_t)revision)));
    }
    buf_deinit(&d.text);
    *out_problem = d.has_failed ? "it is malformed or too large" : NULL;
    return d.has_failed ? NULL : n;
}
