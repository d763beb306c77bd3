#!/usr/bin/env python3
"""Reports the simulator's coverage of the modules in MODULES: lines, branches, and functions that are never called.

Runs random seeds and every scenario in a build configured with -Db_coverage=true, and writes BUILD/sim-coverage.txt.
Branches of assertions are excluded, because they should never be taken.

usage: tools/sim/sim_cov.py --build build-cov [--seeds 40 | --keep]     (--keep reports existing data without running)
"""
import argparse
import collections
import concurrent.futures
import json
import os
import pathlib
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[2]
MODULES = ['raft', 'core', 'driver', 'apply', 'mvcc', 'backend', 'wal', 'bolt', 'lease', 'peer', 'auth']


def simulate(build, seeds):
    cores = os.cpu_count() or 2
    each = -(-seeds // cores)
    runs = [['--from', str(1 + i * each), '--count', str(each)] for i in range(cores)]
    runs.append(['--scenario', 'all', '--count', '3'])
    with concurrent.futures.ThreadPoolExecutor(cores) as pool:
        done = pool.map(lambda args: subprocess.run([build / 'sim/simulator', *args], check=False), runs)
        return all(r.returncode == 0 for r in done)


def gcov_reports(build, module):
    """Yields (path, gcov JSON report) for each source file of the module."""
    notes = sorted(build.glob(f'src/*/{module}/*.p/*.gcda'))
    for note in notes:
        out = subprocess.run(['gcov', '--json-format', '--branch-probabilities', '--stdout', str(note)], cwd=build,
                             check=True, capture_output=True, text=True).stdout
        for line in out.splitlines():
            for f in json.loads(line)['files']:
                if f['file'].endswith('.c'):
                    yield (build / f['file']).resolve(), f


def count(path, f, sums, missed):
    text = path.read_text().splitlines()
    for line in f['lines']:
        sums['lines'] += 1
        sums['lines hit'] += line['count'] > 0
        if 'ensure(' not in text[line['line_number'] - 1]:
            sums['branches'] += len(line['branches'])
            sums['branches hit'] += sum(b['count'] > 0 for b in line['branches'])
    for fn in f['functions']:
        if fn['execution_count'] == 0:
            missed[str(path.relative_to(ROOT))].append(fn['name'])


def percentage(sums, metric):
    return f"{100 * sums[metric + ' hit'] / max(sums[metric], 1):5.1f}% of {sums[metric]:5d} {metric}"


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument('--build', default='build-cov')
    ap.add_argument('--seeds', type=int, default=40)
    ap.add_argument('--keep', action='store_true')
    args = ap.parse_args()
    build = (ROOT / args.build).resolve()
    has_passed = True
    if not args.keep:
        for old in build.rglob('*.gcda'):
            old.unlink()
        has_passed = simulate(build, args.seeds)
    lines, missed, total = [], collections.defaultdict(list), collections.Counter()
    for module in MODULES:
        sums = collections.Counter()
        for path, f in gcov_reports(build, module):
            count(path, f, sums, missed)
        total.update(sums)
        lines.append(f"{module:8} {percentage(sums, 'lines')}, {percentage(sums, 'branches')}")
    lines.append(f"{'all':8} {percentage(total, 'lines')}, {percentage(total, 'branches')}")
    lines += ['', 'never called:'] + [f"{path}: {', '.join(names)}" for path, names in sorted(missed.items())]
    (build / 'sim-coverage.txt').write_text('\n'.join(lines) + '\n')
    print('\n'.join(lines))
    return 0 if has_passed else 1


if __name__ == '__main__':
    raise SystemExit(main())
