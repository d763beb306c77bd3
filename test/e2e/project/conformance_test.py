"""Tests how `make conformance` judges the output of etcd's Go tests. Needs neither Go nor a server."""
import sys
import types

import pytest

import test_results
from cairn_test import ROOT

sys.path.append(str(ROOT / 'test' / 'conformance'))
import run
import verdict

pytestmark = pytest.mark.nightly

LISTED = '''
[[e2e]]
tests = ["TestA/slow"]
category = "go"
output = "no goroutine"
reason = "Counts goroutines."

[[common]]
tests = ["TestA"]
category = "upstream"
result = "SKIP"
reason = "Not implemented."
'''
EXPECTATIONS = verdict.parse_expectations(LISTED)


def go_output(*results, log='no goroutine'):
    """Returns the output of `go test -v` for results such as 'FAIL TestA/slow'."""
    lines = [f'{"    " * r.count("/")}--- {r.replace(" ", ": ")} (0.01s)' for r in results]
    return '\n'.join([*(f'=== RUN   {r.split()[1]}\n    a_test.go:1: {log}' for r in results), *lines, ''])


AS_LISTED = go_output('FAIL TestA', 'FAIL TestA/slow', 'PASS TestA/fast')
LEAK = 'PASS\nUnexpected goroutines running after all test(s).\n'
SERVER = '/build/bin/etcd (TestB-test-0) (17): '
ASSERTION = SERVER + 'cairn: assertion failed: a < b (log.c:1); the process exits\n'


@pytest.mark.parametrize('suite, test, output, status, state', [
    ('e2e', 'TestB', go_output('PASS TestB'), 0, 'passed'),
    ('e2e', 'TestB', go_output('PASS TestB', 'SKIP TestB/one', 'PASS TestB/two'), 0, 'passed'),
    ('e2e', 'TestB', go_output('PASS TestB') + LEAK, 1, 'passed'),
    ('e2e', 'TestB', go_output('PASS TestB') + LEAK.replace('\n', f'\n{SERVER}closed\n', 1), 1, 'passed'),
    ('e2e', 'TestA', AS_LISTED, 1, 'expected failure'),
    ('common', 'TestA', go_output('SKIP TestA'), 0, 'skipped'),
], ids=['pass', 'skipped subtest', 'leak check', 'server output', 'listed failure', 'listed skip'])
def test_expected_results(suite, test, output, status, state):
    v = verdict.judge(suite, test, output, status, EXPECTATIONS)
    assert (v.state, v.problems) == (state, [])
    assert verdict.exit_status([v]) == 0


UNEXPECTED = {
    'failure': ('TestB', go_output('FAIL TestB'), 1, 'unexpected failure of TestB'),
    'other subtest': ('TestA', go_output('FAIL TestA', 'FAIL TestA/slow', 'FAIL TestA/slower'), 1, 'failure of TestA/slower'),
    'pass': ('TestA', go_output('PASS TestA', 'PASS TestA/slow'), 0, 'unexpected pass of TestA/slow'),
    'skip instead of failure': ('TestA', go_output('PASS TestA', 'SKIP TestA/slow', 'PASS TestA/fast'), 0, 'unexpected skip of TestA/slow'),
    'skip': ('TestB', go_output('SKIP TestB'), 0, 'unexpected skip'),
    'all subtests skipped': ('TestB', go_output('PASS TestB', 'SKIP TestB/one'), 0, 'every subtest was skipped'),
    'other reason': ('TestA', go_output('FAIL TestA', 'FAIL TestA/slow', log='data lost'), 1, 'not fail for the listed reason'),
    'reason in a sibling': ('TestA', AS_LISTED.replace('no goroutine', 'data lost', 2), 1, 'not fail for the listed reason'),
    'assertion in a passing test': ('TestB', ASSERTION + go_output('PASS TestB'), 0, 'assertion failed: a < b'),
    'missing subtest': ('TestA', go_output('PASS TestA', 'PASS TestA/fast'), 0, 'TestA/slow is listed'),
    'killed': ('TestA', AS_LISTED, None, 'timeout'),
    'timeout in Go': ('TestA', AS_LISTED + 'panic: test timed out after 15m0s\n', 2, 'timeout'),
    'panic after a listed failure': ('TestA', AS_LISTED + 'panic: nil pointer\n', 2, 'exit status 2'),
    'error after a pass': ('TestB', go_output('PASS TestB'), 1, 'exit status 1'),
    'nothing ran': ('TestB', 'testing: warning: no tests to run\nPASS\n', 0, 'no result'),
    'another test ran': ('TestB', go_output('PASS TestBB'), 0, 'no result'),
}


@pytest.mark.parametrize('test, output, status, problem', UNEXPECTED.values(), ids=UNEXPECTED)
def test_unexpected_results_fail_the_run(test, output, status, problem):
    v = verdict.judge('e2e', test, output, status, EXPECTATIONS)
    assert v.state == 'unexpected' and len(v.problems) == 1 and problem in v.problems[0], v
    verdicts = [verdict.judge('e2e', 'TestC', go_output('PASS TestC'), 0, EXPECTATIONS), v]
    assert verdict.exit_status(verdicts) == 1
    assert verdict.closing_lines(verdicts) == '1 passed, 1 failed, 0 skipped'
    assert problem in verdict.table(verdicts, EXPECTATIONS)


FIRST_RUNS = {
    'missed deadline': (go_output('FAIL TestB', log='test timed out after 15s'), 1, True),
    'killed by the test': (go_output('FAIL TestB', log='server exited {"code": 137}, unexpected exit code [143]'), 1, True),
    'assertion': (ASSERTION + go_output('FAIL TestB'), 1, False),
    'signal': (go_output('FAIL TestB', log='unexpected exit code [139] after running [etcdctl]'), 1, False),
    'signal in a log field': (go_output('FAIL TestB', log='server exited {"code": 134}'), 1, False),
    'signal from os/exec': (go_output('FAIL TestB', log='signal: segmentation fault'), 1, False),
    'no result': ('', 2, False),
    'timeout': ('', None, False),
}


@pytest.mark.parametrize('output, status, is_forgiven', FIRST_RUNS.values(), ids=FIRST_RUNS)
def test_rerun_does_not_hide_a_crash(output, status, is_forgiven):
    def run_all(tests, _jobs, is_rerun=False):
        return {(suite, name): verdict.judge(suite, name, output, status, []) if name == 'TestB' and not is_rerun
                else verdict.Verdict(suite, name, 'passed', []) for suite, name in tests}

    verdicts = run.run_selected(types.SimpleNamespace(run_all=run_all), [('e2e', 'TestB'), ('e2e', 'TestC')], 4)
    assert verdict.exit_status(verdicts) == (0 if is_forgiven else 1)


@pytest.mark.parametrize('fails_late, late, log, state', [
    ('true', 'TestA/slow', 'no goroutine', 'expected failure'),
    ('true', 'TestA/slow', 'another reason', 'unexpected'),
    ('true', 'TestA/other', 'no goroutine', 'unexpected'),
    ('false', 'TestA/slow', 'no goroutine', 'unexpected')])
def test_late_failure_is_accepted_only_as_listed(fails_late, late, log, state):
    expectations = verdict.parse_expectations(LISTED.replace('category = "go"', f'category = "go"\nfails_late = {fails_late}'))
    [(name, own)] = verdict.processes('e2e', 'TestA', expectations)
    assert name == ('TestA/slow' if fails_late == 'true' else 'TestA')
    output = f'=== RUN   TestA/slow\n    {log}\npanic: Fail in goroutine after {late} has completed\n'
    as_listed = verdict.judge('e2e', 'TestA', AS_LISTED, 1, own)
    assert verdict.combine([as_listed, verdict.judge('e2e', 'TestA', output, 2, own)]).state == state


def test_nightly_accepts_listed_tests_as_skips():
    verdicts = [verdict.judge('e2e', 'TestA', AS_LISTED, 1, EXPECTATIONS), verdict.Verdict('common', 'TestA', 'skipped', [])]
    assert str(test_results.of_program('conformance', 0, verdict.closing_lines(verdicts))) == '0 passed, 0 failed, 2 skipped'


def test_empty_run_fails():
    assert verdict.exit_status([]) == 1


def test_listed_test_must_exist():
    assert verdict.missing_tests(EXPECTATIONS, {'e2e': ['TestA']}) == []
    [problem] = verdict.missing_tests(EXPECTATIONS, {'e2e': ['TestA'], 'common': ['TestB']})
    assert problem.startswith('common TestA: ')


@pytest.mark.parametrize('old, new', [
    ('reason = "Counts goroutines."', ''), ('Counts goroutines.', ' '), ('output = "no goroutine"', ''), ('"go"', '"flaky"'),
    ('[[e2e]]', '[[unit]]'), ('"SKIP"', '"PASS"'), ('["TestA"]', '["TestA", "TestA"]'), ('["TestA"]', '[]'), ('result', 'typo'),
])
def test_invalid_list_is_rejected(old, new):
    with pytest.raises(ValueError):
        verdict.parse_expectations(LISTED.replace(old, new))


def test_table_has_counts_reasons_and_reruns():
    verdicts = [verdict.judge('e2e', 'TestA', AS_LISTED, 1, EXPECTATIONS), verdict.Verdict('e2e', 'TestB', 'passed', [], True)]
    table = verdict.table(verdicts, EXPECTATIONS)
    assert '| `e2e` | 2 | 1 | 1 | 0 | 0 |' in table
    assert '| `TestA` (1 subtest) | Counts goroutines. |' in table
    assert 'alone: `TestB`' in table
    assert 'Not implemented' not in table  # that test did not run


def test_table_shows_skipped_subtests():
    v = verdict.judge('e2e', 'TestB', go_output('PASS TestB', 'SKIP TestB/one', 'PASS TestB/two'), 0, EXPECTATIONS)
    assert 'skipped themselves: `TestB` (1).' in verdict.table([v], EXPECTATIONS)


def test_documentation_publishes_every_reason():
    page = (ROOT / 'docs' / 'reference' / 'conformance.md').read_text()
    for row in verdict.reason_rows(verdict.parse_expectations((ROOT / 'test' / 'conformance' / 'expected.toml').read_text())):
        assert row in page, 'copy the table that `make conformance` prints into the page'
