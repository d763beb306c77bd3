#!/bin/sh
# Unpacks Debian's prometheus and promtool for the tests. Installing the package would start a server.
# usage: tools/prometheus.sh DIR      (the programs are placed in DIR/usr/bin)
set -eu
[ ! -x "$1/usr/bin/promtool" ] || exit 0
command -v promtool prometheus >/dev/null && exit 0
mkdir -p "$1"
cd "$1"
apt-get download -qq prometheus >/dev/null 2>&1 || {
    echo "prometheus.sh: cannot download the prometheus package; its tests are skipped" >&2
    exit 0
}
dpkg-deb -x prometheus_*.deb .
rm -f prometheus_*.deb
