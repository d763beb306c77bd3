/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers the recent signs of a slow disk, network or machine, from which a member derives health
 * conditions. There is one record per process. Only abnormal events are added, so a healthy process
 * takes no lock.
 */
#ifndef OS_SYMPTOMS_H
#define OS_SYMPTOMS_H

#include "env/env.h"

enum { OS_SYMPTOM_EVENTS_MAX = 128, OS_SYMPTOM_SUBJECT_BYTES = 128 };

enum os_symptom {
    /* Added by this module. */
    OS_SLOW_READ,
    OS_SLOW_LOOKUP, /* subject: the host name */
    OS_PACKET_LOSS, /* subject: the remote address */
    OS_LOG_BLOCKED,
    OS_PAUSE,
    OS_FEW_DESCRIPTORS,
    /* Added by the program. */
    OS_SLOW_FSYNC,
    OS_SLOW_ROUND_TRIP, /* subject: the member */
    OS_LEADER_CHANGE,
    OS_CLIENT_DENIED,  /* subject: the common name */
    OS_CLIENT_EXPIRED, /* subject: the remote address */
    OS_SYMPTOM_COUNT
};

struct os_symptom_summary {
    unsigned count; /* at most OS_SYMPTOM_EVENTS_MAX */
    uint64_t total_ms, longest_ms;
    char subject[OS_SYMPTOM_SUBJECT_BYTES]; /* of the newest event */
};

/* Adds an event that ends now and took `ms`. `subject` is copied, and may be empty. Thread: any. */
void os_symptom_add(enum os_symptom symptom, uint64_t ms, const char *subject);
/* Sums up the events of the last `window_ms`. Thread: any. */
struct os_symptom_summary os_symptom_summary(enum os_symptom symptom, uint64_t window_ms);
/* Looks for lost packets on connections with is_monitored, hanging lookups and log writes, and a lack
 * of file descriptors. Call it every second; a longer gap counts as a pause. Thread: that of `env`. */
void os_symptoms_sample(struct env *env);
/* Reads how many segments a socket has sent and retransmitted. Returns false unless it is a TCP socket. */
bool os_tcp_counters(int fd, uint32_t *out_segments, uint32_t *out_retransmits);

#endif
