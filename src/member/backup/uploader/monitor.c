/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/uploader/monitor.h"

#include "base/bytes.h"
#include "base/err.h"

enum { TICK_MS = 250, PROBE_REFRESH_MS = 1000 };

static void schedule(struct backup_monitor *m, uint64_t ms)
{
    m->probe.env->exec->ops->timer_start(m->probe.env->exec, &m->timer, ms);
}

static void on_timer(struct env_timer *t)
{
    struct backup_monitor *m = container_of(t, struct backup_monitor, timer);
    backup_probe_step(&m->probe);
    backup_observer_step(&m->observer);
    backup_presence_check_step(&m->presence_check);
    schedule(m, TICK_MS);
}

void backup_monitor_start(struct backup_monitor *m)
{
    ensure(!m->timer.is_active);
    m->timer.fire = on_timer;
    m->observer.since_ms = env_mono_ms(m->probe.env);
    schedule(m, 0);
}

void backup_monitor_refresh(struct backup_monitor *m, bool is_full)
{
    backup_observer_refresh(&m->observer, is_full);
    if (is_full && m->timer.is_active) {
        if (env_mono_ms(m->probe.env) - m->probe.result_ms >= PROBE_REFRESH_MS) {
            m->probe.due_ms = 0;
        }
        m->presence_check.is_requested = m->presence_check.wants_results = true;
        schedule(m, 0);
    }
}

void backup_monitor_report(const struct backup_monitor *m, struct backup_report *r)
{
    uint64_t now_ms = env_mono_ms(m->probe.env);
    r->observed = backup_observer_result(&m->observer);
    r->access_age_ms = u64_max(m->probe.has_result ? now_ms - m->probe.result_ms : UINT64_MAX,
                               backup_observer_age_ms(&m->observer));
    r->results_age_ms = r->state.has_point ? now_ms - m->presence_check.results_ms : 0;
}

void backup_monitor_stop(struct backup_monitor *m)
{
    m->probe.env->exec->ops->timer_stop(m->probe.env->exec, &m->timer);
    backup_probe_stop(&m->probe);
    backup_observer_cancel(&m->observer);
    backup_presence_check_stop(&m->presence_check);
}
