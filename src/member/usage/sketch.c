/* SPDX-License-Identifier: Apache-2.0 */
#include "usage/sketch.h"

#include "base/buf.h"
#include "base/bytes.h"

void sketch_init(struct sketch *s, size_t count)
{
    ensure(count >= SKETCH_WAYS && (count & (count - 1)) == 0);
    *s = (struct sketch){.rows = mem_zalloc(count * sizeof(*s->rows)),
                         .hashes = mem_zalloc(count * sizeof(*s->hashes)),
                         .count = count};
}

void sketch_deinit(struct sketch *s)
{
    mem_free(s->rows);
    mem_free(s->hashes);
}

/* A fast hash that is not collision-resistant. A collision affects only these statistics. */
static uint32_t hash_of(struct slice name)
{
    uint64_t h = name.len * UINT64_C(0x9e3779b97f4a7c15), last = 0;
    for (; name.len >= 8; name = slice_skip(name, 8)) {
        h = (h ^ load_le64(name.data)) * UINT64_C(0xff51afd7ed558ccd);
        h ^= h >> 32;
    }
    for (size_t i = 0; i < name.len; i++) {
        last = last << 8 | name.data[i];
    }
    h = (h ^ last) * UINT64_C(0xc4ceb9fe1a85ec53);
    return (uint32_t)(h >> 32);
}

static struct sketch_row *insert_row(struct sketch *s, size_t at, uint32_t hash, struct slice name)
{
    struct sketch_row *r = &s->rows[at];
    *r = (struct sketch_row){
        .id = ++s->insertions * s->count + at, .credit = 1, .name_len = (uint8_t)name.len};
    memcpy(r->name, name.data, name.len);
    s->hashes[at] = hash;
    return r;
}

/* Takes one credit from every row of a full set, and replaces the oldest row that had none. Returns
 * NULL if all had credit. */
static struct sketch_row *try_evict(struct sketch *s, size_t set, uint32_t hash, struct slice name)
{
    size_t victim = SIZE_MAX;
    for (size_t at = set; at < set + SKETCH_WAYS; at++) {
        struct sketch_row *r = &s->rows[at];
        if (r->credit > 0) {
            r->credit--;
        } else if (victim == SIZE_MAX || r->id < s->rows[victim].id) {
            victim = at;
        }
    }
    return victim == SIZE_MAX ? NULL : insert_row(s, victim, hash, name);
}

struct sketch_row *sketch_find(struct sketch *s, struct slice name)
{
    ensure(name.len <= SKETCH_NAME_MAX);
    uint32_t hash = hash_of(name);
    size_t set = hash & (s->count - 1) & ~(size_t)(SKETCH_WAYS - 1), at = set;
    for (; at < set + SKETCH_WAYS && s->rows[at].id != 0; at++) {
        if (s->hashes[at] == hash && slice_equal(sketch_row_name(&s->rows[at]), name)) {
            sketch_row_hit(&s->rows[at]);
            return &s->rows[at];
        }
    }
    return at < set + SKETCH_WAYS ? insert_row(s, at, hash, name) : try_evict(s, set, hash, name);
}
