/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/etcd/key_reader.h"

#include "base/kube_key.h"
#include "cli/print_text.h"
#include "ctl/kv_req.h"

enum { RESOURCES_MAX = 300, SIBLINGS_MAX = 500, SUGGESTIONS_MAX = 12 };

int key_reader_open(struct key_reader *r)
{
    int rc = ctl_source_open(r->c, &r->source);
    if (rc != 0) {
        source_close(&r->source);
        return rc;
    }
    return r->source.reader != NULL ? 0 : ctl_connect(r->c, &r->client);
}

void key_reader_close(struct key_reader *r)
{
    if (r->client != NULL) {
        client_destroy(r->client);
    }
    source_close(&r->source);
}

static int range_fetch(struct key_reader *r, const struct wire_range_req *req, struct buf *raw)
{
    if (r->client == NULL) {
        int err = mvcc_offline_range(r->source.reader, req, raw);
        return err == 0 ? 0 : cli_fail(&r->c->fail, CLI_RC_ERROR, "%s", err_text(err));
    }
    struct buf body = BUF_INIT;
    wire_range_req_encode(&body, req);
    int rc =
        ctl_rpc(r->c, r->client, "/etcdserverpb.KV/Range", CTL_RETRYABLE, buf_slice(&body), raw);
    buf_deinit(&body);
    return rc;
}

int key_reader_range(struct key_reader *r, const struct wire_range_req *req, struct buf *raw,
                     struct wire_range_resp *out)
{
    buf_clear(raw);
    int rc = range_fetch(r, req, raw);
    if (rc != 0) {
        return rc;
    }
    int err = wire_range_resp_decode(buf_slice(raw), &r->c->cli->arena, out);
    return err == 0 ? 0 : ctl_bad_reply(r->c, err);
}

/* ---- similar keys ---- */

struct search {
    struct key_reader *reader;
    int64_t revision;
    struct buf raw;
    struct wire_range_resp page;
    size_t suggested;
};

/* Returns true if s->page has a key. */
static bool keys_read(struct search *s, struct slice from, struct slice end, int64_t limit)
{
    const struct wire_range_req req = {.key = from,
                                       .range_end = end,
                                       .limit = limit,
                                       .revision = s->revision,
                                       .keys_only = true,
                                       .serializable = true};
    return key_reader_range(s->reader, &req, &s->raw, &s->page) == 0 && s->page.kv_count > 0;
}

static void suggest(struct search *s, struct slice key)
{
    struct buf *out = &s->reader->c->err;
    if (s->suggested < SUGGESTIONS_MAX) {
        buf_append_cstr(out, s->suggested++ == 0 ? "Similar keys:\n  " : "  ");
        text_escape(out, key);
        buf_append_byte(out, '\n');
    }
}

/* Removes the last component of `path` with its slash, and returns it. */
static struct slice component_pop(struct slice *path)
{
    const uint8_t *slash = memrchr(path->data, '/', path->len);
    size_t at = slash != NULL ? (size_t)(slash - path->data) : 0;
    struct slice last = slice_skip(*path, at);
    path->len = at;
    return last;
}

static void siblings_suggest(struct search *s, struct slice key)
{
    struct slice parent = key, name = component_pop(&parent);
    parent.len++;
    if (name.len < 2 ||
        !keys_read(s, parent, ctl_prefix_end(&s->reader->c->cli->arena, parent), SIBLINGS_MAX)) {
        return;
    }
    for (size_t i = 0; i < s->page.kv_count; i++) {
        struct slice other = s->page.kvs[i].key;
        if (other.len > parent.len &&
            cli_distance(slice_skip(name, 1), slice_skip(other, parent.len)) <=
                CLI_SUGGEST_DISTANCE_MAX) {
            suggest(s, other);
        }
    }
}

/* Looks for the same name in every resource, and skips from one resource to the next. */
static void resources_suggest(struct search *s, struct slice key)
{
    struct ctl *c = s->reader->c;
    const struct slice root = SLICE_LIT(KUBE_KEY_ROOT), end = ctl_prefix_end(&c->cli->arena, root);
    const char *name = ctl_cstr(c, component_pop(&key));
    const char *ns = ctl_cstr(c, component_pop(&key));
    struct slice from = root;
    for (size_t i = 0; i < RESOURCES_MAX && keys_read(s, from, end, 1); i++) {
        struct slice first = slice_cstr(ctl_cstr(c, s->page.kvs[0].key));
        const struct kube_key parts = kube_key_parse(root, first);
        if (parts.resource.len == 0) {
            from = slice_make(first.data, first.len + 1); /* the next possible key */
            continue;
        }
        struct slice candidate =
            slice_cstr(ctl_format(c, KUBE_KEY_ROOT "%s%s%s", ctl_cstr(c, parts.resource),
                                  parts.ns.len > 0 ? ns : "", name));
        if (keys_read(s, candidate, SLICE_NULL, 1)) {
            suggest(s, candidate);
        }
        from = ctl_prefix_end(&c->cli->arena,
                              slice_make(first.data, root.len + parts.resource.len + 1));
    }
}

void key_reader_suggest(struct key_reader *r, const struct wire_range_req *req)
{
    struct search s = {.reader = r, .revision = req->revision};
    buf_append_cstr(&r->c->err, "No key found. Kubernetes stores Services under " KUBE_KEY_ROOT
                                "services/specs/, and Nodes under " KUBE_KEY_ROOT "minions/.\n");
    if (req->key.len > 0) {
        resources_suggest(&s, req->key);
        siblings_suggest(&s, req->key);
    }
    ctl_clear_failure(r->c);
    buf_deinit(&s.raw);
}
