/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of leases in a simulated cluster: expiry, renewal, leader changes, checkpoints and
 * restarts. All times are simulated.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "apply/apply.h"
#include "cluster_fixture.h"
#include "core/components.h"
#include "lease/lessor.h"
#include "wire/kv.h"

enum { ID = 77, REVOKE_MS = 1500 /* one expiry scan plus one commit */ };

static struct cluster_fixture f;

static int teardown(void **state)
{
    (void)state;
    cf_deinit(&f);
    return 0;
}

static void start(unsigned count)
{
    cf_init(&f, count, 11);
    cf_start_all(&f);
}

static struct core *core_of(unsigned i)
{
    return driver_core(f.members[i].driver);
}

static int grant(unsigned i, int64_t id, int64_t ttl_s)
{
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, (uint64_t)ttl_s);
    wire_append_u64(&body, 2, (uint64_t)id);
    int err = cf_propose(&f, i, WIRE_INTERNAL_LEASE_GRANT, buf_slice(&body));
    buf_deinit(&body);
    return err;
}

static int revoke(unsigned i, int64_t id)
{
    struct buf body = BUF_INIT;
    wire_append_u64(&body, 1, (uint64_t)id);
    int err = cf_propose(&f, i, WIRE_INTERNAL_LEASE_REVOKE, buf_slice(&body));
    buf_deinit(&body);
    return err;
}

static int put(unsigned i, const char *key, int64_t lease)
{
    struct buf body = BUF_INIT;
    struct wire_put_req req = {.key = slice_cstr(key), .value = SLICE_LIT("v"), .lease = lease};
    wire_put_req_encode(&body, &req);
    int err = cf_propose(&f, i, WIRE_INTERNAL_PUT, buf_slice(&body));
    buf_deinit(&body);
    return err;
}

static int renew(unsigned i, int64_t id, int64_t *ttl_s)
{
    struct cf_request q;
    cf_request_init(&q, CORE_LEASE_RENEW);
    q.as.renewal.lease_id = id;
    int err = cf_call(&f, i, &q);
    *ttl_s = q.as.renewal.ttl_s;
    return err;
}

static bool has_key(unsigned i, const char *key)
{
    struct buf out = BUF_INIT;
    int err = cf_get(&f, i, key, false, &out);
    buf_deinit(&out);
    return err == 0;
}

static bool is_leader(unsigned i)
{
    return cf_status(&f, i).leader == f.members[i].id;
}

static uint64_t now_ms(unsigned i)
{
    return env_mono_ms(&f.members[i].env);
}

static int64_t remaining_s(unsigned i, int64_t id)
{
    struct lease_info info;
    assert_int_equal(lessor_info(core_lessor(core_of(i)), id, now_ms(i), &info), 0);
    return info.expires_in_s;
}

static void check_expiry(unsigned i)
{
    assert_int_equal(grant(i, ID, 5), 0);
    assert_int_equal(grant(i, ID, 5), ERR_RPC_LEASE_EXISTS);
    assert_int_equal(put(i, "b", ID), 0);
    assert_int_equal(put(i, "a", ID), 0);
    assert_int_equal(put(i, "c", 0), 0);
    assert_int_equal(put(i, "d", ID + 1), ERR_RPC_LEASE_NOT_FOUND);
    int64_t rev = core_rev(core_of(i));
    cf_run(&f, 4500);
    assert_true(has_key(i, "a"));
    cf_run(&f, 500 + REVOKE_MS);
    assert_false(has_key(i, "a"));
    assert_false(has_key(i, "b"));
    assert_true(has_key(i, "c"));
    assert_int_equal(core_rev(core_of(i)), rev + 1); /* both in one revision */
    assert_false(lessor_has(core_lessor(core_of(i)), ID));
    assert_int_equal(revoke(i, ID), ERR_RPC_LEASE_NOT_FOUND);
    cf_check_equal(&f);
}

static void lease_expires_on_a_single_member(void **state)
{
    (void)state;
    start(1);
    check_expiry(0);
    assert_int_equal(cf_status(&f, 0).leases_expired, 1);
}

static void only_the_leader_expires_leases(void **state)
{
    (void)state;
    start(3);
    unsigned leader = cf_wait_leader(&f);
    check_expiry((leader + 1) % 3);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(cf_status(&f, i).leases_expired, i == leader);
    }
}

static void a_pause_does_not_count_against_a_lease(void **state)
{
    (void)state;
    start(1);
    assert_int_equal(grant(0, ID, 5), 0);
    assert_int_equal(put(0, "a", ID), 0);
    cf_run(&f, 2000);
    sim_host_pause(f.members[0].host, true);
    cf_run(&f, 60000);
    sim_host_pause(f.members[0].host, false);
    cf_run(&f, 2500);
    assert_true(has_key(0, "a"));
    cf_run(&f, 1500);
    assert_false(has_key(0, "a"));
}

static void repeated_pauses_do_not_keep_a_lease_alive(void **state)
{
    (void)state;
    start(1);
    assert_int_equal(grant(0, ID, 3), 0);
    assert_int_equal(put(0, "a", ID), 0);
    for (int i = 0; i < 15; i++) {
        sim_host_pause(f.members[0].host, true);
        cf_run(&f, 400);
        sim_host_pause(f.members[0].host, false);
        cf_run(&f, 40);
    }
    assert_false(has_key(0, "a"));
}

static void only_a_revoked_lease_waits_for_the_leaders_disk(void **state)
{
    (void)state;
    start(3);
    unsigned leader = cf_wait_leader(&f);
    struct cf_request q;
    int64_t ttl = 0;
    assert_int_equal(grant(leader, ID, 60), 0);
    assert_int_equal(grant(leader, ID + 1, 60), 0);
    sim_worker_hold(sim_host_env(f.members[leader].host), ENV_THREAD_WAL, true);
    assert_int_equal(revoke((leader + 1) % 3, ID + 1), 0);
    cf_request_init(&q, CORE_LEASE_RENEW);
    q.as.renewal.lease_id = ID;
    q.as.renewal.is_from_peer = true;
    assert_int_equal(cf_call(&f, leader, &q), 0);
    assert_int_equal(renew(leader, ID + 1, &ttl), ERR_RPC_TIMEOUT_WAIT_APPLIED);
    sim_worker_hold(sim_host_env(f.members[leader].host), ENV_THREAD_WAL, false);
}

static void renewed_lease_does_not_expire(void **state)
{
    (void)state;
    start(3);
    unsigned leader = cf_wait_leader(&f);
    int64_t ttl = 0;
    assert_int_equal(grant(leader, ID, 5), 0);
    assert_int_equal(put(leader, "a", ID), 0);
    for (unsigned k = 0; k < 5; k++) {
        cf_run(&f, 4000);
        assert_int_equal(renew(leader, ID, &ttl), 0);
        assert_int_equal(ttl, 5);
    }
    assert_true(has_key(leader, "a"));
    assert_int_equal(renew((leader + 1) % 3, ID, &ttl), ERR_RPC_NOT_LEADER);
    assert_int_equal(renew(leader, ID + 1, &ttl), ERR_RPC_LEASE_NOT_FOUND);
    assert_int_equal(cf_status(&f, leader).leases_renewed, 5);
    cf_check_equal(&f);
}

/* A follower that receives a renewal on its peer port catches up and then rejects it. */
static void follower_rejects_a_forwarded_renewal(void **state)
{
    (void)state;
    start(3);
    unsigned leader = cf_wait_leader(&f);
    struct cf_request q;
    assert_int_equal(grant(leader, ID, 60), 0);
    cf_request_init(&q, CORE_LEASE_RENEW);
    q.as.renewal.lease_id = ID;
    q.as.renewal.is_from_peer = true;
    assert_int_equal(cf_call(&f, (leader + 1) % 3, &q), ERR_RPC_NOT_PRIMARY_LESSOR);
    cf_request_init(&q, CORE_LEASE_RENEW);
    q.as.renewal.lease_id = ID;
    q.as.renewal.is_from_peer = true;
    assert_int_equal(cf_call(&f, leader, &q), 0);
    assert_int_equal(q.as.renewal.ttl_s, 60);
}

/* The lease has expired, but the scan has not run yet. The renewal fails once the lease is
 * revoked. */
static void a_renewal_waits_for_the_revocation(void **state)
{
    (void)state;
    start(1);
    struct lessor *l = core_lessor(core_of(0));
    struct cf_request q;
    assert_int_equal(grant(0, ID, 3), 0);
    uint64_t end_ms = lessor_next_expiry_ms(l);
    while (now_ms(0) < end_ms) {
        cf_run(&f, 1);
    }
    assert_true(lessor_has(l, ID));
    cf_request_init(&q, CORE_LEASE_RENEW);
    q.as.renewal.lease_id = ID;
    cf_submit(&f, 0, &q);
    assert_false(q.is_done);
    cf_run(&f, REVOKE_MS);
    assert_true(q.is_done);
    assert_int_equal(q.req.err, ERR_RPC_LEASE_NOT_FOUND);
    assert_false(lessor_has(l, ID));
}

/* The new leader restarts the TTL, and the old leader's expiry has no effect. */
static void new_leader_extends_leases(void **state)
{
    (void)state;
    start(3);
    unsigned old = cf_wait_leader(&f);
    assert_int_equal(grant(old, ID, 20), 0);
    assert_int_equal(put(old, "a", ID), 0);
    cf_run(&f, 15000);
    assert_in_range(remaining_s(old, ID), 4, 5);
    cf_isolate(&f, old, true);
    cf_run(&f, 8000); /* past the original expiry */
    unsigned leader = cf_wait_leader(&f);
    assert_int_not_equal(leader, old);
    assert_true(has_key(leader, "a"));
    assert_in_range(remaining_s(leader, ID), 12, 21);
    cf_isolate(&f, old, false);
    cf_run(&f, 3000);
    assert_true(has_key(old, "a"));
    cf_run(&f, 20000);
    assert_false(has_key(old, "a"));
    cf_check_equal(&f);
}

/* The leader appears dead, so a fast election replaces it, but it renews leases until it steps
 * down. The partition starts at every phase of its quorum check interval. */
static void renewal_by_the_old_leader_is_honored(void **state)
{
    (void)state;
    enum { TTL_S = 5, PHASES = 10, PHASE_MS = 100, STEP_MS = 20 };
    for (unsigned phase = 0; phase < PHASES; phase++) {
        start(3);
        unsigned old = cf_wait_leader(&f), other = (old + 1) % 3;
        uint64_t renewed_ms = 0;
        int64_t ttl = 0;
        assert_int_equal(grant(old, ID, TTL_S), 0);
        cf_run(&f, 2000 + phase * PHASE_MS);
        cf_isolate(&f, old, true);
        for (unsigned i = 1; i < 3; i++) {
            driver_peer_down(f.members[(old + i) % 3].driver, f.members[old].id);
        }
        while (is_leader(old) && renew(old, ID, &ttl) == 0) {
            renewed_ms = now_ms(other);
            cf_run(&f, STEP_MS);
        }
        unsigned leader = cf_wait_leader(&f);
        assert_int_not_equal(leader, old);
        uint64_t skew_ms = now_ms(leader) - now_ms(other);
        assert_true(lessor_next_expiry_ms(core_lessor(core_of(leader))) >=
                    renewed_ms + skew_ms + TTL_S * 1000);
        if (phase + 1 < PHASES) {
            cf_deinit(&f);
        }
    }
}

static void restarts_keep_leases(void **state)
{
    (void)state;
    start(3);
    unsigned leader = cf_wait_leader(&f);
    assert_int_equal(grant(leader, ID, 10), 0);
    assert_int_equal(put(leader, "a", ID), 0);
    for (unsigned i = 0; i < 3; i++) {
        cf_stop(&f, i);
    }
    cf_start_all(&f);
    leader = cf_wait_leader(&f);
    assert_int_equal(lessor_key_count(core_lessor(core_of(leader)), ID), 1);
    cf_run(&f, 5000);
    assert_true(has_key(leader, "a"));
    cf_run(&f, 8000);
    assert_false(has_key(leader, "a"));
    cf_check_equal(&f);
}

/* More leases expire than one scan revokes. All are revoked at the limited rate. */
static void many_leases_expire(void **state)
{
    (void)state;
    start(1);
    for (int64_t id = 1; id <= 1200; id++) {
        assert_int_equal(grant(0, id, 30), 0);
    }
    cf_run(&f, 40000);
    assert_int_equal(lessor_count(core_lessor(core_of(0))), 0);
    assert_int_equal(cf_status(&f, 0).leases_expired, 1200);
    cf_check_equal(&f);
}

static bool some_have_expired(struct cluster_fixture *cf)
{
    return cf_status(cf, 0).leases_expired > 0;
}

/* A restart resets all TTLs, so the leases expire together. The second scan must not wait 500
 * ms. */
static void simultaneous_expiries_are_not_delayed(void **state)
{
    (void)state;
    start(1);
    for (int64_t id = 1; id <= 990; id++) {
        assert_int_equal(grant(0, id, 30), 0);
    }
    cf_stop(&f, 0);
    assert_int_equal(cf_start(&f, 0), 0);
    assert_true(cf_wait_ready(&f));
    assert_int_equal(lessor_count(core_lessor(core_of(0))), 990);
    assert_true(cf_run_until(&f, some_have_expired, 40000));
    cf_run(&f, 300);
    assert_int_equal(lessor_count(core_lessor(core_of(0))), 0);
    cf_check_equal(&f);
}

static int64_t checkpoint_of(unsigned i)
{
    struct lease_info info;
    assert_int_equal(lessor_info(core_lessor(core_of(i)), ID, now_ms(i), &info), 0);
    return info.remaining_ttl_s;
}

static void checkpoints_survive_a_leader_change(void **state)
{
    (void)state;
    cf_init(&f, 3, 11);
    for (unsigned i = 0; i < 3; i++) {
        f.members[i].config.lease_checkpoints = true;
    }
    cf_start_all(&f);
    unsigned leader = cf_wait_leader(&f);
    int64_t ttl = 0;
    assert_int_equal(grant(leader, ID, 1000), 0);
    cf_run(&f, 301000);
    for (unsigned i = 0; i < 3; i++) {
        assert_in_range(checkpoint_of(i), 699, 700);
    }
    unsigned next = (leader + 1) % 3;
    cf_stop(&f, next);
    assert_int_equal(cf_start(&f, next), 0);
    assert_true(cf_wait_ready(&f));
    assert_in_range(checkpoint_of(next), 699, 700); /* the checkpoint was persisted */
    assert_int_equal(cf_transfer(&f, leader, f.members[next].id), 0);
    cf_run(&f, 2000);
    assert_in_range(remaining_s(next, ID), 690, 701);
    assert_int_equal(renew(next, ID, &ttl), 0);
    assert_int_equal(ttl, 1000);
    cf_settle(&f);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(checkpoint_of(i), 0);
    }
    assert_in_range(remaining_s(next, ID), 999, 1000);
    cf_check_equal(&f);
}

/* Both followers have persisted the grant and the client has its response, but the leader's WAL
 * lags. Requests to the leader must still see the lease. */
static void leader_with_a_slow_wal_waits_before_lease_requests(void **state)
{
    (void)state;
    start(3);
    unsigned leader = cf_leader(&f);
    unsigned follower = (leader + 1) % 3;
    struct env *env = sim_host_env(f.members[leader].host);
    sim_worker_hold(env, ENV_THREAD_WAL, true);
    assert_int_equal(grant(follower, ID, 50), 0);
    struct cf_request renewal, catch_up;
    cf_request_init(&renewal, CORE_LEASE_RENEW);
    renewal.as.renewal.lease_id = ID;
    cf_request_init(&catch_up, CORE_CATCH_UP);
    cf_submit(&f, leader, &renewal);
    cf_submit(&f, leader, &catch_up);
    cf_run(&f, 100);
    assert_false(renewal.is_done);
    assert_false(catch_up.is_done);
    sim_worker_hold(env, ENV_THREAD_WAL, false);
    cf_run(&f, 100);
    assert_true(renewal.is_done && catch_up.is_done);
    assert_int_equal(renewal.req.err, 0);
    assert_int_equal(renewal.as.renewal.ttl_s, 50);
    assert_int_equal(catch_up.req.err, 0);
}

/* A leader that was paused may have been deposed, and a renewal that it grants would be lost.
 * `resumed_ms` selects whether it has ticked since the pause. */
static void check_renewal_after_pause(uint64_t resumed_ms)
{
    start(3);
    unsigned leader = cf_leader(&f);
    int64_t ttl_s;
    assert_int_equal(grant(leader, ID, 60), 0);
    assert_int_equal(renew(leader, ID, &ttl_s), 0);
    cf_isolate(&f, leader, true);
    sim_host_pause(f.members[leader].host, true);
    cf_run(&f, 6000);
    sim_host_pause(f.members[leader].host, false);
    cf_run(&f, resumed_ms);
    assert_int_not_equal(renew(leader, ID, &ttl_s), 0);
}

static void paused_leader_renews_no_lease_before_its_first_tick(void **state)
{
    (void)state;
    check_renewal_after_pause(0);
}

static void paused_leader_renews_no_lease_after_its_first_tick(void **state)
{
    (void)state;
    check_renewal_after_pause(50);
}

#define TEST(fn) cmocka_unit_test_teardown(fn, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(lease_expires_on_a_single_member),
        TEST(only_the_leader_expires_leases),
        TEST(a_pause_does_not_count_against_a_lease),
        TEST(repeated_pauses_do_not_keep_a_lease_alive),
        TEST(only_a_revoked_lease_waits_for_the_leaders_disk),
        TEST(renewed_lease_does_not_expire),
        TEST(follower_rejects_a_forwarded_renewal),
        TEST(a_renewal_waits_for_the_revocation),
        TEST(new_leader_extends_leases),
        TEST(renewal_by_the_old_leader_is_honored),
        TEST(paused_leader_renews_no_lease_before_its_first_tick),
        TEST(paused_leader_renews_no_lease_after_its_first_tick),
        TEST(restarts_keep_leases),
        TEST(many_leases_expire),
        TEST(simultaneous_expiries_are_not_delayed),
        TEST(checkpoints_survive_a_leader_change),
        TEST(leader_with_a_slow_wal_waits_before_lease_requests),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
