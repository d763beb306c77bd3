"""Tests the Lock and Election gRPC services: acquisition order, wakeups, lease expiry, and failing clients and
members.
"""
import base64

import pytest

import h2raw
from api import ELECTION, LEASE, LOCK, pb
from cairn_test import until
from cluster import Cluster
from grpc_client import UNAVAILABLE, Client

UNKNOWN, DEADLINE_EXCEEDED = 2, 4


class Caller(Client):
    def lock(self, name, lease=0):
        """Starts a Lock call."""
        return self.start(LOCK + 'Lock', name=name.encode(), lease=lease)

    def unlock(self, key):
        return self.call(LOCK + 'Unlock', key=key.encode())

    def campaign(self, lease, value):
        """Starts a Campaign call in the election "e"."""
        return self.start(ELECTION + 'Campaign', name=b'e', lease=lease, value=value)

    def revoke(self, lease):
        self.call(LEASE + 'LeaseRevoke', ID=lease)


def key_of(call):
    return call.result().key.decode()


def keys(ctl, prefix):
    return [k for k in ctl('get', prefix, '--prefix', '--keys-only')[0].split('\n') if k]


def queue(ctl, c, name, leases):
    """Starts one Lock call per lease, in order. Returns the calls after all their keys exist."""
    calls = []
    for lease in leases:
        calls.append(c.lock(name, lease))
        until('the caller has a key', lambda: f'{name}/{lease:x}' in keys(ctl, name + '/'))
    return calls


# ---- Lock ----

def test_lock_alone(t):
    s = t.server().start()
    c = Caller(s.client_port)
    lease = c.grant(100)
    first = c.lock('a', lease).result()
    key = first.key.decode()
    assert key == f'a/{lease:x}', key
    assert keys(s.ctl, 'a/') == [key]
    assert c.lock('a', lease).result().key == first.key  # the holder acquires it again immediately
    unlocked = c.unlock(key)
    assert unlocked.header.revision == first.header.revision + 2  # the repeated call has written the key
    assert unlocked.ByteSize() == pb.UnlockResponse(header=unlocked.header).ByteSize()
    assert c.unlock(key) == unlocked  # unlocking a missing key changes nothing
    own = key_of(c.lock('a'))  # the server grants a lease
    id = own.split('/')[1]
    out = s.ctl('lease', 'timetolive', f'{id:0>16}')[0]
    assert 'granted with TTL(60s)' in out, out
    assert key_of(c.lock('', lease)) == f'/{lease:x}'


def test_lock_errors(t):
    s = t.server().start()
    c = Caller(s.client_port)
    assert c.lock('a', 77).outcome() == (UNKNOWN, 'etcdserver: requested lease not found')
    assert c.lock('a', -2).outcome() == (UNKNOWN, 'etcdserver: requested lease not found')
    assert c.outcome(LOCK + 'Unlock') == (UNKNOWN, 'etcdserver: key is not provided')
    big = 'n' * (1 << 20) + 'n' * (1 << 19)
    assert c.lock(big, c.grant(100)).outcome() == (UNKNOWN, 'etcdserver: request is too large')
    assert c.outcome(LOCK + 'Lock', b'\x0a\x05a')[0] == 13


def test_waiters_acquire_in_order(t):
    """Waiters acquire the lock in FIFO order. An unlock wakes only the next waiter."""
    s = t.server().start()
    c = Caller(s.client_port)
    leases = [c.grant(1000) for _ in range(10)]
    calls = queue(s.ctl, c, 'q', leases)
    for i, call in enumerate(calls):
        assert key_of(call) == f'q/{leases[i]:x}'
        assert all(later.is_waiting(0.02) for later in calls[i + 1:]), i
        c.unlock(f'q/{leases[i]:x}')
    assert keys(s.ctl, 'q/') == []


def test_waiter_key_is_deleted(t):
    """When a waiter's key is deleted, its successor continues to wait for the earlier waiters."""
    s = t.server().start()
    c = Caller(s.client_port)
    leases = [c.grant(1000) for _ in range(4)]
    calls = queue(s.ctl, c, 'q', leases)
    calls[0].result()
    s.ctl('del', f'q/{leases[2]:x}')
    assert calls[3].is_waiting() and calls[1].is_waiting(0)
    c.unlock(f'q/{leases[0]:x}')
    calls[1].result()
    assert calls[3].is_waiting()
    c.unlock(f'q/{leases[1]:x}')
    calls[3].result()
    # it reaches the front of the queue without its key
    assert calls[2].outcome() == (UNKNOWN, 'mutex: session is expired')


def test_lease_ends(t):
    """When the holder's lease ends, the next waiter acquires the lock. A waiter whose lease ended fails on reaching
    the front.
    """
    s = t.server().start()
    c = Caller(s.client_port)
    short, long, lost = c.grant(2), c.grant(1000), c.grant(1000)
    calls = queue(s.ctl, c, 'q', [short, long, lost])
    calls[0].result()
    assert key_of(calls[1]) == f'q/{long:x}'
    c.revoke(lost)
    assert calls[2].is_waiting()
    c.revoke(long)
    assert calls[2].outcome() == (UNKNOWN, 'mutex: session is expired')


def test_client_disconnects(t):
    """A waiter that disconnects loses its key. A holder keeps it."""
    s = t.server().start()
    c = Caller(s.client_port)
    leases = [c.grant(1000) for _ in range(3)]
    leaving = Caller(s.client_port)
    calls = [queue(s.ctl, caller, 'q', [lease])[0] for caller, lease in zip((c, leaving, c), leases)]
    calls[0].result()
    leaving.close()
    until('the keys of the callers', lambda: len(keys(s.ctl, 'q/')) == 2)
    assert keys(s.ctl, 'q/') == sorted(f'q/{leases[i]:x}' for i in (0, 2))
    c.unlock(f'q/{leases[0]:x}')
    calls[2].result()
    late = h2raw.Peer(s.client_port, headers=[('grpc-timeout', '300m')])  # a library would report the deadline itself
    assert late.wait(late.call(pb.LockRequest(name=b'q', lease=leases[1]), LOCK + 'Lock')).status == (DEADLINE_EXCEEDED, 'context deadline exceeded')
    until('the keys of the callers', lambda: keys(s.ctl, 'q/') == [f'q/{leases[2]:x}'])


def test_immediate_cancel_leaves_no_key(t):
    """Calls that are canceled immediately leave no orphaned key."""
    s = t.server().start()
    c = Caller(s.client_port)
    lease = c.grant(1000)
    holder = c.grant(1000)
    c.lock('q', holder).result()
    peer = h2raw.Peer(s.client_port)
    for _ in range(200):
        peer.reset(peer.call(pb.LockRequest(name=b'q', lease=lease), LOCK + 'Lock'))
    peer.close()
    until('the keys of the callers', lambda: keys(s.ctl, 'q/') == [f'q/{holder:x}'])
    assert key_of(c.lock('r', lease)) == f'r/{lease:x}'


@pytest.mark.nightly
def test_many_waiters(t):
    """1,000 waiters on one connection are woken in order, unaffected by a compaction."""
    s = t.server().start()
    c, count = Caller(s.client_port), 1000
    holder = c.grant(1000)
    c.lock('q', holder).result()
    calls = [c.lock('q', c.grant(1000, lease)) for lease in range(1, count + 1)]
    until('the keys of the callers', lambda: len(keys(s.ctl, 'q/')) == count + 1)
    out = s.json('get', 'q/', '--prefix', '--sort-by=CREATE')
    s.ctl('compact', str(out['header']['revision']))
    order = [base64.b64decode(kv['key']).decode() for kv in out['kvs']]
    for i, call in enumerate(calls):
        assert call.is_waiting(0)
        c.unlock(order[i])
        assert key_of(call) == order[i + 1]
    assert keys(s.ctl, 'q/') == [order[-1]]


# ---- Election ----

def test_election(t):
    s = t.server().start()
    c = Caller(s.client_port)
    a, b = c.grant(1000), c.grant(1000)
    assert c.outcome(ELECTION + 'Leader', name=b'e') == (UNKNOWN, 'election: no leader')
    seen = c.start(ELECTION + 'Observe', name=b'e')
    assert seen.is_waiting()
    first = c.campaign(a, b'one').result()
    leader = first.leader
    assert leader == pb.LeaderKey(name=b'e', key=b'e/%x' % a, rev=first.header.revision, lease=a)
    got = seen.next()
    assert got.kv.value == b'one' and got.header.revision == leader.rev
    wait = c.campaign(b, b'two')
    until('the keys of the callers', lambda: len(keys(s.ctl, 'e/')) == 2)
    assert wait.is_waiting() and seen.is_waiting()
    for value in (b'1a', b'1b'):
        proclaimed = c.call(ELECTION + 'Proclaim', leader=leader, value=value)
        got = seen.next()
        assert got.kv.value == value and got.header.revision == proclaimed.header.revision
    assert c.call(ELECTION + 'Leader', name=b'e').kv.value == b'1b'
    late = c.start(ELECTION + 'Observe', name=b'e')
    assert late.next().kv.value == b'1b'
    assert c.campaign(a, b'again').result().leader == leader  # a campaign by the leader acts as Proclaim
    assert [o.next().kv.value for o in (seen, late)] == [b'again', b'again']
    c.call(ELECTION + 'Resign', leader=leader)
    second = wait.result().leader
    assert second.key == b'e/%x' % b and second.lease == b
    assert [o.next().kv.value for o in (seen, late)] == [b'two', b'two']
    assert c.outcome(ELECTION + 'Proclaim', leader=leader) == (UNKNOWN, 'election: not leader')
    c.call(ELECTION + 'Resign', leader=leader)  # resigning as a non-leader succeeds
    s.ctl('del', 'e/', '--prefix')
    assert seen.is_waiting()
    s.ctl('put', 'e/x', 'by hand')
    assert seen.next().kv.value == b'by hand'
    seen.cancel()
    late.cancel()


def test_election_errors(t):
    s = t.server().start()
    c = Caller(s.client_port)
    for method in ('Proclaim', 'Resign'):
        assert c.outcome(ELECTION + method) == (UNKNOWN, '"leader" field must be provided')
        assert c.outcome(ELECTION + method, leader=pb.LeaderKey()) == (UNKNOWN, 'etcdserver: key is not provided')
    assert c.campaign(77, b'v').outcome() == (UNKNOWN, 'etcdserver: requested lease not found')
    assert c.outcome(ELECTION + 'Proclaim', leader={'key': b'e/1', 'rev': 1, 'lease': 1}) == (UNKNOWN, 'election: not leader')


def test_candidate_disconnects(t):
    s = t.server().start()
    c = Caller(s.client_port)
    leaving, leases = Caller(s.client_port), [c.grant(1000) for _ in range(3)]
    c.campaign(leases[0], b'a').result()
    leaving.campaign(leases[1], b'b')
    until('the keys of the callers', lambda: len(keys(s.ctl, 'e/')) == 2)
    third = c.campaign(leases[2], b'c')
    until('the keys of the callers', lambda: len(keys(s.ctl, 'e/')) == 3)
    leaving.close()
    until('the keys of the callers', lambda: len(keys(s.ctl, 'e/')) == 2)
    c.revoke(leases[0])
    assert third.result().leader.key == b'e/%x' % leases[2]


# ---- three members ----

def test_member_failures(t):
    """Clients wait on both followers. The leader is killed, and then the member that serves the lock holder."""
    cl = Cluster(t).start()
    leader = cl.leader()
    others = [m for m in cl.members if m is not leader]
    callers = [Caller(m.client_port) for m in others]
    holder = callers[0].grant(1000)
    leases = [callers[i % 2].grant(1000) for i in range(4)]
    assert key_of(callers[1].lock('q', holder)) == f'q/{holder:x}'
    calls = []
    for i, lease in enumerate(leases):
        calls.append(callers[i % 2].lock('q', lease))
        until('the keys of the callers', lambda: len(keys(cl.ctl, 'q/')) == i + 2)
    seen = [c.start(ELECTION + 'Observe', name=b'q') for c in callers]
    assert [o.next().kv.key.decode() for o in seen] == [f'q/{holder:x}'] * 2
    leader.kill()
    cl.wait(others)
    assert all(c.is_waiting(0.05) for c in calls)
    callers[0].unlock(f'q/{holder:x}')
    assert key_of(calls[0]) == f'q/{leases[0]:x}'
    assert [o.next().kv.key.decode() for o in seen] == [f'q/{leases[0]:x}'] * 2
    assert all(c.is_waiting(0.05) for c in calls[1:])
    leader.start()
    cl.wait()
    others[0].kill()  # it serves calls 0 (the holder) and 2
    rest = [m for m in cl.members if m is not others[0]]
    cl.wait(rest)
    assert calls[1].is_waiting(0.05)
    assert calls[2].outcome()[0] == UNAVAILABLE  # its connection is lost, but its key stays until its lease ends
    callers[1].unlock(f'q/{leases[0]:x}')
    assert key_of(calls[1]) == f'q/{leases[1]:x}'
    callers[1].unlock(f'q/{leases[1]:x}')
    assert calls[3].is_waiting()
    callers[1].revoke(leases[2])
    assert key_of(calls[3]) == f'q/{leases[3]:x}'
    others[0].start()
    cl.wait()
    cl.assert_equal()
