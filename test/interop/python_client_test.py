# SPDX-License-Identifier: Apache-2.0
"""Runs Python's etcd3 (python/checks.py) against Cairn and etcd and compares the results.

The Lock and Election services are called over plain gRPC.
"""
import pathlib
import subprocess
import sys

import pytest

import client_comparison
from cairn_test import PROXY_ENV, Skip, environment

HERE = pathlib.Path(__file__).resolve().parent
LIB = HERE.parent / 'lib'
INSTALL_S = 300


def run(cmd):
    r = subprocess.run(cmd, capture_output=True, text=True, timeout=INSTALL_S, env=environment(PROXY_ENV))
    if r.returncode != 0:
        raise Skip(f'{" ".join(cmd[1:4])}: {(r.stderr + r.stdout).strip()[-300:]}')


def command(t):
    """Creates a virtual environment in build/interop/python on first use and returns the command line."""
    directory = t.build / 'interop' / 'python'
    python = directory / 'bin' / 'python'
    if not (directory / 'ready').exists():
        run([sys.executable, '-m', 'venv', str(directory)])
        run([str(python), '-m', 'pip', 'install', '-q', '-r', str(HERE / 'python' / 'requirements.txt')])
        (directory / 'ready').touch()
    return [str(python), str(HERE / 'python' / 'checks.py'), str(LIB)]


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_results_match_etcd(t, version):
    client_comparison.compare(t, command(t), version)
