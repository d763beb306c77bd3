#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Generates the X-macro table of the messages and enums in api/*.proto that the JSON gateway serves.

usage: tools/api_tables.py ROUTES.def FILE.proto...        (run by the build; writes to stdout)

The table holds every type that is reachable from the request and response types of the routes. The parser accepts
only the subset of the .proto language that api/ uses, and rejects the rest. httpapi/desc.h describes the rows;
test/unit/httpapi/desc_test.c compares them with protoc's descriptors.
"""
import re
import sys

HEAD = """/* Made by tools/api_tables.py out of api/, for web/desc:
 *   MESSAGE(id, full name, name of its one oneof, FIELD...)
 *   FIELD(number, proto name, type, SINGLE | REPEATED | ONEOF, id of its message or enum, else 0)
 *   ENUM(id, full name, VALUE...)   VALUE(number, name) */"""
SCALARS = {'bool', 'int32', 'int64', 'uint32', 'uint64', 'string', 'bytes'}
TOKEN = re.compile(r'//[^\n]*|\s+|([\w.]+|"[^"]*"|[{}()=;])')


def tokens(text, path):
    at = 0
    while at < len(text):
        m = TOKEN.match(text, at)
        if not m:
            sys.exit(f'{path}: cannot read {text[at:at + 20]!r}')
        at = m.end()
        if m[1]:
            yield m[1]


class Message:
    def __init__(self, name):
        self.name = name
        self.oneof = ''
        self.fields = []  # (number, name, type, cardinality)


class Api:
    def __init__(self):
        self.messages = {}  # full name -> Message, in file order
        self.enums = {}     # full name -> [(number, name)]

    def read(self, path):
        with open(path, encoding='utf-8') as f:
            self.t = tokens(f.read(), path)
        self.path = path
        package = ''
        for word in self.t:
            if word == 'package':
                package = self.until(';')[0]
            elif word in ('syntax', 'import'):
                self.until(';')
            elif word == 'service':
                self.service()
            elif word == 'message':
                self.message(package)
            elif word == 'enum':
                self.enum(package)
            else:
                self.refuse(word)

    def refuse(self, word):
        sys.exit(f'{self.path}: {word!r} is not known to tools/api_tables.py')

    def until(self, end):
        words = []
        for word in self.t:
            if word == end:
                return words
            words.append(word)
        return self.refuse('end of file')

    def service(self):
        self.until('{')
        while (word := next(self.t)) != '}':
            if word != 'rpc':
                self.refuse(word)
            self.until(';')

    def enum(self, scope):
        name = f'{scope}.{self.until("{")[0]}'
        values = self.enums[name] = []
        while (word := next(self.t)) != '}':
            equals, number = self.until(';')
            values.append((int(number), word))

    def message(self, scope):
        m = Message(f'{scope}.{self.until("{")[0]}')
        self.messages[m.name] = m
        while (word := next(self.t)) != '}':
            if word == 'message':
                self.message(m.name)
            elif word == 'enum':
                self.enum(m.name)
            elif word == 'oneof':
                if m.oneof:
                    self.refuse('second oneof')
                m.oneof = self.until('{')[0]
                while (word := next(self.t)) != '}':
                    self.field(m, word, 'ONEOF')
            elif word == 'repeated':
                self.field(m, next(self.t), 'REPEATED')
            else:
                self.field(m, word, 'SINGLE')

    def field(self, m, kind, card):
        words = self.until(';')
        if len(words) != 3 or words[1] != '=':
            self.refuse(' '.join([kind, *words]))
        m.fields.append((int(words[2]), words[0], kind, card))

    def resolve(self, kind, scope):
        """Returns the full name of the message or enum that `kind` refers to in `scope`."""
        while True:
            name = f'{scope}.{kind}' if scope else kind
            if name in self.messages or name in self.enums:
                return name
            if not scope:
                sys.exit(f'no type {kind}')
            scope = scope.rpartition('.')[0]


def ident(name):
    """Returns the C identifier of a type: etcdserverpb.Compare.CompareResult gives COMPARE_COMPARE_RESULT."""
    return re.sub(r'([a-z])([A-Z])', r'\1_\2', name.partition('.')[2]).replace('.', '_').upper()


def reachable(api, ids):
    """Returns the full names of all types that are reachable from the messages with these identifiers."""
    waiting = [n for n in api.messages if ident(n) in ids]
    found = set(waiting)
    if len(found) != len(ids):
        sys.exit(f'messages of routes: {len(ids)} named, {len(found)} found')
    while waiting:
        name = waiting.pop()
        for _, _, kind, _ in api.messages[name].fields if name in api.messages else ():
            if kind not in SCALARS and (full := api.resolve(kind, name)) not in found:
                found.add(full)
                waiting.append(full)
    return found


def field_row(api, message, field):
    number, name, kind, card = field
    if kind in SCALARS:
        return f'    FIELD({number}, {name}, {kind.upper()}, {card}, 0)'
    full = api.resolve(kind, message.name)
    what, prefix = ('MESSAGE', 'JSON_MSG_') if full in api.messages else ('ENUM', 'JSON_ENUM_')
    return f'    FIELD({number}, {name}, {what}, {card}, {prefix}{ident(full)})'


def main():
    routes, *protos = sys.argv[1:]
    api = Api()
    for path in protos:
        api.read(path)
    with open(routes, encoding='utf-8') as f:
        pairs = re.findall(r'^ROUTE\(.*, (\w+), (\w+)\)$', f.read(), re.M)
    used = reachable(api, {name for pair in pairs for name in pair})
    print(HEAD)
    print('#ifdef MESSAGE')
    for m in api.messages.values():
        if m.name in used:
            rows = [field_row(api, m, f) for f in sorted(m.fields)]
            print(f'MESSAGE({ident(m.name)}, "{m.name}", "{m.oneof}",' + ('\n' if rows else ' ') + '\n'.join(rows) + ')')
    print('#endif\n#ifdef ENUM')
    for name, values in api.enums.items():
        if name in used:
            rows = [f'    VALUE({number}, {value})' for number, value in values]
            print(f'ENUM({ident(name)}, "{name}",\n' + '\n'.join(rows) + ')')
    print('#endif')


if __name__ == '__main__':
    main()
