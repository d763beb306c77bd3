/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses a YAML or JSON configuration file into a tree of JSON values, as etcd's YAML library does.
 *
 * Anchors, merge keys (<<), tags and
 * the plain scalars of YAML 1.1 (yes, off, ~, 0x10) are resolved with the precedence of
 * go.yaml.in/yaml/v2: a merge overrides the keys before it, and later keys override the merge. Only
 * the first document is read.
 *
 * The values are built from libyaml's events. Its document loader would give other results than
 * etcd: it cannot tell `!!str 010` from `010`, rejects a reused anchor name, and does not name an
 * unknown one.
 *
 * etcd's messages quote the offending text, which may be an unquoted password. If the file may hold
 * a secret, "[redacted, line N]" replaces that text.
 *
 * Thread: any.
 * See test/unit/config/flags_test.c; test/fuzz/yaml_config_fuzz.c.
 */
#ifndef CONFIG_YAML_TO_JSON_H
#define CONFIG_YAML_TO_JSON_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/slice.h"

enum {
    /* Limits for nesting, values as written, values with all aliases expanded, and anchors. */
    YAML_VALUE_DEPTH_MAX = 100,
    YAML_VALUE_NODES_MAX = 100000,
    YAML_VALUE_EXPANDED_MAX = 400000,
    YAML_VALUE_ANCHORS_MAX = 1000,
};

enum yaml_value_kind {
    YAML_VALUE_NULL,
    YAML_VALUE_BOOL,
    YAML_VALUE_INT,
    YAML_VALUE_FLOAT,
    YAML_VALUE_STRING,
    YAML_VALUE_ARRAY,
    YAML_VALUE_OBJECT,
};

struct yaml_value {
    enum yaml_value_kind kind;
    struct slice text;         /* of a scalar, in JSON notation; a string has no quotes */
    struct slice key;          /* set for a member of an object */
    const char *printable_key; /* for messages: `key`, unless that may be a part of a secret */
    size_t order;              /* position among the members of its object */
    size_t height;             /* levels of values below this one */
    /* of an array, or of an object (sorted by key, without duplicates) */
    const struct yaml_value **items;
    size_t count;
};

/* Parses `content`. All values are allocated in `a`; keys and texts have a terminating NUL that
 * their length excludes. An empty file gives a null value. Returns 0, ERR_NOMEM, or ERR_INVALID
 * with etcd's message appended to `error`. */
MUST_USE int yaml_value_parse(struct arena *a, struct slice content, const struct yaml_value **out,
                              struct buf *error);
/* Like yaml_value_parse, but rejects input that it would ignore: a repeated key, and anything after
 * the first document. It treats every file as one that may hold a secret. */
MUST_USE int yaml_value_parse_strict(struct arena *a, struct slice content,
                                     const struct yaml_value **out, struct buf *error);

#endif
