#!/usr/bin/env python3
"""Checks that the simulator is deterministic: the same seeds must give the same traces under the sanitizers.

A sanitizer report also fails the check. Different traces mean that a run depends on memory contents or on an
unspecified order.

usage: tools/sim/sim_determinism.py --build build --asan build-asan
"""
import argparse
import os
import pathlib
import re
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[2]
RUNS = [['--seed', str(seed)] for seed in (1, 2, 3, 5, 8)] + [
    ['--seed', '1', '--scenario', name] for name in ('auth-lagging-member', 'bit-flips', 'install-while-read')]


def trace(build, args):
    env = {**os.environ, 'ASAN_OPTIONS': 'detect_leaks=0'}  # the unit tests check for leaks
    r = subprocess.run([ROOT / build / 'sim/simulator', *args], capture_output=True, text=True, check=False, env=env)
    m = re.search(r'trace \w+ of \d+ lines', r.stdout)
    return m.group(0) if m and r.returncode == 0 else f'rc {r.returncode}\n{r.stdout}{r.stderr}'


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument('--build', default='build')
    ap.add_argument('--asan', default='build-asan')
    args = ap.parse_args()
    failed = 0
    for run in RUNS:
        plain, checked = trace(args.build, run), trace(args.asan, run)
        if plain != checked or not plain.startswith('trace'):
            failed += 1
            print(f"FAILED {' '.join(run)}\n{args.build}: {plain}\n{args.asan}: {checked}")
    print(f'{len(RUNS) - failed} passed, {failed} failed')
    return 1 if failed else 0


if __name__ == '__main__':
    raise SystemExit(main())
