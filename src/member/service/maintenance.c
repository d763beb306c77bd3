/* SPDX-License-Identifier: Apache-2.0
 *
 * etcdserverpb.Maintenance (client-api 2.5). Snapshot is in snapshot.c, and MoveLeader and
 * Downgrade are in maintenance_cluster.c.
 */

#include "service/internal.h"

static struct service *service_of(struct grpc_call *call)
{
    return grpc_call_service(call);
}

/* ---- Status ---- */

enum status_field {
    STATUS_VERSION = 2,
    STATUS_DB_SIZE = 3,
    STATUS_LEADER = 4,
    STATUS_RAFT_INDEX = 5,
    STATUS_RAFT_TERM = 6,
    STATUS_APPLIED = 7,
    STATUS_ERRORS = 8,
    STATUS_IN_USE = 9,
    STATUS_IS_LEARNER = 10,
    STATUS_STORAGE_VERSION = 11,
    STATUS_QUOTA = 12,
    STATUS_DOWNGRADE = 13,
};

/* Formats an AlarmMember in protobuf text format. Zero fields are omitted, and an unknown type is
 * printed as a number. */
static void alarm_text(struct schema_alarm alarm, struct buf *out)
{
    static const char *const names[] = {"NONE", "NOSPACE", "CORRUPT"};
    if (alarm.member_id != 0) {
        buf_printf(out, "memberID:%llu ", (unsigned long long)alarm.member_id);
    }
    if (alarm.type > 0 && (size_t)alarm.type < ARRAY_LEN(names)) {
        buf_printf(out, "alarm:%s ", names[alarm.type]);
    } else if (alarm.type != 0) {
        buf_printf(out, "alarm:%d ", alarm.type);
    }
}

static void status_conditions(const struct service *s, struct buf *out)
{
    struct condition_set set;
    struct buf text = BUF_INIT;
    service_conditions(s, &set);
    for (enum condition_id id = 0; id < CONDITION_COUNT; id++) {
        if (set.is_active[id] && (conditions[id].probes & PROBE_STATUS) != 0) {
            buf_clear(&text);
            condition_text(&set, id, &text);
            wire_append_bytes(out, STATUS_ERRORS, buf_slice(&text));
        }
    }
    buf_deinit(&text);
}

static void status_errors(struct service *s, const struct core_status *st, struct buf *out)
{
    struct apply *a = core_apply(s->core);
    if (st->leader == 0) {
        wire_append_bytes(out, STATUS_ERRORS, slice_cstr(err_text(ERR_RPC_NO_LEADER)));
    }
    status_conditions(s, out);
    for (size_t i = 0; i < apply_alarm_count(a); i++) {
        struct buf text = BUF_INIT;
        alarm_text(apply_alarm_at(a, i), &text);
        if (st->compat_version >= COMPAT_3_7 && text.len > 0) {
            text.len--; /* etcd 3.7 prints no trailing space */
        }
        wire_append_bytes(out, STATUS_ERRORS, buf_slice(&text));
        buf_deinit(&text);
    }
}

/* Appends the fields that etcd 3.6 added. */
static void status_since_3_6(struct service *s, const struct core_status *st, struct buf *out)
{
    struct schema_downgrade job = core_downgrade(s->core);
    struct buf info = BUF_INIT;
    /* as configured; negative means no quota */
    wire_append_u64(out, STATUS_QUOTA, (uint64_t)st->quota);
    wire_append_u64(&info, 1, job.enabled);
    wire_append_bytes(&info, 2, slice_cstr(job.target));
    wire_append_message(out, STATUS_DOWNGRADE, buf_slice(&info));
    buf_deinit(&info);
}

static void status_on_message(struct grpc_call *call, struct slice msg)
{
    struct service *s = service_of(call);
    (void)msg;
    if (!service_authorize(call, SERVICE_ANY_USER)) {
        return;
    }
    struct core_status st;
    core_status(s->core, &st);
    struct wire_header h = service_header(s, st.rev);
    struct buf *out = service_scratch(s);
    wire_append_header(out, &h);
    const struct compat_rules *rules = service_rules(s);
    wire_append_bytes(out, STATUS_VERSION, slice_cstr(rules->server_version));
    wire_append_u64(out, STATUS_DB_SIZE, st.db_size);
    wire_append_u64(out, STATUS_LEADER, st.leader);
    wire_append_u64(out, STATUS_RAFT_INDEX, st.committed);
    wire_append_u64(out, STATUS_RAFT_TERM, st.raft.hard.term);
    wire_append_u64(out, STATUS_APPLIED, st.applied);
    status_errors(s, &st, out);
    wire_append_u64(out, STATUS_IN_USE, st.db_size_in_use);
    wire_append_u64(out, STATUS_IS_LEARNER, st.raft.is_learner);
    char storage[SEMVER_TEXT_MAX];
    wire_append_bytes(out, STATUS_STORAGE_VERSION, service_storage_version(s, storage));
    if (rules->status_has_quota) {
        status_since_3_6(s, &st, out);
    }
    grpc_call_finish_unary(call, buf_slice(out));
}

/* ---- Hash, HashKV ---- */

static void hash_reply(struct service_call *sc)
{
    if (sc->req.err == 0) {
        wire_append_u64(&sc->response, 2, sc->hash.hash.hash);
        if (sc->req.kind == CORE_HASH_KV) {
            wire_append_u64(&sc->response, 3, (uint64_t)sc->hash.hash.compact_rev);
            if (service_rules(sc->service)->hash_kv_has_rev) {
                wire_append_u64(&sc->response, 4, (uint64_t)sc->hash.hash.rev);
            }
        }
    }
    service_respond(sc);
}

static void hash_on_message(struct grpc_call *call, struct slice msg)
{
    (void)msg;
    if (service_authorize_root_raw(call)) {
        service_call_submit(service_call_begin(service_of(call), call, CORE_HASH, hash_reply));
    }
}

static void hash_kv_on_message(struct grpc_call *call, struct slice msg)
{
    uint64_t rev;
    int err = service_varint_field(msg, 1, &rev);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    if (!service_authorize_root_raw(call)) {
        return;
    }
    struct service_call *sc = service_call_begin(service_of(call), call, CORE_HASH_KV, hash_reply);
    sc->hash.rev = (int64_t)rev;
    sc->hash.is_for_client = true;
    service_call_submit(sc);
}

/* ---- Alarm ---- */

enum { ALARM_GET = 0, ALARM_ACTIVATE = 1, ALARM_ACTION_MAX = 2 };

/* Every write searches the alarms, so clients cannot raise any number of them. Members can. */
enum { CLIENT_ALARMS_MAX = 1024 };

struct alarm_req {
    uint64_t action;
    uint64_t member_id;
    uint64_t type;
};

/* Rejects unknown actions, which crash etcd, and unknown types, which crash etcd 3.5 (client-api
 * 8.1). */
static int alarm_parse(const struct service *s, struct slice msg, struct alarm_req *a)
{
    int err = service_varint_field(msg, 1, &a->action);
    if (err == 0) {
        err = service_varint_field(msg, 2, &a->member_id);
    }
    if (err == 0) {
        err = service_varint_field(msg, 3, &a->type);
    }
    if (err != 0) {
        return err;
    }
    /* Protobuf truncates enums to 32 bits. */
    if ((uint32_t)a->action > ALARM_ACTION_MAX) {
        return ERR_RPC_ALARM_ACTION;
    }
    bool is_known = (uint32_t)a->type <= SCHEMA_ALARM_CORRUPT;
    /* Below cluster version 3.6, other members may run etcd 3.5. */
    bool accepts_any_type =
        service_rules(s)->accepts_unknown_alarm &&
        semver_compare(core_cluster_version(s->core), (struct semver){3, 6, 0}) >= 0;
    return (uint32_t)a->action == ALARM_ACTIVATE && !is_known && !accepts_any_type
               ? ERR_RPC_ALARM_TYPE
               : 0;
}

static void alarm_on_message(struct grpc_call *call, struct slice msg)
{
    struct alarm_req a;
    int err = alarm_parse(service_of(call), msg, &a);
    if (err_is_rpc(err)) {
        service_reject(call, err);
        return;
    }
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    if (!service_authorize(call, a.action == ALARM_GET ? SERVICE_ANY_USER : SERVICE_ROOT)) {
        return;
    }
    if ((uint32_t)a.action == ALARM_ACTIVATE &&
        apply_alarm_count(core_apply(service_of(call)->core)) >= CLIENT_ALARMS_MAX) {
        grpc_call_fail_code(call, GRPC_RESOURCE_EXHAUSTED,
                            "cannot raise the alarm: too many are active; run `alarm disarm`");
        return;
    }
    /* Re-encoded as in etcd; see kv.c. */
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, a.action);
    wire_append_u64(&body, 2, a.member_id);
    wire_append_u64(&body, 3, a.type);
    struct service_call *sc =
        service_call_begin(service_of(call), call, CORE_PROPOSE, service_respond);
    sc->proposal.which = WIRE_INTERNAL_ALARM;
    sc->proposal.body = buf_slice(&body);
    service_call_propose(sc); /* copies the body */
    buf_deinit(&body);
}

/* ---- Defragment ---- */

static void defrag_done(struct service_call *sc)
{
    health_on_defrag(sc->service, false);
    if (sc->call != NULL) {
        service_respond_empty(sc);
    } else {
        service_call_end(sc);
    }
}

static void defrag_on_message(struct grpc_call *call, struct slice msg)
{
    (void)msg;
    if (!service_authorize_root_raw(call)) {
        return;
    }
    /* As in etcd, the response has no header. */
    struct service_call *sc = service_call_begin(service_of(call), call, CORE_DEFRAG, defrag_done);
    sc->owner = sc->service; /* the health status must be restored even after a disconnect */
    health_on_defrag(sc->service, true);
    service_call_submit(sc);
}

#define UNARY(name, fn) SERVICE_UNARY("etcdserverpb.Maintenance", name, fn, service_on_cancel)

static const struct grpc_method maintenance_methods[] = {
    UNARY("Alarm", alarm_on_message),
    UNARY("Status", status_on_message),
    UNARY("Defragment", defrag_on_message),
    UNARY("Hash", hash_on_message),
    UNARY("HashKV", hash_kv_on_message),
    UNARY("MoveLeader", move_leader_on_message),
    UNARY("Downgrade", downgrade_on_message),
    {.service = "etcdserverpb.Maintenance",
     .name = "Snapshot",
     .kind = GRPC_KIND_SERVER_STREAM,
     .on_start = service_on_start,
     .on_message = snapshot_on_message,
     .on_writable = snapshot_on_writable,
     .on_cancel = snapshot_on_cancel},
};

void maintenance_register(struct service *s, struct grpc_server *server)
{
    grpc_server_add(server, maintenance_methods, ARRAY_LEN(maintenance_methods), s);
}
