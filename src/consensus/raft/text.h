/* SPDX-License-Identifier: Apache-2.0
 *
 * Formats Raft state and trace events exactly as etcd's raft does, for logs and golden scripts.
 *
 * The functions append to `out`. Thread: any that may read the raft.
 */
#ifndef RAFT_TEXT_H
#define RAFT_TEXT_H

#include "base/buf.h"
#include "base/log.h"
#include "raft/progress.h"
#include "raft/trace.h"

/* Returns the name of a message type, such as "MsgApp", or "?" if it is unknown. */
const char *raft_text_message_type(unsigned type);
/* Returns the name of a role, such as "StateLeader". */
const char *raft_text_role(enum raft_role role);
/* Formats IDs in hex: "(1 2 3)". */
void raft_text_ids(struct buf *out, const struct raft_ids *ids);
/* Formats a configuration: "voters=(1 2 3) learners=(4)". */
void raft_text_conf(struct buf *out, const struct raft_conf_state *c);
/* Formats a progress: "StateProbe match=0 next=5 paused". */
void raft_text_progress(struct buf *out, const struct raft_progress *pr);

/* Returns the level at which etcd logs this kind of event. */
enum log_level raft_text_level(enum raft_trace_kind kind);
/* Formats a trace event and returns its log level. */
enum log_level raft_text_trace(struct buf *out, const struct raft *r,
                               const struct raft_trace_line *line);

#endif
