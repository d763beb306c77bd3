"""A minimal HTTP/2 client for tests that misbehave. It can open gRPC streams, read little or nothing, reset streams
and disconnect abruptly.
"""
import socket
import ssl
import struct

from h2raw import ACK, DATA, END_HEADERS, END_STREAM, HEADERS, PING, PREFACE, RST, SETTINGS, WINDOW, frame, message, number_varint, request


def field(number, value):
    """Encodes one protobuf field: an int as a varint, bytes as length-delimited."""
    if isinstance(value, int):
        return number_varint(number << 3) + number_varint(value)
    return number_varint(number << 3 | 2) + number_varint(len(value)) + value


def tls_context(certs=None):
    """Returns a client context that accepts any server. `certs` is a directory from tools/certs.sh with the client
    certificate.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(['h2'])
    if certs is not None:
        context.load_cert_chain(certs / 'client.crt', certs / 'client.key')
    return context


class Client:
    """One connection. `tls` is True, or a certificate directory for client authentication."""

    def __init__(self, port, window=65535, timeout=30, tls=False):
        self.sock = socket.create_connection(('127.0.0.1', port), timeout=timeout)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.sock = tls_context(None if tls is True else tls).wrap_socket(self.sock)
        self.next_id = 1
        self.buffer = b''
        self.data_bytes = {}   # stream ID -> DATA bytes received
        self.ended = set()
        self.send_raw(PREFACE)
        self.frame(SETTINGS, 0, 0, struct.pack('>HI', 4, window))
        self.grow(0, 1 << 30)  # only the stream windows limit the server

    def send_raw(self, data):
        self.sock.sendall(data)

    def frame(self, kind, flags, stream, payload):
        """Sends one frame."""
        self.send_raw(frame(kind, flags, stream, payload))

    def call(self, path, body=None, end=True, headers=()):
        """Starts a call and returns its stream ID. Without a body, only the headers are sent."""
        stream, self.next_id = self.next_id, self.next_id + 2
        self.frame(HEADERS, END_HEADERS, stream, request(path, *headers))
        if body is not None:
            self.send(stream, body, end)
        return stream

    def send(self, stream, body, end=False):
        """Sends another message on the stream."""
        payload = message(body)
        while payload:
            piece, payload = payload[:16384], payload[16384:]
            self.frame(DATA, END_STREAM if end and not payload else 0, stream, piece)

    def reset(self, stream, code=8):
        """Sends RST_STREAM, by default with CANCEL."""
        self.frame(RST, 0, stream, struct.pack('>I', code))

    def grow(self, stream, by):
        """Sends a WINDOW_UPDATE of `by` bytes."""
        self.frame(WINDOW, 0, stream, struct.pack('>I', by))

    def _read_exactly(self, n):
        while len(self.buffer) < n:
            got = self.sock.recv(65536)
            if not got:
                raise EOFError
            self.buffer += got
        out, self.buffer = self.buffer[:n], self.buffer[n:]
        return out

    def read_frame(self):
        """Returns the next (type, flags, stream, payload). Acknowledges SETTINGS and PING."""
        head = self._read_exactly(9)
        length = int.from_bytes(head[:3], 'big')
        kind, flags, stream = head[3], head[4], int.from_bytes(head[5:9], 'big')
        payload = self._read_exactly(length)
        if kind == SETTINGS and not flags & ACK:
            self.frame(SETTINGS, ACK, 0, b'')
        elif kind == PING and not flags & ACK:
            self.frame(PING, ACK, 0, payload)
        elif kind == DATA:
            self.data_bytes[stream] = self.data_bytes.get(stream, 0) + length
        if kind == RST or (kind in (DATA, HEADERS) and flags & END_STREAM):
            self.ended.add(stream)
        return kind, flags, stream, payload

    def read_until(self, done, frames=100000):
        """Reads at most `frames` frames until done(self) is true. Returns done(self)."""
        while not done(self) and frames > 0:
            self.read_frame()
            frames -= 1
        return done(self)

    def drain(self, stream, consume=True):
        """Reads the stream to its end, replenishing its window if `consume` is set. Returns the DATA bytes received."""
        returned = 0
        while stream not in self.ended:
            self.read_frame()
            got = self.data_bytes.get(stream, 0)
            if consume and got - returned > 16384:
                self.grow(stream, got - returned)
                returned = got
        return self.data_bytes.get(stream, 0)

    def close(self):
        self.sock.close()
