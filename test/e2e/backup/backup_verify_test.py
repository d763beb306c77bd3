# SPDX-License-Identifier: Apache-2.0
"""Tests backup verification. An automatic trial restore must match the members' data, a corrupt object is detected,
and a deleted base backup is replaced.
"""
import json
import pathlib
import re
import shutil

import pytest

from backups import cluster, key_pair, run_backup, wait_for_revision
from cairn_test import HANG_S, until


def logs(c):
    return '\n'.join(m.log()[-3000:] for m in c.members)


def metric(c, name):
    """Returns the highest value of the metric on any member."""
    found = [re.search(rf'^{name}\{{store="\S+"\}} (\S+)$', m.get('/metrics')[1], re.M) for m in c.members]
    return max((float(m[1]) for m in found if m), default=0)


def test_automatic_verification_and_corrupt_segment(t):
    c, url = cluster(t)
    repository = pathlib.Path(url[len('file://'):])
    c.start()
    c.ctl('put', 'a', '1')
    result = until('a result', lambda: list(repository.glob('*/check/*')), 2 * HANG_S, lambda: logs(c))
    assert [r.name.split('-')[-1] for r in result] == ['equal'], result
    assert b'"seal"' in result[0].read_bytes()
    until('the metric', lambda: metric(c, 'cairn_backup_checked_timestamp_seconds') > 0, 2 * HANG_S, lambda: logs(c))
    assert metric(c, 'cairn_backup_check_failed') == 0
    assert not [f for m in c.members for f in m.data_dir.rglob('tmp*')]
    rev = c.json('put', 'a', '2')['header']['revision']
    wait_for_revision(t, url, rev)
    for m in c.members:
        m.stop()
    out, _, _ = run_backup(t, 'check', url)
    assert 'matches a majority of the members' in out and f'up to revision {rev}' in out, out
    changed = next(f for f in sorted(repository.glob('*/log/*')) if int(f.name.split('-')[0]) == rev)
    b = bytearray(changed.read_bytes())
    b[-9] ^= 1
    changed.write_bytes(b)
    _, err, rc = run_backup(t, 'check', url, ok=False)
    assert rc == 1 and changed.name in err, err
    assert list(repository.glob('*/check/*-differs'))


@pytest.mark.nightly
def test_the_next_status_shows_the_result_of_a_check(t):
    c, url = cluster(t)
    repository = pathlib.Path(url[len('file://'):])
    c.start()
    c.ctl('put', 'a', '1')
    until('a result', lambda: list(repository.glob('*/check/*')), 2 * HANG_S)
    until('green', lambda: c.ctl('backup', 'status', ok=False)[2] == 0)
    [base] = repository.glob('*/image/*/*')
    base.write_bytes(base.read_bytes()[:-9] + b'corrupted')
    assert run_backup(t, 'check', url, ok=False)[2] == 1
    out, _, rc = c.ctl('backup', 'status', '-w', 'json', ok=False)
    assert rc != 0 and {'corrupt', 'no-recovery-point'} & {f['problem'] for f in json.loads(out)['findings']}, out


@pytest.mark.nightly
def test_blocked_verification_is_repeated_when_the_cause_is_removed(t):
    repository = t.dir / 'store'
    s = t.server().start()
    s.stop()
    s.args += ['--backup-to', f'file://{repository}', '--backup-interval', '1s']
    s.start()
    obstacle = s.data_dir / 'member/snap/tmp.check'
    obstacle.mkdir()
    repository.mkdir()
    s.ctl('put', 'a', '1')

    def is_blocked():
        return re.search(r'^cairn_backup_problems{problem="unverified".*} 1$', s.get('/metrics')[1], re.M)
    s.until('the warning', is_blocked, 2 * HANG_S)
    obstacle.rmdir()
    s.until('a result', lambda: list(repository.glob('*/check/*-equal')) and not is_blocked(), 2 * HANG_S)


@pytest.mark.nightly
def test_without_the_key_only_checksums_are_verified(t):
    crt, key = key_pair(t, 'safe', ['rsa:2048'])
    repository = t.dir / 'store'
    repository.mkdir()
    url = f'file://{repository}'
    s = t.server(args=['--backup-to', url, '--backup-interval', '1s', '--backup-encrypt-to', crt]).start()
    s.ctl('put', 'a', '1')
    found = s.until('a result', lambda: list(repository.glob('*/check/*')), 2 * HANG_S)
    assert found[0].name.endswith('-intact'), found
    assert 'to verify their contents, run `cairnctl backup check --backup-key`' in s.log()
    s.until('the metric', lambda: re.search(r'^cairn_backup_intact_timestamp_seconds{store="\S+"} [1-9]', s.get('/metrics')[1], re.M),
            2 * HANG_S)
    assert re.search(r'^cairn_backup_checked_timestamp_seconds{store="\S+"} 0$', s.get('/metrics')[1], re.M)
    wait_for_revision(t, url, s.json('put', 'a', '2')['header']['revision'])
    s.stop()
    assert 'are present and unchanged' in run_backup(t, 'check', url)[0]
    assert 'matches a majority of the members' in run_backup(t, 'check', url, '--key', key)[0]
    last = max(repository.glob('*/log/*'))
    b = bytearray(last.read_bytes())
    b[len(b) // 2] ^= 4
    last.write_bytes(b)
    _, err, rc = run_backup(t, 'check', url, ok=False)
    assert rc == 1 and last.name in err and 'checksum mismatch' in err, err


@pytest.mark.nightly
def test_a_removed_base_backup_is_replaced(t):
    c, url = cluster(t, size=1)
    repository = pathlib.Path(url[len('file://'):])
    c.start()
    rev = c.json('put', 'a', '1')['header']['revision']
    wait_for_revision(t, url, rev)
    first = list(repository.glob('*/image/*'))
    for f in first:
        shutil.rmtree(f)
    new = until('a new base backup', lambda: [f for f in repository.glob('*/image/*') if f not in first], 4 * HANG_S, lambda: logs(c))
    assert 'is missing or invalid' in logs(c)
    assert new
    wait_for_revision(t, url, c.json('put', 'a', '2')['header']['revision'])
