"""A standby, its source with TLS and authentication, and the faults and checks that their tests share."""
import json
import random
import select
import shutil
import socket
import threading
import time

from api import KV, LEASE, op_delete, op_put, op_txn, txn
from cairn_test import HANG_S, Server, free_port, until
from cluster import Cluster
from grpc_client import Client, Status, user

ROOT_USER = '--user=root:root'
AUTOMATIC = '--standby-snapshot-interval=1s'


class Relay:
    """Forwards a loopback port. While `is_cut` is set, it passes nothing on and closes nothing, like a lost link.

    With `rate`, its connections share that many bytes per second toward the client.
    """

    def __init__(self, t, target, port=None):
        self.port, self.target, self.is_cut, self.is_closed = port or free_port(), target, False, False
        self.rate, self.free_at = None, 0
        self.listener = socket.create_server(('127.0.0.1', self.port))
        t.at_end.append(self.close)
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        self.is_closed = True
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        while not self.is_closed:
            try:
                threading.Thread(target=self.forward, args=(self.listener.accept()[0],), daemon=True).start()
            except OSError:
                return

    def forward(self, near):
        try:
            with near, socket.create_connection(('127.0.0.1', self.target)) as far:
                while not self.is_closed:
                    readable = select.select([near, far], [], [], 0.1)[0]
                    if self.is_cut:
                        time.sleep(0.05)
                        continue
                    for s in readable:
                        if not (data := s.recv(1 << 14 if self.rate else 1 << 16)):
                            return
                        if (rate := self.rate) and s is far:
                            self.free_at = max(self.free_at, time.monotonic()) + len(data) / rate
                            time.sleep(max(0, self.free_at - time.monotonic()))
                        (far if s is near else near).sendall(data)
        except OSError:
            pass


class Source(Cluster):
    """A cluster with TLS. Each member has a relay for the standby, and a plaintext port for the test's own requests."""

    def __init__(self, t, size=1, binary=None, args=(), has_auth=True):
        super().__init__(t, size=size, is_tls=True, binary=binary, args=['--bcrypt-cost=4', *args])
        self.has_auth, self.is_etcd = has_auth, binary is not None
        for m in self.members:
            m.plain_port, m.relay = free_port(), Relay(t, m.client_port)
            m.args = [f'--listen-client-urls={m.url},http://127.0.0.1:{m.plain_port}']

    def create(self):
        self.start()
        if self.has_auth:
            Client(self.members[0].plain_port).enable_auth()
        return self

    def caller(self, member=None):
        port = (member or self.members[0]).plain_port
        return user(port, 'root') if self.has_auth else Client(port)

    def revision(self):
        return self.json('get', 'x')['header']['revision']

    def snapshots(self):
        """Returns the number of snapshots that the members have begun to send, in all their runs."""
        return sum(path.read_text().count('sending database snapshot to client') for m in self.members for path in self.t.dir.glob(f'{m.name}-*.log'))

    def cut(self, is_cut=True):
        for m in self.members:
            m.relay.is_cut = is_cut


class Standby(Server):
    """A standby of a Source, not yet started. It presents the members' certificate, and logs in as root."""

    def __init__(self, source, name='standby', args=(), has_backup=False):
        super().__init__(source.t, name=name)
        self.source, self.repository = source, source.t.dir / f'{name}-backup'
        self.urls = ','.join(f'https://127.0.0.1:{m.relay.port}' for m in source.members)
        self.args = [f'--standby-of={self.urls}', f'--standby-cacert={source.certs}/ca.crt',
                     f'--standby-cert={source.certs}/server.crt', f'--standby-key={source.certs}/server.key']
        if source.has_auth:
            self.args += ['--standby-user=root']
            self.env = {'CAIRN_STANDBY_PASSWORD': 'root'}
        if has_backup:
            self.repository.mkdir()
            self.args += [f'--backup-to=file://{self.repository}', '--backup-interval=1s']
        self.args += args

    def wait_ready(self):
        """A standby that has stopped or differs serves, but is not ready."""
        self.until('the standby serves', lambda: self.probe('/readyz?exclude=standby')[0] == 200)
        return self

    def ctl(self, *args, **kw):
        # Each login is a write. A command that is expected to fail must not fail at its login.
        login = [ROOT_USER, f'--dial-timeout={HANG_S}s'] if self.source.has_auth else []
        return super().ctl(*args, *login, **kw)

    def revision(self):
        return self.json('get', 'x', '--consistency=s')['header']['revision']

    def status(self):
        """Returns the output of `standby status`, or {} while the server restarts."""
        return json.loads(self.ctl('standby', 'status', '-w', 'json', ok=False)[0] or '{}')

    def old_directories(self):
        return sorted(path.name for path in self.data_dir.glob('member.old-*'))

    def refusal(self):
        """Starts the standby, which must exit with an error. Returns its last log line."""
        assert self.start(wait=False).process.wait(HANG_S) == 1, self.log()[-2000:]
        return self.log().splitlines()[-1]

    def catch_up(self):
        """Waits until it follows and has the source's revision, which it returns."""
        revision = self.source.revision()
        self.until('the standby has caught up', lambda: (s := self.status()).get('revision', 0) >= revision and not (
            s['problem'] or s['leases_problem'] or s['users_problem']), 3 * HANG_S)
        return revision

    def assert_equal(self):
        """Compares HashKV with that of the quiet source, and returns (revision, hash, compact revision)."""
        self.source.ctl('put', 'check', '1')  # the standby copies a compaction only below its revision
        revision = self.catch_up()
        theirs, = self.source.hashes([self.source.members[0]])
        until('the standby has compacted', lambda: hash_of(self)[1] == theirs[1])
        assert hash_of(self) == theirs and self.revision() == revision
        assert until('the lease lookups finish in time', self.try_verify)['verified_revision'] == revision
        return revision, *theirs

    def try_verify(self):
        """Returns the status after `standby verify`, or None if a lease lookup timed out.

        Restarted followers open many TLS connections for the lookups, which takes seconds on a busy machine.
        """
        out, err, rc = self.ctl('standby', 'verify', '-w', 'json', ok=False)
        if rc != 0 and out and 'deadline exceeded' in json.loads(out)['leases_problem']:
            return None
        assert rc == 0, out + err
        return json.loads(out)

    def restore(self, name, *target, utl='cairnutl'):
        """Restores the backup into a new data directory, and returns a Server for it that is not yet started."""
        s = self.t.server(name=name)
        peer = f'http://127.0.0.1:{s.peer_port}'
        self.t.run([str(self.t.bin('cairnctl')), 'backup', 'get', f'{name}.db', f'file://{self.repository}', *target])
        self.t.run([str(self.t.bin(utl)), 'snapshot', 'restore', f'{name}.db', f'--name={name}', f'--data-dir={s.data_dir}',
                    f'--initial-cluster={name}={peer}', f'--initial-advertise-peer-urls={peer}'])
        return s


def hash_of(server, *args):
    h = server.json('endpoint', 'hashkv', *args)[0]['HashKV']
    return h['hash'], h.get('compact_revision', 0)


def granted_ttl(server, lease):
    """Returns 0 for an unknown lease."""
    return server.json('lease', 'timetolive', f'{lease:x}')['granted-ttl']


def value_of(server, key, *args):
    return server.ctl('get', key, '--consistency=s', '--print-value-only', *args)[0].strip()


def restore_source(source, *flags):
    """Restores old.db in place. The cluster ID stays the same unless the flags change the token."""
    m, = source.members
    m.kill()
    shutil.rmtree(m.data_dir)
    source.t.run([str(source.t.bin('cairnutl')), 'snapshot', 'restore', 'old.db', f'--name={m.name}', f'--data-dir={m.data_dir}',
                  f'--initial-cluster={source.initial_cluster()}', f'--initial-advertise-peer-urls={m.peer_url}',
                  f'--initial-cluster-token={source.token}', *flags])
    source.start()


def check_state_follows(source, is_on_request=True):
    """Checks that lease TTLs, users and linearizable reads follow the source. Returns the standby."""
    caller = source.caller()
    caller.add_user('alice', ('READWRITE', b'a', b'b'))
    caller.add_user('bob')
    ended = caller.grant(600)
    s = Standby(source, has_backup=True, args=[] if is_on_request else [AUTOMATIC]).start()
    s.catch_up()
    reader = user(s.client_port, 'alice')
    for i in range(300):
        caller.put(b'a', b'%d' % i)
        assert reader.call(KV + 'Range', key=b'a').kvs[0].value == b'%d' % i

    used, unused = caller.grant(7200), caller.grant(900)
    caller.put(b'leased', b'', lease=used)
    until('the TTL has arrived', lambda: granted_ttl(s, used) == 7200)
    source.ctl('lease', 'revoke', f'{ended:x}')
    source.ctl('user', 'passwd', 'alice', '--interactive=false', input='changed\n')
    source.ctl('user', 'delete', 'bob')
    if is_on_request:
        s.ctl('standby', 'verify')
    until('leases and users have arrived', lambda: granted_ttl(s, unused) == 900 and granted_ttl(s, ended) == 0 and
          'bob' not in s.ctl('user', 'list')[0], 3 * HANG_S)
    assert 'invalid auth token' in reader.outcome(KV + 'Range', key=b'a')[1]
    assert Server.ctl(s, 'get', 'a', '--user=alice:changed')[0] == 'a\n299\n'
    assert 'permission denied' in Server.ctl(s, 'get', 'b', '--user=alice:changed', ok=False)[1]
    assert 'authentication failed' in Server.ctl(s, 'get', 'a', '--user=alice:alice', ok=False)[1]
    assert s.revision() == source.revision()
    return s


def change_twice(caller, key):
    """Puts and deletes `key`, which must be the last key, in one revision. Only etcd accepts that: it overlooks an open range."""
    caller.call(KV + 'Txn', txn(success=[op_put(key, b'1'), op_delete(key, b'\0')]))
    caller.call(KV + 'Txn', txn(success=[op_put(key, b'2')]))
    caller.call(KV + 'Txn', txn(success=[op_delete(key, b'\0'), op_txn(txn(success=[op_put(key, b'3')]))]))


class Load:
    """Context manager that makes random changes on the source: puts, deletes, transactions and expiring leases."""

    def __init__(self, source, seed):
        self.source, self.random, self.is_done, self.count = source, random.Random(seed), False, 0
        self.failures = []
        self.thread = threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.is_done = True
        self.thread.join()

    def change(self, caller):
        r = self.random
        key, value = b'/load/%03d' % r.randrange(300), r.randbytes(r.choice((0, 10, 1000)))
        kind = r.randrange(20)
        if kind == 0:
            caller.call(KV + 'DeleteRange', key=key, range_end=key[:-1] + b':')
        elif kind == 1:
            caller.put(key, value, lease=caller.grant(r.choice((2, 600))))
        elif kind == 2 and self.source.is_etcd:
            change_twice(caller, b'~twice')
        elif kind == 3:
            caller.call(KV + 'Txn', txn(success=[op_put(key + b'/%d' % i, value) for i in range(10)]))
        else:
            caller.put(key, value)
        self.count += 1

    def run(self):
        caller = None
        while not self.is_done:
            try:
                caller = caller or self.source.caller(self.random.choice(self.source.members))
                self.change(caller)
                time.sleep(0.003)
            except Status as e:
                self.failures.append(str(e))
                caller = caller and caller.close()
                time.sleep(0.1)


def short_leases_remain(source):
    caller = source.caller()
    return any(caller.call(LEASE + 'LeaseTimeToLive', ID=lease.ID).grantedTTL < 600 for lease in caller.call(LEASE + 'LeaseLeases').leases)


def inject_fault(r, standby):
    """Injects one or two faults at once, heals them, and returns their names."""
    source = standby.source
    names = r.sample(['kill standby', 'stop standby', 'kill leader', 'kill source', 'cut one', 'cut all', 'compact'],
                     r.choice((1, 2)))
    if 'compact' in names:  # beyond the standby's revision, it would need a new seed
        source.ctl('compaction', str(standby.revision()), ok=False)
    victims = source.members if 'kill source' in names else [source.leader()] if 'kill leader' in names else []
    for m in victims:
        m.kill()
    for m in source.members if 'cut all' in names else [r.choice(source.members)] if 'cut one' in names else []:
        m.relay.is_cut = True
    if 'kill standby' in names:
        standby.kill()
    elif 'stop standby' in names:
        assert standby.stop() == -15
    time.sleep(r.uniform(0, 7))
    if standby.process.poll() is not None:
        standby.start()
    for m in victims:
        m.start()
    source.cut(False)
    source.wait()
    return names


def run_faults(standby, secs, seed):
    """Injects faults under load for `secs` seconds, and compares the hashes after every third round."""
    r, end, rounds, checks, changes = random.Random(seed), time.monotonic() + secs, 0, 0, 0
    while time.monotonic() < end:
        snapshots = standby.source.snapshots()
        with Load(standby.source, r.random()) as load:
            for _ in range(3):
                time.sleep(r.uniform(0.5, 2))
                print('faults:', inject_fault(r, standby), flush=True)
                rounds += 1
        assert standby.source.snapshots() == snapshots > 0
        until('the short leases have expired', lambda: not short_leases_remain(standby.source))
        print('revision, hash, compact revision:', standby.assert_equal(), flush=True)
        checks, changes = checks + 1, changes + load.count
    return f'{rounds} fault rounds, {changes} requests, {checks} equal hashes'


def backup_findings(standby):
    """Returns the names of the problems that `backup status` reports, and its exit status."""
    out, _, rc = standby.ctl('backup', 'status', '-w', 'json', ok=False)
    return {f['cause'] for f in json.loads(out)['findings']}, rc
