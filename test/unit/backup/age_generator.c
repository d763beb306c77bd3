/* SPDX-License-Identifier: Apache-2.0
 *
 * Generates the past of a repository: the names that an uploader with the default interval leaves.
 * Names are added in ascending order, which the bucket stores fastest. See age_fixture.h.
 */
#include "age_fixture.h"
#include "backup/uploader/internal.h"

struct generator {
    struct sim_bucket *bucket;
    struct age_history history;
    struct backup_timeline timeline;
    uint64_t timeline_id;
    uint32_t fingerprint; /* of the first real segment; a takeover of an idle cluster compares it */
    struct backup_base first; /* the first real base backup; ages are seconds before it */
};

static bool is_idle(const struct generator *g, int64_t age_s)
{
    return age_s <= g->history.idle_days * AGE_DAY_S;
}

static int64_t revision_at(const struct generator *g, int64_t age_s)
{
    int64_t busy_s = is_idle(g, age_s) ? 0 : age_s - g->history.idle_days * AGE_DAY_S;
    return g->first.revision - busy_s / AGE_INTERVAL_S;
}

static void records_add(const struct generator *g)
{
    for (int64_t age_s = g->history.days * AGE_DAY_S; age_s > 0; age_s -= AGE_DAY_S / 2) {
        const struct backup_verify_record r = {revision_at(g, age_s), g->first.time_s - age_s,
                                               BACKUP_EQUAL};
        char name[BACKUP_NAME_BYTES];
        backup_verify_record_name(&g->timeline, &r, name);
        sim_bucket_add_empty(g->bucket, name);
    }
}

static void base_add(const struct generator *g, int64_t age_s)
{
    struct backup_base base = {revision_at(g, age_s), g->first.time_s - age_s,
                               .piece_count = AGE_PIECES};
    struct backup_seal seal = {.timeline_id = g->timeline_id};
    struct backup_header *header = mem_alloc(sizeof(*header));
    for (base.piece = 1; base.piece <= base.piece_count; base.piece++) {
        struct backup_packer *packer = backup_packer_create(1);
        struct rcbuf *object;
        char name[BACKUP_NAME_BYTES];
        *header = (struct backup_header){.kind = BACKUP_KIND_BASE,
                                         .cluster_id = g->timeline.cluster_id,
                                         .to = base.revision,
                                         .piece = base.piece,
                                         .piece_count = base.piece_count};
        assert_int_equal(backup_packer_finish(packer, header, &object), 0);
        backup_packer_destroy(packer);
        backup_base_name(&g->timeline, &base, name);
        backup_seal_attach(&(struct backup_trust){0}, name, &seal, &object);
        seal.bytes_before += object->len;
        sim_bucket_add(g->bucket, name, object);
        rcbuf_unref(object);
    }
    mem_free(header);
}

/* Returns true if the default retention keeps the last base backup of this day. */
static bool is_day_retained(const struct generator *g, int64_t days_ago)
{
    enum { SUNDAY = 3 }; /* 1970-01-04 */
    int64_t time_s = g->first.time_s - days_ago * AGE_DAY_S;
    char next_day[BACKUP_TIME_BYTES];
    backup_time_compact(time_s + AGE_DAY_S, next_day);
    return days_ago < 30 || (days_ago < 12 * 7 && time_s / AGE_DAY_S % 7 == SUNDAY) ||
           strstr(next_day, "01T") != NULL;
}

static void bases_add(const struct generator *g)
{
    for (int64_t day = g->history.days; day > g->history.log_days; day--) {
        if (is_day_retained(g, day)) {
            base_add(g, day * AGE_DAY_S);
        }
    }
    for (int64_t age_s = g->history.log_days * AGE_DAY_S; age_s > 0;) {
        base_add(g, age_s);
        age_s -= is_idle(g, age_s) ? UPLOADER_BASE_AGE_S : UPLOADER_LOG_OBJECTS * AGE_INTERVAL_S;
    }
}

static void segments_add(const struct generator *g)
{
    /* On an idle cluster, readers also fetch the hour before a base backup. They would retry empty
     * segments there. */
    int64_t end_s = g->history.idle_days > 0 ? BACKUP_CLOCK_TOLERANCE_S : 0;
    for (int64_t age_s = g->history.log_days * AGE_DAY_S; age_s > end_s;) {
        struct backup_segment segment = {.from = revision_at(g, age_s),
                                         .fingerprint = g->fingerprint};
        char name[BACKUP_NAME_BYTES];
        age_s -= AGE_INTERVAL_S * (is_idle(g, age_s) ? UPLOADER_IDLE_INTERVALS : 1);
        segment.to = revision_at(g, age_s);
        segment.time_s = g->first.time_s - age_s - AGE_INTERVAL_S;
        backup_segment_name(&g->timeline, &segment, name);
        sim_bucket_add_empty(g->bucket, name);
    }
}

static void object_copy(void *arg, const char *name, struct rcbuf *bytes)
{
    sim_bucket_add(arg, name, bytes);
}

struct sim_bucket *age_generate(struct age_fixture *a, struct age_history history)
{
    struct generator g = {sim_bucket_create(sim_of(a->member.sim), 1), history, a->timeline};
    struct backup_list list;
    age_list(a, &list);
    g.first = list.bases[0].name;
    g.fingerprint = list.segments[0].fingerprint;
    backup_list_deinit(&list);
    assert_int_equal(backup_fetch_timeline_id(&a->fetch, a->timeline, &g.timeline_id, &a->error),
                     0);
    records_add(&g);
    bases_add(&g);
    segments_add(&g);
    sim_bucket_walk(a->bucket, object_copy, g.bucket);
    return g.bucket;
}
