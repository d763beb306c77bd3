/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes what `recover` reads from a damaged directory: the WAL's summary, the verification and the
 * search for an intact start. The input is a 16-bit length, a WAL segment of that length, and a
 * database.
 */
#include "rescue/internal.h"
#include "sim/world/disk.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void bases_find(struct rescue *r)
{
    struct base base;
    ensure(bolt_salvage_open(&r->db, r->conf->from.disk, "db") == 0);
    (void)!base_verify(r, &r->db, &base, NULL);
    root_deinit(&base.root);
    if (base_find_intact_start(r, &base, NULL) == 0) {
        ensure(base.index > r->log.before && base.index <= r->log.last);
        ensure(base.revision >= base.root.scheduled);
    }
    root_deinit(&base.root);
    bolt_salvage_close(&r->db);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2 || load_le16(data) > size - 2) {
        return 0;
    }
    const struct slice wal = slice_make(data + 2, load_le16(data));
    struct sim_disk *d = sim_disk_create();
    struct env_disk *disk = sim_disk_env(d);
    const struct rescue_config conf = {.from.disk = disk};
    struct buf error = BUF_INIT;
    char dir[] = "wal", *segment = wal_first_path(dir);
    struct rescue r = {.conf = &conf, .error = &error, .wal_dir = dir};
    ensure(env_mkdir_all(disk, dir, 0700) == 0);
    ensure(env_write_file(disk, segment, wal, 0600) == 0);
    ensure(env_write_file(disk, "db", slice_skip(slice_make(data, size), 2 + wal.len), 0600) == 0);
    if (log_summary_read(&r) == 0) {
        bases_find(&r);
    }
    log_summary_deinit(&r.log);
    buf_deinit(&error);
    mem_free(segment);
    sim_disk_destroy(d);
    return 0;
}
