/* SPDX-License-Identifier: Apache-2.0
 *
 * Sets every row of flags.def and every deprecated name through the command line, the environment
 * and the configuration file. Each source must change that setting and no other.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "config/sources.h"

enum { OK = -1, REJECTED = 1 };

/* One start of the server. Lists are separated by spaces; NULL means none. */
struct start {
    const char *flags;
    const char *variables;
    const char *file;
};

static void split_args(const char *text, struct strv *out)
{
    if (text != NULL) {
        strv_split(out, text, ' ');
    }
}

/* Reads the settings in the order of server_main.c. */
static int load(struct start s, struct flags *f)
{
    struct strv args = {0}, variables = {0};
    struct buf error = BUF_INIT;
    split_args(s.flags, &args);
    split_args(s.variables, &variables);
    assert_int_equal(clearenv(), 0);
    for (size_t i = 0; i < variables.count; i++) {
        char *equals = strchr(variables.items[i], '=');
        *equals = 0;
        assert_int_equal(setenv(variables.items[i], equals + 1, 1), 0);
    }
    flags_init(f);
    assert_int_equal(flags_parse(f, args.items, args.count, &error), 0);
    if (s.file != NULL) {
        assert_int_equal(flags_apply_file(f, slice_cstr(s.file), &error), 0);
        assert_int_equal(f->unknown_keys.count, 0);
    }
    int rc = s.file != NULL ? config_load_extension_variables(f, &error)
                            : config_load_environment(f, &error);
    if (rc == OK && flags_deprecated_check(f, &error) != 0) {
        rc = REJECTED;
    }
    strv_deinit(&args);
    strv_deinit(&variables);
    buf_deinit(&error);
    return rc;
}

/* The start succeeds, setting `id` is `want` (NULL: not given), and no other setting is given. */
static void expect(struct start s, enum flag_id id, const char *want)
{
    struct flags f;
    bool is_right = load(s, &f) == OK && (want == NULL || strcmp(flag_text(&f, id), want) == 0);
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        is_right = is_right && flag_is_given(&f, (enum flag_id)i) == (i == id && want != NULL);
    }
    if (!is_right) {
        fail_msg("flags %s, variables %s, file %s: got \"%s\"", s.flags != NULL ? s.flags : "-",
                 s.variables != NULL ? s.variables : "-", s.file != NULL ? s.file : "-",
                 flag_text(&f, id));
    }
    flags_deinit(&f);
}

static void expect_rejected(struct start s)
{
    struct flags f;
    assert_int_equal(load(s, &f), REJECTED);
    flags_deinit(&f);
}

/* A valid value that differs from the default. */
static const char *sample(const struct flag_spec *s)
{
    switch (s->type) {
    case FLAG_BOOL: return strcmp(s->def, "true") == 0 ? "false" : "true";
    case FLAG_INT:
    case FLAG_UINT:
    case FLAG_UINT32: return "17";
    case FLAG_DURATION: return "17000000000ns";
    case FLAG_URLS:
    case FLAG_ORIGINS: return "http://127.0.0.1:17";
    case FLAG_GATES: return "CompactHashCheck=true";
    case FLAG_CHOICE: return strrchr(s->choices, '|') + 1;
    case FLAG_STRING:
    case FLAG_STRINGS:
    case FLAG_UNIQUE: break;
    }
    return s == flag_spec(FLAG_ID_BACKUP_RETENTION) ? "all" : "sample";
}

/* "a.b" becomes {"a": {"b": value}}. */
static void make_file(const struct flag_spec *s, const char *key, const char *value,
                      struct buf *out)
{
    struct strv path = {0};
    strv_split(&path, key, '.');
    for (size_t i = 0; i < path.count; i++) {
        buf_printf(out, "{\"%s\": ", path.items[i]);
    }
    bool is_list = s->type == FLAG_STRINGS ||
                   (s->type == FLAG_UNIQUE && s != flag_spec(FLAG_ID_HOST_WHITELIST));
    if (strcmp(value, "true") == 0 || strcmp(value, "false") == 0) {
        buf_append_cstr(out, value);
    } else if (isdigit((unsigned char)value[0])) { /* a duration has no unit in the file */
        buf_printf(out, "%.*s", (int)strspn(value, "0123456789."), value);
    } else {
        buf_printf(out, is_list ? "[\"%s\"]" : "\"%s\"", value);
    }
    for (size_t i = 0; i < path.count; i++) {
        buf_append_byte(out, '}');
    }
    strv_deinit(&path);
}

static void make_variable(const char *prefix, const char *name, const char *value, struct buf *out)
{
    buf_append_cstr(out, prefix);
    for (const char *p = name; *p != 0; p++) {
        buf_append_byte(out, *p == '-' ? '_' : (uint8_t)toupper((unsigned char)*p));
    }
    buf_printf(out, "=%s", value);
}

static bool was_in_0_2_0(const char *name)
{
    struct strv names = {0};
    strv_split(&names,
               "page-cache background-io-mb repair repair-without-quorum scrub-days index-file-mb "
               "memory-limit net-threads "
               "backup-to backup-interval backup-keep backup-plain-peers backup-credentials-file "
               "backup-ca-file "
               "backup-encrypt-to restore restore-without restore-key-file console audit-log "
               "audit-log-reads audit-log-size audit-log-files",
               ' ');
    bool is_found = strv_contains(&names, name);
    strv_deinit(&names);
    return is_found;
}

static void check_name(enum flag_id id, const char *name, const char *value, const char *want)
{
    struct buf flag = BUF_INIT, etcd = BUF_INIT, cairn = BUF_INIT;
    bool is_new = flag_is_extension(id) && !was_in_0_2_0(name);
    const char *if_extension = flag_is_extension(id) ? want : NULL;
    buf_printf(&flag, "--%s=%s", name, value);
    make_variable("ETCD_", name, value, &etcd);
    make_variable("CAIRN_", name, value, &cairn);
    expect((struct start){.flags = buf_cstr(&flag)}, id, want);
    expect((struct start){.variables = buf_cstr(&etcd)}, id, is_new ? NULL : want);
    expect((struct start){.variables = buf_cstr(&cairn)}, id, if_extension);
    expect((struct start){.variables = buf_cstr(&etcd), .file = "{}"}, id,
           is_new ? NULL : if_extension);
    expect((struct start){.variables = buf_cstr(&cairn), .file = "{}"}, id, if_extension);
    if (!is_new) {
        expect_rejected((struct start){.flags = buf_cstr(&flag), .variables = buf_cstr(&etcd)});
    }
    if (flag_is_extension(id)) {
        expect_rejected((struct start){.flags = buf_cstr(&flag), .variables = buf_cstr(&cairn)});
    }
    buf_deinit(&flag);
    buf_deinit(&etcd);
    buf_deinit(&cairn);
}

static void check_key(enum flag_id id, const char *key, const char *value, const char *want)
{
    struct buf file = BUF_INIT;
    make_file(flag_spec(id), key, value, &file);
    expect((struct start){.file = buf_cstr(&file)}, id, want);
    buf_deinit(&file);
}

static void every_setting_works_from_every_source(void **state)
{
    (void)state;
    for (size_t i = 0; i < FLAG_COUNT; i++) {
        enum flag_id id = (enum flag_id)i;
        const struct flag_spec *s = flag_spec(id);
        if (s->name[0] != 0 && s->group != FLAG_GROUP_COMMAND) {
            check_name(id, s->name, sample(s), sample(s));
        }
        if (s->file_key[0] != 0) { /* etcd does not read the value of v2-deprecation from a file */
            check_key(id, s->file_key, sample(s),
                      id == FLAG_ID_V2_DEPRECATION ? s->def : sample(s));
        }
        /* A row in the wrong part of the table would silently lack its CAIRN_* variable. */
        assert_int_equal(flag_is_extension(id), s->group > FLAG_GROUP_COMMAND);
        assert_true(!flag_is_extension(id) || strcmp(s->name, s->file_key) == 0);
    }
}

static void every_deprecated_name_works_from_every_source(void **state)
{
    (void)state;
    for (size_t i = 0; i < FLAG_DEPRECATED_COUNT; i++) {
        enum flag_id id = flag_deprecated_id(i);
        const char *value = id == FLAG_ID_FEATURE_GATES ? "true" : sample(flag_spec(id));
        struct flags f;
        struct buf reason = BUF_INIT;
        flags_init(&f);
        assert_int_equal(flag_deprecated_set(&f, i, value, FLAG_BY_COMMAND, &reason), 0);
        assert_false(flag_is_default(&f, id));
        check_name(id, flag_deprecated_name(i), value, flag_text(&f, id));
        check_key(id, flag_deprecated_name(i), value, flag_text(&f, id));
        flags_deinit(&f);
        buf_deinit(&reason);
    }
}

static void feature_gates_merge_across_sources(void **state)
{
    (void)state;
    static const struct start starts[] = {
        {"--experimental-initial-corrupt-check", "ETCD_FEATURE_GATES=CompactHashCheck=true", NULL},
        {"--feature-gates=InitialCorruptCheck=true",
         "ETCD_EXPERIMENTAL_COMPACT_HASH_CHECK_ENABLED=true", NULL},
        {"--experimental-initial-corrupt-check",
         "ETCD_EXPERIMENTAL_COMPACT_HASH_CHECK_ENABLED=true", NULL},
        {NULL,
         "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=True ETCD_FEATURE_GATES=CompactHashCheck=true",
         NULL},
        {NULL, NULL,
         "experimental-initial-corrupt-check: true\nfeature-gates: CompactHashCheck=true"},
    };
    for (size_t i = 0; i < ARRAY_LEN(starts); i++) {
        expect(starts[i], FLAG_ID_FEATURE_GATES, "InitialCorruptCheck=true,CompactHashCheck=true");
    }
    expect((struct start){.flags = "--experimental-initial-corrupt-check=false "
                                   "--experimental-initial-corrupt-check"},
           FLAG_ID_FEATURE_GATES, "InitialCorruptCheck=false,InitialCorruptCheck=true");
    expect_rejected((struct start){.flags = "--feature-gates=InitialCorruptCheck=false",
                                   .variables = "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=true"});
    expect_rejected((struct start){.flags = "--corrupt-check-time=1s",
                                   .variables = "ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME=2s"});
}

static void sources_have_a_fixed_precedence(void **state)
{
    (void)state;
    const enum flag_id id = FLAG_ID_BACKUP_TO;
    expect((struct start){.variables = "CAIRN_BACKUP_TO=a ETCD_BACKUP_TO=a"}, id, "a");
    expect((struct start){.variables = "CAIRN_BACKUP_TO= ETCD_BACKUP_TO=a"}, id, "a");
    expect((struct start){.variables = "CAIRN_BACKUP_TO=a ETCD_BACKUP_TO="}, id, "a");
    expect((struct start){.variables = "CAIRN_BACKUP_TO=a", .file = "backup-to: b"}, id, "a");
    expect((struct start){.variables = "ETCD_BACKUP_TO=a", .file = "backup-to: b"}, id, "b");
    expect_rejected((struct start){.variables = "CAIRN_BACKUP_TO=a ETCD_BACKUP_TO=b"});
    expect_rejected(
        (struct start){.variables = "CAIRN_BACKUP_TO=a ETCD_BACKUP_TO=b", .file = "{}"});
    expect_rejected((struct start){.variables = "CAIRN_PAGE_CACHE=x", .file = "{}"});
}

static void old_and_new_names_must_agree(void **state)
{
    (void)state;
    static const struct start same[] = {
        {"--backup-keep=1d --backup-retention=1d", NULL, NULL},
        {"--backup-retention=1d", "ETCD_BACKUP_KEEP=1d", NULL},
        {NULL, "CAIRN_BACKUP_RETENTION=1d ETCD_BACKUP_KEEP=1d", NULL},
        {NULL, "CAIRN_BACKUP_KEEP=1d", "backup-retention: 1d"},
        {NULL, NULL, "backup-keep: 1d\nbackup-retention: 1d"},
    };
    static const struct start different[] = {
        {"--backup-keep=1d --backup-retention=2d", NULL, NULL},
        {"--backup-retention=1d", "ETCD_BACKUP_KEEP=2d", NULL},
        {"--backup-keep=1d", "CAIRN_BACKUP_RETENTION=2d", NULL},
        {NULL, "CAIRN_BACKUP_RETENTION=1d CAIRN_BACKUP_KEEP=2d", NULL},
        {NULL, "CAIRN_BACKUP_KEEP=1d", "backup-retention: 2d"},
        {NULL, "ETCD_BACKUP_KEEP=1d", "backup-retention: 2d"},
        {NULL, NULL, "backup-keep: 1d\nbackup-retention: 2d"},
        {"--backup-plain-peers --peer-allow-insecure-extensions=false", NULL, NULL},
        {NULL, NULL, "backup-plain-peers: false\npeer-allow-insecure-extensions: true"},
    };
    for (size_t i = 0; i < ARRAY_LEN(same); i++) {
        expect(same[i], FLAG_ID_BACKUP_RETENTION, "1d");
    }
    for (size_t i = 0; i < ARRAY_LEN(different); i++) {
        expect_rejected(different[i]);
    }
    expect((struct start){.flags = "--backup-plain-peers=1 --peer-allow-insecure-extensions"},
           FLAG_ID_PEER_ALLOW_INSECURE_EXTENSIONS, "true");
    expect((struct start){.variables = "CAIRN_RESTORE=refuse ETCD_RESTORE=ask"},
           FLAG_ID_REMOVED_RESTORE, "refuse");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_setting_works_from_every_source),
        cmocka_unit_test(every_deprecated_name_works_from_every_source),
        cmocka_unit_test(feature_gates_merge_across_sources),
        cmocka_unit_test(old_and_new_names_must_agree),
        cmocka_unit_test(sources_have_a_fixed_precedence),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
