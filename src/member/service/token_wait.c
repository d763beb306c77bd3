/* SPDX-License-Identifier: Apache-2.0
 *
 * Delays calls whose token this member cannot validate yet (client-api 2.6.5).
 *
 * A member learns a simple token when it applies the login. A client may log in at one member and
 * call another that has not applied that entry yet. The token contains the login's position in the
 * Raft log, so the call is paused before its first message until that entry is applied. One timer
 * polls all waiting calls.
 *
 * At most TOKEN_WAITS_MAX calls wait, each for up to TOKEN_WAIT_MS. Beyond these limits, the token
 * is validated against the current state.
 */
#include "service/internal.h"

enum { TOKEN_WAITS_MAX = 4096, TOKEN_WAIT_MS = 1000, TOKEN_WAIT_POLL_MS = 2 };

struct token_wait {
    struct list_node node; /* in order of arrival */
    struct token_waits *waits;
    struct grpc_call *call;
    uint64_t index; /* Raft index of the login */
    uint64_t deadline_ms;
};

struct token_waits {
    struct service *service;
    struct list waiting;
    size_t count;
    struct env_timer timer; /* runs while any call waits */
    bool is_stopped;
};

static void schedule_poll(struct token_waits *waits)
{
    struct env_exec *exec = driver_env(waits->service->driver)->exec;
    exec->ops->timer_start(exec, &waits->timer, TOKEN_WAIT_POLL_MS);
}

/* Also runs when the call ends during the wait, so no method needs to know about it. */
static void wait_end(void *arg)
{
    struct token_wait *wait = arg;
    list_remove(&wait->node);
    wait->waits->count--;
    mem_free(wait);
}

/* May deliver the message synchronously, which may end the call. */
static void resume_call(struct token_wait *wait)
{
    struct grpc_call *call = wait->call;
    grpc_call_on_finished(call, NULL, NULL);
    wait_end(wait);
    grpc_call_unpause(call);
}

static void on_timer(struct env_timer *t)
{
    struct token_waits *waits = container_of(t, struct token_waits, timer);
    uint64_t applied = core_applied_index(waits->service->core),
             now = env_mono_ms(driver_env(waits->service->driver));
    struct list due;
    list_init(&due);
    LIST_FOREACH (&waits->waiting, n) {
        struct token_wait *wait = LIST_ENTRY(n, struct token_wait, node);
        if (applied >= wait->index || now >= wait->deadline_ms) {
            list_remove(n);
            list_push_back(&due, n);
        }
    }
    /* Resuming a call may end other calls of its connection, which removes them from the list. */
    for (struct list_node *n; (n = list_first(&due)) != NULL;) {
        resume_call(LIST_ENTRY(n, struct token_wait, node));
    }
    if (!list_is_empty(&waits->waiting)) {
        schedule_poll(waits);
    }
}

/* Returns true and the Raft index of the login if that entry is not applied yet. */
static bool must_wait(struct grpc_call *call, uint64_t *out_index)
{
    const struct service *s = grpc_call_service(call);
    uint64_t token_index;
    struct auth_credentials caller;
    if (!core_auth_is_enabled(s->core) || core_auth_tokens(s->core) == NULL) {
        return false;
    }
    service_caller_of(call, &caller);
    if (!auth_tokens_index(core_auth_tokens(s->core), auth_bare_token(&caller), &token_index) ||
        token_index == UINT64_MAX || token_index < core_applied_index(s->core)) {
        return false;
    }
    *out_index = token_index + 1;
    return true;
}

void service_on_start(struct grpc_call *call)
{
    struct service *s = grpc_call_service(call);
    struct token_waits *waits = s->token_waits;
    uint64_t index;
    if (waits->is_stopped || !must_wait(call, &index) || waits->count >= TOKEN_WAITS_MAX ||
        service_exceeds_share(call, waits->count, TOKEN_WAITS_MAX / 2)) {
        return;
    }
    struct token_wait *wait = mem_alloc(sizeof(*wait));
    *wait = (struct token_wait){.waits = waits,
                                .call = call,
                                .index = index,
                                .deadline_ms = env_mono_ms(driver_env(s->driver)) + TOKEN_WAIT_MS};
    grpc_call_on_finished(call, wait_end, wait);
    if (waits->count++ == 0) {
        schedule_poll(waits);
    }
    list_push_back(&waits->waiting, &wait->node);
    grpc_call_pause(call);
}

void token_waits_create(struct service *s)
{
    s->token_waits = mem_zalloc(sizeof(*s->token_waits));
    s->token_waits->service = s;
    s->token_waits->timer.fire = on_timer;
    list_init(&s->token_waits->waiting);
}

void token_waits_stop(struct service *s)
{
    struct env_exec *exec = driver_env(s->driver)->exec;
    /* calls keep arriving until the connections are closed */
    s->token_waits->is_stopped = true;
    exec->ops->timer_stop(exec, &s->token_waits->timer);
    for (struct list_node *n; (n = list_first(&s->token_waits->waiting)) != NULL;) {
        resume_call(LIST_ENTRY(n, struct token_wait, node));
    }
}

void token_waits_destroy(struct service *s)
{
    mem_free(s->token_waits);
}
