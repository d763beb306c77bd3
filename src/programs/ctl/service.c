/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/service.h"

#include "config/sources.h"
#include "ctl/pki_cmd.h"
#include "os/os.h"
#include "utl/settings.h"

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
    err = err != 0 ? err : os_child_wait(pid, &status);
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
    return ctl_pki_status(c, pki_file_error(disk, "read", path, err, &c->fail.text));
}

int ctl_service_unit_read(struct ctl *c, struct buf *out)
{
    static const char *const dirs[] = {"/etc", "/run", "/usr/local/lib", "/usr/lib", "/lib"};
    int rc = 0;
    for (size_t i = 0; rc == 0 && out->len == 0 && i < ARRAY_LEN(dirs); i++) {
        rc = ctl_service_file_read(c, ctl_pki_path(c, "%s/systemd/system/cairn.service", dirs[i]),
                                   out);
    }
    return rc != 0 || out->len > 0
               ? rc
               : cli_fail(&c->fail, CLI_RC_ERROR,
                          "cairn.service is not installed, or is masked. Install the package cairn "
                          "first; see docs/get-started/install.md");
}

/* ---- the environment ---- */

static int drop_ins_read(struct ctl *c, struct buf *out)
{
    struct strv names = {0};
    int rc = 0;
    (void)!env_list_names(c->env->disk, SERVICE_DROP_IN_DIR, &names);
    strv_sort(&names);
    for (size_t i = 0; rc == 0 && i < names.count; i++) {
        const char *extension = strrchr(names.items[i], '.');
        if (extension != NULL && strcmp(extension, ".conf") == 0) {
            buf_append_byte(out, '\n');
            rc = ctl_service_file_read(
                c, ctl_pki_path(c, SERVICE_DROP_IN_DIR "/%s", names.items[i]), out);
        }
    }
    strv_deinit(&names);
    return rc;
}

/* Appends the value of Environment= as lines of a settings file. */
static void assignments_append(const char *words, struct buf *out)
{
    char host[OS_HOST_NAME_MAX], quote = '\0';
    os_hostname(host, sizeof(host));
    for (const char *at = words; *at != '\0'; at++) {
        if (at[0] == '%' && (at[1] == 'l' || at[1] == 'H')) {
            buf_append(out, host, strcspn(host, *++at == 'l' ? "." : ""));
        } else if (*at == quote) {
            quote = '\0';
        } else if (quote == '\0' && (*at == '"' || *at == '\'')) {
            quote = *at;
        } else {
            buf_append_byte(out, *at == ' ' && quote == '\0' ? '\n' : (uint8_t)*at);
        }
    }
    buf_append_byte(out, '\n');
}

static void settings_export(struct ctl *c, struct slice text)
{
    for (struct slice name, value; member_settings_next(&text, &name, &value);) {
        os_setenv(ctl_cstr(c, name), ctl_cstr(c, member_settings_unquote(value)));
    }
}

static int on_variable(void *names, const char *name, const char *value)
{
    (void)value;
    if (strncmp(name, "ETCD_", strlen("ETCD_")) == 0 ||
        strncmp(name, "CAIRN_", strlen("CAIRN_")) == 0) {
        strv_add(names, slice_cstr(name));
    }
    return 0;
}

int ctl_service_environment_adopt(struct ctl *c)
{
    struct buf unit = BUF_INIT, assignments = BUF_INIT, files = BUF_INIT;
    struct strv own = {0};
    int rc = ctl_service_unit_read(c, &unit);
    rc = rc != 0 ? rc : drop_ins_read(c, &unit);
    for (struct slice rest = buf_slice(&unit), key, value;
         rc == 0 && member_settings_next(&rest, &key, &value);) {
        const char *text = ctl_cstr(c, value);
        if (slice_equal_cstr(key, "Environment")) {
            assignments_append(text, &assignments);
        } else if (slice_equal_cstr(key, "EnvironmentFile")) {
            rc = ctl_service_file_read(c, text + (text[0] == '-'), &files);
            buf_append_byte(&files, '\n');
        }
    }
    (void)os_getenv_each(on_variable, &own);
    for (size_t i = 0; i < own.count; i++) {
        os_unsetenv(own.items[i]);
    }
    settings_export(c, buf_slice(&assignments));
    settings_export(c, buf_slice(&files)); /* the files take precedence */
    strv_deinit(&own);
    buf_wipe(&unit);
    buf_wipe(&assignments);
    buf_wipe(&files);
    return rc;
}

int ctl_service_config_build(struct ctl *c, struct flags *f, struct config *out)
{
    struct buf cause = BUF_INIT;
    const char *file = config_file_path(f);
    bool is_loaded = file == NULL ? config_load_environment(f, &cause) < 0
                                  : config_load_file(f, c->env->disk, file, &cause) < 0 &&
                                        config_load_extension_variables(f, &cause) < 0;
    int err = is_loaded ? config_expand_join(f, &cause) : ERR_INVALID;
    err = err != 0 ? err : config_check(f, false, &cause);
    err = err != 0 ? err : config_build(f, "", out, &cause);
    int rc = err == 0 ? 0
                      : cli_fail(&c->fail, CLI_RC_ERROR, "cannot use the member's settings: %s",
                                 buf_cstr(&cause));
    buf_deinit(&cause);
    return rc;
}
