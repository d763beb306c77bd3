/* SPDX-License-Identifier: Apache-2.0 */
#include "service/login_queue.h"

#include "base/buf.h"

/* Accounts that share a slot share their delay. */
enum { ACCOUNT_SLOTS = 61 };

struct login_conn {
    struct list_node node;
    struct list jobs;
    uint64_t id;
    size_t count;
    bool has_failed;
};

/* Stays listed without jobs until its delay has passed; login_queue_pop frees it. */
struct login_client {
    struct list_node node;
    struct list conns;
    uint64_t id;
    size_t count;
    uint64_t retry_ms; /* connections with a failed login wait until this time */
    uint64_t account_retry_ms[ACCOUNT_SLOTS]; /* the same per account; at most retry_ms */
    bool is_running;
};

void login_queue_init(struct login_queue *q)
{
    list_init(&q->clients);
    q->count = 0;
}

static void client_free(struct login_client *client)
{
    ensure(client->count == 0 && !client->is_running);
    list_remove(&client->node);
    mem_free(client);
}

void login_queue_deinit(struct login_queue *q)
{
    LIST_FOREACH (&q->clients, n) {
        client_free(LIST_ENTRY(n, struct login_client, node));
    }
}

static struct login_client *client_get(struct login_queue *q, uint64_t id)
{
    LIST_FOREACH (&q->clients, n) {
        struct login_client *client = LIST_ENTRY(n, struct login_client, node);
        if (client->id == id) {
            return client;
        }
    }
    struct login_client *client = mem_zalloc(sizeof(*client));
    client->id = id;
    list_init(&client->conns);
    list_push_back(&q->clients, &client->node);
    return client;
}

static struct login_conn *conn_find(const struct login_client *client, uint64_t id)
{
    LIST_FOREACH (&client->conns, n) {
        struct login_conn *conn = LIST_ENTRY(n, struct login_conn, node);
        if (conn->id == id) {
            return conn;
        }
    }
    return NULL;
}

static struct login_job *eviction_victim(const struct login_queue *q)
{
    const struct login_client *longest = NULL;
    const struct login_conn *worst = NULL;
    LIST_FOREACH (&q->clients, n) {
        const struct login_client *client = LIST_ENTRY(n, struct login_client, node);
        longest = longest == NULL || client->count > longest->count ? client : longest;
    }
    ensure(longest != NULL);
    LIST_FOREACH (&longest->conns, n) {
        const struct login_conn *conn = LIST_ENTRY(n, struct login_conn, node);
        bool is_worse =
            worst == NULL || conn->count + conn->has_failed > worst->count + worst->has_failed;
        worst = is_worse ? conn : worst;
    }
    ensure(worst != NULL);
    return LIST_ENTRY(worst->jobs.head.prev, struct login_job, node);
}

struct login_job *login_queue_push(struct login_queue *q, struct login_job *job,
                                   struct login_source source)
{
    ensure(job->client == NULL);
    struct login_client *client = client_get(q, source.client);
    struct login_conn *conn = conn_find(client, source.conn);
    if (conn == NULL) {
        conn = mem_zalloc(sizeof(*conn));
        conn->id = source.conn;
        list_init(&conn->jobs);
        list_push_back(&client->conns, &conn->node);
    }
    conn->has_failed = source.has_failed;
    job->client = client;
    job->conn = conn;
    job->account = source.account;
    list_push_back(&conn->jobs, &job->node);
    conn->count++;
    client->count++;
    if (++q->count <= LOGIN_WAITING_MAX) {
        return NULL;
    }
    struct login_job *evicted = eviction_victim(q);
    login_queue_remove(q, evicted);
    return evicted;
}

void login_queue_remove(struct login_queue *q, struct login_job *job)
{
    ensure(job->conn != NULL);
    list_remove(&job->node);
    q->count--;
    job->client->count--;
    if (--job->conn->count == 0) {
        list_remove(&job->conn->node);
        mem_free(job->conn);
    }
    job->conn = NULL;
    job->client = NULL;
}

static struct login_conn *conn_next(const struct login_client *client, uint64_t now_ms)
{
    LIST_FOREACH (&client->conns, n) {
        struct login_conn *conn = LIST_ENTRY(n, struct login_conn, node);
        const struct login_job *job = LIST_ENTRY(list_first(&conn->jobs), struct login_job, node);
        bool is_delayed =
            job->account != 0 && now_ms < client->account_retry_ms[job->account % ACCOUNT_SLOTS];
        if (!conn->has_failed && !is_delayed) {
            return conn;
        }
    }
    bool is_due = client->count > 0 && now_ms >= client->retry_ms;
    return is_due ? LIST_ENTRY(list_first(&client->conns), struct login_conn, node) : NULL;
}

struct login_job *login_queue_pop(struct login_queue *q, uint64_t now_ms)
{
    LIST_FOREACH (&q->clients, n) {
        struct login_client *client = LIST_ENTRY(n, struct login_client, node);
        if (client->is_running) {
            continue;
        }
        struct login_conn *conn = conn_next(client, now_ms);
        if (conn == NULL) {
            if (client->count == 0 && now_ms >= client->retry_ms) {
                client_free(client);
            }
            continue;
        }
        struct login_job *job = LIST_ENTRY(list_first(&conn->jobs), struct login_job, node);
        list_remove(&conn->node);
        list_push_back(&client->conns, &conn->node);
        list_remove(&client->node);
        list_push_back(&q->clients, &client->node);
        login_queue_remove(q, job);
        job->client = client;
        client->is_running = true;
        return job;
    }
    return NULL;
}

void login_queue_done(struct login_job *job, struct login_source source, uint64_t now_ms)
{
    struct login_client *client = job->client;
    ensure(client != NULL && client->is_running && job->conn == NULL);
    client->is_running = false;
    job->client = NULL;
    if (source.has_failed) {
        struct login_conn *conn = conn_find(client, source.conn);
        client->retry_ms = now_ms + LOGIN_RETRY_MS;
        client->account_retry_ms[job->account % ACCOUNT_SLOTS] = client->retry_ms;
        if (conn != NULL) {
            conn->has_failed = true;
        }
    }
}

struct login_job *login_queue_any(const struct login_queue *q)
{
    return q->count == 0 ? NULL : eviction_victim(q);
}
