#!/usr/bin/env python3
"""Runs etcd's own test suites and Kubernetes' storage tests, unmodified, against Cairn's programs. See README.md in this directory."""
import argparse
import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time

import verdict

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / 'interop'), str(HERE.parent / 'lib')]
import reference
from cairn_test import PROXY_ENV, environment

TESTS_MODULE = 'go.etcd.io/etcd/tests/v3'
ROOT_MODULE = 'go.etcd.io/etcd/v3'  # has the sample configuration file that one test reads
KUBERNETES = ('etcd3', 'cacher')
BUILD_TAGS = {'common': 'e2e'}  # without this tag, the suite starts no external program
KILL_GRACE_S = 30  # Go's own timeout comes first, because it prints the stack of every goroutine
# The shell stays as process 1 of the PID namespace. When it exits, the kernel kills all servers that the test left.
IN_NAMESPACE = 'ip link set lo up && {setup} && "$@"; exit $?'
# This test learns its own address by connecting a UDP socket to a public address, which needs a route but sends no
# packet. The route ends at the namespace's loopback interface. 192.0.2.1 is reserved for documentation (RFC 5737).
NETWORK_SETUP = {'TestEtcdPeerLocalAddr': 'ip address add 192.0.2.1/32 dev lo && ip route add default dev lo src 192.0.2.1'}


def go(*args):
    return subprocess.run(['go', *args], cwd=HERE, check=True, stdout=subprocess.PIPE, text=True, env=environment(PROXY_ENV)).stdout


def module_directory(module):
    return pathlib.Path(json.loads(go('mod', 'download', '-json', module))['Dir'])


def build_suite(suite, directory):
    """Returns the path of the suite's test program. Builds it if it is older than the manifest."""
    program = directory / f'{suite}.test'
    if suite in KUBERNETES:  # Go's cache notices a change of the stand-in
        go('-C', 'kubernetes', 'test', '-c', '-vet=off', '-o', str(program), f'k8s.io/apiserver/pkg/storage/{suite}')
    elif not program.exists() or program.stat().st_mtime < (HERE / 'go.mod').stat().st_mtime:
        print(f"Building etcd's {suite} suite", flush=True)
        go('test', '-c', '-vet=off', '-tags', BUILD_TAGS.get(suite, ''), '-o', str(program), f'{TESTS_MODULE}/{suite}')
    return program


class Runner:
    """Runs top-level tests, each in its own process, directory, and network and PID namespace."""

    def __init__(self, args, expectations):
        self.args, self.expectations = args, expectations
        self.results = args.build / 'conformance' / ('etcd' if args.etcd else 'cairn')
        self.bin = self.results / 'bin'
        shutil.rmtree(self.bin, ignore_errors=True)
        self.bin.mkdir(parents=True)
        programs = {name: args.build / 'bin' / name for name in reference.PROGRAMS}
        if args.etcd:
            programs = reference.programs(args.build, '3.7')
        programs['etcd-last-release'] = reference.programs(args.build, '3.6')['etcd']
        for name, path in programs.items():
            (self.bin / name).symlink_to(path.resolve(strict=True))
        self.fixtures = module_directory(TESTS_MODULE) / 'fixtures'
        self.sample = module_directory(ROOT_MODULE) / 'etcd.conf.yml.sample'
        self.suites = {suite: build_suite(suite, args.build / 'conformance') for suite in args.suite}

    def list_tests(self, suite):
        listing = subprocess.run([self.suites[suite], '-test.list', '^Test'], check=True, stdout=subprocess.PIPE, text=True)
        return [line for line in listing.stdout.splitlines() if line.startswith('Test')]

    def command(self, suite, test):
        pattern = '/'.join(f'^{re.escape(part)}$' for part in test.split('/'))
        as_root = [] if os.geteuid() == 0 else ['--map-root-user']
        return ['setpriv', '--pdeathsig', 'KILL',
                'unshare', *as_root, '--net', '--pid', '--fork', '--kill-child', '--mount-proc',
                'sh', '-c', IN_NAMESPACE.format(setup=NETWORK_SETUP.get(test, 'true')), 'sh',
                self.suites[suite], '-bin-dir', self.bin, '-test.v', '-test.run', pattern,
                '-test.timeout', f'{self.args.timeout}s']

    def execute(self, suite, test, log):
        """Runs a test or subtest. Returns its exit status, or None if it had to be killed."""
        with tempfile.TemporaryDirectory(prefix='conformance-') as temporary, open(log, 'wb') as out:
            # The tests read files relative to their place in etcd's source tree, and create sockets there.
            root = pathlib.Path(temporary)
            (root / 'tests' / suite).mkdir(parents=True)
            (root / 'tests' / 'fixtures').symlink_to(self.fixtures)
            (root / self.sample.name).symlink_to(self.sample)
            # The tests ignore a server's exit status, so only its output (EXPECT_DEBUG) reveals a failed assertion.
            env = environment({'TMPDIR': temporary, 'RESULTS_DIR': str(self.results / 'reports'), 'EXPECT_DEBUG': '1'})
            try:
                return subprocess.run(self.command(suite, test), cwd=root / 'tests' / suite, env=env, stdin=subprocess.DEVNULL,
                                      stdout=out, stderr=out, timeout=self.args.timeout + KILL_GRACE_S).returncode
            except subprocess.TimeoutExpired:
                return None

    def run(self, suite, test, is_rerun=False):
        """Returns the test's Verdict and its duration in seconds."""
        (self.results / suite).mkdir(exist_ok=True)
        start = time.monotonic()
        verdicts = []
        for number, (name, expectations) in enumerate(verdict.processes(suite, test, self.expectations)):
            stem = test if name == test else f'{test}.{number}'
            log = self.results / suite / f'{stem}{".alone" if is_rerun else ""}.log'
            status = self.execute(suite, name, log)
            verdicts.append(verdict.judge(suite, test, log.read_text(errors='replace'), status, expectations))
        judged = verdict.combine(verdicts)
        judged.was_rerun = is_rerun
        return judged, time.monotonic() - start

    def run_all(self, tests, jobs, is_rerun=False):
        """Runs `tests`, a list of (suite, name), and prints one line for each. Returns a dict of (suite, name) to Verdict."""
        verdicts = {}
        pool = concurrent.futures.ThreadPoolExecutor(jobs)
        try:
            for future in concurrent.futures.as_completed([pool.submit(self.run, *test, is_rerun) for test in tests]):
                v, seconds = future.result()
                verdicts[v.suite, v.test] = v
                print(f'[{len(verdicts)}/{len(tests)}] {v.suite} {v.test} ({seconds:.0f} s): {"; ".join(v.problems) or v.state}',
                      flush=True)
        finally:
            pool.shutdown(cancel_futures=True)
        return verdicts


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('patterns', nargs='*', metavar='REGEX', help='run only the top-level tests whose whole name matches')
    parser.add_argument('--build', type=lambda text: pathlib.Path(text).resolve(), default='build', help='build directory')
    parser.add_argument('--suite', action='append', choices=verdict.SUITES, help='run only this suite; can be repeated')
    parser.add_argument('--etcd', action='store_true', help='run real etcd 3.7 instead of Cairn, as the control')
    parser.add_argument('--jobs', type=int, default=4, help='tests that run at the same time (default: 4)')
    parser.add_argument('--timeout', type=int, default=900, metavar='SECONDS', help='limit for one test (default: 900)')
    parser.add_argument('--list', action='store_true', help='print the selected tests and exit')
    args = parser.parse_args()
    args.suite = args.suite or verdict.SUITES
    return args


def select(tests, patterns):
    """Returns the (suite, name) pairs that match a pattern, or all. Exits if a pattern matches nothing."""
    pairs = [(suite, name) for suite, names in tests.items() for name in names]
    for pattern in patterns:
        if not any(re.fullmatch(pattern, name) for _, name in pairs):
            sys.exit(f'no test matches {pattern!r}. List the tests with --list.')
    return [(suite, name) for suite, name in pairs if not patterns or any(re.fullmatch(p, name) for p in patterns)]


def run_selected(runner, selected, jobs):
    """Returns the verdicts in the order of `selected`."""
    shared = [test for test in selected if test[0] != 'robustness']
    verdicts = runner.run_all(shared, jobs)
    # etcd's tests have deadlines that a busy machine can miss.
    if jobs > 1 and len(shared) > 1 and (failed := [test for test in shared if verdicts[test].may_rerun]):
        print(f'Running {len(failed)} tests again, one at a time', flush=True)
        verdicts |= runner.run_all(failed, 1, is_rerun=True)
    # The robustness tests require a minimum request rate, so they run alone. They are random, so a rerun would hide a bug.
    verdicts |= runner.run_all([test for test in selected if test[0] == 'robustness'], 1)
    return [verdicts[test] for test in selected]


def main():
    args = parse_arguments()
    expectations = verdict.parse_expectations((HERE / 'expected.toml').read_text())
    if args.etcd:
        expectations = [e for e in expectations if e.category == 'upstream']  # the others describe Cairn
    if absent := [name for name in ('go', 'unshare', 'setpriv', 'ip', 'curl') if not shutil.which(name)]:
        sys.exit(f'cannot run the conformance tests: {", ".join(absent)} not found. See test/conformance/README.md.')
    runner = Runner(args, expectations)
    tests = {suite: runner.list_tests(suite) for suite in args.suite}
    if missing := verdict.missing_tests(expectations, tests):
        sys.exit('\n'.join(missing))
    selected = select(tests, args.patterns)
    if args.list:
        print('\n'.join(f'{suite} {name}' for suite, name in selected))
        return 0
    print(subprocess.run([runner.bin / 'etcd', '--version'], check=True, stdout=subprocess.PIPE, text=True).stdout, flush=True)
    verdicts = run_selected(runner, selected, args.jobs)
    table = verdict.table(verdicts, expectations)
    (runner.results / 'table.md').write_text(table)
    print(f'\n{table}\nThe table and the logs are in {runner.results}\n{verdict.closing_lines(verdicts)}')
    return verdict.exit_status(verdicts)


if __name__ == '__main__':
    sys.exit(main())
