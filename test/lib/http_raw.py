# SPDX-License-Identifier: Apache-2.0
"""A raw HTTP/1.1 client. It sends requests unmodified, keeps every response header, and can read bodies line by
line. The standard library's client normalizes too much for testing a server.
"""
import json
import re
import socket

from cairn_test import HANG_S


class Response:
    """An HTTP response. `headers` is a list of (name, value)."""
    def __init__(self, status, headers, method):
        self.status, self.headers, self.method, self.body = status, headers, method, b''

    def header(self, name):
        """Returns the first value of the header, ignoring case, or None."""
        return next((v for k, v in self.headers if k.lower() == name.lower()), None)

    @property
    def json(self):
        return json.loads(self.body)

    @property
    def text(self):
        return self.body.decode('utf-8', 'replace')

    def __repr__(self):
        return f'{self.status} {self.headers} {self.body[:500]!r}'


class Request:
    """One request on its own connection. The body can be sent in pieces and the response read incrementally."""

    def __init__(self, port, method, path, body=b'', headers=(), chunked=False, context=None,
                 host='127.0.0.1', receive_buffer=None):
        self.socket = socket.socket()
        if receive_buffer:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        self.socket.settimeout(HANG_S)
        self.socket.connect((host, port))
        if context:
            self.socket = context.wrap_socket(self.socket, server_hostname='localhost')
        self.authority, self.data, self.answer = f'{host}:{port}', b'', None
        self.start(method, path, body, headers, chunked)

    def start(self, method, path, body=b'', headers=(), chunked=False):
        """Sends a request. Further calls pipeline requests; set `answer` to None before reading each further response."""
        self.method, self.chunked = method, chunked
        fields = [('Host', self.authority), *headers]
        header_names = {k.lower() for k, _ in headers}
        if 'host' in header_names:
            fields.pop(0)
        if chunked:
            fields.append(('Transfer-Encoding', 'chunked'))
        elif body or method == 'POST':
            fields.append(('Content-Length', str(len(body))))
        head = f'{method} {path} HTTP/1.1\r\n' + ''.join(f'{k}: {v}\r\n' for k, v in fields)
        self.socket.sendall(head.encode('latin1') + b'\r\n')
        if body:
            self.send(body)

    def send(self, piece):
        """Sends part of the request body."""
        if self.chunked:
            piece = f'{len(piece):x}\r\n'.encode() + piece + b'\r\n'
        self.socket.sendall(piece)

    def end(self):
        """Ends a chunked request body."""
        self.socket.sendall(b'0\r\n\r\n')

    def fill(self):
        """Receives more bytes. Returns False at the end of the connection."""
        piece = self.socket.recv(65536)
        self.data += piece
        return bool(piece)

    def until(self, delimiter):
        while delimiter not in self.data:
            assert self.fill(), f'the connection was closed: {self.data!r}'
        out, self.data = self.data.split(delimiter, 1)
        return out

    def exactly(self, n):
        while len(self.data) < n:
            assert self.fill(), f'the connection was closed: {self.data[:200]!r}'
        out, self.data = self.data[:n], self.data[n:]
        return out

    def head(self):
        """Reads the status line and headers. Returns the Response without its body."""
        if self.answer is None:
            lines = self.until(b'\r\n\r\n').decode('latin1').split('\r\n')
            self.answer = Response(int(lines[0].split()[1]),
                                 [tuple(line.split(': ', 1)) if ': ' in line else
                                  (line.rstrip(':'), '') for line in lines[1:]], self.method)
        return self.answer

    def chunk(self):
        """Returns the next chunk of the body, or b'' at its end."""
        n = int(self.until(b'\r\n').split(b';')[0], 16)
        if n == 0:
            self.until(b'\r\n')
            return b''
        out = self.exactly(n)
        self.until(b'\r\n')
        return out

    def lines(self):
        """Yields the lines of a chunked body."""
        self.head()
        rest = b''
        while True:
            while b'\n' in rest:
                line, rest = rest.split(b'\n', 1)
                yield line
            piece = self.chunk()
            if not piece:
                if rest:
                    yield rest
                return
            rest += piece

    def read_response(self):
        """Reads and returns the complete Response."""
        a = self.head()
        length = a.header('Content-Length')
        if self.method == 'HEAD':
            return a
        if length is not None:
            a.body = self.exactly(int(length))
        elif a.header('Transfer-Encoding') == 'chunked':
            while True:
                piece = self.chunk()
                if not piece:
                    break
                a.body += piece
        else:
            while self.fill():
                pass
            a.body = self.data
        return a

    def close(self):
        self.socket.close()


def request(port, method, path, body=b'', headers=(), **kw):
    """Sends one request on a new connection and returns the Response."""
    r = Request(port, method, path, body, headers, **kw)
    try:
        return r.read_response()
    finally:
        r.close()


def post(port, path, body=b'{}', headers=(), **kw):
    """Sends a POST request. A dict or list is encoded as JSON."""
    if isinstance(body, (dict, list)):
        body = json.dumps(body).encode()
    elif isinstance(body, str):
        body = body.encode()
    return request(port, 'POST', path, body, headers, **kw)


def normal(text):
    """Normalizes the no-break space that protobuf-go writes after "proto:" in half of all builds."""
    return re.sub('proto:\u00a0', 'proto: ', text)
