/* SPDX-License-Identifier: Apache-2.0
 *
 * The checks for a cluster that has etcd members, and the verdict on its migration to Cairn.
 *
 * Unlike in doctor_checks.c, an unknown fact is a finding here, because the absence of findings
 * would be read as permission to migrate.
 */
#include <math.h>
#include <string.h>

#include "base/strv.h"
#include "ctl/doctor/doctor.h"

#define HOW_TO "docs/how-to/migrate-from-etcd.md"

enum { MINOR_MIN = 5, MINOR_MAX = 7, LAST_MINOR_WITH_V2 = 5 };

/* By minor version, the patch release with etcd's last change to the rules for applying an entry.
 * Cairn follows those rules (peer-protocol 4.11). */
static const double recommended_patches[MINOR_MAX + 1] = {[5] = 33, [6] = 14, [7] = 1};

/* ---- facts ---- */

static bool is_responding_etcd(const struct doctor_member *m)
{
    return m->is_etcd && m->has_status;
}

/* A negative setting disables the quota. */
static double quota_of(const struct doctor_member *m)
{
    if (m->quota_bytes < 0) {
        return INFINITY;
    }
    return m->quota_bytes > 0 ? m->quota_bytes : NAN;
}

/* Returns NAN if no quota is known. */
static double largest_quota(const struct doctor_state *s)
{
    double largest = NAN;
    for (size_t i = 0; i < s->count; i++) {
        largest = fmax(largest, quota_of(&s->members[i]));
    }
    return largest;
}

void doctor_put_quota_setting(const struct doctor_state *s, struct buf *out)
{
    double quota = largest_quota(s);
    buf_append_cstr(out, "--quota-backend-bytes");
    if (!isnan(quota)) {
        buf_printf(out, "=%.0f", isinf(quota) ? -1 : quota);
    }
}

/* Returns NAN for an unsupported minor version. */
static double recommended_patch(const struct doctor_member *m)
{
    bool is_supported = m->minor >= (double)MINOR_MIN && m->minor <= (double)MINOR_MAX;
    return is_supported ? recommended_patches[(size_t)m->minor] : NAN;
}

void doctor_put_recommended_release(const struct doctor_member *m, struct buf *out)
{
    if (!isnan(recommended_patch(m))) {
        buf_printf(out, "3.%.0f.%.0f", m->minor, recommended_patch(m));
    }
}

size_t doctor_etcd_count(const struct doctor_state *s)
{
    size_t count = 0;
    for (size_t i = 0; i < s->count; i++) {
        count += s->members[i].is_etcd;
    }
    return count;
}

/* ---- measurements ---- */

static double is_denied(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->is_etcd && !m->has_status;
}

static double is_too_old(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return is_responding_etcd(m) && m->minor < (double)MINOR_MIN;
}

static double is_unknown_version(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return is_responding_etcd(m) &&
           (strncmp(m->version, "3.", 2) != 0 || !(m->minor <= (double)MINOR_MAX));
}

static double trails_other_etcd(const struct doctor_state *s, const struct doctor_member *m)
{
    for (size_t i = 0; i < s->count && m->is_etcd; i++) {
        if (s->members[i].is_etcd && m->minor < s->members[i].minor) {
            return 1;
        }
    }
    return 0;
}

static double has_old_patch(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return is_responding_etcd(m) && m->patch < recommended_patch(m);
}

static double has_v2_keys(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->has_v2_keys;
}

static double serves_v2(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->serves_v2;
}

/* No API shows hidden v2 keys, v2 writes in the WAL, or any v2 data while the v2 API is off. etcd
 * 3.6 and later do not start with v2 data. */
static double may_have_v2_data(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return is_responding_etcd(m) && m->minor <= (double)LAST_MINOR_WITH_V2;
}

static double has_rejected_flags(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->rejected_flags != NULL && m->rejected_flags[0] != '\0';
}

static double lacks_command_line(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return is_responding_etcd(m) && m->rejected_flags == NULL;
}

double doctor_has_smaller_quota(const struct doctor_state *s, const struct doctor_member *m)
{
    return quota_of(m) < largest_quota(s);
}

static double lacks_quota(const struct doctor_state *s, const struct doctor_member *m)
{
    (void)s;
    return m->has_status && isnan(quota_of(m));
}

static double etcd_members(const struct doctor_state *s)
{
    return (double)doctor_etcd_count(s);
}

/* ---- the table ---- */

#define BLOCKS .migration = DOCTOR_MIGRATION_BLOCKED
#define UNVERIFIED .migration = DOCTOR_MIGRATION_UNVERIFIED

const struct doctor_check doctor_migration_checks[] = {
    {"migration-access", DOCTOR_WARNING, "migration_access_unverified", UNVERIFIED,
     .measure_member = is_denied,
     .message = "unverified: $E runs etcd and denies access, so its version, settings and quota "
                "were not checked",
     .remedy = "Run `cairnctl doctor --migration` again with --user root, or with the certificate "
               "of that user."},
    {"migration-version", DOCTOR_WARNING, "migration_version", BLOCKS, .measure_member = is_too_old,
     .message = "runs etcd $W, which cannot share a cluster with Cairn",
     .remedy = "Upgrade the cluster to etcd 3.5, one minor version at a time."},
    {"migration-version", DOCTOR_WARNING, "migration_version", BLOCKS,
     .measure_member = is_unknown_version,
     .message = "runs etcd $W, but this release of Cairn supports only 3.5 to 3.7",
     .remedy = "Use a newer release of Cairn, or downgrade the cluster to etcd 3.7."},
    {"migration-version", DOCTOR_WARNING, "migration_version", BLOCKS,
     .measure_member = trails_other_etcd,
     .message = "runs etcd $W, while another member runs a newer minor version of etcd",
     .remedy = "Finish the upgrade or downgrade of etcd before you migrate."},
    {"migration-v2-data", DOCTOR_WARNING, "migration_v2_data", BLOCKS,
     .measure_member = has_v2_keys, .message = "has keys of the v2 API, which Cairn does not store",
     .remedy = "Move them to the v3 API and delete them, as " HOW_TO " describes."},
    {"migration-v2-api", DOCTOR_WARNING, "migration_v2_api", BLOCKS, .measure_member = serves_v2,
     .message = "serves the v2 API, and one v2 write stops every Cairn member",
     .remedy = "When no client needs the v2 API, restart every etcd member without --enable-v2."},
    {"migration-flags", DOCTOR_WARNING, "migration_flags", BLOCKS,
     .measure_member = has_rejected_flags, .message = "has flags that Cairn rejects: $F",
     .remedy = "Remove them from its command line, and restart it."},
    {"migration-quota", DOCTOR_WARNING, "migration_quota", BLOCKS,
     .measure_member = doctor_has_smaller_quota,
     .message = "has a smaller quota than another member; when it reaches that quota, its NOSPACE "
                "alarm stops writes on all members",
     .remedy = "Restart it with $Q."},
    /* The same name as the version checks, so that those suppress it. */
    {"migration-version", DOCTOR_WARNING, "migration_patch_unverified", UNVERIFIED,
     .measure_member = has_old_patch,
     .message = "unverified: etcd $W applies some transactions that Cairn rejects; if a client "
                "sends one, the members diverge",
     .remedy = "Upgrade all etcd members to $U or a later patch release before you migrate, or "
               "rule out the requests that " HOW_TO "#etcd-patch-releases lists."},
    {"migration-v2-data", DOCTOR_WARNING, "migration_v2_unverified", UNVERIFIED,
     .measure_member = may_have_v2_data,
     .message = "unverified: etcd $W can hold data of the v2 API that no API call shows",
     .remedy =
         "After you stop the member, run `etcdutl check v2store --data-dir DIR` of the newest "
         "etcd 3.5. Cairn also checks this at startup, and changes nothing if it finds any."},
    {"migration-flags", DOCTOR_WARNING, "migration_flags_unverified", UNVERIFIED,
     .measure_member = lacks_command_line,
     .message = "unverified: its command line is not readable at $E/debug/vars",
     .remedy =
         "On its machine, compare the output of `ps -ww -o args -C etcd` with `cairn --help-all`."},
    {"migration-quota", DOCTOR_WARNING, "migration_quota_unverified", UNVERIFIED,
     .measure_member = lacks_quota, .message = "unverified: it does not report its quota",
     .remedy = "Find quota-backend-bytes in its settings; the default is 2 GiB. All members need "
               "the same value."},
    {"migration-settings", DOCTOR_NOTE, "migration_settings_unverified",
     .measure_cluster = etcd_members, .unit = DOCTOR_COUNT,
     .message = "unverified: etcd does not report settings from environment variables or a "
                "configuration file",
     .remedy = "Compare the ETCD_* variables and the file of each etcd member with "
               "docs/reference/flags.md and docs/reference/differences.md."},
};

const size_t doctor_migration_check_count = ARRAY_LEN(doctor_migration_checks);

/* ---- the verdict ---- */

static enum doctor_migration effect_of(const struct doctor_check *check)
{
    bool is_critical = check->severity == DOCTOR_CRITICAL;
    return check->migration == DOCTOR_MIGRATION_POSSIBLE && is_critical ? DOCTOR_MIGRATION_BLOCKED
                                                                        : check->migration;
}

enum doctor_migration doctor_migration_verdict(const struct doctor_findings *f)
{
    enum doctor_migration verdict = DOCTOR_MIGRATION_POSSIBLE;
    for (size_t i = 0; i < f->count; i++) {
        enum doctor_migration effect = effect_of(f->items[i].check);
        verdict = effect > verdict ? effect : verdict;
    }
    return verdict;
}

/* Lists the distinct identifiers of the findings that have this effect. */
static void put_identifiers(const struct doctor_findings *f, enum doctor_migration effect,
                            struct buf *out)
{
    struct strv names = {0};
    for (size_t i = 0; i < f->count; i++) {
        const struct doctor_check *check = f->items[i].check;
        if (effect_of(check) == effect && !strv_contains(&names, check->identifier)) {
            strv_add(&names, slice_cstr(check->identifier));
        }
    }
    strv_join(out, &names, ", ");
    strv_deinit(&names);
}

/* Returns the etcd member to replace next, or NULL if none responded. The leader comes last. */
static const struct doctor_member *next_member(const struct doctor_state *s)
{
    const struct doctor_member *next = NULL;
    for (size_t i = 0; i < s->count; i++) {
        const struct doctor_member *m = &s->members[i];
        if (is_responding_etcd(m) && (next == NULL || next->id == next->leader)) {
            next = m;
        }
    }
    return next;
}

static void put_upgrade_advice(const struct doctor_state *s, struct buf *out)
{
    for (size_t i = 0; i < s->count; i++) {
        if (has_old_patch(s, &s->members[i]) > 0) {
            buf_append_cstr(out, "Upgrading etcd to ");
            doctor_put_recommended_release(&s->members[i], out);
            buf_append_cstr(out, " first is recommended. ");
            return;
        }
    }
}

void doctor_migration_next_step(const struct doctor_state *s, const struct doctor_findings *f,
                                struct buf *out)
{
    enum doctor_migration verdict = doctor_migration_verdict(f);
    const struct doctor_member *next = next_member(s);
    if (verdict == DOCTOR_MIGRATION_BLOCKED || next == NULL || s->is_member_list_missing) {
        buf_append_cstr(out, "Resolve ");
        put_identifiers(f, verdict, out);
        buf_append_cstr(out, ", and run `cairnctl doctor --migration` again.");
        return;
    }
    put_upgrade_advice(s, out);
    buf_printf(out,
               "Check the unverified items by hand, and save a snapshot. Then replace etcd with "
               "Cairn on %s, keeping ",
               next->name);
    doctor_put_quota_setting(s, out);
    size_t responding;
    if (doctor_voters(s, &responding) < 3 && !next->is_learner) {
        buf_append_cstr(out, ". The cluster is unavailable while that member restarts");
    }
    buf_append_cstr(out, ". See " HOW_TO ".");
}
