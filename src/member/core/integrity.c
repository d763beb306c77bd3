/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks known corruption of this member's data, and transfers leadership away from an affected
 * leader.
 *
 * A leader with unrepaired pages, an unreadable WAL or a diverged database cannot bring followers
 * up to date. Transfers back off exponentially, across terms, because the other members may be in
 * the same state. A leader whose disk fills (disk_space.c) uses the same mechanism.
 *
 * Invariant: is_diverged and is_wal_corrupt stay set until the process exits.
 */
#include "base/backoff.h"
#include "base/log.h"
#include "core/conditions.h"
#include "core/internal.h"

enum {
    REPAIR_GRACE_MS = 3000, /* a repair from peers usually takes about a second */
    TRANSFER_FIRST_MS = 2000,
    TRANSFER_MAX_MS = 300000,
};

bool core_is_diverged(const struct core *c)
{
    return c->integrity.is_diverged;
}

bool core_is_wal_corrupt(const struct core *c)
{
    return c->integrity.is_wal_corrupt;
}

void core_integrity_diverged(struct core *c)
{
    c->integrity.is_diverged = true;
}

bool core_is_disputed(const struct core *c)
{
    return c->integrity.is_disputed;
}

void core_set_disputed(struct core *c, bool is_disputed)
{
    c->integrity.is_disputed = is_disputed;
}

void core_set_agreed_rev(struct core *c, int64_t rev)
{
    c->integrity.agreed_rev = rev > c->integrity.agreed_rev ? rev : c->integrity.agreed_rev;
}

int64_t core_agreed_rev(const struct core *c)
{
    return c->integrity.agreed_rev;
}

/* Only entries up to the last Raft snapshot are ever purged, so a missing later entry means
 * corruption. A zeroed sector looks like the end of the log. */
static bool is_corruption(const struct core *c, const struct raft_log_read *read, int err)
{
    if (err == ERR_NOT_FOUND) {
        return read->lo > replica_snapshot_index(c->replica);
    }
    return err == ERR_CORRUPT || err == ERR_CHECKSUM || err == ERR_MALFORMED ||
           err == ERR_TRUNCATED || err == ERR_GAP || err == ERR_IO;
}

void core_integrity_log_unreadable(struct core *c, const struct raft_log_read *read, int err)
{
    if (!replica_is_leader(c->replica) || read->term != core_term(c)) {
        return; /* another leader may have replaced these entries */
    }
    if (replica_snapshot_index(c->replica) == 0) {
        replica_force_save(c->replica, false); /* Raft sends a snapshot only if one was saved */
    }
    if (!is_corruption(c, read, err)) {
        return;
    }
    if (!c->integrity.is_wal_corrupt) {
        log_error(
            "the WAL is corrupt; this member may fail to restart. Check its disk and replace it "
            "(docs/how-to/replace-member.md)",
            LOG_U64("first-unreadable-index", read->lo), LOG_ERR(err));
    }
    c->integrity.is_wal_corrupt = true;
    c->integrity.has_wal_failure = true;
}

/* Returns the log message for a required transfer, or NULL if the member is fit to lead. */
static const char *transfer_reason(const struct core *c)
{
    if (c->integrity.is_diverged) {
        return "the database of this leader differs from the majority; transferring leadership";
    }
    if (c->now_ms >= c->integrity.pages_intact_ms + REPAIR_GRACE_MS) {
        return "the database of this leader is corrupt; transferring leadership";
    }
    if (c->integrity.has_wal_failure) {
        return "the WAL of this leader is corrupt; transferring leadership";
    }
    return core_disk_transfer_reason(c);
}

void core_integrity_tick(struct core *c)
{
    struct core_integrity *x = &c->integrity;
    if (backend_corruption(state_machine_backend(c->machine)).missing == 0) {
        x->pages_intact_ms = c->now_ms;
    }
    /* A transfer can time out or find no active voter, so it is retried until leadership has
     * moved. */
    x->has_wal_failure = x->has_wal_failure && replica_is_leader(c->replica);
    if (c->now_ms < x->transfer_ms) {
        return;
    }
    const char *reason = transfer_reason(c);
    if (reason == NULL) {
        x->transfers = x->is_wal_corrupt ? x->transfers : 0;
    } else if (replica_is_leader(c->replica) && c->fatal == 0) {
        core_priorities_resign(c, reason);
        /* Back off only if a transfer started. No voter counts as active just after Raft's quorum
         * check, and every retry could fall on that tick. */
        if (replica_transferee(c->replica) != 0) {
            x->transfers++;
            x->transfer_ms =
                c->now_ms + backoff_ms(x->transfers, TRANSFER_FIRST_MS, TRANSFER_MAX_MS);
        }
    }
}
