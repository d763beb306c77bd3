/* SPDX-License-Identifier: Apache-2.0
 *
 * The simulation of a standby and its source (docs/internals/standby.md), a program of its own.
 *
 *     standby.c          the command line, the phases of a run, the faults and the source's writes
 *     standby_checker.c  invariants S1 to S4, S6 and S7
 *
 * Thread: single-threaded.
 */
#ifndef SIM_SCENARIOS_STANDBY_H
#define SIM_SCENARIOS_STANDBY_H

#include "sim/world/machine.h"
#include "standby/internal.h"

enum { SITE_KEYS = 16, SITE_REVISIONS_MAX = 8192 };

struct site {
    struct site_run *run;
    const char *name;
    struct sim_host *host;
    struct sim_process *process; /* NULL while the machine is down */
    uint64_t start_ms;           /* when it starts again */
    int64_t checked_rev;
    int64_t read_rev; /* the source's when the read in flight began; 0: none */
};

struct site_totals {
    uint64_t revisions, reads, crashes, partitions, reseeds, restores, planned, forced;
};

struct site_key {
    int64_t mod_rev, create_rev, version; /* 0: the key does not exist */
    uint32_t len;
};

struct site_run {
    uint64_t seed;
    struct sim *sim;
    struct prng prng;
    struct site_totals *totals;
    uint64_t disk_max_ns;
    uint64_t hash; /* of all steps */
    struct site source, standby;
    struct sim_processes processes;

    bool has_faults, has_writes;
    bool is_plain; /* every revision has a put with a unique value, and none is compacted */
    uint64_t fault_ms, write_ms;
    uint64_t write_count;

    /* The checker's state. */
    struct site_key history[SITE_REVISIONS_MAX][SITE_KEYS]; /* the source's, by revision */
    int64_t history_rev;
    int64_t frozen_rev; /* the standby's when the source was restored; or 0 */
    int64_t served_rev; /* the highest that the standby has had */
    bool was_promoted;
};

/* ---- standby.c ---- */

/* Prints an event if --log is set. */
PRINTF_LIKE(1, 2) void site_trace(const char *format, ...);
/* Prints the violation and the command that replays it, and exits. */
PRINTF_LIKE(1, 2) _Noreturn void site_fail(const char *format, ...);
/* Returns the name of key `i`. */
struct slice site_key_name(size_t i);
/* Returns the core of the machine's member, or NULL if no member runs. */
struct core *site_core(const struct site *m);
/* Returns true if the machine's member serves clients. */
bool site_is_serving(const struct site *m);

/* ---- standby_checker.c ---- */

/* Records the source's new revisions, and checks the standby's. Call it after every step. */
void sites_check(struct site_run *r);
/* Starts a linearizable read on the standby, which must then have the source's revision. */
void site_read(struct site_run *r);
/* Proposes an encoded request of type `which`. A standby must reject it (S4). */
void site_propose(struct site *m, uint32_t which, struct slice body);

#endif
