# SPDX-License-Identifier: Apache-2.0
"""Runs Rust's etcd-client (rust/src/main.rs) against Cairn and etcd and compares the results."""
import pathlib
import shutil
import subprocess

import pytest

import client_comparison
from cairn_test import PROXY_ENV, Skip, environment

HERE = pathlib.Path(__file__).resolve().parent
BUILD_S = 1200


def command(t):
    """Builds the program incrementally in build/interop/rust and returns the command line."""
    if shutil.which('cargo') is None:
        raise Skip('cargo is not installed')
    directory = t.build / 'interop' / 'rust'
    (directory / 'src').mkdir(parents=True, exist_ok=True)
    shutil.copy(HERE / 'rust' / 'Cargo.toml', directory)
    shutil.copy2(HERE / 'rust' / 'src' / 'main.rs', directory / 'src')
    r = subprocess.run(['cargo', 'build', '-q'], cwd=directory, capture_output=True, text=True, timeout=BUILD_S, env=environment(PROXY_ENV))
    if r.returncode != 0:
        raise Skip(f'cargo build: {r.stderr.strip()[-300:]}')
    return [str(directory / 'target' / 'debug' / 'cairn-interop-rust')]


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_results_match_etcd(t, version):
    client_comparison.compare(t, command(t), version)
