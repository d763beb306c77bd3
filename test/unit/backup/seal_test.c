/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of object seals, with and without encryption. A changed bit, a different name and a wrong
 * key are all rejected.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "backup/repository/cms.h"
#include "backup/repository/object_format.h"
#include "backup/repository/seal.h"
#include "base/err.h"
#include "certs.h"

#define DIRECTORY "0001-0000000000000007/log/"
#define NAME DIRECTORY "0000000000000000002-0000000000000000001-19700101T000001Z-00000000.zst"
#define OTHER DIRECTORY "0000000000000000002-0000000000000000001-19700101T000002Z-00000000.zst"

static const struct backup_trust no_key = {0};
static const struct backup_trust old_key = {.keys = {{1}}, .key_count = 1};
static const struct backup_trust new_key = {.keys = {{2}}, .key_count = 1};
static const struct backup_trust both_keys = {.keys = {{2}, {1}}, .key_count = 2};

static struct certs_env certs;
static struct cms_recipients *readers;
static struct cms_key *private_key;

static int setup(void **state)
{
    (void)state;
    struct buf error = BUF_INIT;
    struct cert ec;
    struct cert rsa;
    certs_env_make(&certs);
    cert_make(&ec, &(struct certs_spec){.cn = "ec"}, NULL);
    cert_make(&rsa, &(struct certs_spec){.cn = "rsa", .is_rsa = true}, NULL);
    certs_env_put(&certs, "backup", &ec, &rsa);
    cert_free(&ec);
    cert_free(&rsa);
    return cms_recipients_load(&certs.fs->disk, "backup.crt", &readers, &error) != 0 ||
           cms_key_load(&certs.fs->disk, "backup.key", &private_key, &error) != 0;
}

static int teardown(void **state)
{
    (void)state;
    cms_recipients_free(readers);
    cms_key_free(private_key);
    certs_env_free(&certs);
    return 0;
}

static struct rcbuf *object_make(const struct backup_trust *signer, bool is_encrypted)
{
    static struct backup_header head = {
        .kind = BACKUP_KIND_LOG, .cluster_id = 7, .from = 1, .to = 2};
    struct backup_seal seal = {.timeline_id = 5, .previous = {OTHER, 6, 7}, .digest = {1, 9}};
    struct backup_packer *pack = backup_packer_create(1);
    struct rcbuf *object;
    assert_int_equal(backup_packer_add(pack, SLICE_LIT("content")), 0);
    assert_int_equal(backup_packer_finish(pack, &head, &object), 0);
    backup_packer_destroy(pack);
    assert_int_equal(cms_encrypt(is_encrypted ? readers : NULL, &object), 0);
    backup_seal_attach(signer, NAME, &seal, &object);
    return object;
}

static int verify(const struct backup_trust *trust, const char *name, struct rcbuf *object)
{
    struct backup_seal seal;
    return backup_seal_verify(trust, name, rcbuf_slice(object), &seal, NULL);
}

static void a_sealed_object_is_still_readable(void **state)
{
    (void)state;
    for (int is_encrypted = 0; is_encrypted < 2; is_encrypted++) {
        static struct backup_header head;
        struct rcbuf *object = object_make(&old_key, is_encrypted);
        struct backup_seal seal;
        struct slice content;
        struct buf error = BUF_INIT;
        assert_int_equal(backup_seal_verify(&old_key, NAME, rcbuf_slice(object), &seal, &error), 0);
        assert_true(seal.is_encrypted == is_encrypted && seal.timeline_id == 5);
        assert_string_equal(seal.previous.name, OTHER);
        assert_true(seal.previous.hash == 6 && seal.hash == 9);
        assert_int_equal(cms_decrypt(private_key, &object, &error), 0);
        assert_int_equal(backup_header_read(rcbuf_slice(object), &head, &content), 0);
        assert_int_equal(head.raw_bytes, strlen("content"));
        rcbuf_unref(object);
    }
}

static void every_change_is_rejected(void **state)
{
    (void)state;
    for (int variant = 0; variant < 4; variant++) {
        const struct backup_trust *trust = variant / 2 == 0 ? &no_key : &old_key;
        struct rcbuf *object = object_make(trust, variant % 2 == 1);
        assert_int_equal(verify(trust, OTHER, object), ERR_CORRUPT);
        for (size_t bit = 0; bit < object->len * 8; bit++) {
            object->data[bit / 8] ^= (uint8_t)(1 << bit % 8);
            assert_int_not_equal(verify(trust, NAME, object), 0);
            object->data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        }
        assert_int_equal(verify(trust, NAME, object), 0);
        while (object->len-- > 0) {
            assert_int_equal(verify(trust, NAME, object), ERR_CORRUPT);
        }
        object->len = 0;
        rcbuf_unref(object);
    }
}

static void keys_and_options_decide(void **state)
{
    (void)state;
    const struct backup_trust lenient = {.allows_unauthenticated = true};
    const struct backup_trust encrypting = {.requires_encryption = true};
    const struct {
        const struct backup_trust *writer;
        const struct backup_trust *reader;
        int err;
    } rows[] = {
        {&old_key, &both_keys, 0},           {&both_keys, &new_key, 0},
        {&old_key, &new_key, ERR_CORRUPT},   {&no_key, &old_key, ERR_CORRUPT},
        {&old_key, &no_key, ERR_ACCESS},     {&old_key, &lenient, 0},
        {&no_key, &encrypting, ERR_CORRUPT},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct buf json = BUF_INIT;
        struct rcbuf *object = object_make(rows[i].writer, false);
        assert_int_equal(verify(rows[i].reader, NAME, object), rows[i].err);
        rcbuf_unref(object);
        buf_append_cstr(&json, "{\"format\":1");
        backup_seal_json(rows[i].writer, NAME, &json);
        assert_int_equal(
            backup_seal_json_verify(rows[i].reader, NAME, buf_slice(&json)).is_accepted,
            rows[i].err == 0 || rows[i].reader == &encrypting);
        assert_false(backup_seal_json_verify(&lenient, OTHER, buf_slice(&json)).is_accepted);
        buf_deinit(&json);
    }
}

static void key_files_are_checked(void **state)
{
    (void)state;
    struct env_disk *disk = &certs.fs->disk;
    struct backup_trust trust = {0};
    struct buf error = BUF_INIT;
    assert_int_equal(
        env_write_file(disk, "a", SLICE_LIT("0123456789abcdef0123456789abcdef\n"), 0600), 0);
    assert_int_equal(env_write_file(disk, "b", SLICE_LIT("0123456789abcdef0123456789abcdef"), 0600),
                     0);
    assert_int_equal(env_write_file(disk, "short", SLICE_LIT("secret\n"), 0600), 0);
    assert_int_equal(backup_trust_load(&trust, disk, "a,b", &error), 0);
    assert_int_equal(trust.key_count, 2);
    assert_memory_equal(trust.keys[0], trust.keys[1], SHA256_BYTES);
    assert_int_equal(backup_trust_load(&trust, disk, "short", &error), ERR_INVALID);
    assert_int_equal(backup_trust_load(&trust, disk, "missing", &error), ERR_NOT_FOUND);
    assert_int_equal(backup_trust_load(&trust, disk, "a,a,a,a,a,a,a", &error), ERR_INVALID);
    assert_null(strstr(buf_cstr(&error), "secret"));
    buf_deinit(&error);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_sealed_object_is_still_readable),
        cmocka_unit_test(every_change_is_rejected),
        cmocka_unit_test(keys_and_options_decide),
        cmocka_unit_test(key_files_are_checked),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
