#!/usr/bin/env bash
# Runs libFuzzer targets: tools/fuzz.sh [TARGET or ''] SECONDS.  Corpus in test/fuzz/corpus/TARGET,
# new finds in build-fuzz/corpus/TARGET; a crash leaves its input beside them and fails.
set -u
cd "$(dirname "$0")/.." || exit 1
target=$1
secs=${2:-60}
# clang may be there for clang-tidy alone, without the runtime that targets are linked with.
probe=$(mktemp)
if ! echo 'int LLVMFuzzerTestOneInput(const char *p, long n) { return p[n] & 0; }' |
    clang -x c - -fsanitize=fuzzer,address,undefined -o "$probe" 2>/dev/null; then
    rm -f "$probe"
    echo "clang has no libFuzzer here (make fuzz installs it)"
    exit 77
fi
rm -f "$probe"
if [ ! -f build-fuzz/build.ninja ]; then
    CC=clang meson setup build-fuzz -Dfuzz=true -Dtests=false -Db_sanitize=address,undefined \
        -Db_lundef=false >build-fuzz.log 2>&1 || { tail -5 build-fuzz.log; rm -f build-fuzz.log
        echo "the fuzz build cannot be set up here (clang runtime missing?)"; exit 77; }
    rm -f build-fuzz.log
fi
ninja -C build-fuzz >/dev/null || { ninja -C build-fuzz | tail -20; exit 1; }

# One target: its log beside the build; says on its standard output only what failed, and nothing else.
run_one() {
    name=$1
    mkdir -p "build-fuzz/corpus/$name"
    seeds="test/fuzz/corpus/${name%_fuzz}"
    [ -d "$seeds" ] || seeds=""
    # A whole member has so many coverage features that entropic scheduling takes 90 % of the time.
    options=""
    [[ $name != cost_* ]] || options="-entropic=0 -print_funcs=0"
    # shellcheck disable=SC2086
    timeout $((secs + 120)) "build-fuzz/test/fuzz/$name" $options -max_total_time="$secs" -max_len=65536 \
        -rss_limit_mb=2048 -artifact_prefix="build-fuzz/corpus/$name-" "build-fuzz/corpus/$name" $seeds \
        >"build-fuzz/$name.log" 2>&1 && return 0
    echo "FAILED $name"
    tail -40 "build-fuzz/$name.log"
}
export -f run_one
export secs

names=()
for bin in build-fuzz/test/fuzz/*_fuzz; do
    name=$(basename "$bin")
    [ -z "$target" ] || [ "$name" = "$target" ] || [ "$name" = "${target}_fuzz" ] || continue
    names+=("$name")
done
# As many at a time as there are cores; a failure's lines stay together, being written at once.
said=$(printf '%s\n' "${names[@]}" | xargs -r -P "$(nproc)" -I{} bash -c 'said=$(run_one {}); [ -z "$said" ] || echo "$said"')
failed=$(grep -c '^FAILED ' <<<"$said")
[ -z "$said" ] || echo "$said"
[ "${#names[@]}" != 1 ] || tail -3 "build-fuzz/${names[0]}.log"
echo "$((${#names[@]} - failed)) passed, $failed failed"
[ "$failed" = 0 ] && [ "${#names[@]}" -gt 0 ]
