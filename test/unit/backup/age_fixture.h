/* SPDX-License-Identifier: Apache-2.0
 *
 * Fixture for the tests of old repositories: a simulated member with its backup agent, and stores
 * that count requests. age_generator.c adds an artificial past to a repository.
 */
#ifndef TEST_BACKUP_AGE_FIXTURE_H
#define TEST_BACKUP_AGE_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "backup/reader/fetch.h"
#include "backup/uploader/agent_internal.h"
#include "member_fixture.h"
#include "sim/world/bucket.h"

enum { AGE_DAY_S = 24 * 3600, AGE_INTERVAL_S = 4, AGE_PIECES = 64 };
#define AGE_DEFAULT_RETENTION "7d,30d,12w,12m"

struct age_cost {
    uint64_t requests; /* including the next two */
    uint64_t removals;
    uint64_t piece_reads;
    uint64_t names; /* returned by listings */
};

struct age_fixture {
    struct sim_disk *disk;
    struct member_fixture member;
    struct sim_bucket *bucket;
    struct backup_timeline timeline;
    struct backup_agent agent;
    uint32_t piece_bytes;      /* for the next agent; 0: the default */
    struct backup_fetch fetch; /* the command line's access to the bucket */
    struct buf error;
    struct age_cost reader, retention, uploader; /* the last is the agent without retention */
};

/* Starts a member above revision 10,000,000, with an empty bucket and without an agent. */
struct age_fixture *age_create(void);
/* Frees the fixture and its bucket. The agent must be stopped. */
void age_destroy(struct age_fixture *a);
/* Switches to `bucket`. The caller then owns the previous one. The agent must be stopped. */
void age_bucket_use(struct age_fixture *a, struct sim_bucket *bucket);
/* Starts the agent with this --backup-retention. */
void age_agent_start(struct age_fixture *a, const char *retention);
/* Stops the agent after its last upload. */
void age_agent_stop(struct age_fixture *a);
/* Waits until no retention run is in progress. */
void age_retention_await(struct age_fixture *a);
/* Returns true if the status is green. Replaces a->error with the findings. */
bool age_is_green(struct age_fixture *a);
/* Returns the member's revision. */
int64_t age_revision(const struct age_fixture *a);
/* Creates one revision, whose number is the new value of the key "revision", and returns it. */
int64_t age_write(struct age_fixture *a);
/* Restores `target` as the command line does, and checks the value that age_write has stored.
 * Returns the restored revision, or 0 with the reason in a->error. */
int64_t age_restore(struct age_fixture *a, struct backup_target target);
/* Verifies the backup and records the result, as a server does after a base backup. */
void age_verify(struct age_fixture *a);
/* Lists all objects of the timeline, without counting. Free *out with backup_list_deinit. */
void age_list(const struct age_fixture *a, struct backup_list *out);

/* ---- age_generator.c ---- */

struct age_history {
    int64_t days;      /* before the first real base backup */
    int64_t log_days;  /* of those, the newest ones from which nothing has been deleted */
    int64_t idle_days; /* the newest ones without a write */
};

/* Returns a copy of a->bucket that has this past. The added base backups have valid seals but no
 * data, and the added segments and verification records are empty. */
struct sim_bucket *age_generate(struct age_fixture *a, struct age_history history);

#endif
