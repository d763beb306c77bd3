/* SPDX-License-Identifier: Apache-2.0 */
#include "cmd/ctl_commands.h"

#include "ctl/backup/commands.h"
#include "ctl/cluster/commands.h"
#include "ctl/doctor/commands.h"
#include "ctl/etcd/commands.h"
#include "ctl/machine/commands.h"

enum { COMMANDS_MAX = 64 };

const struct cli_group ctl_groups[] = {
    {.id = "kv", .title = "Key-value commands"},
    {.id = "recovery", .title = "Backup and recovery commands", .etcd_id = "cluster"},
    {.id = "cluster", .title = "Cluster maintenance commands"},
    {.id = "concurrency", .title = "Concurrency commands"},
    {.id = "auth", .title = "Authentication commands"},
    {.id = "utility", .title = "Utility commands"},
    {.id = NULL},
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
    {.name = NULL},
};

static struct cli_cmd root_cmds[COMMANDS_MAX + 1];

static const struct cli_cmd root = {
    .use = "@",
    .brief = "A command line client for etcd and Cairn.",
    .example = "  @ put greeting hello\n"
               "  @ get greeting\n\n"
               "  # Kubernetes: save a snapshot, and read an object from it\n"
               "  @ snapshot save snapshot.db\n"
               "  @ get --source snapshot.db /registry/deployments/prod/web --decode\n"
               "  # Get a deleted namespace back, or restore the whole cluster\n"
               "  @ undelete --source snapshot.db --namespace prod\n"
               "  @ restore snapshot.db\n\n"
               "  # Diagnose a cluster that uses TLS\n"
               "  @ --endpoints=https://10.0.0.1:2379 --cacert=ca.crt --cert=client.crt "
               "--key=client.key doctor",
    .persistent = root_flags,
    .subs = root_cmds,
};

const struct cli_cmd *ctl_root(void)
{
    const struct cli_cmd *const tables[] = {ctl_doctor_commands, ctl_cluster_commands,
                                            ctl_backup_commands, ctl_etcd_commands,
                                            ctl_machine_commands};
    size_t count = 0;
    for (size_t i = 0; i < ARRAY_LEN(tables); i++) {
        for (const struct cli_cmd *cmd = tables[i]; cmd->use != NULL; cmd++) {
            ensure(count < COMMANDS_MAX);
            root_cmds[count++] = *cmd;
        }
    }
    return &root;
}
