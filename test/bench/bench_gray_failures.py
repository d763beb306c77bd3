#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs each fault of test/lib/gray_failures.py against Cairn and etcd, and prints a Markdown table: `make gray-failures`.

The watcher and the lease holders are etcd's own etcdctl. A row is marked, and the exit status is 1, if Cairn has more
failed writes or expired leases, loses a watch that etcd keeps, or has a gap that is longer by more than two election timeouts.
The same holds if the first finding of `cairnctl doctor` does not name the fault.
"""
import argparse
import concurrent.futures
import pathlib
import sys

TEST = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(TEST / 'lib'), str(TEST / 'interop')]
import gray_failures
import reference
from cairn_test import ROOT, Skip, Test

GAP_TOLERANCE_S = 2  # the election timeout is random


def run(build, title, binary, ctl, keep):
    function, options = gray_failures.FAULTS[title]
    t = Test(build, function.__name__)
    try:
        return gray_failures.measure(t, function, options | {'binary': binary, 'ctl': ctl})
    finally:
        t.close(keep)


def row(title, ours, theirs):
    """Returns (whether Cairn is worse, the line)."""
    is_worse = (ours.failed > theirs.failed or ours.expired > theirs.expired or (ours.watch, theirs.watch) == ('ended', 'complete')
                or ours.gap_s > theirs.gap_s + GAP_TOLERANCE_S or 'not back' in ours.remark
                or ours.finding not in gray_failures.FAULTS[title][1]['finding'].split())
    cells = [[f'{r.failed} of {r.writes}', f'{r.gap_s:.1f}', r.elections, r.expired, r.watch, r.remark] for r in (ours, theirs)]
    pairs = [f'{a} / {b}' if a != '' else '' for a, b in zip(*cells)]
    return is_worse, f'| {"**worse:** " * is_worse}{title} | {" | ".join(pairs)} | {ours.finding} |'


def main():
    ap = argparse.ArgumentParser(description=__doc__)
    ap.add_argument('--build', default='build')
    ap.add_argument('--only', default='', help='names of fault functions, separated by commas')
    ap.add_argument('--jobs', type=int, default=4, help='clusters at a time; they mostly wait')
    ap.add_argument('--keep', action='store_true', help='keep the logs')
    args = ap.parse_args()
    build, status = (ROOT / args.build).resolve(), 0
    etcd = reference.programs(build, '3.7')
    titles = [title for title, (f, _) in gray_failures.FAULTS.items() if not args.only or f.__name__ in args.only.split(',')]
    print('| fault (each cell: Cairn / etcd) | failed writes | longest gap, s | new terms | expired leases | watch | remark | first finding |')
    print('|---' * 8 + '|', flush=True)
    with concurrent.futures.ProcessPoolExecutor(args.jobs, max_tasks_per_child=1) as pool:
        runs = {title: [pool.submit(run, build, title, binary, etcd['etcdctl'], args.keep) for binary in (None, etcd['etcd'])]
                for title in titles}
        for title, (ours, theirs) in runs.items():
            try:
                is_worse, line = row(title, ours.result(), theirs.result())
            except (Skip, AssertionError) as e:
                is_worse, line = True, f'| **not run:** {title} | {e} |'
            status |= is_worse
            print(line, flush=True)
    return status


if __name__ == '__main__':
    sys.exit(main())
