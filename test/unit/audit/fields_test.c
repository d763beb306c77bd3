/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the request fields in the audit log. Keys and names are escaped and truncated, values
 * and passwords never appear, and a repeated field is logged with its effective value.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "audit/fields.h"
#include "wire/kv.h"

static struct buf msg;

static void check(const char *service, const char *method, bool is_change, const char *want)
{
    struct buf out = BUF_INIT;
    assert_int_equal(audit_put_fields(&out, service, method, buf_slice(&msg)), is_change);
    assert_string_equal(buf_cstr(&out), want);
    assert_null(strstr(buf_cstr(&out), "secret"));
    buf_deinit(&out);
    buf_clear(&msg);
}

static void keys_are_logged_without_values(void **state)
{
    static const char kv[] = "etcdserverpb.KV";
    (void)state;
    const struct wire_put_req put = {.key = SLICE_LIT("/a\"\\\n\xff"),
                                     .value = SLICE_LIT("secret")};
    wire_put_req_encode(&msg, &put);
    check(kv, "Put", true, ",\"key\":\"/a\\\"\\\\\\\\\\\\x0a\\\\xff\"");
    /* The member writes to the last key, so that one is logged. */
    wire_append_bytes(&msg, 1, SLICE_LIT("harmless"));
    wire_append_bytes(&msg, 2, SLICE_LIT("secret"));
    wire_append_bytes(&msg, 1, SLICE_LIT("real"));
    check(kv, "Put", true, ",\"key\":\"real\"");
    wire_append_bytes(&msg, 1, SLICE_LIT("a"));
    wire_append_bytes(&msg, 2, SLICE_LIT("b"));
    check(kv, "DeleteRange", true, ",\"key\":\"a\",\"end\":\"b\"");
    wire_append_bytes(&msg, 1, SLICE_LIT("a"));
    check(kv, "Range", false, ",\"key\":\"a\"");
    buf_append_cstr(&msg, "\xff\xff\xff");
    check(kv, "Put", true, "");
}

static void long_keys_are_truncated(void **state)
{
    (void)state;
    uint8_t key[1000];
    memset(key, 'k', sizeof(key));
    struct buf out = BUF_INIT;
    audit_put(&out, "key", slice_make(key, sizeof(key)));
    assert_int_equal(out.len, strlen(",\"key\":\"\",\"key_bytes\":1000") + AUDIT_TEXT_BYTES);
    buf_deinit(&out);
}

static void op_append(struct buf *txn, uint32_t branch, uint32_t kind, const char *key)
{
    struct buf op = BUF_INIT, request = BUF_INIT;
    wire_append_bytes(&request, 1, slice_cstr(key));
    if (kind == 2) {
        wire_append_bytes(&request, 2, SLICE_LIT("secret"));
    }
    wire_append_message(&op, kind, buf_slice(&request));
    wire_append_message(txn, branch, buf_slice(&op));
    buf_deinit(&request);
    buf_deinit(&op);
}

static void txn_operations_are_logged(void **state)
{
    static const char kv[] = "etcdserverpb.KV";
    (void)state;
    op_append(&msg, 2, 2, "/a");
    op_append(&msg, 2, 3, "/b");
    op_append(&msg, 3, 1, "/a");
    check(kv, "Txn", true,
          ",\"then\":[{\"put\":\"/a\"},{\"delete\":\"/b\"}],\"else\":[{\"range\":\"/a\"}]");
    op_append(&msg, 2, 1, "/a");
    check(kv, "Txn", false, ",\"then\":[{\"range\":\"/a\"}]");
    for (int i = 0; i < 200; i++) {
        op_append(&msg, 2, 1, "/a");
    }
    op_append(&msg, 3, 2, "/b");
    struct buf out = BUF_INIT;
    assert_true(audit_put_fields(&out, kv, "Txn", buf_slice(&msg)));
    assert_non_null(strstr(buf_cstr(&out), ",\"else\":[{\"put\":\"/b\"}]"));
    buf_deinit(&out);
    buf_clear(&msg);
}

static void auth_lease_and_maintenance_fields_are_logged(void **state)
{
    static const char auth[] = "etcdserverpb.Auth", maintenance[] = "etcdserverpb.Maintenance";
    struct buf perm = BUF_INIT;
    (void)state;
    wire_append_bytes(&msg, 1, SLICE_LIT("alice"));
    wire_append_bytes(&msg, 2, SLICE_LIT("secret"));
    check(auth, "UserAdd", true, ",\"name\":\"alice\"");
    wire_append_bytes(&msg, 1, SLICE_LIT("alice"));
    wire_append_bytes(&msg, 2, SLICE_LIT("secret"));
    check(auth, "Authenticate", false, ",\"login\":\"alice\"");
    wire_append_bytes(&msg, 1, SLICE_LIT("r"));
    wire_append_u64(&perm, 1, 2);
    wire_append_bytes(&perm, 2, SLICE_LIT("/a"));
    wire_append_message(&msg, 2, buf_slice(&perm));
    buf_clear(&perm);
    wire_append_bytes(&perm, 3, SLICE_LIT("/b"));
    wire_append_message(&msg, 2, buf_slice(&perm)); /* the second part of the permission */
    check(auth, "RoleGrantPermission", true,
          ",\"role\":\"r\",\"permission\":2,\"key\":\"/a\",\"end\":\"/b\"");
    wire_append_u64(&msg, 1, 0xabc);
    check("etcdserverpb.Lease", "LeaseRevoke", true, ",\"lease\":\"0000000000000abc\"");
    check(maintenance, "Alarm", false, "");
    wire_append_u64(&msg, 1, 2);
    check(maintenance, "Alarm", true, ",\"action\":2");
    check(maintenance, "Status", false, "");
    check(maintenance, "Defragment", true, "");
    check("cairnpb.Upgrade", "Raise", true, ""); /* not in the method table */
    buf_deinit(&perm);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_are_logged_without_values),
        cmocka_unit_test(long_keys_are_truncated),
        cmocka_unit_test(txn_operations_are_logged),
        cmocka_unit_test(auth_lease_and_maintenance_fields_are_logged),
    };
    int rc = cmocka_run_group_tests_name("audit", tests, NULL, NULL);
    buf_deinit(&msg);
    return rc;
}
