# SPDX-License-Identifier: Apache-2.0
"""Checks that etcd can restore backups written by --backup-to.

A base backup decompressed with `zstd -d`, and a recovery point fetched with `backup get`, are both snapshot files.
etcdutl 3.5, 3.6 and 3.7 must restore them, and the matching etcd must serve the original data.
"""
import shutil
import subprocess

import reference
from cairn_test import Skip, until


def restore_and_read(t, tools, version, file, name):
    """Restores `file` with etcdutl, starts etcd on the result and returns its key-value pairs."""
    s = t.server(name=f'{name}-{version}', binary=tools['etcd'])
    t.run([str(tools['etcdutl']), 'snapshot', 'restore', str(file), '--name', s.name, '--data-dir', str(s.data_dir),
           '--initial-cluster', f'{s.name}=http://127.0.0.1:{s.peer_port}',
           '--initial-advertise-peer-urls', f'http://127.0.0.1:{s.peer_port}'])
    s.start()
    out = s.json('get', 'k', '--prefix')['kvs']
    # etcd derives a key's next version from its index, so a put checks that the history was restored correctly.
    before = s.json('get', 'k1')['kvs'][0]
    s.ctl('put', 'k1', 'more')
    after = s.json('get', 'k1')['kvs'][0]
    assert after['version'] == before['version'] + 1, (before, after)
    assert after['create_revision'] == before['create_revision'], (before, after)
    s.stop()
    return out


def test_etcd_restores_cairn_backups(t):
    if shutil.which('zstd') is None:
        raise Skip('zstd is not installed')
    store = t.dir / 'store'
    store.mkdir()
    args = ['--backup-to', f'file://{store}', '--backup-interval', '1s']
    for version in reference.VERSIONS:
        tools = reference.programs(t.build, version)
        shutil.rmtree(store)
        store.mkdir()
        # etcd creates the data directory, so that the backup has a storage version that this etcd accepts.
        first = t.server(name=f'first-{version}', binary=tools['etcd']).start()
        for i in range(3):
            first.ctl('put', f'k{i}', 'old')
        first.stop()
        s = t.server(name=first.name, data_dir=first.data_dir, args=args)
        s.client_port, s.peer_port = first.client_port, first.peer_port
        s.start()
        pieces = until('a base backup', lambda: sorted(store.glob('*/image/*/*.zst')))
        in_base_backup = s.json('get', 'k', '--prefix')['kvs']
        for i in range(5):
            s.ctl('put', 'k1', f'new{i}')
        s.ctl('del', 'k2')
        s.ctl('put', 'k2', 'again')
        now = s.json('get', 'k', '--prefix')['kvs']
        s.stop()
        image = t.dir / f'image-{version}.db'
        with open(image, 'wb') as f:
            subprocess.run(['zstd', '-dcq', *map(str, pieces)], stdout=f, check=True)
        assert restore_and_read(t, tools, version, image, 'image') == in_base_backup, version
        point = t.dir / f'point-{version}.db'
        t.run([str(t.bin('cairnctl')), 'backup', 'get', str(point), f'file://{store}'])
        assert restore_and_read(t, tools, version, point, 'point') == now, version
