/* SPDX-License-Identifier: Apache-2.0 */
#include "test/lib/script.h"

#include <dirent.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

struct reader {
    char *text;
    char *next;
    int line;
    bool is_rewriting;
};

static char *read_line(struct reader *r)
{
    char *line = r->next;
    if (line == NULL || *line == '\0') {
        return NULL;
    }
    char *end = strchr(line, '\n');
    if (end != NULL) {
        *end = '\0';
        r->next = end + 1;
    } else {
        r->next = NULL;
    }
    r->line++;
    return line;
}

static char *read_file(const char *path)
{
    FILE *f = fopen(path, "rb");
    if (f == NULL) {
        return NULL;
    }
    struct buf b = BUF_INIT;
    char chunk[4096];
    size_t n;
    while ((n = fread(chunk, 1, sizeof(chunk), f)) > 0) {
        buf_append(&b, chunk, n);
    }
    fclose(f);
    buf_append_byte(&b, 0);
    return (char *)b.data;
}

static char *skip_blanks(char *s)
{
    return s + strspn(s, " ,");
}

/* Parses the "(v1, v2 v3)" after "key=" and returns the rest of the line. */
static char *parse_list(char *s, struct script_arg *a)
{
    s = skip_blanks(s + 1);
    while (*s != ')' && *s != '\0') {
        ensure(a->value_count < SCRIPT_VALUES_MAX);
        a->values[a->value_count++] = s;
        s += strcspn(s, " ,)");
        bool at_end = *s == ')';
        if (*s != '\0') {
            *s++ = '\0';
        }
        if (at_end) {
            return s;
        }
        s = skip_blanks(s);
    }
    return *s == ')' ? s + 1 : s;
}

static void parse_args(struct script_cmd *cmd, char *s)
{
    cmd->name = s;
    s += strcspn(s, " ");
    while (*s != '\0') {
        *s++ = '\0';
        s += strspn(s, " ");
        if (*s == '\0') {
            return;
        }
        ensure(cmd->arg_count < SCRIPT_ARGS_MAX);
        struct script_arg *a = &cmd->args[cmd->arg_count++];
        a->key = s;
        s += strcspn(s, " =");
        if (*s != '=') {
            continue;
        }
        *s++ = '\0';
        if (*s == '(') {
            s = parse_list(s, a);
        } else {
            a->values[a->value_count++] = s;
            s += strcspn(s, " ");
        }
    }
}

/* Returns false if the file ends before the line `end`. */
static bool read_until(struct reader *r, struct buf *raw, struct buf *out, const char *end)
{
    for (char *l = read_line(r); l != NULL; l = read_line(r)) {
        if (raw != NULL) {
            buf_printf(raw, "%s\n", l);
        }
        if (strcmp(l, end) == 0) {
            return true;
        }
        buf_printf(out, "%s\n", l);
    }
    return false;
}

static bool same(const struct buf *a, const struct buf *b)
{
    return a->len == b->len && (a->len == 0 || memcmp(a->data, b->data, a->len) == 0);
}

/* Runs the command whose first line is `line`. Returns 1 if its output differs, else 0. */
static int run_command(struct reader *r, const char *path, char *line, struct buf *rewritten,
                       script_handler handler, void *arg)
{
    struct script_cmd cmd = {.path = path, .line = r->line};
    struct buf input = BUF_INIT;
    struct buf expected = BUF_INIT;
    struct buf actual = BUF_INIT;
    parse_args(&cmd, line);
    if (!read_until(r, rewritten, &input, "----") || strstr(buf_cstr(&input), "\n\n") != NULL ||
        buf_cstr(&input)[0] == '\n') {
        script_fail(&cmd, "the line ---- is missing");
    }
    input.len -= input.len > 0 ? 1 : 0;
    cmd.input = buf_cstr(&input);
    read_until(r, NULL, &expected, "");
    handler(arg, &cmd, &actual);
    if (actual.len == 0) {
        buf_append_cstr(&actual, "ok");
    }
    if (actual.data[actual.len - 1] != '\n') {
        buf_append_byte(&actual, '\n');
    }
    buf_append_slice(rewritten, buf_slice(&actual));
    buf_append_byte(rewritten, '\n');
    int differs = same(&expected, &actual) ? 0 : 1;
    if (differs != 0 && !r->is_rewriting) {
        fprintf(stderr, "%s:%d: %s\n--- expected\n%s--- actual\n%s---\n", path, cmd.line, cmd.name,
                buf_cstr(&expected), buf_cstr(&actual));
    }
    buf_deinit(&input);
    buf_deinit(&expected);
    buf_deinit(&actual);
    return differs;
}

static void write_file(const char *path, struct buf *b)
{
    FILE *f = fopen(path, "wb");
    ensure(f != NULL);
    if (b->len > 1 && b->data[b->len - 1] == '\n' && b->data[b->len - 2] == '\n') {
        b->len--; /* drop the final empty line */
    }
    fwrite(b->data, 1, b->len, f);
    fclose(f);
}

int script_run(const char *path, bool may_rewrite, script_handler handler, void *arg)
{
    const char *rewrite = getenv("REWRITE");
    struct reader r = {.text = read_file(path),
                       .is_rewriting = may_rewrite && rewrite != NULL && strcmp(rewrite, "1") == 0};
    struct buf rewritten = BUF_INIT;
    int failures = 0;
    if (r.text == NULL) {
        return -1;
    }
    r.next = r.text;
    for (char *l = read_line(&r); l != NULL; l = read_line(&r)) {
        buf_printf(&rewritten, "%s\n", l);
        if (*l != '\0' && *l != '#') {
            failures += run_command(&r, path, l, &rewritten, handler, arg);
        }
    }
    if (failures > 0 && r.is_rewriting) {
        fprintf(stderr, "updated %s\n", path);
        write_file(path, &rewritten);
        failures = 0;
    }
    buf_deinit(&rewritten);
    free(r.text);
    return failures;
}

static int is_script(const struct dirent *e)
{
    size_t n = strlen(e->d_name);
    return n > 4 && strcmp(e->d_name + n - 4, ".txt") == 0;
}

bool script_run_directory(const char *dir, int count_min, bool may_rewrite, script_runner run)
{
    struct dirent **list = NULL;
    int count = scandir(dir, &list, is_script, alphasort);
    bool is_ok = count >= count_min;
    if (!is_ok) {
        fprintf(stderr, "FAILED %s: expected at least %d scripts\n", dir, count_min);
    }
    for (int i = 0; i < count; i++) {
        struct buf path = BUF_INIT;
        buf_printf(&path, "%s/%s", dir, list[i]->d_name);
        if (run(buf_cstr(&path), may_rewrite) != 0) {
            fprintf(stderr, "FAILED %s\n", buf_cstr(&path));
            is_ok = false;
        }
        buf_deinit(&path);
        free(list[i]);
    }
    free(list);
    return is_ok;
}

/* ---- for handlers ---- */

static bool has_word(const char *words, const char *word)
{
    for (const char *at = words; *at != '\0'; at += strspn(at, " ")) {
        size_t len = strcspn(at, " ");
        if (len == strlen(word) && memcmp(at, word, len) == 0) {
            return true;
        }
        at += len;
    }
    return false;
}

void script_dispatch(const struct script_command *table, void *arg, const struct script_cmd *cmd,
                     struct buf *out)
{
    const struct script_command *row = table;
    while (row->name != NULL && strcmp(row->name, cmd->name) != 0) {
        row++;
    }
    if (row->name == NULL) {
        script_fail(cmd, "unknown command");
    }
    if (cmd->arg_count < row->positional_count) {
        script_fail(cmd, "expected %d arguments", row->positional_count);
    }
    for (int i = row->positional_count; i < cmd->arg_count; i++) {
        if (!has_word(row->options, cmd->args[i].key)) {
            script_fail(cmd, "unknown option %s", cmd->args[i].key);
        }
    }
    row->run(arg, cmd, out);
}

void script_fail(const struct script_cmd *cmd, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    fprintf(stderr, "%s:%d: %s: ", cmd->path, cmd->line, cmd->name);
    vfprintf(stderr, fmt, ap);
    fputc('\n', stderr);
    va_end(ap);
    exit(1);
}

void script_parse(const struct script_cmd *parent, char *line, struct script_cmd *out_cmd)
{
    *out_cmd = (struct script_cmd){.path = parent->path, .line = parent->line, .input = ""};
    parse_args(out_cmd, line);
}

bool script_has(const struct script_cmd *cmd, const char *key)
{
    for (int i = 0; i < cmd->arg_count; i++) {
        if (strcmp(cmd->args[i].key, key) == 0) {
            return true;
        }
    }
    return false;
}

const char *script_value(const struct script_cmd *cmd, const char *key)
{
    for (int i = 0; i < cmd->arg_count; i++) {
        if (cmd->args[i].value_count > 0 && strcmp(cmd->args[i].key, key) == 0) {
            return cmd->args[i].values[0];
        }
    }
    return NULL;
}

int64_t script_number(const struct script_cmd *cmd, const char *text)
{
    char *end;
    if (text == NULL) {
        return 0;
    }
    int64_t number = strtoll(text, &end, 10);
    if (end == text || *end != '\0') {
        script_fail(cmd, "%s is not a number", text);
    }
    return number;
}
