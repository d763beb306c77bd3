/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/objstore: a place outside the cluster that keeps named bytes: put, get, list, remove.
 *
 * Problem     Backups go to a share or to S3.  Both hang, lie about what they have just taken, and
 *             need secrets; who makes backups must see none of it but an error and its reason.
 * Design      Four verbs, asynchronous, over one table of functions: file.c (a folder, on
 *             ENV_THREAD_BACKUP), sim/bucket.c (one that lies under a seed).  An object is written
 *             once and never changed.  Nothing is tried twice in here: the caller knows when it is
 *             worth it.
 * Names       Parts of letters, digits, '-', '_' and '.', joined by '/'; no part begins with '.';
 *             at most LIMIT_OBJECT_NAME_BYTES.  Always whole: what list gives is what get takes.
 *             What has a name of another form is not seen.
 * Ownership   struct objstore_call is the caller's; between the verb and on_done (or the return of
 *             objstore_cancel) it stays where it is.  The answers in it are freed by
 *             objstore_call_deinit, and by the next verb with it.  Names are copied; a put has its
 *             own reference to the body, which nobody changes any more.
 * Thread      The main loop.  on_done comes once, later, never from inside a verb; in it the call
 *             may be used again or freed, and the store closed.
 * Limits      LIMIT_OBJECT_*: bytes of an object, names of an answer, calls open at once.
 * Failure     call.err, one of these, and call.why: a sentence for people with the URL, the cause
 *             and the next step, never a secret.
 *             ERR_NOT_FOUND  get: there is no such object
 *             ERR_EXISTS     put: the name is taken and was left as it is.  Behind a put without
 *                            an answer this is how one learns that it had worked
 *             ERR_ACCESS     refused: credentials, policy, object lock, read-only
 *             ERR_NO_SPACE   the store is full, or a quota is
 *             ERR_NET        not reachable: no answer in time, overloaded, share not mounted, no
 *                            such bucket.  A put or remove may have worked, or may work later
 *             ERR_TOO_LARGE  get: above LIMIT_OBJECT_BYTES
 *             ERR_IO         anything else
 * See         docs/glossary.md: store, object; test/unit/objstore.
 */
#ifndef OBJSTORE_OBJSTORE_H
#define OBJSTORE_OBJSTORE_H

#include "base/limits.h"
#include "base/rcbuf.h"
#include "env/env.h"

struct objstore;

struct objstore_entry {
    char *name;     /* of a folder: with its '/' */
    uint64_t bytes; /* of an object: how long it is; of a folder: 0 */
};

enum { OBJSTORE_ERROR_BYTES = 512 };

struct objstore_call {
    /* Set by the caller, before each verb. */
    void (*on_done)(struct objstore_call *c);
    void *arg;
    uint64_t timeout_ms; /* 0: LIMIT_OBJECT_CALL_MS; then ERR_NET */
    /* The answer. */
    int err;
    char error[OBJSTORE_ERROR_BYTES]; /* "" without an error */
    int64_t server_time_ms; /* the store's clock when it answered, since the epoch; 0: not told */
    struct rcbuf *bytes;    /* get; who wants to keep it takes a reference */
    struct objstore_entry *entries; /* list: ascending by bytes */
    size_t count;
    bool has_more; /* list: there are names behind the last; go on with after = that one */
    /* The store's: NULL when nothing is under way.  A call begins zeroed. */
    void *pending;
};

/* What a store has to do; called by the functions below, which have looked at the names. */
struct objstore_ops {
    void (*put)(struct objstore *o, const char *name, struct rcbuf *body, struct objstore_call *c);
    void (*get)(struct objstore *o, const char *name, struct objstore_call *c);
    void (*list)(struct objstore *o, const char *parent, const char *after, bool dirs_only,
                 struct objstore_call *c);
    void (*remove)(struct objstore *o, const char *name, struct objstore_call *c);
    void (*cancel)(struct objstore *o, struct objstore_call *c);
    void (*close)(struct objstore *o);
};

struct objstore {
    const struct objstore_ops *ops;
    const char *url; /* for texts: without what stood behind '?' */
    /* A URL that opens the same store on another machine; it has no secrets.  NULL: `url` does. */
    const char *location;
    /* The server rejects conditional writes, so two simultaneous puts of one name may both succeed. */
    bool lacks_conditional_put;
};

struct objstore_options {
    struct env *env;
    /* "file:///mnt/backups/prod": the folder must be there, so that a share that is not mounted is
     * seen.  "s3://bucket/prefix?region=eu-central-1", with "&endpoint=https://host:9000" for
     * others than Amazon's. */
    const char *url;
    /* Both may be NULL or "". */
    const char *credentials_file; /* as of the AWS tools; none: variables, then the machine's */
    const char *ca_file;          /* of an https endpoint; none: those of the system */
    const char *(*get_env)(const char *name); /* os_getenv; NULL: there are none */
};

/* Reads the URL and local settings, asks nothing of the store.  ERR_INVALID: *why says what is wrong. */
MUST_USE int objstore_open(const struct objstore_options *options, struct objstore **out,
                           struct buf *error);
/* No call may be open.  Never waits, even for a share that hangs. */
void objstore_close(struct objstore *o);

/* The object appears whole or not at all. */
void objstore_put(struct objstore *o, const char *name, struct rcbuf *body,
                  struct objstore_call *c);
void objstore_get(struct objstore *o, const char *name, struct objstore_call *c);
/* What lies below the folder `under` ("" or "0001-9f2c/log", without a slash at its end), behind
 * the name `after` (NULL: from the first on), LIMIT_OBJECT_NAMES at most.  With `folders` only the
 * folders directly below it.  A folder that is not there is empty. */
void objstore_list(struct objstore *o, const char *parent, const char *after, bool dirs_only,
                   struct objstore_call *c);
/* A missing one is fine. */
void objstore_remove(struct objstore *o, const char *name, struct objstore_call *c);

/* No on_done comes any more; what was asked may still happen.  Fine when nothing is under way. */
void objstore_cancel(struct objstore *o, struct objstore_call *c);
/* Frees the answer; nothing may be under way. */
void objstore_call_deinit(struct objstore_call *c);

/* Of the rule above. */
bool objstore_name_is_valid(const char *name);

#endif
