"""gRPC calls through curl, with one process per call so that each can block and be canceled. Also builds and parses
Lock, Election and Lease messages.
"""
import os
import selectors
import subprocess
import tempfile
import time

from cairn_test import HANG_S
from h2client import field
from h2raw import message
from watch_stream import fields, kv, signed


class Call:
    """An in-flight call. cancel() disconnects its client."""

    def __init__(self, port, path, body, timeout=None):
        self.head = tempfile.TemporaryFile()
        cmd = ['curl', '-sN', '--http2-prior-knowledge', '-D', '/dev/stderr', '-H', 'content-type: application/grpc',
               '-H', 'te: trailers', '--data-binary', '@-', '-o', '-', f'http://127.0.0.1:{port}{path}']
        if timeout:
            cmd += ['-H', f'grpc-timeout: {timeout}']
        self.process = subprocess.Popen(cmd, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.head)
        self.process.stdin.write(message(body))
        self.process.stdin.close()
        self.bytes = b''

    def _read_more(self, end):
        with selectors.DefaultSelector() as s:
            s.register(self.process.stdout, selectors.EVENT_READ)
            if not s.select(max(0, end - time.monotonic())):
                return None
        return os.read(self.process.stdout.fileno(), 65536)

    def next(self, hang=HANG_S):
        """Returns the next message, or None at the end of the call."""
        end = time.monotonic() + hang
        while True:
            length = int.from_bytes(self.bytes[1:5], 'big') if len(self.bytes) >= 5 else None
            if length is not None and len(self.bytes) >= 5 + length:
                out, self.bytes = self.bytes[5:5 + length], self.bytes[5 + length:]
                return out
            got = self._read_more(end)
            assert got is not None, 'no response'
            if got == b'':
                return None
            self.bytes += got

    def is_waiting(self, secs=0.3):
        """Returns True if nothing has arrived and nothing arrives within `secs` seconds."""
        return self.bytes == b'' and self._read_more(time.monotonic() + secs) is None

    def status(self, hang=HANG_S):
        """Waits for the end of the call. Returns (gRPC code, message)."""
        self.process.wait(hang)
        self.process.stdout.close()
        self.head.seek(0)
        lines = [line.partition(':')[::2] for line in self.head.read().decode().splitlines()]
        head = {name.strip().lower(): value.strip() for name, value in lines}
        return int(head.get('grpc-status', -1)), head.get('grpc-message', '')

    def answer(self, hang=HANG_S):
        """Returns the response of a successful unary call, or else (gRPC code, message)."""
        data = self.next(hang)
        if data is not None:
            assert self.next(hang) is None
        status = self.status(hang)
        return data if status[0] == 0 else status

    def cancel(self):
        """Kills curl, which closes the connection."""
        self.process.kill()
        self.process.wait(HANG_S)
        self.process.stdout.close()


def header(data):
    """Returns the ResponseHeader of a response as a dict."""
    h = dict(fields(dict(fields(data)).get(1, b'')))
    return {'cluster': h.get(1, 0), 'member': h.get(2, 0), 'rev': h.get(3, 0), 'term': h.get(4, 0)}


def lock(port, name, lease=0, **kw):
    """Starts a Lock call."""
    return Call(port, '/v3lockpb.Lock/Lock', field(1, name.encode()) + field(2, lease % (1 << 64)), **kw)


def lock_key(answer):
    """Returns the key of a LockResponse."""
    assert isinstance(answer, bytes), answer
    return dict(fields(answer))[2].decode()


def unlock(port, key):
    """Calls Unlock and returns the result of Call.answer."""
    return Call(port, '/v3lockpb.Lock/Unlock', field(1, key.encode())).answer()


def election(port, method, body, **kw):
    """Starts a call of an Election method."""
    return Call(port, '/v3electionpb.Election/' + method, body, **kw)


def campaign(port, name, lease, value, **kw):
    """Starts a Campaign call."""
    return election(port, 'Campaign',
                    field(1, name.encode()) + field(2, lease % (1 << 64)) + field(3, value.encode()), **kw)


def leader_key(answer):
    """Returns the LeaderKey of a CampaignResponse as (bytes, dict)."""
    assert isinstance(answer, bytes), answer
    raw = dict(fields(answer))[2]
    f = dict(fields(raw))
    return raw, {'name': f.get(1, b'').decode(), 'key': f.get(2, b'').decode(), 'rev': f.get(3, 0),
                 'lease': signed(f.get(4, 0))}


def leader_kv(answer):
    """Returns the KeyValue of a LeaderResponse as a dict."""
    assert isinstance(answer, bytes), answer
    return kv(dict(fields(answer))[2])


def grant(port, ttl, id=0):
    """Grants a lease of `ttl` seconds and returns its ID."""
    answer = Call(port, '/etcdserverpb.Lease/LeaseGrant', field(1, ttl) + field(2, id)).answer()
    assert isinstance(answer, bytes), answer
    return dict(fields(answer))[2]


def revoke(port, id):
    """Revokes the lease."""
    answer = Call(port, '/etcdserverpb.Lease/LeaseRevoke', field(1, id)).answer()
    assert isinstance(answer, bytes), answer
