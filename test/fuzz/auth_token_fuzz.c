/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes authentication tokens and password hashes.
 *
 * The first byte selects what the rest is: a simple token ('s'), a JWT ('t'), JWT claims ('c') or a
 * password hash ('h'). Claims are signed here so that they reach the parser. The signed token must
 * be valid exactly if the claims are.
 */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "auth/jwt.h"
#include "auth/password.h"
#include "auth/token.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct auth_now NOW = {1000, 1000000};
static const struct slice SECRET = SLICE_LIT("a secret");

static struct jwt *hmac_jwt(void)
{
    static struct jwt *j;
    if (j == NULL) {
        struct jwt_options o = {.method = jwt_method_find(SLICE_LIT("HS256")),
                                .private_text = SECRET};
        struct buf error = BUF_INIT;
        if (jwt_create(&o, &error, &j) != 0) {
            abort();
        }
    }
    return j;
}

static void check_simple(struct slice in)
{
    struct auth_tokens *t = NULL;
    struct buf error = BUF_INIT, text = BUF_INIT;
    struct auth_tokens_options o = {.spec = "simple"};
    struct auth_identity id;
    uint64_t index = 0;
    if (auth_tokens_create(&o, &error, &t) != 0) {
        abort();
    }
    auth_tokens_enable(t);
    (void)auth_tokens_index(t, in, &index);
    ensure(auth_tokens_lookup(t, in, 1, NOW, &id) != 0);
    auth_tokens_assign(t, in, 5, SLICE_LIT("u"), NOW.mono_ms, &text);
    ensure((auth_tokens_lookup(t, buf_slice(&text), 1, NOW, &id) == 0) ==
           (text.len <= AUTH_TOKEN_BYTES_MAX));
    auth_tokens_check(t);
    auth_tokens_destroy(t);
    buf_deinit(&text);
}

static void check_token(struct slice in)
{
    struct jwt_claims c = {.user = BUF_INIT};
    int err = jwt_verify(hmac_jwt(), in, &c);
    ensure(err == 0 || err == ERR_RPC_INVALID_AUTH_TOKEN);
    buf_deinit(&c.user);
}

static void check_claims(struct slice in)
{
    struct buf token = BUF_INIT, mac = BUF_INIT;
    struct jwt_key key = {.method = jwt_method_find(SLICE_LIT("HS256")), .secret = SECRET};
    struct jwt_claims a = {.user = BUF_INIT}, b = {.user = BUF_INIT};
    base64_encode(&token, SLICE_LIT("{\"alg\":\"HS256\"}"), JWT_BASE64);
    buf_append_byte(&token, '.');
    base64_encode(&token, in, JWT_BASE64);
    ensure(jwt_signature_create(&key, buf_slice(&token), &mac) == 0);
    buf_append_byte(&token, '.');
    base64_encode(&token, buf_slice(&mac), JWT_BASE64);
    int alone = jwt_claims_parse(in, &a);
    int whole = jwt_verify(hmac_jwt(), buf_slice(&token), &b);
    ensure((alone == 0) == (whole == 0));
    if (alone == 0) {
        ensure(a.revision == b.revision && a.expiry_ms == b.expiry_ms &&
               a.not_before_ms == b.not_before_ms);
        ensure(slice_equal(buf_slice(&a.user), buf_slice(&b.user)));
    }
    buf_deinit(&token);
    buf_deinit(&mac);
    buf_deinit(&a.user);
    buf_deinit(&b.user);
}

/* Skips bcrypt costs above the minimum, which are slow and run the same code. */
static void check_hash(struct slice in)
{
    size_t at = in.len > 2 && in.data[2] == '$' ? 3 : 4;
    if (in.len < at + 2 || memcmp(in.data + at, "04", 2) == 0) {
        (void)auth_password_verify(in, SLICE_LIT("x"));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    struct slice in = slice_make(data + 1, size - 1);
    switch (data[0]) {
    case 's': check_simple(in); break;
    case 't': check_token(in); break;
    case 'c': check_claims(in); break;
    case 'h': check_hash(in); break;
    default: break;
    }
    return 0;
}
