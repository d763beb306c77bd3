/* SPDX-License-Identifier: Apache-2.0
 *
 * Private structures of the simulated world, shared by sim/world/world.c, exec.c and net.c.
 */
#ifndef SIM_WORLD_INTERNAL_H
#define SIM_WORLD_INTERNAL_H

#include "base/list.h"
#include "base/prng.h"
#include "env/env.h"
#include "env/timer_heap.h"
#include "sim/world/disk.h"
#include "sim/world/sim.h"

struct sim_deferred {
    void (*fn)(void *arg);
    void *arg;
};

struct sim_deferred_list {
    struct sim_deferred *at;
    size_t len;
    size_t cap;
};

struct sim_exec {
    struct env_exec base;
    struct list queues[ENV_THREAD_COUNT];
    bool is_held[ENV_THREAD_COUNT];
    uint64_t due_ns[ENV_THREAD_COUNT];     /* completion time of each worker's next job */
    uint64_t job_min_ns[ENV_THREAD_COUNT]; /* range of job durations */
    uint64_t job_max_ns[ENV_THREAD_COUNT];
    size_t waiting[ENV_THREAD_COUNT]; /* jobs submitted and not yet run */
    struct list done;
    struct timer_heap timers;
    struct sim_deferred_list deferred;
    struct sim_deferred_list running;
    unsigned reset_count;
    unsigned events_left; /* events until the deferred calls of this loop iteration run */
};

struct sim_net {
    struct env_net base;
    struct list conns; /* this host's sockets */
    struct list listeners;
    bool is_accept_failing;
    unsigned next_port;
};

struct sim_host {
    struct env env;
    struct list_node node;
    struct sim *sim;
    char *name;
    unsigned number; /* index into sim.links */
    bool is_paused;  /* the process is suspended; its sockets still buffer data */
    bool is_off;     /* powered off and unreachable */
    bool is_retired; /* still runs after its crash, without a network */
    bool is_removed; /* freed as soon as it is idle */
    struct env_clock clock;
    struct env_rand rand;
    struct prng secrets;
    int64_t wall_offset_ns;
    int64_t drift_ppm; /* rate error of the monotonic clock since world time drift_ns */
    uint64_t drift_ns;
    uint64_t drift_mono_ns; /* the monotonic clock's reading at drift_ns */
    struct sim_exec exec;
    struct sim_net net;
    struct sim_disk *disk;
};

/* One direction of the link between two hosts. */
struct sim_link {
    bool is_cut;
    uint64_t latency_min_ns; /* if the maximum is 0, the world's latency applies */
    uint64_t latency_max_ns;
};

struct sim {
    struct list hosts;
    struct prng prng;
    enum sim_order order;
    uint64_t now_ns;

    struct sim_net_options net;
    struct sim_host *next_host; /* round-robin position */
    struct sim_host *last_host; /* ran the last step */
    struct sim_link links[SIM_HOSTS_MAX][SIM_HOSTS_MAX];
};

/* Returns the host that owns `e`. */
static inline struct sim_host *sim_host_of_exec(struct env_exec *e)
{
    return container_of(e, struct sim_host, exec.base);
}

/* ---- exec.c ---- */
/* Initializes the host's queues and timers. */
void sim_exec_init(struct sim_host *h);
/* Drops all jobs, timers and deferred calls without callbacks. */
void sim_exec_reset(struct sim_host *h);
/* Frees the host's executor state. */
void sim_exec_deinit(struct sim_host *h);
/* Runs one job, completion, timer, delivery or batch of deferred calls. Returns false if none is
 * ready. */
bool sim_exec_step(struct sim_host *h);
/* Returns the time of the next timer or job, or UINT64_MAX. */
uint64_t sim_exec_next_ns(const struct sim_host *h);

/* Returns true if there are no jobs, deferred calls or sockets. Timers do not count. */
bool sim_exec_is_idle(const struct sim_host *h);

/* ---- net.c ---- */
/* Initializes the host's network state. */
void sim_net_init(struct sim_host *h);
/* Drops all connections and listeners without local callbacks. Peers see a reset. */
void sim_net_reset(struct sim_host *h);
/* Delivers one network event to this host. Returns false if none is due. */
bool sim_net_step(struct sim_host *h);
/* Returns true if a network event is due. */
bool sim_net_is_ready(struct sim_host *h);
/* Returns the time of the next network event, or UINT64_MAX. */
uint64_t sim_net_next_ns(struct sim_host *h);

/* Breaks all connections of `h` and redirects other hosts' sockets to `successor`. After a power
 * loss the peers are not notified. */
void sim_net_retire(struct sim_host *h, struct sim_host *successor, bool is_power_loss);

/* Clears other hosts' pointers to `h` before it is freed. */
void sim_net_detach_host(struct sim_host *h);

/* ---- world.c ---- */
/* Returns the host with this name, or NULL. */
struct sim_host *sim_host_by_name(struct sim *s, const char *name);
/* Returns the host's monotonic time, including drift. */
uint64_t sim_host_mono_ns(const struct sim_host *h);
/* Returns true if no data can travel from `a` to `b`. */
static inline bool sim_is_cut(const struct sim *s, const struct sim_host *a,
                              const struct sim_host *b)
{
    ensure(a != NULL && b != NULL);
    return s->links[a->number][b->number].is_cut || a->is_off || b->is_off;
}

#endif
