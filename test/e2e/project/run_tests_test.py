# SPDX-License-Identifier: Apache-2.0
"""Tests that tools/test/run_tests.py, tools/check/check.py and .ci/run report a failure whenever a required test did not run and pass."""
import json
import os
import shutil
import signal
import subprocess
import sys
import types

import pytest

import check
import fuzz
import run_tests
import test_results
from cairn_test import HANG_S, ROOT, environment, until
from test_results import Result

pytestmark = pytest.mark.nightly

PASSING = 'def test_a(t):\n    pass\n'
CMOCKA = '[==========] g: Running 2 test(s).\n[ RUN      ] a\n[       OK ] a\n[ RUN      ] b\n'


def counts(result):
    return result.passed, result.failed, result.skipped


def second_test(statement):
    return f'import os, sys, threading, pytest\nfrom cairn_test import HANG_S, environment, until, Skip\n{PASSING}def test_b(t):\n    {statement}\n'


@pytest.fixture
def tree(t, monkeypatch):
    """A Runner in a copy of the test machinery without any tests."""
    for path in ('pytest.ini', '.ci/run', 'test/conftest.py', 'test/allowed_skips.txt', 'test/lib/cairn_test.py',
                 'tools/test/run_tests.py', 'tools/test/test_results.py', 'tools/test/test_record.py'):
        (t.dir / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / path, t.dir / path)
    (t.dir / 'test/e2e').mkdir()
    monkeypatch.setattr(run_tests, 'ROOT', t.dir)
    return run_tests.Runner('build')


def run_suite(runner, function):
    runner.run_suite('suite', function)
    return counts(Result(**json.loads((runner.directory / 'suite.json').read_text())))


PYTEST_CASES = {
    'passes': (second_test('pass'), (2, 0, 0)),
    'fails': (second_test('assert False'), (1, 1, 0)),
    'fails_twice': (second_test('t.at_end.append(lambda: 1 / 0); assert False'), (1, 1, 0)),
    'sys_exit': (second_test('sys.exit(0)'), (1, 1, 0)),
    'os_exit': (second_test('os._exit(0)'), (0, 1, 0)),
    'pytest_exit': (second_test('pytest.exit("done", 0)'), (1, 1, 0)),
    'allowed_skip': (second_test('raise Skip("needs root")'), (1, 0, 1)),
    'missing_tool': (second_test('raise Skip("openssl is not installed")'), (1, 1, 0)),
    'only_skips': ('import pytest\ndef test_a():\n    pytest.skip("needs root")\n', (0, 1, 1)),
    'thread_fails': (second_test('h = threading.Thread(target=lambda: 1 / 0); h.start(); h.join()'), (1, 1, 0)),
    'xfail_passes': (f'import pytest\n@pytest.mark.xfail\n{PASSING}', (0, 1, 0)),
    'exit_on_import': (f'{PASSING}import os\nos._exit(0)\n', (0, 1, 0)),
}


@pytest.mark.parametrize('case', PYTEST_CASES)
def test_pytest_file(t, tree, case):
    source, expected = PYTEST_CASES[case]
    (t.dir / 'test/e2e' / 'a_test.py').write_text(source)
    assert run_suite(tree, lambda r: r.pytest(['test/e2e'])) == expected


@pytest.mark.parametrize('source', ['', f'import pytest\npytest.importorskip("absent")\n{PASSING}',
                                    f'import cairn_test\nraise cairn_test.Skip("needs root")\n{PASSING}'],
                         ids=['empty', 'importorskip', 'skip_on_import'])
def test_file_without_tests(t, tree, source):
    (t.dir / 'test/e2e' / 'a_test.py').write_text(PASSING)
    (t.dir / 'test/e2e' / 'b_test.py').write_text(source)
    assert run_suite(tree, lambda r: r.pytest(['test/e2e'])) == (0, 1, 0)


@pytest.mark.parametrize('options', ['--setup-plan', '-k test_a'])
def test_environment_cannot_hide_failures(t, tree, monkeypatch, options):
    monkeypatch.setenv('PYTEST_ADDOPTS', options)
    monkeypatch.setenv('REWRITE', '1')
    (t.dir / 'test/e2e' / 'a_test.py').write_text(second_test('assert "REWRITE" in os.environ'))
    assert run_suite(tree, lambda r: r.pytest(['test/e2e'])) == (1, 1, 0)


def test_hang_and_missing_program(tree):
    assert run_suite(tree, lambda r: r.program('sleep', ['sleep', '600'], timeout_s=0.1, is_one_test=True)) == (0, 1, 0)
    assert run_suite(tree, lambda r: r.program('absent', ['./absent'], is_one_test=True)) == (0, 1, 0)


PROGRAM_CASES = {
    'silent': (0, '', (0, 1, 0)),
    'ok_line': (0, 'ok restore: 7 operations\n', (1, 0, 0)),
    'counts': (1, '3 passed, 2 failed\n', (3, 2, 0)),
    'skips_without_reason': (0, '0 passed, 0 failed, 7 skipped\n', (0, 7, 0)),
    'skips': (0, 'skipped: needs root\nskipped: too slow\n1 passed, 0 failed, 3 skipped\n', (1, 2, 1)),
    'no_tests': (0, '0 passed, 0 failed\n', (0, 1, 0)),
    'crash_at_exit': (-11, '3 passed, 0 failed\n', (3, 1, 0)),
    'cmocka': (0, CMOCKA + '[       OK ] b\n[  PASSED  ] 2 test(s).\n', (2, 0, 0)),
    'cmocka_failure': (1, CMOCKA + '[  FAILED  ] b\n[  FAILED  ] 1 test(s), listed below:\n[  FAILED  ] b\n', (1, 1, 0)),
    'cmocka_exit': (0, CMOCKA, (1, 1, 0)),
    'cmocka_skip': (0, CMOCKA + 'skipped: needs root\n[  SKIPPED ] b\n', (1, 0, 1)),
    'cmocka_skip_without_reason': (0, CMOCKA + '[  SKIPPED ] b\n', (1, 1, 0)),
}


@pytest.mark.parametrize('case', PROGRAM_CASES)
def test_program_output(case):
    status, output, expected = PROGRAM_CASES[case]
    assert counts(test_results.of_program('p', status, output)) == expected


def write_tests(t, monkeypatch, files):
    """Makes `files`, a dict of path to text, the test directory that tools/check/check.py checks. Returns the full paths."""
    monkeypatch.setattr(check, 'ROOT', t.dir)
    for path, text in files.items():
        (t.dir / 'test' / path).parent.mkdir(parents=True, exist_ok=True)
        (t.dir / 'test' / path).write_text(text)
    return [f'test/{path}' for path in files]


def reported(problems):
    return [problem.split(':')[0].removeprefix('test/') for problem in problems]


def test_check_reports_unlisted_c_tests(t, monkeypatch):
    unlisted = ['unit/m/c_test.c', 'unit/m/sub/a_test.c', 'unit/n/a_test.c', 'fuzz/b_fuzz.c']
    files = write_tests(t, monkeypatch, {
        'unit/m/meson.build': "['a', 'b_test.c'] # 'c'", 'fuzz/meson.build': "{'a': []}",
        **dict.fromkeys(['unit/m/a_test.c', 'unit/m/b_test.c', 'unit/m/bed.c', 'fuzz/a_fuzz.c', *unlisted], '')})
    assert reported(check.check_c_tests(files)) == unlisted


def test_check_reports_uncollected_python_tests(t, monkeypatch):
    uncollected = {'e2e/test_b.py': PASSING, 'bench/c_test.py': PASSING, 'e2e/twice_test.py': PASSING * 2,
                   'e2e/class_test.py': 'class TestA:\n    def test_a(self):\n        pass\n'}
    files = write_tests(t, monkeypatch, {'e2e/a_test.py': 'from rows import test_a\n', 'e2e/rows.py': PASSING,
                                         'tsan/b_test.py': PASSING, **uncollected})
    assert reported(check.check_python_tests(files)) == list(uncollected)


def test_check_reports_broken_format_configuration(t, monkeypatch):
    files = write_tests(t, monkeypatch, {'a.c': 'int  a;\n'})
    (t.dir / '.clang-format').write_text('BasedOnStyle: LLVM\n')
    assert reported(check.check_format(files)) == ['a.c']
    (t.dir / '.clang-format').write_text('NoSuchOption: 1\n')
    [problem] = check.check_format(files)
    assert 'NoSuchOption' in problem


def test_every_suite_is_in_one_set():
    assert sorted(name for names in run_tests.SETS.values() for name in names) == sorted(run_tests.SUITES)


@pytest.mark.parametrize('omitted', ['', 'crash', 'rest'])
def test_ci_fails_if_a_required_suite_did_not_run(t, tree, omitted):
    """Runs .ci/run with suites that pass one test each. A result of an earlier run must not count."""
    (t.dir / 'fake.py').write_text(
        'import sys, run_tests\n'
        'run_tests.SUITES = dict.fromkeys(run_tests.SUITES, ("", lambda r: run_tests.Result(passed=1)))\n'
        'run_tests.main()\n')  # exits with 0, so only the summary can fail the run
    fake = f'\t@PYTHONPATH=tools/test {sys.executable} fake.py --only'
    (t.dir / 'Makefile').write_text(f'.PHONY: test\ntest:\n{fake} test\ntest-rest:\n{fake} rest\n')
    tree.directory.mkdir(parents=True)
    Result(passed=1).save(tree.directory / 'crash.json')
    out, _, status = t.run(['bash', '.ci/run'], ok=False, env={'TESTS_OMIT': omitted, 'BUILD': 'build', 'MAKEFLAGS': ''})
    required, missing = run_tests.suite_names('test,rest'), run_tests.suite_names(omitted)
    assert out.splitlines()[-1] == f'{len(required) - len(missing)} passed, {len(missing)} failed, 0 skipped', out
    assert status == (1 if missing else 0), out


@pytest.mark.parametrize('number', [signal.SIGINT, signal.SIGHUP])
def test_repeated_signals_stop_all_suites(t, tree, number):
    """Each job ignores SIGINT until the test has signaled twice. One suite runs in the background."""
    (t.dir / 'fake.py').write_text(
        'import run_tests\n'
        'job = "trap \'touch $0.stopping\' INT; echo $$ > $0.new; mv $0.new $0; for i in $(seq 600); do [ -e go ] && break; sleep 0.1; done"\n'
        'run_tests.SUITES = dict.fromkeys(run_tests.SUITES, ("", lambda r: r.program(r.suite, ["sh", "-c", job, r.suite])))\n'
        'run_tests.main()\n')
    t.processes.append(runner := subprocess.Popen([sys.executable, 'fake.py', '--only', 'unit,e2e'], cwd=t.dir, env=environment({'PYTHONPATH': 'tools/test'}),
                                                  preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL)))
    pids = [until(f'{name} runs', lambda: (t.dir / name).exists() and int((t.dir / name).read_text())) for name in ('unit', 'e2e')]
    runner.send_signal(number)
    until('the job is interrupted', (t.dir / 'e2e.stopping').exists)
    runner.send_signal(number)
    (t.dir / 'go').touch()
    assert runner.wait(HANG_S) != 0 and not any(os.path.exists(f'/proc/{pid}') for pid in pids)


@pytest.mark.parametrize('tier', run_tests.TIERS)
def test_a_tier_resumes_on_another_machine(t, tree, tier):
    (t.dir / 'fake.py').write_text(
        'import os, sys, run_tests\n'
        'def suite(r):\n'
        '    print("ran", r.suite, r.seed, flush=True)\n'
        '    if r.suite == os.environ["DIES"]:\n'
        '        os._exit(9)\n'
        '    return run_tests.Result(passed=1, failed=int(r.suite == os.environ["FAILS"]))\n'
        'run_tests.SUITES = dict.fromkeys(run_tests.SUITES, ("", suite))\n'
        'sys.exit(run_tests.main())\n')
    (t.dir / 'test/results.json').write_text('{"runs": {}, "suites": {}}')
    page, names = t.dir / 'docs/reference/test-results.md', run_tests.SETS[tier]
    page.parent.mkdir(parents=True)

    def run(*args, fails='', dies=''):
        """Returns the exit status, the suites that ran and their seeds."""
        shutil.rmtree(t.dir / 'build', ignore_errors=True)
        out, _, status = t.run([sys.executable, 'fake.py', '--tier', tier, *args], ok=False,
                               env={'PYTHONPATH': 'tools/test', 'FAILS': fails, 'DIES': dies, 'TESTS_OMIT': ''})
        rows = [line.split() for line in out.splitlines() if line.startswith('ran ')]
        return status, [row[1] for row in rows], {row[2] for row in rows}

    assert run('--resume') == (1, [], set())
    status, ran, seeds = run(fails=names[1], dies=names[3])
    assert (status, ran, len(seeds)) == (9, names[:4], 1)
    assert f'not passed in it: `{names[1]}`, `{names[3]}`' in page.read_text() and '1 passed, 1 failed' in page.read_text()
    assert run('--resume') == (1, names[3:], seeds)  # no retry on the same commit
    assert run('--only', names[0]) == (1, names[:1], seeds)
    assert run('--only', names[1]) == (0, [names[1]], seeds) and 'Every suite has passed' in page.read_text()
    assert f'`{names[1]}` failed on' in page.read_text() and run('--resume') == (1, [], set())
    run('--only', names[0], dies=names[0])
    assert run('--resume') == (0, names[:1], seeds)
    # The results of the previous run do not count for a new one.
    assert run(dies=names[0])[2] != seeds and 'Every suite has passed' not in page.read_text()
    assert run('--resume')[:2] == (0, names)


def test_clang_tidy_gets_the_changed_files(t, monkeypatch):
    sources = write_tests(t, monkeypatch, {'a.c': '', 'b.c': '#include "m/b.h"\n', 'c.c': '#include "n/b.h"\n', 'm/b.h': ''})[:3]
    t.run(['sh', '-c', 'git init -q && git add test && git -c user.name=t -c user.email=t@example.com commit -qm first'])
    monkeypatch.setenv('CHECK_BASE', 'HEAD')
    assert check.changed_sources(sources) == []
    write_tests(t, monkeypatch, {'a.c': '\n', 'm/b.h': '\n'})
    assert check.changed_sources(sources) == sources[:2]
    monkeypatch.setenv('CHECK_BASE', 'unknown')
    assert check.changed_sources(sources) == sources


def test_exposed_fuzz_targets_get_most_of_the_time():
    plan = fuzz.durations(fuzz.all_targets(), 1800)
    assert sum(plan[name] for name in fuzz.EXPOSED) > 0.7 * sum(plan.values())
    assert fuzz.durations(['hpack'], 600) == {'hpack': 600}


def test_a_fuzz_finding_is_kept_and_replayed(t):
    target = fuzz.Target('planted', t.dir, t.dir / 'store')
    target.program.parent.mkdir(parents=True)

    def passes(statement):
        source = f'int LLVMFuzzerTestOneInput(const char *p, long n) {{ if (n > 0 && p[0] == 7) {{ {statement}; }} return 0; }}'
        t.run(['clang', '-x', 'c', '-', '-fsanitize=fuzzer', '-o', str(target.program)], input=source)
        return fuzz.run_target(target, 2, types.SimpleNamespace(seed=1, smoke=False))

    assert not passes('__builtin_trap()')
    [finding] = target.failed_inputs()
    assert not passes('__builtin_trap()') and f'Running: {finding}' in target.log.read_text()
    for n in range(50):
        (target.corpus / f'redundant{n}').write_text(f'{n}')
    assert passes('') and finding.exists()
    kept = [path.read_bytes() for path in target.corpus.iterdir()]
    assert len(kept) < 5 and any(data.startswith(b'\7') for data in kept), kept
