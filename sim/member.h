/* SPDX-License-Identifier: Apache-2.0
 *
 * sim/member: one whole member on a simulated host, as node/node puts it together.
 *
 * Problem     After a power cut a member cannot just be freed: it ends on a retired host
 *             (sim_host_replace), and nobody may hear of it any more.
 * Ownership   create .. (node_stop, until it has ended) .. destroy.
 * Thread      one.
 * Failure     create: ERR_* with text.  A member that fails ends by itself, as the server does.
 */
#ifndef SIM_MEMBER_H
#define SIM_MEMBER_H

#include "node/node.h"

struct sim_bucket;
struct sim_host;

enum { SIM_PEER_PORT = 2380, SIM_CLIENT_PORT = 2379 };

/* arg is config.arg.  None comes once the member was given up (sim_member_retire). */
struct sim_member_events {
    void (*on_ready)(void *arg);
    void (*on_fatal)(void *arg, int err, const char *text);
    void (*on_removed)(void *arg);
    /* Before they go to the transport: copies what is to go instead into out (room for max), which
     * may lose, double or reorder them; returns how many. */
    size_t (*on_send)(void *arg, const struct raft_message *messages, size_t count,
                      struct raft_message *out, size_t max);
};

struct sim_member_config {
    struct sim_host *host;
    struct driver_config driver; /* as node_config has it */
    uint64_t corrupt_check_ms;   /* as service_options has them */
    uint64_t compact_hash_check_ms;
    struct sim_bucket *bucket; /* where it backs up to; NULL: nowhere */
    uint32_t backup_piece_bytes;
    bool is_hidden;           /* listens on a client port that the run's clients do not know */
    uint64_t connections_max; /* of clients; 0: the default */
    size_t watch_scans_max;   /* of watchers, in a turn; 0: the default */
    const struct sim_member_events *events;
    void *arg;
};

/* To be read. */
struct sim_member {
    struct node *node;
    const struct node_parts *parts;
    struct sim_host *host;
    const struct sim_member_events *events;
    void *arg;
    bool is_retired;
};

MUST_USE int sim_member_create(const struct sim_member_config *config, struct sim_member **out,
                               char text[DRIVER_TEXT_BYTES]);
void sim_member_destroy(struct sim_member *m);
/* Its power is cut: it is of no interest any more, and stops. */
void sim_member_retire(struct sim_member *m);
static inline bool sim_member_is_ready(const struct sim_member *m)
{
    return node_stage(m->node) == NODE_SERVING;
}
/* Walks the invariants of every part; aborts on a broken one. */
void sim_member_check(const struct sim_member *m);

#endif
