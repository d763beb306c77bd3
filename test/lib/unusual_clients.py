# SPDX-License-Identifier: Apache-2.0
"""One interface for gRPC, JSON and WebSocket clients with Quirks, and the processes that they connect to.

A client is one connection: `start(method, requests)` begins a call, `read()` returns its next response message
unmodified, and `finish()` checks that the call ends successfully. A request is a pair (protobuf, JSON).
"""
import base64
import collections
import contextlib
import json
import random
import re
import signal
import socket

from websocket import ABNF

import h2raw as h2
import http_raw
import websocket_client
from api import create_watch, pb
from cairn_test import HANG_S, b64, free_port, memory_mib
from grpc_client import Client
from proxy import Proxy

Method = collections.namedtuple('Method', 'grpc json is_stream')
PUT = Method('/etcdserverpb.KV/Put', '/v3/kv/put', False)
RANGE = Method('/etcdserverpb.KV/Range', '/v3/kv/range', False)
WATCH = Method('/etcdserverpb.Watch/Watch', '/v3/watch', True)
KEEP_ALIVE = Method('/etcdserverpb.Lease/LeaseKeepAlive', '/v3/lease/keepalive', True)
HEADER_TABLE_SIZE, INITIAL_WINDOW_SIZE = 1, 4  # HTTP/2 settings
SOCKET_LAG_BYTES = 4_000_000  # in Base64, more than the 4 MiB that Linux buffers for a socket
# Older versions of clang also report NULL + 0, which is harmless.
SANITIZER_REPORT = re.compile('Sanitizer|runtime error: (?!applying zero offset to null pointer)')


def value_of(seed, size):
    """Returns pseudorandom bytes, so that a misplaced piece of a value is detected."""
    return random.Random(seed).randbytes(size)


def put_request(key, value):
    return pb.PutRequest(key=key, value=value), {'key': b64(key), 'value': b64(value)}


def range_request(key, end=b''):
    return pb.RangeRequest(key=key, range_end=end), {'key': b64(key), 'range_end': b64(end)}


def watch_request(key, end=b'', revision=0):
    return (create_watch(key, end, start_revision=revision),
            {'create_request': {'key': b64(key), 'range_end': b64(end), 'start_revision': revision}})


def keep_alive_request(lease):
    return pb.LeaseKeepAliveRequest(ID=lease), {'ID': lease}


class Json:
    """The encoding of the JSON gateway."""

    @staticmethod
    def encode(request):
        return json.dumps(request[1]).encode()

    @staticmethod
    def events(response):
        """Returns (watch ID, value) for each event of a watch response."""
        result = json.loads(response)['result']
        assert not result.get('canceled'), result
        return [(result.get('watch_id'), base64.b64decode(e['kv']['value'])) for e in result.get('events', [])]


class Http2:
    """The flow control of the two HTTP/2 clients. It keeps the server's output queued until read() needs it."""
    LAG_BYTES = 100_000  # more than the window of a lagging reader, and too little for backpressure

    def __init__(self, t, port, quirks):
        self.quirks = quirks
        self.peer = h2.Peer(port, hello=False, receive_buffer=quirks.receive_buffer,
                            wrap=lambda s: quirks.wrap_socket(s, alpn=b'h2'))
        self.transport, self.peer.decoder.header_table_size = self.peer.s, 0
        t.at_end.append(self.peer.close)
        self.peer.send(h2.settings((HEADER_TABLE_SIZE, 0), (INITIAL_WINDOW_SIZE, quirks.window)) +
                       h2.frame(h2.WINDOW, 0, 0, (1 << 30).to_bytes(4, 'big')))

    def start(self, method, requests):
        self.stream = self.peer.open(headers=self.headers(method))
        self.window, self.header_blocks, self.has_ended = self.quirks.window, [], False
        self.is_half_closed = self.quirks.half_close or not method.is_stream
        self.peer.push(self.stream, b''.join(map(self.encode, requests)), h2.END_STREAM if self.is_half_closed else 0)

    def receive(self):
        """Reads one frame, and returns the body bytes in it."""
        assert not self.has_ended, f'the stream has ended: {self.header_blocks}'
        if self.window == 0:
            self.window = self.quirks.window
            self.peer.grow(self.stream, self.window)
        frame = self.peer.read()
        assert frame is not None, 'the connection was closed'
        kind, flags, stream, payload = frame
        assert kind not in (h2.RST, h2.GOAWAY), frame
        if kind == h2.SETTINGS and not flags & h2.ACK:
            self.peer.send(h2.frame(h2.SETTINGS, h2.ACK, 0))
        if stream != self.stream or kind not in (h2.DATA, h2.HEADERS):
            return b''
        self.has_ended = bool(flags & h2.END_STREAM)
        if kind == h2.HEADERS:
            self.header_blocks.append(dict(self.peer.decoder.decode(payload)))
            return b''
        self.window -= len(payload)
        assert self.window >= 0, 'the server exceeded the flow control window'
        return payload

    def finish(self):
        if not self.is_half_closed:
            self.peer.send(h2.frame(h2.DATA, h2.END_STREAM, self.stream))
        while not self.has_ended:
            assert self.receive() == b'', 'surplus data'
        assert self.header_blocks[0][':status'] == '200', self.header_blocks


class Grpc(Http2):
    @staticmethod
    def encode(request):
        return h2.message(request[0])

    @staticmethod
    def events(response):
        """Returns (watch ID, value) for each event of a watch response."""
        r = pb.WatchResponse.FromString(response)
        assert not r.canceled, r
        return [(r.watch_id, e.kv.value) for e in r.events]

    def headers(self, method):
        self.body = h2.Stream()
        return h2.request(method.grpc)

    def read(self):
        while not self.body.messages:
            self.body.feed(self.receive())
        return self.body.messages.pop(0)

    def finish(self):
        super().finish()
        assert not self.body.messages and not self.body.incomplete, 'surplus data'
        assert self.header_blocks[-1]['grpc-status'] == '0', self.header_blocks


class JsonHttp2(Json, Http2):
    def headers(self, method):
        self.body = bytearray()
        return h2.block((':method', 'POST'), (':scheme', 'https'), (':path', method.json), (':authority', 'localhost'))

    def read(self):
        has_line = b'\n' in self.body
        while not has_line and not self.has_ended:
            self.body += (data := self.receive())
            has_line = b'\n' in data
        line, _, self.body = self.body.partition(b'\n')
        return bytes(line)

    def finish(self):
        super().finish()
        assert not self.body, 'surplus data'


class JsonHttp1(Json):
    """Unary calls can be pipelined, by calling start() several times before read()."""
    LAG_BYTES = SOCKET_LAG_BYTES

    def __init__(self, t, port, quirks):
        self.t, self.port, self.quirks, self.http = t, port, quirks, None

    def start(self, method, requests):
        request = {'method': 'POST', 'path': method.json, 'body': b''.join(map(self.encode, requests)),
                   'chunked': method.is_stream}
        if self.http is None:
            self.http = http_raw.Request(self.port, **request, context=self.quirks,
                                         receive_buffer=self.quirks.receive_buffer)
            self.transport = self.http.socket
            self.t.at_end.append(self.http.close)
        else:
            self.http.start(**request)
        self.lines = self.http.lines() if method.is_stream else None
        if self.lines and self.quirks.half_close:
            self.http.end()

    def read(self):
        assert self.http.head().status == 200, self.http.read_response()
        if self.lines:
            return next(self.lines)
        body, self.http.answer = self.http.read_response().body, None
        return body.removesuffix(b'\n')

    def finish(self):
        if self.lines:
            if not self.quirks.half_close:
                self.http.end()
            assert list(self.lines) == [], 'surplus data'
            self.http.answer = None


class WebSocket(Json):
    """Each call has its own connection, because the handshake names the method."""
    LAG_BYTES = SOCKET_LAG_BYTES

    def __init__(self, t, port, quirks):
        self.t, self.port, self.quirks = t, port, quirks

    def start(self, method, requests):
        s = socket.socket()
        if self.quirks.receive_buffer:
            s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, self.quirks.receive_buffer)
        s.settimeout(HANG_S)
        s.connect(('127.0.0.1', self.port))
        self.transport = self.quirks.wrap_socket(s)
        self.socket = websocket_client.Socket(self.t, self.port, method.json, socket=self.transport)
        self.socket.send(*(request[1] for request in requests))

    def read(self):
        """Joins the fragments of a message."""
        frames = []
        while not frames or not frames[-1].fin:
            frame = self.socket.frame()
            assert frame is not None, 'the connection was closed'
            assert frame.opcode == (ABNF.OPCODE_CONT if frames else ABNF.OPCODE_TEXT), (frame.opcode, frame.data[:200])
            frames.append(frame)
        return b''.join(frame.data for frame in frames)

    def finish(self):
        """A WebSocket has neither a half-close nor a status."""


ROUTES = ('member', 'gateway', 'grpc-proxy')


def protocols(route, quirks):
    """Returns the client classes that the route serves. Without TLS, HTTP/2 carries only gRPC, as in etcd."""
    if route == 'grpc-proxy':
        return [Grpc]
    return [Grpc, JsonHttp1, WebSocket] + ([JsonHttp2] if quirks.tls else [])


class Deployment:
    """A member, and the proxy of `route` in front of it. Clients with `quirks` connect to `port`. `direct` is an
    ordinary gRPC connection to the member.
    """

    def __init__(self, t, route, quirks, member_args=()):
        self.member = t.server(args=member_args)
        self.port = free_port() if quirks.tls and route != 'grpc-proxy' else self.member.client_port
        if self.port != self.member.client_port:
            self.member.args += ['--auto-tls', '--listen-client-urls', f'{self.member.url},https://127.0.0.1:{self.port}']
        self.programs = {'member': self.member.start()}
        if route != 'member':
            args = ['--auto-tls'] if quirks.tls and route == 'grpc-proxy' else []
            self.programs[route] = Proxy(t, route, f'127.0.0.1:{self.port}', *args)
            self.port = self.programs[route].port
        self.direct = Client(self.member.client_port)
        t.at_end.append(self.direct.close)

    def memory_mib(self):
        """Returns the anonymous resident memory of each process, by name."""
        return {name: memory_mib(program.process) for name, program in self.programs.items()}

    def stop(self):
        """Stops the processes gracefully. Fails if one has crashed or has logged a sanitizer report."""
        failures = []
        for name, program in reversed(self.programs.items()):
            program.process.terminate()
            status, log = program.process.wait(HANG_S), program.log()
            if status != -signal.SIGTERM or SANITIZER_REPORT.search(log):
                failures.append(f'{name} exited with status {status}:\n{log[-12000:]}')
        assert not failures, '\n'.join(failures)


@contextlib.contextmanager
def deployment(t, *args):
    """Yields a Deployment, and stops it even after a failure, because a sanitizer report explains that failure."""
    d = Deployment(t, *args)
    try:
        yield d
    finally:
        while t.at_end:  # close the clients, for which a graceful shutdown would wait
            t.at_end.pop()()
        d.stop()


class LaggingWatch:
    """A watch stream that always has `lag_bytes` of unread events.

    Many watches of one key multiply each put, so the traffic is large while the store stays small. The events are
    smaller than GRPC_REF_MIN, so the server copies them into its queue.
    """
    WATCHES, VALUE_BYTES = 60, 1800

    def __init__(self, d, client, lag_bytes):
        self.d, self.client, self.key = d, client, type(client).__name__.encode()
        self.unread_bytes, self.lag_bytes = 0, lag_bytes
        self.values, self.received = [], collections.Counter()  # received: the number of events by watch ID
        client.start(WATCH, [watch_request(self.key)] * self.WATCHES)
        for _ in range(self.WATCHES):
            assert client.events(client.read()) == []

    def transfer(self, total_bytes):
        for _ in range(total_bytes // (self.WATCHES * self.VALUE_BYTES)):
            self.values.append(value_of(len(self.values), self.VALUE_BYTES))
            self.d.direct.put(self.key, self.values[-1])
            self.unread_bytes += self.WATCHES * self.VALUE_BYTES
            self.read_until(self.lag_bytes)

    def read_until(self, unread_bytes):
        while self.unread_bytes > unread_bytes:
            for watch, value in self.client.events(self.client.read()):
                assert value == self.values[self.received[watch]], f'event {self.received[watch]} of watch {watch} differs'
                self.received[watch] += 1
                self.unread_bytes -= len(value)


class LaggingPipeline:
    """An HTTP/1.1 connection that always has `lag_bytes` of unread responses to pipelined requests."""
    VALUE_BYTES = 50_000
    REQUEST = range_request(b'pipelined')

    def __init__(self, d, client, lag_bytes):
        self.client, self.unread_bytes, self.lag_bytes = client, 0, lag_bytes
        value = value_of(0, self.VALUE_BYTES)
        d.direct.put(b'pipelined', value)
        self.expected = http_raw.post(d.member.client_port, RANGE.json, self.REQUEST[1]).body
        assert b64(value).encode() in self.expected

    def transfer(self, total_bytes):
        for _ in range(total_bytes // self.VALUE_BYTES):
            self.client.start(RANGE, [self.REQUEST])
            self.unread_bytes += self.VALUE_BYTES
            self.read_until(self.lag_bytes)

    def read_until(self, unread_bytes):
        while self.unread_bytes > unread_bytes:
            assert self.client.read() == self.expected
            self.unread_bytes -= self.VALUE_BYTES
