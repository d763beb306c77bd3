"""The gRPC client of the tests, on grpcio. h2raw is for what a library does not do: violations, stalls and floods."""
import os
import queue
import threading

# Forked children do not use gRPC, and its fork handlers would make every subprocess wait for the open calls.
os.environ['GRPC_ENABLE_FORK_SUPPORT'] = 'false'

import grpc

from api import AUTH, KV, LEASE, MAINTENANCE, METHODS, encode, op_put, txn
from cairn_test import HANG_S

# Each Client has its own connection, and no call is repeated unnoticed.
OPTIONS = [('grpc.use_local_subchannel_pool', 1), ('grpc.enable_retries', 0), ('grpc.max_receive_message_length', -1)]
UNAVAILABLE = 14  # also the status of a call whose connection fails
_clients = []


class Status(Exception):
    """Raised for a call that ends with a gRPC status other than OK."""

    def __init__(self, error):
        self.code, self.details = error.code().value[0], error.details()
        super().__init__(f'{self.code} {self.details}')


class Call:
    """An in-flight call. It has no deadline, so a server that hangs raises queue.Empty and never a Status."""

    def __init__(self, rpc, is_stream):
        self.cancel, self.received = rpc.cancel, queue.Queue()
        if is_stream:
            threading.Thread(target=self.collect, args=(lambda: rpc,), daemon=True).start()
        else:
            rpc.add_done_callback(lambda _: rpc.cancelled() or self.collect(lambda: [rpc.result()]))
        self.rpc, self.is_stream = rpc, is_stream

    def collect(self, responses):
        try:
            for response in responses():
                self.received.put(response)
            self.received.put(None)
        except grpc.RpcError as e:
            self.received.put(Status(e))

    def next(self):
        """Returns the next response, or None at the end of the call. Raises Status."""
        if isinstance(got := self.received.get(timeout=HANG_S), Status):
            raise got
        return got

    def result(self):
        """Waits for the end of the call. Returns the response, or the list of a stream's responses. Raises Status."""
        responses = list(iter(self.next, None))
        return responses if self.is_stream else responses[0]

    def outcome(self):
        """Returns (0, result) or (error code, error text)."""
        try:
            return 0, self.result()
        except Status as e:
            return e.code, e.details

    def is_waiting(self, secs=0.3):
        """Returns True if nothing unread has arrived, and nothing arrives within `secs` seconds."""
        with self.received.not_empty:
            return not self.received.not_empty.wait_for(lambda: self.received.queue, secs)


class Client:
    """One connection to a local port. It sends `token` with every call. `tls` has the paths of the CA, key and certificate."""

    def __init__(self, port, token=None, tls=()):
        target, self.token = f'ipv4:127.0.0.1:{port}', token
        if tls:
            self.channel = grpc.secure_channel(target, grpc.ssl_channel_credentials(*(path.read_bytes() for path in tls)), OPTIONS)
        else:
            self.channel = grpc.insecure_channel(target, OPTIONS)
        _clients.append(self)

    def start(self, path, request=None, headers=(), **fields):
        """Starts a Call. The request is a message, bytes or an iterator of messages; by default, it has `fields`."""
        request_class, response_class, is_stream = METHODS[path]
        request = request_class(**fields) if request is None else request
        kind = 'stream_stream' if hasattr(request, '__next__') else 'unary_stream' if is_stream else 'unary_unary'
        method = getattr(self.channel, kind)(path, encode, response_class.FromString)
        metadata = [*headers, *([('token', self.token)] if self.token else [])]
        return Call((method if is_stream else method.future)(request, metadata=metadata), is_stream)

    def call(self, *args, **fields):
        return self.start(*args, **fields).result()

    def outcome(self, *args, **fields):
        return self.start(*args, **fields).outcome()

    def close(self):
        self.channel.close()

    def put(self, key, value, **options):
        return self.call(KV + 'Put', key=key, value=value, **options)

    def grant(self, ttl_s, lease=0):
        """Grants a lease and returns its ID."""
        return self.call(LEASE + 'LeaseGrant', TTL=ttl_s, ID=lease).ID

    def fill(self, prefix, count, value=b'v', batch=128):
        """Writes `count` keys under the prefix, with one revision per batch."""
        for first in range(0, count, batch):
            self.call(KV + 'Txn', txn(success=[op_put(b'%s%06d' % (prefix, i), value) for i in range(first, min(count, first + batch))]))

    def add_user(self, name, *permissions):
        """Adds a user and a role with this name, which is also the password. `permissions` are (type, key, end)."""
        self.call(AUTH + 'UserAdd', name=name, password=name)
        self.call(AUTH + 'RoleAdd', name=name)
        self.call(AUTH + 'UserGrantRole', user=name, role=name)
        for kind, key, end in permissions:
            self.call(AUTH + 'RoleGrantPermission', name=name, perm={'permType': kind, 'key': key, 'range_end': end})

    def enable_auth(self):
        """Adds root and enables authentication."""
        self.add_user('root')
        self.call(AUTH + 'AuthEnable')

    def log_position(self):
        """Returns (term, index) of the member's Raft log."""
        status = self.call(MAINTENANCE + 'Status')
        return status.raftTerm, status.raftIndex


def close_clients():
    """Closes all clients, which cancels their calls and ends their threads."""
    while _clients:
        _clients.pop().close()


def login(port, name, password):
    """Returns an authentication token, which the command-line tools do not reveal."""
    client = Client(port)
    try:
        return client.call(AUTH + 'Authenticate', name=name, password=password).token
    finally:
        client.close()


def user(port, name):
    """Returns a Client that is logged in as the user, whose password is its name."""
    return Client(port, login(port, name, name))
