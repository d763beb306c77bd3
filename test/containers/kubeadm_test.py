# SPDX-License-Identifier: Apache-2.0
"""Replaces the image of a kubeadm etcd cluster under load and changes it back, as docs/how-to/kubeadm.md describes.

kubeadm writes the certificates and manifests, a kubelet on each of three machines runs them, and kube-apiserver is
the client.
"""
import http.client
import json
import threading
import time
import types

import conda
import image
import operations
import own_unit
import reference
from cairn_test import HANG_S, until
from control_plane import NS, ApiServer, Informers
from kube_node import MANIFEST, network_of, real_etcd_image, start_nodes
from kube_objects import check_printed_restore
from machines import ADDRESSES, ADMIN
from operations import MEMBERS, for_member

PAGE = 'how-to/kubeadm.md'
WRITES_PER_STEP = 50


def write_manifest(node, **image_settings):
    """Runs kubeadm's phases for etcd. The first node creates the CA, and the others copy it."""
    initial_cluster = ','.join(f'{name}=https://{ADDRESSES[name]}:2380' for name in MEMBERS)
    documents = [
        {'kind': 'InitConfiguration', 'localAPIEndpoint': {'advertiseAddress': ADDRESSES[node.name]},
         'nodeRegistration': {'name': node.name}},
        {'kind': 'ClusterConfiguration', 'kubernetesVersion': conda.KUBERNETES_VERSION, 'encryptionAlgorithm': 'ECDSA-P256',
         'etcd': {'local': {'extraArgs': [{'name': 'initial-cluster', 'value': initial_cluster}], **image_settings}}}]
    node.write('/etc/kubeadm.yaml', '\n---\n'.join(json.dumps({'apiVersion': 'kubeadm.k8s.io/v1beta4', **d}) for d in documents))
    node.sh('''mkdir -p /etc/kubernetes/pki/etcd
[ ! -e ca.crt ] || cp ca.crt ca.key /etc/kubernetes/pki/etcd
for certificate in etcd-ca etcd-server etcd-peer etcd-healthcheck-client apiserver-etcd-client; do
  kubeadm init phase certs $certificate --config /etc/kubeadm.yaml
done
kubeadm init phase etcd local --config /etc/kubeadm.yaml
cp /etc/kubernetes/pki/etcd/ca.* .
for end in crt key; do cp /etc/kubernetes/pki/apiserver-etcd-client.$end client.$end; done''')
    return node.sh(f'cat {MANIFEST}')[0]


def image_in(manifest):
    return manifest.split('    image: ')[1].split()[0]


class Load(threading.Thread):
    """Creates ConfigMaps. Records the resource version of each one that kube-apiserver has acknowledged."""

    def __init__(self, api):
        super().__init__(daemon=True)
        self.api, self.acknowledged, self.failures, self.is_stopped = api, {}, 0, False
        self.start()

    def run(self):
        while not self.is_stopped:
            name = f'load-{len(self.acknowledged) + self.failures}'
            try:
                status, r = self.api.call('POST', f'{NS}/configmaps', {'metadata': {'name': name}, 'data': {'v': name}})
            except (OSError, http.client.HTTPException):
                status = None
            if status == 201:
                self.acknowledged[name] = r['metadata']['resourceVersion']
            else:
                self.failures += 1
            time.sleep(0.02)

    def wait_for_progress(self):
        goal = len(self.acknowledged) + WRITES_PER_STEP
        until('kube-apiserver acknowledges writes', lambda: len(self.acknowledged) >= goal, 3 * HANG_S)


class ControlPlane:
    def __init__(self, t):
        self.site, self.nodes = start_nodes(t, MEMBERS)
        self.load_image, self.variables, self.save, self.change, self.verify, self.revert = operations.read(PAGE)
        self.manifests = {node.name: write_manifest(node) for node in self.nodes}
        self.etcd_image = image_in(self.manifests['m1'])
        (self.site.shared / 'etcd.tar').write_bytes(real_etcd_image(t, '3.6', self.etcd_image))
        for node in self.nodes:
            node.load('etcd.tar')
            node.sh(self.load_image.text)
            node.start_kubelet()
        for node in self.nodes:
            node.wait_ready(self.etcd_image)

    def run(self, node, text):
        return node.sh(f'{self.variables.text}\n{for_member(text, node.name)}')[0]

    def versions(self, node):
        return json.loads(self.run(node, 'curl -fsS --cacert $ETCDCTL_CACERT --cert $ETCDCTL_CERT --key $ETCDCTL_KEY '
                                         '$ETCDCTL_ENDPOINTS/version'))

    def is_cairn(self, node):
        return 'Cairn' in node.sh(f'/proc/{node.etcd_process()[0]}/exe --version')[0]

    def check(self, step, load):
        """Checks health, versions and hashes while the load runs."""
        load.wait_for_progress()
        first = self.nodes[0]
        self.run(first, self.verify.text)
        for node in self.nodes:
            versions = self.versions(node)
            assert versions['etcdserver'].startswith('3.6.') and versions['etcdcluster'] == '3.6.0', versions
        revision = json.loads(self.run(first, 'cairnctl get x -w json'))['header']['revision']
        load.wait_for_progress()  # all members apply that revision
        rows = json.loads(self.run(first, f'cairnctl endpoint hashkv --cluster --rev {revision} -w json'))
        hashes = [row['HashKV']['hash'] for row in rows]
        assert len(hashes) == 3 and len(set(hashes)) == 1, rows
        programs = ' '.join('cairn' if self.is_cairn(node) else 'etcd' for node in self.nodes)
        print(f'{step}: {programs}; cluster version 3.6.0; hash {hashes[0]} on all members at revision {revision}', flush=True)


def test_replace_the_image_and_change_it_back(t):
    c = ControlPlane(t)
    cairn_image = image.etcd_image_name('3.6')
    members = [types.SimpleNamespace(url=f'https://{ADDRESSES[name]}:2379', cluster=types.SimpleNamespace(certs=c.site.shared))
               for name in MEMBERS]
    with network_of(c.site[ADMIN]):
        # Without the watch cache, the final list reads the members.
        api = ApiServer(t, members, args=['--advertise-address', ADDRESSES[ADMIN], '--watch-cache=false'])
        load = Load(api)
        c.check('start', load)
        c.run(c.nodes[0], c.save.text)
        for node in c.nodes:
            c.run(node, c.change.text)
            assert node.sh(f'cat {MANIFEST}')[0] == c.manifests[node.name].replace(c.etcd_image, cairn_image)
            node.wait_ready(cairn_image)
            assert c.is_cairn(node) and node.etcd_process()[1] == 0
            c.check(f'replaced {node.name}', load)
        for node in c.nodes:
            node.until('all probes pass', lambda n=node: n.passed_probes() == {'Startup', 'Liveness', 'Readiness'})
        for node in c.nodes:
            c.run(node, c.revert.text)
            node.wait_ready(c.etcd_image)
            assert not c.is_cairn(node)
            c.check(f'reverted {node.name}', load)
        load.is_stopped = True
        load.join(2 * HANG_S)
        stored = {o['metadata']['name']: o['metadata']['resourceVersion'] for o in api.ok('GET', f'{NS}/configmaps')['items']}
    lost = load.acknowledged.items() - stored.items()
    print(f'{len(load.acknowledged)} writes acknowledged, {len(lost)} lost, {load.failures} requests failed')
    assert not lost


def test_kubeadm_accepts_the_tags(t):
    """kubeadm chooses etcd's flags by the image tag. The flags of 3.5 differ from those of later versions."""
    _, (node,) = start_nodes(t, ['m1'])
    for minor in image.etcd_versions():
        name = image.etcd_image_name(minor)
        manifest = write_manifest(node, imageRepository='localhost/cairn', imageTag=name.rpartition(':')[2])
        assert image_in(manifest) == name
        assert ('--feature-gates=InitialCorruptCheck=true' in manifest) == (minor != '3.5'), manifest


def test_the_printed_commands_restore_static_pods_of_etcd(t):
    """The directories are removed under the running pods."""
    reference.kube_client(t.build)
    site, nodes = start_nodes(t, MEMBERS, has_images=False)
    (etcd_image,) = {image_in(write_manifest(node)) for node in nodes}
    (site.shared / 'etcd.tar').write_bytes(real_etcd_image(t, '3.6', etcd_image))
    manager = '/etc/kubernetes/manifests/kube-controller-manager.yaml'
    for node in nodes:
        node.load('etcd.tar')
        node.sh(f'touch {manager}')
        node.start_kubelet()
    c = own_unit.Machines(nodes)
    c.certs = site.shared
    c.wait()
    members = [types.SimpleNamespace(url=f'https://{ADDRESSES[name]}:2379', cluster=c) for name in MEMBERS]
    with network_of(site[ADMIN]):
        api = ApiServer(t, members, ['--advertise-address', ADDRESSES[ADMIN]])
        check_printed_restore(c, api, [Informers(api)], lambda: [node.sh('rm -rf /var/lib/etcd') for node in nodes])
    for node in nodes:
        node.sh(f'[ -e {manager} ]')
