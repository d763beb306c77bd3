"""Tests the server's failpoints: the gofail HTTP protocol, and a crash at each failpoint, which must lose no
acknowledged write.
"""
import subprocess
import time

import pytest

from cairn_test import HANG_S, ROOT, free_port, until
from cluster import Cluster
from process_faults import failpoint_request

DEF = (ROOT / 'src' / 'common' / 'base' / 'failpoint.def').read_text()
NAMES = [line[len('FAILPOINT_DEF('):-1] for line in DEF.splitlines() if line.startswith('FAILPOINT_DEF(')]

# The failpoints, grouped by the operation that reaches them.
BY_PUT = ['afterCommit', 'afterStartDBTxn', 'afterWritebackBuf', 'beforeApplyOneEntryNormal', 'beforeCommit',
          'beforeStartDBTxn', 'beforeWritebackBuf', 'commitAfterPreCommitHook', 'commitBeforePreCommitHook',
          'raftAfterSave', 'raftBeforeAdvance', 'raftBeforeLeaderSend', 'raftBeforeSave', 'walAfterSync', 'walBeforeSync']
BY_COMPACT = ['compactAfterAcquiredBatchTxLock', 'compactAfterCommitBatch', 'compactAfterCommitScheduledCompact',
              'compactAfterSetFinishedCompact', 'compactBeforeCommitBatch', 'compactBeforeCommitScheduledCompact',
              'compactBeforeSetFinishedCompact']
BY_DEFRAG = ['defragBeforeCopy', 'defragBeforeRename']
BY_SNAPSHOT = ['applyAfterOpenSnapshot', 'applyBeforeOpenSnapshot', 'raftAfterApplySnap', 'raftAfterSaveSnap',
               'raftAfterWALRelease', 'raftBeforeApplySnap', 'raftBeforeFollowerSend', 'raftBeforeSaveSnap',
               'raftBeforeWALSaveSnaphot']


def start_with_failpoints(t, **kw):
    s = t.server(**kw)
    s.points = free_port()
    s.env = {'GOFAIL_HTTP': f'127.0.0.1:{s.points}'}
    return s.start()


def test_protocol(t):
    s = start_with_failpoints(t)
    assert failpoint_request(s.points, 'GET', '/') == (200, ''.join(f'{n}=\n' for n in NAMES))
    assert failpoint_request(s.points, 'PUT', '/walBeforeSync', '2*off->print') == (204, '')
    assert failpoint_request(s.points, 'GET', '/walBeforeSync') == (200, '2*off->print\n')
    assert 'walBeforeSync=2*off->print\n' in failpoint_request(s.points, 'GET', '/')[1]
    assert failpoint_request(s.points, 'GET', '/walBeforeSync/count') == (200, '0')
    for _ in range(3):
        s.ctl('put', 'a', 'b')
    assert int(failpoint_request(s.points, 'GET', '/walBeforeSync/count')[1]) >= 3
    assert 'failpoint print: walBeforeSync\n' in s.log()
    assert failpoint_request(s.points, 'DELETE', '/walBeforeSync') == (204, '')
    disabled = 'failpoint: failpoint is disabled\n'
    absent = 'failpoint: failpoint does not exist\n'
    assert failpoint_request(s.points, 'DELETE', '/walBeforeSync') == (400, 'failed to delete failpoint ' + disabled)
    assert failpoint_request(s.points, 'DELETE', '/none') == (400, 'failed to delete failpoint ' + absent)
    assert failpoint_request(s.points, 'GET', '/walBeforeSync') == (404, 'failed to GET: ' + disabled)
    assert failpoint_request(s.points, 'GET', '/walBeforeSync/count') == (500, 'failed to GET: ' + disabled)
    assert failpoint_request(s.points, 'GET', '/none') == (404, 'failed to GET: ' + absent)
    assert failpoint_request(s.points, 'PUT', '/none', 'off') == (400, 'fail to set failpoint: ' + absent)
    assert failpoint_request(s.points, 'PUT', '/walBeforeSync', 'boom') == (
        400, 'fail to set failpoint: failpoint: could not parse terms\n')
    assert failpoint_request(s.points, 'PUT', '/failpoints', 'walBeforeSync=off;walAfterSync=1*off') == (204, '')
    assert failpoint_request(s.points, 'GET', '/walAfterSync') == (200, '1*off\n')
    assert failpoint_request(s.points, 'PUT', '/failpoints', 'walBeforeSync') == (
        400, 'fail to parse failpoint: bad failpoint "walBeforeSync"\n')
    assert failpoint_request(s.points, 'POST', '/walBeforeSync', 'off')[0] == 405
    assert s.stop() in (-15, 143)


def test_nothing_without_the_variables(t):
    s = t.server().start()
    s.ctl('put', 'a', 'b')
    assert 'failpoint' not in s.log()


def test_invalid_variables_fail_startup(t):
    for env, text in ({'GOFAIL_FAILPOINTS': 'walBeforeSync'}, 'bad failpoint'), \
            ({'GOFAIL_HTTP': '127.0.0.1:99999'}, 'GOFAIL_HTTP'):
        s = t.server()
        s.env = env
        s.start(wait=False)
        assert s.process.wait(HANG_S) == 1
        assert text in s.log(), s.log()


def test_sleep_delays_requests_until_removed(t):
    """The failpoint port responds while the main thread sleeps. After the failpoint is deleted, no further sleep
    occurs.
    """
    s = start_with_failpoints(t)
    began = time.monotonic()
    assert failpoint_request(s.points, 'PUT', '/beforeApplyOneEntryNormal', 'sleep("1s")')[0] == 204
    put = subprocess.Popen([str(t.bin('cairnctl')), '--endpoints', s.endpoint, 'put', 'a', 'b'],
                           stdout=subprocess.DEVNULL)
    t.processes.append(put)
    while failpoint_request(s.points, 'GET', '/beforeApplyOneEntryNormal/count')[1] == '0':
        time.sleep(0.01)
    assert failpoint_request(s.points, 'DELETE', '/beforeApplyOneEntryNormal')[0] == 204
    assert put.wait(HANG_S) == 0 and time.monotonic() - began >= 1
    s.ctl('put', 'a', 'c')


def hits(s, name):
    return int(failpoint_request(s.points, 'GET', f'/{name}/count')[1])


def test_idle_leader_keeps_reaching_raft_before_save(t):
    """As in etcd, so that a test can stall a leader without writing. The normal disk probe would need 100 s for this."""
    s = start_with_failpoints(t, args=['--heartbeat-interval', '20', '--election-timeout', '200'])
    assert failpoint_request(s.points, 'PUT', '/raftBeforeSave', 'print')[0] == 204
    until('12 hits', lambda: hits(s, 'raftBeforeSave') >= 12)


def test_login_does_not_reach_the_writeback_failpoint(t):
    """A login is a log entry, but it changes no data. etcd's tests log in while they delay writes with this failpoint."""
    s = start_with_failpoints(t)
    s.ctl('user', 'add', 'root:secret')
    s.ctl('user', 'grant-role', 'root', 'root')
    s.ctl('auth', 'enable')
    assert failpoint_request(s.points, 'PUT', '/beforeWritebackBuf', 'print')[0] == 204
    s.ctl('--user', 'root:secret', 'get', 'a')
    assert hits(s, 'beforeWritebackBuf') == 0
    s.ctl('--user', 'root:secret', 'put', 'a', 'b')
    until('the write reaches it', lambda: hits(s, 'beforeWritebackBuf') == 1)


def crash_at(s, name, *trigger):
    """Crashes the member at the failpoint and checks that earlier acknowledged writes survive the restart."""
    s.ctl('put', 'acknowledged', name)
    assert failpoint_request(s.points, 'PUT', '/' + name, 'panic') == (204, '')
    for args in trigger:
        s.ctl(*args, '--command-timeout', '3s', ok=False)
    assert s.process.wait(HANG_S) == 2, name
    assert f'panic: failpoint panic: {name}\n' in s.log()
    s.start()
    assert s.ctl('get', 'acknowledged', '--print-value-only')[0] == name + '\n'


@pytest.mark.nightly
def test_crash_at_each_failpoint(t):
    s = start_with_failpoints(t)
    for name in BY_PUT:
        crash_at(s, name, ('put', 'x', name))
    for name in BY_COMPACT:
        for i in range(20):
            s.ctl('put', 'k', str(i))
        rev = s.json('get', 'k')['header']['revision']
        crash_at(s, name, ('compaction', str(rev)))
        r = s.ctl('get', 'k', '--rev', str(rev), '--print-value-only')
        assert r[0] == '19\n', r
    for name in BY_DEFRAG:
        crash_at(s, name, ('defrag',))


def test_defrag_works_after_a_failure(t):
    s = start_with_failpoints(t)
    s.ctl('put', 'a', 'b')
    for name in 'defragOpenFileError', 'defragdbFail':
        assert failpoint_request(s.points, 'PUT', '/' + name, 'return("planted")') == (204, '')
        _, err, rc = s.ctl('defrag', ok=False)
        assert rc == 1 and 'planted' in err, err
        assert failpoint_request(s.points, 'DELETE', '/' + name) == (204, '')
        s.ctl('defrag')
        assert s.ctl('get', 'a', '--print-value-only')[0] == 'b\n'


def crash_during_snapshot(t, name):
    """Each failpoint needs a new cluster, because a leader retains its log for a while after sending a snapshot."""
    c = Cluster(t, args=['--snapshot-count', '10', '--snapshot-catchup-entries', '5'])
    c.start()
    leader = c.leader()
    follower = next(m for m in c.members if m is not leader)
    follower.kill()
    for i in range(25):
        c.ctl('put', f'k{i}', name, members=[m for m in c.members if m is not follower])
    follower.env = {'GOFAIL_FAILPOINTS': f'{name}=panic'}
    follower.start()
    assert follower.process.wait(HANG_S) == 2, name
    follower.env = {}
    follower.start()
    c.wait([follower])
    c.assert_equal()
    for m in c.members:
        m.kill()


@pytest.mark.nightly
def test_crash_during_snapshot_install(t):
    for name in BY_SNAPSHOT:
        crash_during_snapshot(t.part(name), name)


def test_defrag_during_snapshot_install(t):
    """The log shows when the received database is open. A defragmentation at that moment loses nothing (etcd issue 20271)."""
    c = Cluster(t, args=['--snapshot-count', '10', '--snapshot-catchup-entries', '5'])
    c.start()
    leader = c.leader()
    follower = next(m for m in c.members if m is not leader)
    follower.kill()
    others = [m for m in c.members if m is not follower]
    for i in range(25):
        c.ctl('put', f'k{i}', 'before', members=others)
    follower.env = {'GOFAIL_FAILPOINTS': 'applyAfterOpenSnapshot=sleep("2s")'}
    follower.start(wait=False)
    until('the received database is open', lambda: 'applySnapshot: opened snapshot backend' in follower.log())
    follower.ctl('defrag')
    c.ctl('put', 'k0', 'after', members=others)
    follower.stop()
    follower.env = {}
    follower.start()
    c.wait([follower])
    c.assert_equal()


def test_follower_recovers_from_dropped_heartbeats(t):
    """With raftDropHeartbeat, a follower starts pre-votes that fail. It rejoins when it receives messages again."""
    c = Cluster(t)
    for m in c.members:
        m.points = free_port()
        m.env = {'GOFAIL_HTTP': f'127.0.0.1:{m.points}'}
    c.start()
    leader = c.leader()
    follower = next(m for m in c.members if m is not leader)
    assert failpoint_request(follower.points, 'PUT', '/raftDropHeartbeat', 'return')[0] == 204
    for i in range(20):
        c.ctl('put', f'k{i}', 'v', members=[leader])
    assert failpoint_request(follower.points, 'DELETE', '/raftDropHeartbeat')[0] == 204
    c.wait([follower])
    c.assert_equal()


def test_slow_fsync_is_logged(t):
    s = start_with_failpoints(t)
    assert failpoint_request(s.points, 'PUT', '/walBeforeSync', '1*sleep(1100)') == (204, '')
    s.ctl('put', 'a', 'b')
    assert any('"msg":"slow fdatasync","took":"' in line and line.endswith('"expected-duration":"1s"}')
               for line in s.log().splitlines()), s.log()[-2000:]
