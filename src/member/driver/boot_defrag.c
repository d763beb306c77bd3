/* SPDX-License-Identifier: Apache-2.0
 *
 * Defragments the database at startup if enough of it is free
 * (--bootstrap-defrag-threshold-megabytes).
 */
#include "base/gocompat.h"
#include "base/log.h"
#include "driver/boot.h"

static void log_skipped(uint64_t size, uint64_t in_use, uint64_t threshold)
{
    struct buf s = BUF_INIT, u = BUF_INIT, t = BUF_INIT;
    gocompat_size(&s, size);
    gocompat_size(&u, in_use);
    gocompat_size(&t, threshold);
    log_info("Skipping defragmentation", LOG_U64("current-db-size-bytes", size),
             LOG_STR("current-db-size", buf_cstr(&s)),
             LOG_U64("current-db-size-in-use-bytes", in_use),
             LOG_STR("current-db-size-in-use", buf_cstr(&u)),
             LOG_U64("bootstrap-defrag-threshold-bytes", threshold),
             LOG_STR("bootstrap-defrag-threshold", buf_cstr(&t)));
    buf_deinit(&s);
    buf_deinit(&u);
    buf_deinit(&t);
}

int boot_defrag(struct driver *d)
{
    ensure(d->core == NULL); /* there are no readers yet */
    ensure(d->db->store == NULL);
    struct backend *b = d->db->backend;
    uint64_t threshold = d->config.boot_defrag_bytes;
    uint64_t size = backend_size_bytes(b), in_use = backend_size_in_use_bytes(b);
    if (threshold == 0) {
        return 0;
    }
    if (size - in_use < threshold) {
        log_skipped(size, in_use, threshold);
        return 0;
    }
    log_info("defragmenting the database before startup", LOG_U64("size-bytes", size),
             LOG_U64("size-in-use-bytes", in_use));
    uint64_t ticket = backend_defrag_request(b, true);
    int err = ERR_AGAIN;
    while (err == ERR_AGAIN) {
        struct backend_batch *batch = backend_batch_prepare_maintenance(b, env_mono_ms(d->env));
        ensure(batch != NULL); /* no other batch exists or waits for the disk */
        err = backend_batch_finish(b, batch, backend_batch_commit(batch));
        if (err == 0) {
            err = backend_defrag_result(b, ticket);
        }
    }
    if (err == 0) {
        log_info("finished defragmenting the database",
                 LOG_U64("size-bytes", backend_size_bytes(b)));
    }
    return err;
}
