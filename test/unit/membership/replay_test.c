/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests that the member list follows the Raft snapshot and the log, whatever the database contains.
 *
 * A list is written as "ID ROLE URL [NAME]" for each member, separated by commas. ROLE is `v` or
 * `l`, and a removed member is "ID removed".
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/wire_scan.h"
#include "membership/replay.h"
#include "raft/raftpb.h"
#include "wire/kv.h"

enum { ENTRIES_MAX = 16, SNAPSHOT_INDEX = 100 };

static struct {
    struct raft_snapshot_meta snapshot;
    struct buf v2_json;
    struct buf data[ENTRIES_MAX];
    struct raft_entry entries[ENTRIES_MAX];
    size_t count;
    size_t unapplied; /* entries at the end that the database has not applied */
    struct schema_boot schema;
    struct semver version; /* the result */
} f;

static int teardown(void **state)
{
    (void)state;
    buf_deinit(&f.v2_json);
    for (size_t i = 0; i < f.count; i++) {
        buf_deinit(&f.data[i]);
    }
    memset(&f, 0, sizeof(f));
    return 0;
}

static struct membership parse_list(const char *text)
{
    struct membership ms = {0};
    struct strv items = {0};
    strv_split(&items, text, ',');
    for (size_t i = 0; text[0] != 0 && i < items.count; i++) {
        struct strv words = {0};
        strv_split(&words, items.items[i], ' ');
        struct member m = {.id = strtoull(words.items[0], NULL, 10),
                           .is_learner = words.items[1][0] == 'l'};
        if (words.count == 2) {
            membership_mark_removed(&ms, m.id);
        } else {
            strv_add(&m.peer_urls, slice_cstr(words.items[2]));
            m.name = mem_strdup(words.count > 3 ? words.items[3] : "");
            if (words.count > 3) {
                strv_add(&m.client_urls, slice_cstr(m.name));
            }
            (void)membership_add(&ms, &m);
        }
        strv_deinit(&words);
    }
    strv_deinit(&items);
    return ms;
}

/* Sets the snapshot's ConfState and its v2 store, which is lost if `v2` is NULL. */
static void snapshot(const char *conf, const char *v2)
{
    struct membership ms = parse_list(conf);
    f.snapshot = (struct raft_snapshot_meta){.term = 2, .index = SNAPSHOT_INDEX};
    assert_int_equal(membership_conf_state(&ms, &f.snapshot.conf), 0);
    membership_deinit(&ms);
    buf_clear(&f.v2_json);
    if (v2 != NULL) {
        ms = parse_list(v2);
        v2store_encode(&f.v2_json, &ms, (struct semver){0});
        membership_deinit(&ms);
    }
}

/* Sets the database's meta/confState. */
static void stored_conf_state(const char *conf)
{
    struct membership ms = parse_list(conf);
    f.schema.has_conf_state = true;
    assert_int_equal(membership_conf_state(&ms, &f.schema.conf_state), 0);
    membership_deinit(&ms);
}

static struct buf *entry(enum raft_entry_type type)
{
    assert_true(f.count < ENTRIES_MAX);
    f.entries[f.count] = (struct raft_entry){.type = type, .index = f.snapshot.index + f.count + 1};
    return &f.data[f.count++];
}

static void change(enum raft_conf_change_type type, unsigned id, const char *context)
{
    const struct raft_conf_change cc = {
        .type = type, .node_id = id, .context = slice_cstr(context)};
    raftpb_conf_change_encode(entry(RAFT_ENTRY_CONF_CHANGE), &cc, RAFTPB_ZEROS);
}

static void change_url(enum raft_conf_change_type type, unsigned id, const char *url)
{
    char json[100];
    snprintf(json, sizeof(json), "{\"id\":%u,\"peerURLs\":[\"%s\"],\"isLearner\":%s}", id, url,
             type == RAFT_CONF_ADD_LEARNER ? "true" : "false");
    change(type, id, json);
}

static void promote(unsigned id)
{
    struct buf json = BUF_INIT;
    member_promote_json(&json, id);
    change(RAFT_CONF_ADD_NODE, id, buf_cstr(&json));
    buf_deinit(&json);
}

static void v2_put(const char *path, const char *value)
{
    struct buf *data = entry(RAFT_ENTRY_NORMAL);
    wire_append_u64(data, 1, 7);
    wire_append_bytes(data, 2, SLICE_LIT("PUT"));
    wire_append_bytes(data, 3, slice_cstr(path));
    wire_append_bytes(data, 4, slice_cstr(value));
}

static void publish_v3(unsigned id, const char *name)
{
    struct buf attributes = BUF_INIT, body = BUF_INIT;
    wire_append_bytes(&attributes, 1, slice_cstr(name));
    wire_append_bytes(&attributes, 2, slice_cstr(name));
    wire_append_u64(&body, 1, id);
    wire_append_message(&body, 2, buf_slice(&attributes));
    wire_append_message(entry(RAFT_ENTRY_NORMAL), WIRE_INTERNAL_MEMBER_ATTR_SET, buf_slice(&body));
    buf_deinit(&attributes);
    buf_deinit(&body);
}

static int replay(const char *stored_text, struct v2store *out, struct buf *error)
{
    struct membership stored = parse_list(stored_text);
    for (size_t i = 0; i < f.count; i++) {
        f.entries[i].data = buf_slice(&f.data[i]);
    }
    const struct membership_sources in = {.snapshot = &f.snapshot,
                                          .v2_json = buf_slice(&f.v2_json),
                                          .entries = f.entries,
                                          .entry_count = f.count,
                                          .stored = &stored,
                                          .applied = f.snapshot.index + f.count - f.unapplied,
                                          .schema = &f.schema};
    int err = membership_replay(&in, out, error);
    membership_deinit(&stored);
    return err;
}

static void expect_once(const char *stored, const char *want_text)
{
    struct v2store got;
    struct membership want = parse_list(want_text);
    struct buf a = BUF_INIT, b = BUF_INIT;
    assert_int_equal(replay(stored, &got, NULL), 0);
    v2store_encode(&a, &got.membership, (struct semver){0});
    v2store_encode(&b, &want, (struct semver){0});
    assert_string_equal(buf_cstr(&a), buf_cstr(&b));
    f.version = got.cluster_version;
    membership_deinit(&got.membership);
    membership_deinit(&want);
    buf_deinit(&a);
    buf_deinit(&b);
}

/* The next start reads the corrected database, and must reach the same result. */
static void expect(const char *stored, const char *want)
{
    expect_once(stored, want);
    expect_once(want, want);
}

static void expect_refusal(const char *stored, const char *text)
{
    struct v2store got;
    struct buf error = BUF_INIT;
    assert_int_equal(replay(stored, &got, &error), ERR_MISMATCH);
    assert_non_null(strstr(buf_cstr(&error), text));
    buf_deinit(&error);
}

/* etcd 3.5.1 to 3.5.19 store only the first record of each member. */
static void log_supplies_promotions_urls_and_names(void **state)
{
    (void)state;
    change_url(RAFT_CONF_ADD_NODE, 1, "a");
    change_url(RAFT_CONF_ADD_LEARNER, 2, "b");
    v2_put("/0/members/2/attributes", "{\"name\":\"m2\",\"clientURLs\":[\"m2\"]}");
    promote(2);
    change_url(RAFT_CONF_ADD_LEARNER, 3, "c");
    publish_v3(3, "m3");
    promote(3);
    change_url(RAFT_CONF_UPDATE_NODE, 1, "x");
    expect("1 v a m1,2 l b,3 l c", "1 v x m1,2 v b m2,3 v c m3");
}

static void snapshot_supplies_promotions_urls_and_names(void **state)
{
    (void)state;
    snapshot("1 v -,2 v -,3 l -", "1 v x m1,2 v b m2,3 l c m3,4 removed");
    expect("1 v a m1,2 l b,3 l c", "1 v x m1,2 v b m2,3 l c m3,4 removed");
}

/* etcd 3.6 builds its v2 store from the stale database. */
static void conf_state_overrides_the_v2_store(void **state)
{
    (void)state;
    snapshot("1 v -,2 v -", "1 v a m1,2 l b m2,9 v z old");
    expect("1 v a m1,2 l b m2,9 v z old", "1 v a m1,2 v b m2");
}

/* Before 3.5.31, `member update` marks a learner as a voter everywhere except in Raft. etcd then
 * accepts another learner. */
static void updated_learner_stays_a_learner(void **state)
{
    (void)state;
    snapshot("1 v -,2 l -", "1 v a,2 v b");
    change_url(RAFT_CONF_ADD_LEARNER, 3, "c");
    change_url(RAFT_CONF_UPDATE_NODE, 3, "d");
    expect("1 v a,2 v b,3 v d", "1 v a,2 l b,3 l d");
}

/* A restore by etcdctl 3.4 keeps the old cluster's records, and the new members add theirs. */
static void members_of_the_restored_cluster_are_dropped(void **state)
{
    (void)state;
    snapshot("1 v -,2 v -", "1 v a,2 v b");
    publish_v3(1, "m1");
    expect("1 v a m1,2 removed,7 v a old1,8 v b old2,9 removed", "1 v a m1,2 v b");
}

/* etcd 3.4 stores a change at once, but the index only with the next key. */
static void changes_after_the_index_are_dropped(void **state)
{
    (void)state;
    expect("1 v a m1", "");
    change_url(RAFT_CONF_ADD_NODE, 1, "a");
    change_url(RAFT_CONF_ADD_NODE, 2, "b");
    expect("1 v a,2 removed,3 v c,4 removed", "1 v a,2 v b");
}

static void rejected_changes_stay_rejected(void **state)
{
    (void)state;
    snapshot("1 v -,2 l -", "1 v a,2 l b,5 removed");
    change_url(RAFT_CONF_ADD_NODE, 3, "a");    /* the URL is in use */
    change_url(RAFT_CONF_ADD_LEARNER, 4, "d"); /* too many learners */
    change_url(RAFT_CONF_ADD_NODE, 5, "e");    /* removed */
    change_url(RAFT_CONF_ADD_NODE, 2, "f");    /* exists */
    change_url(RAFT_CONF_UPDATE_NODE, 2, "a");
    promote(6);
    change(RAFT_CONF_REMOVE_NODE, 7, "");
    publish_v3(5, "removed");
    (void)entry(RAFT_ENTRY_CONF_CHANGE_V2);
    expect("1 v a,2 l b,5 removed", "1 v a,2 l b,5 removed");
}

static void database_decides_the_learner_limit(void **state)
{
    (void)state;
    snapshot("1 v -", "1 v a");
    change_url(RAFT_CONF_ADD_LEARNER, 2, "b");
    change_url(RAFT_CONF_ADD_LEARNER, 3, "c");
    change_url(RAFT_CONF_ADD_LEARNER, 4, "d");
    change(RAFT_CONF_REMOVE_NODE, 4, "");
    expect("1 v a,2 l b,3 l c,4 removed", "1 v a,2 l b,3 l c,4 removed");
    expect("1 v a", "1 v a"); /* --max-learners was 0 */
    /* This member rejected member 3, and stopped at the entry that shows that the others did not. */
    publish_v3(3, "m3");
    f.unapplied = 1;
    expect("1 v a,2 l b", "1 v a,2 l b,3 l c");
}

/* The log does not show whether a release with the fault of `member update` applied it. */
static void conf_state_decides_the_promotion_of_an_updated_learner(void **state)
{
    (void)state;
    snapshot("1 v -,2 l -", "1 v a,2 v b");
    promote(2);
    change_url(RAFT_CONF_ADD_LEARNER, 3, "c");
    change_url(RAFT_CONF_UPDATE_NODE, 3, "d");
    promote(3);
    expect("1 v a,2 v b,3 v d", "1 v a,2 l b,3 l d"); /* etcd 3.4 */
    stored_conf_state("1 v -,2 l -,3 l -");
    expect("1 v a,2 v b,3 l c", "1 v a,2 l b,3 l d");
    stored_conf_state("1 v -,2 v -,3 v -");
    expect("1 v a,2 v b,3 v d", "1 v a,2 v b,3 v d");
}

/* etcd 3.6 can reject a member because of a stale record in its database. */
static void from_3_6_on_only_the_database_shows_an_addition(void **state)
{
    (void)state;
    snapshot("1 v -", "1 v a");
    v2_put("/0/version", "3.6.0");
    change_url(RAFT_CONF_ADD_NODE, 2, "b");
    change_url(RAFT_CONF_ADD_NODE, 3, "c");
    expect("1 v a,3 v c,9 v b", "1 v a,3 v c");
}

/* etcd 3.6 saved this snapshot while it replayed the entries that follow it. */
static void v2_store_may_be_ahead_of_the_conf_state(void **state)
{
    (void)state;
    const char *final = "1 v a m1,2 v b m2,3 v d m3,4 removed,5 removed";
    snapshot("1 v -,2 l -,4 v -", final);
    stored_conf_state("1 v -,2 v -,3 v -");
    promote(2);
    change(RAFT_CONF_REMOVE_NODE, 4, "");
    change_url(RAFT_CONF_ADD_LEARNER, 5, "e");
    publish_v3(5, "m5");
    change(RAFT_CONF_REMOVE_NODE, 5, "");
    change_url(RAFT_CONF_ADD_LEARNER, 3, "c");
    publish_v3(3, "m3");
    promote(3);
    change_url(RAFT_CONF_UPDATE_NODE, 3, "d");
    expect(final, final);
}

static void rejected_learner_is_added_as_voter_with_the_same_id(void **state)
{
    (void)state;
    snapshot("1 v -,2 l -", "1 v a,2 l b");
    change_url(RAFT_CONF_ADD_LEARNER, 3, "c");
    change_url(RAFT_CONF_ADD_NODE, 3, "c");
    expect("1 v a,2 l b,3 v c", "1 v a,2 l b,3 v c");
}

static void without_a_v2_store_the_database_supplies_the_urls(void **state)
{
    (void)state;
    snapshot("1 v -,2 v -,3 l -,4 v -", NULL);
    stored_conf_state("1 v -,2 v -,3 v -,6 l -");
    promote(3);
    change_url(RAFT_CONF_ADD_NODE, 5, "d");    /* rejected: member 4 had this URL */
    change_url(RAFT_CONF_UPDATE_NODE, 2, "d"); /* rejected too */
    change(RAFT_CONF_REMOVE_NODE, 4, "");
    change_url(RAFT_CONF_ADD_LEARNER, 6, "f");
    expect("1 v a m1,2 l b m2,3 l c,4 removed,6 l f,8 removed,9 v z",
           "1 v a m1,2 v b m2,3 v c,4 removed,6 l f,8 removed");
}

static void version_comes_from_the_log_if_it_has_one(void **state)
{
    (void)state;
    snapshot("1 v -", "1 v a");
    f.schema.cluster_version = (struct semver){3, 4, 0};
    expect("1 v a", "1 v a");
    assert_int_equal(f.version.minor, 4);
    v2_put("/0/version", "3.5.0");
    expect("1 v a", "1 v a");
    assert_int_equal(f.version.minor, 5);
}

static void irreconcilable_sources_are_refused(void **state)
{
    (void)state;
    snapshot("1 v -,2 v -", "1 v a");
    expect_refusal("1 v a", "member 2 is in Raft's configuration");
    snapshot("", NULL); /* the WAL of etcd 3.4 without its `.snap` file */
    expect_refusal("1 v a", "no valid list of voters");
    snapshot("1 v -", "1 v a");
    f.snapshot.conf.learners = f.snapshot.conf.voters;
    expect_refusal("1 v a", "no valid list of voters");
    snapshot("1 v -", "1 v a");
    publish_v3(2, "m2");
    expect_refusal("1 v a,2 v b", "member 2 published its name in log entry 101");
    (void)teardown(NULL);
    snapshot("1 v -", "1 v a");
    change(RAFT_CONF_ADD_NODE, 2, "{");
    expect_refusal("1 v a", "log entry 101 is malformed");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(log_supplies_promotions_urls_and_names, teardown),
        cmocka_unit_test_teardown(snapshot_supplies_promotions_urls_and_names, teardown),
        cmocka_unit_test_teardown(conf_state_overrides_the_v2_store, teardown),
        cmocka_unit_test_teardown(updated_learner_stays_a_learner, teardown),
        cmocka_unit_test_teardown(members_of_the_restored_cluster_are_dropped, teardown),
        cmocka_unit_test_teardown(changes_after_the_index_are_dropped, teardown),
        cmocka_unit_test_teardown(rejected_changes_stay_rejected, teardown),
        cmocka_unit_test_teardown(database_decides_the_learner_limit, teardown),
        cmocka_unit_test_teardown(conf_state_decides_the_promotion_of_an_updated_learner, teardown),
        cmocka_unit_test_teardown(from_3_6_on_only_the_database_shows_an_addition, teardown),
        cmocka_unit_test_teardown(v2_store_may_be_ahead_of_the_conf_state, teardown),
        cmocka_unit_test_teardown(rejected_learner_is_added_as_voter_with_the_same_id, teardown),
        cmocka_unit_test_teardown(without_a_v2_store_the_database_supplies_the_urls, teardown),
        cmocka_unit_test_teardown(version_comes_from_the_log_if_it_has_one, teardown),
        cmocka_unit_test_teardown(irreconcilable_sources_are_refused, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
