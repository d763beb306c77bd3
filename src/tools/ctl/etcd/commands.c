/* SPDX-License-Identifier: Apache-2.0
 *
 * The order is etcdctl's, because the suggestions for a mistyped command follow it.
 */
#include "ctl/etcd/commands.h"

#include "ctl/cluster/commands.h"
#include "ctl/etcd/call.h"
#include "ctl/etcd/watch_req.h"
#include "ctl/kv_req.h"
#include "utl/utl.h"
#include "ctl/backup/source_flag.h"

/* A table-driven command (ctl/etcd/call.h). */
#define CALL(name) .run = ctl_run_call, .user_data = &ctl_##name

static const struct cli_flag cluster_flag[] = {
    {"cluster", 0, CLI_BOOL, NULL, "use the client URLs of all members of the cluster"},
    {.name = NULL},
};

static const struct cli_flag defrag_flags[] = {
    {"data-dir", 0, CLI_STRING, NULL, "data directory of a stopped member (only etcdctl 3.5)",
     .is_hidden = true},
    {.name = NULL},
};

static const struct cli_flag compaction_flags[] = {
    {"physical", 0, CLI_BOOL, NULL,
     "wait until the compacted revisions are removed from the database file"},
    {.name = NULL},
};

static const struct cli_flag txn_flags[] = {
    {"interactive", 'i', CLI_BOOL, NULL, "print a prompt before each section"},
    {.name = NULL},
};

static const struct cli_flag hashkv_flags[] = {
    {"rev", 0, CLI_INT64, NULL, "highest revision to hash, 0 for the latest"},
    {.name = NULL},
};

static const struct cli_flag keep_alive_flags[] = {
    {"once", 0, CLI_BOOL, NULL, "renew the lease once and exit"},
    {.name = NULL},
};

static const struct cli_flag time_to_live_flags[] = {
    {"keys", 0, CLI_BOOL, NULL, "also list the keys attached to the lease"},
    {.name = NULL},
};

static const struct cli_flag member_add_flags[] = {
    {"peer-urls", 0, CLI_STRING, NULL, "comma-separated peer URLs of the new member"},
    {"learner", 0, CLI_BOOL, NULL, "add the member as a non-voting learner"},
    {.name = NULL},
};

static const struct cli_flag member_update_flags[] = {
    {"peer-urls", 0, CLI_STRING, NULL, "new comma-separated peer URLs of the member"},
    {.name = NULL},
};

static const struct cli_flag member_replace_flags[] = {
    {"peer-urls", 0, CLI_STRING, NULL,
     "comma-separated peer URLs of the new member (default: those of the old member)"},
    {.name = NULL},
};

static const struct cli_flag member_check_flags[] = {
    {"allow-unreachable", 0, CLI_BOOL, NULL, "also succeed if no member responds"},
    {.name = NULL},
};

static const struct cli_flag member_list_flags[] = {
    {"consistency", 0, CLI_STRING, "l",
     "l for linearizable, s for serializable (needs no quorum, may be stale)", .choices = "l s"},
    {.name = NULL},
};

static const struct cli_flag user_add_flags[] = {
    {"interactive", 0, CLI_BOOL, "true", "prompt for the password; if false, read it from stdin"},
    {"new-user-password", 0, CLI_STRING, NULL, "password of the new user"},
    {"no-password", 0, CLI_BOOL, NULL,
     "create a user without a password, identified by the common name of its client certificate"},
    {.name = NULL},
};

static const struct cli_flag user_get_flags[] = {
    {"detail", 0, CLI_BOOL, NULL, "show the permissions of the user's roles"},
    {.name = NULL},
};

static const struct cli_flag user_passwd_flags[] = {
    {"interactive", 0, CLI_BOOL, "true", "prompt for the password; if false, read it from stdin"},
    {.name = NULL},
};

static const struct cli_flag permission_flags[] = {
    {"prefix", 0, CLI_BOOL, NULL, "apply to all keys with the prefix <key>"},
    {"from-key", 0, CLI_BOOL, NULL,
     "apply to all keys greater than or equal to <key>, in byte order"},
    {.name = NULL},
};

static const struct cli_flag lock_flags[] = {
    {"ttl", 0, CLI_INT, "10", "seconds after which the lock is released if its holder disappears"},
    {.name = NULL},
};

static const struct cli_flag elect_flags[] = {
    {"listen", 'l', CLI_BOOL, NULL, "observe the election and print each new leader"},
    {.name = NULL},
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
        {"auto-defrag", 0, CLI_BOOL, NULL, "defragment the members after the test"},               \
    {                                                                                              \
        .name = NULL                                                                               \
    }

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
    {.name = NULL},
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
    {.use = NULL},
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
    {.use = NULL},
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
    {.use = NULL},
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
    {.use = NULL},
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
    {.use = NULL},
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
    {.use = NULL},
};

static const struct cli_flag auth_enable_flags[] = {
    {"force", 0, CLI_BOOL, NULL,
     "enable it although connected certificates have no user with a role", .is_cairn_only = true},
    {.name = NULL},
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
    {.use = NULL},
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
    {.use = NULL},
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
    {.use = NULL},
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
    {.use = NULL},
};

const struct cli_cmd ctl_etcd_commands[] = {
    {.use = "get [options] <key> [range_end]",
     .brief = "Get a key or a range of keys",
     .example = "  @ get /app/config\n\n"
                "  # List the keys under a prefix\n"
                "  @ get /app/ --prefix --keys-only\n\n"
                "  # Read the value at an earlier revision\n"
                "  @ get /app/config --rev=1000",
     .group = "kv",
     .flags = ctl_get_flags,
     .persistent = ctl_source_flags,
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
     .group = "recovery",
     .subs = snapshot_cmds},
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
    {.use = NULL},
};
