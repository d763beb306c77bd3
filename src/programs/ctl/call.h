/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/call: a command that is one call to the cluster, as a row: what is asked, how the answer
 * is shown.
 *
 * Design      ctl_run_call does what all of them share, in etcdctl's order:
 *
 *                 number of arguments -> request, fill -> settings, connect, login -> ask -> show
 *
 *             A command in the tree (ctl_cmds) points at its row with cli_cmd.row.
 * Ownership   What a hook hands on in the exchange lives in the cli's arena; client and buffers are
 *             ctl_run_call's.
 * Failure     Hooks return an exit status, with ctl->fail set.
 */
#ifndef CTL_CALL_H
#define CTL_CALL_H

#include "ctl/ctl.h"

struct ctl_exchange;

struct ctl_call {
    const char *method;
    unsigned flags; /* of enum ctl_rpc_flag */
    /* The arguments: exactly so many, or this text.  NULL: `fill` looks at them. */
    size_t arg_count;
    const char *arg_error;
    /* The request begins with the arguments, as far as its fields 1, 2, ... are strings. */
    const ProtobufCMessageDescriptor *request;          /* NULL: `fill` writes x->body */
    const ProtobufCMessageDescriptor *reply;            /* NULL: `show` reads x->raw */
    int (*fill)(struct ctl *c, struct ctl_exchange *x); /* the rest of the request; may be NULL */
    int (*show)(struct ctl *c, struct ctl_exchange *x);
    const char *text; /* for show and fill: $1, $2 are the first string fields of the request */
    /* Of a call that failed: what was not possible ("grant"), and another exit status. */
    const char *lease_verb;
    int failed_rc;
};

struct ctl_exchange {
    const struct ctl_call *call;
    void *req; /* of type call->request */
    struct buf body;
    struct client *client;
    struct buf raw;
    void *reply;    /* of type call->reply */
    int64_t number; /* from fill to show */
};

/* cli_cmd.run of all commands that have a row. */
int ctl_run_call(struct cli_ctx *ctx);
/* For a `fill` whose complaints come behind those about the connection. */
MUST_USE int ctl_call_connect(struct ctl *c, struct ctl_exchange *x);

/* Shows call->text as the sentence behind a change; the reply is a header alone. */
int ctl_show_change(struct ctl *c, struct ctl_exchange *x);
/* The same in every format. */
int ctl_show_text(struct ctl *c, struct ctl_exchange *x);

/* Method and messages of a row: CTL_METHOD("Auth", "RoleAdd", auth_role_add) */
#define CTL_METHOD(service, name, type)                                                            \
    .method = "/etcdserverpb." service "/" name,                                                   \
    .request = &etcdserverpb__##type##_request__descriptor,                                        \
    .reply = &etcdserverpb__##type##_response__descriptor

/* show_NAME for a printer that takes the answer as it came and as it was read. */
#define CTL_SHOW(name)                                                                             \
    static int show_##name(struct ctl *c, struct ctl_exchange *x)                                  \
    {                                                                                              \
        return ctl_print_status(c, print_##name(&c->printer, buf_slice(&x->raw), x->reply));       \
    }

/* The rows. */
extern const struct ctl_call ctl_alarm_disarm, ctl_alarm_list, ctl_lease_grant, ctl_lease_revoke,
    ctl_lease_time_to_live, ctl_lease_list, ctl_member_add, ctl_member_remove, ctl_member_update,
    ctl_member_list, ctl_member_promote, ctl_auth_disable, ctl_auth_status, ctl_user_add,
    ctl_user_delete, ctl_user_get, ctl_user_list, ctl_user_passwd, ctl_user_grant_role,
    ctl_user_revoke_role, ctl_role_add, ctl_role_delete, ctl_role_get, ctl_role_list,
    ctl_role_grant, ctl_role_revoke, ctl_downgrade_validate, ctl_downgrade_enable,
    ctl_downgrade_cancel, ctl_put, ctl_del, ctl_compaction;

#endif
