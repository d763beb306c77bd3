"""Counts test results for tools/test/run_tests.py. A test passes only on positive evidence, never on exit status 0 alone."""
import dataclasses
import json
import pathlib
import re
from xml.etree import ElementTree

ROOT = pathlib.Path(__file__).resolve().parents[2]
ALLOWED_SKIPS = ROOT / 'test' / 'allowed_skips.txt'
COUNTS_LINE = re.compile(r'^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?\s*$', re.M)
SKIP_LINE = re.compile(r'^skipped: (.*)', re.M)
TAIL_LINES = 60


def is_allowed_skip(reason):
    patterns = [line for line in ALLOWED_SKIPS.read_text().splitlines() if line and not line.startswith('#')]
    return any(re.match(pattern, reason) for pattern in patterns)


def tail(text):
    return '\n'.join(line[:1000] for line in text.splitlines()[-TAIL_LINES:])


@dataclasses.dataclass
class Result:
    """The counts of a job, a suite or a whole run. `notes` has one line for each failure and each skip."""
    passed: int = 0
    failed: int = 0
    skipped: int = 0
    notes: list = dataclasses.field(default_factory=list)
    seconds: float = 0

    def __str__(self):
        return f'{self.passed} passed, {self.failed} failed, {self.skipped} skipped'

    def add(self, other):
        self.passed += other.passed
        self.failed += other.failed
        self.skipped += other.skipped
        self.notes += other.notes

    def fail(self, name, why, output='', count=1):
        """Counts a failure, and prints the end of its `output` at once."""
        self.failed += count
        self.notes.append(f'FAILED {name}: {why}')
        print(f'{self.notes[-1]}\n{tail(output)}'.rstrip(), flush=True)
        return self

    def skip(self, name, reason):
        if is_allowed_skip(reason):
            self.skipped += 1
            self.notes.append(f'skipped {name}: {reason}')
        else:
            self.fail(name, f'skipped for a reason that test/allowed_skips.txt does not list: {reason}')

    def save(self, path):
        path.write_text(json.dumps(dataclasses.asdict(self)))


def of_pytest(name, status, output, junit, expected):
    """Counts one pytest process from its JUnit file, which must report all `expected` tests."""
    result = Result()
    try:
        cases = list(ElementTree.parse(junit).iter('testcase'))
    except (OSError, ElementTree.ParseError):
        return result.fail(name, f'exited with status {status} without a report', output)
    tests = {}  # a test that fails and then fails again in its cleanup has two entries
    for case in cases:
        if case.get('name'):
            tests.setdefault(case.get('name'), []).extend(case)
    for test, children in tests.items():
        problems = [child for child in children if child.tag in ('failure', 'error')]
        skips = [child for child in children if child.tag == 'skipped']
        if problems:
            why = problems[0].get('message', '').partition('\n')[0][:200]
            result.fail(f'{name}::{test}', why, '\n'.join(child.text or '' for child in problems))
        elif skips:
            result.skip(f'{name}::{test}', skips[0].get('message', ''))
        else:
            result.passed += 1
    if len(tests) != expected:
        result.fail(name, f'reported {len(tests)} of {expected} tests', output)
    elif status != 0 and result.failed == 0:
        result.fail(name, f'exited with status {status}', output)
    return result


def of_cmocka(name, output):
    result = Result()
    started = sum(int(n) for n in re.findall(r'^\[=+\] .*Running (\d+) test', output, re.M))
    ended = 0
    for test, log, verdict in re.findall(r'\[ RUN      \] ([^\n]+)\n(.*?)\[ +(OK|FAILED|SKIPPED) +\] \1$', output, re.M | re.S):
        ended += 1
        if verdict == 'OK':
            result.passed += 1
        elif verdict == 'FAILED':
            result.fail(f'{name}::{test}', 'failed', output)
        else:
            reason = SKIP_LINE.search(log)
            result.skip(f'{name}::{test}', reason[1] if reason else 'no reason given')
    if ended != started:
        result.fail(name, f'reported {ended} of {started} tests', output)
    return result


def of_program(name, status, output, is_one_test=False):
    """Counts a program's output: cmocka's, a line `N passed, N failed[, N skipped]`, or lines that start with `ok`.

    Each skipped test needs a line `skipped: REASON`.
    With `is_one_test`, a program that prints none of these is one test, judged by its exit status.
    """
    result = Result()
    if '[ RUN      ]' in output:
        result = of_cmocka(name, output)
    elif lines := COUNTS_LINE.findall(output):
        result.passed, failed, skipped = (int(n or 0) for n in lines[-1])
        if failed:
            result.fail(name, f'{failed} failed', output, failed)
        reasons = SKIP_LINE.findall(output)
        for reason in reasons + ['no reason given'] * (skipped - len(reasons)):
            result.skip(name, reason)
    elif status == 0:
        result.passed = 1 if is_one_test else len(re.findall(r'^ok ', output, re.M))
    if result.failed == 0 and status != 0:
        result.fail(name, f'exited with status {status}', output)
    elif result.passed + result.failed + result.skipped == 0:
        result.fail(name, 'ran no test', output)
    return result


def of_meson(name, status, output, log):
    """Counts one `meson test` from its JSON log."""
    result = Result()
    for line in log.read_text().splitlines() if log.exists() else []:
        test = json.loads(line)
        text = f'{test.get("stdout", "")}\n{test.get("stderr", "")}'
        if test['result'] == 'EXPECTEDFAIL':
            result.passed += 1
        else:
            test_status = 0 if test['result'] == 'OK' else f'{test["returncode"]} ({test["result"]})'
            result.add(of_program(test['name'].split()[-1], test_status, text))
    if status != 0 and result.failed == 0:
        result.fail(name, f'exited with status {status}', output)
    return result


def summarize(directory, suites, unfinished=()):
    """Prints the saved results of `suites` and their total. Returns the exit status of the run.

    A suite without a saved result did not run, which is a failure. So is each suite in `unfinished`.
    """
    total, lines = Result(failed=len(unfinished), notes=[f'FAILED {suite}: has not passed in this run' for suite in unfinished]), []
    for suite in suites:
        path = directory / f'{suite}.json'
        if path.exists():
            result = Result(**json.loads(path.read_text()))
        else:
            result = Result(failed=1, notes=[f'FAILED {suite}: this required suite did not run'])
        total.add(result)
        lines.append(f'{suite:16} {result} ({f"{result.seconds:.0f} s" if path.exists() else "did not run"})')
    print('', *total.notes, *lines, total, sep='\n', flush=True)
    return 1 if total.failed or not total.passed else 0
