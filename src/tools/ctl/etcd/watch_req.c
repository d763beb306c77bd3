/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/etcd/watch_req.h"

#include "base/gocompat.h"
#include "cli/internal.h"
#include "ctl/kv_req.h"
#include "cli/failure.h"

#define BAD_NUMBER "bad number of arguments"
#define ZERO_KEY slice_make("", 1)

const struct cli_flag ctl_watch_flags[] = {
    {"interactive", 'i', CLI_BOOL, NULL, "read watch requests from stdin, one per line"},
    {"prefix", 0, CLI_BOOL, NULL, "watch all keys with the prefix <key>"},
    {"rev", 0, CLI_INT64, NULL, "revision to start from; 0 watches only new changes"},
    {"prev-kv", 0, CLI_BOOL, NULL, "also print the previous key-value pair of each event"},
    {"progress-notify", 0, CLI_BOOL, NULL,
     "request periodic progress notifications from the server"},
    {.name = NULL},
};

static const struct cli_cmd line_cmd = {.use = "watch", .flags = ctl_watch_flags};
static const struct cli_app line_app = {.name = "watch", .root = &line_cmd};

int ctl_watch_env_check(const struct ctl_watch_env *env, struct cli_failure *fail)
{
    if (env->key.len > 0 || env->range_end.len == 0) {
        return 0;
    }
    (void)cli_fail(fail, CLI_RC_BAD_ARGS,
                   "ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=");
    gocompat_quote(&fail->text, env->range_end);
    return CLI_RC_BAD_ARGS;
}

/* Sets the key range from the positional arguments. */
static int range_of(struct cli_ctx *ctx, const struct slice *args, size_t count,
                    struct ctl_watch_req *out, struct cli_failure *fail)
{
    bool is_prefix = cli_bool(ctx, "prefix");
    if (count == 0) {
        return cli_fail(fail, CLI_RC_BAD_ARGS, BAD_NUMBER);
    }
    out->key = args[0];
    out->range_end = SLICE_NULL;
    if (count == 2) { /* like etcdctl, uses only the key if there are more */
        if (is_prefix) {
            return cli_fail(fail, CLI_RC_BAD_ARGS,
                            "`range_end` and `--prefix` are mutually exclusive");
        }
        out->range_end = args[1];
    } else if (is_prefix && out->key.len == 0) {
        out->key = ZERO_KEY;
        out->range_end = ZERO_KEY;
    } else if (is_prefix) {
        out->range_end = ctl_prefix_end(&ctx->arena, out->key);
    }
    return 0;
}

/* Separates the command after `--`. *out_count is the number of arguments before it. */
static int split_exec(const struct cli_ctx *ctx, const struct ctl_watch_env *env, size_t *out_count,
                      struct ctl_watch_req *out, struct cli_failure *fail)
{
    bool has_exec = ctx->args_before_dash != SIZE_MAX;
    *out_count = has_exec ? ctx->args_before_dash : ctx->arg_count;
    out->exec = ctx->args + *out_count;
    out->exec_count = ctx->arg_count - *out_count;
    if (has_exec && out->exec_count == 0) {
        return cli_fail(fail, CLI_RC_BAD_ARGS, BAD_NUMBER " (found separator --, but no commands)");
    }
    if (*out_count > 0 && env->key.len > 0) {
        return cli_fail(fail, CLI_RC_BAD_ARGS, BAD_NUMBER " (found conflicting environment key)");
    }
    return 0;
}

/* Takes the key range from the environment variables if they are set, otherwise from the
 * arguments. */
static int build_request(struct cli_ctx *ctx, const struct ctl_watch_env *env, size_t count,
                         struct ctl_watch_req *out, struct cli_failure *fail)
{
    const struct slice given[] = {env->key, env->range_end};
    out->revision = cli_number(ctx, "rev");
    out->prev_kv = cli_bool(ctx, "prev-kv");
    out->progress_notify = cli_bool(ctx, "progress-notify");
    return env->key.len > 0 ? range_of(ctx, given, env->range_end.len > 0 ? 2 : 1, out, fail)
                            : range_of(ctx, ctx->args, count, out, fail);
}

int ctl_watch_req(struct cli_ctx *ctx, const struct ctl_watch_env *env, struct ctl_watch_req *out,
                  struct cli_failure *fail)
{
    size_t count;
    int rc = split_exec(ctx, env, &count, out, fail);
    if (rc != 0) {
        return rc;
    }
    return build_request(ctx, env, count, out, fail);
}

/* ---- interactive lines ---- */

static enum ctl_watch_line skip(struct cli_failure *fail, const char *before, struct slice line,
                                const char *after)
{
    buf_clear(&fail->text);
    buf_append_cstr(&fail->text, before);
    buf_append_slice(&fail->text, line);
    buf_append_cstr(&fail->text, after);
    return CTL_WATCH_LINE_SKIP;
}

/* Copies a slice that lives in the temporary cli_ctx to the arena. */
static struct slice arena_copy(struct arena *a, struct slice s)
{
    return s.data == NULL ? s : slice_make(arena_strndup(a, s.data, s.len), s.len);
}

static enum ctl_watch_line watch_line(struct cli_ctx *ctx, struct slice line,
                                      const struct ctl_watch_env *env, const struct slice *words,
                                      size_t count, struct ctl_watch_req *out,
                                      struct cli_failure *fail)
{
    struct buf reason = BUF_INIT;
    size_t args = 0;
    int rc = 0;
    if (cli_values_parse(ctx, words, count, &reason) != 0) {
        rc = cli_fail(fail, CLI_RC_BAD_ARGS, "%s", buf_cstr(&reason));
    } else if (cli_bool(ctx, "help")) {
        rc = cli_fail(fail, CLI_RC_BAD_ARGS, "pflag: help requested");
    }
    buf_deinit(&reason);
    if (rc != 0) {
        return CTL_WATCH_LINE_FATAL;
    }
    rc = split_exec(ctx, env, &args, out, fail);
    if (rc == 0 && args == 0 && out->exec_count == 0 && env->key.len == 0) {
        rc = cli_fail(fail, CLI_RC_BAD_ARGS, BAD_NUMBER);
    }
    if (rc != 0) {
        return CTL_WATCH_LINE_FATAL;
    }
    if (build_request(ctx, env, args, out, fail) != 0) {
        struct buf suffix = BUF_INIT;
        buf_printf(&suffix, " (%s)", buf_cstr(&fail->text));
        (void)skip(fail, "Invalid command ", line, buf_cstr(&suffix));
        buf_deinit(&suffix);
        return CTL_WATCH_LINE_SKIP;
    }
    return CTL_WATCH_LINE_WATCH;
}

static enum ctl_watch_line parse_watch(struct slice line, const struct ctl_watch_env *env,
                                       const struct slice *words, size_t count, struct arena *a,
                                       struct ctl_watch_req *out, struct cli_failure *fail)
{
    struct cli_ctx ctx;
    cli_init(&ctx, &line_app);
    ctx.path[0] = &line_cmd;
    ctx.depth = 1;
    cli_values_init(&ctx);
    enum ctl_watch_line kind = watch_line(&ctx, line, env, words, count, out, fail);
    if (kind == CTL_WATCH_LINE_WATCH) {
        struct slice *exec = arena_alloc(a, (out->exec_count + 1) * sizeof(*exec));
        for (size_t i = 0; i < out->exec_count; i++) {
            exec[i] = arena_copy(a, out->exec[i]);
        }
        out->exec = exec;
        out->key = arena_copy(a, out->key);
        out->range_end = arena_copy(a, out->range_end);
    }
    cli_deinit(&ctx);
    return kind;
}

enum ctl_watch_line ctl_watch_line(struct slice line, const struct ctl_watch_env *env,
                                   struct arena *a, struct ctl_watch_req *out,
                                   struct cli_failure *fail)
{
    /* each word takes at least two bytes with its separator */
    size_t max = line.len / 2 + 1;
    max = max < CTL_WORDS_MAX ? max : CTL_WORDS_MAX;
    struct slice *words = arena_alloc(a, max * sizeof(*words));
    size_t count = 0;
    if (ctl_split_words(line, a, words, max, &count, fail) != 0) {
        return CTL_WATCH_LINE_FATAL;
    }
    if (count == 0) {
        return skip(fail, "Invalid command: ", line, " (watch and progress supported)");
    }
    if (slice_equal_cstr(words[0], "progress")) {
        return CTL_WATCH_LINE_PROGRESS;
    }
    if (!slice_equal_cstr(words[0], "watch")) {
        return skip(fail, "Invalid command ", line, " (only support watch)");
    }
    if (count < 2 && env->key.len == 0) {
        return skip(fail, "Invalid command ", line, " (command type or key is not provided)");
    }
    return parse_watch(line, env, words + 1, count - 1, a, out, fail);
}
