# SPDX-License-Identifier: Apache-2.0
"""Distributed tracing: sampling, stages, confidentiality, the bounded queue, and collectors that misbehave.

test/interop/tracing_comparison_test.py compares the spans with etcd's.
"""
import re
import signal
import socket
import threading
import time

import pytest

import h2raw as h2
import name_server
from api import KV, WATCH, create_watch, field, fields
from cairn_test import free_port, until
from cluster import Cluster
from grpc_client import Client, Status

STAGES = ['queue', 'wal', 'replication', 'apply']
WARNING = 'cannot export traces'
PARENT = '00f067aa0ba902b7'


def respond(stream, body=h2.message(b''), status='0', text=''):
    return (h2.frame(h2.HEADERS, h2.END_HEADERS, stream, h2.block((':status', '200'), ('content-type', 'application/grpc'))) +
            h2.frame(h2.DATA, 0, stream, body) +
            h2.frame(h2.HEADERS, h2.END_HEADERS | h2.END_STREAM, stream, h2.block(('grpc-status', status), ('grpc-message', text))))


def decode_span(data):
    f = fields(data)
    d = dict(f)
    attributes = {a[1].decode(): fields(a[2])[0][1] for a in (dict(fields(v)) for n, v in f if n == 9)}
    return {'trace': int.from_bytes(d[1], 'big'), 'id': d[2].hex(), 'parent': d.get(4, b'').hex(), 'name': d[5].decode(),
            'start': d[7], 'end': d[8], 'attributes': attributes}


class Collector:
    """An OTLP collector. reply(stream ID) returns the bytes with which it responds to an export."""

    def __init__(self, t, reply=respond, port=None):
        self.reply, self.requests, self.connections = reply, [], 0
        self.port = port or free_port()
        self.listener = socket.create_server(('127.0.0.1', self.port))
        t.at_end.append(self.close)
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        try:
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()
        except OSError:
            pass

    def serve(self, sock):
        self.connections += 1
        try:
            with sock, sock.makefile('rb') as reader:
                sock.sendall(h2.settings((4, 1 << 30)) + h2.frame(h2.WINDOW, 0, 0, (1 << 30).to_bytes(4, 'big')))
                reader.read(len(h2.PREFACE))
                body = b''
                while len(head := reader.read(9)) == 9:
                    payload = reader.read(int.from_bytes(head[:3], 'big'))
                    body += payload if head[3] == h2.DATA else b''
                    if head[3] == h2.DATA and head[4] & h2.END_STREAM:
                        self.requests.append(body[5:])
                        body = b''
                        sock.sendall(self.reply(int.from_bytes(head[5:], 'big')))
        except OSError:
            pass  # the member disconnected

    def spans(self):
        scopes = [dict(fields(dict(fields(r))[1]))[2] for r in list(self.requests)]
        return [decode_span(v) for scope in scopes for n, v in fields(scope) if n == 2]

    def trace(self, number):
        """Waits for the spans of a trace and returns them."""
        return until(f'trace {number}', lambda: [s for s in self.spans() if s['trace'] == number])


def start(t, address, *args):
    return t.server(args=['--enable-distributed-tracing', f'--distributed-tracing-address={address}', *args]).start()


def traceparent(trace, flags=1):
    return [('traceparent', f'00-{trace:032x}-{PARENT}-{flags:02x}')]


def put(client, key, headers=()):
    client.put(key, b'secret-value', headers=headers)


def counts(server):
    found = re.findall(r'^cairn_tracing_spans_total\{result="(\w+)"\} (\S+)', server.get('/metrics')[1], re.M)
    return {result: float(value) for result, value in found}


def test_write_continues_the_trace_with_its_stages(t):
    collector = Collector(t)
    server = start(t, f'localhost:{collector.port}')
    client, before = Client(server.client_port), time.time_ns()
    put(client, b'/no-context')
    put(client, b'/not-sampled', traceparent(1, flags=0))
    put(client, b'/binary-\xff', traceparent(2))
    rpc, operation, *stages = collector.trace(2)
    assert (rpc['name'], rpc['parent']) == ('etcdserverpb.KV/Put', PARENT)
    assert before <= rpc['start'] < rpc['end'] <= time.time_ns()
    assert (operation['parent'], operation['attributes']) == (rpc['id'], {'key': '/binary-\ufffd'.encode()})
    assert [(s['name'], s['parent']) for s in stages] == [(name, operation['id']) for name in STAGES]
    assert [s['start'] for s in stages] == [rpc['start']] + [s['end'] for s in stages[:-1]]
    assert stages[1]['start'] < stages[1]['end'] <= stages[3]['start'] < stages[3]['end'] <= rpc['end']
    assert len(collector.spans()) == 6
    until('the metric', lambda: counts(server) == {'exported': 6, 'dropped': 0, 'failed': 0})


def test_follower_reports_concurrent_writes_and_a_delayed_read(t):
    collector = Collector(t)
    cluster = Cluster(t, args=['--enable-distributed-tracing', f'--distributed-tracing-address=127.0.0.1:{collector.port}'])
    cluster.start()
    leader = cluster.leader()
    client = Client(next(m for m in cluster.members if m is not leader).client_port)
    for call in [client.start(KV + 'Put', key=b'k', headers=traceparent(n)) for n in range(1, 51)]:
        call.result()
    for n in range(1, 51):
        assert [s['name'] for s in collector.trace(n)][2:] == STAGES

    leader.process.send_signal(signal.SIGSTOP)
    read = client.start(KV + 'Range', key=b'k', headers=traceparent(99))
    client.call(KV + 'Range', key=b'k', serializable=True)  # the first read has now arrived
    time.sleep(0.01)  # shorter waits have no span
    leader.process.send_signal(signal.SIGCONT)
    read.result()
    assert [s['name'] for s in collector.trace(99)] == ['etcdserverpb.KV/Range', 'range', 'read_index']


def test_rate_applies_only_without_a_valid_parent(t):
    collector = Collector(t)
    server = t.server(args=['--experimental-enable-distributed-tracing', '--metrics=extensive',
                            f'--experimental-distributed-tracing-address=127.0.0.1:{collector.port}',
                            '--experimental-distributed-tracing-sampling-rate=1000000']).start()
    client = Client(server.client_port)
    put(client, b'/not-sampled', traceparent(1, flags=0))
    put(client, b'/no-context')
    put(client, b'/invalid', [('traceparent', 'invalid')])
    until('the spans', lambda: len(collector.spans()) == 12)
    assert [s['attributes']['key'] for s in collector.spans() if s['name'] == 'put'] == [b'/no-context', b'/invalid']
    assert len({s['trace'] for s in collector.spans() if s['parent'] == ''}) == 2


def test_stream_and_gateway_calls_are_traced(t):
    collector = Collector(t)
    server = start(t, f'127.0.0.1:{collector.port}')
    client = Client(server.client_port)
    assert client.start(WATCH, create_watch(b'k'), traceparent(1)).next().created
    client.close()
    assert [s['attributes']['rpc.response.status_code'] for s in collector.trace(1)] == [b'CANCELLED']
    t.run(['curl', '-sf', '-H', f'Grpc-Metadata-traceparent: {traceparent(2)[0][1]}', '-d', '{"key": "aw=="}',
           f'{server.url}/v3/kv/put'])
    assert [s['name'] for s in collector.trace(2)] == ['etcdserverpb.KV/Put', 'put', *STAGES]


def test_spans_have_no_secrets_and_no_keys_of_rejected_requests(t):
    collector = Collector(t)
    server = start(t, f'127.0.0.1:{collector.port}', '--distributed-tracing-sampling-rate=1000000', '--bcrypt-cost=4')
    for command in ('user add root:secret-password', 'user grant-role root root', 'user add guest:secret-password', 'auth enable'):
        server.ctl(*command.split())
    for command in ('put /forbidden 1', 'get /forbidden', 'del /forbidden'):
        assert server.ctl('--user=guest:secret-password', *command.split(), ok=False)[2] != 0
    server.ctl('--user=root:secret-password', 'put', '/allowed', 'secret-value')
    with pytest.raises(Status):
        put(Client(server.client_port), b'/forbidden', traceparent(1) + [('token', 'secret-token')])
    assert [s['name'] for s in collector.trace(1)] == ['etcdserverpb.KV/Put', 'put']
    exported = b''.join(collector.requests)
    assert b'/allowed' in exported and b'PERMISSION_DENIED' in exported and b'Auth/Authenticate' in exported
    assert b'/forbidden' not in exported and b'secret' not in exported


def test_flood_is_dropped_and_other_clients_survive_an_outage(t):
    port = free_port()
    server = start(t, f'127.0.0.1:{port}')
    flooder, headers = Client(server.client_port), traceparent(1) + [('tracestate', 'a=' + 'x' * 500)]
    for _ in range(20):  # 6 MB of spans
        for call in [flooder.start(KV + 'Range', key=b'k' * 200, headers=headers) for _ in range(200)]:
            call.result()
    t.run(['curl', '-sf', '--interface', '127.0.0.2', '-H', f'Grpc-Metadata-traceparent: {traceparent(2)[0][1]}',
           '-d', '{"key": "aw=="}', f'{server.url}/v3/kv/put'])
    until('the warning', lambda: WARNING in server.log())
    assert counts(server)['dropped'] > 4000
    collector = Collector(t, port=port)
    until('the backlog', lambda: counts(server)['exported'] > 2000)
    assert (2).to_bytes(16, 'big') in collector.requests[0], 'the other client is in the first batch'
    assert server.log().count(WARNING) == 1 and 'exporting traces again' in server.log()


HOSTILE = {
    'error': lambda stream: respond(stream, status='14', text='x' * 10000),
    'not-http2': lambda stream: b'HTTP/1.1 400 Bad Request\r\n\r\n',
    'malformed': lambda stream: respond(stream, h2.message(b'\x0a\x7f')),
    'huge-message': lambda stream: respond(stream, h2.message(b'', length=1 << 30)),
    'many-messages': lambda stream: respond(stream, h2.message(b'') * 1000),
    'frame-flood': lambda stream: h2.frame(0x7f, 0, 0) * 100000 + respond(stream),
    'rejects-more-than-sent': lambda stream: respond(stream, h2.message(field(1, field(1, 1 << 62)))),
}


@pytest.mark.parametrize('kind', HOSTILE)
def test_hostile_collector_is_counted_and_logged_once(t, kind):
    collector = Collector(t, HOSTILE[kind])
    server = start(t, f'127.0.0.1:{collector.port}')
    client = Client(server.client_port)
    for n in (1, 2) if kind == 'error' else (1,):
        put(client, b'k', traceparent(n))
        until('the failure', lambda: counts(server) == {'exported': 0, 'dropped': 0, 'failed': 6 * n})
    client.close()
    assert server.stop() == -signal.SIGTERM
    (warning,) = [line for line in server.log().splitlines() if WARNING in line]
    assert len(warning) < 1000


def test_goaway_is_not_a_failure(t):
    collector = Collector(t, lambda stream: respond(stream) + h2.frame(h2.GOAWAY, 0, 0, stream.to_bytes(4, 'big') + bytes(4)))
    server = start(t, f'127.0.0.1:{collector.port}')
    for n in (1, 2):
        put(Client(server.client_port), b'k', traceparent(n))
        until('the export', lambda: counts(server)['exported'] == 6 * n)
    assert collector.connections == 2 and WARNING not in server.log()


def test_shutdown_abandons_a_silent_collector(t):
    collector = Collector(t, lambda stream: b'')
    server = start(t, f'127.0.0.1:{collector.port}')
    client = Client(server.client_port)
    put(client, b'k', traceparent(1))
    collector.trace(1)
    put(client, b'k', traceparent(2))
    client.close()
    assert server.stop() == -signal.SIGTERM
    assert WARNING not in server.log(), 'the member waited for the export to time out'


def test_shutdown_abandons_a_hanging_lookup(t):
    """The lookup would take 150 s, which is longer than stop() waits."""
    with name_server.private_namespaces(), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as dns:
        dns.bind(('127.0.0.1', 53))
        dns.settimeout(h2.HANG_S)
        server = t.server(args=['--enable-distributed-tracing', '--distributed-tracing-address=collector.example.:4317',
                                '--distributed-tracing-sampling-rate=1000000'])
        server.env['RES_OPTIONS'] = 'timeout:30 attempts:5'
        server.start().ctl('put', 'k', '1')
        assert b'collector' in dns.recv(512)
        server.ctl('put', 'k', '2')
        assert server.stop() == -signal.SIGTERM


def test_invalid_address_does_not_stop_the_member(t):
    server = start(t, 'http://collector:4317', '--distributed-tracing-sampling-rate=1000000')
    server.ctl('put', 'k', '1')
    until('the warning', lambda: 'the address is not of the form host:port' in server.log())
    server.ctl('put', 'k', '2')
