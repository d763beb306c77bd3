# SPDX-License-Identifier: Apache-2.0
"""Tests that responses and log lines repeat little of a request, and that unread responses have a limit."""
import base64
import select
import socket

import pytest

import h2raw
from cairn_test import HANG_S, ROOT, free_port
from h2raw import tls_context
from http_raw import Request, post, request

RESPONSE_BYTES_MAX = 5000
LONG = 200_000


def get(port, target):
    """Sends the request second on its connection, because the first line of a connection has its own limit."""
    r = Request(port, 'GET', '/unknown')
    r.read_response()
    r.answer = None
    r.socket.sendall(f'GET {target} HTTP/1.1\r\nHost: x\r\n\r\n'.encode())
    answer = r.read_response()
    r.close()
    return answer


def size(answer):
    return len(answer.body) + sum(len(name) + len(value) for name, value in answer.headers)


def test_request_targets(t):
    metrics = free_port()
    s = t.server(args=[f'--listen-metrics-urls=http://127.0.0.1:{metrics}']).start()
    for port in (s.client_port, metrics, s.peer_port):
        for target in ('//?' + '"' * LONG, '/members/promote/' + 'x' * LONG, '/health?' + 'a' * 5000):
            answer = get(port, target)
            assert answer.status == 414 and size(answer) < RESPONSE_BYTES_MAX
    for port in (s.client_port, metrics):
        for character in '"&':  # short enough until it is escaped
            assert get(port, '//?' + character * 4000).status == 414
        assert get(port, '//health?a=b').header('Location') == '/health?a=b'
        assert get(port, '/health?' + 'a' * 4000).status == 200


def test_request_targets_over_http2(t):
    certs, port = t.dir / 'certs', free_port()
    t.run([str(ROOT / 'tools/setup/certs.sh'), str(certs)])
    s = t.server(args=['--cert-file', str(certs / 'server.crt'), '--key-file', str(certs / 'server.key')])
    s.args += ['--listen-client-urls', f'{s.url},https://127.0.0.1:{port}']
    s.start()
    peer = h2raw.Peer(port, wrap=tls_context().wrap_socket)
    block = h2raw.block((':method', 'GET'), (':scheme', 'https'), (':path', '//?' + '"' * 6000), (':authority', 'x'))
    _, body = peer.answer(peer.open(h2raw.END_HEADERS | h2raw.END_STREAM, headers=block))
    assert body == b'http: request target too long\n'


@pytest.mark.parametrize('version', ['3.5', '3.7'])
def test_errors_and_log_lines(t, version):
    s = t.server(args=[f'--compatibility-version={version}', '--host-whitelist=127.0.0.1']).start()
    text, digits = '<' * LONG, '9' * LONG
    bodies = [f'"{text}"', f'{{"limit":"{text}"}}', f'{{"limit":{digits}}}', f'{{"sort_order":"{text}"}}',
              f'{{"sort_order":{digits}}}', f'{{"key":"{text}"}}', f'{{"key":{digits}}}', f'{{"keys_only":"{text}"}}']
    answers = [post(s.client_port, '/v3/kv/range', body) for body in bodies]
    answers += [post(s.client_port, '/v3/kv/range', '{"key":"YQ=="}', [header]) for header in
                [('Grpc-Timeout', text), (f'Grpc-Metadata-{digits}-Bin', '!'), ('Host', '"' * LONG)]]
    assert all(a.status >= 400 for a in answers)
    assert [size(a) for a in answers if size(a) > RESPONSE_BYTES_MAX] == []
    assert max(map(len, s.log().splitlines())) < RESPONSE_BYTES_MAX


@pytest.mark.parametrize('kind', ['metrics', 'range'])
def test_unread_responses_are_limited(t, kind):
    """The member holds at most 16 MiB of unread responses. Above that, it rejects only their client."""
    s = t.server(args=[f'--memory-limit={128 << 20}']).start()
    assert post(s.client_port, '/v3/kv/put', {'key': 'YQ==', 'value': base64.b64encode(bytes(1 << 20)).decode()}).status == 200
    one = (b'GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n' if kind == 'metrics' else
           b'POST /v3/kv/range HTTP/1.1\r\nHost: x\r\nContent-Length: 14\r\n\r\n{"key":"YQ=="}')
    conns = []
    while not conns or conns[-1].recv(12) == b'HTTP/1.1 200':
        assert len(conns) < 400, 'no response was rejected'
        c = socket.socket()
        c.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        c.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 536)  # keeps the member's socket buffer small
        c.settimeout(HANG_S)
        c.bind(('127.0.0.2', 0))
        c.connect(('127.0.0.1', s.client_port))
        c.sendall(one * 8)
        conns.append(c)
    assert conns[-1].recv(18) == b' Too Many Requests'
    assert request(s.client_port, 'GET', '/metrics').status == 200
    assert post(s.client_port, '/v3/kv/range', {'key': 'YQ=='}).status == 200
    for c in conns:
        c.close()


def test_json_watches_wait_for_their_share(t):
    """Each JSON watch has its own copy of an event. Those above the client's share get it later."""
    s = t.server(args=[f'--memory-limit={128 << 20}']).start()
    body, conns = b'{"create_request":{"key":"YQ=="}}', []
    for _ in range(150):
        c = socket.socket()
        c.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        c.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 536)
        c.settimeout(HANG_S)
        c.bind(('127.0.0.2', 0))
        c.connect(('127.0.0.1', s.client_port))
        c.sendall(b'POST /v3/watch HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s' % (len(body), body))
        assert c.recv(12) == b'HTTP/1.1 200'
        conns.append(c)
    before = s.memory_mib()
    for key, value in (('YQ==', bytes(1 << 20)), ('Yg==', b'')):
        assert post(s.client_port, '/v3/kv/put', {'key': key, 'value': base64.b64encode(value).decode()}).status == 200
    assert s.memory_mib() - before < 80

    received = dict.fromkeys(conns[::15], 0)
    for c in set(conns) - set(received):
        c.close()
    while received:
        readable = select.select(list(received), [], [], HANG_S)[0]
        assert readable, 'a watch never received its event'
        for c in readable:
            data = c.recv(1 << 20)
            assert data
            received[c] += len(data)
            if received[c] > (1 << 20) * 4 // 3:
                del received[c]
                c.close()
