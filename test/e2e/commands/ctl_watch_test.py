# SPDX-License-Identifier: Apache-2.0
"""Tests the long-running cairnctl commands (watch, lock, elect, make-mirror, lease keep-alive) and bash completion.
If Debian's etcdctl is installed, both tools must print the same output.
"""
import signal
import subprocess
import threading
import time

from cairn_test import HANG_S, environment, until

TOOLS = ('cairnctl', 'debian-etcdctl')


class Command:
    """A long-running command whose output is read line by line."""

    def __init__(self, t, server, *args, ctl='cairnctl', env=None):
        e = environment({'ETCDCTL_API': '3'}, env)
        self.p = subprocess.Popen([str(t.bin(ctl)), '--endpoints', server.endpoint, *args], env=e, cwd=t.dir,
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        t.processes.append(self.p)
        self.lines, self.errors = [], b''
        self.threads = [threading.Thread(target=f, daemon=True) for f in (self.read, self.read_errors)]
        for thread in self.threads:
            thread.start()

    def read(self):
        for line in self.p.stdout:
            self.lines.append(line.decode().rstrip('\n'))

    def read_errors(self):
        self.errors = self.p.stderr.read()

    def write(self, text):
        self.p.stdin.write(text.encode())
        self.p.stdin.flush()

    def expect(self, *lines):
        """Waits for as many lines as given, compares them and consumes them."""
        end = time.monotonic() + HANG_S
        while len(self.lines) < len(lines) and time.monotonic() < end:
            time.sleep(0.01)
        assert self.lines[:len(lines)] == list(lines), f'got {self.lines}, expected {lines}'
        del self.lines[:len(lines)]

    def line(self):
        end = time.monotonic() + HANG_S
        while not self.lines and time.monotonic() < end:
            time.sleep(0.01)
        return self.lines.pop(0)

    def end(self, signo=None):
        """Waits for the exit. Returns (exit status, remaining stdout lines, stderr)."""
        if signo is not None:
            self.p.send_signal(signo)
        rc = self.p.wait(HANG_S)
        for thread in self.threads:
            thread.join(HANG_S)
        return rc, self.lines, self.errors.decode()


def put_marker(server, key):
    """Writes a value that shows whether the watch is established."""
    server.ctl('put', key, 'begin')


def await_watch(t, server, c, key):
    """Puts `key` until the watch reports it, then discards the resulting output."""
    end = time.monotonic() + HANG_S
    while not c.lines and time.monotonic() < end:
        put_marker(server, key)
        time.sleep(0.05)
    server.ctl('put', key, 'last')
    while c.lines[-1:] != ['last']:
        assert time.monotonic() < end, c.lines
        time.sleep(0.01)
    del c.lines[:]


def test_watch(t):
    s = t.server().start()
    for tool in TOOLS:
        c = Command(t, s, 'watch', 'k', '--prefix', '--prev-kv', ctl=tool)
        await_watch(t, s, c, 'k')
        s.ctl('put', 'k1', 'a')
        c.expect('PUT', 'k1', 'a')
        s.ctl('put', 'k1', 'b')
        c.expect('PUT', 'k1', 'a', 'k1', 'b')
        s.ctl('del', 'k1')
        c.expect('DELETE', 'k1', 'b', 'k1', '')
        assert c.end(signal.SIGTERM)[0] == -signal.SIGTERM
    old = s.json('get', 'k')['header']['revision']
    s.ctl('compaction', str(old))
    out, err, rc = s.ctl('watch', 'k', '--rev', '2', ok=False)
    assert (out, rc) == ('', 5), (out, rc)
    assert 'watch was canceled (etcdserver: mvcc: required revision has been compacted)\n' in err, err
    assert err.split('  Compaction has removed')[0].endswith('Error: watch is canceled by the server\n'), err


def test_watch_resumes_after_a_restart(t):
    s = t.server().start()
    s.ctl('put', 'k', '1')
    c = Command(t, s, 'watch', 'k', '--rev', '2')
    c.expect('PUT', 'k', '1')
    s.stop()
    s.start()
    s.ctl('put', 'k', '2')
    c.expect('PUT', 'k', '2')
    s.kill()
    s.start()
    s.ctl('put', 'k', '3')
    c.expect('PUT', 'k', '3')
    c.end(signal.SIGTERM)


def test_exec(t):
    s = t.server().start()
    s.ctl('put', 'k', 'v "1"')
    for tool in TOOLS:
        c = Command(t, s, 'watch', 'k', '--rev', '2', '--', 'sh', '-c',
                    'echo $ETCD_WATCH_REVISION $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY $ETCD_WATCH_VALUE', ctl=tool)
        c.expect('PUT', 'k', 'v "1"', '2 "PUT" "k" "v \\"1\\""')
        c.end(signal.SIGTERM)
        rc, _, err = Command(t, s, 'watch', 'k', '--rev', '2', '--', 'false', ctl=tool).end()
        assert rc == 1 and 'command ["false"] error (exit status 1)' in err, err


def test_interactive(t):
    s = t.server().start()
    s.ctl('put', 'a', '1')
    s.ctl('put', 'b', '2')
    for tool in TOOLS:
        c = Command(t, s, 'watch', '-i', ctl=tool)
        c.write('watch a --rev 2\n')
        c.expect('PUT', 'a', '1')
        c.write('bogus\n\nwatch b --rev 2\n')
        c.expect('PUT', 'b', '2')
        c.write('watch\n')
        c.p.stdin.close()
        rc, _, err = c.end()
        assert rc == 3, rc
        assert 'Invalid command bogus (only support watch)\n' in err, err
        assert 'Invalid command watch (command type or key is not provided)\n' in err, err
        assert err.endswith('Error: error reading watch request line: EOF\n') or tool != 'cairnctl', err
    c = Command(t, s, 'watch', '-i')
    c.write('watch a\n')
    await_watch(t, s, c, 'a')
    c.write('progress\n')
    assert c.line().startswith('progress notify: ')
    c.end(signal.SIGTERM)


def test_lock(t):
    s = t.server().start()
    for tool in TOOLS:
        first = Command(t, s, 'lock', 'name', ctl=tool)
        key = first.line()
        assert key.startswith('name/'), key
        second = Command(t, s, 'lock', 'name', '--', 'sh', '-c', 'echo mine $ETCD_LOCK_KEY; exit 7', ctl='cairnctl')
        third = Command(t, s, 'lock', 'name')
        until('both wait for the lock', lambda: s.json('get', 'name/', '--prefix', '--keys-only')['count'] == 3)
        time.sleep(0.5)
        assert second.p.poll() is None and not second.lines
        assert third.end(signal.SIGINT)[0] == 1, 'a signal while waiting'
        assert first.end(signal.SIGTERM)[0] == 0
        rc, lines, err = second.end()
        assert rc == 7 and lines[0].startswith('mine name/'), (rc, lines)
        assert err.endswith('Error: exit status 7\n'), err
        assert s.ctl('get', 'name', '--prefix')[0] == ''
    holder = Command(t, s, 'lock', 'gone', '--ttl', '2')
    holder.line()
    for lease in s.ctl('lease', 'list')[0].split('\n')[1:]:
        if lease:
            s.ctl('lease', 'revoke', lease, ok=False)
    rc, _, err = holder.end()
    assert rc == 1 and err.endswith('Error: session expired\n'), err


def test_elect(t):
    s = t.server().start()
    for tool in TOOLS:
        name = f'e-{tool}'
        seen = Command(t, s, 'elect', '-l', name)
        one = Command(t, s, 'elect', name, 'one', ctl=tool)
        assert one.line().startswith(name + '/')
        one.expect('one')
        assert seen.line().startswith(name + '/')
        seen.expect('one')
        two = Command(t, s, 'elect', name, 'two')
        time.sleep(0.3)
        assert not two.lines
        assert one.end(signal.SIGTERM)[0] == 0
        assert two.line().startswith(name + '/')
        two.expect('two')
        assert seen.line().startswith(name + '/')
        seen.expect('two')
        assert two.end(signal.SIGINT)[0] == 0
        assert seen.end(signal.SIGTERM)[0] == 0


def await_text(server, text, *args):
    end = time.monotonic() + HANG_S
    got = None
    while time.monotonic() < end:
        got = server.ctl(*args)[0]
        if got == text:
            return
        time.sleep(0.05)
    raise AssertionError(f'got {got!r}, expected {text!r}')


def test_make_mirror(t):
    src, dst = t.server(name='src').start(), t.server(name='dst').start()
    src.ctl('put', 'a/1', 'one')
    src.ctl('put', 'b', 'not copied')
    for i in range(3):
        src.ctl('txn', input='\n' + ''.join(f'put a/many/{i}-{n:03} x\n' for n in range(100)) + '\n\n')
    c = Command(t, src, 'make-mirror', dst.endpoint, '--prefix', 'a/', '--dest-prefix', 'c/', '--max-txn-ops', '2')
    await_text(dst, 'c/1\none\n', 'get', 'c/1')
    src.ctl('put', 'a/2', 'two')
    await_text(dst, 'c/2\ntwo\n', 'get', 'c/2')
    src.ctl('txn', input='\nput a/3 x\nput a/4 y\nput a/5 z\ndel a/1\n\n\n')
    await_text(dst, 'c/2\ntwo\nc/3\nx\nc/4\ny\nc/5\nz\n', 'get', 'c/', 'c/m')
    src.stop()
    src.start()
    src.ctl('del', 'a/2')
    await_text(dst, 'c/3\nx\nc/4\ny\nc/5\nz\n', 'get', 'c/', 'c/m')
    count = dst.json('get', '', '--from-key', '--keys-only')['count']
    assert count == 303, count
    c.end(signal.SIGTERM)


def test_make_mirror_key_mapping(t):
    """The destination key does not depend on the start revision."""
    src, dst = t.server(name='src').start(), t.server(name='dst').start()
    src.ctl('put', 'app/old', 'x')
    begin = src.json('put', 'app/key', 'copied')['header']['revision']
    dst.ctl('put', 'key', 'unrelated')
    dst.ctl('put', 'other/key', 'unrelated')
    cases = [([], 'app/key'), (['--prefix=app/'], 'app/key'), (['--prefix=app/', '--dest-prefix=to/'], 'to/key'),
             (['--dest-prefix=all/'], 'all/app/key'), (['--no-dest-prefix'], 'app/key')]
    for rev in ([], ['--rev=1'], [f'--rev={begin}']):
        for flags, dest_key in cases:
            c = Command(t, src, 'make-mirror', dst.endpoint, *flags, *rev)
            await_text(dst, f'{dest_key}\ncopied\n', 'get', dest_key)
            old = dest_key[:-3] + 'old'
            if rev == [f'--rev={begin}']:
                assert not dst.ctl('get', old)[0], (flags, rev)
            else:  # keys are copied one at a time, in key order
                await_text(dst, f'{old}\nx\n', 'get', old)
            c.end(signal.SIGTERM)
            for name in (dest_key, old):
                dst.ctl('del', name)
            assert dst.ctl('get', '', '--from-key')[0] == 'key\nunrelated\nother/key\nunrelated\n', (flags, rev)
        c = Command(t, src, 'make-mirror', dst.endpoint, '--prefix=app/', '--no-dest-prefix', *rev)
        await_text(dst, 'key\ncopied\n', 'get', 'key')
        c.end(signal.SIGTERM)
        dst.ctl('put', 'key', 'unrelated')
        dst.ctl('del', 'old')


def test_keep_alive(t):
    s = t.server().start()
    for tool in TOOLS:
        lease = s.ctl('lease', 'grant', '3')[0].split()[1]
        c = Command(t, s, 'lease', 'keep-alive', lease, ctl=tool)
        for _ in range(3):
            c.expect(f'lease {lease} keepalived with TTL(3)')
        s.ctl('lease', 'revoke', lease)
        rc, lines, _ = c.end()
        assert rc == 0 and lines[-1] == f'lease {lease} expired or revoked.', lines


COMPLETE = '''
source <({tool} completion bash) || exit 9
for line in "{name} " "{name} wat" "{name} lease " "{name} watch --pre" "{name} user grant-" "{name} get --ord"; do
    read -ra COMP_WORDS <<< "$line"
    [[ "$line" == *" " ]] && COMP_WORDS+=("")
    COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)) COMP_LINE="$line" COMP_POINT=${{#line}}
    COMPREPLY=()
    "$(complete -p {name} | sed 's/.*-F \\([^ ]*\\) .*/\\1/')" {name} "${{COMP_WORDS[COMP_CWORD]}}" ""
    echo "${{COMPREPLY[@]}}"
done
'''


def test_completion_in_bash(t):
    for name in ('cairnctl', 'etcdctl', 'cairnutl'):
        out = t.run(['bash', '-c', COMPLETE.format(tool=t.bin(name), name=name)])[0].split('\n')
        assert 'snapshot' in out[0].split() and '--help' in out[0].split(), out[0]
        if name != 'cairnutl':
            assert out[1] == 'watch', out[1]
            assert sorted(w for w in out[2].split() if w[0] != '-') == \
                ['grant', 'keep-alive', 'list', 'revoke', 'timetolive'], out[2]
            assert out[3].split() == ['--prefix', '--prev-kv'], out[3]
            assert out[4:6] == ['grant-role', '--order'], out[4:6]
