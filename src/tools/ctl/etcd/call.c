/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs table-driven commands. See call.h.
 */
#include "ctl/etcd/call.h"

/* Responses that have only a header share one struct layout. */
typedef Etcdserverpb__AuthUserAddResponse header_only;
_Static_assert(sizeof(header_only) == sizeof(Etcdserverpb__AuthRoleAddResponse) &&
                   sizeof(header_only) == sizeof(Etcdserverpb__AuthEnableResponse),
               "header-only responses have the same layout");

/* Returns the address of request field `number`, or NULL if it is not a singular string. */
static char **text_field(const struct ctl_exchange *x, size_t number)
{
    const ProtobufCMessageDescriptor *d = x->call->request;
    const ProtobufCFieldDescriptor *f =
        protobuf_c_message_descriptor_get_field(d, (unsigned)number);
    bool is_text =
        f != NULL && f->type == PROTOBUF_C_TYPE_STRING && f->label != PROTOBUF_C_LABEL_REPEATED;
    return is_text ? (char **)(void *)((char *)x->req + f->offset) : NULL;
}

static void request_make(struct ctl *c, struct ctl_exchange *x)
{
    const ProtobufCMessageDescriptor *d = x->call->request;
    x->req = arena_alloc(&c->cli->arena, d->sizeof_message);
    d->message_init(x->req);
    for (size_t i = 0; i < x->call->arg_count; i++) {
        char **field = text_field(x, i + 1);
        if (field != NULL) {
            *field = ctl_cstr(c, c->cli->args[i]);
        }
    }
}

int ctl_call_connect(struct ctl *c, struct ctl_exchange *x)
{
    return x->client != NULL ? 0 : ctl_connect(c, &x->client);
}

static int reply_decode(struct ctl *c, struct ctl_exchange *x)
{
    const ProtobufCMessageDescriptor *d = x->call->reply;
    if (d == NULL) {
        return 0;
    }
    x->reply = arena_alloc(&c->cli->arena, d->sizeof_message);
    int err = wire_pb_unpack(d, buf_slice(&x->raw), &c->cli->arena, x->reply);
    return err == 0 ? 0 : ctl_bad_reply(c, err);
}

static int send_request(struct ctl *c, struct ctl_exchange *x)
{
    const struct ctl_call *call = x->call;
    if (call->request != NULL) {
        wire_pb_append(&x->body, x->req);
    }
    int rc = ctl_rpc(c, x->client, call->method, call->flags, buf_slice(&x->body), &x->raw);
    if (rc == 0) {
        rc = reply_decode(c, x);
    }
    if (rc == 0) {
        return 0;
    }
    if (call->lease_verb != NULL) {
        rc = cli_fail(&c->fail, rc, "failed to %s lease (%s)", call->lease_verb,
                      ctl_cstr(c, buf_slice(&c->fail.text)));
    }
    return call->failed_rc != 0 ? (c->fail.rc = call->failed_rc) : rc;
}

int ctl_run_call(struct cli_ctx *ctx)
{
    struct ctl *c = ctl_of(ctx);
    struct ctl_exchange x = {.call = cli_cmd_of(ctx)->user_data, .body = BUF_INIT, .raw = BUF_INIT};
    const struct ctl_call *call = x.call;
    int rc = call->arg_error == NULL ? 0 : ctl_require_args(c, call->arg_count, call->arg_error);
    if (rc == 0 && call->request != NULL) {
        request_make(c, &x);
    }
    if (rc != 0) {
        goto out;
    }
    if (call->fill != NULL) {
        rc = call->fill(c, &x);
    }
    if (rc != 0) {
        goto out;
    }
    rc = ctl_call_connect(c, &x);
    if (rc != 0) {
        goto out;
    }
    rc = send_request(c, &x);
    if (rc != 0) {
        goto out;
    }
    rc = call->show(c, &x);
out:
    if (x.client != NULL) {
        client_destroy(x.client);
    }
    buf_deinit(&x.body);
    buf_deinit(&x.raw);
    return rc;
}

/* ---- confirmation messages ---- */

static void expand_text(struct buf *out, const struct ctl_exchange *x)
{
    for (const char *p = x->call->text; *p != '\0'; p++) {
        if (*p == '$') {
            buf_append_cstr(out, *text_field(x, (size_t)(*++p - '0')));
        } else {
            buf_append_byte(out, (uint8_t)*p);
        }
    }
}

int ctl_show_change(struct ctl *c, struct ctl_exchange *x)
{
    struct buf text = BUF_INIT;
    const header_only *r = x->reply;
    expand_text(&text, x);
    int err = print_change(&c->printer, buf_slice(&x->raw), &r->base, r->header, buf_cstr(&text));
    buf_deinit(&text);
    return ctl_print_status(c, err);
}

int ctl_show_text(struct ctl *c, struct ctl_exchange *x)
{
    expand_text(&c->out, x);
    buf_append_byte(&c->out, '\n');
    return 0;
}
