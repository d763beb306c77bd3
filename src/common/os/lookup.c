/* SPDX-License-Identifier: Apache-2.0
 *
 * Host name lookups, shared by all connections of an event loop.
 *
 * The C library's resolver blocks and cannot be canceled, so each lookup has its own thread. Every
 * query asks for a fresh answer. If that takes longer than PATIENCE_MS or fails, the name's last
 * good answer serves. A late answer is kept, even if no query waits for it anymore.
 *
 * Invariants:
 * - N1 At most one lookup runs per name, and at most NAMES_MAX names are kept.
 * - N2 A name with a running lookup or a query is never evicted.
 */
#include <arpa/inet.h>
#include <stdlib.h>

#include "os/net_internal.h"

enum { NAMES_MAX = 512, PATIENCE_MS = 100, REVERSE_BUFFER_BYTES = 8192 };

/* The thread owns this struct until it completes the job. */
struct os_lookup {
    struct env_job job;
    struct os_name *name; /* NULL: abandoned; the thread frees the lookup */
    bool is_complete;
    char *key;
    bool is_reverse;
    struct strv answer;
    int err;
};

/* Protects `name` and `is_complete` of all lookups. It must outlive their event loops. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

/* ---- blocking lookups ---- */

int os_ip_parse(const char *ip, const char *port, struct sockaddr_storage *out, socklen_t *out_len)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV};
    struct addrinfo *list = NULL;
    if (getaddrinfo(ip, port, &hints, &list) != 0) {
        return ERR_INVALID;
    }
    memcpy(out, list->ai_addr, list->ai_addrlen);
    *out_len = list->ai_addrlen;
    freeaddrinfo(list);
    return 0;
}

/* Appends the addresses of `host` as text, in the order of RFC 6724. */
static int lookup_forward(const char *host, struct strv *out)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *list = NULL;
    int rc = getaddrinfo(host, NULL, &hints, &list);
    if (rc != 0) {
        return os_fail_lookup(rc);
    }
    for (const struct addrinfo *ai = list; ai != NULL; ai = ai->ai_next) {
        char ip[NI_MAXHOST];
        if (getnameinfo(ai->ai_addr, ai->ai_addrlen, ip, sizeof(ip), NULL, 0, NI_NUMERICHOST) ==
            0) {
            strv_add(out, slice_cstr(ip));
        }
    }
    freeaddrinfo(list);
    return out->count > 0 ? 0 : os_fail_lookup(EAI_NONAME);
}

/* Appends the names of the address `ip`. Unlike getnameinfo, gethostbyaddr_r returns all of them. */
static int lookup_reverse(const char *ip, struct strv *out)
{
    char buffer[REVERSE_BUFFER_BYTES];
    struct hostent host, *found = NULL;
    struct in6_addr bytes;
    int h_error = HOST_NOT_FOUND, family = os_ip_is_v6(ip) ? AF_INET6 : AF_INET;
    socklen_t len = family == AF_INET ? sizeof(struct in_addr) : sizeof(bytes);
    if (inet_pton(family, ip, &bytes) == 1) {
        (void)gethostbyaddr_r(&bytes, len, family, &host, buffer, sizeof(buffer), &found, &h_error);
    }
    if (found == NULL) {
        return h_error == HOST_NOT_FOUND || h_error == NO_DATA ? ERR_NO_HOST : ERR_LOOKUP;
    }
    strv_add(out, slice_cstr(host.h_name));
    for (char **alias = host.h_aliases; *alias != NULL; alias++) {
        strv_add(out, slice_cstr(*alias));
    }
    return 0;
}

int os_resolve(const char *host_port, struct buf *out)
{
    struct os_addr a;
    struct strv ips = {0};
    if (os_addr_parse(host_port, &a) != 0 || a.is_unix) {
        return ERR_INVALID;
    }
    int err = lookup_forward(a.host, &ips);
    size_t i = 0;
    while (i < ips.count && os_ip_is_v6(ips.items[i])) {
        i++;
    }
    if (err == 0) {
        ensure(ips.count > 0);
        buf_printf(out, i < ips.count ? "%s:%lu" : "[%s]:%lu", ips.items[i % ips.count],
                   strtoul(a.port, NULL, 10));
    }
    strv_deinit(&ips);
    return err;
}

/* ---- lookup threads ---- */

static void lookup_free(struct os_lookup *l)
{
    strv_deinit(&l->answer);
    mem_free(l->key);
    mem_free(l);
}

static void *lookup_main(void *arg)
{
    struct os_lookup *l = arg;
    l->err =
        l->is_reverse ? lookup_reverse(l->key, &l->answer) : lookup_forward(l->key, &l->answer);
    pthread_mutex_lock(&mutex);
    if (l->name == NULL) {
        lookup_free(l);
    } else {
        l->is_complete = true;
        os_job_complete(os_env_of_net(&l->name->net->base), &l->job);
    }
    pthread_mutex_unlock(&mutex);
    return NULL;
}

static void query_wake(struct os_query *q, uint64_t delay_ms)
{
    struct env_exec *exec = os_net_env(q->name->net)->exec;
    exec->ops->timer_start(exec, &q->timer, delay_ms);
}

static void lookup_done(struct env_job *job)
{
    struct os_lookup *l = container_of(job, struct os_lookup, job);
    struct os_name *name = l->name;
    name->lookup = NULL;
    name->err = l->err;
    if (l->err == 0) {
        strv_deinit(&name->answer);
        strv_copy(&name->answer, &l->answer);
    }
    name->is_denied = l->err == ERR_NO_HOST || (l->err != 0 && name->is_denied);
    lookup_free(l);
    LIST_FOREACH (&name->queries, node) {
        struct os_query *q = LIST_ENTRY(node, struct os_query, node);
        if (!q->is_final) {
            q->is_final = true;
            query_wake(q, 0);
        }
    }
}

static int lookup_start(struct os_name *name)
{
    pthread_t thread;
    struct os_lookup *l = mem_zalloc(sizeof(*l));
    l->job.done = lookup_done;
    l->name = name;
    l->key = mem_strdup(name->key);
    l->is_reverse = name->is_reverse;
    if (os_pthread_create(&thread, "cairn-lookup", lookup_main, l) != 0) {
        lookup_free(l);
        return ERR_LOOKUP;
    }
    (void)pthread_detach(thread);
    name->lookup = l;
    name->started_ms = env_mono_ms(os_net_env(name->net));
    return 0;
}

/* ---- names ---- */

static void name_free(struct os_name *name)
{
    ensure(list_is_empty(&name->queries));
    list_remove(&name->node);
    strv_deinit(&name->answer);
    mem_free(name->key);
    mem_free(name);
}

void os_names_deinit(struct os_net *net)
{
    pthread_mutex_lock(&mutex);
    LIST_FOREACH (&net->names, node) {
        struct os_name *name = LIST_ENTRY(node, struct os_name, node);
        if (name->lookup != NULL && name->lookup->is_complete) {
            lookup_free(name->lookup);
        } else if (name->lookup != NULL) {
            name->lookup->name = NULL;
        }
        name_free(name);
    }
    pthread_mutex_unlock(&mutex);
}

/* Finds or creates the name. Returns NULL if NAMES_MAX names are in use. */
static struct os_name *name_get(struct os_net *net, const char *key, bool is_reverse)
{
    struct os_name *unused = NULL;
    size_t count = 0;
    LIST_FOREACH (&net->names, node) {
        struct os_name *name = LIST_ENTRY(node, struct os_name, node);
        if (name->is_reverse == is_reverse && strcmp(name->key, key) == 0) {
            return name;
        }
        if (name->lookup == NULL && list_is_empty(&name->queries) &&
            (unused == NULL || name->started_ms < unused->started_ms)) {
            unused = name;
        }
        count++;
    }
    if (count == NAMES_MAX && unused == NULL) {
        return NULL;
    }
    if (count == NAMES_MAX) {
        name_free(unused);
    }
    struct os_name *name = mem_alloc(sizeof(*name));
    *name = (struct os_name){.net = net, .key = mem_strdup(key), .is_reverse = is_reverse};
    list_init(&name->queries);
    list_push_back(&net->names, &name->node);
    return name;
}

/* ---- queries ---- */

int os_query_start(struct os_query *q, struct os_net *net, const char *key, bool is_reverse)
{
    struct os_name *name = name_get(net, key, is_reverse);
    if (name == NULL) {
        return ERR_LOOKUP;
    }
    q->name = name;
    list_push_back(&name->queries, &q->node);
    if (name->lookup == NULL && lookup_start(name) != 0) {
        name->err = ERR_LOOKUP;
        q->is_final = true;
        query_wake(q, 0);
    } else if (name->answer.count > 0) {
        uint64_t waited_ms = env_mono_ms(os_net_env(net)) - name->started_ms;
        query_wake(q, waited_ms < PATIENCE_MS ? PATIENCE_MS - waited_ms : 0);
    }
    return 0;
}

void os_query_end(struct os_query *q)
{
    if (q->name != NULL) {
        struct env_exec *exec = os_net_env(q->name->net)->exec;
        exec->ops->timer_stop(exec, &q->timer);
        list_remove(&q->node);
        q->name = NULL;
    }
}
