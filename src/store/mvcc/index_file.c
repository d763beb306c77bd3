/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/index_file.h"

#include "base/bytes.h"
#include "base/err.h"
#include "base/hash.h"
#include "base/thread_role.h"
#include "base/strv.h"
#include "mvcc/internal.h"

enum {
    FILE_VERSION = 1,
    HEADER_BYTES = 40,
    BLOCK_HEADER_BYTES = 8,
    END_BYTES = 8,
    FILE_MODE = 0600,
    DIR_MODE = 0700,
    READAHEAD_BYTES = 8 << 20,
};
#define END_BIT 0x80000000u
#define MAGIC "cairnidx"
#define PREFIX "index-"
#define TMP_NAME PREFIX "tmp"

struct mvcc_index_file {
    struct env_disk *disk;
    char *dir;
    struct bolt_index_ref index;
    struct buf block;    /* block header and leaves */
    size_t written;      /* bytes of `block` written */
    struct buf next_key; /* where the scan resumes */
    struct {
        /* revisions of next_key when its header was packed; 0 if not a long history */
        uint32_t count;
        uint32_t packed;
    } history;
    uint64_t keys;
    bool is_scan_done; /* all keys are packed */
    bool is_done;
    struct env_file *file;
    uint64_t bytes;
    uint32_t crc; /* CRC of the previous block */
};

char *mvcc_index_file_path(const char *dir, const struct bolt_index_ref *index)
{
    struct buf name = BUF_INIT;
    buf_append_cstr(&name, PREFIX);
    buf_append_hex(&name, slice_make(index->id, sizeof(index->id)));
    char *path = env_path_join(dir, buf_cstr(&name));
    buf_deinit(&name);
    return path;
}

static uint32_t header_encode(const struct bolt_index_ref *index, uint8_t out[HEADER_BYTES])
{
    /* NOLINTNEXTLINE(bugprone-not-null-terminated-result): the format has no terminator. */
    memcpy(out, MAGIC, 8);
    store_le32(out + 8, FILE_VERSION);
    memcpy(out + 12, index->id, sizeof(index->id));
    store_le64(out + 28, (uint64_t)index->rev);
    uint32_t crc = crc32c(0, out, HEADER_BYTES - 4);
    store_le32(out + HEADER_BYTES - 4, crc);
    return crc;
}

/* ---- writing ---- */

struct mvcc_index_file *mvcc_index_file_begin(struct mvcc_store *s, struct env_disk *disk,
                                              const char *dir,
                                              const uint8_t id[BOLT_INDEX_ID_BYTES])
{
    assert_thread(THREAD_MAIN);
    ensure(s->txn_sub == 0);
    ensure(!mvcc_compact_has_dropped(s)); /* X3 */
    struct mvcc_index_file *f = mem_zalloc(sizeof(*f));
    f->disk = disk;
    f->dir = mem_strdup(dir);
    f->index.rev = s->current_rev;
    memcpy(f->index.id, id, sizeof(f->index.id));
    return f;
}

/* Records where the scan resumes, or that it is done. */
static void save_position(struct mvcc_index_file *f, const struct keytree_path *path, bool has_key)
{
    f->is_scan_done = !has_key;
    if (has_key) {
        struct keyview v;
        keytree_view(path, &v);
        keyview_copy_key(&v, &f->next_key);
    }
}

/* Packs the next piece of a long history. Returns false if more remains. */
static bool pack_history(struct mvcc_index_file *f, const struct keytree *tree)
{
    struct keytree_path path;
    struct keyview v;
    bool has_key = keytree_seek(tree, buf_slice(&f->next_key), &path);
    ensure(has_key);
    keytree_view(&path, &v);
    ensure(v.history != NULL && v.history->count >= f->history.count); /* X3 */
    uint32_t left = f->history.count - f->history.packed;
    uint32_t to = f->history.packed + (left < MVCC_INDEX_LONG_REVS ? left : MVCC_INDEX_LONG_REVS);
    keyhistory_save_revs(v.history, f->history.packed, to, &f->block);
    f->history.packed = to;
    if (to < f->history.count) {
        return false;
    }
    buf_append_slice(&f->block, keyhistory_key(v.history));
    f->keys++;
    f->history.count = f->history.packed = 0;
    save_position(f, &path, keytree_next(tree, &path));
    return true;
}

/* Packs leaves until the block has `bytes` bytes or a long history starts. */
static void pack_leaves(struct mvcc_index_file *f, const struct keytree *tree, size_t bytes)
{
    struct keytree_path path;
    bool has_key = keytree_seek(tree, buf_slice(&f->next_key), &path);
    while (has_key && f->block.len < bytes) {
        unsigned end = keyleaf_next_long_history(path.leaf, path.at, MVCC_INDEX_LONG_REVS);
        if (end == path.at) {
            struct keyview v;
            keytree_view(&path, &v);
            ensure(v.history != NULL);
            keyleaf_save_long_header(v.history, &f->block);
            f->history.count = v.history->count;
            break;
        }
        keyleaf_save(path.leaf, path.at, end, &f->block);
        f->keys += end - path.at;
        path.at = end - 1;
        has_key = keytree_next(tree, &path);
    }
    save_position(f, &path, has_key);
}

bool mvcc_index_file_pack(struct mvcc_index_file *f, const struct mvcc_store *s, size_t bytes)
{
    assert_thread(THREAD_MAIN);
    ensure(!f->is_done);
    const struct keytree *tree = &s->index.tree;
    if (f->history.count > 0) {
        return pack_history(f, tree);
    }
    if (f->written < f->block.len || f->is_scan_done) {
        return true;
    }
    buf_clear(&f->block);
    f->written = 0;
    (void)buf_extend(&f->block, BLOCK_HEADER_BYTES);
    pack_leaves(f, tree, bytes);
    return f->history.count == 0;
}

static int append(struct mvcc_index_file *f, struct slice bytes)
{
    int err = f->file->ops->write_at(f->file, &bytes, 1, f->bytes);
    f->bytes += bytes.len;
    return err;
}

static int open_new(struct mvcc_index_file *f)
{
    uint8_t head[HEADER_BYTES];
    char *path = env_path_join(f->dir, TMP_NAME);
    unsigned flags = ENV_OPEN_READ | ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_TRUNC;
    int err = env_mkdir_all(f->disk, f->dir, DIR_MODE);
    if (err == 0) {
        err = f->disk->ops->open(f->disk, path, flags, FILE_MODE, &f->file);
    }
    if (err == 0) {
        f->crc = header_encode(&f->index, head);
        err = append(f, slice_make(head, sizeof(head)));
    }
    mem_free(path);
    return err;
}

static int block_header_encode(struct mvcc_index_file *f, uint8_t *block, size_t len, uint32_t bits)
{
    if (len - BLOCK_HEADER_BYTES >= END_BIT) {
        return ERR_TOO_LARGE;
    }
    f->crc = crc32c(f->crc, block + BLOCK_HEADER_BYTES, len - BLOCK_HEADER_BYTES);
    store_le32(block, (uint32_t)(len - BLOCK_HEADER_BYTES) | bits);
    store_le32(block + 4, f->crc);
    return 0;
}

/* Writes and syncs one small chunk, so that a WAL fsync never waits for more. */
static int write_chunk(struct mvcc_index_file *f)
{
    struct slice rest = slice_skip(buf_slice(&f->block), f->written);
    int err = f->written == 0 ? block_header_encode(f, f->block.data, f->block.len, 0) : 0;
    rest.len = rest.len < MVCC_INDEX_WRITE_BYTES ? rest.len : MVCC_INDEX_WRITE_BYTES;
    if (err == 0) {
        err = append(f, rest);
    }
    f->written += rest.len;
    io_priority_yield(&f->disk->io_priority);
    if (err != 0) {
        return err;
    }
    return f->file->ops->sync_data(f->file);
}

static void close_file(struct mvcc_index_file *f)
{
    if (f->file != NULL) {
        f->file->ops->close(f->file);
        f->file = NULL;
    }
}

/* Writes the end marker, syncs the file and renames it into place (X2). */
static int finish(struct mvcc_index_file *f)
{
    uint8_t end[BLOCK_HEADER_BYTES + END_BYTES];
    store_le64(end + BLOCK_HEADER_BYTES, f->keys);
    int err = block_header_encode(f, end, sizeof(end), END_BIT);
    if (err == 0) {
        err = append(f, slice_make(end, sizeof(end)));
    }
    if (err == 0) {
        err = f->file->ops->sync(f->file);
    }
    close_file(f);
    if (err != 0) {
        return err;
    }
    char *tmp = env_path_join(f->dir, TMP_NAME);
    char *path = mvcc_index_file_path(f->dir, &f->index);
    err = f->disk->ops->rename(f->disk, tmp, path);
    if (err == 0) {
        err = f->disk->ops->sync_dir(f->disk, f->dir);
    }
    mem_free(path);
    mem_free(tmp);
    f->is_done = err == 0;
    return err;
}

int mvcc_index_file_write(struct mvcc_index_file *f)
{
    assert_thread(THREAD_WORKER);
    ensure(!f->is_done);
    int err = f->file == NULL ? open_new(f) : 0;
    if (err == 0 && f->block.len > BLOCK_HEADER_BYTES && f->written < f->block.len) {
        err = write_chunk(f);
    }
    bool is_all_written =
        f->is_scan_done && (f->written == f->block.len || f->block.len == BLOCK_HEADER_BYTES);
    if (err == 0 && is_all_written) {
        return finish(f);
    }
    return err;
}

bool mvcc_index_file_is_done(const struct mvcc_index_file *f)
{
    return f->is_done;
}

uint64_t mvcc_index_file_bytes(const struct mvcc_index_file *f)
{
    return f->bytes;
}

struct bolt_index_ref mvcc_index_file_id(const struct mvcc_index_file *f)
{
    return f->index;
}

void mvcc_index_file_end(struct mvcc_index_file *f)
{
    if (f != NULL) {
        close_file(f);
        buf_deinit(&f->block);
        buf_deinit(&f->next_key);
        mem_free(f->dir);
        mem_free(f);
    }
}

/* ---- reading ---- */

struct reader {
    struct env_file *file;
    uint64_t at;
    uint64_t size;
    uint64_t prefetched; /* readahead was requested up to this offset */
    uint32_t crc;
    struct buf block;
};

/* Requests readahead, so that the disk reads while blocks are being parsed. */
static void read_ahead(struct reader *r)
{
    if (r->file->ops->prefetch != NULL && r->prefetched < r->at + READAHEAD_BYTES / 2) {
        r->prefetched = r->prefetched > r->at ? r->prefetched : r->at;
        r->file->ops->prefetch(r->file, r->prefetched, READAHEAD_BYTES);
        r->prefetched += READAHEAD_BYTES;
    }
}

static int read_next(struct reader *r, size_t len)
{
    size_t n = 0;
    buf_clear(&r->block);
    if (len > r->size - r->at) {
        return ERR_TRUNCATED;
    }
    int err = buf_try_reserve(&r->block, len);
    if (err != 0) {
        if (err != 0) {
            return err;
        }
        return ERR_TRUNCATED;
    }
    err = r->file->ops->read_at(r->file, r->block.data, len, r->at, &n);
    if (err != 0) {
        return err;
    }
    if (n < len) {
        return ERR_TRUNCATED;
    }
    r->block.len = len;
    r->at += len;
    return 0;
}

static int read_header(struct reader *r, const struct bolt_index_ref *index)
{
    uint8_t expected_header[HEADER_BYTES];
    int err = r->file->ops->size(r->file, &r->size);
    if (err != 0) {
        return err;
    }
    err = read_next(r, HEADER_BYTES);
    if (err != 0) {
        return err;
    }
    r->crc = header_encode(index, expected_header);
    return memcmp(expected_header, r->block.data, HEADER_BYTES) == 0 ? 0 : ERR_VERSION;
}

/* Reads one block and verifies its checksum. Sets *out_is_end for the end marker. */
static int read_block(struct reader *r, bool *out_is_end)
{
    int err = read_next(r, BLOCK_HEADER_BYTES);
    if (err != 0) {
        return err;
    }
    read_ahead(r);
    uint32_t len = load_le32(r->block.data);
    uint32_t crc = load_le32(r->block.data + 4);
    err = read_next(r, len & ~END_BIT);
    if (err != 0) {
        return err;
    }
    r->crc = crc32c(r->crc, r->block.data, r->block.len);
    *out_is_end = (len & END_BIT) != 0;
    return r->crc == crc ? 0 : ERR_CHECKSUM;
}

int mvcc_index_block_load(struct slice block, struct keyindex *x)
{
    while (block.len > 0) {
        struct keyleaf *leaf = keyleaf_load(&block);
        if (leaf == NULL) {
            return ERR_CORRUPT;
        }
        if (!keytree_append(&x->tree, leaf)) {
            keyleaf_destroy(leaf);
            return ERR_CORRUPT;
        }
    }
    return 0;
}

static int load_all(struct reader *r, const struct bolt_index_ref *index, struct keyindex *x)
{
    bool is_end = false;
    int err = read_header(r, index);
    while (err == 0 && !is_end) {
        err = read_block(r, &is_end);
        if (err == 0 && !is_end) {
            err = mvcc_index_block_load(buf_slice(&r->block), x);
        }
    }
    if (err != 0) {
        return err;
    }
    bool is_complete = r->block.len == END_BYTES && load_le64(r->block.data) == x->tree.key_count &&
                       r->at == r->size;
    return is_complete ? 0 : ERR_CORRUPT;
}

int mvcc_index_file_load(struct env_disk *disk, const char *dir, const struct bolt_index_ref *index,
                         struct keyindex *x)
{
    ensure(x->tree.key_count == 0);
    ensure(index->rev > 0);
    struct reader r = {.file = NULL};
    char *path = mvcc_index_file_path(dir, index);
    int err = disk->ops->open(disk, path, ENV_OPEN_READ, 0, &r.file);
    mem_free(path);
    if (err != 0) {
        return err;
    }
    err = load_all(&r, index, x);
    r.file->ops->close(r.file);
    buf_deinit(&r.block);
    if (err != 0) {
        keyindex_deinit(x);
        keyindex_init(x);
    }
    return err;
}

void mvcc_index_file_prune(struct env_disk *disk, const char *dir,
                           const struct bolt_index_ref *keep)
{
    struct strv names = {0};
    char *kept = mvcc_index_file_path(dir, keep);
    if (env_list_names(disk, dir, &names) == 0) {
        for (size_t i = 0; i < names.count; i++) {
            char *path = env_path_join(dir, names.items[i]);
            bool is_index = strncmp(names.items[i], PREFIX, strlen(PREFIX)) == 0;
            if (is_index && (keep->rev == 0 || strcmp(path, kept) != 0)) {
                (void)env_remove_large(disk, path); /* the next prune retries */
            }
            mem_free(path);
        }
    }
    strv_deinit(&names);
    mem_free(kept);
}
