#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Soak test of one well-behaved client among many abusive ones: `make swarm ARGS="--minutes 10 --seed 7"`.

The seed selects the kinds of abuse, the members and the timing. The run fails if the well-behaved client sees an
error or the leader changes. It prints that client's latency and the memory use of the members.
"""
import argparse
import pathlib
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / 'lib')]
from cairn_test import ROOT, Test
from swarm import AUTH_MODES, AbuseRun, cluster_of, measure_baseline, random_kinds
from well_behaved_client import percentile_ms

PROGRESS_INTERVAL_S = 30


def print_progress(c, client, start_time, at):
    """Prints statistics for the requests from index `at` on. Returns the index for the next call."""
    times = client.times[at:]
    sizes = ' '.join(f'{m.memory_mib():.0f}' for m in c.members)
    print(f'{time.monotonic() - start_time:5.0f} s: {len(times)} requests, p50 {percentile_ms(times, 0.5):.1f}, p99 {percentile_ms(times, 0.99):.1f}, '
          f'max {percentile_ms(times, 1):.1f} ms; member memory {sizes} MiB', flush=True)
    return at + len(times)


def main():
    ap = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    ap.add_argument('--build', default='build')
    ap.add_argument('--minutes', type=float, default=1)
    ap.add_argument('--seed', type=int, default=1)
    ap.add_argument('--clients', type=int, default=50)
    ap.add_argument('--members', type=int, default=3)
    ap.add_argument('--how', choices=AUTH_MODES, default='plain')
    args = ap.parse_args()
    t = Test((ROOT / args.build).resolve(), 'swarm')
    has_passed = False
    try:
        c = cluster_of(t, args.members, args.how)
        print(f'baseline: p99 {measure_baseline(c, 5).p99_ms:.1f} ms')
        start_time, at = time.monotonic(), 0
        with AbuseRun(c, random_kinds(args.clients, args.seed), args.seed) as b:
            while time.monotonic() - start_time < args.minutes * 60 and not b.well_behaved.wrong:
                time.sleep(min(PROGRESS_INTERVAL_S, args.minutes * 60))
                at = print_progress(c, b.well_behaved, start_time, at)
        has_passed = True
        print(f'{len(b.well_behaved.times)} requests, no errors; p50 {b.well_behaved.p50_ms:.1f}, '
              f'p99 {b.well_behaved.p99_ms:.1f}, max {b.well_behaved.max_ms:.1f} ms; the leader did not change')
    finally:
        if not has_passed:
            print(f'the logs are in {t.dir}')
        t.close(keep=not has_passed)


if __name__ == '__main__':
    main()
