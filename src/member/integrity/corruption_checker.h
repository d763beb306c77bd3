/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the corruption checks that integrity/corrupt_check directs (peer-protocol 6.9).
 *
 * It gets the local hash from the core and the other members' hashes from their peer ports, and it
 * raises alarms through the Raft log.
 *
 *     timer -> begin -> [LOCAL | PEERS | READ]* -> done -> alarms -> timer
 *
 * One check runs at a time, and a check that becomes due meanwhile runs next. At most
 * CORRUPT_PEERS_MAX peer requests are in flight, each limited by the request timeout.
 *
 * Thread: main. See test/unit/integrity/corruption_checker_test.c.
 */
#ifndef INTEGRITY_CORRUPTION_CHECKER_H
#define INTEGRITY_CORRUPTION_CHECKER_H

#include "driver/driver.h"
#include "service/service.h"

struct corruption_checker_options {
    struct driver *driver;
    const struct service_peers *peers; /* NULL if there are no peers */
    uint64_t request_timeout_ms;       /* of each request to a peer */
    uint64_t corrupt_check_ms;         /* --corrupt-check-time; 0 disables the check */
    uint64_t compact_hash_check_ms;    /* --compact-hash-check-time; 0 if the feature gate is off */
};

struct corruption_checker;

/* Creates a checker. Copies the options and borrows what they point to. */
struct corruption_checker *corruption_checker_create(const struct corruption_checker_options *o);
/* Frees `c`. The driver must have stopped, because it may still hold a request of the checker. */
void corruption_checker_destroy(struct corruption_checker *c);
/* Runs the initial corruption check (gate InitialCorruptCheck). Call it once, before serving
 * clients. on_done later receives 0, ERR_CORRUPT, or the error that prevented the check. On
 * failure, `text` is the startup error message. on_done is not called if corruption_checker_stop
 * comes first. */
void corruption_checker_run_initial(struct corruption_checker *c,
                                    void (*on_done)(void *arg, int err, const char *text),
                                    void *arg);
/* Starts the timers of the periodic checks. */
void corruption_checker_start(struct corruption_checker *c);
/* Stops the timers and cancels the requests to peers. Idempotent. Call it before driver_stop. */
void corruption_checker_stop(struct corruption_checker *c);

#endif
