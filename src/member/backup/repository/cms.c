/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/repository/cms.h"

#include <openssl/cms.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/limits.h"
#include "base/log.h"
#include "tls/der.h"

enum {
    NONCE_BYTES = 12,
    TAG_BYTES = 16,
    CHECKSUM_BYTES = CMS_CHECKSUM_BYTES, /* a SHA-256 in DER */
    MODE_OTHERS = 077,
    SSL_TEXT_BYTES = 256,
};

struct cms_recipients {
    X509 *certs[CMS_READERS_MAX];
    size_t count;
};

struct cms_key {
    EVP_PKEY *key;
    char *file;
};

/* ---- helpers ---- */

/* Returns OpenSSL's reason for the last failure and clears its error queue. */
static const char *ssl_error_text(void)
{
    unsigned long code = ERR_peek_last_error();
    const char *text = code == 0 ? NULL : ERR_reason_error_string(code);
    ERR_clear_error();
    return text == NULL ? "unknown OpenSSL error" : text;
}

static BIO *bio_over(struct slice bytes)
{
    ensure(bytes.len <= INT32_MAX);
    BIO *b = BIO_new_mem_buf(bytes.len == 0 ? "" : (const void *)bytes.data, (int)bytes.len);
    ensure(b != NULL);
    return b;
}

static BIO *bio_empty(void)
{
    BIO *b = BIO_new(BIO_s_mem());
    ensure(b != NULL);
    return b;
}

static void checksum_compute(struct slice data, uint8_t out[CHECKSUM_BYTES])
{
    struct sha256 *s = sha256_create();
    sha256_update(s, data.data, data.len);
    out[0] = DER_OCTETS;
    out[1] = SHA256_BYTES;
    sha256_finish(s, out + 2);
}

/* Appends the checksum after the CMS structure, where `openssl cms` ignores it. */
static bool checksum_append(BIO *out)
{
    uint8_t sum[CHECKSUM_BYTES];
    char *data;
    long len = BIO_get_mem_data(out, &data);
    checksum_compute(slice_make(data, (size_t)len), sum);
    return BIO_write(out, sum, CHECKSUM_BYTES) == CHECKSUM_BYTES;
}

/* Removes the trailing checksum from *object. Returns false if it does not match. */
static bool checksum_strip(struct slice *object)
{
    uint8_t sum[CHECKSUM_BYTES];
    if (object->len <= CHECKSUM_BYTES) {
        return false;
    }
    object->len -= CHECKSUM_BYTES;
    checksum_compute(*object, sum);
    return memcmp(object->data + object->len, sum, CHECKSUM_BYTES) == 0;
}

static void object_replace(struct rcbuf **object, BIO *from)
{
    char *data;
    long len = BIO_get_mem_data(from, &data);
    ensure(len >= 0);
    struct rcbuf *now = rcbuf_from(slice_make(data, (size_t)len));
    rcbuf_unref(*object);
    *object = now;
}

static int file_read(struct env_disk *disk, const char *file, struct buf *out, struct buf *error)
{
    int err = env_read_file(disk, file, CMS_FILE_BYTES_MAX, out);
    if (err == ERR_TOO_LARGE) {
        buf_printf(error, "%s is too large to be a certificate or key file", file);
    } else if (err != 0) {
        buf_printf(error, "cannot read %s: ", file);
        env_disk_error(disk, error);
    }
    return err;
}

/* ---- certificates ---- */

void cms_recipients_free(struct cms_recipients *r)
{
    if (r != NULL) {
        for (size_t i = 0; i < r->count; i++) {
            X509_free(r->certs[i]);
        }
        mem_free(r);
    }
}

uint64_t cms_recipients_id(const struct cms_recipients *r)
{
    uint64_t id = 0;
    for (size_t i = 0; r != NULL && i < r->count; i++) {
        const ASN1_BIT_STRING *key = X509_get0_pubkey_bitstr(r->certs[i]);
        id += fnv1a64(ASN1_STRING_get0_data(key), (size_t)ASN1_STRING_length(key));
    }
    return id | 1;
}

static int certs_add(struct cms_recipients *r, const char *file, struct slice pem,
                     struct buf *error)
{
    size_t before = r->count;
    BIO *in = bio_over(pem);
    X509 *cert = NULL;
    while (r->count < CMS_READERS_MAX && (cert = PEM_read_bio_X509(in, NULL, NULL, NULL)) != NULL) {
        r->certs[r->count++] = cert;
    }
    BIO_free(in);
    ERR_clear_error(); /* the loop ends with a "no start line" error */
    if (r->count == CMS_READERS_MAX) {
        buf_printf(error, "%s contains more than %d certificates", file, CMS_READERS_MAX - 1);
        return ERR_LIMIT;
    }
    if (r->count == before) {
        buf_printf(error, "%s contains no PEM certificate", file);
        return ERR_INVALID;
    }
    return 0;
}

static int file_add(struct cms_recipients *r, struct env_disk *disk, const char *file,
                    struct buf *error)
{
    struct buf pem = BUF_INIT;
    int err = file_read(disk, file, &pem, error);
    if (err == 0) {
        err = certs_add(r, file, buf_slice(&pem), error);
    }
    if (err == 0 && memmem(pem.data, pem.len, "PRIVATE KEY-----", 16) != NULL) {
        log_warn(
            "the backup certificate file also contains a private key; an attacker on this machine "
            "could decrypt all backups. Remove the key from the file and store it elsewhere",
            LOG_STR("file", file));
    }
    if (pem.len > 0) {
        OPENSSL_cleanse(pem.data, pem.len);
    }
    buf_deinit(&pem);
    return err;
}

/* Returns true if objects that are encrypted to `cert` can be read again. */
static bool is_usable(X509 *cert)
{
    /* OpenSSL encrypts to a PKCS #3 Diffie-Hellman key, but cannot decrypt with one. */
    const EVP_PKEY *key = X509_get0_pubkey(cert);
    if (key == NULL || EVP_PKEY_is_a(key, "DH") == 1) {
        return false;
    }
    const struct cms_recipients one = {.certs = {cert}, .count = 1};
    struct rcbuf *object = rcbuf_from(SLICE_LIT("x"));
    struct slice seal;
    bool is_readable =
        cms_encrypt(&one, &object) == 0 && cms_seal_find(rcbuf_slice(object), &seal) == 0;
    rcbuf_unref(object);
    return is_readable;
}

/* Reports an unusable certificate at startup instead of at the first upload or restore. */
static int recipients_check(const struct cms_recipients *r, struct buf *error)
{
    for (size_t i = 0; i < r->count; i++) {
        if (!is_usable(r->certs[i])) {
            char name[SSL_TEXT_BYTES];
            (void)X509_NAME_oneline(X509_get_subject_name(r->certs[i]), name, sizeof(name));
            buf_printf(
                error,
                "cannot encrypt to the certificate of %s: use a certificate with an RSA or EC key",
                name);
            return ERR_INVALID;
        }
    }
    return 0;
}

int cms_recipients_load(struct env_disk *disk, const char *files, struct cms_recipients **out,
                        struct buf *error)
{
    struct cms_recipients *r = mem_zalloc(sizeof(*r));
    int err = 0;
    for (const char *at = files; err == 0 && at != NULL;) {
        const char *end = strchr(at, ',');
        char *file = end == NULL ? mem_strdup(at) : mem_strndup(at, (size_t)(end - at));
        err = file_add(r, disk, file, error);
        mem_free(file);
        at = end == NULL ? NULL : end + 1;
    }
    if (err == 0) {
        err = recipients_check(r, error);
    }
    if (err != 0) {
        cms_recipients_free(r);
        return err;
    }
    *out = r;
    return 0;
}

/* ---- encryption ---- */

static bool recipient_add(CMS_ContentInfo *cms, X509 *cert)
{
    CMS_RecipientInfo *info = CMS_add1_recipient_cert(cms, cert, CMS_KEY_PARAM);
    if (info == NULL) {
        return false;
    }
    EVP_PKEY_CTX *ctx = CMS_RecipientInfo_get0_pkey_ctx(info);
    bool is_rsa = EVP_PKEY_is_a(X509_get0_pubkey(cert), "RSA") == 1;
    /* Use OAEP. With PKCS #1 v1.5 padding, a wrong key cannot be distinguished from corruption. */
    return !is_rsa ||
           (ctx != NULL && EVP_PKEY_CTX_set_rsa_padding(ctx, RSA_PKCS1_OAEP_PADDING) > 0);
}

int cms_encrypt(const struct cms_recipients *r, struct rcbuf **object)
{
    if (r == NULL) {
        return 0;
    }
    const unsigned flags = CMS_BINARY | CMS_PARTIAL;
    BIO *in = bio_over(rcbuf_slice(*object));
    BIO *out = bio_empty();
    CMS_ContentInfo *cms = CMS_encrypt(NULL, NULL, EVP_aes_256_gcm(), flags);
    bool is_ok = cms != NULL;
    for (size_t i = 0; is_ok && i < r->count; i++) {
        is_ok = recipient_add(cms, r->certs[i]);
    }
    is_ok = is_ok && CMS_final(cms, in, NULL, flags) == 1 && i2d_CMS_bio(out, cms) == 1 &&
            checksum_append(out);
    if (is_ok) {
        object_replace(object, out);
    } else {
        log_error("cannot encrypt a backup object", LOG_STR("error", ssl_error_text()));
    }
    CMS_ContentInfo_free(cms);
    BIO_free(in);
    BIO_free(out);
    return is_ok ? 0 : ERR_IO;
}

/* ---- the private key ---- */

void cms_key_free(struct cms_key *k)
{
    if (k != NULL) {
        EVP_PKEY_free(k->key);
        mem_free(k->file);
        mem_free(k);
    }
}

static int no_passphrase(char *out, int size, int is_writing, void *needs_passphrase)
{
    (void)out;
    (void)size;
    (void)is_writing;
    *(bool *)needs_passphrase = true;
    return -1;
}

static EVP_PKEY *key_parse(const char *file, struct slice pem, struct buf *error)
{
    bool needs_passphrase = false;
    BIO *in = bio_over(pem);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(in, NULL, no_passphrase, &needs_passphrase);
    BIO_free(in);
    ERR_clear_error();
    if (key == NULL && needs_passphrase) {
        buf_printf(error,
                   "%s is protected by a passphrase, which is not supported. Create an unprotected "
                   "copy with `openssl pkey -in %s -out plain.pem`",
                   file, file);
    } else if (key == NULL) {
        buf_printf(error, "%s contains no PEM private key%s", file,
                   pem.len > 0 && memmem(pem.data, pem.len, "CERTIFICATE-----", 16) != NULL
                       ? ": it is a certificate. Use the private key that belongs to it"
                       : "");
    }
    return key;
}

int cms_key_parse(const char *name, struct slice pem, struct cms_key **out, struct buf *error)
{
    EVP_PKEY *key = key_parse(name, pem, error);
    if (key == NULL) {
        return ERR_INVALID;
    }
    struct cms_key *k = mem_zalloc(sizeof(*k));
    k->key = key;
    k->file = mem_strdup(name);
    *out = k;
    return 0;
}

int cms_key_load(struct env_disk *disk, const char *file, struct cms_key **out, struct buf *error)
{
    struct buf pem = BUF_INIT;
    struct env_stat st;
    int err = file_read(disk, file, &pem, error);
    if (err == 0) {
        err = cms_key_parse(file, buf_slice(&pem), out, error);
    }
    buf_wipe(&pem);
    if (err == 0 && disk->ops->stat(disk, file, &st) == 0 && (st.mode & MODE_OTHERS) != 0) {
        log_warn("other local users can read the backup decryption key; run chmod 600 on it",
                 LOG_STR("file", file));
    }
    return err;
}

/* ---- parsing ---- */

enum {
    KEY_AGREEMENT_RECIPIENT = DER_CONTEXT | DER_CONSTRUCTED | 1,
    OTHER_RECIPIENT = DER_CONTEXT | DER_CONSTRUCTED | 4,
    ORIGINATOR = DER_CONTEXT | DER_CONSTRUCTED | 0,
    OAEP_HASH = DER_CONTEXT | DER_CONSTRUCTED | 0,
    OAEP_MASK = DER_CONTEXT | DER_CONSTRUCTED | 1,
};

/* 2.25.N, where N is a random UUID (ITU-T X.667), with its DER tag and length. */
static const uint8_t SEAL_OID[] = {DER_OID, 20,   0x69, 0x83, 0x8d, 0xa1, 0xf8, 0xb7,
                                   0xcb,    0xb3, 0xba, 0xba, 0xa5, 0x9d, 0xa4, 0x89,
                                   0xfc,    0xbb, 0x85, 0x97, 0xe2, 0x14};

/* AlgorithmIdentifier { aes256-GCM, GCMParameters { nonce, length of the tag } } */
static bool is_our_cipher(struct slice algorithm)
{
    static const uint8_t AES_256_GCM[] = {0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x01, 0x2e};
    struct slice oid;
    struct slice params;
    struct slice nonce;
    int64_t tag_bytes;
    return der_oid(&algorithm, &oid) &&
           slice_equal(oid, slice_make(AES_256_GCM, sizeof(AES_256_GCM))) &&
           der_read(&algorithm, DER_SEQUENCE, &params) && algorithm.len == 0 &&
           der_read(&params, DER_OCTETS, &nonce) && nonce.len == NONCE_BYTES &&
           der_number(&params, &tag_bytes) && tag_bytes == TAG_BYTES && params.len == 0;
}

/* KeyTransRecipientInfo { version, issuer and serial, { rsaesOaep, parameters }, key }
 * The hash functions depend on OpenSSL's defaults. We never write a label. */
static bool is_our_key_transport(struct slice recipient)
{
    static const uint8_t OAEP[] = {0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x07};
    struct slice algorithm;
    struct slice oid;
    struct slice params;
    struct slice skipped;
    int64_t version;
    if (!der_number(&recipient, &version) || !der_read(&recipient, DER_SEQUENCE, &skipped) ||
        !der_read(&recipient, DER_SEQUENCE, &algorithm) || !der_oid(&algorithm, &oid) ||
        !slice_equal(oid, slice_make(OAEP, sizeof(OAEP))) ||
        !der_read(&algorithm, DER_SEQUENCE, &params)) {
        return false;
    }
    while (der_read(&params, OAEP_HASH, &skipped) || der_read(&params, OAEP_MASK, &skipped)) {
    }
    return params.len == 0;
}

/* KeyAgreeRecipientInfo { version, originator, { key derivation, { aes256-wrap } }, keys } */
static bool is_our_key_agreement(struct slice recipient)
{
    static const uint8_t AES_256_WRAP[] = {0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x01, 0x2d};
    struct slice originator;
    struct slice algorithm;
    struct slice oid;
    struct slice wrap;
    int64_t version;
    return der_number(&recipient, &version) && der_read(&recipient, ORIGINATOR, &originator) &&
           der_read(&recipient, DER_SEQUENCE, &algorithm) && der_oid(&algorithm, &oid) &&
           der_read(&algorithm, DER_SEQUENCE, &wrap) && der_oid(&wrap, &oid) &&
           slice_equal(oid, slice_make(AES_256_WRAP, sizeof(AES_256_WRAP))) && wrap.len == 0;
}

/* Checks the recipients, and points *out_seal at the seal, or at nothing. DER sorts a set by tag,
 * so the kinds have this order. */
static bool recipients_parse(struct slice recipients, struct slice *out_seal)
{
    const struct slice oid = slice_make(SEAL_OID, sizeof(SEAL_OID));
    struct slice one;
    while (der_read(&recipients, DER_SEQUENCE, &one)) {
        if (!is_our_key_transport(one)) {
            return false;
        }
    }
    while (der_read(&recipients, KEY_AGREEMENT_RECIPIENT, &one)) {
        if (!is_our_key_agreement(one)) {
            return false;
        }
    }
    *out_seal = SLICE_NULL;
    if (recipients.len == 0) {
        return true;
    }
    if (!der_read(&recipients, OTHER_RECIPIENT, &one) || !slice_has_prefix(one, oid)) {
        return false;
    }
    one = slice_skip(one, oid.len);
    return der_read(&one, DER_OCTETS, out_seal) && recipients.len == 0;
}

/* The parts of an encrypted object around its recipients. */
struct envelope {
    struct slice type;    /* the encoded content type */
    struct slice version; /* encoded */
    struct slice recipients;
    struct slice seal; /* inside the last recipient; empty if there is none */
    struct slice rest; /* the encoded content and tag */
};

/* ContentInfo { authEnvelopedData, [0] { version, recipients, content, tag } } */
static bool envelope_parse(struct slice object, struct envelope *out)
{
    static const uint8_t AUTH_ENVELOPED[] = {0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d,
                                             0x01, 0x09, 0x10, 0x01, 0x17};
    struct slice all;
    struct slice oid;
    struct slice wrapped;
    struct slice data;
    struct slice content;
    struct slice algorithm;
    struct slice tag;
    int64_t version;
    if (!der_read(&object, DER_SEQUENCE, &all) || object.len != 0) {
        return false;
    }
    out->type = all;
    if (!der_oid(&all, &oid) ||
        !slice_equal(oid, slice_make(AUTH_ENVELOPED, sizeof(AUTH_ENVELOPED)))) {
        return false;
    }
    out->type.len -= all.len;
    if (!der_read(&all, DER_CONTEXT | DER_CONSTRUCTED, &wrapped) || all.len != 0 ||
        !der_read(&wrapped, DER_SEQUENCE, &data) || wrapped.len != 0) {
        return false;
    }
    out->version = data;
    if (!der_number(&data, &version)) {
        return false;
    }
    out->version.len -= data.len;
    if (!der_read(&data, DER_SET, &out->recipients) ||
        !recipients_parse(out->recipients, &out->seal)) {
        return false;
    }
    out->rest = data;
    return der_read(&data, DER_SEQUENCE, &content) && der_oid(&content, &oid) &&
           der_read(&content, DER_SEQUENCE, &algorithm) && is_our_cipher(algorithm) &&
           der_read(&data, DER_OCTETS, &tag) && tag.len == TAG_BYTES && data.len == 0;
}

bool cms_is_encrypted(struct slice object)
{
    return object.len > 0 && object.data[0] == DER_SEQUENCE;
}

/* ---- the seal ---- */

/* Puts a DER header before `front`, whose element continues for `more` bytes after it. */
static void der_wrap(struct buf *front, uint8_t tag, size_t more)
{
    struct buf out = BUF_INIT;
    size_t len = front->len + more;
    unsigned count = 0;
    for (size_t rest = len; len >= 0x80 && rest > 0; rest >>= 8) {
        count++;
    }
    buf_append_byte(&out, tag);
    buf_append_byte(&out, (uint8_t)(count == 0 ? len : 0x80 | count));
    while (count > 0) {
        buf_append_byte(&out, (uint8_t)(len >> 8 * --count));
    }
    buf_append_slice(&out, buf_slice(front));
    buf_deinit(front);
    *front = out;
}

static void prepend(struct buf *front, struct slice bytes)
{
    struct buf out = BUF_INIT;
    buf_append_slice(&out, bytes);
    buf_append_slice(&out, buf_slice(front));
    buf_deinit(front);
    *front = out;
}

size_t cms_seal_insert(struct rcbuf **object, struct slice seal)
{
    struct buf front = BUF_INIT;
    struct envelope envelope;
    ensure((*object)->len > CHECKSUM_BYTES);
    bool is_parsed =
        envelope_parse(slice_make((*object)->data, (*object)->len - CHECKSUM_BYTES), &envelope);
    ensure(is_parsed);
    buf_append_slice(&front, seal);
    der_wrap(&front, DER_OCTETS, 0);
    prepend(&front, slice_make(SEAL_OID, sizeof(SEAL_OID)));
    der_wrap(&front, OTHER_RECIPIENT, 0);
    prepend(&front, envelope.recipients);
    der_wrap(&front, DER_SET, 0);
    prepend(&front, envelope.version);
    der_wrap(&front, DER_SEQUENCE, envelope.rest.len);
    der_wrap(&front, DER_CONTEXT | DER_CONSTRUCTED, envelope.rest.len);
    prepend(&front, envelope.type);
    der_wrap(&front, DER_SEQUENCE, envelope.rest.len);
    size_t end = front.len;
    struct rcbuf *sealed = rcbuf_create(end + envelope.rest.len + CHECKSUM_BYTES);
    memcpy(sealed->data, front.data, end);
    memcpy(sealed->data + end, envelope.rest.data, envelope.rest.len);
    sealed->len = end + envelope.rest.len + CHECKSUM_BYTES;
    buf_deinit(&front);
    rcbuf_unref(*object);
    *object = sealed;
    return end;
}

void cms_checksum_update(struct rcbuf *object)
{
    size_t len = object->len - CHECKSUM_BYTES;
    checksum_compute(slice_make(object->data, len), object->data + len);
}

int cms_seal_find(struct slice object, struct slice *out_seal)
{
    struct envelope envelope;
    if (!checksum_strip(&object) || !envelope_parse(object, &envelope)) {
        return ERR_CORRUPT;
    }
    *out_seal = envelope.seal;
    return 0;
}

/* ---- decryption ---- */

static int decrypt_with_key(const struct cms_key *k, CMS_ContentInfo *cms, struct rcbuf **object,
                            struct buf *error)
{
    /* CMS_DEBUG_DECRYPT makes OpenSSL report a wrong key. It hides that by default to prevent
     * padding oracle attacks, but no attacker can query this code. */
    (void)CMS_decrypt(cms, NULL, NULL, NULL, NULL, CMS_DEBUG_DECRYPT);
    if (CMS_decrypt_set1_pkey(cms, k->key, NULL) != 1) {
        buf_printf(error, "it is encrypted to a different key than the one in %s", k->file);
        return ERR_ACCESS;
    }
    BIO *out = bio_empty();
    bool is_ok = CMS_decrypt(cms, NULL, NULL, NULL, out, CMS_BINARY) == 1;
    if (is_ok) {
        object_replace(object, out);
    } else {
        buf_append_cstr(error, "it is corrupt: the encrypted data was modified");
    }
    BIO_free(out);
    return is_ok ? 0 : ERR_CORRUPT;
}

int cms_decrypt(const struct cms_key *k, struct rcbuf **object, struct buf *error)
{
    struct slice in = rcbuf_slice(*object);
    struct envelope envelope;
    if (!cms_is_encrypted(in)) {
        return 0;
    }
    if (in.len > LIMIT_OBJECT_BYTES || !checksum_strip(&in)) {
        buf_append_cstr(error, "it is corrupt: its content differs from what was written");
        return ERR_CORRUPT;
    }
    if (!envelope_parse(in, &envelope)) {
        buf_append_cstr(error, "it is corrupt: its format is not recognized");
        return ERR_CORRUPT;
    }
    if (k == NULL) {
        buf_append_cstr(error, "it is encrypted");
        return ERR_ACCESS;
    }
    const unsigned char *at = in.data;
    CMS_ContentInfo *cms = d2i_CMS_ContentInfo(NULL, &at, (long)in.len);
    int err = ERR_CORRUPT;
    if (cms == NULL) {
        buf_append_cstr(error, "it is corrupt: the encryption envelope is malformed");
    } else {
        err = decrypt_with_key(k, cms, object, error);
    }
    CMS_ContentInfo_free(cms);
    ERR_clear_error();
    return err;
}
