#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""make instructions: counts the server's instructions per request, by module and by function.

callgrind counts over a fixed number of requests (20 connections with 20 streams each), so other load on the machine
has no effect: two runs differ by less than 0.5 %. Kernel time is not included. --against adds a column for a second
server, such as that of the previous commit.
"""
import argparse
import collections
import pathlib
import re
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'lib'))
from cairn_test import HANG_S, Test

OPS = ('put', 'get', 'txn')
KEYS = 1000
LINE = re.compile(r'\s*([\d,]+)\s+(\S+?):(\S+).*?(?:\[(\S+)\])?$')
SUFFIX = re.compile(r"('\d+|\.(part|constprop|isra|cold|lto_priv)(\.\d+)?)+$")


def load(t, server, op, count):
    subprocess.run([str(t.build / 'test' / 'bench' / 'cairn_load'), '--endpoints', server.endpoint, '--op', op, '--connections', '20',
                    '--streams', '20', '--keys', str(KEYS), '--count', str(count)],
                   check=True, stdout=subprocess.DEVNULL, timeout=HANG_S)


def module_of(path, program):
    """Returns the module of a source file (src/network/http/h2_check.c gives network/http), or else the library.

    Usage accounting in the service module counts as member/usage.
    """
    if path.endswith('member/service/usage.c'):
        return 'member/usage'
    m = re.search(r'src/(\w+/\w+)/', path)
    if m:
        return m[1]
    name = pathlib.Path(program or path).name
    return 'libc' if name.startswith(('libc', 'ld-')) else re.sub(r'\.so.*', '', name)


def profile_run(t, program, op, count):
    """Returns {(module, function): instructions} for one server process, from start to exit."""
    t = t.part(f'{op}-{count}-{len(list(t.dir.iterdir()))}')
    out = t.dir / 'callgrind'
    server = t.server(binary=program, args=['--log-level', 'error'])
    plain = server.command
    server.command = lambda: ['valgrind', '--tool=callgrind', f'--callgrind-out-file={out}', *plain()]
    server.start()
    if op == 'get':
        load(t, server, 'put', KEYS * 10)  # creates nearly every key
    load(t, server, op, count)
    server.stop()
    text = subprocess.run(['callgrind_annotate', '--threshold=100', '--show-percs=no', str(out)], check=True, text=True,
                          capture_output=True).stdout
    got = collections.Counter()
    for m in map(LINE.match, text.splitlines()):
        if m:
            got[module_of(m[2], m[4]), SUFFIX.sub('', m[3])] += int(m[1].replace(',', ''))
    return got


def request(t, program, op, count):
    """Returns the marginal cost of one request. The difference of two runs cancels out startup and shutdown."""
    few, many = profile_run(t, program, op, count // 5), profile_run(t, program, op, count)
    return collections.Counter({k: (many[k] - few[k]) / (count - count // 5) for k in many})


def table(op, counts, limit):
    """Prints the total, the top modules and the top functions. With two programs, the rows are the largest
    differences.
    """
    print(f'{op}: ' + ' -> '.join(f'{sum(c.values()):,.0f}' for c in counts) + ' instructions')
    modules = [collections.Counter() for _ in counts]
    for r, c in zip(modules, counts):
        for (name, _), n in c.items():
            r[name] += n
    for title, columns, key in (('module', modules, str), ('function', counts, lambda k: f'{k[1]} ({k[0]})')):
        print(f'  by {title}')
        first = columns[0] if len(columns) > 1 else {}
        by_weight = sorted(set(columns[-1]) | set(first), key=lambda k: (-abs(columns[-1][k] - first.get(k, 0)), k))
        for name in by_weight[:limit]:
            print('  ' + ''.join(f'{c[name]:9,.0f}' for c in columns) + f'  {key(name)}')
    sys.stdout.flush()


def main():
    ap = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    ap.add_argument('--build', default='build')
    ap.add_argument('--against', help='a second server binary to compare with')
    ap.add_argument('--count', type=int, default=20_000, help='requests of each kind')
    ap.add_argument('--most', type=int, default=12, help='rows per table')
    args = ap.parse_args()
    t = Test((HERE.parent.parent / args.build).resolve(), 'instructions')
    programs = [pathlib.Path(args.against).resolve()] if args.against else []
    try:
        for op in OPS:
            table(op, [request(t, p, op, args.count) for p in [*programs, t.bin('cairn')]], args.most)
    finally:
        t.close(False)


if __name__ == '__main__':
    main()
