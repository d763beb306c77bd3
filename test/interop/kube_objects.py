"""Writes Kubernetes objects, and compares the caches of informers with the store."""
import base64
import http.client
import threading
import time

import own_unit
from cairn_test import HANG_S, until
from control_plane import NS, config_map

OBJECTS = 50  # per resource and apiserver
RESOURCES = ['configmaps', 'pods']


def pod(i):
    return {'metadata': {'name': f'pod-{i:04}'}, 'spec': {'containers': [{'name': 'c', 'image': 'i'}]}}


class Writer(threading.Thread):
    """Creates, updates and deletes objects through one apiserver, and continues after errors."""

    def __init__(self, api, first):
        super().__init__(daemon=True)
        self.api, self.first, self.done, self.is_stopped = api, first, 0, False
        self.start()

    def one(self, n):
        i = self.first + n % OBJECTS
        maps, name = f'{NS}/configmaps', f'cm-{i:04}'
        for call in ('POST', maps, config_map(i, n)), ('PUT', f'{maps}/{name}', config_map(i, -n)), \
                ('POST', f'{NS}/pods', pod(i)):
            self.done += self.api.call(*call)[0] < 300
        if n % 3 == 0:
            self.done += self.api.call('DELETE', f'{maps}/{name}')[0] < 300
            self.done += self.api.call('DELETE', f'{NS}/pods/pod-{i:04}', {'gracePeriodSeconds': 0})[0] < 300

    def run(self):
        n = 0
        while not self.is_stopped:
            try:
                self.one(n)
                n += 1
            except (OSError, http.client.HTTPException):
                time.sleep(0.1)

    def wait_for_writes(self, count=20):
        """Waits until `count` more writes have succeeded."""
        want = self.done + count
        until('writes are done', lambda: self.done >= want)

    def end(self):
        self.is_stopped = True
        self.join(2 * HANG_S)
        assert not self.is_alive()


def stored(c, resource):
    """Returns {name: resource version}, read directly from the store."""
    key_prefix = f'/registry/{resource}/'
    kvs = c.json('get', key_prefix, '--prefix', '--keys-only').get('kvs', [])
    return {base64.b64decode(kv['key']).decode().removeprefix(key_prefix): str(kv['mod_revision']) for kv in kvs}


def assert_caches_match_store(c, informers):
    """Waits until the informer caches, and the state implied by their events, equal the store's contents."""
    want = {r: stored(c, r) for r in RESOURCES}
    assert all(len(v) >= OBJECTS // 2 for v in want.values()), want
    end = time.monotonic() + HANG_S
    for informer in informers:
        while True:
            got = informer.report()
            wrong = [(r, source, dict(set(got[r][source].items()) ^ set(want[r].items()))) for r in RESOURCES
                     for source in ('cache', 'events') if got[r][source] != want[r]]
            if not wrong:
                break
            assert time.monotonic() < end, wrong
            time.sleep(0.2)


def check_printed_restore(c, api, informers, lose_data):
    """Uses the tools without options on `c`, an own_unit.Machines, and restores it with the commands that `restore` prints."""
    def write(first):
        writer = Writer(api, first * OBJECTS)
        writer.wait_for_writes(4 * OBJECTS)
        writer.end()
        return stored(c, 'pods')
    m1, saved = c.machines[0], write(0)
    api.ok('POST', '/api/v1/namespaces/kube-public/configmaps', {'metadata': {'name': 'dear'}})
    m1.sh('cairnctl snapshot save s.db')
    api.ok('DELETE', '/api/v1/namespaces/kube-public/configmaps/dear')
    m1.sh('cairnctl undelete --source s.db --before-delete /registry/configmaps/kube-public/dear --apply')
    api.ok('GET', '/api/v1/namespaces/kube-public/configmaps/dear')
    write(1)
    old_id, old_revision = c.wait()
    lose_data()
    own_unit.paste(own_unit.plan(m1, 's.db', r'yes\nyes\n')[0], c.machines)
    new_id, revision = c.wait()
    assert new_id != old_id and revision > old_revision + 10 ** 9 and stored(c, 'pods') == saved
    assert_caches_match_store(c, informers)
    out, _, rc = m1.sh('cairnctl doctor', ok=False)
    print(f'one cluster {new_id:x}; revision {old_revision} -> {revision}; the informers are correct\n{out}')
    assert rc == 0, out
