#!/bin/sh
# Installs the missing packages that a make target needs, on Debian, Ubuntu or Fedora. If all are installed, it prints
# nothing and needs no privileges.
# usage: tools/setup/deps.sh GROUP...
#        (toolchain build unit chaos cluster clients test test-rest nightly release-check check bench fuzz deb dist static cov docs arm64 push containers)
set -eu

# Prints Debian's names. Of A|B, one is enough, and the first available one is installed.
packages() {
    case "$1" in
    toolchain) echo "gcc meson ninja-build pkgconf libc6-dev protobuf-c-compiler protobuf-compiler" ;;
    build)
        echo "$(packages toolchain) libuv1-dev libssl-dev libprotobuf-c-dev libyaml-dev libisal-dev libcrypt-dev zlib1g-dev" \
            "libzstd-dev libwslay-dev libllhttp-dev|libhttp-parser-dev"
        ;;
    unit) echo "$(packages build) libcmocka-dev libnghttp2-dev" ;;
    chaos) echo "gcc libc6-dev iproute2 nftables strace e2fsprogs mount openssl util-linux" ;;
    cluster) echo "python3 openssl util-linux" ;;
    clients) echo "$(packages cluster) python3-grpcio python3-protobuf python3-hpack protobuf-compiler" ;;
    # Never add etcd-server or prometheus: installing them starts a service. The tests use tools/setup/unpack_deb.sh.
    test) echo "$(packages unit) zstd $(packages clients) python3-pytest python3-websocket ca-certificates curl iproute2 util-linux mount procps" ;;
    test-rest)
        echo "$(packages test) $(packages chaos) $(packages check) $(packages docs) git xz-utils zstd" \
            "chromium|chromium-browser nghttp2-client valgrind"
        ;;
    nightly) echo "$(packages test-rest) $(packages dist) systemd debian-archive-keyring" ;;
    release-check) echo "$(packages nightly) $(packages containers)" ;;
    push) echo "python3 skopeo" ;;
    # The tests unpack containerd, runc and docker-registry, so that no service starts.
    containers) echo "$(packages test) $(packages push) libseccomp2 nftables" ;;
    check) echo "$(packages fuzz) python3 python3-venv clang-format clang-tidy" ;;
    bench) echo "$(packages clients) nghttp2-client valgrind" ;;
    fuzz) echo "$(packages unit) clang lld llvm libclang-rt-dev" ;;
    # The static build compiles wslay from its source, so it needs no libwslay-dev:arm64.
    arm64)
        echo "gcc-aarch64-linux-gnu qemu-user-static libc6-dev:arm64 libuv1-dev:arm64" \
            "libssl-dev:arm64 libprotobuf-c-dev:arm64 libyaml-dev:arm64 libcrypt-dev:arm64 zlib1g-dev:arm64" \
            "libzstd-dev:arm64 libllhttp-dev:arm64"
        ;;
    dist) echo debootstrap debian-archive-keyring util-linux mount ;;
    # Inside the root of tools/release/in_root.sh, with the libraries of either build or arm64: their llhttp packages conflict.
    # cmake builds wslay, and the image has the public CAs.
    static) echo "$(packages toolchain) git cmake g++ make ca-certificates" ;;
    deb) echo "dpkg-dev debhelper" ;;
    cov) echo gcovr ;;
    docs) echo "python3 python3-venv" ;;
    *) echo "deps.sh: unknown group $1" >&2; exit 2 ;;
    esac
}

fedora_name() {
    case "$1" in
    chromium*) echo chromium ;;
    clang-format | clang-tidy) echo clang-tools-extra ;;
    debian-archive-keyring) echo debian-keyring ;;
    iproute2) echo iproute ;;
    libc6-dev) echo glibc-devel ;;
    libclang-rt-dev) echo compiler-rt ;;
    libcrypt-dev) echo libxcrypt-devel ;;
    libllhttp-dev*) echo llhttp-devel ;;
    libisal-dev) echo isa-l-devel ;;
    libprotobuf-c-dev) echo protobuf-c-devel ;;
    libseccomp2) echo libseccomp ;;
    libssl-dev) echo openssl-devel ;;
    libuv1-dev) echo libuv-devel ;;
    libwslay-dev) echo wslay-devel ;;
    mount) echo util-linux ;;
    nghttp2-client) echo nghttp2 ;;
    pkgconf) echo pkgconf-pkg-config ;;
    procps) echo procps-ng ;;
    python3-venv) echo python3 ;;
    python3-websocket) echo python3-websocket-client ;;
    xz-utils) echo xz ;;
    zlib1g-dev) echo zlib-devel ;;
    *-dev) echo "${1}el" ;;
    *) echo "$1" ;;
    esac
}

as_root() {
    if [ "$(id -u)" = 0 ]; then
        "$@"
    elif command -v sudo >/dev/null; then
        sudo "$@"
    else
        echo "deps.sh: cannot install packages without root or sudo. As root, run: tools/setup/deps.sh $groups" >&2
        exit 1
    fi
}

alternatives() {
    echo "$1" | tr '|' ' '
}

# shellcheck disable=SC2046,SC2086 # lists of packages are split into words
apt_install() {
    missing=""
    installed=$(dpkg-query -W -f='${db:Status-Status} ${Package} ${Package}:${Architecture}\n' | grep '^installed ' | tr ' ' '\n')
    for p in $wanted; do
        echo "$installed" | grep -qxF "$(echo "$p" | tr '|' '\n')" || missing="$missing $p"
    done
    [ -n "$missing" ] || return 0
    echo "installing:$missing" >&2
    case "$missing" in *:arm64*) as_root dpkg --add-architecture arm64 ;; esac
    as_root apt-get update -qq || true # one unreachable source does not matter
    names=""
    for p in $missing; do
        for name in $(alternatives "$p"); do
            ! apt-cache policy "$name" | grep -q 'Candidate: [0-9]' || break
        done
        names="$names $name"
    done
    as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends -o Dpkg::Use-Pty=0 $names >/dev/null
}

# shellcheck disable=SC2086
dnf_install() {
    missing=""
    for p in $wanted; do
        p=$(fedora_name "$p")
        rpm -q --quiet --whatprovides "$p" || missing="$missing $p"
    done
    [ -n "$missing" ] || return 0
    echo "installing:$missing" >&2
    as_root dnf install -y -q $missing
}

export LC_ALL=C
groups=$*
wanted=""
for group in $groups; do
    wanted="$wanted $(packages "$group")"
done
wanted=$(echo "$wanted" | tr ' ' '\n' | sort -u)

if command -v apt-get >/dev/null; then
    apt_install
elif command -v dnf >/dev/null; then
    dnf_install
else
    echo "deps.sh: this system has neither apt nor dnf; install the equivalents of the packages in tools/setup/deps.sh by hand" >&2
fi
