/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the defaults of client commands from the environment file of cairn.service. Commands that
 * change the member get its settings from systemd instead (ctl/service.h).
 *
 * Thread: any. Source: EnvironmentFile= in systemd.exec(5), without escapes.
 */
#ifndef CTL_SETTINGS_H
#define CTL_SETTINGS_H

#include "base/buf.h"

#define MEMBER_SETTINGS_FILE "/etc/default/cairn"

enum { MEMBER_SETTINGS_BYTES_MAX = 1 << 20 };

/* Joins the lines that end with a backslash. Call it before member_settings_find. */
void member_settings_unfold(struct buf *text);
/* Returns the value of the last assignment to `variable` in `text`, without its quotes, as a slice
 * of `text`. It is empty if there is none. */
struct slice member_settings_find(struct slice text, const char *variable);

#endif
