/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks up the TTL of a lease on this member, and optionally its keys.
 *
 * A lease may have a million keys. A long list is encoded on the worker pool, from a copy taken at
 * the time of the request.
 */
#include "lease/lessor.h"
#include "service/internal.h"
#include "service/lease_forward.h"

enum { INLINE_KEYS_MAX = 1000 };

struct ttl_lookup {
    struct env_job job;
    struct service *service;
    struct lease_copy copy;
    struct service_lease response;
    void (*on_done)(void *user, int err, const struct service_lease *response);
    void *user;
};

/* Encodes field 5 of LeaseTimeToLiveResponse. Empty keys are included. */
static struct rcbuf *keys_encode(struct lease_copy *keys)
{
    struct buf out = BUF_INIT;
    struct slice key;
    while (lease_copy_next(keys, &key)) {
        wire_append_message(&out, 5, key);
    }
    struct rcbuf *encoded = rcbuf_from(buf_slice(&out));
    buf_deinit(&out);
    return encoded;
}

static void job_run(struct env_job *job)
{
    struct ttl_lookup *lookup = container_of(job, struct ttl_lookup, job);
    lookup->response.keys = keys_encode(&lookup->copy);
}

static void lookup_end(struct ttl_lookup *lookup)
{
    lease_copy_release(&lookup->copy);
    lookup->on_done(lookup->user, 0, &lookup->response);
    rcbuf_unref(lookup->response.keys);
    mem_free(lookup);
}

static void job_done(struct env_job *job)
{
    struct ttl_lookup *lookup = container_of(job, struct ttl_lookup, job);
    struct service *s = lookup->service;
    lookup_end(lookup);
    service_job_end(s);
}

static void lookup_begin(struct service *s, struct ttl_lookup *lookup, int64_t id)
{
    size_t key_count = core_lease_copy_keys(s->core, id, &lookup->copy);
    if (key_count > INLINE_KEYS_MAX) {
        service_job_start(s, &lookup->job);
    } else {
        job_run(&lookup->job);
        lookup_end(lookup);
    }
}

void lease_ttl_lookup(struct service *s, const struct lease_query *q, int not_primary_err,
                      void (*on_done)(void *user, int err, const struct service_lease *response),
                      void *user)
{
    struct lease_info info;
    int err = core_lease_info(s->core, q->id, env_mono_ms(driver_env(s->driver)), &info);
    bool is_standby = s->o.standby_source != NULL; /* its leases keep their full TTL */
    if (err == 0 && not_primary_err != 0 && !is_standby && !core_is_primary_lessor(s->core)) {
        err = not_primary_err;
    }
    const struct service_lease response = {.ttl_s = info.expires_in_s,
                                           .granted_ttl_s = info.granted_ttl_s};
    if (err != 0 || !q->wants_keys) {
        on_done(user, err, err == 0 ? &response : NULL);
        return;
    }
    struct ttl_lookup *lookup = mem_alloc(sizeof(*lookup));
    *lookup = (struct ttl_lookup){.job = {.run = job_run, .done = job_done},
                                  .service = s,
                                  .response = response,
                                  .on_done = on_done,
                                  .user = user};
    lookup_begin(s, lookup, q->id);
}
