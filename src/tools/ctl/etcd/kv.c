/* SPDX-License-Identifier: Apache-2.0
 *
 * `get`, `put`, `del`, `txn` and `compaction`.
 */
#include <inttypes.h>

#include "base/array.h"
#include "ctl/etcd/call.h"
#include "ctl/decode.h"
#include "ctl/kv_req.h"
#include "cli/print_text.h"
#include "os/os.h"
#include "wire/response.h"
#include "ctl/etcd/commands.h"
#include "ctl/etcd/key_reader.h"

enum { DEL_WAIT_MS = 2000 };

/* ---- get ---- */

/* The messages of a RangeStream response. */
struct parts {
    struct buf raw; /* all messages, concatenated */
    size_t *ends;
    size_t count;
    size_t cap;
};

static int parts_add(void *arg, struct slice msg)
{
    struct parts *p = arg;
    if (buf_try_reserve(&p->raw, msg.len) != 0) {
        return ERR_NOMEM;
    }
    buf_append_slice(&p->raw, msg);
    ARRAY_RESERVE(p->ends, p->count, p->cap, 16);
    p->ends[p->count++] = p->raw.len;
    return 0;
}

/* Merges the messages into one response with all pairs and the last header and count. */
static int parts_join(const struct parts *p, struct arena *a, struct wire_range_resp *out)
{
    struct wire_range_resp *list = arena_alloc(a, (p->count + 1) * sizeof(*list));
    size_t total = 0;
    size_t start = 0;
    *out = (struct wire_range_resp){0};
    for (size_t i = 0; i < p->count; i++) {
        struct slice part = slice_make(p->raw.data + start, p->ends[i] - start);
        int err = wire_range_stream_resp_decode(part, a, &list[i]);
        if (err != 0) {
            return err;
        }
        start = p->ends[i];
        total += list[i].kv_count;
        if (list[i].has_header) {
            out->has_header = true;
            out->header = list[i].header;
        }
        out->more = out->more || list[i].more;
        out->count = list[i].count != 0 ? list[i].count : out->count;
    }
    out->kvs = arena_try_alloc(a, (total + 1) * sizeof(*out->kvs));
    if (out->kvs == NULL) {
        return ERR_NOMEM;
    }
    for (size_t i = 0; i < p->count; i++) {
        if (list[i].kv_count > 0) {
            memcpy(out->kvs + out->kv_count, list[i].kvs, list[i].kv_count * sizeof(*out->kvs));
        }
        out->kv_count += list[i].kv_count;
    }
    return 0;
}

static int get_stream(struct ctl *c, struct client *client, struct slice body, struct parts *p,
                      struct buf *raw, struct wire_range_resp *out)
{
    struct client_request req = {.method = "/etcdserverpb.KV/RangeStream",
                                 .body = body,
                                 .is_read = true,
                                 .timeout_ms = ctl_timeout_ms(c)};
    int err = client_sync_stream(client, &c->runner, &req, parts_add, p, &c->error);
    if (err != 0) {
        return cli_fail(&c->fail, CLI_RC_ERROR, "%s",
                        err == ERR_NOMEM ? err_text(err) : buf_cstr(&c->error.text));
    }
    err = parts_join(p, &c->cli->arena, out);
    if (err != 0) {
        return ctl_bad_reply(c, err);
    }
    if (c->printer.format == PRINT_PROTOBUF) {
        wire_range_resp_encode(raw, out);
    }
    return 0;
}

static int get_print(struct ctl *c, struct slice raw, const struct wire_range_resp *resp)
{
    if (cli_bool(c->cli, "count-only") && c->printer.format != PRINT_FIELDS) {
        return cli_fail(&c->fail, CLI_RC_BAD_ARGS, "--count-only is only for `--write-out=fields`");
    }
    if (cli_bool(c->cli, "print-value-only")) {
        if (c->printer.format != PRINT_SIMPLE) {
            return cli_fail(&c->fail, CLI_RC_BAD_ARGS,
                            "print-value-only is only for `--write-out=simple`");
        }
        c->printer.is_value_only = true;
    }
    return ctl_print_status(c, print_get(&c->printer, raw, resp));
}

/* On a terminal, empty output could be mistaken for a key with an empty value. */
static void hint_if_empty(struct ctl *c, const struct wire_range_req *req,
                          const struct wire_range_resp *resp)
{
    if (c->printer.is_default_format && resp->count == 0) {
        buf_append_cstr(&c->err,
                        req->range_end.len > 0
                            ? "No keys found.\n"
                            : "Key not found. Add --prefix to find keys that start with it.\n");
    }
}

int ctl_run_get(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct wire_range_req req;
    struct key_reader reader = {.c = c};
    int rc = ctl_get_req(ctx, &req, &c->fail);
    if (rc != 0) {
        return rc;
    }
    rc = key_reader_open(&reader);
    if (rc != 0) {
        return rc;
    }
    bool decodes = !c->is_etcd_name && cli_bool(ctx, "decode");
    struct buf body = BUF_INIT;
    struct buf raw = BUF_INIT;
    struct parts parts = {.raw = BUF_INIT};
    struct wire_range_resp resp = {0};
    wire_range_req_encode(&body, &req);
    rc = cli_bool(ctx, "stream") && reader.client != NULL
             ? get_stream(c, reader.client, buf_slice(&body), &parts, &raw, &resp)
             : key_reader_range(&reader, &req, &raw, &resp);
    if (rc == 0) {
        rc = decodes ? ctl_print_decoded(c, &resp, req.range_end.len > 0)
                     : get_print(c, buf_slice(&raw), &resp);
    }
    if (rc == 0 && decodes && resp.count == 0) {
        key_reader_suggest(&reader, &req);
    } else if (rc == 0) {
        hint_if_empty(c, &req, &resp);
    }
    key_reader_close(&reader);
    buf_deinit(&body);
    buf_deinit(&raw);
    buf_deinit(&parts.raw);
    mem_free(parts.ends);
    return rc;
}

/* ---- put, del, compaction ---- */

struct stdin_value {
    const struct ctl *c;
    struct buf text;
};

static bool value_from_stdin(void *arg, struct slice *out)
{
    struct stdin_value *input = arg;
    struct buf *text = &input->text;
    if (!input->c->is_etcd_name && os_is_tty(OS_STDIN) && os_is_tty(OS_STDERR)) {
        (void)!os_write(OS_STDERR, SLICE_LIT("Type the value, then press Ctrl-D on a new line.\n"));
    }
    if (os_read_stdin(text, CTL_STDIN_MAX) != 0 || text->len == 0) {
        return false;
    }
    *out = buf_slice(text);
    return true;
}

static int fill_put(struct ctl *c, struct ctl_exchange *x)
{
    struct stdin_value input = {.c = c, .text = BUF_INIT};
    struct wire_put_req req;
    int rc = ctl_put_req(c->cli, value_from_stdin, &input, &req, &c->fail);
    if (rc == 0) {
        wire_put_req_encode(&x->body, &req);
    }
    buf_deinit(&input.text);
    return rc;
}

static int show_put(struct ctl *c, struct ctl_exchange *x)
{
    struct wire_put_resp resp;
    int err = wire_put_resp_decode(buf_slice(&x->raw), &resp);
    return err != 0 ? ctl_bad_reply(c, err)
                    : ctl_print_status(c, print_put(&c->printer, buf_slice(&x->raw), &resp));
}

const struct ctl_call ctl_put = {
    .method = "/etcdserverpb.KV/Put",
    .fill = fill_put,
    .show = show_put,
};

/* Pauses before a range is deleted, so that the user can interrupt. */
static void del_wait(struct ctl *c)
{
    if (c->fail.is_delayed_del) {
        bool is_immediate = c->printer.rules.has_immediate_del;
        buf_append_slice(&c->err,
                         is_immediate
                             ? SLICE_LIT("In etcd v3.6, the operation will be suspended for a few "
                                         "seconds to provide the user time to verify range.\n")
                             : buf_slice(&c->fail.preamble));
        buf_clear(&c->fail.preamble);
        c->fail.is_delayed_del = false;
        ctl_flush(c);
        os_loop_run_for(c->env, is_immediate ? 0 : DEL_WAIT_MS);
    }
}

static int fill_del(struct ctl *c, struct ctl_exchange *x)
{
    struct wire_delete_req req;
    int rc = ctl_del_req(c->cli, &req, &c->fail);
    if (rc == 0) {
        del_wait(c);
        wire_delete_req_encode(&x->body, &req);
    }
    return rc;
}

static int show_del(struct ctl *c, struct ctl_exchange *x)
{
    struct wire_delete_resp resp;
    int err = wire_delete_resp_decode(buf_slice(&x->raw), &c->cli->arena, &resp);
    return err != 0 ? ctl_bad_reply(c, err)
                    : ctl_print_status(c, print_del(&c->printer, buf_slice(&x->raw), &resp));
}

const struct ctl_call ctl_del = {
    .method = "/etcdserverpb.KV/DeleteRange",
    .fill = fill_del,
    .show = show_del,
};

static int fill_compaction(struct ctl *c, struct ctl_exchange *x)
{
    struct buf reason = BUF_INIT;
    struct wire_compaction_req req = {.physical = cli_bool(c->cli, "physical")};
    int rc = 0;
    if (text_parse_i64(c->cli->args[0], 10, &req.revision, &reason) != 0) {
        rc = cli_fail(&c->fail, CLI_RC_ERROR, "%s", buf_cstr(&reason));
    }
    wire_compaction_req_encode(&x->body, &req);
    x->number = req.revision;
    buf_deinit(&reason);
    return rc;
}

static int show_compaction(struct ctl *c, struct ctl_exchange *x)
{
    buf_printf(&c->out, "compacted revision %" PRId64 "\n", x->number);
    return 0;
}

const struct ctl_call ctl_compaction = {
    .method = "/etcdserverpb.KV/Compact",
    .arg_count = 1,
    .arg_error = "compaction command needs 1 argument",
    .fill = fill_compaction,
    .show = show_compaction,
};

/* ---- txn ---- */

/* Reads stdin one line at a time, so that prompts and input alternate. */
struct txn_input {
    struct ctl *c;
    struct buf line;
    bool is_interactive;
};

/* Reads and trims the next line. Returns 0 or an exit status. */
static int next_line(struct txn_input *in, struct slice *out)
{
    buf_clear(&in->line);
    int err = os_read_line(&in->line, CTL_STDIN_MAX);
    if (err != 0) {
        return cli_fail(&in->c->fail, CLI_RC_INVALID_INPUT, "%s",
                        err == ERR_END ? "EOF" : err_text(err));
    }
    *out = gocompat_trim(buf_slice(&in->line));
    /* Copy the line, because the parsed request points into it. */
    *out = slice_make(ctl_cstr(in->c, *out), out->len);
    return 0;
}

static void prompt(struct txn_input *in, const char *text)
{
    if (in->is_interactive) {
        buf_printf(&in->c->out, "%s\n", text);
        ctl_flush(in->c);
    }
}

static void *grow(struct arena *a, void *list, size_t count, size_t *cap, size_t size)
{
    if (count < *cap) {
        return list;
    }
    size_t bigger = *cap == 0 ? 16 : *cap * 2;
    void *to = arena_alloc(a, bigger * size);
    if (count > 0) {
        memcpy(to, list, count * size);
    }
    *cap = bigger;
    return to;
}

static int read_compares(struct txn_input *in, struct wire_txn_req *txn)
{
    struct arena *a = &in->c->cli->arena;
    struct slice line = {0};
    size_t cap = 0;
    int rc;
    prompt(in, "compares:");
    while ((rc = next_line(in, &line)) == 0 && line.len > 0) {
        txn->compares = grow(a, txn->compares, txn->compare_count, &cap, sizeof(*txn->compares));
        rc = ctl_txn_compare(line, a, &txn->compares[txn->compare_count], &in->c->fail);
        if (rc != 0) {
            return rc;
        }
        txn->compare_count++;
    }
    return rc;
}

static int read_ops(struct txn_input *in, struct wire_op **ops, size_t *count)
{
    struct arena *a = &in->c->cli->arena;
    struct slice line = {0};
    size_t cap = 0;
    int rc;
    while ((rc = next_line(in, &line)) == 0 && line.len > 0) {
        *ops = grow(a, *ops, *count, &cap, sizeof(**ops));
        rc = ctl_txn_op(line, a, &(*ops)[*count], &in->c->fail);
        if (rc != 0) {
            return rc;
        }
        del_wait(in->c);
        (*count)++;
    }
    return rc;
}

static int read_txn(struct txn_input *in, struct wire_txn_req *txn)
{
    int rc = read_compares(in, txn);
    if (rc == 0) {
        prompt(in, "success requests (get, put, del):");
        rc = read_ops(in, &txn->success, &txn->success_count);
    }
    if (rc == 0) {
        prompt(in, "failure requests (get, put, del):");
        rc = read_ops(in, &txn->failure, &txn->failure_count);
    }
    return rc;
}

static bool is_read_only(const struct wire_op *ops, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (ops[i].kind != WIRE_OP_RANGE) {
            return false;
        }
    }
    return true;
}

static int send_txn(struct ctl *c, struct client *client, const struct wire_txn_req *txn)
{
    struct buf body = BUF_INIT;
    struct buf raw = BUF_INIT;
    struct wire_txn_resp resp;
    bool is_read = is_read_only(txn->success, txn->success_count) &&
                   is_read_only(txn->failure, txn->failure_count);
    wire_txn_req_encode(&body, txn);
    int rc =
        ctl_rpc(c, client, "/etcdserverpb.KV/Txn",
                CTL_NO_TIMEOUT | (is_read ? (unsigned)CTL_RETRYABLE : 0), buf_slice(&body), &raw);
    int err = 0;
    if (rc == 0) {
        err = wire_txn_resp_decode(buf_slice(&raw), &c->cli->arena, &resp);
    }
    rc = err != 0 ? ctl_bad_reply(c, err) : rc;
    if (rc == 0) {
        rc = ctl_print_status(c, print_txn(&c->printer, buf_slice(&raw), &resp));
    }
    buf_deinit(&body);
    buf_deinit(&raw);
    return rc;
}

int ctl_run_txn(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct client *client;
    struct wire_txn_req txn = {0};
    struct txn_input in = {
        .c = c, .line = BUF_INIT, .is_interactive = cli_bool(ctx, "interactive")};
    int rc = ctl_require_args(c, 0, "txn command does not accept argument");
    if (rc != 0) {
        return rc;
    }
    rc = ctl_connect(c, &client);
    if (rc != 0) {
        return rc;
    }
    rc = read_txn(&in, &txn);
    if (rc == 0) {
        rc = send_txn(c, client, &txn);
    }
    client_destroy(client);
    buf_deinit(&in.line);
    return rc;
}
