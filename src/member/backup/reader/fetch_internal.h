/* SPDX-License-Identifier: Apache-2.0
 *
 * Blocking access to single objects, for the files that implement backup/reader/fetch.h.
 */
#ifndef BACKUP_READER_FETCH_INTERNAL_H
#define BACKUP_READER_FETCH_INTERNAL_H

#include "backup/reader/db_builder.h"
#include "backup/reader/fetch.h"
#include "backup/reader/read_ahead.h"

/* Downloads a piece or segment into call.bytes and verifies its seal. The object must belong
 * to *timeline_id; if that is 0, the object sets it. It is the next one of `ahead`, unless that is
 * NULL.
 * Errors: ERR_NOT_FOUND, those of backup_seal_verify, or the repository's. */
MUST_USE int backup_fetch_object(struct backup_fetch *f, struct backup_read_ahead *ahead,
                                 const char *name, uint64_t *timeline_id, struct backup_seal *out,
                                 struct buf *error);
/* Decrypts call.bytes in place if it is encrypted.  Errors: those of cms_decrypt. */
MUST_USE int backup_fetch_decrypt(struct backup_fetch *f, const char *name, struct buf *error);
/* Explains that `d` covers the `what` revision `revision`, and returns ERR_NOT_FOUND. */
MUST_USE int backup_fetch_distrusted(const struct backup_fetch *f, const struct backup_distrust *d,
                                     const char *what, int64_t revision, struct buf *error);
/* Uploads one object, without retries. Returns 0 or the repository's error. */
MUST_USE int backup_fetch_put(struct backup_fetch *f, const char *name, struct slice bytes,
                              struct buf *error);
/* Frees f->replay, if there is one. */
void backup_fetch_forget(struct backup_fetch *f);

#endif
