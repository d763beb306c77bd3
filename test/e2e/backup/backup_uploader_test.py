# SPDX-License-Identifier: Apache-2.0
"""Tests that the backup continues unattended and that `cairnctl backup` reports its state. Cases: the uploader is
killed, the uploader loses access to the repository, the directory is not shared, and a cluster is restored while the
original still runs.
"""
import json
import re
import shutil

import pytest

from backups import newest, restore_members, run_backup, wait_for_revision
from cairn_test import until
from cluster import Cluster
from conditions import await_backup_problems


def links(t, size):
    """Creates a repository and one symbolic link to it per member, so that access can be removed individually.
    Returns its URL.
    """
    repository = t.dir / 'store'
    repository.mkdir()
    for i in range(size):
        (t.dir / f'mount{i + 1}').symlink_to(repository)
    return f'file://{repository}'


def cluster(t, is_tls=False):
    url = links(t, 3)
    c = Cluster(t, args=['--backup-interval', '1s'], is_tls=is_tls)
    for i, m in enumerate(c.members):
        m.args = ['--backup-to', f'file://{t.dir}/mount{i + 1}']
    return c, url


def status(c, members=None):
    return c.ctl('backup', 'status', members=members, ok=False)


def uploader(c, members=None):
    """Waits until all members name the same uploader, and returns it."""
    members = members or c.members

    def agreed_uploader():
        names = set()
        for m in members:
            out = status(c, [m])[0]
            names.add((re.findall(r'by (m\d)', out) or [''])[0])
        return names.pop() if len(names) == 1 else None
    name = until('all members name the same uploader', agreed_uploader)
    return next(m for m in c.members if m.name == name)


def wait_for_other_uploader(c, old, members):
    return until('another member uploads', lambda: (s := uploader(c, members)) is not old and s)


def check_uploader_failover(t, is_tls):
    c, url = cluster(t, is_tls)
    c.start()
    rev = c.json('put', 'a', '0')['header']['revision']
    wait_for_revision(t, url, rev)
    first = uploader(c)
    # The uploader is killed.
    first.kill()
    rest = [m for m in c.members if m is not first]
    c.wait(rest)
    rev = c.json('put', 'a', '1', members=rest)['header']['revision']
    wait_for_revision(t, url, rev)
    second = wait_for_other_uploader(c, first, rest)
    # The next uploader loses access to the repository but keeps running.
    first.start()
    c.wait()
    (t.dir / f'mount{c.members.index(second) + 1}').unlink()
    third = wait_for_other_uploader(c, second, c.members)
    rev = c.json('put', 'a', '2')['header']['revision']
    wait_for_revision(t, url, rev)
    assert third is not second and len(newest(t, url)) == 1, run_backup(t, 'ls', url)[0]
    await_backup_problems(c.ctl, 'no-access')
    out, _, rc = status(c)
    assert rc == 1 and f'{second.name}: cannot use the backup repository' in out, out
    (t.dir / f'mount{c.members.index(second) + 1}').symlink_to(t.dir / 'store')
    out, err, rc = until('a recent recovery point', lambda: (r := status(c))[2] == 0 and r)
    assert re.search(r'^repository +ok: file://\S+, timeline 1\nchange log +ok: revision \d+ \(20[-\d]{8}T[:\d]{8}Z\), \d+ s ago, '
                     r'uploaded by m\d\nbase backup +ok: 20\S+\nverification +', out), out
    seen = json.loads(c.ctl('backup', 'status', '-w', 'json', ok=False)[0])
    assert seen['life'] == 1 and seen['revision'] > 0, seen
    # Both other members may have started to upload at once, and then the role moves to the higher-ranked one.
    until('JSON and text name the same uploader', lambda: uploader(c).name ==
          json.loads(c.ctl('backup', 'status', '-w', 'json', ok=False)[0])['shipper'])
    # `backup wait` returns only after all earlier writes are in the repository.
    rev = c.json('put', 'a', '3')['header']['revision']
    c.ctl('backup', 'wait')
    assert newest(t, url)[0][0] >= rev


def test_uploader_failover(t):
    check_uploader_failover(t, is_tls=False)


@pytest.mark.nightly
def test_uploader_failover_over_tls(t):
    check_uploader_failover(t, is_tls=True)


def test_repository_that_is_not_shared(t):
    c, _ = cluster(t)
    for i in range(3):
        (t.dir / f'mount{i + 1}').unlink()
        (t.dir / f'mount{i + 1}').mkdir()
    c.start()
    rev = c.json('put', 'a', '1')['header']['revision']
    for i, m in enumerate(c.members):  # each member uploads to its own directory until an operator fixes the setup
        wait_for_revision(t, f'file://{t.dir}/mount{i + 1}', rev)
        until('the warning', lambda m=m: 'another member uses a different backup repository' in m.log())


def test_restore_while_the_old_cluster_runs(t):
    repository = t.dir / 'store'
    repository.mkdir()
    url = f'file://{repository}'
    args = ['--backup-to', url, '--backup-interval', '1s']
    old = t.server(name='m1', args=args).start()
    wait_for_revision(t, url, old.json('put', 'a', '1')['header']['revision'])
    new = t.server(name='new', args=args)
    restore_members(t, url, [new])
    new.start()
    until('the new timeline has an origin', lambda: list(repository.glob('0002-*/origin')))
    assert '"parent":"0001-' in next(repository.glob('0002-*/origin')).read_text()
    old.stop()
    old.start()
    until('the old cluster detects the restore', lambda: 'a cluster restored from this backup' in old.log())
    assert re.search(r'cairn_backup_superseded\{[^}]*\} 1\n', old.get('/metrics')[1])
    assert 'cluster restored from' not in new.log() and 'unrelated cluster writes' not in new.log(), new.log()[-3000:]


def test_status_without_a_backup(t):
    s = t.server().start()
    _, err, rc = s.ctl('backup', 'status', ok=False)
    assert rc == 1 and 'without --backup-to' in err, (err, rc)
    s.stop()
    s = t.server(name='missing', args=['--backup-to', f'file://{t.dir}/missing', '--backup-interval', '1s'])
    s.create_without_backup().start()
    await_backup_problems(s.ctl, 'no-access')
    out, err, rc = s.ctl('backup', 'status', ok=False)
    assert rc == 1 and 'newest revision unknown; `cairnctl backup ls URL`' in out, (out, err, rc)
    (t.dir / 'missing').mkdir()
    until('a healthy status', lambda: s.ctl('backup', 'status', ok=False)[2] == 0)
    s.stop()
    shutil.rmtree(t.dir / 'missing')
