/* SPDX-License-Identifier: Apache-2.0 */
#include "age_fixture.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/datadir/restore.h"
#include "base/log.h"
#include "core/db_access.h"
#include "mvcc/offline_reader.h"

enum { FIRST_REVISION = 10000000 };

/* ---- counting ---- */

/* A request belongs to the component whose state contains its objstore_call. */
static struct age_cost *cost_of(struct age_fixture *a, const struct sim_bucket_response *r)
{
    if (r->store == a->fetch.store) {
        return &a->reader;
    }
    uintptr_t offset = (uintptr_t)r->call - (uintptr_t)&a->agent.prune;
    return offset < sizeof(a->agent.prune) ? &a->retention : &a->uploader;
}

static void on_response(void *arg, const struct sim_bucket_response *r)
{
    struct age_cost *cost = cost_of(arg, r);
    cost->requests++;
    cost->names += r->call->count;
    cost->removals += r->is_removal;
    cost->piece_reads += r->call->bytes != NULL && strstr(r->name, "/image/") != NULL;
}

/* ---- lifecycle ---- */

static void wait_run(void *arg)
{
    mf_wait_ms(arg, 0);
}

static void wait_stop(void *arg)
{
    (void)arg;
}

static void log_discard(void *arg, const struct log_line *line)
{
    (void)arg;
    (void)line;
}

/* Leaves room for the revisions of an artificial past. */
static void revision_bump(struct age_fixture *a)
{
    struct driver_config *config = &a->member.config;
    const struct restore_conf conf = {.disk = sim_disk_env(a->disk),
                                      .file = "d/member/snap/db",
                                      .name = config->name,
                                      .initial_cluster = config->initial_cluster,
                                      .initial_cluster_token = config->initial_cluster_token,
                                      .initial_advertise_peer_urls = config->advertise_peer_urls,
                                      .data_dir = "bumped",
                                      .wal_dir = "",
                                      .bump_revision = FIRST_REVISION,
                                      .is_mark_compacted = true,
                                      .is_skip_hash_check = true};
    assert_int_equal(mf_stop(&a->member), 0);
    assert_int_equal(restore_snapshot(&conf, &a->error), 0);
    config->data_dir = conf.data_dir;
    assert_int_equal(mf_start(&a->member), 0);
}

struct age_fixture *age_create(void)
{
    struct age_fixture *a = mem_zalloc(sizeof(*a));
    if (getenv("AGE_VERBOSE") == NULL) {
        log_sink_set(log_discard, NULL);
    }
    a->disk = sim_disk_create();
    member_fixture_init(&a->member, sim_disk_env(a->disk));
    assert_int_equal(mf_start(&a->member), 0);
    (void)age_write(a);
    revision_bump(a);
    a->timeline = (struct backup_timeline){1, core_cluster_id(driver_core(a->member.driver))};
    a->fetch.wait = (struct env_wait){wait_run, wait_stop, NULL, &a->member};
    age_bucket_use(a, sim_bucket_create(sim_of(a->member.sim), 1));
    return a;
}

void age_destroy(struct age_fixture *a)
{
    backup_fetch_deinit(&a->fetch);
    objstore_close(a->fetch.store);
    sim_bucket_destroy(a->bucket);
    member_fixture_deinit(&a->member);
    sim_disk_destroy(a->disk);
    buf_deinit(&a->error);
    mem_free(a);
}

void age_bucket_use(struct age_fixture *a, struct sim_bucket *bucket)
{
    if (a->fetch.store != NULL) {
        objstore_close(a->fetch.store);
    }
    a->bucket = bucket;
    a->fetch.store = sim_bucket_open(bucket, a->member.sim, true);
    sim_bucket_observe(bucket, on_response, a);
}

/* ---- the member ---- */

void age_agent_start(struct age_fixture *a, const char *retention)
{
    a->agent = (struct backup_agent){.options = {.driver = a->member.driver,
                                                 .data_dir = a->member.config.data_dir,
                                                 .piece_bytes = a->piece_bytes,
                                                 .interval_ms = AGE_INTERVAL_S * 1000}};
    assert_int_equal(backup_retention_parse(retention, &a->agent.options.retention, &a->error), 0);
    backup_agent_init(&a->agent, sim_bucket_open(a->bucket, &a->member.env, false));
    backup_agent_start(&a->agent);
}

static void flag_set(void *arg)
{
    *(bool *)arg = true;
}

static bool flag_is_set(void *arg)
{
    return *(bool *)arg;
}

void age_agent_stop(struct age_fixture *a)
{
    bool is_stopped = false;
    backup_agent_prepare_stop(&a->agent);
    backup_agent_stop(&a->agent, flag_set, &is_stopped);
    assert_true(sim_run_until(sim_of(a->member.sim), flag_is_set, &is_stopped, 10000));
    backup_agent_deinit(&a->agent);
}

void age_retention_await(struct age_fixture *a)
{
    for (int seconds = 0; a->agent.prune.is_busy; seconds++) {
        assert_true(seconds < AGE_DAY_S);
        mf_wait_ms(&a->member, 1000);
    }
}

bool age_is_green(struct age_fixture *a)
{
    struct backup_agent_status *s = mem_alloc(sizeof(*s));
    assert_true(backup_agent_evaluate(&a->agent, s));
    buf_clear(&a->error);
    for (size_t i = 0; i < s->status.count; i++) {
        buf_printf(&a->error, "[%s] ", backup_causes[s->status.findings[i].id].name);
        backup_finding_text(&s->status.findings[i], &a->error);
    }
    bool is_green = s->status.severity <= BACKUP_NOTE;
    mem_free(s);
    return is_green;
}

int64_t age_revision(const struct age_fixture *a)
{
    return mvcc_rev(core_store_for_backup(driver_core(a->member.driver)));
}

int64_t age_write(struct age_fixture *a)
{
    char value[24];
    (void)snprintf(value, sizeof(value), "%" PRId64, age_revision(a) + 1);
    assert_int_equal(mf_put(&a->member, "revision", value), 0);
    return age_revision(a);
}

/* ---- reading the repository ---- */

static void file_check(struct env_disk *disk, int64_t revision)
{
    struct bolt_tx *tx;
    struct mvcc_offline_reader *reader;
    struct mvcc_offline_record record;
    char value[24];
    (void)snprintf(value, sizeof(value), "%" PRId64, revision);
    assert_int_equal(bolt_open_readonly(disk, "point", NULL, &tx), 0);
    assert_int_equal(mvcc_offline_open(tx, &reader), 0);
    assert_int_equal(mvcc_offline_get(reader, SLICE_LIT("revision"), BACKUP_REV_MAX, &record), 0);
    assert_true(slice_equal_cstr(record.kv.value, value));
    mvcc_offline_release(&record);
    mvcc_offline_close(reader);
    bolt_close_readonly(tx);
}

int64_t age_restore(struct age_fixture *a, struct backup_target target)
{
    struct sim_disk *disk = sim_disk_create();
    struct backup_timeline_info *timelines;
    struct backup_point point;
    size_t count, chosen;
    buf_clear(&a->error);
    a->fetch.disk = sim_disk_env(disk);
    assert_int_equal(backup_fetch_timelines(&a->fetch, &timelines, &count, &a->error), 0);
    assert_int_equal(count, 1);
    int err = backup_fetch_target(&a->fetch, timelines, count, 0, target, "point", &chosen, &point,
                                  &a->error);
    if (err == 0) {
        file_check(a->fetch.disk, point.revision);
    }
    mem_free(timelines);
    sim_disk_destroy(disk);
    return err == 0 ? point.revision : 0;
}

void age_verify(struct age_fixture *a)
{
    struct sim_disk *disk = sim_disk_create();
    struct backup_verify_result result;
    buf_clear(&a->error);
    a->fetch.disk = sim_disk_env(disk);
    if (backup_verify(&a->fetch, a->timeline, "point", &result, &a->error) != 0 ||
        result.outcome != BACKUP_EQUAL) {
        fail_msg("verification failed: %s", buf_cstr(&a->error));
    }
    assert_int_equal(backup_verify_publish(&a->fetch, a->timeline, &result, 0, &a->error), 0);
    backup_agent_verified(&a->agent, "");
    sim_disk_destroy(disk);
}

static void on_object(void *arg, const char *name, struct rcbuf *bytes)
{
    assert_int_equal(backup_list_add(arg, name, bytes->len), 0);
}

void age_list(const struct age_fixture *a, struct backup_list *out)
{
    backup_list_init(out, a->timeline);
    sim_bucket_walk(a->bucket, on_object, out);
}
