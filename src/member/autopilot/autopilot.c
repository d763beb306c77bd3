/* SPDX-License-Identifier: Apache-2.0 */
#include "autopilot/autopilot.h"

#include "autopilot/internal.h"

struct autopilot *autopilot_create(const struct autopilot_options *options)
{
    struct autopilot *a = mem_zalloc(sizeof(*a));
    a->options = *options;
    a->env = driver_env(options->driver);
    a->core = driver_core(options->driver);
    autopilot_admission_init(a);
    return a;
}

void autopilot_stop(struct autopilot *a)
{
    if (!a->is_stopped) {
        a->is_stopped = true;
        autopilot_admission_stop(a);
        autopilot_promotion_stop(a);
    }
}

void autopilot_destroy(struct autopilot *a)
{
    if (a != NULL) {
        autopilot_admission_deinit(a);
        autopilot_promotion_deinit(a);
        mem_free(a);
    }
}

const struct member *autopilot_leader(const struct autopilot *a)
{
    struct core_status st;
    core_status(a->core, &st);
    const struct member *m = membership_find(core_members(a->core), st.leader);
    return m != NULL && m->peer_urls.count > 0 ? m : NULL;
}
