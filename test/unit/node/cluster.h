/* SPDX-License-Identifier: Apache-2.0
 *
 * A cluster of whole members in a simulated world, with a record of every write, for tests that corrupt disks.
 * Failures abort the test through cmocka.
 */
#ifndef NODE_CLUSTER_H
#define NODE_CLUSTER_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/node.h"
#include "sim/disk.h"
#include "sim/sim.h"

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
    char fatal[DRIVER_TEXT_BYTES]; /* why it stopped by itself; for diagnosis */
};

/* The value's bytes follow from its revision; len 0 is a delete. */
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

/* The caller may change each node's config before cluster_start. */
struct cluster *cluster_create(size_t count, uint64_t seed);
void cluster_start(struct cluster *c);
void cluster_destroy(struct cluster *c);

void test_node_stop(struct cluster *c, struct test_node *n);
/* Opens the member as it is; returns the error of node_open. */
int test_node_open(struct test_node *n);
/* Starts it as the server does: with a whole-database resync if it has a note or does not open. */
void test_node_start(struct cluster *c, struct test_node *n);
struct core *node_core(const struct test_node *n);
bool node_serves(const struct test_node *n);

/* Waits until there is a leader. */
struct test_node *cluster_leader(struct cluster *c);
/* The `nth` member that does not lead, from 0. */
struct test_node *cluster_follower(struct cluster *c, size_t nth);
void cluster_move_leader(struct cluster *c, struct test_node *to);
/* Waits until all running members have every write in their files. */
void cluster_settle(struct cluster *c);

/* Writes through the leader. len 0 deletes the key. */
void cluster_write(struct cluster *c, unsigned key, size_t len);
/* A txn that overwrites an existing key if it still has its value, which it must. */
void cluster_swap(struct cluster *c, unsigned key, size_t len);
void cluster_compact(struct cluster *c);
/* The last write of the key at or before `rev`; len 0 if there is none. */
struct write_info cluster_written(const struct cluster *c, unsigned key, int64_t rev);
void cluster_value(struct write_info w, struct buf *out);

/* A serializable get. Returns false if it fails, and aborts the test if it returns a wrong byte. */
bool test_node_read(struct cluster *c, struct test_node *n, unsigned key);
/* Empties the page cache of the records. */
void node_evict(struct test_node *n);
/* Reads the whole file, so that the member knows of all corruption. */
void node_scrub(struct test_node *n);
void node_file_read(struct test_node *n, const char *path, struct buf *out);
void node_file_write(struct test_node *n, const char *path, uint64_t offset, struct slice bytes);
/* Changes 5 bytes without changing any CRC32C over them, by adding the generator polynomial. */
void forge_keeping_crc(uint8_t *bytes);

#endif
