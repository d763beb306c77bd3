"""Judges the output of etcd's Go tests against the list of expected results, and formats the table.

This module starts no processes. test/e2e/project/conformance_test.py tests it.
"""
import collections
import dataclasses
import re
import tomllib

SUITES = ('e2e', 'common', 'robustness', 'etcd3', 'cacher')
# Why a test may fail or skip, and the heading of such tests in the table.
CATEGORIES = {
    'go': 'Tests that depend on Go internals',
    'deliberate': 'Deliberate differences',
    'upstream': 'Tests that do not pass with etcd either',
}
RESULT_LINE = re.compile(r'^ *--- (PASS|FAIL|SKIP): (\S+) \(\d+\.\d+s\)$', re.MULTILINE)
TIMEOUT_LINE = re.compile(r'^panic: test timed out after ', re.MULTILINE)
# Some tests signal a server and return without waiting for it. If such a test is the last in its process, etcd's leak
# check finds the goroutine that reads the server's output. That concerns the test program, not the server.
LEAK_AFTER_PASS = '\nPASS\nUnexpected goroutines running after all test(s).\n'
# Go ends the test program if a goroutine reports a failure after its test has returned.
LATE_FAILURE = re.compile(r'^panic: Fail in goroutine after (\S+) has completed$', re.MULTILINE)
# With -test.v, such a line names the test or subtest that prints the following lines.
SECTION_LINE = re.compile(r'^=== (?:RUN|CONT|NAME) +(\S*)$', re.MULTILINE)
# With EXPECT_DEBUG, the tests copy the output of every program that they start: `PATH (NAME) (PID): LINE`.
PROGRAM_LINE = re.compile(r'^/\S+ \(.*?\) \(\d+\): .*\n', re.MULTILINE)
# A failed assertion, or death by SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE or SIGSEGV, which etcd's tests report as exit code
# 128 + signal. The tests themselves send SIGKILL and SIGTERM.
CRASH = re.compile(r'cairn: assertion failed: [^;\n]*|(?:exit code \[|"code": )13[2-69]\b\]?'
                   r'|signal: (?:illegal instruction|trace/breakpoint trap|aborted|bus error|floating point|segmentation fault)')


@dataclasses.dataclass(frozen=True)
class Expectation:
    """One test or subtest listed in expected.toml, which describes the fields."""
    suite: str
    test: str
    category: str
    reason: str
    output: str = ''
    result: str = 'FAIL'
    fails_late: bool = False

    @property
    def top_level(self):
        return self.test.split('/')[0]


@dataclasses.dataclass
class Verdict:
    """The judgment of one top-level test. `state` is 'passed', 'expected failure', 'skipped' or 'unexpected'.

    `may_rerun` is set if a missed deadline could explain the problems: the test has a result, and no program crashed.
    """
    suite: str
    test: str
    state: str
    problems: list
    was_rerun: bool = False
    skipped_subtests: int = 0
    may_rerun: bool = False


def parse_entry(suite, fields):
    try:
        entries = [Expectation(suite=suite, test=test, **{k: v for k, v in fields.items() if k != 'tests'})
                   for test in fields['tests']]
        entry = entries[0]
    except (TypeError, LookupError) as error:
        raise ValueError(f'invalid entry {fields}: {error}') from None
    if suite not in SUITES or entry.category not in CATEGORIES or entry.result not in ('FAIL', 'SKIP'):
        raise ValueError(f'{entry.test}: unknown suite, category or result')
    if not entry.reason.strip() or (entry.result == 'FAIL' and not entry.output):
        raise ValueError(f'{entry.test}: every entry needs a reason, and a failure needs its output')
    return entries


def parse_expectations(text):
    """Returns one Expectation for each test in expected.toml. Raises ValueError if one is incomplete or listed twice."""
    entries = [e for suite, tables in tomllib.loads(text).items() for fields in tables for e in parse_entry(suite, fields)]
    for (_, test), times in collections.Counter((e.suite, e.test) for e in entries).items():
        if times > 1:
            raise ValueError(f'{test}: listed twice')
    return entries


def missing_tests(expectations, tests):
    """Returns a problem for each entry whose top-level test is not in `tests`, a dict of suite to names."""
    return [f'{e.suite} {e.test}: listed in expected.toml, but no such test exists'
            for e in expectations if e.suite in tests and e.top_level not in tests[e.suite]]


def unlisted_results(test, results, listed):
    # Go also marks the parents of a failed subtest as failed, so only the innermost failures count.
    failed = [name for name, result in results.items() if result == 'FAIL']
    innermost = [name for name in failed if not any(other.startswith(name + '/') for other in failed)]
    problems = [f'unexpected failure of {name}' for name in innermost if name not in listed]
    if results[test] == 'SKIP' and test not in listed:
        problems.append('unexpected skip')
    if results[test] == 'PASS' and {result for name, result in results.items() if name != test} == {'SKIP'}:
        problems.append('every subtest was skipped')
    return problems


def output_of(name, output):
    """Returns the part of `output` that the test or subtest `name` printed, including its own subtests."""
    parts = SECTION_LINE.split(output)
    return ''.join(text for owner, text in zip(parts[1::2], parts[2::2]) if f'{owner}/'.startswith(f'{name}/'))


def unmet_expectations(results, listed, output):
    problems = []
    for name, entry in listed.items():
        if name not in results:
            problems.append(f'{name} is listed in expected.toml, but did not run')
        elif results[name] != entry.result:
            problems.append(f'unexpected {results[name].lower()} of {name}: expected.toml lists {entry.result}')
        elif entry.output not in output_of(name, output):
            problems.append(f'{name} did not fail for the listed reason: its output lacks {entry.output!r}')
    return problems


def judge(suite, test, output, status, expectations):
    """Returns the Verdict for one process that ran the top-level test `test` with -test.v.

    `status` is the exit status, or None if the runner killed the process. A timeout or a crash is never expected.
    """
    if crash := CRASH.search(output):
        return Verdict(suite, test, 'unexpected', [f'a program crashed: {crash[0]}'])
    output = PROGRAM_LINE.sub('', output)
    results = {name: result for result, name in RESULT_LINE.findall(output) if name.split('/')[0] == test}
    listed = {e.test: e for e in expectations if (e.suite, e.top_level) == (suite, test)}
    if status is None or TIMEOUT_LINE.search(output):
        return Verdict(suite, test, 'unexpected', ['timeout'])
    if (late := LATE_FAILURE.search(output)) and late[1] in listed and listed[late[1]].fails_late:
        results, status = results | {test: 'FAIL', late[1]: 'FAIL'}, 1
    if test not in results:
        return Verdict(suite, test, 'unexpected', [f'no result (exit status {status})'])
    if status != (1 if results[test] == 'FAIL' or LEAK_AFTER_PASS in output else 0):
        problems = [f'exit status {status} after {results[test]}']
    else:
        problems = unlisted_results(test, results, listed) + unmet_expectations(results, listed, output)
    if problems:
        return Verdict(suite, test, 'unexpected', problems, may_rerun=True)
    state = {'PASS': 'passed', 'FAIL': 'expected failure', 'SKIP': 'skipped'}[results[test]]
    return Verdict(suite, test, state, [], skipped_subtests=sum(r == 'SKIP' for name, r in results.items() if name != test))


def processes(suite, test, expectations):
    """Returns (test or subtest, its expectations) for each process that runs the top-level test `test`.

    A late failure ends the process before the other subtests have run, so each such subtest needs its own.
    """
    late = [e for e in expectations if e.fails_late and (e.suite, e.top_level) == (suite, test)]
    return [(e.test, [e]) for e in late] or [(test, expectations)]


def combine(verdicts):
    """Returns one Verdict for all processes of a top-level test."""
    if failed := [v for v in verdicts if v.problems]:
        return dataclasses.replace(failed[0], problems=[problem for v in failed for problem in v.problems],
                                   may_rerun=all(v.may_rerun for v in failed))
    return verdicts[0]


def count(verdicts, state):
    return sum(v.state == state for v in verdicts)


def reason_rows(entries):
    """Yields one table row for each reason. Subtests are counted, because their names are very long."""
    for reason in dict.fromkeys(e.reason for e in entries):
        same = [e for e in entries if e.reason == reason]
        names = []
        for name in dict.fromkeys(e.top_level for e in same):
            subtests = sum(e.top_level == name and e.test != name for e in same)
            names.append(f'`{name}`' + (f' ({subtests} subtest{"s" * (subtests > 1)})' if subtests else ''))
        yield f'| {", ".join(names)} | {" ".join(reason.split())} |'


def table(verdicts, expectations):
    """Returns Markdown: the counts of top-level tests per suite, then every test that did not simply pass."""
    lines = ['| Suite | Tests | Passed | Expected failures | Skipped | Unexpected |', '|---|--:|--:|--:|--:|--:|']
    for suite in SUITES:
        if ran := [v for v in verdicts if v.suite == suite]:
            counts = [count(ran, state) for state in ('passed', 'expected failure', 'skipped', 'unexpected')]
            lines.append(f'| `{suite}` | {len(ran)} | ' + ' | '.join(map(str, counts)) + ' |')
    met = {(v.suite, v.test) for v in verdicts if not v.problems}
    for category, heading in CATEGORIES.items():
        if entries := [e for e in expectations if e.category == category and (e.suite, e.top_level) in met]:
            lines += ['', f'### {heading}', '', '| Tests | Reason |', '|---|---|', *reason_rows(entries)]
    if skips := [f'`{v.test}` ({v.skipped_subtests})' for v in verdicts if v.skipped_subtests]:
        lines += ['', 'Subtests that skipped themselves: ' + ', '.join(skips) + '.']
    if reruns := [f'`{v.test}`' for v in verdicts if v.was_rerun and not v.problems]:
        lines += ['', 'Gave the expected result only when run again alone: ' + ', '.join(reruns) + '.']
    if unexpected := [f'- `{v.suite}` `{v.test}`: {problem}' for v in verdicts for problem in v.problems]:
        lines += ['', '### Unexpected', '', *unexpected]
    return '\n'.join(lines) + '\n'


def closing_lines(verdicts):
    """Returns the skips and counts in the form that `make release-check` reads. Expected failures count as skipped, not as passed."""
    skips = [f'skipped: {v.suite} {v.test} is listed in test/conformance/expected.toml\n'
             for v in verdicts if v.state in ('skipped', 'expected failure')]
    return ''.join(skips) + f'{count(verdicts, "passed")} passed, {count(verdicts, "unexpected")} failed, {len(skips)} skipped'


def exit_status(verdicts):
    """Returns 0 only if at least one test ran and every result was expected."""
    return 0 if verdicts and not any(v.problems for v in verdicts) else 1
