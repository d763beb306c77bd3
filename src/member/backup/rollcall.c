/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/rollcall: see the header.
 */
#include "backup/rollcall.h"

#include <inttypes.h>

#include "base/err.h"
#include "base/gotext.h"
#include "base/hex.h"

/* ---- the first question ---- */

static void say_disk_lost(const struct rollcall_start *s, struct buf *why)
{
    const struct rollcall_living *l = &s->living;
    buf_printf(why, "the cluster lives (%s answers), and this machine has no data", l->url);
    if (l->member_id != 0) {
        buf_printf(
            why,
            ": its disk is lost, not the cluster.  With the endpoints of the others: cairnctl "
            "member replace %s; it prints what to do here",
            s->name);
    } else {
        buf_printf(
            why,
            " and is not a member.  With the endpoints of the others: cairnctl member add %s "
            "--peer-urls=%s; then start this one with ETCD_INITIAL_CLUSTER_STATE=existing and the "
            "ETCD_INITIAL_CLUSTER that it printed",
            s->name, s->peer_urls);
    }
    buf_append_cstr(why, ".  If the others have no majority any more: \"Losing the quorum\" in "
                         "docs/operations.md");
}

/* Somebody lives: is it a start that he waits for? */
static enum rollcall_way first_among_living(const struct rollcall_start *s, struct buf *why)
{
    const struct rollcall_living *l = &s->living;
    bool is_known = l->member_id != 0;
    bool is_added = is_known && !l->is_named;
    bool is_beginning = is_known && !l->is_published && l->cluster_id == s->cluster_id;
    bool is_stranger = !is_known && s->is_existing; /* the checks of a join have better words */
    if (is_added || is_stranger || (is_beginning && l->is_serving)) {
        return ROLLCALL_START;
    }
    if (is_beginning) {
        buf_printf(
            why,
            "%s is starting a new, empty cluster, but this machine %s. To restore, stop that "
            "member, remove its data directory, and check its ETCD_RESTORE and its "
            "repository. To create a new cluster, start once with ETCD_RESTORE=none",
            l->url,
            s->setting == ROLLCALL_RESTORE ? "is set to restore a backup"
                                           : "does not see an empty backup repository");
        return ROLLCALL_STOP;
    }
    say_disk_lost(s, why);
    return ROLLCALL_STOP;
}

/* An unmounted file system looks like an empty repository, so emptiness proves nothing. */
static enum rollcall_way first_without_backup(const struct rollcall_start *s, struct buf *why)
{
    if (s->store == ROLLCALL_STORE_UNUSABLE) {
        buf_printf(why,
                   "this machine has no data, and %s has no usable recovery point although it is "
                   "not empty (it contains %s). Check the URL and the keys with `cairnutl backup "
                   "ls`. To create a new cluster anyway, start once with ETCD_RESTORE=none",
                   s->store_url, s->store_why);
    } else if (s->setting == ROLLCALL_RESTORE) {
        buf_printf(why,
                   "this machine has no data and is set to restore a backup, but %s is empty. "
                   "Check that the file system is mounted and the URL is correct. To create a new "
                   "cluster, start once with ETCD_RESTORE=ask and without ETCD_RESTORE_FROM",
                   s->store_url);
    } else if (s->restoring_url != NULL) {
        buf_printf(why,
                   "%s is restoring this cluster from a backup, but on this machine %s is empty. "
                   "Check that the file system is mounted, and set the same ETCD_RESTORE here",
                   s->restoring_url, s->store_url);
    } else {
        return ROLLCALL_START;
    }
    return ROLLCALL_STOP;
}

enum rollcall_way rollcall_first(const struct rollcall_start *s, struct buf *why)
{
    if (s->setting == ROLLCALL_NONE) {
        return ROLLCALL_START;
    }
    if (s->living.url != NULL) {
        bool is_ordinary = s->setting == ROLLCALL_ASK && s->store == ROLLCALL_STORE_EMPTY;
        return is_ordinary ? ROLLCALL_START : first_among_living(s, why);
    }
    if (s->store == ROLLCALL_STORE_AWAY) {
        buf_printf(
            why,
            "this machine has no data, nobody else answers, and whether there is a backup to "
            "restore cannot be seen: %s.  To begin a new cluster without looking: "
            "ETCD_RESTORE=none, for this one start",
            s->store_why);
        return ROLLCALL_STOP;
    }
    if (s->store != ROLLCALL_STORE_FULL) {
        return first_without_backup(s, why);
    }
    if (s->setting == ROLLCALL_ASK) {
        buf_printf(
            why,
            "this machine has no data, nobody else answers, and %s holds a backup up to %s.  "
            "To bring it back: ETCD_RESTORE=latest on every machine.  For a new cluster: "
            "another ETCD_BACKUP_TO",
            s->store_url, s->newest);
        return ROLLCALL_STOP;
    }
    return ROLLCALL_RESTORES;
}

/* ---- the roll call ---- */

static void say_other(const struct rollcall_other *o, struct buf *say)
{
    buf_printf(say, "%s%s (%s): ", say->len > 0 ? "; " : "", o->name, o->url);
}

static void say_point(const struct rollcall_plan *p, struct buf *say)
{
    char time[BACKUP_SAID_BYTES];
    backup_time_say(p->time_s, time);
    buf_printf(say, "revision %" PRId64 " of %s", p->revision, time);
}

static bool is_same_point(const struct rollcall_plan *a, const struct rollcall_plan *b)
{
    return a->revision == b->revision && a->state_hash == b->state_hash &&
           (a->state_hash != 0 || a->time_s == b->time_s);
}

static bool is_agreed(const struct rollcall *r, const struct rollcall_other *o)
{
    return o->state == ROLLCALL_WAITS && o->plan.cluster_id == r->plan.cluster_id &&
           is_same_point(&o->plan, &r->plan);
}

static void say_wait(const struct rollcall *r, const struct rollcall_other *o, struct buf *say)
{
    say_other(o, say);
    if (o->state == ROLLCALL_SILENT) {
        buf_printf(say,
                   "no answer; if that machine is lost for good: ETCD_RESTORE_WITHOUT=%s on the "
                   "others",
                   o->name);
    } else if (o->state == ROLLCALL_CLOSED) {
        buf_append_cstr(say, "tells only members, and cannot see that this is one: with TLS "
                             "ETCD_PEER_CLIENT_CERT_AUTH=true on all machines, without it "
                             "ETCD_BACKUP_PLAIN_PEERS=true");
    } else if (o->plan.cluster_id == 0) {
        buf_printf(say, "still restores, %" PRIu64 " of %" PRIu64 " objects", o->done, o->of);
    } else if (!is_same_point(&o->plan, &r->plan)) {
        buf_append_cstr(say, "restores ");
        say_point(&o->plan, say);
        buf_append_cstr(say, ", this machine ");
        say_point(&r->plan, say);
        buf_append_cstr(say, "; ETCD_RESTORE must be the same on all");
    } else {
        buf_printf(say,
                   "restores a cluster of %.*s, this machine one of %.*s; ETCD_RESTORE_WITHOUT and "
                   "ETCD_INITIAL_CLUSTER must be the same on all",
                   (int)o->plan.members.len, (const char *)o->plan.members.data,
                   (int)r->plan.members.len, (const char *)r->plan.members.data);
    }
}

enum rollcall_word rollcall_judge(const struct rollcall *r, struct buf *say)
{
    bool has_gone = false;
    for (size_t i = 0; i < r->count; i++) {
        const struct rollcall_other *o = &r->others[i];
        if (o->state != ROLLCALL_LIVES) {
            continue;
        }
        if (o->plan.cluster_id != r->plan.cluster_id) {
            buf_clear(say);
            say_other(o, say);
            buf_printf(say,
                       "lives in cluster %" PRIx64
                       ", which is not the restored one: not all of it was lost",
                       o->plan.cluster_id);
            return ROLLCALL_REFUSE;
        }
        if (o->has_served_us) {
            buf_clear(say);
            say_other(o, say);
            buf_append_cstr(say, "has had this machine in the restored cluster: its disk was lost "
                                 "again, and with it votes that it gave");
            return ROLLCALL_REFUSE;
        }
        has_gone = true;
    }
    if (has_gone) {
        return ROLLCALL_GO;
    }
    for (size_t i = 0; i < r->count; i++) {
        if (!r->others[i].is_left_out && !is_agreed(r, &r->others[i])) {
            say_wait(r, &r->others[i], say);
        }
    }
    if (r->quiet_ms < r->quiet_min_ms) {
        buf_printf(say,
                   "%sthe old cluster may still write to the backup: %" PRIu64
                   " s more without anything new are needed",
                   say->len > 0 ? "; " : "", (r->quiet_min_ms - r->quiet_ms + 999) / 1000);
    }
    return say->len > 0 ? ROLLCALL_WAIT : ROLLCALL_GO;
}

bool rollcall_is_outdated(const struct rollcall_plan *p, const struct backup_end *made_from,
                          const struct backup_end *end)
{
    const struct backup_end made = {.revision = p->revision, .time_s = p->time_s};
    /* In place of a damaged image the one before it counts, whose time is another one. */
    bool is_all = p->revision == made_from->revision && backup_end_is_same(end, made_from);
    return !is_all && !backup_end_is_same(end, &made);
}

bool rollcall_is_split(const struct rollcall *r)
{
    bool differs = false;
    for (size_t i = 0; i < r->count; i++) {
        const struct rollcall_other *o = &r->others[i];
        if (o->is_left_out) {
            continue;
        }
        if (o->state != ROLLCALL_WAITS || o->plan.cluster_id == 0) {
            return false;
        }
        differs = differs || !is_agreed(r, o);
    }
    return differs;
}

const struct rollcall_plan *rollcall_newer_plan(const struct rollcall *r)
{
    const struct rollcall_plan *newest = &r->plan;
    for (size_t i = 0; i < r->count; i++) {
        const struct rollcall_plan *p = &r->others[i].plan;
        bool is_newer = p->revision != newest->revision
                            ? p->revision > newest->revision
                            : p->time_s > newest->time_s && !is_same_point(p, &r->plan);
        if (!r->others[i].is_left_out && r->others[i].state == ROLLCALL_WAITS && is_newer) {
            newest = p;
        }
    }
    return newest == &r->plan ? NULL : newest;
}

/* ---- the page: a key and its value a line ---- */

static void line_add(struct buf *out, const char *key, struct slice value)
{
    buf_printf(out, "%s ", key);
    buf_append_slice(out, value);
    buf_append_byte(out, '\n');
}

void rollcall_page_write(const struct rollcall_page *p, struct buf *out)
{
    line_add(out, "name", p->name);
    line_add(out, "asked", p->asked);
    line_add(out, "members", p->plan.members);
    buf_printf(out,
               "life %" PRIu32 "\ncluster %" PRIx64 "\nrevision %" PRId64 "\ntime %" PRId64
               "\ndone %" PRIu64 "\nof %" PRIu64 "\n",
               p->life, p->plan.cluster_id, p->plan.revision, p->plan.time_s, p->done, p->of);
    buf_printf(out, "fence %" PRIu64 "\nattempt %" PRIu64 "\nstate %" PRIu64 "\n", p->fence,
               p->attempt, p->plan.state_hash);
}

static int value_take(struct rollcall_page *p, struct slice key, struct slice value)
{
    const struct {
        const char *key;
        struct slice *text;
    } texts[] = {{"name", &p->name}, {"asked", &p->asked}, {"members", &p->plan.members}};
    uint64_t life = p->life;
    uint64_t revision = (uint64_t)p->plan.revision;
    uint64_t time = (uint64_t)p->plan.time_s;
    const struct {
        const char *key;
        uint64_t *number;
        int bits;
    } numbers[] = {{"life", &life, 16},          {"revision", &revision, 53},
                   {"time", &time, 38},          {"done", &p->done, 64},
                   {"of", &p->of, 64},           {"fence", &p->fence, 53},
                   {"attempt", &p->attempt, 64}, {"state", &p->plan.state_hash, 64}};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        if (slice_equal_cstr(key, texts[i].key)) {
            *texts[i].text = value;
        }
    }
    int err = slice_equal_cstr(key, "cluster") ? hex_parse(value, &p->plan.cluster_id) : 0;
    for (size_t i = 0; err == 0 && i < ARRAY_LEN(numbers); i++) {
        if (slice_equal_cstr(key, numbers[i].key)) {
            err = gotext_parse_uint(value, 10, numbers[i].bits, numbers[i].number);
        }
    }
    p->life = (uint32_t)life;
    p->plan.revision = (int64_t)revision;
    p->plan.time_s = (int64_t)time;
    return err;
}

int rollcall_page_read(struct slice text, struct rollcall_page *out)
{
    struct rollcall_page p = {0};
    if (text.len > ROLLCALL_PAGE_BYTES_MAX) {
        return ERR_MALFORMED;
    }
    while (text.len > 0) {
        const uint8_t *end = memchr(text.data, '\n', text.len);
        const uint8_t *gap = end == NULL ? NULL : memchr(text.data, ' ', (size_t)(end - text.data));
        if (gap == NULL) {
            return ERR_MALFORMED;
        }
        struct slice key = slice_make(text.data, (size_t)(gap - text.data));
        struct slice value = slice_make(gap + 1, (size_t)(end - gap - 1));
        if (value_take(&p, key, value) != 0) {
            return ERR_MALFORMED;
        }
        text = slice_skip(text, (size_t)(end - text.data) + 1);
    }
    if (p.name.len == 0) {
        return ERR_MALFORMED;
    }
    *out = p;
    return 0;
}

void rollcall_point_text(struct backup_life life, int64_t revision, int64_t fence, struct buf *out)
{
    char name[BACKUP_NAME_BYTES];
    backup_life_name(&life, name);
    buf_printf(out, "%s %" PRId64 " %" PRId64, name, revision, fence);
}
