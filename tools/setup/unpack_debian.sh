#!/bin/sh
# Unpacks packages of a Debian release and their dependencies into a root directory for chroot, unless that was done
# before. No maintainer script runs, so no service starts. Exits with 77 on a machine without apt or Debian's keys.
# usage: tools/setup/unpack_debian.sh DIR RELEASE PACKAGE...      (DIR/versions lists the unpacked packages)
set -eu
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
command -v apt-get >/dev/null && [ -e $keyring ] || exit 77
root=$(realpath -m "$1")
release=$2
shift 2
mkdir -p "$(dirname "$root")"
exec 9>"$root.lock" # tests run in parallel
flock 9
[ ! -d "$root" ] || exit 0

umask 022
rm -rf "$root.tmp"
mkdir -p "$root.tmp/lists/partial" "$root.tmp/archives/partial" "$root.tmp/files"
cd "$root.tmp"
echo "deb [arch=$(dpkg --print-architecture) signed-by=$keyring] http://deb.debian.org/debian $release main" >sources.list
: >status
private_apt() {
    apt-get -qq -o Dir::State="$PWD" -o Dir::State::status="$PWD/status" -o Dir::Cache="$PWD" \
        -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=/dev/null "$@"
}
private_apt update
private_apt install --download-only --no-install-recommends base-files dash "$@"
for package in archives/*.deb; do
    dpkg-deb -x "$package" files
    dpkg-deb -W "$package" >>files/versions
done
mv files "$root"
rm -r "$root.tmp"
