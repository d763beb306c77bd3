/* SPDX-License-Identifier: Apache-2.0
 *
 * Each open connection owns its record, so the connection limit bounds them and none is evicted.
 * Closed connections share a table, in which a record that is due never yields to another client.
 */
#include "tls/client_expiry.h"

#include <openssl/crypto.h>

#include "base/buf.h"
#include "base/hash.h"
#include "base/list.h"

struct tls_client {
    struct list_node node;
    struct tls_client_cert cert;
    uint64_t identity; /* hash of the name and the host */
    uint64_t sequence; /* order of the handshakes */
    int64_t opened_s, closed_s;
};

struct tls_clients {
    CRYPTO_RWLOCK *lock;
    struct list open;
    uint64_t sequence;
    struct tls_client closed[TLS_CLIENT_CLOSED_MAX]; /* one per identity */
    size_t closed_count;
    struct tls_client_report report;
    int64_t report_s;
};

struct tls_clients *tls_clients_create(void)
{
    struct tls_clients *t = mem_zalloc(sizeof(*t));
    t->lock = CRYPTO_THREAD_lock_new();
    ensure(t->lock != NULL);
    list_init(&t->open);
    return t;
}

void tls_clients_destroy(struct tls_clients *t)
{
    ensure(list_is_empty(&t->open));
    CRYPTO_THREAD_lock_free(t->lock);
    mem_free(t);
}

static bool is_near_expiry(const struct tls_client_cert *cert, int64_t at_s)
{
    int64_t left_s = cert->not_after_s - at_s;
    return left_s < TLS_CLIENT_NOTICE_S && left_s < (cert->not_after_s - cert->not_before_s) / 5;
}

static bool is_due(const struct tls_client *c, int64_t now_s)
{
    bool is_short = c->cert.not_after_s - c->cert.not_before_s <= TLS_CLIENT_SHORT_LIFETIME_S;
    return is_near_expiry(&c->cert, is_short ? c->opened_s : now_s);
}

struct tls_client *tls_clients_open(struct tls_clients *t, const struct tls_client_cert *cert,
                                    int64_t now_s)
{
    struct tls_client *c = mem_zalloc(sizeof(*c));
    uint8_t digest[SHA256_BYTES];
    struct sha256 *sha = sha256_create();
    sha256_update(sha, cert->name, strlen(cert->name) + 1);
    sha256_update(sha, cert->host, strlen(cert->host));
    sha256_finish(sha, digest);
    memcpy(&c->identity, digest, sizeof(c->identity));
    c->cert = *cert;
    c->opened_s = now_s;
    ensure(CRYPTO_THREAD_write_lock(t->lock) == 1);
    c->sequence = ++t->sequence;
    list_push_back(&t->open, &c->node);
    ensure(CRYPTO_THREAD_unlock(t->lock) == 1);
    return c;
}

/* ---- closed connections ---- */

/* Removes the records that are too old, and the one that `successor` replaces. It may be NULL. */
static void closed_prune(struct tls_clients *t, const struct tls_client *successor, int64_t now_s)
{
    for (size_t i = t->closed_count; i-- > 0;) {
        const struct tls_client *c = &t->closed[i];
        bool is_replaced = successor != NULL && successor->identity == c->identity &&
                           successor->sequence > c->sequence;
        if (is_replaced || now_s - c->closed_s > TLS_CLIENT_RECENT_S) {
            t->closed[i] = t->closed[--t->closed_count];
        }
    }
}

/* Returns the slot for `c`, or NULL if it is not recorded. */
static struct tls_client *closed_slot(struct tls_clients *t, const struct tls_client *c,
                                      int64_t now_s)
{
    struct tls_client *spare = NULL, *spare_of_name = NULL;
    size_t name_count = 0;
    for (struct tls_client *other = t->closed; other < t->closed + t->closed_count; other++) {
        if (other->identity == c->identity) {
            return NULL; /* it is from a later handshake */
        }
        bool has_name = strcmp(other->cert.name, c->cert.name) == 0;
        name_count += has_name;
        if (!is_due(other, now_s) &&
            (is_due(c, now_s) || c->cert.not_after_s < other->cert.not_after_s)) {
            spare = other;
            spare_of_name = has_name ? other : spare_of_name;
        }
    }
    if (name_count >= TLS_CLIENT_CLOSED_PER_NAME_MAX) {
        return spare_of_name;
    }
    return t->closed_count < TLS_CLIENT_CLOSED_MAX ? &t->closed[t->closed_count++] : spare;
}

void tls_clients_close(struct tls_clients *t, struct tls_client *c, int64_t now_s)
{
    ensure(CRYPTO_THREAD_write_lock(t->lock) == 1);
    list_remove(&c->node);
    c->closed_s = now_s;
    closed_prune(t, c, now_s);
    struct tls_client *slot = closed_slot(t, c, now_s);
    if (slot != NULL) {
        *slot = *c;
    }
    ensure(CRYPTO_THREAD_unlock(t->lock) == 1);
    mem_free(c);
}

/* ---- the report ---- */

static bool is_more_urgent(const struct tls_client_cert *a, const struct tls_client_cert *b)
{
    return a->is_due != b->is_due ? a->is_due : a->not_after_s < b->not_after_s;
}

static void report_add(struct tls_client_report *r, const struct tls_client *c, int64_t now_s)
{
    struct tls_client_cert cert = c->cert;
    cert.is_due = is_due(c, now_s);
    if (!cert.is_due && is_near_expiry(&cert, now_s)) {
        return; /* short-lived, and presumably renewed since the handshake */
    }
    /* It competes with the entry of its name, or with the last entry of a full report. */
    size_t i = 0;
    while (i < r->count && i + 1 < TLS_CLIENT_REPORTED_MAX &&
           strcmp(r->certs[i].name, cert.name) != 0) {
        i++;
    }
    if (i == r->count) {
        r->count++;
    } else if (!is_more_urgent(&cert, &r->certs[i])) {
        return;
    }
    for (; i > 0 && is_more_urgent(&cert, &r->certs[i - 1]); i--) {
        r->certs[i] = r->certs[i - 1];
    }
    r->certs[i] = cert;
}

static void report_build(struct tls_clients *t, int64_t now_s)
{
    t->report_s = now_s;
    t->report.count = 0;
    closed_prune(t, NULL, now_s);
    LIST_FOREACH (&t->open, node) {
        const struct tls_client *c = LIST_ENTRY(node, struct tls_client, node);
        closed_prune(t, c, now_s);
        report_add(&t->report, c, now_s);
    }
    for (size_t i = 0; i < t->closed_count; i++) {
        report_add(&t->report, &t->closed[i], now_s);
    }
}

void tls_clients_report(struct tls_clients *t, int64_t now_s, struct tls_client_report *out)
{
    ensure(CRYPTO_THREAD_write_lock(t->lock) == 1);
    if (t->report_s != now_s) {
        report_build(t, now_s);
    }
    *out = t->report;
    ensure(CRYPTO_THREAD_unlock(t->lock) == 1);
}
