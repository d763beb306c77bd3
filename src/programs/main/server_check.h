/* SPDX-License-Identifier: Apache-2.0
 *
 * main/server_check: `cairn backup-check LIFE FILE`: what a member begins beside itself to check its
 * backup; people take `cairnutl backup check`.
 */
#ifndef MAIN_SERVER_CHECK_H
#define MAIN_SERVER_CHECK_H

#include <stdbool.h>

bool server_check_is_asked(int argc, char **argv);
/* Returns an enum server_check_exit (server/server.h). */
int server_check_main(int argc, char **argv);

#endif
