/* SPDX-License-Identifier: Apache-2.0 */
#include "kube/state.h"

#include "base/json.h"
#include "base/wire_scan.h"

/* Fields of runtime.Unknown, of every object, and of ObjectMeta. */
enum { UNKNOWN_RAW = 2, OBJECT_METADATA = 1, METADATA_DELETION = 9 };

/* "k8s:enc:PROVIDER:VERSION:NAME:" precedes the ciphertext. With KMS v2, NAME is the plugin's, and a
 * message with the ID of its key follows. */
enum { PREFIX_COLONS = 5, PREFIX_BYTES_MAX = 512, ENCRYPTED_KEY_ID = 2 };

/* Finds the last occurrence of a field, as protobuf requires. Returns false if it is absent or the
 * message is malformed. */
static bool message_field(struct slice in, uint32_t field, struct slice *out)
{
    struct wire_scan s;
    bool is_found = false;
    for (wire_scan_init(&s, in); wire_scan_next(&s);) {
        if (s.field == field && s.type == WIRE_LEN) {
            *out = s.bytes;
            is_found = true;
        }
    }
    return is_found && s.err == 0;
}

static enum kube_state protobuf_state(struct slice in)
{
    struct slice object, metadata, time;
    if (!message_field(in, UNKNOWN_RAW, &object) ||
        !message_field(object, OBJECT_METADATA, &metadata)) {
        return KUBE_OTHER;
    }
    return message_field(metadata, METADATA_DELETION, &time) ? KUBE_TERMINATING : KUBE_LIVE;
}

static enum kube_state metadata_state(struct json_reader *j, struct buf *key)
{
    enum kube_state state = KUBE_LIVE;
    if (json_peek(j) != JSON_OBJECT || !json_object_begin(j)) {
        return KUBE_OTHER;
    }
    while (json_object_next(j, key)) {
        if (json_key_is(key, "deletionTimestamp") && json_peek(j) == JSON_STRING) {
            state = KUBE_TERMINATING;
        }
        (void)json_skip(j);
    }
    return state;
}

static enum kube_state json_state(struct slice in)
{
    struct json_reader j;
    struct buf key = BUF_INIT;
    enum kube_state state = KUBE_OTHER;
    json_init(&j, in);
    if (json_object_begin(&j)) {
        while (json_object_next(&j, &key)) {
            if (json_key_is(&key, "metadata") && state == KUBE_OTHER) {
                state = metadata_state(&j, &key);
            } else {
                (void)json_skip(&j);
            }
        }
    }
    buf_deinit(&key);
    return json_end(&j) == 0 ? state : KUBE_OTHER;
}

enum kube_state kube_state_of(struct slice value)
{
    struct slice magic = SLICE_LIT(KUBE_PROTOBUF_MAGIC);
    if (slice_has_prefix(value, SLICE_LIT("\xd9\xd9\xf7"))) {
        return KUBE_CBOR;
    }
    if (slice_has_prefix(value, SLICE_LIT("k8s:enc:"))) {
        return KUBE_ENCRYPTED;
    }
    if (slice_has_prefix(value, magic)) {
        return protobuf_state(slice_skip(value, magic.len));
    }
    return value.len > 0 && value.data[0] == '{' ? json_state(value) : KUBE_OTHER;
}

void kube_encoding_of(struct slice value, struct buf *out)
{
    enum kube_state state = kube_state_of(value);
    if (state == KUBE_CBOR) {
        buf_append_cstr(out, "CBOR");
    }
    if (state != KUBE_ENCRYPTED) {
        return;
    }
    size_t n = 0;
    for (unsigned colons = 0; colons < PREFIX_COLONS && n < value.len && n < PREFIX_BYTES_MAX;
         n++) {
        colons += value.data[n] == ':';
    }
    buf_append(out, value.data, n - 1);
    struct slice key_id;
    if (slice_has_prefix(value, SLICE_LIT("k8s:enc:kms:v2:")) &&
        message_field(slice_skip(value, n), ENCRYPTED_KEY_ID, &key_id)) {
        buf_append_byte(out, ':');
        buf_append_slice(out, key_id);
    }
}

bool kube_is_native(struct slice value)
{
    return slice_has_prefix(value, SLICE_LIT(KUBE_PROTOBUF_MAGIC)) ||
           slice_has_prefix(value, SLICE_LIT("k8s:enc:"));
}
