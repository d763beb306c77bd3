# SPDX-License-Identifier: Apache-2.0
"""Starts two servers on copies of a data directory created by etcd.

IDs, term and revisions are equal on both, and Cairn adopts the directory's compatibility version.
"""
import json
import shutil
import time

import reference
from cairn_test import HANG_S, Skip


def etcd_programs(t, version):
    if version == '3.4':
        return {'etcd': t.bin('debian-etcd'), 'etcdctl': t.bin('debian-etcdctl')}
    try:
        return reference.programs(t.build, version)
    except reference.Missing as e:
        raise Skip(str(e))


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
