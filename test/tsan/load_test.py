"""Runs a mixed load against a server built with ThreadSanitizer. A sanitizer report ends the server with status 66.

The load covers all request types, large responses, TLS, watches, leases, locks, users, the JSON gateway, stream
resets, connection churn and jobs for every background thread. It includes a graceful shutdown under load and a
restart.

usage: pytest test/tsan --build build-tsan      (TSAN_SECS sets the duration, 40 by default)
"""
import contextlib
import json
import os
import random
import shutil
import socket
import subprocess
import threading
import time

import h2raw
from abuse import put
from api import CLUSTER, HEALTH, KV, LEASE, LOCK, MAINTENANCE, WATCH, create_watch, op_put, op_range, pb, txn
from cairn_test import HANG_S, free_port
from http_raw import Request, post

RC_REPORT = 66
SECONDS = float(os.environ.get('TSAN_SECS', 40))
ROOT_USER = ['--user', 'root:r']  # ignored where authentication is off
BIG = pb.RangeRequest(key=b'big/', range_end=b'big0')


class Load:
    """Worker threads that run until `stop` is set. Rejected requests and closed connections are not failures here."""

    def __init__(self, server, seed):
        self.server, self.seed = server, seed
        self.stop = threading.Event()
        self.counts, self.lock = {}, threading.Lock()
        self.threads = []

    def begin(self):
        workers = [self.requests, self.requests, self.large, self.cancels, self.cancels, self.pages,
                   self.connections, self.jobs, self.idle_streams, self.watches, self.leases, self.gateway, self.users]
        if shutil.which('h2load'):
            workers.append(self.h2load)
        for i, fn in enumerate(workers):
            t = threading.Thread(target=self.run, args=(fn, random.Random(f'{self.seed}.{i}')), daemon=True)
            self.threads.append(t)
            t.start()

    def run(self, fn, rng):
        while not self.stop.is_set():
            try:
                fn(rng)
                with self.lock:
                    self.counts[fn.__name__] = self.counts.get(fn.__name__, 0) + 1
            except (OSError, AssertionError):  # http_raw asserts that a response is complete
                if self.server.process.poll() is not None:
                    return
            except subprocess.TimeoutExpired:
                pass

    def end(self):
        self.stop.set()
        for t in self.threads:
            t.join(HANG_S * 2)

    def client(self, rng):
        if rng.random() < 0.3:
            return h2raw.Peer(self.server.tls_port, window=65535, wrap=h2raw.tls_context().wrap_socket)
        return h2raw.Peer(self.server.client_port, window=65535)

    def requests(self, rng):
        c = self.client(rng)
        for _ in range(40):
            key = b'k%d' % rng.randrange(50)
            for s in [c.call(put(key, rng.randbytes(rng.randrange(2000))), KV + 'Put'),
                      c.call(pb.RangeRequest(key=key)), c.call(pb.RangeRequest(key=key, serializable=True)),
                      c.call(txn(success=[rng.choice([op_put(key, b'txn'), op_range(key)])]), KV + 'Txn'),
                      c.call(pb.DeleteRangeRequest(key=b'k%d' % rng.randrange(1000)), KV + 'DeleteRange'),
                      *(c.call(b'', path) for path in (CLUSTER + 'MemberList', MAINTENANCE + 'Status', HEALTH + 'Check'))]:
                c.wait(s)
        c.close()

    def large(self, rng):
        c = self.client(rng)
        c.wait(c.call(put(b'big/%02d' % rng.randrange(30), b'x' * rng.randrange(60000)), KV + 'Put'))
        for name in ('Range', 'RangeStream'):
            c.wait(c.call(BIG, KV + name))
        c.close()

    def cancels(self, rng):
        c = self.client(rng)
        for _ in range(10):
            path, body = rng.choice([(KV + 'Range', BIG), (KV + 'RangeStream', BIG), (MAINTENANCE + 'Snapshot', b''),
                                     (KV + 'Put', put(b'c', b'x' * 5000)), (KV + 'Txn', None)])
            s = c.open(path=path) if body is None else c.call(body, path, h2raw.END_STREAM if rng.random() < 0.8 else 0)
            if body is not None and rng.random() < 0.5:
                c.s.settimeout(0.05)
                with contextlib.suppress(TimeoutError):
                    c.wait_for_data(s)
                c.s.settimeout(HANG_S)
            c.reset(s)
        if rng.random() < 0.5:
            c.call(BIG)
        c.close()

    def pages(self, rng):
        self.server.get(rng.choice(['/health', '/metrics', '/version', '/livez', '/readyz?verbose', '/none']),
                        method=rng.choice(['GET', 'GET', 'POST']))

    def connections(self, rng):
        socks = [socket.create_connection(('127.0.0.1', self.server.client_port), timeout=HANG_S)
                 for _ in range(rng.randrange(1, 30))]
        for s in socks:
            s.sendall(rng.choice([b'', b'GET /health HTTP/1.1\r\nHost: h\r\n\r\n', b'GET /met', b'rubbish\n',
                                  h2raw.PREFACE, b'GET / HTTP/1.1\r\nHost: h\r\n\r\n' * 3]))
        for s in socks:
            s.close()

    def idle_streams(self, rng):
        c = self.client(rng)
        c.wait(c.call(b'', HEALTH + 'Watch'), 1)
        self.stop.wait(rng.random())
        c.close()

    def watches(self, rng):
        """Creates many watches on one stream, from current and old revisions, and cancels some while other workers
        write.
        """
        c = self.client(rng)
        s = c.call(create_watch(b'k', b'l', progress_notify=True), WATCH, flags=0)
        for i in range(1, 20):
            start = rng.choice([0, rng.randrange(1, 200)])
            c.send(h2raw.data(s, create_watch(b'k%d' % rng.randrange(50), start_revision=start, prev_kv=True, fragment=True)))
            c.send(h2raw.data(s, rng.choice([pb.WatchRequest(cancel_request={'watch_id': rng.randrange(i)}), pb.WatchRequest(progress_request={})])))
        c.wait(s, 20)
        c.close()

    def leases(self, rng):
        c = self.client(rng)
        ids = [rng.randrange(1, 1 << 40) for _ in range(5)]
        renewals = c.call(pb.LeaseKeepAliveRequest(ID=ids[0]), LEASE + 'LeaseKeepAlive', flags=0)
        for lease in ids:
            c.wait(c.call(pb.LeaseGrantRequest(TTL=rng.randrange(1, 4), ID=lease), LEASE + 'LeaseGrant'))
            c.wait(c.call(pb.PutRequest(key=b'k%d' % rng.randrange(50), value=b'leased', lease=lease), KV + 'Put'))
            c.send(h2raw.data(renewals, pb.LeaseKeepAliveRequest(ID=lease)))
            c.wait(c.call(pb.LeaseTimeToLiveRequest(ID=lease, keys=True), LEASE + 'LeaseTimeToLive'))
        c.wait(c.call(b'', LEASE + 'LeaseLeases'))
        c.wait(c.call(pb.LockRequest(name=b'mine%d' % rng.randrange(99), lease=ids[1]), LOCK + 'Lock'))
        c.wait(c.call(pb.LeaseRevokeRequest(ID=ids[1]), LEASE + 'LeaseRevoke'))
        c.close()

    def gateway(self, rng):
        """Sends JSON requests, and abandons a JSON watch after its first response."""
        port = self.server.client_port
        post(port, '/v3/kv/put', {'key': 'azE=', 'value': 'djE='})
        post(port, '/v3/kv/range', {'key': 'YmlnLw==', 'range_end': 'YmlnMA=='})
        post(port, '/v3/kv/txn', rng.choice([{'success': [{'request_range': {'key': 'azE='}}]}, '{"success":[{', '[]']))
        watch = Request(port, 'POST', '/v3/watch', b'{"create_request":{"key":"aw==","range_end":"bA=="}}')
        watch.head()
        watch.chunk()
        watch.close()

    def users(self, rng):
        """Enables and disables authentication. While it is enabled, most requests of the other workers are rejected."""
        port, root = self.server.client_port, {'name': 'root', 'password': 'r'}
        perm = {'permType': 'READWRITE', 'key': 'aw==', 'range_end': 'bA=='}
        for path, body in [('user/add', root), ('role/add', {'name': 'root'}),
                           ('user/grant', {'user': 'root', 'role': 'root'}),
                           ('user/add', {'name': 'u', 'password': 'p'}),
                           ('role/add', {'name': 'some'}), ('role/grant', {'name': 'some', 'perm': perm}),
                           ('user/grant', {'user': 'u', 'role': 'some'}), ('enable', {})]:
            post(port, '/v3/auth/' + path, body)
        user = post(port, '/v3/auth/authenticate', {'name': 'u', 'password': 'p'}).json.get('token', '')
        c = self.client(rng)
        for _ in range(20):
            for path, body in [(KV + 'Put', put(b'k1', b'u')), (KV + 'Range', BIG)]:
                c.wait(c.call(body, path, headers=[('authorization', user)]))
            c.reset(c.call(create_watch(b'k1'), WATCH, headers=[('authorization', user)]))
        c.close()
        token = post(port, '/v3/auth/authenticate', root).json.get('token', '')
        post(port, '/v3/auth/user/changepw', {'name': 'u', 'password': 'p'}, headers=[('Authorization', token)])
        post(port, '/v3/auth/disable', headers=[('Authorization', token)])
        self.stop.wait(1)

    def jobs(self, rng):
        c = self.client(rng)
        c.wait(c.call(put(b'jobs', b'1'), KV + 'Put'))
        for method in rng.sample(['Hash', 'HashKV', 'Defragment', 'Snapshot', 'compact'], 2):
            if method == 'compact':
                out, _, rc = self.server.ctl('get', 'jobs', '-w', 'json', ok=False)
                if rc == 0:
                    rev = json.loads(out)['header']['revision']
                    c.wait(c.call(pb.CompactionRequest(revision=max(rev - 20, 1), physical=True), KV + 'Compact'))
            else:
                c.wait(c.call(b'', MAINTENANCE + method))
        c.close()

    def h2load(self, rng):
        body = self.server.t.dir / 'body.bin'
        body.write_bytes(h2raw.message(put(b'load', b'v' * 256)))
        subprocess.run(['h2load', '-n', '1000', '-c', str(rng.randrange(1, 20)), '-m', '20', '-t', '1', '-d',
                        str(body), '-H', 'content-type: application/grpc', '-H', 'te: trailers',
                        self.server.url + KV + 'Put'], capture_output=True, timeout=HANG_S)


def check(server, want):
    text = server.log()
    if server.process.returncode != want or 'ThreadSanitizer' in text:
        raise AssertionError(f'the server exited with status {server.process.returncode}:\n' + text[-12000:])


def test_mixed_load(t, monkeypatch):
    assert b'__tsan_init' in t.bin('cairn').read_bytes(), f'{t.build} is not a ThreadSanitizer build'
    monkeypatch.setenv('TSAN_OPTIONS', f'halt_on_error=1 exitcode={RC_REPORT} second_deadlock_stack=1')
    loads = []
    try:
        s = t.server(args=['--snapshot-count', '2000', '--auto-tls', '--bcrypt-cost', '4'])
        s.tls_port = free_port()
        s.args += ['--listen-client-urls', f'{s.url},https://127.0.0.1:{s.tls_port}']
        s.start()
        s.ctl('put', 'first', 'kept')
        loads.append(Load(s, 0))
        loads[0].begin()
        time.sleep(SECONDS * 0.8)
        if s.process.poll() is None:
            # This fails if authentication is being enabled at this moment.
            s.ctl('snapshot', 'save', str(t.dir / 'backup.db'), *ROOT_USER, ok=False)
        s.stop()  # under load
        loads[0].end()
        check(s, -15)
        s.start()
        assert s.ctl('get', 'first', *ROOT_USER)[0] == 'first\nkept\n'
        loads.append(Load(s, 100))
        loads[1].begin()
        time.sleep(SECONDS * 0.2)
        loads[1].end()
        s.stop()
        check(s, -15)
        rounds = ' + '.join(str(sum(load.counts.values())) for load in loads)
        print(f'ok: {rounds} rounds', flush=True)
    finally:
        for load in loads:
            load.stop.set()
