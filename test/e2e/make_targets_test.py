#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests the scripts of `make interop` and `make clean` in a temporary directory."""
import pathlib
import re
import shutil
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / 'lib'))
from cairn_test import ROOT, main  # noqa: E402


def test_interop_counts_every_failure(t):
    """A script that fails in any way fails the run, and the script after it still runs."""
    directory = t.dir / 'test' / 'interop'
    directory.mkdir(parents=True)
    runner = shutil.copy(ROOT / 'test' / 'interop' / 'run.sh', directory)
    (directory / 'b_test.py').write_text('print("ok b\\n2 passed, 0 failed, 1 skipped")')
    for script, passed, failed in (('print("1 passed, 0 failed, 0 skipped")', 3, 0),
                                   ('print("1 passed, 2 failed, 0 skipped"); raise SystemExit(1)', 3, 2),
                                   ('print("1 passed, 0 failed, 0 skipped"); raise SystemExit(1)', 3, 1),
                                   ('import no_such_module', 2, 1), ('', 2, 1)):
        (directory / 'a_test.py').write_text(script)
        out, err, rc = t.run(['bash', runner], ok=False)
        assert out.splitlines()[-1] == f'{passed} passed, {failed} failed, 1 skipped', (script, out, err)
        assert (rc != 0) == (failed > 0), (script, rc)


def test_clean_removes_every_build_directory(t):
    sources = [ROOT / 'Makefile', *(ROOT / 'tools').glob('*.py'), *(ROOT / 'tools').glob('*.sh')]
    names = {name for path in sources for name in re.findall(r'(?<![\w-])build-[a-z]+', path.read_text())}
    assert 'build-mutants' in names, names
    for name in names:
        (t.dir / name).mkdir()
    t.run(['make', '-C', str(t.dir), '-f', str(ROOT / 'Makefile'), 'clean'])
    assert not list(t.dir.glob('build-*'))


if __name__ == '__main__':
    main(globals())
