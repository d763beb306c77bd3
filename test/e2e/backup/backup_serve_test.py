# SPDX-License-Identifier: Apache-2.0
"""Tests `cairnctl backup serve`: it serves a recovery point read-only to any client and leaves no files behind."""
import http.client
import pathlib
import re
import signal
import subprocess

from backups import run_backup, start_with_backup, wait_for_revision
from cairn_test import HANG_S, free_port, open_files, until

READ_ONLY_ERROR = 'read-only view of a recovery point'


class BackupServer:
    """A running `backup serve` process."""

    def __init__(self, t, url, *args, wait=True, command='serve'):
        self.t, self.port, self.path = t, free_port(), t.dir / f'mount-{free_port()}.log'
        with open(self.path, 'wb') as log:
            self.process = subprocess.Popen(
                [t.bin('cairnctl'), 'backup', command, url, '--listen', f'127.0.0.1:{self.port}', *map(str, args)],
                stdout=log, stderr=log, cwd=t.dir)
        t.processes.append(self.process)
        if wait:
            until('serving', lambda: 'serving revision' in self.output() or self.process.poll() is not None)
            assert self.process.poll() is None, self.output()

    def output(self):
        return self.path.read_text()

    def ctl(self, *args, **kw):
        return self.t.run([str(self.t.bin('cairnctl')), '--endpoints', f'127.0.0.1:{self.port}', *map(str, args)], **kw)

    def value(self, key, *args):
        return self.ctl('get', key, '--print-value-only', *args)[0].strip()

    def end(self, signo=signal.SIGINT):
        self.process.send_signal(signo)
        return self.process.wait(HANG_S)


def test_every_revision_can_be_read(t):
    s, url = start_with_backup(t)
    lease = s.json('lease', 'grant', '2')['ID']
    s.ctl('put', 'leased', 'x', f'--lease={int(lease):x}')
    revs = [s.json('put', 'a', str(i))['header']['revision'] for i in range(5)]
    s.ctl('del', 'a')
    last = s.json('put', 'b', '1')['header']['revision']
    wait_for_revision(t, url, last)
    m = BackupServer(t, url, '--to', revs[3])
    assert m.value('a') == '3'
    for i, rev in enumerate(revs[:4]):
        assert m.value('a', f'--rev={rev}') == str(i)
    assert 'future revision' in m.ctl('get', 'a', f'--rev={revs[4]}', ok=False)[1]
    watch = subprocess.Popen([t.bin('cairnctl'), '--endpoints', f'127.0.0.1:{m.port}', 'watch', 'a', f'--rev={revs[0]}'],
                             stdout=subprocess.PIPE, text=True)
    t.processes.append(watch)
    assert [watch.stdout.readline().strip() for _ in range(12)][2::3] == ['0', '1', '2', '3']
    watch.terminate()
    for args in (['put', 'a', 'x'], ['del', 'a'], ['lease', 'grant', '10'], ['compact', revs[1]], ['defrag'],
                 ['user', 'add', 'x:y'], ['auth', 'enable'], ['member', 'add', 'm', '--peer-urls=http://127.0.0.1:2'],
                 ['lock', 'l']):
        out, err, rc = m.ctl(*args, ok=False)
        assert rc != 0 and READ_ONLY_ERROR in out + err, (args, out, err, rc)
    assert 'is healthy' in ''.join(m.ctl('endpoint', 'health')[:2])
    m.ctl('snapshot', 'save', 'point.db')
    assert m.value('leased') == 'x'  # its lease would have expired long ago
    assert (t.dir / 'backup-mount.tmp').exists()
    assert m.end() == 0, m.output()
    assert not (t.dir / 'backup-mount.tmp').exists()
    s.stop()


def test_cleanup_removes_only_its_own_files(t):
    s, url = start_with_backup(t)
    wait_for_revision(t, url, s.json('put', 'a', '1')['header']['revision'])
    s.stop()
    m = BackupServer(t, url)
    err = run_backup(t, 'serve', url, '--listen', f'127.0.0.1:{free_port()}', ok=False)
    assert err[2] != 0 and 'another command is using' in err[1], err
    err = run_backup(t, 'serve', url, '--listen', f'127.0.0.1:{m.port}', '--dir', 'other', ok=False)
    assert err[2] != 0 and 'address already in use' in err[1] and not (t.dir / 'other').exists(), err
    m.end(signal.SIGKILL)
    assert (t.dir / 'backup-mount.tmp/copy').exists()
    (t.dir / 'backup-mount.tmp/mine').write_text('x')  # an unrelated file in the scratch directory
    m = BackupServer(t, url)
    assert m.value('a') == '1'
    assert m.end(signal.SIGTERM) == 0
    assert [p.name for p in (t.dir / 'backup-mount.tmp').iterdir()] == ['mine']
    (t.dir / 'full').mkdir()
    (t.dir / 'full/copy').mkdir()
    (t.dir / 'full/copy/precious').write_text('x')
    err = run_backup(t, 'serve', url, '--listen', f'127.0.0.1:{free_port()}', '--dir', 'full', ok=False)
    assert err[2] != 0 and 'already exists' in err[1] and (t.dir / 'full/copy/precious').exists(), err


def test_uses_the_users_of_the_recovery_point(t):
    s, url = start_with_backup(t)
    s.ctl('put', 'a', '1')
    s.ctl('user', 'add', 'root:old')
    s.ctl('user', 'grant-role', 'root', 'root')
    s.ctl('auth', 'enable')
    s.ctl('--user', 'root:old', 'put', 'a', '2')
    s.stop()
    m = BackupServer(t, url)
    assert 'user name is empty' in m.ctl('get', 'a', ok=False)[1]
    assert m.ctl('--user', 'root:old', 'get', 'a', '--print-value-only')[0].strip() == '2'
    assert 'root' in m.ctl('--user', 'root:old', 'user', 'list')[0]
    m.end()
    m = BackupServer(t, url, '--without-auth')
    assert m.value('a') == '2'
    m.end()


def test_old_names_are_hidden_aliases(t):
    s, url = start_with_backup(t)
    wait_for_revision(t, url, s.json('put', 'a', '1')['header']['revision'])
    for command, flag, is_old in (('serve', '--timeline', False), ('mount', '--life', True)):
        m = BackupServer(t, url, flag, 1, command=command)
        assert m.value('a') == '1'
        for warning in ('command "mount" is deprecated; use "serve"', '--life is deprecated; use --timeline'):
            assert m.output().count(warning) == is_old, m.output()
        assert m.end() == 0
        _, err, rc = s.ctl('backup', 'get', 'x.db', f'{flag}=7', ok=False)
        assert rc != 0 and '--timeline 1 ends at' in err and ('deprecated' in err) == is_old, err
    assert not re.search(r'\bmount\b', s.ctl('backup', '--help')[0])
    assert '--life' not in s.ctl('backup', 'serve', '--help')[0]


def test_closed_by_default(t):
    s, _ = start_with_backup(t)
    s.ctl('put', 'a', 'secret')
    s.ctl('backup', 'wait')
    with open(t.dir / 'mount.log', 'wb') as log:
        p = subprocess.Popen([t.bin('cairnctl'), '--endpoints', s.endpoint, 'backup', 'serve'], stdout=log, stderr=log, cwd=t.dir)
    t.processes.append(p)
    endpoint = until('serving', lambda: re.search(r'ETCDCTL_ENDPOINTS=(unix://(\S+))', (t.dir / 'mount.log').read_text()))
    assert t.run([str(t.bin('cairnctl')), '--endpoints', endpoint[1], 'get', 'a'])[0] == 'a\nsecret\n'
    assert (t.dir / endpoint[2]).parent.stat().st_mode & 0o077 == 0
    sockets = open_files(p).values()
    tcp = [line.split() for name in ('tcp', 'tcp6') if (f := pathlib.Path('/proc/net') / name).exists()
           for line in f.read_text().splitlines()[1:]]
    assert not [row for row in tcp if row[3] == '0A' and f'socket:[{row[9]}]' in sockets]
    p.terminate()
    assert p.wait(HANG_S) == 0 and not (t.dir / 'backup-mount.tmp').exists()


def test_other_web_pages_cannot_read_it(t):
    s, url = start_with_backup(t)
    s.stop()
    m = BackupServer(t, url)

    def post(**headers):
        c = http.client.HTTPConnection('127.0.0.1', m.port, timeout=HANG_S)
        c.request('POST', '/v3/kv/range', '{"key":"YQ=="}', headers)
        r = c.getresponse()
        return r.status, r.getheader('Access-Control-Allow-Origin')
    assert post(Origin='http://evil.example') == (403, None)
    assert post(Host='evil.example')[0] == 421
    assert 'can read the decrypted backup' in m.output()


def test_bad_input(t):
    s, url = start_with_backup(t)
    wait_for_revision(t, url, s.json('put', 'a', '1')['header']['revision'])
    s.stop()
    for args, text in (([url, '--listen', 'nowhere'], '--listen requires'), ([url, '--to', 'noon'], 'not a valid recovery target'),
                       ([url, '--to', '999'], 'is not in the backup'), ([f'--endpoints={s.endpoint}', '--command-timeout=1s'], 'pass the repository URL'),
                       ([f'file://{t.dir}/missing'], 'missing')):
        if '--listen' not in args:
            args = [*args, '--listen', f'127.0.0.1:{free_port()}']
        out, err, rc = run_backup(t, 'serve', *args, ok=False)
        assert rc != 0 and text in err, (args, out, err, rc)
        assert not (t.dir / 'backup-mount.tmp').exists(), args
    log = run_backup(t, 'log', 'a', url)[0]
    assert re.search(r'put +\S+ +revision \d+, version 1, 1 bytes', log) and 'where the change log begins' in log, log
    assert run_backup(t, 'log', ok=False)[2] != 0
