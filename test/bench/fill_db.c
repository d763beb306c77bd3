/* SPDX-License-Identifier: Apache-2.0
 *
 * cairn_fill_db: bulk-loads keys into the database of a stopped member.
 *
 * usage: cairn_fill_db --db FILE --keys N --value BYTES [--prefix key/] [--sparse | --kube]
 *
 * Writing 100 million keys through the WAL would take an hour and twice the disk space. This tool
 * appends the records directly, one revision each, in the backend's format, so that the member
 * loads them like its own. With --sparse, values are zeros, and all-zero blocks past the end of the
 * file are not written. A 100 GB file then occupies about 1 GB.
 *
 * With --kube, the values are compressible text, and the keys are written in scattered order, so that
 * a list reads from all over the file.
 */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backend/backend.h"
#include "base/arena.h"
#include "base/log.h"
#include "base/prng.h"
#include "load_util.h"
#include "os/os.h"
#include "schema/schema.h"
#include "wire/kv.h"

enum { COMMIT_BYTES = 32 << 20, COMMIT_KEYS = 100000, VALUE_BYTES_MAX = 1 << 20, BLOCK = 4096 };
enum { TEXT_BYTES = 256 << 20 }; /* so much that a compressor finds no value twice */

struct fill {
    const char *path;
    const char *prefix;
    uint64_t keys;
    size_t value_bytes;
    bool is_sparse;
    bool is_kube;
    uint8_t *values; /* each value is a slice of it */
    size_t values_len;
    struct prng prng;
};

static void die(const char *what, int err)
{
    (void)fprintf(stderr, "cairn_fill_db: %s: %s\n", what, err_text(err));
    exit(1);
}

/* ---- sparse file wrapper ---- */

static struct env_disk_ops disk_ops;
static struct env_file_ops file_ops;
static const struct env_disk_ops *real_disk;
static const struct env_file_ops *real_file;
static uint64_t written_end; /* the file is a hole from this offset on */

static bool is_zero(const uint8_t *p, size_t len)
{
    return p[0] == 0 && memcmp(p, p + 1, len - 1) == 0;
}

static int write_part(struct env_file *f, struct slice part, uint64_t off)
{
    int err = 0;
    ensure(off % BLOCK == 0);
    for (size_t i = 0; err == 0 && i < part.len;) {
        size_t n = 0;
        while (i + n < part.len && !is_zero(part.data + i + n, BLOCK)) {
            n += BLOCK;
        }
        struct slice piece = slice_make(part.data + i, n);
        err = n > 0 ? real_file->write_at(f, &piece, 1, off + i) : 0;
        i += n > 0 ? n : BLOCK;
    }
    return err;
}

static int write_sparse(struct env_file *f, const struct slice *parts, size_t count, uint64_t off)
{
    int err = 0;
    for (size_t i = 0; err == 0 && i < count; i++) {
        bool is_new = off >= written_end;
        err = is_new ? write_part(f, parts[i], off) : real_file->write_at(f, &parts[i], 1, off);
        off += parts[i].len;
        written_end = off > written_end ? off : written_end;
    }
    return err;
}

static int open_sparse(struct env_disk *d, const char *path, unsigned flags, uint32_t mode,
                       struct env_file **out)
{
    int err = real_disk->open(d, path, flags, mode, out);
    if (err == 0 && real_file == NULL) { /* the first file opened is the database */
        real_file = (*out)->ops;
        file_ops = *real_file;
        file_ops.write_at = write_sparse;
        (*out)->ops = &file_ops;
        err = real_file->size(*out, &written_end);
    }
    return err;
}

static void make_sparse(struct env_disk *d)
{
    real_disk = d->ops;
    disk_ops = *real_disk;
    disk_ops.open = open_sparse;
    d->ops = &disk_ops;
}

/* ---- records ---- */

static int put(struct fill *f, struct bolt_bucket *b, struct arena *a, uint64_t n, int64_t rev)
{
    const uint64_t large_prime = 2654435761;
    char key[64];
    n = f->is_kube ? n * large_prime % f->keys : n;
    int len = snprintf(key, sizeof(key), "%s%010llu", f->prefix, (unsigned long long)n);
    size_t from = f->is_sparse ? 0 : prng_below(&f->prng, f->values_len - f->value_bytes + 1);
    const struct wire_kv kv = {
        .key = slice_make(key, (size_t)len),
        .create_revision = rev,
        .mod_revision = rev,
        .version = 1,
        .value = slice_make(f->values + from, f->value_bytes),
    };
    size_t size = wire_kv_size(&kv);
    uint8_t *record = arena_alloc(a, size);
    uint8_t *rev_key = arena_alloc(a, BACKEND_TOMBSTONE_BYTES);
    wire_kv_encode(&kv, record);
    size_t rev_key_len = backend_rev_encode((struct backend_rev){rev, 0, false}, rev_key);
    return bolt_bucket_put_ref(b, slice_make(rev_key, rev_key_len), slice_make(record, size));
}

/* Writes one batch of keys in a single transaction, and advances *n and *rev. */
static int commit(struct fill *f, struct bolt_db *db, uint64_t *n, int64_t *rev)
{
    struct bolt_tx *tx;
    struct bolt_bucket *b;
    struct arena a;
    int err = bolt_tx_begin(db, true, &tx);
    if (err != 0) {
        return err;
    }
    arena_init(&a, 1 << 20);
    err = bolt_bucket_open(tx, NULL, 0, SLICE_LIT("key"), &b);
    if (err == 0) {
        bolt_bucket_pack(b);
    }
    uint64_t batch_keys = COMMIT_BYTES / (f->value_bytes + 100) + 1;
    batch_keys = batch_keys < COMMIT_KEYS ? batch_keys : COMMIT_KEYS;
    for (uint64_t i = 0; err == 0 && i < batch_keys && *n < f->keys; i++) {
        err = put(f, b, &a, (*n)++, ++*rev);
    }
    if (err == 0) {
        err = bolt_tx_commit(tx);
    } else {
        bolt_tx_rollback(tx);
    }
    arena_deinit(&a);
    return err;
}

static int last_revision(struct bolt_db *db, int64_t *out)
{
    struct bolt_tx *tx;
    int err = bolt_tx_begin(db, false, &tx);
    if (err == 0) {
        err = schema_last_revision(tx, out);
        *out = *out == 0 ? 1 : *out; /* an empty store is at revision 1 */
        bolt_tx_rollback(tx);
    }
    return err;
}

static void fill(struct fill *f, struct env *env)
{
    struct buf error = BUF_INIT;
    struct bolt_db *db;
    int64_t rev;
    if (f->is_sparse) {
        make_sparse(env->disk);
    }
    const struct bolt_options opts = {
        .disk = env->disk,
        .path = f->path,
        .no_sync = true, /* the member syncs the file when it starts */
        .record_bucket = "key",
        .force_freelist_scan = true,
        .error = &error,
    };
    int err = bolt_db_open(&opts, &db);
    if (err != 0) {
        die(error.len > 0 ? buf_cstr(&error) : f->path, err);
    }
    err = last_revision(db, &rev);
    for (uint64_t n = 0; err == 0 && n < f->keys;) {
        err = commit(f, db, &n, &rev);
    }
    if (err != 0) {
        die("writing", err);
    }
    bolt_db_close(db);
}

static void values_make(struct fill *f)
{
    f->values_len = f->is_kube ? TEXT_BYTES : 2 * f->value_bytes;
    f->values = mem_zalloc(f->values_len + 1);
    prng_init(&f->prng, 1);
    if (f->is_kube) {
        load_fill_text(&f->prng, f->values, f->values_len);
    } else if (!f->is_sparse) {
        for (size_t i = 0; i < f->values_len; i++) {
            f->values[i] = (uint8_t)prng_next(&f->prng);
        }
    }
}

int main(int argc, char **argv)
{
    static const struct option options[] = {
        {"db", required_argument, NULL, 'd'},
        {"keys", required_argument, NULL, 'k'},
        {"value", required_argument, NULL, 'v'},
        {"prefix", required_argument, NULL, 'p'},
        {"sparse", no_argument, NULL, 's'},
        {"kube", no_argument, NULL, 'K'},
        {NULL, 0, NULL, 0},
    };
    struct fill f = {.prefix = "key/", .value_bytes = 256};
    for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        switch (c) {
        case 'd': f.path = optarg; break;
        case 'k': f.keys = strtoull(optarg, NULL, 10); break;
        case 'v': f.value_bytes = strtoull(optarg, NULL, 10); break;
        case 'p': f.prefix = optarg; break;
        case 's': f.is_sparse = true; break;
        case 'K': f.is_kube = true; break;
        default: return 2;
        }
    }
    if (f.path == NULL || f.value_bytes > VALUE_BYTES_MAX || strlen(f.prefix) > 50) {
        (void)fprintf(stderr, "usage: cairn_fill_db --db FILE --keys N --value BYTES [--prefix "
                              "key/] [--sparse | --kube]\n");
        return 2;
    }
    values_make(&f);
    struct env *env;
    if (os_env_create(&(struct os_options){.no_workers = true}, &env) != 0) {
        return 1;
    }
    fill(&f, env);
    os_env_destroy(env);
    mem_free(f.values);
    return 0;
}
