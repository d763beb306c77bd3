"""Tests a client that acquires many resources and never releases them. Other clients at the same address are still
served, the member keeps descriptors for its WAL, and the log identifies the client.
"""
import pathlib
import re
import resource
import socket

import h2raw as h2
from abuse import half_put, open_streams
from cairn_test import HANG_S, ROOT, Skip, free_port
from cluster import Cluster

resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
QUOTA_WARNING = 'client exceeded its fair share'


def greedy(server):
    """Opens a connection whose responses are discarded."""
    return h2.Peer(server.client_port).drain()


def open_fds(server):
    return len(list(pathlib.Path(f'/proc/{server.process.pid}/fd').iterdir()))


def assert_serving(server):
    """Checks that other clients can make a call, start a watch and get /health."""
    server.ctl('put', 'a', 'b')
    assert server.json('get', 'a')['count'] == 1
    w = h2.Peer(server.client_port)
    sid = w.open(path='/etcdserverpb.Watch/Watch')
    w.alive()  # the stream stays open and idle for a while
    w.send(h2.frame(h2.DATA, 0, sid, h2.message(b'\x0a\x03\x0a\x01a')))  # create_request{key: a}
    f = w.until(lambda kind, flags, st, payload: st == sid and kind in (h2.DATA, h2.RST))
    assert f[0] == h2.DATA, f
    w.close()
    assert server.get('/health')[0] == 200


def test_streams_without_a_message(t):
    """Opens 285,000 streams on three connections."""
    s = t.server().start()
    peers = [greedy(s) for _ in range(3)]
    assert all(open_streams(p, 95_000) for p in peers)
    assert_serving(s)
    assert QUOTA_WARNING in s.log() and '--max-concurrent-streams' in s.log() and '"127.0.0.1"' in s.log()
    for p in peers:
        p.close()
    assert_serving(s)


def test_half_sent_puts(t):
    """Each of five connections starts 1,060 puts of 1.5 MB and sends only 64 KB of each."""
    s = t.server().start()
    peers = [greedy(s) for _ in range(5)]
    for _ in range(1060):
        for p in peers:
            half_put(p)  # on a slow machine, the member may close some connections early, which is also correct
    assert_serving(s)
    s.ctl('put', 'large', 'x' * 100_000)
    for p in peers:
        p.close()
    assert_serving(s)


def test_hundreds_of_connections(t):
    """Each connection uses little, but together they reach the quota of their address."""
    s = t.server().start()
    peers = [greedy(s) for _ in range(200)]
    for p in peers:
        open_streams(p, 1000)
    assert_serving(s)
    assert QUOTA_WARNING in s.log()
    assert sum(p.is_open() for p in peers) > 100  # only the largest consumers are evicted, and no more than necessary
    for p in peers:
        p.close()


def limited(t, fds, *args):
    s = t.server(args=args)
    command = s.command
    s.command = lambda: ['prlimit', f'--nofile={fds}:{fds}', '--', *command()]
    return s.start()


def test_silent_connections(t):
    """Opens more silent connections to each port than the member has descriptors."""
    fds, kept = 400, 60
    s = limited(t, fds, '--snapshot-count', '10')
    conns = []
    for port in (s.client_port, s.peer_port):
        for _ in range(2 * fds):
            c = socket.socket()
            c.settimeout(HANG_S)
            c.connect(('127.0.0.1', port))
            conns.append(c)
    assert_serving(s)
    assert open_fds(s) <= fds - kept, open_fds(s)
    for i in range(30):  # the WAL and the database must still be able to open files
        s.ctl('put', f'k{i}', 'v')
    assert 'saved snapshot to disk' in s.log()
    assert QUOTA_WARNING in s.log() and 'ulimit -n' in s.log()
    assert 'a low open file limit' in s.log()  # logged at startup
    for c in conns:
        c.close()
    assert_serving(s)
    s.stop()


def test_silent_connections_to_tls_members(t):
    """Floods the client, metrics and peer ports of three members, without a certificate."""
    fds = 400
    c = Cluster(t, 3, is_tls=True)
    conns = []
    for m in c.members:
        m.metrics_port = free_port()
        m.args = ['--listen-metrics-urls', f'http://127.0.0.1:{m.metrics_port}']
        m.prefix = ['prlimit', f'--nofile={fds}:{fds}', '--']
    c.start()
    for m in c.members:
        for port in (m.client_port, m.metrics_port, m.peer_port):
            conns += [socket.create_connection(('127.0.0.1', port), timeout=HANG_S) for _ in range(fds)]
    for i in range(20):
        c.ctl('put', f'k{i}', 'v')
    c.wait()
    assert all(open_fds(m) < fds - 60 for m in c.members)
    # A restarted member can still connect to its peers.
    c.members[0].kill()
    c.members[0].start()
    c.wait()
    c.assert_equal()
    for s in conns:
        s.close()


def test_busy_connections_stay(t):
    """Active connections stay open while silent ones are evicted for new ones."""
    fds = 400
    s = limited(t, fds)
    busy = []
    for _ in range(20):
        w = h2.Peer(s.client_port)
        busy.append((w, w.open(path='/etcdserverpb.Watch/Watch')))
        w.alive()
    silent = [socket.create_connection(('127.0.0.1', s.client_port), timeout=HANG_S) for _ in range(2 * fds)]
    assert_serving(s)
    for w, sid in busy:
        w.send(h2.frame(h2.DATA, 0, sid, h2.message(b'\x0a\x03\x0a\x01a')))
        f = w.until(lambda kind, flags, st, payload: st == sid)
        assert f is not None and f[0] in (h2.HEADERS, h2.DATA), f
        w.close()
    for c in silent:
        c.close()


def test_the_unit_allows_all_connections(t):
    unit = (ROOT / 'contrib/systemd/cairn.service.in').read_text()
    limits = (ROOT / 'src/common/base/limits.h').read_text()
    fds = int(re.search(r'^LimitNOFILE=(\d+)', unit, re.M).group(1))
    if t.run(['prlimit', f'--nofile={fds}:{fds}', 'true'], ok=False)[2] != 0:
        raise Skip('the limit of open files cannot be raised here')
    s = limited(t, fds)
    max_connections = re.search(r'LIMIT_CONNECTIONS (\d+)', limits).group(1)
    assert f'"client-connections-max":{max_connections}' in s.log()
