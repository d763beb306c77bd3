# SPDX-License-Identifier: Apache-2.0
"""The loss of a site under a real kube-apiserver. `pytest -s` prints the lost writes and the time to recover.

The apiserver and the informers keep running, and reach the store through an address that is moved to the standby.
"""
import threading
import time
import types

from cairn_test import HANG_S, until
from cluster import Cluster
from control_plane import NS, ApiServer, Informers, config_map
from grpc_client import Client
from kube_objects import OBJECTS, Writer, assert_caches_match_store
from standby import Relay

QUOTA = f'--quota-backend-bytes={8 << 30}'
COPY_S = 10 * HANG_S  # for the download of the database


def create_until_lost(api, is_lost, acknowledged):
    """Appends (name, time) of each acknowledged ConfigMap."""
    for i in range(1000, 9999):
        if api.call('POST', f'{NS}/configmaps', config_map(i, i))[0] != 201 or is_lost.is_set():
            return
        acknowledged.append((f'cm-{i:04}', time.monotonic()))
        time.sleep(0.01)


def test_site_loss(t):
    site = Cluster(t, binary=str(t.reference('3.7')['etcd']), args=[QUOTA]).start()
    caller = Client(site.leader().client_port)
    for i in range(1000):
        caller.put(b'/ballast/%d' % i, b'x' * 1_000_000)
    urls = ','.join(m.url for m in site.members)
    s = t.server(name='standby', args=[f'--standby-of={urls}', QUOTA]).start(wait=False)
    s.wait_ready(COPY_S)
    address = Relay(t, site.members[0].client_port)
    api = ApiServer(t, [types.SimpleNamespace(url=f'http://127.0.0.1:{address.port}')])
    informers, writer = Informers(api), Writer(api, 0)
    writer.wait_for_writes(3 * OBJECTS)
    is_lost, acknowledged = threading.Event(), []
    threading.Thread(target=create_until_lost, args=(api, is_lost, acknowledged), daemon=True).start()
    until('writes are acknowledged', lambda: len(acknowledged) >= 150)
    size = s.json('endpoint', 'status')[0]['Status']['dbSize']

    for m in site.members:
        m.process.kill()
    lost_at = time.monotonic()
    is_lost.set()
    s.ctl('standby', 'promote', '--force', '--yes')
    promoted_s = time.monotonic() - lost_at
    address.target = s.client_port
    api.ok('POST', f'{NS}/configmaps', config_map(999, 0))
    write_s = time.monotonic() - lost_at
    names = until('a list', lambda: (r := api.call('GET', f'{NS}/configmaps'))[0] == 200 and {i['metadata']['name'] for i in r[1]['items']})
    list_s = time.monotonic() - lost_at

    writer.wait_for_writes()
    writer.end()
    assert_caches_match_store(s, [informers])
    lost = [at for name, at in acknowledged if name not in names]
    assert [name in names for name, _ in acknowledged] == [True] * (len(acknowledged) - len(lost)) + [False] * len(lost)
    assert 'cm-0999' in names and len(lost) < len(acknowledged)
    print(f'{size / 1e9:.2f} GB: {len(lost)} of {len(acknowledged)} acknowledged writes lost'
          + (f', from the last {lost_at - lost[0]:.2f} s' if lost else '')
          + f'; promoted after {promoted_s:.1f} s; API write after {write_s:.1f} s, list after {list_s:.1f} s; informers correct')
