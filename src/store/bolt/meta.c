/* SPDX-License-Identifier: Apache-2.0 */
#include "bolt/meta.h"

#include "base/bytes.h"
#include "base/error_text.h"
#include "base/hash.h"
#include "bolt/page.h"
#include "bolt/whole_file.h"

#define META_EXT_MAGIC 0x4E524943u /* "CIRN" */

enum {
    META_EXT_OFFSET = META_PAGE_BYTES,
    META_EXT_CHECKSUM_OFFSET = META_EXT_BYTES - 4,
    META_EXT_HAS_RECORDS = 1,
    META_EXT_HAS_FREE = 2,
};

_Static_assert((int)META_EXT_BYTES <= (int)BOLT_PAGE_SIZE_MIN,
               "fits in the page and in its first sector");
_Static_assert(META_EXT_BYTES <= 512, "written atomically with the meta fields");
_Static_assert(META_OFFSET + META_CHECKSUMMED_BYTES + 8 == META_PAGE_BYTES,
               "checksum is the last field");

uint64_t meta_raw_txid(const uint8_t *page)
{
    return load_le64(page + 64);
}

int meta_decode(const uint8_t *page, struct meta *out)
{
    if (load_le32(page + 16) != META_MAGIC) {
        return ERR_CORRUPT;
    }
    if (load_le32(page + 20) != META_VERSION) {
        return ERR_VERSION;
    }
    if (load_le64(page + 72) != fnv1a64(page + META_OFFSET, META_CHECKSUMMED_BYTES)) {
        return ERR_CHECKSUM;
    }
    *out = (struct meta){
        .page_size = load_le32(page + 24),
        .flags = load_le32(page + 28),
        .root = load_le64(page + 32),
        .sequence = load_le64(page + 40),
        .freelist = load_le64(page + 48),
        .hwm = load_le64(page + 56),
        .txid = load_le64(page + 64),
    };
    return 0;
}

void meta_encode(const struct meta *m, uint64_t id, uint8_t *page)
{
    ensure(id < 2);
    ensure(m->root >= 2);
    ensure(m->root < m->hwm);
    ensure(meta_page_size_is_usable(m->page_size));
    page_header_put(page, id, PAGE_META, 0, 0);
    store_le32(page + 16, META_MAGIC);
    store_le32(page + 20, META_VERSION);
    store_le32(page + 24, m->page_size);
    store_le32(page + 28, m->flags);
    store_le64(page + 32, m->root);
    store_le64(page + 40, m->sequence);
    store_le64(page + 48, m->freelist);
    store_le64(page + 56, m->hwm);
    store_le64(page + 64, m->txid);
    store_le64(page + 72, fnv1a64(page + META_OFFSET, META_CHECKSUMMED_BYTES));
}

int meta_choose(const uint8_t *page0, const uint8_t *page1, struct meta *out)
{
    bool is_first_newer = meta_raw_txid(page0) >= meta_raw_txid(page1);
    if (meta_decode(is_first_newer ? page0 : page1, out) == 0 ||
        meta_decode(is_first_newer ? page1 : page0, out) == 0) {
        return 0;
    }
    return meta_decode(page0, out);
}

bool meta_page_size_is_usable(uint32_t page_size)
{
    return page_size >= BOLT_PAGE_SIZE_MIN && page_size <= BOLT_PAGE_SIZE_MAX &&
           (page_size & (page_size - 1)) == 0;
}

int meta_validate(const struct meta *m, uint64_t file_bytes, struct buf *error)
{
    uint64_t size = m->page_size;
    if (!meta_page_size_is_usable(m->page_size)) {
        return error_append(error, ERR_CORRUPT, "invalid page size %u", m->page_size);
    }
    if (m->hwm > file_bytes / size) {
        return error_append(
            error, ERR_CORRUPT, "the file has %llu bytes, the meta page counts %llu pages of %u",
            (unsigned long long)file_bytes, (unsigned long long)m->hwm, m->page_size);
    }
    if (m->root < 2 || m->root >= m->hwm) {
        return error_append(error, ERR_CORRUPT, "root page %llu is out of bounds (%llu)",
                            (unsigned long long)m->root, (unsigned long long)m->hwm);
    }
    if (m->txid > META_TXID_MAX) {
        return error_append(error, ERR_CORRUPT, "transaction ID %llu is at its maximum",
                            (unsigned long long)m->txid);
    }
    if (m->freelist != META_NO_FREELIST && (m->freelist < 2 || m->freelist >= m->hwm)) {
        return error_append(error, ERR_CORRUPT, "freelist page %llu is out of bounds (%llu)",
                            (unsigned long long)m->freelist, (unsigned long long)m->hwm);
    }
    return 0;
}

void meta_ext_encode(const struct meta_ext *w, uint8_t *page)
{
    uint8_t *p = page + META_EXT_OFFSET;
    /* the meta fields must be written first, because the checksum covers them */
    ensure(load_le32(page + 16) == META_MAGIC);
    memset(p, 0, META_EXT_BYTES - META_EXT_OFFSET);
    store_le32(p, META_EXT_MAGIC);
    store_le32(p + 4, (w->records.is_known ? META_EXT_HAS_RECORDS : 0) |
                          (w->free.is_known ? META_EXT_HAS_FREE : 0));
    memcpy(p + 8, w->index.id, sizeof(w->index.id));
    store_le64(p + 24, (uint64_t)w->index.rev);
    store_le64(p + 32, w->records.count);
    store_le64(p + 40, w->records.sum);
    store_le32(p + 48, w->root_checksum);
    p[52] = w->root_pages;
    store_le64(p + 56, w->free.pages);
    store_le32(page + META_EXT_CHECKSUM_OFFSET, crc32c(0, page, META_EXT_CHECKSUM_OFFSET));
}

static bool has_valid_extension(const uint8_t *page)
{
    return load_le32(page + META_EXT_OFFSET) == META_EXT_MAGIC &&
           load_le32(page + META_EXT_CHECKSUM_OFFSET) == crc32c(0, page, META_EXT_CHECKSUM_OFFSET);
}

void meta_ext_decode(const uint8_t *page, struct meta_ext *out)
{
    const uint8_t *p = page + META_EXT_OFFSET;
    *out = (struct meta_ext){0};
    if (!has_valid_extension(page)) {
        return;
    }
    memcpy(out->index.id, p + 8, sizeof(out->index.id));
    out->index.rev = (int64_t)load_le64(p + 24);
    out->records = (struct bolt_rolling_checksum){
        .is_known = (load_le32(p + 4) & META_EXT_HAS_RECORDS) != 0,
        .count = load_le64(p + 32),
        .sum = load_le64(p + 40),
    };
    out->root_checksum = load_le32(p + 48);
    out->root_pages = p[52];
    out->free = (struct free_count){(load_le32(p + 4) & META_EXT_HAS_FREE) != 0, load_le64(p + 56)};
}

int meta_extension_load(const uint8_t *page0, const uint8_t *page1, struct meta *m)
{
    static const uint8_t zeros[META_EXT_BYTES - META_EXT_OFFSET];
    const uint8_t *pages[] = {page0, page1};
    /* Both pages have the same txid after `bbolt surgery revert-meta-page`, which changes the page ID
     * of the copy and thereby invalidates its extension. */
    for (size_t i = 0; i < 2; i++) {
        struct meta candidate;
        if (meta_decode(pages[i], &candidate) == 0 && candidate.txid == m->txid &&
            (has_valid_extension(pages[i]) ||
             memcmp(pages[i] + META_EXT_OFFSET, zeros, sizeof(zeros)) == 0)) {
            meta_ext_decode(pages[i], &m->ext);
            return 0;
        }
    }
    return ERR_CORRUPT;
}

const char *meta_error_text(int err)
{
    switch (err) {
    case ERR_VERSION: return "version mismatch";
    case ERR_CHECKSUM: return "checksum error";
    default: return "invalid database";
    }
}

uint64_t bolt_required_bytes(struct slice head)
{
    struct meta newest = {0}, m;
    uint64_t bytes;
    /* The first page may be torn, so the second one is sought at every possible page size. */
    for (uint64_t at = 0; at + META_PAGE_BYTES <= head.len;
         at = u64_max(2 * at, BOLT_PAGE_SIZE_MIN)) {
        if (meta_decode(head.data + at, &m) == 0 && (at == 0 || at == m.page_size) &&
            m.txid >= newest.txid) {
            newest = m;
        }
    }
    return __builtin_mul_overflow(newest.hwm, newest.page_size, &bytes) ? 0 : bytes;
}
