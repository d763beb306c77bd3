/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests which client certificates are reported as due for renewal.
 */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <stdio.h>

#include "tls/client_expiry.h"

#define DAY_S INT64_C(86400)

static struct tls_clients *clients;
static struct tls_client_report report;
static int64_t now_s;

static int set_up(void **state)
{
    (void)state;
    clients = tls_clients_create();
    now_s = 1000 * DAY_S;
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    tls_clients_destroy(clients);
    return 0;
}

static struct tls_client *arrive(int name, int host, int age_days, int left_days)
{
    struct tls_client_cert cert = {.not_before_s = now_s - age_days * DAY_S,
                                   .not_after_s = now_s + left_days * DAY_S};
    (void)snprintf(cert.name, sizeof(cert.name), "%d", name);
    (void)snprintf(cert.host, sizeof(cert.host), "%d", host);
    return tls_clients_open(clients, &cert, now_s);
}

static void leave(struct tls_client *c)
{
    tls_clients_close(clients, c, now_s);
}

static size_t due_after(int64_t seconds)
{
    size_t count = 0;
    now_s += seconds;
    tls_clients_report(clients, now_s, &report);
    while (count < report.count && report.certs[count].is_due) {
        count++;
    }
    return count;
}

static void long_connection_expires_and_leaves(void **state)
{
    (void)state;
    struct tls_client *c = arrive(1, 1, 0, 365);
    assert_int_equal(due_after(343 * DAY_S), 0);
    assert_int_equal(due_after(2 * DAY_S), 1);
    assert_int_equal(due_after(30 * DAY_S), 1);
    leave(c);
    assert_int_equal(due_after(TLS_CLIENT_RECENT_S), 1);
    assert_int_equal(due_after(1), 0);
    assert_int_equal(report.count, 0);
}

static void renewal_counts_only_for_its_host(void **state)
{
    (void)state;
    struct tls_client *old = arrive(1, 1, 360, 5), *renewed = arrive(1, 1, 0, 365);
    leave(arrive(1, 2, 355, 10));
    assert_int_equal(due_after(1), 1);
    assert_string_equal(report.certs[0].host, "1");
    leave(old);
    assert_int_equal(due_after(1), 1);
    assert_string_equal(report.certs[0].host, "2");
    leave(arrive(1, 2, 0, 365));
    assert_int_equal(due_after(1), 0);
    leave(renewed);
}

static void short_lifetime_is_judged_at_the_handshake(void **state)
{
    (void)state;
    struct tls_client *c = arrive(1, 1, 6, 3);
    assert_int_equal(due_after(100 * DAY_S), 0);
    assert_int_equal(report.count, 0);
    leave(c);
    leave(arrive(1, 1, 8, 1));
    assert_int_equal(due_after(1), 1);
}

static void floods_displace_no_warning(void **state)
{
    (void)state;
    leave(arrive(1, 1, 355, 10));
    for (int i = 10; i < 10 * TLS_CLIENT_CLOSED_MAX; i++) {
        leave(arrive(2, i, 364, 1));
        leave(arrive(i, 1, 0, 1));
    }
    leave(arrive(3, 1, 350, 15));
    assert_int_equal(due_after(1), 3);
    assert_int_equal(report.count, TLS_CLIENT_REPORTED_MAX);
    assert_string_equal(report.certs[1].name, "1");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(long_connection_expires_and_leaves, set_up, tear_down),
        cmocka_unit_test_setup_teardown(renewal_counts_only_for_its_host, set_up, tear_down),
        cmocka_unit_test_setup_teardown(short_lifetime_is_judged_at_the_handshake, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(floods_displace_no_warning, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
