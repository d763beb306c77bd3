/* SPDX-License-Identifier: Apache-2.0
 *
 * Object names. A parser scans a name, formats the result again and requires both to be equal.
 */
#include "backup/repository/object_name.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define TIME_MAX_S INT64_C(253402300799) /* the last second of the year 9999 */

static struct tm time_parts(int64_t time_s)
{
    time_s = time_s < 0 ? 0 : time_s;
    time_t t = (time_t)(time_s > TIME_MAX_S ? TIME_MAX_S : time_s);
    struct tm tm;
    ensure(gmtime_r(&t, &tm) != NULL);
    return tm;
}

void backup_time_compact(int64_t time_s, char out[BACKUP_TIME_BYTES])
{
    struct tm tm = time_parts(time_s);
    size_t n = strftime(out, BACKUP_TIME_BYTES, "%Y%m%dT%H%M%SZ", &tm);
    ensure(n == BACKUP_TIME_BYTES - 1);
}

void backup_time_rfc3339(int64_t time_s, char out[BACKUP_RFC3339_BYTES])
{
    struct tm tm = time_parts(time_s);
    size_t n = strftime(out, BACKUP_RFC3339_BYTES, "%Y-%m-%dT%H:%M:%SZ", &tm);
    ensure(n == BACKUP_RFC3339_BYTES - 1);
}

bool backup_time_from_parts(const int64_t n[6], int64_t *out_s)
{
    struct tm tm = {.tm_year = (int)n[0] - 1900,
                    .tm_mon = (int)n[1] - 1,
                    .tm_mday = (int)n[2],
                    .tm_hour = (int)n[3],
                    .tm_min = (int)n[4],
                    .tm_sec = (int)n[5]};
    struct tm normalized;
    time_t t = timegm(&tm);
    if (t < 0 || t > TIME_MAX_S || gmtime_r(&t, &normalized) == NULL ||
        normalized.tm_mon != (int)n[1] - 1 || normalized.tm_mday != n[2] ||
        normalized.tm_hour != n[3] || normalized.tm_min != n[4] || normalized.tm_sec != n[5]) {
        return false; /* timegm normalizes dates such as June 31 */
    }
    *out_s = t;
    return true;
}

PRINTF_LIKE(2, 3) static void name_print(char out[BACKUP_NAME_BYTES], const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    int n = vsnprintf(out, BACKUP_NAME_BYTES, fmt, ap);
    va_end(ap);
    ensure(n > 0 && n < BACKUP_NAME_BYTES);
}

void backup_timeline_name(const struct backup_timeline *timeline, char out[BACKUP_NAME_BYTES])
{
    name_print(out, "%04" PRIu32 "-%016" PRIx64, timeline->number, timeline->cluster_id);
}

void backup_timeline_path(const struct backup_timeline *timeline, const char *child,
                          char out[BACKUP_NAME_BYTES])
{
    name_print(out, "%04" PRIu32 "-%016" PRIx64 "/%s", timeline->number, timeline->cluster_id,
               child);
}

void backup_segment_name(const struct backup_timeline *timeline,
                         const struct backup_segment *segment, char out[BACKUP_NAME_BYTES])
{
    char time[BACKUP_TIME_BYTES];
    backup_time_compact(segment->time_s, time);
    name_print(out, "%04" PRIu32 "-%016" PRIx64 "/log/%019" PRId64 "-%019" PRId64 "-%s-%08x.zst",
               timeline->number, timeline->cluster_id, segment->to, segment->from, time,
               segment->fingerprint);
}

void backup_base_directory(const struct backup_timeline *timeline, const struct backup_base *base,
                           char out[BACKUP_NAME_BYTES])
{
    char time[BACKUP_TIME_BYTES];
    backup_time_compact(base->time_s, time);
    name_print(out, "%04" PRIu32 "-%016" PRIx64 "/image/%019" PRId64 "-%s-%08x", timeline->number,
               timeline->cluster_id, base->revision, time, base->random);
}

void backup_base_name(const struct backup_timeline *timeline, const struct backup_base *base,
                      char out[BACKUP_NAME_BYTES])
{
    char directory[BACKUP_NAME_BYTES];
    backup_base_directory(timeline, base, directory);
    name_print(out, "%s/%05" PRIu32 "-of-%05" PRIu32 ".zst", directory, base->piece,
               base->piece_count);
}

int backup_segment_compare(const struct backup_segment *a, const struct backup_segment *b)
{
    const int64_t x[] = {a->to, a->from, a->time_s, a->fingerprint};
    const int64_t y[] = {b->to, b->from, b->time_s, b->fingerprint};
    for (size_t i = 0; i < ARRAY_LEN(x); i++) {
        if (x[i] != y[i]) {
            return x[i] < y[i] ? -1 : 1;
        }
    }
    return 0;
}

static const char *const outcome_names[] = {
    [BACKUP_DIFFERS] = "differs", [BACKUP_EQUAL] = "equal", [BACKUP_INTACT] = "intact"};

void backup_verify_record_name(const struct backup_timeline *timeline,
                               const struct backup_verify_record *r, char out[BACKUP_NAME_BYTES])
{
    char time[BACKUP_TIME_BYTES];
    backup_time_compact(r->time_s, time);
    name_print(out, "%04" PRIu32 "-%016" PRIx64 "/check/%019" PRId64 "-%s-%s", timeline->number,
               timeline->cluster_id, r->revision, time, outcome_names[r->outcome]);
}

void backup_distrust_name(const struct backup_distrust *d, char out[BACKUP_NAME_BYTES])
{
    char time[BACKUP_TIME_BYTES];
    backup_time_compact(d->time_s, time);
    name_print(out,
               "%04" PRIu32 "-%016" PRIx64 "/log/distrust-%016" PRIx64 "-%019" PRId64 "-%019" PRId64
               "-%s",
               d->timeline.number, d->timeline.cluster_id, d->member_id, d->from, d->to, time);
}

void backup_unordered_name(const struct backup_timeline *timeline, int64_t revision,
                           char out[BACKUP_NAME_BYTES])
{
    name_print(out, "%04" PRIu32 "-%016" PRIx64 "/log/unordered-%019" PRId64, timeline->number,
               timeline->cluster_id, revision);
}

void backup_log_records_start(const struct backup_timeline *timeline, char out[BACKUP_NAME_BYTES])
{
    backup_timeline_path(timeline, "log/a", out);
}

/* ---- parsing ---- */

/* Consumes exactly `digits` digits. */
static bool parse_number(const char **at, int digits, unsigned base, uint64_t *out)
{
    uint64_t n = 0;
    for (int i = 0; i < digits; i++, (*at)++) {
        char c = **at;
        unsigned v = base;
        if (c >= '0' && c <= '9') {
            v = (unsigned)(c - '0');
        } else if (c >= 'a' && c <= 'f') {
            v = (unsigned)(c - 'a') + 10;
        }
        if (v >= base || __builtin_mul_overflow(n, base, &n) || __builtin_add_overflow(n, v, &n)) {
            return false;
        }
    }
    *out = n;
    return true;
}

static bool parse_literal(const char **at, const char *text)
{
    size_t n = strlen(text);
    bool matches = strncmp(*at, text, n) == 0;
    *at += matches ? n : 0;
    return matches;
}

static bool parse_revision(const char **at, int64_t *out)
{
    uint64_t n;
    if (!parse_number(at, 19, 10, &n) || n > (uint64_t)BACKUP_REV_MAX) {
        return false;
    }
    *out = (int64_t)n;
    return true;
}

static bool parse_time(const char **at, int64_t *out)
{
    uint64_t day;
    uint64_t second;
    if (!parse_number(at, 8, 10, &day) || !parse_literal(at, "T") ||
        !parse_number(at, 6, 10, &second) || !parse_literal(at, "Z")) {
        return false;
    }
    int64_t d = (int64_t)day;
    int64_t s = (int64_t)second;
    const int64_t n[6] = {d / 10000, d / 100 % 100, d % 100, s / 10000, s / 100 % 100, s % 100};
    return backup_time_from_parts(n, out);
}

static bool parse_u32(const char **at, int digits, unsigned base, uint32_t *out)
{
    uint64_t n;
    if (!parse_number(at, digits, base, &n)) {
        return false;
    }
    *out = (uint32_t)n;
    return true;
}

static bool parse_timeline(const char **at, struct backup_timeline *out)
{
    return parse_u32(at, 4, 10, &out->number) && out->number > 0 && parse_literal(at, "-") &&
           parse_number(at, 16, 16, &out->cluster_id) && parse_literal(at, "/");
}

bool backup_timeline_parse(const char *name, struct backup_timeline *out)
{
    return parse_timeline(&name, out) && *name == '\0';
}

bool backup_segment_parse(const char *name, struct backup_timeline *timeline,
                          struct backup_segment *out)
{
    const char *at = name;
    char formatted[BACKUP_NAME_BYTES];
    if (!parse_timeline(&at, timeline) || !parse_literal(&at, "log/") ||
        !parse_revision(&at, &out->to) || !parse_literal(&at, "-") ||
        !parse_revision(&at, &out->from) || !parse_literal(&at, "-") ||
        !parse_time(&at, &out->time_s) || !parse_literal(&at, "-") ||
        !parse_u32(&at, 8, 16, &out->fingerprint) || out->from > out->to) {
        return false;
    }
    out->bytes = 0;
    backup_segment_name(timeline, out, formatted);
    return strcmp(name, formatted) == 0;
}

static bool parse_base_directory(const char **at, struct backup_timeline *timeline,
                                 struct backup_base *out)
{
    *out = (struct backup_base){0};
    return parse_timeline(at, timeline) && parse_literal(at, "image/") &&
           parse_revision(at, &out->revision) && out->revision != 0 && parse_literal(at, "-") &&
           parse_time(at, &out->time_s) && parse_literal(at, "-") &&
           parse_u32(at, 8, 16, &out->random) && parse_literal(at, "/");
}

bool backup_base_directory_parse(const char *name, struct backup_timeline *timeline,
                                 struct backup_base *out)
{
    return parse_base_directory(&name, timeline, out) && *name == '\0';
}

bool backup_base_parse(const char *name, struct backup_timeline *timeline, struct backup_base *out)
{
    const char *at = name;
    char formatted[BACKUP_NAME_BYTES];
    if (!parse_base_directory(&at, timeline, out) || !parse_u32(&at, 5, 10, &out->piece) ||
        !parse_literal(&at, "-of-") || !parse_u32(&at, 5, 10, &out->piece_count) ||
        out->piece == 0 || out->piece > out->piece_count) {
        return false;
    }
    backup_base_name(timeline, out, formatted);
    return strcmp(name, formatted) == 0;
}

bool backup_unordered_parse(const char *name, int64_t *out_revision)
{
    struct backup_timeline timeline;
    return parse_timeline(&name, &timeline) && parse_literal(&name, "log/unordered-") &&
           parse_revision(&name, out_revision) && *name == '\0';
}

bool backup_distrust_parse(const char *name, struct backup_distrust *out)
{
    return parse_timeline(&name, &out->timeline) && parse_literal(&name, "log/distrust-") &&
           parse_number(&name, 16, 16, &out->member_id) && parse_literal(&name, "-") &&
           parse_revision(&name, &out->from) && parse_literal(&name, "-") &&
           parse_revision(&name, &out->to) && parse_literal(&name, "-") &&
           parse_time(&name, &out->time_s) && *name == '\0';
}

bool backup_verify_record_parse(const char *name, struct backup_timeline *timeline,
                                struct backup_verify_record *out)
{
    const char *at = name;
    char formatted[BACKUP_NAME_BYTES];
    if (!parse_timeline(&at, timeline) || !parse_literal(&at, "check/") ||
        !parse_revision(&at, &out->revision) || !parse_literal(&at, "-") ||
        !parse_time(&at, &out->time_s) || !parse_literal(&at, "-")) {
        return false;
    }
    out->outcome = BACKUP_DIFFERS;
    for (size_t i = 0; i < ARRAY_LEN(outcome_names); i++) {
        out->outcome =
            strcmp(at, outcome_names[i]) == 0 ? (enum backup_verify_outcome)i : out->outcome;
    }
    backup_verify_record_name(timeline, out, formatted);
    return strcmp(name, formatted) == 0;
}
