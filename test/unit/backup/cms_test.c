/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of backup encryption (CMS) with RSA and EC keys: recipients, tamper detection and the error
 * messages for invalid key files.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <openssl/cms.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>

#include "backup/repository/cms.h"
#include "base/err.h"
#include "base/hash.h"
#include "certs.h"

enum { CONTENT_BYTES = 100000, CHECKSUM_BYTES = 2 + SHA256_BYTES };

struct fixture {
    struct certs_env env;
    struct cert rsa, rsa2, ec, other_rsa, other_ec;
};

static void fixture_init(struct fixture *b)
{
    const struct certs_spec rsa = {.cn = "safe", .is_rsa = true};
    const struct certs_spec ec = {.cn = "office"};
    certs_env_make(&b->env);
    cert_make(&b->rsa, &rsa, NULL);
    cert_make(&b->rsa2, &rsa, NULL);
    cert_make(&b->ec, &ec, NULL);
    cert_make(&b->other_rsa, &rsa, NULL);
    cert_make(&b->other_ec, &ec, NULL);
    certs_env_put(&b->env, "rsa", &b->rsa, NULL);
    certs_env_put(&b->env, "both", &b->rsa2, &b->ec);
    certs_env_put(&b->env, "ec", &b->ec, NULL);
    certs_env_put(&b->env, "other_rsa", &b->other_rsa, NULL);
    certs_env_put(&b->env, "other_ec", &b->other_ec, NULL);
}

static void fixture_deinit(struct fixture *b)
{
    struct cert *all[] = {&b->rsa, &b->rsa2, &b->ec, &b->other_rsa, &b->other_ec};
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        cert_free(all[i]);
    }
    certs_env_free(&b->env);
}

static struct env_disk *disk_of(struct fixture *b)
{
    return &b->env.fs->disk;
}

static struct cms_recipients *readers(struct fixture *b, const char *files)
{
    struct cms_recipients *r;
    struct buf error = BUF_INIT;
    int err = cms_recipients_load(disk_of(b), files, &r, &error);
    if (err != 0) {
        fail_msg("%s: %s", files, buf_cstr(&error));
    }
    buf_deinit(&error);
    return r;
}

/* Decrypts a copy of `object` with the key in `file`. "" means no key. */
static int try_decrypt(struct fixture *b, const char *file, const struct rcbuf *object,
                       struct slice want)
{
    struct cms_key *key = NULL;
    struct buf error = BUF_INIT;
    struct rcbuf *copy = rcbuf_from(rcbuf_slice(object));
    if (file[0] != '\0') {
        assert_int_equal(cms_key_load(disk_of(b), file, &key, &error), 0);
    }
    int err = cms_decrypt(key, &copy, &error);
    assert_true((err == 0) == (error.len == 0));
    if (err == 0) {
        assert_true(slice_equal(rcbuf_slice(copy), want));
    }
    assert_true(ERR_peek_error() == 0);
    rcbuf_unref(copy);
    buf_deinit(&error);
    cms_key_free(key);
    return err;
}

/* An attacker with write access to the repository can recompute the trailing checksum. */
static void checksum_recompute(struct rcbuf *object)
{
    size_t len = object->len - CHECKSUM_BYTES;
    struct sha256 *s = sha256_create();
    sha256_update(s, object->data, len);
    object->data[len] = 0x04;
    object->data[len + 1] = SHA256_BYTES;
    sha256_finish(s, object->data + len + 2);
}

/* Encodes `cms` and appends a correct checksum. The caller owns the result. */
static struct rcbuf *object_from_cms(CMS_ContentInfo *cms)
{
    BIO *out = BIO_new(BIO_s_mem());
    assert_int_equal(i2d_CMS_bio(out, cms), 1);
    assert_int_equal(BIO_write(out, (char[CHECKSUM_BYTES]){0}, CHECKSUM_BYTES), CHECKSUM_BYTES);
    char *data;
    long len = BIO_get_mem_data(out, &data);
    struct rcbuf *object = rcbuf_from(slice_make(data, (size_t)len));
    checksum_recompute(object);
    BIO_free(out);
    return object;
}

static void only_recipients_can_decrypt(void **state)
{
    (void)state;
    struct fixture b;
    fixture_init(&b);
    struct cms_recipients *r = readers(&b, "rsa.crt,both.crt");
    uint8_t *content = mem_alloc(CONTENT_BYTES);
    for (size_t i = 0; i < CONTENT_BYTES; i++) {
        content[i] = (uint8_t)(i * 7);
    }
    const struct slice plain = slice_make(content, CONTENT_BYTES);
    struct rcbuf *object = rcbuf_from(plain);
    assert_int_equal(cms_encrypt(r, &object), 0);
    assert_true(memmem(object->data, object->len, content, 64) == NULL);
    const struct {
        const char *file;
        int want;
    } rows[] = {
        {"rsa.key", 0},
        {"both.key", 0},
        {"ec.key", 0},
        {"other_rsa.key", ERR_ACCESS},
        {"other_ec.key", ERR_ACCESS},
        {"", ERR_ACCESS},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        int got = try_decrypt(&b, rows[i].file, object, plain);
        if (got != rows[i].want) {
            fail_msg("%s: %s", rows[i].file, err_text(got));
        }
    }
    rcbuf_unref(object);
    cms_recipients_free(r);
    mem_free(content);
    fixture_deinit(&b);
}

static void plaintext_object_passes_through(void **state)
{
    (void)state;
    struct fixture b;
    fixture_init(&b);
    const struct slice plain = SLICE_LIT("\x50\x2a\x4d\x18 and more");
    struct rcbuf *object = rcbuf_from(plain);
    assert_int_equal(cms_encrypt(NULL, &object), 0);
    assert_int_equal(try_decrypt(&b, "", object, plain), 0);
    assert_int_equal(try_decrypt(&b, "rsa.key", object, plain), 0);
    rcbuf_unref(object);
    fixture_deinit(&b);
}

static void flipped_bit_is_rejected(void **state)
{
    (void)state;
    struct fixture b;
    fixture_init(&b);
    struct cms_recipients *r = readers(&b, "ec.crt");
    const struct slice plain = SLICE_LIT("the revisions of a day");
    struct rcbuf *object = rcbuf_from(plain);
    assert_int_equal(cms_encrypt(r, &object), 0);
    for (size_t i = 1; i < object->len; i++) {
        object->data[i] ^= 1;
        /* detected without a key */
        assert_int_equal(try_decrypt(&b, "", object, plain), ERR_CORRUPT);
        object->data[i] ^= 1;
    }
    assert_int_equal(try_decrypt(&b, "", object, plain), ERR_ACCESS);
    size_t rejected = 0;
    size_t end = object->len - CHECKSUM_BYTES;
    /* Skip the first byte, which marks the object as encrypted. */
    for (size_t i = 1; i < end; i++) {
        object->data[i] ^= 1;
        checksum_recompute(object);
        /* A change in an unused field may pass, but try_decrypt asserts that the plaintext is
         * intact. */
        rejected += try_decrypt(&b, "ec.key", object, plain) != 0 ? 1 : 0;
        object->data[i] ^= 1;
    }
    assert_true(rejected > plain.len + 16); /* at least the content and the tag */
    for (size_t i = end - plain.len - 18; i < end; i++) {
        object->data[i] ^= 0x10;
        checksum_recompute(object);
        assert_int_not_equal(try_decrypt(&b, "ec.key", object, plain), 0);
        object->data[i] ^= 0x10;
    }
    checksum_recompute(object);
    size_t len = object->len;
    for (object->len = 1; object->len < len; object->len++) {
        assert_int_equal(try_decrypt(&b, "ec.key", object, plain), ERR_CORRUPT);
    }
    rcbuf_unref(object);
    cms_recipients_free(r);
    fixture_deinit(&b);
}

/* Only AES-256-GCM is accepted. The default of `openssl cms -encrypt` is unauthenticated and would
 * hide tampering. */
static void unsupported_cipher_is_rejected(void **state)
{
    (void)state;
    struct fixture b;
    fixture_init(&b);
    STACK_OF(X509) *to = sk_X509_new_null();
    assert_true(sk_X509_push(to, b.rsa.x509) == 1);
    const EVP_CIPHER *ciphers[] = {EVP_aes_256_cbc(), EVP_aes_128_gcm()};
    for (size_t i = 0; i < ARRAY_LEN(ciphers); i++) {
        BIO *in = BIO_new_mem_buf("x", 1);
        CMS_ContentInfo *cms = CMS_encrypt(to, in, ciphers[i], CMS_BINARY);
        assert_non_null(cms);
        struct rcbuf *object = object_from_cms(cms);
        assert_int_equal(try_decrypt(&b, "rsa.key", object, SLICE_NULL), ERR_CORRUPT);
        rcbuf_unref(object);
        CMS_ContentInfo_free(cms);
        BIO_free(in);
    }
    sk_X509_free(to);
    fixture_deinit(&b);
}

/* The first case made OpenSSL write 8 bytes after the end of its buffer for the content key. */
static void unsupported_recipient_is_rejected(void **state)
{
    (void)state;
    const struct slice aes_wrap = SLICE_LIT("\x30\x0b\x06\x09\x60\x86\x48\x01\x65\x03\x04\x01\x2d");
    const struct slice oaep = SLICE_LIT("\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x07\x30\x00");
    const struct {
        const char *name, *key;
        struct slice pattern;
        size_t offset;
        uint8_t byte;
    } rows[] = {
        {"AES key wrap with padding", "ec.key", aes_wrap, 12, 0x08},
        {"no key wrap algorithm", "ec.key", aes_wrap, 0, 0x04},
        {"PKCS #1 v1.5 padding", "rsa.key", oaep, 10, 0x01},
        {"no OAEP parameters", "rsa.key", oaep, 11, 0x05},
    };
    struct fixture b;
    fixture_init(&b);
    struct cms_recipients *r = readers(&b, "rsa.crt,ec.crt");
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct slice seal;
        struct rcbuf *object = rcbuf_from(SLICE_LIT("x"));
        assert_int_equal(cms_encrypt(r, &object), 0);
        uint8_t *at = memmem(object->data, object->len, rows[i].pattern.data, rows[i].pattern.len);
        assert_non_null(at);
        at[rows[i].offset] = rows[i].byte;
        checksum_recompute(object);
        if (cms_seal_find(rcbuf_slice(object), &seal) != ERR_CORRUPT ||
            try_decrypt(&b, rows[i].key, object, SLICE_NULL) != ERR_CORRUPT) {
            fail_msg("%s", rows[i].name);
        }
        rcbuf_unref(object);
    }
    cms_recipients_free(r);
    fixture_deinit(&b);
}

/* Encrypts "x" to the RSA key with OAEP, and decrypts it. `label` may be NULL. */
static int decrypt_with_oaep_label(struct fixture *b, const char *label)
{
    const unsigned flags = CMS_BINARY | CMS_PARTIAL;
    BIO *in = BIO_new_mem_buf("x", 1);
    CMS_ContentInfo *cms = CMS_encrypt(NULL, NULL, EVP_aes_256_gcm(), flags);
    CMS_RecipientInfo *info = CMS_add1_recipient_cert(cms, b->rsa.x509, CMS_KEY_PARAM);
    EVP_PKEY_CTX *ctx = CMS_RecipientInfo_get0_pkey_ctx(info);
    assert_true(EVP_PKEY_CTX_set_rsa_padding(ctx, RSA_PKCS1_OAEP_PADDING) > 0);
    if (label != NULL) {
        int len = (int)strlen(label);
        assert_true(EVP_PKEY_CTX_set0_rsa_oaep_label(ctx, OPENSSL_strdup(label), len) > 0);
    }
    assert_int_equal(CMS_final(cms, in, NULL, flags), 1);
    struct rcbuf *object = object_from_cms(cms);
    int err = try_decrypt(b, "rsa.key", object, SLICE_LIT("x"));
    rcbuf_unref(object);
    CMS_ContentInfo_free(cms);
    BIO_free(in);
    return err;
}

static void oaep_label_is_rejected(void **state)
{
    (void)state;
    struct fixture b;
    fixture_init(&b);
    assert_int_equal(decrypt_with_oaep_label(&b, NULL), 0);
    assert_int_equal(decrypt_with_oaep_label(&b, "label"), ERR_CORRUPT);
    fixture_deinit(&b);
}

static void recipient_after_the_seal_is_rejected(void **state)
{
    (void)state;
    struct fixture b;
    fixture_init(&b);
    struct cms_recipients *r = readers(&b, "rsa.crt");
    struct rcbuf *object = rcbuf_from(SLICE_LIT("x"));
    assert_int_equal(cms_encrypt(r, &object), 0);
    (void)cms_seal_insert(&object, SLICE_LIT("first"));
    cms_checksum_update(object);
    assert_int_equal(try_decrypt(&b, "rsa.key", object, SLICE_LIT("x")), 0);
    (void)cms_seal_insert(&object, SLICE_LIT("second"));
    cms_checksum_update(object);
    assert_int_equal(try_decrypt(&b, "rsa.key", object, SLICE_LIT("x")), ERR_CORRUPT);
    rcbuf_unref(object);
    cms_recipients_free(r);
    fixture_deinit(&b);
}

static void put_encrypted_key(struct fixture *b)
{
    BIO *out = BIO_new(BIO_s_mem());
    char pass[] = "secret";
    char *data;
    assert_int_equal(
        PEM_write_bio_PKCS8PrivateKey(out, b->ec.key, EVP_aes_256_cbc(), pass, 6, NULL, NULL), 1);
    long len = BIO_get_mem_data(out, &data);
    memfs_put(b->env.fs, "locked.key", slice_make(data, (size_t)len));
    BIO_free(out);
}

static EVP_PKEY *dh_key_create(void)
{
    EVP_PKEY *key = NULL;
    EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new_from_name(NULL, "DH", NULL);
    assert_int_equal(EVP_PKEY_keygen_init(ctx), 1);
    assert_int_equal(EVP_PKEY_CTX_set_group_name(ctx, "ffdhe2048"), 1);
    assert_int_equal(EVP_PKEY_generate(ctx, &key), 1);
    EVP_PKEY_CTX_free(ctx);
    return key;
}

/* Writes a certificate for `key` to `file`, and frees the key. */
static void put_cert_with_key(struct fixture *b, const char *file, EVP_PKEY *key)
{
    X509 *cert = X509_dup(b->ec.x509);
    BIO *out = BIO_new(BIO_s_mem());
    char *data;
    assert_int_equal(X509_set_pubkey(cert, key), 1);
    assert_true(X509_sign(cert, b->ec.key, EVP_sha256()) > 0); /* signing encodes it again */
    assert_int_equal(PEM_write_bio_X509(out, cert), 1);
    long len = BIO_get_mem_data(out, &data);
    memfs_put(b->env.fs, file, slice_make(data, (size_t)len));
    BIO_free(out);
    X509_free(cert);
    EVP_PKEY_free(key);
}

static void invalid_key_files_have_clear_errors(void **state)
{
    (void)state;
    struct fixture b;
    fixture_init(&b);
    put_encrypted_key(&b);
    put_cert_with_key(&b, "signing.crt", EVP_PKEY_Q_keygen(NULL, NULL, "ED25519"));
    put_cert_with_key(&b, "dh.crt", dh_key_create());
    memfs_put(b.env.fs, "empty", SLICE_NULL);
    const struct {
        bool is_key;
        const char *file, *want;
    } rows[] = {
        {false, "missing.crt", "cannot read missing.crt"},
        {false, "rsa.crt,missing.crt", "cannot read missing.crt"},
        {false, "rsa.crt,", "cannot read "},
        {false, "rsa.key", "rsa.key contains no PEM certificate"},
        {false, "empty", "empty contains no PEM certificate"},
        {false, "signing.crt", "use a certificate with an RSA or EC key"},
        {false, "dh.crt", "use a certificate with an RSA or EC key"},
        {true, "missing.key", "cannot read missing.key"},
        {true, "rsa.crt", "it is a certificate. Use the private key"},
        {true, "locked.key", "is protected by a passphrase"},
        {true, "empty", "empty contains no PEM private key"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct cms_key *k;
        struct cms_recipients *r;
        struct buf error = BUF_INIT;
        int err = rows[i].is_key ? cms_key_load(disk_of(&b), rows[i].file, &k, &error)
                                 : cms_recipients_load(disk_of(&b), rows[i].file, &r, &error);
        if (err == 0 || strstr(buf_cstr(&error), rows[i].want) == NULL) {
            fail_msg("%s: %s", rows[i].file, buf_cstr(&error));
        }
        buf_deinit(&error);
    }
    fixture_deinit(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_recipients_can_decrypt),
        cmocka_unit_test(plaintext_object_passes_through),
        cmocka_unit_test(flipped_bit_is_rejected),
        cmocka_unit_test(unsupported_cipher_is_rejected),
        cmocka_unit_test(unsupported_recipient_is_rejected),
        cmocka_unit_test(oaep_label_is_rejected),
        cmocka_unit_test(recipient_after_the_seal_is_rejected),
        cmocka_unit_test(invalid_key_files_have_clear_errors),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
