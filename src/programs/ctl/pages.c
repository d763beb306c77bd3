/* SPDX-License-Identifier: Apache-2.0
 *
 * ctl/pages: see the header.
 */
#include "ctl/pages.h"

#include "ctl/kv_req.h"

void ctl_pages_init(struct ctl_pages *p, struct ctl_run *run, struct slice prefix, int64_t keys_max)
{
    struct slice zero = slice_make("", 1);
    *p = (struct ctl_pages){.run = run};
    arena_init(&p->arena, 0);
    buf_append_slice(&p->from, prefix.len > 0 ? prefix : zero);
    p->req = (struct wire_range_req){
        .range_end = prefix.len > 0 ? ctl_prefix_end(&run->c->cli->arena, prefix) : zero,
        .limit = keys_max,
        .sort_order = WIRE_SORT_ASCEND,
        .sort_target = WIRE_SORT_KEY,
    };
}

void ctl_pages_deinit(struct ctl_pages *p)
{
    arena_deinit(&p->arena);
    buf_deinit(&p->raw);
    buf_deinit(&p->from);
}

static int page_get(struct ctl_pages *p)
{
    arena_reset(&p->arena);
    p->req.key = buf_slice(&p->from);
    p->req.revision = p->revision;
    p->at = 0;
    int rc = ctl_run_range(p->run, &p->req, &p->arena, &p->raw, &p->page);
    if (rc != 0) {
        return rc;
    }
    p->revision = p->revision == 0 ? p->page.header.revision : p->revision;
    p->is_over = !p->page.more || p->page.kv_count == 0;
    if (!p->is_over) {
        buf_clear(&p->from);
        buf_append_slice(&p->from, p->page.kvs[p->page.kv_count - 1].key);
        buf_append_byte(&p->from, 0);
    }
    return 0;
}

int ctl_pages_next(struct ctl_pages *p, const struct wire_kv **out)
{
    int rc = 0;
    while (rc == 0 && p->at == p->page.kv_count && !p->is_over) {
        rc = page_get(p);
    }
    *out = rc == 0 && p->at < p->page.kv_count ? &p->page.kvs[p->at++] : NULL;
    return rc;
}
