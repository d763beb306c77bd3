/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of client quotas: a greedy client hits its limit, and a client under its fair share is
 * still admitted.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/limits.h"
#include "base/log.h"
#include "http/client_quota.h"

static bool is_same_client(const struct client_quota *a, const struct client_quota *b)
{
    return client_quota_client_id(a) == client_quota_client_id(b);
}

static enum client_quota_status acquire(struct client_quota *c, uint64_t n)
{
    return client_quota_acquire(c, CLIENT_QUOTA_STREAMS, n);
}

/* Acquires streams one at a time until it is rejected. Returns the number granted. */
static uint64_t acquire_all(struct client_quota *c)
{
    uint64_t got = 0;
    while (acquire(c, 1) == CLIENT_QUOTA_OK) {
        got++;
    }
    client_quota_release(c, CLIENT_QUOTA_STREAMS, 1);
    return got;
}

enum { GREEDY = 300 };

struct clients {
    struct client_quota_table *shares;
    struct client_quota conns[GREEDY];
    int count;
    int evicted;
};

/* Evicts the largest consumers among those over their fair share, as net/eviction.c does. */
static void evict_over_share(struct clients *c)
{
    while (client_quota_table_poll_overcommit(c->shares, CLIENT_QUOTA_STREAMS)) {
        struct client_quota *largest = NULL;
        for (int i = 0; i < c->count; i++) {
            struct client_quota *s = &c->conns[i];
            if (client_quota_check(s, CLIENT_QUOTA_STREAMS) != CLIENT_QUOTA_OK &&
                (largest == NULL ||
                 s->used[CLIENT_QUOTA_STREAMS] > largest->used[CLIENT_QUOTA_STREAMS])) {
                largest = s;
            }
        }
        if (largest != NULL) {
            client_quota_leave(largest);
            c->evicted++;
        }
    }
}

/* Adds a connection that acquires all the streams it can. Returns the number granted. */
static uint64_t greedy_join(struct clients *c, const char *peer)
{
    struct client_quota *s = &c->conns[c->count++];
    assert_int_equal(client_quota_join(s, c->shares, peer), CLIENT_QUOTA_OK);
    uint64_t got = acquire_all(s);
    evict_over_share(c);
    return got;
}

static void leave_all(struct clients *c)
{
    for (int i = 0; i < c->count; i++) {
        client_quota_leave(&c->conns[i]);
    }
}

/* Each new connection gets a fair share, however much the earlier ones hold. */
static void greedy_connections_do_not_starve_others(void **state)
{
    (void)state;
    static struct clients c;
    c = (struct clients){.shares = client_quota_table_create(&(struct client_quota_options){0})};
    for (uint64_t i = 0; i < GREEDY; i++) {
        uint64_t got = greedy_join(&c, "10.0.0.1:1000");
        assert_true(got >= LIMIT_STREAMS_ADDRESS / (i + 1) / 2 || got == LIMIT_STREAMS_CONN);
        assert_true(client_quota_table_used(c.shares, CLIENT_QUOTA_STREAMS) <= LIMIT_STREAMS);
    }
    assert_in_range(c.evicted, 1, GREEDY - 1);
    struct client_quota other;
    assert_int_equal(client_quota_join(&other, c.shares, "10.0.0.2:1000"), CLIENT_QUOTA_OK);
    assert_int_equal(acquire_all(&other), LIMIT_STREAMS_CONN);
    assert_false(is_same_client(&c.conns[GREEDY - 1], &other));
    leave_all(&c); /* leaving releases all charges */
    assert_int_equal(client_quota_table_used(c.shares, CLIENT_QUOTA_STREAMS), LIMIT_STREAMS_CONN);
    client_quota_leave(&other);
    client_quota_leave(&other); /* no-op */
    client_quota_table_destroy(c.shares);
}

static void greedy_addresses_do_not_starve_others(void **state)
{
    (void)state;
    enum { EACH = 3 };
    static struct clients c;
    c = (struct clients){.shares = client_quota_table_create(&(struct client_quota_options){0})};
    for (uint64_t i = 0; i < GREEDY; i++) {
        char peer[32];
        (void)snprintf(peer, sizeof(peer), "10.0.1.%d:1", (int)(i / EACH));
        uint64_t got = greedy_join(&c, peer);
        if (i % EACH == 0) {
            assert_true(got >= LIMIT_STREAMS / (i / EACH + 1) / 2 || got == LIMIT_STREAMS_CONN);
        }
    }
    leave_all(&c);
    client_quota_table_destroy(c.shares);
}

/* Among connections from one address, each authenticated identity is accounted separately. */
static void authenticated_identities_are_separate_clients(void **state)
{
    (void)state;
    struct client_quota_table *s = client_quota_table_create(&(struct client_quota_options){0});
    struct client_quota anonymous, a, a2, b;
    struct client_quota *all[] = {&anonymous, &a, &a2, &b};
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        assert_int_equal(client_quota_join(all[i], s, "10.0.0.1:1"), CLIENT_QUOTA_OK);
        assert_int_equal(acquire(all[i], 10), CLIENT_QUOTA_OK);
    }
    client_quota_set_identity(&anonymous, SLICE_LIT(""), false);
    client_quota_set_identity(&a, SLICE_LIT("certificate"), false);
    assert_false(is_same_client(&a, &anonymous));
    client_quota_set_identity(&a, SLICE_LIT("alice"), true);
    /* a second user on the same connection, as from a proxy */
    client_quota_set_identity(&a, SLICE_LIT("bob"), true);
    client_quota_set_identity(&a2, SLICE_LIT("alice"), true);
    client_quota_set_identity(&b, SLICE_LIT("bob"), true);
    assert_true(is_same_client(&a, &a2));
    assert_false(is_same_client(&a, &b));
    assert_int_equal(client_quota_table_used(s, CLIENT_QUOTA_STREAMS), 40);
    for (size_t i = 0; i < ARRAY_LEN(all); i++) {
        client_quota_leave(all[i]);
    }
    assert_int_equal(client_quota_table_used(s, CLIENT_QUOTA_STREAMS), 0);
    client_quota_table_destroy(s);
}

static void options_raise_the_limits(void **state)
{
    (void)state;
    const struct client_quota_options o = {
        .connections_max = 1000, .streams_max = 1000000, .request_bytes_max = 500u << 20};
    struct client_quota_table *s = client_quota_table_create(&o);
    struct client_quota c;
    assert_int_equal(client_quota_join(&c, s, "10.0.0.1:1"), CLIENT_QUOTA_OK);
    assert_int_equal(acquire_all(&c), 1000000);
    assert_int_equal(client_quota_acquire(&c, CLIENT_QUOTA_PARTIAL_BYTES, 500u << 20),
                     CLIENT_QUOTA_OK);
    assert_false(client_quota_is_exhausted(&c, CLIENT_QUOTA_PARTIAL_BYTES));
    client_quota_leave(&c);
    client_quota_table_destroy(s);
}

static void addresses_are_grouped_into_clients(void **state)
{
    (void)state;
    static const struct {
        const char *a, *b;
        bool is_same_client;
    } rows[] = {
        {"127.0.0.1:1", "127.0.0.1:65535", true},
        {"127.0.0.1:1", "127.0.0.2:1", false},
        {"[2001:db8::1]:1", "[2001:db8::ffff:1:2:3]:9", true},
        {"[2001:db8::1]:1", "[2001:db8:0:1::1]:1", false},
        {"[::ffff:10.0.0.1]:1", "[::ffff:10.0.0.2]:1", false},
        {"[fe80::1%eth0]:1", "[fe80::1%eth0]:2", true},
        {"", "", true},
        {"@", "10.0.0.1:1", false},
    };
    struct client_quota_table *s = client_quota_table_create(&(struct client_quota_options){0});
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct client_quota a, b;
        (void)client_quota_join(&a, s, rows[i].a);
        (void)client_quota_join(&b, s, rows[i].b);
        assert_int_equal(is_same_client(&a, &b), rows[i].is_same_client);
        client_quota_leave(&a);
        client_quota_leave(&b);
    }
    client_quota_table_destroy(s);
}

static void count_line(void *arg, const struct log_line *line)
{
    struct buf *out = arg;
    log_fields_json(out, line->fields, line->count);
    buf_append_byte(out, '\n');
}

static void rejection_log_is_rate_limited(void **state)
{
    (void)state;
    struct buf lines = BUF_INIT;
    struct client_quota_table *s = client_quota_table_create(&(struct client_quota_options){0});
    struct client_quota c;
    log_sink_set(count_line, &lines);
    (void)client_quota_join(&c, s, "10.0.0.9:1");
    for (uint64_t ms = 1; ms <= LIMIT_REJECTION_LOG_MS + 1; ms++) {
        client_quota_log_rejection(&c, CLIENT_QUOTA_STREAMS, CLIENT_QUOTA_OVER_CONN, ms);
    }
    log_sink_set(NULL, NULL);
    const char *second = strchr(buf_cstr(&lines), '\n') + 1;
    assert_non_null(strstr(buf_cstr(&lines), "\"remote-address\":\"10.0.0.9\""));
    assert_non_null(strstr(buf_cstr(&lines), "--max-concurrent-streams"));
    assert_non_null(strstr(second, "\"rejections\":10000,"));
    assert_string_equal(strchr(second, '\n'), "\n"); /* exactly two lines */
    client_quota_leave(&c);
    client_quota_table_destroy(s);
    buf_deinit(&lines);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(greedy_connections_do_not_starve_others),
        cmocka_unit_test(greedy_addresses_do_not_starve_others),
        cmocka_unit_test(authenticated_identities_are_separate_clients),
        cmocka_unit_test(options_raise_the_limits),
        cmocka_unit_test(addresses_are_grouped_into_clients),
        cmocka_unit_test(rejection_log_is_rate_limited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
