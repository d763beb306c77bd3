#!/usr/bin/env bash
# Implements `make interop`: runs all tests that need third-party programs and adds up their results. Tests that cannot
# run on this machine count as skipped.
set -u
cd "$(dirname "$0")/../.." || exit 1
build=${1:-build}
passed=0 failed=0 skipped=0
for script in test/interop/*_test.py; do
    echo "== $script"
    out=$(python3 "$script" --build "$build" 2>&1)
    status=$?
    echo "$out"
    script_failed=0
    if [[ ${out##*$'\n'} =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed,\ ([0-9]+)\ skipped$ ]]; then
        passed=$((passed + BASH_REMATCH[1]))
        script_failed=${BASH_REMATCH[2]}
        skipped=$((skipped + BASH_REMATCH[3]))
        if [ "$status" != 0 ] && [ "$script_failed" = 0 ]; then
            echo "FAILED $script: exit status $status"
            script_failed=1
        fi
    else
        echo "FAILED $script: no summary line (exit status $status)"
        script_failed=1
    fi
    failed=$((failed + script_failed))
done
echo "$passed passed, $failed failed, $skipped skipped"
[ "$failed" = 0 ]
