# SPDX-License-Identifier: Apache-2.0
"""Compares WebSocket on the JSON gateway with etcd 3.5, 3.6 and 3.7.

Each scenario runs on both servers and yields what the client sees. Both servers start on copies of one data directory,
so the messages are compared without masks. Run pytest with -s to print them.
"""
import json

import pytest

from grpc_client import login
from http_raw import post
from server_pair import Tally, start_pair
from websocket_client import INVALID_FRAMES, Socket, handshake

FOO = {'key': 'Zm9v'}
CREATE = {'create_request': FOO}


def watch(t, s):
    w = Socket(t, s.client_port, '/v3/watch')
    yield 'create', w.send({'create_request': {**FOO, 'watch_id': 1, 'prev_kv': True, 'progress_notify': True}}).json()
    for name, path, body in [('put', 'put', {**FOO, 'value': 'YmFy'}), ('delete', 'deleterange', FOO),
                             ('large put', 'put', {**FOO, 'value': 'QUJD' * 100000})]:
        post(s.client_port, '/v3/kv/' + path, body)
        yield name, w.json()
    yield 'progress', w.send({'progress_request': {}}).json()
    yield 'duplicate ID', w.send({'create_request': {**FOO, 'watch_id': 1}}).json()
    yield 'cancel', w.send({'cancel_request': {'watch_id': 1}}).json()
    post(s.client_port, '/v3/kv/compaction', {'revision': 4, 'physical': True})
    yield 'create in two messages', w.send('{"create_request":', '{"key":"Zm9v","start_revision":2}}').json()
    yield 'compacted', w.json()
    pong = w.send_raw(b'\x89\x82\0\0\0\0hi').frame()
    yield 'ping', (pong.opcode, pong.data)
    yield 'close', w.send_raw(b'\x88\x84\0\0\0\0\x03\xe9ok').rest()


def keepalive(t, s):
    post(s.client_port, '/v3/lease/grant', {'ID': 7, 'TTL': 60})
    w = Socket(t, s.client_port, '/v3/lease/keepalive?method=GET', header=['Grpc-Timeout: 1n'])
    yield 'keepalive', w.send({'ID': 7}).json()
    yield 'unknown lease', w.send({'ID': 8}).json()
    yield 'invalid JSON', w.send('{x').rest()


def errors(t, s):
    yield 'unknown path', [(op, data.replace(b', ', b',')) for op, data in Socket(t, s.client_port, '/v3/nope').rest()]
    for name, data in INVALID_FRAMES + [('close without a code', b'\x88\x80\0\0\0\0')]:
        yield name, [(op, payload[:2]) for op, payload in Socket(t, s.client_port, '/v3/watch').send_raw(data).rest()]
    for changes, method in [({'Sec-WebSocket-Version': '8'}, 'GET'), ({'Sec-WebSocket-Key': ''}, 'GET'), ({}, 'POST')]:
        a = handshake(s.client_port, changes, method)
        yield f'handshake {method} {changes}', (a.status, a.text, sorted(h for h in a.headers if h[0] != 'Date'))


def unary(t, s):
    for body in (FOO, {}, '{x'):
        w = Socket(t, s.client_port, '/v3/kv/deleterange').send(body)
        yield f'unary {body}', (w.json(), w.rest())


def tokens(t, s):
    for args in ['user add root:pw', 'user grant-role root root', 'auth enable']:
        s.ctl(*args.split())
    token = login(s.client_port, 'root', 'pw')
    for name, options in [('no token', {}), ('subprotocol', {'subprotocols': ['Bearer', token]}),
                          ('other subprotocol', {'header': ['Sec-WebSocket-Protocol: chat']}),
                          ('cookie', {'cookie': f'a=b; token={token}'}),
                          ('cookie overrides', {'cookie': 'token=x.1', 'subprotocols': ['Bearer', token]}),
                          ('Authorization', {'header': [f'Authorization: {token}']})]:
        w = Socket(t, s.client_port, '/v3/watch', **options)
        yield name, (w.ws.getheaders().get('sec-websocket-protocol'), w.send(CREATE).json())


@pytest.mark.parametrize('version', ['3.5', '3.6.0', '3.6', pytest.param('3.7', marks=pytest.mark.ci)])
def test_websocket(t, version):
    pair = start_pair(t, version)
    count = Tally(f'WebSocket, {version}')
    # The other releases never respond to a unary call, because they wait for the end of its body.
    for scenario in [unary] if version == '3.6.0' else [watch, keepalive, errors, tokens]:
        ours, theirs = [list(scenario(t, s)) for s in pair]
        for (name, a), (_, b) in zip(ours, theirs, strict=True):
            print(f'{name}: {"equal" if a == b else "DIFFERENT"}: {json.dumps(a, default=repr)[:240]}')
            count.add(name, a, b)
    count.done()
