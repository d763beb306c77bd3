/* SPDX-License-Identifier: Apache-2.0 */
#include "service/lease_list.h"

#include "service/internal.h"

enum { AT_ONCE = 1000 };

struct lease_lists {
    struct service *service;
    struct list waiting;      /* for the next answer */
    struct list asked;        /* for the one that is made */
    struct env_job job;       /* while times is there */
    struct lease_time *times; /* NULL: none is made */
    size_t count;
    struct rcbuf *ids; /* what it makes: LeaseLeasesResponse without its header */
};

struct lease_asker {
    struct list_node node;
    struct grpc_call *call;
};

static struct lease_asker **asker_of(struct grpc_call *call)
{
    return grpc_call_user(call);
}

static struct rcbuf *ids_encode(const struct lease_time *times, size_t count)
{
    struct buf out = BUF_INIT;
    struct buf one = BUF_INIT;
    for (size_t i = 0; i < count; i++) {
        buf_clear(&one);
        wire_append_u64(&one, 1, (uint64_t)times[i].id);
        wire_append_message(&out, 2, buf_slice(&one));
    }
    struct rcbuf *ids = rcbuf_from(buf_slice(&out));
    buf_deinit(&one);
    buf_deinit(&out);
    return ids;
}

static void answer(struct service *s, struct grpc_call *call, struct rcbuf *ids)
{
    struct wire_header h = service_header(s, core_rev(s->core));
    struct buf *out = service_scratch(s);
    wire_append_header(out, &h);
    service_answer_rc(call, out, ids);
}

/* ---- of many ---- */

static void next(struct lease_lists *all);

static void make_run(struct env_job *job)
{
    struct lease_lists *all = container_of(job, struct lease_lists, job);
    lease_times_sort(all->times, all->count);
    all->ids = ids_encode(all->times, all->count);
}

static void make_done(struct env_job *job)
{
    struct lease_lists *all = container_of(job, struct lease_lists, job);
    struct service *s = all->service;
    while (!list_is_empty(&all->asked)) {
        struct lease_asker *a = LIST_ENTRY(list_first(&all->asked), struct lease_asker, node);
        struct grpc_call *call = a->call;
        *asker_of(call) = NULL;
        list_remove(&a->node);
        mem_free(a);
        answer(s, call, all->ids);
    }
    rcbuf_unref(all->ids);
    mem_free(all->times);
    all->times = NULL;
    next(all);
    service_job_over(s);
}

static void next(struct lease_lists *all)
{
    if (all->times != NULL || list_is_empty(&all->waiting)) {
        return;
    }
    const struct lessor *l = core_lessor(all->service->core);
    list_splice_back(&all->asked, &all->waiting);
    all->count = lessor_count(l);
    all->times = mem_alloc_array(all->count + 1, sizeof(*all->times));
    lessor_times(l, all->times);
    all->job = (struct env_job){.run = make_run, .done = make_done};
    service_job_start(all->service, &all->job);
}

/* ---- the method ---- */

/* Who may not read a key of any lease gets no list at all, as in etcd. */
static int permit(struct grpc_call *call, const struct lessor *l)
{
    int err = service_permit(call, SERVICE_KNOWN); /* before any work that grows with the leases */
    if (err != 0 || service_permit(call, SERVICE_ROOT) == 0) {
        return err;
    }
    size_t count = lessor_count(l);
    struct lease_time *times = mem_alloc_array(count + 1, sizeof(*times));
    if (count > 0) {
        lessor_times(l, times);
    }
    err = service_leases_permit(call, times, count);
    mem_free(times);
    return err;
}

void lease_list_on_message(struct grpc_call *call, struct slice msg)
{
    struct service *s = grpc_call_service(call);
    const struct lessor *l = core_lessor(s->core);
    struct lease_time few[AT_ONCE];
    uint64_t unused;
    int err = service_number_of(msg, 1, &unused);
    if (err != 0) {
        service_malformed(call, err);
        return;
    }
    err = permit(call, l);
    if (err != 0) {
        service_refuse(call, err);
    } else if (lessor_count(l) <= AT_ONCE) {
        lessor_times(l, few);
        lease_times_sort(few, lessor_count(l));
        struct rcbuf *ids = ids_encode(few, lessor_count(l));
        answer(s, call, ids);
        rcbuf_unref(ids);
    } else {
        struct lease_asker *a = mem_zalloc(sizeof(*a));
        a->call = call;
        *asker_of(call) = a;
        list_push_back(&s->lease_lists->waiting, &a->node);
        next(s->lease_lists);
    }
}

void lease_list_on_cancel(struct grpc_call *call, int err)
{
    (void)err;
    struct lease_asker *a = *asker_of(call);
    service_token_wait_end(call);
    if (a != NULL) {
        list_remove(&a->node);
        mem_free(a);
    }
}

/* ---- life ---- */

void lease_lists_create(struct service *s)
{
    s->lease_lists = mem_zalloc(sizeof(*s->lease_lists));
    s->lease_lists->service = s;
    list_init(&s->lease_lists->waiting);
    list_init(&s->lease_lists->asked);
}

void lease_lists_destroy(struct service *s)
{
    ensure(list_is_empty(&s->lease_lists->waiting) && list_is_empty(&s->lease_lists->asked));
    mem_free(s->lease_lists);
}
