/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes and verifies seals. The byte layout is in docs/reference/backup-format.md.
 */
#include "backup/repository/seal.h"

#include <ctype.h>
#include <openssl/crypto.h>
#include <openssl/hmac.h>

#include "backup/repository/cms.h"
#include "backup/repository/object_format.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/hex.h"
#include "base/log.h"
#include "wire/kv.h"

enum { KEY_FILE_BYTES_MAX = 4096, MODE_OTHERS = 007, TAG_BYTES_MAX = 2 * SHA256_BYTES };

enum field {
    F_NAME = 1,
    F_TIMELINE,
    F_PREVIOUS_NAME,
    F_PREVIOUS_HASH,
    F_PREVIOUS_INDEX,
    F_INDEX,
    F_DIGEST_FROM,
    F_DIGEST,
    F_BYTES_BEFORE,
    F_TAG, /* the checksum, then the HMAC if there is one */
    F_RECIPIENTS,
    F_RUN,
    F_COUNT,
};

/* ---- keys ---- */

static int key_add(struct backup_trust *t, const char *file, struct slice key, struct buf *error)
{
    /* Editors and `echo` add a line end.  A binary key of minimum length may end in one. */
    while (key.len > BACKUP_AUTH_KEY_BYTES_MIN && isspace(key.data[key.len - 1])) {
        key.len--;
    }
    if (key.len < BACKUP_AUTH_KEY_BYTES_MIN) {
        buf_printf(error,
                   "the authentication key in %s has %zu bytes and needs at least %d. Create one "
                   "with `openssl rand -hex 32`",
                   file, key.len, BACKUP_AUTH_KEY_BYTES_MIN);
        return ERR_INVALID;
    }
    if (t->key_count == BACKUP_AUTH_KEYS_MAX) {
        buf_printf(error, "cannot use %s: at most %d authentication keys are supported", file,
                   BACKUP_AUTH_KEYS_MAX);
        return ERR_INVALID;
    }
    struct sha256 *sha = sha256_create();
    sha256_update(sha, key.data, key.len);
    sha256_finish(sha, t->keys[t->key_count++]);
    return 0;
}

static int key_load(struct backup_trust *t, struct env_disk *disk, const char *file,
                    struct buf *error)
{
    struct buf key = BUF_INIT;
    struct env_stat st;
    int err = env_read_file(disk, file, KEY_FILE_BYTES_MAX, &key);
    if (err == ERR_TOO_LARGE) {
        buf_printf(error, "cannot read the authentication key %s: the file is too large", file);
    } else if (err != 0) {
        buf_printf(error, "cannot read the authentication key %s: ", file);
        env_disk_error(disk, error);
    } else {
        err = key_add(t, file, buf_slice(&key), error);
    }
    if (err == 0 && disk->ops->stat(disk, file, &st) == 0 && (st.mode & MODE_OTHERS) != 0) {
        log_warn("all local users can access the backup authentication key; run chmod o-rwx on it",
                 LOG_STR("file", file));
    }
    if (key.len > 0) {
        OPENSSL_cleanse(key.data, key.len);
    }
    buf_deinit(&key);
    return err;
}

int backup_trust_load(struct backup_trust *trust, struct env_disk *disk, const char *files,
                      struct buf *error)
{
    int err = 0;
    const char *at = files == NULL || files[0] == '\0' ? NULL : files;
    while (err == 0 && at != NULL) {
        const char *end = strchr(at, ',');
        char *file = end == NULL ? mem_strdup(at) : mem_strndup(at, (size_t)(end - at));
        err = key_load(trust, disk, file, error);
        mem_free(file);
        at = end == NULL ? NULL : end + 1;
    }
    return err;
}

/* ---- the tag: checksum and HMAC ---- */

static size_t tag_bytes(const struct backup_trust *t)
{
    return t->key_count > 0 ? TAG_BYTES_MAX : SHA256_BYTES;
}

static void checksum_of(struct slice first, struct slice second, uint8_t out[SHA256_BYTES])
{
    struct sha256 *sha = sha256_create();
    sha256_update(sha, first.data, first.len);
    sha256_update(sha, second.data, second.len);
    sha256_finish(sha, out);
}

/* The checksum covers everything before and after the tag. */
static void checksum_around(struct slice all, struct slice tag, uint8_t out[SHA256_BYTES])
{
    size_t before = (size_t)(tag.data - all.data);
    ensure(before <= all.len && tag.len <= all.len - before);
    checksum_of(slice_make(all.data, before), slice_skip(all, before + tag.len), out);
}

static void hmac_of(const uint8_t *key, const uint8_t *checksum, uint8_t out[SHA256_BYTES])
{
    const uint8_t *done = HMAC(EVP_sha256(), key, SHA256_BYTES, checksum, SHA256_BYTES, out, NULL);
    ensure(done != NULL);
}

static uint64_t key_id_of(const uint8_t *key)
{
    static const uint8_t label[SHA256_BYTES] = "cairn backup key id";
    uint8_t id[SHA256_BYTES];
    hmac_of(key, label, id);
    return load_be64(id) | 1;
}

uint64_t backup_trust_key_id(const struct backup_trust *trust)
{
    return trust->key_count == 0 ? 0 : key_id_of(trust->keys[0]);
}

bool backup_trust_accepts(const struct backup_trust *trust, uint64_t key_id)
{
    for (size_t i = 0; i < trust->key_count; i++) {
        if (key_id_of(trust->keys[i]) == key_id) {
            return true;
        }
    }
    return trust->key_count == 0 && key_id == 0;
}

/* `tag` starts with the checksum. */
static void tag_sign(const struct backup_trust *t, uint8_t *tag)
{
    if (t->key_count > 0) {
        hmac_of(t->keys[0], tag, tag + SHA256_BYTES);
    }
}

static bool tag_is_authentic(const struct backup_trust *t, struct slice tag)
{
    for (size_t i = 0; tag.len == TAG_BYTES_MAX && i < t->key_count; i++) {
        uint8_t expected[SHA256_BYTES];
        hmac_of(t->keys[i], tag.data, expected);
        if (CRYPTO_memcmp(expected, tag.data + SHA256_BYTES, SHA256_BYTES) == 0) {
            return true;
        }
    }
    return false;
}

static int reject(struct buf *error, int err, const char *reason)
{
    if (error != NULL) {
        buf_append_cstr(error, reason);
    }
    return err;
}

/* `tag` is empty for a JSON object without a seal. */
static int tag_authenticate(const struct backup_trust *t, struct slice tag, struct buf *error)
{
    bool has_hmac = tag.len == TAG_BYTES_MAX;
    if (t->allows_unauthenticated || tag_is_authentic(t, tag) || (t->key_count == 0 && !has_hmac)) {
        return 0;
    }
    if (t->key_count == 0) {
        return reject(error, ERR_ACCESS,
                      "it is authenticated, but no authentication key was given");
    }
    return reject(error, ERR_CORRUPT,
                  has_hmac ? "authentication failed: it is forged, or was written with another key"
                           : "authentication failed: it is forged, or was written without a key");
}

/* ---- encoding ---- */

static void seal_encode(const char *name, const struct backup_seal *s, size_t tag_len,
                        struct buf *out)
{
    static const uint8_t placeholder[TAG_BYTES_MAX];
    wire_append_bytes(out, F_NAME, slice_cstr(name));
    wire_append_u64(out, F_TIMELINE, s->timeline_id);
    wire_append_bytes(out, F_PREVIOUS_NAME, slice_cstr(s->previous.name));
    wire_append_u64(out, F_PREVIOUS_HASH, s->previous.hash);
    wire_append_u64(out, F_PREVIOUS_INDEX, s->previous.raft_index);
    wire_append_u64(out, F_INDEX, s->raft_index);
    wire_append_u64(out, F_DIGEST_FROM, (uint64_t)s->digest.from);
    wire_append_u64(out, F_DIGEST, s->digest.value);
    wire_append_u64(out, F_BYTES_BEFORE, s->bytes_before);
    wire_append_u64(out, F_RECIPIENTS, s->recipients_id);
    wire_append_u64(out, F_RUN, s->run_id);
    /* The tag is last: the caller finds it by the end of the seal. */
    wire_append_bytes(out, F_TAG, slice_make(placeholder, tag_len));
}

static bool seal_decode(struct slice in, struct backup_seal *out, struct slice *out_name,
                        struct slice *out_tag)
{
    uint64_t numbers[F_COUNT] = {0};
    struct slice bytes[F_COUNT] = {{NULL, 0}};
    struct wire_scan s;
    for (wire_scan_init(&s, in); wire_scan_next(&s);) {
        if (s.field < F_COUNT && s.type == WIRE_VARINT) {
            numbers[s.field] = s.number;
        } else if (s.field < F_COUNT && s.type == WIRE_LEN) {
            bytes[s.field] = s.bytes;
        }
    }
    struct slice previous = bytes[F_PREVIOUS_NAME];
    *out_name = bytes[F_NAME];
    *out_tag = bytes[F_TAG];
    if (s.err != 0 || previous.len >= BACKUP_NAME_BYTES ||
        numbers[F_DIGEST_FROM] > (uint64_t)BACKUP_REV_MAX ||
        (out_tag->len != SHA256_BYTES && out_tag->len != TAG_BYTES_MAX)) {
        return false;
    }
    *out = (struct backup_seal){
        .timeline_id = numbers[F_TIMELINE],
        .previous = {.hash = numbers[F_PREVIOUS_HASH], .raft_index = numbers[F_PREVIOUS_INDEX]},
        .raft_index = numbers[F_INDEX],
        .digest = {(int64_t)numbers[F_DIGEST_FROM], numbers[F_DIGEST]},
        .bytes_before = numbers[F_BYTES_BEFORE],
        .recipients_id = numbers[F_RECIPIENTS],
        .run_id = numbers[F_RUN],
    };
    if (previous.len > 0) {
        memcpy(out->previous.name, previous.data, previous.len);
    }
    return true;
}

/* Two uploaders may write different bytes under one segment name, so a link to a segment uses the
 * digest. */
static uint64_t link_hash(const char *name, const struct backup_seal *s, struct slice tag)
{
    struct backup_timeline timeline;
    struct backup_segment segment;
    return backup_segment_parse(name, &timeline, &segment) ? s->digest.value : load_be64(tag.data);
}

void backup_seal_attach(const struct backup_trust *trust, const char *name,
                        struct backup_seal *seal, struct rcbuf **object)
{
    struct buf encoded = BUF_INIT;
    size_t tag_len = tag_bytes(trust);
    ensure(seal->timeline_id != 0);
    seal_encode(name, seal, tag_len, &encoded);
    seal->is_encrypted = cms_is_encrypted(rcbuf_slice(*object));
    size_t end = seal->is_encrypted ? cms_seal_insert(object, buf_slice(&encoded))
                                    : backup_header_insert_seal(object, buf_slice(&encoded));
    buf_deinit(&encoded);
    uint8_t *tag = (*object)->data + end - tag_len;
    struct slice all = rcbuf_slice(*object);
    all.len -= seal->is_encrypted ? CMS_CHECKSUM_BYTES : 0;
    checksum_around(all, slice_make(tag, tag_len), tag);
    tag_sign(trust, tag);
    if (seal->is_encrypted) {
        cms_checksum_update(*object);
    }
    seal->hash = link_hash(name, seal, slice_make(tag, tag_len));
}

/* ---- verification ---- */

static int sealed_verify(const char *name, struct slice all, struct slice encoded,
                         struct backup_seal *out, struct slice *out_tag, struct buf *error)
{
    uint8_t checksum[SHA256_BYTES];
    struct slice sealed_name;
    if (encoded.len == 0) {
        return reject(error, ERR_CORRUPT,
                      "it has no seal, so it is corrupt or was written by Cairn 0.2.0. Read a "
                      "backup of 0.2.0 with `cairnutl backup get` of version 0.3.0");
    }
    if (!seal_decode(encoded, out, &sealed_name, out_tag)) {
        return reject(error, ERR_CORRUPT, "it is corrupt: its header is malformed");
    }
    checksum_around(all, *out_tag, checksum);
    if (memcmp(checksum, out_tag->data, SHA256_BYTES) != 0) {
        return reject(error, ERR_CORRUPT, "it is corrupt: checksum mismatch");
    }
    if (!slice_equal_cstr(sealed_name, name)) {
        return reject(error, ERR_CORRUPT, "it was renamed or copied: its header has another name");
    }
    out->hash = link_hash(name, out, *out_tag);
    return 0;
}

static int plaintext_verify(const char *name, struct slice object, struct backup_seal *out,
                            struct slice *out_tag, struct buf *error)
{
    struct backup_header *header = mem_alloc(sizeof(*header));
    struct slice content;
    int err = backup_header_read(object, header, &content);
    if (err == ERR_VERSION) {
        (void)reject(error, err, "it was written by a newer release of Cairn; use that release");
    } else if (err != 0) {
        err = reject(error, ERR_CORRUPT, "it is corrupt: it has no valid header");
    } else {
        err = sealed_verify(name, object, header->seal, out, out_tag, error);
    }
    mem_free(header);
    return err;
}

static int encrypted_verify(const char *name, struct slice object, struct backup_seal *out,
                            struct slice *out_tag, struct buf *error)
{
    struct slice encoded;
    if (cms_seal_find(object, &encoded) != 0) {
        return reject(error, ERR_CORRUPT, "it is corrupt: checksum mismatch");
    }
    object.len -= CMS_CHECKSUM_BYTES;
    return sealed_verify(name, object, encoded, out, out_tag, error);
}

int backup_seal_verify(const struct backup_trust *trust, const char *name, struct slice object,
                       struct backup_seal *out, struct buf *error)
{
    struct backup_seal seal = {0};
    struct slice tag = SLICE_NULL;
    bool is_encrypted = cms_is_encrypted(object);
    int err = is_encrypted ? encrypted_verify(name, object, &seal, &tag, error)
                           : plaintext_verify(name, object, &seal, &tag, error);
    if (err == 0 && trust->requires_encryption && !is_encrypted) {
        err = reject(error, ERR_CORRUPT, "it is plaintext, but this backup is encrypted");
    }
    if (err != 0) {
        return err;
    }
    err = tag_authenticate(trust, tag, error);
    if (err != 0) {
        return err;
    }
    seal.is_encrypted = is_encrypted;
    *out = seal;
    return err;
}

/* ---- JSON ---- */

#define JSON_SEAL_KEY ",\"seal\":\""
#define JSON_END "\"}\n"

void backup_seal_json(const struct backup_trust *trust, const char *name, struct buf *json)
{
    uint8_t tag[TAG_BYTES_MAX];
    checksum_of(slice_cstr(name), buf_slice(json), tag);
    tag_sign(trust, tag);
    buf_append_cstr(json, JSON_SEAL_KEY);
    buf_append_hex(json, slice_make(tag, tag_bytes(trust)));
    buf_append_cstr(json, JSON_END);
}

/* Returns the length of the tag, or 0 if `text` is not a tag followed by JSON_END. */
static size_t json_tag_parse(struct slice text, uint8_t tag[TAG_BYTES_MAX])
{
    size_t n = 0;
    for (; n < TAG_BYTES_MAX && text.len >= 2; n++, text = slice_skip(text, 2)) {
        int high = hex_value(text.data[0]);
        int low = hex_value(text.data[1]);
        if (high < 0 || low < 0) {
            break;
        }
        tag[n] = (uint8_t)(high << 4 | low);
    }
    return slice_equal_cstr(text, JSON_END) && (n == SHA256_BYTES || n == TAG_BYTES_MAX) ? n : 0;
}

struct backup_json_seal backup_seal_json_verify(const struct backup_trust *trust, const char *name,
                                                struct slice json)
{
    uint8_t tag[TAG_BYTES_MAX];
    uint8_t checksum[SHA256_BYTES];
    size_t tag_len = 0;
    const uint8_t *key =
        json.len == 0 ? NULL : memmem(json.data, json.len, JSON_SEAL_KEY, strlen(JSON_SEAL_KEY));
    struct backup_json_seal out = {.is_sealed = key != NULL, .is_intact = true};
    if (key != NULL) {
        size_t before = (size_t)(key - json.data);
        tag_len = json_tag_parse(slice_skip(json, before + strlen(JSON_SEAL_KEY)), tag);
        checksum_of(slice_cstr(name), slice_make(json.data, before), checksum);
        out.is_intact = tag_len > 0 && memcmp(checksum, tag, SHA256_BYTES) == 0;
        out.has_hmac = tag_len == TAG_BYTES_MAX;
    }
    out.is_accepted = out.is_intact && tag_authenticate(trust, slice_make(tag, tag_len), NULL) == 0;
    return out;
}
