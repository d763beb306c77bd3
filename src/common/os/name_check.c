/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks whether an IP address belongs to a DNS name, as etcd does for the certificates of peers.
 *
 * The reverse lookup of the address and the lookups of all names run at the same time, and the
 * first match ends the check. A name's last good answer counts while the name servers are slow or
 * unreachable, but not after they have denied that the name exists.
 */
#include "os/net_internal.h"

enum { CHECK_NAMES_MAX = 128 }; /* further names match only the reverse lookup */

struct check_query {
    struct os_query query;
    struct os_name_check *check;
};

struct os_name_check {
    struct env_name_check *owner;
    char *ip;
    struct strv names;
    size_t count;
    size_t pending;
    struct check_query queries[CHECK_NAMES_MAX + 1];
};

/* Like Go, ignores one trailing dot in the name from the DNS server. */
static bool is_name_match(const char *found, const char *wanted)
{
    bool is_wildcard = wanted[0] == '*' && wanted[1] == '.';
    const char *tail = wanted + is_wildcard;
    size_t len = strlen(found), tail_len = strlen(tail);
    len -= len > 0 && found[len - 1] == '.';
    return (is_wildcard ? len >= tail_len : len == tail_len) &&
           strncasecmp(found + len - tail_len, tail, tail_len) == 0;
}

static bool is_match(const struct os_name_check *c, const struct os_name *name)
{
    for (size_t i = 0; !name->is_denied && i < name->answer.count; i++) {
        const char *found = name->answer.items[i];
        size_t len = strcspn(found, "%"); /* without an IPv6 zone */
        if (!name->is_reverse && len == strlen(c->ip) && strncmp(found, c->ip, len) == 0) {
            return true;
        }
        for (size_t k = 0; name->is_reverse && k < c->names.count; k++) {
            if (is_name_match(found, c->names.items[k])) {
                return true;
            }
        }
    }
    return false;
}

void os_name_check_cancel(struct env_net *n, struct env_name_check *owner)
{
    struct os_name_check *c = owner->state;
    (void)n;
    for (size_t i = 0; i < c->count; i++) {
        os_query_end(&c->queries[i].query);
    }
    owner->state = NULL;
    strv_deinit(&c->names);
    mem_free(c->ip);
    mem_free(c);
}

static void on_answer(struct env_timer *timer)
{
    struct check_query *q = container_of(timer, struct check_query, query.timer);
    struct env_name_check *owner = q->check->owner;
    bool has_name = is_match(q->check, q->query.name);
    if (has_name || (q->query.is_final && --q->check->pending == 0)) {
        os_name_check_cancel(&q->query.name->net->base, owner);
        owner->on_done(owner, has_name);
    }
}

static void query_add(struct os_name_check *c, struct os_net *net, const char *key, bool is_reverse)
{
    struct check_query *q = &c->queries[c->count];
    *q = (struct check_query){.query.timer.fire = on_answer, .check = c};
    c->count += os_query_start(&q->query, net, key, is_reverse) == 0;
}

int os_name_check_start(struct env_net *n, const char *ip, const struct strv *names,
                        struct env_name_check *owner)
{
    struct os_net *net = container_of(n, struct os_net, base);
    struct os_name_check *c = mem_alloc(sizeof(*c));
    c->owner = owner;
    c->ip = mem_strdup(ip);
    c->count = 0;
    strv_copy(&c->names, names);
    owner->state = c;
    query_add(c, net, ip, true);
    for (size_t i = 0; i < names->count && i < CHECK_NAMES_MAX; i++) {
        if (names->items[i][0] != '*') {
            query_add(c, net, names->items[i], false);
        }
    }
    c->pending = c->count;
    if (c->count == 0) {
        os_name_check_cancel(n, owner);
        return ERR_LOOKUP;
    }
    return 0;
}
