/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests that every recovery point in a repository listing is rebuilt exactly.
 *
 * The test writes, deletes and compacts at random in a store over a real database file. It makes
 * base backups and change log segments as the uploader does, including gaps. It then builds random
 * recovery points and compares the newest record of each key, byte for byte, with the record that
 * the store originally wrote.
 */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "backup/reader/db_builder.h"
#include "backup/repository/base_backup.h"
#include "backup/repository/change_log.h"
#include "base/err.h"
#include "base/prng.h"
#include "lease/lessor.h"
#include "mvcc/hash.h"
#include "mvcc/offline_reader.h"
#include "schema/schema.h"
#include "sim/world/disk.h"
#include "wire/kv.h"

enum { KEYS = 12, CHANGES_MAX = 4000, OBJECTS_MAX = 512, LEASES = 4, MEMBER = 3 };

struct change {
    struct backend_rev rev;
    int key;
    struct buf stored;
};

struct object {
    char name[BACKUP_NAME_BYTES];
    struct rcbuf *bytes;
    struct buf users; /* the users at the time of the upload */
};

struct world {
    struct prng prng;
    struct sim_disk *disk;
    struct backend *backend;
    struct lessor *lessor;
    struct mvcc_store *store;
    struct change changes[CHANGES_MAX];
    size_t change_count;
    struct object objects[OBJECTS_MAX];
    size_t object_count;
    int64_t leases[LEASES];
    int64_t lease_last;
    uint64_t index;
    int64_t now_s;
    int64_t uploaded; /* last uploaded revision */
    bool needs_base;  /* the change log cannot continue from `uploaded` */
    struct backup_state_hashes sent;
    size_t gaps;
    size_t points;
};

static const struct backup_timeline timeline_name = {1, 7};
static const struct backup_timeline *const TIMELINE = &timeline_name;

static uint64_t random_below(struct world *w, uint64_t n)
{
    return prng_below(&w->prng, n);
}

static void on_event(void *arg, const struct mvcc_event *e)
{
    struct world *w = arg;
    assert_true(w->change_count < CHANGES_MAX);
    struct change *c = &w->changes[w->change_count++];
    *c = (struct change){.rev = e->rev, .key = e->key.data[e->key.len - 1] - 'a'};
    buf_append_slice(&c->stored, e->stored);
}

static void world_open(struct world *w, uint64_t seed)
{
    prng_init(&w->prng, seed);
    w->disk = sim_disk_create();
    w->now_s = 1000;
    const struct backend_options bo = {.disk = sim_disk_env(w->disk),
                                       .path = "db",
                                       .bucket_names = SCHEMA_BUCKET_NAMES,
                                       .bucket_count = SCHEMA_BUCKET_COUNT};
    assert_int_equal(backend_open(&bo, &w->backend), 0);
    const struct lessor_options lo = {
        .backend = w->backend, .bucket_lease = SCHEMA_LEASE, .min_ttl_s = 2};
    w->lessor = lessor_create(&lo);
    const struct mvcc_options mo = {.backend = w->backend,
                                    .lessor = w->lessor,
                                    .bucket_meta = SCHEMA_META,
                                    .on_event = on_event,
                                    .on_event_arg = w};
    w->store = mvcc_create(&mo);
    for (int i = 0; i < LEASES; i++) {
        int64_t ttl;
        w->leases[i] = ++w->lease_last;
        assert_int_equal(lessor_grant(w->lessor, w->leases[i], 100, 0, &ttl), 0);
    }
    w->needs_base = true;
}

static void world_close(struct world *w)
{
    for (size_t i = 0; i < w->change_count; i++) {
        buf_deinit(&w->changes[i].stored);
    }
    for (size_t i = 0; i < w->object_count; i++) {
        rcbuf_unref(w->objects[i].bytes);
        buf_deinit(&w->objects[i].users);
    }
    mvcc_destroy(w->store);
    lessor_destroy(w->lessor);
    backend_close(w->backend);
    sim_disk_destroy(w->disk);
    mem_free(w);
}

/* ---- writing ---- */

static void change_one(struct world *w)
{
    char key[8];
    char value[16];
    (void)snprintf(key, sizeof(key), "k/%c", 'a' + (int)random_below(w, KEYS));
    (void)snprintf(value, sizeof(value), "%" PRIu64, random_below(w, 1000000));
    if (random_below(w, 4) > 0) {
        struct wire_put_req put = {.key = slice_cstr(key), .value = slice_cstr(value)};
        put.lease = random_below(w, 3) == 0 ? w->leases[random_below(w, LEASES)] : 0;
        assert_int_equal(mvcc_apply_put(w->store, &put, NULL), 0);
    } else {
        struct wire_delete_req del = {.key = slice_cstr(key)};
        del.range_end = random_below(w, 6) == 0 ? SLICE_LIT("k/z") : SLICE_NULL;
        assert_int_equal(mvcc_apply_delete(w->store, &del, NULL), 0);
    }
}

static void upload_segment(struct world *w);

static void commit(struct world *w)
{
    struct backend_batch *batch = backend_batch_prepare(w->backend, w->index, 0, true);
    if (batch != NULL) {
        int err = backend_batch_commit(batch);
        assert_int_equal(backend_batch_finish(w->backend, batch, err), 0);
    }
}

/* Revokes a lease, which deletes its keys in one revision, and grants a replacement. */
static void revoke_one(struct world *w)
{
    int64_t *id = &w->leases[random_below(w, LEASES)];
    int64_t ttl;
    assert_int_equal(mvcc_apply_lease_revoke(w->store, *id), 0);
    backend_seal(w->backend, ++w->index, 1, 0);
    if (random_below(w, 2) == 0) {
        commit(w);
        upload_segment(w); /* uploaded without the lease's row */
    }
    *id = ++w->lease_last;
    assert_int_equal(lessor_grant(w->lessor, *id, 100, 0, &ttl), 0);
}

static void write_some(struct world *w)
{
    for (uint64_t n = random_below(w, 12); n > 0; n--) {
        if (random_below(w, 20) == 0) {
            char name[4] = {(char)('a' + random_below(w, 3)), 0};
            char pass[2] = {(char)('a' + random_below(w, 20)), 0};
            schema_put_user(w->backend, slice_cstr(name), slice_cstr(pass));
        }
        change_one(w);
        backend_seal(w->backend, ++w->index, 1, 0);
        if (random_below(w, 6) == 0) {
            commit(w);
        }
    }
    int64_t rev = mvcc_rev(w->store);
    if (random_below(w, 8) == 0 && rev > mvcc_compact_rev(w->store) + 1) {
        int64_t low = mvcc_compact_rev(w->store) < 0 ? 0 : mvcc_compact_rev(w->store);
        int64_t at = low + 1 + (int64_t)random_below(w, (uint64_t)(rev - low));
        assert_int_equal(mvcc_compact(w->store, at), 0);
        if (mvcc_compact_state(w->store) == MVCC_COMPACT_HASH) {
            mvcc_compact_hash_skip(w->store);
        }
    }
    for (uint64_t n = random_below(w, 3); n > 0; n--) {
        (void)mvcc_compact_step(w->store, 1 + random_below(w, 40), NULL);
        backend_seal(w->backend, ++w->index, 1, 0);
    }
    if (random_below(w, 6) == 0) {
        revoke_one(w);
    }
    w->now_s += 1 + (int64_t)random_below(w, 3);
}

/* ---- uploading ---- */

static int on_user(void *arg, struct slice key, struct slice value)
{
    buf_append_slice(arg, key);
    buf_append_slice(arg, value);
    return 0;
}

static struct object *object_new(struct world *w, struct backend_view *view)
{
    assert_true(w->object_count < OBJECTS_MAX);
    struct object *o = &w->objects[w->object_count++];
    struct bolt_tx *tx = backend_view_tx(view);
    assert_int_equal(schema_bucket_walk(tx, SCHEMA_AUTH_USERS, on_user, &o->users), 0);
    return o;
}

static int64_t view_rev(struct world *w)
{
    int64_t first = backend_buffer_first_rev(w->backend);
    return first == INT64_MAX ? mvcc_rev(w->store) : first - 1;
}

static void upload_base(struct world *w)
{
    struct backend_view *view = backend_view_acquire(w->backend);
    struct backup_base_writer m = {.header.to = view_rev(w)};
    struct rcbuf *piece;
    m.name = (struct backup_base){
        .revision = m.header.to, .time_s = w->now_s, .random = (uint32_t)w->object_count};
    assert_int_equal(backup_base_writer_begin(&m, view), 0);
    while (backup_base_writer_next(&m, &piece) == 0) {
        struct object *o = object_new(w, view);
        backup_base_name(TIMELINE, &m.name, o->name);
        o->bytes = piece;
    }
    backup_base_writer_end(&m);
    backend_view_release(view);
    w->uploaded = w->needs_base ? m.name.revision : w->uploaded;
    w->needs_base = false;
}

static void segment_make(struct world *w, struct backup_segment_writer *m)
{
    assert_int_equal(backup_segment_write(m), 0);
    assert_int_equal(m->name.to, m->newest);
    struct object *o = object_new(w, m->view);
    backup_segment_name(TIMELINE, &m->name, o->name);
    o->bytes = m->object;
}

static void upload_segment(struct world *w)
{
    struct backup_segment_writer m = {.view = backend_view_acquire(w->backend), .now_s = w->now_s};
    m.newest = view_rev(w);
    m.header.from = w->uploaded;
    m.hashes = w->sent;
    if (mvcc_history_rev(w->store) > w->uploaded) {
        w->needs_base = true;
        w->gaps++;
    } else {
        segment_make(w, &m);
        w->sent = m.hashes;
        w->uploaded = m.name.to;
    }
    backend_view_release(m.view);
}

/* ---- building ---- */

static int by_name(const void *a, const void *b)
{
    const struct object *x = a;
    const struct object *y = b;
    return strcmp(x->name, y->name);
}

static const struct object *object_find(const struct world *w, const char *name)
{
    for (size_t i = 0; i < w->object_count; i++) {
        if (strcmp(w->objects[i].name, name) == 0) {
            return &w->objects[i];
        }
    }
    fail_msg("not in the store: %s", name);
    return NULL;
}

static void base_assemble(struct world *w, struct env_disk *disk, const struct backup_plan *p,
                          uint64_t *index)
{
    char name[BACKUP_NAME_BYTES];
    struct backup_base image = p->base;
    struct backup_base_join j;
    struct env_file *to;
    struct backup_header head;
    struct slice content;
    assert_int_equal(
        disk->ops->open(disk, "out", ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_TRUNC, 0600, &to),
        0);
    backup_base_join_begin(&j, to);
    for (image.piece = 1; image.piece <= image.piece_count; image.piece++) {
        backup_base_name(TIMELINE, &image, name);
        struct slice object = rcbuf_slice(object_find(w, name)->bytes);
        assert_int_equal(backup_header_read(object, &head, &content), 0);
        *index = head.index;
        assert_int_equal(backup_base_join_add(&j, object, &image), 0);
    }
    assert_int_equal(backup_base_join_end(&j), 0);
    to->ops->close(to);
}

/* Returns the newest record of each key at `rev`, or NULL if the key does not exist. */
static void model_at(const struct world *w, int64_t rev, const struct change *out[KEYS])
{
    memset(out, 0, KEYS * sizeof(*out));
    for (size_t i = 0; i < w->change_count && w->changes[i].rev.main <= rev; i++) {
        const struct change *c = &w->changes[i];
        out[c->key] = c->rev.is_tombstone ? NULL : c;
    }
}

struct seen {
    struct buf newest[KEYS];
    int64_t versions[KEYS]; /* 0: the key does not exist */
    int64_t keep_from;
};

/* etcd derives a key's version from its records, so consecutive records must have no gap. */
static int on_record(void *arg, struct slice key, struct slice value)
{
    struct seen *s = arg;
    struct backend_rev rev;
    struct wire_kv kv;
    assert_int_equal(backend_rev_decode(key, &rev), 0);
    assert_int_equal(wire_kv_decode(value, &kv), 0);
    int k = kv.key.data[kv.key.len - 1] - 'a';
    buf_clear(&s->newest[k]);
    if (rev.is_tombstone) {
        s->versions[k] = 0;
        return 0;
    }
    assert_true(s->versions[k] == 0 || kv.version == s->versions[k] + 1);
    s->versions[k] = kv.version;
    buf_append_slice(&s->newest[k], value);
    return 0;
}

static void check_leases(struct bolt_tx *tx, const struct change *const want[KEYS])
{
    struct schema_boot boot;
    assert_int_equal(schema_boot_load(tx, &boot), 0);
    for (int k = 0; k < KEYS; k++) {
        struct wire_kv kv = {.lease = 0};
        bool is_known = false;
        if (want[k] != NULL) {
            assert_int_equal(wire_kv_decode(buf_slice(&want[k]->stored), &kv), 0);
        }
        for (size_t i = 0; i < boot.lease_count; i++) {
            is_known = is_known || boot.leases[i].id == kv.lease;
        }
        assert_true(kv.lease == 0 || is_known);
    }
    schema_boot_deinit(&boot);
}

static int on_auth(void *arg, struct slice key, struct slice value)
{
    uint64_t revision;
    return schema_auth_decode(key, value, arg, &revision);
}

/* Checks that no lease can expire and that authentication is off. */
static void check_no_leases_or_auth(struct bolt_tx *tx)
{
    struct schema_boot boot;
    bool is_auth_on = true;
    assert_int_equal(schema_boot_load(tx, &boot), 0);
    assert_int_equal(boot.lease_count, 0);
    schema_boot_deinit(&boot);
    assert_int_equal(schema_bucket_walk(tx, SCHEMA_AUTH, on_auth, &is_auth_on), 0);
    assert_false(is_auth_on);
}

struct walk {
    const struct change *const *want;
    int next; /* keys arrive in order */
};

static int on_key(void *arg, struct slice key)
{
    struct walk *k = arg;
    int at = key.data[key.len - 1] - 'a';
    while (k->next < at) {
        assert_null(k->want[k->next++]);
    }
    assert_non_null(k->want[k->next++]);
    return 0;
}

/* Compares all keys with the model at random revisions that the file retains. */
static void check_history(struct world *w, struct bolt_tx *tx, int64_t rev)
{
    struct mvcc_offline_reader *past;
    assert_int_equal(mvcc_offline_open(tx, &past), 0);
    int64_t first = mvcc_offline_compact_rev(past) < 1 ? 1 : mvcc_offline_compact_rev(past);
    assert_true(first <= rev);
    for (int i = 0; i < 4; i++) {
        const struct change *want[KEYS];
        struct walk walk = {.want = want};
        int64_t at = first + (int64_t)random_below(w, (uint64_t)(rev - first) + 1);
        model_at(w, at, want);
        for (int k = 0; k < KEYS; k++) {
            const char key[] = {'k', '/', (char)('a' + k)};
            struct mvcc_offline_record r;
            int err = mvcc_offline_get(past, slice_make(key, sizeof(key)), at, &r);
            assert_int_equal(err, want[k] == NULL ? ERR_NOT_FOUND : 0);
            if (err == 0) {
                assert_true(slice_equal(r.bytes.value, buf_slice(&want[k]->stored)));
                mvcc_offline_release(&r);
            }
        }
        assert_int_equal(mvcc_offline_scan(past, SLICE_LIT("k/"), at, on_key, &walk), 0);
        while (walk.next < KEYS) {
            assert_null(want[walk.next++]);
        }
        assert_int_equal(mvcc_offline_scan(past, SLICE_LIT("j"), at, on_key, NULL), 0);
    }
    mvcc_offline_close(past);
}

static void check_built(struct world *w, struct env_disk *disk, int64_t rev, bool is_stripped,
                        const struct buf *users)
{
    const struct change *want[KEYS];
    struct seen got = {0};
    struct bolt_db *db;
    struct bolt_tx *tx;
    const struct bolt_options bo = {.disk = disk, .path = "out", .read_only = true};
    model_at(w, rev, want);
    assert_int_equal(bolt_db_open(&bo, &db), 0);
    assert_int_equal(bolt_tx_begin(db, false, &tx), 0);
    assert_int_equal(schema_bucket_walk(tx, SCHEMA_KEY, on_record, &got), 0);
    for (int k = 0; k < KEYS; k++) {
        struct slice stored = want[k] == NULL ? SLICE_NULL : buf_slice(&want[k]->stored);
        assert_true(slice_equal(buf_slice(&got.newest[k]), stored));
        buf_deinit(&got.newest[k]);
    }
    if (is_stripped) {
        check_no_leases_or_auth(tx);
    } else {
        check_leases(tx, want);
    }
    check_history(w, tx, rev);
    struct buf users_now = BUF_INIT;
    assert_int_equal(schema_bucket_walk(tx, SCHEMA_AUTH_USERS, on_user, &users_now), 0);
    assert_true(users == NULL || slice_equal(buf_slice(&users_now), buf_slice(users)));
    buf_deinit(&users_now);
    struct mvcc_hash_value hash;
    int64_t current;
    assert_int_equal(mvcc_hash_file(tx, 0, -1, &hash, &current), 0);
    assert_int_equal(current, rev);
    bolt_tx_rollback(tx);
    bolt_db_close(db);
}

/* Returns the index of a segment before which the build may be finished and resumed, or 0. */
static size_t pause_choose(const struct backup_plan *p, const struct backup_builder_options *o)
{
    size_t i = p->part_count / 2;
    if (i == 0 || o->history_from != o->revision || o->overrides.no_auth) {
        return 0;
    }
    const struct backup_plan_segment *last = &p->parts[i - 1];
    return last->name.to <= o->revision && last->overlap_after >= last->name.to ? i : 0;
}

/* `users` are the expected users. NULL means those of the plan's last segment. */
static void build_plan(struct world *w, const struct backup_plan *p, const struct buf *users)
{
    int64_t rev = p->revision;
    struct buf error = BUF_INIT;
    const struct buf *last_users = NULL;
    struct sim_disk *build_disk = sim_disk_create();
    struct env_disk *disk = sim_disk_env(build_disk);
    struct backup_builder_options o = {
        .disk = disk, .path = "out", .base_revision = p->base.revision, .revision = rev};
    base_assemble(w, disk, p, &o.base_index);
    o.history_from = random_below(w, 2) == 0 ? rev : (int64_t)random_below(w, (uint64_t)rev + 1);
    o.overrides.no_leases = o.overrides.no_auth = users == NULL && random_below(w, 2) == 0;
    const size_t pause = pause_choose(p, &o);
    if (pause > 0) {
        o.revision = o.history_from = p->parts[pause - 1].name.to;
    }
    struct backup_builder *b;
    int64_t last;
    assert_int_equal(backup_builder_open(&o, &b, &error), 0);
    for (size_t i = 0; i < p->part_count; i++) {
        char name[BACKUP_NAME_BYTES];
        backup_segment_name(TIMELINE, &p->parts[i].name, name);
        const struct object *part = object_find(w, name);
        assert_int_equal(backup_builder_add(b, &p->parts[i], rcbuf_slice(part->bytes), &error), 0);
        last_users = &part->users;
        if (i + 1 != pause) {
            continue;
        }
        assert_int_equal(backup_builder_finish(b, &last, &error), 0);
        int err = backup_builder_resume(b, "out", rev, &error);
        if (err != 0) {
            assert_int_equal(err, ERR_MISMATCH);
            goto out;
        }
    }
    assert_int_equal(backup_builder_finish(b, &last, &error), 0);
    assert_true(last <= rev);
    check_built(w, disk, rev, o.overrides.no_leases, users != NULL ? users : last_users);
    w->points++;
out:
    backup_builder_close(b);
    sim_disk_destroy(build_disk);
    buf_deinit(&error);
}

static void build_at(struct world *w, const struct backup_list *l, int64_t rev)
{
    struct backup_plan p;
    struct buf error = BUF_INIT;
    struct backup_target t = {BACKUP_TO_REVISION, rev};
    if (backup_plan_make(l, t, &p, &error) != 0) {
        assert_true(rev < l->bases[0].name.revision || w->gaps > 0 || rev > w->uploaded);
        buf_deinit(&error);
        return;
    }
    build_plan(w, &p, NULL);
    backup_plan_deinit(&p);
}

static void list_all(struct world *w, struct backup_list *l)
{
    backup_list_init(l, timeline_name);
    qsort(w->objects, w->object_count, sizeof(w->objects[0]), by_name);
    for (size_t i = 0; i < w->object_count; i++) {
        assert_int_equal(backup_list_add(l, w->objects[i].name, w->objects[i].bytes->len), 0);
    }
}

static void build_all(struct world *w)
{
    struct backup_list l;
    list_all(w, &l);
    build_at(w, &l, w->uploaded);
    for (int i = 0; i < 12; i++) {
        build_at(w, &l, 1 + (int64_t)random_below(w, (uint64_t)mvcc_rev(w->store)));
    }
    backup_list_deinit(&l);
}

static void recovery_points_match_the_store(void **state)
{
    (void)state;
    size_t points = 0;
    size_t gaps = 0;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct world *w = mem_zalloc(sizeof(*w));
        world_open(w, seed);
        for (int i = 0; i < 60; i++) {
            write_some(w);
            if (w->needs_base || random_below(w, 15) == 0) {
                commit(w);
                upload_base(w);
            } else if (random_below(w, 3) > 0) {
                upload_segment(w);
            }
        }
        build_all(w);
        points += w->points;
        gaps += w->gaps;
        world_close(w);
    }
    assert_true(points > 100 && gaps > 10);
}

/* Two members upload at once while a user changes. The one with the old user uploads last. */
static void newer_users_win_with_two_uploaders(void **state)
{
    (void)state;
    struct world *w = mem_zalloc(sizeof(*w));
    struct backup_list l;
    struct backup_plan p;
    struct buf error = BUF_INIT;
    const struct backup_target latest = {.kind = BACKUP_LATEST};
    world_open(w, 1);
    schema_put_user(w->backend, SLICE_LIT("ann"), SLICE_LIT("old"));
    change_one(w);
    backend_seal(w->backend, ++w->index, 1, 0);
    commit(w);
    upload_base(w);
    struct backup_segment_writer late = {.view = backend_view_acquire(w->backend)};
    late.newest = late.header.from = w->uploaded;
    schema_put_user(w->backend, SLICE_LIT("ann"), SLICE_LIT("new"));
    backend_seal(w->backend, ++w->index, 1, 0);
    commit(w);
    w->now_s++;
    upload_segment(w);
    late.now_s = w->now_s + 1;
    segment_make(w, &late);
    backend_view_release(late.view);
    list_all(w, &l);
    assert_int_equal(backup_plan_make(&l, latest, &p, &error), 0);
    assert_int_equal(p.part_count, 2);
    struct buf want = BUF_INIT;
    buf_append_cstr(&want, "annnew");
    build_plan(w, &p, &want);
    buf_deinit(&want);
    backup_plan_deinit(&p);
    backup_list_deinit(&l);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(recovery_points_match_the_store),
        cmocka_unit_test(newer_users_win_with_two_uploaders),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
