/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/s3_answer: what S3 says in XML: a page of a list, and why it has refused something.
 *
 * Design      A scanner for the few elements that are wanted, no XML library: a name that needs
 *             more (escapes, other alphabets) is not one of ours and is skipped.
 * Thread      any; pure.
 * See         test/fuzz/s3_answer_fuzz.c
 */
#ifndef OBJSTORE_S3_ANSWER_H
#define OBJSTORE_S3_ANSWER_H

#include "objstore/objstore.h"

struct s3_page {
    const char *root;  /* what stands before our names in the bucket: "" or "prefix/" */
    const char *after; /* names up to this one are skipped */
    bool folders;
    bool is_truncated; /* there is a next page: ask with `token` */
    struct buf token;
};

/* Appends names to the answer of a call, ascending.  ERR_MALFORMED: no list at all. */
MUST_USE int s3_page_read(struct slice xml, struct s3_page *page, struct object_call *answer);

struct s3_error {
    char code[64]; /* "NoSuchKey"; "" when the answer says nothing that can be read */
    char message[256];
};

void s3_error_read(struct slice xml, struct s3_error *out);
/* The text of the first element of this name; empty without one. */
struct slice s3_element(struct slice xml, const char *name);

#endif
