#!/bin/sh
# Cross-builds `make dist ARCH=arm64` on another architecture. Needs root.
# usage: tools/release/cross.sh DIR arm64
#
# Some arm64 packages conflict with the native ones, so they are installed into a tmpfs overlay of the root file
# system. The overlay is discarded on exit; the build output is kept.
set -eu
cd "$(dirname "$0")/../.."
command -v unshare >/dev/null && [ "$(id -u)" = 0 ] || { echo "cross.sh: needs root and util-linux" >&2; exit 2; }
layer=$(mktemp -d)
trap 'rmdir "$layer"' EXIT
unshare --mount --propagation private sh -euc '
    mount -t tmpfs cairn-cross "$1"
    mkdir "$1/over" "$1/work" "$1/root"
    mount -t overlay cairn-cross -o "lowerdir=/,upperdir=$1/over,workdir=$1/work" "$1/root"
    mount -t proc proc "$1/root/proc"
    mount --rbind /dev "$1/root/dev"
    mount --bind "$PWD" "$1/root$PWD"
    exec chroot "$1/root" sh -euc "cd \"$PWD\"; tools/setup/deps.sh $3; tools/release/dist.sh \"$2\" $3"' sh "$layer" "$1" "$2"
