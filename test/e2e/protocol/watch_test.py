"""Tests Watch as specified in client-api 2.2. The scenarios run against Cairn and, in `make nightly`,
against etcd 3.7, with the same expected responses.
"""
import base64
import functools
import json
import signal
import subprocess
import time

import pytest

from cairn_test import HANG_S, environment
from cluster import Cluster
from grpc_client import Client
from http_raw import post
from watch_scenarios import (
    events,
    expect,
    test_compacted,
    test_filters,
    test_fragments,
    test_ids,
    test_live,
    test_progress,
    test_revisions,
    test_slow_and_restart,
    test_txn_is_one_response,
)
from watch_stream import WatchStream


def catch_up(t, count, value):
    """Writes `count` revisions, and returns the responses to a watcher that starts at the first."""
    s = t.server(args=['--unsafe-no-fsync']).start()
    body = json.dumps({'key': 'aw==', 'value': base64.b64encode(value).decode()}).encode()
    for _ in range(count):
        assert post(s.client_port, '/v3/kv/put', body).status == 200
    s.stop()  # moves the write buffer to the file
    s.start()
    w = WatchStream(s.client_port)
    w.create(b'k', start_revision=2)
    expect(w, f'id=0 created rev={count + 1}')
    responses = []
    while sum(len(r.events) for r in responses) < count:
        responses.append(w.read())
    w.close()
    return responses


def test_catch_up_has_1000_revisions_per_response(t):
    assert [len(r.events) for r in catch_up(t, 2100, b'v')] == [1000, 1000, 100]


def test_catch_up_can_resume_from_every_header(t):
    responses = catch_up(t, 40, b'v' * 65536)
    assert [(len(r.events), r.header.revision) for r in responses] == [(16, 17), (16, 33), (8, 41)]


@pytest.mark.nightly
@pytest.mark.parametrize('scenario', [
    test_live, test_txn_is_one_response, test_ids, test_revisions, test_filters, test_compacted, test_progress,
    test_fragments, test_slow_and_restart, test_catch_up_has_1000_revisions_per_response])
def test_etcd_gives_the_same_responses(t, scenario):
    t.server = functools.partial(t.server, binary=t.reference('3.7')['etcd'])
    scenario(t)


def watch_lines(t, s, ctl, args, lines, during):
    """Runs `watch` with the tool `ctl`. Returns its first `lines` lines."""
    env = environment({'ETCDCTL_API': '3'} if ctl.startswith('debian') else {})
    p = subprocess.Popen([str(t.bin(ctl)), '--endpoints', s.endpoint, 'watch', *args], stdout=subprocess.PIPE,
                         stderr=subprocess.STDOUT, text=True, env=env)
    t.processes.append(p)
    during()
    out = [p.stdout.readline().rstrip('\n') for _ in range(lines)]
    p.kill()
    p.wait(HANG_S)
    return out


def etcdctl(t, ctl):
    s = t.server().start()
    s.ctl('put', 'k1', 'a')
    s.ctl('put', 'k1', 'b')
    got = watch_lines(t, s, ctl, ['--prefix', 'k', '--rev', '2', '--prev-kv'], 13,
                      lambda: s.ctl('del', 'k1'))
    want = ['PUT', 'k1', 'a', 'PUT', 'k1', 'a', 'k1', 'b', 'DELETE', 'k1', 'b', 'k1', '']
    assert got == want, got


def test_etcdctl_3_4(t):
    etcdctl(t, 'debian-etcdctl')


@pytest.mark.nightly
def test_etcdctl_3_7(t):
    etcdctl(t, str(t.reference('3.7')['etcdctl']))


def test_many_watches_on_one_stream(t):
    """A thousand watches on one stream, each with its own key."""
    s = t.server().start()
    w = WatchStream(s.client_port)
    for i in range(1000):
        w.create(f'k{i}'.encode())
    for i in range(1000):
        expect(w, f'id={i} created rev=1')
    for i in range(0, 1000, 100):
        puts = ''.join(f'put k{n} {n}\n' for n in range(i, i + 100))
        s.ctl('txn', input=f'\n{puts}\n\n')
    seen = {}
    while len(seen) < 1000:
        r = w.read()
        assert r.watch_id not in seen and len(r.events) == 1
        seen[r.watch_id] = r.events[0].kv.key.decode()
    assert seen == {i: f'k{i}' for i in range(1000)}
    started = time.monotonic()
    s.stop()
    assert time.monotonic() - started < HANG_S
    w.close()


def leader_of(c):
    status = c.status()
    ids = {s['header']['member_id']: url for url, s in status.items()}
    leader = next(s['leader'] for s in status.values() if s.get('leader'))
    return next(m for m in c.members if m.url == ids[leader])


def test_leader_change_and_loss(t):
    """A follower's stream continues under a new leader. Without a leader, streams that require one end."""
    c = Cluster(t)
    c.start()
    leader = leader_of(c)
    follower = next(m for m in c.members if m is not leader)
    other = next(m for m in c.members if m not in (leader, follower))
    w = WatchStream(follower.client_port)
    strict = WatchStream(follower.client_port, headers=[('hasleader', 'true')])
    for s in (w, strict):
        s.create(b'k', b'l')
        expect(s, 'id=0 created rev=1')
    c.ctl('put', 'k1', 'a')
    leader.kill()
    c.wait([follower, other])
    c.ctl('put', 'k2', 'b', members=[follower, other])
    for s in (w, strict):
        assert events(s, 2) == ['PUT k1=a@2', 'PUT k2=b@3']
    other.kill()
    strict.wait_end()
    leader.start()
    c.wait([follower, leader])
    c.ctl('put', 'k3', 'c', members=[follower, leader])
    assert events(w, 1) == ['PUT k3=c@4']
    w.close()


def test_snapshot_install(t):
    """A paused member receives a snapshot, and its watchers still get all events in between."""
    c = Cluster(t, args=['--snapshot-count', '20', '--snapshot-catchup-entries', '5'])
    c.start()
    leader = leader_of(c)
    slept = next(m for m in c.members if m is not leader)
    w = WatchStream(slept.client_port)
    w.create(b'k', b'l', prev_kv=True)
    expect(w, 'id=0 created rev=1')
    c.ctl('put', 'k', '0', members=[leader])
    assert events(w, 1) == ['PUT k=0@2']
    slept.process.send_signal(signal.SIGSTOP)
    client = Client(leader.client_port)
    for i in range(1, 800):  # the leader sends at most 512 unacknowledged messages
        client.put(b'k', str(i).encode())
    slept.process.send_signal(signal.SIGCONT)
    want = [f'PUT k={i}@{i + 2} (was {i - 1}@{i + 1})' for i in range(1, 800)]
    assert events(w, 799) == want
    c.ctl('put', 'k', 'last')
    assert events(w, 1) == ['PUT k=last@802 (was 799@801)']
    w.close()
    slept.wait_for_log('applied snapshot')
