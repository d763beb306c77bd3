/* SPDX-License-Identifier: Apache-2.0
 *
 * A complete member (node/node.h) on a simulated host.
 *
 * A member cannot be freed in the middle of its work. After a simulated crash it shuts down on a
 * retired host (sim_host_replace) without reporting events. A member that has a fatal error stops
 * by itself, as the server does.
 *
 * Lifecycle: sim_member_create, node_stop or sim_member_retire, run until it has ended,
 * sim_member_destroy.
 * Thread: single-threaded.
 */
#ifndef SIM_MEMBER_H
#define SIM_MEMBER_H

#include "node/node.h"

struct sim_bucket;
struct sim_host;

enum { SIM_PEER_PORT = 2380, SIM_CLIENT_PORT = 2379 };

/* Callbacks, which receive config.arg. None is called after sim_member_retire. */
struct sim_member_events {
    void (*on_ready)(void *arg);
    void (*on_fatal)(void *arg, int err, const char *text);
    void (*on_removed)(void *arg);
    /* Filters outgoing Raft messages. Writes the messages to send to `out` (capacity `max`) and
     * returns their count. It may drop, duplicate or reorder them. */
    size_t (*on_send)(void *arg, const struct raft_message *messages, size_t count,
                      struct raft_message *out, size_t max);
};

struct sim_member_config {
    struct sim_host *host;
    struct driver_config driver; /* as in node_config */
    uint64_t corrupt_check_ms;   /* as in node_config */
    uint64_t compact_hash_check_ms;
    struct sim_bucket *bucket; /* backup repository, or NULL */
    uint32_t backup_piece_bytes;
    bool is_hidden;           /* listens on a client port that the run's clients do not use */
    uint64_t connections_max; /* client connections; 0: default */
    size_t watch_scans_max;   /* watchers examined per loop iteration; 0: default */
    const struct sim_member_events *events;
    void *arg;
};

/* The fields are read-only for callers. */
struct sim_member {
    struct node *node;
    const struct node_parts *parts;
    struct sim_host *host;
    const struct sim_member_events *events;
    void *arg;
    bool is_retired;
};

/* Opens the data directory and starts the member. Returns 0, or ERR_* with a message in `error`. */
MUST_USE int sim_member_create(const struct sim_member_config *config, struct sim_member **out,
                               struct buf *error);
/* Frees a member that has ended. */
void sim_member_destroy(struct sim_member *m);
/* After a crash: suppresses further events, disconnects the backup repository and stops the
 * member. */
void sim_member_retire(struct sim_member *m);
/* Returns true if the member is serving clients. */
static inline bool sim_member_is_ready(const struct sim_member *m)
{
    return node_stage(m->node) == NODE_SERVING;
}
/* Checks the invariants of every component and aborts on a violation. */
void sim_member_check(const struct sim_member *m);

#endif
