/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the seals of backup objects (plaintext, encrypted and JSON). No fuzzer input may pass
 * verification with a key.
 *
 * An input that starts with 0xff is a seal, which is inserted into a valid object here.
 */
#include "backup/repository/object_format.h"
#include "backup/repository/timeline.h"
#include "base/err.h"

#define NAME                                                                                       \
    "0001-0000000000000007/log/"                                                                   \
    "0000000000000000002-0000000000000000001-19700101T000001Z-00000000.zst"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void verify(struct slice object)
{
    static const struct backup_trust with_key = {.keys = {{7}}, .key_count = 1};
    struct backup_timeline_info end = {.timeline = {1, 7}};
    struct backup_seal seal;
    ensure(backup_seal_verify(&with_key, NAME, object, &seal, NULL) != 0);
    backup_timeline_set_origin(&end, &with_key, object);
    ensure(!end.seal.is_accepted);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct backup_header head = {.kind = BACKUP_KIND_LOG, .from = 1, .to = 2};
    struct rcbuf *object;
    if (size == 0 || size > BACKUP_HEADER_BYTES_MAX / 2 || data[0] != 0xff) {
        verify(slice_make(data, size));
        return 0;
    }
    struct backup_packer *p = backup_packer_create(1);
    int err = backup_packer_finish(p, &head, &object);
    ensure(err == 0);
    backup_packer_destroy(p);
    (void)backup_header_insert_seal(&object, slice_make(data + 1, size - 1));
    verify(rcbuf_slice(object));
    rcbuf_unref(object);
    return 0;
}
