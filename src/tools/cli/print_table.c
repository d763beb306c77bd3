/* SPDX-License-Identifier: Apache-2.0
 *
 * Draws tables with box-drawing characters like etcdctl 3.7, or in ASCII like 3.5 and 3.6 (cli.md
 * 2.5, table).
 */
#include "cli/print_internal.h"

#include "cli/print_text.h"

/* The characters of a table's borders. A rule has a left end, a junction and a right end. */
struct borders {
    const char *horizontal, *vertical;
    const char *top[3], *middle[3], *bottom[3];
};

static const struct borders box_borders = {"\u2500",
                                           "\u2502",
                                           {"\u250c", "\u252c", "\u2510"},
                                           {"\u251c", "\u253c", "\u2524"},
                                           {"\u2514", "\u2534", "\u2518"}};
static const struct borders ascii_borders = {
    "-", "|", {"+", "+", "+"}, {"+", "+", "+"}, {"+", "+", "+"}};

void print_table_init(struct print_table *t, const char *const *headings, size_t columns,
                      size_t rows)
{
    *t = (struct print_table){.columns = columns, .headings = headings, .rows = rows};
    t->cells = mem_zalloc((columns * rows + 1) * sizeof(*t->cells));
}

void print_table_deinit(struct print_table *t)
{
    for (size_t i = 0; i < t->columns * t->rows; i++) {
        buf_deinit(&t->cells[i]);
    }
    mem_free(t->cells);
}

struct buf *print_cell(struct print_table *t, size_t row, size_t column)
{
    ensure(row < t->rows && column < t->columns);
    return &t->cells[row * t->columns + column];
}

static size_t column_width(const struct print_table *t, size_t column)
{
    size_t width = strlen(t->headings[column]);
    for (size_t row = 0; row < t->rows; row++) {
        size_t n = text_width(gocompat_trim(buf_slice(&t->cells[row * t->columns + column])));
        width = n > width ? n : width;
    }
    return width;
}

static void draw_rule(const struct print_table *t, const struct borders *b,
                      const char *const joints[3], struct buf *out)
{
    buf_append_cstr(out, joints[0]);
    for (size_t c = 0; c < t->columns; c++) {
        buf_append_cstr(out, c > 0 ? joints[1] : "");
        for (size_t i = 0; i < column_width(t, c) + 2; i++) {
            buf_append_cstr(out, b->horizontal);
        }
    }
    buf_append_cstr(out, joints[2]);
    buf_append_byte(out, '\n');
}

static void draw_cell(const struct borders *b, struct slice text, size_t left, size_t right,
                      struct buf *out)
{
    buf_printf(out, "%*s", (int)left + 1, "");
    buf_append_slice(out, text);
    buf_printf(out, "%*s%s", (int)right + 1, "", b->vertical);
}

void print_table_draw(struct printer *p, const struct print_table *t)
{
    const struct borders *b = p->rules.has_ascii_tables ? &ascii_borders : &box_borders;
    struct buf *out = p->out;
    draw_rule(t, b, b->top, out);
    buf_append_cstr(out, b->vertical);
    for (size_t c = 0; c < t->columns; c++) {
        struct slice heading = slice_cstr(t->headings[c]);
        size_t blank = column_width(t, c) - heading.len;
        draw_cell(b, heading, blank / 2, blank - blank / 2, out);
    }
    buf_append_byte(out, '\n');
    if (t->rows > 0 || p->rules.has_ascii_tables) {
        draw_rule(t, b, b->middle, out);
    }
    for (size_t row = 0; row < t->rows; row++) {
        buf_append_cstr(out, b->vertical);
        for (size_t c = 0; c < t->columns; c++) {
            struct slice text = gocompat_trim(buf_slice(&t->cells[row * t->columns + c]));
            draw_cell(b, text, column_width(t, c) - text_width(text), 0, out);
        }
        buf_append_byte(out, '\n');
    }
    draw_rule(t, b, b->bottom, out);
}

void print_table_simple(const struct print_table *t, struct buf *out)
{
    for (size_t row = 0; row < t->rows; row++) {
        for (size_t c = 0; c < t->columns; c++) {
            buf_append_cstr(out, c > 0 ? ", " : "");
            buf_append_slice(out, buf_slice(&t->cells[row * t->columns + c]));
        }
        buf_append_byte(out, '\n');
    }
}
