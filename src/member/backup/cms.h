/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/cms: objects that only the holder of a key can read.
 *
 * Problem     Whoever reads a store of backups reads every key, Secrets of Kubernetes among them.
 *             And a member that is broken into must not give away what was written before.
 * Design      Each object is one CMS AuthEnvelopedData (RFC 5083), AES-256-GCM, to one or more
 *             certificates.  Members have only those: they write what they cannot read, and the
 *             keys lie in a safe.  `openssl cms -decrypt` reads it on any machine.  A SHA-256
 *             behind it tells whoever has no key whether it is still what was written.
 * Invariants  Only the form that is written here goes to OpenSSL: a nonce of 12 bytes, a tag of 16.
 *             Both lengths come from whoever can write the store; long nonces have run over a
 *             buffer in OpenSSL (CVE-2025-15467), short tags can be guessed.
 * Thread      load: any, reads files; encrypt, decrypt: any, several at once.
 * Limits      CMS_FILE_BYTES_MAX, CMS_READERS_MAX.
 * Failure     ERR_*, and *why in words that name the file and the next step.
 *             decrypt: ERR_ACCESS   no key, or not the one that it was encrypted to: it is whole
 *                      ERR_CORRUPT  damaged
 * See         docs/backup-format.md; test/unit/backup/cms_test.c, test/fuzz/backup_cms_fuzz.c
 */
#ifndef BACKUP_CMS_H
#define BACKUP_CMS_H

#include "base/rcbuf.h"
#include "env/env.h"

enum { CMS_FILE_BYTES_MAX = 1 << 20, CMS_READERS_MAX = 16, CMS_CHECKSUM_BYTES = 34 };

/* Judges by the first byte only. */
bool cms_is_encrypted(struct slice object);

/* ---- writing ---- */

struct cms_recipients; /* who can read: their certificates */

/* files: PEM, comma separated; each may hold several.  They have encrypted something once. */
MUST_USE int cms_recipients_load(struct env_disk *disk, const char *files,
                                 struct cms_recipients **out, struct buf *why);
/* Identifies the set of public keys.  1 if r is NULL; never 0. */
uint64_t cms_recipients_id(const struct cms_recipients *r);
/* NULL is fine. */
void cms_recipients_free(struct cms_recipients *r);
/* *object becomes another one, with a reference for the caller; r NULL: it stays as it is. */
MUST_USE int cms_encrypt(const struct cms_recipients *r, struct rcbuf **object);

/* Replaces *object, a result of cms_encrypt, with a copy that carries `seal` unencrypted.  Returns
 * the offset at which the seal ends.  Call cms_checksum_update once the seal is final.
 * Source: RFC 5652 section 6.2.5.  The seal is an OtherRecipientInfo, the only extension that both
 * OpenSSL and version 0.2.0 skip. */
size_t cms_seal_insert(struct rcbuf **object, struct slice seal);
void cms_checksum_update(struct rcbuf *object);

/* ---- reading ---- */

/* Verifies the checksum and structure of an encrypted object without a key.  *out_seal borrows from
 * `object` and is empty if there is no seal.  Error: ERR_CORRUPT. */
MUST_USE int cms_seal_find(struct slice object, struct slice *out_seal);

struct cms_key;

/* A private key in PEM, without a passphrase. */
MUST_USE int cms_key_load(struct env_disk *disk, const char *file, struct cms_key **out,
                          struct buf *why);
/* NULL is fine. */
void cms_key_free(struct cms_key *k);
/* *object becomes what was encrypted, with a reference for the caller; one that is not encrypted
 * stays as it is.  k may be NULL. */
MUST_USE int cms_decrypt(const struct cms_key *k, struct rcbuf **object, struct buf *why);

#endif
