# SPDX-License-Identifier: Apache-2.0
"""Compares etcdctl and etcdutl 3.5 and 3.6 with Cairn's programs under the same names and with the same pin.

The commands and flags come from the real programs' help. Each program runs against its own real etcd, and both servers
start on copies of one data directory (side_by_side.py). Read-only commands also run against one server, without masks.

ALLOWED lists the remaining differences. Each must have a row in docs/reference/differences.md.
"""
import collections
import itertools
import json
import os
import re
import time
import urllib.request

import pytest

import side_by_side
from api import fields
from cairn_test import HANG_S, ROOT, until
from server_pair import etcd_programs, two_servers

VERSIONS = ['3.5', '3.6']
TOOLS = ['etcdctl', 'etcdutl']
FORMATS = ['simple', 'table', 'json', 'fields', 'protobuf', 'json --hex', 'fields --hex']
FORMAT_COMMANDS = side_by_side.HERE / 'format_commands.txt'
READ_ONLY = ['endpoint status', 'endpoint hashkv', 'member list', 'alarm list', 'get a']
SESSION_KEY = re.compile(rb'(?<="key":")(?:bC|ZS)[89][\w+/=]{16,}')  # l/LEASE or e/LEASE in base64
PIN = 'CAIRN_COMPATIBILITY_VERSION'

# `ours` and `theirs` are results of side_by_side.comparable_result.
Result = collections.namedtuple('Result', 'version row ours theirs')

UNKNOWN = re.compile(r'Error: unknown (?:command|flag).*')


def has_same_errors(r):
    """Returns whether the exit status and the error lines are equal."""
    return len({tuple(re.findall(r'^rc .*|^2\|Error:.*', view, re.M)) for view in (r.ours, r.theirs)}) == 1


def is_command(r, pattern, rc):
    """Returns whether the command matches and the real program exits with `rc`."""
    return re.search(pattern, r.row.line) and r.theirs.startswith(f'rc {rc}\n')


def is_later_syntax(r):
    """Returns whether the real program rejects a command or flag that Cairn knows."""
    return r.theirs.startswith('rc 1\n') and set(UNKNOWN.findall(r.theirs)) - set(UNKNOWN.findall(r.ours))


def words_of(text):
    return sorted(re.findall(r'\w+', text.replace('\\n', ' ')))


# {first cell of a row in differences.md: the function that recognizes the difference in a Result}
ALLOWED = {
    'Commands and flags of later versions': is_later_syntax,
    'Help, usage and suggestions': lambda r: has_same_errors(r) and (
        '?' in r.row.marks or '1|USAGE:' in r.theirs and r.row.words[0] == 'help' or 'Did you mean' in r.ours
        or r.version == '3.6' and is_command(r, 'defrag --data-dir', 1)),
    'A table cell above 30 characters': lambda r: (
        'table' in r.row.words and 'NOSPACE' in r.ours and words_of(r.ours) == words_of(r.theirs)),
    '`elect --listen -w json`': lambda r: r.row.words[:1] == ['elect'] and r.ours == r.theirs.replace(',"count":1', ''),
    '`alarm disarm -w fields`': lambda r: is_command(r, '^alarm disarm', 2) and r.ours.startswith('rc 0\n'),
    '`lease revoke -w protobuf`': lambda r: is_command(r, '^lease revoke', 4) and r.ours.startswith('rc 4\n'),
    '`snapshot save` with several endpoints': lambda r: 'to one selected node, not multiple' in r.theirs,
    '`snapshot status`, `snapshot restore`': lambda r: r.version == '3.6' and is_command(r, 'raw snapshot status', 0),
    '`etcdutl snapshot restore` without `--data-dir`': lambda r: is_command(r, '^utl snapshot restore$', 1),
    '`etcdutl migrate` to an unknown version': lambda r: (
        is_command(r, '^utl migrate', 1) and r.ours.replace('3.8.0', '3.7.PATCH') == r.theirs),
    '`etcdutl backup`': lambda r: is_command(r, '^utl backup', 0) and UNKNOWN.search(r.ours),
}
# {command that Cairn lacks: its key in ALLOWED}
MISSING_COMMANDS = {'etcdutl backup': '`etcdutl backup`'}
# These rows would write only to Cairn's side, because the real program rejects them.
LATER_WRITES = {'3.5': re.compile('make-mirror .* --(rev|max-txn-ops) ')}


def our_tools(t):
    return {name: t.bin(name) for name in TOOLS}


# ---- commands and flags ----

def help_text(t, program, path):
    out, err, _ = t.run([str(program), *path, '--help'])
    return out + err


def subcommands(text):
    """Returns the first word of each command that a help text lists."""
    section = re.search(r'^(?:COMMANDS|Available Commands):\n((?:[ \t]+\S.*\n)+)', text, re.M)
    return sorted({line.split()[0] for line in section[1].splitlines()}) if section else []


def command_tree(t, program, path=()):
    """Yields (command words, help text, whether it has no subcommands) for a command and all commands below it."""
    text = help_text(t, program, path)
    names = subcommands(text)
    yield path, text, not names
    for name in names:
        yield from command_tree(t, program, (*path, name))


def flag_arguments(text):
    """Yields a valid argument for the long and the short form of each flag in a help text."""
    for short, name, rest in re.findall(r'^ {2,6}(?:(-\w), )?(--[a-z][a-z0-9-]*)(\S*(?: \w+)?)', text, re.M):
        is_boolean = rest == '' or rest.startswith('[=')
        value = '' if is_boolean else '=1s' if re.fullmatch(r'=\d+s| duration', rest) else '=1'
        yield from (flag + value for flag in (short, name) if flag)


def accepts(t, version, tool, path, arguments):
    """Returns whether Cairn parses the arguments and prints the help of exactly this command."""
    out, _, rc = t.run([str(t.bin(tool)), *path, '--help', *arguments], ok=False, env={PIN: version})
    return rc == 0 and re.search(rf'^Usage:\n +{" ".join((tool, *path))}\b', out, re.M) is not None


@pytest.mark.parametrize('version', VERSIONS)
def test_commands_and_flags_are_accepted(t, version):
    rows = [r for r in side_by_side.read_list(FORMAT_COMMANDS) if isinstance(r, side_by_side.Row)]
    invocations = [re.sub(r'--user \S+ ', '', ' '.join((r.program, *r.words, ''))) for r in rows if not r.keep]
    counts, problems = collections.Counter(), []
    for tool in TOOLS:
        for path, text, is_leaf in command_tree(t, etcd_programs(t, version)[tool]):
            command, arguments = ' '.join((tool, *path)), list(flag_arguments(text))
            assert '--help' in arguments, f'cannot parse the help of {command}'
            if is_leaf and not any(i.startswith(command + ' ') for i in invocations):
                problems.append(f'{FORMAT_COMMANDS.name} has no invocation of {command}')
            if command in MISSING_COMMANDS:
                counts[f'allowed difference: {MISSING_COMMANDS[command]}'] += 1
                continue
            counts.update({'commands': is_leaf, 'flags of a command': len(arguments)})
            if not accepts(t, version, tool, path, arguments):
                rejected = [a for a in arguments if not accepts(t, version, tool, path, [a])]
                problems.append(f'{command} rejects {rejected}')
    assert not accepts(t, version, 'etcdctl', ['get'], ['--bogus'])
    assert not accepts(t, version, 'etcdctl', ['member', 'bogus'], [])
    report(f'commands and flags of {version}', counts, problems)
    assert counts['commands'] > 50


# ---- output ----

def report(title, counts, problems):
    print(f'\n{title}', *(f'{count:6} {name}' for name, count in counts.most_common()), sep='\n')
    if problems:
        pytest.fail(f'{len(problems)} differences:\n' + '\n'.join(problems), pytrace=False)


def protobuf_text(data):
    """Returns a message as text in which IDs can be masked. Returns other data unchanged."""
    if not re.search(rb'[\x00-\x08\x0e-\x1f]', data):
        return data
    try:
        decoded = fields(data)
    except (AssertionError, IndexError):
        return data
    values = ((n, protobuf_text(v) if isinstance(v, bytes) else b'%d' % v) for n, v in decoded)
    return b'{%s}' % b' '.join(b'%d: %s' % pair for pair in values)


def await_cluster_version(server, version):
    until(f'the cluster has version {version}', lambda: f'"etcdcluster":"{version}.0"' in server.get('/version')[1])


class Comparison:
    """Two equal etcd servers, one for Cairn's tools and one for the real ones, and the outcomes so far."""

    def __init__(self, t, version):
        self.t, self.version, self.real = t, version, etcd_programs(t, version)
        self.servers = two_servers(t, self.real['etcd'], self.real['etcd'])
        self.sides = []
        for number, (programs, env) in enumerate([(our_tools(t), {PIN: version}), (self.real, {})]):
            (t.dir / f'side{number}').mkdir()
            self.sides.append(side_by_side.Side(programs, self.servers[number], t.dir / f'side{number}', env.items()))
        self.counts, self.problems = collections.Counter(), []

    def run(self, row, is_unordered=False):
        results = list(side_by_side.POOL.map(lambda side: side_by_side.execute(side, row), self.sides))
        if 'protobuf' in row.words:
            results = [(rc, protobuf_text(out), err) for rc, out, err in results]
        results = [(rc, SESSION_KEY.sub(b'KEY', out), err) for rc, out, err in results]
        views = [side_by_side.comparable_result(s, row, r, False) for s, r in zip(self.sides, results)]
        if is_unordered:
            views = [' '.join(words_of(view)) for view in views]
        self.judge(Result(self.version, row, *views), results[1][0])

    def run_on_one_server(self, row):
        self.sides[0].endpoint = self.sides[1].endpoint
        results = [side_by_side.execute(side, row) for side in self.sides]
        self.judge(Result(self.version, row, *map(repr, results)), results[1][0])

    def judge(self, result, rc):
        if 'HANGS' not in result.ours and result.ours == result.theirs:
            self.counts['equal' if rc == 0 else 'equal errors'] += 1
        elif 'HANGS' not in result.ours and (case := next((c for c, f in ALLOWED.items() if f(result)), None)):
            self.counts[f'allowed difference: {case}'] += 1
        else:
            self.problems.append(f'line {result.row.number}: {result.row.line}\n'
                                 f'--- ours\n{result.ours}--- theirs\n{result.theirs}')

    def await_version(self, version=None):
        """Waits for a cluster version, by default the servers' own. etcd adjusts it every 4 s."""
        for server in self.servers:
            await_cluster_version(server, version or self.version)

    def find_learner(self):
        for side, server in zip(self.sides, self.servers):
            side.kept['learner'] = next(f'{m["ID"]:x}' for m in server.json('member', 'list')['members']
                                        if m.get('isLearner'))

    def start_learner(self):
        """Adds a running learner to both clusters, and waits until it can be promoted."""
        for number, (side, server) in enumerate(zip(self.sides, self.servers)):
            learner = self.t.server(binary=self.real['etcd'], name='m', data_dir=self.t.dir / f'learner{number}')
            own, new = (f'http://127.0.0.1:{s.peer_port}' for s in (server, learner))
            server.ctl('member', 'update', side.kept['own'], '--peer-urls', own)
            server.ctl('member', 'add', 'm', '--learner', '--peer-urls', new)
            learner.args = ['--initial-cluster', f'origin={own},m={new}', '--initial-cluster-state', 'existing']
            learner.start(wait=False)
            until('the learner has published its name',
                  lambda s=server: all(m.get('name') for m in s.json('member', 'list')['members']))
            await_applied(learner, server)
            # etcd can apply entries before it acknowledges them, but not before it acknowledges earlier ones.
            server.ctl('member', 'update', side.kept['own'], '--peer-urls', own)
            await_applied(learner, server)
        self.find_learner()


def await_applied(learner, leader):
    series = 'etcd_server_proposals_applied_total'
    until('the learner has caught up', lambda: learner.metric(series) >= leader.metric(series))


def raise_alarm(server):
    body = json.dumps({'action': 'ACTIVATE', 'alarm': 'NOSPACE', 'memberID': str(2**63)}).encode()
    urllib.request.urlopen(server.url + '/v3/maintenance/alarm', body, HANG_S).close()


def with_format(row, output_format):
    if not row.keep:
        row.words = ['-w', *output_format.split(), *row.words]
    return row


@pytest.mark.parametrize('output_format', FORMATS)
@pytest.mark.parametrize('version', VERSIONS)
def test_every_command_in_format(t, version, output_format):
    c = Comparison(t, version)
    for row in side_by_side.read_list(FORMAT_COMMANDS):
        if isinstance(row, list):
            getattr(c, row[0].replace('-', '_'))(*row[1:])
        elif row.program == 'etcdctl' or '--hex' not in output_format:
            is_unordered = row.words[0] == 'member'
            c.run(with_format(row, output_format), is_unordered)
    report(f'every command of {version} with -w {output_format}', c.counts, c.problems)


@pytest.mark.parametrize('version', VERSIONS)
def test_read_only_output_is_identical(t, version):
    c = Comparison(t, version)
    server = c.servers[1]
    server.ctl('put', 'a', '1')
    server.ctl('member', 'add', 'm', '--learner', '--peer-urls', 'http://127.0.0.1:1')
    for prepare in (lambda: None, lambda: raise_alarm(server)):
        prepare()
        server.ctl('defrag')  # commits the database, so that its size stays the same
        for line, output_format in itertools.product(READ_ONLY, FORMATS):
            c.run_on_one_server(side_by_side.Row(0, f'{line} -w {output_format}'))
    report(f'read-only commands of {version} on one server', c.counts, c.problems)


@pytest.mark.parametrize('version', VERSIONS)
def test_command_list(t, version):
    c = Comparison(t, version)
    for row in side_by_side.read_list():
        if isinstance(row, float):
            time.sleep(row)
        elif version not in LATER_WRITES or not LATER_WRITES[version].search(row.line):
            c.run(row)
    report(f'commands.txt with the tools of {version}', c.counts, c.problems)


# ---- the short form for CI ----

GOLDEN_ROWS = r"""
put a 1 -w fields --hex
~ endpoint status
~ endpoint status -w table
~ endpoint status -w fields
~ endpoint status -w json
endpoint hashkv -w table
member list -w table
member list -w json --hex
watch a --rev 1 -w json -- false
defrag
role add root
role get root
snapshot save {dir}/s.db
~ utl snapshot status {dir}/s.db -w table
utl snapshot restore {dir}/s.db --data-dir {dir}/r
""".strip().split('\n')


@pytest.mark.parametrize('tools', [pytest.param('cairn', marks=pytest.mark.ci), 'etcd'])
@pytest.mark.parametrize('version', VERSIONS)
def test_golden_output(t, version, tools):
    """The real tools define the expected output, and write it with REWRITE=1."""
    peer = 'http://localhost:2380'  # only advertised; it makes the IDs constant
    server = t.server(args=['--compatibility-version', version, '--initial-advertise-peer-urls', peer,
                            '--initial-cluster', f'default={peer}']).start()
    await_cluster_version(server, version)
    programs = our_tools(t) if tools == 'cairn' else etcd_programs(t, version)
    side = side_by_side.Side(programs, server, t.dir, [(PIN, version)])
    text = ''
    for row in (side_by_side.Row(0, line) for line in GOLDEN_ROWS):
        text += f'$ {row.line}\n' + side_by_side.comparable_result(side, row, side_by_side.execute(side, row), False)
    path = ROOT / f'test/data/pinned_tools/{version}.txt'
    if tools == 'etcd' and os.environ.get('REWRITE') == '1':
        path.write_text(text)
    assert text == path.read_text()


@pytest.mark.ci
def test_only_pinned_etcd_names_change(t):
    server = t.server().start()
    for tool, pin, columns in [('etcdctl', '3.5', 10), ('etcdctl', None, 16), ('cairnctl', '3.5', 16)]:
        out = server.ctl('endpoint', 'status', ctl=tool, env={PIN: pin} if pin else {})[0]
        assert len(out.split(', ')) == columns, (tool, pin)
    for tool, pin in [('etcdutl', '3.6'), ('cairnutl', '3.5')]:
        assert 'unknown command' in t.run([str(t.bin(tool)), 'check'], ok=False, env={PIN: pin})[1]
    assert 'unknown flag' in server.ctl('defrag', '--data-dir=x', ctl='etcdctl', ok=False)[1]


@pytest.mark.ci
@pytest.mark.parametrize('words, env, error', [
    ('etcdctl get a', {PIN: '3.4'}, 'invalid value'),
    ('etcdutl snapshot status x', {PIN: '3.4'}, 'invalid value'),
    ('etcdctl get a', {PIN: '3.5', 'ETCDCTL_API': '2'}, 'unsupported API version'),
    ('etcdctl backup --data-dir a --backup-dir b', {PIN: '3.5', 'ETCDCTL_API': '2'}, "needs etcd's own etcdctl"),
    ('etcdutl check v2store --data-dir missing', {PIN: '3.5'}, 'missing'),
])
def test_rejects(t, words, env, error):
    tool, *arguments = words.split()
    out, err, rc = t.run([str(t.bin(tool)), *arguments], ok=False, env=env)
    assert (out, rc) == ('', 1) and error in err


@pytest.mark.ci
def test_allowed_differences_are_documented():
    page = (ROOT / 'docs/reference/differences.md').read_text()
    assert [case for case in (*ALLOWED, *MISSING_COMMANDS.values()) if f'\n| {case} |' not in page] == []
