/* SPDX-License-Identifier: Apache-2.0
 *
 * auto_restore/internal: the state of one automatic restore, shared by the revive*.c files.
 */
#ifndef AUTO_RESTORE_INTERNAL_H
#define AUTO_RESTORE_INTERNAL_H

#include "auto_restore/auto_restore.h"
#include "backup/rollcall.h"
#include "net/ask.h"
#include "net/server.h"
#include "peer/access.h"

enum { REVIVE_CHECKS = 3 };

struct revive_other {
    struct revive *owner;
    struct net_ask *ask;
    char *name;
    struct strs urls;
    bool is_left_out;
    enum rollcall_state state;
    struct buf body; /* of his page */
    struct rollcall_page page;
    struct rollcall_living living;
};

struct revive {
    struct revive_options o;
    struct env *env;
    const struct driver_config *member;
    bool had_data_dir; /* before this start */
    struct buf *why;   /* the reason for a failure */

    /* The parsed --restore. */
    enum rollcall_setting setting;
    struct backup_target target;
    uint32_t life;    /* 0: the newest */
    struct buf asked; /* all settings that the plan depends on */

    /* The repositories. */
    struct backup_fetch fetch;
    struct backup_fetch destination; /* store is NULL unless a clone has --backup-to */
    struct cms_key *key;             /* NULL: none, or not needed yet */
    struct backup_end *ends;
    size_t end_count;
    int64_t unused_fence;          /* above all timelines and reservations */
    uint32_t destination_timeline; /* highest number in the destination; 0: none */
    bool is_writable;              /* the write probe has succeeded */
    struct backup_end made_from;   /* the end of the timeline when it was read */
    struct backup_end seen;        /* its end now, unchanged since seen_ms */
    uint64_t seen_ms;
    uint64_t looked_ms;

    /* What waits beside its place. */
    bool is_made;
    struct buf plan;
    struct rollcall_page page; /* into plan */

    struct revive_other others[ROLLCALL_MEMBERS_MAX];
    size_t other_count;
    size_t asks_open;

    struct net_server *net;   /* NULL: closed */
    struct grpc_server *grpc; /* without a service: who speaks HTTP/2 reaches the checks by it */
    bool is_net_stopped;
    struct net_http_handler peer_page;
    struct peer_access access;
    struct net_http_handler checks[REVIVE_CHECKS];
    struct buf status; /* for who asks whether we are ready */
    uint64_t told_ms;
    uint64_t done; /* objects read, of so many */
    uint64_t of;
};

/* Runs the loop until revive_wake, or less: callers check their condition again. */
static inline void revive_wait(struct revive *v)
{
    v->fetch.wait.run(v->fetch.wait.arg);
}

static inline void revive_wake(struct revive *v)
{
    v->fetch.wait.stop(v->fetch.wait.arg);
}

static inline void revive_pause(struct revive *v, uint64_t ms)
{
    v->fetch.wait.pause(v->fetch.wait.arg, ms);
}

/* The repository that holds the reservations: the one that the next restore will read. */
static inline struct backup_fetch *revive_home(struct revive *v)
{
    return v->destination.store != NULL ? &v->destination : &v->fetch;
}

/* make.c */
/* Lists the repositories: updates ends, unused_fence and destination_timeline. */
MUST_USE int revive_look(struct revive *v, struct buf *why);
/* Downloads the target and stages the member; sets is_made.  On failure nothing stays staged, and
 * v->why has the reason. */
MUST_USE int revive_make(struct revive *v, struct backup_target target);
/* Removes the staged directory, and the data directory if this start created it. */
void revive_discard(struct revive *v);

/* ask.c */
/* Everybody that the flags or the plan name; waits for the answers. */
void revive_ask(struct revive *v);
/* The first who lives; one that knows this machine before others.  url NULL: nobody. */
void revive_living(const struct revive *v, struct rollcall_living *out);
void revive_others_free(struct revive *v);

/* page.c */
MUST_USE int revive_open(struct revive *v);
void revive_close(struct revive *v);

#endif
