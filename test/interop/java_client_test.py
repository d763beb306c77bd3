#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs Java's jetcd (java/src/main/java/Checks.java) against Cairn and etcd and compares the results."""
import pathlib
import shutil
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'lib'))
sys.path.insert(0, str(HERE))
import client_comparison  # noqa: E402
from cairn_test import Skip  # noqa: E402

INSTALL_S = 900


def run(cmd, directory):
    r = subprocess.run(cmd, cwd=directory, capture_output=True, text=True, timeout=INSTALL_S)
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


if __name__ == '__main__':
    client_comparison.main(command)
