# SPDX-License-Identifier: Apache-2.0
"""Starts two servers on copies of a data directory created by etcd.

IDs, term and revisions are equal on both, and Cairn adopts the directory's compatibility version.
"""
import json
import shutil
import time

import reference
from cairn_test import HANG_S


def etcd_programs(t, version):
    if version == '3.4':
        return {'etcd': t.bin('debian-etcd'), 'etcdctl': t.bin('debian-etcdctl')}
    return reference.programs(t.build, version)


def two_servers(t, etcd, second, *args):
    """Returns [a server that runs the binary `second`, a server that runs `etcd`]. Both get `args`."""
    first = t.server(binary=etcd, name='origin').start()
    first.ctl('member', 'list')
    end = time.monotonic() + HANG_S
    while json.loads(first.get('/version')[1])['etcdcluster'] in ('not_decided', '3.0.0'):
        assert time.monotonic() < end, 'timed out waiting for the cluster version'
        time.sleep(0.05)
    first.stop()
    servers = []
    for name, binary in (('second', second), ('etcd', etcd)):
        copy = t.dir / f'{name}.etcd'
        shutil.copytree(first.data_dir, copy)
        s = t.server(binary=binary, data_dir=copy, name='origin', args=args)
        s.log_path = t.dir / f'{name}.log'
        servers.append(s.start())
    return servers


class Tally:
    def __init__(self, suite_name):
        self.suite_name, self.equal, self.failed, self.skipped = suite_name, 0, [], 0

    def add(self, name, ours, theirs):
        if ours == theirs:
            self.equal += 1
        else:
            self.failed.append(f'{name}\n   cairn: {ours}\n   etcd:  {theirs}')

    def done(self):
        print(f'{self.suite_name}: {self.equal} equal, {len(self.failed)} different, '
              f'{self.skipped} skipped', flush=True)
        assert not self.failed, '\n'.join(self.failed[:20])


def start_pair(t, version, *args):
    ours, theirs = two_servers(t, etcd_programs(t, version)['etcd'], t.bin('cairn'), *args)
    for s in (ours, theirs):
        s.leases = set()
    return ours, theirs
