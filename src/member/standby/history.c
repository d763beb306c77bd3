/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks once per second that the source still has what the running watch has delivered (S3).
 *
 * A proxy resumes a watch by itself, also on a restored source. All that the standby sees of that is
 * a pause. It therefore reads the last change before the longest pause back from the source.
 */
#include <inttypes.h>

#include "standby/internal.h"

enum { INTERVAL_MS = 1000, VALUE_BYTES_MAX = 16384 };

static uint64_t value_hash(struct slice value)
{
    return value.len > VALUE_BYTES_MAX ? 0 : fnv1a64(value.data, value.len) | 1;
}

void standby_history_reset(struct standby *s, int64_t revision)
{
    standby_source_request_end(&s->history.call);
    s->history = (struct history){.matched_rev = revision, .response_ms = env_mono_ms(s->env)};
}

void standby_history_on_response(struct standby *s)
{
    struct history *h = &s->history;
    uint64_t now = env_mono_ms(s->env);
    if (now - h->response_ms > h->pause_ms) {
        h->pause_ms = now - h->response_ms;
        memcpy(h->before_pause, h->newest, sizeof(h->newest));
    }
    h->response_ms = now;
}

void standby_history_on_event(void *standby, const struct wire_event *e)
{
    struct standby *s = standby;
    bool is_delete = e->type == WIRE_EVENT_DELETE;
    struct sample *out = &s->history.newest[is_delete];
    /* A compaction may have removed the real last event of the first revision. */
    bool is_partial = e->kv.mod_revision == s->follow.start_rev &&
                      s->follow.assembler.is_last_only && s->follow.has_delete;
    if (!is_partial && e->kv.key.len > 0 && e->kv.key.len <= sizeof(out->key)) {
        s->history.newest[1].revision = 0;
        out->revision = e->kv.mod_revision;
        out->version = is_delete ? 0 : e->kv.version;
        out->create_revision = e->kv.create_revision;
        out->value_hash = value_hash(e->kv.value);
        out->key_len = e->kv.key.len;
        memcpy(out->key, e->kv.key.data, e->kv.key.len);
    }
}

void standby_history_broken(struct standby *s, int64_t revision, bool may_be_mixed)
{
    if (may_be_mixed) {
        standby_distrust(s, s->history.matched_rev,
                         "its last revisions may be from the restored source");
    }
    standby_give_up(s,
                    "the source was restored: its revision %" PRId64 " differs from the standby's",
                    revision);
}

static bool is_match(const struct sample *ours, const Etcdserverpb__RangeResponse *r)
{
    if (r->n_kvs == 0) {
        return ours->version == 0;
    }
    const Mvccpb__KeyValue *kv = r->kvs[0];
    return kv->mod_revision == ours->revision && kv->version == ours->version &&
           kv->create_revision == ours->create_revision &&
           (ours->value_hash == 0 || value_hash(wire_pb_slice(kv->value)) == ours->value_hash);
}

/* After a failure, the same sample is read again. */
static void on_read(struct standby *s, struct sample *sample)
{
    struct history *h = &s->history;
    int64_t last = h->asked[h->asked[1].revision != 0].revision;
    h->pending = NULL;
    if (h->call.err == 0 && !is_match(sample, &h->call.as.range)) {
        standby_history_broken(s, sample->revision, s->follow.assembler.complete_rev > last);
    } else if (h->call.err == 0 || h->call.err == ERR_RPC_COMPACTED) {
        h->matched_rev = h->call.err == 0 && sample->revision > h->matched_rev ? sample->revision
                                                                               : h->matched_rev;
        h->due_ms = sample->revision == last ? h->due_ms : 0;
        sample->revision = 0;
    }
}

void standby_history_tick(struct standby *s)
{
    struct history *h = &s->history;
    if (h->pending != NULL && h->call.call == NULL) {
        on_read(s, h->pending);
    }
    if (h->pending != NULL || env_mono_ms(s->env) < h->due_ms) {
        return;
    }
    if (h->asked[0].revision == 0 && h->asked[1].revision == 0) {
        standby_history_on_response(s); /* the current pause counts too */
        memcpy(h->asked, h->before_pause, sizeof(h->asked));
        h->pause_ms = 0;
    }
    struct sample *next = &h->asked[h->asked[0].revision == 0];
    h->due_ms = env_mono_ms(s->env) + INTERVAL_MS;
    if (next->revision != 0) {
        Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
        range.key = wire_pb_bytes(slice_make(next->key, next->key_len));
        range.revision = next->revision;
        range.keys_only = next->value_hash == 0;
        h->pending = next;
        standby_source_request(s, &h->call, SOURCE_RANGE, &range.base);
    }
}
