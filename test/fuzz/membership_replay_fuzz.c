/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the replay of a log into a member list, and with it the decoders of membership changes,
 * member attributes and cluster versions.
 *
 * The first byte selects the snapshot. Each entry is a type byte, a length byte and the data.
 */
#include "membership/replay.h"

enum { ENTRIES_MAX = 64 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static size_t split_entries(struct slice in, struct raft_entry *out)
{
    size_t count = 0;
    while (count < ENTRIES_MAX && in.len >= 2 && in.len - 2 >= in.data[1]) {
        out[count++] =
            (struct raft_entry){.type = in.data[0] % 2 ? RAFT_ENTRY_CONF_CHANGE : RAFT_ENTRY_NORMAL,
                                .data = slice_make(in.data + 2, in.data[1])};
        in = slice_skip(in, 2 + (size_t)in.data[1]);
    }
    return count;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    struct membership stored = {0};
    for (uint64_t id = 1; id <= 3; id++) {
        struct member m = {.id = id, .name = mem_strdup(""), .is_learner = id == 3};
        (void)membership_add(&stored, &m);
    }
    struct raft_snapshot_meta snapshot = {.index = data[0] & 1};
    struct buf json = BUF_INIT;
    ensure(membership_conf_state(&stored, &snapshot.conf) == 0);
    if (data[0] & 2) {
        v2store_encode(&json, &stored, (struct semver){0});
    }
    struct raft_entry entries[ENTRIES_MAX];
    size_t count = split_entries(slice_make(data + 1, size - 1), entries);
    const struct schema_boot schema = {.has_conf_state = data[0] & 4, .conf_state = snapshot.conf};
    const struct membership_sources in = {.snapshot = &snapshot,
                                          .v2_json = buf_slice(&json),
                                          .entries = entries,
                                          .entry_count = count,
                                          .applied = UINT64_MAX,
                                          .schema = &schema,
                                          .stored = &stored};
    struct v2store out;
    if (membership_replay(&in, &out, NULL) == 0) {
        membership_deinit(&out.membership);
    }
    membership_deinit(&stored);
    buf_deinit(&json);
    return 0;
}
