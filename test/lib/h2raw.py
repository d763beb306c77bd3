"""Builds and parses HTTP/2 frames directly, so that tests can violate the protocol, stall streams and send floods."""
import collections
import math
import socket
import ssl
import struct
import threading
import time
import urllib.parse

import hpack

from api import KV, encode, varint
from cairn_test import HANG_S

PREFACE = b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'
DATA, HEADERS, PRIORITY, RST, SETTINGS, PUSH, PING, GOAWAY, WINDOW, CONT = range(10)
END_STREAM, ACK, END_HEADERS, PADDED, PRIO = 1, 1, 4, 8, 32
(NO_ERROR, PROTOCOL, INTERNAL, FLOW, SETTINGS_TIMEOUT, STREAM_CLOSED, FRAME_SIZE, REFUSED, CANCEL,
 COMPRESSION, CONNECT, CALM) = range(12)
FRAME_BYTES, WINDOW_MAX = 16384, 2**31 - 1


def frame(kind, flags, stream, payload=b'', length=None):
    """Returns an encoded frame. `length` overrides the length field."""
    n = len(payload) if length is None else length
    return struct.pack('>I', n)[1:] + bytes([kind, flags]) + struct.pack('>I', stream) + payload


def number(value, prefix, first=0):
    """Encodes an HPACK integer with a prefix of `prefix` bits (RFC 7541 5.1)."""
    top = (1 << prefix) - 1
    return bytes([first | value]) if value < top else bytes([first | top]) + varint(value - top)


def field(name, value):
    """Encodes an HPACK literal field without indexing or Huffman coding."""
    name, value = name.encode(), value if isinstance(value, bytes) else value.encode()
    return b'\0' + number(len(name), 7) + name + number(len(value), 7) + value


def block(*pairs):
    """Encodes (name, value) pairs as a header block."""
    return b''.join(field(n, v) for n, v in pairs)


def request(path=KV + 'Range', *more, method='POST', scheme='http'):
    """Returns the header block of a gRPC request, with the extra fields `more`."""
    return block((':method', method), (':scheme', scheme), (':path', path), (':authority', 'localhost'),
                 ('content-type', 'application/grpc'), ('te', 'trailers'), *more)


def message(body, compressed=0, length=None):
    """Adds the gRPC length prefix to a message or to bytes. `length` overrides the announced length."""
    body = encode(body)
    return struct.pack('>BI', compressed, len(body) if length is None else length) + body


def data(stream, body, flags=0):
    """Returns the DATA frames of a gRPC message. `flags` apply to the last one."""
    body = message(body)
    return b''.join(frame(DATA, flags if at + FRAME_BYTES >= len(body) else 0, stream, body[at:at + FRAME_BYTES])
                    for at in range(0, len(body), FRAME_BYTES))


def settings(*pairs):
    """Returns a SETTINGS frame with these (identifier, value) pairs."""
    return frame(SETTINGS, 0, 0, b''.join(struct.pack('>HI', k, v) for k, v in pairs))


def discard_input(s):
    """Discards all input from the socket until it is closed."""
    try:
        while s.recv(1 << 20):
            pass
    except OSError:
        pass


def tls_context(certs=None):
    """Returns a client context that accepts any server. `certs` is a directory from tools/setup/certs.sh."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(['h2'])
    if certs is not None:
        context.load_cert_chain(certs / 'client.crt', certs / 'client.key')
    return context


class Stream:
    """What a call has received. `status` is (gRPC code, text) once it has ended."""

    def __init__(self):
        self.incomplete, self.messages, self.data_bytes, self.status = bytearray(), [], 0, None

    def feed(self, payload):
        self.incomplete += payload
        self.data_bytes += len(payload)
        while len(self.incomplete) >= (end := 5 + int.from_bytes(self.incomplete[1:5], 'big')):
            self.messages.append(bytes(self.incomplete[5:end]))
            del self.incomplete[:end]


class Peer:
    """One client connection to a local port. Its reads time out after HANG_S.

    `wrap` wraps the connected socket (for TLS). `headers` are added to each request that the class builds. `window`
    sets the streams' initial flow control window, and opens that of the connection.
    pump() and wait() record the responses in `streams`. They do not mix with the methods that read frames.
    """

    def __init__(self, port, preface=PREFACE, hello=True, receive_buffer=0, wrap=None, headers=(), window=None):
        self.streams, self.decoder = collections.defaultdict(Stream), hpack.Decoder()
        self.headers = headers
        self.s = socket.socket()
        if receive_buffer:
            self.s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        self.s.settimeout(HANG_S)
        self.s.connect(('127.0.0.1', port))
        self.s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if wrap is not None:
            self.s = wrap(self.s)
        self.buf = b''
        self.is_closed_by_server = False  # as far as observed
        self.next_id = 1
        self.sending, self.stream_window, self.conn_window = 0, 0, 65535
        if preface:
            self.send(preface)
        if hello:
            self.send(settings() if window is None else settings((4, window)))
        if window is not None:
            self.grow(0, WINDOW_MAX - 65535)

    def send(self, data):
        """Sends raw bytes. Returns False instead of raising if the server has closed the connection."""
        try:
            self.s.sendall(data)
            return True
        except (BrokenPipeError, ConnectionResetError):
            self.is_closed_by_server = True
            return False

    def is_open(self):
        return not self.is_closed_by_server

    def open(self, flags=END_HEADERS, path=KV + 'Range', headers=None):
        """Sends HEADERS on a new stream and returns its ID."""
        sid, self.next_id = self.next_id, self.next_id + 2
        self.send(frame(HEADERS, flags, sid, request(path, *self.headers) if headers is None else headers))
        return sid

    def call(self, body, path=KV + 'Range', flags=END_STREAM, headers=()):
        """Sends the headers and one message, without flow control. Returns the stream ID."""
        sid, self.next_id = self.next_id, self.next_id + 2
        self.send(frame(HEADERS, END_HEADERS, sid, request(path, *self.headers, *headers)) + data(sid, body, flags))
        return sid

    def reset(self, sid):
        self.send(frame(RST, 0, sid, CANCEL.to_bytes(4, 'big')))

    def grow(self, sid, count):
        """Adds `count` bytes to a flow control window."""
        self.send(frame(WINDOW, 0, sid, count.to_bytes(4, 'big')))

    def pump(self):
        """Reads and records one frame. Raises ConnectionError at the end of the connection."""
        if (got := self.read()) is None:
            raise ConnectionError('the connection was closed')
        kind, flags, sid, payload = got
        if kind in (SETTINGS, PING) and not flags & ACK:
            self.send(frame(kind, ACK, 0, payload if kind == PING else b''))
        elif kind == DATA:
            self.streams[sid].feed(payload)
        elif kind == RST:
            self.streams[sid].status = self.streams[sid].status or (14, f'reset with {payload.hex()}')
        elif kind == HEADERS:
            headers = dict(self.decoder.decode(payload))
            if flags & END_STREAM:
                self.streams[sid].status = int(headers['grpc-status']), urllib.parse.unquote(headers.get('grpc-message', ''))

    def wait(self, sid, count=math.inf):
        """Reads until the stream has `count` messages or has ended, and reopens its window meanwhile. Returns its Stream."""
        stream = self.streams[sid]
        while stream.status is None and len(stream.messages) < count:
            before = stream.data_bytes
            self.pump()
            if stream.data_bytes > before:
                self.grow(sid, stream.data_bytes - before)
        return stream

    def wait_for_data(self, sid):
        """Reads until the stream's first DATA frame or its end, and leaves its window as it is. Returns its Stream."""
        stream = self.streams[sid]
        while stream.status is None and not stream.data_bytes:
            self.pump()
        return stream

    def send_request(self, path, body):
        """Sends a complete request with flow control, without waiting for the response. Returns the stream ID."""
        sid = self.open(path=path)
        self.push(sid, message(body), END_STREAM)
        return sid

    def push(self, sid, body, flags=0):
        """Sends `body` in DATA frames with flow control. `flags` apply to the last frame."""
        for at in range(0, len(body), 16_000):
            self.wait_window(sid, len(body[at:at + 16_000]))
            self.send(frame(DATA, flags if at + 16_000 >= len(body) else 0, sid, body[at:at + 16_000]))

    def request(self, path, body):
        """Makes a unary call with flow control and returns the response message. Fails on a reset or if no message
        arrives.
        """
        return self.response(self.send_request(path, body))

    def response(self, sid):
        """Reads the response message of a unary call, like `request`."""
        out = b''
        while True:
            kind, flags, st, payload = self.until(lambda k, fl, st, pl: st == sid and k in (DATA, HEADERS, RST))
            assert kind != RST
            if kind == DATA and payload:
                out += payload
                self.grow(0, len(payload))
                self.grow(sid, len(payload))
            if flags & END_STREAM:
                assert out, payload
                return out[5:]

    def read(self):
        """Returns the next (type, flags, stream, payload), or None at the end of the connection."""
        while True:
            if len(self.buf) >= 9:
                n = int.from_bytes(self.buf[:3], 'big')
                if len(self.buf) >= 9 + n:
                    f = (self.buf[3], self.buf[4], int.from_bytes(self.buf[5:9], 'big') & 0x7fffffff,
                         self.buf[9:9 + n])
                    self.buf = self.buf[9 + n:]
                    if f[0] == WINDOW and f[2] == 0 and len(f[3]) == 4:
                        self.conn_window += int.from_bytes(f[3], 'big')
                    return f
            try:
                more = self.s.recv(65536)
            except ConnectionResetError:
                return None
            if not more:
                return None
            self.buf += more

    def wait_window(self, sid, size):
        """Accounts for `size` bytes of the server's windows, and waits for updates while less than 16 KiB remains."""
        if self.sending != sid:
            self.sending, self.stream_window = sid, 65535
        self.stream_window -= size
        self.conn_window -= size
        while self.stream_window < 16384 or self.conn_window < 16384:
            f = self.read()
            assert f is not None and f[0] not in (RST, GOAWAY), f
            if f[0] == WINDOW:
                self.stream_window += int.from_bytes(f[3], 'big') if f[2] == sid else 0
            elif f[0] == HEADERS and f[2] == sid and f[1] & END_STREAM:
                self.buf = frame(*f) + self.buf
                return

    def drain(self):
        """Discards all further input in a background thread. Returns self."""
        def run():
            discard_input(self.s)
            self.is_closed_by_server = True
        self.s.settimeout(None)
        threading.Thread(target=run, daemon=True).start()
        return self

    def until(self, want, hang=HANG_S):
        """Returns the first frame that satisfies want(type, flags, stream, payload), or None at the end of the
        connection.
        """
        end = time.monotonic() + hang
        while time.monotonic() < end:
            f = self.read()
            if f is None or want(*f):
                return f
        raise AssertionError('the expected frame did not arrive')

    def ends(self, *codes):
        """Asserts that the server closes the connection, and that a GOAWAY, if any, has one of these codes."""
        seen = None
        while True:
            f = self.read()
            if f is None:
                break
            if f[0] == GOAWAY:
                seen = int.from_bytes(f[3][4:8], 'big')
        assert seen is None or seen in codes, f'GOAWAY {seen}, wanted {codes}'
        return seen

    def resets(self, sid, *codes):
        """Asserts that the server resets the stream or, as RFC 9113 5.4.2 allows, closes the connection."""
        f = self.until(lambda k, fl, st, p: (k == RST and st == sid) or k == GOAWAY)
        if f is None:
            return
        code = int.from_bytes(f[3][:4] if f[0] == RST else f[3][4:8], 'big')
        assert code in codes, f'code {code}, wanted {codes}'

    def alive(self):
        """Asserts that a PING is acknowledged, which shows that the server has read all earlier frames."""
        self.send(frame(PING, 0, 0, b'are you?'))
        f = self.until(lambda k, fl, st, p: k == GOAWAY or (k == PING and fl & ACK and p == b'are you?'))
        assert f is not None and f[0] == PING, f'the server ended the connection: {f}'

    def answer(self, sid):
        """Reads the stream to its end. Returns (concatenated header blocks, body). Fails on a reset."""
        header_block, body = b'', bytearray()
        while True:
            f = self.read()
            assert f is not None, 'the connection was closed'
            kind, flags, st, payload = f
            if st != sid:
                continue
            assert kind != RST, 'reset with ' + str(int.from_bytes(payload, 'big'))
            header_block += payload if kind in (HEADERS, CONT) else b''
            if kind == DATA:
                body += payload
            if kind in (DATA, HEADERS) and flags & END_STREAM:
                return header_block, bytes(body)

    def close(self):
        self.s.close()
