# SPDX-License-Identifier: Apache-2.0
"""Tests S3 repositories (src/network/objstore) against moto, MinIO, SeaweedFS and rclone.

moto verifies signatures and runs with and without TLS. The others are taken from PATH, or installed from
conda-forge if micromamba is available.
"""
import http.client
import json
import pathlib
import re
import shutil
import subprocess
import sys
import time

import conda
from backups import run_backup, snapshot_restore
from cairn_test import HANG_S, PROXY_ENV, ROOT, Skip, environment, free_port, until
from shell_restore import bootstrapped, lose_all, restore_lost, value

HERE = pathlib.Path(__file__).resolve().parent
INSTALL_S = 600
LOCK_RULE = ('<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>'
             '<Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>')


def run(cmd):
    r = subprocess.run(cmd, capture_output=True, text=True, timeout=INSTALL_S, env=environment(PROXY_ENV))
    if r.returncode != 0:
        raise Skip(f'{" ".join(cmd[1:4])}: {(r.stderr + r.stdout).strip()[-300:]}')


def python(t):
    """Returns a Python interpreter with moto. Creates its virtual environment in build/interop/s3 on first use."""
    venv_dir = t.build / 'interop' / 's3'
    if not (venv_dir / 'ready').exists():
        run([sys.executable, '-m', 'venv', str(venv_dir)])
        run([str(venv_dir / 'bin' / 'pip'), 'install', '-q', '-r', str(HERE / 's3' / 'requirements.txt')])
        (venv_dir / 'ready').touch()
    return str(venv_dir / 'bin' / 'python')


class Store:
    """A moto server, accessed with Cairn's S3 client through objstore_shell."""

    def __init__(self, t, *tls):
        self.t, self.port, self.credentials = t, free_port(), t.dir / 'credentials'
        log = open(t.dir / 's3.log', 'wb')
        server = subprocess.Popen([python(t), str(HERE / 's3' / 'server.py'), str(self.port), str(self.credentials),
                                   *tls], stdout=subprocess.PIPE, stderr=log, text=True)
        t.processes.append(server)
        end = time.monotonic() + HANG_S
        while server.stdout.readline().strip() != 'ready':
            assert server.poll() is None and time.monotonic() < end, (t.dir / 's3.log').read_text()[-3000:]
        self.scheme = 'https' if tls else 'http'

    def request(self, *lines, bucket='backups', credentials=None, ca=''):
        url = f's3://{bucket}/prod?endpoint={self.scheme}://127.0.0.1:{self.port}'
        shell = self.t.build / 'test' / 'interop' / 'objstore_shell'
        r = subprocess.run([str(shell), url, str(credentials or self.credentials), *([ca] if ca else [])],
                           input='\n'.join(lines) + '\n', capture_output=True, text=True, timeout=5 * HANG_S)
        assert r.returncode == 0, r
        return r.stdout.splitlines()


def conda_program(t, name, package):
    return shutil.which(name) or str(conda.install(t.build, package, package) / name)


class RealStore(Store):
    KEY, SECRET = 'cairn', 'cairn-secret'

    def __init__(self, t):
        self.t, self.port, self.credentials, self.scheme = t, free_port(), t.dir / 'credentials', 'http'
        self.credentials.write_text(f'[default]\naws_access_key_id = {self.KEY}\naws_secret_access_key = {self.SECRET}\n')

    def serve(self, command, **env):
        with open(self.t.dir / 's3.log', 'wb') as log:
            self.t.processes.append(subprocess.Popen(command, stdout=log, stderr=log, cwd=self.t.dir, env=environment(env)))

    def wait_ready(self):
        # SeaweedFS accepts one object, and then blocks for 15 s while it creates volumes.
        # With Object Lock it may still list the removed object, so use a name that an empty repository may have.
        lines = ['put probe x', 'remove probe'] * 2
        until('the server stores objects', lambda: self.request(*lines) == ['ok'] * len(lines), 3 * HANG_S)
        return self


def minio(t):
    store = RealStore(t)
    (t.dir / 'minio/backups').mkdir(parents=True)
    store.serve([conda_program(t, 'minio', 'minio-server'), 'server', 'minio', f'--address=127.0.0.1:{store.port}'],
                MINIO_ROOT_USER=store.KEY, MINIO_ROOT_PASSWORD=store.SECRET, MINIO_BROWSER='off', MINIO_UPDATE='off',
                MINIO_KMS_SECRET_KEY='backups:' + 'A' * 43 + '=', HOME=str(t.dir))
    return store.wait_ready()


def rclone(t):
    store = RealStore(t)
    (t.dir / 'rclone/backups').mkdir(parents=True)
    program = conda.install(t.build, 'rclone', 'rclone') / 'rclone'  # Debian's has no `serve s3`
    store.serve([program, 'serve', 's3', 'rclone', f'--addr=127.0.0.1:{store.port}', f'--auth-key={store.KEY},{store.SECRET}'],
                HOME=str(t.dir))
    return store.wait_ready()


def seaweedfs(t, object_lock=False):
    store, filer = RealStore(t), free_port()
    (t.dir / 'weed').mkdir()
    (t.dir / 's3.json').write_text(json.dumps({'identities': [
        {'name': 'cairn', 'credentials': [{'accessKey': store.KEY, 'secretKey': store.SECRET}],
         'actions': ['Admin', 'Read', 'Write', 'List']},
        *([{'name': 'anonymous', 'actions': ['Admin']}] if object_lock else [])]}))
    ports = {'s3.port': store.port, 'filer.port': filer, 'master.port': free_port(), 'volume.port': free_port()}
    ports.update({f'{name}.grpc': free_port() for name in list(ports)})
    weed = conda_program(t, 'weed', 'seaweedfs')
    usage = subprocess.run([weed, 'server', '-h'], capture_output=True, text=True).stderr
    # disable the other services
    ports.update({name: 0 for name in re.findall(r'^ +-(s3\.port\.\w+)', usage, re.M) if name not in ports})
    store.serve([weed, 'server', '-s3', '-s3.config=s3.json', '-dir=weed', '-ip=127.0.0.1', '-ip.bind=127.0.0.1',
                 '-master.volumeSizeLimitMB=64', '-volume.max=20', *(f'-{name}={port}' for name, port in ports.items())])

    def create_bucket():
        try:
            c = http.client.HTTPConnection('127.0.0.1', store.port if object_lock else filer, timeout=HANG_S)
            if object_lock:
                c.request('PUT', '/backups', headers={'x-amz-bucket-object-lock-enabled': 'true'})
                c.getresponse().read()
                c.request('PUT', '/backups?object-lock', LOCK_RULE)
            else:
                c.request('POST', '/buckets/backups/')
            return c.getresponse().status < 300
        except OSError:
            return None
    until('a bucket', create_bucket, 3 * HANG_S)
    return store.wait_ready()


def check_operations(store, **kw):
    got = store.request('list - - files', 'put log/1 hello world', 'put log/1 again', 'get log/1', 'get log/2',
                    'put image/x/1 a', 'put image/x/2 b', 'list - - files', 'list - - folders', 'list image - folders',
                    'list - image/x/1 files', 'list - image/ folders', 'fill image/y 5000000', 'get image/y',
                    'remove log/1', 'remove log/1', 'list - - files', **kw)
    assert got[2].startswith('ERR_EXISTS ') and got[4].startswith('ERR_NOT_FOUND '), got
    want = ['ok', 'ok', got[2], 'ok hello world', got[4], 'ok', 'ok', 'ok image/x/1:1 image/x/2:1 log/1:11',
            'ok image/:0 log/:0', 'ok image/x/:0', 'ok image/x/2:1 log/1:11', 'ok log/:0', 'ok', 'ok 5000000', 'ok',
            'ok', 'ok image/x/1:1 image/x/2:1 image/y:5000000']
    assert got == want, got


def test_put_get_list_remove(t):
    store = Store(t)
    check_operations(store)
    check_pagination(store)


def check_pagination(store):
    names = [f'put log/{i:06} x' for i in range(1010)]
    assert store.request(*names) == ['ok'] * len(names)
    page = store.request('list log - files')[0].split()
    assert len(page) == 1001 and page[-1] == '...' and page[-2] == 'log/000998:1', page[-3:]
    assert len(store.request('list log log/000999 files')[0].split()) == 11


def test_errors_are_actionable(t):
    store = Store(t)
    line = store.request('get x', bucket='nobodys')[0]
    assert line.startswith('ERR_NET ') and 'create the bucket' in line, line
    text = store.credentials.read_text().splitlines()
    secret = text[2].split(' = ')[1]
    wrong = t.dir / 'wrong'
    wrong.write_text('\n'.join([*text[:2], text[2][:-1] + ('a' if text[2][-1] != 'a' else 'b')]))
    line = store.request('get x', credentials=wrong)[0]
    assert line.startswith('ERR_ACCESS ') and 'SignatureDoesNotMatch' in line and secret[:-1] not in line, line


def test_operations_over_tls(t):
    certs = t.dir / 'certs'
    subprocess.run([str(ROOT / 'tools/setup/certs.sh'), str(certs), ''], check=True)
    store = Store(t, str(certs / 'server.crt'), str(certs / 'server.key'))
    check_operations(store, ca=str(certs / 'ca.crt'))
    line = store.request('get x')[0]  # the system CAs do not trust the test certificate
    assert line.startswith('ERR_NET ') and 'certificate' in line, line


def check_restore(t, store, parameters=''):
    """End-to-end check: a server backs up to the bucket, loses its data and is restored from the bucket."""
    url = f's3://backups/cluster?endpoint=http://127.0.0.1:{store.port}{parameters}'
    known = {'ETCD_BACKUP_CREDENTIALS_FILE': str(store.credentials)}
    s = t.server(args=['--backup-to', url, '--backup-interval', '1s', '--backup-credentials-file',
                       str(store.credentials)]).start()
    for i in range(20):
        s.ctl('put', f'k{i:02}', f'v{i}')
    want, revision = s.json('get', 'k', '--prefix'), s.json('get', 'x')['header']['revision']
    end = time.monotonic() + HANG_S
    while f'revision {revision}' not in (out := t.run([str(t.bin('cairnctl')), 'backup', 'ls', url], env=known)[0]):
        assert time.monotonic() < end, out + s.log()[-3000:]
        time.sleep(0.2)
    until('a verification', lambda: 'verification  ok' in s.ctl('backup', 'status', ok=False)[0])
    assert 'repository    ok' in s.ctl('backup', 'status')[0]
    s.kill()
    shutil.rmtree(s.data_dir)
    t.run([str(t.bin('cairnctl')), 'backup', 'get', 'point.db', url], env=known)
    snapshot_restore(t, 'point.db', s, '--bump-revision=1000000000', '--mark-compacted')
    s.args = []
    s.start()
    got = s.json('get', 'k', '--prefix')
    assert [(kv['key'], kv['value']) for kv in got['kvs']] == [(kv['key'], kv['value']) for kv in want['kvs']]
    assert int(got['header']['revision']) > int(revision)


def test_restore_after_data_loss(t):
    check_restore(t, Store(t))


def test_minio(t):
    store = minio(t)
    check_operations(store)
    check_pagination(store)
    check_restore(t, store, '&sse=aws:kms&sse-kms-key-id=backups')
    assert b'Server-Side-Encryption' in next((t.dir / 'minio/backups/cluster').glob('*/log/*/xl.meta')).read_bytes()


def test_seaweedfs(t):
    store = seaweedfs(t)
    check_operations(store)
    check_pagination(store)
    check_restore(t, store)


def check_restore_command(t, store):
    """Runs `backup check` and `cairnctl restore` twice, beside reservations that these servers list out of order."""
    url = f's3://backups/prod?endpoint=http://127.0.0.1:{store.port}'
    known = {'CAIRN_BACKUP_CREDENTIALS_FILE': str(store.credentials)}
    c = bootstrapped(t, 1, CAIRN_BACKUP_TO=url, CAIRN_BACKUP_INTERVAL='1s', **known)
    assert store.request(*(f'put restore-{n * 10 ** 9:019}{suffix} x' for n in (4, 2) for suffix in ('', '-m1'))) == ['ok'] * 4
    for start in 6, 8:
        c.ctl('backup', 'wait')
        c.ctl('put', 'k', str(start))
        c.ctl('backup', 'wait')
        run_backup(t, 'check', url, f'--backup-auth-key-file={c.dir}/backup-auth.key', env=known)
        restore_lost(lose_all(c))
        assert value(c) == str(start) and c.json('get', 'k')['header']['revision'] == start * 10 ** 9


def test_seaweedfs_with_object_lock(t):
    store = seaweedfs(t, object_lock=True)
    check_restore_command(t, store)
    check_pagination(store)


def test_rclone(t):
    store = rclone(t)
    check_restore_command(t, store)
    store.request(*(f'put log/{i:06} x' for i in reversed(range(1010))))
    detection, *pages = store.request('list log - files', 'list log - files', 'list log log/000999 files')
    assert 'order' in detection and re.findall(r'log/(\d+)', ''.join(pages)) == [f'{i:06}' for i in range(1010)]
