# SPDX-License-Identifier: Apache-2.0
"""Runs Java's jetcd (java/src/main/java/Checks.java) against Cairn and etcd and compares the results."""
import pathlib
import shutil
import subprocess

import pytest

import client_comparison
from cairn_test import PROXY_ENV, Skip, environment

HERE = pathlib.Path(__file__).resolve().parent
INSTALL_S = 900


def run(cmd, directory):
    r = subprocess.run(cmd, cwd=directory, capture_output=True, text=True, timeout=INSTALL_S, env=environment(PROXY_ENV))
    if r.returncode != 0:
        raise Skip(f'{cmd[0]}: {(r.stdout + r.stderr).strip()[-300:]}')


def command(t):
    """Downloads the libraries into build/interop/java/lib with Maven (once) and compiles the program with javac."""
    for program in ('mvn', 'javac', 'java'):
        if shutil.which(program) is None:
            raise Skip(f'{program} is not installed')
    directory = t.build / 'interop' / 'java'
    directory.mkdir(parents=True, exist_ok=True)
    shutil.copy(HERE / 'java' / 'pom.xml', directory)
    if not (directory / 'ready').exists():
        run(['mvn', '-q', '-B', 'dependency:copy-dependencies', '-DoutputDirectory=lib'], directory)
        (directory / 'ready').touch()
    source = HERE / 'java' / 'src' / 'main' / 'java' / 'Checks.java'
    run(['javac', '-d', 'classes', '-cp', 'lib/*', str(source)], directory)
    return ['java', '-cp', f'{directory}/classes:{directory}/lib/*', 'Checks']


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_results_match_etcd(t, version):
    client_comparison.compare(t, command(t), version)
