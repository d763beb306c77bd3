/* SPDX-License-Identifier: Apache-2.0
 *
 * Verifies a backup by a trial restore that is compared with the cluster's own hash.
 *
 * Verification reads the base backup that `latest` uses, and the whole change log after it. That
 * base backup records the HashKV that a majority of the members had at its revision
 * (backup/uploader/quorum_check.h). The revision is restored with the same history, the file's
 * structure is checked, and its HashKV is compared.
 *
 * Without the decryption key of an encrypted backup, verification can only show that all objects
 * are present and unchanged.
 *
 * Thread: as in backup/reader/fetch.h; the calls block.
 * See docs/reference/backup-format.md; test/unit/backup/verify_test.c,
 * test/e2e/backup/backup_verify_test.py.
 */
#include "backup/reader/fetch_internal.h"

#include <inttypes.h>

#include "backup/repository/chain.h"
#include "backup/repository/change_log.h"
#include "base/err.h"
#include "base/error_text.h"
#include "base/log.h"
#include "bolt/whole_file.h"
#include "mvcc/hash.h"
#include "wire/kv.h"

struct verifier {
    struct backup_fetch *f;
    struct backup_timeline timeline;
    const char *path;
    struct backup_verify_result *out;
    struct buf *error;
    struct backup_read_ahead *ahead; /* of the current step */
    uint64_t timeline_id;
    uint64_t base_index;
    bool is_base_encrypted;
    bool lacks_users; /* they changed in a partial segment, and no later one has them */
    bool is_opaque;   /* an object is encrypted, and there is no decryption key */
};

/* Returns true for errors that mean that the backup differs from what was written. */
static bool is_corruption(int err)
{
    return err == ERR_CORRUPT || err == ERR_CHECKSUM || err == ERR_MALFORMED ||
           err == ERR_TRUNCATED || err == ERR_NOT_FOUND || err == ERR_RPC_FUTURE_REV;
}

/* Downloads and verifies an object. Leaves the plaintext in f->call.bytes, unless *out_is_opaque is
 * set. */
static int object_read(struct verifier *c, const char *name, struct backup_seal *seal,
                       bool *out_is_opaque)
{
    int err = backup_fetch_object(c->f, c->ahead, name, &c->timeline_id, seal, c->error);
    *out_is_opaque = err == 0 && seal->is_encrypted && c->f->key == NULL;
    if (err != 0 || *out_is_opaque) {
        return err;
    }
    return backup_fetch_decrypt(c->f, name, c->error);
}

/* ---- the change log ---- */

static int on_record(void *arg, struct backend_rev rev, struct slice value)
{
    struct wire_kv kv;
    (void)arg;
    (void)rev;
    return wire_kv_decode(value, &kv);
}

static int segment_parse(struct verifier *c, const char *name, struct backup_header *header)
{
    const struct backup_segment_reader reader = {.on_record = on_record};
    struct slice content;
    int err = backup_header_read(rcbuf_slice(c->f->call.bytes), header, &content);
    if (err == 0) {
        err = backup_segment_read(header, content, &reader);
    }
    if (err != 0) {
        buf_printf(c->error, "%s/%s: %s", c->f->store->url, name, err_text(err));
    }
    return err;
}

static int segment_read(struct verifier *c, const struct backup_plan *p,
                        const struct backup_segment *segment, struct backup_chain *chain,
                        struct backup_header *header)
{
    char name[BACKUP_NAME_BYTES];
    struct backup_seal seal;
    bool is_opaque;
    header->mark_count = 0;
    backup_segment_name(&c->timeline, segment, name);
    int err = object_read(c, name, &seal, &is_opaque);
    if (err == 0 && c->is_base_encrypted && !seal.is_encrypted && !c->f->allows_plaintext) {
        buf_printf(c->error, "%s/%s: it is plaintext, but this backup is encrypted",
                   c->f->store->url, name);
        err = ERR_CORRUPT;
    }
    c->is_opaque = c->is_opaque || (is_opaque && !backup_segment_precedes(segment, &p->base));
    if (err == 0 && !is_opaque) {
        err = segment_parse(c, name, header);
    }
    const struct backup_chain_entry entry = backup_chain_entry_of(segment, err == 0 ? &seal : NULL);
    backup_chain_add(chain, &entry);
    if ((is_corruption(err) || err == ERR_ACCESS) && backup_segment_precedes(segment, &p->base)) {
        buf_clear(c->error); /* no recovery point from this base backup on needs it */
        return 0;
    }
    if (is_corruption(err)) {
        buf_printf(c->error, "; the nearest recovery point is revision %" PRId64, chain->revision);
    }
    return err;
}

static void users_track(struct verifier *c, const struct backup_header *h,
                        const struct backup_chain_entry *e)
{
    bool is_partial = e->raft_index != h->index;
    bool has_change = h->marks[0].auth_version != h->marks[h->mark_count - 1].auth_version;
    c->lacks_users = is_partial && !h->has_state && (c->lacks_users || has_change);
}

/* Reads the plan's whole change log. */
static int log_read(struct verifier *c, const struct backup_plan *p)
{
    struct backup_header *header = mem_alloc(sizeof(*header));
    struct backup_chain chain;
    struct backup_chain_point point;
    int err = 0;
    backup_chain_init(&chain, &p->base, c->base_index);
    c->ahead = backup_read_ahead_create(c->f, c->timeline);
    backup_read_ahead_add_log(c->ahead, p, 0);
    for (size_t i = 0; err == 0 && i < p->part_count; i++) {
        err = segment_read(c, p, &p->parts[i].name, &chain, header);
        if (err == 0 && header->mark_count > 0) {
            users_track(c, header, &chain.entries[i]);
        }
    }
    backup_read_ahead_destroy(c->ahead);
    if (err == 0 && (err = backup_chain_verify(&chain, p, &point, c->error)) != 0) {
        buf_printf(c->error, "; the nearest recovery point is revision %" PRId64, point.revision);
    }
    backup_chain_deinit(&chain);
    mem_free(header);
    return err;
}

static void base_hash_read(struct verifier *c)
{
    struct backup_header *header = mem_alloc(sizeof(*header));
    struct slice content;
    if (backup_header_read(rcbuf_slice(c->f->call.bytes), header, &content) == 0) {
        c->out->quorum_hash = header->quorum_hash;
    }
    mem_free(header);
}

/* Verifies pieces `first` to `last` of the plan's base backup. */
static int pieces_read(struct verifier *c, const struct backup_plan *p, uint32_t first,
                       uint32_t last)
{
    struct backup_base base = p->base;
    int err = 0;
    c->ahead = backup_read_ahead_create(c->f, c->timeline);
    backup_read_ahead_add_pieces(c->ahead, p, first, last);
    for (base.piece = first; err == 0 && base.piece <= last; base.piece++) {
        char name[BACKUP_NAME_BYTES];
        struct backup_seal seal = {0};
        bool is_opaque;
        backup_base_name(&c->timeline, &base, name);
        err = object_read(c, name, &seal, &is_opaque);
        c->is_opaque = c->is_opaque || is_opaque;
        if (err == 0 && !is_opaque && base.piece == 1) {
            base_hash_read(c);
        }
        c->base_index = seal.raft_index;
        c->is_base_encrypted = seal.is_encrypted;
    }
    backup_read_ahead_destroy(c->ahead);
    return err;
}

/* ---- the restored database ---- */

static void on_problem(void *arg, const char *text)
{
    struct buf *error = arg;
    if (error->len == 0) {
        buf_printf(error, "the restored database is corrupt: %s", text);
    }
}

static int file_compare(struct verifier *c, struct bolt_tx *tx)
{
    const struct backup_quorum_hash *p = &c->out->quorum_hash;
    struct mvcc_hash_value actual = {0};
    int64_t newest;
    int err = bolt_check(tx, on_problem, c->error);
    if (err != 0) {
        return err;
    }
    if (c->error->len > 0) {
        return ERR_CORRUPT;
    }
    err = mvcc_hash_file(tx, p->revision, p->compact_revision, &actual, &newest);
    if (err == 0 && actual.compact_rev != p->compact_revision) {
        /* the base backup was compacted further than the hash allows */
        return ERR_RPC_COMPACTED;
    }
    if (err == 0 && actual.hash != p->hash) {
        buf_printf(c->error,
                   "hash mismatch at revision %" PRId64 ": the backup has %" PRIu32
                   ", but a majority of the members had %" PRIu32,
                   p->revision, actual.hash, p->hash);
        err = ERR_CORRUPT;
    }
    return err;
}

static int file_check(struct verifier *c)
{
    struct buf cause = BUF_INIT;
    struct bolt_tx *tx;
    int err = bolt_open_readonly(c->f->disk, c->path, &cause, &tx);
    if (err != 0) {
        buf_printf(c->error, "cannot open the restored database: %s", error_cstr(&cause, err));
        buf_deinit(&cause);
        return err;
    }
    err = file_compare(c, tx);
    bolt_close_readonly(tx);
    if (err != 0 && c->error->len == 0) {
        buf_printf(c->error, "cannot read the restored database: %s", err_text(err));
    }
    return err;
}

static int restore_and_compare(struct verifier *c, const struct backup_base *base)
{
    struct backup_target t = {
        .kind = BACKUP_TO_REVISION, .at = c->out->quorum_hash.revision, .before_base = *base};
    t.before_base.time_s++; /* not a base backup that was completed meanwhile */
    struct backup_point point;
    c->f->is_verifying = c->f->has_history = true;
    c->f->history_from = c->out->quorum_hash.compact_revision;
    int err = backup_fetch_point(c->f, c->timeline, t, c->path, &point, c->error);
    c->f->is_verifying = c->f->has_history = false;
    if (err == 0) {
        err = file_check(c);
        (void)env_remove_large(c->f->disk, c->path);
    }
    return err;
}

/* ---- the recovery point ---- */

/* Describes an incomplete newest base backup. Pieces are uploaded in order, so either the upload is
 * in progress or pieces were deleted. */
static void incomplete_describe(const struct backup_list *l, struct buf *error)
{
    const struct backup_base *last = l->base_count == 0 ? NULL : &l->bases[l->base_count - 1].name;
    if (last != NULL && last->piece < last->piece_count) {
        buf_printf(error,
                   "the newest base backup (revision %" PRId64 ") is incomplete: it has %" PRIu32
                   " of %" PRIu32
                   " parts. Either the upload is in progress or parts were deleted; in that case a "
                   "running cluster starts a new base backup within 10 minutes",
                   last->revision, last->piece, last->piece_count);
    }
}

/* Returns ERR_END if there is nothing to verify yet, and ERR_CORRUPT if the change log has a
 * gap. */
static int plan_find(struct verifier *c, struct backup_plan *p)
{
    const struct backup_target latest = {.kind = BACKUP_LATEST};
    struct backup_list l;
    struct buf incomplete = BUF_INIT;
    int err = backup_fetch_list(c->f, c->timeline, latest, &l, c->error);
    if (err != 0) {
        return err;
    }
    incomplete_describe(&l, &incomplete);
    if (backup_plan_make(&l, latest, p, c->error) != 0) {
        err = backup_list_base(&l, latest) != NULL ? ERR_CORRUPT : ERR_END;
        buf_printf(c->error, incomplete.len > 0 ? "; %s" : "%s", buf_cstr(&incomplete));
    } else if (backup_list_lacks_trusted_base(&l, &p->base, p->revision)) {
        buf_append_cstr(c->error,
                        "a member held wrong data after the newest base backup. A running "
                        "cluster uploads a new one; try again after that");
        err = ERR_END;
    } else if (incomplete.len > 0) {
        log_warn(buf_cstr(&incomplete));
    }
    c->out->revision = p->revision;
    c->out->base_time_s = p->base.time_s;
    buf_deinit(&incomplete);
    backup_list_deinit(&l);
    return err;
}

/* Returns ERR_END if there is no hash to compare with. */
static int plan_verify(struct verifier *c, const struct backup_plan *p)
{
    int err = pieces_read(c, p, 1, 1);
    if (err != 0) {
        goto out;
    }
    err = log_read(c, p);
    if (err == 0 && c->lacks_users) {
        buf_append_cstr(c->error,
                        "the change log ends inside a backlog, before the upload of a change "
                        "to users or roles, so `latest` may be refused. A running cluster "
                        "completes it; try again after that");
        return ERR_END;
    }
    bool has_hash = c->out->quorum_hash.revision != 0;
    if (err == 0 && (c->is_opaque || !has_hash)) {
        err = pieces_read(c, p, 2, p->base.piece_count);
    }
    if (err == 0 && !c->is_opaque) {
        err = has_hash ? restore_and_compare(c, &p->base) : ERR_RPC_COMPACTED;
    }
out:
    if (err != ERR_RPC_COMPACTED) {
        return err;
    }
    buf_clear(c->error);
    buf_append_cstr(c->error,
                    "the newest base backup has no hash to compare with, because an earlier "
                    "version wrote it. A running cluster replaces it within a day");
    return ERR_END;
}

int backup_verify(struct backup_fetch *f, struct backup_timeline timeline, const char *path,
                  struct backup_verify_result *out, struct buf *error)
{
    struct verifier c = {.f = f, .timeline = timeline, .path = path, .out = out, .error = error};
    struct backup_plan plan = {0};
    *out = (struct backup_verify_result){0};
    int err = backup_fetch_timeline_id(f, timeline, &c.timeline_id, error);
    if (err != 0) {
        return err;
    }
    err = plan_find(&c, &plan);
    if (err == 0) {
        err = plan_verify(&c, &plan);
    }
    backup_plan_deinit(&plan);
    if (err == ERR_END) {
        return ERR_NOT_FOUND;
    }
    if (err != 0) {
        out->outcome = BACKUP_DIFFERS;
    } else if (c.is_opaque) {
        out->outcome = BACKUP_INTACT;
    } else {
        out->outcome = BACKUP_EQUAL;
    }
    return is_corruption(err) ? 0 : err;
}

int backup_verify_publish(struct backup_fetch *f, struct backup_timeline timeline,
                          const struct backup_verify_result *v, int64_t now_s, struct buf *error)
{
    char name[BACKUP_NAME_BYTES];
    const struct backup_verify_record r = {
        .revision = v->quorum_hash.revision != 0 ? v->quorum_hash.revision : v->revision,
        .time_s = f->call.server_time_ms > 0 ? f->call.server_time_ms / 1000 : now_s,
        .outcome = v->outcome};
    backup_verify_record_name(&timeline, &r, name);
    struct buf json = BUF_INIT;
    buf_append_cstr(&json, "{\"format\":1");
    backup_seal_json(&f->trust, name, &json);
    int err = backup_fetch_put(f, name, buf_slice(&json), error);
    buf_deinit(&json);
    if (err == ERR_EXISTS) { /* another verification recorded this result in the same second */
        buf_clear(error);
        return 0;
    }
    return err;
}
