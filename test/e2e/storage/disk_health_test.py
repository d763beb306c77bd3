"""Tests disk stalls, CPU starvation and a full disk.

During a stall, writes neither complete nor fail. The member reports it in its health endpoints, log and metrics even
when idle, a leader transfers leadership, and the member recovers with the disk. A full disk is reported differently
from an exceeded quota.
"""
import json
import signal
import threading
import time
import urllib.request

import pytest

from cairn_test import HANG_S, Skip, free_port, until
from cluster import Cluster
from conditions import expect_condition

STALL_BEGAN, STALL_ENDED = 'disk is stalled; writes', 'disk stall has ended'


def with_failpoints(server):
    server.points = free_port()
    server.env = {'GOFAIL_HTTP': f'127.0.0.1:{server.points}'}
    return server


def arm(server, point, terms):
    url = f'http://127.0.0.1:{server.points}/{point}'
    urllib.request.urlopen(urllib.request.Request(url, method='PUT', data=terms.encode()), timeout=HANG_S).close()


def test_idle_member_reports_a_disk_stall(t):
    s = with_failpoints(t.server()).start()
    s.ctl('put', 'a', '1')
    baseline = {path: s.get(path) for path in ('/livez?verbose', '/readyz?verbose')}
    assert all(status == 200 and 'disk' not in body for status, body in baseline.values()), baseline
    assert 'cairn_disk' not in s.get('/metrics')[1]
    arm(s, 'raftBeforeSave', '1*sleep("20s")')  # no client writes; the member probes the disk itself
    until('/health returns 503', lambda: s.get('/health')[0] == 503)
    assert s.get('/health') == (503, '{"health":"false","reason":"DISK STALLED"}\n')
    expect_condition(s, 'disk_stalled')
    for path in ('/readyz', '/readyz?verbose'):
        status, body = s.get(path)
        assert status == 503 and '[-]disk failed: cairn: the disk of this member is stalled: no write has' in body, body
        assert '[+]serializable_read ok\n' in body, body
    assert s.get('/readyz?exclude=disk&exclude=linearizable_read') == (200, 'ok\n')
    for liveness in ('/livez', '/health?exclude=NOSPACE&serializable=true'):  # a restart would not help
        assert s.get(liveness)[0] == 200, liveness
    assert 'cairn_disk_stalled_seconds{data_dir=' in s.get('/metrics')[1]
    assert STALL_BEGAN in s.log() and STALL_ENDED not in s.log()
    until('/health returns 200', lambda: s.get('/health')[0] == 200)
    assert s.log().count(STALL_BEGAN) >= 2  # the warning repeats during the stall
    assert STALL_ENDED in s.log()
    s.ctl('put', 'a', '2')
    # The order of the lines is random in etcd.
    for path, (status, body) in baseline.items():
        assert s.get(path) == (status, body), path
    assert [line for line in s.get('/metrics')[1].splitlines() if line.startswith('cairn_disk')][0].endswith(' 0')


@pytest.mark.nightly
def test_stalled_idle_leader_transfers_leadership(t):
    c = Cluster(t, 3)
    for m in c.members:
        with_failpoints(m)
    c.start()
    leader = c.leader()
    arm(leader, 'raftBeforeSave', '1*sleep("30s")')
    others = [m for m in c.members if m is not leader]
    until('another leader', lambda: any('etcd_server_is_leader 1' in m.get('/metrics')[1] for m in others))
    others[0].ctl('put', 'a', '1')
    until('the end of the stall', lambda: STALL_ENDED in leader.log())
    until('the value', lambda: leader.ctl('get', 'a', '--print-value-only', '--consistency', 's')[0] == '1\n')


@pytest.mark.nightly
def test_snapshot_save_skips_a_stalled_member(t):
    """The stalled member is the first endpoint, and its status shows a follower that is only a few entries behind."""
    c = Cluster(t, 3)
    for m in c.members:
        with_failpoints(m)
    c.start()
    leader = c.leader()
    stalled, follower = (m for m in c.members if m is not leader)
    arm(stalled, 'raftBeforeSave', '1*sleep("600s")')
    expect_condition(stalled, 'disk_stalled')
    revision = follower.json('put', 'a', '1')['header']['revision']

    def save(ctl, *members):
        path = str(t.dir / 'saved.db')
        err = c.ctl('snapshot', 'save', path, '--dial-timeout=3s', ctl=ctl, members=members)[1]
        return json.loads(t.run([t.bin('cairnutl'), 'snapshot', 'status', path, '-w', 'json'])[0])['revision'], err

    for ctl in ('etcdctl', 'cairnctl'):
        assert save(ctl, stalled, follower, leader)[0] == revision
    # If no member can confirm that it is current, the one with the most data is used.
    leader.kill()
    saved, err = save('cairnctl', stalled, follower)
    assert saved == revision and 'may lack recent writes' in err, err
    stalled.kill()


@pytest.mark.nightly
def test_cpu_starvation_is_reported(t):
    """The process is paused most of the time. It still responds but reports that it is not ready."""
    s = t.server().start()
    done = threading.Event()

    def starve():
        while not done.is_set():
            s.process.send_signal(signal.SIGSTOP)
            time.sleep(0.6)
            s.process.send_signal(signal.SIGCONT)
            time.sleep(0.05)

    starver = threading.Thread(target=starve)
    starver.start()
    try:
        until('the warning', lambda: 'this member is starved of CPU' in s.log())
        expect_condition(s, 'cpu_starved', ctl=lambda *a, **kw: s.ctl(*a, '--command-timeout', '30s', **kw))
        status, body = s.get('/readyz')
        assert status == 503 and '[-]work failed: cairn: this member is starved of CPU' in body, body
        out, err, rc = s.ctl('endpoint', 'health', '--command-timeout', '30s', ok=False)
        assert rc != 0 and 'this member is starved of CPU' in out + err, (out, err)
        assert s.get('/livez') == (200, 'ok\n')  # a restart would not give it more CPU
    finally:
        done.set()
        starver.join()
    until('readiness', lambda: s.get('/readyz') == (200, 'ok\n'))
    s.ctl('endpoint', 'health')


def test_a_full_disk(t):
    """A full disk is distinguished from an exceeded quota everywhere. Operations that free space still work, and the
    member recovers automatically.
    """
    if t.run(['unshare', '-m', 'true'], ok=False)[2] != 0:
        raise Skip('no mount namespaces here')
    s = t.server()
    s.data_dir.mkdir()
    script = 'mount -t tmpfs -o size=100m none "$0" && exec "$@"'  # enough for one WAL segment but not two
    command = ['unshare', '-m', 'sh', '-c', script, str(s.data_dir), *s.command()]
    s.command = lambda: command
    s.start(wait=False).wait_listening()
    until('full', lambda: s.get('/health') == (503, '{"health":"false","reason":"DISK FULL"}\n'))
    expect_condition(s, 'disk_full')
    full = 'the disk of this member is full'
    status, body = s.get('/readyz')
    assert status == 503 and f'[-]disk failed: cairn: {full}' in body, body
    assert s.get('/livez') == (200, 'ok\n')  # a restart would not help
    out, err, rc = s.ctl('endpoint', 'health', ok=False)
    assert rc != 0 and full in out + err, (out, err)
    assert full in s.json('endpoint', 'status')[0]['Status']['errors'][0]
    assert s.ctl('alarm', 'list')[0] == ''  # NOSPACE is only for the quota
    out, err, rc = s.ctl('put', 'a', '1', ok=False)
    assert rc != 0 and full in err and 'database space' not in err, err
    s.ctl('get', 'a')
    rev = s.json('del', 'a')['header']['revision']
    s.ctl('compaction', str(rev))
    t.run(['nsenter', '-m', '-t', str(s.process.pid), 'mount', '-o', 'remount,size=400m', str(s.data_dir)])
    s.wait_ready()
    s.ctl('put', 'a', '1')
    assert s.get('/readyz') == (200, 'ok\n')
    s.ctl('endpoint', 'health')
