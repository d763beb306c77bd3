# SPDX-License-Identifier: Apache-2.0
"""Disaster recovery under two kube-apiservers.

All members lose their data and are restored from a backup. Every informer cache must become correct again, although
no controller is restarted and one apiserver keeps running throughout.
"""
import time
import types

import cluster
import reference
from cairn_test import HANG_S, until
from cluster import Cluster
from control_plane import ApiServer, Informers, apiserver_program
from installed import Installed
from kube_node import network_of
from kube_objects import OBJECTS, Writer, assert_caches_match_store, check_printed_restore, stored
from machines import ADDRESSES, ADMIN
from own_unit import OwnUnits


def run_scenario(t, c, save, restore_cluster):
    """save() ensures that a backup exists. Later writes are lost, and the informers must discard them."""
    apis = [ApiServer(t, c.members) for _ in range(2)]
    informers = [Informers(api) for api in apis]
    writers = [Writer(api, i * OBJECTS) for i, api in enumerate(apis)]
    for w in writers:
        w.wait_for_writes(3 * OBJECTS)
    save()
    for w in writers:
        w.wait_for_writes()
    cluster.lose(c.members)
    apis[1].process.kill()  # the other apiserver keeps running
    apis[1].process.wait(HANG_S)
    restore_cluster()
    back = time.monotonic()
    apis[1].start()
    for w in writers:
        w.wait_for_writes()
        print(f'  writes resume after {time.monotonic() - back:.1f} s')
    for w in writers:
        w.end()
    assert_caches_match_store(c, informers)
    assert c.json('get', 'x')['header']['revision'] > 10 ** 9


def test_informers_recover_after_snapshot_restore(t):
    apiserver_program(t)
    c = Cluster(t, is_tls=True)
    c.start()

    def restore_cluster():
        c.token = 'another'
        for m in c.members:
            t.run([t.bin('cairnutl'), 'snapshot', 'restore', 'snap.db', '--data-dir', m.data_dir, '--name', m.name,
                   '--initial-cluster', c.initial_cluster(), '--initial-cluster-token', c.token,
                   '--initial-advertise-peer-urls', m.peer_url, '--bump-revision', '1000000000', '--mark-compacted'])
        c.start()
    run_scenario(t, c, lambda: c.ctl('snapshot', 'save', 'snap.db', members=c.members[:1]), restore_cluster)


def etcd_snapshot(t, r):
    """Has etcd load snapshot.db and save it as etcd.db."""
    etcd = t.reference('3.7')
    server = t.server(binary=etcd['etcd'])
    t.run([etcd['etcdutl'], 'snapshot', 'restore', r.site.shared / 'snapshot.db', '--data-dir', server.data_dir])
    t.run([etcd['etcdctl'], '--endpoints', server.start().url, 'snapshot', 'save', r.site.shared / 'etcd.db'])
    server.stop()


def test_informers_recover_after_each_cairnctl_restore(t):
    apiserver_program(t)  # first, because the machines' network allows no download
    reference.kube_client(t.build)
    t.reference('3.7')
    r = Installed(t)
    r.start_all()
    with r.network():
        api = ApiServer.on_machines(r)
        informers = [Informers(api)]

        def write(first):
            writer = Writer(api, first * OBJECTS)
            writer.wait_for_writes(4 * OBJECTS)
            writer.end()
            r.assert_equal()
            r.admin('cairnctl backup wait')
            return stored(r, 'pods')

        saved = write(0)
        r.admin('cairnctl snapshot save snapshot.db')
        etcd_snapshot(t, r)
        at_time, target = write(1), r.quiet_time()
        for n, (source, lost, expected) in enumerate((
                ('snapshot.db', (), saved), (f'--to {target}', (), at_time), ('etcd.db', (), saved),
                ('--from-disk', ('m2', 'm3'), None), ('--to latest', r.members, None))):
            newest, revision = write(2 + n), r.revision()
            r.lose(*lost, restarts=len(lost) == 3)
            r.restore(f'cairnctl restore {source}', () if len(lost) == 3 else ('m2', 'm3'))
            assert stored(r, 'pods') == (expected or newest) and r.revision() > revision + 10 ** 9
            assert_caches_match_store(r, informers)
            until('the backup is green', lambda: r.admin('cairnctl backup status', ok=False)[2] == 0)


def test_the_printed_commands_restore_own_units_of_etcd(t):
    apiserver_program(t)
    reference.kube_client(t.build)
    c = OwnUnits(t, t.reference('3.5')['etcd'])
    c.wait()
    members = [types.SimpleNamespace(url=f'https://{ADDRESSES[m.name]}:2379', cluster=c) for m in c.machines]
    with network_of(c.site[ADMIN]):
        api = ApiServer(t, members, ['--advertise-address', ADDRESSES[ADMIN]])
        check_printed_restore(c, api, [Informers(api)], c.lose_data)
