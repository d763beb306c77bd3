/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of doctor's checks, and the measurement of each.
 */
#include <math.h>
#include <string.h>

#include "ctl/doctor.h"

enum { DAY_S = 86400, DEFRAG_MIN_BYTES = 100 << 20 };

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

static double is_unreachable(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return as_value(m->id != 0 && m->is_started && !m->has_status);
}

static double is_unknown_endpoint(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return as_value(m->id == 0);
}

static double is_unstarted(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return as_value(m->id != 0 && !m->is_started);
}

static double is_leaderless(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    for (size_t i = 0; i < m->condition_count; i++) {
        if (strcmp(m->conditions[i].name, "data_files_lost") == 0) {
            return 0; /* it has left the cluster on purpose; the network is not the cause */
        }
    }
    return as_value(m->has_status && m->leader == 0);
}

static double has_no_space(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return as_value((m->alarms & DOCTOR_NOSPACE) != 0);
}

static double is_corrupt(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return as_value((m->alarms & DOCTOR_CORRUPT) != 0);
}

static double is_learner(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return as_value(m->is_learner && m->has_status);
}

static double version_gap(const struct doctor_state *s, const struct doctor_member *m)
{
    return doctor_newest_minor(s) - m->minor;
}

static double lag(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->lag;
}

static double quota_usage(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    double bytes = isnan(m->quota_used_bytes) ? m->db_bytes : m->quota_used_bytes;
    return m->quota_bytes > 0 ? bytes / m->quota_bytes : NAN;
}

static double unused_fraction(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->db_bytes > DEFRAG_MIN_BYTES ? 1 - m->in_use_bytes / m->db_bytes : NAN;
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

static double clock_error(const struct doctor_state *s, const struct doctor_member *m)
{
    return fabs(m->clock_offset_s - median_clock_offset(s));
}

static double certificate_left_s(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->certificate_left_s;
}

static double stalled_s(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->stalled_s;
}

static double corrupt_extents(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->corrupt_extents;
}

static double unrepaired_extents(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->unrepaired_extents;
}

static double fsync_p99_s(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->fsync_p99_s;
}

static double round_trip_p99_s(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->round_trip_p99_s;
}

static double fd_usage(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->fd_usage;
}

static double lacks_metrics(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return as_value(m->has_status && !m->has_metrics);
}

static double has_unread_conditions(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return as_value(m->has_unread_conditions);
}

/* ---- per cluster ---- */

static double missing_votes(const struct doctor_state *s)
{
    size_t responding;
    size_t voters = doctor_voters(s, &responding);
    return voters == 0 ? NAN : (double)(voters / 2 + 1) - (double)responding;
}

static double is_member_list_missing(const struct doctor_state *s)
{
    return as_value(s->is_member_list_missing);
}

static double even_voter_count(const struct doctor_state *s)
{
    size_t responding;
    size_t voters = doctor_voters(s, &responding);
    return voters % 2 == 0 ? (double)voters : 0;
}

static double elections(const struct doctor_state *s)
{
    double most = NAN;
    for (size_t i = 0; i < s->count; i++) {
        most = fmax(most, s->members[i].elections_per_hour);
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

static double pending_upgrades(const struct doctor_state *s)
{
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
    "Forget old revisions (`cairnctl compaction REVISION`; `get x -w fields` tells the newest; "   \
    "--auto-compaction-retention=1h does it from then on), and delete before that what nobody "    \
    "needs: the room comes back by itself. Or allow more: `cairnctl quota --set 16GiB`."
#define REPLACE "`cairnctl member replace $N` puts a new one in its place."
#define RENEW                                                                                      \
    "Renew the files of --cert-file and --key-file there; they are read again by themselves."
#define SLOW_DISK                                                                                  \
    "Every write waits for it: give the member a faster disk, or one that nobody else writes to."
#define SET_CLOCK "`timedatectl set-ntp true`, and look whether a time server is reached."

const struct doctor_check doctor_checks[] = {
    {"quorum", DOCTOR_CRITICAL, .measure_cluster = missing_votes, .unit = DOCTOR_COUNT,
     .message = "no quorum: $V more member(s) would have to answer, nothing can be written",
     .remedy =
         "Start the members below. `cairnctl snapshot save FILE` of one that answers comes before "
         "anything else is stopped."},
    {"endpoint", DOCTOR_CRITICAL, .measure_member = is_unknown_endpoint, .message = "$R",
     .remedy = "$A"},
    {"member", DOCTOR_WARNING, .measure_member = is_unreachable, .covers = "peer_unreachable",
     .message = "does not answer: $R", .remedy = "$A $L"},
    {"member-list", DOCTOR_WARNING, .measure_cluster = is_member_list_missing,
     .message = "no endpoint returned the member list, so only the given endpoints were checked",
     .remedy = "Add a voting member to --endpoints."},
    {"unstarted", DOCTOR_WARNING, .measure_member = is_unstarted,
     .message = "was added, but never started",
     .remedy = "Start it with --initial-cluster-state=existing, or `cairnctl member remove $I`."},
    {"leader", DOCTOR_CRITICAL, .measure_member = is_leaderless, .covers = "no_leader",
     .message = "knows no leader",
     .remedy =
         "Its log names the members that it cannot reach; look at the peer port between them."},
    {"corrupt", DOCTOR_CRITICAL, .measure_member = is_corrupt, .covers = "alarm_corrupt",
     .message = "holds other data than the others",
     .remedy = REPLACE " Then `cairnctl alarm disarm`."},
    {"nospace", DOCTOR_CRITICAL, .measure_member = has_no_space, .covers = "alarm_nospace",
     .message = "has reached its quota (alarm NOSPACE): the cluster takes no writes",
     .remedy =
         FREE_SPACE " The alarm goes then; that of an etcd, or of a quota below 64 MiB, after "
                    "`cairnctl defrag --cluster` and `cairnctl alarm disarm`."},
    {"quota", DOCTOR_CRITICAL, .measure_member = quota_usage, .covers = "quota_nearly_full",
     .limit = 0.95, .unit = DOCTOR_FRACTION,
     .message = "$V of its quota is used; new keys are refused, or soon will be",
     .remedy = FREE_SPACE},
    {"quota", DOCTOR_WARNING, .measure_member = quota_usage, .limit = 0.80, .unit = DOCTOR_FRACTION,
     .message = "$V of its quota is used; new keys will be refused near the end of it",
     .remedy = FREE_SPACE},
    {"space", DOCTOR_NOTE, .measure_member = unused_fraction, .limit = 0.50,
     .unit = DOCTOR_FRACTION, .message = "$V of its database file is empty",
     .remedy = "`cairnctl --endpoints=$E defrag`"},
    {"stall", DOCTOR_CRITICAL, .measure_member = stalled_s, .covers = "disk_stalled", .limit = 1,
     .unit = DOCTOR_SECONDS, .message = "its disk has stood still for $V",
     .remedy = "Look at the disk (`dmesg`), or move the member."},
    {"damage", DOCTOR_CRITICAL, .measure_member = unrepaired_extents, .covers = "corrupt_pages",
     .unit = DOCTOR_COUNT,
     .message = "its disk has lost $V place(s) of the database, which have not come back",
     .remedy = "If that stays so for a minute, restart it: it gets another member's database then. "
               "Where that "
               "fails, " REPLACE " The only member needs a backup."},
    {"damage", DOCTOR_WARNING, .measure_member = corrupt_extents, .covers = "corrupt_pages",
     .unit = DOCTOR_COUNT,
     .message = "its disk has damaged $V place(s) of the database; they were mended",
     .remedy = "Replace the disk before it loses more. This is told until a start without "
               "`member/cairn/db.damaged`, the file that a repair has set aside."},
    {"disk", DOCTOR_WARNING, .measure_member = fsync_p99_s, .limit = 0.1, .unit = DOCTOR_SECONDS,
     .message = "one sync of its log in a hundred takes longer than $V", .remedy = SLOW_DISK},
    {"network", DOCTOR_WARNING, .measure_member = round_trip_p99_s, .limit = 0.15,
     .unit = DOCTOR_SECONDS,
     .message = "one round trip to another member in a hundred takes longer than $V",
     .remedy = "Every write waits for it. Over long distances raise --heartbeat-interval and "
               "--election-timeout on all members."},
    {"lag", DOCTOR_WARNING, .measure_member = lag, .limit = 1000, .unit = DOCTOR_COUNT,
     .message = "is $V entries behind the others",
     .remedy = "Look at its disk, its CPU and its way to the leader. Stop one that "
               "never gets there: " REPLACE},
    {"clock", DOCTOR_WARNING, .measure_member = clock_error, .limit = 2, .unit = DOCTOR_SECONDS,
     .message = "its clock is $V off", .remedy = "There: " SET_CLOCK},
    {"certificate", DOCTOR_CRITICAL, .measure_member = certificate_left_s, .limit = 7 * DAY_S,
     .is_below = true, .unit = DOCTOR_SECONDS, .message = "its certificate ends in $V",
     .remedy = RENEW},
    {"certificate", DOCTOR_WARNING, .measure_member = certificate_left_s, .limit = 21 * DAY_S,
     .is_below = true, .unit = DOCTOR_SECONDS, .message = "its certificate ends in $V",
     .remedy = RENEW},
    {"descriptors", DOCTOR_WARNING, .measure_member = fd_usage, .limit = 0.8,
     .unit = DOCTOR_FRACTION, .message = "$V of its descriptors are open",
     .remedy = "Raise LimitNOFILE of the service, or find out "
               "who opens so many connections."},
    {"version", DOCTOR_WARNING, .measure_member = version_gap,
     .message = "is $W and can be no more, while others can be $X",
     .remedy = "Replace its program; until then it holds the cluster at its version."},
    {"learner", DOCTOR_NOTE, .measure_member = is_learner, .covers = "learner",
     .message = "is a learner: it has no vote", .remedy = "`cairnctl member promote $N`"},
    {"conditions", DOCTOR_WARNING, .measure_member = has_unread_conditions,
     .message = "did not return its list of problems",
     .remedy = "Run `doctor` again, and read its log."},
    {"metrics", DOCTOR_NOTE, .measure_member = lacks_metrics,
     .message = "its /metrics cannot be read: disk, network and clock were not looked at",
     .remedy = "Ask from a machine, or as a user, that may read http(s)://$E/metrics."},
    {"elections", DOCTOR_WARNING, .measure_cluster = elections, .limit = 3, .unit = DOCTOR_COUNT,
     .message = "the leader changes $V times an hour",
     .remedy =
         "Each change stops writes for a moment: look at disks, network and CPU of the members."},
    {"passwords", DOCTOR_WARNING, .measure_cluster = are_passwords_unencrypted,
     .message = "authentication is on, and passwords travel without TLS",
     .remedy =
         "Give the members --cert-file and --key-file, and https:// in --listen-client-urls."},
    {"certificate", DOCTOR_WARNING, .measure_cluster = own_certificate_left_s, .limit = 21 * DAY_S,
     .is_below = true, .unit = DOCTOR_SECONDS,
     .message = "your own certificate (--cert) ends in $V", .remedy = "Have a new one made."},
    {"clock", DOCTOR_WARNING, .measure_cluster = own_clock_error, .limit = 2,
     .unit = DOCTOR_SECONDS, .message = "the clock of this machine is $V off", .remedy = SET_CLOCK},
    {"downgrade", DOCTOR_NOTE, .measure_cluster = is_downgrading,
     .message = "a downgrade to $D is under way",
     .remedy = "Replace the programs one by one, or `cairnctl downgrade cancel`."},
    {"level", DOCTOR_NOTE, .measure_cluster = pending_upgrades,
     .message = "all members could be one version higher than the cluster is",
     .remedy = "`cairnctl upgrade finish`, when nobody wants to go back."},
    {"voters", DOCTOR_NOTE, .measure_cluster = even_voter_count, .unit = DOCTOR_COUNT,
     .message = "$V voters survive no more failures than one voter less",
     .remedy = "Add one member, or remove one."},
};

const size_t doctor_check_count = ARRAY_LEN(doctor_checks);
