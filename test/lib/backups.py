"""Members with a continuous backup, and helpers that read and restore their repository."""
import http.client
import itertools
import json
import re
import ssl
import threading
import time

from cairn_test import HANG_S, b64, until
from cluster import Cluster

INTERVAL_S = 2
NEWEST = re.compile(r'newest +([-\d]{10}T[:\d]{8}Z) +revision (\d+)')


class Writer(threading.Thread):
    """Puts n = 1, 2, ... on one connection until it fails. `acked` lists (n, revision, time of the response)."""

    def __init__(self, member, pause_s=0):
        super().__init__(daemon=True)
        self.member, self.pause_s, self.acked = member, pause_s, []

    def connect(self):
        to, certs = ('127.0.0.1', self.member.client_port), self.member.cluster.certs
        if certs is None:
            return http.client.HTTPConnection(*to, timeout=HANG_S)
        tls = ssl.create_default_context(cafile=certs / 'ca.crt')
        tls.load_cert_chain(certs / 'client.crt', certs / 'client.key')
        return http.client.HTTPSConnection(*to, timeout=HANG_S, context=tls)

    def run(self):
        c = self.connect()
        n = 0
        try:
            while True:
                n += 1
                c.request('POST', '/v3/kv/put', json.dumps({'key': b64(f'n/{n:08}'), 'value': b64(str(n))}))
                r = c.getresponse()
                body = json.loads(r.read())
                if r.status != 200:
                    return
                self.acked.append((n, int(body['header']['revision']), time.time()))
                time.sleep(self.pause_s)
        except (OSError, ValueError, http.client.HTTPException):
            pass


def cluster(t, interval_s=INTERVAL_S, **kw):
    repository = t.dir / 'store'
    repository.mkdir()
    url = f'file://{repository}'
    c = Cluster(t, args=['--backup-to', url, '--backup-interval', f'{interval_s}s'], **kw)
    return c, url


def fast_cluster(t, **kw):
    return cluster(t, interval_s=1, **kw)


def run_backup(t, *args, **options):
    return t.run([str(t.bin('cairnctl')), 'backup', *map(str, args)], **options)


def newest(t, url):
    """Returns (revision, Unix time) of the newest recovery point of each timeline, oldest timeline first."""
    return [(int(rev), time.mktime(time.strptime(at, '%Y-%m-%dT%H:%M:%SZ')) - time.timezone)
            for at, rev in NEWEST.findall(run_backup(t, 'ls', url)[0])]


def wait_for_revision(t, url, rev, timeline=0):
    def point():
        return next((p for p in newest(t, url)[timeline:timeline + 1] if p[0] >= rev), None)
    return until(f'revision {rev} is in the repository', point, details=lambda: run_backup(t, 'ls', url)[0])


def key_pair(t, name, kind):
    """Creates a certificate and its key as described in docs/how-to/encrypt-backups.md."""
    t.run(['openssl', 'req', '-x509', '-newkey', *kind, '-nodes', '-days', '3650', '-subj', f'/CN={name}',
           '-keyout', f'{name}.key', '-out', f'{name}.crt'])
    return t.dir / f'{name}.crt', t.dir / f'{name}.key'


def start_with_backup(t):
    """Starts a member with a file repository and waits for the first base backup. Returns (server, repository URL)."""
    (t.dir / 'store').mkdir()
    url = f'file://{t.dir}/store'
    s = t.server(args=['--backup-to', url, '--backup-interval', '1s']).start()
    wait_for_revision(t, url, s.json('put', 'first', '1')['header']['revision'])
    s.ctl('del', 'first')
    return s, url


numbers = itertools.count()


def repository(t, name='repository'):
    path = t.dir / name
    path.mkdir()
    return path, f'file://{path}'


def server(t, url, *args, **kw):
    return t.server(args=['--backup-to', url, '--backup-interval', '1s', *args], **kw)


def put(s, *keys):
    """Writes the keys, waits until they are backed up, and returns the revision."""
    for key in keys:
        revision = s.json('put', key, 'value')['header']['revision']
    s.ctl('backup', 'wait')
    return revision


def restored(t, url, *args):
    """Starts a server on the restored data. Its attribute `output` holds the output of the restore."""
    n = next(numbers)
    file, s = t.dir / f'point{n}.db', t.server(name=f'restored{n}')
    out, err, _ = run_backup(t, 'get', file, url, *args)
    snapshot_restore(t, file, s)
    s.output = out + err
    return s.start()


def snapshot_restore(t, file, s, *args):
    peer = f'http://127.0.0.1:{s.peer_port}'
    t.run([str(t.bin('cairnutl')), 'snapshot', 'restore', str(file), '--data-dir', str(s.data_dir), '--name', s.name,
           '--initial-cluster', f'{s.name}={peer}', '--initial-advertise-peer-urls', peer, *args])


def restore_members(t, url, members, *args):
    """Creates the data directories as in docs/how-to/etcd-commands.md#restore-the-continuous-backup. `args` are for `backup get`."""
    file = f'point{next(numbers)}.db'
    run_backup(t, 'get', file, url, *args)
    bump = max(revision for revision, _ in newest(t, url)) + 1_000_000_000
    peers = ','.join(f'{m.name}=http://127.0.0.1:{m.peer_port}' for m in members)
    for m in members:
        snapshot_restore(t, file, m, f'--initial-cluster={peers}', f'--initial-cluster-token={file}', f'--bump-revision={bump}', '--mark-compacted')


def keys(s, *args):
    return sorted(s.ctl('get', '', '--prefix', '--keys-only', *args)[0].split())


def restore_error(t, url, *args):
    """Runs a restore that must fail without creating files. Returns its stderr."""
    before = set(t.dir.iterdir())
    _, err, rc = run_backup(t, 'get', 'refused.db', url, *args, ok=False)
    assert rc != 0 and set(t.dir.iterdir()) == before, (rc, err)
    return err


def rfc3339(seconds):
    return time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime(seconds))


def quiet_second():
    """Returns a timestamp with at least 2 s without writes before and after it."""
    time.sleep(3.5)
    at = rfc3339(time.time() - 0.5)
    time.sleep(2)
    return at


def uploader(c):
    def probe():
        return [m for m in c.members if any(line.startswith('cairn_backup_is_shipping') and line.endswith(' 1')
                                            for line in m.get('/metrics')[1].splitlines())]
    return until('a member uploads', probe)[0]
