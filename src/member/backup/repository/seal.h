/* SPDX-License-Identifier: Apache-2.0
 *
 * The seal binds a backup object to its name, its timeline and its predecessor.
 *
 * Anyone who can write to the repository can rename, copy, truncate or add objects, so a name is
 * only an index. The seal in the header repeats the name and adds the chain link. It ends with a
 * SHA-256 of the whole stored object and, when an authentication key is configured, an HMAC of that
 * checksum. The seal is never encrypted, so members verify encrypted objects without the decryption
 * key.
 *
 * Thread: any.
 * See docs/reference/backup-format.md; test/unit/backup/seal_test.c, test/fuzz/backup_seal_fuzz.c.
 */
#ifndef BACKUP_REPOSITORY_SEAL_H
#define BACKUP_REPOSITORY_SEAL_H

#include "backup/repository/object_name.h"
#include "base/hash.h"
#include "base/rcbuf.h"
#include "env/env.h"

/* Identifies the signing key to other members without revealing it.  0: there is no key. */
uint64_t backup_trust_key_id(const struct backup_trust *trust);
/* Returns true if `trust` accepts the objects of a member with this key ID. */
bool backup_trust_accepts(const struct backup_trust *trust, uint64_t key_id);

/* An order-independent hash of all records above revision `from`, up to the end of a segment. Every
 * uploader of one history computes the same value for the same range. */
struct backup_digest {
    int64_t from;
    uint64_t value;
};

/* Identifies the object that another object follows. */
struct backup_link {
    char name[BACKUP_NAME_BYTES]; /* "": the chain starts here */
    uint64_t hash;       /* of a segment: its digest; of a piece: the start of its checksum */
    uint64_t raft_index; /* as in its seal */
};

struct backup_seal {
    uint64_t timeline_id; /* backup_timeline_id of the origin object */
    struct backup_link previous;
    /* The repository holds every change up to this Raft index. A partial segment repeats that of
     * its predecessor. */
    uint64_t raft_index;
    struct backup_digest digest; /* segments only */
    uint64_t bytes_before;       /* pieces only: stored size of all earlier pieces */
    uint64_t recipients_id;      /* cms_recipients_id */
    /* Segments only: a random value that the running members share and keep only in memory, so
     * that no disk rollback or restore can bring it back. 0: written by 0.3.0. */
    uint64_t run_id;
    /* Results of backup_seal_attach and backup_seal_verify. */
    bool is_encrypted;
    uint64_t hash; /* the value for the next object's link */
};

/* Replaces *object, which is packed and possibly encrypted, with its sealed form and sets the
 * results in `seal`. The caller keeps one reference. Hashes the whole object, so it must not run on
 * the main thread. */
void backup_seal_attach(const struct backup_trust *trust, const char *name,
                        struct backup_seal *seal, struct rcbuf **object);

/* Verifies a piece or segment as it is stored under `name`. Needs no decryption key. Hashes the
 * whole object, so a serving member must not call it on the main thread. On failure the reason is
 * appended to `error`, which may be NULL.
 *
 * Errors:
 * - ERR_CORRUPT: corrupt, unsealed, renamed, not authentic, or plaintext where encryption is required.
 * - ERR_ACCESS: it has an HMAC, and `trust` has neither a key nor allows_unauthenticated.
 * - ERR_VERSION: written in a newer format. */
MUST_USE int backup_seal_verify(const struct backup_trust *trust, const char *name,
                                struct slice object, struct backup_seal *out, struct buf *error);

/* ---- small JSON objects: origins and verification results ---- */

/* Completes `json`, an object without its closing brace, with the name, checksum and HMAC. */
void backup_seal_json(const struct backup_trust *trust, const char *name, struct buf *json);

/* Verifies the seal of a JSON object from backup_seal_json. Cheap enough for the main thread. */
struct backup_json_seal backup_seal_json_verify(const struct backup_trust *trust, const char *name,
                                                struct slice json);

#endif
