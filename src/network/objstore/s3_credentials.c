/* SPDX-License-Identifier: Apache-2.0
 *
 * Parsers for AWS credentials; see s3_credentials.h.
 */
#include "objstore/s3_credentials.h"

#include <stdio.h>
#include <strings.h>
#include <time.h>

#include "base/gocompat.h"
#include "base/json.h"
#include "objstore/s3_xml.h"

void s3_credentials_deinit(struct s3_credentials *s)
{
    buf_wipe(&s->access_key_id);
    buf_wipe(&s->secret_key);
    buf_wipe(&s->session_token);
    *s = (struct s3_credentials){.expiry_s = 0};
}

void s3_credentials_copy(struct s3_credentials *to, const struct s3_credentials *from)
{
    s3_credentials_deinit(to);
    buf_append_slice(&to->access_key_id, buf_slice(&from->access_key_id));
    buf_append_slice(&to->secret_key, buf_slice(&from->secret_key));
    buf_append_slice(&to->session_token, buf_slice(&from->session_token));
    to->expiry_s = from->expiry_s;
}

/* Credentials are used in HTTP headers, so they must be printable ASCII without spaces. */
static bool is_printable(const struct buf *b)
{
    for (size_t i = 0; i < b->len; i++) {
        if (b->data[i] <= ' ' || b->data[i] >= 0x7f) {
            return false;
        }
    }
    return true;
}

static int validate_and_move(struct s3_credentials *found, struct s3_credentials *out)
{
    if (found->access_key_id.len == 0 || found->secret_key.len == 0 ||
        !is_printable(&found->access_key_id) || !is_printable(&found->secret_key) ||
        !is_printable(&found->session_token)) {
        s3_credentials_deinit(found);
        return ERR_NOT_FOUND;
    }
    s3_credentials_deinit(out);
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
    return gocompat_trim(line);
}

bool s3_profile_key_is(struct slice name, const char *key)
{
    return name.len > 0 && name.len == strlen(key) &&
           strncasecmp((const char *)name.data, key, name.len) == 0;
}

static void parse_ini_line(struct slice line, struct s3_credentials *out)
{
    const uint8_t *equals = memchr(line.data, '=', line.len);
    if (equals == NULL) {
        return;
    }
    struct slice name = gocompat_trim(slice_make(line.data, (size_t)(equals - line.data)));
    struct slice value = gocompat_trim(slice_skip(line, (size_t)(equals - line.data) + 1));
    struct buf *to = NULL;
    if (s3_profile_key_is(name, "aws_access_key_id")) {
        to = &out->access_key_id;
    } else if (s3_profile_key_is(name, "aws_secret_access_key")) {
        to = &out->secret_key;
    } else if (s3_profile_key_is(name, "aws_session_token")) {
        to = &out->session_token;
    }
    if (to != NULL) {
        buf_clear(to);
        buf_append_slice(to, value);
    }
}

int s3_credentials_parse_ini(struct slice text, const char *profile, struct s3_credentials *out)
{
    struct s3_credentials found = {.expiry_s = 0};
    bool is_in_section = false;
    while (text.len > 0) {
        struct slice line = line_cut(&text);
        if (line.len > 1 && line.data[0] == '[' && line.data[line.len - 1] == ']') {
            is_in_section =
                slice_equal_cstr(gocompat_trim(slice_make(line.data + 1, line.len - 2)), profile);
        } else if (is_in_section && line.len > 0 && line.data[0] != '#' && line.data[0] != ';') {
            parse_ini_line(line, &found);
        }
    }
    return validate_and_move(&found, out);
}

/* ---- IMDS, container and STS responses ---- */

/* Parses "2026-12-20T12:00:00Z". Returns 0, meaning no expiry, for any other format. */
static int64_t time_parse(struct slice text)
{
    char copy[32];
    struct tm tm = {0};
    if (text.len < 20 || text.len >= sizeof(copy)) {
        return 0;
    }
    memcpy(copy, text.data, text.len);
    copy[text.len] = '\0';
    /* NOLINTNEXTLINE(cert-err34-c): the field widths rule out overflow. */
    if (sscanf(copy, "%4d-%2d-%2dT%2d:%2d:%2d", &tm.tm_year, &tm.tm_mon, &tm.tm_mday, &tm.tm_hour,
               &tm.tm_min, &tm.tm_sec) != 6 ||
        tm.tm_year < 1970) {
        return 0;
    }
    tm.tm_year -= 1900;
    tm.tm_mon -= 1;
    return (int64_t)timegm(&tm);
}

int s3_credentials_parse_json(struct slice text, struct s3_credentials *out)
{
    struct s3_credentials found = {.expiry_s = 0};
    struct json_reader r;
    struct buf key = BUF_INIT, expiry = BUF_INIT;
    json_init(&r, text);
    if (json_object_begin(&r)) {
        while (json_object_next(&r, &key)) {
            struct buf *to = NULL;
            if (json_key_is(&key, "AccessKeyId")) {
                to = &found.access_key_id;
            } else if (json_key_is(&key, "SecretAccessKey")) {
                to = &found.secret_key;
            } else if (json_key_is(&key, "Token")) {
                to = &found.session_token;
            } else if (json_key_is(&key, "Expiration")) {
                to = &expiry;
            }
            (void)(to == NULL ? json_skip(&r) : json_string(&r, to));
        }
    }
    int err = json_end(&r);
    found.expiry_s = time_parse(buf_slice(&expiry));
    buf_deinit(&key);
    buf_deinit(&expiry);
    if (err != 0) {
        s3_credentials_deinit(&found);
        return err;
    }
    return validate_and_move(&found, out);
}

int s3_credentials_parse_xml(struct slice text, struct s3_credentials *out)
{
    struct s3_credentials found = {.expiry_s = time_parse(s3_xml_element(text, "Expiration"))};
    buf_append_slice(&found.access_key_id, s3_xml_element(text, "AccessKeyId"));
    buf_append_slice(&found.secret_key, s3_xml_element(text, "SecretAccessKey"));
    buf_append_slice(&found.session_token, s3_xml_element(text, "SessionToken"));
    return validate_and_move(&found, out);
}
