"""Injects faults during a stream of writes and measures how long writes are unavailable. Used by the failover test
and by the comparison with etcd in test/interop.
"""
import base64
import contextlib
import os
import subprocess
import time

import h2raw
import history
from api import WATCH, create_watch
from cairn_test import HANG_S, Skip, until
from cluster import Cluster
from nemesis import resume, stop

HOLD_S = 2.0  # minimum duration of a fault


def completed_ops(clients):
    """Returns the operations that the running clients have recorded so far."""
    return history.parse(clients.path.read_text().rpartition('\n')[0])


def wait_for_writes(clients, since, count=20, hang_s=HANG_S):
    """Waits until `count` writes that started after the monotonic time `since` are acknowledged."""
    until(f'{count} writes', lambda: sum(o.call > since and o.outcome == 'ok' for o in completed_ops(clients)) >= count, hang_s)


def wait_for_writes_at(c, m):
    """Waits until a write through this member succeeds. Returns the elapsed seconds."""
    begin = time.monotonic()
    until(f'{m.name} recovers', lambda: c.ctl('put', 'back', m.name, '--command-timeout=500ms', members=[m], ok=False)[2] == 0,
          details=lambda: m.log()[-3000:])
    return time.monotonic() - begin


def restart(c, m):
    """Stops the member gracefully, restarts it, and waits for the cluster."""
    m.stop()
    m.start()
    c.wait()


def transfer_leadership(c, m):
    """Transfers leadership from `m` to another member."""
    to = next(o for o in c.members if o is not m)
    c.ctl('move-leader', f'{c.status([to])[to.url]["header"]["member_id"]:x}', members=[m])


def writes_during(c, action, rounds=1, writers=30):
    """Calls action(cluster, leader) while writers use all endpoints. Returns (operations, failed operations)."""
    clients = history.Clients(c, ['writers', 'w/', writers], timeout_ms=10000)
    wait_for_writes(clients, 0)
    for _ in range(rounds):
        action(c, c.leader())
        wait_for_writes(clients, time.monotonic())
    ops = clients.stop()
    return ops, [o for o in ops if o.outcome != 'ok']


def leader_fault(c, begin, end, prefix, seconds=3.0):
    """Calls begin(leader), and end(leader) `seconds` later, while a put goes through the followers every 20 ms.

    Checks that each put is stored at most once. Returns (the puts, the longest gap between two acknowledgments in seconds).
    """
    leader = c.leader()
    clients = history.Clients(c, ['stream', prefix, 20], timeout_ms=30000, members=[m for m in c.members if m is not leader])
    wait_for_writes(clients, 0)
    start = time.monotonic()
    begin(leader)
    wait_for_writes(clients, time.monotonic())
    time.sleep(max(0, start + seconds - time.monotonic()))
    ended = time.monotonic()
    end(leader)
    wait_for_writes_at(c, leader)
    ops = clients.stop()
    check(c, ops, prefix)
    return ops, history.longest_silence([o for o in ops if o.outcome == 'ok'], start, ended)


def leader_faults(network):
    """Returns {name: (inject function, heal function)}."""
    kinds = {'killed': (lambda m: m.kill(), lambda m: m.start()), 'paused': (stop, resume)}
    return kinds | ({'cut off': (lambda m: network.cut(m, 'p'), lambda m: network.heal(m, 'p'))} if network else {})


def watches_after_kill(c, count=20):
    """Kills the leader and opens require-leader watches on the followers, one every 20 ms, as its clients would.
    Returns the errors of those that ended instead of seeing the next write. The leader stays down."""
    leader = c.leader()
    followers = [m for m in c.members if m is not leader]
    peers = [h2raw.Peer(m.client_port, headers=[('hasleader', 'true')]) for m in followers]
    leader.kill()
    watches = []
    for i in range(count):
        peer = peers[i % len(peers)]
        watches.append((peer, peer.call(create_watch(b'watched'), WATCH, flags=0)))
        time.sleep(0.02)
    for peer, sid in watches:
        peer.wait(sid, 1)  # created
    wait_for_writes_at(c, followers[0])
    c.ctl('put', 'watched', 'x', members=followers)
    statuses = [peer.wait(sid, 2).status for peer, sid in watches]
    for peer in peers:
        peer.close()
    return [status[1] for status in statuses if status is not None]


def faults(network):
    """Returns (name, targets the leader, inject function, heal function) for each fault."""
    kinds = [('kill -9', lambda m: m.kill(), lambda m: m.start()), ('SIGSTOP', stop, resume)]
    if network is not None:
        kinds.append(('cut', network.cut, network.heal))
    return [(f'{name} of {role}', role == 'the leader', begin, end)
            for name, begin, end in kinds for role in ('the leader', 'a follower')]


def pick(c, of_leader):
    """Returns the leader or a follower."""
    leader = c.leader()
    return leader if of_leader else next(m for m in c.members if m is not leader)


def run(c, network, rounds=1, hold_s=HOLD_S):
    """Injects each fault during a stream of writes. The cluster is healthy again afterward.

    Returns (operations, {fault: [seconds without an acknowledged write]}, {fault: [seconds from the end of the fault
    until the member accepts writes]}).
    """
    clients = history.Clients(c, ['stream', 'f/', 5])
    spans, returns = [], {}
    wait_for_writes(clients, 0)
    for name, of_leader, begin, end in faults(network) * rounds:
        m = pick(c, of_leader)
        start = time.monotonic()
        begin(m)
        wait_for_writes(clients, time.monotonic())
        time.sleep(max(0, start + hold_s - time.monotonic()))
        ended_at = time.monotonic()
        end(m)
        returns.setdefault(name, []).append(wait_for_writes_at(c, m))
        spans.append((name, start, ended_at))
    ops = clients.stop()
    silence = {}
    for name, start, ended_at in spans:
        silence.setdefault(name, []).append(history.longest_silence(ops, start, ended_at))
    return ops, silence, returns


def stored(c, prefix):
    """Returns {key: (value, version, mod revision)} from a linearizable read."""
    r = c.json('get', prefix, '--prefix')
    text = lambda s: base64.b64decode(s).decode()  # noqa: E731
    return {text(kv['key']): (text(kv.get('value', '')), kv['version'], kv['mod_revision']) for kv in r.get('kvs', [])}


def check_logs(c):
    """Asserts that no member logged a sanitizer report or a broken invariant."""
    for m in c.members:
        for bad in ('Sanitizer', 'runtime error:', 'assertion failed'):
            assert bad not in m.log(), m.log()[m.log().index(bad) - 200:][:6000]


def check(c, ops, prefix='f/'):
    """Asserts that the members agree, revisions never decreased, and every acknowledged write under `prefix` exists."""
    c.wait()
    check_logs(c)
    c.assert_equal()
    history.check_revisions(ops)
    history.check_stored(ops, stored(c, prefix))


# ---- a full disk ----

@contextlib.contextmanager
def small_disk(path):
    """Mounts a 256 MiB tmpfs at the path. Raises Skip if that is not possible."""
    path.mkdir()
    r = subprocess.run(['mount', '-t', 'tmpfs', '-o', 'size=256m', 'tmpfs', str(path)], capture_output=True, text=True)
    if r.returncode != 0:
        raise Skip(f'no tmpfs here: {r.stderr.strip()}')
    try:
        yield
    finally:
        subprocess.run(['umount', '-l', str(path)], check=True)


def fill(path):
    """Appends to the file until the disk is completely full."""
    with open(path, 'ab', buffering=0) as f:
        for size in (1 << 20, 4096, 1):
            with contextlib.suppress(OSError):
                while True:
                    f.write(bytes(size))


def make_leader(c, m, wanted):
    """Transfers leadership until `m` is the leader or, if `wanted` is False, is not."""
    for _ in range(50):
        leader = c.leader()
        if (leader is m) == wanted:
            return
        to = m if wanted else next(o for o in c.members if o is not m)
        ident = c.status([to])[to.url]['header']['member_id']
        c.ctl('move-leader', f'{ident:x}', members=[leader], ok=False)
    raise AssertionError('leadership was not transferred')


def exhaust_disk(c, m, filler, count=40):
    """Writes large values to use up the space preallocated in the WAL and database, and refills any space that is
    freed.

    Returns True if the member exited.
    """
    for i in range(count):
        fill(filler)
        c.ctl('put', f'big/{i % 20}', ok=False, input='x' * 1_000_000, members=[o for o in c.members if o is not m])
        if not m.is_running():
            return True
    return False


def full_disk(t, of_leader, binary=None):
    """Fills one member's disk during writes. Returns (cluster, that member, seconds without an acknowledged write)."""
    if os.getuid() != 0:
        raise Skip('a tmpfs needs root')
    c = Cluster(t, binary=binary)
    m = c.members[0]
    disk = t.dir / 'disk'
    m.data_dir = disk / 'm1.etcd'
    with small_disk(disk):
        c.start()
        make_leader(c, m, of_leader)
        clients = history.Clients(c, ['stream', 'f/', 5])
        wait_for_writes(clients, 0)
        begin = time.monotonic()
        c.had_ended = exhaust_disk(c, m, disk / 'filler')
        wait_for_writes(clients, time.monotonic())
        ended_at = time.monotonic()
        (disk / 'filler').unlink()
        if not m.is_running():
            m.start()
        wait_for_writes_at(c, m)
        wait_for_writes(clients, time.monotonic())
        ops = clients.stop()
        check(c, ops)
        for member in c.members:
            member.kill()
    return c, m, history.longest_silence(ops, begin, ended_at)
