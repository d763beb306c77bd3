# SPDX-License-Identifier: Apache-2.0
"""Tests that a restore returns exactly the requested state or fails (docs/reference/backup-format.md, Guarantees).

Uses real processes and a file repository. Every test checks the restored data, or that the restore left no files.
"""
import json
import shutil
import signal
import tarfile
import time

import pytest

from backups import (
    key_pair,
    keys,
    put,
    quiet_second,
    repository,
    restore_error,
    restore_members,
    restored,
    rfc3339,
    run_backup,
    server,
    snapshot_restore,
    uploader,
)
from cairn_test import ROOT, until
from cluster import Cluster
from join import JoinMember
from shell_restore import Command, bootstrapped


def logs(path, timeline=1, with_records=True):
    """Returns (file, from revision, to revision) for each change log segment."""
    found = [(f, int(f.name.split('-')[1]), int(f.name.split('-')[0])) for f in sorted(path.glob(f'{timeline:04}-*/log/*.zst'))]
    return [entry for entry in found if (entry[1] < entry[2]) == with_records]


def contents(path):
    return {f: f.read_bytes() for f in path.rglob('*') if f.is_file()}


def status_shows(s, text):
    def probe():
        out, err, rc = s.ctl('backup', 'status', ok=False)
        return text in out + err and rc != 0
    until(f'backup status shows "{text}"', probe)


def test_a_missing_log_object_fails_the_restore(t):
    path, url = repository(t)
    s = server(t, url).start()
    s.ctl('backup', 'wait')
    first = put(s, 'a')
    put(s, 'b')
    s.ctl('user', 'add', 'ann', '--no-password')
    count = len(logs(path, with_records=False))
    until('the user is uploaded', lambda: len(logs(path, with_records=False)) > count + 1)
    last = put(s, 'c')
    s.stop()
    for file, _, _ in logs(path, with_records=False)[count:count + 1]:  # no revision is missing, but a user may be
        saved = file.read_bytes()
        file.unlink()
        assert file.name in restore_error(t, url)
        file.write_bytes(saved)
    next(f for f, start, _ in logs(path) if start == first).unlink()
    for target in ('latest', last):
        err = restore_error(t, url, '--to', target)
        assert f'gap from revision {first + 1}' in err and f'restore revision {first} explicitly' in err, err
    r = restored(t, url, '--to', first)
    assert keys(r) == ['a'] and f'revision {first} (' in r.output, r.output


@pytest.mark.nightly
def test_a_late_mount_does_not_mix_two_clusters(t):
    """The second cluster has the same ID, and its first and newest records even equal the first one's."""
    path, url = repository(t)
    s = server(t, url).start()
    put(s, 'bootstrap')
    put(s, 'old', *[f'same{i}' for i in range(5)])
    s.stop()
    real = path.rename(t.dir / 'unmounted')
    before = contents(next(real.glob('0001-*')))
    path.mkdir()
    shutil.rmtree(s.data_dir)
    s.start()
    put(s, 'bootstrap')
    put(s, 'new', *[f'same{i}' for i in range(5)])
    path.rename(t.dir / 'mount-point')
    real.rename(path)
    s.ctl('put', 'later', 'value')
    status_shows(s, 'unrelated')
    s.stop()
    assert list(contents(next(path.glob('0001-*'))).values()) == list(before.values())
    assert '--timeline 1' in restore_error(t, url) and '--timeline 2' in restore_error(t, url)
    same = [f'same{i}' for i in range(5)]
    assert keys(restored(t, url, '--timeline', '1')) == ['bootstrap', 'old', *same]
    assert keys(restored(t, url, '--timeline', '2')) == ['bootstrap', 'later', 'new', *same]


@pytest.mark.nightly
def test_two_running_clusters_with_one_id(t):
    _, url = repository(t)
    a, b = (server(t, url, '--initial-advertise-peer-urls', 'http://127.0.0.1:1', '--initial-cluster', 'default=http://127.0.0.1:1',
                   data_dir=t.dir / name) for name in 'ab')
    put(a.start(), 'a1')
    b.create_without_backup().start().ctl('put', 'b1', 'value')
    b.ctl('put', 'b2', 'value')
    status_shows(b, 'unrelated')
    put(a, 'a2')
    a.stop()
    b.stop()
    assert 'unrelated' in restore_error(t, url)
    assert keys(restored(t, url, '--timeline', '1')) == ['a1', 'a2']
    assert keys(restored(t, url, '--timeline', '2')) == ['b1', 'b2']


def test_a_drill_makes_latest_ambiguous(t):
    _, url = repository(t)
    s = server(t, url).start()
    first = put(s, 'a')
    drill = server(t, url, name='drill')
    restore_members(t, url, [drill])
    put(drill.start(), 'drill')
    drill.stop()
    time.sleep(1)  # object names have a resolution of 1 s
    s.ctl('put', 'b', 'value')
    s.stop()
    assert 'test restore' in restore_error(t, url) and 'test restore' in restore_error(t, url, '--to', first)
    assert keys(restored(t, url, '--timeline', '1')) == ['a', 'b']


@pytest.mark.nightly
def test_a_member_that_joins_a_restored_one_uploads_first(t):
    """Only the restored member has member/origin, and it cannot reach the repository."""
    path, url = repository(t)
    c = bootstrapped(t, 1, CAIRN_BACKUP_TO=url)
    m1, m2 = c.members[0], JoinMember(c, 'm2')
    c.ctl('backup', 'wait')
    kept = put(c, 'kept')
    put(c, 'undone')
    m1.stop()
    m1.env['CAIRN_BACKUP_TO'] = f'{url}-unmounted/prod'
    c.wait([m1.start()])
    Command(m1, 'restore', '--yes', '--allow-older', '--to', kept, CAIRN_BACKUP_TO=url).wait()
    c.wait().ctl('member', 'add', 'm2', '--peer-urls', m2.peer_url)
    c.members.append(m2)
    m2.has_join, m2.args = False, [f'--backup-to={url}']
    m2.initial = ('existing', c.initial_cluster())
    m2.start().wait_for_log('starting backup on a new timeline')
    origin = json.loads(next(path.glob('0002-*/origin')).read_text())
    assert (origin.get('revision'), origin.get('fence')) == (kept, m2.json('get', 'kept')['header']['revision']), origin
    assert 'cannot continue' not in m2.log()


def test_users_after_a_snapshot_restore_with_the_same_token(t):
    _, url = repository(t)
    s = server(t, url, '--bcrypt-cost', '4').start()
    for user in ('root', 'former'):
        s.ctl('user', 'add', f'{user}:secret')
    s.ctl('user', 'grant-role', 'root', 'root')
    put(s, *[f'k{i}' for i in range(20)])
    s.ctl('snapshot', 'save', 'saved.db')
    s.stop()
    shutil.rmtree(s.data_dir)
    snapshot_restore(t, t.dir / 'saved.db', s)
    s.start()
    s.ctl('user', 'delete', 'former')
    s.ctl('auth', 'enable')
    s.ctl('--user', 'root:secret', 'put', 'after', 'value')
    s.ctl('--user', 'root:secret', 'backup', 'wait')
    s.stop()
    r = restored(t, url)
    assert r.ctl('get', 'after', ok=False)[2] != 0
    assert r.ctl('--user', 'root:secret', 'user', 'list')[0].split() == ['root']


def test_a_recovery_point_inside_a_log_object_continues_the_backup(t):
    """No record of the file ends a log object, so only the member list identifies the parent timeline."""
    _, url = repository(t)
    s = server(t, url, '--backup-interval', '1h').start()
    s.ctl('backup', 'wait')
    s.ctl('put', 'kept', 'value')
    s.ctl('put', 'deleted', 'value')
    point = s.json('del', 'deleted')['header']['revision']
    put(s, 'undone')
    s.stop()
    shutil.rmtree(s.data_dir)
    restore_members(t, url, [s], '--to', point)
    put(s.start(), 'after')
    s.stop()
    assert keys(restored(t, url)) == ['after', 'kept']


def test_a_snapshot_restore_with_a_bump_continues_the_backup(t):
    """No record that ends a log object survives the compaction."""
    _, url = repository(t)
    s = server(t, url, '--backup-interval', '1h').start()
    put(s, 'hot')
    s.ctl('put', 'hot', 'again')
    s.ctl('snapshot', 'save', 'saved.db')
    put(s, 'hot')
    s.stop()
    shutil.rmtree(s.data_dir)
    snapshot_restore(t, t.dir / 'saved.db', s, '--initial-cluster-token', 'new', '--bump-revision', '1000000', '--mark-compacted')
    put(s.start(), 'after')
    s.stop()
    assert keys(restored(t, url)) == ['after', 'hot']


@pytest.mark.nightly
def test_a_new_certificate_starts_a_base_backup(t):
    _, url = repository(t)
    pairs = [key_pair(t, name, ['ec', '-pkeyopt', 'ec_paramgen_curve:P-256']) for name in ('old', 'new')]
    s = server(t, url, '--backup-encrypt-to', '')
    for name, (cert, key) in zip('abc', [*pairs, ('', '')]):
        s.args[-1] = str(cert)
        s.start().ctl('backup', 'wait')
        put(s, name)
        s.stop()
        assert keys(restored(t, url, '--backup-key', key))[-1] == name


@pytest.mark.nightly
def test_times_inside_an_outage_and_a_pause(t):
    path, url = repository(t)
    c = Cluster(t, args=['--backup-to', url, '--backup-interval', '1s']).start()
    put(c, 'a')
    paused = uploader(c)
    others = [m for m in c.members if m is not paused]
    paused.process.send_signal(signal.SIGSTOP)
    c.wait(others)
    c.ctl('put', 'b', 'value', members=others)
    in_pause = quiet_second()
    c.ctl('put', 'c', 'value', members=others)
    # The paused member has no time marks for the pause, so another member must upload this period.
    until('another member takes over', lambda: c.ctl('backup', 'wait', members=others, ok=False)[2] == 0, 120)
    paused.process.send_signal(signal.SIGCONT)
    c.wait()
    put(c, 'd')
    moved = path.rename(t.dir / 'away')
    c.ctl('put', 'e', 'value')
    c.ctl('user', 'add', 'before', '--no-password')
    in_outage = quiet_second()
    c.ctl('put', 'f', 'value')
    uploader(c).kill()  # its time marks are lost with it
    alive = [m for m in c.members if m.is_running()]
    c.wait(alive)
    moved.rename(path)
    until('the backup catches up', lambda: c.ctl('backup', 'wait', members=alive, ok=False)[2] == 0, 120)
    assert keys(restored(t, url, '--to', in_pause)) == ['a', 'b']
    r = restored(t, url, '--to', in_outage)
    assert keys(r) == ['a', 'b', 'c', 'd', 'e'] and r.ctl('user', 'list')[0].split() == ['before']
    assert 'newest recovery point' in restore_error(t, url, '--to', rfc3339(time.time() + 3600))


def test_copied_and_empty_base_backups_are_rejected(t):
    path, url = repository(t)
    s = server(t, url).start()
    s.ctl('backup', 'wait')
    revision = put(s, 'a', 'b')
    s.stop()
    timeline = next(path.glob('0001-*'))
    oldest = sorted(timeline.glob('image/*'))[0]
    copy = path / ('0002' + timeline.name[4:])
    shutil.copytree(oldest, copy / 'image' / (oldest.name[:20] + '20990101T000000Z' + oldest.name[36:]))
    shutil.copy(timeline / 'origin', copy)
    assert 'unrelated' in restore_error(t, url)
    assert 'renamed or copied' in restore_error(t, url, '--timeline', '2')
    shutil.rmtree(copy)
    real = contents(timeline)
    for i in range(4):
        fake = timeline / 'image' / f'{revision + 100 + i:019}-2020010{i + 1}T000000Z-00000000'
        fake.mkdir()
        (fake / '00001-of-00001.zst').touch()
    s.start()
    status_shows(s, 'cannot be restored')
    s.stop()
    assert real.items() <= contents(timeline).items()
    assert f'restore revision {revision} explicitly' in restore_error(t, url)
    assert keys(restored(t, url, '--to', revision)) == ['a', 'b']


def forged_log(t, s, path, *args):
    """Lets a copy of the stopped server write to a copy of the repository, and plants its log objects."""
    shutil.copytree(path, t.dir / 'attacker')
    shutil.copytree(s.data_dir, t.dir / 'attacker.etcd')
    attacker = server(t, f'file://{t.dir}/attacker', *args, data_dir=t.dir / 'attacker.etcd').start()
    revision = attacker.json('put', 'forged', 'value')['header']['revision']
    # `backup wait` fails on a member that lacks the authentication key.
    until('the forged record is stored', lambda: any(to >= revision for _, _, to in logs(t.dir / 'attacker')))
    attacker.stop()
    for file in (t.dir / 'attacker').glob('0001-*/log/*'):
        planted = path / file.relative_to(t.dir / 'attacker')
        if not planted.exists():
            shutil.copy(file, planted)
    assert logs(path)[-1][0].read_bytes()[:1] == b'\x50'


@pytest.mark.nightly
def test_a_plaintext_object_in_an_encrypted_backup_is_rejected(t):
    path, url = repository(t)
    cert, key = key_pair(t, 'backup', ['ec', '-pkeyopt', 'ec_paramgen_curve:P-256'])
    s = server(t, url, '--backup-encrypt-to', str(cert)).start()
    revision = put(s, 'a')
    s.stop()
    forged_log(t, s, path)
    assert '--allow-plaintext' in restore_error(t, url, '--backup-key', key)
    for args in (('--backup-key', key), ()):
        _, err, rc = run_backup(t, 'check', url, *args, ok=False)
        assert rc != 0 and 'plaintext' in err, err
    assert keys(restored(t, url, '--backup-key', key, '--to', revision)) == ['a']
    assert keys(restored(t, url, '--backup-key', key, '--allow-plaintext')) == ['a', 'forged']


@pytest.mark.nightly
def test_authentication_keys(t):
    path, url = repository(t)
    old, new = t.dir / 'old.key', t.dir / 'new.key'
    old.write_text('1' * 64 + '\n')
    new.write_text('2' * 64 + '\n')
    s = server(t, url, '--backup-auth-key-file', str(old)).start()
    put(s, 'a')
    until('the member verifies its backup', lambda: list(path.glob('0001-*/check/*-equal')))
    s.stop()
    s.args[-1] = f'{new},{old}'  # rotation
    s.start()
    revision = put(s, 'b')
    s.stop()
    both = ('--backup-auth-key-file', f'{new},{old}')
    assert len(list(path.glob('0*'))) == 1
    assert keys(restored(t, url, *both)) == ['a', 'b']
    assert '--allow-unauthenticated' in restore_error(t, url)
    assert 'authentication failed' in restore_error(t, url, '--backup-auth-key-file', new)
    assert keys(restored(t, url, '--allow-unauthenticated')) == ['a', 'b']
    forged_log(t, s, path)
    assert 'authentication failed' in restore_error(t, url, *both)
    assert keys(restored(t, url, *both, '--to', revision)) == ['a', 'b']
    s.start()
    status_shows(s, 'authentication failed')
    s.stop()
    s.args[-1] = str(t.dir / 'missing.key')
    assert s.start(wait=False).process.wait(60) != 0 and 'missing.key' in s.log()


def test_a_member_with_another_key_is_reported(t):
    _, url = repository(t)
    c = Cluster(t, args=['--backup-to', url])
    for m, key in zip(c.members, 'aab'):
        (t.dir / key).write_text(key * 32)
        m.args = ['--backup-auth-key-file', str(t.dir / key)]
    status_shows(c.start(), 'uses an authentication key that this member lacks')


def test_a_repository_begun_by_0_2_0(t):
    """test/data/backup-0.2.0.tar.gz: a repository and data directory. 0.2.0 wrote a, b and c, and 0.3.0 then wrote d."""
    with tarfile.open(ROOT / 'test' / 'data' / 'backup-0.2.0.tar.gz') as tar:
        tar.extractall(t.dir)
    url = f'file://{t.dir}/repository'
    assert keys(restored(t, url)) == ['a', 'b', 'c', 'd']
    assert keys(restored(t, url, '--to', 4)) == ['a', 'b', 'c']
    assert '`cairnutl backup get` of version 0.3.0' in restore_error(t, url, '--to', 3)
    s = server(t, url, data_dir=t.dir / 'default.etcd').start()
    put(s, 'e')
    s.ctl('backup', 'check')
    s.stop()
    assert len(list((t.dir / 'repository').glob('0*'))) == 1
    assert keys(restored(t, url)) == ['a', 'b', 'c', 'd', 'e']
