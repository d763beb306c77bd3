/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the keys and values of the members. Cairn members compare themselves; etcd by default
 * does not.
 *
 * A busy cluster is never seen at one applied index, and Status does not read the index and the
 * revision atomically. An attempt therefore observes a revision or a compaction first, and then waits
 * until every member has applied all entries that were committed by then. A member that still lacks
 * that revision or compaction has other data. Otherwise the attempt compares HashKV at that revision.
 *
 * A difference is reported only if two attempts find one. See storage-formats 6.5 for HashKV.
 */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>

#include "ctl/doctor/doctor_collect.h"
#include "metrics/parse.h"
#include "wire/response.h"

enum {
    HASH_MAX_MIB = 256,
    HASH_TIMEOUT_MS = 60000,
    HASH_OF_NOTHING = 1084519789,
    ATTEMPTS = 4,
    CATCH_UP_MS = 2000,
    POLL_MS = 20,
    CACHE_MIN_MS = 60000,
    CACHE_MAX_MS = 600000,
};

enum outcome { NO_DIFFERENCE, DIFFERENT, RETRY };

enum fact { REVISION, COMPACT_REVISION, HASH, FACT_COUNT };

struct replica {
    const struct doctor_member *member;
    struct client *client;
    const char *excluded; /* why it is not compared any further, or NULL */
    uint64_t committed, applied;
    int64_t facts[FACT_COUNT];
};

struct comparison {
    struct ctl *c;
    struct replica *replicas;
    size_t count;
    bool hashes_any_size;
    int64_t revision; /* of the current attempt */
    const char *difference;
};

/* ---- replicas ---- */

/* Returns the next replica that is not excluded, or NULL. With NULL, returns the first. */
static struct replica *next(const struct comparison *x, struct replica *r)
{
    for (r = r == NULL ? x->replicas : r + 1; r < x->replicas + x->count; r++) {
        if (r->excluded == NULL) {
            return r;
        }
    }
    return NULL;
}

static int64_t highest(const struct comparison *x, enum fact fact)
{
    int64_t value = 0;
    for (struct replica *r = next(x, NULL); r != NULL; r = next(x, r)) {
        value = r->facts[fact] > value ? r->facts[fact] : value;
    }
    return value;
}

static bool is_any_below(const struct comparison *x, enum fact fact, int64_t value)
{
    for (struct replica *r = next(x, NULL); r != NULL; r = next(x, r)) {
        if (r->facts[fact] < value) {
            return true;
        }
    }
    return false;
}

static const char *name_of(struct ctl *c, const struct doctor_member *m)
{
    return m->name[0] != '\0' ? m->name : ctl_format(c, "%" PRIx64, m->id);
}

static enum outcome record_difference(struct comparison *x, enum fact fact)
{
    static const char *const labels[] = {
        [REVISION] = "revision", [COMPACT_REVISION] = "compact revision", [HASH] = "hash"};
    x->difference = fact == HASH ? ctl_format(x->c, "at revision %" PRId64, x->revision)
                                 : "after the same Raft entries";
    for (struct replica *r = next(x, NULL); r != NULL; r = next(x, r)) {
        x->difference = ctl_format(x->c, "%s, %s has %s %" PRId64, x->difference,
                                   name_of(x->c, r->member), labels[fact], r->facts[fact]);
    }
    return DIFFERENT;
}

/* ---- requests ---- */

static uint64_t now_ms(struct ctl *c)
{
    return c->env->clock->ops->mono_ns(c->env->clock) / 1000000;
}

static void fetch_status(struct ctl *c, struct replica *r)
{
    const Etcdserverpb__StatusResponse *st = doctor_fetch_status(c, r->client);
    if (st == NULL || st->header->member_id != r->member->id) {
        r->excluded = "did not respond";
        return;
    }
    if (st->leader == 0) { /* after a restart, its commit index can trail its data */
        r->excluded = "has no leader";
        return;
    }
    r->applied = st->raftappliedindex;
    r->committed = u64_max(st->raftindex, r->applied);
    r->facts[REVISION] = st->header->revision;
}

static void fetch_statuses(struct comparison *x)
{
    for (struct replica *r = next(x, NULL); r != NULL; r = next(x, r)) {
        fetch_status(x->c, r);
    }
}

/* Waits until every replica has applied the entries that any has committed, or excludes it. */
static void catch_up(struct comparison *x)
{
    uint64_t index = 0;
    for (struct replica *r = next(x, NULL); r != NULL; r = next(x, r)) {
        index = u64_max(index, r->committed);
    }
    for (struct replica *r = next(x, NULL); r != NULL; r = next(x, r)) {
        uint64_t deadline_ms = now_ms(x->c) + CATCH_UP_MS;
        while (r->excluded == NULL && r->applied < index && now_ms(x->c) < deadline_ms) {
            ctl_sleep(x->c, POLL_MS);
            fetch_status(x->c, r);
        }
        if (r->excluded == NULL && r->applied < index) {
            r->excluded = "lags behind";
        }
    }
}

/* Returns the number of keys at `revision`, or -1 if that is compacted or the request fails. */
static int64_t count_keys(struct ctl *c, const struct replica *r, int64_t revision)
{
    struct buf req = BUF_INIT, reply = BUF_INIT;
    struct wire_range_resp resp;
    int64_t count = -1;
    wire_append_bytes(&req, 1, SLICE_LIT("\0")); /* RangeRequest{1: key} */
    wire_append_bytes(&req, 2, SLICE_LIT("\0")); /* range_end */
    wire_append_u64(&req, 4, (uint64_t)revision);
    wire_append_u64(&req, 7, 1); /* serializable */
    wire_append_u64(&req, 9, 1); /* count_only */
    int rc =
        ctl_rpc(c, r->client, "/etcdserverpb.KV/Range", CTL_RETRYABLE, buf_slice(&req), &reply);
    if (rc == 0 && wire_range_resp_decode(buf_slice(&reply), &c->cli->arena, &resp) == 0) {
        count = resp.count;
    }
    buf_deinit(&req);
    buf_deinit(&reply);
    return count;
}

/* Hashes at x->revision, or excludes the replica. `revision` is that revision, or 0 for the current
 * one. Returns false if a write or a compaction has interfered. */
static bool fetch_hash(struct comparison *x, struct replica *r, int64_t revision)
{
    struct ctl *c = x->c;
    struct buf body = BUF_INIT, reply = BUF_INIT;
    wire_append_u64(&body, 1, (uint64_t)revision);
    struct client_request req = {.method = "/etcdserverpb.Maintenance/HashKV",
                                 .body = buf_slice(&body),
                                 .no_wait = true,
                                 .timeout_ms = HASH_TIMEOUT_MS};
    int err = client_sync_call(r->client, &c->runner, &req, &reply, &c->error);
    struct slice message = slice_make(ctl_cstr(c, buf_slice(&reply)), reply.len);
    buf_deinit(&body);
    buf_deinit(&reply);
    if (err == ERR_RPC_COMPACTED) {
        return false;
    }
    if (err != 0) {
        const char *reason = ctl_cstr(c, buf_slice(&c->error.desc));
        r->excluded = ctl_format(c, "returned no hash (%s)", reason);
        return true;
    }
    Etcdserverpb__HashKVResponse resp;
    err = wire_pb_unpack(&etcdserverpb__hash_kvresponse__descriptor, message, &c->cli->arena,
                         &resp.base);
    if (err != 0 || resp.header == NULL || resp.header->member_id != r->member->id) {
        r->excluded = "returned an invalid hash response";
        return true;
    }
    r->facts[HASH] = resp.hash;
    r->facts[COMPACT_REVISION] = resp.compact_revision > 0 ? resp.compact_revision : 0;
    /* After a compaction to revision 0, etcd returns a constant for revision 0. */
    return revision != 0 || (resp.header->revision == x->revision && resp.hash != HASH_OF_NOTHING);
}

/* ---- one attempt ---- */

/* Hashes with different compact revisions are not comparable. Either a compaction has just run, or
 * the members have different histories: then one still serves a revision that another has dropped. */
static enum outcome compare_compactions(struct comparison *x)
{
    int64_t dropped = highest(x, COMPACT_REVISION) - 1;
    fetch_statuses(x);
    catch_up(x);
    for (struct replica *r = next(x, NULL); r != NULL && dropped > 0; r = next(x, r)) {
        if (count_keys(x->c, r, dropped) >= 0) {
            return record_difference(x, COMPACT_REVISION);
        }
    }
    return RETRY;
}

static enum outcome compare_hashes(struct comparison *x)
{
    if (is_any_below(x, COMPACT_REVISION, highest(x, COMPACT_REVISION))) {
        return compare_compactions(x);
    }
    if (!is_any_below(x, HASH, highest(x, HASH))) {
        return NO_DIFFERENCE;
    }
    if (highest(x, COMPACT_REVISION) == 0) {
        return record_difference(x, HASH);
    }
    /* Without live keys, the hash depends on the progress of the last compaction. */
    for (struct replica *r = next(x, NULL); r != NULL; r = next(x, r)) {
        int64_t keys = count_keys(x->c, r, x->revision);
        if (keys != 0) {
            return keys > 0 ? record_difference(x, HASH) : RETRY;
        }
    }
    return NO_DIFFERENCE;
}

static void exclude_unhashable(struct comparison *x)
{
    for (struct replica *r = next(x, NULL); r != NULL; r = next(x, r)) {
        if (r->member->is_learner) {
            r->excluded = "is a learner, which returns no hash";
        } else if (!x->hashes_any_size && r->member->in_use_bytes > (double)(HASH_MAX_MIB << 20)) {
            r->excluded = ctl_format(x->c, "was not hashed (over %d MiB)", HASH_MAX_MIB);
        }
    }
}

static enum outcome attempt(struct comparison *x, bool is_retry)
{
    fetch_statuses(x);
    /* Only some members may have a cached hash for the compact revision. 0 bypasses the cache. */
    bool bypasses_cache = is_retry && x->revision == highest(x, REVISION);
    x->revision = highest(x, REVISION);
    fetch_statuses(x); /* these commit indexes include that revision */
    catch_up(x);
    fetch_statuses(x); /* these revisions include those indexes */
    if (is_any_below(x, REVISION, x->revision)) {
        return record_difference(x, REVISION);
    }
    exclude_unhashable(x);
    if (next(x, next(x, NULL)) == NULL) {
        return NO_DIFFERENCE; /* fewer than two are left, and the excluded ones are reported */
    }
    for (struct replica *r = next(x, NULL); r != NULL; r = next(x, r)) {
        if (!fetch_hash(x, r, bypasses_cache ? 0 : x->revision)) {
            return RETRY;
        }
    }
    return compare_hashes(x);
}

/* ---- the comparison ---- */

static const char *exclusions(const struct comparison *x)
{
    const char *text = NULL;
    for (const struct replica *r = x->replicas; r < x->replicas + x->count; r++) {
        if (r->excluded != NULL) {
            const char *one = ctl_format(x->c, "%s %s", name_of(x->c, r->member), r->excluded);
            text = text == NULL ? one : ctl_format(x->c, "%s; %s", text, one);
        }
    }
    return text;
}

static struct doctor_data compare(struct comparison *x)
{
    size_t differences = 0;
    bool is_retry = false;
    for (int i = 0; i < ATTEMPTS; i++) {
        enum outcome outcome = attempt(x, is_retry);
        if (outcome == NO_DIFFERENCE) {
            return (struct doctor_data){.detail = exclusions(x)};
        }
        if (outcome == DIFFERENT && ++differences == 2) {
            return (struct doctor_data){.differs = true, .detail = x->difference};
        }
        is_retry = is_retry || outcome == RETRY;
    }
    return (struct doctor_data){.detail = "compactions left no common revision to hash"};
}

static bool needs_comparison(const struct doctor_state *s, bool is_forced)
{
    return s->count > 1 && (is_forced || doctor_etcd_count(s) > 0);
}

void doctor_compare_data(struct doctor_collector *col, bool is_forced)
{
    if (!needs_comparison(&col->state, is_forced)) {
        return;
    }
    struct comparison x = {.c = col->c, .hashes_any_size = is_forced};
    x.replicas = arena_zalloc(&col->c->cli->arena, col->state.count * sizeof(*x.replicas));
    for (const struct doctor_member *m = col->members; m < col->members + col->state.count; m++) {
        const struct doctor_probe *probe = doctor_probe_of(col, m->id);
        if (probe != NULL) {
            x.replicas[x.count++] = (struct replica){.member = m, .client = probe->client};
        } else if (m->id != 0) {
            x.replicas[x.count++] = (struct replica){.member = m, .excluded = "did not respond"};
        }
    }
    col->state.data = compare(&x);
}

/* Returns a number that changes if a member is added, stops or restarts, and after an election. */
static uint64_t fingerprint(const struct doctor_collector *col)
{
    uint64_t sum = col->state.count;
    for (const struct doctor_probe *p = col->probes; p < col->probes + col->probe_count; p++) {
        if (p->status != NULL) {
            double started_s = metrics_parse_max(p->metrics, "process_start_time_seconds");
            sum +=
                p->status->header->member_id + p->status->raftterm + (uint64_t)llround(started_s);
        }
    }
    return sum;
}

void doctor_compare_data_cached(struct doctor_collector *col, struct doctor_data_cache *cache)
{
    if (!needs_comparison(&col->state, false)) {
        return;
    }
    struct doctor_data *data = &col->state.data;
    uint64_t age_ms = now_ms(col->c) - cache->at_ms;
    bool has_changed = cache->fingerprint != fingerprint(col);
    if (cache->at_ms == 0 || age_ms >= (has_changed ? CACHE_MIN_MS : CACHE_MAX_MS)) {
        doctor_compare_data(col, false);
        *cache = (struct doctor_data_cache){now_ms(col->c), fingerprint(col), data->differs};
        (void)snprintf(cache->detail, sizeof(cache->detail), "%s",
                       data->detail != NULL ? data->detail : "");
    } else if (has_changed && !cache->differs) {
        data->detail = "the members or the leader have changed since the last comparison";
    } else if (cache->detail[0] != '\0') {
        *data = (struct doctor_data){.differs = cache->differs, .detail = cache->detail};
    }
}
