/* SPDX-License-Identifier: Apache-2.0
 *
 * The systemd service of this machine's member, for `install`, `restore`, `rejoin` and `pki export`.
 *
 * systemd evaluates the unit, its drop-ins and its environment files; nothing here parses them. The
 * environment of the running process is not used, because the service's user controls it.
 *
 * Functions return 0, or an exit status with ctl.fail set. Thread: main.
 */
#ifndef CTL_SERVICE_H
#define CTL_SERVICE_H

#include "config/config.h"
#include "ctl/ctl.h"
#include "os/os.h"

#define SERVICE_NAME "cairn.service"
#define SERVICE_STATE_DIR "/var/lib/cairn"
#define SERVICE_DROP_IN_DIR "/etc/systemd/system/cairn.service.d"

/* Returns true if the effective user is root. */
bool ctl_is_root(void);
/* Runs `command`, whose words are separated by single spaces, and waits for it. */
MUST_USE int ctl_command_run(struct ctl *c, const char *command);
/* Runs a program and appends its output, or the reason of a failure. Returns true if it has succeeded. */
bool ctl_program_run(const struct strv *words, struct buf *output);
/* Fails unless `path`, which `reader` reads, is absolute and only root can change it. */
MUST_USE int ctl_require_root_only(struct ctl *c, const char *reader, const char *path);
/* Returns the variable of a flag such as "data-dir" or "--data-dir=x", which keeps its spelling. */
const char *ctl_variable_of_flag(struct ctl *c, const char *word);
/* Appends NAME=VALUE for each flag of a command line, whether or not Cairn has that flag. */
void ctl_variables_of_any_flags(struct ctl *c, const struct strv *words, struct strv *out);
/* Appends a unit or settings file. A missing file is empty. */
MUST_USE int ctl_service_file_read(struct ctl *c, const char *path, struct buf *out);
/* Gets the owner of a member's directory, as os_path_owner does, and explains a refused link. */
MUST_USE int ctl_directory_owner(struct ctl *c, const char *path, struct os_owner *out);

/* A unit as it would start now. */
struct service_unit {
    const char *name;
    bool accepts_any_flags; /* ctl_service_load does not validate ExecStart */
    struct strv properties; /* as NAME=VALUE, from `systemctl show` */
    struct strv
        variables; /* as NAME=VALUE, including the flags of ExecStart; the last one counts */
};

/* Reads the properties into the zeroed `u`. Returns false without systemd or without the unit. */
bool ctl_service_find(const char *name, struct service_unit *u);
/* Reads the variables, after ctl_service_find. Fails if that has found no unit. Needs root. */
MUST_USE int ctl_service_load(struct ctl *c, struct service_unit *u);
/* Frees `u`, which may be zeroed. */
void ctl_service_deinit(struct service_unit *u);
/* Returns the last value of `name` in a list of NAME=VALUE, or "". */
const char *ctl_service_value(const struct strv *assignments, const char *name);
/* Appends only the variables that the unit's environment files set. */
MUST_USE int ctl_service_file_variables(struct ctl *c, const struct service_unit *u,
                                        struct strv *out);
/* Removes this process's variables whose names start with `prefix`. */
void ctl_variables_remove(const char *prefix);
/* Replaces this process's ETCD_* and CAIRN_* variables with the variables of the unit. */
void ctl_service_environment_adopt(struct ctl *c, const struct service_unit *u);
/* Builds the member's configuration from this process's environment, as the server does. `f` is
 * initialized. The caller frees it and *out, also after a failure. */
MUST_USE int ctl_service_config_build(struct ctl *c, struct flags *f, struct config *out);

#endif
