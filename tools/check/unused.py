#!/usr/bin/env python3
"""make check: reports functions that are never called, and libraries that are linked but never included.

A function that is declared in a header under src/ must be referenced in src/ outside its declaration and definition.
A test counts as a caller only for an invariant check and for the functions in FOR_TESTS.
Each library in a meson.build must have one of its headers included.

usage: tools/check/unused.py
"""
import collections
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
# The header prefix of each library, by its name in meson.build.
HEADERS = {
    'libnghttp2': 'nghttp2/', 'libuv': 'uv.h', 'libcrypto': 'openssl/', 'libssl': 'openssl/ssl.h',
    'yaml-0.1': 'yaml.h', 'libisal': 'isa-l', 'zlib': 'zlib.h', 'libzstd': 'zstd.h', 'libcrypt': 'crypt.h',
    'crypt': 'crypt.h', 'libprotobuf-c': 'protobuf-c/', 'cmocka': 'cmocka.h', 'libllhttp': 'llhttp.h',
    'http_parser': 'http_parser.h', 'resolv': 'resolv.h', 'threads': 'pthread.h', 'm': 'math.h',
    'wslay': 'wslay/',
}
# Functions without which a test could not observe or set up private state.
FOR_TESTS = {'auth_tokens_count', 'client_quota_table_used', 'err_name', 'json_route_at', 'json_route_count',
             'lessor_next_expiry_ms', 'mvcc_restore', 'prng_chance', 'raft_log_entries', 'raft_log_term', 'tcpproxy_count'}
INVARIANT_CHECK = re.compile(r'_check(_records)?$')
PASTED = re.compile(r'print_(auth_status|role_list|user_list)')  # ctl/etcd/call.h calls print_##name
COMMENT = re.compile(r'/\*.*?\*/|//[^\n]*', re.S)
DECLARED = re.compile(r'^(?!static|typedef|#|extern "C"|return|else)[A-Za-z][\w \t*]*?[ *](\w+)\([^;{]*\)\s*'
                      r'(?:PRINTF_LIKE\([^)]*\)\s*)?;', re.M)


def code(path):
    return COMMENT.sub(' ', (ROOT / path).read_text(errors='replace'))


def functions(texts):
    in_src, everywhere = collections.Counter(), collections.Counter()
    declared = {}
    for path, text in texts.items():
        words = re.findall(r'\b[A-Za-z_]\w*\b', text)
        everywhere.update(words)
        in_src.update(words if path.startswith('src/') else ())
        if path.startswith('src/') and path.endswith('.h'):
            for m in DECLARED.finditer(text):
                declared.setdefault(m[1], path)
    bad = []
    for name, path in declared.items():
        if everywhere[name] <= 2:
            bad.append(f'{path}: {name} is never called')
        elif in_src[name] <= 2 and not (name in FOR_TESTS or INVARIANT_CHECK.search(name) or PASTED.fullmatch(name)):
            bad.append(f'{path}: only tests call {name}: delete it, or move it to the test')
    return bad


def libraries(texts):
    builds = subprocess.run(['git', 'ls-files', 'meson.build', '*/meson.build'], cwd=ROOT,
                            capture_output=True, text=True, check=True).stdout.split()
    included = set(re.findall(r'#include [<"]([^>"]+)', '\n'.join(texts.values())))
    bad = []
    for build in builds:
        text = re.sub(r'#[^\n]*', '', (ROOT / build).read_text())
        for name in re.findall(r"(?:dependency|find_library)\('([^']+)'", text):
            header = HEADERS.get(name)
            if header is None:
                bad.append(f'{build}: unknown library {name}; add its header to HEADERS in tools/check/unused.py')
            elif not any(i.startswith(header) for i in included):
                bad.append(f'{build}: {name} is linked, but no file includes {header}')
    return bad


def main():
    names = subprocess.run(['git', 'ls-files', '*.c', '*.h', '*.def'], cwd=ROOT, capture_output=True,
                           text=True, check=True).stdout.split()
    texts = {n: code(n) for n in names if (ROOT / n).exists()}
    bad = functions(texts) + libraries(texts)
    print('\n'.join(bad) or 'unused: nothing')
    return 1 if bad else 0


if __name__ == '__main__':
    sys.exit(main())
