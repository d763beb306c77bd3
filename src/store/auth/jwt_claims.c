/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses the JSON header and claims of a JWT.
 *
 * Numbers are doubles, as in Go, so the revision is exact only up to 2^53, as in etcd.
 */
#include <math.h>
#include <stdlib.h>

#include "auth/jwt.h"
#include "base/json.h"

/* ---- header ---- */

/* Reads a string. Skips a value of any other type and clears `*out_is_set`. */
static void read_string(struct json_reader *r, struct buf *out, bool *out_is_set)
{
    *out_is_set = json_peek(r) == JSON_STRING;
    if (*out_is_set) {
        (void)json_string(r, out);
    } else {
        (void)json_skip(r);
    }
}

bool jwt_header_has_alg(struct slice json, const char *alg)
{
    struct json_reader r;
    struct buf key = BUF_INIT, value = BUF_INIT;
    bool is_set = false;
    json_init(&r, json);
    if (json_object_begin(&r)) {
        while (json_object_next(&r, &key)) {
            if (slice_equal_cstr(buf_slice(&key), "alg")) {
                read_string(&r, &value, &is_set);
            } else {
                (void)json_skip(&r);
            }
        }
    }
    bool is_same = json_end(&r) == 0 && is_set && slice_equal_cstr(buf_slice(&value), alg);
    buf_deinit(&key);
    buf_deinit(&value);
    return is_same;
}

/* ---- claims ---- */

enum { NUMBER_BYTES_MAX = 512 };

struct number {
    bool is_present; /* the key exists, with a value of any type */
    bool is_number;
    double value;
};

static void read_number(struct json_reader *r, struct number *out)
{
    *out = (struct number){.is_present = true, .is_number = json_peek(r) == JSON_NUMBER};
    const uint8_t *start = r->p;
    if (!json_skip(r) || !out->is_number) {
        return;
    }
    char text[NUMBER_BYTES_MAX + 1];
    size_t len = (size_t)(r->p - start);
    if (len > NUMBER_BYTES_MAX) {
        (void)json_fail(r, ERR_LIMIT);
        return;
    }
    memcpy(text, start, len);
    text[len] = '\0';
    /* setlocale is never called, so '.' is the decimal point */
    out->value = strtod(text, NULL);
    if (!isfinite(out->value)) {
        (void)json_fail(r, ERR_MALFORMED); /* Go's json.Unmarshal rejects it too */
    }
}

struct numbers {
    struct number exp, nbf, revision;
};

static struct number *number_of(struct numbers *n, struct slice key)
{
    if (slice_equal_cstr(key, "exp")) {
        return &n->exp;
    }
    if (slice_equal_cstr(key, "nbf")) {
        return &n->nbf;
    }
    if (slice_equal_cstr(key, "revision")) {
        return &n->revision;
    }
    return NULL;
}

static int read_claims(struct slice json, struct numbers *out, struct buf *user, bool *out_has_user)
{
    struct json_reader r;
    struct buf key = BUF_INIT;
    json_init(&r, json);
    if (json_object_begin(&r)) {
        while (json_object_next(&r, &key)) {
            struct number *n = number_of(out, buf_slice(&key));
            if (n != NULL) {
                read_number(&r, n);
            } else if (slice_equal_cstr(buf_slice(&key), "username")) {
                read_string(&r, user, out_has_user);
            } else {
                (void)json_skip(&r);
            }
        }
    }
    buf_deinit(&key);
    return json_end(&r);
}

/* Converts a NumericDate to milliseconds, truncated to whole seconds. Like golang-jwt, it treats 0
 * as absent. Returns false if the claim is not a number. */
static bool date_ms(struct number n, uint64_t when_absent, uint64_t *out)
{
    static const double SECONDS_MAX = 9e15; /* the milliseconds still fit in an int64 */
    if (n.is_present && !n.is_number) {
        return false;
    }
    if (n.value == 0) {
        *out = when_absent;
    } else if (n.value < 1) {
        *out = 0;
    } else {
        *out = (uint64_t)(n.value < SECONDS_MAX ? n.value : SECONDS_MAX) * 1000;
    }
    return true;
}

int jwt_claims_parse(struct slice json, struct jwt_claims *out)
{
    static const double REVISION_END = 18446744073709551616.0;
    struct numbers n = {0};
    bool has_user = false;
    buf_clear(&out->user);
    int err = read_claims(json, &n, &out->user, &has_user);
    if (err != 0) {
        return err;
    }
    if (!has_user || !n.revision.is_number || n.revision.value < 0 ||
        n.revision.value >= REVISION_END) {
        return ERR_MALFORMED;
    }
    struct jwt_claims times = {0};
    if (!date_ms(n.exp, UINT64_MAX, &times.expiry_ms) || !date_ms(n.nbf, 0, &times.not_before_ms)) {
        return ERR_MALFORMED;
    }
    out->revision = (uint64_t)n.revision.value;
    out->expiry_ms = times.expiry_ms;
    out->not_before_ms = times.not_before_ms;
    return 0;
}
