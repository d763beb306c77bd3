/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/doctor/doctor.h"

#include <inttypes.h>
#include <math.h>
#include <string.h>

#include "base/gocompat.h"
#include "base/json.h"
#include "base/strv.h"
#include "cli/print_text.h"

enum { LINE_WIDTH = 100, INDENT = 10 };

static const char *const severities[] = {
    [DOCTOR_NOTE] = "note", [DOCTOR_WARNING] = "warning", [DOCTOR_CRITICAL] = "critical"};

static const char *const verdicts[] = {[DOCTOR_MIGRATION_POSSIBLE] = "possible",
                                       [DOCTOR_MIGRATION_UNVERIFIED] = "unverified",
                                       [DOCTOR_MIGRATION_BLOCKED] = "blocked"};

/* ---- evaluation ---- */

static bool is_finding(const struct doctor_check *check, double value)
{
    return check->is_below ? value < check->limit : value > check->limit;
}

/* An earlier, more severe row with the same name has already matched, or a check has found this condition. */
static bool is_duplicate(const struct doctor_findings *f, const struct doctor_finding *finding)
{
    for (size_t i = 0; i < f->count; i++) {
        const struct doctor_check *a = f->items[i].check, *b = finding->check;
        if ((f->items[i].member == finding->member || b->is_cluster_wide) &&
            (strcmp(a->name, b->name) == 0 ||
             (b->is_verbatim && strcmp(a->identifier, b->identifier) == 0))) {
            return true;
        }
    }
    return false;
}

static void add(struct doctor_findings *f, struct doctor_finding finding)
{
    if (is_finding(finding.check, finding.value) && f->count < DOCTOR_FINDINGS_MAX &&
        !is_duplicate(f, &finding)) {
        f->items[f->count++] = finding;
    }
}

static void add_conditions(struct doctor_findings *f, const struct doctor_state *s,
                           const struct doctor_member *m)
{
    for (size_t i = 0; i < m->condition_count; i++) {
        const struct doctor_check *condition = &m->conditions[i];
        const struct doctor_member *about = condition->is_cluster_wide ? NULL : m;
        /* `reported` has the backup's problems in detail, after a fresh check of the repository. */
        bool is_reported = s->reported != NULL && strcmp(condition->name, "backup_problem") == 0;
        if (!is_reported) {
            add(f, (struct doctor_finding){condition, about, 1});
        }
    }
}

/* ---- causes and consequences ---- */

#define OF_AN_ABSENCE "peer_unreachable status-unknown"
#define OF_A_DELAY "member_lagging frequent_leader_changes"

/* What a finding explains, the deepest cause first. Among equally severe findings, these come first. */
static const struct {
    const char *cause, *consequences;
} explanations[] = {
    {"quorum_lost", "member_unreachable join_waiting no_leader packet_loss upload-failing "
                    "backup_problem " OF_AN_ABSENCE " " OF_A_DELAY},
    {"data_files_lost", "no_leader member_lagging " OF_AN_ABSENCE},
    {"cluster_replaced", "no_leader member_lagging two_clusters even_voter_count " OF_AN_ABSENCE},
    {"disk_full", OF_A_DELAY},
    {"disk_stalled", "disk_slow no_leader " OF_A_DELAY},
    {"alarm_nospace", "quota_nearly_full quota_usage_high"},
    {"corrupt_pages_unrepaired", "corrupt_pages_found"},
    {"data_outvoted", "data-differs"},
    {"ca_mismatch", "no_leader " OF_AN_ABSENCE},
    {"client_locked_out", ""},
    {"snapshot_slow", "member_unreachable packet_loss network_slow learner_catching_up "
                      "member_lagging " OF_AN_ABSENCE},
    {"data_unusable", OF_AN_ABSENCE},
    {"join_waiting", OF_AN_ABSENCE},
    {"member_unreachable", "packet_loss " OF_AN_ABSENCE},
    {"learner_not_started", OF_AN_ABSENCE},
    {"process_paused", "cpu_starved " OF_A_DELAY},
    {"dns_slow", "peer_unreachable"},
    {"packet_loss", "network_slow no_leader " OF_AN_ABSENCE " " OF_A_DELAY},
    {"log_blocked", ""},
    {"disk_slow", OF_A_DELAY},
    {"network_slow", OF_A_DELAY},
    {"peer_unreachable", "no_leader status-unknown " OF_A_DELAY},
    {"joining", "learner"},
};

static bool is_named(const struct doctor_finding *f, const char *identifier)
{
    return strcmp(f->check->identifier, identifier) == 0;
}

static const char *root_of(const struct doctor_finding *f)
{
    return f->cause != NULL ? f->cause : f->check->identifier;
}

/* Returns the highest severity among a cause and its consequences, or with NULL, among all findings. */
static enum doctor_severity severity_of(const struct doctor_findings *f, const char *root)
{
    enum doctor_severity highest = DOCTOR_NOTE;
    for (const struct doctor_finding *x = f->items; x < f->items + f->count; x++) {
        if (x->check->severity > highest && (root == NULL || strcmp(root_of(x), root) == 0)) {
            highest = x->check->severity;
        }
    }
    return highest;
}

static size_t rank_of(const struct doctor_findings *f, const struct doctor_finding *x)
{
    size_t row = 0;
    while (row < ARRAY_LEN(explanations) && strcmp(explanations[row].cause, root_of(x)) != 0) {
        row++;
    }
    return ((size_t)(DOCTOR_CRITICAL - severity_of(f, root_of(x))) * (ARRAY_LEN(explanations) + 1) +
            row) *
               2 +
           (x->cause != NULL);
}

static void fold(struct doctor_findings *f)
{
    for (size_t row = 0; row < ARRAY_LEN(explanations); row++) {
        struct strv names = {0};
        bool is_found = false;
        for (size_t i = 0; i < f->count; i++) {
            is_found = is_found || (f->items[i].cause == NULL &&
                                    is_named(&f->items[i], explanations[row].cause));
        }
        strv_split(&names, is_found ? explanations[row].consequences : "", ' ');
        for (size_t i = 0; i < f->count; i++) {
            if (f->items[i].cause == NULL && strv_contains(&names, f->items[i].check->identifier)) {
                f->items[i].cause = explanations[row].cause;
            }
        }
        strv_deinit(&names);
    }
    for (size_t i = 1; i < f->count; i++) { /* a stable sort */
        for (struct doctor_finding *x = &f->items[i];
             x > f->items && rank_of(f, x - 1) > rank_of(f, x); x--) {
            const struct doctor_finding moved = x[0];
            x[0] = x[-1];
            x[-1] = moved;
        }
    }
}

static void run_checks(const struct doctor_state *s, const struct doctor_check *checks,
                       size_t count, struct doctor_findings *out)
{
    for (size_t i = 0; i < count; i++) {
        const struct doctor_check *check = &checks[i];
        if (check->measure_cluster != NULL) {
            add(out, (struct doctor_finding){check, NULL, check->measure_cluster(s)});
            continue;
        }
        for (size_t k = 0; k < s->count; k++) {
            const struct doctor_member *m = &s->members[k];
            if (!check->is_fallback || !m->judges_itself) {
                add(out, (struct doctor_finding){check, m, check->measure_member(s, m)});
            }
        }
    }
}

void doctor_evaluate(const struct doctor_state *s, struct doctor_findings *out)
{
    out->count = 0;
    run_checks(s, doctor_checks, doctor_check_count, out);
    if (s->judges_migration) {
        run_checks(s, doctor_migration_checks, doctor_migration_check_count, out);
    }
    ensure(s->reported != NULL || s->reported_count == 0);
    /* After the checks, because an outage such as quorum loss also stops the backup. */
    for (size_t i = 0; i < s->reported_count && out->count < DOCTOR_FINDINGS_MAX; i++) {
        out->items[out->count++] = (struct doctor_finding){&s->reported[i], NULL, 1};
    }
    for (size_t k = 0; k < s->count; k++) {
        add_conditions(out, s, &s->members[k]);
    }
    fold(out);
}

int doctor_exit_status(const struct doctor_findings *f)
{
    return (int)severity_of(f, NULL);
}

/* ---- message templates ---- */

static void put_value(struct buf *out, const struct doctor_finding *f)
{
    switch (f->check->unit) {
    case DOCTOR_COUNT: buf_printf(out, "%.0f", f->value); break;
    case DOCTOR_FRACTION: buf_printf(out, "%.0f %%", f->value * 100); break;
    case DOCTOR_SECONDS: condition_duration_text(out, f->value); break;
    }
}

/* Returns true if too few voters respond, or if none of them has a leader. */
static bool lacks_quorum(const struct doctor_state *s)
{
    size_t responding;
    size_t voters = doctor_voters(s, &responding);
    bool has_leader = false;
    for (size_t i = 0; i < s->count; i++) {
        has_leader = has_leader || (s->members[i].has_status && s->members[i].leader != 0);
    }
    return voters > 0 && (responding <= voters / 2 || !has_leader);
}

static void put_replacement(struct buf *out, const struct doctor_state *s,
                            const struct doctor_member *m)
{
    if (doctor_may_be_etcd(s, m)) { /* `member replace` prints a script for Cairn's unit */
        buf_printf(
            out,
            "run `cairnctl member remove %" PRIx64
            "`, add it again with `cairnctl member add`, and start it with an empty data directory",
            m->id);
        return;
    }
    for (size_t i = 0; i < s->count; i++) {
        if (s->members[i].replaces_itself) {
            buf_append_cstr(out,
                            "start it with an empty data directory, so that it replaces itself");
            return;
        }
    }
    buf_printf(out, "run `cairnctl member replace %s`", m->name);
}

/* Replacing a member requires a quorum. */
static void put_lost_disk_advice(struct buf *out, const struct doctor_state *s,
                                 const struct doctor_member *m)
{
    if (!lacks_quorum(s)) {
        buf_append_cstr(out, "If its disk is lost, ");
        put_replacement(out, s, m);
        buf_append_byte(out, '.');
    } else {
        buf_append_cstr(out, "If a majority of the disks is permanently lost, see " DOCTOR_PAGE
                             "#quorum_lost.");
    }
}

/* Commands accept either form. A member has no name until it has joined. */
static void put_name_or_id(struct buf *out, const struct doctor_member *m)
{
    if (m->name[0] != '\0') {
        buf_append_cstr(out, m->name);
    } else {
        buf_printf(out, "%" PRIx64, m->id);
    }
}

static void put_placeholder(struct buf *out, const struct doctor_state *s,
                            const struct doctor_finding *f, char letter)
{
    static const struct doctor_member no_member = {
        .name = "", .peer_url = "", .failure = "", .advice = "", .endpoint = "", .version = ""};
    const struct doctor_member *m = f->member != NULL ? f->member : &no_member;
    switch (letter) {
    case 'V': put_value(out, f); break;
    case 'T': condition_expiry_text(out, f->value); break;
    case 'Z': put_replacement(out, s, m); break;
    case 'R': buf_append_cstr(out, m->failure); break;
    case 'A': buf_append_cstr(out, doctor_connection_advice(s, m)); break;
    case 'L': put_lost_disk_advice(out, s, m); break;
    case 'E': buf_append_cstr(out, m->endpoint); break;
    case 'W': buf_append_cstr(out, m->version); break;
    case 'N': put_name_or_id(out, m); break;
    case 'P': buf_append_cstr(out, m->peer_url); break;
    case 'I': buf_printf(out, "%" PRIx64, m->id); break;
    case 'X': buf_printf(out, "3.%.0f", doctor_newest_minor(s)); break;
    case 'M': buf_append_cstr(out, s->member_list_difference); break;
    case 'C': buf_append_cstr(out, s->data.detail != NULL ? s->data.detail : ""); break;
    case 'D': buf_append_cstr(out, s->downgrade); break;
    case 'F': buf_append_cstr(out, m->rejected_flags != NULL ? m->rejected_flags : ""); break;
    case 'U': doctor_put_recommended_release(m, out); break;
    case 'Q': doctor_put_quota_setting(s, out); break;
    default: ensure(false);
    }
}

/* Appends the expanded template as one line, with whitespace collapsed. */
static void expand_template(struct buf *out, const struct doctor_state *s,
                            const struct doctor_finding *f, const char *template)
{
    struct buf expanded = BUF_INIT;
    size_t begin = out->len;
    for (const char *p = template; *p != '\0'; p++) {
        if (*p == '$' && !f->check->is_verbatim) {
            put_placeholder(&expanded, s, f, *++p);
        } else if (f->member != NULL && f->check->is_verbatim && strncmp(p, "NAME`", 5) == 0) {
            put_name_or_id(&expanded, f->member); /* in the command of a member's condition */
            p += 3;
        } else {
            buf_append_byte(&expanded, (uint8_t)*p);
        }
    }
    for (size_t i = 0; i < expanded.len; i++) {
        bool is_blank = expanded.data[i] == ' ' || expanded.data[i] == '\n';
        if (!is_blank) {
            buf_append_byte(out, expanded.data[i]);
        } else if (out->len > begin && out->data[out->len - 1] != ' ') {
            buf_append_byte(out, ' ');
        }
    }
    out->len -= out->len > begin && out->data[out->len - 1] == ' ';
    buf_deinit(&expanded);
}

static void expand_remedy(struct buf *out, const struct doctor_state *s,
                          const struct doctor_finding *f)
{
    const char *remedy = doctor_remedy(s, f);
    for (size_t id = 0; remedy == NULL; id++) {
        ensure(id < CONDITION_COUNT);
        remedy = is_named(f, conditions[id].name) ? conditions[id].action : NULL;
    }
    expand_template(out, s, f,
                    f->check->needs_quorum && lacks_quorum(s)
                        ? "The next step needs a quorum, and is shown when it is restored."
                        : remedy);
}

/* ---- text output ---- */

/* Wraps text to lines indented by INDENT. The caller has already indented the first line. */
static void put_wrapped(struct buf *out, struct slice text)
{
    size_t column = INDENT;
    while (text.len > 0) {
        const uint8_t *blank = memchr(text.data, ' ', text.len);
        struct slice word =
            slice_make(text.data, blank == NULL ? text.len : (size_t)(blank - text.data));
        size_t width = text_width(word);
        if (column > INDENT && column + 1 + width > LINE_WIDTH) {
            buf_printf(out, "\n%*s", INDENT, "");
            column = INDENT;
        } else if (column > INDENT) {
            buf_append_byte(out, ' ');
            column++;
        }
        buf_append_slice(out, word);
        column += width;
        text = slice_skip(text, blank == NULL ? word.len : word.len + 1);
    }
    buf_append_byte(out, '\n');
}

static void put_member_prefix(struct buf *out, const struct doctor_member *m)
{
    if (m != NULL && m->id != 0) {
        buf_append_cstr(out, m->name[0] != '\0' ? "" : "member ");
        put_name_or_id(out, m);
        buf_append_cstr(out, ": ");
    }
}

/* A remedy and a link that consecutive findings share are printed once, after the last. */
static bool shares_remedy_with_next(const struct doctor_state *s, const struct doctor_findings *f,
                                    size_t i, struct slice remedy)
{
    if (i + 1 == f->count ||
        strcmp(f->items[i].check->identifier, f->items[i + 1].check->identifier) != 0) {
        return false;
    }
    struct buf next = BUF_INIT;
    expand_remedy(&next, s, &f->items[i + 1]);
    bool is_same = slice_equal(buf_slice(&next), remedy);
    buf_deinit(&next);
    return is_same;
}

static void put_remedy(struct buf *out, const struct doctor_check *check, struct slice remedy)
{
    if (remedy.len > 0) {
        buf_printf(out, "%*s", INDENT, "");
        put_wrapped(out, remedy);
    }
    buf_printf(out, "%*sSee " DOCTOR_PAGE "#%s\n", INDENT, "", check->identifier);
}

/* Prints the folded findings from `at` on. Those that say why a member is absent keep their message. */
static void put_consequences(struct buf *out, const struct doctor_state *s,
                             const struct doctor_findings *f, size_t at)
{
    struct strv names = {0};
    struct buf text = BUF_INIT;
    for (const struct doctor_finding *x = f->items + at;
         x < f->items + f->count && x->cause != NULL; x++) {
        if (x->member != NULL && !x->member->has_status) {
            put_member_prefix(&text, x->member);
            expand_template(&text, s, x, x->check->message);
            buf_printf(out, "%*s", INDENT, "");
            put_wrapped(out, buf_slice(&text));
            buf_clear(&text);
        } else if (!strv_contains(&names, x->check->identifier)) {
            strv_add(&names, slice_cstr(x->check->identifier));
        }
    }
    if (names.count > 0) {
        buf_append_cstr(&text, "Consequences (details with -w json): ");
        strv_join(&text, &names, ", ");
        buf_append_cstr(&text, lacks_quorum(s) && strv_contains(&names, "no_leader") &&
                                       strcmp(f->items[at].cause, "quorum_lost") != 0
                                   ? ". No queried member has a quorum, so writes fail."
                                   : "");
        buf_printf(out, "%*s", INDENT, "");
        put_wrapped(out, buf_slice(&text));
    }
    strv_deinit(&names);
    buf_deinit(&text);
}

static void put_migration(struct buf *out, const struct doctor_state *s,
                          const struct doctor_findings *f)
{
    struct buf next = BUF_INIT;
    doctor_migration_next_step(s, f, &next);
    buf_printf(out, "\nMigration from etcd to Cairn: %s\n%-*s",
               verdicts[doctor_migration_verdict(f)], INDENT, "next");
    put_wrapped(out, buf_slice(&next));
    buf_deinit(&next);
}

/* Returns the member that reports the highest usage of its quota, or NULL if none reports any. */
static const struct doctor_member *fullest_member(const struct doctor_state *s)
{
    const struct doctor_member *fullest = NULL;
    double highest = 0;
    for (size_t i = 0; i < s->count; i++) {
        const struct doctor_member *m = &s->members[i];
        double usage = m->quota_bytes > 0 ? (double)m->used_bytes / m->quota_bytes : 0;
        if (usage > highest) {
            highest = usage;
            fullest = m;
        }
    }
    return fullest;
}

static void put_quota(struct buf *out, const struct doctor_state *s)
{
    const struct doctor_member *m = fullest_member(s);
    if (m == NULL) {
        return;
    }
    struct buf text = BUF_INIT;
    put_member_prefix(&text, m);
    gocompat_size(&text, m->used_bytes);
    buf_append_cstr(&text, " of ");
    gocompat_size(&text, (uint64_t)m->quota_bytes);
    buf_printf(&text, " used (%.0f %%)", 100 * (double)m->used_bytes / m->quota_bytes);
    if (m->full_in_s > 0) {
        buf_append_cstr(&text, "; at the last hour's growth rate, full in ");
        condition_duration_text(&text, (double)m->full_in_s);
    }
    buf_printf(out, "%-*s", INDENT, "quota");
    put_wrapped(out, buf_slice(&text));
    buf_deinit(&text);
}

void doctor_print(const struct doctor_state *s, const struct doctor_findings *f, struct buf *out)
{
    if (f->count == 0) {
        buf_append_cstr(out, "no problems found\n");
    }
    for (size_t i = 0; i < f->count; i++) {
        const struct doctor_finding *finding = &f->items[i];
        if (finding->cause != NULL) {
            continue;
        }
        struct buf text = BUF_INIT;
        put_member_prefix(&text, finding->member);
        expand_template(&text, s, finding, finding->check->message);
        buf_printf(out, "%-*s", INDENT, severities[severity_of(f, root_of(finding))]);
        put_wrapped(out, buf_slice(&text));
        buf_clear(&text);
        expand_remedy(&text, s, finding);
        put_consequences(out, s, f, i + 1);
        if (!shares_remedy_with_next(s, f, i, buf_slice(&text))) {
            put_remedy(out, finding->check, buf_slice(&text));
        }
        buf_deinit(&text);
    }
    put_quota(out, s);
    if (s->judges_migration) {
        put_migration(out, s, f);
    }
}

/* ---- JSON output ---- */

static void put_field(struct buf *out, const char *name, struct slice text)
{
    buf_printf(out, ",\"%s\":", name);
    json_put_go_string(out, text);
}

static void put_finding(struct buf *out, const struct doctor_state *s,
                        const struct doctor_finding *f)
{
    struct buf text = BUF_INIT;
    buf_append_cstr(out, "{\"check\":");
    json_put_go_string(out, slice_cstr(f->check->name));
    put_field(out, "severity", slice_cstr(severities[f->check->severity]));
    if (f->member != NULL) {
        put_field(out, "member", slice_cstr(f->member->name));
        buf_printf(out, ",\"id\":\"%" PRIx64 "\"", f->member->id);
        put_field(out, "endpoint", slice_cstr(f->member->endpoint));
    }
    buf_append_cstr(out, ",\"value\":");
    gocompat_json_float(out, f->value);
    expand_template(&text, s, f, f->check->message);
    put_field(out, "what", buf_slice(&text));
    buf_clear(&text);
    expand_remedy(&text, s, f);
    put_field(out, "mend", buf_slice(&text));
    put_field(out, "identifier", slice_cstr(f->check->identifier));
    if (f->cause != NULL) {
        put_field(out, "caused_by", slice_cstr(f->cause));
    }
    buf_clear(&text);
    buf_printf(&text, DOCTOR_PAGE "#%s", f->check->identifier);
    put_field(out, "doc", buf_slice(&text));
    buf_append_byte(out, '}');
    buf_deinit(&text);
}

static void put_migration_json(struct buf *out, const struct doctor_state *s,
                               const struct doctor_findings *f)
{
    struct buf next = BUF_INIT;
    doctor_migration_next_step(s, f, &next);
    buf_printf(out, ",\"migration\":{\"etcd_members\":%zu", doctor_etcd_count(s));
    put_field(out, "verdict", slice_cstr(verdicts[doctor_migration_verdict(f)]));
    put_field(out, "next", buf_slice(&next));
    buf_append_byte(out, '}');
    buf_deinit(&next);
}

static void put_quota_json(struct buf *out, const struct doctor_state *s)
{
    const struct doctor_member *m = fullest_member(s);
    if (m == NULL) {
        return;
    }
    buf_printf(out, ",\"quota\":{\"used_bytes\":%" PRIu64 ",\"quota_bytes\":%.0f", m->used_bytes,
               m->quota_bytes);
    if (m->full_in_s > 0) {
        buf_printf(out, ",\"full_in_s\":%" PRIu64, m->full_in_s);
    }
    put_field(out, "member", slice_cstr(m->name));
    buf_append_byte(out, '}');
}

void doctor_print_json(const struct doctor_state *s, const struct doctor_findings *f,
                       struct buf *out)
{
    buf_printf(out, "{\"members\":%zu,\"severity\":\"%s\",\"findings\":[", s->count,
               f->count == 0 ? "none" : severities[severity_of(f, NULL)]);
    for (size_t i = 0; i < f->count; i++) {
        buf_append_cstr(out, i > 0 ? "," : "");
        put_finding(out, s, &f->items[i]);
    }
    buf_append_byte(out, ']');
    put_quota_json(out, s);
    if (s->judges_migration) {
        put_migration_json(out, s, f);
    }
    buf_append_cstr(out, "}\n");
}
