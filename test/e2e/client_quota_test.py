#!/usr/bin/env python3
"""One client that takes much and ends nothing: the others on the same address go on, the member has
descriptors for its log, and the log of the program says who it was."""
import pathlib
import re
import resource
import socket
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / 'lib'))
import h2raw as h2  # noqa: E402
from abuse import half_put, open_streams  # noqa: E402
from cairn_test import HANG_S, ROOT, Skip, free_port, main  # noqa: E402
from cluster import Cluster  # noqa: E402

resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
QUOTA_WARNING = 'refused or ended what a client has'


def greedy(server):
    """A connection whose answers are thrown away."""
    return h2.Peer(('127.0.0.1', server.client_port)).drain()


def open_fds(server):
    return len(list(pathlib.Path(f'/proc/{server.process.pid}/fd').iterdir()))


def assert_serving(server):
    """A call, a watch and a page of others."""
    server.ctl('put', 'a', 'b', '--command-timeout', '20s')
    assert server.json('get', 'a')['count'] == 1
    w = h2.Peer(('127.0.0.1', server.client_port))
    sid = w.open(path='/etcdserverpb.Watch/Watch')
    w.alive()  # the stream is open and says nothing for a while
    w.send(h2.frame(h2.DATA, 0, sid, h2.message(b'\x0a\x03\x0a\x01a')))  # create_request{key: a}
    f = w.until(lambda kind, flags, st, payload: st == sid and kind in (h2.DATA, h2.RST))
    assert f[0] == h2.DATA, f
    w.close()
    assert server.get('/health')[0] == 200


def test_streams_without_a_message(t):
    """285,000 on three connections."""
    s = t.server().start()
    peers = [greedy(s) for _ in range(3)]
    assert all(open_streams(p, 95_000) for p in peers)
    assert_serving(s)
    assert QUOTA_WARNING in s.log() and '--max-concurrent-streams' in s.log() and '"127.0.0.1"' in s.log()
    for p in peers:
        p.close()
    assert_serving(s)


def test_half_sent_puts(t):
    """1,060 on each of five connections, 64 KB of 1.5 MB each."""
    s = t.server().start()
    peers = [greedy(s) for _ in range(5)]
    for _ in range(1060):
        for p in peers:
            half_put(p)  # on a slow machine the member has hung up on some before all is sent: that is right, too
    assert_serving(s)
    s.ctl('put', 'large', 'x' * 100_000)
    for p in peers:
        p.close()
    assert_serving(s)


def test_hundreds_of_connections(t):
    """Of one address, none of which has much: together all that the address may have."""
    s = t.server().start()
    peers = [greedy(s) for _ in range(200)]
    for p in peers:
        open_streams(p, 1000)
    assert_serving(s)
    assert QUOTA_WARNING in s.log()
    assert sum(p.is_open() for p in peers) > 100  # who has most gives way, and no more than is needed
    for p in peers:
        p.close()


def limited(t, fds, *args):
    s = t.server(args=args)
    command = s.command
    s.command = lambda: ['prlimit', f'--nofile={fds}:{fds}', '--', *command()]
    return s.start()


def test_silent_connections(t):
    """More than there are descriptors, to every port, in silence."""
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
    for i in range(30):  # the log and the database open files meanwhile
        s.ctl('put', f'k{i}', 'v')
    assert 'saved snapshot to disk' in s.log()
    assert QUOTA_WARNING in s.log() and 'ulimit -n' in s.log()
    assert 'few files may be open' in s.log()  # at the start
    for c in conns:
        c.close()
    assert_serving(s)
    s.stop()


def test_silent_connections_to_tls_members(t):
    """To the client, the metrics and the peer port of three members, without a certificate."""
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
    # A member that comes back finds the others' peer ports.
    c.members[0].kill()
    c.members[0].start()
    c.wait()
    c.assert_equal()
    for s in conns:
        s.close()


def test_busy_connections_stay(t):
    """Whoever does something keeps its connection while silent ones are closed for new ones."""
    fds = 400
    s = limited(t, fds)
    busy = []
    for _ in range(20):
        w = h2.Peer(('127.0.0.1', s.client_port))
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
    most = re.search(r'LIMIT_CONNECTIONS (\d+)', limits).group(1)
    assert f'"client-connections-max":{most}' in s.log()


main(globals())
