#!/usr/bin/env bash
# Runs one libFuzzer target, or all of them if TARGET is ''.
# usage: tools/fuzz.sh TARGET SECONDS
#        tools/fuzz.sh --build-only
#
# The seed corpus is in test/fuzz/corpus/TARGET; new inputs go to build-fuzz/corpus/TARGET. A crash saves its input in
# build-fuzz/corpus and fails the run. --build-only and runs of one second, as in CI, use build-fuzz-O0 instead.
set -u
cd "$(dirname "$0")/.." || exit 1
target=$1
secs=${2:-60}
# Optimizing takes minutes, which only a longer run recovers.
build=build-fuzz optimization=2
if [ "$target" = --build-only ] || [ "$secs" = 1 ]; then
    build=build-fuzz-O0 optimization=0
fi
# clang may be installed only for clang-tidy, without the libFuzzer runtime.
probe=$(mktemp)
if ! echo 'int LLVMFuzzerTestOneInput(const char *p, long n) { return p[n] & 0; }' |
    clang -x c - -fsanitize=fuzzer,address,undefined -o "$probe" 2>/dev/null; then
    rm -f "$probe"
    echo "clang's libFuzzer runtime is not installed (make fuzz installs it)"
    exit 77
fi
rm -f "$probe"
if [ ! -f "$build/build.ninja" ]; then
    CC=clang CC_LD=lld meson setup "$build" -Dfuzz=true -Doptimization=$optimization -Dtests=false -Db_sanitize=address,undefined \
        -Db_lundef=false ${CI:+-Dwerror=true} >"$build.log" 2>&1 || { tail -5 "$build.log"; rm -f "$build.log"
        echo "the fuzz build cannot be set up here (clang runtime missing?)"; exit 77; }
    rm -f "$build.log"
fi
[ "$target" != --build-only ] || exec ninja -C "$build" -j "$(nproc)" fuzz-programs
ninja -C "$build" fuzz-programs >/dev/null || { ninja -C "$build" fuzz-programs | tail -20; exit 1; }

# Runs one target and logs to NAME.log in the build directory. Prints only if the target fails.
run_one() {
    name=$1
    mkdir -p "$build/corpus/$name"
    seeds="test/fuzz/corpus/${name%_fuzz}"
    [ -d "$seeds" ] || seeds=""
    # A whole member has so many coverage features that entropic scheduling takes 90 % of the time.
    options=""
    [[ $name != cost_* ]] || options="-entropic=0 -print_funcs=0"
    # shellcheck disable=SC2086
    timeout $((secs + 120)) "$build/test/fuzz/$name" $options -max_total_time="$secs" -max_len=65536 \
        -rss_limit_mb=2048 -artifact_prefix="$build/corpus/$name-" "$build/corpus/$name" $seeds \
        >"$build/$name.log" 2>&1
    status=$?
    undefined=$(grep -a 'runtime error:' "$build/$name.log" | grep -av 'applying zero offset to null pointer')
    [ "$status" != 0 ] || [ -n "$undefined" ] || return 0
    echo "FAILED $name $undefined"
    tail -40 "$build/$name.log"
}
export -f run_one
export secs build

names=()
for bin in "$build"/test/fuzz/*_fuzz; do
    name=$(basename "$bin")
    [ -z "$target" ] || [ "$name" = "$target" ] || [ "$name" = "${target}_fuzz" ] || continue
    names+=("$name")
done
# Run one target per core. The output of a failure is printed in one write, so that it is not interleaved.
output=$(printf '%s\n' "${names[@]}" | xargs -r -P "$(nproc)" -I{} bash -c 'output=$(run_one {}); [ -z "$output" ] || echo "$output"')
failed=$(grep -c '^FAILED ' <<<"$output")
[ -z "$output" ] || echo "$output"
[ "${#names[@]}" != 1 ] || tail -3 "$build/${names[0]}.log"
echo "$((${#names[@]} - failed)) passed, $failed failed"
[ "$failed" = 0 ] && [ "${#names[@]}" -gt 0 ]
