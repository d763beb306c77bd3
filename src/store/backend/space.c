/* SPDX-License-Identifier: Apache-2.0
 *
 * backend/space: the file stays near the size of what is in it.
 *
 * Problem     Records go, their pages stay in the file. etcd's way out copies everything into a
 *             second file, which needs a person, a disk with room for both, and a pause.
 * Design      Batches move pages: each takes some from behind a target to holes before it, and a
 *             later one cuts the end off (bolt/move). Where nothing else is to be committed, batches
 *             of nothing else are made.
 *
 *                 RESTS -> MOVES -> WAITS (until old copies are free, and the end is cut)
 *                   ^        ^---------/ once more, when it is still too large
 *                   \-----------------/
 *
 *             Behind a start that has not looked for free pages (bolt_db_free) it waits until they are known.
 *
 *             By itself that begins when the file is well above what its contents needed at their
 *             largest in the last hour: what each period of compaction needs again stays, and a
 *             database that grows is left alone. The same sweeps write anew what the disk has damaged and
 *             what is known all the same. A squeeze is the same because somebody asks for
 *             it (Defragment), now, and as small as it can be.
 * Invariants  P1 what is read and written does not depend on it: only where pages lie. P2 a sweep
 *             does not make the file longer (bolt/move). P3 it ends: PASSES_MAX ways over the file.
 * Thread      main loop; space_run: backend lane, while the batch has the sweep.
 * Failure     A page that cannot be read ends the sweep, not the batch: nobody has asked for it.
 * See         architecture.md, Storage; test/unit/backend/space_test.c
 */
#include "backend/internal.h"
#include "base/bytes.h"
#include "base/failpoint.h"
#include "base/lane.h"
#include "base/limits.h"
#include "base/pace.h"

enum {
    MOVE_PAGES = 1024, /* a batch, at most */
    PASSES_MAX = 3,
    IDLE_COMMITS = 3, /* that gave little back: old copies are free after one, cut after two */
    LITTLE_PAGES = 64,
    WRITERS_MS = 2 * PACE_STEP_MS,
    LOW_DISK_AGAIN_MS = 2000,    /* between two sweeps while the disk is nearly full */
    UNUSED_END_BYTES = 96 << 20, /* of the file after its last page: a commit cuts that much off */
    MEND_AGAIN_MS = 10000,       /* between two sweeps for what is damaged */
    SQUEEZED_BYTES = 1 << 20,    /* so much, and a tenth, may be left: no further way for it */
};

static uint64_t contents_of(const struct bolt_numbers *n)
{
    ensure(n->free_pages + n->pending_pages <= n->hwm);
    return n->hwm - n->free_pages - n->pending_pages;
}

/* With what somebody still reads; the rest of what is pending comes back with the next commit. */
static uint64_t use_of(const struct bolt_numbers *n)
{
    ensure(n->held_pages <= n->pending_pages);
    return contents_of(n) + n->held_pages;
}

static bool is_squeezing(const struct space *s)
{
    ensure(s->squeezes_done <= s->squeezes_begun);
    return s->squeezes_done < s->squeezes_begun;
}

/* ---- what the file needs ---- */

/* Holes are not known yet: nothing can be moved there. */
static bool is_late(const struct space *s)
{
    return s->free == BOLT_FREE_WANTED || s->free == BOLT_FREE_FOUND;
}

static void remember(struct space *s, uint64_t now_ms)
{
    uint64_t slot = now_ms / (s->memory_ms / SPACE_SLOTS);
    ensure(slot >= s->slot);
    for (uint64_t i = s->slot + 1; i <= slot && i <= s->slot + SPACE_SLOTS; i++) {
        s->uses[i % SPACE_SLOTS] = 0;
    }
    s->slot = slot;
    uint64_t *use = &s->uses[s->slot % SPACE_SLOTS];
    *use = use_of(&s->now) > *use ? use_of(&s->now) : *use;
}

/* Pages that are left to it; UINT64_MAX: it grows, or is not known for long enough. */
static uint64_t room_of(const struct space *s)
{
    uint64_t newest = s->uses[s->slot % SPACE_SLOTS];
    uint64_t most = 0;
    if (s->is_disk_low) {
        return use_of(&s->now) + use_of(&s->now) / 20 + SQUEEZED_BYTES / s->now.page_size;
    }
    for (unsigned i = 1; i < SPACE_SLOTS; i++) {
        uint64_t use = s->uses[(s->slot + i) % SPACE_SLOTS];
        most = use > most ? use : most;
    }
    if (most == 0 || newest > most + most / 64) {
        return UINT64_MAX;
    }
    most = newest > most ? newest : most;
    return most + most / 20 + s->spare_pages;
}

/* ---- stages ---- */

static void end(struct space *s, int err)
{
    struct backend_sweeps *t = &s->told;
    ensure(s->stage != SPACE_RESTS);
    s->stage = SPACE_RESTS;
    s->next_ms = s->now_ms + s->memory_ms / SPACE_SLOTS;
    if (s->is_disk_low &&
        s->now.size_bytes < t->from_bytes) { /* a futile sweep is not repeated soon */
        s->next_ms = u64_min(s->next_ms, s->now_ms + LOW_DISK_AGAIN_MS);
    }
    t->count++;
    t->err = err;
    t->to_bytes = s->now.size_bytes;
    t->held_bytes = s->now.held_pages * s->now.page_size;
    t->took_ms = s->now_ms - s->began_ms;
    t->was_asked = is_squeezing(s);
    if (t->was_asked) {
        s->squeezes_done = s->squeezes_begun;
        s->squeeze_err = err;
    }
}

static void begin(struct space *s, enum space_stage stage)
{
    if (s->stage != SPACE_RESTS) {
        ensure(!is_squeezing(s)); /* it becomes one */
    }
    s->stage = stage;
    s->passes = 0;
    s->idle = 0;
    s->began_ms = s->now_ms;
    s->told.from_bytes = s->now.size_bytes;
    s->told.last_moved_bytes = 0;
}

/* Where the file should end, and whether it is worth a way over all of it. */
static bool is_too_large(const struct space *s, uint64_t *out_target)
{
    uint64_t contents = contents_of(&s->now);
    uint64_t room = room_of(s);
    if (is_late(s)) {
        *out_target = UINT64_MAX;
        return false;
    }
    if (is_squeezing(s)) {
        uint64_t enough = contents + contents / 10 + SQUEEZED_BYTES / s->now.page_size;
        *out_target = contents + contents / 50;
        return s->now.hwm > (s->passes == 0 ? *out_target : enough);
    }
    *out_target = room;
    if (room == UINT64_MAX) {
        return false;
    }
    /* Commits cut the file in steps. On an idle member only a sweep makes them. */
    uint64_t file_pages = s->now.file_bytes / s->now.page_size;
    return s->now.hwm > room + room / 20 + s->spare_pages ||
           file_pages > room + UNUSED_END_BYTES / s->now.page_size;
}

static void pass(struct space *s)
{
    uint64_t target;
    bool is_large = is_too_large(s, &target);
    if (s->passes == PASSES_MAX || (!is_large && !s->has_damage)) {
        end(s, 0);
        return;
    }
    target = is_large ? target : UINT64_MAX; /* nothing lies there: only what is damaged moves */
    s->has_damage = false;
    bolt_sweep_deinit(&s->sweep);
    bolt_sweep_init(&s->sweep, target);
    s->stage = SPACE_MOVES;
    s->passes++;
}

/* No batch is under way. */
static void look(struct space *s, uint64_t now_ms)
{
    uint64_t target;
    s->now_ms = now_ms > s->now_ms ? now_ms : s->now_ms;
    remember(s, s->now_ms);
    if (s->squeezes_asked > s->squeezes_begun && !is_squeezing(s) && !is_late(s)) {
        begin(s, SPACE_WAITS);
        s->squeezes_begun = s->squeezes_asked;
        s->is_new = true;
        return;
    }
    bool is_due = s->now_ms >= s->next_ms && is_too_large(s, &target);
    s->has_damage = s->mendable > 0 && s->now_ms >= s->mend_ms;
    if (s->stage == SPACE_RESTS && (is_due || s->has_damage)) {
        s->mend_ms = s->now_ms + MEND_AGAIN_MS;
        begin(s, SPACE_MOVES);
        pass(s);
    }
}

/* ---- batches ---- */

/* What others find out about the file. */
static void hear(struct backend *b)
{
    b->space.mendable = bolt_db_damage(b->file->db).mendable;
    b->space.free = bolt_db_free(b->file->db);
}

/* Where nobody writes it need not yield: who has asked for it waits, and etcdctl for five seconds only. */
static bool is_cut_felt(const struct space *s)
{
    return is_squeezing(s) && s->now.file_bytes > s->now.size_bytes + BOLT_CUT_STEP_BYTES &&
           s->now_ms < s->writers_ms;
}

static uint64_t take_pages(struct backend *b, uint64_t want)
{
    struct space *s = &b->space;
    struct pace *pace = s->is_alone && is_squeezing(s) ? NULL : b->pace;
    uint64_t got = pace_take(pace, PACE_MOVER, want, s->now.page_size, s->now_ms);
    s->is_paced = got < want;
    return got;
}

void space_join(struct backend *b, struct space_work *w, uint64_t now_ms)
{
    struct space *s = &b->space;
    hear(b);
    look(s, now_ms);
    uint64_t room = room_of(s);
    s->joined_ms = s->now_ms;
    if (b->tail.records.end > b->taken_records) {
        s->writers_ms = s->now_ms + WRITERS_MS;
    }
    *w = (struct space_work){.keep_bytes = UINT64_MAX,
                             .is_urgent = pace_is_urgent(b->pace),
                             .is_disk_quick = pace_is_disk_quick(b->pace)};
    if (is_squeezing(s)) {
        w->keep_bytes = 0;
        w->is_first = s->is_new;
        s->is_new = false;
    } else if (room < UINT64_MAX / s->now.page_size) {
        w->keep_bytes = room * s->now.page_size;
    }
    s->is_paced = false;
    if (s->stage == SPACE_MOVES) {
        w->pages_max = take_pages(b, MOVE_PAGES);
        w->sweep = w->pages_max > 0 ? &s->sweep : NULL;
    } else if (is_cut_felt(s)) {
        /* Each commit cuts; the budget says only whether the next one follows at once. */
        (void)take_pages(b, BOLT_CUT_STEP_BYTES / s->now.page_size);
    }
}

/* Where etcd's tests let a defragmentation die, wait or fail. */
static int squeeze_failpoints(void)
{
    int err = FAILPOINT_ERR(defragOpenFileError);
    FAILPOINT(defragBeforeCopy);
    err = err != 0 ? err : FAILPOINT_ERR(defragdbFail);
    FAILPOINT(defragBeforeRename);
    return err;
}

void space_run(struct space_work *w, struct bolt_tx *tx)
{
    bolt_tx_may_cut(tx, w->keep_bytes);
    if (w->is_urgent) {
        bolt_tx_hurry(tx);
    }
    if (w->is_first) {
        w->err = squeeze_failpoints();
    }
    if (w->sweep != NULL) {
        uint64_t before = w->sweep->moved;
        w->err = bolt_sweep_step(tx, w->sweep, w->pages_max);
        w->moved = w->sweep->moved - before;
    }
}

/* Pages that a commit gave back, in one way or another. */
static uint64_t gain(const struct bolt_numbers *a, const struct bolt_numbers *b)
{
    uint64_t gain = a->pending_pages > b->pending_pages ? a->pending_pages - b->pending_pages : 0;
    gain += a->hwm > b->hwm ? a->hwm - b->hwm : 0;
    ensure(b->page_size > 0);
    return gain +
           (a->file_bytes > b->file_bytes ? (a->file_bytes - b->file_bytes) / b->page_size : 0);
}

void space_done(struct backend *b, const struct space_work *w)
{
    struct space *s = &b->space;
    struct bolt_numbers before = s->now;
    s->now = w->numbers;
    s->told.moved_bytes += w->moved * s->now.page_size;
    s->told.last_moved_bytes += w->moved * s->now.page_size;
    if (w->err != 0 && w->err != ERR_END) {
        end(s, w->err);
    } else if (s->stage == SPACE_MOVES && w->err == ERR_END) {
        s->stage = SPACE_WAITS;
        s->idle = 0;
    } else if (s->stage == SPACE_WAITS) {
        s->idle += gain(&before, &s->now) < LITTLE_PAGES;
        if (s->idle >= IDLE_COMMITS) {
            pass(s);
        }
    }
}

/* The budget holds a step's worth: who waited for a longer interval of batches would lose the rest. */
uint64_t space_due_ms(const struct backend *b)
{
    const struct space *s = &b->space;
    return s->stage == SPACE_RESTS ? UINT64_MAX
                                   : s->joined_ms + u64_min(b->batch_interval_ms, PACE_STEP_MS);
}

/* Asked at each turn of the core.  Numbers change with commits only: while it rests one look each
 * interval does. */
bool space_wants_batch(struct backend *b, uint64_t now_ms)
{
    struct space *s = &b->space;
    bool is_at_rest = s->stage == SPACE_RESTS && s->squeezes_asked == s->squeezes_done;
    if (is_at_rest && now_ms < s->look_ms) {
        return false;
    }
    s->look_ms = now_ms + b->batch_interval_ms;
    hear(b);
    look(s, now_ms);
    /* Who read what is old has gone since, perhaps: a commit tells, and nobody else may make one. */
    bool may_be_free =
        s->now.held_pages > 0 && s->now_ms >= s->joined_ms + s->memory_ms / SPACE_SLOTS;
    return (is_squeezing(s) && !s->is_paced) || may_be_free || s->free == BOLT_FREE_FOUND ||
           s->now_ms >= space_due_ms(b);
}

/* ---- life, and what is told ---- */

void space_init(struct backend *b, const struct backend_options *o)
{
    struct space *s = &b->space;
    bolt_db_numbers(b->file->db, &s->now);
    uint64_t spare = o->space_spare_bytes != 0 ? o->space_spare_bytes : LIMIT_SPACE_SPARE_BYTES;
    s->memory_ms = o->space_memory_ms != 0 ? o->space_memory_ms : LIMIT_SPACE_MEMORY_MS;
    s->spare_pages = spare / s->now.page_size;
    ensure(s->memory_ms >= SPACE_SLOTS);
    s->leaves_bytes_max = LIMIT_TAIL_LEAVES_BYTES;
    bolt_sweep_init(&s->sweep, 0);
}

void backend_disk_space_set(struct backend *b, bool is_low, uint64_t available_bytes)
{
    ensure_lane(LANE_LOOP);
    struct space *s = &b->space;
    if (is_low && !s->is_disk_low) {
        s->next_ms = 0;
    }
    s->is_disk_low = is_low;
    /* The old copies of rewritten leaves become free only after the next commit. */
    s->leaves_bytes_max = u64_min(available_bytes / 4 + 1, LIMIT_TAIL_LEAVES_BYTES);
}

bool backend_is_disk_low(const struct backend *b)
{
    return b->space.is_disk_low;
}

void space_deinit(struct backend *b)
{
    ensure(b->running == NULL); /* it has the sweep */
    bolt_sweep_deinit(&b->space.sweep);
}

uint64_t backend_squeeze(struct backend *b, bool is_alone)
{
    ensure_lane(LANE_LOOP);
    b->space.is_alone = is_alone;
    return ++b->space.squeezes_asked;
}

int backend_squeezed(const struct backend *b, uint64_t number)
{
    ensure(number > 0);
    ensure(number <= b->space.squeezes_asked);
    return number <= b->space.squeezes_done ? b->space.squeeze_err : ERR_AGAIN;
}

bool backend_is_squeezing(const struct backend *b)
{
    return b->space.squeezes_done < b->space.squeezes_asked;
}

/* Both numbers change with backend_batch_done: what is in the file then is not in the tail. */
uint64_t backend_used_bytes(const struct backend *b)
{
    ensure_lane(LANE_LOOP);
    return contents_of(&b->space.now) * b->space.now.page_size + b->tail.written - b->tail.dropped;
}

const struct backend_sweeps *backend_sweeps(const struct backend *b)
{
    return &b->space.told;
}
