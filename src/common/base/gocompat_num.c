/* SPDX-License-Identifier: Apache-2.0
 *
 * Go-compatible parsing and formatting of integers, booleans, floats and sizes.
 */
#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/err.h"
#include "base/gocompat.h"

enum { FLOAT_DIGITS_MAX = 17 };

/* Returns the digit's value, or 36 for a byte that is not a digit in any base. */
static unsigned digit_value(uint8_t c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    uint8_t lower = c | 0x20;
    return lower >= 'a' && lower <= 'z' ? lower - 'a' + 10u : 36u;
}

/* With base 0, each `_` must follow a digit or the base prefix, and must precede a digit. */
static bool underscores_ok(struct slice s)
{
    enum { START = '^', DIGIT = '0', UNDERSCORE = '_', OTHER = '!' } last = START;
    size_t i = 0;
    bool hex = false;
    if (s.len >= 1 && (s.data[0] == '-' || s.data[0] == '+')) {
        s = slice_skip(s, 1);
    }
    if (s.len >= 2 && s.data[0] == '0') {
        uint8_t c = s.data[1] | 0x20;
        if (c == 'b' || c == 'o' || c == 'x') {
            i = 2;
            last = DIGIT;
            hex = c == 'x';
        }
    }
    for (; i < s.len; i++) {
        unsigned d = digit_value(s.data[i]);
        if (d < 10 || (hex && d < 16)) {
            last = DIGIT;
        } else if (s.data[i] == '_') {
            if (last != DIGIT) {
                return false;
            }
            last = UNDERSCORE;
        } else {
            if (last == UNDERSCORE) {
                return false;
            }
            last = OTHER;
        }
    }
    return last != UNDERSCORE;
}

/* Consumes a literal's base prefix and returns the base. */
static int prefix_base(struct slice *s)
{
    if (s->data[0] != '0') {
        return 10;
    }
    if (s->len >= 3) {
        uint8_t c = s->data[1] | 0x20;
        int base = 0;
        if (c == 'b') {
            base = 2;
        } else if (c == 'o') {
            base = 8;
        } else if (c == 'x') {
            base = 16;
        }
        if (base != 0) {
            *s = slice_skip(*s, 2);
            return base;
        }
    }
    *s = slice_skip(*s, 1);
    return 8;
}

static int parse_magnitude(struct slice s, int base, uint64_t max, uint64_t *out)
{
    bool any_base = base == 0, underscores = false;
    struct slice whole = s;
    uint64_t n = 0;
    if (s.len == 0) {
        return ERR_MALFORMED;
    }
    if (any_base) {
        base = prefix_base(&s);
    }
    for (size_t i = 0; i < s.len; i++) {
        if (s.data[i] == '_' && any_base) {
            underscores = true;
            continue;
        }
        unsigned d = digit_value(s.data[i]);
        if (d >= (unsigned)base) {
            return ERR_MALFORMED;
        }
        if (__builtin_mul_overflow(n, (uint64_t)base, &n) || __builtin_add_overflow(n, d, &n) ||
            n > max) {
            return ERR_TOO_LARGE;
        }
    }
    if (underscores && !underscores_ok(whole)) {
        return ERR_MALFORMED;
    }
    *out = n;
    return 0;
}

int gocompat_parse_uint(struct slice s, int base, int bits, uint64_t *out)
{
    ensure(bits >= 1 && bits <= 64 && (base == 0 || (base >= 2 && base <= 36)));
    return parse_magnitude(s, base, UINT64_MAX >> (64 - bits), out);
}

int gocompat_parse_int(struct slice s, int base, int bits, int64_t *out)
{
    ensure(bits >= 1 && bits <= 64 && (base == 0 || (base >= 2 && base <= 36)));
    uint64_t n, limit = 1ull << (bits - 1);
    bool negative = s.len > 0 && s.data[0] == '-';
    if (s.len > 0 && (negative || s.data[0] == '+')) {
        s = slice_skip(s, 1);
    }
    int err = parse_magnitude(s, base, UINT64_MAX >> (64 - bits), &n);
    if (err == 0 && n > limit - (negative ? 0 : 1)) {
        err = ERR_TOO_LARGE;
    }
    if (err == 0) {
        *out = (int64_t)(negative ? 0 - n : n);
    }
    return err;
}

int gocompat_parse_bool(struct slice s, bool *out)
{
    static const char *const literals[] = {"0", "f", "F", "FALSE", "false", "False",
                                           "1", "t", "T", "TRUE",  "true",  "True"};
    for (size_t i = 0; i < ARRAY_LEN(literals); i++) {
        if (slice_equal_cstr(s, literals[i])) {
            *out = i >= ARRAY_LEN(literals) / 2;
            return 0;
        }
    }
    return ERR_MALFORMED;
}

void gocompat_num_error(struct buf *out, const char *func, struct slice s, int err)
{
    buf_printf(out, "strconv.%s: parsing ", func);
    gocompat_quote(out, s);
    buf_append_cstr(out, err == ERR_TOO_LARGE ? ": value out of range" : ": invalid syntax");
}

/* The shortest decimal digits that round-trip to a finite, positive double. */
struct decimal {
    char digits[FLOAT_DIGITS_MAX + 1];
    int count;
    int exponent; /* power of ten of the first digit */
};

/* Parses "d.ddde+xx" into *d and drops trailing zeros. */
static void decimal_from_text(const char *text, struct decimal *d)
{
    const char *e = strchr(text, 'e');
    d->count = 0;
    for (const char *p = text; p != e; p++) {
        if (*p != '.') {
            d->digits[d->count++] = *p;
        }
    }
    while (d->count > 1 && d->digits[d->count - 1] == '0') {
        d->count--;
    }
    d->exponent = (int)strtol(e + 1, NULL, 10);
}

/* Sets *d to n / 10^places. Requires n != 0. */
static void decimal_from_integer(uint64_t n, int places, struct decimal *d)
{
    d->count = 0;
    for (; n % 10 == 0; n /= 10) {
        places--;
    }
    for (uint64_t rest = n; rest > 0; rest /= 10) {
        d->count++;
    }
    for (int i = d->count; i-- > 0; n /= 10) {
        d->digits[i] = (char)('0' + n % 10);
    }
    d->exponent = d->count - 1 - places;
}

/* Increments the last digit of the mantissa in `text`. Returns false if the carry overflows. */
static bool decimal_increment(char *text)
{
    for (char *p = strchr(text, 'e') - 1; p >= text; p--) {
        if (*p == '.') {
            continue;
        }
        if (*p != '9') {
            (*p)++;
            return true;
        }
        *p = '0';
    }
    return false;
}

/* Fast path without printf for counts and short decimals, of which a metrics scrape has thousands.
 * An integer of DBL_DIG digits and a power of ten are both exact, so their quotient is rounded as
 * strtod would round it. */
static bool decimal_fast_path(double v, struct decimal *d)
{
    enum { PLACES_MAX = 22 }; /* 1e23 is not exact in a double */
    double scale = 1;
    for (int places = 0; places <= PLACES_MAX && v * scale < 1e15; places++) {
        uint64_t n = (uint64_t)(v * scale + 0.5);
        if ((double)n / scale == v) {
            decimal_from_integer(n, places, d);
            return true;
        }
        scale *= 10;
    }
    return false;
}

/* printf rounds correctly, so the lowest precision that round-trips gives the shortest and nearest
 * form. The exception is a power of two, below which the rounding interval is half as wide. There
 * the next larger decimal may round-trip when the nearest does not.
 *
 * Except for subnormals, a decimal of up to DBL_DIG digits always round-trips. The search therefore
 * starts at that precision, and shorter forms appear with trailing zeros. */
static void decimal_shortest(double v, struct decimal *d)
{
    char text[32];
    if (decimal_fast_path(v, d)) {
        return;
    }
    for (int digits = isnormal(v) ? DBL_DIG - 1 : 0; digits < FLOAT_DIGITS_MAX; digits++) {
        (void)snprintf(text, sizeof(text), "%.*e", digits, v);
        bool found = strtod(text, NULL) == v;
        if (!found && decimal_increment(text)) {
            found = strtod(text, NULL) == v;
        }
        if (found) {
            break;
        }
    }
    decimal_from_text(text, d);
}

static void append_exponent(struct buf *out, const struct decimal *d)
{
    buf_append_byte(out, (uint8_t)d->digits[0]);
    if (d->count > 1) {
        buf_append_byte(out, '.');
        buf_append(out, d->digits + 1, (size_t)d->count - 1);
    }
    buf_printf(out, "e%c%02d", d->exponent < 0 ? '-' : '+', abs(d->exponent));
}

static void append_zeros(struct buf *out, int count)
{
    for (int i = 0; i < count; i++) {
        buf_append_byte(out, '0');
    }
}

static void append_plain(struct buf *out, const struct decimal *d)
{
    int whole = d->exponent + 1; /* digits before the point */
    if (whole <= 0) {
        buf_append_cstr(out, "0.");
        append_zeros(out, -whole);
        buf_append(out, d->digits, (size_t)d->count);
    } else if (whole >= d->count) {
        buf_append(out, d->digits, (size_t)d->count);
        append_zeros(out, whole - d->count);
    } else {
        buf_append(out, d->digits, (size_t)whole);
        buf_append_byte(out, '.');
        buf_append(out, d->digits + whole, (size_t)(d->count - whole));
    }
}

/* Appends NaN, infinities, the sign and zero. Returns true if the number is complete. */
static bool append_special(struct buf *out, double v)
{
    if (isnan(v)) {
        buf_append_cstr(out, "NaN");
        return true;
    }
    if (isinf(v)) {
        buf_append_cstr(out, v > 0 ? "+Inf" : "-Inf");
        return true;
    }
    if (signbit(v)) {
        buf_append_byte(out, '-');
    }
    if (v == 0) {
        buf_append_byte(out, '0');
        return true;
    }
    return false;
}

void gocompat_float(struct buf *out, double v)
{
    enum { PLAIN_MIN = -4, PLAIN_END = 6 };
    struct decimal d;
    if (append_special(out, v)) {
        return;
    }
    decimal_shortest(fabs(v), &d);
    if (d.exponent < PLAIN_MIN || d.exponent >= PLAIN_END) {
        append_exponent(out, &d);
    } else {
        append_plain(out, &d);
    }
}

void gocompat_json_float(struct buf *out, double v)
{
    struct decimal d;
    ensure(isfinite(v));
    if (append_special(out, v)) {
        return;
    }
    decimal_shortest(fabs(v), &d);
    if (fabs(v) >= 1e-6 && fabs(v) < 1e21) {
        append_plain(out, &d);
        return;
    }
    append_exponent(out, &d);
    /* encoding/json writes e-09 as e-9. */
    if (d.exponent < 0 && d.exponent > -10) {
        out->data[out->len - 2] = out->data[out->len - 1];
        out->len--;
    }
}

void gocompat_size(struct buf *out, uint64_t bytes)
{
    static const char *const units[] = {"B", "kB", "MB", "GB", "TB", "PB", "EB"};
    /* Go divides rounded logarithms, so the last two thresholds are slightly below a power of
     * 1000. */
    static const uint64_t from[] = {1000,          1000000,         1000000000,
                                    1000000000000, 999999999999996, 999999999999995072};
    if (bytes < 10) {
        buf_printf(out, "%u B", (unsigned)bytes);
        return;
    }
    uint64_t unit = 1;
    size_t i = 0;
    for (; i < ARRAY_LEN(from) && bytes >= from[i]; i++) {
        unit *= 1000;
    }
    double v = floor((double)bytes / (double)unit * 10 + 0.5) / 10;
    buf_printf(out, v < 10 ? "%.1f %s" : "%.0f %s", v, units[i]);
}
