/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the findings of `cairnctl doctor`. Each case adds a problem to a healthy cluster.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <math.h>
#include <string.h>

#include <cmocka.h>

#include "base/err.h"
#include "ctl/doctor/doctor.h"

#define SEE "          See docs/troubleshooting/doctor.md#"

enum { DAY_S = 86400 };

static struct doctor_member members[4];
static struct doctor_state state;
static struct doctor_findings found;

/* Three healthy members at 3.7. */
static void make_healthy(void)
{
    static const char *const names[] = {"m1", "m2", "m3", "m4"};
    for (size_t i = 0; i < ARRAY_LEN(members); i++) {
        members[i] = (struct doctor_member){.id = 0xa0 + i,
                                            .name = names[i],
                                            .endpoint = "10.0.0.1:2379",
                                            .peer_url = "",
                                            .failure = "",
                                            .advice = "",
                                            .version = "3.7.1",
                                            .is_started = true,
                                            .has_status = true,
                                            .leader = 1,
                                            .minor = 7,
                                            .patch = 1,
                                            .lag = 10,
                                            .db_bytes = 1e9,
                                            .in_use_bytes = 8e8,
                                            .quota_bytes = 2e9,
                                            .clock_offset_s = 0.4,
                                            .certificate_left_s = 300 * DAY_S,
                                            .fsync_p99_s = 0.004,
                                            .round_trip_p99_s = 0.001,
                                            .fd_usage = 0.1,
                                            .elections_per_hour = 1,
                                            .has_metrics = true};
    }
    state = (struct doctor_state){.members = members,
                                  .count = 3,
                                  .certificate_left_s = NAN,
                                  .cluster_minor = 7,
                                  .possible_minor = 7,
                                  .downgrade = ""};
}

/* Expects exactly these findings, as "severity check member" lines, and resets the cluster. */
static void expect(const char *want, int rc)
{
    static const char *const severities[] = {"note", "warning", "critical"};
    struct buf out = BUF_INIT;
    doctor_evaluate(&state, &found);
    for (size_t i = 0; i < found.count; i++) {
        const struct doctor_finding *f = &found.items[i];
        buf_printf(&out, "%s %s %s\n", severities[f->check->severity], f->check->name,
                   f->member == NULL ? "-" : f->member->name);
    }
    assert_string_equal(buf_cstr(&out), want);
    assert_int_equal(doctor_exit_status(&found), rc);
    buf_deinit(&out);
    make_healthy();
}

static void healthy_cluster_has_no_findings(void **s)
{
    (void)s;
    make_healthy();
    expect("", 0);
    state.count = 1; /* a single member without backup, TLS or latency metrics */
    members[0].certificate_left_s = members[0].fsync_p99_s = members[0].round_trip_p99_s = NAN;
    expect("", 0);
}

static void unavailable_members_are_reported(void **s)
{
    (void)s;
    make_healthy();
    members[1].has_status = false;
    expect("warning member m2\n", 1);
    members[0].has_status = members[1].has_status = false;
    members[2].leader = 0;
    expect("critical quorum -\nwarning member m1\nwarning member m2\ncritical leader m3\n", 2);
    members[2].is_started = members[2].has_status = false;
    expect("warning unstarted m3\n", 1);
    members[2].id = 0;
    members[2].has_status = false;
    expect("critical endpoint m3\nnote voters -\n", 2);
    members[2].is_learner = true;
    expect("note learner m3\n", 0);
    members[2].has_status = false;
    members[2].absence = DOCTOR_RESTORING;
    expect("critical restore m3\n", 2);
    members[2].has_status = false;
    members[2].absence = DOCTOR_OTHER_CLUSTER;
    expect("critical cluster-id m3\n", 2);
    state.count = 4;
    expect("note voters -\n", 0);
}

static void usage_forecast_and_unequal_quotas_are_shown(void **s)
{
    (void)s;
    struct buf out = BUF_INIT;
    make_healthy();
    members[0].used_bytes = members[1].used_bytes = 750000000;
    members[1].quota_bytes = 1.5e9;
    members[1].full_in_s = 3 * DAY_S;
    doctor_evaluate(&state, &found);
    doctor_print(&state, &found, &out);
    doctor_print_json(&state, &found, &out);
    const char *text = buf_cstr(&out);
    assert_non_null(strstr(text, "Restart it with --quota-backend-bytes=2000000000."));
    assert_non_null(strstr(text, "m2: 750 MB of 1.5 GB used (50 %)"));
    assert_non_null(strstr(text, "full in 3 days\n"));
    assert_non_null(strstr(text, "\"full_in_s\":259200,\"member\":\"m2\"}"));
    expect("warning quota_mismatch m2\n", 1);
    buf_deinit(&out);
}

static void quota_and_alarms_are_reported(void **s)
{
    (void)s;
    make_healthy();
    members[0].db_bytes = 1.7e9;
    members[0].in_use_bytes = 1.65e9;
    expect("warning quota m1\n", 1);
    members[0].db_bytes = 1.95e9;
    members[0].in_use_bytes = 1.92e9;
    members[0].alarms = DOCTOR_NOSPACE;
    expect("critical nospace m1\ncritical quota m1\n", 2);
    members[0].in_use_bytes = 1e8;
    expect("note space m1\n", 0);
    /* in Cairn, the file may exceed what counts against the quota */
    members[0].db_bytes = 1.95e9;
    members[0].in_use_bytes = 1.65e9;
    expect("warning quota m1\n", 1);
    members[0].db_bytes = 1.95e9;
    members[0].in_use_bytes = 1.6e9;
    expect("", 0);
    members[2].alarms = DOCTOR_CORRUPT;
    expect("critical corrupt m3\n", 2);
}

static void certificates_clocks_and_plaintext_are_reported(void **s)
{
    (void)s;
    make_healthy();
    members[0].certificate_left_s = 20 * DAY_S;
    members[1].certificate_left_s = 2 * DAY_S;
    expect("critical certificate m2\nwarning certificate m1\n", 2);
    state.certificate_left_s = DAY_S;
    expect("warning certificate -\n", 1);
    members[1].clock_offset_s = -90;
    expect("warning clock m2\n", 1);
    members[0].clock_offset_s = members[1].clock_offset_s = members[2].clock_offset_s = 60;
    expect("warning clock -\n", 1);
    state.count = 1;
    members[0].clock_offset_s = 60;
    expect("warning clock m1\n", 1);
    state.is_auth_on = state.is_plain_text = true;
    expect("warning passwords -\n", 1);
}

static void latency_and_overload_are_reported(void **s)
{
    (void)s;
    make_healthy();
    members[0].fsync_p99_s = 0.3;
    members[1].round_trip_p99_s = 0.3;
    members[2].lag = 40000;
    expect("warning disk m1\nwarning lag m3\nwarning network m2\n", 1);
    members[1].fd_usage = 0.9;
    members[2].elections_per_hour = 9;
    expect("warning descriptors m2\nwarning elections -\n", 1);
    members[2].has_metrics = false;
    expect("note metrics m3\n", 0);
}

static void consequences_are_folded(void **s)
{
    (void)s;
    struct buf out = BUF_INIT;
    make_healthy();
    members[0].has_status = members[1].has_status = false;
    members[2].leader = 0;
    members[2].elections_per_hour = 9;
    doctor_evaluate(&state, &found);
    doctor_print(&state, &found, &out);
    assert_non_null(strstr(buf_cstr(&out),
                           "          m2: is unreachable:\n          Consequences (details "
                           "with -w json): no_leader, frequent_leader_changes\n"));
    assert_string_equal(strstr(buf_cstr(&out), SEE), SEE "quorum_lost\n");
    buf_deinit(&out);
    make_healthy();
    members[0].fsync_p99_s = 1; /* since its start, while the member judges the last minute */
    members[0].judges_itself = true;
    expect("", 0);
}

static void version_mismatches_are_reported(void **s)
{
    (void)s;
    make_healthy();
    members[1].minor = 6;
    expect("warning version m2\n", 1);
    state.cluster_minor = 6;
    expect("note level -\n", 0);
    state.downgrade = "3.6.0";
    expect("note downgrade -\n", 0);
}

static void backup_findings_are_reported(void **s)
{
    (void)s;
    make_healthy();
    /* backup/status_test.c covers the conditions themselves. */
    const struct doctor_check rows[] = {{"backup", DOCTOR_WARNING, "no-access",
                                         .message = "cannot write $HOME", .remedy = "",
                                         .is_verbatim = true},
                                        {"backup", DOCTOR_CRITICAL, "log-stopped",
                                         .message = "stopped", .remedy = "", .is_verbatim = true}};
    struct buf out = BUF_INIT;
    state.reported = rows;
    state.reported_count = ARRAY_LEN(rows);
    doctor_evaluate(&state, &found);
    doctor_print(&state, &found, &out);
    assert_string_equal(buf_cstr(&out),
                        "critical  stopped\n" SEE "log-stopped\nwarning   cannot write $HOME\n" SEE
                        "no-access\n");
    expect("critical backup -\nwarning backup -\n", 2);
    /* Quorum loss is the cause of the backup failure, so it comes first. */
    state.reported = &rows[1];
    state.reported_count = 1;
    members[1].has_status = members[2].has_status = false;
    expect("critical quorum -\nwarning member m2\nwarning member m3\ncritical backup -\n", 2);
    buf_deinit(&out);
}

static void member_conditions_are_reported(void **s)
{
    (void)s;
    static const struct doctor_check reported[] = {
        {"disk_full", DOCTOR_CRITICAL, "disk_full", .message = "costs $1", .remedy = "",
         .is_verbatim = true},
        {"disk_stalled", DOCTOR_CRITICAL, "disk_stalled", .message = "", .remedy = "",
         .is_verbatim = true},
        {"alarm_corrupt", DOCTOR_CRITICAL, "alarm_corrupt", .message = "", .remedy = "",
         .is_verbatim = true, .is_cluster_wide = true},
    };
    make_healthy();
    for (size_t i = 0; i < 2; i++) {
        members[i].conditions = &reported[1];
        members[i].condition_count = 2;
    }
    members[0].alarms = DOCTOR_CORRUPT; /* the same problem as the condition */
    expect("critical disk_stalled m1\ncritical disk_stalled m2\ncritical corrupt m1\n", 2);
    members[1].has_unread_conditions = true;
    expect("warning conditions m2\n", 1);

    struct buf out = BUF_INIT;
    members[0].conditions = reported; /* its text is not a template */
    members[0].condition_count = 1;
    doctor_evaluate(&state, &found);
    doctor_print(&state, &found, &out);
    assert_string_equal(buf_cstr(&out), "critical  m1: costs $1\n" SEE "disk_full\n");
    buf_deinit(&out);
}

static void findings_print_as_text_and_json(void **s)
{
    (void)s;
    struct buf out = BUF_INIT;
    make_healthy();
    doctor_evaluate(&state, &found);
    doctor_print(&state, &found, &out);
    doctor_print_json(&state, &found, &out);
    assert_string_equal(
        buf_cstr(&out),
        "no problems found\n{\"members\":3,\"severity\":\"none\",\"findings\":[]}\n");
    buf_clear(&out);
    members[1].minor = 6;
    members[1].version = "3.6.9";
    members[2].certificate_left_s = 1.5 * (double)DAY_S;
    doctor_evaluate(&state, &found);
    doctor_print(&state, &found, &out);
    assert_string_equal(
        buf_cstr(&out),
        "critical  m3: its server certificate expires in 36 hours\n"
        "          Connections that depend on it fail after that. Renew it on the member, as\n"
        "          docs/how-to/certificates.md describes.\n" SEE "certificate_renewal_urgent\n"
        "warning   m2: supports only etcd version 3.6.9, while other members support 3.7\n"
        "          Upgrade or migrate this member. Until then, the cluster version cannot "
        "rise.\n" SEE "version_mismatch\n");
    buf_clear(&out);
    found.items[0] = found.items[1];
    found.count = 1;
    doctor_print_json(&state, &found, &out);
    assert_string_equal(
        buf_cstr(&out),
        "{\"members\":3,\"severity\":\"warning\",\"findings\":[{\"check\":\"version\",\"severity\":"
        "\"warning\",\"member\":\"m2\",\"id\":\"a1\",\"endpoint\":\"10.0.0.1:2379\",\"value\":1,"
        "\"what\":\"supports only etcd version 3.6.9, while other members support 3.7\","
        "\"mend\":\"Upgrade or migrate this member. Until then, the cluster version cannot rise.\","
        "\"identifier\":\"version_mismatch\","
        "\"doc\":\"docs/troubleshooting/doctor.md#version_mismatch\"}]}\n");
    buf_deinit(&out);
}

static void expired_certificates_print_their_age(void **s)
{
    (void)s;
    struct buf out = BUF_INIT;
    make_healthy();
    members[0].certificate_left_s = -13;
    state.certificate_left_s = -3 * DAY_S;
    doctor_evaluate(&state, &found);
    doctor_print(&state, &found, &out);
    assert_non_null(strstr(buf_cstr(&out), "m1: its server certificate expired 13 s ago\n"));
    assert_non_null(strstr(buf_cstr(&out), "certificate (--cert) expired 3 days ago\n"));
    buf_deinit(&out);
}

/* Every template expands completely and fits in 100 columns. */
static void every_template_expands(void **s)
{
    (void)s;
    struct buf out = BUF_INIT;
    make_healthy();
    state.member_list_difference =
        "member a1 is a learner according to A, but a voter according to B";
    for (size_t i = 0; i < doctor_check_count + doctor_migration_check_count; i++) {
        const struct doctor_check *check = i < doctor_check_count
                                               ? &doctor_checks[i]
                                               : &doctor_migration_checks[i - doctor_check_count];
        found.items[0] = (struct doctor_finding){check, &members[0], 3};
        found.count = 1;
        doctor_print(&state, &found, &out);
    }
    assert_null(strchr(buf_cstr(&out), '$'));
    for (char *line = (char *)out.data, *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        assert_true(end - line <= 100);
    }
    buf_deinit(&out);
}

/* Returns whether the report for this one finding, as text or as JSON, contains `text`. */
static bool advice_contains(const struct doctor_check *check, const char *text)
{
    struct buf out = BUF_INIT;
    found.items[0] = (struct doctor_finding){check, &members[0], 3};
    found.count = 1;
    doctor_print(&state, &found, &out);
    doctor_print_json(&state, &found, &out);
    bool has = strstr(buf_cstr(&out), text) != NULL;
    buf_deinit(&out);
    return has;
}

static void a_wrong_ca_is_no_lost_quorum(void **s)
{
    (void)s;
    make_healthy();
    members[1].has_status = members[2].has_status = false;
    members[1].connect_cause = members[2].connect_cause = ERR_REFUSED;
    doctor_evaluate(&state, &found);
    assert_string_equal(found.items[0].check->identifier, "quorum_lost");
    members[1].connect_cause = ERR_CERT_UNTRUSTED;
    doctor_evaluate(&state, &found);
    assert_string_equal(found.items[0].check->identifier, "member_unreachable");
}

static void advice_without_a_quorum_needs_none(void **s)
{
    (void)s;
    static const char *const commands[] = {"`cairnctl member", "`cairnctl alarm",
                                           "`cairnctl compaction", "`cairnctl upgrade"};
    const struct doctor_check condition = {
        .name = "a",
        .identifier = "a",
        .message = "",
        .is_verbatim = true,
        .needs_quorum = true,
        .remedy = "Restart it. If that fails, run `cairnctl member replace NAME`. Then wait."};
    make_healthy();
    assert_true(advice_contains(&condition, "run `cairnctl member replace m1`. Then wait."));
    members[0].leader = members[1].leader = members[2].leader = 0;
    assert_true(advice_contains(&condition, "The next step needs a quorum"));
    make_healthy();
    state.member_list_difference = "";
    members[1].has_status = members[2].has_status = false;
    for (size_t i = 0; i < doctor_check_count; i++) {
        const struct doctor_check *check = &doctor_checks[i];
        bool is_conditional = advice_contains(check, "a quorum without it");
        for (size_t k = 0; k < ARRAY_LEN(commands); k++) {
            assert_true(is_conditional || !advice_contains(check, commands[k]));
        }
        assert_true(strcmp(check->name, "quorum") != 0 ||
                    advice_contains(check, "cairnutl recover"));
    }
}

static void make_etcd(void)
{
    make_healthy();
    state.judges_migration = true;
    for (size_t i = 0; i < state.count; i++) {
        members[i].is_etcd = true;
        members[i].rejected_flags = "";
        members[i].leader = members[0].id;
    }
}

/* Expects this verdict and a next step that contains `text`, and resets the cluster. */
static void expect_migration(enum doctor_migration verdict, const char *text)
{
    struct buf next = BUF_INIT;
    doctor_evaluate(&state, &found);
    doctor_migration_next_step(&state, &found, &next);
    assert_int_equal(doctor_migration_verdict(&found), verdict);
    assert_non_null(strstr(buf_cstr(&next), text));
    buf_deinit(&next);
    make_etcd();
}

static void migration_has_a_verdict_and_a_next_step(void **s)
{
    (void)s;
    make_etcd();
    expect_migration(DOCTOR_MIGRATION_POSSIBLE,
                     "on m2, keeping --quota-backend-bytes=2000000000. See");
    members[1].is_etcd = members[2].is_etcd = false;
    members[0].fsync_p99_s = 1; /* a warning that does not block */
    expect_migration(DOCTOR_MIGRATION_POSSIBLE, "on m1,");
    state.count = 1;
    expect_migration(DOCTOR_MIGRATION_POSSIBLE, "unavailable while that member restarts");
    members[2].quota_bytes = NAN;
    expect_migration(DOCTOR_MIGRATION_UNVERIFIED, "Check the unverified items");
    state.data.detail = "m1 lags behind";
    expect_migration(DOCTOR_MIGRATION_UNVERIFIED, "Check the unverified items");
    state.data.differs = true;
    expect_migration(DOCTOR_MIGRATION_BLOCKED, "Resolve data_mismatch,");
    state.is_member_list_missing = true;
    expect_migration(DOCTOR_MIGRATION_UNVERIFIED, "Resolve member_list_unavailable,");
    members[0].minor = 6;
    expect_migration(DOCTOR_MIGRATION_BLOCKED, "Resolve migration_version,");
    members[0].minor = members[1].minor = members[2].minor = 8;
    expect_migration(DOCTOR_MIGRATION_BLOCKED, "Resolve migration_version,");
    members[0].in_use_bytes = members[0].db_bytes = 1.95e9;
    expect_migration(DOCTOR_MIGRATION_BLOCKED, "Resolve quota_nearly_full,");
    state.downgrade = "3.6";
    members[1].lag = 5000;
    expect_migration(DOCTOR_MIGRATION_BLOCKED, "Resolve member_lagging, downgrade_in_progress,");
}

/* Returns whether the report for etcd 3.`minor`.`patch` contains `text`. */
static bool report_contains(double minor, double patch, const char *text)
{
    struct buf out = BUF_INIT;
    make_etcd();
    state.cluster_minor = state.possible_minor = minor;
    for (size_t i = 0; i < state.count; i++) {
        members[i].minor = minor;
        members[i].patch = patch;
    }
    doctor_evaluate(&state, &found);
    doctor_print_json(&state, &found, &out);
    bool is_found = strstr(buf_cstr(&out), text) != NULL;
    buf_deinit(&out);
    return is_found;
}

static void old_patch_release_gets_an_upgrade_advice(void **s)
{
    (void)s;
    assert_true(report_contains(5, 4, "Upgrade all etcd members to 3.5.33 or"));
    assert_true(report_contains(5, 32, "Upgrade all etcd members to 3.5.33 or"));
    assert_true(report_contains(6, 13, "Upgrade all etcd members to 3.6.14 or"));
    assert_true(report_contains(7, 0, "Upgrade all etcd members to 3.7.1 or"));
    static const double others[][2] = {{5, 33}, {6, 14}, {7, 1}, {7, 2}, {4, 0}, {8, 0}, {7, NAN}};
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        assert_false(report_contains(others[i][0], others[i][1], "migration_patch_unverified"));
    }
    make_etcd();
    members[2].patch = 0;
    expect_migration(DOCTOR_MIGRATION_UNVERIFIED, "Upgrading etcd to 3.7.1 first is recommended.");
    members[2].patch = 0; /* the version that a Cairn member reports does not count */
    members[2].is_etcd = false;
    expect_migration(DOCTOR_MIGRATION_POSSIBLE, "Check the unverified items");
}

static void advice_fits_etcd_and_kubeadm(void **s)
{
    (void)s;
    static const char *const cairn_only[] = {"--join", "--from-disk", "member replace",
                                             "cairnctl pki"};
    make_etcd();
    state.judges_migration = false;
    state.member_list_difference = "";
    for (size_t i = 0; i < doctor_check_count; i++) {
        for (size_t k = 0; k < ARRAY_LEN(cairn_only); k++) {
            assert_false(advice_contains(&doctor_checks[i], cairn_only[k]));
        }
    }
    state.member_list_difference = NULL;
    state.is_kubeadm = true;
    members[0].connect_cause = ERR_CERT_EXPIRED;
    assert_non_null(strstr(doctor_connection_advice(&state, &members[0]), "kubeadm certs renew"));
    members[1].quota_bytes = 1.5e9;
    expect("warning quota_mismatch m2\n", 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(healthy_cluster_has_no_findings),
        cmocka_unit_test(unavailable_members_are_reported),
        cmocka_unit_test(usage_forecast_and_unequal_quotas_are_shown),
        cmocka_unit_test(quota_and_alarms_are_reported),
        cmocka_unit_test(migration_has_a_verdict_and_a_next_step),
        cmocka_unit_test(old_patch_release_gets_an_upgrade_advice),
        cmocka_unit_test(certificates_clocks_and_plaintext_are_reported),
        cmocka_unit_test(latency_and_overload_are_reported),
        cmocka_unit_test(consequences_are_folded),
        cmocka_unit_test(version_mismatches_are_reported),
        cmocka_unit_test(backup_findings_are_reported),
        cmocka_unit_test(member_conditions_are_reported),
        cmocka_unit_test(findings_print_as_text_and_json),
        cmocka_unit_test(expired_certificates_print_their_age),
        cmocka_unit_test(advice_fits_etcd_and_kubeadm),
        cmocka_unit_test(every_template_expands),
        cmocka_unit_test(a_wrong_ca_is_no_lost_quorum),
        cmocka_unit_test(advice_without_a_quorum_needs_none),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
