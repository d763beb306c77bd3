/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks the database file of a running member.
 *
 * - Snapshot isolation: a view stays open over several checks, and its hash must not change.
 * - Page accounting: every page of the latest state is in a tree, free or pending. Free pages that
 *   startup did not scan for are found later.
 * - Record count: startup finds as many records as the last commit counted.
 * - File size: the file eventually shrinks to its contents, and compacted data is removed.
 * - Meta pages: at startup the file contains the pages of both meta pages (the older is the
 *   fallback), and the index file of each exists if this member wrote it.
 *
 * The view is acquired only while the member is serving, because shutdown waits for readers.
 */
#include "bolt/meta.h"
#include "bolt/whole_file.h"
#include "core/internal.h"
#include "core/components.h"
#include "mvcc/hash.h"
#include "mvcc/index_file.h"
#include "sim/world/disk.h"
#include "sim/run.h"

enum {
    VIEW_CHECKS = 3, /* number of checks for which a view stays open */
    FILE_BYTES_MAX = 1 << 28,
};

void db_checker_release(struct run_slot *s)
{
    if (s->pages.view != NULL) {
        backend_view_release(s->pages.view);
        s->pages.view = NULL;
    }
}

static void on_problem(void *arg, const char *text)
{
    const struct run_slot *s = arg;
    run_fail(s->run, "page accounting is wrong: %s: %s", s->name, text);
}

static void check_view(struct run_slot *s)
{
    uint32_t hash = 0;
    int err = mvcc_hash_all(backend_view_tx(s->pages.view), &hash);
    if (err == ERR_CORRUPT || (err == 0 && hash != s->pages.hash)) {
        run_fail(s->run, "snapshot isolation: %s overwrote pages of an open view", s->name);
    }
}

/* An open view keeps old pages allocated, so the checker releases its own first. */
bool db_checker_files_are_small(struct run *r)
{
    enum { SLACK_BYTES = 128 << 10 };
    bool are_small = true;
    for (unsigned i = 0; i < r->slot_count; i++) {
        struct run_slot *s = &r->slots[i];
        if (slot_is_ready(s)) {
            const struct backend *b = core_backend(slot_core(s));
            db_checker_release(s);
            are_small =
                are_small && backend_size_bytes(b) <= backend_used_bytes(b) / 10 * 13 + SLACK_BYTES;
        }
    }
    return are_small;
}

static bool is_same(const struct bolt_index_ref *a, const struct bolt_index_ref *b)
{
    return a->rev == b->rev && memcmp(a->id, b->id, sizeof(a->id)) == 0;
}

static void record_index_file(struct run_slot *s, const struct backend *b)
{
    struct bolt_index_ref index = backend_index(b);
    if (backend_index_commits(b) > 0 && !is_same(&index, &s->pages.index_files[0])) {
        s->pages.index_files[1] = s->pages.index_files[0];
        s->pages.index_files[0] = index;
    }
}

static void check_index_file(struct run *r, const struct run_slot *s, const uint8_t *meta)
{
    struct meta_ext meta_ext;
    meta_ext_decode(meta, &meta_ext);
    for (size_t i = 0; i < 2 && meta_ext.index.rev > 0; i++) {
        char *path = mvcc_index_file_path("d/member/cairn", &meta_ext.index);
        if (is_same(&meta_ext.index, &s->pages.index_files[i]) &&
            !env_exists(sim_disk_env(sim_host_disk(s->host)), path)) {
            run_fail(r, "index file of a meta page: %s: %s is missing", s->name, path);
        }
        mem_free(path);
    }
}

/* Must become true even if background I/O was throttled for the whole run (base/rate_limiter.h). */
bool db_checker_compactions_are_done(struct run *r)
{
    bool are_done = true;
    for (unsigned i = 0; i < r->slot_count; i++) {
        const struct run_slot *s = &r->slots[i];
        are_done = are_done && (!slot_is_ready(s) ||
                                mvcc_compact_state(core_store(slot_core(s))) == MVCC_COMPACT_IDLE);
    }
    return are_done;
}

void db_checker_check_metas(struct run *r, const struct run_slot *s, const char *path)
{
    struct env_disk *disk = sim_disk_env(sim_host_disk(s->host));
    struct buf file = BUF_INIT;
    int err = env_read_file(disk, path, FILE_BYTES_MAX, &file);
    ensure(err == 0);
    for (size_t i = 0; i < 2; i++) {
        struct meta m;
        size_t at = i * BOLT_PAGE_SIZE_DEFAULT;
        if (file.len < at + META_PAGE_BYTES || meta_decode(file.data + at, &m) != 0) {
            continue; /* torn meta page; the other one is valid */
        }
        if (m.hwm > file.len / m.page_size) {
            run_fail(r, "database file is truncated: %s: %zu bytes, %llu pages in meta %zu",
                     s->name, file.len, (unsigned long long)m.hwm, i);
        }
        check_index_file(r, s, file.data + at);
    }
    buf_deinit(&file);
}

/* Once everything is committed, the bytes counted for the quota must not exceed the bytes in
 * use. */
static void check_used_bytes(const struct run_slot *s, const struct backend *b)
{
    uint64_t used = backend_used_bytes(b), in_use = backend_size_in_use_bytes(b);
    if (backend_position(b) == backend_committed_position(b) && used > in_use) {
        run_fail(s->run, "the quota overcounts used bytes: %s: %llu of %llu bytes", s->name,
                 (unsigned long long)used, (unsigned long long)in_use);
    }
}

/* Injected read errors are ignored. The next check reads again. */
void db_checker_check(struct run_slot *s)
{
    struct backend *b = core_backend(slot_core(s));
    record_index_file(s, b);
    if (backend_freelist_state(b) == BOLT_FREELIST_MISMATCH) {
        run_fail(s->run, "freelist rebuild: %s found different free pages after startup", s->name);
    }
    if (backend_has_record_mismatch(b)) {
        run_fail(s->run, "lost records: %s started with a different record count", s->name);
    }
    if (s->corrupt_file[0] != 0) {
        db_checker_release(s);
        return;
    }
    if (s->pages.view != NULL) {
        check_view(s);
        if (++s->pages.check_count < VIEW_CHECKS) {
            return;
        }
        db_checker_release(s);
    }
    s->pages.check_count = 0;
    s->pages.view = backend_view_acquire(b);
    if (mvcc_hash_all(backend_view_tx(s->pages.view), &s->pages.hash) != 0) {
        db_checker_release(s);
        return;
    }
    if (!backend_is_busy(b)) {
        check_used_bytes(s, b);
        (void)!bolt_check(backend_view_tx(s->pages.view), on_problem, s);
    }
}
