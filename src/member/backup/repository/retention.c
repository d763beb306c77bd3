/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/repository/retention.h"

#include <stdlib.h>

#include "base/err.h"

enum {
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
    k.points_s = (int64_t)points * BACKUP_DAY_S;
    *out = k;
    return 0;
}

/* ---- age ---- */

/* Returns a number that identifies the day, week or month of `time_s`. */
static int64_t period_of(int64_t time_s, enum backup_period by)
{
    char text[BACKUP_TIME_BYTES];
    int64_t day = time_s / BACKUP_DAY_S;
    if (by != BACKUP_BY_MONTH) {
        return by == BACKUP_BY_DAY ? day : (day + EPOCH_WEEKDAY) / 7;
    }
    backup_time_compact(time_s, text);
    text[6] = '\0'; /* year and month */
    return strtol(text, NULL, 10);
}

/* Returns the age of the base backup of `time_s` that precedes `later`. */
static struct backup_age age_before(const struct backup_age *later, int64_t time_s)
{
    struct backup_age age = *later;
    age.time_s = time_s;
    if (backup_step_is_regular(time_s, later->time_s)) {
        age.age_s += later->time_s - time_s;
    } else if (time_s < later->time_s) {
        age.age_s += BACKUP_DAY_S;
    }
    for (enum backup_period by = 0; by < BACKUP_PERIODS; by++) {
        int64_t step = period_of(later->time_s, by) - period_of(time_s, by);
        if (step > 0) {
            age.periods[by]++;
        } else if (step < 0 && age.periods[by] > 0) {
            age.periods[by]--; /* a clock that jumps and returns must not use up periods */
        }
    }
    return age;
}

static bool is_recent(int64_t time_s, int64_t now_s, int64_t duration_s)
{
    return time_s > now_s - duration_s && time_s <= now_s + BACKUP_CLOCK_TOLERANCE_S;
}

static bool is_in_window(const struct backup_retention *k, const struct backup_age *age,
                         int64_t now_s)
{
    return age->age_s < k->points_s || is_recent(age->time_s, now_s, k->points_s);
}

/* Returns true for the last base backup of a day, week or month that is still retained. `next` is
 * the following one of its timeline, or NULL. */
static bool is_period_keeper(const struct backup_retention *k, const struct backup_age *age,
                             const struct backup_age *next, int64_t now_s)
{
    static const int64_t days[BACKUP_PERIODS] = {1, 7, MONTH_DAYS};
    const uint32_t counts[BACKUP_PERIODS] = {k->days, k->weeks, k->months};
    for (enum backup_period by = 0; by < BACKUP_PERIODS; by++) {
        bool is_last = next == NULL || period_of(next->time_s, by) != period_of(age->time_s, by);
        if (is_last && (age->periods[by] < counts[by] ||
                        is_recent(age->time_s, now_s, counts[by] * days[by] * BACKUP_DAY_S))) {
            return true;
        }
    }
    return false;
}

/* ---- expiry ---- */

/* Marks the usable base backups that have expired, and sets log_base and oldest. `has_ended` means
 * that no point of the timeline is in the window. */
static void usable_bases_expire(const struct backup_retention *k, const struct backup_list *l,
                                int64_t now_s, bool has_ended, struct backup_expiry *e)
{
    size_t newer = 0;
    for (size_t i = l->base_count; i-- > 0;) {
        if (!backup_is_usable(&l->bases[i])) {
            continue;
        }
        struct backup_age age = age_before(&e->oldest, l->bases[i].name.time_s);
        if (has_ended || e->log_base < l->base_count) {
            e->bases[i] = !is_period_keeper(k, &age, newer == 0 ? NULL : &e->oldest, now_s) &&
                          !is_in_window(k, &age, now_s);
        }
        newer++;
        if (e->log_base == l->base_count && !is_in_window(k, &age, now_s) &&
            (has_ended || newer >= BACKUP_RETAINED_BASES_MIN)) {
            e->log_base = i;
        }
        e->oldest = age;
    }
}

static void log_expire(const struct backup_retention *k, const struct backup_list *l, int64_t now_s,
                       struct backup_expiry *e)
{
    if (e->log_base == l->base_count) {
        return;
    }
    if (e->bases[e->log_base]) { /* the last base backup of an ended timeline */
        e->log_to = INT64_MAX;
        e->log_base = l->base_count;
        return;
    }
    const struct backup_base *base = &l->bases[e->log_base].name;
    e->log_to = base->revision;
    /* After a wrong time, a segment that looks older may have newer users than the base backup. */
    if (!backup_list_is_unordered(l, base->revision) && base->time_s <= now_s - k->points_s) {
        e->log_before_s = base->time_s;
    }
}

void backup_retention_apply(const struct backup_retention *k, const struct backup_list *l,
                            int64_t now_s, const struct backup_age *child, int64_t end_s,
                            struct backup_expiry *out)
{
    *out = (struct backup_expiry){.bases = mem_zalloc(l->base_count + 1),
                                  .log_base = l->base_count,
                                  .oldest = child != NULL ? *child
                                                          : (struct backup_age){.time_s = now_s}};
    if (k->points_s == 0) {
        return;
    }
    struct backup_age end = age_before(&out->oldest, end_s);
    usable_bases_expire(k, l, now_s, child != NULL && !is_in_window(k, &end, now_s), out);
    for (size_t i = 0; i < l->base_count; i++) {
        const struct backup_listed_base *base = &l->bases[i];
        bool is_before_window = out->log_base < l->base_count && i < out->log_base;
        /* A rejected one may not be ours. */
        if (!backup_is_complete(base) && !base->is_rejected) {
            out->bases[i] = is_before_window || base->name.time_s < now_s - BACKUP_ABANDONED_S;
        }
    }
    log_expire(k, l, now_s, out);
}

bool backup_expiry_has_segment(const struct backup_expiry *e, const struct backup_segment *segment)
{
    return segment->to < e->log_to ||
           (segment->to == e->log_to && segment->time_s < e->log_before_s);
}

void backup_expiry_deinit(struct backup_expiry *e)
{
    mem_free(e->bases);
    e->bases = NULL;
}
