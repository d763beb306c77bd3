/* SPDX-License-Identifier: Apache-2.0
 *
 * Shared fixture of the single-member core tests. See single_member_fixture.h.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "apply/apply.h"
#include "single_member_fixture.h"

enum { WAIT_MS = 60000 };

struct sim_disk *disk;
struct member_fixture m;

int setup(void **state)
{
    (void)state;
    disk = sim_disk_create();
    member_fixture_init(&m, sim_disk_env(disk));
    return 0;
}

int teardown(void **state)
{
    (void)state;
    member_fixture_deinit(&m);
    sim_disk_destroy(disk);
    return 0;
}

void start(void)
{
    int err = mf_start(&m);
    if (err != 0) {
        fail_msg("start: %s", m.text);
    }
}

void expect_get(const char *key, int64_t rev, const char *want)
{
    struct buf out = BUF_INIT;
    int err = mf_get(&m, key, rev, &out);
    if (want == NULL) {
        assert_int_equal(err, ERR_NOT_FOUND);
    } else {
        assert_int_equal(err, 0);
        assert_true(slice_equal_cstr(buf_slice(&out), want));
    }
    buf_deinit(&out);
}

void verify_member(void)
{
    struct buf error = BUF_INIT;
    if (mf_verify(&m, &error) != 0) {
        fail_msg("%s", buf_cstr(&error));
    }
    buf_deinit(&error);
}

/* ---- asynchronous requests ---- */

static void on_reply(struct core_request *r)
{
    container_of(r, struct async_request, req)->replies++;
}

void async_request_init(struct async_request *w, enum core_kind kind)
{
    *w = (struct async_request){.replies = 0};
    core_request_init(&w->req, kind);
    w->req.on_reply = on_reply;
    if (kind == CORE_RANGE) {
        w->as.read.plan = &w->plan;
    } else if (kind == CORE_TXN_READ) {
        w->as.read.response = &w->response;
    } else if (kind == CORE_PROPOSE) {
        w->as.proposal.response = &w->response;
    }
}

void submit_put_of(struct async_request *w, uint64_t client, const char *key, struct slice value,
                   bool prev_kv)
{
    struct buf body = BUF_INIT;
    struct wire_put_req put = {.key = slice_cstr(key), .value = value, .prev_kv = prev_kv};
    wire_put_req_encode(&body, &put);
    async_request_init(w, CORE_PROPOSE);
    w->req.client = client;
    w->as.proposal.which = WIRE_INTERNAL_PUT;
    w->as.proposal.body = buf_slice(&body);
    w->as.proposal.quota_cost = apply_put_cost(&put);
    driver_submit(m.driver, &w->req);
    buf_deinit(&body); /* the core has its own copy */
}

void submit_put(struct async_request *w, const char *key, struct slice value, bool prev_kv)
{
    submit_put_of(w, 0, key, value, prev_kv);
}

static bool is_replied(void *arg)
{
    return ((struct async_request *)arg)->replies > 0;
}

int wait_for(struct async_request *w)
{
    assert_true(sim_run_until(sim_of(m.sim), is_replied, w, WAIT_MS));
    assert_int_equal(w->replies, 1);
    return w->req.err;
}

void expect_reply(struct async_request *w, int err)
{
    assert_int_equal(wait_for(w), err);
    buf_deinit(&w->response);
}
