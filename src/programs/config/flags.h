/* SPDX-License-Identifier: Apache-2.0
 *
 * config/flags: values of all flags from command line, environment or file, as etcd takes them.
 *
 * Design      One table (flags.def) says name, type, default, file key and support of each flag;
 *             the parser, the environment, the file, --help and the man page are made from it. A
 *             value is kept as text and, for numbers, as a number. Syntax is Go's `flag`, not
 *             GNU's.
 * Ownership   struct flags owns its texts. Thread any, at start.
 * Failure     ERR_INVALID with etcd's text appended to *error.
 * See         cli.md 1.1-1.5; test/unit/config/flags_test.c.
 */
#ifndef CONFIG_FLAGS_H
#define CONFIG_FLAGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/strv.h"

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
    FLAG_UNIQUE, /* strings, sorted, each once; those of a file stay as they are */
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
    FLAG_GROUP_COUNT,
};

enum flag_support { FLAG_WORKS, FLAG_SECRET, FLAG_IGNORED, FLAG_REFUSED };

enum flag_id {
#define FLAG(group, name, id, type, def, key, choices, support, help) FLAG_ID_##id,
#include "config/flags.def"
#undef FLAG
    FLAG_COUNT
};

enum flag_source { FLAG_BY_DEFAULT, FLAG_BY_ENV, FLAG_BY_COMMAND, FLAG_BY_FILE };

struct flag_value {
    char *text;
    int64_t number; /* BOOL 0/1; INT; UINT bits; DURATION in ns */
    enum flag_source source;
};

enum {
    FLAG_DEPRECATED_COUNT = 23, /* --experimental-* names (flags_deprecated.c) */
    FLAG_UNKNOWN_KEYS_MAX = 100,
};

struct flags {
    struct flag_value values[FLAG_COUNT];
    bool is_set_by_current_name[FLAG_COUNT];  /* given by its present name */
    size_t alias_uses[FLAG_DEPRECATED_COUNT]; /* how often this old name was given */
    bool alias_value[FLAG_DEPRECATED_COUNT];  /* of a gate */
    struct strv command_names;                /* names used on the command line, each once */
    struct strv unknown_keys;                 /* of the file: without effect; so many are told */
};

struct flag_spec {
    enum flag_group group;
    const char *name; /* "" = only in the file, as in etcd */
    enum flag_type type;
    const char *def;
    const char *file_key; /* "" = none */
    const char *choices;  /* separated by | */
    enum flag_support support;
    const char *help;
};

const struct flag_spec *flag_spec(enum flag_id id);
/* Defaults. */
void flags_init(struct flags *f);
void flags_deinit(struct flags *f);

/* argv without the program.  ERR_INVALID: usage error, exit 2.  ERR_UNSUPPORTED: a word that is no
 * flag, exit 1 by way of the log.  ERR_END: --help or -h. */
MUST_USE int flags_parse(struct flags *f, char *const *argv, size_t count, struct buf *error);
/* True for a setting that etcd does not have: every row of flags.def after --help. */
bool flag_is_extension(enum flag_id id);
/* Finds the setting of an environment variable: ETCD_<NAME> for every flag, and CAIRN_<NAME> for
 * extensions. Returns false for any other variable. */
bool flag_of_variable(const char *variable, enum flag_id *out);
/* Applies one environment variable. Call it once per variable, because feature gates accumulate.
 * ERR_NOT_FOUND: the name is unknown or the value is empty. ERR_EXISTS: the flag of the same name
 * is on the command line. ERR_INVALID: bad value, described in *error. */
MUST_USE int flags_apply_variable(struct flags *f, const char *name, const char *value,
                                  struct buf *error);
/* A YAML or JSON file; everything else goes back to its default.  ERR_UNSUPPORTED: etcd says this
 * text as it is on stderr, not in the log. */
MUST_USE int flags_apply_file(struct flags *f, struct slice content, struct buf *error);

/* Sets one value; on failure the reason ("parse error", "invalid value", ...) is appended. */
MUST_USE int flag_set(struct flags *f, enum flag_id id, const char *text, enum flag_source source,
                      struct buf *reason);
const char *flag_text(const struct flags *f, enum flag_id id);
bool flag_bool(const struct flags *f, enum flag_id id);
int64_t flag_int(const struct flags *f, enum flag_id id);
uint64_t flag_uint(const struct flags *f, enum flag_id id);
uint64_t flag_ms(const struct flags *f, enum flag_id id); /* DURATION */
bool flag_is_given(const struct flags *f, enum flag_id id);
/* The items of a list, split as Go does: an empty text that was given is one empty item, which
 * nothing matches; only what was not given is no list at all. */
void flag_list(const struct flags *f, enum flag_id id, struct strv *out);
bool flag_has_items(const struct flags *f, enum flag_id id);
bool flag_is_default(const struct flags *f, enum flag_id id);

/* Old names, by number: of the flag's value, or of one feature gate. */
bool flag_deprecated_find(const char *name, size_t len, size_t *out);
const char *flag_deprecated_name(size_t alias);
enum flag_id flag_deprecated_id(size_t alias);
bool flag_deprecated_is_bool(size_t alias);
MUST_USE int flag_deprecated_set(struct flags *f, size_t alias, const char *text,
                                 enum flag_source source, struct buf *reason);
/* Old and present name given at once: 3.6's text. */
MUST_USE int flags_deprecated_check(const struct flags *f, struct buf *error);
void flags_deprecated_warn(const struct flags *f);

/* The synopsis (stderr) and the list of all flags (stdout). */
void flags_usage(struct buf *out, bool is_etcd);
void flags_help(struct buf *out);
/* cairn(1). */
/* commands: a section of what else the program does, in man's format. */
void flags_man(struct slice commands, struct buf *out);

/* Feature gates (cli.md 1.5): checks a list; 0 or ERR_INVALID with the reason. */
MUST_USE int gates_check(const char *list, struct buf *reason);
/* What a checked list says of one gate; where it does not, AllAlpha or AllBeta, then its default.
 */
bool gate_is_on(const char *list, const char *name);
struct gate_state {
    const char *name;
    const char *stage; /* "ALPHA", "BETA" */
    bool is_on;
};
/* The i-th gate, sorted; false at the end. */
bool gate_at(const char *list, size_t i, struct gate_state *out);
/* The gates that were set, sorted, as the start-up line shows them. */
void gates_text(const char *list, struct buf *out);

#endif
