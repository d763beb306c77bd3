/* SPDX-License-Identifier: Apache-2.0
 *
 * Blocking requests to the repository. Each starts an asynchronous one and runs the event loop
 * until it completes.
 *
 * Invariant: each request completes exactly once, before the next one starts. Parallel requests
 * are in read_ahead.c.
 */
#include "backup/reader/fetch_internal.h"

#include <inttypes.h>

#include "backup/repository/catalog.h"
#include "base/err.h"
#include "base/log.h"

enum { TRIES_MAX = 5, RETRY_MS = 100 };

void backup_fetch_deinit(struct backup_fetch *f)
{
    backup_fetch_forget(f);
    objstore_call_deinit(&f->call);
}

/* ---- blocking requests ---- */

static void wake(struct backup_fetch *f)
{
    ensure(!f->is_done);
    f->is_done = true;
    f->wait.stop(f->wait.arg);
}

static void on_call(struct objstore_call *c)
{
    wake(c->arg);
}

static void wait_for_call(struct backup_fetch *f)
{
    while (!f->is_done) {
        f->wait.run(f->wait.arg);
    }
}

static int call_result(const struct backup_fetch *f, struct buf *error)
{
    if (f->call.err != 0) {
        buf_append_cstr(error, f->call.error);
    }
    return f->call.err;
}

static void call_begin(struct backup_fetch *f)
{
    f->is_done = false;
    f->call.on_done = on_call;
    f->call.arg = f;
}

/* Waits and returns true after a transient error. One lost response must not fail a restore of
 * thousands of objects. */
static bool should_retry(struct backup_fetch *f, unsigned tries)
{
    ensure(tries <= TRIES_MAX);
    if (!backup_error_is_transient(f->call.err) || tries == TRIES_MAX) {
        return false;
    }
    log_warn("a request to the backup repository failed; retrying",
             LOG_STR("error", f->call.error));
    if (f->wait.pause != NULL) {
        f->wait.pause(f->wait.arg, (uint64_t)RETRY_MS << tries);
    }
    return true;
}

static void get_once(struct backup_fetch *f, const char *name)
{
    call_begin(f);
    objstore_get(f->store, name, &f->call);
    wait_for_call(f);
}

static int get(struct backup_fetch *f, struct backup_read_ahead *ahead, const char *name)
{
    if (ahead != NULL) {
        backup_read_ahead_take(ahead, name);
    } else {
        get_once(f, name);
    }
    for (unsigned tries = 1; should_retry(f, tries); tries++) {
        get_once(f, name);
    }
    return f->call.err;
}

/* Names the setting that would accept the object, if its checksum is good. */
static void hint_add(const struct backup_fetch *f, const struct backup_trust *trust,
                     const char *name, struct buf *error)
{
    const struct backup_setting_names *n = f->setting_names;
    struct backup_trust lenient = {.allows_unauthenticated = true};
    struct backup_seal seal;
    if (n == NULL ||
        backup_seal_verify(&lenient, name, rcbuf_slice(f->call.bytes), &seal, NULL) != 0) {
        return;
    }
    if (trust->requires_encryption && !seal.is_encrypted) {
        buf_printf(error, ". If it was written before encryption was enabled, use %s",
                   n->allow_plaintext);
    }
    lenient = *trust;
    lenient.requires_encryption = false;
    if (backup_seal_verify(&lenient, name, rcbuf_slice(f->call.bytes), &seal, NULL) != 0) {
        buf_printf(error,
                   ". Provide its authentication key with %s, or skip authentication with %s",
                   n->auth_key, n->allow_unauthenticated);
    }
}

int backup_fetch_object(struct backup_fetch *f, struct backup_read_ahead *ahead, const char *name,
                        uint64_t *timeline_id, struct backup_seal *out, struct buf *error)
{
    struct backup_trust trust = f->trust;
    struct buf text = BUF_INIT;
    if (get(f, ahead, name) != 0) {
        return call_result(f, error) == ERR_TOO_LARGE ? ERR_CORRUPT : f->call.err;
    }
    trust.requires_encryption |= f->key != NULL && !f->allows_plaintext;
    int err = backup_seal_verify(&trust, name, rcbuf_slice(f->call.bytes), out, &text);
    if (err != 0) {
        hint_add(f, &trust, name, &text);
    } else if (*timeline_id != 0 && out->timeline_id != *timeline_id) {
        buf_append_cstr(&text, "it belongs to another timeline");
        err = ERR_CORRUPT;
    } else {
        *timeline_id = out->timeline_id;
    }
    if (err != 0) {
        buf_printf(error, "%s/%s: %s", f->store->url, name, buf_cstr(&text));
    }
    buf_deinit(&text);
    return err;
}

int backup_fetch_decrypt(struct backup_fetch *f, const char *name, struct buf *error)
{
    struct buf text = BUF_INIT;
    f->has_found_encrypted |= cms_is_encrypted(rcbuf_slice(f->call.bytes));
    int err = cms_decrypt(f->key, &f->call.bytes, &text);
    if (err != 0) {
        buf_printf(error, "%s/%s: %s", f->store->url, name, buf_cstr(&text));
        if (err == ERR_ACCESS && f->key == NULL) {
            buf_printf(error, ": provide the private key with %s", f->key_setting);
        } else if (err == ERR_ACCESS) {
            buf_printf(error,
                       ". Set %s to the private key of a certificate that was in "
                       "--backup-encrypt-to when this object was written",
                       f->key_setting);
        }
    }
    buf_deinit(&text);
    return err;
}

int backup_fetch_put(struct backup_fetch *f, const char *name, struct slice bytes,
                     struct buf *error)
{
    struct rcbuf *body = rcbuf_from(bytes);
    call_begin(f);
    objstore_put(f->store, name, body, &f->call);
    rcbuf_unref(body);
    wait_for_call(f);
    return call_result(f, error);
}

/* ---- listings ---- */

static void on_listed(struct backup_lister *l)
{
    wake(l->arg);
}

/* Runs a lister whose timeline and target are set. */
static int lister_run(struct backup_fetch *f, struct backup_lister *l, struct backup_list *out,
                      struct buf *error)
{
    l->store = f->store;
    l->call.timeout_ms = f->call.timeout_ms;
    l->on_done = on_listed;
    l->arg = f;
    unsigned tries = 0;
    do {
        backup_list_deinit(&l->list);
        f->is_done = false;
        backup_lister_start(l);
        wait_for_call(f);
        backup_call_copy(&f->call, &l->call);
    } while (should_retry(f, ++tries));
    int err = call_result(f, error);
    if (err == 0) {
        *out = l->list;
        backup_list_init(&l->list, l->timeline);
    }
    backup_lister_deinit(l);
    return err;
}

int backup_fetch_list(struct backup_fetch *f, struct backup_timeline timeline,
                      struct backup_target target, struct backup_list *out, struct buf *error)
{
    struct backup_lister l = {.timeline = timeline, .target = target};
    return lister_run(f, &l, out, error);
}

int backup_fetch_list_bases(struct backup_fetch *f, struct backup_timeline timeline,
                            struct backup_list *out, struct buf *error)
{
    struct backup_lister l = {
        .timeline = timeline, .target.kind = BACKUP_LATEST, .lists_all_pieces = true};
    return lister_run(f, &l, out, error);
}

static void on_catalog(struct backup_catalog *c)
{
    wake(c->arg);
}

int backup_fetch_timelines(struct backup_fetch *f, struct backup_timeline_info **out_timelines,
                           size_t *out_count, struct buf *error)
{
    struct backup_catalog c = {.store = f->store,
                               .trust = &f->trust,
                               .call.timeout_ms = f->call.timeout_ms,
                               .on_done = on_catalog,
                               .arg = f};
    unsigned tries = 0;
    do {
        f->is_done = false;
        backup_catalog_start(&c);
        wait_for_call(f);
        backup_call_copy(&f->call, &c.call);
    } while (should_retry(f, ++tries));
    int err = call_result(f, error);
    if (err == 0) {
        *out_timelines = c.timelines;
        *out_count = c.count;
        c.timelines = NULL;
    }
    backup_catalog_cancel(&c);
    return err;
}

static int key_missing_error(const struct backup_fetch *f, struct buf *error)
{
    const struct backup_setting_names *n = f->setting_names;
    buf_printf(error, "the backup authentication key is missing; the backup in %s needs it",
               f->store->url);
    if (n != NULL) {
        buf_printf(
            error,
            ". Name its file with %s. With the built-in PKI, it is pki/backup-auth.key. If the "
            "key is lost, %s reads the backup without detecting forged objects",
            n->auth_key, n->allow_unauthenticated);
    }
    return ERR_ACCESS;
}

int backup_fetch_timeline_id(struct backup_fetch *f, struct backup_timeline timeline, uint64_t *out,
                             struct buf *error)
{
    char name[BACKUP_NAME_BYTES];
    struct backup_timeline_info info = {.timeline = timeline};
    backup_timeline_path(&timeline, BACKUP_ORIGIN_NAME, name);
    int err = get(f, NULL, name);
    if (err == 0) {
        backup_timeline_set_origin(&info, &f->trust, rcbuf_slice(f->call.bytes));
    } else if (err != ERR_NOT_FOUND && err != ERR_TOO_LARGE) {
        return call_result(f, error);
    }
    f->has_other_key = info.has_origin && info.seal.has_hmac && !info.seal.is_accepted;
    /* Every object would be rejected, which would look like a backup without recovery points. */
    if (f->has_other_key && f->trust.key_count == 0) {
        return key_missing_error(f, error);
    }
    *out = info.id;
    return 0;
}

int backup_fetch_distrusted(const struct backup_fetch *f, const struct backup_distrust *d,
                            const char *what, int64_t revision, struct buf *error)
{
    char name[BACKUP_NAME_BYTES];
    backup_distrust_name(d, name);
    buf_printf(error,
               "the %s revision %" PRId64 " is not trusted: member %" PRIx64
               " uploaded it, and was then found to hold wrong "
               "data. Restore a point before it, or after the next base backup. To accept data "
               "that may be wrong, delete the object %s/%s",
               what, revision, d->member_id, f->store->url, name);
    return ERR_NOT_FOUND;
}
