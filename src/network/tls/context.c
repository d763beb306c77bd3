/* SPDX-License-Identifier: Apache-2.0
 *
 * TLS context: reference counting, tracking of live peers' certificates, and reloading.
 */
#include "tls/context.h"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "base/hash.h"
#include "base/limits.h"
#include "tls/client_expiry.h"
#include "tls/internal.h"
#include "tls/texts.h"

struct tls_context {
    atomic_uint refs;
    struct env *env;
    struct tls_config conf; /* owns its strings */
    struct tls_texts texts; /* zeroed if the files are used */
    CRYPTO_RWLOCK *lock;    /* protects state, peers and reload_error */
    struct tls_state *state;
    struct list peers;
    size_t peer_count;
    struct tls_clients *clients;
    /* Only reloads modify these. */
    uint8_t current_digest[SHA256_BYTES];  /* of the files that `state` was built from */
    uint8_t rejected_digest[SHA256_BYTES]; /* of the most recently rejected contents */
    struct buf reload_error;               /* why the latest reload failed; empty if it succeeded */
};

/* ---- configuration ---- */

static const char *copy_or_empty(const char *s)
{
    return mem_strdup(s == NULL ? "" : s);
}

static struct tls_names names_copy(struct tls_names from)
{
    const char **items = mem_alloc_array(from.count + 1, sizeof(*items));
    for (size_t i = 0; i < from.count; i++) {
        items[i] = mem_strdup(from.items[i]);
    }
    return (struct tls_names){items, from.count};
}

static void names_free(struct tls_names *n)
{
    for (size_t i = 0; i < n->count; i++) {
        mem_free((char *)(uintptr_t)n->items[i]);
    }
    mem_free((void *)(uintptr_t)n->items);
}

static void config_copy(struct tls_config *out, const struct tls_config *from)
{
    *out = *from;
    out->cert_file = copy_or_empty(from->cert_file);
    out->key_file = copy_or_empty(from->key_file);
    out->ca_file = copy_or_empty(from->ca_file);
    out->crl_file = copy_or_empty(from->crl_file);
    out->server_name = copy_or_empty(from->server_name);
    out->ciphers = copy_or_empty(from->ciphers);
    out->allowed_cns = names_copy(from->allowed_cns);
    out->allowed_hosts = names_copy(from->allowed_hosts);
}

static void config_free(struct tls_config *c)
{
    const char *texts[] = {c->cert_file, c->key_file,    c->ca_file,
                           c->crl_file,  c->server_name, c->ciphers};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        mem_free((char *)(uintptr_t)texts[i]);
    }
    names_free(&c->allowed_cns);
    names_free(&c->allowed_hosts);
}

/* ---- lifecycle ---- */

/* Only the CRL comes from the disk. */
static int read_texts(struct tls_context *c, struct tls_files *out, struct buf *error)
{
    const char *const paths[TLS_FILE_COUNT] = {[TLS_FILE_CRL] = c->conf.crl_file};
    const struct buf *const texts[] = {[TLS_FILE_CERT] = c->texts.cert,
                                       [TLS_FILE_KEY] = c->texts.key,
                                       [TLS_FILE_CA] = c->texts.cas};
    int err = tls_files_read(c->env->disk, paths, out, error);
    for (size_t i = 0; err == 0 && i < ARRAY_LEN(texts); i++) {
        buf_append_slice(&out->text[i], buf_slice(texts[i]));
        out->has[i] = true;
    }
    return err;
}

static int read_files(struct tls_context *c, struct tls_files *out, struct buf *error)
{
    const char *const paths[TLS_FILE_COUNT] = {c->conf.cert_file, c->conf.key_file, c->conf.ca_file,
                                               c->conf.crl_file};
    return c->texts.cert != NULL ? read_texts(c, out, error)
                                 : tls_files_read(c->env->disk, paths, out, error);
}

static void digest_of(const struct tls_files *f, uint8_t out[SHA256_BYTES])
{
    struct sha256 *s = sha256_create();
    for (size_t i = 0; i < TLS_FILE_COUNT; i++) {
        uint64_t len = f->has[i] ? f->text[i].len : UINT64_MAX;
        sha256_update(s, &len, sizeof(len));
        sha256_update(s, f->text[i].data, f->text[i].len);
    }
    sha256_finish(s, out);
}

int tls_context_create(struct env *env, const struct tls_config *conf, struct tls_context **out,
                       struct buf *error)
{
    return tls_context_create_from(env, conf, NULL, out, error);
}

int tls_context_create_from(struct env *env, const struct tls_config *conf,
                            const struct tls_texts *texts, struct tls_context **out,
                            struct buf *error)
{
    struct tls_files files;
    struct tls_context *c = mem_zalloc(sizeof(*c));
    atomic_init(&c->refs, 1);
    c->env = env;
    c->texts = texts != NULL ? *texts : (struct tls_texts){0};
    config_copy(&c->conf, conf);
    list_init(&c->peers);
    c->clients = tls_clients_create();
    c->lock = CRYPTO_THREAD_lock_new();
    ensure(c->lock != NULL);
    int err = read_files(c, &files, error);
    if (err == 0) {
        err = tls_state_create(&c->conf, &files, &c->state, error);
        digest_of(&files, c->current_digest);
        tls_files_deinit(&files);
    }
    if (err != 0) {
        tls_context_unref(c);
        return err;
    }
    *out = c;
    return 0;
}

void tls_context_common_name(struct tls_context *c, struct buf *out)
{
    struct tls_state *s = tls_context_state(c);
    X509 *own = SSL_CTX_get0_certificate(s->ssl);
    if (own != NULL) {
        (void)tls_common_name(own, out);
    }
    tls_state_unref(s);
}

int64_t tls_context_cert_expiry_s(struct tls_context *c)
{
    struct tls_state *s = tls_context_state(c);
    int64_t end_s = tls_cert_expiry_s(SSL_CTX_get0_certificate(s->ssl));
    tls_state_unref(s);
    return end_s;
}

struct tls_clients *tls_context_clients(struct tls_context *c)
{
    return c->clients;
}

bool tls_context_verifies(struct tls_context *c)
{
    struct tls_state *s = tls_context_state(c);
    bool verifies = s->verifies;
    tls_state_unref(s);
    return verifies;
}

bool tls_context_has_ca_named(struct tls_context *c, const char *name, bool or_common_name)
{
    struct tls_state *s = tls_context_state(c);
    STACK_OF(X509) *cas =
        s->verifies && s->has_cas ? X509_STORE_get1_all_certs(tls_state_roots(s)) : NULL;
    unsigned flags =
        or_common_name ? X509_CHECK_FLAG_ALWAYS_CHECK_SUBJECT : X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;
    bool is_found = false;
    for (int i = 0; !is_found && i < sk_X509_num(cas); i++) {
        is_found = X509_check_host(sk_X509_value(cas, i), name, 0, flags, NULL) == 1;
    }
    sk_X509_pop_free(cas, X509_free);
    tls_state_unref(s);
    return is_found;
}

/* Returns whether a CA of other is a CA of s, or was issued by one. */
static bool has_ca_under(const struct tls_state *other, const struct tls_state *s)
{
    if (!other->verifies || !other->has_cas || !s->verifies || !s->has_cas) {
        return false;
    }
    /* The CAs of other, then the intermediates of its own certificate, which may link them to s. */
    STACK_OF(X509) *known = X509_STORE_get1_all_certs(tls_state_roots(other)), *own = NULL;
    ensure(known != NULL);
    int ca_count = sk_X509_num(known);
    (void)SSL_CTX_get0_chain_certs(other->ssl, &own);
    ensure(X509_add_certs(known, own, X509_ADD_FLAG_UP_REF) == 1);
    bool is_shared = false;
    for (int i = 0; !is_shared && i < ca_count; i++) {
        is_shared = tls_chains_to(tls_state_roots(s), sk_X509_value(known, i), known);
    }
    sk_X509_pop_free(known, X509_free);
    return is_shared;
}

bool tls_context_admits(struct tls_context *c, struct tls_context *other)
{
    struct tls_state *s = tls_context_state(c);
    struct tls_state *theirs = other == NULL ? NULL : tls_context_state(other);
    bool has_names = c->conf.allowed_cns.count > 0 || c->conf.allowed_hosts.count > 0;
    bool is_shared = theirs != NULL && (has_ca_under(theirs, s) || has_ca_under(s, theirs));
    bool admits = !s->verifies || (!has_names && (!s->has_cas || is_shared));
    tls_state_unref(theirs);
    tls_state_unref(s);
    return admits;
}

struct tls_context *tls_context_ref(struct tls_context *c)
{
    atomic_fetch_add_explicit(&c->refs, 1, memory_order_relaxed);
    return c;
}

void tls_context_unref(struct tls_context *c)
{
    if (c == NULL || atomic_fetch_sub_explicit(&c->refs, 1, memory_order_acq_rel) != 1) {
        return;
    }
    ensure(list_is_empty(&c->peers)); /* connections hold their context */
    tls_state_unref(c->state);
    CRYPTO_THREAD_lock_free(c->lock);
    tls_clients_destroy(c->clients);
    config_free(&c->conf);
    buf_deinit(&c->reload_error);
    mem_free(c);
}

struct env *tls_context_env(struct tls_context *c)
{
    return c->env;
}

static void lock(struct tls_context *c)
{
    ensure(CRYPTO_THREAD_write_lock(c->lock) == 1);
}

static void unlock(struct tls_context *c)
{
    ensure(CRYPTO_THREAD_unlock(c->lock) == 1);
}

struct tls_state *tls_context_state(struct tls_context *c)
{
    lock(c);
    struct tls_state *s = tls_state_ref(c->state);
    unlock(c);
    return s;
}

/* ---- certificates of live connections ---- */

struct tls_peer *tls_context_peer_add(struct tls_context *c, X509 *leaf, STACK_OF(X509) * chain)
{
    struct tls_peer *found = NULL;
    if (!c->conf.protects_live_peers) {
        return NULL;
    }
    lock(c);
    LIST_FOREACH (&c->peers, n) {
        struct tls_peer *p = container_of(n, struct tls_peer, node);
        if (X509_cmp(p->leaf, leaf) == 0) {
            found = p;
        }
    }
    if (found == NULL && c->peer_count < LIMIT_TLS_TRACKED_CERTS) {
        found = mem_zalloc(sizeof(*found));
        found->chain = chain == NULL ? NULL : X509_chain_up_ref(chain);
        found->leaf = leaf;
        X509_up_ref(leaf);
        list_push_back(&c->peers, &found->node);
        c->peer_count++;
    }
    if (found != NULL) {
        found->uses++;
    }
    unlock(c);
    return found;
}

void tls_context_peer_remove(struct tls_context *c, struct tls_peer *p)
{
    if (p == NULL) {
        return;
    }
    lock(c);
    bool is_last = --p->uses == 0;
    if (is_last) {
        list_remove(&p->node);
        c->peer_count--;
    }
    unlock(c);
    if (is_last) {
        X509_free(p->leaf);
        sk_X509_pop_free(p->chain, X509_free);
        mem_free(p);
    }
}

/* ---- reloading ---- */

static bool store_verifies(struct tls_context *c, struct tls_state *s, const struct tls_peer *p)
{
    struct buf ignored = BUF_INIT;
    struct tls_verify_options opts = {.roots = tls_state_roots(s),
                                      .now_ns = c->env->clock->ops->wall_ns(c->env->clock),
                                      .is_server = c->conf.side == TLS_CLIENT};
    bool ok = tls_verify_chain(&opts, p->leaf, p->chain, &ignored) == TLS_VERIFY_OK;
    buf_deinit(&ignored);
    return ok;
}

/* Checks that the new CAs verify every live peer certificate. Certificates that fail under the
 * current CAs too, such as expired ones, are ignored. */
static int check_peers(struct tls_context *c, struct tls_state *new_state, struct buf *error)
{
    int err = 0;
    lock(c);
    LIST_FOREACH (&c->peers, n) {
        struct tls_peer *p = container_of(n, struct tls_peer, node);
        if (err != 0 || store_verifies(c, new_state, p) || !store_verifies(c, c->state, p)) {
            continue;
        }
        struct buf name = BUF_INIT;
        (void)tls_common_name(p->leaf, &name);
        buf_printf(error,
                   "the new CAs in %s do not verify the certificate \"%s\" of %zu live "
                   "connection(s); keeping the current files (add the new CA to the bundle before "
                   "you remove the old one)",
                   c->conf.ca_file, buf_cstr(&name), p->uses);
        buf_deinit(&name);
        err = ERR_MISMATCH;
    }
    unlock(c);
    return err;
}

static int replace_state(struct tls_context *c, const struct tls_files *files, struct buf *error)
{
    struct tls_state *new_state;
    int err = tls_state_create(&c->conf, files, &new_state, error);
    if (err != 0) {
        return err;
    }
    err = new_state->verifies ? check_peers(c, new_state, error) : 0;
    if (err != 0) {
        tls_state_unref(new_state);
        return err;
    }
    lock(c);
    struct tls_state *old = c->state;
    c->state = new_state;
    unlock(c);
    tls_state_unref(old);
    return 0;
}

/* Records a rejected digest. Returns true if it equals the previous one, so that it is reported
 * only once. */
static bool is_known_bad(struct tls_context *c, const uint8_t digest[SHA256_BYTES])
{
    bool is_known = memcmp(c->rejected_digest, digest, SHA256_BYTES) == 0;
    memcpy(c->rejected_digest, digest, SHA256_BYTES);
    return is_known;
}

static int reject_unreadable(struct tls_context *c, int err, const struct buf *error)
{
    uint8_t digest[SHA256_BYTES];
    struct sha256 *s = sha256_create();
    sha256_update(s, error->data, error->len);
    sha256_finish(s, digest);
    return is_known_bad(c, digest) ? 0 : err;
}

/* Applies the files if they have changed. Rejected contents are retried each time, because the peer
 * that blocked them may have disconnected. */
static int apply_files(struct tls_context *c, const struct tls_files *files, bool *out_changed,
                       struct buf *error)
{
    uint8_t digest[SHA256_BYTES];
    int err = 0;
    digest_of(files, digest);
    if (memcmp(digest, c->current_digest, SHA256_BYTES) != 0) {
        err = replace_state(c, files, error);
        if (err != 0) {
            return is_known_bad(c, digest) ? 0 : err;
        }
        memcpy(c->current_digest, digest, SHA256_BYTES);
        *out_changed = true;
    }
    memset(c->rejected_digest, 0, sizeof(c->rejected_digest));
    return 0;
}

int tls_context_reload(struct tls_context *c, bool is_explicit, bool *out_changed,
                       struct buf *error)
{
    struct tls_files files;
    struct buf reason = BUF_INIT;
    bool is_changed = false;
    if (is_explicit) {
        memset(c->rejected_digest, 0, sizeof(c->rejected_digest));
    }
    int err = read_files(c, &files, &reason);
    if (err != 0) {
        err = reject_unreadable(c, err, &reason);
    } else {
        err = apply_files(c, &files, &is_changed, &reason);
        tls_files_deinit(&files);
    }
    if (err != 0) {
        buf_append_slice(error, buf_slice(&reason));
    } else {
        *out_changed = is_changed;
    }
    lock(c);
    buf_clear(&c->reload_error);
    buf_append_slice(&c->reload_error, buf_slice(&reason));
    unlock(c);
    buf_deinit(&reason);
    return err;
}

bool tls_context_is_reload_rejected(struct tls_context *c, struct buf *error)
{
    lock(c);
    bool is_rejected = c->reload_error.len > 0;
    buf_append_slice(error, buf_slice(&c->reload_error));
    unlock(c);
    return is_rejected;
}
