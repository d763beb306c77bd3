"""Tests high availability. A client that knows all three endpoints writes continuously while one or two members
fail. No acknowledged write may be lost, revisions never decrease, and members catch up.
"""
import collections
import contextlib
import socket
import threading
import time
import traceback

import pytest

import failover
import history
import network
from cairn_test import HANG_S, Skip, Test, until
from cluster import Cluster
from grpc_client import Client


def faults(t, has_network):
    with contextlib.ExitStack() as stack:
        c = Cluster(t, is_tls=True, names=network.names())
        net = stack.enter_context(network.Network(c)) if has_network else None
        c.start()
        ops, silence, returns = failover.run(c, net)
        failover.check(c, ops)
    for name, seconds in silence.items():
        print(f'{name}: no write for {seconds[0]:.2f} s, member writable {returns[name][0]:.2f} s after the fault')


def test_kill_pause_and_partition(t):
    try:
        faults(t, has_network=True)
    except Skip:
        faults(t, has_network=False)
        raise


def test_no_write_fails_during_shutdown_or_leader_transfer(t):
    c = Cluster(t).start()
    for action in (failover.restart, failover.transfer_leadership):
        ops, failed = failover.writes_during(c, action)
        assert not failed, f'{len(failed)} of {len(ops)} writes failed during {action.__name__}: {failed[:3]}'
        failover.check(c, ops, 'w/')
        c.ctl('del', 'w/', '--prefix')
        print(f'{action.__name__}: {len(ops)} writes, the slowest {max(o.ret - o.call for o in ops) * 1000:.0f} ms')


def test_a_dead_leader_is_replaced_before_the_election_timeout(t):
    """The election timeout is 10 to 20 s here, and failover must not wait for it."""
    c = Cluster(t, args=['--heartbeat-interval=100', '--election-timeout=10000']).start()
    clients = history.Clients(c, ['stream', 'f/', 20])
    failover.wait_for_writes(clients, 0)
    c.leader().kill()
    failover.wait_for_writes(clients, time.monotonic(), hang_s=9)
    clients.stop()


@pytest.mark.nightly
def test_no_write_through_a_follower_fails_when_the_leader_does(t):
    c = Cluster(t)
    with network.Network(c) as net:
        c.start()
        for name, (begin, end) in failover.leader_faults(net).items():
            ops, _ = failover.leader_fault(c, begin, end, f'{name[0]}/')
            failed = [o for o in ops if o.outcome != 'ok']
            assert not failed, f'{name}: {len(failed)} of {len(ops)} puts failed: {failed[:2]}'


def test_leadership_returns_to_the_preferred_member(t):
    c = Cluster(t)
    preferred, second, never = c.members
    preferred.args, never.args = ['--leader-priority=9'], ['--leader-priority=0']
    c.start()
    until('the preferred member leads', lambda: c.leader() is preferred)
    clients = history.Clients(c, ['stream', 'f/', 20], timeout_ms=30000, members=[second, never])
    failover.wait_for_writes(clients, 0)
    preferred.kill()
    until('the second member leads', lambda: c.leader() is second)
    start = time.monotonic()
    preferred.start()
    until('leadership has returned', lambda: c.leader() is preferred, 2 * HANG_S)
    returned_s = time.monotonic() - start
    failover.wait_for_writes(clients, time.monotonic())
    ops = clients.stop()
    failover.check(c, ops)
    assert all(o.outcome == 'ok' for o in ops), [o for o in ops if o.outcome != 'ok'][:2]
    print(f'leadership returned {returned_s:.1f} s after the start; none of {len(ops)} puts failed')
    never.stop()
    never.args = ['--leader-priority=101']
    assert never.start().process.wait(HANG_S) == 1 and 'between 0 and 100' in never.log()


def test_require_leader_watches_survive_a_killed_leader(t):
    """The long election timeout only keeps a busy machine from affecting the result."""
    c = Cluster(t, args=['--election-timeout=3000']).start()
    assert failover.watches_after_kill(c) == []


# ---- a full disk ----

def full_disk(t, of_leader):
    c, m, seconds = failover.full_disk(t, of_leader)
    print(f'full disk: no write for {seconds:.2f} s; {m.name} {"exited and was restarted" if c.had_ended else "kept running"}')


@pytest.mark.nightly
def test_full_disk_of_the_leader(t):
    full_disk(t, of_leader=True)


@pytest.mark.nightly
def test_full_disk_of_a_follower(t):
    full_disk(t, of_leader=False)


# ---- catching up ----

def write_many(c, prefix, count):
    clients = history.Clients(c, ['stream', prefix, 2, 20], timeout_ms=20000)
    until(f'{count} operations', lambda: clients.path.read_bytes().count(b'\n') >= count, 2 * HANG_S)
    ops = clients.stop()
    assert sum(o.outcome == 'ok' for o in ops) >= count
    return ops


def catch_up_log(t, args):
    """Keeps a follower down for 30,000 writes. Returns what it logs after the restart."""
    c = Cluster(t, args=args).start()
    m = failover.pick(c, of_leader=False)
    others = [o for o in c.members if o is not m]
    m.kill()
    before = len(m.log())
    ops = write_many(c, 'f/', 30_000)
    c.ctl('compact', str(c.json('get', 'x', members=others)['header']['revision'] - 100), members=others)
    m.start()
    failover.wait_for_writes_at(c, m)
    failover.check(c, ops)
    return m.log()[before:]


@pytest.mark.nightly
def test_down_for_30000_writes_by_log(t):
    log = catch_up_log(t, ['--snapshot-count=100000'])
    assert 'applied snapshot' not in log


@pytest.mark.nightly
def test_down_for_30000_writes_by_snapshot(t):
    log = catch_up_log(t, ['--snapshot-count=1000', '--snapshot-catchup-entries=500'])
    assert 'applied snapshot' in log


# ---- no quorum ----

TIMED_OUT = 'etcdserver: request timed out'
LEADER_FAIL = TIMED_OUT + ', possibly due to previous leader failure'
CONN_LOST = TIMED_OUT + ', possibly due to connection lost'
DEADLINE = 'context deadline exceeded'


def errors_between(ops, begin, end):
    """Returns {error text: [latency in seconds]} for the operations started between `begin` and `end`."""
    out = collections.defaultdict(list)
    for o in ops:
        if begin <= o.call <= end:
            out[o.error].append(o.ret - o.call)
    return out


def print_errors(errors):
    for text, seconds in errors.items():
        print(f'{len(seconds)} rejected after {min(seconds):.1f}-{max(seconds):.1f} s: {text}')


def two_down(t, keep_leader):
    c = Cluster(t).start()
    leader = c.leader()
    keep = leader if keep_leader else failover.pick(c, of_leader=False)
    down = [m for m in c.members if m is not keep]
    c.ctl('put', 'here', 'value')
    clients = history.Clients(c, ['stream', 'f/', 50], timeout_ms=30000, members=[keep])
    failover.wait_for_writes(clients, 0)
    for m in down:
        m.kill()
    begin = time.monotonic()
    assert 'value' in c.ctl('get', 'here', '--consistency=s', members=[keep])[0]
    # The request timeout is 7 s. The members return only after a request has met it.
    ended = until('a request ends', lambda: [o for o in failover.completed_ops(clients) if o.call >= begin])
    assert 'value' in c.ctl('get', 'here', '--consistency=s', members=[keep])[0]
    down[0].start()
    failover.wait_for_writes(clients, time.monotonic())
    down[1].start()
    ops = clients.stop()
    errors = errors_between(ended, begin, time.monotonic())
    assert errors and set(errors) <= {TIMED_OUT, LEADER_FAIL, CONN_LOST, DEADLINE}, dict(errors)
    assert min(min(s) for s in errors.values()) > 6, dict(errors)
    print_errors(errors)
    failover.check(c, ops)


def run_in_parallel(t, parts):
    """Runs scenarios concurrently, because they mostly wait."""
    failures = []

    def one(name, part):
        subtest = Test(t.build, name)
        try:
            part(subtest)
        except Exception:
            failures.append(f'{name}:\n{traceback.format_exc()}')
        finally:
            subtest.close(keep=False)
    threads = [threading.Thread(target=one, args=part) for part in parts.items()]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert not failures, '\n'.join(failures)


@pytest.mark.nightly
def test_without_quorum_or_leader(t):
    run_in_parallel(t, {'follower-left': lambda subtest: two_down(subtest, keep_leader=False),
                 'leader-left': lambda subtest: two_down(subtest, keep_leader=True)})


def test_a_member_turns_clients_away_until_its_first_leader(t):
    c = Cluster(t).start()
    m, other, _ = c.members
    c.ctl('put', 'k', 'old')
    for member in c.members:
        member.stop()
    m.start().wait_listening()
    assert m.get('/livez')[0] == 200 and 'quorum' in m.ctl('doctor', ok=False)[0]
    m.ctl('snapshot', 'save', 'survivor.db', '--dial-timeout=2s')
    out, _, rc = m.ctl('get', 'k', '--consistency=s', '--command-timeout=1s', ok=False)
    assert rc != 0 and 'old' not in out
    with socket.create_connection(('127.0.0.1', m.client_port), HANG_S) as library:  # waits for SETTINGS, as gRPC does
        library.sendall(b'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0')
        assert library.recv(9) == b''
    for path, body in (('auth/authenticate', b'{"name": "root"}'), ('cluster/member/list', b'{"linearizable": true}')):
        status, text = m.get(f'/v3/{path}', method='POST', body=body)  # Cairn's client retries this error elsewhere
        assert status == 503 and 'has not reached a leader' in text, text
    other.start()
    m.ctl('put', 'k', 'new')
    Client(m.client_port).put(b'k', b'newer')
