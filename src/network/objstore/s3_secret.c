/* SPDX-License-Identifier: Apache-2.0 */
#include "objstore/s3_secret.h"

#include <openssl/crypto.h>
#include <stdio.h>
#include <time.h>

#include "base/gotext.h"
#include "base/json.h"
#include "objstore/s3_answer.h"

void s3_text_wipe(struct buf *b)
{
    if (b->data != NULL) {
        OPENSSL_cleanse(b->data, b->cap);
    }
    buf_deinit(b);
}

void s3_secret_deinit(struct s3_secret *s)
{
    s3_text_wipe(&s->access);
    s3_text_wipe(&s->secret);
    s3_text_wipe(&s->token);
    *s = (struct s3_secret){.end_s = 0};
}

void s3_secret_copy(struct s3_secret *to, const struct s3_secret *from)
{
    s3_secret_deinit(to);
    buf_append_slice(&to->access, buf_slice(&from->access));
    buf_append_slice(&to->secret, buf_slice(&from->secret));
    buf_append_slice(&to->token, buf_slice(&from->token));
    to->end_s = from->end_s;
}

/* They go into headers. */
static bool is_plain(const struct buf *b)
{
    for (size_t i = 0; i < b->len; i++) {
        if (b->data[i] <= ' ' || b->data[i] >= 0x7f) {
            return false;
        }
    }
    return true;
}

static int secret_give(struct s3_secret *found, struct s3_secret *out)
{
    if (found->access.len == 0 || found->secret.len == 0 || !is_plain(&found->access) ||
        !is_plain(&found->secret) || !is_plain(&found->token)) {
        s3_secret_deinit(found);
        return ERR_NOT_FOUND;
    }
    s3_secret_deinit(out);
    *out = *found;
    return 0;
}

/* ---- ~/.aws/credentials ---- */

static struct slice line_cut(struct slice *text)
{
    const uint8_t *end = memchr(text->data, '\n', text->len);
    struct slice line =
        slice_make(text->data, end == NULL ? text->len : (size_t)(end - text->data));
    *text = slice_skip(*text, end == NULL ? text->len : line.len + 1);
    return gotext_trim(line);
}

static void value_take(struct slice line, struct s3_secret *out)
{
    const uint8_t *equals = memchr(line.data, '=', line.len);
    if (equals == NULL) {
        return;
    }
    struct slice name = gotext_trim(slice_make(line.data, (size_t)(equals - line.data)));
    struct slice value = gotext_trim(slice_skip(line, (size_t)(equals - line.data) + 1));
    struct buf *to = slice_equal_cstr(name, "aws_access_key_id")       ? &out->access
                     : slice_equal_cstr(name, "aws_secret_access_key") ? &out->secret
                     : slice_equal_cstr(name, "aws_session_token")     ? &out->token
                                                                       : NULL;
    if (to != NULL) {
        buf_clear(to);
        buf_append_slice(to, value);
    }
}

int s3_secret_read_ini(struct slice text, const char *profile, struct s3_secret *out)
{
    struct s3_secret found = {.end_s = 0};
    bool is_in = false;
    while (text.len > 0) {
        struct slice line = line_cut(&text);
        if (line.len > 1 && line.data[0] == '[' && line.data[line.len - 1] == ']') {
            is_in = slice_equal_cstr(gotext_trim(slice_make(line.data + 1, line.len - 2)), profile);
        } else if (is_in && line.len > 0 && line.data[0] != '#' && line.data[0] != ';') {
            value_take(line, &found);
        }
    }
    return secret_give(&found, out);
}

/* ---- what machines and STS give ---- */

/* "2026-12-20T12:00:00Z"; 0: something else, so that it is never taken for old. */
static int64_t time_read(struct slice text)
{
    char copy[32];
    struct tm tm = {0};
    if (text.len < 20 || text.len >= sizeof(copy)) {
        return 0;
    }
    memcpy(copy, text.data, text.len);
    copy[text.len] = '\0';
    if (sscanf(copy, "%4d-%2d-%2dT%2d:%2d:%2d", &tm.tm_year, &tm.tm_mon, &tm.tm_mday, &tm.tm_hour,
               &tm.tm_min, &tm.tm_sec) != 6 ||
        tm.tm_year < 1970) {
        return 0;
    }
    tm.tm_year -= 1900;
    tm.tm_mon -= 1;
    return (int64_t)timegm(&tm);
}

int s3_secret_read_json(struct slice text, struct s3_secret *out)
{
    struct s3_secret found = {.end_s = 0};
    struct json_reader r;
    struct buf key = BUF_INIT, end = BUF_INIT;
    json_init(&r, text);
    if (json_object_begin(&r)) {
        while (json_object_next(&r, &key)) {
            struct buf *to = json_key_is(&key, "AccessKeyId")       ? &found.access
                             : json_key_is(&key, "SecretAccessKey") ? &found.secret
                             : json_key_is(&key, "Token")           ? &found.token
                             : json_key_is(&key, "Expiration")      ? &end
                                                                    : NULL;
            (void)(to == NULL ? json_skip(&r) : json_string(&r, to));
        }
    }
    int err = json_end(&r);
    found.end_s = time_read(buf_slice(&end));
    buf_deinit(&key);
    buf_deinit(&end);
    if (err != 0) {
        s3_secret_deinit(&found);
        return err;
    }
    return secret_give(&found, out);
}

int s3_secret_read_xml(struct slice text, struct s3_secret *out)
{
    struct s3_secret found = {.end_s = time_read(s3_element(text, "Expiration"))};
    buf_append_slice(&found.access, s3_element(text, "AccessKeyId"));
    buf_append_slice(&found.secret, s3_element(text, "SecretAccessKey"));
    buf_append_slice(&found.token, s3_element(text, "SessionToken"));
    return secret_give(&found, out);
}
