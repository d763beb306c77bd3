/* SPDX-License-Identifier: Apache-2.0
 *
 * Private helpers shared by the output printers.
 */
#ifndef CLI_PRINT_INTERNAL_H
#define CLI_PRINT_INTERNAL_H

#include <protobuf-c/protobuf-c.h>

#include "cli/print.h"

/* Appends `m` as Go's encoding/json does, with .proto field names and without zero or empty fields.
 * Appends no newline. */
void print_json_message(struct buf *out, const ProtobufCMessage *m);
/* Appends a response header as a JSON object, which is "{}" if all fields are 0. */
void print_json_header(struct buf *out, const struct wire_header *h);
/* Appends the header's nonzero JSON fields without braces, each followed by a comma. */
void print_json_header_flat(struct buf *out, const Etcdserverpb__ResponseHeader *h);
/* Appends `"name":`, preceded by a comma unless `*is_first`. Clears `*is_first`. */
void print_json_name(struct buf *out, bool *is_first, const char *name);

/* Prints a response header in the fields format, which has one `"Name" : value` line per field. */
void print_field_header(struct printer *p, const struct wire_header *h);
/* The same for a protobuf-c header, which may be NULL. */
void print_field_pb_header(struct printer *p, const Etcdserverpb__ResponseHeader *h);
/* Prints a signed field. */
void print_field_i64(struct buf *out, const char *name, int64_t v);
/* Prints an unsigned field. */
void print_field_u64(struct buf *out, const char *name, uint64_t v);
/* Prints a boolean field. */
void print_field_bool(struct buf *out, const char *name, bool v);
/* Prints a field quoted like Go's %q. */
void print_field_quoted(struct buf *out, const char *name, struct slice v);
/* Prints a field without quotes. */
void print_field_bare(struct buf *out, const char *name, const char *v);
/* Prints an ID in decimal, or in hex with --hex. `is_padded` selects the form of lease IDs: signed,
 * and 16 characters in hex. */
void print_field_id(struct printer *p, const char *name, uint64_t v, bool is_padded);

/* A table of text cells. */
struct print_table {
    size_t columns;
    const char *const *headings; /* uppercase; borrowed */
    struct buf *cells;           /* rows * columns, row by row */
    size_t rows;
};
/* Allocates a table of empty cells. */
void print_table_init(struct print_table *t, const char *const *headings, size_t columns,
                      size_t rows);
/* Frees the cells. */
void print_table_deinit(struct print_table *t);
/* Returns the buffer of one cell. */
struct buf *print_cell(struct print_table *t, size_t row, size_t column);
/* Prints the table with headings and borders. */
void print_table_draw(struct printer *p, const struct print_table *t);
/* Appends one line per row, such as "a, b, c", without headings. */
void print_table_simple(const struct print_table *t, struct buf *out);

/* Prints the received protobuf bytes. Returns 0. */
MUST_USE int print_raw(struct printer *p, struct slice raw);

#endif
