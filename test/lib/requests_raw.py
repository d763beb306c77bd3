"""Builders for encoded gRPC requests, and a client that returns complete responses for comparison."""
import gzip

import h2raw
from grpc_client import Client, Status, Stream
from h2client import field
from watch_stream import fields

KV, AUTH = '/etcdserverpb.KV/', '/etcdserverpb.Auth/'
READ, WRITE, READWRITE = 0, 1, 2
VERSION, CREATE, MOD, VALUE = range(4)
EQUAL, GREATER, LESS, NOT_EQUAL = range(4)


def message(*pairs):
    """Encodes (field number, value) pairs as a protobuf message, omitting zero and empty values."""
    return b''.join(field(n, v) for n, v in pairs if v)


def compare(key, end=b'', target=VERSION, result=GREATER):
    """Returns the compare field of a TxnRequest, with a zero operand."""
    return field(1, message((1, result), (2, target), (3, key), (64, end)))


def op_range(key, end=b'', *more):
    """Returns a RequestOp with a range. `more` holds extra (field number, value) pairs, as in op_put and op_delete."""
    return field(1, message((1, key), (2, end), *more))


def op_put(key, value, *more):
    return field(2, message((1, key), (2, value), *more))


def op_delete(key, end=b'', *more):
    return field(3, message((1, key), (2, end), *more))


def op_txn(body):
    return field(4, body)


def txn(compares=(), success=(), failure=()):
    """Returns an encoded TxnRequest."""
    return b''.join([*compares, *(field(2, op) for op in success), *(field(3, op) for op in failure)])


def tree(op, *widths):
    """Returns operations that contain `op` as many times as the product of `widths`, in nested transactions."""
    ops = [op] * widths[-1]
    for width in reversed(widths[:-1]):
        ops = [op_txn(txn(success=ops))] * width
    return ops


class Caller(Client):
    """A connection that sends one token with every call."""

    def __init__(self, port, token=None):
        super().__init__(port)
        self.headers = [('token', token)] if token else []

    def request(self, path, body=b''):
        """Makes a unary call and returns the response. Raises Status on an error."""
        return self.call(path, body, self.headers)

    def start(self, path, body):
        """Opens a call.  Large bodies are compressed, which keeps them within the initial window."""
        if len(body) < 60_000:
            return self.open(path, body, headers=self.headers)
        number, self.next_id = self.next_id, self.next_id + 2
        self.streams[number] = Stream()
        data = h2raw.message(gzip.compress(body), compressed=1)
        assert len(data) < 60_000
        self.send(h2raw.frame(h2raw.HEADERS, h2raw.END_HEADERS, number,
                              h2raw.request(path, ('grpc-encoding', 'gzip'), *self.headers)))
        for at in range(0, len(data), 16384):
            self.send(h2raw.frame(h2raw.DATA, h2raw.END_STREAM if at + 16384 >= len(data) else 0, number, data[at:at + 16384]))
        return number

    def outcome(self, path, body=b''):
        """Makes a call. Returns (0, messages) or (error code, error text)."""
        try:
            return 0, self.finish(self.start(path, body))
        except Status as e:
            return e.code, e.details

    def put(self, key, value):
        code, text = self.outcome(KV + 'Put', message((1, key), (2, value)))
        assert code == 0, text

    def fill(self, prefix, count, value=b'v'):
        """Writes `count` keys under the prefix."""
        for first in range(0, count, 128):
            self.request(KV + 'Txn', txn(success=[op_put(b'%s%06d' % (prefix, i), value)
                                              for i in range(first, min(count, first + 128))]))

    def add_user(self, name, *permissions):
        """Adds a user and a role with this name, which is also the password. `permissions` are (type, key, end)."""
        self.request(AUTH + 'UserAdd', message((1, name), (2, name)))
        self.request(AUTH + 'RoleAdd', message((1, name)))
        self.request(AUTH + 'UserGrantRole', message((1, name), (2, name)))
        for kind, key, end in permissions:
            self.request(AUTH + 'RoleGrantPermission', message((1, name), (2, message((1, kind), (2, key), (3, end)))))

    def enable_auth(self):
        """Adds root and enables authentication."""
        self.add_user(b'root')
        self.request(AUTH + 'AuthEnable')

    def login(self, name):
        """Returns a token for the user, whose password is its name."""
        return dict(fields(self.request(AUTH + 'Authenticate', message((1, name), (2, name)))))[2].decode()

    def log_position(self):
        """Returns (term, index) of the member's Raft log."""
        status = dict(fields(self.request('/etcdserverpb.Maintenance/Status')))
        return status[6], status[5]


def user(port, name):
    """Returns a Caller that is logged in as the user."""
    anonymous = Caller(port)
    token = anonymous.login(name)
    anonymous.close()
    return Caller(port, token)
