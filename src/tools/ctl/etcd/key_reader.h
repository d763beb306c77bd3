/* SPDX-License-Identifier: Apache-2.0
 *
 * The reads of `get`, from the cluster or from --source.
 *
 * Functions return 0, or an exit status with ctl.fail set. Thread: main.
 */
#ifndef CTL_ETCD_KEY_READER_H
#define CTL_ETCD_KEY_READER_H

#include "ctl/backup/source_flag.h"

/* The caller sets `c` and zeroes the rest. */
struct key_reader {
    struct ctl *c;
    struct client *client; /* NULL with --source */
    struct source source;
};

/* Opens --source, or connects. Call key_reader_close only after success. */
MUST_USE int key_reader_open(struct key_reader *r);
/* Closes the source or the connection. */
void key_reader_close(struct key_reader *r);
/* Reads one range. `out` points into `raw`, which is overwritten, and into the CLI's arena. */
MUST_USE int key_reader_range(struct key_reader *r, const struct wire_range_req *req,
                              struct buf *raw, struct wire_range_resp *out);
/* Says on stderr that `req` found nothing, and lists similar keys. Makes a bounded number of small
 * reads, and ignores their errors. */
void key_reader_suggest(struct key_reader *r, const struct wire_range_req *req);

#endif
