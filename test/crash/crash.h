/* SPDX-License-Identifier: Apache-2.0
 *
 * Exhaustive crash testing: checks the disk after a power cut at every operation of a workload.
 *
 * A crash bug needs a particular crash point and a particular outcome of the unsynced writes, so
 * sampling is not enough. The workload runs once on a simulated disk. Before each numbered
 * operation, and at the end, the disk is cloned and the clone is crashed with every policy (RANDOM
 * and TEAR with several seeds). check() then opens the clone. The workload records its progress in
 * ctx. check() must require everything that was acknowledged and allow nothing that was not begun.
 *
 *     const struct crash_case c = {.name = "wal", .ctx_create = ..., .workload = ..., ...};
 *     struct crash_report report;
 *     assert_int_equal(crash_run(&c, &report), 0);
 *
 * The first CRASH_PRINT_MAX failures are printed with the operation, policy, seed, check()'s
 * message and the variables that reproduce them:
 *
 *     CRASH_OP=37 CRASH_POLICY=random CRASH_SEED=5 <program>
 *
 * These variables apply to every case in the program.
 *
 * Thread: single-threaded. See sim/world/disk.h, and test/crash/selftest.c for an example.
 */
#ifndef CRASH_CRASH_H
#define CRASH_CRASH_H

#include <stdbool.h>
#include <stdint.h>

#include "sim/world/disk.h"

enum { CRASH_SEEDS_DEFAULT = 4, CRASH_PRINT_MAX = 5 };

struct crash_report {
    uint64_t ops;      /* disk operations of the workload */
    uint64_t crashes;  /* crashed disks that were checked */
    uint64_t failures; /* crashed disks that check() rejected */
    uint64_t first_op; /* first failure: operations completed before the power cut */
    enum sim_crash_policy first_policy;
    uint64_t first_seed;
    char first_text[512];
};

struct crash_case {
    const char *name;
    /* Creates the context of one run, which records what was begun and acknowledged. */
    void *(*ctx_create)(void);
    void (*ctx_destroy)(void *ctx);
    /* Optional setup. Its operations are durable and are not crash points. */
    int (*prepare)(void *ctx, struct env_disk *disk);
    /* Returns 0, or a disk error caused by the power cut. Must not abort. */
    int (*workload)(void *ctx, struct env_disk *disk);
    /* Opens the crashed disk and compares it with ctx. Returns 0, or nonzero with a reason in
     * `out`. Must not change ctx, and must close what it opens. With is_double, the result of a
     * call that is itself interrupted is ignored. */
    int (*check)(void *ctx, struct env_disk *disk, struct buf *out);
    /* Optional, for mutation tests: called once on the new disk, for example to call
     * sim_disk_ignore_sync. */
    void (*on_disk)(struct sim_disk *disk);
    unsigned seeds;  /* RANDOM and TEAR crashes per point; 0: CRASH_SEEDS_DEFAULT */
    unsigned stride; /* tests only every n-th operation; 0: all */
    /* also reruns the workload with a real power cut at each operation, to test its error paths */
    bool is_cut_mode;
    bool is_double; /* also crashes at each operation of the recovery in check() */
    bool is_quiet;  /* does not print failures; for mutants */
};

/* Tests all crash points and fills `out`. Returns 0 if check() accepted all of them, otherwise
 * -1. */
int crash_run(const struct crash_case *c, struct crash_report *out);
/* For mutation tests: returns true if check() rejected at least one crash point. Prints nothing. */
bool crash_finds_bug(const struct crash_case *c, struct crash_report *out);

#endif
