"""Tests the checks and the output of `make release` in a scratch repository. Stubs replace the slow targets `deb` and
`image` and the RPM step, which test/package tests."""
import pathlib
import shutil
import subprocess

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[3]
COMMIT = 'git add -A && git commit -qm change'
MAKEFILE = '''
NAME = cairn-1.2.3-linux-$(or $(ARCH),$(shell dpkg --print-architecture))
deb:
\tmkdir -p $(BUILD)/deb && echo deb > $(BUILD)/deb/cairn_1.2.3~deb12_all.deb
image:
\tmkdir -p $(BUILD)/dist && cd $(BUILD)/dist && echo $(NAME) | tee $(NAME).tar.gz $(NAME).symbols.tar.gz $(NAME).cdx.json $(NAME).oci.tar etcd-3.6-$(NAME).oci.tar
'''


def shell(directory, command, check=True):
    env = {'PATH': '/usr/bin:/bin', 'HOME': str(directory), 'EMAIL': 'test@example.com',
           'GIT_AUTHOR_NAME': 'test', 'GIT_COMMITTER_NAME': 'test'}
    return subprocess.run(command, shell=True, cwd=directory, env=env, check=check, capture_output=True, text=True, timeout=120)


@pytest.fixture
def repo(tmp_path):
    (tmp_path / 'tools/release').mkdir(parents=True)
    shutil.copy(ROOT / 'tools/release/release.sh', tmp_path / 'tools/release')
    (tmp_path / 'tools/release/rpm.sh').write_text('#!/bin/sh\ncp "$1" "$2/$(basename "$1" .tar.gz).rpm"\n')
    (tmp_path / 'tools/release/rpm.sh').chmod(0o755)
    (tmp_path / 'meson.build').write_text("project('cairn', 'c', version: '1.2.3')\n")
    (tmp_path / 'CHANGELOG.md').write_text('## 1.2.3 (2026-01-31)\n')
    (tmp_path / '.gitignore').write_text('/build/\n')
    (tmp_path / 'Makefile').write_text(MAKEFILE)
    shell(tmp_path, f'git init -q && {COMMIT} && git tag -am release v1.2.3')
    return tmp_path


def test_checksums_cover_every_file(repo):
    shell(repo, 'mkdir -p build/release && touch build/release/stale && tools/release/release.sh build "" amd64 arm64')
    expected = {f'cairn-1.2.3-linux-{arch}.{suffix}' for arch in ['amd64', 'arm64'] for suffix in ['tar.gz', 'symbols.tar.gz', 'cdx.json', 'oci.tar', 'rpm']}
    expected |= {f'etcd-3.6-cairn-1.2.3-linux-{arch}.oci.tar' for arch in ['amd64', 'arm64']}
    expected.add('cairn_1.2.3.deb12_all.deb')
    assert {path.name for path in (repo / 'build/release').iterdir()} == expected | {'SHA256SUMS'}
    verified = shell(repo / 'build/release', 'sha256sum -c SHA256SUMS').stdout.splitlines()
    assert set(verified) == {f'{name}: OK' for name in expected}


@pytest.mark.parametrize('change, tag, message', [
    pytest.param('echo >> Makefile', 'v1.2.3', 'uncommitted changes', id='modified'),
    pytest.param('touch new.c', 'v1.2.3', 'uncommitted changes', id='untracked'),
    pytest.param('git tag v1.2.4', 'v1.2.4', 'meson.build has version 1.2.3', id='wrong-version'),
    pytest.param('git tag -d v1.2.3 && git branch v1.2.3', '', 'the tag does not exist', id='no-tag'),
    pytest.param(f'touch new.c && {COMMIT}', 'v1.2.3', 'not the current commit', id='later-commit'),
    pytest.param(f'echo "## 1.2.3 (unreleased)" > CHANGELOG.md && {COMMIT} && git tag -f v1.2.3', '', 'release date', id='no-date'),
    pytest.param(rf"printf '\ttouch new.c\n' >> Makefile && {COMMIT} && git tag -f v1.2.3", '', 'uncommitted changes', id='edit-during-build'),
    pytest.param(rf"printf '\tfalse\n' >> Makefile && {COMMIT} && git tag -f v1.2.3", '', 'Error 1', id='build-fails'),
])
def test_failure_leaves_no_release(repo, change, tag, message):
    shell(repo, change)
    result = shell(repo, f'tools/release/release.sh build "{tag}"', check=False)
    assert result.returncode != 0 and message in result.stderr, result
    assert not (repo / 'build/release').exists()
