/* SPDX-License-Identifier: Apache-2.0 */
#include "server/startup_error.h"

#include <stdlib.h>
#include <string.h>

#include "os/os.h"
#include "state_machine/db_generation.h"

/* Returns the text after `pattern`, up to any character of `ends`. */
static struct slice text_after(const char *error, const char *pattern, const char *ends)
{
    const char *at = strstr(error, pattern);
    at = at == NULL ? "" : at + strlen(pattern);
    return (struct slice){(const uint8_t *)at, strcspn(at, ends)};
}

/* Extracts the address from "listen tcp 10.0.0.1:2379: bind: ...". */
static struct slice address_of(const char *error)
{
    struct slice s = text_after(error, "listen tcp ", " ");
    s.len -= s.len > 0;
    return s;
}

static unsigned port_of(const char *error)
{
    struct slice s = address_of(error);
    size_t at = s.len;
    while (at > 0 && s.data[at - 1] != ':') {
        at--;
    }
    return at == 0 ? 0 : (unsigned)strtoul((const char *)s.data + at, NULL, 10);
}

/* Extracts the path in an error, which starts at its first slash. */
static struct slice path_of(const char *error)
{
    const char *at = strchr(error, '/');
    return at == NULL ? (struct slice){NULL, 0}
                      : (struct slice){(const uint8_t *)at, strcspn(at, ":;,")};
}

/* ---- one function per cause ---- */

#define LISTEN_FLAGS "--listen-client-urls, --listen-peer-urls or --listen-metrics-urls"

static void port_in_use(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    unsigned port = port_of(f->error);
    buf_printf(problem, "port %u is in use by ", port);
    os_port_owner(port, problem);
    buf_append_cstr(next, "stop that process, or choose another port with " LISTEN_FLAGS);
}

static void no_such_address(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_append_cstr(problem, "this machine does not have the address ");
    buf_append_slice(problem, address_of(f->error));
    buf_append_cstr(
        next,
        "run `ip address` to list this machine's addresses, and use one of them in " LISTEN_FLAGS);
}

static void no_such_port(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_append_cstr(problem, "invalid port: ");
    buf_append_slice(problem, address_of(f->error));
    buf_append_cstr(next, "use a port from 1 to 65535 in " LISTEN_FLAGS);
}

static void privileged_port(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_printf(problem, "port %u requires root privileges", port_of(f->error));
    buf_append_cstr(next, "use port 1024 or higher in " LISTEN_FLAGS);
}

/* Returns the data directory, or the path in the error if that is outside it. */
static struct slice affected_path(const struct startup_error *f, bool *out_is_data)
{
    struct slice path = path_of(f->error);
    *out_is_data = path.len == 0 || strstr(f->error, f->data_dir) != NULL;
    return *out_is_data ? slice_cstr(f->data_dir) : path;
}

static void permission_denied(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    bool is_data;
    struct slice path = affected_path(f, &is_data);
    buf_append_cstr(problem, "user ");
    os_user_name(problem);
    buf_append_cstr(problem, " has no permission to access ");
    buf_append_slice(problem, path);
    buf_append_cstr(next, is_data ? "run as root: chown -R " : "run as root: chown ");
    os_user_name(next);
    buf_append_cstr(next, ": ");
    buf_append_slice(next, path);
}

static void read_only(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    bool is_data;
    buf_append_slice(problem, affected_path(f, &is_data));
    buf_append_cstr(problem, " is on a read-only file system");
    buf_append_cstr(
        next,
        "under systemd, run `systemctl edit cairn` and add the path to ReadWritePaths= in the "
        "[Service] section; otherwise, check `dmesg` for why the disk is mounted read-only");
}

static void disk_full(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    bool is_data;
    buf_append_cstr(problem, "the disk is full: ");
    buf_append_slice(problem, affected_path(f, &is_data));
    buf_append_cstr(next, STARTUP_DISK_FULL_ADVICE);
}

static void no_such_file(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_append_cstr(problem, "file not found: ");
    buf_append_slice(problem, path_of(f->error));
    buf_append_cstr(
        next, "check the path in the flags, the environment variables and the configuration file");
}

static void data_dir_locked(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_printf(problem, "another member is using the data directory %s", f->data_dir);
    buf_append_cstr(next, "stop that member first, or use a different --data-dir");
}

static void no_such_name(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_printf(problem, "--initial-cluster does not contain this member's name %s: %s", f->name,
               f->initial_cluster);
    buf_printf(next,
               "set --name to one of those names, or add %s=%s to --initial-cluster on all members",
               f->name, f->advertise_peer);
}

static void already_bootstrapped(const struct startup_error *f, struct buf *problem,
                                 struct buf *next)
{
    buf_printf(problem,
               "member %s lost its Raft state and cannot rejoin with the same ID: ", f->name);
    buf_append_cstr(problem, "its data directory is empty, but it has run in this cluster before");
    buf_printf(next,
               "run `cairnctl member replace %s` against a healthy member; it prints the settings "
               "for this machine",
               f->name);
}

static void cluster_unreachable(const struct startup_error *f, struct buf *problem,
                                struct buf *next)
{
    buf_printf(problem, "cannot reach any member of the cluster: %s", f->initial_cluster);
    buf_append_cstr(
        next,
        "--initial-cluster-state=existing joins a running cluster, so start the other members "
        "first, and check the network and the peer certificates. Only if the cluster has never "
        "existed, set --initial-cluster-state=new on all members");
}

static void not_added(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_printf(problem, "--initial-cluster does not match the members of the running cluster: %s",
               f->initial_cluster);
    buf_printf(next,
               "if `cairnctl member list` shows this machine's peer URL, set --initial-cluster to "
               "exactly the listed members. Otherwise run `cairnctl member add %s --learner "
               "--peer-urls=%s`, which prints the settings",
               f->name, f->advertise_peer);
}

static void incompatible_cluster(const struct startup_error *f, struct buf *problem,
                                 struct buf *next)
{
    (void)f;
    buf_append_cstr(problem, "cannot join the cluster: its version is unknown or not supported");
    buf_append_cstr(
        next,
        "check the preceding warnings and run `cairnctl endpoint status --cluster`. If no member "
        "reported its version, make their peer URLs reachable from this machine and start again. "
        "If the cluster is newer than etcd 3.7, upgrade Cairn or downgrade the cluster");
}

static void too_many_learners(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    (void)f;
    buf_append_cstr(problem, "the cluster has more learners than --max-learners allows");
    buf_append_cstr(next, "set --max-learners to the value that the other members use, or promote "
                          "or remove a learner (`cairnctl member list` shows them)");
}

/* The files are never moved automatically, because a wrong --wal-dir looks the same. */
static void unusable_with_join(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    if (!f->has_join_list) {
        return;
    }
    buf_printf(problem, "the data of member %s is unusable", f->name);
    buf_printf(next,
               "check the disk (`dmesg`), the mounts and --wal-dir. If the data is corrupt and the "
               "other members have a quorum, move %s%s%s aside (in Kubernetes, delete the volume "
               "claim); the member then replaces itself at its next start. Otherwise see "
               "docs/how-to/disaster-recovery.md#if-the-surviving-disk-is-corrupt",
               f->data_dir, f->wal_dir[0] != 0 ? " and " : "", f->wal_dir);
}

/* The membership is stored in the unusable database, so the advice covers both cases. */
static void unusable_database(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    if (f->backup_to[0] == 0) {
        return;
    }
    bool has_wal_dir = f->wal_dir[0] != 0;
    buf_printf(problem, "the database in %s is unusable", f->data_dir);
    buf_printf(next,
               "if this is the only member, restore it from its backup: rename %s%s%s and keep the "
               "files, run `cairnutl backup restore '%s' --name %s --data-dir %s%s%s` as the "
               "member's user, and start the member. If the cluster has other members, follow the "
               "advice in the error instead",
               f->data_dir, has_wal_dir ? " and " : "", f->wal_dir, f->backup_to, f->name,
               f->data_dir, has_wal_dir ? " --wal-dir " : "", f->wal_dir);
}

static void unreadable_wal(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_printf(problem, "the WAL of member %s is corrupt or unreadable", f->name);
    buf_append_cstr(next, "check the disk (`dmesg`) and --wal-dir. If the WAL is corrupt, keep the "
                          "files, and " DB_GENERATION_RECOVERY_HINT);
}

/* The first matching pattern that has an explanation wins. */
static const struct {
    const char *pattern;
    void (*explain)(const struct startup_error *f, struct buf *problem, struct buf *next);
} causes[] = {
    {"bind: address already in use", port_in_use},
    {"bind: cannot assign requested address", no_such_address},
    {"bind: permission denied", privileged_port},
    {"bind: invalid argument", no_such_port},
    {"ermission denied", permission_denied},
    {"ead-only file system", read_only},
    {"o space left on device", disk_full},
    {"isk quota exceeded", disk_full},
    {"is in use: another process", data_dir_locked},
    {DB_GENERATION_RECOVERY_HINT, unusable_with_join},
    {"cannot read the WAL: ", unusable_with_join},
    {"but there is no WAL in", unusable_with_join},
    {DB_GENERATION_RECOVERY_HINT, unusable_database},
    {": no such file or directory", no_such_file},
    {"couldn't find local name", no_such_name},
    {"has already been bootstrapped", already_bootstrapped},
    {"could not retrieve cluster information", cluster_unreachable},
    {"error validating peerURLs", not_added},
    {"incompatible with current running cluster", incompatible_cluster},
    {"too many learner members", too_many_learners},
    {"cannot read the WAL: ", unreadable_wal},
};

void startup_error_explain(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    for (size_t i = 0; problem->len == 0 && i < ARRAY_LEN(causes); i++) {
        if (strstr(f->error, causes[i].pattern) != NULL) {
            causes[i].explain(f, problem, next);
        }
    }
}
