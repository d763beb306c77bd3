/* SPDX-License-Identifier: Apache-2.0 */
#include "membership/cluster_update.h"

#include "base/wire_scan.h"

static void update_init(struct cluster_update *u)
{
    *u = (struct cluster_update){.kind = CLUSTER_UPDATE_NONE};
}

void cluster_update_deinit(struct cluster_update *u)
{
    member_deinit(&u->member);
}

static int parse_version(struct slice text, struct cluster_update *out)
{
    if (semver_parse(text, &out->version) != 0) {
        return ERR_MALFORMED;
    }
    out->version.patch = 0;
    out->kind = CLUSTER_UPDATE_VERSION;
    return 0;
}

/* ---- internal requests ---- */

/* ClusterVersionSetRequest{1: version} */
static int decode_version_set(struct slice body, struct cluster_update *out)
{
    struct wire_scan s;
    struct slice text = SLICE_NULL;
    for (wire_scan_init(&s, body); wire_scan_next(&s);) {
        if (s.field == 1 && s.type == WIRE_LEN) {
            text = s.bytes;
        }
    }
    if (s.err != 0) {
        return s.err;
    }
    return parse_version(text, out);
}

/* Attributes{1: name, 2: client URLs} */
static int decode_attributes(struct slice body, struct cluster_update *out)
{
    struct wire_scan s;
    struct slice name = SLICE_LIT("");
    for (wire_scan_init(&s, body); wire_scan_next(&s);) {
        if (s.type == WIRE_LEN && s.field == 1) {
            name = s.bytes;
        } else if (s.type == WIRE_LEN && s.field == 2) {
            strv_add(&out->member.client_urls, s.bytes);
        }
    }
    if (s.err == 0) {
        out->member.name = mem_strndup(name.data, name.len);
        out->kind = CLUSTER_UPDATE_ATTRIBUTES;
    }
    return s.err;
}

/* ClusterMemberAttrSetRequest{1: member ID, 2: Attributes} */
static int decode_attr_set(struct slice body, struct cluster_update *out)
{
    struct wire_scan s;
    struct slice attributes = SLICE_NULL;
    for (wire_scan_init(&s, body); wire_scan_next(&s);) {
        if (s.field == 1 && s.type == WIRE_VARINT) {
            out->member.id = s.number;
        } else if (s.field == 2 && s.type == WIRE_LEN) {
            attributes = s.bytes;
        }
    }
    if (s.err != 0) {
        return s.err;
    }
    return decode_attributes(attributes, out);
}

int cluster_update_from_internal(const struct wire_internal *r, struct cluster_update *out)
{
    update_init(out);
    switch (r->which) {
    case WIRE_INTERNAL_CLUSTER_VERSION_SET: return decode_version_set(r->body, out);
    case WIRE_INTERNAL_MEMBER_ATTR_SET: return decode_attr_set(r->body, out);
    default: return 0;
    }
}

/* ---- v2 requests ---- */

/* Parses "/0/members/<hex>/attributes". */
static bool parse_attributes_path(struct slice path, uint64_t *out_id)
{
    struct slice head = SLICE_LIT("/0/members/"), tail = SLICE_LIT("/attributes");
    if (!slice_has_prefix(path, head) || path.len < head.len + tail.len) {
        return false;
    }
    struct slice id = slice_make(path.data + head.len, path.len - head.len - tail.len);
    struct slice end = slice_make(id.data + id.len, tail.len);
    return slice_equal(end, tail) && schema_id_parse(id, out_id) == 0;
}

int cluster_update_from_v2(const struct wire_v2_request *r, struct cluster_update *out)
{
    uint64_t id;
    update_init(out);
    if (!slice_equal_cstr(r->method, "PUT")) {
        return 0;
    }
    if (slice_equal_cstr(r->path, "/0/version")) {
        return parse_version(r->val, out);
    }
    if (!parse_attributes_path(r->path, &id)) {
        return 0;
    }
    member_init(&out->member);
    int err = member_json_parse(r->val, &out->member);
    if (err == 0) {
        out->member.id = id;
        out->kind = CLUSTER_UPDATE_ATTRIBUTES;
    }
    return err == ERR_MALFORMED ? 0 : err;
}

/* ---- log entries ---- */

void cluster_update_from_entry(const struct raft_entry *e, struct cluster_update *out)
{
    struct wire_v2_request v2;
    struct wire_internal request;
    update_init(out);
    if (e->type != RAFT_ENTRY_NORMAL) {
        return;
    }
    if (wire_v2_request_decode(e->data, &v2)) {
        (void)!cluster_update_from_v2(&v2, out);
    } else if (wire_internal_decode(e->data, &request) == 0) {
        (void)!cluster_update_from_internal(&request, out);
    }
}

bool cluster_update_filter(void *arg, const struct raft_entry *e)
{
    (void)arg;
    struct cluster_update u;
    cluster_update_from_entry(e, &u);
    bool is_update = u.kind != CLUSTER_UPDATE_NONE;
    cluster_update_deinit(&u);
    return is_update || e->type != RAFT_ENTRY_NORMAL;
}
