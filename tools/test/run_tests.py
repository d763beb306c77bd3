#!/usr/bin/env python3
"""Runs test suites one after the other, and prints one line per suite and then `N passed, N failed, N skipped`.

A suite fails if it did not run, if no test in it passed, or if it skipped a test for a reason that
test/allowed_skips.txt does not list. Logs, JUnit files and each suite's result are saved in BUILD/test-results.

usage: tools/test/run_tests.py [--build build] --only NAME,...      run these suites, or sets of suites
       tools/test/run_tests.py [--build build] --summary NAME,...   print their saved results
       tools/test/run_tests.py [--build build] --tier TIER          begin a run of nightly or release-check, and record each result
       tools/test/run_tests.py [--build build] --tier TIER --resume        continue that run with its seed; a failed suite waits for a change
       tools/test/run_tests.py [--build build] --tier TIER --only NAME,... repeat these suites of that run
       tools/test/run_tests.py --list

The suites that search for bugs start from a new random seed, or from --seed. Those of CI have fixed seeds.

TESTS_OMIT=NAME,... prevents suites from running, to demonstrate that the run then fails.
"""
import argparse
import collections
import contextlib
import dataclasses
import functools
import os
import re
import resource
import shutil
import signal
import subprocess
import sys
import time

import test_record
import test_results
from test_results import ROOT, Result

SETS = {
    'test': ['unit', 'seeds', 'e2e-basic'],
    'rest': ['e2e', 'etcd', 'sim', 'crash', 'check', 'asan-server', 'fuzz-smoke'],
    'nightly': ['e2e-nightly', 'etcd-nightly', 'tidy', 'tsan', 'sim-scenarios', 'sim-marathon', 'sim-join', 'sim-standby', 'corruption',
                'backup-model', 'backup-clocks', 'chaos-nightly', 'chaos-dynamic', 'fuzz'],
    'release-check': ['interop', 'conformance', 'systemd', 'package', 'debian-testing', 'containers', 'asan', 'tsan-unit', 'analyze',
                      'chaos', 'chaos-production', 'chaos-asan', 'gray-failures', 'sim-more', 'sim-mutants'],
}
TIERS = ['nightly', 'release-check']  # the sets whose results are recorded
# The end-to-end tests most likely to catch a regression that clients would see. They need neither Go nor a browser.
BASIC = [f'test/e2e/{name}_test.py' for name in (
    'restore/kubernetes_runbook', 'protocol/single_member', 'protocol/watch', 'protocol/lease', 'server/flags', 'project/demo')]
DEBIAN_TESTING = 'test/package/debian_testing_test.py'
# These files take longest, mostly waiting. They start first, so that the others run in the meantime.
SLOWEST = [*(f'test/interop/{name}_test.py' for name in ('side_by_side', 'cluster_side_by_side', 'mixed', 'diff_fuzz', 'diff_watch',
                                                         'standby_etcd', 'standby_source', 'pinned_tools')),
           *(f'test/e2e/{name}_test.py' for name in (
               'pages/recovery_docs', 'restore/restore_guard', 'members/bootstrap', 'storage/page_repair', 'members/self_replace',
               'pages/operations', 'backup/backup_observed', 'standby/standby', 'server/systemd', 'protocol/single_member',
               'restore/restore_command', 'security/tls', 'server/conditions'))]
# The first suites leave CPU time unused. The second run beside them at a low priority.
WAITING, COMPUTING = ['e2e-basic', 'e2e', 'etcd'], ['unit', 'seeds', 'sim', 'crash', 'check', 'fuzz-smoke']
SLOWDOWN = 10  # multiplies timeouts beside the end-to-end tests
# Timeouts detect hangs. They are generous, because no test measures speed.
HANG_S = 900
NIGHTLY_HANG_S = 6 * 3600
INTERRUPT_S = 30  # for an interrupted job to print where it was and to clean up
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
PROGRESS_S = 60
REPLAYS_MAX = 20  # in the summary of one suite
# These would hide failures: they deselect tests, overwrite the expected output of golden scripts, or narrow a make target.
IGNORED_VARIABLES = ('PYTEST_ADDOPTS', 'REWRITE', 'MAKEFLAGS', 'ARGS', 'T', 'MEMBERS', 'ETCD_MEMBERS')


def job_environment():
    return {name: value for name, value in os.environ.items() if name not in IGNORED_VARIABLES} | {'PYTHONUNBUFFERED': '1'}


def children_cpu_s():
    """Returns the CPU time of the jobs that have ended, including the descendants that they waited for."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


@dataclasses.dataclass
class Job:
    """One process of a suite. `count(status, output)` returns its Result."""
    name: str
    command: list
    count: object
    timeout_s: float = HANG_S
    env: dict = dataclasses.field(default_factory=dict)


class Process:
    """A running Job, in its own process group, with its output in a log file."""

    def __init__(self, job, log):
        self.job, self.log, self.start = job, log, time.monotonic()
        with open(log, 'wb') as out:
            self.process = subprocess.Popen(job.command, cwd=ROOT, stdin=subprocess.DEVNULL, stdout=out, stderr=out,
                                            env=job_environment() | job.env, process_group=0)

    def seconds(self):
        return time.monotonic() - self.start

    def output(self):
        return self.log.read_text(errors='replace')

    def stop(self):
        """Interrupts the job if it is still running, and kills what remains of its process group."""
        with contextlib.suppress(ProcessLookupError):
            if self.process.poll() is None:
                # On SIGINT, pytest prints where it was, but Meson cancels only one test.
                os.killpg(self.process.pid, signal.SIGTERM if self.job.command[0] == 'meson' else signal.SIGINT)
                with contextlib.suppress(subprocess.TimeoutExpired):
                    self.process.wait(INTERRUPT_S)
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def result(self):
        """Returns the Result once the job has exited or timed out, otherwise None."""
        status = self.process.poll()
        if status is None and self.seconds() < self.job.timeout_s:
            return None
        self.stop()
        if status is None:
            return Result().fail(self.job.name, f'hung for {self.job.timeout_s} s', self.output())
        return self.job.count(status, self.output())


@functools.cache
def pytest_command():
    """Prefers Debian's Python, for which tools/setup/deps.sh installs pytest. Another python3 may come first on PATH."""
    for python in ('/usr/bin/python3', sys.executable):
        if os.path.exists(python) and subprocess.run([python, '-c', 'import pytest'], capture_output=True).returncode == 0:
            return ['env', 'PYTEST_DISABLE_PLUGIN_AUTOLOAD=1', python, '-m', 'pytest']
    raise RuntimeError('pytest is not installed. Run tools/setup/deps.sh test.')


class Runner:
    """Runs jobs. The methods that run tests return a Result."""

    def __init__(self, build, seed=1):
        self.build, self.seed = build, seed
        self.directory = ROOT / build / 'test-results'
        self.suite = ''
        self.background = None

    def path(self, name, suffix):
        return self.directory / self.suite / (name.replace('/', '-').replace(' ', '-') + suffix)

    def run(self, jobs, parallel=1):
        """Prints a line when a job ends, and the last output of the running jobs every PROGRESS_S."""
        total, waiting, running, progress_at = Result(), list(jobs), [], time.monotonic() + PROGRESS_S
        try:
            while waiting or running:
                while waiting and len(running) < parallel:
                    job = waiting.pop(0)
                    running.append(Process(job, self.path(job.name, '.log')))
                time.sleep(0.05)
                for p in list(running):
                    cpu_s = children_cpu_s()
                    if (result := p.result()) is not None:
                        running.remove(p)
                        total.add(result)
                        print(f'  {"FAILED" if result.failed else "ok"} {p.job.name} '
                              f'({p.seconds():.0f} s, {children_cpu_s() - cpu_s:.0f} s of CPU)', flush=True)
                if time.monotonic() > progress_at:
                    progress_at += PROGRESS_S
                    for p in running:
                        last = p.output().rstrip().rpartition('\n')[2][:160]
                        print(f'  running for {p.seconds():.0f} s: {p.job.name}: {last}', flush=True)
        finally:
            for p in running:
                p.stop()
        return total

    def program(self, name, command, timeout_s=HANG_S, is_one_test=False):
        count = functools.partial(test_results.of_program, name, is_one_test=is_one_test)
        return self.run([Job(name, command, count, timeout_s)])

    def make_command(self, *targets):
        return ['make', '--no-print-directory', f'BUILD={self.build}', *targets]

    def make(self, target, timeout_s=NIGHTLY_HANG_S):
        """Runs a make target as a test."""
        return self.program(f'make {target}', self.make_command(target), timeout_s, is_one_test=True)

    def search(self, target, *variables):
        """Runs a make target from the run's seed, and notes the command that repeats it."""
        arguments = [target, *variables, f'SEED={self.seed}']
        note = f'to repeat {self.suite} on this commit: make {" ".join(arguments)}'
        print(f'  {note}', flush=True)
        result = self.program(f'make {target}', self.make_command(*arguments), NIGHTLY_HANG_S, is_one_test=True)
        result.notes.append(note)
        if result.failed:
            output = self.path(f'make {target}', '.log').read_text(errors='replace')
            result.notes += re.findall(r'^replay: .*', output, re.M)[:REPLAYS_MAX]
        return result

    def prepare(self, target):
        """Runs a make target that builds what the suite needs."""
        if self.make(target, 2 * HANG_S).failed:
            raise RuntimeError(f'make {target} failed')

    def start_background(self, names):
        """Starts these suites in another process, which saves their results."""
        command = ['nice', sys.executable, os.path.abspath(sys.argv[0]), '--build', self.build, '--only', ','.join(names)]
        self.background = Process(Job(', '.join(names), command, None), self.directory / 'background.log')

    def finish_background(self):
        """Waits for the suites in the background, and prints their output."""
        print(f'== waiting for {self.background.job.name}', flush=True)
        self.background.process.wait()
        print(self.background.output().rstrip().rpartition('\n')[0], flush=True)  # without the total
        self.background = None

    def meson(self, *suites, build=None, slowdown=1, env=None):
        build = build or self.build
        name, logs = f'meson {" ".join(suites)}', ROOT / build / 'meson-logs'
        for file in logs.glob('testlog.*'):
            file.unlink()
        command = ['meson', 'test', '-C', build, '--no-rebuild', f'--timeout-multiplier={slowdown}',
                   *(f'--suite={suite}' for suite in suites)]
        count = functools.partial(test_results.of_meson, name, log=logs / 'testlog.json')
        result = self.run([Job(name, command, count, 2 * HANG_S * slowdown, env or {})])
        with contextlib.suppress(FileNotFoundError):
            shutil.copy(logs / 'testlog.junit.xml', self.path(name, '.xml'))
        return result

    def pytest(self, paths, marks='', build=None, parallel=1, timeout_s=HANG_S, env=None):
        """Collects the tests, and then runs each file in its own process, which must report all of its tests."""
        pytest = [*pytest_command(), f'--build={build or self.build}', '-m', marks]
        r = subprocess.run([*pytest, '--collect-only', '-q', *paths], cwd=ROOT, stdin=subprocess.DEVNULL,
                           env=job_environment(), capture_output=True, text=True, timeout=HANG_S)
        if r.returncode != 0:
            return Result().fail(self.suite, f'collecting the tests ended with status {r.returncode}', r.stdout + r.stderr)
        files = collections.Counter(line.split('::')[0] for line in r.stdout.split('\n\n')[0].splitlines() if '::' in line)
        jobs = []
        for file, expected in sorted(files.items(), key=lambda item: item[0] not in SLOWEST):
            junit = self.path(file, '.xml')
            count = functools.partial(test_results.of_pytest, file, junit=junit, expected=expected)
            jobs.append(Job(file, [*pytest, '-v', f'--junitxml={junit}', file], count, timeout_s, env or {}))
        return self.run(jobs, parallel)

    def run_suite(self, name, function):
        """Runs `function(self)` as the suite `name`. Saves and returns its Result."""
        print(f'== {name}', flush=True)
        self.suite, start = name, time.monotonic()
        shutil.rmtree(self.directory / name, ignore_errors=True)
        (self.directory / name).mkdir(parents=True)
        try:
            result = function(self)
        except (OSError, RuntimeError, subprocess.SubprocessError) as e:
            result = Result().fail(name, str(e))
        if result.passed == 0 and result.failed == 0:
            result.fail(name, 'ran no test')
        result.seconds = time.monotonic() - start
        result.save(self.directory / f'{name}.json')
        return result


def e2e(r):
    r.prepare('reference-programs')
    # Most of these tests wait most of the time.
    return r.pytest(['test/e2e', *(f'--ignore={path}' for path in BASIC)], 'not nightly', parallel=6)


def etcd(r):
    r.prepare('reference-programs')
    return r.pytest(['test/interop'], 'ci', parallel=5)


def e2e_nightly(r):
    r.prepare('reference-programs')
    return r.pytest(['test/e2e'], 'nightly', parallel=5, timeout_s=NIGHTLY_HANG_S)


def etcd_nightly(r):
    r.prepare('reference-programs')
    return r.pytest(['test/interop'], 'nightly', parallel=5, timeout_s=NIGHTLY_HANG_S)


def check(r):
    return r.make('check', HANG_S * SLOWDOWN)


def tsan(r):
    r.prepare('tsan-programs')
    return r.pytest(['test/tsan'], build='build-tsan')


def asan_server(r):
    r.prepare('asan-server-programs')
    return r.pytest(['test/asan'], build='build-fuzz-O0')


def fuzz_smoke(r):
    r.prepare('fuzz-programs')
    return r.program('fuzz', ['tools/test/fuzz.py', '--smoke'])


def asan(r):
    r.prepare('asan-programs')
    result = r.meson('unit', 'crash', build='build-asan', slowdown=5)
    result.add(r.program('sim_determinism', ['tools/sim/sim_determinism.py', '--build', r.build], NIGHTLY_HANG_S))
    return result


def tsan_unit(r):
    r.prepare('tsan-all')
    options = f'halt_on_error=1 exitcode=66 {os.environ.get("TSAN_OPTIONS", "")}'
    return r.meson('unit', build='build-tsan', slowdown=10, env={'TSAN_OPTIONS': options})


def systemd(r):
    return r.pytest(['test/e2e/pages/operations_test.py', 'test/e2e/pages/recovery_docs_test.py'], timeout_s=NIGHTLY_HANG_S,
                    env={'CAIRN_SYSTEMD': '1'})


# name: (description, function)
SUITES = {
    'unit': ('unit tests', lambda r: r.meson('unit', slowdown=SLOWDOWN)),
    'seeds': ('simulator seeds 1 to 50', lambda r: r.meson('seeds')),
    'e2e-basic': ('the most important end-to-end tests', lambda r: r.pytest(BASIC, 'not nightly', parallel=4)),
    'e2e': ('the other end-to-end tests', e2e),
    'etcd': ("etcd 3.7 side by side, in mixed clusters and on Cairn's files; the files of Debian's etcd", etcd),
    'sim': ('one simulator scenario per subject, determinism, --join, restores, a standby', lambda r: r.meson('sim', slowdown=SLOWDOWN)),
    'sim-scenarios': ('seed 1 of every simulator scenario, and more checks of determinism', lambda r: r.meson('sim-scenarios', slowdown=SLOWDOWN)),
    'sim-more': ('simulator seeds 51 to 200, and four more seeds of each scenario', lambda r: r.meson('sim-more', slowdown=SLOWDOWN)),
    'sim-marathon': ('new seeds of all scenarios and the random mix, for 9 minutes', lambda r: r.search('sim-marathon', 'HOURS=0.15', 'SCENARIO=all,')),
    'sim-join': ('new seeds of wiped machines, two clusters and restores', lambda r: r.search('sim-join')),
    'sim-standby': ('500 new seeds of a standby', lambda r: r.search('sim-standby')),
    'sim-mutants': ('injected bugs, which the simulator must detect', lambda r: r.make('sim-mutants')),
    'corruption': ('5,000 new corruptions of the database', lambda r: r.search('corruption')),
    'backup-model': ('12,000 restores from new tampered repositories', lambda r: r.search('backup-model')),
    'backup-clocks': ('400 days of backups with new orders of clock jumps', lambda r: r.search('backup-clocks')),
    'crash': ('crash consistency tests', lambda r: r.meson('crash', slowdown=SLOWDOWN)),
    'check': ('static checks, with clang-tidy on the changed files', check),
    'tidy': ('static checks, with clang-tidy on all files', lambda r: r.make('tidy')),
    'tsan': ('a server under mixed load, with ThreadSanitizer', tsan),
    'asan-server': ('legal but unusual clients against a member and the proxies, with ASan and UBSan', asan_server),
    'fuzz-smoke': ('each fuzz target on its seeds and for 1 s, with ASan and UBSan', fuzz_smoke),
    'fuzz': ('30 minutes of libFuzzer on an optimized build, with the kept corpus', lambda r: r.search('fuzz', 'SECS=1800')),
    'e2e-nightly': ("slow end-to-end tests, the how-to pages and the harness's own tests", e2e_nightly),
    'etcd-nightly': ('longer comparisons with etcd', etcd_nightly),
    'interop': ('all tests against etcd 3.4 to 3.7, client libraries and S3 servers',
                lambda r: r.pytest(['test/interop'], parallel=5, timeout_s=NIGHTLY_HANG_S)),
    'asan': ('unit tests, crash tests and simulator seeds with ASan and UBSan', asan),
    'tsan-unit': ('unit tests with ThreadSanitizer', tsan_unit),
    'analyze': ("clang-tidy's static analyzer", lambda r: r.make('analyze')),
    'package': ('Debian packages, static programs, container image',
                lambda r: r.pytest(['test/package', f'--ignore={DEBIAN_TESTING}'], timeout_s=NIGHTLY_HANG_S)),
    'debian-testing': ('make run and make test for an ordinary user on a fresh Debian testing',
                       lambda r: r.pytest([DEBIAN_TESTING], timeout_s=NIGHTLY_HANG_S)),
    'containers': ('the images under a kubelet and containerd: kubeadm, Talos, RKE2, the etcd operator, Compose, Helm',
                   lambda r: r.pytest(['test/containers'], timeout_s=NIGHTLY_HANG_S)),
    'systemd': ('the how-to pages on machines booted with systemd', systemd),
    'conformance': ("etcd's and Kubernetes' own suites; expected failures count as skipped", lambda r: r.make('conformance')),
    'gray-failures': ('slow and partial faults, compared with etcd', lambda r: r.make('gray-failures')),
    'chaos-nightly': ('10 minutes of chaos on the static programs, with all features', lambda r: r.search('chaos-production', 'SECS=600')),
    'chaos-dynamic': ('5 minutes of chaos, including wrong clocks and slow syncs', lambda r: r.search('chaos-dynamic', 'SECS=300')),
    'chaos': ("10 minutes of chaos on the static programs, with etcd's flags", lambda r: r.search('chaos', 'SECS=600')),
    'chaos-production': ('30 minutes of chaos on the static programs, with all features', lambda r: r.search('chaos-production', 'SECS=1800')),
    'chaos-asan': ('10 minutes of chaos with all features, ASan and UBSan', lambda r: r.search('chaos-asan', 'SECS=600')),
}


def suite_names(text):
    """Expands a comma-separated list of suites and sets."""
    names = [suite for name in text.split(',') if name for suite in SETS.get(name, [name])]
    for name in names:
        if name not in SUITES:
            sys.exit(f'unknown suite {name}; tools/test/run_tests.py --list prints the names')
    return list(dict.fromkeys(names))


def run_suites(runner, names):
    omitted = suite_names(os.environ.get('TESTS_OMIT', ''))
    runner.directory.mkdir(parents=True, exist_ok=True)
    for name in names:
        (runner.directory / f'{name}.json').unlink(missing_ok=True)
    names = [name for name in names if name not in omitted]
    try:
        waiting, computing = ([name for name in names if name in group] for group in (WAITING, COMPUTING))
        if waiting and computing:
            runner.start_background(computing)
            for name in waiting:
                runner.run_suite(name, SUITES[name][1])
            runner.finish_background()
            names = [name for name in names if name not in waiting + computing]
        for name in names:
            runner.run_suite(name, SUITES[name][1])
    finally:
        if runner.background is not None:
            runner.background.stop()


def open_record():
    return test_record.Record({tier: {name: SUITES[name][0] for name in SETS[tier]} for tier in TIERS})


def run_tier(args):
    """Begins or continues the tier's run. A continued run keeps its seed, so that it meets a failure again."""
    tier, record = args.tier, open_record()
    if not args.resume and not args.only:
        record.begin(tier, args.seed or test_record.new_seed())
    elif tier not in record.runs:
        sys.exit(f'{test_record.RECORD} has no run to continue. Begin one with: make {tier}')
    elif args.seed:
        sys.exit('a run keeps its seed. Omit the seed, or begin a new run.')
    names = suite_names(args.only) if args.only else record.pending(tier)
    if foreign := set(names) - set(SETS[tier]):
        sys.exit(f'{", ".join(sorted(foreign))} is not part of {tier}; tools/test/run_tests.py --list prints its suites')
    if not names:
        sys.exit(f'the last run is complete, so nothing was tested. Begin a new one with: make {tier}')
    runner = Runner(args.build, record.runs[tier]['seed'])
    record.reopen(tier, names)
    done = []
    try:
        for name in names:
            commit = test_record.current_commit()
            if args.only or not record.has_failed_on(tier, name, commit):
                record.add(tier, name, commit, runner.run_suite(name, SUITES[name][1]))
                done.append(name)
    finally:
        print(f'\n{record.verdict(tier)} See {test_record.PAGE}.')
        if record.pending(tier):
            print(f'To continue, commit the fix of any failure, and run: make {tier} RESUME=1')
    return test_results.summarize(runner.directory, done, [name for name in record.pending(tier) if name not in done])


def interrupt(*_):
    """Stops the jobs. Further signals must not abort that."""
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    raise KeyboardInterrupt


def main():
    ap = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter,
                                 usage=argparse.SUPPRESS)
    ap.add_argument('--build', default='build')
    ap.add_argument('--seed', type=int)
    ap.add_argument('--tier', choices=TIERS)
    action = ap.add_mutually_exclusive_group()
    action.add_argument('--resume', action='store_true')
    action.add_argument('--only')
    action.add_argument('--summary')
    action.add_argument('--list', action='store_true')
    args = ap.parse_args()
    if not (args.tier or args.only or args.summary or args.list) or (args.tier and args.summary):
        ap.error('give --only, --summary, --tier or --list; see --help')
    if args.list:
        for name, suites in SETS.items():
            print(f'{name}:', *(f'  {suite:16} {SUITES[suite][0]}' for suite in suites), sep='\n')
        return 0
    # A handler also resets an inherited SIG_IGN, which the jobs would inherit too. Only that of nohup is kept.
    for number in STOP_SIGNALS:
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, interrupt)
    if args.tier:
        return run_tier(args)
    runner, names = Runner(args.build, args.seed or test_record.new_seed()), suite_names(args.only or args.summary or '')
    if args.only:
        run_suites(runner, names)
    return test_results.summarize(runner.directory, names)


if __name__ == '__main__':
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit('interrupted')
