#!/bin/sh
# Writes DIR/SHA256SUMS for the archives, SBOMs and images of all architectures in DIR.
# usage: tools/release/checksums.sh DIR
set -eu
export LC_ALL=C
cd "$1"
set --
for file in *; do
    case "$file" in
    *.tar.gz | *.cdx.json | *.oci.tar) set -- "$@" "$file" ;;
    esac
done
[ $# -gt 0 ] || { echo "checksums.sh: $PWD has no archive or image: run make dist first" >&2; exit 1; }
sha256sum -- "$@" > SHA256SUMS.tmp
mv SHA256SUMS.tmp SHA256SUMS
