/* SPDX-License-Identifier: Apache-2.0
 *
 * Public-key encryption of backup objects.
 *
 * A backup contains every key, including Kubernetes Secrets. Each object is one CMS
 * AuthEnvelopedData (RFC 5083) with AES-256-GCM, encrypted to one or more certificates. Members
 * hold only the certificates, so a compromised member cannot read earlier backups. `openssl cms
 * -decrypt` reads an object on any machine. A trailing SHA-256 exposes corruption without a key.
 *
 * Invariant: only the algorithms that this file writes are passed to OpenSSL: RSA-OAEP or AES key
 * wrap for the content key, a 12-byte nonce and a 16-byte tag. Anyone who can write to the
 * repository controls all of them. Long nonces (CVE-2025-15467) and key wrap with padding have
 * overflowed buffers in OpenSSL, and short tags can be guessed.
 *
 * On error, the reason is appended to `error`.
 * Thread: any. Loading blocks on the disk. Encryption and decryption may run concurrently.
 * See docs/reference/backup-format.md; test/unit/backup/cms_test.c, test/fuzz/backup_cms_fuzz.c.
 */
#ifndef BACKUP_REPOSITORY_CMS_H
#define BACKUP_REPOSITORY_CMS_H

#include "base/buf.h"
#include "base/rcbuf.h"
#include "env/env.h"

enum { CMS_FILE_BYTES_MAX = 1 << 20, CMS_READERS_MAX = 16, CMS_CHECKSUM_BYTES = 34 };

/* Returns true if the first byte is that of an encrypted object. */
bool cms_is_encrypted(struct slice object);

/* ---- encryption ---- */

struct cms_recipients; /* the certificates that objects are encrypted to */

/* Loads certificates from `files`, a comma-separated list of PEM files with one or more each, and
 * tests each with a trial encryption. Free *out with cms_recipients_free.
 * Errors: ERR_INVALID (no certificate, or an unsuitable key), ERR_LIMIT (CMS_READERS_MAX or more
 * certificates), ERR_TOO_LARGE (a file exceeds CMS_FILE_BYTES_MAX), or the disk's. */
MUST_USE int cms_recipients_load(struct env_disk *disk, const char *files,
                                 struct cms_recipients **out, struct buf *error);
/* Returns a hash of the set of public keys. It is 1 if `r` is NULL, and never 0. */
uint64_t cms_recipients_id(const struct cms_recipients *r);
/* Frees `r`, which may be NULL. */
void cms_recipients_free(struct cms_recipients *r);
/* Replaces *object with its encrypted form; the caller's reference moves to the new buffer. Does
 * nothing if `r` is NULL. Returns ERR_IO if OpenSSL fails. */
MUST_USE int cms_encrypt(const struct cms_recipients *r, struct rcbuf **object);

/* Replaces *object, a result of cms_encrypt, with a copy that carries `seal` unencrypted.  Returns
 * the offset at which the seal ends.  Call cms_checksum_update once the seal is final.
 * Source: RFC 5652 section 6.2.5.  The seal is an OtherRecipientInfo, the only extension that both
 * OpenSSL and version 0.2.0 skip. */
size_t cms_seal_insert(struct rcbuf **object, struct slice seal);
/* Recomputes the trailing SHA-256 of an encrypted object in place. */
void cms_checksum_update(struct rcbuf *object);

/* ---- decryption ---- */

/* A private key that decrypts backup objects. */
struct cms_key;
/* Like cms_key_load, for a key in memory. Messages call it `name`. Returns 0 or ERR_INVALID. */
MUST_USE int cms_key_parse(const char *name, struct slice pem, struct cms_key **out,
                           struct buf *error);
/* Loads a private key in PEM without a passphrase. Free *out with cms_key_free. Errors:
 * ERR_INVALID, ERR_TOO_LARGE (the file exceeds 1 MiB), or the disk's. */
MUST_USE int cms_key_load(struct env_disk *disk, const char *file, struct cms_key **out,
                          struct buf *error);
/* Frees `k`, which may be NULL. */
void cms_key_free(struct cms_key *k);

/* Verifies the checksum and structure of an encrypted object without a key.  *out_seal borrows from
 * `object` and is empty if there is no seal.  Error: ERR_CORRUPT. */
MUST_USE int cms_seal_find(struct slice object, struct slice *out_seal);

/* Replaces *object with its plaintext; the caller's reference moves to the new buffer. Does nothing
 * if the object is not encrypted. `k` may be NULL.
 * Errors: ERR_ACCESS (the object is intact, but the key is missing or wrong), ERR_CORRUPT. */
MUST_USE int cms_decrypt(const struct cms_key *k, struct rcbuf **object, struct buf *error);

#endif
