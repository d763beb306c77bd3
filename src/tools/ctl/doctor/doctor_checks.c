/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of doctor's checks, and the measurement of each.
 */
#include <math.h>
#include <string.h>

#include "base/err.h"
#include "ctl/doctor/doctor.h"

enum { DEFRAG_MIN_BYTES = 100 << 20 };

double doctor_newest_minor(const struct doctor_state *s)
{
    double newest = NAN;
    for (size_t i = 0; i < s->count; i++) {
        newest = fmax(newest, s->members[i].minor); /* fmax ignores NAN */
    }
    return newest;
}

size_t doctor_voters(const struct doctor_state *s, size_t *out_responding)
{
    size_t voters = 0;
    *out_responding = 0;
    for (size_t i = 0; i < s->count; i++) {
        const struct doctor_member *m = &s->members[i];
        bool is_voter = m->id != 0 && !m->is_learner;
        voters += is_voter;
        *out_responding += is_voter && m->has_status;
    }
    return voters;
}

/* ---- per member ---- */

static double as_value(bool condition)
{
    return condition ? 1 : 0;
}

static bool is_absent(const struct doctor_member *m, enum doctor_absence reason)
{
    return !m->has_status && m->absence == reason;
}

static bool has_responding_member(const struct doctor_state *s)
{
    size_t responding;
    (void)doctor_voters(s, &responding);
    return responding > 0;
}

static size_t count_clocks_up_to(const struct doctor_state *s, double offset_s)
{
    size_t count = 0 <= offset_s; /* the local clock */
    for (size_t i = 0; i < s->count; i++) {
        count += s->members[i].clock_offset_s <= offset_s;
    }
    return count;
}

/* The median of all clocks, including the local one, so that a single wrong clock stands out. With
 * only two clocks, the local one is assumed to be right. */
static double median_clock_offset(const struct doctor_state *s)
{
    size_t known = count_clocks_up_to(s, INFINITY);
    double median = INFINITY;
    for (size_t i = 0; i < s->count; i++) {
        double offset_s = s->members[i].clock_offset_s;
        if (count_clocks_up_to(s, offset_s) > (known - 1) / 2 && offset_s < median) {
            median = offset_s;
        }
    }
    return known <= 2 || (count_clocks_up_to(s, 0) > (known - 1) / 2 && 0 < median) ? 0 : median;
}

/* A member is reported unless a majority of the members with known CAs has the same ones. */
static double has_other_cas(const struct doctor_state *s, const struct doctor_member *m)
{
    size_t known = 0, same = 0;
    for (size_t i = 0; i < s->count; i++) {
        known += s->members[i].ca_digests.len > 0;
        same += slice_equal(s->members[i].ca_digests, m->ca_digests);
    }
    return as_value(m->ca_digests.len > 0 && 2 * same <= known);
}

#define MEASURE(name, value)                                                                       \
    static double name(const struct doctor_state *s, const struct doctor_member *m)                \
    {                                                                                              \
        (void)s;                                                                                   \
        return (value);                                                                            \
    }

MEASURE(is_unreachable, m->id != 0 && m->is_started && is_absent(m, DOCTOR_UNREACHABLE))
MEASURE(is_unknown_endpoint, m->id == 0 && is_absent(m, DOCTOR_UNREACHABLE))
MEASURE(is_restoring, is_absent(m, DOCTOR_RESTORING))
MEASURE(is_unusable, is_absent(m, DOCTOR_UNUSABLE))
MEASURE(is_joining, is_absent(m, DOCTOR_JOINING) && has_responding_member(s))
MEASURE(is_without_cluster, is_absent(m, DOCTOR_JOINING) && !has_responding_member(s))
MEASURE(is_in_other_cluster, is_absent(m, DOCTOR_OTHER_CLUSTER))
MEASURE(is_replaced, is_absent(m, DOCTOR_REPLACED))
MEASURE(is_unstarted, m->id != 0 && !m->is_started)
MEASURE(is_unstarted_learner, m->is_learner ? is_unstarted(s, m) : 0)
MEASURE(has_no_space, (m->alarms & DOCTOR_NOSPACE) != 0)
MEASURE(is_corrupt, (m->alarms & DOCTOR_CORRUPT) != 0)
MEASURE(is_learner, m->is_learner && m->has_status)
MEASURE(version_gap, doctor_newest_minor(s) - m->minor)
MEASURE(lag, m->lag)
MEASURE(learner_lag, m->is_learner ? lag(s, m) : NAN)
MEASURE(unused_fraction,
        m->db_bytes > (double)DEFRAG_MIN_BYTES ? 1 - m->in_use_bytes / m->db_bytes : NAN)
MEASURE(clock_error, fabs(m->clock_offset_s - median_clock_offset(s)))
MEASURE(fsync_p99_s, m->fsync_p99_s)
MEASURE(round_trip_p99_s, m->round_trip_p99_s)
MEASURE(fd_usage, m->fd_usage)
MEASURE(lacks_metrics, m->has_status && !m->has_metrics)
MEASURE(has_unread_conditions, m->has_unread_conditions)
MEASURE(is_leaderless, m->has_status && m->leader == 0)
MEASURE(certificate_left_s, m->certificate_left_s)
/* With --migration, migration_quota reports it. */
MEASURE(has_smaller_quota, !s->judges_migration && doctor_has_smaller_quota(s, m) > 0)
/* Only etcd counts the whole file. */
MEASURE(quota_usage,
        m->quota_bytes > 0 ? (m->is_etcd ? m->db_bytes : m->in_use_bytes) / m->quota_bytes : NAN)

/* ---- per cluster ---- */

static double missing_votes(const struct doctor_state *s)
{
    size_t responding;
    size_t voters = doctor_voters(s, &responding);
    size_t quorum = voters / 2 + 1;
    for (const struct doctor_member *m = s->members; m < s->members + s->count; m++) {
        /* A member that objects to a certificate, or shows one, is running. */
        responding += m->id != 0 && !m->is_learner && m->connect_cause <= ERR_CERT_UNTRUSTED &&
                      m->connect_cause >= ERR_OWN_CERT_REJECTED;
    }
    return voters == 0 ? NAN : (double)quorum - (double)responding;
}

static double is_member_list_missing(const struct doctor_state *s)
{
    return as_value(s->is_member_list_missing);
}

static double has_different_member_lists(const struct doctor_state *s)
{
    return as_value(s->member_list_difference != NULL);
}

static double has_different_data(const struct doctor_state *s)
{
    return as_value(s->data.differs);
}

static double has_unverified_data(const struct doctor_state *s)
{
    return as_value(!s->data.differs && s->data.detail != NULL);
}

static double would_migrate_unverified_data(const struct doctor_state *s)
{
    return s->judges_migration ? has_unverified_data(s) : 0;
}

/* While there is a learner, a member is being added or replaced, and the count is temporary. */
static double even_voter_count(const struct doctor_state *s)
{
    for (size_t i = 0; i < s->count; i++) {
        if (s->members[i].is_learner) {
            return 0;
        }
    }
    size_t responding;
    size_t voters = doctor_voters(s, &responding);
    return voters % 2 == 0 ? (double)voters : 0;
}

static double elections(const struct doctor_state *s)
{
    double most = NAN;
    for (size_t i = 0; i < s->count; i++) {
        most = s->members[i].judges_itself ? most : fmax(most, s->members[i].elections_per_hour);
    }
    return most;
}

static double own_clock_error(const struct doctor_state *s)
{
    return fabs(median_clock_offset(s));
}

static double own_certificate_left_s(const struct doctor_state *s)
{
    return s->certificate_left_s;
}

/* A standby keeps the version of its source. */
static double pending_upgrades(const struct doctor_state *s)
{
    for (size_t i = 0; s->count == 1 && i < s->members[0].condition_count; i++) {
        if (strcmp(s->members[0].conditions[i].identifier, "standby") == 0) {
            return 0;
        }
    }
    return s->possible_minor - s->cluster_minor;
}

static double is_downgrading(const struct doctor_state *s)
{
    return as_value(s->downgrade[0] != '\0');
}

static double are_passwords_unencrypted(const struct doctor_state *s)
{
    return as_value(s->is_auth_on && s->is_plain_text);
}

/* ---- the table ---- */

#define FREE_SPACE                                                                                 \
    "Delete unneeded keys and run `cairnctl compaction REVISION` (`cairnctl get x -w fields` "     \
    "shows the current revision), or raise --quota-backend-bytes and restart the members one "     \
    "at a time."
#define NOT_COMPARED "unverified: the members' data was not fully compared: $C"
#define COMPARE_DATA                                                                               \
    "When all members serve, run `cairnctl doctor --hash`, with --user root if authentication is " \
    "enabled. Each member then reads its whole database, which can delay writes."
#define SET_CLOCK                                                                                  \
    "Certificate checks and log timestamps depend on it. Run `timedatectl set-ntp true` on that "  \
    "machine, and check that it reaches a time server."

const struct doctor_check doctor_checks[] = {
    {"cluster-id", DOCTOR_CRITICAL, "cluster_id_mismatch", .measure_member = is_in_other_cluster,
     .message = "$E belongs to a different cluster: $R",
     .remedy = "Clients that use both clusters see different data. Check --endpoints. If it is "
               "correct, find out which cluster has the right data before you change any member."},
    {"replaced", DOCTOR_CRITICAL, "cluster_replaced", .measure_member = is_replaced,
     .message = "$E: $R",
     .remedy = "Run `cairnctl rejoin` on that machine, unless its data must replace this cluster."},
    {"member-lists", DOCTOR_CRITICAL, "member_list_mismatch",
     .measure_cluster = has_different_member_lists,
     .message = "the members have different member lists: $M",
     .remedy = "Members that disagree about the voters can split the cluster and lose writes. Do "
               "not stop, add, promote or migrate a member. Save a snapshot from each member, then "
               "follow "
               "the link."},
    {"data-comparison", DOCTOR_CRITICAL, "data_mismatch", .measure_cluster = has_different_data,
     .message = "the members hold different data: $C",
     .remedy =
         "Clients get different results from different members. Save a snapshot from each member, "
         "and decide which has the right data. Then replace the wrong member, or restore the same "
         "snapshot on all."},
    {"data-comparison", DOCTOR_WARNING, "data_unverified",
     .measure_cluster = would_migrate_unverified_data, .migration = DOCTOR_MIGRATION_UNVERIFIED,
     .message = NOT_COMPARED, .remedy = COMPARE_DATA},
    {"data-comparison", DOCTOR_NOTE, "data_unverified", .measure_cluster = has_unverified_data,
     .message = NOT_COMPARED, .remedy = COMPARE_DATA},
    {"restore", DOCTOR_CRITICAL, "restore_in_progress", .measure_member = is_restoring,
     .message = "$E does not serve yet, because a restore is in progress: $R",
     .remedy = "Leave it running, and follow the advice in its reason."},
    {"data", DOCTOR_CRITICAL, "data_unusable", .measure_member = is_unusable,
     .message = "$E does not serve: $R",
     .remedy = "With a quorum, replace this member. Otherwise run `cairnctl restore`."},
    {"join", DOCTOR_CRITICAL, "join_without_cluster", .measure_member = is_without_cluster,
     .message = "$E has no data and waits to join, and no queried member serves: $R",
     .remedy = "Leave it running, and follow the advice in its reason."},
    {"join", DOCTOR_WARNING, "join_waiting", .measure_member = is_joining,
     .message = "$E has no data and waits to join the cluster: $R",
     .remedy = "Leave it running. It joins by itself as soon as the reason is resolved."},
    {"quorum", DOCTOR_CRITICAL, "quorum_lost", .measure_cluster = missing_votes,
     .unit = DOCTOR_COUNT,
     .message = "too few voting members respond for a quorum ($V more needed); without a quorum, "
                "writes fail",
     .remedy = "Start the unreachable members. Before you stop any member, run `cairnctl snapshot "
               "save FILE` against one that responds. If they are permanently lost, run `cairnctl "
               "restore --from-disk` on a surviving member, or `cairnutl recover` if it has no "
               "--join. See docs/how-to/disaster-recovery.md."},
    {"endpoint", DOCTOR_CRITICAL, "endpoint_unreachable", .measure_member = is_unknown_endpoint,
     .migration = DOCTOR_MIGRATION_UNVERIFIED, .message = "$R", .remedy = "$A"},
    {"member", DOCTOR_WARNING, "member_unreachable", .measure_member = is_unreachable,
     .migration = DOCTOR_MIGRATION_BLOCKED, .message = "is unreachable: $R", .remedy = "$A $L"},
    {"member-list", DOCTOR_WARNING, "member_list_unavailable",
     .measure_cluster = is_member_list_missing, .migration = DOCTOR_MIGRATION_UNVERIFIED,
     .message = "no endpoint returned the member list, so only the given endpoints were checked",
     .remedy = "Add a voting member to --endpoints. If authentication is enabled, add --user."},
    {"unstarted", DOCTOR_WARNING, "learner_not_started", .measure_member = is_unstarted_learner,
     .needs_quorum = true, .message = "a new or replacement member at $P has not joined yet",
     .remedy = "Start it, and wait until it has copied the data. With --join, nothing else is "
               "needed. Otherwise use the settings that `member add` or `member replace` printed, "
               "and then run `cairnctl member promote $I`."},
    {"unstarted", DOCTOR_WARNING, "member_not_started", .measure_member = is_unstarted,
     .migration = DOCTOR_MIGRATION_BLOCKED,
     .message = "the voting member at $P has not joined yet, but already counts toward the quorum",
     .remedy = "Start it with the settings that `member add` printed. If the cluster has "
               "a quorum without it, you can run `cairnctl member remove $I` instead."},
    {"leader", DOCTOR_CRITICAL, "no_leader", .measure_member = is_leaderless, .is_fallback = true,
     .message = "has no leader, so its writes and linearizable reads fail"},
    {"corrupt", DOCTOR_CRITICAL, "alarm_corrupt", .measure_member = is_corrupt,
     .needs_quorum = true,
     .message = "its data differs from the other members' (CORRUPT alarm), so the cluster rejects "
                "requests",
     .remedy = "Stop it and $Z. Then run `cairnctl alarm disarm`."},
    {"nospace", DOCTOR_CRITICAL, "alarm_nospace", .measure_member = has_no_space,
     .needs_quorum = true,
     .message = "has reached its quota (NOSPACE alarm), so the cluster rejects writes",
     .remedy = FREE_SPACE " The alarm then clears automatically. For an etcd member, "
                          "also run `cairnctl defrag --cluster` and `cairnctl alarm disarm`."},
    {"quota", DOCTOR_CRITICAL, "quota_nearly_full", .measure_member = quota_usage, .limit = 0.95,
     .unit = DOCTOR_FRACTION, .is_fallback = true, .needs_quorum = true,
     .message = "uses $V of its quota; new keys are rejected, or soon will be",
     .remedy = FREE_SPACE},
    {"quota", DOCTOR_WARNING, "quota_usage_high", .measure_member = quota_usage,
     .limit = (double)HEALTH_QUOTA_PERCENT / 100, .unit = DOCTOR_FRACTION, .is_fallback = true,
     .needs_quorum = true, .message = "uses $V of its quota; new keys are rejected when it is full",
     .remedy = FREE_SPACE},
    {"quota_mismatch", DOCTOR_WARNING, "quota_mismatch", .measure_member = has_smaller_quota,
     .message = "has a smaller quota than another member; when it reaches that quota, its NOSPACE "
                "alarm stops writes on all members",
     .remedy = "Restart it with $Q."},
    {"space", DOCTOR_NOTE, "database_fragmented", .measure_member = unused_fraction, .limit = 0.50,
     .unit = DOCTOR_FRACTION, .message = "$V of its database file is unused",
     .remedy = "To release the disk space now, run `cairnctl --endpoints=$E defrag`."},
    {"disk", DOCTOR_WARNING, "disk_slow", .measure_member = fsync_p99_s,
     .limit = (double)HEALTH_FSYNC_MS / 1000, .unit = DOCTOR_SECONDS, .is_fallback = true,
     .message = "its p99 WAL fsync latency is $V, which slows down writes"},
    {"network", DOCTOR_WARNING, "network_slow", .measure_member = round_trip_p99_s,
     .limit = (double)HEALTH_ROUND_TRIP_MS / 1000, .unit = DOCTOR_SECONDS, .is_fallback = true,
     .message = "its p99 round-trip time to another member is $V, which slows down writes"},
    {"lag", DOCTOR_WARNING, "learner_catching_up", .measure_member = learner_lag, .limit = 1000,
     .unit = DOCTOR_COUNT,
     .message = "is a learner that is still $V Raft entries behind, so it cannot vote yet",
     .remedy = "Wait. If the number does not fall, check its disk, CPU and network."},
    {"lag", DOCTOR_WARNING, "member_lagging", .measure_member = lag,
     .migration = DOCTOR_MIGRATION_BLOCKED, .limit = 1000, .unit = DOCTOR_COUNT,
     .message = "is $V Raft entries behind, so its reads are slow or stale",
     .remedy =
         "Check its disk, its CPU and its connection to the leader. If it never catches up and "
         "the other members have a quorum without it, stop it and $Z."},
    {"clock", DOCTOR_WARNING, "clock_skew", .measure_member = clock_error, .limit = 2,
     .unit = DOCTOR_SECONDS, .message = "its clock is off by $V", .remedy = SET_CLOCK},
    {"certificate", DOCTOR_CRITICAL, "certificate_renewal_urgent",
     .measure_member = certificate_left_s, .limit = (double)HEALTH_CERTIFICATE_S / 3,
     .is_below = true, .unit = DOCTOR_SECONDS, .is_fallback = true,
     .message = "its server certificate $T"},
    {"certificate", DOCTOR_WARNING, "certificate_expiring", .measure_member = certificate_left_s,
     .limit = HEALTH_CERTIFICATE_S, .is_below = true, .unit = DOCTOR_SECONDS, .is_fallback = true,
     .message = "its server certificate $T"},
    {"ca", DOCTOR_WARNING, "ca_mismatch", .measure_member = has_other_cas,
     .message = "trusts or signs with other CAs than other members, and may accept retired "
                "certificates",
     .remedy = "Copy the current pki/member directory to the --pki-dir of every member."},
    {"descriptors", DOCTOR_WARNING, "file_descriptors_high", .measure_member = fd_usage,
     .limit = 0.8, .unit = DOCTOR_FRACTION, .is_fallback = true,
     .message = "uses $V of its file descriptor limit and may soon reject connections"},
    {"version", DOCTOR_WARNING, "version_mismatch", .measure_member = version_gap,
     .message = "supports only etcd version $W, while other members support $X",
     .remedy = "Upgrade or migrate this member. Until then, the cluster version cannot rise."},
    {"learner", DOCTOR_NOTE, "learner", .measure_member = is_learner, .is_fallback = true,
     .needs_quorum = true, .message = "is a learner and does not vote",
     .remedy = "To finish adding or replacing it, run `cairnctl member promote $N`."},
    {"conditions", DOCTOR_WARNING, "conditions_unavailable",
     .measure_member = has_unread_conditions,
     .message = "did not return its list of problems, so this report may be incomplete",
     .remedy = "If authentication is enabled, add --user. Otherwise run `cairnctl doctor` again, "
               "and read the member's log."},
    {"metrics", DOCTOR_NOTE, "metrics_unavailable", .measure_member = lacks_metrics,
     .is_fallback = true,
     .message = "its /metrics is not readable, so disk latency, network latency and leader changes "
                "were not checked",
     .remedy = "Run `cairnctl doctor` from a machine that can read /metrics at $E."},
    {"elections", DOCTOR_WARNING, "frequent_leader_changes", .measure_cluster = elections,
     .limit = HEALTH_LEADER_CHANGES, .unit = DOCTOR_COUNT,
     .message = "the leader changes $V times per hour, and each change pauses writes"},
    {"passwords", DOCTOR_WARNING, "passwords_without_tls",
     .measure_cluster = are_passwords_unencrypted,
     .message = "authentication is enabled without TLS, so passwords cross the network unencrypted",
     .remedy = "Set --cert-file and --key-file on every member, and use https:// client URLs."},
    {"certificate", DOCTOR_WARNING, "client_certificate_expiring",
     .measure_cluster = own_certificate_left_s, .limit = HEALTH_CERTIFICATE_S, .is_below = true,
     .unit = DOCTOR_SECONDS, .message = "your client certificate (--cert) $T",
     .remedy = "Members reject it after that. Issue a new client certificate."},
    {"clock", DOCTOR_WARNING, "clock_skew", .measure_cluster = own_clock_error, .limit = 2,
     .unit = DOCTOR_SECONDS, .message = "the clock of the machine that runs cairnctl is off by $V",
     .remedy = SET_CLOCK},
    {"downgrade", DOCTOR_NOTE, "downgrade_in_progress", .measure_cluster = is_downgrading,
     .migration = DOCTOR_MIGRATION_BLOCKED, .needs_quorum = true,
     .message = "a downgrade to $D is in progress",
     .remedy = "Restart the members one at a time (etcd members with the older binary), or run "
               "`cairnctl downgrade cancel`."},
    {"level", DOCTOR_NOTE, "upgrade_not_finished", .measure_cluster = pending_upgrades,
     .needs_quorum = true,
     .message = "all members support a higher compatibility version than the cluster uses",
     .remedy = "When you no longer need to return to the older etcd version, run `cairnctl upgrade "
               "finish`."},
    {"voters", DOCTOR_NOTE, "even_voter_count", .measure_cluster = even_voter_count,
     .unit = DOCTOR_COUNT, .needs_quorum = true,
     .message =
         "the cluster has $V voting members, which tolerate no more failures than one member fewer",
     .remedy = "Add a member with `cairnctl member add --learner` and promote it, so that the "
               "number is odd."},
};

const size_t doctor_check_count = ARRAY_LEN(doctor_checks);
