/* SPDX-License-Identifier: Apache-2.0
 *
 * The uploader's interface for monitoring and control, and its failure state.
 */
#include "backup/uploader/internal.h"

#include <stdio.h>

#include "base/log.h"

bool backup_uploader_get_position(const struct backup_uploader *s,
                                  struct backup_uploader_position *out)
{
    if (!uploader_has_point(s)) {
        return false;
    }
    *out = (struct backup_uploader_position){.timeline = s->timeline,
                                             .revision = s->rev,
                                             .point_s = s->point_s,
                                             .base_s = s->base_s,
                                             .base_revision = s->base_rev,
                                             .timeline_id = s->timeline_id,
                                             .is_encrypted = s->options.recipients != NULL};
    return true;
}

void backup_uploader_flush(struct backup_uploader *s)
{
    if (s->state == UPLOADER_ACTIVE && !s->is_stopping) {
        s->is_flush_requested = true;
        uploader_step(s);
    }
}

const struct backup_mark_history *backup_uploader_reads(const struct backup_uploader *s)
{
    return &s->marks;
}

void backup_uploader_restart(struct backup_uploader *s)
{
    s->wants_restart = true;
}

/* A base backup in progress counts only if it is at or after the current revision. */
void backup_uploader_force_base(struct backup_uploader *s)
{
    if (s->state == UPLOADER_ACTIVE) {
        s->has_base = false;
        s->gapless_from = s->rev;
    }
}

bool backup_uploader_replace_base(struct backup_uploader *s, const struct backup_base *base)
{
    bool is_replaced = s->has_base && s->base_rev <= base->revision && s->base_s <= base->time_s;
    if (is_replaced) {
        backup_uploader_force_base(s);
    }
    return is_replaced;
}

/* ---- failures ---- */

void uploader_failure_set(struct backup_uploader *s, enum uploader_call_kind kind, const char *why)
{
    struct uploader_failure *f = &s->failures[kind];
    uint64_t now = uploader_now_ms(s);
    bool is_first = f->why[0] == '\0';
    (void)snprintf(f->why, sizeof(f->why), "%s", why[0] != '\0' ? why : "unknown error");
    f->since_ms = is_first ? now : f->since_ms;
    if (is_first || now - f->logged_ms >= UPLOADER_ERROR_LOG_MS) {
        f->logged_ms = now;
        log_error(kind == UPLOADER_CALL_BASE
                      ? "base backup upload is failing"
                      : "backup upload is failing; recent writes are not backed up",
                  LOG_STR("repository", s->options.repo->store->url), LOG_STR("error", f->why),
                  LOG_NS("duration", (now - f->since_ms) * 1000000), LOG_I64("revision", s->rev));
    }
}

void uploader_read_failed(struct backup_uploader *s, enum uploader_call_kind kind)
{
    log_error("cannot read the database for the backup", LOG_ERR(s->job_err));
    uploader_failure_set(s, kind, "the member cannot read its database");
    s->retry_ms = uploader_now_ms(s) + UPLOADER_RETRY_MAX_MS;
}

void uploader_failure_clear(struct backup_uploader *s, enum uploader_call_kind kind)
{
    if (s->failures[kind].why[0] != '\0') {
        s->failures[kind].why[0] = '\0';
        log_info(kind == UPLOADER_CALL_BASE ? "base backup upload recovered"
                                            : "backup upload recovered",
                 LOG_STR("repository", s->options.repo->store->url));
    }
}
