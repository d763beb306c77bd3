# SPDX-License-Identifier: Apache-2.0
"""Tests that a restore returns the requested state or fails: empty and unusable repositories, stale restore
settings, repeated restores, and clones (--restore-from).
"""
import re
import shutil
import time

import pytest

from backups import Writer, fast_cluster, newest, utl, wait_for_revision
from cairn_test import until
from cluster import Cluster, chown, lose, service_user


def failed_start_log(m, **env):
    """Starts the member, which must exit without serving and without leaving files.  Returns its log."""
    m.env = env
    m.log_path.write_text('')
    m.start()
    until('the server exits or serves', lambda: not m.is_running() or 'ready to serve' in m.log())
    assert m.process.poll() == 1, m.log()[-3000:]
    assert not m.data_dir.exists(), list(m.data_dir.rglob('*'))
    return m.log()


def start(c, **env):
    for m in c.members:
        m.env = env
    return c.start()


def put(c, key, value):
    return c.json('put', key, value)['header']['revision']


def get(c, key):
    return c.ctl('get', key, '--print-value-only')[0].strip()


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


def drop_uploads(t):
    """As if the restored cluster had never been able to write to the repository."""
    for timeline in (t.dir / 'store').glob('000[2-9]-*'):
        shutil.rmtree(timeline)


# ---- no backup to restore ----

def test_empty_repository(t):
    c, url = fast_cluster(t, size=1)
    m = c.members[0]
    for point in ('latest', '1:latest', '7', '2026-01-01T00:00:00Z'):
        log = failed_start_log(m, ETCD_RESTORE=point)
        assert f'{url} is empty' in log and 'CAIRN_RESTORE=refuse' in log, log
    assert files(t.dir / 'store') == []
    (t.dir / 'store' / 'lost+found').mkdir()
    (t.dir / 'store' / 'probe').touch()
    (t.dir / 'store' / 'about').write_text('{"format":1,"store":"5be0a1c29f2c41d0"}\n')
    assert 'is empty' in failed_start_log(m, ETCD_RESTORE='latest')
    args, c.args = c.args, []
    assert 'names a repository' in failed_start_log(m, ETCD_RESTORE='latest')
    assert 'is empty' in failed_start_log(m, CAIRN_RESTORE_FROM=url)
    c.args = args
    start(c, CAIRN_RESTORE='refuse')  # the documented first start
    m.stop()
    start(c, ETCD_RESTORE='latest')


def test_unusable_objects_are_not_an_empty_repository(t):
    c, url = fast_cluster(t, size=1)
    m = c.members[0]
    image = '0001-9f2c41d07be6a855/image/0000000000000000007-20260101T000000Z-77aa01bc/00001-of-00002.zst'
    for name in ('snapshot.db', 'prod/about', '0001-9f2c41d07be6a855/origin', image):
        path = t.dir / 'store' / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text('garbage')
        for setting in ('refuse', 'ask', 'latest'):
            log = failed_start_log(m, ETCD_RESTORE=setting)
            assert 'no usable recovery point' in log and name.split('/')[0] in log, log
        shutil.rmtree(t.dir / 'store')
        (t.dir / 'store').mkdir()


@pytest.mark.nightly
def test_one_machine_without_its_mount(t):
    """m1 has neither the repository nor ETCD_RESTORE.  It must not pull the others into an empty cluster."""
    c, url, _ = lost_cluster(t, size=3)
    m1, m2, _ = c.members
    (t.dir / 'mount').mkdir()
    m1.args = ['--backup-to', f'file://{t.dir}/mount']
    m1.log_path.unlink()  # the first cluster's election is in it
    m1.start()
    m1.wait_for_log('pre-candidate')
    for setting in ('latest', 'ask'):
        assert 'is starting a new, empty cluster' in failed_start_log(m2, ETCD_RESTORE=setting)
    lose([m1])
    m2.env = {'ETCD_RESTORE': 'latest'}
    m2.start()
    m2.wait_for_log('waiting for the other members')
    assert 'is restoring this cluster' in failed_start_log(m1)


def test_a_failed_restore_leaves_nothing(t):
    c, url, revision = lost_cluster(t)
    m = c.members[0]
    before = files(t.dir / 'store')
    assert f'revision {revision}' in failed_start_log(m, ETCD_RESTORE=str(revision + 100))
    for piece in (t.dir / 'store').glob('*/image/*/*.zst'):
        piece.write_bytes(piece.read_bytes()[:-9])
    failed_start_log(m, ETCD_RESTORE='latest')
    assert utl(t, 'restore', url, '--name', 'm1', '--data-dir', m.data_dir, ok=False)[2] != 0
    assert not list(m.data_dir.parent.glob(m.data_dir.name + '*/member')) and not list(t.dir.glob('*.db'))
    assert files(t.dir / 'store') == before


# ---- stale restore settings ----

@pytest.mark.nightly
def test_a_point_that_was_restored_before(t):
    c, url = fast_cluster(t, size=1)
    m = c.members[0]
    c.start()
    revision = put(c, 'a', '1')
    wait_for_revision(t, url, revision)
    first = newest(t, url)[0][1]
    until('the backup covers a later time', lambda: newest(t, url)[0][1] >= first + 6)
    timestamp = re.findall(r'newest +(\S+)', utl(t, 'ls', url)[0])[0]
    until('the time is inside the backup', lambda: newest(t, url)[0][1] >= first + 9)
    lose([m])
    start(c, ETCD_RESTORE=f'1:{timestamp}')
    wait_for_revision(t, url, put(c, 'a', '2'), timeline=1)
    assert 'only timeline 2; for earlier changes, add --timeline 1' in utl(t, 'log', 'a', url)[0]
    assert 'for earlier changes' not in utl(t, 'log', 'a', url, '--timeline', '1')[0]
    lose([m])
    for point in (f'1:{timestamp}', f'1:{revision}', '1:latest'):
        log = failed_start_log(m, ETCD_RESTORE=point)
        assert 'timeline 2 was already restored from it' in log and 'CAIRN_RESTORE_ABANDON=2' in log, log
    for point in (timestamp, str(revision)):
        failed_start_log(m, ETCD_RESTORE=point)
    origin, = (t.dir / 'store').glob('0002-*/origin')
    origin.rename(t.dir / 'origin')
    failed_start_log(m, ETCD_RESTORE=f'1:{timestamp}')
    (t.dir / 'origin').rename(origin)
    settings = {'ETCD_RESTORE': f'1:{timestamp}', 'CAIRN_RESTORE_ABANDON': '2'}
    start(c, **settings)
    assert re.search(rf'restore completed\W+revision\W+{revision}\W.*age-seconds', m.log()), m.log()[-3000:]
    assert get(c, 'a') == '1'
    wait_for_revision(t, url, put(c, 'a', '3'), timeline=2)
    lose([m])
    assert 'timeline 3' in failed_start_log(m, **settings)  # the confirmation is valid once


@pytest.mark.nightly
def test_a_target_in_an_abandoned_timeline(t):
    """Timelines 2 and 3 were restored from 1, and 4 from 2. The error names the timeline that has the target."""
    c, url, first = lost_cluster(t)
    m = c.members[0]
    targets = {}

    def add_timeline(number, point):
        start(c, ETCD_RESTORE=point, CAIRN_RESTORE_ABANDON=str(number - 1))
        wait_for_revision(t, url, put(c, 'a', 'early'), timeline=number - 1)
        revision = put(c, 'a', str(number))
        at = int(wait_for_revision(t, url, revision, timeline=number - 1)[1]) + 2
        until('the time is inside the backup', lambda: c.ctl('backup', 'wait') and newest(t, url)[-1][1] > at + 1)
        lose([m])
        targets[number] = revision, time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime(at))

    def follow_advice(number, *args):
        for target in targets[number]:
            _, err, rc = utl(t, 'get', 'point.db', url, '--to', target, *args, ok=False)
            advice = re.findall(r'use (--timeline) (\d+)', err)
            assert rc != 0 and advice == [('--timeline', str(number))] and 'one of these' not in err, err
            assert f'restored revision {targets[number][0]} ' in utl(t, 'get', 'point.db', url, '--to', target, *advice[0])[0]
            (t.dir / 'point.db').unlink()

    add_timeline(2, 'latest')
    add_timeline(3, f'1:{first}')
    follow_advice(2)
    add_timeline(4, f'2:{targets[2][0]}')
    follow_advice(3)
    follow_advice(2, '--timeline', 3)
    assert f'restored revision {targets[2][0]} ' in utl(t, 'get', 'parent.db', url, '--to', targets[2][0])[0]
    assert 'use --timeline' not in utl(t, 'get', 'point.db', url, '--to', targets[3][0] + 100, ok=False)[1]
    for target in targets[3]:
        advice, = re.findall(r'use CAIRN_RESTORE=([-:\w]+)', failed_start_log(m, CAIRN_RESTORE=str(target)))
        assert advice == f'3:{target}'
    start(c, CAIRN_RESTORE=advice)
    assert get(c, 'a') == '3'


@pytest.mark.nightly
def test_a_drill_does_not_block_the_real_restore(t):
    c, url = fast_cluster(t, size=1)
    c.start()
    wait_for_revision(t, url, put(c, 'a', '1'))
    drill = Cluster(t.part('drill'), size=1, args=c.args)
    utl(t, 'restore', url, '--name', 'm1', '--data-dir', drill.members[0].data_dir, '--initial-cluster', drill.initial_cluster())
    drill.start()
    wait_for_revision(t, url, put(drill, 'a', 'drill'), timeline=1)
    lose(drill.members)
    drill_end = newest(t, url)[1][1]
    until('production has a recovery point after the drill', lambda: newest(t, url)[0][1] > drill_end + 1)
    wait_for_revision(t, url, put(c, 'a', '2'))
    lose(c.members)
    failed_start_log(c.members[0], ETCD_RESTORE='latest')
    start(c, ETCD_RESTORE='1:latest')
    assert get(c, 'a') == '2'


@pytest.mark.nightly
def test_the_old_cluster_uploads_to_a_later_timeline(t):
    c, url = fast_cluster(t, size=1)
    old = c.members[0]
    c.start()
    wait_for_revision(t, url, put(c, 'a', '1'))
    old.stop()
    shutil.copytree(old.data_dir, t.dir / 'copy')
    c.start()
    wait_for_revision(t, url, put(c, 'a', '2'))
    lose([old])
    (t.dir / 'copy').rename(old.data_dir)  # rolled back, so it starts timeline 2
    c.start()
    wait_for_revision(t, url, 2, timeline=1)
    new = Cluster(t.part('new'), size=1, args=c.args)
    m = new.members[0]
    m.env = {'ETCD_RESTORE': '1:latest', 'CAIRN_RESTORE_ABANDON': '2'}
    m.start()
    # The third message comes after 20 s, and the quiet period is 8 s.
    until('the member waits or starts',
          lambda: m.log().count('the old cluster may still be writing') >= 3 or 'ready to serve' in m.log())
    assert 'ready to serve' not in m.log()
    old.kill()
    new.wait()
    assert get(new, 'a') == '2'


def test_relative_times_are_rejected(t):
    """Each machine would resolve a relative time to a different recovery point."""
    c, _, _ = lost_cluster(t)
    for point in ('-1s', '10m', '1:-1s'):
        assert '--restore: ' in failed_start_log(c.members[0], ETCD_RESTORE=point)


# ---- restoring twice ----

def restore_with_cairnutl(t, url, name, directory, *args):
    out = utl(t, 'restore', url, '--name', name, '--data-dir', t.dir / directory / name, *args)[0]
    return re.search(r'cluster ID ([0-9a-f]+)', out)[1], int(re.search(r'starts at revision (\d+)', out)[1])


@pytest.mark.nightly
def test_restore_twice(t):
    c, url, revision = lost_cluster(t, size=3)
    seen = []
    for directory, order in (('first', ('m1', 'm2', 'm3')), ('second', ('m3', 'm1', 'm2'))):
        (t.dir / directory).mkdir()
        results = {restore_with_cairnutl(t, url, name, directory) for name in order}
        assert len(results) == 1, results
        cluster_id, first_revision = results.pop()
        seen.append((int(cluster_id, 16), first_revision))
    for _ in range(2):
        start(c, ETCD_RESTORE='latest')
        assert get(c, 'a') == '1'
        seen.append(identity(c))
        c.assert_equal()
        lose(c.members)
        drop_uploads(t)
    assert len({cluster_id for cluster_id, _ in seen}) == 4, seen
    assert all(b[1] >= a[1] + 10 ** 9 for a, b in zip(seen, seen[1:])), seen


@pytest.mark.nightly
def test_lost_again_during_the_first_base_backup(t):
    c, url, _ = lost_cluster(t)
    start(c, ETCD_RESTORE='latest')
    first = identity(c)
    wait_for_revision(t, url, first[1], timeline=1)
    lose(c.members)
    for path in [*(t.dir / 'store').glob('0002-*/*')]:
        if path.is_dir():
            shutil.rmtree(path)
    for path in [*(t.dir / 'store').glob('restore-*')]:  # version 0.2.0 wrote only the origin
        path.unlink()
    start(c, ETCD_RESTORE='latest')
    now = identity(c)
    assert get(c, 'a') == '1' and now[0] != first[0] and now[1] > first[1], (first, now)


@pytest.mark.nightly
def test_a_plan_that_another_restore_has_overtaken(t):
    c, url, _ = lost_cluster(t, size=2)
    m1, m2 = c.members
    m1.env = m2.env = {'ETCD_RESTORE': 'latest'}
    m1.start()
    m1.wait_for_log('waiting for the other members')
    (t.dir / 'other').mkdir()
    cluster_id, first_revision = restore_with_cairnutl(t, url, 'm1', 'other')
    m2.start()
    c.wait()
    now = identity(c)
    assert now[0] != int(cluster_id, 16) and now[1] > first_revision and get(c, 'a') == '1', now


@pytest.mark.nightly
def test_read_only_repository(t):
    c, url, _ = lost_cluster(t)
    m = c.members[0]
    m.user = service_user()
    become = ['setpriv', '--reuid', m.user] if m.user else []
    if m.user:
        chown(t.dir, m.user)
    (t.dir / 'store').chmod(0o500)
    t.at_end.append(lambda: (t.dir / 'store').chmod(0o700))
    log = failed_start_log(m, ETCD_RESTORE='latest')
    assert 'cannot record the restore' in log and 'CAIRN_RESTORE_START_REVISION' in log, log
    command = [*become, str(t.bin('cairnutl')), 'backup', 'restore', url, '--name', 'm1', '--data-dir', 'by-hand']
    _, err, rc = t.run(command, ok=False)
    assert rc != 0 and '--start-revision' in err and not list(t.dir.glob('by-hand*')), err
    assert 'too low' in t.run([*command, '--start-revision', '1000'], ok=False)[1]
    out = t.run([*command, '--start-revision', '5000000000'])[0]
    assert 'starts at revision 5000000000' in out and re.search(r'from timeline 1 and is \S+ old', out), out
    assert 'too low' in failed_start_log(m, ETCD_RESTORE='latest', CAIRN_RESTORE_START_REVISION='1000')
    start(c, ETCD_RESTORE='latest', CAIRN_RESTORE_START_REVISION='7000000000')
    assert get(c, 'a') == '1' and identity(c)[1] == 7000000000


# ---- clones ----

def staging_cluster(t, size):
    part = t.part('staging')
    (part.dir / 'store').mkdir()
    url = f'file://{part.dir}/store'
    c = Cluster(part, size=size, args=['--backup-to', url, '--backup-interval', '1s'])
    for m in c.members:
        m.name = 's' + m.name[1:]
    return c, url


@pytest.mark.nightly
def test_clone_of_a_running_cluster(t):
    production, url = fast_cluster(t, size=1)
    production.start()
    w = Writer(production.members[0], pause_s=0.05)
    w.start()
    wait_for_revision(t, url, put(production, 'a', '1'))
    staging, staging_url = staging_cluster(t, 3)
    for m in staging.members:  # each machine sees a different `latest`
        m.env = {'CAIRN_RESTORE_FROM': url}
        wait_for_revision(t, url, put(production, 'tick', m.name))
        m.start()
        m.wait_for_log('waiting for the other members')
    staging.wait()
    staging.assert_equal()
    assert get(staging, 'a') == '1' and get(staging, 'tick') == 's3'
    assert sorted(m['name'] for m in staging.json('member', 'list')['members']) == ['s1', 's2', 's3']
    assert identity(staging)[0] != identity(production)[0]
    wait_for_revision(t, staging_url, put(staging, 'a', 'staging'))
    assert get(production, 'a') == '1'
    assert len(newest(t, url)) == 1 and not list((t.dir / 'store').glob('restore-*'))
    lose(staging.members)
    log = failed_start_log(staging.members[0], CAIRN_RESTORE_FROM=url)
    assert 'already contains a backup' in log and 'CAIRN_RESTORE_ABANDON=1' in log, log
    start(staging, ETCD_RESTORE='latest')
    assert get(staging, 'a') == 'staging'


@pytest.mark.nightly
def test_clone_of_an_idle_cluster_has_its_newest_users(t):
    production, url = fast_cluster(t, size=1)
    production.start()
    wait_for_revision(t, url, put(production, 'a', '1'))
    staging, _ = staging_cluster(t, 2)
    for m in staging.members:
        production.ctl('role', 'add', f'before-{m.name}')
        production.ctl('backup', 'wait')
        m.env = {'CAIRN_RESTORE_FROM': url}
        m.start()
        m.wait_for_log('waiting for the other members')
    staging.wait()
    for m in staging.members:
        assert staging.ctl('role', 'list', members=[m])[0].split() == ['before-s1', 'before-s2']


@pytest.mark.nightly
def test_rename_and_shrink_in_place(t):
    c, url, _ = lost_cluster(t, size=2)
    del c.members[1]
    m = c.members[0]
    m.name = 'renamed'
    assert 'set CAIRN_RESTORE_FROM' in failed_start_log(m, ETCD_RESTORE='latest')
    start(c, CAIRN_RESTORE_FROM=url + '/')
    assert get(c, 'a') == '1' and [m['name'] for m in c.json('member', 'list')['members']] == ['renamed']
    wait_for_revision(t, url, put(c, 'a', '2'), timeline=1)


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
