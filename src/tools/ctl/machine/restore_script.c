/* SPDX-License-Identifier: Apache-2.0
 *
 * The shell commands of restore_plan.h. They work inside the data directory, which may be a mount point:
 *
 *     DATA_DIR/TOKEN/new/member    the restored data, from the end of phase 1 to the end of phase 2
 *     DATA_DIR/TOKEN/old.XXXXXX    the old data and WAL
 *
 * Each phase ends with one rename, so it can be repeated. The server's user can replace any path in its
 * directory, so root enters its own subdirectory once and uses relative paths.
 */
#include <inttypes.h>

#include "ctl/machine/restore_plan.h"
#include "env/data_dir.h"

enum { HOST_BYTES = 256 };

#define MANAGER "kube-controller-manager"
#define MANAGER_MANIFEST KUBEADM_DIR "/manifests/" MANAGER ".yaml"
#define MANAGER_STOPPED_MANIFEST KUBEADM_DIR "/" MANAGER ".yaml.stopped"
#define STOPPED_UNITS "/run/cairnctl-stopped-units"
#define MANAGER_STOPPED_UNIT "/run/" MANAGER ".stopped"

#define RESTORE_MANUALLY "See docs/how-to/etcd-commands.md#restore-a-snapshot"

#define BEGIN "sh -eu <<'EOF'\nfail() { echo \"Error: $*\" >&2; exit 1; }\n"
#define ENTER                                                                                      \
    "cd -P \"$DATA_DIR/$TOKEN\" && [ \"$PWD\" = \"$DATA_DIR/$TOKEN\" ] && [ -O . ] || "            \
    "fail \"cannot use $DATA_DIR/$TOKEN\"\n"

/* ---- this machine's variables ---- */

static const char *setting_or(const struct local_member *m, const char *variable,
                              const char *fallback)
{
    const char *value = local_member_setting(m, variable);
    return value[0] != '\0' ? value : fallback;
}

/* Returns the sorted peer URLs, each after `prefix`. */
static const char *urls_of(struct ctl *c, const struct local_member *m, const char *prefix)
{
    struct strv urls = {0};
    const char *text = "";
    strv_split(&urls, setting_or(m, "ETCD_INITIAL_ADVERTISE_PEER_URLS", "http://localhost:2380"),
               ',');
    strv_sort(&urls);
    for (size_t i = 0; i < urls.count; i++) {
        text = ctl_format(c, "%s%s%s%s", text, i > 0 ? "," : "", prefix, urls.items[i]);
    }
    strv_deinit(&urls);
    return text;
}

const char *restore_member_entry(struct ctl *c, const struct local_member *m)
{
    return urls_of(c, m, ctl_format(c, "%s=", setting_or(m, "ETCD_NAME", "default")));
}

static void variable_append(struct buf *out, const char *name, const char *value)
{
    buf_printf(out, "%s=", name);
    shell_word_append(out, value);
    buf_append_byte(out, '\n');
}

static int directory_resolve(struct ctl *c, const struct local_member *m, const char **path)
{
    struct os_owner owner;
    if ((*path)[0] != '/') {
        return cli_fail(&c->fail, CLI_RC_ERROR,
                        "%s has the data or WAL directory \"%s\". Set it to an absolute path on "
                        "this machine",
                        m->origin, *path);
    }
    int rc = ctl_directory_owner(c, *path, &owner);
    char *resolved = os_path_resolve(*path);
    size_t len = strlen(resolved);
    *path = ctl_cstr(c, slice_make(resolved, len - (len > 1 && resolved[len - 1] == '/')));
    mem_free(resolved);
    return rc;
}

/* Moving such a directory aside would leave its disk, which then returns with the old data. */
static int layout_check(struct ctl *c, const char *data_dir)
{
    static const char *const names[] = {"member", "member/snap", "member/wal"};
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        const char *path = ctl_format(c, "%s/%s", data_dir, names[i]);
        struct env_stat stat;
        if (c->env->disk->ops->stat(c->env->disk, path, &stat) == 0 &&
            (stat.is_link || os_is_mount_point(path))) {
            return cli_fail(&c->fail, CLI_RC_ERROR,
                            "%s is a mount point or a link, which the printed commands cannot "
                            "replace. " RESTORE_MANUALLY,
                            path);
        }
    }
    return 0;
}

static int variables_append(struct ctl *c, const struct local_member *m, struct buf *out)
{
    const char *data_dir = local_member_setting(m, "ETCD_DATA_DIR");
    const char *wal_dir = local_member_setting(m, "ETCD_WAL_DIR");
    struct os_owner owner;
    int rc = directory_resolve(c, m, &data_dir);
    if (rc == 0 && wal_dir[0] != '\0') {
        rc = directory_resolve(c, m, &wal_dir);
    }
    if (rc != 0) {
        return rc;
    }
    rc = layout_check(c, data_dir);
    if (rc != 0) {
        return rc;
    }
    rc = local_member_owner(c, m, &owner);
    char *default_wal = data_dir_path(data_dir, DATA_DIR_DEFAULT_WAL);
    variable_append(out, "NAME", setting_or(m, "ETCD_NAME", "default"));
    variable_append(out, "PEER_URLS", urls_of(c, m, ""));
    variable_append(out, "DATA_DIR", data_dir);
    variable_append(out, "WAL_DIR", strcmp(wal_dir, default_wal) == 0 ? "" : wal_dir);
    variable_append(out, "OWNER", ctl_format(c, "%" PRIu32 ":%" PRIu32, owner.uid, owner.gid));
    variable_append(out, "UNIT", m->kind == LOCAL_UNIT ? m->origin : "");
    mem_free(default_wal);
    return rc;
}

static int settings_check(struct ctl *c, const struct local_member *m)
{
    static const char *const forbidden[] = {"force-new-cluster", "join", "standby-of"};
    static const char *const mounts[] = {"BindPaths", "RootDirectory", "RootImage"};
    for (size_t i = 0; i < ARRAY_LEN(mounts); i++) {
        if (ctl_service_value(&m->unit.properties, mounts[i])[0] != '\0') {
            return cli_fail(&c->fail, CLI_RC_ERROR,
                            "%s has %s=, so its directories may be elsewhere. " RESTORE_MANUALLY,
                            m->origin, mounts[i]);
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(forbidden); i++) {
        const char *value = setting_or(m, ctl_variable_of_flag(c, forbidden[i]), "false");
        if (strcmp(value, "false") != 0) {
            return cli_fail(&c->fail, CLI_RC_ERROR,
                            "%s has --%s, so it would not start as the restored member. Remove "
                            "that setting, or see docs/how-to/disaster-recovery.md",
                            m->origin, forbidden[i]);
        }
    }
    return 0;
}

int restore_member_load(struct ctl *c, struct local_member *m, struct buf *variables)
{
    int rc = ctl_is_root() ? local_member_find(c, true, m) : 0;
    if (rc != 0) {
        buf_append_cstr(&c->advice, "  Stop and disable the one that is not to be restored.\n");
        return rc;
    }
    if (m->kind == LOCAL_NONE) {
        return cli_fail(
            &c->fail, CLI_RC_ERROR,
            "found no member on this machine: no etcd.service, enabled cairn.service or "
            "static pod of kubeadm, and " RESTORE_NO_JOIN_TEXT
            ". Run the command as root on a member. With --join but without systemd, "
            "export its flags as variables, such as ETCD_NAME, ETCD_DATA_DIR and "
            "CAIRN_JOIN. For other setups, see docs/how-to/etcd-commands.md");
    }
    rc = local_member_load(c, m);
    if (rc != 0) {
        return rc;
    }
    rc = settings_check(c, m);
    if (rc != 0) {
        return rc;
    }
    return variables_append(c, m, variables);
}

int restore_member_show(struct ctl *c)
{
    struct local_member m = {0};
    int rc = restore_member_load(c, &m, &c->out);
    local_member_deinit(&m);
    return rc;
}

/* ---- the phases ---- */

/* Single members on different machines often have the same name and loopback URL. */
static void machine_check_append(struct buf *out, const struct restore_script *s)
{
    buf_append_cstr(out, "case $NAME=$PEER_URLS in\n");
    for (size_t i = 0; i < s->members->count; i++) {
        struct buf entry = BUF_INIT;
        buf_printf(&entry, "%s=", s->members->items[i].name);
        strv_join(&entry, &s->members->items[i].urls, ",");
        buf_append_cstr(out, "  ");
        shell_word_append(out, buf_cstr(&entry));
        buf_append_cstr(out, ") ;;\n");
        buf_deinit(&entry);
    }
    buf_printf(out,
               "  *) fail \"this machine's member $NAME=$PEER_URLS is not part of this restore\"\n"
               "esac\n[ %s \"$UNIT\" ] || fail 'these commands are for a %s'\n",
               s->is_static_pod ? "-z" : "-n", s->is_static_pod ? "static pod" : "systemd unit");
    if (s->is_static_pod) {
        buf_append_cstr(out, "! grep -lsF -e \"peer-urls=$PEER_URLS\" " KUBEADM_DIR
                             "/manifests/* | grep -vx " KUBEADM_MANIFEST
                             " ||\n  fail 'the kubelet would start that copy of the manifest. "
                             "Move it to another directory'\n");
    }
    if (s->members->count == 1) {
        char host[HOST_BYTES];
        os_hostname(host, sizeof(host));
        buf_append_cstr(out, "[ \"$(uname -n)\" = ");
        shell_word_append(out, host);
        buf_append_cstr(out, " ] || fail 'this machine is not part of this restore'\n");
    }
}

static void prepare_append(struct buf *out, const struct restore_script *s)
{
    buf_append_cstr(out, "\n# Phase 1: check the machine and the file, and restore into a new "
                         "directory. The member keeps running.\n" BEGIN "MEMBER=$(");
    shell_word_append(out, s->command.program);
    buf_printf(out, " restore --show-member)\neval \"$MEMBER\"\nTOKEN=%s\n", s->command.token);
    machine_check_append(out, s);
    buf_printf(out,
               "[ ! -e " RESTORE_STATE_FILE " ] || (. " RESTORE_STATE_FILE
               "; [ $TOKEN = %s ] || [ $START_REVISION -lt %" PRId64 " ]) ||\n"
               "  fail 'another restore has used this revision. Run `cairnctl restore` again, on "
               "this machine'\n",
               s->command.token, s->start_revision);
    buf_append_cstr(out, "[ \"$(tail -c 32 ");
    shell_word_append(out, s->command.file);
    buf_printf(
        out,
        " | od -An -v -tx1 | tr -d ' \\n')\" = \\\n  %s ] || fail 'copy the snapshot to this "
        "machine'\n"
        "(umask 022; mkdir -p -m 0700 \"$DATA_DIR\" \"$DATA_DIR/$TOKEN\")\n" ENTER
        "if [ ! -d new ]; then\n  rm -rf part\n  ",
        s->checksum);
    restore_command_append(
        out, &s->command,
        " --name \"$NAME\" --initial-advertise-peer-urls \"$PEER_URLS\" \\\n    --data-dir part "
        "${WAL_DIR:+--wal-dir part/wal}");
    buf_printf(
        out,
        " 2> log || fail \"$(tail -n 1 log). Check the space, and copy the snapshot again\"\n"
        "  chown -hR \"$OWNER\" part\n"
        "  printf '%%s\\n' \"$MEMBER\" TOKEN=$TOKEN START_REVISION=%" PRId64 " > state\n"
        "  install -m 0600 state " RESTORE_STATE_FILE "\n"
        "  mv -T part new\nfi\n"
        "echo \"Phase 1 is done on $NAME.\"\nEOF\n",
        s->start_revision);
}

static void later_phase_begin(struct buf *out, const struct restore_script *s, const char *title)
{
    buf_printf(out,
               "\n# Phase %s\n" BEGIN "grep -qsx TOKEN=%s " RESTORE_STATE_FILE
               " || fail 'phase 1 has not run here, or a later restore has begun'\n"
               ". " RESTORE_STATE_FILE "\n" ENTER "[ -d new ] || fail 'repeat phase 1'\n",
               title, s->command.token);
    buf_append_cstr(out, "! ");
    shell_word_append(out, s->command.program);
    buf_append_cstr(
        out,
        " restore --show-member 2> /dev/null | grep -vxFf " RESTORE_STATE_FILE
        " ||\n  fail 'that setting has changed since phase 1. Run `cairnctl restore` again'\n");
}

static void replace_append(struct buf *out, const struct restore_script *s)
{
    /* systemd also stops the units that require it, such as kube-apiserver. */
    static const char stop_unit[] =
        "for unit in $(systemctl list-dependencies --reverse --all --plain \"$UNIT\" | grep -o '[^ "
        "]*[.]service$'); do\n"
        "  case $(systemctl is-active \"$unit\") in activ*) echo \"$unit\" >> " STOPPED_UNITS
        "; esac\n"
        "done\nsystemctl stop \"$UNIT\"\n";
    static const char stop_pod[] =
        "[ ! -e " KUBEADM_MANIFEST " ] || mv --backup=numbered " KUBEADM_MANIFEST
        " " KUBEADM_STOPPED_MANIFEST "\n"
        "for i in $(seq 120); do\n"
        "  grep -qszF -e \"--initial-advertise-peer-urls=$PEER_URLS\" /proc/[0-9]*/cmdline || "
        "break\n"
        "  [ $i -lt 120 ] || fail 'the pod does not stop. Check that the kubelet runs'\n"
        "  sleep 1\ndone\n";
    later_phase_begin(out, s,
                      "2: stop the member and the controller manager, and replace the data.");
    buf_printf(
        out,
        "[ -d new/member ] || { echo \"Phase 2 was already done on $NAME.\"; exit; }\n"
        "[ ! -e " MANAGER_MANIFEST " ] ||\n  mv " MANAGER_MANIFEST " " MANAGER_STOPPED_MANIFEST "\n"
        "if systemctl -q is-active " MANAGER " 2> /dev/null; then\n"
        "  touch " MANAGER_STOPPED_UNIT "\n  systemctl stop " MANAGER "\nfi\n%s"
        "[ ! -f ../member/snap/db ] || flock -w 60 3 3< ../member/snap/db || fail 'the member "
        "still "
        "runs'\n"
        "OLD=$(mktemp -d old.XXXXXX)\n"
        "[ ! -e ../member ] || mv -T ../member \"$OLD/member\"\n"
        "if [ -n \"$WAL_DIR\" ]; then\n"
        "  (umask 022; mkdir -p -m 0700 \"$WAL_DIR\" \"$OLD/wal\")\n"
        "  exec 3< \"$WAL_DIR\"\n"
        "  [ \"$(readlink /dev/fd/3)\" = \"$WAL_DIR\" ] || fail \"$WAL_DIR has become a link\"\n"
        "  find /dev/fd/3/ -maxdepth 1 -type f -name '*.wal*' -exec mv -t \"$OLD/wal\" {} +\n"
        "  cp -p --remove-destination new/wal/*.wal /dev/fd/3/\n"
        "  chown \"$OWNER\" /dev/fd/3/\n  sync -f /dev/fd/3/\nfi\n"
        "chown \"$OWNER\" ..\nmv -T new/member ../member\nsync -f .\n"
        "echo \"Phase 2 is done on $NAME. The old data is in $PWD/$OLD.\"\nEOF\n",
        s->is_static_pod ? stop_pod : stop_unit);
}

static void start_append(struct buf *out, const struct restore_script *s)
{
    static const char start_pod[] =
        "[ -e " KUBEADM_MANIFEST " ] || mv " KUBEADM_STOPPED_MANIFEST " " KUBEADM_MANIFEST "\n";
    static const char start_unit[] = "systemctl reset-failed \"$UNIT\" 2> /dev/null || true\n"
                                     "systemctl start --no-block \"$UNIT\" $(cat " STOPPED_UNITS
                                     " 2> /dev/null)\nrm -f " STOPPED_UNITS "\n";
    later_phase_begin(out, s, "3: start the member, and then the controller manager.");
    buf_printf(
        out,
        "[ ! -e new/member ] || fail 'run phase 2 on all machines first'\n"
        "[ -f ../member/snap/db ] || fail 'the restored data is gone. Run `cairnctl restore` "
        "again'\n%s"
        "[ ! -e " MANAGER_STOPPED_MANIFEST " ] ||\n  mv " MANAGER_STOPPED_MANIFEST
        " " MANAGER_MANIFEST "\n"
        "if [ -e " MANAGER_STOPPED_UNIT " ]; then\n"
        "  systemctl start --no-block " MANAGER "\n  rm " MANAGER_STOPPED_UNIT "\nfi\n"
        "echo \"Phase 3 is done on $NAME. After the last machine, run: cairnctl doctor\"\nEOF\n",
        s->is_static_pod ? start_pod : start_unit);
}

void restore_script_append(struct buf *out, const struct restore_script *script)
{
    buf_append_cstr(out, "# Nothing is restored yet. The machines are:");
    for (size_t i = 0; i < script->members->count; i++) {
        buf_append_byte(out, ' ');
        shell_word_append(out, script->members->items[i].name);
    }
    buf_append_cstr(out, "\n# Each needs these two files, at the same paths: ");
    shell_word_append(out, script->command.program);
    buf_append_byte(out, ' ');
    shell_word_append(out, script->command.file);
    buf_append_cstr(
        out,
        "\n# Paste each phase into a root shell on ALL of them before you begin the next. A phase "
        "can be repeated.\n# If " MANAGER " runs on other machines, stop it there before phase "
        "2, and start it after phase 3.\n");
    prepare_append(out, script);
    replace_append(out, script);
    start_append(out, script);
}
