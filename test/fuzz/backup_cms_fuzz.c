/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the decryption of a backup object (CMS envelope), which anyone with write access to the
 * repository can forge.
 *
 * An input that starts with 0xff is a list of edits (16-bit position, byte) to a valid object. A
 * correct checksum is appended, because otherwise no input would reach the parser. The object
 * has an RSA and an EC recipient, and the input's length chooses the key.
 */
#include <openssl/pem.h>

#include "backup/repository/cms.h"
#include "base/err.h"
#include "base/hash.h"
#include "certs.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { CHANGE_BYTES = 3, CHECKSUM_BYTES = 2 + SHA256_BYTES };

static struct cms_key *keys[2];
static struct rcbuf *good;

static void set_up(void)
{
    struct certs_env env;
    struct cert ec, rsa;
    struct cms_recipients *recipients;
    struct buf error = BUF_INIT;
    certs_env_make(&env);
    cert_make(&ec, &(struct certs_spec){.cn = "ec"}, NULL);
    cert_make(&rsa, &(struct certs_spec){.cn = "rsa", .is_rsa = true}, NULL);
    certs_env_put(&env, "ec", &ec, NULL);
    certs_env_put(&env, "rsa", &rsa, NULL);
    good = rcbuf_from(SLICE_LIT("what was written"));
    ensure(cms_recipients_load(&env.fs->disk, "ec.crt,rsa.crt", &recipients, &error) == 0);
    ensure(cms_key_load(&env.fs->disk, "ec.key", &keys[0], &error) == 0);
    ensure(cms_key_load(&env.fs->disk, "rsa.key", &keys[1], &error) == 0);
    ensure(cms_encrypt(recipients, &good) == 0);
    cms_recipients_free(recipients);
    cert_free(&ec);
    cert_free(&rsa);
    certs_env_free(&env);
}

static struct rcbuf *with_checksum(struct slice in)
{
    struct buf all = BUF_INIT;
    uint8_t checksum[CHECKSUM_BYTES] = {0x04, SHA256_BYTES};
    struct sha256 *s = sha256_create();
    sha256_update(s, in.data, in.len);
    sha256_finish(s, checksum + 2);
    buf_append_slice(&all, in);
    buf_append_slice(&all, slice_make(checksum, sizeof(checksum)));
    struct rcbuf *out = rcbuf_from(buf_slice(&all));
    buf_deinit(&all);
    return out;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf error = BUF_INIT;
    if (good == NULL) {
        set_up();
    }
    bool is_change = size > 0 && data[0] == 0xff;
    struct rcbuf *bare = rcbuf_from(is_change ? rcbuf_slice(good) : slice_make(data, size));
    bare->len -= is_change ? CHECKSUM_BYTES : 0;
    for (size_t i = 1; is_change && i + CHANGE_BYTES <= size; i += CHANGE_BYTES) {
        bare->data[(data[i] | (size_t)data[i + 1] << 8) % bare->len] = data[i + 2];
    }
    struct rcbuf *object = with_checksum(rcbuf_slice(bare));
    rcbuf_unref(bare);
    int err = cms_decrypt(keys[size % ARRAY_LEN(keys)], &object, &error);
    ensure((err == 0) == (error.len == 0));
    rcbuf_unref(object);
    buf_deinit(&error);
    return 0;
}
