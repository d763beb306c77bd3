#!/bin/sh
# Runs a release script in a Debian 13 root, so that the static programs have the same maintained libraries on any
# machine. Needs root.
# usage: tools/release/in_root.sh SCRIPT DIR [ARCH]      (SCRIPT is in this directory, and gets DIR and ARCH)
#
# The root is kept in build-static-root, or in $CAIRN_DIST_ROOT. Some arm64 packages conflict with the native ones, so
# each architecture has its own. The sources and DIR are mounted in a private namespace.
set -eu
cd -P "$(dirname "$0")/../.."
[ "$(id -u)" = 0 ] || { echo "in_root.sh: a chroot needs root. Run this with sudo" >&2; exit 2; }
mkdir -p "$2"
script=$1 out=$(realpath "$2") arch=${3:-}
[ "$arch" != "$(dpkg --print-architecture)" ] || arch=""
root=${CAIRN_DIST_ROOT:-$PWD/build-static-root}${arch:+-$arch}
git_dir=$(git rev-parse --path-format=absolute --git-common-dir 2>/dev/null || true) # a worktree has it elsewhere

if [ ! -d "$root" ]; then
    echo "Creating a Debian 13 root in $root" >&2
    rm -rf "$root.tmp" "build-static${3:+-$3}" # an earlier build has other libraries
    debootstrap --variant=minbase trixie "$root.tmp" >"$out/log" || { tail "$out/log" >&2; exit 1; }
    echo "deb http://deb.debian.org/debian-security trixie-security main" >>"$root.tmp/etc/apt/sources.list"
    printf '[safe]\ndirectory = *\n' >"$root.tmp/etc/gitconfig"
    mv "$root.tmp" "$root"
fi
cp /etc/resolv.conf /etc/hosts "$root/etc"

export root out git_dir
unshare --mount --propagation private sh -euc '
    mount -t proc proc "$root/proc"
    mount --rbind /dev "$root/dev"
    for directory in "$PWD" "$out" ${git_dir:+"$git_dir"}; do
        mkdir -p "$root$directory"
        mount --bind "$directory" "$root$directory"
    done
    exec chroot "$root" env -C "$PWD" -u TMPDIR PATH=/usr/sbin:/usr/bin "$@"' sh \
    sh -euc 'tools/setup/deps.sh static $0; exec "$@"' "${arch:-build}" "tools/release/$script" "$out" ${3:+"$3"}
