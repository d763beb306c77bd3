/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree of cairnctl's commands and flags. Help, man page and shell completion are generated from
 * it.
 *
 * The order is etcdctl's, because the suggestions for a mistyped command follow it.
 */
#include "ctl/backup/backup_cmd.h"
#include "ctl/backup/backup.h"
#include "ctl/machine/bootstrap.h"
#include "ctl/etcd/call.h"
#include "ctl/machine/install.h"
#include "ctl/kv_req.h"
#include "ctl/machine/pki_cmd.h"
#include "ctl/etcd/watch_req.h"
#include "utl/utl.h"

#define END                                                                                        \
    {                                                                                              \
        .use = NULL                                                                                \
    }
/* A table-driven command (ctl/etcd/call.h). */
#define CALL(name) .run = ctl_run_call, .user_data = &ctl_##name
#define FLAGS_END                                                                                  \
    {                                                                                              \
        .name = NULL                                                                               \
    }

const struct cli_group ctl_groups[] = {
    {"kv", "Key-value commands"},
    {"cluster", "Cluster maintenance commands"},
    {"concurrency", "Concurrency commands"},
    {"auth", "Authentication commands"},
    {"utility", "Utility commands"},
    {NULL, NULL},
};

static const struct cli_flag cluster_flag[] = {
    {"cluster", 0, CLI_BOOL, NULL, "use the client URLs of all members of the cluster"},
    FLAGS_END,
};

static const struct cli_flag defrag_flags[] = {
    {"data-dir", 0, CLI_STRING, NULL, "data directory of a stopped member (only etcdctl 3.5)",
     .is_hidden = true},
    FLAGS_END,
};

static const struct cli_flag compaction_flags[] = {
    {"physical", 0, CLI_BOOL, NULL,
     "wait until the compacted revisions are removed from the database file"},
    FLAGS_END,
};

static const struct cli_flag txn_flags[] = {
    {"interactive", 'i', CLI_BOOL, NULL, "print a prompt before each section"},
    FLAGS_END,
};

static const struct cli_flag hashkv_flags[] = {
    {"rev", 0, CLI_INT64, NULL, "highest revision to hash, 0 for the latest"},
    FLAGS_END,
};

static const struct cli_flag keep_alive_flags[] = {
    {"once", 0, CLI_BOOL, NULL, "renew the lease once and exit"},
    FLAGS_END,
};

static const struct cli_flag time_to_live_flags[] = {
    {"keys", 0, CLI_BOOL, NULL, "also list the keys attached to the lease"},
    FLAGS_END,
};

static const struct cli_flag member_add_flags[] = {
    {"peer-urls", 0, CLI_STRING, NULL, "comma-separated peer URLs of the new member"},
    {"learner", 0, CLI_BOOL, NULL, "add the member as a non-voting learner"},
    FLAGS_END,
};

static const struct cli_flag member_update_flags[] = {
    {"peer-urls", 0, CLI_STRING, NULL, "new comma-separated peer URLs of the member"},
    FLAGS_END,
};

static const struct cli_flag member_replace_flags[] = {
    {"peer-urls", 0, CLI_STRING, NULL,
     "comma-separated peer URLs of the new member (default: those of the old member)"},
    FLAGS_END,
};

static const struct cli_flag member_check_flags[] = {
    {"allow-unreachable", 0, CLI_BOOL, NULL, "also succeed if no member responds"},
    FLAGS_END,
};

static const struct cli_flag member_list_flags[] = {
    {"consistency", 0, CLI_STRING, "l",
     "l for linearizable, s for serializable (needs no quorum, may be stale)", .choices = "l s"},
    FLAGS_END,
};

static const struct cli_flag user_add_flags[] = {
    {"interactive", 0, CLI_BOOL, "true", "prompt for the password; if false, read it from stdin"},
    {"new-user-password", 0, CLI_STRING, NULL, "password of the new user"},
    {"no-password", 0, CLI_BOOL, NULL,
     "create a user without a password, identified by the common name of its client certificate"},
    FLAGS_END,
};

static const struct cli_flag user_get_flags[] = {
    {"detail", 0, CLI_BOOL, NULL, "show the permissions of the user's roles"},
    FLAGS_END,
};

static const struct cli_flag user_passwd_flags[] = {
    {"interactive", 0, CLI_BOOL, "true", "prompt for the password; if false, read it from stdin"},
    FLAGS_END,
};

static const struct cli_flag permission_flags[] = {
    {"prefix", 0, CLI_BOOL, NULL, "apply to all keys with the prefix <key>"},
    {"from-key", 0, CLI_BOOL, NULL,
     "apply to all keys greater than or equal to <key>, in byte order"},
    FLAGS_END,
};

static const struct cli_flag lock_flags[] = {
    {"ttl", 0, CLI_INT, "10", "seconds after which the lock is released if its holder disappears"},
    FLAGS_END,
};

static const struct cli_flag elect_flags[] = {
    {"listen", 'l', CLI_BOOL, NULL, "observe the election and print each new leader"},
    FLAGS_END,
};

#define CHECK_FLAGS(prefix)                                                                        \
    {"load",                                                                                       \
     0,                                                                                            \
     CLI_STRING,                                                                                   \
     "s",                                                                                          \
     "workload size: s (small), m (medium), l (large) or xl (xLarge)",                             \
     .choices = "small medium large xLarge"},                                                      \
        {"prefix", 0, CLI_STRING, prefix, "prefix of the keys to write"},                          \
        {"auto-compact", 0, CLI_BOOL, NULL,                                                        \
         "compact the history up to the latest revision after the test"},                          \
        {"auto-defrag", 0, CLI_BOOL, NULL, "defragment the members after the test"}, FLAGS_END

static const struct cli_flag check_perf_flags[] = {CHECK_FLAGS("/etcdctl-check-perf/")};
static const struct cli_flag check_datascale_flags[] = {CHECK_FLAGS("/etcdctl-check-datascale/")};

static const struct cli_flag mirror_flags[] = {
    {"prefix", 0, CLI_STRING, NULL, "mirror only the keys with this prefix"},
    {"rev", 0, CLI_INT64, NULL,
     "mirror the changes from this revision on; 0 copies all current keys first"},
    {"max-txn-ops", 0, CLI_UINT64, "128", "maximum number of operations per transaction"},
    {"dest-prefix", 0, CLI_STRING, NULL,
     "prefix that replaces --prefix in the destination cluster"},
    {"no-dest-prefix", 0, CLI_BOOL, NULL,
     "remove --prefix from the keys in the destination cluster"},
    {"dest-cert", 0, CLI_STRING, NULL, "TLS certificate file for the destination"},
    {"dest-key", 0, CLI_STRING, NULL, "TLS key file for the destination"},
    {"dest-cacert", 0, CLI_STRING, NULL,
     "CA bundle that verifies the destination's server certificates"},
    {"dest-insecure-transport", 0, CLI_BOOL, "true",
     "connect to the destination without TLS, unless its URL or a TLS flag requires it"},
    {"dest-user", 0, CLI_STRING, NULL,
     "name[:password] for the destination cluster; prompts if the password is omitted"},
    {"dest-password", 0, CLI_STRING, NULL,
     "password for the destination cluster (--dest-user is then only the name)"},
    FLAGS_END,
};

static const struct cli_cmd check_cmds[] = {
    {.use = "perf [options]",
     .brief = "Test the cluster's write throughput and latency for 60 seconds",
     .example =
         "  # Run the small workload. It writes test keys, so avoid a busy production cluster.\n"
         "  @ check perf --load=s",
     .flags = check_perf_flags,
     .run = ctl_run_check_perf},
    {.use = "datascale [options]",
     .brief = "Measure the memory that a member uses for a number of keys",
     .detail = "Writes test keys and reports how much the memory usage of the first endpoint grew.",
     .example = "  @ check datascale --load=s",
     .flags = check_datascale_flags,
     .run = ctl_run_check_datascale},
    END,
};

static const struct cli_cmd alarm_cmds[] = {
    {.use = "disarm",
     .brief = "Clear all alarms",
     .example = "  # Clear the alarms after you have fixed their cause\n"
                "  @ alarm disarm",
     CALL(alarm_disarm)},
    {.use = "list",
     .brief = "List the active alarms",
     .example = "  # Empty output means no alarms\n"
                "  @ alarm list",
     CALL(alarm_list)},
    END,
};

static const struct cli_cmd endpoint_cmds[] = {
    {.use = "health",
     .brief = "Check the health of each endpoint in `--endpoints`",
     .example = "  # Check all members of the cluster\n"
                "  @ endpoint health --cluster",
     .run = ctl_run_endpoint_health},
    {.use = "status",
     .brief = "Show the version, database size and Raft state of each endpoint in `--endpoints`",
     .detail = "Shows the status of each endpoint.\n\n"
               "The simple format has these comma-separated fields: endpoint, ID, version, storage "
               "version,\n"
               "db size, in use, percentage not in use, quota, is leader, is learner, raft term, "
               "raft index,\n"
               "raft applied index, errors, downgrade target version, downgrade enabled.",
     .example = "  @ endpoint status --cluster -w table",
     .run = ctl_run_endpoint_status},
    {.use = "hashkv",
     .brief = "Show the hash of the key-value history of each endpoint in `--endpoints`",
     .example = "  # Compare the members' data at the same revision\n"
                "  @ endpoint hashkv --cluster --rev=1000",
     .persistent = hashkv_flags,
     .run = ctl_run_endpoint_hashkv},
    END,
};

static const struct cli_cmd lease_cmds[] = {
    {.use = "grant <ttl>",
     .brief = "Create a lease with a time to live (TTL) in seconds",
     .example = "  # Create a lease that expires after 60 seconds\n"
                "  @ lease grant 60",
     CALL(lease_grant)},
    {.use = "revoke <leaseID>",
     .brief = "Revoke a lease and delete its keys",
     .example = "  @ lease revoke 694d7f3c1a2b4e05",
     CALL(lease_revoke)},
    {.use = "timetolive <leaseID> [options]",
     .brief = "Show the remaining time to live of a lease",
     .example = "  @ lease timetolive 694d7f3c1a2b4e05 --keys",
     .flags = time_to_live_flags,
     CALL(lease_time_to_live)},
    {.use = "list",
     .brief = "List the IDs of all leases",
     .example = "  @ lease list",
     CALL(lease_list)},
    {.use = "keep-alive [options] <leaseID>",
     .brief = "Keep renewing a lease until interrupted",
     .example = "  @ lease keep-alive 694d7f3c1a2b4e05",
     .flags = keep_alive_flags,
     .run = ctl_run_lease_keep_alive},
    END,
};

#define REPLACE_DETAIL                                                                             \
    "Removes a member whose data is lost or corrupt, and adds it again as a learner with the "     \
    "same name and peer URLs. Prints a shell script to run on the new member's machine. When the " \
    "new member has caught up, make it a voting member with `@ member promote`.\n\n"               \
    "The command changes nothing if the member is still running without a CORRUPT alarm, or if "   \
    "the remaining members would have no quorum.\n\n"                                              \
    "If interrupted, run the command again. Add --peer-urls if the member was already removed."

static const struct cli_cmd member_cmds[] = {
    {.use = "add <memberName> [options]",
     .brief = "Add a member to the cluster",
     .example =
         "  # Add m4 as a learner. Then start it with the printed settings, and promote it.\n"
         "  @ member add m4 --learner --peer-urls=https://10.0.0.4:2380",
     .flags = member_add_flags,
     CALL(member_add)},
    {.use = "check <list> [options]",
     .brief = "Check that a new --join list omits no member",
     .detail = "Fails if the cluster has a member whose peer address is not in the list. Run it "
               "before\nyou shut machines down for good. It changes nothing and needs no quorum.",
     .example = "  @ member check m1=10.0.0.1,m2=10.0.0.2,m3=10.0.0.3",
     .flags = member_check_flags,
     .run = ctl_run_member_check,
     .is_cairn_only = true},
    {.use = "remove <memberID>",
     .brief = "Remove a member from the cluster",
     .example = "  # Identify the member by name or by ID\n"
                "  @ member remove m3\n"
                "  @ member remove 8e9e05c52164694d",
     CALL(member_remove)},
    {.use = "update <memberID> [options]",
     .brief = "Change the peer URLs of a member",
     .example = "  @ member update m3 --peer-urls=https://10.0.0.13:2380",
     .flags = member_update_flags,
     CALL(member_update)},
    {.use = "list",
     .brief = "List the members of the cluster",
     .detail = "Lists the members of the cluster.\n\n"
               "The simple format has these comma-separated fields: ID, status, name, peer URLs, "
               "client URLs,\n"
               "is learner.",
     .flags = member_list_flags,
     .example = "  @ member list -w table\n\n"
                "  # List the members when the cluster has no quorum\n"
                "  @ member list --consistency=s",
     CALL(member_list)},
    {.use = "promote <memberID>",
     .brief = "Promote a learner to a voting member",
     .example = "  @ member promote m4",
     CALL(member_promote)},
    {.use = "replace <name or memberID> [options]",
     .brief = "Replace a failed member",
     .detail = REPLACE_DETAIL,
     .example = "  # Replace m3 and run the printed script on its machine\n"
                "  @ member replace m3 | ssh m3 sudo sh\n\n"
                "  # When the new member has caught up\n"
                "  @ member promote m3",
     .flags = member_replace_flags,
     .run = ctl_run_member_replace,
     .is_cairn_only = true},
    END,
};

#define SNAPSHOT_EXAMPLE                                                                           \
    "  # Save a snapshot of one member\n"                                                          \
    "  @ snapshot save --endpoints=127.0.0.1:2379 /backup/etcd.db\n"                               \
    "  \n"                                                                                         \
    "  # With authentication and a timeout\n"                                                      \
    "  @ --user=root --password=secret --command-timeout=60s snapshot save /backup/etcd.db"

static const struct cli_cmd snapshot_cmds[] = {
    {.use = "save <filename>",
     .brief = "Save a snapshot of the database to a file",
     .detail = "Saves a snapshot of one member's database to a file. If several endpoints are "
               "given, a reachable\n"
               "member is chosen, preferably a follower. To restore the file, use `snapshot "
               "restore` of cairnutl\n"
               "or etcdutl.",
     .example = SNAPSHOT_EXAMPLE,
     .is_etcd_example = true,
     .run = ctl_run_snapshot_save},
    /* Hidden commands of etcdctl 3.5, which scripts still call. */
    {.use = "status <filename>",
     .brief = "Show the status of a snapshot file (deprecated: use cairnutl or etcdutl)",
     .run = ctl_run_snapshot_status,
     .is_hidden = true},
    {.use = "restore <filename> [options]",
     .brief = "Restore a data directory from a snapshot file (deprecated: use cairnutl or etcdutl)",
     .flags = utl_restore_flags,
     .run = ctl_run_snapshot_restore,
     .is_hidden = true},
    END,
};

static const struct cli_flag auth_enable_flags[] = {
    {"force", 0, CLI_BOOL, NULL,
     "enable it although connected certificates have no user with a role", .is_cairn_only = true},
    FLAGS_END,
};

static const struct cli_cmd auth_cmds[] = {
    {.use = "enable",
     .brief = "Enable authentication and role-based access control (RBAC)",
     .example = "  # The user root must exist first\n"
                "  @ user add root\n"
                "  @ user grant-role root root\n"
                "  @ auth enable",
     .flags = auth_enable_flags,
     .run = ctl_run_auth_enable},
    {.use = "disable",
     .brief = "Disable authentication",
     .example = "  @ --user=root auth disable",
     CALL(auth_disable)},
    {.use = "status",
     .brief = "Show whether authentication is enabled",
     .example = "  @ auth status",
     CALL(auth_status)},
    END,
};

static const struct cli_cmd user_cmds[] = {
    {.use = "add <user name or user:password> [options]",
     .brief = "Add a user",
     .example = "  # Prompt for the password\n"
                "  @ user add alice\n\n"
                "  # Add a user that authenticates with a client certificate\n"
                "  @ user add kube-apiserver --no-password",
     .flags = user_add_flags,
     CALL(user_add)},
    {.use = "delete <user name>",
     .brief = "Delete a user",
     .example = "  @ user delete alice",
     CALL(user_delete)},
    {.use = "get <user name> [options]",
     .brief = "Show the roles of a user",
     .example = "  @ user get alice --detail",
     .flags = user_get_flags,
     CALL(user_get)},
    {.use = "list", .brief = "List all users", .example = "  @ user list", CALL(user_list)},
    {.use = "passwd <user name> [options]",
     .brief = "Change the password of a user",
     .example = "  @ user passwd alice",
     .flags = user_passwd_flags,
     CALL(user_passwd)},
    {.use = "grant-role <user name> <role name>",
     .brief = "Grant a role to a user",
     .example = "  @ user grant-role alice app",
     CALL(user_grant_role)},
    {.use = "revoke-role <user name> <role name>",
     .brief = "Revoke a role from a user",
     .example = "  @ user revoke-role alice app",
     CALL(user_revoke_role)},
    END,
};

static const struct cli_cmd role_cmds[] = {
    {.use = "add <role name>",
     .brief = "Add a role",
     .example = "  @ role add app",
     CALL(role_add)},
    {.use = "delete <role name>",
     .brief = "Delete a role",
     .example = "  @ role delete app",
     CALL(role_delete)},
    {.use = "get <role name>",
     .brief = "Show the permissions of a role",
     .example = "  @ role get app",
     CALL(role_get)},
    {.use = "list", .brief = "List all roles", .example = "  @ role list", CALL(role_list)},
    {.use = "grant-permission [options] <role name> <permission type> <key> [endkey]",
     .brief = "Grant a role read, write or readwrite permission on keys",
     .example = "  # Allow the role to read and write all keys under /app/\n"
                "  @ role grant-permission app readwrite /app/ --prefix",
     .flags = permission_flags,
     CALL(role_grant)},
    {.use = "revoke-permission <role name> <key> [endkey]",
     .brief = "Revoke a permission from a role",
     .example = "  @ role revoke-permission app /app/ --prefix",
     .flags = permission_flags,
     CALL(role_revoke)},
    END,
};

static const struct cli_cmd downgrade_cmds[] = {
    {.use = "validate <TARGET_VERSION>",
     .brief = "Check whether the cluster can be downgraded to a version",
     .example = "  @ downgrade validate 3.6",
     CALL(downgrade_validate)},
    {.use = "enable <TARGET_VERSION>",
     .brief = "Start a downgrade to a version",
     .example = "  @ downgrade enable 3.6",
     CALL(downgrade_enable)},
    {.use = "cancel",
     .brief = "Cancel the downgrade in progress",
     .example = "  @ downgrade cancel",
     CALL(downgrade_cancel)},
    END,
};

static const struct cli_flag upgrade_flags[] = {
    {"to", 0, CLI_STRING, "3.7", "cluster version to upgrade to", .choices = "3.6 3.7"},
    FLAGS_END,
};

static const struct cli_cmd upgrade_cmds[] = {
    {.use = "finish",
     .brief = "Raise the cluster version after all members have been upgraded",
     .detail = "Raises the compatibility version of each Cairn member by one minor version and "
               "waits until the leader has raised the cluster version. Repeats this until the "
               "version in --to is reached.\n\n"
               "Afterwards, members of an older version cannot join the cluster. To go back, use "
               "`@ downgrade enable`.\n\n"
               "The command stops if a member is down or runs an etcd that is too old for the next "
               "version.",
     .example = "  @ upgrade finish\n\n"
                "  # Stop at cluster version 3.6\n"
                "  @ upgrade finish --to=3.6",
     .flags = upgrade_flags,
     .run = ctl_run_upgrade_finish},
    END,
};

/* Split so that tools that scan the source do not see a comment start in the string. */
#define UNDELETE_EXAMPLE                                                                           \
    "# Show what would be restored after the Kubernetes namespace prod was deleted\n"              \
    "@ backup undelete --namespace prod\n"                                                         \
    "# Restore it\n"                                                                               \
    "@ backup undelete --namespace prod --apply\n"                                                 \
    "# Undo `del /registry/secrets/ --prefix`\n"                                                   \
    "@ backup undelete --before-delete /registry/secrets/ --apply\n"                               \
    "# Restore the missing and changed keys of a prefix to their state of 10 minutes ago\n"        \
    "@ backup undelete --prefix /config/ --to -10m --overwrite --apply"

static const struct cli_flag backup_flags[] = {
    BACKUP_CMD_FLAGS,
    FLAGS_END,
};

static const struct cli_cmd backup_cmds[] = {
    {.use = "status",
     .brief = "Show the state of the backup and its problems",
     .detail =
         "Makes every member check its access to the repository. Then shows the state of the\n"
         "repository, the change log, base backups and verification. Exits with status 1 if\n"
         "there is a warning or a critical finding, or if the endpoints belong to different\n"
         "clusters.",
     .example = "@ backup status",
     .run = ctl_run_backup_status},
    {.use = "wait",
     .brief = "Wait until all writes so far are in the backup",
     .detail = "Uploads pending changes immediately. Use it in scripts and before risky changes.\n"
               "If the repository is unavailable, it waits for up to one hour.",
     .example = "@ backup wait",
     .run = ctl_run_backup_wait},
    {.use = "undelete [URL] {--namespace name | --before-delete key | --to target}",
     .brief = "Restore a deleted Kubernetes namespace or other keys from the backup",
     .detail =
         "Compares the selected keys with a recovery point and lists those that are missing\n"
         "or different. With --apply, restores the missing keys with ordinary transactions.\n"
         "It changes an existing key only with --overwrite, and never deletes one. It skips\n"
         "keys with leases and keys that another client writes concurrently.\n\n"
         "--namespace restores a Kubernetes namespace and its objects with their UIDs, as they\n"
         "were before the deletion began. Controllers may keep running, unless the dry run\n"
         "says otherwise.\n\n"
         "--before-delete selects the last recovery point before the deletion of a key\n"
         "began. For a Kubernetes namespace, that is before its objects were deleted. For a\n"
         "prefix, it is the revision before the newest deletion of any of its keys. If that\n"
         "followed another within 60 s, the command fails and suggests values for --to.",
     .example = UNDELETE_EXAMPLE,
     .flags = ctl_undelete_flags,
     .run = ctl_run_backup_undelete},
    {.use = "ls [URL]",
     .brief = "List timelines, base backups and the newest recovery point",
     .detail = "Lists each timeline with its base backups and its newest recovery point. You can\n"
               "restore a base backup, or any later revision that the change log covers.",
     .example = "@ backup ls file:///srv/backups/prod",
     .run = ctl_run_backup_ls},
    {.use = "log <key or prefix> [URL]",
     .brief = "Show when keys were written and deleted, newest first",
     .detail = "Lists the changes to a key or a prefix, newest first. Keys that were deleted in\n"
               "the same revision share one line. `cairnctl backup log --diff` also shows the\n"
               "changed lines. To restore a value, use `cairnctl backup undelete`.",
     .example = "@ backup log /registry/namespaces/prod file:///srv/backups/prod\n"
                "# Find the deletions under a prefix\n"
                "@ backup log /registry/secrets/ file:///srv/backups/prod --prefix --deletions",
     .flags = ctl_backup_log_flags,
     .run = ctl_run_backup_log},
    {.use = "get <filename> [URL]",
     .brief = "Write a recovery point to a snapshot file",
     .detail = "`snapshot restore` creates data directories from the file. It needs a revision\n"
               "bump; see docs/how-to/etcd-commands.md#restore-the-continuous-backup.",
     .example = "# Save the state of one hour ago\n"
                "@ backup get snapshot.db file:///srv/backups/prod --to -1h",
     .flags = ctl_backup_get_flags,
     .run = ctl_run_backup_get},
    {.use = "check [URL]",
     .brief = "Verify that the backup can be restored",
     .detail = "Restores the backup to a temporary file and compares it with the hash that the\n"
               "members recorded. Then restores `latest` and a recent time, as a dry run of\n"
               "`cairnctl restore`. Needs as much free disk space as the database. Exits with\n"
               "status 0 if the hashes match and the repository allows the restore.\n\n"
               "For an encrypted backup without --backup-key, checks only that all objects are\n"
               "present and unchanged.",
     .example = "@ backup check file:///srv/backups/prod\n"
                "# Verify the content of an encrypted backup\n"
                "@ backup check s3://backups/prod --backup-key backup-key.pem",
     .flags = ctl_backup_check_flags,
     .run = ctl_run_backup_check},
    {.use = "serve [URL] --to {time or revision}",
     .old_name = "mount",
     .brief = "Serve a recovery point read-only for inspection",
     .detail =
         "Restores a temporary copy of a recovery point and serves it read-only. Ctrl-C stops\n"
         "the server and removes the copy. The server listens on a private Unix socket unless\n"
         "--listen sets a TCP address. `get --rev` can read every revision since the base\n"
         "backup of that recovery point.",
     .example =
         "# Serve the state of 10 minutes ago\n"
         "@ backup serve file:///srv/backups/prod --to -10m\n"
         "# In another terminal, use the endpoint that the command prints\n"
         "cairnctl --endpoints unix://$PWD/backup-mount.tmp/copy/socket get --prefix /registry/",
     .flags = ctl_backup_serve_flags,
     .run = ctl_run_backup_serve},
    END,
};

static const struct cli_flag doctor_flags[] = {
    {"bundle", 0, CLI_STRING, NULL, "also write an archive for a bug report to FILE.tar.gz"},
    FLAGS_END,
};

static const struct cli_flag console_flags[] = {
    {"port", 0, CLI_UINT32, NULL, "port on 127.0.0.1; by default a free one"},
    {"write", 0, CLI_BOOL, NULL, "allow editing and deleting keys"},
    FLAGS_END,
};

static const struct cli_flag top_flags[] = {
    {"cluster", 0, CLI_BOOL, NULL, "query all members of the cluster and sum their statistics"},
    {"interval", 0, CLI_DURATION, "2s", "sampling interval"},
    {"rows", 0, CLI_INT, "10", "maximum rows per table; a terminal shows as many as fit"},
    {"sort", 0, CLI_STRING, "cpu", "sort by cpu, requests, in (bytes received) or out (bytes sent)",
     .choices = "cpu requests in out"},
    FLAGS_END,
};

static const struct cli_flag bootstrap_flags[] = {CTL_BOOTSTRAP_WAIT_FLAG, FLAGS_END};

static const struct cli_cmd root_cmds[] = {
    {.use = "doctor [options]",
     .brief = "Diagnose the cluster and print the next step for each problem",
     .detail = "Checks every member: quorum, leader, versions, disk and network latency, clocks, "
               "certificates, quota, alarms and the backup. One reachable endpoint is enough, and "
               "no quorum is needed. Each finding links to its entry in "
               "docs/troubleshooting/doctor.md.\n\n"
               "If a member runs etcd, the report ends with whether the cluster can migrate to "
               "Cairn, and the next step. doctor changes nothing in the cluster.\n\n"
               "Exit status: 0 for no findings or only notes, 1 for warnings, 2 for critical "
               "findings. With -w json, the findings are printed as one JSON object.\n\n"
               "--bundle also writes an archive for a bug report. It contains member names, "
               "addresses, status and metrics, but no keys, values or secrets.",
     .example = "  @ doctor --endpoints=10.0.0.1:2379\n"
                "  @ doctor -w json\n"
                "  @ doctor --bundle=report.tar.gz",
     .group = "cluster",
     .flags = doctor_flags,
     .run = ctl_run_doctor,
     .is_cairn_only = true},
    {.use = "console [options]",
     .brief = "Serve the web console on localhost, with your credentials",
     .detail =
         "Prints a URL for your browser. The page shows all members, the findings of `doctor`, and "
         "the keys, with Kubernetes objects as YAML. It also works against etcd.",
     .example = "  @ console",
     .group = "cluster",
     .flags = console_flags,
     .run = ctl_run_console,
     .is_cairn_only = true},
    {.use = "top [options]",
     .brief = "Show what causes load, what fills the database, and the slowest requests",
     .detail =
         "On a terminal, the display refreshes until you press Ctrl-C. In a pipe or with -w json, "
         "the command prints one interval and exits.\n\n"
         "CPU is the usage of the member's event loop, the single thread that serves all requests, "
         "so the maximum is 100 % per member. Each member counts only the requests that it "
         "received. Use --cluster to sum all members.\n\n"
         "For the largest prefixes, Kubernetes namespaces and keys, CURRENT is the size of the "
         "newest values. "
         "STORED includes the older revisions, which a compaction frees.\n\n"
         "For the slowest requests of the last 10 minutes, the latency is split into stages:\n"
         "  QUEUE   Waiting to enter the Raft log. High if the upload was slow or there was no "
         "leader.\n"
         "  LOG     Writing to this member's WAL. High if the disk is slow.\n"
         "  PEERS   Replicating to a majority. High if the network or the other members' disks are "
         "slow.\n"
         "  APPLY   Executing the request. High if this or an earlier request was large.\n"
         "  ANSWER  Building the response.\n\n"
         "If authentication is enabled, the user needs the root role.",
     .example = "  # Show the load on the whole cluster\n"
                "  @ top --cluster\n\n"
                "  # Find the client that receives the most data\n"
                "  @ top --sort=out -w json | jq '.clients[0]'",
     .group = "cluster",
     .flags = top_flags,
     .run = ctl_run_top,
     .is_cairn_only = true},
    {.use = "backup <subcommand>",
     .brief = "Inspect and verify the continuous backup, and recover keys from it",
     .detail = "Continuous backup, point-in-time recovery and disaster recovery. Without a URL\n"
               "argument, the commands use CAIRN_BACKUP_TO or, if it is not set, the cluster's\n"
               "repository. With a URL, ls, log, get, check and serve need no running cluster.\n"
               "To restore the whole cluster, use `cairnctl restore`.",
     .example = "@ backup status",
     .persistent = backup_flags,
     .group = "cluster",
     .subs = backup_cmds,
     .is_cairn_only = true},
    {.use = "upgrade <subcommand>",
     .brief = "Finish a rolling upgrade. See `@ upgrade --help`",
     .detail = "Finish a rolling upgrade",
     .group = "cluster",
     .subs = upgrade_cmds,
     .is_cairn_only = true},
    {.use = "get [options] <key> [range_end]",
     .brief = "Get a key or a range of keys",
     .example = "  @ get /app/config\n\n"
                "  # List the keys under a prefix\n"
                "  @ get /app/ --prefix --keys-only\n\n"
                "  # Read the value at an earlier revision\n"
                "  @ get /app/config --rev=1000",
     .group = "kv",
     .flags = ctl_get_flags,
     .run = ctl_run_get},
    {.use = "put [options] <key> <value> (<value> can also be given from stdin)",
     .brief = "Store a value under a key",
     .detail = "Stores a value under a key.\n\n"
               "If <value> is omitted and --ignore-value is not set, the value is read from "
               "standard input.\n"
               "Put '--' before a key or value that starts with '-': @ put -- <key> <value>",
     .example = "  @ put /app/mode active\n\n"
                "  # Read the value from a file\n"
                "  @ put /app/config < config.json",
     .group = "kv",
     .flags = ctl_put_flags,
     CALL(put)},
    {.use = "del [options] <key> [range_end]",
     .brief = "Delete a key or the range of keys [key, range_end)",
     .example = "  @ del /app/mode\n\n"
                "  # Delete all keys under a prefix\n"
                "  @ del /app/cache/ --prefix",
     .group = "kv",
     .flags = ctl_del_flags,
     CALL(del)},
    {.use = "txn [options]",
     .brief = "Run several requests as one transaction",
     .detail = "Reads a transaction from standard input and runs it atomically. The input has "
               "three sections,\n"
               "each ended by an empty line: the conditions, the requests to run if all conditions "
               "are true,\n"
               "and the requests to run otherwise.\n\n"
               "  mod(\"key1\") > \"0\"\n\n"
               "  put key1 \"changed\"\n\n"
               "  put key1 \"created\"\n"
               "  get key2\n\n"
               "A condition compares the create, mod, version, value or lease of a key with =, !=, "
               "< or >.",
     .example = "  # Prompt for each section\n"
                "  @ txn --interactive\n\n"
                "  # Read the transaction from a file\n"
                "  @ txn < transaction.txt",
     .group = "kv",
     .flags = txn_flags,
     .run = ctl_run_txn},
    {.use = "compaction [options] <revision>",
     .brief = "Compact the history: discard the revisions before <revision>",
     .example = "  # Keep revision 1000 and all later ones\n"
                "  @ compaction 1000",
     .group = "kv",
     .flags = compaction_flags,
     CALL(compaction)},
    {.use = "alarm <subcommand>",
     .brief = "List and clear alarms. See `@ alarm --help`",
     .detail = "List and clear alarms",
     .group = "cluster",
     .subs = alarm_cmds},
    {.use = "defrag",
     .brief = "Defragment the members' database files to release unused disk space",
     .example = "  # Defragment all members, one at a time\n"
                "  @ defrag --cluster",
     .group = "cluster",
     .persistent = cluster_flag,
     .flags = defrag_flags,
     .run = ctl_run_defrag},
    {.use = "endpoint <subcommand>",
     .brief = "Check the health and status of members. See `@ endpoint --help`",
     .detail = "Check the health and status of members",
     .group = "cluster",
     .persistent = cluster_flag,
     .subs = endpoint_cmds},
    {.use = "move-leader <transferee-member-id>",
     .brief = "Transfer leadership to another member",
     .example = "  # The endpoints must include the current leader\n"
                "  @ --endpoints=10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379 move-leader m2",
     .group = "cluster",
     .run = ctl_run_move_leader},
    {.use = "watch [options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]",
     .brief = "Watch keys for changes",
     .detail = "Prints each change to a key, a range or a prefix. If a command is given, runs it "
               "for each event.",
     .example = "  @ watch /app/ --prefix\n\n"
                "  # Run a command after each change\n"
                "  @ watch /app/config -- systemctl reload app",
     .group = "kv",
     .flags = ctl_watch_flags,
     .run = ctl_run_watch_cmd},
    {.use = "version",
     .brief = "Print the version of @",
     .example = "  @ version",
     .group = "utility",
     .run = ctl_run_version},
    {.use = "lease <subcommand>",
     .brief = "Manage leases. See `@ lease --help`",
     .detail = "Manage leases",
     .group = "kv",
     .subs = lease_cmds},
    {.use = "member <subcommand>",
     .brief = "Manage cluster membership. See `@ member --help`",
     .detail = "Manage cluster membership",
     .group = "cluster",
     .subs = member_cmds},
    {.use = "snapshot <subcommand>",
     .brief = "Back up the database to a snapshot file",
     .example = SNAPSHOT_EXAMPLE,
     .is_etcd_example = true,
     .group = "cluster",
     .subs = snapshot_cmds},
    {.use = "standby <subcommand>",
     .brief = "Monitor, verify and promote a standby. See `@ standby --help`",
     .detail = "Monitor, verify and promote a server that runs with --standby-of",
     .group = "cluster",
     .subs = ctl_standby_cmds,
     .is_cairn_only = true},
    {.use = "make-mirror [options] <destination>",
     .brief = "Continuously mirror keys to another cluster",
     .example = "  @ make-mirror --prefix=/app/ 10.1.0.1:2379",
     .group = "utility",
     .flags = mirror_flags,
     .run = ctl_run_make_mirror},
    {.use = "lock <lockname> [exec-command arg1 arg2 ...]",
     .brief = "Acquire a lock and hold it until interrupted or until a command exits",
     .example = "  # Run a script while holding the lock\n"
                "  @ lock migration ./migrate.sh",
     .group = "concurrency",
     .flags = lock_flags,
     .run = ctl_run_lock},
    {.use = "elect <election-name> [proposal]",
     .brief = "Campaign in a leader election, or observe one",
     .example = "  # Campaign as node1\n"
                "  @ elect scheduler node1\n\n"
                "  # Print each new leader\n"
                "  @ elect --listen scheduler",
     .group = "concurrency",
     .flags = elect_flags,
     .run = ctl_run_elect},
    {.use = "auth <enable or disable>",
     .brief = "Enable or disable authentication. See `@ auth --help`",
     .detail = "Enable or disable authentication",
     .group = "auth",
     .subs = auth_cmds},
    {.use = "user <subcommand>",
     .brief = "Manage users. See `@ user --help`",
     .detail = "Manage users",
     .group = "auth",
     .subs = user_cmds},
    {.use = "role <subcommand>",
     .brief = "Manage roles and their permissions. See `@ role --help`",
     .detail = "Manage roles and their permissions",
     .group = "auth",
     .subs = role_cmds},
    {.use = "pki <subcommand>",
     .brief = "Create and rotate CAs, and issue certificates. See `@ pki --help`",
     .detail = "Create and rotate certificate authorities (CAs), and issue client certificates",
     .group = "auth",
     .subs = ctl_pki_cmds,
     .is_cairn_only = true},
    {.use = "restore [<file> | - | <url>]",
     .brief = "Restore the whole cluster from a snapshot, the backup or a surviving disk",
     .detail =
         "Run it on one member of a cluster with --join: as root beside cairn.service, or with the "
         "member's settings in the environment, as in its pod. It verifies the source and "
         "asks before it changes anything. "
         "It then prints the `rejoin` command for the other machines that have data.\n\n"
         "The new cluster starts above all earlier revisions, so kube-apiserver needs no "
         "restart. Old data is moved aside, never deleted. "
         "If the command is interrupted, run it again, or with --cancel.",
     .example =
         "  @ restore snapshot.db\n  @ restore --to -10m\n  @ restore --from-disk --without=m2,m3\n"
         "  @ restore --yes - < snapshot.db\n  @ restore s3://bucket/other-cluster",
     .group = "cluster",
     .flags = ctl_restore_flags,
     .run = ctl_run_restore,
     .is_cairn_only = true},
    {.use = "rejoin <id>",
     .brief = "Move this machine to the cluster that `restore` creates",
     .detail = "Run it like `restore`, with the ID that that command has printed. The member stops "
               "serving. "
               "It moves its data aside and joins when the restored cluster runs.",
     .example = "  @ rejoin 8e9e05c52164694d",
     .group = "cluster",
     .flags = ctl_rejoin_flags,
     .run = ctl_run_rejoin,
     .is_cairn_only = true},
    {.use = "install",
     .brief = "Configure and start a TLS member on this machine, under systemd",
     .detail =
         "Copies the CAs to /etc/cairn/pki, adds the settings to /etc/default/cairn, and enables "
         "and starts cairn.service. Run it as root on every machine, with the same flags. For a "
         "new cluster, add --bootstrap on the last one.\n\n"
         "It validates everything first, and never overwrites data, a CA or a different "
         "setting. It can be run again. If --pki contains admin.pem, it also writes "
         "/etc/cairn/cairnctl.yaml, so that @ needs no flags on this machine.",
     .example = "  @ install --join=m1=10.0.0.1,m2=10.0.0.2,m3=10.0.0.3 --pki=pki "
                "--backup-to=file:///srv/backups/prod",
     .group = "cluster",
     .flags = ctl_install_flags,
     .run = ctl_run_install,
     .is_cairn_only = true},
    {.use = "bootstrap",
     .brief = "Create a new cluster from machines that wait with --join",
     .detail =
         "Asks a machine that has --join and no data to create a cluster of all listed "
         "machines, and waits until that cluster runs. All of them must be running and empty, "
         "and their backup repository must be empty. With TLS, use the certificate of root.\n\n"
         "If the cluster is already running, the command succeeds and changes nothing. If it "
         "is interrupted, run it again.",
     .example =
         "  @ --endpoints=https://10.0.0.1:2379 --cacert=pki/member/ca.crt --cert=pki/admin.pem "
         "--key=pki/admin.pem bootstrap",
     .group = "cluster",
     .flags = bootstrap_flags,
     .run = ctl_run_bootstrap,
     .is_cairn_only = true},
    {.use = "check <subcommand>",
     .brief = "Test the cluster's performance. See `@ check --help`",
     .detail = "Test the cluster's performance",
     .group = "utility",
     .subs = check_cmds},
    {.use = "completion [bash|zsh|fish|powershell]",
     .brief = "Print a completion script for a shell",
     .detail = "Prints a script that completes commands and flags of @.\n\n"
               "  bash:        source <(@ completion bash)\n"
               "  zsh:         @ completion zsh > \"${fpath[1]}/_@\"\n"
               "  fish:        @ completion fish > ~/.config/fish/completions/@.fish\n"
               "  powershell:  @ completion powershell | Out-String | Invoke-Expression",
     .example = "  @ completion bash > /etc/bash_completion.d/@",
     .group = "utility",
     .run = ctl_run_completion,
     .args = CLI_ARGS_SHELL,
     .is_after_3_5 = true,
     .is_without_flags = true},
    {.use = "downgrade <TARGET_VERSION>",
     .brief = "Downgrade the cluster version. See `@ downgrade --help`",
     .detail = "Downgrade the cluster version",
     .group = "cluster",
     .subs = downgrade_cmds},
    {.use = "options",
     .brief = "Show the global flags, which apply to every command",
     .example = "  @ options",
     .group = "utility",
     .run = ctl_run_options},
    {.use = "help [command]",
     .brief = "Help about any command",
     .detail = "Shows the help of a command: @ help <command> [subcommand]",
     .example = "  @ help member add",
     .group = "utility",
     .is_help = true},
    END,
};

static const struct cli_flag root_flags[] = {
    {"endpoints", 0, CLI_STRINGS, "127.0.0.1:2379",
     "comma-separated client URLs or HOST:PORT addresses of the members"},
    {"debug", 0, CLI_BOOL, NULL, "print the effective global settings to stderr"},
    {"write-out", 'w', CLI_STRING, "simple",
     "output format (fields, json, protobuf, simple, table)",
     .choices = "fields json protobuf simple table"},
    {"hex", 0, CLI_BOOL, NULL, "print keys, values and IDs in hexadecimal"},
    {"dial-timeout", 0, CLI_DURATION, "2s", "timeout for connecting and logging in with --user"},
    {"command-timeout", 0, CLI_DURATION, "5s", "timeout for each request"},
    {"keepalive-time", 0, CLI_DURATION, "2s", "interval between keepalive pings"},
    {"keepalive-timeout", 0, CLI_DURATION, "6s", "timeout for the response to a keepalive ping"},
    {"max-request-bytes", 0, CLI_INT, NULL, "maximum request size in bytes; 0 means 2 MiB"},
    {"max-recv-bytes", 0, CLI_INT, NULL, "maximum response size in bytes; 0 means 2147483647"},
    {"insecure-transport", 0, CLI_BOOL, "true",
     "connect without TLS, unless an endpoint or a TLS flag requires it"},
    {"insecure-discovery", 0, CLI_BOOL, "true", "accept http:// endpoints from DNS SRV records"},
    {"insecure-skip-tls-verify", 0, CLI_BOOL, NULL,
     "do not verify the server's certificate (insecure; for tests only)"},
    {"cert", 0, CLI_STRING, NULL, "client certificate file for TLS"},
    {"key", 0, CLI_STRING, NULL, "client key file for TLS"},
    {"cacert", 0, CLI_STRING, NULL, "CA bundle that verifies the server's certificate"},
    {"auth-jwt-token", 0, CLI_STRING, NULL, "JWT to authenticate with, instead of --user"},
    {"user", 0, CLI_STRING, NULL,
     "name[:password] to authenticate with; prompts if the password is omitted"},
    {"password", 0, CLI_STRING, NULL,
     "password to authenticate with (--user is then only the name)"},
    {"discovery-srv", 'd', CLI_STRING, NULL, "domain whose DNS SRV records list the endpoints"},
    {"discovery-srv-name", 0, CLI_STRING, NULL, "suffix of the service name in DNS SRV records"},
    FLAGS_END,
};

const struct cli_cmd ctl_root = {
    .use = "@",
    .brief = "A command line client for etcd and Cairn.",
    .example = "  @ put greeting hello\n"
               "  @ get greeting\n\n"
               "  # Diagnose a cluster that uses TLS\n"
               "  @ --endpoints=https://10.0.0.1:2379 --cacert=ca.crt --cert=client.crt "
               "--key=client.key doctor",
    .persistent = root_flags,
    .subs = root_cmds,
};
