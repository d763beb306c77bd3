/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/machine/commands.h"

#include "ctl/machine/bootstrap.h"
#include "ctl/machine/install.h"
#include "ctl/machine/pki_cmd.h"

static const struct cli_flag bootstrap_flags[] = {CTL_BOOTSTRAP_WAIT_FLAG, {.name = NULL}};

const struct cli_cmd ctl_machine_commands[] = {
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
         "If the command is interrupted, run it again, or with --cancel.\n\n"
         "With kubeadm, or a unit that runs etcd or Cairn without --join, it changes nothing: it "
         "prints the commands for all machines, and exits with status 10.",
     .example =
         "  @ restore snapshot.db\n  @ restore --to -10m\n  @ restore --from-disk --without=m2,m3\n"
         "  @ restore --yes - < snapshot.db\n  @ restore s3://bucket/other-cluster",
     .group = "recovery",
     .flags = ctl_restore_flags,
     .run = ctl_run_restore,
     .is_cairn_only = true},
    {.use = "rejoin <id>",
     .brief = "Move this machine to the cluster that `restore` creates",
     .detail = "Run it like `restore`, with the ID that that command has printed. The member stops "
               "serving. "
               "It moves its data aside and joins when the restored cluster runs.",
     .example = "  @ rejoin 8e9e05c52164694d",
     .group = "recovery",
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
    {.use = NULL},
};
