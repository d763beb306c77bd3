/* SPDX-License-Identifier: Apache-2.0
 *
 * The messages of the rows that wait or refuse. A name in braces stands for a field of struct
 * startup_details, or for a phrase that depends on the settings.
 */
#include <string.h>

#include "membership/cluster_query.h"
#include "startup/decide.h"

#define NO_POINT "{repo_url} has no usable recovery point although it "
#define MOVE_ASIDE "move that directory and any --wal-dir aside"
#define CHECK_KEYS "Check the URL and the keys with `cairnctl backup ls`"
#define NEW_CLUSTER "To create a new cluster, set CAIRN_BACKUP_TO to an empty repository"
#define RESTORE_WITHOUT_JOIN "follow docs/how-to/etcd-commands.md#restore-the-continuous-backup"
#define JOIN_ADVICE                                                                                \
    "This member is set to join a running cluster, so first check that it can reach the peer "     \
    "URLs in --initial-cluster. "

static const char *const messages[STARTUP_ROW_COUNT] = {
    [STARTUP_ROW_MARKER_WITHOUT_JOIN] = "this machine takes part in the restore {restore_id} of "
                                        "{coordinator}, which needs --join. Set CAIRN_JOIN again",
    [STARTUP_ROW_WAIT_MARKED] = "This machine waits for the restore {restore_id}. If `cairnctl "
                                "restore` no longer runs on {coordinator}, run it there again, "
                                "or with --cancel. If {coordinator} is lost, restore on another "
                                "machine with --without={coordinator}",
    [STARTUP_ROW_DATABASE_UNUSABLE] = "{failure}",
    [STARTUP_ROW_NOT_A_STANDBY] =
        "cannot start the standby: {data_dir} holds the data of a member that is not a standby, "
        "and is never replaced. Set --data-dir to an empty directory",
    [STARTUP_ROW_OTHER_MEMBERS_DISK] =
        "{data_dir} holds the data of another member, {stored}, but this machine is "
        "{name}={peer_urls}. "
        "If volumes were swapped, attach the right one. If this machine is a copy, " MOVE_ASIDE
        "; it then joins as a new member",
    [STARTUP_ROW_UNLISTED_DISK] =
        "{data_dir} holds a member that has never served and is not this machine's entry in "
        "--join, {stored}. If you "
        "restored a snapshot, " MOVE_ASIDE
        ", and restore it again with --name={name} --initial-advertise-peer-urls={peer_urls} and "
        "all members in --initial-cluster",
    [STARTUP_ROW_OTHER_LIST] = "this machine has no data, and its two member lists differ: --join "
                               "lacks a member of ETCD_INITIAL_CLUSTER={other_list}. "
                               "Remove the setting that is out of date",
    [STARTUP_ROW_LOST_DISK] =
        "the cluster is still running ({peer_url} responds), but this machine has no data. Replace "
        "this member "
        "instead of restoring: run `cairnctl member replace {name}` against the other members and "
        "follow its instructions. If the other members have lost quorum, see "
        "docs/how-to/disaster-recovery.md",
    [STARTUP_ROW_PEER_STARTS_EMPTY] =
        "{peer_url} is starting a new, empty cluster, but this machine {objection}. To restore, "
        "stop that member, and move its data directory aside. " NEW_CLUSTER
        ", and remove any CAIRN_RESTORE* setting",
    [STARTUP_ROW_PEER_WAITS] = "{peer_url} waits for a restore or a bootstrap, but this machine is "
                               "set to start without one, and {repo_url} is empty. Check that the "
                               "file system is mounted, and give all machines the same settings",
    [STARTUP_ROW_BACKUP_EXISTS] =
        "this machine has no data, no other member responds, and {repo_url} contains a backup up "
        "to {newest}. {join_advice}If any member still has its disk, mount it and start that "
        "member instead. To restore the backup, " RESTORE_WITHOUT_JOIN ". " NEW_CLUSTER,
    [STARTUP_ROW_SET_TO_RESTORE] =
        "this machine has no data and is set to restore a backup, but no server restores by itself "
        "since Cairn 0.5.0. Check the mounts. To restore, " RESTORE_WITHOUT_JOIN
        ". To create a new cluster, remove CAIRN_RESTORE and CAIRN_RESTORE_FROM",
    [STARTUP_ROW_REPO_UNREACHABLE] =
        "this machine has no data, no other member responds, and the backup repository cannot be "
        "read: {repo_detail}. {join_advice}Fix access to the repository. " NEW_CLUSTER
        ", or remove it",
    [STARTUP_ROW_REPO_UNUSABLE] =
        "this machine has no data, and " NO_POINT
        "is not empty (it contains {repo_detail}). " CHECK_KEYS ". " NEW_CLUSTER,
    [STARTUP_ROW_WAIT_SEVERAL_CLUSTERS] = "the listed machines belong to different clusters: "
                                          "{clusters}. Correct --join, or stop the wrong member",
    [STARTUP_ROW_WAIT_BACKUP_EXISTS] =
        "{repo_url} contains a backup up to {newest}. If any member still has its disk, mount it "
        "and start that member. If this cluster's data is lost, run `cairnctl restore --to latest` "
        "on one machine. " NEW_CLUSTER,
    [STARTUP_ROW_WAIT_REPO_UNREACHABLE] = "The backup repository cannot be read: {repo_detail}",
    [STARTUP_ROW_WAIT_REPO_UNUSABLE] = NO_POINT "contains {repo_detail}. " CHECK_KEYS,
    [STARTUP_ROW_WAIT_MACHINES] = "A new cluster needs all listed machines",
    [STARTUP_ROW_WAIT_REQUEST] =
        "If the cluster exists, start its members and check that their data directories are "
        "mounted. If its data is lost, run `cairnctl restore` with a snapshot or a backup URL. To "
        "create it, {preparation}start all listed machines and run `cairnctl bootstrap`",
};

/* `at` points to an opening brace. */
static const char *value_of(const char *at, const struct startup_facts *f,
                            const struct startup_details *d)
{
    const char *const values[][2] = {
        {"{name}", d->name},
        {"{data_dir}", d->data_dir},
        {"{peer_urls}", d->peer_urls},
        {"{stored}", d->stored},
        {"{other_list}", d->other_list},
        {"{restore_id}", d->restore_id},
        {"{coordinator}", d->coordinator},
        {"{repo_url}", d->repo_url},
        {"{repo_detail}", d->repo_detail},
        {"{newest}", d->newest},
        {"{peer_url}", d->peer_url},
        {"{clusters}", d->clusters},
        {"{failure}", d->failure},
        {"{preparation}", f->is_set_to_restore
                              ? "stop this server, remove CAIRN_RESTORE and CAIRN_RESTORE_FROM, "
                              : ""},
        {"{join_advice}", f->is_existing_cluster ? JOIN_ADVICE : ""},
        {"{objection}", f->is_set_to_restore ? "is set to restore a backup"
                                             : "does not see an empty backup repository"},
    };
    size_t i = 0;
    while (strncmp(at, values[i][0], strlen(values[i][0])) != 0) {
        i++;
        ensure(i < ARRAY_LEN(values));
    }
    return values[i][1];
}

void startup_explain(enum startup_row row, const struct startup_facts *f,
                     const struct startup_details *d, struct buf *out)
{
    if (row == STARTUP_ROW_OUTSIDER) {
        cluster_query_describe_outsider(d->peer_url,
                                        f->standing == STARTUP_ADDED ? d->added_settings : "",
                                        d->name, d->peer_urls, out);
    }
    for (const char *at = messages[row]; at != NULL && *at != '\0';) {
        size_t len = strcspn(at, "{");
        buf_append(out, at, len);
        at += len;
        if (*at == '{') {
            buf_append_cstr(out, value_of(at, f, d));
            at = strchr(at, '}') + 1;
        }
    }
}
