/* SPDX-License-Identifier: Apache-2.0
 *
 * The server's flag values, read from the command line, the environment or a file with etcd's
 * rules.
 *
 * One table (flags.def) gives the name, type, default, file key and support of each flag. The
 * parsers, --help and the man page are all driven by it. A value is stored as text and, for numeric
 * types, also as a number. The syntax is that of Go's `flag` package, not GNU's.
 *
 * Ownership: struct flags owns its strings.
 * Thread: any, at startup.
 * Errors: ERR_INVALID unless stated otherwise, with etcd's message appended to `error`.
 * See cli.md 1.1-1.5; test/unit/config/flags_test.c.
 */
#ifndef CONFIG_FLAGS_H
#define CONFIG_FLAGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/strv.h"
#include "schema/compat_pin.h"

enum flag_type {
    FLAG_STRING,
    FLAG_CHOICE,
    FLAG_BOOL,
    FLAG_INT,
    FLAG_UINT,
    FLAG_UINT32,
    FLAG_DURATION,
    FLAG_URLS,
    FLAG_ORIGINS, /* URLs, or * */
    FLAG_STRINGS,
    FLAG_UNIQUE, /* strings, sorted and deduplicated unless they come from a file */
    FLAG_GATES,
};

enum flag_group {
    FLAG_GROUP_MEMBER,
    FLAG_GROUP_CLUSTERING,
    FLAG_GROUP_SECURITY,
    FLAG_GROUP_AUTH,
    FLAG_GROUP_PROFILING,
    FLAG_GROUP_LOGGING,
    FLAG_GROUP_BEHAVIOUR,
    FLAG_GROUP_COMMAND,
    /* The groups of Cairn's own settings. */
    FLAG_GROUP_JOIN,
    FLAG_GROUP_STANDBY,
    FLAG_GROUP_BACKUP,
    FLAG_GROUP_REPAIR,
    FLAG_GROUP_LIMITS,
    FLAG_GROUP_AUDIT,
    FLAG_GROUP_PEER,
    FLAG_GROUP_PKI,
    FLAG_GROUP_COMPAT,
    FLAG_GROUP_COUNT,   /* of the groups that the help shows */
    FLAG_GROUP_REMOVED, /* the settings of config/removed.def; `help` is the advice */
};

/* Whether a flag is implemented. flags.def describes the values. */
enum flag_support { FLAG_WORKS, FLAG_SECRET, FLAG_IGNORED };

enum flag_id {
#define FLAG(group, name, id, type, def, key, choices, support, help) FLAG_ID_##id,
#include "config/flags.def"
#undef FLAG
    FLAG_COUNT
};

enum flag_source { FLAG_BY_DEFAULT, FLAG_BY_ENV, FLAG_BY_COMMAND, FLAG_BY_FILE };

struct flag_value {
    char *text;
    int64_t number; /* BOOL: 0 or 1; UINT: the bit pattern; DURATION: nanoseconds */
    enum flag_source source;
};

enum {
    FLAG_DEPRECATED_COUNT = 25, /* the aliases of flags_deprecated.c */
    FLAG_REMOVED_COUNT = 10,    /* the settings of flags_removed.c */
    FLAG_UNKNOWN_KEYS_MAX = 100,
};

struct flags {
    struct flag_value values[FLAG_COUNT];
    bool is_set_by_current_name[FLAG_COUNT];  /* not through a deprecated alias */
    size_t alias_uses[FLAG_DEPRECATED_COUNT]; /* how often each deprecated alias was given */
    bool alias_value[FLAG_DEPRECATED_COUNT];  /* the last value, for aliases of feature gates */
    /* For Cairn's renamed flags: the last value given under each name, or NULL. */
    char *old_name_text[FLAG_DEPRECATED_COUNT];
    char *new_name_text[FLAG_DEPRECATED_COUNT];
    /* The pin that is known before parsing, or NULL. It selects the etcd version whose flags and
     * variables are accepted. */
    const struct compat_rules *syntax;
    bool is_etcd_name; /* with the syntax of 3.5: ignore the variables of later flags, as it does */
    struct flag_value removed[FLAG_REMOVED_COUNT]; /* `text` is NULL if it was not given */
    char *replaced_list;       /* the --initial-cluster that --join has replaced, or NULL */
    struct strv command_names; /* flag names used on the command line, without duplicates */
    struct strv unknown_keys;  /* ignored keys of the file, at most FLAG_UNKNOWN_KEYS_MAX */
};

struct flag_spec {
    enum flag_group group;
    const char *name; /* "": available only in the file, as in etcd */
    enum flag_type type;
    const char *def;
    const char *file_key; /* "": not available in the file */
    const char *choices;  /* separated by | */
    enum flag_support support;
    const char *help;
};

/* Returns the flag's row of flags.def. */
const struct flag_spec *flag_spec(enum flag_id id);
/* Sets all flags to their defaults. */
void flags_init(struct flags *f);
/* Frees the values. */
void flags_deinit(struct flags *f);

/* Parses the command line, without the program name. Its --compatibility-version replaces f->syntax.
 * Returns:
 * - ERR_INVALID for a usage error (exit status 2);
 * - ERR_UNSUPPORTED for an argument that is not a flag (logged, exit status 1);
 * - ERR_END for --help or -h. */
MUST_USE int flags_parse(struct flags *f, char *const *argv, size_t count, struct buf *error);
/* Returns true for a setting that etcd does not have: every row of flags.def after --help. */
bool flag_is_extension(enum flag_id id);
/* Finds the setting of an environment variable: ETCD_<NAME> for etcd's flags except --help and
 * --version, CAIRN_<NAME> for extensions, and ETCD_<NAME> for the extensions of version 0.2.0. Returns
 * false for any other variable. */
bool flag_of_variable(const char *variable, enum flag_id *out);
/* Returns true for an ETCD_* variable of version 0.2.0 whose setting is safe to leave at its default. */
bool flag_is_tuning_alias(const char *variable);
/* Calls flag_record_spelling for a variable that loses to another source and is not applied. */
void flags_record_variable(struct flags *f, const char *name, const char *value);
/* Applies one environment variable. Call it once per variable, because feature gates accumulate.
 * ERR_NOT_FOUND: the name is unknown or the value is empty. ERR_EXISTS: the flag of the same name
 * is on the command line. ERR_INVALID: bad value, described in *error. */
MUST_USE int flags_apply_variable(struct flags *f, const char *name, const char *value,
                                  struct buf *error);
/* Resets all flags except --config-file to their defaults, and applies a YAML or JSON file. `error`
 * must be empty.
 * ERR_UNSUPPORTED means that etcd prints the message to stderr unchanged, instead of logging it. */
MUST_USE int flags_apply_file(struct flags *f, struct slice content, struct buf *error);

/* Parses and sets one value. Feature gates are appended to the current list, and an empty URL list
 * keeps the current value. On failure, appends the cause ("parse error", "invalid value", ...) to
 * `error`. */
MUST_USE int flag_set(struct flags *f, enum flag_id id, const char *text, enum flag_source source,
                      struct buf *error);
/* Returns the value as text. It is valid until the flag is set again. */
const char *flag_text(const struct flags *f, enum flag_id id);
/* Returns the value of a BOOL flag. */
bool flag_bool(const struct flags *f, enum flag_id id);
/* Returns the value of an INT flag, or a DURATION in nanoseconds. */
int64_t flag_int(const struct flags *f, enum flag_id id);
/* Returns the value of an unsigned flag. */
uint64_t flag_uint(const struct flags *f, enum flag_id id);
/* Returns a DURATION in milliseconds, or 0 if it is negative. */
uint64_t flag_ms(const struct flags *f, enum flag_id id);
/* Returns true if the flag was set from any source, even to its default. */
bool flag_is_given(const struct flags *f, enum flag_id id);
/* Appends the items of a list flag to `out`, split as Go does: an explicitly empty value is one
 * empty item, which matches nothing. Only an unset, empty flag has no items. */
void flag_list(const struct flags *f, enum flag_id id, struct strv *out);
/* Returns true if flag_list would return at least one item. */
bool flag_has_items(const struct flags *f, enum flag_id id);
/* Returns true if the value's text equals the default. */
bool flag_is_default(const struct flags *f, enum flag_id id);

/* Finds the index of a deprecated alias, which stands for a flag or for one feature gate. */
bool flag_deprecated_find(const char *name, size_t len, size_t *out);
/* Returns the alias's name, without dashes. */
const char *flag_deprecated_name(size_t alias);
/* Returns the flag that the alias sets. */
enum flag_id flag_deprecated_id(size_t alias);
/* Returns true if the alias takes a boolean. */
bool flag_deprecated_is_bool(size_t alias);
/* Like flag_set, through an alias. */
MUST_USE int flag_deprecated_set(struct flags *f, size_t alias, const char *text,
                                 enum flag_source source, struct buf *error);
/* Records that flag `id` was given as `text` under its old name (`is_alias`) or its current name,
 * for flags_deprecated_check. Does nothing unless the flag is one of Cairn's renamed flags. */
void flag_record_spelling(struct flags *f, enum flag_id id, bool is_alias, const char *text);
/* Returns true if two texts are the same value of the flag, such as "1" and "true". */
bool flag_texts_equal(enum flag_id id, const char *a, const char *b);
/* Rejects a setting that was given by both its alias and its current name: always for etcd's flags,
 * with the message of etcd 3.6, and for Cairn's own flags if the values differ. */
MUST_USE int flags_deprecated_check(const struct flags *f, struct buf *error);
/* Logs a warning for each alias and each removed setting that was used. For etcd's flags, it is the
 * warning of etcd 3.6. */
void flags_deprecated_warn(const struct flags *f);

/* Finds the index of a setting that the etcd version `pin` has and etcd 3.7 lacks. `pin` may be NULL. */
bool flag_removed_find(const struct compat_rules *pin, const char *name, size_t len, size_t *out);
/* Returns true for a flag of etcd 3.7 that etcd 3.5 lacks under this name. */
bool flag_is_after_3_5(const char *name);
/* Returns true if the removed setting takes a boolean. */
bool flag_removed_is_bool(size_t index);
/* Records the value of a removed setting. */
void flag_removed_set(struct flags *f, size_t index, const char *text, enum flag_source source);
/* Returns ERR_UNSUPPORTED if a removed setting asks for a feature that Cairn lacks. `is_initialized`:
 * the member has data. `error` must be empty. */
MUST_USE int flags_removed_check(const struct flags *f, bool is_initialized, struct buf *error);

/* Appends the synopsis, with the program name etcd or cairn. cairn's includes examples. Lines wrap
 * at `width` columns; 0 disables wrapping, as in etcd. */
void flags_usage(struct buf *out, bool is_etcd, size_t width);
/* Appends the list of all flags, by group, wrapped like flags_usage. */
void flags_help(struct buf *out, size_t width);
/* Like flags_help, for the twenty flags that most clusters need. */
void flags_help_usual(struct buf *out, size_t width);
/* Appends the man page cairn(1). `commands` is the section about subcommands, in man format. */
void flags_man(struct slice commands, struct buf *out);

/* Validates a list of feature gates (cli.md 1.5). */
MUST_USE int gates_check(const char *list, struct buf *error);
/* Returns the state of gate `name` in a validated list. If the list does not name it, AllAlpha or
 * AllBeta applies, and then its default. */
bool gate_is_on(const char *list, const char *name);
struct gate_state {
    const char *name;
    const char *stage; /* "ALPHA" or "BETA" */
    bool is_on;
};
/* Returns gate `i`, in order of name. Returns false after the last one. */
bool gate_at(const char *list, size_t i, struct gate_state *out);
/* Appends the gates that the list sets, sorted, as the startup log line shows them. */
void gates_text(const char *list, struct buf *out);

#endif
