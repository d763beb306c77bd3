/* SPDX-License-Identifier: Apache-2.0
 *
 * objstore/s3_xml: what S3 says in XML: a page of a list, and why it has refused something.
 *
 * Design      A scanner for the few elements that are wanted, no XML library: a name that needs
 *             more (escapes, other alphabets) is not one of ours and is skipped.
 * Thread      any; pure.
 * See         test/fuzz/s3_xml_fuzz.c
 */
#ifndef OBJSTORE_S3_XML_H
#define OBJSTORE_S3_XML_H

#include "objstore/objstore.h"

struct s3_list_page {
    const char *prefix; /* what stands before our names in the bucket: "" or "prefix/" */
    const char *after;  /* names up to this one are skipped */
    bool dirs_only;
    bool is_truncated; /* there is a next page: ask with `token` */
    struct buf token;
};

/* Appends names to the answer of a call, ascending.  ERR_MALFORMED: no list at all. */
MUST_USE int s3_xml_parse_list(struct slice xml, struct s3_list_page *page,
                               struct objstore_call *result);

struct s3_error {
    char code[64]; /* "NoSuchKey"; "" when the answer says nothing that can be read */
    char message[256];
};

void s3_xml_parse_error(struct slice xml, struct s3_error *out);
/* The text of the first element of this name; empty without one. */
struct slice s3_xml_element(struct slice xml, const char *name);

#endif
