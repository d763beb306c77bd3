/* SPDX-License-Identifier: Apache-2.0
 *
 * Loads flag values from the environment or from a configuration file.
 *
 * The load functions return -1 if startup should continue, and otherwise the exit status. `error`
 * must be empty on entry. After a failure it holds the message for "failed to verify flags", or is
 * empty if the error has already been reported.
 *
 * Thread: main, at startup. See cli.md 1.2, 1.3.
 */
#ifndef CONFIG_SOURCES_H
#define CONFIG_SOURCES_H

#include "env/env.h"
#include "config/flags.h"

/* Returns the value of --config-file or ETCD_CONFIG_FILE, or NULL if there is none. */
const char *config_file_path(const struct flags *f);
/* Applies the ETCD_* and CAIRN_* variables, when there is no file. A variable whose flag is on the
 * command line is fatal. */
MUST_USE int config_load_environment(struct flags *f, struct buf *error);
/* Applies the variables of Cairn's own settings after config_load_file. CAIRN_<NAME> overrides the
 * file. The alias ETCD_<NAME> does not, because 0.2.0 ignored it when a file was used. */
MUST_USE int config_load_extension_variables(struct flags *f, struct buf *error);
/* Logs a warning for each of Cairn's own flags that a configuration file is about to discard.
 * Fails for --compatibility-version, because running without the pin can raise the cluster. */
MUST_USE int config_check_discarded_flags(const struct flags *f, struct buf *error);
/* Reads the file, at most 1 MiB, and applies it with flags_apply_file. */
MUST_USE int config_load_file(struct flags *f, struct env_disk *disk, const char *path,
                              struct buf *error);

#endif
