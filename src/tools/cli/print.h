/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints responses in etcdctl's five output formats (cli.md 2.5).
 *
 * Scripts parse this output, so field order, omitted fields and spacing match etcdctl exactly.
 * There is one function per response type. It appends to `p->out`, which the caller writes.
 *
 * `raw` is the response as received, which the protobuf format prints unchanged. Functions that
 * return int return ERR_UNSUPPORTED if etcdctl does not support the format for that response. The
 * caller then reports print_unsupported() and exits with status 4.
 *
 * Thread: any.
 * See test/unit/cli/print_test.c, whose expected output was captured from etcdctl 3.7.1.
 */
#ifndef CLI_PRINT_H
#define CLI_PRINT_H

#include <stdbool.h>

#include "base/buf.h"
#include "base/err.h"
#include "cli/tool_rules.h"
#include "wire/auth.pb-c.h"
#include "wire/cluster.pb-c.h"
#include "wire/lease.pb-c.h"
#include "wire/maintenance.pb-c.h"
#include "wire/response.h"
#include "wire/watch.h"

enum print_format { PRINT_SIMPLE, PRINT_JSON, PRINT_FIELDS, PRINT_TABLE, PRINT_PROTOBUF };

struct printer {
    enum print_format format;
    struct tool_rules rules; /* the etcd version whose output is printed */
    bool is_hex;
    bool is_value_only;  /* get --print-value-only */
    bool is_interactive; /* on a terminal under Cairn's names: use compact tables */
    /* Also interactive, and no format was requested: print a table instead of simple if
     * possible, except for `endpoint health`. */
    bool is_default_format;
    struct buf *out;
    struct buf *err; /* stderr; used only by `endpoint health` */
};

/* Parses a value of --write-out. Returns false for an unknown name. */
bool print_format_parse(struct slice name, enum print_format *out);
/* Appends the error message, such as "table not supported as output format". */
void print_unsupported(const struct printer *p, struct buf *out);

/* Prints the response of `get`. */
MUST_USE int print_get(struct printer *p, struct slice raw, const struct wire_range_resp *r);
/* Prints the response of `put`. */
MUST_USE int print_put(struct printer *p, struct slice raw, const struct wire_put_resp *r);
/* Prints the response of `del`. */
MUST_USE int print_del(struct printer *p, struct slice raw, const struct wire_delete_resp *r);
/* Prints the response of `txn`. */
MUST_USE int print_txn(struct printer *p, struct slice raw, const struct wire_txn_resp *r);
/* Prints one watch response. The protobuf format re-encodes it without the watch ID and cancel
 * reason, as etcdctl does. */
MUST_USE int print_watch(struct printer *p, const struct wire_watch_resp *r);

/* Prints the response of `member list`. */
MUST_USE int print_member_list(struct printer *p, struct slice raw,
                               const Etcdserverpb__MemberListResponse *r);
/* Prints the response of `member add`. The simple format includes the new member's settings,
 * built from the user's `name` and `peer_urls`. It returns ERR_MALFORMED if the response has no
 * member. */
MUST_USE int print_member_add(struct printer *p, struct slice raw,
                              const Etcdserverpb__MemberAddResponse *r, struct slice name,
                              struct slice peer_urls);
/* Appends only the ETCD_* settings for starting the new member. `r->member` must be set. */
void print_member_settings(struct buf *out, const Etcdserverpb__MemberAddResponse *r,
                           struct slice name, struct slice peer_urls);
/* Prints a MemberRemove, MemberUpdate or MemberPromote response. `action` is "removed from",
 * "updated in" or "promoted in". */
MUST_USE int print_member_change(struct printer *p, struct slice raw, uint64_t id,
                                 const char *action, const ProtobufCMessage *r);

struct print_health {
    const char *endpoint;
    bool is_healthy;
    int64_t took_ns;
    const char *error; /* "" = none */
};
struct print_status {
    const char *endpoint;
    const Etcdserverpb__StatusResponse *resp;
};
struct print_hashkv {
    const char *endpoint;
    const Etcdserverpb__HashKVResponse *resp;
};
/* Prints `n` results of `endpoint health`. The simple format writes failures to `p->err`. */
MUST_USE int print_endpoint_health(struct printer *p, const struct print_health *rows, size_t n);
/* Prints `n` results of `endpoint status`. */
MUST_USE int print_endpoint_status(struct printer *p, const struct print_status *rows, size_t n);
/* Prints `n` results of `endpoint hashkv`. */
MUST_USE int print_endpoint_hashkv(struct printer *p, const struct print_hashkv *rows, size_t n);

/* Prints the response of `alarm list` or `alarm disarm`. */
MUST_USE int print_alarm(struct printer *p, struct slice raw, const Etcdserverpb__AlarmResponse *r);
/* Prints the response of `move-leader`. `from` and `to` are member IDs. */
MUST_USE int print_move_leader(struct printer *p, struct slice raw, uint64_t from, uint64_t to,
                               const Etcdserverpb__MoveLeaderResponse *r);
/* Prints the response of `downgrade`. `action` is "validate", "enable" or "cancel". */
MUST_USE int print_downgrade(struct printer *p, struct slice raw, const char *action,
                             const Etcdserverpb__DowngradeResponse *r);

/* Appends a lease ID like Go's %016x: 16 characters, including a minus sign if it is negative. */
void print_lease_id(struct buf *out, int64_t id);
/* Prints the response of `lease grant`. */
MUST_USE int print_lease_grant(struct printer *p, const Etcdserverpb__LeaseGrantResponse *r);
/* Prints the response of `lease revoke` for lease `id`. */
MUST_USE int print_lease_revoke(struct printer *p, int64_t id,
                                const Etcdserverpb__LeaseRevokeResponse *r);
/* Prints one response of `lease keep-alive`. */
MUST_USE int print_lease_keep_alive(struct printer *p,
                                    const Etcdserverpb__LeaseKeepAliveResponse *r);
/* Prints the response of `lease timetolive`. `has_keys` is the --keys flag. */
MUST_USE int print_lease_time_to_live(struct printer *p,
                                      const Etcdserverpb__LeaseTimeToLiveResponse *r,
                                      bool has_keys);
/* Prints the response of `lease list`. */
MUST_USE int print_lease_list(struct printer *p, const Etcdserverpb__LeaseLeasesResponse *r);

/* Prints a response that has only a header, such as that of a user or role change. The simple
 * format prints `simple_text`. */
MUST_USE int print_change(struct printer *p, struct slice raw, const ProtobufCMessage *r,
                          const Etcdserverpb__ResponseHeader *header, const char *simple_text);
/* Prints the response of `auth status`. */
MUST_USE int print_auth_status(struct printer *p, struct slice raw,
                               const Etcdserverpb__AuthStatusResponse *r);
/* Prints the response of `user get`. */
MUST_USE int print_user_get(struct printer *p, struct slice raw, const char *user,
                            const Etcdserverpb__AuthUserGetResponse *r);
/* Prints the response of `user list`. */
MUST_USE int print_user_list(struct printer *p, struct slice raw,
                             const Etcdserverpb__AuthUserListResponse *r);
/* Prints the response of `role get`. */
MUST_USE int print_role_get(struct printer *p, struct slice raw, const char *role,
                            const Etcdserverpb__AuthRoleGetResponse *r);
/* Prints the response of `role list`. */
MUST_USE int print_role_list(struct printer *p, struct slice raw,
                             const Etcdserverpb__AuthRoleListResponse *r);

/* ---- etcdutl ---- */
struct print_db_status {
    uint32_t hash;
    int64_t revision;
    int64_t total_key;
    int64_t total_size;
    const char *version; /* "" = none; NULL omits the column, as etcd 3.5 does */
};
struct print_db_hashkv {
    uint32_t hash;
    int64_t hash_revision;
    int64_t compact_revision;
};
/* Prints the result of `snapshot status`. */
MUST_USE int print_db_status(struct printer *p, const struct print_db_status *s);
/* Prints the result of `hashkv`. */
MUST_USE int print_db_hashkv(struct printer *p, const struct print_db_hashkv *h);

#endif
