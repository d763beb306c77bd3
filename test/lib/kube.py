"""Emulates the requests of kube-apiserver (client-api 7.2), with a model that predicts the responses.

The client survives restarts and leader changes. It resends a transaction whose response was lost, and the
mod_revision compare then shows whether the first attempt was applied.
"""
import random
import time

import grpc_client
from grpc_client import HANG_S, ConnectionLost, Status
from h2client import field
from watch_stream import fields

KV, LEASE = '/etcdserverpb.KV/', '/etcdserverpb.Lease/'
# DEADLINE_EXCEEDED and UNAVAILABLE: the member has no leader or is shutting down, so retry.
TRANSIENT_CODES = (4, 14)
DROPPED = (2, 'raft proposal dropped')
COMPACTED, FUTURE = (11, 'etcdserver: mvcc: required revision has been compacted'), \
    (11, 'etcdserver: mvcc: required revision is a future revision')
EQUAL, VERSION, MOD = 0, 0, 2
VALUE_MIN, VALUE_MAX = 1024, 10240
BLOB = random.Random(7).randbytes(2 * VALUE_MAX)


def prefix_end(p):
    """Returns the range end that selects all keys with the prefix."""
    return p[:-1] + bytes([p[-1] + 1])


# ---- messages ----

def optional(number, value):
    """Encodes a field unless its value is zero or empty."""
    return field(number, value) if value else b''


def range_body(key, end=b'', limit=0, rev=0, keys_only=False, count_only=False):
    """Returns an encoded RangeRequest."""
    return (field(1, key) + optional(2, end) + optional(3, limit) + optional(4, rev) + optional(8, int(keys_only))
            + optional(9, int(count_only)))


def put_op(key, value, lease=0):
    return field(2, field(1, key) + field(2, value) + optional(3, lease))


def delete_op(key):
    return field(3, field(1, key))


def range_op(key):
    return field(1, range_body(key))


def compare(target, key, number):
    """Encodes an equality compare. Like the Go client, it writes the operand even if it is 0."""
    return optional(2, target) + field(3, key) + field(4 if target == VERSION else 6, number)


def txn_body(cmp, success, failure=None):
    """Returns a TxnRequest with one compare and one operation per branch."""
    return field(1, cmp) + field(2, success) + (b'' if failure is None else field(3, failure))


class Kv:
    """A KeyValue."""
    __slots__ = ('key', 'create', 'mod', 'version', 'value', 'lease')

    def __init__(self, key, create, mod, version, value, lease=0):
        self.key, self.create, self.mod, self.version, self.value, self.lease = key, create, mod, version, value, lease

    @classmethod
    def parse(cls, data):
        f = dict(fields(data))
        return cls(f.get(1, b''), f.get(2, 0), f.get(3, 0), f.get(4, 0), f.get(5, b''), f.get(6, 0))

    def row(self):
        return self.key, self.create, self.mod, self.version, self.value, self.lease

    def __eq__(self, other):
        return other is not None and self.row() == other.row()

    def __repr__(self):
        return f'{self.key!r} create {self.create} mod {self.mod} version {self.version} lease {self.lease:x} ' \
               f'value {self.value[:40]!r}... {len(self.value)} bytes'


class Range:
    """A decoded RangeResponse."""
    def __init__(self, data):
        f = fields(data)
        one = dict(f)
        self.rev = dict(fields(one.get(1, b''))).get(3, 0)
        self.kvs = [Kv.parse(v) for n, v in f if n == 2]
        self.more, self.count = bool(one.get(3, 0)), one.get(4, 0)


class Txn:
    """A decoded TxnResponse."""
    def __init__(self, data):
        f = fields(data)
        one = dict(f)
        self.rev = dict(fields(one.get(1, b''))).get(3, 0)
        self.succeeded = bool(one.get(2, 0))
        self.responses = [fields(v)[0] for n, v in f if n == 3]  # (oneof field number, message)

    def failure_kv(self):
        """Returns the KeyValue that the failure branch read, or None if the key does not exist."""
        assert not self.succeeded and len(self.responses) == 1 and self.responses[0][0] == 1, self.responses
        kvs = Range(self.responses[0][1]).kvs
        assert len(kvs) <= 1
        return kvs[0] if kvs else None


# ---- client with failover ----

class Api:
    """A client that moves to the next port of endpoints() whenever it loses its connection."""

    def __init__(self, endpoints):
        self.endpoints, self.at, self.client = endpoints, 0, None
        self.lost = 0  # number of lost responses

    def connected(self):
        end = time.monotonic() + HANG_S
        while self.client is None:
            ports = self.endpoints()
            try:
                self.client = grpc_client.Client(ports[self.at % len(ports)])
            except ConnectionLost:
                self.at += 1
                assert time.monotonic() < end, 'no member responds'
                time.sleep(0.02)
        return self.client

    def drop(self):
        if self.client is not None:
            self.client.close()
            self.client, self.at = None, self.at + 1

    def call_once(self, path, body):
        """Makes one attempt. Raises Status, or ConnectionLost if the outcome is unknown."""
        try:
            return self.connected().call(path, body)
        except ConnectionLost:
            self.drop()
            raise

    def call_with_retry(self, path, body):
        """Retries an idempotent request until it succeeds. Returns (response, whether an earlier response was lost)."""
        end, was_lost = time.monotonic() + HANG_S, False
        while True:
            try:
                return self.call_once(path, body), was_lost
            except (ConnectionLost, Status) as e:
                if isinstance(e, Status) and e.code not in TRANSIENT_CODES and (e.code, e.details) != DROPPED:
                    raise
                assert time.monotonic() < end, e
                was_lost = True
                self.lost += 1
                self.drop()
                time.sleep(0.02)

    def range(self, *a, **kw):
        return Range(self.call_with_retry(KV + 'Range', range_body(*a, **kw))[0])

    def list_stream(self, *a, **kw):
        """Calls RangeStream and merges its messages into one Range."""
        c = self.connected()
        parts = [Range(dict(fields(m)).get(1, b'')) for m in
                 c.finish(c.open(KV + 'RangeStream', range_body(*a, **kw)))]
        last = parts[-1]
        last.kvs = [kv for p in parts for kv in p.kvs]
        return last


# ---- the model ----

class Event:
    """One change. `kv` is None for a deletion."""
    __slots__ = ('rev', 'key', 'kv', 'prev')

    def __init__(self, rev, key, kv, prev):
        self.rev, self.key, self.kv, self.prev = rev, key, kv, prev


class Store:
    """The only writer of its keys. It performs each write and records the expected state and events."""

    def __init__(self, api, seed=1):
        self.api, self.rnd = api, random.Random(seed)
        self.now = {}      # key -> Kv
        self.events = []   # all changes, in order
        self.rev = 0       # highest revision in any response
        self.number = 0
        self.resolved = 0  # transactions that were applied although their response was lost

    def value(self, key):
        """Returns a unique value of 1 to 10 KiB."""
        self.number += 1
        size = self.rnd.randint(VALUE_MIN, VALUE_MAX)
        head = b'k8s\0' + key + b' %d ' % self.number
        at = self.rnd.randrange(len(BLOB) - VALUE_MAX)
        return head + BLOB[at:at + size - len(head)]

    def note(self, rev, key, kv):
        """Records a change in the model."""
        assert rev > self.rev, f'{key}: revision {rev} after {self.rev}'
        self.rev = rev
        self.events.append(Event(rev, key, kv, self.now.get(key)))
        if kv is None:
            del self.now[key]
        else:
            self.now[key] = kv

    def txn(self, body):
        data, was_lost = self.api.call_with_retry(KV + 'Txn', body)
        return Txn(data), was_lost

    def create(self, key, lease=0):
        """Creates the key with the apiserver's create transaction."""
        value = self.value(key)
        r, was_lost = self.txn(txn_body(compare(MOD, key, 0), put_op(key, value, lease)))
        if r.succeeded:
            assert len(r.responses) == 1 and r.responses[0][0] == 2, r.responses
            self.note(r.rev, key, Kv(key, r.rev, r.rev, 1, value, lease))
            return
        assert was_lost and not r.responses, f'{key} did not exist'
        got = self.api.range(key).kvs[0]
        assert got.value == value, got
        self.resolved += 1
        self.note(got.mod, key, Kv(key, got.mod, got.mod, 1, value, lease))

    def create_again(self, key):
        """Checks that creating an existing key fails with no responses, since there is no failure branch."""
        r, _ = self.txn(txn_body(compare(MOD, key, 0), put_op(key, b'other')))
        assert not r.succeeded and not r.responses and r.rev >= self.rev, (r.succeeded, r.responses, r.rev)

    def update(self, key, lease=0):
        """Updates the key if its mod_revision is unchanged."""
        old, value = self.now[key], self.value(key)
        r, was_lost = self.txn(txn_body(compare(MOD, key, old.mod), put_op(key, value, lease), range_op(key)))
        rev = r.rev
        if not r.succeeded:
            got = r.failure_kv()
            assert was_lost and got is not None and got.value == value, got
            rev = got.mod
            self.resolved += 1
        self.note(rev, key, Kv(key, old.create, rev, old.version + 1, value, lease))

    def update_stale(self, key):
        """Checks that an update with a stale revision fails and returns the current state."""
        r, _ = self.txn(txn_body(compare(MOD, key, self.now[key].mod - 1), put_op(key, b'stale'), range_op(key)))
        assert r.failure_kv() == self.now[key], (r.failure_kv(), self.now[key])

    def delete(self, key):
        """Deletes the key if its mod_revision is unchanged."""
        old = self.now[key]
        r, was_lost = self.txn(txn_body(compare(MOD, key, old.mod), delete_op(key), range_op(key)))
        rev = r.rev
        if r.succeeded:
            arm, body = r.responses[0]
            assert arm == 3 and dict(fields(body)).get(2) == 1, r.responses
        else:
            assert was_lost and r.failure_kv() is None, r.failure_kv()
            rev = self.rev + 1  # no other client writes while responses are being lost
            self.resolved += 1
        self.note(rev, key, None)

    def delete_stale(self, key):
        """Checks that a deletion with a stale revision fails and returns the current state."""
        r, _ = self.txn(txn_body(compare(MOD, key, self.now[key].mod - 1), delete_op(key), range_op(key)))
        assert r.failure_kv() == self.now[key]

    def sorted(self, prefix, now=None):
        """Returns the KeyValues under the prefix in key order, from `now` or the current state."""
        now = self.now if now is None else now
        return [now[k] for k in sorted(now) if k.startswith(prefix)]

    def at(self, rev):
        """Returns {key: Kv} as of the revision."""
        now = {}
        for e in self.events:
            if e.rev > rev:
                break
            now[e.key] = e.kv
        return {k: v for k, v in now.items() if v is not None}

    def lease(self, ttl):
        """Grants a lease without choosing an ID, as kube-apiserver does. Returns the ID."""
        f = dict(fields(self.api.call_with_retry(LEASE + 'LeaseGrant', field(1, ttl))[0]))
        assert f.get(3) == ttl and f.get(2), f
        return f[2]
