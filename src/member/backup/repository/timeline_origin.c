/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/repository/timeline_origin.h"

#include <inttypes.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/hex.h"
#include "base/json.h"
#include "env/data_dir.h"

/* ---- writing ---- */

static void fields_write(const struct backup_origin *o, struct buf *out)
{
    char name[BACKUP_NAME_BYTES];
    buf_append_cstr(out, "{\"format\":1");
    if (o->parent.number != 0) {
        backup_timeline_name(&o->parent, name);
        buf_printf(out, ",\"parent\":\"%s\",\"revision\":%" PRId64, name, o->revision);
    }
    if (o->start_revision != 0) {
        buf_printf(out, ",\"fence\":%" PRId64, o->start_revision);
    }
    if (o->time_s != 0) {
        buf_printf(out, ",\"time\":%" PRId64, o->time_s);
    }
    if (o->member_id != 0) {
        buf_printf(out, ",\"member\":\"%" PRIx64 "\"", o->member_id);
    }
    if (o->parent_id != 0) {
        buf_printf(out, ",\"parent_id\":\"%" PRIx64 "\"", o->parent_id);
    }
    if (o->parent_end_revision != 0) {
        buf_printf(out, ",\"parent_end_revision\":%" PRId64 ",\"parent_end_time\":%" PRId64,
                   o->parent_end_revision, o->parent_end_s);
    }
    if (o->is_same_cluster) {
        buf_append_cstr(out, ",\"same_cluster\":true");
    }
    if (o->machines_id != 0) {
        buf_printf(out, ",\"machines\":\"%" PRIx64 "\"", o->machines_id);
    }
    if (o->nonce != 0) {
        buf_printf(out, ",\"nonce\":\"%" PRIx64 "\"", o->nonce);
    }
}

void backup_origin_write(const struct backup_origin *o, struct buf *out)
{
    fields_write(o, out);
    buf_append_cstr(out, "}\n");
}

void backup_origin_write_sealed(const struct backup_origin *o, const struct backup_trust *trust,
                                struct backup_timeline timeline, struct buf *out)
{
    char name[BACKUP_NAME_BYTES];
    ensure(out->len == 0 && o->nonce != 0);
    backup_timeline_path(&timeline, BACKUP_ORIGIN_NAME, name);
    fields_write(o, out);
    backup_seal_json(trust, name, out);
}

uint64_t backup_timeline_id(struct slice origin_object)
{
    uint8_t sum[SHA256_BYTES];
    struct sha256 *sha = sha256_create();
    sha256_update(sha, origin_object.data, origin_object.len);
    sha256_finish(sha, sum);
    return load_be64(sum) | 1;
}

void backup_about_write(uint64_t repo_id, struct buf *out)
{
    buf_printf(out, "{\"format\":1,\"store\":\"%016" PRIx64 "\"}\n", repo_id);
}

/* ---- reading ---- */

static void parse_hex(struct json_reader *j, struct buf *text, uint64_t *out)
{
    if (json_string(j, text) && hex_parse(buf_slice(text), out) != 0) {
        (void)json_fail(j, ERR_MALFORMED);
    }
}

static void parse_timeline(struct json_reader *j, struct buf *text, struct backup_timeline *out)
{
    if (!json_string(j, text)) {
        return;
    }
    buf_append_byte(text, '/'); /* backup_timeline_parse expects a directory name */
    if (!backup_timeline_parse(buf_cstr(text), out)) {
        (void)json_fail(j, ERR_MALFORMED);
    }
}

int backup_origin_parse(struct slice in, struct backup_origin *out)
{
    struct json_reader j;
    struct buf key = BUF_INIT;
    struct buf text = BUF_INIT;
    struct backup_origin o = {0};
    json_init(&j, in);
    if (json_object_begin(&j)) {
        while (json_object_next(&j, &key)) {
            if (json_key_is(&key, "parent")) {
                parse_timeline(&j, &text, &o.parent);
            } else if (json_key_is(&key, "revision")) {
                (void)json_i64(&j, &o.revision);
            } else if (json_key_is(&key, "fence")) {
                (void)json_i64(&j, &o.start_revision);
            } else if (json_key_is(&key, "time")) {
                (void)json_i64(&j, &o.time_s);
            } else if (json_key_is(&key, "member")) {
                parse_hex(&j, &text, &o.member_id);
            } else if (json_key_is(&key, "machines")) {
                parse_hex(&j, &text, &o.machines_id);
            } else if (json_key_is(&key, "nonce")) {
                parse_hex(&j, &text, &o.nonce);
            } else if (json_key_is(&key, "parent_id")) {
                parse_hex(&j, &text, &o.parent_id);
            } else if (json_key_is(&key, "parent_end_revision")) {
                (void)json_i64(&j, &o.parent_end_revision);
            } else if (json_key_is(&key, "parent_end_time")) {
                (void)json_i64(&j, &o.parent_end_s);
            } else if (json_key_is(&key, "same_cluster")) {
                (void)json_bool(&j, &o.is_same_cluster);
            } else {
                (void)json_skip(&j);
            }
        }
    }
    buf_deinit(&key);
    buf_deinit(&text);
    int err = in.len > BACKUP_ORIGIN_BYTES_MAX ? ERR_MALFORMED : json_end(&j);
    const int64_t numbers[] = {o.revision, o.start_revision, o.time_s, o.parent_end_revision,
                               o.parent_end_s};
    bool is_in_range = true;
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        is_in_range = is_in_range && numbers[i] >= 0 && numbers[i] <= BACKUP_REV_MAX;
    }
    if (err == 0 && is_in_range) {
        *out = o;
    }
    if (err != 0) {
        return err;
    }
    return is_in_range ? 0 : ERR_MALFORMED;
}

int backup_about_parse(struct slice in, uint64_t *out_repo_id)
{
    struct json_reader j;
    struct buf key = BUF_INIT;
    struct buf text = BUF_INIT;
    uint64_t id = 0;
    json_init(&j, in);
    if (json_object_begin(&j)) {
        while (json_object_next(&j, &key)) {
            if (json_key_is(&key, "store")) {
                parse_hex(&j, &text, &id);
            } else {
                (void)json_skip(&j);
            }
        }
    }
    buf_deinit(&key);
    buf_deinit(&text);
    int err = in.len > BACKUP_ORIGIN_BYTES_MAX ? ERR_MALFORMED : json_end(&j);
    if (err == 0 && id != 0) {
        *out_repo_id = id;
    }
    if (err != 0) {
        return err;
    }
    return id != 0 ? 0 : ERR_MALFORMED;
}

/* ---- member/origin ---- */

enum { FILE_MODE = 0600 };

int backup_origin_save(struct env_disk *disk, const char *data_dir, const struct backup_origin *o)
{
    struct buf text = BUF_INIT;
    char *path = data_dir_path(data_dir, DATA_DIR_ORIGIN);
    backup_origin_write(o, &text);
    int err = env_write_file(disk, path, buf_slice(&text), FILE_MODE);
    buf_deinit(&text);
    mem_free(path);
    return err;
}

int backup_origin_load(struct env_disk *disk, const char *data_dir, struct backup_origin *out)
{
    struct buf text = BUF_INIT;
    char *path = data_dir_path(data_dir, DATA_DIR_ORIGIN);
    int err = env_read_file(disk, path, BACKUP_ORIGIN_BYTES_MAX, &text);
    if (err == 0) {
        err = backup_origin_parse(buf_slice(&text), out);
    }
    buf_deinit(&text);
    mem_free(path);
    return err;
}
