/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/pick.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/limits.h"
#include "base/log.h"
#include "cli/print_text.h"

/* ---- one answer
 * -------------------------------------------------------------------------------------- */

bool ctl_has_alarm(const Etcdserverpb__StatusResponse *st, uint64_t member, const char *alarm)
{
    char own[40], what[40];
    (void)snprintf(own, sizeof(own), "memberID:%" PRIu64 " ", member);
    (void)snprintf(what, sizeof(what), "alarm:%s", alarm);
    for (size_t i = 0; i < st->n_errors; i++) {
        if (strncmp(st->errors[i], own, strlen(own)) == 0 && strstr(st->errors[i], what) != NULL) {
            return true;
        }
    }
    return false;
}

static enum ctl_fitness fitness_of(const Etcdserverpb__StatusResponse *st)
{
    if (st->leader == 0 || ctl_has_alarm(st, st->header->member_id, "CORRUPT")) {
        return CTL_UNTRUSTED;
    }
    if (st->islearner) {
        return CTL_BEHIND;
    }
    return st->leader == st->header->member_id ? CTL_LEADER : CTL_FOLLOWER;
}

static void on_message(void *arg, struct slice msg)
{
    struct ctl_picked *row = arg;
    Etcdserverpb__StatusResponse st;
    int err = wire_pb_unpack(&etcdserverpb__status_response__descriptor, msg,
                             &row->all->c->cli->arena, &st.base);
    if (err == 0 && st.header != NULL) {
        row->has_status = true;
        row->fitness = fitness_of(&st);
        row->applied = st.raftappliedindex;
        row->is_corrupt = ctl_has_alarm(&st, st.header->member_id, "CORRUPT");
    }
}

static void on_done(void *arg, const struct client_status *status)
{
    struct ctl_picked *row = arg;
    struct ctl_pick *p = row->all;
    if (status->code != GRPC_OK) {
        row->fitness = CTL_SILENT;
        ctl_trouble_status(p->c, row->client, "/etcdserverpb.Maintenance/Status", status,
                           &row->error);
    }
    if (--p->asked == 0) {
        p->c->runner.stop(p->c->runner.arg);
    }
}

/* ---- all of them
 * ------------------------------------------------------------------------------------- */

/* A login or an address that fails is this endpoint's matter; anything else the command's. */
static int row_ask(struct ctl_pick *p, struct ctl_picked *row)
{
    struct ctl *c = p->c;
    struct slice endpoint = slice_cstr(row->endpoint);
    int rc = ctl_connect_to(c, &endpoint, 1, &row->client);
    if (rc != 0) {
        row->client = NULL;
        buf_append_slice(&row->error, buf_slice(&c->fail.text));
        return rc == CTL_RC_BAD_CONNECTION ? 0 : rc;
    }
    struct client_call_options opts = {.method = "/etcdserverpb.Maintenance/Status",
                                       .is_read = true,
                                       .no_wait = true,
                                       .timeout_ms = ctl_timeout_ms(c),
                                       .on_message = on_message,
                                       .on_done = on_done,
                                       .arg = row};
    if (client_call_start(row->client, &opts) == NULL) {
        return ctl_fail(&c->fail, CTL_RC_ERROR, "%s", err_text(ERR_NOMEM));
    }
    p->asked++;
    return 0;
}

/* Who has applied much less than another would save an old state. */
static void find_laggards(struct ctl_pick *p)
{
    uint64_t newest = 0;
    for (size_t i = 0; i < p->row_count; i++) {
        newest = p->rows[i].applied > newest ? p->rows[i].applied : newest;
    }
    for (size_t i = 0; i < p->row_count; i++) {
        struct ctl_picked *row = &p->rows[i];
        if (row->fitness < CTL_BEHIND && row->applied + LIMIT_APPLY_GAP < newest) {
            row->fitness = CTL_BEHIND;
        }
    }
}

/* Members without a leader do not catch up, so the one that applied the most has the newest data. */
static bool is_better(const struct ctl_picked *a, const struct ctl_picked *b)
{
    if (a->fitness != b->fitness) {
        return a->fitness < b->fitness;
    }
    if (a->is_corrupt != b->is_corrupt) {
        return b->is_corrupt;
    }
    return a->fitness == CTL_UNTRUSTED && a->applied > b->applied;
}

/* Equal ones stay in the order in which they were given. */
static void sort(struct ctl_pick *p)
{
    for (size_t i = 1; i < p->row_count; i++) {
        struct ctl_picked row = p->rows[i];
        size_t at = i;
        for (; at > 0 && is_better(&row, &p->rows[at - 1]); at--) {
            p->rows[at] = p->rows[at - 1];
        }
        p->rows[at] = row;
    }
}

static int fail_silent(struct ctl_pick *p)
{
    struct buf *text = &p->c->fail.text;
    (void)ctl_fail(&p->c->fail, CTL_RC_ERROR, "none of these endpoints answers: [");
    for (size_t i = 0; i < p->row_count; i++) {
        buf_printf(text, "%s%s", i > 0 ? " " : "", p->rows[i].endpoint);
    }
    buf_append_byte(text, ']');
    return CTL_RC_ERROR;
}

static void tell_silent(struct ctl_pick *p)
{
    for (size_t i = 0; i < p->row_count; i++) {
        struct ctl_picked *row = &p->rows[i];
        if (row->fitness == CTL_SILENT) {
            log_warn("endpoint does not answer", LOG_STR("endpoint", row->endpoint),
                     LOG_STR("error", buf_cstr(&row->error)));
        } else {
            p->count++;
        }
    }
}

int ctl_pick_init(struct ctl_pick *p, struct ctl *c)
{
    *p = (struct ctl_pick){.c = c};
    p->rows = arena_zalloc(&c->cli->arena, (c->endpoint_count + 1) * sizeof(*p->rows));
    int rc = 0;
    for (size_t i = 0; i < c->endpoint_count && rc == 0; i++) {
        struct slice endpoint = gotext_trim(c->endpoints[i]);
        if (endpoint.len > 0) {
            struct ctl_picked *row = &p->rows[p->row_count++];
            *row = (struct ctl_picked){
                .endpoint = ctl_cstr(c, endpoint), .all = p, .fitness = CTL_SILENT};
            rc = row_ask(p, row);
        }
    }
    while (rc == 0 && p->asked > 0) {
        c->runner.run(c->runner.arg);
    }
    if (rc != 0) {
        return rc;
    }
    find_laggards(p);
    tell_silent(p);
    sort(p);
    return p->count > 0 ? 0 : fail_silent(p);
}

void ctl_pick_deinit(struct ctl_pick *p)
{
    for (size_t i = 0; i < p->row_count; i++) {
        if (p->rows[i].client != NULL) {
            client_destroy(p->rows[i].client);
        }
        buf_deinit(&p->rows[i].error);
    }
}

const char *ctl_fitness_text(enum ctl_fitness f)
{
    static const char *const texts[] = {"follower", "leader", "learner or far behind",
                                        "without a leader or corrupt", "silent"};
    return texts[f];
}
