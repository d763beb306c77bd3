/* SPDX-License-Identifier: Apache-2.0
 *
 * Test groups of the sim unit test program. Each returns its number of failures.
 */
#ifndef TEST_UNIT_SIM_TESTS_H
#define TEST_UNIT_SIM_TESTS_H

int sim_disk_tests(void);
int sim_world_tests(void);
int sim_net_tests(void);
int sim_model_tests(void);
int sim_auth_model_tests(void);

#endif
