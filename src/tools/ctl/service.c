/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/service.h"

#include <ctype.h>
#include <inttypes.h>

#include "base/gocompat.h"
#include "cli/compat_mode.h"
#include "config/sources.h"
#include "os/os.h"
#include "utl/settings.h"
#include "tls/pki.h"

#define PRINT_VARIABLES "/usr/bin/env -0"
#define PRINT_ARGUMENTS "/usr/bin/printf %s\\0"

enum { ARGUMENTS_MAX = 16 };

bool ctl_is_root(void)
{
    struct buf user = BUF_INIT;
    os_user_name(&user);
    bool is_root = strcmp(buf_cstr(&user), "root") == 0;
    buf_deinit(&user);
    return is_root;
}

int ctl_command_run(struct ctl *c, const char *command)
{
    struct strv words = {0};
    char *argv[ARGUMENTS_MAX] = {0};
    struct os_exit status = {0};
    int pid;
    strv_split(&words, command, ' ');
    ensure(words.count < ARGUMENTS_MAX);
    memcpy(argv, words.items, words.count * sizeof(argv[0]));
    ctl_flush(c);
    int err = os_spawn(argv, NULL, &pid);
    if (err == 0) {
        err = os_child_wait(pid, &status);
    }
    strv_deinit(&words);
    if (err == 0 && status.code == 0 && status.signo == 0) {
        return 0;
    }
    int rc = cli_fail(&c->fail, CLI_RC_ERROR, "`%s` failed: ", command);
    if (err != 0) {
        os_append_errno(&c->fail.text);
    } else {
        os_exit_text(&status, &c->fail.text);
    }
    buf_append_cstr(&c->advice, "  Fix the cause, and run the command again. If the user cairn is "
                                "missing, run `systemd-sysusers cairn.conf`.\n");
    return rc;
}

int ctl_service_file_read(struct ctl *c, const char *path, struct buf *out)
{
    struct env_disk *disk = c->env->disk;
    int err = env_read_file(disk, path, MEMBER_SETTINGS_BYTES_MAX, out);
    if (err == 0 || err == ERR_NOT_FOUND) {
        return 0;
    }
    return ctl_status_of(c, pki_file_error(disk, "read", path, err, &c->fail.text));
}

int ctl_directory_owner(struct ctl *c, const char *path, struct os_owner *out)
{
    int err = os_path_owner(path, out);
    if (err == ERR_MISMATCH) {
        return cli_fail(
            &c->fail, CLI_RC_ERROR,
            "%s has a symbolic link that does not belong to root, and leads to the files of "
            "another user. The member's user may be compromised. `namei -l %s` shows the "
            "link. Remove it, or mount its target; do not change the target's owner",
            path, path);
    }
    if (err != 0) {
        int rc = cli_fail(&c->fail, CLI_RC_ERROR, "cannot inspect %s: ", path);
        os_append_errno(&c->fail.text);
        return rc;
    }
    return 0;
}

int ctl_require_root_only(struct ctl *c, const char *reader, const char *path)
{
    struct os_owner owner;
    if (path[0] != '/') {
        return cli_fail(&c->fail, CLI_RC_ERROR, "%s reads \"%s\", which is no absolute path",
                        reader, path);
    }
    if (os_path_owner(path, &owner) == 0 && owner.is_root_only) {
        return 0;
    }
    return cli_fail(&c->fail, CLI_RC_ERROR,
                    "%s reads %s, which a user other than root can change. Review its content, and "
                    "let only root write to it and its directories; `namei -l %s` shows them",
                    reader, path, path);
}

/* ---- asking systemd ---- */

/* Returns the value if `assignment` has the form NAME=VALUE with this name, and otherwise NULL. */
static const char *value_of(const char *assignment, const char *name)
{
    size_t len = strlen(name);
    return strncmp(assignment, name, len) == 0 && assignment[len] == '=' ? assignment + len + 1
                                                                         : NULL;
}

const char *ctl_service_value(const struct strv *assignments, const char *name)
{
    for (size_t i = assignments->count; i-- > 0;) {
        const char *value = value_of(assignments->items[i], name);
        if (value != NULL) {
            return value;
        }
    }
    return "";
}

bool ctl_program_run(const struct strv *words, struct buf *output)
{
    char **argv = mem_zalloc((words->count + 1) * sizeof(*argv));
    struct os_exit status = {0};
    memcpy(argv, words->items, words->count * sizeof(*argv));
    int err = os_run(argv, MEMBER_SETTINGS_BYTES_MAX, output, &status);
    if (err != 0) {
        os_append_errno(output);
    }
    mem_free(argv);
    return err == 0 && status.code == 0 && status.signo == 0;
}

static bool is_installed(const struct service_unit *u)
{
    return strcmp(ctl_service_value(&u->properties, "LoadState"), "loaded") == 0;
}

bool ctl_service_find(const char *name, struct service_unit *u)
{
    struct strv words = {0};
    struct buf output = BUF_INIT;
    strv_split(&words, "systemctl show", ' ');
    strv_add(&words, slice_cstr(name));
    u->name = name;
    if (ctl_program_run(&words, &output)) {
        strv_split(&u->properties, buf_cstr(&output), '\n');
    }
    strv_deinit(&words);
    buf_wipe(&output);
    return is_installed(u);
}

void ctl_service_deinit(struct service_unit *u)
{
    strv_deinit(&u->properties);
    strv_deinit(&u->variables);
}

/* Each of these properties has the form "PATH (ignore_errors=yes)". The files set the environment of
 * root's processes, so their author could become root. */
static int file_options_add(struct ctl *c, const struct service_unit *u, struct strv *options)
{
    for (size_t i = 0; i < u->properties.count; i++) {
        const char *file = value_of(u->properties.items[i], "EnvironmentFiles");
        const char *end = file == NULL ? NULL : strrchr(file, ' ');
        if (end == NULL) {
            continue;
        }
        const char *path = ctl_cstr(c, slice_make(file, (size_t)(end - file)));
        int rc = ctl_require_root_only(c, u->name, path);
        if (rc != 0) {
            return rc;
        }
        const char *prefix = strcmp(end, " (ignore_errors=yes)") == 0 ? "-" : "";
        strv_add(options,
                 slice_cstr(ctl_format(c, "--property=EnvironmentFile=%s%s", prefix, path)));
    }
    return 0;
}

/* `systemctl show` quotes for a shell. systemd-run takes the same form, except for two escapes. */
static void list_option_add(const struct service_unit *u, const char *name, struct strv *options)
{
    struct buf option = BUF_INIT;
    buf_printf(&option, "--property=%s=", name);
    for (const char *at = ctl_service_value(&u->properties, name); *at != '\0'; at++) {
        if (at[0] == '\\' && at[1] != '\0') {
            at++;
            buf_append_cstr(&option, *at == '$' || *at == '`' ? "" : "\\");
        }
        buf_append_byte(&option, (uint8_t)*at);
    }
    strv_add(options, buf_slice(&option));
    buf_deinit(&option);
}

/* Runs `command` in a transient unit with these options, and appends the strings that it prints,
 * each ended by a zero byte. They pass through a file, because `systemd-run --pipe` needs D-Bus. */
static int transient_run(struct ctl *c, const struct strv *options, const char *command,
                         struct strv *out)
{
    struct strv words = {0};
    struct buf cause = BUF_INIT, text = BUF_INIT;
    uint64_t nonce;
    int rc = 0;
    c->env->rand->ops->fill(c->env->rand, &nonce, sizeof(nonce));
    const char *file = ctl_format(c, "/run/cairnctl-%" PRIx64, nonce);
    strv_split(
        &words,
        ctl_format(c,
                   "systemd-run --quiet --collect --description=cairnctl --property=Type=oneshot "
                   "--property=DefaultDependencies=no --property=UMask=0077 "
                   "--property=StandardError=journal --property=StandardOutput=file:%s",
                   file),
        ' ');
    for (size_t i = 0; i < options->count; i++) {
        strv_add(&words, slice_cstr(options->items[i]));
    }
    strv_split(&words, command, ' ');
    if (!ctl_program_run(&words, &cause) ||
        env_read_file(c->env->disk, file, MEMBER_SETTINGS_BYTES_MAX, &text) != 0) {
        rc = cli_fail(&c->fail, CLI_RC_ERROR,
                      "systemd-run cannot evaluate the settings of the service. Check that its "
                      "environment files exist: %s",
                      ctl_cstr(c, gocompat_trim(buf_slice(&cause))));
    }
    (void)c->env->disk->ops->unlink(c->env->disk, file);
    const char *all = buf_cstr(&text);
    for (const char *at = all; at < all + text.len; at += strlen(at) + 1) {
        strv_add(out, slice_cstr(at));
    }
    strv_deinit(&words);
    buf_deinit(&cause);
    buf_wipe(&text);
    return rc;
}

int ctl_service_file_variables(struct ctl *c, const struct service_unit *u, struct strv *out)
{
    struct strv options = {0};
    int rc = file_options_add(c, u, &options);
    if (rc == 0) {
        rc = transient_run(c, &options, PRINT_VARIABLES, out);
    }
    strv_deinit(&options);
    return rc;
}

/* ---- the command line of the unit ---- */

const char *ctl_variable_of_flag(struct ctl *c, const char *word)
{
    struct buf name = BUF_INIT;
    enum flag_id id;
    for (const char *at = word + strspn(word, "-"); *at != '\0' && *at != '='; at++) {
        buf_append_byte(&name, *at == '-' ? '_' : (uint8_t)toupper((uint8_t)*at));
    }
    const char *variable = ctl_format(c, "CAIRN_%s", buf_cstr(&name));
    if (!flag_of_variable(variable, &id)) {
        variable = ctl_format(c, "ETCD_%s", buf_cstr(&name));
    }
    buf_deinit(&name);
    return variable;
}

/* `f` has parsed `words`. A flag that also parses alone is a boolean. */
static void flags_to_variables(struct ctl *c, struct flags *f, const struct strv *words,
                               struct strv *out)
{
    struct buf ignored = BUF_INIT;
    for (size_t i = 1; i < words->count && strcmp(words->items[i], "--") != 0; i++) {
        const char *variable = ctl_variable_of_flag(c, words->items[i]);
        const char *equals = strchr(words->items[i], '='), *value = "true";
        if (equals != NULL) {
            value = equals + 1;
        } else if (flags_parse(f, &words->items[i], 1, &ignored) != 0) {
            value = words->items[++i];
        }
        if (strcmp(variable, "ETCD_FEATURE_GATES") == 0) { /* repetitions accumulate */
            value = flag_text(f, FLAG_ID_FEATURE_GATES);
        }
        strv_add(out, slice_cstr(ctl_format(c, "%s=%s", variable, value)));
    }
    buf_deinit(&ignored);
}

/* systemd shows no quotes, so all words up to the next flag are the value. */
void ctl_variables_of_any_flags(struct ctl *c, const struct strv *words, struct strv *out)
{
    for (size_t i = 0; i < words->count; i++) {
        const char *word = words->items[i], *value = strchr(word, '=');
        if (word[0] != '-') {
            continue;
        }
        while (i + 1 < words->count && words->items[i + 1][0] != '-') {
            const char *next = words->items[++i];
            value =
                value == NULL ? ctl_format(c, "=%s", next) : ctl_format(c, "%s %s", value, next);
        }
        strv_add(out, slice_cstr(ctl_format(c, "%s%s", ctl_variable_of_flag(c, word),
                                            value != NULL ? value : "=true")));
    }
}

/* With a configuration file, the server ignores its other flags. */
static int command_line_apply(struct ctl *c, const struct strv *words, struct strv *variables)
{
    struct flags f;
    struct buf cause = BUF_INIT;
    int rc = 0;
    flags_init(&f);
    f.syntax = compat_pin_find(ctl_service_value(variables, "CAIRN_COMPATIBILITY_VERSION"));
    if (words->count == 0 || flags_parse(&f, words->items + 1, words->count - 1, &cause) != 0) {
        rc = cli_fail(&c->fail, CLI_RC_ERROR,
                      "cannot use the flags in ExecStart of cairn.service: %s. If a value contains "
                      "a space, move that setting to " MEMBER_SETTINGS_FILE,
                      buf_cstr(&cause));
    } else if (flag_is_given(&f, FLAG_ID_CONFIG_FILE)) {
        strv_add(variables, slice_cstr(ctl_format(c, "ETCD_CONFIG_FILE=%s",
                                                  flag_text(&f, FLAG_ID_CONFIG_FILE))));
    } else if (ctl_service_value(variables, "ETCD_CONFIG_FILE")[0] == '\0') {
        flags_to_variables(c, &f, words, variables);
    }
    flags_deinit(&f);
    buf_deinit(&cause);
    return rc;
}

/* The property has the form "{ path=... ; argv[]=WORDS ; ignore_errors=...". It has lost the quotes,
 * but a value with a space then fails to parse. */
static int command_line_load(struct ctl *c, struct service_unit *u, const struct strv *options)
{
    const char *start = strstr(ctl_service_value(&u->properties, "ExecStart"), "argv[]=");
    const char *end = start == NULL ? NULL : strstr(start, " ; ignore_errors=");
    if (end == NULL) {
        return cli_fail(&c->fail, CLI_RC_ERROR, "systemd shows no ExecStart for %s", u->name);
    }
    start += strlen("argv[]=");
    const char *line = ctl_cstr(c, slice_make(start, (size_t)(end - start)));
    const char *path = ctl_format(c, "/%.*s", (int)strcspn(line, " "), line);
    const char *program = strrchr(path, '/') + 1;
    if (strcmp(program, "cairn") != 0 && strcmp(program, "etcd") != 0) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "%s runs %s, so the server's settings are unknown. Make its "
                        "ExecStart run cairn or etcd itself",
                        u->name, path + 1);
    }
    if (strstr(line, "_DIRECTORY") != NULL) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "ExecStart of %s has a variable such as STATE_DIRECTORY, which "
                        "exists only inside that unit. Replace it with the path",
                        u->name);
    }
    if (strchr(line, ' ') == NULL) {
        return 0;
    }
    struct strv words = {0};
    int rc = transient_run(c, options, ctl_format(c, "%s %s", PRINT_ARGUMENTS, line), &words);
    if (rc == 0 && u->accepts_any_flags) {
        ctl_variables_of_any_flags(c, &words, &u->variables);
    } else if (rc == 0) {
        rc = command_line_apply(c, &words, &u->variables);
    }
    strv_deinit(&words);
    return rc;
}

int ctl_service_load(struct ctl *c, struct service_unit *u)
{
    if (!is_installed(u)) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "cairn.service is not installed, or is masked. Install the package cairn "
                        "first; see docs/get-started/install.md");
    }
    if (!ctl_is_root()) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "this command reads the settings of cairn.service. Run it as root");
    }
    if (strcmp(ctl_service_value(&u->properties, "NeedDaemonReload"), "yes") == 0) {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "the files of %s have changed. Run `systemctl daemon-reload` first",
                        u->name);
    }
    struct strv options = {0};
    list_option_add(u, "Environment", &options);
    list_option_add(u, "PassEnvironment", &options);
    list_option_add(u, "UnsetEnvironment", &options);
    int rc = file_options_add(c, u, &options);
    if (rc == 0) {
        rc = transient_run(c, &options, PRINT_VARIABLES, &u->variables);
    }
    if (rc == 0) {
        rc = command_line_load(c, u, &options);
    }
    strv_deinit(&options);
    return rc;
}

/* ---- this process's environment ---- */

static int on_variable(void *names, const char *name, const char *value)
{
    (void)value;
    strv_add(names, slice_cstr(name));
    return 0;
}

void ctl_variables_remove(const char *prefix)
{
    struct strv names = {0};
    (void)os_getenv_each(on_variable, &names);
    for (size_t i = 0; i < names.count; i++) {
        if (slice_has_prefix(slice_cstr(names.items[i]), slice_cstr(prefix))) {
            os_unsetenv(names.items[i]);
        }
    }
    strv_deinit(&names);
}

void ctl_service_environment_adopt(struct ctl *c, const struct service_unit *u)
{
    ctl_variables_remove("ETCD_");
    ctl_variables_remove("CAIRN_");
    for (size_t i = 0; i < u->variables.count; i++) {
        const char *assignment = u->variables.items[i], *equals = strchr(assignment, '=');
        if (equals != NULL && value_of(assignment, "PATH") == NULL) {
            os_setenv(ctl_cstr(c, slice_make(assignment, (size_t)(equals - assignment))),
                      equals + 1);
        }
    }
}

int ctl_service_config_build(struct ctl *c, struct flags *f, struct config *out)
{
    struct buf cause = BUF_INIT;
    (void)!compat_mode_pin(os_getenv, &f->syntax, &cause); /* the variables report an invalid pin */
    buf_clear(&cause);
    const char *file = config_file_path(f);
    bool is_loaded = file == NULL ? config_load_environment(f, &cause) < 0
                                  : config_load_file(f, c->env->disk, file, &cause) < 0 &&
                                        config_load_extension_variables(f, &cause) < 0;
    int err = is_loaded ? config_expand_join(f, &cause) : ERR_INVALID;
    if (err == 0) {
        err = config_check(f, false, &cause);
    }
    if (err == 0) {
        err = config_build(f, "", out, &cause);
    }
    int rc = err == 0 ? 0
                      : cli_fail(&c->fail, CLI_RC_ERROR, "cannot use the member's settings: %s",
                                 buf_cstr(&cause));
    buf_deinit(&cause);
    return rc;
}
