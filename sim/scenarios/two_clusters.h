/* SPDX-License-Identifier: Apache-2.0
 *
 * The machines and commands of the program two_clusters, shared by its two files. Single-threaded.
 */
#ifndef SIM_SCENARIOS_TWO_CLUSTERS_H
#define SIM_SCENARIOS_TWO_CLUSTERS_H

#include "sim/world/disk.h"
#include "sim/world/machine.h"
#include "restore/manual_restore.h"

enum { SIZE = 3, MACHINES = 2 * SIZE, ACCIDENTS = 2, ROUNDS = 3, LIST_BYTES = 256, KEY_BYTES = 32 };
enum {
    COMMANDS_MAX = 80,
    SOURCE_SNAPSHOT = 0, /* these three: see command_start */
    SOURCE_LATEST = 2,
    SOURCE_DISK = 3,
    POLL_MS = 100,
    UPLOAD_MS = 10000,
    NOTICE_MS = 8000, /* enough to ask a machine that has become reachable */
    MOUNT_MS = 16000,
    ACCIDENT_MS = 60000, /* enough to complete a restore or a join */
    SETTLE_MS = 900000,  /* includes the longest pause after a failed bootstrap */
};

struct machine {
    struct cluster *cluster;
    struct sim_host *host;
    struct sim_process *process; /* NULL while it is down */
    char peer_url[32], client_url[32];
    uint64_t start_ms; /* UINT64_MAX: it stays down */
    bool may_be_removed;
    bool must_not_serve;     /* until it is stopped */
    uint64_t old_cluster_id; /* of the data that it must keep; 0: none */

    /* Its last command. */
    struct sim_process *command; /* NULL unless it runs */
    enum verb { RESTORE, REJOIN, CANCEL } verb;
    struct manual_restore_options options;
    uint64_t rejoin_id;
    bool has_succeeded, must_start;

    /* Its settings. */
    char name[8], list[LIST_BYTES];
    struct sim_bucket *backup_to;
    const char *replaced_list;
};

struct cluster {
    const char *name;
    char prefix; /* of its members' names */
    struct machine *machines;
    size_t size;
    struct sim_bucket *bucket;
    unsigned written, backed_up; /* numbers of the newest keys */
    bool wants_bootstrap, cannot_upload;
    uint64_t served_id; /* the cluster that has served last, and its highest revision */
    int64_t served_revision;
};

struct world {
    uint64_t seed;
    const char *phase, *wal_dir;
    bool restores, returns;
    struct sim_disk *old_disks[ROUNDS][SIZE]; /* one from before each restore */
    uint64_t old_ids[ROUNDS];                 /* their clusters */
    size_t rounds;
    struct env_file *snapshot;
    int64_t snapshot_revision;
    struct sim *sim;
    struct prng prng;
    struct sim_processes processes;
    struct machine machines[MACHINES];
    struct cluster production, staging;
};

extern struct world w;

/* Prints the violation and the replay command, and exits. */
PRINTF_LIKE(1, 2) _Noreturn void fail(const char *format, ...);
/* Returns the simulated time. */
uint64_t now_ms(void);
/* Returns a random number below `count`. */
uint64_t draw(uint64_t count);
/* Adds the address of `at` to the machine's --join. */
void list_add(struct machine *m, const char *name, const struct machine *at);
/* Gives the cluster's machines their correct settings. Call it while they are down. */
void settings_reset(struct cluster *c);
/* Kills the machine or cuts its power. It stays down. */
void stop(struct machine *m);
/* Starts the machine within 3 s. */
void start_soon(struct machine *m);
/* Stops the machine, and gives it an empty disk. */
void wipe(struct machine *m);
/* Stops the machine and returns a copy of its disk. */
struct sim_disk *disk_copy(struct machine *m);
/* Calls `action` for each machine of the cluster. */
void each(struct cluster *c, void (*action)(struct machine *m));
/* Returns true if the open member has that cluster's key. */
bool has_key(const struct machine *m, const struct cluster *c, unsigned number);
/* Proposes the cluster's newest key on an open member. */
void key_put(const struct machine *m);
/* Returns the cluster of the open member, or 0. */
uint64_t cluster_id_of(const struct machine *m);
/* Runs the simulation, and checks the invariants after each step. */
void run_for(uint64_t ms);
/* Waits until all machines vote, and writes a new key to all of them. */
void settle(struct cluster *c);
/* Like settle, and then waits for the upload. */
void settle_and_back_up(struct cluster *c);
/* Stops all machines, resets their settings and starts them. */
void restart_with_correct_settings(struct cluster *c);
/* Starts a command, unless one runs there. */
void command_start(struct machine *m, enum verb verb, uint64_t source, const char *without);
/* Returns the ID of the restore marker on the disk, or 0. */
uint64_t marker_of(const struct machine *m);
/* Starts `rejoin` for the restore of `to`, or else for the cluster that has served last. */
void rejoin(struct machine *m, const struct machine *to);
/* Starts `restore --cancel`. */
void cancel(struct machine *m);
/* Waits until the machine's command has ended. */
void command_await(struct machine *m);

/* two_clusters_returns.c */
/* Plays --returns on a running production cluster. */
void returns_run(void);

#endif
