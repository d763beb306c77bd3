#!/bin/sh
# make release: builds the Debian and RPM packages, static archives, symbols, SBOMs, images and SHA256SUMS of a tagged commit.
# usage: tools/release/release.sh BUILD [TAG [ARCH...]]      (writes BUILD/release)
#
# TAG defaults to vVERSION, and the architectures to this machine's. The Debian packages are always for this machine's
# architecture and Debian release. BUILD/release appears only when it is complete. Nothing is tagged or published.
set -eu
cd "$(dirname "$0")/../.."
version=$(sed -n "s/^project('cairn'.* version: '\([^']*\)'.*/\1/p" meson.build)
out=$1/release
work=$1/release-work
tag=${2:-v$version}
shift $(($# < 2 ? $# : 2))
native=$(dpkg --print-architecture)

fail() {
    echo "cannot build release $tag: $*" >&2
    exit 1
}

check_sources() {
    [ -e .git ] || fail "$PWD is not a git checkout. Clone the repository and check out the tag."
    # Untracked files count too, because tools/release/deb.sh would copy them.
    changes=$(git status --porcelain --untracked-files=normal)
    [ -z "$changes" ] || fail "the working tree has uncommitted changes. Commit or remove them:
$changes"
    [ "$tag" = "v$version" ] || fail "meson.build has version $version, whose tag is v$version. Correct the version or the tag."
    commit=$(git rev-parse -q --verify "refs/tags/$tag^{commit}") || fail "the tag does not exist. Create it with: git tag -a $tag"
    [ "$commit" = "$(git rev-parse HEAD)" ] || fail "the tag is not the current commit. Run: git checkout $tag"
    grep -qx "## $version ([0-9]\{4\}-[0-9][0-9]-[0-9][0-9])" CHANGELOG.md ||
        fail "CHANGELOG.md has no heading \"## $version (YYYY-MM-DD)\". Add the release date, commit, and tag that commit."
}

check_sources
unset MAKEFLAGS DEB_BUILD_OPTIONS DEB_BUILD_PROFILES CAIRN_WHOLE_SERVER SOURCE_DATE_EPOCH # the result must depend only on the commit
rm -rf "$out" "$work"
mkdir -p "$work/files"

make --no-print-directory deb BUILD="$work"
for package in "$work"/deb/*.deb; do
    # GitHub replaces ~ in the names of release files, which would then not match SHA256SUMS.
    cp "$package" "$work/files/$(basename "$package" | tr '~' .)"
done

for arch in ${*:-$native}; do
    cross=$arch
    [ "$arch" != "$native" ] || cross=""
    rm -rf "build-static${cross:+-$cross}" "build-static-root${cross:+-$cross}" # they may have old options and libraries
    make --no-print-directory image BUILD="$work/$arch" ARCH="$cross"
    for suffix in tar.gz symbols.tar.gz cdx.json oci.tar; do
        cp "$work/$arch/dist/cairn-$version-linux-$arch.$suffix" "$work/files"
    done
    cp "$work/$arch"/dist/etcd-*-cairn-"$version-linux-$arch.oci.tar" "$work/files"
    tools/release/rpm.sh "$work/files/cairn-$version-linux-$arch.tar.gz" "$work/files"
done

check_sources # the sources must not have changed during the build
(cd "$work/files" && LC_ALL=C sha256sum -- *) > "$work/SHA256SUMS"
mv "$work/SHA256SUMS" "$work/files"
mv "$work/files" "$out"
rm -rf "$work"
echo "Release $tag is in $out:"
cat "$out/SHA256SUMS"
