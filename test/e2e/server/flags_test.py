"""Tests the server's interface to scripts and service managers: version output, usage errors, environment variables,
the configuration file, sockets, log lines and signals (cli.md 1). Expected messages are those of etcd 3.7.1.
"""
import gzip
import json
import os
import pathlib
import re
import signal
import socket
import time

from cairn_test import HANG_S, ROOT, Skip, free_port


def cairn(t, *args, env=None, name='cairn'):
    """Runs the server until it exits. Returns (stdout, stderr, exit status)."""
    return t.run([str(t.bin(name)), *args], ok=False, env=env)


def lines(text):
    return [json.loads(x) for x in text.splitlines()]


def messages(text, level=None):
    return [x['msg'] for x in lines(text) if level in (None, x['level'])]


def expect_flag_error(t, args, error, env=None):
    """Checks that startup fails with "failed to verify flags" and this error."""
    out, err, rc = cairn(t, *args, env=env)
    last = lines(err)[-1]
    assert rc == 1 and out == '', (rc, out, err)
    assert (last['level'], last['msg'], last['error']) == ('warn', 'failed to verify flags', error), last


def start_fails(s, error, rc=1):
    """Checks etcd's startup error under the name etcd. user_messages_test.py covers Cairn's own messages."""
    s.binary = str(s.t.bin('etcd'))
    s.start(wait=False)
    assert s.process.wait(HANG_S) == rc, (s.process.returncode, s.log())
    last = lines(s.log())[-1]
    assert (last['level'], last['msg']) == ('fatal', 'discovery failed'), last
    assert last['error'] == error, last
    return s.log()


def test_slow_requests_are_logged(t):
    """Requests above the two duration thresholds are logged with their key, never with a value."""
    s = t.server(args=['--warning-unary-request-duration=1ns', '--warning-apply-duration=1ns']).start()
    s.ctl('put', 'some/key', 'a-secret')
    s.ctl('get', 'some/', '--prefix', '--limit=3')
    s.ctl('txn', input='value("other") = "a-secret"\n\n\n\n')
    s.ctl('compaction', '2')
    s.wait_for_log('finished scheduled compaction')
    assert '\netcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count 1\n' in s.get('/metrics')[1]
    stats = {x['response type']: x for x in lines(s.log()) if x['msg'] == 'request stats'}
    assert stats['/etcdserverpb.KV/Put']['request content'] == 'key:"some/key"', stats
    want = 'key:"some/" range_end:"some0" limit:3'
    assert stats['/etcdserverpb.KV/Range']['request content'] == want, stats
    assert stats['/etcdserverpb.KV/Range']['request size'] == 16, stats
    assert stats['/etcdserverpb.KV/Txn']['request content'] == 'compare key:"other"', stats
    assert 'apply request took too long' in messages(s.log(), 'warn')
    assert 'a-secret' not in s.log()
    s.stop()
    s.args = ['--warning-unary-request-duration=1h']
    s.start()
    before = len(s.log())
    s.ctl('get', 'some/key')
    assert 'request stats' not in s.log()[before:]


def test_version(t):
    commit = ['Commit'] if t.run([str(ROOT / 'tools/generate/git_commit_id.sh'), ''], ok=False)[0].strip() else []  # none without git
    for name in ('cairn', 'etcd'):
        for flag in ('--version', '-version'):
            out, err, rc = cairn(t, flag, name=name)
            assert rc == 0 and err == '', (rc, err)
            rows = out.splitlines()
            assert rows[0] == 'etcd Version: 3.7.1' and rows[1].startswith('Git SHA: '), rows
            assert rows[2].startswith('Go Version: ') and rows[3].startswith('Go OS/Arch: linux/'), rows
            ours = [row.split(': ')[0] for row in rows[4:]]
            assert ours == ([] if name == 'etcd' else ['Cairn Version', *commit]), rows


def test_help(t):
    for flag, name in (('-h', 'etcd'), ('--help', 'cairn'), ('help', 'cairn'), ('--help-all', 'cairn')):
        out, err, rc = cairn(t, flag, name=name)
        usage = err if name == 'etcd' else out  # all on stdout, for `cairn --help | less`
        assert rc == 0 and usage.startswith(f'Usage:\n\n  {name} [flags]\n'), (rc, err)
        shows_all = name == 'etcd' or flag == '--help-all'
        assert ('  --snapshot-catchup-entries ' in out and '\nClustering:\n' in out) if shows_all else out.count('\n  --') <= 22, out


def test_help_wraps_and_groups(t):
    def help_text(name, columns):
        return t.run([str(t.bin(name)), '--help' if name == 'etcd' else '--help-all'], env={'COLUMNS': columns})[0]

    out = help_text('cairn', '70')
    assert 60 < max(map(len, out.splitlines())) <= 72, max(out.splitlines(), key=len)  # one file key has 72 columns
    assert '\nExamples:\n' in out and '\nBackup (Cairn only):\n  --backup-to ' in out, out
    assert '--backup-retention' in out and '--backup-keep' not in out and '--backup-plain-peers' not in out
    assert help_text('etcd', '70') == help_text('etcd', '200')


def test_single_port_warning_is_only_for_etcd(t):
    """The documented production settings serve HTTP and gRPC on one port, which is a problem only in etcd."""
    for name, expected in (('cairn', False), ('etcd', True)):
        s = t.server(name=name)
        s.binary = str(t.bin(name))
        assert ('not recommended for production' in s.start().log()) == expected, s.log()


def test_old_flag_names_log_a_warning(t):
    log = t.server(args=['--backup-keep=all', '--backup-plain-peers']).start().log()
    for new in ('--backup-retention', '--peer-allow-insecure-extensions'):
        assert f'is deprecated; use {new} instead' in log, log
    expect_flag_error(t, ['--backup-keep=all', '--backup-retention=7d'],
                      '--backup-retention=7d conflicts with --backup-keep=all, which is its deprecated name; remove '
                      'backup-keep from the flags, the environment and the configuration file')


def test_syntax_errors(t):
    for args, text in [
            (['--bogus'], 'flag provided but not defined: -bogus'),
            (['--snapshot-count', 'abc'],
             'invalid value "abc" for flag -snapshot-count: parse error'),
            (['--pre-vote=maybe'], 'invalid boolean value "maybe" for -pre-vote: parse error'),
            (['--heartbeat-interval'], 'flag needs an argument: -heartbeat-interval'),
            (['--v2-deprecation', 'not-yet'],
             'invalid value "not-yet" for flag -v2-deprecation: invalid value "not-yet"')]:
        out, err, rc = cairn(t, *args, name='etcd')
        assert rc == 2 and out == '', (rc, out)
        first, rest = err.split('\n', 1)
        assert first == text and rest.startswith('Usage:'), err
        assert '--snapshot-catchup-entries' not in rest


def test_invalid_values(t):
    expect_flag_error(t, ['bogus'], '"bogus" is not a valid flag')
    expect_flag_error(t, ['--election-timeout=300'], '--election-timeout[300ms] should be at least as 5 times as '
            '--heartbeat-interval[100ms]')
    expect_flag_error(t, ['--log-format=x'], 'unknown log format: x, supported values json, console')
    expect_flag_error(t, ['--log-outputs=/nonexistent/x'],
            'open sink "/nonexistent/x": open /nonexistent/x: no such file or directory')
    expect_flag_error(t, ['--enable-log-rotation'], '--log-outputs requires a single file path when '
            '--log-rotate-config-json is defined')
    expect_flag_error(t, ['--enable-log-rotation', '--log-outputs=x.log', '--log-rotation-config-json={"maxsize":"1"}'],
            'invalid log rotation config: json: cannot unmarshal string into Go struct field '
            'logRotationConfig.Logger.maxsize of type int')
    expect_flag_error(t, ['--enable-distributed-tracing', '--distributed-tracing-sampling-rate=1000001'],
            'distributed tracing configurition is not valid: (tracing sampling rate must be less than 1000000)')
    _, err, rc = cairn(t, '--listen-client-urls=http://127.0.0.1:1', name='etcd')
    assert rc == 1 and messages(err)[-2:] == ['failed to verify flags',
                                              'advertise client URLs are not set'], err
    _, err, rc = cairn(t, '--log-level=bogus')
    assert rc == 2 and err == 'panic: unrecognized level: "bogus"\n', (rc, err)


def test_environment(t):
    expect_flag_error(t, [], 'invalid value "abc" for ETCD_HEARTBEAT_INTERVAL: parse error',
            env={'ETCD_HEARTBEAT_INTERVAL': 'abc'})
    out, err, rc = cairn(t, '--name=a', env={'ETCD_NAME': 'b'})
    last = lines(err)[-1]
    assert rc == 1 and last['level'] == 'fatal', (rc, err)
    assert last['msg'] == ('conflicting environment variable is shadowed by corresponding command-line '
                           'flag (either unset environment variable or disable flag))'), last
    assert last['environment-variable'] == 'ETCD_NAME'
    _, err, rc = cairn(t, '--logger=x', env={'ETCD_MAX_WALS': '7', 'ETCD_BOGUS': '1', 'ETCD_VERSION': '3'})
    seen = [{k: v for k, v in x.items() if k not in ('ts', 'caller')} for x in lines(err)][:3]
    assert seen == [
        {'level': 'warn', 'msg': 'cannot set special environment variable', 'key': 'ETCD_VERSION',
         'value': '3'},
        {'level': 'info', 'msg': 'recognized and used environment variable',
         'variable-name': 'ETCD_MAX_WALS', 'variable-value': '7'},
        {'level': 'warn', 'msg': 'unrecognized environment variable',
         'environment-variable': 'ETCD_BOGUS=1'}], seen


def test_kubespray_environment(t):
    """The variables of Kubespray's etcd.env that are not addresses or certificates."""
    s = t.server()
    s.env = {'ETCD_METRICS': 'basic', 'ETCD_ELECTION_TIMEOUT': '5000', 'ETCD_HEARTBEAT_INTERVAL': '250',
             'ETCD_PROXY': 'off', 'ETCD_ENABLE_V2': 'true', 'ETCD_AUTO_COMPACTION_RETENTION': '8',
             'ETCD_SNAPSHOT_COUNT': '100000', 'ETCD_QUOTA_BACKEND_BYTES': '2147483648',
             'ETCD_MAX_REQUEST_BYTES': '1572864', 'ETCD_MAX_SNAPSHOTS': '5', 'ETCD_MAX_WALS': '5',
             'ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK': 'True',
             'ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL': '5s'}
    s.start()
    s.ctl('put', 'a', 'b')
    assert 'InitialCorruptCheck=true' in s.log()


def test_cairn_variables_with_config_file(t):
    path = t.dir / 'c.yml'
    path.write_text('name: m1\n')
    expect_flag_error(t, ['--config-file', str(path)], '--backup-interval=2h must be between 1s and 1h',
                      env={'CAIRN_BACKUP_INTERVAL': '2h'})
    _, err, _ = cairn(t, '--config-file', str(path), '--scrub-days=1', env={'CAIRN_DATA_DIR': 'x', 'CAIRN_PAGE_CACHE': 'x'})
    warnings = [x for x in lines(err) if x['level'] == 'warn']
    assert warnings[0]['flag'] == 'scrub-days', warnings
    assert warnings[1]['environment-variable'] == 'CAIRN_DATA_DIR', warnings
    assert warnings[2]['error'] == 'invalid value "x" for CAIRN_PAGE_CACHE: parse error', warnings


def test_config_file(t):
    path = t.dir / 'c.yml'
    expect_flag_error(t, ['--config-file', 'none'], 'open none: no such file or directory')
    path.write_text('pre-vote: "true"\n')
    expect_flag_error(t, ['--config-file', str(path)],
            'error unmarshaling JSON: while decoding JSON: json: cannot unmarshal string into Go struct '
            'field configYAML.Config.pre-vote of type bool')
    path.write_text('listen-metrics-urls: bogus\n')
    out, err, rc = cairn(t, '--config-file', str(path))
    assert rc == 1 and err == ('unexpected error setting up listen-metrics-urls: URL scheme must be http, '
                               'https, unix, or unixs: bogus\n'), (rc, err)
    s = t.server(name='m1')
    peer = f'http://127.0.0.1:{s.peer_port}'
    path.write_text(f'name: m1\ndata-dir: {s.data_dir}\nlisten-client-urls: {s.url}\n'
                    f'advertise-client-urls: {s.url}\nlisten-peer-urls: {peer}\n'
                    f'initial-advertise-peer-urls: {peer}\nmax-txn-ops: 3\n'
                    'watch-progress-notify-interval: 600000000000\n')
    s.command = lambda: [s.binary, '--config-file', str(path), '--name', 'other', '--max-txn-ops=1']
    s.start()
    assert 'loaded server configuration, other configuration' in s.log()
    assert s.json('member', 'list')['members'][0]['name'] == 'm1'
    assert s.ctl('put', 'a', '1')[0] == 'OK\n'
    assert s.stop() == -signal.SIGTERM


def test_log_lines(t):
    s = t.server(name='m1').start()
    assert s.stop() == -signal.SIGTERM
    text = s.log()
    for line in text.splitlines():
        keys = [k for k in json.loads(line) if k != 'logger']
        assert keys[:4] == ['level', 'ts', 'caller', 'msg'], line
        row = json.loads(line)
        assert row['level'] in ('info', 'warn'), line
        assert re.fullmatch(r'\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{1,6}(Z|[+-]\d{4})', row['ts']), line
        assert re.fullmatch(r'[a-z0-9_]+/[a-z0-9_]+\.\w+:\d+', row['caller']), line
    seen = messages(text)
    order = ['Running: ', 'Initialize and start etcd server', 'configuring peer listeners',
             'configuring client listeners', 'starting an etcd server', 'starting local member',
             'now serving peer/client/metrics', 'published local member to cluster through raft',
             'ready to serve client requests', 'notifying init daemon',
             'successfully notified init daemon', 'grpc service status changed',
             'serving client traffic insecurely; this is strongly discouraged!',
             'received signal; shutting down', 'closing etcd server',
             'skipped leadership transfer for single voting member cluster', 'closed etcd server']
    assert [m for m in seen if m in order] == order, seen
    assert '"snapshot-catchup-entries":5000' in text and '"v2-deprecation":"write-only"' in text
    closing = lines(text)[seen.index('closing etcd server')]
    assert closing['advertise-client-urls'] == [s.url], closing
    s.start()
    assert 'server has already been initialized' in messages(s.log())


def test_start_line_fields(t):
    """The fields of "starting an etcd server" and their order."""
    s = t.server(name='m1', args=['--feature-gates=CompactHashCheck=true', '--max-wals=7']).start()
    row = next(x for x in lines(s.log()) if x['msg'] == 'starting an etcd server')
    assert list(row)[4:] == (
        'etcd-version git-sha go-version go-os go-arch max-cpu-set max-cpu-available '
        'member-initialized name data-dir wal-dir wal-dir-dedicated member-dir force-new-cluster '
        'heartbeat-interval election-timeout initial-election-tick-advance snapshot-count max-wals '
        'max-snapshots snapshot-catchup-entries initial-advertise-peer-urls listen-peer-urls '
        'advertise-client-urls listen-client-urls listen-metrics-urls local-address cors '
        'host-whitelist initial-cluster initial-cluster-state initial-cluster-token '
        'quota-backend-bytes max-request-bytes max-concurrent-streams pre-vote feature-gates '
        'initial-corrupt-check corrupt-check-time-interval compact-check-time-interval '
        'auto-compaction-mode auto-compaction-retention auto-compaction-interval discovery-token '
        'discovery-endpoints discovery-dial-timeout discovery-request-timeout '
        'discovery-keepalive-time discovery-keepalive-timeout discovery-insecure-transport '
        'discovery-insecure-skip-tls-verify discovery-cert discovery-key discovery-cacert '
        'discovery-user downgrade-check-interval max-learners v2-deprecation').split(), list(row)
    assert row['feature-gates'] == 'CompactHashCheck=true' and row['max-wals'] == 7, row
    assert row['initial-cluster'] == f'm1=http://127.0.0.1:{s.peer_port}', row


def test_signals(t):
    for signo, text in [(signal.SIGTERM, 'terminated'), (signal.SIGINT, 'interrupt')]:
        s = t.server(name=f'm{int(signo)}').start()
        s.ctl('put', 'a', '1')
        s.process.send_signal(signo)
        assert s.process.wait(HANG_S) == -signo
        row = next(x for x in lines(s.log()) if x['msg'] == 'received signal; shutting down')
        assert row['signal'] == text, row


def test_ports_in_use(t):
    with socket.socket() as busy:
        busy.bind(('127.0.0.1', 0))
        busy.listen()
        port = busy.getsockname()[1]
        text = f'listen tcp 127.0.0.1:{port}: bind: address already in use'
        s = t.server(name='m1')
        s.client_port = port
        start_fails(s, text)
        assert not s.data_dir.exists()
        s = t.server(name='m2')
        s.peer_port = port
        assert 'creating peer listener failed' in messages(start_fails(s, text), 'error')


def test_second_start(t):
    s = t.server(name='m1').start()
    second = t.server(name='m1', data_dir=s.data_dir)
    second.start(wait=False)
    assert second.process.wait(HANG_S) == 1
    last = lines(second.log())[-1]
    assert last['level'] == 'fatal' and 'in use' in last['error'], last
    assert s.ctl('put', 'a', '1')[0] == 'OK\n'


def test_initial_cluster(t):
    s = t.server(name='m1', args=['--initial-cluster', 'x=http://127.0.0.1:1'])
    text = start_fails(s, 'couldn\'t find local name "m1" in the initial cluster configuration')
    assert 'bootstrap failed' in messages(text, 'error')
    s = t.server(name='m2', args=['--initial-cluster', 'bogus'])
    start_fails(s, 'error setting up initial cluster: URL scheme must be http, https, unix, or unixs: ')


def test_data_dir(t):
    s = t.server(name='m1', binary=t.bin('etcd'))
    s.data_dir.write_text('a file')
    s.start(wait=False)
    assert s.process.wait(HANG_S) == 1
    last = lines(s.log())[-1]
    assert (last['level'], last['msg']) == ('fatal', 'failed to list data directory'), last
    assert last['error'] == f'readdirent {s.data_dir}: not a directory', last
    s = t.server(name='m2')
    (s.data_dir / 'proxy').mkdir(parents=True)
    s.start(wait=False)
    assert s.process.wait(HANG_S) == 2
    assert messages(s.log(), 'panic') == ['v2 http proxy has already been deprecated in 3.6']
    s = t.server(name='m3')
    (s.data_dir / 'junk').mkdir(parents=True)
    s.data_dir.chmod(0o755)
    s.start()
    warn = [x for x in lines(s.log()) if x['msg'] == 'found invalid file under data directory']
    assert [x['filename'] for x in warn] == ['junk'], warn
    assert 'check file permission' in messages(s.log(), 'warn')


def test_file_modes(t):
    old = os.umask(0)
    try:
        s = t.server(name='m1').start()
    finally:
        os.umask(old)
    for path, mode in [('', 0o700), ('member', 0o700), ('member/wal', 0o700), ('member/snap', 0o700),
                       ('member/snap/db', 0o600)]:
        got = (s.data_dir / path).stat().st_mode & 0o777
        assert got == mode, (path, oct(got))


def test_wal_dir(t):
    s = t.server(name='m1', args=['--wal-dir', str(t.dir / 'wal')]).start()
    s.ctl('put', 'a', '1')
    assert list((t.dir / 'wal').glob('*.wal')) and not (s.data_dir / 'member' / 'wal').exists()
    s.kill()
    s.start()
    assert s.ctl('get', 'a')[0] == 'a\n1\n'
    assert '"member-initialized":true' in s.log()


def test_additional_listeners(t):
    """Listens on IPv6, a Unix socket, and separate HTTP and metrics ports."""
    if not pathlib.Path('/proc/net/if_inet6').exists():
        raise Skip('no IPv6 here')
    s = t.server(name='m1')
    port6, http, metrics = free_port(), free_port(), free_port()
    path = t.dir / 'c.sock'
    s.args = ['--listen-client-urls', f'{s.url},http://[::1]:{port6},unix://{path}',
              '--listen-client-http-urls', f'http://127.0.0.1:{http}',
              '--listen-metrics-urls', f'http://127.0.0.1:{metrics}']
    s.start(wait=False)
    s.wait_for_log('"traffic":"http"')
    tool = str(t.bin('cairnctl'))
    for endpoint in (s.endpoint, f'[::1]:{port6}', f'unix://{path}'):
        assert t.run([tool, '--endpoints', endpoint, 'put', 'a', endpoint])[0] == 'OK\n'
    assert messages(s.log()).count('ready to serve client requests') == 4
    traffic = [x['traffic'] for x in lines(s.log()) if x['msg'].startswith('serving client traffic')]
    assert traffic == ['grpc'] * 3 + ['http'], traffic
    s.client_port = http
    assert s.get('/health')[0] == 200 and s.get('/version')[0] == 200
    s.client_port = metrics
    assert s.get('/metrics')[0] == 200 and s.get('/version')[0] == 404
    assert s.stop() == -signal.SIGTERM and not path.exists()


def test_limits_take_effect(t):
    s = t.server(name='m1', args=['--max-request-bytes=1000', '--max-txn-ops=1', '--unsafe-no-fsync',
                                  '--page-cache=1048576', '--net-threads=2']).start()
    assert '--net-threads is deprecated and has no effect' in s.log()
    _, err, rc = s.ctl('put', 'a', 'x' * 2000, ok=False)
    assert rc == 1 and 'etcdserver: request is too large' in err, err
    txn = '\nput a 1\nput b 2\n\n\n'
    _, err, rc = s.ctl('txn', input=txn, ok=False)
    assert rc == 1 and 'etcdserver: too many operations in txn request' in err, err


def test_log_outputs(t):
    path = t.dir / 'x.log'
    s = t.server(name='m1', args=['--log-outputs', str(path), '--log-format=console', '--log-level=warn', '--net-threads=2'])
    s.start()
    assert s.log() == '', s.log()
    s.stop()
    text = path.read_text()
    assert '--net-threads is deprecated' in text and '\tinfo\t' not in text, text
    for row in text.splitlines():
        assert row.split('\t')[1] == 'warn', row


def test_log_rotation(t):
    """The file of the previous run is full. It is renamed and compressed, and no line is lost."""
    path = t.dir / 'logs' / 'x.log'
    conf = '{"maxsize": 1, "compress": true, "maxbackups": 2}'
    s = t.server(name='m1', args=['--log-outputs', str(path), '--enable-log-rotation',
                                  '--log-rotation-config-json', conf])
    s.start()
    s.stop()
    assert s.log() == '' and path.stat().st_mode & 0o777 == 0o600, s.log()
    first = path.read_text()
    filler = '{"level":"info","msg":"' + 'x' * 1000 + '"}\n'
    with path.open('a') as f:
        f.write(filler * ((1048576 - len(first)) // len(filler)))
    full = path.read_text()
    for day in (1, 2):
        (path.parent / f'x-2020-01-0{day}T00-00-00.000.log').write_text('old')
    s.start()
    end = time.monotonic() + HANG_S
    while len(names := sorted(p.name for p in path.parent.iterdir())) != 3 or not names[1].endswith('.gz'):
        assert time.monotonic() < end, names
        time.sleep(0.02)
    assert s.ctl('put', 'a', '1')[0] == 'OK\n'
    s.stop()
    assert names[0] == 'x-2020-01-02T00-00-00.000.log.gz' and names[2] == 'x.log', names
    assert re.fullmatch(r'x-\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}\.log\.gz', names[1]), names
    old = gzip.decompress((path.parent / names[1]).read_bytes()).decode()
    assert old.startswith(full) and path.stat().st_size <= 1048576
    seen = messages(old[len(full):] + path.read_text())
    assert seen[0] == messages(first)[0] == 'Running: ' and seen[-1] == 'closed etcd server', seen


def test_notify_socket(t):
    """The member sends READY=1 in one datagram when it starts serving."""
    path = str(t.dir / 'notify.sock')
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
        sock.bind(path)
        sock.settimeout(HANG_S)
        s = t.server(name='m1')
        command = s.command()
        s.command = lambda: ['env', f'NOTIFY_SOCKET={path}', *command]
        s.start()
        assert sock.recv(100) == b'READY=1'


def test_watchdog(t):
    """The member arms the watchdog after READY=1, and WATCHDOG=1 keeps coming without a quorum."""
    path = str(t.dir / 'notify.sock')
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
        sock.bind(path)
        sock.settimeout(HANG_S)
        s = t.server(name='m1')
        s.env = {'NOTIFY_SOCKET': path, 'WATCHDOG_USEC': '1000000'}
        s.start()
        s.ctl('member', 'add', 'm2', '--peer-urls', 'http://127.0.0.1:1')
        states = [state for state in (sock.recv(1000) for _ in range(20)) if not state.startswith(b'STATUS=')]
        assert states[:2] == [b'READY=1', b'WATCHDOG_USEC=1000000'] and set(states[2:]) == {b'WATCHDOG=1'}, states


def test_fd_limit(t):
    s = t.server(name='m1')
    command = s.command()
    s.command = lambda: ['sh', '-c', 'ulimit -n 150; exec "$@"', 'sh', *command]
    s.start(wait=False)
    assert s.process.wait(HANG_S) == 1
    last = lines(s.log())[-1]
    assert (last['level'], last['msg'], last['limit']) == (
        'fatal', 'file descriptor limit of etcd process is too low; please set higher', 150), last
