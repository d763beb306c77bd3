/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/cluster/commands.h"
#include "ctl/backup/source_flag.h"

static const struct cli_flag upgrade_flags[] = {
    {"to", 0, CLI_STRING, "3.7", "cluster version to upgrade to", .choices = "3.6 3.7"},
    {.name = NULL},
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
    {.use = NULL},
};

static const struct cli_flag top_flags[] = {
    {"cluster", 0, CLI_BOOL, NULL, "query all members of the cluster and sum their statistics"},
    {"interval", 0, CLI_DURATION, "2s", "sampling interval"},
    {"rows", 0, CLI_INT, "10", "maximum rows per table; a terminal shows as many as fit"},
    {"sort", 0, CLI_STRING, "cpu", "sort by cpu, requests, in (bytes received) or out (bytes sent)",
     .choices = "cpu requests in out"},
    {.name = NULL},
};

const struct cli_cmd ctl_cluster_commands[] = {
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
     .persistent = ctl_source_flags,
     .run = ctl_run_top,
     .is_cairn_only = true},
    {.use = "upgrade <subcommand>",
     .brief = "Finish a rolling upgrade. See `@ upgrade --help`",
     .detail = "Finish a rolling upgrade",
     .group = "cluster",
     .subs = upgrade_cmds,
     .is_cairn_only = true},
    {.use = "standby <subcommand>",
     .brief = "Monitor, verify and promote a standby. See `@ standby --help`",
     .detail = "Monitor, verify and promote a server that runs with --standby-of",
     .group = "cluster",
     .subs = ctl_standby_cmds,
     .is_cairn_only = true},
    {.use = NULL},
};
