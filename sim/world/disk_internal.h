/* SPDX-License-Identifier: Apache-2.0
 *
 * Private structures of the simulated disk, shared by sim/world/disk*.c.
 *
 * Directory entries, changes and open files refer to inodes by number, so a clone needs no pointer
 * fix-ups. An inode lives while it has references (`refs`: current entries, durable entries and
 * pending directory changes) or open files (`opens`).
 */
#ifndef SIM_WORLD_DISK_INTERNAL_H
#define SIM_WORLD_DISK_INTERNAL_H

#include "base/list.h"
#include "base/prng.h"
#include "base/rcbuf.h"
#include "sim/world/blob.h"
#include "sim/world/disk.h"

typedef uint32_t inode_id;

enum { INODE_ROOT = 1, SIM_FAULTS_MAX = 32, SIM_PATTERNS_MAX = 16, SIM_PATH_DEPTH_MAX = 64 };

enum change_kind {
    CHANGE_WRITE,
    CHANGE_SIZE,
};

/* A change to a file since its last sync. */
struct change {
    enum change_kind kind;
    uint64_t off; /* WRITE: offset; SIZE: the new size */
    struct rcbuf *bytes;
};

struct entry {
    char *name;
    inode_id inode;
};

struct entries { /* sorted by name */
    struct entry *at;
    size_t len;
    size_t cap;
};

struct inode {
    bool is_dir;
    uint32_t mode;
    uint32_t refs;
    uint32_t opens;
    int64_t changed_ms;
    inode_id parent; /* directory of its current or last name */
    char *name;
    /* Files: current and durable contents, and the pending changes. */
    struct blob cur;
    struct blob dur;
    struct change *changes;
    size_t change_count;
    size_t change_cap;
    /* Directories: current and durable entries. */
    struct entries cur_names;
    struct entries dur_names;
    /* Locks. A holder is a struct sim_file. */
    const void *ofd_holder;
    const void *flock_holder;
    uint32_t flock_shared;
};

enum dir_change_kind {
    DIR_LINK,   /* dir/name now refers to inode */
    DIR_UNLINK, /* dir/name is removed */
    DIR_RENAME, /* dir/name becomes dir2/name2, which refers to inode */
};

struct dir_change {
    enum dir_change_kind kind;
    /* part of a split rename: does not depend on earlier changes to the name */
    bool is_independent;
    inode_id dir;
    inode_id dir2;
    inode_id inode;
    char *name;
    char *name2;
};

struct fault {
    bool is_match;
    uint64_t op_no; /* used if !is_match */
    unsigned kinds;
    char *pattern;
    uint64_t countdown; /* fires at this many matching calls from now */
    bool is_sticky;
    bool is_spent;
    int err;
};

struct sim_file {
    struct env_file base;
    struct list_node node;
    struct sim_disk *disk;
    inode_id inode;
    unsigned flags;
    bool is_dead; /* opened before the last crash */
    bool has_ofd, has_flock_ex, has_flock_sh;
};

struct sim_disk {
    struct env_disk base;
    struct inode **inodes; /* indexed by ID; NULL if freed */
    size_t inode_count;
    struct dir_change *dir_changes;
    size_t dir_change_count;
    size_t dir_change_cap;
    struct list files;
    struct prng prng; /* decides the outcome of failed syncs */
    uint64_t op_count;
    uint64_t cut_after;
    bool is_cut;
    uint64_t capacity;
    uint64_t used;
    const char *text;
    struct env_clock *clock; /* may be NULL */
    void (*hook)(void *arg, uint64_t op_no);
    void *hook_arg;
    struct fault faults[SIM_FAULTS_MAX];
    size_t fault_count;
    char *ignore_sync[SIM_PATTERNS_MAX];
    size_t ignore_sync_count;
    char *split_rename[SIM_PATTERNS_MAX];
    size_t split_rename_count;
    bool is_logging;
    uint64_t log_first; /* operation number of log[0] */
    char **log;
    size_t log_len;
    size_t log_cap;
};

/* ---- disk.c ---- */
/* Returns the wall time, or 0 without a clock. */
int64_t sim_disk_now_ms(const struct sim_disk *d);
/* Returns an inode, which must exist. */
struct inode *sim_inode(const struct sim_disk *d, inode_id id);
/* Creates an inode without references. */
inode_id sim_inode_new(struct sim_disk *d, bool is_dir, uint32_t mode);
/* Adds a reference. */
void sim_inode_ref(struct sim_disk *d, inode_id id);
/* Drops a reference and frees the inode if it is unused. */
void sim_inode_unref(struct sim_disk *d, inode_id id);
/* Frees the inode if it has no references and is not open. */
void sim_inode_maybe_free(struct sim_disk *d, inode_id id);
/* Returns the simulated disk of an env_disk. */
struct sim_disk *sim_disk_of_env(struct env_disk *d);
/* Sets the disk's error text and returns `err`. */
int sim_fail(struct sim_disk *d, int err, const char *text);

/* ---- disk_dir.c: entries, paths, pending directory changes ---- */
/* Returns the entry with this name, or NULL. */
struct entry *sim_entries_find(const struct entries *e, const char *name);
/* Adds or replaces an entry and updates reference counts. */
void sim_entries_set(struct sim_disk *d, struct entries *e, const char *name, inode_id id);
/* Removes an entry, if present, and drops its reference. */
void sim_entries_remove(struct sim_disk *d, struct entries *e, const char *name);
/* Copies entries without changing reference counts. */
void sim_entries_copy(struct entries *out, const struct entries *in);
/* Frees entries without changing reference counts. */
void sim_entries_free(struct entries *e);
/* Returns the inode at `path`, or 0. */
inode_id sim_path_find(struct sim_disk *d, const char *path);
/* Returns the parent directory of `path` and its last component in `*out_name`, which the caller
 * frees. On failure returns 0 and sets `*out_err`. */
inode_id sim_path_parent(struct sim_disk *d, const char *path, char **out_name, int *out_err);
/* Appends the inode's current or last path. */
void sim_inode_path(const struct sim_disk *d, inode_id id, struct buf *out);
/* Records a pending change and copies its names. */
void sim_dir_change_add(struct sim_disk *d, struct dir_change c);
/* Makes the changes of `dir`, and those that they depend on, durable. */
void sim_dir_changes_sync(struct sim_disk *d, inode_id dir);
/* Applies the changes that survive under `policy` and drops the rest. */
void sim_dir_changes_crash(struct sim_disk *d, enum sim_crash_policy policy, struct prng *prng);
/* Copies a change for a clone. */
void sim_dir_change_copy(struct dir_change *out, const struct dir_change *in);
/* Drops all pending directory changes. */
void sim_dir_changes_free(struct sim_disk *d);

/* ---- disk_file.c: contents and pending changes of a file ---- */
extern const struct env_file_ops sim_file_ops;
/* Changes the current size. Returns 0 or ERR_NO_SPACE. */
int sim_file_resize(struct sim_disk *d, struct inode *n, uint64_t size);
/* Makes the pending changes durable. */
void sim_file_make_durable(struct inode *n);
/* Handles a failed sync: each pending change randomly becomes durable or not, and none is
 * retried. */
void sim_file_sync_failed(struct sim_disk *d, struct inode *n);
/* Resolves the pending changes under `policy` and resets the current contents. */
void sim_file_crash(struct sim_disk *d, struct inode *n, enum sim_crash_policy policy,
                    struct prng *prng);
/* Frees the list of pending changes. */
void sim_file_changes_free(struct inode *n);

/* ---- disk_fault.c: operation numbers, faults, log ---- */
/* Starts a numbered operation: calls the hook, counts and logs it, and returns any injected error.
 * If `path` is NULL, the inode's path is used. `path2` is the target of a rename. */
int sim_op_begin(struct sim_disk *d, enum sim_op_kind kind, inode_id inode, const char *path,
                 const char *path2, uint64_t off, uint64_t len);
/* Starts an unnumbered call and returns any injected error. */
int sim_call_begin(struct sim_disk *d, enum sim_op_kind kind, inode_id inode, const char *path);
/* Returns true if `path` matches one of the fnmatch patterns. */
bool sim_path_matches(char *const *patterns, size_t count, const char *path);
/* Returns true if sim_disk_ignore_sync covers this inode. */
bool sim_sync_is_ignored(struct sim_disk *d, inode_id inode);
/* Frees the faults, patterns and log. */
void sim_faults_free(struct sim_disk *d);

#endif
