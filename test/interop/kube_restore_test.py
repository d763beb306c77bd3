# SPDX-License-Identifier: Apache-2.0
"""Disaster recovery under two kube-apiservers.

All members lose their data and are restored from a backup. Every informer cache must become correct again, although
no controller is restarted and one apiserver keeps running throughout.
"""
import time

import cluster
from backups import fast_cluster, wait_for_revision
from cairn_test import HANG_S
from cluster import Cluster
from control_plane import ApiServer, Informers, apiserver_program
from kube_objects import OBJECTS, Writer, assert_caches_match_store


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


def test_informers_recover_after_automatic_restore(t):
    apiserver_program(t)
    c, url = fast_cluster(t, is_tls=True)
    c.start()

    def restore_cluster():
        for m in c.members:
            m.env = {'ETCD_RESTORE': 'latest'}
            m.start()
        c.wait()
    run_scenario(t, c, lambda: wait_for_revision(t, url, c.json('get', 'x')['header']['revision']), restore_cluster)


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
