/* SPDX-License-Identifier: Apache-2.0
 *
 * main/backup_verify_main: `cairn backup-check LIFE FILE`: what a member begins beside itself to check its
 * backup; people take `cairnutl backup check`.
 */
#ifndef MAIN_BACKUP_VERIFY_MAIN_H
#define MAIN_BACKUP_VERIFY_MAIN_H

#include <stdbool.h>

bool backup_verify_is_requested(int argc, char **argv);
/* Returns an enum server_verify_exit (server/server.h). */
int backup_verify_main(int argc, char **argv);

#endif
