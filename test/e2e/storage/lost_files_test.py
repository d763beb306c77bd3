"""Tests a running member whose data files are removed or replaced. It must stop acknowledging, voting and serving
reads, keep running, and still return all acknowledged data through `snapshot save`.
"""
import http.client
import json
import os
import re
import shutil
import signal
import subprocess
import urllib.error
import urllib.request

import pytest

from cairn_test import HANG_S, open_files, until
from cluster import Cluster
from conditions import await_findings, expect_cleared, expect_condition
from process_faults import LOST


def segments(s):
    return sorted(s.data_dir.glob('member/wal/*.wal'))


def database(s):
    return s.data_dir / 'member/snap/db'


def replace_by_copy(path):
    shutil.copy(path, f'{path}.copy')
    os.rename(f'{path}.copy', path)


def restored(t, s, *flags):
    """Starts a server that is restored from a snapshot of `s`."""
    saved, new = t.dir / f'{s.name}.db', t.server(name=f'{s.name}-restored')
    s.ctl(*flags, 'snapshot', 'save', str(saved))
    peer = f'http://127.0.0.1:{new.peer_port}'
    t.run([str(t.bin('cairnutl')), 'snapshot', 'restore', str(saved), '--data-dir', str(new.data_dir), '--name', new.name,
           '--initial-cluster', f'{new.name}={peer}', '--initial-advertise-peer-urls', peer])
    return new.start()


def expect_rejected(s, *command):
    out, err, rc = s.ctl('--command-timeout=2s', *command, ok=False)
    assert rc != 0 and out == '', (command, out, err)


def test_removed_data_directory(t):
    s = t.server().start()
    s.ctl('put', 'a', '1')
    watch = urllib.request.urlopen(f'{s.url}/v3/watch', b'{"create_request":{"key":"YQ=="}}', timeout=HANG_S)
    assert b'"created":true' in watch.readline()
    s.ctl('put', 'b', '2')
    shutil.rmtree(s.data_dir)
    expect_rejected(s, 'put', 'c', '3')  # the very first write after the removal
    assert b'error' in watch.read()
    expect_condition(s, 'data_files_lost')
    for command in (['get', 'a'], ['get', 'a', '--consistency=s'], ['lease', 'grant', '5'], ['del', 'a'], ['defrag']):
        expect_rejected(s, *command)
    try:
        urllib.request.urlopen(f'{s.url}/v3/kv/range', b'{"key":"YQ==","serializable":true}', timeout=HANG_S)
        raise AssertionError('the gateway served a read')
    except urllib.error.HTTPError as e:
        assert e.code == 503 and LOST in e.read().decode()
    assert s.get('/health?serializable=true')[0] == 503
    assert s.get('/health?exclude=NOSPACE&serializable=true')[0] == 200  # kubeadm's liveness probe
    assert 'snapshot save' in s.log()
    assert restored(t, s).ctl('get', '', '--prefix')[0] == 'a\n1\nb\n2\n'
    assert s.stop() == -signal.SIGTERM and not s.data_dir.exists()


@pytest.mark.nightly
def test_each_file_fault_on_an_idle_member(t):
    faults = {
        'wal-removed': lambda s: segments(s)[-1].unlink(),
        'wal-replaced': lambda s: replace_by_copy(segments(s)[-1]),
        'wal-truncated': lambda s: os.truncate(segments(s)[-1], 0),
        'wal-overwritten': lambda s: shutil.copyfile(t.dir / 'older.wal', segments(s)[-1]),
        'wal-directory-removed': lambda s: shutil.rmtree(s.data_dir / 'member/wal'),
        'db-removed': lambda s: database(s).unlink(),
        'db-replaced': lambda s: replace_by_copy(database(s)),
        'directory-renamed': lambda s: s.data_dir.rename(t.dir / 'renamed'),
    }
    for name, fault in faults.items():
        s = t.server(name=name).start()
        (t.dir / 'older.wal').write_bytes(segments(s)[-1].read_bytes()[:65536])
        s.ctl('put', 'a', name)
        fault(s)
        until(name, lambda s=s: LOST in s.log())
        expect_rejected(s, 'put', 'b', '1')
        expect_rejected(s, 'get', 'a', '--consistency=s')
        copy = restored(t, s)
        assert copy.ctl('get', '', '--prefix')[0] == f'a\n{name}\n'
        copy.kill()
        assert s.stop() == -signal.SIGTERM
    (t.dir / 'renamed').rename(s.data_dir)  # a renamed directory stays usable
    assert s.start().ctl('get', 'a')[0] == f'a\n{name}\n'


def test_truncated_database(t):
    s = t.server().start()
    os.truncate(database(s), 0)
    until('the loss is detected', lambda: LOST in s.log())
    expect_rejected(s, 'put', 'b', '1')


def test_snapshot_of_a_corrupt_last_copy_warns_against_a_restart(t):
    s = t.server().start()
    s.ctl('put', 'a', 'needle' * 2000)  # too large to share the page that each commit rewrites
    s.stop()
    s.start()
    with open(database(s), 'r+b') as f:
        content = f.read()
        for found in re.finditer(b'(needle)+', content):
            f.seek(found.start())
            f.write(b'x')
    shutil.rmtree(s.data_dir)
    until('the loss is detected', lambda: LOST in s.log())
    for _ in range(2):  # the first transfer finds the corruption; the second is rejected at once
        _, err, rc = s.ctl('snapshot', 'save', str(t.dir / 'saved.db'), ok=False)
        assert rc != 0 and 'Do not stop or restart' in err and '/proc/PID/fd' in err, err
    assert b'needle' in next(fd for fd, target in open_files(s.process).items() if 'member/snap/db' in target).read_bytes()


def test_removal_under_load(t):
    """Segment cuts and raft snapshots fail without the directory. That must not end the process."""
    s = t.server(args=['--snapshot-count', '100']).start()
    load = subprocess.Popen([str(t.build / 'test' / 'bench' / 'cairn_load'), '--endpoints', s.endpoint, '--op', 'put', '--count',
                             '300000'], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    t.processes.append(load)
    until('some load', lambda: s.log().count('saved snapshot to disk') >= 2)
    acknowledged = s.json('put', 'last', '1')['header']['revision']
    t.run(['rm', '-rf', str(s.data_dir)], ok=False)
    until('the loss is detected', lambda: LOST in s.log())
    load.kill()
    assert restored(t, s).json('get', 'last')['kvs'][0]['mod_revision'] == acknowledged
    assert s.stop() == -signal.SIGTERM


def test_raft_snapshot_without_its_directory(t):
    s = t.server(args=['--snapshot-count', '1']).start()
    s.ctl('put', 'a', '1')
    shutil.rmtree(s.data_dir / 'member/snap', ignore_errors=True)
    for _ in range(4):
        s.ctl('--command-timeout=1s', 'put', 'b', '1', ok=False)
    expect_condition(s, 'data_files_lost')
    assert restored(t, s).ctl('get', 'a')[0] == 'a\n1\n'


def test_a_pending_write_times_out(t):
    """The other members may still commit it, so an early error would be wrong."""
    c = Cluster(t).start()
    leader = c.leader()
    for m in c.members:
        if m is not leader:
            m.kill()
    put = http.client.HTTPConnection(leader.url.removeprefix('http://'), timeout=HANG_S)
    put.request('POST', '/v3/kv/put', '{"key":"YQ=="}')
    until('the proposal', lambda: 'etcd_server_proposals_pending 0' not in leader.get('/metrics')[1])
    shutil.rmtree(leader.data_dir)
    out = put.getresponse().read()
    assert b'request timed out' in out, out
    assert leader.stop() == -signal.SIGTERM


@pytest.mark.nightly
def test_the_last_copy_is_not_outvoted(t):
    c = Cluster(t).start()
    c.ctl('put', 'a', '1')
    c.assert_equal()
    *recreated, last = c.members
    for m in recreated:
        m.kill()
    for m in c.members:
        shutil.rmtree(m.data_dir)
    until('the loss is detected', lambda: LOST in last.log())
    for m in recreated:
        m.start(wait=False)
    c.wait(recreated).ctl('put', 'a', '2', members=recreated)
    # Their first comparison starts later than the fenced member's would.
    until('a divergence check', lambda: all('stored data matches' in m.log() for m in recreated))
    assert restored(t, last).ctl('get', 'a')[0] == 'a\n1\n'
    assert not last.data_dir.exists()


def test_another_member_in_the_same_directory(t):
    old = t.server().start()
    until('the next segment', lambda: (old.data_dir / 'member/wal/0.tmp').exists())
    shutil.rmtree(old.data_dir)
    until('the loss is detected', lambda: LOST in old.log())
    new = t.server().start()
    until('the next segment', lambda: (new.data_dir / 'member/wal/0.tmp').exists())
    before = set(new.data_dir.rglob('*'))
    assert old.stop() == -signal.SIGTERM
    assert set(new.data_dir.rglob('*')) == before
    new.ctl('put', 'a', '1')


@pytest.mark.nightly
def test_snapshot_with_a_password(t):
    s = t.server().start()
    s.ctl('put', 'a', '1')
    s.ctl('user', 'add', 'root:r')
    s.ctl('user', 'add', 'guest:g')
    s.ctl('auth', 'enable')
    shutil.rmtree(s.data_dir)
    until('the loss is detected', lambda: LOST in s.log())
    for flags in ([], ['--user=root:wrong'], ['--user=guest:g']):
        assert s.ctl(*flags, 'snapshot', 'save', str(t.dir / 'stolen.db'), ok=False)[2] != 0
    assert not (t.dir / 'stolen.db').exists()
    assert restored(t, s, '--user=root:r').ctl('--user=root:r', 'get', 'a')[0] == 'a\n1\n'


def test_the_backup_gets_the_last_writes(t):
    (t.dir / 'repository').mkdir()
    url = f'file://{t.dir}/repository'
    s = t.server(args=['--backup-to', url, '--backup-interval', '50s']).start()
    s.ctl('put', 'a', '1')
    s.ctl('backup', 'wait')
    revision = s.json('put', 'a', '2')['header']['revision']
    shutil.rmtree(s.data_dir)

    def revision_in_backup():
        saved = t.dir / 'from-backup.db'
        saved.unlink(missing_ok=True)
        t.run([str(t.bin('cairnctl')), 'backup', 'get', str(saved), url])
        return json.loads(t.run([str(t.bin('cairnutl')), 'snapshot', 'status', str(saved), '-w', 'json'])[0])['revision']
    until('the last write in the backup', lambda: revision_in_backup() == revision)
    assert s.stop() == -signal.SIGTERM


@pytest.mark.nightly
def test_a_fenced_leader_does_not_vote(t):
    c = Cluster(t).start()
    leader = c.leader()
    first, second = (m for m in c.members if m is not leader)
    shutil.rmtree(leader.data_dir)
    until('a new leader', lambda: first.ctl('--command-timeout=1s', 'put', 'a', '1', ok=False)[2] == 0)
    expect_rejected(leader, 'get', 'a', '--consistency=s')
    assert 'etcd_server_is_leader 0' in leader.get('/metrics')[1]
    for endpoint in (first, leader):
        await_findings(endpoint.ctl, 'data_files_lost')
        out = endpoint.ctl('doctor', ok=False)[0]
        assert f'{leader.name}: the data files of this member' in out and f'{leader.name}: has no leader' not in out, out
    second.kill()
    expect_condition(first, 'no_leader')
    expect_rejected(first, 'put', 'a', '2')
    assert 'failed to process Raft message' not in leader.log()  # it would bury the recovery instruction
    assert leader.stop() == -signal.SIGTERM


def test_cairnctl_with_all_endpoints(t):
    """Writes skip a fenced member. When all members are fenced, the snapshot comes from the one with the newest data."""
    c = Cluster(t).start()
    stale, *others = c.members
    shutil.rmtree(stale.data_dir)
    until('the loss is detected', lambda: LOST in stale.log())
    until('a leader', lambda: others[0].ctl('--command-timeout=1s', 'put', 'a', '0', ok=False)[2] == 0)
    for i in range(20):
        c.ctl('put', 'a', str(i))
    revision = c.json('get', 'a')['kvs'][0]['mod_revision']
    for m in others:
        shutil.rmtree(m.data_dir)
    until('the loss is detected', lambda: all(LOST in m.log() for m in others))
    assert LOST in c.ctl('--command-timeout=30s', 'put', 'b', '1', ok=False)[1]
    saved = str(t.dir / 'saved.db')
    c.ctl('snapshot', 'save', saved)
    assert json.loads(t.run([str(t.bin('cairnutl')), 'snapshot', 'status', saved, '-w', 'json'])[0])['revision'] == revision


def test_removed_older_segment(t):
    s = t.server(args=['--snapshot-count', '50']).start()
    until('a second segment', lambda: s.ctl('put', 'a', input='x' * 600_000) and len(segments(s)) > 1)
    segments(s)[0].unlink()
    expect_condition(s, 'wal_segment_missing')
    for i in range(60):
        s.ctl('put', 'a', str(i))
    expect_cleared(s, 'wal_segment_missing')
    s.kill()
    assert s.start().ctl('get', 'a')[0] == 'a\n59\n'
