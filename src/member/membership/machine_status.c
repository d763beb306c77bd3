/* SPDX-License-Identifier: Apache-2.0 */
#include "membership/machine_status.h"

#include <inttypes.h>

#include "base/err.h"
#include "base/gocompat.h"
#include "base/hex.h"

static void line_add(struct buf *out, const char *key, struct slice value)
{
    buf_printf(out, "%s ", key);
    buf_append_slice(out, value);
    buf_append_byte(out, '\n');
}

void machine_status_members_append(const struct membership *members, struct buf *voters,
                                   struct buf *learners)
{
    for (size_t i = 0; i < members->count; i++) {
        const struct member *m = &members->members[i];
        struct buf *out = m->is_learner ? learners : voters;
        if (member_is_started(m) && m->peer_urls.count > 0) {
            buf_printf(out, "%s%s=%s", out->len > 0 ? "," : "", m->name, m->peer_urls.items[0]);
        }
    }
}

void machine_status_encode(const struct machine_status *p, struct buf *out)
{
    line_add(out, "name", p->name);
    line_add(out, "members", p->plan.members);
    buf_printf(out, "cluster %" PRIx64 "\n", p->plan.cluster_id);
    if (p->request_nonce != 0) {
        buf_printf(out, "request %" PRIu64 "\n", p->request_nonce);
    }
    if (p->nonce != 0) {
        buf_printf(out, "nonce %" PRIu64 "\n", p->nonce);
        line_add(out, "token", p->token);
        line_add(out, "problem", p->problem);
    }
    if (p->markers.len > 0 || p->has_data) {
        const struct restore_position *at = &p->position;
        line_add(out, "markers", p->markers);
        line_add(out, "voters", p->voters);
        line_add(out, "learners", p->learners);
        buf_printf(out,
                   "marked %d\ndata %d\ndata-cluster %" PRIu64 "\ndata-revision %" PRIu64
                   "\nunapplied %" PRIu64 "\nterm %" PRIu64 "\nindex %" PRIu64 "\n",
                   p->is_marked, p->has_data, at->cluster_id, at->revision, at->unapplied, at->term,
                   at->index);
        buf_printf(out, "auth-version %" PRIu64 "\n", at->auth_version);
        buf_append_cstr(out, p->has_lost_files ? "lost-files 1\n" : "");
    }
    if (restore_machine_is_reported(&p->machine)) {
        const struct restore_machine *m = &p->machine;
        line_add(out, "data-dir", m->data_dir);
        line_add(out, "join", m->join_list);
        line_add(out, "replacement", p->replacement);
        buf_append_cstr(out, p->is_replaced ? "replaced 1\n" : "");
        buf_printf(
            out,
            "standby-of %d\nquota %" PRIu64 "\nfree %" PRIu64 "\noverhead %" PRIu64
            "\nunusable %d\naccepts-writes %d\nmember %" PRIu64 "\nleased-keys %" PRIu64 "\n",
            m->has_standby_source, m->quota_bytes, m->space.free_bytes, m->space.overhead_bytes,
            p->is_unusable, p->accepts_writes, p->member_id, p->leased_keys);
    }
}

static int field_decode(struct machine_status *p, struct slice key, struct slice value)
{
    const struct {
        const char *key;
        struct slice *text;
    } texts[] = {{"name", &p->name},
                 {"members", &p->plan.members},
                 {"token", &p->token},
                 {"problem", &p->problem},
                 {"markers", &p->markers},
                 {"replacement", &p->replacement},
                 {"voters", &p->voters},
                 {"learners", &p->learners},
                 {"data-dir", &p->machine.data_dir},
                 {"join", &p->machine.join_list}};
    const struct {
        const char *key;
        uint64_t *number;
        int bits;
    } numbers[] = {{"request", &p->request_nonce, 64},
                   {"nonce", &p->nonce, 64},
                   {"data-cluster", &p->position.cluster_id, 64},
                   {"data-revision", &p->position.revision, 62},
                   {"unapplied", &p->position.unapplied, 53},
                   {"term", &p->position.term, 64},
                   {"index", &p->position.index, 64},
                   {"auth-version", &p->position.auth_version, 64},
                   {"quota", &p->machine.quota_bytes, 64},
                   {"free", &p->machine.space.free_bytes, 64},
                   {"overhead", &p->machine.space.overhead_bytes, 62},
                   {"member", &p->member_id, 64},
                   {"leased-keys", &p->leased_keys, 64}};
    if (slice_equal_cstr(value, "1")) {
        p->is_marked |= slice_equal_cstr(key, "marked");
        p->has_lost_files |= slice_equal_cstr(key, "lost-files");
        p->has_data |= slice_equal_cstr(key, "data");
        p->machine.has_standby_source |= slice_equal_cstr(key, "standby-of");
        p->is_replaced |= slice_equal_cstr(key, "replaced");
        p->is_unusable |= slice_equal_cstr(key, "unusable");
        p->accepts_writes |= slice_equal_cstr(key, "accepts-writes");
    }
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        if (slice_equal_cstr(key, texts[i].key)) {
            *texts[i].text = value;
        }
    }
    int err = slice_equal_cstr(key, "cluster") ? hex_parse(value, &p->plan.cluster_id) : 0;
    for (size_t i = 0; err == 0 && i < ARRAY_LEN(numbers); i++) {
        if (slice_equal_cstr(key, numbers[i].key)) {
            err = gocompat_parse_uint(value, 10, numbers[i].bits, numbers[i].number);
        }
    }
    return err;
}

int machine_status_decode(struct slice text, struct machine_status *out)
{
    struct machine_status p = {0};
    if (text.len > MACHINE_STATUS_BYTES_MAX) {
        return ERR_MALFORMED;
    }
    while (text.len > 0) {
        const uint8_t *end = memchr(text.data, '\n', text.len);
        const uint8_t *space =
            end == NULL ? NULL : memchr(text.data, ' ', (size_t)(end - text.data));
        if (space == NULL) {
            return ERR_MALFORMED;
        }
        struct slice key = slice_make(text.data, (size_t)(space - text.data));
        struct slice value = slice_make(space + 1, (size_t)(end - space - 1));
        if (field_decode(&p, key, value) != 0) {
            return ERR_MALFORMED;
        }
        text = slice_skip(text, (size_t)(end - text.data) + 1);
    }
    if (p.name.len == 0) {
        return ERR_MALFORMED;
    }
    *out = p;
    return 0;
}
