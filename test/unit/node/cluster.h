/* SPDX-License-Identifier: Apache-2.0
 *
 * Test fixture: a simulated cluster of complete members that records every write, for tests that
 * corrupt disks. Failures abort the test through cmocka.
 */
#ifndef NODE_CLUSTER_H
#define NODE_CLUSTER_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/node.h"
#include "sim/world/disk.h"
#include "sim/world/sim.h"

#define CLUSTER_DB "d/member/snap/db"

enum { CLUSTER_MEMBERS_MAX = 5, CLUSTER_WAIT_MS = 120000, CLUSTER_PAGE = 4096 };

struct test_node {
    struct sim_host *host;
    struct node *member; /* NULL: not running */
    struct node_config config;
    char name[8];
    char peer_url[32];
    char client_url[32];
    unsigned resyncs;
    char fatal[DRIVER_TEXT_BYTES]; /* the fatal error that stopped it, for diagnosis */
};

/* One recorded write. The value is derived from the revision. A `len` of 0 is a delete. */
struct write_info {
    int64_t rev;
    unsigned key;
    size_t len;
};

struct cluster {
    struct sim *sim;
    struct test_node nodes[CLUSTER_MEMBERS_MAX];
    size_t count;
    char initial[CLUSTER_MEMBERS_MAX * 32];
    struct write_info *writes;
    size_t write_count, write_cap;
    int64_t rev;
};

/* Creates `count` stopped members. The caller may change each node's config before
 * cluster_start. */
struct cluster *cluster_create(size_t count, uint64_t seed);
/* Starts all members and waits until they serve. */
void cluster_start(struct cluster *c);
/* Stops all members and frees the cluster. */
void cluster_destroy(struct cluster *c);

/* Stops a running member gracefully and waits for it. */
void test_node_stop(struct cluster *c, struct test_node *n);
/* Opens and starts the member without a resync. Returns the error of node_open. */
int test_node_open(struct test_node *n);
/* Starts the member as the server does: it resyncs the database first if a repair note exists or
 * the database does not open. */
void test_node_start(struct cluster *c, struct test_node *n);
/* Returns the core of a running member. */
struct core *node_core(const struct test_node *n);
/* Returns true if the member is running and serves clients. */
bool node_serves(const struct test_node *n);

/* Waits for a leader and returns it. */
struct test_node *cluster_leader(struct cluster *c);
/* Returns the `nth` member that is not the leader, counting from 0. */
struct test_node *cluster_follower(struct cluster *c, size_t nth);
/* Transfers leadership to `to` and waits for the transfer. */
void cluster_move_leader(struct cluster *c, struct test_node *to);
/* Waits until all running members have every write in their files. */
void cluster_settle(struct cluster *c);

/* Writes through the leader. len 0 deletes the key. */
void cluster_write(struct cluster *c, unsigned key, size_t len);
/* Overwrites an existing key with a txn that compares its current value. The comparison must
 * succeed. */
void cluster_swap(struct cluster *c, unsigned key, size_t len);
/* Compacts at the current revision. */
void cluster_compact(struct cluster *c);
/* Returns the last write of the key at or before `rev`. Its `len` is 0 if there is none. */
struct write_info cluster_written(const struct cluster *c, unsigned key, int64_t rev);
/* Replaces the contents of `out` with the value of a recorded write. */
void cluster_value(struct write_info w, struct buf *out);

/* Runs a serializable get. Returns false if it fails, and aborts the test if it returns wrong
 * data. */
bool test_node_read(struct cluster *c, struct test_node *n, unsigned key);
/* Evicts the records from the page cache. */
void node_evict(struct test_node *n);
/* Reads the whole database, so that the member detects all corruption. */
void node_scrub(struct test_node *n);
/* Replaces the contents of `out` with a file from the member's disk. */
void node_file_read(struct test_node *n, const char *path, struct buf *out);
/* Overwrites part of a file on the member's disk, bypassing the member. */
void node_file_write(struct test_node *n, const char *path, uint64_t offset, struct slice bytes);
/* Changes 5 bytes without changing any CRC32C over them, by adding the generator polynomial. */
void forge_keeping_crc(uint8_t *bytes);

#endif
