/* SPDX-License-Identifier: Apache-2.0
 *
 * Consistency check that reports every problem in a file, with the messages and order of bbolt's
 * Tx.Check. `etcdutl snapshot status` prints the result.
 *
 * The pager stops at the first error, so pages are read raw instead. Each extent must be in bounds,
 * referenced once, not free, and a tree page. Its elements must lie inside it, with ascending keys
 * in the parent's range.
 *
 * bbolt traverses a tree three times (pages, keys, nested buckets). This check traverses it once,
 * and defers key messages and nested buckets until the tree is done. A branch is entered only once,
 * so cycles end. Where bbolt panics (a wrong page number in a header, elements out of bounds), the
 * check reports the problem and continues.
 *
 * The free pages come from the stored freelist. Without one, the live freelist is used if the tx
 * shows the newest state and no write tx is open. Otherwise leaks cannot be detected.
 *
 * Limits: beyond KEY_TEXT_BYTES_MAX, key messages are reported immediately, out of order.
 * See storage-formats.md 1.11; bbolt's tx_check.go; test/unit/bolt/check_test.c.
 */
#include <stdarg.h>

#include "bolt/page.h"
#include "bolt/pager.h"
#include "base/error_text.h"

enum { KEY_TEXT_BYTES_MAX = 1 << 20 };

struct check {
    struct bolt_tx *tx;
    void (*on_problem)(void *arg, const char *text);
    void *arg;
    bool has_problem;
    bool has_freed;         /* `freed` is filled in */
    bool is_freed_complete; /* `freed` contains all free pages */
    struct bitmap freed;
    struct bitmap reachable;
    unsigned nesting;
    struct buf text;
    /* State of the current tree. */
    unsigned depth;
    uint64_t stack[BOLT_DEPTH_MAX];
    struct buf deferred_texts; /* NUL-terminated messages about keys */
    struct buf nested_roots;   /* array of struct page_ref */
};

/* A key and the referenced frame that contains it. */
struct frame_key {
    struct slice key;
    struct bolt_frame *frame;
};

/* The key range that an element must lie in. */
struct bounds {
    struct slice min; /* empty: unbounded */
    struct slice max;
};

static int check_page(struct check *c, struct page_ref ref, struct bounds bounds,
                      struct frame_key *last);

/* ---- messages ---- */

PRINTF_LIKE(2, 3) static void msg_printf(struct check *c, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    buf_vprintf(&c->text, fmt, ap);
    va_end(ap);
}

static void msg_append_stack(struct check *c, const char *head)
{
    buf_append_cstr(&c->text, head);
    buf_append_byte(&c->text, '[');
    for (unsigned i = 0; i < c->depth; i++) {
        msg_printf(c, "%s%llu", i > 0 ? " " : "", (unsigned long long)c->stack[i]);
    }
    buf_append_byte(&c->text, ']');
}

static void report_problem(struct check *c, const char *text)
{
    c->has_problem = true;
    if (c->on_problem != NULL) {
        c->on_problem(c->arg, text);
    }
}

static void msg_emit(struct check *c)
{
    report_problem(c, buf_cstr(&c->text));
    buf_clear(&c->text);
}

/* Queues a message about keys until the tree's messages about pages have been reported. */
static void msg_defer(struct check *c)
{
    if (c->deferred_texts.len >= KEY_TEXT_BYTES_MAX) {
        msg_emit(c);
        return;
    }
    buf_append_slice(&c->deferred_texts, buf_slice(&c->text));
    buf_append_byte(&c->deferred_texts, 0);
    buf_clear(&c->text);
}

static void emit_deferred(struct check *c)
{
    for (size_t at = 0; at < c->deferred_texts.len;) {
        const char *text = (const char *)c->deferred_texts.data + at;
        report_problem(c, text);
        at += strlen(text) + 1;
    }
    buf_clear(&c->deferred_texts);
}

static void msg_emit_with_stack(struct check *c)
{
    msg_append_stack(c, " (stack: ");
    buf_append_byte(&c->text, ')');
    msg_emit(c);
}

/* ---- key order ---- */

struct key_position {
    uint64_t id;
    const char *type;
    uint32_t index;
    struct slice key;
};

static void msg_append_key(struct check *c, const struct key_position *k, bool is_first)
{
    msg_printf(c, "%skey[%u]=(hex)", is_first ? "the first " : "", k->index);
    buf_append_hex(&c->text, k->key);
    msg_printf(c, " on %s page(%llu) needs to be ", k->type, (unsigned long long)k->id);
}

static void check_order(struct check *c, const struct key_position *k, struct bounds b)
{
    int cmp = b.min.len > 0 ? slice_compare(b.min, k->key) : -1;
    if (k->index == 0 && cmp > 0) {
        msg_append_key(c, k, true);
        msg_printf(c, ">= the key in the ancestor (");
        buf_append_hex(&c->text, b.min);
        msg_append_stack(c, "). Stack: ");
        msg_defer(c);
    }
    if (k->index > 0 && cmp >= 0) {
        msg_append_key(c, k, false);
        msg_printf(c, "> (found %s) than previous element (hex)", cmp > 0 ? "<" : "=");
        buf_append_hex(&c->text, b.min);
        msg_append_stack(c, ". Stack: ");
        msg_defer(c);
    }
    if (b.max.len > 0 && slice_compare(k->key, b.max) >= 0) {
        msg_append_key(c, k, false);
        msg_printf(c, "< than key of the next element in ancestor (hex)");
        buf_append_hex(&c->text, b.min);
        msg_append_stack(c, ". Pages stack: ");
        msg_defer(c);
    }
}

/* ---- pages ---- */

/* Marks the extent as reachable. Returns false if any of its pages was already marked. */
static bool mark_reachable(struct check *c, uint64_t id, uint64_t count)
{
    bool is_new = true;
    for (uint64_t i = id; i < id + count; i++) {
        if (bitmap_get(&c->reachable, i)) {
            is_new = false;
            msg_printf(c, "page %llu: multiple references", (unsigned long long)i);
            msg_emit_with_stack(c);
        }
        bitmap_set(&c->reachable, i);
    }
    return is_new;
}

static void queue_nested_bucket(struct check *c, struct slice value)
{
    struct page_ref root = page_bucket_root(value);
    if (root.id != 0) { /* an inline bucket was checked with its page */
        buf_append(&c->nested_roots, &root, sizeof(root));
    }
}

static void check_leaf(struct check *c, struct bolt_frame *f, struct bounds bounds, bool is_new,
                       struct frame_key *last)
{
    const uint8_t *p = f->data;
    uint32_t count = page_count(p);
    for (uint32_t i = 0; i < count; i++) {
        struct key_position k = {f->id, "leaf", i, page_leaf_key(p, i)};
        check_order(c, &k, bounds);
        bounds.min = k.key;
        if (is_new && page_leaf_flags(p, i) == PAGE_ELEMENT_BUCKET) {
            queue_nested_bucket(c, page_leaf_value(p, i));
        }
    }
    if (count > 0) {
        *last = (struct frame_key){page_leaf_key(p, count - 1), frame_ref(f)};
    }
}

static int check_branch(struct check *c, struct bolt_frame *f, struct bounds bounds,
                        struct frame_key *last)
{
    const uint8_t *p = f->data;
    uint32_t count = page_count(p);
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < count; i++) {
        struct page_ref ref = page_branch_child(p, i);
        struct key_position k = {ref.id, "branch", i, page_branch_key(p, i)};
        check_order(c, &k, bounds);
        struct bounds below = {k.key, i + 1 < count ? page_branch_key(p, i + 1) : bounds.max};
        struct frame_key child = {SLICE_NULL, NULL};
        err = check_page(c, ref, below, &child);
        frame_unref(last->frame);
        *last = child;
        bounds.min = last->key;
    }
    return err;
}

/* Checks an extent's references, type and bounds. Returns true if its elements are safe to read. */
static bool check_extent(struct check *c, const struct bolt_frame *f, bool *out_is_new)
{
    unsigned flags = page_flags(f->data);
    bool is_tree = flags == PAGE_BRANCH || flags == PAGE_LEAF;
    *out_is_new = mark_reachable(c, f->id, f->page_count);
    if (c->has_freed && bitmap_get(&c->freed, f->id)) {
        msg_printf(c, "page %llu: reachable freed", (unsigned long long)f->id);
        msg_emit(c);
    } else if (!is_tree) {
        char type[16];
        page_type_text(flags, type);
        msg_printf(c, "page %llu: invalid type: %s", (unsigned long long)f->id, type);
        msg_emit_with_stack(c);
    }
    if (!is_tree) {
        msg_printf(c, "unexpected page type (flags: %x) for pgId:%llu", flags,
                   (unsigned long long)f->id);
        msg_defer(c);
        return false;
    }
    struct buf error = BUF_INIT;
    if (page_validate_elements(f->data, f->len, &error) != 0) {
        if (*out_is_new) {
            msg_printf(c, "page %llu: %s", (unsigned long long)f->id, buf_cstr(&error));
            msg_emit_with_stack(c);
        }
        buf_deinit(&error);
        return false;
    }
    return true;
}

/* Reads an extent. If it is invalid, reports that and sets *out to NULL. */
static int read_extent(struct check *c, uint64_t id, struct bolt_frame **out)
{
    uint64_t hwm = c->tx->meta.hwm;
    *out = NULL;
    if (id >= hwm) {
        msg_printf(c, "page %llu: out of bounds: %llu", (unsigned long long)id,
                   (unsigned long long)hwm);
        msg_emit_with_stack(c);
        return 0;
    }
    if (id < 2) {
        /* meta pages are already marked, so this reports a second reference */
        (void)mark_reachable(c, id, 1);
        return 0;
    }
    struct buf error = BUF_INIT;
    int err = pager_read_raw(c->tx, id, &error, out);
    if (err == ERR_CORRUPT) {
        *out = NULL;
        msg_printf(c, "page %llu: %s", (unsigned long long)id, buf_cstr(&error));
        msg_emit_with_stack(c);
        bitmap_set(&c->reachable, id); /* corrupt, not leaked */
        buf_deinit(&error);
        return 0;
    }
    return err;
}

/* Checks a subtree and sets *last to its last key, if it has one. */
static int check_page(struct check *c, struct page_ref ref, struct bounds bounds,
                      struct frame_key *last)
{
    uint64_t id = ref.id;
    if (c->depth >= BOLT_DEPTH_MAX) {
        msg_printf(c, "page %llu: tree too deep", (unsigned long long)id);
        msg_emit_with_stack(c);
        return 0;
    }
    c->stack[c->depth++] = id;
    struct bolt_frame *f;
    int err = read_extent(c, id, &f);
    bool is_new;
    if (err == 0 && f != NULL && ref.checksum != 0 &&
        page_checksum(f->data, f->len) != ref.checksum) {
        /* bbolt has no such message */
        msg_printf(c, "page %llu: checksum mismatch", (unsigned long long)id);
        msg_emit_with_stack(c);
    }
    if (err == 0 && f != NULL && check_extent(c, f, &is_new)) {
        if (page_is_leaf(f->data)) {
            check_leaf(c, f, bounds, is_new, last);
        } else if (is_new) {
            err = check_branch(c, f, bounds, last);
        }
    }
    frame_unref(f);
    c->depth--;
    return err;
}

/* Checks a bucket's tree, and then the trees of its nested buckets. */
static int check_tree(struct check *c, struct page_ref root)
{
    struct frame_key last = {SLICE_NULL, NULL};
    c->depth = 0;
    int err = check_page(c, root, (struct bounds){SLICE_NULL, SLICE_NULL}, &last);
    frame_unref(last.frame);
    emit_deferred(c);
    struct buf nested_roots = c->nested_roots;
    c->nested_roots = BUF_INIT;
    for (size_t at = 0; err == 0 && at < nested_roots.len; at += sizeof(struct page_ref)) {
        struct page_ref ref;
        memcpy(&ref, nested_roots.data + at, sizeof(ref));
        if (c->nesting >= BOLT_NEST_MAX) {
            msg_printf(c, "page %llu: buckets nested too deep", (unsigned long long)ref.id);
            msg_emit(c);
            continue;
        }
        c->nesting++;
        err = check_tree(c, ref);
        c->nesting--;
    }
    buf_deinit(&nested_roots);
    return err;
}

/* ---- free pages ---- */

static void add_freed(struct check *c, uint64_t id)
{
    uint64_t hwm = c->tx->meta.hwm;
    if (id < 2 || id >= hwm) {
        msg_printf(c, "page %llu: out of bounds: %llu (freelist)", (unsigned long long)id,
                   (unsigned long long)hwm);
        msg_emit(c);
        return;
    }
    if (bitmap_get(&c->freed, id)) {
        msg_printf(c, "page %llu: already freed", (unsigned long long)id);
        msg_emit(c);
    }
    bitmap_set(&c->freed, id);
}

static int read_stored_list(struct check *c)
{
    uint64_t id = c->tx->meta.freelist;
    struct buf error = BUF_INIT;
    struct bolt_frame *f;
    int err = pager_read_raw(c->tx, id, &error, &f);
    if (err == 0 && page_flags(f->data) != PAGE_FREELIST) {
        err =
            error_append(&error, ERR_CORRUPT, "no freelist page, flags 0x%x", page_flags(f->data));
        frame_unref(f);
    }
    if (err != 0) {
        if (err == ERR_CORRUPT) {
            msg_printf(c, "page %llu: %s", (unsigned long long)id, buf_cstr(&error));
            msg_emit(c);
        }
        buf_deinit(&error);
        return err == ERR_CORRUPT ? 0 : err;
    }
    c->has_freed = true;
    c->is_freed_complete = true;
    for (uint64_t i = id; i < id + f->page_count; i++) {
        bitmap_set(&c->reachable, i);
    }
    const uint8_t *ids = f->data + PAGE_HEADER_BYTES;
    uint64_t capacity = (f->len - PAGE_HEADER_BYTES) / 8;
    uint64_t count = page_count(f->data);
    uint64_t first = 0;
    if (count == 0xffff) {
        count = load_le64(ids);
        first = 1;
    }
    if (count > capacity - first) {
        msg_printf(c, "page %llu: %llu free pages do not fit", (unsigned long long)id,
                   (unsigned long long)count);
        msg_emit(c);
        count = 0;
    }
    for (uint64_t i = 0; i < count; i++) {
        add_freed(c, load_le64(ids + 8 * (first + i)));
    }
    frame_unref(f);
    return 0;
}

static void copy_live_freelist(struct check *c)
{
    struct bolt_db *db = c->tx->db;
    (void)pthread_mutex_lock(&db->mutex);
    if (!db->is_read_only && !db->has_writer && db->meta.txid == c->tx->meta.txid) {
        c->has_freed = true;
        c->is_freed_complete = bolt_db_freelist_state(db) == BOLT_FREELIST_KNOWN;
        for (uint64_t i = 2; i < c->tx->meta.hwm; i++) {
            if (freelist_is_freed(&db->freelist, i)) {
                bitmap_set(&c->freed, i);
            }
        }
    }
    (void)pthread_mutex_unlock(&db->mutex);
}

static void check_leaks(struct check *c)
{
    for (uint64_t i = 0; c->is_freed_complete && i < c->tx->meta.hwm; i++) {
        if (!bitmap_get(&c->reachable, i) && !bitmap_get(&c->freed, i)) {
            msg_printf(c, "page %llu: unreachable unfreed", (unsigned long long)i);
            msg_emit(c);
        }
    }
}

int bolt_check(struct bolt_tx *tx, void (*on_problem)(void *arg, const char *text), void *arg)
{
    ensure(!tx->is_writable);
    struct check c = {.tx = tx, .on_problem = on_problem, .arg = arg};
    bitmap_reserve(&c.freed, tx->meta.hwm);
    bitmap_reserve(&c.reachable, tx->meta.hwm);
    bitmap_set(&c.reachable, 0);
    bitmap_set(&c.reachable, 1);
    int err = 0;
    if (tx->meta.freelist != META_NO_FREELIST) {
        err = read_stored_list(&c);
    } else {
        copy_live_freelist(&c);
    }
    if (err == 0) {
        err = check_tree(&c, bucket_root(&tx->root));
    }
    if (err == 0) {
        check_leaks(&c);
    }
    bitmap_deinit(&c.freed);
    bitmap_deinit(&c.reachable);
    buf_deinit(&c.text);
    buf_deinit(&c.deferred_texts);
    buf_deinit(&c.nested_roots);
    if (err != 0) {
        return err;
    }
    return c.has_problem ? ERR_CORRUPT : 0;
}
