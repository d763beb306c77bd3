/* SPDX-License-Identifier: Apache-2.0
 *
 * Shared fixture of the single-member core tests: one member on one simulated disk per test.
 *
 * Failures are reported through cmocka. Single-threaded. `disk` and `m` are valid from setup to
 * teardown.
 */
#ifndef SINGLE_MEMBER_FIXTURE_H
#define SINGLE_MEMBER_FIXTURE_H

#include "member_fixture.h"

extern struct sim_disk *disk;
extern struct member_fixture m;

/* cmocka setup: creates the disk and the member fixture, but does not start the member. */
int setup(void **state);
/* cmocka teardown: frees the member and the disk. */
int teardown(void **state);
/* Starts the member and waits until it is ready. Fails the test with the startup error
 * otherwise. */
void start(void);
/* Checks the value of `key` at `rev` (0: current). A NULL `want` expects no such key. */
void expect_get(const char *key, int64_t rev, const char *want);
/* Runs mf_verify and fails the test with its reason. */
void verify_member(void);

/* ---- asynchronous requests ---- */

struct async_request {
    union {
        struct core_request req;
        union core_any_request as;
    };
    struct mvcc_plan plan;
    struct buf response;
    int replies;
};

/* Initializes a request of `kind` that counts its replies and uses the buffers in `w`. */
void async_request_init(struct async_request *w, enum core_kind kind);
/* Submits a put on behalf of `client` (0: no client) without waiting. */
void submit_put_of(struct async_request *w, uint64_t client, const char *key, struct slice value,
                   bool prev_kv);
/* Like submit_put_of, without a client. */
void submit_put(struct async_request *w, const char *key, struct slice value, bool prev_kv);
/* Waits for the reply, asserts that there is exactly one, and returns its error. */
int wait_for(struct async_request *w);
/* Waits for the reply, asserts that its error is `err`, and frees the response. */
void expect_reply(struct async_request *w, int err);

#endif
