/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the defaults of client commands from the environment file of cairn.service. Commands that
 * change the member get its settings from systemd instead (ctl/service.h).
 *
 * Thread: any. Source: EnvironmentFile= in systemd.exec(5), without escapes.
 */
#ifndef UTL_SETTINGS_H
#define UTL_SETTINGS_H

#include "env/env.h"

#define MEMBER_SETTINGS_FILE "/etc/default/cairn"
#define MEMBER_DEFAULT_DATA_DIR "/var/lib/cairn/default" /* as in the unit */

enum { MEMBER_SETTINGS_BYTES_MAX = 1 << 20 };

/* Reads a file into the empty `text`, and joins the lines that end with a backslash. An unreadable
 * file counts as empty. The caller wipes `text`, which can have secrets. */
void member_settings_read(struct env_disk *disk, const char *path, struct buf *text);
/* Returns the value of the last assignment to `variable` in `text`, without its quotes, as a slice
 * of `text`. It is empty if there is none. */
struct slice member_settings_find(struct slice text, const char *variable);

#endif
