/* SPDX-License-Identifier: Apache-2.0
 *
 * Records the validity periods of a state's files when the state is built, and lists them.
 */
#include "tls/validity.h"

#include <openssl/err.h>
#include <stdlib.h>

#include "base/array.h"
#include "tls/internal.h"

enum { NS_PER_S = 1000000000 };

static void add(struct tls_state *s, enum tls_validity_kind kind, int position,
                const ASN1_TIME *not_before, const ASN1_TIME *not_after)
{
    ARRAY_RESERVE(s->periods, s->period_count, s->period_cap, 4);
    s->periods[s->period_count++] = (struct tls_period){
        .validity = {kind, position, tls_time_seconds(not_before), tls_time_seconds(not_after)},
        .replaced_at_s = INT64_MAX};
}

static void add_cert(struct tls_state *s, enum tls_validity_kind kind, int position, X509 *cert)
{
    add(s, kind, position, X509_get0_notBefore(cert), X509_get0_notAfter(cert));
}

/* ---- replaced CAs ---- */

static bool has_signed(X509 *ca, X509 *cert)
{
    return X509_NAME_cmp(X509_get_subject_name(ca), X509_get_issuer_name(cert)) == 0 &&
           X509_verify(cert, X509_get0_pubkey(ca)) == 1;
}

/* `leaf` and `chain` may be NULL. */
static bool has_signed_any(X509 *ca, X509 *leaf, STACK_OF(X509) * chain)
{
    bool is_issuer = leaf != NULL && has_signed(ca, leaf);
    for (int i = 0; !is_issuer && i < sk_X509_num(chain); i++) {
        is_issuer = has_signed(ca, sk_X509_value(chain, i));
    }
    return is_issuer;
}

static bool has_same_subject_and_key(X509 *a, X509 *b)
{
    return X509_subject_name_cmp(a, b) == 0 &&
           X509_PUBKEY_eq(X509_get_X509_PUBKEY(a), X509_get_X509_PUBKEY(b)) == 1;
}

/* Returns the time from which CA `i` is replaced, or INT64_MAX. `periods` is parallel to `cas`.
 *
 * A CA with another key does not verify what the old CA signed. Other parties may still use such
 * certificates, so the old CA counts until it expires. */
static int64_t replaced_at_s(STACK_OF(X509) * cas, const struct tls_period *periods, int i,
                             bool is_own_issuer)
{
    int64_t end_s = periods[i].validity.not_after_s, at_s = INT64_MAX;
    for (int k = 0; k < sk_X509_num(cas); k++) {
        const struct tls_validity *other = &periods[k].validity;
        if (other->not_after_s <= end_s) {
            continue;
        }
        int64_t from_s = other->not_before_s;
        if (!has_same_subject_and_key(sk_X509_value(cas, i), sk_X509_value(cas, k))) {
            if (is_own_issuer) {
                from_s = INT64_MAX;
            } else if (from_s < end_s) {
                from_s = end_s;
            }
        }
        at_s = from_s < at_s ? from_s : at_s;
    }
    return at_s;
}

static void add_cas(struct tls_state *s, STACK_OF(X509) * cas, X509 *leaf, STACK_OF(X509) * chain)
{
    size_t first = s->period_count;
    for (int i = 0; i < sk_X509_num(cas); i++) {
        add_cert(s, TLS_VALIDITY_CA, i + 1, sk_X509_value(cas, i));
    }
    for (int i = 0; i < sk_X509_num(cas); i++) {
        struct tls_period *periods = &s->periods[first];
        bool is_own_issuer = has_signed_any(sk_X509_value(cas, i), leaf, chain);
        periods[i].replaced_at_s = replaced_at_s(cas, periods, i, is_own_issuer);
    }
    ERR_clear_error(); /* from signatures that did not match */
}

/* ---- recording and listing ---- */

static int compare_periods(const void *a, const void *b)
{
    const struct tls_validity *x = &((const struct tls_period *)a)->validity;
    const struct tls_validity *y = &((const struct tls_period *)b)->validity;
    if (x->not_after_s != y->not_after_s) {
        return x->not_after_s < y->not_after_s ? -1 : 1;
    }
    return x->kind != y->kind ? (int)x->kind - (int)y->kind : x->position - y->position;
}

void tls_state_record_periods(struct tls_state *s, STACK_OF(X509) * cas)
{
    X509 *leaf = SSL_CTX_get0_certificate(s->ssl);
    STACK_OF(X509) *chain = NULL;
    if (leaf != NULL) {
        add_cert(s, TLS_VALIDITY_LEAF, 1, leaf);
        (void)SSL_CTX_get0_chain_certs(s->ssl, &chain);
    }
    for (int i = 0; i < sk_X509_num(chain); i++) {
        add_cert(s, TLS_VALIDITY_CHAIN, i + 2, sk_X509_value(chain, i));
    }
    add_cas(s, cas, leaf, chain);
    if (s->verifies && s->crl != NULL && X509_CRL_get0_nextUpdate(s->crl) != NULL) {
        add(s, TLS_VALIDITY_CRL, 1, X509_CRL_get0_lastUpdate(s->crl),
            X509_CRL_get0_nextUpdate(s->crl));
    }
    if (s->period_count > 1) {
        qsort(s->periods, s->period_count, sizeof(*s->periods), compare_periods);
    }
}

size_t tls_context_validities(struct tls_context *c, struct tls_validity out[TLS_VALIDITIES_MAX])
{
    struct env_clock *clock = tls_context_env(c)->clock;
    int64_t now_s = clock->ops->wall_ns(clock) / NS_PER_S;
    struct tls_state *s = tls_context_state(c);
    size_t count = 0, counts[TLS_VALIDITY_KIND_COUNT] = {0};
    for (size_t i = 0; i < s->period_count; i++) {
        const struct tls_period *p = &s->periods[i];
        if (now_s < p->replaced_at_s && counts[p->validity.kind]++ < TLS_VALIDITIES_PER_KIND_MAX) {
            ensure(count < TLS_VALIDITIES_MAX);
            out[count++] = p->validity;
        }
    }
    tls_state_unref(s);
    return count;
}
