/* SPDX-License-Identifier: Apache-2.0
 *
 * Table-driven commands that make a single RPC.
 *
 * Such a command is a constant struct ctl_call, which cli_cmd.user_data points to in commands.c.
 * ctl_run_call performs the common steps in etcdctl's order:
 *
 *     check argument count -> build request, fill -> settings, connect, login -> RPC -> show
 *
 * The `fill` and `show` hooks return 0, or an exit status with ctl.fail set. They allocate from the
 * CLI's arena. ctl_run_call owns the client and the buffers.
 *
 * Thread: main.
 */
#ifndef CTL_ETCD_CALL_H
#define CTL_ETCD_CALL_H

#include "ctl/ctl.h"

struct ctl_exchange;

struct ctl_call {
    const char *method;
    unsigned flags; /* mask of enum ctl_rpc_flag */
    /* The exact number of arguments, and the error text for any other number. If arg_error is NULL,
     * `fill` checks the arguments. */
    size_t arg_count;
    const char *arg_error;
    /* For i < arg_count, argument i is copied into request field i + 1 if that is a string. */
    const ProtobufCMessageDescriptor *request; /* if NULL, `fill` writes x->body */
    const ProtobufCMessageDescriptor *reply;   /* if NULL, `show` reads x->raw */
    /* completes the request; may be NULL */
    int (*fill)(struct ctl *c, struct ctl_exchange *x);
    int (*show)(struct ctl *c, struct ctl_exchange *x);
    const char *text; /* for the hooks; $1 and $2 stand for request fields 1 and 2 */
    /* Optional, for a failed RPC: the verb in "failed to VERB lease", and a different exit
     * status. */
    const char *lease_verb;
    int failed_rc;
};

/* State of one execution of a ctl_call. */
struct ctl_exchange {
    const struct ctl_call *call;
    void *req; /* of type call->request */
    struct buf body;
    struct client *client;
    struct buf raw;
    void *reply;    /* of type call->reply */
    int64_t number; /* passed from `fill` to `show` */
};

/* cli_cmd.run of every table-driven command. Returns the exit status. */
int ctl_run_call(struct cli_ctx *ctx);
/* Connects x->client unless it is already connected. For a `fill` hook that needs the client, or
 * whose errors must come after connection errors. */
MUST_USE int ctl_call_connect(struct ctl *c, struct ctl_exchange *x);

/* `show` hook for a reply that has only a header. Prints call->text in the simple format, and the
 * reply in the others. */
int ctl_show_change(struct ctl *c, struct ctl_exchange *x);
/* `show` hook that prints call->text in every format. */
int ctl_show_text(struct ctl *c, struct ctl_exchange *x);

/* Sets the method and the message types: CTL_METHOD("Auth", "RoleAdd", auth_role_add). */
#define CTL_METHOD(service, name, type)                                                            \
    .method = "/etcdserverpb." service "/" name,                                                   \
    .request = &etcdserverpb__##type##_request__descriptor,                                        \
    .reply = &etcdserverpb__##type##_response__descriptor

/* Defines the hook show_NAME, which passes the raw and the decoded reply to print_NAME. */
#define CTL_SHOW(name)                                                                             \
    static int show_##name(struct ctl *c, struct ctl_exchange *x)                                  \
    {                                                                                              \
        return ctl_print_status(c, print_##name(&c->printer, buf_slice(&x->raw), x->reply));       \
    }

/* The table-driven commands. */
extern const struct ctl_call ctl_alarm_disarm, ctl_alarm_list, ctl_lease_grant, ctl_lease_revoke,
    ctl_lease_time_to_live, ctl_lease_list, ctl_member_add, ctl_member_remove, ctl_member_update,
    ctl_member_list, ctl_member_promote, ctl_auth_disable, ctl_auth_status, ctl_user_add,
    ctl_user_delete, ctl_user_get, ctl_user_list, ctl_user_passwd, ctl_user_grant_role,
    ctl_user_revoke_role, ctl_role_add, ctl_role_delete, ctl_role_get, ctl_role_list,
    ctl_role_grant, ctl_role_revoke, ctl_downgrade_validate, ctl_downgrade_enable,
    ctl_downgrade_cancel, ctl_put, ctl_del, ctl_compaction;

#endif
