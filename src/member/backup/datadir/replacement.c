/* SPDX-License-Identifier: Apache-2.0 */
#include "backup/datadir/replacement.h"

#include <inttypes.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/hex.h"
#include "base/log.h"
#include "env/data_dir.h"

enum { FILE_MODE = 0600, FILE_BYTES_MAX = 16 << 10, NUMBER_BITS = 53 };

/* Consumes the text up to and including `separator`, or all of it. Returns the part before. */
static struct slice item_take(struct slice *text, char separator)
{
    const uint8_t *end = text->len == 0 ? NULL : memchr(text->data, separator, text->len);
    struct slice item = end == NULL ? *text : slice_make(text->data, (size_t)(end - text->data));
    *text = end == NULL ? SLICE_NULL : slice_skip(*text, item.len + 1);
    return item;
}

/* ---- the record ---- */

bool replacement_names_cluster(const struct replacement_record *r, uint64_t cluster_id)
{
    for (size_t i = 0; i < r->id_count; i++) {
        if (r->ids[i] == cluster_id) {
            return true;
        }
    }
    return false;
}

static bool names_machine(const struct replacement_record *r, struct slice machine)
{
    for (struct slice rest = slice_cstr(r->machines); rest.len > 0;) {
        if (slice_equal(item_take(&rest, ','), machine)) {
            return true;
        }
    }
    return false;
}

void replacement_add_cluster(struct replacement_record *r, uint64_t cluster_id)
{
    if (cluster_id != 0 && cluster_id != r->cluster_id && r->id_count < REPLACEMENT_IDS_MAX &&
        !replacement_names_cluster(r, cluster_id)) {
        r->ids[r->id_count++] = cluster_id;
    }
}

void replacement_add_machine(struct replacement_record *r, struct slice machine)
{
    size_t len = strlen(r->machines);
    if (machine.len == 0 || len + machine.len + 2 > sizeof(r->machines) ||
        memchr(machine.data, '\n', machine.len) != NULL || names_machine(r, machine)) {
        return;
    }
    if (len > 0) {
        r->machines[len++] = ',';
    }
    memcpy(r->machines + len, machine.data, machine.len);
    r->machines[len + machine.len] = '\0';
}

static void machines_add(struct replacement_record *r, struct slice list)
{
    while (list.len > 0) {
        replacement_add_machine(r, item_take(&list, ','));
    }
}

void replacement_merge(struct replacement_record *r, const struct replacement_record *earlier)
{
    replacement_add_cluster(r, earlier->cluster_id);
    for (size_t i = 0; i < earlier->id_count; i++) {
        replacement_add_cluster(r, earlier->ids[i]);
    }
    machines_add(r, slice_cstr(earlier->machines));
    r->time_ms = u64_max(r->time_ms, earlier->time_ms + 1);
}

/* ---- its text and its file ---- */

void replacement_encode(const struct replacement_record *r, struct buf *out)
{
    if (r->cluster_id == 0) {
        return;
    }
    buf_printf(out, "%" PRIx64 " %" PRIx64 " %" PRIx64 " %" PRIx64 " %" PRIx64 " ", r->cluster_id,
               r->first_revision, r->time_ms, r->coordinator_id, r->id_count);
    for (size_t i = 0; i < r->id_count; i++) {
        buf_printf(out, "%" PRIx64 " ", r->ids[i]);
    }
    buf_append_cstr(out, r->machines);
}

static bool record_parse(struct slice text, struct replacement_record *r)
{
    uint64_t count, id;
    uint64_t *numbers[] = {&r->cluster_id, &r->first_revision, &r->time_ms, &r->coordinator_id,
                           &count};
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        if (hex_parse(item_take(&text, ' '), numbers[i]) != 0) {
            return false;
        }
    }
    for (; count > 0; count--) {
        if (hex_parse(item_take(&text, ' '), &id) != 0) {
            return false;
        }
        replacement_add_cluster(r, id);
    }
    machines_add(r, text);
    return r->cluster_id != 0 && (r->first_revision | r->time_ms) >> NUMBER_BITS == 0;
}

bool replacement_decode(struct slice text, struct replacement_record *out)
{
    *out = (struct replacement_record){0};
    if (text.len > 0 && text.len <= FILE_BYTES_MAX && memchr(text.data, 0, text.len) == NULL &&
        record_parse(text, out)) {
        return true;
    }
    *out = (struct replacement_record){0};
    return false;
}

/* A damaged file is no evidence, so it stops nothing. The other machines supply the record again. */
void replacement_load(struct env_disk *disk, const char *data_dir, struct replacement_record *out)
{
    char *path = data_dir_path(data_dir, DATA_DIR_REPLACEMENT);
    struct buf text = BUF_INIT;
    int err = env_read_file(disk, path, FILE_BYTES_MAX, &text);
    if (!replacement_decode(err == 0 ? buf_slice(&text) : SLICE_NULL, out) &&
        err != ERR_NOT_FOUND) {
        log_warn("ignoring an unreadable replacement record", LOG_STR("path", path));
    }
    buf_deinit(&text);
    mem_free(path);
}

int replacement_save(struct env_disk *disk, const char *data_dir,
                     const struct replacement_record *r, struct buf *error)
{
    char *path = data_dir_path(data_dir, DATA_DIR_REPLACEMENT);
    struct buf text = BUF_INIT;
    replacement_encode(r, &text);
    int err = env_write_file(disk, path, buf_slice(&text), FILE_MODE);
    if (err != 0) {
        buf_printf(error, "cannot write %s: ", path);
        env_disk_error(disk, error);
    }
    buf_deinit(&text);
    mem_free(path);
    return err;
}

/* ---- the decision ---- */

enum replacement_row replacement_decide(const struct replacement_facts *f)
{
    const struct replacement_record *own = f->own, *offered = f->offered;
    if (offered->cluster_id == 0) {
        return REPLACEMENT_NO_RECORD;
    }
    if (offered->cluster_id == f->cluster_id && own->cluster_id == 0) {
        return REPLACEMENT_COPY;
    }
    if (!replacement_names_cluster(offered, f->cluster_id)) {
        return REPLACEMENT_OTHER_CLUSTERS;
    }
    if (!names_machine(offered, slice_cstr(f->machine))) {
        return REPLACEMENT_OTHER_MACHINES;
    }
    /* A retired machine may have restored its old disk for another purpose. */
    if (!f->is_responder_a_member && (!f->is_listed_by_responder || f->is_coordinator_removed)) {
        return REPLACEMENT_RETIRED_RESPONDER;
    }
    if (!f->has_data) {
        return REPLACEMENT_NO_DATA_YET;
    }
    /* `snapshot restore` with an old token brings a replaced ID back. Its snapshot is either of the
     * restored cluster, or older; in that case only the time tells the two clusters apart. */
    if (f->revision >= offered->first_revision) {
        return REPLACEMENT_NOT_BELOW;
    }
    if (own->first_revision == 0 && own->time_ms > offered->time_ms) {
        return REPLACEMENT_CREATED_LATER;
    }
    bool is_known = replacement_names_cluster(own, f->cluster_id) &&
                    own->first_revision >= offered->first_revision;
    return is_known ? REPLACEMENT_ALREADY_STOPPED : REPLACEMENT_STOP;
}
