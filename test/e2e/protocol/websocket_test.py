# SPDX-License-Identifier: Apache-2.0
"""Tests WebSocket on the JSON gateway (client-api 5.1): calls, framing, limits, authentication and the Origin check.
test/interop/websocket_comparison_test.py compares it with etcd.
"""
import base64
import hashlib
import json
import socket
import ssl

import pytest
import websocket
from websocket import ABNF

from accounts import audited, lines
from cairn_test import HANG_S, ROOT, b64, free_port, until
from grpc_client import login
from http_raw import post
from websocket_client import HANDSHAKE, INVALID_FRAMES, Socket, handshake

KEY, MB = {'key': b64('foo')}, 1 << 20
CREATE = {'create_request': KEY}
WATCHERS = 'etcd_debugging_mvcc_watcher_total'
SMALL_WINDOW = [(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536), (socket.SOL_SOCKET, socket.SO_SNDBUF, 65536)]


def put(s, key, value):
    assert post(s.client_port, '/v3/kv/put', {'key': b64(key), 'value': b64(value)}).status == 200


def watch(t, s, **options):
    w = Socket(t, s.client_port, '/v3/watch', **options).send(CREATE)
    assert w.result().keys() == {'header', 'created'}
    return w


def handshake_status(t, port, **options):
    try:
        return Socket(t, port, '/v3/watch', **options).ws.status
    except websocket.WebSocketBadStatusException as e:
        return e.status_code


def flood(w, request):
    """Repeats a frame without reading until the server stops reading too. Then checks that each gets its response."""
    f = w.send_raw(request).frame()
    response = ABNF(1, 0, 0, 0, f.opcode, 0, f.data).format()
    batch, sent = request * 512, 0
    w.ws.settimeout(1)
    with pytest.raises(TimeoutError):
        while sent < 256 * MB:  # far more than the sockets can buffer
            sent += w.ws.sock.send(batch[sent % len(batch):])
    w.ws.settimeout(HANG_S)
    expected = response * (sent // len(request))
    with w.ws.sock.makefile('rb') as stream:
        is_complete = stream.read(len(expected)) == expected
    assert is_complete


def test_watch(t):
    s = t.server().start()
    w = watch(t, s)
    assert w.send({'create_request': {'key': b64(b'big'), 'watch_id': 7}}).result()['watch_id'] == '7'
    put(s, b'foo', b'bar')
    assert w.result()['events'][0]['kv']['value'] == b64(b'bar')
    put(s, b'big', b'x' * MB)  # Vitastor cannot reassemble fragments, so this must be one frame too
    assert w.result()['events'][0]['kv']['value'] == b64(b'x' * MB)
    progress = w.send({'progress_request': {}}).result()
    assert (progress['watch_id'], progress['header']['revision']) == ('-1', '3')
    assert w.send({'cancel_request': {'watch_id': 7}}).result()['canceled']
    assert s.metric(WATCHERS) == 1
    assert w.send_raw(b'\x88\x84\0\0\0\0\x03\xe9ok').rest() == [(ABNF.OPCODE_CLOSE, b'\x03\xe9')]
    watch(t, s).ws.shutdown()  # without a close frame
    until('the watchers are canceled', lambda: s.metric(WATCHERS) == 0)


def test_keepalive_and_snapshot(t):
    s = t.server().start()
    post(s.client_port, '/v3/lease/grant', {'ID': 7, 'TTL': 60})
    w = Socket(t, s.client_port, '/v3beta/lease/keepalive').send({'ID': 7}, {'ID': 8})
    assert [w.result().get('TTL'), w.result().get('TTL')] == ['60', None]
    assert w.send('{invalid').rest() == []
    frames = Socket(t, s.client_port, '/v3/maintenance/snapshot').send({}).rest()
    data = b''.join(base64.b64decode(json.loads(text)['result']['blob']) for _, text in frames)
    assert hashlib.sha256(data[:-32]).digest() == data[-32:]


def test_unary_calls_and_errors(t):
    s = t.server().start()
    w = Socket(t, s.client_port, '/v3/kv/put?method=DELETE').send('{"key":', '"Zm9v"}', {'key': b64(b'ignored')})
    assert w.json()['header']['revision'] == '2' and w.rest() == []
    assert post(s.client_port, '/v3/kv/range', {'key': 'AA==', 'range_end': 'AA=='}).json['count'] == '1'
    for path, body in [('kv/range', KEY), ('kv/range', {}), ('kv/range', '{x'), ('kv/range', {'key': 1})]:
        w = Socket(t, s.client_port, '/v3/' + path).send(body)
        assert w.rest() == [(ABNF.OPCODE_TEXT, post(s.client_port, '/v3/' + path, body).body)]
    assert Socket(t, s.client_port, '/v3/nope').rest() == [(ABNF.OPCODE_TEXT, b'{"code":5,"message":"Not Found"}')]


def test_invalid_handshakes(t):
    port = t.server().start().client_port
    for changes in [{'Sec-WebSocket-Version': '8'}, {'Sec-WebSocket-Key': ''}, {'Sec-WebSocket-Key': 'c2hvcnQ='}]:
        a = handshake(port, changes)
        assert (a.status, a.header('Sec-Websocket-Version')) == (400, '13'), changes
    assert handshake(port, {}, body=b'\x81\x80\0\0\0\0').status == 400
    assert handshake(port, {}, method='POST').status == 405
    assert handshake(port, {'Upgrade': 'h2c'}).status == 501  # an ordinary GET


def test_frames_directly_after_the_handshake(t):
    s = t.server().start()
    head = 'GET /v3/kv/put HTTP/1.1\r\nHost: x\r\n' + ''.join(f'{k}: {v}\r\n' for k, v in HANDSHAKE.items()) + '\r\n'
    with socket.create_connection(('127.0.0.1', s.client_port), timeout=HANG_S) as c:
        c.sendall(head.encode() + ABNF.create_frame(json.dumps(KEY), ABNF.OPCODE_TEXT).format())
        response = c.makefile('rb').read()
    assert b'Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n' in response  # the example of RFC 6455
    assert b'"revision":"2"' in response


def test_fragments_and_pings(t):
    w = Socket(t, t.server().start().client_port, '/v3/watch')
    text = json.dumps(CREATE).encode()
    frames = [(text[:5], ABNF.OPCODE_BINARY, 0), (b'p' * 125, ABNF.OPCODE_PING, 1), (b'', ABNF.OPCODE_CONT, 0),
              (b'unsolicited', ABNF.OPCODE_PONG, 1), (text[5:], ABNF.OPCODE_CONT, 1)]
    for byte in b''.join(ABNF.create_frame(*f).format() for f in frames):
        w.send_raw(bytes([byte]))
    pong = w.frame()
    assert (pong.opcode, pong.data) == (ABNF.OPCODE_PONG, b'p' * 125)
    assert w.result()['created']
    w.send('', json.dumps(CREATE) * 2)
    assert [w.result()['watch_id'], w.result()['watch_id']] == ['1', '2']


def test_invalid_frames(t):
    s = t.server().start()
    for name, data in INVALID_FRAMES + [('length of 2^63', b'\x81\xff\x80' + bytes(11))]:
        frames = watch(t, s).send_raw(data).rest()
        assert [(opcode, payload[:2]) for opcode, payload in frames] == [(ABNF.OPCODE_CLOSE, b'\x03\xea')], name
    until('the watchers are canceled', lambda: s.metric(WATCHERS) == 0)


def test_oversized_messages(t):
    s = t.server(args=['--max-request-bytes=1024']).start()
    limit = 2 * (1024 + 512 * 1024)
    # The frame announces 1 TiB. It is rejected at the first byte above the limit.
    endless = b'\x81\xff' + (1 << 40).to_bytes(8, 'big') + bytes(4) + b'{"key":"'.ljust(limit + 1, b'A')
    error = {'code': 8, 'message': f'grpc: received message larger than max ({limit + 1} vs. {limit})'}
    w = Socket(t, s.client_port, '/v3/kv/put').send_raw(endless)
    assert w.json() == error and w.rest() == []
    w = Socket(t, s.client_port, '/v3/watch').send_raw(endless)
    assert w.json() == {'error': error} and w.rest() == []
    w = Socket(t, s.client_port, '/v3/kv/put').send({**KEY, 'value': b64(b'x' * 2048)})
    assert w.json()['message'] == 'etcdserver: request is too large'
    w = watch(t, s)
    for _ in range(5):  # the limit applies to each message, not to their sum
        assert w.send({'progress_request': {}, 'padding': 'x' * (limit // 2)}).result()['watch_id'] == '-1'


def test_unfinished_messages_are_charged(t):
    s = t.server(args=['--memory-limit=268435456']).start()
    before = s.memory_mib()
    start = b'\x01\xff' + (3 * MB).to_bytes(8, 'big') + bytes(4) + b'{"key":"'.ljust(3 * MB, b'A')
    sockets = [Socket(t, s.client_port, '/v3/kv/put') for _ in range(64)]
    answered = 0
    for w in sockets:
        try:
            frame = w.send_raw(start + b'\x89\x80\0\0\0\0').frame()
            answered += frame is not None and frame.opcode == ABNF.OPCODE_PONG
        except (BrokenPipeError, ConnectionResetError):
            pass
    assert 0 < answered < len(sockets)
    assert s.memory_mib() < before + 128
    put(s, b'foo', b'bar')


@pytest.mark.nightly
def test_incomplete_requests_time_out(t):
    """Takes 60 s. An idle watch stays open."""
    s = t.server().start()
    idle = watch(t, s).send(' ' * 8192)
    silent = Socket(t, s.client_port, '/v3/kv/put')
    partial = watch(t, s).send('{"create_request":')
    for w in silent, partial:
        w.ws.settimeout(60 + HANG_S)
    assert silent.json() == {'code': 4, 'message': 'timed out waiting for the request'}
    assert silent.rest() == partial.rest() == []
    assert idle.send({'progress_request': {}}).result()['watch_id'] == '-1'


def test_clients_that_do_not_read(t):
    """Unread output uses little memory, delays no other client, and is complete when the client reads it."""
    s = t.server().start()
    value = b'0123456789abcdef' * (MB // 16)
    for i in range(24):
        put(s, b'k%02d' % i, value)
    before = s.memory_mib()
    everything = {'key': b64(b'k'), 'range_end': b64(b'l')}
    ranges = [Socket(t, s.client_port, '/v3/kv/range', sockopt=SMALL_WINDOW).send(everything) for _ in range(4)]
    watches = [Socket(t, s.client_port, '/v3/watch', sockopt=SMALL_WINDOW) for _ in range(4)]
    for w in watches:
        w.send({'create_request': {**everything, 'start_revision': 1}})
    flood(watch(t, s, sockopt=SMALL_WINDOW), ABNF.create_frame(bytes(125), ABNF.OPCODE_PING).format())
    flood(watch(t, s, sockopt=SMALL_WINDOW), ABNF.create_frame('{"progress_request":{}}', ABNF.OPCODE_TEXT).format())
    assert s.memory_mib() < before + 128
    put(s, b'other', b'client')
    frames = list(iter(ranges[0].frame, None))
    assert [(f.opcode, f.fin) for f in frames] == [(1, 0)] + [(0, 0)] * (len(frames) - 2) + [(0, 1)]
    assert [kv['value'] for kv in json.loads(b''.join(f.data for f in frames))['kvs']] == [b64(value)] * 24
    events = []
    while len(events) < 24:
        events += watches[0].result().get('events', [])
    assert [e['kv']['key'] for e in events] == [b64(b'k%02d' % i) for i in range(24)]


def test_shutdown(t):
    s = t.server().start()
    w = watch(t, s)
    s.stop()
    assert w.json()['error']['code'] == 14
    assert w.rest() == []


def test_tokens_and_audit(t):
    s = audited(t)
    for args in ['user add root:pw', 'user grant-role root root', 'user add guest:pw', 'auth enable']:
        s.ctl(*args.split())
    root, guest = login(s.client_port, 'root', 'pw'), login(s.client_port, 'guest', 'pw')

    def put_error(**options):
        return Socket(t, s.client_port, '/v3/kv/put', **options).send(KEY).json().get('message')

    assert put_error(subprotocols=['Bearer', root]) is None
    assert put_error(cookie=f'xtoken=1; token="{root}"; a=b', subprotocols=['Bearer', guest]) is None
    assert put_error(subprotocols=['Bearer', guest]) == 'etcdserver: permission denied'
    assert put_error(cookie='token=forged.1') == 'etcdserver: invalid auth token'
    assert put_error() == put_error(header=[f'Authorization: {root}']) == 'etcdserver: user name is empty'
    watch(t, s, subprotocols=['Bearer', root])
    denied = Socket(t, s.client_port, '/v3/watch', subprotocols=['Bearer', guest]).send(CREATE).result()
    assert 'permission denied' in denied['cancel_reason']
    s.stop()
    assert [len(lines(s, op='KV/Put', user=user)) for user in ('root', 'guest')] == [2, 1]


def test_origin(t):
    listed, other = 'http://app.example:8080', 'http://evil.example'
    port = t.server(name='open').start().client_port
    assert handshake_status(t, port, origin=other) == 101
    assert handshake_status(t, port, origin=other, cookie='theme=dark') == 101
    assert handshake_status(t, port, origin=other, cookie='token=x') == 403
    assert handshake_status(t, port, origin=f'http://127.0.0.1:{port}', cookie='token=x') == 101
    assert handshake_status(t, port, suppress_origin=True, cookie='token=x') == 101
    port = t.server(name='restricted', args=['--cors', listed, '--host-whitelist', '127.0.0.1']).start().client_port
    for origin in (listed, f'http://127.0.0.1:{port}'):
        assert handshake_status(t, port, origin=origin) == 101, origin
    for origin in (other, 'null', listed + '0', 'http://127.0.0.1', f'http://127.0.0.1:{port}.evil.example'):
        assert handshake_status(t, port, origin=origin) == 403, origin
    assert handshake_status(t, port, origin=listed, cookie='token=x') == 403
    assert handshake_status(t, port, origin=other, host='evil.example') == 421  # DNS rebinding


def test_client_certificate(t):
    certs, port = t.dir / 'certs', free_port()
    t.run([str(ROOT / 'tools/setup/certs.sh'), str(certs)])
    s = t.server(args=['--cert-file', str(certs / 'server.crt'), '--key-file', str(certs / 'server.key'),
                       '--trusted-ca-file', str(certs / 'ca.crt'), '--client-cert-auth'])
    s.args += ['--listen-client-urls', f'{s.url},https://127.0.0.1:{port}']
    s.start()
    tls = {'scheme': 'wss', 'sslopt': {'cert_reqs': ssl.CERT_NONE, 'certfile': str(certs / 'client.crt'),
                                       'keyfile': str(certs / 'client.key')}}
    w = Socket(t, port, '/v3/watch', suppress_origin=True, **tls).send(CREATE)
    assert w.result()['created']
    put(s, b'foo', b'x' * MB)
    assert w.result()['events'][0]['kv']['value'] == b64(b'x' * MB)
    assert handshake_status(t, port, origin=f'https://127.0.0.1:{port}', **tls) == 101
    for origin in ('https://evil.example', f'http://127.0.0.1:{port}'):
        assert handshake_status(t, port, origin=origin, **tls) == 403, origin
    for args in ['user add root:pw', 'user grant-role root root', 'auth enable']:
        s.ctl(*args.split())
    assert handshake_status(t, port, suppress_origin=True, **tls) == 400  # the common name would be ignored
