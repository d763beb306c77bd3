/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the peer requests and checks with which a member bootstraps or joins a cluster.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "membership/cluster_query.h"

/* A canned peer response. Requests to any other URL are refused. */
struct endpoint {
    const char *url; /* including the path */
    uint64_t cluster_id;
    const char *body;
};

struct fixture {
    const struct endpoint *endpoints; /* ends with a NULL url */
    struct buf requested;             /* requested URLs in order, each followed by a space */
    struct buf error;
    struct strv advertised;
    struct cluster_query_result result;
};

static void fixture_deinit(struct fixture *s)
{
    buf_deinit(&s->requested);
    buf_deinit(&s->error);
    strv_deinit(&s->advertised);
}

static struct cluster_query_response reply_of(const struct fixture *s, const char *url)
{
    for (const struct endpoint *p = s->endpoints; p->url != NULL; p++) {
        if (strcmp(p->url, url) == 0) {
            return (struct cluster_query_response){.cluster_id = p->cluster_id,
                                                   .body = slice_cstr(p->body)};
        }
    }
    return (struct cluster_query_response){.err = ERR_REFUSED};
}

static int run(struct fixture *s, bool is_existing, const char *cluster, const char *name)
{
    struct cluster_query *j;
    strv_add(&s->advertised, SLICE_LIT("http://h:1"));
    struct cluster_query_options o = {.initial_cluster = cluster,
                                      .token = "tok",
                                      .name = name,
                                      .advertised = &s->advertised,
                                      .is_existing = is_existing,
                                      .max_learners = 1,
                                      .request_timeout_ms = 7000};
    int err = cluster_query_create(&o, &j, &s->error);
    if (err != 0) {
        return err;
    }
    struct cluster_query_request q;
    for (int i = 0; cluster_query_next_request(j, &q); i++) {
        struct buf url = BUF_INIT;
        assert_true(i < 100);
        buf_printf(&url, "%s%s", q.url, q.path);
        buf_printf(&s->requested, "%s ", buf_cstr(&url));
        struct cluster_query_response r = reply_of(s, buf_cstr(&url));
        cluster_query_on_response(j, &r);
        buf_deinit(&url);
    }
    err = cluster_query_finish(j, &s->result, &s->error);
    cluster_query_destroy(j);
    return err;
}

#define CLUSTER "n1=http://h:1,n2=http://h:2,n3=http://h:3,n3=http://h:33"
#define MEMBER(id, url, rest) "{\"id\":" id ",\"peerURLs\":[" url "]" rest "}"
#define THREE                                                                                      \
    "[" MEMBER("11", "\"http://h:1\"", "") "," MEMBER(                                             \
        "22", "\"http://h:2\"",                                                                    \
        ",\"name\":\"old2\"") "," MEMBER("33", "\"http://h:3\",\"http://h:33\"", "") "]\n"

static void new_cluster_is_bootstrapped(void **state)
{
    (void)state;
    static const struct endpoint endpoints[] = {{"http://h:2/members", 0xabc, "null\n"},
                                                {"http://h:3/members", 0xabc, "[]"},
                                                {NULL, 0, NULL}};
    struct fixture s = {.endpoints = endpoints};
    assert_int_equal(run(&s, false, CLUSTER, "n1"), 0);
    /* An empty list comes from a member that is still joining, so the others are queried too. */
    assert_string_equal(buf_cstr(&s.requested),
                        "http://h:2/members http://h:3/members http://h:33/members ");
    assert_int_equal(s.result.members.count, 3);
    assert_int_equal(s.result.remotes.count, 0);
    assert_int_equal(s.result.compat_version, COMPAT_LATEST);
    assert_true(s.result.cluster_id == membership_cluster_id(&s.result.members));
    assert_true(s.result.member_id == membership_find_name(&s.result.members, "n1")->id);
    cluster_query_result_deinit(&s.result);
    fixture_deinit(&s);
}

static void unreachable_peers_fail_only_a_join(void **state)
{
    (void)state;
    static const struct endpoint endpoints[] = {{NULL, 0, NULL}};
    struct fixture s = {.endpoints = endpoints};
    assert_int_equal(run(&s, false, CLUSTER, "n1"), 0);
    assert_string_equal(buf_cstr(&s.requested),
                        "http://h:2/members http://h:3/members http://h:33/members ");
    cluster_query_result_deinit(&s.result);
    fixture_deinit(&s);
    s = (struct fixture){.endpoints = endpoints};
    assert_int_equal(run(&s, true, CLUSTER, "n1"), ERR_NOT_FOUND);
    assert_string_equal(buf_cstr(&s.error),
                        "cannot fetch cluster info from peer urls: could not retrieve cluster "
                        "information from the given URLs");
    fixture_deinit(&s);
}

static void second_bootstrap_is_rejected(void **state)
{
    (void)state;
    /* The ID of n1 is derived from its URL and the token. */
    struct strv urls = {0};
    struct buf body = BUF_INIT, want = BUF_INIT;
    strv_add(&urls, SLICE_LIT("http://h:1"));
    uint64_t id = member_id_compute(&urls, "tok", -1);
    buf_printf(&body,
               "[{\"id\":%llu,\"peerURLs\":[\"http://h:1\"],\"clientURLs\":[\"http://c:1\"]}]",
               (unsigned long long)id);
    buf_printf(&want, "member %llx has already been bootstrapped", (unsigned long long)id);
    const struct endpoint endpoints[] = {{"http://h:2/members", 0, "null"},
                                         {"http://h:3/members", 0x1f, buf_cstr(&body)},
                                         {NULL, 0, NULL}};
    struct fixture s = {.endpoints = endpoints};
    assert_int_equal(run(&s, false, CLUSTER, "n1"), ERR_EXISTS);
    assert_string_equal(buf_cstr(&s.error), buf_cstr(&want));
    /* A response with an invalid cluster ID is ignored. */
    assert_string_equal(buf_cstr(&s.requested), "http://h:2/members http://h:3/members ");
    fixture_deinit(&s);
    strv_deinit(&urls);
    buf_deinit(&body);
    buf_deinit(&want);
}

static void only_an_added_member_is_told_to_join(void **state)
{
    (void)state;
    struct strv urls = {0};
    strv_add(&urls, SLICE_LIT("http://h:1"));
    uint64_t own_id = member_id_compute(&urls, "tok", -1);
    for (uint64_t id = own_id; id <= own_id + 1; id++) {
        struct buf body = BUF_INIT;
        buf_printf(&body, "[" MEMBER("%llu", "\"http://h:1\"", "") "]", (unsigned long long)id);
        const struct endpoint endpoints[] = {
            {"http://h:2/members", 0x2f, "[" MEMBER("5", "\"http://h:2\"", ",\"name\":\"n2\"") "]"},
            {"http://h:3/members", 0x1f, buf_cstr(&body)},
            {NULL, 0, NULL}};
        struct fixture s = {.endpoints = endpoints};
        assert_int_equal(run(&s, false, CLUSTER, "n1"), id == own_id ? 0 : ERR_EXISTS);
        assert_true(id == own_id || strstr(buf_cstr(&s.error), "CLUSTER=n1=http://h:1") != NULL);
        cluster_query_result_deinit(&s.result);
        fixture_deinit(&s);
        buf_deinit(&body);
    }
    strv_deinit(&urls);
}

static void join_adopts_ids_and_version(void **state)
{
    (void)state;
    static const struct endpoint endpoints[] = {
        {"http://h:2/members", 0xf00d, "rubbish"},
        {"http://h:3/members", 0xf00d, THREE},
        {"http://h:2/version", 0, "{\"etcdserver\":\"3.6.14\",\"etcdcluster\":\"3.6.0\"}"},
        {"http://h:33/version", 0, "{\"etcdserver\":\"3.6.1\",\"etcdcluster\":\"3.6.0\"}"},
        {NULL, 0, NULL}};
    struct fixture s = {.endpoints = endpoints};
    assert_int_equal(run(&s, true, CLUSTER, "n1"), 0);
    assert_string_equal(buf_cstr(&s.requested),
                        "http://h:2/members http://h:3/members http://h:2/version "
                        "http://h:3/version http://h:33/version ");
    assert_int_equal(s.result.member_id, 11);
    assert_true(s.result.cluster_id == 0xf00d);
    assert_int_equal(s.result.compat_version, COMPAT_3_6);
    assert_string_equal(membership_find(&s.result.members, 22)->name, "n2");
    assert_string_equal(membership_find(&s.result.remotes, 22)->name, "old2");
    cluster_query_result_deinit(&s.result);
    fixture_deinit(&s);
}

/* The first peer has not yet applied the addition of this member. */
/* A pin is checked against this version, which no compatibility version represents. */
static void join_reports_a_3_4_cluster(void **state)
{
    (void)state;
    static const struct endpoint endpoints[] = {
        {"http://h:2/members", 0xf00d, THREE},
        {"http://h:2/version", 0, "{\"etcdserver\":\"3.4.23\",\"etcdcluster\":\"3.4.0\"}"},
        {NULL, 0, NULL}};
    struct fixture s = {.endpoints = endpoints};
    assert_int_equal(run(&s, true, CLUSTER, "n1"), 0);
    assert_int_equal(s.result.cluster_version.minor, 4);
    assert_int_equal(s.result.compat_version, COMPAT_3_5);
    cluster_query_result_deinit(&s.result);
    fixture_deinit(&s);
}

static void stale_member_list_is_skipped(void **state)
{
    (void)state;
    static const struct endpoint endpoints[] = {
        {"http://h:2/members", 0xf00d,
         "[" MEMBER("22", "\"http://h:2\"", "") "," MEMBER("33", "\"http://h:3\",\"http://h:33\"",
                                                           "") "]"},
        {"http://h:3/members", 0xf00d, THREE},
        {"http://h:2/version", 0, "{\"etcdserver\":\"3.7.1\",\"etcdcluster\":\"3.7.0\"}"},
        {NULL, 0, NULL}};
    struct fixture s = {.endpoints = endpoints};
    assert_int_equal(run(&s, true, CLUSTER, "n1"), 0);
    assert_int_equal(s.result.member_id, 11);
    assert_int_equal(s.result.members.count, 3);
    cluster_query_result_deinit(&s.result);
    fixture_deinit(&s);
}

static void incompatible_joins_are_rejected(void **state)
{
    (void)state;
    static const struct {
        const char *members;
        const char *version;
        int err;
        const char *text;
    } rows[] = {
        {"null", "", ERR_NOT_FOUND,
         "cannot fetch cluster info from peer urls: failed to get raft cluster member(s) from the "
         "given URLs"},
        {"[" MEMBER("11", "\"http://h:1\"", ",\"name\":\"a\",\"clientURLs\":[\"http://c:1\"]") "]",
         "", ERR_INVALID,
         "error validating peerURLs {ClusterID:f00d Members:[&{ID:b "
         "RaftAttributes:{PeerURLs:[http://h:1] IsLearner:false} Attributes:{Name:a "
         "ClientURLs:[http://c:1]}}] RemovedMemberIDs:[]}: member count is unequal"},
        {"[" MEMBER("11", "\"http://h:1\"", "") "," MEMBER("22", "\"http://h:2\"", "") "," MEMBER(
             "33", "\"http://h:4\"", "") "]",
         "", ERR_INVALID,
         "error validating peerURLs {ClusterID:f00d Members:[&{ID:b "
         "RaftAttributes:{PeerURLs:[http://h:1] IsLearner:false} Attributes:{Name: ClientURLs:[]}} "
         "&{ID:16 RaftAttributes:{PeerURLs:[http://h:2] IsLearner:false} Attributes:{Name: "
         "ClientURLs:[]}} &{ID:21 RaftAttributes:{PeerURLs:[http://h:4] IsLearner:false} "
         "Attributes:{Name: ClientURLs:[]}}] RemovedMemberIDs:[]}: PeerURLs: no match found for "
         "existing member (21, [http://h:4]), last resolver error (len([\"http://h:4\"]) != "
         "len([\"http://h:3\" \"http://h:33\"]))"},
        {THREE, "{\"etcdserver\":\"3.8.0\",\"etcdcluster\":\"3.8.0\"}", ERR_VERSION,
         "incompatible with current running cluster"},
        {THREE, "", ERR_VERSION, "incompatible with current running cluster"},
        {"[" MEMBER("11", "\"http://h:1\"", ",\"isLearner\":true") "," MEMBER(
             "22", "\"http://h:2\"",
             ",\"isLearner\":true") "," MEMBER("33", "\"http://h:3\",\"http://h:33\"", "") "]",
         "{\"etcdserver\":\"3.7.1\",\"etcdcluster\":\"3.7.0\"}", ERR_LIMIT,
         "membership: too many learner members in cluster"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const struct endpoint endpoints[] = {{"http://h:2/members", 0xf00d, rows[i].members},
                                             {"http://h:2/version", 0, rows[i].version},
                                             {NULL, 0, NULL}};
        struct fixture s = {.endpoints = endpoints};
        assert_int_equal(run(&s, true, CLUSTER, "n1"), rows[i].err);
        assert_string_equal(buf_cstr(&s.error), rows[i].text);
        fixture_deinit(&s);
    }
}

/* Two members in the list have the local peer URLs, so the local ID is ambiguous. */
static void duplicate_peer_urls_are_rejected(void **state)
{
    (void)state;
    static const struct endpoint endpoints[] = {
        {"http://h:2/members", 1,
         "[" MEMBER("11", "\"http://h:1\"", "") "," MEMBER("22", "\"http://h:1\"", "") "," MEMBER(
             "33", "\"http://h:2\"", "") "]"},
        {NULL, 0, NULL}};
    struct fixture s = {.endpoints = endpoints};
    assert_int_equal(run(&s, true, CLUSTER, "n1"), ERR_INVALID);
    assert_non_null(strstr(buf_cstr(&s.error), "error validating peerURLs {ClusterID:1 "));
    fixture_deinit(&s);
}

static void flags_are_checked_first(void **state)
{
    (void)state;
    static const struct endpoint endpoints[] = {{NULL, 0, NULL}};
    struct fixture s = {.endpoints = endpoints};
    assert_int_equal(run(&s, true, CLUSTER, "zz"), ERR_INVALID);
    assert_string_equal(buf_cstr(&s.error),
                        "couldn't find local name \"zz\" in the initial cluster configuration");
    assert_int_equal(s.requested.len, 0);
    fixture_deinit(&s);
    s = (struct fixture){.endpoints = endpoints};
    assert_int_equal(run(&s, false, "n1=http://h:9", "n1"), ERR_MISMATCH);
    fixture_deinit(&s);
    s = (struct fixture){.endpoints = endpoints};
    assert_int_equal(run(&s, true, "n1=x", "n1"), ERR_INVALID);
    fixture_deinit(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(new_cluster_is_bootstrapped),
        cmocka_unit_test(unreachable_peers_fail_only_a_join),
        cmocka_unit_test(second_bootstrap_is_rejected),
        cmocka_unit_test(only_an_added_member_is_told_to_join),
        cmocka_unit_test(join_adopts_ids_and_version),
        cmocka_unit_test(join_reports_a_3_4_cluster),
        cmocka_unit_test(stale_member_list_is_skipped),
        cmocka_unit_test(incompatible_joins_are_rejected),
        cmocka_unit_test(duplicate_peer_urls_are_rejected),
        cmocka_unit_test(flags_are_checked_first),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
