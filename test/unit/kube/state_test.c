/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests the detection of terminating objects in values that kube-apiserver stores.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "kube/state.h"
#include "wire/kv.h"

static const char *const texts[][2] = {
    {"whole",
     "{\"kind\":\"Backup\",\"metadata\":{\"name\":\"a\"},\"spec\":{\"deletionTimestamp\":1}}"},
    {"whole", "{\"metadata\":{\"name\":\"a\",\"deletionTimestamp\":null}}"},
    {"whole", "{\"metadata\":{}}"},
    {"ending",
     "{\"kind\":\"X\",\"metadata\":{\"deletionTimestamp\":\"2026-12-19T22:44:03Z\",\"x\":[1]}}"},
    /* truncated */
    {"other", "{\"metadata\":{\"deletionTimestamp\":\"2026-12-19T22:44:03Z\"}"},
    {"other", "{\"metadata\":7}"},
    {"other", "{\"deletionTimestamp\":\"2026-12-19T22:44:03Z\"}"},
    {"other", "[]"},
    {"other", "plain text"},
    {"other", ""},
    {"sealed", "k8s:enc:aescbc:v1:key1:\x01\x02"},
};

static void json_objects_are_classified(void **state)
{
    static const char *const names[] = {"other", "whole", "ending", "sealed"};
    (void)state;
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        assert_string_equal(names[kube_state_of(slice_cstr(texts[i][1]))], texts[i][0]);
    }
}

/* A namespace before and after `kubectl delete`, as encoded by the library of Kubernetes 1.34. */
static const char ACTIVE_HEX[] =
    "6b3873000a0f0a02763112094e616d657370616365123a0a260a0470726f6412001a0022002a0275"
    "3132003800420808c08f9cd90610005a060a0161120162120c0a0a6b756265726e657465731a020a"
    "001a002200";
static const char TERMINATING_HEX[] =
    "6b3873000a0f0a02763112094e616d65737061636512440a300a0470726f6412001a0022002a0275"
    "3132003800420808c08f9cd90610004a0808c08f9cd90610005a060a0161120162120c0a0a6b7562"
    "65726e657465731a020a001a002200";

static enum kube_state state_of_hex(const char *hex)
{
    struct buf value = BUF_INIT;
    for (size_t i = 0; hex[i] != '\0'; i += 2) {
        char two[] = {hex[i], hex[i + 1], '\0'};
        buf_append_byte(&value, (uint8_t)strtoul(two, NULL, 16));
    }
    enum kube_state s = kube_state_of(buf_slice(&value));
    buf_deinit(&value);
    return s;
}

/* Classifies "k8s\0" + Unknown{1: type, 2: object{1: metadata, 2: spec}}, with the object truncated
 * by `cut` bytes. */
static enum kube_state state_of_built(bool is_terminating, size_t cut)
{
    struct buf metadata = BUF_INIT, object = BUF_INIT, out = BUF_INIT;
    wire_append_bytes(&metadata, 1, SLICE_LIT("web"));
    if (is_terminating) {
        wire_append_bytes(&metadata, 9, SLICE_LIT("\x08\x01"));
    }
    wire_append_message(&object, 1, buf_slice(&metadata));
    wire_append_bytes(&object, 2, SLICE_LIT("spec"));
    object.len -= cut;
    buf_append_slice(&out, SLICE_LIT("k8s\0"));
    wire_append_bytes(&out, 1, SLICE_LIT("\x0a\x02v1"));
    wire_append_message(&out, 2, buf_slice(&object));
    enum kube_state s = kube_state_of(buf_slice(&out));
    buf_deinit(&metadata);
    buf_deinit(&object);
    buf_deinit(&out);
    return s;
}

static void protobuf_objects_are_classified(void **state)
{
    (void)state;
    assert_int_equal(state_of_hex(ACTIVE_HEX), KUBE_LIVE);
    assert_int_equal(state_of_hex(TERMINATING_HEX), KUBE_TERMINATING);
    assert_int_equal(state_of_built(false, 0), KUBE_LIVE);
    assert_int_equal(state_of_built(true, 0), KUBE_TERMINATING);
    assert_int_equal(state_of_built(true, 1), KUBE_OTHER);
    assert_int_equal(kube_state_of(SLICE_LIT("k8s\0")), KUBE_OTHER);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(json_objects_are_classified),
        cmocka_unit_test(protobuf_objects_are_classified),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
