#!/bin/sh
# Packs an archive of `make dist` as an RPM package. Needs Go, which builds nFPM.
# usage: tools/release/rpm.sh cairn-VERSION-linux-ARCH.tar.gz DIRECTORY
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
name=$(basename "$1" .tar.gz)
mkdir -p "$2"
out=$(realpath "$2")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/tree"
tar -xpf "$1" -C "$work/tree" --strip-components=1
cp -r "$root/contrib/rpm" "$work"
cd "$work"
# Like the Debian package, it can be installed next to etcd.
sed -i '\#^Alias=etcd.service#d; \#^EnvironmentFile=-/etc/default/etcd#d' tree/systemd/cairn.service
go -C rpm build -o ../nfpm github.com/goreleaser/nfpm/v2/cmd/nfpm
version=${name#cairn-}
SOURCE_DATE_EPOCH=$(stat -c %Y tree/cairn) VERSION=${version%-linux-*} ARCH=${name##*-} \
    ./nfpm package --config rpm/nfpm.yaml --packager rpm --target "$out"
