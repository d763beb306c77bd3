/* SPDX-License-Identifier: Apache-2.0
 *
 * Asynchronous client for the object store that holds backups: put, get, list and remove.
 *
 * The implementations are file.c (a directory), s3.c and the simulator's faulty sim/world/bucket.c. Real
 * stores can hang, return stale results and need credentials. The caller sees only an error code
 * and a message, and decides whether to retry. Objects are immutable.
 *
 * A name consists of components joined by '/', and has at most LIMIT_OBJECT_NAME_BYTES. A component
 * has letters, digits, '-', '_' and '.', and does not start with '.'. Listings return full names
 * and omit invalid ones. A listing that cannot be proven complete fails, and then has no entries.
 *
 * The caller owns each struct objstore_call and must not move it until on_done runs or
 * objstore_cancel returns. on_done runs once, never from inside the starting function. It may reuse
 * or free the call and close the store. Results are freed by objstore_call_deinit or the next
 * operation. Names are copied.
 *
 * Errors in objstore_call.err:
 *
 *     ERR_NOT_FOUND  get: no such object
 *     ERR_EXISTS     put: the name exists and was left unchanged. After a put with an
 *                    unknown outcome, this shows that it succeeded.
 *     ERR_ACCESS     denied: credentials, policy, object lock or a read-only store
 *     ERR_ARCHIVED   get: the object exists, but is in a storage class that cannot be read
 *     ERR_NO_SPACE   the store is full, or a quota is exhausted
 *     ERR_NET        unavailable: timeout, overload, not mounted, or no such bucket.
 *                    A put or remove may have taken effect, or may do so later.
 *     ERR_TOO_LARGE  get: the object exceeds LIMIT_OBJECT_BYTES;
 *                    S3 list: the response exceeds LIMIT_OBJECT_LIST_BYTES
 *     ERR_IO         anything else
 *
 * Limits: LIMIT_OBJECT_BYTES per object, LIMIT_OBJECT_NAMES per listing, LIMIT_OBJECT_CALLS
 * concurrent calls. A further call fails with ERR_NET. An invalid name fails an assertion.
 * Thread: main.
 * See test/unit/objstore.
 */
#ifndef OBJSTORE_OBJSTORE_H
#define OBJSTORE_OBJSTORE_H

#include "base/buf.h"
#include "base/limits.h"
#include "base/rcbuf.h"
#include "env/env.h"

struct objstore;
struct tls_context;

/* One entry of a listing. */
struct objstore_entry {
    char *name;     /* a directory name ends with '/' */
    uint64_t bytes; /* object size; 0 for a directory */
};

/* What a listing returns of its directory. */
enum objstore_scope {
    OBJSTORE_RECURSIVE, /* the objects at any depth */
    OBJSTORE_DIRS,      /* the direct subdirectories */
    OBJSTORE_FILES, /* the objects directly in it; for small directories, as S3 reads all of them */
};

enum { OBJSTORE_ERROR_BYTES = 512 };

/* One operation and its result. Zero it before its first use. */
struct objstore_call {
    /* Set by the caller before each operation. */
    void (*on_done)(struct objstore_call *c);
    void *arg;
    uint64_t timeout_ms; /* then ERR_NET; 0: LIMIT_OBJECT_CALL_MS */
    /* Result. */
    int err;
    char error[OBJSTORE_ERROR_BYTES]; /* URL, cause and advice, never a secret; "" on success */
    int64_t server_time_ms;           /* the store's clock in Unix milliseconds; 0: unknown */
    struct rcbuf *bytes;              /* get: the contents; take a reference to keep them */
    struct objstore_entry *entries;   /* list: sorted bytewise by name */
    size_t count;
    bool has_more; /* list: continue with `after` set to the last name; implies count > 0 */
    /* Private to the store. NULL unless the call is in flight. */
    void *pending;
    struct buf read_ahead; /* private: what a listing has already read of its next pages */
};

/* Operations of a store implementation. The functions below validate names before calling them. */
struct objstore_ops {
    void (*put)(struct objstore *o, const char *name, struct rcbuf *body, struct objstore_call *c);
    void (*get)(struct objstore *o, const char *name, struct objstore_call *c);
    void (*list)(struct objstore *o, const char *parent, const char *after,
                 enum objstore_scope scope, struct objstore_call *c);
    void (*remove)(struct objstore *o, const char *name, struct objstore_call *c);
    void (*cancel)(struct objstore *o, struct objstore_call *c);
    void (*close)(struct objstore *o);
};

struct objstore {
    const struct objstore_ops *ops;
    const char *url; /* for messages; without the query parameters */
    /* A URL without secrets that opens the same store on another machine. NULL: use `url`. */
    const char *location;
    /* The server rejects conditional writes, so concurrent puts of one name may both succeed. */
    bool lacks_conditional_put;
    struct tls_context *tls; /* belongs to the store; NULL without TLS */
};

struct objstore_options {
    struct env *env;
    /* "file:///mnt/backups/prod" or "s3://bucket/prefix?region=eu-central-1". The directory must
     * exist, so that a missing mount is detected. For S3 services other than AWS, add
     * "&endpoint=https://host:9000". */
    const char *url;
    /* In AWS format. NULL or "": use the environment, the profile, then the instance role. */
    const char *credentials_file;
    const char *ca_file; /* for https; NULL or "": the system's CAs */
    /* usually os_getenv; NULL: an empty environment */
    const char *(*get_env)(const char *name);
};

/* Parses the URL and reads local settings, without contacting the store. Returns 0, or ERR_INVALID
 * with the reason appended to `error`. */
MUST_USE int objstore_open(const struct objstore_options *options, struct objstore **out,
                           struct buf *error);
/* Closes the store. No call may be in flight. Never blocks, even on a hung file system. */
void objstore_close(struct objstore *o);

/* Creates an object atomically. Takes its own reference to `body`, which must not be modified
 * afterward or exceed LIMIT_OBJECT_BYTES. */
void objstore_put(struct objstore *o, const char *name, struct rcbuf *body,
                  struct objstore_call *c);
/* Reads a whole object into c->bytes. */
void objstore_get(struct objstore *o, const char *name, struct objstore_call *c);
/* Lists up to LIMIT_OBJECT_NAMES names in the directory `parent`, which is "" or a name such as
 * "0001-9f2c/log", without a trailing slash. Only names greater than `after` are returned; NULL
 * starts at the beginning. A missing directory is empty. After an error, start again at the first
 * page, because the error may show that earlier pages were incomplete. */
void objstore_list(struct objstore *o, const char *parent, const char *after,
                   enum objstore_scope scope, struct objstore_call *c);
/* Removes an object. Succeeds if it does not exist. */
void objstore_remove(struct objstore *o, const char *name, struct objstore_call *c);

/* Cancels the call, so that on_done does not run. The operation may still take effect. Does nothing
 * if the call is not in flight. */
void objstore_cancel(struct objstore *o, struct objstore_call *c);
/* Frees the result. The call must not be in flight. */
void objstore_call_deinit(struct objstore_call *c);

/* Returns whether `name` follows the rules above. */
bool objstore_name_is_valid(const char *name);

#endif
