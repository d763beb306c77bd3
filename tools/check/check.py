#!/usr/bin/env python3
"""make check: checks formatting, layering, function and file lengths, READMEs, broken references, unused
functions and tests that never run, and runs ruff and clang-tidy. It also builds the fuzz targets.

usage: tools/check/check.py --build build [--fast | --all | --analyze]

clang-tidy checks the files that have changed since $CHECK_BASE. The default covers unpushed work and at least the last 20 commits.
--fast skips clang-tidy and the fuzz targets. --all (make tidy) runs clang-tidy on all files.
--analyze (make analyze) also adds its static analyzer, which takes 20 times as long as its other checks.
"""
import argparse
import ast
import os
import pathlib
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / 'sim'))
import sim_mutants

ROOT = pathlib.Path(__file__).resolve().parents[2]
FUNCTION_LINES_MAX = 70
# (file, function) pairs that may exceed the limit: flat dispatch tables whose own comment gives the reason.
LONG_ALLOWED = set()
FILE_LINES_MAX = 1000
RECENT_COMMITS = 20
# The files that the suites of tools/test/run_tests.py pass to pytest.
PYTEST_FILE = re.compile(r'test/(asan|containers|e2e|e2e/\w+|interop|package|tsan)/[^/]+_test\.py')


def tracked(*patterns):
    out = subprocess.run(['git', 'ls-files', *patterns], cwd=ROOT, capture_output=True, text=True, check=True).stdout.split()
    return sorted({p for p in out if (ROOT / p).exists()})


def check_format(files):
    bad = []
    for i in range(0, len(files), 100):
        r = subprocess.run(['clang-format', '--dry-run', *files[i:i + 100]], cwd=ROOT,
                           capture_output=True, text=True)
        if r.returncode != 0:  # violations are only warnings, so the check itself failed
            return [f'clang-format exited with status {r.returncode}: {r.stderr.strip()[:500]}']
        bad += sorted({line.split(':')[0] for line in r.stderr.splitlines()
                       if 'clang-format-violations' in line})
    return [f'{b}: not formatted (make format)' for b in bad]


def functions(path):
    """Yields (name, first line, line count) of each function, from its signature to the closing brace in column 0."""
    lines = (ROOT / path).read_text().splitlines()
    start = None
    for n, line in enumerate(lines):
        if start is None and line == '{':
            first = n - 1
            while first > 0 and lines[first - 1] and not lines[first - 1].startswith(('#', '}', '/', ' *')) \
                    and not lines[first - 1].endswith((';', '*/')):
                first -= 1
            name = re.search(r'(\w+)\s*\(', ' '.join(lines[first:n]))
            start = (name.group(1) if name else '?', first)
        elif start is not None and line.startswith('}'):
            yield start[0], start[1] + 1, n - start[1] + 1
            start = None


def check_lengths(files):
    bad, sizes = [], []
    for path in files:
        count = len((ROOT / path).read_text().splitlines())
        if count > FILE_LINES_MAX:
            bad.append(f'{path}: {count} lines, more than {FILE_LINES_MAX}: split the file by topic')
        if not path.endswith('.c'):
            continue
        for name, line, length in functions(path):
            if path.startswith(('src/', 'sim/')):
                sizes.append(length)
            if length > FUNCTION_LINES_MAX and (path, name) not in LONG_ALLOWED:
                bad.append(f'{path}:{line}: {name} has {length} lines (at most {FUNCTION_LINES_MAX})')
    sizes.sort()
    if sizes:
        print(f'functions: {len(sizes)}, median {sizes[len(sizes) // 2]}, '
              f'p90 {sizes[len(sizes) * 9 // 10]}, longest {sizes[-1]}')
    return bad


def check_readmes():
    directories = [d for pattern in ['src/*', 'src/*/*', 'src/*/*/*'] for d in sorted(ROOT.glob(pattern)) if d.is_dir()]
    return [f'{d.relative_to(ROOT)}: no README.md' for d in directories
            if any(d.iterdir()) and not (d / 'README.md').exists()]


def check_tests():
    """Reports unit test directories that have no module in src/, because they would not be built."""
    return [f'test/unit/{d.name}: no such module in src/' for d in sorted((ROOT / 'test/unit').iterdir())
            if d.name != 'sim' and not any(ROOT.glob(f'src/*/{d.name}'))]


def check_c_tests(files):
    """Reports unit tests and fuzz targets that their meson.build names neither as 'X_test.c' nor as 'X'."""
    bad = []
    for path in files:
        if m := re.fullmatch(r'(test/unit/[^/]+|test/fuzz)/((.+)_(?:test|fuzz)\.c)', path):
            meson = ROOT / m[1] / 'meson.build'
            text = re.sub(r'#.*', '', meson.read_text()) if meson.exists() else ''
            if f"'{m[2]}'" not in text and f"'{m[3]}'" not in text:
                bad.append(f'{path}: never runs: add it to {m[1]}/meson.build')
    return bad


def tests_in(node):
    """Returns the test functions directly in a module or class."""
    return [n for n in node.body if isinstance(n, (ast.FunctionDef, ast.AsyncFunctionDef)) and n.name.startswith('test_')]


def check_python_tests(files):
    """Reports test functions that pytest does not collect."""
    modules = {path: ast.parse((ROOT / path).read_text(), path) for path in files}
    imported = {(node.module, alias.name) for path, module in modules.items() if PYTEST_FILE.fullmatch(path)
                for node in module.body if isinstance(node, ast.ImportFrom) for alias in node.names}
    bad = []
    for path, module in modules.items():
        stem, last = pathlib.Path(path).stem, {test.name: test for test in tests_in(module)}
        for test in tests_in(module):
            if last[test.name] is not test:
                bad.append(f'{path}:{test.lineno}: {test.name} never runs: line {last[test.name].lineno} reuses its name')
            elif not PYTEST_FILE.fullmatch(path) and not imported & {(stem, test.name), (stem, '*')}:
                bad.append(f'{path}:{test.lineno}: {test.name} never runs: move it to a *_test.py file in test/e2e')
        bad += [f'{path}:{node.lineno}: pytest.ini does not collect classes: turn the tests of {node.name} into functions'
                for node in module.body if isinstance(node, ast.ClassDef) and tests_in(node)]
    return bad


def check_mutants():
    """Reports mutants whose source snippet no longer matches; `make sim-mutants` would notice only after hours."""
    return [f'tools/sim/sim_mutants.py: {name}: snippet does not occur exactly once in {path}: {old}' for name, _, _, edits in sim_mutants.MUTANTS
            for path, old, _ in edits if not (ROOT / path).exists() or (ROOT / path).read_text().count(old) != 1]


# Parameters for the text of a failure, other than `struct buf *error`.
OLD_ERROR_FORMS = re.compile(
    r'struct buf \*(out_)?(why|reason|message|detail|error_text|out_error)\s*[,)]'
    r'|(?<!const )\bchar (\*+|)(out_)?(err|error\w*|why|reason|problem|detail)(\[\w*\])?\s*[,)]'
    r'|(?<!const )\bchar \*text\s*[,)]|\[DRIVER_TEXT_BYTES\]\s*[,)]')


def check_error_parameters(files):
    return [f'{p}:{n}: return the text of a failure through `struct buf *error` (docs/style.md)'
            for p in files if p.startswith('src/') and p.endswith('.h')
            for n, line in enumerate((ROOT / p).read_text().splitlines(), 1) if OLD_ERROR_FORMS.search(line)]


# `err != 0 ? err : f()` and `err == 0 ? f() : err`
ERROR_CHAIN = re.compile(r'\b(err|rc) != 0(\s+\|\|[^?;{}]*)?\s+\?\s+\1\s+:\s+[\w>.-]+\('
                         r'|\b(err|rc) == 0(\s+&&[^?;{}]*)?\s+\?\s+[\w>.-]+\([^;?{}]*\)\s+:\s+\3\s*[;,)]')


def check_error_chains(files):
    bad = []
    for path in files:
        text = (ROOT / path).read_text()
        for match in ERROR_CHAIN.finditer(text):
            line = text.count('\n', 0, match.start()) + 1
            bad.append(f'{path}:{line}: calls are chained with `?:`: return early, or go to the cleanup (docs/style.md)')
    return bad


def check_headers(files):
    return [f'{p}: first line has no SPDX' for p in files
            if 'SPDX-License-Identifier' not in (ROOT / p).open().readline()]


def check_command(name, command):
    """Runs a command, and shows its output only if it fails."""
    r = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return [f'{r.stdout[-4000:]}{name}: exited with status {r.returncode}'] if r.returncode else []


def check_python(build, files):
    venv = ROOT / build / 'check-venv'
    return (check_command('installing ruff', ['tools/setup/venv.sh', venv, 'tools/check/requirements.txt']) or
            check_command('ruff', [venv / 'bin/ruff', 'check', '--no-cache', '--output-format=concise', *files]))


def check_test_imports(files):
    return [f'{path}:{n}: imports a test file: move the helper to test/lib' for path in files
            for n, line in enumerate((ROOT / path).read_text().splitlines(), 1)
            if re.match(r'\s*(from|import) (?!cairn_test)\w+_test\b', line)]


def changed_since(base):
    """Returns the paths that differ from the common ancestor of `base` and HEAD, or None if git does not know it."""
    r = subprocess.run(['git', 'diff', '--name-only', '--merge-base', base, '--'], cwd=ROOT, capture_output=True, text=True)
    return set(r.stdout.split()) if r.returncode == 0 else None


def changed_sources(sources):
    """Returns the sources that have changed or directly include a changed file. If in doubt, returns all."""
    changed = changed_since(os.environ.get('CHECK_BASE') or f'HEAD~{RECENT_COMMITS}')
    if changed is None:
        return sources
    changed |= changed_since('@{upstream}') or set()
    if any(path.endswith('.clang-tidy') for path in changed):
        return sources

    def is_affected(source):
        includes = tuple(f'/{name}' for name in re.findall(r'^#include "(.*)"', (ROOT / source).read_text(), re.M))
        return source in changed or any(f'/{path}'.endswith(includes) for path in changed)

    return [source for source in sources if is_affected(source)]


def tidy(build, files, is_analyzing):
    # The analyzer turns -Werror off. Without it, clang would report its warnings about a gcc command line as errors.
    checks = [] if is_analyzing else ['--checks=-clang-analyzer-*', '--extra-arg=-Wno-error']

    def one(path):
        r = subprocess.run(['clang-tidy', '--quiet', '-p', build, *checks, path], cwd=ROOT,
                           capture_output=True, text=True)
        findings = [line for line in r.stdout.splitlines() if 'warning:' in line or 'error:' in line]
        # The analyzer's findings in a header depend on the caller.
        findings = [f'{line}, from {path}' if 'clang-analyzer' in line and path not in line else line for line in findings]
        return findings or ([f'{path}: clang-tidy exited with status {r.returncode}'] if r.returncode else [])

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        return sorted({line for lines in pool.map(one, files) for line in lines})


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument('--build', default='build')
    ap.add_argument('--fast', action='store_true')
    ap.add_argument('--all', action='store_true')
    ap.add_argument('--analyze', action='store_true')
    args = ap.parse_args()
    files = tracked('src/*.[ch]', 'sim/*.[ch]', 'test/*.[ch]')
    bad = check_format(files) + check_lengths(files) + check_readmes() + check_tests() + check_mutants()
    bad += check_c_tests(files) + check_python_tests(tracked('*.py')) + check_error_parameters(files)
    bad += check_error_chains(files)
    bad += check_headers([f for f in files if f.startswith(('src', 'sim'))])
    bad += check_python(args.build, tracked('*.py')) + check_test_imports(tracked('*.py'))
    for tool in ['layers', 'references', 'unused']:
        if subprocess.run([sys.executable, f'tools/check/{tool}.py'], cwd=ROOT).returncode != 0:
            bad.append(f'{tool}: see above')
    if not args.fast:
        bad += check_command('building the fuzz targets', ['make', 'fuzz-programs'])
        sources = [f for f in files if f.endswith('.c') and f.startswith(('src', 'sim'))]
        chosen = sources if args.all or args.analyze else changed_sources(sources)
        print(f'clang-tidy: {len(chosen)} of {len(sources)} files', flush=True)
        bad += tidy(args.build, chosen, args.analyze)
    print('\n'.join(bad))
    print(f'check: {len(bad)} problems in {len(files)} files')
    return 1 if bad else 0


if __name__ == '__main__':
    sys.exit(main())
