/* SPDX-License-Identifier: Apache-2.0
 *
 * Authenticates readers against the applied state.
 */
#include "state_machine/internal.h"

int state_machine_identify(struct state_machine *m, const struct auth_credentials *caller,
                           struct auth_info *identity, uint64_t *out_revision)
{
    int err = auth_identify(m->generation->auth, caller, m->now_ms, identity);
    if (err == 0) {
        *out_revision = identity->revision;
    }
    return err;
}

bool state_machine_is_auth_stale(const struct state_machine *m, uint64_t revision)
{
    return revision != 0 && revision != auth_revision(m->generation->auth);
}
