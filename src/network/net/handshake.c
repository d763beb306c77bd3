/* SPDX-License-Identifier: Apache-2.0
 *
 * Offloads and limits the TLS handshakes of accepted connections.
 *
 * A handshake step costs a millisecond of CPU or more, depending on the key size that the client
 * chooses, and the main thread must keep sending heartbeats. Each step therefore runs as a job on
 * the network thread (ENV_THREAD_NET). The job owns the TLS object, and the connection is not read
 * until it completes. At most LIMIT_TLS_FLIGHTS jobs are submitted. The rest wait in a FIFO queue,
 * where they can still be canceled.
 *
 * A client may start thousands of handshakes and finish none. Each has a deadline (conn.c), and
 * above LIMIT_TLS_HANDSHAKES an old one is closed, preferably of an address with many connections.
 *
 * Invariants:
 * - I1: only one thread at a time uses a TLS object.
 * - I2: the server has not stopped while a handshake job is running.
 *
 * Thread: main; handshake_job_run on the network thread.
 */
#include "base/limits.h"
#include "net/internal.h"

/* ---- handshake jobs ---- */

struct net_handshake_job {
    struct env_job job;
    struct list_node node; /* in server->handshake_queue */
    struct net_server *server;
    struct net_conn *conn; /* NULL: closed */
    char *peer;            /* the remote address */
    struct net_tls *tls;
    struct buf in;
    struct buf plain;
    struct buf cipher;
    int err;
    bool is_running;
    const char *reject_reason; /* logged when the job is discarded; may be NULL */
};

static void log_rejection(struct net_server *s, const char *peer, struct net_tls *tls,
                          const char *reason)
{
    if (net_server_may_log(s, peer)) {
        tls->ops->reject(tls, reason);
    }
}

static void handshake_job_free(struct net_handshake_job *f)
{
    mem_free(f->peer);
    buf_deinit(&f->in);
    buf_deinit(&f->plain);
    buf_deinit(&f->cipher);
    mem_free(f);
}

static void handshake_job_run(struct env_job *job)
{
    struct net_handshake_job *f = container_of(job, struct net_handshake_job, job);
    f->err = f->tls->ops->feed(f->tls, buf_slice(&f->in), &f->plain, &f->cipher);
}

static void submit_handshake_jobs(struct net_server *s)
{
    while (s->handshake_jobs < LIMIT_TLS_FLIGHTS && !list_is_empty(&s->handshake_queue)) {
        struct net_handshake_job *f =
            LIST_ENTRY(list_first(&s->handshake_queue), struct net_handshake_job, node);
        list_remove(&f->node);
        f->is_running = true;
        s->handshake_jobs++;
        s->env->exec->ops->submit(s->env->exec, ENV_THREAD_NET, &f->job);
    }
}

/* Frees a job whose connection has closed, together with its TLS object. */
static void handshake_job_discard(struct net_handshake_job *f)
{
    if (f->reject_reason != NULL) {
        log_rejection(f->server, f->peer, f->tls, f->reject_reason);
    }
    f->tls->ops->destroy(f->tls);
    handshake_job_free(f);
}

static void handshake_job_done(struct env_job *job)
{
    struct net_handshake_job *f = container_of(job, struct net_handshake_job, job);
    struct net_server *s = f->server;
    struct net_conn *c = f->conn;
    s->handshake_jobs--;
    submit_handshake_jobs(s);
    if (f->err != 0 && f->err != ERR_END) {
        log_rejection(s, f->peer, f->tls, f->tls->ops->error_text(f->tls));
    }
    if (c == NULL) {
        handshake_job_discard(f);
        net_server_on_conn_freed(s); /* shutdown may be waiting for this job */
        return;
    }
    c->handshake_job = NULL;
    net_transport_handshake_done(&c->transport, f->err, buf_slice(&f->plain),
                                 buf_slice(&f->cipher));
    handshake_job_free(f);
}

void net_handshake_offload(struct net_conn *c, struct slice bytes)
{
    struct net_server *s = c->server;
    struct net_handshake_job *f = mem_zalloc(sizeof(*f));
    f->job = (struct env_job){.run = handshake_job_run, .done = handshake_job_done};
    f->server = s;
    f->conn = c;
    f->peer = mem_strdup(c->peer);
    f->tls = c->transport.tls;
    buf_append_slice(&f->in, bytes);
    c->handshake_job = f;
    list_push_back(&s->handshake_queue, &f->node);
    submit_handshake_jobs(s);
}

static void handshake_job_detach(struct net_conn *c)
{
    struct net_handshake_job *f = c->handshake_job;
    c->handshake_job = NULL;
    if (f == NULL) {
        return;
    }
    f->conn = NULL;
    if (!f->is_running) {
        list_remove(&f->node);
        handshake_job_discard(f);
    }
}

/* ---- DNS check of a peer's certificate ---- */

static void on_name_checked(struct env_name_check *check, bool is_match)
{
    struct net_conn *c = container_of(check, struct net_conn, name_check);
    bool is_rejected = !is_match && !c->transport.is_closing;
    net_transport_dns_check_done(&c->transport, is_match);
    if (is_rejected) {
        net_handshake_reject(c, net_transport_tls_error(&c->transport));
    }
}

void net_handshake_check_dns(struct net_transport *t, const char *ip, const struct strv *names)
{
    struct net_conn *c = container_of(t, struct net_conn, transport);
    struct env_net *net = c->server->env->net;
    c->name_check.on_done = on_name_checked;
    if (net->ops->name_check_start == NULL ||
        net->ops->name_check_start(net, ip, names, &c->name_check) != 0) {
        on_name_checked(&c->name_check, false);
    }
}

/* ---- tracking ---- */

void net_handshakes_init(struct net_server *s)
{
    list_init(&s->handshakes);
    list_init(&s->handshake_queue);
}

void net_handshakes_deinit(struct net_server *s)
{
    ensure(list_is_empty(&s->handshakes) && list_is_empty(&s->handshake_queue) &&
           s->handshake_jobs == 0);
}

void net_handshake_reject(struct net_conn *c, const char *reason)
{
    if (c->handshake_job != NULL) {
        c->handshake_job->reject_reason = reason;
    } else {
        log_rejection(c->server, c->peer, c->transport.tls, reason);
    }
}

/* Among the oldest handshakes, returns the first of the address with the most connections. */
static struct net_conn *handshake_victim(struct net_server *s)
{
    enum { SCAN_MAX = 64 };
    struct net_conn *victim =
        LIST_ENTRY(list_first(&s->handshakes), struct net_conn, handshake_node);
    int examined = 0;
    LIST_FOREACH (&s->handshakes, n) {
        struct net_conn *c = LIST_ENTRY(n, struct net_conn, handshake_node);
        if (examined++ == SCAN_MAX) {
            break;
        }
        if (client_quota_address_count(&c->quota) > client_quota_address_count(&victim->quota)) {
            victim = c;
        }
    }
    return victim;
}

void net_handshake_begin(struct net_conn *c)
{
    struct net_server *s = c->server;
    if (s->handshake_count >= LIMIT_TLS_HANDSHAKES) {
        struct net_conn *victim = handshake_victim(s);
        net_handshake_reject(victim, "too many concurrent TLS handshakes");
        net_conn_close(victim, 0);
    }
    list_push_back(&s->handshakes, &c->handshake_node);
    s->handshake_count++;
}

void net_handshake_end(struct net_conn *c)
{
    if (list_node_is_linked(&c->handshake_node)) {
        list_remove(&c->handshake_node);
        c->server->handshake_count--;
    }
    handshake_job_detach(c);
    if (c->name_check.state != NULL) {
        c->server->env->net->ops->name_check_cancel(c->server->env->net, &c->name_check);
    }
}
