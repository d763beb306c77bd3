/* SPDX-License-Identifier: Apache-2.0
 *
 * The systemd service of this machine's member, for `install`, `restore`, `rejoin` and `pki export`.
 *
 * Functions return 0, or an exit status with ctl.fail set. Thread: main.
 */
#ifndef CTL_SERVICE_H
#define CTL_SERVICE_H

#include "config/config.h"
#include "ctl/ctl.h"

#define SERVICE_STATE_DIR "/var/lib/cairn"
#define SERVICE_DROP_IN_DIR "/etc/systemd/system/cairn.service.d"

/* Returns true if the effective user is root. */
bool ctl_is_root(void);
/* Runs `command`, whose words are separated by single spaces, and waits for it. */
MUST_USE int ctl_command_run(struct ctl *c, const char *command);
/* Appends a unit or settings file. A missing file is empty. */
MUST_USE int ctl_service_file_read(struct ctl *c, const char *path, struct buf *out);
/* Reads cairn.service into the empty `out`. Fails if it is not installed. */
MUST_USE int ctl_service_unit_read(struct ctl *c, struct buf *out);
/* Replaces this process's ETCD_* and CAIRN_* variables with the environment of cairn.service.
 * Source: Environment= and EnvironmentFile= in systemd.exec(5), without escapes. */
MUST_USE int ctl_service_environment_adopt(struct ctl *c);
/* Builds the member's configuration from this process's environment, as the server does. `f` is
 * initialized. The caller frees it and *out, also after a failure. */
MUST_USE int ctl_service_config_build(struct ctl *c, struct flags *f, struct config *out);

#endif
