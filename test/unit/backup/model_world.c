/* SPDX-License-Identifier: Apache-2.0
 *
 * Generates the history of the model test. A member writes, compacts, restarts, and is paused,
 * rolled back and restored, while its clock and its repository fail. See model.h.
 */
#include <stdio.h>

#include "backup/uploader/internal.h"
#include "base/err.h"
#include "model.h"
#include "backup/datadir/restore.h"
#include "schema/schema.h"

enum { STEPS = 90, SETTLE_MS = 45000, PIECE_BYTES = 16384, HOUR_MS = 3600000 };

static uint64_t random_below(struct model_world *w, uint64_t n)
{
    return prng_below(&w->prng, n);
}

int64_t model_now_ms(const struct model_world *w)
{
    return sim_bucket_now_ms(w->bucket) - w->skew_ms;
}

/* ---- the oracle ---- */

struct file_keys {
    struct buf values[MODEL_KEYS];
};

static int on_record(void *arg, struct slice key, struct slice value)
{
    struct file_keys *keys = arg;
    struct backend_rev rev;
    struct wire_kv kv;
    assert_int_equal(backend_rev_decode(key, &rev), 0);
    assert_int_equal(wire_kv_decode(value, &kv), 0);
    if (kv.key.len == 2) { /* a revision bump leaves a record without a key */
        struct buf *b = &keys->values[kv.key.data[1] - '0'];
        buf_clear(b);
        if (!rev.is_tombstone) {
            buf_printf(b, "%.2s=%.*s\n", kv.key.data, (int)kv.value.len, kv.value.data);
        }
    }
    return 0;
}

static int on_user(void *arg, struct slice name, struct slice user)
{
    (void)user;
    *(uint64_t *)arg += fnv1a64(name.data, name.len);
    return 0;
}

void model_file_read(struct env_disk *disk, const char *path, struct model_state *out)
{
    struct file_keys keys = {0};
    struct bolt_tx *tx;
    assert_int_equal(bolt_open_readonly(disk, path, NULL, &tx), 0);
    assert_int_equal(schema_bucket_walk(tx, SCHEMA_KEY, on_record, &keys), 0);
    out->users = 0;
    assert_int_equal(schema_bucket_walk(tx, SCHEMA_AUTH_USERS, on_user, &out->users), 0);
    bolt_close_readonly(tx);
    out->keys = FNV1A64_EMPTY;
    for (size_t i = 0; i < MODEL_KEYS; i++) {
        out->keys = fnv1a64_update(out->keys, keys.values[i].data, keys.values[i].len);
        buf_deinit(&keys.values[i]);
    }
}

static void state_add(struct model_world *w, size_t parent, uint64_t users)
{
    struct buf dump = BUF_INIT;
    assert_true(w->state_count < MODEL_STATES_MAX);
    struct model_state *s = &w->states[w->state_count++];
    *s = (struct model_state){
        .users = users, .begin_ms = model_now_ms(w), .skew_ms = w->skew_ms, .parent = parent};
    assert_int_equal(mf_dump(&w->member, &dump, &s->revision), 0);
    s->keys = fnv1a64(dump.data, dump.len);
    buf_deinit(&dump);
}

static const struct model_state *current(const struct model_world *w)
{
    return &w->states[w->state_count - 1];
}

/* Guarantee 2: a timeline never holds two different states for one revision. */
static void state_assign(struct model_world *w, struct model_state *s, uint32_t timeline)
{
    uint64_t bit = UINT64_C(1) << timeline;
    for (size_t i = 0; (s->timelines & bit) == 0 && i < w->state_count; i++) {
        const struct model_state *other = &w->states[i];
        if ((other->timelines & bit) != 0 && other->revision == s->revision &&
            other->keys != s->keys) {
            fail_msg("seed %llu: two histories share timeline %u", (unsigned long long)w->seed,
                     timeline);
        }
    }
    s->timelines |= bit;
}

static void uploads_record(struct model_world *w, const struct model_uploader *u)
{
    struct backup_uploader_stats st;
    backup_uploader_stats(u->backup.uploader, &st);
    assert_true(st.timeline < 64);
    /* A base backup may be ahead of the change log. */
    int64_t base_revision = st.base_s != 0 ? u->backup.uploader->base_rev : 0;
    for (size_t i = w->state_count - 1; st.timeline != 0; i = w->states[i].parent) {
        if (w->states[i].revision <= st.revision || w->states[i].revision <= base_revision) {
            state_assign(w, &w->states[i], st.timeline);
        }
        if (w->states[i].parent == i) {
            break;
        }
    }
}

uint32_t model_timeline(const struct model_world *w)
{
    struct backup_uploader_stats st;
    backup_uploader_stats(w->uploaders[0].backup.uploader, &st);
    return st.timeline;
}

void model_wait_ms(struct model_world *w, uint64_t ms)
{
    for (uint64_t slice; ms > 0; ms -= slice) {
        slice = ms < 500 ? ms : 500;
        mf_wait_ms(&w->member, slice);
        for (size_t i = 0; i < ARRAY_LEN(w->uploaders); i++) {
            if (w->uploaders[i].is_running) {
                uploads_record(w, &w->uploaders[i]);
            }
        }
    }
}

static void unmarked_add(struct model_world *w, int64_t begin_ms)
{
    assert_true(w->unmarked_count < MODEL_PERIODS_MAX);
    w->unmarked[w->unmarked_count++] =
        (struct model_period){begin_ms / 1000 - 3, model_now_ms(w) / 1000 + 3};
}

/* ---- uploaders ---- */

static void uploader_start(struct model_world *w, struct model_uploader *u)
{
    struct buf error = BUF_INIT;
    *u = (struct model_uploader){.is_running = true};
    u->backup.trust = w->trust;
    u->backup.options.data_dir = w->member.config.data_dir;
    u->backup.options.piece_bytes = PIECE_BYTES;
    u->backup.options.base_age_s = w->seed % 2 == 0 ? 100 : 0;
    if (w->key != NULL) {
        assert_int_equal(
            cms_recipients_load(&w->certs.fs->disk, "backup.crt", &u->backup.recipients, &error),
            0);
    }
    u->backup.options.driver = w->member.driver;
    u->backup.options.interval_ms = MODEL_INTERVAL_S * 1000;
    backup_agent_init(&u->backup, sim_bucket_open(w->bucket, &w->member.env, false));
    backup_agent_start(&u->backup);
}

static void on_stopped(void *arg)
{
    ((struct model_uploader *)arg)->is_stopped = true;
}

static bool is_stopped(void *arg)
{
    return ((struct model_uploader *)arg)->is_stopped;
}

static void uploader_stop(struct model_world *w, struct model_uploader *u)
{
    if (u->is_running) {
        backup_agent_prepare_stop(&u->backup);
        backup_agent_stop(&u->backup, on_stopped, u);
        assert_true(sim_run_until(sim_of(w->member.sim), is_stopped, u, 10000));
        uploads_record(w, u);
        backup_agent_deinit(&u->backup);
        u->is_running = false;
    }
}

static void member_stop(struct model_world *w)
{
    mf_wait_ms(&w->member, 200); /* the last write reaches the file */
    uploader_stop(w, &w->uploaders[1]);
    uploader_stop(w, &w->uploaders[0]);
    assert_int_equal(mf_stop(&w->member), 0);
}

static void member_start(struct model_world *w)
{
    w->member.env.disk = sim_disk_env(w->disk);
    assert_int_equal(mf_start(&w->member), 0);
}

/* ---- ordinary work ---- */

void model_write(struct model_world *w)
{
    char key[4];
    char value[24];
    (void)snprintf(key, sizeof(key), "k%d", (int)random_below(w, MODEL_KEYS));
    (void)snprintf(value, sizeof(value), "v%llu", (unsigned long long)++w->counter);
    assert_int_equal(
        random_below(w, 5) > 0 ? mf_put(&w->member, key, value) : mf_delete(&w->member, key), 0);
    state_add(w, w->state_count - 1, current(w)->users);
}

static void user_add(struct model_world *w)
{
    char name[24];
    struct buf body = BUF_INIT;
    (void)snprintf(name, sizeof(name), "u%llu", (unsigned long long)++w->counter);
    wire_append_bytes(&body, 1, slice_cstr(name));
    wire_append_bytes(&body, 3, SLICE_LIT("\x08\x01")); /* no password */
    assert_int_equal(mf_propose(&w->member, WIRE_INTERNAL_AUTH_USER_ADD, buf_slice(&body), NULL),
                     0);
    buf_deinit(&body);
    state_add(w, w->state_count - 1, current(w)->users + fnv1a64(name, strlen(name)));
}

/* Returns true if users changed. */
static bool work(struct model_world *w, uint64_t steps)
{
    bool has_users = false;
    for (uint64_t i = 0; i < steps; i++) {
        uint64_t what = random_below(w, 20);
        if (what < 10) {
            model_write(w);
        } else if (what < 12) {
            user_add(w);
            has_users = true;
        } else {
            model_wait_ms(w, 1 + random_below(w, 4000));
        }
    }
    return has_users;
}

static void compact(struct model_world *w)
{
    (void)!mf_compact(&w->member, current(w)->revision - (int64_t)random_below(w, 6), true);
}

/* ---- faults ---- */

/* The marks survive an outage, unless a restart or a compaction comes with it. */
static void outage(struct model_world *w)
{
    int64_t begin_ms = model_now_ms(w) - 4 * MODEL_INTERVAL_S * 1000;
    uint64_t second_fault = random_below(w, 4);
    sim_bucket_down_set(w->bucket, true);
    (void)work(w, 5 + random_below(w, 25));
    w->had_interruption = true;
    if (second_fault == 0 || second_fault == 1) {
        compact(w);
    }
    if (second_fault == 1 || second_fault == 2) {
        member_stop(w);
        member_start(w);
        uploader_start(w, &w->uploaders[0]);
        (void)work(w, 5);
    }
    sim_bucket_down_set(w->bucket, false);
    model_wait_ms(w, SETTLE_MS);
    if (second_fault != 3) {
        unmarked_add(w, begin_ms);
    }
}

/* Clients write before the new process has found its timeline. */
static void resume(struct model_world *w, int64_t stopped_ms)
{
    w->had_interruption |= work(w, random_below(w, 2) * random_below(w, 30));
    uploader_start(w, &w->uploaders[0]);
    model_wait_ms(w, 6000);
    unmarked_add(w, stopped_ms);
}

static void restart(struct model_world *w)
{
    int64_t begin_ms = model_now_ms(w);
    member_stop(w);
    if (w->old_disk == NULL) {
        w->old_disk = sim_disk_clone(w->disk);
        w->old_state = w->state_count - 1;
    }
    mf_wait_ms(&w->member, random_below(w, 20000));
    member_start(w);
    resume(w, begin_ms);
}

static void pause_member(struct model_world *w)
{
    struct sim_host *host = sim_host_of(w->member.sim);
    int64_t begin_ms = model_now_ms(w);
    sim_host_pause(host, true);
    sim_advance_ms(sim_of(w->member.sim), 25000);
    sim_host_pause(host, false);
    unmarked_add(w, begin_ms); /* no other member records marks here */
    model_wait_ms(w, 3000);
}

/* A file repository has the member's clock. */
static void skew_set(struct model_world *w, int64_t ms)
{
    w->skew_ms = ms;
    sim_bucket_clock_set(w->bucket, ms);
    sim_wall_offset_set(w->member.sim, ms * 1000000);
}

static void clock_jump(struct model_world *w)
{
    static const int64_t skews[] = {2 * HOUR_MS, -2 * HOUR_MS, 60000, -60000};
    w->had_skew = true;
    skew_set(w, skews[random_below(w, ARRAY_LEN(skews))]);
    model_write(w);
    model_wait_ms(w, 3000 + random_below(w, 2000));
    skew_set(w, 0);
    model_wait_ms(w, 20000);
}

static void second_uploader(struct model_world *w)
{
    if (w->uploaders[1].is_running) {
        uploader_stop(w, &w->uploaders[1]);
    } else {
        uploader_start(w, &w->uploaders[1]);
        model_wait_ms(w, 3000);
    }
}

/* ---- new histories ---- */

static void disk_replace(struct model_world *w, struct sim_disk *disk)
{
    sim_disk_destroy(w->disk);
    w->disk = disk;
}

static void old_disk_drop(struct model_world *w)
{
    if (w->old_disk != NULL) {
        sim_disk_destroy(w->old_disk);
        w->old_disk = NULL;
    }
}

static void roll_back(struct model_world *w)
{
    int64_t begin_ms = model_now_ms(w);
    if (w->old_disk == NULL) {
        return;
    }
    member_stop(w);
    disk_replace(w, w->old_disk);
    w->old_disk = NULL;
    member_start(w);
    state_add(w, w->old_state, w->states[w->old_state].users);
    if (random_below(w, 2) == 0) {
        w->had_interruption |= work(w, 60);
        compact(w);
    }
    resume(w, begin_ms);
}

static void start_empty(struct model_world *w)
{
    int64_t begin_ms = model_now_ms(w);
    w->may_be_unrelated = true;
    w->is_unrelated = true;
    member_stop(w);
    old_disk_drop(w);
    disk_replace(w, sim_disk_create());
    member_start(w);
    state_add(w, w->state_count, 0);
    w->had_interruption |= work(w, random_below(w, 100));
    resume(w, begin_ms);
}

static void wait_run(void *arg)
{
    mf_wait_ms(&((struct model_world *)arg)->member, 1);
}

static void wait_stop(void *arg)
{
    (void)arg;
}

struct backup_fetch model_fetch(struct model_world *w, struct objstore *store)
{
    return (struct backup_fetch){.store = store,
                                 .key = w->key,
                                 .key_setting = "",
                                 .trust = w->trust,
                                 .wait = {wait_run, wait_stop, NULL, w}};
}

/* Returns the index of the last state that has the contents of a restored file. */
static size_t state_find(const struct model_world *w, const struct model_state *file)
{
    for (size_t i = w->state_count; i > 0; i--) {
        const struct model_state *s = &w->states[i - 1];
        if (s->revision == file->revision && s->keys == file->keys) {
            return i - 1;
        }
    }
    fail_msg("seed %llu: a restored state never existed", (unsigned long long)w->seed);
    return 0;
}

/* Creates the data directory. `cairnctl restore` sets a new token, a revision bump and an origin.
 * `snapshot restore` may set none of them. */
static void directory_make(struct model_world *w, const struct backup_timeline_info *ends,
                           size_t count, struct backup_timeline from, const struct backup_point *p)
{
    struct buf error = BUF_INIT;
    uint64_t how = random_below(w, 3);
    int64_t first_revision = backup_bump_above_timelines(ends, count);
    if (how != 0) {
        (void)snprintf(w->token, sizeof(w->token), "t%llu", (unsigned long long)++w->counter);
    }
    const struct restore_conf conf = {
        .disk = sim_disk_env(w->disk),
        .file = "point",
        .name = w->member.config.name,
        .initial_cluster = w->member.config.initial_cluster,
        .initial_cluster_token = w->token,
        .initial_advertise_peer_urls = w->member.config.advertise_peer_urls,
        .data_dir = w->member.config.data_dir,
        .wal_dir = "",
        .bump_revision = how == 2 ? (uint64_t)(first_revision - p->last_record) : 0,
        .is_mark_compacted = how == 2,
        .is_skip_hash_check = true,
        .moves_file = true};
    if (restore_snapshot(&conf, &error) != 0) {
        fail_msg("%s", buf_cstr(&error));
    }
    const struct backup_origin origin = {.parent = from,
                                         .parent_id = p->timeline_id,
                                         .revision = p->revision,
                                         .start_revision = first_revision};
    assert_true(how != 2 || backup_origin_save(conf.disk, conf.data_dir, &origin) == 0);
    w->may_be_unrelated |= how != 2;
}

static void restore(struct model_world *w)
{
    struct backup_fetch f = model_fetch(w, w->reliable_store);
    struct backup_timeline_info *ends;
    struct backup_point p;
    struct model_state file;
    struct buf error = BUF_INIT;
    size_t count;
    model_wait_ms(w, SETTLE_MS);
    int64_t begin_ms = model_now_ms(w);
    const struct backup_timeline timeline = {model_timeline(w),
                                             core_cluster_id(driver_core(w->member.driver))};
    struct backup_target t = {BACKUP_TO_REVISION,
                              current(w)->revision - (int64_t)random_below(w, 5)};
    member_stop(w);
    old_disk_drop(w);
    disk_replace(w, sim_disk_create());
    f.disk = sim_disk_env(w->disk);
    assert_int_equal(backup_fetch_timelines(&f, &ends, &count, &error), 0);
    if (random_below(w, 2) == 0 || backup_fetch_point(&f, timeline, t, "point", &p, &error) != 0) {
        t.kind = BACKUP_LATEST;
        if (backup_fetch_point(&f, timeline, t, "point", &p, &error) != 0) {
            fail_msg("seed %llu: %s", (unsigned long long)w->seed, buf_cstr(&error));
        }
    }
    model_file_read(f.disk, "point", &file);
    file.revision = p.revision;
    directory_make(w, ends, count, timeline, &p);
    member_start(w);
    state_add(w, state_find(w, &file), file.users);
    assert_int_equal(current(w)->keys, file.keys);
    resume(w, begin_ms);
    mem_free(ends);
    buf_deinit(&error);
    backup_fetch_deinit(&f);
}

/* ---- lifecycle ---- */

static void keys_make(struct model_world *w)
{
    struct buf error = BUF_INIT;
    struct cert cert;
    certs_env_make(&w->certs);
    if (random_below(w, 2) == 0) {
        w->trust.key_count = 1;
        memset(w->trust.keys[0], 7, SHA256_BYTES);
    }
    if (random_below(w, 6) == 0) {
        cert_make(&cert, &(struct certs_spec){.cn = "backup"}, NULL);
        certs_env_put(&w->certs, "backup", &cert, NULL);
        cert_free(&cert);
        assert_int_equal(cms_key_load(&w->certs.fs->disk, "backup.key", &w->key, &error), 0);
    }
}

struct model_world *model_world_run(uint64_t seed)
{
    static void (*const events[])(struct model_world * w) = {
        compact, compact,      outage,          outage,  restart,  restart,
        restore, pause_member, second_uploader, restore, roll_back};
    struct model_world *w = mem_zalloc(sizeof(*w));
    w->seed = seed;
    prng_init(&w->prng, seed);
    keys_make(w);
    w->disk = sim_disk_create();
    member_fixture_init(&w->member, sim_disk_env(w->disk));
    (void)snprintf(w->token, sizeof(w->token), "%s", w->member.config.initial_cluster_token);
    w->member.config.initial_cluster_token = w->token;
    w->bucket = sim_bucket_create(sim_of(w->member.sim), seed);
    w->reliable_store = sim_bucket_open(w->bucket, w->member.sim, true);
    member_start(w);
    state_add(w, 0, 0);
    resume(w, model_now_ms(w));
    assert_int_equal(mf_put(&w->member, "k0", "first"), 0);
    state_add(w, w->state_count - 1, current(w)->users);
    for (int i = 0; i < STEPS; i += 10) {
        (void)work(w, 10);
        if (seed % 4 == 0 && random_below(w, 5) == 0) {
            clock_jump(w);
        } else if (seed % 7 == 0 && random_below(w, 6) == 0) {
            start_empty(w);
        } else {
            events[random_below(w, ARRAY_LEN(events))](w);
        }
    }
    uploader_stop(w, &w->uploaders[1]);
    model_wait_ms(w, 3 * SETTLE_MS);
    return w;
}

void model_world_free(struct model_world *w)
{
    member_stop(w);
    objstore_close(w->reliable_store);
    sim_bucket_destroy(w->bucket);
    member_fixture_deinit(&w->member);
    sim_disk_destroy(w->disk);
    old_disk_drop(w);
    cms_key_free(w->key);
    certs_env_free(&w->certs);
    mem_free(w);
}
