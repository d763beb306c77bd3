# SPDX-License-Identifier: Apache-2.0
"""Tests machines without data beside a backup. They never create an empty cluster or restore by themselves, and
`cairnctl restore` returns the requested state or fails.
"""
import os
import re
import shutil
import signal
import time
from pathlib import Path

import pytest

from backups import fast_cluster, key_pair, rfc3339, wait_for_revision
from cairn_test import HANG_S, Skip, until
from cluster import lose
from join import JoinCluster
from shell_restore import Command, bootstrapped, lose_all, refused, restore_lost, value, with_backup
from tiny_s3 import KEYS, TinyS3

ADVICE = 'run `cairnctl restore --to latest` on one machine'


def failed_start_log(m, **env):
    """Starts the member, which must exit without serving and without leaving files.  Returns its log."""
    m.env = env
    m.log_path.write_text('')
    m.start()
    until('the server exits or serves', lambda: not m.is_running() or 'ready to serve' in m.log())
    assert m.process.poll() == 1, m.log()[-3000:]
    assert not m.data_dir.exists(), list(m.data_dir.rglob('*'))
    return m.log()


def put(c, key, text):
    return c.json('put', key, text)['header']['revision']


def identity(c):
    header = c.json('get', 'x')['header']
    return header['cluster_id'], header['revision']


def files(directory):
    return sorted(str(p.relative_to(directory)) for p in directory.rglob('*'))


def lost_cluster(t, size=1):
    """A cluster that wrote a=1 and then lost all disks."""
    c, url = fast_cluster(t, size=size)
    c.start()
    revision = put(c, 'a', '1')
    wait_for_revision(t, url, revision)
    lose(c.members)
    return c, url, revision


# ---- without --join ----

def test_a_member_that_is_set_to_restore_creates_no_cluster(t):
    c, url = fast_cluster(t, size=1)
    m = c.members[0]
    (t.dir / 'store' / 'lost+found').mkdir()
    (t.dir / 'store' / 'probe').touch()
    (t.dir / 'store' / 'about').write_text('{"format":1,"store":"5be0a1c29f2c41d0"}\n')
    for args in [], c.args:
        c.args = args
        for env in {'ETCD_RESTORE': 'latest'}, {'CAIRN_RESTORE': '2:7'}, {'CAIRN_RESTORE_FROM': url}:
            assert 'no server restores by itself' in failed_start_log(m, **env)
    for setting in 'refuse', 'latest':  # the second start has data
        m.env = {'CAIRN_RESTORE': setting}
        c.start()
        m.stop()


def test_no_setting_starts_a_cluster_beside_a_backup(t):
    c, _, revision = lost_cluster(t)
    before = files(t.dir / 'store')
    for setting in '', 'none', 'latest':
        assert f'contains a backup up to revision {revision}' in failed_start_log(c.members[0], CAIRN_RESTORE=setting)
    assert files(t.dir / 'store') == before


def test_unusable_objects_are_not_an_empty_repository(t):
    c, url = fast_cluster(t, size=1)
    m = c.members[0]
    image = '0001-9f2c41d07be6a855/image/0000000000000000007-20260101T000000Z-77aa01bc/00001-of-00002.zst'
    for name in ('snapshot.db', 'prod/about', '0001-9f2c41d07be6a855/origin', image):
        path = t.dir / 'store' / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text('garbage')
        for setting in ('', 'latest'):
            log = failed_start_log(m, ETCD_RESTORE=setting)
            assert 'no usable recovery point' in log and name.split('/')[0] in log, log
        shutil.rmtree(t.dir / 'store')
        (t.dir / 'store').mkdir()


@pytest.mark.nightly
def test_one_machine_without_its_mount(t):
    """m1 lacks the repository. It must not pull the others into an empty cluster."""
    c, url, _ = lost_cluster(t, size=3)
    m1, m2, _ = c.members
    (t.dir / 'mount').mkdir()
    m1.args = ['--backup-to', f'file://{t.dir}/mount']
    m1.log_path.unlink()  # the first cluster's election is in it
    m1.start()
    m1.wait_for_log('pre-candidate')
    for setting in ('latest', ''):
        assert 'is starting a new, empty cluster' in failed_start_log(m2, ETCD_RESTORE=setting)


def test_no_restore_while_the_cluster_runs(t):
    c, url = fast_cluster(t)
    c.start()
    wait_for_revision(t, url, c.json('put', 'a', '1')['header']['revision'])
    m = c.members[2]
    rest = c.members[:2]
    m.env = {'ETCD_RESTORE': 'latest'}
    lose([m])
    output = m.failed_start()
    advice = re.search(r'`cairnctl (member replace m3)`', output)
    assert advice, output[-3000:]
    c.wait(rest)  # it may have been the leader
    added = c.ctl(*advice[1].split(), members=rest)[0]
    m.initial = ('existing', re.search(r'ETCD_INITIAL_CLUSTER="(\S+)"', added)[1])
    m.start()
    until('the learner is promoted', lambda: c.ctl('member', 'promote', 'm3', members=rest, ok=False)[2] == 0)
    c.wait()
    c.assert_equal()


@pytest.mark.nightly
def test_a_replaced_member_joins_after_a_partition(t):
    c, _ = fast_cluster(t)
    c.start().ctl('backup', 'wait')
    m, rest = c.members[2], c.members[:2]
    lose([m])
    c.wait(rest)
    replace = until('m3 is replaced', lambda: (r := c.ctl('member', 'replace', 'm3', members=rest, ok=False))[2] == 0 and r)
    m.initial = ('existing', re.search(r'ETCD_INITIAL_CLUSTER="(\S+)"', replace[0])[1])
    c.ctl('backup', 'wait', members=rest)
    for peer in rest:
        peer.kill()
    assert 'first check that it can reach the peer URLs' in m.failed_start()
    c.wait([peer.start() for peer in rest])
    m.start()
    until('the learner is promoted', lambda: c.ctl('member', 'promote', 'm3', members=rest, ok=False)[2] == 0)
    c.wait().assert_equal()


def test_sigterm_stops_a_waiting_member_with_pid_1(t):
    """The kernel discards signals that have their default action if the process is a container's first."""
    unshare = ['unshare', '--pid', '--kill-child']
    if t.run([*unshare, 'true'], ok=False)[2] != 0:
        raise Skip('no PID namespaces here')
    m = fast_cluster(t)[0].members[0]
    m.prefix = unshare
    for signo in signal.SIGTERM, signal.SIGINT:
        m.log_path.write_text('')
        m.start()
        m.wait_for_log('pre-candidate')
        os.kill(int(Path(f'/proc/{m.process.pid}/task/{m.process.pid}/children').read_text()), signo)
        assert m.process.wait(HANG_S) == 128 + signo


def test_sighup_before_serving(t):
    """The member survives while it waits for a quorum, and reloads when it serves."""
    first, second = fast_cluster(t, size=2)[0].members
    first.start().wait_for_log('pre-candidate')
    first.process.send_signal(signal.SIGHUP)
    second.start()
    first.wait_for_log('no TLS files to reload')


# ---- with --join ----

def set_to_restore(c):
    for m in c.members:
        m.env['CAIRN_RESTORE'] = 'latest'
    return c


def assert_all_wait(c):
    for m in c.members:
        m.wait_for_reason(ADVICE)
    assert ADVICE in c.ctl('bootstrap', ok=False)[1]
    assert not [path for m in c.members for path in m.data_dir.glob('member*')]


def test_machines_without_their_volumes_wait(t):
    c = set_to_restore(with_backup(t))
    before = identity(c)
    for m in c.members:
        m.kill()
        m.data_dir.rename(t.dir / f'volume-{m.name}')
    assert_all_wait(lose_all(c))
    for m in c.members:  # a machine that is mounted after two others would be replaced
        m.process.send_signal(signal.SIGSTOP)
        (t.dir / f'volume-{m.name}').rename(m.data_dir)
    for m in c.members:
        m.process.send_signal(signal.SIGCONT)
    assert value(c) == 'old' and identity(c) == before


def test_a_second_installation_with_the_same_repository_waits(t):
    first, second = with_backup(t, 1), JoinCluster(t.part('second'), 1)
    second.members[0].env = {**first.members[0].env, 'CAIRN_BACKUP_AUTH_KEY_FILE': str(first.dir / 'backup-auth.key')}
    assert_all_wait(lose_all(set_to_restore(second)))
    assert [p.name[:4] for p in (t.dir / 'repository').glob('*-*')] == ['0001']


def test_restore_after_losing_all_disks(t):
    c = set_to_restore(with_backup(t))
    old_id, revision = identity(c)
    assert_all_wait(lose_all(c))
    m = c.members[0]
    assert m.get('/livez')[0] == 200
    m.process.send_signal(signal.SIGHUP)
    restore_lost(c)
    assert value(c) == 'old' and identity(c)[0] != old_id and identity(c)[1] == 2_000_000_000
    assert 'compacted' in c.ctl('watch', 'k', f'--rev={revision}', ok=False)[1]
    c.assert_equal()


def test_a_failed_restore_leaves_nothing(t):
    m, = lose_all(with_backup(t, 1)).members
    before = files(t.dir / 'repository')
    refused(m, 'revision 2', '--yes', '--to=100')
    for piece in (t.dir / 'repository').glob('*/image/*/*.zst'):
        piece.write_bytes(piece.read_bytes()[:-9])
    refused(m, 'Nothing was changed', '--yes', '--to=latest')
    assert files(t.dir / 'repository') == before and not files(m.data_dir)


@pytest.mark.nightly
def test_encrypted_backup_with_users(t):
    certificate, key = key_pair(t, 'safe', ['rsa:2048'])
    c = with_backup(t, 1, CAIRN_BACKUP_ENCRYPT_TO=str(certificate), ETCD_BCRYPT_COST='4')
    c.ctl('user', 'add', 'root', '--no-password')
    c.ctl('user', 'add', 'alice:secret')
    c.ctl('auth', 'enable')
    c.members[0].stop()  # uploads once more at shutdown
    refused(lose_all(c).members[0], 'provide the private key with --backup-key', '--yes', '--to=latest')
    restore_lost(c, '--to=latest', f'--backup-key={key}')
    assert value(c) == 'old' and 'permission denied' in c.ctl('get', 'k', '--user=alice:secret', ok=False)[1]
    origin, = (t.dir / 'repository').glob('0002-*/origin')
    assert '"parent":"0001-' in origin.read_text()


@pytest.mark.nightly
def test_a_target_in_an_abandoned_timeline(t):
    """Timelines 2 and 3 were restored from 1, and 4 from 2. The error names the timeline that has the target."""
    c, targets = with_backup(t, 1), {}

    def backup(*args, **options):
        return c.ctl('backup', *map(str, args), f'--backup-auth-key-file={c.dir}/backup-auth.key', **options)

    def add_timeline(number, *source):
        restore_lost(lose_all(c), *source)
        revision = put(c, 'k', str(number))
        c.ctl('backup', 'wait')
        at = int(time.time()) + 2
        until('the time has passed', lambda: time.time() > at + 2)
        put(c, 'later', '')
        c.ctl('backup', 'wait')
        targets[number] = revision, rfc3339(at)

    def follow_advice(number, *args):
        for target in targets[number]:
            _, err, rc = backup('get', 'point.db', '--to', target, *args, ok=False)
            advice = re.findall(r'use (--timeline) (\d+)', err)
            assert rc != 0 and advice == [('--timeline', str(number))] and 'one of these' not in err, err
            assert f'restored revision {targets[number][0]} ' in backup('get', 'point.db', '--to', target, *advice[0])[0]
            (t.dir / 'point.db').unlink()

    add_timeline(2)
    assert 'only timeline 2; for earlier changes, add --timeline 1' in backup('log', 'k')[0]
    assert 'for earlier changes' not in backup('log', 'k', '--timeline=1')[0]
    add_timeline(3, '--to=2', '--timeline=1')
    follow_advice(2)
    add_timeline(4, f'--to={targets[2][0]}', '--timeline=2')
    follow_advice(3)
    follow_advice(2, '--timeline', 3)
    assert f'restored revision {targets[2][0]} ' in backup('get', 'parent.db', '--to', targets[2][0])[0]
    assert 'use --timeline' not in backup('get', 'point.db', '--to', targets[3][0] + 100, ok=False)[1]


@pytest.mark.nightly
@pytest.mark.parametrize('lost', [['0002-*'], ['0002-*/image', '0002-*/log', 'restore-*']], ids=['only-reservation', 'only-origin'])
def test_restore_twice(t, lost):
    """The first restored cluster is lost before its backup is complete."""
    c = with_backup(t, 1)
    restore_lost(lose_all(c))
    first = identity(c)
    c.members[0].wipe()
    t.run(['rm', '-r', *(path for pattern in lost for path in (t.dir / 'repository').glob(pattern))])
    restore_lost(lose_all(c))
    assert value(c) == 'old' and identity(c)[0] != first[0] and identity(c)[1] >= first[1] + 10 ** 9


@pytest.mark.nightly
def test_read_only_repository(t):
    s3 = TinyS3(t)
    c = bootstrapped(t, 1, CAIRN_BACKUP_TO=s3.url, CAIRN_BACKUP_INTERVAL='1s', **KEYS)
    c.ctl('backup', 'wait')
    m, = lose_all(c).members
    s3.reject = lambda h, body: h.command == 'PUT' and (403, b'') or None
    refused(m, 'add --start-revision', '--yes', '--to=latest')
    refused(m, 'clients may have seen', '--yes', '--to=latest', '--start-revision=1000')
    Command(m, 'restore', '--yes', '--to=latest', '--start-revision=7000000000').expect('is running with')
    assert value(c) == 'old' and identity(c)[1] == 7_000_000_000


@pytest.mark.nightly
def test_rename_and_shrink(t):
    c = with_backup(t)
    for m in c.members:
        m.wipe()
    del c.members[1:]
    c.members[0].name = 'renamed'
    restore_lost(lose_all(c), '--to=latest', '--without=m2,m3', '--excluded-are-off')
    assert value(c) == 'old' and [m['name'] for m in c.json('member', 'list')['members']] == ['renamed']


# ---- snapshot restore ----

def test_kubernetes_snapshot_without_a_revision_bump(t):
    s = t.server().start()
    s.ctl('put', 'other', '/registry/')
    s.ctl('snapshot', 'save', str(t.dir / 'other.db'))
    s.ctl('put', '/registry/pods/default/a', '1')
    s.ctl('put', 'later', '1')
    s.ctl('snapshot', 'save', str(t.dir / 'kube.db'))
    bump = ('--bump-revision', '1000000000', '--mark-compacted')
    for program in ('cairnutl', 'etcdutl'):
        for i, (file, flags, warns) in enumerate((('kube.db', (), True), ('kube.db', bump, False), ('other.db', (), False))):
            out, err, _ = t.run([str(t.bin(program)), 'snapshot', 'restore', file, '--data-dir', f'{program}-{i}', *flags])
            assert out == '' and ('without a revision bump' in err) == warns, (program, file, flags, out, err)
