/* SPDX-License-Identifier: Apache-2.0
 *
 * AWS Signature Version 4; see sigv4.h.
 */
#include "objstore/sigv4.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <time.h>

enum { DAY_CHARS = 8 };

void sha256_hex(const uint8_t hash[SHA256_BYTES], char out[SHA256_HEX_BYTES])
{
    for (size_t i = 0; i < SHA256_BYTES; i++) {
        out[2 * i] = "0123456789abcdef"[hash[i] >> 4];
        out[2 * i + 1] = "0123456789abcdef"[hash[i] & 15];
    }
    out[SHA256_HEX_BYTES - 1] = '\0';
}

void sha256_of(struct slice bytes, uint8_t out[SHA256_BYTES])
{
    struct sha256 *s = sha256_create();
    sha256_update(s, bytes.data, bytes.len);
    sha256_finish(s, out);
}

void sigv4_time(int64_t seconds, char out[SIGV4_TIME_BYTES])
{
    time_t t = (time_t)seconds;
    struct tm tm;
    ensure(gmtime_r(&t, &tm) != NULL);
    ensure(strftime(out, SIGV4_TIME_BYTES, "%Y%m%dT%H%M%SZ", &tm) == SIGV4_TIME_BYTES - 1);
}

void sigv4_query_add(struct buf *out, const char *name, struct slice value)
{
    buf_printf(out, "%s%s=", out->len == 0 ? "" : "&", name);
    for (size_t i = 0; i < value.len; i++) {
        uint8_t c = value.data[i];
        bool is_unreserved = (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') ||
                             (c >= 'a' && c <= 'z') || c == '-' || c == '_' || c == '.' || c == '~';
        if (is_unreserved) {
            buf_append_byte(out, c);
        } else {
            buf_printf(out, "%%%02X", c);
        }
    }
}

static void hmac(struct slice key, struct slice text, uint8_t out[SHA256_BYTES])
{
    unsigned len = SHA256_BYTES;
    ensure(HMAC(EVP_sha256(), key.data, (int)key.len, text.data, text.len, out, &len) != NULL);
}

static void signed_names(const struct sigv4_request *r, struct buf *out)
{
    for (size_t i = 0; i < r->count; i++) {
        buf_append_cstr(out, i == 0 ? "" : ";");
        buf_append_slice(out, r->headers[i].name);
    }
}

/* Hashes the canonical request, which the server reconstructs to verify the signature. */
static void canonical_request_hash(const struct sigv4_request *r, char out[SHA256_HEX_BYTES])
{
    struct buf text = BUF_INIT;
    uint8_t hash[SHA256_BYTES];
    buf_printf(&text, "%s\n%s\n%s\n", r->method, r->path, r->query);
    for (size_t i = 0; i < r->count; i++) {
        ensure(i == 0 || slice_compare(r->headers[i - 1].name, r->headers[i].name) < 0);
        buf_append_slice(&text, r->headers[i].name);
        buf_append_byte(&text, ':');
        buf_append_slice(&text, r->headers[i].value);
        buf_append_byte(&text, '\n');
    }
    buf_append_byte(&text, '\n');
    signed_names(r, &text);
    buf_printf(&text, "\n%s", r->body_hash);
    sha256_of(buf_slice(&text), hash);
    sha256_hex(hash, out);
    buf_deinit(&text);
}

/* Derives the signing key. Each HMAC narrows its scope: to the date, the region and the service. */
static void derive_signing_key(const struct sigv4_key *key, const char *time,
                               uint8_t out[SHA256_BYTES])
{
    struct buf secret = BUF_INIT;
    struct slice previous = slice_make(out, SHA256_BYTES);
    buf_printf(&secret, "AWS4%s", key->secret);
    hmac(buf_slice(&secret), slice_make(time, DAY_CHARS), out);
    hmac(previous, slice_cstr(key->region), out);
    hmac(previous, slice_cstr(key->service), out);
    hmac(previous, SLICE_LIT("aws4_request"), out);
    OPENSSL_cleanse(secret.data, secret.len);
    buf_deinit(&secret);
}

void sigv4_sign(const struct sigv4_key *key, const char *time, const struct sigv4_request *r,
                struct buf *out)
{
    struct buf scope = BUF_INIT, text = BUF_INIT;
    uint8_t signing_key[SHA256_BYTES], signature[SHA256_BYTES];
    char hex[SHA256_HEX_BYTES];
    buf_printf(&scope, "%.*s/%s/%s/aws4_request", DAY_CHARS, time, key->region, key->service);
    canonical_request_hash(r, hex);
    buf_printf(&text, "AWS4-HMAC-SHA256\n%s\n%s\n%s", time, buf_cstr(&scope), hex);
    derive_signing_key(key, time, signing_key);
    hmac(slice_make(signing_key, sizeof(signing_key)), buf_slice(&text), signature);
    sha256_hex(signature, hex);
    buf_printf(out, "AWS4-HMAC-SHA256 Credential=%s/%s,SignedHeaders=", key->access_key_id,
               buf_cstr(&scope));
    signed_names(r, out);
    buf_printf(out, ",Signature=%s", hex);
    buf_deinit(&scope);
    buf_deinit(&text);
}
