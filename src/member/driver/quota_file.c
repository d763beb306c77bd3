/* SPDX-License-Identifier: Apache-2.0 */
#include "driver/quota_file.h"

#include "base/json.h"
#include "base/log.h"
#include "env/data_dir.h"

int quota_file_parse(struct slice text, struct quota_file *out)
{
    struct json_reader j;
    struct buf key = BUF_INIT;
    struct quota_file q = {0};
    unsigned seen = 0;
    json_init(&j, text);
    if (json_object_begin(&j)) {
        while (json_object_next(&j, &key)) {
            if (json_key_is(&key, "quota")) {
                seen |= json_i64(&j, &q.quota_bytes) ? 1 : 0;
            } else if (json_key_is(&key, "flag")) {
                seen |= json_i64(&j, &q.flag_bytes) ? 2 : 0;
            } else {
                (void)json_skip(&j);
            }
        }
    }
    buf_deinit(&key);
    if (json_end(&j) != 0 || seen != 3) {
        return ERR_MALFORMED;
    }
    *out = q;
    return 0;
}

int64_t quota_file_load(struct env_disk *disk, const char *data_dir, int64_t flag_bytes)
{
    struct buf text = BUF_INIT;
    struct quota_file q = {.quota_bytes = flag_bytes, .flag_bytes = flag_bytes};
    char *path = data_dir_path(data_dir, DATA_DIR_QUOTA);
    int err = env_read_file(disk, path, QUOTA_FILE_BYTES_MAX, &text);
    if (err == 0) {
        err = quota_file_parse(buf_slice(&text), &q);
    }
    if (err != 0 && err != ERR_NOT_FOUND) {
        log_warn("failed to read the saved storage quota; using --quota-backend-bytes",
                 LOG_STR("path", path), LOG_ERR(err));
    } else if (q.flag_bytes != flag_bytes) {
        /* otherwise it would apply again if the old flag value returned */
        (void)disk->ops->unlink(disk, path);
        q.quota_bytes = flag_bytes;
    } else if (q.quota_bytes != flag_bytes) {
        log_warn("using the storage quota that an earlier release has stored instead of "
                 "--quota-backend-bytes; set that flag before a member is replaced",
                 LOG_I64("quota-size-bytes", q.quota_bytes),
                 LOG_I64("flag-quota-bytes", flag_bytes));
    }
    mem_free(path);
    buf_deinit(&text);
    return q.quota_bytes;
}
