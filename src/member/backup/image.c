/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/image: see the header.
 */
#include "backup/image.h"

#include "base/err.h"

enum { ZSTD_LEVEL = 3, FILE_MODE = 0600, PAGE_BYTES = 4096 };

/* ---- making ---- */

int backup_image_begin(struct backup_image_make *m, struct backend_view *view)
{
    uint64_t bytes = bolt_tx_size_bytes(backend_view_tx(view));
    m->piece_bytes = m->piece_bytes == 0 ? BACKUP_PIECE_BYTES : m->piece_bytes;
    ensure(m->piece_bytes <= BACKUP_PIECE_BYTES && m->piece_bytes % PAGE_BYTES == 0);
    uint64_t of = (bytes + SHA256_BYTES + m->piece_bytes - 1) / m->piece_bytes;
    if (of > BACKUP_PIECES_MAX) {
        return ERR_TOO_LARGE;
    }
    m->view = view;
    bolt_scrub_init(&m->verified);
    m->file_bytes = bytes;
    m->sha = sha256_create();
    m->room = mem_alloc(m->piece_bytes);
    m->head.kind = BACKUP_KIND_IMAGE;
    m->head.index = backend_view_index(view);
    m->head.of = (uint32_t)of;
    m->name.of = (uint32_t)of;
    m->name.piece = 0;
    return 0;
}

void backup_image_end(struct backup_image_make *m)
{
    uint8_t unused[SHA256_BYTES];
    if (m->sha != NULL) {
        sha256_finish(m->sha, unused);
    }
    if (m->room != NULL) {
        bolt_scrub_deinit(&m->verified);
    }
    mem_free(m->room);
    m->sha = NULL;
    m->room = NULL;
}

static int copy_begin(struct backup_image_make *m, struct env_disk *disk, const char *path)
{
    const unsigned flags =
        ENV_OPEN_READ | ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_TRUNC | ENV_OPEN_GENTLE;
    int err = disk->ops->open(disk, path, flags, FILE_MODE, &m->copy);
    err = err != 0 ? err : m->copy->ops->preallocate(m->copy, 2 * m->file_bytes);
    return err != 0 ? err : m->copy->ops->truncate(m->copy, m->file_bytes);
}

int backup_image_copy(struct backup_image_make *m, struct env_disk *disk, const char *path)
{
    uint64_t left = m->file_bytes - m->copied;
    const struct slice part = {m->room, left < m->piece_bytes ? (size_t)left : m->piece_bytes};
    int err = m->copy == NULL ? copy_begin(m, disk, path) : 0;
    err = err != 0 ? err
                   : bolt_copy_read_verified(backend_view_tx(m->view), &m->verified, m->copied,
                                             m->room, part.len);
    err = err != 0 ? err : m->copy->ops->write_at(m->copy, &part, 1, m->copied);
    if (err != 0) {
        return err;
    }
    m->copied += part.len;
    m->is_copied = m->copied == m->file_bytes;
    return m->is_copied ? ERR_END : 0;
}

static int file_read(struct backup_image_make *m, uint64_t at, size_t len)
{
    size_t got = len;
    int err = m->is_copied ? m->copy->ops->read_at(m->copy, m->room, len, at, &got)
                           : bolt_copy_read_verified(backend_view_tx(m->view), &m->verified, at,
                                                     m->room, len);
    return err != 0 ? err : got == len ? 0 : ERR_IO;
}

/* The piece's part of file and checksum, into room. */
static int piece_read(struct backup_image_make *m, uint64_t at, size_t *len)
{
    uint64_t left = m->file_bytes - at;
    size_t n = left < m->piece_bytes ? (size_t)left : m->piece_bytes;
    int err = n == 0 ? 0 : file_read(m, at, n);
    if (err != 0) {
        return err;
    }
    if (n > 0) {
        sha256_update(m->sha, m->room, n);
    }
    if (at + n == m->file_bytes && n < m->piece_bytes) {
        /* There is room for all of it: the file ends with a page, and so do pieces. */
        sha256_finish(m->sha, m->room + n);
        m->sha = NULL;
        n += SHA256_BYTES;
    }
    *len = n;
    return 0;
}

int backup_image_next(struct backup_image_make *m, struct rcbuf **out)
{
    size_t len;
    if (m->name.piece == m->name.of) {
        return ERR_END;
    }
    int err = piece_read(m, (uint64_t)m->name.piece * m->piece_bytes, &len);
    if (err != 0) {
        return err;
    }
    struct backup_pack *p = backup_pack_create(ZSTD_LEVEL);
    m->head.piece = ++m->name.piece;
    err = backup_pack_add(p, slice_make(m->room, len));
    err = err != 0 ? err : backup_pack_finish(p, &m->head, out);
    backup_pack_destroy(p);
    return err;
}

/* ---- joining ---- */

void backup_image_join_begin(struct backup_image_join *j, struct env_file *to)
{
    *j = (struct backup_image_join){.to = to, .sha = sha256_create()};
}

static int join_write(struct backup_image_join *j, struct slice bytes)
{
    if (bytes.len == 0) {
        return 0;
    }
    sha256_update(j->sha, bytes.data, bytes.len);
    int err = j->to->ops->write_at(j->to, &bytes, 1, j->at);
    j->at += bytes.len;
    return err;
}

/* The last SHA256_BYTES of all that came are kept back. */
static int join_bytes(void *arg, struct slice bytes)
{
    struct backup_image_join *j = arg;
    size_t all = j->tail_len + bytes.len;
    size_t out = all > SHA256_BYTES ? all - SHA256_BYTES : 0;
    size_t from_tail = out < j->tail_len ? out : j->tail_len;
    int err = join_write(j, slice_make(j->tail, from_tail));
    err = err != 0 ? err : join_write(j, slice_make(bytes.data, out - from_tail));
    memmove(j->tail, j->tail + from_tail, j->tail_len - from_tail);
    j->tail_len -= from_tail;
    size_t left = bytes.len - (out - from_tail);
    memcpy(j->tail + j->tail_len, bytes.data + bytes.len - left, left);
    j->tail_len += left;
    return err;
}

int backup_image_join_add(struct backup_image_join *j, struct slice object,
                          const struct backup_image *name)
{
    struct backup_head head;
    struct slice content;
    int err = backup_head_read(object, &head, &content);
    if (err != 0) {
        return err;
    }
    if (head.kind != BACKUP_KIND_IMAGE || head.piece != name->piece || head.of != name->of ||
        head.to != name->revision || head.piece != j->piece + 1 ||
        (j->of > 0 && head.of != j->of) || head.raw_bytes > BACKUP_PIECE_BYTES) {
        return ERR_CORRUPT;
    }
    j->piece = head.piece;
    j->of = head.of;
    return backup_unpack(&head, content, join_bytes, j);
}

int backup_image_join_end(struct backup_image_join *j)
{
    uint8_t sum[SHA256_BYTES];
    sha256_finish(j->sha, sum);
    j->sha = NULL;
    bool is_whole = j->of > 0 && j->piece == j->of && j->tail_len == SHA256_BYTES;
    return is_whole && memcmp(sum, j->tail, SHA256_BYTES) == 0 ? 0 : ERR_CHECKSUM;
}
