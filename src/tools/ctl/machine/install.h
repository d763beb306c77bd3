/* SPDX-License-Identifier: Apache-2.0
 *
 * `install`: makes this machine a member with --join and the built-in PKI, under systemd. Not
 * available as etcdctl.
 *
 * install_plan.c validates everything and changes nothing. install.c then only adds what is missing,
 * so an interrupted run can be repeated.
 *
 * Functions return 0, or an exit status with ctl.fail set. Strings live in the CLI's arena.
 * Thread: main. See docs/get-started/tls-cluster.md; test/e2e/commands/install_test.py.
 */
#ifndef CTL_MACHINE_INSTALL_H
#define CTL_MACHINE_INSTALL_H

#include "ctl/service.h"
#include "membership/join_list.h"
#include "tls/pki.h"

#define INSTALL_PKI_DIR "/etc/cairn/pki"

enum { INSTALL_FILES_MAX = 8 };

/* A file to write. It does not exist yet, unless it is the settings file. */
struct install_file {
    const char *path;
    struct buf content;
    uint32_t mode;
};

struct install_plan {
    struct ctl *c;
    struct join_list list;
    const struct join_entry *self;
    const char *source_dir;   /* --pki */
    const char *member_dir;   /* its part for members */
    struct pki_ca *client_ca; /* from member_dir */
    struct service_unit unit; /* before the installation */
    struct buf additions;     /* lines that it lacks */
    const char *repository;   /* a directory to create; NULL: none */
    bool has_data;
    bool has_backup;
    struct install_file files[INSTALL_FILES_MAX];
    size_t file_count;
};

/* Validates the flags and the state of this machine, and fills the plan, which is zeroed except for
 * `c`. Call install_plan_deinit also after a failure. */
MUST_USE int install_plan_build(struct install_plan *p);
/* Frees the plan and wipes its keys. */
void install_plan_deinit(struct install_plan *p);
/* Returns the value of a variable in the settings that existed before, or "". */
const char *install_plan_setting(const struct install_plan *p, const char *variable);

/* The flags of `install`. */
extern const struct cli_flag ctl_install_flags[];
/* Runs `install`. */
int ctl_run_install(struct cli_ctx *ctx);

#endif
