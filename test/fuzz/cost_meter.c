/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts work and volume for cost fuzzing. The linker's --wrap option routes calls here
 * (meson.build).
 */
#include <zlib.h>

#include "cost.h"
#include "http/hpack.h"
#include "net/http.h"

enum { BYTES_PER_WORK = 32 };

struct cost_meter cost_meter;

/* The wrappers must not be instrumented: they would call themselves. */
#define PLAIN __attribute__((no_sanitize("coverage", "address", "undefined")))
#define WRAP(result, name, ...)                                                                    \
    result real_##name(__VA_ARGS__) __asm__("__real_" #name);                                      \
    result wrap_##name(__VA_ARGS__) __asm__("__wrap_" #name);                                      \
    PLAIN result wrap_##name(__VA_ARGS__)

#define COMPARISON(name, type)                                                                     \
    WRAP(void, name, type a, type b)                                                               \
    {                                                                                              \
        cost_meter.work++;                                                                         \
        if (cost_meter.work % 61 ==                                                                \
            0) { /* a sample is enough for libFuzzer's table of operands */                        \
            real_##name(a, b);                                                                     \
        }                                                                                          \
    }

COMPARISON(__sanitizer_cov_trace_cmp1, uint8_t)
COMPARISON(__sanitizer_cov_trace_cmp2, uint16_t)
COMPARISON(__sanitizer_cov_trace_cmp4, uint32_t)
COMPARISON(__sanitizer_cov_trace_cmp8, uint64_t)
COMPARISON(__sanitizer_cov_trace_const_cmp1, uint8_t)
COMPARISON(__sanitizer_cov_trace_const_cmp2, uint16_t)
COMPARISON(__sanitizer_cov_trace_const_cmp4, uint32_t)
COMPARISON(__sanitizer_cov_trace_const_cmp8, uint64_t)

WRAP(void *, __asan_memcpy, void *to, const void *from, size_t len)
{
    cost_meter.work += len / BYTES_PER_WORK;
    return real___asan_memcpy(to, from, len);
}

WRAP(void *, __asan_memmove, void *to, const void *from, size_t len)
{
    cost_meter.work += len / BYTES_PER_WORK;
    return real___asan_memmove(to, from, len);
}

WRAP(void *, memchr, const void *data, int c, size_t len)
{
    char *found = real_memchr(data, c, len);
    cost_meter.work +=
        (found != NULL ? (size_t)(found - (const char *)data) : len) / BYTES_PER_WORK;
    return found;
}

WRAP(int, inflate, z_stream *z, int flush)
{
    uLong before = z->total_out;
    int result = real_inflate(z, flush);
    cost_meter.volume += z->total_out - before;
    return result;
}

struct field_sink {
    void (*on_field)(void *arg, const struct hpack_field *f);
    void *arg;
};

static void count_field(void *arg, const struct hpack_field *f)
{
    const struct field_sink *sink = arg;
    cost_meter.volume += f->name.len + f->value.len;
    sink->on_field(sink->arg, f);
}

WRAP(int, hpack_decode, struct hpack_decoder *d, struct slice block,
     void (*on_field)(void *arg, const struct hpack_field *f), void *arg)
{
    struct field_sink sink = {on_field, arg};
    return real_hpack_decode(d, block, count_field, &sink);
}

/* A response such as that of /metrics counts even if the client never receives it. */
WRAP(void, net_http_respond, struct net_http_req *req, int status,
     const struct net_http_header *headers, size_t count, struct slice body)
{
    cost_meter.volume += body.len;
    real_net_http_respond(req, status, headers, count, body);
}
