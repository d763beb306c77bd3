/* SPDX-License-Identifier: Apache-2.0
 *
 * A deterministic simulated world: hosts with an env each, one clock, one network and one seed.
 *
 * Test fixtures and the simulator use it to run complete members in one thread and to replay a
 * failure from its seed. Each host has a disk (sim/world/disk.h), worker queues, timers, deferred calls
 * and stream sockets. The clock advances only when the caller lets it.
 *
 * One step runs one event on one host: a worker job, a job's completion, a timer, a network
 * delivery, or the deferred calls at the end of a loop iteration. SIM_ORDER_FIFO runs ready events
 * in a fixed order. SIM_ORDER_SEED chooses host and event at random.
 *
 *     struct env *env = sim_env_create(seed);    one host, FIFO order
 *     ... pass env to the code under test ...
 *     sim_run_ready(sim_of(env));                runs all that is ready now
 *     sim_advance_ms(sim_of(env), 100);          fires timers as they become due
 *     sim_env_destroy(env);
 *
 * The world owns its hosts and their disks. A disk survives sim_host_crash. Queues are unbounded.
 *
 * Thread: single-threaded; disk calls run inline. Tests: test/unit/sim.
 */
#ifndef SIM_WORLD_SIM_H
#define SIM_WORLD_SIM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "env/env.h"

enum {
    SIM_STEPS_MAX = 50000000, /* a run call aborts at this many steps, assuming a livelock */
    SIM_HOSTS_MAX = 64,
};

enum sim_order {
    SIM_ORDER_FIFO,
    SIM_ORDER_SEED,
};

struct sim;
struct sim_host;
struct sim_disk;
struct prng;

/* ---- world ---- */

/* Creates an empty world in FIFO order. */
struct sim *sim_create(uint64_t seed);
/* Frees the world with all its hosts and disks. */
void sim_destroy(struct sim *s);
/* Selects how ready events are scheduled. */
void sim_order_set(struct sim *s, enum sim_order order);
/* Returns the world's random number generator. */
struct prng *sim_prng(struct sim *s);
/* Returns the world's monotonic time. It starts at 1 s. */
uint64_t sim_now_ns(const struct sim *s);

/* Runs one ready event without advancing the clock. Returns false if none is ready. */
bool sim_step(struct sim *s);
/* Returns the host that ran the last step, or NULL if it has been removed since. */
struct sim_host *sim_last_host(const struct sim *s);
/* Advances the clock to the next event, but not past `end_ns`. Returns false if no event is due by
 * then. No event may be ready. */
bool sim_advance_next(struct sim *s, uint64_t end_ns);
/* Steps until nothing is ready at the current time. Returns the number of steps. */
size_t sim_run_ready(struct sim *s);
/* Runs all events of the next `ms` of simulated time. */
void sim_advance_ms(struct sim *s, uint64_t ms);
/* Runs until pred(arg) holds, for at most `ms` of simulated time. Returns true if it holds. */
bool sim_run_until(struct sim *s, bool (*pred)(void *arg), void *arg, uint64_t ms);

/* ---- hosts ---- */

/* Adds a host with an empty disk. `name` is also its network name: "m1:2380" reaches its listener
 * on port 2380. Listening on 0.0.0.0, 127.0.0.1, localhost or the name itself is equivalent. */
struct sim_host *sim_host_add(struct sim *s, const char *name);
/* Returns the host's env, which lives as long as the host. */
struct env *sim_host_env(struct sim_host *h);
/* Returns the host's disk. */
struct sim_disk *sim_host_disk(struct sim_host *h);
/* Destroys the host's disk and takes ownership of `d` instead. Nothing may be running on the
 * host. */
void sim_host_disk_set(struct sim_host *h, struct sim_disk *d);
/* Simulates a power loss. Jobs, timers, deferred calls and sockets are dropped without callbacks,
 * and peers see a reset. The caller must free the memory of the code under test. The env stays
 * valid for a restart.
 *
 * The disk keeps its unsynced writes and open files until sim_disk_crash. Must not be called from
 * one of this host's network callbacks. */
void sim_host_crash(struct sim_host *h);
/* Simulates a power loss, or a process kill if `is_power_loss` is false, for code that cannot be
 * freed in the middle of its work. After a kill, peers see their connections reset.
 *
 * `h` keeps running as a retired host: it has no network and its disk fails every change. Call
 * sim_host_remove on it once its code has shut down.
 *
 * Returns the replacement, which has the name, the links and a clone of the disk of `h`. After a
 * power loss, call sim_disk_crash on that disk; the host is off until sim_host_power. */
struct sim_host *sim_host_replace(struct sim_host *h, bool is_power_loss);
/* Frees an unused host as soon as its remaining jobs and sockets have finished. */
void sim_host_remove(struct sim_host *h);
/* Turns the host on or off. A host that is off is unreachable. */
void sim_host_power(struct sim_host *h, bool is_on);
/* Suspends or resumes the process. The kernel keeps accepting bytes. */
void sim_host_pause(struct sim_host *h, bool is_paused);
/* Makes the monotonic clock run faster by `ppm` parts per million, which must be above -1000000. */
void sim_host_drift_set(struct sim_host *h, int64_t ppm);
/* Returns the host's name. A retired host's name starts with '~'. */
const char *sim_host_name(const struct sim_host *h);
/* Sets the range from which the duration of this worker's jobs is chosen. The default is 0. */
void sim_worker_latency_set(struct env *env, enum env_thread worker, uint64_t min_ns,
                            uint64_t max_ns);
/* Blocks or releases this worker's jobs. */
void sim_worker_hold(struct env *env, enum env_thread worker, bool is_held);
/* Returns the number of jobs that have not run yet. */
size_t sim_worker_jobs(const struct env *env, enum env_thread worker);
/* Sets the offset of this host's wall clock from the world's. */
void sim_wall_offset_set(struct env *env, int64_t ns);

/* ---- shorthand for a world with one host ---- */

/* Creates a world with one host and returns that host's env. */
struct env *sim_env_create(uint64_t seed);
/* Destroys the whole world that this env belongs to. */
void sim_env_destroy(struct env *env);
/* Returns the world of a simulated env. */
struct sim *sim_of(struct env *env);
/* Returns its disk. */
struct sim_disk *sim_disk_of(struct env *env);
/* Returns its host. */
struct sim_host *sim_host_of(struct env *env);

/* ---- network ---- */

struct sim_net_options {
    uint64_t latency_min_ns; /* one-way; never reorders a stream */
    uint64_t latency_max_ns;
    size_t window_bytes;    /* bytes in flight per direction before writes queue; 0: 256 KiB */
    size_t chunk_max_bytes; /* largest slice passed to on_data; 0: 64 KiB */
    bool split;             /* fragments deliveries at random offsets */
};

/* Sets the options for all links. */
void sim_net_options_set(struct sim *s, const struct sim_net_options *opts);
/* Cuts or heals the link between two hosts. While it is cut, data is held back and connection
 * attempts time out. */
void sim_net_cut(struct sim *s, const char *host_a, const char *host_b, bool is_cut);
/* The same for one direction. Establishing a connection needs both. */
void sim_net_cut_one_way(struct sim_host *from, struct sim_host *to, bool is_cut);
/* Overrides the latency of one direction of a link. 0, 0 restores the default. */
void sim_net_latency_set(struct sim_host *from, struct sim_host *to, uint64_t min_ns,
                         uint64_t max_ns);
/* Resets all established connections between the two hosts. */
void sim_net_reset_between(struct sim_host *a, struct sim_host *b);
/* Resets a connection. Both ends see the error. */
void sim_conn_reset(struct env_conn *c);
/* While set, this host accepts no connections, as with EMFILE. */
void sim_net_accept_fail(struct env *env, bool is_failing);

#endif
