/* SPDX-License-Identifier: Apache-2.0
 *
 * Helpers of the load generators: protobuf field encoders, which also write zero and empty values,
 * a clock, and compressible values.
 */
#ifndef BENCH_LOAD_UTIL_H
#define BENCH_LOAD_UTIL_H

#include <stdio.h>
#include <time.h>

#include "base/array.h"
#include "base/buf.h"
#include "base/bytes.h"
#include "base/prng.h"

static inline void load_put_bytes(struct buf *b, unsigned field, struct slice s)
{
    buf_append_byte(b, (uint8_t)(field << 3 | 2));
    buf_append_varint(b, s.len);
    buf_append_slice(b, s);
}

static inline void load_put_number(struct buf *b, unsigned field, uint64_t v)
{
    buf_append_byte(b, (uint8_t)(field << 3));
    buf_append_varint(b, v);
}

static inline uint64_t load_clock_ns(clockid_t id)
{
    struct timespec ts;
    (void)clock_gettime(id, &ts);
    return (uint64_t)ts.tv_sec * 1000000000 + (uint64_t)ts.tv_nsec;
}

/* Fills `out` with field names and short random values, like those of kube_load/main.go. */
static inline void load_fill_text(struct prng *prng, uint8_t *out, size_t len)
{
    static const char *const names[] = {"name",
                                        "namespace",
                                        "uid",
                                        "image",
                                        "containerPort",
                                        "mountPath",
                                        "lastTransitionTime",
                                        "manager",
                                        "app.kubernetes.io/instance"};
    for (size_t at = 0; at < len;) {
        const char *name = names[prng_below(prng, ARRAY_LEN(names))];
        at += (size_t)snprintf((char *)out + at, len - at, "\"%s\":\"kube-system-%06x\",", name,
                               (unsigned)prng_below(prng, 1 << 24));
    }
}

#endif
