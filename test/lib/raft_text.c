/* SPDX-License-Identifier: Apache-2.0 */
#include "test/lib/raft_text.h"

#include <inttypes.h>
#include <stdlib.h>

const char *text_level_name(enum raft_text_level level)
{
    static const char *const names[] = {"DEBUG", "INFO", "WARN", "ERROR", "FATAL", "NONE"};
    return names[level];
}

int text_message_type_from(const char *name)
{
    for (unsigned i = 0; i <= TEXT_MSG_LAST; i++) {
        if (strcmp(raft_text_message_type(i), name) == 0) {
            return (int)i;
        }
    }
    return -1;
}

/* Quotes like Go's %q, for the printable text that scripts use. */
static void text_quoted(struct buf *out, struct slice s)
{
    buf_append_byte(out, '"');
    for (size_t i = 0; i < s.len; i++) {
        if (s.data[i] == '"' || s.data[i] == '\\') {
            buf_append_byte(out, '\\');
        }
        buf_append_byte(out, s.data[i]);
    }
    buf_append_byte(out, '"');
}

static void text_changes(struct buf *out, const struct raft_entry *e)
{
    static const char letters[] = {'v', 'r', 'u', 'l'};
    struct raft_conf_change_v2 cc;
    if (raft_conf_change_decode(e->type, e->data, &cc) != 0) {
        buf_append_cstr(out, " malformed");
        return;
    }
    for (uint32_t i = 0; i < cc.count; i++) {
        buf_printf(out, " %c%" PRIu64, letters[cc.changes[i].type], cc.changes[i].node_id);
    }
}

void text_entry(struct buf *out, const struct raft_entry *e)
{
    static const char *const types[] = {"EntryNormal", "EntryConfChange", "EntryConfChangeV2"};
    buf_printf(out, "%" PRIu64 "/%" PRIu64 " %s", e->term, e->index, types[e->type]);
    if (e->type == RAFT_ENTRY_NORMAL) {
        buf_append_byte(out, ' ');
        text_quoted(out, e->data);
    } else {
        text_changes(out, e);
    }
}

void text_entries(struct buf *out, const struct raft_entry *entries, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        text_entry(out, &entries[i]);
        buf_append_byte(out, '\n');
    }
}

static void text_target(struct buf *out, uint64_t id)
{
    if (id == 0) {
        buf_append_cstr(out, "None");
    } else if (id == TEXT_APPEND_THREAD) {
        buf_append_cstr(out, "AppendThread");
    } else if (id == TEXT_APPLY_THREAD) {
        buf_append_cstr(out, "ApplyThread");
    } else {
        buf_printf(out, "%" PRIx64, id);
    }
}

static void text_message_entries(struct buf *out, const char *indent, const struct raft_message *m)
{
    if (m->entry_count == 0) {
        return;
    }
    buf_append_cstr(out, " Entries:[");
    for (size_t i = 0; i < m->entry_count; i++) {
        if (m->entry_count > 1) {
            buf_printf(out, "\n%s  ", indent);
        }
        text_entry(out, &m->entries[i]);
    }
    if (m->entry_count > 1) {
        buf_printf(out, "\n%s", indent);
    }
    buf_append_byte(out, ']');
}

static void text_message_head(struct buf *out, const char *indent, const struct text_message *tm)
{
    const struct raft_message *m = &tm->m;
    buf_append_cstr(out, indent);
    text_target(out, m->from);
    buf_append_cstr(out, "->");
    text_target(out, m->to);
    buf_printf(out, " %s Term:%" PRIu64 " Log:%" PRIu64 "/%" PRIu64,
               raft_text_message_type(m->type), m->term, m->log_term, m->index);
    if (m->reject) {
        buf_printf(out, " Rejected (Hint: %" PRIu64 ")", m->reject_hint);
    }
    if (m->commit != 0) {
        buf_printf(out, " Commit:%" PRIu64, m->commit);
    }
    if (tm->vote != 0) {
        buf_printf(out, " Vote:%" PRIu64, tm->vote);
    }
}

void text_message(struct buf *out, const char *indent, const struct text_message *tm)
{
    const struct raft_message *m = &tm->m;
    struct buf deeper = BUF_INIT;
    text_message_head(out, indent, tm);
    text_message_entries(out, indent, m);
    if (m->snapshot != NULL && m->snapshot->meta.index != 0) {
        buf_printf(out, "\n%s  Snapshot: ", indent);
        text_snapshot(out, m->snapshot);
    }
    if (tm->response_count > 0) {
        buf_append_cstr(out, " Responses:[");
        buf_printf(&deeper, "%s  ", indent);
        for (size_t i = 0; i < tm->response_count; i++) {
            buf_append_byte(out, '\n');
            text_message(out, buf_cstr(&deeper), &tm->responses[i]);
        }
        buf_printf(out, "\n%s]", indent);
    }
    buf_deinit(&deeper);
}

void text_hard_state(struct buf *out, const struct raft_hard_state *hs)
{
    buf_printf(out, "Term:%" PRIu64, hs->term);
    if (hs->vote != 0) {
        buf_printf(out, " Vote:%" PRIu64, hs->vote);
    }
    buf_printf(out, " Commit:%" PRIu64, hs->commit);
}

static void text_list(struct buf *out, const char *name, const struct raft_ids *ids)
{
    buf_printf(out, "%s:[", name);
    for (uint32_t i = 0; i < ids->count; i++) {
        buf_printf(out, "%s%" PRIu64, i > 0 ? " " : "", ids->ids[i]);
    }
    buf_append_cstr(out, "] ");
}

void text_snapshot(struct buf *out, const struct raft_snapshot *s)
{
    const struct raft_conf_state *c = &s->meta.conf;
    buf_printf(out, "Index:%" PRIu64 " Term:%" PRIu64 " ConfState:", s->meta.index, s->meta.term);
    text_list(out, "Voters", &c->voters);
    text_list(out, "VotersOutgoing", &c->voters_outgoing);
    text_list(out, "Learners", &c->learners);
    text_list(out, "LearnersNext", &c->learners_next);
    buf_printf(out, "AutoLeave:%s", c->auto_leave ? "true" : "false");
}

void text_members(struct buf *out, const struct raft_members *m)
{
    for (uint32_t i = 0; i < m->count; i++) {
        buf_printf(out, "%" PRIu64 ": ", m->list[i].id);
        raft_text_progress(out, &m->list[i]);
        buf_append_byte(out, '\n');
    }
}

bool text_parse_changes(const char *s, struct raft_conf_change_v2 *out)
{
    static const char letters[] = "vrul";
    *out = (struct raft_conf_change_v2){0};
    for (s += strspn(s, " \n"); *s != '\0'; s += strspn(s, " \n")) {
        const char *letter = strchr(letters, *s);
        char *end;
        if (letter == NULL || out->count == RAFT_MEMBERS_MAX) {
            return false;
        }
        struct raft_conf_single *c = &out->changes[out->count++];
        c->type = (enum raft_conf_change_type)(letter - letters);
        c->node_id = strtoull(s + 1, &end, 10);
        if (end == s + 1) {
            return false;
        }
        s = end;
    }
    return true;
}

const char *text_changer_error(enum raft_changer_error err)
{
    switch (err) {
    case RAFT_CHANGER_OK: return "";
    case RAFT_CHANGER_SIMPLE_IN_JOINT: return "can't apply simple config change in joint config";
    case RAFT_CHANGER_MANY_VOTERS:
        return "more than one voter changed without entering joint config";
    case RAFT_CHANGER_ALREADY_JOINT: return "config is already joint";
    case RAFT_CHANGER_NO_VOTERS_TO_JOIN: return "can't make a zero-voter config joint";
    case RAFT_CHANGER_NOT_JOINT: return "can't leave a non-joint config";
    case RAFT_CHANGER_REMOVED_ALL_VOTERS: return "removed all voters";
    case RAFT_CHANGER_TOO_MANY_MEMBERS: return "too many members";
    case RAFT_CHANGER_INCONSISTENT: return "conf state is inconsistent";
    }
    return "?";
}

const char *text_quorum_result(enum quorum_result result)
{
    static const char *const names[] = {"VotePending", "VoteLost", "VoteWon"};
    return names[result];
}
