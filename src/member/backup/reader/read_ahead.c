/* SPDX-License-Identifier: Apache-2.0
 *
 * A ring of requests over the announced objects. The header describes the design.
 */
#include "backup/reader/read_ahead.h"

#include "base/array.h"
#include "base/bytes.h"
#include "base/err.h"

enum { BACKGROUND_DIVISOR = 4 };

struct request {
    struct objstore_call call;
    bool is_done;
};

/* Objects are numbered from 0: first the pieces, then the segments. */
struct backup_read_ahead {
    struct backup_fetch *f;
    struct backup_timeline timeline;
    struct backup_base first_piece;
    size_t piece_count;
    uint64_t piece_bytes; /* the mean stored size */
    struct backup_segment *segments;
    size_t segment_count;
    size_t segment_cap;
    /* The objects [taken, started) have a request. */
    struct request requests[READ_AHEAD_CALLS];
    size_t taken;
    size_t started;
    size_t window;
    uint64_t reserved_bytes;
    const struct request *awaited;
    uint64_t done_bytes;
    uint64_t total_bytes;
};

bool backup_error_is_transient(int err)
{
    return err == ERR_NET || err == ERR_IO;
}

/* ---- the announced objects ---- */

void backup_read_ahead_add_pieces(struct backup_read_ahead *a, const struct backup_plan *p,
                                  uint32_t first, uint32_t last)
{
    ensure(a->piece_count == 0 && a->segment_count == 0 && first <= last + 1);
    a->first_piece = p->base;
    a->first_piece.piece = first;
    a->piece_count = last + 1 - first;
    a->piece_bytes = p->base_bytes / u64_max(p->base.piece_count, 1);
    a->total_bytes = a->piece_count * a->piece_bytes;
}

void backup_read_ahead_add_segment(struct backup_read_ahead *a,
                                   const struct backup_segment *segment)
{
    ARRAY_RESERVE(a->segments, a->segment_count, a->segment_cap, 64);
    a->segments[a->segment_count++] = *segment;
    a->total_bytes += segment->bytes;
}

void backup_read_ahead_add_log(struct backup_read_ahead *a, const struct backup_plan *p,
                               size_t first)
{
    for (size_t i = first; i < p->part_count; i++) {
        backup_read_ahead_add_segment(a, &p->parts[i].name);
    }
}

static void name_of(const struct backup_read_ahead *a, size_t i, char out[BACKUP_NAME_BYTES])
{
    if (i >= a->piece_count) {
        backup_segment_name(&a->timeline, &a->segments[i - a->piece_count], out);
        return;
    }
    struct backup_base base = a->first_piece;
    base.piece += (uint32_t)i;
    backup_base_name(&a->timeline, &base, out);
}

static uint64_t listed_bytes(const struct backup_read_ahead *a, size_t i)
{
    return i < a->piece_count ? a->piece_bytes : a->segments[i - a->piece_count].bytes;
}

/* An object whose own size is unknown counts as an incompressible piece. */
static uint64_t reservation_of(const struct backup_read_ahead *a, size_t i)
{
    return i < a->piece_count || listed_bytes(a, i) == 0 ? BACKUP_PIECE_BYTES : listed_bytes(a, i);
}

/* ---- requests ---- */

static void on_done(struct objstore_call *call)
{
    const struct backup_read_ahead *a = call->arg;
    struct request *r = container_of(call, struct request, call);
    r->is_done = true;
    if (r == a->awaited) {
        a->f->wait.stop(a->f->wait.arg);
    }
}

static bool has_room(const struct backup_read_ahead *a)
{
    const uint64_t divisor = a->f->is_background ? BACKGROUND_DIVISOR : 1;
    const size_t open = a->started - a->taken;
    if (open == 0) {
        return true;
    }
    return open < u64_min(a->window, READ_AHEAD_CALLS / divisor) &&
           a->reserved_bytes + reservation_of(a, a->started) <= READ_AHEAD_BYTES / divisor;
}

static void requests_start(struct backup_read_ahead *a)
{
    while (a->started < a->piece_count + a->segment_count && has_room(a)) {
        char name[BACKUP_NAME_BYTES];
        struct request *r = &a->requests[a->started % READ_AHEAD_CALLS];
        *r = (struct request){
            .call = {.on_done = on_done, .arg = a, .timeout_ms = a->f->call.timeout_ms}};
        name_of(a, a->started, name);
        a->reserved_bytes += reservation_of(a, a->started++);
        objstore_get(a->f->store, name, &r->call);
    }
    ensure(a->started - a->taken <= READ_AHEAD_CALLS);
    ensure(a->started - a->taken == 1 || a->reserved_bytes <= READ_AHEAD_BYTES);
}

static void requests_cancel(struct backup_read_ahead *a)
{
    while (a->started > a->taken) {
        struct request *r = &a->requests[--a->started % READ_AHEAD_CALLS];
        objstore_cancel(a->f->store, &r->call);
        objstore_call_deinit(&r->call);
    }
    a->reserved_bytes = 0;
    a->window = 1;
}

static void progress_report(const struct backup_read_ahead *a)
{
    if (a->f->on_progress != NULL) {
        a->f->on_progress(a->f->arg, a->done_bytes, a->total_bytes);
    }
}

void backup_read_ahead_take(struct backup_read_ahead *a, const char *name)
{
    struct backup_fetch *f = a->f;
    char announced[BACKUP_NAME_BYTES];
    ensure(a->taken < a->piece_count + a->segment_count);
    name_of(a, a->taken, announced);
    ensure(strcmp(name, announced) == 0);
    objstore_call_deinit(&f->call);
    if (a->taken == 0) {
        progress_report(a);
    }
    requests_start(a);
    a->awaited = &a->requests[a->taken % READ_AHEAD_CALLS];
    while (!a->awaited->is_done) {
        f->wait.run(f->wait.arg);
    }
    f->call = a->awaited->call;
    a->awaited = NULL;
    a->reserved_bytes -= reservation_of(a, a->taken);
    a->done_bytes += listed_bytes(a, a->taken);
    a->taken++;
    a->window++;
    if (backup_error_is_transient(f->call.err)) {
        requests_cancel(a);
    }
    progress_report(a);
}

/* ---- lifecycle ---- */

struct backup_read_ahead *backup_read_ahead_create(struct backup_fetch *f,
                                                   struct backup_timeline timeline)
{
    struct backup_read_ahead *a = mem_zalloc(sizeof(*a));
    a->f = f;
    a->timeline = timeline;
    a->window = 1;
    return a;
}

void backup_read_ahead_destroy(struct backup_read_ahead *a)
{
    requests_cancel(a);
    mem_free(a->segments);
    mem_free(a);
}
