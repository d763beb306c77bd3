/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/repository/retention.h"

#include <stdlib.h>

#include "base/err.h"

enum {
    DAY_S = 24 * 3600,
    MONTH_DAYS = 31,
    EPOCH_WEEKDAY = 3,  /* 1970-01-01 was a Thursday; weeks start on Monday */
    COUNT_MAX = 100000, /* of days, weeks or months */
};

/* ---- parsing ---- */

/* Consumes a count such as "30d" and the comma after it. */
static bool count_parse(const char **at, char unit, uint32_t *out)
{
    char *end;
    if (**at < '0' || **at > '9') {
        return false;
    }
    unsigned long n = strtoul(*at, &end, 10);
    if (*end != unit || n > COUNT_MAX || (end[1] != ',' && end[1] != '\0') ||
        (end[1] == ',' && end[2] == '\0')) {
        return false;
    }
    *out = (uint32_t)n;
    *at = end + (end[1] == ',' ? 2 : 1);
    return true;
}

int backup_retention_parse(const char *text, struct backup_retention *out, struct buf *error)
{
    struct backup_retention k = {0};
    const char *at = text;
    uint32_t points = 0;
    if (strcmp(text, "all") == 0) {
        *out = k;
        return 0;
    }
    if (count_parse(&at, 'd', &points) && points > 0) {
        (void)count_parse(&at, 'd', &k.days);
        (void)count_parse(&at, 'w', &k.weeks);
        (void)count_parse(&at, 'm', &k.months);
    }
    if (points == 0 || *at != '\0') {
        buf_printf(error,
                   "invalid --backup-retention=%s: use `all` or a policy such as 7d,30d,12w,12m, "
                   "which keeps every recovery point for 7 days, daily base backups for 30 days, "
                   "weekly ones for 12 weeks and monthly ones for 12 months",
                   text);
        return ERR_INVALID;
    }
    k.points_s = (int64_t)points * DAY_S;
    *out = k;
    return 0;
}

/* ---- expiry ---- */

enum calendar { BY_DAY, BY_WEEK, BY_MONTH };

/* Returns a number that identifies the day, week or month of `time_s`. */
static int64_t period_of(int64_t time_s, enum calendar by)
{
    char text[BACKUP_TIME_BYTES];
    int64_t day = time_s / DAY_S;
    if (by != BY_MONTH) {
        return by == BY_DAY ? day : (day + EPOCH_WEEKDAY) / 7;
    }
    backup_time_compact(time_s, text);
    text[6] = '\0'; /* year and month */
    return strtol(text, NULL, 10);
}

/* Returns the index of the next usable base backup after `i`, or base_count. */
static size_t next_usable(const struct backup_list *l, size_t i)
{
    do {
        i++;
    } while (i < l->base_count && !backup_is_usable(&l->bases[i]));
    return i;
}

/* Returns true if base backup `i` is the last of a day, week or month that is still retained. */
static bool is_period_keeper(const struct backup_retention *k, const struct backup_list *l,
                             size_t i, int64_t now_s)
{
    const struct {
        enum calendar by;
        int64_t duration_s;
    } rules[] = {{BY_DAY, (int64_t)k->days * DAY_S},
                 {BY_WEEK, (int64_t)k->weeks * 7 * DAY_S},
                 {BY_MONTH, (int64_t)k->months * MONTH_DAYS * DAY_S}};
    int64_t time_s = l->bases[i].name.time_s;
    size_t next = next_usable(l, i);
    for (size_t r = 0; r < ARRAY_LEN(rules); r++) {
        bool is_last =
            next == l->base_count ||
            period_of(l->bases[next].name.time_s, rules[r].by) != period_of(time_s, rules[r].by);
        if (is_last && time_s > now_s - rules[r].duration_s) {
            return true;
        }
    }
    return false;
}

/* Returns the index of the base backup that the oldest point of the window needs, or base_count if
 * all are needed. */
static size_t window_base(const struct backup_list *l, int64_t begin_s, bool is_newest_timeline)
{
    size_t newer = 0;
    size_t first_recent = 0;
    /* A base backup after a recent one counts as recent too, whatever its timestamp. */
    while (first_recent < l->base_count && (!backup_is_usable(&l->bases[first_recent]) ||
                                            l->bases[first_recent].name.time_s <= begin_s)) {
        first_recent++;
    }
    for (size_t i = l->base_count; i > 0; i--) {
        const struct backup_listed_base *s = &l->bases[i - 1];
        newer += backup_is_usable(s) ? 1 : 0;
        if (backup_is_usable(s) && i - 1 < first_recent &&
            (!is_newest_timeline || newer >= BACKUP_RETAINED_BASES_MIN)) {
            return i - 1;
        }
    }
    return l->base_count;
}

void backup_retention_apply(const struct backup_retention *k, const struct backup_list *l,
                            int64_t now_s, bool is_newest_timeline, bool *out_expired,
                            int64_t *out_log_to)
{
    size_t base =
        k->points_s == 0 ? l->base_count : window_base(l, now_s - k->points_s, is_newest_timeline);
    bool has_any = false;
    *out_log_to = base == l->base_count ? 0 : l->bases[base].name.revision;
    for (size_t i = 0; i < l->base_count; i++) {
        const struct backup_listed_base *s = &l->bases[i];
        bool is_old = base < l->base_count && i < base;
        /* The last base backup of an ended timeline expires like any other once it leaves the
         * window. */
        bool is_end = i == base && !is_newest_timeline && next_usable(l, i) == l->base_count;
        if (s->is_rejected) { /* it may not be ours, so leave it */
            out_expired[i] = false;
        } else if (!backup_is_complete(s)) { /* an abandoned upload expires after a day */
            out_expired[i] = k->points_s != 0 && s->name.time_s < now_s - DAY_S;
        } else {
            out_expired[i] = (is_old || is_end) && !is_period_keeper(k, l, i, now_s);
        }
        has_any = has_any || (backup_is_complete(s) && !out_expired[i]);
    }
    if (!is_newest_timeline && !has_any && k->points_s != 0 && l->base_count > 0) {
        *out_log_to = INT64_MAX; /* no base backup remains for the log to apply to */
    }
}
