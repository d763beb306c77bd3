/* SPDX-License-Identifier: Apache-2.0
 *
 * Derives the database options from the driver's configuration, and stores Raft's ConfState in
 * database batches.
 */
#include "driver/internal.h"

static void on_event(void *arg, const struct mvcc_event *event)
{
    const struct driver *d = arg;
    watchable_on_event(d->watch.hub, event);
}

/* Adds Raft's ConfState to the batch if it has changed. Only the current database creates
 * batches. */
static void on_batch(void *arg, struct backend_batch *batch)
{
    struct driver *d = arg;
    ensure(d->core != NULL);
    const struct raft_conf_state *conf = core_conf(d->core);
    struct buf json = BUF_INIT;
    schema_conf_state_encode(&json, conf);
    if (conf->voters.count > 0 && !slice_equal(buf_slice(&json), buf_slice(&d->conf_written))) {
        schema_batch_put_conf_state(batch, conf);
        buf_clear(&d->conf_written);
        buf_append_slice(&d->conf_written, buf_slice(&json));
    }
    buf_deinit(&json);
}

void driver_db_options_init(struct driver *d)
{
    ensure(d->snap_dir != NULL);
    const struct driver_config *dc = &d->config;
    d->db_options = (struct db_generation_options){
        .disk = d->env->disk,
        .dir = d->snap_dir,
        .data_dir = dc->data_dir,
        .page_cache_bytes = dc->page_cache_bytes,
        .batch_interval_ms = dc->batch_interval_ms,
        .batch_ops = dc->batch_ops,
        .write_buffer_bytes = dc->write_buffer_bytes,
        .defrag_window_ms = dc->space_memory_ms,
        .defrag_spare_bytes = dc->space_spare_bytes,
        .index_bytes_min = dc->index_bytes_min,
        .rate_limiter = &d->limiter,
        .no_sync = dc->no_sync,
        /* defragmentation at startup needs the free pages */
        .force_freelist_scan = dc->boot_defrag_bytes > 0,
        .tokens = dc->tokens,
        .compat_version = &d->compat,
        .range_refill_items = dc->range_refill_items,
        .request_memory_max = dc->request_memory_max,
        .write_keys = dc->write_keys,
        .lease_min_ttl_s = ((int64_t)dc->election_ms * 3 / 2 + 999) / 1000,
        .lease_checkpoints = dc->lease_checkpoints,
        .lease_checkpoint_ms = dc->lease_checkpoint_ms,
        .on_event = on_event,
        .on_batch = on_batch,
        .arg = d,
    };
}
