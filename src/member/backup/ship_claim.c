/* SPDX-License-Identifier: Apache-2.0
 *
 * backup/ship_claim: what a shipper says to those who look after its work, and hears from them.
 */
#include "backup/ship_internal.h"

#include <stdio.h>

#include "base/log.h"

bool backup_ship_claims(const struct backup_ship *s, struct backup_ship_claim *out)
{
    if (!ship_has_point(s)) {
        return false;
    }
    *out = (struct backup_ship_claim){.life = s->life,
                                      .revision = s->rev,
                                      .point_s = s->point_s,
                                      .image_s = s->image_s,
                                      .image_revision = s->image_rev,
                                      .timeline_id = s->timeline_id,
                                      .is_encrypted = s->o.readers != NULL};
    return true;
}

void backup_ship_hurry(struct backup_ship *s)
{
    if (s->state == SHIP_GO && !s->is_stopping) {
        s->is_hurried = true;
        ship_next(s);
    }
}

void backup_ship_prove(struct backup_ship *s, const struct backup_proof *proof)
{
    s->proof = *proof;
}

void backup_ship_restart(struct backup_ship *s)
{
    s->wants_restart = true;
}

/* Also when an image is under way: it may be of a revision that the log does not go on from. */
void backup_ship_renew(struct backup_ship *s)
{
    if (s->state == SHIP_GO) {
        s->has_base = false;
        s->part_rev = s->rev;
    }
}

/* ---- failures ---- */

void ship_failure_set(struct backup_ship *s, enum ship_call_kind kind, const char *why)
{
    struct ship_failure *f = &s->failures[kind];
    uint64_t now = ship_now_ms(s);
    bool is_first = f->why[0] == '\0';
    (void)snprintf(f->why, sizeof(f->why), "%s", why[0] != '\0' ? why : "no reason was given");
    f->since_ms = is_first ? now : f->since_ms;
    if (is_first || now - f->logged_ms >= SHIP_TOLD_MS) {
        f->logged_ms = now;
        log_error(kind == SHIP_CALL_BASE
                      ? "base backup upload is failing"
                      : "backup upload is failing; recent writes are not backed up",
                  LOG_STR("store", s->o.repo->store->url), LOG_STR("error", f->why),
                  LOG_NS("for", (now - f->since_ms) * 1000000), LOG_I64("revision", s->rev));
    }
}

void ship_read_failed(struct backup_ship *s, enum ship_call_kind kind)
{
    log_error("the database cannot be read for the backup", LOG_ERR(s->job_err));
    ship_failure_set(s, kind, "the member cannot read its database");
    s->retry_ms = ship_now_ms(s) + SHIP_RETRY_MAX_MS;
}

void ship_failure_clear(struct backup_ship *s, enum ship_call_kind kind)
{
    if (s->failures[kind].why[0] != '\0') {
        s->failures[kind].why[0] = '\0';
        log_info(kind == SHIP_CALL_BASE ? "base backup upload works again"
                                        : "backup upload works again",
                 LOG_STR("store", s->o.repo->store->url));
    }
}
