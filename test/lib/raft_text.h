/* SPDX-License-Identifier: Apache-2.0
 *
 * Formats Raft values exactly as etcd's raft library does, for golden scripts. It complements
 * raft/text. Functions with an `out` buffer append to it.
 */
#ifndef TEST_LIB_RAFT_TEXT_H
#define TEST_LIB_RAFT_TEXT_H

#include "base/buf.h"
#include "raft/quorum.h"
#include "raft/internal.h"
#include "raft/text.h"
#include "raft/trace.h"

/* Log levels. The first four match those of base/log. */
enum raft_text_level {
    TEXT_DEBUG,
    TEXT_INFO,
    TEXT_WARN,
    TEXT_ERROR,
    TEXT_FATAL,
    TEXT_NONE,
};

/* etcd's storage message types and thread IDs. Cairn has them only in script output. */
enum {
    TEXT_MSG_STORAGE_APPEND = 19,
    TEXT_MSG_STORAGE_APPEND_RESP = 20,
    TEXT_MSG_STORAGE_APPLY = 21,
    TEXT_MSG_STORAGE_APPLY_RESP = 22,
    TEXT_MSG_LAST = 23,
};
#define TEXT_APPEND_THREAD UINT64_MAX
#define TEXT_APPLY_THREAD (UINT64_MAX - 1)

/* A printable message: a Raft message or one of the four storage messages above. */
struct text_message {
    struct raft_message m; /* m.type holds the number of either kind */
    uint64_t vote;
    const struct text_message *responses;
    size_t response_count;
};

/* Returns the level's name in upper case. */
const char *text_level_name(enum raft_text_level level);
/* Returns the number of the message type `name`, or -1 if it is unknown. */
int text_message_type_from(const char *name);
/* Formats one entry, without a newline. */
void text_entry(struct buf *out, const struct raft_entry *e);
/* Formats entries, one per line. */
void text_entries(struct buf *out, const struct raft_entry *entries, size_t count);
/* Formats a message with its entries, snapshot and responses. Each line starts with `indent`. */
void text_message(struct buf *out, const char *indent, const struct text_message *m);
/* Formats a HardState. */
void text_hard_state(struct buf *out, const struct raft_hard_state *hs);
/* Formats a snapshot's index, term and ConfState. */
void text_snapshot(struct buf *out, const struct raft_snapshot *s);
/* Formats the replication progress, one line per member. */
void text_members(struct buf *out, const struct raft_members *m);
/* Parses changes such as "v1 l2 r3 u4" (voter, learner, remove, update). Returns false on invalid
 * input. */
bool text_parse_changes(const char *s, struct raft_conf_change_v2 *out);
/* Returns etcd's message for a rejected configuration change. */
const char *text_changer_error(enum raft_changer_error err);
/* Returns etcd's name for a vote result. */
const char *text_quorum_result(enum quorum_result result);

#endif
