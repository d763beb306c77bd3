"""Deletes and undeletes a namespace while kube-apiserver and all controllers run, and decodes every stored object."""
import base64
import collections
import json
import re
import time

import pytest
import yaml

import conda
from backups import start_with_backup
from cairn_test import ROOT, until
from control_plane import ApiServer, ControllerManager, Kubelets
from operations import titled

KINDS = ('deployments,replicasets,statefulsets,controllerrevisions,pods,services,endpoints,endpointslices,jobs,cronjobs,'
         'persistentvolumeclaims,configmaps,secrets,serviceaccounts,roles,poddisruptionbudgets,widgets')
QUIET_S = 6  # in which the controllers would replace or collect a restored object


def item(api_version, kind, name, **fields):
    return {'apiVersion': api_version, 'kind': kind, 'metadata': {'name': name}, **fields}


def workload(name, **pod):
    container = {'name': 'c', 'image': 'i', 'resources': {'limits': {'cpu': '100m'}}, 'livenessProbe': {'httpGet': {'port': 'http'}},
                 'args': ['true', '1.0', '', 'a: b', 'two\nlines', '10.0.0.1', '12:30', '2026-01-01', 'é ' * 60]}
    return {'selector': {'matchLabels': {'app': name}},
            'template': {'metadata': {'labels': {'app': name}}, 'spec': {'containers': [container], **pod}}}


STORAGE = {'accessModes': ['ReadWriteOnce'], 'storageClassName': 'local'}
STATEFUL_SET = item('apps/v1', 'StatefulSet', 'db', spec=workload('db') | {
    'replicas': 2, 'persistentVolumeClaimRetentionPolicy': {'whenDeleted': 'Delete'},
    'volumeClaimTemplates': [{'metadata': {'name': 'data'}, 'spec': STORAGE | {'resources': {'requests': {'storage': '1Gi'}}}}]})
JOB = {'template': workload('job', restartPolicy='Never')['template']}
WIDGETS = item('apiextensions.k8s.io/v1', 'CustomResourceDefinition', 'widgets.example.com', spec={
    'group': 'example.com', 'scope': 'Namespaced', 'names': {'kind': 'Widget', 'plural': 'widgets'},
    'versions': [{'name': 'v1', 'served': True, 'storage': True,
                  'schema': {'openAPIV3Schema': {'type': 'object', 'x-kubernetes-preserve-unknown-fields': True}}}]})


class Kubernetes:
    def __init__(self, t, deployments, api_args=(), store=None):
        self.t, self.program = t, conda.kubernetes_tools(t.build) / 'kubectl'
        self.store = store or start_with_backup(t)[0]
        self.api = ApiServer(t, [self.store], api_args)
        Kubelets([self.api])
        self.apply(WIDGETS, item('v1', 'Namespace', 'prod'), *(item('v1', 'PersistentVolume', f'v{i}', spec=STORAGE | {
            'capacity': {'storage': '1Gi'}, 'hostPath': {'path': '/v'}}) for i in range(2)))
        self.start_controllers()
        self.kubectl('wait', '--for=condition=Established', 'crd/widgets.example.com')
        self.apply(STATEFUL_SET, item('batch/v1', 'Job', 'job', spec=JOB), item('v1', 'Secret', 's', stringData={'password': 'hunter2'}),
                   item('batch/v1', 'CronJob', 'cron', spec={'schedule': '@yearly', 'suspend': True, 'jobTemplate': {'spec': JOB}}),
                   item('policy/v1', 'PodDisruptionBudget', 'budget', spec={'minAvailable': '50%', 'selector': {}}),
                   item('rbac.authorization.k8s.io/v1', 'Role', 'empty'), item('example.com/v1', 'Widget', 'w', spec={'size': 1.5}),
                   *(item('apps/v1', 'Deployment', f'web{i}', spec=workload(f'web{i}') | {'replicas': 3}) for i in range(deployments)),
                   *(item('v1', 'Service', f'web{i}', spec={'type': 'NodePort', 'selector': {'app': f'web{i}'}, 'ports': [{'port': 80}]})
                     for i in range(2)))
        self.pods = 3 * deployments + 3
        until('the workloads run', self.is_ready)
        # The StatefulSet becomes younger than the claims that it owns.
        self.kubectl('delete', 'statefulset', 'db', '--cascade=orphan')
        self.apply(STATEFUL_SET)
        until('the claims are adopted', lambda: all(c['metadata'].get('ownerReferences') for c in self.get('pvc')) and self.is_ready())

    def start_controllers(self):
        # The simulated nodes send no heartbeats.
        self.controllers = ControllerManager(self.api, '*,-node-lifecycle-controller,-pod-garbage-collector-controller', elects=True)

    def kubectl(self, *args, **options):
        return self.t.run([self.program, f'--kubeconfig={self.api.kubeconfig()}', '--cache-dir=cache', '-n', 'prod', *args], **options)[0]

    def apply(self, *items):
        self.kubectl('apply', '-f', '-', input=json.dumps({'apiVersion': 'v1', 'kind': 'List', 'items': items}))

    def get(self, *args):
        return json.loads(self.kubectl('get', *args, '-o', 'json', '--show-managed-fields'))['items']

    def is_ready(self):
        return [p['status']['phase'] for p in self.get('pods')] == ['Running'] * self.pods and all(
            o['spec']['replicas'] == o['status'].get('replicas') == o['status'].get('readyReplicas') for o in self.get('deploy,rs,sts')
        ) and all(o['status']['phase'] == 'Bound' for o in self.get('pv,pvc'))

    def uids(self):
        return {(o['kind'], o['metadata']['name'], o['metadata']['uid'], o['metadata'].get('deletionTimestamp')) for o in self.get(KINDS)}

    def undelete(self, *args, **options):
        return self.store.ctl('undelete', '--namespace=prod', *args, **options)

    def assert_stays(self, uids):
        until('the workloads are ready', self.is_ready)
        time.sleep(QUIET_S)
        assert self.uids() == uids and self.is_ready()


def compare_with_kubectl(k):
    """The differences are those of docs/how-to/undelete.md#differences-from-kubectl."""
    resources = set(k.kubectl('api-resources', '--verbs=list,watch', '-o', 'name').split()) - {'events.events.k8s.io'}
    kinds, same_text = collections.Counter(), 0
    lines = k.store.ctl('get', '/registry/', '--prefix', '--decode', '-w', 'json')[0].splitlines()
    keys = {o['value']['metadata'].get('uid'): o['key'] for o in map(json.loads, lines)}
    for theirs in k.get(','.join(resources), '--all-namespaces'):
        meta, kind = theirs['metadata'], theirs['kind']
        get = ['get', keys[meta['uid']], '--rev', meta['resourceVersion'], '--decode', '--show-secrets']
        ours = json.loads(k.store.ctl(*get, '--show-managed-fields', '-w', 'json')[0])
        assert yaml.safe_load(k.store.ctl(*get, '--show-managed-fields')[0]) == ours
        if kind in ('CustomResourceDefinition', 'APIService'):
            for o in ours, theirs:
                del o['apiVersion'], o['spec']
        elif kind == 'StatefulSet':
            for claim in theirs['spec']['volumeClaimTemplates']:
                del claim['apiVersion'], claim['kind']
        elif kind not in kinds and meta.get('namespace') == 'prod':
            assert k.store.ctl(*get)[0] == k.kubectl('get', kind, meta['name'], '-o', 'yaml')
            same_text += 1
        assert ours == theirs
        kinds[kind] += 1
    print(f'{kinds.total()} objects of {len(kinds)} kinds equal kubectl; the YAML of {same_text} kinds was compared as text')


def test_ten_deletions(t):
    k = Kubernetes(t, deployments=25)
    before = k.uids()
    for i in range(10):
        k.kubectl('delete', 'namespace', 'prod')
        out = k.undelete('--apply')[0]
        assert 'restart kube-controller-manager' in out and out.count(' prod/') == out.count('reserves its node port') == 2, out
        k.assert_stays(before)
        print(out if i == 0 else '', f'round {i + 1}: {len(before)} objects with their UIDs, {k.pods} pods', sep='')


def test_decode_and_revert_all_keys(t):
    k = Kubernetes(t, deployments=2)
    old_at = time.monotonic() + 60  # kube-apiserver removes an IPAddress without a Service only at this age
    before = k.uids()
    k.assert_stays(before)
    k.controllers.stop()
    compare_with_kubectl(k)
    revision = k.store.json('get', 'a')['header']['revision']
    k.start_controllers()
    k.kubectl('delete', 'namespace', 'prod')
    k.store.ctl('backup', 'wait')
    time.sleep(max(0, old_at - time.monotonic()))
    out, err, rc = k.store.ctl('undelete', '--prefix=/registry/', '--overwrite', f'--to={revision}', '--apply', ok=False)
    # The allocation ranges are skipped, and the control plane writes its leases.
    assert rc == 0 or 'were skipped' in err, out + err
    k.assert_stays(before)


@pytest.mark.parametrize('reason', ['encrypted', 'namespace exists'])
def test_controllers_must_be_stopped(t, reason):
    (t.dir / 'encryption.json').write_text(json.dumps({
        'apiVersion': 'apiserver.config.k8s.io/v1', 'kind': 'EncryptionConfiguration', 'resources': [{
            'resources': ['secrets', '*.apps'], 'providers': [{'aescbc': {'keys': [{'name': 'k', 'secret': base64.b64encode(bytes(32)).decode()}]}}]}]}))
    k = Kubernetes(t, 2, ['--encryption-provider-config=encryption.json'] * (reason == 'encrypted'))
    before = k.uids()
    k.kubectl('delete', 'namespace', 'prod')
    if reason == 'namespace exists':
        k.kubectl('create', 'namespace', 'prod')
        until('the namespace is set up', lambda: k.get('serviceaccounts'))
    else:  # these show the current key of each resource
        k.kubectl('-n', 'default', 'apply', '-f', '-', input='\n'.join(map(json.dumps, [item('v1', 'Secret', 'probe'), *(
            item('apps/v1', kind, 'probe', spec=workload('probe') | {'replicas': 0}) for kind in ('Deployment', 'StatefulSet'))])))
        until('the probes have dependents', lambda: len(k.get('rs,controllerrevisions', '-n', 'default')) == 2)
    out, err, _ = k.undelete('--apply', ok=False)
    assert reason in out and 'Stop kube-controller-manager' in err
    assert 'still renews' in k.undelete('--apply', '--controllers-stopped', ok=False)[1] and not k.get('deployments')
    k.controllers.stop()
    new = k.uids()
    k.undelete('--apply', '--controllers-stopped')
    k.start_controllers()
    k.assert_stays(new | {o for o in before if o[:2] not in {n[:2] for n in new}})


def test_a_stuck_namespace_and_a_deleted_definition(t):
    """Runs the commands of the page."""
    k = Kubernetes(t, deployments=1)

    def run(block, target=''):
        return t.run(['sh', '-ec', block.text], env={'PATH': f'{t.bin("cairnctl").parent}:/usr/bin:/bin', 'TARGET': str(target),
                                                     'ETCDCTL_ENDPOINTS': k.store.endpoint})[0]
    before = k.uids()
    k.kubectl('delete', 'crd', 'widgets.example.com')
    assert '2 applied' in run(*titled('how-to/undelete.md', 'Restore a deleted CustomResourceDefinition'))
    k.assert_stays(before)
    k.kubectl('patch', 'widget', 'w', '--type=merge', '-p', '{"metadata":{"finalizers":["example.com/stuck"]}}')
    k.kubectl('delete', 'namespace', 'prod', '--wait=false')
    until('only the Widget is left', lambda: len(k.uids()) == 1)
    k.controllers.stop()
    versions, cancel = titled('how-to/undelete.md', 'Cancel the deletion of a namespace')
    run(cancel, int(re.findall(r'revision (\d+).*terminating', run(versions))[-1]) - 1)
    k.start_controllers()
    k.assert_stays(before)


def test_snapshots_of_plain_etcd(t):
    k = Kubernetes(t, deployments=2, store=t.server(binary=str(t.reference('3.7')['etcd'])).start())
    before = k.uids()
    k.store.ctl('snapshot', 'save', 'older.db')
    for source, text in (('older.db', 'as old as the snapshot'), ('after.db', 'its history has the deletion')):
        k.kubectl('delete', 'namespace', 'prod')
        k.store.ctl('snapshot', 'save', 'after.db')
        assert text in k.undelete(f'--source={source}', '--apply')[0]
        k.assert_stays(before)
        print(f'{source}: {len(before)} objects with their UIDs')


def demo_objects(t):
    """Writes the objects of `make demo`; see test/data/README.md."""
    k = Kubernetes(t, 1)
    k.kubectl('create', 'deployment', 'web', '--image=nginx:1.29', '--port=80', '--replicas=3')
    k.kubectl('expose', 'deployment', 'web')
    k.kubectl('create', 'configmap', 'settings', '--from-literal=database=postgres://db.prod:5432', '--from-literal=log-level=info')
    k.kubectl('-n', 'default', 'create', 'deployment', 'web', '--image=nginx:1.29')
    k.kubectl('rollout', 'status', 'deployment/web')
    wanted = r'/registry/(namespaces/.*|(deployments|replicasets|pods|services/specs|configmaps|serviceaccounts)/(prod|default)/(web(-.*)?|settings|default))'
    objects = {base64.b64decode(kv['key']).decode(): kv['value'] for kv in k.store.json('get', '/registry/', '--prefix')['kvs']}
    (ROOT / 'test/data/kube/objects.json').write_text(json.dumps({key: v for key, v in objects.items() if re.fullmatch(wanted, key)}, indent=0) + '\n')
