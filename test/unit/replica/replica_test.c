/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the replica module in a three-member cluster that has a Raft log but no key-value store.
 *
 * The state machine is a checksum of the committed entries. The test controls when appends become
 * durable.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "replica/replica.h"

enum {
    NODES = 3,
    TICK_MS = 100,
    QUEUE_MAX = 1024,
    ENTRY_BYTES = 8,
    SNAPSHOT_COUNT = 50,
    SNAPSHOT_CATCHUP = 10,
};

struct node {
    struct replica *replica;
    raft_index applied;
    raft_index applied_reported; /* last applied index reported to the replica */
    raft_term applied_term;
    uint64_t checksum; /* of all applied entry data */
    uint64_t saves;
    bool has_slow_disk;
    struct list appends; /* not durable yet */
    bool is_partitioned;
};

/* A message in transit. It has its own copy of the entry array and holds a reference to each
 * entry's data. */
struct queued_message {
    struct raft_message m;
    struct raft_entry *entries;
};

struct cluster {
    struct node nodes[NODES];
    struct queued_message queue[QUEUE_MAX];
    size_t queue_len;
    uint64_t now_ms;
};

static struct node *node_of(struct cluster *c, uint64_t id)
{
    return &c->nodes[id - 1];
}

static void enqueue(struct cluster *c, const struct raft_message *m, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (node_of(c, m[i].to)->is_partitioned || node_of(c, m[i].from)->is_partitioned) {
            continue;
        }
        assert_in_range(c->queue_len, 0, QUEUE_MAX - 1);
        struct queued_message *slot = &c->queue[c->queue_len++];
        *slot = (struct queued_message){.m = m[i]};
        slot->entries = mem_alloc_array(m[i].entry_count + 1, sizeof(*slot->entries));
        for (size_t k = 0; k < m[i].entry_count; k++) {
            slot->entries[k] = m[i].entries[k];
            (void)rcbuf_ref(slot->entries[k].owner);
        }
        slot->m.entries = slot->entries;
    }
}

static void apply(struct node *n, const struct replica_ready *ready)
{
    for (size_t i = 0; i < ready->committed_count; i++) {
        const struct raft_entry *e = &ready->committed[i];
        assert_int_equal(e->index, n->applied + 1);
        for (size_t k = 0; k < e->data.len; k++) {
            n->checksum = n->checksum * 31 + e->data.data[k];
        }
        n->applied = e->index;
        n->applied_term = e->term;
    }
}

static void save_maybe(struct node *n)
{
    if (replica_should_save(n->replica, n->applied)) {
        struct buf json = BUF_INIT;
        buf_append_cstr(&json, "{}");
        replica_save_begin(n->replica, n->applied, n->applied_term, &json, false);
    }
    replica_save_step(n->replica, n->applied);
}

static void disk_run(struct node *n)
{
    LIST_FOREACH (&n->appends, at) {
        list_remove(at);
        assert_null(replica_appended(n->replica, LIST_ENTRY(at, struct replica_append, node)));
    }
}

static void run_iteration(struct cluster *c, struct node *n)
{
    struct replica_ready ready;
    struct replica_work work;
    replica_begin_step(n->replica, c->now_ms);
    if (!n->has_slow_disk) {
        disk_run(n);
    }
    while (!replica_has_messages(n->replica) && replica_ready(n->replica, &ready)) {
        apply(n, &ready);
    }
    if (!replica_has_messages(n->replica) && n->applied_reported < n->applied) {
        replica_applied(n->replica, n->applied);
        n->applied_reported = n->applied;
    }
    if (n->applied_reported == n->applied) {
        save_maybe(n);
    }
    replica_take_work(n->replica, &work);
    enqueue(c, work.messages, work.message_count);
    enqueue(c, work.synced, work.synced_count);
    list_splice_back(&n->appends, &work.appends);
    if (work.save != NULL) {
        n->saves++;
        replica_begin_step(n->replica, c->now_ms); /* the messages have been sent */
        replica_saved(n->replica, work.save, 0);
    }
    replica_check(n->replica);
}

static void deliver(struct cluster *c)
{
    struct queued_message batch[QUEUE_MAX];
    size_t count = c->queue_len;
    memcpy(batch, c->queue, count * sizeof(batch[0]));
    c->queue_len = 0;
    for (size_t i = 0; i < count; i++) {
        struct replica *r = node_of(c, batch[i].m.to)->replica;
        replica_begin_step(r, c->now_ms);
        int err = replica_message(r, &batch[i].m);
        assert_true(err == 0 || err == ERR_DROPPED || err == ERR_AGAIN);
        for (size_t k = 0; k < batch[i].m.entry_count; k++) {
            rcbuf_unref(batch[i].entries[k].owner);
        }
        mem_free(batch[i].entries);
    }
}

static void run(struct cluster *c, unsigned ticks)
{
    for (unsigned t = 0; t < ticks; t++) {
        c->now_ms += TICK_MS;
        for (size_t i = 0; i < NODES; i++) {
            replica_begin_step(c->nodes[i].replica, c->now_ms);
            replica_tick(c->nodes[i].replica);
            (void)replica_detect_pause_ms(c->nodes[i].replica);
            if (replica_disk_tick(c->nodes[i].replica, UINT64_MAX)) {
                const struct raft_entry e = {.data = SLICE_LIT("trial")};
                assert_int_equal(replica_propose(c->nodes[i].replica, &e, 1, false), 0);
            }
        }
        for (unsigned round = 0; round < 8; round++) {
            for (size_t i = 0; i < NODES; i++) {
                run_iteration(c, &c->nodes[i]);
            }
            deliver(c);
        }
    }
}

static struct node *leader(struct cluster *c)
{
    for (unsigned i = 0; i < 200; i++) {
        for (size_t k = 0; k < NODES; k++) {
            if (replica_is_leader(c->nodes[k].replica) && !c->nodes[k].is_partitioned &&
                !c->nodes[k].has_slow_disk) {
                run(c, 2); /* commits the leader's first entry */
                return &c->nodes[k];
            }
        }
        run(c, 1);
    }
    fail_msg("no leader was elected");
    return NULL;
}

static void propose(struct cluster *c, struct node *n, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        struct rcbuf *b = rcbuf_try_create(ENTRY_BYTES);
        memset(b->data, (int)(i + 1), ENTRY_BYTES);
        b->len = ENTRY_BYTES;
        const struct raft_entry e = {.data = slice_make(b->data, b->len), .owner = b};
        replica_begin_step(n->replica, c->now_ms);
        assert_int_equal(replica_propose(n->replica, &e, 1, false), 0);
        rcbuf_unref(b);
        run_iteration(c, n);
    }
}

static int setup(void **state)
{
    struct cluster *c = mem_zalloc(sizeof(*c));
    struct raft_boot boot = {.conf = {.voters = {NODES, {1, 2, 3}}}};
    for (uint64_t id = 1; id <= NODES; id++) {
        struct replica_config config = {
            .member_id = id,
            .heartbeat_ms = TICK_MS,
            .election_ticks = 10,
            .snapshot_count = SNAPSHOT_COUNT,
            .snapshot_catchup = SNAPSHOT_CATCHUP,
            .raft_seed = id * 77,
            .pre_vote = true,
        };
        struct node *n = node_of(c, id);
        list_init(&n->appends);
        assert_int_equal(replica_create(&config, &boot, 0, &n->replica), 0);
        replica_begin_step(n->replica, 1);
        for (uint64_t to = 1; to <= NODES; to++) {
            if (to != id) {
                replica_peer_active(n->replica, to, true);
            }
        }
    }
    c->now_ms = 1;
    *state = c;
    return 0;
}

static int teardown(void **state)
{
    struct cluster *c = *state;
    for (size_t i = 0; i < NODES; i++) {
        c->nodes[i].is_partitioned = true; /* no further messages are queued */
        LIST_FOREACH (&c->nodes[i].appends, at) {
            list_remove(at);
            replica_append_failed(c->nodes[i].replica, LIST_ENTRY(at, struct replica_append, node));
        }
    }
    deliver(c);
    for (size_t i = 0; i < NODES; i++) {
        replica_destroy(c->nodes[i].replica);
    }
    mem_free(c);
    return 0;
}

static void assert_equal_state(const struct cluster *c)
{
    for (size_t i = 1; i < NODES; i++) {
        assert_int_equal(c->nodes[i].applied, c->nodes[0].applied);
        assert_int_equal(c->nodes[i].checksum, c->nodes[0].checksum);
    }
}

static void test_replicates_without_a_store(void **state)
{
    struct cluster *c = *state;
    struct node *n = leader(c);
    raft_index before = n->applied;
    propose(c, n, 20);
    run(c, 3);
    assert_int_equal(n->applied, before + 20);
    assert_equal_state(c);
}

static void test_log_is_compacted_after_snapshot(void **state)
{
    struct cluster *c = *state;
    struct node *n = leader(c);
    propose(c, n, 3 * SNAPSHOT_COUNT);
    run(c, 3);
    assert_equal_state(c);
    for (size_t i = 0; i < NODES; i++) {
        const struct replica *r = c->nodes[i].replica;
        assert_true(c->nodes[i].saves > 0);
        assert_in_range(replica_snapshot_index(r), SNAPSHOT_COUNT, c->nodes[i].applied);
        assert_int_equal(raft_log_first_index(replica_raft(r)),
                         replica_snapshot_index(r) - SNAPSHOT_CATCHUP + 1);
    }
}

static void test_equally_slow_disks_cause_no_election(void **state)
{
    struct cluster *c = *state;
    struct node *old = leader(c);
    uint64_t changes = replica_leader_changes(old->replica);
    for (unsigned round = 0; round < 20; round++) {
        for (size_t i = 0; i < NODES; i++) {
            c->nodes[i].has_slow_disk = true;
        }
        propose(c, old, 1);
        run(c, 25);
        assert_true(replica_disk_stall_ms(old->replica) > 0);
        for (size_t i = 0; i < NODES; i++) {
            c->nodes[i].has_slow_disk = false;
        }
        run(c, 1);
    }
    assert_true(replica_is_leader(old->replica));
    assert_int_equal(replica_leader_changes(old->replica), changes);
}

static void test_stalled_disk_loses_leadership(void **state)
{
    struct cluster *c = *state;
    struct node *old = leader(c);
    old->has_slow_disk = true;
    propose(c, old, 1);
    struct node *next = leader(c);
    assert_ptr_not_equal(next, old);
    assert_true(replica_disk_stall_ms(old->replica) > 0 || !replica_is_leader(old->replica));
    old->has_slow_disk = false;
    run(c, 30);
    assert_int_equal(replica_disk_stall_ms(old->replica), 0);
    propose(c, leader(c), 5);
    run(c, 3);
    assert_equal_state(c);
}

static void test_stopping_leader_transfers_leadership(void **state)
{
    struct cluster *c = *state;
    struct node *old = leader(c);
    replica_begin_step(old->replica, c->now_ms);
    replica_step_down_begin(old->replica, 0, 1000);
    assert_true(replica_is_stepping_down(old->replica));
    for (unsigned i = 0; replica_step_down_poll(old->replica); i++) {
        assert_in_range(i, 0, 100);
        run(c, 1);
    }
    assert_false(replica_is_leader(old->replica));
    assert_ptr_not_equal(leader(c), old);
    for (size_t i = 0; i < NODES; i++) {
        struct node *n = &c->nodes[i];
        if (n != old && n != leader(c)) {
            replica_begin_step(n->replica, c->now_ms);
            replica_step_down_begin(n->replica, 0, 1000);
            /* a follower has no leadership to transfer */
            assert_false(replica_is_stepping_down(n->replica));
        }
    }
}

static void test_proposals_wait_without_a_leader(void **state)
{
    struct cluster *c = *state;
    static const uint8_t byte = 1;
    const struct raft_entry e = {.data = slice_make(&byte, 1)};
    replica_begin_step(c->nodes[0].replica, c->now_ms);
    assert_int_equal(replica_propose(c->nodes[0].replica, &e, 1, false), ERR_AGAIN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_replicates_without_a_store, setup, teardown),
        cmocka_unit_test_setup_teardown(test_log_is_compacted_after_snapshot, setup, teardown),
        cmocka_unit_test_setup_teardown(test_stalled_disk_loses_leadership, setup, teardown),
        cmocka_unit_test_setup_teardown(test_equally_slow_disks_cause_no_election, setup, teardown),
        cmocka_unit_test_setup_teardown(test_stopping_leader_transfers_leadership, setup, teardown),
        cmocka_unit_test_setup_teardown(test_proposals_wait_without_a_leader, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
