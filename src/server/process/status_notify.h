/* SPDX-License-Identifier: Apache-2.0
 *
 * Reports the leader, or why there is none, to the log and to systemd (`systemctl status`).
 *
 * Raft logs only IDs and is silent while it waits for peers, which hides problems such as a
 * firewall or a bad certificate. This file polls once per second and logs a new leader by name.
 * After 3 s without a leader, it logs every 10 s how many voters are reachable and why each other
 * one is not.
 *
 * Thread: main. See test/e2e/commands/user_messages_test.py.
 */
#ifndef PROCESS_STATUS_NOTIFY_H
#define PROCESS_STATUS_NOTIFY_H

#include "base/buf.h"
#include "env/env.h"

struct node;

struct status_notify {
    struct env *env; /* NULL: not started */
    const struct node *member;
    struct env_timer timer;
    uint64_t leader_changes;
    uint64_t leader;        /* last logged; 0: none */
    uint64_t leaderless_ms; /* since when there is no leader; 0: there is one */
    uint64_t last_log_ms;
    struct buf status; /* the text last sent to systemd */
    bool is_ready_due; /* it serves, and READY=1 was not sent yet */
    struct env_timer watchdog_timer;
    uint64_t watchdog_interval_ms;
};

/* Starts polling. `member` is borrowed until status_notify_stop. */
void status_notify_start(struct status_notify *s, struct env *env, const struct node *member);
/* The member serves clients. Sends READY=1, with --join only once the member votes, and from then
 * on WATCHDOG=1 if systemd has set WATCHDOG_USEC. */
void status_notify_serving(struct status_notify *s);
/* Stops polling. May be called on a zeroed struct that was never started. */
void status_notify_stop(struct status_notify *s);

#endif
