#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs npm's etcd3 (npm/checks.js) against Cairn and etcd and compares the results."""
import pathlib
import shutil
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'lib'))
sys.path.insert(0, str(HERE))
import client_comparison  # noqa: E402
from cairn_test import Skip  # noqa: E402

INSTALL_S = 300


def command(t):
    """Installs the packages into build/interop/npm on first use and returns the command line."""
    for program in ('node', 'npm'):
        if shutil.which(program) is None:
            raise Skip(f'{program} is not installed')
    directory = t.build / 'interop' / 'npm'
    directory.mkdir(parents=True, exist_ok=True)
    for f in (HERE / 'npm').iterdir():
        shutil.copy(f, directory)
    if not (directory / 'node_modules' / 'etcd3').exists():
        r = subprocess.run(['npm', 'install', '--no-package-lock', '--ignore-scripts'], cwd=directory,
                           capture_output=True, text=True, timeout=INSTALL_S)
        if r.returncode != 0:
            raise Skip(f'npm install: {r.stderr.strip()[-300:]}')
    return ['node', str(directory / 'checks.js')]


if __name__ == '__main__':
    client_comparison.main(command)
