/* SPDX-License-Identifier: Apache-2.0
 *
 * config/yaml_value: what a configuration file says: YAML (so JSON too) as etcd's library reads it.
 *
 * Design      libyaml's events become nodes, the nodes values of JSON.  On the way anchors, merge
 *             keys (<<), tags and the plain words of YAML 1.1 (yes, off, ~, 0x10) are resolved, in
 *             the order of go.yaml.in/yaml/v2: a merge wins over the keys before it, the keys
 *             behind it win over the merge.  Only the first document counts.
 * Ownership   Everything lives in the arena; keys and texts end with a 0 that does not count.
 * Limits      YAML_VALUE_DEPTH_MAX levels, YAML_VALUE_NODES_MAX values as written, YAML_VALUE_EXPANDED_MAX with all
 *             aliases carried out, YAML_VALUE_ANCHORS_MAX anchors.
 * Thread      any.
 * Failure     ERR_INVALID with etcd's text appended to *error.
 * See         test/unit/config/flags_test.c, test/fuzz/yaml_config_fuzz.c.
 */
#ifndef CONFIG_YAML_VALUE_H
#define CONFIG_YAML_VALUE_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/slice.h"

enum {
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
    struct slice text;               /* of a scalar, as JSON writes it; a string without quotes */
    struct slice key;                /* inside an object */
    size_t order;                    /* inside an object: where it was said */
    const struct yaml_value **items; /* ARRAY; OBJECT: sorted by key, one a key */
    size_t count;
};

MUST_USE int yaml_value_parse(struct arena *a, struct slice content, const struct yaml_value **out,
                              struct buf *error);

#endif
