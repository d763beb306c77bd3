/* SPDX-License-Identifier: Apache-2.0 */
#include "base/hash.h"

#include <openssl/evp.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/thread_role.h"

enum { SHA256_YIELD_BYTES = 16 << 10 }; /* about 0.1 ms on a CPU without SHA instructions */

#ifdef CAIRN_STATIC
#include "base/crc32c.h"

uint32_t crc32c(uint32_t crc, const void *data, size_t len)
{
    return ~crc32c_raw(~crc, data, len);
}
#else
#include <isa-l/crc.h>

/* crc32_iscsi takes an int length. */
enum { CRC_CHUNK = 1 << 30 };

uint32_t crc32c(uint32_t crc, const void *data, size_t len)
{
    /* ISA-L does not invert the CRC, and its prototype lacks const. */
    unsigned char *p = (unsigned char *)(uintptr_t)data;
    uint32_t c = ~crc;
    while (len > 0) {
        size_t n = len > CRC_CHUNK ? (size_t)CRC_CHUNK : len;
        c = crc32_iscsi(p, (int)n, c);
        p += n;
        len -= n;
    }
    return ~c;
}
#endif

uint64_t fnv1a64(const void *data, size_t len)
{
    return fnv1a64_update(FNV1A64_EMPTY, data, len);
}

uint64_t fnv1a64_update(uint64_t h, const void *data, size_t len)
{
    const uint8_t *p = data;
    for (size_t i = 0; i < len; i++) {
        h = (h ^ p[i]) * UINT64_C(0x100000001b3);
    }
    return h;
}

void sha1(const void *data, size_t len, uint8_t out[SHA1_BYTES])
{
    unsigned n = SHA1_BYTES;
    ensure(EVP_Digest(data, len, out, &n, EVP_sha1(), NULL) == 1 && n == SHA1_BYTES);
}

struct sha256 *sha256_create(void)
{
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    ensure(ctx != NULL && EVP_DigestInit_ex(ctx, EVP_sha256(), NULL) == 1);
    return (struct sha256 *)(void *)ctx;
}

void sha256_update(struct sha256 *s, const void *data, size_t len)
{
    const uint8_t *at = data;
    for (; len > SHA256_YIELD_BYTES; len -= SHA256_YIELD_BYTES, at += SHA256_YIELD_BYTES) {
        ensure(EVP_DigestUpdate((EVP_MD_CTX *)(void *)s, at, SHA256_YIELD_BYTES) == 1);
        thread_yield();
    }
    ensure(EVP_DigestUpdate((EVP_MD_CTX *)(void *)s, at, len) == 1);
}

void sha256_finish(struct sha256 *s, uint8_t out[SHA256_BYTES])
{
    unsigned n = SHA256_BYTES;
    ensure(EVP_DigestFinal_ex((EVP_MD_CTX *)(void *)s, out, &n) == 1 && n == SHA256_BYTES);
    EVP_MD_CTX_free((EVP_MD_CTX *)(void *)s);
}

struct gmac *gmac_create(void)
{
    static const uint8_t zeros[16];
    EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
    ensure(ctx != NULL && EVP_EncryptInit_ex(ctx, EVP_aes_128_gcm(), NULL, zeros, zeros) == 1);
    return (struct gmac *)(void *)ctx;
}

void gmac_update(struct gmac *g, const void *data, size_t len)
{
    int n;
    ensure(len <= INT32_MAX);
    ensure(len == 0 ||
           EVP_EncryptUpdate((EVP_CIPHER_CTX *)(void *)g, NULL, &n, data, (int)len) == 1);
}

uint64_t gmac_finish(struct gmac *g)
{
    EVP_CIPHER_CTX *ctx = (EVP_CIPHER_CTX *)(void *)g;
    uint8_t tag[16];
    int n;
    ensure(EVP_EncryptFinal_ex(ctx, tag, &n) == 1);
    ensure(EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_GCM_GET_TAG, sizeof(tag), tag) == 1);
    EVP_CIPHER_CTX_free(ctx);
    return load_le64(tag);
}
