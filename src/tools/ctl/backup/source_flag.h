/* SPDX-License-Identifier: Apache-2.0
 *
 * --source: reads a snapshot, a stopped member or a backup instead of the cluster.
 *
 * Functions return 0, or an exit status with ctl.fail set. They open a zeroed struct source, which the
 * caller closes in any case. Thread: main.
 */
#ifndef CTL_BACKUP_SOURCE_FLAG_H
#define CTL_BACKUP_SOURCE_FLAG_H

#include "ctl/backup/recovery_point.h"
#include "ctl/ctl.h"

#define CTL_SOURCE_HELP                                                                            \
    "read this snapshot file (also gzip or zstd), stopped member's directory or backup URL"

/* --source, and the flags that a backup URL needs. */
extern const struct cli_flag ctl_source_flags[];

/* Returns true if --source names a file or a directory. */
bool ctl_source_is_local(struct ctl *c);
/* Opens --source, describes it on stderr, and selects the output format. It uses no connection setting.
 * Without the flag, s->reader stays NULL. */
MUST_USE int ctl_source_open(struct ctl *c, struct source *s);
/* Returns "snapshot.db: revision 7, 3 keys, checksum verified", in the CLI's arena. */
const char *ctl_source_describe(struct ctl *c, const struct source *s);
/* Opens a local --source for `undelete`: at --to, or else before the deletion of `deleted` if its
 * history has that, or else at its end. */
MUST_USE int ctl_source_open_before(struct ctl *c, struct source *s,
                                    struct backup_key_query deleted);

#endif
