/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of simple tokens, and of the provider that issues no tokens.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "auth/token.h"
#include "base/prng.h"

#define COUNT(a) (sizeof(a) / sizeof((a)[0]))

enum { TTL_S = 10, TTL_MS = TTL_S * 1000 };

static struct auth_tokens *create_tokens(const char *spec)
{
    struct buf error = BUF_INIT;
    struct auth_tokens *t = NULL;
    struct auth_tokens_options o = {.spec = spec, .ttl_s = TTL_S, .hash_seed = 5};
    assert_int_equal(auth_tokens_create(&o, &error, &t), 0);
    assert_int_equal(error.len, 0);
    buf_deinit(&error);
    return t;
}

static void assign(struct auth_tokens *t, uint64_t index, const char *user, uint64_t now_ms)
{
    struct buf text = BUF_INIT;
    char want[64];
    auth_tokens_assign(t, SLICE_LIT("abcdefghijklmnop"), index, slice_cstr(user), now_ms, &text);
    (void)snprintf(want, sizeof(want), "abcdefghijklmnop.%llu", (unsigned long long)index);
    assert_string_equal(buf_cstr(&text), want);
    buf_deinit(&text);
    auth_tokens_check(t);
}

/* Returns the user of the token with this index, or NULL if the token is invalid. */
static const char *lookup_user(struct auth_tokens *t, uint64_t index, uint64_t now_ms)
{
    static char name[64];
    char text[64];
    (void)snprintf(text, sizeof(text), "abcdefghijklmnop.%llu", (unsigned long long)index);
    struct auth_identity id = {SLICE_NULL, 1};
    int err = auth_tokens_lookup(t, slice_cstr(text), 77, (struct auth_now){now_ms, 0}, &id);
    if (err != 0) {
        assert_int_equal(err, ERR_RPC_INVALID_AUTH_TOKEN);
        assert_int_equal(id.revision, 1);
        return NULL;
    }
    assert_int_equal(id.revision, 77);
    assert_true(id.user.len < sizeof(name));
    memcpy(name, id.user.data, id.user.len);
    name[id.user.len] = '\0';
    return name;
}

static void test_assign_and_invalidate(void **state)
{
    (void)state;
    struct auth_tokens *t = create_tokens("simple");
    assert_int_equal(auth_tokens_kind(t), AUTH_TOKEN_SIMPLE);
    assign(t, 1, "alice", 0); /* while disabled: the same text, but not stored */
    assert_int_equal(auth_tokens_count(t), 0);
    auth_tokens_enable(t);
    assign(t, 2, "alice", 0);
    assign(t, 3, "bob", 0);
    assert_string_equal(lookup_user(t, 2, 5), "alice");
    assert_string_equal(lookup_user(t, 3, 5), "bob");
    assert_null(lookup_user(t, 1, 5));
    assign(t, 3, "carol", 5);
    assert_string_equal(lookup_user(t, 3, 5), "carol");
    assert_int_equal(auth_tokens_count(t), 2);
    auth_tokens_invalidate_user(t, SLICE_LIT("alice"));
    auth_tokens_check(t);
    assert_null(lookup_user(t, 2, 5));
    assert_string_equal(lookup_user(t, 3, 5), "carol");
    auth_tokens_disable(t);
    auth_tokens_check(t);
    assert_null(lookup_user(t, 3, 5));
    auth_tokens_destroy(t);
}

static void test_use_extends_the_ttl(void **state)
{
    (void)state;
    struct auth_tokens *t = create_tokens("simple,any=thing");
    auth_tokens_enable(t);
    assign(t, 1, "alice", 0);
    assign(t, 2, "bob", 1);
    assert_non_null(lookup_user(t, 1, TTL_MS)); /* restarts the TTL */
    auth_tokens_tick(t, (struct auth_now){TTL_MS + 2, 0});
    auth_tokens_check(t);
    assert_int_equal(auth_tokens_count(t), 1);
    assert_null(lookup_user(t, 2, TTL_MS + 2));
    assert_non_null(lookup_user(t, 1, 2 * TTL_MS));
    assert_null(lookup_user(t, 1, 3 * TTL_MS + 1)); /* expires even without a tick */
    auth_tokens_tick(t, (struct auth_now){3 * TTL_MS + 1, 0});
    assert_int_equal(auth_tokens_count(t), 0);
    auth_tokens_destroy(t);
}

static void test_index_is_parsed(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        bool is_good;
        uint64_t index;
    } rows[] = {
        {"abc.52", true, 52}, {".7", true, 7},
        {"abc", false, 0},    {"abc.", false, 0},
        {"", false, 0},       {"a.b.3", false, 0},
        {"abc.+3", false, 0}, {"abc.3x", false, 0},
        {"abc.-3", false, 0}, {"abc.1_0", false, 0},
        {"abc.007", true, 7}, {"abc.18446744073709551615", true, UINT64_MAX},
        {"abc. 3", false, 0}, {"abc.18446744073709551616", false, 0},
    };
    struct auth_tokens *t = create_tokens("simple"), *none = create_tokens("");
    for (size_t i = 0; i < COUNT(rows); i++) {
        uint64_t index = 0;
        assert_int_equal(auth_tokens_index(t, slice_cstr(rows[i].text), &index), rows[i].is_good);
        assert_int_equal(index, rows[i].index);
        assert_false(auth_tokens_index(none, slice_cstr(rows[i].text), &index));
    }
    auth_tokens_destroy(t);
    auth_tokens_destroy(none);
}

static void fill_ramp(struct env_rand *r, void *out, size_t len)
{
    static uint8_t next;
    (void)r;
    for (size_t i = 0; i < len; i++) {
        ((uint8_t *)out)[i] = next++;
    }
}

static void test_prefix_uses_all_letters(void **state)
{
    (void)state;
    static const struct env_rand_ops ops = {.fill = fill_ramp};
    struct env_rand rand = {.ops = &ops};
    struct auth_tokens *t = create_tokens("simple");
    struct buf text = BUF_INIT;
    unsigned seen[256] = {0};
    for (int i = 0; i < 52; i++) { /* 52 * 4 of the 256 byte values map evenly to letters */
        buf_clear(&text);
        auth_tokens_prefix(t, &rand, &text);
        assert_int_equal(text.len, AUTH_TOKEN_PREFIX_LEN);
        for (size_t k = 0; k < text.len; k++) {
            seen[text.data[k]]++;
        }
    }
    for (int c = 0; c < 256; c++) {
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
        assert_true(is_letter ? seen[c] > 0 : seen[c] == 0);
    }
    buf_deinit(&text);
    auth_tokens_destroy(t);
}

/* The model is an array of each token's user and expiry time. */
static void test_random_steps_match_model(void **state)
{
    (void)state;
    enum { TOKENS = 300, STEPS = 20000 };
    static const char *const users[] = {"alice", "bob", "carol"};
    const char *user_of[TOKENS] = {0};
    uint64_t expiry_ms[TOKENS] = {0};
    struct auth_tokens *t = create_tokens("simple");
    struct prng r;
    uint64_t now = 0;
    prng_init(&r, 11);
    auth_tokens_enable(t);
    for (int step = 0; step < STEPS; step++) {
        size_t i = (size_t)prng_below(&r, TOKENS);
        now += prng_below(&r, 200);
        switch (prng_below(&r, 40)) {
        case 0:
            auth_tokens_invalidate_user(t, SLICE_LIT("bob"));
            for (size_t k = 0; k < TOKENS; k++) {
                user_of[k] = user_of[k] == users[1] ? NULL : user_of[k];
            }
            break;
        case 1: auth_tokens_tick(t, (struct auth_now){now, 0}); break;
        case 2:
        case 3:
        case 4:
        case 5:
            user_of[i] = users[prng_below(&r, 3)];
            expiry_ms[i] = now + TTL_MS;
            assign(t, i, user_of[i], now);
            break;
        default: {
            const char *name = lookup_user(t, i, now);
            bool is_valid = user_of[i] != NULL && expiry_ms[i] >= now;
            assert_int_equal(name != NULL, is_valid);
            if (is_valid) {
                assert_string_equal(name, user_of[i]);
                expiry_ms[i] = now + TTL_MS;
            }
        }
        }
    }
    auth_tokens_check(t);
    auth_tokens_destroy(t);
}

static void test_empty_spec_issues_no_tokens(void **state)
{
    (void)state;
    struct auth_tokens *t = create_tokens("");
    struct buf out = BUF_INIT;
    assert_int_equal(auth_tokens_kind(t), AUTH_TOKEN_NONE);
    auth_tokens_enable(t);
    auth_tokens_prefix(t, NULL, &out);
    auth_tokens_assign(t, SLICE_NULL, 3, SLICE_LIT("alice"), 0, &out);
    assert_int_equal(auth_tokens_sign(t, SLICE_LIT("alice"), 3, 0, &out), ERR_RPC_AUTH_FAILED);
    assert_int_equal(out.len, 0);
    assert_null(lookup_user(t, 3, 0));
    auth_tokens_destroy(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_assign_and_invalidate),
        cmocka_unit_test(test_use_extends_the_ttl),
        cmocka_unit_test(test_index_is_parsed),
        cmocka_unit_test(test_prefix_uses_all_letters),
        cmocka_unit_test(test_random_steps_match_model),
        cmocka_unit_test(test_empty_spec_issues_no_tokens),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
