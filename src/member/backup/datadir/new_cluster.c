/* SPDX-License-Identifier: Apache-2.0
 *
 * Members and IDs of a restored cluster. See new_cluster.h.
 */
#include "backup/datadir/new_cluster.h"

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
    if (err == 0) {
        err = initial_cluster_members(&ic, buf_cstr(&out->token), &ms, error);
    }
    out->cluster_id = err == 0 ? membership_cluster_id(&ms) : 0;
    membership_deinit(&ms);
    initial_cluster_deinit(&ic);
    if (err != 0) {
        restore_new_cluster_deinit(out);
        *out = (struct restore_new_cluster){0};
    }
    return err;
}
