# SPDX-License-Identifier: Apache-2.0
"""Tests `make clean` in a temporary directory."""
import re

from cairn_test import ROOT


def test_clean_removes_every_build_directory(t):
    sources = [ROOT / 'Makefile', *(ROOT / 'tools').rglob('*.py'), *(ROOT / 'tools').rglob('*.sh')]
    names = {name for path in sources for name in re.findall(r'(?<![\w-])build-[a-z]+', path.read_text())}
    assert 'build-mutants' in names, names
    for name in names:
        (t.dir / name).mkdir()
    t.run(['make', '-C', str(t.dir), '-f', str(ROOT / 'Makefile'), 'clean'])
    assert not list(t.dir.glob('build-*'))
