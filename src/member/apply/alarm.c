/* SPDX-License-Identifier: Apache-2.0
 *
 * The replicated alarm table (client-api 2.5.1).
 *
 * A member clears its own NOSPACE alarm when it has space again. Operators set the same alarm
 * manually to stop all writes, and that one must stay. Each row therefore records its origin
 * (schema_alarm.is_by_quota). The effect of alarms on requests is the same as in etcd, and the same
 * on every member.
 */
#include "apply/internal.h"

enum { ALARM_GET = 0, ALARM_ACTIVATE = 1, ALARM_DEACTIVATE = 2 };
enum { FIELD_ALARMS = 2, FIELD_BY_QUOTA = 2001 };

size_t apply_alarm_count(const struct apply *a)
{
    return a->alarm_count;
}

struct schema_alarm apply_alarm_at(const struct apply *a, size_t i)
{
    ensure(i < a->alarm_count);
    return a->alarms[i];
}

bool apply_has_alarm(const struct apply *a, int32_t type)
{
    for (size_t i = 0; i < a->alarm_count; i++) {
        if (a->alarms[i].type == type) {
            return true;
        }
    }
    return false;
}

bool apply_has_changed_alarms(const struct apply *a)
{
    return a->has_changed_alarms;
}

static size_t alarm_find(const struct apply *a, struct schema_alarm alarm)
{
    size_t i = 0;
    while (i < a->alarm_count &&
           (a->alarms[i].member_id != alarm.member_id || a->alarms[i].type != alarm.type)) {
        i++;
    }
    return i;
}

static void append_row(struct buf *body, struct schema_alarm alarm)
{
    if (body == NULL) {
        return;
    }
    struct buf row = BUF_INIT;
    schema_alarm_encode(&row, alarm); /* a stored row is an encoded AlarmMember */
    wire_append_message(body, FIELD_ALARMS, buf_slice(&row));
    buf_deinit(&row);
}

void apply_alarm_load(struct apply *a, struct schema_alarm alarm)
{
    if (alarm_find(a, alarm) < a->alarm_count) {
        return;
    }
    a->alarms = mem_realloc(a->alarms, (a->alarm_count + 1) * sizeof(*a->alarms));
    a->alarms[a->alarm_count++] = alarm;
}

static void activate(struct apply *a, struct schema_alarm alarm, struct buf *body)
{
    if (alarm.type == SCHEMA_ALARM_NONE) {
        return;
    }
    size_t i = alarm_find(a, alarm);
    if (i < a->alarm_count && a->alarms[i].is_by_quota && !alarm.is_by_quota) {
        schema_put_alarm(a->o.backend, alarm); /* it becomes a manual alarm */
        a->alarms[i].is_by_quota = false;
    } else if (i == a->alarm_count) {
        schema_put_alarm(a->o.backend, alarm);
        apply_alarm_load(a, alarm);
    }
    append_row(body, alarm);
}

static void deactivate(struct apply *a, struct schema_alarm alarm, struct buf *body,
                       struct apply_result *out)
{
    size_t i = alarm_find(a, alarm);
    if (i == a->alarm_count) {
        return;
    }
    /* An etcd member would remove a manual alarm here too, so every member must. */
    out->cleared_manual_alarm =
        alarm.member_id == a->o.member_id && alarm.is_by_quota && !a->alarms[i].is_by_quota;
    ensure(a->alarm_count > 0);
    schema_delete_alarm(a->o.backend, alarm);
    for (a->alarm_count--; i < a->alarm_count; i++) {
        a->alarms[i] = a->alarms[i + 1];
    }
    append_row(body, alarm);
}

void apply_encode_manual_alarm(struct buf *body, struct schema_alarm alarm, bool is_active)
{
    wire_append_u64(body, 1, is_active ? ALARM_ACTIVATE : ALARM_DEACTIVATE);
    wire_append_u64(body, 2, alarm.member_id);
    wire_append_u64(body, 3, (uint64_t)alarm.type);
}

void apply_encode_quota_alarm(struct buf *body, uint64_t member_id, bool is_active)
{
    apply_encode_manual_alarm(
        body, (struct schema_alarm){.member_id = member_id, .type = SCHEMA_ALARM_NOSPACE},
        is_active);
    wire_append_u64(body, FIELD_BY_QUOTA, 1);
}

int apply_alarm_request(struct apply *a, struct buf *body, struct apply_result *out)
{
    int64_t action = 0;
    struct schema_alarm alarm = {0};
    struct wire_scan s;
    ensure(a->req.which == WIRE_INTERNAL_ALARM);
    for (wire_scan_init(&s, a->req.body); wire_scan_next(&s);) {
        if (s.type != WIRE_VARINT) {
            continue;
        }
        if (s.field == 1) {
            action = (int32_t)s.number;
        } else if (s.field == 2) {
            alarm.member_id = s.number;
        } else if (s.field == 3) {
            alarm.type = (int32_t)s.number;
        } else if (s.field == FIELD_BY_QUOTA) {
            alarm.is_by_quota = s.number != 0;
        }
    }
    if (s.err != 0) {
        return s.err;
    }
    a->has_changed_alarms = a->has_changed_alarms || action != ALARM_GET;
    if (action == ALARM_ACTIVATE) {
        activate(a, alarm, body);
    } else if (action == ALARM_DEACTIVATE) {
        deactivate(a, alarm, body, out);
    } else if (action == ALARM_GET) {
        for (size_t i = 0; i < a->alarm_count; i++) {
            if (alarm.type == SCHEMA_ALARM_NONE || alarm.type == a->alarms[i].type) {
                append_row(body, a->alarms[i]);
            }
        }
    }
    return 0;
}
