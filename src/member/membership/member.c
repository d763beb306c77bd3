/* SPDX-License-Identifier: Apache-2.0
 *
 * A single member: lifecycle, JSON and ID.
 */
#include "membership/member.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "base/json.h"

static bool parse_field(struct json_reader *r, const struct buf *key, struct member *m);

/* ---- lifecycle ---- */

void member_init(struct member *m)
{
    *m = (struct member){.name = mem_strdup("")};
}

void member_deinit(struct member *m)
{
    mem_free(m->name);
    strv_deinit(&m->peer_urls);
    strv_deinit(&m->client_urls);
    *m = (struct member){.name = NULL};
}

void member_copy(struct member *out, const struct member *from)
{
    *out = (struct member){
        .id = from->id, .name = mem_strdup(from->name), .is_learner = from->is_learner};
    strv_copy(&out->peer_urls, &from->peer_urls);
    strv_copy(&out->client_urls, &from->client_urls);
}

bool member_has_any_peer_url(const struct member *m, const struct strv *urls)
{
    for (size_t i = 0; i < urls->count; i++) {
        if (strv_contains(&m->peer_urls, urls->items[i])) {
            return true;
        }
    }
    return false;
}

/* ---- JSON encoding ---- */

static void put_raft_fields(struct buf *out, const struct member *m)
{
    buf_append_cstr(out, "\"peerURLs\":");
    if (m->peer_urls.count == 0) {
        buf_append_cstr(out, "null");
    } else {
        strv_json(out, &m->peer_urls);
    }
    if (m->is_learner) {
        buf_append_cstr(out, ",\"isLearner\":true");
    }
}

/* Appends name and client URLs. `is_first` omits the leading comma. */
static void put_attribute_fields(struct buf *out, const struct member *m, bool is_first)
{
    const char *comma = is_first ? "" : ",";
    if (member_is_started(m)) {
        buf_printf(out, "%s\"name\":", comma);
        json_put_go_string(out, slice_cstr(m->name));
        comma = ",";
    }
    if (m->client_urls.count > 0) {
        buf_printf(out, "%s\"clientURLs\":", comma);
        strv_json(out, &m->client_urls);
    }
}

void member_json(struct buf *out, const struct member *m)
{
    buf_printf(out, "{\"id\":%" PRIu64 ",", m->id);
    put_raft_fields(out, m);
    put_attribute_fields(out, m, false);
    buf_append_byte(out, '}');
}

void member_raft_attributes_json(struct buf *out, const struct member *m)
{
    buf_append_byte(out, '{');
    put_raft_fields(out, m);
    buf_append_byte(out, '}');
}

void member_attributes_json(struct buf *out, const struct member *m)
{
    buf_append_byte(out, '{');
    put_attribute_fields(out, m, true);
    buf_append_byte(out, '}');
}

void member_promote_json(struct buf *out, uint64_t id)
{
    buf_printf(out, "{\"id\":%" PRIu64 ",\"peerURLs\":null,\"isPromote\":true}", id);
}

/* ---- JSON parsing ---- */

/* Reads a string and rejects NUL, which names and URLs cannot hold. */
static bool parse_text(struct json_reader *r, struct buf *text)
{
    buf_clear(text);
    if (!json_string(r, text)) {
        return false;
    }
    if (text->len > 0 && memchr(text->data, 0, text->len) != NULL) {
        return json_fail(r, ERR_MALFORMED);
    }
    return true;
}

static void parse_strs(struct json_reader *r, struct strv *out)
{
    struct buf text = BUF_INIT;
    strv_deinit(out);
    if (json_array_begin(r)) {
        while (json_array_next(r)) {
            if (parse_text(r, &text)) {
                strv_add(out, buf_slice(&text));
            }
        }
    }
    buf_deinit(&text);
}

static void parse_name(struct json_reader *r, struct member *m)
{
    struct buf text = BUF_INIT;
    if (json_peek(r) == JSON_NULL) {
        (void)json_skip(r);
    } else if (parse_text(r, &text)) {
        mem_free(m->name);
        m->name = mem_strndup(text.data, text.len);
    }
    buf_deinit(&text);
}

static bool parse_field(struct json_reader *r, const struct buf *key, struct member *m)
{
    if (json_key_is(key, "id")) {
        (void)json_u64(r, &m->id);
    } else if (json_key_is(key, "peerURLs")) {
        parse_strs(r, &m->peer_urls);
    } else if (json_key_is(key, "isLearner")) {
        (void)json_bool(r, &m->is_learner);
    } else if (json_key_is(key, "name")) {
        parse_name(r, m);
    } else if (json_key_is(key, "clientURLs")) {
        parse_strs(r, &m->client_urls);
    } else {
        return false;
    }
    return true;
}

/* Parses a member. The key isPromote is skipped if `is_promote` is NULL. */
static int parse(struct slice json, struct member *m, bool *is_promote)
{
    struct json_reader r;
    struct buf key = BUF_INIT;
    struct member next;
    bool promote = false;
    member_copy(&next, m);
    json_init(&r, json);
    if (json_object_begin(&r)) {
        while (json_object_next(&r, &key)) {
            if (is_promote != NULL && json_key_is(&key, "isPromote")) {
                (void)json_bool(&r, &promote);
            } else if (!parse_field(&r, &key, &next)) {
                (void)json_skip(&r);
            }
        }
    }
    buf_deinit(&key);
    int err = json_end(&r);
    if (err != 0) {
        member_deinit(&next);
        return err;
    }
    member_deinit(m);
    *m = next;
    if (is_promote != NULL) {
        *is_promote = promote;
    }
    return 0;
}

int member_json_parse(struct slice json, struct member *m)
{
    return parse(json, m, NULL);
}

void member_context_deinit(struct member_context *c)
{
    member_deinit(&c->member);
}

int member_context_parse(struct slice json, struct member_context *out)
{
    struct member_context c = {.is_promote = false};
    member_init(&c.member);
    int err = parse(json, &c.member, &c.is_promote);
    if (err != 0) {
        member_deinit(&c.member);
        return err;
    }
    *out = c;
    return 0;
}

/* ---- ID ---- */

uint64_t member_id_compute(const struct strv *peer_urls, const char *token, int64_t unix_s)
{
    struct strv sorted;
    struct buf text = BUF_INIT;
    uint8_t digest[SHA1_BYTES];
    strv_copy(&sorted, peer_urls);
    strv_sort(&sorted);
    strv_join(&text, &sorted, "");
    buf_append_cstr(&text, token);
    if (unix_s >= 0) {
        buf_printf(&text, "%" PRId64, unix_s);
    }
    sha1(text.data, text.len, digest);
    strv_deinit(&sorted);
    buf_deinit(&text);
    return load_be64(digest);
}

void member_put(struct backend *b, const struct member *m)
{
    struct buf json = BUF_INIT;
    member_json(&json, m);
    schema_put_member(b, m->id, buf_slice(&json));
    buf_deinit(&json);
}
