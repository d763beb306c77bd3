# SPDX-License-Identifier: Apache-2.0
"""Regression tests for small requests that used to be expensive for the member. test/fuzz/cost.h searches for more."""
import signal
import socket
import time

import pytest

import h2raw
from api import AUTH, ELECTION, HEALTH, KV, LEASE, LOCK, WATCH, compare, field, op_put, op_range, op_txn, pb, tree, txn
from cairn_test import HANG_S, ROOT, free_port, until
from cluster import Cluster
from grpc_client import Client, user
from h2raw import tls_context
from http_raw import Request, post

ANONYMOUS = (3, 'etcdserver: user name is empty')
DENIED = (7, 'etcdserver: permission denied')


def test_unauthorized_requests_never_reach_the_log(t):
    cluster = Cluster(t, args=['--bcrypt-cost=4']).start()
    first = Client(cluster.members[0].client_port)
    first.fill(b'k', 4000)
    first.add_user('nobody')
    first.enable_auth()
    port = cluster.members[0].client_port
    root, unprivileged = user(port, 'root'), user(port, 'nobody')
    requests = [
        (KV + 'Put', pb.PutRequest(key=b'k', value=b'x' * 1_000_000)),
        (KV + 'DeleteRange', pb.DeleteRangeRequest(key=b'k', range_end=b'l', prev_kv=True)),
        (KV + 'Txn', txn(success=tree(op_txn(txn([compare(b'k', b'l')])), 30, 30, 30))),
        (AUTH + 'UserAdd', pb.AuthUserAddRequest(name='u' * 30_000, password='password')),
        (AUTH + 'UserChangePassword', pb.AuthUserChangePasswordRequest(name='root', hashedPassword='x' * 100_000)),
        (AUTH + 'UserGet', pb.AuthUserGetRequest(name='u' * 100_000)),
        (AUTH + 'RoleAdd', pb.AuthRoleAddRequest(name='r' * 30_000)),
        (AUTH + 'AuthDisable', b''),
    ]
    before = root.log_position()
    for member in cluster.members:
        anonymous, denied = Client(member.client_port), Client(member.client_port, unprivileged.token)
        for path, body in requests:
            assert anonymous.outcome(path, body) == ANONYMOUS, path
            assert denied.outcome(path, body) == DENIED, path
        assert anonymous.outcome(KV + 'Txn', txn(success=tree(op_txn(txn()), 30, 30))) == ANONYMOUS
        for path in (LOCK + 'Lock', LOCK + 'Unlock', ELECTION + 'Campaign'):
            assert anonymous.outcome(path, pb.LockRequest(name=b'n' * 100_000, lease=7))[1] == ANONYMOUS[1], path
        assert anonymous.outcome(AUTH + 'AuthStatus')[0] == 0
    assert root.log_position() == before


def test_names_that_the_database_cannot_store_are_not_proposed(t):
    c = Client(t.server().start().client_port)
    for method, kind in (('UserAdd', 'user'), ('RoleAdd', 'role')):
        assert c.outcome(AUTH + method, name='n' * 32768)[0] == 0
        before = c.log_position()
        assert c.outcome(AUTH + method, name='n' * 32769) == (3, f'{kind} name is too long: use at most 32768 bytes')
        assert c.log_position() == before


def test_the_work_of_a_txn_is_limited_in_every_branch(t):
    c = Client(t.server().start().client_port)
    c.fill(b'k', 20_000)
    c.put(b'v', b'1')
    before = c.log_position()
    scans = [op_txn(txn([compare(b'k', b'l')])), op_range(b'k', b'l', revision=2, count_only=True),
             op_range(b'k', b'l', limit=1, min_mod_revision=1 << 40)]
    for op in scans:
        for first in (compare(b'v', target='VALUE'), compare(b'missing')):
            code, text = c.outcome(KV + 'Txn', txn([first], tree(op, 40, 40), [op_put(b'a', b'b')]))
            assert code == 8 and 'so many keys' in text, (code, str(text)[:200])
    assert c.log_position() == before
    assert c.outcome(KV + 'Txn', txn([compare(b'v', target='VALUE')], scans))[0] == 0


def test_the_work_limit_covers_entries_that_are_not_applied_yet(t):
    """Each Txn is cheap on the empty store, and they arrive at different members."""
    cluster = Cluster(t).start()
    first, second = (Client(m.client_port) for m in cluster.members[:2])
    puts = [op_put(b'k%d' % i, b'') for i in range(60_000)]
    while len(puts) > 40:
        puts = [op_txn(txn(success=puts[i:i + 40])) for i in range(0, len(puts), 40)]
    compares = txn(success=tree(op_txn(txn([compare(b'k', b'l')] * 40)), 38, 40))
    assert 'same keys so often' in second.outcome(KV + 'Txn', compares)[1]
    calls = first.start(KV + 'Txn', txn(success=puts)), second.start(KV + 'Txn', compares)
    assert [call.outcome()[0] for call in calls] == [0, 8]
    assert second.call(KV + 'Txn', txn([compare(b'k', b'l')] * 10, [op_put(b'a', b'')])).succeeded


def start_tls(t, *args):
    certs = t.dir / 'certs'
    t.run([str(ROOT / 'tools/setup/certs.sh'), str(certs)])
    port = free_port()
    server = t.server(args=['--cert-file', str(certs / 'server.crt'), '--key-file', str(certs / 'server.key'), *args])
    server.args += ['--listen-client-urls', f'{server.url},https://127.0.0.1:{port}']
    return server.start(), h2raw.Peer(port, wrap=tls_context().wrap_socket)


def test_headers_of_json_watches_are_charged(t):
    server, peer = start_tls(t, '--memory-limit=268435456')
    before = server.memory_mib()
    head = h2raw.block((':method', 'POST'), (':scheme', 'https'), (':path', '/v3/watch'), (':authority', 'localhost'))
    entry = b'\x40\x03via' + h2raw.number(4000, 7) + b'a' * 4000  # into the HPACK table
    for i in range(400):
        stream = peer.open(headers=head + (entry if i == 0 else b'') + b'\xbe' * 240)
        peer.send(h2raw.frame(h2raw.DATA, h2raw.END_STREAM, stream, b'{"create_request":{"key":"aw=="}}'))
        peer.alive()
    assert server.memory_mib() - before < 64
    assert server.get('/health')[0] == 200


def test_input_of_paused_streams_is_charged(t):
    """A stream with an unknown token waits for the login to be applied, and its window is 1 MiB."""
    server, peer = start_tls(t, '--memory-limit=268435456', '--bcrypt-cost=4')
    Client(server.client_port).enable_auth()
    peer.send(h2raw.frame(h2raw.SETTINGS, h2raw.ACK, 0))
    for _ in range(40):
        stream = peer.open(headers=h2raw.request('/etcdserverpb.Watch/Watch', ('token', 'x.99999999'), scheme='https'))
        peer.send(h2raw.frame(h2raw.DATA, 0, stream, h2raw.message(b'\x22\x00' * 8000)) * 60)
    peer.alive()
    assert 'bytes of unfinished requests' in server.log()


def test_health_checks_cannot_fill_the_request_queue(t):
    """Without a quorum, each abandoned check used to leave a read in the queue, and then /livez failed."""
    certs, port = t.dir / 'certs', free_port()
    t.run([str(ROOT / 'tools/setup/certs.sh'), str(certs)])
    cluster = Cluster(t, size=2)
    member, other = cluster.members
    # The long election timeout keeps the reads waiting for the whole test.
    member.args += ['--cert-file', str(certs / 'server.crt'), '--key-file', str(certs / 'server.key'),
                    '--listen-client-urls', f'{member.url},https://127.0.0.1:{port}', '--election-timeout=20000']
    cluster.start()
    other.process.send_signal(signal.SIGSTOP)
    head = h2raw.block((':method', 'GET'), (':scheme', 'https'), (':path', '/readyz/linearizable_read'), (':authority', 'x'))
    cancel = h2raw.CANCEL.to_bytes(4, 'big')
    checks = b''.join(h2raw.frame(h2raw.HEADERS, h2raw.END_HEADERS | h2raw.END_STREAM, stream, head) +
                      h2raw.frame(h2raw.RST, 0, stream, cancel) for stream in range(1, 10_000, 2))
    for _ in range(14):  # 70,000 checks; the queue holds 65,536 requests
        peer = h2raw.Peer(port, wrap=tls_context().wrap_socket)
        peer.send(checks)
        peer.alive()
        peer.close()
    assert member.get('/livez')[:2] == (200, 'ok\n')
    assert Client(member.client_port).outcome(KV + 'Range', key=b'k', serializable=True)[0] == 0
    assert member.memory_mib() < 64
    waiting = [Request(member.client_port, 'GET', '/readyz/linearizable_read') for _ in range(3)]
    other.process.send_signal(signal.SIGCONT)
    for r in waiting:
        assert r.read_response().status == 200


def open_calls(member, path):
    label = f'grpc_method="{path.split("/")[-1]}"'
    signs = {'grpc_server_started_total': 1, 'grpc_server_handled_total': -1}
    return sum(signs.get(line.split('{')[0], 0) * float(line.split()[-1])
               for line in member.get('/metrics')[1].splitlines() if label in line)


def send_calls(port, path, body, count):
    """Returns the connection after the member has read all calls."""
    peer = h2raw.Peer(port)
    head, data = h2raw.request(path), h2raw.message(body)

    def acknowledged():
        return peer.until(lambda kind, flags, *_: kind == h2raw.SETTINGS and flags & h2raw.ACK)

    assert acknowledged()
    for first in range(1, 2 * count, 4000):
        peer.send(b''.join(h2raw.frame(h2raw.HEADERS, h2raw.END_HEADERS, stream, head) +
                           h2raw.frame(h2raw.DATA, h2raw.END_STREAM, stream, data)
                           for stream in range(first, first + 4000, 2)) + h2raw.settings())
        assert acknowledged()
    return peer


@pytest.mark.nightly
def test_anonymous_calls_cannot_fill_the_request_queue(t):
    """Without a quorum they wait in the queue. Each connection stays within the share that it has when it is opened."""
    calls = [(LOCK + 'Lock', pb.LockRequest(name=b'l', lease=7)), (KV + 'Range', pb.RangeRequest(key=b'k')),
             (LEASE + 'LeaseKeepAlive', pb.LeaseKeepAliveRequest(ID=7)), (AUTH + 'Authenticate', pb.AuthenticateRequest(name='root', password='x'))]
    cluster = Cluster(t, size=2, args=['--bcrypt-cost=4', '--election-timeout=5000']).start()
    Client(cluster.members[0].client_port).enable_auth()
    for path, body in calls:
        member = until('a leader', lambda: [m for m in cluster.members if 'etcd_server_is_leader 1' in m.get('/metrics')[1]])[0]
        other = next(m for m in cluster.members if m is not member)
        root = user(member.client_port, 'root')
        root.put(b'k', b'v')
        other.process.send_signal(signal.SIGSTOP)
        peers = [send_calls(member.client_port, path, body, count) for count in (30_000, 24_000, 16_000)]
        assert member.get('/livez')[0] == 200, path
        assert root.outcome(KV + 'Range', key=b'k', serializable=True)[0] == 0, path
        assert 'Lock' not in path or member.memory_mib() < 100
        for peer in peers:
            peer.close()
        until('the calls have ended', lambda: open_calls(member, path) == 0)
        other.process.send_signal(signal.SIGCONT)
        root.close()


def test_concurrent_scrapes_share_one_rendering(t):
    """The page counts the scrapes before it, so pages with the same count come from the same rendering."""
    server = t.server().start()

    def count_in_scrape_after(head_requests):
        request = b' /metrics HTTP/1.1\r\nHost: x\r\n'
        with socket.create_connection(('127.0.0.1', server.client_port), HANG_S) as s:
            s.sendall((b'HEAD' + request + b'\r\n') * head_requests + b'GET' + request + b'Connection: close\r\n\r\n')
            name = b'promhttp_metric_handler_requests_total{code="200"}'
            return [int(line.split()[1]) for line in s.makefile('rb') if line.startswith(name)]

    assert count_in_scrape_after(20) == [0]
    assert count_in_scrape_after(0) == [21]


def test_one_connection_cannot_fill_the_login_queue(t):
    port = t.server().start().client_port
    Client(port).enable_auth()
    flood, other = h2raw.Peer(port), Client(port)
    streams = [flood.call(pb.AuthenticateRequest(name='root', password=f'wrong{i}'), AUTH + 'Authenticate') for i in range(3000)]
    assert 'too many requests' in flood.wait(streams[-1]).status[1]
    for call in [other.start(AUTH + 'Authenticate', name='root', password='root') for _ in range(20)]:
        call.result()
    assert flood.wait(flood.call(b'', HEALTH + 'Check')).status[0] == 0
    assert flood.streams[streams[500]].status is None  # the other connection did not wait for the backlog


@pytest.mark.nightly
def test_streams_that_end_while_their_token_waits(t):
    """The token names a login that is not applied yet. Each stream loses its leader during that wait."""
    cluster = Cluster(t, args=['--bcrypt-cost=4', '--heartbeat-interval=20', '--election-timeout=150']).start()
    leader = cluster.leader()
    member = next(m for m in cluster.members if m is not leader)
    Client(member.client_port).enable_auth()
    peer, headers = h2raw.Peer(member.client_port), [('hasleader', 'true'), ('token', 'a.999999999')]
    streams = [peer.call(field(1, 1), path, 0, headers) for path in (LEASE + 'LeaseKeepAlive', WATCH)]
    assert peer.wait(peer.call(b'', AUTH + 'AuthStatus')).status[0] == 0  # the member has started the streams
    for m in cluster.members:
        if m is not member:
            m.kill()
    for stream in streams:
        peer.wait(stream)
    for _ in range(10):  # these calls reuse the memory of the ended ones
        peer.open()
    for _ in range(30):  # longer than the wait for a token
        assert member.get('/version', timeout=10)[0] == 200
        time.sleep(0.05)
    assert member.stop() in (0, -signal.SIGTERM)


def test_a_rejected_json_header_is_not_recorded_as_a_request(t):
    """Its latency would be the machine's uptime."""
    server = t.server(args=['--metrics=extensive']).start()
    assert post(server.client_port, '/v3/kv/range', b'{"key":"YQ=="}', [('Grpc-Metadata-X-Bin', '!')]).status == 400
    recorded = [line for line in server.get('/metrics')[1].splitlines()
                if line.startswith(('grpc_server_handled_total', 'grpc_server_handling_seconds_sum')) and '"Range"' in line]
    assert recorded and all(float(line.split()[-1]) == 0 for line in recorded), recorded
