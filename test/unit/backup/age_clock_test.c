/* SPDX-License-Identifier: Apache-2.0
 *
 * Steps a member through more than 400 days with the default retention, while clocks jump.
 *
 * Each day the member writes for a minute, and is then suspended for 24 hours. The clock of the
 * repository, of the member or of both is ahead or behind by hours, days or two years. Each of
 * these 18 jumps lasts for ten base backups, and the seed sets their order.
 *
 * usage: backup_age_clock_test [RUNS [FIRST_SEED]]
 */
#include <inttypes.h>
#include <stdlib.h>

#include "age_fixture.h"
#include "base/prng.h"

enum {
    JUMPS = 18,
    WRONG_DAYS = 10,
    RIGHT_DAYS = 12,
    DAYS = RIGHT_DAYS + JUMPS * (WRONG_DAYS + RIGHT_DAYS),
    WINDOW_DAYS = 7,
    WRITES_PER_DAY = 4,
    BASES_MAX = 30 + 12 + 12 + 2 * WRONG_DAYS, /* the policy, and what a recent jump delays */
};

static uint64_t run_count = 2;
static uint64_t first_seed = 2;

/* Offsets from the real time. */
struct clocks {
    int64_t repository_s;
    int64_t member_s;
};

struct day {
    struct clocks clocks;
    int64_t revision;                /* before the first write */
    int64_t write_s[WRITES_PER_DAY]; /* real time */
};

struct run {
    struct age_fixture *a;
    uint64_t seed;
    struct prng prng;
    struct day days[DAYS];
    int today;
    size_t green, exact, excused;
};

/* ---- the oracle ---- */

static int64_t revision_at(const struct run *r, int64_t real_s)
{
    int64_t revision = r->days[0].revision;
    for (int d = 0; d <= r->today; d++) {
        for (size_t i = 0; i < WRITES_PER_DAY; i++) {
            revision += r->days[d].write_s[i] <= real_s;
        }
    }
    return revision;
}

/* Returns the day that wrote the revision after this one. */
static int day_of(const struct run *r, int64_t revision)
{
    return (int)((revision - r->days[0].revision) / WRITES_PER_DAY);
}

/* Targets are times by the repository's clock. If it showed `time_s` a second time, with another
 * offset, a restore may fail or return that moment. */
static bool is_other_reading(const struct run *r, int64_t time_s, int64_t offset_s, int64_t got)
{
    for (const struct day *d = r->days; d <= &r->days[r->today]; d++) {
        int64_t real_s = time_s - d->clocks.repository_s;
        if (d->clocks.repository_s != offset_s &&
            llabs(real_s - d->write_s[0]) <= AGE_DAY_S + 600 &&
            (got == 0 || (got >= revision_at(r, real_s - 3) && got <= revision_at(r, real_s)))) {
            return true;
        }
    }
    return false;
}

/* Returns true if the times of this day may be refused, because the repository's clock was wrong or
 * looks wrong. It looks wrong if it had shown a later time before, and the member's clock
 * contradicts it on this day, or confirmed that later time within the window. */
static bool is_doubtful(const struct run *r, const struct day *day)
{
    for (const struct day *d = r->days; d < day; d++) {
        bool was_later = d->write_s[0] + d->clocks.repository_s > day->write_s[0];
        bool was_confirmed = d->clocks.member_s != 0 && day - d <= WINDOW_DAYS + 2;
        if (was_later && (day->clocks.member_s != 0 || was_confirmed)) {
            return true;
        }
    }
    return day->clocks.repository_s != 0;
}

/* ---- checks ---- */

/* Fails with the list of base backups, and the clocks on their days. */
static void require(struct run *r, bool condition, const char *what)
{
    struct backup_list list;
    if (condition) {
        return;
    }
    age_list(r->a, &list);
    for (size_t i = 0; i < list.base_count; i++) {
        char time[BACKUP_RFC3339_BYTES];
        int day = day_of(r, list.bases[i].name.revision);
        const struct clocks *c = &r->days[day < r->today ? day : r->today].clocks;
        backup_time_rfc3339(list.bases[i].name.time_s, time);
        print_error("day %d: %s, repository %+" PRId64 " h, member %+" PRId64 " h\n", day, time,
                    c->repository_s / 3600, c->member_s / 3600);
    }
    backup_list_deinit(&list);
    fail_msg("BROKEN seed %" PRIu64 ", day %d: %s: %s", r->seed, r->today, what,
             buf_cstr(&r->a->error));
}

static void window_check(struct run *r)
{
    int days = r->today < WINDOW_DAYS ? r->today + 1 : WINDOW_DAYS;
    const struct day *d = &r->days[r->today - (int)prng_below(&r->prng, (uint64_t)days)];
    int64_t real_s = d->write_s[prng_below(&r->prng, WRITES_PER_DAY)] + 4;
    int64_t offset_s = d->clocks.repository_s;
    int64_t wanted = revision_at(r, real_s);
    int64_t got = age_restore(r->a, (struct backup_target){BACKUP_TO_REVISION, wanted});
    require(r, got == wanted, "a retained revision was not restored");
    got = age_restore(r->a, (struct backup_target){BACKUP_TO_TIME, real_s + offset_s});
    if (got == wanted) {
        r->exact++;
        return;
    }
    require(
        r, (got == 0 && is_doubtful(r, d)) || is_other_reading(r, real_s + offset_s, offset_s, got),
        got == 0 ? "a retained time was refused" : "a time restored the wrong revision");
    r->excused++;
}

/* Returns the most days between two base backups of this age. A jump can merge two calendar periods
 * or add some, so the limits are wider than the policy. */
static int spacing_max(int age_days)
{
    static const struct {
        int age_days, spacing_days;
    } limits[] = {{26, 2}, {42, 14}, {210, 62}};
    for (size_t i = 0; i < ARRAY_LEN(limits); i++) {
        if (age_days <= limits[i].age_days) {
            return limits[i].spacing_days;
        }
    }
    return DAYS;
}

static void bases_check(struct run *r, const struct backup_list *list)
{
    int previous = 0;
    for (size_t i = 0; i < list->base_count; i++) {
        int day = day_of(r, list->bases[i].name.revision);
        require(r, day - previous <= spacing_max(r->today - day), "older base backups were lost");
        previous = day;
    }
    require(r, previous >= r->today - 1, "there is no recent base backup");
    const struct backup_base *base = &list->bases[prng_below(&r->prng, list->base_count)].name;
    int64_t got = age_restore(r->a, (struct backup_target){BACKUP_TO_REVISION, base->revision});
    require(r, got == base->revision, "an older base backup was not restored");
}

static void day_check(struct run *r, struct clocks c, int days_since_jump)
{
    struct age_fixture *a = r->a;
    struct backup_list list;
    bool is_green = age_is_green(a);
    if (c.member_s != c.repository_s) {
        require(r, !is_green && strstr(buf_cstr(&a->error), "[clock-skew]") != NULL, "no warning");
        require(r, a->retention.removals + a->uploader.removals == 0, "objects were deleted");
    } else {
        require(r, is_green || days_since_jump == 0, "the status is not green");
    }
    r->green += is_green;
    require(r, age_restore(a, (struct backup_target){BACKUP_LATEST}) == age_revision(a),
            "`latest` was not restored");
    if (is_green) {
        window_check(r);
    }
    age_list(a, &list);
    bases_check(r, &list);
    if (days_since_jump == RIGHT_DAYS - 1) {
        require(r, r->today - day_of(r, list.segments[0].to) <= WINDOW_DAYS + 3,
                "the change log does not expire");
        require(r, list.base_count <= BASES_MAX, "base backups do not expire");
    }
    backup_list_deinit(&list);
}

/* ---- the history ---- */

static void day_run(struct run *r, struct clocks c)
{
    struct age_fixture *a = r->a;
    struct day *d = &r->days[r->today];
    *d = (struct day){c, age_revision(a)};
    a->retention = a->uploader = (struct age_cost){0};
    sim_bucket_clock_set(a->bucket, c.repository_s * 1000);
    sim_wall_offset_set(a->member.sim, c.member_s * 1000000000);
    if (prng_below(&r->prng, 10) == 0) {
        age_agent_stop(a);
        age_agent_start(a, AGE_DEFAULT_RETENTION);
    }
    mf_wait_ms(&a->member, 20000);
    for (size_t i = 0; i < WRITES_PER_DAY; i++) {
        (void)age_write(a);
        d->write_s[i] = sim_bucket_now_ms(a->bucket) / 1000 - c.repository_s;
        mf_wait_ms(&a->member, 5000 + prng_below(&r->prng, 1000));
    }
    age_verify(a);
    mf_wait_ms(&a->member, 20000);
    age_retention_await(a);
}

static void period_run(struct run *r, struct clocks c, int days)
{
    struct env *env = r->a->member.sim;
    for (int i = 0; i < days; i++, r->today++) {
        day_run(r, c);
        day_check(r, c, i);
        sim_host_pause(sim_host_of(env), true);
        sim_advance_ms(sim_of(env), AGE_DAY_S * 1000);
        sim_host_pause(sim_host_of(env), false);
    }
}

static void jumps_shuffle(struct prng *prng, struct clocks out[JUMPS])
{
    static const int64_t sizes_s[] = {5 * 3600, 3 * AGE_DAY_S, 730 * AGE_DAY_S};
    for (size_t i = 0; i < JUMPS; i++) {
        int64_t s = sizes_s[i / 6] * (i % 2 == 0 ? 1 : -1);
        const struct clocks kinds[] = {{s, 0}, {0, s}, {s, s}};
        size_t other = prng_below(prng, i + 1);
        out[i] = out[other];
        out[other] = kinds[i % 3];
    }
}

static void backups_survive_wrong_clocks(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + run_count; seed++) {
        struct run *r = mem_zalloc(sizeof(*r));
        struct clocks jumps[JUMPS] = {{0}};
        r->a = age_create();
        r->seed = seed;
        prng_init(&r->prng, seed);
        jumps_shuffle(&r->prng, jumps);
        (void)age_write(r->a);
        age_agent_start(r->a, AGE_DEFAULT_RETENTION);
        period_run(r, (struct clocks){0}, RIGHT_DAYS);
        for (size_t i = 0; i < JUMPS; i++) {
            period_run(r, jumps[i], WRONG_DAYS);
            period_run(r, (struct clocks){0}, RIGHT_DAYS);
        }
        print_message("seed %" PRIu64 ": %d days, %zu green; by time: %zu exact, %zu excused\n",
                      seed, r->today, r->green, r->exact, r->excused);
        assert_true(r->exact > DAYS / 2);
        age_agent_stop(r->a);
        age_destroy(r->a);
        mem_free(r);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(backups_survive_wrong_clocks)};
    run_count = argc > 1 ? strtoull(argv[1], NULL, 10) : run_count;
    first_seed = argc > 2 ? strtoull(argv[2], NULL, 10) : first_seed;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
