/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/backup/commands.h"

#include "ctl/backup/backup.h"
#include "ctl/backup/backup_cmd.h"

#define UNDELETE_EXAMPLE                                                                           \
    "# Show what would be restored after the Kubernetes namespace prod was deleted\n"              \
    "@ undelete --namespace prod\n"                                                                \
    "# Restore it\n"                                                                               \
    "@ undelete --namespace prod --apply\n"                                                        \
    "# Without a continuous backup, use a snapshot from before or just after the deletion\n"       \
    "@ undelete --source snapshot.db --namespace prod\n"                                           \
    "# Undo `del /registry/secrets/ --prefix`\n"                                                   \
    "@ undelete --before-delete /registry/secrets/ --apply\n"                                      \
    "# Restore the missing and changed keys of a prefix to their state of 10 minutes ago\n"        \
    "@ undelete --prefix /config/ --to -10m --overwrite --apply"

static const struct cli_flag backup_flags[] = {
    BACKUP_CMD_FLAGS,
    {.name = NULL},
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
    {.use = "undelete [URL]",
     .brief = "Older name of `@ undelete`",
     .flags = ctl_undelete_flags,
     .run = ctl_run_undelete,
     .is_hidden = true},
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
               "changed lines. To restore a value, use `cairnctl undelete`.",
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
               "status 0 if the hashes match and the test restores succeed. A restore also needs\n"
               "write access to the repository; without it, the check only warns.\n\n"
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
    {.use = NULL},
};

const struct cli_cmd ctl_backup_commands[] = {
    {.use = "backup <subcommand>",
     .brief = "Inspect and verify the continuous backup, and recover keys from it",
     .detail = "Continuous backup, point-in-time recovery and disaster recovery. Without a URL\n"
               "argument, the commands use CAIRN_BACKUP_TO or, if it is not set, the cluster's\n"
               "repository. With a URL, ls, log, get, check and serve need no running cluster.\n"
               "To restore the whole cluster, use `cairnctl restore`.",
     .example = "@ backup status",
     .persistent = backup_flags,
     .group = "recovery",
     .subs = backup_cmds,
     .is_cairn_only = true},
    {.use = "undelete [URL] {--namespace name | --before-delete key | --to target}",
     .brief = "Restore a deleted Kubernetes namespace or other keys from a snapshot or backup",
     .detail =
         "Compares the selected keys with a recovery point and lists those that are missing\n"
         "or different. With --apply, restores the missing keys with ordinary transactions.\n"
         "It changes an existing key only with --overwrite, and never deletes one. It skips\n"
         "keys with leases, keys that another client writes concurrently, and Kubernetes\n"
         "objects that could harm the cluster.\n\n"
         "--namespace restores a Kubernetes namespace and its objects with their UIDs, as they\n"
         "were before the deletion began. Controllers may keep running, unless the dry run\n"
         "says otherwise.\n\n"
         "--before-delete selects the last recovery point before the deletion of a key\n"
         "began. For a Kubernetes namespace, that is before its objects were deleted. For a\n"
         "prefix, it is the revision before the newest deletion of any of its keys. If that\n"
         "followed another within 60 s, the command fails and suggests values for --to.",
     .example = UNDELETE_EXAMPLE,
     .flags = ctl_undelete_flags,
     .run = ctl_run_undelete,
     .persistent = backup_flags,
     .group = "recovery",
     .is_cairn_only = true},
    {.use = NULL},
};
