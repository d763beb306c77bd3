/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses S3's XML responses: listing pages and errors.
 *
 * This is a scanner for a few elements, not an XML parser. A key that needs escapes or non-ASCII
 * characters is not a valid object name and is skipped.
 *
 * A restore takes the last listed object for the newest one, so a page is accepted only if it
 * proves that nothing is missing. A server that ignores start-after is accepted, because it only
 * returns additional names.
 *
 * Thread: any; the functions are pure.
 * See test/fuzz/s3_xml_fuzz.c.
 */
#ifndef OBJSTORE_S3_XML_H
#define OBJSTORE_S3_XML_H

#include "objstore/objstore.h"

/* The request and the progress of one listing call, which may need several pages. */
struct s3_list_page {
    const char *prefix; /* stripped from keys: "" or "prefix/" */
    const char *parent; /* the listed directory below `prefix`: "" or "name" */
    const char *after;  /* names up to and including this one are skipped */
    enum objstore_scope scope;
    bool reads_all;    /* every page is requested, without start-after, so any order is accepted */
    bool is_unsorted;  /* the page was rejected because of its order */
    bool is_truncated; /* another page follows; request it with `token` */
    struct buf token;
    char last[LIMIT_OBJECT_NAME_BYTES + 2]; /* the last valid name, even if it was skipped */
    const char *problem;                    /* static text: why the page was rejected */
};

/* Adds the entries of a ListObjectsV2 response to `result` in ascending order, and updates
 * is_truncated, token and last. Returns ERR_MALFORMED and sets page->problem if the response is not
 * a listing, contradicts the request, or neither ends the listing nor says how to continue it.
 * `result` may then hold some of the entries. */
MUST_USE int s3_xml_parse_list(struct slice xml, struct s3_list_page *page,
                               struct objstore_call *result);

struct s3_error {
    char code[64]; /* such as "NoSuchKey"; "" if the response has none */
    char message[256];
};

/* Extracts the code and message of an error response as printable ASCII. For HTML, the message is
 * the title. */
void s3_xml_parse_error(struct slice xml, struct s3_error *out);
/* Returns the text of the first element called `name`, or an empty slice. It points into `xml`. */
struct slice s3_xml_element(struct slice xml, const char *name);

#endif
