"""Opens h2raw connections to a member: in plaintext, with a user's token, or over TLS with a client certificate."""
import contextlib
import select
import socket
import ssl
import threading
import time

import h2raw as h2
from grpc_client import login


class TlsSocket:
    """A TLS socket that one thread may read while another writes. A lock serializes the calls, as OpenSSL requires."""

    def __init__(self, s, context):
        self.timeout = s.gettimeout()
        self.s = context.wrap_socket(s)
        self.s.setblocking(False)
        self.lock = threading.Lock()

    def settimeout(self, timeout):
        self.timeout = timeout

    def attempt(self, fn):
        end = None if self.timeout is None else time.monotonic() + self.timeout
        while True:
            with self.lock:
                try:
                    return fn()
                except ssl.SSLWantReadError:
                    events = select.POLLIN
                except ssl.SSLWantWriteError:
                    events = select.POLLOUT
                except (ssl.SSLError, ValueError) as e:
                    raise ConnectionResetError(str(e)) from e
            if end is not None and time.monotonic() > end:
                raise TimeoutError
            poll = select.poll()
            poll.register(self.s, events)
            poll.poll(100)

    def recv(self, n):
        return self.attempt(lambda: self.s.recv(n))

    def sendall(self, data):
        data = memoryview(data)
        while data:
            sent = self.attempt(lambda: self.s.send(data[:65536]))
            data = data[sent:]

    def close(self):
        self.s.close()


class Endpoint:
    """The port and credentials for one member. `certs` is a directory from tools/setup/certs.sh. The password of `user` is
    its name.
    """

    def __init__(self, port, certs=None, user=''):
        self.port, self.certs, self.user = port, certs, user
        self.context = h2.tls_context(certs) if certs else None
        self.headers = (('token', login(port, user, user)),) if user else ()

    def raw_socket(self):
        """Returns a TCP connection without TLS or HTTP/2."""
        return socket.create_connection(('127.0.0.1', self.port), timeout=h2.HANG_S)

    def peer(self, **kw):
        wrap = (lambda s: TlsSocket(s, self.context)) if self.context else None
        return h2.Peer(self.port, wrap=wrap, headers=self.headers, **kw)


def enable_auth(ctl):
    """Adds the user and role root and enables authentication."""
    for command in ('user add root:root', 'role add root', 'user grant-role root root', 'auth enable'):
        ctl(*command.split())


@contextlib.contextmanager
def closing(peers):
    """Closes all connections on exit."""
    try:
        yield peers
    finally:
        for p in peers:
            p.close()
