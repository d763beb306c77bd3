# SPDX-License-Identifier: Apache-2.0
"""Runs each command of cluster_commands.txt on two three-member TLS clusters and compares the output.

The first test runs etcdctl 3.7 against Cairn and etcd 3.7. The second runs cairnctl and etcdctl, each against etcd
3.7.

The clusters are created independently, so member IDs and the order of member lists differ. IDs are replaced by ID1,
ID2 and ID3, and output lines are sorted. Member 1 is the initial leader.
"""
import pathlib
import re
import subprocess
import time

import pytest

import side_by_side
from cairn_test import HANG_S
from cluster import Cluster
from server_pair import etcd_programs

HERE = pathlib.Path(__file__).resolve().parent
VERSION = '3.7'
INITIAL_CLUSTER = re.compile(r'(?<=ETCD_INITIAL_CLUSTER=")[^"]*')


class ClusterSide(side_by_side.Side):
    def __init__(self, t, binary, tools):
        self.cluster = c = Cluster(t, 3, is_tls=True, binary=binary).start()
        # A certificate and key from an untrusted CA, with a different key type.
        subprocess.run(['openssl', 'req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-subj', '/CN=other', '-keyout',
                        str(c.certs / 'other.key'), '-out', str(c.certs / 'other.crt')], check=True,
                       capture_output=True, timeout=HANG_S)
        super().__init__(tools, c.members[0], t.dir)
        self.endpoint = ','.join(m.url for m in c.members)
        self.names = {}
        self.kept['certs'] = str(c.certs)
        for number, m in enumerate(c.members, 1):
            self.add_member(number, m)
        self.env.update(ETCDCTL_CACERT=f'{c.certs}/ca.crt', ETCDCTL_CERT=f'{c.certs}/client.crt',
                        ETCDCTL_KEY=f'{c.certs}/client.key')
        self.server('lead', 1)

    def add_member(self, number, m):
        member_id = self.cluster.status([m])[m.url]['header']['member_id']
        self.kept.update({f'c{number}': m.url, f'plain{number}': m.url.replace('https', 'http'),
                          f'host{number}': m.endpoint, f'id{number}': f'{member_id:x}'})
        self.names.update({f'{member_id:x}': f'ID{number}', str(member_id): f'ID{number}',
                           str(m.client_port): f'CLIENT{number}', str(m.peer_port): f'PEER{number}'})

    def mask(self, text):
        for value, name in self.names.items():
            text = re.sub(rf'(?<!\d){value}(?!\d)', name, text)  # a hash can contain the digits of a port
        text = INITIAL_CLUSTER.sub(lambda m: ','.join(sorted(m.group(0).split(','))), text)
        text = re.sub(' +ID', ' ID', super().mask(text))  # short IDs are padded with spaces
        return '\n'.join(sorted(text.split('\n')))

    def server(self, action, number):
        m = self.cluster.members[int(number) - 1]
        {'start': m.start, 'stop': m.stop, 'lead': lambda: self.lead(m, number)}[action]()

    def lead(self, m, number):
        self.cluster.wait()
        end = time.monotonic() + HANG_S
        while self.cluster.leader() is not m:
            assert time.monotonic() < end, f'member {number} did not become leader'
            self.cluster.ctl('move-leader', self.kept[f'id{number}'], members=[self.cluster.leader()], ok=False)


def compare(sides, pair):
    equal = errors = allowed = 0
    different = []
    for row in side_by_side.read_list(HERE / 'cluster_commands.txt'):
        if isinstance(row, float):
            time.sleep(row)
        elif isinstance(row, list):
            for s in sides:
                s.server(*row)
        else:
            views, rc = side_by_side.run_row(sides, row, False)
            equal += views[0] == views[1]
            errors += views[0] == views[1] and rc != 0
            if views[0] != views[1] and row.may_differ(pair):
                allowed += 1
            elif views[0] != views[1] or 'HANGS' in views[0]:
                different.append(f'line {row.number}: {row.line}\n--- ours\n{views[0]}--- theirs\n{views[1]}')
    print(f'{equal} equal ({errors} of them errors), {allowed} may differ, {len(different)} different', flush=True)
    assert not different, '\n'.join(different)


@pytest.mark.nightly
def test_cairn_cluster_matches_etcd(t):
    etcd = etcd_programs(t, VERSION)
    compare([ClusterSide(t.part('ours'), None, etcd), ClusterSide(t.part('theirs'), etcd['etcd'], etcd)], 'servers')


def test_cairnctl_matches_etcdctl(t):
    etcd = etcd_programs(t, VERSION)
    ours = {'etcdctl': t.bin('etcdctl')}
    compare([ClusterSide(t.part('ours'), etcd['etcd'], ours), ClusterSide(t.part('theirs'), etcd['etcd'], etcd)], 'tools')
