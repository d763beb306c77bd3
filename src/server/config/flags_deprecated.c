/* SPDX-License-Identifier: Apache-2.0
 *
 * Deprecated names: the --experimental-* flags of etcd 3.5, and the flags that Cairn 0.3.0 renamed.
 *
 * etcd 3.6 accepts the former with a warning and 3.7 rejects them. A member migrated from 3.5 keeps its
 * unit file, so Cairn accepts them at every compatibility version, with the warnings of 3.6 (cli.md
 * 1.4).
 */
#include <string.h>

#include "base/err.h"
#include "base/gocompat.h"
#include "base/log.h"
#include "config/flags.h"

static const struct deprecated_flag {
    const char *name;
    enum flag_id id;     /* the flag that replaces it */
    const char *gate;    /* the gate's name if id is FLAG_ID_FEATURE_GATES, otherwise NULL */
    const char *warning; /* NULL: etcd 3.6 logs no warning */
} deprecated_flags[FLAG_DEPRECATED_COUNT] = {
#define RENAMED(text, ID)                                                                          \
    {                                                                                              \
        "experimental-" text, FLAG_ID_##ID, NULL,                                                  \
            "--experimental-" text                                                                 \
            " is deprecated in v3.6 and will be decommissioned in v3.7. Use '--" text "' instead." \
    }
#define GATE(text, name, warning)                                                                  \
    {                                                                                              \
        "experimental-" text, FLAG_ID_FEATURE_GATES, name, warning                                 \
    }
    RENAMED("bootstrap-defrag-threshold-megabytes", BOOTSTRAP_DEFRAG_THRESHOLD_MEGABYTES),
    RENAMED("compact-hash-check-time", COMPACT_HASH_CHECK_TIME),
    RENAMED("compaction-batch-limit", COMPACTION_BATCH_LIMIT),
    RENAMED("compaction-sleep-interval", COMPACTION_SLEEP_INTERVAL),
    RENAMED("corrupt-check-time", CORRUPT_CHECK_TIME),
    RENAMED("distributed-tracing-address", DISTRIBUTED_TRACING_ADDRESS),
    RENAMED("distributed-tracing-instance-id", DISTRIBUTED_TRACING_INSTANCE_ID),
    RENAMED("distributed-tracing-sampling-rate", DISTRIBUTED_TRACING_SAMPLING_RATE),
    RENAMED("distributed-tracing-service-name", DISTRIBUTED_TRACING_SERVICE_NAME),
    RENAMED("downgrade-check-time", DOWNGRADE_CHECK_TIME),
    RENAMED("enable-distributed-tracing", ENABLE_DISTRIBUTED_TRACING),
    RENAMED("memory-mlock", MEMORY_MLOCK),
    RENAMED("peer-skip-client-san-verification", PEER_SKIP_CLIENT_SAN_VERIFICATION),
    RENAMED("snapshot-catchup-entries", SNAPSHOT_CATCHUP_ENTRIES),
    RENAMED("warning-apply-duration", WARNING_APPLY_DURATION),
    RENAMED("warning-unary-request-duration", WARNING_UNARY_REQUEST_DURATION),
    RENAMED("watch-progress-notify-interval", WATCH_PROGRESS_NOTIFY_INTERVAL),
    GATE(
        "compact-hash-check-enabled", "CompactHashCheck",
        "--experimental-compact-hash-check-enabled is deprecated in 3.6 and will be decommissioned "
        "in 3.7. Use '--feature-gates=CompactHashCheck=true' instead."),
    GATE("enable-lease-checkpoint", "LeaseCheckpoint", NULL),
    GATE("enable-lease-checkpoint-persist", "LeaseCheckpointPersist", NULL),
    GATE("initial-corrupt-check", "InitialCorruptCheck", NULL),
    GATE("stop-grpc-service-on-defrag", "StopGRPCServiceOnDefrag", NULL),
    GATE("txn-mode-write-with-shared-buffer", "TxnModeWriteWithSharedBuffer",
         "--experimental-txn-mode-write-with-shared-buffer is deprecated in v3.6 and will be "
         "decommissioned in v3.7. Use '--feature-gates=TxnModeWriteWithSharedBuffer=true' "
         "instead."),
    {"backup-keep", FLAG_ID_BACKUP_RETENTION, NULL,
     "--backup-keep is deprecated; use --backup-retention instead"},
    {"backup-plain-peers", FLAG_ID_PEER_ALLOW_INSECURE_EXTENSIONS, NULL,
     "--backup-plain-peers is deprecated; use --peer-allow-insecure-extensions instead"},
#undef RENAMED
#undef GATE
};

bool flag_deprecated_find(const char *name, size_t len, size_t *out)
{
    for (size_t i = 0; i < FLAG_DEPRECATED_COUNT; i++) {
        if (strlen(deprecated_flags[i].name) == len &&
            memcmp(deprecated_flags[i].name, name, len) == 0) {
            *out = i;
            return true;
        }
    }
    return false;
}

const char *flag_deprecated_name(size_t alias)
{
    return deprecated_flags[alias].name;
}

enum flag_id flag_deprecated_id(size_t alias)
{
    return deprecated_flags[alias].id;
}

bool flag_deprecated_is_bool(size_t alias)
{
    return deprecated_flags[alias].gate != NULL ||
           flag_spec(deprecated_flags[alias].id)->type == FLAG_BOOL;
}

int flag_deprecated_set(struct flags *f, size_t alias, const char *text, enum flag_source source,
                        struct buf *error)
{
    const struct deprecated_flag *o = &deprecated_flags[alias];
    struct buf gate = BUF_INIT;
    bool value = false;
    int err = 0;
    if (o->gate != NULL) {
        err = gocompat_parse_bool(slice_cstr(text), &value);
        buf_printf(&gate, "%s=%s", o->gate, value ? "true" : "false");
    }
    if (err != 0) {
        buf_append_cstr(error, "parse error");
        err = ERR_INVALID;
    } else {
        err = flag_set(f, o->id, o->gate != NULL ? buf_cstr(&gate) : text, source, error);
    }
    if (err == 0) {
        f->alias_uses[alias]++;
        f->alias_value[alias] = value;
    }
    buf_deinit(&gate);
    return err;
}

void flag_record_spelling(struct flags *f, enum flag_id id, bool is_alias, const char *text)
{
    for (size_t i = 0; flag_is_extension(id) && i < FLAG_DEPRECATED_COUNT; i++) {
        if (deprecated_flags[i].id == id) {
            char **slot = is_alias ? &f->old_name_text[i] : &f->new_name_text[i];
            mem_free(*slot);
            *slot = mem_strdup(text);
        }
    }
}

bool flag_texts_equal(enum flag_id id, const char *a, const char *b)
{
    bool a_value, b_value;
    if (flag_spec(id)->type == FLAG_BOOL && gocompat_parse_bool(slice_cstr(a), &a_value) == 0 &&
        gocompat_parse_bool(slice_cstr(b), &b_value) == 0) {
        return a_value == b_value;
    }
    return strcmp(a, b) == 0;
}

/* Returns true, with a message, if the two names of a renamed flag have different values. */
static bool has_rename_conflict(const struct flags *f, size_t alias, struct buf *error)
{
    const struct deprecated_flag *o = &deprecated_flags[alias];
    const char *old_text = f->old_name_text[alias], *new_text = f->new_name_text[alias];
    if (old_text == NULL || new_text == NULL || flag_texts_equal(o->id, old_text, new_text)) {
        return false;
    }
    buf_printf(error,
               "--%s=%s conflicts with --%s=%s, which is its deprecated name; remove %s from the "
               "flags, the environment and the configuration file",
               flag_spec(o->id)->name, new_text, o->name, old_text, o->name);
    return true;
}

/* Counts how often `list` names the gate, and sets *out_has if any occurrence has this value. */
static size_t count_gate(const char *list, const char *gate, bool value, bool *out_has)
{
    size_t count = 0;
    size_t len = strlen(gate);
    *out_has = false;
    for (const char *p = list; (p = strstr(p, gate)) != NULL; p += len) {
        bool item = false;
        if ((p != list && p[-1] != ',' && p[-1] != ' ') || p[len] != '=') {
            continue;
        }
        struct slice text = slice_cstr(p + len + 1);
        text.len = strcspn(p + len + 1, ", ");
        count++;
        *out_has = *out_has || (gocompat_parse_bool(text, &item) == 0 && item == value);
    }
    return count;
}

static const char *bool_text(bool value)
{
    return value ? "true" : "false";
}

/* Returns true, with a message, if the gate was also given in --feature-gates. */
static bool has_gate_conflict(const struct flags *f, size_t alias, struct buf *error)
{
    const struct deprecated_flag *o = &deprecated_flags[alias];
    bool value = f->alias_value[alias], has_other;
    if (count_gate(flag_text(f, o->id), o->gate, !value, &has_other) <= f->alias_uses[alias]) {
        return false;
    }
    const char *gate_value = bool_text(has_other ? !value : value);
    buf_printf(error,
               "cannot specify both flags: --%s=%s and --feature-gates=%s=%s at the same time, "
               "please just use --feature-gates=%s=%s",
               o->name, bool_text(value), o->gate, gate_value, o->gate, gate_value);
    return true;
}

int flags_deprecated_check(const struct flags *f, struct buf *error)
{
    for (size_t i = 0; i < FLAG_DEPRECATED_COUNT; i++) {
        const struct deprecated_flag *o = &deprecated_flags[i];
        if (has_rename_conflict(f, i, error)) {
            return ERR_INVALID;
        }
        if (f->alias_uses[i] == 0 || flag_is_extension(o->id)) {
            continue;
        }
        if (o->gate != NULL && has_gate_conflict(f, i, error)) {
            return ERR_INVALID;
        }
        if (o->gate == NULL && f->is_set_by_current_name[o->id]) {
            buf_printf(error, "cannot set --%s and --%s at the same time, please use --%s only",
                       o->name, flag_spec(o->id)->name, flag_spec(o->id)->name);
            return ERR_INVALID;
        }
    }
    return 0;
}

void flags_deprecated_warn(const struct flags *f)
{
    for (size_t i = 0; i < FLAG_DEPRECATED_COUNT; i++) {
        if (f->alias_uses[i] > 0 && deprecated_flags[i].warning != NULL) {
            log_warn(deprecated_flags[i].warning);
        }
    }
    for (enum flag_id id = 0; id < FLAG_COUNT; id++) {
        const struct flag_spec *s = flag_spec(id);
        if (s->group == FLAG_GROUP_REMOVED && flag_is_given(f, id)) {
            log_warn("this setting was removed in Cairn 0.5.0; delete it from the configuration",
                     LOG_STR("setting", s->name), LOG_STR("next", s->help));
        }
    }
}
