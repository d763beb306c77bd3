/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/compat_mode.h"

#include <string.h>

bool compat_mode_is_etcd(int argc, char *const *argv)
{
    if (argc < 1) {
        return false;
    }
    const char *slash = strrchr(argv[0], '/');
    return strncmp(slash == NULL ? argv[0] : slash + 1, "etcd", 4) == 0;
}
