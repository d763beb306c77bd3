/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the reader of change log segments.
 *
 * An input that starts with 0xff is the uncompressed content. It gets a header and is compressed
 * here, so that it passes zstd.
 */
#include "backup/repository/change_log.h"
#include "base/err.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int on_record(void *arg, struct backend_rev rev, struct slice value)
{
    const struct backup_header *head = arg;
    ensure(rev.main > head->from && rev.main <= head->to);
    return value.len == 7 ? ERR_BUSY : 0;
}

static int on_row(void *arg, unsigned bucket, struct slice key, struct slice value)
{
    (void)arg;
    (void)value;
    ensure(bucket != BACKEND_BUCKET_KEY && key.len > 0);
    return 0;
}

static void read_object(struct slice object)
{
    static struct backup_header head;
    struct slice content;
    if (backup_header_read(object, &head, &content) == 0) {
        (void)!backup_segment_read(&head, content,
                                   &(struct backup_segment_reader){on_record, on_row, &head});
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0 || data[0] != 0xff) {
        read_object(slice_make(data, size));
        return 0;
    }
    static struct backup_header head;
    struct rcbuf *object;
    struct backup_packer *p = backup_packer_create(1);
    head = (struct backup_header){.kind = BACKUP_KIND_LOG, .from = 1, .to = 1000};
    int err = backup_packer_add(p, slice_make(data + 1, size - 1));
    ensure(err == 0 && backup_packer_finish(p, &head, &object) == 0);
    backup_packer_destroy(p);
    read_object(rcbuf_slice(object));
    rcbuf_unref(object);
    return 0;
}
