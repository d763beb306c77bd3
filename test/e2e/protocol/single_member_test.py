"""Tests a single member with Debian's etcdctl 3.4 and Cairn's tools: writes, reads, transactions, compaction,
snapshot and restore, kill -9, and a second process on the same directory.
"""
import json
import random
import re
import threading
import urllib.request

import h2raw
from api import KV, MAINTENANCE, pb
from cairn_test import HANG_S, until
from grpc_client import Client

TXN = 'mod("k1") > "0"\n\nput k1 "changed"\nget k1\n\nput k1 "created"\n\n'


def session(t, ctl):
    """The acceptance session: put, get, txn, compaction, snapshot save, restore, start, get."""
    s = t.server().start()
    for i in range(100):
        s.ctl('put', f'/registry/pods/p{i:03}', f'value {i}', ctl=ctl)
    s.ctl('put', 'k1', 'v1', ctl=ctl)
    keys = s.ctl('get', '/registry/', '--prefix', '--keys-only', ctl=ctl)[0].split()
    assert keys == [f'/registry/pods/p{i:03}' for i in range(100)], keys
    out = s.ctl('txn', ctl=ctl, input=TXN)[0]
    assert out.startswith('SUCCESS\n\nOK\n\nk1\nchanged\n'), out
    rev = s.json('get', 'k1', ctl=ctl)['header']['revision']
    assert s.ctl('compaction', str(rev), ctl=ctl)[0] == f'compacted revision {rev}\n'
    _, err, rc = s.ctl('get', 'k1', f'--rev={rev - 1}', ctl=ctl, ok=False)
    assert rc == 1 and 'required revision has been compacted' in err, (rc, err)
    s.ctl('snapshot', 'save', str(t.dir / 'backup.db'), ctl=ctl)
    s.stop()

    peer = 'http://127.0.0.1:%d' % s.peer_port
    t.run([str(t.bin('etcdutl')), 'snapshot', 'restore', str(t.dir / 'backup.db'), '--name', 'm1',
           '--initial-cluster', f'm1={peer}', '--initial-cluster-token', 'again',
           '--initial-advertise-peer-urls', peer, '--data-dir', str(t.dir / 'restored.etcd')])
    r = t.server(data_dir=t.dir / 'restored.etcd', name='m1')
    r.peer_port = s.peer_port
    r.start()
    again = r.ctl('get', '/registry/', '--prefix', '--keys-only', ctl=ctl)[0].split()
    assert again == keys, again
    assert r.ctl('get', 'k1', ctl=ctl)[0] == 'k1\nchanged\n'
    r.ctl('put', 'k2', 'after', ctl=ctl)
    assert r.stop() in (-15, 143)


def test_session_debian_etcdctl(t):
    session(t, 'debian-etcdctl')


def test_session_cairnctl(t):
    session(t, 'cairnctl')


def test_session_restore_by_etcdctl_name(t):
    """Existing runbooks use the deprecated `etcdctl snapshot restore`."""
    s = t.server().start()
    s.ctl('put', 'a', '1')
    s.ctl('snapshot', 'save', str(t.dir / 'b.db'))
    s.stop()
    peer = 'http://127.0.0.1:%d' % s.peer_port
    _, err, _ = t.run([str(t.bin('etcdctl')), 'snapshot', 'restore', str(t.dir / 'b.db'),
                       '--name', 'm1', '--initial-cluster', f'm1={peer}',
                       '--initial-advertise-peer-urls', peer, '--data-dir', str(t.dir / 'r')])
    assert 'Deprecated' in err, err
    r = t.server(data_dir=t.dir / 'r', name='m1')
    r.peer_port = s.peer_port
    r.start()
    assert r.ctl('get', 'a')[0] == 'a\n1\n'


def test_large_responses(t):
    """Responses are complete even if they exceed LIMIT_RESPONSE_BUFFER_BYTES (128 MiB)."""
    s = t.server().start()
    count, size, wait = 140, 1_000_000, '--command-timeout=60s'
    for variant in ('del', 'txn', 'sorted'):
        Client(s.client_port).fill(b'big/', count, b'x' * size, batch=1)
        if variant == 'del':
            out = s.ctl('del', 'big/', '--prefix', '--prev-kv', wait)[0]
        elif variant == 'txn':
            out = s.ctl('txn', input='\nget big/ --prefix\ndel big/ --prefix\n\n\n')[0]
        else:
            out = s.ctl('get', 'big/', '--prefix', '--sort-by=VALUE', wait)[0]
        assert out.count('big/') == count and len(out) > count * size, (variant, len(out), out[:100])
    assert s.json('get', 'big/', '--prefix', '--keys-only')['count'] == count


def test_restart_keeps_everything(t):
    s = t.server().start()
    for i in range(50):
        s.ctl('put', f'k{i}', f'v{i}')
    s.ctl('del', 'k7')
    before = s.json('get', '', '--prefix')
    assert s.stop() in (-15, 143)
    s.start()
    after = s.json('get', '', '--prefix')
    assert before['kvs'] == after['kvs'] and before['count'] == after['count'] == 49
    s.kill()
    s.start()
    assert s.json('get', '', '--prefix')['kvs'] == before['kvs']


def test_defrag_before_the_start(t):
    """Below --bootstrap-defrag-threshold-megabytes, startup only logs a line. Above it, the file shrinks and keeps
    its content.
    """
    s = t.server(args=['--bootstrap-defrag-threshold-megabytes', '1000']).start()
    value = 'x' * 100000
    for i in range(40):
        s.ctl('put', f'k{i}', value)
    s.ctl('put', 'kept', 'value')
    s.ctl('del', 'k', '--prefix')
    rev = s.json('put', 'kept', 'value')['header']['revision']
    s.ctl('compaction', str(rev), '--physical')
    s.stop()
    before = (s.data_dir / 'member' / 'snap' / 'db').stat().st_size
    assert before > 3 << 20 and '"msg":"Skipping defragmentation"' in s.log(), before
    s.args = ['--bootstrap-defrag-threshold-megabytes', '2']
    s.start()
    assert (s.data_dir / 'member' / 'snap' / 'db').stat().st_size < 1 << 20
    assert s.json('get', 'kept')['kvs'][0]['mod_revision'] == rev
    s.kill()
    s.start()
    assert s.ctl('get', '', '--from-key', '--keys-only')[0].split() == ['kept']


def end_under_load(t, end):
    """Stops the server with `end` while clients write. Every acknowledged put must survive the restart."""
    s = t.server(args=['--snapshot-count', '50']).start()
    acknowledged, lock, rng = {}, threading.Lock(), random.Random(1)
    for round_ in range(5):
        stop = threading.Event()

        def load(worker, number):
            i = 0
            while not stop.is_set():
                key, value = f'w{worker}/{rng.randrange(20)}', f'{number}.{i}'
                _, _, rc = s.ctl('put', key, value, '--command-timeout=2s', ok=False)
                if rc == 0:
                    with lock:
                        acknowledged[key] = value
                i += 1

        threads = [threading.Thread(target=load, args=(w, round_)) for w in range(4)]
        for th in threads:
            th.start()
        while len(acknowledged) < 20 * (round_ + 1) and round_ == 0:
            threads[0].join(0.02)
        threads[0].join(0.3)
        end(s)
        stop.set()
        for th in threads:
            th.join()
        s.start()
        for key, value in acknowledged.items():
            got = s.ctl('get', key, '--print-value-only')[0].strip()
            # A later put may have been applied although its response was lost.
            worker_value = [int(x) for x in got.split('.')]
            assert worker_value >= [int(x) for x in value.split('.')], (key, value, got)


def test_kill_under_load(t):
    end_under_load(t, lambda s: s.kill())


def test_stop_under_load(t):
    def stop(s):
        assert s.stop() in (-15, 143)
        assert '"msg":"closed etcd server"' in s.log()

    end_under_load(t, stop)


def test_data_dir_is_locked(t):
    s = t.server().start()
    s.ctl('put', 'a', '1')
    second = t.server(data_dir=s.data_dir)
    second.start(wait=False)
    assert second.process.wait(60) == 1
    assert 'in use' in second.log(), second.log()
    assert s.ctl('get', 'a')[0] == 'a\n1\n'


def test_quota_and_alarm(t):
    s = t.server(args=['--quota-backend-bytes', '1000000']).start()
    value, refused = 'x' * 70000, None  # more than the reserve
    for i in range(200):
        _, err, rc = s.ctl('put', f'k{i}', value, ok=False)
        if rc != 0:
            refused = err
            break
    assert refused and 'etcdserver: mvcc: database space exceeded' in refused, refused
    assert 'alarm:NOSPACE' in s.ctl('alarm', 'list')[0]
    assert s.get('/health')[0] == 503
    assert s.ctl('get', 'k0', '--print-value-only')[0] == value + '\n'
    rev = s.json('get', 'k0')['header']['revision']
    s.ctl('del', 'k', '--prefix')
    s.ctl('compaction', str(rev + 1), '--physical')
    s.ctl('defrag')
    s.ctl('alarm', 'disarm')
    assert s.ctl('alarm', 'list')[0] == ''
    assert s.ctl('put', 'k', 'v')[0] == 'OK\n'


def test_defrag_under_reads(t):
    s = t.server().start()
    for i in range(60):
        s.ctl('put', f'k{i % 5}', 'x' * 5000)
    size = s.json('endpoint', 'status')[0]['Status']['dbSize']
    rev = s.json('get', 'k0')['header']['revision']
    s.ctl('compaction', str(rev), '--physical')
    assert 'Finished defragmenting etcd member' in s.ctl('defrag')[0]
    assert s.json('endpoint', 'status')[0]['Status']['dbSize'] < size
    assert s.json('get', 'k', '--prefix')['count'] == 5
    s.kill()
    s.start()
    assert s.json('get', 'k', '--prefix')['count'] == 5


def test_clients_that_disconnect(t):
    """Stream resets and disconnects during large responses do not affect other clients."""
    s = t.server().start()
    Client(s.client_port).fill(b'big/', 40, b'x' * 30000, batch=1)
    big = pb.RangeRequest(key=b'big/', range_end=b'big0')
    calls = [(big, KV + 'Range'), (big, KV + 'RangeStream'), (b'', MAINTENANCE + 'Snapshot')]
    for i in range(30):
        for call in calls:
            c = h2raw.Peer(s.client_port, window=65535)
            stream = c.call(*call)
            if i % 3 != 0:
                assert c.wait_for_data(stream).data_bytes > 0
            if i % 2 != 0:
                c.reset(stream)
                c.wait(c.call(pb.RangeRequest(key=b'none')))
            c.close()
    c = h2raw.Peer(s.client_port, window=65535)
    for call in calls:
        assert c.wait(c.call(*call)).data_bytes > 40 * 30000, call
    assert s.get('/metrics')[0] == 200
    assert s.stop() in (-15, 143)


def mvcc_counts(s):
    text = s.get('/metrics')[1]
    return {k: int(re.search(rf'^etcd_mvcc_{k}_total (\d+)$', text, re.M).group(1))
            for k in ('put', 'range', 'delete', 'txn')}


def test_http_endpoints_and_counters(t):
    s = t.server().start()
    assert s.get('/health') == (200, '{"health":"true","reason":""}')
    assert s.get('/livez') == (200, 'ok\n') and s.get('/readyz') == (200, 'ok\n')
    assert '[+]linearizable_read ok' in s.get('/readyz?verbose')[1]
    assert s.get('/readyz/serializable_read')[0] == 200 and s.get('/readyz/bogus')[0] == 404
    assert s.get('/version') == (
        200, '{"etcdserver":"3.7.1","etcdcluster":"3.7.0","storage":"3.7.0"}')
    before = mvcc_counts(s)
    s.ctl('put', 'k', 'value')
    s.ctl('put', 'k', 'value', '--prev-kv')
    s.ctl('get', 'k')
    s.ctl('del', 'k')
    s.ctl('txn', input='\nput a 1\nput b 2\nget a\n\n\n')
    grown = {k: v - before[k] for k, v in mvcc_counts(s).items()}
    assert grown == {'put': 4, 'range': 3, 'delete': 1, 'txn': 2}, grown
    status, text = s.get('/metrics')
    assert status == 200 and 'etcd_server_has_leader 1' in text, text[:500]
    assert s.get('/nothing') == (404, '404 page not found\n')
    assert s.get('/health', method='POST')[0] == 405


def test_hash_and_status(t):
    s = t.server().start()
    for k, v in [('foo', '1'), ('foo', '2'), ('bar', '1')]:
        s.ctl('put', k, v)
    s.ctl('del', 'bar')
    s.ctl('put', 'baz', '1')
    s.ctl('put', 'foo', '3')
    s.ctl('del', 'foo')
    s.ctl('put', 'q', '1')
    s.ctl('put', 'foo', '4')
    s.ctl('put', 'bar', '9')

    def hashkv(rev):
        row = s.json('endpoint', 'hashkv', '--rev', str(rev))[0]['HashKV']
        return row['hash'], row['compact_revision']
    assert hashkv(5) == (3223888553, -1) and hashkv(11) == (162030792, -1)
    s.ctl('compaction', '8', '--physical')
    assert hashkv(8) == (4040846227, -1)
    # Peers and backup proofs get the hash of the stored records, as from 0.2.0.
    request = urllib.request.Request(f'http://127.0.0.1:{s.peer_port}/members/hashkv', data=b'{"revision":8}', method='GET')
    with urllib.request.urlopen(request, timeout=HANG_S) as r:
        assert json.load(r)['hash'] == 1645425002
    assert hashkv(9) == (1833930795, 8) and hashkv(11) == (437712208, 8)
    s.stop()
    s.start()
    assert hashkv(8) == (1645425002, 8) and hashkv(10) == (3766724399, 8)


def test_foreign_files_in_the_data_directory_are_kept(t):
    s = t.server(args=['--snapshot-count=2', '--max-snapshots=1']).start()
    s.stop()
    zero = '0' * 16
    directories = ['snap/tmp', 'snap/tmp1', 'snap/db.tmp.1', f'snap/{zero}.snap.db', f'snap/{zero}-{zero}.snap', 'wal/old']
    names = [f'{d}/file' for d in directories] + ['snap/tmp.mine.snap', 'snap/db.tmp.mine', 'wal/copy.wal']
    paths = [s.data_dir / 'member' / name for name in names]
    for path in paths:
        path.parent.mkdir(exist_ok=True)
        path.write_text('mine')
    s.start()
    until('a purge', lambda: s.ctl('put', 'a', '1') and '"purged"' in s.log())
    s.stop()
    assert all(path.read_text() == 'mine' for path in paths)
    assert 'failed to' not in s.log()
