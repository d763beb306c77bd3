/* SPDX-License-Identifier: Apache-2.0
 *
 * Removes secrets from settings before they are logged or served. Every output of the command line,
 * the environment or a setting's value goes through this file.
 *
 * A value is hidden entirely if its row in flags.def is marked SECRET, or if its name is unknown
 * and looks like that of a secret. In any other value, credentials inside a URL or in
 * "user:password@host" are hidden, up to the last @ of the value. So is the part of
 * --discovery-user after a colon, and any URL query parameter whose name looks like that of a
 * secret.
 *
 * Thread: any. See test/e2e/security/secrets_test.py.
 */
#ifndef CONFIG_REDACT_H
#define CONFIG_REDACT_H

#include "base/buf.h"
#include "base/strv.h"

/* Appends `value` to `out`, without secrets. `name` is a flag without dashes, or an environment
 * variable. */
void redact_setting(const char *name, const char *value, struct buf *out);

/* Appends `text` to `out`, without the credentials of any URL in it. */
void redact_urls(const char *text, struct buf *out);

/* Adds the `count` arguments of a command line to `out`, without secrets. The caller frees
 * `out`. */
void redact_arguments(char *const *argv, size_t count, struct strv *out);

/* Like os_command_line, without secrets. */
void redact_command_line(struct buf *out);

#endif
