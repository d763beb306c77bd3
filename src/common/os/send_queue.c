/* SPDX-License-Identifier: Apache-2.0
 *
 * The send queue of a connection.
 *
 * sendmsg copies the data, and over loopback also delivers it, before it returns. One megabyte
 * blocks the main thread for 0.5 ms. Small writes are therefore sent immediately, and only what the
 * kernel does not accept is copied. Large writes use write_zero_copy and are offloaded to the send
 * thread. It makes one sendmsg call per job, so connections are served round-robin. If it already
 * has LIMIT_SENDER_BYTES from all connections, the main thread sends the data itself.
 *
 *     write ---------- queue empty ------> kernel
 *       \------------- otherwise --------> copied --> kernel, when writable
 *     write_zero_copy, nothing copied ---> chunks --> send thread --> kernel
 *
 * Invariants:
 * - O1 Bytes are sent in the order written: `chunks` before `copied`.
 * - O2 While is_offloaded, the send thread owns the first chunk and the socket. The socket is not
 *   closed before os_conn_on_send_done.
 *
 * The queue is unbounded, so the caller must check queued(). Thread: main; send_run also runs on
 * the send thread.
 */
#include <errno.h>
#include <sys/uio.h>

#include "base/limits.h"
#include "os/net_internal.h"

enum { SEND_IOV_MAX = 64, COPY_BUFFER_KEEP_BYTES = 65536 };

struct send_chunk {
    struct list_node node;
    struct env_lent_buf *lent;
    const struct slice *parts; /* starts at the first part that is not completely sent */
    size_t count;
    size_t off; /* bytes of that part already sent */
    size_t left;
};

static size_t copied_unsent(const struct os_send_queue *o)
{
    return o->copied.len - o->copied_off;
}

size_t os_send_queue_unsent(const struct os_conn *c)
{
    return c->out.chunk_bytes + copied_unsent(&c->out);
}

static struct send_chunk *first_chunk(const struct os_send_queue *o)
{
    ensure(!list_is_empty(&o->chunks));
    return LIST_ENTRY(list_first(&o->chunks), struct send_chunk, node);
}

size_t os_send_queue_waiting(const struct os_conn *c)
{
    return os_send_queue_unsent(c) - (c->out.is_offloaded ? first_chunk(&c->out)->left : 0);
}

static void chunk_free(struct os_send_queue *o, struct send_chunk *p)
{
    list_remove(&p->node);
    o->chunk_bytes -= p->left;
    p->lent->release(p->lent);
    mem_free(p);
}

void os_send_queue_deinit(struct os_send_queue *o)
{
    while (!list_is_empty(&o->chunks)) {
        chunk_free(o, first_chunk(o));
    }
    buf_deinit(&o->copied);
}

/* ---- system calls ---- */

/* Returns the number of bytes sent, 0 if the socket is full, or -1 with errno set. */
static ssize_t socket_send(int fd, struct iovec *iov, size_t count)
{
    struct msghdr msg = {.msg_iov = iov, .msg_iovlen = count};
    ssize_t n;
    do {
        n = sendmsg(fd, &msg, MSG_NOSIGNAL);
    } while (n < 0 && errno == EINTR);
    return n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK) ? 0 : n;
}

static size_t gather(const struct slice *parts, size_t count, size_t off, struct iovec *iov)
{
    size_t n = count < SEND_IOV_MAX ? count : SEND_IOV_MAX;
    for (size_t i = 0; i < n; i++, off = 0) {
        struct slice s = slice_skip(parts[i], off);
        iov[i] = (struct iovec){(void *)(uintptr_t)s.data, s.len};
    }
    return n;
}

/* ---- zero-copy chunks ---- */

static void send_run(struct env_job *job)
{
    struct os_conn *c = container_of(job, struct os_conn, out.job);
    const struct send_chunk *p = first_chunk(&c->out);
    struct iovec iov[SEND_IOV_MAX];
    size_t count = gather(p->parts, p->count, p->off, iov);
    c->out.sent = socket_send(c->fd, iov, count);
    c->out.errnum = errno;
}

/* Consumes the bytes that send_run has sent. Returns false if the socket was full or has failed. */
static bool apply_send_result(struct os_conn *c)
{
    struct os_send_queue *o = &c->out;
    struct send_chunk *p = first_chunk(o);
    if (o->sent < 0) {
        os_conn_fail(c, os_fail_with(o->errnum));
        return false;
    }
    size_t n = (size_t)o->sent;
    ensure(n <= p->left);
    p->left -= n;
    o->chunk_bytes -= n;
    while (p->count > 0 && n >= p->parts->len - p->off) {
        n -= p->parts->len - p->off;
        p->off = 0;
        p->parts++;
        p->count--;
    }
    p->off += n;
    if (p->left == 0) {
        chunk_free(o, p);
    }
    return o->sent > 0;
}

static void send_done(struct env_job *job)
{
    struct os_conn *c = container_of(job, struct os_conn, out.job);
    c->net->offloaded_bytes -= first_chunk(&c->out)->left;
    c->out.is_offloaded = false;
    if (!os_conn_on_send_done(c)) {
        return;
    }
    if (apply_send_result(c)) {
        os_send_queue_flush(c);
    }
    os_conn_on_sent(c);
}

static void send_chunks(struct os_conn *c)
{
    struct os_send_queue *o = &c->out;
    do {
        size_t left = first_chunk(o)->left;
        if (c->net->offloaded_bytes + left <= LIMIT_SENDER_BYTES) {
            c->net->offloaded_bytes += left;
            o->is_offloaded = true;
            os_worker_submit(&os_env_of_net(&c->net->base)->exec.queues[OS_THREAD_SEND], &o->job);
            return;
        }
        o->job.run(&o->job);
    } while (apply_send_result(c) && !list_is_empty(&o->chunks));
}

/* ---- copied data ---- */

static void append_copied(struct os_conn *c, const struct slice *parts, size_t count, size_t skip)
{
    for (size_t i = 0; i < count; i++) {
        size_t off = skip < parts[i].len ? skip : parts[i].len;
        skip -= off;
        buf_append_slice(&c->out.copied, slice_skip(parts[i], off));
    }
}

static void send_copied(struct os_conn *c)
{
    struct os_send_queue *o = &c->out;
    struct iovec iov = {o->copied.data + o->copied_off, copied_unsent(o)};
    ssize_t n = socket_send(c->fd, &iov, 1);
    if (n < 0) {
        os_conn_fail(c, os_fail());
        return;
    }
    o->copied_off += (size_t)n;
    if (copied_unsent(o) == 0) {
        o->copied_off = 0;
        if (o->copied.cap > COPY_BUFFER_KEEP_BYTES) {
            buf_deinit(&o->copied); /* keeps idle connections small */
        } else {
            buf_clear(&o->copied);
        }
    } else if (o->copied_off >= COPY_BUFFER_KEEP_BYTES && o->copied_off > o->copied.len / 2) {
        buf_consume(&o->copied, o->copied_off);
        o->copied_off = 0;
    }
}

/* ---- interface ---- */

void os_send_queue_init(struct os_send_queue *o)
{
    list_init(&o->chunks);
    o->job.run = send_run;
    o->job.done = send_done;
}

void os_send_queue_write(struct os_conn *c, const struct slice *parts, size_t count)
{
    bool can_send = c->state == CONN_OPEN && os_send_queue_unsent(c) == 0;
    while (count > 0 && can_send) {
        struct iovec iov[SEND_IOV_MAX];
        size_t total = 0, n = gather(parts, count, 0, iov);
        for (size_t i = 0; i < n; i++) {
            total += parts[i].len;
        }
        ssize_t sent = total == 0 ? 0 : socket_send(c->fd, iov, n);
        if (sent < 0) {
            os_conn_fail(c, os_fail());
            return;
        }
        can_send = (size_t)sent == total;
        append_copied(c, parts, n, (size_t)sent);
        parts += n;
        count -= n;
    }
    append_copied(c, parts, count, 0);
}

void os_send_queue_write_zero_copy(struct os_conn *c, const struct slice *parts, size_t count,
                                   struct env_lent_buf *lent)
{
    struct os_send_queue *o = &c->out;
    if (copied_unsent(o) > 0 || c->state != CONN_OPEN ||
        !os_env_of_net(&c->net->base)->exec.has_workers) {
        os_send_queue_write(c, parts, count);
        lent->release(lent);
        return;
    }
    struct send_chunk *p = mem_alloc(sizeof(*p));
    *p = (struct send_chunk){.lent = lent, .parts = parts, .count = count};
    for (size_t i = 0; i < count; i++) {
        p->left += parts[i].len;
    }
    bool is_first = list_is_empty(&o->chunks);
    o->chunk_bytes += p->left;
    list_push_back(&o->chunks, &p->node);
    if (is_first) {
        send_chunks(c);
    }
}

void os_send_queue_flush(struct os_conn *c)
{
    ensure(!c->out.is_offloaded);
    if (!list_is_empty(&c->out.chunks)) {
        send_chunks(c);
    } else if (copied_unsent(&c->out) > 0) {
        send_copied(c);
    }
}
