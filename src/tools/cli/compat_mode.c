/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/compat_mode.h"

#include <string.h>

#include "base/err.h"
#include "base/version.h"
#include "schema/compat_pin.h"

bool compat_mode_is_etcd(int argc, char *const *argv)
{
    if (argc < 1) {
        return false;
    }
    const char *slash = strrchr(argv[0], '/');
    return strncmp(slash == NULL ? argv[0] : slash + 1, "etcd", 4) == 0;
}

int compat_mode_pin(const char *(*lookup)(const char *name), const struct compat_rules **out,
                    struct buf *error)
{
    const char *name = "CAIRN_COMPATIBILITY_VERSION";
    const char *text = lookup(name);
    const struct compat_rules *pin =
        text == NULL ? compat_pin_resolve(NULL) : compat_pin_find(text);
    if (text != NULL && pin == NULL) {
        buf_printf(error, "invalid value \"%s\" for %s; it must be one of 3.5|3.6|3.7", text, name);
        return ERR_INVALID;
    }
    *out = pin;
    return 0;
}

int compat_mode_version(const char *program, bool is_etcd, const char *(*lookup)(const char *name),
                        struct buf *out, struct buf *error)
{
    const struct compat_rules *pin;
    int err = compat_mode_pin(lookup, &pin, error);
    if (err != 0) {
        return err;
    }
    const struct compat_rules *rules = pin != NULL ? pin : compat_rules(COMPAT_LATEST);
    buf_printf(out, "%s version: %s\nAPI version: %u.%u\n", program,
               is_etcd ? rules->server_version : VERSION_CAIRN, rules->version.major,
               rules->version.minor);
    return 0;
}
