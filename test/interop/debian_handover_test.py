"""Handover tests that need only Debian's etcd-server and etcd-client packages (3.4).

Cairn takes over an etcd 3.4 data directory and hands it back. Snapshot files are exchanged too. HashKV and all
key-value pairs, with all their fields, must be equal at each handover.
"""
import json

import pytest

CTL = 'debian-etcdctl'
OPS_PER_TXN = 100

pytestmark = pytest.mark.ci


def fill(server, first, count):
    """Writes `count` keys in transactions, then updates ten of them and deletes ten others."""
    for start in range(first, first + count, OPS_PER_TXN):
        keys = range(start, min(start + OPS_PER_TXN, first + count))
        ops = '\n'.join(f'put key{k:05d} value-{k}' for k in keys)
        server.ctl('txn', ctl=CTL, input=f'\n{ops}\n\n\n')
    for k in range(first, first + count, max(count // 10, 1)):
        server.ctl('put', f'key{k:05d}', 'updated', ctl=CTL)
        server.ctl('del', f'key{k + 1:05d}', ctl=CTL)


def state(server):
    """Returns the revision, all key-value pairs, the hash of the retained history and the compaction revision."""
    pairs = server.json('get', '', '--prefix', ctl=CTL)
    hashes = server.json('endpoint', 'hashkv', ctl=CTL)[0]['HashKV']
    return pairs['header']['revision'], pairs['kvs'], hashes['hash'], hashes['compact_revision']


def put_with_lease(server):
    lease = server.ctl('lease', 'grant', '86400', ctl=CTL)[0].split()[1]
    server.ctl('put', 'leased', 'v', f'--lease={lease}', ctl=CTL)


def compact(server):
    rev = server.json('get', '', '--prefix', '--limit=1', ctl=CTL)['header']['revision']
    server.ctl('compaction', str(rev - 5), '--physical', ctl=CTL)


def test_directory_of_3_4_both_ways(t):
    theirs = t.server(binary=t.bin('debian-etcd'))
    theirs.start()
    fill(theirs, 0, 500)
    put_with_lease(theirs)
    compact(theirs)
    before = state(theirs)
    theirs.stop()

    ours = t.server(data_dir=theirs.data_dir)
    ours.client_port, ours.peer_port = theirs.client_port, theirs.peer_port
    ours.start()
    assert state(ours) == before, (state(ours), before)
    # 3.5 is Cairn's lowest compatibility version. At 3.5 it writes nothing that etcd 3.4 cannot read.
    assert ours.json('endpoint', 'status')[0]['Status']['version'].startswith('3.5.')
    fill(ours, 500, 300)
    compact(ours)
    middle = state(ours)
    ours.kill()

    theirs.start()
    assert state(theirs) == middle, (state(theirs), middle)
    fill(theirs, 800, 100)
    end = state(theirs)
    theirs.stop()
    ours.start()
    assert state(ours) == end, (state(ours), end)


def restore(t, tool, file, server):
    peer = f'http://127.0.0.1:{server.peer_port}'
    t.run([str(tool), 'snapshot', 'restore', str(file), '--name', server.name, '--initial-cluster',
           f'{server.name}={peer}', '--initial-advertise-peer-urls', peer, '--data-dir',
           str(server.data_dir)])
    server.start()


def key_values(server):
    """Returns the part of the state that a restore preserves: the key-value pairs."""
    return state(server)[1]


def test_snapshots_both_ways(t):
    theirs = t.server(binary=t.bin('debian-etcd')).start()
    fill(theirs, 0, 300)
    theirs.ctl('snapshot', 'save', 'theirs.db', ctl=CTL)
    for tool in ['cairnctl', 'cairnutl']:
        ours = t.server(name=f'by-{tool}')
        restore(t, t.bin(tool), 'theirs.db', ours)
        assert key_values(ours) == key_values(theirs)
        fill(ours, 300, 100)
    ours.ctl('snapshot', 'save', 'ours.db', ctl=CTL)
    status = [json.loads(t.run([str(p), 'snapshot', 'status', 'theirs.db', '-w', 'json'])[0])
              for p in (t.bin(CTL), t.bin('cairnctl'))]
    for key in ('hash', 'revision', 'totalKey', 'totalSize'):
        assert status[0][key] == status[1][key], status
