"""Tests the peer transport against etcd 3.5, 3.6 and 3.7.

peer_member contains only Raft and src/member/peer. It joins a running etcd, receives its log, votes, leads, is
disconnected and is removed. The cluster has two voters, so every commit proves that messages from peer_member reach
etcd.
"""
import subprocess
import threading
import time

import pytest

import reference
from cairn_test import HANG_S, free_port
from peer_requests import compare_rejections


def programs(t, version):
    return reference.programs(t.build, version)


class Node:
    """A running peer_member process and its output."""

    def __init__(self, t, member_id, cluster_id, level, port, peers):
        self.t, self.id, self.lines = t, member_id, []
        snap = t.dir / f'snap-{port}'
        snap.mkdir(exist_ok=True)
        log = open(t.dir / f'node-{port}.log', 'ab')
        self.process = subprocess.Popen(
            [str(t.build / 'test/interop/peer_member'), f'{member_id:x}', f'{cluster_id:x}', level,
             f'127.0.0.1:{port}', str(snap), *[f'{i:x}={url}' for i, url in peers.items()]],
            stdout=subprocess.PIPE, stderr=log, text=True)
        log.close()
        t.processes.append(self.process)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for line in self.process.stdout:
            self.lines.append(line.split())

    def wait(self, description, cond):
        end = time.monotonic() + HANG_S
        while time.monotonic() < end:
            if cond():
                return
            assert self.process.poll() is None, f'peer_member exited with status {self.process.returncode}'
            time.sleep(0.02)
        raise AssertionError(f'no {description}; last lines: {self.lines[-5:]}')

    def keys(self):
        """Returns the keys of the applied puts, in order."""
        out = []
        for line in list(self.lines):
            if line[0] == 'applied' and len(line) == 5:
                data = bytes.fromhex(line[4])
                at = data.find(b'key')
                if at >= 0:
                    out.append(data[at:at + 8].decode())
        return out

    def leader(self):
        found = [line[1] for line in list(self.lines) if line[0] == 'leader']
        return int(found[-1], 16) if found else 0

    def stop(self):
        self.process.terminate()
        self.process.wait(HANG_S)
        assert self.process.returncode == 0, self.process.returncode


def put(server, ctl, first, count):
    for k in range(first, first + count):
        server.ctl('put', f'key{k:05d}', f'value-{k}', ctl=ctl)


def put_many(server, ctl, first, count):
    ops = '\n'.join(f'put key{k:05d} {"x" * 2000}' for k in range(first, first + count))
    server.ctl('txn', ctl=ctl, input=f'\n{ops}\n\n\n')


def names(first, count):
    return [f'key{k:05d}' for k in range(first, first + count)]


def add(server, ctl, port, *args):
    """Adds a member. Returns (its ID, the cluster ID, {ID: peer URL} of the other members)."""
    url = f'http://127.0.0.1:{port}'
    found = server.json('member', 'add', 'ours', f'--peer-urls={url}', *args, ctl=ctl)
    cluster = found['header']['cluster_id']
    new = [m['ID'] for m in found['members'] if m['peerURLs'] == [url]][0]
    return new, cluster, {m['ID']: m['peerURLs'][0] for m in found['members'] if m['ID'] != new}


def join_etcd(t, version):
    p = programs(t, version)
    theirs = t.server(binary=p['etcd'], name='theirs').start()
    ctl = str(p['etcdctl'])
    put(theirs, ctl, 0, 5)
    port = free_port()
    new, cluster, peers = add(theirs, ctl, port)
    node = Node(t, new, cluster, version, port, peers)
    node.wait('replication of the existing log', lambda: node.keys() == names(0, 5))
    return theirs, ctl, node, port, cluster, peers


def check_replication(t, version):
    theirs, ctl, node, port, cluster, peers = join_etcd(t, version)
    other = list(peers)[0]
    assert node.leader() == other
    # With two voters, etcd now needs peer_member's acknowledgments to commit.
    put(theirs, ctl, 5, 20)
    put_many(theirs, ctl, 25, 100)
    node.wait('new entries', lambda: node.keys()[-1] == 'key00025' or len(node.keys()) >= 26)

    # peer_member becomes leader, so etcd forwards proposals and reads to it.
    theirs.ctl('move-leader', f'{node.id:x}', ctl=ctl)
    node.wait('leadership', lambda: node.leader() == node.id)
    put(theirs, ctl, 200, 20)
    node.wait('forwarded puts', lambda: node.keys()[-20:] == names(200, 20))
    assert theirs.ctl('get', 'key00219', ctl=ctl)[0].split() == ['key00219', 'value-219']

    # etcd restarts. The streams must reconnect and no entry may be lost.
    theirs.kill()
    time.sleep(1)
    theirs.start(wait=False)
    theirs.wait_listening()
    end = time.monotonic() + HANG_S
    while theirs.ctl('put', 'key00300', 'x', ctl=ctl, ok=False)[2] != 0:
        assert time.monotonic() < end
    node.wait('entries after its restart', lambda: 'key00300' in node.keys())

    # peer_member has no persistent state, so it must not restart under the same ID. Remove it instead.
    theirs.ctl('member', 'remove', f'{node.id:x}', ctl=ctl, ok=False)
    node.stop()


def check_removal(t, version):
    theirs, ctl, node, port, cluster, peers = join_etcd(t, version)
    time.sleep(5)  # etcd rejects membership changes until its peers have been connected for 5 s
    theirs.ctl('member', 'remove', f'{node.id:x}', ctl=ctl)
    put(theirs, ctl, 100, 3)
    node.stop()
    again = Node(t, node.id, cluster, version, port, peers)
    again.wait('410', lambda: ['removed'] in again.lines)
    again.stop()


def check_rejections(t, version):
    theirs, ctl, node, port, cluster, peers = join_etcd(t, version)
    compare_rejections(cluster, [(theirs.peer_port, list(peers)[0]), (port, node.id)])
    node.stop()


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_replicates_and_leads(t, version):
    check_replication(t, version)


@pytest.mark.parametrize('version', ['3.5', '3.7'])
def test_removed_member_gets_410(t, version):
    check_removal(t, version)


def test_rejections_match_etcd_3_6(t):
    check_rejections(t, '3.6')
