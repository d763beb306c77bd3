/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/doctor_checks: the table of doctor's checks, and what each of them measures.
 */
#include <math.h>
#include <string.h>

#include "ctl/doctor.h"

enum { DAY_S = 86400, FRAGMENTS_MIN_BYTES = 100 << 20 };

double doctor_newest_minor(const struct doctor_state *s)
{
    double newest = NAN;
    for (size_t i = 0; i < s->count; i++) {
        newest = fmax(newest, s->members[i].minor); /* fmax passes over NAN */
    }
    return newest;
}

size_t doctor_voters(const struct doctor_state *s, size_t *out_answering)
{
    size_t voters = 0;
    *out_answering = 0;
    for (size_t i = 0; i < s->count; i++) {
        const struct doctor_member *m = &s->members[i];
        bool is_voter = m->id != 0 && !m->is_learner;
        voters += is_voter;
        *out_answering += is_voter && m->has_status;
    }
    return voters;
}

/* ---- of a member ---- */

static double yes_if(bool is_so)
{
    return is_so ? 1 : 0;
}

static double is_silent(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return yes_if(m->id != 0 && m->is_started && !m->has_status);
}

static double is_nobody(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return yes_if(m->id == 0);
}

static double is_unstarted(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return yes_if(m->id != 0 && !m->is_started);
}

static double is_leaderless(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    for (size_t i = 0; i < m->condition_count; i++) {
        if (strcmp(m->conditions[i].name, "data_files_lost") == 0) {
            return 0; /* it has left the cluster on purpose; the network is not the cause */
        }
    }
    return yes_if(m->has_status && m->leader == 0);
}

static double has_no_space(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return yes_if((m->alarms & DOCTOR_NOSPACE) != 0);
}

static double is_corrupt(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return yes_if((m->alarms & DOCTOR_CORRUPT) != 0);
}

static double is_learner(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return yes_if(m->is_learner && m->has_status);
}

static double is_older(const struct doctor_state *s, const struct doctor_member *m)
{
    return doctor_newest_minor(s) - m->minor;
}

static double lag(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->lag;
}

static double quota_share(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    double bytes = isnan(m->counted_bytes) ? m->db_bytes : m->counted_bytes;
    return m->quota_bytes > 0 ? bytes / m->quota_bytes : NAN;
}

static double unused_share(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->db_bytes > FRAGMENTS_MIN_BYTES ? 1 - m->used_bytes / m->db_bytes : NAN;
}

static size_t clocks_upto(const struct doctor_state *s, double ahead_s)
{
    size_t count = 0 <= ahead_s; /* ours */
    for (size_t i = 0; i < s->count; i++) {
        count += s->members[i].ahead_s <= ahead_s;
    }
    return count;
}

/* Of all clocks, ours among them: one that is wrong stands alone.  Of two nobody knows which it is,
 * and ours is taken for right. */
static double middle_clock(const struct doctor_state *s)
{
    size_t known = clocks_upto(s, INFINITY);
    double middle = INFINITY;
    for (size_t i = 0; i < s->count; i++) {
        double one = s->members[i].ahead_s;
        if (clocks_upto(s, one) > (known - 1) / 2 && one < middle) {
            middle = one;
        }
    }
    return known <= 2 || (clocks_upto(s, 0) > (known - 1) / 2 && 0 < middle) ? 0 : middle;
}

static double clock_error(const struct doctor_state *s, const struct doctor_member *m)
{
    return fabs(m->ahead_s - middle_clock(s));
}

static double certificate_s(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->certificate_s;
}

static double stalled_s(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->stalled_s;
}

static double damaged_runs(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->damaged_runs;
}

static double lost_runs(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->lost_runs;
}

static double sync_s(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->sync_s;
}

static double trip_s(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->trip_s;
}

static double descriptors(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->descriptors_share;
}

static double is_unread(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return yes_if(m->has_status && !m->has_page);
}

static double has_unread_conditions(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return yes_if(m->has_unread_conditions);
}

/* ---- of the cluster ---- */

static double missing_votes(const struct doctor_state *s)
{
    size_t answering;
    size_t voters = doctor_voters(s, &answering);
    return voters == 0 ? NAN : (double)(voters / 2 + 1) - (double)answering;
}

static double is_member_list_missing(const struct doctor_state *s)
{
    return yes_if(s->is_member_list_missing);
}

static double is_even(const struct doctor_state *s)
{
    size_t answering;
    size_t voters = doctor_voters(s, &answering);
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
    return fabs(middle_clock(s));
}

static double own_certificate_s(const struct doctor_state *s)
{
    return s->certificate_s;
}

static double levels_to_rise(const struct doctor_state *s)
{
    return s->possible_minor - s->cluster_minor;
}

static double is_going_down(const struct doctor_state *s)
{
    return yes_if(s->downgrade[0] != '\0');
}

static double are_passwords_open(const struct doctor_state *s)
{
    return yes_if(s->is_auth_on && s->is_plain_text);
}

/* ---- the table ---- */

#define ROOM                                                                                       \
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
    {"quorum", DOCTOR_CRITICAL, .of_cluster = missing_votes, .unit = DOCTOR_COUNT,
     .what = "no quorum: $V more member(s) would have to answer, nothing can be written",
     .mend =
         "Start the members below. `cairnctl snapshot save FILE` of one that answers comes before "
         "anything else is stopped."},
    {"endpoint", DOCTOR_CRITICAL, .of_member = is_nobody, .what = "$R", .mend = "$A"},
    {"member", DOCTOR_WARNING, .of_member = is_silent, .covers = "peer_unreachable",
     .what = "does not answer: $R", .mend = "$A $L"},
    {"member-list", DOCTOR_WARNING, .of_cluster = is_member_list_missing,
     .what = "no endpoint returned the member list, so only the given endpoints were checked",
     .mend = "Add a voting member to --endpoints."},
    {"unstarted", DOCTOR_WARNING, .of_member = is_unstarted, .what = "was added, but never started",
     .mend = "Start it with --initial-cluster-state=existing, or `cairnctl member remove $I`."},
    {"leader", DOCTOR_CRITICAL, .of_member = is_leaderless, .covers = "no_leader",
     .what = "knows no leader",
     .mend = "Its log names the members that it cannot reach; look at the peer port between them."},
    {"corrupt", DOCTOR_CRITICAL, .of_member = is_corrupt, .covers = "alarm_corrupt",
     .what = "holds other data than the others", .mend = REPLACE " Then `cairnctl alarm disarm`."},
    {"nospace", DOCTOR_CRITICAL, .of_member = has_no_space, .covers = "alarm_nospace",
     .what = "has reached its quota (alarm NOSPACE): the cluster takes no writes",
     .mend = ROOM " The alarm goes then; that of an etcd, or of a quota below 64 MiB, after "
                  "`cairnctl defrag --cluster` and `cairnctl alarm disarm`."},
    {"quota", DOCTOR_CRITICAL, .of_member = quota_share, .covers = "quota_nearly_full",
     .limit = 0.95, .unit = DOCTOR_SHARE,
     .what = "$V of its quota is used; new keys are refused, or soon will be", .mend = ROOM},
    {"quota", DOCTOR_WARNING, .of_member = quota_share, .limit = 0.80, .unit = DOCTOR_SHARE,
     .what = "$V of its quota is used; new keys will be refused near the end of it", .mend = ROOM},
    {"space", DOCTOR_NOTE, .of_member = unused_share, .limit = 0.50, .unit = DOCTOR_SHARE,
     .what = "$V of its database file is empty", .mend = "`cairnctl --endpoints=$E defrag`"},
    {"stall", DOCTOR_CRITICAL, .of_member = stalled_s, .covers = "disk_stalled", .limit = 1,
     .unit = DOCTOR_SECONDS, .what = "its disk has stood still for $V",
     .mend = "Look at the disk (`dmesg`), or move the member."},
    {"damage", DOCTOR_CRITICAL, .of_member = lost_runs, .covers = "corrupt_pages",
     .unit = DOCTOR_COUNT,
     .what = "its disk has lost $V place(s) of the database, which have not come back",
     .mend = "If that stays so for a minute, restart it: it gets another member's database then. "
             "Where that "
             "fails, " REPLACE " The only member needs a backup."},
    {"damage", DOCTOR_WARNING, .of_member = damaged_runs, .covers = "corrupt_pages",
     .unit = DOCTOR_COUNT,
     .what = "its disk has damaged $V place(s) of the database; they were mended",
     .mend = "Replace the disk before it loses more. This is told until a start without "
             "`member/cairn/db.damaged`, the file that a repair has set aside."},
    {"disk", DOCTOR_WARNING, .of_member = sync_s, .limit = 0.1, .unit = DOCTOR_SECONDS,
     .what = "one sync of its log in a hundred takes longer than $V", .mend = SLOW_DISK},
    {"network", DOCTOR_WARNING, .of_member = trip_s, .limit = 0.15, .unit = DOCTOR_SECONDS,
     .what = "one round trip to another member in a hundred takes longer than $V",
     .mend = "Every write waits for it. Over long distances raise --heartbeat-interval and "
             "--election-timeout on all members."},
    {"lag", DOCTOR_WARNING, .of_member = lag, .limit = 1000, .unit = DOCTOR_COUNT,
     .what = "is $V entries behind the others",
     .mend = "Look at its disk, its CPU and its way to the leader. Stop one that "
             "never gets there: " REPLACE},
    {"clock", DOCTOR_WARNING, .of_member = clock_error, .limit = 2, .unit = DOCTOR_SECONDS,
     .what = "its clock is $V off", .mend = "There: " SET_CLOCK},
    {"certificate", DOCTOR_CRITICAL, .of_member = certificate_s, .limit = 7 * DAY_S,
     .is_below = true, .unit = DOCTOR_SECONDS, .what = "its certificate ends in $V", .mend = RENEW},
    {"certificate", DOCTOR_WARNING, .of_member = certificate_s, .limit = 21 * DAY_S,
     .is_below = true, .unit = DOCTOR_SECONDS, .what = "its certificate ends in $V", .mend = RENEW},
    {"descriptors", DOCTOR_WARNING, .of_member = descriptors, .limit = 0.8, .unit = DOCTOR_SHARE,
     .what = "$V of its descriptors are open",
     .mend = "Raise LimitNOFILE of the service, or find out "
             "who opens so many connections."},
    {"version", DOCTOR_WARNING, .of_member = is_older,
     .what = "is $W and can be no more, while others can be $X",
     .mend = "Replace its program; until then it holds the cluster at its version."},
    {"learner", DOCTOR_NOTE, .of_member = is_learner, .covers = "learner",
     .what = "is a learner: it has no vote", .mend = "`cairnctl member promote $N`"},
    {"conditions", DOCTOR_WARNING, .of_member = has_unread_conditions,
     .what = "did not return its list of problems",
     .mend = "Run `doctor` again, and read its log."},
    {"metrics", DOCTOR_NOTE, .of_member = is_unread,
     .what = "its /metrics cannot be read: disk, network and clock were not looked at",
     .mend = "Ask from a machine, or as a user, that may read http(s)://$E/metrics."},
    {"elections", DOCTOR_WARNING, .of_cluster = elections, .limit = 3, .unit = DOCTOR_COUNT,
     .what = "the leader changes $V times an hour",
     .mend =
         "Each change stops writes for a moment: look at disks, network and CPU of the members."},
    {"passwords", DOCTOR_WARNING, .of_cluster = are_passwords_open,
     .what = "authentication is on, and passwords travel without TLS",
     .mend = "Give the members --cert-file and --key-file, and https:// in --listen-client-urls."},
    {"certificate", DOCTOR_WARNING, .of_cluster = own_certificate_s, .limit = 21 * DAY_S,
     .is_below = true, .unit = DOCTOR_SECONDS, .what = "your own certificate (--cert) ends in $V",
     .mend = "Have a new one made."},
    {"clock", DOCTOR_WARNING, .of_cluster = own_clock_error, .limit = 2, .unit = DOCTOR_SECONDS,
     .what = "the clock of this machine is $V off", .mend = SET_CLOCK},
    {"downgrade", DOCTOR_NOTE, .of_cluster = is_going_down,
     .what = "a downgrade to $D is under way",
     .mend = "Replace the programs one by one, or `cairnctl downgrade cancel`."},
    {"level", DOCTOR_NOTE, .of_cluster = levels_to_rise,
     .what = "all members could be one version higher than the cluster is",
     .mend = "`cairnctl upgrade finish`, when nobody wants to go back."},
    {"voters", DOCTOR_NOTE, .of_cluster = is_even, .unit = DOCTOR_COUNT,
     .what = "$V voters survive no more failures than one voter less",
     .mend = "Add one member, or remove one."},
};

const size_t doctor_check_count = ARRAY_LEN(doctor_checks);
