/* SPDX-License-Identifier: Apache-2.0
 *
 * A simulated machine: a host and its server process, which runs the shipped startup
 * (startup/startup.h) and then the member or the standby. All simulations use it.
 *
 * The startup blocks, so it runs as a task (sim/world/task.h). A process cannot be freed in the middle of
 * its work. After a crash it shuts down on a retired host (sim_host_replace), without disk, network
 * or repository, and reports no more events.
 *
 * Thread: single-threaded.
 */
#ifndef SIM_WORLD_MACHINE_H
#define SIM_WORLD_MACHINE_H

#include "base/prng.h"
#include "sim/world/sim.h"
#include "standby/standby.h"
#include "startup/startup.h"

enum { SIM_PEER_PORT = 2380, SIM_CLIENT_PORT = 2379 };

/* Callbacks, which receive config.arg. Each may be NULL. */
struct sim_process_events {
    void (*on_open)(void *arg);
    void (*on_ready)(void *arg);
    void (*on_fatal)(void *arg, int err, const char *text); /* the member then stops by itself */
    void (*on_removed)(void *arg);
    void (*on_join_change)(void *arg, const struct autopilot_change *change);
    /* Filters outgoing Raft messages. Writes the messages to send to `out` (capacity `max`) and
     * returns their count. It may drop, duplicate or reorder them. */
    size_t (*on_send)(void *arg, const struct raft_message *messages, size_t count,
                      struct raft_message *out, size_t max);
};

/* Strings are borrowed until the process is freed. NULL means unset. */
struct sim_process_config {
    struct node_config node;           /* from sim_node_config */
    struct sim_bucket *bucket;         /* the member uploads to it */
    struct sim_bucket *restore_bucket; /* the startup reads it */
    const char *replaced_list;         /* --initial-cluster besides --join */
    const char *standby_of;
    bool repairs;           /* --repair */
    size_t watch_scans_max; /* watchers examined per loop iteration; 0: default */
    /* If set, the process runs this command beside the server, with the same settings. */
    int (*command)(const struct startup_options *options, struct buf *error);
    const struct sim_process_events *events;
    void *arg;
};

/* All processes of a world. Starts zeroed. */
struct sim_processes {
    struct sim_process *all[SIM_HOSTS_MAX];
    size_t count, retired_count;
};

/* The fields are read-only for callers, except has_bootstrap_request. */
struct sim_process {
    struct sim_processes *owner;
    struct sim_host *host;
    struct sim_process_config config;
    struct sim_task *task; /* while the startup runs */
    struct objstore *restore_store;
    struct startup_result result;
    int err; /* of the startup */
    struct buf error;
    struct node *node; /* NULL until the member is open */
    const struct node_parts *parts;
    struct standby *standby;
    struct client_tls standby_tls;
    bool has_bootstrap_request, is_following, is_drained, is_retired;
};

/* Returns the settings that the simulations share, for a member with this driver. */
struct node_config sim_node_config(struct driver_config driver);

/* Turns the host on and creates its process, which begins to run in the next poll. */
struct sim_process *sim_process_start(struct sim_processes *all, struct sim_host *host,
                                      const struct sim_process_config *config);
/* Continues the startups that can run, and frees the crashed processes that have ended. Call it
 * after every step. */
void sim_processes_poll(struct sim_processes *all);
/* Begins a graceful shutdown of a process whose member is open. */
void sim_process_stop(struct sim_process *p);
/* Frees a process that has ended. */
void sim_process_destroy(struct sim_process *p);
/* Kills `p`, which may be NULL, or cuts the power of its host. Returns the host that replaces
 * `host`. The caller must no longer use `p`, or a command of that host. */
struct sim_host *sim_machine_crash(struct sim_host *host, struct sim_process *p, bool is_power_loss,
                                   struct prng *prng);
/* Sets the duration of the host's disk jobs, relative to that of a WAL write. */
void sim_machine_latency_set(struct sim_host *host, uint64_t min_ns, uint64_t max_ns);

/* Returns true if the startup has failed, or the member has stopped. */
bool sim_process_has_ended(const struct sim_process *p);
/* Returns false after a crash, and between a power cut and its detection. */
bool sim_process_is_alive(const struct sim_process *p);
/* Returns the core of the member, or NULL if `p` is NULL or its member is not open. */
struct core *sim_process_core(const struct sim_process *p);
/* Returns true if the member is serving clients. `p` may be NULL. */
static inline bool sim_process_is_ready(const struct sim_process *p)
{
    return p != NULL && p->node != NULL && node_stage(p->node) == NODE_SERVING;
}
/* Checks the invariants of every component and aborts on a violation. */
void sim_process_check(const struct sim_process *p);

#endif
