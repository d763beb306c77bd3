"""Tests Cairn's messages to operators: why a member cannot start, what it waits for, and which member leads, on a
terminal, to systemd and in the journal. flags_test.py covers the messages under etcd's program names.
"""
import http.server
import json
import os
import pty
import signal
import socket
import subprocess
import threading

import pytest

from cairn_test import HANG_S, environment, until
from cluster import Cluster


def lines(text):
    return [json.loads(x) for x in text.splitlines() if x.startswith('{')]


def startup_error(s):
    s.start(wait=False)
    assert s.process.wait(HANG_S) == 1, s.log()
    return lines(s.log())[-1]


def test_startup_errors_give_advice(t):
    """The last line states what failed, where, and what to do next. It also contains etcd's error text."""
    with socket.socket() as busy:
        busy.bind(('127.0.0.1', 0))
        busy.listen()
        port = busy.getsockname()[1]
        s = t.server(name='m1')
        s.client_port = port
        end = startup_error(s)
        assert end['msg'].startswith(f'port {port} is in use by process {os.getpid()} ('), end
        assert '--listen-client-urls' in end['next'] and 'address already in use' in end['error'], end
    first = t.server(name='m1').start()
    second = startup_error(t.server(name='m1', data_dir=first.data_dir))
    assert second['msg'] == f'another member is using the data directory {first.data_dir}', second
    other = startup_error(t.server(name='m2', args=['--initial-cluster=m3=http://127.0.0.1:1']))
    assert other['msg'].startswith('--initial-cluster does not contain this member\'s name m2') and 'm2=http' in other['next'], other
    file = t.dir / 'file'
    file.write_text('')
    unknown = startup_error(t.server(name='m4', data_dir=file))
    assert unknown['msg'] == 'cannot start' and 'not a directory' in unknown['error'], unknown
    if os.geteuid() == 0:
        s = t.server(name='m5')
        t.dir.chmod(0o755)
        s.data_dir.mkdir(mode=0o700)
        s.binary, binary = 'setpriv', s.binary
        s.command = lambda c=s.command(): ['setpriv', '--reuid=65534', '--clear-groups', binary, *c[1:]]
        end = startup_error(s)
        assert 'has no permission to access' in end['msg'] and f'chown -R nobody: {s.data_dir}' in end['next'], end


def test_usage_errors_give_hints(t):
    """Common mistakes get etcd's error and a hint. The full help is omitted, because it would scroll the error off
    the screen.
    """
    for program, args, rc, error, advice in (
            ('cairn', ['--datadir=x'], 2, 'flag provided but not defined: -datadir', 'did you mean --data-dir?'),
            ('cairn', ['--quota-backend-bytes=8GB'], 2, 'for flag -quota-backend-bytes: parse error', '8589934592'),
            ('cairn', ['--listen-client-urls=127.0.0.1:1'], 2, 'first path segment', 'http://10.0.0.1:2379'),
            ('cairn', ['start'], 1, 'is not a valid flag', 'cairn --data-dir=DIR'),
            ('cairn', ['--listen-client-urls=http://127.0.0.1:1'], 1, 'is required when', 'add --advertise-client-urls'),
            ('cairnctl', ['get', 'a', '--endpoint=b'], 1, 'unknown flag: --endpoint', 'Did you mean --endpoints?'),
            ('cairnctl', ['get', 'a', '--bogus'], 1, 'unknown flag: --bogus', 'run `cairnctl get --help`'),
            ('cairnctl', ['ls'], 1, 'unknown command "ls"', 'cairnctl get "" --prefix --keys-only'),
            ('cairnutl', ['restore', 'x'], 1, 'unknown command "restore"', 'cairnutl snapshot restore FILE')):
        out, err, code = t.run([str(t.bin(program)), *args], ok=False)
        assert code == rc and out == '' and error in err and advice in err and err.count('\n') < 9, (args, err)
    for arg in ('version', '-v'):
        assert t.run([str(t.bin('cairn')), arg])[0].startswith('etcd Version: ')


def test_new_disk_in_an_old_cluster(t):
    """The member's votes and log entries were lost with the old disk, so it cannot rejoin with the same ID."""
    c = Cluster(t).start()
    lost = c.members[2]
    lost.kill()
    lost.data_dir.rename(t.dir / 'old')
    lost.initial = ('existing', c.initial_cluster())
    end = startup_error(lost)
    assert end['msg'].startswith('member m3 lost its Raft state'), end
    assert 'has already been bootstrapped' in end['error'], end
    command, = end['next'].split('`')[1::2]
    assert 'ETCD_NAME="m3"' in c.ctl(*command.split()[1:], members=c.members[:2])[0]
    lost.start()
    until('the learner is promoted', lambda: c.ctl('member', 'promote', 'm3', members=c.members[:2], ok=False)[2] == 0)
    c.wait()


def test_joining_an_unsupported_cluster(t):
    s = t.server(name='m2')

    class Peer(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            members = [{'id': i + 1, 'peerURLs': [url]} for i, url in enumerate(urls)]
            body = json.dumps(members if self.path == '/members' else {'etcdserver': '3.9.0', 'etcdcluster': '3.9.0'})
            self.send_response(200)
            self.send_header('X-Etcd-Cluster-ID', '1')
            self.send_header('Content-Length', str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

        def log_message(self, *_):
            pass

    with http.server.HTTPServer(('127.0.0.1', 0), Peer) as peer:
        urls = [f'http://127.0.0.1:{port}' for port in (peer.server_port, s.peer_port)]
        threading.Thread(target=peer.serve_forever, daemon=True).start()
        s.args += ['--initial-cluster-state=existing', f'--initial-cluster=m1={urls[0]},m2={urls[1]}']
        end = startup_error(s)
        peer.shutdown()
    assert end['error'] == 'incompatible with current running cluster' and 'upgrade Cairn' in end['next'], end


def test_more_learners_than_allowed(t):
    end = startup_error(t.server(args=['--max-learners=-1']))  # a negative limit needs no second member
    assert 'too many learner members' in end['error'] and 'set --max-learners' in end['next'], end


def test_corrupt_wal(t):
    s = t.server(name='m1').start()
    s.ctl('put', 'k', 'first value')
    s.ctl('put', 'k', 'second value')
    s.stop()
    wal, = (s.data_dir / 'member/wal').glob('*.wal')
    with wal.open('r+b') as f:
        f.seek(f.read(1 << 16).index(b'first value'))
        f.write(b'F')
    end = startup_error(s)
    assert 'walpb: crc mismatch' in end['error'] and '`cairnctl member replace`' in end['next'], end
    assert 'has no quorum' in end['next'] and '#if-the-surviving-disk-is-corrupt' in end['next'], end


def test_waits_for_quorum(t):
    """The member repeatedly reports which peers are missing and why, to the log and to systemd. Then it reports the
    leader.
    """
    c = Cluster(t)
    status = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    status.bind(str(t.dir / 'notify'))
    status.settimeout(HANG_S)
    c.members[0].env['NOTIFY_SOCKET'] = str(t.dir / 'notify')
    c.members[0].start()
    m2 = c.members[1]
    waiting = until('the quorum warning', lambda: [x for x in lines(c.members[0].log()) if 'waiting' in x['msg']])[0]
    assert waiting['level'] == 'warn' and waiting['msg'].startswith('waiting for quorum: 1 of 3; '), waiting
    assert f'{m2.peer_url}: connection refused' in waiting['msg'], waiting
    assert status.recv(4096).decode() == 'STATUS=' + waiting['msg']
    for m in c.members[1:]:
        m.start()
    c.wait()
    notification = ''
    while not notification.startswith(('STATUS=leader', 'STATUS=follower of m')) or 'catching up' in notification:
        notification = status.recv(4096).decode()
    leader = until('a log line names the leader', lambda: [x for x in lines(c.members[0].log()) if 'leader' in x])[-1]
    assert leader['leader'] in ('m1', 'm2', 'm3'), leader
    assert any(' elected leader ' in x['msg'] and x['logger'] == 'raft' for x in lines(c.members[0].log()) if 'logger' in x)


def run_in_terminal(t, command, typed=b'', **env):
    """Runs the command on a pseudo-terminal. Returns (output, exit status)."""
    ours, theirs = pty.openpty()
    p = subprocess.Popen([str(x) for x in command], stdin=theirs, stdout=theirs, stderr=theirs, env=environment(env), cwd=t.dir)
    t.processes.append(p)
    os.close(theirs)
    os.write(ours, typed)
    text = b''
    try:
        while piece := os.read(ours, 65536):
            text += piece
    except OSError:
        pass  # the other end is closed
    os.close(ours)
    return text.decode().replace('\r\n', '\n'), p.wait(HANG_S)


def terminal(t, binary, **env):
    """Returns the terminal output of a server whose port is in use."""
    with socket.socket() as busy:
        busy.bind(('127.0.0.1', 0))
        busy.listen()
        s = t.server(name='m1', binary=t.bin(binary))
        s.client_port = busy.getsockname()[1]
        text, rc = run_in_terminal(t, s.command(), **env)
        assert rc == 1
        return text


def test_terminal(t):
    """A terminal gets human-readable, colored lines, without color under NO_COLOR. The name etcd keeps JSON."""
    text = terminal(t, 'cairn', NO_COLOR='')
    assert '\x1b[31m' in text and 'is in use by' in text and '{' not in text, text
    plain = terminal(t, 'cairn', NO_COLOR='1')
    assert '\x1b' not in plain and 'fatal  port' in plain, plain
    assert lines(terminal(t, 'etcd'))[-1]['msg'] == 'discovery failed'


def test_tools_at_a_terminal(t):
    """On a terminal, the tools print tables, hints and next steps, except under etcd's program names."""
    s = t.server().start()

    def output_of(*args, tool='cairnctl', typed=b'', rc=0):
        to = [] if tool.endswith('utl') else ['--endpoints', s.endpoint]
        text, code = run_in_terminal(t, [t.bin(tool), *to, *args], typed, NO_COLOR='1')
        assert code == rc, (args, code, text)
        return text

    assert 'Ctrl-D' in output_of('put', 'a', typed=b'typed\n\x04') and s.ctl('get', 'a')[0] == 'a\ntyped\n\n'
    for command in (['member', 'list'], ['endpoint', 'status'], ['endpoint', 'hashkv']):
        assert '│' in output_of(*command) and \
            '│' not in output_of(*command, '-w', 'simple') + output_of(*command, tool='etcdctl'), command
    assert 'Key not found' in output_of('get', 'none') and 'No keys found' in output_of('get', 'none', '--prefix')
    assert output_of('get', 'none', tool='etcdctl') == ''
    assert 'one of simple, table' in output_of('get', 'a', '-w', 'tabel', rc=4) and 'user add root' in output_of('auth', 'enable', rc=1)
    assert 'cairnctl get --help' in output_of('get', rc=128) and '--help' not in output_of('get', tool='etcdctl', rc=128)
    assert 'endpoint hashkv' in output_of('compaction', '999', rc=1)
    assert 'unknown command "lst" for "cairnctl backup"' in output_of('backup', 'lst', rc=1)
    assert 'unknown' not in output_of('member', 'ls', tool='etcdctl')
    assert s.ctl('move-leader', 'default')[0] == 'default is already the leader\n'
    # In cairnctl a flag overrides the environment variable. etcdctl rejects the conflict.
    text, code = run_in_terminal(t, [t.bin('cairnctl'), '--endpoints', s.endpoint, 'get', 'a'], ETCDCTL_ENDPOINTS='127.0.0.1:1')
    assert code == 0 and 'typed' in text, text
    text, code = run_in_terminal(t, [t.bin('etcdctl'), '--endpoints', s.endpoint, 'get', 'a'], ETCDCTL_ENDPOINTS='127.0.0.1:1')
    assert code == 1 and 'conflicting environment variable' in text, text
    saved = output_of('snapshot', 'save', 'b.db')
    assert 'Snapshot saved at b.db\n' in saved and 'fetching' not in saved, saved
    restored = output_of('snapshot', 'restore', 'b.db', '--data-dir', 'r', '--name', 'm1',
                    '--initial-cluster', 'm1=http://localhost:2380', tool='cairnutl')
    assert 'cairn --data-dir r --name m1\n' in restored and '{' not in restored, restored
    assert '--data-dir=NEW' in output_of('snapshot', 'restore', 'b.db', '--data-dir', 'r', tool='cairnutl', rc=1)
    assert '│' in output_of('hashkv', 'r', tool='cairnutl') and 'start the member' not in output_of(
        'snapshot', 'restore', 'b.db', '--data-dir', 'other', tool='etcdutl')
    assert 'https://10.0.0.2:2380' in output_of('member', 'add', 'm2', '--peer-urls=127.0.0.1:1', rc=1)
    assert 'no quorum until it runs' in output_of('member', 'add', 'm2', '--peer-urls=http://127.0.0.1:1')


def error_of(t, *args, tool='cairnctl'):
    """Runs a command that must fail. Returns its standard error."""
    _, err, code = t.run([str(t.bin(tool)), *map(str, args)], ok=False)
    assert code != 0, (args, err)
    return err


def assert_contains(text, *parts):
    assert all(part in text for part in parts), (parts, text)


@pytest.mark.nightly
def test_peer_port_as_endpoint(t):
    """The error names the client URL of the member whose peer port was given."""
    c = Cluster(t, size=2).start()
    m = c.members[1]
    peer = f'--endpoints=127.0.0.1:{m.peer_port}'
    for command in (['get', 'a'], ['--user=a:b', 'get', 'a'], ['endpoint', 'health'], ['endpoint', 'status'],
                    ['watch', 'a'], ['lease', 'keep-alive', '1'], ['snapshot', 'save', t.dir / 'x.db']):
        assert_contains(error_of(t, peer, *command), 'this is a peer port', f'--endpoints={m.url}\n')
    # No peer URL has this host name, so all client URLs are listed.
    assert_contains(error_of(t, f'--endpoints=localhost:{m.peer_port}', 'get', 'a'), *(x.url for x in c.members))
    assert 'peer port' not in error_of(t, peer, '--command-timeout=300ms', 'get', 'a', tool='etcdctl')
    assert_contains(error_of(t, f'--endpoints=https://{m.endpoint}', 'get', 'a'), 'does not use TLS', 'Use http://')


def test_tls_errors_give_next_steps(t):
    c = Cluster(t, size=1, is_tls=True).start()
    m, d = c.members[0], c.certs
    ca, own = [f'--cacert={d}/ca.crt'], [f'--cert={d}/client.crt', f'--key={d}/client.key']
    for url, flags, *expected in (
            (m.peer_url, ca + own, 'this is a peer port', f'--endpoints={m.url}\n'),
            (m.peer_url, ca, 'probably a peer port', '--advertise-client-urls'),
            (f'http://{m.endpoint}', ca + own, 'may require TLS', 'use https://'),
            (m.url, own, 'untrusted CA', '--cacert=FILE'),
            (m.url, [f'--cacert={d}/peer-ca.crt', *own], 'untrusted CA', '--cacert=FILE'),
            (m.url, ca, 'requires a client certificate', '--cert=FILE --key=FILE'),
            (m.url, [*ca, f'--cert={d}/peer.crt', f'--key={d}/peer.key'], 'client certificate', '--trusted-ca-file'),
            (m.url, [f'--cacert={d}/missing.crt'], 'no such file', 'Check --cacert'),
            (m.url, [*ca, own[0], f'--key={d}/peer.key'], 'does not match', 'matching pair')):
        assert_contains(error_of(t, f'--endpoints={url}', *flags, 'get', 'a'), *expected)


def test_server_errors_give_next_steps(t):
    """etcd's error text is kept. Only cairnctl adds the next step."""
    s = t.server().start()

    def check(command, error, step):
        args = ['--endpoints', s.endpoint, *command.split()]
        assert_contains(error_of(t, *args), error, step)
        as_etcd = error_of(t, *args, tool='etcdctl')
        assert error in as_etcd and step not in as_etcd, as_etcd

    s.ctl('member', 'add', 'm2', '--learner', '--peer-urls=http://127.0.0.1:1')
    check('member add m3 --learner --peer-urls=http://127.0.0.1:2', 'too many learner members', 'member promote NAME')
    check(f'member add m3 --peer-urls=http://127.0.0.1:{s.peer_port}', 'Peer URLs already exists', 'member replace NAME')
    check('member remove 1234', 'member not found', 'member list')
    for value in 'xy':
        s.ctl('put', 'a', value)
    s.ctl('compaction', '3')
    check('get a --rev=2', 'has been compacted', 'omit --rev')
    check('watch a --rev=2', 'has been compacted', 'omit --rev')
    check('put a b --lease=12', 'lease not found', 'lease list')
    for command in ('user add root:pw', 'user grant-role root root', 'user add alice:pw', 'auth enable'):
        s.ctl(*command.split())
    check('get a', 'user name is empty', '--user=NAME')
    check('--user=alice:wrong get a', 'authentication failed', 'user passwd NAME')
    check('--user=alice:pw get a', 'permission denied', 'role grant-permission')
    s = t.server(name='small', args=['--quota-backend-bytes=1']).start()
    check('put a b', 'database space exceeded', '--quota-backend-bytes')


def test_backup_status_against_etcd(t):
    s = t.server(binary=t.bin('debian-etcd')).start()
    _, err, rc = s.ctl('backup', 'status', ok=False)
    assert rc != 0 and 'only a Cairn member has this feature' in err, err


def test_lost_quorum_gives_next_steps(t):
    c = Cluster(t, size=2).start()
    c.members[1].kill()
    put = ['--endpoints', c.members[0].url, '--command-timeout=500ms', 'put', 'a', 'b']
    until('the leader steps down', lambda: 'no leader' in error_of(t, *put))
    assert_contains(error_of(t, *put), 'no quorum', 'cairnctl doctor', 'cairnutl recover')


def test_journal_and_reload(t):
    """Lines for the journal have a priority prefix. `systemctl reload` never stops a member."""
    s = t.server(name='m1')
    s.log_path.touch()
    st = s.log_path.stat()
    s.env['JOURNAL_STREAM'] = f'{st.st_dev}:{st.st_ino}'
    s.start()
    s.process.send_signal(signal.SIGHUP)
    until('the reload message', lambda: 'no TLS files to reload' in s.log())
    assert s.ctl('put', 'a', '1')[0] == 'OK\n'
    assert all(x[:4] in ('<6>{', '<4>{') for x in s.log().splitlines()), s.log()


def test_advice_names_the_subject(t):
    """Neither a relative path nor the words in it may change the diagnosis."""
    def failure(*args):
        s = t.server(name='second', args=args)
        unprivileged = ['setpriv', '--bounding-set=-dac_override,-dac_read_search'] * (os.geteuid() == 0)
        return t.run([*unprivileged, t.bin('cairn'), f'--listen-peer-urls=http://127.0.0.1:{s.peer_port}', *args], ok=False)[1]
    source = t.server().start()
    urls = [f'--{kind}-client-urls={source.url}' for kind in ('listen', 'advertise')]
    tls = [url.replace('http', 'https') for url in urls] + ['--cert-file=server.crt']
    (t.dir / 'server.crt').touch()
    (t.dir / 'server.key').touch(mode=0)
    err = failure(*tls, '--key-file=server.key')
    assert 'no permission to access server.key' in err and 'chown -R' not in err, err
    assert 'file not found: permission denied.key' in failure(*tls, '--key-file=permission denied.key')
    err = failure(*urls, f'--standby-of={source.url}')
    assert 'choose another port' in err and 'stop that' not in err, err
