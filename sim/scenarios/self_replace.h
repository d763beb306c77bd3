/* SPDX-License-Identifier: Apache-2.0
 *
 * The simulation of --join (docs/internals/join.md), a program of its own.
 *
 *     self_replace.c          the command line, the phases of a run, and the faults
 *     self_replace_checker.c  invariants J1 to J5
 *
 * Thread: single-threaded.
 */
#ifndef SIM_SCENARIOS_SELF_REPLACE_H
#define SIM_SCENARIOS_SELF_REPLACE_H

#include "sim/world/machine.h"

enum { JOIN_LISTED_MAX = 5, JOIN_IDS_MAX = 512, JOIN_WRITES_MAX = 16384 };

struct join_machine {
    struct join_run *run;
    struct sim_host *host;
    char name[16], peer_url[40], client_url[40];
    struct sim_process *process; /* NULL while the machine is down */
    uint64_t start_ms;           /* when it starts again */
    uint64_t cluster_id;         /* of the member that has started on its disk, or 0 */
    uint64_t checked_index;      /* the applied index at the last check of its member list */
    bool is_wiped;               /* since the cluster last had all its voters */
};

/* A member ID that has started or has appeared in a member list. */
struct join_id {
    uint64_t id;
    const struct join_machine *machine;
    bool has_started;
    bool is_lost; /* its machine was wiped */
    bool is_removed;
};

struct join_totals {
    uint64_t wipes; /* of one member's disk; the next two do not count here */
    uint64_t quorum_losses, total_losses;
    uint64_t leader_wipes, learner_wipes, second_wipes;
    uint64_t crashes, partitions, duplicates, clusters, removals, writes, simulated_ms;
};

struct join_run {
    uint64_t seed;
    struct sim *sim;
    struct prng prng;
    struct join_totals *totals;
    struct driver_config driver; /* the settings that all machines share */
    struct buf list;             /* --join */
    uint64_t disk_max_ns;
    uint64_t hash; /* of all steps */

    /* The listed machines, then the duplicate: it has the settings of a listed machine, but no
     * address leads to it. */
    struct join_machine machines[JOIN_LISTED_MAX + 1];
    size_t listed_count;
    struct sim_processes processes;

    bool has_faults;
    uint64_t fault_ms, write_ms, request_ms; /* when the next one is due; UINT64_MAX: never */
    struct join_machine *victim;             /* of the next fault, or NULL for any */

    /* The checker's state. */
    struct join_id ids[JOIN_IDS_MAX];
    size_t id_count;
    uint64_t cluster_id; /* of the newest cluster */
    bool was_requested;  /* a bootstrap, since all disks were lost */
    size_t write_count;
    bool is_acknowledged[JOIN_WRITES_MAX];
};

/* ---- self_replace.c ---- */

/* Prints an event if --log is set. */
PRINTF_LIKE(1, 2) void join_trace(const char *format, ...);
/* Prints the violation and the command that replays it, and exits. */
PRINTF_LIKE(1, 2) _Noreturn void join_fail(const char *format, ...);

/* ---- self_replace_checker.c ---- */

/* J1, J4 and J5: the member on `m` has opened its data directory. */
void join_check_start(struct join_machine *m);
/* J2 and J3: checks the removals that the member on `m` has applied since the last call. */
void join_check_members(struct join_machine *m);
/* J3: the leader on `m` has proposed to remove `id`, or a member has applied that removal. */
void join_check_quorum(const struct join_machine *m, uint64_t id);
/* Records that the disk of `m` is lost. */
void join_record_wipe(struct join_machine *m);
/* Puts a new key through the member on `m`, and records whether the put is acknowledged. */
void join_write(struct join_machine *m);
/* J3: the member on `m`, which must have applied the whole log, has every acknowledged key. */
void join_check_writes(const struct join_machine *m);

#endif
