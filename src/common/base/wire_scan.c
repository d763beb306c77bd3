/* SPDX-License-Identifier: Apache-2.0
 *
 * The scanner step that skips groups. No etcd message has one, so a group is always an unknown
 * field.
 */
#include "base/wire_scan.h"

#include "base/assert.h"

enum { GROUP_START = 3, GROUP_END = 4 };

/* Skips from after a start-group tag to after the matching end-group tag, without recursion.
 * Inlining it would give every scan its large stack frame. */
__attribute__((noinline)) static bool skip_group(struct wire_scan *s)
{
    uint32_t open[WIRE_GROUP_DEPTH_MAX];
    size_t depth = 0;
    open[depth++] = s->field;
    while (depth > 0) {
        uint64_t tag = 0;
        if (!wire_scan_varint(s, &tag)) {
            return false;
        }
        if (tag >> 3 == 0 || tag >> 3 > INT32_MAX) { /* protobuf-go's limit inside a group */
            return wire_scan_fail(s, ERR_MALFORMED);
        }
        s->field = (uint32_t)(tag >> 3);
        s->type = (enum wire_type)(tag & 7);
        if ((int)s->type == GROUP_START) {
            if (depth == ARRAY_LEN(open)) {
                return wire_scan_fail(s, ERR_LIMIT);
            }
            open[depth++] = s->field;
        } else if ((int)s->type == GROUP_END) {
            if (open[--depth] != s->field) {
                return wire_scan_fail(s, ERR_MALFORMED);
            }
        } else if (!wire_scan_value(s)) {
            return false;
        }
    }
    return true;
}

bool wire_scan_next(struct wire_scan *s)
{
    while (s->err == 0 && s->p != s->end && wire_scan_tag(s)) {
        if ((int)s->type != GROUP_START) {
            return wire_scan_value(s);
        }
        (void)skip_group(s);
    }
    return false;
}
