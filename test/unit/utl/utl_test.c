/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the offline tools on snapshots made by etcd 3.7.1 and 3.5. The expected values are the
 * output of etcdutl 3.7.1.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "utl/utl.h"
#include "bolt/meta.h"
#include "backup/datadir/restore.h"
#include "os/os.h"
#include "snap/snap.h"
#include "wal/wal.h"

#define SNAPSHOT TEST_DATA "/ctl/snapshot-3.7.db"
#define SNAPSHOT_35 TEST_DATA "/ctl/snapshot-3.5.db"
#define CLUSTER "m1=http://127.0.0.1:36001,m2=http://127.0.0.1:36002,m3=http://127.0.0.1:36003"

struct fixture {
    struct env *env;
    char dir[64];
    struct buf reason;
    char data_dir[96];
    char db[128];
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    assert_int_equal(os_env_create(&(struct os_options){.no_workers = true}, &f->env), 0);
    snprintf(f->dir, sizeof(f->dir), "/tmp/cairn_utl_test.XXXXXX");
    assert_non_null(mkdtemp(f->dir));
    snprintf(f->data_dir, sizeof(f->data_dir), "%s/data", f->dir);
    snprintf(f->db, sizeof(f->db), "%s/member/snap/db", f->data_dir);
    buf_init(&f->reason);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    (void)env_remove_all(f->env->disk, f->dir);
    buf_deinit(&f->reason);
    os_env_destroy(f->env);
    free(f);
    return 0;
}

static struct restore_conf conf_of(struct fixture *f)
{
    return (struct restore_conf){.disk = f->env->disk,
                                 .append_errno = os_append_errno,
                                 .file = SNAPSHOT,
                                 .name = "m1",
                                 .initial_cluster = CLUSTER,
                                 .initial_cluster_token = "tok",
                                 .initial_advertise_peer_urls = "http://127.0.0.1:36001",
                                 .data_dir = f->data_dir,
                                 .wal_dir = ""};
}

static void check_hash(struct fixture *f, const char *path, int64_t rev, uint32_t hash)
{
    struct print_db_hashkv h;
    assert_int_equal(utl_hashkv(f->env, path, rev, 1000, &h, &f->reason), 0);
    assert_int_equal(h.hash, hash);
}

static void status_matches_etcdutl(void **state)
{
    struct fixture *f = *state;
    struct utl_status st;
    assert_int_equal(utl_status(f->env, SNAPSHOT, &st, &f->reason), 0);
    assert_int_equal(st.hash, 0xe2a2fab0);
    assert_int_equal(st.revision, 37);
    assert_int_equal(st.total_key, 34);
    assert_int_equal(st.total_size, 24576);
    assert_string_equal(st.version, "3.7.0");
    assert_int_equal(utl_status(f->env, SNAPSHOT_35, &st, &f->reason), 0);
    assert_int_equal(st.hash, 0x75703b70);
    assert_int_equal(st.total_key, 3);
    assert_int_equal(st.total_pair, 9);
    assert_string_equal(st.version, "");
    assert_int_not_equal(utl_status(f->env, "/nonexistent", &st, &f->reason), 0);
    assert_string_equal(buf_cstr(&f->reason), "stat /nonexistent: no such file or directory");
    buf_clear(&f->reason);
    assert_int_not_equal(utl_status(f->env, TEST_DATA "/ctl/print.txt", &st, &f->reason), 0);
    assert_non_null(strstr(buf_cstr(&f->reason), "is not a snapshot"));
}

static void hashkv_matches_etcdutl(void **state)
{
    struct fixture *f = *state;
    struct print_db_hashkv h;
    check_hash(f, SNAPSHOT, 0, 1529296096u);
    check_hash(f, SNAPSHOT, 25, 1360645692u);
    check_hash(f, SNAPSHOT, 30, 290570018u);
    check_hash(f, SNAPSHOT, 21, 2337493729u);
    assert_int_not_equal(utl_hashkv(f->env, SNAPSHOT, 2, 0, &h, &f->reason), 0);
    assert_string_equal(buf_cstr(&f->reason), "mvcc: required revision has been compacted");
    buf_clear(&f->reason);
    assert_int_not_equal(utl_hashkv(f->env, SNAPSHOT, 99999, 0, &h, &f->reason), 0);
    assert_string_equal(buf_cstr(&f->reason), "mvcc: required revision is a future revision");
}

static void check_log(struct fixture *f)
{
    char dir[128];
    struct wal *w;
    struct wal_contents contents;
    snprintf(dir, sizeof(dir), "%s/member/wal", f->data_dir);
    struct wal_options opts = {.disk = f->env->disk, .dir = dir};
    wal_contents_init(&contents);
    assert_int_equal(wal_open(&opts, (struct raft_entry_id){0, 0}, false, &w), 0);
    assert_int_equal(wal_read_all(w, &contents), 0);
    assert_int_equal(contents.count, 3);
    assert_int_equal(contents.metadata.node_id, 0x6ab7b2a2e895fa54);
    assert_int_equal(contents.metadata.cluster_id, 0x612c7c555cf3d903);
    assert_int_equal(contents.hard_state.term, 1);
    assert_int_equal(contents.hard_state.commit, 3);
    assert_int_equal(contents.hard_state.vote, 0x6ab7b2a2e895fa54);
    wal_contents_deinit(&contents);
    (void)wal_close(w);
}

static void check_snap(struct fixture *f)
{
    char dir[128];
    struct snap_file s;
    snprintf(dir, sizeof(dir), "%s/member/snap", f->data_dir);
    snap_file_init(&s);
    snap_load(f->env->disk, dir, &(struct raft_snapshot_meta){.term = 1, .index = 3}, &s);
    assert_int_equal(s.meta.conf.voters.count, 3);
    assert_int_equal(s.meta.conf.voters.ids[1], 0xa4c236277d9a561c);
    snap_file_deinit(&s);
}

static void restore_matches_etcdutl(void **state)
{
    struct fixture *f = *state;
    struct restore_conf conf = conf_of(f);
    struct utl_status st;
    assert_int_equal(restore_snapshot(&conf, &f->reason), 0);
    /* The hash of all buckets equals that of etcdutl's restore with the same settings. */
    assert_int_equal(utl_status(f->env, f->db, &st, &f->reason), 0);
    assert_int_equal(st.hash, 0x3352d84b);
    check_hash(f, f->db, 0, 1529296096u);
    check_log(f);
    check_snap(f);
    /* A second restore into the same directory fails. */
    assert_int_not_equal(restore_snapshot(&conf, &f->reason), 0);
    struct buf want = BUF_INIT;
    buf_printf(&want, "data-dir \"%s\" not empty or could not be read", f->data_dir);
    assert_string_equal(buf_cstr(&f->reason), buf_cstr(&want));
    buf_deinit(&want);
}

/* etcd falls back to the older meta page if the newer one is corrupt. It must not find the members
 * of the old cluster there. */
static void both_meta_pages_show_the_restored_cluster(void **state)
{
    struct fixture *f = *state;
    struct restore_conf conf = conf_of(f);
    struct buf file = BUF_INIT;
    struct meta first, second;
    assert_int_equal(restore_snapshot(&conf, &f->reason), 0);
    assert_int_equal(env_read_file(f->env->disk, f->db, 1 << 26, &file), 0);
    assert_int_equal(meta_decode(file.data, &first), 0);
    assert_int_equal(meta_decode(file.data + first.page_size, &second), 0);
    assert_int_equal(first.root, second.root);
    buf_deinit(&file);
}

static void bumps_the_revision(void **state)
{
    struct fixture *f = *state;
    struct restore_conf conf = conf_of(f);
    struct print_db_hashkv h;
    struct utl_status st;
    conf.bump_revision = 1000;
    conf.is_mark_compacted = true;
    assert_int_equal(restore_snapshot(&conf, &f->reason), 0);
    assert_int_equal(utl_hashkv(f->env, f->db, 0, 0, &h, &f->reason), 0);
    assert_int_equal(h.hash_revision, 1037);
    assert_int_equal(h.compact_revision, 1037);
    assert_int_equal(utl_status(f->env, f->db, &st, &f->reason), 0);
    assert_int_equal(st.revision, 1037);
}

static void defragments(void **state)
{
    struct fixture *f = *state;
    struct restore_conf conf = conf_of(f);
    struct utl_status before;
    struct utl_status after;
    assert_int_equal(restore_snapshot(&conf, &f->reason), 0);
    assert_int_equal(utl_status(f->env, f->db, &before, &f->reason), 0);
    assert_int_equal(utl_defrag(f->env, f->data_dir, 1000, &f->reason), 0);
    assert_int_equal(utl_status(f->env, f->db, &after, &f->reason), 0);
    assert_int_equal(before.hash, after.hash);
    assert_int_not_equal(utl_defrag(f->env, f->dir, 1000, &f->reason), 0);
    assert_non_null(strstr(buf_cstr(&f->reason), "/member/snap/db: no such file or directory"));
}

/* ---- migrate ---- */

static int migrate(struct fixture *f, const char *target, bool is_forced)
{
    struct utl_migrate_conf conf = {
        .env = f->env, .data_dir = f->data_dir, .is_forced = is_forced, .lock_timeout_ms = 1000};
    buf_clear(&f->reason);
    assert_int_equal(utl_migrate_target(slice_cstr(target), &conf.target, &f->reason), 0);
    return utl_migrate(&conf, &f->reason);
}

static void check_version(struct fixture *f, const char *version)
{
    struct utl_status st;
    assert_int_equal(utl_status(f->env, f->db, &st, &f->reason), 0);
    assert_string_equal(st.version, version);
}

/* Appends a WAL entry that only 3.7 can read. */
static void log_newer_entry(struct fixture *f)
{
    static const uint8_t test[] = {0xe2, 0xea, 0x04, 0x07, 0x0a, 0x05, '3', '.', '7', '.', '0'};
    char dir[128];
    struct wal *w;
    struct wal_contents c;
    snprintf(dir, sizeof(dir), "%s/member/wal", f->data_dir);
    const struct wal_options o = {.disk = f->env->disk, .dir = dir};
    wal_contents_init(&c);
    assert_int_equal(wal_recover(&o, (struct raft_entry_id){.term = 1, .index = 3}, &w, &c), 0);
    const struct raft_entry e = {.term = 1, .index = 4, .data = slice_make(test, sizeof(test))};
    const struct raft_hard_state hs = {.term = 1, .commit = 4};
    assert_int_equal(wal_append(w, &e, 1, &hs), 0);
    assert_int_equal(wal_close(w), 0);
    wal_contents_deinit(&c);
}

static void migrates_both_ways(void **state)
{
    struct fixture *f = *state;
    struct restore_conf conf = conf_of(f);
    assert_int_equal(restore_snapshot(&conf, &f->reason), 0);
    static const struct {
        const char *target, *version;
    } steps[] = {{"3.5", ""}, {"3.5", ""}, {"3.7", "3.7.0"}, {"3.6", "3.6.0"}, {"3.7", "3.7.0"}};
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        assert_int_equal(migrate(f, steps[i].target, false), 0);
        check_version(f, steps[i].version);
    }
    assert_int_equal(migrate(f, "3.9", false), ERR_VERSION);
    assert_string_equal(buf_cstr(&f->reason),
                        "cannot create migration plan: version \"3.8.0\" is not supported");
    log_newer_entry(f);
    assert_int_equal(migrate(f, "3.6", false), ERR_AGAIN);
    assert_string_equal(buf_cstr(&f->reason),
                        "cannot downgrade storage, WAL contains newer entries, as the target "
                        "version (3.6.0) is lower than the version (3.7.0) detected from WAL logs");
    check_version(f, "3.7.0");
    assert_int_equal(migrate(f, "3.6", true), 0);
    check_version(f, "3.6.0");
}

static void rejects_invalid_target_versions(void **state)
{
    struct fixture *f = *state;
    static const struct {
        const char *target, *text;
    } cases[] = {
        {"3", "wrong target version format, expected \"X.Y\", got \"3\""},
        {"3.6.1", "wrong target version format, expected \"X.Y\", got \"3.6.1\""},
        {"3.x", "failed to parse target version: strconv.ParseInt: parsing \"x\": invalid syntax"},
        {"3.6-a", "failed to parse target version: 3.6 is not in dotted-tri format"},
        {"3.4", "target version \"3.4\" not supported. Minimal \"3.5\""},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct semver v;
        buf_clear(&f->reason);
        assert_int_not_equal(utl_migrate_target(slice_cstr(cases[i].target), &v, &f->reason), 0);
        assert_string_equal(buf_cstr(&f->reason), cases[i].text);
    }
}

/* Writes a copy of the snapshot with one bit flipped and the last `cut` bytes removed. */
static void corrupt_copy(struct fixture *f, char *path, size_t size, size_t cut)
{
    struct buf bytes = BUF_INIT;
    snprintf(path, size, "%s/copy.db", f->dir);
    assert_int_equal(env_read_file(f->env->disk, SNAPSHOT, 1 << 20, &bytes), 0);
    bytes.data[5000] ^= 1;
    bytes.len -= cut;
    assert_int_equal(env_write_file(f->env->disk, path, buf_slice(&bytes), 0600), 0);
    buf_deinit(&bytes);
}

static void check_rejected(struct fixture *f, const struct restore_conf *conf, const char *text)
{
    buf_clear(&f->reason);
    assert_int_not_equal(restore_snapshot(conf, &f->reason), 0);
    assert_int_equal(strncmp(buf_cstr(&f->reason), text, strlen(text)), 0);
    /* A failed restore leaves no member directory. */
    char member[128];
    snprintf(member, sizeof(member), "%s/member", f->data_dir);
    assert_false(env_exists(f->env->disk, member));
}

static void rejects_invalid_snapshots(void **state)
{
    struct fixture *f = *state;
    struct restore_conf conf = conf_of(f);
    char path[96];
    conf.file = "/nonexistent";
    check_rejected(f, &conf, "open /nonexistent: no such file or directory");
    corrupt_copy(f, path, sizeof(path), 0);
    conf.file = path;
    check_rejected(f, &conf, "expected sha256 [");
    corrupt_copy(f, path, sizeof(path), 32);
    check_rejected(f, &conf, "snapshot missing hash but --skip-hash-check=false");
    assert_int_equal(env_write_file(f->env->disk, path, SLICE_LIT("short"), 0600), 0);
    conf.is_skip_hash_check = true;
    check_rejected(f, &conf, path);
    conf.file = TEST_DATA "/ctl/print.txt";
    check_rejected(f, &conf, TEST_DATA "/ctl/print.txt is not a snapshot");
}

static void rejects_invalid_clusters(void **state)
{
    struct fixture *f = *state;
    struct restore_conf conf = conf_of(f);
    conf.name = "zzz";
    check_rejected(f, &conf,
                   "couldn't find local name \"zzz\" in the initial cluster configuration");
    conf = conf_of(f);
    conf.initial_advertise_peer_urls = "bogus";
    check_rejected(f, &conf, "URL scheme must be http, https, unix, or unixs: bogus");
    conf = conf_of(f);
    conf.initial_advertise_peer_urls = "http://127.0.0.1:1";
    check_rejected(f, &conf, "--initial-cluster has m1=http://127.0.0.1:36001 but missing from ");
    conf = conf_of(f);
    conf.initial_cluster = "m1=http://127.0.0.1:36001,m2=http://127.0.0.1:36001";
    check_rejected(f, &conf, "initial cluster m1=");
}

static void dir_make(struct fixture *f, char *path, size_t size, const char *name)
{
    (void)snprintf(path, size, "%s/%s", f->dir, name);
    assert_int_equal(env_mkdir_all(f->env->disk, path, 0700), 0);
}

/* A restore preserves existing symbolic links, mount points and unrelated files. */
static void restore_keeps_existing_files(void **state)
{
    struct fixture *f = *state;
    struct restore_conf conf = conf_of(f);
    char target[96], wal[96], file[128], found[128];
    dir_make(f, target, sizeof(target), "volume");
    dir_make(f, found, sizeof(found), "volume/lost+found");
    (void)snprintf(wal, sizeof(wal), "%s/wal", f->dir);
    (void)snprintf(file, sizeof(file), "%s/letters", target);
    assert_int_equal(symlink(target, wal), 0);
    conf.wal_dir = wal;
    assert_int_equal(env_write_file(f->env->disk, file, SLICE_LIT("dear"), 0600), 0);
    check_rejected(f, &conf, "wal-dir ");
    assert_true(env_exists(f->env->disk, file));
    assert_int_equal(f->env->disk->ops->unlink(f->env->disk, file), 0);
    conf.file = TEST_DATA "/ctl/print.txt"; /* fails after the directory checks */
    conf.is_skip_hash_check = true;
    check_rejected(f, &conf, TEST_DATA "/ctl/print.txt is not a snapshot");
    conf.file = SNAPSHOT;
    assert_int_equal(restore_snapshot(&conf, &f->reason), 0);
    assert_true(wal_exists(f->env->disk, target));
    assert_true(env_exists(f->env->disk, found));
    assert_true(env_exists(f->env->disk, f->db));
}

int main(void)
{
#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(status_matches_etcdutl),       TEST(hashkv_matches_etcdutl),
        TEST(restore_matches_etcdutl),      TEST(both_meta_pages_show_the_restored_cluster),
        TEST(bumps_the_revision),           TEST(defragments),
        TEST(migrates_both_ways),           TEST(rejects_invalid_target_versions),
        TEST(rejects_invalid_snapshots),    TEST(rejects_invalid_clusters),
        TEST(restore_keeps_existing_files),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
