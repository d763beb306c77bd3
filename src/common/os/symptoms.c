/* SPDX-License-Identifier: Apache-2.0 */
#include "os/symptoms.h"

#include <fcntl.h>
#include <stdio.h>

#include "base/bytes.h"
#include "os/log_sink.h"
#include "os/net_internal.h"

enum {
    HANG_MS = 2000,
    SAMPLE_MS = 1000,
    /* A connection loses packets if it retransmits this many of LOSS_SEGMENTS, or as high a share of more. */
    LOSS_RETRANSMITS = 4,
    LOSS_SEGMENTS = 200,
    CONNECTIONS_MAX = 128, /* per sample */
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct {
    struct {
        uint64_t at_ms, took_ms;
    } ring[OS_SYMPTOM_EVENTS_MAX];
    uint64_t count;
    char subject[OS_SYMPTOM_SUBJECT_BYTES];
} records[OS_SYMPTOM_COUNT];

void os_symptom_add(enum os_symptom symptom, uint64_t ms, const char *subject)
{
    pthread_mutex_lock(&mutex);
    size_t at = records[symptom].count++ % OS_SYMPTOM_EVENTS_MAX;
    records[symptom].ring[at].at_ms = os_mono_ns() / 1000000;
    records[symptom].ring[at].took_ms = ms;
    (void)snprintf(records[symptom].subject, OS_SYMPTOM_SUBJECT_BYTES, "%s", subject);
    pthread_mutex_unlock(&mutex);
}

struct os_symptom_summary os_symptom_summary(enum os_symptom symptom, uint64_t window_ms)
{
    struct os_symptom_summary s = {0};
    uint64_t now_ms = os_mono_ns() / 1000000;
    pthread_mutex_lock(&mutex);
    for (size_t i = 0; i < u64_min(records[symptom].count, OS_SYMPTOM_EVENTS_MAX); i++) {
        if (records[symptom].ring[i].at_ms + window_ms > now_ms) {
            s.count++;
            s.total_ms += records[symptom].ring[i].took_ms;
            s.longest_ms = u64_max(s.longest_ms, records[symptom].ring[i].took_ms);
        }
    }
    memcpy(s.subject, records[symptom].subject, sizeof(s.subject));
    pthread_mutex_unlock(&mutex);
    return s;
}

static void connection_sample(struct os_conn *c)
{
    uint32_t segments, retransmits;
    if (!os_tcp_counters(c->fd, &segments, &retransmits)) {
        return;
    }
    uint32_t lost = retransmits - c->retransmits, sent = segments - c->segments;
    bool has_loss =
        (uint64_t)lost * LOSS_SEGMENTS >= LOSS_RETRANSMITS * u64_max(sent, LOSS_SEGMENTS);
    if (has_loss) {
        os_symptom_add(OS_PACKET_LOSS, 0, c->peer);
    }
    if (has_loss || sent >= LOSS_SEGMENTS) {
        c->retransmits = retransmits;
        c->segments = segments;
    }
}

/* The kernel assigns the lowest free number, so counting is needless while this one is free. */
static void descriptors_sample(void)
{
    uint64_t high = u64_min(os_fd_limit_get(), INT32_MAX) / 5 * 4;
    if (fcntl((int)high, F_GETFD) >= 0 && os_open_fds() > high) {
        os_symptom_add(OS_FEW_DESCRIPTORS, 0, "");
    }
}

void os_symptoms_sample(struct env *env)
{
    struct os_env *e = os_env_of(env);
    uint64_t now_ms = env_mono_ms(env), gap_ms = e->sampled_ms == 0 ? 0 : now_ms - e->sampled_ms;
    size_t count = 0;
    e->sampled_ms = now_ms;
    if (gap_ms > SAMPLE_MS + HANG_MS) { /* everything else would seem to hang too */
        os_symptom_add(OS_PAUSE, gap_ms - SAMPLE_MS, "");
        return;
    }
    LIST_FOREACH (&e->net.conns, node) {
        struct os_conn *c = LIST_ENTRY(node, struct os_conn, node);
        if (c->base.is_monitored && count++ < CONNECTIONS_MAX) {
            connection_sample(c);
        }
    }
    LIST_FOREACH (&e->net.names, node) {
        const struct os_name *name = LIST_ENTRY(node, struct os_name, node);
        if (name->lookup != NULL && !name->is_reverse && now_ms - name->started_ms > HANG_MS) {
            os_symptom_add(OS_SLOW_LOOKUP, now_ms - name->started_ms, name->key);
        }
    }
    uint64_t blocked_ms = os_log_blocked_ms();
    if (blocked_ms > HANG_MS) {
        os_symptom_add(OS_LOG_BLOCKED, blocked_ms, "");
    }
    descriptors_sample();
}
