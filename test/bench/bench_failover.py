#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares how a leader failure affects the clients of Cairn and of etcd: `make failover ARGS="--runs 50"`.

Each program runs as three local members. The leader is killed (kill -9), paused or cut off from its peers for 3 s, stopped
gracefully, and moved. The results are only printed; test/e2e/members/failover_test.py has the assertions, and
test/interop/failover_compare.py covers more kinds of faults. The partition needs root. etcd is built with Go, or
taken from CAIRN_REFERENCE.
"""
import argparse
import contextlib
import pathlib
import statistics
import sys
import time

TEST = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(TEST / 'lib'), str(TEST / 'interop')]
import failover
import reference
from cairn_test import ROOT, Test
from cluster import Cluster
from network import network_of

WATCHES_PER_RUN = 20


def summarize(seconds):
    ms = sorted(1000 * s for s in seconds)
    return f'{statistics.median(ms):.0f} / {ms[len(ms) * 9 // 10]:.0f} / {ms[-1]:.0f}'


def faults(c, network, runs):
    for name, (begin, end) in failover.leader_faults(network).items():
        results = [failover.leader_fault(c, begin, end, f'{name[0]}{i}/') for i in range(runs)]
        ops = [o for puts, _ in results for o in puts]
        yield f'{name}: longest gap, ms (median / p90 / max)', summarize(gap for _, gap in results)
        yield f'{name}: puts through followers failed', f'{sum(o.outcome != "ok" for o in ops)} of {len(ops)}'
        yield f'{name}: puts applied twice', str(sum(version > 1 for _, version, _ in failover.stored(c, name[0]).values()))


def watched(c, runs):
    ended = []
    for _ in range(runs):
        ended += failover.watches_after_kill(c, WATCHES_PER_RUN)
        failover.wait_for_writes_at(c, next(m for m in c.members if not m.is_running()).start())
    yield 'kill -9: require-leader watches ended', f'{len(ended)} of {runs * WATCHES_PER_RUN}'


def write_impact(c, name, action, runs):
    ops, failed = failover.writes_during(c, action, runs)
    failover.check(c, ops, 'w/')
    c.ctl('del', 'w/', '--prefix')
    yield f'{name}: writes of 30 clients failed', f'{len(failed)} of {len(ops)}'
    yield f'{name}: slowest write, ms', f'{1000 * max(o.ret - o.call for o in ops):.0f}'


def stopped(c, runs):
    seconds = []

    def timed_restart(c, m):
        begin = time.monotonic()
        m.stop()
        seconds.append(time.monotonic() - begin)
        m.start()
        c.wait()
    yield from write_impact(c, 'orderly stop', timed_restart, runs)
    yield 'orderly stop: duration, ms (median / p90 / max)', summarize(seconds)


def measure(build, binary, runs):
    """Returns {row title: text}."""
    rows = {}
    with contextlib.ExitStack() as stack:
        t = Test(build, 'failover')
        stack.callback(t.close, False)
        c = Cluster(t, binary=binary, args=['--log-level=warn'])
        network = network_of(c, stack)
        rows.update(faults(c.start(), network, runs))
    with contextlib.ExitStack() as stack:
        t = Test(build, 'failover')
        stack.callback(t.close, False)
        c = Cluster(t, binary=binary, args=['--log-level=warn']).start()
        for part in (watched(c, runs), stopped(c, runs), write_impact(c, 'move-leader', failover.transfer_leadership, runs)):
            rows.update(part)
    return rows


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument('--build', default='build')
    ap.add_argument('--runs', type=int, default=20)
    ap.add_argument('--etcd', default='3.7', choices=[*reference.VERSIONS, 'none'])
    args = ap.parse_args()
    build = (ROOT / args.build).resolve()
    binaries = {'Cairn': None}
    try:
        if args.etcd != 'none':
            binaries[f'etcd {args.etcd}'] = str(reference.programs(build, args.etcd)['etcd'])
    except reference.Missing as e:
        print(f'without etcd: {e}')
    columns = {name: measure(build, binary, args.runs) for name, binary in binaries.items()}
    print(f'{f"fault of the leader, {args.runs} runs each":50}' + ''.join(f'{name:>22}' for name in columns))
    for title in columns['Cairn']:
        print(f'{title:50}' + ''.join(f'{rows[title]:>22}' for rows in columns.values()))


if __name__ == '__main__':
    main()
