"""Runs a real kube-apiserver on Cairn.

Covers objects, paginated lists, watches, conflicts, the apiserver's compactor, a restart of Cairn, and a client that
exhausts the storage quota.
"""
import base64
import http.client
import json
import re
import threading
import time

from cairn_test import HANG_S, until
from cluster import Cluster
from control_plane import NS, TOKEN, ApiServer, config_map

OBJECTS, PAGE = 300, 100
QUOTA = 64 << 20
LARGE = 900 * 1024
LEASES = '/apis/coordination.k8s.io/v1/namespaces/default/leases'


class Watcher(threading.Thread):
    """Collects all ConfigMap events after a resourceVersion."""

    def __init__(self, api, version):
        super().__init__(daemon=True)
        self.api, self.version, self.events, self.error = api, version, [], None
        self.start()

    def run(self):
        c = self.api.connection()
        c.request('GET', f'{NS}/configmaps?watch=1&allowWatchBookmarks=true&resourceVersion={self.version}',
                  headers={'Authorization': f'Bearer {TOKEN}'})
        try:
            for line in c.getresponse():
                self.events.append(json.loads(line))
        except (OSError, http.client.HTTPException) as e:
            self.error = e

    def wait(self, name, version):
        end = time.monotonic() + HANG_S
        while time.monotonic() < end:
            if any(int(e['object']['metadata']['resourceVersion']) >= version for e in self.events):
                return
            assert self.error is None, self.error
            time.sleep(0.05)
        raise AssertionError(f'{name}: version {version} was not watched')


def list_paginated(api):
    """Lists all ConfigMaps page by page and returns (names, resourceVersion)."""
    names, more, version = [], '', None
    while True:
        r = api.ok('GET', f'{NS}/configmaps?limit={PAGE}' + (f'&continue={more}' if more else ''))
        version = version or r['metadata']['resourceVersion']
        assert r['metadata']['resourceVersion'] == version
        names += [o['metadata']['name'] for o in r['items']]
        more = r['metadata'].get('continue')
        if not more:
            return names, int(version)


def modify_objects(api, first, count, value):
    """Updates `count` objects and returns the newest resourceVersion.

    Every fourth update is repeated with a stale version and must conflict. Every tenth object is deleted and
    recreated.
    """
    newest = 0
    for i in range(first, first + count):
        path = f'{NS}/configmaps/cm-{i:04}'
        o = api.ok('GET', path)
        o['data']['v'] = str(value)
        newest = int(api.ok('PUT', path, o)['metadata']['resourceVersion'])
        if i % 4 == 0:
            status, r = api.call('PUT', path, o)
            assert status == 409, (status, r)
        if i % 10 == 0:
            assert api.call('DELETE', path)[0] == 200
            newest = int(api.ok('POST', f'{NS}/configmaps', config_map(i, value))['metadata']['resourceVersion'])
    return newest


def run_scenario(t, members, inject_fault, stores):
    api = ApiServer(t, members, args=['--etcd-compaction-interval', '2s'])
    for i in range(OBJECTS):
        api.ok('POST', f'{NS}/configmaps', config_map(i, 0))
    status, _ = api.call('POST', f'{NS}/configmaps', config_map(1, 0))
    assert status == 409, status
    names, version = list_paginated(api)
    assert [n for n in names if n.startswith('cm-')] == [f'cm-{i:04}' for i in range(OBJECTS)], len(names)
    w = Watcher(api, version)
    w.wait('first', modify_objects(api, 0, 40, 'first'))
    event = {'metadata': {'name': 'e1', 'namespace': 'default'}, 'involvedObject': {'namespace': 'default'},
             'reason': 'test'}
    api.ok('POST', f'{NS}/events', event)
    inject_fault()
    newest = modify_objects(api, 40, 40, 'second')
    w.wait('second', newest)
    modified = [(e['object']['metadata']['name'], e['object']['data']['v']) for e in w.events if e['type'] == 'MODIFIED']
    want = [(f'cm-{i:04}', 'first' if i < 40 else 'second') for i in range(80)]
    assert [m for m in modified if m[0].startswith('cm-')] == want, modified
    versions = [int(e['object']['metadata']['resourceVersion']) for e in w.events]
    assert versions == sorted(versions)
    r = api.ok('GET', f'{NS}/configmaps?resourceVersion={newest}&resourceVersionMatch=NotOlderThan')
    assert len([o for o in r['items'] if o['metadata']['name'].startswith('cm-')]) == OBJECTS
    end = time.monotonic() + HANG_S
    while not (value := compact_key(stores)):  # the compactor's first run has no revision yet
        assert time.monotonic() < end, 'no compaction'
        time.sleep(0.2)
    status, r = api.call('GET', f'{NS}/configmaps?resourceVersion=2&resourceVersionMatch=Exact')
    assert status == 410, (status, r)
    bad = [line for line in api.log().splitlines() if line.startswith('F') or 'panic' in line]
    assert not bad, bad[:3]
    leases = stores.json('lease', 'list').get('leases', [])
    print(f'  {len(w.events)} watched, compacted at {value}, {len(leases)} leases')
    streams = sum(int(float(n)) for m in members
                  for n in re.findall(r'grpc_server_handled_total{.*"OK".*"RangeStream".*} (.*)', m.get('/metrics')[1]))
    version = api.ok('GET', '/version')
    print(f'  kube-apiserver {version["gitVersion"]}: {streams} RangeStream calls')
    assert streams > 0 or int(version['minor']) < 37 or len(members) == 1  # a restart resets the counter
    api.process.kill()
    api.process.wait(HANG_S)


def compact_key(stores):
    kvs = stores.json('get', 'compact_rev_key').get('kvs')
    value = base64.b64decode(kvs[0].get('value', '')).decode() if kvs else ''
    return value if value not in ('', '0') else None


def test_apiserver_survives_member_restart(t):
    s = t.server(args=['--snapshot-count=10000', '--watch-progress-notify-interval=5s']).start()

    def restart():
        s.stop()
        s.start()
    run_scenario(t, [s], restart, s)


def test_apiserver_survives_leader_kill(t):
    c = Cluster(t, args=['--snapshot-count=10000', '--watch-progress-notify-interval=5s']).start()

    def kill():
        leader = c.leader()
        leader.kill()
        time.sleep(3)
        leader.start()
        c.wait()
    run_scenario(t, c.members, kill, c)
    c.assert_equal()


class Heartbeat(threading.Thread):
    """Renews a node Lease every 100 ms, as a kubelet heartbeat."""

    def __init__(self, api):
        super().__init__(daemon=True)
        self.api, self.is_stopped, self.heartbeats, self.refused = api, False, 0, []
        self.lease = api.ok('POST', LEASES, {'metadata': {'name': 'node-1'}, 'spec': {'holderIdentity': '0'}})
        self.start()

    def run(self):
        while not self.is_stopped:
            self.lease['spec']['holderIdentity'] = str(self.heartbeats % 10)
            status, r = self.api.call('PUT', f'{LEASES}/node-1', self.lease)
            if status == 200:
                self.lease, self.heartbeats = r, self.heartbeats + 1
            else:
                self.refused.append(r)
            time.sleep(0.1)


def large_config_map(i, letter):
    return {'metadata': {'name': f'large-{i:04}'}, 'data': {'fill': letter * LARGE}}


def write_fits_quota(api, call, path, body):
    status, r = api.call(call, path, body)
    assert status < 300 or 'database space exceeded' in str(r), (status, r)
    return status < 300


def test_node_heartbeats_continue_at_quota(t):
    """Writes that grow the data are rejected, heartbeats continue, and deletes free space without an operator."""
    s = t.server(args=['--quota-backend-bytes', str(QUOTA)]).start()
    api = ApiServer(t, [s], args=['--etcd-compaction-interval', '2s'])
    node, maps = Heartbeat(api), f'{NS}/configmaps'
    count = 0
    while write_fits_quota(api, 'POST', maps, large_config_map(count, 'a')):
        count += 1
        assert count * LARGE < QUOTA + LARGE, 'the quota was never reached'
    assert count * LARGE > QUOTA // 2, count
    for _ in range(10):
        assert not write_fits_quota(api, 'POST', maps, large_config_map(count, 'a'))
    heartbeats = node.heartbeats
    until('heartbeats continue', lambda: node.heartbeats > heartbeats + 20)
    assert not node.refused, node.refused[0]
    # Old versions of large objects take space until the next compaction, which must still be able to start.
    done = sum(write_fits_quota(api, 'PUT', f'{maps}/large-{i:04}', large_config_map(i, 'b')) for i in range(20))
    heartbeats = node.heartbeats
    until('heartbeats continue after the updates', lambda: node.heartbeats > heartbeats + 20)
    print(f'  {count} large objects, {done} of 20 changes; the node was refused {len(node.refused)} times')
    for i in range(count // 2):
        api.ok('DELETE', f'{maps}/large-{i:04}')
    until('space is available', lambda: write_fits_quota(api, 'POST', maps, large_config_map(count, 'c')))
    node.is_stopped = True
    node.join(HANG_S)
    assert not s.json('alarm', 'list').get('alarms'), s.log()[-2000:]
