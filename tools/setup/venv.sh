#!/bin/sh
# Installs a requirements file from PyPI into a virtual environment, unless that was done before. Exits with 77 if that
# is not possible.
# usage: tools/setup/venv.sh DIRECTORY REQUIREMENTS
set -eu
venv=$1
requirements=$2

cannot_run() {
    echo "cannot install $requirements: $1" >&2
    exit 77
}

# The copy of the requirements is made last, so that an interrupted installation is repeated.
if ! cmp -s "$requirements" "$venv/requirements.txt"; then
    echo "installing $requirements into $venv" >&2
    python3 -m venv --clear "$venv" || cannot_run "python3 -m venv failed. Install the package python3-venv."
    "$venv/bin/pip" install --quiet --disable-pip-version-check --no-compile --retries 2 -r "$requirements" ||
        cannot_run "pip failed. Check the access to PyPI."
    cp "$requirements" "$venv/requirements.txt"
fi
