/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the settings of cairn.service, which are a systemd environment file.
 *
 * Thread: any. Source: EnvironmentFile= in systemd.exec(5), without continuation lines and escapes.
 */
#ifndef UTL_SETTINGS_H
#define UTL_SETTINGS_H

#include "base/buf.h"

#define MEMBER_SETTINGS_FILE "/etc/default/cairn"

enum { MEMBER_SETTINGS_BYTES_MAX = 1 << 20 };

/* Consumes *text up to its next assignment, whose parts borrow from it. Returns false at the end. */
bool member_settings_next(struct slice *text, struct slice *out_name, struct slice *out_value);
/* Returns a value without its quotes. */
struct slice member_settings_unquote(struct slice value);
/* Returns the value of the last assignment to `variable` in `text`, without its quotes, as a slice
 * of `text`. It is empty if there is none. */
struct slice member_settings_find(struct slice text, const char *variable);

#endif
