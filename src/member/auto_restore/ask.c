/* SPDX-License-Identifier: Apache-2.0
 *
 * auto_restore/ask: what the others say: the page of one that restores, else /members of one that
 * lives, else nothing.
 */
#include "auto_restore/internal.h"
#include "membership/initial.h"
#include "membership/peer_body.h"

enum { ASK_TIMEOUT_MS = 2000 };

/* ---- who they are ---- */

void revive_others_free(struct revive *v)
{
    for (size_t i = 0; i < v->other_count; i++) {
        mem_free(v->others[i].name);
        strs_deinit(&v->others[i].urls);
        buf_deinit(&v->others[i].body);
    }
    v->other_count = 0;
}

static bool has_other(const struct revive *v, const char *name)
{
    bool has = strcmp(name, v->member->name) == 0;
    for (size_t i = 0; i < v->other_count; i++) {
        has = has || strcmp(name, v->others[i].name) == 0;
    }
    return has;
}

static void others_add(struct revive *v, const char *cluster, bool is_left_out)
{
    struct initial_cluster ic = {0};
    struct buf none = BUF_INIT;
    if (initial_cluster_parse(cluster, &ic, &none) == 0) {
        for (size_t i = 0; i < ic.count && v->other_count < ROLLCALL_MEMBERS_MAX; i++) {
            if (!has_other(v, ic.items[i].name) && ic.items[i].urls.count > 0) {
                struct revive_other *o = &v->others[v->other_count++];
                *o = (struct revive_other){.owner = v, .is_left_out = is_left_out};
                o->name = mem_strdup(ic.items[i].name);
                strs_copy(&o->urls, &ic.items[i].urls);
            }
        }
    }
    buf_deinit(&none);
    initial_cluster_deinit(&ic);
}

/* ---- asking ---- */

static void ask(struct revive_other *o, const char *path,
                void (*on_answer)(void *arg, const struct net_answer *a))
{
    const struct net_question q = {
        .env = o->owner->env,
        .tls = o->owner->o.config->peer_dial_tls,
        .urls = &o->urls,
        .method = "GET",
        .path = path,
        .url_timeout_ms = ASK_TIMEOUT_MS,
        .takes_any_status = true,
        .on_answer = on_answer,
        .arg = o,
    };
    o->ask = net_ask_start(&q);
}

static void answered(struct revive_other *o)
{
    if (--o->owner->asks_open == 0) {
        revive_wake(o->owner);
    }
}

static bool is_ours(const struct revive *v, const struct member *m)
{
    const struct strs *urls = v->o.peer_urls;
    bool is = false;
    for (size_t i = 0; i < urls->count; i++) {
        is = is || strs_contains(&m->peer_urls, urls->items[i]);
    }
    return is;
}

static void on_members(void *arg, const struct net_answer *a)
{
    struct revive_other *o = arg;
    struct membership ms;
    if (a->err == 0 && a->status == 200 && a->cluster_id != 0 &&
        member_list_parse(a->body, &ms) == 0) {
        o->state = ROLLCALL_LIVES;
        o->living = (struct rollcall_living){.url = o->urls.items[0], .cluster_id = a->cluster_id};
        for (size_t i = 0; i < ms.count; i++) {
            const struct member *m = &ms.members[i];
            o->living.is_serving = o->living.is_serving || m->client_urls.count > 0;
            if (is_ours(o->owner, m)) {
                o->living.member_id = m->id;
                o->living.is_named = member_is_started(m);
                o->living.is_published = m->client_urls.count > 0;
            }
        }
        membership_deinit(&ms);
    }
    answered(o);
}

/* Only the one who was meant: an address may lead back to this machine. */
static void on_page(void *arg, const struct net_answer *a)
{
    struct revive_other *o = arg;
    if (a->err != 0) {
        answered(o);
        return;
    }
    if (a->status == 403) {
        o->state = ROLLCALL_CLOSED;
        answered(o);
        return;
    }
    if (a->status != 200 || a->body.len > ROLLCALL_PAGE_BYTES_MAX) {
        ask(o, "/members", on_members);
        return;
    }
    buf_append_slice(&o->body, a->body);
    if (rollcall_page_read(buf_slice(&o->body), &o->page) == 0 &&
        slice_equal_cstr(o->page.name, o->name)) {
        o->state = ROLLCALL_WAITS;
    }
    answered(o);
}

void revive_ask(struct revive *v)
{
    struct buf members = BUF_INIT;
    revive_others_free(v);
    if (v->is_made) {
        buf_append_slice(&members, v->page.plan.members);
        others_add(v, buf_cstr(&members), false);
    }
    others_add(v, v->member->initial_cluster, v->is_made);
    buf_deinit(&members);
    v->asks_open = v->other_count;
    for (size_t i = 0; i < v->other_count; i++) {
        ask(&v->others[i], "/cairn/restore", on_page);
    }
    while (v->asks_open > 0) {
        revive_wait(v);
    }
}

void revive_living(const struct revive *v, struct rollcall_living *out)
{
    *out = (struct rollcall_living){0};
    for (size_t i = 0; i < v->other_count; i++) {
        const struct rollcall_living *l = &v->others[i].living;
        bool is_better = (out->member_id == 0 && l->member_id != 0) ||
                         (l->member_id != 0 && l->is_serving && !out->is_serving);
        if (l->url != NULL && (out->url == NULL || is_better)) {
            *out = *l;
        }
    }
}
