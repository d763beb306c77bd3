#!/bin/sh
# Installs the missing Debian packages that a make target needs. Prints nothing if all are installed.
# usage: tools/deps.sh GROUP...   (build chaos cluster test test-rest nightly check bench fuzz deb dist cov docs arm64 push containers)
set -eu

is_installed() {
    dpkg-query -W -f='${db:Status-Status}' "$1" 2>/dev/null | grep -qx installed
}

packages() {
    case "$1" in
    build)
        echo "gcc meson ninja-build pkg-config libc6-dev libnghttp2-dev libuv1-dev libssl-dev" \
            "libprotobuf-c-dev protobuf-c-compiler protobuf-compiler libyaml-dev" \
            "libisal-dev libcrypt-dev libcmocka-dev zlib1g-dev libzstd-dev libwslay-dev"
        # The HTTP/1 parser is http_parser, or llhttp where that is no longer packaged. Querying apt takes a second, so it
        # is done only if neither is installed.
        if is_installed libhttp-parser-dev; then
            echo libhttp-parser-dev
        elif is_installed libllhttp-dev || ! apt-cache show libhttp-parser-dev >/dev/null 2>&1; then
            echo libllhttp-dev
        else
            echo libhttp-parser-dev
        fi
        ;;
    chaos) echo "gcc libc6-dev iproute2 nftables e2fsprogs mount util-linux" ;;
    cluster) echo "python3 openssl" ;;
    # Never add etcd-server or prometheus: installing them starts a service. The tests use tools/unpack_deb.sh.
    test) echo "python3 python3-pytest python3-websocket ca-certificates curl openssl iproute2 util-linux mount procps" ;;
    test-rest) echo "$(packages test) $(packages chaos) $(packages check) $(packages fuzz) $(packages docs) git xz-utils zstd chromium nghttp2-client valgrind" ;;
    nightly) echo "$(packages test-rest) $(packages dist) $(packages containers) systemd" ;;
    push) echo "python3 skopeo" ;;
    # The tests unpack containerd, runc and docker-registry, so that no service starts.
    containers) echo "$(packages test) $(packages push) libseccomp2 nftables" ;;
    check) echo "python3 clang clang-format clang-tidy" ;;
    bench) echo "nghttp2-client valgrind" ;;
    # The libFuzzer runtime must match the version that the clang package installs, which may not be the newest.
    fuzz) echo "clang llvm $(apt-cache depends clang | sed -n 's/^ *Depends: clang-\([0-9]*\)$/libclang-rt-\1-dev/p')" ;;
    # The static build compiles wslay from its source, so it needs no libwslay-dev:arm64.
    arm64)
        echo "gcc-aarch64-linux-gnu qemu-user-static libc6-dev:arm64 libuv1-dev:arm64" \
            "libssl-dev:arm64 libprotobuf-c-dev:arm64 libyaml-dev:arm64 libcrypt-dev:arm64 zlib1g-dev:arm64" \
            "libzstd-dev:arm64 $(packages build | grep -o 'lib[a-z-]*http[a-z-]*parser-dev\|libllhttp-dev'):arm64"
        ;;
    dist) echo cmake ca-certificates ;; # cmake builds wslay; the image has the public CAs
    deb) echo "dpkg-dev debhelper" ;;
    cov) echo gcovr ;;
    docs) echo "python3 python3-venv" ;;
    *) echo "deps.sh: unknown group $1" >&2; exit 2 ;;
    esac
}

command -v dpkg-query >/dev/null 2>&1 || {
    echo "deps.sh: no dpkg here; install the packages named in tools/deps.sh by hand" >&2
    exit 0
}

# A fresh machine has no package lists, and the apt-cache queries above need them.
as_root=""
[ "$(id -u)" = 0 ] || as_root="sudo"
if ! ls /var/lib/apt/lists/*_Packages* >/dev/null 2>&1; then
    $as_root apt-get update -qq
fi

case " $* " in
*" arm64 "*)
    if ! dpkg --print-foreign-architectures | grep -qx arm64; then
        $as_root dpkg --add-architecture arm64
        $as_root apt-get update -qq
    fi
    ;;
esac

missing=""
for group in "$@"; do
    for p in $(packages "$group"); do
        is_installed "$p" || missing="$missing $p"
    done
done
[ -n "$missing" ] || exit 0

echo "installing:$missing" >&2
install() {
    # shellcheck disable=SC2086
    $as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
        -o Dpkg::Use-Pty=0 $missing >/dev/null
}
install || { $as_root apt-get update -qq && install; }
