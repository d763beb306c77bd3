#!/bin/sh
# Prints the commit of this source tree, for --version.
# usage: tools/generate/git_commit_id.sh [COMMIT]      (COMMIT is printed as is, without running git)
#
# Prints nothing if the tree is not a git checkout, for example an unpacked tar file, even inside another repository.
cd "$(dirname "$0")/../.." || exit 1
if [ -n "${1:-}" ]; then
    echo "$1"
elif [ -e .git ]; then
    git describe --always --abbrev=12 --exclude '*' --dirty 2>/dev/null || true
fi
