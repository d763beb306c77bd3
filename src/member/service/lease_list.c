/* SPDX-License-Identifier: Apache-2.0 */
#include "service/lease_list.h"

#include "service/internal.h"

enum { INLINE_LEASES_MAX = 1000 };

struct lease_lists {
    struct service *service;
    struct list waiting;      /* calls that wait for the next job */
    struct list serving;      /* calls that the running job will answer */
    struct env_job job;       /* running while `times` is set */
    struct lease_time *times; /* copy of the leases; NULL if no job runs */
    size_t count;
    struct rcbuf *ids; /* the job's result: LeaseLeasesResponse without its header */
};

struct list_waiter {
    struct list_node node;
    struct grpc_call *call;
};

static struct list_waiter **waiter_of(struct grpc_call *call)
{
    return grpc_call_user(call);
}

static struct rcbuf *ids_encode(const struct lease_time *times, size_t count)
{
    struct buf out = BUF_INIT;
    struct buf row = BUF_INIT;
    for (size_t i = 0; i < count; i++) {
        buf_clear(&row);
        wire_append_u64(&row, 1, (uint64_t)times[i].id);
        wire_append_message(&out, 2, buf_slice(&row));
    }
    struct rcbuf *ids = rcbuf_from(buf_slice(&out));
    buf_deinit(&row);
    buf_deinit(&out);
    return ids;
}

static void respond(struct service *s, struct grpc_call *call, struct rcbuf *ids)
{
    struct wire_header h = service_header(s, core_rev(s->core));
    struct buf *out = service_scratch(s);
    wire_append_header(out, &h);
    service_respond_rc(call, out, ids);
}

/* ---- long lists ---- */

static void start_job(struct lease_lists *lists);

static void job_run(struct env_job *job)
{
    struct lease_lists *lists = container_of(job, struct lease_lists, job);
    lease_times_sort(lists->times, lists->count);
    lists->ids = ids_encode(lists->times, lists->count);
}

static void job_done(struct env_job *job)
{
    struct lease_lists *lists = container_of(job, struct lease_lists, job);
    struct service *s = lists->service;
    while (!list_is_empty(&lists->serving)) {
        struct list_waiter *waiter =
            LIST_ENTRY(list_first(&lists->serving), struct list_waiter, node);
        struct grpc_call *call = waiter->call;
        *waiter_of(call) = NULL;
        list_remove(&waiter->node);
        mem_free(waiter);
        respond(s, call, lists->ids);
    }
    rcbuf_unref(lists->ids);
    mem_free(lists->times);
    lists->times = NULL;
    start_job(lists);
    service_job_end(s);
}

static void start_job(struct lease_lists *lists)
{
    if (lists->times != NULL || list_is_empty(&lists->waiting)) {
        return;
    }
    struct core *core = lists->service->core;
    list_splice_back(&lists->serving, &lists->waiting);
    lists->count = core_lease_count(core);
    lists->times = mem_alloc_array(lists->count + 1, sizeof(*lists->times));
    core_lease_times(core, lists->times);
    lists->job = (struct env_job){.run = job_run, .done = job_done};
    service_job_start(lists->service, &lists->job);
}

/* ---- handler ---- */

/* As in etcd, the caller must be allowed to read all keys of all leases. */
static int check_permissions(struct grpc_call *call, struct core *core)
{
    int err = service_check_access(call, SERVICE_ANY_USER); /* before any O(leases) work */
    if (err != 0 || service_check_access(call, SERVICE_ROOT) == 0) {
        return err;
    }
    size_t count = core_lease_count(core);
    struct lease_time *times = mem_alloc_array(count + 1, sizeof(*times));
    if (count > 0) {
        core_lease_times(core, times);
    }
    err = service_check_lease_access(call, times, count);
    mem_free(times);
    return err;
}

void lease_list_on_message(struct grpc_call *call, struct slice msg)
{
    struct service *s = grpc_call_service(call);
    struct core *core = s->core;
    struct lease_time few[INLINE_LEASES_MAX];
    uint64_t unused;
    int err = service_varint_field(msg, 1, &unused);
    if (err != 0) {
        service_reject_malformed(call, err);
        return;
    }
    err = check_permissions(call, core);
    if (err != 0) {
        service_reject(call, err);
    } else if (core_lease_count(core) <= INLINE_LEASES_MAX) {
        core_lease_times(core, few);
        lease_times_sort(few, core_lease_count(core));
        struct rcbuf *ids = ids_encode(few, core_lease_count(core));
        respond(s, call, ids);
        rcbuf_unref(ids);
    } else {
        struct list_waiter *waiter = mem_zalloc(sizeof(*waiter));
        waiter->call = call;
        *waiter_of(call) = waiter;
        list_push_back(&s->lease_lists->waiting, &waiter->node);
        start_job(s->lease_lists);
    }
}

void lease_list_on_cancel(struct grpc_call *call, int err)
{
    (void)err;
    struct list_waiter *waiter = *waiter_of(call);
    if (waiter != NULL) {
        list_remove(&waiter->node);
        mem_free(waiter);
    }
}

/* ---- lifecycle ---- */

void lease_lists_create(struct service *s)
{
    s->lease_lists = mem_zalloc(sizeof(*s->lease_lists));
    s->lease_lists->service = s;
    list_init(&s->lease_lists->waiting);
    list_init(&s->lease_lists->serving);
}

void lease_lists_destroy(struct service *s)
{
    ensure(list_is_empty(&s->lease_lists->waiting) && list_is_empty(&s->lease_lists->serving));
    mem_free(s->lease_lists);
}
