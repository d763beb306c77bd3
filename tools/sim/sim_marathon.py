#!/usr/bin/env python3
"""Runs consecutive simulator seeds on all cores. Prints failures immediately, and progress every five minutes.

With --scenario backed-up,disaster-recovery the batches alternate between these scenarios instead of running the random mix.
`all` runs one seed of every scenario, and an empty name is the random mix.

usage: tools/sim/sim_marathon.py --build build --hours 1 [--from 1000] [--scenario name,...] [--jobs n]
"""
import argparse
import itertools
import os
import pathlib
import re
import subprocess
import sys
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
SEED_STRIDE = 10_000_000  # distance between the first seeds of two workers
SEEDS_PER_BATCH = 20
SEED_MAX_S = 900  # a seed that takes longer counts as hung
PROGRESS_INTERVAL_S = 300


class Totals:
    def __init__(self):
        self.lock = threading.Lock()
        self.passed = self.failed = self.simulated_s = 0
        self.cpu_s = 0.0

    def add(self, text):
        with self.lock:
            counts = re.findall(r'^(\d+) passed, (\d+) failed', text, re.M)
            times = re.findall(r'(\d+) s simulated in ([\d.]+) s of CPU', text)
            self.passed += sum(int(p) for p, _ in counts)
            self.failed += sum(int(f) for _, f in counts)
            self.simulated_s += sum(int(s) for s, _ in times)
            self.cpu_s += sum(float(c) for _, c in times)

    def fail(self, text):
        with self.lock:
            self.failed += 1
            print(text, flush=True)

    def __str__(self):
        speed = f', {self.simulated_s / self.cpu_s:.0f} simulated seconds per CPU second' if self.cpu_s > 0 else ''
        return f'{self.simulated_s / 3600:.1f} hours simulated{speed}; {self.passed} passed, {self.failed} failed'


def run_batch(exe, first, count, total, scenario=''):
    """Runs `count` seeds. A batch that crashes or hangs is repeated seed by seed to find the failing one."""
    timeout_s = SEED_MAX_S * (SEEDS_PER_BATCH if scenario == 'all' else count)
    command = [exe, '--from', str(first), '--count', str(count), *(['--scenario', scenario] if scenario else [])]
    try:
        r = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors='replace', timeout=timeout_s)
        text, code = r.stdout, r.returncode
    except subprocess.TimeoutExpired:
        text, code = '', 'timeout'
    if re.search(r'^\d+ passed', text, re.M):
        total.add(text)
        for broken in re.findall(r'^BROKEN .*\n.*\n.*', text, re.M):
            with total.lock:
                print(broken, flush=True)
    elif count > 1:
        # The batch counts even if each seed passes alone, because one may have corrupted the memory of another.
        total.fail(f'a batch died ({code})\nreplay: {" ".join(command)}')
        for seed in range(first, first + count):
            run_batch(exe, seed, 1, total, scenario)
    else:
        messages = re.findall(r'^cairn: .*', text, re.M)
        total.fail(f'seed {first} {scenario} died ({code}): {messages[0] if messages else "no message"}\n{text[-500:]}\n'
                   f'replay: make sim SEED={first}' + (f' SCENARIO={scenario}' if scenario else ''))


def worker(exe, first, end, total, scenarios):
    for scenario in itertools.cycle(scenarios):
        if time.monotonic() >= end:
            return
        run_batch(exe, first, 1 if scenario == 'all' else SEEDS_PER_BATCH, total, scenario)
        first += SEEDS_PER_BATCH


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument('--build', default='build')
    ap.add_argument('--hours', type=float, default=1)
    ap.add_argument('--from', dest='first', type=int, default=1000)
    ap.add_argument('--scenario', default='')
    ap.add_argument('--jobs', type=int, default=os.cpu_count() or 1)
    args = ap.parse_args()
    exe = str(ROOT / args.build / 'sim' / 'simulator')
    end = time.monotonic() + args.hours * 3600
    total = Totals()
    threads = [threading.Thread(target=worker, args=(exe, args.first + i * SEED_STRIDE, end, total,
                                                      args.scenario.split(',')))
               for i in range(args.jobs)]
    for t in threads:
        t.start()
    reported = time.monotonic()
    while any(t.is_alive() for t in threads):
        time.sleep(1)
        if time.monotonic() - reported > PROGRESS_INTERVAL_S:
            reported = time.monotonic()
            print(f'{(end - reported) / 60:.0f} minutes remaining; {total}', flush=True)
    print(f'{total}\n{total.passed} passed, {total.failed} failed')
    return 1 if total.failed else 0


if __name__ == '__main__':
    sys.exit(main())
