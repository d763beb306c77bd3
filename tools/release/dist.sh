#!/bin/sh
# make dist: builds statically linked programs and packs them into a tar file, with checksums, an SBOM and licenses.
# usage: tools/release/dist.sh DIR [ARCH]      (ARCH: amd64 or arm64; the default is this machine's)
#
# It needs the libraries of Debian 13; see tools/release/in_root.sh.
# The build is reproducible: the debug information has relative paths, and all files get one timestamp.
# A second archive has the symbols and line numbers for crash reports (docs/troubleshooting/crashes.md).
set -eu
cd "$(dirname "$0")/../.."
mkdir -p "$1"
out=$(cd "$1" && pwd)
build=build-static${2:+-$2} # must be directly below the source root: file names in log lines depend on it
version=$(sed -n "s/^project('cairn'.* version: '\([^']*\)'.*/\1/p" meson.build)
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat -c %Y meson.build)}
export SOURCE_DATE_EPOCH LC_ALL=C TZ=UTC
case "$(uname -m)" in
x86_64) own=amd64 ;;
aarch64) own=arm64 ;;
*) own=$(uname -m) ;;
esac
arch=${2:-$own}
cross="" prefix=""
if [ "$arch" != "$own" ]; then
    [ "$arch" = arm64 ] || { echo "dist.sh: cross-building for $arch is not supported" >&2; exit 2; }
    cross="--cross-file tools/release/cross-arm64.ini" prefix=aarch64-linux-gnu-
fi
name=cairn-$version-linux-$arch
tree=$out/$name
# With DWARF 5, gcc 12 leaves the build directory in fat LTO objects despite the prefix map.
debug="['-gdwarf-4', '-g1', '-ffile-prefix-map=$(pwd -P)=.', '-ffile-prefix-map=$PWD=.']"

# usage: pack PARENT DIRECTORY
pack() {
    chmod -R u=rwX,go=rX "$1/$2"
    tar -C "$1" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -c "$2" | gzip -9n > "$out/$2.tar.gz"
}

# shellcheck disable=SC2086
[ -f "$build/build.ninja" ] || meson setup "$build" $cross --prefix=/usr -Dbuildtype=plain -Doptimization=2 -Dtests=false -Dwhole_server=true \
    -Dstatic=true -Dprefer_static=true -Dc_args="$debug" -Dc_link_args="$debug" > "$out/log" || { tail -n 20 "$out/log" >&2; exit 1; }
ninja -C "$build" installed > "$out/log" || { tail -n 40 "$out/log" >&2; exit 1; }

rm -rf "$tree" "$out/installed"
rm -f "$out/SHA256SUMS" "$out"/*"$name.oci.tar" # these images contain the programs of an earlier build
DESTDIR=$out/installed meson install -C "$build" --no-rebuild --quiet
mkdir -p "$tree/man" "$tree/completion/bash" "$tree/completion/zsh" "$tree/completion/fish" "$tree/systemd"
from=$out/installed/usr
cp -P "$from"/bin/* "$tree"
mkdir "$from/$name.symbols"
for program in cairn cairnctl cairnutl; do
    "${prefix}objcopy" --only-keep-debug "$tree/$program" "$from/$name.symbols/$program.debug"
    "${prefix}strip" "$tree/$program"
done
cp -P "$from"/share/man/man1/* "$tree/man"
cp "$from"/share/bash-completion/completions/* "$tree/completion/bash"
cp "$from"/share/zsh/site-functions/* "$tree/completion/zsh"
cp "$from"/share/fish/vendor_completions.d/* "$tree/completion/fish"
cp "$from"/lib/systemd/system/cairn.service "$from"/lib/sysusers.d/cairn.conf contrib/systemd/cairn.default "$tree/systemd"
cp LICENSE CHANGELOG.md SECURITY.md "$tree"
CC=${prefix}gcc tools/release/sbom.py "$version" "$build" > "$out/$name.cdx.json"
cp "$out/$name.cdx.json" "$tree/sbom.cdx.json"
CC=${prefix}gcc tools/release/licenses.py "$build" "$tree/licenses"

pack "$out" "$name"
pack "$from" "$name.symbols"
rm -rf "$out/installed"
tools/release/checksums.sh "$out"
echo "$out/$name.tar.gz"
