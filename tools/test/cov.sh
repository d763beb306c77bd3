#!/bin/sh
# Reports the line coverage of src/ from a build configured with -Db_coverage=true.
# usage: tools/test/cov.sh BUILD
set -eu
gcovr -r . --object-directory "$1" --filter src/ -o "$1/coverage.txt" && tail -3 "$1/coverage.txt"
