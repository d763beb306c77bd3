/* SPDX-License-Identifier: Apache-2.0
 *
 * The `pki` commands, and the helpers that pki_cmd.c and pki_rotate.c share. Not available as
 * etcdctl.
 *
 * Functions that can fail return 0, or an exit status with ctl.fail set. Paths live in the CLI's
 * arena.
 *
 * Thread: main. See docs/internals/pki.md.
 */
#ifndef CTL_MACHINE_PKI_CMD_H
#define CTL_MACHINE_PKI_CMD_H

#include "ctl/ctl.h"
#include "tls/pki.h"

#define CTL_PKI_MEMBER_DIR "member"
#define CTL_PKI_CLIENTS_DIR "clients"

/* The subcommands of `pki`. */
extern const struct cli_cmd ctl_pki_cmds[];

/* Returns --dir without trailing slashes. */
const char *ctl_pki_dir(struct ctl *c);
/* Reads the duration flag `name` in seconds. Fails unless it is at least 1 s. */
MUST_USE int ctl_pki_validity(struct ctl *c, const char *name, int64_t *out_s);
/* Writes `dir`/NAME.crt and NAME.key, and creates `dir` if it is missing. */
MUST_USE int ctl_pki_write_ca(struct ctl *c, const char *dir, enum pki_side side,
                              const struct pki_pair *ca);
/* Issues a certificate for the user root, valid for one year, and writes it to `dir`/admin.pem. */
MUST_USE int ctl_pki_write_admin(struct ctl *c, const char *dir, const struct pki_pair *ca);
/* Returns `prefix` followed by a hyphen and 8 random hexadecimal digits. */
const char *ctl_pki_unique_path(struct ctl *c, const char *prefix);
/* Creates the directory `path` atomically: fill(c, temporary directory, arg) writes the contents
 * and returns an exit status. Fails if `path` exists. */
MUST_USE int ctl_pki_create_dir(struct ctl *c, const char *path,
                                int (*fill)(struct ctl *c, const char *dir, void *arg), void *arg);
/* Runs `pki rotate-ca`. */
int ctl_run_pki_rotate_ca(struct cli_ctx *ctx);

struct ctl_pki_file {
    const char *name;
    struct slice content;
    uint32_t mode;
};

/* Creates all files in `dir`, or none. Creates a missing `dir` with `dir_mode`. */
MUST_USE int ctl_pki_files_create(struct ctl *c, const char *dir, uint32_t dir_mode,
                                  const struct ctl_pki_file *files, size_t count);
/* Runs `pki export`. */
int ctl_run_pki_export(struct cli_ctx *ctx);

#endif
