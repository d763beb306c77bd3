/* SPDX-License-Identifier: Apache-2.0
 *
 * Records in the repository which revisions a restore has used.
 *
 * A restored cluster may never upload anything, for example because its credentials are wrong.
 * Without a record, the next restore would see the same repository and reuse the same revisions.
 * Before its commit, the restore therefore creates an object such as restore-0000000002000000000,
 * which holds the ID of the cluster that owns the revisions from there on.
 *
 * Objects are never overwritten, so the first writer wins. They are not authenticated: a forged one
 * can raise the start revision of a restore, but cannot change its data.
 *
 * Invariant: a start revision belongs to at most one cluster ID.
 *
 * Errors: those of objstore/objstore.h, with the text appended to `error`. ERR_NET and ERR_IO are
 * tried up to five times.
 * Thread: as in backup/reader/fetch.h; the calls block.
 * See docs/reference/backup-format.md; test/e2e/restore/restore_guard_test.py; sim/scenarios/two_clusters.c.
 */
#include "backup/reader/restored_cluster.h"
#include "backup/reader/fetch_internal.h"

#include <inttypes.h>
#include <stdio.h>

#include "backup/repository/timeline_origin.h"
#include "base/err.h"
#include "base/gocompat.h"

enum { TRIES_MAX = 5, RETRY_MS = 100, REVISION_DIGITS = 19, CONTENT_BYTES = 64 };

/* ---- blocking requests ---- */

enum verb { VERB_PUT, VERB_GET, VERB_LIST, VERB_REMOVE };

struct request {
    const struct backup_fetch *f;
    struct objstore_call call;
    const char *parent; /* for VERB_LIST, as is `scope` */
    enum objstore_scope scope;
    bool is_done;
};

static void on_done(struct objstore_call *c)
{
    struct request *q = c->arg;
    ensure(!q->is_done);
    q->is_done = true;
    q->f->wait.stop(q->f->wait.arg);
}

static void request_once(struct request *q, enum verb verb, const char *name, struct rcbuf *body)
{
    struct objstore *store = q->f->store;
    q->is_done = false;
    q->call.on_done = on_done;
    q->call.arg = q;
    q->call.timeout_ms = q->f->call.timeout_ms;
    switch (verb) {
    case VERB_PUT: objstore_put(store, name, body, &q->call); break;
    case VERB_GET: objstore_get(store, name, &q->call); break;
    case VERB_LIST: objstore_list(store, q->parent, name, q->scope, &q->call); break;
    case VERB_REMOVE: objstore_remove(store, name, &q->call); break;
    }
    while (!q->is_done) {
        q->f->wait.run(q->f->wait.arg);
    }
}

/* VERB_LIST returns the names after `name`; NULL starts at the first.  content is for VERB_PUT. */
static int request(struct request *q, enum verb verb, const char *name, const char *content)
{
    const struct env_wait *wait = &q->f->wait;
    struct rcbuf *body = verb == VERB_PUT ? rcbuf_from(slice_cstr(content)) : NULL;
    for (unsigned tries = 1;; tries++) {
        request_once(q, verb, name, body);
        if ((q->call.err != ERR_NET && q->call.err != ERR_IO) || tries == TRIES_MAX) {
            break;
        }
        if (wait->pause != NULL) {
            wait->pause(wait->arg, (uint64_t)RETRY_MS << tries);
        }
    }
    rcbuf_unref(body);
    return q->call.err;
}

static int request_end(struct request *q, int err, struct buf *error)
{
    if (err != 0) {
        buf_append_cstr(error, q->call.error);
    }
    objstore_call_deinit(&q->call);
    return err;
}

/* Calls visit for each name in `parent` until it returns false. */
static int names_visit(const struct backup_fetch *f, const char *parent, enum objstore_scope scope,
                       bool (*visit)(void *arg, const char *name), void *arg, struct buf *error)
{
    struct request q = {.f = f, .parent = parent, .scope = scope};
    char *after = NULL;
    bool is_more = true;
    int err = 0;
    while (is_more && (err = request(&q, VERB_LIST, after, NULL)) == 0) {
        for (size_t i = 0; is_more && i < q.call.count; i++) {
            is_more = visit(arg, q.call.entries[i].name);
        }
        is_more = is_more && q.call.has_more;
        mem_free(after);
        after = is_more ? mem_strdup(q.call.entries[q.call.count - 1].name) : NULL;
    }
    mem_free(after);
    return request_end(&q, err, error);
}

/* ---- reading ---- */

/* Versions before 0.5.0 also wrote names with a suffix, one per member. They count as well. */
static bool highest_visit(void *arg, const char *name)
{
    const size_t prefix = strlen(BACKUP_RESERVATION_PREFIX);
    int64_t *highest = arg;
    uint64_t start_revision;
    if (strncmp(name, BACKUP_RESERVATION_PREFIX, prefix) != 0) {
        return true;
    }
    if (strlen(name) >= prefix + REVISION_DIGITS &&
        gocompat_parse_uint(slice_make(name + prefix, REVISION_DIGITS), 10, 64, &start_revision) ==
            0 &&
        start_revision <= (uint64_t)BACKUP_REV_MAX && (int64_t)start_revision > *highest) {
        *highest = (int64_t)start_revision;
    }
    return true;
}

int backup_reservation_highest(const struct backup_fetch *f, int64_t *out_start_revision,
                               struct buf *error)
{
    int64_t highest = 0;
    int err = names_visit(f, "", OBJSTORE_FILES, highest_visit, &highest, error);
    if (err == 0) {
        *out_start_revision = highest;
    }
    return err;
}

struct first_search {
    const struct backup_fetch *f;
    struct buf *name;
    struct buf *error;
    bool is_found;
    int err;
};

static bool first_visit(void *arg, const char *name)
{
    struct first_search *s = arg;
    if (strcmp(name, BACKUP_ABOUT_NAME) == 0 || strcmp(name, BACKUP_PROBE_NAME) == 0) {
        return true;
    }
    buf_append_cstr(s->name, name);
    s->is_found = true;
    return false;
}

/* A directory may be empty. */
static bool directory_visit(void *arg, const char *name)
{
    struct first_search *s = arg;
    char *parent = mem_strdup(name);
    parent[strlen(parent) - 1] = '\0';
    s->err = names_visit(s->f, parent, OBJSTORE_RECURSIVE, first_visit, s, s->error);
    mem_free(parent);
    return s->err == 0 && !s->is_found;
}

int backup_repository_first_object(const struct backup_fetch *f, struct buf *out_name,
                                   struct buf *error)
{
    struct first_search s = {.f = f, .name = out_name, .error = error};
    int err = names_visit(f, "", OBJSTORE_FILES, first_visit, &s, error);
    if (err != 0 || s.is_found) {
        return err;
    }
    err = names_visit(f, "", OBJSTORE_DIRS, directory_visit, &s, error);
    if (err != 0) {
        return err;
    }
    return s.err;
}

/* ---- writing ---- */

int backup_reservation_probe(const struct backup_fetch *f, uint64_t random, struct buf *error)
{
    struct request q = {.f = f};
    char name[BACKUP_NAME_BYTES];
    (void)snprintf(name, sizeof(name), BACKUP_RESERVATION_PREFIX "probe-%016" PRIx64, random);
    int err = request(&q, VERB_PUT, name, "");
    if (err == 0 || err == ERR_EXISTS) {
        (void)request(&q, VERB_REMOVE, name, NULL); /* an append-only repository keeps it */
        err = 0;
    }
    return request_end(&q, err, error);
}

/* Succeeds if the object has this content afterwards.  Reads first, because some S3 servers ignore
 * If-None-Match and would overwrite another restore's object. */
static int create_or_match(struct request *q, const char *name, const char *content)
{
    int err = request(q, VERB_GET, name, NULL);
    if (err == ERR_NOT_FOUND) {
        err = request(q, VERB_PUT, name, content);
        err = err == 0 || err == ERR_EXISTS ? request(q, VERB_GET, name, NULL) : err;
    }
    if (err == 0 && !slice_equal_cstr(rcbuf_slice(q->call.bytes), content)) {
        (void)snprintf(q->call.error, sizeof(q->call.error), "%s/%s belongs to another restore",
                       q->f->store->url, name);
        return ERR_EXISTS;
    }
    return err;
}

int backup_reservation_claim(const struct backup_fetch *f, int64_t start_revision,
                             uint64_t cluster_id, struct buf *error)
{
    struct request q = {.f = f};
    char name[BACKUP_NAME_BYTES];
    char content[CONTENT_BYTES];
    ensure(start_revision > 0 && start_revision <= BACKUP_REV_MAX);
    (void)snprintf(name, sizeof(name), BACKUP_RESERVATION_PREFIX "%019" PRId64, start_revision);
    (void)snprintf(content, sizeof(content), "cluster %016" PRIx64 "\n", cluster_id);
    int err = create_or_match(&q, name, content);
    return request_end(&q, err, error);
}
