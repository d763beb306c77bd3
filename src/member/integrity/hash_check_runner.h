/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the corruption checks that integrity/hash_check directs (peer-protocol 6.9).
 *
 * It gets the local hash from the core and the other members' hashes from their peer ports, and it
 * raises alarms through the Raft log.
 *
 *     timer -> begin -> [LOCAL | PEERS | READ]* -> done -> alarms -> timer
 *
 * One check runs at a time, and a check that becomes due meanwhile runs next. At most
 * HASH_CHECK_PEERS_MAX peer requests are in flight, each limited by the request timeout.
 *
 * Thread: main. See test/unit/integrity/hash_check_runner_test.c.
 */
#ifndef INTEGRITY_HASH_CHECK_RUNNER_H
#define INTEGRITY_HASH_CHECK_RUNNER_H

#include "driver/driver.h"
#include "service/service.h"

struct hash_check_runner_options {
    struct driver *driver;
    const struct service_peers *peers; /* NULL if there are no peers */
    uint64_t request_timeout_ms;       /* of each request to a peer */
    uint64_t corrupt_check_ms;         /* --corrupt-check-time; 0 disables the check */
    uint64_t compact_hash_check_ms;    /* --compact-hash-check-time; 0 if the feature gate is off */
};

struct hash_check_runner;

/* Creates a checker. Copies the options and borrows what they point to. */
struct hash_check_runner *hash_check_runner_create(const struct hash_check_runner_options *o);
/* Frees `c`. The driver must have stopped, because it may still hold a request of the checker. */
void hash_check_runner_destroy(struct hash_check_runner *c);
/* Runs the initial corruption check (gate InitialCorruptCheck). Call it once, before serving
 * clients. on_done later receives 0, ERR_CORRUPT, or the error that prevented the check. On
 * failure, `text` is the startup error message. on_done is not called if hash_check_runner_stop
 * comes first. */
void hash_check_runner_run_initial(struct hash_check_runner *c,
                                   void (*on_done)(void *arg, int err, const char *text),
                                   void *arg);
/* Starts the timers of the periodic checks. */
void hash_check_runner_start(struct hash_check_runner *c);
/* Stops the timers and cancels the requests to peers. Idempotent. Call it before driver_stop. */
void hash_check_runner_stop(struct hash_check_runner *c);

#endif
