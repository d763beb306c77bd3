/* SPDX-License-Identifier: Apache-2.0
 *
 * Paginated Range requests at a fixed revision.
 */
#include "ctl/range_pager.h"

#include "ctl/kv_req.h"

void ctl_range_pager_init(struct ctl_range_pager *p, struct ctl_runtime *run, struct slice prefix,
                          int64_t page_keys_max)
{
    struct slice zero = slice_make("", 1);
    *p = (struct ctl_range_pager){.run = run};
    arena_init(&p->arena, 0);
    buf_append_slice(&p->next_key, prefix.len > 0 ? prefix : zero);
    p->req = (struct wire_range_req){
        .range_end = prefix.len > 0 ? ctl_prefix_end(&run->c->cli->arena, prefix) : zero,
        .limit = page_keys_max,
        .sort_order = WIRE_SORT_ASCEND,
        .sort_target = WIRE_SORT_KEY,
    };
}

void ctl_range_pager_deinit(struct ctl_range_pager *p)
{
    arena_deinit(&p->arena);
    buf_deinit(&p->raw);
    buf_deinit(&p->next_key);
}

static int fetch_page(struct ctl_range_pager *p)
{
    arena_reset(&p->arena);
    p->req.key = buf_slice(&p->next_key);
    p->req.revision = p->revision;
    p->next_index = 0;
    int rc = ctl_runtime_range(p->run, &p->req, &p->arena, &p->raw, &p->page);
    if (rc != 0) {
        return rc;
    }
    p->revision = p->revision == 0 ? p->page.header.revision : p->revision;
    p->is_last_page = !p->page.more || p->page.kv_count == 0;
    if (!p->is_last_page) {
        buf_clear(&p->next_key);
        buf_append_slice(&p->next_key, p->page.kvs[p->page.kv_count - 1].key);
        buf_append_byte(&p->next_key, 0);
    }
    return 0;
}

int ctl_range_pager_next(struct ctl_range_pager *p, const struct wire_kv **out)
{
    int rc = 0;
    while (rc == 0 && p->next_index == p->page.kv_count && !p->is_last_page) {
        rc = fetch_page(p);
    }
    *out = rc == 0 && p->next_index < p->page.kv_count ? &p->page.kvs[p->next_index++] : NULL;
    return rc;
}
