/* SPDX-License-Identifier: Apache-2.0 */
#include "core/v2_data.h"

#include "base/log.h"
#include "core/internal.h"

enum { WARN_INTERVAL_MS = 60000 };

bool v2_check_stop(struct core *c, raft_index index)
{
    if (c->config.discards_v2_data) {
        if (c->v2_warned_ms == 0 || c->now_ms >= c->v2_warned_ms + WARN_INTERVAL_MS) {
            c->v2_warned_ms = c->now_ms;
            log_warn("the cluster holds data of the v2 API, which this member discards",
                     LOG_U64("index", index));
        }
        return false;
    }
    log_error(V2_DETECTED, LOG_U64("index", index), LOG_STR("next", V2_ADVICE));
    core_fail(c, ERR_UNSUPPORTED, "the cluster holds data of the v2 API");
    return true;
}
