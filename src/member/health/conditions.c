/* SPDX-License-Identifier: Apache-2.0 */
#include "health/conditions.h"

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
