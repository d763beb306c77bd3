/* SPDX-License-Identifier: Apache-2.0
 *
 * Encodes and decodes segments. The content is a protobuf message of repeated fields, so it can be
 * streamed one field at a time.
 */
#include "backup/repository/change_log.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/err.h"
#include "wire/kv.h"

enum { ZSTD_LEVEL = 1, FIELD_HEADER_BYTES = 2 * VARINT_BYTES_MAX };
enum { F_RECORD = 1, F_ROW = 2, F_LEASE_LIST = 3 };
/* A list of this size is repeated in every segment. With two uploaders, one may have stored a lease
 * that the other never saw. */
enum { SHORT_LEASE_LIST_BYTES = 1024 };
enum { RECORD_REV = 1, RECORD_VALUE };
enum { ROW_BUCKET = 1, ROW_KEY, ROW_VALUE };
enum { SCAN_STOP = 1 }; /* a callback result that ends the scan */

static const unsigned state_buckets[] = {SCHEMA_AUTH, SCHEMA_AUTH_USERS, SCHEMA_AUTH_ROLES,
                                         SCHEMA_MEMBERS, SCHEMA_CLUSTER};

bool backup_is_state_bucket(unsigned bucket)
{
    for (size_t i = 0; i < ARRAY_LEN(state_buckets); i++) {
        if (state_buckets[i] == bucket) {
            return true;
        }
    }
    return false;
}

/* ---- digests ---- */

/* The finalizer of SplitMix64 (Steele, Lea and Flood, 2014). */
static uint64_t mix(uint64_t x)
{
    x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
    return x ^ x >> 31;
}

uint64_t backup_record_hash(struct backend_rev rev, struct slice value)
{
    uint64_t position = mix((uint64_t)rev.main) + 2 * (uint64_t)rev.sub + rev.is_tombstone;
    return mix(mix(position) + ((uint64_t)value.len << 32 | crc32c(0, value.data, value.len)));
}

struct digest_scan {
    int64_t to;
    uint64_t sum;
};

static int digest_record(void *arg, struct backend_rev rev, struct slice value)
{
    struct digest_scan *d = arg;
    if (rev.main > d->to) {
        return ERR_END;
    }
    d->sum += backup_record_hash(rev, value);
    return 0;
}

int backup_digest_add(struct backend_view *view, int64_t from, int64_t to, uint64_t *sum)
{
    struct digest_scan d = {to, *sum};
    int err = from >= to ? ERR_END : backend_view_scan(view, from + 1, digest_record, &d);
    *sum = d.sum;
    return err == ERR_END ? 0 : err;
}

struct auth_state {
    bool is_enabled;
    uint64_t revision;
};

static int on_auth_row(void *arg, struct slice key, struct slice value)
{
    struct auth_state *a = arg;
    return schema_auth_decode(key, value, &a->is_enabled, &a->revision);
}

int backup_auth_version_read(struct bolt_tx *tx, uint64_t *out)
{
    struct auth_state a = {0};
    int err = schema_bucket_walk(tx, SCHEMA_AUTH, on_auth_row, &a);
    *out = backup_auth_version(a.revision, a.is_enabled);
    return err == ERR_NOT_FOUND ? 0 : err;
}

/* ---- writing ---- */

struct encoder {
    struct backup_segment_writer *m;
    struct backup_packer *pack;
    struct buf field; /* the field being encoded */
    int64_t *leases;
    size_t lease_count;
    size_t lease_cap;
};

static void lease_add(struct encoder *k, int64_t id)
{
    if (id == 0 || (k->lease_count > 0 && k->leases[k->lease_count - 1] == id)) {
        return;
    }
    if (k->lease_count == k->lease_cap) {
        k->lease_cap = k->lease_cap == 0 ? 64 : 2 * k->lease_cap;
        k->leases = mem_realloc(k->leases, k->lease_cap * sizeof(*k->leases));
    }
    k->leases[k->lease_count++] = id;
}

static int add_field(struct encoder *k, uint32_t field)
{
    wire_close_message(&k->field, 0, field);
    int err = backup_packer_add(k->pack, buf_slice(&k->field));
    buf_clear(&k->field);
    return err;
}

static int on_record(void *arg, struct backend_rev rev, struct slice value)
{
    struct encoder *k = arg;
    struct backup_header *h = &k->m->header;
    struct wire_kv kv;
    if (rev.main > k->m->newest) {
        return ERR_END;
    }
    if (rev.main > h->to && backup_packer_bytes(k->pack) >= BACKUP_SEGMENT_BYTES) {
        return SCAN_STOP;
    }
    int err = wire_kv_decode(value, &kv);
    if (err != 0) {
        return err;
    }
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    wire_append_bytes(&k->field, RECORD_REV, slice_make(key, backend_rev_encode(rev, key)));
    wire_append_bytes(&k->field, RECORD_VALUE, value);
    lease_add(k, kv.lease);
    h->to = rev.main;
    k->m->digest.value += backup_record_hash(rev, value);
    k->m->records++;
    return add_field(k, F_RECORD);
}

static int lease_compare(const void *a, const void *b)
{
    const int64_t *x = a;
    const int64_t *y = b;
    return *x < *y ? -1 : *x > *y;
}

static void row_append(struct buf *out, unsigned bucket, struct slice key, struct slice value)
{
    size_t start = out->len;
    wire_append_bytes(out, ROW_BUCKET, slice_cstr(SCHEMA_BUCKET_NAMES[bucket]));
    wire_append_bytes(out, ROW_KEY, key);
    wire_append_bytes(out, ROW_VALUE, value);
    wire_close_message(out, start, F_ROW);
}

/* Appends the leases that the records use. A missing lease is skipped: its keys were deleted when
 * it was revoked, which may be in the next segment. */
static int add_leases(struct encoder *k)
{
    int err = 0;
    if (k->lease_count > 1) {
        qsort(k->leases, k->lease_count, sizeof(*k->leases), lease_compare);
    }
    for (size_t i = 0; err == 0 && i < k->lease_count; i++) {
        uint8_t id[SCHEMA_LEASE_KEY_BYTES];
        struct backend_record row;
        if (i > 0 && k->leases[i] == k->leases[i - 1]) {
            continue;
        }
        store_be64(id, (uint64_t)k->leases[i]);
        struct slice key = slice_make(id, sizeof(id));
        err = backend_view_get(k->m->view, SCHEMA_LEASE, key, &row);
        if (err == 0) {
            row_append(&k->field, SCHEMA_LEASE, key, row.value);
            backend_record_release(&row);
            err = backup_packer_add(k->pack, buf_slice(&k->field));
            buf_clear(&k->field);
        } else if (err == ERR_NOT_FOUND) {
            err = 0;
        }
    }
    return err;
}

struct rows {
    struct buf *out;
    unsigned bucket;
};

static int on_state_row(void *arg, struct slice key, struct slice value)
{
    const struct rows *r = arg;
    row_append(r->out, r->bucket, key, value);
    return 0;
}

static int state_rows(struct backend_view *view, struct buf *out)
{
    int err = 0;
    for (size_t i = 0; err == 0 && i < ARRAY_LEN(state_buckets); i++) {
        struct rows r = {out, state_buckets[i]};
        err = schema_bucket_walk(backend_view_tx(view), (enum schema_bucket)r.bucket, on_state_row,
                                 &r);
    }
    struct backend_record v;
    struct slice key = SLICE_LIT(SCHEMA_META_STORAGE_VERSION);
    if (err == 0) {
        err = backend_view_get(view, SCHEMA_META, key, &v);
    }
    if (err == 0) {
        row_append(out, SCHEMA_META, key, v.value);
        backend_record_release(&v);
    }
    return err == ERR_NOT_FOUND ? 0 : err;
}

static int add_state(struct encoder *k)
{
    uint8_t hash[SHA256_BYTES];
    int err = state_rows(k->m->view, &k->field);
    struct sha256 *sha = sha256_create();
    sha256_update(sha, k->field.data, k->field.len);
    sha256_finish(sha, hash);
    if (err == 0 && memcmp(hash, k->m->hashes.state, SHA256_BYTES) != 0) {
        memcpy(k->m->hashes.state, hash, SHA256_BYTES);
        k->m->header.has_state = true;
        err = backup_packer_add(k->pack, buf_slice(&k->field));
    }
    buf_clear(&k->field);
    return err;
}

struct lease_list {
    struct buf *out;
    uint64_t last_id;
};

static int on_lease_row(void *arg, struct slice key, struct slice value)
{
    struct lease_list *l = arg;
    struct schema_lease lease;
    uint8_t bytes[2 * VARINT_BYTES_MAX];
    (void)key;
    int err = schema_lease_decode(value, &lease);
    if (err == 0) {
        size_t n = varint_put(bytes, (uint64_t)lease.id - l->last_id);
        buf_append(l->out, bytes, n + varint_put(bytes + n, (uint64_t)lease.ttl_s));
        l->last_id = (uint64_t)lease.id;
    }
    return err;
}

static int add_lease_list(struct encoder *k)
{
    struct lease_list l = {.out = &k->field};
    int err = schema_bucket_walk(backend_view_tx(k->m->view), SCHEMA_LEASE, on_lease_row, &l);
    err = err == ERR_NOT_FOUND ? 0 : err;
    uint64_t hash = fnv1a64(k->field.data, k->field.len);
    if (err == 0 && (hash != k->m->hashes.leases || k->field.len <= SHORT_LEASE_LIST_BYTES)) {
        k->m->hashes.leases = hash;
        err = add_field(k, F_LEASE_LIST);
    }
    buf_clear(&k->field);
    return err;
}

/* Drops the marks after the segment's last revision. Returns a time at which that revision had been
 * reached. */
static int64_t marks_truncate(struct backup_header *h, int64_t now_s)
{
    size_t n = 0;
    while (n < h->mark_count && h->marks[n].revision <= h->to) {
        n++;
    }
    int64_t end_s = n < h->mark_count ? h->marks[n].time_s : now_s;
    h->mark_count = n;
    return n > 0 && end_s < h->marks[n - 1].time_s ? h->marks[n - 1].time_s : end_s;
}

static int segment_encode(struct encoder *k)
{
    struct backup_segment_writer *m = k->m;
    struct backup_header *h = &m->header;
    h->kind = BACKUP_KIND_LOG;
    h->to = h->from;
    h->index = backend_view_index(m->view);
    int err = backup_digest_add(m->view, m->digest_to, h->from, &m->digest.value);
    if (err == 0) {
        err = backup_auth_version_read(backend_view_tx(m->view), &h->auth_version);
    }
    if (err == 0) {
        err = backend_view_scan(m->view, h->from + 1, on_record, k);
    }
    if (err == ERR_END) {
        /* the last revision may have no record */
        h->to = m->newest > h->to ? m->newest : h->to;
        err = 0;
    }
    err = err == SCAN_STOP ? 0 : err;
    m->is_partial = m->is_partial || h->to < m->newest;
    m->name = (struct backup_segment){
        .to = h->to, .from = h->from, .time_s = marks_truncate(h, m->now_s)};
    bool has_same_users =
        h->mark_count > 0 && h->marks[h->mark_count - 1].auth_version == h->auth_version;
    if (err != 0) {
        return err;
    }
    err = add_leases(k);
    if (err != 0) {
        return err;
    }
    if (!(m->is_partial && !has_same_users)) {
        err = add_state(k);
    }
    if (err != 0) {
        return err;
    }
    if (!m->is_partial) {
        err = add_lease_list(k);
    }
    if (err != 0) {
        return err;
    }
    err = backup_fingerprint(m->view, h->to, &m->name.fingerprint);
    if (err != 0) {
        return err;
    }
    return backup_packer_finish(k->pack, h, &m->object);
}

int backup_segment_write(struct backup_segment_writer *m)
{
    ensure(m->digest_to <= m->header.from && m->header.from <= m->newest);
    struct encoder k = {.m = m, .pack = backup_packer_create(ZSTD_LEVEL)};
    int err = segment_encode(&k);
    ensure(m->header.to <= m->newest);
    backup_packer_destroy(k.pack);
    buf_deinit(&k.field);
    mem_free(k.leases);
    return err;
}

struct fingerprint_scan {
    struct sha256 *sha;
    int64_t rev;
};

static int fingerprint_record(void *arg, struct backend_rev rev, struct slice value)
{
    struct fingerprint_scan *p = arg;
    if (rev.main != p->rev) {
        return SCAN_STOP;
    }
    uint8_t key[BACKEND_TOMBSTONE_BYTES];
    sha256_update(p->sha, key, backend_rev_encode(rev, key));
    sha256_update(p->sha, value.data, value.len);
    return 0;
}

int backup_fingerprint(struct backend_view *view, int64_t rev, uint32_t *out)
{
    uint8_t sum[SHA256_BYTES];
    struct fingerprint_scan p = {sha256_create(), rev};
    int err = backend_view_scan(view, rev, fingerprint_record, &p);
    sha256_finish(p.sha, sum);
    if (err != ERR_END && err != SCAN_STOP) {
        return err;
    }
    *out = load_be32(sum);
    return 0;
}

/* ---- reading ---- */

struct decoder {
    const struct backup_header *header;
    const struct backup_segment_reader *r;
    struct buf pending; /* input that does not form a complete field yet */
    struct backend_rev last;
};

static int read_record(struct decoder *x, struct slice field)
{
    struct wire_scan s;
    struct slice key = SLICE_NULL;
    struct slice value = SLICE_NULL;
    struct backend_rev rev;
    for (wire_scan_init(&s, field); wire_scan_next(&s);) {
        if (s.type == WIRE_LEN && s.field == RECORD_REV) {
            key = s.bytes;
        } else if (s.type == WIRE_LEN && s.field == RECORD_VALUE) {
            value = s.bytes;
        }
    }
    int err = s.err;
    if (err == 0) {
        err = backend_rev_decode(key, &rev);
    }
    if (err != 0) {
        return err;
    }
    bool is_above = rev.main > x->last.main || (rev.main == x->last.main && rev.sub > x->last.sub);
    if (!is_above || rev.main <= x->header->from || rev.main > x->header->to || rev.sub < 0) {
        return ERR_CORRUPT;
    }
    x->last = rev;
    return x->r->on_record(x->r->arg, rev, value);
}

static int bucket_of(struct slice name, struct slice key, unsigned *out)
{
    for (unsigned b = 0; b < SCHEMA_BUCKET_COUNT; b++) {
        if (slice_equal_cstr(name, SCHEMA_BUCKET_NAMES[b])) {
            *out = b;
            bool is_version =
                b == SCHEMA_META && slice_equal_cstr(key, SCHEMA_META_STORAGE_VERSION);
            return b == SCHEMA_LEASE || backup_is_state_bucket(b) || is_version ? 0 : ERR_CORRUPT;
        }
    }
    return ERR_CORRUPT;
}

static int read_row(struct decoder *x, struct slice field)
{
    struct wire_scan s;
    struct slice part[ROW_VALUE + 1] = {{NULL, 0}};
    unsigned bucket;
    for (wire_scan_init(&s, field); wire_scan_next(&s);) {
        if (s.type == WIRE_LEN && s.field < ARRAY_LEN(part)) {
            part[s.field] = s.bytes;
        }
    }
    int err = s.err;
    if (err == 0) {
        err = bucket_of(part[ROW_BUCKET], part[ROW_KEY], &bucket);
    }
    if (err == 0 && (part[ROW_KEY].len == 0 || part[ROW_KEY].len > BOLT_KEY_BYTES_MAX)) {
        err = ERR_CORRUPT;
    }
    if (err != 0 || x->r->on_row == NULL) {
        return err;
    }
    return x->r->on_row(x->r->arg, bucket, part[ROW_KEY], part[ROW_VALUE]);
}

int backup_lease_list_next(struct slice *list, struct schema_lease *lease)
{
    uint64_t step;
    uint64_t ttl_s;
    if (list->len == 0) {
        return ERR_END;
    }
    size_t a = varint_get(list->data, list->len, &step);
    size_t b = a == 0 ? 0 : varint_get(list->data + a, list->len - a, &ttl_s);
    if (b == 0 || (uint64_t)lease->id + step == 0) {
        return ERR_MALFORMED;
    }
    *list = slice_skip(*list, a + b);
    lease->id = (int64_t)((uint64_t)lease->id + step);
    lease->ttl_s = (int64_t)ttl_s;
    return 0;
}

static int read_lease_list(struct decoder *x, struct slice field)
{
    struct schema_lease lease = {0};
    struct slice rest = field;
    int err = 0;
    while (err == 0) {
        err = backup_lease_list_next(&rest, &lease);
    }
    if (err == ERR_END && x->r->on_lease_list != NULL) {
        x->r->on_lease_list(x->r->arg, field);
    }
    return err == ERR_END ? 0 : err;
}

/* Decodes one field and sets *used to its size. Returns ERR_AGAIN if the field is incomplete. */
static int read_field(struct decoder *x, struct slice in, size_t *used)
{
    uint64_t tag;
    uint64_t len;
    size_t a = varint_get(in.data, in.len, &tag);
    size_t b = a == 0 ? 0 : varint_get(in.data + a, in.len - a, &len);
    if (b == 0) {
        return in.len >= FIELD_HEADER_BYTES ? ERR_MALFORMED : ERR_AGAIN;
    }
    if ((tag & 7) != WIRE_LEN || len > BACKUP_RECORD_BYTES_MAX) {
        return ERR_MALFORMED;
    }
    if (len > in.len - a - b) {
        return ERR_AGAIN;
    }
    struct slice field = slice_make(in.data + a + b, (size_t)len);
    *used = a + b + (size_t)len;
    if (tag >> 3 == F_RECORD) {
        return read_record(x, field);
    }
    if (tag >> 3 == F_ROW) {
        return read_row(x, field);
    }
    if (tag >> 3 == F_LEASE_LIST) {
        return read_lease_list(x, field);
    }
    return 0;
}

static int on_bytes(void *arg, struct slice bytes)
{
    struct decoder *x = arg;
    size_t used = 0;
    size_t n;
    int err;
    if (buf_try_reserve(&x->pending, bytes.len) != 0) {
        return ERR_NOMEM;
    }
    buf_append_slice(&x->pending, bytes);
    while ((err = read_field(x, slice_skip(buf_slice(&x->pending), used), &n)) == 0) {
        used += n;
    }
    buf_consume(&x->pending, used);
    return err == ERR_AGAIN ? 0 : err;
}

int backup_segment_read(const struct backup_header *header, struct slice content,
                        const struct backup_segment_reader *r)
{
    struct decoder x = {.header = header, .r = r, .last = {.main = -1}};
    int err = backup_unpack(header, content, on_bytes, &x);
    if (err == 0 && x.pending.len > 0) {
        err = ERR_CORRUPT;
    }
    buf_deinit(&x.pending);
    return err;
}
