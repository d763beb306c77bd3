/* SPDX-License-Identifier: Apache-2.0 */
#include "config/sources.h"

#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "base/strv.h"
#include "os/os.h"
#include "config/config.h"
#include "config/redact.h"

enum { CONFIG_FILE_BYTES_MAX = 1 << 20, RC_CONTINUE = -1, RC_ERROR = 1, RC_PANIC = 2 };

const char *config_file_path(const struct flags *f)
{
    const char *file = flag_text(f, FLAG_ID_CONFIG_FILE);
    if (file[0] == 0) {
        file = os_getenv("ETCD_CONFIG_FILE");
    }
    return file == NULL || file[0] == 0 ? NULL : file;
}

/* ---- environment ---- */

struct env_scan {
    struct flags *flags;
    bool has_file;          /* only Cairn's own settings are read */
    struct strv names;      /* the ETCD_* and CAIRN_* variables, without duplicates */
    struct strv unused;     /* unknown or empty */
    struct strv conflicts;  /* their flag is on the command line */
    bool ignored_retention; /* ETCD_BACKUP_KEEP was invalid */
    struct buf *error;
};

static void log_conflict(const char *name)
{
    log_at_(LOG_FATAL, NULL,
            "conflicting environment variable is shadowed by corresponding command-line flag "
            "(either unset environment variable or disable flag))",
            LOG_STR("environment-variable", name));
}

static bool is_cairn_variable(const char *name)
{
    return strncmp(name, "CAIRN_", 6) == 0;
}

static void log_unknown(const char *name, const char *value)
{
    if (is_cairn_variable(name)) {
        log_warn(
            "unrecognized environment variable", LOG_STR("environment-variable", name),
            LOG_STR("next", "check the spelling; settings that etcd has use the prefix ETCD_"));
        return;
    }
    struct buf entry = BUF_INIT;
    buf_printf(&entry, "%s=", name);
    redact_setting(name, value, &entry);
    log_warn("unrecognized environment variable",
             LOG_STR("environment-variable", buf_cstr(&entry)));
    buf_deinit(&entry);
}

static void log_used(const char *name, const char *value)
{
    struct buf shown = BUF_INIT;
    redact_setting(name, value, &shown);
    log_info("recognized and used environment variable", LOG_STR("variable-name", name),
             LOG_STR("variable-value", buf_cstr(&shown)));
    buf_deinit(&shown);
}

static bool is_extension_variable(const char *name, enum flag_id *out_id)
{
    return flag_of_variable(name, out_id) && flag_is_extension(*out_id);
}

/* etcd ignores such a variable, so a deployment script may use the name for something else. */
static bool is_unusable_alias(const char *name, const char *value)
{
    struct flags alone;
    struct buf error = BUF_INIT;
    if (value[0] == 0 || !flag_is_tuning_alias(name)) {
        return false;
    }
    flags_init(&alone);
    bool is_unusable = flags_apply_variable(&alone, name, value, &error) != 0 ||
                       config_check_backup_schedule(&alone, &error) != 0;
    if (is_unusable) {
        log_warn("ignoring an environment variable with an invalid value",
                 LOG_STR("variable-name", name), LOG_STR("error", buf_cstr(&error)));
    }
    flags_deinit(&alone);
    buf_deinit(&error);
    return is_unusable;
}

static int on_variable(void *arg, const char *name, const char *value)
{
    struct env_scan *w = arg;
    enum flag_id id;
    bool is_read;
    if (is_cairn_variable(name)) {
        is_read = value[0] != 0;
    } else if (w->has_file) {
        is_read = value[0] != 0 && is_extension_variable(name, &id);
    } else {
        is_read = strncmp(name, "ETCD_", 5) == 0;
    }
    if (!is_read || strv_contains(&w->names, name)) {
        return 0;
    }
    if (is_unusable_alias(name, value)) {
        w->ignored_retention = w->ignored_retention || strcmp(name, "ETCD_BACKUP_KEEP") == 0;
    } else {
        strv_add(&w->names, slice_cstr(name));
    }
    return 0;
}

/* Resolves an extension that has several sources, and returns whether this variable is applied.
 * Variables arrive sorted, so CAIRN_* comes before ETCD_*. */
static bool takes_precedence(struct env_scan *w, enum flag_id id, const char *name,
                             const char *value)
{
    enum flag_source source = w->flags->values[id].source;
    if (source == FLAG_BY_FILE && id == FLAG_ID_COMPATIBILITY_VERSION) {
        /* Either choice could upgrade the cluster unintentionally. */
        if (!flag_texts_equal(id, flag_text(w->flags, id), value)) {
            buf_clear(w->error);
            buf_printf(w->error,
                       "conflicting environment variable %s: it is %s, but the configuration file "
                       "sets compatibility-version to %s. Make them equal, or remove one",
                       name, value, flag_text(w->flags, id));
        }
        return false;
    }
    if (source == FLAG_BY_FILE) {
        log_warn(is_cairn_variable(name)
                     ? "environment variable overrides the configuration file"
                     : "environment variable is ignored because the configuration file has the "
                       "same setting",
                 LOG_STR("variable-name", name));
        return is_cairn_variable(name);
    }
    if (source != FLAG_BY_ENV) {
        return true;
    }
    if (flag_spec(id)->group != FLAG_GROUP_REMOVED &&
        !flag_texts_equal(id, flag_text(w->flags, id), value)) {
        buf_clear(w->error);
        buf_printf(w->error,
                   "%s and another environment variable set --%s to different values; keep only "
                   "the CAIRN_* variable with the flag's current name",
                   name, flag_spec(id)->name);
    }
    return false;
}

/* Like etcd, applies the values in sorted order and reports conflicts afterwards. The last invalid
 * value is the one reported. */
static void apply_variable(struct env_scan *w, const char *name)
{
    struct buf error = BUF_INIT;
    const char *value = os_getenv(name);
    enum flag_id id;
    if (value == NULL) {
        return;
    }
    if (value[0] != 0 && is_extension_variable(name, &id) &&
        !takes_precedence(w, id, name, value)) {
        flags_record_variable(w->flags, name, value);
        return;
    }
    int err = flags_apply_variable(w->flags, name, value, &error);
    if (err == 0) {
        log_used(name, value);
    } else if (err == ERR_INVALID) {
        buf_clear(w->error);
        buf_append_slice(w->error, buf_slice(&error));
    } else {
        strv_add(err == ERR_EXISTS ? &w->conflicts : &w->unused, slice_cstr(name));
    }
    buf_deinit(&error);
}

/* Reports in the order of the environment and stops at the first conflict, as etcd does. */
static int on_report(void *arg, const char *name, const char *value)
{
    struct env_scan *w = arg;
    if (strv_contains(&w->conflicts, name)) {
        log_conflict(name);
        return 1;
    }
    if (strv_contains(&w->unused, name)) {
        log_unknown(name, value);
    }
    return 0;
}

/* Other empty variables count as not set. This one could silently drop an intended pin. */
static int reject_empty_pin(void *error, const char *name, const char *value)
{
    enum flag_id id;
    if (value[0] == 0 && flag_of_variable(name, &id) && id == FLAG_ID_COMPATIBILITY_VERSION) {
        buf_clear(error);
        buf_printf(error, "%s is empty; set it to one of %s, or unset it", name,
                   flag_spec(id)->choices);
    }
    return 0;
}

static int apply_variables(struct flags *f, bool has_file, struct buf *error)
{
    struct env_scan w = {.flags = f, .has_file = has_file, .error = error};
    (void)os_getenv_each(on_variable, &w);
    strv_sort(&w.names);
    for (size_t i = 0; i < w.names.count; i++) {
        apply_variable(&w, w.names.items[i]);
    }
    /* The value may be a typing error, and the default could delete what it was meant to keep. */
    if (w.ignored_retention && !flag_is_given(f, FLAG_ID_BACKUP_RETENTION)) {
        log_warn("no backup expires until the retention is corrected");
        (void)!flag_set(f, FLAG_ID_BACKUP_RETENTION, "all", FLAG_BY_ENV, error);
    }
    (void)os_getenv_each(reject_empty_pin, error);
    (void)os_getenv_each(on_report, &w);
    bool is_conflict = w.conflicts.count > 0;
    if (is_conflict) {
        buf_clear(error);
    }
    strv_deinit(&w.names);
    strv_deinit(&w.unused);
    strv_deinit(&w.conflicts);
    return is_conflict || error->len > 0 ? RC_ERROR : RC_CONTINUE;
}

int config_load_extension_variables(struct flags *f, struct buf *error)
{
    return apply_variables(f, true, error);
}

int config_load_environment(struct flags *f, struct buf *error)
{
    const char *version = os_getenv("ETCD_VERSION");
    if (version != NULL && version[0] != 0) {
        log_warn("cannot set special environment variable", LOG_STR("key", "ETCD_VERSION"),
                 LOG_STR("value", version));
        os_unsetenv("ETCD_VERSION");
    }
    return apply_variables(f, false, error);
}

/* ---- file ---- */

int config_check_discarded_flags(const struct flags *f, struct buf *error)
{
    if (flag_is_given(f, FLAG_ID_COMPATIBILITY_VERSION)) {
        buf_append_cstr(error, "--compatibility-version cannot be used with a configuration file; "
                               "move it to the file or to CAIRN_COMPATIBILITY_VERSION");
        return RC_ERROR;
    }
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        enum flag_id id = (enum flag_id)i;
        if (flag_is_extension(id) && flag_is_given(f, id)) {
            log_warn("flag is ignored because a configuration file is used; move the setting to "
                     "the file or to its CAIRN_* variable",
                     LOG_STR("flag", flag_spec(id)->name));
        }
    }
    return RC_CONTINUE;
}

int config_load_file(struct flags *f, struct env_disk *disk, const char *path, struct buf *error)
{
    struct buf content = BUF_INIT;
    int rc = RC_ERROR;
    int err = env_read_file(disk, path, CONFIG_FILE_BYTES_MAX, &content);
    if (err == ERR_TOO_LARGE) {
        buf_printf(error, "open %s: larger than 1 MiB", path);
    } else if (err != 0) {
        buf_printf(error, "open %s: ", path);
        os_append_errno(error);
    } else if ((err = flags_apply_file(f, buf_slice(&content), error)) == ERR_UNSUPPORTED) {
        bool is_panic = strncmp(buf_cstr(error), "panic: ", 7) == 0;
        buf_append_byte(error, '\n');
        (void)!os_write(OS_STDERR, buf_slice(error));
        buf_clear(error);
        rc = is_panic ? RC_PANIC : RC_ERROR;
    } else if (err == 0) {
        rc = RC_CONTINUE;
    }
    buf_deinit(&content);
    return rc;
}
