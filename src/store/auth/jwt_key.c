/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses the PEM keys of --auth-token, with the error messages of Go's x509 and golang-jwt.
 *
 * As in Go, only the first PEM block is used and its label is ignored. Its bytes are tried in each
 * format that the key family allows.
 */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include "auth/jwt.h"

struct block {
    char *name;
    char *header;
    unsigned char *data;
    long len;
};

static bool block_read(struct slice pem, struct block *out)
{
    *out = (struct block){0};
    ensure(pem.len <= INT32_MAX);
    BIO *b = BIO_new_mem_buf(pem.data, (int)pem.len);
    ensure(b != NULL);
    bool is_valid = PEM_read_bio(b, &out->name, &out->header, &out->data, &out->len) == 1;
    BIO_free(b);
    return is_valid;
}

static void block_free(struct block *b)
{
    OPENSSL_free(b->name);
    OPENSSL_free(b->header);
    if (b->data != NULL) {
        OPENSSL_cleanse(b->data, (size_t)b->len);
    }
    OPENSSL_free(b->data);
}

static const char *family_name(enum jwt_family family)
{
    if (family == JWT_ECDSA) {
        return "ECDSA";
    }
    return family == JWT_EDDSA ? "Ed25519" : "RSA";
}

static int family_id(enum jwt_family family)
{
    if (family == JWT_ECDSA) {
        return EVP_PKEY_EC;
    }
    return family == JWT_EDDSA ? EVP_PKEY_ED25519 : EVP_PKEY_RSA;
}

/* Go supports only the four NIST curves. */
static bool is_known_curve(const EVP_PKEY *key)
{
    static const char *const NAMES[] = {"secp224r1", "prime256v1", "secp384r1", "secp521r1"};
    char name[32] = "";
    size_t len = 0;
    if (EVP_PKEY_get_group_name(key, name, sizeof(name), &len) != 1) {
        return false;
    }
    for (size_t i = 0; i < sizeof(NAMES) / sizeof(NAMES[0]); i++) {
        if (strcmp(name, NAMES[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Moves `key` to `*out` if it belongs to `family`. Otherwise frees it and appends to `error`. */
static int validate_key(enum jwt_family family, const char *key_kind, EVP_PKEY *key,
                        struct buf *error, EVP_PKEY **out)
{
    if (EVP_PKEY_get_base_id(key) != family_id(family)) {
        buf_printf(error, "key is not a valid %s %s key", family_name(family), key_kind);
    } else if (family == JWT_ECDSA && !is_known_curve(key)) {
        buf_append_cstr(error, "x509: unsupported elliptic curve");
    } else {
        *out = key;
        return 0;
    }
    EVP_PKEY_free(key);
    return ERR_INVALID;
}

/* ---- private keys ---- */

static EVP_PKEY *from_pkcs8(const struct block *b)
{
    const unsigned char *at = b->data;
    PKCS8_PRIV_KEY_INFO *info = d2i_PKCS8_PRIV_KEY_INFO(NULL, &at, b->len);
    EVP_PKEY *key = info == NULL ? NULL : EVP_PKCS82PKEY(info);
    PKCS8_PRIV_KEY_INFO_free(info);
    return key;
}

/* PKCS #1 for RSA, SEC 1 for ECDSA. */
static EVP_PKEY *from_traditional_format(int id, const struct block *b)
{
    const unsigned char *at = b->data;
    return d2i_PrivateKey(id, NULL, &at, b->len);
}

static int parse_private(enum jwt_family family, const struct block *b, struct buf *error,
                         EVP_PKEY **out)
{
    EVP_PKEY *key = from_pkcs8(b);
    if (key != NULL) {
        return validate_key(family, "private", key, error, out);
    }
    EVP_PKEY *rsa = from_traditional_format(EVP_PKEY_RSA, b);
    EVP_PKEY *ec = rsa == NULL ? from_traditional_format(EVP_PKEY_EC, b) : NULL;
    if (rsa != NULL && family_id(family) == EVP_PKEY_RSA) {
        return validate_key(family, "private", rsa, error, out);
    }
    if (ec != NULL && family == JWT_ECDSA) {
        return validate_key(family, "private", ec, error, out);
    }
    buf_append_cstr(error, "x509: failed to parse private key");
    if (rsa != NULL || ec != NULL) {
        buf_printf(error, " (use %s instead for this key format)",
                   rsa != NULL ? "ParsePKCS1PrivateKey" : "ParseECPrivateKey");
    }
    EVP_PKEY_free(rsa);
    EVP_PKEY_free(ec);
    return ERR_INVALID;
}

int jwt_parse_private_key(enum jwt_family family, struct slice pem, struct buf *error,
                          EVP_PKEY **out)
{
    struct block b;
    int err = ERR_INVALID;
    if (block_read(pem, &b)) {
        err = parse_private(family, &b, error, out);
    } else {
        buf_append_cstr(error, "invalid key: Key must be a PEM encoded PKCS1 or PKCS8 key");
    }
    block_free(&b);
    ERR_clear_error();
    return err;
}

/* ---- public keys ---- */

static EVP_PKEY *from_certificate(const struct block *b)
{
    const unsigned char *at = b->data;
    X509 *cert = d2i_X509(NULL, &at, b->len);
    EVP_PKEY *key = cert == NULL ? NULL : X509_get_pubkey(cert);
    X509_free(cert);
    return key;
}

static EVP_PKEY *parse_public(enum jwt_family family, const struct block *b)
{
    const unsigned char *at = b->data;
    EVP_PKEY *key = d2i_PUBKEY(NULL, &at, b->len);
    if (key == NULL && family != JWT_EDDSA) {
        key = from_certificate(b);
    }
    if (key == NULL && family_id(family) == EVP_PKEY_RSA) {
        at = b->data;
        key = d2i_PublicKey(EVP_PKEY_RSA, NULL, &at, b->len);
    }
    return key;
}

int jwt_parse_public_key(enum jwt_family family, struct slice pem, struct buf *error,
                         EVP_PKEY **out)
{
    struct block b;
    int err = ERR_INVALID;
    if (!block_read(pem, &b)) {
        buf_append_cstr(error, "invalid key: Key must be a PEM encoded PKCS1 or PKCS8 key");
    } else {
        EVP_PKEY *key = parse_public(family, &b);
        if (key == NULL) {
            buf_append_cstr(error, "x509: failed to parse public key");
        } else {
            err = validate_key(family, "public", key, error, out);
        }
    }
    block_free(&b);
    ERR_clear_error();
    return err;
}
