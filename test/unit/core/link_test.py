#!/usr/bin/env python3
"""Checks that the deterministic libraries link against no I/O, clock, thread or random function.

Every symbol that a library needs must be defined by one of the allowed libraries, or be a pure C library function.

usage: link_test.py LIBRARY... --allow LIBRARY...
"""
import argparse
import re
import subprocess
import sys

# Pure C library functions, and symbols that the compiler and its instrumentation add.
PURE = re.compile(r'(__)?(mem(cpy|move|set|cmp)|bcmp|strlen|v?snprintf)(_chk)?'
                  r'|__(stack_chk|asan|ubsan|tsan|sanitizer|sancov|gcov|aarch64)_\w+'
                  r'|__(start|stop)_\w+|__tls_get_addr|_GLOBAL_OFFSET_TABLE_')


def symbols(library, flag):
    out = subprocess.run(['nm', '--extern-only', flag, library], capture_output=True, text=True, check=True).stdout
    return {line.split()[-1] for line in out.splitlines() if len(line.split()) > 1}


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument('libraries', nargs='+')
    ap.add_argument('--allow', nargs='+', required=True)
    args = ap.parse_args()
    allowed = set().union(*(symbols(library, '--defined-only') for library in args.libraries + args.allow))
    failed = 0
    for library in args.libraries:
        needed = symbols(library, '--undefined-only')
        forbidden = sorted(name for name in needed - allowed if not PURE.fullmatch(name))
        if forbidden or not needed:
            failed += 1
            print(f'FAILED {library} needs {", ".join(forbidden) or "no symbol; nm cannot read it"}')
    print(f'{len(args.libraries) - failed} passed, {failed} failed')
    return 1 if failed else 0


if __name__ == '__main__':
    sys.exit(main())
