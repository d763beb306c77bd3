/* SPDX-License-Identifier: Apache-2.0 */
#include "schema/compat_version.h"

#include <stdio.h>

#include "base/err.h"
#include "base/wire_scan.h"

static const struct compat_rules RULES[] = {
    {
        .compat_version = COMPAT_3_5,
        .version = {3, 5, 0},
        .server_version = "3.5.30",
        .encoding = RAFTPB_ZEROS,
        .message_has_snapshot = true,
        .start_needs_snap_file = true,
        .accepts_v2_entries = true,
        .accepts_unknown_sort_order = true,
        .keys_only_keeps_lease = true,
        .root_role_as_stored = true,
        .txn_puts_first = true,
        .txn_key_before_lease = true,
    },
    {
        .compat_version = COMPAT_3_6,
        .version = {3, 6, 0},
        .server_version = "3.6.14",
        .encoding = RAFTPB_ZEROS,
        .writes_storage_version = true,
        .message_has_vote = true,
        .start_needs_snap_file = true,
        .accepts_v2_entries = true,
        .version_has_storage = true,
        .status_has_quota = true,
        .hash_kv_has_rev = true,
        .accepts_unknown_alarm = true,
        .keys_only_keeps_lease = true,
        .txn_key_before_lease = true,
    },
    {
        .compat_version = COMPAT_3_7,
        .version = {3, 7, 0},
        .server_version = "3.7.1",
        .encoding = RAFTPB_SPARSE,
        .writes_storage_version = true,
        .version_has_storage = true,
        .status_has_quota = true,
        .hash_kv_has_rev = true,
        .accepts_unknown_alarm = true,
    },
};

const struct compat_rules *compat_rules(enum compat_version compat_version)
{
    size_t i = (size_t)compat_version - COMPAT_3_5;
    ensure(i < ARRAY_LEN(RULES));
    ensure(RULES[i].compat_version == compat_version);
    return &RULES[i];
}

const struct compat_state *compat_fixed(enum compat_version version)
{
    static const struct compat_state now[] = {
        {.rules = &RULES[0]}, {.rules = &RULES[1]}, {.rules = &RULES[2]}};
    _Static_assert(ARRAY_LEN(now) == ARRAY_LEN(RULES), "one row per compatibility version");
    return &now[compat_rules(version) - RULES];
}

/* ---- versions ---- */

static size_t number_parse(struct slice s, uint32_t *out)
{
    uint64_t v = 0;
    size_t n = 0;
    while (n < s.len && s.data[n] >= '0' && s.data[n] <= '9') {
        v = v * 10 + (uint64_t)(s.data[n] - '0');
        if (v > UINT32_MAX) {
            return 0;
        }
        n++;
    }
    *out = (uint32_t)v;
    return n;
}

int semver_parse(struct slice text, struct semver *out)
{
    uint32_t part[3] = {0, 0, 0};
    unsigned count = 0;
    if (text.data == NULL) {
        return ERR_MALFORMED;
    }
    if (text.len > 0 && text.data[0] == 'v') {
        text = slice_skip(text, 1);
    }
    for (;;) {
        size_t n = number_parse(text, &part[count]);
        if (n == 0) {
            return ERR_MALFORMED;
        }
        text = slice_skip(text, n);
        if (++count == 3 || text.len == 0 || text.data[0] != '.') {
            break;
        }
        text = slice_skip(text, 1);
    }
    if (text.len > 0 && text.data[0] != '-' && text.data[0] != '+') {
        return ERR_MALFORMED;
    }
    *out = (struct semver){part[0], part[1], part[2]};
    return 0;
}

void semver_format(struct semver v, char out[SEMVER_TEXT_MAX])
{
    (void)snprintf(out, SEMVER_TEXT_MAX, "%u.%u.%u", v.major, v.minor, v.patch);
}

int semver_compare(struct semver a, struct semver b)
{
    const uint32_t x[3] = {a.major, a.minor, a.patch};
    const uint32_t y[3] = {b.major, b.minor, b.patch};
    for (int i = 0; i < 3; i++) {
        if (x[i] != y[i]) {
            return x[i] < y[i] ? -1 : 1;
        }
    }
    return 0;
}

static struct semver to_minor(struct semver v)
{
    return (struct semver){v.major, v.minor, 0};
}

/* ---- compatibility version ---- */

int compat_from_semver(struct semver v, enum compat_version *out)
{
    if (v.major != 3 || v.minor < COMPAT_3_5 || v.minor > COMPAT_3_7) {
        return ERR_VERSION;
    }
    *out = (enum compat_version)v.minor;
    return 0;
}

int compat_detect(struct semver storage, struct semver cluster, enum compat_version *out)
{
    const struct semver lowest = {3, COMPAT_3_5, 0};
    const struct semver recorded[] = {storage, cluster};
    struct semver highest = {0};
    for (size_t i = 0; i < ARRAY_LEN(recorded); i++) {
        if (!semver_is_undecided(recorded[i]) &&
            semver_compare(to_minor(recorded[i]), highest) > 0) {
            highest = to_minor(recorded[i]);
        }
    }
    if (semver_is_none(highest)) {
        return ERR_NOT_FOUND;
    }
    return compat_from_semver(semver_compare(highest, lowest) < 0 ? lowest : highest, out);
}

enum compat_version compat_lowest(struct semver cluster)
{
    uint32_t minor = cluster.minor;
    if (minor < COMPAT_3_5) {
        return COMPAT_3_5;
    }
    return minor > COMPAT_LATEST ? COMPAT_LATEST : (enum compat_version)minor;
}

enum compat_version compat_highest(struct semver cluster)
{
    return compat_lowest((struct semver){cluster.major, cluster.minor + 1, 0});
}

/* ---- storage version ---- */

struct semver compat_storage_detect(struct slice storage_version, uint64_t consistent_index,
                                    uint64_t term)
{
    struct semver v;
    if (storage_version.len > 0 && semver_parse(storage_version, &v) == 0) {
        return v;
    }
    if (consistent_index != 0 && term != 0) {
        return (struct semver){3, 5, 0};
    }
    return (struct semver){0, 0, 0};
}

int compat_storage_next(struct semver storage, struct semver cluster, struct semver wal_min,
                        struct compat_storage_step *out)
{
    *out = (struct compat_storage_step){COMPAT_STORAGE_KEEP, storage};
    if (semver_is_undecided(cluster)) {
        return 0;
    }
    if (semver_is_none(storage)) {
        return ERR_NOT_FOUND;
    }
    struct semver from = to_minor(storage);
    struct semver to = to_minor(cluster);
    if (from.major != 3 || to.major != 3 || to.minor < COMPAT_3_5 || to.minor > COMPAT_3_7 ||
        from.minor < COMPAT_3_5 || from.minor > COMPAT_3_7) {
        return ERR_VERSION;
    }
    if (semver_compare(from, to) == 0) {
        return 0;
    }
    if (to.minor > from.minor) {
        *out = (struct compat_storage_step){COMPAT_STORAGE_SET, {3, from.minor + 1, 0}};
        return 0;
    }
    if (!semver_is_none(wal_min) && semver_compare(to, wal_min) < 0) {
        return ERR_AGAIN;
    }
    struct semver down = {3, from.minor - 1, 0};
    ensure(from.minor > COMPAT_3_5);
    out->action = down.minor == COMPAT_3_5 ? COMPAT_STORAGE_DELETE : COMPAT_STORAGE_SET;
    out->version = down;
    return 0;
}

/* ---- entries ---- */

enum { FIELD_DOWNGRADE_VERSION_TEST = 9900 };

/* Returns the content of the current field, or an empty slice if it is not length-delimited. */
static struct slice field_bytes(const struct wire_scan *s)
{
    return s->type == WIRE_LEN ? s->bytes : SLICE_NULL;
}

struct semver compat_entry_min_version(struct slice data)
{
    struct semver min = {0, 0, 0};
    struct wire_scan s;
    for (wire_scan_init(&s, data); wire_scan_next_strict(&s);) {
        if (s.field != FIELD_DOWNGRADE_VERSION_TEST) {
            continue;
        }
        struct wire_scan inner;
        struct semver v;
        min = (struct semver){3, 6, 0};
        for (wire_scan_init(&inner, field_bytes(&s)); wire_scan_next_strict(&inner);) {
            if (inner.field == 1 && semver_parse(field_bytes(&inner), &v) == 0 &&
                semver_compare(v, min) > 0) {
                min = v;
            }
        }
    }
    return min;
}
