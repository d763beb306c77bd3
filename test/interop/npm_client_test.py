# SPDX-License-Identifier: Apache-2.0
"""Runs npm's etcd3 (npm/checks.js) against Cairn and etcd and compares the results."""
import pathlib
import shutil
import subprocess

import pytest

import client_comparison
from cairn_test import PROXY_ENV, Skip, environment

HERE = pathlib.Path(__file__).resolve().parent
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
                           capture_output=True, text=True, timeout=INSTALL_S, env=environment(PROXY_ENV))
        if r.returncode != 0:
            raise Skip(f'npm install: {r.stderr.strip()[-300:]}')
    return ['node', str(directory / 'checks.js')]


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_results_match_etcd(t, version):
    client_comparison.compare(t, command(t), version)
