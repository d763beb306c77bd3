/* SPDX-License-Identifier: Apache-2.0 */
#include "metrics/parse.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

enum { NUMBER_MAX = 40 };

/* Parses all of `text` as a number. "+Inf" and "NaN" are valid. */
static bool parse_number(struct slice text, double *out)
{
    char copy[NUMBER_MAX];
    char *end;
    if (text.len == 0 || text.len >= sizeof(copy)) {
        return false;
    }
    memcpy(copy, text.data, text.len);
    copy[text.len] = '\0';
    *out = strtod(copy, &end);
    return *end == '\0';
}

static size_t find(struct slice s, char c)
{
    const uint8_t *at = s.len == 0 ? NULL : memchr(s.data, c, s.len);
    return at == NULL ? s.len : (size_t)(at - s.data);
}

/* Returns the index of the '}' that closes the labels, ignoring any inside quoted values. */
static size_t labels_end(struct slice s)
{
    bool is_quoted = false;
    for (size_t i = 0; i < s.len; i++) {
        if (is_quoted && s.data[i] == '\\') {
            i++;
        } else if (s.data[i] == '"') {
            is_quoted = !is_quoted;
        } else if (s.data[i] == '}' && !is_quoted) {
            return i;
        }
    }
    return s.len;
}

/* Parses a line of the form `name{labels} value`. */
static bool parse_sample(struct slice line, struct metrics_sample *out)
{
    size_t name = find(line, '{');
    size_t space = find(line, ' ');
    if (line.len == 0 || line.data[0] == '#' || space == line.len) {
        return false;
    }
    out->labels = SLICE_NULL;
    if (name < space) {
        struct slice rest = slice_skip(line, name + 1);
        size_t end = labels_end(rest);
        if (end + 1 >= rest.len) {
            return false;
        }
        out->labels = slice_make(rest.data, end);
        space = name + 1 + end + 1;
    } else {
        name = space;
    }
    out->name = slice_make(line.data, name);
    struct slice value = slice_skip(line, space);
    while (value.len > 0 && value.data[0] == ' ') {
        value = slice_skip(value, 1);
    }
    return parse_number(slice_make(value.data, find(value, ' ')), &out->value);
}

bool metrics_parse_next(struct slice *body, struct metrics_sample *out)
{
    while (body->len > 0) {
        size_t end = find(*body, '\n');
        struct slice line = slice_make(body->data, end);
        *body = slice_skip(*body, end < body->len ? end + 1 : end);
        if (parse_sample(line, out)) {
            return true;
        }
    }
    return false;
}

double metrics_parse_max(struct slice body, const char *name)
{
    struct metrics_sample s;
    double found = NAN;
    while (metrics_parse_next(&body, &s)) {
        if (slice_equal_cstr(s.name, name)) {
            found = isnan(found) || s.value > found ? s.value : found;
        }
    }
    return found;
}

/* ---- histograms ---- */

struct buckets {
    double bound[METRICS_BUCKETS_MAX];
    double cumulative[METRICS_BUCKETS_MAX]; /* observations up to the bound */
    size_t count;
};

/* Parses the value of the `le` label. */
static bool parse_bound(struct slice labels, double *out)
{
    static const char le[] = "le=\"";
    for (size_t i = 0; i + sizeof(le) - 1 < labels.len; i++) {
        bool is_begin = i == 0 || labels.data[i - 1] == ',';
        if (is_begin && memcmp(labels.data + i, le, sizeof(le) - 1) == 0) {
            struct slice value = slice_skip(labels, i + sizeof(le) - 1);
            return parse_number(slice_make(value.data, find(value, '"')), out);
        }
    }
    return false;
}

static double quantile_of(const struct buckets *b, double q, double outliers)
{
    double total = b->cumulative[b->count - 1];
    double rank = fmin(q * total, total - outliers);
    size_t i = 0;
    while (i + 1 < b->count && b->cumulative[i] < rank) {
        i++;
    }
    double low = i == 0 ? 0 : b->bound[i - 1];
    double before = i == 0 ? 0 : b->cumulative[i - 1];
    if (isinf(b->bound[i]) || b->cumulative[i] <= before) {
        return low; /* cannot interpolate, so use the lower bound */
    }
    return low + (b->bound[i] - low) * (rank - before) / (b->cumulative[i] - before);
}

static bool is_bucket(struct slice name, const char *family)
{
    size_t n = strlen(family);
    return slice_has_prefix(name, slice_cstr(family)) &&
           slice_equal_cstr(slice_skip(name, n), "_bucket");
}

double metrics_parse_quantile(struct slice body, const char *family, double q, double count_min,
                              double outliers)
{
    struct metrics_sample s;
    struct buckets b = {.count = 0};
    double found = NAN, bound;
    while (metrics_parse_next(&body, &s)) {
        if (!is_bucket(s.name, family) || !parse_bound(s.labels, &bound)) {
            continue;
        }
        if (b.count < METRICS_BUCKETS_MAX) {
            b.bound[b.count] = bound;
            b.cumulative[b.count++] = s.value;
        }
        if (isinf(bound)) { /* +Inf is the last bucket of a series */
            double value =
                s.value >= count_min && s.value > outliers ? quantile_of(&b, q, outliers) : NAN;
            found = isnan(found) || value > found ? value : found;
            b.count = 0;
        }
    }
    return found;
}
