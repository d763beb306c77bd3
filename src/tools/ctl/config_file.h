/* SPDX-License-Identifier: Apache-2.0
 *
 * Decodes cairnctl's configuration file: the endpoints and credentials of one cluster, in YAML.
 * config_apply.c finds the file and combines it with the flags.
 *
 * Thread: any.
 * See docs/how-to/configure-cairnctl.md; test/fuzz/ctl_config_fuzz.c.
 */
#ifndef CTL_CONFIG_FILE_H
#define CTL_CONFIG_FILE_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/err.h"

#define CTL_CONFIG_SYSTEM_FILE "/etc/cairn/cairnctl.yaml"

enum { CTL_CONFIG_BYTES_MAX = 64 << 10 };

/* Each string is NULL if its key is absent, and otherwise not empty. */
struct ctl_config {
    struct slice *endpoints; /* at least one, and at most CLI_STRINGS_MAX */
    size_t endpoint_count;
    const char *cacert; /* a path, like `cert` and `key`, which are both present or both absent */
    const char *cert;
    const char *key;
    const char *backup_auth_key_file; /* a path */
    const char *user;
    const char *password; /* only with `user` */
    const char *token;    /* never with `user` */
};

/* Decodes `text`, the contents of the file at `path`. Relative paths in it are resolved against the
 * directory of `path`. The results are allocated in `a`.
 *
 * Returns ERR_NOMEM, or ERR_INVALID with the reason appended to `error`. Unknown and repeated keys,
 * empty values and a second YAML document are errors. */
MUST_USE int ctl_config_parse(struct arena *a, const char *path, struct slice text,
                              struct ctl_config *out, struct buf *error);

#endif
