/* SPDX-License-Identifier: Apache-2.0
 *
 * config/file_value: what a configuration file says: YAML (so JSON too) as etcd's library reads it.
 *
 * Design      libyaml's events become nodes, the nodes values of JSON.  On the way anchors, merge
 *             keys (<<), tags and the plain words of YAML 1.1 (yes, off, ~, 0x10) are resolved, in
 *             the order of go.yaml.in/yaml/v2: a merge wins over the keys before it, the keys
 *             behind it win over the merge.  Only the first document counts.
 * Ownership   Everything lives in the arena; keys and texts end with a 0 that does not count.
 * Limits      FILE_DEPTH_MAX levels, FILE_NODES_MAX values as written, FILE_VALUES_MAX with all
 *             aliases carried out, FILE_ANCHORS_MAX anchors.
 * Thread      any.
 * Failure     ERR_INVALID with etcd's text appended to *error.
 * See         test/unit/config/flags_test.c, test/fuzz/yaml_config_fuzz.c.
 */
#ifndef CONFIG_FILE_VALUE_H
#define CONFIG_FILE_VALUE_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/slice.h"

enum {
    FILE_DEPTH_MAX = 100,
    FILE_NODES_MAX = 100000,
    FILE_VALUES_MAX = 400000,
    FILE_ANCHORS_MAX = 1000,
};

enum file_kind {
    FILE_NULL,
    FILE_BOOL,
    FILE_INT,
    FILE_FLOAT,
    FILE_STRING,
    FILE_ARRAY,
    FILE_OBJECT,
};

struct file_value {
    enum file_kind kind;
    struct slice text;               /* of a scalar, as JSON writes it; a string without quotes */
    struct slice key;                /* inside an object */
    size_t order;                    /* inside an object: where it was said */
    const struct file_value **items; /* ARRAY; OBJECT: sorted by key, one a key */
    size_t count;
};

MUST_USE int file_value_read(struct arena *a, struct slice content, const struct file_value **out,
                             struct buf *error);

#endif
