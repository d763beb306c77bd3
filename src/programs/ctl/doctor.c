/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/doctor.h"

#include <inttypes.h>
#include <math.h>
#include <string.h>

#include "base/gocompat.h"
#include "base/json.h"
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

/* An earlier, more severe row with the same name has already matched. */
static bool is_duplicate(const struct doctor_findings *f, const struct doctor_finding *finding)
{
    for (size_t i = 0; i < f->count; i++) {
        if (f->items[i].member == finding->member &&
            strcmp(f->items[i].check->name, finding->check->name) == 0) {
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

/* `member` is NULL for a cluster-wide condition. */
static bool is_covered(const struct doctor_findings *f, const struct doctor_check *condition,
                       const struct doctor_member *member)
{
    for (size_t i = 0; i < f->count; i++) {
        const struct doctor_check *check = f->items[i].check;
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): every finding has a check. */
        if (check->covers != NULL && check->severity >= condition->severity &&
            (member == NULL || f->items[i].member == member) &&
            slice_has_prefix(slice_cstr(condition->name), slice_cstr(check->covers))) {
            return true;
        }
    }
    return false;
}

static void add_conditions(struct doctor_findings *f, const struct doctor_state *s,
                           const struct doctor_member *m)
{
    for (size_t i = 0; i < m->condition_count; i++) {
        const struct doctor_check *condition = &m->conditions[i];
        const struct doctor_member *about = condition->is_cluster_wide ? NULL : m;
        /* `reported` has the backup's problems in detail, after a fresh check of the repository. */
        bool is_reported = s->reported != NULL && strcmp(condition->name, "backup_problem") == 0;
        if (!is_reported && !is_covered(f, condition, about)) {
            add(f, (struct doctor_finding){condition, about, 1});
        }
    }
}

/* A stable sort by severity. */
static void sort(struct doctor_findings *f)
{
    for (size_t i = 1; i < f->count; i++) {
        struct doctor_finding finding = f->items[i];
        size_t at = i;
        for (; at > 0 && f->items[at - 1].check->severity < finding.check->severity; at--) {
            f->items[at] = f->items[at - 1];
        }
        f->items[at] = finding;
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
            add(out, (struct doctor_finding){check, m, check->measure_member(s, m)});
        }
    }
}

void doctor_evaluate(const struct doctor_state *s, struct doctor_findings *out)
{
    out->count = 0;
    run_checks(s, doctor_checks, doctor_check_count, out);
    if (doctor_etcd_count(s) > 0) {
        run_checks(s, doctor_migration_checks, doctor_migration_check_count, out);
    }
    /* After the checks, because an outage such as quorum loss also stops the backup. */
    for (size_t i = 0; i < s->reported_count && out->count < DOCTOR_FINDINGS_MAX; i++) {
        out->items[out->count++] = (struct doctor_finding){&s->reported[i], NULL, 1};
    }
    for (size_t k = 0; k < s->count; k++) {
        add_conditions(out, s, &s->members[k]);
    }
    sort(out);
}

int doctor_exit_status(const struct doctor_findings *f)
{
    return f->count == 0 ? 0 : (int)f->items[0].check->severity;
}

/* ---- message templates ---- */

static void put_duration(struct buf *out, double s)
{
    static const struct {
        double s;
        const char *unit;
    } units[] = {{86400, "days"}, {3600, "hours"}, {60, "minutes"}, {1, "s"}, {0, "ms"}};
    size_t i = 0;
    while (i + 1 < ARRAY_LEN(units) && fabs(s) < 2 * units[i].s) {
        i++;
    }
    i = fabs(s) >= 1 && i + 1 == ARRAY_LEN(units) ? i - 1 : i; /* 1.5 s, not 1500 ms */
    double value = i + 1 == ARRAY_LEN(units) ? s * 1000 : s / units[i].s;
    buf_printf(out, "%.*f %s", i == 3 && fabs(value) < 10 ? 1 : 0, value, units[i].unit);
}

static void put_value(struct buf *out, const struct doctor_finding *f)
{
    switch (f->check->unit) {
    case DOCTOR_COUNT: buf_printf(out, "%.0f", f->value); break;
    case DOCTOR_FRACTION: buf_printf(out, "%.0f %%", f->value * 100); break;
    case DOCTOR_SECONDS: put_duration(out, f->value); break;
    }
}

static void put_expiry(struct buf *out, double left_s)
{
    buf_append_cstr(out, left_s < 0 ? "expired " : "expires in ");
    put_duration(out, fabs(left_s));
    buf_append_cstr(out, left_s < 0 ? " ago" : "");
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

/* Replacing a member requires a quorum. */
static void put_lost_disk_advice(struct buf *out, const struct doctor_state *s,
                                 const struct doctor_member *m)
{
    if (!lacks_quorum(s)) {
        buf_printf(out, "If its disk is lost, run `cairnctl member replace %s`.", m->name);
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
    case 'T': put_expiry(out, f->value); break;
    case 'C': buf_append_cstr(out, m->certificate_name); break;
    case 'R': buf_append_cstr(out, m->failure); break;
    case 'A': buf_append_cstr(out, m->advice); break;
    case 'L': put_lost_disk_advice(out, s, m); break;
    case 'E': buf_append_cstr(out, m->endpoint); break;
    case 'W': buf_append_cstr(out, m->version); break;
    case 'N': put_name_or_id(out, m); break;
    case 'P': buf_append_cstr(out, m->peer_url); break;
    case 'I': buf_printf(out, "%" PRIx64, m->id); break;
    case 'X': buf_printf(out, "3.%.0f", doctor_newest_minor(s)); break;
    case 'M': buf_append_cstr(out, s->member_list_difference); break;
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

/* ---- remedies ---- */

/* Steps that fail without a quorum. They are recognized by their text, because members of any version
 * supply remedies too. console/findings.js has the same list. */
static const char *const quorum_steps[] = {
    "cairnctl alarm",         "cairnctl backup wait",    "cairnctl compaction",
    "cairnctl downgrade",     "cairnctl member add",     "cairnctl member promote",
    "cairnctl member remove", "cairnctl member replace", "cairnctl pki rotate-ca",
    "cairnctl quota --set",   "cairnctl upgrade",        "keys and compact",
    "Compact the history",
};

/* A sentence that mentions the quorum already states its condition. */
static bool needs_quorum(struct slice sentence)
{
    bool has_step = false;
    for (size_t i = 0; i < ARRAY_LEN(quorum_steps); i++) {
        has_step = has_step || slice_contains_cstr(sentence, quorum_steps[i]);
    }
    return has_step && !slice_contains_cstr(sentence, "quorum");
}

/* Writes the remedy to `out`, which must be empty. Without a quorum, it ends before the first
 * sentence that needs one. */
static void expand_remedy(struct buf *out, const struct doctor_state *s,
                          const struct doctor_finding *f)
{
    expand_template(out, s, f, f->check->remedy);
    for (size_t at = 0; at < out->len && lacks_quorum(s);) {
        const uint8_t *stop = memmem(out->data + at, out->len - at, ". ", 2);
        size_t end = stop == NULL ? out->len : (size_t)(stop + 2 - out->data);
        if (needs_quorum(slice_make(out->data + at, end - at))) {
            out->len = at;
            buf_append_cstr(out, "Further steps need a quorum, and are shown when it is restored.");
            return;
        }
        at = end;
    }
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

void doctor_print(const struct doctor_state *s, const struct doctor_findings *f, struct buf *out)
{
    if (f->count == 0) {
        buf_append_cstr(out, "no problems found\n");
    }
    for (size_t i = 0; i < f->count; i++) {
        const struct doctor_finding *finding = &f->items[i];
        struct buf text = BUF_INIT;
        put_member_prefix(&text, finding->member);
        expand_template(&text, s, finding, finding->check->message);
        buf_printf(out, "%-*s", INDENT, severities[finding->check->severity]);
        put_wrapped(out, buf_slice(&text));
        buf_clear(&text);
        expand_remedy(&text, s, finding);
        if (!shares_remedy_with_next(s, f, i, buf_slice(&text))) {
            put_remedy(out, finding->check, buf_slice(&text));
        }
        buf_deinit(&text);
    }
    if (doctor_etcd_count(s) > 0) {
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

void doctor_print_json(const struct doctor_state *s, const struct doctor_findings *f,
                       struct buf *out)
{
    buf_printf(out, "{\"members\":%zu,\"severity\":\"%s\",\"findings\":[", s->count,
               f->count == 0 ? "none" : severities[f->items[0].check->severity]);
    for (size_t i = 0; i < f->count; i++) {
        buf_append_cstr(out, i > 0 ? "," : "");
        put_finding(out, s, &f->items[i]);
    }
    buf_append_byte(out, ']');
    if (doctor_etcd_count(s) > 0) {
        put_migration_json(out, s, f);
    }
    buf_append_cstr(out, "}\n");
}
