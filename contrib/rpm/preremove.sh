#!/bin/sh
# The argument is the number of versions that remain, so it is 0 unless this is an upgrade.
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
    systemctl disable --now cairn.service
fi
