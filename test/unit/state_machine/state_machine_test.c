/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the state machine without Raft or a WAL. They open a database, apply hand-built entries
 * and read the result.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/strv.h"
#include "state_machine/state_machine.h"
#include "sim/world/disk.h"

enum { SELF = 7, TERM = 3, FAR_MS = 100000 };

struct fixture {
    struct sim_disk *disk;
    struct db_generation_options options;
    struct db_generation first, next;
    struct db_generation *generation; /* the one in use */
    struct state_machine *machine;
    raft_index index; /* index of the last entry */
    uint64_t now_ms;
};

static void open_generation(struct fixture *f, struct db_generation *e)
{
    struct buf error = BUF_INIT;
    db_generation_init(e, &f->options);
    assert_int_equal(db_generation_open(e, &error), 0);
    assert_int_equal(db_generation_load(e, 1, &error), 0);
}

static void open_machine(struct fixture *f)
{
    struct state_machine_config config = {
        .member_id = SELF,
        .compat_version = compat_fixed(COMPAT_3_7),
        .compaction_batch = 100,
    };
    f->generation = &f->first;
    open_generation(f, f->generation);
    f->index = f->generation->schema.consistent_index;
    backend_committed_index_init(f->generation->backend, f->index, f->generation->schema.term);
    f->now_ms++;
    f->machine = state_machine_create(&config, f->generation, f->index, f->index);
    state_machine_set_time(f->machine, f->now_ms);
}

static void close_machine(struct fixture *f)
{
    state_machine_check(f->machine);
    state_machine_destroy(f->machine);
    db_generation_close(f->generation);
}

static int setup(void **state)
{
    struct fixture *f = mem_zalloc(sizeof(*f));
    f->disk = sim_disk_create();
    f->options = (struct db_generation_options){
        .disk = sim_disk_env(f->disk),
        .dir = "",
        .data_dir = "data",
        .compat_version = compat_fixed(COMPAT_3_7),
        .lease_min_ttl_s = 2,
    };
    open_machine(f);
    *state = f;
    return 0;
}

/* Lowers the size threshold so that every database gets an index file. */
static int setup_indexing(void **state)
{
    int err = setup(state);
    struct fixture *f = *state;
    f->options.index_bytes_min = 4096;
    return err;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    close_machine(f);
    sim_disk_destroy(f->disk);
    mem_free(f);
    return 0;
}

/* ---- entries ---- */

static void push(struct fixture *f, uint32_t which, const struct buf *body)
{
    const struct wire_internal req = {.id = f->index + 1, .which = which, .body = buf_slice(body)};
    struct rcbuf *b = rcbuf_try_create(wire_internal_size(&req));
    wire_internal_encode(&req, b->data);
    b->len = wire_internal_size(&req);
    const struct raft_entry e = {
        .term = TERM, .index = ++f->index, .data = slice_make(b->data, b->len), .owner = b};
    state_machine_push(f->machine, &e, 1);
    rcbuf_unref(b);
}

static void push_put(struct fixture *f, const char *key, const char *value)
{
    struct buf body = BUF_INIT;
    wire_append_bytes(&body, 1, slice_cstr(key));
    wire_append_bytes(&body, 2, slice_cstr(value));
    push(f, WIRE_INTERNAL_PUT, &body);
    buf_deinit(&body);
}

static void apply_all(struct fixture *f)
{
    const struct raft_entry *e;
    while ((e = state_machine_next(f->machine)) != NULL) {
        uint64_t id;
        struct apply_result res;
        assert_int_equal(state_machine_apply_begin(f->machine, e, &id), 0);
        assert_int_equal(id, e->index);
        assert_int_equal(state_machine_apply(f->machine, e, 0, NULL, &res), 0);
        assert_int_equal(res.err, 0);
        state_machine_advance(f->machine);
    }
    state_machine_seal(f->machine);
}

static void commit_backend(struct fixture *f)
{
    state_machine_commit_maybe(f->machine, f->index, true);
    struct backend_batch *batch = state_machine_next_batch(f->machine);
    assert_non_null(batch);
    assert_false(state_machine_is_io_idle(f->machine));
    assert_int_equal(state_machine_batch_done(f->machine, batch, backend_batch_commit(batch)), 0);
    assert_true(state_machine_is_saved(f->machine));
}

/* Counts the keys from "a" on, using a range plan. */
static int64_t count_keys(struct fixture *f)
{
    const struct wire_range_req range = {.key = SLICE_LIT("a"), .range_end = SLICE_LIT("\0")};
    struct mvcc_plan plan;
    assert_int_equal(mvcc_plan_begin(state_machine_store(f->machine), &range, &plan), 0);
    assert_int_equal(mvcc_plan_build(&plan, &(struct mvcc_fetch){0}, MVCC_STEP_WORK), 0);
    int64_t count = plan.count;
    mvcc_plan_end(&plan);
    return count;
}

/* ---- tests ---- */

static void test_entries_are_applied_read_and_kept(void **state)
{
    struct fixture *f = *state;
    push_put(f, "a", "1");
    push_put(f, "b", "2");
    push_put(f, "a", "3");
    assert_int_equal(state_machine_queue_len(f->machine), 3);
    apply_all(f);
    assert_int_equal(state_machine_applied(f->machine), 3);
    assert_int_equal(state_machine_rev(f->machine), 4);
    assert_int_equal(count_keys(f), 2);
    commit_backend(f);
    close_machine(f);
    open_machine(f);
    assert_int_equal(state_machine_applied(f->machine), 3);
    assert_int_equal(state_machine_applied_term(f->machine), TERM);
    assert_int_equal(state_machine_rev(f->machine), 4);
    assert_int_equal(count_keys(f), 2);
}

static void test_nothing_above_the_durable_index_is_written(void **state)
{
    struct fixture *f = *state;
    push_put(f, "a", "1");
    apply_all(f);
    uint64_t position = state_machine_position(f->machine);
    assert_false(state_machine_poll_durable(f->machine, position));
    state_machine_commit_maybe(f->machine, f->index - 1, true);
    assert_null(state_machine_next_batch(f->machine));
    commit_backend(f);
    assert_true(state_machine_poll_durable(f->machine, position));
}

static void test_a_frozen_machine_waits_for_the_next_database(void **state)
{
    struct fixture *f = *state;
    push_put(f, "a", "1");
    state_machine_freeze(f->machine, 10);
    f->index = 10;
    push_put(f, "c", "behind");
    assert_null(state_machine_next(f->machine));
    state_machine_commit_maybe(f->machine, f->index, true);
    assert_null(state_machine_next_batch(f->machine));
    assert_int_equal(env_mkdir_all(f->options.disk, "next", 0700), 0);
    f->options.dir = "next";
    open_generation(f, &f->next);
    state_machine_replace(f->machine, &f->next, 10, TERM);
    db_generation_close(f->generation);
    f->generation = &f->next;
    assert_int_equal(state_machine_generation(f->machine), 1);
    assert_int_equal(state_machine_applied(f->machine), 10);
    apply_all(f);
    assert_int_equal(state_machine_applied(f->machine), 11);
    assert_int_equal(count_keys(f), 1);
}

static void compact_at(struct fixture *f, uint64_t rev)
{
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, rev);
    push(f, WIRE_INTERNAL_COMPACTION, &body);
    buf_deinit(&body);
    apply_all(f);
}

static void compact_at_8(struct fixture *f)
{
    for (unsigned i = 0; i < 10; i++) {
        push_put(f, "a", "x");
    }
    compact_at(f, 8);
}

static void test_a_compaction_completes(void **state)
{
    struct fixture *f = *state;
    struct mvcc_hash *hash = NULL;
    compact_at_8(f);
    for (unsigned i = 0; hash == NULL; i++) {
        assert_in_range(i, 0, 100);
        if (!state_machine_compact_step(f->machine, &hash) && hash == NULL) {
            commit_backend(f);
        }
    }
    state_machine_compact_hash_done(f->machine, ERR_IO); /* not run, so no hash is cached */
    while (mvcc_compact_state(state_machine_store(f->machine)) != MVCC_COMPACT_IDLE) {
        state_machine_set_time(f->machine, f->now_ms += FAR_MS);
        (void)state_machine_compact_step(f->machine, &hash);
    }
    assert_int_equal(mvcc_compact_finished_rev(state_machine_store(f->machine)), 8);
    assert_int_equal(count_keys(f), 1);
}

static void test_a_compaction_can_skip_its_hash(void **state)
{
    struct fixture *f = *state;
    struct mvcc_hash *hash = NULL;
    struct mvcc_hash_value cached[MVCC_HASHES_MAX];
    compact_at_8(f);
    assert_true(state_machine_compact_step(f->machine, &hash)); /* the hash has begun */
    state_machine_compact_skip_hash(f->machine);
    for (unsigned i = 0; mvcc_compact_state(state_machine_store(f->machine)) != MVCC_COMPACT_IDLE;
         i++) {
        assert_in_range(i, 0, 100);
        state_machine_set_time(f->machine, f->now_ms += FAR_MS);
        (void)state_machine_compact_step(f->machine, &hash);
        assert_null(hash);
    }
    assert_int_equal(mvcc_compact_finished_rev(state_machine_store(f->machine)), 8);
    assert_int_equal(mvcc_hash_list_cached(state_machine_store(f->machine), cached), 0);
    assert_int_equal(count_keys(f), 1);
}

/* ---- index files ---- */

static size_t count_files(struct fixture *f)
{
    struct strv names = {0};
    (void)env_list_names(f->options.disk, "./cairn", &names);
    size_t count = names.count;
    strv_deinit(&names);
    return count;
}

static int64_t index_file_rev(struct fixture *f)
{
    const struct backend *b = state_machine_backend(f->machine);
    return backend_index_commits(b) > 0 ? backend_index(b).rev : -1;
}

/* Runs compaction and index file steps as the core does, until further progress needs a commit. */
static void run_background(struct fixture *f)
{
    struct state_machine_index_job *job;
    do {
        struct mvcc_hash *hash;
        state_machine_set_time(f->machine, f->now_ms += 1000);
        state_machine_compact_skip_hash(f->machine);
        (void)state_machine_compact_step(f->machine, &hash);
        job = state_machine_index_step(f->machine);
        if (job != NULL) {
            state_machine_index_done(f->machine, state_machine_index_run(job));
        }
    } while (job != NULL);
}

static void put_and_commit(struct fixture *f, const char *key)
{
    push_put(f, key, "x");
    apply_all(f);
    commit_backend(f);
}

static void test_a_compaction_waits_for_the_index_file(void **state)
{
    struct fixture *f = *state;
    struct mvcc_store *s = state_machine_store(f->machine);
    put_and_commit(f, "a");
    put_and_commit(f, "b");
    run_background(f);
    assert_int_equal(index_file_rev(f), -1); /* written, but not referenced until the next commit */
    put_and_commit(f, "a");
    assert_int_equal(index_file_rev(f), 3);
    put_and_commit(f, "a");
    run_background(f);
    assert_int_equal(count_files(f), 1);

    compact_at(f, 5);
    run_background(f);
    run_background(f);
    assert_int_equal(mvcc_compact_finished_rev(s), -1);
    commit_backend(f);
    assert_int_equal(index_file_rev(f), 5);
    run_background(f);
    assert_int_equal(mvcc_compact_finished_rev(s), 5);
    assert_int_equal(count_files(f), 2); /* the older meta page refers to the first file */
    put_and_commit(f, "c");
    run_background(f);
    assert_int_equal(count_files(f), 1);

    close_machine(f);
    open_machine(f);
    assert_int_equal(index_file_rev(f), 5);
    assert_int_equal(count_keys(f), 3);
    assert_int_equal(backend_freelist_state(state_machine_backend(f->machine)),
                     BOLT_FREELIST_SCAN_NEEDED);
}

/* If the index file cannot be written (here, the disk is full), the compaction continues. The next
 * start then reads all records. */
static void test_a_compaction_continues_without_an_index_file(void **state)
{
    struct fixture *f = *state;
    put_and_commit(f, "a");
    run_background(f);
    put_and_commit(f, "a");
    put_and_commit(f, "b");
    assert_int_equal(index_file_rev(f), 2);
    run_background(f);
    sim_disk_capacity_set(f->disk, 0);
    compact_at(f, 4);
    run_background(f);
    sim_disk_capacity_set(f->disk, UINT64_MAX);
    assert_int_equal(index_file_rev(f), -1);
    commit_backend(f);
    assert_int_equal(index_file_rev(f), 0);
    struct mvcc_hash *hash;
    (void)state_machine_compact_step(f->machine, &hash);
    assert_int_equal(mvcc_compact_finished_rev(state_machine_store(f->machine)), 4);
    commit_backend(f);
    close_machine(f);
    open_machine(f);
    assert_int_equal(index_file_rev(f), 0);
    assert_int_equal(count_keys(f), 2);
    assert_int_equal(backend_freelist_state(state_machine_backend(f->machine)),
                     BOLT_FREELIST_KNOWN);
}

static void put_many(struct fixture *f, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        const char key[] = {'k', (char)('A' + i), 0};
        push_put(f, key, "x");
    }
    apply_all(f);
    commit_backend(f);
}

/* Completes pending work, and returns the revision of the referenced index file. */
static int64_t settled_index_file_rev(struct fixture *f)
{
    run_background(f);
    put_and_commit(f, "a");
    return index_file_rev(f);
}

/* Tombstones are tiny, but startup would need an index lookup for each one. */
static void test_many_tombstones_make_a_new_index_file(void **state)
{
    struct fixture *f = *state;
    struct buf body = BUF_INIT;
    put_many(f, 40);
    assert_int_equal(settled_index_file_rev(f), 41);
    assert_int_equal(settled_index_file_rev(f), 41);
    wire_append_bytes(&body, 1, slice_cstr("k"));
    wire_append_bytes(&body, 2, slice_cstr("l"));
    push(f, WIRE_INTERNAL_DELETE_RANGE, &body);
    buf_deinit(&body);
    apply_all(f);
    commit_backend(f);
    run_background(f);
    assert_int_equal(settled_index_file_rev(f), 44);
}

static void test_records_after_the_index_file_count_on_restart(void **state)
{
    struct fixture *f = *state;
    put_and_commit(f, "a");
    assert_int_equal(settled_index_file_rev(f), 2);
    put_many(f, 10);
    assert_int_equal(settled_index_file_rev(f), 2);
    close_machine(f);
    open_machine(f);
    put_many(f, 10);
    run_background(f);
    assert_int_equal(settled_index_file_rev(f), 24);
}

/* Writes so much that a new index file is due as soon as the previous one is complete. */
static void test_index_files_do_not_pile_up(void **state)
{
    struct fixture *f = *state;
    for (unsigned i = 0; i < 20; i++) {
        put_many(f, 50);
        run_background(f);
        assert_in_range(count_files(f), 1, 2);
    }
    assert_true(index_file_rev(f) > 15 * 50);
}

/* With few keys and many revisions, rewriting the file at a fixed interval would have quadratic
 * cost. */
static void test_a_large_index_file_is_written_less_often(void **state)
{
    struct fixture *f = *state;
    for (unsigned i = 0; i < 200; i++) {
        put_many(f, 50);
    }
    int64_t rev = settled_index_file_rev(f);
    assert_int_equal(settled_index_file_rev(f), rev);
    put_many(f, 50);
    run_background(f);
    assert_int_equal(settled_index_file_rev(f), rev);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_entries_are_applied_read_and_kept, setup, teardown),
        cmocka_unit_test_setup_teardown(test_nothing_above_the_durable_index_is_written, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_frozen_machine_waits_for_the_next_database, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_compaction_completes, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_compaction_can_skip_its_hash, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_compaction_waits_for_the_index_file, setup_indexing,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_compaction_continues_without_an_index_file,
                                        setup_indexing, teardown),
        cmocka_unit_test_setup_teardown(test_many_tombstones_make_a_new_index_file, setup_indexing,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_records_after_the_index_file_count_on_restart,
                                        setup_indexing, teardown),
        cmocka_unit_test_setup_teardown(test_index_files_do_not_pile_up, setup_indexing, teardown),
        cmocka_unit_test_setup_teardown(test_a_large_index_file_is_written_less_often,
                                        setup_indexing, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
