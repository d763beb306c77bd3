#!/bin/sh
# Builds the documentation site into BUILD/site, or serves it. A broken link or anchor fails the build, and so does a
# page that mkdocs.yml does not list. The first run installs docs/requirements.txt from PyPI into BUILD/docs-venv.
# Exits with 77 if that is not possible.
# usage: tools/docs/docs.sh BUILD build|serve [MKDOCS_ARGS...]
set -eu
cd "$(dirname "$0")/../.."
mkdir -p "$1"
build=$(realpath "$1")
command=$2
shift 2
venv=$build/docs-venv
tools/setup/venv.sh "$venv" docs/requirements.txt

export NO_MKDOCS_2_WARNING=1 # a banner about MkDocs Material's successor
if [ "$command" = serve ]; then
    exec "$venv/bin/mkdocs" serve "$@"
fi
exec "$venv/bin/mkdocs" build --strict --site-dir "$build/site" "$@"
