"""Emulates the requests of kube-apiserver (client-api 7.2), with a model that predicts the responses.

The client survives restarts and leader changes. It resends a transaction whose response was lost, and the
mod_revision compare then shows whether the first attempt was applied.
"""
import collections
import itertools
import random
import time

from api import KV, LEASE, compare, op_delete, op_put, op_range, pb, txn
from cairn_test import HANG_S
from grpc_client import Client, Status

# DEADLINE_EXCEEDED and UNAVAILABLE: the member is down, has no leader or is shutting down, so retry.
TRANSIENT_CODES = (4, 14)
DROPPED = (2, 'raft proposal dropped')
COMPACTED, FUTURE = (11, 'etcdserver: mvcc: required revision has been compacted'), \
    (11, 'etcdserver: mvcc: required revision is a future revision')
VALUE_MIN, VALUE_MAX = 1024, 10240
BLOB = random.Random(7).randbytes(2 * VALUE_MAX)


def prefix_end(p):
    """Returns the range end that selects all keys with the prefix."""
    return p[:-1] + bytes([p[-1] + 1])


def failure_kv(r):
    """Returns the KeyValue that the failure branch of a Txn read, or None if the key does not exist."""
    assert not r.succeeded and kinds(r) == ['response_range'], r
    kvs = r.responses[0].response_range.kvs
    assert len(kvs) <= 1
    return kvs[0] if kvs else None


def kinds(r):
    return [op.WhichOneof('response') for op in r.responses]


def key_value(key, create, mod, version, value, lease):
    return pb.KeyValue(key=key, create_revision=create, mod_revision=mod, version=version, value=value, lease=lease)


class Api:
    """A client that moves to the next of `ports` whenever a call fails."""

    def __init__(self, ports):
        self.ports, self.client = itertools.cycle(ports), None
        self.lost = 0  # number of lost responses

    def call_once(self, *args, **fields):
        self.client = self.client or Client(next(self.ports))
        return self.client.call(*args, **fields)

    def call(self, *args, **fields):
        """Retries an idempotent request until it succeeds."""
        end = time.monotonic() + HANG_S
        while True:
            try:
                return self.call_once(*args, **fields)
            except Status as e:
                if e.code not in TRANSIENT_CODES and (e.code, e.details) != DROPPED:
                    raise
                assert time.monotonic() < end, e
                self.lost += 1
                self.client = self.client.close()
                time.sleep(0.02)

    def range(self, key, end=b'', **options):
        return self.call(KV + 'Range', key=key, range_end=end, **options)

    def list_stream(self, key, end, **options):
        """Calls RangeStream and merges its messages into one RangeResponse."""
        parts = [m.range_response for m in self.call_once(KV + 'RangeStream', key=key, range_end=end, **options)]
        return pb.RangeResponse(header=parts[-1].header, count=parts[-1].count, kvs=[kv for p in parts for kv in p.kvs])


# ---- the model ----

Event = collections.namedtuple('Event', 'rev key kv prev')  # `kv` is None for a deletion


class Store:
    """The only writer of its keys. It performs each write and records the expected state and events."""

    def __init__(self, api, seed=1):
        self.api, self.rnd = api, random.Random(seed)
        self.now = {}      # key -> KeyValue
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

    def txn(self, key, mod, success, reads=True):
        """Applies `success` if the key's mod_revision is `mod`. Returns (response, whether an earlier response was lost)."""
        lost = self.api.lost
        r = self.api.call(KV + 'Txn', txn([compare(key, b'', 'MOD', 'EQUAL', mod_revision=mod)], [success], [op_range(key)] * reads))
        return r, self.api.lost > lost

    def create(self, key, lease=0):
        """Creates the key with the apiserver's create transaction."""
        value = self.value(key)
        r, was_lost = self.txn(key, 0, op_put(key, value, lease=lease), reads=False)
        if r.succeeded:
            assert kinds(r) == ['response_put'], r.responses
            self.note(r.header.revision, key, key_value(key, r.header.revision, r.header.revision, 1, value, lease))
            return
        assert was_lost and not r.responses, f'{key} did not exist'
        got = self.api.range(key).kvs[0]
        assert got.value == value, got
        self.resolved += 1
        self.note(got.mod_revision, key, key_value(key, got.mod_revision, got.mod_revision, 1, value, lease))

    def create_again(self, key):
        """Checks that creating an existing key fails with no responses, since there is no failure branch."""
        r, _ = self.txn(key, 0, op_put(key, b'other'), reads=False)
        assert not r.succeeded and not r.responses and r.header.revision >= self.rev, (r.succeeded, r.responses, r.header.revision)

    def update(self, key, lease=0):
        """Updates the key if its mod_revision is unchanged."""
        old, value = self.now[key], self.value(key)
        r, was_lost = self.txn(key, old.mod_revision, op_put(key, value, lease=lease))
        rev = r.header.revision
        if not r.succeeded:
            got = failure_kv(r)
            assert was_lost and got is not None and got.value == value, got
            rev = got.mod_revision
            self.resolved += 1
        self.note(rev, key, key_value(key, old.create_revision, rev, old.version + 1, value, lease))

    def update_stale(self, key):
        """Checks that an update with a stale revision fails and returns the current state."""
        r, _ = self.txn(key, self.now[key].mod_revision - 1, op_put(key, b'stale'))
        assert failure_kv(r) == self.now[key], (failure_kv(r), self.now[key])

    def delete(self, key):
        """Deletes the key if its mod_revision is unchanged."""
        old = self.now[key]
        r, was_lost = self.txn(key, old.mod_revision, op_delete(key))
        rev = r.header.revision
        if r.succeeded:
            assert r.responses[0].response_delete_range.deleted == 1, r.responses
        else:
            assert was_lost and failure_kv(r) is None, failure_kv(r)
            rev = self.rev + 1  # no other client writes while responses are being lost
            self.resolved += 1
        self.note(rev, key, None)

    def delete_stale(self, key):
        """Checks that a deletion with a stale revision fails and returns the current state."""
        r, _ = self.txn(key, self.now[key].mod_revision - 1, op_delete(key))
        assert failure_kv(r) == self.now[key]

    def sorted(self, prefix, now=None):
        """Returns the KeyValues under the prefix in key order, from `now` or the current state."""
        now = self.now if now is None else now
        return [now[k] for k in sorted(now) if k.startswith(prefix)]

    def at(self, rev):
        """Returns {key: KeyValue} as of the revision."""
        now = {}
        for e in self.events:
            if e.rev > rev:
                break
            now[e.key] = e.kv
        return {k: v for k, v in now.items() if v is not None}

    def lease(self, ttl):
        """Grants a lease without choosing an ID, as kube-apiserver does. Returns the ID."""
        r = self.api.call(LEASE + 'LeaseGrant', TTL=ttl)
        assert r.TTL == ttl and r.ID, r
        return r.ID
