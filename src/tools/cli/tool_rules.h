/* SPDX-License-Identifier: Apache-2.0
 *
 * The differences between etcdctl and etcdutl 3.5, 3.6 and 3.7 that scripts can depend on.
 *
 * Under etcd's program names, the pinned compatibility version selects the rules. The zero value
 * describes 3.7, and also applies to unpinned programs and to Cairn's names.
 *
 * See test/interop/pinned_tools_test.py, which compares the result with the real programs.
 */
#ifndef CLI_TOOL_RULES_H
#define CLI_TOOL_RULES_H

#include <stdbool.h>

#include "base/buf.h"
#include "base/err.h"

struct tool_rules {
    /* 3.5 and 3.6 */
    bool has_ascii_tables;      /* borders use +, - and | */
    bool has_gogo_encoding;     /* alarm lines end with a space; watch JSON has no CancelReason */
    const char *hex_client_key; /* if set, --hex changes only the JSON of `member list`, in which
                                 * this is the key of the client URLs */
    /* 3.5 */
    bool has_short_status;     /* `endpoint status` and `hashkv` lack the values that 3.6 added */
    bool has_empty_json_lists; /* `endpoint` prints [] instead of null if it has no result */
    bool has_plain_fields;     /* the fields format ignores --hex and prints revision 0 */
    bool has_plain_roles;      /* `role get` has no special case for root or the empty prefix */
    bool omits_learner_note;   /* `member add` does not print "as learner" */
    bool omits_defrag_time;    /* `defrag` does not print its duration */
    bool has_3_5_commands;     /* `defrag --data-dir` and `check v2store`, but no `completion` */
    bool has_immediate_del;    /* `del` of a range does not wait without --range */
    bool has_plain_snapshots;  /* no storage version is printed; all entries count as keys */
    bool repeats_usage_errors; /* etcdctl prints the error again after the usage */
    bool skips_failed_logins;  /* `endpoint status` and `hashkv` continue with the next endpoint */
    bool reads_api_variable;   /* ETCDCTL_API selects the API */
};

/* Sets `out` to the rules of this process. `is_etcd` is the result of compat_mode_is_etcd; if it is
 * false, the pin is not read. `lookup` and the errors are those of compat_mode_pin. Thread: any. */
MUST_USE int tool_rules_select(bool is_etcd, const char *(*lookup)(const char *name),
                               struct tool_rules *out, struct buf *error);

#endif
