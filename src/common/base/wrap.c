/* SPDX-License-Identifier: Apache-2.0 */
#include "base/wrap.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

/* How one kind of text is broken into lines. */
struct style {
    size_t width;
    size_t indent;      /* spaces at the start of each new line */
    const char *prefix; /* follows the indentation */
    bool is_shell;      /* break with a backslash, and keep quoted strings whole */
};

size_t wrap_width(unsigned terminal_columns, const char *columns_variable)
{
    long width = (long)terminal_columns;
    if (width == 0 && columns_variable != NULL) {
        char *end;
        width = strtol(columns_variable, &end, 10);
        width = *end == '\0' ? width : 0;
    }
    if (width <= 0) {
        return CLI_WIDTH_DEFAULT;
    }
    width = width < CLI_WIDTH_MIN ? CLI_WIDTH_MIN : width;
    return (size_t)(width > CLI_WIDTH_MAX ? CLI_WIDTH_MAX : width);
}

static size_t last_line_len(const struct buf *out)
{
    size_t len = 0;
    while (len < out->len && out->data[out->len - len - 1] != '\n') {
        len++;
    }
    return len;
}

static const char *skip_spaces(const char *at, const char *end)
{
    while (at < end && (*at == ' ' || *at == '\n')) {
        at++;
    }
    return at;
}

static const char *word_end(const char *at, const char *end, bool is_shell)
{
    char quote = 0;
    for (; at < end && (quote != 0 || (*at != ' ' && *at != '\n')); at++) {
        if (*at == quote) {
            quote = 0;
        } else if (is_shell && quote == 0 && (*at == '\'' || *at == '"')) {
            quote = *at;
        }
    }
    return at;
}

static void fill(struct buf *out, const char *at, const char *end, const struct style *s)
{
    const char *line_end = s->is_shell ? " \\" : "";
    at = skip_spaces(at, end);
    for (bool is_first = true; at < end; is_first = false) {
        const char *stop = word_end(at, end, s->is_shell);
        const char *next = skip_spaces(stop, end);
        size_t len = (size_t)(stop - at);
        size_t needed = last_line_len(out) + 1 + len + (next < end ? strlen(line_end) : 0);
        if (!is_first && needed > s->width) {
            buf_printf(out, "%s\n%*s%s", line_end, (int)s->indent, "", s->prefix);
        } else if (!is_first) {
            buf_append_byte(out, ' ');
        }
        buf_append(out, at, len);
        at = next;
    }
}

void wrap_words(struct buf *out, const char *text, size_t indent, size_t width)
{
    fill(out, text, text + strlen(text), &(struct style){width, indent, "", false});
}

/* Returns the start of the text in "  TERM  text", or of the first word if there is no term. */
static const char *after_term(const char *line, const char *end)
{
    const char *first = skip_spaces(line, end);
    const char *gap = strstr(first, "  ");
    return gap != NULL && gap < end ? skip_spaces(gap, end) : first;
}

void wrap_text(struct buf *out, const char *text, size_t width)
{
    while (*text != '\0') {
        const char *end = text + strcspn(text, "\n");
        const char *words = text;
        if (*text == ' ') {
            words = after_term(text, end);
            buf_append(out, text, (size_t)(words - text));
        } else if (end > text) {
            while (end[0] == '\n' && end[1] != '\0' && end[1] != '\n' && end[1] != ' ') {
                end += 1 + strcspn(end + 1, "\n");
            }
        }
        fill(out, words, end, &(struct style){width, (size_t)(words - text), "", false});
        buf_append_cstr(out, *end == '\n' ? "\n" : "");
        text = *end == '\n' ? end + 1 : end;
    }
}

void wrap_example(struct buf *out, const char *text, size_t width)
{
    const struct style comment = {width, 2, "# ", false};
    const struct style command = {width, 4, "", true};
    while (*text != '\0') {
        const char *end = text + strcspn(text, "\n");
        const char *first = skip_spaces(text, end);
        buf_append_cstr(out, first < end ? "  " : "");
        fill(out, first, end, *first == '#' ? &comment : &command);
        buf_append_cstr(out, *end == '\n' ? "\n" : "");
        text = *end == '\n' ? end + 1 : end;
    }
}
