/* SPDX-License-Identifier: Apache-2.0
 *
 * Splits a database into pieces and joins them again.
 *
 * Invariants: the optional copy is made before the first piece. Pieces are produced in order. A
 * join holds back at most the last SHA256_BYTES.
 */
#include "backup/repository/base_backup.h"

#include "base/err.h"
#include "bolt/whole_file.h"

enum { ZSTD_LEVEL = 3, FILE_MODE = 0600, PAGE_BYTES = 4096 };

/* ---- splitting ---- */

int backup_base_writer_begin(struct backup_base_writer *m, struct backend_view *view)
{
    uint64_t bytes = bolt_tx_size_bytes(backend_view_tx(view));
    m->piece_bytes = m->piece_bytes == 0 ? BACKUP_PIECE_BYTES : m->piece_bytes;
    ensure(m->piece_bytes <= BACKUP_PIECE_BYTES && m->piece_bytes % PAGE_BYTES == 0);
    uint64_t piece_count = (bytes + SHA256_BYTES + m->piece_bytes - 1) / m->piece_bytes;
    if (piece_count > BACKUP_PIECES_MAX) {
        return ERR_TOO_LARGE;
    }
    m->view = view;
    bolt_scrub_init(&m->verified);
    m->file_bytes = bytes;
    m->sha = sha256_create();
    m->buffer = mem_alloc(m->piece_bytes);
    m->header.kind = BACKUP_KIND_BASE;
    m->header.index = backend_view_index(view);
    m->header.piece_count = (uint32_t)piece_count;
    m->name.piece_count = (uint32_t)piece_count;
    m->name.piece = 0;
    return 0;
}

void backup_base_writer_end(struct backup_base_writer *m)
{
    uint8_t unused[SHA256_BYTES];
    if (m->sha != NULL) {
        sha256_finish(m->sha, unused);
    }
    if (m->buffer != NULL) {
        bolt_scrub_deinit(&m->verified);
    }
    mem_free(m->buffer);
    m->sha = NULL;
    m->buffer = NULL;
}

static int copy_begin(struct backup_base_writer *m, struct env_disk *disk, const char *path)
{
    const unsigned flags =
        ENV_OPEN_READ | ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_TRUNC | ENV_OPEN_BACKGROUND;
    int err = disk->ops->open(disk, path, flags, FILE_MODE, &m->copy);
    if (err != 0) {
        return err;
    }
    err = m->copy->ops->preallocate(m->copy, 2 * m->file_bytes);
    if (err != 0) {
        return err;
    }
    return m->copy->ops->truncate(m->copy, m->file_bytes);
}

int backup_base_writer_copy(struct backup_base_writer *m, struct env_disk *disk, const char *path)
{
    ensure(!m->is_copied && m->name.piece == 0);
    uint64_t left = m->file_bytes - m->copied;
    const struct slice part = {m->buffer, left < m->piece_bytes ? (size_t)left : m->piece_bytes};
    int err = m->copy == NULL ? copy_begin(m, disk, path) : 0;
    if (err != 0) {
        return err;
    }
    err = bolt_copy_read_verified(backend_view_tx(m->view), &m->verified, m->copied, m->buffer,
                                  part.len);
    if (err != 0) {
        return err;
    }
    err = m->copy->ops->write_at(m->copy, &part, 1, m->copied);
    if (err != 0) {
        return err;
    }
    m->copied += part.len;
    m->is_copied = m->copied == m->file_bytes;
    return m->is_copied ? ERR_END : 0;
}

static int file_read(struct backup_base_writer *m, uint64_t at, size_t len)
{
    size_t got = len;
    int err = m->is_copied ? m->copy->ops->read_at(m->copy, m->buffer, len, at, &got)
                           : bolt_copy_read_verified(backend_view_tx(m->view), &m->verified, at,
                                                     m->buffer, len);
    if (err != 0) {
        return err;
    }
    return got == len ? 0 : ERR_IO;
}

/* Reads the piece at offset `at` into m->buffer. The last piece ends with the checksum. */
static int piece_read(struct backup_base_writer *m, uint64_t at, size_t *len)
{
    uint64_t left = m->file_bytes - at;
    size_t n = left < m->piece_bytes ? (size_t)left : m->piece_bytes;
    int err = n == 0 ? 0 : file_read(m, at, n);
    if (err != 0) {
        return err;
    }
    if (n > 0) {
        sha256_update(m->sha, m->buffer, n);
    }
    if (at + n == m->file_bytes && n < m->piece_bytes) {
        /* The checksum fits, because the file size and the piece size are multiples of a page. */
        sha256_finish(m->sha, m->buffer + n);
        m->sha = NULL;
        n += SHA256_BYTES;
    }
    *len = n;
    return 0;
}

int backup_base_writer_next(struct backup_base_writer *m, struct rcbuf **out)
{
    ensure(m->name.piece <= m->name.piece_count);
    size_t len;
    if (m->name.piece == m->name.piece_count) {
        return ERR_END;
    }
    int err = piece_read(m, (uint64_t)m->name.piece * m->piece_bytes, &len);
    if (err != 0) {
        return err;
    }
    struct backup_packer *p = backup_packer_create(ZSTD_LEVEL);
    m->header.piece = ++m->name.piece;
    err = backup_packer_add(p, slice_make(m->buffer, len));
    if (err == 0) {
        err = backup_packer_finish(p, &m->header, out);
    }
    backup_packer_destroy(p);
    return err;
}

/* ---- joining ---- */

void backup_base_join_begin(struct backup_base_join *j, struct env_file *file)
{
    *j = (struct backup_base_join){.file = file, .sha = sha256_create()};
}

static int join_write(struct backup_base_join *j, struct slice bytes)
{
    if (bytes.len == 0) {
        return 0;
    }
    sha256_update(j->sha, bytes.data, bytes.len);
    int err = j->file->ops->write_at(j->file, &bytes, 1, j->offset);
    j->offset += bytes.len;
    return err;
}

/* Writes all but the last SHA256_BYTES received so far. */
static int join_bytes(void *arg, struct slice bytes)
{
    struct backup_base_join *j = arg;
    size_t total = j->tail_len + bytes.len;
    size_t writable = total > SHA256_BYTES ? total - SHA256_BYTES : 0;
    size_t from_tail = writable < j->tail_len ? writable : j->tail_len;
    int err = join_write(j, slice_make(j->tail, from_tail));
    if (err == 0) {
        err = join_write(j, slice_make(bytes.data, writable - from_tail));
    }
    memmove(j->tail, j->tail + from_tail, j->tail_len - from_tail);
    j->tail_len -= from_tail;
    size_t left = bytes.len - (writable - from_tail);
    ensure(j->tail_len + left <= SHA256_BYTES);
    memcpy(j->tail + j->tail_len, bytes.data + bytes.len - left, left);
    j->tail_len += left;
    return err;
}

int backup_base_join_add(struct backup_base_join *j, struct slice object,
                         const struct backup_base *name)
{
    struct backup_header header;
    struct slice content;
    int err = backup_header_read(object, &header, &content);
    if (err != 0) {
        return err;
    }
    if (header.kind != BACKUP_KIND_BASE || header.piece != name->piece ||
        header.piece_count != name->piece_count || header.to != name->revision ||
        header.piece != j->piece + 1 ||
        (j->piece_count > 0 && header.piece_count != j->piece_count) ||
        header.raw_bytes > BACKUP_PIECE_BYTES) {
        return ERR_CORRUPT;
    }
    j->piece = header.piece;
    j->piece_count = header.piece_count;
    return backup_unpack(&header, content, join_bytes, j);
}

int backup_base_join_end(struct backup_base_join *j)
{
    uint8_t sum[SHA256_BYTES];
    sha256_finish(j->sha, sum);
    j->sha = NULL;
    bool is_complete =
        j->piece_count > 0 && j->piece == j->piece_count && j->tail_len == SHA256_BYTES;
    return is_complete && memcmp(sum, j->tail, SHA256_BYTES) == 0 ? 0 : ERR_CHECKSUM;
}
