#!/bin/sh
# Builds the documentation site into BUILD/site, or serves it. A broken link or anchor fails the build, and so does a
# page that mkdocs.yml does not list. The first run installs docs/requirements.txt from PyPI into BUILD/docs-venv.
# Exits with 77 if that is not possible.
# usage: tools/docs.sh BUILD build|serve [MKDOCS_ARGS...]
set -eu
cd "$(dirname "$0")/.."
mkdir -p "$1"
build=$(realpath "$1")
command=$2
shift 2
venv=$build/docs-venv

cannot_run() {
    echo "cannot install MkDocs: $1" >&2
    exit 77
}

# The copy of the requirements is made last, so that an interrupted installation is repeated.
if ! cmp -s docs/requirements.txt "$venv/requirements.txt"; then
    echo "installing MkDocs into $venv" >&2
    python3 -m venv --clear "$venv" || cannot_run "python3 -m venv failed. Install the package python3-venv."
    "$venv/bin/pip" install --quiet --disable-pip-version-check --no-compile --retries 2 -r docs/requirements.txt ||
        cannot_run "pip could not install docs/requirements.txt. Check the access to PyPI."
    cp docs/requirements.txt "$venv/requirements.txt"
fi

export NO_MKDOCS_2_WARNING=1 # a banner about MkDocs Material's successor
if [ "$command" = serve ]; then
    exec "$venv/bin/mkdocs" serve "$@"
fi
exec "$venv/bin/mkdocs" build --strict --site-dir "$build/site" "$@"
