/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/doctor/commands.h"
#include "ctl/backup/source_flag.h"

static const struct cli_flag doctor_flags[] = {
    {"bundle", 0, CLI_STRING, NULL, "also write an archive for a bug report to FILE.tar.gz"},
    {"hash", 0, CLI_BOOL, NULL,
     "compare the members' hashes at any database size; can delay writes"},
    {"migration", 0, CLI_BOOL, NULL, "also check whether the etcd members can migrate to Cairn"},
    {.name = NULL},
};

static const struct cli_flag console_flags[] = {
    {"port", 0, CLI_UINT32, NULL, "port on 127.0.0.1; by default a free one"},
    {"write", 0, CLI_BOOL, NULL, "allow editing and deleting keys"},
    {.name = NULL},
};

const struct cli_cmd ctl_doctor_commands[] = {
    {.use = "doctor [options]",
     .brief = "Diagnose the cluster and print the next step for each problem",
     .detail = "Checks every member: quorum, leader, versions, disk and network latency, clocks, "
               "certificates, quota, alarms and the backup. One reachable endpoint is enough, and "
               "no quorum is needed. Each finding links to its entry in "
               "docs/troubleshooting/doctor.md.\n\n"
               "If a member runs etcd, doctor also compares the members' revisions and hashes. For "
               "a hash, "
               "a member reads its whole database, which can delay writes. Above 256 MiB that "
               "needs --hash.\n\n"
               "With --migration, the report ends with whether the cluster can migrate to "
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
     .persistent = ctl_source_flags,
     .run = ctl_run_console,
     .is_cairn_only = true},
    {.use = NULL},
};
