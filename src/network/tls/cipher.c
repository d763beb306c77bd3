/* SPDX-License-Identifier: Apache-2.0
 *
 * Cipher suite and TLS version settings; see cipher.h.
 */
#include "tls/cipher.h"

enum cipher_kind { CIPHER_12, CIPHER_13, CIPHER_H2 };

struct cipher {
    const char *name;
    const char *openssl;
    enum cipher_kind kind;
};

static const struct cipher ciphers[] = {
#define CIPHER(go, openssl, kind) {go, openssl, CIPHER_##kind},
#include "tls/cipher.def"
#undef CIPHER
};

/* Go's preference order with AES hardware: ECDHE with AEAD, then ECDHE with CBC. */
static const char default_list[] =
    "ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384:"
    "ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305:"
    "ECDHE-ECDSA-AES128-SHA:ECDHE-RSA-AES128-SHA:ECDHE-ECDSA-AES256-SHA:ECDHE-RSA-AES256-SHA";

static const struct cipher *find(struct slice name)
{
    for (size_t i = 0; i < sizeof(ciphers) / sizeof(ciphers[0]); i++) {
        if (slice_equal_cstr(name, ciphers[i].name)) {
            return &ciphers[i];
        }
    }
    return NULL;
}

/* Reads the next name of a comma-separated list. Returns false at the end. */
static bool next_name(const char **at, struct slice *out)
{
    if (*at == NULL) {
        return false;
    }
    const char *end = strchr(*at, ',');
    size_t len = end == NULL ? strlen(*at) : (size_t)(end - *at);
    *out = slice_make(*at, len);
    *at = end == NULL ? NULL : end + 1;
    return true;
}

int tls_ciphers_check(const char *list, struct buf *error)
{
    const char *at = list[0] == '\0' ? NULL : list;
    struct slice name;
    while (next_name(&at, &name)) {
        if (find(name) == NULL) {
            buf_printf(error, "unexpected TLS cipher suite \"%.*s\"", (int)name.len,
                       (const char *)name.data);
            return ERR_INVALID;
        }
    }
    return 0;
}

void tls_ciphers_openssl(const char *list, struct buf *out)
{
    const char *at = list;
    struct slice name;
    if (list[0] == '\0') {
        buf_append_cstr(out, default_list);
        return;
    }
    bool is_first = true;
    while (next_name(&at, &name)) {
        const struct cipher *c = find(name);
        ensure(c != NULL);
        if (c->kind != CIPHER_13) {
            buf_printf(out, "%s%s", is_first ? "" : ":", c->openssl);
            is_first = false;
        }
    }
}

int tls_ciphers_check_h2(const char *list, struct buf *error)
{
    const char *at = list;
    struct slice name;
    if (list[0] == '\0') {
        return 0;
    }
    while (next_name(&at, &name)) {
        const struct cipher *c = find(name);
        if (c != NULL && c->kind == CIPHER_H2) {
            return 0;
        }
    }
    buf_append_cstr(error, "http2: TLSConfig.CipherSuites is missing an HTTP/2-required "
                           "AES_128_GCM_SHA256 cipher (need at least one of "
                           "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 or "
                           "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256)");
    return ERR_INVALID;
}

int tls_version_parse(const char *text, enum tls_version *out, struct buf *error)
{
    if (strcmp(text, "TLS1.2") == 0) {
        *out = TLS_VERSION_12;
    } else if (strcmp(text, "TLS1.3") == 0) {
        *out = TLS_VERSION_13;
    } else {
        *out = TLS_VERSION_ANY;
    }
    if (*out != TLS_VERSION_ANY || text[0] == 0) {
        return 0;
    }
    if (error != NULL) {
        buf_printf(error, "unexpected TLS version \"%s\" (must be one of: TLS1.2, TLS1.3)", text);
    }
    return ERR_INVALID;
}

int tls_versions_check(const char *min, const char *max, bool has_suites, struct buf *error)
{
    enum tls_version lo, hi;
    int err = tls_version_parse(min, &lo, error);
    if (err != 0) {
        return err;
    }
    err = tls_version_parse(max, &hi, error);
    if (err == 0 && hi != TLS_VERSION_ANY && lo > hi) {
        buf_printf(error, "min version (%s) is greater than max version (%s)", min, max);
        return ERR_INVALID;
    }
    if (err == 0 && lo == TLS_VERSION_13 && has_suites) {
        buf_append_cstr(error, "cipher suites cannot be configured when only TLS1.3 is enabled");
        return ERR_INVALID;
    }
    return err;
}
