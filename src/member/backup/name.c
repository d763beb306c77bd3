/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/name: see the header.  Reading is writing: what was scanned is written again and compared.
 */
#include "backup/name.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define TIME_MAX_S INT64_C(253402300799) /* the last second of the year 9999 */

static struct tm time_parts(int64_t time_s)
{
    time_t t = (time_t)(time_s < 0 ? 0 : time_s > TIME_MAX_S ? TIME_MAX_S : time_s);
    struct tm tm;
    ensure(gmtime_r(&t, &tm) != NULL);
    return tm;
}

void backup_time_text(int64_t time_s, char out[BACKUP_TIME_BYTES])
{
    struct tm tm = time_parts(time_s);
    size_t n = strftime(out, BACKUP_TIME_BYTES, "%Y%m%dT%H%M%SZ", &tm);
    ensure(n == BACKUP_TIME_BYTES - 1);
}

void backup_time_say(int64_t time_s, char out[BACKUP_SAID_BYTES])
{
    struct tm tm = time_parts(time_s);
    size_t n = strftime(out, BACKUP_SAID_BYTES, "%Y-%m-%dT%H:%M:%SZ", &tm);
    ensure(n == BACKUP_SAID_BYTES - 1);
}

bool backup_time_make(const int64_t n[6], int64_t *out_s)
{
    struct tm tm = {.tm_year = (int)n[0] - 1900,
                    .tm_mon = (int)n[1] - 1,
                    .tm_mday = (int)n[2],
                    .tm_hour = (int)n[3],
                    .tm_min = (int)n[4],
                    .tm_sec = (int)n[5]};
    struct tm again;
    time_t t = timegm(&tm);
    if (t < 0 || t > TIME_MAX_S || gmtime_r(&t, &again) == NULL || again.tm_mon != (int)n[1] - 1 ||
        again.tm_mday != n[2] || again.tm_hour != n[3] || again.tm_min != n[4] ||
        again.tm_sec != n[5]) {
        return false; /* the 31st of June is another day */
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

void backup_life_name(const struct backup_life *life, char out[BACKUP_NAME_BYTES])
{
    name_print(out, "%04" PRIu32 "-%016" PRIx64, life->number, life->cluster_id);
}

void backup_life_under(const struct backup_life *life, const char *what,
                       char out[BACKUP_NAME_BYTES])
{
    name_print(out, "%04" PRIu32 "-%016" PRIx64 "/%s", life->number, life->cluster_id, what);
}

void backup_log_name(const struct backup_life *life, const struct backup_log *log,
                     char out[BACKUP_NAME_BYTES])
{
    char time[BACKUP_TIME_BYTES];
    backup_time_text(log->time_s, time);
    name_print(out, "%04" PRIu32 "-%016" PRIx64 "/log/%019" PRId64 "-%019" PRId64 "-%s-%08x.zst",
               life->number, life->cluster_id, log->to, log->from, time, log->print);
}

void backup_image_name(const struct backup_life *life, const struct backup_image *image,
                       char out[BACKUP_NAME_BYTES])
{
    char time[BACKUP_TIME_BYTES];
    backup_time_text(image->time_s, time);
    name_print(out,
               "%04" PRIu32 "-%016" PRIx64 "/image/%019" PRId64 "-%s-%08x/%05" PRIu32
               "-of-%05" PRIu32 ".zst",
               life->number, life->cluster_id, image->revision, time, image->random, image->piece,
               image->of);
}

int backup_log_compare(const struct backup_log *a, const struct backup_log *b)
{
    const int64_t x[] = {a->to, a->from, a->time_s, a->print};
    const int64_t y[] = {b->to, b->from, b->time_s, b->print};
    for (size_t i = 0; i < ARRAY_LEN(x); i++) {
        if (x[i] != y[i]) {
            return x[i] < y[i] ? -1 : 1;
        }
    }
    return 0;
}

static const char *const found_texts[] = {
    [BACKUP_DIFFERS] = "differs", [BACKUP_EQUAL] = "equal", [BACKUP_INTACT] = "intact"};

void backup_result_name(const struct backup_life *life, const struct backup_result *r,
                        char out[BACKUP_NAME_BYTES])
{
    char time[BACKUP_TIME_BYTES];
    backup_time_text(r->time_s, time);
    name_print(out, "%04" PRIu32 "-%016" PRIx64 "/check/%019" PRId64 "-%s-%s", life->number,
               life->cluster_id, r->revision, time, found_texts[r->found]);
}

void backup_log_before(const struct backup_life *life, int64_t rev, char out[BACKUP_NAME_BYTES])
{
    name_print(out, "%04" PRIu32 "-%016" PRIx64 "/log/%019" PRId64, life->number, life->cluster_id,
               rev);
}

/* ---- reading ---- */

/* Digits only, exactly that many. */
static bool take_number(const char **at, int digits, unsigned base, uint64_t *out)
{
    uint64_t n = 0;
    for (int i = 0; i < digits; i++, (*at)++) {
        char c = **at;
        unsigned v = c >= '0' && c <= '9'   ? (unsigned)(c - '0')
                     : c >= 'a' && c <= 'f' ? (unsigned)(c - 'a') + 10
                                            : base;
        if (v >= base || __builtin_mul_overflow(n, base, &n) || __builtin_add_overflow(n, v, &n)) {
            return false;
        }
    }
    *out = n;
    return true;
}

static bool take_text(const char **at, const char *text)
{
    size_t n = strlen(text);
    bool is_there = strncmp(*at, text, n) == 0;
    *at += is_there ? n : 0;
    return is_there;
}

static bool take_rev(const char **at, int64_t *out)
{
    uint64_t n;
    if (!take_number(at, 19, 10, &n) || n > (uint64_t)BACKUP_REV_MAX) {
        return false;
    }
    *out = (int64_t)n;
    return true;
}

static bool take_time(const char **at, int64_t *out)
{
    uint64_t day;
    uint64_t second;
    if (!take_number(at, 8, 10, &day) || !take_text(at, "T") || !take_number(at, 6, 10, &second) ||
        !take_text(at, "Z")) {
        return false;
    }
    int64_t d = (int64_t)day;
    int64_t s = (int64_t)second;
    const int64_t n[6] = {d / 10000, d / 100 % 100, d % 100, s / 10000, s / 100 % 100, s % 100};
    return backup_time_make(n, out);
}

static bool take_u32(const char **at, int digits, unsigned base, uint32_t *out)
{
    uint64_t n;
    if (!take_number(at, digits, base, &n)) {
        return false;
    }
    *out = (uint32_t)n;
    return true;
}

static bool take_life(const char **at, struct backup_life *out)
{
    return take_u32(at, 4, 10, &out->number) && out->number > 0 && take_text(at, "-") &&
           take_number(at, 16, 16, &out->cluster_id) && take_text(at, "/");
}

bool backup_life_parse(const char *name, struct backup_life *out)
{
    return take_life(&name, out) && *name == '\0';
}

bool backup_log_parse(const char *name, struct backup_life *life, struct backup_log *out)
{
    const char *at = name;
    char again[BACKUP_NAME_BYTES];
    if (!take_life(&at, life) || !take_text(&at, "log/") || !take_rev(&at, &out->to) ||
        !take_text(&at, "-") || !take_rev(&at, &out->from) || !take_text(&at, "-") ||
        !take_time(&at, &out->time_s) || !take_text(&at, "-") ||
        !take_u32(&at, 8, 16, &out->print) || out->from > out->to) {
        return false;
    }
    out->bytes = 0;
    backup_log_name(life, out, again);
    return strcmp(name, again) == 0;
}

bool backup_image_parse(const char *name, struct backup_life *life, struct backup_image *out)
{
    const char *at = name;
    char again[BACKUP_NAME_BYTES];
    if (!take_life(&at, life) || !take_text(&at, "image/") || !take_rev(&at, &out->revision) ||
        !take_text(&at, "-") || !take_time(&at, &out->time_s) || !take_text(&at, "-") ||
        !take_u32(&at, 8, 16, &out->random) || !take_text(&at, "/") ||
        !take_u32(&at, 5, 10, &out->piece) || !take_text(&at, "-of-") ||
        !take_u32(&at, 5, 10, &out->of) || out->piece == 0 || out->piece > out->of) {
        return false;
    }
    backup_image_name(life, out, again);
    return strcmp(name, again) == 0;
}

bool backup_result_parse(const char *name, struct backup_life *life, struct backup_result *out)
{
    const char *at = name;
    char again[BACKUP_NAME_BYTES];
    if (!take_life(&at, life) || !take_text(&at, "check/") || !take_rev(&at, &out->revision) ||
        !take_text(&at, "-") || !take_time(&at, &out->time_s) || !take_text(&at, "-")) {
        return false;
    }
    out->found = BACKUP_DIFFERS;
    for (size_t i = 0; i < ARRAY_LEN(found_texts); i++) {
        out->found = strcmp(at, found_texts[i]) == 0 ? (enum backup_found)i : out->found;
    }
    backup_result_name(life, out, again);
    return strcmp(name, again) == 0;
}
