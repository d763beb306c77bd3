/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/kv_req.h"

#include <inttypes.h>
#include <strings.h>

#include "cli/failure.h"
#include "cli/print_text.h"

#define ZERO_KEY slice_make("", 1)

const struct cli_flag ctl_get_flags[] = {
    {"consistency", 0, CLI_STRING, "l",
     "l for linearizable, s for serializable (needs no quorum, may be stale)", .choices = "l s"},
    {"order", 0, CLI_STRING, NULL, "sort order: ASCEND (default) or DESCEND",
     .choices = "ASCEND DESCEND"},
    {"sort-by", 0, CLI_STRING, NULL, "sort by CREATE, KEY, MODIFY, VALUE or VERSION",
     .choices = "CREATE KEY MODIFY VALUE VERSION"},
    {"limit", 0, CLI_INT64, NULL, "maximum number of results; 0 means no limit"},
    {"prefix", 0, CLI_BOOL, NULL, "select all keys with the prefix <key>"},
    {"from-key", 0, CLI_BOOL, NULL,
     "select all keys greater than or equal to <key>, in byte order"},
    {"rev", 0, CLI_INT64, NULL, "read the keys as of this revision"},
    {"keys-only", 0, CLI_BOOL, NULL, "return only the keys, without their values"},
    {"count-only", 0, CLI_BOOL, NULL, "return only the number of keys"},
    {"print-value-only", 0, CLI_BOOL, NULL, "print values without their keys (simple format)"},
    {"min-create-rev", 0, CLI_INT64, NULL, "only keys created at this revision or later"},
    {"max-create-rev", 0, CLI_INT64, NULL, "only keys created at this revision or earlier"},
    {"min-mod-rev", 0, CLI_INT64, NULL, "only keys last modified at this revision or later"},
    {"max-mod-rev", 0, CLI_INT64, NULL, "only keys last modified at this revision or earlier"},
    {"stream", 0, CLI_BOOL, NULL, "stream the result in chunks (RangeStream)"},
    {"decode", 0, CLI_BOOL, NULL, "print Kubernetes objects as YAML, or as JSON with -w json",
     .is_cairn_only = true},
    {"show-secrets", 0, CLI_BOOL, NULL, "with --decode, show the data of Secrets",
     .is_cairn_only = true},
    {"show-managed-fields", 0, CLI_BOOL, NULL, "with --decode, show metadata.managedFields",
     .is_cairn_only = true},
    {NULL},
};

const struct cli_flag ctl_put_flags[] = {
    {"lease", 0, CLI_STRING, "0", "attach the key to the lease with this hexadecimal ID"},
    {"prev-kv", 0, CLI_BOOL, NULL, "also print the previous key-value pair"},
    {"ignore-value", 0, CLI_BOOL, NULL, "keep the key's current value"},
    {"ignore-lease", 0, CLI_BOOL, NULL, "keep the key's current lease"},
    {NULL},
};

const struct cli_flag ctl_del_flags[] = {
    {"prefix", 0, CLI_BOOL, NULL, "select all keys with the prefix <key>"},
    {"prev-kv", 0, CLI_BOOL, NULL, "also print the deleted key-value pairs"},
    {"from-key", 0, CLI_BOOL, NULL,
     "select all keys greater than or equal to <key>, in byte order"},
    {"range", 0, CLI_BOOL, NULL,
     "delete the range from <key> to [range_end] without the warning delay"},
    {NULL},
};

struct slice ctl_prefix_end(struct arena *a, struct slice key)
{
    return wire_prefix_end(key, arena_alloc(a, key.len));
}

int ctl_parse_consistency(struct slice text, struct slice shown, bool *out,
                          struct cli_failure *fail)
{
    *out = slice_equal_cstr(text, "s");
    if (*out || slice_equal_cstr(text, "l")) {
        return 0;
    }
    (void)cli_fail(fail, CLI_RC_BAD_FEATURE, "unknown consistency flag ");
    gocompat_quote(&fail->text, shown);
    return CLI_RC_BAD_FEATURE;
}

/* Handles --prefix, --from-key and RANGE_END for `get` and `del`. */
static int key_range(struct cli_ctx *ctx, struct slice *key, struct slice *end,
                     struct cli_failure *fail)
{
    bool is_prefix = cli_bool(ctx, "prefix");
    bool is_from = cli_bool(ctx, "from-key");
    *key = ctx->args[0];
    *end = SLICE_NULL;
    if (ctx->arg_count > 1) {
        if (is_prefix || is_from) {
            return cli_fail(fail, CLI_RC_BAD_ARGS,
                            "too many arguments, only accept one argument when `--prefix` or "
                            "`--from-key` is set");
        }
        *end = ctx->args[1];
    }
    if (is_prefix && key->len > 0) {
        *end = ctl_prefix_end(&ctx->arena, *key);
    } else if (is_prefix || is_from) {
        *key = key->len == 0 ? ZERO_KEY : *key;
        *end = ZERO_KEY;
    }
    return 0;
}

struct choice {
    const char *name;
    int32_t value;
};

static bool choose(const struct choice *list, size_t count, struct slice text, int32_t *out)
{
    for (size_t i = 0; i < count; i++) {
        if (strlen(list[i].name) == text.len &&
            strncasecmp(list[i].name, (const char *)text.data, text.len) == 0) {
            *out = list[i].value;
            return true;
        }
    }
    return text.len == 0;
}

static int get_sort(struct cli_ctx *ctx, struct wire_range_req *out, struct cli_failure *fail)
{
    static const struct choice orders[] = {{"ASCEND", WIRE_SORT_ASCEND},
                                           {"DESCEND", WIRE_SORT_DESCEND}};
    static const struct choice targets[] = {{"CREATE", WIRE_SORT_CREATE},
                                            {"KEY", WIRE_SORT_KEY},
                                            {"MODIFY", WIRE_SORT_MOD},
                                            {"VALUE", WIRE_SORT_VALUE},
                                            {"VERSION", WIRE_SORT_VERSION}};
    struct slice order = cli_text(ctx, "order");
    struct slice target = cli_text(ctx, "sort-by");
    if (!choose(orders, ARRAY_LEN(orders), order, &out->sort_order)) {
        return cli_fail(fail, CLI_RC_BAD_FEATURE, "bad sort order %.*s", (int)order.len,
                        (const char *)order.data);
    }
    if (!choose(targets, ARRAY_LEN(targets), target, &out->sort_target)) {
        return cli_fail(fail, CLI_RC_BAD_FEATURE, "bad sort target %.*s", (int)target.len,
                        (const char *)target.data);
    }
    /* The store already returns keys in ascending order. */
    if (out->sort_target == WIRE_SORT_KEY && out->sort_order == WIRE_SORT_ASCEND) {
        out->sort_order = WIRE_SORT_NONE;
    }
    return 0;
}

static int64_t positive(struct cli_ctx *ctx, const char *flag)
{
    int64_t v = cli_number(ctx, flag);
    return v > 0 ? v : 0;
}

static int get_filters(struct cli_ctx *ctx, struct wire_range_req *out, struct cli_failure *fail)
{
    int64_t min_create = cli_number(ctx, "min-create-rev");
    int64_t min_mod = cli_number(ctx, "min-mod-rev");
    out->min_create_revision = positive(ctx, "min-create-rev");
    out->max_create_revision = positive(ctx, "max-create-rev");
    out->min_mod_revision = positive(ctx, "min-mod-rev");
    out->max_mod_revision = positive(ctx, "max-mod-rev");
    if (out->max_create_revision > 0 && min_create > out->max_create_revision) {
        return cli_fail(fail, CLI_RC_BAD_FEATURE,
                        "getMinCreateRev(=%" PRId64 ") > getMaxCreateRev(=%" PRId64 ")", min_create,
                        out->max_create_revision);
    }
    if (out->max_mod_revision > 0 && min_mod > out->max_mod_revision) {
        return cli_fail(fail, CLI_RC_BAD_FEATURE,
                        "getMinModRev(=%" PRId64 ") > getMaxModRev(=%" PRId64 ")", min_mod,
                        out->max_mod_revision);
    }
    return 0;
}

int ctl_get_req(struct cli_ctx *ctx, struct wire_range_req *out, struct cli_failure *fail)
{
    *out = (struct wire_range_req){0};
    if (ctx->arg_count == 0) {
        return cli_fail(fail, CLI_RC_BAD_ARGS,
                        "get command needs one argument as key and an optional argument as "
                        "range_end");
    }
    if (cli_bool(ctx, "prefix") && cli_bool(ctx, "from-key")) {
        return cli_fail(fail, CLI_RC_BAD_ARGS,
                        "`--prefix` and `--from-key` cannot be set at the same time, choose one");
    }
    out->keys_only = cli_bool(ctx, "keys-only");
    out->count_only = cli_bool(ctx, "count-only");
    if (out->keys_only && out->count_only) {
        return cli_fail(fail, CLI_RC_BAD_ARGS,
                        "`--keys-only` and `--count-only` cannot be set at the same time, choose "
                        "one");
    }
    struct slice consistency = cli_text(ctx, "consistency");
    int rc = ctl_parse_consistency(consistency, consistency, &out->serializable, fail);
    if (rc != 0) {
        goto out;
    }
    rc = key_range(ctx, &out->key, &out->range_end, fail);
    if (rc != 0) {
        goto out;
    }
    rc = get_sort(ctx, out, fail);
    if (rc != 0) {
        goto out;
    }
    rc = get_filters(ctx, out, fail);
out:
    out->limit = cli_number(ctx, "limit");
    out->revision = positive(ctx, "rev");
    return rc;
}

int ctl_put_req(struct cli_ctx *ctx, bool (*read_value)(void *arg, struct slice *out), void *arg,
                struct wire_put_req *out, struct cli_failure *fail)
{
    static const char needs[] = "put command needs 1 argument and input from stdin or 2 arguments";
    *out = (struct wire_put_req){.prev_kv = cli_bool(ctx, "prev-kv"),
                                 .ignore_value = cli_bool(ctx, "ignore-value"),
                                 .ignore_lease = cli_bool(ctx, "ignore-lease")};
    if (ctx->arg_count == 0) {
        return cli_fail(fail, CLI_RC_BAD_ARGS, "%s", needs);
    }
    out->key = ctx->args[0];
    if (out->ignore_value && ctx->arg_count > 1) {
        return cli_fail(fail, CLI_RC_BAD_ARGS,
                        "put command needs only 1 argument when 'ignore-value' is set");
    }
    if (!out->ignore_value && ctx->arg_count > 1) {
        out->value = ctx->args[1];
    } else if (!out->ignore_value && !read_value(arg, &out->value)) {
        return cli_fail(fail, CLI_RC_BAD_ARGS, "%s", needs);
    }
    struct buf reason = BUF_INIT;
    int rc = 0;
    if (text_parse_i64(cli_text(ctx, "lease"), 16, &out->lease, &reason) != 0) {
        rc = cli_fail(fail, CLI_RC_BAD_ARGS, "bad lease ID (%s), expecting ID in Hex",
                      buf_cstr(&reason));
    }
    buf_deinit(&reason);
    return rc;
}

int ctl_del_req(struct cli_ctx *ctx, struct wire_delete_req *out, struct cli_failure *fail)
{
    *out = (struct wire_delete_req){.prev_kv = cli_bool(ctx, "prev-kv")};
    if (ctx->arg_count == 0 || ctx->arg_count > 2) {
        return cli_fail(fail, CLI_RC_BAD_ARGS,
                        "del command needs one argument as key and an optional argument as "
                        "range_end");
    }
    if (cli_bool(ctx, "prefix") && cli_bool(ctx, "from-key")) {
        return cli_fail(fail, CLI_RC_BAD_ARGS,
                        "`--prefix` and `--from-key` cannot be set at the same time, choose one");
    }
    int rc = key_range(ctx, &out->key, &out->range_end, fail);
    if (rc == 0 && ctx->arg_count > 1 && !cli_bool(ctx, "range")) {
        fail->is_delayed_del = true;
        buf_append_cstr(&fail->preamble, "Warning: Keys between ");
        gocompat_quote(&fail->preamble, ctx->args[0]);
        buf_append_cstr(&fail->preamble, " and ");
        gocompat_quote(&fail->preamble, ctx->args[1]);
        buf_append_cstr(&fail->preamble,
                        " will be deleted. Please interrupt the command within next 2 seconds to "
                        "cancel. You can provide `--range` flag to avoid the delay.\n");
    }
    return rc;
}
