/* SPDX-License-Identifier: Apache-2.0 */
#include "schema/compat_pin.h"

#include <string.h>

#include "base/err.h"
#include "bolt/bolt.h"
#include "schema/schema.h"

#define MARKER_PREFIX "cairn-built-in-pin="

/* tools/release/image.py replaces "---" in the program's file with a version such as "3.5". The text must
 * occur exactly once there. It is volatile so that the compiler does not assume its value. */
static const volatile char marker[] = MARKER_PREFIX "---";

const struct compat_rules *compat_pin_find(const char *text)
{
    struct semver v;
    enum compat_version version;
    if (strlen(text) != strlen("3.5") || semver_parse(slice_cstr(text), &v) != 0 ||
        compat_from_semver(v, &version) != 0) {
        return NULL;
    }
    return compat_rules(version);
}

static const struct compat_rules *built_in_pin(void)
{
    char text[sizeof("3.5")];
    for (size_t i = 0; i < sizeof(text); i++) {
        text[i] = marker[sizeof(MARKER_PREFIX) - 1 + i];
    }
    const struct compat_rules *pin = compat_pin_find(text);
    ensure(pin != NULL || strcmp(text, "---") == 0);
    return pin;
}

const struct compat_rules *compat_pin_resolve(const char *text)
{
    return text == NULL || text[0] == '\0' ? built_in_pin() : compat_pin_find(text);
}

bool compat_pin_allows(const struct compat_rules *pin, struct semver version)
{
    return pin == NULL || semver_is_undecided(version) ||
           (pin->compat_version >= compat_lowest(version) &&
            pin->compat_version <= compat_highest(version));
}

static void append_mismatch(const struct compat_rules *pin, struct semver version,
                            const char *subject, struct buf *error)
{
    buf_printf(error, "the compatibility version is pinned to 3.%u, but %s has version %u.%u. ",
               pin->version.minor, subject, version.major, version.minor);
}

int compat_pin_check(const struct compat_rules *pin, struct semver version, const char *subject,
                     struct buf *error)
{
    if (compat_pin_allows(pin, version)) {
        return 0;
    }
    enum compat_version lowest = compat_lowest(version), highest = compat_highest(version);
    append_mismatch(pin, version, subject, error);
    if (pin->compat_version < lowest) {
        buf_printf(error,
                   "Use the image or --compatibility-version for 3.%u. To lower a running "
                   "cluster's version, run `etcdctl downgrade enable 3.%u` first",
                   (unsigned)lowest, (unsigned)lowest - 1);
    } else {
        buf_printf(error,
                   "An upgrade cannot skip a minor version. First run all members with the image "
                   "or --compatibility-version for 3.%u",
                   (unsigned)highest);
    }
    return ERR_VERSION;
}

int compat_pin_check_snapshot(const struct compat_rules *pin, struct semver version,
                              const char *subject, struct buf *error)
{
    if (compat_pin_allows(pin, version) || pin->compat_version > compat_highest(version) ||
        (pin->compat_version == COMPAT_3_5 && version.minor <= COMPAT_LATEST)) {
        return 0;
    }
    unsigned lowest = (unsigned)compat_lowest(version);
    append_mismatch(pin, version, subject, error);
    buf_printf(error,
               "Use the image or --compatibility-version for 3.%u on all members, or restore a "
               "snapshot that was saved before the upgrade to %u.%u",
               lowest, version.major, version.minor);
    return ERR_VERSION;
}

struct compat_db_version compat_db_version_read(struct env_disk *disk, const char *path)
{
    struct compat_db_version found = {0};
    struct bolt_tx *tx;
    struct schema_boot schema;
    if (bolt_open_readonly(disk, path, NULL, &tx) != 0) {
        return found;
    }
    if (schema_boot_load(tx, &schema) == 0) {
        bool uses_storage =
            semver_is_undecided(schema.cluster_version) && schema.has_storage_version;
        found.version = uses_storage ? schema.storage_version : schema.cluster_version;
        found.consistent_index = schema.consistent_index;
        found.is_readable = true;
    }
    schema_boot_deinit(&schema);
    bolt_close_readonly(tx);
    return found;
}
