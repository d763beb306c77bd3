/* SPDX-License-Identifier: Apache-2.0
 *
 * The wait of a server with --join whose data is unusable. An exit would end its container, in which
 * the administrator must run `cairnctl restore`.
 *
 * Invariant: the machine changes no data meanwhile, and never reports that it is empty.
 */
#include <inttypes.h>

#include "base/log.h"
#include "startup/internal.h"

enum { RETRY_MS = 5000 };

bool startup_is_data_error(int err)
{
    return err == ERR_DATABASE || err == ERR_CORRUPT || err == ERR_CHECKSUM ||
           err == ERR_MALFORMED || err == ERR_TRUNCATED || err == ERR_GAP || err == ERR_MISMATCH;
}

/* Appends a text that changes when the data is moved, replaced or mounted, or a marker is written. */
static void disk_describe(const struct restore_staging *dirs, struct buf *out)
{
    char *paths[] = {data_dir_path(dirs->data_dir, DATA_DIR_DB),
                     data_dir_wal(dirs->data_dir, dirs->wal_dir)};
    for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
        struct env_stat stat = {0};
        (void)dirs->disk->ops->stat(dirs->disk, paths[i], &stat);
        buf_printf(out, "%" PRIu64 " %" PRId64 " ", stat.size, stat.mtime_ms);
        mem_free(paths[i]);
    }
    struct restore_markers markers;
    if (restore_markers_load(dirs, &markers, out) == 0) {
        restore_markers_encode(&markers, out);
    }
}

static bool is_retry_due(struct startup *st, enum startup_retry retry)
{
    if (retry == STARTUP_RETRY_AFTER_CHANGE || env_mono_ms(st->env) < st->retry_at_ms) {
        return false;
    }
    if (retry == STARTUP_RETRY_WITH_PEER) {
        startup_poll_peers(st);
        return st->live.url != NULL;
    }
    return true;
}

static int change_await(struct startup *st, enum startup_retry retry, struct slice before)
{
    struct buf now = BUF_INIT;
    int err;
    do {
        if (startup_status_report(st, "")) {
            log_error("this member cannot run; the server waits for a repair or a restore",
                      LOG_STR("reason", buf_cstr(&st->status)));
        }
        err = startup_poll_pause(st);
        buf_clear(&now);
        disk_describe(&st->staging, &now);
    } while (err == 0 && slice_equal(buf_slice(&now), before) && !is_retry_due(st, retry));
    buf_deinit(&now);
    return err;
}

int startup_repair_await(const struct startup_options *options, const char *reason,
                         enum startup_retry retry, struct buf *error)
{
    struct startup_result unused;
    struct startup *st = startup_create(options, &unused, error);
    struct buf before = BUF_INIT;
    ensure(st->facts.has_join_list);
    disk_describe(&st->staging, &before);
    /* A marker may have been written during the start that has failed. */
    if (startup_marker_inspect(st) == 0 && st->facts.marker != STARTUP_UNMARKED) {
        retry = STARTUP_RETRY_LATER;
    }
    buf_clear(error);
    st->is_unusable = true;
    st->retry_at_ms = env_mono_ms(st->env) + RETRY_MS;
    buf_append_cstr(&st->status, reason);
    buf_append_cstr(&st->refusal, reason);
    startup_position_read(st);
    int err = startup_listen(st);
    if (err == 0) {
        err = change_await(st, retry, buf_slice(&before));
    }
    buf_deinit(&before);
    startup_destroy(st);
    return err;
}
