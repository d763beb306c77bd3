/* SPDX-License-Identifier: Apache-2.0 */
#include "core/request.h"

#include "core/internal.h"

static const size_t sizes[] = {
    [CORE_PROPOSE] = sizeof(struct core_proposal),
    [CORE_RANGE] = sizeof(struct core_read),
    [CORE_TXN_READ] = sizeof(struct core_read),
    [CORE_BARRIER] = sizeof(struct core_read),
    [CORE_HASH] = sizeof(struct core_hash),
    [CORE_HASH_KV] = sizeof(struct core_hash),
    [CORE_VIEW] = sizeof(struct core_view),
    [CORE_DEFRAG] = sizeof(struct core_defrag),
    [CORE_CATCH_UP] = sizeof(struct core_request),
    [CORE_CONF_CHANGE] = sizeof(struct core_member_change),
    [CORE_TRANSFER_LEADER] = sizeof(struct core_transfer),
    [CORE_RAISE_COMPAT_VERSION] = sizeof(struct core_request),
    [CORE_LEASE_RENEW] = sizeof(struct core_renewal),
    [CORE_INTERNAL] = sizeof(struct core_internal),
    [CORE_FORWARDED] = sizeof(struct core_request),
};

void core_request_init(struct core_request *r, enum core_kind kind)
{
    ensure((size_t)kind < ARRAY_LEN(sizes));
    memset(r, 0, sizes[kind]);
    r->kind = kind;
    list_node_init(&r->node);
}

/* Returns true for an AlarmRequest with action GET (field 1 is 0 or absent), as `alarm list` and
 * `endpoint health` send it. */
static bool is_alarm_list(struct slice body)
{
    struct wire_scan s;
    bool has_action = false;
    for (wire_scan_init(&s, body); wire_scan_next(&s);) {
        has_action = has_action || (s.field == 1 && s.number != 0);
    }
    return s.err == 0 && !has_action;
}

static bool is_read_only(const struct core_proposal *p)
{
    switch (p->which) {
    case WIRE_INTERNAL_AUTHENTICATE:
    case WIRE_INTERNAL_AUTH_STATUS:
    case WIRE_INTERNAL_AUTH_USER_GET:
    case WIRE_INTERNAL_AUTH_USER_LIST:
    case WIRE_INTERNAL_AUTH_ROLE_GET:
    case WIRE_INTERNAL_AUTH_ROLE_LIST: return true;
    case WIRE_INTERNAL_ALARM: return is_alarm_list(p->body);
    default: return false;
    }
}

bool core_request_is_write(struct core_request *r)
{
    switch (r->kind) {
    case CORE_RANGE:
    case CORE_TXN_READ:
    case CORE_BARRIER:
    case CORE_HASH:
    case CORE_HASH_KV:
    case CORE_VIEW:
    case CORE_CATCH_UP: return false;
    case CORE_PROPOSE: return !is_read_only(core_proposal_of(r));
    case CORE_DEFRAG:
    case CORE_CONF_CHANGE:
    case CORE_TRANSFER_LEADER:
    case CORE_RAISE_COMPAT_VERSION:
    case CORE_LEASE_RENEW:
    case CORE_INTERNAL:
    case CORE_FORWARDED: return true;
    }
    return true;
}

int core_standby_check(struct core_request *r)
{
    if (r->kind == CORE_RANGE || r->kind == CORE_TXN_READ) {
        const struct core_read *read = core_read_of(r);
        return read->is_serializable || read->caller == NULL ? 0 : ERR_RPC_STANDBY_READ;
    }
    uint32_t which = r->kind == CORE_PROPOSE ? core_proposal_of(r)->which : 0;
    bool is_maintenance = r->kind == CORE_DEFRAG || which == WIRE_INTERNAL_ALARM;
    return is_maintenance || which == WIRE_INTERNAL_STANDBY || !core_request_is_write(r)
               ? 0
               : ERR_RPC_STANDBY_WRITE;
}
