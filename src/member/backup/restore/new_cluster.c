/* SPDX-License-Identifier: Apache-2.0
 *
 * Members and IDs of a restored cluster. See new_cluster.h.
 */
#include "backup/restore/new_cluster.h"

#include "base/error_text.h"
#include "base/hash.h"
#include "bolt/bolt.h"
#include "membership/initial_cluster.h"
#include "schema/schema.h"

enum { TOKEN_HEX_BYTES = 8 };

void restore_new_cluster_deinit(struct restore_new_cluster *s)
{
    buf_deinit(&s->members);
    buf_deinit(&s->token);
    buf_deinit(&s->urls);
}

/* ---- members ---- */

static int members_text(struct bolt_tx *tx, struct buf *out)
{
    struct schema_boot boot;
    int err = schema_boot_load(tx, &boot);
    for (size_t i = 0; err == 0 && i < boot.member_count; i++) {
        struct member m;
        member_init(&m);
        err = member_json_parse(boot.members[i].json, &m);
        bool is_voter = err == 0 && !m.is_learner && member_is_started(&m);
        for (size_t u = 0; is_voter && u < m.peer_urls.count; u++) {
            buf_printf(out, "%s%s=%s", out->len > 0 ? "," : "", m.name, m.peer_urls.items[u]);
        }
        member_deinit(&m);
    }
    schema_boot_deinit(&boot);
    return err;
}

int restore_members_read(struct env_disk *disk, const char *file, struct buf *out,
                         struct buf *error)
{
    struct buf cause = BUF_INIT;
    struct bolt_tx *tx;
    int err = bolt_open_readonly(disk, file, &cause, &tx);
    if (err != 0) {
        buf_printf(error, "cannot open %s: %s", file, error_cstr(&cause, err));
        buf_deinit(&cause);
        return err;
    }
    err = members_text(tx, out);
    bolt_close_readonly(tx);
    if (err != 0 || out->len == 0) {
        buf_append_cstr(error, "the backup does not contain the cluster's member list");
        return ERR_INVALID;
    }
    return 0;
}

static bool is_same_names(const struct initial_cluster *a, const struct initial_cluster *b)
{
    bool is_same = a->count == b->count;
    for (size_t i = 0; is_same && i < a->count; i++) {
        is_same = strcmp(a->items[i].name, b->items[i].name) == 0;
    }
    return is_same;
}

static int exclude_members(const struct initial_cluster *ic,
                           const struct initial_cluster *configured, const char *excluded,
                           struct buf *out, struct buf *error)
{
    struct strv names = {0};
    int err = 0;
    strv_split(&names, excluded, ',');
    for (size_t i = 0; excluded[0] != '\0' && i < names.count; i++) {
        if (initial_cluster_find(ic, names.items[i]) == NULL &&
            initial_cluster_find(configured, names.items[i]) == NULL) {
            buf_printf(error, "no member is named \"%s\"; the members are ", names.items[i]);
            initial_cluster_format(error, ic);
            err = ERR_INVALID;
            break;
        }
    }
    for (size_t i = 0; err == 0 && i < ic->count; i++) {
        const struct initial_member *m = &ic->items[i];
        for (size_t u = 0; !strv_contains(&names, m->name) && u < m->urls.count; u++) {
            buf_printf(out, "%s%s=%s", out->len > 0 ? "," : "", m->name, m->urls.items[u]);
        }
    }
    strv_deinit(&names);
    return err;
}

int restore_members_resolve(struct buf *members, const char *initial_cluster, const char *excluded,
                            struct buf *error)
{
    struct initial_cluster stored = {0};
    struct initial_cluster configured = {0};
    struct buf ignored_error = BUF_INIT;
    struct buf out = BUF_INIT;
    int err = initial_cluster_parse(buf_cstr(members), &stored, error);
    bool use_configured =
        err == 0 && initial_cluster[0] != '\0' &&
        initial_cluster_parse(initial_cluster, &configured, &ignored_error) == 0 &&
        is_same_names(&configured, &stored);
    err = err != 0 ? err
                   : exclude_members(use_configured ? &configured : &stored, &configured, excluded,
                                     &out, error);
    if (err == 0) {
        buf_clear(members);
        buf_append_slice(members, buf_slice(&out));
    }
    initial_cluster_deinit(&stored);
    initial_cluster_deinit(&configured);
    buf_deinit(&ignored_error);
    buf_deinit(&out);
    return err;
}

/* ---- state without a revision ---- */

static int row_hash(void *arg, struct slice key, struct slice value)
{
    uint64_t *hash = arg;
    const uint64_t parts[] = {fnv1a64(key.data, key.len), fnv1a64(value.data, value.len)};
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        *hash = *hash * UINT64_C(0x100000001b3) + parts[i];
    }
    return 0;
}

int restore_state_hash(struct env_disk *disk, const char *file, uint64_t *out, struct buf *error)
{
    static const enum schema_bucket buckets[] = {SCHEMA_AUTH, SCHEMA_AUTH_USERS, SCHEMA_AUTH_ROLES,
                                                 SCHEMA_LEASE, SCHEMA_CLUSTER};
    uint64_t hash = 0;
    struct bolt_tx *tx;
    int err = bolt_open_readonly(disk, file, NULL, &tx);
    if (err == 0) {
        for (size_t i = 0; err == 0 && i < ARRAY_LEN(buckets); i++) {
            err = schema_bucket_walk(tx, buckets[i], row_hash, &hash);
        }
        bolt_close_readonly(tx);
    }
    if (err != 0) {
        buf_printf(error, "cannot read users and leases from %s: %s", file, err_text(err));
        return err;
    }
    *out = hash | 1;
    return 0;
}

/* ---- IDs ---- */

/* A different recovery point or member list gives a different token, and therefore a different
 * cluster ID. */
static void derive_token(const char *point, struct slice members, struct buf *out)
{
    uint8_t sum[SHA256_BYTES];
    struct sha256 *sha = sha256_create();
    sha256_update(sha, point, strlen(point));
    sha256_update(sha, " ", 1);
    sha256_update(sha, members.data, members.len);
    sha256_finish(sha, sum);
    buf_append_cstr(out, "restored-");
    buf_append_hex(out, slice_make(sum, TOKEN_HEX_BYTES));
}

int restore_new_cluster_init(struct slice members, const char *point, const char *name,
                             struct restore_new_cluster *out, struct buf *error)
{
    struct initial_cluster ic = {0};
    struct membership ms;
    *out = (struct restore_new_cluster){0};
    membership_init(&ms);
    buf_append_slice(&out->members, members);
    derive_token(point, members, &out->token);
    int err = initial_cluster_parse(buf_cstr(&out->members), &ic, error);
    const struct initial_member *own = err == 0 ? initial_cluster_find(&ic, name) : NULL;
    if (err == 0 && own == NULL) {
        buf_printf(error, "no member is named %s; the members are %s", name,
                   buf_cstr(&out->members));
        err = ERR_INVALID;
    }
    for (size_t i = 0; err == 0 && i < own->urls.count; i++) {
        buf_printf(&out->urls, "%s%s", i > 0 ? "," : "", own->urls.items[i]);
    }
    err = err != 0 ? err : initial_cluster_members(&ic, buf_cstr(&out->token), &ms, error);
    out->cluster_id = err == 0 ? membership_cluster_id(&ms) : 0;
    membership_deinit(&ms);
    initial_cluster_deinit(&ic);
    if (err != 0) {
        restore_new_cluster_deinit(out);
        *out = (struct restore_new_cluster){0};
    }
    return err;
}
