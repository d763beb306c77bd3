/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes --source: decompression, the checks of a snapshot, and every kind of read. The reads also run
 * if the checksum is wrong, because a database file has none.
 */
#include "backup/datadir/snapshot_file.h"
#include "mvcc/offline_reader.h"
#include "schema/compat_pin.h"
#include "sim/world/disk.h"

enum { FILE_BYTES_MAX = 1 << 20, INPUT_STEP = 1021 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int input_read(void *arg, struct buf *out, struct buf *error)
{
    struct slice *rest = arg;
    size_t n = rest->len < INPUT_STEP ? rest->len : INPUT_STEP;
    (void)error;
    buf_append(out, rest->data, n);
    *rest = slice_skip(*rest, n);
    return 0;
}

static int decompress(struct slice input, struct buf *out)
{
    struct snapshot_stream s = {.name = "input", .read = input_read, .arg = &input};
    size_t before;
    int err;
    do {
        before = out->len;
        err = snapshot_stream_read(&s, out, NULL);
    } while (err == 0 && out->len > before && out->len < FILE_BYTES_MAX);
    snapshot_stream_deinit(&s);
    return err;
}

static void on_deletion(void *reader, struct slice key, int64_t rev)
{
    struct mvcc_offline_record r;
    if (mvcc_offline_get(reader, key, rev - 1, &r) == 0) {
        mvcc_offline_release(&r);
    }
}

static void read_all(struct mvcc_offline_reader *reader)
{
    struct mvcc_usage largest[MVCC_LARGEST_MAX];
    struct buf out = BUF_INIT;
    for (int i = 0; i < 10; i++) {
        const struct wire_range_req req = {
            .key = SLICE_LIT("\0"),
            .range_end = SLICE_LIT("\0"),
            .revision = i % 3 == 2 ? mvcc_rev(mvcc_offline_store(reader)) - 1 : 0,
            .sort_target = i / 2,
            .keys_only = i % 2 == 1};
        buf_clear(&out);
        ensure(mvcc_offline_range(reader, &req, &out) != ERR_AGAIN);
    }
    for (enum mvcc_grouping by = MVCC_BY_PREFIX; by <= MVCC_BY_KEY; by++) {
        (void)mvcc_largest(mvcc_offline_store(reader), by, &out, largest, MVCC_LARGEST_MAX);
    }
    (void)!mvcc_offline_deletions(reader, on_deletion, reader);
    buf_deinit(&out);
}

static void file_read(struct env_disk *disk)
{
    struct env_file *f;
    struct bolt_tx *tx;
    struct mvcc_offline_reader *reader;
    bool has_checksum;
    ensure(disk->ops->open(disk, "db", ENV_OPEN_READ, 0, &f) == 0);
    int err = snapshot_file_inspect(f, "db", &has_checksum, NULL);
    if (err == 0 && has_checksum) {
        (void)!snapshot_file_verify(f, "db", NULL, NULL, NULL);
    }
    f->ops->close(f);
    if (err != 0 || bolt_open_readonly(disk, "db", NULL, &tx) != 0) {
        return;
    }
    if (mvcc_offline_open(tx, &reader) == 0) {
        (void)compat_db_version_read(disk, "db");
        read_all(reader);
        mvcc_offline_close(reader);
    }
    bolt_close_readonly(tx);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf file = BUF_INIT;
    if (decompress(slice_make(data, size), &file) == 0) {
        struct sim_disk *d = sim_disk_create();
        ensure(env_write_file(sim_disk_env(d), "db", buf_slice(&file), 0600) == 0);
        file_read(sim_disk_env(d));
        sim_disk_destroy(d);
    }
    buf_deinit(&file);
    return 0;
}
