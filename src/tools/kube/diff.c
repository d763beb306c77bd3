/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares two versions of an object as lines of YAML, by their longest common subsequence.
 */
#include "kube/object.h"

#include "base/array.h"

/* Beyond this, a line counts as removed unless it recurs within LOOKAHEAD lines. */
enum { TABLE_CELLS_MAX = 16 << 20, LOOKAHEAD = 256, CONTEXT_MAX = 64 };

struct lines {
    struct buf text;
    struct slice *items; /* each with its line break */
    size_t count, cap;
};

/* The unchanged lines that enclose the current one, and that are not printed yet. */
struct context {
    struct slice lines[CONTEXT_MAX];
    size_t count;
    struct buf *out;
};

static struct lines lines_of(const struct kube_node *n)
{
    struct lines l = {0};
    if (n != NULL) {
        kube_print_yaml(n, &l.text);
    }
    for (size_t start = 0, i = 0; i < l.text.len; i++) {
        if (l.text.data[i] == '\n' || i + 1 == l.text.len) {
            ARRAY_RESERVE(l.items, l.count, l.cap, 64);
            l.items[l.count++] = slice_make(l.text.data + start, i + 1 - start);
            start = i + 1;
        }
    }
    return l;
}

/* A list item is not indented, but belongs to the key above it. An empty line encloses nothing. */
static size_t depth_of(struct slice line)
{
    size_t n = 0;
    while (n + 1 < line.len && line.data[n] == ' ') {
        n++;
    }
    return line.data[n] == '\n' ? SIZE_MAX : n + (line.data[n] == '-');
}

static void line_print(struct context *c, char sign, struct slice line)
{
    while (c->count > 0 && depth_of(c->lines[c->count - 1]) >= depth_of(line)) {
        c->count--;
    }
    if (sign != ' ') {
        for (size_t i = 0; i <= c->count; i++) {
            buf_printf(c->out, "%c ", i < c->count ? ' ' : sign);
            buf_append_slice(c->out, i < c->count ? c->lines[i] : line);
        }
        c->count = 0;
    } else if (c->count < CONTEXT_MAX) {
        c->lines[c->count++] = line;
    }
}

static bool recurs(struct slice line, const struct lines *l, size_t from)
{
    for (size_t i = from; i < l->count && i < from + LOOKAHEAD; i++) {
        if (slice_equal(line, l->items[i])) {
            return true;
        }
    }
    return false;
}

/* Prints the differences from line `from` on. */
static void middle_print(struct context *c, const struct lines *a, const struct lines *b,
                         size_t from)
{
    size_t n = a->count - from, m = b->count - from, width = m + 1;
    /* The length of the longest common subsequence of the lines from i and from k on. */
    uint16_t *table =
        (n + 1) * width > TABLE_CELLS_MAX ? NULL : mem_zalloc((n + 1) * width * sizeof(*table));
    for (size_t i = n; table != NULL && i-- > 0;) {
        for (size_t k = m; k-- > 0;) {
            uint16_t *cell = &table[i * width + k];
            if (slice_equal(a->items[from + i], b->items[from + k])) {
                *cell = (uint16_t)(cell[width + 1] + 1);
            } else if (cell[width] > cell[1]) {
                *cell = cell[width];
            } else {
                *cell = cell[1];
            }
        }
    }
    for (size_t i = 0, k = 0; i < n || k < m;) {
        if (i < n && k < m && slice_equal(a->items[from + i], b->items[from + k])) {
            line_print(c, ' ', a->items[from + i++]);
            k++;
        } else if (i < n && (k == m || (table == NULL ? !recurs(a->items[from + i], b, from + k)
                                                      : table[(i + 1) * width + k] >=
                                                            table[i * width + k + 1]))) {
            line_print(c, '-', a->items[from + i++]);
        } else {
            line_print(c, '+', b->items[from + k++]);
        }
    }
    mem_free(table);
}

void kube_print_diff(const struct kube_node *before, const struct kube_node *after, struct buf *out)
{
    struct lines a = lines_of(before), b = lines_of(after);
    struct context c = {.out = out};
    size_t from = 0;
    for (; from < a.count && from < b.count && slice_equal(a.items[from], b.items[from]); from++) {
        line_print(&c, ' ', a.items[from]);
    }
    while (a.count > from && b.count > from &&
           slice_equal(a.items[a.count - 1], b.items[b.count - 1])) {
        a.count--;
        b.count--;
    }
    middle_print(&c, &a, &b, from);
    mem_free(a.items);
    mem_free(b.items);
    buf_deinit(&a.text);
    buf_deinit(&b.text);
}
