#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Generates an X-macro table that embeds files in the server: ASSET(name, media type, bytes...).

usage: tools/embed.py FILE...        (run by the build; writes to stdout)
"""
import pathlib
import sys

TYPES = {'.html': 'text/html; charset=utf-8', '.css': 'text/css; charset=utf-8',
         '.js': 'text/javascript; charset=utf-8', '.svg': 'image/svg+xml'}

print('/* Made by tools/embed.py out of console/, for httpapi/console.c. */')
for path in map(pathlib.Path, sys.argv[1:]):
    print(f'ASSET("{path.name}", "{TYPES[path.suffix]}",')
    data = path.read_bytes()
    for at in range(0, len(data), 32):
        print(','.join(map(str, data[at:at + 32])), end=')\n' if at + 32 >= len(data) else ',\n')
