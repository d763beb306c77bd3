/* SPDX-License-Identifier: Apache-2.0
 *
 * Minimal in-memory env_disk for unit tests.
 *
 * Tests can inspect and corrupt files, inject errors and limit the free space. Locks conflict
 * between open files, as OFD locks do. Writes are durable immediately; use sim/world/disk.h to simulate
 * power failures.
 */
#ifndef TEST_MEMFS_H
#define TEST_MEMFS_H

#include "env/env.h"

enum memfs_op {
    MEMFS_NONE,
    MEMFS_OPEN,
    MEMFS_READ,
    MEMFS_WRITE,
    MEMFS_SYNC_DATA,
    MEMFS_SYNC,
    MEMFS_TRUNCATE,
    MEMFS_PREALLOCATE,
    MEMFS_RENAME,
    MEMFS_UNLINK,
    MEMFS_SYNC_DIR,
    MEMFS_OPS,
};

struct memfs_node {
    char *path;
    bool is_dir;
    bool is_unlinked; /* unlinked but still open */
    unsigned open_count;
    uint32_t mode;
    void *lock_holder;
    struct buf bytes;
};

struct memfs {
    struct env_disk disk; /* must be the first field */
    struct memfs_node **nodes;
    size_t count;
    uint64_t space; /* free bytes for writes and preallocation (default 1 TiB) */
    enum memfs_op fail_op;
    unsigned fail_after; /* calls of fail_op that succeed before the failure */
    int fail_err;
    unsigned calls[MEMFS_OPS];
};

/* Creates a file system that contains only "/". */
struct memfs *memfs_create(void);
/* Frees the file system. Aborts if a file is still open. */
void memfs_destroy(struct memfs *fs);
/* Returns the file or directory at `path`, or NULL. */
struct memfs_node *memfs_find(struct memfs *fs, const char *path);
/* Creates or overwrites a file. */
void memfs_put(struct memfs *fs, const char *path, struct slice bytes);
/* Creates a directory, which must not exist yet. */
void memfs_mkdir(struct memfs *fs, const char *path);
/* Lets `after` more calls of `op` succeed, then fails one call with `err`. */
void memfs_fail(struct memfs *fs, enum memfs_op op, unsigned after, int err);
/* Returns an independent copy of all files and directories. */
struct memfs *memfs_clone(const struct memfs *fs);

#endif
