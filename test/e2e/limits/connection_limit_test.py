# SPDX-License-Identifier: Apache-2.0
"""Tests that at the connection limit, a new address displaces the address with the most connections."""
import socket

import pytest

import h2raw
from cairn_test import HANG_S, ROOT, free_port
from h2raw import tls_context
from proxy import Proxy

FDS = 300  # allows 132 client connections and 18 peer connections
FLOOD, OTHER = '127.0.0.2', '127.0.0.3'
GET = b'GET /version HTTP/1.1\r\nHost: x\r\n\r\n'
WATCH = h2raw.frame(h2raw.HEADERS, h2raw.END_HEADERS, 1, h2raw.request('/etcdserverpb.Watch/Watch'))
# State: (bytes to send, whether the server responds to them).
STATES = {
    'silent': (b'', False),
    'keep-alive': (GET, True),
    'in-headers': (GET + GET[:-2], True),
    'in-body': (b'POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 9\r\n\r\n{', True),
    'unread': (b'GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n' * 3, True),
    'closing': (b'GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n', True),
    'watch': (h2raw.PREFACE + h2raw.settings() + WATCH, True),
    'websocket': (b'GET /v3/watch HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n'
                  b'Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n', True),
}


@pytest.fixture
def conns():
    sockets = []
    yield sockets
    for c in sockets:
        c.close()


def connect(conns, port, source):
    c = socket.socket()
    conns.append(c)
    c.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    c.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 536)  # keeps the server's socket buffer small
    c.settimeout(HANG_S)
    c.bind((source, 0))
    c.connect(('127.0.0.1', port))
    return c


def flood(conns, port, state, source=FLOOD, count=FDS):
    data, has_response = STATES[state]
    for _ in range(count):
        c = connect(conns, port, source)
        try:
            c.sendall(data)
            if has_response:
                c.recv(1)
        except ConnectionError:
            pass  # rejected at the limit


def is_served(c):
    try:
        c.sendall(GET)
        return c.recv(9) == b'HTTP/1.1 '
    except ConnectionError:
        return False


def assert_admitted(conns, port, state):
    """Five connections of another address are admitted, and stay open while the flood continues."""
    flood(conns, port, state)
    others = [connect(conns, port, OTHER) for _ in range(5)]
    flood(conns, port, state)
    assert all(map(is_served, others))


def limited(t):
    """Returns a program that runs cairn with FDS descriptors."""
    path = t.dir / 'limited'
    path.write_text(f'#!/bin/sh\nulimit -n {FDS}\nexec {t.bin("cairn")} "$@"\n')
    path.chmod(0o755)
    return path


@pytest.mark.nightly
@pytest.mark.parametrize('state', STATES)
def test_member(t, conns, state):
    s = t.server(binary=limited(t)).start()
    assert_admitted(conns, s.client_port, state)
    assert_admitted(conns, s.peer_port, state)
    s.ctl('put', 'a', 'b')
    assert f'"remote-address":"{FLOOD}"' in s.log()


@pytest.mark.parametrize('kind', ['grpc-proxy', 'gateway'])
@pytest.mark.parametrize('state', ['keep-alive', 'watch'])
def test_proxies(t, conns, kind, state):
    assert_admitted(conns, Proxy(t, kind, t.server().start().endpoint, binary=limited(t)).port, state)


@pytest.mark.parametrize('kind', ['member', 'gateway'])
def test_more_addresses_than_connections(t, conns, kind):
    port = (t.server(binary=limited(t)).start().client_port if kind == 'member' else
            Proxy(t, kind, t.server().start().endpoint, binary=limited(t)).port)
    for i in range(200):
        flood(conns, port, 'websocket', f'127.0.1.{i + 1}', 1)
    assert is_served(connect(conns, port, OTHER))


def tls_args(t, prefix=''):
    certs = t.dir / 'certs'
    t.run([str(ROOT / 'tools/setup/certs.sh'), str(certs)])
    context = tls_context(certs)
    context.set_alpn_protocols(['http/1.1'])
    return context, [f'--{prefix}cert-file={certs}/server.crt', f'--{prefix}key-file={certs}/server.key',
                     f'--{prefix}trusted-ca-file={certs}/ca.crt', f'--{prefix}client-cert-auth']


@pytest.mark.parametrize('source', [FLOOD, OTHER])
def test_plaintext_ports_do_not_lock_out_certificates(t, conns, source):
    """This also holds for clients at the flood's own address."""
    context, args = tls_args(t)
    port, metrics = free_port(), free_port()
    s = t.server(binary=limited(t), args=[*args, f'--listen-metrics-urls=http://127.0.0.1:{metrics}'])
    s.args += [f'--listen-client-urls={s.url},https://127.0.0.1:{port}']
    s.start()
    for flooded, state in ((metrics, 'keep-alive'), (s.client_port, 'websocket')):
        flood(conns, flooded, state)
        idle, before_handshake = context.wrap_socket(connect(conns, port, source)), connect(conns, port, source)
        conns.append(idle)
        assert is_served(idle) and idle.recv(1 << 16)
        flood(conns, flooded, state)
        conns.append(context.wrap_socket(before_handshake))
        assert is_served(conns[-1]) and is_served(idle)


def test_verified_peers_are_never_displaced(t, conns):
    context, args = tls_args(t, 'peer-')
    s = t.server(binary=limited(t), args=args)
    url = f'https://127.0.0.1:{s.peer_port}'
    s.args += [f'--listen-peer-urls={url}', f'--initial-advertise-peer-urls={url}', f'--initial-cluster=default={url}']
    s.start()
    peers = [context.wrap_socket(connect(conns, s.peer_port, '127.0.0.1')) for _ in range(4)]
    conns += peers
    for c in peers:
        assert is_served(c) and c.recv(1 << 16)
    for i in range(100):
        flood(conns, s.peer_port, 'silent', f'127.0.1.{i + 1}', 1)
    conns.append(context.wrap_socket(connect(conns, s.peer_port, OTHER)))
    assert is_served(conns[-1]) and all(map(is_served, peers))
