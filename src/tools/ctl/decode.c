/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/decode.h"

#include "base/gocompat.h"

struct kube_shown ctl_shown_fields(struct ctl *c)
{
    return (struct kube_shown){cli_bool(c->cli, "show-secrets"),
                               cli_bool(c->cli, "show-managed-fields")};
}

/* ---- get --decode ---- */

static void object_print(struct ctl *c, const struct kube_node *n, struct slice key, bool has_keys)
{
    if (c->printer.format == PRINT_JSON) {
        if (has_keys) {
            buf_append_cstr(&c->out, "{\"key\":");
            kube_print_json(&(struct kube_node){.kind = JSON_STRING, .text = key}, &c->out);
            buf_append_cstr(&c->out, ",\"value\":");
        }
        kube_print_json(n, &c->out);
        buf_append_cstr(&c->out, has_keys ? "}\n" : "\n");
        return;
    }
    if (has_keys) {
        buf_append_cstr(&c->out, "---\n# ");
        gocompat_quote(&c->out, key);
        buf_append_byte(&c->out, '\n');
    }
    kube_print_yaml(n, &c->out);
}

int ctl_print_decoded(struct ctl *c, const struct wire_range_resp *resp, bool has_keys)
{
    struct arena arena;
    size_t failures = 0;
    if ((c->printer.format != PRINT_SIMPLE && c->printer.format != PRINT_JSON) ||
        cli_bool(c->cli, "keys-only") || cli_bool(c->cli, "count-only")) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                        "--decode prints values as YAML, or as JSON with -w json. "
                        "Omit --keys-only, --count-only and other formats");
    }
    arena_init(&arena, 0);
    for (size_t i = 0; i < resp->kv_count; i++) {
        const struct wire_kv *kv = &resp->kvs[i];
        const char *problem;
        struct kube_node *n = kube_decode(&arena, kv->value, kv->mod_revision, &problem);
        if (n != NULL) {
            kube_hide(NULL, n, ctl_shown_fields(c));
            object_print(c, n, kv->key, has_keys);
        } else {
            gocompat_quote(&c->err, kv->key);
            buf_printf(&c->err, " cannot be decoded: %s\n", problem);
            failures++;
        }
        ctl_flush(c);
        arena_reset(&arena);
    }
    arena_deinit(&arena);
    return failures == 0 ? 0
                         : cli_fail(&c->fail, CLI_RC_ERROR,
                                    "%zu of %zu values cannot be decoded. Read them with kubectl",
                                    failures, resp->kv_count);
}

/* ---- backup log --diff ---- */

void ctl_diff_values(struct slice before, struct slice after, struct kube_shown shown,
                     struct buf *out)
{
    struct arena arena;
    const char *problem = NULL;
    size_t start = out->len;
    bool is_same = slice_equal(before, after);
    arena_init(&arena, 0);
    struct kube_node *a = before.data == NULL ? NULL : kube_decode(&arena, before, 0, &problem);
    struct kube_node *b =
        after.data == NULL || problem != NULL ? NULL : kube_decode(&arena, after, 0, &problem);
    if (problem != NULL) {
        buf_printf(out, "  (a value cannot be decoded: %s)\n", problem);
    } else {
        kube_hide(a, b, shown);
        kube_print_diff(a, b, out);
    }
    if (out->len == start) {
        buf_append_cstr(out, is_same ? "  (same value)\n"
                                     : "  (only hidden fields or the encoding changed)\n");
    }
    arena_deinit(&arena);
}
