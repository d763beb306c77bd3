/* SPDX-License-Identifier: Apache-2.0
 *
 * An applier with an auth store on a simulated disk, and functions that apply requests as a user.
 * Include it after cmocka.h.
 */
#ifndef TEST_APPLY_AUTH_FIXTURE_H
#define TEST_APPLY_AUTH_FIXTURE_H

#include "apply/apply.h"
#include "sim/world/disk.h"

#define HASH "JDJhJDA0JA==" /* base64 of "$2a$04$" */

enum { NOW_MS = 1000 };

struct fixture {
    struct compat_state compat;
    struct sim_disk *disk;
    struct backend *b;
    struct lessor *lessor;
    struct auth_tokens *tokens;
    struct auth_store *auth;
    struct mvcc_store *store;
    struct membership members;
    struct apply *a;
    struct buf body;
    struct apply_result res;
    uint64_t index;
    const char *user; /* user name in the entries */
    bool is_remote;   /* entries come from another member, so no client waits for them */
    bool is_stale;    /* entries carry an old auth revision */
};

static int setup(void **state)
{
    struct fixture *f = mem_zalloc(sizeof(*f));
    struct buf error = BUF_INIT;
    f->disk = sim_disk_create();
    struct backend_options bo = {
        .disk = sim_disk_env(f->disk),
        .path = "db",
        .bucket_names = SCHEMA_BUCKET_NAMES,
        .bucket_count = SCHEMA_BUCKET_COUNT,
    };
    assert_int_equal(backend_open(&bo, &f->b), 0);
    struct lessor_options lo = {.backend = f->b, .bucket_lease = SCHEMA_LEASE, .min_ttl_s = 2};
    f->lessor = lessor_create(&lo);
    const struct auth_tokens_options to = {.spec = "simple"};
    assert_int_equal(auth_tokens_create(&to, &error, &f->tokens), 0);
    buf_deinit(&error);
    f->auth = auth_store_create(f->b, f->tokens);
    auth_store_activate(f->auth);
    struct mvcc_options mo = {.backend = f->b, .lessor = f->lessor, .bucket_meta = SCHEMA_META};
    f->store = mvcc_create(&mo);
    membership_init(&f->members);
    f->compat = *compat_fixed(COMPAT_3_7);
    struct apply_options ao = {.backend = f->b,
                               .store = f->store,
                               .lessor = f->lessor,
                               .auth = f->auth,
                               .members = &f->members,
                               .member_id = 1,
                               .compat_version = &f->compat};
    f->a = apply_create(&ao);
    f->user = "";
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    auth_store_check(f->auth);
    apply_destroy(f->a);
    mvcc_destroy(f->store);
    lessor_destroy(f->lessor);
    auth_store_destroy(f->auth);
    auth_tokens_destroy(f->tokens);
    membership_deinit(&f->members);
    backend_close(f->b);
    sim_disk_destroy(f->disk);
    buf_deinit(&f->body);
    mem_free(f);
    return 0;
}

/* ---- entries ---- */

/* Applies a request, frees `body` and returns the client's error. */
static int run(struct fixture *f, uint32_t which, struct buf *body)
{
    bool is_anonymous = f->user[0] == 0;
    struct wire_internal req = {.id = f->index + 1,
                                .username = slice_cstr(f->user),
                                .auth_revision = is_anonymous ? 0 : auth_revision(f->auth),
                                .which = which,
                                .body = buf_slice(body)};
    req.auth_revision -= f->is_stale;
    size_t n = wire_internal_size(&req);
    uint8_t *data = mem_alloc(n);
    uint64_t id;
    wire_internal_encode(&req, data);
    buf_clear(&f->body);
    const struct apply_context now = {.index = ++f->index, .now_ms = NOW_MS};
    assert_int_equal(apply_begin(f->a, slice_make(data, n), &id), 0);
    assert_int_equal(apply_run(f->a, &now, f->is_remote ? NULL : &f->body, &f->res), 0);
    backend_seal(f->b, f->index, 1, NOW_MS);
    mem_free(data);
    buf_deinit(body);
    return f->res.err;
}

/* Applies a request whose fields 1 to 3 are strings. NULL omits a field. */
static int run_string_fields(struct fixture *f, uint32_t which, const char *one, const char *two,
                             const char *three)
{
    const char *const all[] = {one, two, three};
    struct buf body = BUF_INIT;
    for (uint32_t i = 0; i < ARRAY_LEN(all); i++) {
        if (all[i] != NULL) {
            wire_append_bytes(&body, i + 1, slice_cstr(all[i]));
        }
    }
    return run(f, which, &body);
}

static int add_user(struct fixture *f, const char *name)
{
    struct buf body = BUF_INIT;
    wire_append_bytes(&body, 1, slice_cstr(name));
    wire_append_bytes(&body, 4, SLICE_LIT(HASH));
    return run(f, WIRE_INTERNAL_AUTH_USER_ADD, &body);
}

static int grant_perm(struct fixture *f, const char *role, int type, struct slice key,
                      struct slice end)
{
    struct buf body = BUF_INIT, perm = BUF_INIT;
    wire_append_u64(&perm, 1, (uint64_t)type);
    wire_append_bytes(&perm, 2, key);
    wire_append_bytes(&perm, 3, end);
    wire_append_bytes(&body, 1, slice_cstr(role));
    wire_append_message(&body, 2, buf_slice(&perm));
    buf_deinit(&perm);
    return run(f, WIRE_INTERNAL_AUTH_ROLE_GRANT_PERMISSION, &body);
}

static int do_put(struct fixture *f, const struct wire_put_req *req)
{
    struct buf body = BUF_INIT;
    wire_put_req_encode(&body, req);
    return run(f, WIRE_INTERNAL_PUT, &body);
}

static int do_txn(struct fixture *f, const struct wire_txn_req *req)
{
    struct buf body = BUF_INIT;
    wire_txn_req_encode(&body, req);
    return run(f, WIRE_INTERNAL_TXN, &body);
}

#endif
