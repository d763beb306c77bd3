"""Random histories under a real control plane, each followed by an undelete with random flags and a restart.

Nothing that was live before the command may be lost, and every resource must stay listable. Pods are exempt if the command has
written a workload, which then manages them as usual.
"""
import base64
import collections
import json
import random
import re
import time

import pytest

from backups import start_with_backup
from cairn_test import HANG_S, until
from control_plane import ApiServer, ControllerManager

CRDS, VOLUMES = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', '/api/v1/persistentvolumes'
STORAGE = {'accessModes': ['ReadWriteOnce'], 'storageClassName': ''}
ROUNDS, HISTORIES = 3, 10  # the histories of a round have their own namespaces, and share the restarts
QUIET_S = 6


def exists(api, path):
    return api.call('GET', path)[0] == 200


def edit(api, path, change):
    """Does nothing if the object is missing."""
    def attempt():
        status, o = api.call('GET', path)
        if status == 404:
            return True
        change(o)
        return api.call('PUT', path, o)[0] == 200
    until(f'{path} is changed', attempt)


def version(name, is_stored):
    return {'name': name, 'served': True, 'storage': is_stored, 'schema': {'openAPIV3Schema': {'type': 'object'}}}


class History:
    def __init__(self, api, name, rng):
        self.api, self.name, self.rng, self.version, self.steps = api, name, rng, 1, []
        self.ns, self.crd = f'/api/v1/namespaces/{name}', f'{CRDS}/widgets.{name}.io'
        self.deployment = f'/apis/apps/v1/namespaces/{name}/deployments/x'

    @property
    def widget(self):
        return f'/apis/{self.name}.io/v{self.version}/namespaces/{self.name}/widgets/x'

    def ensure(self, path, metadata=(), **fields):
        parent, name = path.rsplit('/', 1)
        until(f'{path} exists', lambda: self.api.call('POST', parent, {'metadata': {'name': name, **dict(metadata)}, **fields})[0] in (201, 409))
        return self.api.ok('GET', path)['metadata']['uid']

    def create(self):
        """Creates what is missing, as GitOps would."""
        self.ensure(self.ns)
        self.ensure(self.crd, spec={'group': f'{self.name}.io', 'scope': 'Namespaced', 'names': {'kind': 'Widget', 'plural': 'widgets'},
                                    'versions': [version(f'v{self.version}', True)]})
        self.ensure(f'{self.ns}/secrets/x')
        self.ensure(f'{self.ns}/services/x', spec={'ports': [{'port': 80}]})
        owner = {'apiVersion': 'v1', 'kind': 'ConfigMap', 'name': 'owner', 'uid': self.ensure(f'{self.ns}/configmaps/owner')}
        claim = self.ensure(f'{self.ns}/persistentvolumeclaims/x', {'ownerReferences': [owner]},
                            spec=STORAGE | {'resources': {'requests': {'storage': '1Gi'}}})
        self.ensure(f'{VOLUMES}/{self.name}-{claim}', spec=STORAGE | {  # the controller "deletes" only paths below /tmp
            'capacity': {'storage': '1Gi'}, 'hostPath': {'path': f'/tmp/{claim}'}, 'persistentVolumeReclaimPolicy': 'Delete',
            'claimRef': {'namespace': self.name, 'name': 'x', 'uid': claim}})
        self.ensure(self.deployment, spec={'replicas': 2, 'selector': {'matchLabels': {'a': 'x'}}, 'strategy': {'type': 'Recreate'}, 'template': {
            'metadata': {'labels': {'a': 'x'}}, 'spec': {'containers': [{'name': 'c', 'image': 'i'}]}}})
        self.ensure(self.widget, apiVersion=f'{self.name}.io/v{self.version}', kind='Widget')

    def delete_namespace(self):
        self.api.call('DELETE', self.ns)

    def delete_objects(self):
        for path in self.rng.sample([self.deployment, self.widget, self.crd, f'{self.ns}/secrets/x', f'{self.ns}/configmaps/owner'], 3):
            self.api.call('DELETE', path)

    def orphan(self):
        for path in (self.deployment, f'{self.ns}/configmaps/owner'):
            self.api.call('DELETE', f'{path}?propagationPolicy=Orphan')

    def upgrade(self):
        """Rolls out a new image, and removes the definition's old version."""
        edit(self.api, self.deployment, lambda o: o['spec']['template']['spec']['containers'][0].update(image=f'i{self.version}'))
        self.api.call('DELETE', self.widget)
        old, new = f'v{self.version}', f'v{self.version + 1}'
        edit(self.api, self.crd, lambda o: o['spec'].update(versions=[version(old, False), version(new, True)]))
        edit(self.api, f'{self.crd}/status', lambda o: o['status'].update(storedVersions=[new]))
        edit(self.api, self.crd, lambda o: o['spec'].update(versions=[version(new, True)]))
        self.version += 1

    def step(self, choices):
        self.steps.append(self.rng.choice(choices))
        getattr(self, self.steps[-1])()

    def flags(self, revisions):
        selection = self.rng.choice([f'--namespace={self.name}', f'--match=/registry/*{self.name}*', f'--match=/registry/*{self.name}*'])
        optional = [('--overwrite', 0.7), ('--allow-other-cluster', 0.3), ('--controllers-stopped', 0.9)]
        return [selection, f'--to={self.rng.choice(revisions)}', *(flag for flag, chance in optional if self.rng.random() < chance)]


class ControlPlane:
    def __init__(self, t):
        self.t, self.store = t, start_with_backup(t)[0]
        self.keys('a')
        self.api = ApiServer(t, [self.store], ['--encryption-provider-config=encryption.json'])
        self.controllers = ControllerManager(self.api, '*')

    def keys(self, names):
        keys = [{'name': name, 'secret': base64.b64encode(name.encode() * 32).decode()} for name in names]
        (self.t.dir / 'encryption.json').write_text(json.dumps({
            'apiVersion': 'apiserver.config.k8s.io/v1', 'kind': 'EncryptionConfiguration',
            'resources': [{'resources': ['secrets'], 'providers': [{'aescbc': {'keys': keys}}]}]}))

    def restart(self):
        self.controllers.stop()
        self.api.process.kill()
        self.api.process.wait()
        self.api.start()
        self.controllers = ControllerManager(self.api, '*')

    def rotate_key(self):
        self.keys('ba')
        self.restart()
        for secret in self.api.ok('GET', '/api/v1/secrets')['items']:
            edit(self.api, '/api/v1/namespaces/{namespace}/secrets/{name}'.format(**secret['metadata']), lambda o: None)
        self.keys('b')

    def settle(self):
        """Waits until the garbage collector works, nothing is terminating, and the histories' keys stay unchanged. Returns the revision."""
        probe = '/api/v1/namespaces/default/configmaps'
        self.api.ok('POST', probe, {'metadata': {'name': 'probe'}})
        self.api.ok('DELETE', f'{probe}/probe?propagationPolicy=Foreground')
        until('the garbage collector works', lambda: not exists(self.api, f'{probe}/probe'), 2 * HANG_S)

        def keys():
            kvs = self.store.json('get', '/registry/', '--prefix', '--keys-only')['kvs']
            return [kv for kv in kvs if b'history' in base64.b64decode(kv['key']) and 'lease' not in kv]

        def is_quiet():
            before = keys()
            time.sleep(QUIET_S)
            return keys() == before and all(n['status']['phase'] == 'Active' for n in self.api.ok('GET', '/api/v1/namespaces')['items'])
        until('the controllers are quiet', is_quiet, 3 * HANG_S)
        return self.store.json('get', 'a')['header']['revision']

    def live(self):
        """Lists every resource, and returns (resource, namespace, name, UID) of the histories' objects that are not being deleted."""
        found = set()
        for root in ['/api/v1', *(f'/apis/{g["preferredVersion"]["groupVersion"]}' for g in self.api.ok('GET', '/apis')['groups'])]:
            for name in (r['name'] for r in self.api.ok('GET', root)['resources'] if 'watch' in r['verbs']):
                until(f'{root}/{name} can be listed', lambda: exists(self.api, f'{root}/{name}'))
                for o in self.api.ok('GET', f'{root}/{name}')['items']:
                    m = o['metadata']
                    if 'deletionTimestamp' not in m and o.get('status', {}).get('phase') not in ('Released', 'Failed', 'Lost'):
                        found.add((name, m.get('namespace', ''), m['name'], m['uid']))
        return {o for o in found if 'history' in o[1] + o[2] and o[0] != 'events'}


@pytest.mark.parametrize('seed', range(ROUNDS))
def test_nothing_live_is_lost(t, seed):
    k = ControlPlane(t)
    histories = [History(k.api, f'history{i}', random.Random(seed * HISTORIES + i)) for i in range(HISTORIES)]
    accidents = ['delete_namespace', 'delete_objects', 'orphan', 'upgrade']
    revisions = []
    for choices in (['create'], accidents, ['create'] * 3 + accidents, ['create'] * 3 + accidents):
        for h in histories:
            h.step(choices)
        revisions.append(k.settle())
    if seed % 2 == 1:
        k.rotate_key()
        k.settle()
    before, totals = k.live(), collections.Counter()
    k.store.ctl('backup', 'wait')
    for h in histories:
        flags = h.flags([revisions[0]] * 3 + [revisions[1], h.rng.randint(revisions[0], revisions[-1])])
        out, err, rc = k.store.ctl('undelete', *flags, '--list', '--apply', ok=False)
        assert rc == 0 or re.search('were skipped|Stop kube-controller-manager|does not exist at', err), out + err
        applied = sum(map(int, re.findall(r'^(\d+) applied', out, re.M)))
        totals.update(applied=applied, skipped=out.count('\n! '))
        print(h.steps, *flags, f'exit {rc}, {applied} applied')
        if re.search(r'^[+~] /registry/(deployments|replicasets)/', out, re.M):
            before = {o for o in before if o[:2] != ('pods', h.name)}
    k.settle()
    k.restart()
    k.settle()
    assert not before - k.live() and totals['applied'] > 0 and totals['skipped'] > 0
    print(f'{HISTORIES} histories: {len(before)} live objects kept, {dict(totals)}')
