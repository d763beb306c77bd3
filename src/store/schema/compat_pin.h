/* SPDX-License-Identifier: Apache-2.0
 *
 * The pinned compatibility version (--compatibility-version), and the data that it can run on.
 *
 * A pin is the rules of one version, or NULL for none. A pinned member behaves like an etcd binary
 * of that minor version: it runs in a cluster of the same version, or of the previous one during a
 * rolling upgrade or downgrade.
 *
 * Thread: any. See architecture.md, Compatibility version; test/e2e/members/compat_pin_test.py.
 */
#ifndef SCHEMA_COMPAT_PIN_H
#define SCHEMA_COMPAT_PIN_H

#include "env/env.h"
#include "schema/compat_version.h"

/* Returns the pin for exactly "3.5", "3.6" or "3.7", and NULL for any other text. */
const struct compat_rules *compat_pin_find(const char *text);

/* Returns the pin for the value of a setting. If `text` is NULL or empty, returns the built-in pin:
 * the version that tools/release/image.py wrote into this program, or NULL in an ordinary build. Any other
 * text gives the result of compat_pin_find. */
const struct compat_rules *compat_pin_resolve(const char *text);

/* Returns true if a member with `pin` may run on data of cluster version `version`. No pin and an
 * undecided version always pass. */
bool compat_pin_allows(const struct compat_rules *pin, struct semver version);

/* Checks compat_pin_allows. `subject` names the data in the message, as in "the cluster".
 *
 * Returns 0, or ERR_VERSION with the reason and the next step appended to `error`. */
MUST_USE int compat_pin_check(const struct compat_rules *pin, struct semver version,
                              const char *subject, struct buf *error);

/* Like compat_pin_check, for a snapshot that starts a new cluster. That cluster has no members of
 * the snapshot's version, so its leader may set the pin as its version. As with etcd, every older
 * snapshot passes, and a newer one passes only with the pin 3.5. */
MUST_USE int compat_pin_check_snapshot(const struct compat_rules *pin, struct semver version,
                                       const char *subject, struct buf *error);

/* The version of a database file, and the last Raft entry that the file contains. */
struct compat_db_version {
    struct semver version;
    uint64_t consistent_index;
    bool is_readable;
};

/* Reads the cluster version of the database or snapshot file `path`. The storage version counts
 * only if the cluster version is undecided, because etcd 3.5 never updates the storage version that
 * it inherits from a newer snapshot.
 *
 * Returns zeros if the file is missing or unreadable; the caller reports that when it uses the
 * file. Only reads. Blocks on the disk. */
struct compat_db_version compat_db_version_read(struct env_disk *disk, const char *path);

#endif
