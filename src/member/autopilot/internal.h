/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of the autopilot. Private to the module.
 */
#ifndef AUTOPILOT_INTERNAL_H
#define AUTOPILOT_INTERNAL_H

#include "autopilot/autopilot.h"
#include "autopilot/protocol.h"

struct autopilot_removal {
    uint64_t member_id; /* 0: none yet */
    uint64_t at_ms;
};

/* The request that the leader is handling. */
struct autopilot_admission {
    struct peer_request *request; /* NULL: idle */
    struct arena arena;           /* holds the strings below */
    Cairnpb__JoinRequest in;
    const char *from;
    const char *certificate;
    struct strv urls; /* in.peer_url */
    uint64_t old_id;
    union core_any_request step;
    bool is_in_core;        /* `step` is submitted */
    struct env_timer timer; /* the deadline of `step` */
    struct net_request_handle *probe;
    struct autopilot_removal last_removal[2]; /* indexed by is_learner */
};

/* A learner's progress toward its promotion. */
struct autopilot_promotion {
    struct env_timer timer;
    struct core_read read;
    uint64_t read_start_ms;
    bool is_caught_up; /* every read since caught_up_ms has completed quickly */
    uint64_t caught_up_ms;
    struct net_request_handle *request;
    struct strv urls;   /* the target of `request` */
    size_t next_listed; /* selects the listed machine to contact while there is no leader */
    unsigned refusals;  /* consecutive */
    char *problem;      /* NULL: none */
};

struct autopilot {
    struct autopilot_options options;
    struct env *env;
    struct core *core;
    bool is_stopped;
    struct autopilot_admission admission; /* admit.c */
    struct autopilot_promotion promotion; /* promote.c */
};

/* Each file initializes, stops and frees its part. */
void autopilot_admission_init(struct autopilot *a);
void autopilot_admission_stop(struct autopilot *a);
void autopilot_admission_deinit(struct autopilot *a);
void autopilot_promotion_stop(struct autopilot *a);
void autopilot_promotion_deinit(struct autopilot *a);

/* Returns the leader in the applied member list, or NULL if it is unknown or has no peer URL. */
const struct member *autopilot_leader(const struct autopilot *a);

#endif
