/* SPDX-License-Identifier: Apache-2.0 */
#include "membership/initial_cluster.h"
#include "base/error_text.h"

#include <inttypes.h>

static struct initial_member *find_or_add(struct initial_cluster *ic, struct slice name);

static int reject(struct buf *error, struct buf *text)
{
    if (error != NULL) {
        buf_append_slice(error, buf_slice(text));
    }
    buf_deinit(text);
    return ERR_INVALID;
}

void initial_cluster_deinit(struct initial_cluster *ic)
{
    for (size_t i = 0; i < ic->count; i++) {
        mem_free(ic->items[i].name);
        strv_deinit(&ic->items[i].urls);
    }
    mem_free(ic->items);
    *ic = (struct initial_cluster){NULL, 0};
}

/* ---- parse ---- */

static void parse_pair(struct initial_cluster *ic, struct slice pair)
{
    if (pair.len == 0) {
        return;
    }
    const uint8_t *eq = memchr(pair.data, '=', pair.len);
    size_t n = eq == NULL ? pair.len : (size_t)(eq - pair.data);
    struct slice url = eq == NULL ? SLICE_LIT("") : slice_skip(pair, n + 1);
    strv_add(&find_or_add(ic, slice_make(pair.data, n))->urls, url);
}

static struct initial_member *find_or_add(struct initial_cluster *ic, struct slice name)
{
    size_t at = 0;
    while (at < ic->count && slice_compare(slice_cstr(ic->items[at].name), name) < 0) {
        at++;
    }
    if (at < ic->count && slice_equal_cstr(name, ic->items[at].name)) {
        return &ic->items[at];
    }
    ic->items = mem_realloc(ic->items, (ic->count + 1) * sizeof(ic->items[0]));
    memmove(&ic->items[at + 1], &ic->items[at], (ic->count - at) * sizeof(ic->items[0]));
    ic->items[at] = (struct initial_member){.name = mem_strndup(name.data, name.len)};
    ic->count++;
    return &ic->items[at];
}

int initial_cluster_parse(const char *text, struct initial_cluster *out, struct buf *error)
{
    struct initial_cluster ic = {NULL, 0};
    for (const char *p = text; p != NULL;) {
        const char *comma = strchr(p, ',');
        parse_pair(&ic, slice_make(p, comma != NULL ? (size_t)(comma - p) : strlen(p)));
        p = comma != NULL ? comma + 1 : NULL;
    }
    int err = 0;
    for (size_t i = 0; err == 0 && i < ic.count; i++) {
        struct strv checked;
        err = urls_check(&ic.items[i].urls, &checked, error);
        if (err == 0) {
            strv_deinit(&ic.items[i].urls);
            ic.items[i].urls = checked;
        }
    }
    if (err != 0) {
        initial_cluster_deinit(&ic);
        return err;
    }
    *out = ic;
    return 0;
}

/* ---- queries ---- */

const struct initial_member *initial_cluster_find(const struct initial_cluster *ic,
                                                  const char *name)
{
    for (size_t i = 0; i < ic->count; i++) {
        if (strcmp(ic->items[i].name, name) == 0) {
            return &ic->items[i];
        }
    }
    return NULL;
}

const struct initial_member *initial_cluster_find_url(const struct initial_cluster *ic,
                                                      const struct strv *urls)
{
    for (size_t i = 0; i < ic->count; i++) {
        if (member_has_any_peer_url(&(struct member){.peer_urls = ic->items[i].urls}, urls)) {
            return &ic->items[i];
        }
    }
    return NULL;
}

bool initial_cluster_is_subset(const char *part, const char *whole)
{
    struct initial_cluster a = {0}, b = {0};
    size_t shared = 0;
    bool is_valid =
        initial_cluster_parse(part, &a, NULL) == 0 && initial_cluster_parse(whole, &b, NULL) == 0;
    for (size_t i = 0; is_valid && i < a.count; i++) {
        const struct initial_member *m = initial_cluster_find_url(&b, &a.items[i].urls);
        shared += m != NULL && strcmp(m->name, a.items[i].name) == 0;
    }
    bool is_subset = shared > 0 && shared == a.count;
    initial_cluster_deinit(&a);
    initial_cluster_deinit(&b);
    return is_subset;
}

bool initial_cluster_has_duplicate_url(const struct initial_cluster *ic)
{
    struct strv all = {NULL, 0};
    bool has_duplicate = false;
    for (size_t i = 0; i < ic->count; i++) {
        for (size_t k = 0; k < ic->items[i].urls.count; k++) {
            strv_add(&all, slice_cstr(ic->items[i].urls.items[k]));
        }
    }
    strv_sort(&all);
    for (size_t i = 1; i < all.count; i++) {
        has_duplicate = has_duplicate || strcmp(all.items[i - 1], all.items[i]) == 0;
    }
    strv_deinit(&all);
    return has_duplicate;
}

static void add_pairs(struct strv *pairs, const char *name, const struct strv *urls)
{
    for (size_t i = 0; i < urls->count; i++) {
        struct buf pair = BUF_INIT;
        buf_printf(&pair, "%s=%s", name, urls->items[i]);
        strv_add(pairs, buf_slice(&pair));
        buf_deinit(&pair);
    }
}

/* Appends the sorted pairs to `out` and frees them. */
static void put_pairs(struct buf *out, struct strv *pairs)
{
    strv_sort(pairs);
    strv_join(out, pairs, ",");
    strv_deinit(pairs);
}

void initial_cluster_format(struct buf *out, const struct initial_cluster *ic)
{
    struct strv pairs = {NULL, 0};
    for (size_t i = 0; i < ic->count; i++) {
        add_pairs(&pairs, ic->items[i].name, &ic->items[i].urls);
    }
    put_pairs(out, &pairs);
}

/* ---- checks ---- */

static int check_local_name(const struct initial_cluster *ic, const char *name, struct buf *error)
{
    if (initial_cluster_find(ic, name) != NULL) {
        return 0;
    }
    struct buf text = BUF_INIT;
    error_facts_set(CAUSE_NAME_NOT_LISTED, "");
    buf_printf(&text, "couldn't find local name \"%s\" in the initial cluster configuration", name);
    return reject(error, &text);
}

static int check_duplicates(const struct initial_cluster *ic, bool has_discovery, struct buf *error)
{
    if (!initial_cluster_has_duplicate_url(ic)) {
        return 0;
    }
    struct buf text = BUF_INIT;
    buf_append_cstr(&text, has_discovery ? "discovery cluster " : "initial cluster ");
    initial_cluster_format(&text, ic);
    buf_append_cstr(&text, " has duplicate url");
    return reject(error, &text);
}

/* Returns the items of `a` that are not in `b`. */
static struct strv strs_difference(const struct strv *a, const struct strv *b)
{
    struct strv out = {NULL, 0};
    for (size_t i = 0; i < a->count; i++) {
        if (!strv_contains(b, a->items[i])) {
            strv_add(&out, slice_cstr(a->items[i]));
        }
    }
    return out;
}

/* Reports differing URLs with one of etcd's three messages. `reason` comes from urls_equal. */
static int explain_difference(const char *name, const struct strv *advertised,
                              const struct strv *urls, const char *reason, struct buf *error)
{
    struct buf text = BUF_INIT;
    struct strv pairs = {NULL, 0};
    struct strv sorted;
    struct strv not_advertised = strs_difference(urls, advertised);
    struct strv not_initial = strs_difference(advertised, urls);
    strv_copy(&sorted, advertised);
    strv_sort(&sorted);
    if (not_advertised.count > 0) {
        buf_append_cstr(&text, "--initial-cluster has ");
        add_pairs(&pairs, name, &not_advertised);
        strv_join(&text, &pairs, ",");
        strv_deinit(&pairs);
        buf_append_cstr(&text, " but missing from --initial-advertise-peer-urls=");
        strv_join(&text, &sorted, ",");
        buf_printf(&text, " (%s)", reason);
    } else if (not_initial.count > 0) {
        buf_append_cstr(&text, "--initial-advertise-peer-urls has ");
        strv_join(&text, &not_initial, ",");
        buf_append_cstr(&text, " but missing from --initial-cluster=");
        add_pairs(&pairs, name, advertised);
        put_pairs(&text, &pairs);
    } else {
        buf_append_cstr(&text, "failed to resolve ");
        strv_join(&text, &sorted, ",");
        buf_append_cstr(&text, " to match --initial-cluster=");
        add_pairs(&pairs, name, advertised);
        put_pairs(&text, &pairs);
        buf_printf(&text, " (%s)", reason);
    }
    strv_deinit(&sorted);
    strv_deinit(&not_advertised);
    strv_deinit(&not_initial);
    (void)reject(error, &text);
    return ERR_MISMATCH;
}

static int check_advertised(const struct initial_member *local, const struct strv *advertised,
                            const struct url_resolver *resolver, struct buf *error)
{
    struct buf reason = BUF_INIT;
    int err = urls_equal(advertised, &local->urls, resolver, &reason);
    if (err != 0) {
        err = explain_difference(local->name, advertised, &local->urls, buf_cstr(&reason), error);
    }
    buf_deinit(&reason);
    return err;
}

/* Discovery merges members with the same name. etcd accepts that and then fails at startup. */
static int check_own_name(const struct initial_member *local, const struct strv *advertised,
                          struct buf *error)
{
    if (local->urls.count <= advertised->count) {
        return 0;
    }
    struct buf text = BUF_INIT;
    buf_printf(&text,
               "discovery cluster has several members with the name \"%s\"; give each its own "
               "--name, and all a new discovery token",
               local->name);
    return reject(error, &text);
}

int initial_cluster_verify_bootstrap(const struct initial_cluster *ic, const char *name,
                                     const struct strv *advertised, bool has_discovery,
                                     const struct url_resolver *resolver, struct buf *error)
{
    int err = check_local_name(ic, name, error);
    if (err == 0 && has_discovery) {
        err = check_own_name(initial_cluster_find(ic, name), advertised, error);
    }
    if (err == 0) {
        err = check_advertised(initial_cluster_find(ic, name), advertised, resolver, error);
    }
    if (err == 0) {
        err = check_duplicates(ic, has_discovery, error);
    }
    if (err == 0 && ic->count == 0 && !has_discovery) {
        struct buf text = BUF_INIT;
        buf_append_cstr(&text, "initial cluster unset and no discovery endpoints found");
        err = reject(error, &text);
    }
    return err;
}

int initial_cluster_verify_join(const struct initial_cluster *ic, const char *name,
                                bool has_discovery, struct buf *error)
{
    int err = check_local_name(ic, name, error);
    if (err == 0) {
        err = check_duplicates(ic, false, error);
    }
    if (err == 0 && has_discovery) {
        struct buf text = BUF_INIT;
        buf_append_cstr(&text,
                        "discovery URL should not be set when joining existing initial cluster");
        err = reject(error, &text);
    }
    return err;
}

/* ---- members ---- */

static int check_id(const struct membership *ms, uint64_t id, struct buf *error)
{
    struct buf text = BUF_INIT;
    if (id != 0 && membership_find(ms, id) == NULL) {
        return 0;
    }
    if (id == 0) {
        buf_append_cstr(&text, "cannot use 0 as member id");
    } else {
        buf_printf(&text, "member exists with identical ID %" PRIx64, id);
    }
    return reject(error, &text);
}

int initial_cluster_members(const struct initial_cluster *ic, const char *token,
                            struct membership *out, struct buf *error)
{
    struct membership ms;
    membership_init(&ms);
    for (size_t i = 0; i < ic->count; i++) {
        uint64_t id = member_id_compute(&ic->items[i].urls, token, -1);
        int err = check_id(&ms, id, error);
        if (err != 0) {
            membership_deinit(&ms);
            return err;
        }
        struct member m = {.id = id, .name = mem_strdup(ic->items[i].name)};
        strv_copy(&m.peer_urls, &ic->items[i].urls);
        (void)membership_add(&ms, &m);
    }
    *out = ms;
    return 0;
}

/* Returns the local member with the peer URLs of `theirs`, or NULL with the last resolver error in
 * `error`. */
static const struct member *match_one(const struct membership *local, const struct member *theirs,
                                      const struct url_resolver *resolver, struct buf *error)
{
    for (size_t i = 0; i < local->count; i++) {
        buf_clear(error);
        if (urls_equal(&theirs->peer_urls, &local->members[i].peer_urls, resolver, error) == 0) {
            return &local->members[i];
        }
    }
    return NULL;
}

int membership_match_existing(struct membership *local, const struct membership *existing,
                              const struct url_resolver *resolver, struct buf *error)
{
    struct membership matched;
    struct buf text = BUF_INIT;
    struct buf reason = BUF_INIT;
    int err = 0;
    if (local->count != existing->count) {
        buf_append_cstr(&text, "member count is unequal");
        return reject(error, &text);
    }
    membership_init(&matched);
    for (size_t i = 0; err == 0 && i < existing->count; i++) {
        const struct member *theirs = &existing->members[i];
        const struct member *ours = match_one(local, theirs, resolver, &reason);
        if (ours == NULL) {
            buf_printf(&text, "PeerURLs: no match found for existing member (%" PRIx64 ", [",
                       theirs->id);
            strv_join(&text, &theirs->peer_urls, " ");
            buf_printf(&text, "]), last resolver error (%s)", buf_cstr(&reason));
            err = reject(error, &text);
            break;
        }
        struct member m;
        member_copy(&m, ours);
        m.id = theirs->id;
        (void)membership_add(&matched, &m);
    }
    buf_deinit(&reason);
    if (err != 0) {
        membership_deinit(&matched);
        return err;
    }
    membership_deinit(local);
    *local = matched;
    return 0;
}
