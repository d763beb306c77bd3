/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads all valid records of all retained segments, also those after damage, for offline recovery.
 *
 * Each record stores the rolling CRC up to itself. After damage, the next recognizable record
 * therefore cannot be verified, but supplies the CRC for its successor.
 *
 * Thread: any; blocks. See test/fuzz/rescue_fuzz.c.
 */
#ifndef WAL_SALVAGE_H
#define WAL_SALVAGE_H

#include "wal/wal.h"

/* The member that `kind` names is valid, during the callback only. */
struct wal_event {
    enum {
        WAL_EVENT_ENTRY,
        WAL_EVENT_HARD_STATE,
        WAL_EVENT_SNAPSHOT,
        WAL_EVENT_METADATA,
        WAL_EVENT_DAMAGE, /* an unknown number of records is unreadable */
    } kind;
    struct raft_entry entry;
    struct raft_hard_state hard_state;
    struct raft_snapshot_meta snapshot;
    struct wal_metadata metadata;
    struct {
        const char *segment; /* file name */
        uint64_t offset;
    } damage;
};

typedef int wal_event_fn(void *arg, const struct wal_event *event);

/* Calls `on_event` in file order, including entries that are overwritten later. Ends at a hole that
 * Cairn's sync marks show to be an interrupted write (tail.c). Uses `disk`, `dir` and `error` of
 * `opts`. Returns the callback's first error, ERR_NOT_FOUND (no segment) or a disk error. */
MUST_USE int wal_salvage(const struct wal_options *opts, wal_event_fn *on_event, void *arg);

#endif
