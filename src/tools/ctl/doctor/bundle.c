/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes POSIX ustar. Each chunk is compressed separately, because gzip members can be
 * concatenated.
 */
#include "ctl/doctor/bundle.h"

#include <inttypes.h>
#include <stdio.h>

#include "grpc/frame.h"
#include "grpc/gzip.h"

enum { BLOCK = 512, NAME_MAX_BYTES = 99 };

/* All fields are text, and numbers are octal. */
struct tar_header {
    char name[100], mode[8], uid[8], gid[8], size[12], time[12], checksum[8], type, link[100];
    char magic[6], version[2], user[32], group[32], major[8], minor[8], prefix[155], rest[12];
};
_Static_assert(sizeof(struct tar_header) == BLOCK, "a ustar header is one block");

static void pad(struct buf *tar)
{
    static const char zeros[BLOCK];
    buf_append(tar, zeros, (BLOCK - tar->len % BLOCK) % BLOCK);
}

void bundle_add(struct bundle *b, const char *name, struct slice content)
{
    struct tar_header h = {.type = '0', .magic = "ustar", .version = {'0', '0'}};
    unsigned sum = 0;
    ensure(strlen(name) <= NAME_MAX_BYTES);
    (void)snprintf(h.name, sizeof(h.name), "%s", name);
    (void)snprintf(h.mode, sizeof(h.mode), "%07o", 0600);
    (void)snprintf(h.uid, sizeof(h.uid), "%07o", 0);
    (void)snprintf(h.gid, sizeof(h.gid), "%07o", 0);
    (void)snprintf(h.size, sizeof(h.size), "%011" PRIo64, (uint64_t)content.len);
    (void)snprintf(h.time, sizeof(h.time), "%011" PRIo64, (uint64_t)b->time_s);
    memset(h.checksum, ' ', sizeof(h.checksum)); /* the checksum covers its own field as spaces */
    for (size_t i = 0; i < sizeof(h); i++) {
        sum += ((const unsigned char *)&h)[i];
    }
    (void)snprintf(h.checksum, sizeof(h.checksum), "%06o", sum);
    buf_append(&b->tar, &h, sizeof(h));
    buf_append_slice(&b->tar, content);
    pad(&b->tar);
}

bool bundle_finish(struct bundle *b, struct buf *out)
{
    static const char end[2 * BLOCK];
    bool ok = true;
    buf_append(&b->tar, end, sizeof(end));
    for (size_t offset = 0; offset < b->tar.len && ok; offset += GRPC_GZIP_MAX) {
        size_t left = b->tar.len - offset;
        ok = grpc_gzip(
            out, slice_make(b->tar.data + offset, left < GRPC_GZIP_MAX ? left : GRPC_GZIP_MAX));
    }
    buf_deinit(&b->tar);
    return ok;
}
