/* SPDX-License-Identifier: Apache-2.0
 *
 * The settings of etcd's v2 API, v2 proxy and v2 discovery, which etcd 3.6 and 3.7 have removed.
 *
 * A member that is pinned to an older version replaces that version's binary, so it accepts them.
 * They have no effect. A value that asks for one of these features is an error, because ignoring it
 * would turn a proxy into a member, or form a cluster of one.
 *
 * Conversely, etcd 3.5 ignores the variables of the flags that later versions added.
 */
#include <string.h>

#include "base/err.h"
#include "base/gocompat.h"
#include "base/log.h"
#include "config/flags.h"

enum removed_id { ENABLE_V2, PROXY, DISCOVERY };

static const struct {
    const char *name;
    enum compat_version last; /* the last etcd that has it */
} removed_flags[FLAG_REMOVED_COUNT] = {
    [ENABLE_V2] = {"enable-v2", COMPAT_3_5},
    [PROXY] = {"proxy", COMPAT_3_5},
    [DISCOVERY] = {"discovery", COMPAT_3_6},
    /* These only tune the features above. */
    {"discovery-proxy", COMPAT_3_6},
    {"experimental-enable-v2v3", COMPAT_3_5},
    {"proxy-dial-timeout", COMPAT_3_5},
    {"proxy-failure-wait", COMPAT_3_5},
    {"proxy-read-timeout", COMPAT_3_5},
    {"proxy-refresh-interval", COMPAT_3_5},
    {"proxy-write-timeout", COMPAT_3_5},
};

bool flag_is_after_3_5(const char *name)
{
    static const char *const names[] = {"bootstrap-defrag-threshold-megabytes",
                                        "compact-hash-check-time",
                                        "compaction-batch-limit",
                                        "compaction-sleep-interval",
                                        "corrupt-check-time",
                                        "downgrade-check-time",
                                        "enable-distributed-tracing",
                                        "feature-gates",
                                        "log-format",
                                        "max-learners",
                                        "memory-mlock",
                                        "peer-skip-client-san-verification",
                                        "snapshot-catchup-entries",
                                        "warning-apply-duration",
                                        "warning-unary-request-duration",
                                        "watch-progress-notify-interval"};
    bool is_later =
        strncmp(name, "distributed-tracing-", 20) == 0 ||
        (strncmp(name, "discovery-", 10) == 0 && strncmp(name, "discovery-srv", 13) != 0 &&
         strcmp(name, "discovery-fallback") != 0);
    for (size_t i = 0; !is_later && i < ARRAY_LEN(names); i++) {
        is_later = strcmp(name, names[i]) == 0;
    }
    return is_later;
}

bool flag_removed_find(const struct compat_rules *pin, const char *name, size_t len, size_t *out)
{
    for (size_t i = 0; pin != NULL && i < FLAG_REMOVED_COUNT; i++) {
        if (pin->compat_version <= removed_flags[i].last &&
            slice_equal_cstr(slice_make(name, len), removed_flags[i].name)) {
            *out = i;
            return true;
        }
    }
    return false;
}

bool flag_removed_is_bool(size_t index)
{
    return index == ENABLE_V2;
}

void flag_removed_set(struct flags *f, size_t index, const char *text, enum flag_source source)
{
    mem_free(f->removed[index].text);
    f->removed[index] = (struct flag_value){.text = mem_strdup(text), .source = source};
}

/* Returns "" unless the setting was given and the member's pin has it. */
static const char *value_of(const struct flags *f, enum removed_id id)
{
    const struct compat_rules *pin =
        compat_pin_resolve(flag_text(f, FLAG_ID_COMPATIBILITY_VERSION));
    bool is_known = pin != NULL && pin->compat_version <= removed_flags[id].last;
    return is_known && f->removed[id].text != NULL ? f->removed[id].text : "";
}

int flags_removed_check(const struct flags *f, bool is_initialized, struct buf *error)
{
    const char *proxy = value_of(f, PROXY), *enable_v2 = value_of(f, ENABLE_V2);
    bool wants_v2 = enable_v2[0] != 0;
    (void)!gocompat_parse_bool(slice_cstr(enable_v2), &wants_v2);
    /* Installers such as Kubespray set the variable although no client uses the v2 API. */
    if (wants_v2 && f->removed[ENABLE_V2].source == FLAG_BY_COMMAND) {
        buf_append_cstr(error, "--enable-v2: the v2 API is not supported. When no client needs it, "
                               "remove the flag on all members");
    } else if (wants_v2) {
        log_warn("the v2 API is not supported; enable-v2 has no effect");
    }
    /* As in etcd, an existing data directory takes precedence over both. */
    if (error->len == 0 && !is_initialized && proxy[0] != 0 && strcmp(proxy, "off") != 0) {
        buf_append_cstr(error, "--proxy: the v2 proxy is not supported. Use `etcd gateway` or "
                               "`etcd grpc-proxy`, or set it to off to start a member");
    }
    if (error->len == 0 && !is_initialized && value_of(f, DISCOVERY)[0] != 0) {
        buf_append_cstr(error, "--discovery: v2 discovery is not supported. Use --initial-cluster, "
                               "--discovery-srv or --discovery-endpoints");
    }
    return error->len == 0 ? 0 : ERR_UNSUPPORTED;
}
