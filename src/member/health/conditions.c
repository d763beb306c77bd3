/* SPDX-License-Identifier: Apache-2.0 */
#include "health/conditions.h"

#include <math.h>
#include <stdarg.h>
#include <stdio.h>

const struct condition conditions[CONDITION_COUNT] = {
#define CONDITION(id, ...) [CONDITION_##id] = {__VA_ARGS__},
#include "health/conditions.def"
#undef CONDITION
};

void condition_raise_if(struct condition_set *set, enum condition_id id, bool is_active)
{
    ensure(id < CONDITION_COUNT);
    set->is_active[id] = set->is_active[id] || is_active;
}

void condition_raise(struct condition_set *set, enum condition_id id, const char *format, ...)
{
    ensure(id < CONDITION_COUNT);
    if (set->is_active[id]) {
        return;
    }
    set->is_active[id] = true;
    va_list args;
    va_start(args, format);
    (void)vsnprintf(set->detail[id], sizeof(set->detail[id]), format, args);
    va_end(args);
}

void condition_text(const struct condition_set *set, enum condition_id id, struct buf *out)
{
    const char *detail = set->detail[id];
    buf_printf(out, "cairn: %s%s%s", conditions[id].summary, detail[0] != '\0' ? ": " : "", detail);
}

const char *condition_severity_name(enum condition_severity severity)
{
    static const char *const names[] = {"note", "warning", "critical"};
    ensure(severity <= CONDITION_CRITICAL);
    return names[severity];
}

void condition_duration_text(struct buf *out, double s)
{
    static const struct {
        double s;
        const char *unit;
    } units[] = {{86400, "days"}, {3600, "hours"}, {60, "minutes"}, {1, "s"}, {0, "ms"}};
    size_t i = 0;
    while (i + 1 < ARRAY_LEN(units) && fabs(s) < 2 * units[i].s) {
        i++;
    }
    i = fabs(s) >= 1 && i + 1 == ARRAY_LEN(units) ? i - 1 : i; /* 1.5 s, not 1500 ms */
    double value = i + 1 == ARRAY_LEN(units) ? s * 1000 : s / units[i].s;
    buf_printf(out, "%.*f %s", i == 3 && fabs(value) < 10 ? 1 : 0, value, units[i].unit);
}

void condition_expiry_text(struct buf *out, double left_s)
{
    buf_append_cstr(out, left_s < 0 ? "expired " : "expires in ");
    condition_duration_text(out, fabs(left_s));
    buf_append_cstr(out, left_s < 0 ? " ago" : "");
}
