/* SPDX-License-Identifier: Apache-2.0
 *
 * node/turn: asks the other members about their backup and knows whose turn it is
 * (backup/turn.h).
 *
 * Design      Each TURN_EACH_MS the page /cairn/backup of every other member.  Who did not answer
 *             twice in a row is gone; who has no such page (etcd, or no --backup-to) is none of
 *             them.  Members that may not ask each other (plain peer URLs) leave it to the leader.
 *             A store that has failed here is not tried again at once when others can go on: what
 *             reads may still not write.
 * Ownership   Part of struct assembly_backup.
 * Thread      main loop.
 * Limits      RAFT_MEMBERS_MAX others, one question each.
 * See         test/unit/backup/turn_test.c; test/e2e/backup_turn_test.py; sim/ship_try.c, B2
 */
#ifndef NODE_TURN_H
#define NODE_TURN_H

#include "backup/audit.h"
#include "backup/ship.h"
#include "backup/status.h"
#include "backup/survey.h"
#include "backup/turn.h"
#include "driver/driver.h"
#include "net/ask.h"

/* The body of the 404 response of a member without --backup-to. */
#define TURN_NOT_CONFIGURED "this member has no --backup-to"

struct assembly_turn;

struct turn_peer {
    struct assembly_turn *owner;
    uint64_t id;
    struct net_ask *ask; /* NULL: none is open */
    unsigned misses;     /* in a row */
    bool was_asked;      /* and has answered, or not */
    bool has_word;
    bool is_closed;    /* it does not tell us */
    bool is_elsewhere; /* its store is another place, which was told */
    struct backup_word word;
    uint64_t heard_ms;
    struct buf report;              /* with has_word: its last response (backup/status.h) */
    enum backup_problem_id silence; /* without: why there is none */
    uint8_t requests;               /* enum backup_request bits to send with the next poll */
    uint64_t asked_ms;
};

struct assembly_turn {
    /* In. */
    struct driver *driver;
    uint64_t auth_key_id;   /* backup_trust_key_id */
    uint64_t recipients_id; /* cms_readers_id */
    struct backup_ship *ship;
    struct backup_survey *survey;
    const struct backup_audit *audit;
    const struct net_tls_factory *tls; /* of peers; NULL: no URL wants it */
    struct net_ask_pool *pool;         /* NULL: none is kept */
    /* Out. */
    uint64_t now; /* not 0 while it is ours, and another number each time */
    /* Private. */
    struct env_timer timer;
    uint64_t count;
    struct turn_peer peers[RAFT_MEMBERS_MAX];
    size_t peer_count;
    struct backup_word best; /* life and S, as far as anybody has told */
    raft_index committed;    /* at the last tick */
    bool is_behind;
    bool is_leaving;
    uint64_t doubt_ms; /* how long we hold back the next time */
    uint64_t doubt_until_ms;
};

void assembly_turn_start(struct assembly_turn *t);
/* This member is about to stop: the others may go on. */
void assembly_turn_leave(struct assembly_turn *t);
void assembly_turn_stop(struct assembly_turn *t);
/* What this member says. */
void assembly_turn_word(const struct assembly_turn *t, struct backup_word *out);
/* Fills one report per other member, RAFT_MEMBERS_MAX at most, and returns their number.  They
 * borrow texts that are valid until the loop runs again. */
size_t assembly_turn_reports(const struct assembly_turn *t, struct backup_report *out);
/* Polls the other members now and passes on these enum backup_request bits. */
void assembly_turn_forward(struct assembly_turn *t, uint64_t requests);

#endif
