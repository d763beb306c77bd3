/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/endpoint_select.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/limits.h"
#include "base/log.h"
#include "cli/print_text.h"

/* ---- one endpoint ---- */

bool ctl_has_alarm(const Etcdserverpb__StatusResponse *st, uint64_t member, const char *alarm)
{
    char member_prefix[40], alarm_text[40];
    (void)snprintf(member_prefix, sizeof(member_prefix), "memberID:%" PRIu64 " ", member);
    (void)snprintf(alarm_text, sizeof(alarm_text), "alarm:%s", alarm);
    for (size_t i = 0; i < st->n_errors; i++) {
        if (strncmp(st->errors[i], member_prefix, strlen(member_prefix)) == 0 &&
            strstr(st->errors[i], alarm_text) != NULL) {
            return true;
        }
    }
    return false;
}

static enum ctl_endpoint_rank rank_of(const Etcdserverpb__StatusResponse *st)
{
    if (st->leader == 0 || ctl_has_alarm(st, st->header->member_id, "CORRUPT")) {
        return CTL_RANK_UNTRUSTED;
    }
    if (st->islearner) {
        return CTL_RANK_LAGGING;
    }
    return st->leader == st->header->member_id ? CTL_RANK_LEADER : CTL_RANK_FOLLOWER;
}

static void on_message(void *arg, struct slice msg)
{
    struct ctl_candidate *row = arg;
    Etcdserverpb__StatusResponse st;
    int err = wire_pb_unpack(&etcdserverpb__status_response__descriptor, msg,
                             &row->selector->c->cli->arena, &st.base);
    if (err == 0 && st.header != NULL) {
        row->has_status = true;
        row->rank = rank_of(&st);
        row->cluster_id = st.header->cluster_id;
        row->applied = st.raftappliedindex;
        row->is_corrupt = ctl_has_alarm(&st, st.header->member_id, "CORRUPT");
    }
}

static void on_done(void *arg, const struct client_status *status)
{
    struct ctl_candidate *row = arg;
    struct ctl_endpoint_selector *p = row->selector;
    if (status->code != GRPC_OK) {
        row->rank = CTL_RANK_UNREACHABLE;
        ctl_explain_status(p->c, row->client, "/etcdserverpb.Maintenance/Status", status,
                           &row->error);
    }
    if (--p->in_flight == 0) {
        p->c->runner.stop(p->c->runner.arg);
    }
}

/* ---- all endpoints ---- */

/* A failed login or a bad address fails only this endpoint. Any other error fails the command. */
static int request_status(struct ctl_endpoint_selector *p, struct ctl_candidate *row)
{
    struct ctl *c = p->c;
    struct slice endpoint = slice_cstr(row->endpoint);
    int rc = ctl_connect_to(c, &endpoint, 1, &row->client);
    if (rc != 0) {
        row->client = NULL;
        buf_append_slice(&row->error, buf_slice(&c->fail.text));
        return rc == CLI_RC_BAD_CONNECTION ? 0 : rc;
    }
    struct client_call_options opts = {.method = "/etcdserverpb.Maintenance/Status",
                                       .is_read = true,
                                       .no_wait = true,
                                       .timeout_ms = ctl_timeout_ms(c),
                                       .on_message = on_message,
                                       .on_done = on_done,
                                       .arg = row};
    if (client_call_start(row->client, &opts) == NULL) {
        return cli_fail(&c->fail, CLI_RC_ERROR, "%s", err_text(ERR_NOMEM));
    }
    p->in_flight++;
    return 0;
}

/* A member that is far behind would save stale data. */
static void mark_laggards(struct ctl_endpoint_selector *p)
{
    uint64_t newest = 0;
    for (size_t i = 0; i < p->row_count; i++) {
        newest = p->rows[i].applied > newest ? p->rows[i].applied : newest;
    }
    for (size_t i = 0; i < p->row_count; i++) {
        struct ctl_candidate *row = &p->rows[i];
        if (row->rank < CTL_RANK_LAGGING && row->applied + LIMIT_APPLY_GAP < newest) {
            row->rank = CTL_RANK_LAGGING;
        }
    }
}

/* Untrusted members may not catch up, so the one that applied the most has the newest data. */
static bool is_better(const struct ctl_candidate *a, const struct ctl_candidate *b)
{
    if (a->rank != b->rank) {
        return a->rank < b->rank;
    }
    if (a->is_corrupt != b->is_corrupt) {
        return b->is_corrupt;
    }
    return a->rank == CTL_RANK_UNTRUSTED && a->applied > b->applied;
}

/* A stable sort: equal endpoints keep their order from the command line. */
static void sort_from(struct ctl_endpoint_selector *p, size_t first)
{
    for (size_t i = first + 1; i < p->row_count; i++) {
        struct ctl_candidate row = p->rows[i];
        size_t at = i;
        for (; at > first && is_better(&row, &p->rows[at - 1]); at--) {
            p->rows[at] = p->rows[at - 1];
        }
        p->rows[at] = row;
    }
}

static int fail_all_unreachable(struct ctl_endpoint_selector *p)
{
    struct buf *text = &p->c->fail.text;
    (void)cli_fail(&p->c->fail, CLI_RC_ERROR, "no endpoint is reachable: [");
    for (size_t i = 0; i < p->row_count; i++) {
        buf_printf(text, "%s%s", i > 0 ? " " : "", p->rows[i].endpoint);
    }
    buf_append_byte(text, ']');
    return CLI_RC_ERROR;
}

static void log_unreachable(struct ctl_endpoint_selector *p)
{
    for (size_t i = 0; i < p->row_count; i++) {
        struct ctl_candidate *row = &p->rows[i];
        if (row->rank == CTL_RANK_UNREACHABLE) {
            log_warn("endpoint is unreachable", LOG_STR("endpoint", row->endpoint),
                     LOG_STR("error", buf_cstr(&row->error)));
        } else {
            p->count++;
        }
    }
}

int ctl_endpoint_select(struct ctl_endpoint_selector *p, struct ctl *c)
{
    *p = (struct ctl_endpoint_selector){.c = c};
    p->rows = arena_zalloc(&c->cli->arena, (c->endpoint_count + 1) * sizeof(*p->rows));
    int rc = 0;
    for (size_t i = 0; i < c->endpoint_count && rc == 0; i++) {
        struct slice endpoint = gocompat_trim(c->endpoints[i]);
        if (endpoint.len > 0) {
            struct ctl_candidate *row = &p->rows[p->row_count++];
            *row = (struct ctl_candidate){
                .endpoint = ctl_cstr(c, endpoint), .selector = p, .rank = CTL_RANK_UNREACHABLE};
            rc = request_status(p, row);
        }
    }
    while (rc == 0 && p->in_flight > 0) {
        c->runner.run(c->runner.arg);
    }
    if (rc != 0) {
        return rc;
    }
    mark_laggards(p);
    log_unreachable(p);
    sort_from(p, 0);
    return p->count > 0 ? 0 : fail_all_unreachable(p);
}

void ctl_endpoint_distrust(struct ctl_endpoint_selector *p, size_t index)
{
    ensure(index < p->count);
    p->rows[index].rank = CTL_RANK_UNTRUSTED;
    sort_from(p, index);
}

void ctl_endpoint_selector_deinit(struct ctl_endpoint_selector *p)
{
    for (size_t i = 0; i < p->row_count; i++) {
        if (p->rows[i].client != NULL) {
            client_destroy(p->rows[i].client);
        }
        buf_deinit(&p->rows[i].error);
    }
}

const char *ctl_endpoint_rank_text(enum ctl_endpoint_rank rank)
{
    static const char *const texts[] = {"follower", "leader", "learner or lagging",
                                        "possibly stale or corrupt", "unreachable"};
    return texts[rank];
}
