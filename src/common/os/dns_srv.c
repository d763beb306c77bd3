/* SPDX-License-Identifier: Apache-2.0
 *
 * DNS SRV lookups through the C library's resolver, with the ordering and error texts of Go's
 * resolver.
 *
 * Responses are untrusted, so every record is bounds-checked. As in Go, a target that is not a
 * valid host name invalidates the whole response.
 */
#include <arpa/nameser.h>
#include <errno.h>
#include <netdb.h>
#include <resolv.h>

#include "base/prng.h"
#include "os/internal.h"

enum {
    RESPONSE_BYTES_MAX = 65536, /* the largest DNS message over TCP */
    LABEL_BYTES_MAX = 63,
    SRV_FIXED_BYTES = 6, /* priority, weight, port */
};

/* ---- ordering ---- */

static bool is_before(const struct os_srv *a, const struct os_srv *b)
{
    return a->priority != b->priority ? a->priority < b->priority : a->weight < b->weight;
}

static void swap(struct os_srv *a, struct os_srv *b)
{
    struct os_srv x = *a;
    *a = *b;
    *b = x;
}

/* RFC 2782: each remaining record is chosen next with a probability proportional to its weight. */
static void shuffle(struct os_srv *items, size_t count, struct prng *prng)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < count; i++) {
        sum += items[i].weight;
    }
    for (; sum > 0 && count > 1; items++, count--) {
        uint64_t n = prng_below(prng, sum);
        size_t i = 0;
        for (uint64_t s = items[0].weight; s <= n; s += items[i].weight) {
            i++;
        }
        swap(&items[0], &items[i]);
        sum -= items[0].weight;
    }
}

void os_srv_order(struct os_srv_list *l, uint64_t seed)
{
    struct prng prng;
    prng_init(&prng, seed);
    for (size_t i = 1; i < l->count; i++) {
        for (size_t k = i; k > 0 && is_before(&l->items[k], &l->items[k - 1]); k--) {
            swap(&l->items[k], &l->items[k - 1]);
        }
    }
    for (size_t lo = 0, hi = 0; lo < l->count; lo = hi) {
        while (hi < l->count && l->items[hi].priority == l->items[lo].priority) {
            hi++;
        }
        shuffle(&l->items[lo], hi - lo, &prng);
    }
}

/* ---- parsing ---- */

static bool is_letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || c == '-';
}

/* Go's isDomainName, for a name without a trailing dot. An IP address does not qualify. */
static bool is_host_name(const char *name)
{
    size_t label = 0;
    bool has_letter = false;
    for (const char *at = name; *at != '\0'; at++) {
        if (*at == '.') {
            if (label == 0 || at[-1] == '-') {
                return false;
            }
            label = 0;
            continue;
        }
        bool is_digit = *at >= '0' && *at <= '9';
        if ((!is_digit && !is_letter(*at)) || (*at == '-' && label == 0) ||
            ++label > LABEL_BYTES_MAX) {
            return false;
        }
        has_letter = has_letter || !is_digit;
    }
    return has_letter && label > 0 && name[strlen(name) - 1] != '-';
}

static int parse_one(const ns_msg *msg, const ns_rr *rr, struct os_srv *out)
{
    char target[NS_MAXDNAME];
    const uint8_t *data = ns_rr_rdata(*rr);
    if (ns_rr_rdlen(*rr) <= SRV_FIXED_BYTES ||
        dn_expand(ns_msg_base(*msg), data + ns_rr_rdlen(*rr), data + SRV_FIXED_BYTES, target,
                  sizeof(target)) != ns_rr_rdlen(*rr) - SRV_FIXED_BYTES) {
        return ERR_MALFORMED;
    }
    /* The root target means "service not available". It is kept and fails to resolve later. */
    if (strlen(target) + 1 >= sizeof(out->target) || (target[0] != '\0' && !is_host_name(target))) {
        return ERR_INVALID;
    }
    out->priority = (uint16_t)ns_get16(data);
    out->weight = (uint16_t)ns_get16(data + 2);
    out->port = (uint16_t)ns_get16(data + 4);
    (void)snprintf(out->target, sizeof(out->target), "%.*s.", (int)sizeof(out->target) - 2, target);
    return 0;
}

int os_srv_parse(struct slice response, struct os_srv_list *out)
{
    ns_msg msg;
    out->count = 0;
    if (response.len > RESPONSE_BYTES_MAX ||
        ns_initparse(response.data, (int)response.len, &msg) != 0) {
        return ERR_MALFORMED;
    }
    for (int i = 0; i < ns_msg_count(msg, ns_s_an); i++) {
        ns_rr rr;
        if (ns_parserr(&msg, ns_s_an, i, &rr) != 0) {
            return ERR_MALFORMED;
        }
        if (ns_rr_type(rr) != ns_t_srv || ns_rr_class(rr) != ns_c_in) {
            continue; /* for example a CNAME */
        }
        if (out->count == OS_SRV_MAX) {
            return ERR_LIMIT;
        }
        int err = parse_one(&msg, &rr, &out->items[out->count]);
        if (err != 0) {
            return err;
        }
        out->count++;
    }
    return out->count > 0 ? 0 : ERR_NOT_FOUND;
}

/* ---- queries ---- */

/* Appends "lookup NAME on 127.0.0.1:53: REASON". */
static void append_lookup_error(struct buf *error, const char *name,
                                const struct __res_state *state, const char *reason)
{
    char ip[NI_MAXHOST], port[NI_MAXSERV];
    const struct sockaddr_in6 *v6 = state->_u._ext.nsaddrs[0];
    const void *a = &state->nsaddr_list[0];
    socklen_t len = sizeof(state->nsaddr_list[0]);
    if (state->nsaddr_list[0].sin_family != AF_INET && v6 != NULL) {
        a = v6;
        len = sizeof(*v6);
    }
    buf_printf(error, "lookup %s", name);
    if (getnameinfo(a, len, ip, sizeof(ip), port, sizeof(port), NI_NUMERICHOST | NI_NUMERICSERV) ==
        0) {
        buf_printf(error, strchr(ip, ':') == NULL ? " on %s:%s" : " on [%s]:%s", ip, port);
    }
    buf_printf(error, ": %s", reason);
}

static const char *failure_reason(const struct __res_state *state, int errnum)
{
    switch (state->res_h_errno) {
    case HOST_NOT_FOUND:
    case NO_DATA: return "no such host";
    default: break;
    }
    if (errnum == ETIMEDOUT) {
        return "i/o timeout";
    }
    return errnum == ECONNREFUSED ? "connection refused" : "server misbehaving";
}

static int query(struct __res_state *state, const char *name, struct os_srv_list *out,
                 struct buf *error)
{
    uint8_t *response = mem_alloc(RESPONSE_BYTES_MAX);
    errno = 0;
    int len = res_nsearch(state, name, ns_c_in, ns_t_srv, response, RESPONSE_BYTES_MAX);
    int err = len < 0 ? ERR_NOT_FOUND : 0;
    if (err != 0) {
        append_lookup_error(error, name, state, failure_reason(state, errno));
    } else {
        len = len > RESPONSE_BYTES_MAX ? RESPONSE_BYTES_MAX : len;
        err = os_srv_parse(slice_make(response, (size_t)len), out);
    }
    mem_free(response);
    return err;
}

int os_lookup_srv(const char *service, const char *domain, struct os_srv_list *out,
                  struct buf *error)
{
    struct __res_state state = {0};
    struct buf name = BUF_INIT;
    size_t initial_len = error->len;
    if (res_ninit(&state) != 0) {
        int err = os_fail();
        buf_printf(error, "lookup %s: ", domain);
        os_append_errno(error);
        return err;
    }
    buf_printf(&name, "_%s._tcp.%s", service, domain);
    int err = query(&state, buf_cstr(&name), out, error);
    if (err == ERR_INVALID) {
        buf_printf(error, "lookup %s: DNS response contained records which contain invalid names",
                   domain);
    } else if (err == ERR_LIMIT) {
        buf_printf(error, "lookup %s: more than %d records", domain, OS_SRV_MAX);
    } else if (err != 0 && error->len == initial_len) {
        append_lookup_error(error, buf_cstr(&name), &state,
                            err == ERR_NOT_FOUND ? "no such host" : "cannot unmarshal DNS message");
    }
    res_nclose(&state);
    buf_deinit(&name);
    if (err == 0) {
        uint64_t seed;
        os_rand_fill(&seed, sizeof(seed));
        os_srv_order(out, seed);
    }
    return err;
}

bool os_lookup_clients(const char *domain, const char *suffix, os_srv_found *found, void *arg,
                       struct buf *error)
{
    static const char *const services[] = {"etcd-client-ssl", "etcd-client"};
    struct os_srv_list *list = mem_alloc(sizeof(*list));
    bool has_any = false;
    for (size_t k = 0; k < ARRAY_LEN(services); k++) {
        struct buf service = BUF_INIT;
        buf_printf(&service, "%s%s%s", services[k], suffix[0] != 0 ? "-" : "", suffix);
        buf_append_cstr(error, k > 0 ? " and " : "");
        int err = os_lookup_srv(buf_cstr(&service), domain, list, error);
        for (size_t i = 0; err == 0 && i < list->count; i++) {
            found(arg, k == 0, &list->items[i]);
        }
        has_any = has_any || err == 0;
        buf_deinit(&service);
    }
    mem_free(list);
    return has_any;
}

void os_lookup_error(const char *host_port, struct buf *error)
{
    struct __res_state state = {0};
    const char *colon = strrchr(host_port, ':');
    char *host =
        mem_strndup(host_port, colon == NULL ? strlen(host_port) : (size_t)(colon - host_port));
    if (res_ninit(&state) == 0) {
        append_lookup_error(error, host, &state, "");
        os_append_errno(error);
        res_nclose(&state);
    }
    mem_free(host);
}
