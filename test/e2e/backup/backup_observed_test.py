# SPDX-License-Identifier: Apache-2.0
"""Tests that a green backup status means a right and recent restore, whatever the uploader believes.

Covers a frozen uploader, members with wrong data, users and leases, and wrong clocks. Every test restores.
"""
import json
import os
import shutil
import subprocess
import time

import pytest

import bolt_file
from backups import keys, put, quiet_second, repository, restore_error, restored, rfc3339, run_backup, server, uploader
from bolt_file import db, forge
from cairn_test import Skip, until
from cluster import Cluster
from conditions import expect_condition
from process_faults import clock_ahead

VALUE = 'the value that was written'


def cluster(t, url):
    return Cluster(t, args=['--backup-to', url, '--backup-interval', '1s']).start()


def status(m):
    """Returns the member's JSON status. `is_green` reflects the exit status."""
    out, _, rc = m.ctl('backup', 'status', '-w', 'json', ok=False)
    found = json.loads(out) if out else {'findings': []}
    return {**found, 'is_green': rc == 0, 'problems': {f['cause'] for f in found['findings']}}


def until_green(m):
    until('a green status', lambda: status(m)['is_green'], details=lambda: status(m))


def until_diverged(m):
    until('the member finds that it has diverged', lambda: 'differs from the majority' in m.log())


def value(s, key):
    return s.ctl('get', key, '--print-value-only')[0].strip()


def users(s):
    return s.ctl('user', 'list')[0].split()


def leases(s):
    return set(s.ctl('lease', 'list')[0].split('\n')[1:-1])


def grant(s):
    return s.ctl('lease', 'grant', '3600')[0].split()[1]


def bases(path):
    return set(path.glob('0*/image/*'))


# ---- another member confirms the recovery point ----

@pytest.fixture
def freezable_dir(t):
    """A file system of its own for each member. Yields a function that mounts one."""
    if os.getuid() != 0 or not os.path.exists('/dev/loop-control') or shutil.which('mkfs.ext4') is None:
        raise Skip('needs root and loop devices to freeze a file system')
    mounts = []

    def mount(name):
        image, path = t.dir / f'{name}.img', t.dir / name
        path.mkdir()
        t.run(['mkfs.ext4', '-q', str(image), '1G'])
        t.run(['mount', '-o', 'loop', str(image), str(path)])
        mounts.append(path)
        return path
    yield mount
    for path in mounts:
        subprocess.run(['fsfreeze', '-u', str(path)], stderr=subprocess.DEVNULL)
        subprocess.run(['umount', '-l', str(path)])


def test_another_member_takes_over_from_a_frozen_uploader(t, freezable_dir):
    _, url = repository(t)
    c = Cluster(t, args=['--backup-to', url, '--backup-interval', '1s'])
    for m in c.members:
        m.data_dir = freezable_dir(m.name) / 'data'
    put(c.start(), 'before')
    frozen = uploader(c)
    others = [m for m in c.members if m is not frozen]
    time.sleep(1)  # a quiet moment: the last write is in its database
    t.run(['fsfreeze', '-f', str(frozen.data_dir.parent)])
    c.wait(others)
    revision = others[0].json('put', 'after', 'value')['header']['revision']
    green = until('a green status with the write', lambda: (s := status(others[0]))['is_green'] and s['revision'] == revision and s)
    assert frozen.name not in (green['shipper'], green['confirmed_by']) and green['shipper'] != green['confirmed_by'], green
    assert keys(restored(t, url)) == ['after', 'before']


@pytest.mark.nightly
def test_a_member_that_sees_an_outdated_copy_is_reported(t):
    path, url = repository(t)
    c = Cluster(t, args=['--backup-interval', '1s'])
    for m in c.members:
        (t.dir / f'{m.name}-mount').symlink_to(path)
        m.args = ['--backup-to', f'file://{t.dir}/{m.name}-mount']
    put(c.start(), 'a')
    private = uploader(c)
    shutil.copytree(path, t.dir / 'copy', ignore=shutil.ignore_patterns('.*'))
    (t.dir / 'link').symlink_to(t.dir / 'copy')
    (t.dir / 'link').rename(t.dir / f'{private.name}-mount')
    c.ctl('put', 'b', 'value')
    for m in c.members:
        until('the status is not green', lambda: 'log-late' in status(m)['problems'])
    assert keys(restored(t, url)) == ['a']


def test_status_without_quorum_shows_what_the_repository_holds(t):
    _, url = repository(t)
    c = cluster(t, url)
    put(c, 'a')
    survivor = next(m for m in c.members if m is not uploader(c))
    survivor.kill()
    others = [m for m in c.members if m is not survivor]
    c.wait(others)
    revision = put(others[0], 'b', 'c')
    for m in others:
        m.kill()
    survivor.start(wait=False)
    found = until('the newest revision', lambda: (s := status(survivor)).get('revision') == revision and s)
    assert not found['is_green'] and keys(restored(t, url)) == ['a', 'b', 'c']


@pytest.mark.nightly
def test_an_invalid_segment_is_not_forgotten(t):
    path, url = repository(t)
    s = server(t, url).start()
    put(s, 'a')
    until_green(s)
    revision = s.json('put', 'b', 'value')['header']['revision']
    [segment] = until('the upload', lambda: list(path.glob(f'0*/log/{revision:019}-{revision - 1:019}-*')))
    segment.write_bytes(segment.read_bytes()[:-1])
    until('the segment is noticed, or replaced', lambda: not status(s)['is_green'] or len(bases(path)) > 1)
    put(s, 'c')  # waits for a recovery point
    assert keys(restored(t, url)) == ['a', 'b', 'c']


def test_a_takeover_after_a_compaction_keeps_the_timeline(t):
    """The uploader dies before the others have heard of its last segment, and no record is left to compare."""
    path, url = repository(t)
    c = cluster(t, url)
    put(c, 'a')
    old = uploader(c)
    others = [m for m in c.members if m is not old]
    for m in others:
        until_green(m)
    put(old, 'b')
    old.kill()
    until('a write', lambda: others[0].ctl('put', 'c', '1', ok=False)[2] == 0)
    others[0].ctl('compact', '--physical', str(others[0].json('put', 'c', '2')['header']['revision']))
    put(others[0], 'd')
    assert len(list(path.glob('0*'))) == 1 and keys(restored(t, url)) == ['a', 'b', 'c', 'd']


@pytest.mark.nightly
def test_a_leftover_member_proves_nothing_to_a_restored_one(t):
    path, url = repository(t)
    c = Cluster(t, args=['--backup-to', url, '--backup-interval', '1s'])
    first, second, leftover = c.members
    leftover.args = ['--election-timeout=20000', '--initial-election-tick-advance=false']
    put(c.start(), 'a')
    first.ctl('snapshot', 'save', 's.db')
    head = put(c, 'lost1', 'lost2')
    time.sleep(3)  # members poll each other every 2 s

    def restore(m):
        shutil.rmtree(m.data_dir)
        t.run([t.reference('3.7')['etcdutl'], 'snapshot', 'restore', 's.db', '--data-dir', m.data_dir, '--name', m.name,
               '--initial-cluster', c.initial_cluster(), '--initial-cluster-token', c.token, '--initial-advertise-peer-urls', m.peer_url])
    second.kill()
    first.kill()
    restore(first)
    restore(second)
    first.start()
    time.sleep(3)
    leftover.kill()
    restore(leftover)
    away = path.rename(t.dir / 'away')
    second.start()
    leftover.start()
    c.wait()
    for key in 'bcde':
        c.ctl('put', key, '1')
    c.ctl('compact', '--physical', str(head))
    away.rename(path)
    put(c, 'f')
    assert keys(restored(t, url)) == keys(c)


# ---- a base backup counts only if a majority agrees with its hash ----

def change_value(m):
    """Gives the stopped member a wrong value with another HashKV."""
    db(m).write_bytes(bolt_file.without_checksums(db(m).read_bytes()).replace(VALUE.encode(), VALUE.upper().encode()))


CORRUPTIONS = pytest.mark.parametrize('corrupt', [
    pytest.param(change_value, id='other-hash'),
    pytest.param(lambda m: forge(db(m), VALUE.encode()), id='same-hash', marks=pytest.mark.nightly)])


@CORRUPTIONS
def test_a_base_backup_that_is_due_on_a_wrong_member(t, corrupt):
    path, url = repository(t)
    c = Cluster(t).start()
    c.ctl('put', 'k', VALUE)
    c.assert_equal()
    wrong = c.members[0]
    wrong.stop()
    corrupt(wrong)
    wrong.args = ['--backup-to', url, '--backup-interval', '1s']
    wrong.start()
    until_diverged(wrong)
    assert corrupt is not change_value or not bases(path)
    until('`latest` is refused', lambda: run_backup(t, 'check', url, ok=False)[2] != 0)
    restore_error(t, url)
    wrong.stop()
    wrong.start()
    until('a recovery point', lambda: (s := status(wrong)).get('confirmed_by') and s['problems'] <= {'not-configured', 'new-timeline'})
    assert 'matches a majority' in run_backup(t, 'check', url)[0]
    assert value(restored(t, url), 'k') == VALUE


def test_an_outvoted_member_reports_it(t):
    """Among etcd members, only the vote compares the data."""
    path, url = repository(t)
    c = Cluster(t)
    for m in c.members[1:]:
        m.binary = t.reference('3.7')['etcd']
    c.start()
    c.ctl('put', 'k', VALUE)
    c.assert_equal()
    wrong = c.members[0]
    wrong.stop()
    change_value(wrong)
    wrong.args = ['--backup-to', url, '--backup-interval', '1s']
    wrong.start()
    c.wait()
    expect_condition(wrong, 'data_outvoted')
    assert not bases(path)


@pytest.mark.nightly
def test_a_disputed_member_starts_no_base_backup(t):
    path, url = repository(t)
    c = Cluster(t).start()
    c.ctl('put', 'k', VALUE)
    c.assert_equal()
    wrong, witness, late = c.members
    for m in c.members:
        m.stop()
        m.args = ['--backup-to', url, '--backup-interval', '1s']
    change_value(wrong)
    for m in (wrong, witness):
        m.start(wait=False)
    until('the dispute', lambda: {'data-differs', 'base-failing'} <= status(witness)['problems'])
    assert not bases(path)
    late.start()
    until_green(witness)
    assert value(restored(t, url), 'k') == VALUE


@pytest.mark.nightly
@CORRUPTIONS
def test_uploads_of_a_diverged_member_are_distrusted(t, corrupt):
    path, url = repository(t)
    c = cluster(t, url)
    put(c, 'a')
    c.ctl('put', 'k', VALUE)
    suspect = put(c, 'b')
    put(c, 'c')
    c.assert_equal()
    wrong, before = uploader(c), bases(path)
    wrong.stop()
    corrupt(wrong)
    wrong.start()
    until_diverged(wrong)
    until('a new base backup', lambda: bases(path) - before)
    until_green(next(m for m in c.members if m is not wrong))
    assert value(restored(t, url), 'k') == VALUE
    if corrupt is change_value:  # otherwise the vote passes, and it may have left the timeline to the other members
        [record] = path.glob('0*/log/distrust-*')
        err = restore_error(t, url, '--to', suspect)
        assert 'is not trusted' in err and record.name in err, err
        _, err, rc = run_backup(t, 'log', 'b', url, ok=False)
        assert rc != 0 and record.name in err, err
        record.unlink()
        assert keys(restored(t, url, '--to', suspect)) == ['a', 'b', 'k']


@pytest.mark.nightly
def test_a_divergence_during_an_outage_is_not_forgotten(t):
    path, url = repository(t)
    c = cluster(t, url)
    put(c, 'a')
    c.ctl('put', 'k', VALUE)
    put(c, 'b')
    wrong, before = uploader(c), bases(path)
    away = path.rename(t.dir / 'away')
    wrong.stop()
    change_value(wrong)
    wrong.start()
    until_diverged(wrong)
    for m in c.members:
        m.stop()
    away.rename(path)
    c.start()
    until('a distrust record', lambda: list(path.glob('0*/log/distrust-*')))
    until('a new base backup', lambda: bases(path) - before)
    until_green(wrong)
    assert value(restored(t, url), 'k') == VALUE


@pytest.mark.nightly
def test_a_record_from_the_future_causes_few_base_backups(t):
    """With a backoff from 1 s, the fifth replacement is due after 15 s."""
    path, url = repository(t)
    s = server(t, url).start()
    revision = put(s, 'a')
    record = next(path.glob('0*/log')) / f'distrust-{1:016x}-{1:019}-{revision:019}-20990101T000000Z'
    started = time.monotonic()
    record.touch()
    until('three replacements', lambda: len(bases(path)) >= 4)
    time.sleep(5)
    assert not status(s)['is_green']
    assert 2 ** (len(bases(path)) - 2) - 1 <= time.monotonic() - started
    record.unlink()
    until_green(s)
    assert keys(restored(t, url)) == ['a']


# ---- users, roles and leases belong to the recovery point ----

def write_backlog(s, name):
    """Writes 5 MiB that do not compress, which is more than one segment."""
    for i in range(5):
        s.ctl('put', f'{name}{i}', input=os.urandom(1 << 20).hex()[:1400000])


@pytest.mark.nightly
def test_users_inside_an_outage_with_a_backlog(t):
    path, url = repository(t)
    s = server(t, url).start()
    s.ctl('user', 'add', 'alice', '--no-password')
    put(s, 'a')
    away = path.rename(t.dir / 'away')
    write_backlog(s, 'x')
    write_backlog(s, 'y')
    with_alice = quiet_second()
    s.ctl('user', 'delete', 'alice')
    s.ctl('user', 'add', 'mallory', '--no-password')
    write_backlog(s, 'z')
    time.sleep(2)
    with_mallory = quiet_second()
    s.ctl('user', 'add', 'bob', '--no-password')
    write_backlog(s, 'w')
    with_bob = quiet_second()
    write_backlog(s, 'v')
    away.rename(path)
    s.ctl('backup', 'wait')
    assert users(restored(t, url, '--to', with_alice)) == ['alice']
    assert users(restored(t, url, '--to', with_bob)) == ['bob', 'mallory']
    err = restore_error(t, url, '--to', with_mallory)
    assert 'users and roles at that point are not in the backup' in err, err
    assert users(restored(t, url, '--to', err.split('restore revision ')[1].split()[0])) == ['alice']
    assert 'z4' in keys(restored(t, url, '--to', with_mallory, '--without-auth'))


@pytest.mark.nightly
def test_users_and_leases_of_an_idle_cluster(t):
    """None of the changes creates a revision, and the status must not cover them before they are uploaded."""
    path, url = repository(t)
    s = server(t, url, '--backup-interval', '3s').start()
    s.ctl('user', 'add', 'gone', '--no-password')
    revoked, used = grant(s), grant(s)
    s.ctl('put', 'short', 'value', '--lease', revoked)
    s.ctl('del', 'short')
    s.ctl('put', 'kept', 'value', '--lease', used)
    s.ctl('backup', 'wait')
    earlier = quiet_second()
    s.ctl('user', 'delete', 'gone')
    s.ctl('lease', 'revoke', revoked)
    without_keys = grant(s)
    changed = time.monotonic()
    until('a status that covers the changes', lambda: (now := time.monotonic()) and status(s)['age_ms'] < (now - changed) * 1000)
    s.kill()
    assert 'matches a majority' in run_backup(t, 'check', url)[0]
    r = restored(t, url)
    assert users(r) == [] and leases(r) == {used, without_keys}
    r = restored(t, url, '--to', earlier)
    assert users(r) == ['gone'] and leases(r) == {used, revoked}


# ---- a member's clock never orders anything ----

@pytest.mark.nightly
def test_one_start_with_the_clock_an_hour_behind(t):
    _, url = repository(t)
    s = server(t, url).start()
    put(s, 'a')
    at = quiet_second()
    put(s, 'b')
    s.stop()
    s.env = clock_ahead(t, -3600)
    put(s.start(), 'c')
    during = quiet_second()
    put(s, 'd')
    s.stop()
    s.env = {}
    put(s.start(), 'e')
    assert keys(restored(t, url, '--to', at)) == ['a']
    assert keys(restored(t, url, '--to', during)) == ['a', 'b', 'c']


@pytest.mark.nightly
@pytest.mark.parametrize('seconds', [-1.8, pytest.param(1.8, marks=pytest.mark.nightly)])
def test_a_restore_by_time_is_never_late(t, seconds):
    _, url = repository(t)
    s = server(t, url)
    s.env = clock_ahead(t, seconds)
    put(s.start(), 'kept')
    time.sleep(3)
    target = int(time.time()) + 1
    time.sleep(target - time.time() + 0.01)
    s.ctl('del', 'kept')
    time.sleep(2)
    put(s, 'later')
    assert keys(restored(t, url, '--to', rfc3339(target))) == ['kept']


@pytest.mark.nightly
def test_wait_notices_a_deleted_base_backup(t):
    path, url = repository(t)
    s = server(t, url).start()
    put(s, 'a')
    put(s, 'b')  # the member now lists only the end of the change log
    next(path.glob('*/image')).rename(t.dir / 'moved')
    put(s, 'c')
    s.kill()
    assert keys(restored(t, url)) == ['a', 'b', 'c']
