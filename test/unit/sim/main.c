/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the unit tests of the simulated world and of the reference models.
 */
#include "test/unit/sim/tests.h"

int main(void)
{
    int failed = sim_disk_tests() + sim_world_tests() + sim_net_tests() + sim_model_tests() +
                 sim_auth_model_tests();
    return failed == 0 ? 0 : 1;
}
