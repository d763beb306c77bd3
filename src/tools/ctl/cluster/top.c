/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/cluster/top.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/json.h"
#include "cli/print_text.h"

enum { ROWS_MIN = 16, NUMBER_WIDTH = 9 };

/* ---- rates ---- */

void top_init(struct top *t)
{
    *t = (struct top){0};
}

static void rows_deinit(struct top_rows *rows)
{
    for (size_t i = 0; i < rows->count; i++) {
        mem_free(rows->items[i].name);
    }
    mem_free(rows->items);
}

void top_deinit(struct top *t)
{
    rows_deinit(&t->methods);
    rows_deinit(&t->clients);
    rows_deinit(&t->prefixes);
    mem_free(t->members);
    mem_free(t->slow);
}

static void put_client(struct buf *out, const Cairnpb__TopClient *c)
{
    text_escape(out, slice_cstr(c->address));
    if (c->user[0] != '\0') {
        buf_append_byte(out, ' ');
        text_escape(out, slice_cstr(c->user));
    }
    if (c->certificate[0] != '\0' && strcmp(c->certificate, c->user) != 0) {
        buf_append_cstr(out, " (");
        text_escape(out, slice_cstr(c->certificate));
        buf_append_byte(out, ')');
    }
}

static void put_name(struct buf *out, const Cairnpb__TopRow *r)
{
    if (r->client != NULL) {
        put_client(out, r->client);
    } else if (r->method[0] != '\0') {
        text_escape(out, slice_cstr(r->method));
    } else if (r->prefix.len > 0) {
        text_escape(out, slice_make(r->prefix.data, r->prefix.len));
    } else {
        buf_append_cstr(out, "(digits)"); /* keys that begin with a digit */
    }
}

static struct top_row *row_find_or_add(struct top_rows *rows, struct buf *name)
{
    for (size_t i = 0; i < rows->count; i++) {
        if (slice_equal_cstr(buf_slice(name), rows->items[i].name)) {
            return &rows->items[i];
        }
    }
    ARRAY_RESERVE(rows->items, rows->count, rows->cap, ROWS_MIN);
    rows->items[rows->count] = (struct top_row){.name = mem_strdup(buf_cstr(name))};
    return &rows->items[rows->count++];
}

/* Returns the row in the previous sample. A row with a new ID started counting after that sample,
 * so it gets zeros. */
static const Cairnpb__TopRow *previous_row(Cairnpb__TopRow *const *rows, size_t count,
                                           const Cairnpb__TopRow *r)
{
    static const Cairnpb__TopRow none;
    for (size_t i = 0; i < count; i++) {
        if (rows[i]->id == r->id && strcmp(rows[i]->method, r->method) == 0) {
            return rows[i];
        }
    }
    return &none;
}

static double rate(uint64_t before, uint64_t now, double s)
{
    return now > before ? (double)(now - before) / s : 0;
}

static void rows_add(struct top_rows *rows, Cairnpb__TopRow *const *before, size_t before_count,
                     Cairnpb__TopRow *const *now, size_t now_count, double s)
{
    struct buf name = BUF_INIT;
    for (size_t i = 0; i < now_count; i++) {
        const Cairnpb__TopRow *r = now[i], *old = previous_row(before, before_count, r);
        if (r->requests == old->requests && r->sent == old->sent) {
            continue;
        }
        buf_clear(&name);
        put_name(&name, r);
        struct top_row *row = row_find_or_add(rows, &name);
        row->client = r->client;
        row->cpu += rate(old->worked_ns, r->worked_ns, s) / 1e9;
        row->requests += rate(old->requests, r->requests, s);
        row->received += rate(old->received, r->received, s);
        row->sent += rate(old->sent, r->sent, s);
    }
    buf_deinit(&name);
}

void top_add(struct top *t, const char *endpoint, const Cairnpb__TopResponse *before,
             const Cairnpb__TopResponse *now)
{
    double s = (double)(now->now_ns - before->now_ns) / 1e9;
    bool is_same_process = now->start_id == before->start_id && now->now_ns > before->now_ns;
    t->members = mem_realloc_array(t->members, t->member_count + 1, sizeof(*t->members));
    struct top_member *m = &t->members[t->member_count++];
    *m = (struct top_member){.endpoint = endpoint, .id = now->member_id};
    if (is_same_process) {
        m->cpu = rate(before->worked_ns, now->worked_ns, s) / 1e9;
        rows_add(&t->methods, before->methods, before->n_methods, now->methods, now->n_methods, s);
        rows_add(&t->clients, before->clients, before->n_clients, now->clients, now->n_clients, s);
        rows_add(&t->prefixes, before->prefixes, before->n_prefixes, now->prefixes, now->n_prefixes,
                 s);
    }
    t->slow = mem_realloc_array(t->slow, t->slow_count + now->n_slowest + 1, sizeof(*t->slow));
    for (size_t i = 0; i < now->n_slowest; i++) {
        t->slow[t->slow_count++] = (struct top_slow){now->slowest[i], endpoint};
    }
    t->sizes = t->sizes == NULL || now->n_sizes > 0 ? now : t->sizes;
}

/* ---- sorting ---- */

static double sort_key(const struct top_row *r, enum top_order order)
{
    switch (order) {
    case TOP_BY_CPU: return r->cpu;
    case TOP_BY_REQUESTS: return r->requests;
    case TOP_BY_RECEIVED: return r->received;
    case TOP_BY_SENT: return r->sent;
    }
    return 0;
}

static int compare_rows(const void *a, const void *b, void *order)
{
    double x = sort_key(a, *(enum top_order *)order), y = sort_key(b, *(enum top_order *)order);
    int by_name = strcmp(((const struct top_row *)a)->name, ((const struct top_row *)b)->name);
    if (x != y) {
        return x < y ? 1 : -1;
    }
    return by_name;
}

static int compare_slow(const void *a, const void *b)
{
    uint64_t x = ((const struct top_slow *)a)->request->took_ns;
    uint64_t y = ((const struct top_slow *)b)->request->took_ns;
    if (x == y) {
        return 0;
    }
    return x < y ? 1 : -1;
}

void top_sort(struct top *t, enum top_order order)
{
    struct top_rows *all[] = {&t->methods, &t->clients, &t->prefixes};
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        if (all[i]->count > 0) {
            qsort_r(all[i]->items, all[i]->count, sizeof(struct top_row), compare_rows, &order);
        }
    }
    if (t->slow_count > 0) {
        qsort(t->slow, t->slow_count, sizeof(*t->slow), compare_slow);
    }
}

/* ---- text output ---- */

static void put_right_aligned(struct buf *out, struct buf *text)
{
    size_t width = text_width(buf_slice(text));
    buf_printf(out, "%*s", width < NUMBER_WIDTH ? (int)(NUMBER_WIDTH - width) : 1, "");
    buf_append_slice(out, buf_slice(text));
    buf_clear(text);
}

/* Appends at most `width_max` characters, ending with an ellipsis if the text is cut. */
static void put_truncated(struct buf *out, struct slice text, size_t width_max)
{
    size_t at = 0, width = 0, cut = 0;
    while (at < text.len && width < width_max) {
        uint32_t rune;
        bool is_ok;
        cut = width + 1 == width_max ? at : cut;
        at += text_rune(slice_skip(text, at), &rune, &is_ok);
        width++;
    }
    if (at == text.len) {
        buf_append_slice(out, text);
    } else {
        buf_append_slice(out, slice_make(text.data, cut));
        buf_append_cstr(out, "…");
    }
}

static void put_last_column(struct buf *out, struct slice text, unsigned columns, size_t used)
{
    buf_append_cstr(out, "  ");
    put_truncated(out, text, columns - used - 2);
    buf_append_byte(out, '\n');
}

static void put_count(struct buf *out, double n)
{
    struct buf text = BUF_INIT;
    buf_printf(&text, "%.*f", n < 9.95 && n > 0 ? 1 : 0, n);
    put_right_aligned(out, &text);
    buf_deinit(&text);
}

static void put_size(struct buf *out, double bytes)
{
    struct buf text = BUF_INIT;
    gocompat_size(&text, (uint64_t)bytes);
    put_right_aligned(out, &text);
    buf_deinit(&text);
}

static void put_time(struct buf *out, uint64_t ns)
{
    static const char *const units[] = {"us", "ms", "s"};
    struct buf text = BUF_INIT;
    double n = (double)ns / 1000;
    size_t unit = 0;
    for (; n >= 999.5 && unit + 1 < ARRAY_LEN(units); unit++) {
        n /= 1000;
    }
    buf_printf(&text, "%.*f %s", n < 9.95 && unit > 0 ? 1 : 0, n, units[unit]);
    put_right_aligned(out, &text);
    buf_deinit(&text);
}

static void put_heading(struct buf *out, const char *const *names, size_t count, const char *last)
{
    buf_append_byte(out, '\n');
    for (size_t i = 0; i < count; i++) {
        buf_printf(out, "%*s", NUMBER_WIDTH, names[i]);
    }
    buf_printf(out, "  %s\n", last);
}

static void print_rows(const struct top_rows *rows, const char *last, unsigned columns, size_t max,
                       struct buf *out)
{
    static const char *const names[] = {"CPU", "REQ/S", "IN/S", "OUT/S"};
    put_heading(out, names, ARRAY_LEN(names), last);
    for (size_t i = 0; i < rows->count && i < max; i++) {
        const struct top_row *r = &rows->items[i];
        struct buf text = BUF_INIT;
        buf_printf(&text, "%.1f %%", r->cpu * 100);
        put_right_aligned(out, &text);
        buf_deinit(&text);
        put_count(out, r->requests);
        put_size(out, r->received);
        put_size(out, r->sent);
        put_last_column(out, slice_cstr(r->name), columns, ARRAY_LEN(names) * NUMBER_WIDTH);
    }
}

static void print_sizes(Cairnpb__TopSize *const *rows, size_t count, const char *title,
                        unsigned columns, size_t max, struct buf *out)
{
    static const char *const names[] = {"KEYS", "CURRENT", "STORED"};
    if (count > 0) {
        put_heading(out, names, ARRAY_LEN(names), title);
    }
    for (size_t i = 0; i < count && i < max; i++) {
        struct buf name = BUF_INIT;
        text_escape(&name, slice_make(rows[i]->prefix.data, rows[i]->prefix.len));
        buf_printf(out, "%*" PRIu64, NUMBER_WIDTH, rows[i]->keys);
        put_size(out, (double)rows[i]->bytes);
        put_size(out, (double)rows[i]->stored_bytes);
        put_last_column(out, name.len > 0 ? buf_slice(&name) : SLICE_LIT("(all keys)"), columns,
                        ARRAY_LEN(names) * NUMBER_WIDTH);
        buf_deinit(&name);
    }
}

static void stages_of(const Cairnpb__TopSlow *s, uint64_t out[TOP_STAGES])
{
    const uint64_t all[TOP_STAGES] = {s->queue_ns, s->log_ns, s->peers_ns, s->apply_ns,
                                      s->answer_ns};
    memcpy(out, all, sizeof(all));
}

static void print_slow(const struct top *t, unsigned columns, size_t max, struct buf *out)
{
    static const char *const names[] = {"TOOK", "QUEUE", "LOG", "PEERS", "APPLY", "ANSWER"};
    put_heading(out, names, ARRAY_LEN(names), "SLOWEST (LAST 10 MIN)");
    for (size_t i = 0; i < t->slow_count && i < max; i++) {
        const Cairnpb__TopSlow *s = t->slow[i].request;
        uint64_t stages[TOP_STAGES];
        struct buf name = BUF_INIT;
        put_time(out, s->took_ns);
        stages_of(s, stages);
        for (size_t k = 0; k < TOP_STAGES; k++) {
            put_time(out, stages[k]);
        }
        buf_printf(&name, "%s ", s->method);
        text_escape(&name, slice_make(s->key.data, s->key.len));
        put_last_column(out, buf_slice(&name), columns, ARRAY_LEN(names) * NUMBER_WIDTH);
        buf_deinit(&name);
    }
}

void top_print_sizes(const Cairnpb__TopResponse *sample, unsigned columns, size_t rows,
                     struct buf *out)
{
    print_sizes(sample->sizes, sample->n_sizes, "LARGEST PREFIXES", columns, rows, out);
    print_sizes(sample->namespaces, sample->n_namespaces,
                "LARGEST NAMESPACES, IN THE 16 LARGEST RESOURCES", columns, rows, out);
    print_sizes(sample->keys, sample->n_keys, "LARGEST KEYS", columns, rows, out);
}

void top_print(const struct top *t, unsigned columns, size_t rows, struct buf *out)
{
    if (columns < TOP_COLUMNS_MIN) {
        columns = TOP_COLUMNS_MIN;
    } else if (columns > TOP_COLUMNS_MAX) {
        columns = TOP_COLUMNS_MAX;
    }
    for (size_t i = 0; i < t->member_count; i++) {
        buf_printf(out, "%s: event loop busy %.0f %%\n", t->members[i].endpoint,
                   t->members[i].cpu * 100);
    }
    print_rows(&t->methods, "METHOD", columns, rows, out);
    print_rows(&t->clients, "CLIENT", columns, rows, out);
    print_rows(&t->prefixes, "PREFIX", columns, rows, out);
    if (t->sizes != NULL) {
        top_print_sizes(t->sizes, columns, rows, out);
    }
    print_slow(t, columns, rows, out);
}

/* ---- JSON output ---- */

static void json_field(struct buf *out, const char *name, struct slice text)
{
    buf_printf(out, "\"%s\":", name);
    json_put_go_string(out, text);
    buf_append_byte(out, ',');
}

static void json_client(struct buf *out, const Cairnpb__TopClient *c)
{
    json_field(out, "address", slice_cstr(c->address));
    json_field(out, "certificate", slice_cstr(c->certificate));
    json_field(out, "user", slice_cstr(c->user));
}

static void json_rows(struct buf *out, const char *name, const char *field,
                      const struct top_rows *rows)
{
    buf_printf(out, ",\"%s\":[", name);
    for (size_t i = 0; i < rows->count; i++) {
        const struct top_row *r = &rows->items[i];
        buf_append_cstr(out, i > 0 ? ",{" : "{");
        if (r->client != NULL) {
            json_client(out, r->client);
        } else {
            json_field(out, field, slice_cstr(r->name));
        }
        buf_printf(out, "\"cpu\":%.6f,\"requests\":%.3f,\"received\":%.1f,\"sent\":%.1f}", r->cpu,
                   r->requests, r->received, r->sent);
    }
    buf_append_byte(out, ']');
}

static void json_slow(struct buf *out, const struct top_slow *slow)
{
    static const char *const names[TOP_STAGES] = {"queue", "log", "peers", "apply", "answer"};
    const Cairnpb__TopSlow *s = slow->request;
    uint64_t stages[TOP_STAGES];
    struct buf key = BUF_INIT;
    stages_of(s, stages);
    text_escape(&key, slice_make(s->key.data, s->key.len));
    buf_append_byte(out, '{');
    json_field(out, "endpoint", slice_cstr(slow->endpoint));
    json_field(out, "method", slice_cstr(s->method));
    json_field(out, "key", buf_slice(&key));
    if (s->client != NULL) {
        json_client(out, s->client);
    }
    buf_printf(out, "\"code\":%" PRIu32 ",\"ago_s\":%.3f,\"took_ms\":%.3f", s->code,
               (double)s->ago_ns / 1e9, (double)s->took_ns / 1e6);
    for (size_t i = 0; i < TOP_STAGES; i++) {
        buf_printf(out, ",\"%s_ms\":%.3f", names[i], (double)stages[i] / 1e6);
    }
    buf_append_byte(out, '}');
    buf_deinit(&key);
}

static void json_sizes(struct buf *out, const char *table, const char *field,
                       Cairnpb__TopSize *const *rows, size_t count)
{
    struct buf name = BUF_INIT;
    buf_printf(out, ",\"%s\":[", table);
    for (size_t i = 0; i < count; i++) {
        buf_clear(&name);
        text_escape(&name, slice_make(rows[i]->prefix.data, rows[i]->prefix.len));
        buf_append_cstr(out, i > 0 ? ",{" : "{");
        json_field(out, field, buf_slice(&name));
        buf_printf(out, "\"keys\":%" PRIu64 ",\"bytes\":%" PRIu64 ",\"stored_bytes\":%" PRIu64 "}",
                   rows[i]->keys, rows[i]->bytes, rows[i]->stored_bytes);
    }
    buf_append_byte(out, ']');
    buf_deinit(&name);
}

void top_print_json(const struct top *t, struct buf *out)
{
    buf_append_cstr(out, "{\"members\":[");
    for (size_t i = 0; i < t->member_count; i++) {
        buf_append_cstr(out, i > 0 ? ",{" : "{");
        json_field(out, "endpoint", slice_cstr(t->members[i].endpoint));
        buf_printf(out, "\"id\":\"%" PRIx64 "\",\"cpu\":%.6f}", t->members[i].id,
                   t->members[i].cpu);
    }
    buf_append_byte(out, ']');
    json_rows(out, "methods", "method", &t->methods);
    json_rows(out, "clients", "client", &t->clients);
    json_rows(out, "prefixes", "prefix", &t->prefixes);
    const Cairnpb__TopResponse *r = t->sizes != NULL ? t->sizes : &(Cairnpb__TopResponse){0};
    json_sizes(out, "largest", "prefix", r->sizes, r->n_sizes);
    json_sizes(out, "largest_namespaces", "namespace", r->namespaces, r->n_namespaces);
    json_sizes(out, "largest_keys", "key", r->keys, r->n_keys);
    buf_append_cstr(out, ",\"slowest\":[");
    for (size_t i = 0; i < t->slow_count; i++) {
        buf_append_cstr(out, i > 0 ? "," : "");
        json_slow(out, &t->slow[i]);
    }
    buf_append_cstr(out, "]}\n");
}
