#!/bin/sh
# Unpacks a Debian package for the tests, unless that was done before. Installing etcd-server or prometheus would start
# a service on the host. Exits with 77 on a machine without apt.
# usage: tools/setup/unpack_deb.sh DIR PACKAGE      (the programs are placed in DIR/PACKAGE/usr/bin)
set -eu
command -v apt-get >/dev/null || exit 77
mkdir -p "$1"
cd "$1"
exec 9>"$2.lock" # tests run in parallel
flock 9
[ ! -d "$2" ] || exit 0

rm -rf "$2.tmp"
mkdir "$2.tmp"
cd "$2.tmp"
# The download fails if the package lists are outdated. Private lists can be updated without root.
private_apt() { apt-get -qq -o Dir::State::Lists="$PWD/lists" -o Dir::Cache="$PWD" "$@"; }
apt-get download -qq "$2" || { mkdir -p lists/partial && private_apt update && private_apt download "$2"; }
dpkg-deb -x "$2"_*.deb files
mv files "../$2"
cd ..
rm -r "$2.tmp"
