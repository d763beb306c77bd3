#!/bin/sh
# Does not enable the unit: a member that starts unconfigured forms its own cluster. An upgrade restarts a running member.
set -e
systemd-sysusers cairn.conf
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    systemctl try-restart cairn.service
fi
