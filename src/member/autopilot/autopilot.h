/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of --join that runs in a member. As the leader it admits empty machines and promotes
 * learners. As a learner it requests its own promotion.
 *
 * It acts only on requests and stores nothing. After any failure the caller repeats its request.
 *
 * Usage: autopilot_create, autopilot_start, autopilot_stop before driver_stop, and
 * autopilot_destroy after the driver has stopped.
 * Thread: main. See docs/internals/join.md; test/e2e/members/self_replace_test.py.
 */
#ifndef AUTOPILOT_AUTOPILOT_H
#define AUTOPILOT_AUTOPILOT_H

#include "driver/driver.h"
#include "net/tls.h"
#include "peer/endpoints.h"

struct autopilot;

/* A membership change that the leader has proposed for a caller. The strings are borrowed. */
struct autopilot_change {
    enum core_member_op op; /* REMOVE, ADD_LEARNER or PROMOTE */
    uint64_t member_id;
    const char *name; /* of the machine that requested it */
    const char *peer_url;
    const char *from;        /* the caller's address */
    const char *certificate; /* the common name of its certificate, or "" */
    bool is_applied;         /* false: the change may have failed, or may still be applied */
};

/* All pointers are borrowed until autopilot_destroy. */
struct autopilot_options {
    struct driver *driver;
    const struct net_tls_factory *tls; /* for dialing peers */
    const char *listed; /* the machines of --join, in the format of --initial-cluster */
    size_t max_learners;
    uint64_t request_timeout_ms; /* for each step of a request */
    /* For the audit log. */
    void (*on_change)(void *arg, const struct autopilot_change *change);
    /* Another member reports that this learner was removed. It may call autopilot_stop. */
    void (*on_removed)(void *arg);
    /* This member is one of `voters` voters. Repeated until it returns true. May be NULL. */
    bool (*on_voter)(void *arg, size_t voters);
    void *arg;
};

/* Creates an autopilot that is not yet started. `options` is copied. */
struct autopilot *autopilot_create(const struct autopilot_options *options);
/* Starts to work toward this member's promotion, unless it is a voter. */
void autopilot_start(struct autopilot *a);
/* Cancels all work, and rejects further requests. Idempotent. */
void autopilot_stop(struct autopilot *a);
/* Frees the autopilot, which may be NULL. */
void autopilot_destroy(struct autopilot *a);

/* Handles a request for /cairn/join, and completes `request` now or later. `body` is borrowed for
 * the call. */
void autopilot_respond(struct autopilot *a, struct slice body, struct peer_request *request);

/* Returns why the leader keeps refusing to promote this learner, or NULL. Valid until the event
 * loop continues. */
const char *autopilot_promotion_problem(const struct autopilot *a);

#endif
