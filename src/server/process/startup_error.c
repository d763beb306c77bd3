/* SPDX-License-Identifier: Apache-2.0 */
#include "process/startup_error.h"

#include <stdlib.h>
#include <string.h>

#include "os/os.h"
#include "state_machine/db_generation.h"

/* ---- one function per cause ---- */

#define LISTEN_FLAGS "--listen-client-urls, --listen-peer-urls or --listen-metrics-urls"

static unsigned port_of(const struct startup_error *f)
{
    const char *colon = strrchr(f->facts.subject, ':');
    return colon == NULL ? 0 : (unsigned)strtoul(colon + 1, NULL, 10);
}

/* The process may be the source of a standby, or another member that must keep running. */
static void port_in_use(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_printf(problem, "port %u is in use by ", port_of(f));
    os_port_owner(port_of(f), problem);
    buf_append_cstr(next, "choose another port with " LISTEN_FLAGS);
    buf_append_cstr(next, f->is_standby ? ", and set --advertise-client-urls to match"
                                        : "; stop that process only if this member replaces it");
}

static void no_such_address(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_append_cstr(problem, "this machine does not have the address ");
    buf_append_cstr(problem, f->facts.subject);
    buf_append_cstr(
        next,
        "run `ip address` to list this machine's addresses, and use one of them in " LISTEN_FLAGS);
}

static void no_such_port(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_append_cstr(problem, "invalid port: ");
    buf_append_cstr(problem, f->facts.subject);
    buf_append_cstr(next, "use a port from 1 to 65535 in " LISTEN_FLAGS);
}

static void privileged_port(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_printf(problem, "port %u requires root privileges", port_of(f));
    buf_append_cstr(next, "use port 1024 or higher in " LISTEN_FLAGS);
}

/* Returns the data or WAL directory if the subject is inside it or unknown, and otherwise the subject. */
static const char *affected_path(const struct startup_error *f)
{
    const char *path = f->facts.subject, *dirs[] = {f->wal_dir, f->data_dir};
    for (size_t i = 0; i < ARRAY_LEN(dirs); i++) {
        size_t n = strlen(dirs[i]);
        if (n > 0 && strncmp(path, dirs[i], n) == 0 &&
            (path[n] == '\0' || path[n] == '/' || path[n - 1] == '/')) {
            return dirs[i];
        }
    }
    return path[0] != '\0' ? path : f->data_dir;
}

static void permission_denied(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    const char *path = affected_path(f);
    buf_append_cstr(problem, "user ");
    os_user_name(problem);
    buf_printf(problem, " has no permission to access %s", path);
    struct os_owner owner;
    if (os_path_owner(path, &owner) == ERR_MISMATCH) {
        buf_printf(next,
                   "`namei -l %s` shows a symbolic link to the files of another user. Remove "
                   "it; do not change the owner of its target",
                   path);
        return;
    }
    buf_printf(next,
               "`namei -l %s` shows the permissions. If the owner is wrong, run as root: chown %s",
               path, path == f->facts.subject ? "" : "-R ");
    os_user_name(next);
    buf_printf(next, ": %s", path);
}

static void read_only(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_append_cstr(problem, affected_path(f));
    buf_append_cstr(problem, " is on a read-only file system");
    buf_append_cstr(
        next,
        "under systemd, run `systemctl edit cairn` and add the path to ReadWritePaths= in the "
        "[Service] section; otherwise, check `dmesg` for why the disk is mounted read-only");
}

static void disk_full(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_append_cstr(problem, "the disk is full: ");
    buf_append_cstr(problem, affected_path(f));
    buf_append_cstr(next, STARTUP_DISK_FULL_ADVICE);
}

static void no_such_file(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_append_cstr(problem, "file not found: ");
    buf_append_cstr(problem, f->facts.subject);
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
void startup_error_advise_join(const char *data_dir, const char *wal_dir, struct buf *out)
{
    buf_printf(out,
               "check the disk (`dmesg`), the mounts and --wal-dir. If the data is corrupt and the "
               "other members have a quorum, move %s%s%s aside (in Kubernetes, delete the volume "
               "claim and the pod); the member then replaces itself. Otherwise run `cairnctl "
               "restore`; see "
               "docs/how-to/disaster-recovery.md#if-the-surviving-disk-is-corrupt",
               data_dir, wal_dir[0] != 0 ? " and " : "", wal_dir);
}

static void unusable_with_join(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_printf(problem, "the data of member %s is unusable", f->name);
    startup_error_advise_join(f->data_dir, f->wal_dir, next);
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
               "files, run `cairnctl backup get point.db '%s'`, and restore that file as in "
               "docs/how-to/etcd-commands.md#restore-the-continuous-backup. If the cluster has "
               "other members, follow the advice in the error instead",
               f->data_dir, has_wal_dir ? " and " : "", f->wal_dir, f->backup_to);
}

static void unreadable_wal(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    buf_printf(problem, "the WAL of member %s is corrupt or unreadable", f->name);
    buf_append_cstr(next,
                    "check the disk (`dmesg`) and --wal-dir. If the WAL is corrupt, keep the "
                    "files, and use `cairnctl member replace` to " DB_GENERATION_RECOVERY_HINT);
}

static void (*const causes[CAUSE_COUNT])(const struct startup_error *f, struct buf *problem,
                                         struct buf *next) = {
    [CAUSE_FILE_DENIED] = permission_denied,
    [CAUSE_READ_ONLY] = read_only,
    [CAUSE_DISK_FULL] = disk_full,
    [CAUSE_FILE_MISSING] = no_such_file,
    [CAUSE_PORT_IN_USE] = port_in_use,
    [CAUSE_NO_SUCH_ADDRESS] = no_such_address,
    [CAUSE_PORT_PRIVILEGED] = privileged_port,
    [CAUSE_PORT_INVALID] = no_such_port,
    [CAUSE_DIRECTORY_LOCKED] = data_dir_locked,
    [CAUSE_NAME_NOT_LISTED] = no_such_name,
    [CAUSE_ALREADY_BOOTSTRAPPED] = already_bootstrapped,
    [CAUSE_CLUSTER_UNREACHABLE] = cluster_unreachable,
    [CAUSE_NOT_ADDED] = not_added,
    [CAUSE_CLUSTER_INCOMPATIBLE] = incompatible_cluster,
    [CAUSE_TOO_MANY_LEARNERS] = too_many_learners,
    [CAUSE_DATABASE_UNUSABLE] = unusable_database,
    [CAUSE_WAL_UNREADABLE] = unreadable_wal,
};

void startup_error_explain(const struct startup_error *f, struct buf *problem, struct buf *next)
{
    if (f->has_join_list && f->facts.cause >= CAUSE_DATABASE_UNUSABLE) {
        unusable_with_join(f, problem, next);
    } else if (causes[f->facts.cause] != NULL) {
        causes[f->facts.cause](f, problem, next);
    }
}
