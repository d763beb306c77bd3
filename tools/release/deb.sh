#!/bin/sh
# make deb: builds Debian packages of this tree for the Debian release that the script runs on.
# usage: tools/release/deb.sh DIR
#
# Debian's tools expect debian/ at the top of the sources and write into the parent directory, so they work on a copy.
set -eu
cd "$(dirname "$0")/../.."
mkdir -p "$1"
out=$(cd "$1" && pwd)
sources=$out/sources
version=$(sed -n "s/^project('cairn'.* version: '\([^']*\)'.*/\1/p" meson.build)
# The package version includes the Debian release, so that a system upgrade installs the package built for it.
release=$(. /etc/os-release && echo "${VERSION_ID:-0}")
CAIRN_COMMIT=$(tools/generate/git_commit_id.sh)
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat -c %Y meson.build)}
export CAIRN_COMMIT SOURCE_DATE_EPOCH

rm -rf "$sources"
rm -f "$out"/cairn*
mkdir -p "$sources"
if [ -e .git ]; then
    git ls-files --deduplicate -z -c -o --exclude-standard
else
    find . -path './build*' -prune -o -type f -print0
fi | tar -c --null -T - --ignore-failed-read 2>/dev/null | tar -x -C "$sources"
cd "$sources"
mv contrib/debian debian
cat > debian/changelog <<END
cairn ($version~deb$release) unstable; urgency=medium

  * Built from the sources; see CHANGELOG.md for the changes.

 -- $(sed -n 's/^Maintainer: //p' debian/control)  $(date -u -R -d "@$SOURCE_DATE_EPOCH")
END
if ! dpkg-buildpackage -b -us -uc > "$out/log" 2>&1; then
    tail -n 40 "$out/log" >&2
    exit 1
fi
rm -rf "$sources"
ls "$out"/*.deb
