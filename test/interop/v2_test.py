"""Checks that Cairn rejects etcd v2 API data, in a data directory or in a cluster, without destroying it."""
import hashlib
import urllib.request

import reference
from cairn_test import HANG_S, until
from cluster import Cluster, Member
from v2_data import KEYS, fill, v2

REFUSAL = 'detected disallowed custom content in v2store'
SKIP_CHECK = '--v2-deprecation=write-only-skip-check'


def etcd_3_5(t):
    return str(reference.programs(t.build, '3.5')['etcd'])


def put_v3(server, count):
    for _ in range(count):
        request = urllib.request.Request(f'{server.url}/v3/kv/put', data=b'{"key":"YQ==","value":"Yg=="}')
        urllib.request.urlopen(request, timeout=HANG_S).close()


def fingerprint(directory):
    return {p: (p.stat().st_mtime_ns, p.is_file() and hashlib.sha256(p.read_bytes()).digest())
            for p in [directory, *directory.rglob('*')]}


def expect_refusal(server):
    assert server.process.wait(HANG_S) == 1, server.log()[-2000:]
    assert REFUSAL in server.log() and SKIP_CHECK in server.log(), server.log()[-2000:]


def start_as(server, binary, args, wait=True):
    server.binary, server.args = str(binary), args
    return server.start(wait=wait)


def check_directory(t, is_in_snapshot):
    etcd, wal = etcd_3_5(t), f'--wal-dir={t.dir / "data/wal"}'
    s = t.server(data_dir=t.dir / 'data')
    start_as(s, etcd, [wal, '--enable-v2', '--snapshot-count=' + ('5' if is_in_snapshot else '100000')])
    fill(s)
    put_v3(s, 20)
    s.kill()
    before = fingerprint(s.data_dir)
    for name, args in (('cairn', []), ('etcd', ['--force-new-cluster'])):
        expect_refusal(start_as(s, t.bin(name), [wal, *args], wait=False))
        assert fingerprint(s.data_dir) == before
    _, err, rc = t.run([str(t.bin('etcdutl')), 'check', 'v2store', f'--data-dir={s.data_dir}', wal], ok=False,
                       env={'CAIRN_COMPATIBILITY_VERSION': '3.5'})
    assert rc == 1 and REFUSAL in err and fingerprint(s.data_dir) == before
    assert ('found in the raft snapshot' if is_in_snapshot else 'found in the WAL') in s.log()
    start_as(s, etcd, [wal, '--enable-v2'])
    assert len(v2(s, 'GET', 'dir')['node']['nodes']) == KEYS
    return s, wal


def test_rejects_v2_keys_in_wal(t):
    s, wal = check_directory(t, is_in_snapshot=False)
    s.stop()
    start_as(s, t.bin('cairn'), [wal, SKIP_CHECK])
    assert s.ctl('get', 'a')[0] == 'a\nb\n' and 'which is discarded' in s.log()


def test_rejects_v2_keys_in_snapshot_until_deleted(t):
    s, wal = check_directory(t, is_in_snapshot=True)
    v2(s, 'DELETE', 'dir?recursive=true')
    s.stop()
    start_as(s, etcd_3_5(t), [wal, '--enable-v2', '--snapshot-count=1'])
    put_v3(s, 3)
    v2(s, 'GET', '?quorum=true')  # a log entry of the v2 API, but no data
    s.stop()
    assert start_as(s, t.bin('cairn'), [wal]).ctl('get', 'a')[0] == 'a\nb\n'


def test_rejects_v2_keys_despite_corrupt_snapshot(t):
    """etcd recovers the keys from an older snapshot, or from the start of the WAL."""
    s, wal = check_directory(t, is_in_snapshot=True)
    s.stop()
    for path in sorted((s.data_dir / 'member/snap').glob('*.snap'), reverse=True):
        path.write_bytes(b'garbage')
        expect_refusal(start_as(s, t.bin('cairn'), [wal], wait=False))


def check_join(t, by_snapshot):
    c = Cluster(t, size=1, binary=etcd_3_5(t))
    first = c.members[0]
    first.args = ['--enable-v2', '--unsafe-no-fsync', '--snapshot-count=' + ('100' if by_snapshot else '100000')]
    c.start()
    fill(first)
    put_v3(first, 5300 if by_snapshot else 1)  # etcd keeps 5,000 entries before its snapshot
    joiner = Member(c, 'm2')
    c.ctl('member', 'add', 'm2', '--learner', f'--peer-urls={joiner.peer_url}')
    c.members.append(joiner)
    joiner.initial = ('existing', c.initial_cluster())
    for _ in range(2):
        expect_refusal(joiner.start())
    assert ('sending database snapshot' in first.log()) == by_snapshot
    assert 'ready to serve client requests' not in joiner.log()
    assert len(v2(first, 'GET', 'dir')['node']['nodes']) == KEYS
    joiner.args = [SKIP_CHECK]
    joiner.start()
    until('the learner serves', lambda: c.ctl('get', 'a', '--consistency=s', members=[joiner], ok=False)[0] == 'a\nb\n')


def test_joiner_rejects_v2_keys_in_log(t):
    check_join(t, by_snapshot=False)


def test_joiner_rejects_v2_keys_in_snapshot(t):
    check_join(t, by_snapshot=True)


def test_stops_at_first_v2_write_in_mixed_cluster(t):
    """Cairn stops, and etcd finds the key in Cairn's directory."""
    etcd = etcd_3_5(t)
    c = Cluster(t, binary=[etcd, etcd, None])
    first, second, ours = c.members
    first.args = second.args = ['--enable-v2']
    c.start()
    if c.leader() is ours:
        c.ctl('move-leader', f'{c.status([first])[first.url]["header"]["member_id"]:x}', members=[ours])
    v2(first, 'PUT', 'key', b'value=v')
    expect_refusal(ours)
    expect_refusal(ours.start())
    start_as(ours, etcd, ['--enable-v2'])
    c.wait()
    assert v2(ours, 'GET', 'key')['node']['value'] == 'v'
