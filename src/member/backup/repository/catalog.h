/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the timelines of a repository asynchronously, with their origins and their first and last
 * revisions. A timeline is one history of one cluster. Its origin records its identity and its
 * parent (backup/repository/timeline_origin.h).
 *
 * More than BACKUP_CATALOG_MAX timelines fail with ERR_LIMIT.
 * Thread: main.
 */
#ifndef BACKUP_REPOSITORY_CATALOG_H
#define BACKUP_REPOSITORY_CATALOG_H

#include "backup/repository/lister.h"
#include "backup/repository/timeline.h"

enum { BACKUP_CATALOG_MAX = 2 * BACKUP_TIMELINES_MAX };

struct backup_catalog {
    /* In. */
    struct objstore *store;
    const struct backup_trust *trust; /* borrowed until on_done */
    bool is_origins_only;             /* revisions and times stay 0; saves two listings each */
    /* With is_origins_only: an earlier result, or NULL. Origins are immutable, so valid ones are not read again. */
    const struct backup_timeline_info *known;
    size_t known_count;
    void (*on_done)(struct backup_catalog *c);
    void *arg;
    /* Out.  On failure see call.err and call.error.  call.timeout_ms may be set before the
     * start. */
    struct backup_timeline_info *timelines; /* in name order */
    size_t count;
    struct objstore_call call;
    /* Private. */
    size_t cap;
    size_t next;
    struct backup_lister lister;
};

/* Starts reading.  `c` begins zeroed and may be started again.  on_done is called once, later. */
void backup_catalog_start(struct backup_catalog *c);
/* Suppresses on_done and frees the results.  Safe on a zeroed struct. */
void backup_catalog_cancel(struct backup_catalog *c);

#endif
