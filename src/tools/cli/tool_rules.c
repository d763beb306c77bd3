/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/tool_rules.h"

#include "cli/compat_mode.h"

static const struct tool_rules table[COMPAT_LATEST + 1] = {
    [COMPAT_3_5] = {.has_ascii_tables = true,
                    .has_gogo_encoding = true,
                    .hex_client_key = "clientURLS",
                    .has_short_status = true,
                    .has_empty_json_lists = true,
                    .has_plain_fields = true,
                    .has_plain_roles = true,
                    .omits_learner_note = true,
                    .omits_defrag_time = true,
                    .has_3_5_commands = true,
                    .has_immediate_del = true,
                    .has_plain_snapshots = true,
                    .repeats_usage_errors = true,
                    .skips_failed_logins = true,
                    .reads_api_variable = true},
    [COMPAT_3_6] = {.has_ascii_tables = true,
                    .has_gogo_encoding = true,
                    .hex_client_key = "clientURLs"},
};

int tool_rules_select(bool is_etcd, const char *(*lookup)(const char *name), struct tool_rules *out,
                      struct buf *error)
{
    const struct compat_rules *pin = NULL;
    int err = is_etcd ? compat_mode_pin(lookup, &pin, error) : 0;
    if (err == 0) {
        *out = table[pin != NULL ? pin->compat_version : COMPAT_LATEST];
    }
    return err;
}
