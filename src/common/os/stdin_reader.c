/* SPDX-License-Identifier: Apache-2.0
 *
 * Delivers lines of stdin as events of the loop.
 *
 * uv_poll watches the descriptor. A regular file cannot be polled and is always readable, so it is
 * read one chunk per iteration in deferred calls.
 *
 * Thread: main.
 */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "os/internal.h"

enum { READ_CHUNK_BYTES = 4096 };

struct os_stdin_reader {
    struct os_env *env;
    uv_poll_t poll;
    bool is_polled;
    bool is_closed;
    bool is_deferred;
    bool is_released; /* stopped while a deferred call is pending, which frees the reader */
    size_t max;
    struct buf partial_line;
    void (*on_line)(void *arg, struct slice line);
    void (*on_end)(void *arg, int err);
    void *arg;
};

static void reader_free(struct os_stdin_reader *l)
{
    buf_deinit(&l->partial_line);
    mem_free(l);
}

static void on_poll_closed(uv_handle_t *handle)
{
    struct os_stdin_reader *l =
        container_of((uv_poll_t *)(void *)handle, struct os_stdin_reader, poll);
    reader_free(l);
}

static void end(struct os_stdin_reader *l, int err)
{
    if (l->is_polled) {
        uv_poll_stop(&l->poll);
    }
    l->is_closed = true;
    l->on_end(l->arg, err);
}

/* Delivers the complete lines in `bytes` and buffers the remainder. */
static void deliver_lines(struct os_stdin_reader *l, struct slice bytes)
{
    while (bytes.len > 0 && !l->is_closed) {
        const uint8_t *nl = memchr(bytes.data, '\n', bytes.len);
        size_t n = nl == NULL ? bytes.len : (size_t)(nl - bytes.data);
        buf_append(&l->partial_line, bytes.data, n);
        if (l->partial_line.len > l->max) {
            end(l, ERR_TOO_LARGE);
            return;
        }
        if (nl == NULL) {
            return;
        }
        bytes = slice_skip(bytes, n + 1);
        l->on_line(l->arg, buf_slice(&l->partial_line));
        buf_clear(&l->partial_line);
    }
}

/* Reads once. Returns false if no more data is available now. */
static bool read_chunk(struct os_stdin_reader *l)
{
    uint8_t chunk[READ_CHUNK_BYTES];
    ssize_t n = read(OS_STDIN, chunk, sizeof(chunk));
    if (n > 0) {
        deliver_lines(l, slice_make(chunk, (size_t)n));
        return !l->is_closed;
    }
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        return false;
    }
    end(l, n == 0 ? ERR_END : os_fail());
    return false;
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct os_stdin_reader *l = container_of(poll, struct os_stdin_reader, poll);
    (void)status;
    (void)events;
    (void)read_chunk(l);
}

static void on_deferred_read(void *arg)
{
    struct os_stdin_reader *l = arg;
    struct env_exec *exec = &l->env->exec.base;
    if (l->is_released) {
        reader_free(l);
        return;
    }
    l->is_deferred = false;
    if (read_chunk(l)) {
        l->is_deferred = true;
        exec->ops->defer(exec, on_deferred_read, l);
    }
}

int os_stdin_reader_start(struct env *env, size_t max,
                          void (*on_line)(void *arg, struct slice line),
                          void (*on_end)(void *arg, int err), void *arg,
                          struct os_stdin_reader **out)
{
    struct os_stdin_reader *l = mem_zalloc(sizeof(*l));
    *l = (struct os_stdin_reader){
        .env = os_env_of(env), .max = max, .on_line = on_line, .on_end = on_end, .arg = arg};
    buf_init(&l->partial_line);
    int rc = uv_poll_init(&l->env->loop, &l->poll, OS_STDIN);
    if (rc == 0) {
        l->is_polled = true;
        rc = uv_poll_start(&l->poll, UV_READABLE, on_readable);
        ensure(rc == 0);
    } else {
        struct env_exec *exec = &l->env->exec.base;
        l->is_deferred = true;
        exec->ops->defer(exec, on_deferred_read, l);
    }
    *out = l;
    return 0;
}

void os_stdin_reader_stop(struct os_stdin_reader *l)
{
    if (l == NULL) {
        return;
    }
    l->is_closed = true;
    if (l->is_polled) {
        uv_close((uv_handle_t *)&l->poll, on_poll_closed);
    } else if (l->is_deferred) {
        l->is_released = true;
    } else {
        reader_free(l);
    }
}
