/* SPDX-License-Identifier: Apache-2.0
 *
 * An in-memory disk that tracks unsynced changes and loses them in a power cut as a real disk
 * would.
 *
 * Each file has durable contents, current contents (what reads see) and the list of changes between
 * the two. Directory entries work the same way, with one ordered list for the whole disk. Contents
 * are shared 4 KiB chunks, so clones and preallocated 64 MB WAL segments are cheap.
 *
 *     change                       durable after
 *     write, truncate, size        sync or sync_data of the file
 *     create, mkdir, rename,       sync_dir of the directory (either one for a rename);
 *     unlink, rmdir                fsync of a new file does NOT make its name durable
 *
 * sim_disk_crash decides the outcome of every pending change. With SIM_CRASH_RANDOM:
 * - Each write is kept, lost or torn at 512-byte sectors, aligned in the file. A sector always has
 *   contents that it really had at some time.
 * - A prefix of each file's size changes survives. A grown file may contain zeros instead of the
 *   data.
 * - Either a prefix of all directory changes survives (journaling file systems) or each survives
 *   independently, but never without the earlier changes to the same name.
 *
 * Operations that modify the disk are numbered from 1, including failed ones: create (an open that
 * creates or truncates), mkdir, rename, unlink, rmdir, write, truncate, preallocate, sync,
 * sync_data and sync_dir. Reads, stat, list, lock and close are not numbered.
 *
 * Errors are the same ERR_* as on a real disk. Files that were open at a crash return ERR_IO and
 * stay allocated until they are closed or the disk is destroyed.
 *
 * Thread: single-threaded. See test/crash/crash.h and test/unit/sim/disk_test.c.
 */
#ifndef SIM_WORLD_DISK_H
#define SIM_WORLD_DISK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "env/env.h"

enum {
    SIM_SECTOR_BYTES = 512,
    SIM_CHUNK_BYTES = 4096,
};

enum sim_op_kind {
    SIM_OP_CREATE,
    SIM_OP_MKDIR,
    SIM_OP_RENAME,
    SIM_OP_UNLINK,
    SIM_OP_RMDIR,
    SIM_OP_WRITE,
    SIM_OP_TRUNCATE,
    SIM_OP_PREALLOCATE,
    SIM_OP_SYNC,      /* fsync */
    SIM_OP_SYNC_DATA, /* fdatasync */
    SIM_OP_SYNC_DIR,
    SIM_OP_CHANGES_COUNT, /* the kinds above are numbered */
    SIM_OP_OPEN = SIM_OP_CHANGES_COUNT,
    SIM_OP_READ,
    SIM_OP_STAT,
    SIM_OP_LIST,
    SIM_OP_LOCK,
    SIM_OP_KINDS_COUNT,
};

#define SIM_OP_BIT(kind) (1u << (kind))
#define SIM_OP_ANY_SYNC                                                                            \
    (SIM_OP_BIT(SIM_OP_SYNC) | SIM_OP_BIT(SIM_OP_SYNC_DATA) | SIM_OP_BIT(SIM_OP_SYNC_DIR))
#define SIM_OP_ANY_CHANGE (SIM_OP_BIT(SIM_OP_CHANGES_COUNT) - 1u)

enum sim_crash_policy {
    SIM_CRASH_KEEP_ALL, /* everything survives, as after a process kill */
    SIM_CRASH_LOSE_ALL, /* only synced changes survive */
    SIM_CRASH_RANDOM,   /* each change is randomly kept, lost or torn */
    SIM_CRASH_TEAR,     /* like RANDOM, but every multi-sector write is torn */
    SIM_CRASH_POLICIES_COUNT,
};

struct sim_disk;

/* Creates an empty disk of unlimited capacity. */
struct sim_disk *sim_disk_create(void);
/* Frees the disk and its open files. Accepts NULL. */
void sim_disk_destroy(struct sim_disk *d);
/* Returns the disk's env interface, which lives as long as the disk. */
struct env_disk *sim_disk_env(struct sim_disk *d);
/* Sets the clock for modification times; it is borrowed. Without one, and in a clone, the times are
 * 0. */
void sim_disk_clock_set(struct sim_disk *d, struct env_clock *clock);

/* Returns a copy with the same durable and pending state and operation count. Open files, locks,
 * faults, hook and log are not copied. The caller destroys it. */
struct sim_disk *sim_disk_clone(const struct sim_disk *d);

/* ---- power ---- */

/* Simulates a power cut and reboot. Resolves every pending change, invalidates open files, releases
 * locks and cancels sim_disk_power_cut_after. */
void sim_disk_crash(struct sim_disk *d, enum sim_crash_policy policy, uint64_t seed);
/* Makes operations numbered above `op_no` fail with ERR_IO and have no effect, until
 * sim_disk_crash. Reads fail too once the first of them has. UINT64_MAX disables it. */
void sim_disk_power_cut_after(struct sim_disk *d, uint64_t op_no);
/* Returns true once an operation has failed because of the power cut. */
bool sim_disk_is_cut(const struct sim_disk *d);
/* Makes everything durable without counting an operation or closing files. Used to set up
 * fixtures. */
void sim_disk_sync_all(struct sim_disk *d);
/* Returns the number of the last operation. */
uint64_t sim_disk_op_count(const struct sim_disk *d);
/* Returns the number of changes that a crash could lose. */
size_t sim_disk_pending_count(const struct sim_disk *d);

/* Sets a hook that is called before each numbered operation, with that operation's number. The hook
 * may clone the disk but must not use it otherwise. */
void sim_disk_hook_set(struct sim_disk *d, void (*hook)(void *arg, uint64_t op_no), void *arg);

/* ---- faults ---- */

/* Makes operation number `op_no` fail with `err` (ERR_NO_SPACE, ERR_IO). Several faults may be
 * set. */
void sim_disk_fail_op(struct sim_disk *d, uint64_t op_no, int err);
/* Makes the `nth` matching call from now (1 is the next) fail with `err`, and all later ones if
 * `is_sticky`. `kinds` is a mask of SIM_OP_BIT. `pattern` is an fnmatch pattern in which "*"
 * matches slashes; NULL matches every path.
 *
 * After a failed sync, the pending changes may be lost in a crash even if later syncs succeed,
 * because Linux drops dirty pages that it could not write. */
void sim_disk_fail_match(struct sim_disk *d, unsigned kinds, const char *pattern, uint64_t nth,
                         bool is_sticky, int err);
/* Removes the faults set by the two functions above. */
void sim_disk_faults_clear(struct sim_disk *d);

/* Limits the sum of all file sizes. Growth beyond it fails with ERR_NO_SPACE. UINT64_MAX means
 * unlimited. */
void sim_disk_capacity_set(struct sim_disk *d, uint64_t bytes);
/* Returns the sum of all file sizes. */
uint64_t sim_disk_used_bytes(const struct sim_disk *d);
/* Flips one bit in both the durable and the current contents. Returns ERR_NOT_FOUND, or ERR_INVALID
 * if the bit is past the end of the file. */
MUST_USE int sim_disk_flip_bit(struct sim_disk *d, const char *path, uint64_t bit);

/* For mutation tests: all syncs of matching paths succeed without doing anything. */
void sim_disk_ignore_sync(struct sim_disk *d, const char *pattern);
/* For mutation tests: a rename to a matching path is not atomic. Removing the target and creating
 * the new name survive a crash independently. */
void sim_disk_split_rename(struct sim_disk *d, const char *pattern);

/* ---- inspection ---- */

/* Starts logging operations, as in "op 37: write member/wal/0-0.wal off 4096 len 512". */
void sim_disk_log_enable(struct sim_disk *d);
/* Appends the log line of one operation to `out`, or only its number if it was not logged. */
void sim_disk_op_text(const struct sim_disk *d, uint64_t op_no, struct buf *out);
/* Appends one line for each operation in [first, last]. */
void sim_disk_log_text(const struct sim_disk *d, uint64_t first, uint64_t last, struct buf *out);
/* Copies the tree `from` of a real or simulated disk to `to`, and makes the whole disk durable.
 * Returns 0 or ERR_*. */
MUST_USE int sim_disk_import(struct sim_disk *d, const char *to, struct env_disk *src,
                             const char *from);
/* Copies the current contents of the tree `from` to `dst`, for inspection with real tools. Returns
 * 0 or ERR_*. */
MUST_USE int sim_disk_export(struct sim_disk *d, const char *from, struct env_disk *dst,
                             const char *to);

#endif
