# SPDX-License-Identifier: Apache-2.0
"""Parses commands.txt, runs each row on two sides and normalizes the results for comparison.

The sides are two servers used with one tool, or two servers of one kind used with different tools. Each row runs on
both sides at the same time, so their states stay equal. Standard output, standard error and exit status are
compared. Random lease and member IDs, times, sizes, local addresses and directories are masked. Everything else must
match: revisions, counts, hashes, indexes, terms and messages.

A line is split into words as in a shell. The program (etcdctl) and --endpoints are prepended.

  utl WORDS          run etcdutl instead
  raw WORDS          omit --endpoints
  NAME=VALUE WORDS   set an environment variable (goes before utl and raw)
  WORDS <<< TEXT     standard input, with C escapes; {N*TEXT} repeats TEXT N times, also in words
  ~ LINE             mask all numbers, including short hexadecimal hashes
  ? LINE             help output: mask descriptions, compare layout and names
  ! LINE             compare only the exit status
  % LINE             ignore standard error
  ^ SECONDS LINE     long-running command: standard input stays open, and SIGTERM is sent once its
                     output has stopped, or at most SECONDS after the concurrent commands finish
  LINE ;; WORDS      run etcdctl WORDS concurrently, after LINE has had time to start; may repeat
  @ NAME LINE        save the first word of 12 to 16 hex digits in the output as {NAME}

{dir} is the side's private directory and {ep} is its endpoint. Other lines:

  = SECONDS          sleep
  server WORDS       control a member (only in cluster_commands.txt)
  # TEXT             comment
  allow PAIRS: WHY   the next row may differ in these pairs (comma-separated names or prefixes)
"""
import codecs
import concurrent.futures
import json
import pathlib
import re
import shlex
import signal
import subprocess
import threading
import time

from cairn_test import HANG_S, environment

HERE = pathlib.Path(__file__).resolve().parent
# A long-running command counts as finished when its output has stopped for QUIET_S, and as started after BEGIN_S.
QUIET_S = 1.0
BEGIN_S = 2.0

MASKS = [
    # These IDs are printed with %16x, so short ones are padded with spaces.
    (re.compile(r'(?<=(?:ember|uster) ) {1,3}(?=[0-9a-f]{13,15}\b)'), ''),
    # One random ID in 1,800 has fewer than 17 decimal digits, and as many have no letter in hexadecimal.
    (re.compile(r'\b\d{13,20}\b'), 'ID'),
    (re.compile(r'\b(?=[0-9a-f]*[a-f])(?=[0-9a-f]*[0-9])[0-9a-f]{13,16}\b'), 'ID'),
    (re.compile(r'\b\d+m\d+(\.\d+)?s\b'), 'TIME'),
    (re.compile(r'\b\d+(\.\d+)?(µs|ns|ms|s)\b'), 'TIME'),
    (re.compile(r'\b\d+(\.\d+)? ([kMG]?B)\b'), 'SIZE'),
    (re.compile(r'\b\d+%'), 'PERCENT'),
    (re.compile(r'("dbSize(?:InUse)?":)\d+'), r'\1SIZE'),
    (re.compile(r'("DBSize(?:InUse)?" : )\d+'), r'\1SIZE'),
    (re.compile(r'("totalSize":)\d+'), r'\1SIZE'),
    # Patch version. Cairn reports one fixed patch release for each minor version.
    (re.compile(r'\b(3\.[4-7])\.\d+\b'), r'\1.PATCH'),
    # Log timestamps (etcdctl 3.4) and whole log lines in console format (etcdutl).
    (re.compile(r'^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d+ ', re.M), ''),
    (re.compile(r'^\d{4}-\d\d-\d\dT[^\n]*\n', re.M), ''),
    # If the server closes a connection with unread data, the client sees either a reset or EOF.
    (re.compile(r'(read tcp \S+: )?read: connection reset by peer'), 'EOF'),
    (re.compile(r' +\n'), '\n'),
]
LOG_LINE = re.compile(r'^\{"level".*\n', re.M)
NUMBER = re.compile(r'\b[0-9a-f]{4,8}\b|\d+')
# Leases of closed sessions expire over time, so the number that remains depends on timing.
LEASE_LIST = re.compile(r'^found \d+ leases\n(ID\n)+', re.M)
TABLE = re.compile(r'[─┬┼┴]+|(?<=│) +| +(?=│)')
ASCII_TABLE = re.compile(r'-{3,}|(?<=\|) +| +(?=\|)')


class Side:
    """One side of the comparison: its tools, its server's endpoint and the values saved by earlier rows."""

    def __init__(self, programs, server, directory, env=()):
        self.programs = {k: str(v) for k, v in programs.items()}
        self.endpoint = server.endpoint
        self.dir = str(directory)
        self.peer_port = str(server.peer_port)
        self.kept = {}
        self.env = environment(dict(env))

    def fill_in(self, text):
        text = text.replace('{dir}', self.dir).replace('{ep}', self.endpoint)
        for name, value in self.kept.items():
            text = text.replace('{' + name + '}', value)
        return text

    def mask(self, text):
        text = text.replace(self.dir, 'DIR').replace(self.endpoint, 'EP')
        for port, name in ((self.endpoint.split(':')[1], 'PORT'), (self.peer_port, 'PEER')):
            text = re.sub(f'(?<![0-9a-f]){port}(?![0-9a-f])', name, text)  # do not match digits inside a hash
        for pattern, to in MASKS:
            text = pattern.sub(to, text)
        if '│' in text:
            text = TABLE.sub('', text)
        elif '+--' in text:
            text = ASCII_TABLE.sub('', text)
        return text


def repeat(text):
    return re.sub(r'\{(\d+)\*([^}]*)\}', lambda m: m.group(2) * int(m.group(1)), text)


class Row:
    def __init__(self, number, line):
        self.number, self.line = number, line
        self.marks, self.keep, self.interrupt_s = '', None, None
        self.env, self.program, self.uses_endpoint, self.stdin = {}, 'etcdctl', True, b''
        self.allowed = {}
        line, *others = line.split(' ;; ')
        self.words = self.read(line)
        self.others = [shlex.split(o) for o in others]

    def read(self, text):
        while text[:2] in ('~ ', '? ', '! ', '% ', '^ ', '@ '):
            mark, text = text[0], text[2:]
            if mark == '^':
                seconds, text = text.split(' ', 1)
                self.interrupt_s = float(seconds)
            elif mark == '@':
                self.keep, text = text.split(' ', 1)
            else:
                self.marks += mark
        if ' <<<' in text:
            text, stdin = text.split(' <<<', 1)
            self.stdin = codecs.escape_decode(repeat(stdin[1:]).encode())[0]
        text = repeat(text)
        words = shlex.split(text)
        while words and re.match(r'^[A-Z_]+=', words[0]):
            name, value = words.pop(0).split('=', 1)
            self.env[name] = value
        if words and words[0] in ('raw', 'utl'):
            self.uses_endpoint = False
            if words.pop(0) == 'utl':
                self.program = 'etcdutl'
        return words

    def targets_server(self):
        """Returns whether the output depends on a server or on a file that a server created."""
        if '?' in self.marks:
            return False
        text = self.line
        return self.uses_endpoint or '{ep}' in text or '{dir}/s.db' in text or '{dir}/r' in text

    def may_differ(self, pair):
        for names, reason in self.allowed.items():
            if any(pair.startswith(n) for n in names.split(',')):
                return reason
        return None


def read_list(path=HERE / 'commands.txt'):
    """Parses a command list into Row objects, sleeps (floats) and server actions (lists of words), in order."""
    out, allowed = [], {}
    for number, line in enumerate(path.read_text(encoding='utf-8').split('\n'), 1):
        if not line or line.startswith('#'):
            continue
        if line.startswith('= '):
            out.append(float(line[2:]))
        elif line.startswith('server '):
            out.append(line.split()[1:])
        elif line.startswith('allow '):
            names, reason = line[len('allow '):].split(': ', 1)
            allowed[names] = reason
        else:
            row = Row(number, line)
            row.allowed, allowed = allowed, {}
            out.append(row)
    return out


def help_outline(text):
    """Reduces help output to headings, command and flag names, types and defaults."""
    lines = []
    state = 'detail'
    for line in text.split('\n'):
        if state == 'example' and not re.match(r'^[A-Z]', line):
            continue
        flag = re.match(r'^( {2,6}(?:-\w, )?--\S+(?: (?:string|strings|int|uint|duration))?)  ', line)
        cmd = re.match(r'^  [a-z-]+ +', line)
        if line.startswith('Error:') or line.startswith('Run '):
            lines.append(line)
        elif line.startswith('Usage:'):
            state = 'usage'
            lines.append(line)
        elif state == 'detail':
            continue
        elif line.startswith('Examples:'):
            state = 'example'
        elif flag:
            state = 'flags'
            default = re.search(r'\(default [^)]*\)$', line)
            lines.append(flag.group(1) + (' ' + default.group(0) if default else ''))
        elif cmd and state != 'usage':
            lines.append(cmd.group(0).strip())
        else:
            if not line.startswith(' ') and line != '':
                state = 'text'
            lines.append(line)
    return '\n'.join(lines)


def normalize_log_line(match):
    """Reduces a tool's JSON log line to the fields that depend on the server."""
    try:
        line = json.loads(match.group(0))
    except ValueError:
        return match.group(0)
    facts = [str(line[k]) for k in ('level', 'msg', 'method', 'attempt', 'error') if k in line]
    return 'log: ' + ', '.join(facts) + '\n'


def argv_of(side, program, words, uses_endpoint):
    argv = [side.programs[program]] + (['--endpoints', side.endpoint] if uses_endpoint else [])
    return [w.encode('utf-8', 'surrogateescape') for w in argv + [side.fill_in(w) for w in words]]


class PipeReader(threading.Thread):
    """Collects the output of a pipe and the time of the last read."""

    def __init__(self, pipe):
        super().__init__(daemon=True)
        self.pipe, self.data, self.at = pipe, b'', time.monotonic()
        self.start()

    def run(self):
        for piece in iter(lambda: self.pipe.read1(65536), b''):
            self.data, self.at = self.data + piece, time.monotonic()


def run_long_lived(p, row, side, env):
    """Supervises a long-running command and runs the row's concurrent commands. Returns (status, stdout, stderr)."""
    streams = PipeReader(p.stdout), PipeReader(p.stderr)
    more = b'', b''
    try:
        p.stdin.write(row.stdin)
        p.stdin.flush()
    except BrokenPipeError:
        pass
    for words in row.others:
        time.sleep(BEGIN_S)
        other = subprocess.run(argv_of(side, 'etcdctl', words, True), env=env, cwd=side.dir, timeout=HANG_S,
                               stdin=subprocess.DEVNULL, capture_output=True, check=False)
        more = more[0] + other.stdout, more[1] + other.stderr
    since = time.monotonic()
    while p.poll() is None and time.monotonic() - since < row.interrupt_s:
        last = max([since] + [s.at for s in streams])
        if any(s.data for s in streams) and time.monotonic() - last > QUIET_S:
            break
        time.sleep(0.02)
    if p.poll() is None:
        p.send_signal(signal.SIGTERM)
    try:
        p.wait(timeout=HANG_S)
    except subprocess.TimeoutExpired:
        p.kill()
        return 'HANGS', b'', b''
    for s in streams:
        s.join(HANG_S)
    try:
        p.stdin.close()
    except BrokenPipeError:
        pass
    return p.returncode, streams[0].data + more[0], streams[1].data + more[1]


def execute(side, row):
    argv = argv_of(side, row.program, row.words, row.uses_endpoint)
    env = dict(side.env)
    env.update({k: side.fill_in(v) for k, v in row.env.items()})
    p = subprocess.Popen(argv, env=env, cwd=side.dir, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                         stderr=subprocess.PIPE)
    if row.interrupt_s:
        return run_long_lived(p, row, side, env)
    try:
        out, err = p.communicate(row.stdin, timeout=HANG_S)
    except subprocess.TimeoutExpired:
        p.send_signal(signal.SIGKILL)
        p.communicate(timeout=HANG_S)
        return 'HANGS', b'', b''
    if row.keep:
        m = re.search(rb'\b[0-9a-f]{12,16}\b', out)
        side.kept[row.keep] = m.group(0).decode() if m else 'none'
    return p.returncode, out, err


def lines_of(prefix, text):
    return ''.join(f'{prefix}|{line}\n' for line in text.split('\n')) if text else ''


def comparable_result(side, row, result, keep_logs):
    """Returns the normalized result. Set keep_logs if both sides run the same tool, to compare its log too."""
    rc, out, err = result
    if '!' in row.marks:
        return f'rc {rc}\n'
    out, err = out.decode('utf-8', 'replace'), err.decode('utf-8', 'replace')
    # The tool's goroutines log in nondeterministic order.
    logs = sorted(normalize_log_line(m) for m in LOG_LINE.finditer(err)) if keep_logs else []
    err = ''.join(logs) + LOG_LINE.sub('', err)
    out, err = side.mask(out), side.mask(err)
    if '?' in row.marks:
        out, err = help_outline(out), help_outline(err)
    if '%' in row.marks:
        err = ''
    if '~' in row.marks:
        out, err = NUMBER.sub('N', out), NUMBER.sub('N', err)
    out = LEASE_LIST.sub('found leases\n', out)
    return f'rc {rc}\n' + lines_of(1, out) + lines_of(2, err)


POOL = concurrent.futures.ThreadPoolExecutor(2)


def run_row(sides, row, keep_logs):
    """Runs a row on both sides. Returns (normalized results, exit status of the second side, the reference)."""
    results = list(POOL.map(lambda s: execute(s, row), sides))
    views = [comparable_result(s, row, r, keep_logs) for s, r in zip(sides, results)]
    return views, results[1][0]
