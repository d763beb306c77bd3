/* SPDX-License-Identifier: Apache-2.0
 *
 * base/gocompat: text as Go's standard library reads and writes it, where a user or a script can see
 * it: numbers, booleans, durations, quoting, sizes.  JSON strings are base/json's.
 *
 * Problem     Command lines, config files, JSON and metrics of etcd show Go's exact forms and texts
 *             (cli.md); C's library has other rules for each.
 * Design      Pure functions: parsers take a slice and fill an out value, writers append to a buf.
 *             Go's time.Duration.String() is log_duration (base/log.h).
 * Failure     Parsers return 0, ERR_MALFORMED (Go's ErrSyntax) or ERR_TOO_LARGE (ErrRange); out
 *             values are untouched then.  gotext_*_error append Go's error text for such a result.
 * Thread      any.
 * See         test/unit/base/gocompat_test.c, whose tables were printed by Go programs.
 */
#ifndef BASE_GOCOMPAT_H
#define BASE_GOCOMPAT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/slice.h"

/* strconv.ParseInt / ParseUint.  base 2..36, or 0: by prefix 0x, 0o, 0b, 0 and with `_` between
 * digits.  bits 1..64. */
MUST_USE int gocompat_parse_int(struct slice s, int base, int bits, int64_t *out);
MUST_USE int gocompat_parse_uint(struct slice s, int base, int bits, uint64_t *out);
/* strconv.ParseBool: 1 t T TRUE true True 0 f F FALSE false False. */
MUST_USE int gocompat_parse_bool(struct slice s, bool *out);
/* `strconv.ParseInt: parsing "x": invalid syntax` (or `value out of range`); func as "ParseInt". */
void gocompat_num_error(struct buf *out, const char *func, struct slice s, int err);

/* time.ParseDuration, in nanoseconds. */
MUST_USE int gocompat_parse_duration(struct slice s, int64_t *out_ns);
/* Its error text for s: `time: missing unit in duration "5"`, ...; nothing when s is good. */
void gocompat_duration_error(struct buf *out, struct slice s);

/* unicode.IsSpace, strings.TrimSpace. */
bool gocompat_is_space(uint32_t rune);
struct slice gocompat_trim(struct slice s);

/* url.Parse's Scheme (as written) and Host of "scheme://user@host:port/path?query"; false for any
 * other form. */
bool gocompat_url_host(struct slice url, struct slice *out_scheme, struct slice *out_host);
/* In any case, as url.Parse makes it lower. */
bool gocompat_scheme_is(struct slice scheme, const char *name);

/* strconv.Quote, fmt's %q. */
void gocompat_quote(struct buf *out, struct slice s);
/* strconv.IsPrint. */
bool gocompat_is_print(uint32_t rune);
/* strconv.QuotedPrefix: length of the Go string, raw string or character literal that s begins
 * with. */
MUST_USE int gocompat_quoted_prefix(struct slice s, size_t *out_len);
/* strconv.Unquote of a whole literal: "..." with escapes, `...` raw, '.' one character; appends
 * only when it is good. */
MUST_USE int gocompat_unquote(struct slice s, struct buf *out);

/* strconv.FormatFloat(v, 'g', -1, 64), fmt's %v. */
void gocompat_float(struct buf *out, double v);
/* encoding/json's form; v must be finite. */
void gocompat_json_float(struct buf *out, double v);
/* humanize.Bytes: "1.4 MB", "25 kB". */
void gocompat_size(struct buf *out, uint64_t bytes);

#endif
