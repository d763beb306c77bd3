/* SPDX-License-Identifier: Apache-2.0
 *
 * config/sources: where the server's values come from: the environment or a file.
 *
 * Thread      main, at start. Failure -1 goes on; else the exit status, and *error has the text for
 *             "failed to verify flags" unless it is empty: then everything has been said.
 * See         cli.md 1.2, 1.3.
 */
#ifndef CONFIG_SOURCES_H
#define CONFIG_SOURCES_H

#include "env/env.h"
#include "config/flags.h"

/* --config-file, or ETCD_CONFIG_FILE; NULL for none. */
const char *config_file_path(const struct flags *f);
MUST_USE int config_load_environment(struct flags *f, struct buf *error);
/* Applies the variables of Cairn's own settings after config_load_file(). CAIRN_<NAME> overrides
 * the file. The alias ETCD_<NAME> does not, because 0.2.0 ignored it next to a file. */
MUST_USE int config_load_extension_variables(struct flags *f, struct buf *error);
/* Logs a warning for each of Cairn's own flags that a configuration file is about to discard. */
void config_warn_discarded_flags(const struct flags *f);
MUST_USE int config_load_file(struct flags *f, struct env_disk *disk, const char *path,
                              struct buf *error);

#endif
