/* SPDX-License-Identifier: Apache-2.0 */
#include "restore/coordinator_decide.h"

static enum coordinator_step decide_after_fence(const struct coordinator_facts *f)
{
    if (!f->is_resolved) {
        return COORDINATOR_RESOLVE;
    }
    if (!f->is_staged) {
        return COORDINATOR_STAGE;
    }
    return f->is_revision_recorded ? COORDINATOR_COMMIT : COORDINATOR_WAIT;
}

enum coordinator_step coordinator_decide(const struct coordinator_facts *f)
{
    if (!f->is_observed) {
        return COORDINATOR_OBSERVE;
    }
    if (f->has_competitor || f->is_excluded_serving || f->is_revision_too_low) {
        return COORDINATOR_REFUSE;
    }
    if (!f->is_verified) {
        return COORDINATOR_VERIFY;
    }
    if (!f->is_confirmed) {
        return COORDINATOR_ASK_START;
    }
    if (f->excludes_quorum) {
        return COORDINATOR_ASK_QUORUM;
    }
    if (f->lacks_newest_data) {
        return COORDINATOR_ASK_OLDER;
    }
    if (!f->is_marker_current) {
        return COORDINATOR_MARK;
    }
    return f->are_all_marked ? decide_after_fence(f) : COORDINATOR_WAIT;
}
