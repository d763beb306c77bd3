/* SPDX-License-Identifier: Apache-2.0 */
#include "script_requests.h"

#include <string.h>

int64_t script_option(const struct script_cmd *cmd, const char *key)
{
    return script_number(cmd, script_value(cmd, key));
}

int32_t script_choice(const struct script_cmd *cmd, const char *word, const char *const *words)
{
    for (int32_t i = 0; words[i] != NULL; i++) {
        if (strcmp(words[i], word) == 0) {
            return i;
        }
    }
    script_fail(cmd, "unknown word %s", word);
}

struct slice script_parse_end(struct arena *a, const struct script_cmd *cmd, struct slice key)
{
    if (script_has(cmd, "prefix")) {
        return wire_prefix_end(key, arena_alloc(a, key.len + 1));
    }
    return script_has(cmd, "end") ? slice_cstr(script_value(cmd, "end")) : SLICE_NULL;
}

struct wire_range_req script_parse_get(struct arena *a, const struct script_cmd *cmd)
{
    static const char *const targets[] = {"key", "version", "create", "mod", NULL};
    struct slice key = slice_cstr(cmd->args[0].key);
    struct wire_range_req req = {.key = key,
                                 .range_end = script_parse_end(a, cmd, key),
                                 .revision = script_option(cmd, "rev"),
                                 .limit = script_option(cmd, "limit"),
                                 .min_mod_revision = script_option(cmd, "min-mod"),
                                 .keys_only = script_has(cmd, "keys-only"),
                                 .count_only = script_has(cmd, "count-only")};
    if (script_has(cmd, "sort")) {
        req.sort_target = script_choice(cmd, script_value(cmd, "sort"), targets);
        req.sort_order = script_has(cmd, "descend") ? WIRE_SORT_DESCEND : WIRE_SORT_ASCEND;
    }
    return req;
}

struct wire_put_req script_parse_put(const struct script_cmd *cmd)
{
    return (struct wire_put_req){.key = slice_cstr(cmd->args[0].key),
                                 .value = slice_cstr(cmd->args[1].key),
                                 .lease = script_option(cmd, "lease"),
                                 .prev_kv = script_has(cmd, "prev-kv"),
                                 .ignore_lease = script_has(cmd, "ignore-lease")};
}

struct wire_delete_req script_parse_del(struct arena *a, const struct script_cmd *cmd)
{
    struct slice key = slice_cstr(cmd->args[0].key);
    return (struct wire_delete_req){.key = key,
                                    .range_end = script_parse_end(a, cmd, key),
                                    .prev_kv = script_has(cmd, "prev-kv")};
}

static struct wire_op parse_op(struct arena *a, const struct script_cmd *txn, char *line)
{
    struct script_cmd cmd;
    script_parse(txn, line, &cmd);
    if (strcmp(cmd.name, "get") == 0 && cmd.arg_count >= 1) {
        return (struct wire_op){.kind = WIRE_OP_RANGE, .range = script_parse_get(a, &cmd)};
    }
    if (strcmp(cmd.name, "put") == 0 && cmd.arg_count >= 2) {
        return (struct wire_op){.kind = WIRE_OP_PUT, .put = script_parse_put(&cmd)};
    }
    if (strcmp(cmd.name, "del") == 0 && cmd.arg_count >= 1) {
        return (struct wire_op){.kind = WIRE_OP_DELETE, .del = script_parse_del(a, &cmd)};
    }
    script_fail(&cmd, "expected get KEY, put KEY VALUE or del KEY");
}

/* Parses "TARGET(KEY) OPERATOR OPERAND". The result points into `line`. */
static struct wire_compare parse_compare(const struct script_cmd *txn, char *line)
{
    enum { FIRST_OPERAND_FIELD = 4 }; /* the operand fields have the order of the targets */
    static const char *const targets[] = {"version", "create", "mod", "value", "lease", NULL};
    static const char *const results[] = {"=", ">", "<", "!=", NULL};
    const char *target = strsep(&line, "(");
    const char *key = strsep(&line, ")");
    (void)strsep(&line, " ");
    const char *result = strsep(&line, " ");
    if (line == NULL) {
        script_fail(txn, "expected a compare such as mod(a) = 2");
    }
    struct wire_compare c = {.target = script_choice(txn, target, targets),
                             .result = script_choice(txn, result, results),
                             .key = slice_cstr(key)};
    c.operand_field = FIRST_OPERAND_FIELD + (uint32_t)c.target;
    if (c.target == WIRE_COMPARE_VALUE) {
        c.value = slice_cstr(line);
    } else {
        c.number = script_number(txn, line);
    }
    return c;
}

struct wire_txn_req script_parse_txn(struct arena *a, const struct script_cmd *cmd)
{
    struct wire_txn_req req = {.compares = arena_alloc(a, SCRIPT_OPS_MAX * sizeof(*req.compares)),
                               .success = arena_alloc(a, SCRIPT_OPS_MAX * sizeof(*req.success)),
                               .failure = arena_alloc(a, SCRIPT_OPS_MAX * sizeof(*req.failure))};
    char *rest = arena_strndup(a, cmd->input, strlen(cmd->input));
    for (char *line = strsep(&rest, "\n"); line != NULL; line = strsep(&rest, "\n")) {
        if (strncmp(line, "if ", 3) == 0 && req.compare_count < SCRIPT_OPS_MAX) {
            req.compares[req.compare_count++] = parse_compare(cmd, line + 3);
        } else if (strncmp(line, "then ", 5) == 0 && req.success_count < SCRIPT_OPS_MAX) {
            req.success[req.success_count++] = parse_op(a, cmd, line + 5);
        } else if (strncmp(line, "else ", 5) == 0 && req.failure_count < SCRIPT_OPS_MAX) {
            req.failure[req.failure_count++] = parse_op(a, cmd, line + 5);
        } else {
            script_fail(cmd, "expected at most %d lines each of if, then and else", SCRIPT_OPS_MAX);
        }
    }
    return req;
}
