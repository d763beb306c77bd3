#!/usr/bin/env python3
"""Runs the test suites one after the other. The last line of output is `N passed, N failed, N skipped`.

    test   unit tests, 50 simulator seeds, the end-to-end scripts in FIRST (make test)
    rest   crash tests, all simulator tests, the other end-to-end scripts, ASan, a smoke test of each fuzz target,
           interop smoke tests against Debian's etcd, the Debian packages (make test-all adds these)

A suite that cannot run on this machine is counted as skipped, and the reason is printed.

usage: tools/run_tests.py --build build [--set test|rest] [--only unit,crash,...]
"""
import argparse
import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
SETS = {'test': ['unit', 'seeds', 'first'],
        'rest': ['crash', 'sim', 'e2e', 'asan', 'fuzz', 'interop', 'deb']}
PARTS = [part for parts in SETS.values() for part in parts]
# The end-to-end scripts most likely to catch a regression that clients would see. The others form the suite `e2e`.
FIRST = ['kubernetes_runbook_test.py', 'single_member_test.py', 'watch_test.py', 'lease_test.py', 'flags_test.py',
         'console_test.py']
# Timeouts that detect hangs. They are generous, because no test here measures speed.
HANG_S = {'unit': 900, 'sim': 1800, 'e2e': 900, 'asan': 1200, 'fuzz': 900, 'interop': 900, 'deb': 1500, 'dist': 1500}
E2E_PARALLELISM = 4
TSAN_SLOWDOWN = 10  # timeout multiplier for thread sanitizer builds
# Typical duration of each suite; other machines take between half and twice as long. If TESTS_END is set (Unix time;
# .ci/run sets it), suites that would not finish by then are skipped. `dist` builds the static programs and the image
# twice each. It is meant for releases and runs only with --only.
TYPICAL_S = {'unit': 60, 'seeds': 51, 'first': 80, 'crash': 212, 'sim': 354, 'e2e': 552, 'asan': 756, 'fuzz': 339, 'interop': 95,
           'deb': 175, 'dist': 600}


class Results:
    def __init__(self):
        self.passed = self.failed = self.skipped = 0
        self.notes = []

    def add(self, passed, failed, skipped=0):
        self.passed += passed
        self.failed += failed
        self.skipped += skipped

    def fail(self, text):
        self.failed += 1
        self.notes.append('FAILED ' + text)

    def skip(self, text):
        self.skipped += 1
        self.notes.append('skipped ' + text)


def run(cmd, timeout, **kw):
    try:
        r = subprocess.run(cmd, cwd=ROOT, timeout=timeout, stdout=subprocess.PIPE,
                           stderr=subprocess.STDOUT, text=True, errors='replace', **kw)
        return r.returncode, r.stdout
    except subprocess.TimeoutExpired as e:
        return -1, (e.stdout.decode(errors='replace') if e.stdout else '') + f'\nhung for {timeout} s'


def count_one(count, name, ok, text):
    """Adds one program's results: the counts that cmocka or a summary line reports, otherwise a single test."""
    passed = sum(int(n) for n in re.findall(r'\[  PASSED  \] (\d+) test', text))
    failed = sum(int(n) for n in re.findall(r'\[  FAILED  \] [^\n]*?(\d+) test', text))
    skipped = sum(int(n) for n in re.findall(r'\[  SKIPPED \] [^\n]*?(\d+) test', text))
    m = re.search(r'^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?\s*$', text, re.M)
    if m:
        passed, failed, skipped = int(m.group(1)), int(m.group(2)), int(m.group(3) or 0)
    if passed + failed + skipped == 0:
        passed = 1 if ok else 0
    if not ok and failed == 0:
        failed = 1
    count.add(passed, failed, skipped)
    # Record the skips: a script prints a reason, and cmocka prints the test's name.
    skip_lines = [line.strip() for line in text.splitlines() if re.match(r'\s*(skipped |\[  SKIPPED \] [a-z])', line)]
    count.notes += [f'{name}: {line}' for line in dict.fromkeys(skip_lines)]  # cmocka lists them twice
    if not ok:
        tail = '\n'.join(text.splitlines()[-60:])
        count.notes.append(f'FAILED {name}\n{tail}')


def meson_part(count, build, suites):
    log = ROOT / build / 'meson-logs' / 'testlog.json'
    if log.exists():
        log.unlink()
    cmd = ['meson', 'test', '-C', build, '--no-rebuild', '--num-processes', str(os.cpu_count() or 2)]
    slower = TSAN_SLOWDOWN if 'tsan' in build else 1
    cmd += ['--timeout-multiplier', str(slower)]
    for s in suites:
        cmd += ['--suite', s]
    code, text = run(cmd, HANG_S.get(suites[0], HANG_S['unit']) * slower)
    if not log.exists():
        count.fail(f'meson test ({build}): {text[-2000:]}')
        return
    for line in log.read_text().splitlines():
        t = json.loads(line)
        out = t.get('stdout', '') + '\n' + t.get('stderr', '')
        if t['result'] == 'SKIP':
            count.skip(f'{t["name"]}: {out.strip().splitlines()[-1] if out.strip() else ""}')
        else:
            count_one(count, t['name'], t['result'] in ('OK', 'EXPECTEDFAIL'), out)


def e2e_part(count, build, is_first):
    """Runs several scripts in parallel, because they mostly wait. Reports them in name order."""
    scripts = [s for s in sorted((ROOT / 'test' / 'e2e').glob('*_test.py')) if (s.name in FIRST) == is_first]

    def one(script):
        return run([sys.executable, str(script), '--build', build], HANG_S['e2e'])

    with concurrent.futures.ThreadPoolExecutor(E2E_PARALLELISM) as pool:
        for script, (code, text) in zip(scripts, pool.map(one, scripts)):
            if code == 77:
                count.skip(f'{script.name}: {text.strip().splitlines()[-1]}')
            else:
                count_one(count, script.name, code == 0, text)


def asan_part(count, build):
    code, text = 0, ''
    if not (ROOT / 'build-asan' / 'build.ninja').exists():
        code, text = run(['meson', 'setup', 'build-asan', '-Db_sanitize=address,undefined',
                          '-Db_lundef=false'], HANG_S['asan'])
    if code == 0:
        code, text = run(['ninja', '-C', 'build-asan'], HANG_S['asan'])
    if code != 0:
        count.fail('asan build\n' + text[-3000:])
        return
    meson_part(count, 'build-asan', ['unit'])
    code, text = run([sys.executable, 'tools/sim_determinism.py', '--build', build], HANG_S['asan'])
    count_one(count, 'sim_determinism', code == 0, text)


def fuzz_part(count):
    if not shutil.which('clang'):
        count.skip('fuzz smoke tests: no clang (make fuzz installs it)')
        return
    code, text = run(['tools/fuzz.sh', '', '2'], HANG_S['fuzz'])
    if code == 77:
        count.skip('fuzz smoke tests: ' + text.strip().splitlines()[-1])
    else:
        count_one(count, 'fuzz', code == 0, text)


def interop_part(count, build):
    """Runs the interop tests that work with Debian's etcd packages. `make interop` runs the rest."""
    interop_dir = ROOT / 'test' / 'interop'
    for script, args in [('debian_etcd_handover.py', []), ('side_by_side_test.py', ['--quick', '--quiet'])]:
        code, text = run([sys.executable, str(interop_dir / script), '--build', build, *args],
                         HANG_S['interop'])
        if code == 77:
            count.skip(f'{script}: ' + text.strip().splitlines()[-1])
        else:
            count_one(count, script, code == 0, text)


def package_part(count, build, kind):
    """Runs a packaging test, which recompiles all programs."""
    script = ROOT / 'test' / 'package' / f'{kind}_test.py'
    code, text = run([sys.executable, str(script), '--build', build], HANG_S[kind])
    count_one(count, script.name, code == 0, text)


class TimeBudget:
    def __init__(self):
        self.end = float(os.environ.get('TESTS_END', 'inf'))
        self.took = self.typical = 0

    def add(self, part, secs):
        self.took += secs
        self.typical += TYPICAL_S[part]

    def allows(self, part):
        """True if the suite should finish before the deadline, judging by this machine's speed so far."""
        slower = self.took / self.typical if self.typical else 1
        return time.time() + TYPICAL_S[part] * slower <= self.end


def run_part(count, part, build):
    if part in ('unit', 'seeds', 'crash', 'sim'):
        meson_part(count, build, [part])
    elif part in ('first', 'e2e'):
        e2e_part(count, build, part == 'first')
    elif part == 'asan':
        asan_part(count, build)
    elif part == 'fuzz':
        fuzz_part(count)
    elif part == 'interop':
        interop_part(count, build)
    else:
        package_part(count, build, part)


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument('--build', default='build')
    ap.add_argument('--set', choices=SETS)
    ap.add_argument('--only')
    args = ap.parse_args()
    count, clock = Results(), TimeBudget()
    parts = args.only.split(',') if args.only else SETS[args.set] if args.set else PARTS
    for part in parts:
        if part not in TYPICAL_S:
            sys.exit(f'unknown suite {part}; choose from: {" ".join(TYPICAL_S)}')
    for part in parts:
        start, before = time.monotonic(), (count.passed, count.failed, count.skipped)
        if clock.allows(part):
            run_part(count, part, args.build)
            clock.add(part, time.monotonic() - start)
        else:
            count.skip(f'{part}: not enough time left on this machine; run make test-rest')
        now = (count.passed, count.failed, count.skipped)
        print(f'{part}: {now[0] - before[0]} passed, {now[1] - before[1]} failed, '
              f'{now[2] - before[2]} skipped ({time.monotonic() - start:.0f} s)', flush=True)
    for n in count.notes:
        print(n)
    if args.set == 'test':
        print(f'not run here: {", ".join(SETS["rest"])}.  make test-all runs them too (about 20 minutes on two cores).')
    print(f'{count.passed} passed, {count.failed} failed, {count.skipped} skipped')
    return 1 if count.failed or count.passed == 0 else 0


if __name__ == '__main__':
    sys.exit(main())
