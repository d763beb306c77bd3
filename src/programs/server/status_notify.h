/* SPDX-License-Identifier: Apache-2.0
 *
 * server/status_notify: who leads and what the member waits for, said to people: in the log and, for
 * `systemctl status`, to systemd.
 *
 * Problem     raft speaks in ids, and is silent while a member waits for the others: nobody sees
 *             that a firewall or a certificate is what keeps the cluster from working.
 * Design      Looks once a second.  A new leader is told by name; without one for a few seconds the
 *             member says how many of how many are there, and why it does not reach each of the
 *             others, again and again until there is a leader.
 * Thread      main loop.
 * See         test/e2e/user_messages_test.py
 */
#ifndef SERVER_STATUS_NOTIFY_H
#define SERVER_STATUS_NOTIFY_H

#include "base/buf.h"
#include "env/env.h"

struct node;

struct status_notify {
    struct env *env; /* NULL: not started */
    const struct node *member;
    struct env_timer timer;
    uint64_t leader;        /* that was told; 0: none */
    uint64_t leaderless_ms; /* since when there is no leader; 0: there is one */
    uint64_t last_log_ms;
    struct buf status; /* systemd's line */
};

void status_notify_start(struct status_notify *s, struct env *env, const struct node *member);
/* Also when it was never started. */
void status_notify_stop(struct status_notify *s);

#endif
