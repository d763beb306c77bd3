"""Tests linearizability. Concurrent clients put, get and compare-and-swap while members are killed, paused and
partitioned. The history of every key must be linearizable. The checker itself is tested with injected anomalies.

LINEARIZABILITY_ROUNDS (1), LINEARIZABILITY_SECS (10) and LINEARIZABILITY_SEED (1) select a longer or different run.
"""
import bisect
import contextlib
import itertools
import os
import random

import pytest

import failover
import history
import linearizability
import network
from cluster import Cluster
from history import Op
from nemesis import Nemesis

SETTINGS = {name: int(os.environ.get(f'LINEARIZABILITY_{name.upper()}', default))
            for name, default in (('rounds', 1), ('secs', 10), ('seed', 1))}


# ---- the checker ----

def put(call, ret, value, outcome='ok'):
    return Op(0, call, ret, 'put', 'k', value, '-', outcome, 0, '-', 0, '')


def get(call, ret, seen, version):
    return Op(1, call, ret, 'get', 'k', '-', '-', 'ok', 0, seen, version, '')


def cas(call, ret, expected, value, outcome, seen='-', version=0):
    return Op(2, call, ret, 'cas', 'k', value, expected, outcome, 0, seen, version, '')


def is_linearizable(*ops):
    return linearizability.check(list(ops)) is None


def test_checker_accepts_linearizable_histories(t):
    assert is_linearizable(put(0, 1, 'a'), get(2, 3, 'a', 1), put(4, 5, 'b'), get(6, 7, 'b', 2))
    assert is_linearizable(get(0, 1, '-', 0), put(0, 3, 'a'), get(1, 2, '-', 0), get(2, 3, 'a', 1))
    assert is_linearizable(put(0, 9, 'a'), put(0, 9, 'b'), get(1, 2, 'b', 1), get(3, 4, 'a', 2))
    assert is_linearizable(cas(0, 1, '-', 'a', 'ok'), cas(2, 3, 'a', 'b', 'ok'), cas(4, 5, 'a', 'c', 'no', 'b', 2))
    # An operation without a response may take effect never, immediately or later.
    assert is_linearizable(put(0, 1, 'a', 'unknown'), get(2, 3, '-', 0), get(4, 5, '-', 0))
    assert is_linearizable(put(0, 1, 'a', 'unknown'), get(2, 3, '-', 0), get(4, 5, 'a', 1))
    assert is_linearizable(put(0, 1, 'a'), cas(2, 3, 'a', 'b', 'unknown'), put(4, 5, 'c'), get(6, 7, 'b', 3)) is False
    assert is_linearizable(put(0, 1, 'a'), cas(2, 3, 'a', 'b', 'unknown'), get(4, 5, 'a', 1), get(6, 7, 'b', 2))


def test_checker_sees_a_stale_read(t):
    assert not is_linearizable(put(0, 1, 'a'), put(2, 3, 'b'), get(4, 5, 'a', 1))
    assert not is_linearizable(put(0, 1, 'a'), get(2, 3, '-', 0))
    # One read returns the new value, and a later one the old value.
    assert not is_linearizable(put(0, 1, 'a'), put(2, 9, 'b'), get(3, 4, 'b', 2), get(5, 6, 'a', 1))
    assert not is_linearizable(put(0, 1, 'a'), put(2, 3, 'b'), cas(4, 5, 'a', 'c', 'ok'))


def test_checker_sees_a_lost_write(t):
    assert not is_linearizable(put(0, 1, 'a'), put(2, 3, 'b'), get(4, 5, 'a', 1), get(6, 7, 'a', 1))
    # The lost write is overwritten at once, so only the version reveals it.
    assert not is_linearizable(put(0, 1, 'a'), put(2, 3, 'b'), put(4, 5, 'c'), get(6, 7, 'c', 2))
    assert not is_linearizable(cas(0, 1, '-', 'a', 'ok'), cas(2, 3, '-', 'b', 'ok'))


def test_checker_sees_a_doubled_write(t):
    assert not is_linearizable(put(0, 1, 'a'), get(2, 3, 'a', 2))
    assert not is_linearizable(put(0, 1, 'a'), put(2, 3, 'b'), get(4, 5, 'b', 2), get(6, 7, 'a', 3))
    # A write without a response takes effect at most once.
    assert not is_linearizable(put(0, 1, 'a', 'unknown'), get(2, 3, 'a', 1), put(4, 5, 'b'), get(6, 7, 'a', 3))


def older_reads(ops, o):
    """Returns the reads whose version is older than one returned before the read `o` began."""
    gets = [p for p in ops if p.kind == 'get' and p.key == o.key and p.outcome == 'ok']
    newest = max((p.seen_version for p in gets if p.ret < o.call), default=0)
    return [p for p in gets if 0 < p.seen_version < newest]


INJECTIONS = 8  # positions tried for each kind of anomaly


def stale_read_candidates(ops):
    """Returns the indexes of the reads for which older_reads is not empty. Calling it for each read would be too
    slow.
    """
    reads_by_key, oldest = {}, {}
    for o in ops:
        if o.kind == 'get' and o.outcome == 'ok':
            reads_by_key.setdefault(o.key, []).append((o.ret, o.seen_version))
            if o.seen_version > 0:
                oldest[o.key] = min(o.seen_version, oldest.get(o.key, o.seen_version))
    newest = {}
    for key, reads in reads_by_key.items():
        reads.sort()
        newest[key] = [0, *itertools.accumulate((version for _, version in reads), max)]

    def is_candidate(o):
        before = bisect.bisect_left(reads_by_key[o.key], (o.call,))
        return o.key in oldest and oldest[o.key] < newest[o.key][before]

    return [i for i, o in enumerate(ops) if o.kind == 'get' and o.outcome == 'ok' and o.seen_version > 2 and is_candidate(o)]


def with_anomaly(ops, anomaly, seed):
    """Returns a copy of the history with one injected anomaly, or None if there is no suitable position."""
    ops, rng = list(ops), random.Random(seed)
    candidates = stale_read_candidates(ops) if anomaly == 'stale' else [
        i for i, o in enumerate(ops) if o.kind == 'get' and o.outcome == 'ok' and o.seen_version > 2]
    if not candidates:
        return None
    at = rng.choice(candidates)
    o = ops[at]
    if anomaly == 'stale':
        older = older_reads(ops, o)[0]
        ops[at] = o._replace(seen=older.seen, seen_version=older.seen_version)
    else:
        # As if an earlier write had been lost or applied twice.
        step = -1 if anomaly == 'lost' else 1
        for i, p in enumerate(ops):
            if p.kind != 'put' and p.key == o.key and p.seen_version >= o.seen_version:
                ops[i] = p._replace(seen_version=p.seen_version + step)
    return ops


# ---- the cluster ----

def one_round(t, seed, is_tls):
    rng = random.Random(seed)
    with contextlib.ExitStack() as stack:
        # With every second seed, returning members need a snapshot.
        args = ['--snapshot-count=200', '--snapshot-catchup-entries=50'] if seed % 2 == 0 else []
        c = Cluster(t, is_tls=is_tls, args=args, names=network.names())
        c.token = f'linear{seed}'
        for m in c.members:
            m.data_dir = t.dir / f'{m.name}-{seed}.etcd'
        nemesis = Nemesis(c, network.network_of(c, stack), rng)
        c.start()
        clients = history.Clients(c, ['mix', f'r{seed}/', 6, 3, seed], timeout_ms=2000)
        nemesis.run(SETTINGS['secs'])
        c.wait()
        snapshots = sum(m.log().count('"applied snapshot"') for m in c.members)
        ops = clients.stop()
        c.assert_equal()
        failover.check_logs(c)
    known = sum(o.outcome != 'unknown' for o in ops)
    print(f'seed {seed}{" tls" if is_tls else ""}: {len(ops)} operations, {len(ops) - known} without a response, '
          f'{snapshots} snapshots; faults: {", ".join(f"{f} {m}" for _, f, m in nemesis.injected)}', flush=True)
    assert known > 100, f'only {known} of {len(ops)} operations got a response'
    history.check_revisions(ops)
    fault = linearizability.check(ops)
    assert fault is None, f'seed {seed}, {nemesis.injected}\n{fault}'
    return ops


def histories(t, is_tls):
    ops = []
    for i in range(SETTINGS['rounds']):
        ops = one_round(t, SETTINGS['seed'] + i, is_tls)
    # Verify that the checker detects anomalies in a history of this size. It cannot at every position, because a write
    # without a response can explain one extra version.
    for anomaly in ('stale', 'lost', 'doubled'):
        faulty = (with_anomaly(ops, anomaly, seed) for seed in range(INJECTIONS))
        assert any(f is not None and linearizability.check(f) is not None for f in faulty), \
            f'an injected anomaly was not detected: {anomaly}'


def test_histories_are_linearizable(t):
    histories(t, is_tls=False)


@pytest.mark.nightly
def test_histories_are_linearizable_over_tls(t):
    histories(t, is_tls=True)
