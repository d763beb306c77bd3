#!/usr/bin/env python3
"""make check: verifies that every reference in the sources and documents resolves.

    storage-formats 2.6, 2.7            sections of docs/etcd/storage-formats.md (also client-api, peer-protocol,
    cli)
    architecture.md, Threads            a heading of docs/internals/architecture.md
    test/unit/raft                      a file or directory of the repository
    `test/unit/wal/wal_test.c: words`   in documents only: text that must occur in that file

usage: tools/check/references.py
"""
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
SPECS = ['client-api', 'storage-formats', 'peer-protocol', 'cli']
CHAPTERS = re.compile(r'\b(client-api|storage-formats|peer-protocol|cli)(?:\.md)? '
                      r'((?:\d+(?:\.\d+)*)(?:(?:, | and |-)\d+(?:\.\d+)*)*)')
WORDS = re.compile(r'`((?:src|test|sim|tools)/[\w./-]+\.\w+): ([^`]+)`')
HEADING = re.compile(r'architecture\.md`?, ([A-Z][^.;:)|,]+)')
PATH = re.compile(r'(?<![\w./<-])((?:src|test|sim|docs|tools|api|contrib)/[\w./-]*\w)(?![\w*{<])')
# Examples, paths in other projects, and build outputs.
NOT_PATHS = re.compile(r'^(src/[ab]$|src/main\.rs$|src/main/java|sim/(simulator|self_replace)$|'
                       r'src/cmd/cairn\w*(\.1)?$|test/fuzz/corpus/TARGET$)')
TEXT = ('.c', '.h', '.md', '.py', '.sh', '.def', '.proto', '.build', '.txt')


def headings(path):
    return [line.lstrip('#').strip() for line in (ROOT / path).read_text().splitlines()
            if line.startswith('#')]


def chapters(name):
    return {h.split(' ')[0].rstrip('.') for h in headings(f'docs/etcd/{name}.md')}


def unwrapped(text):
    """Joins lines, because a reference may continue on the next line of a comment."""
    return re.sub(r'\n[ \t]*(?:\*|#|//)?[ \t]*(?=\S)', ' ', text)


def path_exists(path, generated):
    """True for a file, a directory, a file named without its suffix, or a generated file."""
    full = ROOT / path
    return full.exists() or (ROOT / 'src' / path).exists() or any(full.parent.glob(full.name + '.*')) or \
        any(full.parent.glob(full.name + '_*')) or full.name in generated


def main():
    names = subprocess.run(['git', 'ls-files'], cwd=ROOT, capture_output=True, text=True,
                           check=True).stdout.split()
    files = [n for n in names if n.endswith(TEXT) and (ROOT / n).exists()
             and not n.startswith(('test/data/', 'test/fuzz/corpus/', 'tools/check/references.py'))]
    known = {name: chapters(name) for name in SPECS}
    titles = headings('docs/internals/architecture.md')
    generated = {pathlib.Path(n).stem for n in names if n.endswith('.proto')}
    bad = []
    count = 0
    for name in files:
        text = unwrapped((ROOT / name).read_text(errors='replace'))
        for m in CHAPTERS.finditer(text):
            for number in re.findall(r'\d+(?:\.\d+)*', m[2]):
                count += 1
                if number not in known[m[1]]:
                    bad.append(f'{name}: {m[1]} has no section {number}')
        for m in HEADING.finditer(text):
            count += 1
            if not any(m[1].startswith(t) for t in titles):
                bad.append(f'{name}: docs/internals/architecture.md has no heading "{m[1].strip()}"')
        for m in WORDS.finditer(text) if name.endswith('.md') else ():
            count += 1
            target = ROOT / m[1]
            if not target.exists() or m[2] not in unwrapped(target.read_text()):
                bad.append(f'{name}: {m[1]} has no "{m[2]}"')
        for m in PATH.finditer(text):
            count += 1
            if not NOT_PATHS.match(m[1]) and not path_exists(m[1], generated):
                bad.append(f'{name}: {m[1]} does not exist')
    print('\n'.join(sorted(set(bad))) or f'references: {count}, all valid')
    return 1 if bad else 0


if __name__ == '__main__':
    sys.exit(main())
