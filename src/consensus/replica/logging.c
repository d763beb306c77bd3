/* SPDX-License-Identifier: Apache-2.0
 *
 * Logs elections and leader changes with the text and log levels of etcd's raft.
 *
 * Events that can occur for every request or write are lowered to debug level, so that they do not
 * flood the log.
 */
#include <inttypes.h>

#include "base/log.h"
#include "raft/text.h"
#include "replica/internal.h"

static enum log_level log_level_for(enum raft_trace_kind kind)
{
    bool is_frequent = kind == RAFT_TRACE_DROP_NO_LEADER || kind == RAFT_TRACE_DROP_UNCOMMITTED ||
                       kind == RAFT_TRACE_READ_NO_LEADER || kind == RAFT_TRACE_STABLE_MISSING;
    return is_frequent ? LOG_DEBUG : raft_text_level(kind);
}

static void emit_line(enum log_level level, struct buf *text)
{
    log_at_(level, "raft", buf_cstr(text));
    buf_deinit(text);
}

void replica_on_trace(void *arg, const struct raft *r, const struct raft_trace_line *line)
{
    enum log_level level = log_level_for(line->kind);
    (void)arg;
    if (log_is_on(level)) {
        struct buf text = BUF_INIT;
        (void)raft_text_trace(&text, r, line);
        emit_line(level, &text);
    }
}

void replica_log_leader_change(const struct replica *r, uint64_t old_leader, uint64_t new_leader)
{
    struct raft_status st;
    struct buf text = BUF_INIT;
    if (old_leader == new_leader || !log_is_on(LOG_INFO)) {
        return;
    }
    raft_status(r->raft, &st);
    buf_printf(&text, "raft.node: %" PRIx64, r->config.member_id);
    if (new_leader == 0) {
        buf_printf(&text, " lost leader %" PRIx64, old_leader);
    } else if (old_leader == 0) {
        buf_printf(&text, " elected leader %" PRIx64, new_leader);
    } else {
        buf_printf(&text, " changed leader from %" PRIx64 " to %" PRIx64, old_leader, new_leader);
    }
    buf_printf(&text, " at term %" PRIu64, st.hard.term);
    emit_line(LOG_INFO, &text);
}
